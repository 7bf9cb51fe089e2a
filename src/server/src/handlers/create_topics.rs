//! CreateTopics (key 19), versions 2–7.
//!
//! Behaviour
//! - Decided by the controller (`ottla_controller::topics`); the response waits until this node leads its new
//!   partitions, so that a client can produce at once.
//! Versions
//! - 4: −1 means the broker's defaults. 5: counts and effective configurations in the response. 7: topic id.

use super::mutations::Mutations;
use super::{
    Forwarding, RequestContext, extra_settings, failure_of, rejections, take_denied, text, topic_name, typed_api,
};
use crate::dispatch::{peek, rejected};
use crate::node::configs::topic_entries;
use crate::testing::state::faults::FaultTarget;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::ids::CLUSTER_METADATA_TOPIC;
use ottla_controller::duplicates;
use ottla_metadata::acl::{Operation, Resource};
use ottla_metadata::requests::{CreatableTopic, CreateTopics, Request, Response};
use ottla_protocol::messages::create_topics_response::{CreatableTopicConfigs, CreatableTopicResult};
use ottla_protocol::messages::{CreateTopicsRequest, CreateTopicsResponse};
use std::collections::BTreeMap;

typed_api!("CreateTopics", 2..=7, CreateTopicsRequest, handle, FORWARDING; Create Cluster, Create Topic, DescribeConfigs Topic);

const FORWARDING: Forwarding = Forwarding::PerRequest {
    timeout_ms: |context, body| Some(peek::<CreateTopicsRequest>(context, body)?.timeout_ms),
    reject: |context, body, error| rejected(context, body, |request| rejections::create_topics(&request, &error)),
};

/// From this version on clients are told that they exceed their quota.
const STRICT_SINCE: i16 = 6;

async fn handle(context: RequestContext, request: CreateTopicsRequest) -> CreateTopicsResponse {
    let version = context.version();
    let node = context.node();
    let overrides = request.topics.iter().map(|t| {
        let set = t.configs.iter().filter_map(|c| Some((c.name.to_string(), c.value.as_ref()?.to_string())));
        (t.name.to_string(), set.collect())
    });
    let overrides: BTreeMap<String, BTreeMap<String, String>> = overrides.collect();
    let topics = request.topics.iter().map(|t| CreatableTopic {
        name: t.name.to_string(),
        num_partitions: t.num_partitions,
        replication_factor: t.replication_factor,
        assignments: t
            .assignments
            .iter()
            .map(|a| (a.partition_index, a.broker_ids.iter().map(|b| b.0).collect()))
            .collect(),
        configs: t.configs.iter().map(|c| (c.name.to_string(), c.value.as_ref().map(|v| v.to_string()))).collect(),
    });
    let mut asked = CreateTopics { topics: topics.collect(), validate_only: request.validate_only };
    let mut response = CreateTopicsResponse::default();
    let rejected = take_rejected_names(&request, &mut asked.topics);
    let may_create_all = context.may(Operation::Create, Resource::Cluster);
    let denied = take_denied(&mut asked.topics, |topic| match topic.name.as_str() {
        name if may_create_all => context.injected(FaultTarget::Resource(Resource::Topic(name))),
        name => context.authorize(Operation::Create, Resource::Topic(name)),
    });
    let invalid = take_with_extra_settings(&context, &mut asked.topics);
    let mut throttled = Vec::new();
    if let Some(mut quota) = Mutations::of(&context, STRICT_SINCE) {
        let validated = CreateTopics { validate_only: true, ..asked.clone() };
        if let Ok(Response::CreateTopics(results)) =
            node.controller.request(Request::CreateTopics(validated), request.timeout_ms).await
        {
            for valid in results.into_iter().filter(|r| !r.error.is_failure()) {
                if let Err(error) = quota.record(usize::try_from(valid.num_partitions).unwrap_or(0)) {
                    asked.topics.retain(|t| t.name != valid.name);
                    throttled.push(result(&valid.name, &error));
                }
            }
        }
        response.throttle_time_ms = quota.throttle();
    }
    let results = match context.decide(Request::CreateTopics(asked), request.timeout_ms).await {
        Ok(Response::CreateTopics(results)) => results,
        other => return rejections::create_topics(&request, &failure_of(other)),
    };
    let image = node.metadata.image();
    let decided = results.into_iter().map(|r| {
        let ok = !r.error.is_failure();
        let mut out = result(&r.name, &r.error);
        if version >= 7 && ok {
            out.topic_id = r.topic_id;
        }
        if version >= 5 && ok && !context.may(Operation::DescribeConfigs, Resource::Topic(&r.name)) {
            out.topic_config_error_code = KafkaError::TopicAuthorizationFailed.code();
        } else if version >= 5 {
            out.num_partitions = r.num_partitions;
            out.replication_factor = r.replication_factor;
            let none = BTreeMap::new();
            let entries = ok.then(|| topic_entries(&node.config, &image, overrides.get(&r.name).unwrap_or(&none)));
            let configs = entries.into_iter().flatten().map(|entry| {
                CreatableTopicConfigs::default()
                    .with_name(text(entry.name))
                    .with_value(entry.value.map(text))
                    .with_read_only(entry.read_only)
                    .with_config_source(entry.source as i8)
                    .with_is_sensitive(entry.sensitive)
            });
            out.configs = Some(configs.collect());
        }
        out
    });
    let denied =
        denied.iter().map(|(topic, error)| result(&topic.name, &ApiError::new(*error, "Authorization failed.")));
    response.with_topics(decided.chain(throttled).chain(rejected).chain(invalid).chain(denied).collect())
}

/// Removes duplicate names and the metadata topic, and returns one result for each name. Kafka rejects them before it
/// checks permissions, so they are never authorized, and must not reach the controller.
fn take_rejected_names(request: &CreateTopicsRequest, topics: &mut Vec<CreatableTopic>) -> Vec<CreatableTopicResult> {
    let invalid = |name: &str, message: &str| result(name, &ApiError::new(KafkaError::InvalidRequest, message));
    let repeated = duplicates(request.topics.iter().map(|topic| topic.name.as_str()));
    topics.retain(|topic| !repeated.contains(topic.name.as_str()));
    let prohibited = topics
        .extract_if(.., |topic| topic.name == CLUSTER_METADATA_TOPIC)
        .map(|topic| invalid(&topic.name, &format!("Creation of internal topic {} is prohibited.", topic.name)));
    repeated.iter().map(|name| invalid(name, "Duplicate topic name.")).chain(prohibited).collect()
}

/// Removes the topics with settings that Kafka does not have, and returns their results. An existing topic stays, because
/// TOPIC_ALREADY_EXISTS takes precedence.
fn take_with_extra_settings(context: &RequestContext, topics: &mut Vec<CreatableTopic>) -> Vec<CreatableTopicResult> {
    let node = context.node();
    let mut results = Vec::new();
    topics.retain(|topic| match extra_settings::check(context, topic.configs.iter().map(|(name, _)| name.as_str())) {
        Err(error) if node.metadata.image().topic(&topic.name).is_none() => {
            results.push(result(&topic.name, &error));
            false
        }
        _ => true,
    });
    results
}

fn result(name: &str, error: &ApiError) -> CreatableTopicResult {
    CreatableTopicResult::default()
        .with_name(topic_name(name))
        .with_error_code(error.error.code())
        .with_error_message(error.message.clone().map(text))
        .with_num_partitions(-1)
        .with_replication_factor(-1)
}
