//! A changed declaration is applied or stops startup, whereas the changes of clients do neither.

use super::starting::{options, start, texts};
use crate::harness::fixture::*;
use kafka_protocol::messages::CreatePartitionsRequest;
use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use ottla_broker::boot::{self, Options};
use ottla_metadata::notes::{Note, NoteKind};
use ottla_metadata::requests::{Request, Reset};
use std::path::Path;

const SEED: &str = r#"
schemas: [{subject: t-key, schema: '"string"'}]
topics:
- name: t
  partitions: 1
  config: {compression.type: gzip, segment.ms: 100000000}
  records: [{key: k, value: a, headers: {h: x}, timestamp: 1000}, {value: b}]
groups: [{name: g, offsets: [{topic: t, partition: 0, offset: 1}]}]
"#;
/// Each has the text in [`SEED`], its replacement, and what the error says.
const SETTING_CHANGES: [(&str, &str, &str); 3] = [
    ("partitions: 1", "partitions: 2", "its partition count is 1 instead of 2"),
    ("segment.ms: 100000000", "segment.ms: 200000000", "its segment.ms is 100000000 instead of 200000000"),
    ("config: {", "config: {retention.ms: 5, ", "its retention.ms is -1 instead of 5"),
];
const RECORD_CHANGES: [(&str, &str); 7] = [
    ("key: k", "key: l"),
    ("value: a", "value: c"),
    ("h: x", "h: y"),
    ("timestamp: 1000", "timestamp: 2000"),
    ("{value: b}", "{value: null}"),
    ("{value: b}", "{value: b}, {value: c}, {value: d}"),
    (", {value: b}", ""),
];

fn rejection(dir: &Path, seed: &str) -> String {
    boot::start(options(dir, seed, &[])).unwrap_err().message
}

fn assert_rejected(dir: &Path, seed: &str, why: &str) {
    let said = rejection(dir, seed);
    let parts = ["the topic t exists already", why, "empty data directory", "delete the topic"];
    assert!(parts.iter().all(|part| said.contains(part)), "{seed}: {said}");
}

fn note(broker: &Broker, name: &str) -> Option<String> {
    broker.node().unwrap().node().metadata.image().note(NoteKind::Topic, name)
}

/// Seeds `t` as the releases did that saved no declaration.
fn start_without_note(dir: &Path, seed: &str) -> Broker {
    let broker = start(dir, seed);
    let notes = vec![Note { kind: NoteKind::Topic, name: "seed/topic/t".into(), text: None }];
    let controller = &broker.node().unwrap().node().controller;
    let removal = controller.request_until_applied(Request::Reset(Reset { deleted_topics: Vec::new(), notes }), 60_000);
    tokio::runtime::Runtime::new().unwrap().block_on(Box::pin(removal)).unwrap();
    broker
}

fn grow(broker: &Broker, count: i32) {
    let grown = CreatePartitionsTopic::default().with_name(name("t")).with_count(count).with_assignments(None);
    let request = CreatePartitionsRequest::default().with_topics(vec![grown]).with_timeout_ms(60_000);
    assert_eq!(broker.connect().call(&request, 3).results[0].error_code, 0);
}

fn start_with_controls(dir: &Path, options: Options) -> Broker {
    Broker::of(Options { test_controls: true, port: Some(0), admin_file: Some(dir.join("admin")), ..options })
}

fn control(dir: &Path, path: &str, body: &str) {
    super::copies::http(&dir.join("admin"), &format!("POST /control/{path}"), body);
}

fn setting(broker: &Broker, topic: &str, key: &str) -> Option<String> {
    broker.node().unwrap().node().metadata.image().topic_configs(topic)?.get(key).cloned()
}

