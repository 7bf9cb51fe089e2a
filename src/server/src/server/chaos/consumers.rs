//! Chaos for fetches, offset commits, heartbeats and the acknowledgements of share consumers.

use super::attempt::{Attempt, UnderChaos};
use crate::server::context::RequestContext;
use crate::server::eviction::evict;
use crate::server::faults::FaultTarget;
use crate::share::partitions;
use crate::telemetry::request_log::RESOURCE_BYTES_MAX;
use ottla_base::errors::KafkaError;
use ottla_base::ids::CONSUMER_OFFSETS_TOPIC;
use ottla_chaos::{Action, Trigger};
use ottla_coordinator::group::api::{GroupRequest, GroupResponse, OffsetCommitRequest, OffsetFetchResponse};
use ottla_diagnostics::TopicPartition;
use ottla_protocol::messages::ApiKey;
use ottla_replication::share_partition::Acknowledgement;
use ottla_replication::share_partition::sessions::{MemberKey, PartitionId};

const HEARTBEAT_INTERVAL_MS_MAX: i32 = 500;
const IDLE_FETCH_WAIT_MS_MAX: i32 = 50;

/// Shortens the heartbeat interval that the broker gives a member. A member rejoins only when a heartbeat fails, so with
/// the default interval each eviction would stall a test for five seconds.
pub fn heartbeat_interval_ms(context: &RequestContext, configured_ms: i32) -> i32 {
    UnderChaos::of(context).map_or(configured_ms, |_| configured_ms.min(HEARTBEAT_INTERVAL_MS_MAX))
}

/// Shortens the wait of a fetch that any record would end. After a fault, librdkafka sends several requests to find its
/// coordinator, and each one queues behind a waiting fetch.
pub fn fetch_wait_ms(context: &RequestContext, max_wait_ms: i32, min_bytes: i32) -> i32 {
    UnderChaos::of(context).filter(|_| min_bytes <= 1).map_or(max_wait_ms, |_| max_wait_ms.min(IDLE_FETCH_WAIT_MS_MAX))
}

impl<'a> UnderChaos<'a> {
    /// Runs when a fetch has found records in this partition, and returns the action that was taken. `shrink` cuts the
    /// response down to one batch, and returns whether it had more.
    pub async fn before_fetch_response(
        self,
        topic: &str,
        index: i32,
        mut shrink: impl FnMut() -> bool,
    ) -> Option<Action> {
        let mut attempt = self.attempt(Trigger::Fetch, topic)?;
        loop {
            let action = attempt.next_action()?;
            let outcome = match action {
                Action::ShrinkFetch => shrink().then(|| "it returned only one batch".to_owned()),
                Action::MoveLeader => attempt.move_leader(topic, index).await,
                _ => attempt.affect_request(action),
            };
            if let Some(outcome) = outcome {
                attempt.record(action, outcome);
                return Some(action);
            }
        }
    }

    pub fn on_fetched(self, topic: &str, index: i32, offset: i64, has_records: bool) {
        let (client_id, partition) = (self.client_id(), TopicPartition::new(topic, index));
        self.chaos.groups.lock().on_fetched(&client_id, topic, has_records);
        let reader = (self.context.connection.number, &*client_id);
        self.chaos.recorder.lock().on_fetched(reader, partition, offset, has_records, self.now_ms());
    }

    pub fn on_offsets_fetched(self, fetched: &OffsetFetchResponse) {
        let (group, client_id, now_ms) = (&fetched.group_id, self.client_id(), self.now_ms());
        for topic in fetched.topics.iter().filter(|topic| topic.name.len().max(group.len()) <= RESOURCE_BYTES_MAX) {
            for it in topic.partitions.iter().filter(|it| it.error.is_none()) {
                let partition = TopicPartition::new(&topic.name, it.partition);
                let offset = (it.offset >= 0).then_some(it.offset);
                self.chaos.groups.lock().on_offset_fetched(group, &client_id, &partition, offset);
                self.chaos.recorder.lock().on_offset_fetched(group, &client_id, partition, now_ms);
            }
        }
    }

    pub fn on_offset_listed(self, topic: &str, is_earliest: bool) {
        if topic.len() <= RESOURCE_BYTES_MAX {
            self.chaos.groups.lock().on_offset_listed(&self.client_id(), topic, is_earliest);
        }
    }

