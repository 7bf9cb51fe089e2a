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
//! Invariants
//! - Only sealed segments below the last stable offset are touched; offsets, sequences and epochs stay as they were.
//! - A log with lost offsets is not cleaned.
//! - While a [`Cleaning`] exists, no segment is deleted; a truncation, a close or a deletion of the log aborts it.
//!
//! - Messages of magic 0 and 1 are rewritten as batches of magic 2, as in Kafka 4.
//!
//! Deliberately absent: splitting of segments whose offsets overflow.

mod filter;
#[cfg(test)]
mod golden_tests;
mod offset_map;
#[cfg(test)]
mod tests;
mod transactions;

pub use offset_map::{BYTES_PER_ENTRY, OffsetMap};

use super::compaction_history::Source;
use super::compaction_report::History;
use super::deletion::{DeleteReason, Permit};
use super::error::{Damage, ReadError, StorageError};
use super::files::{CLEANED_SUFFIX, DELETED_SUFFIX, LogFiles, SWAP_SUFFIX, lock};
use super::flush::FlushRequest;
use super::integrity::manifest::ListedSegment;
use super::integrity::txn_index_check::{self, Correction};
use super::reader::{BatchReader, LoadedBatch, Next};
use super::segment::{SCAN_BYTES, Segment};
use super::{Log, LogConfig, LogEffect, LogSnapshot};
use filter::{Filter, FilterError, Kept, LastRecord};
use ottla_base::clock::Now;
use ottla_base::storage::File;
use ottla_base::work_memory;
use ottla_record::batch::BatchHeader;
use std::collections::{BTreeMap, VecDeque};
use std::ops::{ControlFlow, Range};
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
    if error.damage() == Damage::None { CleanError::Storage(error) } else { CleanError::Sync(error) }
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

/// The cleanable part of a log (`LogToClean`, `LogCleanerManager.cleanableOffsets`).
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Candidate {
    /// The offset below which the log has been cleaned before.
    pub first_dirty_offset: i64,
    /// The first offset that must not be cleaned.
    pub first_uncleanable_offset: i64,
    /// Whether the checkpoint lies outside the log, and must be reset to `first_dirty_offset`.
    pub reset_checkpoint: bool,
    /// Whether a dirty segment is older than `max.compaction.lag.ms`.
    pub need_compaction_now: bool,
    /// Bytes that were cleaned before.
    pub clean_bytes: u64,
    /// Bytes that can be cleaned.
    pub cleanable_bytes: u64,
    /// Whether more of the log may become cleanable as time passes, even without appends.
    pub waits_for_time: bool,
}

impl Candidate {
    /// Computes a log's cleanable range. `checkpoint` is where its last cleaning ended.
    pub fn of(
        log: &LogSnapshot,
        config: &LogConfig,
        checkpoint: Option<i64>,
        now_ms: i64,
    ) -> Result<Candidate, ReadError> {
        let start = log.local_start_offset;
        let checkpoint = checkpoint.unwrap_or(start);
        let reset_checkpoint = checkpoint < start || checkpoint > log.log_end_offset;
        let first_dirty_offset = if reset_checkpoint { start } else { checkpoint };
        let active = log.segments.last().map_or(0, |s| s.base_offset);
        let dirty = || sealed_from(log, first_dirty_offset);
        let mut uncleanable = log.last_stable_offset.min(active);
        let lag = config.min_compaction_lag_ms.max(0);
        if lag > 0 {
            for segment in dirty() {
                if segment.ages_from_ms()? > now_ms.saturating_sub(lag) {
                    uncleanable = uncleanable.min(segment.base_offset);
                    break;
                }
            }
        }
        let uncleanable = uncleanable.max(first_dirty_offset);
        let mut need_compaction_now = false;
        if config.max_compaction_lag_ms != i64::MAX {
            let until = now_ms.saturating_sub(config.max_compaction_lag_ms.max(0));
            for segment in dirty() {
                let first = segment.scan(0, segment.size())?.next()?.map_or(-1, |batch| batch.header.max_timestamp);
                need_compaction_now |= first > 0 && first < until;
            }
        }
        let first_uncleanable_offset = sealed_from(log, uncleanable).next().map_or(active, |s| s.base_offset);
        let bytes = |segments: &[Arc<Segment>]| segments.iter().map(|s| s.size()).sum();
        let clean_bytes = bytes(between(log, -1, first_dirty_offset));
        let cleanable = between(log, first_dirty_offset.min(first_uncleanable_offset), first_uncleanable_offset);
        let cleanable_bytes = if log.lost.is_empty() { bytes(cleanable) } else { 0 };
        Ok(Candidate {
            first_dirty_offset,
            first_uncleanable_offset,
            reset_checkpoint,
            need_compaction_now,
            clean_bytes,
            cleanable_bytes,
            waits_for_time: (lag > 0 || config.max_compaction_lag_ms != i64::MAX) && dirty().next().is_some(),
        })
    }

