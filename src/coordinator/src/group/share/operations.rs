//! The operations on a share group: its heartbeat, and the steps around calls of the share coordinator
//! (`GroupMetadataManager.shareGroup*`).

use super::ShareResult;
use super::api::{Heartbeat, HeartbeatResult, Operation, OperationResult, Request, Start};
use super::assignor::{self, Subscriber};
use super::group::{MemberMetadata, Share, ShareGroup, ShareGroupMember};
use super::states::StatePartitionMetadata;
use crate::group::modern::{
    Assigned, Change, CurrentAssignment, Env, Existing, LEAVE_GROUP_MEMBER_EPOCH, Partitions, Protocol, Topics,
    is_among, sorted_names,
};
use ottla_base::errors::{ApiError, KafkaError};
use std::sync::Arc;

/// The time between two checks of a group's share states. The first heartbeat after loading also triggers a check.
const CHECK_STATES_INTERVAL_MS: u64 = 300_000;

pub(crate) fn handle(
    existing: Existing<'_, Share>,
    request: &Request,
    env: &mut Env<'_, '_>,
) -> Result<OperationResult, ApiError> {
    let Request { group_id, operation } = request;
    let mut result = match (&existing, operation) {
        (_, Operation::Heartbeat(request)) => {
            ShareResult::of_heartbeat(&existing, group_id, request.member_epoch, env)?
        }
        (Existing::Missing, Operation::Alter(_)) => ShareResult::new(ShareGroup::new(group_id), env),
        _ => ShareResult::of(&existing, group_id, env)?,
    };
    let response = result.decide(operation)?;
    match operation {
        Operation::Heartbeat(request) => {
            result.append_heartbeat(existing, &request.member_id, request.member_epoch, env)
        }
        _ => result.append(existing, env),
    }
    Ok(response)
}

/// Estimates the steps of an operation. Each heartbeat looks at all target assignments, and at all partitions of the
/// group.
pub(crate) fn steps(group: Option<&ShareGroup>, operation: &Operation, topics: &Topics) -> usize {
    let (names, partitions) = match operation {
        Operation::Heartbeat(heartbeat) => (heartbeat.topic_names.as_deref().unwrap_or_default(), 0),
        Operation::Alter(partitions) => (&[][..], partitions.all().len()),
        _ => (&[][..], 0),
    };
    match group {
        Some(group) => partitions + group.steps(names, topics),
        None => partitions + topics.steps(names.iter().map(String::as_str)),
    }
}

