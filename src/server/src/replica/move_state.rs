//! The moves between log directories that are under way, and the future logs that were found at startup.

use super::{Key, Replica};
use ottla_base::sync::Mutex;
use ottla_config::{BrokerConfig, keys};
use ottla_diagnostics::Table;
use ottla_storage::log::moving::FutureLog;
use ottla_storage::log_manager::FoundFuture;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use tokio::sync::Notify;

/// A future log as DescribeLogDirs reports it.
#[derive(Clone, Debug)]
pub(crate) struct FutureReplica {
    pub topic: Arc<str>,
    pub index: i32,
    /// Index of the log directory that it is in.
    pub directory: usize,
    /// The size in bytes.
    pub size: u64,
    /// How many offsets it lags behind the current log.
    pub offset_lag: i64,
}

/// The state of a future log in this process.
#[derive(Debug)]
pub(super) enum Future {
    /// The log is on the disk, or has yet to be created. `clean` when it needs no recovery.
    Closed {
        clean: bool,
    },
    Open(Box<FutureLog>),
    /// The log has become the current log, or was removed.
    Ended,
}

#[derive(Debug)]
pub(super) struct Move {
    pub replica: Arc<Replica>,
    /// Index of the log directory.
    pub target: usize,
    /// The future log.
    pub path: PathBuf,
    pub future: Mutex<Future>,
    pub begun: AtomicBool,
    /// Whether the move has been reported as stalled.
    pub is_held_up: AtomicBool,
    /// Whether the move has reported that it waits for disk space.
    pub has_waited_for_space: AtomicBool,
    /// The monotonic time until which the move backs off and lets others run.
    pub backoff_until_ms: AtomicU64,
    pub is_cancelled: AtomicBool,
    /// The future log's end offset, published for readers.
    pub end: AtomicI64,
    pub size: AtomicU64,
}

impl Move {
    pub(super) fn new(replica: &Arc<Replica>, future: FoundFuture) -> Arc<Move> {
        Arc::new(Move {
            replica: Arc::clone(replica),
            target: future.directory,
            path: future.path,
            future: Mutex::new(Future::Closed { clean: future.clean }),
            begun: AtomicBool::new(false),
            is_held_up: AtomicBool::new(false),
            has_waited_for_space: AtomicBool::new(false),
            backoff_until_ms: AtomicU64::new(0),
            is_cancelled: AtomicBool::new(false),
            end: AtomicI64::new(0),
            size: AtomicU64::new(0),
        })
    }

    pub(super) fn key(&self) -> Key {
        (self.replica.topic_id, self.replica.index)
    }

    /// Marks a future log that has gone offline as closed, so that the next step reopens it.
    pub(crate) fn look_again(&self) {
        let mut future = self.future.lock();
        if matches!(&*future, Future::Open(future) if future.log().is_offline()) {
            *future = Future::Closed { clean: false };
        }
    }
}

/// The limit on preferred directories for partitions that do not exist yet. Kafka has no limit.
const PREFERRED_MAX: usize = 10_000;

#[derive(Debug)]
pub(super) struct Moves {
    pub moves: Mutex<BTreeMap<Key, Arc<Move>>>,
    /// The future logs whose moves have not resumed. A partition may have several, if an earlier move left one behind.
    pub found: Mutex<BTreeMap<(String, i32), Vec<FoundFuture>>>,
    /// The preferred directories of partitions that do not exist on this node yet.
    pub preferred: Mutex<Table<(String, i32), usize, PREFERRED_MAX>>,
    /// Serializes AlterReplicaLogDirs requests and the ends of failed moves.
    pub altering: Mutex<()>,
    pub changed: Notify,
    pub stopping: AtomicBool,
    pub throttle: Mutex<Throttle>,
}

/// `replica.alter.log.dirs.io.max.bytes.per.second`, of all moves together.
#[derive(Clone, Copy, Debug)]
pub(super) struct Throttle {
    /// `None` means unlimited.
    pub bytes_per_second: Option<f64>,
    /// Bytes that were copied before this window are not counted.
    pub window_ms: f64,
    /// The monotonic time at which the bytes copied so far are back within the rate limit.
    pub throttled_until_ms: f64,
}

impl Moves {
    pub(super) fn new(config: &BrokerConfig, found: BTreeMap<(String, i32), Vec<FoundFuture>>) -> Moves {
        let values = &config.values;
        let samples = f64::from(values.of(keys::ALTER_LOG_DIRS_REPLICATION_QUOTA_WINDOW_NUM));
        let seconds = f64::from(values.of(keys::ALTER_LOG_DIRS_REPLICATION_QUOTA_WINDOW_SIZE_SECONDS));
        let throttle =
            Throttle { bytes_per_second: None, window_ms: samples * seconds * 1000.0, throttled_until_ms: 0.0 };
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

    /// Removes and returns the preferred directory of a partition.
    pub(crate) fn take_preferred(&self, topic: &str, index: i32) -> Option<usize> {
        self.preferred.lock().remove(&(topic.to_owned(), index))
    }

    /// Removes and returns the future logs that were found for a partition.
    pub(crate) fn take_found(&self, topic: &str, index: i32) -> Vec<FoundFuture> {
        self.found.lock().remove(&(topic.to_owned(), index)).unwrap_or_default()
    }

    /// Removes and returns the future log that was found for a partition in `directory`.
    pub(crate) fn take_found_in(&self, topic: &str, index: i32, directory: usize) -> Option<FoundFuture> {
        let mut found = self.found.lock();
        let futures = found.get_mut(&(topic.to_owned(), index))?;
        futures.iter().position(|future| future.directory == directory).map(|at| futures.swap_remove(at))
    }

    /// Remembers a future log, so that a later move can resume it.
    pub(super) fn leave(&self, topic: &str, index: i32, future: FoundFuture) {
        self.found.lock().entry((topic.to_owned(), index)).or_default().push(future);
    }

    /// Names of partitions of which a future log was found and that were not opened.
    pub(crate) fn found_names(&self) -> Vec<(String, i32)> {
        self.found.lock().keys().cloned().collect()
    }

    pub(super) fn forget(&self, which: &Arc<Move>) {
        let mut moves = self.moves.lock();
        if moves.get(&which.key()).is_some_and(|known| Arc::ptr_eq(known, which)) {
            moves.remove(&which.key());
        }
    }

    /// Starts and returns the next move, or returns its remaining backoff in milliseconds.
    pub(super) fn next(&self, now_ms: u64) -> Option<Result<Arc<Move>, u64>> {
        let moves = self.moves.lock();
        let waiting = moves.values().filter(|m| !m.begun.load(Ordering::Acquire));
        let next = waiting.min_by_key(|m| m.backoff_until_ms.load(Ordering::Acquire))?;
        match next.backoff_until_ms.load(Ordering::Acquire).saturating_sub(now_ms) {
            0 => {
                next.begun.store(true, Ordering::Release);
                Some(Ok(Arc::clone(next)))
            }
            left => Some(Err(left)),
        }
    }

    pub(super) fn is_over(&self, which: &Move) -> bool {
        self.stopping.load(Ordering::Acquire) || which.is_cancelled.load(Ordering::Acquire)
    }
}
