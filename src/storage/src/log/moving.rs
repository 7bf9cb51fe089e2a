//! Moves a log to another log directory (`ReplicaAlterLogDirsThread`, KIP-113). The batches are copied to a *future*
//! log there while the current log still accepts writes. The future log replaces it once it has caught up.
//!
//! Owner: the task that carries out the move. [`FutureLog::copy`] and [`FutureLog::flush`] need a view of the current
//! log only and may take long; [`FutureLog::take_over`] is called with the current log by its owner and takes the time
//! of a small copy, its sync and two renames.
//!
//! Invariants
//! - The future log holds batches of the current one, with their offsets, in their order, and nothing else. The current
//!   one may have lost some since, in a power cut or in a truncation to follow another leader. So [`FutureLog::align`]
//!   truncates the future log before anything is copied.
//! - The future log inherits the current one's compaction history, so it must not have records that compaction has
//!   removed there. The caller pauses compaction during a move. The copy of a compacted log starts over whenever that
//!   pause may have been broken: when the future log is reopened, or the current one takes another replica's batches in
//!   place of its own.
//! - When the future log becomes the live one, everything in it is synced.
//! - One of the two logs is always complete. Both are live for a moment, during which the older one holds [`REPLACED`].
//!   After a crash at that point, startup removes the older one (`log_dirs::settle_replaced`), whereas Kafka fails to
//!   start.
//! - An exchange that fails is rolled back. It is unknown how much of that is durable, so the older one holds [`KEPT`]
//!   from then on.
//!
//! Deliberately absent: the copying of indexes and snapshots, which are rebuilt. Only a log that begins in remote
//! storage takes the producer snapshot at its local start along.

use super::error::{LogError, ReadError, StorageError};
use super::files::{LogFiles, remove_if_exists};
use super::{CompactionReport, EpochCache, Log, LogEffect, LogSnapshot};
use crate::log::AppendError;
use ottla_base::clock::Now;
use ottla_disk::{File, OpenMode, Storage};
use std::io;
use std::path::Path;
use std::sync::{Arc, Weak};
use thiserror::Error;

/// Bytes that are copied at once, unless one batch is larger (`replica.fetch.max.bytes`).
pub const CHUNK_BYTES: u32 = 1 << 20;

/// The name of a marker file in a partition's directory. If another log directory also has a live copy of the
/// partition, that copy has replaced the marked one. Kafka ignores files that it does not know.
pub const REPLACED: &str = ".ottla-replaced";
/// The opposite marker: a move of this log was rolled back. It is never removed, so a live copy in another log
/// directory is either that move's unused copy or a later log.
pub const KEPT: &str = ".ottla-kept";

/// Why a move cannot continue.
#[derive(Debug, Error)]
pub enum MoveError {
    /// The current log could not be read.
    #[error("the current log cannot be read: {0}")]
    Source(ReadError),
    /// The future log's disk has failed. If it is only full, nothing was changed and the move may resume later.
    #[error(transparent)]
    Target(#[from] StorageError),
    /// The current log's batches cannot be appended to another log.
    #[error("{0}")]
    Rejected(String),
}

impl From<LogError> for MoveError {
    fn from(error: LogError) -> MoveError {
        match error {
            LogError::Storage(error) => MoveError::Target(error),
            other => MoveError::Rejected(other.to_string()),
        }
    }
}

impl From<AppendError> for MoveError {
    fn from(error: AppendError) -> MoveError {
        match error {
            AppendError::Storage(error) => MoveError::Target(error),
            other => MoveError::Rejected(other.to_string()),
        }
    }
}

/// The copy of a log in the directory that it moves to.
#[derive(Debug)]
pub struct FutureLog {
    log: Log,
    /// `None` until the first alignment, because nothing records what a reopened log was copied from.
    source: Option<Source>,
}

/// The state of the current log when it was last copied from.
#[derive(Debug)]
struct Source {
    /// Identifies the instance of the log. A repair creates a new one.
    files: Weak<LogFiles>,
    generation: u64,
    compaction: CompactionReport,
}

impl Source {
    fn of(current: &LogSnapshot) -> Option<Source> {
        let files = Arc::downgrade(&current.segments.first()?.files);
        Some(Source { files, generation: current.generation, compaction: current.compaction })
    }

