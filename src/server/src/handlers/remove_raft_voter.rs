//! RemoveRaftVoter (key 81), version 0: a controller that is to leave the quorum (KIP-853).
//!
//! Behaviour
//! - The last voter cannot be removed, nor one that is not there: VOTER_NOT_FOUND. The voters of a static quorum are in its
//!   configuration: UNSUPPORTED_VERSION.
//! - The response is sent once a majority of the other voters know of it, so that they no longer depend on the removed
//!   voter. A leader that is removed leads until then.
//! - A broker forwards it to the leader; a controller that does not lead returns NOT_LEADER_OR_FOLLOWER.

use super::{Forwarding, RequestContext, change_voters, text, typed_api};
use crate::quorum::handle::CHANGE_VOTERS_TIMEOUT_MS;
use ottla_controller::voters::RemoveVoter;
use ottla_controller::wire::VoterRequest;
use ottla_protocol::messages::{RemoveRaftVoterRequest, RemoveRaftVoterResponse};

typed_api!("RemoveRaftVoter", 0..=0, RemoveRaftVoterRequest, handle, Forwarding::Within(CHANGE_VOTERS_TIMEOUT_MS); Alter Cluster else remove_raft_voter);

async fn handle(context: RequestContext, request: RemoveRaftVoterRequest) -> RemoveRaftVoterResponse {
    let asked = RemoveVoter {
        cluster_id: request.cluster_id.map(|id| id.to_string()),
        voter_id: request.voter_id,
        directory_id: request.voter_directory_id,
    };
    let error = change_voters(&context, VoterRequest::Remove(asked)).await;
    RemoveRaftVoterResponse::default().with_error_code(error.error.code()).with_error_message(error.message.map(text))
}
