//! The planner of `ottla balance`: computes the target replica assignment from the current one. Pure and deterministic.
//!
//! Invariants
//! - Replication factors do not change, and no broker gets two replicas of a partition.
//! - No partition ends up in fewer racks, unless the [`Policy`] allows a drain to cause that.
//! - A drain moves only the replicas and preferred leaders of the drained brokers, unless the policy asks for more.
//! - No dead, cordoned or drained broker gets a new replica.
//! - No copy fills a disk above the limit. Incoming replicas count and outgoing ones do not, so any order is safe.
//! - A partition without a leader does not change.
//! - A dead broker that is not drained is expected back, so it keeps its replicas and stays their preferred leader. If
//!   its rack is unknown, the other replicas of its partitions move only in a drain that may reduce racks.
//!
//! Goals, in order of priority
//! 1. Drained brokers, including dead ones, are empty.
//! 2. Each partition is spread over racks as evenly as possible. If only some brokers have a rack, the spread is kept
//!    but not improved, because a broker that differs from the others would get every partition.
//! 3. The replicas of each topic are even over the brokers.
//! 4. All replicas are even over the brokers.
//! 5. The number of copies is minimal.
//! 6. The bytes are even over the brokers, as far as a local search can achieve that.
//! 7. Preferred leaders are even by topic, then in total, with the fewest changes. That only reorders replica lists.
//!    The search for the fewest changes is bounded, which matters only in large clusters.
//!
//! "Even" means the least sum of squares over the *counted* brokers: those that are alive and not drained. Counts thus
//! differ by at most one, or are as close as racks and cordons allow. A counted broker is *open* to new replicas
//! unless it is cordoned. A cordoned broker gives up what it has above its share, but is not emptied.
//!
//! If no disk limit is reached, the result is optimal for goals 1 to 5; the tests compare it with an exhaustive search
//! on small clusters. So a balanced cluster gets no change, a second plan is empty, and a plan after an interruption
//! needs no more copies than were left. Disk limits turn the problem into bin packing. The plan then keeps every
//! invariant, and has copies only if it improves goals 1 to 4, so repeated planning terminates. It may not be optimal,
//! and the next plan may do more with the disk space that this one has freed.
//!
//! `cluster` turns the input into a `layout`. `required` handles goals 1 and 2, `bytes` goal 6, and `even` the others,
//! by solving a `flow` problem. `notes` explains the result.

mod broker_sets;
mod bytes;
mod cluster;
mod even;
mod flow;
mod headroom;
mod layout;
mod notes;
mod required;
#[cfg(test)]
mod tests;

use cluster::Cluster;

/// What a drain may do besides moving the replicas of the drained brokers. It has no effect without a drain.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Policy {
    /// Whether to balance the remaining brokers too.
    pub rebalance: bool,
    /// Whether to move a replica even if its partition then spans fewer racks.
    pub allow_fewer_racks: bool,
}

/// A broker that is registered or appears in a replica list. One that is not passed to [`plan`] counts as dead.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Broker {
    pub id: i32,
    pub rack: Option<String>,
    pub alive: bool,
    /// Whether the broker is cordoned: it takes no new replicas, but may keep those that it has.
    pub cordoned: bool,
    /// Whether all replicas should be moved off the broker.
    pub drain: bool,
    /// The broker's disk space. If it is unknown, no disk limit applies.
    pub disk: Option<Disk>,
}

/// The combined size of a broker's log directories that accept new replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Disk {
    pub total_bytes: u64,
    /// The free space, minus the bytes that running reassignments have yet to copy.
    pub free_bytes: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Partition {
    pub topic: String,
    pub index: i32,
    /// The current replicas, or the target of a running reassignment. The first is the preferred leader.
    pub replicas: Vec<i32>,
    /// Whether the partition has a leader. Without one there is nothing to copy from, so it stays as it is.
    pub has_leader: bool,
    /// The size of one replica, or 0 if it is unknown.
    pub size_bytes: u64,
}

/// The default limit for disk usage after all planned copies.
pub(crate) const DISK_PERCENT_MAX_DEFAULT: u8 = 80;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Plan {
    /// The changes, sorted by topic and index. They can be executed in any order.
    pub changes: Vec<Change>,
    /// The unmet goals, sorted by topic and index. A partition with a problem may also have a change, if part of the
    /// work is possible.
    pub problems: Vec<Problem>,
    pub notes: Vec<Note>,
}

