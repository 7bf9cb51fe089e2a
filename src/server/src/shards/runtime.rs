//! The shards of one coordinator on this node, one for each partition of its topic that the node leads (`CoordinatorRuntime`).
//!
//! Owner: the node. A small operation, including its append, runs on the caller's thread under the shard's lock. For a
//! large one, the shard moves to a thread of the blocking pool, which also runs the jobs that arrive meanwhile.
//! Requests wait for their responses outside the lock. One task runs the timers of all shards.
//!
//! Invariants
//! - A shard exists while this node leads its partition; records are appended first, then replayed.
//! - Nobody holds a shard's lock for more than small work, and a shard does its jobs in the order in which they came.
//! - Every request that was handed to a shard gets a response, at the latest when the shard is unloaded.
//! - No response of a shard is returned if another broker may have replaced this one. All of them pass through
//!   [`Submitted`] or `reading`, which ask `leadership`.
//! - A shard counts as loading while an earlier leader of its partition may still respond (`handover`).

mod handover;
mod leadership;
mod loading;
mod reading;

pub use handover::HandoverConfig;
pub use reading::Reader;

use crate::errors;
use crate::limits::waits::Waits;
use crate::quorum::MetadataCache;
use crate::replica::Replica;
use crate::replica::blocking::DiskMutex;
use crate::telemetry::lines::LINES;
use handover::Handovers;
use leadership::Leadership;
use ottla_base::clock::{Clock, Now};
use ottla_base::errors::KafkaError;
use ottla_base::ids::Uuid;
use ottla_base::rng::Rng;
use ottla_base::sync::{Mutex, MutexGuard};
use ottla_coordinator::entries::{Entries, Record};
use ottla_coordinator::runtime::{Appended, Outcome, RequestToken, STEPS_LARGE, Shard, StateMachine};
use ottla_java::coordinator_partition;
use ottla_metadata::{Changes, MetadataImage};
use ottla_net::task::boxed;
use ottla_net::time;
use ottla_record::compression::Compression;
use ottla_replication::partition::{Acks, PartitionAppend};
use ottla_storage::log::AppendOrigin;
use parking_lot::RwLock;
use std::collections::{BTreeMap, HashMap, VecDeque};
use std::fmt::{self, Debug};
use std::sync::atomic::{AtomicI32, AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::{Notify, oneshot};

/// The maximum number of jobs that wait for a busy shard. Connection limits do not bound them, because requests of
/// closed connections stay queued.
const BACKLOG_MAX: usize = 100_000;
/// The minimum interval between a shard's log lines about rejected appends.
const REJECTION_PAUSE_MS: u64 = 10_000;

/// The parts that tell one coordinator from another.
pub trait Kind: Debug + Send + Sync + 'static {
    type Machine: StateMachine;
    const NAME: &'static str;
    const TOPIC: &'static str;
    /// Whether clients may write to the topic. If so, the shard appends only if it has read to the log's end; see
    /// `Shards::follow`.
    const HAS_OTHER_WRITERS: bool = false;

    /// Whether this partition is loaded when the node begins to lead it.
    fn is_wanted(&self, _index: i32) -> bool {
        true
    }

    /// Creates an empty state machine.
    fn machine(&self, leader_epoch: i32, image: &Arc<MetadataImage>) -> Self::Machine;

    /// Runs a call of this partition's machine in a task, because the shard is locked.
    fn call(&self, index: i32, call: <Self::Machine as StateMachine>::Call);
}

type Request<K> = <<K as Kind>::Machine as StateMachine>::Request;
type Response<K> = <<K as Kind>::Machine as StateMachine>::Response;

/// The events that the node passes to every coordinator.
pub trait Coordinators: Debug + Send + Sync {
    fn topic(&self) -> &'static str;

    /// Records the topic's partition count once. As in Kafka, keys map to the same partitions until the node restarts,
    /// even if partitions are added. Also notes which leaders were replaced, so it must precede [`Coordinators::load`].
    fn on_metadata(&self, image: &MetadataImage, changes: &Changes);

