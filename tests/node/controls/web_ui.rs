//! The records returned to the web UI. The suite `page` tests the UI itself.

use super::*;
use crate::node::transactions::Producer;
use ottla_record::compression::Compression;

fn text_of(field: &Value) -> String {
    String::from_utf8(STANDARD.decode(field["base64"].as_str().unwrap()).unwrap()).unwrap()
}

#[test]
fn a_cursor_gives_each_record_once_and_a_search_only_those_that_have_the_text() {
    let node = Controlled::with(&[]);
    let mut client = node.broker.connect();
    create(&mut client, "t", 3, &[]);
    for (index, count) in [(0, 40), (2, 3)] {
        for first in (0..count).step_by(7) {
            let records = build(|b| {
                b.compression(Compression::Snappy);
                (first..count.min(first + 7))
                    .for_each(|n| _ = b.append_kv(1000 + n, None, Some(format!("Ünï.{index}.{n}").as_bytes())));
            });
            assert_eq!(produce_to(&mut client, "t", index, records).error_code, 0);
        }
    }
    let all = |mut from: Value, search: &str| {
        let mut found = Vec::new();
        loop {
            let page = node.ask("records", json!({ "topic": "t", "from": from, "limit": 4, "search": search }));
            assert_eq!(page["unavailable"], json!([]));
            found.extend(page["records"].as_array().unwrap().iter().map(|it| text_of(&it["value"])));
            if page["more"] == false {
                found.sort();
                return found;
            }
            from = json!({ "cursor": page["cursor"] });
        }
    };
    let mut everything = all(json!("earliest"), "");
    assert_eq!(
        (everything.len(), {
            everything.dedup();
            everything.len()
        }),
        (43, 43)
    );
    assert_eq!(all(json!("earliest"), "üNÏ.2."), ["Ünï.2.0", "Ünï.2.1", "Ünï.2.2"]);
    assert_eq!(all(json!("latest"), ""), ["Ünï.0.36", "Ünï.0.37", "Ünï.0.38", "Ünï.0.39"]);
    assert_eq!([all(json!({ "offset": 39 }), ""), all(json!({ "time": 1039 }), "")], [["Ünï.0.39"]; 2]);
}

#[test]
fn a_large_record_is_truncated_in_a_list_and_complete_when_read_alone() {
    let node = Controlled::with(&[]);
    create(&mut node.broker.connect(), "t", 2, &[]);
    let value = "v".repeat(1_000_000);
    let mut written = Value::Null;
    for _ in 0..5 {
        written =
            node.control("produce", json!({ "topic": "t", "key": "k", "value": value, "headers": [["a", null]] }));
    }
    let listed = &node.ask("records", json!({ "topic": "t" }))["records"][0];
    assert_eq!((&listed["value"]["size"], text_of(&listed["value"]).len()), (&json!(1_000_000), 1024));
    let complete = node.ask("record", json!({ "topic": "t", "partition": written["partition"], "offset": 4 }));
    assert_eq!((text_of(&complete["value"]), &complete["headers"]), (value, &json!([{ "name": "a", "value": null }])));
    assert_eq!(
        node.rejection("/api/record", json!({ "topic": "t", "partition": written["partition"], "offset": 5 })).0,
        404
    );
}

#[test]
fn a_record_is_marked_by_its_transaction_wherever_reading_begins() {
    let node = Controlled::with(&[]);
    let mut producer = Producer::first(&node.broker);
    assert_eq!(
        [
            producer.write(),
            producer.write(),
            producer.end(false),
            producer.write(),
            producer.end(true),
            producer.write()
        ],
        [0; 6]
    );
    let records = &node.ask("records", json!({ "topic": "t", "from": { "offset": 1 } }))["records"];
    assert_eq!(each(records, "transaction"), json!(["aborted", null, "committed", null, "pending"]));
    assert_eq!(each(records, "marker"), json!([null, "abort", null, "commit", null]));
    let open = &node.ask("transactions", json!({}))["transactions"][0];
    assert_eq!(
        (&open["state"], &open["partitions"]),
        (&json!("Ongoing"), &json!([{ "topic": "t", "partitions": [0] }]))
    );
}

fn with_schemas(settings: &[&str], schemas: &[&str]) -> Controlled {
    let node = Controlled::of(settings, |options| options.schema_registry = Some("0".into()));
    create(&mut node.broker.connect(), "t", 1, &[]);
    for (at, schema) in schemas.iter().enumerate() {
        let registered = node.ask("write/register_schema", json!({ "subject": format!("s{at}"), "schema": schema }));
        assert_eq!(registered["id"], at + 1);
    }
    node
}

