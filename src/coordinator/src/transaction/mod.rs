//! The transaction coordinator of one partition of `__transaction_state`.
//!
//! Modules in reading order: [`api`], `config`, [`records`] (the state of one transactional id), `rules` (state
//! transitions), `markers`, `notes` (for resets), this file (waiting requests and timers). Run by
//! [`super::runtime::Shard`].
//!
//! Invariants
//! - Decisions use the state at the end of the log. A response is sent when the record that it depends on is committed.
//! - Markers are sent when the record that decides the transaction is committed, however long that takes. A
//!   development node sends them a little later. Only the record is durable, so a successor sends them in either case.
//! - Until all its markers are written, nothing else is recorded for a transactional id.
//! - A transaction that may be open in the log of a kept topic is completed only after the topic's note has its
//!   outcome. The outcome of a later transaction could otherwise end it when the topic is undeleted.
//!
//! Deliberately not here: existence of topics, wire versions, two-phase commit (Kafka 4.4 does not offer it either).

pub mod api;
mod config;
mod markers;
mod notes;
pub mod records;
mod rules;
#[cfg(test)]
mod tests;

pub use config::TransactionConfig;
pub use records::{Transaction, TransactionRecord, TransactionState};
pub use rules::LAST_EPOCH;

use self::api::{
    Call, EPOCH_BUMP_VERSION, MarkerCall, Operation, OperationOutcome, TopicPartition, TransactionRequest,
    TransactionResponse,
};
use self::markers::Markers;
use self::rules::{Rules, Step};
use super::entries::Marker;
use super::memory::Held;
use super::runtime::{
    Cx, Replay, ReplayEnv, RequestToken, StateMachine, TransactionResult, WriteFailure, operation_error,
};
use ottla_base::errors::KafkaError;
use ottla_base::ids::Uuid;
use ottla_metadata::MetadataImage;
use ottla_metadata::features::TRANSACTION_VERSION;
use ottla_metadata::notes::Note;
use ottla_metadata::notes::deletions::Outcome;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The delay before the abort of a timed-out transaction is retried, if the log rejected it or a producer id was
/// missing.
const ABORT_RETRY_MS: u64 = 1_000;
/// The initial number of tombstones per batch. Even with the longest ids, such a batch is below the default
/// `max.message.bytes`.
const TOMBSTONES_AT_ONCE: usize = 30;
/// The memory of a transactional id, not counting its name and its partitions.
const ID_BYTES: usize = 320;

type Id = Arc<str>;
type TransactionCx<'a> = Cx<'a, TransactionCoordinator>;

/// The state of one shard.
#[derive(Debug)]
pub struct TransactionCoordinator {
    config: TransactionConfig,
    /// The coordinator epoch: the leader epoch in which this shard was loaded.
    epoch: i32,
    image: Arc<MetadataImage>,
    ids: BTreeMap<Id, TransactionEntry>,
    high_watermark: i64,
    /// The transactional ids whose PrepareCommit or PrepareAbort record is above the high watermark, by that record's
    /// offset.
    uncommitted: BTreeMap<i64, Id>,
    parked: BTreeMap<RequestToken, Parked>,
    /// The parked requests that wait for markers.
    awaiting_markers: BTreeSet<(Id, RequestToken)>,
    unused_producer_ids: Vec<i64>,
    /// The number of tombstones per batch. It is halved whenever the log rejects a batch as too large.
    tombstones_at_once: usize,
}

#[derive(Debug)]
struct TransactionEntry {
    transaction: Transaction,
    /// The offset of the last record.
    offset: i64,
    /// The markers still to be written. Set from when the prepare record is committed until the transaction is
    /// complete.
    markers: Option<Box<Markers>>,
    /// The monotonic time until which the markers are delayed, or 0.
    delayed_until_ms: u64,
    /// Whether a request has been rejected because the markers were delayed.
    was_too_early: bool,
    _memory: Held,
}

#[derive(Debug)]
struct Parked {
    id: Id,
    operation: Operation,
    /// The monotonic time until which the request may wait for markers.
    deadline_ms: u64,
}

