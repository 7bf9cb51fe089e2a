//! One local replica as the broker holds it: the core's [`Partition`] behind an inbox, and what readers see of it.
//!
//! Owner: the actor; any thread that enqueues a message may become its owner for a moment (see [`super::inbox`]). The
//! view and the settings can be read without waiting for the owner. Fetches are notified of a new view through its
//! `watchers`, without the inbox.

use super::confirmations::Confirmations;
use super::effects::EffectRunner;
use super::flush_timer::FlushTimer;
use super::idle_followers::{FetchOrigin, IdleFollowers};
use super::inbox::{Actor, Handle};
use super::low_watermark::LowWatermarkWaiters;
use super::producer_count::CountedProducers;
use super::space::DirSpace;
use super::waiter::{FetchWaiter, Parked};
use super::watched::awaited;
use super::watchers::Watchers;
use crate::limits::budget::RecordsMemory;
use crate::telemetry::metrics::{BatchSize, TopicMeter, TopicMeters};
use arc_swap::ArcSwap;
use ottla_base::clock::{Clock, Now};
use ottla_base::errors::KafkaError;
use ottla_base::ids::{Uuid, is_internal_topic};
use ottla_base::sync::Mutex;
use ottla_config::TopicSettings;
use ottla_metadata::notes::inheritance::Inheritance;
use ottla_metadata::partition::PartitionRegistration;
use ottla_metadata::requests::AlteredPartition;
use ottla_net::time::{self, Instant};
use ottla_replication::fetch_session::{Change, Slot, Watch};
use ottla_replication::partition::report::LogReport;
use ottla_replication::partition::{
    Acks, AppendFailure, AppendResult, FetchPosition, Fetched, Follow, FollowError, FollowerFetch, IsrProposal,
    Leadership, Partition, PartitionAppend, PartitionView, ProposalFate, ReadBound,
};
use ottla_replication::presence::Presence;
use ottla_storage::log::moving::MoveError;
use ottla_storage::log::repair::Replacement;
use ottla_storage::log::{
    AppendError, AppendInfo, AppendOrigin, EpochCache, FlushToken, Log, LogEffect, LogError, LogSnapshot,
    OffsetAndEpoch, Producer, StorageError, TxnCheck,
};
use ottla_storage::log_dirs::space::may_use_margin;
use smallvec::SmallVec;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use tokio::sync::{oneshot, watch};

/// The maximum number of messages in a partition's inbox.
const INBOX_CAPACITY: usize = 4096;

/// The channel on which a waiting producer gets its result.
pub type ProduceToken = oneshot::Sender<AppendResult>;

/// An append in a partition's inbox.
#[derive(Debug)]
pub struct QueuedAppend {
    pub append: PartitionAppend<ProduceToken>,
    /// The reservation for a client's records, which is held until they are written.
    pub memory: Option<Arc<RecordsMemory>>,
}

impl From<PartitionAppend<ProduceToken>> for QueuedAppend {
    fn from(append: PartitionAppend<ProduceToken>) -> QueuedAppend {
        QueuedAppend { append, memory: None }
    }
}

#[derive(Debug)]
pub enum Message {
    /// Append, then send the result through the token.
    Append(QueuedAppend),
    /// Park a fetch that read up to `seen`.
    Park {
        wait: Arc<FetchWaiter>,
        /// The limit up to which the fetch may read.
        bound: ReadBound,
        /// The offset of that limit when the fetch read the partition.
        seen: i64,
    },
}

/// The state that readers reach without the owner.
#[derive(Debug)]
struct Published {
    /// This lock is held only to copy or replace the view. Every append replaces it, and an `ArcSwap` would then visit
    /// a slot list for each thread of the process.
    view: Mutex<Arc<PartitionView>>,
    watchers: Watchers,
    /// [`Partition::followed_ms`], with `u64::MAX` for none.
    followed_ms: AtomicU64,
}

impl Published {
    /// Replaces the view, and returns the previous one unless they are the same. The caller drops it outside the lock,
    /// because that may close the files of deleted segments.
    fn replace_view(&self, view: &PartitionView) -> Option<Arc<PartitionView>> {
        let mut current = self.view.lock();
        (!view.is_same(&current)).then(|| std::mem::replace(&mut *current, Arc::new(view.clone())))
    }
}

#[derive(Debug)]
pub struct State {
    partition: Partition<ProduceToken, Parked>,
    published: Arc<Published>,
    has_followers: bool,
    clock: Arc<dyn Clock>,
    effects: Arc<EffectRunner>,
    key: super::Key,
    space: Arc<DirSpace>,
    may_use_margin: bool,
    /// The high watermark last reported to the coordinator that stores its state here. The coordinator responds to
    /// writes below it. `None` if the partition has no coordinator.
    coordinator_high_watermark: Option<i64>,
    /// Whether the log has been reported as offline.
    is_reported_offline: bool,
    flush_timer: FlushTimer,
    /// Whether a call of [`Replica::on_join_check`] is scheduled.
    is_join_check_scheduled: bool,
    /// The appends whose responses wait for a sync because of `flush.messages`, each with its end offset.
    unflushed: Vec<(i64, ProduceToken, AppendInfo)>,
    low_watermark_waiters: LowWatermarkWaiters,
    producers: CountedProducers,
    /// The last report to the controller.
    reported: Option<LogReport>,
}

