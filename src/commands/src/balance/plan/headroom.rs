//! Tracks how many more bytes each broker may receive. An outgoing replica frees no space, because it may move last.

use super::broker_sets::BrokerSets;

/// The headroom of a broker without a disk limit. It exceeds the total size of any set of partitions.
pub(super) const UNLIMITED: i128 = i128::MAX / 2;

/// The number of size classes for which the set of brokers with enough space is maintained.
const STEPS: usize = 64;

#[derive(Clone, Debug)]
pub(super) struct Headroom {
    /// The headroom of each broker. It is `None` if the broker takes no new replicas, and negative if its disk usage is
    /// above the limit.
    bytes: Vec<Option<i128>>,
    /// Quantiles of the partitions' sizes, ascending.
    steps: Vec<u64>,
    /// For each step, the brokers with at least that much headroom. This lets a search skip full brokers.
    fitting: BrokerSets,
    has_open_broker: bool,
}

impl Headroom {
    pub(super) fn new(bytes: Vec<Option<i128>>, mut sizes: Vec<u64>) -> Headroom {
        sizes.sort_unstable();
        let mut steps: Vec<u64> = sizes.iter().copied().step_by(sizes.len() / STEPS + 1).collect();
        steps.dedup();
        let has_open_broker = bytes.iter().any(Option::is_some);
        let mut headroom =
            Headroom { fitting: BrokerSets::new(steps.len(), bytes.len()), bytes, steps, has_open_broker };
        for broker in 0..headroom.bytes.len() {
            for step in 0..headroom.steps_fitting(broker) {
                headroom.fitting.insert(step, broker);
            }
        }
        headroom
    }

    /// Whether the broker accepts new replicas, regardless of disk space.
    pub(crate) fn is_open(&self, broker: usize) -> bool {
        self.bytes[broker].is_some()
    }

    pub(crate) fn has_open_broker(&self) -> bool {
        self.has_open_broker
    }

    pub(crate) fn fits(&self, broker: usize, size_bytes: u64) -> bool {
        self.bytes[broker].is_some_and(|headroom| headroom >= i128::from(size_bytes))
    }

    /// Returns a superset of the brokers that have space for this size. Precondition: the size was passed to `new`.
    pub(crate) fn may_fit(&self, size_bytes: u64) -> &[u64] {
        self.fitting.get(self.steps.partition_point(|&step| step <= size_bytes) - 1)
    }

    /// Reserves space for a planned copy, or releases it if `bytes` is negative.
    pub(super) fn reserve(&mut self, broker: usize, bytes: i128) {
        let before = self.steps_fitting(broker);
        self.bytes[broker] = self.bytes[broker].map(|headroom| headroom - bytes);
        let after = self.steps_fitting(broker);
        (after..before).for_each(|step| self.fitting.remove(step, broker));
        (before..after).for_each(|step| self.fitting.insert(step, broker));
    }

    fn steps_fitting(&self, broker: usize) -> usize {
        self.steps.partition_point(|&step| self.fits(broker, step))
    }
}
