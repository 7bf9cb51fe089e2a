//! The planner's working replica assignment, and the moves that it allows. Brokers, racks and topics are indexed from
//! 0.
//!
//! Preferred leaders use the same structure: each partition then has one "replica", which may move only among the
//! brokers of its real replicas.
//!
//! Invariant: no partition has two replicas on one broker, and a broker's new replicas fit within its disk headroom.

use std::ops::Range;

use super::broker_sets::{self, BrokerSets};
use super::headroom::Headroom;

#[derive(Clone, Debug)]
pub(super) struct Layout {
    /// All partitions. Those of one topic are adjacent.
    pub partitions: Vec<PartitionEntry>,
    pub replicas: Vec<Replica>,
    pub choices: Vec<Choice>,
    pub headroom: Headroom,
    /// For each broker, whether it should get an even share.
    pub is_counted: Vec<bool>,
    pub rack_of: Vec<usize>,
    racks: BrokerSets,
}

/// A partition, with its ranges in the layout's `replicas` and `choices`.
#[derive(Clone, Debug)]
pub(super) struct PartitionEntry {
    pub topic: usize,
    pub size_bytes: u64,
    pub replicas: Range<usize>,
    pub choices: Range<usize>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Replica {
    pub partition: usize,
    pub broker: usize,
    pub is_pinned: bool,
    /// Whether the plan adds the partition to this broker. The planner minimises the number of such replicas.
    pub is_new: bool,
    /// How many other replicas of the partition are in this one's rack.
    pub neighbours: usize,
}

/// A live, undrained broker that already has the partition's data. The partition can use it without a copy, even if the
/// broker takes no new replicas.
#[derive(Clone, Copy, Debug)]
pub(super) struct Choice {
    pub broker: usize,
    pub is_new: bool,
}

impl Layout {
    /// Creates a layout without partitions.
    pub(super) fn new(rack_of: Vec<usize>, is_counted: Vec<bool>, headroom: Headroom) -> Layout {
        let mut racks = BrokerSets::new(rack_of.iter().max().map_or(0, |last| last + 1), rack_of.len());
        for (broker, &rack) in rack_of.iter().enumerate() {
            racks.insert(rack, broker);
        }
        Layout {
            partitions: Vec::new(),
            replicas: Vec::new(),
            choices: Vec::new(),
            headroom,
            is_counted,
            rack_of,
            racks,
        }
    }

    /// Adds a partition. Each of `replicas` is a broker, and whether the replica is pinned to it.
    pub(super) fn push(
        &mut self,
        topic: usize,
        size_bytes: u64,
        replicas: impl IntoIterator<Item = (usize, bool)>,
        choices: impl IntoIterator<Item = Choice>,
    ) {
        let partition = self.partitions.len();
        let first_choice = self.choices.len();
        self.choices.extend(choices);
        let first_replica = self.replicas.len();
        for (broker, is_pinned) in replicas {
            let is_new = self.choices[first_choice..].iter().any(|choice| choice.broker == broker && choice.is_new);
            self.replicas.push(Replica { partition, broker, is_pinned, is_new, neighbours: 0 });
        }
        let replicas = first_replica..self.replicas.len();
        let choices = first_choice..self.choices.len();
        self.partitions.push(PartitionEntry { topic, size_bytes, replicas: replicas.clone(), choices });
        for replica in replicas {
            self.replicas[replica].neighbours = self.neighbours_at(replica, self.replicas[replica].broker);
        }
    }

    pub(crate) fn broker_count(&self) -> usize {
        self.rack_of.len()
    }

    pub(crate) fn partition_of(&self, replica: usize) -> &PartitionEntry {
        &self.partitions[self.replicas[replica].partition]
    }

    pub(crate) fn replicas_of(&self, partition: usize) -> &[Replica] {
        &self.replicas[self.partitions[partition].replicas.clone()]
    }

    pub(crate) fn choices_of(&self, replica: usize) -> &[Choice] {
        &self.choices[self.partition_of(replica).choices.clone()]
    }

    /// The sort key for choosing a replica to move: new replicas come first, then small ones, then followers.
    pub(crate) fn move_order(&self, replica: usize) -> (bool, u64, bool) {
        let partition = self.partition_of(replica);
        (!self.replicas[replica].is_new, partition.size_bytes, replica == partition.replicas.start)
    }

