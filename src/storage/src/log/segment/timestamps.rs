//! The largest timestamp of a segment, its age, and searches by time.
//!
//! The time index has no checksum, so its last entry is compared with the batches before retention or the search for the
//! largest timestamp relies on it.

use super::Segment;
use super::indexes::TimestampOffset;
use crate::log::error::{Impact, ReadError, StorageError};
use crate::log::files::{TIME_INDEX_SUFFIX, lock};
use crate::log::index::TimeEntry;
use crate::log::reader::BatchPosition;
use std::cmp::Reverse;
use std::io;
use std::sync::atomic::Ordering;

impl Segment {
    /// Returns the largest timestamp and its offset; timestamp -1 when there is none
    /// (`readMaxTimestampAndOffsetSoFar`).
    pub(crate) fn max_timestamp(&self) -> Result<TimestampOffset, StorageError> {
        self.with_indexes(|ix, files| ix.load_max_timestamp(files, self.base_offset))
    }

    /// Recomputes the largest timestamp after a truncation. Its batch may lie after the last index entry.
    pub(crate) fn recompute_max_timestamp(&self) -> Result<(), ReadError> {
        let max = self.max_timestamp()?;
        let start = if max.timestamp < 0 { 0 } else { self.position_of(max.offset, self.size())?.unwrap_or(0) };
        self.is_time_confirmed.store(false, Ordering::Release);
        self.is_time_checked.store(false, Ordering::Release);
        self.raise_max_timestamp(start).map(drop)
    }

    /// Returns the largest timestamp of the intact batches in the first `size` bytes, without the time index.
    pub(crate) fn scan_max_timestamp(&self, size: u64) -> Result<TimestampOffset, ReadError> {
        self.raised(TimestampOffset { timestamp: -1, offset: self.base_offset }, (0, size))
    }

    /// Returns `max`, or the intact batch between two positions that outranks it.
    fn raised(&self, mut max: TimestampOffset, (start, size): (u64, u64)) -> Result<TimestampOffset, ReadError> {
        let mut scan = self.scan(start, size)?;
        while let Some(batch) = scan.next_intact()? {
            let of_batch =
                TimestampOffset { timestamp: batch.header.max_timestamp, offset: batch.header.last_offset() };
            if outranks(of_batch, max) && self.is_intact(&batch)? {
                max = of_batch;
            }
        }
        Ok(max)
    }

    /// Raises the largest timestamp to that of the intact batches from `start` on. Returns whether it has changed.
    fn raise_max_timestamp(&self, start: u64) -> Result<bool, ReadError> {
        // The size is read first, so that a concurrent append does not look like a batch that the index has missed.
        let size = self.size();
        let before = self.max_timestamp()?;
        let max = self.raised(before, (start, size))?;
        // The log's owner may have appended a newer batch meanwhile, or truncated the one of `before`.
        let known = &mut lock(&self.indexes).max_timestamp;
        Ok(known.as_mut().filter(|known| max != before && outranks(max, **known)).map(|known| *known = max).is_some())
    }

    /// Returns the batch at the offset of `max`, if it has that timestamp.
    pub(crate) fn batch_of(&self, max: TimestampOffset) -> Option<BatchPosition> {
        self.locate(max.offset, self.size()).ok().flatten().filter(|batch| batch.header.max_timestamp == max.timestamp)
    }

    pub(crate) fn is_time_checked(&self) -> bool {
        self.is_time_confirmed() || self.is_time_checked.load(Ordering::Acquire)
    }

    pub(crate) fn is_time_confirmed(&self) -> bool {
        self.is_time_confirmed.load(Ordering::Acquire)
    }

    /// Runs [`Segment::confirm_max_timestamp`] only if the last entry of the time index does not match its batch. That
    /// scans an entire segment if its timestamps do not increase, which is too much for every segment of a log.
    pub(crate) fn check_max_timestamp(&self) -> Result<(), StorageError> {
        if self.batch_of(self.max_timestamp()?).is_none() {
            self.confirm_max_timestamp()?;
        }
        self.is_time_checked.store(true, Ordering::Release);
        Ok(())
    }

