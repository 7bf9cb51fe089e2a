//! Watches the parent process on a thread.

use super::check;
use super::process_handle::ProcessHandle;
use crate::signal::{Signal, TERM_IS_HANDLED};
use std::fs::File;
use std::io::{self, Read};
use std::os::windows::io::{AsHandle, AsRawHandle, IntoRawHandle};
use windows_sys::Win32::Storage::FileSystem::{FILE_TYPE_PIPE, GetFileType};
use windows_sys::Win32::System::Console::{STD_INPUT_HANDLE, SetStdHandle};

/// Returns standard input for a read that may never end. If it is a pipe, the rest of the process gets `NUL` instead.
///
/// A pending read blocks other calls on the same pipe. A DLL's C runtime inspects standard input while it holds the
/// loader lock, so loading one, as name resolution may, could keep threads from starting until the input ends.
pub fn take_input() -> io::Result<Box<dyn Read + Send>> {
    let input = io::stdin();
    // SAFETY: the call only inspects the handle, and fails if the process has no standard input.
    if unsafe { GetFileType(input.as_raw_handle()) } != FILE_TYPE_PIPE {
        return Ok(Box::new(input));
    }
    let pipe = File::from(input.as_handle().try_clone_to_owned()?);
    let empty = File::open(r"\\.\NUL")?.into_raw_handle();
    // SAFETY: neither the new handle nor the one that it replaces is ever closed.
    check(unsafe { SetStdHandle(STD_INPUT_HANDLE, empty) })?;
    Ok(Box::new(pipe))
}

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

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;

    #[test]
    fn a_taken_pipe_is_no_longer_standard_input() {
        let (reader, mut writer) = io::pipe().unwrap();
        writer.write_all(b"text").unwrap();
        drop(writer);
        // SAFETY: neither the new handle nor the one that it replaces is ever closed.
        check(unsafe { SetStdHandle(STD_INPUT_HANDLE, reader.into_raw_handle()) }).unwrap();
        let taken = take_input().unwrap();
        assert_eq!(io::read_to_string(io::stdin()).unwrap(), "");
        assert_eq!(io::read_to_string(taken).unwrap(), "text");
    }
}
