//! Decides from an observation what would become unavailable without the node. Pure.
//!
//! A killed node stays in the ISRs until its session expires, and a broker's metadata may be out of date. Therefore:
//! - A node counts only if it has caught up with the active controller during the observation.
//! - A replica counts only if its broker also responds, has the log open, and has disk space for it (`disks`).
//! - Each such broker's view is judged, and the worst one decides.
//!
//! Eligible leader replicas (KIP-966) do not count. They can become leaders, but writes need a full enough ISR.

use super::disks::{DiskFault, Disks, Unmeasured};
use crate::doctor::observation::{BrokerView, Observation, Reassignment, Unknown};
use crate::doctor::snapshot::{Leader, Partition};
use crate::words::{counted, some_of};
use ottla_client::TopicPartition;
use ottla_client::admin::quorum::{QuorumState, ReplicaState};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// How long a controller holds a fetch. It may still process that fetch after the sender has died.
const FETCH_WAIT_MS: i64 = 500;

/// A reason why the node cannot stop.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Obstacle {
    Quorum {
        voter_count: usize,
        remaining: usize,
        behind: Vec<i32>,
    },
    Partitions(Shortage, Vec<TopicPartition>),
    /// Explains why the replicas of a broker that others wait for do not count.
    Broker(i32, String),
    /// Explains why a voter, or some replicas of a responding broker, do not count.
    Disk(DiskFault),
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Shortage {
    loss: Loss,
    remedy: Remedy,
}

/// The variants are ordered from worst to mildest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Loss {
    Leader,
    MinIsr,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Remedy {
    MoreReplicas,
    /// The replicas of these brokers must get in sync, or get disk space.
    Brokers(Vec<i32>),
    Reassignment,
}

/// Returns nothing if the node can stop. The partitions of `allowed_topics` may become unavailable.
pub(super) fn obstacles(seen: &Observation, allowed_topics: &BTreeSet<String>) -> Result<Vec<Obstacle>, Unknown> {
    let certain = obstacles_assuming(seen, allowed_topics, Unmeasured::HasSpace)?;
    if !certain.is_empty() {
        return Ok(certain);
    }
    for possible in obstacles_assuming(seen, allowed_topics, Unmeasured::IsFull)? {
        if let Obstacle::Disk(fault) = possible
            && fault.is_unmeasured()
        {
            return Err(Unknown::NoFreeSpace { broker: fault.broker, path: fault.path });
        }
    }
    Ok(certain)
}

fn obstacles_assuming(
    seen: &Observation,
    allowed_topics: &BTreeSet<String>,
    unmeasured: Unmeasured,
) -> Result<Vec<Obstacle>, Unknown> {
    let [before, after] = &seen.quorum;
    if (before.leader_id, before.leader_epoch) != (after.leader_id, after.leader_epoch) {
        return Err(Unknown::Election);
    }
    // The active controller reports its own clock as its last fetch, so no other clock is involved.
    let start_ms = followers(before).map(|it| it.last_fetch_timestamp).max().unwrap_or(i64::MAX);
    let is_current = |it: &ReplicaState| it.last_caught_up_timestamp > start_ms.saturating_add(FETCH_WAIT_MS);
    let current = BTreeSet::from_iter(followers(after).filter(|it| is_current(it)).map(|it| it.replica_id.0));
    let responding = seen.brokers.iter().filter_map(|(id, view)| Some((*id, view.as_ref().ok()?)));
    let views = BTreeMap::from_iter(responding.filter(|(id, _)| current.contains(id)));
    check_completeness(seen, &views)?;

    let disks = |broker: i32| views.get(&broker).map(|view| Disks { broker, view, unmeasured });
    let metadata_fault = |id: i32| disks(id)?.metadata_fault();
    let can_vote = |it: &ReplicaState| is_current(it) && metadata_fault(it.replica_id.0).is_none();
    let mut obstacles = Vec::from_iter(quorum(after, seen.node, can_vote));
    let mut faults = BTreeSet::new();
    if let [Obstacle::Quorum { behind, .. }] = &obstacles[..] {
        faults.extend(behind.iter().filter_map(|id| metadata_fault(*id)));
    }
    let can_write = |id: i32, partition: &TopicPartition| disks(id).is_some_and(|disks| disks.can_write(partition));
    let mut alike = BTreeMap::<Shortage, Vec<TopicPartition>>::new();
    for (partition, (shortage, replicas)) in shortages(seen, &views, allowed_topics, can_write)? {
        let others = replicas.iter().filter(|id| **id != seen.node).filter_map(|id| disks(*id));
        faults.extend(others.flat_map(|disks| disks.faults_of(&partition)));
        alike.entry(shortage).or_default().push(partition);
    }
    let awaited = BTreeSet::from_iter(alike.keys().flat_map(|it| match &it.remedy {
        Remedy::Brokers(ids) => ids.clone(),
        _ => Vec::new(),
    }));
    obstacles.extend(alike.into_iter().map(|(shortage, partitions)| Obstacle::Partitions(shortage, partitions)));
    obstacles.extend(awaited.into_iter().filter(|id| !views.contains_key(id)).map(|id| {
        let why = match seen.brokers.get(&id) {
            None => "it is fenced, or does not have this listener",
            Some(Err(why)) => why,
            Some(Ok(_)) => "it is not up to date with the active controller",
        };
        Obstacle::Broker(id, why.to_owned())
    }));
    obstacles.extend(faults.into_iter().map(Obstacle::Disk));
    Ok(obstacles)
}

