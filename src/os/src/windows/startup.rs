//! Settings of the whole process. Errors are ignored, because the process works without these settings.
//!
//! The console's code page is left alone: it is shared with the shell, and consoles are read and written as UTF-16.

use windows_sys::Win32::Foundation::{HANDLE_FLAG_INHERIT, SetHandleInformation};
use windows_sys::Win32::Media::timeBeginPeriod;
use windows_sys::Win32::System::Console::{
    ENABLE_VIRTUAL_TERMINAL_PROCESSING, GetConsoleMode, GetStdHandle, STD_ERROR_HANDLE, STD_INPUT_HANDLE,
    STD_OUTPUT_HANDLE, SetConsoleMode,
};
use windows_sys::Win32::System::Threading::{
    GetCurrentProcess, PROCESS_POWER_THROTTLING_CURRENT_VERSION, PROCESS_POWER_THROTTLING_IGNORE_TIMER_RESOLUTION,
    PROCESS_POWER_THROTTLING_STATE, ProcessPowerThrottling, SetProcessInformation,
};

pub fn prepare() {
    raise_timer_resolution();
    disable_stream_inheritance();
    enable_escape_sequences();
}

/// Progress lines are erased with an escape sequence, which the classic console would print as text.
fn enable_escape_sequences() {
    let mut mode = 0;
    // SAFETY: the calls write only `mode`, and fail for a handle that is not a console.
    unsafe {
        let console = GetStdHandle(STD_ERROR_HANDLE);
        if GetConsoleMode(console, &raw mut mode) != 0 {
            SetConsoleMode(console, mode | ENABLE_VIRTUAL_TERMINAL_PROCESSING);
        }
    }
}

/// By default, a wait of 1 ms takes about 16 ms.
fn raise_timer_resolution() {
    // Without this, Windows 11 ignores the resolution of a process whose window is hidden.
    let state = PROCESS_POWER_THROTTLING_STATE {
        Version: PROCESS_POWER_THROTTLING_CURRENT_VERSION,
        ControlMask: PROCESS_POWER_THROTTLING_IGNORE_TIMER_RESOLUTION,
        StateMask: 0,
    };
    let size = size_of_val(&state) as u32;
    // SAFETY: the first call reads `size` bytes of `state`, and keeps no pointer. The second takes no pointer.
    unsafe {
        SetProcessInformation(GetCurrentProcess(), ProcessPowerThrottling, (&raw const state).cast(), size);
        timeBeginPeriod(1);
    }
}

/// A child gets every inheritable handle, so it would keep this process's pipes open even if its own streams are
/// redirected. `Stdio::inherit` still works, because it duplicates the handle.
fn disable_stream_inheritance() {
    for stream in [STD_INPUT_HANDLE, STD_OUTPUT_HANDLE, STD_ERROR_HANDLE] {
        // SAFETY: the call changes only a flag of the handle, and fails if the process has no such stream.
        unsafe { SetHandleInformation(GetStdHandle(stream), HANDLE_FLAG_INHERIT, 0) };
    }
}
