//! The timers of members, and their end when one runs out.

use super::Plan;
use crate::coordinator::group::{Followup, Group, GroupCoordinator, GroupCx, TimerKey, TimerTask};
use crate::coordinator::timers::Timers;
use ottla_base::clock::Now;
use std::sync::Arc;

/// What a member has to do in time, or it is fenced.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Deadline {
    /// Send a heartbeat.
    Session,
    /// Give up what it was told to.
    Revocation,
    /// A classic member: join again.
    Join,
    /// A classic member: fetch its assignment.
    Sync,
}

impl Deadline {
    /// Its time begins anew, or ends with `None`.
    pub(in crate::coordinator::group) fn set(
        self,
        group_id: &Arc<str>,
        member_id: &Arc<str>,
        ms: Option<i32>,
        now: Now,
        timers: &mut Timers<TimerKey, TimerTask>,
    ) {
        let key = TimerKey::Member(Arc::clone(group_id), Arc::clone(member_id), self);
        match ms.map(|ms| now.mono_ms.saturating_add(ms.max(0).unsigned_abs().into())) {
            Some(at_ms) => timers.schedule(key, at_ms, TimerTask::Heartbeat),
            None => drop(timers.cancel(&key)),
        }
    }

    fn why(self) -> &'static str {
        match self {
            Deadline::Session => "the member session expired",
            Deadline::Revocation => "it has not given up its partitions within the rebalance timeout",
            Deadline::Join => "the classic member failed to join within the rebalance timeout",
            Deadline::Sync => "the member failed to sync within timeout",
        }
    }
}

impl GroupCoordinator {
    pub(in crate::coordinator::group) fn on_deadline(
        &mut self,
        group_id: Arc<str>,
        member_id: Arc<str>,
        deadline: Deadline,
        cx: &mut GroupCx<'_>,
    ) {
        let (why, now) = (deadline.why(), cx.now);
        // `None` if there is no such member.
        let plan = match self.groups.latest(&group_id) {
            Some(Group::Share(group)) => self.fence_share_member(group, &member_id, why, now),
            Some(Group::Classic(_)) | None => None,
            Some(Group::Consumer(group)) => self.fence_consumer(group, &member_id, why, now),
            Some(Group::Streams(group)) => self.fence_streams_member(group, &member_id, why, now),
        };
        let Some(plan) = plan else { return };
        let followup = Followup::Fenced(TimerKey::Member(group_id, member_id, deadline), plan.followup.map(Box::new));
        self.carry_out(Plan { followup: Some(followup), ..plan }, cx);
    }
}
