//! Replicas that move to another log directory while they are written to (`ReplicaAlterLogDirsManager`, KIP-113).
//!
//! Owner: the replica manager. Moves begin in the handler of AlterReplicaLogDirs and when a replica is opened whose future log
//! was found at start. [`run`] is one task on the control runtime; each move is carried out on the blocking pool, as many at
//! once as there are log directories. A partition's owner is held up at the end only, for the last bytes and their sync.
//!
//! Invariants
//! - One move per replica. Its log is not compacted meanwhile.
//! - The target directory's checkpoints know the log's start before the log is live there.
//! - Locks in this order: `ReplicaManager::logs`, a move's future log, the partition's owner.
//! - What fails for a reason that passes is tried again, once others have had their turn. A move that is dropped because a disk failed leaves its future log behind: whoever
//!   asks for it again, or the next start, goes on with it. One that is called off takes it away.

use super::directories::Outcome;
use super::effects::EffectRunner;
use super::log_config;
use super::manager::{Key, ReplicaManager};
use super::replica::Replica;
use crate::time;
use ottla_base::config::{BrokerConfig, keys};
use ottla_base::errors::KafkaError;
use ottla_metadata::image::MetadataImage;
use ottla_storage::log::moving::{CHUNK_BYTES, FutureLog, MoveError, announce, retract};
use ottla_storage::log::{Log, LogError, OpenParams, ReadError, StorageError, TailCache};
use ottla_storage::log_dirs::names::{DirKind, log_dir_name, suffixed_dir_name};
use ottla_storage::log_manager::FoundFuture;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::task::JoinSet;

/// Longest sleep of a move before it looks whether it should end.
const NAP_MS: u64 = 50;
/// For how long a move that is held up leaves its place to others, at least.
const REST_MS: u64 = 500;
/// Partitions that do not exist yet and whose directory is chosen already. Kafka has no bound.
const PREFERRED_MAX: usize = 10_000;
/// Longest name of a directory.
const NAME_MAX: usize = 255;

/// A future log, as far as this process has come with it.
#[derive(Debug)]
enum Future {
    /// It is on the disk, or is to be made there. `clean` when it needs no recovery.
    Closed {
        clean: bool,
    },
    Open(Box<FutureLog>),
    /// It has become the current log, or was taken away.
    Ended,
}

/// One move.
#[derive(Debug)]
struct Move {
    replica: Arc<Replica>,
    /// Index of the log directory.
    target: usize,
    /// The future log.
    path: PathBuf,
    future: Mutex<Future>,
    begun: AtomicBool,
    /// It has been told that something holds it up.
    is_held_up: AtomicBool,
    /// Until when it leaves its place to others, on the monotonic clock.
    rests_until_ms: AtomicU64,
    called_off: AtomicBool,
    /// Of the future log, for whoever asks.
    end: AtomicI64,
    size: AtomicU64,
}

impl Move {
    fn key(&self) -> Key {
        (self.replica.topic_id, self.replica.index)
    }

    /// A future log that takes nothing any more is opened anew.
    fn look_again(&self) {
        let mut future = self.future.lock();
        if matches!(&*future, Future::Open(future) if future.log().is_offline()) {
            *future = Future::Closed { clean: false };
        }
    }
}

/// A future log as DescribeLogDirs tells of it.
#[derive(Clone, Debug)]
pub struct FutureReplica {
    pub topic: Arc<str>,
    /// Of the partition.
    pub index: i32,
    /// Index of the log directory that it is in.
    pub directory: usize,
    /// In bytes.
    pub size: u64,
    /// Offsets that it lacks.
    pub offset_lag: i64,
}

/// What the manager knows of moves.
#[derive(Debug)]
pub(super) struct Moves {
    moves: Mutex<BTreeMap<Key, Arc<Move>>>,
    /// Until somebody goes on with them. There may be several of a partition, where one was left behind.
    found: Mutex<BTreeMap<(String, i32), Vec<FoundFuture>>>,
    /// Where partitions are to be made that are not here yet.
    preferred: Mutex<BTreeMap<(String, i32), usize>>,
    /// One request at a time.
    altering: Mutex<()>,
    changed: Notify,
    stopping: AtomicBool,
    throttle: Mutex<Throttle>,
}

