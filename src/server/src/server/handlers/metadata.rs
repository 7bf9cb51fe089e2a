//! Metadata (key 3), versions 0–13.
//!
//! Behaviour
//! - The controller id is any broker that is alive, as in KRaft: every broker forwards.
//! - Brokers are those unfenced ones that have the listener that the request came in on. If all are fenced, as when the
//!   last one stops, this broker names itself (Kafka names none).
//! - A missing topic is created when the client and `auto.create.topics.enable` allow it, and the response waits until
//!   it is there (Kafka returns UNKNOWN_TOPIC_OR_PARTITION and lets the client retry, which takes longer). A topic that
//!   was deleted is created a moment later, and gets that error until then, as in Kafka: programs wait for that error
//!   after a deletion. Under `--strict`, every missing topic is created at once, and the response has Kafka's error.
//! Versions
//! - 0: no topics means all; from 1 on null means all. 4: allow_auto_topic_creation. 6: LISTENER_NOT_FOUND instead of
//!   LEADER_NOT_AVAILABLE. 8–10: cluster operations. 10: topic ids in responses. 12: look-up by id. 13: top-level error.
//! Not done, and why
//! - REBOOTSTRAP_REQUIRED (13): Kafka's own broker never sends it either.

use super::first_use::StrictFirstUse;
use super::mutations::Mutations;
use super::{
    OPERATIONS_NOT_ASKED, RequestContext, any_controller, broker_ids, cluster_operations, text, topic_name, typed_api,
    wait_for_latest_metadata,
};
use crate::server::context::Racing;
use crate::server::observe::Observing;
use crate::telemetry::request_log::shortened;
use ottla_base::errors::KafkaError;
use ottla_base::ids::{Uuid, ZERO_UUID, is_internal_topic};
use ottla_base::strict::Leniency;
use ottla_chaos::races::Access;
use ottla_controller::topics::validate_topic_name;
use ottla_diagnostics::Event;
use ottla_metadata::acl::{Operation, Resource};
use ottla_metadata::image::{MetadataImage, TopicImage};
use ottla_metadata::partition::PartitionRegistration;
use ottla_net::task::boxed;
use ottla_protocol::messages::metadata_request::MetadataRequestTopic;
use ottla_protocol::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use ottla_protocol::messages::{BrokerId, MetadataRequest, MetadataResponse};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// How long a deleted topic stays absent after a client has asked for it. librdkafka sends two requests for one call,
/// and shows only the second response.
const RECREATION_DELAY: Duration = Duration::from_millis(250);
typed_api!(#[frequent] "Metadata", 0..=13, MetadataRequest, handle; Describe Topic, Create Cluster, Create Topic, Describe Cluster);

async fn handle(context: RequestContext, request: MetadataRequest) -> MetadataResponse {
    let strict = StrictFirstUse::of(&context, Leniency::AutoCreation);
    // Wait for metadata that is being applied. A client that lost its leader asks immediately, and backs off if the
    // response is still stale.
    wait_for_latest_metadata(&context).await;
    let version = context.version();
    let node = context.node();
    let mut response = MetadataResponse::default().with_cluster_id(Some(text(node.cluster_id.clone())));

    let all = request.topics.as_ref().is_none_or(|topics| topics.is_empty() && version == 0);
    let asked = request.topics.unwrap_or_default();
    let mut names = BTreeSet::new();
    let mut ids = BTreeSet::new();
    for topic in &asked {
        if version < 12 && (topic.name.is_none() || topic.topic_id != ZERO_UUID) {
            return refused(&asked, KafkaError::InvalidRequest);
        }
        if topic.topic_id != ZERO_UUID {
            ids.insert(topic.topic_id);
        } else if let Some(name) = &topic.name {
            names.insert(name.as_str().to_owned());
        }
    }
    if ids.is_empty() && asked.iter().any(|t| t.name.is_none()) {
        return refused(&asked, KafkaError::UnknownServerError);
    }

    let mut denied = Vec::new();
    if ids.is_empty() {
        names.retain(|name| {
            let allowed = context.authorize(Operation::Describe, Resource::Topic(name));
            denied.extend(allowed.err().map(|error| error_topic(error, Some(name), ZERO_UUID).with_is_internal(false)));
            allowed.is_ok()
        });
    }
    let raced = Racing::of(&context).map(|racing| {
        let image = node.metadata.image();
        let by_id = ids.iter().filter_map(|id| image.topic_name(*id)).map(|name| &**name);
        let named = names.iter().map(String::as_str).chain(by_id).map(Access::Topic);
        racing.image(named.chain(all.then_some(Access::AllTopics)))
    });
    if !all && ids.is_empty() && request.allow_auto_topic_creation && node.auto_creates_topics() {
        let mut missing: Vec<String> =
            names.iter().filter(|n| node.metadata.image().topic(n).is_none()).cloned().collect();
        // A deleted topic that lingers is not recreated.
        missing.retain(|name| raced.as_ref().is_none_or(|image| image.topic(name).is_none()));
        if !missing.is_empty() && !context.may(Operation::Create, Resource::Cluster) {
            for (name, error) in
                super::take_denied(&mut missing, |name| context.authorize(Operation::Create, Resource::Topic(name)))
            {
                names.remove(&name);
                denied.push(error_topic(error, Some(&name), ZERO_UUID));
            }
        }
        if !missing.is_empty() {
            let (missing, too_many) = Mutations::affordable(&context, missing).await;
            for name in too_many {
                names.remove(&name);
                response.topics.push(error_topic(KafkaError::UnknownTopicOrPartition, Some(&name), ZERO_UUID));
            }
            for (name, error) in Box::pin(auto_create(&context, strict, missing)).await {
                if error != KafkaError::None {
                    names.remove(&name);
                    response.topics.push(error_topic(error, Some(&name), ZERO_UUID));
                }
            }
        }
    }

    let current = node.metadata.image();
    let image = raced.as_ref().unwrap_or(&current);
    let listener = &*context.connection.listener;
    let describe = |topic: &TopicImage| describe(image, topic, listener, version);
    let is_hidden = |topic: &TopicImage| strict.is_some_and(|strict| strict.hides(topic));
    if all {
        response.topics.extend(
            image
                .topics()
                .filter(|t| !is_hidden(t) && context.may(Operation::Describe, Resource::Topic(&t.name)))
                .map(|t| describe(t)),
        );
    } else if !ids.is_empty() {
        response.topics.extend(ids.into_iter().map(|id| match image.topic_by_id(id) {
            Some(topic) => match context.authorize(Operation::Describe, Resource::Topic(&topic.name)) {
                Ok(()) => describe(topic),
                Err(error) => error_topic(error, None, id),
            },
            None => error_topic(KafkaError::UnknownTopicId, None, id),
        }));
    } else {
        response.topics.extend(names.iter().map(|name| match image.topic(name) {
            Some(topic) if is_hidden(topic) => {
                let error = strict.filter(|_| request.allow_auto_topic_creation).map(StrictFirstUse::creation_error);
                error_topic(error.unwrap_or(KafkaError::UnknownTopicOrPartition), Some(name), ZERO_UUID)
            }
            Some(topic) => describe(topic),
            None if validate_topic_name(name).is_err() => {
                error_topic(KafkaError::InvalidTopicException, Some(name), ZERO_UUID)
            }
            None => error_topic(KafkaError::UnknownTopicOrPartition, Some(name), ZERO_UUID),
        }));
    }
    if version < 10 {
        for topic in &mut response.topics {
            topic.topic_id = ZERO_UUID;
        }
    }
    if request.include_topic_authorized_operations && version >= 8 {
        // An id that is unknown has no name that could be authorized.
        for topic in &mut response.topics {
            let operations = topic.name.as_ref().map(|name| context.authorized_operations(Resource::Topic(name)));
            topic.topic_authorized_operations = operations.unwrap_or(OPERATIONS_NOT_ASKED);
        }
    }
    response.topics.extend(denied);
    for topic in response.topics.iter().filter(|topic| topic.error_code != 0) {
        let name = topic.name.as_ref().map_or("", |name| name.as_str());
        context.note_topic_error(name, topic.topic_id, topic.error_code);
    }
    if let Some(observing) = Observing::of(&context) {
        observing.got_addresses();
        let missing = response.topics.iter().filter(|it| it.error_code == KafkaError::UnknownTopicOrPartition.code());
        observing.asked_for_topics(missing.filter_map(|topic| Some(topic.name.as_ref()?.as_str())));
    }

    // librdkafka forgets the brokers that a response does not name. Left with none, a transactional producer never returns.
    let itself = image.broker(context.node().id).filter(|_| image.alive_brokers().next().is_none());
    let brokers = image.alive_brokers().chain(itself).filter_map(|broker| {
        let endpoint = broker.listeners.get(listener)?;
        let mut entry = MetadataResponseBroker::default();
        entry.node_id = BrokerId(broker.id);
        entry.host = text(endpoint.host.clone());
        entry.port = i32::from(endpoint.port);
        entry.rack = broker.rack.clone().filter(|_| version >= 1).map(text);
        Some(entry)
    });
    response.brokers = brokers.collect();
    response.controller_id = any_controller(&context, image);
    response.cluster_authorized_operations = OPERATIONS_NOT_ASKED;
    if (8..=10).contains(&version) && request.include_cluster_authorized_operations {
        response.cluster_authorized_operations = cluster_operations(&context);
    }
    response
}

/// Creates the `missing` topics, and returns their error codes. With NONE, the response describes the topic.
async fn auto_create(
    context: &RequestContext,
    strict: Option<StrictFirstUse<'_>>,
    mut missing: Vec<String>,
) -> Vec<(String, KafkaError)> {
    let (node, sender) = (context.node(), context.sender());
    let mut results = match strict {
        Some(strict) => {
            strict.retain_missing(&mut missing).await;
            strict.create(&missing, node.auto_create_topics(sender.as_ref(), &missing)).await
        }
        None => node.auto_create_topics(sender.as_ref(), &defer_deleted(context, missing)).await,
    };
    for (name, error) in &mut results {
        if error.is_none() && !is_internal_topic(name) {
            note_created(context, name);
            if let Some(observing) = Observing::of(context).filter(|_| strict.is_none()) {
                observing.got_new_topic(name, context.client_id(), context.version());
            }
        }
        // Kafka does not wait, so it does not report that an internal topic cannot be created either.
        if let (Some(strict), KafkaError::None | KafkaError::CoordinatorNotAvailable) = (strict, *error) {
            *error = strict.creation_error();
        }
    }
    results
}

fn note_created(context: &RequestContext, topic: &str) {
    tracing::info!(
        "Created topic {topic} automatically, because client {:?} at {} asked for it (auto.create.topics.enable).",
        shortened(context.client_id()),
        context.connection.peer.ip().to_canonical()
    );
    if let Some(observing) = Observing::of(context) {
        observing.record(Event::TopicAutoCreated(topic));
    }
}

/// Returns `missing` without the topics that were deleted, which a task creates after [`RECREATION_DELAY`].
fn defer_deleted(context: &RequestContext, mut missing: Vec<String>) -> Vec<String> {
    let mut deferred = Vec::new();
    missing.retain(|name| {
        let was_asked = context.node().metadata.deleted_topics.ask(name);
        if was_asked == Some(false) {
            deferred.push(name.clone());
        }
        was_asked.is_none()
    });
    if !deferred.is_empty() {
        let node = Arc::clone(context.node());
        let sender = context.sender();
        tokio::spawn(boxed(async move {
            crate::time::sleep(RECREATION_DELAY).await;
            deferred.retain(|name| node.metadata.deleted_topics.take_asked(name));
            node.auto_create_topics(sender.as_ref(), &deferred).await;
        }));
    }
    missing
}

/// Builds kafka's response after an exception: the error for every topic, and nothing about the cluster.
fn refused(asked: &[MetadataRequestTopic], error: KafkaError) -> MetadataResponse {
    let mut response = MetadataResponse::default();
    response.cluster_id = None;
    response.controller_id = BrokerId(-1);
    response.error_code = error.code();
    let topics = asked.iter().map(|t| {
        let topic = error_topic(error, Some(t.name.as_ref().map_or("", |n| n.as_str())), t.topic_id);
        topic.with_is_internal(false)
    });
    response.with_topics(topics.collect())
}

fn error_topic(error: KafkaError, name: Option<&str>, id: Uuid) -> MetadataResponseTopic {
    MetadataResponseTopic::default()
        .with_error_code(error.code())
        .with_name(name.map(topic_name))
        .with_topic_id(id)
        .with_is_internal(name.is_some_and(is_internal_topic))
        .with_topic_authorized_operations(OPERATIONS_NOT_ASKED)
}

fn describe(image: &MetadataImage, topic: &TopicImage, listener: &str, version: i16) -> MetadataResponseTopic {
    let mut out = MetadataResponseTopic::default();
    out.name = Some(topic_name(&*topic.name));
    out.topic_id = topic.id;
    out.is_internal = is_internal_topic(&topic.name);
    out.topic_authorized_operations = OPERATIONS_NOT_ASKED;
    out.partitions =
        topic.partitions.iter().map(|(index, p)| describe_partition(image, *index, p, listener, version)).collect();
    out
}

fn describe_partition(
    image: &MetadataImage,
    index: i32,
    p: &PartitionRegistration,
    listener: &str,
    version: i16,
) -> MetadataResponsePartition {
    let mut out = MetadataResponsePartition::default();
    out.partition_index = index;
    out.leader_epoch = if version >= 7 { p.leader_epoch } else { -1 };
    out.replica_nodes = broker_ids(&p.replicas);
    out.isr_nodes = broker_ids(&p.isr);
    if version == 0 {
        // Version 0 lists only replicas that are alive, and reports an error when some are not.
        out.replica_nodes.retain(|b| image.alive_broker_endpoint(b.0, listener).is_some());
        out.isr_nodes.retain(|b| image.alive_broker_endpoint(b.0, listener).is_some());
    }
    if version >= 5 {
        out.offline_replicas = broker_ids(&offline_replicas(image, p, listener));
    }
    let leader = image.broker(p.leader);
    if leader.is_some_and(|b| b.listeners.contains_key(listener)) {
        out.leader_id = BrokerId(p.leader);
        let lacks = out.replica_nodes.len() < p.replicas.len() || out.isr_nodes.len() < p.isr.len();
        out.error_code = if lacks { KafkaError::ReplicaNotAvailable } else { KafkaError::None }.code();
    } else {
        out.leader_id = BrokerId(-1);
        let no_listener = leader.is_some() && version >= 6;
        out.error_code = if no_listener { KafkaError::ListenerNotFound } else { KafkaError::LeaderNotAvailable }.code();
    }
    out
}

/// Returns the replicas on brokers that are gone, fenced, without this listener, or whose directory is offline.
pub(super) fn offline_replicas(image: &MetadataImage, p: &PartitionRegistration, listener: &str) -> Vec<i32> {
    p.replicas
        .iter()
        .zip(&p.directories)
        .filter(|(id, directory)| {
            image.alive_broker_endpoint(**id, listener).is_none()
                || !image.broker(**id).is_some_and(|b| b.has_online_dir(**directory))
        })
        .map(|(id, _)| *id)
        .collect()
}
