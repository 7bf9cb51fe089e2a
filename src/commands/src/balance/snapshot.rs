//! A snapshot of the cluster, and its conversion into planner input and tasks. Pure.

use super::moves::{PartitionState, SkipReason, Task, target_of};
use super::plan::{self, Policy, Unmet};
use ottla_client::TopicPartition;
use ottla_client::admin::acls::Authorized;
use ottla_client::admin::log_dirs::Volume;
use ottla_client::admin::reassignments::Reassignment;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Debug)]
pub(super) struct Snapshot {
    /// The registered brokers, and any others that appear in a replica list.
    pub brokers: BTreeMap<i32, Broker>,
    pub topics: BTreeMap<String, Topic>,
    pub partitions: Vec<Partition>,
    /// The operations that the user may perform on the cluster.
    pub authorized: Authorized,
    /// Whether DescribeCluster lists fenced brokers, as it does since Kafka 4.0.
    pub is_kafka_4: bool,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Broker {
    pub rack: Option<String>,
    pub is_alive: bool,
    /// Whether the broker is known to be unregistered. This is always false on Kafka 3, which does not report it.
    pub is_unregistered: bool,
    /// The broker's log directories. The list is empty if the broker is down.
    pub volumes: Vec<Volume>,
}

#[derive(Clone, Debug)]
pub(super) struct Topic {
    pub authorized: Authorized,
    pub partition_count: usize,
}

#[derive(Clone, Debug)]
pub(super) struct Partition {
    pub name: TopicPartition,
    pub seen: PartitionState,
    pub reassignment: Option<Reassignment>,
    /// The local size of each replica whose broker reported it. Data that is only in remote storage is not copied.
    pub sizes: Vec<(i32, u64)>,
}

/// The tasks of a plan, and the goals that it cannot meet.
#[derive(Clone, Debug, Default)]
pub(super) struct Proposal {
    /// The tasks, most urgent first. A running reassignment also has a task, so that the command waits for it.
    pub tasks: Vec<Task>,
    /// For each broker that cannot be drained and each reason, the partitions that stay.
    pub undrained: BTreeMap<(i32, String), Vec<TopicPartition>>,
    /// For each reason, the partitions that are in too few racks.
    pub few_racks: BTreeMap<String, Vec<TopicPartition>>,
    /// The brokers that get less than their share because of the disk limit.
    pub too_full: BTreeSet<i32>,
    pub notes: Vec<plan::Note>,
}

impl Broker {
    /// Whether the broker has a cordoned log directory and no usable one. The controller rejects every assignment that
    /// includes a cordoned broker, even for a replica that is already there.
    pub(crate) fn is_cordoned(&self) -> bool {
        self.volumes.iter().any(|it| it.is_cordoned) && self.open_volumes().next().is_none()
    }

    pub(crate) fn offline_dirs(&self) -> usize {
        self.volumes.iter().filter(|it| it.dir.error.is_some()).count()
    }

    fn open_volumes(&self) -> impl Iterator<Item = &Volume> {
        self.volumes.iter().filter(|it| it.dir.error.is_none() && !it.is_cordoned)
    }

    /// Returns the total and free bytes of the directories that accept replicas, if the broker reports them.
    fn space(&self) -> Option<(u64, u64)> {
        let mut volumes: Vec<(u64, u64)> =
            self.open_volumes().map(|it| it.total_bytes.zip(it.usable_bytes)).collect::<Option<_>>()?;
        volumes.sort_unstable();
        // Count a shared volume only once. The API does not say whether directories share a volume, but equal sizes and
        // free space suggest it, unless the disks are nearly empty.
        volumes.dedup_by(|a, b| a.0 == b.0 && a.1.abs_diff(b.1) < SAME_VOLUME_BYTES && a.1 < a.0 / 10 * 9);
        let together = volumes.into_iter().reduce(|a, b| (a.0.saturating_add(b.0), a.1.saturating_add(b.1)));
        together.filter(|(total_bytes, _)| *total_bytes > 0)
    }