/// `replica.alter.log.dirs.io.max.bytes.per.second`, of all moves together.
#[derive(Clone, Copy, Debug)]
struct Throttle {
    /// No bound where it is not set.
    bytes_per_second: Option<f64>,
    /// What is older is not counted.
    window_ms: f64,
    /// When what was copied so far is paid for, on the monotonic clock.
    paid_until_ms: f64,
}

impl Moves {
    pub(super) fn new(config: &BrokerConfig, found: BTreeMap<(String, i32), Vec<FoundFuture>>) -> Moves {
        let values = &config.values;
        let samples = f64::from(values.of(keys::ALTER_LOG_DIRS_REPLICATION_QUOTA_WINDOW_NUM));
        let seconds = f64::from(values.of(keys::ALTER_LOG_DIRS_REPLICATION_QUOTA_WINDOW_SIZE_SECONDS));
        let throttle = Throttle { bytes_per_second: None, window_ms: samples * seconds * 1000.0, paid_until_ms: 0.0 };
        Moves {
            moves: Mutex::default(),
            found: Mutex::new(found),
            preferred: Mutex::default(),
            altering: Mutex::default(),
            changed: Notify::new(),
            stopping: AtomicBool::new(false),
            throttle: Mutex::new(throttle),
        }
    }

    /// Takes over what is in force; `i64::MAX` is no bound.
    pub(super) fn configure(&self, bytes_per_second: i64) {
        let mut throttle = self.throttle.lock();
        throttle.bytes_per_second = (bytes_per_second != i64::MAX).then_some(bytes_per_second as f64);
    }

    /// Where a partition was asked to be made, once.
    pub(super) fn take_preferred(&self, topic: &str, index: i32) -> Option<usize> {
        self.preferred.lock().remove(&(topic.to_owned(), index))
    }

    /// The future logs that were found of a partition, once.
    pub(super) fn take_found(&self, topic: &str, index: i32) -> Vec<FoundFuture> {
        self.found.lock().remove(&(topic.to_owned(), index)).unwrap_or_default()
    }

    /// A future log that was found of a partition in a directory.
    pub(super) fn take_found_in(&self, topic: &str, index: i32, directory: usize) -> Option<FoundFuture> {
        let mut found = self.found.lock();
        let futures = found.get_mut(&(topic.to_owned(), index))?;
        futures.iter().position(|future| future.directory == directory).map(|at| futures.swap_remove(at))
    }

    /// Somebody else may go on with it.
    pub(super) fn leave(&self, topic: &str, index: i32, future: FoundFuture) {
        self.found.lock().entry((topic.to_owned(), index)).or_default().push(future);
    }

    /// Names of partitions of which a future log was found and that were not opened.
    pub(super) fn found_names(&self) -> Vec<(String, i32)> {
        self.found.lock().keys().cloned().collect()
    }

    /// The move of this replica is over.
    fn forget(&self, which: &Arc<Move>) {
        let mut moves = self.moves.lock();
        if moves.get(&which.key()).is_some_and(|known| Arc::ptr_eq(known, which)) {
            moves.remove(&which.key());
        }
    }

    /// The move whose turn it is: begun, or for how many ms it still rests.
    fn next(&self, now_ms: u64) -> Option<Result<Arc<Move>, u64>> {
        let moves = self.moves.lock();
        let waiting = moves.values().filter(|m| !m.begun.load(Ordering::Acquire));
        let next = waiting.min_by_key(|m| m.rests_until_ms.load(Ordering::Acquire))?;
        match next.rests_until_ms.load(Ordering::Acquire).saturating_sub(now_ms) {
            0 => {
                next.begun.store(true, Ordering::Release);
                Some(Ok(Arc::clone(next)))
            }
            left => Some(Err(left)),
        }
    }

