//! Selects logs for compaction and compacts them (`LogCleaner`, `LogCleanerManager`).
//!
//! Owner: the replica manager. [`run`] is one task on the control runtime; scans and cleanings run on the blocking
//! pool, as many cleanings at once as `log.cleaner.threads` and the memory limit allow. A partition's owner is blocked
//! only during the renames.
//!
//! Invariants
//! - A checkpoint is written only after the cleaned segments are on disk.
//! - A log has at most one cleaning at a time. An uncleanable log is skipped until the process exits. After a transient
//!   failure, all other logs are cleaned first, which may free disk space.
//! - A cleaning does not fail for lack of disk space that deleted files in its log directory still use.
//! - A log whose keys did not fit into the offset map gets further passes, whatever its dirty ratio is by then.
//! - An idle node sleeps: after a scan that found nothing, the next one follows a change, unless time alone may make
//!   something cleanable.

pub(crate) use super::cleaner_state::CleanerState;
use super::manager::{self, ReplicaManager};
use super::{Key, Replica, log_config};
use ottla_net::time;
use ottla_storage::log::cleaner::{AbortFlag, Candidate, CleanError, Cleaning};
use ottla_storage::log::{Impact, ReadError, StorageError};
use ottla_storage::log_dirs::space::may_use_margin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::task::JoinSet;

/// Longest sleep of a throttled cleaning before it checks whether it should end.
const SLEEP_MS_MAX: u64 = 100;

/// The result of a search for a log to clean.
#[derive(Debug)]
pub(super) enum Look {
    Clean(Box<Job>),
    Nothing {
        /// Whether to scan again even if nothing is written.
        again: bool,
    },
}

#[derive(Debug)]
pub(super) struct Job {
    key: Key,
    replica: Arc<Replica>,
    cleaning: Cleaning,
    /// This job's part of [`CleanerState::map_bytes`].
    map_bytes: usize,
}

impl ReplicaManager {
    /// Returns the memory of the offset maps. A map is counted once it has been built.
    pub(crate) fn compaction_bytes_used(&self) -> usize {
        self.cleaner.map_bytes.load(Ordering::Relaxed)
    }
}