    /// Returns how many more bytes the broker may receive, which is negative above the limit. `log_bytes` is the size
    /// of its logs.
    fn headroom(&self, percent_max: Option<u8>, log_bytes: u64) -> Option<i128> {
        let (total, free) = self.space().map(|(total, free)| (i128::from(total), i128::from(free)))?;
        let headroom = total * i128::from(percent_max.unwrap_or(plan::DISK_PERCENT_MAX_DEFAULT)) / 100 - (total - free);
        if percent_max.is_some() || free < SHARED_FREE_BYTES_MIN {
            return Some(headroom);
        }
        // On a workstation, other files may fill the volume above the limit and still leave plenty for small logs. The
        // logs may therefore grow to a quarter of the space that other files do not use.
        Some(headroom.max((free + i128::from(log_bytes)) / 4 - i128::from(log_bytes)))
    }
}

/// How much a volume's free space may change between the measurements of two of its directories.
const SAME_VOLUME_BYTES: u64 = 16 << 20;
/// The free space that a volume needs before it may exceed the default disk limit because of other files.
const SHARED_FREE_BYTES_MIN: i128 = 1 << 30;

impl Partition {
    /// Returns the current replicas, or the target of a running reassignment.
    pub(super) fn replicas(&self) -> Vec<i32> {
        self.reassignment.as_ref().map_or_else(|| self.seen.replicas.clone(), target_of)
    }

    /// Returns the number of bytes that a new replica must copy.
    pub(crate) fn size_bytes(&self) -> u64 {
        let largest = || self.sizes.iter().map(|(_, size)| *size).max();
        self.seen.leader.and_then(|id| self.size_on(id)).or_else(largest).unwrap_or(0)
    }

    fn size_on(&self, broker: i32) -> Option<u64> {
        self.sizes.iter().find(|(id, _)| *id == broker).map(|(_, size)| *size)
    }
}

impl Snapshot {
    pub(super) fn live(&self) -> BTreeSet<i32> {
        self.brokers.iter().filter(|(_, it)| it.is_alive).map(|(id, _)| *id).collect()
    }

    /// Plans the tasks for this snapshot. Partitions in `skipped` do not change.
    pub(crate) fn propose(
        &self,
        drain: &BTreeSet<i32>,
        policy: Policy,
        disk_percent_max: Option<u8>,
        skipped: &BTreeMap<TopicPartition, SkipReason>,
    ) -> Proposal {
        let held: Vec<Option<String>> = self.partitions.iter().map(|it| self.why_pinned(it, drain, skipped)).collect();
        let for_planner = |(it, held): (&Partition, &Option<String>)| plan::Partition {
            topic: it.name.topic.clone(),
            index: it.name.partition,
            replicas: it.replicas(),
            // Pin a partition by reporting it as leaderless, because the planner never changes such a partition.
            has_leader: it.seen.leader.is_some() && held.is_none(),
            size_bytes: it.size_bytes(),
        };
        let partitions: Vec<_> = self.partitions.iter().zip(&held).map(for_planner).collect();
        let headrooms = self.headrooms(disk_percent_max);
        let plan = self.plan(&partitions, drain, policy, &headrooms);
        let too_full = self.too_full(partitions.clone(), &plan.changes, drain, policy, headrooms);
        let mut proposal = Proposal { too_full, notes: plan.notes.clone(), ..Proposal::default() };
        for problem in &plan.problems {
            let reason = held[problem.partition].clone().unwrap_or_else(|| problem.reason.to_string());
            let names = match problem.unmet {
                Unmet::Drain(broker) => proposal.undrained.entry((broker, reason)).or_default(),
                Unmet::Racks => proposal.few_racks.entry(reason).or_default(),
            };
            names.push(self.partitions[problem.partition].name.clone());
        }
        let mut targets: BTreeMap<_, _> = plan.changes.into_iter().map(|it| (it.partition, it.replicas)).collect();
        let live = self.live();
        for (at, (it, planned)) in self.partitions.iter().zip(partitions).enumerate() {
            let to = targets.remove(&at).filter(|to| !self.is_rejected_reordering(&planned.replicas, to));
            let is_due = to.is_some() || it.reassignment.is_some() || it.seen.can_elect(&live);
            if is_due && !skipped.contains_key(&it.name) {
                proposal.tasks.push(Task {
                    partition: it.name.clone(),
                    topic_id: it.seen.topic_id,
                    to: to.unwrap_or_else(|| planned.replicas.clone()),
                    from: planned.replicas,
                    leader: it.seen.leader,
                    size_bytes: planned.size_bytes,
                });
            }
        }
        // Partitions with the most dead replicas come first, then those on drained brokers.
        proposal.tasks.sort_by_cached_key(|task| {
            let dead = task.from.iter().filter(|id| !live.contains(*id)).count();
            std::cmp::Reverse((dead, task.from.iter().any(|id| drain.contains(id))))
        });
        proposal
    }

