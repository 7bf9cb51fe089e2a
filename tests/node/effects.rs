//! Checks that static broker settings have an observable effect. Settings that other suites cover are omitted.

use crate::harness::client::Client;
use crate::harness::fixture::*;
use bytes::Bytes;
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::*;
use ottla_protocol::messages::offset_commit_request::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use ottla_protocol::messages::offset_fetch_request::{OffsetFetchRequest, OffsetFetchRequestTopic};
use std::path::Path;

/// Files of a partition with this ending, in order.
fn files(dir: &Path, partition: &str, ending: &str) -> Vec<String> {
    let entries =
        std::fs::read_dir(data(dir, partition)).unwrap().map(|e| e.unwrap().file_name().into_string().unwrap());
    let mut names: Vec<String> = entries.filter(|name| name.ends_with(ending)).collect();
    names.sort();
    names
}

/// How many segments a topic's log has after two batches that are `apart_ms` apart.
fn segments_after(settings: &[&str], apart_ms: i64) -> usize {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::on(dir.path(), settings);
    let mut client = broker.connect();
    create(&mut client, "t", 1, &[]);
    let start = now_ms() - 20_000_000;
    for timestamp in [start, start + apart_ms] {
        assert_eq!(produce(&mut client, "t", batch_at(timestamp, &["x"])).error_code, 0);
    }
    files(dir.path(), "t-0", ".log").len()
}

#[test]
fn logs_roll_by_time() {
    assert_eq!(segments_after(&["log.roll.ms=10000"], 10_000), 1);
    assert_eq!(segments_after(&["log.roll.ms=10000"], 10_001), 2);
    assert_eq!(segments_after(&["log.roll.hours=1"], 3_600_001), 2);
    // The log rolls earlier by a random fraction of the jitter, which is occasionally zero.
    assert_eq!(segments_after(&["log.roll.ms=10000", "log.roll.jitter.ms=10000"], 10_000), 2);
    assert_eq!(segments_after(&["log.roll.hours=1", "log.roll.jitter.hours=1"], 3_600_000), 2);
}

#[test]
fn logs_roll_when_an_index_is_full() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::on(dir.path(), &["log.index.size.max.bytes=24", "log.index.interval.bytes=0"]);
    let mut client = broker.connect();
    create(&mut client, "t", 1, &[]);
    for i in 0..12 {
        assert_eq!(produce(&mut client, "t", batch_at(now_ms() + i, &["x"])).error_code, 0);
    }
    assert!(files(dir.path(), "t-0", ".log").len() > 3);
    drop(client);
    broker.stop();
}

/// A broker that writes its checkpoints often, with one record in topic t.
fn with_checkpoints(dir: &Path, settings: &[&str]) -> (Broker, Client) {
    let often = [
        "log.initial.task.delay.ms=1",
        "log.flush.offset.checkpoint.interval.ms=10",
        "log.flush.start.offset.checkpoint.interval.ms=10",
        "replica.high.watermark.checkpoint.interval.ms=10",
    ];
    let broker = Broker::on(dir, &[&often, settings].concat());
    let mut client = broker.connect();
    create(&mut client, "t", 1, &[]);
    produce(&mut client, "t", batch(&["x"]));
    (broker, client)
}

fn wait_for_checkpoint(dir: &Path, file: &str, line: &str) {
    wait_for(file, || {
        std::fs::read_to_string(data(dir, file)).is_ok_and(|text| text.lines().any(|l| l.trim_end() == line))
    });
}

#[test]
fn logs_are_flushed_by_time() {
    // Where flush.ms is not set, Kafka takes the scheduler's interval for it.
    for settings in [["log.flush.interval.ms=10"], ["log.flush.scheduler.interval.ms=10"]] {
        let dir = tempfile::tempdir().unwrap();
        let _broker = with_checkpoints(dir.path(), &settings);
        wait_for_checkpoint(dir.path(), "recovery-point-offset-checkpoint", "t 0 1");
    }
}

#[test]
fn checkpoints_are_written_as_often_as_is_asked() {
    let dir = tempfile::tempdir().unwrap();
    let (_broker, mut client) = with_checkpoints(dir.path(), &[]);
    wait_for_checkpoint(dir.path(), "replication-offset-checkpoint", "t 0 1");
    let partition = delete_records_request::DeleteRecordsPartition::default().with_partition_index(0).with_offset(1);
    let topic =
        delete_records_request::DeleteRecordsTopic::default().with_name(name("t")).with_partitions(vec![partition]);
    let request = DeleteRecordsRequest::default().with_topics(vec![topic]).with_timeout_ms(10_000);
    assert_eq!(client.call(&request, 2).topics[0].partitions[0].error_code, 0);
    wait_for_checkpoint(dir.path(), "log-start-offset-checkpoint", "t 0 1");
}

