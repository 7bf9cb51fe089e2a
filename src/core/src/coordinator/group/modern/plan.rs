//! From a decision on a copy of a group to the log. The group itself changes when the log has the records.

use super::Soft;
use crate::coordinator::entries::Entries;
use crate::coordinator::group::api::{JoinGroupResponse, SyncGroupResponse};
use crate::coordinator::group::{CoordinatorRecord, Followup, Group, GroupCoordinator, GroupCx};
use crate::coordinator::memory::{Held, Memory};
use crate::coordinator::runtime::Replay;
use crate::errors::{ApiError, KafkaError};
use ottla_base::clock::Now;
use ottla_record::generated::group::CoordinatorRecordValue as Value;
use std::sync::Arc;

/// What is left of a draft when it is decided.
pub struct Plan {
    pub group_id: Arc<str>,
    /// One batch, unless that is too large for the log: see [`cuts`].
    pub records: Vec<CoordinatorRecord>,
    pub followup: Option<Followup>,
    pub soft: Soft,
}

impl GroupCoordinator {
    pub(in crate::coordinator::group) fn carry_out(&mut self, plan: Plan, cx: &mut GroupCx<'_>) {
        let mut cuts = cuts(&plan.records);
        if plan.records.iter().any(is_target_epoch) {
            self.assigned_last = Some(Arc::clone(&plan.group_id));
        }
        if let Some(soft) = self.groups.latest_mut(&plan.group_id).and_then(Group::soft_mut) {
            // The hash may be that of records which the log will refuse. What members hold has no part in it.
            let hashed_at = plan.soft.hashed_at.filter(|_| plan.records.iter().all(is_current));
            *soft = Soft { hashed_at, ..plan.soft };
        } else if let Some((upgraded, mut env)) = self.classic_and_env(&plan.group_id, cx) {
            // A part of an upgrade would lose what the members hold.
            cuts.clear();
            for member in upgraded.members.values_mut() {
                if let Some(token) = member.awaiting_join.take() {
                    env.reply_join(token, JoinGroupResponse::error(KafkaError::RebalanceInProgress, &member.member_id));
                }
                if let Some(token) = member.awaiting_sync.take() {
                    env.reply_sync(token, SyncGroupResponse::error(KafkaError::RebalanceInProgress));
                }
            }
        }
        cx.write_entries(Entries::Divisible(plan.records, cuts), Replay::Yes, plan.followup);
    }

    /// Tells the group whose targets the last call has computed when that ended.
    pub(in crate::coordinator::group) fn note_end_of_assignment(&mut self, began: Now, ended: Now) {
        let group = self.assigned_last.take().and_then(|group_id| self.groups.latest_mut(&group_id));
        if let Some(soft) = group.and_then(Group::soft_mut) {
            soft.computed_ms = (began.wall_ms, ended.wall_ms);
        }
    }
}

/// Where a batch may begin: at each computed target, at their epoch behind them, and at the topics of each pattern.
///
/// A log may end at any of these places. Targets whose epoch is missing count as out of date, and are computed again;
/// until then a member gets only what nobody holds. Topics of a pattern without the group's next epoch change its hash.
fn cuts(records: &[CoordinatorRecord]) -> Vec<usize> {
    let mut cuts: Vec<usize> = match records.iter().rposition(is_target_epoch) {
        Some(at) => (at - records[..at].iter().rev().take_while(|record| is_target(record)).count()..=at).collect(),
        None => (0..records.len()).filter(|at| is_resolved_pattern(&records[*at])).collect(),
    };
    cuts.retain(|at| *at > 0);
    cuts
}

fn is_target(record: &CoordinatorRecord) -> bool {
    use Value::{ConsumerGroupTargetAssignmentMember as Consumer, ShareGroupTargetAssignmentMember as Share};
    matches!(record.value, Some((Consumer(_) | Share(_) | Value::StreamsGroupTargetAssignmentMember(_), _)))
}

fn is_target_epoch(record: &CoordinatorRecord) -> bool {
    use Value::{ConsumerGroupTargetAssignmentMetadata as Consumer, ShareGroupTargetAssignmentMetadata as Share};
    matches!(record.value, Some((Consumer(_) | Share(_) | Value::StreamsGroupTargetAssignmentMetadata(_), _)))
}

fn is_current(record: &CoordinatorRecord) -> bool {
    use Value::{ConsumerGroupCurrentMemberAssignment as Consumer, ShareGroupCurrentMemberAssignment as Share};
    matches!(record.value, Some((Consumer(_) | Share(_) | Value::StreamsGroupCurrentMemberAssignment(_), _)))
}

fn is_resolved_pattern(record: &CoordinatorRecord) -> bool {
    matches!(record.value, Some((Value::ConsumerGroupRegularExpression(_), _)))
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
