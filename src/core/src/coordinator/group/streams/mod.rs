//! Streams groups (KIP-1071): the coordinator knows an application's topology, and gives its tasks to the members.
//!
//! Modules in reading order: [`api`], `config`, [`topology`], `configured` (the topology beside the topics), [`tasks`], `group` and
//! `member` (the state), `records`, `draft` (a decision), [`assignor`], `heartbeat`, `endpoints`, `offsets`. This file has the
//! replay and the timers.
//!
//! Invariants
//! - What is recorded changes only by replay, and an operation's records are one batch.
//!   Only targets that are too large for that are written in parts (`modern/plan.rs`).
//! - No task is active at two members, and no two members of a process have the same task.
//! - No task is given while a topic of the topology is missing or has the wrong number of partitions.
//!
//! Deliberately not here: making topics, which needs the rights of who asks.

pub mod api;
pub mod assignor;
mod config;
mod configured;
mod draft;
mod endpoints;
mod group;
mod heartbeat;
mod member;
mod offsets;
mod records;
pub mod tasks;
pub mod topology;

pub use config::StreamsConfig;
pub use configured::Configured;
pub(super) use group::in_filters;
pub use group::{Reported, StreamsGroup};
pub use member::{Current, Member, Profile, State};
pub(super) use records::Change;

use self::draft::Draft;
use self::group::Live;
use super::modern::{Deadline, Plan};
use super::{Group, GroupCoordinator, GroupCx, TimerKey, TimerTask};
use crate::coordinator::runtime::ReplayEnv;
use crate::coordinator::timers::Timers;
use crate::errors::{ApiError, KafkaError};
use ottla_base::clock::Now;
use std::sync::Arc;

impl Draft<'_> {
    fn into_plan(self) -> (Plan, Live) {
        let Draft { group, records, .. } = self;
        (Plan { group_id: Arc::clone(&group.id), records, followup: None, soft: group.soft }, group.live)
    }
}

impl StreamsGroup {
    fn among<'a>(group: Option<&'a Group>, id: &str) -> Result<&'a StreamsGroup, ApiError> {
        let text = match group {
            Some(Group::Streams(group)) => return Ok(group),
            Some(_) => format!("Group {id} is not a streams group."),
            None => format!("Group {id} not found."),
        };
        Err(ApiError::new(KafkaError::GroupIdNotFound, text))
    }
}

impl GroupCoordinator {
    /// The latest state of a streams group.
    pub fn streams_group(&self, group_id: &str) -> Option<&StreamsGroup> {
        match self.groups.latest(group_id) {
            Some(Group::Streams(group)) => Some(group),
            _ => None,
        }
    }

    /// For StreamsGroupDescribe: a copy of the group at the high watermark.
    pub fn describe_streams_group(&self, group_id: &str) -> Result<StreamsGroup, ApiError> {
        StreamsGroup::among(self.groups.committed(group_id), group_id).cloned()
    }

    fn streams_draft(&self, group: &StreamsGroup, now: Now) -> Draft<'_> {
        Draft { group: group.clone(), records: Vec::new(), config: &self.config, topics: &self.topics, now }
    }

    pub(super) fn replay_streams(&mut self, offset: i64, id: &str, change: Change, env: &mut ReplayEnv<'_, Self>) {
        let mut group = match self.streams_group(id) {
            None if change.is_tombstone() => return,
            found => Box::new(found.map_or_else(|| StreamsGroup::new(id), StreamsGroup::clone)),
        };
        let (member_id, deadlines) = match &change {
            Change::Epoch(None) => {
                env.timers.cancel(&TimerKey::InitialDelay(Arc::clone(&group.id)));
                return self.groups.put(id, None, offset);
            }
            Change::Member(id, None) => (Some(Arc::clone(id)), &[Deadline::Session, Deadline::Revocation][..]),
            Change::Member(id, _) => (Some(Arc::clone(id)), &[Deadline::Session][..]),
            Change::Current(id, _) => (Some(Arc::clone(id)), &[Deadline::Revocation][..]),
            _ => (None, &[][..]),
        };
        group.apply(change, &self.config.memory);
        for (member_id, deadline) in member_id.iter().cycle().zip(deadlines) {
            self.set_streams_deadline(&group, member_id, *deadline, env.now, env.timers);
        }
        self.groups.put(id, Some(Group::Streams(group)), offset);
    }

    /// The time of a member begins anew, or ends if it does not apply.
    fn set_streams_deadline(
        &self,
        group: &StreamsGroup,
        member_id: &Arc<str>,
        deadline: Deadline,
        now: Now,
        timers: &mut Timers<TimerKey, TimerTask>,
    ) {
        let ms = group.members.get(member_id).and_then(|member| match deadline {
            Deadline::Session => Some(self.config.streams.membership.session_timeout_ms(&self.topics.image, &group.id)),
            _ => (!member.current.revoking.is_empty()).then_some(member.profile.rebalance_timeout_ms),
        });
        deadline.set(&group.id, member_id, ms, now, timers);
    }

    /// Loading may have taken long, and is not counted.
    pub(super) fn on_streams_group_loaded(&self, group: &StreamsGroup, cx: &mut GroupCx<'_>) {
        tracing::info!("Loaded streams group {} with {} members.", group.id, group.members.len());
        for deadline in [Deadline::Session, Deadline::Revocation] {
            group.members.keys().for_each(|id| self.set_streams_deadline(group, id, deadline, cx.now, cx.timers));
        }
    }

    /// `None` if there is no such member.
    pub(super) fn fence_streams_member(&self, group: &StreamsGroup, id: &str, why: &str, now: Now) -> Option<Plan> {
        let mut draft = self.streams_draft(group, now);
        draft.fence(&group.members.get(id)?.id, why);
        Some(draft.into_plan().0)
    }

    /// Those who have joined by now share the first targets. If this comes to nothing, the next heartbeat computes them.
    pub(super) fn on_initial_delay_over(&mut self, group_id: &str, cx: &mut GroupCx<'_>) {
        let Some(group) = self.streams_group(group_id).filter(|group| !group.members.is_empty()) else { return };
        let Some((_, configured)) = group.live.configured.as_ref().filter(|it| it.0 == group.metadata_hash) else {
            return;
        };
        let mut draft = self.streams_draft(group, cx.now);
        draft.update_targets(configured);
        self.carry_out(draft.into_plan().0, cx);
    }
}