#[test]
fn timestamps_are_accepted_and_rejected_as_configured() {
    let broker = Broker::with(&["log.message.timestamp.type=LogAppendTime"]);
    let mut client = broker.connect();
    create(&mut client, "t", 1, &[]);
    assert!(produce(&mut client, "t", batch_at(5, &["x"])).log_append_time_ms > 5);
    let broker =
        Broker::with(&["log.message.timestamp.before.max.ms=100000", "log.message.timestamp.after.max.ms=200000"]);
    let mut client = broker.connect();
    create(&mut client, "t", 1, &[]);
    for (apart_ms, code) in [(-150_000, 32), (-50_000, 0), (150_000, 0), (250_000, 32)] {
        assert_eq!(produce(&mut client, "t", batch_at(now_ms() + apart_ms, &["x"])).error_code, code, "{apart_ms}");
    }
}

#[test]
fn a_fetch_takes_no_more_than_the_broker_allows() {
    let broker = Broker::with(&["fetch.max.bytes=1024"]);
    let mut client = broker.connect();
    create(&mut client, "t", 1, &[]);
    for _ in 0..3 {
        produce(&mut client, "t", batch(&[&"x".repeat(900)]));
    }
    // Kafka also returns the start of the second batch, so only the size limit is checked.
    assert!(fetch(&mut client, "t", 0).records.unwrap().len() <= 1024);
}

#[test]
fn fetch_sessions_are_as_many_as_there_are_slots() {
    let session = |slots: &str| {
        let broker = Broker::with(&[slots]);
        let mut client = broker.connect();
        create(&mut client, "t", 1, &[]);
        client.call(&fetch_request(&[("t", 0, 0)]).with_session_epoch(0), 12).session_id
    };
    // Kafka divides the slots among eight shards, so seven slots allow no session.
    assert_ne!(session("max.incremental.fetch.session.cache.slots=8"), 0);
    assert_eq!(session("max.incremental.fetch.session.cache.slots=7"), 0);
}

#[test]
fn descriptions_of_topics_come_in_pages() {
    let broker = Broker::with(&["max.request.partition.size.limit=2"]);
    let mut client = broker.connect();
    create(&mut client, "t", 5, &[]);
    let topic = describe_topic_partitions_request::TopicRequest::default().with_name(name("t"));
    let request = DescribeTopicPartitionsRequest::default().with_topics(vec![topic]).with_response_partition_limit(100);
    let response = client.call(&request, 0);
    assert_eq!(response.topics[0].partitions.len(), 2);
    assert_eq!(response.next_cursor.unwrap().partition_index, 2);
}

#[test]
fn a_topic_without_a_number_of_replicas_gets_the_default() {
    let broker = Broker::with(&["default.replication.factor=2"]);
    let mut request = create_request("t", 1, &[]);
    request.topics[0].replication_factor = -1;
    let result = broker.connect().call(&request, 7).topics.remove(0);
    // A replication factor of 2 is rejected, because there is only one broker.
    assert_eq!(result.error_code, 38, "{:?}", result.error_message);
}

fn join(client: &mut Client, group_id: &str, session_timeout_ms: i32) -> i16 {
    let protocol = JoinGroupRequestProtocol::default().with_name(s("range")).with_metadata(subscription(&["t"]));
    let request = JoinGroupRequest::default()
        .with_group_id(group(group_id))
        .with_session_timeout_ms(session_timeout_ms)
        .with_rebalance_timeout_ms(60_000)
        .with_protocol_type(s("consumer"))
        .with_protocols(vec![protocol]);
    client.call(&request, 3).error_code
}

#[test]
fn groups_keep_within_their_limits() {
    let broker = Broker::with(&["group.max.session.timeout.ms=10000", "group.max.size=1"]);
    let (mut first, mut second) = (broker.connect(), broker.connect());
    find_coordinator(&mut first, "g");
    assert_eq!(join(&mut first, "g", 10_001), 26);
    assert_eq!(join(&mut first, "g", 10_000), 0);
    assert_eq!(join(&mut second, "g", 10_000), 81);
}

/// Commits offset 7 for partition 0 of topic t, and returns the error code.
fn commit(client: &mut Client, metadata: &str, retention_time_ms: i64) -> i16 {
    let partition =
        OffsetCommitRequestPartition::default().with_committed_offset(7).with_committed_metadata(Some(s(metadata)));
    let request = OffsetCommitRequest::default()
        .with_group_id(s("g").into())
        .with_retention_time_ms(retention_time_ms)
        .with_topics(vec![
            OffsetCommitRequestTopic::default().with_name(s("t").into()).with_partitions(vec![partition]),
        ]);
    let version = if retention_time_ms >= 0 { 2 } else { 8 };
    client.call(&request, version).topics[0].partitions[0].error_code
}