fn followers(quorum: &QuorumState) -> impl Iterator<Item = &ReplicaState> {
    quorum.current_voters.iter().chain(&quorum.observers)
}

/// Checks that the node exists, and that `views` show all its partitions.
fn check_completeness(seen: &Observation, views: &BTreeMap<i32, &BrokerView>) -> Result<(), Unknown> {
    if views.is_empty() {
        return Err(Unknown::NoView);
    }
    let listed = views.values().flat_map(|view| &view.topics);
    let listed = BTreeSet::from_iter(
        listed.flat_map(|(name, topic)| topic.partitions.iter().map(move |it| (name.as_str(), it.index))),
    );
    match seen.brokers.get(&seen.node) {
        Some(Err(why)) => Err(Unknown::NodeUnread(why.clone())),
        Some(Ok(own)) => match own.logs().find(|it| !listed.contains(&(it.topic.as_str(), it.partition))) {
            Some(partition) => Err(Unknown::UnlistedLog(partition.clone())),
            None => Ok(()),
        },
        None => {
            let is_in_quorum = followers(&seen.quorum[1]).any(|it| it.replica_id.0 == seen.node);
            let exists = is_in_quorum || seen.fenced.contains(&seen.node) || !listed.is_empty();
            if exists { Ok(()) } else { Err(Unknown::NoSuchNode) }
        }
    }
}

/// A broker needs the majority too, because only the active controller can move its leaders.
fn quorum(state: &QuorumState, node: i32, can_vote: impl Fn(&ReplicaState) -> bool) -> Option<Obstacle> {
    let others = || state.current_voters.iter().filter(|it| it.replica_id.0 != node);
    let behind = Vec::from_iter(others().filter(|it| !can_vote(it)).map(|it| it.replica_id.0));
    let (voter_count, remaining) = (state.current_voters.len(), others().count() - behind.len());
    (remaining <= voter_count / 2).then_some(Obstacle::Quorum { voter_count, remaining, behind })
}