    /// Loads the shards of partitions that this node has begun to lead. Small shards load on the caller's thread, so
    /// that they are ready when the node begins to serve. Large shards load in the background, one at a time.
    fn load(self: Arc<Self>, replicas: Vec<Arc<Replica>>);

    /// Unloads the shard of a partition whose leadership was lost. Its waiting requests get NOT_COORDINATOR.
    fn unload(&self, index: i32);

    /// Unloads all shards at shutdown.
    fn unload_all(&self);

    /// Completes the requests that waited for a partition's high watermark to advance. Ignores partitions of other
    /// topics.
    fn replicated(&self, topic_id: Uuid, index: i32);

    /// Starts the timer task.
    fn keep_time(self: Arc<Self>);

    /// Fires the timers that are due after a test has advanced the clock. With `checks`, also runs the periodic checks.
    fn on_time_skipped(&self, checks: bool);

    /// Returns the partitions whose shards are loading, have work due, or have unreplicated records.
    fn unsettled(&self) -> Vec<i32>;

    /// Returns the earliest timer deadline of the idle shards, on the monotonic clock.
    fn next_deadline(&self) -> Option<u64>;
}

/// The parts of the node that every coordinator works with.
#[derive(Clone, Debug)]
pub struct Host {
    pub clock: Arc<dyn Clock>,
    pub metadata: Arc<MetadataCache>,
    pub replicas: Arc<crate::replica::ReplicaManager>,
    pub runtime: Handle,
    pub dialer: Arc<crate::peers::Dialer>,
    pub waits: Waits,
    pub handover: HandoverConfig,
}

/// How a coordinator uses its topic.
#[derive(Debug)]
pub(crate) struct LogUse {
    pub compression: Compression,
    pub write_timeout_ms: u64,
    pub load_buffer_bytes: u32,
}

/// The shards of one coordinator on this node.
#[derive(Debug)]
pub struct Shards<K: Kind> {
    this: Weak<Shards<K>>,
    pub(super) kind: K,
    pub(super) host: Host,
    handovers: Arc<Handovers>,
    log: LogUse,
    rng: Mutex<Rng>,
    shards: RwLock<BTreeMap<i32, Slot<K::Machine>>>,
    /// The topic's partition count when this node first saw it, or 0 if the topic does not exist.
    partitions: AtomicI32,
    loaded: Notify,
    next_token: AtomicU64,
    next_load: AtomicU64,
    /// When the timer task wakes next, on the monotonic clock.
    next_wake_mono_ms: AtomicU64,
    earlier: Notify,
}

#[derive(Debug)]
enum Slot<S: StateMachine> {
    Loading {
        /// The sequence number of this load.
        number: u64,
        events: Vec<S::Request>,
    },
    Active(Arc<ShardHandle<S>>),
    /// The partition cannot be read, or its shard has broken an invariant; the reason is in the log.
    Failed,
}

impl<S: StateMachine> Slot<S> {
    fn handle(&self) -> Result<Arc<ShardHandle<S>>, KafkaError> {
        match self {
            Slot::Loading { .. } => Err(KafkaError::CoordinatorLoadInProgress),
            Slot::Active(handle) => Ok(Arc::clone(handle)),
            Slot::Failed => Err(KafkaError::NotCoordinator),
        }
    }
}

#[derive(Debug)]
struct ShardHandle<S: StateMachine> {
    replica: Arc<Replica>,
    place: DiskMutex<Place<S>>,
    /// Whether the shard has been unloaded. Locked during an append. So a thread that sets it knows that no append is
    /// running, without waiting for a large operation.
    is_unloaded: DiskMutex<bool>,
    /// The log end offset as the shard knows it. It changes only while `is_unloaded` is locked.
    end_offset: AtomicI64,
}

