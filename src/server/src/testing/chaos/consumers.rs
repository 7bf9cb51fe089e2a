//! Chaos for fetches, offset commits, heartbeats and the acknowledgements of share consumers.

use super::attempt::{Attempt, UnderChaos};
use super::members::{Member, commit_lock, is_stored};
use crate::request::context::RequestContext;
use crate::share::partitions;
use crate::telemetry::request_log::RESOURCE_BYTES_MAX;
use crate::testing::state::faults::FaultTarget;
use ottla_base::errors::KafkaError;
use ottla_base::ids::CONSUMER_OFFSETS_TOPIC;
use ottla_chaos::{Action, Kind, Origin, Spared, Trigger};
use ottla_coordinator::group::api::{GroupRequest, GroupResponse, OffsetCommitRequest, OffsetFetchResponse};
use ottla_diagnostics::TopicPartition;
use ottla_protocol::messages::ApiKey;
use ottla_replication::share_partition::Acknowledgement;
use ottla_replication::share_partition::sessions::{MemberKey, PartitionId};

const HEARTBEAT_INTERVAL_MS_MAX: i32 = 500;
const IDLE_FETCH_WAIT_MS_MAX: i32 = 50;

/// Shortens the heartbeat interval that the broker gives a member. A member rejoins only when a heartbeat fails, so with
/// the default interval each eviction would stall a test for five seconds.
pub(crate) fn heartbeat_interval_ms(context: &RequestContext, configured_ms: i32) -> i32 {
    UnderChaos::of(context).map_or(configured_ms, |_| configured_ms.min(HEARTBEAT_INTERVAL_MS_MAX))
}

/// Shortens the wait of a fetch that any record would end. After a fault, librdkafka sends several requests to find its
/// coordinator, and each one queues behind a waiting fetch.
pub(crate) fn fetch_wait_ms(context: &RequestContext, max_wait_ms: i32, min_bytes: i32) -> i32 {
    UnderChaos::of(context).filter(|_| min_bytes <= 1).map_or(max_wait_ms, |_| max_wait_ms.min(IDLE_FETCH_WAIT_MS_MAX))
}

impl<'a> UnderChaos<'a> {
    /// KafkaJS rejoins its group after a failed fetch, and would skip records if it began at the end and has not committed.
    /// KafkaJS sends no software name, so chaos fails no fetch of any unnamed client that has begun at the end.
    pub(crate) fn on_fetching(self, topic: &str, index: i32, offset: i64) {
        if self.context.connection.software.get().is_some_and(|(name, _)| !name.is_empty()) {
            return;
        }
        let (client_id, partition) = (self.client_id(), TopicPartition::new(topic, index));
        let reader = (self.context.connection.number, &*client_id);
        if self.chaos.recorder.lock().on_fetching(reader, partition, offset) {
            self.chaos.planner.lock().keep_leaders(topic);
        }
    }

    /// Runs when a fetch has found records in this partition, and returns the action that was taken. `shrink` cuts the
    /// response down to one batch, and returns whether it had more.
    pub(crate) async fn before_fetch_response(
        self,
        topic: &str,
        index: i32,
        mut shrink: impl FnMut() -> bool,
    ) -> Option<Action> {
        let mut attempt = self.attempt(Trigger::Fetch, topic)?;
        let must_succeed = self.chaos.recorder.lock().has_begun_at_end(&self.client_id());
        loop {
            let action = attempt.next_action()?;
            let outcome = match action {
                Action::ShrinkFetch => shrink().then(|| "it returned only one batch".to_owned()),
                _ if must_succeed && action != Action::Delay => None,
                Action::MoveLeader => attempt.move_leader(topic, index).await,
                _ => attempt.affect_request(action),
            };
            if let Some(outcome) = outcome {
                attempt.record(action, outcome);
                return Some(action);
            }
        }
    }

