//! What running clients have cached stays true through a reset. Stock clients are in the suite `resets`.

use super::*;
use crate::harness::client::Client;
use crate::node::consumer_groups::{beat, joining, standing};
use crate::node::groups::{commit, commit_request, fetch_offsets, heartbeat, join_request, stable, sync_request};
use crate::node::transactions::Producer;
use kafka_protocol::messages::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};
use kafka_protocol::messages::*;
use ottla_base::ids::Uuid;
use ottla_metadata::requests::{Request, Reset};

const UNKNOWN_TOPIC_OR_PARTITION: i16 = 3;
const UNKNOWN_MEMBER_ID: i16 = 25;
const REBALANCE_IN_PROGRESS: i16 = 27;
const INVALID_PRODUCER_ID_MAPPING: i16 = 49;
const GROUP_ID_NOT_FOUND: i16 = 69;

/// The topic's id and the leader epoch of each partition. A missing topic is created.
fn identity(client: &mut Client, topic: &str) -> (Uuid, Vec<i32>) {
    let topic = metadata_request::MetadataRequestTopic::default().with_name(Some(name(topic)));
    let request = MetadataRequest::default().with_topics(Some(vec![topic])).with_allow_auto_topic_creation(true);
    wait_for("the topic", || client.call(&request, 12).topics[0].error_code == 0);
    let topic = client.call(&request, 12).topics.remove(0);
    (topic.topic_id, topic.partitions.iter().map(|partition| partition.leader_epoch).collect())
}

/// The highest offset at which a consumer that has read partition 0 in `epoch` may resume.
fn end_of_epoch(client: &mut Client, topic: &str, epoch: i32) -> i64 {
    let partition = OffsetForLeaderPartition::default().with_current_leader_epoch(-1).with_leader_epoch(epoch);
    let topic = OffsetForLeaderTopic::default().with_topic(name(topic)).with_partitions(vec![partition]);
    client.call(&OffsetForLeaderEpochRequest::default().with_topics(vec![topic]), 4).topics[0].partitions[0].end_offset
}

#[test]
fn only_a_topic_that_a_reset_has_deleted_is_auto_created_without_an_error() {
    let node = Controlled::with(&[]);
    let mut client = node.broker.connect();
    create(&mut client, "t", 3, &[]);
    node.control("reset", json!({}));
    let error_of = |client: &mut Client, topic| {
        let topic = metadata_request::MetadataRequestTopic::default().with_name(Some(name(topic)));
        let request = MetadataRequest::default().with_topics(Some(vec![topic])).with_allow_auto_topic_creation(true);
        client.call(&request, 12).topics[0].error_code
    };
    assert_eq!([error_of(&mut client, "t"), error_of(&mut client, "new")], [0, UNKNOWN_TOPIC_OR_PARTITION]);
    delete(&mut client, "t");
    assert_eq!(error_of(&mut client, "t"), UNKNOWN_TOPIC_OR_PARTITION);
}

#[test]
fn the_next_topic_of_a_name_has_its_id_its_partitions_and_higher_epochs() {
    let node = Controlled::with(&[]);
    let mut client = node.broker.connect();
    let id = create(&mut client, "t", 3, &[]);
    produce(&mut client, "t", batch(&["old"]));
    node.control("reset", json!({}));
    node.control("reset", json!({}));
    assert_eq!(node.ask("topics", json!({ "internal": true }))["total"], 0);
    assert_eq!(identity(&mut client, "t"), (id, vec![2; 3]));
    assert_eq!(produce(&mut client, "t", batch(&["new"])).base_offset, 0);
    assert_eq!(end_of_epoch(&mut client, "t", 0), 0);
    node.control("reset", json!({}));

    let Controlled { broker, dir, .. } = node;
    broker.stop();
    let broker = Broker::on(dir.path(), &[]);
    let mut client = broker.connect();
    create(&mut client, "t", 1, &[]);
    assert_eq!(identity(&mut client, "t"), (id, vec![4]));
    assert_eq!(end_offset(&mut client, "t"), 0);
    // After an ordinary deletion, a recreated topic gets a new id, as in Kafka.
    delete(&mut client, "t");
    assert_ne!(create(&mut client, "t", 1, &[]), id);
    assert_eq!(identity(&mut client, "t").1, [0]);
}

