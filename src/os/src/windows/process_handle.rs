//! An open process, and the calls that inspect and control it.

use super::{check, owned};
use std::ffi::OsString;
use std::io;
use std::mem::offset_of;
use std::os::windows::ffi::OsStringExt;
use std::os::windows::io::{AsRawHandle, OwnedHandle};
use std::path::PathBuf;
use std::ptr::{null_mut, without_provenance};
use windows_sys::Wdk::System::Threading::{
    NtQueryInformationProcess, ProcessBasicInformation, ProcessCommandLineInformation,
};
use windows_sys::Win32::Foundation::{
    ERROR_INVALID_PARAMETER, FILETIME, HANDLE, NTSTATUS, RtlNtStatusToDosError, STATUS_INVALID_INFO_CLASS,
    STATUS_NOT_IMPLEMENTED, STILL_ACTIVE, UNICODE_STRING,
};
use windows_sys::Win32::System::Diagnostics::Debug::ReadProcessMemory;
use windows_sys::Win32::System::Threading::{
    GetExitCodeProcess, GetProcessTimes, INFINITE, OpenProcess, PEB, PROCESS_BASIC_INFORMATION,
    PROCESS_QUERY_LIMITED_INFORMATION, PROCESS_SYNCHRONIZE, PROCESS_VM_READ, QueryFullProcessImageNameW,
    RTL_USER_PROCESS_PARAMETERS, TerminateProcess, WaitForSingleObject,
};

// These are undocumented, but unchanged since Windows XP. No documented call suspends all threads at once.
#[link(name = "ntdll")]
unsafe extern "system" {
    fn NtSuspendProcess(process: HANDLE) -> NTSTATUS;
    fn NtResumeProcess(process: HANDLE) -> NTSTATUS;
}

/// The maximum length of a path or a command line, in UTF-16 units.
const TEXT_MAX: usize = 32_768;
/// The offset of `CurrentDirectory` in `RTL_USER_PROCESS_PARAMETERS`, which the SDK declares as reserved.
const CURRENT_DIRECTORY: usize = 16 + 5 * size_of::<usize>();

pub struct ProcessHandle {
    pub id: u32,
    handle: OwnedHandle,
}

impl ProcessHandle {
    /// Opens a process for queries and waiting, and with further `rights`. Fails with `NotFound` if there is none.
    pub fn open(id: u32, rights: u32) -> io::Result<ProcessHandle> {
        // SAFETY: the call takes no pointers, and the handle is new.
        match unsafe { owned(OpenProcess(rights | PROCESS_QUERY_LIMITED_INFORMATION | PROCESS_SYNCHRONIZE, 0, id)) } {
            Err(error) if error.raw_os_error() == Some(ERROR_INVALID_PARAMETER.cast_signed()) => {
                Err(io::ErrorKind::NotFound.into())
            }
            opened => Ok(ProcessHandle { id, handle: opened? }),
        }
    }

    pub fn current() -> io::Result<ProcessHandle> {
        ProcessHandle::open(std::process::id(), 0)
    }

    pub fn raw(&self) -> HANDLE {
        self.handle.as_raw_handle()
    }

    pub fn terminate(&self, exit_code: u32) -> io::Result<()> {
        // SAFETY: the handle is open.
        check(unsafe { TerminateProcess(self.raw(), exit_code) })
    }

    pub fn suspend(&self) -> io::Result<()> {
        // SAFETY: the handle is open.
        check_status(unsafe { NtSuspendProcess(self.raw()) })
    }

    /// Undoes one suspension.
    pub fn resume(&self) -> io::Result<()> {
        // SAFETY: the handle is open.
        check_status(unsafe { NtResumeProcess(self.raw()) })
    }

    pub fn wait(&self) {
        // SAFETY: the handle is open.
        unsafe { WaitForSingleObject(self.raw(), INFINITE) };
    }

    pub fn has_exited(&self) -> bool {
        let mut code = 0;
        // SAFETY: the handle is open, and `code` is writable.
        unsafe { GetExitCodeProcess(self.raw(), &raw mut code) != 0 && code.cast_signed() != STILL_ACTIVE }
    }

