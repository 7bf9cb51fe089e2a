//! The controls `evict` and `wait`, with each type of group.

use super::*;
use crate::harness::client::Client;
use crate::node::consumer_groups::{beat, joining, standing};
use crate::node::groups::{commit, commit_request, heartbeat, join_request, stable, sync_request};
use crate::node::share_partitions::{self, ACCEPT, EARLIEST, Member};
use crate::node::transactions::{ABORT, COMMIT, Producer};
use kafka_protocol::messages::DeleteRecordsRequest;
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use ottla_protocol::messages::StreamsGroupHeartbeatRequest;
use ottla_protocol::messages::streams_group_heartbeat_request::{Subtopology, Topology};
use std::thread;

const UNKNOWN_MEMBER_ID: i16 = 25;
const REBALANCE_IN_PROGRESS: i16 = 27;
const AT_ONCE: &[&str] = &[
    "group.consumer.assignment.interval.ms=0",
    "group.streams.assignment.interval.ms=0",
    "group.streams.initial.rebalance.delay.ms=0",
];

/// Starts a node with a coordinator, and a topic "t" of two partitions.
fn start() -> (Controlled, Client) {
    let node = Controlled::with(AT_ONCE);
    let mut client = node.broker.connect();
    create(&mut client, "t", 2, &[]);
    find_coordinator(&mut client, "g");
    (node, client)
}

fn goal(mut fields: Value, timeout_ms: i64) -> Value {
    (fields["group"], fields["timeout_ms"]) = (json!("g"), json!(timeout_ms));
    fields
}

fn reached(node: &Controlled, fields: Value) -> Value {
    node.control("wait", goal(fields, 60_000))
}

/// Asserts that a wait for "g" times out, and eventually for this reason.
fn assert_missing(node: &Controlled, fields: Value, reason: &str) {
    wait_for(reason, || {
        let (status, text) = node.rejection("/control/wait", goal(fields.clone(), 0));
        assert_eq!(status, 504, "{text}");
        text.contains(reason)
    });
}

fn caught_up() -> Value {
    json!({ "caught_up": true })
}

fn commit_offset(client: &mut Client, offset: i64) {
    assert_eq!(commit(client, &commit_request("g", "t", "", -1, &[(0, offset)]), 9), [(0, 0)]);
}

fn evict(node: &Controlled, member: Option<&str>) -> Value {
    node.control("evict", json!({ "group": "g", "member": member }))["evicted"].take()
}

#[test]
fn an_evicted_classic_member_cannot_commit() {
    let (node, mut client) = start();
    let (member, generation) = stable(&mut client, "g");
    assert_eq!(reached(&node, json!({})), json!({ "state": "Stable", "members": 1 }));
    assert_eq!(evict(&node, None), json!([&*member]));
    let request = commit_request("g", "t", &member, generation, &[(0, 1)]);
    assert_eq!(commit(&mut client, &request, 9), [(0, UNKNOWN_MEMBER_ID)]);
    assert_eq!(heartbeat(&mut client, "g", &member, generation), UNKNOWN_MEMBER_ID);
    assert_eq!(reached(&node, json!({ "members": 0 })), json!({ "state": "Empty", "members": 0 }));
    assert_eq!(node.rejection("/control/evict", json!({ "group": "g" })).0, 409);
    assert_missing(&node, caught_up(), "neither members nor committed offsets");
}

#[test]
fn a_static_member_is_evicted_by_its_instance_id_and_can_join_again() {
    let (node, mut client) = start();
    for _ in 0..2 {
        let joined = client.call(&join_request("g", "", &["range"]).with_group_instance_id(Some(s("pod"))), 5);
        assert_eq!(evict(&node, Some("pod")), json!([&*joined.member_id]));
        assert_eq!(heartbeat(&mut client, "g", &joined.member_id, joined.generation_id), UNKNOWN_MEMBER_ID);
    }
}

