//! The web UI's data on brokers: cluster health, partial results when a broker fails, disks and settings.

use super::*;
use crate::harness::client::Client;
use crate::node::followers::Follower;
use crate::node::security::{SETTINGS, connect_at};
use bytes::BytesMut;
use kafka_protocol::messages::create_topics_request::CreatableReplicaAssignment;
use kafka_protocol::messages::{BrokerHeartbeatRequest, BrokerId, ProduceRequest, RequestHeader};
use kafka_protocol::protocol::Encodable;
use ottla_metadata::acl::{Operation, ResourceType};

/// A node whose peer, broker 2, is registered and accepts connections, but never responds.
fn with_silent_peer() -> (Controlled, Follower) {
    let node = Controlled::of(&["broker.session.timeout.ms=600000"], |options| {
        options.test_controls = false;
        keep_default_waits(options);
    });
    let peer = Follower::join(&node.broker);
    (node, peer)
}

pub(super) fn create_on(client: &mut Client, topic: &str, brokers: &[i32], configs: &[(&str, &str)]) {
    let mut request = create_request(topic, -1, configs);
    let replicas = brokers.iter().copied().map(BrokerId).collect();
    request.topics[0].replication_factor = -1;
    request.topics[0].assignments = vec![CreatableReplicaAssignment::default().with_broker_ids(replicas)];
    assert_eq!(client.call(&request, 7).topics[0].error_code, 0, "{topic}");
}

fn fence_peer(node: &Controlled) {
    let metadata = &node.broker.node().unwrap().node().metadata;
    let heartbeat = BrokerHeartbeatRequest::default().with_broker_id(BrokerId(2)).with_want_fence(true);
    let heartbeat = heartbeat.with_broker_epoch(metadata.image().broker(2).unwrap().epoch);
    let response = node.broker.connect_to_controller().call(&heartbeat.with_current_metadata_offset(i64::MAX), 1);
    assert!(response.is_fenced, "{response:?}");
    wait_for("the fence", || metadata.image().broker(2).unwrap().fenced);
}

fn counts(offline: u32, below_min_isr: u32, under_replicated: u32) -> Value {
    json!({ "offline": offline, "below_min_isr": below_min_isr, "under_replicated": under_replicated })
}

#[test]
fn a_healthy_node_reports_no_problem_and_nothing_missing() {
    let node = Controlled::with(&[]);
    create(&mut node.broker.connect(), "t", 2, &[("min.insync.replicas", "2")]);
    let sound = json!({
        "stale": null, "has_controller": true, "down": [], "unreached": [], "restricted": [],
        "partitions": counts(0, 0, 0), "disks": [], "failed_coordinators": 0, "corrupt": 0, "offline_replicas": [],
    });
    assert_eq!(node.ask("health", json!({})), sound);
    for list in ["groups", "transactions"] {
        let nothing = json!({ "unreached": [], "no_coordinator": false, "unread": 0 });
        assert_eq!(node.ask(list, json!({}))["missing"], nothing, "{list}");
    }
    assert_eq!(node.ask("topics", json!({}))["unread"], 0);
    assert_eq!(node.rejection("/api/topics", json!({ "condition": "bad" })).0, 400);
}

