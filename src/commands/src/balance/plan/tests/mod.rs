//! Example-based tests of the planner, and helpers for the other test files.

mod byte_shares;
mod figures;
mod optimum;
mod properties;

use ottla_base::rng::Rng;
use ottla_controller::placement::{UsableBroker, place};

use super::*;

#[derive(Clone, Debug)]
struct Case {
    brokers: Vec<Broker>,
    partitions: Vec<Partition>,
    policy: Policy,
}

impl Case {
    /// Creates live brokers without racks, numbered from 1, and one topic with partitions of 10 bytes.
    fn new(broker_count: i32, lists: &[&[i32]]) -> Case {
        let brokers = (1..=broker_count).map(|id| Broker { id, alive: true, ..Broker::default() }).collect();
        let mut case = Case { brokers, partitions: Vec::new(), policy: Policy::default() };
        case.add_topic(lists.iter().map(|list| list.to_vec()));
        case
    }

    /// Gives the brokers, in order, one letter each as their rack.
    fn with_racks(mut self, racks: &str) -> Case {
        self.brokers.iter_mut().zip(racks.chars()).for_each(|(broker, rack)| broker.rack = Some(rack.to_string()));
        self
    }

    fn with(mut self, id: i32, change: impl FnOnce(&mut Broker)) -> Case {
        change(&mut self.brokers[id as usize - 1]);
        self
    }

    fn rebalancing(mut self) -> Case {
        self.policy.rebalance = true;
        self
    }

    fn allowing_fewer_racks(mut self) -> Case {
        self.policy.allow_fewer_racks = true;
        self
    }

    fn is_drain_only(&self) -> bool {
        !self.policy.rebalance && self.brokers.iter().any(|broker| broker.drain)
    }

    fn has_unknown_rack(&self, id: i32) -> bool {
        !self.broker(id).alive && self.broker(id).rack.is_none() && self.brokers.iter().any(|it| it.rack.is_some())
    }

    /// Identifies the broker's rack. An unknown rack differs from all others.
    fn rack(&self, id: i32) -> (Option<&str>, Option<i32>) {
        (self.broker(id).rack.as_deref(), self.has_unknown_rack(id).then_some(id))
    }

    fn rack_count(&self, list: &[i32]) -> usize {
        (0..list.len()).filter(|&at| list[..at].iter().all(|&id| self.rack(id) != self.rack(list[at]))).count()
    }

    fn add_topic(&mut self, lists: impl IntoIterator<Item = Vec<i32>>) {
        let topic = format!("t{}", self.partitions.len());
        for (index, replicas) in (0..).zip(lists) {
            self.partitions.push(Partition { topic: topic.clone(), index, replicas, has_leader: true, size_bytes: 10 });
        }
    }

    /// Adds a topic as the controller would place it on the first `broker_count` brokers.
    fn add_striped(&mut self, broker_count: usize, partitions: i32, factor: i16, rng: &mut Rng) {
        let usable = |broker: &Broker| UsableBroker { id: broker.id, rack: broker.rack.clone(), fenced: false };
        let usable: Vec<_> = self.brokers[..broker_count].iter().map(usable).collect();
        self.add_topic(place(&usable, partitions, factor, rng).unwrap());
    }

    fn broker(&self, id: i32) -> &Broker {
        &self.brokers[id as usize - 1]
    }

    fn plan(&self) -> Plan {
        plan(&self.brokers, &self.partitions, DISK_PERCENT_MAX_DEFAULT, self.policy)
    }

    fn arrivals(&self, change: &Change) -> Vec<i32> {
        let before = &self.partitions[change.partition].replicas;
        change.replicas.iter().copied().filter(|id| !before.contains(id)).collect()
    }

    fn copies(&self, changes: &[Change]) -> usize {
        changes.iter().map(|change| self.arrivals(change).len()).sum()
    }

    /// Returns the cluster after these changes, with updated disk usage.
    fn after(&self, changes: &[Change]) -> Case {
        let mut after = self.clone();
        for change in changes {
            let partition = &mut after.partitions[change.partition];
            let size = partition.size_bytes as i64;
            let before = std::mem::replace(&mut partition.replicas, change.replicas.clone());
            for (id, freed) in before.iter().map(|id| (id, size)).chain(change.replicas.iter().map(|id| (id, -size))) {
                if let Some(disk) = &mut after.brokers[*id as usize - 1].disk {
                    disk.free_bytes = disk.free_bytes.strict_add_signed(freed);
                }
            }
        }
        after
    }

