//! Each case changes a healthy cluster, and lists a part of each reason why node 1 then cannot stop.

use super::decision::obstacles;
use crate::doctor::observation::{BrokerView, Observation, Reassignment, Unknown};
use crate::doctor::snapshot::{Disk, Leader, Partition, Topic, Volume};
use ottla_client::TopicPartition;
use ottla_client::admin::quorum::{QuorumState, ReplicaState};
use ottla_protocol::messages::BrokerId;
use std::collections::BTreeSet;

const START_MS: i64 = 1_000_000;
const END_MS: i64 = START_MS + 2_000;
const MIB: u64 = 1 << 20;
/// A volume of this size has the smallest default margin, 4 MiB, and accepts records again from 6 MiB on.
const TOTAL_BYTES: u64 = 100 * MIB;

#[track_caller]
fn check(seen: &Observation, expected: &[&str]) {
    let found = Vec::from_iter(obstacles(seen, &BTreeSet::new()).unwrap().iter().map(ToString::to_string));
    let is_expected = found.len() == expected.len() && found.iter().zip(expected).all(|(it, part)| it.contains(part));
    assert!(is_expected, "{found:#?}");
}

fn unknown(seen: &Observation) -> Unknown {
    obstacles(seen, &BTreeSet::new()).unwrap_err()
}

fn t0() -> TopicPartition {
    TopicPartition::new("t", 0)
}

/// Builds the brokers 1 to 4 with these voters. `t-0` is on 1, 2 and 3, and needs two replicas in sync.
fn cluster(voters: &[i32]) -> Observation {
    let quorum = |now_ms| {
        let replica = |id| {
            let replica = ReplicaState::default().with_replica_id(BrokerId(id));
            replica.with_last_fetch_timestamp(now_ms).with_last_caught_up_timestamp(now_ms)
        };
        QuorumState::default()
            .with_current_voters(voters.iter().copied().map(replica).collect())
            .with_observers((1..=4).filter(|id| !voters.contains(id)).map(replica).collect())
    };
    let brokers = (1..=4).map(|id| (id, Ok(BrokerView::default()))).collect();
    let seen = Observation { node: 1, quorum: [START_MS, END_MS].map(quorum), brokers, ..Observation::default() };
    seen.place(&[1, 2, 3], &[1, 2, 3], 2)
}

fn disk(path: &str, free_bytes: u64) -> Disk {
    Disk { path: path.into(), volume: Some(Volume { total_bytes: TOTAL_BYTES, free_bytes }), ..Disk::default() }
}

fn dedicated() -> Observation {
    cluster(&[7, 8, 9])
}

impl Observation {
    fn place(mut self, replicas: &[i32], isr: &[i32], min_isr: usize) -> Self {
        let leader = isr.first().map_or(Leader::Offline, |id| Leader::Broker(*id));
        let partition = Partition { index: 0, leader, replicas: replicas.into(), isr: isr.into(), offline: vec![] };
        let topic = Topic { partitions: vec![partition], min_isr: Some(min_isr), ..Topic::default() };
        for (id, view) in &mut self.brokers {
            let partitions = BTreeSet::from_iter(replicas.contains(id).then(t0));
            let disks = vec![Disk { partitions, ..disk("/data", TOTAL_BYTES) }];
            *view = Ok(BrokerView { topics: [("t".into(), topic.clone())].into(), disks, ..BrokerView::default() });
        }
        self
    }

    /// Asks about a node without replicas.
    fn of_node(mut self, id: i32) -> Self {
        self.node = id;
        self.brokers.values_mut().flatten().for_each(|view| view.topics.clear());
        self
    }

    fn in_view(mut self, id: i32, change: impl FnOnce(&mut BrokerView)) -> Self {
        change(self.brokers.get_mut(&id).unwrap().as_mut().unwrap());
        self
    }

    fn in_topic(self, id: i32, change: impl FnOnce(&mut Topic)) -> Self {
        self.in_view(id, |view| change(view.topics.get_mut("t").unwrap()))
    }

