//! Log compaction on a running node, as seen by clients and in the log directories.

use crate::harness::client::Client;
use crate::harness::fixture::*;
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::*;
use ottla_protocol::messages::{OffsetCommitRequest, OffsetFetchRequest, offset_commit_request, offset_fetch_request};
use std::path::Path;

/// These settings make the cleaner check for work continuously.
const BUSY: &[&str] = &["log.cleaner.backoff.ms=20"];

/// Topic settings for small segments that are compacted as soon as possible.
const COMPACT: &[(&str, &str)] =
    &[("cleanup.policy", "compact"), ("internal.segment.bytes", "4000"), ("min.cleanable.dirty.ratio", "0.001")];

fn put(client: &mut Client, topic: &str, key: &str, value: &str) -> i64 {
    let response = produce(client, topic, keyed(key, value));
    assert_eq!(response.error_code, 0);
    response.base_offset
}

/// Reads all records of the topic's first partition.
fn read_all(client: &mut Client, topic: &str) -> Vec<(i64, String)> {
    let end = end_offset(client, topic);
    let mut at = list_offsets(client, topic, &[(0, -2)])[0].offset;
    let mut out: Vec<(i64, String)> = Vec::new();
    while at < end {
        let partition = fetch(client, topic, at);
        if partition.error_code == 1 {
            // Retention has deleted this offset in the meantime.
            at = list_offsets(client, topic, &[(0, -2)])[0].offset;
            out.clear();
            continue;
        }
        assert_eq!(partition.error_code, 0);
        let rows = values(&partition.records.unwrap());
        let Some((last, _)) = rows.last() else { break };
        let before = std::mem::replace(&mut at, last + 1);
        out.extend(rows.into_iter().filter(|(offset, _)| *offset >= before));
    }
    out
}

fn alter(client: &mut Client, topic: &str, configs: &[(&str, &str)]) {
    let configs = configs
        .iter()
        .map(|(k, v)| AlterableConfig::default().with_name(s(k)).with_config_operation(0).with_value(Some(s(v))))
        .collect();
    let resource =
        AlterConfigsResource::default().with_resource_type(2).with_resource_name(s(topic)).with_configs(configs);
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
    assert_eq!(client.call(&request, 1).responses[0].error_code, 0);
}

fn checkpoint(dir: &Path) -> String {
    std::fs::read_to_string(data(dir, "cleaner-offset-checkpoint")).unwrap_or_default()
}

#[test]
fn compaction_keeps_the_newest_value_of_each_key_and_checkpoints_its_progress() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::on(dir.path(), BUSY);
    let mut client = broker.connect();
    create(&mut client, "kept", 1, COMPACT);
    for i in 0..200 {
        put(&mut client, "kept", &format!("k{}", i % 5), &format!("{i}:{}", "v".repeat(60)));
    }
    wait_for("a cleaned log", || read_all(&mut client, "kept").len() < 80);
    // Cleaned segments become readable shortly before the cleaner checkpoint is written.
    let cleaned_up_to = || checkpoint(dir.path()).strip_prefix("0\n1\nkept 0 ")?.trim_end().parse::<i64>().ok();
    wait_for("the checkpoint", || cleaned_up_to().is_some_and(|offset| (100..200).contains(&offset)));
    let newest = |rows: &[(i64, String)]| -> Vec<String> {
        let last = &rows[rows.len() - 5..];
        last.iter().map(|(_, v)| v.split(':').next().unwrap().to_owned()).collect()
    };
    let rows = read_all(&mut client, "kept");
    assert_eq!(newest(&rows), ["195", "196", "197", "198", "199"]);
    assert!(rows.iter().all(|(offset, value)| value.starts_with(&format!("{offset}:"))), "offsets stay");
    assert_eq!(end_offset(&mut client, "kept"), 200);
    // After an unclean shutdown, the cleaner does not have to repeat its work.
    let crashed = crashed_copy(dir.path());
    broker.stop();
    let broker = Broker::on(crashed.path(), BUSY);
    let mut client = broker.connect();
    assert_eq!(newest(&read_all(&mut client, "kept")), ["195", "196", "197", "198", "199"]);
    // A recreated topic starts from scratch.
    delete(&mut client, "kept");
    assert_eq!(checkpoint(crashed.path()), "0\n0\n");
    create(&mut client, "kept", 1, COMPACT);
    assert_eq!(put(&mut client, "kept", "k", "v"), 0);
}

