//! Runs the background work of logs off the appending thread: immediate syncs and delayed removals.
//!
//! Owner: the replica manager, which receives the results as a `LogOwner`. Syncs run on the blocking pool, a few at a
//! time; removals wait in queues ordered by due time that one task sleeps on. Each log directory has its own permits
//! and its own queue, so a slow disk delays no other.

use super::Key;
use super::changes::Changes;
use super::latest::Latest;
use super::producer_count::ProducerBound;
use super::watched::awaited;
use crate::telemetry::metrics::Metrics;
use arc_swap::ArcSwap;
use ottla_base::clock::Clock;
use ottla_base::ids::Uuid;
use ottla_base::sync::{Mutex, MutexGuard};
use ottla_disk::{Failure, Storage};
use ottla_net::time;
use ottla_replication::partition::IsrProposal;
use ottla_replication::partition::report::LogReport;
use ottla_storage::log::{FlushRequest, FlushToken, LogEffect, StorageError};
use std::any::Any;
use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, HashMap};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::{Notify, Semaphore};
use tokio::task::AbortHandle;

/// The backoff after a flush has failed for lack of file descriptors or memory.
const RETRY: Duration = Duration::from_millis(250);

/// How often a leader checks that a follower that is about to join the ISR still fetches.
const JOIN_CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// The backoff after a transient failure to remove a file or directory.
const REMOVAL_RETRY_MS: u64 = 10_000;

/// The bounds on concurrent syncs in a log directory, which otherwise has one per CPU core. The upper bound keeps a
/// slow disk from occupying much of the blocking pool.
const SYNCS_MIN: usize = 4;
const SYNCS_MAX: usize = 32;

/// With `flush.messages` every append asks for a sync, so the logs are spread over this many locks.
const FLUSH_SHARDS: usize = 256;

/// Logs that are being synced, each with what is to be synced next.
type Flushes = HashMap<Key, Option<FlushRequest>>;

/// Acts on what has happened to a log. The calls come after a timer, a sync or a failure, never from an append or a read.
pub(crate) trait LogOwner: Any + Send + Sync {
    /// Returns the id of a log's directory, and whether producers wait for its syncs.
    fn sync_target(&self, key: Key) -> Option<(Uuid, bool)>;
    /// Returns by how much `log.flush.scheduler.interval.ms`, if it is set, exceeds a log's `flush.ms`.
    fn flush_delay_ms(&self, key: Key) -> Option<u64>;
    fn on_flush_due(self: Arc<Self>, key: Key);
    fn on_idle_flush_due(self: Arc<Self>, key: Key);
    fn on_join_check_due(&self, key: Key);
    fn on_synced(self: Arc<Self>, key: Key, token: FlushToken, result: io::Result<()>) -> Synced;
    fn on_error(self: Arc<Self>, key: Key, error: &StorageError);
    fn on_offline(&self, key: Key);
    fn on_too_many_producers(&self);
}

pub(crate) enum Synced {
    Done,
    /// The process ran out of file descriptors or memory.
    Retry,
    /// The sync failed, and the owner has called [`EffectRunner::forget_syncs`].
    Failed,
}

#[derive(Debug)]
pub struct EffectRunner {
    storage: Arc<dyn Storage>,
    clock: Arc<dyn Clock>,
    runtime: Handle,
    syncs: ArcSwap<HashMap<Option<Uuid>, Arc<Semaphore>>>,
    syncs_per_directory: usize,
    pub(super) owner: OnceLock<Weak<dyn LogOwner>>,
    flushes: Vec<Mutex<Flushes>>,
    /// The task that flushes the idle logs of each log directory.
    idle_flushes: Mutex<HashMap<Uuid, AbortHandle>>,
    removals: Mutex<Removals>,
    changed: Notify,
    /// Marked whenever a partition's view or recovery point changes.
    pub changes: Arc<Changes>,
    pub isr_proposals: Latest<IsrProposal>,
    pub log_reports: Latest<Option<LogReport>>,
    /// Followers whose fetch position has changed without a response from their leader.
    pub moved_followers: Latest<()>,
    pub producer_bound: Arc<ProducerBound>,
    pub metrics: Arc<Metrics>,
    replicated: OnceLock<ReplicationListener>,
}