    fn planned(&self) -> Case {
        self.after(&self.plan().changes)
    }

    fn lists(&self) -> Vec<&[i32]> {
        self.partitions.iter().map(|partition| partition.replicas.as_slice()).collect()
    }

    /// Returns, for each broker, how often it is among the first `places` entries of a replica list.
    fn counts(&self, places: usize) -> Vec<usize> {
        let mut counts = vec![0; self.brokers.len()];
        self.lists().iter().flat_map(|list| list.iter().take(places)).for_each(|&id| counts[id as usize - 1] += 1);
        counts
    }

    fn replica_counts(&self) -> Vec<usize> {
        self.counts(usize::MAX)
    }

    fn leader_counts(&self) -> Vec<usize> {
        self.counts(1)
    }

    fn problems(&self) -> Vec<(usize, Unmet, Reason)> {
        self.plan().problems.iter().map(|problem| (problem.partition, problem.unmet, problem.reason)).collect()
    }
}

fn is_counted(broker: &Broker) -> bool {
    broker.alive && !broker.drain
}

fn is_open(broker: &Broker) -> bool {
    is_counted(broker) && !broker.cordoned
}

/// Whether the broker is dead but expected to return.
fn is_expected_back(broker: &Broker) -> bool {
    !broker.alive && !broker.drain
}

/// Returns a disk with `bytes` left below the default limit.
fn headroom(bytes: u64) -> Option<Disk> {
    Some(Disk { total_bytes: 1_000_000, free_bytes: 200_000 + bytes })
}

fn drain(broker: &mut Broker) {
    broker.drain = true;
}

fn kill(broker: &mut Broker) {
    broker.alive = false;
}

fn cordon(broker: &mut Broker) {
    broker.cordoned = true;
}

#[test]
fn an_empty_cluster_needs_nothing() {
    assert_eq!(plan(&[], &[], 80, Policy::default()), Plan::default());
    assert_eq!(Case::new(3, &[]).plan(), Plan::default());
    assert_eq!(Case::new(3, &[&[]]).plan(), Plan::default());
    assert_eq!(Case::new(0, &[&[1, 2]]).plan(), Plan::default());
}

#[test]
fn leaders_are_evened_without_a_copy() {
    let case = Case::new(3, &[&[1, 2, 3][..]; 6]);
    let plan = case.plan();
    assert_eq!((plan.changes.len(), case.copies(&plan.changes)), (4, 0));
    assert_eq!(case.planned().leader_counts(), [2, 2, 2]);
}

#[test]
fn leaders_are_as_even_if_the_search_for_the_fewest_changes_is_given_up() {
    let rng = &mut Rng::from_seed(1);
    let mut case = Case::new(30, &[]);
    (0..100).for_each(|_| case.add_striped(30, 3, 3, rng));
    let cluster = Cluster::new(&case.brokers, &case.partitions, case.policy);
    let lists: Vec<_> = cluster.partitions.iter().map(|partition| partition.replicas.clone()).collect();
    let [bounded, best] = [0, usize::MAX].map(|effort_max| {
        let mut leaders = cluster.leader_layout(&lists);
        even::even_out(&mut leaders, effort_max);
        let mut counts = [0; 30];
        leaders.replicas.iter().for_each(|leader| counts[leader.broker] += 1);
        counts.sort_unstable();
        (counts, leaders.replicas.iter().filter(|leader| leader.is_new).count())
    });
    assert_eq!(bounded.0, best.0);
    assert!(bounded.1 > best.1, "{bounded:?} {best:?}");
}

#[test]
fn each_topic_is_evened_though_the_totals_are_even() {
    let mut case = Case::new(2, &[&[1], &[1]]);
    case.add_topic([vec![2], vec![2]]);
    assert_eq!(case.copies(&case.plan().changes), 2);
    assert_eq!(case.plan().notes, [Note::ForTopics { copies: 2, topics: vec!["t0".into(), "t2".into()] }]);
}

#[test]
fn copies_that_the_totals_explain_get_no_note_and_those_for_racks_do() {
    let case = Case::new(3, &[&[1, 2][..]; 6]);
    assert_eq!(case.plan().notes, []);
    assert_eq!(case.clone().with_racks("aab").with(2, drain).plan().notes, []);
    assert_eq!(case.with_racks("aab").plan().notes, [Note::ForRacks { copies: 6 }]);
}

