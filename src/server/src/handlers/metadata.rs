//! Metadata (key 3), versions 0–13.
//!
//! Behaviour
//! - The controller id is any broker that is alive, as in KRaft: every broker forwards.
//! - Brokers are those unfenced ones that have the listener that the request came in on. If all are fenced, as when the
//!   last one stops, this broker names itself (Kafka names none).
//! - A missing topic is created when the client and `auto.create.topics.enable` allow it. As in Kafka, the request and
//!   its immediate retries get UNKNOWN_TOPIC_OR_PARTITION (`node/hidden_topics.rs`), or LEADER_NOT_AVAILABLE with
//!   `--as-version` 3.2 or older.
//! - A topic that a reset of the test controls has deleted returns without that error. Kafka would still have it, and
//!   the error would crash a running KafkaJS consumer that rejoins its group.
//! Versions
//! - 0: no topics means all; from 1 on null means all. 4: allow_auto_topic_creation. 6: LISTENER_NOT_FOUND instead of
//!   LEADER_NOT_AVAILABLE. 8–10: cluster operations. 10: topic ids in responses. 12: look-up by id. 13: top-level error.
//! Not done, and why
//! - REBOOTSTRAP_REQUIRED (13): Kafka's own broker never sends it either.

use super::mutations::Mutations;
use super::{
    OPERATIONS_NOT_ASKED, RequestContext, any_controller, broker_ids, cluster_operations, order, take_denied, text,
    topic_name, typed_api, wait_for_latest_metadata,
};
use crate::node::hidden_topics::HiddenTopics;
use crate::telemetry::request_log::shortened;
use crate::testing::intercept::{self, Access, Observation, View};
use crate::testing::state::as_version::FIRST_WITH_KRAFT;
use ottla_base::errors::KafkaError;
use ottla_base::ids::{Uuid, ZERO_UUID, is_internal_topic};
use ottla_controller::topics::validate_topic_name;
use ottla_metadata::acl::{Operation, Resource};
use ottla_metadata::image::{MetadataImage, TopicImage};
use ottla_metadata::partition::PartitionRegistration;
use ottla_net::time::Instant;
use ottla_protocol::messages::metadata_request::MetadataRequestTopic;
use ottla_protocol::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use ottla_protocol::messages::{BrokerId, MetadataRequest, MetadataResponse};
use std::collections::BTreeSet;

typed_api!(#[frequent] "Metadata", 0..=13, MetadataRequest, handle; Describe Topic, Create Cluster, Create Topic, Describe Cluster);

/// The topics that a request asks for.
enum Asked {
    All,
    Ids(BTreeSet<Uuid>),
    Names(BTreeSet<String>),
}

/// The entries of a response. Those of denied topics have no authorized operations.
#[derive(Default)]
struct Entries {
    topics: Vec<MetadataResponseTopic>,
    denied: Vec<MetadataResponseTopic>,
}

/// The topics that one request sees, which are those of its view except the hidden ones. It is both authorized and
/// answered from them, so a hidden topic needs the permission to create it, like one that is missing.
struct Visible<'a> {
    hidden: &'a HiddenTopics,
    view: View<'a>,
    /// One time for the whole request, so that a topic that is hidden stays so.
    began: Instant,
}

impl<'a> Visible<'a> {
    fn describing<'n>(context: &'a RequestContext, accesses: impl IntoIterator<Item = Access<'n>>) -> Visible<'a> {
        let view = View::describing(context, accesses);
        Visible { hidden: &context.node().creating.hidden, view, began: Instant::now() }
    }

    fn image(&self) -> &MetadataImage {
        self.view.image()
    }

    fn hides(&self, topic: &TopicImage) -> bool {
        self.hidden.hides(&topic.name, topic.id, self.began)
    }

    fn has(&self, name: &str) -> bool {
        self.image().topic(name).is_some_and(|topic| !self.hides(topic))
    }
}

