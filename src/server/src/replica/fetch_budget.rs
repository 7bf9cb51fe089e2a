//! Divides the memory for leaders' responses among the replica fetchers that have replicas.
//!
//! Owner: the replica manager. A fetcher never waits for memory, because a slow leader would then delay the others. It
//! asks for its share instead. A leader sends the first batch whatever its size, so a small share blocks no partition.

use ottla_config::memory::MemoryPlan;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The most bytes of records that a fetcher queues for its disk work on a node without a memory limit.
const QUEUED_BYTES_MAX: usize = 32 << 20;

#[derive(Debug)]
pub(super) struct FetchBudget {
    plan: MemoryPlan,
    /// The number of fetchers that have replicas.
    pub fetchers: Gauge,
    /// The bytes of records that have been received and not written yet.
    pub used_bytes: Gauge,
}

impl FetchBudget {
    pub(super) fn new(plan: MemoryPlan) -> FetchBudget {
        FetchBudget { plan, fetchers: Gauge::default(), used_bytes: Gauge::default() }
    }

    /// Returns the upper bound for the `max_bytes` of a fetcher's next request.
    pub(crate) fn response_bytes(&self) -> usize {
        self.plan.replica_fetch_response_bytes(self.fetchers.get())
    }

    pub(super) fn total_bytes(&self) -> usize {
        self.response_bytes().saturating_mul(self.fetchers.get().max(1))
    }

    /// Returns how many bytes of records a fetcher may keep for logs that have to restart first.
    pub(crate) fn queued_bytes(&self) -> usize {
        self.plan.limit_bytes().map_or(QUEUED_BYTES_MAX, |_| (self.response_bytes() / 2).clamp(1, QUEUED_BYTES_MAX))
    }
}

#[derive(Debug, Default)]
pub(super) struct Gauge(Arc<AtomicUsize>);

impl Gauge {
    pub(super) fn get(&self) -> usize {
        self.0.load(Ordering::Relaxed)
    }

    /// Adds `amount` until the result is dropped.
    pub(super) fn add(&self, amount: usize) -> Counted {
        self.0.fetch_add(amount, Ordering::Relaxed);
        Counted { total: Arc::clone(&self.0), amount }
    }
}

#[must_use]
pub(super) struct Counted {
    total: Arc<AtomicUsize>,
    amount: usize,
}

impl Drop for Counted {
    fn drop(&mut self) {
        self.total.fetch_sub(self.amount, Ordering::Relaxed);
    }
}