    pub(crate) fn on_fetched(self, topic: &str, index: i32, offset: i64, has_records: bool) {
        let (client_id, partition) = (self.client_id(), TopicPartition::new(topic, index));
        let reader = (self.context.connection.number, &*client_id);
        self.chaos.recorder.lock().on_fetched(reader, partition, offset, has_records, self.now_ms());
    }

    pub(crate) fn on_offsets_fetched(self, fetched: &OffsetFetchResponse) {
        let (group, client_id, now_ms) = (&fetched.group_id, self.client_id(), self.now_ms());
        for topic in fetched.topics.iter().filter(|topic| topic.name.len().max(group.len()) <= RESOURCE_BYTES_MAX) {
            for it in topic.partitions.iter().filter(|it| it.error.is_none()) {
                let partition = TopicPartition::new(&topic.name, it.partition);
                let offset = (it.offset >= 0).then_some(it.offset);
                self.chaos.groups.lock().on_committed(group, &partition, offset.unwrap_or(0));
                self.chaos.recorder.lock().on_offset_fetched(group, &client_id, (partition, offset), now_ms);
            }
        }
    }

    pub(crate) fn on_offset_found(self, topic: &str, index: i32, offset: i64, origin: Origin) {
        let partition = TopicPartition::new(topic, index);
        self.chaos.recorder.lock().on_offset_listed(&self.client_id(), partition, offset, origin);
    }

    /// Runs an OffsetCommit or TxnOffsetCommit. `store` sends it to the coordinator.
    pub(crate) async fn commit<F: Future<Output = Result<GroupResponse, KafkaError>>>(
        self,
        request: OffsetCommitRequest,
        store: impl FnOnce(OffsetCommitRequest) -> F,
    ) -> Result<GroupResponse, KafkaError> {
        let controls =
            self.context.node().testing.controls.as_ref().filter(|_| request.group_id.len() <= RESOURCE_BYTES_MAX);
        let Some(controls) = controls else {
            self.context.injected(FaultTarget::Request)?;
            return store(request).await;
        };
        let (group, member_id) = (request.group_id.clone(), request.member_id.clone());
        let offsets = Vec::from_iter(request.topics.iter().flat_map(|topic| {
            topic.partitions.iter().map(|it| (TopicPartition::new(&topic.name, it.partition), it.offset))
        }));
        let is_transactional = self.context.header.api_key == ApiKey::TxnOffsetCommit as i16;
        let trigger = if is_transactional { Trigger::TransactionalCommit } else { Trigger::Commit };
        let member = Member { group: &group, id: &member_id, generation: request.generation_id, offsets: &offsets };
        let advances = offsets.iter().any(|(it, offset)| self.chaos.groups.lock().advances(&group, it, *offset));
        let unfinished = if advances { self.before_commit(trigger, member).await } else { None };
        self.context.injected(FaultTarget::Request)?;
        let response = {
            let _shared = commit_lock(controls, &group).read().await;
            store(request).await
        };
        let is_stored = response.as_ref().is_ok_and(is_stored);
        if is_stored {
            offsets.iter().for_each(|(it, offset)| self.chaos.groups.lock().on_committed(&group, it, *offset));
            if advances {
                self.chaos.recorder.lock().on_committed(&group, self.now_ms());
            }
        }
        if let Some(attempt) = unfinished
            && let Some(outcome) = attempt.affect_request(Action::LoseResponse)
        {
            if is_stored && self.evict(member).await.is_some() {
                let outcome = "the offsets were stored, but the response was lost and the member was evicted";
                attempt.record(Action::EvictAfterCommit, outcome.to_owned());
            } else {
                attempt.record(Action::LoseResponse, outcome);
            }
        }
        response
    }