/// A write that expires ids, with its number of tombstones.
#[derive(Clone, Copy, Debug)]
pub struct Tombstones(usize);

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TimerKey {
    /// The periodic removal of unused ids.
    Expiry,
    /// An open transaction times out, or the markers of a decided one are sent.
    Transaction(Id),
    /// A waiting request is re-evaluated.
    Parked(RequestToken),
}

impl TransactionCoordinator {
    /// Creates a coordinator without transactional ids.
    pub fn new(config: TransactionConfig, leader_epoch: i32, image: Arc<MetadataImage>) -> TransactionCoordinator {
        TransactionCoordinator {
            config,
            epoch: leader_epoch,
            image,
            ids: BTreeMap::new(),
            high_watermark: 0,
            uncommitted: BTreeMap::new(),
            parked: BTreeMap::new(),
            awaiting_markers: BTreeSet::new(),
            unused_producer_ids: Vec::new(),
            tombstones_at_once: TOMBSTONES_AT_ONCE,
        }
    }

    /// Returns a transaction for DescribeTransactions, omitting the partitions whose marker is already written.
    pub fn describe(&self, id: &str) -> Option<Transaction> {
        let known = self.ids.get(id)?;
        let mut transaction = known.transaction.clone();
        transaction
            .partitions
            .retain(|partition| known.markers.as_ref().is_none_or(|markers| markers.is_missing(partition)));
        Some(transaction)
    }

    /// Every transactional id, at the end of the log.
    pub fn transactions(&self) -> impl ExactSizeIterator<Item = (&Arc<str>, &Transaction)> {
        self.ids.iter().map(|(id, known)| (id, &known.transaction))
    }

    /// Returns the notes that let producers resume after a reset of the test controls.
    pub fn notes(&self) -> Vec<Note> {
        self.transactions().map(|(id, transaction)| notes::note_of(id, transaction)).collect()
    }

    fn level(&self) -> i16 {
        self.image.feature_level(TRANSACTION_VERSION)
    }

    fn known_and_rules(&mut self, id: &str, cx: &TransactionCx<'_>) -> (Option<&Transaction>, Rules<'_>) {
        let rules =
            Rules { wall_ms: cx.now.wall_ms, level: self.level(), unused_producer_ids: &mut self.unused_producer_ids };
        (self.ids.get(id).map(|known| &known.transaction), rules)
    }

    fn write(&self, id: &Id, transaction: Transaction, cx: &mut TransactionCx<'_>) {
        cx.write(vec![TransactionRecord::new(id, transaction, self.level())], Replay::Yes, None);
    }

    fn operate(&mut self, token: RequestToken, asked: Parked, cx: &mut TransactionCx<'_>) {
        let id = &asked.id;
        if !self.has_memory_for(&asked) {
            tracing::warn!(
                "Rejected a request of transactionalId {id:?}: the transaction state on this broker has reached its \
                 memory limit, at {} bytes. The producer gets COORDINATOR_NOT_AVAILABLE until other ids expire. Reuse \
                 transactional ids, or lower transactional.id.expiration.ms.",
                self.config.memory.used()
            );
            return cx.reply(token, Err(KafkaError::CoordinatorNotAvailable));
        }
        let is_unknown = !self.ids.contains_key(id);
        let resumed = is_unknown.then(|| notes::resumed(&self.image, id, &asked.operation)).flatten();
        let (known, mut rules) = self.known_and_rules(id, cx);
        match rules.decide(known.or(resumed.as_ref()), &asked.operation) {
            Err(error) => self.respond(token, id, Err(error), cx),
            Ok(Step::Respond(response)) => self.respond(token, id, Ok(response), cx),
            Ok(Step::Write(next, response)) => {
                if let (TransactionState::Empty, OperationOutcome::Producer(producer)) = (next.state, &response) {
                    tracing::info!(
                        "Initialized transactionalId {} with producerId {} and producer epoch {}",
                        id.escape_debug(),
                        producer.id,
                        producer.epoch
                    );
                }
                self.write(id, next, cx);
                cx.reply_when_committed(token, Ok(response));
            }
            Ok(Step::Fence(aborted)) => {
                self.write(id, aborted, cx);
                cx.reply_when_committed(token, Err(KafkaError::ConcurrentTransactions));
            }
            Ok(Step::AwaitMarkers) => self.await_markers(token, asked, cx),
            Ok(Step::AwaitProducerId) => {
                cx.call(Call::NewProducerId(Some(token)));
                self.parked.insert(token, asked);
            }
        }
    }

