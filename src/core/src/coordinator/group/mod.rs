//! The group coordinator of one partition of `__consumer_offsets`: groups of each type, and committed offsets.
//!
//! Modules in reading order: [`api`] (requests and responses), [`config`], [`records`] (what is in the log), `classic` and
//! `member` (a group), `join`, `membership`, `rebalance` (its life), [`modern`] with [`consumer`], [`share`] and [`streams`]
//! (groups whose work it assigns itself), [`offsets`] and `commit` (committed offsets),
//! `registry` (the groups of the shard), `versioned`, `steps` (how much work an operation is), [`meters`].
//! Owned by the shard of its partition and run by [`super::runtime::Shard`].
//!
//! Invariants
//! - Offsets, and the existence of groups, change only by replaying records; pure reads see them at the high watermark.
//! - A classic group's members and state are soft between generations, as in Kafka: they change at once, and what a
//!   finished generation looked like is recorded. State equals the replay of the log for every group that is Stable or
//!   Empty and has no write under way.
//!
//! Deliberately not here: authorisation, existence of topics, wire versions.

pub mod api;
mod classic;
mod commit;
mod config;
pub mod consumer;
mod join;
mod member;
mod membership;
pub mod meters;
pub mod modern;
pub mod offsets;
mod rebalance;
pub mod records;
mod registry;
pub mod share;
mod steps;
pub mod streams;
mod versioned;

#[cfg(test)]
mod tests;

pub use api::{GroupRequest, GroupResponse, Requester};
pub use classic::{CONSUMER_PROTOCOL_TYPE, ClassicGroup, ClassicState};
pub use config::GroupConfig;
pub use member::Member;
pub use records::CoordinatorRecord;

use self::api::{
    DeletedTopic, DescribedGroup, JoinGroupRequest, JoinGroupResponse, LeaveGroupResponse, LeftMember, ListedGroup,
    OffsetDeleteResponse, OffsetFetchResponse, SyncGroupResponse,
};
use self::consumer::{Change, ConsumerGroup};
use self::join::Join;
use self::modern::{Deadline, Topics};
use self::offsets::{OffsetAndMetadata, OffsetStore, View};
use self::rebalance::Env;
use self::records::empty_group_metadata;
use self::registry::GroupRegistry;
use self::share::ShareGroup;
use self::streams::StreamsGroup;
use super::entries::Entries;
use super::runtime::{
    Cx, NO_PRODUCER_ID, Replay, ReplayEnv, RequestToken, Shard, StateMachine, TransactionResult, WriteFailure,
    operation_error,
};
use crate::coordinator::memory::Held;
use crate::errors::{ApiError, KafkaError};
use crate::metadata::MetadataImage;
use bytes::Bytes;
use ottla_base::clock::Now;
use ottla_record::generated::group::{CoordinatorRecordKey, CoordinatorRecordValue};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;

/// Until it is tried again to fence a member, if the log has refused that.
const FENCE_RETRY_MS: u64 = 500;

/// A coordinator shard of `__consumer_offsets`.
pub type GroupShard = Shard<GroupCoordinator>;
/// What operations of this coordinator work with.
pub type GroupCx<'a> = Cx<'a, GroupCoordinator>;

/// The state of one shard.
#[derive(Debug)]
pub struct GroupCoordinator {
    config: GroupConfig,
    groups: GroupRegistry,
    offsets: OffsetStore,
    topics: Topics,
    /// Deleted topics whose offsets are still there, for the log did not take their end. It is tried again when it takes something.
    undeleted: Vec<DeletedTopic>,
    /// The group whose targets were computed last, until it is told how long that took.
    assigned_last: Option<Arc<str>>,
}

/// A group of any type.
#[derive(Clone, Debug, PartialEq)]
pub enum Group {
    /// Joined by JoinGroup, or made by commits alone.
    Classic(Box<ClassicGroup>),
    /// Joined by ShareGroupHeartbeat.
    Share(Box<ShareGroup>),
    /// Joined by ConsumerGroupHeartbeat.
    Consumer(Box<ConsumerGroup>),
    /// Joined by StreamsGroupHeartbeat.
    Streams(Box<StreamsGroup>),
}

