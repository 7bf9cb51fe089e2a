//! The bound for what the partitions of a node remember of producers. Kafka has none.
//!
//! Beyond it, the partitions that know the most producers forget those that were silent longest, as if they had
//! expired. So a program that makes a producer for each request does not cost other topics theirs.

use super::Replica;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// A producer counts once for each replica that knows it, and takes about 250 bytes there.
const PRODUCERS_MAX: usize = if cfg!(test) { 100 } else { 2_000_000 };
/// So many more are forgotten, so that it is seldom needed.
const SLACK: usize = PRODUCERS_MAX / 10;

/// See the module.
#[derive(Debug)]
pub struct ProducerBound {
    count: AtomicUsize,
    /// The count above which [`ProducerBound::enforce`] is due. `usize::MAX` while somebody sees to it.
    due_above: AtomicUsize,
}

impl Default for ProducerBound {
    fn default() -> ProducerBound {
        ProducerBound { count: AtomicUsize::new(0), due_above: AtomicUsize::new(PRODUCERS_MAX) }
    }
}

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
                "The partitions of this node know more than {PRODUCERS_MAX} producers; {}-{} knows {count}. Each keeps \
                 the {kept} that wrote last, and those with an open transaction. Make fewer producers, or lower \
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

/// One replica's part of the count, until it is dropped.
#[derive(Debug)]
pub struct CountedProducers {
    bound: Arc<ProducerBound>,
    count: usize,
}

impl CountedProducers {
    pub fn new(bound: &Arc<ProducerBound>) -> CountedProducers {
        CountedProducers { bound: Arc::clone(bound), count: 0 }
    }

    /// Says whether the caller has to see to [`ProducerBound::enforce`].
    pub fn set(&mut self, count: usize) -> bool {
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
