//! Limits on clients: memory, connections, quotas and waits. The caller names the client: nothing here knows a request.
//!
//! In reading order: [`budget`], [`connection_limits`], [`quotas`], [`waits`].

pub mod budget;
pub mod connection_limits;
pub mod quotas;
pub mod unauthenticated;
pub mod waits;

/// Returns the number of CPU cores that this process may use.
pub fn cores() -> usize {
    // Cache the result, because computing it reads several cgroup files.
    static CORES: std::sync::OnceLock<usize> = std::sync::OnceLock::new();
    *CORES.get_or_init(|| std::thread::available_parallelism().map_or(1, usize::from))
}

/// How many long computations of one kind may run at once. Each may take much memory, so there is an upper limit.
pub fn long_computations_max() -> usize {
    (cores() / 2).clamp(2, 16)
}