    fn is_over(&self, which: &Move) -> bool {
        self.stopping.load(Ordering::Acquire) || which.called_off.load(Ordering::Acquire)
    }
}

/// What a step of a move came to.
enum Step {
    Copied(u64),
    Wait,
    Over,
}

/// Carries out moves until dropped.
pub async fn run(manager: Arc<ReplicaManager>) {
    let most = manager.directories().all().len().max(1);
    let mut running: JoinSet<()> = JoinSet::new();
    loop {
        let changed = manager.moves.changed.notified();
        let mut rest = None;
        while running.len() < most && rest.is_none() {
            match manager.moves.next(manager.clock().now().mono_ms) {
                Some(Ok(next)) => {
                    let manager = Arc::clone(&manager);
                    running.spawn_blocking(move || carry_out(&manager, &next));
                }
                Some(Err(left_ms)) => rest = Some(Duration::from_millis(left_ms)),
                None => break,
            }
        }
        tokio::select! {
            () = changed => {}
            Some(_) = running.join_next() => {}
            () = time::sleep(rest.unwrap_or_default()), if rest.is_some() => {}
        }
    }
}

/// Returns when the move is over, or when something holds it up: then others have their turn, which may be what makes room.
fn carry_out(manager: &Arc<ReplicaManager>, this: &Arc<Move>) {
    while !manager.moves.is_over(this) {
        let error = match manager.step(this) {
            Ok(Step::Copied(bytes)) => {
                this.is_held_up.store(false, Ordering::Release);
                pay(manager, this, bytes);
                continue;
            }
            Ok(Step::Wait) => return rest(manager, this),
            Ok(Step::Over) => return manager.moves.forget(this),
            Err(error) => error,
        };
        let name = log_dir_name(&this.replica.topic, this.replica.index);
        let passes = match &error {
            MoveError::Target(error) => error.passes(),
            // It may be its end that was seen; what the disk says is for those to judge who serve from it.
            MoveError::Source(error) => !matches!(error, ReadError::Corrupt { .. } | ReadError::Lost { .. }),
            MoveError::Refused(_) => false,
        };
        if let (false, MoveError::Source(error)) = (passes, &error) {
            manager.report_read(&this.replica, error);
        }
        if !passes {
            tracing::error!("The replica {name} does not move to {}: {error}", this.path.display());
        } else if !this.is_held_up.swap(true, Ordering::AcqRel) {
            tracing::warn!("The replica {name} does not move to {} for now: {error}", this.path.display());
        }
        if let MoveError::Target(error) = &error
            && manager.directories().report(this.target, error) == Outcome::WentOffline
        {
            let target = this.target;
            manager.effects().later(move |manager| manager.stop_serving(target));
        }
        if passes {
            this.look_again();
            return rest(manager, this);
        }
        // As in Kafka, what cannot be copied stays where it is until somebody calls it off.
        if matches!(error, MoveError::Target(_)) {
            manager.drop_move(this);
        }
        return;
    }
}

fn rest(manager: &ReplicaManager, this: &Move) {
    this.rests_until_ms.store(manager.clock().now().mono_ms + REST_MS, Ordering::Release);
    this.begun.store(false, Ordering::Release);
}

/// Waits as long as `replica.alter.log.dirs.io.max.bytes.per.second` wants.
fn pay(manager: &ReplicaManager, this: &Move, bytes: u64) {
    let now_ms = || manager.clock().now().mono_ms as f64;
    let mut cost = bytes as f64 * 1000.0;
    while !manager.moves.is_over(this) {
        let left = {
            let mut throttle = manager.moves.throttle.lock();
            // It may be lifted at any time.
            let Some(rate) = throttle.bytes_per_second else { return throttle.paid_until_ms = 0.0 };
            let until = throttle.paid_until_ms.max(now_ms()) + std::mem::take(&mut cost) / rate.max(1e-3);
            // What has not been paid for when its window is over is forgotten.
            throttle.paid_until_ms = until.min(now_ms() + throttle.window_ms);
            throttle.paid_until_ms - now_ms()
        };
        if left < 1.0 {
            return;
        }
        std::thread::sleep(Duration::from_millis((left as u64).clamp(1, NAP_MS)));
    }
}

