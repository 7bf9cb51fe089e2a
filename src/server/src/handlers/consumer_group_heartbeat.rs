//! ConsumerGroupHeartbeat (key 68), versions 0–1.
//!
//! Behaviour
//! - See `ottla_coordinator::group::consumer`. UNSUPPORTED_VERSION where the protocol is switched off.
//! - A group's patterns are matched after the response, with the permissions of the requesting member, as in Kafka.
//! Versions
//! - 1: patterns; the member makes its own id.

use super::{RequestContext, text, typed_api};
use crate::testing::intercept;
use kafka_protocol::protocol::StrBytes;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_coordinator::group::consumer::api::{Heartbeat, HeartbeatResult, ResolvedRegexes};
use ottla_coordinator::group::{GroupRequest, GroupResponse};
use ottla_java::pattern::re2;
use ottla_metadata::acl::{Operation, Resource};
use ottla_metadata::features::GROUP_VERSION;
use ottla_net::task::boxed;
use ottla_protocol::messages::consumer_group_heartbeat_response::{Assignment, TopicPartitions};
use ottla_protocol::messages::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse};
use std::sync::Arc;
use std::sync::atomic::Ordering;

typed_api!(#[frequent] "ConsumerGroupHeartbeat", 0..=1, ConsumerGroupHeartbeatRequest, handle; Read Group, Describe Topic);

async fn handle(context: RequestContext, request: ConsumerGroupHeartbeatRequest) -> ConsumerGroupHeartbeatResponse {
    let mut response = ConsumerGroupHeartbeatResponse::default();
    let group_id = request.group_id.to_string();
    match ask(&context, &group_id, request).await {
        Err(ApiError { error, message }) => {
            response.error_code = error.code();
            response.error_message = message.map(text);
        }
        Ok(HeartbeatResult { member_id, member_epoch, heartbeat_interval_ms, assignment, regexes_to_resolve }) => {
            context.connection.has_heartbeat.store(true, Ordering::Relaxed);
            response.member_id = Some(text(member_id));
            response.member_epoch = member_epoch;
            response.heartbeat_interval_ms = heartbeat_interval_ms;
            response.assignment = assignment.map(|topics| {
                let topic = |(id, partitions)| TopicPartitions::default().with_topic_id(id).with_partitions(partitions);
                Assignment::default().with_topic_partitions(topics.into_iter().map(topic).collect())
            });
            if !regexes_to_resolve.is_empty() {
                tokio::spawn(boxed(match_patterns(context, group_id, regexes_to_resolve)));
            }
        }
    }
    response
}

async fn ask(
    context: &RequestContext,
    group_id: &str,
    request: ConsumerGroupHeartbeatRequest,
) -> Result<HeartbeatResult, ApiError> {
    let node = context.node();
    if !node.groups.has_consumer_protocol() || context.predates(GROUP_VERSION) {
        return Err(ApiError::bare(KafkaError::UnsupportedVersion));
    }
    context.authorize(Operation::Read, Resource::Group(group_id)).map_err(ApiError::bare)?;
    for name in request.subscribed_topic_names.iter().flatten() {
        context.authorize(Operation::Describe, Resource::Topic(name)).map_err(ApiError::bare)?;
    }
    let owned = |text: Option<StrBytes>| text.map(|text| text.to_string());
    let topic_regex = owned(request.subscribed_topic_regex);
    let heartbeat = Heartbeat {
        group_id: group_id.to_owned(),
        member_id: request.member_id.to_string(),
        member_epoch: request.member_epoch,
        instance_id: owned(request.instance_id),
        rack_id: owned(request.rack_id),
        rebalance_timeout_ms: request.rebalance_timeout_ms,
        topic_names: request.subscribed_topic_names.map(|names| names.iter().map(|name| name.to_string()).collect()),
        regex_fault: match topic_regex.clone().filter(|regex| !regex.is_empty()) {
            Some(regex) => Box::pin(fault_of(context, regex)).await?,
            None => None,
        },
        topic_regex,
        assignor: owned(request.server_assignor),
        owned: request
            .topic_partitions
            .map(|topics| topics.into_iter().map(|it| (it.topic_id, it.partitions)).collect()),
        // Only librdkafka needs this, and all of its bindings send a software name.
        has_reconnected: context.connection.software.get().is_some()
            && !context.connection.has_heartbeat.load(Ordering::Relaxed),
    };
    let heartbeat = GroupRequest::ConsumerHeartbeat(context.group_context(), Box::new(heartbeat));
    match intercept::ask_as_member(context, group_id, heartbeat).await {
        Ok(GroupResponse::ConsumerHeartbeat(response)) => response,
        Ok(_) => Err(ApiError::bare(KafkaError::UnknownServerError)),
        Err(error) => Err(ApiError::bare(error)),
    }
}

/// Returns why a pattern is invalid, if it is. It is compiled on the blocking pool, because a malicious pattern can be
/// slow.
async fn fault_of(context: &RequestContext, regex: String) -> Result<Option<&'static str>, ApiError> {
    let busy = || ApiError::bare(KafkaError::CoordinatorLoadInProgress);
    let _turn = context.node().groups.turn_to_match().await.ok_or_else(busy)?;
    tokio::task::spawn_blocking(move || re2::full_topic_match(&regex).err()).await.map_err(|_| busy())
}

/// Resolves the patterns to topics. If that fails, a later heartbeat tries again.
async fn match_patterns(mut context: RequestContext, group_id: String, patterns: Vec<String>) {
    // The client id is a slice of the frame, which the task must not pin.
    context.header.client_id = None;
    let node = Arc::clone(context.node());
    let Some(turn) = node.groups.turn_to_match().await else { return };
    let matching = tokio::task::spawn_blocking(move || {
        let image = context.node().metadata.latest();
        let matched = |pattern: String| {
            let regex = re2::full_topic_match(&pattern).ok();
            let names = image
                .topics()
                .map(|topic| &*topic.name)
                .filter(|name| regex.as_ref().is_some_and(|it| it.is_match(name)));
            let names = names.filter(|name| context.may(Operation::Describe, Resource::Topic(name)));
            (pattern, names.map(str::to_owned).collect())
        };
        ResolvedRegexes {
            group_id,
            metadata_offset: image.last_offset(),
            topics: patterns.into_iter().map(matched).collect(),
        }
    });
    if let Ok(matches) = matching.await {
        node.groups.on_regexes_resolved(matches);
    }
    drop(turn);
}
