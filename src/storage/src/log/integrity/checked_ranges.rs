//! Which bytes of a segment have been checked, and which are corrupt.
//!
//! Any reader of the log can add results ([`super::segment_check`]). The log's owner applies the findings
//! ([`super::findings`]).
//!
//! Invariants
//! - Bytes that this process has written count as checked.
//! - The state's size is bounded. A checked range that is forgotten is checked again; corruption is never forgotten.
//! - Results from a view that predates a truncation are ignored, because they may describe different bytes.

use super::lost_offsets::LostOffsets;
use crate::log::index::{OffsetEntry, TimeEntry};
use std::ops::Range;

/// The maximum number of checked ranges per segment. Readers that catch up with each other share a range.
const SPANS_MAX: usize = 16;
/// The maximum number of corrupt ranges per segment. Beyond it, a new range is merged with its neighbour.
const CORRUPT_RANGES_MAX: usize = 256;

/// A position between two batches at which a check can resume.
#[derive(Clone, Copy, Debug)]
pub(in crate::log) struct Cursor {
    pub position: u64,
    /// The lowest base offset that the next batch may have.
    pub next_offset: i64,
    /// The leader epoch of the batch before, if that is known.
    pub epoch: Option<i32>,
}

/// Corrupt bytes that must not be served, and the `offsets` that they should hold. Garbage between two batches has no
/// offsets, and the missing end of a short file has no bytes.
#[derive(Clone, Debug)]
pub(in crate::log) struct CorruptRange {
    pub bytes: Range<u64>,
    pub offsets: Range<i64>,
    pub reason: String,
}

/// The correct entries of a segment's offset index and time index.
#[derive(Debug, Default)]
pub(in crate::log) struct IndexEntries {
    pub offsets: Vec<OffsetEntry>,
    pub times: Vec<TimeEntry>,
}

/// The results of checking one segment.
#[derive(Debug, Default)]
pub(in crate::log) struct Checked {
    /// The bytes below this position were written before this process opened the log.
    old_end: u64,
    /// The start and the end of each checked range. They do not touch.
    spans: Vec<(u64, Cursor)>,
    /// The corrupt ranges, sorted by position.
    pub corruption: Vec<CorruptRange>,
    /// The generation of the log in which the segment was last truncated.
    truncated_in: u64,
    /// The length of a closed segment's file that has shrunk while the log was open.
    pub shrunk_to: Option<u64>,
    /// A range that covers all transactional batches that checks have seen.
    pub transactional: Range<i64>,
    /// The offsets for which the indexes of aborted transactions are known to be right.
    pub aborts: LostOffsets,
    /// Whether the index of aborted transactions was corrected in memory.
    pub has_corrected_aborts: bool,
    /// The position of corruption that a replay has skipped, and that no check has examined yet.
    pub skipped_corruption: Option<u64>,
    /// Entries that are to replace those of wrong indexes.
    pub rebuilt: Option<Box<IndexEntries>>,
}

impl Checked {
    /// Creates the state for a segment that had `old_end` bytes when it was opened.
    pub(crate) fn new(old_end: u64) -> Checked {
        Checked { old_end, ..Checked::default() }
    }

    pub(crate) fn old_end(&self) -> u64 {
        self.old_end
    }

    pub(crate) fn limit_old_end(&mut self, size: u64) {
        self.old_end = self.old_end.min(size);
    }

    /// Whether a snapshot of this generation shows the bytes that the segment has now.
    pub(crate) fn is_current_in(&self, generation: u64) -> bool {
        generation >= self.truncated_in
    }

    pub(crate) fn covers(&self, bytes: &Range<u64>) -> bool {
        let end = bytes.end.min(self.old_end);
        bytes.start >= end
            || self.spans.iter().any(|(start, span_end)| *start <= bytes.start && end <= span_end.position)
    }

    /// Returns the end of the checked range that contains `position` or ends there.
    pub(crate) fn end_of_span(&self, position: u64) -> Option<Cursor> {
        self.spans.iter().find(|(start, end)| (*start..=end.position).contains(&position)).map(|(_, end)| *end)
    }

    /// Returns the last end of a checked range at or before `position`.
    pub(crate) fn cursor_before(&self, position: u64) -> Option<Cursor> {
        self.spans.iter().map(|(_, end)| *end).filter(|end| end.position <= position).max_by_key(|end| end.position)
    }

    pub(crate) fn add_span(&mut self, mut start: u64, mut end: Cursor) {
        let from = start;
        let to = end.position;
        for (other_start, other_end) in self.spans.extract_if(.., |(start, end)| *start <= to && from <= end.position) {
            start = start.min(other_start);
            if other_end.position > end.position {
                end = other_end;
            }
        }
        if self.spans.len() >= SPANS_MAX {
            self.spans.sort_by_key(|(start, end)| std::cmp::Reverse(end.position.saturating_sub(*start)));
            self.spans.pop();
        }
        self.spans.push((start, end));
    }

    /// Records a corrupt range. Returns false if it was already known.
    pub(crate) fn add_corruption(&mut self, new: CorruptRange) -> bool {
        let at = self.corruption.partition_point(|known| known.bytes.start <= new.bytes.start);
        let is_full = self.corruption.len() >= CORRUPT_RANGES_MAX;
        match self.corruption.get_mut(at.saturating_sub(1)) {
            Some(known) if is_full || (known.bytes.start..=known.bytes.end).contains(&new.bytes.start) => {
                let bytes = known.bytes.start.min(new.bytes.start)..known.bytes.end.max(new.bytes.end);
                let offsets = known.offsets.start.min(new.offsets.start)..known.offsets.end.max(new.offsets.end);
                let has_grown = bytes != known.bytes || offsets != known.offsets;
                known.bytes = bytes;
                known.offsets = offsets;
                has_grown
            }
            _ => {
                self.corruption.insert(at, new);
                true
            }
        }
    }

    /// Returns the offsets of the first corrupt range that overlaps `offsets`.
    pub(crate) fn lost_in(&self, offsets: Range<i64>) -> Option<Range<i64>> {
        let overlaps = |lost: &Range<i64>| lost.start.max(offsets.start) < lost.end.min(offsets.end);
        self.corruption.iter().map(|corruption| corruption.offsets.clone()).find(overlaps)
    }

    /// Returns the first corrupt range that ends after `position`.
    pub(crate) fn corruption_from(&self, position: u64) -> Option<Range<u64>> {
        self.corruption.iter().map(|corruption| corruption.bytes.clone()).find(|bytes| bytes.end > position)
    }

    /// Prepares for a truncation at `position`, which begins this `generation` of the log.
    pub(crate) fn truncate(&mut self, position: u64, generation: u64) {
        self.old_end = self.old_end.min(position);
        self.corruption.retain(|corruption| corruption.bytes.start < position);
        self.truncated_in = generation;
        self.shrunk_to = None;
        self.rebuilt = None;
        self.transactional = 0..0;
        self.aborts = LostOffsets::default();
        // `transactional` was reset, and only a check fills it, so all bytes must be checked again.
        self.spans.clear();
    }
}
