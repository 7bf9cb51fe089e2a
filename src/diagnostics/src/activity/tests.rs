use super::*;
use crate::{Client, Coverage};
use std::cell::Cell;
use std::ops::Range;
use std::sync::Arc;

/// Two nodes. The first one is the coordinator of all groups.
struct Cluster {
    nodes: [Arc<Recorder>; 2],
    /// Gives both the times and the numbers of connections.
    ticks: Cell<i64>,
}

fn client() -> Client {
    Client { address: [127, 0, 0, 1].into(), id: "app".into(), software: None }
}

fn at(topic: &str, index: i32) -> Place<'_> {
    Place { topic, topic_id: topic.bytes().fold(0, |id, byte| (id << 8) | u128::from(byte)), index }
}

impl Cluster {
    fn new() -> Cluster {
        Cluster { nodes: [Recorder::new(1), Recorder::new(1)], ticks: Cell::new(1) }
    }

    fn tick(&self) -> i64 {
        self.ticks.set(self.ticks.get() + 1);
        self.ticks.get()
    }

    fn connect(&self, node: usize) -> Tracker {
        self.nodes[node].track(self.tick() as u64, Some(client()))
    }

    fn write(&self, place: Place<'_>, offsets: Range<i64>, transaction: Option<i64>) {
        self.connect(0).on_append(place, &Append { offsets, max_timestamp: -1, transaction }, self.tick());
    }

    fn look_up(&self, group: &str, place: Place<'_>) {
        self.nodes[0].on_lookup((self.tick() as u64, &client()), group, [(place, None)].into_iter(), self.tick());
    }

    fn fetch(&self, connection: &Tracker, place: Place<'_>, offsets: Range<i64>) {
        let delivery = Delivery { log: 0..offsets.end, offsets, is_read_committed: false };
        connection.on_fetch([(place, delivery)].into_iter(), self.tick());
    }

    fn mark(&self) -> i64 {
        let mark = self.nodes[0].next_mark(self.tick());
        self.nodes.iter().for_each(|node| node.set_mark(mark));
        mark
    }