impl State {
    fn publish(&mut self) {
        self.published.followed_ms.store(self.partition.followed_ms().unwrap_or(u64::MAX), Ordering::Relaxed);
        let view = self.partition.view();
        if let Some(before) = self.published.replace_view(&view) {
            self.published.watchers.mark(&before, &view);
            self.effects.changes.mark();
        }
        self.low_watermark_waiters.complete(&self.partition);
        let high_watermark = self.partition.log().high_watermark();
        if let Some(reported) = &mut self.coordinator_high_watermark
            && std::mem::replace(reported, high_watermark) < high_watermark
        {
            self.effects.coordinator_replicated(self.key);
        }
        if self.producers.set(self.partition.log().producer_count()) {
            self.effects.notify_owner(|owner| owner.on_too_many_producers());
        }
        if let Some(proposal) = self.partition.take_isr_proposal() {
            self.effects.isr_proposals.add(self.key, proposal);
        }
        let report = self.partition.report();
        if report != self.reported {
            self.report_log(report);
        }
        if self.partition.log().config().flush_ms != i64::MAX
            && let Some(deadline) = self.partition.log().flush_deadline_mono_ms()
        {
            self.flush_timer.set(&self.effects, self.key, deadline);
        }
        for effect in self.partition.log_mut().take_effects() {
            self.effects.run(self.key, effect);
        }
        if self.partition.log().is_offline() && !self.is_reported_offline {
            self.is_reported_offline = true;
            match self.partition.log().violation() {
                Some(error) => self.effects.report(self.key, &error),
                None => self.effects.log_went_offline(self.key),
            }
        }
    }

    fn schedule_join_check(&mut self, now: Now) {
        if !self.is_join_check_scheduled && self.partition.has_joining_follower(now) {
            self.is_join_check_scheduled = true;
            self.effects.check_join_later(self.key);
        }
    }

    /// Counts an append of `bytes` against the free space, and rejects it if there is too little. Internal topics and
    /// transaction markers may use the margin.
    fn admit(&self, bytes: usize, origin: AppendOrigin, now: Now) -> Result<(), StorageError> {
        let fits = self.space.charge(bytes, now.mono_ms) || self.may_use_margin || origin == AppendOrigin::Coordinator;
        if fits && !self.space.is_full() { Ok(()) } else { Err(self.no_space()) }
    }

    /// Returns the error for an append that is rejected for lack of disk space. It is not reported as a disk failure,
    /// because no write has failed.
    fn no_space(&self) -> StorageError {
        StorageError::DiskFull { path: self.partition.log().dir() }
    }

    /// Checks that a repair has enough disk space. When disk space runs low, a repair pauses before producers are
    /// rejected. A copy of the entire log starts only if all of it will fit.
    fn admit_repair(&self, fetched_bytes: u64) -> Result<(), FollowError> {
        let bytes = self.partition.copy_bytes_left();
        match self.space.admits_repair(bytes.max(fetched_bytes), self.may_use_margin) {
            true => Ok(()),
            false if bytes <= fetched_bytes => Err(AppendError::from(self.no_space()).into()),
            false => Err(FollowError::Log(LogError::Rejected(format!(
                "{} has to be copied again, which needs {bytes} more bytes of disk space. The replica stays out of the \
                 ISR. Free disk space. Or, if the other replicas are intact and in sync, stop this broker, remove that \
                 directory and start it again",
                self.partition.log().dir().display()
            )))),
        }
    }

    fn report_log(&mut self, report: Option<LogReport>) {
        let before = self.reported.take().unwrap_or_default();
        let now = report.clone().unwrap_or_default();
        if now.is_repairing && !before.is_repairing {
            self.effects.moved_followers.add(self.key, ());
        }
        self.effects.metrics.truncations_rejected.mark((now.refuses_truncation && !before.refuses_truncation).into());
        self.effects.log_reports.add(self.key, report.clone());
        self.reported = report;
    }

    /// Reports the disk errors among these results.
    fn report(&self, done: &[(ProduceToken, AppendResult)]) {
        for (_, result) in done {
            if let Err(AppendFailure::Log(AppendError::Storage(error))) = result {
                self.effects.report(self.key, error);
            }
        }
    }

    /// Whether an append that ends at `end` may be acknowledged: Kafka flushes inside the append that leaves
    /// `flush.messages` records unflushed.
    fn is_flushed_enough(&self, end: i64) -> bool {
        let log = self.partition.log();
        end.saturating_sub(log.flushed_end_offset()) < log.config().flush_messages
    }