/// `Group.GroupType`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GroupType {
    /// KIP-848.
    Consumer,
    /// JoinGroup and SyncGroup.
    Classic,
    /// KIP-932.
    Share,
    /// KIP-1071.
    Streams,
}

impl GroupType {
    /// As ListGroups says it.
    pub fn name(self) -> &'static str {
        match self {
            GroupType::Consumer => "consumer",
            GroupType::Classic => "classic",
            GroupType::Share => "share",
            GroupType::Streams => "streams",
        }
    }
}

/// Names a timer.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TimerKey {
    /// The periodic clean-up of offsets.
    Expiry,
    /// Another try to end the offsets of deleted topics.
    Undeleted,
    /// The join phase of a group.
    Join(Arc<str>),
    /// The wait for more members of a streams group that was empty.
    InitialDelay(Arc<str>),
    /// The sync phase of a group.
    Sync(Arc<str>),
    /// The session of a member, or of an id that was handed out: (group, member).
    Heartbeat(Arc<str>, Arc<str>),
    /// What a member of a group that is not classic has to do: (group, member).
    Member(Arc<str>, Arc<str>, Deadline),
}

/// What a timer does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimerTask {
    /// Cleans up.
    Expiry,
    /// Ends the join phase.
    CompleteJoin,
    /// Ends the first join phase of an empty group, or extends it.
    InitialDelay {
        /// How long this delay is.
        delay_ms: u64,
        /// How long it may still be extended.
        remaining_ms: u64,
    },
    /// Drops who has not synced.
    PendingSync {
        /// In this generation.
        generation_id: i32,
    },
    /// Gives up a member.
    Heartbeat,
}

/// What is left to do when a write is decided.
#[derive(Debug)]
pub enum Followup {
    /// A group was made by a join: without its record it is not there.
    NewGroup(Arc<str>),
    /// A group has lost its last member.
    EmptyGroup(Arc<str>),
    /// A generation's assignment.
    Sync(SyncWrite),
    /// A static member's new id.
    StaticMember(StaticMemberWrite),
    /// Some of the offsets of these topics end.
    TopicsDeleted(Arc<[DeletedTopic]>),
    /// A member goes because of this timer, and what else follows from that.
    Fenced(TimerKey, Option<Box<Followup>>),
    /// A classic member joins a consumer group, and this timer waits for it.
    Awaited(TimerKey),
    /// A consumer group becomes a classic one with its members.
    Downgraded { group_id: Arc<str>, generation_id: i32, rebalances: bool },
    /// A consumer or streams group without members does, for this JoinGroup.
    Join(Box<Join>),
}

/// See [`Followup::Sync`].
#[derive(Debug)]
pub struct SyncWrite {
    group_id: Arc<str>,
    generation_id: i32,
    leader: String,
    assignment: BTreeMap<String, Bytes>,
    memory: Held,
}

/// See [`Followup::StaticMember`].
#[derive(Debug)]
pub struct StaticMemberWrite {
    group_id: Arc<str>,
    generation_id: i32,
    old: Box<Member>,
    new_id: Arc<str>,
    token: RequestToken,
    leader_before: String,
    supports_skip: bool,
}

impl GroupCoordinator {
    /// A coordinator that knows nothing yet.
    pub fn new(config: GroupConfig) -> GroupCoordinator {
        GroupCoordinator {
            config,
            groups: GroupRegistry::default(),
            offsets: OffsetStore::default(),
            topics: Topics::default(),
            undeleted: Vec::new(),
            assigned_last: None,
        }
    }

    /// Takes over changed settings. Timers that are set keep their deadlines.
    pub fn set_config(&mut self, config: GroupConfig) {
        self.config = config;
    }

    /// ListGroups at the high watermark. An empty filter lets everything pass; both ignore case.
    pub fn list_groups(&self, states: &[String], types: &[String]) -> Vec<ListedGroup> {
        let modern = |group_id: &str, kind: GroupType, group_state| ListedGroup {
            group_id: group_id.to_owned(),
            protocol_type: kind.name().to_owned(),
            group_state,
            group_type: kind.name(),
        };
        let listed = self.groups.iter_committed().map(|(group_id, group)| match group {
            Group::Classic(group) => group.listed(),
            Group::Share(group) => modern(group_id, GroupType::Share, group.state()),
            Group::Consumer(group) => modern(group_id, GroupType::Consumer, group.state()),
            Group::Streams(group) => modern(group_id, GroupType::Streams, group.state()),
        });
        listed
            .filter(|group| {
                states.is_empty()
                    || states.iter().any(|s| s.trim().eq_ignore_ascii_case(streams::in_filters(group.group_state)))
            })
            .filter(|group| types.is_empty() || types.iter().any(|t| t.eq_ignore_ascii_case(group.group_type)))
            .collect()
    }

