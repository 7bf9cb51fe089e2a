//! Each case changes a healthy cluster, and lists the findings that it must then have: all of them, worst first.

use super::*;
use crate::doctor::finding::Subject;
use crate::doctor::snapshot::*;
use ottla_base::rng::Rng;
use ottla_client::TopicPartition;
use ottla_seed_runner::Seeds;
use std::collections::BTreeMap;
use std::time::Duration;

const GIB: u64 = 1 << 30;
const NOW_MS: i64 = 1_000_000_000;

/// A name, a change to the cluster, and the expected findings as "SEVERITY ID: part of the evidence or advice".
type Case = (&'static str, fn(&mut Snapshot), &'static [&'static str]);

fn run(cases: &[Case]) {
    for (name, change, expected) in cases {
        let mut snapshot = healthy();
        change(&mut snapshot);
        let mut findings = check(&snapshot);
        findings.sort_by_key(|it| (it.severity, it.kind.clone()));
        assert_eq!(findings.len(), expected.len(), "{name}: {findings:#?}");
        for (finding, expected) in findings.iter().zip(*expected) {
            let (head, part) = expected.split_once(": ").unwrap_or((expected, ""));
            assert_eq!(format!("{} {}", finding.severity.name(), finding.kind.id()), head, "{name}");
            assert!(finding.evidence.contains(part) || finding.advice.contains(part), "{name}: {finding:#?}");
        }
    }
}

/// Builds a cluster with three brokers, the topic `t` with one partition and 100 records, and the group `g`, which has
/// read them all.
fn healthy() -> Snapshot {
    let broker = |id| Broker {
        address: format!("b{id}:9092"),
        settings: Some(BrokerSettings { has_no_authorizer: true, ..BrokerSettings::default() }),
        ..Broker::default()
    };
    let partition =
        Partition { index: 0, leader: Leader::Broker(1), replicas: vec![1, 2, 3], isr: vec![1, 2, 3], offline: vec![] };
    let sample = Sample {
        offsets: [(t0(), Offsets { log_start: 0, last_stable: 100, high_watermark: 100 })].into(),
        committed: [("g".into(), [(t0(), 100)].into())].into(),
        has_all_coordinators: true,
        time_ms: NOW_MS,
        ..Sample::default()
    };
    Snapshot {
        tool_options: "--bootstrap-server b".into(),
        brokers: (1..=3).map(|id| (id, broker(id))).collect(),
        topics: [("t".into(), Topic { partitions: vec![partition], min_isr: Some(2), ..Topic::default() })].into(),
        reassignments: Some(BTreeMap::new()),
        visibility: Visibility { has_all_topics: true, has_all_transactional_ids: true },
        groups: [("g".into(), vec![view("Stable", "a"); 3])].into(),
        first: sample.clone(),
        second: Some(sample),
        interval: Duration::from_secs(7),
        ..Snapshot::default()
    }
}

fn t0() -> TopicPartition {
    TopicPartition::new("t", 0)
}

/// Builds a group with one member per letter. The first member owns the partition.
fn view(state: &str, members: &str) -> GroupView {
    let member = |(at, id): (usize, char)| Member {
        id: id.into(),
        client_id: id.into(),
        host: "/10.0.0.1".into(),
        assignment: Some(Vec::from_iter((at == 0).then(t0))),
    };
    GroupView {
        state: state.into(),
        members: members.chars().enumerate().map(member).collect(),
        ..GroupView::default()
    }
}

/// Helpers with which the test cases change the healthy cluster.
impl Snapshot {
    fn topic(&mut self) -> &mut Topic {
        self.topics.get_mut("t").unwrap()
    }

    fn partition(&mut self) -> &mut Partition {
        &mut self.topic().partitions[0]
    }

    fn place(&mut self, replicas: &[i32], isr: &[i32], min_isr: usize) -> &mut Self {
        let leader = isr.first().map_or(Leader::Offline, |id| Leader::Broker(*id));
        *self.partition() = Partition { index: 0, leader, replicas: replicas.into(), isr: isr.into(), offline: vec![] };
        self.topic().min_isr = Some(min_isr);
        self
    }

    fn broker(&mut self, id: i32) -> &mut Broker {
        self.brokers.get_mut(&id).unwrap()
    }

    fn fence(&mut self, id: i32) -> &mut Self {
        self.brokers.remove(&id);
        self.fenced.insert(id);
        self
    }

    fn single_node(&mut self) -> &mut Self {
        self.brokers.retain(|id, _| *id == 1);
        self.place(&[1], &[1], 1)
    }

    fn settings(&mut self) -> &mut BrokerSettings {
        self.broker(1).settings.as_mut().unwrap()
    }

    fn disk(&mut self, total_gib: u64, free_gib: u64, topic_gib: u64) {
        let volume = Some(Volume { total_bytes: total_gib * GIB, free_bytes: free_gib * GIB });
        let topic_bytes = [("small".into(), 1), ("t".into(), topic_gib * GIB)].into();
        self.broker(1).disks = vec![Disk { path: "/d".into(), volume, topic_bytes, ..Disk::default() }];
    }

    fn fail_disk(&mut self, id: i32, path: &str) -> &mut Self {
        self.broker(id).disks.push(Disk { path: path.into(), is_offline: true, ..Disk::default() });
        self
    }

    fn list_offline(&mut self, ids: &[i32]) -> &mut Self {
        self.partition().offline = ids.into();
        self
    }

    /// Gives the topic `count` partitions in the state of its first.
    fn repeat_partition(&mut self, count: i32) -> &mut Self {
        let first = self.partition().clone();
        self.topic().partitions = (0..count).map(|index| Partition { index, ..first.clone() }).collect();
        self
    }

    fn later(&mut self) -> &mut Sample {
        self.second.as_mut().unwrap()
    }

    fn both(&mut self, change: impl Fn(&mut Sample)) -> &mut Self {
        change(&mut self.first);
        change(self.later());
        self
    }

    fn commit(&mut self, first: i64, second: i64) -> &mut Self {
        self.first.committed.insert("g".into(), [(t0(), first)].into());
        self.later().committed.insert("g".into(), [(t0(), second)].into());
        self
    }

    /// Appends records between the samples.
    fn write(&mut self, count: i64) -> &mut Self {
        let log = self.later().offsets.get_mut(&t0()).unwrap();
        (log.last_stable, log.high_watermark) = (100 + count, 100 + count);
        self
    }

    /// Fills the polls as if the offsets had moved steadily from the first sample to the second.
    fn steadily(&mut self) -> &mut Self {
        let values = |it: &Sample| (it.committed["g"][&t0()], it.offsets[&t0()].high_watermark);
        let (first, last) = (values(&self.first), values(self.later()));
        self.polls = Polls::new(&self.first);
        for step in 1..=7 {
            let between = |from: i64, to: i64| from + (to - from) * step / 7;
            self.poll(1000 * step, between(first.0, last.0), between(first.1, last.1));
        }
        self
    }

    fn poll(&mut self, time_ms: i64, committed: i64, end: i64) {
        let committed = [("g".into(), [(t0(), committed)].into())].into();
        self.polls.add(Duration::from_millis(time_ms as u64), &committed, |_| Some(end));
    }

    fn aged(&mut self, committed: i64, ms: i64, is_estimate: bool) -> &mut Self {
        self.ages.insert(t0(), [(committed, Age { ms, is_estimate })].into());
        self
    }

    fn start_log_at(&mut self, offset: i64) -> &mut Self {
        self.both(|it| it.offsets.get_mut(&t0()).unwrap().log_start = offset)
    }

    fn stop_group(&mut self) -> &mut Self {
        self.groups.clear();
        self.both(|it| it.empty_groups = ["g".into()].into())
    }

    fn views(&mut self) -> &mut Vec<GroupView> {
        self.groups.get_mut("g").unwrap()
    }

    fn see(&mut self, views: &[(&str, &str)]) -> &mut Self {
        *self.views() = views.iter().map(|(state, members)| view(state, members)).collect();
        self
    }

    /// Gives producer 7 an open transaction from offset 50, which no coordinator knows.
    fn open_write(&mut self, age_s: i64) -> &mut Self {
        let write = OpenWrite { producer_id: 7, start_offset: 50, last_timestamp_ms: NOW_MS - age_s * 1000 };
        self.both(|it| {
            it.offsets.insert(t0(), Offsets { log_start: 0, last_stable: 50, high_watermark: 100 });
            it.open_writes.insert(t0(), vec![write]);
        })
    }

    /// Like `open_write`, but a coordinator knows the transaction.
    fn transaction(&mut self, state: &str, age_s: i64) -> &mut Self {
        let (id, start_ms) = ("pay; me".into(), NOW_MS - age_s * 1000);
        let transaction =
            Transaction { id, state: state.into(), start_ms, timeout_ms: 900_000, partitions: [t0()].into() };
        self.open_write(age_s).both(|it| it.transactions = [(7, transaction.clone())].into())
    }
}

#[test]
fn healthy_clusters_have_no_findings() {
    run(&[
        ("three brokers", |_| {}, &[]),
        ("one sample", |it| it.second = None, &[]),
        ("two brokers", |it| it.place(&[1, 2], &[1, 2], 1).brokers.retain(|id, _| *id < 3), &[]),
        ("one node", |it| _ = it.single_node(), &[]),
        ("one node's internal topic", |it| it.single_node().topic().is_internal = true, &[]),
        ("unknown settings", |it| it.topic().min_isr = None, &[]),
    ]);
}

#[test]
fn addresses_that_do_not_lead_to_their_broker() {
    run(&[
        (
            "no such host",
            |it| it.broker(2).fault = Some(AddressFault::Unresolved("x".into())),
            &["problem unreachable-address: b2:9092, which does not resolve"],
        ),
        (
            "only the bootstrap address works",
            |it| {
                (it.broker(1).fault, it.broker(1).responds_at) =
                    (Some(AddressFault::Silent(Duration::ZERO)), Some("localhost:1".into()))
            },
            &["problem unreachable-address: advertised.listeners of broker 1 to localhost:1"],
        ),
        (
            "the same address works at the second attempt",
            |it| {
                (it.broker(1).fault, it.broker(1).responds_at) =
                    (Some(AddressFault::Silent(Duration::ZERO)), Some("b1:9092".into()))
            },
            &["warning unresponsive-broker: second attempt"],
        ),
        (
            "paused",
            |it| it.broker(1).fault = Some(AddressFault::Silent(Duration::ZERO)),
            &["problem unresponsive-broker"],
        ),
        (
            "certificate",
            |it| it.broker(1).fault = Some(AddressFault::Rejected("x".into())),
            &["problem unreachable-address: certificate"],
        ),
        (
            "another broker",
            |it| it.broker(3).fault = Some(AddressFault::OtherBroker(1)),
            &["problem wrong-broker-at-address: leads to broker 1"],
        ),
        (
            "another cluster",
            |it| it.broker(3).fault = Some(AddressFault::OtherCluster("c".into())),
            &["problem wrong-broker-at-address"],
        ),
    ]);
}

#[test]
fn brokers_that_are_not_listed() {
    run(&[
        (
            "fenced",
            |it| _ = it.fence(3).place(&[1, 2, 3], &[1, 2], 2),
            &["problem broker-down: --drain 3` shows", "problem under-replicated: Start broker 3."],
        ),
        (
            "before Kafka 4.0",
            |it| it.fence(3).place(&[1, 2, 3], &[1, 2], 2).fenced.clear(),
            &["problem broker-down: not among the running", "problem under-replicated"],
        ),
        (
            "no controller",
            |it| it.without_controller = Some("b:1".into()),
            &["problem no-controller: The broker at b:1"],
        ),
        (
            "a dedicated controller",
            |it| it.quorum = Quorum { voter_count: 3, silent: [9].into(), ..Quorum::default() },
            &["problem controller-down: leaves 2 of 3 voters, and the cluster needs 2"],
        ),
        (
            "a combined node",
            |it| {
                it.fence(3).place(&[1, 2, 3], &[1, 2], 2).quorum =
                    Quorum { voter_count: 3, silent: [3].into(), ..Quorum::default() }
            },
            &["problem broker-down", "problem under-replicated"],
        ),
        (
            "a combined node with a new disk",
            |it| {
                let replaced = [(3, ottla_base::ids::Uuid::from_u128(1))].into();
                it.quorum = Quorum { voter_count: 3, silent: [3].into(), replaced, ..Quorum::default() };
            },
            &["problem lost-voter: --controller-id 3 --controller-directory-id AAAAAAAAAAAAAAAAAAAAAQ`"],
        ),
        ("brokers are observers", |it| it.quorum.observers = [1, 2, 3].into(), &[]),
        (
            "controllers that were not added",
            |it| (it.settings().is_controller, it.quorum.observers) = (true, [1, 2, 9].into()),
            &["warning not-a-voter: Node 1 is a controller", "warning not-a-voter: Node 9"],
        ),
        ("without replicas", |it| _ = it.fence(4), &["warning broker-down: unregister"]),
        (
            "with hidden topics",
            |it| it.fence(4).visibility.has_all_topics = false,
            &["warning broker-down: that this user can see"],
        ),
        (
            "without the listener",
            |it| (_, it.partition().leader) = (it.brokers.remove(&1), Leader::Unlisted),
            &["problem missing-listener"],
        ),
    ]);
}

#[test]
fn partitions_with_missing_replicas() {
    run(&[
        (
            "its only broker is down",
            |it| _ = it.fence(3).place(&[3], &[], 1),
            &["problem offline-partition: Start broker 3.", "problem broker-down", "warning single-replica"],
        ),
        (
            "a replica that is out of sync runs",
            |it| _ = it.fence(3).place(&[3, 1], &[], 1),
            &["problem offline-partition: --election-type unclean --topic t --partition 0", "problem broker-down"],
        ),
        ("below min ISR", |it| _ = it.place(&[1, 2, 3], &[1], 2), &["problem under-min-isr: network of brokers 2, 3"]),
        ("a reassignment", |it| it.place(&[1, 2, 3], &[1, 2], 1).reassignments = Some([(t0(), vec![3])].into()), &[]),
        (
            "a reassignment and a slow follower",
            |it| it.place(&[1, 2, 3], &[1], 1).reassignments = Some([(t0(), vec![3])].into()),
            &["problem under-replicated"],
        ),
        (
            "reassignments cannot be listed",
            |it| it.place(&[1, 2, 3], &[1, 2], 2).reassignments = None,
            &["warning under-replicated: reassignment"],
        ),
    ]);
}

#[test]
fn unsafe_settings() {
    run(&[
        ("one replica", |it| _ = it.place(&[1], &[1], 1), &["warning single-replica: factor to 3"]),
        (
            "min ISR 2 with one replica",
            |it| _ = it.place(&[1], &[1], 2),
            &["warning single-replica", "warning min-isr-too-high"],
        ),
        (
            "an internal topic",
            |it| it.place(&[1, 2], &[1, 2], 1).topic().is_internal = true,
            &[r#"warning internal-topic-replicas: "replicas":[1,2,3]"#],
        ),
        (
            "the schemas",
            |it| {
                let only =
                    Partition { index: 0, leader: Leader::Broker(2), replicas: vec![2], isr: vec![2], offline: vec![] };
                it.topics.insert("_schemas".into(), Topic { partitions: vec![only], ..Topic::default() });
            },
            &[r#"warning internal-topic-replicas: "replicas":[2,1,3]"#],
        ),
        (
            "min ISR 3 with three replicas",
            |it| it.topic().min_isr = Some(3),
            &["warning min-isr-too-high: --topic t --add-config min.insync.replicas=2"],
        ),
        (
            "min ISR 2 with two replicas",
            |it| _ = it.place(&[1, 2], &[1, 2], 2),
            &["warning min-isr-too-high: Raise the replication factor to 3"],
        ),
        (
            "min ISR 2 with two replicas, while the third broker is down",
            |it| _ = it.fence(3).place(&[1, 2], &[1, 2], 2),
            &["warning broker-down", "warning min-isr-too-high: Raise the replication factor to 3"],
        ),
        (
            "min ISR 2 with two replicas on two brokers",
            |it| it.place(&[1, 2], &[1, 2], 2).brokers.retain(|id, _| *id < 3),
            &["warning min-isr-too-high: acknowledged with one copy"],
        ),
        ("min ISR 1 with three replicas", |it| it.topic().min_isr = Some(1), &["warning min-isr-too-low"]),
        ("unclean", |it| it.topic().allows_unclean_election = true, &["warning unclean-election"]),
        ("unclean without a second replica", |it| it.single_node().topic().allows_unclean_election = true, &[]),
    ]);
}

#[test]
fn internal_topics_that_cannot_be_created() {
    fn three(it: &mut Snapshot) -> &mut Snapshot {
        it.single_node().settings().offsets_replication_factor = Some(3);
        it
    }
    run(&[
        ("offsets", |it| _ = three(it), &["problem too-few-brokers: offsets.topic.replication.factor=1"]),
        (
            "transactions",
            |it| it.single_node().settings().transactions_replication_factor = Some(3),
            &["warning too-few-brokers: min.isr=1"],
        ),
        ("the topic exists", |it| _ = three(it).topics.insert(OFFSETS_TOPIC.into(), Topic::default()), &[]),
        ("ACLs may hide the topic", |it| three(it).visibility.has_all_topics = false, &[]),
        (
            "the brokers are only down",
            |it| _ = three(it).fence(2).fence(3),
            &["warning broker-down", "warning broker-down"],
        ),
    ]);
}

#[test]
fn disks() {
    run(&[
        ("half full", |it| it.disk(1000, 500, 500), &[]),
        ("filling", |it| it.disk(1000, 100, 900), &["warning disk-filling: the largest: t (900.0 GiB), small (1 B)."]),
        ("nearly full", |it| it.disk(1000, 30, 900), &["problem disk-filling: retention.ms"]),
        ("a laptop with enough space", |it| it.disk(1000, 30, 1), &[]),
        ("filled by others", |it| it.disk(1000, 0, 1), &["problem disk-filling: outside this directory"]),
    ]);
}

#[test]
fn offline_log_directories() {
    run(&[
        (
            "without partitions",
            |it| _ = it.fail_disk(2, "/a"),
            &["problem offline-disk: /a of broker 2 is offline, so"],
        ),
        ("two of one broker", |it| _ = it.fail_disk(2, "/a").fail_disk(2, "/b"), &["problem offline-disk: /a, /b of"]),
        (
            "with a follower",
            |it| _ = it.fail_disk(3, "/a").place(&[1, 2, 3], &[1, 2], 2).list_offline(&[3]),
            &[
                "problem offline-disk: has 1 offline replica: t-0. Other brokers serve 1 partition",
                "problem under-replicated: log directory of broker 3",
            ],
        ),
        (
            "before the controller knows",
            |it| it.fail_disk(1, "/a").first.storage_errors = [(t0(), 1)].into(),
            &["problem offline-disk: t-0. It is still the leader of 1 partition"],
        ),
    ]);
}

#[test]
fn replicas_that_have_failed_alone() {
    run(&[
        (
            "the only replica",
            |it| _ = it.single_node().place(&[1], &[], 1).list_offline(&[1]),
            &[
                "problem offline-partition: Bring the offline replicas of broker 1 back",
                "problem offline-replica: Broker 1 has 1 offline replica: t-0. 1 partition cannot be written or read.",
            ],
        ),
        (
            "a follower",
            |it| _ = it.place(&[1, 2, 3], &[1, 2], 2).list_offline(&[3]),
            &["problem offline-replica: The log of broker 3 has the cause", "problem under-replicated: broker 3 back"],
        ),
        (
            "a replica that is being added",
            |it| it.place(&[1, 2, 3], &[1, 2], 1).list_offline(&[3]).reassignments = Some([(t0(), vec![3])].into()),
            &["problem offline-replica: Broker 3"],
        ),
        (
            "a leader that looks healthy in Metadata",
            |it| it.single_node().first.storage_errors = [(t0(), 1)].into(),
            &["problem offline-replica: clients get KAFKA_STORAGE_ERROR"],
        ),
        (
            "a leader that fails during the interval",
            |it| it.later().storage_errors = [(t0(), 1)].into(),
            &["problem offline-replica: Broker 1"],
        ),
        (
            "a leader that a reassignment has added during the interval",
            |it| it.place(&[1, 2], &[1, 2], 1).later().storage_errors = [(t0(), 3)].into(),
            &["problem offline-replica: Broker 3"],
        ),
        (
            "an error in both samples",
            |it| _ = it.both(|it| it.storage_errors = [(t0(), 1)].into()),
            &["problem offline-replica: has 1 offline replica"],
        ),
    ]);
}

#[test]
fn a_stopped_broker_or_a_full_disk_is_not_a_failed_disk() {
    run(&[
        (
            "stopped",
            |it| _ = it.fence(3).place(&[1, 2, 3], &[1, 2], 2).list_offline(&[3]),
            &["problem broker-down", "problem under-replicated: Start broker 3."],
        ),
        (
            "a log that cannot be created on a full disk",
            |it| it.place(&[1, 2, 3], &[2, 3], 2).list_offline(&[1]).disk(1000, 0, 900),
            &["problem offline-replica: low on disk space", "problem disk-filling", "problem under-replicated"],
        ),
        (
            "an open log that is kept out of the ISR",
            |it| {
                it.place(&[1, 2, 3], &[2, 3], 2).list_offline(&[1]).disk(1000, 0, 900);
                it.broker(1).disks[0].partitions = [t0()].into();
            },
            &["problem disk-filling", "problem under-replicated: log of broker 1 for a full or hung disk"],
        ),
    ]);
}

#[test]
fn partitions_that_miss_the_same_failed_replicas_share_a_finding() {
    fn failed<'a>(it: &'a mut Snapshot, replicas: &[i32], isr: &[i32]) -> &'a mut Snapshot {
        it.fail_disk(3, "/a").place(replicas, isr, 2).list_offline(&[3]).repeat_partition(500)
    }
    run(&[
        (
            "under-replicated",
            |it| _ = failed(it, &[1, 2, 3], &[1, 2]),
            &[
                "problem offline-disk: 500 offline replicas: t-0, t-1, t-2 and 497 more.",
                "problem under-replicated: 500",
            ],
        ),
        (
            "below min ISR",
            |it| _ = failed(it, &[1, 2, 3], &[1]),
            &["problem under-min-isr: 500 partitions have fewer", "problem offline-disk"],
        ),
        (
            "without a leader",
            |it| _ = failed(it, &[1, 2, 3], &[]),
            &["problem offline-partition: Each of the other partitions needs the same", "problem offline-disk"],
        ),
        (
            "one of them is worse",
            |it| failed(it, &[1, 2, 3], &[1, 2]).partition().isr = vec![1],
            &["problem under-min-isr: t-0 has 1 of 3", "problem offline-disk", "problem under-replicated: 499"],
        ),
    ]);
    for finding in check(failed(&mut healthy(), &[1, 2, 3], &[1, 2])) {
        assert_eq!((finding.subject.partitions.len(), finding.subject.topics), (500, vec!["t".to_owned()]));
    }
}

#[test]
fn transactions_that_a_coordinator_knows() {
    run(&[
        ("young, and nobody waits", |it| _ = it.transaction("Ongoing", 10), &[]),
        ("old", |it| _ = it.transaction("Ongoing", 120), &["warning open-transaction: --transactionalId 'pay; me'"]),
        (
            "a group waits",
            |it| _ = it.transaction("Ongoing", 10).commit(50, 50),
            &["warning open-transaction: group g waits"],
        ),
        (
            "a group waits before a transaction marker",
            |it| _ = it.transaction("Ongoing", 10).commit(49, 49),
            &["warning open-transaction: group g waits"],
        ),
        ("an empty group", |it| it.transaction("Ongoing", 10).commit(50, 50).groups.clear(), &[]),
        (
            "a new transaction began between the samples",
            |it| it.transaction("Ongoing", 120).first.transactions.get_mut(&7).unwrap().start_ms -= 1,
            &[],
        ),
        (
            "the commit has just begun",
            |it| {
                it.transaction("Ongoing", 120).later().transactions.get_mut(&7).unwrap().state = "PrepareCommit".into()
            },
            &[],
        ),
        ("no marker", |it| _ = it.transaction("PrepareCommit", 10), &["problem stuck-transaction"]),
    ]);
}

#[test]
fn only_a_transaction_that_nobody_can_own_is_to_be_aborted() {
    run(&[
        (
            "hanging",
            |it| _ = it.open_write(10),
            &["problem hanging-transaction: abort --topic t --partition 0 --start-offset 50"],
        ),
        (
            "the producer has gone on to other partitions",
            |it| _ = it.transaction("Ongoing", 10).both(|it| it.transactions.get_mut(&7).unwrap().partitions.clear()),
            &["problem hanging-transaction"],
        ),
        ("the transaction has just ended", |it| it.transaction("Ongoing", 10).later().transactions.clear(), &[]),
        ("the transaction has just begun", |it| it.open_write(10).first.open_writes.clear(), &[]),
        (
            "a coordinator is missing",
            |it| it.open_write(5000).first.has_all_coordinators = false,
            &["warning open-transaction"],
        ),
        (
            "young, with an authorizer",
            |it| it.open_write(10).settings().has_no_authorizer = false,
            &["warning open-transaction"],
        ),
        (
            "old, with an authorizer",
            |it| it.open_write(5000).settings().has_no_authorizer = false,
            &["problem hanging-transaction"],
        ),
        (
            "old, but the coordinators' topic is hidden",
            |it| (it.open_write(5000).settings().has_no_authorizer, it.visibility.has_all_topics) = (false, false),
            &["warning open-transaction"],
        ),
        (
            "old, but ids are hidden",
            |it| {
                (it.open_write(5000).settings().has_no_authorizer, it.visibility.has_all_transactional_ids) =
                    (false, false)
            },
            &["warning open-transaction"],
        ),
    ]);
}

#[test]
fn a_hanging_transaction_names_its_partition_and_the_blocked_groups() {
    let findings = check(healthy().open_write(10).commit(50, 50));
    let subjects = Vec::from_iter(findings.into_iter().map(|it| it.subject));
    assert_eq!(subjects, [Subject { groups: vec!["g".into()], ..Subject::partitions(vec![t0()]) }]);
}

#[test]
fn groups_without_progress() {
    fn with_a_busy_partition(it: &mut Snapshot) {
        let other = TopicPartition::new("t", 1);
        it.commit(40, 40).later().committed.get_mut("g").unwrap().insert(other.clone(), 5);
        it.views().iter_mut().for_each(|view| view.members[0].assignment = Some(vec![t0(), other.clone()]));
    }
    run(&[
        ("stuck", |it| _ = it.commit(40, 40), &["warning stuck-group: t-0 at offset 40, with a lag of 60"]),
        (
            "stuck for five minutes",
            |it| it.commit(40, 40).interval = Duration::from_secs(300),
            &["problem stuck-group: client a at 10.0.0.1"],
        ),
        ("slow", |it| _ = it.commit(40, 41), &[]),
        ("only a marker is left", |it| _ = it.commit(99, 99), &[]),
        (
            "retention has deleted the rest",
            |it| it.commit(40, 40).first.offsets.get_mut(&t0()).unwrap().log_start = 100,
            &["warning unread-records-deleted"],
        ),
        ("no members", |it| it.commit(40, 40).groups.clear(), &[]),
        ("the group never commits", |it| _ = it.both(|it| it.committed.get_mut("g").unwrap().clear()), &[]),
        ("a new member", |it| _ = it.commit(40, 40).see(&[("Stable", "a"), ("Stable", "b"), ("Stable", "b")]), &[]),
        ("busy with another partition", with_a_busy_partition, &[]),
        (
            "well before an open transaction",
            |it| _ = it.transaction("Ongoing", 10).commit(20, 20),
            &["warning stuck-group: lag of 30"],
        ),
    ]);
}

#[test]
fn groups_that_fall_behind() {
    fn slow(it: &mut Snapshot) -> &mut Snapshot {
        it.commit(10, 17).write(700).steadily()
    }
    run(&[
        (
            "slow",
            |it| _ = slow(it),
            &["warning lagging-group: by 6 offsets, while producers added 500. Its lag there is 783"],
        ),
        ("with a manual assignment", |it| _ = slow(it).stop_group(), &["warning lagging-group"]),
        ("stuck", |it| _ = it.commit(10, 10).write(700).steadily(), &["warning stuck-group"]),
        ("a burst after it had caught up", |it| _ = it.commit(97, 104).write(700).steadily(), &[]),
        ("a few records", |it| _ = it.commit(10, 17).write(14).steadily(), &[]),
        ("a rewind", |it| _ = it.commit(90, 10).write(700).steadily(), &[]),
        ("a restart", |it| _ = slow(it).see(&[("Stable", "a"), ("Stable", "b")]), &[]),
        ("the polls have failed", |it| slow(it).polls.ends.get_mut(&t0()).unwrap()[1..].fill(None), &[]),
        (
            "the rest is in an open transaction",
            |it| {
                it.transaction("Ongoing", 10).commit(45, 50).later().offsets.get_mut(&t0()).unwrap().high_watermark =
                    800;
                it.steadily();
            },
            &[],
        ),
    ]);
}

#[test]
fn findings_have_the_age_of_the_oldest_unread_record() {
    run(&[
        ("known", |it| _ = it.commit(40, 40).aged(40, 200_000, false), &["warning stuck-group: has waited 3 min."]),
        (
            "estimated",
            |it| _ = it.commit(40, 40).write(5).stop_group().aged(40, 90_000, true),
            &["warning stopped-group: By its timestamp, the oldest unread record is about 90 s old."],
        ),
        ("only aborted records follow", |it| _ = it.commit(40, 40).aged(40, 0, false), &[]),
        ("the same without members", |it| _ = it.commit(40, 40).write(5).stop_group().aged(40, 0, false), &[]),
    ]);
    assert_eq!(positions_without_age(healthy().commit(40, 40)), [(t0(), 40)]);
    assert_eq!(positions_without_age(healthy().commit(40, 40).aged(40, 5, false)), []);
}

/// Watches a consumer as the command does. A record is written each millisecond. The consumer begins `lag` records
/// behind, reads `percent` of that rate, and commits every `period_ms`, the first time at `phase_ms`.
fn watched(lag: i64, percent: i64, period_ms: i64, phase_ms: i64) -> Snapshot {
    const START: i64 = 10_000_000;
    const STEP_MS: i64 = 250;
    let committed = |ms: i64| {
        let commit_ms = ms - (ms - phase_ms).rem_euclid(period_ms);
        (START - lag + commit_ms * percent / 100).min(START + commit_ms)
    };
    let log = |ms: i64| Offsets { log_start: 0, last_stable: START + ms, high_watermark: START + ms };
    let mut snapshot = healthy();
    snapshot.commit(committed(0), committed(7000)).first.offsets.insert(t0(), log(0));
    snapshot.later().offsets.insert(t0(), log(7000));
    snapshot.polls = Polls::new(&snapshot.first);
    for ms in (1..=85).map(|step| step * STEP_MS) {
        if ms <= 7000 || awaits_commit(&snapshot) {
            snapshot.poll(ms, committed(ms), START + ms);
        }
    }
    snapshot
}

#[test]
fn a_slow_consumer_of_few_records_is_undecided() {
    let mut snapshot = healthy();
    snapshot.commit(10, 17).write(14).steadily();
    assert_eq!((check(&snapshot).len(), undecided_groups(&snapshot)), (0, vec!["g"]));
}

#[test]
fn a_slow_consumer_that_commits_rarely_never_passes_as_healthy() {
    for period_ms in [8000, 15_000, 60_000] {
        for phase_ms in (0..period_ms).step_by(500) {
            let snapshot = watched(1_000_000, 50, period_ms, phase_ms);
            let mentions = check(&snapshot).len() + undecided_groups(&snapshot).len();
            assert_eq!(mentions, 1, "every {period_ms} ms from {phase_ms}");
        }
    }
}

#[test]
fn no_verdict_depends_on_the_phase_of_commits() {
    Seeds::at_least(100).run(|seed| {
        let mut rng = Rng::from_seed(seed);
        let mut among = |low: i64, high: i64| low + rng.below((high - low + 1) as u64) as i64;
        let period_ms = [100, 1000, 5000, 7000, among(50, 7000)][among(0, 4) as usize];
        let lag = among(20_000, 1_000_000);
        let consumers: [(i64, i64, &[&str]); 8] = [
            (0, 100, &[]),
            (lag, 100, &[]),
            (lag, 95, &[]),
            (lag, among(95, 300), &[]),
            (lag, among(1, 70), &["lagging-group"]),
            (lag, among(70, 89), &["lagging-group"]),
            (lag, 89, &["lagging-group"]),
            (lag, 0, &["stuck-group"]),
        ];
        for (lag, percent, expected) in consumers {
            for phase_ms in [0, 1, among(0, period_ms), among(0, period_ms), among(0, period_ms)] {
                let snapshot = watched(lag, percent, period_ms, phase_ms);
                let findings = check(&snapshot);
                let found = Vec::from_iter(findings.iter().map(|it| it.kind.id()));
                if found != expected || !undecided_groups(&snapshot).is_empty() {
                    return Err(format!(
                        "{found:?} for {lag} behind at {percent} %, every {period_ms} ms from {phase_ms}"
                    ));
                }
            }
        }
        Ok(())
    });
}

#[test]
fn groups_that_have_stopped() {
    run(&[
        ("the topic grows", |it| _ = it.commit(40, 40).write(5).stop_group(), &["warning stopped-group: is 65."]),
        ("an old broker", |it| _ = it.commit(40, 40).write(5).see(&[("Empty", "")]), &["warning stopped-group"]),
        ("the topic is idle", |it| _ = it.commit(40, 40).stop_group(), &[]),
        ("it had read everything", |it| _ = it.commit(99, 99).write(5).stop_group(), &[]),
        ("a manual assignment", |it| _ = it.commit(40, 100).write(5).stop_group(), &[]),
        ("a member has joined", |it| it.commit(40, 40).write(5).stop_group().later().empty_groups.clear(), &[]),
        ("the members are unknown", |it| it.commit(40, 40).write(5).groups.clear(), &[]),
    ]);
    let mut snapshot = healthy();
    snapshot.commit(40, 40).write(5).stop_group().simple_groups.insert("g".into());
    assert_eq!((check(&snapshot).len(), undecided_groups(&snapshot)), (0, vec!["g"]));
    snapshot.interval = Duration::from_secs(70);
    assert_eq!((check(&snapshot).len(), undecided_groups(&snapshot)), (1, vec![]));
}

#[test]
fn committed_offsets_outside_the_log() {
    fn unsubscribed(it: &mut Snapshot) {
        let views = it.commit(40, 40).start_log_at(70).views();
        views.iter_mut().for_each(|view| view.members[0].assignment = Some(vec![TopicPartition::new("other", 0)]));
    }
    run(&[
        (
            "deleted",
            |it| _ = it.commit(40, 40).start_log_at(70).stop_group(),
            &["warning unread-records-deleted: 30 offsets in total: t-0 (committed 40, log starts at 70)"],
        ),
        ("only a marker is deleted", |it| _ = it.commit(99, 99).start_log_at(100), &[]),
        ("read, and committed later", |it| _ = it.commit(40, 100).start_log_at(70), &[]),
        ("compacted", |it| it.commit(40, 40).start_log_at(70).stop_group().topic().is_only_compacted = true, &[]),
        ("a topic that the group has left", unsubscribed, &[]),
        ("past the end", |it| _ = it.commit(200, 200), &["warning offset-past-end: committed 200, log ends at 100"]),
        ("commits that are newer than the end offsets", |it| _ = it.commit(105, 205).write(100), &[]),
    ]);
}

#[test]
fn kafka_streams_is_stuck_only_after_its_commit_interval() {
    let mut snapshot = healthy();
    snapshot.commit(40, 40).views().iter_mut().for_each(|view| view.assignor = "stream".into());
    assert_eq!((check(&snapshot).len(), undecided_groups(&snapshot)), (0, vec!["g"]));
    snapshot.interval = Duration::from_secs(70);
    assert_eq!((check(&snapshot).len(), undecided_groups(&snapshot)), (1, vec![]));
}

#[test]
fn a_connector_falls_behind_only_after_its_commit_interval() {
    let mut snapshot = healthy();
    let views = snapshot.commit(10, 17).write(700).steadily().views();
    views.iter_mut().for_each(|view| view.members[0].client_id = "connector-consumer-s3-0".into());
    assert_eq!((check(&snapshot).len(), undecided_groups(&snapshot)), (0, vec!["g"]));
    snapshot.interval = Duration::from_secs(70);
    assert_eq!((check(&snapshot).len(), undecided_groups(&snapshot)), (1, vec![]));
}

#[test]
fn groups_that_rebalance() {
    run(&[
        (
            "all the time",
            |it| _ = it.see(&[("PreparingRebalance", "a"), ("CompletingRebalance", "a")]),
            &["warning rebalancing-group"],
        ),
        ("seen once", |it| _ = it.see(&[("PreparingRebalance", "a")]), &[]),
        (
            "in a loop",
            |it| _ = it.see(&[("Stable", "a"), ("Empty", ""), ("Stable", "b"), ("Stable", "c")]),
            &["warning rebalancing-group: at least 2"],
        ),
        (
            "one restart",
            |it| _ = it.see(&[("Stable", "a"), ("Empty", ""), ("CompletingRebalance", "b"), ("Stable", "b")]),
            &[],
        ),
        ("scaling up", |it| _ = it.see(&[("Stable", "a"), ("Stable", "ab"), ("Stable", "abc")]), &[]),
        (
            "new epochs",
            |it| it.views().iter_mut().zip(1..).for_each(|(view, epoch)| view.epoch = Some(epoch)),
            &["warning rebalancing-group"],
        ),
    ]);
}

#[test]
fn idle_members() {
    run(&[
        (
            "more members than partitions",
            |it| _ = it.see(&[("Stable", "ab")]),
            &["warning idle-member: Nothing is assigned to client b at 10.0.0.1."],
        ),
        (
            "no topic",
            |it| it.see(&[("Stable", "a")]).views()[0].members[0].assignment = Some(vec![]),
            &["warning idle-member: exist"],
        ),
        ("during a rebalance", |it| _ = it.see(&[("Reconciling", "ab")]), &[]),
        ("the member is not a consumer", |it| it.see(&[("Stable", "ab")]).views()[0].members[1].assignment = None, &[]),
        ("a standby of Kafka Streams", |it| it.see(&[("Stable", "ab")]).views()[0].assignor = "stream".into(), &[]),
    ]);
}

#[test]
fn only_candidates_cost_a_second_sample() {
    let cases: [(fn(&mut Snapshot), bool); 8] = [
        (|_| {}, false),
        (|it| _ = it.commit(99, 99), false),
        (|it| it.commit(40, 40).groups.clear(), true),
        (|it| _ = it.commit(40, 40).start_log_at(100), true),
        (|it| _ = it.commit(200, 200), true),
        (|it| _ = it.commit(40, 40), true),
        (|it| _ = it.open_write(1), true),
        (|it| _ = it.see(&[("Reconciling", "a")]), true),
    ];
    for (number, (change, expected)) in cases.into_iter().enumerate() {
        let mut snapshot = healthy();
        change(&mut snapshot);
        assert_eq!(needs_second_sample(&snapshot), expected, "case {number}");
    }
}