    /// Returns the attempt if its action is [`Action::EvictAfterCommit`], which the caller must complete.
    async fn before_commit(self, trigger: Trigger, member: Member<'_>) -> Option<Attempt<'a>> {
        let group = member.group;
        self.ensure_redelivery(trigger, member).await;
        let mut attempt = self.attempt(trigger, group)?;
        let is_recovering = self.chaos.recorder.lock().is_recovering(group);
        loop {
            let action = attempt.next_action()?;
            if action == Action::Evict && is_recovering {
                continue;
            }
            // Some clients rejoin after any failed commit, not only after an eviction.
            if action != Action::Delay && !member.id.is_empty() && self.prepare_rejoin(member).await.is_none() {
                self.chaos.planner.lock().postpone(trigger, group);
                return None;
            }
            let outcome = match action {
                Action::EvictAfterCommit => return Some(attempt),
                Action::Evict => self.evict(member).await,
                Action::MoveCoordinator => {
                    let index = self.context.node().groups.partition_for(group);
                    attempt.move_coordinator(CONSUMER_OFFSETS_TOPIC, index).await
                }
                _ => attempt.affect_request(action),
            };
            if let Some(outcome) = outcome {
                attempt.record(action, outcome);
                return None;
            }
        }
    }

    /// Runs before a member's request reaches its coordinator. A consumer with automatic commits may not commit before
    /// the test ends, so it is evicted at a heartbeat. A member of a streams group is not, because its thread would die
    /// if it read the offsets of a restored task just then.
    pub(crate) async fn before_member_request(self, group: &str, request: &GroupRequest) {
        let (id, generation) = match request {
            _ if group.len() > RESOURCE_BYTES_MAX => return,
            GroupRequest::JoinGroup(_, it) if it.protocol_type == "consumer" => return self.before_join(group).await,
            GroupRequest::ConsumerHeartbeat(_, it) if it.member_epoch == 0 => return self.before_join(group).await,
            GroupRequest::ConsumerHeartbeat(_, it) if it.member_epoch > 0 => (&it.member_id, it.member_epoch),
            GroupRequest::StreamsHeartbeat(_, it) if it.member_epoch == 0 => return self.before_join(group).await,
            GroupRequest::Heartbeat(it) => (&it.member_id, it.generation_id),
            _ => return,
        };
        self.ensure_redelivery(Trigger::Heartbeat, Member { group, id, generation, offsets: &[] }).await;
    }

    pub(crate) fn before_acknowledge(self, member: &MemberKey, id: PartitionId, batches: &[Acknowledgement]) {
        let Some((first, last)) = batches.first().zip(batches.last()) else { return };
        let group = &*member.group_id;
        if group.len() > RESOURCE_BYTES_MAX {
            return;
        }
        let is_settled = self.chaos.recorder.lock().on_group_request(group, self.now_ms());
        self.chaos.recorder.lock().on_spared(group, Spared::LocksKept, self.now_ms());
        let attempt = if is_settled || !self.chaos.settings.kinds.contains(Kind::ShareLock) {
            self.attempt(Trigger::Acknowledge, group)
        } else {
            self.unplanned(Trigger::Acknowledge, group, Action::ExpireLocks).inspect(|_| {
                // Use up the first planned fault, because each expiry counts towards the records' delivery limit.
                let now_ms = self.context.node().clock.now().mono_ms;
                self.chaos.planner.lock().on_request(Trigger::Acknowledge, group, &self.client_id(), now_ms);
            })
        };
        let Some(mut attempt) = attempt else { return };
        while let Some(action) = attempt.next_action() {
            let outcome = match action {
                Action::ExpireLocks => partitions::release(self.context.node(), member, id).then(|| {
                    self.chaos.recorder.lock().on_locks_expired(group, self.now_ms());
                    let (first, last, index) = (first.offsets.first, last.offsets.last, id.1);
                    format!("the locks expired, so offsets {first} to {last} of partition {index} are delivered again")
                }),
                _ => attempt.affect_request(action),
            };
            if let Some(outcome) = outcome {
                return attempt.record(action, outcome);
            }
        }
    }
}