    fn has_memory_for(&self, asked: &Parked) -> bool {
        let used = self.config.memory.used();
        let limit = self.config.memory.limit();
        match asked.operation {
            Operation::InitProducerId { .. } => used < limit / 4 * 3 || self.ids.contains_key(&asked.id),
            Operation::AddPartitions { .. } => used < limit,
            Operation::Verify { .. } | Operation::End { .. } => true,
        }
    }

    fn respond(&self, token: RequestToken, id: &str, response: TransactionResponse, cx: &mut TransactionCx<'_>) {
        match self.ids.get(id) {
            Some(known) if known.offset < self.high_watermark => cx.reply(token, response),
            _ => cx.reply_when_committed(token, response),
        }
    }

    fn await_markers(&mut self, token: RequestToken, asked: Parked, cx: &mut TransactionCx<'_>) {
        if cx.now.mono_ms >= asked.deadline_ms || self.rejects_as_too_early(&asked, cx.now.mono_ms) {
            return cx.reply(token, Err(KafkaError::ConcurrentTransactions));
        }
        cx.timers.schedule(TimerKey::Parked(token), asked.deadline_ms, ());
        self.awaiting_markers.insert((Arc::clone(&asked.id), token));
        self.parked.insert(token, asked);
    }

    /// Whether this is the id's first request of a client that arrives while the markers are delayed. One error exposes
    /// a client that does not retry. Later requests wait, because each error would cost a correct client its backoff.
    fn rejects_as_too_early(&mut self, asked: &Parked, now_ms: u64) -> bool {
        // A leader asks for a write. Kafka's leaders retry by themselves when they add a partition for a Produce.
        let is_of_leader = matches!(
            asked.operation,
            Operation::AddPartitions { version: EPOCH_BUMP_VERSION.., .. } | Operation::Verify { .. }
        );
        let delayed = self.ids.get_mut(&asked.id).filter(|known| !is_of_leader && now_ms < known.delayed_until_ms);
        delayed.is_some_and(|known| !std::mem::replace(&mut known.was_too_early, true))
    }

    /// Re-evaluates a pending request, or rejects it with `error`.
    fn resume(&mut self, token: RequestToken, error: Option<KafkaError>, cx: &mut TransactionCx<'_>) {
        let Some(asked) = self.parked.remove(&token) else { return };
        self.awaiting_markers.remove(&(Arc::clone(&asked.id), token));
        cx.timers.cancel(&TimerKey::Parked(token));
        match error {
            Some(error) => cx.reply(token, Err(error)),
            None => self.operate(token, asked, cx),
        }
    }

    fn time_out(&mut self, id: &Id, cx: &mut TransactionCx<'_>) {
        let (Some(known), mut rules) = self.known_and_rules(id, cx) else { return };
        // Schedule a retry. Replaying the abort record cancels it.
        cx.schedule(TimerKey::Transaction(Arc::clone(id)), ABORT_RETRY_MS, ());
        let Some(aborted) = rules.fence(known) else { return cx.call(Call::NewProducerId(None)) };
        tracing::info!("Rolling back the transaction of transactionalId {id:?} due to timeout");
        self.write(id, aborted, cx);
    }