#[test]
fn lists_name_a_silent_broker_and_say_when_nobody_could_be_asked() {
    let (node, _peer) = with_silent_peer();
    let mut client = node.broker.connect();
    for topic in ["t", "__consumer_offsets", "__transaction_state"] {
        create_on(&mut client, topic, &[2], &[]);
    }
    // Each query waits for the peer, so they run side by side.
    let ask_all = || {
        let node = &node;
        std::thread::scope(|scope| {
            let queries = ["health", "groups", "transactions", "topics", "disks"];
            queries.map(|query| scope.spawn(move || node.ask(query, json!({})))).map(|it| it.join().unwrap())
        })
    };
    let [health, groups, transactions, topics, disks] = ask_all();
    assert_eq!([&health["unreached"], &health["down"]], [&json!([2]), &json!([])]);
    let silent = json!({ "unreached": [2], "no_coordinator": false, "unread": 0 });
    assert_eq!([&groups["missing"], &transactions["missing"]], [&silent, &silent]);
    assert_eq!([&topics["unread"], &topics["topics"][0]["records"]], [&json!(1), &json!(null)]);
    assert!(disks["brokers"][1]["error"].is_string(), "{disks}");

    fence_peer(&node);
    let [health, groups, transactions, _, disks] = ask_all();
    assert_eq!([&health["unreached"], &health["down"]], [&json!([]), &json!([2])]);
    let dead = json!({ "unreached": [], "no_coordinator": true, "unread": 0 });
    assert_eq!([&groups["missing"], &transactions["missing"]], [&dead, &dead]);
    assert_eq!(node.ask("consumers", json!({ "topic": "t" }))["missing"], dead);
    assert_eq!(each(&disks["brokers"], "error"), json!([null, "BROKER_NOT_AVAILABLE"]));
    assert_eq!(node.rejection("/api/settings", json!({ "broker": 2 })).0, 503);
}

#[test]
fn a_partition_counts_once_under_its_worst_condition_and_only_for_authorized_users() {
    let (node, _peer) = with_silent_peer();
    let mut client = node.broker.connect();
    create_on(&mut client, "alone", &[2], &[]);
    create_on(&mut client, "copied", &[1, 2], &[]);
    create_on(&mut client, "sound", &[1], &[]);
    create_on(&mut client, "strict", &[1, 2], &[("min.insync.replicas", "2")]);
    fence_peer(&node);
    assert_eq!(node.ask("health", json!({}))["partitions"], counts(1, 1, 1));
    let all = json!([counts(1, 0, 0), counts(0, 0, 1), counts(0, 0, 0), counts(0, 1, 0)]);
    assert_eq!(each(&node.ask("topics", json!({}))["topics"], "conditions"), all);
    for (condition, topic) in [("offline", "alone"), ("under_replicated", "copied"), ("below_min_isr", "strict")] {
        assert_eq!(each(&node.ask("topics", json!({ "condition": condition }))["topics"], "name"), json!([topic]));
        assert_eq!(node.ask("topic", json!({ "topic": topic }))["partitions"][0]["condition"], condition);
    }

    let Controlled { broker, dir, .. } = node;
    broker.stop();
    let mut node = Controlled::in_dir(dir, SETTINGS, |options| options.test_controls = false);
    node.log_in("alice", "alice");
    assert_eq!(node.ask("health", json!({}))["partitions"], counts(0, 0, 0));
    assert_eq!(node.ask("topics", json!({ "condition": "offline" }))["total"], 0);
    // Describe alone does not reveal min.insync.replicas.
    for (operation, wanted) in [(Operation::Describe, counts(0, 0, 1)), (Operation::Write, counts(0, 1, 0))] {
        node.allow_alice(operation, ResourceType::Topic, "strict");
        wait_for("the partition's condition", || node.ask("health", json!({}))["partitions"] == wanted);
    }
}

#[test]
fn a_coordinator_that_cannot_be_loaded_is_in_the_health() {
    let node = Controlled::of(&[], |options| options.test_controls = false);
    let mut client = node.broker.connect();
    find_coordinator(&mut client, "g");
    // Only this client id may write to an internal topic. The record's key is truncated, so loading it fails.
    let header = RequestHeader::default().with_request_api_version(7).with_client_id(Some(s("__admin_client")));
    let mut frame = BytesMut::new();
    header.encode(&mut frame, 1).unwrap();
    produce_request("__consumer_offsets", 0, keyed("\0\0\x7fa", "\0\0x"), -1).encode(&mut frame, 7).unwrap();
    client.send_frame(&frame);
    assert_eq!(client.receive::<ProduceRequest>(7).responses[0].partition_responses[0].error_code, 0);

    let Controlled { broker, dir, .. } = node;
    broker.stop();
    let node = Controlled::in_dir(dir, &[], |options| options.test_controls = false);
    wait_for("the failed coordinator", || node.ask("health", json!({}))["failed_coordinators"] == 1);
    assert_eq!(node.ask("groups", json!({}))["missing"]["no_coordinator"], true);
}

