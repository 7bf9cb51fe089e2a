//! The planner's input, with brokers, racks and topics mapped to indexes. It is converted to layouts and back here.

use std::collections::{BTreeMap, BTreeSet};

use super::headroom::{Headroom, UNLIMITED};
use super::layout::{Choice, Layout};
use super::{Broker, Disk, Partition, Policy, Problem, Reason, Unmet};

#[derive(Debug)]
pub(super) struct Cluster<'a> {
    /// All brokers, sorted by id, including those that appear only in a replica list.
    pub brokers: Vec<Broker>,
    /// The partitions, sorted by topic and index.
    pub partitions: Vec<IndexedPartition<'a>>,
    /// The ids of the live, undrained brokers that have no rack. It is empty if no such broker has a rack.
    pub without_rack: Vec<i32>,
    rack_of: Vec<usize>,
    /// The racks with a broker that takes new replicas.
    open_racks: BTreeSet<usize>,
    has_racks: bool,
    allows_fewer_racks: bool,
    /// Whether only the replicas and preferred leaders of drained brokers may move.
    is_drain_only: bool,
}

#[derive(Debug)]
pub(super) struct IndexedPartition<'a> {
    /// The partition's index in the input.
    pub position: usize,
    pub given: &'a Partition,
    pub topic: usize,
    pub replicas: Vec<usize>,
}

/// Whether the broker should get an even share of the replicas.
fn is_counted(broker: &Broker) -> bool {
    broker.alive && !broker.drain
}

/// Whether the broker may receive new replicas.
fn is_open(broker: &Broker) -> bool {
    is_counted(broker) && !broker.cordoned
}