/// Explains a part of the plan that is not evident from the brokers' totals.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Note {
    /// These brokers have no rack while others have one, so nothing is copied for the sake of racks.
    MixedRacks { without_rack: Vec<i32> },
    /// The number of copies that spread partitions over more racks and are not part of a drain.
    ForRacks { copies: usize },
    /// The number of copies that serve only to balance `topics`, and leave the brokers' totals unchanged.
    ForTopics { copies: usize, topics: Vec<String> },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Change {
    /// The position in the `partitions` that [`plan`] was given.
    pub partition: usize,
    /// The target replicas, with the preferred leader first. If only the order changes, nothing is copied.
    pub replicas: Vec<i32>,
}

/// A goal that the plan does not meet for one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Problem {
    /// The position in the `partitions` that [`plan`] was given.
    pub partition: usize,
    pub unmet: Unmet,
    pub reason: Reason,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Unmet {
    /// A replica stays on this broker, which was to be drained.
    Drain(i32),
    /// The replicas are in fewer racks than they could be, or than they were before the drain.
    Racks,
}

/// Why a goal is not met. `Display` starts in lower case and has no final full stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reason {
    /// The partition has no leader to copy from.
    NoLiveReplica,
    /// Every broker that takes new replicas already has a replica of this partition.
    TooFewBrokers,
    /// The copy would exceed the disk limit on every broker that could take it.
    NoDiskSpace,
    /// No broker of another rack takes new replicas.
    TooFewRacks,
    /// Every possible move would leave the partition in fewer racks.
    WouldLoseRack,
    /// A move might leave the partition in fewer racks, because the rack of one of its brokers is unknown.
    UnknownRack,
}

impl std::fmt::Display for Reason {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str(match self {
            Reason::NoLiveReplica => "it has no leader to copy from",
            Reason::TooFewBrokers => "every broker that takes new replicas already has a replica of it",
            Reason::NoDiskSpace => "no broker that could take it has enough space below the disk limit",
            Reason::TooFewRacks => "no broker of another rack takes new replicas",
            Reason::WouldLoseRack => {
                "it would span fewer racks. Start, uncordon or add a broker with free disk space in the same rack, \
                 or pass --allow-fewer-racks"
            }
            Reason::UnknownRack => {
                "it might span fewer racks, because it has a replica on a dead broker whose rack is unknown. \
                 Start that broker, or pass --allow-fewer-racks"
            }
        })
    }
}

/// Limits the search for the fewest leader changes to about a quarter of a second. With hundreds of brokers, the exact
/// minimum can take minutes to find. It saves at most a tenth of the changes, and each costs only an election.
const LEADER_EFFORT_MAX: usize = 1_000_000;

/// Plans the changes. The order of `brokers` and of `partitions` has no effect.
pub(crate) fn plan(brokers: &[Broker], partitions: &[Partition], disk_percent_max: u8, policy: Policy) -> Plan {
    let cluster = Cluster::new(brokers, partitions, policy);
    let mut replicas = cluster.replica_layout(disk_percent_max);
    required::apply(&mut replicas, &cluster);
    even::even_out(&mut replicas, usize::MAX);
    // Retry the drain and rack moves after each balancing stage, which may have freed disk space that they need.
    required::apply(&mut replicas, &cluster);
    bytes::balance(&mut replicas);
    required::apply(&mut replicas, &cluster);

    let lists: Vec<_> = (0..cluster.partitions.len()).map(|index| cluster.replica_list(&replicas, index)).collect();
    let mut leaders = cluster.leader_layout(&lists);
    even::even_out(&mut leaders, LEADER_EFFORT_MAX);

    let mut plan = Plan { notes: notes::notes(&cluster, &lists), ..Plan::default() };
    for (index, (partition, mut list)) in cluster.partitions.iter().zip(lists).enumerate() {
        list.sort_by_key(|&broker| broker != leaders.replicas[index].broker);
        let ids = list.iter().map(|&broker| cluster.brokers[broker].id);
        if !ids.clone().eq(partition.given.replicas.iter().copied()) {
            plan.changes.push(Change { partition: partition.position, replicas: ids.collect() });
        }
        cluster.add_problems(&replicas, index, &mut plan.problems);
    }
    plan
}
