//! Tests each rule with a client that makes the mistake, and with the most similar correct client. Node 0 is the group
//! coordinator, and node 1 the partition leader.

use crate::*;
use std::net::{IpAddr, Ipv4Addr};

const LOCAL: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);
const COORDINATOR: usize = 0;
const LEADER: usize = 1;

struct Cluster {
    nodes: [Observations; 2],
    now_ms: i64,
    /// The topics, and whether each has records.
    logs: Vec<(&'static str, bool)>,
    connections: u64,
    topic_id: u128,
}

struct Connection {
    node: usize,
    number: u64,
    client: Client,
    watch: Watch,
}

fn partition() -> TopicPartition {
    TopicPartition::new("orders", 0)
}

impl Cluster {
    fn new() -> Cluster {
        Cluster {
            nodes: [0, 1].map(|id| Observations::new(id, 0)),
            now_ms: 1,
            logs: Vec::new(),
            connections: 0,
            topic_id: 1,
        }
    }

    fn connect(&mut self, node: usize, client_id: &str) -> Connection {
        self.connections += 1;
        let client = Client { address: LOCAL, id: client_id.to_owned(), software: Some("librdkafka".into()) };
        Connection { node, number: self.connections, client, watch: Watch::default() }
    }

    fn see(&mut self, on: &Connection, event: Event<'_>) {
        self.nodes[on.node].record(&on.client, on.number, event, self.now_ms);
    }

    /// Simulates a fetch from a partition whose high watermark is 10.
    fn fetch(&mut self, on: &mut Connection, offset: i64, last_stable_offset: i64) {
        let has_records = offset < last_stable_offset;
        let fetched = Fetched {
            topic: "orders",
            topic_id: self.topic_id,
            index: 0,
            offset,
            has_records,
            is_read_committed: true,
            last_stable_offset,
            high_watermark: 10,
        };
        let (node, now_ms) = (&mut self.nodes[on.node], self.now_ms);
        on.watch.on_fetched(&fetched, now_ms, |_| Some(7), |event| node.record(&on.client, on.number, event, now_ms));
    }

    fn produce(&mut self, on: &mut Connection, acks: i16, producer_id: i64, transactional_id: Option<&str>) {
        let produced = Produced { topic: "orders", topic_id: 1, acks, producer_id, transactional_id, records: 1 };
        let (node, now_ms) = (&mut self.nodes[on.node], self.now_ms);
        on.watch.on_produced(&produced, |event| node.record(&on.client, on.number, event, now_ms));
    }

    fn member(&mut self, on: &Connection, event: MemberEvent<'_>) {
        self.see(on, Event::Member { group: "billing", member_id: &on.client.id, event });
    }

    fn begin_join(&mut self, on: &Connection, is_classic: bool) {
        let join = Join { is_classic, session_timeout_ms: 45_000, rebalance_timeout_ms: 300_000, ..Join::default() };
        self.member(on, MemberEvent::Joining(join));
    }

    fn join(&mut self, on: &Connection, is_classic: bool, epoch: i32, partitions: usize) {
        self.begin_join(on, is_classic);
        if is_classic {
            self.member(on, MemberEvent::Joined { member_id: &on.client.id, generation: epoch });
        }
        self.member(on, MemberEvent::Accepted { epoch, partitions: Some(partitions) });
    }

    fn heartbeat(&mut self, on: &Connection, epoch: i32) {
        self.member(on, MemberEvent::Accepted { epoch, partitions: None });
    }

    fn look_up_offset(&mut self, on: &Connection, offset: Option<i64>) {
        self.see(on, Event::GotCommittedOffsets { group: "billing", offsets: vec![(partition(), offset)] });
    }

    /// Returns both nodes' snapshots after a JSON round trip, as if sent between nodes.
    fn snapshots(&mut self) -> [Observations; 2] {
        self.nodes.each_mut().map(|node| {
            let json = serde_json::to_string(&node.snapshot(self.logs.iter().copied(), self.now_ms)).unwrap();
            serde_json::from_str(&json).unwrap()
        })
    }

    fn texts(&mut self) -> Vec<String> {
        diagnose(&self.snapshots(), Coverage::AllBrokers).iter().map(ToString::to_string).collect()
    }