    /// Whether the change only reorders replicas, and the controller would reject it. A drained broker that must keep a
    /// replica normally stops being its preferred leader. The controller rejects that if the broker is cordoned or
    /// unregistered, and the rejection would hide why the replica stays.
    fn is_rejected_reordering(&self, from: &[i32], to: &[i32]) -> bool {
        to.iter().all(|id| from.contains(id)) && to.iter().any(|id| self.unassignable_broker(*id).is_some())
    }

    /// Returns the broker if the controller rejects every assignment that includes it.
    fn unassignable_broker(&self, id: i32) -> Option<&Broker> {
        self.brokers.get(&id).filter(|it| it.is_cordoned() || it.is_unregistered)
    }

    fn why_pinned(
        &self,
        it: &Partition,
        drain: &BTreeSet<i32>,
        skipped: &BTreeMap<TopicPartition, SkipReason>,
    ) -> Option<String> {
        if let Some(skipped) = skipped.get(&it.name) {
            return Some(skipped.to_string());
        }
        it.replicas().into_iter().filter(|id| !drain.contains(id)).find_map(|id| {
            let broker = self.unassignable_broker(id)?;
            let state = if broker.is_unregistered { "unregistered" } else { "cordoned" };
            Some(format!(
                "the controller rejects any assignment with its replica on the {state} broker {id}; drain that too"
            ))
        })
    }

    /// Returns each broker's disk headroom after the running reassignments, if its disk size is known.
    fn headrooms(&self, percent_max: Option<u8>) -> BTreeMap<i32, i128> {
        let (mut log_bytes, mut coming_bytes) = (BTreeMap::<i32, u64>::new(), BTreeMap::<i32, u64>::new());
        for it in &self.partitions {
            it.sizes.iter().for_each(|(id, size)| *log_bytes.entry(*id).or_default() += size);
            for id in it.reassignment.iter().flat_map(|it| &it.adding) {
                *coming_bytes.entry(*id).or_default() += it.size_bytes().saturating_sub(it.size_on(*id).unwrap_or(0));
            }
        }
        let headroom = |(id, it): (&i32, &Broker)| {
            let headroom = it.headroom(percent_max, log_bytes.get(id).copied().unwrap_or(0))?;
            Some((*id, headroom - i128::from(coming_bytes.get(id).copied().unwrap_or(0))))
        };
        self.brokers.iter().filter_map(headroom).collect()
    }

    /// Runs the planner. A broker that is not in `headrooms` has no disk limit.
    fn plan(
        &self,
        partitions: &[plan::Partition],
        drain: &BTreeSet<i32>,
        policy: Policy,
        headrooms: &BTreeMap<i32, i128>,
    ) -> plan::Plan {
        // Express the headroom as an empty disk of twice that size, with a limit of 50 %.
        let disk = |headroom: &i128| match u64::try_from(*headroom) {
            Ok(headroom) => {
                plan::Disk { total_bytes: headroom.saturating_mul(2), free_bytes: headroom.saturating_mul(2) }
            }
            Err(_) => plan::Disk { total_bytes: 2, free_bytes: 0 },
        };
        let broker = |(id, it): (&i32, &Broker)| plan::Broker {
            id: *id,
            rack: it.rack.clone(),
            alive: it.is_alive,
            cordoned: !it.volumes.is_empty() && it.open_volumes().next().is_none(),
            drain: drain.contains(id),
            disk: headrooms.get(id).map(disk),
        };
        plan::plan(&Vec::from_iter(self.brokers.iter().map(broker)), partitions, 50, policy)
    }

