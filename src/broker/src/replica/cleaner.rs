//! Chooses logs to compact and has them compacted (`LogCleaner`, `LogCleanerManager`).
//!
//! Owner: the replica manager. [`run`] is one task on the control runtime; looking and cleaning happen on the blocking pool,
//! as many cleanings at once as `log.cleaner.threads` says. A partition's owner is held up for the renames only.
//!
//! Invariants
//! - A checkpoint is written after what it says has reached the medium.
//! - One cleaning per log. A log that cannot be cleaned is left alone until the process ends; others go on. One that cannot be cleaned for
//!   now lets all others go first, which may be what makes room.
//! - An idle node sleeps: after a look that found nothing, the next one follows a change, unless time alone may make
//!   something cleanable.

use super::manager::{Key, ReplicaManager};
use super::replica::Replica;
use super::{log_config, manager};
use crate::time;
use ottla_base::config::{BrokerConfig, keys};
use ottla_base::rng::Rng;
use ottla_storage::log::cleaner::{AbortFlag, Candidate, CleanError, CleanerConfig, Cleaning};
use ottla_storage::log::{Damage, ReadError, StorageError};
use ottla_storage::log_dirs::checkpoints::{self, Offsets};
use ottla_storage::log_dirs::space::may_use_margin;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;

/// Longest sleep of a throttled cleaning before it looks whether it should end.
const NAP_MS: u64 = 100;

/// `log.cleaner.*`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct CleanerSettings {
    enabled: bool,
    threads: usize,
    bounds: CleanerConfig,
    /// Of all cleanings together.
    bytes_per_second: f64,
    backoff: Duration,
}

impl CleanerSettings {
    /// As configured.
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

/// What the cleaner knows.
#[derive(Debug)]
pub struct CleanerState {
    settings: watch::Sender<CleanerSettings>,
    /// Up to where logs have been cleaned; as in the checkpoint files.
    offsets: Mutex<BTreeMap<(String, i32), i64>>,
    /// Log directories whose checkpoint could not be written, and holds what is out of date. Locked after `offsets`.
    unwritten: Mutex<BTreeSet<usize>>,
    /// Held during a look, so that two do not choose the same log.
    looking: Mutex<()>,
    in_progress: Mutex<HashSet<Key>>,
    uncleanable: Mutex<HashSet<Key>>,
    /// Those that could not be cleaned for now, by the order in which that was seen.
    held_up: Mutex<HashMap<Key, u64>>,
    /// When what was read and written so far is paid for, on the monotonic clock.
    paid_until_ms: Mutex<f64>,
    stopping: AtomicBool,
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

    fn hold_up(&self, key: Key) {
        let mut held_up = self.held_up.lock();
        let last = held_up.values().copied().max().unwrap_or(0);
        held_up.insert(key, last + 1);
    }

