//! DeleteTopics (key 20), versions 1–6.
//!
//! Behaviour
//! - Decided by the controller; the response waits until this node has dropped its replicas.
//! - `delete.topic.enable=false` at the active controller: TOPIC_DELETION_DISABLED (INVALID_REQUEST below version 3).
//!   This node's own setting is ignored.
//! - `__remote_log_metadata`: POLICY_VIOLATION while remote segments may depend on it. Kafka deletes it.
//! Versions
//! - 5: error text. 6: by topic id.

use super::mutations::Mutations;
use super::{Forwarding, RequestContext, rejections, text, topic_name, typed_api, with_default_message};
use crate::dispatch::{peek, rejected};
use crate::remote::metadata_rejection;
use crate::testing::state::faults::FaultTarget;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::ids::{REMOTE_LOG_METADATA_TOPIC, Uuid, ZERO_UUID};
use ottla_metadata::MetadataImage;
use ottla_metadata::acl::{Operation, Resource};
use ottla_metadata::requests::{DeleteTopics, Request, Response};
use ottla_protocol::messages::delete_topics_response::DeletableTopicResult;
use ottla_protocol::messages::{DeleteTopicsRequest, DeleteTopicsResponse};
use std::collections::{BTreeMap, BTreeSet};

typed_api!("DeleteTopics", 1..=6, DeleteTopicsRequest, handle, FORWARDING; Delete Cluster, Delete Topic, Describe Topic);

const FORWARDING: Forwarding = Forwarding::PerRequest {
    timeout_ms: |context, body| {
        let request = peek::<DeleteTopicsRequest>(context, body)?;
        (!needs_guard(context, &request)).then_some(request.timeout_ms)
    },
    reject: |context, body, error| {
        rejected(context, body, |request| rejections::delete_topics(request, error.error.code()))
    },
};

/// From this version on clients are told that they exceed their quota.
const STRICT_SINCE: i16 = 5;

/// Whether this broker has to run the handler itself: a controller cannot read `__remote_log_metadata`.
fn needs_guard(context: &RequestContext, request: &DeleteTopicsRequest) -> bool {
    let node = context.node();
    let id = node.metadata.latest().topic_id(REMOTE_LOG_METADATA_TOPIC);
    let mut names = request.topic_names.iter().chain(request.topics.iter().filter_map(|topic| topic.name.as_ref()));
    // With Kafka controllers the request must be forwarded, because they accept only the client's original request.
    node.remote.is_some()
        && !node.controller.is_kafka()
        && (names.any(|name| name.as_str() == REMOTE_LOG_METADATA_TOPIC)
            || request.topics.iter().any(|topic| Some(topic.topic_id) == id))
}

/// Returns the request to delete `topics`, with what a later undelete has to know about the caller.
pub(super) fn as_caller(context: &RequestContext, topics: Vec<(Option<String>, Uuid)>) -> DeleteTopics {
    let image = context.node().metadata.latest();
    let names = topics.iter().filter_map(|(name, id)| name.as_deref().or(image.topic_name(*id).map(|name| &**name)));
    let readable =
        names.filter(|name| context.holds(Operation::Read, Resource::Topic(name))).map(str::to_owned).collect();
    DeleteTopics { topics, deleted_by: context.requester().map(|requester| requester.principal), readable }
}