    fn respond(&mut self, done: Vec<(ProduceToken, AppendResult)>) {
        for (token, result) in done {
            match result {
                Ok(info) if !self.is_flushed_enough(info.last_offset + 1) => {
                    if info.duplicate {
                        // If the batch was written before a restart, nothing else requests its sync.
                        self.request_flush();
                    }
                    self.unflushed.push((info.last_offset + 1, token, info));
                }
                // The producer may have disconnected.
                result => drop(token.send(result)),
            }
        }
    }

    fn request_flush(&mut self) {
        let end = self.partition.log().log_end_offset();
        match self.partition.log_mut().flush_request(end) {
            Ok(Some(request)) => self.effects.run(self.key, LogEffect::Flush(request)),
            Ok(None) => {}
            Err(error) => self.effects.report(self.key, &error),
        }
    }

    /// Completes `done` and the appends that are flushed now: a sync has succeeded, or `flush.messages` has changed.
    fn respond_flushed(&mut self, done: Vec<(ProduceToken, AppendResult)>) {
        self.publish();
        self.respond(done);
        for (end, token, info) in std::mem::take(&mut self.unflushed) {
            if self.is_flushed_enough(end) {
                let _ = token.send(Ok(info));
            } else {
                self.unflushed.push((end, token, info));
            }
        }
    }

    /// Completes `done`, and fails the appends that wait for a sync, because the replica is leaving service.
    fn respond_unflushed(&mut self, done: Vec<(ProduceToken, AppendResult)>) {
        self.respond(done);
        for (_, token, _) in self.unflushed.drain(..) {
            let _ = token.send(Err(AppendFailure::NotLeader));
        }
    }

    /// Appends or rejects all `works`, and leaves the list empty.
    fn append_all(&mut self, works: &mut SmallVec<PartitionAppend<ProduceToken>, 1>) {
        if works.is_empty() {
            return;
        }
        let now = self.clock.now();
        let mut at = 0;
        // A non-leader returns a leadership error even if its disk is full, so that the producer looks for the leader.
        while let Some(work) = works.get(at).filter(|_| self.partition.is_leader()) {
            match self.admit(bytes_of(work), work.origin, now) {
                Ok(()) => at += 1,
                Err(error) => drop(works.remove(at).token.send(Err(AppendFailure::Log(error.into())))),
            }
        }
        if works.is_empty() {
            return;
        }
        let done = self.partition.append_all(works, now);
        self.report(&done);
        // Publish first, so that acknowledged records are readable.
        self.publish();
        self.respond(done);
        if self.partition.log().is_offline() {
            self.respond_unflushed(Vec::new());
        }
    }

    /// Appends for this node's own coordinator. A sync that `flush.messages` requires runs inline, as in Kafka.
    fn append_now(
        &mut self,
        work: PartitionAppend<ProduceToken>,
        mut result: oneshot::Receiver<AppendResult>,
    ) -> AppendResult {
        let now = self.clock.now();
        self.admit(bytes_of(&work), work.origin, now).map_err(AppendError::from)?;
        // The coordinator responds only when the entire ISR has the record, as with acks=all.
        self.partition.check_min_isr()?;
        let done = self.partition.append([work], now);
        self.report(&done);
        for (token, result) in done {
            let _ = token.send(result);
        }
        if let Some(reported) = &mut self.coordinator_high_watermark {
            // The coordinator gets this high watermark with the result.
            *reported = self.partition.log().high_watermark();
        }
        let result = result.try_recv().unwrap_or(Err(AppendFailure::NotLeader));
        let needs_sync = result.as_ref().is_ok_and(|info| !self.is_flushed_enough(info.last_offset + 1));
        let synced = if needs_sync { self.sync() } else { Ok(()) };
        self.publish();
        synced.map_err(|error| AppendFailure::Log(error.into())).and(result)
    }

    /// Syncs what has just been appended. If the process is out of file descriptors or memory, the background flush
    /// that the append requested syncs it later, and the high watermark waits for that flush.
    fn sync(&mut self) -> Result<(), StorageError> {
        let end = self.partition.log().log_end_offset();
        let synced = self.partition.log_mut().flush_request(end).and_then(|request| {
            let Some(request) = request else { return Ok(None) };
            // The error is never `DiskFull`, because the kernel has discarded the pages that it could not write.
            awaited(|| request.run())
                .map_err(|source| StorageError::Io { path: self.partition.log().dir(), source })?;
            Ok(Some(request))
        });
        let request = match synced {
            Ok(Some(request)) => request,
            Ok(None) => return Ok(()),
            Err(error) if error.passes() => return Ok(()),
            Err(error) => {
                // The record is in the log, so its coordinator must not continue as if it had been rejected.
                let done = self.partition.fail();
                self.respond_unflushed(done);
                self.effects.report(self.key, &error);
                return Err(error);
            }
        };
        let now = self.clock.now();
        let done = self.partition.on_flushed(request.token(), now);
        self.respond_flushed(done);
        Ok(())
    }

