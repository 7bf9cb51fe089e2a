//! The position in one partition: how much to request, and where reading ends. No I/O is done here.
//!
//! Invariant: a key that exists throughout the copy of a compacted partition is copied. The cleaner removes a record
//! only if a newer one lies below the last stable offset. So whenever a response has a gap, reading continues to the
//! last stable offset of that response. This ends in the newest part of the log, which has no gaps.

use super::error::{CopyError, Result};
use super::fetch::Chunk;
use super::omission::{Allowed, Omission};
use super::plan::Partition;
use ottla_base::errors::codes;
use ottla_client::Error;
use ottla_client::fetch::{self, batches};
use ottla_net::time::Instant;
use ottla_protocol::messages::fetch_response::PartitionData;
use ottla_record::batch::{BatchError, TimestampType, stored_batches};
use std::ops::Range;

const REQUEST_BYTES_MIN: usize = 16 << 10;
/// A low guess, because a second request costs less than reading far past the end of every slice.
const OFFSET_BYTES_GUESS: usize = 64;
/// How often the end may move before the cleaner counts as faster than the copy.
const EXTENSIONS_MAX: usize = 10;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// Reads only the first batches.
    Sample,
    /// Reads to find the start or end of the slice.
    Search,
    Copy,
}

/// What the responses have shown about a partition.
#[derive(Default)]
pub(super) struct Observed {
    offset_bytes: Option<usize>,
    /// The size that a request needs to get a complete batch.
    batch_bytes: usize,
    pub has_gaps: bool,
    pub has_append_time: bool,
    pub extensions: usize,
}

pub(crate) struct Cursor<'a> {
    pub partition: &'a mut Partition,
    pub left: Range<i64>,
    pub purpose: Purpose,
    pub is_in_flight: bool,
    /// When retrying ends, if the last attempt has failed.
    pub deadline: Option<Instant>,
    /// Whether records were found missing since `required_end` was set.
    has_skipped: bool,
    required_end: i64,
}

