//! Compaction (`LogCleaner`, `Cleaner`) keeps only the newest record of each key in the cleaned part of a log.
//!
//! A [`Candidate`] describes the cleanable part of a log, and the broker picks the dirtiest one. A [`Cleaning`] then
//! alternates between two calls. [`Cleaning::work`] reads and writes files and may take long, but blocks neither
//! appends nor reads. The log's owner calls [`Cleaning::advance`], which takes as long as a few renames.
//!
//! 1. Everything up to the first uncleanable offset is flushed: a record may be removed only if the newer one is
//!    durable.
//! 2. The keys of the dirty part go into an [`OffsetMap`], as many as fit. If there are transactions, the indexes of
//!    the aborted ones are compared with the markers; after a correction the map is rebuilt.
//! 3. Each group of segments is written into one `.cleaned` segment, which is then renamed to `.swap`. The old files
//!    become `.deleted`, and the new segment replaces them. Each of these steps is synced. Finally the new segment
//!    loses its suffix. Startup removes `.cleaned` files, and completes the replacement for `.swap` files (`load`).
//!
//! The submodules are `candidate`, `mapping` (step 2), `rewriting` (step 3), and their parts `batches`, `offset_map`,
//! `filter` and `transactions`.
//!
//! Invariants
//! - Only sealed segments below the last stable offset are touched; offsets, sequences and epochs stay as they were.
//! - A log with lost offsets is not cleaned.
//! - While a [`Cleaning`] exists, no segment is deleted; a truncation, a close or a deletion of the log aborts it.
//!
//! - Messages of magic 0 and 1 are rewritten as batches of magic 2, as in Kafka 4.
//!
//! Deliberately absent: splitting of segments whose offsets overflow.

mod batches;
mod candidate;
mod filter;
#[cfg(test)]
mod golden_tests;
mod mapping;
mod offset_map;
mod rewriting;
#[cfg(test)]
mod tests;
mod transactions;

pub use candidate::Candidate;
pub(crate) use offset_map::{BYTES_PER_ENTRY, OffsetMap};

use super::compaction_history::Source;
use super::compaction_report::History;
use super::deletion::{DeleteReason, Permit};
use super::error::{Impact, ReadError, StorageError};
use super::files::{CLEANED_SUFFIX, DELETED_SUFFIX, LogFiles, SWAP_SUFFIX, lock};
use super::flush::FlushRequest;
use super::integrity::manifest::ListedSegment;
use super::integrity::txn_index_check::{self, Correction};
use super::segment::Segment;
use super::{Log, LogConfig, LogEffect, LogSnapshot};
use filter::LastRecord;
use ottla_base::clock::Now;
use ottla_record::batch::BatchHeader;
use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, Weak};
use thiserror::Error;
use transactions::Transactions;

/// The bytes between two calls of the throttle.
const PACE_BYTES: usize = 256 << 10;

/// The size of the read buffer and of the write buffer. A larger batch is read and written at once.
const BUFFER_BYTES: usize = 256 << 10;

/// The limits of a cleaning.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct CleanerConfig {
    /// The size to which one offset map may grow: `log.cleaner.dedupe.buffer.size` per thread.
    pub dedupe_buffer_bytes: u64,
    /// `log.cleaner.io.buffer.load.factor`.
    pub load_factor: f64,
}

impl Default for CleanerConfig {
    fn default() -> CleanerConfig {
        CleanerConfig { dedupe_buffer_bytes: 128 << 20, load_factor: 0.9 }
    }
}

/// Why a cleaning ended early.
#[derive(Debug, Error)]
pub enum CleanError {
    /// The cleaning was aborted, or the log was truncated, closed or deleted meanwhile.
    #[error("aborted")]
    Aborted,
    /// A disk error. Nothing was lost; on a full disk the cleaning may be retried.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// A sync failed: the log must go offline.
    #[error(transparent)]
    Sync(StorageError),
    /// The log holds something that cannot be cleaned.
    #[error("{0}")]
    Uncleanable(String),
}