fn committed(client: &mut Client) -> i64 {
    let topic = OffsetFetchRequestTopic::default().with_name(s("t").into()).with_partition_indexes(vec![0]);
    let request = OffsetFetchRequest::default().with_group_id(s("g").into()).with_topics(Some(vec![topic]));
    client.call(&request, 7).topics[0].partitions[0].committed_offset
}

#[test]
fn offsets_are_kept_as_configured() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::on(
        dir.path(),
        &[
            "offset.metadata.max.bytes=3",
            "offsets.retention.check.interval.ms=20",
            "offsets.topic.compression.codec=1",
            "offsets.topic.segment.bytes=2000000",
            "offsets.topic.num.partitions=1",
        ],
    );
    let mut client = broker.connect();
    create(&mut client, "t", 1, &[]);
    find_coordinator(&mut client, "g");
    assert_eq!(commit(&mut client, "long", -1), 12);
    assert_eq!(commit(&mut client, "abc", -1), 0);
    assert_eq!(committed(&mut client), 7);
    // With a retention of one millisecond, the next check removes the offset.
    assert_eq!(commit(&mut client, "abc", 1), 0);
    wait_for("offset expiry", || committed(&mut client) == -1);
    let log = std::fs::read(data(dir.path(), "__consumer_offsets-0/00000000000000000000.log")).unwrap();
    // The attributes of the first batch: gzip.
    assert_eq!(log[22] & 7, 1);
    let configs = describe_configs_request::DescribeConfigsResource::default()
        .with_resource_type(2)
        .with_resource_name(s("__consumer_offsets"))
        .with_configuration_keys(Some(vec![s("segment.bytes")]));
    let described = client.call(&DescribeConfigsRequest::default().with_resources(vec![configs]), 4);
    assert_eq!(described.results[0].configs[0].value.as_deref(), Some("2000000"));
}

#[test]
fn snapshots_of_metadata_are_written_by_size_and_by_time() {
    for settings in [
        ["metadata.log.max.record.bytes.between.snapshots=1", "metadata.log.max.snapshot.interval.ms=0"],
        ["metadata.log.max.record.bytes.between.snapshots=100000000", "metadata.log.max.snapshot.interval.ms=20"],
    ] {
        let dir = tempfile::tempdir().unwrap();
        let broker = Broker::on(dir.path(), &settings);
        let snapshots = || {
            let found = files(dir.path(), "__cluster_metadata-0", ".checkpoint");
            found.into_iter().filter(|name| !name.starts_with("00000000000000000000-")).count()
        };
        create(&mut broker.connect(), "t", 1, &[]);
        wait_for("a snapshot", || snapshots() > 0);
        broker.stop();
    }
}

#[test]
fn a_small_test_segment_rolls() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::on(dir.path(), &[]);
    let mut client = broker.connect();
    create(&mut client, "t", 1, &[("internal.segment.bytes", "1000")]);
    let records: Bytes = batch(&[&"x".repeat(600)]);
    for _ in 0..3 {
        assert_eq!(produce(&mut client, "t", records.clone()).error_code, 0);
    }
    assert_eq!(files(dir.path(), "t-0", ".log").len(), 3);
}

#[test]
fn the_metadata_log_rolls_and_is_trimmed_by_time_and_by_size() {
    for (retention, cut) in [
        (["metadata.max.retention.ms=0", "metadata.max.retention.bytes=-1"], true),
        (["metadata.max.retention.ms=-1", "metadata.max.retention.bytes=1"], true),
        (["metadata.max.retention.ms=-1", "metadata.max.retention.bytes=-1"], false),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let often = ["metadata.log.segment.ms=1", "metadata.log.max.record.bytes.between.snapshots=1"];
        let broker = Broker::on(dir.path(), &[&often[..], &retention].concat());
        let segments = || files(dir.path(), "__cluster_metadata-0", ".log");
        let mut client = broker.connect();
        wait_for("several segments", || {
            create(&mut client, &unique("t"), 1, &[]);
            segments().len() > 2 || segments().first().is_some_and(|name| !name.starts_with("00000000000000000000"))
        });
        if cut {
            wait_for("the deletion of the first segment", || {
                create(&mut client, &unique("t"), 1, &[]);
                segments().first().is_some_and(|name| !name.starts_with("00000000000000000000"))
            });
        } else {
            assert!(segments().first().is_some_and(|name| name.starts_with("00000000000000000000")));
        }
        drop(client);
        broker.stop();
    }
}