    /// Returns how many other replicas of the partition are in the rack of `broker`.
    fn neighbours_at(&self, replica: usize, broker: usize) -> usize {
        let is_neighbour = |other: usize| self.rack_of[self.replicas[other].broker] == self.rack_of[broker];
        self.partition_of(replica).replicas.clone().filter(|&other| other != replica && is_neighbour(other)).count()
    }

    /// Whether the replica can move to `broker`, and would share that rack with exactly `neighbours` other replicas.
    pub(super) fn can_move(&self, replica: usize, broker: usize, neighbours: usize) -> bool {
        self.replicas_of(self.replicas[replica].partition).iter().all(|other| other.broker != broker)
            && self.neighbours_at(replica, broker) == neighbours
            && (self.choices_of(replica).iter().any(|choice| choice.broker == broker)
                || self.headroom.fits(broker, self.partition_of(replica).size_bytes))
    }

    /// Whether the replica can move to `broker` without changing how evenly its partition is spread over racks.
    pub(crate) fn can_shift(&self, replica: usize, broker: usize) -> bool {
        self.can_move(replica, broker, self.replicas[replica].neighbours)
    }

    /// Finds a broker for which [`Layout::can_move`] holds.
    pub(crate) fn find_target(&self, replica: usize, neighbours: usize) -> Option<usize> {
        let mut choices = self.choices_of(replica).iter().map(|choice| choice.broker);
        choices.find(|&broker| self.can_move(replica, broker, neighbours)).or_else(|| {
            let mut targets = vec![u64::MAX; broker_sets::width(self.broker_count())];
            self.keep_targets(replica, neighbours, &mut targets);
            self.take_target(replica, &mut targets)
        })
    }

    /// Narrows `targets` to the brokers outside the partition's choices whose rack has `neighbours` other replicas.
    pub(crate) fn keep_targets(&self, replica: usize, neighbours: usize, targets: &mut [u64]) {
        let partition = self.partition_of(replica);
        let own_rack = self.rack_of[self.replicas[replica].broker];
        let may_fit = self.headroom.may_fit(partition.size_bytes);
        for (index, word) in targets.iter_mut().enumerate().filter(|(_, word)| **word != 0) {
            let mut used = 0;
            let mut matching = 0;
            for other in partition.replicas.clone().filter(|&other| other != replica) {
                let other = &self.replicas[other];
                let rack = self.rack_of[other.broker];
                let brokers = self.racks.get(rack)[index];
                used |= brokers;
                if other.neighbours + usize::from(rack != own_rack) == neighbours {
                    matching |= brokers;
                }
            }
            *word &= may_fit[index] & if neighbours == 0 { !used } else { matching };
        }
        for other in &self.replicas[partition.replicas.clone()] {
            broker_sets::remove(targets, other.broker);
        }
        for choice in self.choices_of(replica) {
            broker_sets::remove(targets, choice.broker);
        }
    }

    /// Removes brokers from `targets` until one has disk space for the replica, and returns that one.
    pub(crate) fn take_target(&self, replica: usize, targets: &mut [u64]) -> Option<usize> {
        // Each replica starts its search at a different broker. Otherwise a few brokers would share all their
        // partitions, and one of them would get the entire load of another that fails.
        let scattered = (replica as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32;
        let start = scattered as usize % self.broker_count();
        let size_bytes = self.partition_of(replica).size_bytes;
        std::iter::from_fn(|| broker_sets::take_next(targets, start))
            .find(|&broker| self.headroom.fits(broker, size_bytes))
    }

    /// Moves the replica to `broker`. Precondition: [`Layout::can_move`] allows the move.
    pub(crate) fn move_to(&mut self, replica: usize, broker: usize) {
        let before = self.replicas[replica];
        let is_new = self.choices_of(replica).iter().all(|choice| choice.broker != broker || choice.is_new);
        let PartitionEntry { size_bytes, replicas, .. } = self.partition_of(replica).clone();
        if before.is_new {
            self.headroom.reserve(before.broker, -i128::from(size_bytes));
        }
        if is_new {
            self.headroom.reserve(broker, i128::from(size_bytes));
        }
        for other in replicas.filter(|&other| other != replica) {
            let other = &mut self.replicas[other];
            other.neighbours += usize::from(self.rack_of[other.broker] == self.rack_of[broker]);
            other.neighbours -= usize::from(self.rack_of[other.broker] == self.rack_of[before.broker]);
        }
        self.replicas[replica] = Replica { broker, is_new, neighbours: self.neighbours_at(replica, broker), ..before };
    }
}