/// Classifies a failed sync. A file that could not be opened for lack of descriptors leaves the log unchanged.
fn classify_sync_error(error: StorageError) -> CleanError {
    if error.impact() == Impact::None { CleanError::Storage(error) } else { CleanError::Sync(error) }
}

impl From<ReadError> for CleanError {
    fn from(error: ReadError) -> CleanError {
        match error {
            ReadError::Storage(error) => CleanError::Storage(error),
            // The log can be cleaned once it is repaired, so it is not marked as uncleanable.
            ReadError::Lost { .. } => CleanError::Aborted,
            other => CleanError::Uncleanable(other.to_string()),
        }
    }
}

/// The compaction state that a log keeps between cleanings.
#[derive(Debug)]
pub(super) struct Compaction {
    running: Weak<Guard>,
    /// Whether cleaning is paused.
    pub is_paused: bool,
    pub history: History,
    /// Whether the manifest holds the history.
    pub is_history_stored: bool,
    pub source: Source,
}

impl Compaction {
    pub(super) fn new() -> Compaction {
        Compaction {
            running: Weak::new(),
            is_paused: false,
            history: History::default(),
            is_history_stored: false,
            source: Source::unknown(),
        }
    }

    /// Whether a cleaning exists, even one that was aborted.
    pub(super) fn is_running(&self) -> bool {
        self.running.strong_count() > 0
    }
}

/// The state that a log shares with its cleaner.
#[derive(Debug, Default)]
struct Guard {
    aborted: AtomicBool,
    /// A new segment that has not replaced the old ones yet.
    pending: Mutex<Option<Arc<Segment>>>,
}

/// Reports whether the log has aborted its cleaning. The log counts as being cleaned while one of these exists.
#[derive(Clone, Debug)]
pub struct AbortFlag(Arc<Guard>);