    /// Takes over changed configuration.
    pub fn configure(&self, config: &BrokerConfig) {
        let new = CleanerSettings::of(config);
        self.settings.send_if_modified(|settings| std::mem::replace(settings, new) != new);
    }
}

/// What a look at all logs found.
#[derive(Debug)]
pub(super) enum Look {
    Clean(Box<Job>),
    Nothing {
        /// Look again without a change.
        again: bool,
    },
}

/// A cleaning that is to be carried out.
#[derive(Debug)]
pub(super) struct Job {
    key: Key,
    replica: Arc<Replica>,
    cleaning: Cleaning,
}

/// Cleans until dropped.
pub async fn run(manager: Arc<ReplicaManager>) {
    let mut changes = manager.changes();
    let mut running: JoinSet<bool> = JoinSet::new();
    let mut configured = manager.cleaner.settings.subscribe();
    loop {
        let settings = *configured.borrow_and_update();
        // New settings end a pause, as Kafka starts its cleaner threads anew.
        let pause = || {
            let mut configured = configured.clone();
            async move { drop(time::timeout(settings.backoff, configured.changed()).await) }
        };
        let mut again = true;
        while settings.enabled && running.len() < settings.threads {
            let looking = Arc::clone(&manager);
            match tokio::task::spawn_blocking(move || look(&looking)).await {
                Ok(Look::Clean(job)) => {
                    let manager = Arc::clone(&manager);
                    running.spawn_blocking(move || job.run(&manager));
                }
                Ok(Look::Nothing { again: later }) => {
                    again = later;
                    break;
                }
                Err(error) => {
                    tracing::error!(%error, "looking for logs to clean did not finish");
                    break;
                }
            }
        }
        match running.len() {
            0 => {
                pause().await;
                if !again || !settings.enabled {
                    changes.wait().await;
                }
            }
            _ => {
                let cleaned = tokio::select! {
                    ended = running.join_next() => matches!(ended, Some(Ok(true))),
                    () = pause() => true,
                };
                if !cleaned {
                    pause().await;
                }
            }
        }
    }
}

/// Cleans on this thread until no log is due, and waits for cleanings that are under way. False if `deadline` comes
/// first.
pub fn clean_all(manager: &Arc<ReplicaManager>, deadline: time::Instant) -> bool {
    let is_at_rest = || manager.cleaner.in_progress.lock().is_empty();
    while manager.cleaner.settings.borrow().enabled {
        let was_at_rest = is_at_rest();
        let has_cleaned = match look(manager) {
            Look::Clean(job) => job.run(manager),
            Look::Nothing { .. } if was_at_rest && is_at_rest() => break,
            Look::Nothing { .. } => false,
        };
        if time::Instant::now() >= deadline {
            return false;
        }
        if !has_cleaned {
            std::thread::sleep(Duration::from_millis(5));
        }
    }
    true
}

/// Deletes what retention no longer keeps of compacted logs, and begins to clean the dirtiest one.
pub(super) fn look(manager: &Arc<ReplicaManager>) -> Look {
    let state = &manager.cleaner;
    let _alone = state.looking.lock();
    let now_ms = manager.clock().now().wall_ms;
    // Nobody asks any more for those that were deleted.
    let is_here = |(topic_id, index): &Key| manager.get(*topic_id, *index).is_some();
    state.held_up.lock().retain(|key, _| is_here(key));
    state.uncleanable.lock().retain(is_here);
    let mut again = false;
    let mut best: Option<((u64, f64), Arc<Replica>, Candidate)> = None;
    for replica in manager.all() {
        let settings = replica.settings();
        let key = (replica.topic_id, replica.index);
        if !settings.compact
            || manager.is_moving(key)
            || state.in_progress.lock().contains(&key)
            || state.uncleanable.lock().contains(&key)
        {
            continue;
        }
        let view = replica.view();
        // The active segment is not cleaned, nor deleted.
        if view.log.segment_count() < 2 {
            continue;
        }
        if settings.delete || view.log.segment_base_offset(view.log.log_start_offset) > view.log.first_base_offset() {
            again |= settings.delete;
            manager.enforce_retention_of(&replica);
        }
        let view = replica.view();
        let config = log_config(&settings);
        let name = (replica.topic.to_string(), replica.index);
        let checkpoint = state.offsets.lock().get(&name).copied();
        let candidate = match Candidate::of(&view.log, &config, checkpoint, now_ms) {
            Ok(candidate) => candidate,
            // A view may be older than its files; what is wrong for good is so with the next one, too.
            Err(_) => match Candidate::of(&replica.view().log, &config, checkpoint, now_ms) {
                Err(ReadError::Storage(error)) if error.damage() != Damage::Log => {
                    manager.report(&replica, &error);
                    again = true;
                    continue;
                }
                Err(error) => {
                    mark_uncleanable(manager, &replica, &error);
                    continue;
                }
                Ok(candidate) => candidate,
            },
        };
        if candidate.reset_checkpoint {
            if !settings.delete {
                tracing::warn!(
                    "Resetting first dirty offset of {}-{} to log start offset {} since the checkpointed offset {} is invalid.",
                    replica.topic,
                    replica.index,
                    candidate.first_dirty_offset,
                    checkpoint.unwrap_or(-1)
                );
            }
            manager.set_cleaned(&replica, candidate.first_dirty_offset, None);
        }
        again |= candidate.waits_for_time;
        // The dirtiest, but first those that nothing has held up, and then in turn.
        let rank = (state.held_up.lock().get(&key).copied().unwrap_or(0), -candidate.cleanable_ratio());
        if candidate.is_due(&config) && best.as_ref().is_none_or(|(first, ..)| rank < *first) {
            best = Some((rank, replica, candidate));
        }
    }
    let Some((_, replica, candidate)) = best else { return Look::Nothing { again } };
    let bounds = state.settings.borrow().bounds;
    let seed = manager.fork_rng().next_u64();
    let begun =
        replica.with_partition(|partition, now| partition.log_mut().begin_cleaning(candidate, bounds, seed, now));
    let key = (replica.topic_id, replica.index);
    match begun {
        Ok(Some(cleaning)) => {
            state.in_progress.lock().insert(key);
            tracing::info!("Beginning cleaning of log {}-{}", replica.topic, replica.index);
            Look::Clean(Box::new(Job { key, replica, cleaning }))
        }
        Ok(None) => {
            state.hold_up(key);
            Look::Nothing { again: true }
        }
        Err(error) => {
            state.hold_up(key);
            manager.report(&replica, &error);
            Look::Nothing { again: true }
        }
    }
}

fn mark_uncleanable(manager: &ReplicaManager, replica: &Replica, error: &dyn std::fmt::Display) {
    let name = manager::directory_name(replica);
    tracing::warn!(
        "Unexpected exception thrown when cleaning log {name}. Marking its partition ({name}) as uncleanable: {error}"
    );
    manager.cleaner.uncleanable.lock().insert((replica.topic_id, replica.index));
}

impl Job {
    /// True when the log was cleaned.
    pub(super) fn run(mut self, manager: &Arc<ReplicaManager>) -> bool {
        let state = &manager.cleaner;
        let started = manager.clock().now().mono_ms;

        let cleaned = self.clean(manager);
        let took_ms = manager.clock().now().mono_ms.saturating_sub(started);
        match &cleaned {
            Err(CleanError::Storage(_) | CleanError::Aborted) => state.hold_up(self.key),
            _ => _ = state.held_up.lock().remove(&self.key),
        }
        match &cleaned {
            Ok(()) => {
                manager.set_cleaned(&self.replica, self.cleaning.end_offset(), Some(&self.cleaning.abort_flag()));
                self.tell(took_ms);
            }
            Err(CleanError::Aborted) => {}
            Err(CleanError::Storage(error)) if error.is_disk_full() => {
                tracing::warn!(
                    "Failed to clean up log for {}: {error}; it is tried again",
                    manager::directory_name(&self.replica)
                );
            }
            Err(CleanError::Storage(error)) => manager.report(&self.replica, error),
            Err(CleanError::Sync(error)) => {
                manager.fail(&self.replica, error);
                manager.report(&self.replica, error);
            }
            Err(error @ CleanError::Uncleanable(_)) => mark_uncleanable(manager, &self.replica, error),
        }
        let key = self.key;
        // The log hears that nobody is at it any more before the next look.
        drop(self);
        state.in_progress.lock().remove(&key);
        cleaned.is_ok()
    }

