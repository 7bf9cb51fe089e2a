//! The input of `Moves`: the tasks, and a view of the cluster for each round. Plain data.

use ottla_base::ids::Uuid;
use ottla_client::TopicPartition;
use ottla_client::admin::reassignments::Reassignment;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// Reassigns a partition and then elects its preferred leader. If `from` equals `to`, only the election remains.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Task {
    pub partition: TopicPartition,
    pub topic_id: Uuid,
    /// The current replicas, or the target of a running reassignment.
    pub from: Vec<i32>,
    pub to: Vec<i32>,
    /// The last known leader.
    pub leader: Option<i32>,
    /// The size of one replica.
    pub size_bytes: u64,
}

impl Task {
    pub(crate) fn adding(&self) -> impl Iterator<Item = i32> {
        self.to.iter().copied().filter(|id| !self.from.contains(id))
    }

    /// Whether the task adds a replica, and therefore copies data.
    pub(crate) fn copies(&self) -> bool {
        self.adding().next().is_some()
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.size_bytes * self.adding().count() as u64
    }
}

pub(crate) type Sizes = BTreeMap<TopicPartition, BTreeMap<i32, u64>>;

#[derive(Clone, Debug, Default)]
pub(crate) struct View {
    pub live: BTreeSet<i32>,
    /// All running reassignments in the cluster.
    pub reassignments: BTreeMap<TopicPartition, Reassignment>,
    /// The partitions that were described. `None` means that the partition no longer exists.
    pub partitions: BTreeMap<TopicPartition, Option<PartitionState>>,
    /// The new replicas that this run or an earlier one has throttled.
    pub marked: BTreeSet<(TopicPartition, i32)>,
    /// The sizes of source and target replicas, by broker. This is empty in some rounds.
    pub sizes: Sizes,
}

impl View {
    /// Returns the partitions whose reassignment was started by a run of this command.
    pub(crate) fn marked_reassignments(&self) -> impl Iterator<Item = &TopicPartition> {
        let is_marked = |(partition, it): &(&TopicPartition, &Reassignment)| {
            !it.adding.is_empty() && it.adding.iter().all(|id| self.marked.contains(&((*partition).clone(), *id)))
        };
        self.reassignments.iter().filter(is_marked).map(|(partition, _)| partition)
    }

    pub(crate) fn size(&self, partition: &TopicPartition, broker: i32) -> Option<u64> {
        self.sizes.get(partition)?.get(&broker).copied()
    }

    /// Returns the total size of these replicas, or `None` if no broker has reported one.
    pub(crate) fn copied(&self, partition: &TopicPartition, brokers: &[i32]) -> Option<u64> {
        brokers.iter().filter_map(|id| self.size(partition, *id)).reduce(u64::saturating_add)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct PartitionState {
    pub topic_id: Uuid,
    pub leader: Option<i32>,
    pub replicas: Vec<i32>,
    pub isr: Vec<i32>,
}

impl PartitionState {
    /// Whether the preferred leader is alive and in the ISR, but is not the current leader.
    pub(crate) fn can_elect(&self, live: &BTreeSet<i32>) -> bool {
        self.replicas.first().is_some_and(|id| self.leader != Some(*id) && self.isr.contains(id) && live.contains(id))
    }
}

/// Returns the target replicas of a reassignment.
pub(crate) fn target_of(reassignment: &Reassignment) -> Vec<i32> {
    reassignment.replicas.iter().copied().filter(|id| !reassignment.removing.contains(id)).collect()
}

/// Why a move makes no progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Wait {
    NoLeader,
    BrokerDown(i32),
    Reassignment,
    /// The new replica does not catch up, because the leader's log grows at least as fast.
    FallsBehind,
    /// The copy on this broker does not grow.
    Stalled(i32),
    /// The existing replica on this broker is not in the ISR. In earlier releases of Kafka, a move ends only when the
    /// replicas that stay are in sync too.
    OutOfSync(i32),
}

impl fmt::Display for Wait {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Wait::NoLeader => write!(f, "there is no leader to copy from"),
            Wait::BrokerDown(id) => write!(f, "broker {id}, which is to get a copy, is down"),
            Wait::Reassignment => write!(f, "someone else's reassignment is running"),
            Wait::FallsBehind => {
                write!(f, "producers write faster than it is copied; run this again with a higher --throttle")
            }
            Wait::Stalled(id) => {
                write!(f, "the copy on broker {id} does not grow; the throttle may be used up, or see its log")
            }
            Wait::OutOfSync(id) => write!(f, "the replica on broker {id} is not in sync"),
        }
    }
}
