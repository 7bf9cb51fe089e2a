//! The resource usage of this process, as reported by the kernel.

use crate::system::usage as system;
use std::time::Duration;

/// The resource usage of this process. A field is `None` if the system does not report it.
#[derive(Clone, Copy, Debug)]
pub struct Usage {
    pub open_files: Option<u64>,
    pub resident_bytes: Option<u64>,
    pub disk_read_bytes: Option<u64>,
    pub disk_written_bytes: Option<u64>,
}

/// Reads the current resource usage. This blocks for a few milliseconds.
pub fn read() -> Usage {
    system::usage()
}

/// Returns the CPU time of all threads, in user space and in the kernel.
pub fn cpu_time() -> Duration {
    system::cpu_time()
}

/// The CPU clock of one thread, which other threads can read.
#[derive(Clone, Copy, Debug)]
pub struct ThreadClock(pub(crate) system::Clock);

impl ThreadClock {
    /// Returns the clock of the calling thread, or `None` if the system has no such clocks.
    pub fn current() -> Option<ThreadClock> {
        system::thread_clock().map(ThreadClock)
    }

    /// Returns the thread's CPU time, in user space and in the kernel, or `None` after the thread has ended.
    pub fn cpu_time(self) -> Option<Duration> {
        system::thread_cpu_time(self.0)
    }
}