    /// Whether the batches that `later` has kept are the same as before. A truncated follower may have fetched the same
    /// offsets again, from a leader that has compacted them.
    fn is_continued_by(&self, later: &Source) -> bool {
        self.files.ptr_eq(&later.files) && (self.generation == later.generation || self.compaction == later.compaction)
    }
}

impl FutureLog {
    /// Wraps the log in the `-future` directory. Nothing else may use that log.
    pub fn new(log: Log) -> FutureLog {
        FutureLog { log, source: None }
    }

    pub fn log(&self) -> &Log {
        &self.log
    }

    /// Returns the log, so that the caller can close, rename or configure it.
    pub fn log_mut(&mut self) -> &mut Log {
        &mut self.log
    }

    /// Truncates the future log where it diverges from the current log, or empties it if it may be stale.
    pub fn align(&mut self, current: &LogSnapshot, now: Now) -> Result<(), MoveError> {
        let source = Source::of(current);
        let is_continued = self.source.as_ref().zip(source.as_ref()).is_some_and(|(a, b)| a.is_continued_by(b));
        let CompactionReport { purged_end, cleaned_end, .. } = current.compaction;
        // Removed tombstones are not the only danger. The cleaner does not apply a tombstone a second time, so one that
        // is still there would expire without deleting the copied value.
        let was_compacted = self.log.config.compact || purged_end > 0 || cleaned_end > 0;
        if was_compacted && !is_continued && self.log.log_end_offset > self.log.log_start_offset {
            self.start_over(now)?;
        }
        self.source = source;
        let from = self.log.log_start_offset.max(current.log_start_offset);
        let ends = (self.log.log_end_offset, current.log_end_offset);
        let agreed = agreed_end(&self.log.epochs, &current.epochs, from, ends.0.min(ends.1));
        if agreed < ends.0 {
            self.log.truncate_to(agreed, now)?;
            self.log.sync_truncation()?;
        }
        Ok(())
    }

    fn start_over(&mut self, now: Now) -> Result<(), MoveError> {
        tracing::info!(
            "The copy in {} starts over, because compaction may have removed some of its records from the current log",
            self.log.dir().display()
        );
        self.log.truncate_fully_and_start_at(self.log.log_start_offset, None, now)?;
        // Nothing reads these files, and a delayed removal would miss them once the directory is renamed.
        for effect in self.log.take_effects() {
            let LogEffect::DeleteFiles { paths, .. } = effect else { continue };
            for path in paths {
                remove_if_exists(&*self.log.files.storage, &path).map_err(|error| StorageError::new(&path, error))?;
            }
        }
        Ok(())
    }

    /// Copies the next chunk, and advances the log start offset. Returns the number of bytes, which is 0 at the end of
    /// this view.
    pub fn copy(&mut self, current: &LogSnapshot, now: Now) -> Result<u64, MoveError> {
        self.align(current, now)?;
        let start = current.log_start_offset;
        let local_start = current.local_start_offset;
        if start < local_start && (self.log.log_end_offset < local_start || self.log.log_start_offset > start) {
            // Copy the producer state, because a transaction that began in remote storage may be aborted in the copied
            // batches.
            let producers = current.producers_at(local_start).map_err(MoveError::Source)?;
            self.log.start_after_remote(start..local_start, (*current.epochs).clone(), &producers, now)?;
        } else if self.log.log_end_offset < current.log_start_offset {
            self.log.truncate_fully_and_start_at(current.log_start_offset, None, now)?;
        }
        let copied = self.copy_batches(current, now)?;
        self.take_epochs(current);
        self.log.set_high_watermark(current.high_watermark);
        if self.log.log_start_offset < current.log_start_offset && self.log.high_watermark >= current.log_start_offset {
            self.log.increment_log_start_offset(current.log_start_offset)?;
            self.log.delete_old_segments(now)?;
        }
        // No checkpoint lists a future log, and startup may promote it if the current log is lost.
        if let Some(prefix) = current.deleted_prefix {
            self.log.record_deleted_prefix(prefix);
        }
        Ok(copied)
    }

