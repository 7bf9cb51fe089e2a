//! `--chaos`, with one kind of fault at a time. The first request that can get the fault does, whatever the seed.

use super::*;
use crate::harness::client::Client;
use crate::node::groups::{commit, commit_request, fetch_offsets, heartbeat, stable};
use crate::node::transactions::{COMMIT, Producer};
use ottla_chaos::Settings;

const UNKNOWN_MEMBER_ID: i16 = 25;
const PRODUCER_FENCED: i16 = 90;
const EARLIEST: i64 = -2;
const LATEST: i64 = -1;

fn with_chaos(kinds: &str, settings: &[&str]) -> Controlled {
    Controlled::of(settings, |options| options.chaos = Some(Settings { seed: 1, kinds: kinds.parse().unwrap() }))
}

/// Starts a node with a topic "t" of one partition.
fn start(kinds: &str) -> (Controlled, Client) {
    let node = with_chaos(kinds, &[]);
    let mut client = node.broker.connect();
    create(&mut client, "t", 1, &[]);
    (node, client)
}

fn report(node: &Controlled) -> Value {
    node.call("GET", "/control/chaos", json!({}))
}

fn report_since_reset(node: &Controlled) -> Value {
    node.call("GET", "/control/requests", json!({}))["chaos"].take()
}

#[track_caller]
fn assert_effect(node: &Controlled, effect: &str, text: &str) {
    let report = report(node);
    assert_eq!(each(&report["effects"], "effect"), json!([effect]), "{report}");
    assert!(report["text"].as_str().unwrap().contains(text), "{report}");
}

/// Reads "t" as a consumer does whose group "g" has no committed offset. Returns the number of records.
fn read_from(client: &mut Client, reset_to: i64) -> usize {
    assert_eq!(fetch_offsets(client, "g", "t", Some(&[0]))[0].1, -1);
    let offset = list_offsets(client, "t", &[(0, reset_to)])[0].offset;
    read(client, "t", offset).len()
}

fn commit_as(client: &mut Client, member: &str, generation: i32, offset: i64) -> i16 {
    commit(client, &commit_request("g", "t", member, generation, &[(0, offset)]), 9)[0].1
}

/// Writes two records, loses the response, and retries on a new connection.
fn write_twice(connect: impl Fn() -> Client, topic: &str) {
    let mut first = connect();
    first.send(&produce_request(topic, 0, batch(&["a", "b"]), -1), 12);
    assert!(first.is_closed());
    let retried = produce(&mut connect(), topic, batch(&["a", "b"]));
    assert_eq!((retried.error_code, retried.base_offset), (0, 2));
}

#[test]
fn an_eviction_fails_the_commit_and_the_report_names_the_redelivered_offsets() {
    let (node, mut client) = start("evict");
    produce(&mut client, "t", batch(&["a", "b", "c"]));
    let (member, generation) = stable(&mut client, "g");
    assert_eq!(read_from(&mut client, EARLIEST), 3);
    assert_eq!(commit_as(&mut client, &member, generation, 2), UNKNOWN_MEMBER_ID);
    assert_eq!(each(&report(&node)["faults"], "api"), json!(["OffsetCommit"]));
    assert_eq!(report(&node)["effects"], json!([]));
    assert_eq!(read_from(&mut client, EARLIEST), 3);
    assert_effect(&node, "redelivered", "Offsets 0 to 1 of t-0 were delivered again to group \"g\"");
}

#[test]
fn an_evicted_member_cannot_avoid_redelivery_by_committing_without_its_id() {
    let (node, mut client) = start("evict");
    produce(&mut client, "t", batch(&["a", "b", "c"]));
    let (member, generation) = stable(&mut client, "g");
    assert_eq!(read_from(&mut client, EARLIEST), 3);
    assert_eq!(commit_as(&mut client, &member, generation, 3), UNKNOWN_MEMBER_ID);
    assert_eq!(commit_as(&mut node.broker.connect(), "", -1, 1), 0);
    assert_eq!(commit_as(&mut client, "", -1, 3), UNKNOWN_MEMBER_ID);
    assert_eq!(fetch_offsets(&mut client, "g", "t", Some(&[0]))[0].1, 1);
}