fn run_effects(effects: &Arc<EffectRunner>, key: Key, future: &mut FutureLog) {
    for effect in future.take_effects() {
        effects.run(key, effect);
    }
}

impl ReplicaManager {
    /// Takes over `replica.alter.log.dirs.io.max.bytes.per.second`.
    pub fn throttle_moves(&self, bytes_per_second: i64) {
        self.moves.configure(bytes_per_second);
    }

    /// AlterReplicaLogDirs: moves a replica to the log directory at `path`, or notes where one is to be made.
    pub fn alter_log_dir(
        self: &Arc<Self>,
        topic: &str,
        index: i32,
        path: &str,
        image: &MetadataImage,
    ) -> Result<(), KafkaError> {
        let _one = self.moves.altering.lock();
        // A dot, 32 digits, `-future`.
        if log_dir_name(topic, index).len() + 40 > NAME_MAX {
            return Err(KafkaError::InvalidTopicException);
        }
        let dirs = self.directories();
        let is_asked = |dir: &Path| std::path::absolute(dir).is_ok_and(|dir| dir.as_os_str() == path);
        let target = (0..dirs.all().len()).find(|at| is_asked(dirs.path(*at))).ok_or(KafkaError::LogDirNotFound)?;
        if dirs.is_offline(target) {
            return Err(KafkaError::KafkaStorageError);
        }
        if dirs.is_cordoned(target) {
            return Err(KafkaError::InvalidReplicaAssignment);
        }
        let found = image.topic(topic).filter(|t| t.partitions.contains_key(&index));
        let Some(replica) = found.and_then(|t| self.get(t.id, index)) else {
            if found.is_some_and(|t| self.why_absent(t.id, index) == KafkaError::KafkaStorageError) {
                return Err(KafkaError::KafkaStorageError);
            }
            let mut preferred = self.moves.preferred.lock();
            if preferred.len() < PREFERRED_MAX {
                preferred.insert((topic.to_owned(), index), target);
            }
            let unknown = found.is_none();
            return Err(if unknown { KafkaError::UnknownTopicOrPartition } else { KafkaError::ReplicaNotAvailable });
        };
        let under_way = self.moves.moves.lock().get(&(replica.topic_id, index)).map(|m| m.target);
        if under_way.is_some_and(|directory| directory != target) {
            self.call_off(replica.topic_id, index);
        }
        if dirs.index_of(replica.directory()) == target || under_way == Some(target) {
            return Ok(());
        }
        if (0..dirs.all().len()).any(|at| dirs.is_offline(at)) {
            // There may be a future log of it already, where nobody can look.
            return Err(KafkaError::KafkaStorageError);
        }
        // One that a disk has ended may be gone on with.
        let left = self.moves.take_found_in(topic, index, target);
        self.moves.take_found(topic, index).into_iter().for_each(|other| self.remove_future(&replica, &other.path));
        let new = || suffixed_dir_name(topic, index, DirKind::Future, &mut self.rng.lock());
        let (path, clean) = match left {
            Some(left) => (left.path, left.clean),
            None => (dirs.path(target).join(new()), true),
        };
        self.begin_move(&replica, target, path, clean)
    }

    /// Goes on with a move that was under way when the node stopped.
    pub(super) fn resume_move(self: &Arc<Self>, replica: &Arc<Replica>) {
        let current = self.directories().index_of(replica.directory());
        let mut found = self.moves.take_found(&replica.topic, replica.index);
        let next = found.iter().position(|future| future.directory != current).map(|at| found.swap_remove(at));
        found.into_iter().for_each(|other| self.remove_future(replica, &other.path));
        if let Some(next) = next {
            self.start(self.new_move(replica, next.directory, next.path, next.clean));
        }
    }