impl AbortFlag {
    /// Whether the cleaning must stop.
    pub fn is_set(&self) -> bool {
        self.0.aborted.load(Ordering::Acquire)
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct CleanerStats {
    /// Bytes read for the map.
    pub map_bytes_read: u64,
    /// Bytes read from the old segments.
    pub bytes_read: u64,
    /// Records read from the old segments.
    pub messages_read: u64,
    /// Bytes written to the new segments.
    pub bytes_written: u64,
    /// Records written to the new segments.
    pub messages_written: u64,
    /// Share of the map's slots that was used.
    pub buffer_utilization: f64,
}

#[derive(Debug)]
enum Stage {
    Flush(Option<FlushRequest>),
    Map,
    /// The offset map was built from wrong transaction indexes, which need these corrections.
    Correct(Vec<Correction>),
    /// The next group of segments is ready to be cleaned into a new segment.
    Write,
    /// The new segment is written and synced.
    Written(Arc<Segment>),
    /// The new segment was renamed to `.swap`; the directory still needs a sync.
    Swap(Arc<Segment>),
    /// The segment is in place; the directory still needs a sync.
    Placed(Arc<Segment>),
    Done,
}

/// One log's compaction in progress.
#[derive(Debug)]
pub struct Cleaning {
    guard: Arc<Guard>,
    files: Arc<LogFiles>,
    label: String,
    log: Arc<LogSnapshot>,
    config: LogConfig,
    candidate: Candidate,
    map: OffsetMap,
    max_entries: usize,
    groups: VecDeque<Vec<Arc<Segment>>>,
    transactions: Transactions,
    /// Whether a transactional batch was seen while the offset map was built.
    has_met_transaction: bool,
    has_compared_aborts: bool,
    last_records: BTreeMap<i64, LastRecord>,
    now_ms: i64,
    end_offset: i64,
    /// Tombstones and markers from this offset on are kept, however old they are.
    purge_limit: i64,
    /// One past the last tombstone or marker that was removed.
    purged_end: i64,
    stats: CleanerStats,
    stage: Stage,
}

impl Log {
    /// Begins to clean `candidate`. Returns `None` if cleaning is in progress or paused, or the log is offline or has
    /// lost offsets.
    pub fn begin_cleaning(
        &mut self,
        candidate: Candidate,
        config: CleanerConfig,
        seed: u64,
        now: Now,
    ) -> Result<Option<Cleaning>, StorageError> {
        self.note_findings()?;
        if self.is_offline() || !self.lost().is_empty() || self.compaction.is_paused || self.compaction.is_running() {
            return Ok(None);
        }
        self.last_batches().restore_below(candidate.first_uncleanable_offset)?;
        let flush = match candidate.first_uncleanable_offset {
            upper if upper > self.durability.recovery_point => self.flush_request(upper)?,
            _ => None,
        };
        if self.durability.recovery_point < candidate.first_uncleanable_offset && self.durability.epochs_unwritten {
            // The recovery point must pass the cleaned range, but the disk is too full for the epoch checkpoint.
            // Cleaned segments would not fit either.
            return Ok(None);
        }
        let load_factor = config.load_factor.clamp(0.01, 1.0);
        let most = config.dedupe_buffer_bytes.min(i32::MAX as u64) / BYTES_PER_ENTRY;
        let slots = usize::try_from(most).unwrap_or(usize::MAX);
        let guard = Arc::new(Guard::default());
        self.compaction.running = Arc::downgrade(&guard);
        Ok(Some(Cleaning {
            guard,
            files: self.files.clone(),
            label: self.label.clone(),
            log: self.snapshot(),
            config: self.config.clone(),
            candidate,
            max_entries: ((slots as f64 * load_factor) as usize).max(1),
            map: OffsetMap::new(slots, seed),
            groups: VecDeque::new(),
            transactions: Transactions::default(),
            has_met_transaction: false,
            has_compared_aborts: false,
            last_records: BTreeMap::new(),
            now_ms: now.wall_ms,
            end_offset: candidate.first_dirty_offset,
            purge_limit: i64::MAX,
            purged_end: 0,
            stats: CleanerStats::default(),
            stage: Stage::Flush(flush),
        }))
    }

    /// Pauses or resumes cleaning. A pause aborts a cleaning in progress (`abortAndPauseCleaning`).
    pub fn pause_cleaning(&mut self, paused: bool) {
        self.compaction.is_paused = paused;
        if paused {
            self.abort_cleaning();
        }
    }

    /// Aborts a cleaning in progress. Segments that it had not swapped in are removed before this returns.
    pub(crate) fn abort_cleaning(&mut self) {
        self.integrity.set_replacing(None);
        let Some(guard) = self.compaction.running.upgrade() else { return };
        guard.aborted.store(true, Ordering::Release);
        if let Some(segment) = lock(&guard.pending).take() {
            // The next startup removes leftover files, except that it would swap a .swap file in.
            if let Err(error) = segment.remove_files() {
                tracing::error!(
                    "Cannot delete the temporary segment of an aborted compaction of {}: {error}. If it is a .swap \
                     file, the log goes offline until it is reopened; otherwise it only takes disk space until the \
                     next compaction. Check the disk and its permissions.",
                    self.label
                );
                if segment.suffix() == SWAP_SUFFIX {
                    self.health.on_partial_change(error.passes());
                }
            }
            self.note_change(None);
        }
    }

    fn last_records(&self) -> BTreeMap<i64, LastRecord> {
        let of = |p: &super::ProducerStateEntry| LastRecord {
            last_data_offset: p.last_data_offset(),
            producer_epoch: p.producer_epoch,
        };
        self.producers().map(|p| (p.producer_id, of(p))).collect()
    }

    /// Replaces the `old` segments with `new`, and renames their files to `.deleted`.
    fn replace_segments(
        &mut self,
        new: &Arc<Segment>,
        old: &[Arc<Segment>],
        guard: &Guard,
        _: &Permit,
        now: Now,
    ) -> Result<(), CleanError> {
        let first = old.first().and_then(|o| self.segments.iter().position(|s| Arc::ptr_eq(s, o)));
        let range = first.map(|first| first..first + old.len());
        let present = range.clone().and_then(|range| self.segments.get(range));
        let same = present.is_some_and(|found| found.iter().zip(old).all(|(a, b)| Arc::ptr_eq(a, b)));
        let (Some(range), true) = (range, same) else { return Err(CleanError::Aborted) };
        // From here on the new segment may be the only copy, so no failure may remove it.
        *lock(&guard.pending) = None;
        // The positions in the tail cache refer to the old files.
        self.tail.clear();
        Arc::make_mut(&mut self.segments).splice(range, [new.clone()]);
        self.snapshot = None;
        let mut paths = Vec::new();
        let renamed = old.iter().try_for_each(|segment| -> Result<(), StorageError> {
            paths.extend(segment.rename_files(DELETED_SUFFIX)?);
            if segment.base_offset != new.base_offset {
                let marked = self.producers.mark_snapshot_deleted(&self.files, segment.base_offset);
                paths.extend(marked.map_err(|e| self.files.error("producer snapshot", e))?);
            }
            Ok(())
        });
        let renamed = renamed.and_then(|()| self.list_replacing(None));
        // After a partial replacement the state of the files is unknown. Reopening the log completes it.
        renamed.inspect_err(|error| self.health.on_partial_change(error.passes()))?;
        self.note_change(None);
        let due_mono_ms = now.mono_ms.saturating_add(self.config.file_delete_delay_ms);
        self.effects.push(LogEffect::DeleteFiles { paths, due_mono_ms });
        self.check_after_change();
        Ok(())
    }
}

impl Cleaning {
    /// Returns the offset for the cleaner checkpoint. It is valid once this cleaning is done.
    pub fn end_offset(&self) -> i64 {
        self.end_offset
    }

    /// Keeps the tombstones and transaction markers from `offset` on, because a follower has not copied them yet.
    pub fn keep_deletions_from(&mut self, offset: i64) {
        self.purge_limit = offset;
    }

    pub fn stats(&self) -> CleanerStats {
        self.stats
    }

    /// Returns the memory that the offset map has allocated.
    pub fn map_bytes(&self) -> usize {
        self.map.allocated_bytes()
    }

    pub fn candidate(&self) -> Candidate {
        self.candidate
    }

    /// Returns a flag that shows other threads whether the cleaning must stop.
    pub fn abort_flag(&self) -> AbortFlag {
        AbortFlag(self.guard.clone())
    }

    fn check(&self) -> Result<(), CleanError> {
        if self.guard.aborted.load(Ordering::Acquire) { Err(CleanError::Aborted) } else { Ok(()) }
    }

    /// Runs until the next step that needs the log's owner. `pace` receives the number of bytes read or written. It may
    /// block to throttle the cleaning, and aborts it by returning false.
    pub fn work(&mut self, pace: &mut dyn FnMut(usize) -> bool) -> Result<(), CleanError> {
        if matches!(self.stage, Stage::Placed(_)) {
            return self.work_on_stage(pace);
        }
        self.check()?;
        let result = self.work_on_stage(pace);
        if let Err(CleanError::Storage(error) | CleanError::Sync(error)) = &result
            && error.impact() == Impact::Log
        {
            // A truncation or a move aborts the cleaning and then shortens or removes its files, which is not
            // corruption.
            self.check()?;
        }
        result
    }

    fn work_on_stage(&mut self, pace: &mut dyn FnMut(usize) -> bool) -> Result<(), CleanError> {
        match &self.stage {
            Stage::Flush(None) | Stage::Correct(_) | Stage::Written(_) | Stage::Done => Ok(()),
            Stage::Flush(Some(request)) => {
                request.run().map_err(|source| classify_sync_error(StorageError::Io { path: self.files.dir(), source }))
            }
            Stage::Map => {
                self.files.remove_abandoned()?;
                self.check_old_batches(pace)?;
                self.build_map(pace)?;
                let corrections = self.compare_aborts(pace)?;
                if !corrections.is_empty() {
                    self.stage = Stage::Correct(corrections);
                    return Ok(());
                }
                self.end_offset = self.map.latest_offset() + 1;
                self.stats.buffer_utilization = self.map.utilization();
                self.group_segments()
            }
            Stage::Write => {
                let new = self.write_group(pace)?;
                self.stage = Stage::Written(new);
                Ok(())
            }
            // This step may be retried after a transient error.
            Stage::Swap(_) | Stage::Placed(_) => self.sync_dir().map_err(CleanError::Sync),
        }
    }

    /// Runs the next step that changes the log. Returns whether the cleaning is done.
    pub fn advance(&mut self, log: &mut Log, now: Now) -> Result<bool, CleanError> {
        if !matches!(self.stage, Stage::Placed(_)) {
            self.check()?;
        }
        log.check_online()?;
        self.stage = match std::mem::replace(&mut self.stage, Stage::Done) {
            Stage::Flush(request) => {
                if let Some(request) = request {
                    log.on_flushed(request.token(), now);
                }
                Stage::Map
            }
            Stage::Map => self.next_group(log),
            Stage::Correct(corrections) => {
                txn_index_check::correct_aborts(corrections, &mut log.durability.unsynced)?;
                self.map.clear();
                Stage::Map
            }
            // Nothing has been written yet.
            Stage::Write => Stage::Write,
            Stage::Written(new) => {
                let last_base = self.groups.front().and_then(|group| group.last()).unwrap_or(&new).base_offset;
                let end = log.segments.iter().map(|it| it.base_offset).find(|base| *base > last_base);
                let offsets = new.read_next_offset()?..end.unwrap_or(last_base);
                log.note_purged(self.purged_end);
                log.integrity.accept_gap(offsets.clone());
                log.list_replacing(Some(ListedSegment { base_offset: new.base_offset, size: new.size(), offsets }))?;
                if let Err(error) = new.rename_files(SWAP_SUFFIX) {
                    *lock(&self.guard.pending) = None;
                    // The next startup would swap a leftover .swap file in, and replace newer data with it.
                    match new.remove_files() {
                        Ok(()) => {}
                        Err(StorageError::Io { path, .. }) if path.to_string_lossy().ends_with(CLEANED_SUFFIX) => {}
                        Err(error) => log.health.on_partial_change(error.passes()),
                    }
                    return Err(error.into());
                }
                Stage::Swap(new)
            }
            Stage::Swap(new) => {
                let old = self.groups.pop_front().unwrap_or_default();
                let last_base = old.last().unwrap_or(&new).base_offset;
                let end = log.segments.iter().map(|it| it.base_offset).find(|base| *base > last_base);
                let permit = log.permit(new.base_offset..end.unwrap_or(last_base), DeleteReason::Compaction);
                let permit = permit.map_err(|error| CleanError::Uncleanable(error.to_string()))?;
                log.replace_segments(&new, &old, &self.guard, &permit, now)?;
                Stage::Placed(new)
            }
            Stage::Placed(new) => {
                // The new segment may have been deleted by now, and must then keep its suffix.
                if new.suffix() == SWAP_SUFFIX
                    && let Err(error) = new.rename_files("")
                {
                    log.health.on_partial_change(error.passes());
                    return Err(error.into());
                }
                if self.groups.is_empty() && self.check().is_ok() {
                    log.note_cleaned(self.end_offset);
                }
                log.note_change(None);
                self.next_group(log)
            }
            Stage::Done => Stage::Done,
        };
        Ok(matches!(self.stage, Stage::Done))
    }

    fn next_group(&mut self, log: &Log) -> Stage {
        if self.groups.is_empty() {
            return Stage::Done;
        }
        self.last_records = log.last_records();
        Stage::Write
    }

    fn sync_dir(&self) -> Result<(), StorageError> {
        self.files.sync_dir().map_err(|error| StorageError::of_sync(self.files.dir(), error))
    }
}

impl Drop for Cleaning {
    fn drop(&mut self) {
        // Remove a segment that will never be swapped in.
        if let Some(segment) = lock(&self.guard.pending).take()
            && let Err(error) = segment.remove_files()
        {
            tracing::warn!(
                "Cannot delete the temporary segment of an unfinished compaction of {}: {error}. It takes disk space \
                 until the next compaction or startup. Check the disk and its permissions.",
                self.label
            );
        }
    }
}

fn uncleanable(segment: &Segment, header: &BatchHeader, reason: &str) -> CleanError {
    let path = segment.files.path(&segment.log_name());
    CleanError::Uncleanable(format!("{}: batch at offset {}: {reason}", path.display(), header.base_offset))
}
