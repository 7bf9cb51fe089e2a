//! Requests and responses of streams groups, free of wire versions.

use super::tasks::{TaskList, TaskLists};
use super::topology::{self, Topology, has_repeats};
use crate::group::modern::{LEAVE_GROUP_STATIC_MEMBER_EPOCH, is_blank};
use ottla_base::errors::{ApiError, KafkaError};
use ottla_metadata::requests::CreatableTopic;
pub use ottla_record::generated::group::{Endpoint, KeyValue};
use std::sync::Arc;

/// StreamsGroupHeartbeat. `None` and −1 mean "as before".
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Heartbeat {
    pub group_id: String,
    pub member_id: String,
    /// The member epoch is 0 to join, and negative to leave.
    pub member_epoch: i32,
    /// The endpoint information epoch that the member knows.
    pub endpoint_epoch: i32,
    pub instance_id: Option<String>,
    pub rack_id: Option<String>,
    pub rebalance_timeout_ms: i32,
    pub topology: Option<Topology>,
    /// The tasks that the member owns now, in each role.
    pub owned: [Option<TaskList>; 3],
    pub process_id: Option<String>,
    /// The endpoint at which the member serves interactive queries.
    pub endpoint: Option<Endpoint>,
    pub client_tags: Option<Vec<KeyValue>>,
    pub task_offsets: Option<Vec<TaskOffset>>,
    pub task_end_offsets: Option<Vec<TaskOffset>>,
    /// Whether the member asks the whole application to shut down.
    pub shuts_down: bool,
}

impl Heartbeat {
    /// The error for a request that is invalid whatever groups exist.
    pub(crate) fn rejection(&self) -> Option<ApiError> {
        let epoch = self.member_epoch;
        let joins = self.member_epoch == 0;
        let claims = |role: usize| joins && self.owned[role].as_ref().is_none_or(|owned| !owned.is_empty());
        let mut parts = self.topology.iter().flat_map(|topology| &topology.subtopologies);
        let named_roles = self.owned.iter().flatten().count();
        let faults = [
            (
                parts.any(|part| !part.source_topic_regex.is_empty()),
                "Regular expressions for source topics are not supported yet.",
            ),
            (is_blank(&self.member_id), "MemberId can't be empty."),
            (is_blank(&self.group_id), "GroupId can't be empty."),
            (self.instance_id.as_deref().is_some_and(is_blank), "InstanceId can't be empty."),
            (self.rack_id.as_deref().is_some_and(is_blank), "RackId can't be empty."),
            (joins && self.rebalance_timeout_ms == -1, "RebalanceTimeoutMs must be provided in first request."),
            (claims(0), "ActiveTasks must be empty when (re-)joining."),
            (claims(1), "StandbyTasks must be empty when (re-)joining."),
            (claims(2), "WarmupTasks must be empty when (re-)joining."),
            (joins && self.topology.is_none(), "Topology must be non-null when (re-)joining."),
            (epoch == LEAVE_GROUP_STATIC_MEMBER_EPOCH && self.instance_id.is_none(), "InstanceId can't be null."),
            (epoch < LEAVE_GROUP_STATIC_MEMBER_EPOCH, ""),
            (matches!(named_roles, 1 | 2), "If one task-type is non-null, all must be non-null."),
            (!joins && self.topology.is_some(), "Topology can only be provided when (re-)joining."),
        ];
        let text = match faults.into_iter().find(|(holds, _)| *holds) {
            Some((_, "")) => format!("MemberEpoch is {epoch}, but must be greater than or equal to -2."),
            Some((_, text)) => text.to_owned(),
            None if has_repeats(self.client_tags.iter().flatten().map(|tag| tag.key.as_str()).collect()) => {
                return Some(ApiError::bare(KafkaError::UnknownServerError));
            }
            None => return topology::check(self.topology.as_ref()?).err(),
        };
        Some(ApiError::new(KafkaError::InvalidRequest, text))
    }
}

/// The progress of a task's state: the sum of the offsets of its changelogs.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TaskOffset {
    pub subtopology: String,
    pub partition: i32,
    pub offset: i64,
}

impl TaskOffset {
    pub(super) fn task(&self) -> (&str, i32) {
        (&self.subtopology, self.partition)
    }
}

/// The result of a [`Heartbeat`] that was accepted.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct HeartbeatResult {
    pub member_id: String,
    pub member_epoch: i32,
    pub heartbeat_interval_ms: i32,
    pub task_offset_interval_ms: i32,
    pub acceptable_recovery_lag: i64,
    pub status: Vec<Status>,
    /// The member's tasks, if they have changed or the member may have missed them.
    pub tasks: Option<TaskLists>,
    pub endpoint_epoch: i32,
    /// The endpoints of all members, if this member's endpoint information epoch is out of date.
    pub endpoints: Option<Vec<Arc<EndpointToPartitions>>>,
    /// The internal topics to create, provided that this member is authorized to create them.
    pub to_create: Vec<CreatableTopic>,
    /// How long a failed creation is reported before it is retried.
    pub creation_backoff_ms: u64,
}

/// An endpoint, and the partitions whose state can be queried there.
#[derive(Clone, Debug, PartialEq)]
pub struct EndpointToPartitions {
    pub endpoint: Endpoint,
    /// (topic, partitions).
    pub active: Vec<(String, Vec<i32>)>,
    pub standby: Vec<(String, Vec<i32>)>,
}

impl EndpointToPartitions {
    /// How many partitions the endpoint serves.
    pub(crate) fn partition_count(&self) -> usize {
        self.active.iter().chain(&self.standby).map(|(_, partitions)| partitions.len()).sum()
    }
}

/// A condition of the group that is reported to a member in its heartbeat response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    pub code: StatusCode,
    pub detail: String,
}

/// The code of a [`Status`], with its number in the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StatusCode {
    StaleTopology = 0,
    MissingSourceTopics = 1,
    IncorrectlyPartitionedTopics = 2,
    MissingInternalTopics = 3,
    ShutdownApplication = 4,
    AssignmentDelayed = 5,
    MissingClientTags = 6,
}