#[test]
fn a_list_decodes_only_what_it_shows() {
    let node = with_schemas(&[], &[r#"{"type":"array","items":"null"}"#]);
    // Each record announces 2^34 items, so that decoding all of it can only end in an error.
    let value = b"\0\0\0\0\x01\x80\x80\x80\x80\x80\x01\0";
    let records = build(|b| (0..20).for_each(|_| _ = b.append_kv(now_ms(), None, Some(value))));
    assert_eq!(produce(&mut node.broker.connect(), "t", records).error_code, 0);
    for from in ["earliest", "latest"] {
        let page = node.ask("records", json!({ "topic": "t", "from": from }));
        let shown = page["records"][0]["value"]["decoded"].as_str().unwrap();
        assert!(shown.starts_with("[null,null,") && shown.len() == 1024, "{shown}");
    }
}

#[test]
fn a_compressed_batch_with_many_schema_ids_is_read_completely_in_both_directions() {
    let node = with_schemas(&[], &[r#""int""#, r#""string""#]);
    // Only the first two ids exist, and there are more than one round looks up.
    let records = build(|b| {
        b.compression(Compression::Snappy);
        for id in 1..=1200_i32 {
            b.append_kv(now_ms(), None, Some(&[&[0][..], &id.to_be_bytes(), &[0]].concat()));
        }
    });
    assert_eq!(produce(&mut node.broker.connect(), "t", records).error_code, 0);
    for (start, edge, left) in [("earliest", "cursor", "newer"), ("latest", "before", "older")] {
        let (mut from, mut decoded) = (json!(start), std::collections::BTreeMap::new());
        loop {
            let page = node.ask("records", json!({ "topic": "t", "from": from, "limit": 5000 }));
            assert_eq!(page["unavailable"], json!([]));
            for record in page["records"].as_array().unwrap() {
                let before = decoded.insert(record["offset"].as_i64().unwrap(), record["value"]["decoded"].clone());
                assert_eq!(before, None);
            }
            if page[left] == 0 {
                break;
            }
            from = json!({ edge: page[edge] });
        }
        assert_eq!((decoded.len(), &decoded[&0], &decoded[&1]), (1200, &json!("0"), &json!("\"\"")), "{start}");
    }
}

#[test]
fn a_batch_beyond_the_memory_of_a_query_fails_only_its_partition() {
    let node = Controlled::with(&["memory.limit.bytes=67108864"]);
    let mut client = node.broker.connect();
    create(&mut client, "t", 2, &[("max.message.bytes", "20000000")]);
    assert_eq!(produce_to(&mut client, "t", 0, batch(&[&"v".repeat(9 << 20)])).error_code, 0);
    assert_eq!(produce_to(&mut client, "t", 1, batch(&["small"])).error_code, 0);
    let page = node.ask("records", json!({ "topic": "t" }));
    assert_eq!((&page["unavailable"], each(&page["records"], "partition")), (&json!([0]), json!([1])));
    let (status, why) = node.rejection("/api/record", json!({ "topic": "t", "partition": 0, "offset": 0 }));
    assert!(status == 503 && why.starts_with("t-0 cannot be read: it has a batch of more than 8 MiB"), "{why}");
    assert_eq!(page["failure"], why);
}

#[test]
fn an_export_flags_a_value_that_is_too_large_to_decode_but_not_a_corrupt_one() {
    // With this limit, a field may have 1 MiB.
    let node = with_schemas(&["memory.limit.bytes=67108864"], &[r#"{"type":"array","items":"null"}"#]);
    // One item, 2^19 items, and a truncated count.
    let values: [&[u8]; 3] = [b"\0\0\0\0\x01\x02\0", b"\0\0\0\0\x01\x80\x80\x40\0", b"\0\0\0\0\x01\x80"];
    let records = build(|b| values.into_iter().for_each(|value| _ = b.append_kv(now_ms(), None, Some(value))));
    assert_eq!(produce(&mut node.broker.connect(), "t", records).error_code, 0);
    let shown =
        |complete: bool| each(&node.ask("records", json!({ "topic": "t", "whole": complete }))["records"], "value");
    let exported = shown(true);
    assert_eq!(each(&exported, "decoded"), json!(["[null]", null, null]));
    assert_eq!(each(&exported, "too_large_to_decode"), json!([null, true, null]));
    assert_eq!(each(&shown(false), "too_large_to_decode"), json!([null, null, null]));
}
