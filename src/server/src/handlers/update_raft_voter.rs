//! UpdateRaftVoter (key 82), version 0, on listeners of controllers: a voter reports where it listens and which levels
//! of `kraft.version` it supports (KIP-853).
//!
//! Behaviour
//! - Requests are rejected as by Kafka's controller. A leader does not update itself: INVALID_REQUEST, where Kafka's
//!   process ends.
//! - The response names the leader, at its endpoint for the listener that was asked. It does not wait until the change
//!   is committed.
//! - A static quorum does not record the update, because the controller registrations have the same information.

use super::{RequestContext, text, typed_api};
use ottla_base::errors::KafkaError;
use ottla_controller::voters::UpdateVoter;
use ottla_protocol::messages::update_raft_voter_response::CurrentLeader;
use ottla_protocol::messages::{BrokerId, UpdateRaftVoterRequest, UpdateRaftVoterResponse};

typed_api!("UpdateRaftVoter", 0..=0, UpdateRaftVoterRequest, handle; ClusterAction Cluster else update_raft_voter);

async fn handle(context: RequestContext, request: UpdateRaftVoterRequest) -> UpdateRaftVoterResponse {
    let range = &request.k_raft_version_feature;
    let asked = UpdateVoter {
        cluster_id: request.cluster_id.as_ref().map(|id| id.to_string()),
        leader_epoch: request.current_leader_epoch,
        voter_id: request.voter_id,
        directory_id: request.voter_directory_id,
        endpoints: request.listeners.iter().map(|l| (l.name.to_string(), l.host.to_string(), l.port)).collect(),
        kraft_versions: (range.min_supported_version, range.max_supported_version),
    };
    let mut response = UpdateRaftVoterResponse::default();
    let mut leader = CurrentLeader::default().with_leader_id(BrokerId(-1)).with_leader_epoch(-1);
    let own = context.node().controller.own().map(|own| own.inbox.clone());
    let updated = match own {
        Some(controller) => controller.update_voter(asked).await,
        None => None,
    };
    match updated {
        Some((result, known)) => {
            response.error_code = result.err().unwrap_or(KafkaError::None).code();
            leader.leader_id = BrokerId(known.id);
            leader.leader_epoch = known.epoch;
            if let Some((_, host, port)) =
                known.endpoints.into_iter().find(|(name, ..)| **name == *context.connection.listener)
            {
                leader.host = text(host);
                leader.port = i32::from(port);
            }
        }
        None => response.error_code = KafkaError::NotLeaderOrFollower.code(),
    }
    response.with_current_leader(leader)
}