impl<S: StateMachine> ShardHandle<S> {
    /// Locks the shard for a client's job, unless the backlog is full.
    fn lock_unless_full(&self) -> Result<MutexGuard<'_, Place<S>>, KafkaError> {
        Some(self.place.lock()).filter(|it| it.backlog.len() < BACKLOG_MAX).ok_or(KafkaError::CoordinatorLoadInProgress)
    }
}

/// Where a shard is kept.
#[derive(Debug)]
struct Place<S: StateMachine> {
    /// The shard, or `None` while a thread of the blocking pool has taken it.
    state: Option<Box<ShardState<S>>>,
    /// The jobs that the thread has still to do.
    backlog: VecDeque<Job<S>>,
}

enum Job<S: StateMachine> {
    Request(S::Request, Option<oneshot::Sender<S::Response>>),
    Read(Box<dyn FnOnce(&S) + Send>),
    Loaded,
    Replicated,
    Timers,
    TimeSkipped,
    Unload,
}

impl<S: StateMachine> Job<S> {
    /// Estimates the cost of the job. Timers count as 0 here, because their cost is counted as they fire.
    fn steps(&self, shard: &Shard<S>, now: Now) -> usize {
        match self {
            Job::Request(request, _) => shard.state().steps(request, now),
            Job::Read(_) | Job::TimeSkipped => STEPS_LARGE,
            Job::Loaded => usize::try_from(shard.end_offset()).unwrap_or(usize::MAX),
            Job::Replicated => shard.uncommitted(),
            Job::Timers | Job::Unload => 0,
        }
    }
}

impl<S: StateMachine> Debug for Job<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        std::mem::discriminant(self).fmt(f)
    }
}

#[derive(Debug)]
struct ShardState<S: StateMachine> {
    shard: Shard<S>,
    waiting: HashMap<RequestToken, oneshot::Sender<S::Response>>,
    rejections: Rejections,
}

/// Rate-limits the log lines about a shard's rejected appends.
#[derive(Debug, Default)]
struct Rejections {
    quiet_until_ms: u64,
    unlogged: u64,
}

impl Rejections {
    /// If this rejection is to be logged, returns how many were suppressed before it.
    fn note(&mut self, now: Now) -> Option<u64> {
        if now.mono_ms < self.quiet_until_ms {
            self.unlogged += 1;
            return None;
        }
        self.quiet_until_ms = now.mono_ms.saturating_add(REJECTION_PAUSE_MS);
        Some(std::mem::take(&mut self.unlogged))
    }
}

impl<S: StateMachine> ShardState<S> {
    fn send(&mut self, replies: Vec<(RequestToken, S::Response)>) {
        for (token, response) in replies {
            if let Some(waiting) = self.waiting.remove(&token) {
                // The client may have disconnected.
                let _ = waiting.send(response);
            }
        }
    }
}

/// The pending response to a request that a shard has accepted, or the error if no shard accepted it.
#[derive(Debug)]
pub struct Submitted<R>(Result<(oneshot::Receiver<R>, Leadership), KafkaError>);

impl<R> Submitted<R> {
    pub(super) fn rejected(error: KafkaError) -> Submitted<R> {
        Submitted(Err(error))
    }

    pub(crate) async fn response(self) -> Result<R, KafkaError> {
        self.outcome().await?
    }

    /// The outer error means that the request was not carried out. After the inner one, it may have been.
    pub(super) async fn outcome(self) -> Result<Result<R, KafkaError>, KafkaError> {
        let (receiver, leadership) = self.0?;
        // The sender is dropped only with the shard.
        let response = receiver.await.map_err(|_| KafkaError::NotCoordinator)?;
        Ok(leadership.confirm().await.map(|()| response))
    }
}

impl<K: Kind> Shards<K> {
    pub(super) fn of(kind: K, host: Host, log: LogUse, rng: Rng) -> Arc<Shards<K>> {
        Arc::new_cyclic(|this| Shards {
            this: Weak::clone(this),
            kind,
            handovers: Handovers::new(K::TOPIC, &host),
            host,
            log,
            rng: Mutex::new(rng),
            shards: RwLock::default(),
            partitions: AtomicI32::new(0),
            loaded: Notify::new(),
            next_token: AtomicU64::new(0),
            next_load: AtomicU64::new(0),
            next_wake_mono_ms: AtomicU64::new(u64::MAX),
            earlier: Notify::new(),
        })
    }