#[test]
fn a_classic_group_is_awaited_until_every_member_has_synced() {
    let (node, mut client) = start();
    let (leader, generation) = stable(&mut client, "g");
    let mut other = node.broker.connect();
    let join = thread::spawn(move || other.call(&join_request("g", "", &["range"]), 3));
    wait_for("a rebalance", || heartbeat(&mut client, "g", &leader, generation) == REBALANCE_IN_PROGRESS);
    let generation = client.call(&join_request("g", &leader, &["range"]), 3).generation_id;
    let follower = join.join().unwrap().member_id;
    client.call(&sync_request("g", &leader, generation, &[(&leader, "a"), (&follower, "b")]), 5);
    assert_missing(&node, json!({ "members": 2 }), "has not received its assignment");
    client.call(&sync_request("g", &follower, generation, &[]), 5);
    assert_eq!(reached(&node, json!({ "members": 2 }))["members"], 2);
    assert_missing(&node, json!({ "members": 1 }), "2 member(s) instead of 1");
}

#[test]
fn the_partitions_of_an_evicted_consumer_go_to_the_other_member() {
    let (node, mut client) = start();
    let (first, _) = standing(&mut client, &joining("g", "a").with_instance_id(Some(s("pod"))));
    let (second, _) = standing(&mut client, &joining("g", "b"));
    assert_missing(&node, json!({ "members": 2 }), "Reconciling");
    assert_eq!(evict(&node, Some("pod")), json!(["a"]));
    assert_eq!(client.call(&beat("g", "a", first), 1).error_code, UNKNOWN_MEMBER_ID);
    assert_missing(&node, json!({ "members": 1 }), "Assigning");
    assert_eq!(standing(&mut client, &beat("g", "b", second)).1.map(|all| all.len()), Some(2));
    assert_eq!(reached(&node, json!({ "members": 1, "caught_up": true }))["state"], "Stable");
}

#[test]
fn the_topics_of_a_regular_expression_are_awaited() {
    let (node, mut client) = start();
    produce(&mut client, "t", batch(&["a"]));
    standing(
        &mut client,
        &joining("g", "a").with_subscribed_topic_names(None).with_subscribed_topic_regex(Some(s("t.*"))),
    );
    assert_missing(&node, json!({}), "Assigning");
    assert_missing(&node, caught_up(), "t-0 ends at offset 1, and the group has committed no offset");
}

/// Joins the streams group "g" as the member "m", and returns that member's next heartbeat.
pub(super) fn join_streams_group(client: &mut Client) -> StreamsGroupHeartbeatRequest {
    let part = Subtopology::default().with_subtopology_id(s("0")).with_source_topics(vec![s("t").into()]);
    let mut request = StreamsGroupHeartbeatRequest::default()
        .with_group_id(s("g").into())
        .with_member_id(s("m"))
        .with_rebalance_timeout_ms(600_000)
        .with_topology(Some(Topology::default().with_subtopologies(vec![part])))
        .with_active_tasks(Some(Vec::new()))
        .with_standby_tasks(Some(Vec::new()))
        .with_warmup_tasks(Some(Vec::new()));
    (request.member_epoch, request.topology) = (client.call(&request, 0).member_epoch, None);
    request
}

#[test]
fn a_streams_member_is_awaited_and_evicted() {
    let (node, mut client) = start();
    let request = join_streams_group(&mut client);
    assert_eq!(reached(&node, json!({ "members": 1, "caught_up": true }))["state"], "Stable");
    assert_eq!(evict(&node, Some("m")), json!(["m"]));
    assert_eq!(client.call(&request, 0).error_code, UNKNOWN_MEMBER_ID);
}

#[test]
fn an_evicted_share_consumer_loses_its_records() {
    let node = Controlled::with(share_partitions::SETTINGS);
    share_partitions::prepare(&node.broker, &[EARLIEST]);
    let mut first = Member::join(&node.broker);
    assert_missing(&node, json!({}), "no member has fetched from t-0");
    assert_eq!(first.take(), (0, 9));
    assert_eq!(reached(&node, json!({}))["members"], 1);
    assert_missing(&node, caught_up(), "t-0 has 10 unacknowledged");
    assert_eq!(evict(&node, None).as_array().unwrap().len(), 1);
    assert!(!node.broker.node().unwrap().node().shares.sessions.lock().has_group(&"g".into()));
    assert_eq!(Member::join(&node.broker).consume(&[ACCEPT]), (0, 9));
    assert_eq!(reached(&node, caught_up())["members"], 1);
}

