//! Limits the producer state that the partitions of a node keep. Kafka has no such limit.
//!
//! Above the limit, the partitions with the most producers evict the longest idle ones, as if they had expired. So an
//! application that creates a producer for each request does not evict the producers of other topics.

use super::Replica;
use super::producer_count::PRODUCERS_MAX;
pub(crate) use super::producer_count::ProducerBound;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// This many extra producers are evicted, so that evictions are rare.
const SLACK: usize = PRODUCERS_MAX / 10;

impl ProducerBound {
    /// Evicts the excess producers of `replicas`. This visits all producers of the largest ones, so call it on a thread
    /// that may block.
    pub(crate) fn enforce(&self, replicas: &[Arc<Replica>]) {
        let count = |replica: &Arc<Replica>| replica.with_partition(|partition, _| partition.log().producer_count());
        let counts: Vec<usize> = replicas.iter().map(count).collect();
        let kept = fair_share(counts.clone(), PRODUCERS_MAX - SLACK);
        let mut unevictable = 0;
        for (replica, _) in replicas.iter().zip(&counts).filter(|(_, count)| **count > kept) {
            replica.with_partition(|partition, _| {
                partition.log_mut().forget_producers_beyond(kept);
                unevictable += partition.log().producer_count().saturating_sub(kept);
            });
        }
        if let Some((largest, count)) = replicas.iter().zip(counts).max_by_key(|(_, count)| *count)
            && count > kept
        {
            tracing::warn!(
                "The partitions of this broker track more than {PRODUCERS_MAX} producer ids, {count} of them in {}-{}. \
                 Each partition keeps only its {kept} most recent producers and those with an open transaction, so a \
                 retry of any other may be written twice. Reuse producers instead of creating new ones, or lower \
                 producer.id.expiration.ms.",
                largest.topic,
                largest.index
            );
        }
        // Producers with open transactions cannot be evicted, and must not trigger another run immediately.
        self.due_above.store(PRODUCERS_MAX + unevictable, Ordering::Relaxed);
    }
}

/// Returns the highest cap on each of `counts` that keeps their sum within `total`.
fn fair_share(mut counts: Vec<usize>, mut total: usize) -> usize {
    counts.sort_unstable();
    for (at, count) in counts.iter().enumerate() {
        let share = total / (counts.len() - at);
        if *count > share {
            return share;
        }
        total -= count;
    }
    usize::MAX
}
