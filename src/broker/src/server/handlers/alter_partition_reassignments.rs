//! AlterPartitionReassignments (key 45), versions 0–1.
//!
//! Behaviour
//! - Decided by the controller; the answer waits until this node has applied it.
//! Versions
//! - 1: whether the replication factor may change (KIP-860).

use super::refusals;
use super::{text, topic_name, typed_api};
use crate::server::context::{Forwarding, RequestContext};
use crate::server::dispatch::{peek, refused};
use ottla_base::errors::{ApiError, KafkaError};
use ottla_metadata::requests::{AlterPartitionReassignments, Request, Response};
use ottla_protocol::messages::alter_partition_reassignments_response::{
    ReassignablePartitionResponse, ReassignableTopicResponse,
};
use ottla_protocol::messages::{AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse};

typed_api!("AlterPartitionReassignments", 0..=1, AlterPartitionReassignmentsRequest, handle, FORWARDING; Alter Cluster else alter_partition_reassignments);

const FORWARDING: Forwarding = Forwarding::PerRequest {
    timeout_ms: |context, body| Some(peek::<AlterPartitionReassignmentsRequest>(context, body)?.timeout_ms),
    refuse: |context, body, error| {
        refused(context, body, |request| refusals::alter_partition_reassignments(context, request, error))
    },
};

async fn handle(
    context: RequestContext,
    request: AlterPartitionReassignmentsRequest,
) -> AlterPartitionReassignmentsResponse {
    let may_change_factor = request.allow_replication_factor_change;
    let ids = |replicas: Vec<ottla_protocol::messages::BrokerId>| replicas.into_iter().map(|b| b.0).collect();
    let is_for_nothing = request.topics.is_empty();
    let asked = AlterPartitionReassignments {
        topics: request
            .topics
            .into_iter()
            .map(|t| {
                let partitions = t.partitions.into_iter().map(|p| (p.partition_index, p.replicas.map(ids)));
                (t.name.to_string(), partitions.collect())
            })
            .collect(),
        allow_replication_factor_change: may_change_factor,
    };
    let asked = Request::AlterPartitionReassignments(asked);
    let mut response = AlterPartitionReassignmentsResponse::default();
    // Kafka's controller does not look at a request for nothing, and leaves the text as it was: empty, not null.
    response.error_message = is_for_nothing.then(|| text(""));
    response.allow_replication_factor_change = may_change_factor;
    let results = match context.node().controller.request_and_apply(asked, request.timeout_ms).await {
        Ok(Response::AlterPartitionReassignments(results)) => results,
        other => {
            let error = other.err().unwrap_or(ApiError::bare(KafkaError::UnknownServerError));
            response.error_code = error.error.code();
            response.error_message = error.message.map(text);
            return response;
        }
    };
    response.responses = results
        .into_iter()
        .map(|(name, partitions)| {
            let mut out = ReassignableTopicResponse::default();
            out.name = topic_name(name);
            out.partitions = partitions
                .into_iter()
                .map(|(index, error)| {
                    let mut out = ReassignablePartitionResponse::default();
                    out.partition_index = index;
                    out.error_code = error.error.code();
                    out.error_message = error.message.map(text);
                    out
                })
                .collect();
            out
        })
        .collect();
    response
}