/// Runs the log cleaner until the future is dropped.
pub async fn run(manager: Arc<ReplicaManager>) {
    let mut changes = manager.changes();
    let mut running: JoinSet<bool> = JoinSet::new();
    let mut configured = manager.cleaner.settings.subscribe();
    loop {
        let settings = *configured.borrow_and_update();
        // New settings end the backoff, as in Kafka, which restarts its cleaner threads.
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
                    tracing::error!(
                        "The search for logs to compact did not finish: {error}. This is harmless during shutdown. \
                         Otherwise the search is repeated after log.cleaner.backoff.ms."
                    );
                    break;
                }
            }
        }
        if running.is_empty() {
            pause().await;
            if !again || !settings.enabled {
                changes.wait().await;
            }
        } else {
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

/// Applies retention to compacted logs, and starts cleaning the dirtiest one.
pub(super) fn look(manager: &Arc<ReplicaManager>) -> Look {
    let state = &manager.cleaner;
    let mut backlog = state.backlog.lock();
    // The cleanings of `clean_all` count too, because each cleaning takes a share of the memory.
    let threads = state.settings.borrow().threads;
    if state.in_progress.lock().len() >= threads {
        return Look::Nothing { again: true };
    }
    let now_ms = manager.clock.now().mono_ms;
    let mut again = false;
    let mut next =
        if now_ms < backlog.expires_mono_ms { next_due(manager, &mut backlog.due, &mut again) } else { None };
    if next.is_none() {
        #[cfg(test)]
        {
            backlog.scans += 1;
        }
        backlog.due = scan(manager, &mut again);
        backlog.expires_mono_ms = now_ms.saturating_add(state.settings.borrow().backoff.as_millis() as u64);
        next = next_due(manager, &mut backlog.due, &mut again);
    }
    let Some((replica, candidate)) = next else { return Look::Nothing { again } };
    let bounds = state.settings.borrow().bounds;
    let seed = manager.rng.lock().fork().next_u64();
    let begun = replica.with_partition(|partition, now| partition.begin_cleaning(candidate, bounds, seed, now));
    let key = (replica.topic_id, replica.index);
    match begun {
        Ok(Some(cleaning)) => {
            state.in_progress.lock().insert(key);
            tracing::info!("Beginning cleaning of log {}-{}", replica.topic, replica.index);
            Look::Clean(Box::new(Job { key, replica, cleaning, map_bytes: 0 }))
        }
        Ok(None) => {
            state.postpone(key);
            Look::Nothing { again: true }
        }
        Err(error) => {
            state.postpone(key);
            manager.report(&replica, &error);
            Look::Nothing { again: true }
        }
    }
}

/// Takes the next log of the backlog that is still due.
fn next_due(manager: &Arc<ReplicaManager>, due: &mut Vec<Key>, again: &mut bool) -> Option<(Arc<Replica>, Candidate)> {
    std::iter::from_fn(|| due.pop()).find_map(|(topic_id, index)| {
        let replica = manager.get(topic_id, index)?;
        due_part(manager, &replica, again).map(|candidate| (replica, candidate))
    })
}

/// Returns all logs that are due, the most urgent one last.
fn scan(manager: &Arc<ReplicaManager>, again: &mut bool) -> Vec<Key> {
    let state = &manager.cleaner;
    // Forget deleted logs.
    let is_here = |(topic_id, index): &Key| manager.get(*topic_id, *index).is_some();
    state.postponed.lock().retain(|key, _| is_here(key));
    state.unfinished.lock().retain(|key, _| is_here(key));
    state.uncleanable.lock().retain(is_here);
    let mut due = Vec::new();
    for replica in manager.all() {
        let Some(candidate) = due_part(manager, &replica, again) else { continue };
        let key = (replica.topic_id, replica.index);
        due.push((state.postponed.lock().get(&key).copied().unwrap_or(0), candidate.cleanable_ratio(), key));
    }
    // The dirtiest log is the most urgent, but those with a transient failure wait for all others and then take turns.
    due.sort_by(|(a_turn, a_ratio, _), (b_turn, b_ratio, _)| b_turn.cmp(a_turn).then(a_ratio.total_cmp(b_ratio)));
    due.into_iter().map(|(.., key)| key).collect()
}

/// Applies retention to a compacted log, and returns its cleanable part if a cleaning is due. Sets `again` if time alone
/// may change the result.
fn due_part(manager: &Arc<ReplicaManager>, replica: &Arc<Replica>, again: &mut bool) -> Option<Candidate> {
    let state = &manager.cleaner;
    let settings = replica.settings();
    let key = (replica.topic_id, replica.index);
    if !settings.compact
        || manager.is_moving(key)
        || state.in_progress.lock().contains(&key)
        || state.uncleanable.lock().contains(&key)
    {
        return None;
    }
    let view = replica.view();
    // The active segment is not cleaned, nor deleted.
    if view.log.segment_count() < 2 {
        return None;
    }
    if settings.delete || view.log.segment_base_offset(view.log.log_start_offset) > view.log.first_base_offset() {
        *again |= settings.delete;
        manager.enforce_retention_of(replica);
    }
    let mut view = replica.view();
    let now_ms = manager.clock.now().wall_ms;
    let config = log_config(&settings);
    let name = (replica.topic.to_string(), replica.index);
    let checkpoint = state.offsets.lock().get(&name).map(|cleaned| cleaned.offset);
    let candidate = Candidate::of(&view.log, &config, checkpoint, now_ms).or_else(|_| {
        // The files may have been truncated or replaced. A permanent error also occurs with a fresh view.
        view = replica.view();
        Candidate::of(&view.log, &config, checkpoint, now_ms)
    });
    let candidate = match candidate {
        Ok(candidate) => candidate,
        Err(ReadError::Storage(error)) if error.impact() != Impact::Log => {
            manager.report(replica, &error);
            *again = true;
            return None;
        }
        Err(_) if view.log.is_outdated() => {
            *again = true;
            return None;
        }
        Err(error) => {
            mark_uncleanable(manager, replica, &error);
            return None;
        }
    };
    if candidate.reset_checkpoint {
        if !settings.delete {
            tracing::warn!(
                "Resetting first dirty offset of {}-{} to log start offset {} since the checkpointed offset {} is \
                     invalid. Compaction starts again from there. No action is needed.",
                replica.topic,
                replica.index,
                candidate.first_dirty_offset,
                checkpoint.unwrap_or(-1)
            );
        }
        manager.set_cleaned(replica, candidate.first_dirty_offset, None);
    }
    *again |= candidate.waits_for_time;
    let is_unfinished = candidate.cleanable_bytes > 0 && state.unfinished.lock().contains_key(&key);
    (is_unfinished || candidate.is_due(&config)).then_some(candidate)
}

fn mark_uncleanable(manager: &ReplicaManager, replica: &Replica, error: &dyn std::fmt::Display) {
    let name = manager::directory_name(replica);
    tracing::warn!(
        "Unexpected exception thrown when cleaning log {name}. Marking its partition ({name}) as uncleanable: {error}. \
         It is not compacted, and may keep growing. Fix the cause, and restart the node."
    );
    manager.cleaner.uncleanable.lock().insert((replica.topic_id, replica.index));
}

impl Job {
    /// Runs the cleaning, and returns whether it succeeded.
    pub(super) fn run(mut self, manager: &Arc<ReplicaManager>) -> bool {
        let state = &manager.cleaner;
        let started = manager.clock.now().mono_ms;
        let cleaned = self.clean(manager);
        let took_ms = manager.clock.now().mono_ms.saturating_sub(started);
        match &cleaned {
            Err(CleanError::Storage(_) | CleanError::Aborted) => state.postpone(self.key),
            _ => _ = state.postponed.lock().remove(&self.key),
        }
        match &cleaned {
            Ok(()) => {
                manager.set_cleaned(&self.replica, self.cleaning.end_offset(), Some(&self.cleaning.abort_flag()));
                state.on_pass(self.key, self.cleaning.end_offset(), self.cleaning.candidate().first_uncleanable_offset);
                self.log_stats(took_ms);
            }
            Err(CleanError::Aborted) => {}
            Err(CleanError::Storage(error)) if error.is_disk_full() => {
                let name = manager::directory_name(&self.replica);
                tracing::warn!(
                    "Failed to clean up log for {name}: {error}. Compaction needs free space for one segment, and \
                     is retried. Free disk space on that volume."
                );
            }
            Err(CleanError::Storage(error)) => manager.report(&self.replica, error),
            Err(CleanError::Sync(error)) => {
                manager.fail(&self.replica, error);
                manager.report(&self.replica, error);
            }
            Err(error @ CleanError::Uncleanable(_)) => mark_uncleanable(manager, &self.replica, error),
        }
        state.map_bytes.fetch_sub(self.map_bytes, Ordering::Relaxed);
        let key = self.key;
        // The log must learn that this cleaning has ended before the next scan.
        drop(self);
        state.in_progress.lock().remove(&key);
        cleaned.is_ok()
    }

    fn clean(&mut self, manager: &ReplicaManager) -> Result<(), CleanError> {
        let abort = self.cleaning.abort_flag();
        let mut is_flushed = false;
        let directory = manager.directories().index_of(self.replica.directory());
        let (space, log_dir) = (manager.directories().space(directory), manager.directories().path(directory));
        loop {
            let mut has_space = true;
            let mut has_removed = false;
            let mut continues = |bytes| {
                // Start a margin early, because producers keep writing while the files are removed.
                if space.measure().is_some_and(|volume| !volume.admits_copy(volume.margin_bytes)) {
                    let is_admitted = || may_use_margin(&self.replica.topic) || space.admits_compaction();
                    if !std::mem::replace(&mut has_removed, true) || !is_admitted() {
                        manager.effects.remove_now(log_dir, log_dir);
                        has_space = is_admitted();
                    }
                }
                has_space && pace(manager, &abort, bytes)
            };
            match self.cleaning.work(&mut continues) {
                Err(CleanError::Aborted) if !has_space => {
                    return Err(CleanError::Storage(StorageError::DiskFull { path: manager.path_of(&self.replica) }));
                }
                // The new files are in place, but their directory has not been synced yet.
                Err(CleanError::Sync(error))
                    if error.impact() == Impact::None && !manager.cleaner.stopping.load(Ordering::Acquire) =>
                {
                    std::thread::sleep(Duration::from_millis(SLEEP_MS_MAX));
                    continue;
                }
                other => other?,
            }
            self.count_map(&manager.cleaner);
            // Replaced segments wait for `file.delete.delay.ms` only while they leave producers as much as they take.
            let replaced_bytes = self.cleaning.stats().bytes_read;
            if space.measure().is_some_and(|volume| !volume.admits_copy(replaced_bytes)) {
                manager.effects.remove_now(log_dir, &manager.path_of(&self.replica));
            }
            let cleaning = &mut self.cleaning;
            if self.replica.with_partition(|partition, now| cleaning.advance(partition.log_mut(), now))? {
                return Ok(());
            }
            if !is_flushed {
                // The first step has synced the range to clean. Crash recovery must know that, or it would mistake the
                // offset gaps of compaction for lost records.
                is_flushed = true;
                let end = self.cleaning.candidate().first_uncleanable_offset;
                if !manager.checkpoint_recovery_point_of(&self.replica, end) {
                    return Err(CleanError::Aborted);
                }
            }
        }
    }

    fn count_map(&mut self, state: &CleanerState) {
        let before = std::mem::replace(&mut self.map_bytes, self.cleaning.map_bytes());
        // The addition wraps too, so this also subtracts.
        state.map_bytes.fetch_add(self.map_bytes.wrapping_sub(before), Ordering::Relaxed);
    }

    /// Logs the statistics in Kafka's words (`CleanerThread.recordStats`).
    fn log_stats(&self, took_ms: u64) {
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

/// Sleeps to enforce `log.cleaner.io.max.bytes.per.second`. Returns false if the cleaning must stop.
fn pace(manager: &ReplicaManager, abort: &AbortFlag, bytes: usize) -> bool {
    let state = &manager.cleaner;
    let now_ms = || manager.clock.now().mono_ms;
    let rate = state.settings.borrow().bytes_per_second;
    let until = {
        let mut throttled_until = state.throttled_until_ms.lock();
        *throttled_until = throttled_until.max(now_ms() as f64) + 1000.0 * bytes as f64 / rate.max(1.0);
        *throttled_until
    };
    loop {
        if state.stopping.load(Ordering::Acquire) || abort.is_set() {
            return false;
        }
        let left = until - now_ms() as f64;
        if left < 1.0 {
            return true;
        }
        std::thread::sleep(Duration::from_millis((left as u64).clamp(1, SLEEP_MS_MAX)));
    }
}
