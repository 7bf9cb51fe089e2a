//! The state that the cleaner's task and the replica manager share: the settings, the cleaned offsets, and each log's
//! status.

use super::Key;
use ottla_base::config::{BrokerConfig, keys};
use ottla_storage::log::cleaner::CleanerConfig;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::atomic::AtomicBool;
use std::time::Duration;
use tokio::sync::watch;

/// `log.cleaner.*`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct CleanerSettings {
    pub(super) enabled: bool,
    pub(super) threads: usize,
    pub(super) bounds: CleanerConfig,
    /// The limit for all cleanings together.
    pub(super) bytes_per_second: f64,
    pub(super) backoff: Duration,
}

impl CleanerSettings {
    pub fn of(config: &BrokerConfig) -> CleanerSettings {
        let values = &config.values;
        let long = |key: ottla_base::config::Key<i64>| u64::try_from(values.of(key)).unwrap_or(0);
        let threads = u64::try_from(values.of(keys::LOG_CLEANER_THREADS)).unwrap_or(0).max(1);
        CleanerSettings {
            enabled: values.of(keys::LOG_CLEANER_ENABLE),
            threads: usize::try_from(threads).unwrap_or(1),
            bounds: CleanerConfig {
                dedupe_buffer_bytes: long(keys::LOG_CLEANER_DEDUPE_BUFFER_SIZE) / threads,
                load_factor: values.of(keys::LOG_CLEANER_IO_BUFFER_LOAD_FACTOR),
            },
            bytes_per_second: values.of(keys::LOG_CLEANER_IO_MAX_BYTES_PER_SECOND),
            backoff: Duration::from_millis(long(keys::LOG_CLEANER_BACKOFF_MS).max(1)),
        }
    }
}

#[derive(Debug)]
pub struct CleanerState {
    pub(super) settings: watch::Sender<CleanerSettings>,
    /// Up to where logs have been cleaned; as in the checkpoint files.
    pub(super) offsets: Mutex<BTreeMap<(String, i32), i64>>,
    /// Log directories whose checkpoint could not be written, and holds what is out of date. Locked after `offsets`.
    pub(super) unwritten: Mutex<BTreeSet<usize>>,
    /// Held during a scan, so that two do not choose the same log.
    pub(super) looking: Mutex<()>,
    pub(super) in_progress: Mutex<HashSet<Key>>,
    pub(super) uncleanable: Mutex<HashSet<Key>>,
    /// The logs that could not be cleaned for now, by the order in which that was seen.
    pub(super) held_up: Mutex<HashMap<Key, u64>>,
    /// When what was read and written so far is paid for, on the monotonic clock.
    pub(super) paid_until_ms: Mutex<f64>,
    pub(super) stopping: AtomicBool,
}

impl CleanerState {
    /// `offsets` are the checkpoints of all directories, but for partitions that are gone. Those of `unwritten` may name such.
    pub fn new(
        config: &BrokerConfig,
        offsets: BTreeMap<(String, i32), i64>,
        unwritten: BTreeSet<usize>,
    ) -> CleanerState {
        CleanerState {
            settings: watch::Sender::new(CleanerSettings::of(config)),
            offsets: Mutex::new(offsets),
            unwritten: Mutex::new(unwritten),
            looking: Mutex::default(),
            in_progress: Mutex::default(),
            uncleanable: Mutex::default(),
            held_up: Mutex::default(),
            paid_until_ms: Mutex::new(0.0),
            stopping: AtomicBool::new(false),
        }
    }

    /// Where the newest cleaning of a partition ended; 0 if there was none.
    pub(super) fn cleaned_up_to(&self, topic: &str, index: i32) -> i64 {
        self.offsets.lock().get(&(topic.to_owned(), index)).copied().unwrap_or(0)
    }

    pub(super) fn hold_up(&self, key: Key) {
        let mut held_up = self.held_up.lock();
        let last = held_up.values().copied().max().unwrap_or(0);
        held_up.insert(key, last + 1);
    }

    pub fn configure(&self, config: &BrokerConfig) {
        let new = CleanerSettings::of(config);
        self.settings.send_if_modified(|settings| std::mem::replace(settings, new) != new);
    }
}