    /// The runtime whose threads may wait for a shard, and so for its disk.
    pub fn runtime(&self) -> &Handle {
        &self.host.runtime
    }

    /// The partition that coordinates `key`; `None` when the topic does not exist.
    pub fn partition_for(&self, key: &str) -> Option<i32> {
        let partitions = self.partitions.load(Ordering::Acquire);
        (partitions > 0).then(|| coordinator_partition(key, partitions))
    }

    /// The broker that coordinates `key`, as `image` has it.
    pub fn leader_for(&self, key: &str, image: &MetadataImage) -> Option<i32> {
        Some(image.topic(K::TOPIC)?.partition(self.partition_for(key)?)?.leader).filter(|leader| *leader >= 0)
    }

    /// Returns the broker to which a client is sent for `key`. That is not this one if it may have been replaced.
    /// If it `redirects` its clients, it names only a broker that cannot have been replaced.
    pub(crate) async fn find(&self, key: &str, image: &MetadataImage, redirects: bool) -> Option<i32> {
        let index = self.partition_for(key)?;
        let may_be_stale = match self.handle(index) {
            Ok(handle) => self.confirmed(&handle).await.is_err(),
            Err(_) => redirects && image.topic(K::TOPIC)?.partition(index)?.replicas.len() > 1,
        };
        self.leader_for(key, image).filter(|_| !may_be_stale)
    }

    /// Hands a request to the shard of a partition. Waits for the shard to load, but not for the response.
    pub(super) async fn submit(&self, index: Option<i32>, request: Request<K>) -> Submitted<Response<K>> {
        Submitted(self.serving(index).await.and_then(|(handle, leadership)| {
            let (sender, receiver) = oneshot::channel();
            self.enter(&handle, &mut *handle.lock_unless_full()?, Job::Request(request, Some(sender)));
            Ok((receiver, leadership))
        }))
    }

    /// Loads a partition that this node leads, unless its shard has read all of it.
    pub(super) fn follow(self: &Arc<Self>, replica: &Arc<Replica>) {
        let slot = self.shards.read().get(&replica.index).map(Slot::handle);
        let has_read_all = |handle: Arc<ShardHandle<K::Machine>>| {
            let _no_append = handle.is_unloaded.lock();
            Arc::ptr_eq(&handle.replica, replica)
                && handle.end_offset.load(Ordering::Relaxed) == replica.view().log.log_end_offset
        };
        if slot.is_none_or(|slot| slot.is_ok_and(|handle| !has_read_all(handle))) {
            self.unload(replica.index);
            Arc::clone(self).load(vec![Arc::clone(replica)]);
        }
    }

    /// Waits for a shard that is being loaded.
    pub(super) async fn loaded(&self, index: i32) -> Result<(), KafkaError> {
        self.active(Some(index)).await.map(drop)
    }

    /// Sends an event to the shard of a partition, if there is one.
    pub(super) fn notify(&self, index: i32, request: Request<K>) {
        if let Ok(handle) = self.handle(index) {
            self.enter(&handle, &mut handle.place.lock(), Job::Request(request, None));
        }
    }

    /// Sends an event to all shards, also those that are being loaded.
    pub(super) fn notify_all(&self, request: impl Fn() -> Request<K>) {
        for slot in self.shards.write().values_mut() {
            if let Slot::Loading { events, .. } = slot {
                events.push(request());
            }
        }
        for handle in self.active_handles() {
            self.enter(&handle, &mut handle.place.lock(), Job::Request(request(), None));
        }
    }

