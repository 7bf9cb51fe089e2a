//! The time zone of Windows' settings.

use super::usage::ticks;
use std::ptr::null;
use windows_sys::Win32::Foundation::{FILETIME, SYSTEMTIME};
use windows_sys::Win32::System::Time::{FileTimeToSystemTime, SystemTimeToFileTime, SystemTimeToTzSpecificLocalTime};

/// The seconds from 1601, where Windows starts counting, to 1970.
const UNIX_EPOCH_SECONDS: u64 = 11_644_473_600;
const TICKS_PER_SECOND: u64 = 10_000_000;

pub fn utc_offset_seconds(unix_seconds: i64) -> i32 {
    offset(unix_seconds).unwrap_or(0)
}

fn offset(unix_seconds: i64) -> Option<i32> {
    let seconds = UNIX_EPOCH_SECONDS.checked_add_signed(unix_seconds)?;
    let utc_ticks = seconds.checked_mul(TICKS_PER_SECOND)?;
    let mut time = FILETIME { dwLowDateTime: utc_ticks as u32, dwHighDateTime: (utc_ticks >> 32) as u32 };
    let [mut utc, mut local] = [SYSTEMTIME::default(); 2];
    // SAFETY: each call reads one of these structures and writes another. A null zone means the current one.
    let is_converted = unsafe {
        FileTimeToSystemTime(&raw const time, &raw mut utc) != 0
            && SystemTimeToTzSpecificLocalTime(null(), &raw const utc, &raw mut local) != 0
            && SystemTimeToFileTime(&raw const local, &raw mut time) != 0
    };
    i32::try_from((ticks(time) / TICKS_PER_SECOND).checked_signed_diff(seconds)?).ok().filter(|_| is_converted)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_moment_with_a_date_has_an_offset() {
        assert!(offset(1_768_000_000).is_some_and(|seconds| seconds.abs() <= 14 * 3600 && seconds % 900 == 0));
        assert_eq!([i64::MIN, i64::MAX].map(offset), [None, None]);
    }
}