    fn report(&self, scope: Scope, may_see: &dyn Fn(Visible<'_>) -> bool) -> Report {
        let find = |name: &str| (name != "gone").then(|| (at(name, 0).topic_id, 1));
        let sent = self.nodes.each_ref().map(|node| serde_json::to_vec(&node.snapshot(find, self.tick())).unwrap());
        summarize(&sent.map(|json| serde_json::from_slice(&json).unwrap()), scope, may_see)
    }

    fn text(&self, since: i64) -> String {
        self.report(Scope { since, coverage: Coverage::AllBrokers }, &|_| true).text
    }

    #[track_caller]
    fn expect(&self, since: i64, parts: &[&str]) {
        let text = self.text(since);
        assert!(parts.iter().all(|part| text.contains(part)), "{text}");
    }
}

#[test]
fn a_retry_a_short_response_a_new_leader_and_a_deletion_change_no_count() {
    let (cluster, place) = (Cluster::new(), at("gone", 0));
    [0..4, 0..4, 4..6].into_iter().for_each(|offsets| cluster.write(place, offsets, None));
    cluster.look_up("g", place);
    let first = cluster.connect(0);
    cluster.fetch(&first, place, 0..6);
    cluster.fetch(&first, place, 2..4);
    cluster.fetch(&cluster.connect(1), place, 4..6);
    cluster.nodes[0].on_commit(place, "g", 6, None, cluster.tick());
    let expected = r#"topic "gone" (deleted): 6 records written
    client "app" wrote 6 records to partition 0
    client "app" of group "g" read 6 records from offset 0 in partition 0
    group "g" committed offset 6 of 6 in partition 0
"#;
    assert_eq!(cluster.text(0), expected);
}

#[test]
fn consumers_with_one_client_id_are_distinguished_and_a_group_can_be_hidden() {
    let (cluster, place) = (Cluster::new(), at("t", 0));
    cluster.write(place, 0..3, None);
    ["open", "secret"].into_iter().for_each(|group| cluster.look_up(group, place));
    (0..3).for_each(|_| cluster.fetch(&cluster.connect(1), place, 0..3));
    cluster.expect(0, &[r#"of group "open" read 3"#, r#"of group "secret" read 3"#, r#"client "app" read 3"#]);
    let report =
        cluster.report(Scope { since: 0, coverage: Coverage::AllBrokers }, &|it| it != Visible::Group("secret"));
    let json = serde_json::to_string(&report).unwrap();
    assert!(json.contains("open") && !json.contains("secret"), "{json}");
}

#[test]
fn a_mark_limits_the_counts_of_connections_that_stay_open() {
    let (cluster, place) = (Cluster::new(), at("t", 0));
    let reader = cluster.connect(0);
    cluster.write(at("earlier", 0), 0..1, None);
    cluster.write(place, 0..5, None);
    cluster.look_up("g", place);
    cluster.fetch(&reader, place, 0..5);
    let mark = cluster.mark();
    assert!(!cluster.text(mark).contains('!') && !cluster.text(mark).contains("earlier"));
    cluster.write(place, 5..7, None);
    cluster.fetch(&reader, place, 5..7);
    cluster.mark();
    cluster.expect(mark, &["2 records written\n", r#""g" read 2 records from offset 5"#]);
    cluster.expect(0, &["7 records written\n", r#""g" read 7 records from offset 0"#]);
    cluster.nodes[0].forget();
    assert_eq!(cluster.text(mark), "No client sent a request.\n");
}

#[test]
fn markers_are_not_records_and_decide_records_and_offsets() {
    let (cluster, place) = (Cluster::new(), at("t", 0));
    // The second marker is written by the next leader.
    for (node, offsets, is_commit) in [(0, 0..2, true), (1, 3..6, false)] {
        cluster.write(place, offsets.clone(), Some(7));
        cluster.nodes[0].on_commit(place, "g", offsets.end, Some(7), cluster.tick());
        cluster.expect(0, &["is still open"]);
        cluster.nodes[node].on_marker(place, offsets.end, 7, is_commit, cluster.tick());
        cluster.nodes[0].on_offsets_marker(7, is_commit, cluster.tick());
        assert!(!cluster.text(0).contains("is still open"));
    }
    cluster.expect(0, &["5 records written, 3 aborted, 2 unread", "committed offset 2 of 7"]);
    cluster.fetch(&cluster.connect(1), place, 0..7);
    cluster.expect(0, &["3 aborted\n", "read 5 records", "read 3 records of aborted transactions"]);
}

#[test]
fn the_one_unusual_topic_of_a_hundred_is_first_on_one_screen() {
    let cluster = Cluster::new();
    for number in 0..100 {
        let name = format!("t{number}");
        cluster.write(at(&name, 0), 0..2, None);
        for group in (0..10).filter(|_| number == 37) {
            cluster.look_up(&format!("\u{1b}[2J\n{group}"), at(&name, 0));
            cluster.fetch(&cluster.connect(0), at(&name, 0), 0..2);
        }
    }
    let text = cluster.text(0);
    assert!(text.starts_with("topic \"t37\"") && text.lines().count() <= screen::LINES_MAX, "{text}");
    assert!(
        text.ends_with("partition 0\nand 95 more topics (95 with notes): 190 records written, 190 unread\n"),
        "{text}"
    );
    assert!(!text.contains('\u{1b}'));
}

#[test]
fn incomplete_facts_give_no_note_on_what_nobody_did() {
    let is_cautious = |text: String| text.contains("incomplete") && !text.contains("Nobody");
    let mut cluster = Cluster::new();
    cluster.write(at("t", 0), 0..1, None);
    assert!(is_cautious(cluster.report(Scope { since: 0, coverage: Coverage::SomeBrokers }, &|_| true).text));
    cluster.nodes[1] = Recorder::new(cluster.tick());
    assert!(is_cautious(cluster.text(0)));

    let (mark, writer) = (cluster.mark(), cluster.connect(0));
    let append = Append { offsets: 1..2, max_timestamp: -1, transaction: None };
    (0..=ENTRIES_MAX as i32).for_each(|index| writer.on_append(at("t", index), &append, cluster.tick()));
    assert!(is_cautious(cluster.text(mark)));
    let mark = cluster.mark();
    writer.on_append(at("u", 0), &append, cluster.tick());
    cluster.expect(mark, &["Nobody read this topic."]);
}

#[test]
fn a_fetch_that_outlives_its_consumer_reads_nothing() {
    let (cluster, place) = (Cluster::new(), at("t", 0));
    let reader = cluster.connect(0);
    cluster.fetch(&reader, place, 0..0);
    reader.on_closed(cluster.tick());
    cluster.write(place, 0..2, None);
    cluster.fetch(&reader, place, 0..2);
    cluster.expect(0, &["2 unread", "read 0 records"]);
}

#[test]
fn clients_without_records_are_named() {
    let cluster = Cluster::new();
    assert_eq!(cluster.text(0), "No client connected.\n");
    cluster.connect(0).on_request(Role::Unknown, cluster.tick());
    assert_eq!(cluster.text(0), "Client \"app\" connected, but wrote and read nothing.\n");
    cluster.connect(1).on_request(Role::Producer, cluster.tick());
    assert_eq!(cluster.text(0), "Producer \"app\" connected, but wrote nothing.\n");
    let later = cluster.nodes[0].track(0, Some(Client { id: "later".into(), ..client() }));
    later.on_request(Role::Producer, cluster.tick());
    cluster.expect(0, &[r#"Producers "later", "app" connected"#]);
}

#[test]
fn a_client_of_the_schema_registry_counts_as_connected() {
    let cluster = Cluster::new();
    cluster.nodes[1].on_registry_call();
    assert_eq!(cluster.text(0), "Clients used only the schema registry.\n");
    assert_eq!(cluster.text(cluster.mark()), "No client sent a request.\n");
}

#[test]
fn a_member_is_named_while_it_waits_and_until_it_fetches_after_a_delay() {
    let cluster = Cluster::new();
    let step = |node: usize, step| cluster.nodes[node].on_join_step("g", "app", step, cluster.tick());
    [JoinStep::Began { delay_ms: 3000 }, JoinStep::Left].into_iter().for_each(|it| step(0, it));
    cluster.expect(0, &["A member of group \"g\" was still waiting for its first", "delay.ms is 3000, the default"]);
    let hidden = cluster.report(Scope { since: 0, coverage: Coverage::AllBrokers }, &|it| it != Visible::Group("g"));
    assert!(!hidden.text.contains("member") && !cluster.text(cluster.mark()).contains("member"));
    step(0, JoinStep::Began { delay_ms: 3000 });
    [JoinStep::Began { delay_ms: 500 }, JoinStep::Assigned { partitions: 1 }].into_iter().for_each(|it| step(1, it));
    cluster.expect(0, &["fetched nothing after it had waited", "delay.ms is 500."]);
    cluster.fetch(&cluster.connect(0), at("t", 0), 0..0);
    assert!(!cluster.text(0).contains("member"));
}

#[test]
fn the_initial_delay_explains_only_the_wait_of_an_empty_group() {
    use JoinStep::*;
    let text = |steps: &[JoinStep]| {
        let cluster = Cluster::new();
        steps.iter().for_each(|step| cluster.nodes[0].on_join_step("g", "app", *step, cluster.tick()));
        ["A member of", "delay.ms"].map(|part| cluster.text(0).contains(part))
    };
    let (began, assigned) = (Began { delay_ms: 3000 }, Assigned { partitions: 1 });
    assert_eq!(text(&[Began { delay_ms: 0 }]), [true, false]);
    assert_eq!(text(&[began, assigned, began]), [true, false]);
    assert_eq!(text(&[began, assigned, Left, began]), [true, true]);
    assert_eq!(text(&[began, Rejected]), [false, false]);
    assert_eq!(text(&[began, Assigned { partitions: 0 }]), [false, false]);
}

#[test]
fn a_share_group_shows_its_acknowledgements() {
    let (cluster, place) = (Cluster::new(), at("t", 0));
    let (member, group) = (cluster.connect(0), Arc::from("s"));
    cluster.write(place, 0..6, None);
    member.on_share(place, &group, &ShareCounts::default(), cluster.tick());
    cluster.expect(0, &["share.auto.offset.reset", "6 unread"]);
    let counts = ShareCounts { offsets: 2..6, acquired: 4, accepted: 2, rejected: 1, ..ShareCounts::default() };
    member.on_share(place, &group, &counts, cluster.tick());
    cluster.expect(0, &["2 unread", "accepted 2 records, released 0 and rejected 1", "did not acknowledge 1 record"]);
}

#[test]
fn steady_traffic_takes_no_lock_of_the_node() {
    let (cluster, place) = (Cluster::new(), at("t", 0));
    let connection = cluster.connect(0);
    let round = |offset: i64| {
        connection.on_append(place, &Append { offsets: offset..offset + 1, max_timestamp: 1, transaction: Some(7) }, 1);
        cluster.fetch(&connection, place, offset..offset);
        cluster.fetch(&connection, place, offset..offset + 1);
    };
    round(0);
    let locks = ottla_base::sync::count_locks(|| (1..10).for_each(round));
    // Only a build with debug assertions counts. It finds the tally and the open transaction.
    assert_eq!(locks.len(), if cfg!(debug_assertions) { 2 } else { 0 }, "{locks:?}");
}

#[test]
fn a_broker_that_missed_the_mark_is_not_taken_for_idle() {
    let (cluster, place) = (Cluster::new(), at("t", 0));
    let mark = cluster.tick();
    cluster.nodes[0].set_mark(mark);
    cluster.write(place, 0..1, None);
    cluster.fetch(&cluster.connect(1), place, 0..1);
    cluster.expect(mark, &["Not every broker knows this mark"]);
}

#[test]
fn all_connections_of_a_node_share_one_limit_on_counters() {
    let cluster = Cluster::new();
    let is_counted = |topic: &str| {
        cluster.write(at(topic, 0), 0..1, None);
        let facts = cluster.nodes[0].snapshot(|name| Some((at(name, 0).topic_id, 100)), cluster.tick());
        let is_counted = facts.writes.iter().any(|(_, it)| it.fact.partition.topic == topic);
        assert_eq!(facts.overflowed_mark == Some(facts.mark), !is_counted);
        is_counted
    };
    let fill = || {
        let readers = Vec::from_iter((0..tally::COUNTERS_MAX / 100).map(|_| cluster.connect(0)));
        readers.iter().for_each(|it| (0..100).for_each(|index| cluster.fetch(it, at("t", index), 0..0)));
        readers
    };
    drop(fill());
    assert!(is_counted("closed"));
    let _readers = fill();
    assert!(!is_counted("full"));
    cluster.mark();
    cluster.mark();
    assert!(is_counted("idle"));
}

#[test]
fn the_one_unusual_group_of_a_hundred_is_first_and_keeps_its_rows() {
    let (cluster, place) = (Cluster::new(), at("t", 0));
    cluster.write(place, 0..5, None);
    for number in 0..100 {
        cluster.look_up(&format!("g{number}"), place);
        cluster.fetch(&cluster.connect(0), place, 0..5);
    }
    cluster.nodes[0].on_commit(place, "g37", 2, None, cluster.tick());
    let first = "written\n  ! Group \"g37\" read 3 records beyond its committed offsets.\n  ! Group \"g99\"";
    cluster.expect(0, &[first, r#"of group "g37" read 5"#, r#""g37" committed offset 2"#, r#""g99" committed"#]);
    let json = serde_json::json!(cluster.report(Scope { since: 0, coverage: Coverage::AllBrokers }, &|_| true));
    assert_eq!(json["topics"][0]["readers"][0]["group"], "g37");
    assert_eq!(json["topics"][0]["more"], 100);
}

#[test]
fn a_reader_is_not_said_to_have_read_where_it_only_waited() {
    let cluster = Cluster::new();
    let reader = cluster.connect(0);
    cluster.fetch(&reader, at("t", 0), 0..0);
    cluster.fetch(&reader, at("t", 1), 0..3);
    cluster.fetch(&reader, at("t", 2), 4..5);
    cluster.expect(
        0,
        &["read 4 records from offset 0 in partition 1; offset 4 in partition 2, and none in partition 0\n"],
    );
}

#[test]
fn a_client_id_reveals_no_hidden_group_while_the_coordinator_is_down() {
    let cluster = Cluster::new();
    for (connection, id) in [(1, "consumer-top-secret-1"), (2, "consumer-null-2")] {
        let reader = cluster.nodes[1].track(connection, Some(Client { id: id.into(), ..client() }));
        cluster.fetch(&reader, at("t", 0), 0..1);
    }
    let scope = Scope { since: 0, coverage: Coverage::AllBrokers };
    let text = cluster.report(scope, &|it| matches!(it, Visible::Topic("t") | Visible::ClientIds)).text;
    assert!(text.contains("consumer-null-2") && !text.contains("secret"), "{text}");
    assert_eq!(cluster.report(scope, &|_| false).text, "There is no activity to show.\n");
}

#[test]
fn a_client_id_without_a_known_group_can_be_hidden_in_every_row_and_note() {
    let (cluster, place) = (Cluster::new(), at("t", 0));
    let connect = |id: &str| cluster.nodes[0].track(cluster.tick() as u64, Some(Client { id: id.into(), ..client() }));
    let append = Append { offsets: 0..3, max_timestamp: -1, transaction: None };
    connect("producer-secret").on_append(place, &append, cluster.tick());
    cluster.fetch(&connect("secret-StreamThread-1-restore-consumer"), place, 3..3);
    cluster.nodes[0].on_topic_missing("gone", "consumer-secret-1", cluster.tick());
    cluster.look_up("g", place);
    cluster.fetch(&cluster.connect(0), place, 0..3);
    cluster.expect(0, &[r#""producer-secret" wrote"#, r#"consumer" started at the end"#, r#"secret-1" asked for"#]);

    let scope = Scope { since: 0, coverage: Coverage::AllBrokers };
    let report = cluster.report(scope, &|it| matches!(it, Visible::Topic(_) | Visible::Group("g")));
    let json = serde_json::to_string(&report).unwrap();
    assert!(!json.contains("secret"), "{json}");
    for part in ["a client wrote 3", "a client read 0", "A client started", "A client asked", r#""app" of group "g""#] {
        assert!(report.text.contains(part), "{part} in {}", report.text);
    }
}

#[test]
fn an_assignment_explains_one_reader_with_or_without_a_lookup() {
    for has_lookup in [false, true] {
        let (cluster, place) = (Cluster::new(), at("t", 0));
        cluster.nodes[0].on_assignment((0, &client()), "g", place, cluster.tick());
        if has_lookup {
            cluster.look_up("g", place);
        }
        (0..2).for_each(|_| cluster.fetch(&cluster.connect(1), place, 0..3));
        cluster.expect(0, &[r#"of group "g" read 3"#, r#"client "app" read 3"#]);
    }
}

#[test]
fn each_kind_of_note_and_the_latest_topic_are_on_the_screen() {
    let cluster = Cluster::new();
    (0..20).for_each(|number| cluster.write(at(&format!("unread{number}"), 0), 0..1, None));
    (0..10).for_each(|number| cluster.fetch(&cluster.connect(0), at(&format!("empty{number}"), 0), 0..0));
    cluster.fetch(&cluster.connect(0), at("latest", 0), 0..1);
    let text = cluster.text(0);
    let topics = Vec::from_iter(text.lines().filter_map(|it| it.strip_prefix("topic \"")?.split('"').next()));
    assert_eq!(topics[..4], ["empty9", "latest", "unread19", "empty8"]);
}

#[test]
fn the_total_includes_a_write_that_lost_its_connection() {
    let cluster = Cluster::new();
    [0..2, 4..6].into_iter().for_each(|offsets| cluster.write(at("t", 0), offsets, None));
    cluster.expect(0, &["6 records written, 6 unread", "wrote 4 records"]);
}

#[test]
fn idle_positions_do_not_displace_a_later_read() {
    let cluster = Cluster::new();
    let idle = cluster.connect(0);
    (0..=ENTRIES_MAX as i32).for_each(|index| cluster.fetch(&idle, at("idle", index), 0..0));
    cluster.mark();
    let mark = cluster.mark();
    cluster.write(at("t", 0), 0..1, None);
    cluster.fetch(&cluster.connect(0), at("t", 0), 0..1);
    cluster.expect(mark, &["read 1 record"]);
}

#[test]
fn a_report_releases_the_counters_of_deleted_topics() {
    let cluster = Cluster::new();
    let reader = cluster.connect(0);
    (0..tally::COUNTERS_MAX as i32).for_each(|index| cluster.fetch(&reader, at("gone", index), 0..0));
    cluster.text(0);
    cluster.write(at("t", 0), 0..1, None);
    cluster.expect(0, &["wrote 1 record"]);
}

#[test]
fn dropped_lookups_make_the_report_incomplete() {
    let cluster = Cluster::new();
    cluster.write(at("t", 0), 0..1, None);
    assert!(!cluster.text(0).contains("incomplete"));
    (0..=ENTRIES_MAX as i32).for_each(|index| cluster.look_up("g", at("t", index)));
    cluster.expect(0, &["incomplete"]);
}

#[test]
fn a_restart_of_all_nodes_is_disclosed_until_a_mark_or_a_reset() {
    let cluster = Cluster::new();
    cluster.nodes.iter().for_each(|node| node.on_restart());
    let mark = cluster.mark();
    cluster.write(at("t", 0), 5..6, None);
    let text = cluster.text(0);
    assert!(text.starts_with("A broker has started or restarted") && !text.contains("Nobody"), "{text}");
    cluster.expect(mark, &["Nobody read this topic."]);
    cluster.nodes.iter().for_each(|node| node.forget());
    cluster.write(at("t", 0), 0..1, None);
    cluster.expect(0, &["Nobody read this topic."]);
}

#[test]
fn the_test_counts_as_a_reader_but_does_not_hide_what_consumers_missed() {
    let (cluster, place) = (Cluster::new(), at("t", 0));
    cluster.write(place, 0..3, None);
    cluster.nodes[1].on_test_read([(place, 1..3)].into_iter(), cluster.tick());
    cluster.expect(0, &["3 records written, 1 unread\n    client", "the test read 2 records from offset 1"]);
    cluster.write(place, 3..5, None);
    cluster.expect(0, &["! The test did not read the last 2 records."]);
    cluster.fetch(&cluster.connect(0), place, 0..1);
    cluster.expect(0, &["! Nobody read 4 records in partition 0."]);
}

#[test]
fn an_idle_topic_is_omitted_unless_a_consumer_got_nothing_at_all() {
    let (cluster, orders, retries) = (Cluster::new(), at("orders", 0), at("retries", 0));
    cluster.write(orders, 0..1, None);
    // The partitions have different leaders.
    for (node, place, offsets) in [(0, orders, 0..1), (1, retries, 0..0)] {
        cluster.look_up("billing", place);
        cluster.fetch(&cluster.connect(node), place, offsets);
    }
    let report = cluster.report(Scope { since: 0, coverage: Coverage::AllBrokers }, &|_| true);
    assert!(report.text.contains("never committed") && !report.text.contains("retries"), "{}", report.text);
    assert_eq!(serde_json::json!(report)["topics"][1]["topic"], "retries");
    cluster.look_up("audit", retries);
    cluster.fetch(&cluster.connect(1), retries, 0..0);
    cluster.expect(0, &["! A consumer waited, but nobody wrote to this topic."]);
}