    /// Runs an OffsetCommit or TxnOffsetCommit. `store` sends it to the coordinator.
    pub async fn commit<F: Future<Output = Result<GroupResponse, KafkaError>>>(
        self,
        request: OffsetCommitRequest,
        store: impl FnOnce(OffsetCommitRequest) -> F,
    ) -> Result<GroupResponse, KafkaError> {
        let (group, member_id) = (request.group_id.clone(), request.member_id.clone());
        let offsets = Vec::from_iter(request.topics.iter().flat_map(|topic| {
            topic.partitions.iter().map(|it| (TopicPartition::new(&topic.name, it.partition), it.offset))
        }));
        let is_transactional = self.context.header.api_key == ApiKey::TxnOffsetCommit as i16;
        let trigger = if is_transactional { Trigger::TransactionalCommit } else { Trigger::Commit };
        let unfinished = self.before_commit(trigger, &group, &member_id, &offsets).await;
        self.context.injected(FaultTarget::Request)?;
        let response = store(request).await;
        let is_stored = matches!(&response, Ok(GroupResponse::OffsetCommit(done))
            if done.topics.iter().flat_map(|topic| &topic.partitions).all(|(_, error)| error.is_none()));
        if is_stored && group.len() <= RESOURCE_BYTES_MAX {
            let mut groups = self.chaos.groups.lock();
            // A transaction may abort, so its offsets must not be what makes an eviction safe.
            if !is_transactional || groups.may_evict(&group) {
                offsets.iter().for_each(|(partition, offset)| groups.on_committed(&group, partition, *offset));
            }
        }
        if let Some(attempt) = unfinished
            && let Some(outcome) = attempt.affect_request(Action::LoseResponse)
        {
            if is_stored && self.evict(&group, &member_id, &offsets).await {
                let outcome = "the offsets were stored, but the response was lost and the member was evicted";
                attempt.record(Action::EvictAfterCommit, outcome.to_owned());
            } else {
                attempt.record(Action::LoseResponse, outcome);
            }
        }
        response
    }

    /// Returns the attempt if its action is [`Action::EvictAfterCommit`], which the caller must complete.
    async fn before_commit(
        self,
        trigger: Trigger,
        group: &str,
        member_id: &str,
        offsets: &[(TopicPartition, i64)],
    ) -> Option<Attempt<'a>> {
        offsets.iter().find(|(partition, offset)| self.chaos.groups.lock().advances(group, partition, *offset))?;
        let mut attempt = self.attempt(trigger, group)?;
        loop {
            let action = attempt.next_action()?;
            let outcome = match action {
                Action::EvictAfterCommit => return Some(attempt),
                Action::Evict => {
                    let is_evicted = self.evict(group, member_id, offsets).await;
                    is_evicted.then(|| "the member was evicted, so the commit failed".to_owned())
                }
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
    /// the test ends, so it is evicted at a heartbeat.
    pub async fn before_member_request(self, group: &str, request: &GroupRequest) {
        let member_id = match request {
            GroupRequest::Heartbeat(heartbeat) => &heartbeat.member_id,
            GroupRequest::ConsumerHeartbeat(_, heartbeat) if heartbeat.member_epoch > 0 => &heartbeat.member_id,
            _ => return,
        };
        if !self.chaos.groups.lock().awaits_eviction(group, &self.client_id()) {
            return;
        }
        let Some(mut attempt) = self.attempt(Trigger::Heartbeat, group) else { return };
        while let Some(action) = attempt.next_action() {
            if self.evict(group, member_id, &[]).await {
                return attempt.record(action, "the member was evicted with uncommitted records".to_owned());
            }
        }
    }

    /// Returns whether the member was evicted. `offsets` are those that it is committing.
    async fn evict(self, group: &str, member_id: &str, offsets: &[(TopicPartition, i64)]) -> bool {
        let may_evict = self.chaos.groups.lock().may_evict(group);
        let is_evicted = may_evict && evict(self.context.node(), group, member_id).await == Ok(true);
        if is_evicted {
            self.chaos.groups.lock().on_evicted(group);
            self.chaos.recorder.lock().on_evicted(group, &self.client_id(), offsets, self.now_ms());
        }
        is_evicted
    }

    pub fn before_acknowledge(self, member: &MemberKey, id: PartitionId, batches: &[Acknowledgement]) {
        let Some((first, last)) = batches.first().zip(batches.last()) else { return };
        let Some(mut attempt) = self.attempt(Trigger::Acknowledge, &member.group_id) else { return };
        while let Some(action) = attempt.next_action() {
            let outcome = match action {
                Action::ExpireLocks => partitions::release(self.context.node(), member, id).then(|| {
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
