//! The leader that a share consumer gets with an error that is unrelated to leadership.

use crate::harness::fixture::*;
use crate::node::share_partitions::{ACCEPT, EARLIEST, Member, SETTINGS, prepare};
use ottla_base::errors::KafkaError;
use ottla_protocol::messages::share_acknowledge_request::{
    AcknowledgePartition, AcknowledgeTopic, AcknowledgementBatch,
};
use ottla_protocol::messages::share_fetch_request::{FetchPartition, FetchTopic};
use ottla_protocol::messages::{ShareAcknowledgeRequest, ShareFetchRequest};

/// Returns the leader id and epoch of a failed fetch and of a failed acknowledgement.
fn hints(strict: &str) -> [(i32, i32); 2] {
    let dir = tempfile::tempdir().unwrap();
    let mut options = Broker::options(dir.path(), SETTINGS);
    options.environment.push(("OTTLA_STRICT".into(), strict.into()));
    let broker = Broker::of(options);
    let mut client = prepare(&broker, &[EARLIEST]);
    let mut peer = Member::join(&broker);
    assert_eq!(peer.consume(&[ACCEPT]), (0, 9));

    let missing = FetchPartition::default().with_partition_index(7);
    let request = ShareFetchRequest::default()
        .with_group_id(Some(s("g").into()))
        .with_member_id(Some(s(&unique("m"))))
        .with_topics(vec![FetchTopic::default().with_topic_id(peer.topic_id).with_partitions(vec![missing])]);
    let fetched = client.call(&request, 2).responses.remove(0).partitions.remove(0);
    assert_eq!(fetched.error_code, KafkaError::UnknownTopicOrPartition.code());

    let not_acquired =
        AcknowledgementBatch::default().with_first_offset(10).with_last_offset(10).with_acknowledge_types(vec![ACCEPT]);
    let partitions =
        vec![AcknowledgePartition::default().with_partition_index(0).with_acknowledgement_batches(vec![not_acquired])];
    let request = ShareAcknowledgeRequest::default()
        .with_group_id(request.group_id)
        .with_member_id(request.member_id)
        .with_share_session_epoch(1)
        .with_topics(vec![AcknowledgeTopic::default().with_topic_id(peer.topic_id).with_partitions(partitions)]);
    let acknowledged = client.call(&request, 2).responses.remove(0).partitions.remove(0);
    assert_eq!(acknowledged.error_code, KafkaError::InvalidRecordState.code());
    [
        (fetched.current_leader.leader_id, fetched.current_leader.leader_epoch),
        (acknowledged.current_leader.leader_id, acknowledged.current_leader.leader_epoch),
    ]
}

#[test]
fn an_error_does_not_send_a_share_consumer_to_broker_0() {
    assert_eq!(["0", "1"].map(hints), [[(-1, -1); 2]; 2]);
}
