//! Whose memory the program takes, and how it is given back.

/// musl's allocator has one lock for all threads, and asks the kernel for each large buffer.
#[cfg(target_env = "musl")]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

// SAFETY: these are the signatures of mimalloc.h and malloc.h. Neither takes a pointer, and any thread may call them at any time.
#[allow(unsafe_code)]
unsafe extern "C" {
    #[cfg(target_env = "musl")]
    safe fn mi_collect(force: bool);
    #[cfg(target_env = "gnu")]
    safe fn malloc_trim(pad: usize) -> std::ffi::c_int;
}

/// Gives to the system what the calling thread has freed.
pub fn release() {
    #[cfg(target_env = "musl")]
    mi_collect(true);
    #[cfg(target_env = "gnu")]
    malloc_trim(0);
}