impl ShareResult<'_> {
    fn decide(&mut self, operation: &Operation) -> Result<OperationResult, ApiError> {
        let states = self.group.states();
        let (next, response) = match operation {
            Operation::Heartbeat(request) => return self.heartbeat(request).map(OperationResult::Heartbeat),
            Operation::Alter(_) | Operation::Delete(_) if !self.group.members.is_empty() => {
                return Err(ApiError::new(KafkaError::NonEmptyGroup, "The group is not empty."));
            }
            Operation::Alter(partitions) => {
                (states.with_initializing(partitions), OperationResult::StateEpoch(self.group.epoch))
            }
            Operation::Initialized(partitions) => (states.with_result(partitions, true), OperationResult::Done),
            Operation::NotInitialized(partitions) => (states.with_result(partitions, false), OperationResult::Done),
            Operation::Delete(_) if self.group.kind.states.is_none() => return Ok(OperationResult::ToDelete(None)),
            Operation::Delete(topics) => {
                let mut topics = topics.clone();
                topics.iter_mut().for_each(|topics| topics.sort_unstable());
                let is_selected = |id| topics.as_ref().is_none_or(|topics| topics.binary_search(&id).is_ok());
                let (next, partitions) = states.with_deleting(&is_selected, &self.topics.image);
                (next, OperationResult::ToDelete(Some(partitions)))
            }
            Operation::Deleted(topics) => {
                let mut next = states.clone();
                topics.iter().for_each(|topic_id| _ = next.deleting.remove(topic_id));
                (next, OperationResult::Done)
            }
        };
        if next != *states {
            self.set_states(&next);
        }
        Ok(response)
    }

    fn set_states(&mut self, states: &StatePartitionMetadata) {
        self.record(Change::Own(Some(states.value(&self.topics.image))));
    }

    fn heartbeat(&mut self, request: &Heartbeat) -> Result<HeartbeatResult, ApiError> {
        let member_id = request.member_id.clone();
        if request.member_epoch == LEAVE_GROUP_MEMBER_EPOCH {
            self.leave(&member_id, None, LEAVE_GROUP_MEMBER_EPOCH, "it has left the share group")?;
            return Ok(HeartbeatResult {
                member_id,
                member_epoch: LEAVE_GROUP_MEMBER_EPOCH,
                ..HeartbeatResult::default()
            });
        }
        self.check_size(&member_id, None)?;
        let before = match request.member_epoch {
            0 => {
                tracing::info!("[GroupId {}] Member {member_id} joins the share group.", self.group.id);
                self.join(&member_id, None, Protocol::Heartbeat)?.0
            }
            epoch => Arc::clone(validate_epoch(self.group.member(&member_id, None)?, epoch)?),
        };
        let has_other_topics = self.update_subscription(&before, request)?;
        let has_new_epoch = self.update_epoch(has_other_topics || self.has_unassigned_partitions());
        if has_new_epoch {
            self.config.meters.share_rebalances.mark(1);
        }
        self.update_target_assignment();
        self.reconcile(&before.id, has_new_epoch);
        let to_initialize = self.begin_to_initialize();
        let checks_states = self.begin_to_check_states();
        let current = &self.group.member(&member_id, None)?.current;
        // A client sends all fields when it may have missed a response.
        let sends_assignment = request.topic_names.is_some() || current.assigned != before.current.assigned;
        Ok(HeartbeatResult {
            member_id,
            member_epoch: current.epoch,
            heartbeat_interval_ms: self.heartbeat_interval_ms(&before.id, !self.group.states().initializing.is_empty()),
            assignment: sends_assignment.then(|| current.assigned.list()),
            to_initialize,
            state_epoch: self.group.epoch,
            checks_states,
        })
    }

    /// Updates the member's metadata from a heartbeat. Returns whether its subscribed topics have changed.
    fn update_subscription(&mut self, member: &ShareGroupMember, request: &Heartbeat) -> Result<bool, ApiError> {
        let old = &member.metadata;
        let new = MemberMetadata {
            rack_id: request.rack_id.as_ref().or(old.rack_id.as_ref()).cloned(),
            client_id: request.sender.client_id.clone(),
            client_host: request.sender.client_host.clone(),
            subscribed_topic_names: sorted_names(
                request.topic_names.as_ref().unwrap_or(&old.subscribed_topic_names).clone(),
            ),
        };
        let updated = self.update_member(member, new)?;
        Ok(updated.is_some_and(|new| new.subscribed_topic_names != old.subscribed_topic_names))
    }

    /// Whether the targets count as up to date, and partitions have been initialized since.
    fn has_unassigned_partitions(&self) -> bool {
        let group = &self.group;
        if group.assignment_epoch < group.epoch {
            return false;
        }
        let given =
            Partitions::new(group.target_assignment.values().flat_map(|target| target.all()).copied().collect());
        let mut topics = group.kind.topic_names.iter().filter_map(|(name, _)| self.topics.image.topic(name));
        topics.any(|topic| self.assignable(&topic.name).iter().any(|one| !given.has(one)))
    }

    /// Returns the initialized partitions of a topic that exist in this node's metadata image. A previous coordinator
    /// may have initialized partitions that the image does not have yet.
    fn assignable(&self, name: &str) -> &[Assigned] {
        let Some(topic) = self.topics.image.topic(name) else { return &[] };
        let all = self.group.initialized().of_topic(topic.id);
        let below = |end: usize| all.partition_point(|one| i64::from(one.partition) < end as i64);
        &all[below(0)..below(topic.partition_count())]
    }

    /// Bumps the group epoch if `is_needed` is set or the group's topics have changed. Returns whether the epoch was
    /// bumped.
    pub(super) fn update_epoch(&mut self, is_needed: bool) -> bool {
        if !is_needed && self.group.is_metadata_hash_current(self.topics) {
            return false;
        }
        let hash = self.topics.hash(&self.group.kind.topic_names.iter().map(|(name, _)| &**name).collect::<Vec<_>>());
        self.maybe_bump_epoch(is_needed, hash, ())
    }

    fn update_target_assignment(&mut self) {
        self.maybe_update_target_assignment(Some(assignor::NAME), |result| {
            let members = result.group.members.values().map(|member| Subscriber {
                id: &member.id,
                topics: &member.metadata.subscribed_topic_names,
                before: result.group.target(&member.id),
            });
            assignor::assign(&members.collect::<Vec<_>>(), &|name| result.assignable(name))
        });
    }

    /// Gives a member its target assignment, which may be older than its subscription (`ShareGroupAssignmentBuilder`).
    fn reconcile(&mut self, member_id: &str, has_new_epoch: bool) {
        let image = &self.topics.image;
        self.maybe_reconcile(member_id, |group, member| {
            let current = &member.current;
            let epoch = group.assignment_epoch;
            if current.epoch == epoch && !has_new_epoch {
                return None;
            }
            let topics = &member.metadata.subscribed_topic_names;
            let is_subscribed =
                |one: &Assigned| image.topic_name(one.topic_id).is_some_and(|name| is_among(topics, name));
            let previous_epoch = if current.epoch == epoch { current.previous_epoch } else { current.epoch };
            let (assigned, _) = group.target(member_id).split(&is_subscribed);
            Some(CurrentAssignment { epoch, previous_epoch, assigned, ..CurrentAssignment::default() })
        });
    }

    /// Returns the subscribed partitions that have no share state and are not being initialized, and records them.
    fn begin_to_initialize(&mut self) -> Vec<Start> {
        let states = self.group.states();
        let mut starts = Vec::new();
        let waited_ms = self.now.mono_ms.saturating_sub(self.group.transient.kind.initializing_since_ms);
        let is_lost = waited_ms >= self.config.share.initialize_retry_interval_ms;
        for topic in self.group.kind.topic_names.iter().filter_map(|(name, _)| self.topics.image.topic(name)) {
            let topic_id = topic.id;
            // A partition that was added to a topic the group already knows starts at offset 0, because all its records
            // are new to the group. An interrupted first initialization does not make a topic known. In Kafka it does,
            // and the group then reads the topic from the beginning.
            let is_added = |partition| {
                states.initialized.has_topic(topic_id)
                    || states.initializing.has_topic(topic_id) && states.initializing.get(topic_id, partition).is_none()
            };
            let is_missing = |partition: &i32| {
                states.initialized.get(topic_id, *partition).is_none()
                    && (is_lost || states.initializing.get(topic_id, *partition).is_none())
            };
            let start = |partition| Start { topic_id, partition, offset: if is_added(partition) { 0 } else { -1 } };
            starts.extend(topic.partitions.keys().copied().filter(is_missing).map(start));
        }
        if !starts.is_empty() {
            self.set_states(&states.with_initializing(&Start::partitions(&starts)));
        }
        starts
    }

    fn begin_to_check_states(&mut self) -> bool {
        let is_due =
            self.now.mono_ms >= self.group.transient.kind.check_states_at_ms && !self.group.initialized().is_empty();
        if is_due {
            self.group.transient.kind.check_states_at_ms = self.now.mono_ms.saturating_add(CHECK_STATES_INTERVAL_MS);
        }
        is_due
    }
}

fn validate_epoch(member: &Arc<ShareGroupMember>, received: i32) -> Result<&Arc<ShareGroupMember>, ApiError> {
    let CurrentAssignment { epoch, previous_epoch, .. } = member.current;
    let (how, more) = match received {
        _ if received > epoch => ("greater", String::new()),
        _ if received == epoch || received == previous_epoch => return Ok(member),
        _ => ("smaller", format!(", and it does not match the previous member epoch ({previous_epoch})")),
    };
    let text = format!(
        "The share group member has a {how} member epoch ({received}) than the one known by the group coordinator \
         ({epoch}){more}. The member must abandon all its partitions and rejoin."
    );
    Err(ApiError::new(KafkaError::FencedMemberEpoch, text))
}