    fn with_free_bytes(self, id: i32, free_bytes: u64) -> Self {
        self.in_view(id, |view| view.disks[0].volume = Some(Volume { total_bytes: TOTAL_BYTES, free_bytes }))
    }

    fn rename_topic(mut self, name: &str) -> Self {
        for view in self.brokers.values_mut().flatten() {
            let topic = view.topics.remove("t").unwrap();
            view.topics.insert(name.into(), topic);
            if view.disks[0].partitions.remove(&t0()) {
                view.disks[0].partitions.insert(TopicPartition::new(name, 0));
            }
        }
        self
    }

    fn caught_up(mut self, id: i32, time_ms: i64) -> Self {
        let QuorumState { current_voters, observers, .. } = &mut self.quorum[1];
        let replica = current_voters.iter_mut().chain(observers).find(|it| it.replica_id.0 == id).unwrap();
        replica.last_caught_up_timestamp = time_ms;
        self
    }

    fn unreachable(mut self, id: i32) -> Self {
        self.brokers.insert(id, Err("it is silent".into()));
        self
    }

    fn fence(mut self, id: i32) -> Self {
        self.brokers.remove(&id);
        self.fenced.insert(id);
        self.caught_up(id, -1)
    }

    fn reassign(mut self, adding: &[i32], removing: &[i32]) -> Self {
        self.reassignments.insert(t0(), Reassignment { adding: adding.into(), removing: removing.into() });
        self
    }
}

#[test]
fn any_node_of_a_healthy_cluster_can_stop() {
    for seen in [cluster(&[1, 2, 3]), dedicated(), dedicated().of_node(7), dedicated().of_node(4)] {
        check(&seen, &[]);
    }
}

#[test]
fn a_partition_needs_min_isr_without_the_node() {
    let waits_for_3 = "below min.insync.replicas, and reject writes with acks=all: t-0. The replicas on these brokers \
                       cannot be written, or are not in sync: 3.";
    check(&dedicated().place(&[1, 2, 3], &[1, 2], 2), &[waits_for_3]);
    check(&dedicated().place(&[1, 2, 3], &[1, 2], 2).fence(3), &[waits_for_3, "because it is fenced"]);
    check(&dedicated().place(&[1, 2, 3], &[1, 2], 1), &[]);
    check(&dedicated().place(&[1, 2, 3], &[1], 1), &["have no leader"]);
    check(&dedicated().place(&[1, 2, 3], &[2, 3], 2), &[]);
    check(&dedicated().place(&[1, 2, 3], &[2, 3], 2).fence(1), &[]);
}

#[test]
fn a_partition_that_is_already_unavailable_may_need_the_node() {
    check(&dedicated().place(&[1, 2, 3], &[2], 2), &["below min.insync.replicas"]);
    // The node may be the only eligible leader replica.
    check(&dedicated().place(&[1, 2, 3], &[], 2), &["have no leader"]);
    let leaderless = dedicated().place(&[1, 2], &[2], 1).in_topic(2, |it| it.partitions[0].leader = Leader::Offline);
    check(&leaderless, &["have no leader"]);
}

#[test]
fn too_few_replicas_are_an_obstacle_unless_the_topic_is_allowed() {
    for (replicas, min_isr) in [(&[1][..], 1), (&[1], 2), (&[1, 2], 2), (&[1, 2, 3], 3), (&[1, 2, 3], 5)] {
        let seen = dedicated().place(replicas, replicas, min_isr);
        check(&seen, &["Waiting does not help"]);
        assert_eq!(obstacles(&seen, &["t".into()].into()), Ok(vec![]));
        assert_ne!(obstacles(&seen, &["other".into()].into()), Ok(vec![]));
    }
}

#[test]
fn a_broker_that_was_just_killed_does_not_count_although_it_is_in_the_isr() {
    check(&dedicated().unreachable(3), &["not in sync: 3", "Broker 3 does not count, because it is silent"]);
    // Its last fetch was processed after its death.
    let killed = cluster(&[1, 2, 3]).unreachable(3).caught_up(3, START_MS + 400);
    check(&killed, &["would have 1 of 3 voters, and needs 2", "not in sync: 3", "Broker 3"]);
    check(&dedicated().unreachable(4), &[]);
}

