//! A question about this broker's logs of deleted topics (Ottla's own API between brokers; never advertised).
//!
//! Behaviour
//! - The caller needs CLUSTER_ACTION. It has authorized the user of `ottla undelete`.
//! - The broker first applies the metadata that the caller has seen.
//! - Before it reports the logs of a tiered topic, it rebuilds those that have less than remote storage.

use crate::node::Node;
use crate::request::context::RequestContext;
use crate::request::reply::Reply;
use bytes::{Bytes, BytesMut};
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::ids::Uuid;
use ottla_controller::wire;
use ottla_metadata::acl::{Operation, Resource};
use ottla_metadata::image::MetadataImage;
use ottla_metadata::requests::undelete::{KEPT_LOGS_TAG, KeptLogs, KeptLogsQuestion, KeptLogsRequest, Undelete};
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
    wanted: &Undelete,
) -> BTreeMap<i32, KeptLogs> {
    let mut asking = JoinSet::new();
    for id in image.alive_brokers().map(|broker| broker.id) {
        let request = KeptLogsRequest { metadata_offset: image.last_offset(), question, wanted: wanted.clone() };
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
    let mut response = KeptLogs {
        broker_epoch: node.controller.broker_epoch(),
        has_offline_directory: !node.replicas.directories().offline_ids().is_empty(),
        ..KeptLogs::default()
    };
    match request.question {
        KeptLogsQuestion::Sizes => {
            let measure = move || (node.replicas.kept_sizes(&image), node.replicas.is_too_full_to_keep());
            (response.sizes, response.is_low_on_space) = blocking(measure).await?;
        }
        KeptLogsQuestion::Reports(id) => add_reports(&node, id, request.wanted, &image, &mut response).await?,
        KeptLogsQuestion::Erase => {
            let erase = move || {
                let latest = || Arc::clone(&node.metadata.latest());
                node.replicas.directories().indexes().filter(|it| !node.replicas.remove_kept_logs(*it, latest)).count()
            };
            if blocking(erase).await? > 0 {
                return Err(ApiError::bare(KafkaError::KafkaStorageError));
            }
        }
    }
    Ok(response)
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, ApiError> {
    tokio::task::spawn_blocking(work).await.map_err(|_| ApiError::bare(KafkaError::BrokerNotAvailable))
}

/// Adds the reports of a topic's logs to `response`, and the positions of its groups.
async fn add_reports(
    node: &Arc<Node>,
    id: Uuid,
    wanted: Undelete,
    image: &Arc<MetadataImage>,
    response: &mut KeptLogs,
) -> Result<(), ApiError> {
    let Some((deletion, partitions)) = image.deletion(id).zip(image.deleted_partitions(id)) else { return Ok(()) };
    let partitions = i32::try_from(partitions.len()).unwrap_or(i32::MAX);
    let name = wanted.name.as_ref().unwrap_or(&deletion.name);
    response.groups = node.groups.kept_positions(deletion, partitions, name).await.ok();
    let report = |segments: BTreeMap<i32, RemoteSegments>| {
        let (node, wanted, image) = (Arc::clone(node), wanted.clone(), Arc::clone(image));
        blocking(move || node.replicas.report_kept(id, &wanted, |index| segments.get(&index).cloned(), &image))
    };
    let Some(remote) = node.remote.as_ref().filter(|_| image.was_tiered(id)) else {
        response.reports = report((0..partitions).map(|index| (index, RemoteSegments::default())).collect()).await?;
        return Ok(());
    };
    // Without the remote segments, a report would not say what retention deletes.
    let mut segments = match remote.kept_segments(id, partitions).await {
        Ok(segments) => segments,
        Err(error) => {
            response.store_errors = (0..partitions).map(|index| (index, error.to_string())).collect();
            return Ok(());
        }
    };
    response.reports = report(segments.clone()).await?;
    let rebuilds = remote.rebuild_kept(deletion, &response.reports, image).await;
    segments.retain(|index, _| rebuilds.get(index).is_some_and(Result::is_ok));
    response.reports.retain(|index, _| !rebuilds.contains_key(index));
    response.reports.extend(report(segments).await?);
    response.store_errors =
        rebuilds.into_iter().filter_map(|(index, it)| Some((index, it.err()?.to_string()))).collect();
    Ok(())
}