impl<'a> Cluster<'a> {
    pub(super) fn new(brokers: &[Broker], partitions: &'a [Partition], policy: Policy) -> Cluster<'a> {
        let mut by_id: BTreeMap<i32, Broker> = brokers.iter().map(|broker| (broker.id, broker.clone())).collect();
        for &id in partitions.iter().flat_map(|partition| &partition.replicas) {
            by_id.entry(id).or_insert_with(|| Broker { id, ..Broker::default() });
        }
        let ids: Vec<i32> = by_id.keys().copied().collect();
        let brokers: Vec<Broker> = by_id.into_values().collect();
        let has_racks = brokers.iter().any(|broker| broker.rack.is_some());
        // Live brokers without a rack form one rack, as in Kafka's `StripedReplicaPlacer`. A dead broker whose rack is
        // unknown gets a rack of its own, so that a drain cannot lose that rack unnoticed.
        let rack = |it: &Broker| (it.rack.clone(), (has_racks && !it.alive && it.rack.is_none()).then_some(it.id));
        let racks = Vec::from_iter(brokers.iter().map(rack).collect::<BTreeSet<_>>());
        let rack_of: Vec<usize> = brokers.iter().map(rack).map(|own| racks.partition_point(|it| *it < own)).collect();
        let open = || (0..brokers.len()).filter(|&broker| is_open(&brokers[broker]));
        let counted = || brokers.iter().filter(|broker| is_counted(broker));
        let is_any_in_rack = counted().any(|broker| broker.rack.is_some());
        Cluster {
            partitions: index_partitions(partitions, &ids),
            without_rack: counted().filter(|it| is_any_in_rack && it.rack.is_none()).map(|it| it.id).collect(),
            open_racks: open().map(|broker| rack_of[broker]).collect(),
            has_racks,
            allows_fewer_racks: policy.allow_fewer_racks,
            is_drain_only: !policy.rebalance && brokers.iter().any(|broker| broker.drain),
            rack_of,
            brokers,
        }
    }

    /// Whether the plan tries to spread partitions over more racks. It does not if only some brokers have a rack, which
    /// means that a setting was forgotten or racks are being introduced. Otherwise a broker whose rack differs from all
    /// others would get a replica of every partition.
    pub(crate) fn improves_racks(&self) -> bool {
        self.has_racks && self.without_rack.is_empty()
    }

    pub(crate) fn replica_layout(&self, disk_percent_max: u8) -> Layout {
        let headroom = |disk: Disk| {
            let used_bytes = i128::from(disk.total_bytes.saturating_sub(disk.free_bytes));
            i128::from(disk.total_bytes) * i128::from(disk_percent_max.min(100)) / 100 - used_bytes
        };
        let headrooms =
            self.brokers.iter().map(|broker| is_open(broker).then(|| broker.disk.map_or(UNLIMITED, headroom)));
        let sizes = self.partitions.iter().map(|partition| partition.given.size_bytes);
        let mut layout = self.layout(self.rack_of.clone(), Headroom::new(headrooms.collect(), sizes.collect()));
        for IndexedPartition { given, topic, replicas, .. } in &self.partitions {
            // If a replica's rack is unknown, the others are pinned: a move could put a second replica into that rack.
            let has_replica_in_unknown_rack =
                replicas.iter().any(|&it| self.has_unknown_rack(it) && !self.brokers[it].drain);
            let is_pinned = |broker: &Broker| match broker.drain {
                _ if !given.has_leader => true,
                true => has_replica_in_unknown_rack && !self.allows_fewer_racks,
                false => has_replica_in_unknown_rack || !broker.alive || self.is_drain_only,
            };
            let pinned = replicas.iter().map(|&broker| (broker, is_pinned(&self.brokers[broker])));
            let choices = self.counted(replicas).map(|broker| Choice { broker, is_new: false });
            layout.push(*topic, given.size_bytes, pinned, choices);
        }
        layout
    }

    /// Returns the layout of the preferred leaders, given the new replica lists.
    pub(crate) fn leader_layout(&self, lists: &[Vec<usize>]) -> Layout {
        let mut layout =
            self.layout(vec![0; self.brokers.len()], Headroom::new(vec![None; self.brokers.len()], vec![0]));
        for (IndexedPartition { given, topic, replicas, .. }, list) in self.partitions.iter().zip(lists) {
            let first = &self.brokers[list[0]];
            let is_out_of_scope = self.is_drain_only && !self.brokers[replicas[0]].drain;
            // A dead broker that is not drained is expected to return, so it remains the preferred leader.
            let stays = !given.has_leader || (!first.alive && !first.drain) || is_out_of_scope;
            let leader = self.counted(list).next().filter(|_| !stays);
            let choices = self.counted(list).map(|broker| Choice { broker, is_new: broker != replicas[0] });
            layout.push(*topic, 0, [(leader.unwrap_or(list[0]), leader.is_none())], choices);
        }
        layout
    }

    fn layout(&self, rack_of: Vec<usize>, headroom: Headroom) -> Layout {
        Layout::new(rack_of, self.brokers.iter().map(is_counted).collect(), headroom)
    }

    fn counted(&self, brokers: &[usize]) -> impl Iterator<Item = usize> {
        brokers.iter().copied().filter(|&broker| is_counted(&self.brokers[broker]))
    }

    /// Whether the cluster uses racks but this broker's rack is unknown. Kafka's metadata has no rack for a dead
    /// broker.
    fn has_unknown_rack(&self, broker: usize) -> bool {
        self.has_racks && !self.brokers[broker].alive && self.brokers[broker].rack.is_none()
    }

    /// Returns a partition's brokers in the layout. Replicas that do not move keep their position in the list.
    pub(crate) fn replica_list(&self, layout: &Layout, partition: usize) -> Vec<usize> {
        let after = layout.replicas_of(partition);
        let mut new = after.iter().filter(|replica| replica.is_new).map(|replica| replica.broker);
        let stays = |broker: usize| after.iter().any(|replica| replica.broker == broker);
        let before = self.partitions[partition].replicas.iter();
        before.map(|&broker| if stays(broker) { broker } else { new.next().unwrap_or(broker) }).collect()
    }

    /// Reports the partition's unmet goals. Precondition: every replica that can leave a drained broker has left it.
    pub(crate) fn add_problems(&self, layout: &Layout, partition: usize, problems: &mut Vec<Problem>) {
        let IndexedPartition { position, given, replicas: before, .. } = &self.partitions[partition];
        let after = layout.replicas_of(partition);
        let mut add = |unmet, reason| {
            let reason = if given.has_leader { reason } else { Reason::NoLiveReplica };
            problems.push(Problem { partition: *position, unmet, reason });
        };
        for broker in after.iter().map(|replica| &self.brokers[replica.broker]).filter(|broker| broker.drain) {
            add(Unmet::Drain(broker.id), self.why_not_drained(layout, partition));
        }
        if !self.has_racks || after.iter().all(|replica| replica.neighbours == 0) {
            return;
        }
        let racks = self.racks(after.iter().map(|replica| replica.broker));
        let has_other_rack = self.open_racks.iter().any(|rack| !racks.contains(rack));
        let is_crowded = after.iter().any(|it| it.neighbours > 0 && (!it.is_pinned || !given.has_leader));
        let has_lost_rack = racks.len() < self.racks(before.iter().copied()).len();
        if has_other_rack && is_crowded && (self.improves_racks() || has_lost_rack) {
            add(Unmet::Racks, Reason::NoDiskSpace);
        } else if has_lost_rack {
            add(Unmet::Racks, Reason::TooFewRacks);
        }
    }

    /// Returns why a partition that has a leader still has a replica on a drained broker.
    fn why_not_drained(&self, layout: &Layout, partition: usize) -> Reason {
        let IndexedPartition { given, replicas: before, .. } = &self.partitions[partition];
        let has_replica = |broker: usize| layout.replicas_of(partition).iter().any(|it| it.broker == broker);
        let mut targets =
            (0..self.brokers.len()).filter(|&it| is_open(&self.brokers[it]) && !has_replica(it)).peekable();
        if targets.peek().is_none() {
            Reason::TooFewBrokers
        } else if !targets.any(|broker| layout.headroom.fits(broker, given.size_bytes)) {
            Reason::NoDiskSpace
        } else if before.iter().any(|&broker| self.has_unknown_rack(broker)) {
            Reason::UnknownRack
        } else {
            Reason::WouldLoseRack
        }
    }

    /// Whether the policy accepts the number of racks that the partition would span on the brokers `after`.
    pub(crate) fn has_enough_racks(&self, partition: usize, after: impl Iterator<Item = usize>) -> bool {
        let before = self.partitions[partition].replicas.iter().copied();
        self.allows_fewer_racks || self.racks(after).len() >= self.racks(before).len()
    }

    fn racks(&self, brokers: impl Iterator<Item = usize>) -> BTreeSet<usize> {
        brokers.map(|broker| self.rack_of[broker]).collect()
    }

    pub(crate) fn known_racks(&self, brokers: impl Iterator<Item = usize>) -> BTreeSet<usize> {
        self.racks(brokers.filter(|&broker| !self.has_unknown_rack(broker)))
    }
}

/// Sorts the partitions and converts their topics and brokers to indexes. Omits partitions without replicas.
fn index_partitions<'a>(partitions: &'a [Partition], ids: &[i32]) -> Vec<IndexedPartition<'a>> {
    let mut sorted: Vec<_> = partitions.iter().enumerate().filter(|(_, given)| !given.replicas.is_empty()).collect();
    sorted.sort_by_key(|&(_, given)| (&given.topic, given.index));
    let topics = sorted.chunk_by(|(_, one), (_, other)| one.topic == other.topic).enumerate();
    let numbered = topics.flat_map(|(topic, partitions)| {
        partitions.iter().map(move |&(position, given)| {
            let replicas = given.replicas.iter().map(|id| ids.partition_point(|other| other < id)).collect();
            IndexedPartition { position, given, topic, replicas }
        })
    });
    numbered.collect()
}
