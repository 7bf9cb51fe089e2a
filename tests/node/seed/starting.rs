//! How startup applies a seed file, to a new directory and to one with data.

use super::ORDER;
use crate::harness::client::Client;
use crate::harness::fixture::*;
use kafka_protocol::messages::MetadataRequest;
use ottla_broker::boot::{self, Options};
use std::path::Path;

pub(super) fn options(dir: &Path, seed: &str, settings: &[&str]) -> Options {
    let path = dir.join("seed.yaml");
    std::fs::write(&path, seed).unwrap();
    Options { seed: Some(path), schema_registry: Some("0".into()), ..Broker::options(dir, settings) }
}

pub(super) fn start(dir: &Path, seed: &str) -> Broker {
    Broker::of(options(dir, seed, &[]))
}

/// The values of the first partition.
pub(super) fn texts(client: &mut Client, topic: &str) -> Vec<String> {
    read(client, topic, 0).into_iter().map(|(_, value)| value).collect()
}

fn topics(client: &mut Client) -> Vec<(String, usize)> {
    let all = client.call(&MetadataRequest::default().with_topics(None), 12).topics;
    let mut all = Vec::from_iter(all.into_iter().map(|it| (it.name.unwrap().to_string(), it.partitions.len())));
    all.sort();
    all
}

#[test]
fn a_restart_adds_what_is_missing_and_changes_nothing_that_exists() {
    let dir = tempfile::tempdir().unwrap();
    let broker =
        start(dir.path(), "topics: [{name: kept, records: [{value: a}]}, {name: gone, records: [{value: b}]}]");
    let mut client = broker.connect();
    assert_eq!([texts(&mut client, "kept"), texts(&mut client, "gone")], [["a"], ["b"]]);
    produce(&mut client, "kept", batch(&["mine"]));
    delete(&mut client, "gone");
    broker.stop();
    let changed = "topics:
- {name: kept, records: [{value: a}]}
- {name: gone, records: [{value: c}]}
- {name: new, partitions: 3}";
    let broker = start(dir.path(), changed);
    let mut client = broker.connect();
    assert_eq!(texts(&mut client, "kept"), ["a", "mine"]);
    assert_eq!(texts(&mut client, "gone"), ["c"]);
    assert_eq!(topics(&mut client), [("gone".into(), 1), ("kept".into(), 1), ("new".into(), 3)]);
    let image = broker.node().unwrap().node().metadata.image_full();
    assert!(["kept", "gone"].iter().all(|topic| image.topic_configs(topic).is_none_or(|keys| keys.is_empty())));
}

#[test]
fn records_go_to_javas_partitions_in_batches_that_fit() {
    let dir = tempfile::tempdir().unwrap();
    // Kafka's murmur2 gives -973932308 for "21", and 479470107 for "abc".
    let records = "{key: 21, value: x}, {key: abc, value: y}, {value: z, partition: 4}, ".repeat(20);
    let seed =
        format!("topics: [{{name: t, partitions: 5, config: {{max.message.bytes: 200}}, records: [{records}]}}]");
    let broker = start(dir.path(), &seed);
    let replicas = (0..5).map(|index| broker.node().unwrap().node().find_replica("t", index).unwrap());
    assert_eq!(Vec::from_iter(replicas.map(|replica| replica.view().log.high_watermark)), [20, 0, 20, 0, 20]);
}

#[test]
fn a_topic_that_was_left_half_written_is_completed_unless_a_client_has_written_to_it() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::of(Broker::options(dir.path(), &[]));
    let mut client = broker.connect();
    let (producer, _) = producer_id(&mut client);
    for (topic, checksum) in [("half", ""), ("used", ""), ("changed", ":7")] {
        create(&mut client, topic, 1, &[("ottla.seeding", &format!("1:0:{producer}{checksum}"))]);
        assert_eq!(produce(&mut client, topic, sequenced(producer, 0, 0, 1)).error_code, 0);
    }
    produce(&mut client, "used", batch(&["mine"]));
    let (half, used) = (texts(&mut client, "half"), texts(&mut client, "used"));
    broker.stop();
    let broker = start(dir.path(), "topics: [{name: half}]");
    assert_eq!(texts(&mut broker.connect(), "half"), half, "a start that declares no records writes none");
    broker.stop();
    let seed = "topics: [{name: half, records: &all [{value: a}, {value: b}, {value: c}]}, \
                {name: used, records: *all}]";
    start(dir.path(), seed).stop();
    let said = boot::start(options(dir.path(), &seed.replace("used", "changed"), &[])).unwrap_err().message;
    assert!(said.contains("the topic changed exists") && said.contains("records of another declaration"), "{said}");
    let broker = start(dir.path(), seed);
    let mut client = broker.connect();
    assert_eq!(texts(&mut client, "half"), [half[0].as_str(), "b", "c"]);
    assert_eq!(texts(&mut client, "used"), used);
    assert_eq!(texts(&mut client, "changed").len(), 1);
}

#[test]
fn a_schema_that_gets_normalize_is_registered_once_more() {
    let dir = tempfile::tempdir().unwrap();
    let schema = "syntax = 'proto3'; package shop; message Order { Item item = 1; } message Item {}";
    for (normalize, expected) in [(false, &[false][..]), (true, &[false, true]), (true, &[false, true])] {
        let seed = format!(r#"schemas: [{{subject: s, type: PROTOBUF, normalize: {normalize}, schema: "{schema}"}}]"#);
        let broker = start(dir.path(), &seed);
        let versions = texts(&mut broker.connect(), "_schemas").into_iter().filter(|it| it.contains("message Order"));
        assert_eq!(Vec::from_iter(versions.map(|it| it.contains(".shop.Item item"))), expected);
        broker.stop();
    }
}

#[test]
fn a_mistake_changes_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let rejection = |seed: &str| boot::start(options(dir.path(), seed, &[])).unwrap_err().message;
    assert!(rejection("topics:\n- name: fine\n- name: not fine").contains("seed.yaml, line 3: "));
    assert!(!data(dir.path(), "").exists());
    let seed = format!(
        "schemas: [{{subject: a.b-value, schema: {ORDER}}}]\ntopics: [{{name: a.b, records: [{{value: {{item: x, count: 2}}}}]}}]"
    );
    start(dir.path(), &seed).stop();
    let fine = "topics:\n- name: fine\n";
    let schemas = "schemas:\n- {subject: new, schema: '\"int\"'}\n";
    let said = rejection(&format!("{fine}{schemas}- {{subject: a.b-value, schema: '\"int\"'}}"));
    assert!(said.contains("line 5: the schema is not compatible with the versions that a.b-value has"), "{said}");
    let said = rejection(&format!("{fine}{schemas}- {{subject: a.b-value, schema: '\"int\"', compatibility: FULL}}"));
    assert!(said.contains("line 5: the schema of a.b-value was rejected"), "{said}");
    let said = rejection(&format!("{fine}- name: a_b\n{schemas}"));
    assert!(said.contains("line 3: a_b cannot be created") && said.contains("collides"), "{said}");
    let broker = start(dir.path(), &seed);
    let mut client = broker.connect();
    assert_eq!(topics(&mut client), [("_schemas".into(), 1), ("a.b".into(), 1)]);
    assert!(!texts(&mut client, "_schemas").iter().any(|record| record.contains("\"new\"") || record.contains("FULL")));
    assert_eq!(texts(&mut client, "a.b"), ["\0\0\0\0\x01\x02x\x04"]);
}