    /// Publishes a follower's changes, and reports its disk error, if any.
    fn after_following<R>(&mut self, result: Result<R, FollowError>) -> Result<R, FollowError> {
        self.publish();
        if let Some(error) = result.as_ref().err().and_then(FollowError::storage) {
            self.effects.report(self.key, error);
        }
        result
    }
}

fn bytes_of(work: &PartitionAppend<ProduceToken>) -> usize {
    work.batches.iter().map(|batch| batch.records.len()).sum()
}

impl Handle for State {
    type Message = Message;

    fn bytes(message: &Message) -> usize {
        match message {
            Message::Append(work) => bytes_of(&work.append),
            Message::Park { .. } => 0,
        }
    }

    fn handle(&mut self, messages: &mut dyn Iterator<Item = Message>) {
        let mut works = SmallVec::new();
        let mut unwritten: SmallVec<_, 8> = SmallVec::new();
        for message in messages {
            match message {
                Message::Append(QueuedAppend { append, memory }) => {
                    works.push(append);
                    unwritten.push(memory);
                }
                Message::Park { wait, bound, seen } => {
                    self.append_all(&mut works);
                    self.partition.park(Parked(wait), bound, seen);
                }
            }
        }
        self.append_all(&mut works);
        drop(unwritten);
    }
}

#[derive(Debug)]
pub struct Replica {
    pub topic: Arc<str>,
    pub topic_id: Uuid,
    pub index: i32,
    directory: Mutex<Uuid>,
    actor: Actor<State>,
    published: Arc<Published>,
    settings: ArcSwap<TopicSettings>,
    pub meters: Arc<TopicMeters>,
    leader_high_watermark: AtomicI64,
    /// The log end offset at the last [`Replica::check_active_file`].
    checked_end_offset: AtomicI64,
    idle_followers: IdleFollowers,
    pub(crate) confirmations: Confirmations,
    /// [`Partition::has_unnoted_isr`], readable without the lock.
    has_unnoted_isr: AtomicBool,
}

impl Replica {
    #[allow(clippy::too_many_arguments)] // Each is a different part; a struct of them would be named once and unpacked once.
    pub(crate) fn new(
        topic: Arc<str>,
        index: i32,
        directory: Uuid,
        mut partition: Partition<ProduceToken, Parked>,
        settings: TopicSettings,
        space: Arc<DirSpace>,
        clock: Arc<dyn Clock>,
        effects: Arc<EffectRunner>,
    ) -> Replica {
        partition.allow_unclean_election(settings.unclean_leader_election_enable);
        let first = partition.view();
        let topic_id = first.topic_id;
        let published = Arc::new(Published {
            view: Mutex::new(Arc::new(first)),
            watchers: Watchers::default(),
            followed_ms: AtomicU64::new(u64::MAX),
        });
        let meters = effects.metrics.topic(topic_id, &topic);
        let state = State {
            partition,
            published: Arc::clone(&published),
            has_followers: false,
            producers: CountedProducers::new(&effects.producer_bound),
            clock,
            effects,
            key: (topic_id, index),
            space,
            may_use_margin: may_use_margin(&topic),
            coordinator_high_watermark: (is_internal_topic(&topic) || &*topic == ottla_registry::TOPIC).then_some(-1),
            is_reported_offline: false,
            flush_timer: FlushTimer::default(),
            is_join_check_scheduled: false,
            unflushed: Vec::new(),
            low_watermark_waiters: LowWatermarkWaiters::default(),
            reported: None,
        };
        Replica {
            topic,
            topic_id,
            index,
            directory: Mutex::new(directory),
            actor: Actor::new(state, INBOX_CAPACITY),
            published,
            settings: ArcSwap::from_pointee(settings),
            meters,
            leader_high_watermark: AtomicI64::new(0),
            checked_end_offset: AtomicI64::new(0),
            idle_followers: IdleFollowers::default(),
            confirmations: Confirmations::default(),
            has_unnoted_isr: AtomicBool::new(false),
        }
    }

    pub fn view(&self) -> Arc<PartitionView> {
        Arc::clone(&self.published.view.lock())
    }

    /// Runs `read` on `log`. If that fails and segments have been deleted meanwhile, it starts over with a newer view.
    pub fn read_log<T, E>(
        &self,
        log: &Arc<LogSnapshot>,
        mut read: impl FnMut(&LogSnapshot) -> Result<T, E>,
    ) -> Result<T, E> {
        let mut log = Arc::clone(log);
        loop {
            let result = read(&log);
            if result.is_ok() || !log.is_outdated() {
                return result;
            }
            let failed = std::mem::replace(&mut log, Arc::clone(&self.view().log));
            if Arc::ptr_eq(&failed, &log) {
                return result;
            }
        }
    }