#[test]
fn a_changed_declaration_stops_startup_and_changes_nothing() {
    let dir = tempfile::tempdir().unwrap();
    start(dir.path(), SEED).stop();
    let others = [
        ("segment.ms: 100000000", "", "its segment.ms is 100000000 instead of the default"),
        (r#"'"string"'"#, r#"'["string", "null"]'"#, "other schemas"),
        ("offset: 1", "offset: 2", "other group offsets"),
    ];
    let of_records = RECORD_CHANGES.map(|(old, new)| (old, new, "other records"));
    for (old, new, why) in SETTING_CHANGES.into_iter().chain(others).chain(of_records) {
        assert_rejected(dir.path(), &SEED.replace(old, new).replace("groups:", "- name: new\ngroups:"), why);
    }
    assert_rejected(dir.path(), "topics: [{name: t}]", "other records");
    let broker = start(dir.path(), SEED);
    assert_eq!(texts(&mut broker.connect(), "t"), ["a", "b"]);
    assert!(broker.node().unwrap().node().metadata.image().topic("new").is_none());
}

/// With another text or checksum, the next release would reject the unchanged seeds of this one.
#[test]
fn saved_declarations_keep_their_format() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path(), SEED);
    let topic = concat!(
        r#""partitions":1,"replicas":null,"config":{"compression.type":"gzip","segment.ms":"100000000"},"#,
        r#""records":167950154,"schemas":[1128175887],"groups":1941773974}"#
    );
    let id = ottla_base::ids::uuid_to_text(broker.node().unwrap().node().metadata.image().topic("t").unwrap().id);
    assert_eq!(note(&broker, "seed/topic/t").unwrap(), format!(r#"{{"id":"{id}",{topic}"#));
    assert_eq!(note(&broker, "seed/subject/t-key").unwrap(), r#"{"compatibility":null,"latest":1128175887}"#);
}

#[test]
fn an_unchanged_declaration_starts_whatever_clients_have_done() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path(), SEED);
    let mut client = broker.connect();
    grow(&broker, 2);
    produce(&mut client, "t", batch(&["mine"]));
    broker.stop();
    let moved = dir.path().join("moved.yaml");
    std::fs::write(dir.path().join("r.jsonl"), r#"{"value": "b"}"#).unwrap();
    std::fs::write(&moved, format!("# Moved.\n{}", SEED.replace(", {value: b}]", "]\n  records_file: r.jsonl")))
        .unwrap();
    let broker = Broker::of(Options { seed: Some(moved), ..options(dir.path(), "", &[]) });
    assert_eq!(texts(&mut broker.connect(), "t"), ["a", "b", "mine"]);
    broker.stop();
    // The declaration may follow what the topic has become.
    let broker = start(dir.path(), &SEED.replace("partitions: 1", "partitions: 2"));
    assert_eq!(texts(&mut broker.connect(), "t"), ["a", "b", "mine"]);
}

#[test]
fn the_declaration_outlasts_a_reset() {
    let dir = tempfile::tempdir().unwrap();
    for body in ["{}", r#"{"keep_topics":true}"#] {
        let seed = "topics: [{name: t, records: [{value: a}]}]";
        let broker = start_with_controls(dir.path(), options(dir.path(), seed, &[]));
        control(dir.path(), "reset", body);
        broker.stop();
        assert_rejected(dir.path(), &seed.replace("value: a", "value: b"), "other records");
        start(dir.path(), seed).stop();
    }
}

#[test]
fn the_declaration_follows_a_topic_that_a_reset_has_taken_over() {
    let dir = tempfile::tempdir().unwrap();
    let seed = "topics: [{name: t, records: [{value: a}]}]";
    for body in [r#"{"snapshot":"s"}"#, r#"{"keep_topics":true}"#] {
        let broker = start_with_controls(dir.path(), options(dir.path(), seed, &[]));
        control(dir.path(), "snapshots", r#"{"name":"s"}"#);
        let mut client = broker.connect();
        delete(&mut client, "t");
        create(&mut client, "t", 1, &[]);
        produce(&mut client, "t", batch(&["mine"]));
        control(dir.path(), "reset", body);
        broker.stop();
        assert_rejected(dir.path(), &seed.replace("value: a", "value: b"), "other records");
        start(dir.path(), seed).stop();
    }
}

#[test]
fn a_clients_topic_does_not_inherit_the_declaration_of_a_deleted_one() {
    let seed = "topics: [{name: t, records: [{value: a}]}]";
    for is_reset in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        start(dir.path(), seed).stop();
        let broker = start_with_controls(dir.path(), Broker::options(dir.path(), &[]));
        // After a reset, the new topic has the id of the deleted one.
        if is_reset {
            control(dir.path(), "reset", "{}");
        } else {
            delete(&mut broker.connect(), "t");
        }
        let mut client = broker.connect();
        create(&mut client, "t", 1, &[]);
        produce(&mut client, "t", batch(&["secret"]));
        broker.stop();
        assert_rejected(dir.path(), seed, "another record at offset 0");
    }
}

#[test]
fn a_topic_without_a_saved_declaration_may_have_grown() {
    let seed = |count: i32| {
        format!(
            "topics: [{{name: t, partitions: {count}, records: [{{value: a}}, {{value: b}}, {{value: c}}, {{value: d}}]}}]"
        )
    };
    for count in [2, 4] {
        let dir = tempfile::tempdir().unwrap();
        let broker = start_without_note(dir.path(), &seed(2));
        grow(&broker, 4);
        broker.stop();
        assert_rejected(dir.path(), &seed(count).replace("value: d", "value: masked"), "partition ");
        assert_rejected(dir.path(), &seed(1), "another record");
        assert_eq!(texts(&mut start(dir.path(), &seed(count)).connect(), "t"), ["a", "c"]);
    }
}

#[test]
fn a_topic_without_a_saved_declaration_is_compared_itself() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start_without_note(dir.path(), SEED);
    produce(&mut broker.connect(), "t", batch(&["mine"]));
    broker.stop();
    let of_records = RECORD_CHANGES.map(|(old, new)| (old, new, "partition 0 has another record"));
    for (old, new, why) in SETTING_CHANGES.into_iter().chain(of_records) {
        assert_rejected(dir.path(), &SEED.replace(old, new), why);
    }
    let broker = start(dir.path(), SEED);
    assert_eq!(texts(&mut broker.connect(), "t"), ["a", "b", "mine"]);
    assert!(note(&broker, "seed/topic/t").is_some());
}

