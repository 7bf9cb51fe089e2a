//! One Fetch and its response, for followers of partitions and of the metadata log alike.
//!
//! The response has a custom decoder, which bounds its allocations and keeps records as slices of the frame.

use super::deleted_prefixes;
use super::spare_buffer::SpareBuffer;
use bytes::{Bytes, BytesMut};
use kafka_protocol::protocol::Encodable;
use ottla_base::ids::Uuid;
use ottla_base::wire::{FLEXIBLE, Reader, Source, WireError};
use ottla_client::connection::Connection;
use ottla_controller::raft::checkpoint::SnapshotId;
use ottla_protocol::messages::{ApiKey, FetchRequest};
use ottla_protocol::own_tag;
use ottla_storage::log::{CompactionReport, OffsetAndEpoch};
use std::io;
use std::pin::Pin;
use std::time::Duration;

/// The Fetch version, which has topic ids and the replica state. Every broker since 4.0 supports it.
const VERSION: i16 = 17;

/// The encoded size of a request's fixed fields, and of each topic or partition in it, rounded up.
const ENTRY_BYTES: usize = 64;

/// The tagged field of a partition that holds its [`CompactionReport`]. Kafka skips it.
pub(crate) const COMPACTION_TAG: u32 = own_tag::TAG + 2;

/// A partition by its topic's id.
pub type Key = (Uuid, i32);

/// Fetches once, within `limit`.
pub async fn fetch(connection: &mut Connection, request: &FetchRequest, limit: Duration) -> io::Result<Response> {
    fetch_in(VERSION, connection, request, limit).await
}

/// Fetches in version 17 or 18, whose responses are alike.
pub(crate) async fn fetch_in(
    version: i16,
    connection: &mut Connection,
    request: &FetchRequest,
    limit: Duration,
) -> io::Result<Response> {
    // The response may exceed the limit by one batch, plus the fields around the records.
    let bytes_max = usize::try_from(request.max_bytes).unwrap_or(0).saturating_mul(2) + (128 << 20);
    let response = connection.call(ApiKey::Fetch as i16, version, &encode(request, version)?, bytes_max, limit).await?;
    Response::decode(&response).map_err(io::Error::other)
}

/// Fetches as a follower of partitions. As in Kafka, the response may have any size: the leader's settings at the time
/// of the append have decided how large its first batch is. Memory is allocated as the response arrives.
///
/// The future owns the connection, so that it can be left to another task. It returns the response's body.
pub(crate) fn fetch_partitions(
    mut connection: Box<Connection>,
    request: &FetchRequest,
    limit: Duration,
    spare: &SpareBuffer,
) -> io::Result<Pin<Box<impl Future<Output = io::Result<(Box<Connection>, Bytes)>> + Send + use<>>>> {
    let body = encode(request, VERSION)?;
    let spare = spare.taker();
    Ok(Box::pin(async move {
        let response = connection.call_into(ApiKey::Fetch as i16, VERSION, &body, usize::MAX, limit, &spare).await?;
        Ok((connection, response))
    }))
}

