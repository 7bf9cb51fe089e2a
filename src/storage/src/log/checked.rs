//! Which bytes of a segment have been checked, and which are damaged.
//!
//! Any reader of the log adds to it ([`super::check`]). The log's owner takes the findings over ([`super::findings`]).
//!
//! Invariants
//! - Bytes that this process has written count as checked.
//! - Its size is bounded. A checked range that is forgotten is checked again; damage is never forgotten.
//! - What was found through a view from before a truncation is ignored: it may be of other bytes.

use super::index::{OffsetEntry, TimeEntry};
use super::lost::LostOffsets;
use std::ops::Range;

/// Checked ranges of one segment. Readers that catch up with each other share one.
const SPANS_MAX: usize = 16;
/// Damaged ranges of one segment. Beyond it, a new one is joined with its neighbour.
const DAMAGES_MAX: usize = 256;

/// A place between two batches from which a check goes on.
#[derive(Clone, Copy, Debug)]
pub(super) struct Cursor {
    pub position: u64,
    /// No later batch begins below it.
    pub next_offset: i64,
    /// The leader epoch of the batch before, if that is known.
    pub epoch: Option<i32>,
}

/// Bytes that must not be served, in whose place `offsets` belong. Garbage between two batches has no offsets, and the
/// missing end of a short file has no bytes.
#[derive(Clone, Debug)]
pub(super) struct DamagedBytes {
    pub bytes: Range<u64>,
    pub offsets: Range<i64>,
    pub reason: String,
}

/// The correct entries of a segment's offset index and time index.
#[derive(Debug, Default)]
pub(super) struct IndexEntries {
    pub offsets: Vec<OffsetEntry>,
    pub times: Vec<TimeEntry>,
}

/// The results of checking one segment.
#[derive(Debug, Default)]
pub(super) struct Checked {
    /// The bytes below it were there before this process.
    old_end: u64,
    /// The start and the end of each checked range. They do not touch.
    spans: Vec<(u64, Cursor)>,
    /// In the order of their positions.
    pub damage: Vec<DamagedBytes>,
    /// The generation of the log in which the segment was last cut.
    cut_in: u64,
    /// The length of a closed segment's file that has shrunk under this process.
    pub shrunk_to: Option<u64>,
    /// From the first to the last transactional batch that a check has met, or more.
    pub transactional: Range<i64>,
    /// The offsets for which the indexes of aborted transactions are known to be right.
    pub aborts: LostOffsets,
    /// The index of aborted transactions was corrected in memory.
    pub has_corrected_aborts: bool,
    /// Where a replay has stepped over damage that no check has looked at since.
    pub stepped_over: Option<u64>,
    /// Entries that are to replace those of wrong indexes.
    pub rebuilt: Option<Box<IndexEntries>>,
}

impl Checked {
    /// For a segment that was found with so many bytes.
    pub fn new(old_end: u64) -> Checked {
        Checked { old_end, ..Checked::default() }
    }

    pub fn old_end(&self) -> u64 {
        self.old_end
    }

    pub fn limit_old_end(&mut self, size: u64) {
        self.old_end = self.old_end.min(size);
    }

    /// Whether a view of this generation shows the bytes that the segment has now.
    pub fn is_shown_by(&self, generation: u64) -> bool {
        generation >= self.cut_in
    }

    pub fn covers(&self, bytes: &Range<u64>) -> bool {
        let end = bytes.end.min(self.old_end);
        bytes.start >= end
            || self.spans.iter().any(|(start, span_end)| *start <= bytes.start && end <= span_end.position)
    }

    /// The end of the checked range that has `position`, or ends there.
    pub fn end_of_span(&self, position: u64) -> Option<Cursor> {
        self.spans.iter().find(|(start, end)| (*start..=end.position).contains(&position)).map(|(_, end)| *end)
    }

    /// The last end of a checked range at or before `position`.
    pub fn cursor_before(&self, position: u64) -> Option<Cursor> {
        self.spans.iter().map(|(_, end)| *end).filter(|end| end.position <= position).max_by_key(|end| end.position)
    }

    pub fn add_span(&mut self, mut start: u64, mut end: Cursor) {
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

    /// Records damage. Returns false if it was known.
    pub fn add_damage(&mut self, new: DamagedBytes) -> bool {
        let at = self.damage.partition_point(|known| known.bytes.start <= new.bytes.start);
        let is_full = self.damage.len() >= DAMAGES_MAX;
        match self.damage.get_mut(at.saturating_sub(1)) {
            Some(known) if is_full || (known.bytes.start..=known.bytes.end).contains(&new.bytes.start) => {
                let bytes = known.bytes.start.min(new.bytes.start)..known.bytes.end.max(new.bytes.end);
                let offsets = known.offsets.start.min(new.offsets.start)..known.offsets.end.max(new.offsets.end);
                let is_news = bytes != known.bytes || offsets != known.offsets;
                known.bytes = bytes;
                known.offsets = offsets;
                is_news
            }
            _ => {
                self.damage.insert(at, new);
                true
            }
        }
    }

    /// The offsets of the first damage that has any of `offsets`.
    pub fn lost_in(&self, offsets: Range<i64>) -> Option<Range<i64>> {
        let overlaps = |lost: &Range<i64>| lost.start.max(offsets.start) < lost.end.min(offsets.end);
        self.damage.iter().map(|damage| damage.offsets.clone()).find(overlaps)
    }

    /// The first damaged bytes that reach beyond `position`.
    pub fn damage_from(&self, position: u64) -> Option<Range<u64>> {
        self.damage.iter().map(|damage| damage.bytes.clone()).find(|bytes| bytes.end > position)
    }

    /// The segment is about to be cut at `position`, by the truncation that begins this generation of its log.
    pub fn cut(&mut self, position: u64, generation: u64) {
        self.old_end = self.old_end.min(position);
        self.damage.retain(|damage| damage.bytes.start < position);
        self.cut_in = generation;
        self.shrunk_to = None;
        self.rebuilt = None;
        self.transactional = 0..0;
        self.aborts = LostOffsets::default();
        // Only a new check of the bytes finds the transactions again.
        self.spans.clear();
    }
}