    fn new_move(&self, replica: &Arc<Replica>, target: usize, path: PathBuf, clean: bool) -> Arc<Move> {
        Arc::new(Move {
            replica: Arc::clone(replica),
            target,
            path,
            future: Mutex::new(Future::Closed { clean }),
            begun: AtomicBool::new(false),
            is_held_up: AtomicBool::new(false),
            rests_until_ms: AtomicU64::new(0),
            called_off: AtomicBool::new(false),
            end: AtomicI64::new(0),
            size: AtomicU64::new(0),
        })
    }

    fn begin_move(
        self: &Arc<Self>,
        replica: &Arc<Replica>,
        target: usize,
        path: PathBuf,
        clean: bool,
    ) -> Result<(), KafkaError> {
        let this = self.new_move(replica, target, path, clean);
        let entered = self.logs().of(target).enter(&**self.storage()).map_err(MoveError::Target);
        if let Err(error) = entered.and_then(|()| self.open_future(&this, &mut this.future.lock())) {
            tracing::error!("The replica {} cannot move: {error}", log_dir_name(&replica.topic, replica.index));
            if let MoveError::Target(error) = &error
                && self.directories().report(target, error) == Outcome::WentOffline
            {
                self.effects().later(move |manager| manager.stop_serving(target));
            }
            // There may be a part of it.
            self.remove_future(replica, &this.path);
            return Err(KafkaError::KafkaStorageError);
        }
        self.start(this);
        Ok(())
    }

    fn start(&self, this: Arc<Move>) {
        this.replica.with_partition(|partition, _| partition.log_mut().pause_cleaning(true));
        let key = this.key();
        self.moves.moves.lock().insert(key, this);
        // Deleted, or failed, since it was looked up.
        if self.get(key.0, key.1).is_none() {
            self.call_off(key.0, key.1);
        }
        self.moves.changed.notify_one();
    }

    fn open_future(&self, this: &Move, future: &mut Future) -> Result<(), MoveError> {
        let Future::Closed { clean } = *future else { return Ok(()) };
        let replica = &this.replica;
        let params = OpenParams {
            clean_shutdown: clean,
            recovery_point: 0,
            log_start_offset: 0,
            cleaned_offset: self.cleaner.cleaned_up_to(&replica.topic, replica.index),
            is_replicated: false,
            topic_id: None,
            producer_id_expiration_ms: self.producer_id_expiration_ms(),
            // What is copied is not what is read.
            cache: Arc::new(TailCache::new(0)),
            rng: self.rng.lock().fork(),
        };
        let now = self.clock().now();
        let mut log = Log::open(Arc::clone(self.storage()), &this.path, log_config(&replica.settings()), params, now)?;
        log.claim(replica.topic_id)?;
        let mut log = FutureLog::new(log);
        log.align(&replica.view().log, now)?;
        this.end.store(log.log().log_end_offset(), Ordering::Release);
        *future = Future::Open(Box::new(log));
        Ok(())
    }

    fn step(self: &Arc<Self>, this: &Arc<Move>) -> Result<Step, MoveError> {
        let dirs = self.directories();
        let key = this.key();
        let is_served = self.get(key.0, key.1).is_some_and(|replica| Arc::ptr_eq(&replica, &this.replica));
        if !is_served || dirs.is_offline(this.target) {
            self.drop_move(this);
            return Ok(Step::Over);
        }
        if !dirs.space(this.target).admits_copy(CHUNK_BYTES.into()) {
            return Ok(Step::Wait);
        }
        let view = this.replica.view();
        self.logs().of(this.target).enter(&**self.storage())?;
        let mut guard = this.future.lock();
        match self.open_future(this, &mut guard) {
            Ok(()) => {}
            Err(MoveError::Refused(reason)) => {
                // Of another topic of this name, or not to be recovered: copied again it will be right.
                tracing::warn!("{} cannot be used ({reason}); it is made anew", this.path.display());
                self.remove_future(&this.replica, &this.path);
                *guard = Future::Closed { clean: true };
                return Ok(Step::Wait);
            }
            Err(error) => return Err(error),
        }
        let Future::Open(future) = &mut *guard else { return Ok(Step::Over) };
        let now = self.clock().now();
        future.log_mut().set_config(log_config(&this.replica.settings()));
        let copied = future.copy(&view.log, now)?;
        run_effects(self.effects(), key, future);
        this.end.store(future.log().log_end_offset(), Ordering::Release);
        this.size.store(future.log_mut().snapshot().size(), Ordering::Release);
        if copied > 0 {
            return Ok(Step::Copied(copied));
        }
        // What is on the medium now need not be waited for later.
        future.flush(now)?;
        drop(guard);
        self.promote(this)
    }

