//! mimalloc replaces musl's allocator, which has one lock for all threads and makes a system call for each large buffer.

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