#[test]
fn an_id_is_not_given_again_if_a_log_may_still_have_it() {
    let node = Controlled::with(&[]);
    let mut client = node.broker.connect();
    let first = create(&mut client, "t", 1, &[]);
    wait_for("the log", || end_offset(&mut client, "t") == 0);
    // The broker cannot rename this log, as if its disk were away.
    std::fs::rename(node.dir.path().join("data/t-0"), node.dir.path().join("away")).unwrap();
    node.control("reset", json!({}));
    let second = create(&mut client, "t", 1, &[]);
    assert_ne!(second, first);
    node.control("reset", json!({}));
    assert_eq!(create(&mut client, "t", 1, &[]), second);

    // A deletion that does not record the logs as removed must not allow the id to be reused.
    let request = Request::Reset(Reset { deleted_topics: vec![second], notes: Vec::new() });
    let deletion = node.broker.node().unwrap().node().controller.request_and_apply(request, 120_000);
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(deletion).unwrap();
    assert_ne!(create(&mut client, "t", 1, &[]), second);
}

#[test]
fn the_topic_of_the_registry_gets_a_new_id() {
    let node = Controlled::with(&[]);
    let mut client = node.broker.connect();
    let id = create(&mut client, "_schemas", 1, &[("cleanup.policy", "compact")]);
    node.control("reset", json!({}));
    assert_ne!(create(&mut client, "_schemas", 1, &[("cleanup.policy", "compact")]), id);
}

#[test]
fn kept_topics_are_empty_and_keep_their_end_offsets() {
    let node = Controlled::with(&["delete.topic.enable=false"]);
    let (mut producer, mut client) = (Producer::first(&node.broker), node.broker.connect());
    let id = create(&mut client, "compacted", 2, &[("cleanup.policy", "compact")]);
    let _ = ["a", "b"].map(|key| produce(&mut client, "compacted", keyed(key, key)));
    assert_eq!(producer.write(), 0);
    node.control("reset", json!({ "keep_topics": true }));
    assert_eq!(identity(&mut client, "compacted"), (id, vec![2; 2]));
    let offsets = list_offsets(&mut client, "compacted", &[(0, -2), (1, -1)]);
    assert_eq!([offsets[0].offset, offsets[1].offset, end_of_epoch(&mut client, "compacted", 0)], [2, 0, 2]);
    assert_ne!(produce(&mut client, "compacted", batch(&["it is still compacted, and needs keys"])).error_code, 0);
    assert_eq!(produce(&mut client, "compacted", keyed("c", "c")).base_offset, 2);
    assert_eq!(fetch(&mut client, "t", 1).last_stable_offset, 1);
    assert_eq!(node.rejection("/control/reset", json!({ "keep_topics": "yes" })).0, 400);
    node.control("reset", json!({}));
    assert_eq!(node.ask("topics", json!({}))["total"], 0);
}

#[test]
fn a_restore_is_a_truncation_under_a_higher_epoch_and_can_keep_other_topics() {
    let node = Controlled::with(&[]);
    let mut client = node.broker.connect();
    let id = create(&mut client, "t", 1, &[]);
    produce(&mut client, "t", batch(&["a", "b"]));
    node.control("snapshots", json!({ "name": "s" }));
    create(&mut client, "later", 1, &[]);
    for round in 1..=2 {
        let _ = ["t", "later"].map(|topic| produce(&mut client, topic, batch(&["c"])));
        node.control("reset", json!({ "snapshot": "s", "keep_topics": true }));
        assert_eq!(identity(&mut client, "t"), (id, vec![2 * round]));
        assert_eq!(produce(&mut client, "t", batch(&["d"])).base_offset, 2);
        assert_eq!(end_of_epoch(&mut client, "t", 2 * round - 2), 2);
        assert_eq!(list_offsets(&mut client, "later", &[(0, -2)])[0].offset, i64::from(round));
    }
}