    /// The future log has caught up: it takes the place of the current one.
    fn promote(self: &Arc<Self>, this: &Arc<Move>) -> Result<Step, MoveError> {
        let replica = &this.replica;
        let (storage, dirs) = (self.storage(), self.directories());
        let name = (replica.topic.to_string(), replica.index);
        let source = dirs.index_of(replica.directory());
        let (live, gone) = {
            let mut rng = self.rng.lock();
            (log_dir_name(&name.0, name.1), suffixed_dir_name(&name.0, name.1, DirKind::Delete, &mut rng))
        };
        let mut logs = self.logs();
        let mut guard = this.future.lock();
        let Future::Open(future) = &mut *guard else { return Ok(Step::Over) };
        let view = replica.view();
        let start = view.log.log_start_offset.max(future.log().log_start_offset());
        let high_watermark = view.log.high_watermark.min(future.log().log_end_offset());
        logs.of(this.target).insert(&**storage, &name, [start, future.log().recovery_point(), high_watermark])?;
        let old = dirs.path(source).join(&live);
        announce(&**storage, &old).map_err(|e| MoveError::Source(ReadError::Storage(StorageError::new(&old, e))))?;
        let (id, space) = (dirs.all().get(this.target).map(|dir| dir.id), Arc::clone(dirs.space(this.target)));
        let Some(id) = id else { return Ok(Step::Over) };
        let done = replica.take_over(id, space, |log, now| future.take_over(log, start, (&live, &gone), now));
        this.end.store(future.log().log_end_offset(), Ordering::Release);
        if !done? {
            return Ok(Step::Copied(0));
        }
        *guard = Future::Ended;
        drop(guard);
        self.moves.forget(this);
        let forgotten = logs.of(source).forget(&**storage, &BTreeSet::from([name]));
        drop(logs);
        if let Err(error) = forgotten {
            self.directory_failed(source, &error);
        }
        self.move_cleaned(source, this.target);
        tracing::info!(
            "The current replica is successfully replaced with the future replica for {live}: it is in {}",
            dirs.path(this.target).display()
        );
        self.effects()
            .remove_dir_later(dirs.path(source).join(gone), log_config(&replica.settings()).file_delete_delay_ms);
        self.queue_assignment(this.key(), id);
        self.effects().changes.mark();
        Ok(Step::Over)
    }

    /// A disk has failed: the move ends, and what there is of the future log stays until it is asked for again, or for the next start.
    fn drop_move(&self, this: &Arc<Move>) {
        self.moves.forget(this);
        let was = std::mem::replace(&mut *this.future.lock(), Future::Ended);
        if !matches!(was, Future::Ended) && !this.called_off.load(Ordering::Acquire) {
            let clean = match was {
                Future::Open(mut future) if !self.directories().is_offline(this.target) => {
                    future.log_mut().close_clean(self.clock().now()).is_ok()
                }
                Future::Closed { clean } => clean,
                Future::Open(_) | Future::Ended => false,
            };
            let left = FoundFuture { directory: this.target, path: this.path.clone(), clean };
            self.moves.leave(&this.replica.topic, this.replica.index, left);
        }
        this.replica.with_partition(|partition, _| partition.log_mut().pause_cleaning(false));
    }