#[test]
fn a_heartbeat_evicts_only_a_member_with_uncommitted_records() {
    let (node, mut client) = start("evict");
    let (member, generation) = stable(&mut client, "g");
    assert_eq!(read_from(&mut client, EARLIEST), 0);
    assert_eq!(heartbeat(&mut client, "g", &member, generation), 0);
    produce(&mut client, "t", batch(&["a"]));
    assert_eq!(read(&mut client, "t", 0).len(), 1);
    assert_eq!(heartbeat(&mut client, "g", &member, generation), UNKNOWN_MEMBER_ID);
    assert_eq!(each(&report(&node)["faults"], "api"), json!(["Heartbeat"]));
}

#[test]
fn a_streams_group_is_named_but_not_evicted_before_its_first_commit() {
    let (node, mut client) = start("evict");
    produce(&mut client, "t", batch(&["a"]));
    find_coordinator(&mut client, "g");
    let heartbeat = super::groups::join_streams_group(&mut client);
    assert_eq!(read_from(&mut client, EARLIEST), 1);
    assert_eq!(report(&node)["spared"], json!([{ "group": "g", "reason": "no-opportunity" }]));
    assert_eq!(client.call(&heartbeat, 0).error_code, 0);
}

#[test]
fn a_group_that_starts_at_the_end_resumes_there_after_an_eviction_or_a_failed_commit() {
    for (kind, reason) in [("evict", "not-read-again"), ("error", "kind-not-chosen")] {
        let (node, mut client) = start(kind);
        produce(&mut client, "t", batch(&["old"]));
        let (member, generation) = stable(&mut client, "g");
        assert_eq!(read_from(&mut client, LATEST), 0);
        produce(&mut client, "t", batch(&["a", "b"]));
        assert_eq!(read(&mut client, "t", 1).len(), 2);
        assert_eq!(heartbeat(&mut client, "g", &member, generation) == UNKNOWN_MEMBER_ID, kind == "evict");
        assert_ne!(commit_as(&mut client, &member, generation, 3), 0);
        assert_eq!(fetch_offsets(&mut client, "g", "t", Some(&[0]))[0].1, 1);
        assert_effect(&node, "start-committed", "at which group \"g\" began");
        assert_eq!(report(&node)["spared"], json!([{ "group": "g", "reason": reason }]));
    }
}

#[test]
fn a_group_whose_start_is_unknown_is_spared_and_named_until_it_has_committed() {
    let (node, mut client) = start("evict");
    produce(&mut client, "t", batch(&["a", "b", "c"]));
    let (member, generation) = stable(&mut client, "g");
    assert_eq!(fetch_offsets(&mut client, "g", "t", Some(&[0]))[0].1, -1);
    assert!(!read(&mut client, "t", 1).is_empty());
    assert_eq!(heartbeat(&mut client, "g", &member, generation), 0);
    assert_eq!(commit_as(&mut client, &member, generation, 2), 0);
    assert_eq!(report(&node)["spared"], json!([{ "group": "g", "reason": "unknown-start" }]));
    assert_eq!(commit_as(&mut client, &member, generation, 3), UNKNOWN_MEMBER_ID);
}

#[test]
fn two_groups_with_one_client_id_are_both_evicted() {
    let (node, mut client) = start("evict");
    produce(&mut client, "t", batch(&["a"]));
    let members = ["g", "h"].map(|group| (group, stable(&mut client, group)));
    for (group, _) in &members {
        assert_eq!(fetch_offsets(&mut client, group, "t", Some(&[0]))[0].1, -1);
    }
    for mut consumer in [node.broker.connect(), node.broker.connect()] {
        assert_eq!([EARLIEST, LATEST].map(|time| list_offsets(&mut consumer, "t", &[(0, time)])[0].offset), [0, 1]);
        assert_eq!(read(&mut consumer, "t", 0).len(), 1);
    }
    for (group, (member, generation)) in &members {
        assert_eq!(heartbeat(&mut client, group, member, *generation), UNKNOWN_MEMBER_ID);
    }
    assert_eq!(report(&node)["effects"], json!([]), "no offset needs to be committed for these groups");
}

#[test]
fn a_retry_without_idempotence_is_reported_as_written_twice() {
    let (node, _) = start("lost-response");
    write_twice(|| node.broker.connect(), "t");
    assert_effect(&node, "written-twice", "wrote 2 records twice to topic \"t\"");
}

