//! A question about this broker's logs of deleted topics (Ottla's own API between brokers; never advertised).
//!
//! Behaviour
//! - The caller needs CLUSTER_ACTION. It has authorized the user of `ottla undelete`.
//! - The broker first applies the metadata that the caller has seen.
//! - Before it reports the logs of a tiered topic, it rebuilds the missing ones from remote storage.

use crate::node::Node;
use crate::request::context::RequestContext;
use crate::request::reply::Reply;
use bytes::{Bytes, BytesMut};
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::ids::Uuid;
use ottla_controller::wire;
use ottla_metadata::acl::{Operation, Resource};
use ottla_metadata::image::MetadataImage;
use ottla_metadata::requests::undelete::{KEPT_LOGS_TAG, KeptLogs, KeptLogsQuestion, KeptLogsRequest};
use ottla_net::time;
use ottla_protocol::api::PEER;
use ottla_storage::remote_log::RemoteSegments;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;

const METADATA_WAIT_MAX: Duration = Duration::from_secs(20);
const RESPONSE_BYTES_MAX: usize = 32 << 20;

/// Handles the request. `body` is what follows the tag.
pub(super) async fn handle(context: RequestContext, body: Bytes) -> Reply {
    let Ok(request) = wire::decode(&body) else { return Reply::Close("a request for kept logs cannot be read") };
    let response = match context.authorize(Operation::ClusterAction, Resource::Cluster) {
        Ok(()) => respond(Arc::clone(context.node()), request).await,
        Err(error) => Err(ApiError::bare(error)),
    };
    context.reply_with(|out, _| wire::encode(&response, out))
}

/// Asks the unfenced brokers of `image`, and returns the responses by broker id. Kafka sends none.
pub(super) async fn ask_all(
    node: &Arc<Node>,
    image: &MetadataImage,
    question: KeptLogsQuestion,
    configs: &[(String, String)],
) -> BTreeMap<i32, KeptLogs> {
    let mut asking = JoinSet::new();
    for id in image.alive_brokers().map(|broker| broker.id) {
        let request = KeptLogsRequest { metadata_offset: image.last_offset(), question, configs: configs.to_vec() };
        let node = Arc::clone(node);
        asking.spawn(async move { Some((id, ask(node, id, request).await?)) });
    }
    asking.join_all().await.into_iter().flatten().collect()
}

async fn ask(node: Arc<Node>, broker: i32, request: KeptLogsRequest) -> Option<KeptLogs> {
    if broker == node.id {
        return time::timeout(node.admin_brokers.timeout, respond(node, request)).await.ok()?.ok();
    }
    let mut body = BytesMut::from(&[KEPT_LOGS_TAG][..]);
    wire::encode(&request, &mut body).ok()?;
    let response = node.admin_brokers.call(broker, PEER, &body, RESPONSE_BYTES_MAX).await.ok()?;
    wire::decode::<Result<KeptLogs, ApiError>>(&response).ok()?.ok()
}

async fn respond(node: Arc<Node>, request: KeptLogsRequest) -> Result<KeptLogs, ApiError> {
    if !matches!(time::timeout(METADATA_WAIT_MAX, node.metadata.wait_applied(request.metadata_offset)).await, Ok(true))
    {
        return Err(ApiError::bare(KafkaError::RequestTimedOut));
    }
    let image = node.metadata.image_full();
    let mut response = KeptLogs { broker_epoch: node.controller.broker_epoch(), ..KeptLogs::default() };
    let remote = match request.question {
        KeptLogsQuestion::Reports(id) => prepare_reports(&node, id, &image, &mut response).await,
        KeptLogsQuestion::Sizes | KeptLogsQuestion::Erase => BTreeMap::new(),
    };
    let work = move || {
        let replicas = &node.replicas;
        match request.question {
            KeptLogsQuestion::Sizes => {
                response.sizes = replicas.kept_sizes(&image);
                response.is_low_on_space = replicas.is_too_full_to_keep();
            }
            KeptLogsQuestion::Reports(id) => {
                let remote = |index| remote.get(&index).cloned().unwrap_or_default();
                response.reports = replicas.report_kept(id, &request.configs, remote, &image);
            }
            KeptLogsQuestion::Erase => {
                let latest = || Arc::clone(&node.metadata.latest());
                let left = replicas.directories().indexes().filter(|it| !replicas.remove_kept_logs(*it, latest));
                if left.count() > 0 {
                    return Err(ApiError::bare(KafkaError::KafkaStorageError));
                }
            }
        }
        Ok(response)
    };
    tokio::task::spawn_blocking(work).await.unwrap_or_else(|_| Err(ApiError::bare(KafkaError::BrokerNotAvailable)))
}

/// Adds the groups' positions to `response`, and rebuilds missing logs. Returns the remote segments by partition.
async fn prepare_reports(
    node: &Node,
    id: Uuid,
    image: &Arc<MetadataImage>,
    response: &mut KeptLogs,
) -> BTreeMap<i32, RemoteSegments> {
    let Some((deletion, partitions)) = image.deletion(id).zip(image.deleted_partitions(id)) else {
        return BTreeMap::new();
    };
    let partitions = i32::try_from(partitions.len()).unwrap_or(i32::MAX);
    response.groups = node.groups.kept_positions(deletion, partitions).await.ok();
    let Some(remote) = node.remote.as_ref().filter(|_| image.was_tiered(id)) else { return BTreeMap::new() };
    let segments = match remote.kept_segments(id, partitions).await {
        Ok(segments) => segments,
        Err(error) => {
            response.store_error = Some(error.to_string());
            return BTreeMap::new();
        }
    };
    response.store_error = remote.rebuild_kept(deletion, image).await.err().map(|error| error.to_string());
    segments
}