    fn copy_batches(&mut self, current: &LogSnapshot, now: Now) -> Result<u64, MoveError> {
        let at = self.log.log_end_offset;
        if at >= current.log_end_offset {
            return Ok(0);
        }
        let limit = self.log.config.segment_bytes;
        let plan = current.read(at, CHUNK_BYTES.min(limit), current.log_end_offset, true).map_err(MoveError::Source)?;
        let bytes = plan.read_all().map_err(|e| MoveError::Source(ReadError::Storage(e)))?;
        if bytes.is_empty() {
            // Compaction has left nothing up to the end.
            self.log.roll(Some(current.log_end_offset), now)?;
            self.log.log_end_offset = current.log_end_offset;
            self.log.snapshot = None;
            return Ok(0);
        }
        if plan.base_offset < at {
            // The log's start lies within a batch.
            if self.log.segments.iter().any(|s| s.size() > 0) {
                return Err(MoveError::Rejected(format!("{}: offset {at} lies within a batch", self.log.label)));
            }
            self.log.truncate_fully_and_start_at(plan.base_offset, Some(current.log_start_offset), now)?;
        }
        // `segment.bytes` may have been lowered below the size of existing batches.
        let size = u32::try_from(bytes.len()).unwrap_or(u32::MAX);
        self.log.config.segment_bytes = limit.max(size);
        let appended = self.log.append_as_follower(&bytes, i32::MAX, now);
        self.log.config.segment_bytes = limit;
        appended?;
        Ok(bytes.len() as u64)
    }

    /// Copies the current log's epochs. Where compaction has removed an epoch's first batches, the rest do not show
    /// where it began, and the next comparison would see a divergence. The view's epochs also reveal data that was
    /// truncated while it was read.
    fn take_epochs(&mut self, current: &LogSnapshot) {
        let mut epochs = current.epochs.clone();
        if epochs.latest().is_some_and(|latest| latest.start_offset >= self.log.log_end_offset) {
            Arc::make_mut(&mut epochs).truncate_from_end(self.log.log_end_offset);
        }
        if epochs != self.log.epochs {
            self.log.epochs = epochs;
            self.log.durability.epochs_unwritten = true;
            self.log.snapshot = None;
        }
    }

    /// Syncs the future log. An error belongs to the target directory, and a sync is not retried.
    pub fn flush(&mut self, now: Now) -> Result<(), StorageError> {
        if let Some(request) = self.log.flush_request(self.log.log_end_offset)? {
            // Even a full disk counts as an I/O error here: the kernel has dropped what it could not write.
            request.run().map_err(|source| StorageError::Io { path: self.log.dir(), source })?;
            self.log.on_flushed(request.token(), now);
        }
        Ok(())
    }

    /// Takes the log's effects, without the flushes: nothing waits for syncs of this log.
    pub fn take_effects(&mut self) -> Vec<LogEffect> {
        let mut effects = self.log.take_effects();
        effects.retain(|effect| !matches!(effect, LogEffect::Flush(_)));
        effects
    }

    /// Replaces `current`: copies the remaining batches, renames the future log to `live`, and renames the old log to
    /// `gone`. Afterwards `current` is the new log, and `self` holds the old one.
    ///
    /// Returns false, without renaming anything, if the log start offset differs from `checkpointed_start`. The caller
    /// must first write that offset to the target directory's checkpoint, and call [`announce`] for the directory of
    /// `current`.
    pub fn take_over(
        &mut self,
        current: &mut Log,
        checkpointed_start: i64,
        (live, gone): (&str, &str),
        now: Now,
    ) -> Result<bool, MoveError> {
        current.check_online().map_err(|e| MoveError::Source(ReadError::Storage(e)))?;
        if self.log.log_start_offset > current.log_start_offset {
            // A crash has undone a deletion of records in the current log, but not in the future log.
            let raised = current.increment_log_start_offset(self.log.log_start_offset);
            raised.map_err(|error| match error {
                LogError::Storage(error) => MoveError::Source(ReadError::Storage(error)),
                other => MoveError::Rejected(other.to_string()),
            })?;
        }
        let view = current.snapshot();
        while self.copy(&view, now)? > 0 {}
        let same = (self.log.log_start_offset, self.log.log_end_offset) == (view.log_start_offset, view.log_end_offset);
        if !same || view.log_start_offset != checkpointed_start {
            return Ok(false);
        }
        self.log.copy_history_of(current);
        if let Some(isr_membership) = current.integrity.isr_membership() {
            self.log.note_isr_membership(isr_membership);
        }
        self.flush(now)?;
        // Open both directories before any rename, so that a lack of file descriptors cannot prevent syncing the
        // renames or their rollback.
        let target = open_dir(&self.log, self.log.dir().parent())?;
        let source = open_dir(current, Some(&current.dir())).map_err(|e| MoveError::Source(ReadError::Storage(e)))?;
        if let Err(error) = self.become_live(live, &*target) {
            stay_current(current, &*source);
            return Err(error.into());
        }
        if let Err(error) = current.rename_dir(gone) {
            tracing::error!(
                "Cannot rename the old log of {} after its move to another log directory: {error}. The move is \
                 complete, and the old log is removed later. Check the disk that it was on.",
                current.label
            );
            current.detach_segments();
        }
        self.exchange(current);
        Ok(true)
    }

