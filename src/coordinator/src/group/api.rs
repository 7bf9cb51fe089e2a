//! Requests and responses of the group coordinator, independent of API versions. The broker converts them from and to
//! the wire format.
//!
//! Plain data. Where a version changes what the coordinator does (not how it is written), the version is in
//! [`Requester`].

use super::config::GroupConfig;
use super::consumer::api as consumer;
use super::share::api as share;
use super::streams::api as streams;
use crate::entries::Marker;
use bytes::Bytes;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::ids::Uuid;
use ottla_storage::log::{Producer, TxnCheck};

/// `JoinGroupRequest.UNKNOWN_MEMBER_ID`: "I have none yet".
pub(crate) const UNKNOWN_MEMBER_ID: &str = "";
/// `OffsetFetchResponse.INVALID_OFFSET`: nothing is committed.
pub const INVALID_OFFSET: i64 = -1;
/// `OffsetCommitRequest.DEFAULT_RETENTION_TIME`: the broker's own retention.
pub const DEFAULT_RETENTION_TIME_MS: i64 = -1;

/// The sender of a request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Requester {
    pub api_version: i16,
    /// Client id; empty when the header had none, as Kafka does.
    pub client_id: String,
    /// The sender's address as Java prints it: `/127.0.0.1`.
    pub client_host: String,
}

/// One operation on a shard.
#[derive(Clone, Debug, PartialEq)]
pub enum GroupRequest {
    /// JoinGroup. The response may be sent much later.
    JoinGroup(Requester, JoinGroupRequest),
    /// SyncGroup. The response may be sent much later.
    SyncGroup(SyncGroupRequest),
    Heartbeat(HeartbeatRequest),
    LeaveGroup(LeaveGroupRequest),
    /// An operation on a share group.
    Share(Box<share::Request>),
    ConsumerHeartbeat(Requester, Box<consumer::Heartbeat>),
    /// The topics that match a consumer group's regular expressions. The broker sends this request after a heartbeat
    /// result has asked it to resolve the expressions.
    ResolvedRegexes(consumer::ResolvedRegexes),
    StreamsHeartbeat(Requester, Box<streams::Heartbeat>),
    OffsetCommit(Requester, OffsetCommitRequest),
    /// TxnOffsetCommit, with the same response as OffsetCommit. The offsets take effect once the transaction commits.
    TxnOffsetCommit(Requester, OffsetCommitRequest, Producer, TxnCheck),
    /// WriteTxnMarkers for this partition.
    CompleteTransaction(Marker),
    /// OffsetFetch that requires stable offsets (others are pure reads: `GroupCoordinator::offset_fetch`).
    OffsetFetchStable(OffsetFetchRequest),
    OffsetDelete(OffsetDeleteRequest),
    /// DeleteGroups, for the groups that this shard coordinates.
    DeleteGroups(Vec<String>),
    /// Topics are gone from the metadata image, so their offsets go too. Every shard gets this request, also without
    /// topics when a deletion note has changed.
    TopicsDeleted(Vec<DeletedTopic>),
    /// Triggers a rebalance of this group, for tests. Fails with UNKNOWN_MEMBER_ID if it has no members, and
    /// INCONSISTENT_GROUP_PROTOCOL if it is neither a classic nor a consumer group.
    Rebalance(String),
}

impl GroupRequest {
    /// The error response for a request that is invalid regardless of group state, so that it needs no shard
    /// (`GroupCoordinatorService`).
    pub fn rejection(&self, config: &GroupConfig) -> Option<GroupResponse> {
        let error = KafkaError::InvalidGroupId;
        match self {
            GroupRequest::JoinGroup(_, request) => {
                let session_timeouts = config.min_session_timeout_ms..=config.max_session_timeout_ms;
                let error = match request.group_id.is_empty() {
                    true => error,
                    false if !session_timeouts.contains(&request.session_timeout_ms) => {
                        KafkaError::InvalidSessionTimeout
                    }
                    false => return None,
                };
                Some(GroupResponse::JoinGroup(JoinGroupResponse::error(error, &request.member_id)))
            }
            GroupRequest::Share(request) => request.rejection().map(|error| GroupResponse::Share(Err(error))),
            GroupRequest::ConsumerHeartbeat(sender, request) => request
                .rejection(sender.api_version, &config.consumer)
                .map(|error| GroupResponse::ConsumerHeartbeat(Err(error))),
            GroupRequest::SyncGroup(request) if request.group_id.is_empty() => {
                Some(GroupResponse::SyncGroup(SyncGroupResponse::error(error)))
            }
            GroupRequest::StreamsHeartbeat(_, request) => {
                request.rejection().map(|error| GroupResponse::StreamsHeartbeat(Err(error)))
            }
            GroupRequest::Heartbeat(request) if request.group_id.is_empty() => Some(GroupResponse::Heartbeat(error)),
            GroupRequest::LeaveGroup(request) if request.group_id.is_empty() => {
                Some(GroupResponse::LeaveGroup(LeaveGroupResponse { error, members: Vec::new() }))
            }
            GroupRequest::OffsetDelete(request) if request.group_id.is_empty() => {
                Some(GroupResponse::OffsetDelete(OffsetDeleteResponse { error, topics: Vec::new() }))
            }
            _ => None,
        }
    }
}