struct ReplicationListener(Arc<dyn Fn(Key) + Send + Sync>);

impl std::fmt::Debug for ReplicationListener {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("ReplicationListener")
    }
}

enum NextSync {
    None,
    Now(FlushRequest),
    /// Retry this request later, unless a newer one has superseded it.
    Later(FlushRequest),
}

#[derive(Debug, Default)]
struct Removals {
    next: u64,
    /// The queue of each log directory.
    queues: BTreeMap<PathBuf, RemovalQueue>,
}

#[derive(Debug, Default)]
struct RemovalQueue {
    due: BTreeMap<(u64, u64), Removal>,
    is_removing: bool,
    /// Held from taking a removal out of `due` until it is done. It is locked before `removals`.
    running: Arc<Mutex<()>>,
}

#[derive(Debug)]
enum Removal {
    Files(Vec<PathBuf>),
    Dir(PathBuf),
}

impl Removal {
    fn is_below(&self, dir: &Path) -> bool {
        match self {
            Removal::Files(paths) => paths.iter().any(|path| path.starts_with(dir)),
            Removal::Dir(path) => path.starts_with(dir),
        }
    }

    fn log_dir(&self) -> Option<&Path> {
        match self {
            Removal::Files(paths) => paths.first()?.parent()?.parent(),
            Removal::Dir(path) => path.parent(),
        }
    }
}

impl EffectRunner {
    pub fn new(
        storage: Arc<dyn Storage>,
        clock: Arc<dyn Clock>,
        runtime: Handle,
        metrics: Arc<Metrics>,
    ) -> Arc<EffectRunner> {
        Arc::new(EffectRunner {
            storage,
            clock,
            runtime,
            syncs: ArcSwap::default(),
            syncs_per_directory: std::thread::available_parallelism()
                .map_or(1, usize::from)
                .clamp(SYNCS_MIN, SYNCS_MAX),
            owner: OnceLock::new(),
            flushes: (0..FLUSH_SHARDS).map(|_| Mutex::default()).collect(),
            idle_flushes: Mutex::default(),
            removals: Mutex::default(),
            changed: Notify::new(),
            changes: Arc::new(Changes::new()),
            isr_proposals: Latest::default(),
            log_reports: Latest::default(),
            moved_followers: Latest::default(),
            producer_bound: Arc::default(),
            metrics,
            replicated: OnceLock::new(),
        })
    }

    fn owner(&self) -> Option<Arc<dyn LogOwner>> {
        self.owner.get().and_then(Weak::upgrade)
    }

    /// Schedules one effect of the log of `key`.
    pub(crate) fn run(self: &Arc<Self>, key: Key, effect: LogEffect) {
        match effect {
            LogEffect::DeleteFiles { paths, due_mono_ms } => self.enqueue(due_mono_ms, Removal::Files(paths)),
            LogEffect::Flush(request) => {
                match self.flushes_of(key).entry(key) {
                    // A later request covers what an earlier one does, and more.
                    Entry::Occupied(mut running) => {
                        running.insert(Some(request));
                        return;
                    }
                    Entry::Vacant(idle) => {
                        idle.insert(None);
                    }
                }
                self.runtime.spawn(Arc::clone(self).flush(key, request));
            }
        }
    }

