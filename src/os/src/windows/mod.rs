//! The system calls for Windows. The public modules with the same names document the contracts.

#![allow(unsafe_code)]

pub mod authorities;
#[cfg(feature = "tokio")]
pub mod channel;
#[cfg(feature = "tokio")]
pub mod child;
pub mod dir;
pub mod file;
pub mod host;
pub mod limits;
pub mod output;
pub mod parent;
pub mod process;
mod process_handle;
pub mod resolver;
pub mod signal;
#[cfg(feature = "tokio")]
mod signal_listener;
pub mod socket;
pub mod startup;
pub mod usage;

use std::ffi::OsStr;
use std::io;
use std::os::windows::ffi::OsStrExt;
use std::os::windows::io::{FromRawHandle, OwnedHandle};
use windows_sys::Win32::Foundation::{HANDLE, INVALID_HANDLE_VALUE};
use windows_sys::core::BOOL;

/// Encodes `text` as UTF-16 with a terminating zero.
fn wide(text: impl AsRef<OsStr>) -> Vec<u16> {
    text.as_ref().encode_wide().chain([0]).collect()
}

/// Converts the result of a call that returns zero on failure.
fn check(result: BOOL) -> io::Result<()> {
    if result == 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
}

/// Converts the result of a call that returns a new handle.
///
/// # Safety
///
/// Nothing else may close `handle`.
unsafe fn owned(handle: HANDLE) -> io::Result<OwnedHandle> {
    if handle.is_null() || handle == INVALID_HANDLE_VALUE {
        return Err(io::Error::last_os_error());
    }
    // SAFETY: the handle is open, and the caller gives it up.
    Ok(unsafe { OwnedHandle::from_raw_handle(handle) })
}