    /// As [`Replica::view`], for a fetcher that reads up to `bound`. Later changes are marked under `slot` of its `watch`.
    pub(crate) fn watch(&self, watch: &Arc<Watch>, slot: Slot, bound: ReadBound) -> Arc<PartitionView> {
        self.published.watchers.add(watch, slot, bound);
        self.view()
    }

    pub(super) fn prune_watchers(&self) {
        self.published.watchers.prune();
    }

    /// Whether the replica is currently a leader or a follower.
    pub(crate) fn has_role(&self) -> bool {
        self.published.view.lock().leader_epoch >= 0
    }

    pub fn is_leader(&self) -> bool {
        self.published.view.lock().is_leader
    }

    /// See [`Partition::followed_ms`]. Does not wait for the owner.
    pub fn followed_ms(&self) -> Option<u64> {
        let passed_ms = self.idle_followers.last_fetch_ms().unwrap_or(0);
        Some(self.published.followed_ms.load(Ordering::Relaxed).max(passed_ms)).filter(|at_ms| *at_ms != u64::MAX)
    }

    /// Ends the wait of the followers' fetches, so that they send the next ones now.
    pub(crate) fn respond_to_followers(&self) {
        self.published.watchers.wake_followers();
    }

    /// Returns the id of the replica's log directory.
    pub fn directory(&self) -> Uuid {
        *self.directory.lock()
    }

    /// The topic's settings in force.
    pub fn settings(&self) -> Arc<TopicSettings> {
        self.settings.load_full()
    }

    /// Returns the number of messages in the inbox.
    pub fn waiting(&self) -> usize {
        self.actor.len()
    }

    /// Enqueues an append after all earlier ones. Waits only if the inbox is full.
    pub(crate) async fn append(&self, work: impl Into<QueuedAppend>) {
        self.actor.send(Message::Append(work.into())).await;
    }

    /// Enqueues an append. [`Replica::append_entered`] writes it together with the other queued ones. Returns the
    /// append if the inbox is full.
    pub(crate) fn enter_append(&self, work: QueuedAppend) -> Option<QueuedAppend> {
        match self.actor.enter(Message::Append(work)) {
            Err(Message::Append(work)) => Some(work),
            // The inbox returns the same message, so it cannot be a `Park`.
            Ok(()) | Err(Message::Park { .. }) => None,
        }
    }

    /// As [`Replica::append`], but returns the append if the inbox is full.
    pub(crate) fn try_append(&self, work: QueuedAppend) -> Option<QueuedAppend> {
        let rejected = self.enter_append(work);
        self.append_entered();
        rejected
    }

    /// Writes the queued appends, unless another thread is doing so.
    pub(crate) fn append_entered(&self) {
        self.actor.drain();
    }

    /// Appends on behalf of this node and waits for the owner, not for replication. The result is the append's own; the
    /// second value is the high watermark after it. Fails with a leadership error if the log does not end at `end`.
    pub(crate) fn append_now(
        &self,
        end: Option<i64>,
        work: impl FnOnce(ProduceToken) -> PartitionAppend<ProduceToken>,
    ) -> (AppendResult, i64) {
        let (token, result) = oneshot::channel();
        let work = work(token);
        debug_assert_eq!(work.acks, Acks::Leader);
        self.meters.mark(TopicMeter::TotalProduceRequests, 1);
        let sizes: Vec<BatchSize> = work.batches.iter().map(BatchSize::of).collect();
        self.actor.with(|state| {
            let is_overtaken = end.is_some_and(|end| end != state.partition.log().log_end_offset());
            let result = if is_overtaken { Err(AppendFailure::NotLeader) } else { state.append_now(work, result) };
            if result.is_ok() {
                sizes.into_iter().for_each(|size| self.meters.appended(size));
            }
            (result, state.partition.log().high_watermark())
        })
    }

    /// See [`Partition::start_verification`].
    pub(crate) fn start_verification(
        &self,
        producer: Producer,
        sequence: i32,
        bumps_epoch: bool,
    ) -> Result<TxnCheck, AppendFailure> {
        self.actor.with(|state| state.partition.start_verification(producer, sequence, bumps_epoch, state.clock.now()))
    }

    pub(crate) async fn park(&self, wait: Arc<FetchWaiter>, bound: ReadBound, seen: i64) {
        self.actor.send(Message::Park { wait, bound, seen }).await;
    }

