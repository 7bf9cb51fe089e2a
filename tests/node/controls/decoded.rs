//! The decoded form of a record: writing it again gives the same record, and filters see through its spelling.

use super::*;
use ottla_seed_runner::fuzz;
use ottla_seed_runner::samples::{self, Sample};

const PREFIX_BYTES: usize = 5;

fn with_registry() -> Controlled {
    Controlled::of(&[], |options| options.schema_registry = Some("0".into()))
}

/// Registers the topic's schema, and writes each payload with its id.
fn write_encoded(node: &Controlled, topic: &str, language: &str, schema: &str, payloads: &[&[u8]]) {
    let body = json!({ "subject": format!("{topic}-value"), "type": language, "schema": schema });
    let id = node.ask("write/register_schema", body)["id"].as_u64().unwrap() as u32;
    for &payload in payloads {
        let value = STANDARD.encode([&[0][..], &id.to_be_bytes(), payload].concat());
        let body = json!({ "topic": topic, "value": value, "value_format": "base64", "create": true, "retry": true });
        node.control("produce", body);
    }
}

fn value_at(node: &Controlled, topic: &str, offset: usize) -> Value {
    let body = json!({ "topic": topic, "count": offset + 1, "timeout_ms": 100_000 });
    node.control("records", body)["records"][offset]["value"].take()
}

fn payload_of(value: &Value) -> Vec<u8> {
    STANDARD.decode(value["base64"].as_str().unwrap()).unwrap().split_off(PREFIX_BYTES)
}

#[test]
fn generated_records_are_the_same_after_records_and_produce_and_after_an_export_and_a_seed() {
    let (node, dir) = (with_registry(), tempfile::tempdir().unwrap());
    let (mut schemas, mut topics, mut expected, mut count) = (Vec::new(), Vec::new(), Vec::new(), 0);
    fuzz::cases("records written again", ottla_seed_runner::size(12, 100), |rng| {
        for Sample { language, schema, payload, may_be_inexact } in samples::of_each_language(rng) {
            count += 1;
            let topic = format!("t{count}");
            write_encoded(&node, &topic, language, &schema, &[&payload]);
            let read = value_at(&node, &topic, 0);
            let exported = node.ask("records", json!({ "topic": topic, "whole": true }))["records"][0]["value"].take();
            assert_eq!(read["inexact"], exported["inexact"]);
            if exported["inexact"].is_string() {
                assert!(may_be_inexact, "{exported} of {schema}");
                continue;
            }
            node.control("produce", json!({ "topic": topic, "value": read["json"], "value_format": "json" }));
            assert_eq!(payload_of(&value_at(&node, &topic, 1)), payload, "{read} of {schema}");

            let (file, line) = (format!("{topic}.jsonl"), exported["decoded"].as_str().unwrap());
            std::fs::write(dir.path().join(&file), format!("{{\"value\":{line}}}\n")).unwrap();
            schemas.push(json!({ "subject": format!("{topic}-value"), "type": language, "schema": schema }));
            topics.push(json!({ "name": topic, "partitions": 1, "records_file": file }));
            expected.push((topic, payload, schema));
        }
    });
    let path = dir.path().join("seed.json");
    std::fs::write(&path, json!({ "schemas": schemas, "topics": topics }).to_string()).unwrap();
    let seeded =
        Controlled::of(&[], |options| (options.seed, options.schema_registry) = (Some(path), Some("0".into())));
    assert!(2 * expected.len() > count, "only {} of {count} records are exact", expected.len());
    for (topic, payload, schema) in expected {
        assert_eq!(payload_of(&value_at(&seeded, &topic, 0)), payload, "{schema}");
    }
}

#[test]
fn a_filter_needs_no_name_of_a_branch_and_compares_a_decimal_as_a_number() {
    let node = with_registry();
    let event = |name| json!({ "type": "record", "name": name, "fields": [{ "name": "order", "type": "long" }] });
    let total = json!({ "type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2 });
    let events = [event("Created"), event("Cancelled")];
    let fields = json!([{ "name": "event", "type": events }, { "name": "total", "type": total }]);
    let schema = json!({ "type": "record", "name": "Event", "fields": fields }).to_string();
    write_encoded(&node, "t", "AVRO", &schema, &[b"\x00\x0e\x02\x0a", b"\x02\x0e\x02\x0b"]);
    assert_eq!(value_at(&node, "t", 1)["json"], r#"{"event":{"Cancelled":{"order":7}},"total":"0.11"}"#);
    for (filter, count) in [
        ("value.event.order = 7", 2),
        ("value.event.order != 7", 0),
        ("value.event.Cancelled.order = 7", 1),
        ("value.total = 0.1", 1),
    ] {
        let found = node.ask("records", json!({ "topic": "t", "filter": filter }));
        assert_eq!(found["records"].as_array().unwrap().len(), count, "{filter}");
    }
}

#[test]
fn the_web_ui_learns_of_unknown_fields_and_gets_no_number_for_a_short_message() {
    let node = with_registry();
    write_encoded(
        &node,
        "t",
        "PROTOBUF",
        "syntax = \"proto3\"; message M { int32 a = 1; }",
        &[b"\x00\x08\x01\x10\x07"],
    );
    let bare = STANDARD.encode(b"\x08\x01\x10\x07");
    node.control("produce", json!({ "topic": "t", "value": bare, "value_format": "base64" }));
    let value =
        |offset: i64| node.ask("record", json!({ "topic": "t", "partition": 0, "offset": offset }))["value"].take();
    assert_eq!(value(0)["inexact"], "it has fields that its schema does not declare");
    assert_eq!(value_at(&node, "t", 0)["inexact"], value(0)["inexact"]);
    assert_eq!(value(1), json!({ "size": 4, "base64": bare }));
}

#[test]
fn the_web_ui_learns_the_name_of_a_protobuf_message_that_is_not_the_first() {
    let node = with_registry();
    let schema = "syntax = \"proto3\"; message Created { int32 a = 1; } message Paid { int32 b = 1; }";
    write_encoded(&node, "t", "PROTOBUF", schema, &[b"\x00\x08\x01", b"\x02\x00\x08\x01", b"\x02\x02\x08\x01"]);
    let name = |offset: i64| {
        node.ask("record", json!({ "topic": "t", "partition": 0, "offset": offset }))["value"]["later_message"].take()
    };
    assert_eq!([0, 1, 2].map(name), [Value::Null, Value::Null, json!("Paid")]);
}

#[test]
fn a_key_without_a_name_selects_every_branch_or_message() {
    let node = with_registry();
    let messages = "syntax = \"proto3\"; message A { int32 order_id = 1; } message B { int32 order_id = 1; }";
    for (topic, language, schema, keys) in [
        ("avro", "AVRO", r#"["int","long"]"#, ["7", r#"{"long":7}"#]),
        ("protobuf", "PROTOBUF", messages, [r#"{"orderId":7}"#, r#"{"@type":"B","orderId":7}"#]),
    ] {
        let body = json!({ "subject": format!("{topic}-key"), "type": language, "schema": schema });
        node.ask("write/register_schema", body);
        for key in keys {
            let body = json!({ "topic": topic, "key": key, "key_format": "json", "create": true, "retry": true });
            node.control("produce", body);
        }
        let found = keys.map(|key| {
            let read = node.control("records", json!({ "topic": topic, "key": key, "key_format": "json" }));
            read["records"].as_array().unwrap().len()
        });
        assert_eq!(found, [2, 1], "{topic}");
    }
}