/// Writes 200 records with five keys.
fn fill(client: &mut Client, topic: &str) {
    for i in 0..200 {
        put(client, topic, &format!("k{}", i % 5), &"v".repeat(60));
    }
}

/// Starts a node, fills a compacted topic and waits until it is cleaned. Tests use this in place of a sleep: an
/// unhindered cleaner that started earlier has had more time for the same work, however loaded the machine is.
fn node_with_a_cleaned_topic(prepare: impl FnOnce(&mut Client)) -> Broker {
    let broker = Broker::with(BUSY);
    let mut client = broker.connect();
    prepare(&mut client);
    create(&mut client, "probe", 1, COMPACT);
    fill(&mut client, "probe");
    wait_for("a cleaned log", || read_all(&mut client, "probe").len() < 80);
    broker
}

#[test]
fn a_topic_is_cleaned_once_its_policy_says_so_and_never_without_the_cleaner() {
    let prepare = |client: &mut Client| {
        create(client, "later", 1, &[("internal.segment.bytes", "4000")]);
        fill(client, "later");
    };
    let compact = [("cleanup.policy", "compact"), ("min.cleanable.dirty.ratio", "0")];
    let disabled = Broker::with(&["log.cleaner.backoff.ms=20", "log.cleaner.enable=false"]);
    prepare(&mut disabled.connect());
    alter(&mut disabled.connect(), "later", &compact);

    let enabled = node_with_a_cleaned_topic(prepare);
    let mut client = enabled.connect();
    assert_eq!(read_all(&mut client, "later").len(), 200);
    alter(&mut client, "later", &compact);
    wait_for("a cleaned log", || read_all(&mut client, "later").len() < 80);
    assert_eq!(read_all(&mut disabled.connect(), "later").len(), 200);
}

#[test]
fn a_throttled_cleaner_is_slow_until_the_throttle_is_lifted() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::on(dir.path(), &["log.cleaner.backoff.ms=20", "log.cleaner.io.max.bytes.per.second=1"]);
    let mut client = broker.connect();
    create(&mut client, "slow", 1, COMPACT);
    fill(&mut client, "slow");
    // A cleaning first syncs its segments, so a recovery point above 0 shows that it has begun.
    wait_for("the cleaning to begin", || {
        let points = std::fs::read_to_string(data(dir.path(), "recovery-point-offset-checkpoint")).unwrap_or_default();
        points.lines().filter_map(|line| line.strip_prefix("slow 0 ")).any(|offset| offset.trim_end() != "0")
    });
    node_with_a_cleaned_topic(|_| ()).stop();
    assert_eq!(read_all(&mut client, "slow").len(), 200, "at one byte a second this takes an hour");
    // Deleting the topic does not wait for the cleaner.
    delete(&mut client, "slow");
    broker.stop();
}

#[test]
fn compacted_topics_with_retention_lose_old_segments_too() {
    let broker = Broker::with(BUSY);
    let mut client = broker.connect();
    let configs =
        [("cleanup.policy", "compact,delete"), ("internal.segment.bytes", "4000"), ("retention.bytes", "9000")];
    create(&mut client, "both", 1, &configs);
    for i in 0..200 {
        put(&mut client, "both", &format!("k{i}"), &"v".repeat(60));
    }
    // All keys are distinct, so only retention can remove records. The regular retention check runs every five minutes.
    let mut rows = Vec::new();
    wait_for("retention", || {
        rows = read_all(&mut client, "both");
        rows.first().is_some_and(|(offset, _)| *offset > 50)
    });
    assert_eq!((rows.len() as i64, rows.last().unwrap().0), (200 - rows[0].0, 199));
}