    /// Records a follower's fetch. If the follower is idle, returns a `Presence`, and its fetch session may skip this
    /// replica until the replica marks a change. `start` is the log start offset that the fetch is going to return.
    pub(crate) fn on_follower_fetch(
        &self,
        fetch: FollowerFetch,
        start: i64,
        origin: FetchOrigin<'_>,
    ) -> Option<Arc<Presence>> {
        self.actor.with(|state| {
            let now = state.clock.now();
            let done = state.partition.on_follower_fetch(fetch, now);
            state.schedule_join_check(now);
            state.publish();
            state.respond(done);
            if state.partition.announce_log_start(fetch.broker, start) {
                origin.watch.mark(origin.slot, Change::Role);
            }
            let presence = state.partition.let_follower_idle(fetch);
            self.idle_followers.on_fetch(fetch.broker, origin, presence.clone());
            presence
        })
    }

    /// Waits until every live replica starts at `start` or above, and returns the lowest start. `metadata` signals
    /// new images, because a follower's death can end the wait without any change to this partition.
    pub async fn wait_for_low_watermark(
        &self,
        start: i64,
        mut metadata: watch::Receiver<i64>,
        deadline: Instant,
    ) -> Result<i64, KafkaError> {
        let mut outcome = self.actor.with(|state| state.low_watermark_waiters.add(start));
        let followed = async {
            loop {
                self.actor.with(|state| state.low_watermark_waiters.complete(&state.partition));
                tokio::select! {
                    biased;
                    outcome = &mut outcome => return outcome.unwrap_or(Err(KafkaError::NotLeaderOrFollower)),
                    Ok(()) = metadata.changed() => {}
                }
            }
        };
        time::timeout_at(deadline, followed).await.unwrap_or(Err(KafkaError::RequestTimedOut))
    }

    /// See [`Partition::on_join_check`].
    pub(super) fn on_join_check(&self) {
        self.actor.with(|state| {
            let now = state.clock.now();
            let done = state.partition.on_join_check(now);
            state.is_join_check_scheduled = false;
            state.schedule_join_check(now);
            state.publish();
            state.respond(done);
        });
    }

    /// Handles the controller's response to an ISR proposal, or the absence of one.
    pub(crate) fn on_isr_response(
        &self,
        proposal: &IsrProposal,
        response: Result<AlteredPartition, KafkaError>,
    ) -> ProposalFate {
        self.responding(|partition, now| {
            let (fate, done) = partition.on_isr_response(proposal, response, now);
            (done, fate)
        })
    }

    /// Lets a follower wait for a sync. A follower's next fetch acknowledges all earlier records, so with
    /// `flush.messages` they must be on disk first. The receiver is ready once they are, or when the replica's role
    /// changes. Returns `None` if they already are, or if the replica is not a follower. This requests no sync, because
    /// the append has done that.
    pub fn flushing(&self) -> Option<oneshot::Receiver<AppendResult>> {
        if self.settings.load().flush_messages == i64::MAX {
            return None;
        }
        self.actor.with(|state| {
            let log = state.partition.log();
            let first_offset = log.log_end_offset();
            let end = log.log_end_offset();
            if state.is_flushed_enough(end) || state.partition.fetch_position().is_none() {
                return None;
            }
            let info = AppendInfo {
                first_offset,
                last_offset: end - 1,
                max_timestamp: -1,
                log_append_time: -1,
                log_start_offset: log.log_start_offset(),
                duplicate: false,
            };
            let (token, flushed) = oneshot::channel();
            state.unflushed.retain(|(_, token, _)| !token.is_closed());
            state.unflushed.push((end, token, info));
            Some(flushed)
        })
    }

    /// Requests the sync that `flush.messages` requires.
    pub(crate) fn request_flush(&self) {
        self.actor.with(State::request_flush);
    }

    /// Raises the log start offset to `offset`, for a coordinator whose later records supersede the earlier ones. The
    /// later records are synced first, so that a power failure cannot lose both. After an error, the next pruning tries
    /// again.
    pub(crate) async fn prune(&self, offset: i64) {
        const POLL_INTERVAL: std::time::Duration = std::time::Duration::from_millis(100);
        const POLLS_MAX: usize = 600;
        let flushing = self.actor.with(|state| {
            let log = state.partition.log_mut();
            let end = (log.log_start_offset() < offset).then_some(log.log_end_offset())?;
            if let Some(request) = log.flush_request(end).ok()? {
                state.effects.run((self.topic_id, self.index), LogEffect::Flush(request));
            }
            Some(end)
        });
        let Some(end) = flushing else { return };
        for _ in 0..POLLS_MAX {
            let pruned = self.with_partition(|partition, _| {
                let log = partition.log_mut();
                (log.recovery_point() >= end).then(|| log.increment_log_start_offset(offset))
            });
            match pruned {
                Some(Ok(_)) => return,
                Some(Err(error)) => {
                    return tracing::warn!(
                        "Cannot delete the obsolete records of {}-{} below offset {offset}: {error}. They only take \
                         disk space. This is retried at the next pruning.",
                        self.topic,
                        self.index
                    );
                }
                None => time::sleep(POLL_INTERVAL).await,
            }
        }
    }