fn encode(request: &FetchRequest, version: i16) -> io::Result<BytesMut> {
    let entries: usize = request.topics.iter().map(|topic| 1 + topic.partitions.len()).sum();
    let mut body = BytesMut::with_capacity(ENTRY_BYTES * (1 + entries));
    request.encode(&mut body, version).map_err(io::Error::other)?;
    Ok(body)
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FetchedPartition {
    pub key: Key,
    pub error: i16,
    pub high_watermark: i64,
    pub log_start_offset: i64,
    /// The offset and epoch at which the logs diverge.
    pub diverging: Option<OffsetAndEpoch>,
    /// Id and epoch of the leader, as far as the responding node knows.
    pub leader: Option<(i32, i32)>,
    /// The snapshot to read first: the metadata log does not go back as far.
    pub snapshot: Option<SnapshotId>,
    /// Only an Ottla leader sends it, and only to its followers.
    pub compaction: Option<CompactionReport>,
    /// Slices of the frame.
    pub records: Bytes,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Response {
    /// The top-level error code.
    pub error: i16,
    /// The id of the fetch session, or 0 if there is no session.
    pub session_id: i32,
    /// The partitions, in the leader's order.
    pub partitions: Vec<FetchedPartition>,
    /// Id, host and port of the leaders that are named.
    pub endpoints: Vec<(i32, String, i32)>,
    /// The value of the [`deleted_prefixes`] field, which only an Ottla leader sends.
    pub deletions: Bytes,
}

impl Response {
    /// Reads the body of version 17.
    pub fn decode(body: &Bytes) -> Result<Response, WireError> {
        let r = &mut Reader::new(body);
        let _throttle_ms = r.get_i32()?;
        let mut response = Response { error: r.get_i16()?, session_id: r.get_i32()?, ..Response::default() };
        for _ in 0..r.get_len(FLEXIBLE)?.unwrap_or(0) {
            let topic = r.get_uuid()?;
            for _ in 0..r.get_len(FLEXIBLE)?.unwrap_or(0) {
                response.partitions.push(partition(body, topic, r)?);
            }
            r.skip_tags()?;
        }
        for _ in 0..r.get_uvarint()? {
            let (tag, size) = (r.get_uvarint()?, r.get_uvarint()?);
            let value = r.take(size as usize)?;
            match tag {
                0 => response.endpoints = Reader::new(value).get_vec(FLEXIBLE, endpoint)?,
                deleted_prefixes::TAG => response.deletions = body.slice_ref(value),
                _ => {}
            }
        }
        Ok(response)
    }
}

fn endpoint(r: &mut Reader<'_>) -> Result<(i32, String, i32), WireError> {
    let endpoint = (r.get_i32()?, r.get_text(FLEXIBLE)?, r.get_i32()?);
    let _rack = r.get_nullable_text(FLEXIBLE)?;
    r.skip_tags().map(|()| endpoint)
}

fn partition(body: &Bytes, topic: Uuid, r: &mut Reader<'_>) -> Result<FetchedPartition, WireError> {
    let index = r.get_i32()?;
    let error = r.get_i16()?;
    let high_watermark = r.get_i64()?;
    let _last_stable = r.get_i64()?;
    let log_start_offset = r.get_i64()?;
    for _ in 0..r.get_len(FLEXIBLE)?.unwrap_or(0) {
        r.take(2 * size_of::<i64>())?;
        r.skip_tags()?;
    }
    let _preferred_read_replica = r.get_i32()?;
    let length = r.get_len(FLEXIBLE)?.unwrap_or(0);
    let records = body.slice_ref(r.take(length)?);
    let mut diverging = None;
    let mut leader = None;
    let mut snapshot = None;
    let mut compaction = None;
    r.get_tags(|tag, r| {
        match tag {
            0 => diverging = Some(OffsetAndEpoch { epoch: r.get_i32()?, offset: r.get_i64()? }),
            1 => leader = Some((r.get_i32()?, r.get_i32()?)),
            2 => snapshot = Some(SnapshotId { end_offset: r.get_i64()?, epoch: r.get_i32()? }),
            COMPACTION_TAG => {
                compaction = Some(CompactionReport {
                    purged_end: r.get_i64()?,
                    unknown_end: r.get_i64()?,
                    cleaned_end: r.get_i64()?,
                    unclean_epoch: r.get_i32()?,
                });
            }
            _ => return Ok(false),
        }
        r.skip_tags().map(|()| true)
    })?;
    Ok(FetchedPartition {
        key: (topic, index),
        error,
        high_watermark,
        log_start_offset,
        diverging,
        leader,
        snapshot,
        compaction,
        records,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use kafka_protocol::messages::fetch_response::{
        AbortedTransaction, FetchableTopicResponse, NodeEndpoint, PartitionData,
    };
    use kafka_protocol::messages::{BrokerId, FetchResponse};

    #[test]
    fn a_complete_response_is_decoded_and_a_truncated_one_is_rejected() {
        let mut partition = PartitionData::default();
        partition.partition_index = 4;
        partition.high_watermark = 10;
        partition.log_start_offset = 2;
        partition.aborted_transactions = Some(vec![AbortedTransaction::default()]);
        partition.diverging_epoch.epoch = 3;
        partition.diverging_epoch.end_offset = 8;
        partition.current_leader.leader_id = BrokerId(1);
        (partition.snapshot_id.end_offset, partition.snapshot_id.epoch) = (6, 2);
        partition.records = Some(Bytes::from_static(b"records"));
        let mut topic = FetchableTopicResponse::default();
        topic.topic_id = Uuid::from_u128(7);
        topic.partitions = vec![partition];
        let mut response = FetchResponse::default();
        response.session_id = 5;
        response.responses = vec![topic];
        response.node_endpoints =
            vec![NodeEndpoint::default().with_node_id(BrokerId(1)).with_host("h".into()).with_port(9)];
        let mut body = BytesMut::new();
        response.encode(&mut body, VERSION).unwrap();
        let body = body.freeze();
        let read = Response::decode(&body).unwrap();
        let expected = FetchedPartition {
            key: (Uuid::from_u128(7), 4),
            error: 0,
            high_watermark: 10,
            log_start_offset: 2,
            diverging: Some(OffsetAndEpoch { offset: 8, epoch: 3 }),
            compaction: None,
            leader: Some((1, -1)),
            snapshot: Some(SnapshotId { end_offset: 6, epoch: 2 }),
            records: Bytes::from_static(b"records"),
        };
        assert_eq!(
            read,
            Response {
                error: 0,
                session_id: 5,
                partitions: vec![expected],
                endpoints: vec![(1, "h".to_owned(), 9)],
                deletions: Bytes::new()
            }
        );
        for len in 0..body.len() {
            assert!(Response::decode(&body.slice(..len)).is_err(), "{len}");
        }
    }
}
