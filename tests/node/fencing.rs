//! The controller fences a stopped or slow node, and the node then returns.

use crate::harness::fixture::*;
use ottla_protocol::messages::MetadataRequest;
use ottla_protocol::messages::offset_commit_request::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use ottla_protocol::messages::offset_fetch_request::{
    OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopics,
};
use std::time::{Duration, Instant};

fn commit(topic: &str, group: &str, offset: i64) -> OffsetCommitRequest {
    let partition = OffsetCommitRequestPartition::default().with_committed_offset(offset);
    let topic = OffsetCommitRequestTopic::default().with_name(s(topic).into()).with_partitions(vec![partition]);
    OffsetCommitRequest::default().with_group_id(s(group).into()).with_topics(vec![topic])
}

fn committed(client: &mut crate::harness::client::Client, topic: &str, group: &str) -> (i16, i64) {
    let topic = OffsetFetchRequestTopics::default().with_name(s(topic).into()).with_partition_indexes(vec![0]);
    let group = OffsetFetchRequestGroup::default().with_group_id(s(group).into()).with_topics(Some(vec![topic]));
    let response = client.call(&OffsetFetchRequest::default().with_groups(vec![group]), 8);
    let group = &response.groups[0];
    (group.error_code, group.topics.first().map_or(-1, |t| t.partitions[0].committed_offset))
}

#[test]
fn nothing_acknowledged_is_lost_while_leaderships_come_and_go() {
    // The heartbeat interval exceeds the session timeout, so the broker is fenced repeatedly.
    let broker = Broker::with(&["broker.session.timeout.ms=150", "broker.heartbeat.interval.ms=200"]);
    let mut client = broker.connect();
    let (topic, group) = (unique("fenced"), unique("fenced"));
    // The broker is fenced from the beginning, except for brief moments.
    wait_for("a topic", || client.call(&create_request(&topic, 1, &[]), 7).topics[0].error_code == 0);
    find_coordinator(&mut client, &group);
    let mut acknowledged = Vec::new();
    let (mut last_committed, mut rejected) = (-1, [0, 0]);
    let until = Instant::now() + Duration::from_secs(2);
    let deadline = Instant::now() + Duration::from_secs(30);
    loop {
        let enough = Instant::now() >= until && !acknowledged.is_empty() && last_committed >= 0;
        // Stop once both a produce and a commit have been rejected, or at the deadline.
        if enough && (rejected.iter().all(|n| *n > 0) || Instant::now() >= deadline) {
            break;
        }
        let value = acknowledged.len().to_string();
        let response = produce(&mut client, &topic, batch(&[&value]));
        match response.error_code {
            0 => acknowledged.push((response.base_offset, value)),
            6 => rejected[0] += 1,
            other => panic!("{other}"),
        }
        let response = client.call(&commit(&topic, &group, acknowledged.len() as i64), 8);
        match response.topics[0].partitions[0].error_code {
            0 => last_committed = acknowledged.len() as i64,
            14..=16 => rejected[1] += 1,
            other => panic!("{other}"),
        }
        match committed(&mut client, &topic, &group) {
            (0, offset) => assert_eq!(offset, last_committed),
            (14..=16, _) => {}
            other => panic!("{other:?}"),
        }
        let brokers = client.call(&MetadataRequest::default().with_topics(Some(Vec::new())), 12).brokers;
        assert_eq!(brokers.len(), 1, "a client that is told of no broker may never come back");
        std::thread::sleep(Duration::from_millis(1));
    }
    assert!(rejected[0] > 0 && rejected[1] > 0, "it was never fenced: {rejected:?}");
    let mut found = Vec::new();
    wait_for("a leader", || {
        let partition = fetch(&mut client, &topic, 0);
        found = values(&partition.records.unwrap_or_default());
        partition.error_code == 0
    });
    assert_eq!(found, acknowledged);
}
