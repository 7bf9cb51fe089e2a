//! Seeds that keep offsets, schema ids and the positions of groups, as `ottla copy` writes them.

use crate::harness::fixture::*;
use crate::node::admin_listener::send;
use ottla_broker::boot::{self, Options};
use ottla_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use ottla_protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use ottla_protocol::messages::{OffsetCommitRequest, OffsetFetchRequest};
use ottla_record::batch::{self, RECORDS_OFFSET, TimestampType};
use serde_json::{Value, json};
use std::path::Path;

const GUID: &str = "01234567-89ab-cdef-0123-456789abcdef";
const SEED: &str = r#"
schema_registry: true
schemas:
- {subject: t-value, id: 40, version: 2, schema: '"string"', deleted: true}
- {subject: t-value, id: 41, version: 3, schema: '"boolean"'}
- {subject: t-value, id: 42, version: 7, schema: '"int"', guid: 01234567-89ab-cdef-0123-456789abcdef}
- {subject: other, id: 41, schema: '"boolean"'}
topics:
- name: t
  partitions: 3
  config: {retention.ms: -1}
  raw: true
  keep_offsets: true
  offsets: [{partition: 0, start: 100, end: 9000000005}, {partition: 1, start: 7}, {partition: 2, start: 7, end: 9}]
  records:
  - {partition: 0, offset: 102, timestamp: -1, value: a}
  - {partition: 0, offset: 105, timestamp: 9000000000000, value: b}
  - {partition: 0, offset: 106, timestamp: 5, timestamp_type: LogAppendTime, value: c}
  - {partition: 0, offset: 9000000000, timestamp: 6, value: d}
groups:
- {name: g, offsets: [{topic: t, partition: 0, offset: 105}]}
"#;

fn options(dir: &Path, seed: &str) -> Options {
    std::fs::write(dir.join("seed.yaml"), seed).unwrap();
    Options {
        seed: Some(dir.join("seed.yaml")),
        port: Some(0),
        test_controls: true,
        admin_file: Some(dir.join("admin")),
        schema_registry_file: Some(dir.join("registry")),
        ..Broker::options(dir, &[])
    }
}

/// Sends a request that must succeed to the URL in `file`.
pub(super) fn http(file: &Path, request: &str, body: &str) -> Value {
    let address = std::fs::read_to_string(file).unwrap().trim().strip_prefix("http://").unwrap().parse().unwrap();
    let headers = format!("Host: localhost\r\nConnection: close\r\nContent-Length: {}", body.len());
    let response = send(address, &format!("{request} HTTP/1.1\r\n{headers}\r\n\r\n{body}"));
    assert!(response.starts_with("HTTP/1.1 200"), "{request}: {response}");
    serde_json::from_str(response.split_once("\r\n\r\n").unwrap().1).unwrap()
}

fn committed(broker: &Broker) -> i64 {
    let asked = OffsetFetchRequestGroup::default().with_group_id(s("g").into()).with_topics(None);
    let response = broker.connect().call(&OffsetFetchRequest::default().with_groups(vec![asked]), 8);
    response.groups[0].topics[0].partitions[0].committed_offset
}

fn commit(broker: &Broker, committed_offset: i64) {
    let mut client = broker.connect();
    find_coordinator(&mut client, "g");
    let partitions = vec![OffsetCommitRequestPartition::default().with_committed_offset(committed_offset)];
    let topics = vec![OffsetCommitRequestTopic::default().with_name(s("t").into()).with_partitions(partitions)];
    let response = client.call(&OffsetCommitRequest::default().with_group_id(s("g").into()).with_topics(topics), 8);
    assert_eq!(response.topics[0].partitions[0].error_code, 0);
}

fn assert_seeded(broker: &Broker, dir: &Path) {
    let views = [0, 1, 2].map(|index| broker.node().unwrap().node().find_replica("t", index).unwrap().view());
    assert_eq!(views.map(|it| it.log.log_start_offset..it.log.high_watermark), [100..9_000_000_005, 7..7, 7..9]);
    let (mut client, mut next, mut found) = (broker.connect(), 100, Vec::new());
    while next < 9_000_000_005 {
        let bytes = fetch(&mut client, "t", next).records.unwrap();
        assert!(!bytes.is_empty(), "no batch at {next}");
        for (header, range) in batch::batches(&bytes).map(Result::unwrap) {
            assert_eq!(std::mem::replace(&mut next, header.next_offset()), header.base_offset);
            let is_append_time = header.timestamp_type() == TimestampType::LogAppendTime;
            for record in batch::records(&header, &bytes[range][RECORDS_OFFSET..]).map(Result::unwrap) {
                let timestamp = header.record_timestamp(record.timestamp_delta);
                found.push((header.record_offset(record.offset_delta), timestamp, is_append_time));
            }
        }
    }
    assert_eq!(found, [(102, -1, false), (105, 9_000_000_000_000, false), (106, 5, true), (9_000_000_000, 6, false)]);
    let get = |path: &str| http(&dir.join("registry"), &format!("GET {path}"), "");
    assert_eq!(get("/subjects/t-value/versions"), json!([3, 7]));
    assert_eq!(get("/subjects/other/versions"), json!([1]));
    assert_eq!(get("/schemas/ids/40")["schema"], "\"string\"");
    assert_eq!(get(&format!("/schemas/guids/{GUID}"))["schema"], "\"int\"");
}