#[test]
fn a_directory_has_its_largest_topics_and_their_total_count() {
    let node = Controlled::with(&[]);
    let mut client = node.broker.connect();
    let sizes = Vec::from_iter((1..=12).map(|count| {
        let (topic, records) = (format!("t{count}"), batch(&vec!["v"; count]));
        create(&mut client, &topic, 2, &[]);
        assert_eq!(produce(&mut client, &topic, records.clone()).error_code, 0);
        records.len()
    }));
    let directory = node.ask("disks", json!({ "broker": 1 }))["brokers"][0]["directories"][0].take();
    assert_eq!(directory["path"], json!(node.dir.path().join("data")));
    assert_eq!([&directory["topics"], &directory["size"]], [&json!(12), &json!(sizes.iter().sum::<usize>())]);
    assert_eq!(directory["largest"][0], json!({ "name": "t12", "size": sizes[11], "replicas": 2 }));
    assert_eq!(each(&directory["largest"], "size"), json!(Vec::from_iter(sizes.iter().rev().take(10))));
    assert!(directory["total"].as_i64().unwrap() >= directory["usable"].as_i64().unwrap(), "{directory}");
    assert_eq!(node.ask("disks", json!({ "broker": 7 }))["brokers"], json!([]));
}

#[test]
fn a_full_disk_and_its_topics_are_shown_to_authorized_users() {
    let mut node = Controlled::with(&[SETTINGS, &["log.dir.margin.bytes=1000000000000000"]].concat());
    let mut admin = connect_at(node.broker.address, "admin");
    for topic in ["mine", "secret"] {
        create(&mut admin, topic, 1, &[]);
    }
    assert_ne!(produce(&mut admin, "mine", batch(&["v"])).error_code, 0);
    node.log_in("alice", "alice");
    assert_eq!(node.ask("health", json!({}))["disks"], json!([]));
    assert_eq!(node.rejection("/api/disks", json!({})).0, 403);

    node.allow_alice(Operation::Describe, ResourceType::Topic, "mine");
    node.allow_alice(Operation::Describe, ResourceType::Cluster, "kafka-cluster");
    let full = json!([{ "broker": 1, "fault": "full", "paths": [node.dir.path().join("data")] }]);
    assert_eq!(node.ask("health", json!({}))["disks"], full);
    let directory = &node.ask("disks", json!({}))["brokers"][0]["directories"][0];
    assert_eq!([&directory["fault"], &directory["topics"]], [&json!("full"), &json!(1)]);
    assert_eq!(each(&directory["largest"], "name"), json!(["mine"]));
}

#[test]
fn a_brokers_settings_need_describe_configs_and_have_no_secrets() {
    let mut node = Controlled::with(&[SETTINGS, &["log.retention.ms=7200000"]].concat());
    node.log_in("alice", "alice");
    node.allow_alice(Operation::Describe, ResourceType::Cluster, "kafka-cluster");
    assert_eq!(node.rejection("/api/settings", json!({ "broker": 1 })).0, 403);
    node.allow_alice(Operation::DescribeConfigs, ResourceType::Cluster, "kafka-cluster");
    let configs = node.ask("settings", json!({ "broker": 1 }))["configs"].take();
    for (name, value, source, sensitive) in [
        ("log.retention.ms", Some("7200000"), "static", false),
        ("log.retention.bytes", Some("-1"), "default", false),
        ("delegation.token.secret.key", None, "static", true),
    ] {
        let found = configs.as_array().unwrap().iter().find(|it| it["name"] == name);
        assert_eq!(found, Some(&json!({ "name": name, "value": value, "source": source, "sensitive": sensitive })));
    }
    assert!(!configs.to_string().contains("user_alice"), "{configs}");
    assert_eq!(node.rejection("/api/settings", json!({ "broker": 7 })).0, 404);
}