    fn send_markers(&mut self, id: &Id, cx: &mut TransactionCx<'_>) {
        let Some(TransactionEntry { transaction, offset, markers, .. }) = self.ids.get_mut(id) else { return };
        let Transaction { state: TransactionState::Prepare(result), producer, client_version, .. } = *transaction
        else {
            return;
        };
        let marker = Marker { producer, result, coordinator_epoch: self.epoch, transaction_version: client_version };
        let markers = markers.get_or_insert_with(|| Box::new(Markers::new(&transaction.partitions)));
        for (broker, partitions) in markers.send(&self.image) {
            let transactional_id = Arc::clone(id);
            cx.call(Call::WriteMarkers(MarkerCall {
                broker,
                marker,
                partitions,
                transactional_id,
                decided_offset: *offset,
            }));
        }
        self.note_outcomes(id, cx);
        self.complete_or_retry(id, cx);
    }

    fn note_outcomes(&mut self, id: &Id, cx: &mut TransactionCx<'_>) {
        let outcomes = self.missing_outcomes(id, cx.now.wall_ms);
        if !outcomes.is_empty()
            && let Some(TransactionEntry { markers: Some(markers), .. }) = self.ids.get_mut(id)
            && !std::mem::replace(&mut markers.is_noting, true)
        {
            cx.call(Call::NoteOutcomes(Arc::clone(id), outcomes));
        }
    }

    fn outcomes_noted(&mut self, id: &Id, cx: &mut TransactionCx<'_>) {
        if let Some(TransactionEntry { markers: Some(markers), .. }) = self.ids.get_mut(id) {
            markers.is_noting = false;
            self.complete_or_retry(id, cx);
        }
    }

    /// Returns the outcomes that the notes of kept topics need of a decided transaction. That a partition has accepted
    /// its marker proves nothing, because a new topic may have taken the name.
    fn missing_outcomes(&self, id: &str, wall_ms: i64) -> Vec<(Uuid, Outcome)> {
        let Some(TransactionEntry { transaction, .. }) = self.ids.get(id) else { return Vec::new() };
        let Transaction { state: TransactionState::Prepare(result), producer, client_version, start_ms, .. } =
            *transaction
        else {
            return Vec::new();
        };
        let outcome = Outcome {
            producer_id: producer.id,
            producer_epoch: producer.epoch,
            is_commit: result == TransactionResult::Commit,
            coordinator_epoch: self.epoch,
            transaction_version: client_version,
        };
        let topics = transaction.partitions.chunk_by(|a, b| a.0 == b.0).filter_map(<[_]>::first);
        let kept = topics.flat_map(|(topic, _)| self.image.needs_outcome(topic, producer.id, start_ms));
        // A controller of Kafka or of an earlier release neither stores outcomes nor erases expired notes.
        let is_unexpired = |id: &Uuid| self.image.deletion(*id).is_some_and(|deletion| wall_ms < deletion.expires_ms);
        kept.filter(is_unexpired).map(|id| (id, outcome)).collect()
    }

    fn markers_written(&mut self, call: &MarkerCall, errors: &[KafkaError], cx: &mut TransactionCx<'_>) {
        if let Some(TransactionEntry { offset, markers: Some(markers), .. }) = self.ids.get_mut(&call.transactional_id)
            && (*offset, self.epoch) == (call.decided_offset, call.marker.coordinator_epoch)
        {
            markers.on_response(call, errors);
            self.complete_or_retry(&call.transactional_id, cx);
        }
    }

    fn complete_or_retry(&mut self, id: &Id, cx: &mut TransactionCx<'_>) {
        let Some(TransactionEntry { markers: Some(markers), .. }) = self.ids.get_mut(id) else { return };
        let are_written = markers.are_written();
        // Schedule a retry. Replaying the completion record cancels it.
        if are_written || markers.has_unsent() {
            cx.schedule(TimerKey::Transaction(Arc::clone(id)), markers.next_backoff_ms(), ());
        }
        if are_written
            && self.missing_outcomes(id, cx.now.wall_ms).is_empty()
            && let (Some(known), rules) = self.known_and_rules(id, cx)
            && let TransactionState::Prepare(result) = known.state
        {
            let complete = rules.complete(known, result);
            self.write(id, complete, cx);
        }
    }

