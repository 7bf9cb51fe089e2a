//! What this process uses, as the kernel has counted it.

use crate::variant;
use rustix::time::{ClockId, clock_gettime};
use std::time::Duration;

/// A figure is `None` where the system does not tell it.
#[derive(Clone, Copy, Debug)]
pub struct Usage {
    pub open_files: Option<u64>,
    pub resident_bytes: Option<u64>,
    pub disk_read_bytes: Option<u64>,
    pub disk_written_bytes: Option<u64>,
}

/// Blocks for some milliseconds.
pub fn read() -> Usage {
    variant::usage()
}

/// The CPU time of all threads, in user space and in the kernel.
pub fn cpu_time() -> Duration {
    Duration::try_from(clock_gettime(ClockId::ProcessCPUTime)).unwrap_or_default()
}