    /// Returns the position of the next fetch, or `None` if the replica is not a follower.
    pub fn fetch_position(&self) -> Option<FetchPosition> {
        self.actor.with(|state| state.partition.fetch_position())
    }

    /// Applies the leader's response to a fetch from `asked`.
    pub fn on_fetched(&self, asked: &FetchPosition, fetched: &Fetched) -> Result<Follow, FollowError> {
        self.leader_high_watermark.store(fetched.high_watermark, Ordering::Relaxed);
        self.actor.with(|state| {
            let now = state.clock.now();
            // A response without records may raise the log start offset, which frees space.
            if !fetched.records.is_empty() {
                if state.partition.fetches_for_repair() {
                    state.admit_repair(fetched.records.len() as u64)?;
                }
                state.admit(fetched.records.len(), AppendOrigin::Replication, now).map_err(AppendError::from)?;
            }
            let result = state.partition.on_fetched(asked, fetched, now);
            state.after_following(result)
        })
    }

    /// See [`Partition::follow_log_start`]. It works on a full disk too.
    pub fn follow_log_start(&self, asked: &FetchPosition, start: i64) -> Result<(), FollowError> {
        self.actor.with(|state| {
            let result = state.partition.follow_log_start(asked, start);
            state.after_following(result.map_err(FollowError::from))
        })
    }

    /// The high watermark that the leader last sent to this follower.
    pub fn leader_high_watermark(&self) -> i64 {
        self.leader_high_watermark.load(Ordering::Relaxed)
    }

    /// Handles a fetch offset outside the leader's log, which ranges from `start` to `end`.
    pub fn on_out_of_range(&self, asked: &FetchPosition, start: i64, end: i64) -> Result<Follow, FollowError> {
        self.following(|partition, now| partition.on_out_of_range(asked, start, end, now))
    }

    /// See [`Partition::awaits_confirmation`].
    pub(crate) fn awaits_confirmation(&self) -> bool {
        !self.view().log.lost.is_empty() && self.actor.with(|state| state.partition.awaits_confirmation())
    }

    /// See [`Partition::on_leader_corrupt`].
    pub(crate) fn on_leader_corrupt(
        &self,
        asked: &FetchPosition,
        lost: Option<OffsetAndEpoch>,
    ) -> Result<Follow, FollowError> {
        self.following(|partition, now| partition.on_leader_corrupt(asked, lost, now))
    }

    /// See [`Partition::start_after_remote`].
    pub(crate) fn start_after_remote(
        &self,
        asked: &FetchPosition,
        remote: Range<i64>,
        below: (EpochCache, &[u8]),
    ) -> Result<(), FollowError> {
        self.following(|partition, now| partition.start_after_remote(asked, remote, below, now))
    }

    /// Truncates the log, as [`Follow::Truncate`] has requested.
    pub(crate) fn truncate(&self, asked: &FetchPosition, offset: i64) -> Result<(), FollowError> {
        self.following(|partition, now| partition.truncate(asked, offset, now))
    }

    fn following<R>(
        &self,
        f: impl FnOnce(&mut Partition<ProduceToken, Parked>, Now) -> Result<R, FollowError>,
    ) -> Result<R, FollowError> {
        self.actor.with(|state| {
            if state.space.is_full() {
                return Err(AppendError::from(state.no_space()).into());
            }
            let now = state.clock.now();
            let result = f(&mut state.partition, now);
            state.after_following(result)
        })
    }

    /// See [`Partition::on_registration`].
    pub(crate) fn on_registration(&self, registration: &PartitionRegistration) {
        self.actor.with(|state| {
            state.partition.on_registration(registration);
            if state.partition.has_unnoted_isr() {
                self.has_unnoted_isr.store(true, Ordering::Release);
                state.effects.changes.mark();
            }
        });
    }

    /// Checks that the active segment still exists, if records were appended since the last call.
    pub(super) fn check_active_file(&self) -> Result<(), StorageError> {
        let end_offset = self.view().log.log_end_offset;
        if self.checked_end_offset.swap(end_offset, Ordering::Relaxed) == end_offset {
            return Ok(());
        }
        self.actor.with(|state| state.partition.log().check_active_file())
    }

    /// See [`Partition::note_isr_membership`].
    pub(crate) fn note_isr_membership(&self) {
        if self.has_unnoted_isr.swap(false, Ordering::AcqRel) {
            self.actor.with(|state| state.partition.note_isr_membership());
        }
    }

    /// See [`Partition::finish_accepting_loss`]. Returns whether the segments were replaced.
    pub(crate) fn finish_accepting_loss(&self, replacement: Replacement) -> Result<bool, LogError> {
        self.actor.with(|state| {
            let now = state.clock.now();
            let finished = state.partition.finish_accepting_loss(replacement, now);
            state.publish();
            Ok(finished?.map(|done| state.respond_flushed(done)).is_some())
        })
    }

