//! The bound for what the partitions of a node remember of producers. Kafka has none.
//!
//! Beyond it, the partitions that know the most producers forget those that were silent longest, as if they had
//! expired. So a program that makes a producer for each request does not cost other topics theirs.

use super::Replica;
use super::producer_count::PRODUCERS_MAX;
pub use super::producer_count::{CountedProducers, ProducerBound};
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// This many more producers are forgotten, so that forgetting is seldom needed.
const SLACK: usize = PRODUCERS_MAX / 10;

impl ProducerBound {
    /// Has `replicas` forget what is too much. Walks all producers of the largest ones, so it is for a thread that may
    /// block.
    pub fn enforce(&self, replicas: &[Arc<Replica>]) {
        let count = |replica: &Arc<Replica>| replica.with_partition(|partition, _| partition.log().producer_count());
        let counts: Vec<usize> = replicas.iter().map(count).collect();
        let kept = fair_share(counts.clone(), PRODUCERS_MAX - SLACK);
        let mut unforgettable = 0;
        for (replica, _) in replicas.iter().zip(&counts).filter(|(_, count)| **count > kept) {
            replica.with_partition(|partition, _| {
                partition.log_mut().forget_producers_beyond(kept);
                unforgettable += partition.log().producer_count().saturating_sub(kept);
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
        // Open transactions must not have it called again at once.
        self.due_above.store(PRODUCERS_MAX + unforgettable, Ordering::Relaxed);
    }
}

/// The highest limit for each of `counts` with which they come to `total` at most.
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
