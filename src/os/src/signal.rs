//! Signals: sending them, and waiting for them.
//!
//! Windows has no signals, so they are emulated. Ctrl-C is INT, Ctrl-Break is QUIT, and closing the console is HUP.
//! As on Unix, a signal terminates a process that has no listener for it.

use crate::system::signal::{self as system, Kind};
use std::io;
use std::sync::OnceLock;

/// Set once TERM has a listener.
pub(crate) static TERM_IS_HANDLED: OnceLock<()> = OnceLock::new();

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Signal(Kind);

impl Signal {
    pub const CONT: Signal = Signal(Kind::CONT);
    pub const HUP: Signal = Signal(Kind::HUP);
    pub const INT: Signal = Signal(Kind::INT);
    pub const KILL: Signal = Signal(Kind::KILL);
    pub const QUIT: Signal = Signal(Kind::QUIT);
    pub const STOP: Signal = Signal(Kind::STOP);
    pub const TERM: Signal = Signal(Kind::TERM);

    /// Returns the signal with this number, or `None` if the system has no name for it.
    pub fn from_number(number: i32) -> Option<Signal> {
        Kind::from_named_raw(number).map(Signal)
    }

    /// Returns the number of the signal that has ended a process, if one has. On Windows such a process has the exit
    /// code 128 plus the number instead.
    pub fn that_ended(status: std::process::ExitStatus) -> Option<i32> {
        system::that_ended(status)
    }

    pub fn number(self) -> i32 {
        self.0.as_raw()
    }

    /// Sends the signal to one process. It is not an error if the process has already exited.
    pub fn send_to(self, process_id: u32) -> io::Result<()> {
        system::send(self.0, process_id)
    }

    /// Whether this process ignores the signal, like SIGHUP under `nohup`. A signal is no longer ignored once it has a
    /// listener.
    pub fn is_ignored(self) -> bool {
        system::is_ignored(self.0)
    }

    /// Whether the signal presumably came from the terminal, which also sends it to the children in the foreground.
    pub fn is_from_terminal(self) -> bool {
        system::is_from_terminal(self.0)
    }

    /// Installs a handler, so that the signal no longer terminates the process. Must be called inside a tokio runtime.
    #[cfg(feature = "tokio")]
    pub fn listen(self) -> io::Result<Listener> {
        let listener = system::listen(self.0)?;
        if self == Signal::TERM {
            TERM_IS_HANDLED.get_or_init(|| ());
        }
        Ok(Listener(listener))
    }
}

/// Receives the deliveries of one signal.
#[cfg(feature = "tokio")]
#[derive(Debug)]
pub struct Listener(system::Listener);

#[cfg(feature = "tokio")]
impl Listener {
    /// Waits for the next signal. This is cancel safe: no signal is lost if the future is dropped.
    pub async fn arrived(&mut self) {
        self.0.recv().await;
    }
}