#[test]
fn offsets_and_ids_survive_a_crash_and_a_group_is_not_rewound() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::of(options(dir.path(), SEED));
    assert_seeded(&broker, dir.path());
    assert_eq!(committed(&broker), 105);
    commit(&broker, 107);
    let crashed = crashed_copy(dir.path());
    broker.stop();
    for dir in [dir.path(), crashed.path()] {
        let broker = Broker::of(options(dir, SEED));
        assert_seeded(&broker, dir);
        assert_eq!(committed(&broker), 107);
        assert_eq!(produce(&mut broker.connect(), "t", batch(&["next"])).base_offset, 9_000_000_005);
        assert_eq!(
            http(&dir.join("registry"), "POST /subjects/t-value/versions", r#"{"schema":"\"long\""}"#)["id"],
            43
        );
        broker.stop();
    }
    let other = "schema_registry: true\nschemas: [{subject: new, id: 42, schema: '\"float\"'}]";
    let said = boot::start(options(dir.path(), other)).unwrap_err().message;
    assert!(said.contains("line 2") && said.contains("The id 42 belongs to another schema"), "{said}");
}

#[test]
fn every_kind_of_reset_returns_to_the_seeds_offsets() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::of(options(dir.path(), SEED));
    let admin = dir.path().join("admin");
    http(&admin, "POST /control/snapshots", r#"{"name":"s"}"#);
    for body in ["{}", r#"{"keep_topics":true}"#, r#"{"snapshot":"s"}"#] {
        assert_eq!(produce(&mut broker.connect(), "t", batch(&["mine"])).error_code, 0);
        commit(&broker, 107);
        http(&admin, "POST /control/reset", body);
        assert_seeded(&broker, dir.path());
        assert_eq!(committed(&broker), 105, "{body}");
    }
}

#[test]
fn startup_leaves_the_cache_of_recent_batches_to_clients() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::of(options(dir.path(), "topics: [{name: t, records: [{value: a}]}]"));
    let charged_bytes = || broker.node().unwrap().node().replicas.tail_cache().pinned();
    assert_eq!(charged_bytes(), 0);
    assert_eq!(produce(&mut broker.connect(), "t", batch(&["b"])).base_offset, 1);
    assert!(charged_bytes() > 0);
}

#[test]
fn a_reset_writes_the_original_records_after_their_file_has_changed_or_vanished() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("r.jsonl");
    let values = ["a", "b", "c"].map(|letter| letter.repeat(100_000));
    std::fs::write(&file, values.each_ref().map(|value| json!({ "value": value }).to_string()).join("\n")).unwrap();
    let broker = Broker::of(options(dir.path(), "topics: [{name: t, partitions: 2, records_file: r.jsonl}]"));
    let assert_restored = || {
        http(&dir.path().join("admin"), "POST /control/reset", "{}");
        assert!(read(&mut broker.connect(), "t", 0) == [(0, values[0].clone()), (1, values[2].clone())]);
    };
    std::fs::write(&file, r#"{"value":"other"}"#).unwrap();
    assert_restored();
    std::fs::remove_file(&file).unwrap();
    assert_restored();
}

#[test]
fn a_reset_refills_a_topic_that_validates_schemas() {
    let seed = r#"
schema_registry: true
schemas: [{subject: t-value, schema: '"int"'}]
topics: [{name: t, config: {confluent.value.schema.validation: true}, records: [{value: 1}]}]
"#;
    for strict in ["0", "1"] {
        let dir = tempfile::tempdir().unwrap();
        let mut options = options(dir.path(), seed);
        options.environment.push(("OTTLA_STRICT".into(), strict.into()));
        let broker = Broker::of(options);
        // A kept topic continues at its end offset.
        for (body, offset) in [("{}", 0), (r#"{"keep_topics":true}"#, 1)] {
            http(&dir.path().join("admin"), "POST /control/reset", body);
            assert_eq!(read(&mut broker.connect(), "t", offset).len(), 1, "{body}");
        }
    }
}

#[test]
fn an_interrupted_load_is_completed_unless_a_client_has_written() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::on(dir.path(), &[]);
    let mut client = broker.connect();
    for (topic, value) in [("t", b"a"), ("used", b"x")] {
        create(&mut client, topic, 1, &[("ottla.seeding", "1:0:0"), ("retention.ms", "-1")]);
        let first = build(|builder| _ = builder.append_kv(1, None, Some(value)));
        assert_eq!(produce(&mut client, topic, first).error_code, 0);
    }
    commit(&broker, 1);
    broker.stop();
    let seed = "topics:
- name: t
  keep_offsets: true
  records: &all
  - {partition: 0, offset: 0, timestamp: 1, value: a}
  - {partition: 0, offset: 5, timestamp_type: LogAppendTime, value: b}
- {name: used, keep_offsets: true, records: *all}
- {name: keyless, keep_offsets: true, config: {cleanup.policy: compact}, records: [{partition: 0, offset: 3, value: c}]}
groups: [{name: g, offsets: [{topic: t, partition: 0, offset: 0}]}]";
    let broker = Broker::of(options(dir.path(), seed));
    let mut client = broker.connect();
    assert_eq!(read(&mut client, "t", 1), [(5, "b".to_owned())]);
    assert_eq!(read(&mut client, "keyless", 3), [(3, "c".to_owned())]);
    assert_eq!([end_offset(&mut client, "t"), end_offset(&mut client, "used"), committed(&broker)], [6, 1, 1]);
}

#[test]
fn the_directory_of_a_copy_is_explained() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("seed.yaml");
    let said = |path: &Path| {
        let options = Options { seed: Some(path.to_owned()), ..Options::default() };
        boot::validate_declared(&options, 1).unwrap_err().message
    };
    assert!([dir.path(), &file].iter().all(|path| said(path).contains("the copy is incomplete")));
    std::fs::write(&file, "").unwrap();
    assert!(said(dir.path()).ends_with(&format!("name the file in it, {}", file.display())));
}