#[test]
fn a_broker_that_has_just_come_back_counts_only_when_every_view_agrees() {
    check(&dedicated().caught_up(3, -1), &["not in sync: 3", "not up to date"]);
    check(&dedicated().in_view(3, |it| it.disks[0].partitions.clear()), &["not in sync: 3"]);
    for id in 1..=4 {
        check(&dedicated().in_topic(id, |it| it.partitions[0].isr = vec![1, 2]), &["not in sync: 3"]);
        check(&dedicated().in_topic(id, |it| it.partitions[0].offline = vec![3]), &["not in sync: 3"]);
        check(&dedicated().in_topic(id, |it| it.min_isr = Some(3)), &["Waiting does not help"]);
    }
}

#[test]
fn a_replica_on_a_full_disk_does_not_count_although_it_is_in_the_isr() {
    let full = "Log directory /data of broker 3 is full: it has 2.0 MiB free, and user topics need 6.0 MiB. Free disk";
    check(&dedicated().with_free_bytes(3, 2 * MIB), &["not in sync: 3", full]);
    // Above the margin, a directory that has been full still rejects records.
    check(&dedicated().with_free_bytes(3, 6 * MIB - 1), &["not in sync: 3", "is full"]);
    check(&dedicated().with_free_bytes(3, 6 * MIB), &[]);
    let moving = dedicated().place(&[1, 2, 3, 4], &[1, 2, 3], 2).reassign(&[4], &[3]);
    check(&moving.with_free_bytes(4, 0), &["reassignment ends", "/data of broker 4 is full"]);
}

#[test]
fn a_full_disk_is_no_obstacle_unless_its_replica_is_needed() {
    check(&dedicated().with_free_bytes(1, 0).with_free_bytes(4, 0), &[]);
    check(&dedicated().place(&[1, 2, 3], &[1, 2, 3], 1).with_free_bytes(3, 0), &[]);
    check(&dedicated().in_view(3, |it| it.disks.push(disk("/other", 0))), &[]);
}

#[test]
fn the_brokers_own_margin_applies_and_internal_topics_may_use_it() {
    let with_margin = |bytes| dedicated().in_view(3, |it| it.settings.margin_bytes = Some(bytes));
    check(&with_margin(MIB).with_free_bytes(3, 2 * MIB), &[]);
    check(&with_margin(20 * MIB).with_free_bytes(3, 20 * MIB), &["not in sync: 3", "user topics need 30.0 MiB"]);
    check(&with_margin(0).with_free_bytes(3, 0), &["not in sync: 3", "user topics need 1.0 MiB"]);
    let offsets = || dedicated().rename_topic("__consumer_offsets");
    check(&offsets().with_free_bytes(3, 2 * MIB), &[]);
    check(&offsets().with_free_bytes(3, 0), &["not in sync: 3", "internal topics need 1.0 MiB"]);
}

#[test]
fn a_node_that_cannot_write_its_metadata_log_counts_neither_as_a_voter_nor_as_a_broker() {
    let with_metadata = |configured: &str, free_bytes| {
        cluster(&[1, 2, 3]).in_view(3, |it| {
            it.disks.push(disk("/var/metadata", free_bytes));
            it.settings.metadata_dir = Some(configured.into());
        })
    };
    let full = "/var/metadata of broker 3 is full: it has 0 B free, and the metadata log needs 1.0 MiB";
    for configured in ["/var/metadata", "/var/metadata/", "./metadata"] {
        check(&with_metadata(configured, 0), &["out of disk space: 3.", "not in sync: 3", full]);
    }
    check(&with_metadata("/var/metadata", 2 * MIB), &[]);
    check(&with_metadata("/data", 0), &[]);
}

#[test]
fn an_offline_directory_is_named() {
    let offline = Disk { path: "/data".into(), is_offline: true, ..Disk::default() };
    let seen = dedicated().in_view(3, |it| it.disks = vec![offline]);
    check(&seen, &["not in sync: 3", "Log directory /data of broker 3 is offline. Repair"]);
}