#[test]
fn a_copy_without_a_saved_declaration_is_distinguished_from_its_masked_copy() {
    let dir = tempfile::tempdir().unwrap();
    let copy = "topics: [{name: t, keep_offsets: true, config: {retention.ms: -1}, \
                records: [{partition: 0, offset: 7, value: ann}, {partition: 0, offset: 9, value: bob}]}]";
    start_without_note(dir.path(), copy).stop();
    assert_rejected(dir.path(), &copy.replace("bob", "masked"), "another record at offset 9");
    let repartitioned = copy.replace("offset: 7", "offset: 0").replace("offset: 9", "offset: 1");
    assert_rejected(dir.path(), &repartitioned, "starts at offset 7");
    assert_eq!(read(&mut start(dir.path(), copy).connect(), "t", 7).len(), 2);
}

#[test]
fn only_kafka_create_topics_accepts_a_clients_topic_that_differs() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::on(dir.path(), &[]);
    create(&mut broker.connect(), "t", 1, &[]);
    broker.stop();
    assert_rejected(dir.path(), "topics: [{name: t, records: [{value: a}]}]", "missing the records from offset 0");
    let with_option = |text: &str| Options { topics: vec![text.to_owned()], ..Broker::options(dir.path(), &[]) };
    assert!(boot::start(with_option("t:3")).unwrap_err().message.contains("partition count is 1 instead of 3"));
    Broker::of(with_option("t:1")).stop();
    let mut lenient = Broker::options(dir.path(), &[]);
    lenient.environment.push(("KAFKA_CREATE_TOPICS".into(), "t:3:1,new:1:1".into()));
    let image = Broker::of(lenient).node().unwrap().node().metadata.image_full();
    assert_eq!(["t", "new"].map(|name| image.topic(name).unwrap().partition_count()), [1, 1]);
}

#[test]
fn a_changed_compatibility_level_is_applied_and_a_clients_is_kept() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("registry");
    let start = |field: &str| {
        let seed = format!(r#"schemas: [{{subject: s, schema: '"int"'{field}}}]"#);
        Broker::of(Options { schema_registry_file: Some(file.clone()), ..options(dir.path(), &seed, &[]) })
    };
    let level = || super::copies::http(&file, "GET /config/s?defaultToGlobal=true", "")["compatibilityLevel"].clone();
    let broker = start(", compatibility: FULL");
    super::copies::http(&file, "PUT /config/s", r#"{"compatibility":"NONE"}"#);
    broker.stop();
    for (field, expected) in
        [(", compatibility: FULL", "NONE"), (", compatibility: FORWARD", "FORWARD"), ("", "BACKWARD")]
    {
        let broker = start(field);
        assert_eq!(level(), expected);
        broker.stop();
    }
}

#[test]
fn a_return_to_an_older_schema_stops_startup() {
    let dir = tempfile::tempdir().unwrap();
    let [old, new] = ["int", "long"].map(|name| format!(r#"schemas: [{{subject: s, schema: '"{name}"'}}]"#));
    start(dir.path(), &old).stop();
    start(dir.path(), &new).stop();
    let said = rejection(dir.path(), &old);
    assert!(said.contains("the subject s exists already, and its latest version, 2, is not"), "{said}");
}

#[test]
fn records_with_fixed_dates_do_not_expire_unless_the_seed_says_so() {
    let dir = tempfile::tempdir().unwrap();
    let seed = format!(
        "topics:
- {{name: old, records: [{{value: a}}, {{value: b, timestamp: 2024-03-01T12:00Z}}]}}
- {{name: recent, records: [{{value: a, timestamp: {}}}]}}
- {{name: declared, config: {{retention.ms: 5}}, records: [{{value: a, timestamp: 1}}]}}
- {{name: undated, records: [{{value: a}}, {{value: b, timestamp: -1}}]}}",
        now_ms()
    );
    let broker = start(dir.path(), &seed);
    let retentions = ["old", "recent", "declared", "undated"].map(|topic| setting(&broker, topic, "retention.ms"));
    assert_eq!(retentions.each_ref().map(Option::as_deref), [Some("-1"), Some("-1"), Some("5"), None]);
}