    fn expire_ids(&self, cx: &mut TransactionCx<'_>) {
        let until_ms = cx.now.wall_ms.saturating_sub(self.config.id_expiration_ms);
        let is_unused = |it: &Transaction| {
            matches!(it.state, TransactionState::Empty | TransactionState::Complete(_)) && it.update_ms <= until_ms
        };
        let unused: Vec<&Id> = self.transactions().filter(|(_, it)| is_unused(it)).map(|(id, _)| id).collect();
        for ids in unused.chunks(self.tombstones_at_once) {
            let tombstones = ids.iter().map(|id| TransactionRecord { transactional_id: Arc::clone(id), value: None });
            cx.write(tombstones.collect(), Replay::Yes, Some(Tombstones(ids.len())));
        }
        self.schedule_expiry(cx);
    }

    fn expire_fewer_at_once(&mut self, rejected: usize, cx: &mut TransactionCx<'_>) {
        // A batch above the current limit means that another batch of this expiry pass has already halved the limit.
        if (2..=self.tombstones_at_once).contains(&rejected) {
            self.tombstones_at_once = rejected / 2;
            tracing::info!(
                "{rejected} tombstones of transactional ids exceed max.message.bytes; {} are written at a time",
                self.tombstones_at_once
            );
            cx.schedule(TimerKey::Expiry, 0, ());
        }
    }

    fn schedule_expiry(&self, cx: &mut TransactionCx<'_>) {
        cx.schedule(TimerKey::Expiry, self.config.expiration_interval_ms.max(1), ());
    }

    /// Returns the monotonic time at which a newly begun or loaded transaction times out. Later wall-clock changes do
    /// not affect it.
    fn timeout_deadline_ms(&self, open: &Transaction, env: &ReplayEnv<'_, Self>) -> u64 {
        let age_ms = env.now.wall_ms.saturating_sub(open.start_ms).max(0);
        let left_ms = u64::try_from(i64::from(open.timeout_ms).saturating_sub(age_ms)).unwrap_or(0);
        (env.now.mono_ms + left_ms + 1).next_multiple_of(self.config.abort_interval_ms.max(1))
    }
}

impl StateMachine for TransactionCoordinator {
    type Record = TransactionRecord;
    type Request = TransactionRequest;
    type Response = TransactionResponse;
    type TimerKey = TimerKey;
    type TimerTask = ();
    type Followup = Tombstones;
    type Call = Call;

    fn on_metadata(&mut self, image: &Arc<MetadataImage>) {
        if !Arc::ptr_eq(&self.image, image) {
            self.image = Arc::clone(image);
        }
    }

    fn timer_steps(&self, key: &TimerKey) -> usize {
        if *key == TimerKey::Expiry { self.ids.len() } else { 1 }
    }

    fn handle(&mut self, token: RequestToken, request: TransactionRequest, cx: &mut TransactionCx<'_>) {
        match request {
            TransactionRequest::Operation(id, operation) => {
                let deadline_ms = cx.now.mono_ms.saturating_add(self.config.markers_wait_ms);
                self.operate(token, Parked { id, operation, deadline_ms }, cx);
            }
            TransactionRequest::WithoutWaiting(id, operation) => {
                self.operate(token, Parked { id, operation, deadline_ms: 0 }, cx)
            }
            TransactionRequest::MarkersWritten(call, errors) => self.markers_written(&call, &errors, cx),
            TransactionRequest::OutcomesNoted(id) => self.outcomes_noted(&id, cx),
            TransactionRequest::NewProducerId(waiting, result) => {
                self.unused_producer_ids.extend(result);
                if let Some(token) = waiting {
                    self.resume(token, result.err(), cx);
                }
            }
        }
    }

