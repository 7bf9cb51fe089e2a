//! `/activity` and `/control/mark`. The suite `activity` makes mistakes with a stock client.

use super::*;
use crate::node::security::{SETTINGS, connect_at};

fn topics(node: &Controlled, query: &str) -> Value {
    node.call("GET", &format!("/activity{query}"), json!({}))["topics"].take()
}

#[test]
fn activity_can_be_limited_to_a_mark_or_a_topic_and_a_reset_forgets_it() {
    let node = Controlled::with(&[]);
    let mut client = node.broker.connect();
    for topic in ["earlier", "t"] {
        create(&mut client, topic, 1, &[]);
        produce(&mut client, topic, batch(&["a", "b"]));
    }
    let mark = node.control("mark", json!({}))["mark"].take();
    produce(&mut client, "t", batch(&["c"]));
    fetch(&mut client, "t", 2);
    node.control("produce", json!({ "topic": "t", "value": "d" }));

    let since = topics(&node, &format!("?since={mark}"));
    assert_eq!([each(&since, "written"), each(&since, "unread")], [json!([2]), json!([1])]);
    assert_eq!(since[0]["readers"][0]["partitions"], json!([{ "partition": 0, "from": 2, "to": 3 }]));
    assert_eq!(each(&topics(&node, "?topic=t"), "written"), json!([4]));
    assert_eq!(each(&topics(&node, "?topic=%74"), "written"), json!([4]));
    for query in ["since=yesterday", "group=g"] {
        assert_eq!(node.send("GET", &format!("/activity?{query}"), "").0, 400);
    }
    node.control("reset", json!({}));
    assert_eq!(topics(&node, ""), json!([]));
}

#[test]
fn a_consumer_is_seen_while_its_first_fetch_waits() {
    let node = Controlled::with(&[]);
    let mut client = node.broker.connect();
    create(&mut client, "t", 1, &[]);
    produce(&mut client, "t", batch(&["a"]));
    client.send(&fetch_request(&[("t", 0, 1)]).with_min_bytes(1).with_max_wait_ms(600_000), 12);
    wait_for("the reader", || topics(&node, "").to_string().contains("started at the end, after 1 record"));
    produce(&mut node.broker.connect(), "t", batch(&["ends the wait"]));
}

#[test]
fn a_reader_gets_only_the_activity_that_it_may_describe() {
    let mut node = Controlled::with(SETTINGS);
    let mut admin = connect_at(node.broker.address, "admin");
    for topic in ["mine", "secret"] {
        create(&mut admin, topic, 1, &[]);
        produce(&mut admin, topic, batch(&["v"]));
    }
    assert_eq!(node.send("GET", "/activity", "").0, 401);
    node.allow_alice(Operation::Describe, ResourceType::Topic, "mine");
    node.log_in("alice", "alice");
    let shown = node.call("GET", "/activity", json!({})).to_string();
    assert!(shown.contains("mine") && !shown.contains("secret"), "{shown}");
    assert_eq!(topics(&node, "?topic=secret"), json!([]));
    let writer = |node: &Controlled| topics(node, "?topic=mine")[0]["writers"][0]["text"].as_str().unwrap().to_owned();
    assert_eq!(writer(&node), "a client wrote 1 record to partition 0");
    node.allow_alice(Operation::Describe, ResourceType::Cluster, "kafka-cluster");
    assert!(writer(&node).starts_with("client \""));
}

#[test]
fn a_response_that_a_size_limit_has_shortened_counts_only_its_records() {
    let node = Controlled::with(&[]);
    let mut client = node.broker.connect();
    create(&mut client, "t", 1, &[]);
    for _ in 0..3 {
        produce(&mut client, "t", batch(&["a", "b"]));
    }
    client.call(&fetch_request(&[("t", 0, 0)]).with_max_bytes(1), 12);
    assert_eq!(each(&topics(&node, ""), "unread"), json!([4]));
}

#[test]
fn a_lookup_of_missing_partitions_does_not_displace_the_group_of_a_reader() {
    let node = Controlled::with(&[]);
    let mut client = node.broker.connect();
    create(&mut client, "t", 1, &[]);
    find_coordinator(&mut client, "g");
    crate::node::groups::fetch_offsets(&mut client, "g", "t", Some(&Vec::from_iter(0..11_000)));
    fetch(&mut client, "t", 0);
    assert_eq!(topics(&node, "")[0]["readers"][0]["group"], "g");
}
