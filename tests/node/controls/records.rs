//! `/control/records`, `/control/start`, and what the test packages use of `/control/produce`.

use super::*;
use crate::formats::of_cluster;
use crate::node::security::{SETTINGS, connect_at};
use crate::node::transactions::{ABORT, COMMIT, Producer};
use std::thread;

/// A timeout that only ends a hang.
const LONG_MS: i64 = 100_000;

impl Controlled {
    /// Writes a record as the test packages do.
    fn put(&self, topic: &str, mut body: Value) -> Value {
        (body["topic"], body["create"], body["retry"]) = (topic.into(), true.into(), true.into());
        self.control("produce", body)
    }

    /// Returns the records of a complete response.
    fn records(&self, topic: &str, mut body: Value) -> Value {
        (body["topic"], body["timeout_ms"]) = (topic.into(), LONG_MS.into());
        let mut response = self.control("records", body);
        assert_eq!(response["truncated"], Value::Null);
        response["records"].take()
    }

    fn texts(&self, topic: &str, body: Value) -> Vec<String> {
        let records = self.records(topic, body);
        let bytes = |it: &Value| STANDARD.decode(it["value"]["base64"].as_str().unwrap()).unwrap();
        records.as_array().unwrap().iter().map(|it| String::from_utf8(bytes(it)).unwrap()).collect()
    }

    fn start(&self) -> Value {
        self.control("start", json!({}))["start"].take()
    }

    fn completed(&self, start: &Value) -> Value {
        self.control("start", json!({ "complete": start }))["start"].take()
    }

    fn check_unknown_start(&self, topic: &str, since: &Value) {
        let (status, message) = self.rejection("/control/records", json!({ "topic": topic, "since": since }));
        assert!(status == 409 && message.starts_with("the test's start is unknown"), "{message}");
    }

    fn timeout(&self, topic: &str, mut body: Value) -> String {
        (body["topic"], body["timeout_ms"]) = (topic.into(), 0.into());
        let (status, message) = self.rejection("/control/records", body);
        assert_eq!(status, 504, "{message}");
        message
    }

    fn register(&self, subject: &str, kind: &str, schema: &str) {
        self.ask("write/register_schema", json!({ "subject": subject, "type": kind, "schema": schema }));
    }
}

fn without_ui(settings: &[&str]) -> Controlled {
    Controlled::of(settings, |options| options.ui = false)
}

#[test]
fn a_record_has_its_bytes_its_json_with_every_digit_and_its_headers() {
    let node = without_ui(&[]);
    let value = r#"{"id":9007199254740993,"rate":0.12345678901234567890}"#;
    let headers = json!([["a", "x"], ["b", null], ["a", { "base64": "/w==" }]]);
    let body =
        json!({ "key": "123", "key_format": "string", "value": value, "value_format": "json", "headers": headers });
    assert_eq!(node.put("t", body), json!({ "partition": 0, "offset": 0 }));
    node.put("t", json!({ "key": "/wA=", "key_format": "base64" }));

    let mut records = node.records("t", json!({}));
    assert!(records[0]["timestamp"].take().as_i64().unwrap() > 0);
    let expected = json!({
        "partition": 0, "offset": 0, "timestamp": null,
        "key": { "base64": "MTIz" }, "value": { "base64": STANDARD.encode(value), "json": value },
        "headers": [
            { "name": "a", "value": { "base64": "eA==" } }, { "name": "b", "value": null },
            { "name": "a", "value": { "base64": "/w==" } },
        ],
    });
    assert_eq!(records[0], expected);
    assert_eq!([&records[1]["key"], &records[1]["value"]], [&json!({ "base64": "/wA=" }), &Value::Null]);
}

#[test]
fn a_wait_outlasts_a_missing_topic_and_returns_the_records_of_all_rounds() {
    let node = without_ui(&[]);
    assert_eq!(node.records("t", json!({})), json!([]));
    thread::scope(|scope| {
        let waiting = scope.spawn(|| node.texts("t", json!({ "count": 30 })));
        let mut client = node.broker.connect();
        create(&mut client, "t", 3, &[("retention.ms", "-1")]);
        let values = Vec::from_iter((0..30).map(|at| at.to_string()));
        for (at, value) in (0..).zip(&values) {
            assert_eq!(produce_to(&mut client, "t", at % 3, batch_at(1000 + i64::from(at), &[value])).error_code, 0);
        }
        assert_eq!(waiting.join().unwrap(), values);
    });
    assert_eq!(node.texts("t", json!({ "count": 1 })).len(), 30, "a count is a minimum");
}

