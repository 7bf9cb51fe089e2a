//! mimalloc replaces musl's allocator, which has one lock for all threads and makes a system call for each large buffer.
//!
//! The crate `mimalloc` always calls the functions for a given alignment. They are slower than the plain ones, and often
//! allocate more than was requested.

#![allow(unsafe_code)]

use mimalloc::MiMalloc;
use std::alloc::{GlobalAlloc, Layout};
use std::ffi::c_void;

#[global_allocator]
static ALLOCATOR: Allocator = Allocator;

// SAFETY: these are the signatures of mimalloc.h.
unsafe extern "C" {
    safe fn mi_malloc(size: usize) -> *mut c_void;
    fn mi_realloc(block: *mut c_void, size: usize) -> *mut c_void;
}

/// Whether any `malloc` aligns a block of `size` bytes to `align`. `std` has the same rule for the system's allocator.
#[inline]
fn is_aligned_by_malloc(size: usize, align: usize) -> bool {
    align <= 16 && align <= size
}

struct Allocator;

// SAFETY: every block has the requested alignment, and mimalloc can resize or free a block from any of its functions.
unsafe impl GlobalAlloc for Allocator {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        match is_aligned_by_malloc(layout.size(), layout.align()) {
            true => mi_malloc(layout.size()).cast(),
            false => unsafe { MiMalloc.alloc(layout) },
        }
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        unsafe { MiMalloc.alloc_zeroed(layout) }
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        match is_aligned_by_malloc(size, layout.align()) {
            true => unsafe { mi_realloc(block.cast(), size).cast() },
            false => unsafe { MiMalloc.realloc(block, layout, size) },
        }
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        unsafe { MiMalloc.dealloc(block, layout) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blocks_are_aligned_before_and_after_they_grow() {
        for size in (1..1100).chain([5000, 70_001, 3_000_001]) {
            for align in [1, 8, 16, 32, 128] {
                let [small, large] = [size, 3 * size].map(|size| Layout::from_size_align(size, align).unwrap());
                // SAFETY: no size is zero, and each block is passed on once, with its layout.
                unsafe {
                    let blocks = [(); 4].map(|()| ALLOCATOR.alloc(small));
                    let grown = blocks.map(|block| ALLOCATOR.realloc(block, small, large.size()));
                    assert!(blocks.iter().chain(&grown).all(|block| block.addr().is_multiple_of(align)), "{small:?}");
                    grown.into_iter().for_each(|block| ALLOCATOR.dealloc(block, large));
                }
            }
        }
    }
}