async fn handle(context: RequestContext, request: DeleteTopicsRequest) -> DeleteTopicsResponse {
    let version = context.version();
    let node = context.node();
    let mut topics: Vec<(Option<String>, Uuid)> = if version >= 6 {
        request.topics.iter().map(|t| (t.name.as_ref().map(|n| n.to_string()), t.topic_id)).collect()
    } else {
        request.topic_names.iter().map(|n| (Some(n.to_string()), ZERO_UUID)).collect()
    };
    let mut response = DeleteTopicsResponse::default();
    let supplied_ids: BTreeSet<Uuid> = topics.iter().filter(|(name, _)| name.is_none()).map(|(_, id)| *id).collect();
    let mut invalid = take_invalid(&mut topics);
    let mut rejected = Vec::new();
    if !context.may(Operation::Delete, Resource::Cluster) {
        topics.retain(|(name, id)| {
            authorize(&context, name.as_deref(), *id)
                .map_err(|(name, error)| rejected.push((name, *id, with_default_message(error))))
                .is_ok()
        });
    }
    invalid.extend(take_named_twice(&mut topics, &supplied_ids, &node.metadata.latest()));
    topics.retain(|(name, id)| {
        let image = node.metadata.image();
        let known = name.as_deref().or(image.topic_name(*id).map(|name| &**name)).unwrap_or_default();
        let injected = context.injected(FaultTarget::Resource(Resource::Topic(known)));
        injected.map_err(|error| rejected.push((name.clone(), *id, with_default_message(error)))).is_ok()
    });
    let is_metadata = |(name, id): &(Option<String>, Uuid)| {
        let image = node.metadata.latest();
        name.as_deref().or(image.topic_name(*id).map(|name| &**name)) == Some(REMOTE_LOG_METADATA_TOPIC)
    };
    if topics.iter().any(is_metadata)
        && let Some(why) = metadata_rejection(&node.metadata.latest(), node.remote.as_ref()).await
    {
        let error = ApiError::new(KafkaError::PolicyViolation, why);
        rejected.extend(topics.extract_if(.., |it| is_metadata(it)).map(|(name, id)| (name, id, error.clone())));
    }
    if let Some(mut quota) = Mutations::of(&context, STRICT_SINCE) {
        let image = node.metadata.image();
        topics.retain(|(name, id)| {
            let found = match name {
                Some(name) => image.topic(name),
                None => image.topic_by_id(*id),
            };
            let recorded = found.map_or(Ok(()), |topic| quota.record(topic.partitions.len()));
            recorded.map_err(|error| rejected.push((name.clone(), *id, error))).is_ok()
        });
        response.throttle_time_ms = quota.throttle();
    }
    let asked = Request::DeleteTopics(as_caller(&context, topics.clone()));
    let reply = match context.decide(asked, request.timeout_ms).await {
        Ok(Response::DeleteTopics(results)) => Ok(results),
        Ok(_) => Err(ApiError::bare(KafkaError::UnknownServerError)),
        Err(error) if error.error == KafkaError::TopicDeletionDisabled && version < 3 => {
            Err(ApiError::new(KafkaError::InvalidRequest, "Topic deletion is disabled."))
        }
        Err(error) => Err(error),
    };
    let results: Vec<(Option<String>, Uuid, ApiError)> = match reply {
        Ok(results) => results.into_iter().map(|r| (r.name, r.topic_id, r.error)).collect(),
        Err(error) => {
            // An error of the entire request, such as disabled deletion, takes precedence.
            invalid.iter_mut().for_each(|(.., own)| *own = error.clone());
            if matches!(error.error, KafkaError::TopicDeletionDisabled | KafkaError::InvalidRequest) {
                rejected.iter_mut().for_each(|(.., own)| *own = error.clone());
            }
            topics.into_iter().map(|(name, id)| (name, id, error.clone())).collect()
        }
    };
    let responses = invalid.into_iter().chain(results).chain(rejected).map(|(name, id, error)| {
        let mut out = DeletableTopicResult::default();
        out.name = match name {
            Some(name) => Some(topic_name(name)),
            None if version < 6 => Some(topic_name("")),
            None => None,
        };
        if version >= 6 {
            out.topic_id = id;
        }
        out.error_code = error.error.code();
        out.with_error_message(error.message.filter(|_| version >= 5).map(text))
    });
    response.with_responses(responses.collect())
}

/// Removes the duplicates, and the entries that do not have exactly one of name and id. Returns their results, one for
/// all copies of a duplicate. Kafka rejects them before it checks permissions, so they must not reach the controller.
fn take_invalid(topics: &mut Vec<(Option<String>, Uuid)>) -> Vec<(Option<String>, Uuid, ApiError)> {
    let mut seen = BTreeSet::new();
    let repeated: BTreeSet<_> = topics.iter().filter(|topic| !seen.insert(*topic)).cloned().collect();
    let mut reported = BTreeSet::new();
    let mut results = Vec::new();
    topics.retain(|topic| {
        let why = match topic {
            (None, ZERO_UUID) => "Neither topic name nor id were specified.",
            (Some(_), id) if *id != ZERO_UUID => "You may not specify both topic name and topic id.",
            _ if !repeated.contains(topic) => return true,
            _ if !reported.insert(topic.clone()) => return false,
            (Some(_), _) => "Duplicate topic name.",
            (None, _) => "Duplicate topic id.",
        };
        results.push((topic.0.clone(), topic.1, ApiError::new(KafkaError::InvalidRequest, why)));
        false
    });
    results
}

/// Removes both entries of each topic that is given by its name and by one of `supplied_ids`, and returns its result.
/// The controller would not notice that if another check had removed one of them.
fn take_named_twice(
    topics: &mut Vec<(Option<String>, Uuid)>,
    supplied_ids: &BTreeSet<Uuid>,
    image: &MetadataImage,
) -> Vec<(Option<String>, Uuid, ApiError)> {
    let named = topics.iter().filter_map(|(name, _)| Some((image.topic_id(name.as_ref()?)?, name.clone())));
    let twice: BTreeMap<_, _> = named.filter(|(id, _)| supplied_ids.contains(id)).collect();
    topics
        .retain(|(name, id)| !twice.contains_key(&name.as_ref().and_then(|name| image.topic_id(name)).unwrap_or(*id)));
    let error =
        ApiError::new(KafkaError::InvalidRequest, "The provided topic name maps to an ID that was already supplied.");
    twice.into_iter().map(|(id, name)| (name, id, error.clone())).collect()
}

/// Checks that the caller may delete a topic. A rejection names the topic only to a caller that may describe it. Others
/// do not learn whether it exists.
fn authorize(context: &RequestContext, name: Option<&str>, id: Uuid) -> Result<(), (Option<String>, KafkaError)> {
    let image = context.node().metadata.latest();
    let Some(known) = name.or(image.topic_name(id).map(|name| &**name)) else {
        // Reject an unknown id here: the controller may already know the topic, and would delete it without a
        // permission check.
        return Err((None, KafkaError::UnknownTopicId));
    };
    let may_describe = context.may(Operation::Describe, Resource::Topic(known));
    let returned = (may_describe || name.is_some()).then(|| known.to_owned());
    match context.authorize(Operation::Delete, Resource::Topic(known)) {
        Ok(()) if !may_describe && name.is_some() => Err((returned, KafkaError::TopicAuthorizationFailed)),
        Ok(()) => Ok(()),
        Err(_) if may_describe && image.topic(known).is_none() => Err((returned, KafkaError::UnknownTopicOrPartition)),
        Err(error) => Err((returned, error)),
    }
}