impl<'a> Cursor<'a> {
    pub(crate) fn new(left: Range<i64>, partition: &'a mut Partition, purpose: Purpose) -> Cursor<'a> {
        Cursor { partition, left, purpose, is_in_flight: false, deadline: None, has_skipped: false, required_end: 0 }
    }

    /// Estimates the size of the remaining range, because a request cannot name an end offset.
    pub(crate) fn wanted_bytes(&self) -> usize {
        let Observed { offset_bytes, batch_bytes, .. } = self.partition.observed;
        let offsets = if self.purpose == Purpose::Sample { 0 } else { self.left.end.abs_diff(self.left.start) };
        let bytes = (offsets as usize).saturating_mul(offset_bytes.unwrap_or(OFFSET_BYTES_GUESS));
        bytes.saturating_add(bytes / 8).saturating_add(batch_bytes).max(REQUEST_BYTES_MIN)
    }

    pub(crate) fn batch_exceeds(&mut self, bytes: usize) {
        self.partition.observed.batch_bytes = bytes * 4;
    }

    /// Moves past the complete batches of a response. Returns `None` if it has none.
    pub(crate) fn advance(&mut self, data: PartitionData) -> Result<Option<Chunk>> {
        let start = self.left.start;
        let (mut next, mut first, mut gap, mut stored_bytes, mut largest) = (start, start, None, 0, 0);
        for batch in stored_batches(batches(&data)) {
            let (header, bytes) = match batch {
                Ok(batch) => batch,
                Err(BatchError::Truncated { .. }) => break,
                Err(why) => return Err(self.failure(Error::with(codes::CORRUPT_MESSAGE, why.to_string()))),
            };
            let observed = &mut self.partition.observed;
            if header.is_legacy() {
                // The old formats do not count their records in the header, so any batch may hide a gap.
                gap.get_or_insert(next);
            } else if header.base_offset > next || header.record_count <= header.last_offset_delta {
                gap.get_or_insert(next);
                observed.has_gaps = true;
            }
            if !header.is_control() {
                observed.has_append_time = header.timestamp_type() == TimestampType::LogAppendTime;
            }
            (first, next) = (first.min(header.base_offset), next.max(header.next_offset()));
            (stored_bytes, largest) = (bytes.end, largest.max(bytes.len()));
        }
        if next == start {
            return Ok(None);
        }
        self.partition.observed.offset_bytes = Some(stored_bytes.div_ceil(next.abs_diff(first) as usize));
        self.partition.observed.batch_bytes = largest;
        if self.purpose == Purpose::Copy && self.partition.needs_every_key {
            self.follow_cleaner(gap, next, data.last_stable_offset)?;
        }
        let offsets = start..next.min(self.left.end);
        self.left.start = if self.purpose == Purpose::Sample { self.left.end } else { offsets.end };
        self.deadline = None;
        let (partition, until) = (self.partition.name.clone(), self.partition.until);
        Ok(Some(Chunk { partition, data, offsets, until, stored_bytes, is_last: self.left.is_empty() }))
    }

    fn follow_cleaner(&mut self, gap: Option<i64>, next: i64, last_stable_offset: i64) -> Result<()> {
        if std::mem::take(&mut self.has_skipped) || gap.is_some_and(|at| at < self.left.end.max(self.required_end)) {
            self.required_end = self.required_end.max(last_stable_offset);
        }
        if next >= self.left.end && self.required_end > self.left.end {
            (self.left.end, self.partition.slice.end) = (self.required_end, self.required_end);
            self.partition.observed.extensions += 1;
            if self.partition.observed.extensions > EXTENSIONS_MAX && next < self.left.end {
                return Err(CopyError::CleanerAhead { partition: self.partition.name.clone() });
            }
        }
        Ok(())
    }

    /// Handles OFFSET_OUT_OF_RANGE. Unless the purpose is to copy, reading stops and the log's start is updated.
    pub(super) fn out_of_range(&mut self, log_start: Option<i64>, allowed: Allowed<'_>) -> Result<()> {
        let (partition, offset) = (self.partition.name.clone(), self.left.start);
        let Some(log_start) = log_start.filter(|it| *it > offset) else {
            return Err(CopyError::Truncated { partition, offset });
        };
        if self.purpose != Purpose::Copy && log_start < self.partition.slice.end {
            (self.partition.log.start, self.left.start) = (log_start, self.left.end);
            return Ok(());
        }
        // Before the first record, a later start leaves no hole, so the user may allow it.
        if self.left != self.partition.slice || log_start >= self.left.end {
            return Err(CopyError::Overtaken { partition, offset, log_start });
        }
        allowed.accept(&[Omission::OldestDeleted { partition, offset, log_start }])?;
        (self.partition.slice.start, self.left.start, self.has_skipped) = (log_start, log_start, true);
        Ok(())
    }

    /// Records a failed attempt. Returns an error if it must not be retried. The first attempt's deadline counts.
    pub(crate) fn retry(&mut self, cause: Error, deadline: Instant) -> Result<()> {
        let deadline = *self.deadline.get_or_insert(deadline);
        let may_retry = cause.is_retriable() && cause.code != codes::CORRUPT_MESSAGE && Instant::now() < deadline;
        if may_retry { Ok(()) } else { Err(self.failure(cause)) }
    }

    fn failure(&self, mut cause: Error) -> CopyError {
        let name = &self.partition.name;
        if cause.code == codes::TOPIC_AUTHORIZATION_FAILED {
            return CopyError::Denied { operation: "READ", resource: format!("topic {}", name.topic) };
        }
        // A removed end of a log looks the same as stalled storage, so both fail.
        if self.partition.needs_every_key && cause == fetch::stalled() {
            cause.message += ". Before Kafka 4.0, compaction can remove the end of a log. In that case, copy after the \
                              partition's next write, or leave it out with --partition";
        }
        Error::kafka(format!("Cannot read {name} at offset {}", self.left.start)).caused_by(cause).into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_client::TopicPartition;
    use ottla_record::batch::BatchBuilder;

    /// Copies offsets 0 to 9, and returns the final end. A response is a batch's offsets, its number of records, and
    /// the last stable offset.
    fn end_after(responses: impl IntoIterator<Item = (Range<i64>, usize, i64)>) -> Result<i64> {
        let mut partition = Partition::new(TopicPartition::new("t", 0), Default::default(), None);
        (partition.slice, partition.needs_every_key) = (0..10, true);
        let mut cursor = Cursor::new(0..10, &mut partition, Purpose::Copy);
        for (offsets, count, stable) in responses {
            let mut batch = BatchBuilder::new(offsets.start);
            for _ in 0..count {
                batch.append_kv(0, None, None);
            }
            let batch = batch.last_offset(offsets.end - 1).build().unwrap();
            cursor.advance(PartitionData::default().with_last_stable_offset(stable).with_records(Some(batch)))?;
        }
        assert!(cursor.left.is_empty());
        Ok(partition.slice.end)
    }

    #[test]
    fn only_a_gap_moves_the_end() {
        assert_eq!(end_after([(0..15, 15, 20)]).unwrap(), 10);
        assert_eq!(end_after([(15..20, 5, 20)]).unwrap(), 20);
        assert_eq!(end_after([(0..5, 4, 20), (5..30, 25, 30)]).unwrap(), 20);
        assert_eq!(end_after([(0..5, 5, 10), (8..12, 4, 20), (25..28, 3, 30), (28..40, 12, 40)]).unwrap(), 30);
    }

    #[test]
    fn a_cleaner_that_stays_ahead_fails_the_copy() {
        let outcome = end_after((1..20).map(|it| (it * 10..it * 10 + 1, 1, it * 10 + 10)));
        assert!(matches!(outcome, Err(CopyError::CleanerAhead { .. })));
    }
}
