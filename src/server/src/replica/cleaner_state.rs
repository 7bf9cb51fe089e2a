//! The state that the cleaner's task and the replica manager share: the settings, the cleaned offsets, and each log's
//! status.

use super::Key;
use ottla_base::sync::Mutex;
use ottla_config::{BrokerConfig, keys};
use ottla_storage::log::cleaner::CleanerConfig;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::time::Duration;
use tokio::sync::watch;

/// The memory of a cleaning beside its offset map: its I/O buffers, and a batch of the default maximum size while it is
/// rewritten.
const BUFFER_BYTES: u64 = 4 << 20;

/// `log.cleaner.*`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct CleanerSettings {
    pub(super) enabled: bool,
    pub(super) threads: usize,
    pub(super) bounds: CleanerConfig,
    /// The I/O rate limit for all cleanings together.
    pub(super) bytes_per_second: f64,
    pub(super) backoff: Duration,
}

impl CleanerSettings {
    pub(crate) fn of(config: &BrokerConfig) -> CleanerSettings {
        let values = &config.values;
        let long = |key: ottla_config::Key<i64>| u64::try_from(values.of(key)).unwrap_or(0);
        let threads = u64::try_from(values.of(keys::LOG_CLEANER_THREADS)).unwrap_or(0).max(1);
        let configured_bytes = long(keys::LOG_CLEANER_DEDUPE_BUFFER_SIZE);
        let (threads, map_bytes) = match config.memory_plan().compaction_bytes() as u64 {
            budget_bytes if budget_bytes < configured_bytes => divide_budget(budget_bytes, threads),
            _ => (threads, configured_bytes / threads),
        };
        CleanerSettings {
            enabled: values.of(keys::LOG_CLEANER_ENABLE),
            threads: usize::try_from(threads).unwrap_or(1),
            bounds: CleanerConfig {
                dedupe_buffer_bytes: map_bytes,
                load_factor: values.of(keys::LOG_CLEANER_IO_BUFFER_LOAD_FACTOR),
            },
            bytes_per_second: values.of(keys::LOG_CLEANER_IO_MAX_BYTES_PER_SECOND),
            backoff: Duration::from_millis(long(keys::LOG_CLEANER_BACKOFF_MS).max(1)),
        }
    }
}

/// Returns how many cleanings fit into a budget together with their buffers, and the size of each offset map.
fn divide_budget(budget_bytes: u64, threads_max: u64) -> (u64, u64) {
    let threads = (budget_bytes / (2 * BUFFER_BYTES)).clamp(1, threads_max);
    let share = budget_bytes / threads;
    (threads, share - BUFFER_BYTES.min(share / 2))
}

/// The offset up to which a log has been cleaned, and the log directory whose checkpoint has that entry.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Cleaned {
    pub directory: usize,
    pub offset: i64,
}

/// The logs that were due at the last scan, so that one scan serves many cleanings.
#[derive(Debug, Default)]
pub(super) struct Backlog {
    /// The logs that are due, with the most urgent one last.
    pub due: Vec<Key>,
    /// After this time the logs are ranked again, because others may have become dirtier.
    pub expires_mono_ms: u64,
    /// The number of scans so far.
    #[cfg(test)]
    pub scans: usize,
}

#[derive(Debug)]
pub(crate) struct CleanerState {
    pub(super) settings: watch::Sender<CleanerSettings>,
    /// The cleaned offset of each log, as in the checkpoint files. The lock is never held during disk I/O.
    pub(super) offsets: Mutex<BTreeMap<(String, i32), Cleaned>>,
    /// Whether each log directory's checkpoint is out of date. Held while the file is written, and locked before `offsets`.
    pub(super) unwritten: Vec<Mutex<bool>>,
    /// Held while a log is chosen, so that two threads do not choose the same one.
    pub(super) backlog: Mutex<Backlog>,
    pub(super) in_progress: Mutex<HashSet<Key>>,
    pub(super) uncleanable: Mutex<HashSet<Key>>,
    /// The logs whose cleaning had a transient failure, each with its position in the order of failures.
    pub(super) postponed: Mutex<HashMap<Key, u64>>,
    /// The logs whose keys did not fit into the offset map, each with the offset that its passes have to reach.
    pub(super) unfinished: Mutex<HashMap<Key, i64>>,
    /// The memory of the offset maps that have been built and are still in use.
    pub(super) map_bytes: AtomicUsize,
    /// The monotonic time at which the I/O so far is back within the rate limit.
    pub(super) throttled_until_ms: Mutex<f64>,
    pub(super) stopping: AtomicBool,
}

impl CleanerState {
    /// Creates the state. `offsets` has the checkpoints of all directories, without deleted partitions. The files of
    /// the directories in `unwritten` may still list deleted ones.
    pub(crate) fn new(
        config: &BrokerConfig,
        offsets: BTreeMap<(String, i32), Cleaned>,
        unwritten: Vec<bool>,
    ) -> CleanerState {
        CleanerState {
            settings: watch::Sender::new(CleanerSettings::of(config)),
            offsets: Mutex::new(offsets),
            unwritten: unwritten.into_iter().map(Mutex::new).collect(),
            backlog: Mutex::default(),
            in_progress: Mutex::default(),
            uncleanable: Mutex::default(),
            postponed: Mutex::default(),
            unfinished: Mutex::default(),
            map_bytes: AtomicUsize::new(0),
            throttled_until_ms: Mutex::new(0.0),
            stopping: AtomicBool::new(false),
        }
    }

    /// Returns the offset at which a partition's latest cleaning ended, or 0 if it was never cleaned.
    pub(super) fn cleaned_up_to(&self, topic: &str, index: i32) -> i64 {
        self.offsets.lock().get(&(topic.to_owned(), index)).map_or(0, |cleaned| cleaned.offset)
    }

    /// Records that a pass has cleaned a log up to `end_offset`, when it was cleanable up to `cleanable_end`.
    pub(super) fn on_pass(&self, key: Key, end_offset: i64, cleanable_end: i64) {
        let mut unfinished = self.unfinished.lock();
        // Keep the goal of the first pass, or the passes over a busy log would never end.
        let goal = unfinished.remove(&key).map_or(cleanable_end, |goal| goal.min(cleanable_end));
        if end_offset < goal {
            unfinished.insert(key, goal);
        }
    }

    pub(super) fn postpone(&self, key: Key) {
        let mut postponed = self.postponed.lock();
        let last = postponed.values().copied().max().unwrap_or(0);
        postponed.insert(key, last + 1);
    }

    pub(crate) fn configure(&self, config: &BrokerConfig) {
        let new = CleanerSettings::of(config);
        self.settings.send_if_modified(|settings| std::mem::replace(settings, new) != new);
    }
}