    /// Renames the log and syncs the new name: after a crash both logs may be live, but never neither. After an error
    /// the log has its old name again, unless that rename fails too.
    fn become_live(&mut self, live: &str, parent: &dyn File) -> Result<(), StorageError> {
        let future = self.log.dir();
        self.log.rename_dir_unsynced(live)?;
        parent.sync().map_err(|source| {
            if let Some(name) = future.file_name().and_then(|name| name.to_str())
                && let Err(error) = self.log.rename_dir_unsynced(name)
            {
                tracing::error!(
                    "Cannot rename {} back after a failed move between log directories: {error}. The original log \
                     stays the current one, and the next startup sets this copy aside. Check the target disk.",
                    self.log.dir().display()
                );
            }
            StorageError::Io { path: future.clone(), source }
        })
    }

    fn exchange(&mut self, current: &mut Log) {
        current.abort_cleaning();
        let new = &mut self.log;
        // Copy the epoch cache, because no batch shows the epoch of a leader that wrote nothing.
        new.durability.epochs_unwritten |= new.epochs != current.epochs;
        new.epochs = current.epochs.clone();
        // The batches show neither pending verifications, nor the producers whose records have been deleted.
        new.producers
            .take_over(&mut current.producers, new.segments.last().map(|last| (last.base_offset, last.size())));
        new.config = current.config.clone();
        new.cache = current.cache.clone();
        new.is_replica = current.is_replica;
        // A flush of the old log must not count for the new one.
        new.generation = new.generation.max(current.generation) + 1;
        new.durability.first_generation = new.generation;
        new.set_high_watermark(current.high_watermark);
        new.snapshot = None;
        new.check_after_change();
        std::mem::swap(new, current);
        self.log.effects.clear();
        self.log.retire_segments();
        self.log.health.is_offline = true;
    }
}

fn open_dir(log: &Log, dir: Option<&Path>) -> Result<Arc<dyn File>, StorageError> {
    let dir = dir.unwrap_or(Path::new("/"));
    log.files.storage.open(dir, OpenMode::Read).map_err(|source| StorageError::new(dir, source))
}

/// Marks the current log as still in use, so that no later startup treats it as replaced.
fn stay_current(current: &mut Log, dir: &dyn File) {
    let path = current.dir();
    let renamed = current.files.storage.rename(&path.join(REPLACED), &path.join(KEPT));
    if let Err(error) = renamed.and_then(|()| dir.sync()) {
        tracing::error!(
            "Cannot mark {} as the current log after a failed move between log directories: {error}. The log goes \
             offline. Check both disks, and restart the node.",
            path.display()
        );
        current.health.is_offline = true;
    }
}

/// Creates the [`REPLACED`] marker in the directory of a log that is about to be replaced.
pub fn announce(storage: &dyn Storage, dir: &Path) -> io::Result<()> {
    storage.open(&dir.join(REPLACED), OpenMode::Create)?.sync()?;
    storage.sync_dir(dir)
}

/// Removes the [`REPLACED`] marker.
pub fn retract(storage: &dyn Storage, dir: &Path) -> io::Result<()> {
    match storage.remove_file(&dir.join(REPLACED)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        other => other,
    }
}

/// Returns the offset at which two logs diverge, given that both cover `from..end`. An offset with the same leader
/// epoch in both logs has the same record in both.
fn agreed_end(a: &EpochCache, b: &EpochCache, from: i64, end: i64) -> i64 {
    let starts = a.entries().iter().chain(b.entries()).map(|e| e.start_offset).chain([from]);
    let differ = |offset: &i64| a.epoch_for_offset(*offset) != b.epoch_for_offset(*offset);
    starts.filter(|start| (from..end).contains(start)).filter(differ).min().unwrap_or(end)
}
