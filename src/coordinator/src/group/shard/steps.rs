//! Estimates the work of an operation, so that the server can keep large operations off the threads that serve
//! connections.
//!
//! The unit is the step, as defined at [`STEPS_LARGE`]. A wrong estimate costs time, and changes no result. The usual
//! heartbeat and the usual commit are small in a group of any size.

use super::GroupCoordinator;
use crate::group::api::{GroupRequest, OffsetFetchRequest};
use crate::group::registry::Group;
use crate::group::{TimerKey, share, streams};
use crate::runtime::STEPS_LARGE;
use ottla_base::clock::Now;

impl GroupCoordinator {
    pub(super) fn steps_of_request(&self, request: &GroupRequest, now: Now) -> usize {
        match request {
            GroupRequest::Heartbeat(_) => 1,
            GroupRequest::JoinGroup(_, request) => match self.groups.latest(&request.group_id) {
                // The member's topics are not known before its subscription is read, and may have many partitions.
                Some(Group::Consumer(_)) => STEPS_LARGE,
                _ => self.steps_of_group(&request.group_id),
            },
            GroupRequest::SyncGroup(request) => self.steps_of_group(&request.group_id),
            GroupRequest::LeaveGroup(request) => self.steps_of_group(&request.group_id),
            GroupRequest::Share(request) => {
                share::steps(self.share_group(&request.group_id), &request.operation, &self.topics)
            }
            GroupRequest::ConsumerHeartbeat(_, request) => match self.groups.latest(&request.group_id) {
                Some(Group::Consumer(group)) => {
                    group.estimate_heartbeat_steps(request, &self.config, &self.topics, now)
                }
                // The heartbeat upgrades the group.
                Some(Group::Classic(group)) if !group.members.is_empty() => STEPS_LARGE,
                _ => self.topics.steps(request.topic_names.iter().flatten().map(String::as_str)),
            },
            GroupRequest::ResolvedRegexes(resolved) => {
                let names = resolved.topics.iter().flat_map(|(_, names)| names).map(String::as_str);
                self.steps_of_group(&resolved.group_id) + self.topics.steps(names)
            }
            GroupRequest::StreamsHeartbeat(sender, request) => {
                streams::estimate_heartbeat_steps(self.streams_group(&request.group_id), sender, request, &self.topics)
            }
            GroupRequest::OffsetCommit(_, request) | GroupRequest::TxnOffsetCommit(_, request, ..) => {
                request.topics.iter().map(|topic| topic.partitions.len()).sum()
            }
            GroupRequest::CompleteTransaction(marker) => self.offsets.count_of_transaction(marker.producer.id),
            GroupRequest::OffsetFetchStable(request) => self.steps_of_fetch(request),
            GroupRequest::OffsetDelete(request) => request.topics.iter().map(|(_, partitions)| partitions.len()).sum(),
            GroupRequest::DeleteGroups(group_ids) => self.steps_of_groups(&mut group_ids.iter().map(String::as_str)),
            GroupRequest::Rebalance(group_id) => self.steps_of_group(group_id),
            GroupRequest::TopicsDeleted(topics) => topics.len() + self.steps_of_all(),
        }
    }

    pub(super) fn steps_of_timer(&self, key: &TimerKey) -> usize {
        match key {
            TimerKey::Expiry | TimerKey::RetryTopicDeletion => self.steps_of_all(),
            TimerKey::KeptOffsets => self.kept.len() + self.steps_of_all(),
            TimerKey::Join(group_id)
            | TimerKey::InitialDelay(group_id)
            | TimerKey::Sync(group_id)
            | TimerKey::Heartbeat(group_id, _)
            | TimerKey::Member { group_id, .. } => self.steps_of_group(group_id),
        }
    }

    /// Estimates the steps of [`GroupCoordinator::offset_fetch`].
    pub fn steps_of_fetch(&self, request: &OffsetFetchRequest) -> usize {
        match &request.topics {
            Some(topics) => topics.iter().map(|topic| topic.partitions.len()).sum(),
            None => self.offsets.count_of_group(&request.group_id),
        }
    }

    /// Estimates the steps of the most expensive operation on a group in its current state.
    pub fn steps_of_group(&self, group_id: &str) -> usize {
        match self.groups.latest(group_id) {
            None => 1,
            Some(Group::Classic(group)) => {
                // A classic group's leader assigns. The coordinator only reads the subscriptions.
                let topics = group.subscribed_topics.as_ref().map_or(0, |topics| topics.len());
                1 + group.members.len() * (1 + topics / 16)
            }
            Some(Group::Share(group)) => group.steps(&[], &self.topics),
            Some(Group::Consumer(group)) => group.steps(&[], &self.topics),
            Some(Group::Streams(group)) => group.steps(&self.topics),
        }
    }

    /// Estimates the steps of [`GroupCoordinator::list_groups`], which reads neither topics nor offsets.
    pub fn steps_of_list(&self) -> usize {
        let steps_of_state = |group: &Group| match group {
            Group::Classic(_) | Group::Share(_) => 1,
            Group::Consumer(group) => 1 + group.members.len(),
            Group::Streams(group) => 1 + group.members.len(),
        };
        self.groups.iter_committed().take(STEPS_LARGE).map(|(_, group)| steps_of_state(group)).sum()
    }

    /// Estimates the steps to visit every group and offset of the shard.
    pub fn steps_of_all(&self) -> usize {
        self.steps_of_groups(&mut self.group_ids().map(|group_id| &**group_id))
    }

    fn steps_of_groups(&self, group_ids: &mut dyn Iterator<Item = &str>) -> usize {
        let mut steps = 0;
        while steps < STEPS_LARGE
            && let Some(group_id) = group_ids.next()
        {
            steps += self.steps_of_group(group_id) + self.offsets.count_of_group(group_id);
        }
        steps
    }
}
