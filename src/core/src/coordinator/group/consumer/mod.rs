//! Consumer groups (KIP-848): the coordinator assigns, and members move to their targets one by one, with heartbeats.
//!
//! Modules in reading order: [`api`], `config`, `group` and `member` (the state), `records`, `draft` (a decision), [`assignor`], `heartbeat`,
//! `regexes`, `offsets`; `classic_members`, `embedded` and `migration` (both protocols in one group). This file has the replay and the timers.
//!
//! Invariants
//! - All of a group's state is recorded. It changes only by replay, and an operation's records are one batch.
//!   Only targets that are too large for that are written in parts (`modern/plan.rs`).
//! - No partition is held by two members, unless the leader of a classic group has made it so before an upgrade.
//! - A member's session runs from the replay of its record to that of its tombstone.

pub mod api;
pub mod assignor;
mod classic_members;
mod config;
mod draft;
mod embedded;
mod group;
mod heartbeat;
mod member;
mod migration;
mod offsets;
mod records;
mod regexes;

pub use config::ConsumerConfig;
pub use group::ConsumerGroup;
pub use member::{Current, Member, State};
pub(super) use records::Change;

use self::draft::Draft;
use super::modern::{Deadline, Plan, Undescribed};
use super::{ClassicState, CoordinatorRecord, Group, GroupCoordinator, GroupCx, TimerKey, TimerTask};
use crate::coordinator::runtime::ReplayEnv;
use crate::coordinator::timers::Timers;
use crate::errors::{ApiError, KafkaError};
use ottla_base::clock::Now;
use std::sync::Arc;

impl Draft<'_> {
    fn into_plan(self) -> Plan {
        Plan { group_id: Arc::clone(&self.group.id), records: self.records, followup: None, soft: self.group.soft }
    }
}

impl ConsumerGroup {
    /// The records that end it.
    pub(super) fn tombstones(&self) -> Vec<CoordinatorRecord> {
        self.end().iter().map(|change| change.record(&self.id)).collect()
    }
}

impl GroupCoordinator {
    /// The latest state of a consumer group.
    pub fn consumer_group(&self, group_id: &str) -> Option<&ConsumerGroup> {
        match self.groups.latest(group_id)? {
            Group::Consumer(group) => Some(group),
            _ => None,
        }
    }

    /// ConsumerGroupDescribe of one group, at the high watermark.
    pub fn describe_consumer_group(&self, group_id: &str) -> Result<Undescribed, ApiError> {
        let text = match self.groups.committed(group_id) {
            Some(Group::Consumer(group)) => {
                let (steps, assignor) = (group.steps(&[], &self.topics), group.assignor(&self.config.consumer));
                let (group, image) = (group.clone(), Arc::clone(&self.topics.image));
                return Ok(Undescribed { steps, describe: Box::new(move || group.describe(assignor, &image)) });
            }
            Some(_) => format!("Group {group_id} is not a consumer group."),
            None => format!("Group {group_id} not found."),
        };
        Err(ApiError::new(KafkaError::GroupIdNotFound, text))
    }

    fn draft(&self, group: &ConsumerGroup, now: Now) -> Draft<'_> {
        Draft { group: group.clone(), records: Vec::new(), config: &self.config, topics: &self.topics, now }
    }

    fn new_draft(&self, group_id: &str, now: Now) -> Draft<'_> {
        self.draft(&ConsumerGroup::new(group_id), now)
    }

    pub(super) fn replay_consumer(
        &mut self,
        offset: i64,
        group_id: &str,
        change: Change,
        env: &mut ReplayEnv<'_, Self>,
    ) {
        let mut group = match self.consumer_group(group_id) {
            Some(group) => Box::new(group.clone()),
            None if change.is_tombstone() => return,
            // A commit whose record compaction has left before this one has made a simple group.
            None => Box::new(ConsumerGroup::new(group_id)),
        };
        let touched = match &change {
            Change::Epoch(None) => return self.groups.put(group_id, None, offset),
            Change::Member(id, _) => Some((Arc::clone(id), Deadline::Session)),
            Change::Current(id, _) => Some((Arc::clone(id), Deadline::Revocation)),
            _ => None,
        };
        group.apply(change, &self.config.memory);
        if let Some((member_id, deadline)) = touched {
            let is_gone = !group.members.contains_key(&member_id);
            let all = [Deadline::Session, Deadline::Revocation, Deadline::Join, Deadline::Sync];
            for deadline in all.into_iter().filter(|other| is_gone || *other == deadline) {
                self.set_deadline(&group, &member_id, deadline, env.now, env.timers);
            }
        }
        self.groups.put(group_id, Some(Group::Consumer(group)), offset);
    }

    /// The time of a member that is in the log begins anew.
    fn start_deadline(&self, group_id: &str, member_id: &str, deadline: Deadline, cx: &mut GroupCx<'_>) {
        if let Some(group) = self.consumer_group(group_id)
            && let Some(member) = group.members.get(member_id)
        {
            self.set_deadline(group, &member.id, deadline, cx.now, cx.timers);
        }
    }

    /// Or ends it, if it does not apply.
    fn set_deadline(
        &self,
        group: &ConsumerGroup,
        member_id: &Arc<str>,
        deadline: Deadline,
        now: Now,
        timers: &mut Timers<TimerKey, TimerTask>,
    ) {
        let ms = group.members.get(member_id).and_then(|member| match (deadline, member.classic()) {
            (Deadline::Session, Some(classic)) => Some(classic.session_timeout_ms),
            (Deadline::Session, None) => {
                Some(self.config.consumer.membership.session_timeout_ms(&self.topics.image, &group.id))
            }
            (Deadline::Revocation, None) if !member.current.revoking.is_empty() => {
                Some(member.subscription.rebalance_timeout_ms)
            }
            (Deadline::Revocation, _) => None,
            (Deadline::Join | Deadline::Sync, _) => Some(member.subscription.rebalance_timeout_ms),
        });
        deadline.set(&group.id, member_id, ms, now, timers);
    }

    /// Loading may have taken long, and is not counted.
    pub(super) fn on_consumer_group_loaded(&self, group: &ConsumerGroup, cx: &mut GroupCx<'_>) {
        tracing::info!("Loaded consumer group {} with {} members.", group.id, group.members.len());
        for member_id in group.members.keys() {
            self.set_deadline(group, member_id, Deadline::Session, cx.now, cx.timers);
            self.set_deadline(group, member_id, Deadline::Revocation, cx.now, cx.timers);
        }
    }

    pub(super) fn fence_consumer(&self, group: &ConsumerGroup, member_id: &str, why: &str, now: Now) -> Option<Plan> {
        Some(self.draft(group, now).without(&[Arc::clone(group.members.get(member_id)?)], why))
    }

    /// The classic group that was made of a consumer group is in the log.
    pub(super) fn on_downgraded(&mut self, group_id: &str, generation_id: i32, rebalances: bool, cx: &mut GroupCx<'_>) {
        let Some((group, mut env)) = self.classic_and_env(group_id, cx) else { return };
        if group.generation_id != generation_id {
            return;
        }
        group.members.keys().for_each(|member_id| group.reschedule_heartbeat(member_id, env.cx));
        if rebalances && group.state == ClassicState::Stable {
            group.prepare_rebalance(&format!("Downgrade group {group_id} from consumer to classic."), &mut env);
        }
    }
}
