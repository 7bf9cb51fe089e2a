//! How many of the logs that were found at startup have yet to be opened (Kafka's `remainingLogsToRecover`), and how
//! many threads open them.
//!
//! Owner: the replica manager. The lock is never held while a disk is used, so any thread may ask.

use super::Key;
use ottla_base::sync::Mutex;
use ottla_config::{BrokerConfig, Origin, keys};
use std::collections::BTreeMap;

/// Opening a log often waits for the disk, so even a machine with few cores gains from this many threads.
const DEFAULT_THREADS_MIN: usize = 8;
/// The part of the memory limit for each thread. A thread needs about 10 MiB to rebuild the indexes of a 1 GiB segment.
const LIMIT_BYTES_PER_THREAD: u64 = 32 << 20;

/// Returns how many threads open the logs of one directory. Kafka's default is not used, because it leaves cores idle.
pub(super) fn threads_per_directory(config: &BrokerConfig) -> usize {
    let key = keys::NUM_RECOVERY_THREADS_PER_DATA_DIR;
    match config.settings.origin(key.name) {
        Origin::Default | Origin::Sample => {
            let wanted = crate::limits::cores().max(DEFAULT_THREADS_MIN);
            let total = config.memory_plan().limit_bytes().unwrap_or(u64::MAX) / LIMIT_BYTES_PER_THREAD;
            (usize::try_from(total).unwrap_or(usize::MAX) / config.log_dirs.len().max(1)).clamp(1, wanted)
        }
        _ => usize::try_from(config.values.of(key)).unwrap_or(1),
    }
}

#[derive(Debug, Default)]
pub struct Recovery(Mutex<State>);

#[derive(Debug, Default)]
enum State {
    /// Progress is not tracked, because nothing reads it.
    #[default]
    Unwatched,
    Watched,
    /// The logs that are not open yet, each with its segments to recover.
    Begun(BTreeMap<Key, usize>),
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Remaining {
    pub logs: usize,
    /// The segments that remain to be recovered. All segments of a log count until that log is open.
    pub segments: usize,
}

impl Recovery {
    /// Enables progress tracking. Precondition: the broker has not registered yet.
    pub fn watch(&self) {
        *self.0.lock() = State::Watched;
    }

    /// Returns the remaining work, or `None` if recovery has not begun or is not tracked.
    pub fn remaining(&self) -> Option<Remaining> {
        match &*self.0.lock() {
            State::Begun(left) => Some(Remaining { logs: left.len(), segments: left.values().sum() }),
            State::Unwatched | State::Watched => None,
        }
    }

    /// Records the logs to recover, each with its segment count. Does nothing unless progress is tracked.
    pub(super) fn begin(&self, logs: impl Iterator<Item = (Key, usize)>) {
        if !matches!(*self.0.lock(), State::Watched) {
            return;
        }
        let left: BTreeMap<Key, usize> = logs.collect();
        if !left.is_empty() {
            *self.0.lock() = State::Begun(left);
        }
    }

    pub(super) fn done(&self, key: Key) {
        if let State::Begun(left) = &mut *self.0.lock() {
            left.remove(&key);
        }
    }
}
