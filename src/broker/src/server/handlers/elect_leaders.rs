//! ElectLeaders (key 43), versions 0–2.
//!
//! Behaviour
//! - Decided by the controller; the answer waits until this node has applied it.
//! - Without partitions all are meant, and those that need no election are left out.
//! Versions
//! - 0 knows preferred elections only. 1: unclean elections, an error of the whole.

use super::refusals;
use super::{text, topic_name, typed_api};
use crate::server::context::{Forwarding, RequestContext};
use crate::server::dispatch::{peek, refused};
use ottla_base::errors::{ApiError, KafkaError};
use ottla_metadata::requests::{ElectLeaders, Request, Response};
use ottla_protocol::messages::elect_leaders_response::{PartitionResult, ReplicaElectionResult};
use ottla_protocol::messages::{ElectLeadersRequest, ElectLeadersResponse};

typed_api!("ElectLeaders", 0..=2, ElectLeadersRequest, handle, FORWARDING; Alter Cluster else elect_leaders);

const FORWARDING: Forwarding = Forwarding::PerRequest {
    timeout_ms: |context, body| Some(peek::<ElectLeadersRequest>(context, body)?.timeout_ms),
    refuse: |context, body, error| refused(context, body, |request| refusals::elect_leaders(context, request, error)),
};

async fn handle(context: RequestContext, request: ElectLeadersRequest) -> ElectLeadersResponse {
    let topic_partitions: Option<Vec<(String, Vec<i32>)>> = request
        .topic_partitions
        .map(|topics| topics.into_iter().map(|t| (t.topic.to_string(), t.partitions)).collect());
    let asked = ElectLeaders { election_type: request.election_type, topic_partitions: topic_partitions.clone() };
    let mut response = ElectLeadersResponse::default();
    let answer = context.node().controller.request_and_apply(Request::ElectLeaders(asked), request.timeout_ms).await;
    let results = match answer {
        Ok(Response::ElectLeaders(results)) => results,
        other => {
            let error = other.err().unwrap_or(ApiError::bare(KafkaError::UnknownServerError));
            if context.version() >= 1 {
                response.error_code = error.error.code();
            }
            let all = |(topic, partitions): (String, Vec<i32>)| {
                (topic, partitions.into_iter().map(|index| (index, error.clone())).collect())
            };
            topic_partitions.unwrap_or_default().into_iter().map(all).collect()
        }
    };
    response.replica_election_results = results
        .into_iter()
        .map(|(topic, partitions)| {
            let mut out = ReplicaElectionResult::default();
            out.topic = topic_name(topic);
            out.partition_result = partitions
                .into_iter()
                .map(|(index, error)| {
                    let mut out = PartitionResult::default();
                    out.partition_id = index;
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
