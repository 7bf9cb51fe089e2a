//! `/diagnoses`, and the causes of rejections. The suite `diagnoses` makes each mistake with stock clients.

use super::*;
use crate::harness::client::Client;
use crate::node::groups::join_request;
use crate::node::security::{SETTINGS, connect_at};
use kafka_protocol::messages::SaslHandshakeRequest;
use std::io::Write;

fn diagnoses(node: &Controlled) -> Value {
    node.call("GET", "/diagnoses", json!({}))["diagnoses"].take()
}

fn causes(node: &Controlled) -> Vec<String> {
    let failed = node.call("GET", "/control/requests", json!({}))["failed"].take();
    failed.as_array().unwrap().iter().filter_map(|it| Some(it["cause"].as_str()?.to_owned())).collect()
}

#[track_caller]
fn wait_for_cause(node: &Controlled, words: &str) {
    wait_for(words, || causes(node).iter().any(|cause| cause.contains(words)));
}

#[test]
fn each_rejection_has_its_value_and_its_limit() {
    let node = Controlled::with(&["socket.request.max.bytes=100000"]);
    let mut client = node.broker.connect();
    create(&mut client, "small", 1, &[("max.message.bytes", "100")]);
    create(&mut client, "compacted", 1, &[("cleanup.policy", "compact")]);
    find_coordinator(&mut client, "g");
    let large = batch(&[&"x".repeat(200)]);
    produce(&mut client, "small", large.clone());
    produce(&mut client, "compacted", batch(&["v"]));
    produce(&mut client, "small", batch_at(now_ms() * 1_000, &["v"]));
    client.call(&fetch_request(&[("small", 0, 7)]), 12);
    client.call(&join_request("g", "", &["range"]).with_session_timeout_ms(1), 9);
    client.call(&create_request("small", 1, &[]), 7);
    client.call(&SaslHandshakeRequest::default(), 1);
    let too_large = format!("has {} bytes, and the topic's max.message.bytes is 100", large.len());
    for words in [
        &*too_large,
        "without key",
        "Timestamps are in milliseconds",
        "offset 7 was requested, but small-0 begins at 0 and ends at 0",
        "session.timeout.ms is 1, and the broker allows",
        "Topic 'small' already exists",
        "tries a SASL login, but the listener is PLAINTEXT",
    ] {
        wait_for_cause(&node, words);
    }

    let first_bytes: [(&[u8], &str); 5] = [
        (b"PROXY TCP4 ", "this client sends a header of the PROXY protocol"),
        (&[0x16, 3, 1, 2, 0], "this client speaks TLS, but the listener is PLAINTEXT"),
        (b"GET / HTTP/1.1\r\n", "this client speaks HTTP"),
        (&200_000_i32.to_be_bytes(), "the request has 200000 bytes, and socket.request.max.bytes is 100000"),
        (&[0, 0, 0, 10, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0], "unsupported version 1. The broker supports versions 3 to 13"),
    ];
    for (bytes, words) in first_bytes {
        let mut stranger = node.broker.connect();
        stranger.stream().write_all(bytes).unwrap();
        wait_for_cause(&node, words);
    }
}

#[test]
fn without_other_options_a_rejection_is_diagnosed_and_without_any_nothing_is() {
    for is_on in [true, false] {
        let change =
            |options: &mut Options| (options.test_controls, options.ui, options.diagnoses) = (false, false, is_on);
        let node = Controlled::of(&[], change);
        let mut client = node.broker.connect();
        create(&mut client, "small", 1, &[("max.message.bytes", "100")]);
        client.send(&produce_request("small", 0, batch(&[&"x".repeat(200)]), 0), 12);
        assert!(client.is_closed());
        if is_on {
            assert_eq!(each(&diagnoses(&node), "id"), json!(["record-too-large"]));
            assert_eq!(node.send("POST", "/diagnoses", "{}").0, 405);
        } else {
            let (status, text) = node.send("GET", "/diagnoses", "");
            assert!(status == 404 && text.contains("--diagnoses"), "{text}");
        }
    }
}

#[test]
fn a_reset_forgets_the_diagnoses_and_a_running_producer_is_seen_again() {
    let node = Controlled::with(&[]);
    let mut client = node.broker.connect();
    for _ in 0..2 {
        create(&mut client, "t", 1, &[]);
        client.call(&produce_request("t", 0, batch(&["v"]), 1), 12);
        let listed = node.call("GET", "/control/requests", json!({}))["diagnoses"].take();
        assert_eq!(each(&listed, "id"), json!(["unsafe-producer"]));
        node.control("reset", json!({}));
        assert_eq!(diagnoses(&node), json!([]));
    }
}

#[test]
fn a_reader_gets_only_the_diagnoses_whose_resources_it_may_describe() {
    let mut node = Controlled::with(SETTINGS);
    let mut admin = connect_at(node.broker.address, "admin");
    for topic in ["mine", "secret"] {
        create(&mut admin, topic, 1, &[]);
        admin.call(&produce_request(topic, 0, batch(&["v"]), 1), 12);
    }
    let mut stranger = Client::connect(node.broker.address);
    stranger.send(&fetch_request(&[]), 12);
    assert!(stranger.is_closed());
    assert_eq!(node.send("GET", "/diagnoses", "").0, 401);

    node.allow_alice(Operation::Describe, ResourceType::Topic, "mine");
    node.log_in("alice", "alice");
    let shown = diagnoses(&node).to_string();
    assert!(!shown.contains("secret") && !shown.contains("more case"), "{shown}");
    assert_eq!(each(&each(&diagnoses(&node), "subject"), "topics"), json!([["mine"]]));
    assert!(shown.contains("A client writes to topic"), "{shown}");
    node.allow_alice(Operation::Describe, ResourceType::Cluster, "kafka-cluster");
    wait_for("the stranger", || each(&diagnoses(&node), "id") == json!(["wrong-protocol", "unsafe-producer"]));
    assert!(diagnoses(&node)[0]["advice"].as_str().unwrap().contains("security.protocol=SASL_PLAINTEXT"));
    assert!(diagnoses(&node)[1]["evidence"].as_str().unwrap().starts_with("Client \""));
}

#[test]
fn with_an_authorizer_the_message_of_a_response_is_only_in_the_log() {
    let mut node = Controlled::with(SETTINGS);
    let mut admin = connect_at(node.broker.address, "admin");
    create(&mut admin, "t", 1, &[]);
    admin.call(&create_request("t", 1, &[]), 7);
    node.log_in("admin", "admin");
    let failed = node.call("GET", "/control/requests", json!({}))["failed"].take();
    assert_eq!([each(&failed, "error"), each(&failed, "cause")], [json!(["TOPIC_ALREADY_EXISTS"]), json!([null])]);
}

#[test]
fn an_internal_topic_with_too_many_replicas_names_its_setting() {
    let node = Controlled::with(&["offsets.topic.replication.factor=3"]);
    let request = kafka_protocol::messages::FindCoordinatorRequest::default().with_key(s("g"));
    assert_eq!(node.broker.connect().call(&request, 3).error_code, 15);
    let advice = diagnoses(&node)[0]["advice"].take();
    assert!(advice.as_str().unwrap().contains("offsets.topic.replication.factor=1"), "{advice}");
}