/// The response to a [`GroupRequest`].
#[derive(Clone, Debug, PartialEq)]
pub enum GroupResponse {
    JoinGroup(JoinGroupResponse),
    SyncGroup(SyncGroupResponse),
    Heartbeat(KafkaError),
    LeaveGroup(LeaveGroupResponse),
    StreamsHeartbeat(Result<Box<streams::HeartbeatResult>, ApiError>),
    OffsetCommit(OffsetCommitResponse),
    OffsetFetch(OffsetFetchResponse),
    OffsetDelete(OffsetDeleteResponse),
    /// The result for each distinct group.
    DeleteGroups(Vec<(String, KafkaError)>),
    Share(Result<share::OperationResult, ApiError>),
    ConsumerHeartbeat(Result<consumer::HeartbeatResult, ApiError>),
    /// The response to TopicsDeleted and ResolvedRegexes.
    Done(KafkaError),
    /// The error is the log's own, not mapped for a client.
    CompleteTransaction(KafkaError),
}

/// An assignment protocol that a member supports.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct JoinGroupProtocol {
    /// The name of the protocol: `range`, `cooperative-sticky`, …
    pub name: String,
    /// The metadata is opaque to a classic group. For the protocol type `consumer` it is a subscription.
    pub metadata: Bytes,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct JoinGroupRequest {
    pub group_id: String,
    pub session_timeout_ms: i32,
    /// Version 0 has no rebalance timeout, and takes the session timeout.
    pub rebalance_timeout_ms: i32,
    /// The member id is empty in a member's first join.
    pub member_id: String,
    /// `group.instance.id` of a static member.
    pub group_instance_id: Option<String>,
    /// The protocol type: `consumer`, `connect`, …
    pub protocol_type: String,
    /// The member's protocols, in the order of its preference.
    pub protocols: Vec<JoinGroupProtocol>,
    /// The client's reason is only logged.
    pub reason: Option<String>,
}

/// A member as the leader sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct JoinGroupMember {
    pub member_id: String,
    pub group_instance_id: Option<String>,
    /// The member's metadata for the selected protocol.
    pub metadata: Bytes,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinGroupResponse {
    pub error: KafkaError,
    /// The generation is -1 with an error.
    pub generation_id: i32,
    /// The group's protocol type, from version 7.
    pub protocol_type: Option<String>,
    /// The selected protocol; versions before 7 write an empty string for `None`.
    pub protocol_name: Option<String>,
    /// Member id of the leader.
    pub leader: String,
    /// Whether the leader must skip computing the assignment, from version 9.
    pub skip_assignment: bool,
    /// The member id that the sender must use from now on.
    pub member_id: String,
    /// The members, which are returned only to the leader.
    pub members: Vec<JoinGroupMember>,
}

