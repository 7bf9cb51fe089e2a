//! Requests and responses of consumer groups, free of wire versions.

use super::ConsumerConfig;
pub use crate::coordinator::group::modern::PAUSE_EPOCH;
use crate::coordinator::group::modern::{LEAVE_EPOCH, TopicPartitions, is_blank};
use crate::errors::{ApiError, KafkaError};

/// ConsumerGroupHeartbeat. `None` and −1 mean "as before".
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Heartbeat {
    pub group_id: String,
    pub member_id: String,
    /// 0 to join.
    pub member_epoch: i32,
    pub instance_id: Option<String>,
    pub rack_id: Option<String>,
    pub rebalance_timeout_ms: i32,
    pub topic_names: Option<Vec<String>>,
    pub topic_regex: Option<String>,
    /// What is wrong with `topic_regex`, in the words of RE2J.
    pub regex_fault: Option<&'static str>,
    pub assignor: Option<String>,
    /// What the member has now.
    pub owned: Option<TopicPartitions>,
}

impl Heartbeat {
    /// What no coordinator would take, whatever groups it has.
    pub(in crate::coordinator::group) fn refusal(&self, api_version: i16, config: &ConsumerConfig) -> Option<ApiError> {
        let (epoch, joins) = (self.member_epoch, self.member_epoch == 0);
        let needs_id = api_version >= 1 || epoch > 0 || epoch == LEAVE_EPOCH;
        let faults = [
            (needs_id && is_blank(&self.member_id), "MemberId can't be empty."),
            (is_blank(&self.group_id), "GroupId can't be empty."),
            (self.instance_id.as_deref().is_some_and(is_blank), "InstanceId can't be empty."),
            (self.rack_id.as_deref().is_some_and(is_blank), "RackId can't be empty."),
            (joins && self.rebalance_timeout_ms == -1, "RebalanceTimeoutMs must be provided in first request."),
            (
                joins && self.owned.as_ref().is_none_or(|owned| !owned.is_empty()),
                "TopicPartitions must be empty when (re-)joining.",
            ),
            (
                joins && self.topic_names.is_none() && self.topic_regex.is_none(),
                "Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when (re-)joining.",
            ),
            (epoch == PAUSE_EPOCH && self.instance_id.is_none(), "InstanceId can't be null."),
            (epoch < PAUSE_EPOCH, "MemberEpoch is invalid."),
        ];
        if let Some((_, text)) = faults.into_iter().find(|(holds, _)| *holds) {
            return Some(ApiError::new(KafkaError::InvalidRequest, text));
        }
        let unknown = self.assignor.as_deref().filter(|name| config.assignor(name).is_none())?;
        let mut names: Vec<&str> = config.assignors.iter().map(|assignor| assignor.name()).collect();
        ottla_base::ids::hash_order(&mut names, |name| ottla_base::ids::java_string_hash(name));
        let text = format!("ServerAssignor {unknown} is not supported. Supported assignors: {}.", names.join(", "));
        Some(ApiError::new(KafkaError::UnsupportedAssignor, text))
    }
}

/// The answer to a [`Heartbeat`] that was taken.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Standing {
    pub member_id: String,
    pub member_epoch: i32,
    pub heartbeat_interval_ms: i32,
    /// If the member may not know it.
    pub assignment: Option<TopicPartitions>,
    /// Patterns of the group that are to be matched with the topics that this member may see. The answer is [`Matches`].
    pub to_match: Vec<String>,
}

/// The topics that a group's patterns match.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Matches {
    pub group_id: String,
    /// The offset of the image that was looked at.
    pub metadata_offset: i64,
    /// (pattern, names).
    pub topics: Vec<(String, Vec<String>)>,
}
