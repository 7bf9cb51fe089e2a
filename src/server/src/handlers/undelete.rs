//! The requests of `ottla undelete` (Ottla's own API on a broker's listener; never advertised).
//!
//! Behaviour
//! - A list has the deleted topics whose names the caller may DESCRIBE.
//! - An undelete needs READ and DELETE on the old name, and CREATE on the new one. A purge needs DELETE. As for
//!   DeleteTopics and CreateTopics, DELETE or CREATE on the cluster is enough too.
//! - This broker collects the reports of all brokers, and the controller decides. Until then nothing has changed, so
//!   a request can be repeated after any failure. An undelete that has succeeded succeeds again.

use super::extra_settings;
use super::kept_logs::ask_all;
use super::mutations::Mutations;
use crate::node::Node;
use crate::request::context::RequestContext;
use crate::request::reply::Reply;
use bytes::Bytes;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::ids::{Uuid, uuid_to_text};
use ottla_config::layers::DELETED_RETENTION;
use ottla_controller::topics::validate_topic_name;
use ottla_controller::wire;
use ottla_metadata::acl::{Operation, Resource};
use ottla_metadata::image::MetadataImage;
use ottla_metadata::notes::deletions::{Deletion, Fate};
use ottla_metadata::requests::undelete::{
    KeptLogs, KeptLogsQuestion, Listed, UndeleteRequest, UndeleteResponse, UndeleteTopic,
};
use ottla_metadata::requests::{Request, Response};
use ottla_net::time;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

const CONTROLLER_TIMEOUT_MS: i32 = 15_000;
const CONTROLLER_TIMEOUT: Duration = Duration::from_millis(CONTROLLER_TIMEOUT_MS as u64);

/// Handles the request. `body` is what follows the tag.
pub(super) async fn handle(context: RequestContext, body: Bytes) -> Reply {
    let Ok(request) = wire::decode(&body) else { return Reply::Close("a request to undelete cannot be read") };
    let response = respond(&context, request).await;
    context.reply_with(|out, _| wire::encode(&response, out))
}

pub async fn respond(context: &RequestContext, request: UndeleteRequest) -> Result<UndeleteResponse, ApiError> {
    match request {
        UndeleteRequest::List => list(context).await,
        UndeleteRequest::Undelete { topic, id, name, allows_partial, configs } => {
            let name = name.unwrap_or_else(|| topic.clone());
            authorize(context, Operation::Read, &topic)?;
            authorize(context, Operation::Delete, &topic)?;
            authorize(context, Operation::Create, &name)?;
            extra_settings::check(context, configs.iter().map(|(key, _)| key.as_str()))?;
            undelete(context, &topic, id, name, allows_partial, configs).await
        }
        UndeleteRequest::Purge { topic, id } => {
            authorize(context, Operation::Delete, &topic)?;
            purge(context, &topic, id).await
        }
    }
}

fn authorize(context: &RequestContext, operation: Operation, topic: &str) -> Result<(), ApiError> {
    validate_topic_name(topic)?;
    if operation != Operation::Read && context.may(operation, Resource::Cluster) {
        return Ok(());
    }
    let denied =
        |error| ApiError::new(error, format!("The user needs the permission {operation:?} on topic '{topic}'."));
    context.authorize(operation, Resource::Topic(topic)).map_err(denied)
}

/// Returns an image with all deletions so far, also those that another broker has served.
async fn current_image(node: &Node) -> Result<Arc<MetadataImage>, ApiError> {
    let offset = node.controller.last_decided(CONTROLLER_TIMEOUT).await?;
    match time::timeout(CONTROLLER_TIMEOUT, node.metadata.wait_applied(offset)).await {
        Ok(true) => Ok(node.metadata.image_full()),
        _ => Err(ApiError::new(KafkaError::RequestTimedOut, "This broker lags behind the metadata of the cluster.")),
    }
}

async fn list(context: &RequestContext) -> Result<UndeleteResponse, ApiError> {
    let image = current_image(context.node()).await?;
    let may_describe = |deletion: &&Deletion| context.may(Operation::Describe, Resource::Topic(&deletion.name));
    let deletions = Vec::from_iter(image.kept_topics().filter(may_describe).cloned());
    if deletions.is_empty() {
        return Ok(UndeleteResponse::Listed(Vec::new()));
    }
    let brokers = ask_all(context.node(), &image, KeptLogsQuestion::Sizes).await;
    let listed = |deletion: Deletion| {
        let all = image.deleted_partitions(deletion.id).unwrap_or_default();
        let is_low = |id: &i32| brokers[id].is_low_on_space && all.iter().any(|it| it.replicas.contains(id));
        let (partitions, brokers_low_on_space) = (all.len(), brokers.keys().copied().filter(is_low).collect());
        let largest = |index| brokers.values().filter_map(|logs| logs.sizes.get(&(deletion.id, index))).max().copied();
        let sizes = Vec::from_iter((0..).take(partitions).filter_map(largest));
        let bytes = sizes.iter().fold(0, |sum: u64, bytes| sum.saturating_add(*bytes));
        Listed { deletion, partitions, bytes, partitions_without_log: partitions - sizes.len(), brokers_low_on_space }
    };
    Ok(UndeleteResponse::Listed(deletions.into_iter().map(listed).collect()))
}