    fn replay(&mut self, offset: i64, _: i64, record: TransactionRecord, env: &mut ReplayEnv<'_, Self>) {
        let id = record.transactional_id;
        let now_ms = env.now.mono_ms;
        let timer = TimerKey::Transaction(Arc::clone(&id));
        let before = self.ids.remove(&id);
        if let Some(before) = &before {
            self.uncommitted.remove(&before.offset);
        }
        let was_too_early = before.as_ref().is_some_and(|before| before.was_too_early);
        let Some((transaction, _)) = record.value else {
            env.timers.cancel(&timer);
            return;
        };
        let is_same_transaction = |before: TransactionEntry| {
            (before.transaction.state, before.transaction.start_ms) == (transaction.state, transaction.start_ms)
        };
        match transaction.state {
            TransactionState::Ongoing if before.is_some_and(is_same_transaction) => {}
            TransactionState::Ongoing => env.timers.schedule(timer, self.timeout_deadline_ms(&transaction, env), ()),
            TransactionState::Prepare(_) if offset < self.high_watermark => env.timers.schedule(timer, now_ms, ()),
            TransactionState::Prepare(_) => {
                env.timers.cancel(&timer);
                self.uncommitted.insert(offset, Arc::clone(&id));
            }
            TransactionState::Empty | TransactionState::Complete(_) => {
                env.timers.cancel(&timer);
                // Resume the requests through timers, so that each sees the writes of the previous one.
                let waiting = self.awaiting_markers.range((Arc::clone(&id), RequestToken(0))..);
                for (_, token) in waiting.take_while(|(of, _)| *of == id) {
                    env.timers.schedule(TimerKey::Parked(*token), now_ms, ());
                }
            }
        }
        let bytes = ID_BYTES + id.len() + transaction.partitions.len() * size_of::<TopicPartition>();
        let _memory = self.config.memory.hold(bytes);
        let entry =
            TransactionEntry { transaction, offset, markers: None, delayed_until_ms: 0, was_too_early, _memory };
        self.ids.insert(id, entry);
    }

    fn on_decided(&mut self, written: Tombstones, result: Result<(), WriteFailure>, cx: &mut TransactionCx<'_>) {
        if let Err(KafkaError::RecordListTooLarge | KafkaError::MessageTooLarge) = result.map_err(WriteFailure::error) {
            self.expire_fewer_at_once(written.0, cx);
        }
    }

    fn on_high_watermark(&mut self, high_watermark: i64, env: &mut ReplayEnv<'_, Self>) {
        self.high_watermark = high_watermark;
        while let Some(decided) = self.uncommitted.first_entry().filter(|decided| *decided.key() < high_watermark) {
            let (id, due_ms) = (decided.remove(), env.now.mono_ms + self.config.markers_delay_ms);
            if self.config.markers_delay_ms > 0
                && let Some(known) = self.ids.get_mut(&id)
            {
                known.delayed_until_ms = due_ms;
            }
            env.timers.schedule(TimerKey::Transaction(id), due_ms, ());
        }
    }

    fn on_timer(&mut self, key: TimerKey, (): (), cx: &mut TransactionCx<'_>) {
        let is_open = |id| self.ids.get(id).is_some_and(|known| known.transaction.state == TransactionState::Ongoing);
        match &key {
            TimerKey::Expiry => self.expire_ids(cx),
            TimerKey::Transaction(id) if is_open(id) => self.time_out(id, cx),
            TimerKey::Transaction(id) => self.send_markers(id, cx),
            TimerKey::Parked(token) => self.resume(*token, None, cx),
        }
    }

    fn on_time_skipped(&mut self, cx: &mut TransactionCx<'_>) {
        for (id, open) in self.transactions().filter(|(_, it)| it.state == TransactionState::Ongoing) {
            if cx.now.wall_ms.saturating_sub(open.start_ms) >= open.timeout_ms.into() {
                cx.schedule(TimerKey::Transaction(Arc::clone(id)), 0, ());
            }
        }
        cx.schedule(TimerKey::Expiry, 0, ());
    }

    fn is_finishing(&self) -> bool {
        self.transactions().any(|(_, it)| matches!(it.state, TransactionState::Prepare(_)))
    }

    fn on_loaded(&mut self, cx: &mut TransactionCx<'_>) {
        self.schedule_expiry(cx);
    }

    fn on_unloaded(&mut self, cx: &mut TransactionCx<'_>) {
        for token in std::mem::take(&mut self.parked).into_keys() {
            cx.reply(token, Err(KafkaError::NotCoordinator));
        }
    }

    fn error_response(_: TransactionResponse, error: KafkaError) -> TransactionResponse {
        Err(operation_error(error))
    }
}
