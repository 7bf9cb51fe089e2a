//! From a decision on a copy of a group to the log. The group itself changes when the log has the records.

use super::Soft;
use crate::controller::ApiError;
use crate::coordinator::group::api::{JoinGroupResponse, SyncGroupResponse};
use crate::coordinator::group::{CoordinatorRecord, Followup, Group, GroupCoordinator, GroupCx};
use crate::coordinator::memory::{Held, Memory};
use crate::coordinator::runtime::Replay;
use crate::errors::KafkaError;
use std::sync::Arc;

/// What is left of a draft when it is decided.
pub struct Plan {
    pub group_id: Arc<str>,
    /// One batch.
    pub records: Vec<CoordinatorRecord>,
    pub followup: Option<Followup>,
    pub soft: Soft,
}

impl GroupCoordinator {
    pub(in crate::coordinator::group) fn carry_out(&mut self, plan: Plan, cx: &mut GroupCx<'_>) {
        if let Some(soft) = self.groups.latest_mut(&plan.group_id).and_then(Group::soft_mut) {
            // The hash may be that of records which the log will refuse.
            *soft = Soft { hashed_at: plan.soft.hashed_at.filter(|_| plan.records.is_empty()), ..plan.soft };
        } else if let Some((upgraded, mut env)) = self.classic_and_env(&plan.group_id, cx) {
            for member in upgraded.members.values_mut() {
                if let Some(token) = member.awaiting_join.take() {
                    env.reply_join(token, JoinGroupResponse::error(KafkaError::RebalanceInProgress, &member.member_id));
                }
                if let Some(token) = member.awaiting_sync.take() {
                    env.reply_sync(token, SyncGroupResponse::error(KafkaError::RebalanceInProgress));
                }
            }
        }
        cx.write(plan.records, Replay::Yes, plan.followup);
    }
}

impl Group {
    fn soft_mut(&mut self) -> Option<&mut Soft> {
        match self {
            Group::Share(group) => Some(&mut group.soft),
            Group::Classic(_) => None,
            Group::Consumer(group) => Some(&mut group.soft),
            Group::Streams(group) => Some(&mut group.soft),
        }
    }
}

/// Whether there is room for a member of so many `bytes`, in the place of what it holds now.
pub fn check_memory(memory: &Arc<Memory>, bytes: usize, before: &Held, group_id: &str) -> Result<(), ApiError> {
    if memory.try_hold(bytes, before).is_some() {
        return Ok(());
    }
    let text =
        format!("The members of all groups keep {} bytes in memory, and may keep {}.", memory.used(), memory.limit());
    tracing::warn!("Group {group_id} takes no other member. {text}");
    Err(ApiError::new(KafkaError::GroupMaxSizeReached, text))
}
