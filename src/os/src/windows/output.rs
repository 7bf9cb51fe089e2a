//! Consoles, pipes and files as outputs.

use super::check;
use std::fs::File;
use std::io::{self, Write};
use std::mem::ManuallyDrop;
use std::os::windows::io::{AsRawHandle, FromRawHandle};
use std::ptr::null;
use std::time::Duration;
use windows_sys::Wdk::Storage::FileSystem::{
    FILE_PIPE_CLOSING_STATE, FILE_PIPE_DISCONNECTED_STATE, FILE_PIPE_LOCAL_INFORMATION, FilePipeLocalInformation,
    NtQueryInformationFile,
};
use windows_sys::Win32::Foundation::{
    CompareObjectHandles, HANDLE, STATUS_PIPE_BROKEN, STATUS_PIPE_DISCONNECTED, STATUS_SUCCESS,
};
use windows_sys::Win32::Storage::FileSystem::{FILE_TYPE_PIPE, GetFileType};
use windows_sys::Win32::System::Console::{GetConsoleMode, WriteConsoleW};
use windows_sys::Win32::System::IO::IO_STATUS_BLOCK;

pub use std::os::windows::io::AsHandle as Output;

/// A console may reject larger writes.
const CONSOLE_BYTES_MAX: usize = 8192;
/// The write end of a pipe cannot be waited on, so it is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

fn raw(output: &impl Output) -> HANDLE {
    output.as_handle().as_raw_handle()
}

pub fn write(output: impl Output, bytes: &[u8]) -> usize {
    if is_console(&output) {
        return write_to_console(&output, &String::from_utf8_lossy(bytes)).map_or(0, |()| bytes.len());
    }
    // SAFETY: `output` keeps the handle open, and this `File` never closes it.
    let mut file = ManuallyDrop::new(unsafe { File::from_raw_handle(raw(&output)) });
    let mut size = 0;
    while size < bytes.len() {
        let Ok(more @ 1..) = file.write(&bytes[size..]) else { break };
        size += more;
    }
    size
}

/// Writes UTF-16, which does not depend on the console's code page.
fn write_to_console(console: &impl Output, mut text: &str) -> io::Result<()> {
    while !text.is_empty() {
        let (piece, rest) = text.split_at(text.floor_char_boundary(CONSOLE_BYTES_MAX));
        let mut units: Vec<u16> = piece.encode_utf16().collect();
        while !units.is_empty() {
            let mut written = 0;
            // SAFETY: the call reads `units`, and writes only `written`.
            check(unsafe {
                WriteConsoleW(raw(console), units.as_ptr(), units.len() as u32, &raw mut written, null())
            })?;
            if written == 0 {
                return Err(io::ErrorKind::WriteZero.into());
            }
            units.drain(..units.len().min(written as usize));
        }
        text = rest;
    }
    Ok(())
}

/// Unlike `IsTerminal`, this excludes the pipes with which Git Bash emulates a terminal.
fn is_console(output: &impl Output) -> bool {
    let mut mode = 0;
    // SAFETY: the call writes only `mode`.
    unsafe { GetConsoleMode(raw(output), &raw mut mode) != 0 }
}

pub fn is_pipe(output: impl Output) -> bool {
    // SAFETY: the call only inspects the handle.
    unsafe { GetFileType(raw(&output)) == FILE_TYPE_PIPE }
}

/// The writer cannot tell: a pipe's quota shrinks for a waiting read just as it does for unread data.
pub fn unread_bytes(_: impl Output) -> u64 {
    0
}

pub fn is_one_place(one: impl Output, other: impl Output) -> bool {
    // SAFETY: the call only inspects the handles.
    let is_same_object = unsafe { CompareObjectHandles(raw(&one), raw(&other)) != 0 };
    // A process has at most one console.
    is_same_object || (is_console(&one) && is_console(&other))
}

pub fn has_reader_gone(output: impl Output) -> bool {
    is_closed(&output) == Some(true)
}

pub fn wait_until_reader_has_gone(output: impl Output) -> bool {
    while is_closed(&output) == Some(false) {
        std::thread::sleep(POLL_INTERVAL);
    }
    has_reader_gone(output)
}

/// Returns `None` if `output` is not a pipe, or if its state cannot be read.
fn is_closed(output: &impl Output) -> Option<bool> {
    if !is_pipe(output) {
        return None;
    }
    let (mut status, mut pipe) = (IO_STATUS_BLOCK::default(), FILE_PIPE_LOCAL_INFORMATION::default());
    let (size, into) = (size_of_val(&pipe) as u32, (&raw mut pipe).cast());
    // SAFETY: the call writes `status` and at most `size` bytes to `pipe`, and completes before it returns.
    match unsafe { NtQueryInformationFile(raw(output), &raw mut status, into, size, FilePipeLocalInformation) } {
        STATUS_SUCCESS => Some(matches!(pipe.NamedPipeState, FILE_PIPE_CLOSING_STATE | FILE_PIPE_DISCONNECTED_STATE)),
        STATUS_PIPE_BROKEN | STATUS_PIPE_DISCONNECTED => Some(true),
        _ => None,
    }
}
