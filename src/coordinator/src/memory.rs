//! The memory budget shared by the shards of one coordinator on a node. Kafka has no such limit.
//!
//! State replayed from a log is counted even if it exceeds the limit, because it was admitted earlier.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// A memory budget that the shards of a node share.
#[derive(Debug)]
pub struct Memory {
    limit: usize,
    used: AtomicUsize,
}

impl Memory {
    pub(crate) fn new(limit: usize) -> Memory {
        Memory { limit, used: AtomicUsize::new(0) }
    }

    pub(crate) fn limit(&self) -> usize {
        self.limit
    }

    /// Bytes that are held now.
    pub(crate) fn used(&self) -> usize {
        self.used.load(Ordering::Relaxed)
    }

    /// Reserves `bytes`, regardless of the limit, until the last clone of the returned reservation is dropped.
    pub(super) fn hold(self: &Arc<Self>, bytes: usize) -> Held {
        self.used.fetch_add(bytes, Ordering::Relaxed);
        Held(Some(Arc::new(Share { memory: Arc::clone(self), bytes })))
    }

    /// As [`Memory::hold`], replacing `before`; `None` if the budget is spent. A request that does not grow always
    /// succeeds.
    pub(super) fn try_hold(self: &Arc<Self>, bytes: usize, before: &Held) -> Option<Held> {
        let held = self.hold(bytes);
        (bytes <= before.bytes() || self.used().saturating_sub(before.bytes()) <= self.limit).then_some(held)
    }
}

/// A budget equals only itself: a node has just one.
impl PartialEq for Memory {
    fn eq(&self, other: &Memory) -> bool {
        std::ptr::eq(self, other)
    }
}

impl Eq for Memory {}

#[derive(Debug)]
struct Share {
    memory: Arc<Memory>,
    bytes: usize,
}

impl Drop for Share {
    fn drop(&mut self) {
        self.memory.used.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

/// A reservation in a [`Memory`] budget. All reservations compare equal, so they do not affect comparisons of
/// coordinator state.
#[derive(Clone, Debug, Default)]
pub struct Held(Option<Arc<Share>>);

impl Held {
    pub(super) fn bytes(&self) -> usize {
        self.0.as_ref().map_or(0, |share| share.bytes)
    }
}

impl PartialEq for Held {
    fn eq(&self, _: &Held) -> bool {
        true
    }
}

impl Eq for Held {}
