//! POSIX signals.

use rustix::io::Errno;
use rustix::process::{Pid, kill_process};
use std::io::{self, IsTerminal};

pub use rustix::process::Signal as Kind;
#[cfg(feature = "tokio")]
pub use tokio::signal::unix::Signal as Listener;

pub fn that_ended(status: std::process::ExitStatus) -> Option<i32> {
    std::os::unix::process::ExitStatusExt::signal(&status)
}

pub fn send(kind: Kind, process_id: u32) -> io::Result<()> {
    let id = i32::try_from(process_id).ok().and_then(Pid::from_raw).ok_or(io::ErrorKind::InvalidInput)?;
    match kill_process(id, kind) {
        Ok(()) | Err(Errno::SRCH) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

#[allow(unsafe_code)]
pub fn is_ignored(kind: Kind) -> bool {
    // SAFETY: zeros are a valid `sigaction`. Without a new action the call only writes the current one to it.
    unsafe {
        let mut action: libc::sigaction = std::mem::zeroed();
        libc::sigaction(kind.as_raw(), std::ptr::null(), &raw mut action) == 0 && action.sa_sigaction == libc::SIG_IGN
    }
}

pub fn is_from_terminal(kind: Kind) -> bool {
    [Kind::INT, Kind::QUIT].contains(&kind)
        && (io::stdin().is_terminal() || io::stdout().is_terminal() || io::stderr().is_terminal())
}

#[cfg(feature = "tokio")]
pub fn listen(kind: Kind) -> io::Result<Listener> {
    tokio::signal::unix::signal(tokio::signal::unix::SignalKind::from_raw(kind.as_raw()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::signal::Signal;
    use std::os::unix::process::ExitStatusExt;
    use std::process::{Command, Stdio};

    #[test]
    fn a_signal_reaches_its_process_and_never_a_group() {
        let mut child = Command::new("cat").stdin(Stdio::piped()).spawn().unwrap();
        let _input = child.stdin.take();
        Signal::KILL.send_to(child.id()).unwrap();
        assert_eq!(child.wait().unwrap().signal().and_then(Signal::from_number), Some(Signal::KILL));
        // `kill` would interpret these ids as this process's group, and as all processes.
        for id in [0, u32::MAX] {
            assert_eq!(Signal::CONT.send_to(id).unwrap_err().kind(), io::ErrorKind::InvalidInput);
        }
    }

    #[test]
    fn an_ignored_signal_is_detected() {
        // Rust's runtime ignores SIGPIPE, and SIGKILL cannot be ignored.
        assert!(is_ignored(Kind::PIPE));
        assert!(!Signal::KILL.is_ignored());
    }
}
