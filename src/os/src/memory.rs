//! Returns the allocator's free memory to the system. The allocator depends on the C library.
//! Also measures the memory of the process and of the machine.

use std::path::Path;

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
pub fn anonymous_bytes() -> Option<u64> {
    if !cfg!(target_os = "linux") {
        return None;
    }
    bytes_in(Path::new("/proc/self/status"), "RssAnon:")
}

/// Returns the machine's memory, without swap. `root` is `/`, except in tests, which get only what their files say.
pub fn physical_bytes(root: &Path) -> Option<u64> {
    // The file comes first, because a system container such as LXC reports its own size only there.
    let in_file = cfg!(unix) || root != Path::new("/");
    let of_file = in_file.then(|| bytes_in(&root.join("proc/meminfo"), "MemTotal:")).flatten();
    let of_system = || (root == Path::new("/")).then(crate::system::host::physical_memory_bytes).flatten();
    of_file.or_else(of_system).filter(|bytes| *bytes > 0)
}

/// Reads a line such as `MemTotal: 1024 kB`.
fn bytes_in(file: &Path, label: &str) -> Option<u64> {
    let text = std::fs::read_to_string(file).ok()?;
    let kib = text.lines().find_map(|line| line.strip_prefix(label))?.split_whitespace().next()?;
    kib.parse::<u64>().ok()?.checked_mul(1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn physical_memory_comes_from_the_system_unless_another_root_is_given() {
        assert!(physical_bytes(Path::new("/")) > Some(16 << 20));
        assert!(crate::system::host::physical_memory_bytes() > Some(16 << 20));
        let root = tempfile::tempdir().unwrap();
        assert_eq!(physical_bytes(root.path()), None);
        std::fs::create_dir(root.path().join("proc")).unwrap();
        for (total, expected) in [("524288", Some(512 << 20)), ("0", None), ("many", None)] {
            std::fs::write(root.path().join("proc/meminfo"), format!("MemFree: 1 kB\nMemTotal:  {total} kB\n"))
                .unwrap();
            assert_eq!(physical_bytes(root.path()), expected, "{total}");
        }
    }
}
