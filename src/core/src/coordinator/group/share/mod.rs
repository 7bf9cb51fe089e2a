//! The members of share groups (KIP-932). Several may have one partition, so nothing is revoked: each gets its target with its next heartbeat.
//!
//! Modules in reading order: [`api`], `group` (the state), `states` (which partitions the share coordinator knows), `records`, `draft` (a
//! decision), [`assignor`]. This file has the requests, the replay and the timers.
//!
//! Invariants
//! - All of a group's state is recorded. It changes only by replay, and an operation's records are one batch.
//!   Only targets that are too large for that are written in parts (`modern/plan.rs`).
//! - A partition is assigned only after the share coordinator has initialized its state, and is initialized again by a heartbeat only
//!   if the share coordinator has lost it.
//! - What the share coordinator is asked to do is committed here first, so what a failure interrupts is done again.
//!
//! Deliberately not here: asking the share coordinator (answers say what the broker is to ask), and the delivery of records.

pub mod api;
pub mod assignor;
mod draft;
mod group;
mod records;
mod states;

pub use group::{Member, ShareGroup};
pub(super) use records::Change;

use self::api::{Answer, Operation, Request};
use self::draft::Draft;
use super::api::DeletedTopic;
use super::modern::{Deadline, LEAVE_EPOCH, MembershipConfig, Partitions, Plan, Undescribed};
use super::{CoordinatorRecord, Group, GroupCoordinator, GroupCx, GroupResponse, GroupType, TimerKey, TimerTask};
use crate::coordinator::runtime::{ReplayEnv, RequestToken};
use crate::coordinator::timers::Timers;
use crate::errors::{ApiError, KafkaError};
use ottla_base::clock::Now;
use std::sync::Arc;

/// `group.share.*` of the broker, as far as membership goes. Kafka's defaults.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShareConfig {
    pub membership: MembershipConfig,
    /// After this an initialization of which nothing was heard is taken for lost.
    pub initialize_retry_interval_ms: u64,
}

impl Default for ShareConfig {
    fn default() -> Self {
        let membership = MembershipConfig { max_size: 200, ..MembershipConfig::new(GroupType::Share) };
        ShareConfig { membership, initialize_retry_interval_ms: 30_000 }
    }
}

impl GroupCoordinator {
    /// The latest state of a share group.
    pub fn share_group(&self, group_id: &str) -> Option<&ShareGroup> {
        match self.groups.latest(group_id)? {
            Group::Share(group) => Some(group),
            _ => None,
        }
    }

    /// ShareGroupDescribe of one group, at the high watermark.
    pub fn describe_share_group(&self, group_id: &str) -> Result<Undescribed, ApiError> {
        let group = as_share_group(self.groups.committed(group_id), group_id)?.clone();
        let (steps, image) = (group.steps(&[], &self.topics), Arc::clone(&self.topics.image));
        Ok(Undescribed { steps, describe: Box::new(move || group.describe(&image)) })
    }

    /// Those for which a share group has offsets; none for any other group.
    pub fn initialized_partitions(&self, group_id: &str) -> Partitions {
        self.share_group(group_id).map(|group| group.initialized().clone()).unwrap_or_default()
    }

    /// Each heartbeat looks at all targets, and at all partitions of the group.
    pub(super) fn steps_of_share_request(&self, request: &Request) -> usize {
        let (names, partitions) = match &request.operation {
            Operation::Heartbeat(heartbeat) => (heartbeat.topic_names.as_deref().unwrap_or_default(), 0),
            Operation::Alter(partitions) => (&[][..], partitions.all().len()),
            _ => (&[][..], 0),
        };
        match self.share_group(&request.group_id) {
            Some(group) => partitions + group.steps(names, &self.topics),
            None => partitions + self.topics.steps(names.iter().map(String::as_str)),
        }
    }

    pub(super) fn share_request(&mut self, token: RequestToken, request: Request, cx: &mut GroupCx<'_>) {
        let Request { group_id, operation } = request;
        let decided = self.share_draft_for(&group_id, &operation, cx.now).and_then(|mut draft| {
            let answer = draft.decide(&operation)?;
            Ok((draft.into_plan(), answer))
        });
        match decided {
            Err(error) => cx.reply(token, GroupResponse::Share(Err(error))),
            Ok((plan, answer)) => {
                if let (Answer::Standing(standing), Some(group)) = (&answer, self.share_group(&group_id))
                    && let Some(member) = group.members.get(standing.member_id.as_str())
                    && standing.member_epoch != LEAVE_EPOCH
                {
                    self.set_share_session(group, &member.id, cx.now, cx.timers);
                }
                self.carry_out(plan, cx);
                cx.reply_when_committed(token, GroupResponse::Share(Ok(answer)));
            }
        }
    }