    /// Makes the replica the leader, or updates the ISR of a replica that already leads.
    pub(crate) fn lead(&self, leadership: &Leadership, inheritance: Option<&Inheritance>) -> Result<(), LogError> {
        self.actor.with(|state| state.has_followers = leadership.replicas.len() > 1);
        let result = self.responding(|partition, now| match partition.lead(leadership, now) {
            Ok(mut done) => {
                let Some(inheritance) = inheritance.filter(|_| partition.is_leader()) else { return (done, Ok(())) };
                let (later, result) = partition.take_inheritance(inheritance, || oneshot::channel().0, now);
                done.extend(later);
                (done, result)
            }
            Err(error) => (Vec::new(), Err(error)),
        });
        self.idle_followers.on_leadership(&leadership.replicas);
        result
    }

    pub(crate) fn follow(&self, leader: i32, epoch: i32) {
        self.actor.with(|state| {
            state.has_followers = false;
            let done = state.partition.follow(leader, epoch);
            state.publish();
            state.respond_unflushed(done);
        });
    }

    /// Stops accepting appends, completes all waiting requests, and runs `f` under the same lock. Called when the
    /// replica is removed or the node stops.
    pub(crate) fn retire<R>(&self, f: impl FnOnce(&mut Partition<ProduceToken, Parked>, Now) -> R) -> R {
        self.actor.with(|state| {
            let now = state.clock.now();
            let done = state.partition.go_offline();
            let result = f(&mut state.partition, now);
            state.publish();
            state.respond_unflushed(done);
            result
        })
    }

    pub(crate) fn configure(&self, settings: TopicSettings) {
        let config = super::log_config(&settings);
        let min_isr = usize::try_from(settings.min_insync_replicas).unwrap_or(1);
        let allows_unclean_election = settings.unclean_leader_election_enable;
        self.settings.store(Arc::new(settings));
        self.actor.with(|state| {
            state.partition.allow_unclean_election(allows_unclean_election);
            state.partition.log_mut().set_config(config);
            let now = state.clock.now();
            let done = state.partition.set_min_insync_replicas(min_isr, now);
            state.respond_flushed(done);
        });
    }

    /// Replaces the log. `f` swaps the two logs and returns whether it did. Appends are blocked meanwhile. Waiting
    /// requests keep waiting or are completed.
    pub(crate) fn take_over(
        &self,
        directory: Uuid,
        space: Arc<DirSpace>,
        f: impl FnOnce(&mut Log, Now) -> Result<bool, MoveError>,
    ) -> Result<bool, MoveError> {
        self.actor.with(|state| {
            // Collect the pending effects of the old log.
            state.publish();
            let now = state.clock.now();
            let exchanged = f(state.partition.log_mut(), now);
            if let Ok(true) = exchanged {
                state.space = space;
                *self.directory.lock() = directory;
                // The new log is fully synced, and pending syncs of the old log are ignored.
                let done = state.partition.on_log_replaced(now);
                state.respond_flushed(done);
            } else {
                state.publish();
            }
            exchanged
        })
    }

    /// Whether `token` belongs to a flush of the current log, and not of a log that has been replaced.
    pub(crate) fn is_current(&self, token: FlushToken) -> bool {
        self.actor.with(|state| state.partition.log().is_current(token))
    }

    pub(super) fn effects(&self) -> Arc<EffectRunner> {
        self.actor.with(|state| Arc::clone(&state.effects))
    }

    /// Takes note that the records of `token` are on the disk.
    pub(crate) fn on_flushed(&self, token: FlushToken) {
        self.actor.with(|state| {
            let now = state.clock.now();
            let done = state.partition.on_flushed(token, now);
            // Mark the change explicitly, because the recovery point is not part of the view.
            state.effects.changes.mark();
            state.respond_flushed(done);
        });
    }

    /// Takes the replica out of service after a failed sync, because its data may not be durable.
    pub(crate) fn fail(&self) {
        self.actor.with(|state| {
            state.is_reported_offline = true;
            let done = state.partition.fail();
            state.publish();
            state.respond_unflushed(done);
        });
    }

    fn responding<R>(
        &self,
        f: impl FnOnce(&mut Partition<ProduceToken, Parked>, Now) -> (Vec<(ProduceToken, AppendResult)>, R),
    ) -> R {
        self.actor.with(|state| {
            let now = state.clock.now();
            let (done, result) = f(&mut state.partition, now);
            state.publish();
            state.respond(done);
            result
        })
    }

    /// Runs `f` as the owner and publishes what it changed.
    pub fn with_partition<R>(&self, f: impl FnOnce(&mut Partition<ProduceToken, Parked>, Now) -> R) -> R {
        self.actor.with(|state| {
            let now = state.clock.now();
            let result = f(&mut state.partition, now);
            state.publish();
            result
        })
    }
}