    /// Ends a move and takes the future log away. Returns when it will change nothing any more.
    pub(super) fn call_off(&self, topic_id: ottla_base::ids::Uuid, index: i32) {
        let Some(this) = self.moves.moves.lock().remove(&(topic_id, index)) else { return };
        this.called_off.store(true, Ordering::Release);
        let mut future = this.future.lock();
        let was = std::mem::replace(&mut *future, Future::Ended);
        drop(future);
        if matches!(was, Future::Ended) {
            return;
        }
        drop(was);
        self.remove_future(&this.replica, &this.path);
        let current = self.path_of(&this.replica);
        if let Err(error) = retract(&**self.storage(), &current) {
            tracing::warn!("{}: {error}", current.display());
        }
        this.replica.with_partition(|partition, _| partition.log_mut().pause_cleaning(false));
    }

    fn remove_future(&self, replica: &Replica, path: &Path) {
        let name = suffixed_dir_name(&replica.topic, replica.index, DirKind::Delete, &mut self.rng.lock());
        self.set_future_aside(path, &name, Some(log_config(&replica.settings()).file_delete_delay_ms));
    }

    /// Renames a future log, and has it removed later if a delay is given.
    pub(super) fn set_future_aside(&self, path: &Path, name: &str, delay_ms: Option<u64>) {
        let to = path.with_file_name(name);
        match self.storage().rename(path, &to) {
            Ok(()) => delay_ms.into_iter().for_each(|delay_ms| self.effects().remove_dir_later(to.clone(), delay_ms)),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
            Err(error) => tracing::error!("{} cannot be renamed: {error}", path.display()),
        }
    }

    /// Future logs of partitions that nobody claims become `-stray`, like their current logs.
    pub(super) fn set_stray_futures_aside(&self, keep: impl Fn(&str, i32) -> bool) {
        for (topic, index) in self.moves.found_names() {
            if keep(&topic, index) {
                continue;
            }
            for found in self.moves.take_found(&topic, index) {
                let name = suffixed_dir_name(&topic, index, DirKind::Stray, &mut self.rng.lock());
                self.set_future_aside(&found.path, &name, None);
            }
        }
    }

    /// Future logs, for DescribeLogDirs.
    pub fn future_replicas(&self) -> Vec<FutureReplica> {
        let moves: Vec<Arc<Move>> = self.moves.moves.lock().values().cloned().collect();
        let of = |this: &Arc<Move>| FutureReplica {
            topic: Arc::clone(&this.replica.topic),
            index: this.replica.index,
            directory: this.target,
            size: this.size.load(Ordering::Acquire),
            offset_lag: this.replica.view().log.log_end_offset - this.end.load(Ordering::Acquire),
        };
        moves.iter().map(of).collect()
    }

    /// Whether a replica is being moved.
    pub(super) fn is_moving(&self, key: Key) -> bool {
        self.moves.moves.lock().contains_key(&key)
    }

    /// Moves end; the next start goes on with them. Returns the directories with future logs that are not closed cleanly.
    pub(super) fn stop_moving(&self) -> Vec<usize> {
        self.moves.stopping.store(true, Ordering::Release);
        let mut unclean: Vec<usize> =
            self.moves.found.lock().values().flatten().filter(|f| !f.clean).map(|f| f.directory).collect();
        let moves: Vec<Arc<Move>> = self.moves.moves.lock().values().cloned().collect();
        for this in moves {
            let was = std::mem::replace(&mut *this.future.lock(), Future::Ended);
            let closed: Result<(), LogError> = match was {
                Future::Open(mut future) => future.log_mut().close_clean(self.clock().now()).map_err(LogError::from),
                Future::Closed { clean: false } => {
                    unclean.push(this.target);
                    Ok(())
                }
                Future::Closed { clean: true } | Future::Ended => Ok(()),
            };
            if let Err(error) = closed {
                tracing::error!("{} cannot be closed cleanly: {error}", this.path.display());
                unclean.push(this.target);
            }
        }
        unclean
    }
}