    /// DescribeGroups of one group; `api_version` decides how a missing one is told.
    pub fn describe_group(&self, group_id: &str, api_version: i16) -> DescribedGroup {
        let mut described = DescribedGroup {
            error: KafkaError::None,
            error_message: None,
            group_id: group_id.to_owned(),
            group_state: "Dead",
            protocol_type: String::new(),
            protocol_data: String::new(),
            members: Vec::new(),
        };
        let missing = match self.groups.committed(group_id) {
            Some(Group::Classic(group)) => {
                let protocol =
                    (group.state == ClassicState::Stable).then(|| group.protocol_name.as_deref().unwrap_or_default());
                described.group_state = group.state.name();
                described.protocol_type = group.protocol_type.clone().unwrap_or_default();
                described.protocol_data = protocol.unwrap_or_default().to_owned();
                described.members = group.members.values().map(|member| member.describe(protocol)).collect();
                return described;
            }
            Some(_) => format!("Group {group_id} is not a classic group."),
            None => format!("Group {group_id} not found."),
        };
        if api_version >= 6 {
            described.error = KafkaError::GroupIdNotFound;
            described.error_message = Some(missing);
        }
        described
    }

    /// The latest state of a classic group.
    pub fn classic_group(&self, group_id: &str) -> Option<&ClassicGroup> {
        match self.groups.latest(group_id)? {
            Group::Classic(group) => Some(group),
            _ => None,
        }
    }

    /// Ids of all groups at the end of the log.
    pub fn group_ids(&self) -> impl Iterator<Item = &Arc<str>> {
        self.groups.iter_latest().map(|(group_id, _)| group_id)
    }

    /// Committed offsets, for tests and metrics.
    pub fn offsets(&self) -> &OffsetStore {
        &self.offsets
    }

    fn join_group(
        &mut self,
        token: RequestToken,
        context: Requester,
        mut request: JoinGroupRequest,
        cx: &mut GroupCx<'_>,
    ) {
        if context.api_version == 0 {
            request.rebalance_timeout_ms = request.session_timeout_ms;
        }
        let is_new = match self.groups.latest(&request.group_id) {
            Some(Group::Classic(_)) => false,
            Some(group @ (Group::Consumer(_) | Group::Streams(_))) if group.is_empty() => {
                if request.member_id != api::UNKNOWN_MEMBER_ID {
                    let response = JoinGroupResponse::error(KafkaError::UnknownMemberId, &request.member_id);
                    return cx.reply(token, GroupResponse::JoinGroup(response));
                }
                let records =
                    [group.tombstones(), vec![empty_group_metadata(&request.group_id, cx.now.wall_ms)]].concat();
                let join = Join { token, context, request, memory: Held::default() };
                return cx.write(records, Replay::Yes, Some(Followup::Join(Box::new(join))));
            }
            Some(Group::Consumer(group)) => {
                return self.join_consumer_group(
                    &group.clone(),
                    Join { token, context, request, memory: Held::default() },
                    cx,
                );
            }
            Some(_) => {
                let response = JoinGroupResponse::error(KafkaError::InconsistentGroupProtocol, api::UNKNOWN_MEMBER_ID);
                return cx.reply(token, GroupResponse::JoinGroup(response));
            }
            None if request.member_id == api::UNKNOWN_MEMBER_ID => {
                self.groups.create_unwritten(&request.group_id, cx.now.wall_ms);
                true
            }
            None => {
                let response = JoinGroupResponse::error(KafkaError::UnknownMemberId, &request.member_id);
                return cx.reply(token, GroupResponse::JoinGroup(response));
            }
        };
        let group_id = request.group_id.clone();
        let Some((group, mut env)) = self.classic_and_env(&group_id, cx) else { return };
        let timestamp_ms = group.current_state_timestamp_ms.unwrap_or(-1);
        group.join(Join { token, context, request, memory: Held::default() }, &mut env);
        let group_id = group.group_id.clone();
        if is_new && !cx.has_writes() {
            let record = empty_group_metadata(&group_id, timestamp_ms);
            cx.write(vec![record], Replay::No, Some(Followup::NewGroup(group_id)));
        }
    }

