//! The events of a classic group other than requests: its timers, loading and unloading, and a downgrade that creates
//! it.

use super::group::{ClassicGroup, ClassicGroupState};
use super::rebalance::Env;
use crate::group::api::{JoinGroupResponse, SyncGroupResponse, UNKNOWN_MEMBER_ID};
use crate::group::{GroupCx, GroupResponse, TimerTask};
use ottla_base::errors::KafkaError;

impl ClassicGroup {
    /// The timer of the join phase or of the sync phase has fired.
    pub(crate) fn on_phase_timer(&mut self, task: TimerTask, env: &mut Env<'_, '_>) {
        let is_joining = self.state == ClassicGroupState::PreparingRebalance;
        match task {
            TimerTask::CompleteJoin if is_joining => self.complete_join(env),
            TimerTask::InitialDelay { delay_ms, remaining_ms } if is_joining => {
                self.on_initial_delay(delay_ms, remaining_ms, env)
            }
            TimerTask::PendingSync { generation_id } => self.on_pending_sync(generation_id, env),
            _ => {}
        }
    }

    /// Starts the sessions of the members, and a rebalance if there are too many.
    pub(crate) fn on_loaded(&mut self, env: &mut Env<'_, '_>) {
        let group_id = &self.group_id;
        let size = self.members.len();
        let max_size = env.config.max_size;
        tracing::info!("Loaded classic group {group_id} with {size} members.");
        self.members.keys().for_each(|member_id| self.reschedule_heartbeat(member_id, env.cx));
        if size > max_size {
            let reason = format!(
                "Freshly-loaded group {group_id} (size {size}) is over capacity {max_size}. Rebalancing in order to \
                 give a chance for consumers to commit offsets"
            );
            self.prepare_rebalance(&reason, env);
        }
    }

    /// Called once the record that downgraded a consumer group to this group at `generation_id` is in the log. Starts
    /// the members' sessions, and a rebalance if `rebalances` is set.
    pub(crate) fn on_downgraded(&mut self, generation_id: i32, rebalances: bool, env: &mut Env<'_, '_>) {
        if self.generation_id != generation_id {
            return;
        }
        self.members.keys().for_each(|member_id| self.reschedule_heartbeat(member_id, env.cx));
        if rebalances && self.state == ClassicGroupState::Stable {
            self.prepare_rebalance(&format!("Downgrade group {} from consumer to classic.", self.group_id), env);
        }
    }

    pub(crate) fn on_unloaded(&mut self, cx: &mut GroupCx<'_>) {
        tracing::info!("[GroupId={}] Unloading group metadata for generation {}.", self.group_id, self.generation_id);
        self.fail_parked_requests(KafkaError::NotCoordinator, cx);
    }

    /// Cancels the group's timers and fails its waiting joins, after the log has rejected the record that would have
    /// created the group.
    pub(crate) fn on_rejected(&self, error: KafkaError, cx: &mut GroupCx<'_>) {
        for timer in self.timer_keys() {
            cx.timers.cancel(&timer);
        }
        for token in self.members.values().filter_map(|member| member.awaiting_join) {
            cx.reply(token, GroupResponse::JoinGroup(JoinGroupResponse::error(error, UNKNOWN_MEMBER_ID)));
        }
    }

    /// Fails every pending JoinGroup and SyncGroup with `error`.
    pub(crate) fn fail_parked_requests(&mut self, error: KafkaError, cx: &mut GroupCx<'_>) {
        for member in self.members.values_mut() {
            if let Some(token) = member.awaiting_join.take() {
                cx.reply(token, GroupResponse::JoinGroup(JoinGroupResponse::error(error, &member.member_id)));
            }
            if let Some(token) = member.awaiting_sync.take() {
                cx.reply(token, GroupResponse::SyncGroup(SyncGroupResponse::error(error)));
            }
        }
    }
}
