//! Carries out what logs want done away from the thread that appends: syncs now, removals later.
//!
//! Owner: the replica manager, which hears of results as a `LogOwner`. Syncs run on the blocking pool, a few at a time;
//! removals wait in a queue ordered by due time that one task sleeps on.

use super::Key;
use super::changes::{Changes, EarliestDeadline};
use super::latest::Latest;
use super::producer_count::ProducerBound;
use super::watched::awaited;
use crate::telemetry::metrics::Metrics;
use crate::time;
use ottla_base::clock::Clock;
use ottla_base::ids::Uuid;
use ottla_base::storage::{Failure, Storage};
use ottla_replication::partition::IsrProposal;
use ottla_replication::partition::report::LogReport;
use ottla_storage::log::{FlushRequest, FlushToken, LogEffect, StorageError};
use parking_lot::Mutex;
use std::any::Any;
use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::{Notify, Semaphore};

/// Until a log is flushed again that could not be for lack of descriptors or memory.
const RETRY: Duration = Duration::from_millis(250);

/// Until something is removed again that could not be for now.
const REMOVAL_RETRY_MS: u64 = 10_000;

/// Syncs that run at once in one log directory. One that hangs takes no turn from the others.
const SYNCS_MAX: usize = 4;

/// Acts on what has happened to a log. The calls come after a sync or a failure, never from an append or a read.
pub(super) trait LogOwner: Any + Send + Sync {
    /// Returns the id of a log's directory, and whether producers wait for its syncs.
    fn sync_target(&self, key: Key) -> Option<(Uuid, bool)>;
    fn on_synced(self: Arc<Self>, key: Key, token: FlushToken, result: io::Result<()>) -> Synced;
    fn on_error(self: Arc<Self>, key: Key, error: &StorageError);
    fn on_offline(&self, key: Key);
    fn on_too_many_producers(&self);
}

pub(super) enum Synced {
    Done,
    /// The process lacked descriptors or memory.
    Retry,
    /// The owner has called [`EffectRunner::forget_syncs`].
    Failed,
}

#[derive(Debug)]
pub struct EffectRunner {
    storage: Arc<dyn Storage>,
    clock: Arc<dyn Clock>,
    runtime: Handle,
    syncs: Mutex<HashMap<Option<Uuid>, Arc<Semaphore>>>,
    pub(super) owner: OnceLock<Weak<dyn LogOwner>>,
    /// Logs that are being synced, each with what is to be synced next.
    flushes: Mutex<HashMap<Key, Option<FlushRequest>>>,
    removals: Mutex<Removals>,
    changed: Notify,
    /// Marked whenever a partition's view or recovery point changes.
    pub changes: Arc<Changes>,
    /// When `flush.ms` of some log is over.
    pub flush_deadline: EarliestDeadline,
    pub isr_proposals: Latest<IsrProposal>,
    pub log_reports: Latest<Option<LogReport>>,
    /// Followers whose fetch position has changed without an answer of their leader.
    pub moved_followers: Latest<()>,
    pub producer_bound: Arc<ProducerBound>,
    pub metrics: Arc<Metrics>,
    /// Partitions of coordinators whose high watermark followers have moved.
    replicated: Mutex<BTreeSet<Key>>,
    some_replicated: Notify,
}

enum NextSync {
    None,
    Now(FlushRequest),
    /// The same again, unless more has been asked for by then.
    Later(FlushRequest),
}

#[derive(Debug, Default)]
struct Removals {
    next: u64,
    due: BTreeMap<(u64, u64), Removal>,
}

