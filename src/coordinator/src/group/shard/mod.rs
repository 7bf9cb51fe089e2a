//! The dispatcher of one partition of `__consumer_offsets` (`GroupCoordinatorShard`).
//!
//! It owns the groups and the offsets, and hands each request (`requests`), record (`replay`), timer and append result
//! to the one that it is for. `reads` has the pure reads, and `steps` estimates the work of an operation.
//!
//! Invariant: the dispatcher uses the kinds of group, and no kind uses the dispatcher (`tests/rules/layers.rs`).

mod reads;
mod replay;
mod requests;
mod steps;

use super::api::{
    DeletedTopic, GroupRequest, GroupResponse, JoinGroupResponse, LeaveGroupResponse, OffsetDeleteResponse,
    OffsetFetchResponse, SyncGroupResponse, UNKNOWN_MEMBER_ID,
};
use super::classic::{self, ClassicGroup};
use super::modern::{Env, Existing, Topics};
use super::offsets::{KeptOffsets, OffsetMetadataManager, OffsetStore};
use super::registry::{Group, GroupRegistry, Registered, match_group};
use super::streams::Streams;
use super::{AppendCompletion, CoordinatorRecord, ExpectedMembers, GroupConfig, GroupCx, TimerKey, TimerTask};
use crate::runtime::{ReplayEnv, RequestToken, StateMachine, TransactionResult, WriteFailure, operation_error};
use ottla_base::clock::Now;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_config::strict::Strictness;
use ottla_metadata::MetadataImage;
use std::convert::Infallible;
use std::sync::Arc;

/// The delay before fencing a member is retried, if the log rejected the append.
const FENCE_RETRY_MS: u64 = 500;
/// The delay before the offsets of kept topics are written again, if the log rejected the append.
const KEPT_OFFSETS_RETRY_MS: u64 = 1_000;

/// The state of one shard.
#[derive(Debug)]
pub struct GroupCoordinator {
    config: GroupConfig,
    strictness: Strictness,
    expected: Arc<ExpectedMembers>,
    pub(super) groups: GroupRegistry,
    offsets: OffsetStore,
    kept: KeptOffsets,
    topics: Topics,
    /// Deleted topics whose offset tombstones the log rejected. They are retried after the next successful append.
    pub(super) undeleted: Vec<DeletedTopic>,
    /// The group whose target assignment was computed last, until the duration of that computation is reported.
    last_assigned: Option<Arc<str>>,
}

impl GroupCoordinator {
    /// Creates a coordinator without groups or offsets.
    pub fn new(config: GroupConfig) -> GroupCoordinator {
        GroupCoordinator {
            config,
            strictness: Strictness::default(),
            expected: Arc::default(),
            groups: GroupRegistry::default(),
            offsets: OffsetStore::default(),
            kept: KeptOffsets::default(),
            topics: Topics::default(),
            undeleted: Vec::new(),
            last_assigned: None,
        }
    }

    pub fn with_strictness(self, strictness: Strictness) -> GroupCoordinator {
        GroupCoordinator { strictness, ..self }
    }

    pub fn with_expected_members(self, expected: Arc<ExpectedMembers>) -> GroupCoordinator {
        GroupCoordinator { expected, ..self }
    }

    /// Applies changed settings. Timers that are set keep their deadlines.
    #[cfg(test)]
    pub(crate) fn set_config(&mut self, config: GroupConfig) {
        self.config = config;
    }

    fn offset_manager(&self) -> OffsetMetadataManager<'_> {
        let GroupCoordinator { offsets, kept, topics, groups, config, .. } = self;
        OffsetMetadataManager { offsets, kept, image: &topics.image, groups, config }
    }

    /// Borrows the groups and an operation's context at the same time.
    fn split<'a, 'b>(&'a mut self, cx: &'a mut GroupCx<'b>) -> (&'a mut GroupRegistry, Env<'a, 'b>) {
        let GroupCoordinator { config, strictness, expected, groups, topics, last_assigned, .. } = self;
        (groups, Env { cx, config, strictness: *strictness, expected, topics, last_assigned })
    }

    /// Looks up `group_id` for an operation of the kind `K`, and returns the operation's context too.
    fn modern<'a, 'b, K: Registered>(
        &'a mut self,
        group_id: &str,
        cx: &'a mut GroupCx<'b>,
    ) -> (Existing<'a, K>, Env<'a, 'b>) {
        let (groups, env) = self.split(cx);
        (groups.existing(group_id), env)
    }

    /// Runs `operation` if there is a classic group with this id, and checks the group's invariants.
    fn with_classic(
        &mut self,
        group_id: &str,
        cx: &mut GroupCx<'_>,
        operation: impl FnOnce(&mut ClassicGroup, &mut classic::Env<'_, '_>),
    ) {
        if let Some(Group::Classic(group)) = self.groups.latest_mut(group_id) {
            group.checked(&mut classic::Env { cx, config: &self.config, expected: &self.expected }, operation);
        }
    }
}

