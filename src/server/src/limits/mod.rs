//! Limits on clients: memory, connections, quotas and waits. The caller names the client: nothing here knows a request.
//!
//! In reading order: [`budget`], [`connection_limits`], `disk_reads`, [`quotas`], [`waits`].

pub mod budget;
pub mod connection_limits;
pub mod disk_reads;
pub mod quotas;
pub(crate) mod unauthenticated;
pub mod waits;

use std::sync::atomic::{AtomicUsize, Ordering};

static CORES_MAX: AtomicUsize = AtomicUsize::new(usize::MAX);

/// Lowers [`cores`] for the whole process, because the threads and buffers of each core take memory.
pub fn limit_cores(cores_max: usize) {
    CORES_MAX.store(cores_max.max(1), Ordering::Relaxed);
}

/// Returns the number of CPU cores that this process may use.
pub fn cores() -> usize {
    // Cache the result, because computing it reads several cgroup files.
    static CORES: std::sync::OnceLock<usize> = std::sync::OnceLock::new();
    let cores = *CORES.get_or_init(|| std::thread::available_parallelism().map_or(1, usize::from));
    cores.min(CORES_MAX.load(Ordering::Relaxed))
}

/// How many long computations of one kind may run at once. Each may take much memory, so there is an upper limit.
pub(crate) fn long_computations_max() -> usize {
    (cores() / 2).clamp(2, 16)
}