    fn clean(&mut self, manager: &ReplicaManager) -> Result<(), CleanError> {
        let abort = self.cleaning.abort_flag();
        let mut is_flushed = false;
        let space = manager.directories().space(manager.directories().index_of(self.replica.directory()));
        loop {
            let mut has_room = true;
            let mut goes_on = |bytes| {
                has_room = may_use_margin(&self.replica.topic) || space.admits_compaction();
                has_room && pace(manager, &abort, bytes)
            };
            match self.cleaning.work(&mut goes_on) {
                Err(CleanError::Aborted) if !has_room => {
                    return Err(CleanError::Storage(StorageError::DiskFull { path: manager.path_of(&self.replica) }));
                }
                // The new files are in their places, and their names have still to be synced.
                Err(CleanError::Sync(error))
                    if error.damage() == Damage::None && !manager.cleaner.stopping.load(Ordering::Acquire) =>
                {
                    std::thread::sleep(Duration::from_millis(NAP_MS));
                    continue;
                }
                other => other?,
            }
            let cleaning = &mut self.cleaning;
            if self.replica.with_partition(|partition, now| cleaning.advance(partition.log_mut(), now))? {
                return Ok(());
            }
            if !is_flushed {
                // The first step has synced what is to be cleaned. A start after a crash has to know: it would take the holes
                // that are about to be made for something lost.
                is_flushed = true;
                let end = self.cleaning.candidate().first_uncleanable_offset;
                if !manager.checkpoint_recovery_point_of(&self.replica, end) {
                    return Err(CleanError::Aborted);
                }
            }
        }
    }

