//! The requests of `ottla undelete` (Ottla's own API on a broker's listener; never advertised).
//!
//! Behaviour
//! - A list has the deleted topics whose names the caller may DESCRIBE. Their sizes need DESCRIBE on the cluster.
//! - An undelete needs READ and DELETE on the old name, and CREATE on the new one. Another name also needs WRITE, and
//!   replacing a topic needs DELETE on it. A purge needs DELETE. As for DeleteTopics and CreateTopics, DELETE or CREATE
//!   on the cluster is enough too.
//! - A topic's ACLs are often deleted with it, so today's do not show who may have its records. An undelete therefore
//!   also needs ALTER on the cluster, or the user who deleted the topic and could read it then.
//! - This broker collects the reports of all brokers, and the controller decides. Until then nothing has changed, so
//!   a request can be repeated after any failure. An undelete that has succeeded succeeds again.

use super::delete_topics::as_caller;
use super::extra_settings;
use super::kept_logs::ask_all;
use super::mutations::Mutations;
use crate::node::Node;
use crate::request::context::RequestContext;
use crate::request::reply::Reply;
use bytes::Bytes;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::ids::{Uuid, ZERO_UUID, uuid_to_text};
use ottla_config::keys::topic::{RETENTION_BYTES, RETENTION_MS};
use ottla_config::layers::{DELETED_FREE_DISK, DELETED_RETENTION};
use ottla_controller::topics::validate_topic_name;
use ottla_controller::undelete::repeated;
use ottla_controller::wire;
use ottla_metadata::acl::{Operation, Resource};
use ottla_metadata::image::{MetadataImage, TopicImage};
use ottla_metadata::notes::deletions::{DeletedPartition, Deletion, Fate};
use ottla_metadata::requests::undelete::{
    KeptLogs, KeptLogsQuestion, Listed, Undelete, UndeleteRequest, UndeleteResponse, UndeleteTopic,
};
use ottla_metadata::requests::{Request, Response};
use ottla_net::time;
use std::collections::{BTreeMap, BTreeSet};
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
        UndeleteRequest::Undelete(wanted) => {
            let name = wanted.name.as_deref().unwrap_or(&wanted.topic);
            authorize(context, Operation::Read, &wanted.topic)?;
            authorize(context, Operation::Delete, &wanted.topic)?;
            authorize(context, Operation::Create, name)?;
            if name != wanted.topic {
                authorize(context, Operation::Write, name)?;
            }
            if wanted.replaces {
                authorize(context, Operation::Delete, name)?;
            }
            extra_settings::check(context, wanted.configs.iter().map(|(key, _)| key.as_str()))?;
            let mut response = undelete(context, &wanted, name).await?;
            if let UndeleteResponse::Restored(restored) = &mut response {
                restored.has_other_acls = name != wanted.topic && context.node().security.authorization.is_some();
            }
            Ok(response)
        }
        UndeleteRequest::Purge { topic, id } => {
            authorize(context, Operation::Delete, &topic)?;
            purge(context, &topic, id).await
        }
    }
}

fn authorize(context: &RequestContext, operation: Operation, topic: &str) -> Result<(), ApiError> {
    validate_topic_name(topic)?;
    if matches!(operation, Operation::Create | Operation::Delete) && context.may(operation, Resource::Cluster) {
        return Ok(());
    }
    let denied =
        |error| ApiError::new(error, format!("The user needs the permission {operation:?} on topic '{topic}'."));
    context.authorize(operation, Resource::Topic(topic)).map_err(denied)
}