#[derive(Debug)]
enum Removal {
    Files(Vec<PathBuf>),
    Dir(PathBuf),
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
            syncs: Mutex::default(),
            owner: OnceLock::new(),
            flushes: Mutex::default(),
            removals: Mutex::default(),
            changed: Notify::new(),
            changes: Arc::new(Changes::new()),
            flush_deadline: EarliestDeadline::new(),
            isr_proposals: Latest::default(),
            log_reports: Latest::default(),
            moved_followers: Latest::default(),
            producer_bound: Arc::default(),
            metrics,
            replicated: Mutex::default(),
            some_replicated: Notify::new(),
        })
    }

    fn owner(&self) -> Option<Arc<dyn LogOwner>> {
        self.owner.get().and_then(Weak::upgrade)
    }

    /// Takes over one effect of the log of `key`.
    pub fn run(self: &Arc<Self>, key: Key, effect: LogEffect) {
        match effect {
            LogEffect::DeleteFiles { paths, due_mono_ms } => self.enqueue(due_mono_ms, Removal::Files(paths)),
            LogEffect::Flush(request) => {
                match self.flushes.lock().entry(key) {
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

    /// Syncs one log, and again as long as more was asked for meanwhile: what gathered during a sync is covered by one.
    async fn flush(self: Arc<Self>, key: Key, mut request: FlushRequest) {
        loop {
            let target = self.owner().and_then(|owner| owner.sync_target(key));
            let is_awaited = target.is_some_and(|(_, is_awaited)| is_awaited);
            let directory = target.map(|(directory, _)| directory);
            let turns = || Arc::new(Semaphore::new(SYNCS_MAX));
            let syncs = Arc::clone(self.syncs.lock().entry(directory).or_insert_with(turns));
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
                    self.flushes.lock().get_mut(&key).and_then(Option::take).unwrap_or(again)
                }
                Ok(NextSync::None) | Err(_) => return,
            };
        }
    }

    /// Waits for the disk, and tells the owner.
    fn sync(&self, key: Key, request: FlushRequest) -> NextSync {
        let result = request.run();
        match self.owner().map_or(Synced::Done, |owner| owner.on_synced(key, request.token(), result)) {
            Synced::Done => {}
            Synced::Retry => return NextSync::Later(request),
            Synced::Failed => return NextSync::None,
        }
        let mut flushes = self.flushes.lock();
        flushes.get_mut(&key).and_then(Option::take).map(NextSync::Now).unwrap_or_else(|| {
            flushes.remove(&key);
            NextSync::None
        })
    }

    pub(super) fn forget_syncs(&self, key: Key) {
        self.flushes.lock().remove(&key);
    }

    /// A disk said no to the log of `key`. Called by the partition's owner, so what follows happens elsewhere.
    pub fn report(&self, key: Key, error: &StorageError) {
        if let Some(owner) = self.owner() {
            owner.on_error(key, error);
        }
    }

    /// The log of `key` takes nothing any more. Called by the partition's owner, so what follows happens elsewhere.
    pub fn log_went_offline(&self, key: Key) {
        self.tell_owner(move |owner| owner.on_offline(key));
    }

    /// Followers have moved the high watermark of a coordinator's partition.
    pub fn coordinator_replicated(&self, key: Key) {
        self.replicated.lock().insert(key);
        self.some_replicated.notify_one();
    }

    /// Partitions of coordinators whose high watermark has moved since the last call; waits until there is one.
    pub async fn take_replicated(&self) -> BTreeSet<Key> {
        loop {
            let taken = std::mem::take(&mut *self.replicated.lock());
            if !taken.is_empty() {
                return taken;
            }
            self.some_replicated.notified().await;
        }
    }

    /// Runs `f` on the blocking pool, unless the owner is gone by then.
    pub(super) fn tell_owner(&self, f: impl FnOnce(Arc<dyn LogOwner>) + Send + 'static) {
        let owner = self.owner.get().cloned();
        self.runtime.spawn_blocking(move || owner.as_ref().and_then(Weak::upgrade).map(f));
    }

    /// Removes a partition's directory once its time has come.
    pub fn remove_dir_later(&self, path: PathBuf, delay_ms: u64) {
        self.enqueue(self.clock.now().mono_ms.saturating_add(delay_ms), Removal::Dir(path));
    }

    /// Lets the removals that wait be due: those below a directory, or else all.
    pub fn hurry_removals(&self, below: Option<&Path>) {
        let is_hurried = |removal: &Removal| match removal {
            Removal::Files(paths) => below.is_none_or(|dir| paths.iter().any(|path| path.starts_with(dir))),
            Removal::Dir(path) => below.is_none_or(|dir| path.starts_with(dir)),
        };
        let hurry = |((due, id), removal)| ((if is_hurried(&removal) { 0 } else { due }, id), removal);
        let mut removals = self.removals.lock();
        removals.due = std::mem::take(&mut removals.due).into_iter().map(hurry).collect();
        self.changed.notify_one();
    }

    fn enqueue(&self, due_mono_ms: u64, removal: Removal) {
        let mut removals = self.removals.lock();
        removals.next += 1;
        let id = removals.next;
        removals.due.insert((due_mono_ms, id), removal);
        drop(removals);
        self.changed.notify_one();
    }

    /// Sleeps until the next removal is due and carries it out. Ends never; dropped with its runtime.
    pub async fn run_removals(self: Arc<Self>) {
        loop {
            let changed = self.changed.notified();
            let now = self.clock.now().mono_ms;
            let first_due = self.removals.lock().due.keys().next().map(|(due, _)| *due);
            match first_due {
                Some(due) if due <= now => {
                    let removal = self.removals.lock().due.pop_first().map(|(_, removal)| removal);
                    let storage = Arc::clone(&self.storage);
                    let Some(removal) = removal else { continue };
                    match tokio::task::spawn_blocking(move || remove(&*storage, removal)).await {
                        Ok(None) => {}
                        Ok(Some(left)) => self.enqueue(now + REMOVAL_RETRY_MS, left),
                        Err(error) => tracing::warn!(
                            "The deletion of obsolete log files did not finish: {error}. This is harmless during \
                             shutdown. The next startup deletes what is left."
                        ),
                    }
                }
                Some(due) => _ = time::timeout(Duration::from_millis(due - now), changed).await,
                None => changed.await,
            }
        }
    }
}

/// Returns what could not be removed for now.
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