    pub fn start_time(&self) -> io::Result<u64> {
        let [mut start, mut exit, mut kernel, mut user] = [FILETIME::default(); 4];
        // SAFETY: the handle is open, and the times are writable.
        check(unsafe { GetProcessTimes(self.raw(), &raw mut start, &raw mut exit, &raw mut kernel, &raw mut user) })?;
        Ok(u64::from(start.dwHighDateTime) << 32 | u64::from(start.dwLowDateTime))
    }

    pub fn parent_id(&self) -> io::Result<u32> {
        Ok(self.basic_information()?.InheritedFromUniqueProcessId as u32)
    }

    pub fn program(&self) -> io::Result<PathBuf> {
        let (mut path, mut length) = (vec![0; TEXT_MAX], TEXT_MAX as u32);
        // SAFETY: `path` has room for `length` units.
        check(unsafe { QueryFullProcessImageNameW(self.raw(), 0, path.as_mut_ptr(), &raw mut length) })?;
        Ok(OsString::from_wide(&path[..length as usize]).into())
    }

    pub fn command_line(&self) -> io::Result<OsString> {
        // The result is one header, followed by the text that it points to.
        let mut buffer = vec![UNICODE_STRING::default(); 1 + 2 * TEXT_MAX / size_of::<UNICODE_STRING>()];
        let size = size_of_val(&buffer[..]) as u32;
        // SAFETY: the buffer has `size` bytes.
        let status = unsafe {
            NtQueryInformationProcess(
                self.raw(),
                ProcessCommandLineInformation,
                buffer.as_mut_ptr().cast(),
                size,
                null_mut(),
            )
        };
        // Wine lacks this query. Reading memory is only the fallback, because security software objects to it.
        if [STATUS_INVALID_INFO_CLASS, STATUS_NOT_IMPLEMENTED].contains(&status) {
            return self.parameter(offset_of!(RTL_USER_PROCESS_PARAMETERS, CommandLine));
        }
        check_status(status)?;
        let text = buffer[0];
        if text.Length == 0 {
            return Ok(OsString::new());
        }
        // SAFETY: the header points to `Length` bytes inside `buffer`.
        Ok(OsString::from_wide(unsafe { std::slice::from_raw_parts(text.Buffer, usize::from(text.Length / 2)) }))
    }

    pub fn working_directory(&self) -> io::Result<PathBuf> {
        self.parameter(CURRENT_DIRECTORY).map(PathBuf::from)
    }

    fn basic_information(&self) -> io::Result<PROCESS_BASIC_INFORMATION> {
        let mut basic = PROCESS_BASIC_INFORMATION::default();
        let size = size_of_val(&basic) as u32;
        // SAFETY: `basic` has `size` bytes, and is the type of this query.
        check_status(unsafe {
            NtQueryInformationProcess(self.raw(), ProcessBasicInformation, (&raw mut basic).cast(), size, null_mut())
        })?;
        Ok(basic)
    }

    /// Reads the string at `offset` of the process's `RTL_USER_PROCESS_PARAMETERS`.
    fn parameter(&self, offset: usize) -> io::Result<OsString> {
        let process = ProcessHandle::open(self.id, PROCESS_VM_READ)?;
        let read = |address: usize, bytes: &mut [u8]| {
            // SAFETY: `bytes` is writable. The kernel validates the address in the other process.
            check(unsafe {
                ReadProcessMemory(
                    process.raw(),
                    without_provenance(address),
                    bytes.as_mut_ptr().cast(),
                    bytes.len(),
                    null_mut(),
                )
            })
        };
        let word = |base: usize, offset: usize| {
            let mut bytes = [0; size_of::<usize>()];
            read(base.wrapping_add(offset), &mut bytes).map(|()| usize::from_le_bytes(bytes))
        };
        let parameters = word(self.basic_information()?.PebBaseAddress.addr(), offset_of!(PEB, ProcessParameters))?;
        let mut text = vec![0; usize::from(word(parameters, offset)? as u16)];
        read(word(parameters, offset + offset_of!(UNICODE_STRING, Buffer))?, &mut text)?;
        Ok(OsString::from_wide(&Vec::from_iter(text.as_chunks().0.iter().copied().map(u16::from_le_bytes))))
    }
}

fn check_status(status: NTSTATUS) -> io::Result<()> {
    if status >= 0 {
        return Ok(());
    }
    // SAFETY: the call only converts a number.
    Err(io::Error::from_raw_os_error(unsafe { RtlNtStatusToDosError(status) }.cast_signed()))
}