#[test]
fn the_only_broker_with_or_without_a_rack_does_not_get_every_partition() {
    let lists: [&[i32]; 4] = [&[1, 2], &[2, 3], &[3, 4], &[4, 1]];
    let only_note = |without_rack: &[i32]| {
        let notes = vec![Note::MixedRacks { without_rack: without_rack.to_vec() }];
        Plan { notes, ..Plan::default() }
    };
    assert_eq!(Case::new(4, &lists).with_racks("a").plan(), only_note(&[2, 3, 4]));
    assert_eq!(Case::new(4, &lists).with_racks("aaa").plan(), only_note(&[4]));
    let case = Case::new(4, &[&[1, 2, 3][..]; 4]).with_racks("abc");
    assert_eq!(case.planned().replica_counts(), [3; 4]);
    assert_eq!(case.with(1, drain).planned().replica_counts(), [0, 4, 4, 4]);
}

#[test]
fn extreme_numbers_and_contradictions_are_planned_for() {
    let disk = |total_bytes, free_bytes| Some(Disk { total_bytes, free_bytes });
    let mut case = Case::new(4, &[&[1, 1], &[1, i32::MIN], &[1, i32::MAX], &[1]]).with(1, drain);
    case.partitions.iter_mut().for_each(|partition| partition.size_bytes = u64::MAX);
    case.brokers[1].disk = disk(0, u64::MAX);
    case.brokers[2].disk = disk(u64::MAX, u64::MAX);
    let plan = plan(&case.brokers, &case.partitions, u8::MAX, Policy::default());
    let mut arrivals: Vec<i32> = plan.changes.iter().flat_map(|change| case.arrivals(change)).collect();
    arrivals.sort_unstable();
    assert_eq!((arrivals, plan.problems), (vec![3, 4, 4, 4, 4], Vec::new()));
}

#[test]
fn a_follower_moves_rather_than_a_leader() {
    assert_eq!(Case::new(4, &[&[1, 2], &[3, 1]]).planned().lists(), [[1, 2], [3, 4]]);
}

#[test]
fn a_cordoned_broker_gets_nothing_and_keeps_its_share() {
    assert_eq!(Case::new(3, &[&[1][..]; 6]).with(3, cordon).planned().replica_counts(), [3, 3, 0]);
    assert_eq!(Case::new(3, &[&[1][..]; 6]).with(1, cordon).planned().replica_counts(), [2, 2, 2]);
}

#[test]
fn a_dead_broker_keeps_its_replicas_and_leaders_until_it_is_drained() {
    let case = Case::new(3, &[&[1, 2], &[2, 3], &[3, 1]]).with(3, kill);
    assert_eq!(case.plan(), Plan::default());
    assert_eq!(plan(&case.brokers[..2], &case.partitions, 80, Policy::default()), Plan::default());
    assert_eq!(case.with(3, drain).planned().replica_counts(), [3, 3, 0]);
}

#[test]
fn nothing_moves_beside_a_dead_broker_whose_rack_is_unknown() {
    let case = Case::new(4, &[&[1, 4], &[1, 4]]).with_racks("abb").with(4, kill);
    assert_eq!(case.plan(), Plan::default());
    assert_eq!(case.with(4, |broker| broker.rack = Some("c".into())).planned().replica_counts()[0], 1);
}

#[test]
fn a_drain_that_cannot_be_done_says_why() {
    let stuck = |reason| [(0, Unmet::Drain(1), reason)];
    assert_eq!(Case::new(2, &[&[1, 2]]).with(1, drain).problems(), stuck(Reason::TooFewBrokers));
    let mut case = Case::new(2, &[&[1]]).with(1, drain);
    assert_eq!(case.clone().with(2, |broker| broker.disk = headroom(9)).problems(), stuck(Reason::NoDiskSpace));
    assert_eq!(case.clone().with(2, |broker| broker.disk = headroom(10)).problems(), []);
    case.partitions[0].has_leader = false;
    assert_eq!(case.problems(), stuck(Reason::NoLiveReplica));
}

#[test]
fn of_two_drained_replicas_the_dead_one_gets_the_last_broker() {
    let case = Case::new(3, &[&[1, 2]]).with(1, drain).with(2, drain).with(2, kill);
    assert_eq!(case.planned().lists(), [[3, 1]]);
}