#[test]
fn unknown_free_space_gives_no_verdict_only_if_it_matters() {
    let unmeasured = |seen: Observation, id| seen.in_view(id, |it| it.disks[0].volume = None);
    assert_eq!(unknown(&unmeasured(dedicated(), 3)), Unknown::NoFreeSpace { broker: 3, path: "/data".into() });
    check(&unmeasured(dedicated(), 1), &[]);
    check(&unmeasured(dedicated().place(&[1, 2, 3], &[1, 2, 3], 1), 3), &[]);
    check(&unmeasured(dedicated().place(&[1, 2, 3], &[1, 3], 2), 3), &["not in sync: 2."]);
}

#[test]
fn a_reassignment_must_be_safe_both_now_and_after_its_end() {
    let moving = |replicas: &[i32], isr: &[i32], min_isr| dedicated().place(replicas, isr, min_isr);
    check(&moving(&[1, 2, 3, 4], &[1, 2, 3], 2).reassign(&[4], &[3]), &[]);
    check(&moving(&[1, 2, 3, 4], &[1, 2, 3], 2).reassign(&[4], &[2, 3]), &["reassignment ends"]);
    check(&moving(&[1, 2, 3, 4], &[1, 2], 2).reassign(&[4], &[3]), &["not in sync: 3, 4"]);
    check(&moving(&[2, 1], &[2], 1).reassign(&[1], &[2]), &["have no leader: t-0. That happens"]);
    check(&moving(&[1, 2], &[1], 1).reassign(&[2], &[1]), &["not in sync: 2"]);
    check(&moving(&[1, 2, 3, 4], &[1, 2, 3], 2).reassign(&[4], &[1]).unreachable(4), &[]);
}

#[test]
fn the_quorum_needs_a_majority_without_the_node() {
    check(&cluster(&[1]), &["0 of 1 voter, and needs 1. Only a quorum of three"]);
    check(&cluster(&[1, 2]), &["1 of 2 voters, and needs 2. Only a quorum of three"]);
    let without_9 = || dedicated().caught_up(9, START_MS);
    check(&without_9().of_node(7), &["down, lagging or out of disk space: 9."]);
    check(&without_9().of_node(9), &[]);
    check(&without_9(), &[]);
    check(&without_9().caught_up(8, START_MS), &["down, lagging or out of disk space: 8, 9."]);
    check(&cluster(&[5, 6, 7, 8, 9]).caught_up(9, -1).of_node(7), &[]);
    check(&cluster(&[6, 7, 8, 9]).caught_up(9, -1).of_node(7), &["2 of 4 voters, and needs 3"]);
}

#[test]
fn a_replaced_node_counts_as_a_broker_but_not_as_a_voter() {
    let mut seen = cluster(&[1, 2, 3]);
    let observer = seen.quorum[1].current_voters[2].clone();
    seen.quorum[1].observers.push(observer);
    check(&seen.caught_up(3, -1), &["These voters are down, lagging or out of disk space: 3."]);
}

#[test]
fn partial_knowledge_gives_no_verdict() {
    let mut elected = dedicated();
    elected.quorum[1].leader_epoch += 1;
    assert_eq!(unknown(&elected), Unknown::Election);
    assert_eq!(unknown(&dedicated().of_node(5)), Unknown::NoSuchNode);
    assert_eq!(unknown(&(1..=4).fold(dedicated(), |it, id| it.caught_up(id, START_MS))), Unknown::NoView);
    assert_eq!(unknown(&dedicated().unreachable(1)), Unknown::NodeUnread("it is silent".into()));
    assert_eq!(unknown(&dedicated().in_topic(2, |it| it.min_isr = None)), Unknown::NoMinIsr("t".into()));
    let hidden = TopicPartition::new("hidden", 0);
    assert_eq!(
        unknown(&dedicated().in_view(1, |it| it.disks[0].partitions.extend([hidden.clone()]))),
        Unknown::UnlistedLog(hidden)
    );
}
