//! AlterPartitionReassignments (key 45), versions 0–1.
//!
//! Behaviour
//! - Decided by the controller; the response waits until this node has applied it.
//! Versions
//! - 1: whether the replication factor may change (KIP-860).

use super::{Forwarding, RequestContext, failure_of, rejections, text, topic_name, typed_api};
use crate::dispatch::{peek, rejected};
use ottla_metadata::requests::{AlterPartitionReassignments, Request, Response};
use ottla_protocol::messages::alter_partition_reassignments_response::{
    ReassignablePartitionResponse, ReassignableTopicResponse,
};
use ottla_protocol::messages::{AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse};

typed_api!("AlterPartitionReassignments", 0..=1, AlterPartitionReassignmentsRequest, handle, FORWARDING; Alter Cluster else alter_partition_reassignments);

const FORWARDING: Forwarding = Forwarding::PerRequest {
    timeout_ms: |context, body| Some(peek::<AlterPartitionReassignmentsRequest>(context, body)?.timeout_ms),
    reject: |context, body, error| {
        rejected(context, body, |request| rejections::alter_partition_reassignments(context, request, error))
    },
};

async fn handle(
    context: RequestContext,
    request: AlterPartitionReassignmentsRequest,
) -> AlterPartitionReassignmentsResponse {
    let may_change_factor = request.allow_replication_factor_change;
    let ids = |replicas: Vec<ottla_protocol::messages::BrokerId>| replicas.into_iter().map(|b| b.0).collect();
    let is_for_nothing = request.topics.is_empty();
    let topics = request.topics.into_iter().map(|t| {
        let partitions = t.partitions.into_iter().map(|p| (p.partition_index, p.replicas.map(ids)));
        (t.name.to_string(), partitions.collect())
    });
    let asked =
        AlterPartitionReassignments { topics: topics.collect(), allow_replication_factor_change: may_change_factor };
    let asked = Request::AlterPartitionReassignments(asked);
    let mut response = AlterPartitionReassignmentsResponse::default();
    // Kafka's controller skips an empty request, so its error message stays empty rather than null.
    response.error_message = is_for_nothing.then(|| text(""));
    response.allow_replication_factor_change = may_change_factor;
    let results = match context.decide(asked, request.timeout_ms).await {
        Ok(Response::AlterPartitionReassignments(results)) => results,
        other => {
            let error = failure_of(other);
            response.error_code = error.error.code();
            return response.with_error_message(error.message.map(text));
        }
    };
    let responses = results.into_iter().map(|(name, partitions)| {
        let partitions = partitions.into_iter().map(|(index, error)| {
            ReassignablePartitionResponse::default()
                .with_partition_index(index)
                .with_error_code(error.error.code())
                .with_error_message(error.message.map(text))
        });
        ReassignableTopicResponse::default().with_name(topic_name(name)).with_partitions(partitions.collect())
    });
    response.with_responses(responses.collect())
}
