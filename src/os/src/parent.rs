//! Ties the lifetime of this process to that of its parent.

use crate::signal::{Signal, TERM_IS_HANDLED};
use crate::system::parent as system;
use std::io;

/// From now on this process gets SIGTERM when its parent ends, however that ends. On Unix no signal comes for a parent
/// that has ended already. On Linux the parent is the thread that started this process.
pub fn terminate_at_its_end() -> io::Result<()> {
    system::terminate_at_end_of_parent()
}

/// Discards standard input on a thread, and sends SIGTERM to this process when the input ends or cannot be read. The
/// signal is held back until it has a listener, because the first process of a container would lose it.
pub fn terminate_at_end_of_input() -> io::Result<()> {
    let mut input = system::take_input()?;
    let watch = move || {
        let _ = io::copy(&mut input, &mut io::sink());
        TERM_IS_HANDLED.wait();
        let _ = Signal::TERM.send_to(std::process::id());
    };
    std::thread::Builder::new().name("stdin".to_owned()).spawn(watch).map(drop)
}
