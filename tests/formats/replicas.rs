//! The tagged fields of Fetch that are new in format version 6: what DeleteRecords has removed, and what compaction has
//! done. `peer.txt` has their values.
//!
//! Their encoders are private, so a scripted broker 2 sends the released bytes to a node, and expects them back.

use super::peer::{TOPIC_ID, bytes_of, recorded};
use super::{all, set_config};
use crate::harness::client::Client;
use crate::harness::fixture::*;
use crate::node::followers::{Asked, Follower, leader, reassign, replicated_on};
use bytes::{BufMut, Bytes};
use kafka_protocol::messages::fetch_request::{FetchPartition, ReplicaState};
use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::messages::{BrokerId, FetchResponse};
use ottla_base::ids::Uuid;
use ottla_record::batch::BatchBuilder;
use ottla_storage::log::{CompactionReport, DeletedPrefix};
use std::collections::BTreeMap;

/// A field of a request or response.
const DELETIONS_TAG: i32 = 20341;
/// A field of a partition in a response.
const COMPACTION_TAG: i32 = 20342;
const TOPIC: i8 = 2;
const PREFIX: DeletedPrefix = DeletedPrefix { end_offset: 2, leader_epoch: 1 };
const REPORT: CompactionReport = CompactionReport { purged_end: 4, unknown_end: 3, cleaned_end: 5, unclean_epoch: 1 };