    /// Returns the brokers that would get more replicas after these changes if they had the disk space.
    fn too_full(
        &self,
        mut partitions: Vec<plan::Partition>,
        changes: &[plan::Change],
        drain: &BTreeSet<i32>,
        policy: Policy,
        mut headrooms: BTreeMap<i32, i128>,
    ) -> BTreeSet<i32> {
        for change in changes {
            let it = &mut partitions[change.partition];
            for id in change.replicas.iter().filter(|id| !it.replicas.contains(*id)) {
                headrooms.entry(*id).and_modify(|headroom| *headroom -= i128::from(it.size_bytes));
            }
            it.replicas.clone_from(&change.replicas);
        }
        let largest = partitions.iter().map(|it| i128::from(it.size_bytes)).max().unwrap_or(0);
        if headrooms.values().all(|headroom| *headroom >= largest) {
            return BTreeSet::new();
        }
        let mut full = BTreeSet::new();
        for change in self.plan(&partitions, drain, policy, &BTreeMap::new()).changes {
            let it = &partitions[change.partition];
            for id in change.replicas.into_iter().filter(|id| !it.replicas.contains(id)) {
                let headroom = headrooms.entry(id).or_insert(i128::MAX);
                *headroom -= i128::from(it.size_bytes);
                full.extend((*headroom < 0).then_some(id));
            }
        }
        full
    }
}

impl Proposal {
    /// Whether the plan completes the drain, and balances the cluster if that was requested.
    pub(crate) fn is_complete(&self, drain: &BTreeSet<i32>, policy: Policy) -> bool {
        let is_drain_only = !drain.is_empty() && !policy.rebalance;
        self.undrained.is_empty() && (self.too_full.is_empty() || is_drain_only)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_base::errors::codes;
    use ottla_client::Error;
    use ottla_client::admin::log_dirs::LogDir;

    const GIB: u64 = 1 << 30;

    fn volume(total_gib: u64, usable_gib: u64) -> Volume {
        let dir = LogDir { path: String::new(), error: None, replicas: Vec::new() };
        Volume { dir, total_bytes: Some(total_gib * GIB), usable_bytes: Some(usable_gib * GIB), is_cordoned: false }
    }

    /// Builds a snapshot with four live brokers, and one partition for each replica list.
    fn cluster(lists: &[&[i32]]) -> Snapshot {
        let broker = Broker { is_alive: true, volumes: vec![volume(100, 90)], ..Broker::default() };
        let partition = |(list, index): (&&[i32], i32)| Partition {
            name: TopicPartition::new("t", index),
            seen: PartitionState {
                leader: Some(list[0]),
                replicas: list.to_vec(),
                isr: list.to_vec(),
                ..PartitionState::default()
            },
            reassignment: None,
            sizes: vec![(list[0], GIB)],
        };
        Snapshot {
            brokers: (1..=4).map(|id| (id, broker.clone())).collect(),
            topics: BTreeMap::new(),
            partitions: lists.iter().zip(0..).map(partition).collect(),
            authorized: Authorized(0),
            is_kafka_4: true,
        }
    }

    #[test]
    fn disk_space_counts_usable_directories_and_a_shared_volume_once() {
        let mut offline = volume(500, 500);
        offline.dir.error = Some(Error::of(codes::KAFKA_STORAGE_ERROR));
        let cordoned = Volume { is_cordoned: true, ..volume(700, 700) };
        let volumes = vec![volume(100, 40), offline, volume(100, 40), cordoned, volume(100, 70)];
        let broker = Broker { volumes, ..Broker::default() };
        assert_eq!(broker.space(), Some((200 * GIB, 110 * GIB)));
        assert_eq!((broker.is_cordoned(), broker.offline_dirs()), (false, 1));
        let new = Broker { volumes: vec![volume(100, 95); 3], ..Broker::default() };
        assert_eq!(new.space(), Some((300 * GIB, 285 * GIB)));
    }

    #[test]
    fn a_volume_that_others_have_filled_takes_small_logs_unless_a_limit_is_named() {
        let headroom = |usable_gib, percent_max, log_gib: u64| {
            let broker = Broker { volumes: vec![volume(100, usable_gib)], ..Broker::default() };
            broker.headroom(percent_max, log_gib * GIB).unwrap() / i128::from(GIB)
        };
        assert_eq!([headroom(70, None, 30), headroom(12, None, 88), headroom(0, None, 0)], [50, -8, -20]);
        assert_eq!([headroom(12, None, 0), headroom(10, None, 2), headroom(12, Some(80), 0)], [3, 1, -8]);
    }

    #[test]
    fn a_broker_that_is_too_full_for_its_share_is_named() {
        let mut snapshot = cluster(&[&[1][..]; 12]);
        let (none, skipped) = (BTreeSet::new(), BTreeMap::new());
        assert!(snapshot.propose(&none, Policy::default(), Some(80), &skipped).is_complete(&none, Policy::default()));
        snapshot.brokers.get_mut(&4).unwrap().volumes = vec![volume(100, 21)];
        let proposal = snapshot.propose(&none, Policy::default(), Some(80), &skipped);
        assert_eq!(proposal.tasks.iter().filter(|it| it.to == [4]).count(), 1);
        assert_eq!((proposal.is_complete(&none, Policy::default()), proposal.too_full), (false, [4].into()));
    }

    #[test]
    fn a_drain_that_would_lose_a_rack_is_incomplete_unless_that_is_allowed() {
        let mut snapshot = cluster(&[&[1, 3]]);
        snapshot.brokers.values_mut().zip(["a", "a", "b", "b"]).for_each(|(it, rack)| it.rack = Some(rack.into()));
        snapshot.brokers.get_mut(&4).unwrap().is_alive = false;
        let drain = BTreeSet::from([3]);
        let outcomes = [false, true].map(|allow_fewer_racks| {
            let policy = Policy { allow_fewer_racks, ..Policy::default() };
            let proposal = snapshot.propose(&drain, policy, None, &BTreeMap::new());
            (proposal.is_complete(&drain, policy), proposal.tasks.len(), proposal.few_racks.len())
        });
        assert_eq!(outcomes, [(false, 0, 0), (true, 1, 1)]);
    }

    #[test]
    fn a_blocked_drain_reorders_replicas_only_if_the_controller_would_accept_that() {
        let mut snapshot = cluster(&[&[4, 1]]);
        snapshot.brokers.values_mut().zip(["a", "a", "a", "b"]).for_each(|(it, rack)| it.rack = Some(rack.into()));
        for (is_cordoned, targets) in [(false, vec![vec![1, 4]]), (true, Vec::new())] {
            snapshot.brokers.get_mut(&4).unwrap().volumes[0].is_cordoned = is_cordoned;
            let proposal = snapshot.propose(&[4].into(), Policy::default(), None, &BTreeMap::new());
            assert_eq!(Vec::from_iter(proposal.tasks.into_iter().map(|it| it.to)), targets);
            assert_eq!(Vec::from_iter(proposal.undrained.into_keys()), [(4, plan::Reason::WouldLoseRack.to_string())]);
        }
    }

    #[test]
    fn a_broker_without_space_for_its_share_fails_a_drain_only_if_that_also_rebalances() {
        let mut snapshot = cluster(&[&[1][..]; 12]);
        snapshot.brokers.get_mut(&4).unwrap().volumes = vec![volume(100, 21)];
        let drain = BTreeSet::from([1]);
        let outcomes = [false, true].map(|rebalance| {
            let policy = Policy { rebalance, ..Policy::default() };
            snapshot.propose(&drain, policy, Some(80), &BTreeMap::new()).is_complete(&drain, policy)
        });
        assert_eq!(outcomes, [true, false]);
    }

    #[test]
    fn a_running_reassignment_counts_as_ended_and_is_waited_for() {
        let mut snapshot = cluster(&[&[1, 2, 3]]);
        snapshot.partitions[0].reassignment =
            Some(Reassignment { replicas: vec![1, 2, 3], adding: vec![2], removing: vec![3] });
        let proposal = snapshot.propose(&[3].into(), Policy::default(), None, &BTreeMap::new());
        let tasks: Vec<_> = proposal.tasks.into_iter().map(|it| (it.from, it.to)).collect();
        assert_eq!(tasks, [(vec![1, 2], vec![1, 2])]);
        assert!(proposal.undrained.is_empty());
    }

    #[test]
    fn partitions_on_cordoned_brokers_or_with_external_changes_are_not_planned() {
        let mut snapshot = cluster(&[&[1, 2], &[1, 3], &[1, 4]]);
        snapshot.brokers.get_mut(&2).unwrap().volumes[0].is_cordoned = true;
        let skipped = BTreeMap::from([(TopicPartition::new("t", 1), SkipReason::Changed)]);
        let proposal = snapshot.propose(&[1].into(), Policy::default(), None, &skipped);
        assert_eq!(Vec::from_iter(proposal.tasks.iter().map(|it| it.partition.partition)), [2]);
        let reasons: Vec<_> = proposal.undrained.keys().map(|(_, reason)| reason).collect();
        assert!(reasons[0].contains("someone else") && reasons[1].contains("cordoned broker 2"), "{reasons:?}");
    }
}