#[test]
fn markers_and_aborted_records_need_no_commit() {
    let node = Controlled::with(&[]);
    let (mut producer, mut client) = (Producer::first(&node.broker), node.broker.connect());
    find_coordinator(&mut client, "g");
    assert_eq!([producer.write(), producer.end(COMMIT)], [0, 0]);
    commit_offset(&mut client, 1);
    reached(&node, caught_up());
    assert_eq!(producer.write(), 0);
    assert_missing(&node, caught_up(), "t-0 has an open transaction at offset 2");
    assert_eq!(producer.end(ABORT), 0);
    reached(&node, caught_up());
    assert_eq!([producer.write(), producer.end(COMMIT)], [0, 0]);
    assert_missing(&node, caught_up(), "t-0 ends at offset 6, and the group has committed 1");
}

#[test]
fn an_offset_counts_once_its_transaction_has_committed() {
    let node = Controlled::with(&[]);
    let (mut producer, mut client) = (Producer::first(&node.broker), node.broker.connect());
    find_coordinator(&mut client, "g");
    produce(&mut client, "t", batch(&["a"]));
    commit_offset(&mut client, 0);
    assert_eq!(producer.send_offset(1), 0);
    assert_missing(&node, caught_up(), "in a transaction that is still open");
    assert_eq!(producer.end(COMMIT), 0);
    assert_eq!(reached(&node, caught_up())["state"], "Empty");
}

#[test]
fn empty_partitions_and_deleted_records_need_no_commit() {
    let (node, mut client) = start();
    produce(&mut client, "t", batch(&["a", "b"]));
    commit_offset(&mut client, 1);
    assert_missing(&node, caught_up(), "t-0 ends at offset 2, and the group has committed 1");
    let partitions = vec![DeleteRecordsPartition::default().with_offset(2)];
    let topic = DeleteRecordsTopic::default().with_name(name("t")).with_partitions(partitions);
    client.call(&DeleteRecordsRequest::default().with_topics(vec![topic]), 2);
    assert_eq!(reached(&node, caught_up())["members"], 0);
    assert_missing(&node, json!({ "caught_up": true, "topics": ["t", "u"] }), "there is no topic \"u\"");
}

#[test]
fn waits_are_limited_and_block_no_other_control() {
    let node = Controlled::with(&[]);
    let body = goal(json!({}), 600_000).to_string();
    let request =
        format!("POST /control/wait HTTP/1.1\r\n{}Content-Length: {}\r\n\r\n{body}", node.headers, body.len());
    let admin = node.admin;
    let waits = Vec::from_iter(vec![request; 25].into_iter().map(|it| thread::spawn(move || send(admin, &it))));
    wait_for("a rejection", || waits.iter().any(|wait| wait.is_finished()));
    node.advance(DAY_MS);
    stable(&mut node.broker.connect(), "g");
    let responses = Vec::from_iter(waits.into_iter().map(|wait| wait.join().unwrap()));
    let count = |text| responses.iter().filter(|response| response.contains(text)).count();
    assert_eq!([count("Stable"), count("24 waits are already in progress")], [24, 1], "{responses:?}");
}

#[test]
fn errors_say_what_exists_and_what_is_allowed() {
    let (node, mut client) = start();
    standing(&mut client, &joining("g", "a"));
    for (control, body, status, text) in [
        ("evict", json!({ "group": "h" }), 404, "there is no group \"h\"; existing groups: \"g\""),
        ("evict", json!({ "group": "g", "member": "b" }), 404, "has no member \"b\"; its members: \"a\" (client id"),
        ("wait", json!({ "group": "h", "members": 0, "timeout_ms": 1 }), 504, "existing groups: \"g\""),
        ("wait", json!({ "group": "g", "timeout_ms": 600_001 }), 400, "from 0 to 600000"),
        ("wait", json!({ "group": "g", "members": -1 }), 400, "members is -1"),
        ("wait", json!({ "group": "g", "topics": ["t"] }), 400, "only with \"caught_up\":true"),
        ("wait", json!({ "group": "g", "caught_up": true, "topics": "t" }), 400, "a list of one or more topic names"),
    ] {
        let rejection = node.rejection(&format!("/control/{control}"), body);
        assert!(rejection.0 == status && rejection.1.contains(text), "{rejection:?}");
    }
}
