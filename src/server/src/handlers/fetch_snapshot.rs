//! FetchSnapshot (key 59), versions 0–1: a snapshot of the metadata, piece by piece, for a broker that follows it
//! (`KafkaRaftClient.handleFetchSnapshotRequest`).
//!
//! Versions
//! - 1: endpoints of the leader.

use super::{RequestContext, text, topic_name, typed_api};
use crate::quorum::metadata_log::MetadataLogView;
use bytes::Bytes;
use ottla_base::errors::KafkaError;
use ottla_base::ids::CLUSTER_METADATA_TOPIC;
use ottla_controller::raft::checkpoint::SnapshotId;
use ottla_disk::{OpenMode, Storage};
use ottla_protocol::messages::fetch_snapshot_request::PartitionSnapshot as Asked;
use ottla_protocol::messages::fetch_snapshot_response::{NodeEndpoint, PartitionSnapshot, TopicSnapshot};
use ottla_protocol::messages::{BrokerId, FetchSnapshotRequest, FetchSnapshotResponse};
use std::sync::Arc;

typed_api!("FetchSnapshot", 0..=1, FetchSnapshotRequest, handle; ClusterAction Cluster else fetch_snapshot);

/// The maximum size of the chunk in one response.
const BYTES_MAX: u64 = 8 << 20;

async fn handle(context: RequestContext, request: FetchSnapshotRequest) -> FetchSnapshotResponse {
    let mut response = FetchSnapshotResponse::default();
    if request.cluster_id.as_ref().is_some_and(|id| id.as_str() != context.node().cluster_id) {
        return response.with_error_code(KafkaError::InconsistentClusterId.code());
    }
    let asked = match &request.topics[..] {
        [topic] if topic.name.as_str() == CLUSTER_METADATA_TOPIC && topic.partitions.len() == 1 => {
            topic.partitions[0].clone()
        }
        _ => {
            return response.with_error_code(KafkaError::UnknownTopicOrPartition.code());
        }
    };
    let Some(view) = context.node().controller.own().and_then(|own| own.log.borrow().clone()) else {
        return response.with_error_code(KafkaError::NotLeaderOrFollower.code());
    };
    let limit = u64::try_from(request.max_bytes).unwrap_or(0).min(BYTES_MAX);
    let leader = view.leader.clone();
    let replicas = Arc::clone(&context.node().replicas);
    let read = tokio::task::spawn_blocking(move || read(replicas.storage(), &view, &asked, limit)).await;
    let mut partition = read.unwrap_or_default();
    partition.current_leader.leader_id = BrokerId(leader.id);
    partition.current_leader.leader_epoch = leader.epoch;
    let topic = TopicSnapshot::default().with_name(topic_name(CLUSTER_METADATA_TOPIC)).with_partitions(vec![partition]);
    response.topics = vec![topic];
    if context.version() >= 1
        && let Some((_, host, port)) =
            leader.endpoints.iter().find(|(name, ..)| name.eq_ignore_ascii_case(&context.connection.listener))
    {
        let mut endpoint = NodeEndpoint::default();
        endpoint.node_id = BrokerId(leader.id);
        endpoint.host = text(host.clone());
        endpoint.port = *port;
        response.node_endpoints = vec![endpoint];
    }
    response
}

fn read(storage: &dyn Storage, view: &MetadataLogView, asked: &Asked, limit: u64) -> PartitionSnapshot {
    let mut out = PartitionSnapshot::default();
    out.snapshot_id.end_offset = asked.snapshot_id.end_offset;
    out.snapshot_id.epoch = asked.snapshot_id.epoch;
    out.position = asked.position;
    if !view.shown.is_served {
        return out.with_error_code(KafkaError::NotLeaderOrFollower.code());
    }
    let id = SnapshotId { end_offset: asked.snapshot_id.end_offset, epoch: asked.snapshot_id.epoch };
    let opened = storage.open(&view.dir.join(id.file_name()), OpenMode::Read).and_then(|file| Ok((file.len()?, file)));
    // The bootstrap snapshot that formatting wrote is not served.
    let Some((size, file)) = opened.ok().filter(|_| id != SnapshotId::BOOTSTRAP) else {
        return out.with_error_code(KafkaError::SnapshotNotFound.code());
    };
    let Some(rest) = u64::try_from(asked.position).ok().and_then(|at| size.checked_sub(at)).filter(|rest| *rest > 0)
    else {
        return out.with_error_code(KafkaError::PositionOutOfRange.code());
    };
    let mut bytes = vec![0; usize::try_from(rest.min(limit)).unwrap_or(0)];
    match file.read_exact_at(&mut bytes, size - rest) {
        Ok(()) => {
            out.size = i64::try_from(size).unwrap_or(i64::MAX);
            out.unaligned_records = Bytes::from(bytes);
        }
        Err(error) => {
            tracing::error!(
                "Cannot read the metadata snapshot {}: {error}. The node that asked for it cannot catch up, and retries. \
                 Check the disk of the metadata log.",
                id.file_name()
            );
            out.error_code = KafkaError::KafkaStorageError.code();
        }
    }
    out
}