async fn handle(context: RequestContext, request: MetadataRequest) -> MetadataResponse {
    // Wait for metadata that is being applied. A client that lost its leader asks immediately, and backs off if the
    // response is still stale.
    wait_for_latest_metadata(&context).await;
    let mut entries = Entries::default();
    let visible = match parse(&request, context.version()) {
        Err(error) => return rejected(&request.topics.unwrap_or_default(), error),
        Ok(Asked::All) => {
            let visible = Visible::describing(&context, [Access::AllTopics]);
            let all = visible.image().topics().filter(|topic| !visible.hides(topic));
            let allowed = all.filter(|topic| context.may(Operation::Describe, Resource::Topic(&topic.name)));
            entries.topics.extend(allowed.map(|topic| describe(&context, visible.image(), topic)));
            visible
        }
        Ok(Asked::Ids(ids)) => {
            let current = context.node().metadata.image();
            let accesses = ids.iter().filter_map(|id| current.topic_name(*id)).map(|name| Access::Topic(name));
            let visible = Visible::describing(&context, accesses);
            entries.topics.extend(ids.into_iter().map(|id| describe_by_id(&context, visible.image(), id)));
            visible
        }
        Ok(Asked::Names(mut names)) => {
            names.retain(|name| {
                let allowed = context.authorize(Operation::Describe, Resource::Topic(name));
                let denied =
                    allowed.err().map(|error| error_topic(error, Some(name), ZERO_UUID).with_is_internal(false));
                entries.denied.extend(denied);
                allowed.is_ok()
            });
            let mut visible = Visible::describing(&context, names.iter().map(|name| Access::Topic(name)));
            let allows_creation = request.allow_auto_topic_creation;
            if allows_creation && context.node().auto_creates_topics() && !names.iter().all(|it| visible.has(it)) {
                Box::pin(auto_create(&context, &mut visible, &mut names, &mut entries)).await;
            }
            entries.topics.extend(names.iter().map(|name| describe_by_name(&context, &visible, name, allows_creation)));
            visible
        }
    };
    respond(&context, &request, visible.image(), entries)
}

fn parse(request: &MetadataRequest, version: i16) -> Result<Asked, KafkaError> {
    let Some(topics) = request.topics.as_ref().filter(|it| !it.is_empty() || version > 0) else {
        return Ok(Asked::All);
    };
    let ids = BTreeSet::from_iter(topics.iter().map(|topic| topic.topic_id).filter(|id| *id != ZERO_UUID));
    let names: Option<_> = topics.iter().map(|topic| Some(topic.name.as_ref()?.as_str().to_owned())).collect();
    match names {
        Some(names) if ids.is_empty() => Ok(Asked::Names(names)),
        _ if version < 12 => Err(KafkaError::InvalidRequest),
        _ if ids.is_empty() => Err(KafkaError::UnknownServerError),
        _ => Ok(Asked::Ids(ids)),
    }
}

fn respond(
    context: &RequestContext,
    request: &MetadataRequest,
    image: &MetadataImage,
    entries: Entries,
) -> MetadataResponse {
    let (node, version) = (context.node(), context.version());
    let Entries { mut topics, denied } = entries;
    for topic in &mut topics {
        if version < 10 {
            topic.topic_id = ZERO_UUID;
        }
        // An id that is unknown has no name that could be authorized.
        if let Some(name) = topic.name.as_ref().filter(|_| request.include_topic_authorized_operations && version >= 8)
        {
            topic.topic_authorized_operations = context.authorized_operations(Resource::Topic(name));
        }
    }
    topics.extend(denied);
    order::metadata(request, &mut topics);
    for topic in topics.iter().filter(|topic| topic.error_code != 0) {
        let name = topic.name.as_ref().map_or("", |name| name.as_str());
        context.note_topic_error(name, topic.topic_id, topic.error_code);
    }
    // librdkafka forgets the brokers that a response does not name. Left with none, a transactional producer never returns.
    let itself = image.broker(node.id).filter(|_| image.alive_brokers().next().is_none());
    let brokers = image.alive_brokers().chain(itself).filter_map(|broker| {
        let endpoint = broker.listeners.get(&*context.connection.listener)?;
        let mut entry = MetadataResponseBroker::default();
        entry.node_id = BrokerId(broker.id);
        entry.host = text(endpoint.host.clone());
        entry.port = i32::from(endpoint.port);
        entry.rack = broker.rack.clone().filter(|_| version >= 1).map(text);
        Some(entry)
    });
    let mut response = MetadataResponse::default().with_cluster_id(Some(text(node.cluster_id.clone())));
    response.topics = topics;
    response.brokers = brokers.collect();
    response.controller_id = any_controller(context, image);
    response.cluster_authorized_operations = OPERATIONS_NOT_ASKED;
    if (8..=10).contains(&version) && request.include_cluster_authorized_operations {
        response.cluster_authorized_operations = cluster_operations(context);
    }
    response
}