async fn undelete(
    context: &RequestContext,
    topic: &str,
    id: Option<Uuid>,
    name: String,
    allows_partial: bool,
    configs: Vec<(String, String)>,
) -> Result<UndeleteResponse, ApiError> {
    let node = context.node();
    let image = current_image(node).await?;
    let newest = kept(&image, topic, id).map(|mut all| all.pop());
    let none = || ApiError::bare(KafkaError::UnknownTopicOrPartition);
    if let Some(existing) = image.topic(&name) {
        let is_meant = |it: &Deletion| it.name == topic && id.is_none_or(|id| id == it.id);
        let is_newest = |it: &Deletion| !matches!(newest, Ok(Some(other)) if other.deleted_ms > it.deleted_ms);
        if image.predecessors(existing.id).next().is_some_and(|it| is_meant(it) && is_newest(it)) {
            let partitions = existing.partition_count();
            return Ok(UndeleteResponse::Restored {
                name,
                id: existing.id,
                partitions,
                given_up: Vec::new(),
                expiring: Vec::new(),
            });
        }
        let id = uuid_to_text(newest?.ok_or_else(none)?.id);
        let text = if name != topic {
            format!("Topic '{name}' already exists. Choose another name.")
        } else if image.predecessors(existing.id).next().is_some() {
            format!("Topic '{name}' already exists, because it was undeleted. Choose another name for the id {id}.")
        } else {
            // After a deletion of the existing topic, a request without an id would bring that one back.
            format!(
                "Topic '{name}' already exists; a client may have created it again. Choose another name, or stop its \
                 clients, delete that topic, and then ask for the id {id}."
            )
        };
        return Err(ApiError::new(KafkaError::TopicAlreadyExists, text));
    }
    let deletion = newest?.ok_or_else(none)?;
    let partitions = image.deleted_partitions(deletion.id).unwrap_or_default().len();
    Mutations::of(context, 0).map_or(Ok(()), |mut quota| quota.record(partitions))?;
    let mut brokers = ask_all(node, &image, KeptLogsQuestion::Reports(deletion.id)).await;
    let mut without_remote_segments = Vec::new();
    if image.was_tiered(deletion.id) {
        without_remote_segments = prepare_remote(node, &image, deletion, &name, &brokers).await?;
        // That may have taken longer than the brokers hold their logs.
        brokers = ask_all(node, &image, KeptLogsQuestion::Reports(deletion.id)).await;
    }
    let request = UndeleteTopic { id: deletion.id, name, allows_partial, configs, brokers, without_remote_segments };
    match context.decide(Request::UndeleteTopic(request), CONTROLLER_TIMEOUT_MS).await? {
        Response::Undeleted(response) => Ok(response),
        _ => Err(ApiError::bare(KafkaError::UnknownServerError)),
    }
}

/// Gives the remote segments to the topic that is about to be restored. Returns the partitions that have lost some.
async fn prepare_remote(
    node: &Node,
    image: &MetadataImage,
    deletion: &Deletion,
    name: &str,
    responses: &BTreeMap<i32, KeptLogs>,
) -> Result<Vec<i32>, ApiError> {
    if let Some(silent) = image.alive_brokers().find(|broker| !responses.contains_key(&broker.id)) {
        let text = format!(
            "Broker {} does not respond. If it runs Kafka or an earlier release, it may delete the topic's remote \
             segments at any time. Upgrade or stop it, and try again.",
            silent.id
        );
        return Err(ApiError::new(KafkaError::BrokerNotAvailable, text));
    }
    // This error makes the command ask the next broker.
    let text = "The topic was tiered, and this broker has no tiered storage.";
    let remote = node.remote.as_ref().ok_or_else(|| ApiError::new(KafkaError::BrokerNotAvailable, text))?;
    let partitions = image.deleted_partitions(deletion.id).unwrap_or_default().len();
    remote.prepare_undelete(deletion, name, i32::try_from(partitions).unwrap_or(i32::MAX)).await
}

async fn purge(context: &RequestContext, topic: &str, id: Option<Uuid>) -> Result<UndeleteResponse, ApiError> {
    let node = context.node();
    let image = current_image(node).await?;
    let mut ids = Vec::from_iter(kept(&image, topic, id)?.iter().map(|deletion| deletion.id));
    context.decide(Request::PurgeTopics(ids.clone()), CONTROLLER_TIMEOUT_MS).await?;
    let image = current_image(node).await?;
    // Somebody may have restored one of them meanwhile.
    ids.retain(|id| matches!(image.fate(*id), Fate::Erased));
    let confirmed = ask_all(node, &image, KeptLogsQuestion::Erase).await;
    let pending_brokers = image.brokers().map(|broker| broker.id).filter(|id| !confirmed.contains_key(id)).collect();
    Ok(UndeleteResponse::Purged { ids, pending_brokers })
}

/// Returns the kept topics of this name, the oldest first, or only the one with `id`. The list is never empty.
fn kept<'a>(image: &'a MetadataImage, topic: &str, id: Option<Uuid>) -> Result<Vec<&'a Deletion>, ApiError> {
    let found = Vec::from_iter(image.kept_topics_named(topic).filter(|it| id.is_none_or(|id| id == it.id)));
    if found.is_empty() {
        let with_id = id.map(|id| format!(" with id {}", uuid_to_text(id))).unwrap_or_default();
        let text = format!(
            "No deleted topic '{topic}'{with_id} is kept. It may have expired, been purged or restored, or be of a \
             kind that is not kept. A development node keeps none unless {DELETED_RETENTION} is set."
        );
        return Err(ApiError::new(KafkaError::UnknownTopicOrPartition, text));
    }
    Ok(found)
}