    /// How many shards are loading, active and failed.
    pub fn counts(&self) -> [usize; 3] {
        let mut counts = [0; 3];
        for slot in self.shards.read().values() {
            match slot {
                Slot::Loading { .. } => counts[0] += 1,
                Slot::Active(_) => counts[1] += 1,
                Slot::Failed => counts[2] += 1,
            }
        }
        counts
    }

    fn handle(&self, index: i32) -> Result<Arc<ShardHandle<K::Machine>>, KafkaError> {
        self.shards.read().get(&index).ok_or(KafkaError::NotCoordinator)?.handle()
    }

    fn active_handles(&self) -> Vec<Arc<ShardHandle<K::Machine>>> {
        self.shards.read().values().filter_map(|slot| slot.handle().ok()).collect()
    }

    /// Does [`Shards::active`], and fails with NOT_COORDINATOR if another broker may have replaced this one.
    async fn serving(&self, index: Option<i32>) -> Result<(Arc<ShardHandle<K::Machine>>, Leadership), KafkaError> {
        let handle = self.active(index).await?;
        let leadership = self.confirmed(&handle).await?;
        Ok((handle, leadership))
    }

    async fn confirmed(&self, handle: &ShardHandle<K::Machine>) -> Result<Leadership, KafkaError> {
        let leadership = |handle: &ShardHandle<K::Machine>| {
            Leadership::of(&self.host.metadata, &self.host.replicas, &handle.replica)
        };
        let own = leadership(handle);
        // Otherwise a request for many keys would wait for the same silent follower at one shard after the other.
        let ask_all = |_: &KafkaError| self.active_handles().iter().for_each(|it| leadership(it).ask_followers());
        own.confirm().await.inspect_err(ask_all).map(|()| own)
    }

    /// Returns a partition's shard, waiting for it to load. Fails with NOT_COORDINATOR if another node leads or the
    /// topic does not exist, and with COORDINATOR_LOAD_IN_PROGRESS if the wait times out.
    async fn active(&self, index: Option<i32>) -> Result<Arc<ShardHandle<K::Machine>>, KafkaError> {
        let index = index.ok_or(KafkaError::NotCoordinator)?;
        let mut deadline = None;
        loop {
            let loaded = self.loaded.notified();
            let found = self.handle(index);
            if !matches!(found, Err(KafkaError::CoordinatorLoadInProgress)) {
                return found;
            }
            let deadline = *deadline.get_or_insert_with(|| time::Instant::now() + self.host.waits.coordinator_load);
            if time::timeout_at(deadline, loaded).await.is_err() {
                return found;
            }
        }
    }

    /// Runs a job now if it is small and no other thread has taken the shard. Otherwise queues it for the blocking
    /// pool.
    fn enter(&self, handle: &Arc<ShardHandle<K::Machine>>, place: &mut Place<K::Machine>, job: Job<K::Machine>) {
        let Some(state) = &mut place.state else { return self.defer(handle, place, job) };
        let now = self.prepare(state);
        if job.steps(&state.shard, now) >= STEPS_LARGE {
            return self.defer(handle, place, job);
        }
        self.run(handle, state, job, now, STEPS_LARGE);
        match state.shard.next_deadline() {
            Some(deadline) if deadline <= now.mono_ms => self.defer(handle, place, Job::Timers),
            deadline => self.wake_at(deadline),
        }
    }

    fn defer(&self, handle: &Arc<ShardHandle<K::Machine>>, place: &mut Place<K::Machine>, job: Job<K::Machine>) {
        place.backlog.push_back(job);
        if let Some(this) = self.this.upgrade()
            && let Some(state) = place.state.take()
        {
            let handle = Arc::clone(handle);
            self.host.runtime.spawn_blocking(move || this.drain_backlog(&handle, state));
        }
    }