    fn flushes_of(&self, (topic_id, index): Key) -> MutexGuard<'_, Flushes> {
        self.flushes[(topic_id.as_u128() as usize).wrapping_add(index as usize) % FLUSH_SHARDS].lock()
    }

    pub(super) fn sync_permits(&self, directory: Option<Uuid>) -> Arc<Semaphore> {
        loop {
            if let Some(permits) = self.syncs.load().get(&directory) {
                return Arc::clone(permits);
            }
            self.syncs.rcu(|known| {
                let mut all = HashMap::clone(known);
                all.entry(directory).or_insert_with(|| Arc::new(Semaphore::new(self.syncs_per_directory)));
                all
            });
        }
    }

    /// Starts a task that sets `has_fired` at `due_mono_ms`, and then tells the owner that a flush may be due.
    pub(super) fn flush_at(self: &Arc<Self>, key: Key, due_mono_ms: u64, has_fired: Arc<AtomicBool>) -> AbortHandle {
        let this = Arc::clone(self);
        let timer = async move {
            let delay_ms = this.owner().and_then(|owner| owner.flush_delay_ms(key)).unwrap_or(0);
            let wait_ms = due_mono_ms.saturating_add(delay_ms).saturating_sub(this.clock.now().mono_ms);
            // With `flush.ms=0` a log stays due until its sync has finished, which must not become a busy loop.
            time::sleep(Duration::from_millis(wait_ms.max(1))).await;
            let flush = move |owner: Arc<dyn LogOwner>| {
                has_fired.store(true, Ordering::Release);
                owner.on_flush_due(key);
            };
            this.notify_owner_with_permit(key, flush).await;
        };
        self.runtime.spawn(timer).abort_handle()
    }

    /// Tells the owner soon to check whether a leader still has to wait for a follower outside its ISR.
    pub(super) fn check_join_later(self: &Arc<Self>, key: Key) {
        let this = Arc::clone(self);
        self.runtime.spawn(async move {
            time::sleep(JOIN_CHECK_INTERVAL).await;
            this.notify_owner_with_permit(key, move |owner| owner.on_join_check_due(key)).await;
        });
    }

    /// Makes a call that locks a partition. That may be waiting for its disk, so the call counts as one of its
    /// directory's syncs.
    async fn notify_owner_with_permit(&self, key: Key, f: impl FnOnce(Arc<dyn LogOwner>) + Send + 'static) {
        let directory = self.owner().and_then(|owner| owner.sync_target(key)).map(|(directory, _)| directory);
        let permit = self.sync_permits(directory).acquire_owned().await;
        self.notify_owner(move |owner| {
            let _permit = permit;
            f(owner);
        });
    }

    /// Flushes the idle logs of a directory, instead of those that remain from the previous call. Each is requested
    /// only when a permit is free, so that a sync for which producers wait never queues behind all of them.
    pub(super) fn flush_idle(self: &Arc<Self>, directory: Uuid, keys: Vec<Key>) {
        let Some(owner) = self.owner.get().filter(|_| !keys.is_empty()).cloned() else { return };
        let permits = self.sync_permits(Some(directory));
        let task = self.runtime.spawn(async move {
            for key in keys {
                let permit = Arc::clone(&permits).acquire_owned().await;
                let owner = Weak::clone(&owner);
                let request = move || {
                    let _permit = permit;
                    if let Some(owner) = owner.upgrade() {
                        owner.on_idle_flush_due(key);
                    }
                };
                let _ = tokio::task::spawn_blocking(request).await;
            }
        });
        if let Some(previous) = self.idle_flushes.lock().insert(directory, task.abort_handle()) {
            previous.abort();
        }
    }

    /// Syncs one log until no request is pending. One sync covers all requests that arrived during the previous one.
    async fn flush(self: Arc<Self>, key: Key, mut request: FlushRequest) {
        loop {
            let target = self.owner().and_then(|owner| owner.sync_target(key));
            let is_awaited = target.is_some_and(|(_, is_awaited)| is_awaited);
            let directory = target.map(|(directory, _)| directory);
            let syncs = self.sync_permits(directory);
            let Ok(permit) = Arc::clone(&syncs).acquire_owned().await else { return };
            let this = Arc::clone(&self);
            let syncing = tokio::task::spawn_blocking(move || {
                let _permit = permit;
                // The next sync begins at once, on this thread, unless other logs may be waiting for their turn.
                loop {
                    match if is_awaited { awaited(|| this.sync(key, request)) } else { this.sync(key, request) } {
                        NextSync::Now(next) if syncs.available_permits() > 0 => request = next,
                        next => return next,
                    }
                }
            });
            request = match syncing.await {
                Ok(NextSync::Now(next)) => next,
                Ok(NextSync::Later(again)) => {
                    time::sleep(RETRY).await;
                    self.flushes_of(key).get_mut(&key).and_then(Option::take).unwrap_or(again)
                }
                Ok(NextSync::None) | Err(_) => return,
            };
        }
    }

    /// Runs one blocking sync, reports the result to the owner, and returns what to sync next.
    fn sync(&self, key: Key, request: FlushRequest) -> NextSync {
        let result = request.run();
        match self.owner().map_or(Synced::Done, |owner| owner.on_synced(key, request.token(), result)) {
            Synced::Done => {}
            Synced::Retry => return NextSync::Later(request),
            Synced::Failed => return NextSync::None,
        }
        let mut flushes = self.flushes_of(key);
        flushes.get_mut(&key).and_then(Option::take).map(NextSync::Now).unwrap_or_else(|| {
            flushes.remove(&key);
            NextSync::None
        })
    }

    pub(super) fn forget_syncs(&self, key: Key) {
        self.flushes_of(key).remove(&key);
    }

    /// Reports a disk error of the log of `key`. The caller holds the partition's lock, so another thread handles it.
    pub(crate) fn report(&self, key: Key, error: &StorageError) {
        if let Some(owner) = self.owner() {
            owner.on_error(key, error);
        }
    }

    /// Reports that the log of `key` is offline. The caller holds the partition's lock, so another thread handles it.
    pub(crate) fn log_went_offline(&self, key: Key) {
        self.notify_owner(move |owner| owner.on_offline(key));
    }

    /// Notifies the listener that followers have advanced the high watermark of a coordinator's partition.
    pub(crate) fn coordinator_replicated(&self, key: Key) {
        // Use a separate task: the caller holds the partition's lock, and one busy shard must not delay the others.
        if let Some(listener) = self.replicated.get().map(|it| Arc::clone(&it.0)) {
            self.runtime.spawn(async move { listener(key) });
        }
    }

    /// Sets the listener of [`EffectRunner::coordinator_replicated`]. Only the first call has an effect.
    pub fn on_coordinator_replicated(&self, listener: impl Fn(Key) + Send + Sync + 'static) {
        self.replicated.get_or_init(|| ReplicationListener(Arc::new(listener)));
    }

    /// Runs `f` on the blocking pool, unless the owner is gone by then.
    pub(super) fn notify_owner(&self, f: impl FnOnce(Arc<dyn LogOwner>) + Send + 'static) {
        let owner = self.owner.get().cloned();
        self.runtime.spawn_blocking(move || owner.as_ref().and_then(Weak::upgrade).map(f));
    }

    /// Removes a partition's directory after `delay_ms`.
    pub(crate) fn remove_dir_later(&self, path: PathBuf, delay_ms: u64) {
        self.enqueue(self.clock.now().mono_ms.saturating_add(delay_ms), Removal::Dir(path));
    }

    /// Makes the pending removals under `below` due now, or all of them if it is `None`.
    pub(crate) fn hurry_removals(&self, below: Option<&Path>) {
        let is_hurried = |removal: &Removal| below.is_none_or(|dir| removal.is_below(dir));
        let hurry = |((due, id), removal)| ((if is_hurried(&removal) { 0 } else { due }, id), removal);
        for queue in self.removals.lock().queues.values_mut() {
            queue.due = std::mem::take(&mut queue.due).into_iter().map(hurry).collect();
        }
        self.changed.notify_one();
    }

    /// Runs the pending removals under `below` on this thread, and waits for the one that is running in `log_dir`.
    pub(super) fn remove_now(&self, log_dir: &Path, below: &Path) {
        self.run_selected(log_dir, |queue| {
            queue.due.extract_if(.., |_, removal| removal.is_below(below)).map(|(_, removal)| removal).collect()
        });
    }

    /// Runs the removals that `select` takes from the queue of `log_dir`.
    fn run_selected(&self, log_dir: &Path, select: impl FnOnce(&mut RemovalQueue) -> Vec<Removal>) {
        let running = self.removals.lock().queues.get(log_dir).map(|queue| Arc::clone(&queue.running));
        let Some(running) = running else { return };
        let _running = running.lock();
        let selected = self.removals.lock().queues.get_mut(log_dir).map(select).unwrap_or_default();
        for left in selected.into_iter().filter_map(|removal| remove(&*self.storage, removal)) {
            self.enqueue(self.clock.now().mono_ms + REMOVAL_RETRY_MS, left);
        }
    }

    fn enqueue(&self, due_mono_ms: u64, removal: Removal) {
        let mut removals = self.removals.lock();
        removals.next += 1;
        let id = removals.next;
        let log_dir = removal.log_dir().map(Path::to_path_buf).unwrap_or_default();
        removals.queues.entry(log_dir).or_default().due.insert((due_mono_ms, id), removal);
        drop(removals);
        self.changed.notify_one();
    }

    /// Runs each removal when it is due. The task never returns, and is dropped with its runtime.
    pub async fn run_removals(self: Arc<Self>) {
        loop {
            let changed = self.changed.notified();
            let now = self.clock.now().mono_ms;
            match self.start_due_removals(now) {
                Some(due) => _ = time::timeout(Duration::from_millis(due - now), changed).await,
                None => changed.await,
            }
        }
    }

    /// Starts at most one removal in each log directory. Returns when the next one is due in an idle directory.
    fn start_due_removals(self: &Arc<Self>, now_ms: u64) -> Option<u64> {
        let mut next_due = None;
        for (log_dir, queue) in self.removals.lock().queues.iter_mut().filter(|(_, queue)| !queue.is_removing) {
            let Some(first) = queue.due.first_entry() else { continue };
            let (due, _) = *first.key();
            if due > now_ms {
                next_due = Some(due.min(next_due.unwrap_or(due)));
                continue;
            }
            queue.is_removing = true;
            let (this, log_dir) = (Arc::clone(self), log_dir.clone());
            tokio::task::spawn_blocking(move || {
                this.run_selected(&log_dir, |queue| {
                    let first = queue.due.first_entry().filter(|first| first.key().0 <= now_ms);
                    first.map(|first| first.remove()).into_iter().collect()
                });
                this.removals.lock().queues.entry(log_dir).or_default().is_removing = false;
                this.changed.notify_one();
            });
        }
        next_due
    }
}

/// Deletes the files or the directory. Returns the part of the removal that has to be retried.
fn remove(storage: &dyn Storage, removal: Removal) -> Option<Removal> {
    let is_left = |path: &PathBuf, result: io::Result<()>| match result {
        Ok(()) => false,
        Err(error) if error.kind() == io::ErrorKind::NotFound => false,
        Err(error) => {
            tracing::warn!(
                "Cannot delete {}: {error}. It keeps using disk space. This is retried soon if the cause is temporary, \
                 and otherwise at the next startup; check the disk and its permissions.",
                path.display()
            );
            Failure::of(&error).passes()
        }
    };
    match removal {
        Removal::Files(mut paths) => {
            paths.retain(|path| is_left(path, storage.remove_file(path)));
            (!paths.is_empty()).then_some(Removal::Files(paths))
        }
        Removal::Dir(path) => is_left(&path, storage.remove_dir_all(&path)).then_some(Removal::Dir(path)),
    }
}
