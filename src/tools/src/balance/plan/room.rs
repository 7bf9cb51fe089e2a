//! How many bytes each broker may still receive. A replica that leaves gives no room: it may leave last.

use super::broker_sets::BrokerSets;

/// More than all partitions together can have.
pub(super) const UNLIMITED: i128 = i128::MAX / 2;

/// How many sizes have a set of the brokers that they fit on.
const STEPS: usize = 64;

#[derive(Clone, Debug)]
pub(super) struct Room {
    /// `None` for a broker that takes no new replica; negative for a disk that is above the limit.
    bytes: Vec<Option<i128>>,
    /// Quantiles of the partitions' sizes, ascending.
    steps: Vec<u64>,
    /// For each step, the brokers with that much room. It spares a search from asking every full broker.
    fitting: BrokerSets,
    has_open_broker: bool,
}

impl Room {
    pub fn new(bytes: Vec<Option<i128>>, mut sizes: Vec<u64>) -> Room {
        sizes.sort_unstable();
        let mut steps: Vec<u64> = sizes.iter().copied().step_by(sizes.len() / STEPS + 1).collect();
        steps.dedup();
        let has_open_broker = bytes.iter().any(Option::is_some);
        let mut room = Room { fitting: BrokerSets::new(steps.len(), bytes.len()), bytes, steps, has_open_broker };
        for broker in 0..room.bytes.len() {
            for step in 0..room.steps_fitting(broker) {
                room.fitting.insert(step, broker);
            }
        }
        room
    }

    /// Whether the broker takes new replicas if it has room.
    pub fn is_open(&self, broker: usize) -> bool {
        self.bytes[broker].is_some()
    }

    pub fn has_open_broker(&self) -> bool {
        self.has_open_broker
    }

    pub fn fits(&self, broker: usize, size_bytes: u64) -> bool {
        self.bytes[broker].is_some_and(|room| room >= i128::from(size_bytes))
    }

    /// All brokers that a partition fits on, and perhaps some more. Precondition: `new` was given this size.
    pub fn may_fit(&self, size_bytes: u64) -> &[u64] {
        self.fitting.get(self.steps.partition_point(|&step| step <= size_bytes) - 1)
    }

    /// Takes room for a planned copy, or gives it back if `bytes` is negative.
    pub fn reserve(&mut self, broker: usize, bytes: i128) {
        let before = self.steps_fitting(broker);
        self.bytes[broker] = self.bytes[broker].map(|room| room - bytes);
        let after = self.steps_fitting(broker);
        (after..before).for_each(|step| self.fitting.remove(step, broker));
        (before..after).for_each(|step| self.fitting.insert(step, broker));
    }

    fn steps_fitting(&self, broker: usize) -> usize {
        self.steps.partition_point(|&step| self.fits(broker, step))
    }
}
