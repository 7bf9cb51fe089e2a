//! Windows has no configurable limit of open files: a process may have about 16 million handles.

use std::io;
use std::os::windows::io::{AsRawSocket, AsSocket};
use windows_sys::Win32::Foundation::{
    ERROR_COMMITMENT_LIMIT, ERROR_NO_SYSTEM_RESOURCES, ERROR_NOT_ENOUGH_MEMORY, ERROR_NOT_ENOUGH_QUOTA,
    ERROR_OUTOFMEMORY, ERROR_TOO_MANY_OPEN_FILES,
};
use windows_sys::Win32::Networking::WinSock::{WSAEMFILE, WSAENOBUFS};

pub fn open_files_max() -> Option<u64> {
    None
}

pub fn raise_open_files_max() -> io::Result<()> {
    Ok(())
}

pub fn descriptor_number(open: &impl AsSocket) -> u64 {
    open.as_socket().as_raw_socket()
}

pub fn next_descriptor_number(open: &impl AsSocket) -> Option<u64> {
    open.as_socket().try_clone_to_owned().ok().map(|copy| descriptor_number(&copy))
}

pub fn is_exhausted(error: &io::Error) -> bool {
    let Some(code) = error.raw_os_error() else { return false };
    // The range covers the kernel's pools, the working set and the paging file.
    matches!(code, WSAEMFILE | WSAENOBUFS)
        || matches!(
            code.cast_unsigned(),
            ERROR_TOO_MANY_OPEN_FILES
                | ERROR_NOT_ENOUGH_MEMORY
                | ERROR_OUTOFMEMORY
                | ERROR_NOT_ENOUGH_QUOTA
                | ERROR_NO_SYSTEM_RESOURCES..=ERROR_COMMITMENT_LIMIT
        )
}
