//! An observer's requests to the active controller: Fetch of the metadata log, and FetchSnapshot.

use super::fetched::{self, FetchedPartition, Response};
use crate::errors::{check, error_of};
use bytes::{Bytes, BytesMut};
use kafka_protocol::protocol::{Encodable, StrBytes};
use ottla_base::errors::KafkaError;
use ottla_base::ids::{CLUSTER_METADATA_TOPIC, METADATA_TOPIC_ID, Uuid};
use ottla_base::wire::{FLEXIBLE, Reader, Source, WireError};
use ottla_client::connection::Connection;
use ottla_controller::raft::checkpoint::SnapshotId;
use ottla_controller::raft::following::{FetchedMetadata, WAIT_MS_MAX};
use ottla_controller::raft::served_log::{ObserverFetch, ObserverFetchResult};
use ottla_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use ottla_protocol::messages::fetch_snapshot_request::{PartitionSnapshot, TopicSnapshot};
use ottla_protocol::messages::{ApiKey, BrokerId, FetchRequest, FetchSnapshotRequest, TopicName};
use std::io;
use std::time::Duration;

/// This version tells the leader which high watermark is known (KIP-1166). Kafka has it since 4.1, and Ottla always
/// had.
const FETCH_VERSION: i16 = 18;
const FETCH_SNAPSHOT_VERSION: i16 = 1;
/// `controller.quorum.fetch.max.bytes`' default; a single batch may be larger.
const BYTES_MAX: i32 = 1 << 20;
const RESPONSE_BYTES_MAX: usize = 100 << 20;

/// The observer that fetches.
#[derive(Clone, Debug)]
pub struct Who {
    pub node_id: i32,
    /// The id of its metadata directory.
    pub directory_id: Uuid,
    /// The cluster that it believes to be in.
    pub cluster_id: String,
}

impl Who {
    /// Returns the client id under which the observer appears in the controller's log.
    pub(crate) fn client_id(&self) -> String {
        format!("raft-client-{}", self.node_id)
    }
}

pub(crate) async fn fetch(
    connection: &mut Connection,
    who: &Who,
    question: ObserverFetch,
    limit: Duration,
) -> io::Result<FetchedMetadata> {
    let mut partition = FetchPartition::default();
    partition.current_leader_epoch = question.leader_epoch;
    partition.fetch_offset = question.offset;
    partition.last_fetched_epoch = question.last_epoch;
    partition.high_watermark = question.high_watermark;
    partition.partition_max_bytes = BYTES_MAX;
    partition.replica_directory_id = who.directory_id;
    let mut topic = FetchTopic::default();
    topic.topic_id = METADATA_TOPIC_ID;
    topic.partitions = vec![partition];
    let mut request = FetchRequest::default();
    request.cluster_id = Some(StrBytes::from_string(who.cluster_id.clone()));
    request.replica_state.replica_id = BrokerId(who.node_id);
    request.max_wait_ms = i32::try_from(WAIT_MS_MAX).unwrap_or(i32::MAX);
    request.max_bytes = BYTES_MAX;
    request.topics = vec![topic];
    fetched::fetch_in(FETCH_VERSION, connection, &request, limit).await.map(fetched_metadata)
}

fn fetched_metadata(mut response: Response) -> FetchedMetadata {
    let partition = response.partitions.pop();
    let leader = partition.as_ref().and_then(|partition| partition.leader).unwrap_or((-1, 0));
    let endpoint = response.endpoints.into_iter().find(|(id, ..)| *id == leader.0);
    let nothing = Ok(ObserverFetchResult::Records { records: Bytes::new(), high_watermark: -1 });
    FetchedMetadata {
        leader,
        address: endpoint.and_then(|(_, host, port)| Some((host, u16::try_from(port).ok()?))),
        content: check(response.error).and(partition.map_or(nothing, content)),
    }
}

fn content(partition: FetchedPartition) -> Result<ObserverFetchResult, KafkaError> {
    check(partition.error)?;
    Ok(match (partition.snapshot, partition.diverging) {
        (Some(id), _) => ObserverFetchResult::Snapshot(id),
        (None, Some(end)) => ObserverFetchResult::Diverging(end),
        (None, None) => {
            ObserverFetchResult::Records { records: partition.records, high_watermark: partition.high_watermark }
        }
    })
}

/// Fetches a complete snapshot. `limit` is the timeout for each chunk.
pub(crate) async fn fetch_snapshot(
    connection: &mut Connection,
    who: &Who,
    id: SnapshotId,
    leader_epoch: i32,
    limit: Duration,
) -> io::Result<Bytes> {
    let mut all = BytesMut::new();
    loop {
        let mut partition = PartitionSnapshot::default();
        partition.current_leader_epoch = leader_epoch;
        partition.snapshot_id.end_offset = id.end_offset;
        partition.snapshot_id.epoch = id.epoch;
        partition.position = i64::try_from(all.len()).map_err(io::Error::other)?;
        partition.replica_directory_id = who.directory_id;
        let mut topic = TopicSnapshot::default();
        topic.name = TopicName(StrBytes::from_static_str(CLUSTER_METADATA_TOPIC));
        topic.partitions = vec![partition];
        let mut request = FetchSnapshotRequest::default();
        request.cluster_id = Some(StrBytes::from_string(who.cluster_id.clone()));
        request.replica_id = BrokerId(who.node_id);
        request.max_bytes = BYTES_MAX;
        request.topics = vec![topic];
        let mut body = BytesMut::new();
        request.encode(&mut body, FETCH_SNAPSHOT_VERSION).map_err(io::Error::other)?;
        let response = connection
            .call(ApiKey::FetchSnapshot as i16, FETCH_SNAPSHOT_VERSION, &body, RESPONSE_BYTES_MAX, limit)
            .await?;
        let (size, piece) = read_piece(&response).map_err(io::Error::other)??;
        all.extend_from_slice(&piece);
        if all.len() >= size {
            return Ok(all.freeze());
        }
        if piece.is_empty() {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
}

/// Decodes a FetchSnapshot response into the snapshot's total size and the requested chunk.
fn read_piece(body: &Bytes) -> Result<io::Result<(usize, Bytes)>, WireError> {
    let r = &mut Reader::new(body);
    let _throttle_ms = r.get_i32()?;
    let rejected =
        |code| Ok(Err(io::Error::other(format!("the snapshot cannot be fetched: {}", error_of(code).name()))));
    let error = r.get_i16()?;
    if error != 0 {
        return rejected(error);
    }
    if r.get_len(FLEXIBLE)?.unwrap_or(0) == 0 {
        return rejected(-1);
    }
    r.get_text(FLEXIBLE)?;
    if r.get_len(FLEXIBLE)?.unwrap_or(0) == 0 {
        return rejected(-1);
    }
    let _index = r.get_i32()?;
    let error = r.get_i16()?;
    if error != 0 {
        return rejected(error);
    }
    // The snapshot's id.
    r.take(size_of::<i64>() + size_of::<i32>())?;
    r.skip_tags()?;
    let size = r.get_i64()?;
    let _position = r.get_i64()?;
    let length = r.get_len(FLEXIBLE)?.unwrap_or(0);
    let piece = body.slice_ref(r.take(length)?);
    Ok(Ok((usize::try_from(size).unwrap_or(usize::MAX), piece)))
}