    /// In Kafka's words, `CleanerThread.recordStats`.
    fn tell(&self, took_ms: u64) {
        let stats = self.cleaning.stats();
        let mb = |bytes: u64| bytes as f64 / (1 << 20) as f64;
        let seconds = (took_ms.max(1)) as f64 / 1000.0;
        let less = |before: u64, after: u64| 100.0 * (1.0 - after as f64 / before.max(1) as f64);
        tracing::info!(
            "Log cleaner thread 0 cleaned log {} (dirty section = [{}, {}]): {:.1} MB of log processed in {:.1} seconds \
             ({:.1} MB/sec). Indexed {:.1} MB. Buffer utilization: {:.1}%. Start size: {:.1} MB ({} messages). \
             End size: {:.1} MB ({} messages). {:.1}% size reduction ({:.1}% fewer messages)",
            manager::directory_name(&self.replica),
            self.cleaning.candidate().first_dirty_offset,
            self.cleaning.end_offset(),
            mb(stats.bytes_read),
            seconds,
            mb(stats.bytes_read) / seconds,
            mb(stats.map_bytes_read),
            100.0 * stats.buffer_utilization,
            mb(stats.bytes_read),
            stats.messages_read,
            mb(stats.bytes_written),
            stats.messages_written,
            less(stats.bytes_read, stats.bytes_written),
            less(stats.messages_read, stats.messages_written),
        );
    }
}

/// Waits as long as `log.cleaner.io.max.bytes.per.second` wants. False when the cleaning is to end.
fn pace(manager: &ReplicaManager, abort: &AbortFlag, bytes: usize) -> bool {
    let state = &manager.cleaner;
    let now_ms = || manager.clock().now().mono_ms;
    let rate = state.settings.borrow().bytes_per_second;
    let until = {
        let mut paid_until = state.paid_until_ms.lock();
        *paid_until = paid_until.max(now_ms() as f64) + 1000.0 * bytes as f64 / rate.max(1.0);
        *paid_until
    };
    loop {
        if state.stopping.load(Ordering::Acquire) || abort.is_set() {
            return false;
        }
        let left = until - now_ms() as f64;
        if left < 1.0 {
            return true;
        }
        std::thread::sleep(Duration::from_millis((left as u64).clamp(1, NAP_MS)));
    }
}

impl ReplicaManager {
    /// A log has been cleaned up to `offset`, by a cleaning that `abort` belongs to.
    pub(super) fn set_cleaned(&self, replica: &Replica, offset: i64, abort: Option<&AbortFlag>) {
        let mut offsets = self.cleaner.offsets.lock();
        // It may have been deleted meanwhile, and a topic of its name made anew. Or cut, and the offset says nothing of what came then.
        if self.get(replica.topic_id, replica.index).is_none() || abort.is_some_and(AbortFlag::is_set) {
            return;
        }
        offsets.insert((replica.topic.to_string(), replica.index), offset);
        self.write_cleaner_checkpoint(&offsets, self.directories().index_of(replica.directory()));
    }

