//! Tells the gaps that a log has accepted from those that a crash or a flipped bit has made.
//!
//! Compaction, an operator, Kafka and a leader all leave legitimate gaps. Neither the current cleanup policy nor a
//! checkpoint reliably shows that, so recovery consults the [manifest](super::manifest):
//! - A gap after a segment is legitimate if the segment has its listed size and the listed successor.
//! - A gap within a segment is in doubt only if no later batch confirms it, so it is enough to record the newest one.
//!
//! Invariant: while a closed segment is unsynced, the manifest file exists. A power failure can leave that file torn,
//! but cannot remove it.

use crate::log::error::ReadError;
use crate::log::segment::Segment;
use ottla_record::batch::BatchHeader;
use std::collections::BTreeSet;
use std::ops::Range;

/// The newest gap that a log has accepted. It also stands for all earlier gaps, and may be empty for that purpose.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::log) struct NewestGap(pub Option<Range<i64>>);

impl NewestGap {
    /// Whether the gap before this batch was accepted. The batch after the newest gap must have exactly the recorded
    /// offset, so a flipped bit in it is still detected.
    pub(crate) fn explains(&self, header: &BatchHeader) -> bool {
        let Some(gap) = &self.0 else { return false };
        (!gap.is_empty() && header.base_offset == gap.end) || header.next_offset() <= gap.start
    }

    /// Records `gap`, unless a newer one is known. It replaces an empty gap with the same end.
    pub(crate) fn accept(&mut self, gap: Range<i64>) {
        if self.0.as_ref().is_none_or(|newest| newest.end < gap.end || *newest == (gap.end..gap.end)) {
            self.0 = Some(gap);
        }
    }

    /// Forgets the gaps beyond `log_end_offset`.
    pub(crate) fn truncate(&mut self, log_end_offset: i64) {
        if self.0.as_ref().is_some_and(|gap| gap.end > log_end_offset) {
            self.0 = Some(log_end_offset..log_end_offset);
        }
    }
}

/// How recovery treats a gap between a segment and the next one, if nothing else explains it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::log) enum GapAfter {
    /// The segment is unchanged since the log accepted the gap, or recorded it as lost.
    Accepted,
    /// The segment may not have been synced, so a power failure is the likely cause. The log is truncated at the gap.
    Unsynced,
    /// There is no evidence that the segment is short. The later segments stay, but the gap may be a loss.
    Unknown,
}

/// What the manifest says about gaps when a log is opened.
#[derive(Debug, Default)]
pub(in crate::log) struct StoredGaps {
    pub newest: NewestGap,
    /// The base offset, the size and the end offset of each listed segment.
    pub listed: BTreeSet<(i64, u64, i64)>,
    /// Whether the file exists, and is at worst torn.
    pub is_reliable: bool,
    /// Whether a corrupt line may have recorded a loss. A segment's line does not tell a lost gap from an accepted one.
    pub may_hide_loss: bool,
}

impl StoredGaps {
    /// Judges a gap between `segment` and the one at `next_base` by the manifest alone.
    pub(crate) fn after(&self, segment: &Segment, next_base: i64) -> GapAfter {
        let (base, size) = (segment.base_offset, segment.size());
        if self.is_reliable && !self.may_hide_loss && self.listed.contains(&(base, size, next_base)) {
            return GapAfter::Accepted;
        }
        match self.listed.range((base, size, 0)..=(base, u64::MAX, i64::MAX)).next() {
            // The segment has its listed size, but its successor may be missing, or the gap may be an earlier loss.
            Some(&(_, listed_size, _)) if listed_size == size => GapAfter::Unknown,
            None if !self.is_reliable => GapAfter::Unknown,
            _ => GapAfter::Unsynced,
        }
    }
}

/// Returns the last gap between `next_offset` and the end of these batches.
pub(in crate::log) fn last_gap<'a>(
    mut next_offset: i64,
    headers: impl Iterator<Item = &'a BatchHeader>,
) -> Option<Range<i64>> {
    let gaps = headers.map(|header| std::mem::replace(&mut next_offset, header.next_offset())..header.base_offset);
    gaps.filter(|gap| !gap.is_empty()).last()
}

/// Returns the gap after or else before the last batch of a log that ends at `end_offset`, with the first `size` bytes
/// of `segment`. Unreadable batches show no gap.
pub(in crate::log) fn gap_at_end(segment: &Segment, size: u64, end_offset: i64) -> Option<Range<i64>> {
    if size == 0 {
        return (segment.base_offset < end_offset).then_some(segment.base_offset..end_offset);
    }
    let find = || -> Result<_, ReadError> {
        let mut scan = segment.scan(segment.tail_start(size)?, size)?;
        let mut next_offset = segment.base_offset;
        let mut gap = 0..0;
        while let Some(batch) = scan.next()? {
            gap = next_offset..batch.header.base_offset;
            next_offset = batch.header.next_offset();
        }
        Ok(if next_offset == end_offset { gap } else { next_offset..end_offset })
    };
    find().ok().filter(|gap| !gap.is_empty())
}
