//! Selects the allocator, and returns its free memory to the system. Both depend on the C library.

/// Replaces musl's allocator, which has one lock for all threads and makes a system call for each large buffer.
#[cfg(target_env = "musl")]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Whether [`release`] reaches only the memory of the calling thread, so that each thread has to call it.
pub const IS_PER_THREAD: bool = cfg!(target_env = "musl");

// SAFETY: these are the signatures of mimalloc.h and malloc.h. Neither takes a pointer, and any thread may call them at
// any time.
#[allow(unsafe_code)]
unsafe extern "C" {
    #[cfg(target_env = "musl")]
    safe fn mi_collect(force: bool);
    #[cfg(all(unix, target_env = "gnu"))]
    safe fn malloc_trim(pad: usize) -> std::ffi::c_int;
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
