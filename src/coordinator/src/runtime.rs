//! The runner of one replicated state machine: one coordinator, for one partition of an internal topic.
//!
//! Owned by the task that drains the inbox of that partition's shard; it does not wait, send or append. The contract
//! with the shell (the caller, which performs the I/O):
//! - Every call returns an [`Outcome`]: writes to append now, in order, and replies that may be sent now. It goes
//!   to [`Shard::settle`] before any other call.
//! - After each call the shell checks [`Shard::next_deadline`], and calls [`Shard::on_timer`] immediately if the
//!   deadline has passed.
//! - Before each call it invokes [`StateMachine::on_metadata`], and afterwards it executes [`Shard::take_calls`].
//! - The shell may ask how much work a call will be ([`StateMachine::steps`]), to choose the thread that makes it.
//! - Parked requests are identified by the [`RequestToken`] that the shell chose, and each token gets at most one
//!   response.
//!
//! Invariants
//! - Records change the state only after the log has accepted them, so a rejected append leaves nothing to undo.
//! - A response that depends on a write is sent when the high watermark passes that write. It becomes the state
//!   machine's error response after `write_timeout_ms` (`offsets.commit.timeout.ms`), or NOT_COORDINATOR if the shard
//!   is unloaded.
//! - An operation that reports an invariant violation produces no records or responses, and neither does any later one.
//!   The shell checks [`Shard::breach`] after each call, and takes such a shard offline.
//! - Every timer is set again by the replay, or by [`StateMachine::on_loaded`].

use super::entries::{Entries, Record};
use super::timers::Timers;
use ottla_base::clock::Now;
use ottla_base::errors::KafkaError;
use ottla_base::rng::Rng;
use ottla_metadata::MetadataImage;
use std::collections::VecDeque;
use std::fmt::Debug;
use std::sync::Arc;

/// `RecordBatch.NO_PRODUCER_ID`.
pub const NO_PRODUCER_ID: i64 = -1;

/// Work of this many steps takes about a millisecond, and must not block a thread that serves connections. A step is
/// the work for one member, topic, partition or record.
pub const STEPS_LARGE: usize = 2_000;

/// The base cost of every timer in steps, because most timers append to the log.
const TIMER_STEPS: usize = 20;

/// The capacity that the empty queue of pending writes keeps after a burst.
const PENDING_CAPACITY: usize = 64;

/// Names a request that waits in a shard. Chosen by the shell, unique among those that wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestToken(pub u64);

/// How a transaction ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransactionResult {
    /// COMMIT marker.
    Commit,
    /// ABORT marker.
    Abort,
}

/// Whether the records of a write change the state by being replayed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Replay {
    /// The records are replayed as soon as they are appended.
    Yes,
    /// The records are not replayed, because they describe a change that is already applied, such as to a classic
    /// group's members.
    No,
}

