//! Counts the producers that the replicas of a node know. [`super::producer_bound`] enforces their limit.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The limit on the producers that a node tracks. A producer counts once for each replica that knows it, and takes
/// about 250 bytes there.
pub(super) const PRODUCERS_MAX: usize = if cfg!(test) { 100 } else { 2_000_000 };

#[derive(Debug)]
pub struct ProducerBound {
    count: AtomicUsize,
    /// The count above which [`ProducerBound::enforce`] is due. `usize::MAX` while a run is pending.
    pub(super) due_above: AtomicUsize,
}

impl Default for ProducerBound {
    fn default() -> ProducerBound {
        ProducerBound { count: AtomicUsize::new(0), due_above: AtomicUsize::new(PRODUCERS_MAX) }
    }
}

/// One replica's part of the count, until it is dropped.
#[derive(Debug)]
pub(crate) struct CountedProducers {
    bound: Arc<ProducerBound>,
    count: usize,
}

impl CountedProducers {
    pub(crate) fn new(bound: &Arc<ProducerBound>) -> CountedProducers {
        CountedProducers { bound: Arc::clone(bound), count: 0 }
    }

    /// Updates the count. Returns whether the caller must schedule [`ProducerBound::enforce`].
    pub(crate) fn set(&mut self, count: usize) -> bool {
        let before = std::mem::replace(&mut self.count, count);
        let ProducerBound { count: all, due_above } = &*self.bound;
        if count < before {
            all.fetch_sub(before - count, Ordering::Relaxed);
        }
        count > before
            && all.fetch_add(count - before, Ordering::Relaxed) + (count - before) > due_above.load(Ordering::Relaxed)
            && due_above.swap(usize::MAX, Ordering::Relaxed) != usize::MAX
    }
}

impl Drop for CountedProducers {
    fn drop(&mut self) {
        self.set(0);
    }
}
