//! The read-only operations of a shard. They do not wait for writes to commit.

use super::GroupCoordinator;
use crate::group::api::{DescribedGroup, ListedGroup, OffsetFetchRequest, OffsetFetchResponse};
use crate::group::consumer::{Consumer, ConsumerGroup};
use crate::group::meters::{GroupCounts, Progress};
use crate::group::modern::{Partitions, Undescribed};
use crate::group::offsets::{OffsetStore, View};
use crate::group::registry::Group;
use crate::group::share::{Share, ShareGroup};
use crate::group::streams::StreamsGroup;
use crate::group::{ClassicGroup, ClassicGroupState, GroupState};
use ottla_base::errors::{ApiError, KafkaError};
use ottla_metadata::notes::deletions::Deletion;
use std::collections::BTreeMap;
use std::sync::Arc;

impl GroupCoordinator {
    /// ListGroups at the high watermark. An empty filter lets everything pass; both ignore case.
    pub fn list_groups(&self, states: &[String], types: &[String]) -> Vec<ListedGroup> {
        let listed = |(group_id, group): (&Arc<str>, &Group)| {
            let state = group.state();
            let group_type = group.group_type().name();
            let passes = (states.is_empty() || states.iter().any(|filter| state.matches_filter(filter)))
                && (types.is_empty() || types.iter().any(|filter| filter.eq_ignore_ascii_case(group_type)));
            let protocol_type = match group {
                Group::Classic(group) => group.protocol_type.as_deref().unwrap_or_default(),
                _ => group_type,
            };
            passes.then(|| ListedGroup {
                group_id: group_id.to_string(),
                protocol_type: protocol_type.to_owned(),
                group_state: state.name(),
                group_type,
            })
        };
        self.groups.iter_committed().filter_map(listed).collect()
    }

    /// DescribeGroups of one group; `api_version` decides how a missing group is reported.
    pub fn describe_group(&self, group_id: &str, api_version: i16) -> DescribedGroup {
        let mut described = DescribedGroup {
            error: KafkaError::None,
            error_message: None,
            group_state: GroupState::Dead.name(),
            protocol_type: String::new(),
            protocol_data: String::new(),
            members: Vec::new(),
        };
        let missing = match self.groups.committed(group_id) {
            Some(Group::Classic(group)) => {
                let protocol = (group.state == ClassicGroupState::Stable)
                    .then(|| group.protocol_name.as_deref().unwrap_or_default());
                described.group_state = group.state.name();
                described.protocol_type = group.protocol_type.clone().unwrap_or_default();
                described.protocol_data = protocol.unwrap_or_default().to_owned();
                described.members = group.members.values().map(|member| member.describe(protocol)).collect();
                return described;
            }
            Some(_) => format!("Group {group_id} is not a classic group."),
            None => format!("Group {group_id} not found."),
        };
        if api_version >= 6 {
            described.error = KafkaError::GroupIdNotFound;
            described.error_message = Some(missing);
        }
        described
    }

    /// Whether a member has ever joined the group. A commit alone creates a classic group without a protocol type.
    pub fn has_had_members(&self, group_id: &str) -> bool {
        self.groups.committed(group_id).is_some_and(|group| match group {
            Group::Classic(group) => group.protocol_type.as_ref().is_some_and(|it| !it.is_empty()),
            _ => true,
        })
    }

    /// Copies a group at the high watermark, for ConsumerGroupDescribe. The caller builds the description from the
    /// copy, so that a large group does not block the shard.
    pub fn describe_consumer_group(&self, group_id: &str) -> Result<Undescribed, ApiError> {
        Ok(self.groups.committed_as::<Consumer>(group_id)?.describe(&self.config.consumer, &self.topics))
    }

    /// Like [`Self::describe_consumer_group`], for ShareGroupDescribe.
    pub fn describe_share_group(&self, group_id: &str) -> Result<Undescribed, ApiError> {
        Ok(self.groups.committed_as::<Share>(group_id)?.describe(&self.topics))
    }

    /// A copy of a group at the high watermark, for StreamsGroupDescribe.
    pub fn describe_streams_group(&self, group_id: &str) -> Result<StreamsGroup, ApiError> {
        self.groups.committed_as(group_id).cloned()
    }

    /// OffsetFetch at the high watermark. For stable offsets the broker sends `GroupRequest::OffsetFetchStable`, which
    /// sees the latest offsets and waits until they are committed.
    pub fn offset_fetch(&self, request: &OffsetFetchRequest) -> OffsetFetchResponse {
        self.offset_manager().fetch_offsets(request, View::Committed)
    }

    /// The lowest position that a group would get in each partition of a kept topic, if any group has one.
    pub fn lowest_kept_positions(&self, deletion: &Deletion, partitions: i32) -> BTreeMap<i32, i64> {
        self.offset_manager().lowest_kept_positions(deletion, partitions)
    }

    /// The number of groups whose members read a topic, and commit their positions in it.
    pub fn subscribed_groups(&self, topic: &str) -> usize {
        let committing = self.groups.iter_latest().filter(|(_, group)| !matches!(group, Group::Share(_)));
        committing.filter(|(_, group)| !group.is_empty() && group.is_subscribed_to(topic)).count()
    }

    /// The partitions for which a share group has offsets; none for any other group.
    pub fn initialized_partitions(&self, group_id: &str) -> Partitions {
        self.share_group(group_id).map(|group| group.initialized().clone()).unwrap_or_default()
    }

    /// Counts the groups and offsets of this shard, for metrics.
    pub fn census(&self) -> GroupCounts {
        let mut counts = GroupCounts::default();
        for (group_id, group) in self.groups.iter_committed() {
            counts.offsets += self.offsets.count_of_group(group_id);
            counts.groups.push((group.group_type(), group.state()));
        }
        counts
    }

    /// The committed offsets of each group, at the high watermark.
    pub fn progress(&self) -> Vec<Progress> {
        let of_group = |(group_id, _): (&Arc<str>, &Group)| {
            let offsets = self.offsets.of_group(group_id, View::Committed);
            let offsets = offsets.map(|(topic, index, it)| (Arc::clone(topic), index, it.offset)).collect();
            Progress { group_id: Arc::clone(group_id), offsets, shared: self.initialized_partitions(group_id) }
        };
        self.groups.iter_committed().map(of_group).collect()
    }

    /// The latest state of a consumer group.
    pub fn consumer_group(&self, group_id: &str) -> Option<&ConsumerGroup> {
        self.groups.latest_of(group_id)
    }

    /// The latest state of a share group.
    pub fn share_group(&self, group_id: &str) -> Option<&ShareGroup> {
        self.groups.latest_of(group_id)
    }

    /// The latest state of a streams group.
    pub fn streams_group(&self, group_id: &str) -> Option<&StreamsGroup> {
        self.groups.latest_of(group_id)
    }

    /// The latest state of a classic group.
    pub fn classic_group(&self, group_id: &str) -> Option<&ClassicGroup> {
        match self.groups.latest(group_id)? {
            Group::Classic(group) => Some(group),
            _ => None,
        }
    }

    /// Ids of all groups at the end of the log.
    pub(crate) fn group_ids(&self) -> impl Iterator<Item = &Arc<str>> {
        self.groups.iter_latest().map(|(group_id, _)| group_id)
    }

    /// Committed offsets, for tests and metrics.
    pub fn offsets(&self) -> &OffsetStore {
        &self.offsets
    }
}