#[test]
fn a_log_that_is_no_longer_compacted_loses_nothing_in_a_crash() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::on(dir.path(), BUSY);
    let mut client = broker.connect();
    create(&mut client, "once", 1, COMPACT);
    for i in 0..200 {
        put(&mut client, "once", &format!("k{}", i % 5), &"v".repeat(60));
    }
    wait_for("a cleaned log", || read_all(&mut client, "once").len() < 80);
    wait_for("the checkpoint", || checkpoint(dir.path()).contains("once 0 1"));
    // From now on a new offset gap indicates a power failure. Existing gaps still count as the result of compaction.
    alter(&mut client, "once", &[("cleanup.policy", "delete")]);
    for i in 200..300 {
        put(&mut client, "once", &format!("k{}", i % 5), &"v".repeat(60));
    }
    let before = read_all(&mut client, "once");
    let crashed = crashed_copy(dir.path());
    broker.stop();
    let broker = Broker::on(crashed.path(), BUSY);
    let mut client = broker.connect();
    assert_eq!(end_offset(&mut client, "once"), 300);
    assert_eq!(read_all(&mut client, "once"), before);
}

#[test]
fn the_offsets_topic_is_compacted_and_every_commit_is_there_after_a_crash() {
    let dir = tempfile::tempdir().unwrap();
    let settings = ["log.cleaner.backoff.ms=20", "offsets.topic.num.partitions=1"];
    let broker = Broker::on(dir.path(), &settings);
    let mut client = broker.connect();
    create(&mut client, "t", 1, &[]);
    find_coordinator(&mut client, "g0");
    let offsets = "__consumer_offsets";
    alter(&mut client, offsets, &[("internal.segment.bytes", "4000"), ("min.cleanable.dirty.ratio", "0.01")]);
    let groups: Vec<String> = (0..4).map(|i| format!("g{i}")).collect();
    for offset in 1..=100 {
        for group in &groups {
            commit(&mut client, group, offset);
        }
    }
    let segments = |dir: &Path| -> u64 {
        let entries = std::fs::read_dir(data(dir, "__consumer_offsets-0")).unwrap().map(Result::unwrap);
        // A segment may be replaced after the directory is listed and before its size is read.
        let logs = entries.filter(|e| e.path().extension().is_some_and(|x| x == "log"));
        logs.filter_map(|e| Some(e.metadata().ok()?.len())).sum()
    };
    wait_for("a cleaned offsets topic", || segments(dir.path()) < 10_000);
    let crashed = crashed_copy(dir.path());
    broker.stop();
    let broker = Broker::on(crashed.path(), &settings);
    let mut client = broker.connect();
    for group in &groups {
        wait_for("the coordinator", || committed(&mut client, group).is_some());
        assert_eq!(committed(&mut client, group), Some(100));
    }
}

fn commit(client: &mut Client, group_id: &str, offset: i64) {
    let request = OffsetCommitRequest::default().with_group_id(s(group_id).into()).with_topics(vec![
        offset_commit_request::OffsetCommitRequestTopic::default().with_name(s("t").into()).with_partitions(vec![
            offset_commit_request::OffsetCommitRequestPartition::default().with_committed_offset(offset),
        ]),
    ]);
    assert_eq!(client.call(&request, 8).topics[0].partitions[0].error_code, 0);
}

fn committed(client: &mut Client, group_id: &str) -> Option<i64> {
    let topic = offset_fetch_request::OffsetFetchRequestTopic::default()
        .with_name(s("t").into())
        .with_partition_indexes(vec![0]);
    let request = OffsetFetchRequest::default().with_group_id(s(group_id).into()).with_topics(Some(vec![topic]));
    let response = client.call(&request, 7);
    (response.error_code == 0).then(|| response.topics[0].partitions[0].committed_offset)
}

#[test]
fn a_shorter_cleaner_backoff_applies_immediately() {
    let broker = Broker::with(&["log.cleaner.backoff.ms=3600000"]);
    let mut client = broker.connect();
    create(&mut client, "t", 1, COMPACT);
    for round in 0..200 {
        put(&mut client, "t", "key", &format!("{round}"));
    }
    let shorter = crate::node::configs::alter_request(4, "1", &[("log.cleaner.backoff.ms", 0, Some("20"))]);
    assert_eq!(client.call(&shorter, 1).responses[0].error_code, 0);
    wait_for("compaction", || read_all(&mut client, "t")[0].0 > 0);
}