impl JoinGroupResponse {
    pub fn error(error: KafkaError, member_id: &str) -> JoinGroupResponse {
        JoinGroupResponse {
            error,
            generation_id: -1,
            protocol_type: None,
            protocol_name: None,
            leader: String::new(),
            skip_assignment: false,
            member_id: member_id.to_owned(),
            members: Vec::new(),
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SyncGroupRequest {
    pub group_id: String,
    pub generation_id: i32,
    pub member_id: String,
    pub group_instance_id: Option<String>,
    /// The protocol type is checked if the request has one (from version 5).
    pub protocol_type: Option<String>,
    /// The protocol name is checked if the request has one (from version 5).
    pub protocol_name: Option<String>,
    /// Only the leader sends assignments: (member id, assignment).
    pub assignments: Vec<(String, Bytes)>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SyncGroupResponse {
    pub error: KafkaError,
    pub protocol_type: Option<String>,
    pub protocol_name: Option<String>,
    pub assignment: Bytes,
}

impl SyncGroupResponse {
    pub fn error(error: KafkaError) -> SyncGroupResponse {
        SyncGroupResponse { error, protocol_type: None, protocol_name: None, assignment: Bytes::new() }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HeartbeatRequest {
    pub group_id: String,
    pub generation_id: i32,
    pub member_id: String,
    pub group_instance_id: Option<String>,
}

/// LeaveGroup. Versions before 3 are a batch of one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LeaveGroupRequest {
    pub group_id: String,
    pub members: Vec<LeavingMember>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LeavingMember {
    /// The member id is empty when an administrator removes a static member.
    pub member_id: String,
    pub group_instance_id: Option<String>,
    /// The client's reason is only logged.
    pub reason: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeaveGroupResponse {
    /// The top-level error.
    pub error: KafkaError,
    /// The results in the order of the request. Versions before 3 write the error of their only member at the top.
    pub members: Vec<LeftMember>,
}

/// The result for one member, named as the request named it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeftMember {
    pub member_id: String,
    pub group_instance_id: Option<String>,
    pub error: KafkaError,
}

/// OffsetCommit, for topics that exist and that the sender may read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OffsetCommitRequest {
    /// The group id may be empty.
    pub group_id: String,
    /// The generation or member epoch; -1 from outside a group.
    pub generation_id: i32,
    /// The member id is empty from outside a group.
    pub member_id: String,
    pub group_instance_id: Option<String>,
    /// The retention is [`DEFAULT_RETENTION_TIME_MS`] except in versions 2 to 4.
    pub retention_time_ms: i64,
    pub topics: Vec<OffsetCommitTopic>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OffsetCommitTopic {
    /// In version 10 the broker resolves the name from the id.
    pub name: String,
    /// Before version 10 the broker resolves the id from the name. It is stored with the offset, as in Kafka 4.3.
    pub topic_id: Uuid,
    pub partitions: Vec<OffsetCommitPartition>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OffsetCommitPartition {
    pub partition: i32,
    /// The next offset to be consumed.
    pub offset: i64,
    /// The leader epoch is -1 when unknown.
    pub leader_epoch: i32,
    /// The client's own text, bounded by `offset.metadata.max.bytes`.
    pub metadata: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OffsetCommitResponse {
    /// The topics in the order of the request.
    pub topics: Vec<TopicResult>,
}

/// A topic with a result for each partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicResult {
    pub name: String,
    pub topic_id: Uuid,
    /// (partition, result).
    pub partitions: Vec<(i32, KafkaError)>,
}

/// OffsetFetch of one group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OffsetFetchRequest {
    /// The group id may be empty.
    pub group_id: String,
    /// The member id, from version 9.
    pub member_id: Option<String>,
    /// The member epoch, from version 9; -1 otherwise.
    pub member_epoch: i32,
    /// The topics to fetch; `None` asks for all that the group has committed.
    pub topics: Option<Vec<OffsetFetchTopic>>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OffsetFetchTopic {
    /// In version 10 the broker resolves the name from the id.
    pub name: String,
    /// Before version 10 the broker resolves the id from the name. The id of a missing topic is zero, which matches
    /// whatever was committed under the name.
    pub topic_id: Uuid,
    pub partitions: Vec<i32>,
}

/// The OffsetFetch response for one group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OffsetFetchResponse {
    pub group_id: String,
    /// The group-level error. With an error, `topics` is empty.
    pub error: KafkaError,
    /// The topics in the order of the request. If all were asked for they are sorted by name, and a recreated topic
    /// with offsets from before appears once for each id.
    pub topics: Vec<FetchedTopic>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FetchedTopic {
    pub name: String,
    /// The id in the request; if all topics were asked for, the id that the offsets were committed with.
    pub topic_id: Uuid,
    pub partitions: Vec<FetchedOffset>,
}

/// A committed offset, or its absence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FetchedOffset {
    pub partition: i32,
    /// The offset is [`INVALID_OFFSET`] when nothing is committed.
    pub offset: i64,
    /// The leader epoch is -1 when unknown.
    pub leader_epoch: i32,
    /// The metadata is empty when nothing is committed.
    pub metadata: String,
    pub error: KafkaError,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OffsetDeleteRequest {
    pub group_id: String,
    /// (topic, partitions).
    pub topics: Vec<(String, Vec<i32>)>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OffsetDeleteResponse {
    /// The top-level error. With an error, `topics` is empty.
    pub error: KafkaError,
    /// (topic, [(partition, result)]).
    pub topics: Vec<(String, Vec<(i32, KafkaError)>)>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeletedTopic {
    pub name: String,
    pub topic_id: Uuid,
}

/// A group in ListGroups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedGroup {
    pub group_id: String,
    /// The protocol type: `consumer` and the like; empty for a simple group.
    pub protocol_type: String,
    /// The name of the group's [`GroupState`](super::GroupState).
    pub group_state: &'static str,
    /// The name of the group's [`GroupType`](super::GroupType).
    pub group_type: &'static str,
}

/// A group in DescribeGroups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedGroup {
    /// A missing group has GROUP_ID_NOT_FOUND from version 6 on, and no error before.
    pub error: KafkaError,
    /// The message is written from version 6 on.
    pub error_message: Option<String>,
    /// The name of the group's state; `Dead` for a missing group.
    pub group_state: &'static str,
    /// The protocol type is empty when unknown.
    pub protocol_type: String,
    /// The selected protocol of a stable group, else empty.
    pub protocol_data: String,
    pub members: Vec<DescribedMember>,
}

/// A member in DescribeGroups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedMember {
    pub member_id: String,
    pub group_instance_id: Option<String>,
    pub client_id: String,
    /// The member's address, in the form of [`Requester::client_host`].
    pub client_host: String,
    /// The member's metadata for the selected protocol; empty unless the group is stable.
    pub metadata: Bytes,
    pub assignment: Bytes,
}