    #[track_caller]
    fn has(&mut self, id: &str, words: &[&str]) {
        let texts = self.texts();
        assert!(texts.len() == 1 && texts[0].starts_with(id), "{texts:#?}");
        assert!(words.iter().all(|words| texts[0].contains(words)), "{texts:#?}");
    }

    #[track_caller]
    fn has_none(&mut self) {
        assert_eq!(self.texts(), [""; 0]);
    }
}

#[test]
fn a_start_at_the_end_is_reported_only_without_a_committed_offset_and_with_skipped_records() {
    for (committed, records, first_fetch, is_reported) in
        [(None, 10, 10, true), (Some(10), 10, 10, false), (None, 0, 10, false), (None, 10, 0, false)]
    {
        let mut cluster = Cluster::new();
        let [group, mut reader] = [COORDINATOR, LEADER].map(|node| cluster.connect(node, "app"));
        cluster.look_up_offset(&group, committed);
        cluster.see(&reader, Event::GotEndOffset { partition: partition(), offset: 10, records });
        cluster.fetch(&mut reader, first_fetch, 10);
        // A consumer that has caught up asks for the end to know its lag.
        cluster.see(&reader, Event::GotEndOffset { partition: partition(), offset: 10, records });
        cluster.fetch(&mut reader, 10, 10);
        match is_reported {
            true => cluster.has("started-at-end", &["Group \"billing\"", "skipped 10 records in 1 partition"]),
            false => cluster.has_none(),
        }
    }
}

#[test]
fn an_offset_that_is_delivered_five_times_is_reported_until_a_commit_passes_it() {
    for restarts in [false, true] {
        let mut cluster = Cluster::new();
        let [group, mut reader] = [COORDINATOR, LEADER].map(|node| cluster.connect(node, "app"));
        cluster.join(&group, true, 1, 1);
        for round in 0..5 {
            cluster.has_none();
            if restarts || round == 0 {
                cluster.look_up_offset(&group, Some(3));
                reader = cluster.connect(LEADER, "app");
            }
            cluster.fetch(&mut reader, 3, 10);
            cluster.fetch(&mut reader, 10, 10);
        }
        cluster.has("stuck-at-offset", &["offset 3 of orders-0 5 times", if restarts { "restarts" } else { "seeks" }]);
        cluster.nodes[COORDINATOR].note_commit("billing", partition(), 4);
        cluster.has_none();
    }
}

#[test]
fn a_member_that_reconnects_at_each_seek_is_stuck_only_at_its_committed_offset() {
    let mut cluster = Cluster::new();
    let group = cluster.connect(COORDINATOR, "app");
    cluster.join(&group, true, 1, 1);
    cluster.look_up_offset(&group, Some(3));
    for offset in [5, 3] {
        for _ in 0..6 {
            cluster.has_none();
            let mut reader = cluster.connect(LEADER, "app");
            cluster.fetch(&mut reader, offset, 10);
        }
    }
    cluster.has("stuck-at-offset", &["offset 3 of orders-0 6 times", "seeks"]);
}

#[test]
fn a_restart_after_a_commit_skips_nothing_and_a_new_topic_has_new_records() {
    let mut cluster = Cluster::new();
    let group = cluster.connect(COORDINATOR, "app");
    cluster.join(&group, true, 1, 1);
    for topic_id in 0..6 {
        let mut reader = cluster.connect(LEADER, "app");
        cluster.topic_id = topic_id;
        cluster.look_up_offset(&group, None);
        cluster.fetch(&mut reader, 0, 10);
    }
    cluster.has_none();
    let mut reader = cluster.connect(LEADER, "app");
    cluster.look_up_offset(&group, Some(10));
    cluster.see(&reader, Event::GotEndOffset { partition: partition(), offset: 10, records: 10 });
    cluster.fetch(&mut reader, 10, 10);
    cluster.has_none();
}

#[test]
fn many_readers_and_a_lag_monitor_are_not_stuck() {
    let mut cluster = Cluster::new();
    let monitor = cluster.connect(COORDINATOR, "rdkafka");
    for _ in 0..10 {
        cluster.look_up_offset(&monitor, Some(0));
        let mut reader = cluster.connect(LEADER, "rdkafka");
        cluster.fetch(&mut reader, 0, 10);
    }
    cluster.has_none();
}

#[test]
fn a_transaction_is_reported_after_three_seconds_and_until_it_ends() {
    let mut cluster = Cluster::new();
    let [mut writer, mut reader] = ["payer", "app"].map(|id| cluster.connect(LEADER, id));
    cluster.produce(&mut writer, -1, 7, Some("payments"));
    for _ in 0..3 {
        cluster.fetch(&mut reader, 4, 4);
        cluster.has_none();
        cluster.now_ms += 1_000;
    }
    for waited in ["3 s", "4 s"] {
        cluster.fetch(&mut reader, 4, 4);
        cluster.has("open-transaction", &["\"payments\" is open at offset 4 of orders-0", waited, "6 records"]);
        cluster.now_ms += 1_000;
    }
    cluster.nodes[LEADER].note_ended_transactions(|_| Some(10));
    cluster.has("open-transaction", &["was open", "It ended only after"]);
    let mut another = cluster.connect(LEADER, "app");
    cluster.fetch(&mut another, 4, 10);
    cluster.has_none();
}

#[test]
fn a_member_without_a_connection_is_reported_when_another_waits_for_it() {
    for (is_classic, leaves) in [(true, false), (false, false), (true, true), (false, true)] {
        let mut cluster = Cluster::new();
        let [old, new] = ["old", "new"].map(|id| cluster.connect(COORDINATOR, id));
        cluster.join(&old, is_classic, 1, 1);
        if leaves {
            cluster.member(&old, MemberEvent::Left { instance_id: None, reason: None });
        }
        cluster.see(&old, Event::MemberDisconnected);
        cluster.now_ms += 5_000;
        cluster.has_none();
        cluster.begin_join(&new, is_classic);
        cluster.now_ms += 10_000;
        if leaves {
            cluster.has_none();
            continue;
        }
        cluster.has("ghost-member", &["(client \"old\")", "Client \"new\" waited 10 s", "30 s left"]);
        cluster.now_ms += 31_000;
        cluster.has("ghost-member", &["waited 40 s", "expired"]);
        let causes = Vec::from_iter(rebalances(&cluster.snapshots(), "billing").into_iter().map(|it| it.cause));
        let expired = "sent no heartbeat for its session timeout of 45000 ms";
        assert_eq!(causes, [expired, "joined the group", "joined the group"]);
    }
}

#[test]
fn a_member_that_has_reconnected_is_no_ghost() {
    let mut cluster = Cluster::new();
    let [old, again, new] = ["old", "old", "new"].map(|id| cluster.connect(COORDINATOR, id));
    cluster.join(&old, true, 1, 1);
    cluster.see(&old, Event::MemberDisconnected);
    cluster.begin_join(&new, true);
    cluster.now_ms += 1_000;
    cluster.member(&again, MemberEvent::Rebalancing);
    cluster.now_ms += 10_000;
    cluster.has_none();
}

#[test]
fn a_member_without_partitions_is_idle_only_in_a_stable_group() {
    for is_classic in [true, false] {
        let mut cluster = Cluster::new();
        let [first, second] = ["first", "second"].map(|id| cluster.connect(COORDINATOR, id));
        cluster.join(&first, is_classic, 1, 1);
        cluster.join(&second, is_classic, 2, 0);
        cluster.now_ms += 3_000;
        cluster.heartbeat(&second, 2);
        cluster.has_none();
        cluster.heartbeat(&first, 2);
        cluster.heartbeat(&second, 2);
        cluster.has("idle-member", &["2 members for 1 partition", "client \"second\""]);
        cluster.member(&second, MemberEvent::Accepted { epoch: 3, partitions: Some(1) });
        cluster.has_none();
    }
}

#[test]
fn a_consumer_that_drops_out_three_times_is_a_loop_and_one_that_unsubscribes_is_none() {
    let cases = [
        (Some("consumer poll timeout has expired."), 1_000, true),
        (None, 300_000, true),
        (Some("the consumer unsubscribed from all topics"), 300_000, false),
        (None, 1_000, false),
    ];
    for (reason, member_ms, is_loop) in cases {
        let mut cluster = Cluster::new();
        let app = cluster.connect(COORDINATOR, "app");
        for generation in 0..3 {
            cluster.join(&app, true, generation, 1);
            cluster.has_none();
            cluster.now_ms += member_ms;
            cluster.heartbeat(&app, generation);
            cluster.member(&app, MemberEvent::Left { instance_id: None, reason });
        }
        cluster.join(&app, true, 3, 1);
        match is_loop {
            true => cluster.has("rebalance-loop", &["3 times", "left the group", "max.poll.interval.ms (now 300000)"]),
            false => cluster.has_none(),
        }
    }
}

#[test]
fn an_expired_member_that_reconnects_is_a_loop_and_a_new_process_is_none() {
    for is_same_process in [true, false] {
        let mut cluster = Cluster::new();
        for round in 0..4 {
            let app = cluster.connect(COORDINATOR, "app");
            let member_id = &format!("member-{}", if is_same_process { 0 } else { round });
            let join = Join { session_timeout_ms: 45_000, ..Join::default() };
            cluster.see(&app, Event::Member { group: "billing", member_id, event: MemberEvent::Joining(join) });
            cluster.now_ms += 50_000;
        }
        match is_same_process {
            true => cluster.has("rebalance-loop", &["3 times", "sent no heartbeat"]),
            false => cluster.has_none(),
        }
    }
}

#[test]
fn only_the_first_join_of_a_rebalance_is_its_cause() {
    let mut cluster = Cluster::new();
    let [first, second] = ["first", "second"].map(|id| cluster.connect(COORDINATOR, id));
    cluster.join(&first, true, 1, 2);
    cluster.begin_join(&second, true);
    cluster.join(&first, true, 2, 1);
    let join = Join { is_classic: true, reason: Some("new topic"), ..Join::default() };
    cluster.member(&first, MemberEvent::Joining(join));
    let all = rebalances(&cluster.snapshots(), "billing");
    let causes = Vec::from_iter(all.iter().map(|it| format!("{} {}", it.client_id, it.cause)));
    let asked = "first asked for a rebalance with the reason \"new topic\"";
    assert_eq!(causes, [asked, "second joined the group", "first joined the group"]);
}

#[test]
fn a_mistyped_topic_is_reported_until_both_sides_use_it() {
    let mut cluster = Cluster::new();
    let [asker, app] = [COORDINATOR, LEADER].map(|node| cluster.connect(node, "app"));
    cluster.logs = vec![("orders", true)];
    cluster.see(&asker, Event::TopicMissing("order"));
    cluster.has("topic-nobody-writes", &["\"order\", which does not exist", "\"orders\" has records"]);
    cluster.logs.push(("order", false));
    cluster.see(&asker, Event::TopicAutoCreated("order"));
    cluster.see(&app, Event::TopicRead("order"));
    cluster.has("topic-nobody-writes", &["created automatically"]);
    assert_eq!(diagnose(&cluster.snapshots(), Coverage::SomeBrokers), []);
    cluster.see(&app, Event::TopicRead("orders"));
    cluster.has_none();

    cluster.logs.push(("ordres", true));
    cluster.see(&asker, Event::TopicAutoCreated("ordres"));
    cluster.see(&app, Event::BeganWriting { topic: "ordres", acks: -1, is_idempotent: true });
    cluster.has("topic-nobody-reads", &["\"ordres\"", "\"orders\" exists"]);
    cluster.see(&app, Event::Untracked);
    cluster.has_none();
}

#[test]
fn an_advertised_address_is_suspect_until_it_is_used_or_evidently_good() {
    let reached = (LOCAL, 9092).into();
    for (advertised, resolved, remark) in [
        (("localhost", 9092), None, None),
        (("kafka", 9092), Some(vec![LOCAL]), None),
        (("kafka", 9092), Some(vec![]), Some("The name kafka does not resolve")),
        (("::1", 29092), None, Some("advertised address [::1]:29092")),
    ] {
        let mut cluster = Cluster::new();
        let [first, other] = [COORDINATOR, LEADER].map(|node| cluster.connect(node, "app"));
        resolved.into_iter().for_each(|addresses| cluster.nodes[COORDINATOR].note_resolved("kafka", addresses));
        for _ in 0..2 {
            cluster.has_none();
            cluster.now_ms += 1_000;
            cluster.see(&first, Event::GotAddresses { listener: "PLAINTEXT", reached, advertised });
        }
        if let Some(remark) = remark {
            cluster.has("unreachable-address", &["at 127.0.0.1:9092", remark]);
            cluster.see(&other, Event::UsedAddress { listener: "PLAINTEXT" });
        }
        cluster.has_none();
    }
}

#[test]
fn partitioners_are_mixed_if_each_producer_follows_another_one() {
    use Partitioner::*;
    let cases: [(&[Partitioner], u32, u32, Option<&str>); 5] = [
        (&[Crc32], 0, 3, Some("3 keys went to two different partitions")),
        (&[Fnv1a], 100, 20, Some("partition topic \"orders\" differently")),
        (&[Crc32], 100, 3, None),
        (&[Crc32], 0, 1, None),
        (&[], 0, 20, None),
    ];
    for (partitioners, first_key, count, fact) in cases {
        let mut cluster = Cluster::new();
        for (node, partitioners, first) in [(0, &[Murmur2][..], 0), (1, partitioners, first_key)] {
            let writer = cluster.connect(node, "rdkafka");
            let placement = Placement {
                partition: TopicPartition::new("orders", node as i32),
                topic_id: "id".into(),
                partition_count: 6,
                partitioners: partitioners.to_vec(),
                key_hashes: (first..first + count).collect(),
            };
            cluster.see(&writer, Event::Placed(placement));
        }
        match fact {
            Some(fact) => cluster.has("mixed-partitioners", &[fact, "murmur2"]),
            None => cluster.has_none(),
        }
    }
}

#[test]
fn a_producer_is_unsafe_by_its_acks_or_by_giving_up_its_librarys_idempotence() {
    for (software, acks, producer_id, fact) in [
        ("librdkafka", 0, -1, Some("acks=0")),
        ("librdkafka", 1, -1, Some("acks=1")),
        ("librdkafka", -1, -1, None),
        ("apache-kafka-java 2.8.1", -1, -1, None),
        ("apache-kafka-java 4.0.0", -1, -1, Some("without idempotence")),
        ("apache-kafka-java 4.0.0", -1, 5, None),
    ] {
        let mut cluster = Cluster::new();
        let mut writer = cluster.connect(LEADER, "app");
        writer.client.software = Some(software.into());
        cluster.produce(&mut writer, acks, producer_id, None);
        match fact {
            Some(fact) => cluster.has("unsafe-producer", &[fact]),
            None => cluster.has_none(),
        }
    }
}

#[test]
fn a_producer_for_each_record_is_reported_only_if_they_come_quickly() {
    for (pause_ms, producer_id) in [(100, 5), (100, -1), (5_000, 5)] {
        let mut cluster = Cluster::new();
        for _ in 0..20 {
            cluster.has_none();
            let mut writer = cluster.connect(LEADER, "app");
            cluster.produce(&mut writer, -1, producer_id, None);
            writer.watch.on_closed(|event| cluster.see(&writer, event));
            cluster.now_ms += pause_ms;
        }
        match pause_ms {
            100 => cluster.has("unsafe-producer", &["Within 2 s, 20 connections"]),
            _ => cluster.has_none(),
        }
    }
}

#[test]
fn simultaneous_connections_are_one_pool_unless_they_are_idempotent() {
    for is_idempotent in [false, true] {
        let mut cluster = Cluster::new();
        let mut pool = Vec::from_iter((0..30).map(|_| cluster.connect(LEADER, "app")));
        for (writer, number) in pool.iter_mut().zip(0..) {
            cluster.produce(writer, -1, if is_idempotent { number } else { -1 }, None);
        }
        for writer in &pool {
            writer.watch.on_closed(|event| cluster.see(writer, event));
        }
        match is_idempotent {
            true => cluster.has("unsafe-producer", &["30 connections"]),
            false => cluster.has_none(),
        }
    }
}

fn begin_writing(cluster: &mut Cluster, client_id: &str, topic: &str, acks: i16) {
    let writer = cluster.connect(LEADER, client_id);
    cluster.now_ms += 1;
    cluster.see(&writer, Event::BeganWriting { topic, acks, is_idempotent: false });
}

#[test]
fn one_client_and_cause_give_one_diagnosis_that_describes_the_newest_case() {
    let mut cluster = Cluster::new();
    for number in 0..30 {
        begin_writing(&mut cluster, &format!("shop-{number}"), &format!("t{number}"), 1);
    }
    let others = r#"29 more cases (topics "t28", "t27", "t26" and 26 more; clients "shop-28", "#;
    cluster.has("unsafe-producer", &[r#""shop-29" writes to topic "t29""#, others]);
    begin_writing(&mut cluster, "shop-3", "t3", 1);
    cluster.has("unsafe-producer", &[r#""shop-3" writes to topic "t3""#]);
    let merged = diagnose(&cluster.snapshots(), Coverage::AllBrokers).remove(0);
    assert_eq!((merged.count, merged.subject.topics.len(), merged.time_ms), (30, 30, cluster.now_ms));

    for (client_id, acks, diagnoses) in
        [("shop-0b9f3c1e-abcd-4e0f-9a77-52c1d0e6b3aa", 1, 1), ("shop7", 1, 1), ("shop", 0, 2), ("billing", 1, 3)]
    {
        begin_writing(&mut cluster, client_id, "t0", acks);
        assert_eq!(cluster.texts().len(), diagnoses, "{client_id}");
    }
}

#[test]
fn only_generated_parts_of_client_ids_are_ignored() {
    for (a, b, diagnoses) in [
        ("producer-1", "producer-22", 1),
        ("shop-7d9f8c6b5-x7k2p", "shop-7d9f8c6b5-9qzrt", 1),
        ("test-3fa9", "test-deadbeef", 1),
        ("producer-billing", "producer-shipping", 2),
        ("consumer-billing", "consumer-shipping", 2),
        ("b2b-orders", "b2c-orders", 2),
        ("order-feed", "order-facade", 2),
    ] {
        let mut cluster = Cluster::new();
        begin_writing(&mut cluster, a, "t", 1);
        begin_writing(&mut cluster, b, "t", 1);
        assert_eq!(cluster.texts().len(), diagnoses, "{a} and {b}");
    }
}

#[test]
fn many_clients_with_one_mistake_share_a_short_diagnosis() {
    let mut cluster = Cluster::new();
    for (name, diagnoses) in [("join", 1), ("view", 2), ("loop", 3), ("mark", 1)] {
        let topic = format!("{name}-0b9f3c1e-abcd-4e0f-9a77-52c1d0e6b3aa");
        begin_writing(&mut cluster, &format!("emitter-{topic}"), &topic, 1);
        assert_eq!(cluster.texts().len(), diagnoses, "{name}");
    }
    cluster.has("unsafe-producer", &["3 more cases", r#"" and 2 more; clients "emitter-loop-"#]);
}

#[test]
fn a_hidden_case_leaves_no_trace_in_a_merged_diagnosis() {
    let mut cluster = Cluster::new();
    begin_writing(&mut cluster, "shop-1", "mine", 1);
    let alone = diagnose(&cluster.snapshots(), Coverage::AllBrokers);
    begin_writing(&mut cluster, "shop-2", "secret", 1);
    cluster.has("unsafe-producer", &["mine", "secret"]);
    let is_visible = |it: &Diagnosis| !it.subject.topics.contains("secret");
    assert_eq!(
        Cases::find(&cluster.snapshots(), Coverage::AllBrokers, ClientIds::All).merge_visible(is_visible),
        alone
    );
}

#[test]
fn a_client_id_without_a_known_group_can_be_hidden_in_every_diagnosis() {
    let mut cluster = Cluster::new();
    for (id, topic) in [("producer-secret", "a"), ("secret-StreamThread-1-producer", "b")] {
        begin_writing(&mut cluster, id, topic, 1);
    }
    let [mut writer, mut reader] = ["producer-secret", "consumer-secret-1"].map(|id| cluster.connect(LEADER, id));
    let cause = Cause::BatchTooLarge { topic: "a".into(), bytes: 2_000, limit: 1_000 };
    cluster.see(&writer, Event::Rejected { cause: &cause, subject: Subject::default().topic("a") });
    cluster.logs.push(("payments", true));
    cluster.see(&reader, Event::TopicMissing("paymnets"));
    cluster.produce(&mut writer, -1, 7, Some("transfers"));
    for _ in 0..5 {
        cluster.now_ms += 1_000;
        cluster.fetch(&mut reader, 4, 4);
    }
    let member = cluster.connect(LEADER, "consumer-billing-1");
    let partition = TopicPartition::new("bills", 0);
    cluster.see(&member, Event::GotCommittedOffsets { group: "billing", offsets: vec![(partition.clone(), None)] });
    cluster.see(&member, Event::GotEndOffset { partition: partition.clone(), offset: 10, records: 10 });
    cluster.see(&member, Event::BeganReading { partition, offset: 10 });

    let [all, hidden] = [ClientIds::All, ClientIds::OfGroups]
        .map(|ids| Cases::find(&cluster.snapshots(), Coverage::AllBrokers, ids).merge_visible(|_| true));
    for id in [Id::RecordTooLarge, Id::TopicNobodyWrites, Id::OpenTransaction, Id::UnsafeProducer] {
        assert!(all.iter().any(|it| it.id == id && it.evidence.contains("secret")), "{id:?} in {all:?}");
        assert!(hidden.iter().any(|it| it.id == id), "{id:?} in {hidden:?}");
    }
    let text = format!("{hidden:?}");
    assert!(!text.contains("secret") && text.contains("consumer-billing-1"), "{text}");
    assert!(text.contains("A client writes to topic") && text.contains("1 more case"), "{text}");
}

#[test]
fn tests_with_their_own_topics_and_groups_share_their_diagnoses() {
    let mut cluster = Cluster::new();
    for name in ["refunds", "invoices"] {
        let (app, partition) = (cluster.connect(LEADER, &format!("consumer-{name}-1")), TopicPartition::new(name, 0));
        cluster.now_ms += 1;
        cluster.see(&app, Event::GotCommittedOffsets { group: name, offsets: vec![(partition.clone(), None)] });
        cluster.see(&app, Event::GotEndOffset { partition: partition.clone(), offset: 10, records: 10 });
        cluster.see(&app, Event::BeganReading { partition, offset: 10 });
        let writer = cluster.connect(LEADER, "app");
        let cause = Cause::BatchTooLarge { topic: name.into(), bytes: 2_000, limit: 1_000 };
        cluster.see(&writer, Event::Rejected { cause: &cause, subject: Subject::default().topic(name) });
    }
    let texts = cluster.texts();
    assert_eq!(texts.len(), 2, "{texts:#?}");
    assert!(texts[0].contains(r#"1 more case (topic "refunds")"#), "{texts:#?}");
    assert!(texts[1].contains(r#"1 more case (topic "refunds"; group "refunds"; client"#), "{texts:#?}");
}

#[test]
fn steady_traffic_gives_no_events() {
    let (mut watch, mut events, mut sampled) = (Watch::default(), 0, 0);
    for offset in 0..10_000 {
        let (last_stable_offset, high_watermark) = (offset + 1, offset + 2);
        let fetched = Fetched {
            topic: "t",
            topic_id: 1,
            index: 0,
            offset,
            has_records: true,
            is_read_committed: true,
            last_stable_offset,
            high_watermark,
        };
        watch.on_fetched(&fetched, offset, |_| None, |_| events += 1);
        let produced =
            Produced { topic: "t", topic_id: 1, acks: 1, producer_id: 3, transactional_id: Some("x"), records: 1 };
        sampled += u32::from(watch.on_produced(&produced, |_| events += 1));
    }
    assert_eq!((events, sampled), (4, 64));
}

#[test]
fn rejections_of_one_kind_are_counted_together_and_names_are_escaped() {
    let mut cluster = Cluster::new();
    for node in [COORDINATOR, LEADER] {
        let app = cluster.connect(node, "app\n\u{1b}[2J");
        let cause = Cause::BatchTooLarge { topic: "orders".into(), bytes: 2_000, limit: 1_000 };
        cluster.see(&app, Event::Rejected { cause: &cause, subject: Subject::default().topic("orders") });
        cluster.see(&app, Event::Rejected { cause: &Cause::stated("no diagnosis"), subject: Subject::default() });
    }
    cluster.has("record-too-large", &["2 requests", r#""app\n\u{1b}[2J""#, "2000 bytes", "max.message.bytes is 1000"]);
}

#[test]
fn an_id_is_parsed_by_its_name_and_the_manual_explains_it() {
    let manual = include_str!("../../../docs/test/diagnoses.md");
    for id in Id::ALL {
        assert_eq!(id.name().parse(), Ok(*id));
        assert!(manual.contains(&format!("\n### {}\n", id.name())), "{id:?}");
    }
    assert!("latest".parse::<Id>().unwrap_err().to_string().contains("started-at-end"));
}
