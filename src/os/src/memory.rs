//! Returns the allocator's free memory to the system. The allocator depends on the C library.

/// Whether [`release`] reaches only the memory of the calling thread, so that each thread has to call it.
pub const IS_PER_THREAD: bool = cfg!(target_env = "musl");

// SAFETY: these are the signatures of mimalloc.h and malloc.h. None takes a pointer, and any thread may call them at
// any time.
#[allow(unsafe_code)]
unsafe extern "C" {
    #[cfg(target_env = "musl")]
    safe fn mi_collect(force: bool);
    #[cfg(all(unix, target_env = "gnu"))]
    safe fn malloc_trim(pad: usize) -> std::ffi::c_int;
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    safe fn mallopt(parameter: std::ffi::c_int, value: std::ffi::c_int) -> std::ffi::c_int;
}

/// Gives freed memory back to the system. The heap of Windows does that by itself.
pub fn release() {
    #[cfg(target_env = "musl")]
    mi_collect(true);
    #[cfg(all(unix, target_env = "gnu"))]
    malloc_trim(0);
    #[cfg(target_vendor = "apple")]
    crate::apple::release_memory();
}

/// Limits the free memory that [`release`] cannot reach to about `bytes`, in a process with `busy_threads`.
///
/// Only glibc has such memory. It creates eight arenas per core of the host, and each keeps up to 64 MiB at its end.
#[doc(hidden)]
pub fn limit_retained(bytes: usize, busy_threads: usize) {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    {
        let arenas = busy_threads.clamp(1, 1024);
        // The minimum keeps requests of the usual size in the arenas. The maximum is glibc's own.
        let threshold = (bytes / arenas).clamp(2 << 20, 32 << 20);
        mallopt(libc::M_ARENA_MAX, arenas as libc::c_int);
        mallopt(libc::M_MMAP_THRESHOLD, threshold as libc::c_int);
        mallopt(libc::M_TRIM_THRESHOLD, threshold as libc::c_int);
    }
    #[cfg(not(all(target_os = "linux", target_env = "gnu")))]
    let _ = (bytes, busy_threads);
}

/// Returns the resident memory that no file backs, which the kernel cannot reclaim. Only Linux reports it.
#[doc(hidden)]
pub fn anonymous_bytes() -> Option<u64> {
    if !cfg!(target_os = "linux") {
        return None;
    }
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let kib = status.lines().find_map(|line| line.strip_prefix("RssAnon:"))?.split_whitespace().next()?;
    kib.parse::<u64>().ok().map(|kib| kib * 1024)
}