    /// Logs are cut at these offsets, and what comes in place of the part that goes is dirty (`maybeTruncateCheckpoint`): taken for clean,
    /// a tombstone in it would go one day and leave an older record of its key. After an error a checkpoint may still say so.
    pub(super) fn lower_cleaned<'a>(&self, cuts: impl Iterator<Item = (&'a Replica, i64)>) -> Result<(), StorageError> {
        let mut offsets = self.cleaner.offsets.lock();
        let mut lowered = self.cleaner.unwritten.lock().clone();
        for (replica, offset) in cuts {
            // A batch that holds the offset goes as a whole.
            let offset = offset.min(replica.view().log.log_end_offset);
            if let Some(known) = offsets.get_mut(&(replica.topic.to_string(), replica.index))
                && *known > offset
            {
                *known = offset;
                lowered.insert(self.directories().index_of(replica.directory()));
            }
        }
        lowered.into_iter().try_for_each(|directory| self.write_cleaned(&offsets, directory))
    }

    /// Partitions are gone. After an error the directory's checkpoint may still name them.
    pub(super) fn forget_cleaned(
        &self,
        partitions: &BTreeSet<(String, i32)>,
        directory: usize,
    ) -> Result<(), StorageError> {
        let mut offsets = self.cleaner.offsets.lock();
        let known = offsets.len();
        offsets.retain(|partition, _| !partitions.contains(partition));
        let is_written = !self.cleaner.unwritten.lock().contains(&directory);
        if offsets.len() == known && is_written { Ok(()) } else { self.write_cleaned(&offsets, directory) }
    }

    /// A partition's log lies in another directory (`alterCheckpointDir`).
    pub(super) fn move_cleaned(&self, from: usize, to: usize) {
        let offsets = self.cleaner.offsets.lock();
        self.write_cleaner_checkpoint(&offsets, to);
        self.write_cleaner_checkpoint(&offsets, from);
    }

    fn write_cleaner_checkpoint(&self, offsets: &BTreeMap<(String, i32), i64>, directory: usize) {
        if let Err(error) = self.write_cleaned(offsets, directory) {
            tracing::warn!("{} cannot be written: {error}", checkpoints::CLEANER_OFFSET);
            self.directory_failed(directory, &error);
        }
    }

    fn write_cleaned(&self, offsets: &BTreeMap<(String, i32), i64>, directory: usize) -> Result<(), StorageError> {
        if self.directories().is_offline(directory) {
            return Ok(());
        }
        let here = self.names_in(directory);
        let of_directory: Offsets = offsets
            .iter()
            .filter(|(name, _)| here.contains(*name))
            .map(|(name, offset)| (name.clone(), *offset))
            .collect();
        let dir = self.directories().path(directory);
        let written = checkpoints::write(&**self.storage(), dir, checkpoints::CLEANER_OFFSET, &of_directory);
        let mut unwritten = self.cleaner.unwritten.lock();
        match written {
            Ok(()) => unwritten.remove(&directory),
            Err(_) => unwritten.insert(directory),
        };
        written.map_err(|error| StorageError::new(dir.join(checkpoints::CLEANER_OFFSET), error))
    }

    /// Cleanings that are under way end soon; there are no more.
    pub fn stop_cleaning(&self) {
        self.cleaner.stopping.store(true, Ordering::Release);
    }

    /// A generator of one's own.
    fn fork_rng(&self) -> Rng {
        self.rng.lock().fork()
    }
}