    /// A classic group together with what its operations work with.
    fn classic_and_env<'a, 'b>(
        &'a mut self,
        group_id: &str,
        cx: &'a mut GroupCx<'b>,
    ) -> Option<(&'a mut ClassicGroup, Env<'a, 'b>)> {
        match self.groups.latest_mut(group_id)? {
            Group::Classic(group) => Some((group, Env { cx, config: &self.config })),
            _ => None,
        }
    }
}

impl StateMachine for GroupCoordinator {
    type Record = CoordinatorRecord;
    type Request = GroupRequest;
    type Response = GroupResponse;
    type TimerKey = TimerKey;
    type TimerTask = TimerTask;
    type Followup = Followup;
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
        self.note_end_of_assignment(began, ended);
    }

    fn handle(&mut self, token: RequestToken, request: GroupRequest, cx: &mut GroupCx<'_>) {
        if let Some(response) = request.refusal(&self.config) {
            return cx.reply(token, response);
        }
        match request {
            GroupRequest::JoinGroup(context, request) => self.join_group(token, context, request, cx),
            GroupRequest::Share(request) => self.share_request(token, *request, cx),
            GroupRequest::ConsumerHeartbeat(sender, request) => self.consumer_heartbeat(token, &sender, *request, cx),
            GroupRequest::Matches(matches) => {
                self.take_matches(matches, cx);
                cx.reply_when_committed(token, GroupResponse::Done(KafkaError::None));
            }
            GroupRequest::StreamsHeartbeat(sender, request) => self.streams_heartbeat(token, &sender, *request, cx),
            GroupRequest::SyncGroup(request) if let Some(group) = self.consumer_group(&request.group_id) => {
                match self.sync_consumer_group(group, request, cx) {
                    Ok(response) => cx.reply_when_committed(token, GroupResponse::SyncGroup(response)),
                    Err(error) => cx.reply(token, GroupResponse::SyncGroup(SyncGroupResponse::error(error))),
                }
            }
            GroupRequest::Heartbeat(request) if let Some(group) = self.consumer_group(&request.group_id) => {
                match self.heartbeat_consumer_group(group, &request, cx) {
                    Ok(told) => cx.reply_when_committed(token, GroupResponse::Heartbeat(told)),
                    Err(error) => cx.reply(token, GroupResponse::Heartbeat(error)),
                }
            }
            GroupRequest::LeaveGroup(request) if let Some(group) = self.consumer_group(&request.group_id).cloned() => {
                let response = self.leave_consumer_group(&group, request, cx);
                cx.reply_when_committed(token, GroupResponse::LeaveGroup(response));
            }
            GroupRequest::SyncGroup(request) => {
                let group_id = request.group_id.clone();
                let error = match self.classic_and_env(&group_id, cx) {
                    Some((group, mut env)) => return group.sync(token, request, &mut env),
                    None => KafkaError::UnknownMemberId,
                };
                cx.reply(token, GroupResponse::SyncGroup(SyncGroupResponse::error(error)));
            }
            GroupRequest::Heartbeat(request) => {
                let result = match self.classic_and_env(&request.group_id, cx) {
                    Some((group, mut env)) => group.heartbeat(&request, &mut env),
                    None => Err(KafkaError::UnknownMemberId),
                };
                match result {
                    Ok(()) => cx.reply_when_committed(token, GroupResponse::Heartbeat(KafkaError::None)),
                    Err(error) => cx.reply(token, GroupResponse::Heartbeat(error)),
                }
            }
            GroupRequest::LeaveGroup(request) => {
                let response = match self.classic_and_env(&request.group_id, cx) {
                    Some((group, mut env)) => group.leave(request, &mut env),
                    None => {
                        let unknown = |member: api::LeavingMember| LeftMember {
                            member_id: member.member_id,
                            group_instance_id: member.group_instance_id,
                            error: KafkaError::UnknownMemberId,
                        };
                        let members = request.members.into_iter().map(unknown).collect();
                        LeaveGroupResponse { error: KafkaError::None, members }
                    }
                };
                cx.reply_when_committed(token, GroupResponse::LeaveGroup(response));
            }
            GroupRequest::OffsetCommit(context, request) => self.commit_offsets(token, &context, &request, None, cx),
            GroupRequest::TxnOffsetCommit(context, request, producer, check) => {
                self.commit_offsets(token, &context, &request, Some((producer, check)), cx);
            }
            GroupRequest::CompleteTransaction(marker) => {
                cx.write_entries(Entries::Marker(marker), Replay::Yes, None);
                cx.reply_when_committed(token, GroupResponse::CompleteTransaction(KafkaError::None));
            }
            GroupRequest::OffsetFetchStable(request) => {
                let response = self.fetch_at(&request, View::Latest);
                cx.reply_when_committed(token, GroupResponse::OffsetFetch(response));
            }
            GroupRequest::OffsetDelete(request) => match self.delete_offsets(&request) {
                Ok((records, response)) => {
                    cx.write(records, Replay::Yes, None);
                    cx.reply_when_committed(token, GroupResponse::OffsetDelete(response));
                }
                Err(error) => {
                    let response = OffsetDeleteResponse { error, topics: Vec::new() };
                    cx.reply(token, GroupResponse::OffsetDelete(response));
                }
            },
            GroupRequest::DeleteGroups(group_ids) => {
                let (records, results) = self.delete_groups(group_ids);
                // A group that has lost some of its offsets can be deleted again.
                let is_offset = |at: &usize| matches!(records[*at].key, CoordinatorRecordKey::OffsetCommit(_));
                let cuts = (1..records.len()).filter(is_offset).collect();
                cx.write_entries(Entries::Divisible(records, cuts), Replay::Yes, None);
                cx.reply_when_committed(token, GroupResponse::DeleteGroups(results));
            }
            GroupRequest::TopicsDeleted(topics) => {
                topics.iter().for_each(|topic| self.topics.forget(topic.topic_id));
                self.topics_deleted(&topics, cx);
                cx.reply_when_committed(token, GroupResponse::Done(KafkaError::None));
            }
        }
    }

    fn replay(&mut self, offset: i64, producer_id: i64, record: CoordinatorRecord, env: &mut ReplayEnv<'_, Self>) {
        use CoordinatorRecordKey as Key;
        use CoordinatorRecordValue as Value;
        let CoordinatorRecord { key, value } = record;
        let mut value = value.map(|(value, _)| value);
        if let Some((group_id, change)) = share::Change::of(&key, &mut value) {
            return self.replay_share(offset, group_id, change, env);
        }
        match (key, value) {
            (Key::OffsetCommit(key), None) => self.offsets.put(offset, &key.group, &key.topic, key.partition, None),
            (Key::OffsetCommit(key), Some(Value::OffsetCommit(value))) => {
                self.groups.ensure_exists(&key.group, offset, env.now.wall_ms);
                let value = OffsetAndMetadata::from_record(offset, value);
                if producer_id == NO_PRODUCER_ID {
                    self.offsets.put(offset, &key.group, &key.topic, key.partition, Some(value));
                } else {
                    self.offsets.put_transactional(producer_id, &key.group, &key.topic, key.partition, value);
                }
            }
            (Key::LegacyOffsetCommit(key), None) => {
                self.offsets.put(offset, &key.group, &key.topic, key.partition, None)
            }
            (Key::LegacyOffsetCommit(key), Some(Value::LegacyOffsetCommit(value))) => {
                self.groups.ensure_exists(&key.group, offset, env.now.wall_ms);
                let value = ottla_record::generated::group::OffsetCommitValue {
                    offset: value.offset,
                    metadata: value.metadata,
                    commit_timestamp: value.commit_timestamp,
                    ..Default::default()
                };
                let value = OffsetAndMetadata::from_record(offset, value);
                self.offsets.put(offset, &key.group, &key.topic, key.partition, Some(value));
            }
            (Key::GroupMetadata(key), value) => {
                if let Some(Group::Classic(old)) = self.groups.latest(&key.group) {
                    for timer in old.timer_keys() {
                        env.timers.cancel(&timer);
                    }
                }
                match value {
                    Some(Value::GroupMetadata(value)) => {
                        let group =
                            ClassicGroup::from_record(Arc::from(key.group.as_str()), value, &self.config.memory);
                        self.groups.put(&key.group, Some(Group::Classic(Box::new(group))), offset);
                    }
                    _ => self.groups.put(&key.group, None, offset),
                }
            }
            (key, value) if streams::Change::is_about_streams(&key) => {
                if let Some((group_id, change)) = streams::Change::of(key, value) {
                    self.replay_streams(offset, &group_id, change, env);
                }
            }
            (key, value) => {
                if let Some((group_id, change)) = Change::of(key, value) {
                    self.replay_consumer(offset, &group_id, change, env);
                }
            }
        }
    }

    fn replay_end_transaction_marker(&mut self, offset: i64, producer_id: i64, result: TransactionResult) {
        self.offsets.end_transaction(offset, producer_id, result);
    }

    fn on_written(&mut self, followup: &Followup, last_offset: i64) {
        if let Followup::NewGroup(group_id) = followup {
            self.groups.written(group_id, last_offset);
        }
    }

    fn on_decided(&mut self, followup: Followup, result: Result<(), WriteFailure>, cx: &mut GroupCx<'_>) {
        match followup {
            Followup::NewGroup(group_id) => {
                if let Err(WriteFailure::Refused(error)) = result {
                    tracing::warn!("Failed to write empty metadata for group {group_id}: {error}");
                    self.forget_unwritten(&group_id, error, cx);
                }
            }
            Followup::EmptyGroup(group_id) => {
                if let Err(failure) = result {
                    // The previous generation is the last that the log knows. If this node fails now, its members are
                    // dropped again when their sessions end.
                    tracing::warn!("Failed to write empty metadata for group {group_id}: {}", failure.error());
                }
            }
            Followup::TopicsDeleted(topics) => {
                // Its parts are refused one after the other.
                if matches!(result, Err(WriteFailure::Refused(_))) && !self.undeleted.ends_with(&topics) {
                    self.undeleted.extend_from_slice(&topics);
                }
            }
            Followup::Fenced(timer, more) => match (result, more) {
                (Err(WriteFailure::Refused(_)), _) => cx.schedule(timer, FENCE_RETRY_MS, TimerTask::Heartbeat),
                (_, Some(more)) => self.on_decided(*more, result, cx),
                (_, None) => {}
            },
            Followup::Awaited(timer) => {
                if let Err(WriteFailure::Refused(_)) = result {
                    cx.timers.cancel(&timer);
                }
            }
            Followup::Downgraded { group_id, generation_id, rebalances } => {
                if let Ok(()) | Err(WriteFailure::TimedOut) = result {
                    self.on_downgraded(&group_id, generation_id, rebalances, cx);
                }
            }
            Followup::Join(join) => match result {
                Ok(()) => self.join_group(join.token, join.context, join.request, cx),
                Err(failure) => {
                    let response = JoinGroupResponse::error(operation_error(failure.error()), api::UNKNOWN_MEMBER_ID);
                    cx.reply(join.token, GroupResponse::JoinGroup(response));
                }
            },
            Followup::Sync(write) => {
                if let Some((group, mut env)) = self.classic_and_env(&write.group_id.clone(), cx) {
                    group.on_assignment_written(write, result, &mut env);
                }
            }
            Followup::StaticMember(write) => {
                if let Some((group, mut env)) = self.classic_and_env(&write.group_id.clone(), cx) {
                    group.on_static_member_written(write, result, &mut env);
                }
            }
        }
    }

    fn on_high_watermark(&mut self, high_watermark: i64, env: &mut ReplayEnv<'_, Self>) {
        if !self.undeleted.is_empty() {
            env.timers.schedule(TimerKey::Undeleted, env.now.mono_ms, TimerTask::Expiry);
        }
        self.offsets.commit(high_watermark);
        self.groups.commit(high_watermark);
    }

    fn on_timer(&mut self, key: TimerKey, task: TimerTask, cx: &mut GroupCx<'_>) {
        let (group_id, member_id) = match key {
            TimerKey::Expiry => return self.expire_offsets(cx),
            TimerKey::Undeleted => {
                let topics = std::mem::take(&mut self.undeleted);
                return self.topics_deleted(&topics, cx);
            }
            TimerKey::Member(group_id, member_id, deadline) => {
                return self.on_deadline(group_id, member_id, deadline, cx);
            }
            TimerKey::InitialDelay(group_id) => return self.on_initial_delay_over(&group_id, cx),
            TimerKey::Join(group_id) | TimerKey::Sync(group_id) => (group_id, None),
            TimerKey::Heartbeat(group_id, member_id) => (group_id, Some(member_id)),
        };
        let Some((group, mut env)) = self.classic_and_env(&group_id, cx) else { return };
        match (task, member_id) {
            (TimerTask::CompleteJoin, _) if group.state == ClassicState::PreparingRebalance => {
                group.complete_join(&mut env)
            }
            (TimerTask::InitialDelay { delay_ms, remaining_ms }, _)
                if group.state == ClassicState::PreparingRebalance =>
            {
                group.on_initial_delay(delay_ms, remaining_ms, &mut env);
            }
            (TimerTask::PendingSync { generation_id }, _) => group.on_pending_sync(generation_id, &mut env),
            (TimerTask::Heartbeat, Some(member_id)) => group.on_heartbeat_expired(&member_id, &mut env),
            _ => {}
        }
    }

    fn on_loaded(&mut self, cx: &mut GroupCx<'_>) {
        let group_ids: Vec<Arc<str>> = self.group_ids().cloned().collect();
        for group_id in group_ids {
            if let Some(group) = self.share_group(&group_id) {
                self.on_share_group_loaded(group, cx);
            }
            if let Some(group) = self.consumer_group(&group_id) {
                self.on_consumer_group_loaded(group, cx);
            }
            if let Some(group) = self.streams_group(&group_id) {
                self.on_streams_group_loaded(group, cx);
            }
            let Some((group, mut env)) = self.classic_and_env(&group_id, cx) else { continue };
            tracing::info!("Loaded classic group {group_id} with {} members.", group.members.len());
            let members: Vec<Arc<str>> = group.members.keys().cloned().collect();
            for member_id in members {
                group.reschedule_heartbeat(&member_id, env.cx);
            }
            let (size, max_size) = (group.members.len(), env.config.max_size);
            if size > max_size {
                let reason = format!(
                    "Freshly-loaded group {group_id} (size {size}) is over capacity {max_size}. Rebalancing in order to \
                     give a chance for consumers to commit offsets"
                );
                group.prepare_rebalance(&reason, &mut env);
            }
        }
        cx.schedule(TimerKey::Expiry, self.config.offsets_retention_check_interval_ms, TimerTask::Expiry);
    }

    fn on_unloaded(&mut self, cx: &mut GroupCx<'_>) {
        for group in self.groups.iter_latest_mut() {
            if let Group::Classic(group) = group {
                tracing::info!(
                    "[GroupId={}] Unloading group metadata for generation {}.",
                    group.group_id,
                    group.generation_id
                );
                for member in group.members.values_mut() {
                    if let Some(token) = member.awaiting_join.take() {
                        let response = JoinGroupResponse::error(KafkaError::NotCoordinator, &member.member_id);
                        cx.reply(token, GroupResponse::JoinGroup(response));
                    }
                    if let Some(token) = member.awaiting_sync.take() {
                        let response = SyncGroupResponse::error(KafkaError::NotCoordinator);
                        cx.reply(token, GroupResponse::SyncGroup(response));
                    }
                }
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
                // Consumers before 3.9 do not retry a fetch that is answered with COORDINATOR_NOT_AVAILABLE.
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

impl GroupCoordinator {
    /// The record of a new group was refused: the group is not there, nor is who waits in it.
    fn forget_unwritten(&mut self, group_id: &Arc<str>, error: KafkaError, cx: &mut GroupCx<'_>) {
        let Some(Group::Classic(group)) = self.groups.forget_unwritten(group_id) else { return };
        for timer in group.timer_keys() {
            cx.timers.cancel(&timer);
        }
        for token in group.members.values().filter_map(|member| member.awaiting_join) {
            let response = JoinGroupResponse::error(operation_error(error), "");
            cx.reply(token, GroupResponse::JoinGroup(response));
        }
    }
}