#[test]
fn a_transactional_producer_continues_unless_its_transaction_was_open() {
    let node = Controlled::with(&[]);
    let mut producer = Producer::first(&node.broker);
    for _ in 0..2 {
        assert_eq!([producer.write(), producer.end(true)], [0; 2]);
        node.control("reset", json!({ "keep_topics": true }));
        node.control("reset", json!({ "keep_topics": true }));
    }
    assert_eq!(producer.write(), 0);
    node.control("reset", json!({ "keep_topics": true }));
    assert_eq!([producer.write(), producer.end(true)], [INVALID_PRODUCER_ID_MAPPING; 2]);
}

#[test]
fn a_member_gets_no_record_until_it_is_notified_and_its_group_gets_offsets() {
    let node = Controlled::with(&[]);
    let mut client = node.broker.connect();
    create(&mut client, "t", 2, &[]);
    produce(&mut client, "t", batch(&["old"]));
    find_coordinator(&mut client, "g");
    assert_eq!(client.call(&beat("g", "m", 1), 1).error_code, GROUP_ID_NOT_FOUND);
    let (epoch, partitions) = standing(&mut client, &joining("g", "m"));
    assert_eq!(partitions, Some(vec![0, 1]));
    std::thread::scope(|scope| {
        let reset = scope.spawn(|| node.control("reset", json!({ "keep_topics": true })));
        let mut reader = node.broker.connect();
        wait_for("the new topic", || identity(&mut reader, "t").1 == [2, 2]);
        assert_eq!(produce(&mut reader, "t", batch(&["new"])).base_offset, 1);
        let records = read(&mut reader, "t", 1);
        // On a very slow machine the reset has stopped waiting for the member by now.
        assert!(records.is_empty() || reset.is_finished() || !is_paused(&node), "{records:?}");
        assert_eq!(client.call(&beat("g", "m", epoch), 1).error_code, UNKNOWN_MEMBER_ID);
        standing(&mut client, &joining("g", "m"));
    });
    assert_eq!(fetch_offsets(&mut client, "g", "t", None), [(0, 1, String::new(), 0), (1, 0, String::new(), 0)]);
    assert_eq!(read(&mut client, "t", 1), [(1, "new".to_owned())]);
}

/// A reset stops waiting for a silent member after this time, which a very slow machine may take for a test's steps.
const HEARTBEAT_TIME_MAX: std::time::Duration = std::time::Duration::from_secs(7);

#[test]
fn a_consumer_group_assigns_restored_partitions_when_all_members_are_back() {
    let node = Controlled::with(&["group.consumer.assignment.interval.ms=0"]);
    let mut client = node.broker.connect();
    create(&mut client, "t", 1, &[]);
    produce(&mut client, "t", batch(&["restored"]));
    node.control("snapshots", json!({ "name": "s" }));
    find_coordinator(&mut client, "g");
    assert_eq!(standing(&mut client, &joining("g", "a")).1, Some(vec![0]));
    let (epoch, _) = standing(&mut client, &joining("g", "b"));
    let begin = std::time::Instant::now();
    std::thread::scope(|scope| {
        let reset = scope.spawn(|| node.control("reset", json!({ "snapshot": "s" })));
        wait_for("the reset", || client.call(&beat("g", "b", epoch), 1).error_code != 0);
        let (epoch, alone) = standing(&mut client, &joining("g", "a"));
        assert!(alone == Some(Vec::new()) || begin.elapsed() >= HEARTBEAT_TIME_MAX, "{alone:?}");
        let (_, second) = standing(&mut client, &joining("g", "b"));
        let (_, first) = standing(&mut client, &beat("g", "a", epoch));
        assert_eq!([first.or(alone), second].map(Option::unwrap_or_default).concat(), [0]);
        wait_for("the end of the reset", || {
            read(&mut client, "t", 1);
            reset.is_finished()
        });
    });
}