    /// Runs the jobs in the backlog until it is empty, and then returns the shard to its handle.
    fn drain_backlog(&self, handle: &ShardHandle<K::Machine>, mut state: Box<ShardState<K::Machine>>) {
        let mut are_timers_queued = false;
        loop {
            let mut place = handle.place.lock();
            let Some(job) = place.backlog.pop_front() else {
                // The timer task has skipped this shard.
                self.wake_at(state.shard.next_deadline());
                place.state = Some(state);
                place.backlog = VecDeque::new();
                return;
            };
            drop(place);
            // Timers wait for their turn too: a session must not end while its heartbeat is in the backlog.
            let are_timers = matches!(job, Job::Timers);
            let began = self.prepare(&mut state);
            self.run(handle, &mut state, job, began, if are_timers { usize::MAX } else { 0 });
            let ended = self.host.clock.now();
            state.shard.state_mut().on_finished(began, ended);
            are_timers_queued &= !are_timers;
            if state.shard.is_due(ended) && !std::mem::replace(&mut are_timers_queued, true) {
                handle.place.lock().backlog.push_back(Job::Timers);
            }
        }
    }

    /// Passes the latest metadata to a shard, and returns the current time for the job that is about to run.
    fn prepare(&self, state: &mut ShardState<K::Machine>) -> Now {
        state.shard.state_mut().on_metadata(&self.host.metadata.latest());
        self.host.clock.now()
    }

    /// Does a job and appends what it decides, then fires timers within `timer_steps`, sends responses, and starts
    /// outgoing calls.
    fn run(
        &self,
        handle: &ShardHandle<K::Machine>,
        state: &mut ShardState<K::Machine>,
        job: Job<K::Machine>,
        now: Now,
        timer_steps: usize,
    ) {
        let ShardState { shard, waiting, rejections } = state;
        if *handle.is_unloaded.lock() {
            // Any other job is dropped, and its caller gets NOT_COORDINATOR.
            if matches!(job, Job::Unload) {
                let replies = shard.unload(now);
                state.send(replies);
                state.waiting.clear();
            }
            return;
        }
        let outcome = match job {
            Job::Request(request, sender) => {
                let token = RequestToken(self.next_token.fetch_add(1, Ordering::Relaxed));
                waiting.extend(sender.map(|sender| (token, sender)));
                LINES.batched(|| shard.handle(token, request, now))
            }
            Job::Read(read) => {
                read(shard.state());
                Outcome::empty()
            }
            Job::Loaded => shard.on_loaded(handle.replica.view().log.high_watermark, now),
            Job::Replicated => match handle.replica.view() {
                view if view.is_leader && !*handle.is_unloaded.lock() => {
                    shard.on_high_watermark(view.log.high_watermark, now)
                }
                // The shard is about to be unloaded. Under another leader the log may hold other records at these
                // offsets.
                _ => Outcome::empty(),
            },
            Job::TimeSkipped => shard.on_time_skipped(now),
            Job::Timers | Job::Unload => Outcome::empty(),
        };
        let replies = shard.settle_within(outcome, now, timer_steps, |entries| {
            let mut bytes = 0;
            let appended = self.append(handle, entries, now, &mut bytes);
            if let Err(error) = appended
                && error != KafkaError::NotLeaderOrFollower
                && !entries.are_divided_at(error)
                && let Some(unlogged) = rejections.note(now)
            {
                tracing::warn!("{}", rejection(&handle.replica, entries, bytes, error, unlogged));
            }
            appended
        });
        state.send(replies);
        for call in state.shard.take_calls() {
            self.kind.call(handle.replica.index, call);
        }
        if let Some(breach) = state.shard.breach() {
            self.take_offline(handle, breach);
            // The requests that wait are told NOT_COORDINATOR.
            state.waiting.clear();
        }
    }

    /// Marks a shard that has violated an invariant as failed, as if it could not be loaded.
    fn take_offline(&self, handle: &ShardHandle<K::Machine>, breach: &str) {
        let index = handle.replica.index;
        tracing::error!(
            "The {} coordinator of {}-{index} is offline, because an invariant is broken in {breach}. Its clients get \
             NOT_COORDINATOR. Restart the node or move the partition's leadership to load it again, and report this \
             bug in Ottla.",
            K::NAME,
            K::TOPIC
        );
        *handle.is_unloaded.lock() = true;
        if let Some(slot) = self.shards.write().get_mut(&index)
            && matches!(slot, Slot::Active(active) if std::ptr::eq(Arc::as_ptr(active), handle))
        {
            *slot = Slot::Failed;
        }
    }