/// Whether the records of a deleted topic may be given to the caller, whatever today's ACLs on its name say.
fn is_entitled(context: &RequestContext, image: &MetadataImage, deletion: &Deletion) -> bool {
    context.may(Operation::Alter, Resource::Cluster)
        || context.requester().is_some_and(|caller| image.was_deleted_by_reader(deletion, &caller.principal))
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
    let brokers = ask_all(context.node(), &image, KeptLogsQuestion::Sizes, &Undelete::default()).await;
    let is_size_hidden = !context.may(Operation::Describe, Resource::Cluster);
    let listed = |deletion: Deletion| {
        let all = image.deleted_partitions(deletion.id).unwrap_or_default();
        let is_low = |id: &i32| brokers[id].is_low_on_space && all.iter().any(|it| it.replicas.contains(id));
        let largest = |index| brokers.values().filter_map(|logs| logs.sizes.get(&(deletion.id, index))).max().copied();
        let sizes = Vec::from_iter((0..).take(all.len()).map(largest));
        let without_log = || all.iter().zip(&sizes).filter(|(_, size)| size.is_none()).map(|(partition, _)| partition);
        let have_responded = |it: &&DeletedPartition| {
            it.replicas.iter().all(|id| brokers.get(id).is_some_and(|it| !it.has_offline_directory))
        };
        let topic = Resource::Topic(&deletion.name);
        let may_delete = context.may(Operation::Delete, Resource::Cluster) || context.may(Operation::Delete, topic);
        let settings = context.node().replicas.settings_with(&deletion.name, Some(&image.deleted_configs(deletion.id)));
        let limits = [(RETENTION_MS, settings.retention_ms), (RETENTION_BYTES, settings.retention_bytes)];
        let limits = limits.into_iter().filter(|_| context.may(Operation::DescribeConfigs, topic));
        Listed {
            retention: limits.map(|(name, value)| (name.to_owned(), value)).collect(),
            partitions: all.len(),
            bytes: sizes.iter().flatten().filter(|_| !is_size_hidden).fold(0, |sum: u64, it| sum.saturating_add(*it)),
            is_size_hidden,
            partitions_without_log: without_log().count(),
            partitions_gone: without_log().filter(have_responded).count(),
            is_tiered: image.was_tiered(deletion.id),
            may_undelete: may_delete && context.may(Operation::Read, topic) && is_entitled(context, &image, &deletion),
            brokers_low_on_space: brokers.keys().copied().filter(is_low).collect(),
            deletion,
        }
    };
    Ok(UndeleteResponse::Listed(deletions.into_iter().map(listed).collect()))
}

/// Returns the brokers that have too little disk space to keep a topic, if they have all replicas of a partition.
pub async fn too_full_to_keep(node: &Arc<Node>, topic: &TopicImage) -> Vec<i32> {
    let mut brokers = ask_all(node, &node.metadata.image_full(), KeptLogsQuestion::Sizes, &Undelete::default()).await;
    brokers.retain(|_, response| response.is_low_on_space);
    let lost = topic.partitions.values().filter(|it| it.replicas.iter().all(|id| brokers.contains_key(id)));
    Vec::from_iter(BTreeSet::from_iter(lost.flat_map(|partition| partition.replicas.iter().copied())))
}

async fn undelete(context: &RequestContext, wanted: &Undelete, name: &str) -> Result<UndeleteResponse, ApiError> {
    let node = context.node();
    let image = current_image(node).await?;
    let newest = kept(&image, &wanted.topic, wanted.id).map(|all| all[all.len() - 1]);
    let existing = image.topic(name);
    if let Some(existing) = existing.filter(|it| is_result(&image, it, wanted, newest.as_ref().ok().copied())) {
        return repeated(&image, existing, &wanted.configs).map(UndeleteResponse::Restored);
    }
    let deletion = newest?;
    if !is_entitled(context, &image, deletion) {
        let text = "The user needs the permission Alter on the cluster, or must be the one who deleted the topic and could \
                    read it then.";
        let denied = |_| ApiError::new(KafkaError::TopicAuthorizationFailed, text);
        // This logs the denial.
        context.authorize(Operation::Alter, Resource::Cluster).map_err(denied)?;
    }
    match existing {
        Some(existing) if wanted.replaces => check_is_kept(node, existing).await?,
        Some(existing) => return Err(name_taken(&image, existing, deletion)),
        None => {}
    }
    let partitions = image.deleted_partitions(deletion.id).unwrap_or_default().len();
    let replaced = existing.map_or(0, |topic| topic.partition_count());
    Mutations::of(context, 0).map_or(Ok(()), |mut quota| quota.record(partitions + replaced))?;
    let reports = || ask_all(node, &image, KeptLogsQuestion::Reports(deletion.id), wanted);
    let mut brokers = reports().await;
    let mut without_remote_segments = Vec::new();
    if image.was_tiered(deletion.id) {
        check_tiered_reports(&image, &brokers)?;
        without_remote_segments = prepare_remote(node, deletion, name, partitions).await?;
        // That may have taken longer than the brokers hold their logs.
        brokers = reports().await;
        check_tiered_reports(&image, &brokers)?;
    }
    let request = UndeleteTopic {
        id: deletion.id,
        name: name.to_owned(),
        allows_partial: wanted.allows_partial,
        configs: wanted.configs.clone(),
        brokers,
        without_remote_segments,
        // A client may create the topic until the controller decides, so it is named although it does not exist.
        replacement: wanted.replaces.then(|| as_caller(context, vec![(Some(name.to_owned()), ZERO_UUID)])),
    };
    match context.decide(Request::UndeleteTopic(request), CONTROLLER_TIMEOUT_MS).await? {
        Response::Undeleted(response) => Ok(response),
        _ => Err(ApiError::bare(KafkaError::UnknownServerError)),
    }
}

