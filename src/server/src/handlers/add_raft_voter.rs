//! AddRaftVoter (key 80), versions 0–1: a controller that is to join the quorum (KIP-853).
//!
//! Behaviour
//! - The controller rejects the same requests as Kafka's, with the same messages. Otherwise the new voter is asked for
//!   the levels of `kraft.version` that it supports, at its endpoint for the first of `controller.listener.names`.
//! - A voter must have caught up with the metadata log before it is added, which it follows from its start; else
//!   REQUEST_TIMED_OUT.
//! - A broker forwards it to the leader; a controller that does not lead returns NOT_LEADER_OR_FOLLOWER.
//! Versions
//! - 1: whether to respond before the change is committed.

use super::{Forwarding, RequestContext, change_voters, text, typed_api};
use crate::quorum::handle::CHANGE_VOTERS_TIMEOUT_MS;
use ottla_controller::voters::AddVoter;
use ottla_controller::wire::VoterRequest;
use ottla_protocol::messages::{AddRaftVoterRequest, AddRaftVoterResponse};

typed_api!("AddRaftVoter", 0..=1, AddRaftVoterRequest, handle, Forwarding::Within(CHANGE_VOTERS_TIMEOUT_MS); Alter Cluster else add_raft_voter);

async fn handle(context: RequestContext, request: AddRaftVoterRequest) -> AddRaftVoterResponse {
    let asked = AddVoter {
        cluster_id: request.cluster_id.map(|id| id.to_string()),
        voter_id: request.voter_id,
        directory_id: request.voter_directory_id,
        endpoints: request.listeners.iter().map(|l| (l.name.to_string(), l.host.to_string(), l.port)).collect(),
        ack_when_committed: request.ack_when_committed,
    };
    let error = change_voters(&context, VoterRequest::Add(asked)).await;
    AddRaftVoterResponse::default().with_error_code(error.error.code()).with_error_message(error.message.map(text))
}
