//! Requests and responses of share groups, free of wire versions.

use crate::group::Requester;
use crate::group::modern::{LEAVE_GROUP_MEMBER_EPOCH, Partitions, TopicPartitions, is_blank};
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::ids::Uuid;

/// An operation on one share group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Request {
    pub group_id: String,
    pub operation: Operation,
}

/// An operation on a share group. Work that involves the share coordinator takes two operations: one before the call,
/// and one after.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Operation {
    /// ShareGroupHeartbeat. Returns [`OperationResult::Heartbeat`].
    Heartbeat(Heartbeat),
    /// The start offsets of these partitions, which exist, are about to be set. Returns
    /// [`OperationResult::StateEpoch`].
    Alter(Partitions),
    /// The share coordinator has initialized these partitions.
    Initialized(Partitions),
    /// The share coordinator has failed to initialize some or all of these partitions. The next heartbeat asks again.
    NotInitialized(Partitions),
    /// The states of these topics, or of all, are about to be deleted. Returns [`OperationResult::ToDelete`].
    Delete(Option<Vec<Uuid>>),
    /// The share coordinator has deleted the states of these topics.
    Deleted(Vec<Uuid>),
}

/// ShareGroupHeartbeat. `None` means "as before".
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Heartbeat {
    pub sender: Requester,
    pub member_id: String,
    /// The member epoch is 0 to join, and −1 to leave.
    pub member_epoch: i32,
    pub rack_id: Option<String>,
    pub topic_names: Option<Vec<String>>,
}

impl Request {
    /// The error for a request that is invalid whatever groups exist.
    pub(crate) fn rejection(&self) -> Option<ApiError> {
        let Operation::Heartbeat(heartbeat) = &self.operation else { return None };
        let text = match heartbeat.member_epoch {
            _ if is_blank(&heartbeat.member_id) => "MemberId can't be empty.",
            _ if is_blank(&self.group_id) => "GroupId can't be empty.",
            _ if heartbeat.rack_id.as_deref().is_some_and(is_blank) => "RackId can't be empty.",
            0 if heartbeat.topic_names.as_ref().is_none_or(Vec::is_empty) => {
                "SubscribedTopicNames must be set in first request."
            }
            epoch if epoch < LEAVE_GROUP_MEMBER_EPOCH => "MemberEpoch is invalid.",
            _ => return None,
        };
        Some(ApiError::new(KafkaError::InvalidRequest, text))
    }
}

/// The result of a [`Request`] that was accepted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OperationResult {
    Heartbeat(HeartbeatResult),
    /// The state epoch to send to the share coordinator.
    StateEpoch(i32),
    /// The partitions whose states are to be deleted; `None` if the group has never had a state.
    ToDelete(Option<Partitions>),
    Done,
}

/// The response to a [`Heartbeat`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HeartbeatResult {
    pub member_id: String,
    pub member_epoch: i32,
    pub heartbeat_interval_ms: i32,
    /// The member's assignment, if it has changed or the member may have missed it.
    pub assignment: Option<TopicPartitions>,
    /// The partitions that the share coordinator is to initialize. The result comes as [`Operation::Initialized`] or
    /// [`Operation::NotInitialized`].
    pub to_initialize: Vec<Start>,
    pub state_epoch: i32,
    /// Whether to ask the share coordinator if it still has the states of the group's initialized partitions.
    pub checks_states: bool,
}

/// Where a group begins in a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Start {
    pub topic_id: Uuid,
    pub partition: i32,
    /// The start offset; −1 leaves it to `share.auto.offset.reset` at the first fetch.
    pub offset: i64,
}

impl Start {
    pub fn partitions(starts: &[Start]) -> Partitions {
        Partitions::of(&mut starts.iter().map(|start| (start.topic_id, start.partition)))
    }
}
