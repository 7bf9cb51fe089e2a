//! The counters of this process. CPU times advance in steps of about 16 ms.

use super::{check, owned};
use crate::usage::Usage;
use std::os::windows::io::AsRawHandle;
use std::time::Duration;
use windows_sys::Win32::Foundation::{FILETIME, STILL_ACTIVE};
use windows_sys::Win32::System::ProcessStatus::{K32GetProcessMemoryInfo, PROCESS_MEMORY_COUNTERS};
use windows_sys::Win32::System::Threading::{
    GetCurrentProcess, GetCurrentThreadId, GetExitCodeThread, GetProcessHandleCount, GetProcessTimes, GetThreadTimes,
    OpenThread, THREAD_QUERY_LIMITED_INFORMATION,
};

/// A thread's id.
pub type Clock = u32;

pub fn usage() -> Usage {
    // The I/O counters of Windows include pipes and cached reads, so they do not measure the disk.
    Usage {
        open_files: handles(),
        resident_bytes: working_set_bytes(),
        disk_read_bytes: None,
        disk_written_bytes: None,
    }
}

fn handles() -> Option<u64> {
    let mut count = 0;
    // SAFETY: the call writes only `count`.
    check(unsafe { GetProcessHandleCount(GetCurrentProcess(), &raw mut count) }).ok()?;
    // Wine always reports 0.
    (count > 0).then_some(count.into())
}

fn working_set_bytes() -> Option<u64> {
    let size = size_of::<PROCESS_MEMORY_COUNTERS>() as u32;
    let mut counters = PROCESS_MEMORY_COUNTERS { cb: size, ..Default::default() };
    // SAFETY: the call writes at most `size` bytes to `counters`.
    check(unsafe { K32GetProcessMemoryInfo(GetCurrentProcess(), &raw mut counters, size) }).ok()?;
    Some(counters.WorkingSetSize as u64)
}

pub fn cpu_time() -> Duration {
    let [created, exited, kernel, user] = &mut [FILETIME::default(); 4];
    // SAFETY: the call writes only the four times.
    unsafe { GetProcessTimes(GetCurrentProcess(), created, exited, kernel, user) };
    duration(*kernel) + duration(*user)
}

pub fn thread_clock() -> Option<Clock> {
    // SAFETY: the call has no preconditions.
    Some(unsafe { GetCurrentThreadId() })
}

pub fn thread_cpu_time(id: Clock) -> Option<Duration> {
    let [created, exited, kernel, user] = &mut [FILETIME::default(); 4];
    let mut code = 0;
    // SAFETY: the handle is new, and the calls write only the four times and `code`.
    unsafe {
        let thread = owned(OpenThread(THREAD_QUERY_LIMITED_INFORMATION, 0, id)).ok()?;
        check(GetThreadTimes(thread.as_raw_handle(), created, exited, kernel, user)).ok()?;
        check(GetExitCodeThread(thread.as_raw_handle(), &raw mut code)).ok()?;
    }
    (code == STILL_ACTIVE.cast_unsigned()).then(|| duration(*kernel) + duration(*user))
}

fn duration(time: FILETIME) -> Duration {
    // The unit is 100 ns.
    Duration::from_micros(((u64::from(time.dwHighDateTime) << 32) | u64::from(time.dwLowDateTime)) / 10)
}