/// The interface between a coordinator and the runtime.
pub trait StateMachine: Debug + Send + Sized + 'static {
    /// One record of the internal topic.
    type Record: Record + Send;
    /// An operation.
    type Request: Debug + Send + Sync;
    type Response: Debug + Send;
    /// Names a timer.
    type TimerKey: Ord + Clone + Debug + Send;
    type TimerTask: Debug + Send;
    /// The work that remains once a write is committed or has failed.
    type Followup: Debug + Send;
    /// A call to another broker or the controller. The response comes back as a request.
    type Call: Debug + Send;

    /// Passes in the current metadata image, which is at least as new as the image that made this node the partition's
    /// leader.
    fn on_metadata(&mut self, _image: &Arc<MetadataImage>) {}

    /// Estimates how many steps `request` would take now. The estimate itself is cheap, and counting may end at
    /// [`STEPS_LARGE`].
    fn steps(&self, _request: &Self::Request, _now: Now) -> usize {
        1
    }

    /// Estimates the steps of a timer.
    fn timer_steps(&self, _key: &Self::TimerKey) -> usize {
        1
    }

    /// Reports that a call ran from `began` until `ended`. A shell may omit this for short calls.
    fn on_finished(&mut self, _began: Now, _ended: Now) {}

    /// Handles an operation, and responds through `cx` immediately or later.
    fn handle(&mut self, token: RequestToken, request: Self::Request, cx: &mut Cx<'_, Self>);

    /// Applies a record that is in the log at `offset`; `producer_id` is [`NO_PRODUCER_ID`] outside transactions.
    fn replay(&mut self, offset: i64, producer_id: i64, record: Self::Record, env: &mut ReplayEnv<'_, Self>);

    /// Applies the end of a transaction whose marker is at `offset`.
    fn replay_end_transaction_marker(&mut self, _offset: i64, _producer_id: i64, _result: TransactionResult) {}

    /// Called when the write that `followup` belongs to is appended but not yet committed. Its last record is at
    /// `last_offset`.
    fn on_written(&mut self, _followup: &Self::Followup, _last_offset: i64) {}

    /// Called when a write commits, is rejected by the log, or times out.
    fn on_decided(&mut self, followup: Self::Followup, result: Result<(), WriteFailure>, cx: &mut Cx<'_, Self>);

    /// Called when the high watermark advances, which commits the records below it.
    fn on_high_watermark(&mut self, high_watermark: i64, env: &mut ReplayEnv<'_, Self>);

    /// Called when a timer fires.
    fn on_timer(&mut self, key: Self::TimerKey, task: Self::TimerTask, cx: &mut Cx<'_, Self>);

    /// Called when a test has skipped time. Work that only waits for a periodic check is due now.
    fn on_time_skipped(&mut self, _cx: &mut Cx<'_, Self>) {}

    /// Whether the state machine is waiting for outgoing calls to complete work that it has already decided on.
    fn is_finishing(&self) -> bool {
        false
    }

    /// Called when the log has been replayed to its end. It must set the timers.
    fn on_loaded(&mut self, cx: &mut Cx<'_, Self>);

    /// Called when the partition is unloaded. It must respond to all pending requests.
    fn on_unloaded(&mut self, cx: &mut Cx<'_, Self>);

    /// The response that replaces `response` when its write failed. `error` is the log's unmapped error.
    fn error_response(response: Self::Response, error: KafkaError) -> Self::Response;
}

/// Why a write did not become committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WriteFailure {
    /// The log rejected the write. Nothing was appended, except possibly earlier parts of [`Entries::Divisible`].
    Rejected(KafkaError),
    /// The write is in the log and may still be committed, but the wait has timed out.
    TimedOut,
    /// The write may be in the log, but this broker is no longer the coordinator.
    Unloaded,
}

impl WriteFailure {
    /// Returns the Kafka error code for this failure, before [`operation_error`] maps it.
    pub(crate) fn error(self) -> KafkaError {
        match self {
            WriteFailure::Rejected(error) => error,
            WriteFailure::TimedOut => KafkaError::RequestTimedOut,
            WriteFailure::Unloaded => KafkaError::NotCoordinator,
        }
    }
}

/// Kafka's mapping of a log's error to the error that a coordinator returns to its client
/// (`CoordinatorOperationExceptionHelper.handleOperationException`).
pub fn operation_error(error: KafkaError) -> KafkaError {
    match error {
        KafkaError::NetworkException => KafkaError::CoordinatorLoadInProgress,
        KafkaError::UnknownTopicOrPartition | KafkaError::NotEnoughReplicas | KafkaError::RequestTimedOut => {
            KafkaError::CoordinatorNotAvailable
        }
        KafkaError::NotLeaderOrFollower | KafkaError::KafkaStorageError => KafkaError::NotCoordinator,
        KafkaError::MessageTooLarge | KafkaError::RecordListTooLarge | KafkaError::InvalidFetchSize => {
            KafkaError::UnknownServerError
        }
        other => other,
    }
}

/// The writes and replies that a call asks the shell to carry out.
#[derive(Debug)]
#[must_use]
pub struct Outcome<S: StateMachine> {
    /// The writes, in the order in which they must be appended.
    pub writes: Vec<PlannedWrite<S>>,
    pub replies: Vec<(RequestToken, S::Response)>,
}

impl<S: StateMachine> Outcome<S> {
    /// Returns an outcome without writes or replies. Settling it fires the timers that are due.
    pub fn empty() -> Self {
        Outcome { writes: Vec::new(), replies: Vec::new() }
    }
}

/// The result of an append.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Appended {
    /// Offset of the first record.
    pub base_offset: i64,
    /// The partition's high watermark after the append.
    pub high_watermark: i64,
}

/// One atomic append, and the requests that wait for it.
#[derive(Debug)]
pub struct PlannedWrite<S: StateMachine> {
    pub entries: Entries<S::Record>,
    replay: Replay,
    waits: Waits<S>,
}

#[derive(Debug)]
struct Waits<S: StateMachine> {
    followup: Option<S::Followup>,
    replies: Vec<(RequestToken, S::Response)>,
}

#[derive(Debug)]
struct PendingWrite<S: StateMachine> {
    /// The write is committed once the high watermark reaches this offset.
    end_offset: i64,
    deadline_ms: u64,
    waits: Waits<S>,
}

/// The context of an operation: all that a state machine may do during it.
#[derive(Debug)]
pub struct Cx<'a, S: StateMachine> {
    /// The time of the operation.
    pub now: Now,
    /// Randomness, for ids only.
    pub rng: &'a mut Rng,
    /// The shard's timers.
    pub timers: &'a mut Timers<S::TimerKey, S::TimerTask>,
    replies: Vec<(RequestToken, S::Response)>,
    after_writes: Vec<(RequestToken, S::Response)>,
    writes: Vec<PlannedWrite<S>>,
    calls: &'a mut Vec<S::Call>,
    breach: &'a mut Option<String>,
}

impl<S: StateMachine> Cx<'_, S> {
    /// Responds immediately, without waiting for uncommitted records.
    pub fn reply(&mut self, token: RequestToken, response: S::Response) {
        self.replies.push((token, response));
    }

    /// Responds when everything that is in the log or planned by this operation is committed.
    pub fn reply_when_committed(&mut self, token: RequestToken, response: S::Response) {
        self.after_writes.push((token, response));
    }

    /// Plans an append of `records` as one unit.
    pub(crate) fn write(&mut self, records: Vec<S::Record>, replay: Replay, followup: Option<S::Followup>) {
        self.write_entries(Entries::Records(records), replay, followup);
    }

    /// Like [`Cx::write`], but also accepts transactional records, markers and divisible records.
    pub fn write_entries(&mut self, entries: Entries<S::Record>, replay: Replay, followup: Option<S::Followup>) {
        if matches!(entries, Entries::Marker(_)) || !entries.records().is_empty() {
            self.writes.push(PlannedWrite { entries, replay, waits: Waits { followup, replies: Vec::new() } });
        }
    }

    /// Has the shell make a call, without waiting for uncommitted writes.
    pub fn call(&mut self, call: S::Call) {
        self.calls.push(call);
    }

    /// Stops the shard, because its state breaks an invariant. `what` names the invariant and its owner, for the log.
    pub(crate) fn report_breach(&mut self, what: String) {
        self.breach.get_or_insert(what);
    }

    /// Whether this operation appends something.
    pub(crate) fn has_writes(&self) -> bool {
        !self.writes.is_empty()
    }

    /// Sets a timer `delay_ms` from now.
    pub fn schedule(&mut self, key: S::TimerKey, delay_ms: u64, task: S::TimerTask) {
        self.timers.schedule(key, self.now.mono_ms.saturating_add(delay_ms), task);
    }
}

/// The context of a replay: all that it may touch besides the state.
#[derive(Debug)]
pub struct ReplayEnv<'a, S: StateMachine> {
    /// The time of the replay, not of the record.
    pub now: Now,
    /// Timers of what a record removes are cancelled here.
    pub timers: &'a mut Timers<S::TimerKey, S::TimerTask>,
}

/// One coordinator state machine, with its timers, queued calls and uncommitted writes.
#[derive(Debug)]
pub struct Shard<S: StateMachine> {
    state: S,
    rng: Rng,
    timers: Timers<S::TimerKey, S::TimerTask>,
    calls: Vec<S::Call>,
    pending: VecDeque<PendingWrite<S>>,
    end_offset: i64,
    high_watermark: i64,
    write_timeout_ms: u64,
    breach: Option<String>,
}

impl<S: StateMachine> Shard<S> {
    /// A shard that has replayed nothing. `rng` makes its ids; `write_timeout_ms` is `offsets.commit.timeout.ms` or
    /// its like.
    pub fn new(state: S, rng: Rng, write_timeout_ms: u64) -> Self {
        Shard {
            state,
            rng,
            timers: Timers::default(),
            calls: Vec::new(),
            pending: VecDeque::new(),
            end_offset: 0,
            high_watermark: 0,
            write_timeout_ms,
            breach: None,
        }
    }

    /// The state, for pure reads.
    pub fn state(&self) -> &S {
        &self.state
    }

    /// The state, for a change of its configuration. Whatever is recorded must go through [`Shard::handle`].
    pub fn state_mut(&mut self) -> &mut S {
        &mut self.state
    }

    /// Consumes the shard and returns its state machine.
    pub fn into_state(self) -> S {
        self.state
    }

    /// The broken invariant that has stopped this shard, if any. Requests that wait in it never get a response.
    pub fn breach(&self) -> Option<&str> {
        self.breach.as_deref()
    }

    /// One past the last record that this shard knows to be in the log.
    pub fn end_offset(&self) -> i64 {
        self.end_offset
    }

    /// Returns the number of records that are in the log but not known to be committed.
    pub fn uncommitted(&self) -> usize {
        usize::try_from(self.end_offset - self.high_watermark).unwrap_or(0)
    }

    /// Applies one data record during loading. Call [`Shard::on_high_watermark`] before the first record, so that no
    /// old versions of committed state are kept.
    pub fn replay(&mut self, offset: i64, producer_id: i64, record: S::Record, now: Now) {
        let mut env = ReplayEnv { now, timers: &mut self.timers };
        self.state.replay(offset, producer_id, record, &mut env);
        self.end_offset = self.end_offset.max(offset + 1);
    }

    /// Advances past a record that this shard ignores during loading.
    pub fn skip(&mut self, offset: i64) {
        self.end_offset = self.end_offset.max(offset + 1);
    }

    /// Loading: applies the end of a transaction.
    pub fn replay_end_transaction_marker(&mut self, offset: i64, producer_id: i64, result: TransactionResult) {
        self.state.replay_end_transaction_marker(offset, producer_id, result);
        self.end_offset = self.end_offset.max(offset + 1);
    }

    /// Ends the load: the shard serves requests from here on. Pass the current `high_watermark`, since its advances
    /// during the replay were not reported and will not be.
    pub fn on_loaded(&mut self, high_watermark: i64, now: Now) -> Outcome<S> {
        // No request waits yet.
        let _ = self.on_high_watermark(high_watermark, now);
        self.run(now, |state, cx| state.on_loaded(cx))
    }

    /// Responds to all pending requests when leadership is lost or the node stops. The shard is dropped afterwards.
    pub fn unload(&mut self, now: Now) -> Vec<(RequestToken, S::Response)> {
        let mut replies = Vec::new();
        for write in std::mem::take(&mut self.pending) {
            replies.extend(self.fail(write.waits, WriteFailure::Unloaded, now).replies);
        }
        replies.extend(self.run(now, |state, cx| state.on_unloaded(cx)).replies);
        // Clear the timers last, because a failed write may set a timer. Nothing would fire it, so it would stay due
        // forever.
        self.timers.clear();
        self.calls.clear();
        replies
    }

    /// Carries out an operation.
    pub fn handle(&mut self, token: RequestToken, request: S::Request, now: Now) -> Outcome<S> {
        self.run(now, |state, cx| state.handle(token, request, cx))
    }

    /// Takes the calls that the state machine has queued.
    pub fn take_calls(&mut self) -> Vec<S::Call> {
        std::mem::take(&mut self.calls)
    }

    /// Applies a write that was appended at `base_offset`, and queues it to wait for the high watermark.
    fn appended(&mut self, write: PlannedWrite<S>, base_offset: i64, now: Now) {
        let mut offset = base_offset;
        let (records, producer_id) = match write.entries {
            Entries::Records(records) | Entries::Divisible(records, _) => (records, NO_PRODUCER_ID),
            Entries::Transactional(records, producer, _) => (records, producer.id),
            Entries::Marker(marker) => {
                self.state.replay_end_transaction_marker(offset, marker.producer.id, marker.result);
                offset += 1;
                (Vec::new(), NO_PRODUCER_ID)
            }
        };
        let mut env = ReplayEnv { now, timers: &mut self.timers };
        for record in records {
            if write.replay == Replay::Yes {
                self.state.replay(offset, producer_id, record, &mut env);
            }
            offset += 1;
        }
        self.end_offset = offset;
        if let Some(followup) = &write.waits.followup {
            self.state.on_written(followup, offset - 1);
        }
        let deadline_ms = now.mono_ms.saturating_add(self.write_timeout_ms);
        self.pending.push_back(PendingWrite { end_offset: offset, deadline_ms, waits: write.waits });
    }

    /// Advances the high watermark, and completes the writes that are now committed.
    pub fn on_high_watermark(&mut self, high_watermark: i64, now: Now) -> Outcome<S> {
        let mut outcome = Outcome::empty();
        if high_watermark <= self.high_watermark {
            return outcome;
        }
        self.high_watermark = high_watermark;
        self.state.on_high_watermark(high_watermark, &mut ReplayEnv { now, timers: &mut self.timers });
        while let Some(write) = self.pending.pop_front_if(|write| write.end_offset <= high_watermark) {
            outcome.replies.extend(write.waits.replies);
            if let Some(followup) = write.waits.followup {
                let more = self.run(now, |state, cx| state.on_decided(followup, Ok(()), cx));
                outcome.writes.extend(more.writes);
                outcome.replies.extend(more.replies);
            }
        }
        if self.pending.is_empty() {
            self.pending.shrink_to(PENDING_CAPACITY);
        }
        outcome
    }

    /// See [`StateMachine::on_time_skipped`].
    pub fn on_time_skipped(&mut self, now: Now) -> Outcome<S> {
        self.run(now, |state, cx| state.on_time_skipped(cx))
    }

    /// The earliest moment at which [`Shard::on_timer`] has something to do, on the monotonic clock.
    pub fn next_deadline(&self) -> Option<u64> {
        // All writes have the same timeout, so the first in the queue has the earliest deadline.
        let write = self.pending.front().map(|write| write.deadline_ms);
        [write, self.timers.next_deadline()].into_iter().flatten().min()
    }

    /// Fails one timed-out write or fires one due timer. Only one is handled, so that its records can be appended
    /// before the next runs. Call again while [`Shard::next_deadline`] is due.
    pub fn on_timer(&mut self, now: Now) -> Outcome<S> {
        if let Some(write) = self.pending.pop_front_if(|write| write.deadline_ms <= now.mono_ms) {
            return self.fail(write.waits, WriteFailure::TimedOut, now);
        }
        match self.timers.pop_due(now.mono_ms) {
            Some((key, task)) => self.run(now, |state, cx| state.on_timer(key, task, cx)),
            None => Outcome::empty(),
        }
    }

    /// Appends with `append` until nothing is left to write and no timer is due, and returns all replies.
    pub fn settle(
        &mut self,
        outcome: Outcome<S>,
        now: Now,
        append: impl FnMut(&Entries<S::Record>) -> Result<Appended, KafkaError>,
    ) -> Vec<(RequestToken, S::Response)> {
        self.settle_within(outcome, now, usize::MAX, append)
    }

    /// Like [`Shard::settle`], but stops firing timers before their total work exceeds `timer_steps`. The remaining
    /// timers stay due.
    pub fn settle_within(
        &mut self,
        outcome: Outcome<S>,
        now: Now,
        mut timer_steps: usize,
        mut append: impl FnMut(&Entries<S::Record>) -> Result<Appended, KafkaError>,
    ) -> Vec<(RequestToken, S::Response)> {
        let mut replies = outcome.replies;
        let mut writes = VecDeque::from(outcome.writes);
        loop {
            // Any append may commit an earlier one, whose completion may report an invariant violation.
            while self.breach.is_none()
                && let Some(write) = writes.pop_front()
            {
                let more = self.append(write, now, &mut append);
                replies.extend(more.replies);
                writes.extend(more.writes);
            }
            if !self.is_due(now) {
                return replies;
            }
            let steps = TIMER_STEPS + self.timers.due(now.mono_ms).map_or(0, |key| self.state.timer_steps(key));
            let Some(left) = timer_steps.checked_sub(steps) else { return replies };
            timer_steps = left;
            let more = self.on_timer(now);
            replies.extend(more.replies);
            writes.extend(more.writes);
        }
    }

    /// Whether [`Shard::on_timer`] has something to do.
    pub fn is_due(&self, now: Now) -> bool {
        self.next_deadline().is_some_and(|deadline| deadline <= now.mono_ms)
    }

    /// Appends a write, splitting it if it is too large and divisible. Its responses wait for the last part.
    fn append(
        &mut self,
        mut write: PlannedWrite<S>,
        now: Now,
        append: &mut impl FnMut(&Entries<S::Record>) -> Result<Appended, KafkaError>,
    ) -> Outcome<S> {
        let mut later = Vec::new();
        let mut high_watermark = self.high_watermark;
        loop {
            match append(&write.entries) {
                Ok(appended) => {
                    high_watermark = appended.high_watermark;
                    let Some(next) = later.pop() else {
                        self.appended(write, appended.base_offset, now);
                        return self.on_high_watermark(high_watermark, now);
                    };
                    let entries = std::mem::replace(&mut write.entries, next);
                    let waits = Waits { followup: None, replies: Vec::new() };
                    self.appended(PlannedWrite { entries, replay: write.replay, waits }, appended.base_offset, now);
                }
                Err(error) if write.entries.are_divided_at(error) => later.extend(write.entries.split_off()),
                Err(error) => {
                    let mut outcome = self.on_high_watermark(high_watermark, now);
                    let failed = self.fail(write.waits, WriteFailure::Rejected(error), now);
                    outcome.writes.extend(failed.writes);
                    outcome.replies.extend(failed.replies);
                    return outcome;
                }
            }
        }
    }

    fn fail(&mut self, waits: Waits<S>, failure: WriteFailure, now: Now) -> Outcome<S> {
        let mut outcome = match waits.followup {
            Some(followup) => self.run(now, |state, cx| state.on_decided(followup, Err(failure), cx)),
            None => Outcome::empty(),
        };
        let error = failure.error();
        outcome
            .replies
            .extend(waits.replies.into_iter().map(|(token, response)| (token, S::error_response(response, error))));
        outcome
    }

    fn run(&mut self, now: Now, operation: impl FnOnce(&mut S, &mut Cx<'_, S>)) -> Outcome<S> {
        if self.breach.is_some() {
            return Outcome::empty();
        }
        let mut cx = Cx {
            now,
            rng: &mut self.rng,
            timers: &mut self.timers,
            replies: Vec::new(),
            after_writes: Vec::new(),
            writes: Vec::new(),
            calls: &mut self.calls,
            breach: &mut self.breach,
        };
        operation(&mut self.state, &mut cx);
        let Cx { mut replies, after_writes, mut writes, .. } = cx;
        if self.breach.is_some() {
            self.pending.clear();
            self.timers.clear();
            self.calls.clear();
            return Outcome::empty();
        }
        if let Some(last) = writes.last_mut() {
            last.waits.replies.extend(after_writes);
        } else if self.end_offset > self.high_watermark && !after_writes.is_empty() {
            self.pending.push_back(PendingWrite {
                end_offset: self.end_offset,
                deadline_ms: now.mono_ms.saturating_add(self.write_timeout_ms),
                waits: Waits { followup: None, replies: after_writes },
            });
        } else {
            replies.extend(after_writes);
        }
        Outcome { writes, replies }
    }
}