#[test]
fn a_drain_reduces_racks_only_if_that_is_allowed_and_reports_it() {
    let case = Case::new(4, &[&[1, 3]]).with_racks("aabb").with(3, drain);
    assert_eq!(case.planned().lists(), [[1, 4]]);
    for (case, reason) in [
        (case.clone().with(4, kill), Reason::TooFewRacks),
        (case.clone().with(4, kill).with(3, kill), Reason::TooFewRacks),
        (case.clone().with(4, cordon), Reason::TooFewRacks),
        (case.clone().with(4, drain).rebalancing(), Reason::TooFewRacks),
        (case.with(4, |broker| broker.disk = headroom(0)), Reason::NoDiskSpace),
    ] {
        assert_eq!(case.plan().changes, []);
        assert_eq!(case.problems(), [(0, Unmet::Drain(3), Reason::WouldLoseRack)]);
        let case = case.allowing_fewer_racks();
        assert_eq!(case.planned().lists(), [[1, 2]]);
        assert_eq!(case.problems(), [(0, Unmet::Racks, reason)]);
    }
}

#[test]
fn a_drain_may_replace_one_rack_with_another() {
    let case = Case::new(5, &[&[1, 2, 3]]).with_racks("aabbc").with(1, drain).with(2, drain);
    assert_eq!(case.planned().replica_counts(), [0, 0, 1, 1, 1]);
}

#[test]
fn a_drain_assumes_the_worst_about_an_unknown_rack() {
    for drained in [1, 3] {
        let case = Case::new(3, &[&[1, 3]]).with_racks("aa").with(3, kill).with(drained, drain);
        assert_eq!(case.problems(), [(0, Unmet::Drain(drained), Reason::UnknownRack)]);
        assert_eq!(case.allowing_fewer_racks().planned().replica_counts()[drained as usize - 1], 0);
    }
    let case = Case::new(3, &[&[1, 3]]).with_racks("ab").with(3, kill).with(3, drain);
    assert_eq!(case.planned().lists(), [[1, 2]]);
}

#[test]
fn the_allowed_loss_of_an_unknown_rack_is_reported() {
    let case = Case::new(3, &[&[1, 3]]).with_racks("aa").with(3, kill).with(3, drain).allowing_fewer_racks();
    assert_eq!(case.problems(), [(0, Unmet::Racks, Reason::TooFewRacks)]);
}

#[test]
fn a_drain_copies_only_the_replicas_of_the_drained_broker_unless_it_rebalances() {
    let rng = &mut Rng::from_seed(1);
    let mut case = Case::new(9, &[]).with(9, drain);
    (0..60).for_each(|_| case.add_striped(9, 3, 3, rng));
    let (needed, changes) = (case.replica_counts()[8], case.plan().changes);
    assert_eq!((case.copies(&changes), changes.len(), case.planned().replica_counts()[8]), (needed, needed, 0));
    let case = case.rebalancing();
    assert!(case.copies(&case.plan().changes) > 2 * needed);
    assert!(case.planned().replica_counts()[..8].iter().all(|count| (67..=68).contains(count)));
}

#[test]
fn spreading_over_racks_takes_priority_over_even_counts() {
    assert_eq!(Case::new(4, &[&[1, 2][..]; 6]).with_racks("aaab").planned().replica_counts(), [2, 2, 2, 6]);
    assert_eq!(Case::new(6, &[&[1, 2, 3, 4]]).with_racks("aaabbb").planned().replica_counts()[2..4], [0, 1]);
}

#[test]
fn a_disk_is_filled_to_the_limit_and_no_further() {
    let case = Case::new(2, &[&[1][..]; 10]).with(2, |broker| broker.disk = headroom(35));
    assert_eq!(case.planned().replica_counts(), [7, 3]);
    assert_eq!(case.copies(&plan(&case.brokers, &case.partitions, 90, Policy::default()).changes), 5);
    assert_eq!(plan(&case.brokers, &case.partitions, 70, Policy::default()), Plan::default());
}

#[test]
fn an_outgoing_replica_frees_no_disk_space() {
    let mut case = Case::new(2, &[&[1], &[1]]).with(1, |it| it.disk = headroom(0)).with(2, |it| it.disk = headroom(10));
    case.add_topic([vec![2], vec![2]]);
    assert_eq!(case.planned().replica_counts(), [1, 3]);
}
