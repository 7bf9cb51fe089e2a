//! The planner's tests: single cases here, and what the other files share.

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
}

impl Case {
    /// Live brokers with the ids from 1 on, without racks, and one topic with partitions of 10 bytes.
    fn new(broker_count: i32, lists: &[&[i32]]) -> Case {
        let brokers = (1..=broker_count).map(|id| Broker { id, alive: true, ..Broker::default() }).collect();
        let mut case = Case { brokers, partitions: Vec::new() };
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
        plan(&self.brokers, &self.partitions, DISK_PERCENT_MAX_DEFAULT)
    }

    fn arrivals(&self, change: &Change) -> Vec<i32> {
        let before = &self.partitions[change.partition].replicas;
        change.replicas.iter().copied().filter(|id| !before.contains(id)).collect()
    }

    fn copies(&self, changes: &[Change]) -> usize {
        changes.iter().map(|change| self.arrivals(change).len()).sum()
    }

    /// The cluster when the changes have been made, with its disks as they are then.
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

    /// For each broker, how often it is among the first `places` of a replica list.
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

/// Dead, and expected back.
fn is_awaited(broker: &Broker) -> bool {
    !broker.alive && !broker.drain
}

/// A disk with so many bytes left below the default limit.
fn room(bytes: u64) -> Option<Disk> {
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
    assert_eq!(plan(&[], &[], 80), Plan::default());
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
    let cluster = Cluster::new(&case.brokers, &case.partitions);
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
fn a_broker_that_alone_has_a_rack_or_lacks_one_does_not_get_every_partition() {
    let lists: [&[i32]; 4] = [&[1, 2], &[2, 3], &[3, 4], &[4, 1]];
    let only_note = |lacking: &[i32]| {
        let notes = vec![Note::MixedRacks { lacking: lacking.to_vec() }];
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
    let plan = plan(&case.brokers, &case.partitions, u8::MAX);
    let mut arrivals: Vec<i32> = plan.changes.iter().flat_map(|change| case.arrivals(change)).collect();
    arrivals.sort_unstable();
    assert_eq!((arrivals, plan.problems), (vec![3, 4, 4, 4, 4], Vec::new()));
}

#[test]
fn the_smallest_partitions_move() {
    let mut one_topic = Case::new(2, &[&[1][..]; 4]);
    let mut four_topics = Case::new(2, &[]);
    (0..4).for_each(|_| four_topics.add_topic([vec![1]]));
    for case in [&mut one_topic, &mut four_topics] {
        case.partitions.iter_mut().zip([9, 1, 8, 2]).for_each(|(partition, size)| partition.size_bytes = size);
        assert_eq!(case.planned().lists(), [[1], [2], [1], [2]]);
    }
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
    assert_eq!(plan(&case.brokers[..2], &case.partitions, 80), Plan::default());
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
    assert_eq!(case.clone().with(2, |broker| broker.disk = room(9)).problems(), stuck(Reason::NoRoom));
    assert_eq!(case.clone().with(2, |broker| broker.disk = room(10)).problems(), []);
    case.partitions[0].has_leader = false;
    assert_eq!(case.problems(), stuck(Reason::NoLiveReplica));
}

#[test]
fn of_two_drained_replicas_the_dead_one_gets_the_last_broker() {
    let case = Case::new(3, &[&[1, 2]]).with(1, drain).with(2, drain).with(2, kill);
    assert_eq!(case.planned().lists(), [[3, 1]]);
}

#[test]
fn a_drain_comes_before_racks_and_says_so() {
    let case = Case::new(3, &[&[1, 3]]).with_racks("aab").with(3, drain);
    assert_eq!(case.planned().lists(), [[1, 2]]);
    assert_eq!(case.problems(), [(0, Unmet::Racks, Reason::TooFewRacks)]);
    let case = Case::new(4, &[&[1, 3]]).with_racks("aabb").with(3, drain).with(4, |broker| broker.disk = room(0));
    assert_eq!(case.planned().lists(), [[1, 2]]);
    assert_eq!(case.problems(), [(0, Unmet::Racks, Reason::NoRoom)]);
}

#[test]
fn racks_are_mended_and_come_before_evenness() {
    assert_eq!(Case::new(4, &[&[1, 2][..]; 6]).with_racks("aaab").planned().replica_counts(), [2, 2, 2, 6]);
    assert_eq!(Case::new(6, &[&[1, 2, 3, 4]]).with_racks("aaabbb").planned().replica_counts()[2..4], [0, 1]);
}

#[test]
fn a_disk_is_filled_to_the_limit_and_no_further() {
    let case = Case::new(2, &[&[1][..]; 10]).with(2, |broker| broker.disk = room(35));
    assert_eq!(case.planned().replica_counts(), [7, 3]);
    assert_eq!(case.copies(&plan(&case.brokers, &case.partitions, 90).changes), 5);
    assert_eq!(plan(&case.brokers, &case.partitions, 70), Plan::default());
}

#[test]
fn a_departure_gives_no_room() {
    let mut case = Case::new(2, &[&[1], &[1]]).with(1, |it| it.disk = room(0)).with(2, |it| it.disk = room(10));
    case.add_topic([vec![2], vec![2]]);
    assert_eq!(case.planned().replica_counts(), [1, 3]);
}