#[test]
fn a_classic_group_forms_its_first_generation_when_all_members_are_back() {
    let node = Controlled::with(&[]);
    let (mut a, mut b) = (node.broker.connect(), node.broker.connect());
    let join = |member: &str| join_request("g", member, &["range"]);
    let (old, _) = stable(&mut a, "g");
    b.send(&join(""), 3);
    wait_for("a rebalance", || heartbeat(&mut a, "g", &old, 1) == REBALANCE_IN_PROGRESS);
    assert_eq!([a.call(&join(&old), 3).generation_id, b.receive::<JoinGroupRequest>(3).generation_id], [2, 2]);
    let begin = std::time::Instant::now();
    std::thread::scope(|scope| {
        scope.spawn(|| node.control("reset", json!({})));
        wait_for("the reset", || heartbeat(&mut a, "g", &old, 2) == UNKNOWN_MEMBER_ID);
        a.send(&join(""), 3);
        let describe = DescribeGroupsRequest::default().with_groups(vec![group("g")]);
        wait_for("the first member", || b.call(&describe, 5).groups[0].members.len() == 1);
        b.send(&join(""), 3);
        let leader = a.receive::<JoinGroupRequest>(3);
        assert!(leader.members.len() == 2 || begin.elapsed() >= HEARTBEAT_TIME_MAX, "{leader:?}");
        a.call(&sync_request("g", &leader.member_id, leader.generation_id, &[]), 5);
    });
}

fn is_paused(node: &Controlled) -> bool {
    node.broker.node().unwrap().node().testing.controls.as_ref().unwrap().consumers.paused().is_some()
}

#[test]
fn a_former_member_may_ask_for_offsets_while_a_reset_waits() {
    use ottla_protocol::messages::offset_fetch_request::{OffsetFetchRequest, OffsetFetchRequestGroup};
    let node = Controlled::with(&[]);
    let mut client = node.broker.connect();
    create(&mut client, "t", 1, &[]);
    find_coordinator(&mut client, "g");
    standing(&mut client, &joining("g", "m"));
    let member_id = Some(s("former"));
    let group =
        OffsetFetchRequestGroup::default().with_group_id(s("g").into()).with_member_id(member_id).with_member_epoch(5);
    let request = OffsetFetchRequest::default().with_groups(vec![group]);
    assert_eq!(client.call(&request, 9).groups[0].error_code, UNKNOWN_MEMBER_ID);
    let consumers = &node.broker.node().unwrap().node().testing.controls.as_ref().unwrap().consumers;
    consumers.pause(std::time::Duration::from_secs(3600));
    assert_eq!(client.call(&request, 9).groups[0].error_code, 0);
}

/// The topic id, the offset and the error that OffsetFetch returns for partition 0.
fn offset_by_id(client: &mut Client, group_id: &str, topic_id: Uuid) -> (Uuid, i64, i16) {
    use ottla_protocol::messages::offset_fetch_request::{
        OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopics,
    };
    let topic = OffsetFetchRequestTopics::default().with_topic_id(topic_id).with_partition_indexes(vec![0]);
    let group = OffsetFetchRequestGroup::default().with_group_id(s(group_id).into()).with_topics(Some(vec![topic]));
    let response = client.call(&OffsetFetchRequest::default().with_groups(vec![group]), 10);
    let topic = &response.groups[0].topics[0];
    (topic.topic_id, topic.partitions[0].committed_offset, topic.partitions[0].error_code)
}