/// Returns the value of each field by its name.
pub(super) fn written() -> [(&'static str, Bytes); 2] {
    let deletions = bytes_of(|to| {
        to.put_u128(TOPIC_ID.as_u128());
        to.put_i32(0);
        to.put_i64(PREFIX.end_offset);
        to.put_i32(PREFIX.leader_epoch);
    });
    let compaction = bytes_of(|to| {
        [REPORT.purged_end, REPORT.unknown_end, REPORT.cleaned_end].into_iter().for_each(|offset| to.put_i64(offset));
        to.put_i32(REPORT.unclean_epoch);
        // The report ends with its own tagged fields, of which there are none.
        to.put_u8(0);
    });
    [("fetch/tag/deletions", deletions), ("fetch/tag/compaction", compaction)]
}

/// Returns the released field with [`PREFIX`], for partition 0 of this topic.
fn deletions(topic_id: Uuid) -> BTreeMap<i32, Bytes> {
    let entry = [&topic_id.as_u128().to_be_bytes()[..], &recorded()["fetch/tag/deletions"][16..]].concat();
    BTreeMap::from([(DELETIONS_TAG, entry.into())])
}

/// Creates the topic `t`, which broker 1 leads in epoch 0.
fn create_followed(broker: &Broker) -> Uuid {
    replicated_on(&mut broker.connect(), "t", 1, [1, 2]);
    set_config(&mut broker.connect(), TOPIC, "t", "cleanup.policy", "compact,delete");
    broker.node().unwrap().node().metadata.image().topic("t").unwrap().id
}

/// Elects broker 1 again after broker 2, and waits until it leads in epoch 2.
fn lead_again(broker: &Broker, topic_id: Uuid) {
    reassign(&mut broker.connect(), "t", &[1, 2]);
    let replica = broker.node().unwrap().node().replicas.get(topic_id, 0).unwrap();
    wait_for("the election", || replica.view().leader_epoch == 2);
}

fn fetch_in_epoch_2(follower: &mut Follower, topic_id: Uuid, offset: i64, tags: BTreeMap<i32, Bytes>) -> FetchResponse {
    let state = ReplicaState::default().with_replica_id(BrokerId(2));
    let mut request = fetch_request(&[("", 0, offset)]).with_replica_state(state).with_unknown_tagged_fields(tags);
    request.topics[0].topic_id = topic_id;
    request.topics[0].partitions[0].current_leader_epoch = 2;
    let response = follower.client.call(&request, 17);
    assert_eq!(response.responses[0].partitions[0].error_code, 0);
    response
}

/// Responds to fetches as broker 2, and returns the tagged fields of the first request that has any.
///
/// A follower writes its manifest in the background, and may resume on another connection. So this serves them all.
fn lead_until_reported(leader: &Follower, topic_id: Uuid) -> BTreeMap<i32, Bytes> {
    leader.listener.set_nonblocking(true).unwrap();
    let (mut connections, mut reported) = (Vec::new(), BTreeMap::new());
    wait_for("the follower's report", || {
        connections.extend(leader.listener.accept().ok().map(|(stream, _)| Client::on(stream)));
        if let Some(at) = connections.iter_mut().position(has_request) {
            let asked = Asked::next(connections.remove(at));
            reported = asked.request.unknown_tagged_fields.clone();
            let partitions = asked.request.topics.iter().flat_map(|topic| &topic.partitions).map(respond_to).collect();
            connections.push(asked.respond_with_tags(topic_id, partitions, deletions(topic_id)));
        }
        !reported.is_empty()
    });
    reported
}

fn has_request(connection: &mut Client) -> bool {
    let stream = connection.stream();
    stream.set_nonblocking(true).unwrap();
    let has_bytes = stream.peek(&mut [0]).is_ok_and(|count| count > 0);
    stream.set_nonblocking(false).unwrap();
    has_bytes
}

/// Sends a record, then raises the log start offset, and then lowers it like a leader that has lost the deletion.
fn respond_to(asked: &FetchPartition) -> PartitionData {
    let partition = PartitionData::default()
        .with_high_watermark(7)
        .with_log_start_offset(0)
        .with_unknown_tagged_field(COMPACTION_TAG, recorded()["fetch/tag/compaction"].clone());
    if asked.fetch_offset == 0 {
        // A follower adopts a report only for the gaps that it copies, so the record follows a gap.
        let mut record = BatchBuilder::new(6);
        let record = record.partition_leader_epoch(1).append_kv(now_ms(), Some(b"k"), Some(b"v")).build().unwrap();
        partition.with_records(Some(record))
    } else if asked.log_start_offset < PREFIX.end_offset {
        partition.with_log_start_offset(PREFIX.end_offset)
    } else {
        partition
    }
}

#[test]
fn a_follower_stores_the_fields_of_a_released_leader_and_sends_the_same_bytes() {
    let broker = leader();
    let mut other = Follower::join(&broker);
    let topic_id = create_followed(&broker);
    reassign(&mut broker.connect(), "t", &[2, 1]);
    assert_eq!(lead_until_reported(&other, topic_id), deletions(topic_id));
    let view = broker.node().unwrap().node().replicas.get(topic_id, 0).unwrap().view();
    assert_eq!((view.log.compaction, view.log.deleted_prefix), (REPORT, Some(PREFIX)));

    lead_again(&broker, topic_id);
    let response = fetch_in_epoch_2(&mut other, topic_id, 7, BTreeMap::new());
    assert_eq!(response.unknown_tagged_fields, deletions(topic_id));
    let of_partition = &response.responses[0].partitions[0].unknown_tagged_fields;
    assert_eq!(of_partition[&COMPACTION_TAG], recorded()["fetch/tag/compaction"]);
}

#[test]
fn a_leader_repeats_the_deletion_that_a_released_follower_reports() {
    let broker = leader();
    let mut other = Follower::join(&broker);
    let topic_id = create_followed(&broker);
    let client = &mut broker.connect();
    for value in ["a", "b", "c"] {
        let response = client.call(&produce_request("t", 0, keyed(value, value), 1), 12);
        assert_eq!(response.responses[0].partition_responses[0].error_code, 0);
    }
    reassign(client, "t", &[2, 1]);
    lead_again(&broker, topic_id);
    fetch_in_epoch_2(&mut other, topic_id, 3, deletions(topic_id));
    assert_eq!(all(client, "t"), [(2, "c".to_owned())]);
}
