//! Watches the parent process on a thread.

use super::process_handle::ProcessHandle;
use crate::signal::{Signal, TERM_IS_HANDLED};
use std::io;

pub fn terminate_at_end_of_parent() -> io::Result<()> {
    let parent = parent()?;
    let watch = move || {
        parent.iter().for_each(ProcessHandle::wait);
        TERM_IS_HANDLED.wait();
        let _ = Signal::TERM.send_to(std::process::id());
    };
    std::thread::Builder::new().name("parent".to_owned()).spawn(watch).map(drop)
}

/// Returns `None` if the parent no longer exists.
fn parent() -> io::Result<Option<ProcessHandle>> {
    let current = ProcessHandle::current()?;
    let id = current.parent_id()?;
    if id == 0 {
        return Err(io::Error::other("the parent is not a Windows process"));
    }
    match ProcessHandle::open(id, 0) {
        // A younger process has only reused the parent's id.
        Ok(parent) => Ok((parent.start_time()? <= current.start_time()?).then_some(parent)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}
