//! The directory of a node that has loaded `source.yaml`, and the seed that `ottla copy` wrote from that node.
//!
//! Users keep such seeds in version control, so later builds must load the same offsets, schema ids and group positions.

use super::{Released, committed, config, has_format_5, has_format_6, options_with_registry, schemas, unpack_all};
use crate::harness::client::Client;
use crate::harness::fixture::*;
use ottla_broker::boot::{Options, validate_declared};
use ottla_record::batch::{BatchError, batches, for_each_record};
use serde_json::json;
use std::path::Path;

/// The seed's directory, in the home of the node that was copied.
const COPY: &str = "copy";
const TOPIC: i8 = 2;

/// Starts a seeded node of the release, and copies it.
pub(super) fn fill(binary: &str, home: &Path) -> Released {
    let seed = Some(Path::new(env!("CARGO_MANIFEST_DIR")).join("formats/source.yaml"));
    let node = Released::of(binary, home, Options { seed, ..options_with_registry(home) });
    let url = std::fs::read_to_string(home.join(schemas::URL_FILE)).unwrap();
    let to = format!("--to={}", home.join(COPY).display());
    node.run(binary, &["copy", "--topic=orders|users", "--group=billing", "--schema-registry", url.trim(), &to]);
    node
}

#[test]
fn a_seed_that_a_release_has_copied_loads() {
    for dir in unpack_all(has_format_5) {
        let home = &dir.path().join("empty");
        let seed = Some(dir.path().join("seeded-stopped").join(COPY).join("seed.yaml"));
        let broker = Broker::of(Options { seed, ..options_with_registry(home) });
        check_topics(&mut broker.connect());
        check_schemas(home);
    }
}

#[test]
fn a_truncated_copy_of_a_release_is_rejected() {
    // What remains of each file is valid by itself, so only the comments in the seed reveal the loss.
    for (file, first_lost) in [("seed.yaml", "groups:"), ("schemas/31.proto", "message")] {
        for dir in unpack_all(has_format_6) {
            let copy = dir.path().join("seeded-stopped").join(COPY);
            let text = std::fs::read_to_string(copy.join(file)).unwrap();
            std::fs::write(copy.join(file), text.split_once(first_lost).unwrap().0).unwrap();
            let seed = Some(copy.join("seed.yaml"));
            let options = Options { seed, ..options_with_registry(&dir.path().join("empty")) };
            let error = validate_declared(&options, 1).unwrap_err().to_string();
            assert!(error.contains(file) && error.contains("truncated"), "{error}");
        }
    }
}

#[test]
fn a_node_that_a_release_has_seeded_keeps_its_offsets_and_schema_ids() {
    for dir in unpack_all(has_format_5) {
        for name in ["seeded-stopped", "seeded-killed"] {
            let home = &dir.path().join(name);
            let check = |broker: &Broker, _| {
                check_topics(&mut broker.connect());
                check_schemas(home);
            };
            super::start_three_times(home, || options_with_registry(home), check);
        }
    }
}

fn check_topics(client: &mut Client) {
    let mut range = |partition| [-2, -1].map(|time| list_offsets(client, "orders", &[(partition, time)])[0].offset);
    assert_eq!([range(0), range(1)], [[100, 205], [7, 7]]);
    let orders = [
        r"101 CreateTime 1700000000001 a \x00\x00\x00\x00\x15\x08lamp text=v binary=\xff",
        r"150 CreateTime -1 \xff\x00 null",
        r"203 CreateTime 1700000000003 null plain",
    ];
    assert_eq!(describe_records(client, "orders", 100), orders);
    let user = r#"5 LogAppendTime 1700000000005 \x00\x00\x00\x00\x1e\"ann\" \x00\x00\x00\x00\x1f\x00\n\x03Ann"#;
    assert_eq!(describe_records(client, "users", 5), [user]);
    assert_eq!(config(client, TOPIC, "users", "cleanup.policy"), "compact");
    wait_for("the coordinator", || committed(client, "billing", "orders").is_some());
    assert_eq!(committed(client, "billing", "orders"), Some(150));
}

/// Returns the offset, timestamp, key, value and headers of each record of partition 0, starting at `offset`.
fn describe_records(client: &mut Client, topic: &str, mut offset: i64) -> Vec<String> {
    let text = |bytes: Option<&[u8]>| bytes.unwrap_or(b"null").escape_ascii().to_string();
    let mut lines = Vec::new();
    while offset < end_offset(client, topic) {
        let fetched = fetch(client, topic, offset).records.unwrap();
        let (header, range) = batches(&fetched).next().unwrap().unwrap();
        for_each_record::<BatchError>(&fetched[range], 1 << 26, |_, record| {
            let time = format!("{:?} {}", header.timestamp_type(), header.record_timestamp(record.timestamp_delta));
            let at = header.record_offset(record.offset_delta).to_string();
            let mut fields = vec![at, time, text(record.key), text(record.value)];
            fields.extend(record.headers().map(|(key, value)| format!("{}={}", text(Some(key)), text(value))));
            lines.push(fields.join(" "));
            Ok(())
        })
        .unwrap();
        offset = header.next_offset();
    }
    lines
}

fn check_schemas(home: &Path) {
    let get = |path: &str| schemas::ok(home, "GET", path, None);
    for (subject, version, id) in
        [("item", 2, 11), ("orders-value", 3, 21), ("users-key", 1, 30), ("users-value", 1, 31)]
    {
        assert_eq!(get(&format!("/subjects/{subject}/versions")), json!([version]));
        assert_eq!(get(&format!("/subjects/{subject}/versions/{version}"))["id"], id);
    }
    assert_eq!(get("/subjects/orders-value/versions/1?deleted=true")["id"], 20);
    assert_eq!(get("/config/orders-value")["compatibilityLevel"], "FULL");
    let order = get("/subjects/orders-value/versions/3");
    assert_eq!(order["guid"], "01020304-0506-0708-090a-0b0c0d0e0f10");
    assert_eq!(order["references"], json!([{ "name": "Item", "subject": "item", "version": 2 }]));
    assert_eq!(order["metadata"]["properties"]["owner"], "ann");
    assert_eq!(order["ruleSet"]["domainRules"][0]["name"], "named");
}
