//! Buffers for decompression that a thread keeps from batch to batch. Allocating and zeroing one costs more than
//! decompressing a small batch.

use ottla_base::work_memory::{Denied, Reservation};
use std::cell::Cell;
use std::ops::{Deref, DerefMut};
use std::thread::LocalKey;

/// The capacity of the largest buffer that is kept for reuse. Kafka's clients write blocks of at most 64 KiB.
const KEEP_BYTES: usize = 256 * 1024;

/// Where a thread keeps one buffer.
pub(crate) type Spare = LocalKey<Cell<Vec<u8>>>;

/// A buffer that returns to its thread's cache when dropped. It is not cleared between uses.
#[derive(Debug)]
pub(crate) struct Scratch {
    bytes: Vec<u8>,
    spare: &'static Spare,
    /// Covers the largest prefix, if that is too large to be kept.
    memory: Reservation,
}

impl Scratch {
    pub(crate) fn take(spare: &'static Spare) -> Scratch {
        Scratch { bytes: spare.take(), spare, memory: Reservation::default() }
    }

    /// Returns the first `len` bytes for overwriting. If necessary, a larger buffer is reserved and allocated.
    pub(crate) fn prefix_mut(&mut self, len: usize) -> Result<&mut [u8], Denied> {
        if len > KEEP_BYTES {
            self.memory.grow_to(len)?;
        }
        if self.bytes.len() < len {
            // Free the old buffer first, since its contents are not needed.
            self.bytes = Vec::new();
            self.bytes = vec![0; len];
        }
        Ok(&mut self.bytes[..len])
    }
}

impl Deref for Scratch {
    type Target = Vec<u8>;

    fn deref(&self) -> &Vec<u8> {
        &self.bytes
    }
}

impl DerefMut for Scratch {
    fn deref_mut(&mut self) -> &mut Vec<u8> {
        &mut self.bytes
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        if self.bytes.capacity() <= KEEP_BYTES {
            // A thread that is ending keeps nothing.
            let _ = self.spare.try_with(|spare| spare.set(std::mem::take(&mut self.bytes)));
        }
    }
}