impl StateMachine for GroupCoordinator {
    type Record = CoordinatorRecord;
    type Request = GroupRequest;
    type Response = GroupResponse;
    type TimerKey = TimerKey;
    type TimerTask = TimerTask;
    type Followup = AppendCompletion;
    type Call = Infallible;

    fn on_metadata(&mut self, image: &Arc<MetadataImage>) {
        self.topics.follow(image);
    }

    fn steps(&self, request: &GroupRequest, now: Now) -> usize {
        self.steps_of_request(request, now)
    }

    fn timer_steps(&self, key: &TimerKey) -> usize {
        self.steps_of_timer(key)
    }

    fn on_finished(&mut self, began: Now, ended: Now) {
        if let Some(group) = self.last_assigned.take().and_then(|group_id| self.groups.latest_mut(&group_id)) {
            match_group!(group, _ => {}, group => group.on_assignment_computed(began, ended));
        }
    }

    fn handle(&mut self, token: RequestToken, request: GroupRequest, cx: &mut GroupCx<'_>) {
        if let Some(response) = request.rejection(&self.config) {
            return cx.reply(token, response);
        }
        self.dispatch(token, request, cx);
    }

    fn replay(&mut self, offset: i64, producer_id: i64, record: CoordinatorRecord, env: &mut ReplayEnv<'_, Self>) {
        self.replay_record(offset, producer_id, record, env);
    }

    fn replay_end_transaction_marker(&mut self, offset: i64, producer_id: i64, result: TransactionResult) {
        self.offsets.end_transaction(offset, producer_id, result);
        self.kept.end_transaction(producer_id, result);
    }

    fn on_written(&mut self, completion: &AppendCompletion, last_offset: i64) {
        if let AppendCompletion::NewGroup(group_id) = completion {
            self.groups.written(group_id, last_offset);
        }
    }

    fn on_decided(&mut self, completion: AppendCompletion, result: Result<(), WriteFailure>, cx: &mut GroupCx<'_>) {
        match completion {
            AppendCompletion::NewGroup(group_id) => {
                if let Err(WriteFailure::Rejected(error)) = result {
                    tracing::warn!(
                        "Failed to write empty metadata for group {group_id}: {error}. The group is not created, and \
                         its members have to join again. If this recurs, check the ISR and the disks of \
                         __consumer_offsets."
                    );
                    if let Some(Group::Classic(group)) = self.groups.forget_unwritten(&group_id) {
                        group.on_rejected(operation_error(error), cx);
                    }
                }
            }
            AppendCompletion::EmptyGroup(group_id) => {
                if let Err(failure) = result {
                    // The previous generation is the last that the log knows. If this node fails now, its members are
                    // dropped again when their sessions end.
                    tracing::warn!(
                        "Failed to write empty metadata for group {group_id}: {}. After a coordinator change, its \
                         former members may reappear until their sessions expire. If this recurs, check the ISR and \
                         the disks of __consumer_offsets.",
                        failure.error()
                    );
                }
            }
            AppendCompletion::TopicsDeleted(topics) => {
                // Each part of a split deletion is rejected separately, so avoid queuing the same topics twice.
                if matches!(result, Err(WriteFailure::Rejected(_))) && !self.undeleted.ends_with(&topics) {
                    self.undeleted.extend_from_slice(&topics);
                }
            }
            AppendCompletion::KeptOffsets => {
                if let Err(WriteFailure::Rejected(_)) = result {
                    cx.schedule(TimerKey::KeptOffsets, KEPT_OFFSETS_RETRY_MS, TimerTask::Expiry);
                }
            }
            AppendCompletion::Fenced { timer, then } => match (result, then) {
                (Err(WriteFailure::Rejected(_)), _) => cx.schedule(timer, FENCE_RETRY_MS, TimerTask::Heartbeat),
                (_, Some(then)) => self.on_decided(*then, result, cx),
                (_, None) => {}
            },
            AppendCompletion::AwaitsSync(timer) => {
                if let Err(WriteFailure::Rejected(_)) = result {
                    cx.timers.cancel(&timer);
                }
            }
            AppendCompletion::Downgraded { group_id, generation_id, rebalances } => {
                if let Ok(()) | Err(WriteFailure::TimedOut) = result {
                    self.with_classic(&group_id, cx, |group, env| group.on_downgraded(generation_id, rebalances, env));
                }
            }
            AppendCompletion::Join(join) => match result {
                Ok(()) => self.join_group(*join, cx),
                Err(failure) => {
                    let response = JoinGroupResponse::error(operation_error(failure.error()), UNKNOWN_MEMBER_ID);
                    cx.reply(join.token, GroupResponse::JoinGroup(response));
                }
            },
            AppendCompletion::Sync(write) => {
                self.with_classic(&write.group_id.clone(), cx, |group, env| {
                    group.on_assignment_written(write, result, env)
                });
            }
            AppendCompletion::StaticMember(write) => {
                self.with_classic(&write.group_id.clone(), cx, |group, env| {
                    group.on_static_member_written(write, result, env)
                });
            }
        }
    }