/// Returns the worst shortage of each partition, with the partition's replicas.
fn shortages<'a>(
    seen: &Observation,
    views: &BTreeMap<i32, &'a BrokerView>,
    allowed_topics: &BTreeSet<String>,
    can_write: impl Fn(i32, &TopicPartition) -> bool,
) -> Result<BTreeMap<TopicPartition, (Shortage, &'a [i32])>, Unknown> {
    let mut worst = BTreeMap::<TopicPartition, (Shortage, &[i32])>::new();
    for (name, topic) in views.values().flat_map(|it| &it.topics).filter(|(name, _)| !allowed_topics.contains(*name)) {
        let min_isr = topic.min_isr.ok_or_else(|| Unknown::NoMinIsr(name.clone()))?;
        for partition in &topic.partitions {
            let name = TopicPartition::new(name, partition.index);
            let serves = |id: i32| can_write(id, &name);
            if let Some(found) = shortage(seen.node, partition, min_isr, seen.reassignments.get(&name), serves)
                && worst.get(&name).is_none_or(|(known, _)| found < *known)
            {
                worst.insert(name, (found, &partition.replicas));
            }
        }
    }
    Ok(worst)
}

/// A partition that is already unavailable is an obstacle too, because it may be waiting for this node.
fn shortage(
    node: i32,
    partition: &Partition,
    min_isr: usize,
    reassignment: Option<&Reassignment>,
    serves: impl Fn(i32) -> bool,
) -> Option<Shortage> {
    let Partition { leader, replicas, isr, offline, .. } = partition;
    let is_usable = |id: &i32| *id != node && serves(*id) && !offline.contains(id);
    // The last member can stay in the ISR of a partition without a leader.
    let remains = |id: &i32| is_usable(id) && isr.contains(id) && *leader != Leader::Offline;
    // Brokers cap min.insync.replicas at the number of replicas.
    let needed = |replica_count: usize| min_isr.min(replica_count).max(1);
    let loss = |count: usize| if count == 0 { Loss::Leader } else { Loss::MinIsr };

    let remaining = replicas.iter().filter(|id| remains(id)).count();
    if remaining < needed(replicas.len()) {
        let mut awaited = Vec::from_iter(replicas.iter().copied().filter(|id| *id != node && !remains(id)));
        awaited.sort_unstable();
        let can_suffice = remaining + awaited.len() >= needed(replicas.len());
        let remedy = if can_suffice { Remedy::Brokers(awaited) } else { Remedy::MoreReplicas };
        return Some(Shortage { loss: loss(remaining), remedy });
    }
    // The reassignment may end at any moment. The added replicas are then in sync, and the removed ones are gone.
    let Reassignment { adding, removing } = reassignment.filter(|it| !it.removing.contains(&node))?;
    let target = Vec::from_iter(replicas.iter().filter(|id| !removing.contains(id)));
    let remaining = target.iter().filter(|id| remains(id) || adding.contains(id) && is_usable(id)).count();
    (remaining < needed(target.len())).then(|| Shortage { loss: loss(remaining), remedy: Remedy::Reassignment })
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Obstacle::Quorum { voter_count, remaining, behind } => {
                let (voters, majority) = (counted(voter_count, "voter"), voter_count / 2 + 1);
                write!(f, "The quorum would have {remaining} of {voters}, and needs {majority}. ")?;
                match remaining + behind.len() >= majority {
                    true => write!(f, "These voters are down, lagging or out of disk space: {}.", some_of(behind)),
                    false => f.write_str("Only a quorum of three or more survives the loss of a voter."),
                }
            }
            Obstacle::Partitions(Shortage { loss, remedy }, partitions) => {
                let loss = match loss {
                    Loss::Leader => "have no leader",
                    Loss::MinIsr => "be below min.insync.replicas, and reject writes with acks=all",
                };
                write!(f, "{} would {loss}: {}. ", counted(partitions.len(), "partition"), some_of(partitions))?;
                match remedy {
                    Remedy::MoreReplicas => f.write_str(
                        "Waiting does not help. Give the topic more replicas than min.insync.replicas, or accept the \
                         outage with --allow-topic.",
                    ),
                    Remedy::Brokers(ids) => {
                        write!(
                            f,
                            "The replicas on these brokers cannot be written, or are not in sync: {}.",
                            some_of(ids)
                        )
                    }
                    Remedy::Reassignment => f.write_str("That happens as soon as a running reassignment ends."),
                }
            }
            Obstacle::Broker(id, why) => write!(f, "Broker {id} does not count, because {why}."),
            Obstacle::Disk(fault) => fault.fmt(f),
        }
    }
}
