//! CPU clocks.

use rustix::time::{ClockId, clock_gettime};
use std::time::Duration;

pub use crate::variant::{thread_clock, usage};

pub type Clock = libc::clockid_t;

pub fn cpu_time() -> Duration {
    Duration::try_from(clock_gettime(ClockId::ProcessCPUTime)).unwrap_or_default()
}

#[allow(unsafe_code)]
pub fn thread_cpu_time(clock: Clock) -> Option<Duration> {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: the call writes only `time`, and keeps no pointer. An unknown clock is an error.
    if unsafe { libc::clock_gettime(clock, &raw mut time) } != 0 {
        return None;
    }
    Some(Duration::new(time.tv_sec.try_into().ok()?, time.tv_nsec.try_into().ok()?))
}
