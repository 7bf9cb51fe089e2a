//! Removes a member from its group as if its session had expired, for tests.
//!
//! The coordinator gets the request with which the member would leave for good. The member itself learns of it from
//! UNKNOWN_MEMBER_ID at its next heartbeat or commit, gives up its partitions, and joins again.

use crate::node::Node;
use crate::share::partitions::close_session;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_coordinator::group::api::{LeaveGroupRequest, LeavingMember};
use ottla_coordinator::group::modern::LEAVE_GROUP_MEMBER_EPOCH;
use ottla_coordinator::group::share::api as share;
use ottla_coordinator::group::streams::api as streams;
use ottla_coordinator::group::{GroupRequest, GroupResponse, GroupType, Requester};
use ottla_replication::share_partition::sessions::MemberKey;
use std::sync::Arc;

/// Removes a member from a group that this node coordinates. Returns false if the group has no such member.
///
/// A member of a share group also loses the records that it has acquired on this node. On other nodes it keeps them
/// until [`release_records`] is called there, or their locks expire.
pub async fn evict(node: &Arc<Node>, group: &str, member_id: &str) -> Result<bool, KafkaError> {
    let Some(kind) = node.groups.type_of(group).await?.filter(|_| !member_id.is_empty()) else { return Ok(false) };
    let error_of = |failure: Option<ApiError>| failure.map_or(KafkaError::None, |it| it.error);
    let error = match node.groups.request(group, leave_request(kind, group.to_owned(), member_id.to_owned())).await? {
        GroupResponse::LeaveGroup(left) => left.members.first().map_or(left.error, |member| member.error),
        GroupResponse::StreamsHeartbeat(result) => error_of(result.err()),
        GroupResponse::Share(result) => error_of(result.err()),
        _ => KafkaError::UnknownServerError,
    };
    match error {
        KafkaError::None => {}
        KafkaError::UnknownMemberId | KafkaError::GroupIdNotFound => return Ok(false),
        error => return Err(error),
    }
    node.testing
        .observer
        .iter()
        .for_each(|observer| observer.note_eviction(group, member_id, node.clock.now().wall_ms));
    if kind == GroupType::Share {
        release_records(node, group, member_id);
    }
    Ok(true)
}

/// Ends the share session of a member on this node, so that the records that it has acquired are delivered again.
pub fn release_records(node: &Arc<Node>, group: &str, member_id: &str) {
    close_session(node, &MemberKey { group_id: group.into(), member_id: member_id.into() });
}

fn leave_request(kind: GroupType, group_id: String, member_id: String) -> GroupRequest {
    let member_epoch = LEAVE_GROUP_MEMBER_EPOCH;
    match kind {
        // LeaveGroup removes any member of a consumer group, whichever protocol it uses.
        GroupType::Classic | GroupType::Consumer => {
            let member = LeavingMember { member_id, group_instance_id: None, reason: Some("evicted by a test".into()) };
            GroupRequest::LeaveGroup(LeaveGroupRequest { group_id, members: vec![member] })
        }
        GroupType::Streams => {
            let heartbeat = streams::Heartbeat { group_id, member_id, member_epoch, ..Default::default() };
            GroupRequest::StreamsHeartbeat(Requester::default(), Box::new(heartbeat))
        }
        GroupType::Share => {
            let heartbeat = share::Heartbeat { member_id, member_epoch, ..Default::default() };
            let operation = share::Operation::Heartbeat(heartbeat);
            GroupRequest::Share(Box::new(share::Request { group_id, operation }))
        }
    }
}