    /// Wakes the timer task no later than at `deadline`.
    fn wake_at(&self, deadline: Option<u64>) {
        if let Some(deadline) = deadline
            && deadline < self.next_wake_mono_ms.load(Ordering::Acquire)
        {
            self.next_wake_mono_ms.fetch_min(deadline, Ordering::AcqRel);
            self.earlier.notify_one();
        }
    }

    /// Appends `entries` to the shard's log as one batch. Sets `bytes` to the size of the batch, if one can be made.
    fn append(
        &self,
        handle: &ShardHandle<K::Machine>,
        entries: &Entries<<K::Machine as StateMachine>::Record>,
        now: Now,
        bytes: &mut usize,
    ) -> Result<Appended, KafkaError> {
        let replica = &handle.replica;
        let (batch, txn) = entries.batch(self.log.compression, now.wall_ms)?;
        *bytes = batch.header.size_in_bytes();
        if *bytes > usize::try_from(replica.settings().max_message_bytes).unwrap_or(0) {
            return Err(KafkaError::RecordListTooLarge);
        }
        // This node may lead again by now, with another shard that would not know of these records.
        let is_unloaded = handle.is_unloaded.lock();
        if *is_unloaded {
            return Err(KafkaError::NotLeaderOrFollower);
        }
        let origin = AppendOrigin::Coordinator;
        let end = K::HAS_OTHER_WRITERS.then(|| handle.end_offset.load(Ordering::Relaxed));
        match replica.append_now(end, |token| PartitionAppend {
            batches: [batch].into(),
            origin,
            txn,
            acks: Acks::Leader,
            token,
        }) {
            (Ok(info), high_watermark) => {
                handle.end_offset.store(info.last_offset + 1, Ordering::Relaxed);
                Ok(Appended { base_offset: info.first_offset, high_watermark })
            }
            (Err(failure), _) => Err(errors::append(&failure)),
        }
    }

    /// Runs the timers of all shards. The task never returns, and is dropped with its runtime.
    async fn run_timers(self: Arc<Self>) {
        loop {
            let earlier = self.earlier.notified();
            let now = self.host.clock.now();
            self.next_wake_mono_ms.store(u64::MAX, Ordering::Release);
            let mut next = u64::MAX;
            for handle in self.active_handles() {
                // A shard that another thread has taken fires its timers there.
                let deadline = handle.place.lock().state.as_ref().and_then(|state| state.shard.next_deadline());
                if deadline.is_some_and(|deadline| deadline <= now.mono_ms) {
                    self.enter(&handle, &mut handle.place.lock(), Job::Timers);
                    // Yield, because the timers of many shards add up.
                    tokio::task::yield_now().await;
                } else {
                    next = next.min(deadline.unwrap_or(u64::MAX));
                }
            }
            let next = next.min(self.next_wake_mono_ms.fetch_min(next, Ordering::AcqRel));
            if next == u64::MAX {
                earlier.await;
                continue;
            }
            // If the test controls advance the clock between these two readings, the task wakes early instead of late.
            let start = time::Instant::now();
            let wait = Duration::from_millis(next.saturating_sub(self.host.clock.now().mono_ms));
            tokio::select! {
                () = earlier => {}
                () = time::sleep_until(start + wait) => {}
            }
        }
    }
}