#[test]
fn an_idempotent_retry_is_written_once() {
    let (node, mut client) = start("lost-response");
    let (id, epoch) = producer_id(&mut client);
    client.send(&produce_request("t", 0, sequenced(id, epoch, 0, 2), -1), 12);
    assert!(client.is_closed());
    let mut client = node.broker.connect();
    assert_eq!(produce(&mut client, "t", sequenced(id, epoch, 0, 2)).error_code, 0);
    assert_eq!(end_offset(&mut client, "t"), 2);
    assert_eq!(report(&node)["effects"], json!([]));
}

#[test]
fn a_transaction_is_reported_while_it_is_open() {
    let node = with_chaos("delay", &[]);
    let mut producer = Producer::first(&node.broker);
    assert_eq!(producer.write(), 0);
    assert_effect(&node, "open-transaction", "The transaction of \"x\" is still open");
    assert_eq!(producer.end(COMMIT), 0);
    assert_eq!(report(&node)["effects"], json!([]));
}

#[test]
fn a_fenced_producer_cannot_commit_and_its_records_are_aborted() {
    let node = with_chaos("fence", &[]);
    let mut producer = Producer::first(&node.broker);
    assert_eq!([producer.write(), producer.end(COMMIT)], [0, PRODUCER_FENCED]);
    wait_for("the abort marker", || producer.stable() == (2, vec![0]));
    assert_eq!(each(&report(&node)["faults"], "kind"), json!(["fence"]));
}

#[test]
fn a_small_fetch_returns_one_batch_and_the_next_fetch_the_rest() {
    let (node, mut client) = start("small-fetch");
    for value in ["a", "b", "c"] {
        produce(&mut client, "t", batch(&[value]));
    }
    assert_eq!(read(&mut client, "t", 2).len(), 1);
    assert_eq!(report(&node)["count"], 0, "a single batch cannot shrink");
    assert_eq!(read(&mut client, "t", 0), [(0, "a".to_owned())]);
    assert_eq!(read(&mut client, "t", 1), [(1, "b".to_owned()), (2, "c".to_owned())]);
    assert_eq!(each(&report(&node)["faults"], "kind"), json!(["small-fetch"]));
}

#[test]
fn a_producer_that_expects_no_response_gets_no_fault() {
    let (node, mut client) = start("default");
    for _ in 0..20 {
        client.send(&produce_request("t", 0, batch(&["a"]), 0), 12);
    }
    wait_for("all records", || end_offset(&mut client, "t") == 20);
    let report = report(&node);
    assert_eq!(report["count"], 0);
    assert!(report["text"].as_str().unwrap().contains("injected no fault"), "{report}");
}

#[test]
fn a_reset_renews_the_faults_and_keeps_the_report_since_startup() {
    let node = with_chaos("lost-response", &[]);
    for round in 1..=2 {
        create(&mut node.broker.connect(), "t", 1, &[]);
        write_twice(|| node.broker.connect(), "t");
        assert_eq!(report_since_reset(&node)["count"], 1);
        node.control("reset", json!({}));
        let recent = report_since_reset(&node);
        assert_eq!(json!([recent["count"], recent["faults"], recent["effects"]]), json!([0, [], []]));
        assert_eq!(report(&node)["count"], round);
    }
}

#[test]
fn there_is_no_report_without_chaos() {
    let node = Controlled::with(&[]);
    let (status, text) = node.send("GET", "/control/chaos", "");
    assert!(status == 404 && text.contains("--chaos"), "{status} {text}");
    assert_eq!(report_since_reset(&node), Value::Null);
}

#[test]
fn the_report_names_only_resources_that_the_reader_may_describe() {
    let mut node = with_chaos("lost-response", security::SETTINGS);
    let address = node.broker.address;
    let connect = || security::connect_at(address, "admin");
    for topic in ["mine", "secret"] {
        create(&mut connect(), topic, 1, &[]);
        write_twice(connect, topic);
    }
    node.allow_alice(Operation::Describe, ResourceType::Topic, "mine");
    node.log_in("alice", "alice");
    assert_eq!(node.send("GET", "/control/chaos", "").0, 403);
    node.allow_alice(Operation::Alter, ResourceType::Cluster, "kafka-cluster");
    assert_effect(&node, "written-twice", "twice to topic \"mine\"");
    for report in [report(&node), report_since_reset(&node)] {
        assert_eq!(report["count"], 2);
        assert_eq!(each(&report["faults"], "kind"), json!(["lost-response"]));
        assert!(!report.to_string().contains("secret"), "{report}");
    }
}
