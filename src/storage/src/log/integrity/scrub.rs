//! The scrubber: a background pass that checks the batches that no reader asks for, and compares the indexes with them.
//!
//! The caller sets the pace. A step needs only a view of the log, and reads the disk. The log may change between steps.
//! Findings reach the log's owner through [`crate::log::Log::note_findings`].
//!
//! Deliberately absent: the offset and time indexes of the active segment, which change all the time. They are compared
//! once it is closed.

use super::checked_ranges::{Cursor, IndexEntries};
use super::segment_check::SegmentCheck;
use crate::log::LogSnapshot;
use crate::log::error::{Impact, ReadError, StorageError};
use crate::log::index::{OffsetEntry, TimeEntry};
use crate::log::reader::BatchPosition;
use crate::log::segment::{Segment, TimestampOffset};
use std::collections::VecDeque;
use std::sync::{Arc, Weak};

/// An offset index counts as incomplete if `index.interval.bytes` plus this many bytes of the segment have no entry.
/// The margin is needed because Kafka adds at most one entry per append, however large.
const UNINDEXED_BYTES_MAX: u64 = 16 << 20;
/// How often the check of a segment begins again because the log has changed. A segment that compaction rewrites faster
/// than it is checked would otherwise keep all other logs waiting. The next pass tries it again.
const RESTARTS_MAX: u32 = 3;

/// Which segments a pass reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScrubScope {
    /// Segments with bytes that this process has not written.
    Old,
    All,
}

/// A pass over one log.
#[derive(Debug)]
pub struct Scrub {
    scope: ScrubScope,
    index_interval_bytes: u64,
    /// The offset below which all segments have been checked.
    next_offset: i64,
    /// Where the log ended at the first step. A pass does not follow a log that grows.
    end_offset: Option<i64>,
    /// The indexes of aborted transactions were compared up to here.
    aborts_end: i64,
    current: Option<Progress>,
    restarts: u32,
}

/// The position of a pass within a segment.
#[derive(Debug)]
struct Progress {
    /// Weak, so that a pass keeps no deleted file open.
    segment: Weak<Segment>,
    generation: u64,
    cursor: Cursor,
    indexes: Option<IndexComparison>,
}

impl Scrub {
    pub fn new(scope: ScrubScope, index_interval_bytes: u32) -> Scrub {
        let index_interval_bytes = u64::from(index_interval_bytes);
        Scrub {
            scope,
            index_interval_bytes,
            next_offset: 0,
            end_offset: None,
            aborts_end: 0,
            current: None,
            restarts: 0,
        }
    }

    /// Checks about `bytes_max` of the log. Returns how many bytes it has read, or `None` when the pass is over. After
    /// an error the next step continues with the next segment.
    pub fn step(&mut self, log: &LogSnapshot, bytes_max: u64) -> Result<Option<u64>, ReadError> {
        let end_offset = *self.end_offset.get_or_insert(log.log_end_offset);
        if self.next_offset >= end_offset {
            return Ok(None);
        }
        let is_due = |check: &SegmentCheck<'_>| {
            let is_wanted = self.scope == ScrubScope::All || check.segment.checked().old_end() > 0;
            is_wanted && check.size > 0 && check.bound > self.next_offset
        };
        let Some(check) = log.segment_checks(self.next_offset..end_offset).find(is_due) else { return Ok(None) };
        let checked = self.check_piece(log, &check, bytes_max, end_offset);
        if self.current.is_none() || self.restarts > RESTARTS_MAX {
            (self.current, self.restarts) = (None, 0);
            // The active segment ends the pass. Its bound rises with each append, so it would be due again and again.
            self.next_offset = if check.is_closed() { check.bound } else { end_offset };
            // Close the files, because a node has more segments than it may have open files.
            if check.is_closed() { check.segment.close_files() } else { check.segment.close_log_file() }
        }
        checked.inspect_err(|error| log.examine(error)).map(Some)
    }

    /// Checks about `bytes_max` more bytes of a segment, and returns how many it read. Leaves `current` empty when the
    /// segment is done.
    fn check_piece(
        &mut self,
        log: &LogSnapshot,
        check: &SegmentCheck<'_>,
        bytes_max: u64,
        end_offset: i64,
    ) -> Result<u64, ReadError> {
        let segment = Arc::downgrade(&log.segments[check.index]);
        let is_same = |it: &Progress| it.segment.ptr_eq(&segment) && it.generation == log.generation;
        self.restarts += u32::from(self.current.as_ref().is_some_and(|it| !is_same(it)));
        let mut progress = match self.current.take().filter(is_same) {
            Some(progress) => progress,
            None => {
                let files = &check.segment.files;
                if !files.storage.exists(&files.path(&check.segment.log_name())) {
                    // Reads would not notice: an open file stays readable after it is removed.
                    files.findings.suspect_files();
                }
                let indexes = check.is_closed().then(|| IndexComparison::of(check.segment)).transpose()?;
                Progress { segment, generation: log.generation, cursor: check.start(), indexes }
            }
        };
        let start = progress.cursor;
        let walked = check.check_from(start, start.position + bytes_max.max(1), progress.indexes.is_some())?;
        progress.cursor = walked.end;
        if let Some(indexes) = &mut progress.indexes {
            let base_offset = check.segment.base_offset;
            walked.batches.iter().flatten().for_each(|it| indexes.add(base_offset, it, self.index_interval_bytes));
        }
        if !walked.transactional.is_empty() && walked.transactional.end > self.aborts_end {
            let offsets = walked.transactional.start.max(self.aborts_end)..walked.transactional.end;
            self.aborts_end = match log.check_aborts(check, offsets.clone()) {
                // Readers get the error, and a repair restores the marker.
                Err(ReadError::Lost { .. }) => offsets.end,
                checked => checked?,
            };
        }
        if walked.end.position < check.size && (check.is_closed() || walked.end.next_offset < end_offset) {
            self.current = Some(progress);
        } else if let Some(indexes) = progress.indexes {
            indexes.apply(check);
        }
        Ok(walked.end.position - start.position)
    }
}