/// Creates the topics that the request does not see. Those that get an error move from `names` to `entries`.
async fn auto_create(
    context: &RequestContext,
    visible: &mut Visible<'_>,
    names: &mut BTreeSet<String>,
    entries: &mut Entries,
) {
    let node = context.node();
    let mut missing = Vec::from_iter(names.iter().filter(|name| !visible.has(name)).cloned());
    let mut fail = |(name, error): (String, KafkaError)| {
        names.remove(&name);
        error_topic(error, Some(&name), ZERO_UUID)
    };
    if !context.may(Operation::Create, Resource::Cluster) {
        let denied = take_denied(&mut missing, |name| context.authorize(Operation::Create, Resource::Topic(name)));
        entries.denied.extend(denied.into_iter().map(&mut fail));
    }
    // The node has the hidden topics, and may have others that the view does not have yet.
    let is_missing = |name: &String| node.metadata.image().topic(name).is_none();
    // A topic that another node has just created must not get an error, which would make a test flaky.
    if missing.iter().any(|name| is_missing(name) && validate_topic_name(name).is_ok()) {
        node.wait_for_existing_topics().await;
    }
    missing.retain(is_missing);
    if !missing.is_empty() {
        let (missing, too_many) = Mutations::affordable(context, missing).await;
        entries.topics.extend(too_many.into_iter().map(|name| fail((name, KafkaError::UnknownTopicOrPartition))));
        let is_new = |name: &String| node.metadata.image().former_topic(name).is_none();
        let new = Vec::from_iter(missing.iter().filter(|name| is_new(name)).cloned());
        let mut results = node.create_hidden(&new, create(context, &missing)).await;
        results.retain(|(name, error)| !error.is_none() || is_new(name));
        entries.topics.extend(results.into_iter().map(|(name, error)| match error {
            // Kafka does not wait, so it does not report that an internal topic cannot be created either.
            KafkaError::None | KafkaError::CoordinatorNotAvailable => fail((name, creation_error(context))),
            _ => fail((name, error)),
        }));
    }
    visible.view.refresh();
}

async fn create(context: &RequestContext, names: &[String]) -> Vec<(String, KafkaError)> {
    let results = context.node().auto_create_topics(context.sender().as_ref(), names).await;
    for (topic, _) in results.iter().filter(|(name, error)| error.is_none() && !is_internal_topic(name)) {
        tracing::info!(
            "Created topic {topic} automatically, because client {:?} at {} asked for it (auto.create.topics.enable).",
            shortened(context.client_id()),
            context.connection.peer.ip().to_canonical()
        );
        intercept::observe(context, || Observation::TopicAutoCreated(topic));
    }
    results
}

/// Returns the error for a topic that is being created.
fn creation_error(context: &RequestContext) -> KafkaError {
    let (major, minor) = FIRST_WITH_KRAFT;
    match context.node().config.strictness().is_before(major, minor) {
        true => KafkaError::LeaderNotAvailable,
        false => KafkaError::UnknownTopicOrPartition,
    }
}

/// Builds kafka's response after an exception: the error for every topic, and nothing about the cluster.
fn rejected(asked: &[MetadataRequestTopic], error: KafkaError) -> MetadataResponse {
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

fn describe_by_id(context: &RequestContext, image: &MetadataImage, id: Uuid) -> MetadataResponseTopic {
    let Some(topic) = image.topic_by_id(id) else { return error_topic(KafkaError::UnknownTopicId, None, id) };
    match context.authorize(Operation::Describe, Resource::Topic(&topic.name)) {
        Ok(()) => describe(context, image, topic),
        Err(error) => error_topic(error, None, id),
    }
}

fn describe_by_name(
    context: &RequestContext,
    visible: &Visible<'_>,
    name: &str,
    allows_creation: bool,
) -> MetadataResponseTopic {
    let error = match visible.image().topic(name) {
        Some(topic) if !visible.hides(topic) => return describe(context, visible.image(), topic),
        Some(_) if allows_creation => creation_error(context),
        None if validate_topic_name(name).is_err() => KafkaError::InvalidTopicException,
        _ => KafkaError::UnknownTopicOrPartition,
    };
    error_topic(error, Some(name), ZERO_UUID)
}

fn describe(context: &RequestContext, image: &MetadataImage, topic: &TopicImage) -> MetadataResponseTopic {
    let (listener, version) = (&*context.connection.listener, context.version());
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
