//! CreatePartitions (key 37), versions 0–3.
//!
//! Behaviour
//! - Decided by the controller; the response waits until this node leads its new partitions.

use super::mutations::Mutations;
use super::{Forwarding, RequestContext, failure_of, rejections, take_denied, text, topic_name, typed_api};
use crate::dispatch::{peek, rejected};
use ottla_base::errors::{ApiError, KafkaError};
use ottla_controller::duplicates;
use ottla_metadata::acl::{Operation, Resource};
use ottla_metadata::requests::{CreatePartitions, CreatePartitionsTopic, Request, Response};
use ottla_protocol::messages::create_partitions_response::CreatePartitionsTopicResult;
use ottla_protocol::messages::{CreatePartitionsRequest, CreatePartitionsResponse};

typed_api!("CreatePartitions", 0..=3, CreatePartitionsRequest, handle, FORWARDING; Alter Topic);

const FORWARDING: Forwarding = Forwarding::PerRequest {
    timeout_ms: |context, body| Some(peek::<CreatePartitionsRequest>(context, body)?.timeout_ms),
    reject: |context, body, error| {
        rejected(context, body, |request| rejections::create_partitions(request, error.error.code()))
    },
};

/// From this version on clients are told that they exceed their quota.
const STRICT_SINCE: i16 = 3;

async fn handle(context: RequestContext, request: CreatePartitionsRequest) -> CreatePartitionsResponse {
    let topics = request.topics.iter().map(|t| CreatePartitionsTopic {
        name: t.name.to_string(),
        count: t.count,
        assignments: t
            .assignments
            .as_ref()
            .map(|a| a.iter().map(|a| a.broker_ids.iter().map(|b| b.0).collect()).collect()),
    });
    let mut asked = CreatePartitions { topics: topics.collect(), validate_only: request.validate_only };
    let node = context.node();
    let mut response = CreatePartitionsResponse::default();
    // Kafka rejects duplicates before it checks permissions, so they must not reach the controller.
    let repeated = duplicates(request.topics.iter().map(|topic| topic.name.as_str()));
    asked.topics.retain(|topic| !repeated.contains(topic.name.as_str()));
    let denied =
        take_denied(&mut asked.topics, |topic| context.authorize(Operation::Alter, Resource::Topic(&topic.name)));
    let mut rejected: Vec<_> = denied.into_iter().map(|(topic, error)| (topic.name, ApiError::bare(error))).collect();
    if let Some(mut quota) = Mutations::of(&context, STRICT_SINCE) {
        let validated = CreatePartitions { validate_only: true, ..asked.clone() };
        if let Ok(Response::CreatePartitions(results)) =
            node.controller.request(Request::CreatePartitions(validated), request.timeout_ms).await
        {
            let image = node.metadata.image();
            for (name, _) in results.into_iter().filter(|(_, error)| !error.is_failure()) {
                let before = image.topic(&name).map_or(0, |t| t.partitions.len());
                let after = asked.topics.iter().find(|t| t.name == name).map_or(0, |t| t.count);
                if let Err(error) = quota.record(usize::try_from(after).unwrap_or(0).saturating_sub(before)) {
                    asked.topics.retain(|t| t.name != name);
                    rejected.push((name, error));
                }
            }
        }
        response.throttle_time_ms = quota.throttle();
    }
    let results = match context.decide(Request::CreatePartitions(asked), request.timeout_ms).await {
        Ok(Response::CreatePartitions(results)) => {
            let duplicate = ApiError::new(KafkaError::InvalidRequest, "Duplicate topic name.");
            repeated.iter().map(|name| (name.to_string(), duplicate.clone())).chain(results).collect::<Vec<_>>()
        }
        other => {
            let error = failure_of(other);
            rejected.clear();
            request.topics.iter().map(|t| (t.name.to_string(), error.clone())).collect()
        }
    };
    let results = results.into_iter().chain(rejected).map(|(name, error)| {
        CreatePartitionsTopicResult::default()
            .with_name(topic_name(name))
            .with_error_code(error.error.code())
            .with_error_message(error.message.map(text))
    });
    response.with_results(results.collect())
}