#[test]
fn a_start_separates_records_by_offset_whatever_their_timestamps() {
    let node = without_ui(&[]);
    let mut client = node.broker.connect();
    create(&mut client, "t", 1, &[("retention.ms", "-1")]);
    produce(&mut client, "t", batch(&["before"]));
    let since = json!({ "since": node.start() });
    produce(&mut client, "t", batch_at(1, &["after"]));
    node.put("new", json!({ "value": "first" }));
    assert_eq!(node.texts("t", since.clone()), ["after"]);
    assert_eq!(node.texts("new", since.clone()), ["first"]);
    assert_eq!(node.texts("t", json!({})), ["before", "after"]);

    delete(&mut client, "t");
    create(&mut client, "t", 1, &[]);
    produce(&mut client, "t", batch(&["a", "b"]));
    assert_eq!(node.texts("t", since), ["a", "b"]);
}

#[test]
fn a_reset_returns_a_start_that_is_after_the_restored_records() {
    let node = without_ui(&[]);
    node.put("t", json!({ "value": "saved" }));
    node.control("snapshots", json!({ "name": "s" }));
    for (reset, all) in [
        (json!({ "snapshot": "s" }), &["saved", "new"][..]),
        (json!({ "keep_topics": true }), &["new"]),
        (json!({}), &["new"]),
    ] {
        let since = node.control("reset", reset)["start"].take();
        node.put("t", json!({ "value": "new" }));
        assert_eq!(node.texts("t", json!({ "since": since })), ["new"]);
        assert_eq!(node.texts("t", json!({})), all);
    }
}