    /// Returns how dirty the log is, from 0 to 1.
    pub fn cleanable_ratio(&self) -> f64 {
        match self.clean_bytes + self.cleanable_bytes {
            0 => 0.0,
            total => self.cleanable_bytes as f64 / total as f64,
        }
    }

    /// Whether the log needs cleaning.
    pub fn is_due(&self, config: &LogConfig) -> bool {
        (self.need_compaction_now && self.cleanable_bytes > 0)
            || self.cleanable_ratio() > config.min_cleanable_dirty_ratio
    }
}

/// Returns the segments from the one that holds `from` to the last that begins below `to` (`LogSegments.values`).
fn between(log: &LogSnapshot, from: i64, to: i64) -> &[Arc<Segment>] {
    let first = log.segments.partition_point(|s| s.base_offset <= from).saturating_sub(1);
    let end = log.segments.partition_point(|s| s.base_offset < to);
    if from >= to { &[] } else { log.segments.get(first..end).unwrap_or(&[]) }
}

/// Returns the closed segments from the one that holds `from` on (`LogSegments.nonActiveLogSegmentsFrom`).
fn sealed_from(log: &LogSnapshot, from: i64) -> impl Iterator<Item = &Arc<Segment>> {
    let active = log.segments.last().map_or(0, |s| s.base_offset);
    between(log, from, active).iter()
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
    pub fn new() -> Compaction {
        Compaction {
            running: Weak::new(),
            is_paused: false,
            history: History::default(),
            is_history_stored: false,
            source: Source::unknown(),
        }
    }

    /// Whether a cleaning exists, even one that was aborted.
    pub fn is_running(&self) -> bool {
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
    pub fn abort_cleaning(&mut self) {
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
    #[doc(hidden)]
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
            && error.damage() == Damage::Log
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

    /// Checks the batches that this process has not written or checked. A cleaned segment counts as checked, so a
    /// corrupt offset or epoch that was copied into it would go unnoticed.
    fn check_old_batches(&self, pace: &mut dyn FnMut(usize) -> bool) -> Result<(), CleanError> {
        let offsets = self.log.local_start_offset..self.candidate.first_uncleanable_offset;
        self.log.check_segments(offsets, |bytes| if pace(bytes) { self.check() } else { Err(CleanError::Aborted) })
    }

    /// Fills the offset map from the dirty segments (`buildOffsetMap`).
    fn build_map(&mut self, pace: &mut dyn FnMut(usize) -> bool) -> Result<(), CleanError> {
        let start = self.candidate.first_dirty_offset;
        let end = self.candidate.first_uncleanable_offset;
        let log = self.log.clone();
        let dirty = between(&log, start, end);
        let mut transactions = Transactions::default();
        transactions.add_aborted(log.indexed_aborts(start, end)?);
        for (index, segment) in dirty.iter().enumerate() {
            let next = dirty.get(index + 1).map_or(end, |s| s.base_offset);
            if self.map_segment(segment, start, &mut transactions, pace)? {
                break;
            }
            // Advance past any offset gap at the end of the segment.
            self.map.update_latest_offset(next - 1);
        }
        Ok(())
    }

    /// Returns corrections for the transaction index entries that this cleaning relies on. A missing entry would let an
    /// aborted record replace a committed one; a wrong one would remove committed records.
    fn compare_aborts(&mut self, pace: &mut dyn FnMut(usize) -> bool) -> Result<Vec<Correction>, CleanError> {
        let start = self.candidate.first_dirty_offset;
        let end = self.candidate.first_uncleanable_offset;
        let indexed = self.log.indexed_aborts(0, end)?;
        if std::mem::replace(&mut self.has_compared_aborts, true) || (indexed.is_empty() && !self.has_met_transaction) {
            return Ok(Vec::new());
        }
        let from = indexed.iter().map(|txn| txn.first_offset).fold(start, i64::min);
        let until = indexed.iter().map(|txn| txn.last_offset.saturating_add(1)).fold(end, i64::max);
        let first = self.log.segments.partition_point(|s| s.base_offset <= from).saturating_sub(1);
        let mut since_pace = 0;
        txn_index_check::compare(&self.log, (first, 0), until, |batch_bytes| {
            since_pace += batch_bytes.min(SCAN_BYTES);
            if since_pace >= PACE_BYTES && !pace(std::mem::take(&mut since_pace)) {
                return Err(CleanError::Aborted);
            }
            self.check()
        })
        .map(|compared| compared.corrections)
    }

    /// Puts a segment's keys into the map. Returns whether the map is full.
    fn map_segment(
        &mut self,
        segment: &Segment,
        start: i64,
        transactions: &mut Transactions,
        pace: &mut dyn FnMut(usize) -> bool,
    ) -> Result<bool, CleanError> {
        let mut batches = Batches::open(&self.log, segment, start, self.guard.clone())?;
        while let Some((header, batch)) = batches.next(pace)? {
            self.stats.map_bytes_read += batch.len() as u64;
            self.has_met_transaction |= header.is_transactional();
            let corrupt = |error: FilterError| uncleanable(segment, &header, &error.to_string());
            let upgraded = filter::upgraded(&header, batch).map_err(corrupt)?;
            let (header, batch) =
                upgraded.as_ref().map_or((header, batch), |(header, batch, _)| (*header, batch.as_ref()));
            if header.is_control() {
                let marker = filter::marker(&header, batch).map_err(corrupt)?;
                transactions.on_control_batch(header.producer_id, header.last_offset(), marker);
            } else if !transactions.on_batch(header.producer_id, header.last_offset(), header.is_transactional()) {
                let mapped = filter::walk(&header, batch, |record| {
                    let (record, key) = self.map.hash_key(record)?;
                    let offset = header.record_offset(record.offset_delta);
                    let key = key.filter(|_| offset >= start);
                    let is_full =
                        key.is_some_and(|key| self.map.len() >= self.max_entries || !self.map.put_hash(key, offset));
                    Ok(if is_full { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
                });
                if mapped.map_err(corrupt)?.is_break() {
                    return Ok(true);
                }
            }
            if header.last_offset() >= start {
                self.map.update_latest_offset(header.last_offset());
            }
        }
        Ok(false)
    }

    /// Groups consecutive segments so that each group fits into one new segment (`groupSegmentsBySize`).
    fn group_segments(&mut self) -> Result<(), CleanError> {
        let log = self.log.clone();
        let segments = between(&log, 0, self.end_offset);
        let index_limit = u64::from(self.config.segment_index_bytes);
        let mut sizes = Vec::with_capacity(segments.len());
        for segment in segments {
            let (index, time) = segment.with_indexes(|indexes, _| {
                Ok((u64::from(indexes.offset.entries()) * 8, u64::from(indexes.time.entries()) * 12))
            })?;
            sizes.push([segment.size(), index, time]);
        }
        let mut group: Vec<Arc<Segment>> = Vec::new();
        let mut total = [0u64; 3];
        for (i, (segment, size)) in segments.iter().zip(&sizes).enumerate() {
            let sum = [total[0] + size[0], total[1] + size[1], total[2] + size[2]];
            let next = segments.get(i + 1).map_or(self.candidate.first_uncleanable_offset, |s| s.base_offset);
            let in_range = |first: &Arc<Segment>| next - 1 - first.base_offset <= i64::from(i32::MAX);
            let fits = sum[0] <= u64::from(self.config.segment_bytes)
                && sum[1] <= index_limit
                && sum[2] <= index_limit
                && group.first().is_none_or(|first| size[0] == 0 || in_range(first));
            if !fits && !group.is_empty() {
                self.groups.push_back(std::mem::take(&mut group));
                total = *size;
            } else {
                total = sum;
            }
            group.push(segment.clone());
        }
        if !group.is_empty() {
            self.groups.push_back(group);
        }
        Ok(())
    }

    /// Writes and syncs the new segment for the next group (`cleanSegments`, without the swap).
    fn write_group(&mut self, pace: &mut dyn FnMut(usize) -> bool) -> Result<Arc<Segment>, CleanError> {
        let group = self.groups.front().cloned().unwrap_or_default();
        let Some(first) = group.first() else { return Err(CleanError::Aborted) };
        let new = Arc::new(Segment::create_cleaned(self.files.clone(), first.base_offset)?);
        *lock(&self.guard.pending) = Some(new.clone());
        let written = self.write_segment(&new, &group, pace);
        if written.is_err() {
            // An abort may have removed the files, but some may have been created since. Startup would read a leftover
            // `.cleaned` file as an unfinished replacement, and drop `.swap` files whose old segments are already
            // deleted.
            *lock(&self.guard.pending) = Some(new.clone());
        }
        written.map(|()| new)
    }

    fn write_segment(
        &mut self,
        new: &Arc<Segment>,
        group: &[Arc<Segment>],
        pace: &mut dyn FnMut(usize) -> bool,
    ) -> Result<(), CleanError> {
        let mut writer = Writer::new(new.clone(), u64::from(self.config.index_interval_bytes))?;
        for (i, segment) in group.iter().enumerate() {
            let upper = match group.get(i + 1) {
                Some(next) => next.base_offset,
                None => segment.read_next_offset()?,
            };
            self.transactions.add_aborted(self.log.indexed_aborts(segment.base_offset, upper)?);
            tracing::debug!("{}: cleaning segment {} into {}", self.label, segment.base_offset, new.base_offset);
            self.clean_into(segment, &mut writer, pace)?;
        }
        writer.flush()?;
        if writer.unpaced > 0 && !pace(writer.unpaced) {
            return Err(CleanError::Aborted);
        }
        for txn in std::mem::take(&mut self.transactions.retained) {
            new.with_indexes(|indexes, files| indexes.txn.append(files, txn))?;
        }
        new.with_indexes(|indexes, files| indexes.seal(files, new.base_offset))?;
        let written = group.last().map(|s| s.written()).unwrap_or_default();
        new.set_written(written);
        new.sync().and_then(|()| self.sync_dir()).map_err(classify_sync_error)?;
        // Retention uses this time for records without timestamps. A failure is cosmetic.
        let _ = writer.file.set_modified_ms(written.wall_ms);
        new.close_files();
        new.unpin_files();
        self.check()
    }

    /// Copies the records of `segment` that survive compaction to `writer` (`cleanInto`).
    fn clean_into(
        &mut self,
        segment: &Segment,
        writer: &mut Writer,
        pace: &mut dyn FnMut(usize) -> bool,
    ) -> Result<(), CleanError> {
        let filter = Filter {
            map: &self.map,
            last_records: &self.last_records,
            high_watermark: self.log.high_watermark,
            now_ms: self.now_ms,
            purge_limit: self.purge_limit,
            delete_retention_ms: self.config.delete_retention_ms,
        };
        let mut batches = Batches::open(&self.log, segment, segment.base_offset, self.guard.clone())?;
        while let Some((header, batch)) = batches.next(pace)? {
            self.stats.bytes_read += batch.len() as u64;
            let corrupt = |error: FilterError| uncleanable(segment, &header, &error.to_string());
            let upgraded = filter::upgraded(&header, batch).map_err(corrupt)?;
            let (header, batch) =
                upgraded.as_ref().map_or((header, batch), |(header, batch, _)| (*header, batch.as_ref()));
            self.stats.messages_read += u64::try_from(header.record_count).unwrap_or(0);
            let written = match filter.apply(&header, batch, &mut self.transactions).map_err(corrupt)? {
                Kept::Nothing => 0,
                Kept::Unchanged(bytes) => {
                    writer.append(&header, bytes)?;
                    header.record_count
                }
                Kept::Part(bytes, _memory) => {
                    let header = BatchHeader::parse(&bytes).map_err(|error| corrupt(error.into()))?;
                    writer.append(&header, &bytes)?;
                    header.record_count
                }
            };
            if written < header.record_count && filter.may_purge(&header) {
                self.purged_end = header.next_offset();
            }
            self.stats.messages_written += u64::try_from(written).unwrap_or(0);
            // The throttle may sleep, so it must wait until the memory of this batch is free for other jobs.
            batches.since_pace += std::mem::take(&mut writer.unpaced);
        }
        self.stats.bytes_written = self.stats.bytes_written.saturating_add(writer.take_counted());
        Ok(())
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

/// Reads the batches of a segment and verifies their CRCs.
struct Batches<'a> {
    log: &'a LogSnapshot,
    segment: &'a Segment,
    reader: BatchReader,
    /// The current batch, if it is too large for the reader's buffer.
    large: Option<LoadedBatch>,
    guard: Arc<Guard>,
    since_pace: usize,
    /// The offsets that the next batch can have.
    possible: Range<i64>,
    /// The leader epoch of the batch before.
    epoch: i32,
}

impl<'a> Batches<'a> {
    /// Starts at the batch that contains `start`, or at the next one.
    fn open(
        log: &'a LogSnapshot,
        segment: &'a Segment,
        start: i64,
        guard: Arc<Guard>,
    ) -> Result<Batches<'a>, CleanError> {
        let size = segment.size();
        let position = match start {
            start if start <= segment.base_offset => 0,
            start => segment.locate(start, size)?.map_or(size, |batch| batch.position),
        };
        let file = segment.log_file().map_err(|e| segment.error(e))?;
        let next_base = log.segments.get(log.segments.partition_point(|it| it.base_offset <= segment.base_offset));
        let next_base = next_base.map(|next| next.base_offset);
        let mut reader = BatchReader::from(file, size, position);
        reader.set_read_size(BUFFER_BYTES);
        Ok(Batches {
            log,
            segment,
            reader,
            large: None,
            guard,
            since_pace: 0,
            possible: segment.base_offset..next_base.unwrap_or(log.log_end_offset),
            epoch: -1,
        })
    }

    fn next(&mut self, pace: &mut dyn FnMut(usize) -> bool) -> Result<Option<(BatchHeader, &[u8])>, CleanError> {
        self.reader.accept();
        self.large = None;
        if self.since_pace >= PACE_BYTES || self.reader.is_at_end() {
            if self.guard.aborted.load(Ordering::Acquire) || !pace(self.since_pace) {
                return Err(CleanError::Aborted);
            }
            self.since_pace = 0;
        }
        match self.reader.next().map_err(|e| self.segment.error(e))? {
            Next::End => Ok(None),
            Next::Bad(reason) => Err(self.examine(reason)?.into()),
            Next::Batch(found) => {
                // Once the neighbouring batches are removed, a corrupt offset or leader epoch would look valid.
                let header = &found.header;
                let is_in_place =
                    header.base_offset >= self.possible.start && header.next_offset() <= self.possible.end;
                if !is_in_place || (0..self.epoch).contains(&header.partition_leader_epoch) {
                    let error = self.examine(format!("offset {}", header.base_offset))?;
                    // Corruption below the log start offset is not a loss, but copying it could bring a deleted record
                    // back.
                    if !self.segment.checked().corruption.is_empty() {
                        return Err(error.into());
                    }
                }
                self.possible.start = header.next_offset();
                self.epoch = header.partition_leader_epoch;
                self.since_pace += found.header.size_in_bytes();
                if let Some(batch) = self.reader.small_batch() {
                    return Ok(Some((found.header, batch)));
                }
                let loaded = work_memory::in_background(|| self.reader.load(&found));
                let loaded = loaded.map_err(|denied| uncleanable(self.segment, header, &denied.to_string()))?;
                match loaded.map_err(|e| self.segment.error(e))? {
                    Ok(batch) => Ok(Some((found.header, &self.large.insert(batch).bytes))),
                    Err(error) => Err(self.examine(error.to_string())?.into()),
                }
            }
        }
    }

    /// Looks for corruption at the current batch, and fails if offsets are lost. Otherwise returns an error with
    /// `reason`.
    fn examine(&self, reason: String) -> Result<ReadError, ReadError> {
        let error = self.segment.corrupt(self.reader.position(), reason);
        self.log.examine(&error);
        self.log.fail_if_lost(self.log.local_start_offset..self.log.log_end_offset).map(|()| error)
    }
}

/// Appends to a `.cleaned` segment.
struct Writer {
    segment: Arc<Segment>,
    file: Arc<dyn File>,
    interval: u64,
    since_index_entry: u64,
    buffer: Vec<u8>,
    size: u64,
    counted: u64,
    /// The bytes written that the throttle has not seen yet.
    unpaced: usize,
}

impl Writer {
    fn new(segment: Arc<Segment>, interval: u64) -> Result<Writer, StorageError> {
        let file = segment.log_file().map_err(|e| segment.error(e))?;
        Ok(Writer {
            segment,
            file,
            interval,
            since_index_entry: 0,
            buffer: Vec::new(),
            size: 0,
            counted: 0,
            unpaced: 0,
        })
    }

    fn append(&mut self, header: &BatchHeader, bytes: &[u8]) -> Result<(), CleanError> {
        let base = self.segment.base_offset;
        let position = self.size;
        if !self.segment.can_hold(header.last_offset()) {
            return Err(uncleanable(&self.segment, header, "too far from the segment's start"));
        }
        let entry = self.since_index_entry > self.interval;
        self.segment.with_indexes(|indexes, files| {
            indexes.observe(files, base, header)?;
            if entry { indexes.add(files, base, header.last_offset(), position) } else { Ok(()) }
        })?;
        if entry {
            self.since_index_entry = 0;
        }
        self.since_index_entry += bytes.len() as u64;
        if self.buffer.len() + bytes.len() > BUFFER_BYTES {
            self.flush()?;
        }
        self.size += bytes.len() as u64;
        if bytes.len() > BUFFER_BYTES {
            self.unpaced += bytes.len();
            return self.write_end(bytes);
        }
        self.buffer.extend_from_slice(bytes);
        Ok(())
    }

    fn flush(&mut self) -> Result<(), CleanError> {
        if !self.buffer.is_empty() {
            self.write_end(&self.buffer)?;
            self.unpaced += self.buffer.len();
            self.buffer.clear();
        }
        Ok(())
    }

    /// Writes the last bytes of the segment, which `size` already includes.
    fn write_end(&self, bytes: &[u8]) -> Result<(), CleanError> {
        self.file.write_all_at(bytes, self.size - bytes.len() as u64).map_err(|e| self.segment.error(e))?;
        self.segment.set_size(self.size);
        Ok(())
    }

    /// Returns the number of bytes appended since the last call.
    fn take_counted(&mut self) -> u64 {
        let new = self.size - self.counted;
        self.counted = self.size;
        new
    }
}