/// Returns the log line for a batch of `entries` that `replica` rejected. `bytes` is the size of the batch.
fn rejection<R: Record>(
    replica: &Replica,
    entries: &Entries<R>,
    bytes: usize,
    error: KafkaError,
    unlogged: u64,
) -> String {
    let topic = &replica.topic;
    let index = replica.index;
    let count = entries.records().len().max(1);
    let owner = entries.records().first().map_or_else(|| "the end of a transaction".to_owned(), Record::owner);
    let limit = replica.settings().max_message_bytes;
    let more =
        if unlogged > 0 { format!(" Rejected since the last such line: {unlogged} more.") } else { String::new() };
    format!(
        "Partition {topic}-{index} rejected a batch for {owner} with {} (records: {count}, bytes: {bytes}, \
         max.message.bytes: {limit}). The operation that wrote it fails. If the batch is too large, raise \
         max.message.bytes of {topic}; otherwise check the partition's ISR and disk.{more}",
        error.name()
    )
}

impl<K: Kind> Coordinators for Shards<K> {
    fn topic(&self) -> &'static str {
        K::TOPIC
    }

    fn on_metadata(&self, image: &MetadataImage, changes: &Changes) {
        self.handovers.on_metadata(image);
        if changes.topics_deleted.values().any(|topic| &*topic.name == K::TOPIC) {
            self.partitions.store(0, Ordering::Release);
        }
        if self.partitions.load(Ordering::Acquire) == 0
            && let Some(topic) = image.topic(K::TOPIC)
        {
            self.partitions.store(i32::try_from(topic.partition_count()).unwrap_or(i32::MAX), Ordering::Release);
        }
    }

    fn on_time_skipped(&self, checks: bool) {
        for handle in self.active_handles() {
            self.enter(&handle, &mut handle.place.lock(), if checks { Job::TimeSkipped } else { Job::Timers });
        }
        // Wake the timer task, which computed its sleep time before the clock was advanced.
        self.earlier.notify_one();
    }

    fn unsettled(&self) -> Vec<i32> {
        let handles: Vec<_> = self.shards.read().iter().map(|(index, slot)| (*index, slot.handle())).collect();
        let now = self.host.clock.now();
        let is_busy =
            |shard: &Shard<K::Machine>| shard.is_due(now) || shard.uncommitted() > 0 || shard.state().is_finishing();
        let unsettled = handles.into_iter().filter(|(_, handle)| match handle {
            Ok(handle) => handle.place.lock().state.as_ref().is_none_or(|state| is_busy(&state.shard)),
            Err(error) => *error == KafkaError::CoordinatorLoadInProgress,
        });
        unsettled.map(|(index, _)| index).collect()
    }

    fn next_deadline(&self) -> Option<u64> {
        let handles = self.active_handles();
        handles.iter().filter_map(|handle| handle.place.lock().state.as_ref()?.shard.next_deadline()).min()
    }

    fn load(self: Arc<Self>, replicas: Vec<Arc<Replica>>) {
        self.load_all(replicas);
    }

    fn unload(&self, index: i32) {
        let removed = self.shards.write().remove(&index);
        // Requests that wait for a load look again, and find no shard.
        self.loaded.notify_waiters();
        let Some(Slot::Active(handle)) = removed else { return };
        *handle.is_unloaded.lock() = true;
        self.enter(&handle, &mut handle.place.lock(), Job::Unload);
    }

    fn unload_all(&self) {
        let all: Vec<i32> = self.shards.read().keys().copied().collect();
        for index in all {
            self.unload(index);
        }
    }

    fn replicated(&self, topic_id: Uuid, index: i32) {
        let Some(handle) = self.handle(index).ok().filter(|handle| handle.replica.topic_id == topic_id) else { return };
        self.enter(&handle, &mut handle.place.lock(), Job::Replicated);
    }

    fn keep_time(self: Arc<Self>) {
        self.host.runtime.clone().spawn(boxed(self.run_timers()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejections_are_logged_periodically_with_the_number_suppressed() {
        let mut rejections = Rejections::default();
        let noted =
            [5, 6, 10_004, 10_005, 10_006].map(|mono_ms| rejections.note(Now { mono_ms, wall_ms: 0, ahead_ms: 0 }));
        assert_eq!(noted, [Some(0), None, None, Some(2), None]);
    }
}
