//! The timers of members: set by replay, by heartbeats and after loading. A member whose timer fires is fenced.

use super::{Assignment, Change, CoordinatorResult, Env, Existing, GroupKind, Member, ModernGroup, Topics};
use crate::group::{AppendCompletion, Deadline, GroupConfig, TimerKey, TimerTask};
use crate::timers::Timers;
use ottla_base::clock::Now;
use std::sync::Arc;

/// The timers of a shard, and what their durations depend on.
#[derive(Debug)]
pub(crate) struct Deadlines<'a> {
    pub config: &'a GroupConfig,
    pub topics: &'a Topics,
    pub now: Now,
    pub timers: &'a mut Timers<TimerKey, TimerTask>,
}

impl Deadlines<'_> {
    /// Starts a member's timer again, or cancels it if the deadline does not apply. Does nothing for a non-member.
    pub(crate) fn restart<K: GroupKind>(&mut self, group: &ModernGroup<K>, member_id: &str, deadline: Deadline) {
        let Some(member) = group.members.get(member_id) else { return };
        let key = group.timer_key(&member.id, deadline);
        match self.timeout_ms(group, member, deadline) {
            Some(timeout_ms) => self.schedule(key, timeout_ms),
            None => _ = self.timers.cancel(&key),
        }
    }

    pub(crate) fn schedule(&mut self, key: TimerKey, timeout_ms: i32) {
        let at_ms = self.now.mono_ms.saturating_add(timeout_ms.max(0).unsigned_abs().into());
        self.timers.schedule(key, at_ms, TimerTask::Heartbeat);
    }

    fn timeout_ms<K: GroupKind>(&self, group: &ModernGroup<K>, member: &Member<K>, deadline: Deadline) -> Option<i32> {
        match deadline {
            Deadline::Session => K::classic_session_timeout_ms(&member.metadata)
                .or_else(|| Some(K::membership(self.config).session_timeout_ms(&self.topics.image, &group.id))),
            Deadline::Revocation if member.uses_classic_protocol() || member.current.pending_revocation.is_empty() => {
                None
            }
            Deadline::Revocation | Deadline::Join | Deadline::Sync => K::rebalance_timeout_ms(&member.metadata),
        }
    }
}

impl<K: GroupKind> ModernGroup<K> {
    pub(crate) fn timer_key(&self, member_id: &Arc<str>, deadline: Deadline) -> TimerKey {
        TimerKey::Member { group_id: Arc::clone(&self.id), member_id: Arc::clone(member_id), deadline }
    }

    /// Applies a record from the log and updates the member timers. Returns the group, or `None` if the record deletes
    /// it.
    pub(crate) fn replay(mut self, change: Change<K>, deadlines: &mut Deadlines<'_>) -> Option<Self> {
        let touched = match &change {
            Change::GroupMetadata(None) => {
                deadlines.timers.cancel(&TimerKey::InitialDelay(self.id));
                return None;
            }
            Change::MemberMetadata(id, _) => Some((Arc::clone(id), Deadline::Session)),
            Change::CurrentAssignment(id, _) => Some((Arc::clone(id), Deadline::Revocation)),
            _ => None,
        };
        self.note_change(&change, deadlines.now);
        K::on_replay(&mut self, &change, deadlines.now);
        self.apply(change, &deadlines.config.memory);
        match touched {
            Some((id, deadline)) if self.members.contains_key(&id) => deadlines.restart(&self, &id, deadline),
            Some((id, _)) => {
                for deadline in [Deadline::Session, Deadline::Revocation, Deadline::Join, Deadline::Sync] {
                    deadlines.timers.cancel(&self.timer_key(&id, deadline));
                }
            }
            None => {}
        }
        Some(self)
    }

    /// Starts all timers again, so that the time of loading does not count against the members.
    pub(crate) fn on_loaded(&self, env: &mut Env<'_, '_>) {
        tracing::info!("Loaded {} group {} with {} members.", K::TYPE.name(), self.id, self.members.len());
        for member_id in self.members.keys() {
            env.deadlines().restart(self, member_id, Deadline::Session);
            env.deadlines().restart(self, member_id, Deadline::Revocation);
        }
    }

    /// Fences a member that has missed a deadline.
    pub(crate) fn on_deadline(&mut self, member_id: &Arc<str>, deadline: Deadline, env: &mut Env<'_, '_>) {
        let Some(member) = self.members.get(member_id) else { return };
        let why = match deadline {
            Deadline::Session => "the member session expired",
            Deadline::Revocation => "it has not given up its partitions within the rebalance timeout",
            Deadline::Join => "the classic member failed to join within the rebalance timeout",
            Deadline::Sync => "the member failed to sync within timeout",
        };
        let mut result = CoordinatorResult::new(self.clone(), env);
        K::fence(&mut result, std::slice::from_ref(member), why);
        let then = result.completion.take().map(Box::new);
        result.completion = Some(AppendCompletion::Fenced { timer: self.timer_key(member_id, deadline), then });
        result.append(Existing::Own(self), env);
    }
}
