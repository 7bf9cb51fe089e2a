//! Requests and responses of consumer groups, free of wire versions.

use super::ConsumerConfig;
use crate::group::modern::{LEAVE_GROUP_MEMBER_EPOCH, LEAVE_GROUP_STATIC_MEMBER_EPOCH, TopicPartitions, is_blank};
use ottla_base::errors::{ApiError, KafkaError};

/// ConsumerGroupHeartbeat. `None` and −1 mean "as before".
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Heartbeat {
    pub group_id: String,
    pub member_id: String,
    /// The member epoch is 0 to join, and negative to leave.
    pub member_epoch: i32,
    pub instance_id: Option<String>,
    pub rack_id: Option<String>,
    pub rebalance_timeout_ms: i32,
    pub topic_names: Option<Vec<String>>,
    pub topic_regex: Option<String>,
    /// The syntax error in `topic_regex`, in RE2J's words.
    pub regex_fault: Option<&'static str>,
    pub assignor: Option<String>,
    /// The partitions that the member owns now.
    pub owned: Option<TopicPartitions>,
    /// Whether the member may have missed its last response, even if it does not send all fields.
    pub has_reconnected: bool,
}

impl Heartbeat {
    /// The error for a request that is invalid whatever groups exist.
    pub(crate) fn rejection(&self, api_version: i16, config: &ConsumerConfig) -> Option<ApiError> {
        let epoch = self.member_epoch;
        let joins = self.member_epoch == 0;
        let needs_id = api_version >= 1 || epoch > 0 || epoch == LEAVE_GROUP_MEMBER_EPOCH;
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
            (epoch == LEAVE_GROUP_STATIC_MEMBER_EPOCH && self.instance_id.is_none(), "InstanceId can't be null."),
            (epoch < LEAVE_GROUP_STATIC_MEMBER_EPOCH, "MemberEpoch is invalid."),
        ];
        if let Some((_, text)) = faults.into_iter().find(|(holds, _)| *holds) {
            return Some(ApiError::new(KafkaError::InvalidRequest, text));
        }
        let unknown = self.assignor.as_deref().filter(|name| config.assignor(name).is_none())?;
        let mut names: Vec<&str> = config.assignors.iter().map(|assignor| assignor.name()).collect();
        ottla_java::hash_order(&mut names, |name| ottla_java::string_hash(name));
        let text = format!("ServerAssignor {unknown} is not supported. Supported assignors: {}.", names.join(", "));
        Some(ApiError::new(KafkaError::UnsupportedAssignor, text))
    }
}

/// The result of a [`Heartbeat`] that was accepted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HeartbeatResult {
    pub member_id: String,
    pub member_epoch: i32,
    pub heartbeat_interval_ms: i32,
    /// The member's assignment, if it has changed or the member may have missed it.
    pub assignment: Option<TopicPartitions>,
    /// The group's regular expressions, if the broker is to match them with the topics that this member may see. The
    /// topics come back as [`ResolvedRegexes`].
    pub regexes_to_resolve: Vec<String>,
}

/// The topics that a group's regular expressions match.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResolvedRegexes {
    pub group_id: String,
    /// The offset of the metadata image that the expressions were matched against.
    pub metadata_offset: i64,
    /// Each regular expression, with the names of the topics that it matches.
    pub topics: Vec<(String, Vec<String>)>,
}
