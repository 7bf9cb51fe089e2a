//! The moves between log directories that are under way, and the future logs that were found at the start.

use super::{Key, Replica};
use ottla_base::config::{BrokerConfig, keys};
use ottla_base::sync::Mutex;
use ottla_storage::log::moving::FutureLog;
use ottla_storage::log_manager::FoundFuture;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use tokio::sync::Notify;

/// A future log as DescribeLogDirs tells of it.
#[derive(Clone, Debug)]
pub struct FutureReplica {
    pub topic: Arc<str>,
    pub index: i32,
    /// Index of the log directory that it is in.
    pub directory: usize,
    /// The size in bytes.
    pub size: u64,
    /// Offsets that it lacks.
    pub offset_lag: i64,
}

/// A future log, as far as this process has come with it.
#[derive(Debug)]
pub(super) enum Future {
    /// The log is on the disk, or is to be made there. `clean` when it needs no recovery.
    Closed {
        clean: bool,
    },
    Open(Box<FutureLog>),
    /// The log has become the current log, or was taken away.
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
    /// The move has been reported as held up.
    pub is_held_up: AtomicBool,
    /// Until when it leaves its place to others, on the monotonic clock.
    pub rests_until_ms: AtomicU64,
    pub called_off: AtomicBool,
    /// The future log's end offset, published for readers.
    pub end: AtomicI64,
    pub size: AtomicU64,
}

impl Move {
    pub fn new(replica: &Arc<Replica>, future: FoundFuture) -> Arc<Move> {
        Arc::new(Move {
            replica: Arc::clone(replica),
            target: future.directory,
            path: future.path,
            future: Mutex::new(Future::Closed { clean: future.clean }),
            begun: AtomicBool::new(false),
            is_held_up: AtomicBool::new(false),
            rests_until_ms: AtomicU64::new(0),
            called_off: AtomicBool::new(false),
            end: AtomicI64::new(0),
            size: AtomicU64::new(0),
        })
    }

    pub fn key(&self) -> Key {
        (self.replica.topic_id, self.replica.index)
    }

    /// A future log that takes nothing any more is opened anew.
    pub fn look_again(&self) {
        let mut future = self.future.lock();
        if matches!(&*future, Future::Open(future) if future.log().is_offline()) {
            *future = Future::Closed { clean: false };
        }
    }
}

#[derive(Debug)]
pub(super) struct Moves {
    pub moves: Mutex<BTreeMap<Key, Arc<Move>>>,
    /// Until somebody goes on with them. There may be several of a partition, where one was left behind.
    pub found: Mutex<BTreeMap<(String, i32), Vec<FoundFuture>>>,
    /// Where partitions are to be made that are not here yet.
    pub preferred: Mutex<BTreeMap<(String, i32), usize>>,
    /// One request at a time.
    pub altering: Mutex<()>,
    pub changed: Notify,
    pub stopping: AtomicBool,
    pub throttle: Mutex<Throttle>,
}

/// `replica.alter.log.dirs.io.max.bytes.per.second`, of all moves together.
#[derive(Clone, Copy, Debug)]
pub(super) struct Throttle {
    /// No bound where it is not set.
    pub bytes_per_second: Option<f64>,
    /// Bytes that were copied before this window are not counted.
    pub window_ms: f64,
    /// When what was copied so far is paid for, on the monotonic clock.
    pub paid_until_ms: f64,
}

impl Moves {
    pub fn new(config: &BrokerConfig, found: BTreeMap<(String, i32), Vec<FoundFuture>>) -> Moves {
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

    /// Where a partition was asked to be made, once.
    pub fn take_preferred(&self, topic: &str, index: i32) -> Option<usize> {
        self.preferred.lock().remove(&(topic.to_owned(), index))
    }

    /// The future logs that were found of a partition, once.
    pub fn take_found(&self, topic: &str, index: i32) -> Vec<FoundFuture> {
        self.found.lock().remove(&(topic.to_owned(), index)).unwrap_or_default()
    }

    /// A future log that was found of a partition in a directory.
    pub fn take_found_in(&self, topic: &str, index: i32, directory: usize) -> Option<FoundFuture> {
        let mut found = self.found.lock();
        let futures = found.get_mut(&(topic.to_owned(), index))?;
        futures.iter().position(|future| future.directory == directory).map(|at| futures.swap_remove(at))
    }

    /// Somebody else may go on with it.
    pub fn leave(&self, topic: &str, index: i32, future: FoundFuture) {
        self.found.lock().entry((topic.to_owned(), index)).or_default().push(future);
    }

    /// Names of partitions of which a future log was found and that were not opened.
    pub fn found_names(&self) -> Vec<(String, i32)> {
        self.found.lock().keys().cloned().collect()
    }

    pub fn forget(&self, which: &Arc<Move>) {
        let mut moves = self.moves.lock();
        if moves.get(&which.key()).is_some_and(|known| Arc::ptr_eq(known, which)) {
            moves.remove(&which.key());
        }
    }

    /// The move whose turn it is: begun, or for how many ms it still rests.
    pub fn next(&self, now_ms: u64) -> Option<Result<Arc<Move>, u64>> {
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

    pub fn is_over(&self, which: &Move) -> bool {
        self.stopping.load(Ordering::Acquire) || which.called_off.load(Ordering::Acquire)
    }
}