    fn on_high_watermark(&mut self, high_watermark: i64, env: &mut ReplayEnv<'_, Self>) {
        if !self.undeleted.is_empty() {
            env.timers.schedule(TimerKey::RetryTopicDeletion, env.now.mono_ms, TimerTask::Expiry);
        }
        self.offsets.commit(high_watermark);
        self.kept.commit(high_watermark);
        self.groups.commit(high_watermark);
    }

    fn on_timer(&mut self, key: TimerKey, task: TimerTask, cx: &mut GroupCx<'_>) {
        match key {
            TimerKey::Expiry => {
                self.offset_manager().expire_offsets(cx);
                self.offset_manager().schedule_review(cx);
            }
            TimerKey::KeptOffsets => self.offset_manager().review_kept_offsets(cx),
            TimerKey::RetryTopicDeletion => {
                let topics = std::mem::take(&mut self.undeleted);
                self.offset_manager().topics_deleted(&topics, cx);
            }
            TimerKey::Member { group_id, member_id, deadline } => {
                let (groups, mut env) = self.split(cx);
                if let Some(group) = groups.latest_mut(&group_id) {
                    match_group!(group, _ => {}, group => group.on_deadline(&member_id, deadline, &mut env));
                }
            }
            TimerKey::InitialDelay(group_id) => {
                if let (Existing::Own(group), mut env) = self.modern::<Streams>(&group_id, cx) {
                    group.on_initial_delay(&mut env);
                }
            }
            TimerKey::Join(group_id) | TimerKey::Sync(group_id) => {
                self.with_classic(&group_id, cx, |group, env| group.on_phase_timer(task, env));
            }
            TimerKey::Heartbeat(group_id, member_id) => {
                self.with_classic(&group_id, cx, |group, env| group.on_heartbeat_expired(&member_id, env));
            }
        }
    }

    fn on_time_skipped(&mut self, cx: &mut GroupCx<'_>) {
        cx.schedule(TimerKey::Expiry, 0, TimerTask::Expiry);
    }

    fn on_loaded(&mut self, cx: &mut GroupCx<'_>) {
        let (groups, mut env) = self.split(cx);
        for group in groups.iter_latest_mut() {
            match_group!(
                group,
                group => group.checked(&mut env.classic(), ClassicGroup::on_loaded),
                group => group.on_loaded(&mut env)
            );
        }
        cx.schedule(TimerKey::Expiry, self.config.offsets_retention_check_interval_ms, TimerTask::Expiry);
        self.offset_manager().schedule_review(cx);
    }

    fn on_unloaded(&mut self, cx: &mut GroupCx<'_>) {
        for group in self.groups.iter_latest_mut() {
            if let Group::Classic(group) = group {
                group.on_unloaded(cx);
            }
        }
    }

    fn error_response(response: GroupResponse, error: KafkaError) -> GroupResponse {
        let mapped = operation_error(error);
        match response {
            GroupResponse::JoinGroup(r) => GroupResponse::JoinGroup(JoinGroupResponse::error(mapped, &r.member_id)),
            GroupResponse::SyncGroup(_) => GroupResponse::SyncGroup(SyncGroupResponse::error(mapped)),
            GroupResponse::Share(_) => GroupResponse::Share(Err(ApiError::bare(mapped))),
            GroupResponse::ConsumerHeartbeat(_) => GroupResponse::ConsumerHeartbeat(Err(ApiError::bare(mapped))),
            GroupResponse::Heartbeat(_) => GroupResponse::Heartbeat(mapped),
            GroupResponse::StreamsHeartbeat(_) => GroupResponse::StreamsHeartbeat(Err(ApiError::bare(mapped))),
            GroupResponse::LeaveGroup(_) => {
                GroupResponse::LeaveGroup(LeaveGroupResponse { error: mapped, members: Vec::new() })
            }
            GroupResponse::OffsetCommit(mut r) => {
                for (_, result) in r.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
                    *result = mapped;
                }
                GroupResponse::OffsetCommit(r)
            }
            GroupResponse::OffsetFetch(r) => {
                // Consumers before 3.9 do not retry a fetch that fails with COORDINATOR_NOT_AVAILABLE.
                let error = match mapped {
                    KafkaError::CoordinatorNotAvailable => KafkaError::NotCoordinator,
                    other => other,
                };
                GroupResponse::OffsetFetch(OffsetFetchResponse { error, topics: Vec::new(), ..r })
            }
            GroupResponse::OffsetDelete(_) => {
                GroupResponse::OffsetDelete(OffsetDeleteResponse { error: mapped, topics: Vec::new() })
            }
            GroupResponse::DeleteGroups(results) => {
                GroupResponse::DeleteGroups(results.into_iter().map(|(group_id, _)| (group_id, mapped)).collect())
            }
            GroupResponse::CompleteTransaction(_) => GroupResponse::CompleteTransaction(error),
            GroupResponse::Done(_) => GroupResponse::Done(mapped),
        }
    }
}