    /// Makes sure that no batch is newer than the time index says, and that no earlier batch is as new: the index has no
    /// checksum, and retention deletes by it. This usually reads the few batches of the last two entries, and only once.
    pub(crate) fn confirm_max_timestamp(&self) -> Result<(), StorageError> {
        if self.is_time_confirmed() {
            return Ok(());
        }
        let max = self.max_timestamp()?;
        // A corrupt offset may name a later batch with the same timestamp, so the scan begins at the previous entry.
        let previous = self.position_for_timestamp(max.timestamp.saturating_sub(1), self.base_offset).unwrap_or(0);
        match self.raise_max_timestamp(self.batch_of(max).map_or(0, |batch| batch.position.min(previous))) {
            Ok(true) => tracing::warn!(
                "The time index {} is corrupt. The largest timestamp is taken from the records instead, so no action \
                 is needed. If this recurs, check the disk.",
                self.files.path(&self.name(TIME_INDEX_SUFFIX)).display()
            ),
            // The records of a file that has vanished are lost already, and must not stop retention.
            Err(ReadError::Storage(error)) if error.impact() != Impact::Log => return Err(error),
            Ok(false) | Err(_) => {}
        }
        self.is_time_confirmed.store(true, Ordering::Release);
        Ok(())
    }

    /// Whether the newest record is more than `age_ms` old. Before returning true, it verifies the time index against
    /// the batches, so that a corrupt index cannot cause a deletion.
    pub(crate) fn is_older_than(&self, age_ms: i64, wall_ms: i64) -> Result<bool, StorageError> {
        let is_old = || Ok(wall_ms.saturating_sub(self.ages_from_ms()?) > age_ms);
        Ok(is_old()? && self.confirm_max_timestamp().and_then(|()| is_old())?)
    }

    /// Returns the largest record timestamp, else when the file was last written.
    pub(crate) fn largest_timestamp(&self) -> Result<i64, StorageError> {
        Ok(self.or_modified(self.max_timestamp()?.timestamp))
    }

    /// As [`Segment::largest_timestamp`], if that needs neither the disk nor a wait for someone who uses it.
    pub(crate) fn cached_largest_timestamp(&self) -> Option<i64> {
        Some(self.or_modified(self.indexes.try_lock().ok()?.max_timestamp?.timestamp))
    }

    fn or_modified(&self, timestamp: i64) -> i64 {
        if timestamp >= 0 { timestamp } else { self.modified_ms.load(Ordering::Relaxed) }
    }

    /// Returns the time from which retention and the compaction lag are measured, which is normally the largest
    /// timestamp. If the node's clock was set ahead of the system clock at the last append, the timestamp is advanced
    /// by that amount, but not beyond the time of the append. Otherwise records that a client stamped with the system
    /// time would be old on arrival.
    pub(crate) fn ages_from_ms(&self) -> Result<i64, StorageError> {
        let largest = self.largest_timestamp()?;
        let written = self.written();
        Ok(largest.saturating_add(written.ahead_ms).min(largest.max(written.wall_ms)))
    }

    /// Returns the time of the last write and the largest timestamp, as they were before this process first appended.
    pub(crate) fn times_at_opening(&self) -> Result<(i64, i64), StorageError> {
        let present = (self.modified_ms(), self.max_timestamp()?.timestamp);
        Ok(self.times_at_opening.get().copied().unwrap_or(present))
    }

    /// Call this before each append. Precondition: the largest timestamp has been loaded.
    pub(crate) fn keep_times_at_opening(&self) {
        let largest = || lock(&self.indexes).max_timestamp.map_or(-1, |it| it.timestamp);
        self.times_at_opening.get_or_init(|| (self.modified_ms(), largest()));
    }

    /// Returns the largest indexed timestamp up to `offset`, or else that of the first batch.
    pub(crate) fn timestamp_before(&self, offset: i64) -> Result<i64, ReadError> {
        let before = |e: &[u8; 12]| self.base_offset + i64::from(TimeEntry::decode(e).relative_offset) <= offset;
        let search = lock(&self.indexes).time.search(&self.files, before);
        match search.and_then(|search| search.finish(before)).map_err(|e| self.error(e))? {
            Some(entry) => Ok(TimeEntry::decode(&entry).timestamp),
            None => Ok(self.scan(0, self.size())?.next_intact()?.map_or(-1, |batch| batch.header.max_timestamp)),
        }
    }

    /// Returns where to start looking for records at or after `timestamp`.
    pub(crate) fn position_for_timestamp(&self, timestamp: i64, starting_offset: i64) -> Result<u64, StorageError> {
        let before = |e: &[u8; 12]| TimeEntry::decode(e).timestamp <= timestamp;
        let find = || -> io::Result<u64> {
            let search = lock(&self.indexes).time.search(&self.files, before)?;
            let entry = search.finish(before)?.map(|e| TimeEntry::decode(&e));
            let offset = entry.map_or(self.base_offset, |e| self.base_offset + i64::from(e.relative_offset));
            self.position_near(offset.max(starting_offset))
        };
        find().map_err(|e| self.error(e))
    }
}

/// Whether `one` has the larger timestamp, or the same one at an earlier offset.
fn outranks(one: TimestampOffset, other: TimestampOffset) -> bool {
    (one.timestamp, Reverse(one.offset)) > (other.timestamp, Reverse(other.offset))
}
