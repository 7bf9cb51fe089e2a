//! ElectLeaders (key 43), versions 0–2.
//!
//! Behaviour
//! - Decided by the controller; the response waits until this node has applied it.
//! - A request without a partition list covers all partitions, and its response omits those that need no election.
//! Versions
//! - 0 knows preferred elections only. 1: unclean elections, top-level error.

use super::{Forwarding, RequestContext, failure_of, rejections, text, topic_name, typed_api};
use crate::dispatch::{peek, rejected};
use ottla_metadata::requests::{ElectLeaders, Request, Response};
use ottla_protocol::messages::elect_leaders_response::{PartitionResult, ReplicaElectionResult};
use ottla_protocol::messages::{ElectLeadersRequest, ElectLeadersResponse};

typed_api!("ElectLeaders", 0..=2, ElectLeadersRequest, handle, FORWARDING; Alter Cluster else elect_leaders);

const FORWARDING: Forwarding = Forwarding::PerRequest {
    timeout_ms: |context, body| Some(peek::<ElectLeadersRequest>(context, body)?.timeout_ms),
    reject: |context, body, error| {
        rejected(context, body, |request| rejections::elect_leaders(context, request, error))
    },
};

async fn handle(context: RequestContext, request: ElectLeadersRequest) -> ElectLeadersResponse {
    let topics = request.topic_partitions.as_ref();
    let topic_partitions = topics.map(|all| all.iter().map(|t| (t.topic.to_string(), t.partitions.clone())).collect());
    let asked = Request::ElectLeaders(ElectLeaders { election_type: request.election_type, topic_partitions });
    let results = match context.decide(asked, request.timeout_ms).await {
        Ok(Response::ElectLeaders(results)) => results,
        other => return rejections::elect_leaders(&context, request, failure_of(other)),
    };
    let replica_election_results = results.into_iter().map(|(topic, partitions)| {
        let partition_result = partitions.into_iter().map(|(index, error)| {
            PartitionResult::default()
                .with_partition_id(index)
                .with_error_code(error.error.code())
                .with_error_message(error.message.map(text))
        });
        ReplicaElectionResult::default().with_topic(topic_name(topic)).with_partition_result(partition_result.collect())
    });
    ElectLeadersResponse::default().with_replica_election_results(replica_election_results.collect())
}