#[test]
fn a_classic_group_rebalances_when_its_topic_is_back() {
    let node = Controlled::with(&[]);
    let mut client = node.broker.connect();
    let topic_id = create(&mut client, "t", 1, &[]);
    let (old, generation) = stable(&mut client, "g");
    assert_eq!(commit(&mut client, &commit_request("g", "t", &old, generation, &[(0, 5)]), 8), [(0, 0)]);
    let (member, generation) = std::thread::scope(|scope| {
        scope.spawn(|| node.control("reset", json!({})));
        wait_for("the reset", || heartbeat(&mut client, "g", &old, generation) == UNKNOWN_MEMBER_ID);
        stable(&mut client, "g")
    });
    assert_eq!(heartbeat(&mut client, "g", &member, generation), 0);
    assert_eq!(offset_by_id(&mut client, "g", topic_id), (topic_id, 0, 0));
    create(&mut client, "t", 1, &[]);
    wait_for("a rebalance", || heartbeat(&mut client, "g", &member, generation) == REBALANCE_IN_PROGRESS);
    assert_eq!(fetch_offsets(&mut client, "g", "t", None), [(0, 0, String::new(), 0)]);
}

#[test]
fn a_member_whose_connection_is_closed_leaves_no_group() {
    let node = Controlled::with(&[]);
    let mut client = node.broker.connect();
    create(&mut client, "t", 1, &[]);
    find_coordinator(&mut client, "g");
    standing(&mut client, &joining("g", "m"));
    drop(client);
    let consumers = &node.broker.node().unwrap().node().testing.controls.as_ref().unwrap().consumers;
    wait_for("the connection's end", || consumers.responded_to().iter().all(|(_, is_connected)| !is_connected));
    node.control("reset", json!({}));
    assert_eq!(node.ask("topics", json!({ "internal": true }))["total"], 0);
}

#[test]
fn a_schema_id_keeps_its_meaning() {
    let files = tempfile::tempdir().unwrap();
    let file = files.path().join("registry");
    let node = Controlled::of(&[], |it| {
        (it.schema_registry, it.schema_registry_file) = (Some("0".into()), Some(file.clone()))
    });
    let address = std::fs::read_to_string(&file).unwrap().trim().strip_prefix("http://").unwrap().parse().unwrap();
    let call = |method: &str, path: &str, body: &str| {
        let head = format!(
            "Host: localhost\r\nConnection: close\r\nContent-Type: application/json\r\nContent-Length: {}",
            body.len()
        );
        let response = send(address, &format!("{method} {path} HTTP/1.1\r\n{head}\r\n\r\n{body}"));
        serde_json::from_str::<Value>(response.split_once("\r\n\r\n").unwrap().1).unwrap()
    };
    let record = |name: &str, kind: &str| {
        // The text is longer than one string of the metadata log.
        let field = json!({ "name": "f", "type": kind, "doc": "é".repeat(20_000) });
        json!({ "type": "record", "name": name, "fields": [field] }).to_string()
    };
    let register = |name: &str, kind: &str, references: Value| {
        let body = json!({ "schema": record(name, kind), "references": references }).to_string();
        call("POST", &format!("/subjects/{name}/versions"), &body)["id"].clone()
    };
    let to_item = json!([{ "name": "Item", "subject": "Item", "version": 1 }]);
    assert_eq!(register("Seed", "int", json!([])), 1);
    node.control("snapshots", json!({ "name": "s" }));
    assert_eq!([register("Item", "int", json!([])), register("Order", "Item", to_item.clone())], [2, 3]);
    let before =
        ["/schemas/ids/3?subject=Order", "/subjects/Item/versions/1"].map(|path| (path, call("GET", path, "")));
    for (body, subjects, next_id) in [(json!({ "snapshot": "s" }), json!(["Seed"]), 4), (json!({}), json!([]), 5)] {
        node.control("reset", body);
        assert_eq!(call("GET", "/subjects", ""), subjects);
        assert!(before.iter().all(|(path, response)| call("GET", path, "") == *response));
        assert_eq!(call("GET", "/subjects/Order/versions/1", "")["error_code"], 40401);
        assert_eq!(register(&format!("Refund{next_id}"), "int", json!([])), next_id);
    }
    // The same schema text gets a new id if its reference resolves to a different schema.
    assert_eq!([register("Item", "long", json!([])), register("Order", "Item", to_item.clone())], [6, 7]);
    node.control("reset", json!({}));
    assert_eq!([register("Item", "int", json!([])), register("Order", "Item", to_item)], [2, 3]);
}