impl LogSnapshot {
    /// Whether the log has bytes that this process has not written.
    pub fn has_old_bytes(&self) -> bool {
        self.segments.iter().any(|segment| segment.checked().old_end() > 0)
    }
}

/// Compares the offset and time indexes of a closed segment with its batches, and builds correct ones meanwhile.
/// Entries may lie elsewhere than this log would put them: Kafka adds one for each append, with the last offset of its
/// last batch.
#[derive(Debug, Default)]
struct IndexComparison {
    /// The entries that no batch has reached yet.
    offsets: VecDeque<OffsetEntry>,
    times: VecDeque<TimeEntry>,
    /// The relative offset of the index entry whose position the scan has reached. It is cleared when a batch ends at
    /// that offset.
    awaited: Option<i32>,
    indexed_position: u64,
    indexed_timestamp: Option<i64>,
    is_wrong: bool,
    /// The largest timestamp so far.
    max: Option<TimeEntry>,
    rebuilt: IndexEntries,
}

impl IndexComparison {
    fn of(segment: &Segment) -> Result<IndexComparison, StorageError> {
        match segment.with_indexes(|indexes, files| Ok((indexes.offset.all(files)?, indexes.time.all(files)?))) {
            Ok((offsets, times)) => Ok(IndexComparison {
                offsets: offsets.iter().map(OffsetEntry::decode).collect(),
                times: times.iter().map(TimeEntry::decode).collect(),
                ..IndexComparison::default()
            }),
            Err(error) if error.impact() == Impact::Log => {
                Ok(IndexComparison { is_wrong: true, ..IndexComparison::default() })
            }
            Err(error) => Err(error),
        }
    }

    fn add(&mut self, base_offset: i64, batch: &BatchPosition, interval_bytes: u64) {
        let (Ok(relative_offset), Ok(position)) =
            (i32::try_from(batch.header.last_offset() - base_offset), i32::try_from(batch.position))
        else {
            return;
        };
        if batch.header.max_timestamp > self.max.map_or(-1, |max| max.timestamp) {
            self.max = Some(TimeEntry { timestamp: batch.header.max_timestamp, relative_offset });
        }
        let last_position = self.rebuilt.offsets.last().map_or(0, |entry| entry.position);
        if u64::from(position.abs_diff(last_position)) > interval_bytes {
            self.rebuilt.offsets.push(OffsetEntry { relative_offset, position });
            self.add_max();
        }

        while let Some(entry) = self.offsets.pop_front_if(|entry| entry.position <= position) {
            self.is_wrong |= entry.position != position || self.awaited.replace(entry.relative_offset).is_some();
            self.indexed_position = batch.position;
        }
        self.awaited.take_if(|awaited| *awaited == relative_offset);
        self.is_wrong |= batch.position - self.indexed_position > interval_bytes + UNINDEXED_BYTES_MAX;
        while let Some(entry) = self.times.pop_front_if(|entry| entry.relative_offset <= relative_offset) {
            self.is_wrong |= Some(entry.timestamp) != self.max.map(|max| max.timestamp);
            // The entry must name the first batch with this timestamp, or a search by time would skip that batch.
            self.is_wrong |= self.max.is_some_and(|max| max.relative_offset != relative_offset);
            self.indexed_timestamp = Some(entry.timestamp);
        }
    }

    fn add_max(&mut self) {
        if self.rebuilt.times.last() != self.max.as_ref() {
            self.rebuilt.times.extend(self.max);
        }
    }

    /// Has wrong indexes replaced, and marks correct ones as verified. Call it after the last batch.
    fn apply(self, check: &SegmentCheck<'_>) {
        let segment = check.segment;
        let max = self.max.map(|entry| TimestampOffset::of_entry(entry, segment.base_offset));
        let mut checked = segment.checked();
        // Keep the indexes of a corrupt segment, because they also describe the lost batches.
        if !checked.corruption.is_empty() || !checked.is_current_in(check.log.generation) {
            return;
        }
        match self.correction() {
            Some(entries) => {
                checked.rebuilt = Some(Box::new(entries));
                segment.files.findings.set_pending();
            }
            None => segment.set_times_verified(max.unwrap_or(TimestampOffset::none(segment.base_offset))),
        }
    }

    /// Returns the correct entries if the indexes are wrong.
    fn correction(mut self) -> Option<IndexEntries> {
        self.add_max();
        let is_used_up = self.offsets.is_empty() && self.times.is_empty() && self.awaited.is_none();
        let is_right = !self.is_wrong && is_used_up && self.indexed_timestamp == self.max.map(|max| max.timestamp);
        (!is_right).then_some(self.rebuilt)
    }
}