    fn share_draft_for(&self, group_id: &str, operation: &Operation, now: Now) -> Result<Draft<'_>, ApiError> {
        let group = match (self.groups.latest(group_id), operation) {
            (None, Operation::Alter(_) | Operation::Heartbeat(api::Heartbeat { member_epoch: 0, .. })) => {
                ShareGroup::new(group_id)
            }
            (None, Operation::Heartbeat(api::Heartbeat { member_epoch: 1.., .. })) => {
                return Err(ApiError::new(KafkaError::GroupIdNotFound, format!("Share group {group_id} not found.")));
            }
            (group, _) => as_share_group(group, group_id)?.clone(),
        };
        Ok(self.share_draft(group, now))
    }

    fn share_draft(&self, group: ShareGroup, now: Now) -> Draft<'_> {
        Draft { group, records: Vec::new(), config: &self.config, topics: &self.topics, now }
    }

    pub(super) fn fence_share_member(&self, group: &ShareGroup, member_id: &str, why: &str, now: Now) -> Option<Plan> {
        let mut draft = self.share_draft(group.clone(), now);
        draft.fence(&group.members.get(member_id)?.id, why);
        Some(draft.into_plan())
    }

    /// The records by which share groups forget topics. The share coordinator sees to its part itself.
    pub(super) fn share_topics_deleted(&self, topics: &[DeletedTopic]) -> Vec<CoordinatorRecord> {
        let mut gone: Vec<_> = topics.iter().map(|topic| topic.topic_id).collect();
        gone.sort_unstable();
        let record = |(group_id, group): (&Arc<str>, &Group)| {
            let Group::Share(group) = group else { return None };
            let rest = group.states().without_topics(&gone);
            (rest != *group.states()).then(|| Change::States(Some(rest.value(&self.topics.image))).record(group_id))
        };
        self.groups.iter_latest().filter_map(record).collect()
    }

    pub(super) fn replay_share(&mut self, offset: i64, group_id: &str, change: Change, env: &mut ReplayEnv<'_, Self>) {
        let mut group = match self.share_group(group_id) {
            Some(group) => Box::new(group.clone()),
            None if change.is_tombstone() => return,
            None => Box::new(ShareGroup::new(group_id)),
        };
        let member_id = match &change {
            Change::Epoch(None) => return self.groups.put(group_id, None, offset),
            Change::Member(id, _) => Some(Arc::clone(id)),
            Change::States(_) => {
                group.soft.initializing_since_ms = env.now.mono_ms;
                None
            }
            _ => None,
        };
        group.apply(change, &self.config.memory);
        if let Some(member_id) = member_id {
            self.set_share_session(&group, &member_id, env.now, env.timers);
        }
        self.groups.put(group_id, Some(Group::Share(group)), offset);
    }

    /// Loading may have taken long, and is not counted.
    pub(super) fn on_share_group_loaded(&self, group: &ShareGroup, cx: &mut GroupCx<'_>) {
        tracing::info!("Loaded share group {} with {} members.", group.id, group.members.len());
        group.members.keys().for_each(|member_id| self.set_share_session(group, member_id, cx.now, cx.timers));
    }

    /// It begins anew, or ends with its member.
    fn set_share_session(&self, group: &ShareGroup, id: &Arc<str>, now: Now, timers: &mut Timers<TimerKey, TimerTask>) {
        let ms = || self.config.share.membership.session_timeout_ms(&self.topics.image, &group.id);
        Deadline::Session.set(&group.id, id, group.members.contains_key(id).then(ms), now, timers);
    }
}

fn as_share_group<'a>(group: Option<&'a Group>, group_id: &str) -> Result<&'a ShareGroup, ApiError> {
    let text = match group {
        Some(Group::Share(group)) => return Ok(group),
        Some(_) => format!("Group {group_id} is not a share group."),
        None => format!("Group {group_id} not found."),
    };
    Err(ApiError::new(KafkaError::GroupIdNotFound, text))
}