/// Whether `existing` is what an earlier request like `wanted` has restored. `newest` is the kept topic that the request
/// would choose now.
fn is_result(image: &MetadataImage, existing: &TopicImage, wanted: &Undelete, newest: Option<&Deletion>) -> bool {
    image.predecessors(existing.id).next().is_some_and(|source| {
        // The topic that a request has replaced is the last deletion of its name, and must not replace it in turn.
        let may_have_replaced = wanted.replaces && *existing.name == *wanted.topic;
        let is_newest = may_have_replaced || newest.is_none_or(|other| other.deleted_ms <= source.deleted_ms);
        source.name == wanted.topic && wanted.id.map_or(is_newest, |id| id == source.id)
    })
}

fn name_taken(image: &MetadataImage, existing: &TopicImage, deletion: &Deletion) -> ApiError {
    let (name, id) = (&existing.name, uuid_to_text(deletion.id));
    let text = if **name != *deletion.name {
        format!("Topic '{name}' already exists.")
    } else if image.predecessors(existing.id).next().is_some() {
        format!(
            "Topic '{name}' already exists, because it was undeleted. The last deletion of that name has the id {id}."
        )
    } else {
        format!("Topic '{name}' already exists; a client may have created it again. The deleted one has the id {id}.")
    };
    ApiError::new(KafkaError::TopicAlreadyExists, text)
}

/// Fails if the brokers would remove the records of `topic` as soon as it is replaced.
async fn check_is_kept(node: &Arc<Node>, topic: &TopicImage) -> Result<(), ApiError> {
    let Some(id) = too_full_to_keep(node, topic).await.first().copied() else { return Ok(()) };
    let text = format!(
        "Topic '{}' is not replaced, because broker {id} has too little free disk space to keep it as a deleted topic. \
         Free some, lower {DELETED_FREE_DISK}, or choose another name.",
        topic.name
    );
    Err(ApiError::new(KafkaError::PolicyViolation, text))
}

/// Fails unless the `responses` account for what a tiered topic has in remote storage, which could be given up otherwise.
fn check_tiered_reports(image: &MetadataImage, responses: &BTreeMap<i32, KeptLogs>) -> Result<(), ApiError> {
    if let Some(silent) = image.alive_brokers().find(|broker| !responses.contains_key(&broker.id)) {
        let text = format!(
            "Broker {} does not respond. If it runs Kafka or an earlier release, it may delete the topic's remote \
             segments at any time. Upgrade or stop it, and try again.",
            silent.id
        );
        return Err(ApiError::new(KafkaError::BrokerNotAvailable, text));
    }
    // A broker reports a log only if it has all that the store has.
    let has_no_log = |index: &i32| responses.values().all(|response| !response.reports.contains_key(index));
    let mut failures = responses.iter().flat_map(|(id, response)| response.store_errors.iter().map(move |it| (id, it)));
    let Some((id, (index, error))) = failures.find(|(_, (index, _))| has_no_log(index)) else { return Ok(()) };
    let text = format!(
        "Broker {id} cannot restore partition {index} from its remote segments: {error}. The topic is still kept. Fix any \
         cause, and try again, which continues this work."
    );
    Err(ApiError::new(KafkaError::KafkaStorageError, text))
}

/// Gives the remote segments to the topic that is about to be restored. Returns the partitions that have lost some.
async fn prepare_remote(node: &Node, deletion: &Deletion, name: &str, partitions: usize) -> Result<Vec<i32>, ApiError> {
    // This error makes the command ask the next broker.
    let text = "The topic was tiered, and this broker has no tiered storage.";
    let remote = node.remote.as_ref().ok_or_else(|| ApiError::new(KafkaError::BrokerNotAvailable, text))?;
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
    let confirmed = ask_all(node, &image, KeptLogsQuestion::Erase, &Undelete::default()).await;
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