#[test]
fn records_are_selected_by_key_and_by_headers() {
    let node = without_ui(&[]);
    node.put("t", json!({ "key": "c1", "value": "a", "headers": [["h", "1"], ["h", "2"]] }));
    node.put("t", json!({ "key": "c10", "value": "b", "headers": [["h", "2"], ["n", null]] }));
    node.put("t", json!({ "key": r#"{"a": 1, "b": 2}"#, "value": "c" }));
    node.put("t", json!({ "value": "d" }));
    for (filter, expected) in [
        (json!({ "key": "c1" }), &["a"][..]),
        (json!({ "key": "YzEw", "key_format": "base64" }), &["b"]),
        (json!({ "key": r#"{"b":2,"a":1}"#, "key_format": "json" }), &["c"]),
        (json!({ "key": "" }), &[]),
        (json!({ "headers": [["h", "2"]] }), &["a", "b"]),
        (json!({ "headers": [["h", "2"], ["n", null]] }), &["b"]),
        (json!({ "key": "c10", "headers": [["h", "1"]] }), &[]),
    ] {
        assert_eq!(node.texts("t", filter.clone()), expected, "{filter}");
    }
}

#[test]
fn values_are_encoded_and_decoded_with_the_topics_schemas() {
    let node = Controlled::of(&[], |options| options.schema_registry = Some("0".into()));
    let total = json!({ "type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2 });
    let fields = json!([{ "name": "id", "type": "long" }, { "name": "total", "type": total }]);
    node.register("t-key", "AVRO", r#""string""#);
    node.register("t-value", "AVRO", &json!({ "type": "record", "name": "Order", "fields": fields }).to_string());
    let order = r#"{"id":9007199254740993,"total":"19.99"}"#;
    for (key, format) in [("c1", "json"), ("7", "string")] {
        node.put("t", json!({ "key": key, "key_format": "string", "value": order, "value_format": format }));
        let records = node.records("t", json!({ "key": key }));
        assert_eq!(each(&each(&records, "key"), "json"), json!([format!("{key:?}")]));
        assert_eq!([&records[0]["value"]["json"], &records[0]["value"]["schema_id"]], [&json!(order), &json!(2)]);
    }

    let mismatch = json!({ "topic": "t", "value": r#"{"id":"one"}"#, "value_format": "json" });
    let (status, message) = node.rejection("/control/produce", mismatch);
    assert!(status == 400 && message.contains("does not match schema 2"), "{message}");
    node.put("t", json!({ "value": "not an order", "value_format": "string" }));
    node.put("t", json!({ "value": STANDARD.encode([0, 0, 0, 0, 2, 0xff]), "value_format": "base64" }));
    let values = each(&node.records("t", json!({})), "value");
    assert_eq!(values[2]["base64"], STANDARD.encode("not an order"));
    assert!(values[3]["decode_error"].is_string() && values[3]["json"].is_null(), "{values}");
}

#[test]
fn data_without_a_registered_schema_id_has_no_decoded_form_if_its_subject_exists() {
    let node = Controlled::of(&[], |options| options.schema_registry = Some("0".into()));
    node.register("t-value", "AVRO", r#"{"type":"record","name":"P","fields":[{"name":"paid","type":"boolean"}]}"#);
    node.register("keyed-key", "AVRO", r#""string""#);
    let plain = r#"{"paid":true}"#;
    for topic in ["t", "keyed"] {
        node.put(topic, json!({ "key": plain, "key_format": "text", "value": plain, "value_format": "text" }));
    }
    for (topic, with_subject, without) in [("t", "value", "key"), ("keyed", "key", "value")] {
        let record = node.records(topic, json!({}))[0].take();
        let cause = format!("it has no schema id, although the subject \"{topic}-{with_subject}\" exists");
        assert!(record[with_subject]["decode_error"].as_str().unwrap().starts_with(&cause), "{record}");
        assert_eq!([&record[with_subject]["json"], &record[without]["json"]], [&Value::Null, &json!(plain)]);
    }
    node.put("t", json!({ "value": STANDARD.encode([0, 0, 0, 0, 99, 1]), "value_format": "base64" }));
    node.put("t", json!({}));
    let values = each(&node.records("t", json!({})), "value");
    assert!(values[1]["decode_error"].as_str().unwrap().starts_with("it names schema 99, which is not"), "{values}");
    assert_eq!(values[2], Value::Null, "a tombstone has no schema");
}

#[test]
fn a_record_gets_the_timestamp_that_it_is_given() {
    let node = without_ui(&["log.retention.ms=-1"]);
    for timestamp in [0, 1_700_000_000_123_i64] {
        node.put("t", json!({ "value": "v", "timestamp": timestamp }));
    }
    assert_eq!(each(&node.records("t", json!({})), "timestamp"), json!([0, 1_700_000_000_123_i64]));
    for (timestamp, said) in [(json!(-1), "timestamp is -1"), (json!(1.5), "timestamp is 1.5")] {
        let (status, message) = node.rejection("/control/produce", json!({ "topic": "t", "timestamp": timestamp }));
        assert!(status == 400 && message.contains(said), "{message}");
    }
}

#[test]
fn acknowledged_records_behind_an_open_transaction_are_waited_for() {
    let node = without_ui(&[]);
    let mut producer = Producer::first(&node.broker);
    node.put("t", json!({ "value": "before" }));
    assert_eq!(producer.write(), 0);
    assert_eq!(node.texts("t", json!({})), ["before"], "a transaction's own records are not waited for");
    node.put("t", json!({ "value": "behind" }));
    let expected = "Expected to read all records in topic \"t\", but found 1 within 0 ms.\n\
                    An open transaction hides acknowledged records in t-0.\n\
                    t-0 has uncommitted records from offset 1: the transaction of \"x\" is still open.\n\
                    No other topic received records.";
    for query in [json!({}), json!({ "count": 1 })] {
        assert_eq!(node.timeout("t", query), expected);
    }
    thread::scope(|scope| {
        let waiting = scope.spawn(|| node.texts("t", json!({ "count": 1 })));
        assert_eq!(producer.end(ABORT), 0);
        assert_eq!(waiting.join().unwrap(), ["before", "behind"]);
    });
}

#[test]
fn only_committed_records_are_returned_and_a_timeout_names_the_others() {
    let node = without_ui(&[]);
    let mut producer = Producer::first(&node.broker);
    assert_eq!([producer.write(), producer.end(ABORT), producer.write(), producer.end(COMMIT)], [0; 4]);
    assert_eq!(producer.write(), 0);
    assert_eq!(each(&node.records("t", json!({})), "offset"), json!([2]));
    let expected = "Expected 2 records in topic \"t\", but found 1 within 0 ms.\n\
                    Aborted transactions wrote 1 record to the topic.\n\
                    t-0 has uncommitted records from offset 4: the transaction of \"x\" is still open.\n\
                    No other topic received records.";
    assert_eq!(node.timeout("t", json!({ "count": 2 })), expected);
    thread::scope(|scope| {
        let waiting = scope.spawn(|| node.records("t", json!({ "count": 2 })));
        assert_eq!(producer.end(COMMIT), 0);
        assert_eq!(each(&waiting.join().unwrap(), "offset"), json!([2, 4]));
    });
}

#[test]
fn a_development_node_hides_neither_a_new_topic_nor_a_commit_whose_markers_are_late() {
    let node = Controlled::of(&["transaction.state.log.num.partitions=1"], declare_development);
    node.put("new", json!({ "value": "a" }));
    assert_eq!(node.texts("new", json!({})), ["a"]);
    let mut producer = Producer::first(&node.broker);
    for count in 1..=5 {
        assert_eq!([producer.write(), producer.end(COMMIT)], [0; 2]);
        let response = node.control("records", json!({ "topic": "t", "timeout_ms": 0 }));
        assert_eq!(response["records"].as_array().unwrap().len(), count);
    }
}

#[test]
fn a_timeout_says_where_records_did_go() {
    let node = without_ui(&[]);
    node.put("orders", json!({ "value": "old" }));
    let since = node.start();
    node.put("orders", json!({ "key": "c2", "value": "new" }));
    node.put("audit", json!({ "value": "a" }));
    node.put("audit", json!({ "value": "b" }));
    let expected = "Expected 1 record in topic \"order\", but found 0 within 0 ms.\n\
                    The topic does not exist.\n\
                    Other topics received records: \"orders\" (1 record), \"audit\" (2 records).\n\
                    Did you mean \"orders\"?";
    assert_eq!(node.timeout("order", json!({ "count": 1, "since": since })), expected);
    let expected = "Expected 1 record in topic \"orders\" with the key \"c1\", but found 0 within 0 ms.\n\
                    1 record did not match the filter. The last other key was \"c2\".\n\
                    The topic has 1 record from before the test began. Read from the beginning to get those.\n\
                    Other topics received records: \"audit\" (2 records).";
    assert_eq!(node.timeout("orders", json!({ "count": 1, "since": since, "key": "c1" })), expected);
}

#[test]
fn a_truncated_response_says_so() {
    let node = without_ui(&[]);
    let mut client = node.broker.connect();
    create(&mut client, "many", 1, &[]);
    create(&mut client, "large", 1, &[]);
    produce(&mut client, "many", batch(&["v"; 10_000]));
    assert_eq!(node.texts("many", json!({ "count": 10_000 })).len(), 10_000);
    produce(&mut client, "many", keyed("k", "last"));
    assert_eq!(node.texts("many", json!({ "key": "k" })), ["last"]);
    let value = "v".repeat(1_000_000);
    (0..17).for_each(|_| assert_eq!(produce(&mut client, "large", batch(&[&value])).error_code, 0));
    for (topic, count) in [("many", 10_000), ("large", 16)] {
        let response = node.control("records", json!({ "topic": topic, "count": 17, "timeout_ms": LONG_MS }));
        assert_eq!(response["records"].as_array().unwrap().len(), count);
        let truncated = response["truncated"].as_str().unwrap();
        assert!(truncated.contains(&format!("only the first {count} ")), "{truncated}");
        assert!(truncated.contains("limited to 10000 records and 16 MiB"), "{truncated}");
    }
}

#[test]
fn headers_count_with_their_bytes_unless_they_exhaust_the_memory() {
    let node = without_ui(&[]);
    let mut client = node.broker.connect();
    for (topic, count, headers) in [("usual", 10_000, 5), ("extreme", 1, 400_000)] {
        let headers = &vec![("", Some(&b""[..])); headers];
        let mut builder = ottla_record::batch::BatchBuilder::new(0);
        for _ in 0..count {
            builder.append(ottla_record::batch::Record { timestamp: 1, key: None, value: Some(b"v"), headers });
        }
        create(&mut client, topic, 1, &[("retention.ms", "-1")]);
        assert_eq!(produce(&mut client, topic, builder.build().unwrap()).error_code, 0);
    }
    assert_eq!(node.texts("usual", json!({})).len(), 10_000);
    let response = node.control("records", json!({ "topic": "extreme" }));
    assert!(response["truncated"].as_str().unwrap().contains("the node's memory"), "{response}");
}

#[test]
fn a_client_that_is_still_sending_a_large_body_gets_the_reason() {
    let body = json!({ "topic": "t", "value": "v".repeat(30 << 20) });
    let rejection = without_ui(&[]).rejection("/control/produce", body);
    assert_eq!(rejection, (413, "a body may have at most 4194304 bytes".to_owned()));
}

#[test]
fn a_call_that_need_not_wait_needs_no_permit() {
    let node = without_ui(&[]);
    node.put("t", json!({ "value": "v" }));
    let (rejected, rejection) = std::sync::mpsc::channel();
    let wait = json!({ "topic": "late", "count": 1, "timeout_ms": LONG_MS }).to_string();
    thread::scope(|scope| {
        for _ in 0..25 {
            scope.spawn(|| rejected.send(node.send("POST", "/control/records", &wait).0).unwrap());
        }
        assert_eq!(rejection.recv().unwrap(), 503, "the other 24 hold all permits");
        assert_eq!([node.texts("t", json!({})), node.texts("t", json!({ "count": 1 }))], [["v"]; 2]);
        node.put("late", json!({}));
    });
}

#[test]
fn an_unknown_start_fails_until_it_is_completed() {
    let node = without_ui(&["num.partitions=2"]);
    let put = |partition: i32, value: &str| node.put("t", json!({ "partition": partition, "value": value }));
    put(0, "old");
    put(1, "old");
    let partial = json!(node.start().as_str().unwrap().replace(":1,1", ":1,?"));
    put(0, "own");
    for (since, expected) in [(partial, &["own"][..]), (json!("?"), &[])] {
        node.check_unknown_start("t", &since);
        assert_eq!(node.texts("t", json!({ "since": node.completed(&since) })), expected);
    }
}

#[test]
fn a_transaction_from_before_the_start_does_not_make_a_topic_look_empty() {
    let node = without_ui(&[]);
    let mut producer = Producer::first(&node.broker);
    assert_eq!(producer.write(), 0);
    let since = json!({ "since": node.start() });
    assert_eq!(node.records("t", since.clone()), json!([]));
    node.put("t", json!({ "value": "dead letter" }));
    let message = node.timeout("t", since.clone());
    assert!(message.contains("from offset 0: the transaction of \"x\" is still open"), "{message}");
    thread::scope(|scope| {
        let waiting = scope.spawn(|| node.texts("t", since));
        assert_eq!(producer.end(ABORT), 0);
        assert_eq!(waiting.join().unwrap(), ["dead letter"]);
    });
}

#[test]
fn a_key_selects_what_produce_writes_for_it() {
    let node = Controlled::of(&[], |options| options.schema_registry = Some("0".into()));
    let protobuf = r#"syntax = "proto3"; message K { int64 id = 1; string order_id = 2; }"#;
    let defaults = r#"{"type":"record","name":"K","fields":[{"name":"id","type":"long"},
        {"name":"region","type":"string","default":"eu"},{"name":"rate","type":"double","default":1}]}"#;
    let decimal = r#"{"type":"bytes","logicalType":"decimal","precision":9,"scale":2}"#;
    for (topic, schema, wanted, other) in [
        ("protobuf", Some(("PROTOBUF", protobuf)), r#"{"id":7,"order_id":"a"}"#, r#"{"id":8,"order_id":"a"}"#),
        ("defaults", Some(("AVRO", defaults)), r#"{"id":1}"#, r#"{"id":1,"rate":2}"#),
        ("decimal", Some(("AVRO", decimal)), "1.5", "1.51"),
        ("plain", None, r#"{"id":100000000000000000001}"#, r#"{"id":100000000000000000002}"#),
    ] {
        let by_key = json!({ "key": wanted, "key_format": "json", "count": 1 });
        thread::scope(|scope| {
            let waiting = scope.spawn(|| node.texts(topic, by_key.clone()));
            if let Some((kind, schema)) = schema {
                node.register(&format!("{topic}-key"), kind, schema);
            }
            for key in [other, wanted] {
                node.put(topic, json!({ "key": key, "key_format": "json", "value": key }));
            }
            assert_eq!(waiting.join().unwrap(), [wanted]);
        });
    }
    // The bytes now differ in their schema id.
    node.register("protobuf-key", "PROTOBUF", &format!("{protobuf} message Other {{}}"));
    assert_eq!(node.texts("protobuf", json!({ "key": r#"{"id":7,"order_id":"a"}"# })).len(), 1);
    assert_eq!(node.texts("plain", json!({ "key": r#"{"id": 1.00000000000000000001e20}"# })).len(), 1);
    assert_eq!(node.records("defaults", json!({ "key": r#"{"unknown":1}"# })), json!([]));
}

#[test]
fn only_the_format_json_truncates_a_time_to_its_type() {
    let node = Controlled::of(&[], |options| options.schema_registry = Some("0".into()));
    node.register("t-value", "AVRO", r#"{"type":"long","logicalType":"timestamp-millis"}"#);
    let time = r#""2030-01-31T23:59:59.999999999+01:00""#;
    node.put("t", json!({ "value": time, "value_format": "json" }));
    assert_eq!(node.records("t", json!({}))[0]["value"]["json"], r#""2030-01-31T22:59:59.999Z""#);
    assert_eq!(node.rejection("/control/produce", json!({ "topic": "t", "value": time })).0, 400);
}

#[test]
fn invalid_fields_are_rejected_with_their_values() {
    let node = without_ui(&["auto.create.topics.enable=false"]);
    for (control, mut body, status, said) in [
        ("records", json!({ "count": 10_001 }), 400, "count is 10001"),
        ("records", json!({ "since": "yesterday" }), 400, "since is \"yesterday\""),
        ("records", json!({ "key": "{", "key_format": "json" }), 400, "must be JSON"),
        ("records", json!({ "key": "k", "key_format": "hex" }), 400, "\"hex\" is not known"),
        ("records", json!({ "headers": vec![["h", "v"]; 101] }), 400, "at most 100"),
        ("produce", json!({ "create": true }), 404, "auto.create.topics.enable is false"),
    ] {
        body["topic"] = "t".into();
        let rejection = node.rejection(&format!("/control/{control}"), body);
        assert!(rejection.0 == status && rejection.1.contains(said), "{rejection:?}");
    }
    let node = without_ui(&[]);
    assert_eq!(node.rejection("/control/produce", json!({ "topic": "t" })).0, 404);
    assert_eq!(node.rejection("/control/produce", json!({ "topic": "a b", "create": true })).0, 400);
}

#[test]
fn a_user_needs_the_permissions_of_a_client_and_learns_of_no_other_topic() {
    let mut node = without_ui(SETTINGS);
    let mut admin = connect_at(node.broker.address, "admin");
    create(&mut admin, "secret", 1, &[]);
    produce(&mut admin, "secret", batch(&["a"]));
    node.allow_alice(Operation::Alter, ResourceType::Cluster, "kafka-cluster");
    node.allow_alice(Operation::Read, ResourceType::Topic, "secrets");
    node.allow_alice(Operation::Write, ResourceType::Topic, "secrets");
    node.log_in("alice", "alice");
    assert_eq!(node.rejection("/control/records", json!({ "topic": "secret" })).0, 403);
    assert_eq!(node.rejection("/control/produce", json!({ "topic": "secrets", "create": true })).0, 403);
    let message = node.timeout("secrets", json!({ "count": 1 }));
    assert!(!message.contains("\"secret\""), "{message}");

    let since = node.start();
    assert!(!since.as_str().unwrap().contains(':'), "it has the id and the offsets of a topic: {since}");
    assert_eq!(node.records("secrets", json!({ "since": since })), json!([]));
    node.log_in("admin", "admin");
    node.check_unknown_start("secret", &since);
    let since = node.completed(&since);
    node.put("secret", json!({ "value": "b" }));
    assert_eq!(node.texts("secret", json!({ "since": since })), ["b"]);
}

/// Checks that faults for every API miss the controls, and that no report takes them for a client.
fn check_unnoticed(node: &Controlled, topic: &str) {
    node.control("faults", json!({ "api": "*", "disconnect": true }));
    let since = node.start();
    node.put(topic, json!({ "value": "v" }));
    assert_eq!(node.texts(topic, json!({ "count": 1, "since": since })), ["v"]);
    let waited = json!({ "topic": topic, "count": 2, "since": since, "timeout_ms": 50 });
    assert_eq!(node.rejection("/control/records", waited).0, 504);
    assert_eq!(each(&node.call("GET", "/control/faults", json!({}))["faults"], "hits"), json!([0]));
    let report = node.call("GET", "/control/requests", json!({}));
    assert_eq!([&report["failed"], &report["diagnoses"]], [&json!([]); 2]);
    assert_eq!(each(&report["activity"]["topics"][0]["readers"], "client"), json!(["ottla"]), "{report}");
}

#[test]
fn the_controls_get_no_faults_and_count_as_no_client() {
    check_unnoticed(&without_ui(&[]), "t");
}

/// Three nodes that stop together, because the last one could not stop cleanly without a quorum.
struct Cluster(Vec<Controlled>);

impl Cluster {
    fn start() -> Cluster {
        let (controllers, admins) = (reserved_ports(), reserved_ports::<3>());
        let peers = Vec::from_iter((1..).zip(admins.map(|port| format!("127.0.0.1:{port}"))));
        let start = |id: usize| {
            let settings = of_cluster(id, controllers);
            let shared = ["num.partitions=3", "default.replication.factor=3"];
            Controlled::of(&Vec::from_iter(settings.iter().map(String::as_str).chain(shared)), |options| {
                options.environment = vec![("CLUSTER_ID".into(), "MkU3OEVBNTcwNTJENDM2Qg".into())];
                (options.admin_listener, options.admin_peers) = (Some(peers[id - 1].1.clone()), peers.clone());
                options.ui = false;
            })
        };
        let nodes =
            thread::scope(|scope| [1, 2, 3].map(|id| scope.spawn(move || start(id))).map(|it| it.join().unwrap()));
        for node in &nodes {
            let metadata = &node.broker.node().unwrap().node().metadata;
            wait_for("three brokers", || metadata.image().alive_brokers().count() == 3);
        }
        Cluster(nodes.into())
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        thread::scope(|scope| self.0.drain(..).for_each(|node| _ = scope.spawn(move || drop(node))));
    }
}

#[test]
fn in_a_cluster_each_record_is_written_and_read_once_while_leaders_move() {
    let cluster = Cluster::start();
    let nodes = &cluster.0;
    let values = Vec::from_iter((10..40).map(|at| at.to_string()));
    thread::scope(|scope| {
        let waiting = scope.spawn(|| nodes[2].texts("t", json!({ "count": values.len() + 1 })));
        nodes[0].put("t", json!({ "value": "0" }));
        assert_eq!(nodes[1].texts("t", json!({})), ["0"], "another node knows the new topic");
        let moving = scope.spawn(|| {
            for partition in [0, 1, 2, 0, 1, 2] {
                nodes[1].control("leader", json!({ "topic": "t", "partition": partition }));
            }
        });
        for (at, value) in values.iter().enumerate() {
            nodes[0].put("t", json!({ "value": value, "partition": at % 3 }));
        }
        moving.join().unwrap();
        for mut found in [waiting.join().unwrap(), nodes[1].texts("t", json!({}))] {
            found.sort();
            assert_eq!(found[1..], values);
        }
    });
    check_unnoticed(&nodes[2], "t");
}
