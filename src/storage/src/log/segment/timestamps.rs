//! The largest timestamp of a segment, its age, and searches by time.
//!
//! The time index has no checksum, so it may have lost its last entries or have wrong ones.
//!
//! Invariants
//! - The largest timestamp is confirmed before a search, a deletion, an upload or an append relies on it. The manifest
//!   confirms it if it lists the same value as the index. Otherwise the batches do.
//! - A search starts at an entry from before startup only if it is the confirmed largest timestamp, or if the next
//!   entry and a batch agree with it.

use super::Segment;
use super::indexes::{Confidence, TimestampOffset};
use crate::log::error::{Impact, ReadError, StorageError};
use crate::log::files::{TIME_INDEX_SUFFIX, lock};
use crate::log::index::TimeEntry;
use crate::log::reader::BatchPosition;
use std::cmp::Reverse;
use std::io;
use std::sync::atomic::Ordering;

impl Segment {
    /// Returns the largest timestamp and its offset; timestamp -1 when there is none
    /// (`readMaxTimestampAndOffsetSoFar`). It may be wrong until [`Segment::confirm_max_timestamp`] has run.
    pub(crate) fn max_timestamp(&self) -> Result<TimestampOffset, StorageError> {
        self.with_indexes(|ix, files| ix.load_max_timestamp(files, self.base_offset))
    }

    /// Makes sure that no batch is newer than the largest timestamp, and that no earlier batch is as new. Unless the
    /// manifest confirms it, this reads the batch headers from the last two index entries on, once. Those are few,
    /// unless the timestamps have stopped increasing.
    pub(crate) fn confirm_max_timestamp(&self) -> Result<(), StorageError> {
        let before @ Confidence::Unconfirmed { listed } = lock(&self.indexes).confidence else { return Ok(()) };
        let indexed = self.max_timestamp()?;
        let (max, confidence) = match listed {
            Some(listed) if listed == indexed => (indexed, Confidence::Exact),
            Some(_) => self.compare_with_batches(indexed, 0)?,
            None => self.compare_with_batches(indexed, self.position_for_timestamp(indexed.timestamp, 0)?)?,
        };
        if self.settle(before, max, confidence) && (max.timestamp != indexed.timestamp || max.offset < indexed.offset) {
            tracing::warn!(
                "The time index {} is corrupt. The largest timestamp is taken from the records instead, so no action \
                 is needed. If this recurs, check the disk.",
                self.files.path(&self.name(TIME_INDEX_SUFFIX)).display()
            );
        }
        Ok(())
    }

    /// As [`Segment::confirm_max_timestamp`], but succeeds if a file has vanished. Its records are lost already, and
    /// must not stop retention.
    pub(crate) fn confirm_max_timestamp_unless_lost(&self) -> Result<(), StorageError> {
        match self.confirm_max_timestamp() {
            Err(error) if error.impact() == Impact::Log => Ok(()),
            confirmed => confirmed,
        }
    }

    /// Recomputes the largest timestamp after a truncation. Its batch may lie after the last index entry.
    pub(crate) fn recompute_max_timestamp(&self) -> Result<(), StorageError> {
        let indexed = self.max_timestamp()?;
        let (max, confidence) =
            self.compare_with_batches(indexed, self.position_for_timestamp(indexed.timestamp, 0)?)?;
        self.settle(Confidence::Truncating, max, confidence);
        Ok(())
    }

    /// Replaces a largest timestamp whose batch cannot be read by that of the intact batches. Precondition: the segment
    /// is closed, and that batch is known not to be a lost one.
    pub(crate) fn discard_upper_bound(&self) -> Result<(), StorageError> {
        self.settle(Confidence::UpperBound, self.scan_max_timestamp(self.size())?, Confidence::Exact);
        Ok(())
    }

    /// Stores the result of a scan, unless another scan, a rebuild or a truncation has changed the confidence from
    /// `before` meanwhile. Returns whether it was stored.
    fn settle(&self, before: Confidence, max: TimestampOffset, confidence: Confidence) -> bool {
        let mut indexes = lock(&self.indexes);
        let is_current = indexes.confidence == before;
        if is_current {
            indexes.max_timestamp = Some(max);
            indexes.confidence = confidence;
        }
        is_current
    }

    /// Returns the real largest timestamp. If the `indexed` one matches its batch, the batches before `start` are
    /// skipped.
    fn compare_with_batches(
        &self,
        indexed: TimestampOffset,
        start: u64,
    ) -> Result<(TimestampOffset, Confidence), StorageError> {
        let size = self.size();
        let batch = match self.locate(indexed.offset, size) {
            Err(ReadError::Storage(error)) => return Err(error),
            located => located.ok().flatten(),
        };
        let is_refuted = match batch {
            Some(batch) if indexed.timestamp >= 0 && batch.header.max_timestamp == indexed.timestamp => {
                let max = self.raised(of_batch(&batch), (start.min(batch.position), size))?;
                return Ok((max, Confidence::Exact));
            }
            Some(batch) => self.is_intact(&batch).map_err(|error| self.error_of_scan(error))?,
            None => false,
        };
        let scanned = self.scan_max_timestamp(size)?;
        // The index may be all that is left of a lost batch, which a repair can bring back.
        let may_be_lost = !is_refuted && indexed.timestamp > scanned.timestamp;
        Ok(if may_be_lost { (indexed, Confidence::UpperBound) } else { (scanned, Confidence::Exact) })
    }

    /// Returns the largest timestamp of the intact batches in the first `size` bytes, without the time index.
    pub(crate) fn scan_max_timestamp(&self, size: u64) -> Result<TimestampOffset, StorageError> {
        self.raised(TimestampOffset::none(self.base_offset), (0, size))
    }

    /// Returns `max`, or the intact batch between two positions that outranks it.
    fn raised(&self, mut max: TimestampOffset, (start, size): (u64, u64)) -> Result<TimestampOffset, StorageError> {
        let mut raise = || -> Result<(), ReadError> {
            let mut scan = self.scan(start, size)?;
            while let Some(batch) = scan.next_intact()? {
                if outranks(of_batch(&batch), max) && scan.is_intact(&batch)? {
                    max = of_batch(&batch);
                }
            }
            Ok(())
        };
        raise().map_err(|error| self.error_of_scan(error))?;
        Ok(max)
    }

    /// Converts the error of a scan that skips corruption, and so can only fail on the disk.
    fn error_of_scan(&self, error: ReadError) -> StorageError {
        match error {
            ReadError::Storage(error) => error,
            other => self.error(io::Error::new(io::ErrorKind::InvalidData, other.to_string())),
        }
    }

    /// Returns the batch at the offset of `max`, if it has that timestamp.
    pub(crate) fn batch_of(&self, max: TimestampOffset) -> Option<BatchPosition> {
        self.locate(max.offset, self.size()).ok().flatten().filter(|batch| batch.header.max_timestamp == max.timestamp)
    }

    /// Whether the largest timestamp is that of a batch that cannot be read, and may never have existed.
    pub(crate) fn has_only_upper_bound(&self) -> bool {
        lock(&self.indexes).confidence == Confidence::UpperBound
    }

    /// Notes the largest timestamp that the manifest lists for a segment of this size.
    pub(crate) fn set_listed_max_timestamp(&self, max: TimestampOffset) {
        if let Confidence::Unconfirmed { listed } = &mut lock(&self.indexes).confidence {
            *listed = Some(max);
        }
    }

    /// Returns the largest timestamp for the manifest, if it is known. This does not use the disk.
    pub(crate) fn max_timestamp_to_list(&self) -> Option<TimestampOffset> {
        let indexes = lock(&self.indexes);
        match indexes.confidence {
            Confidence::Unconfirmed { listed } => listed,
            Confidence::Exact => indexes.max_timestamp,
            Confidence::Truncating | Confidence::UpperBound => None,
        }
    }

    /// Notes that all entries of the time index match the batches, whose largest timestamp is `max`.
    pub(crate) fn set_times_verified(&self, max: TimestampOffset) {
        let mut indexes = lock(&self.indexes);
        indexes.max_timestamp = Some(max);
        indexes.confidence = Confidence::Exact;
        indexes.are_times_verified = true;
    }

    /// Whether the newest record is more than `age_ms` old. Before returning true, it confirms the largest timestamp,
    /// so that a corrupt index cannot cause a deletion.
    pub(crate) fn is_older_than(&self, age_ms: i64, wall_ms: i64) -> Result<bool, StorageError> {
        let is_old = || Ok(wall_ms.saturating_sub(self.ages_from_ms()?) > age_ms);
        Ok(is_old()? && self.confirm_max_timestamp_unless_lost().and_then(|()| is_old())?)
    }

    /// Returns the largest record timestamp, else when the file was last written.
    pub(crate) fn largest_timestamp(&self) -> Result<i64, StorageError> {
        Ok(self.or_modified(self.max_timestamp()?.timestamp))
    }

    /// As [`Segment::largest_timestamp`], if it is confirmed, and needs neither the disk nor a wait for someone who
    /// uses it.
    pub(crate) fn cached_largest_timestamp(&self) -> Option<i64> {
        let indexes = self.indexes.try_lock().ok().filter(|indexes| indexes.is_max_timestamp_confirmed())?;
        Some(self.or_modified(indexes.max_timestamp?.timestamp))
    }

    fn or_modified(&self, timestamp: i64) -> i64 {
        if timestamp >= 0 { timestamp } else { self.modified_ms.load(Ordering::Relaxed) }
    }

    /// Returns the time from which retention and the compaction lag are measured, which is normally the largest
    /// timestamp. If the node's clock was set ahead of the system clock at the last append, the timestamp is advanced
    /// by that amount, but not beyond the time of the append. Otherwise records that a client stamped with the system
    /// time would be old on arrival.
    fn ages_from_ms(&self) -> Result<i64, StorageError> {
        let largest = self.largest_timestamp()?;
        let written = self.written();
        Ok(largest.saturating_add(written.ahead_ms).min(largest.max(written.wall_ms)))
    }

    /// Returns the time of the last write and the largest timestamp, as they were before this process first appended.
    pub(crate) fn times_at_opening(&self) -> Result<(i64, i64), StorageError> {
        self.confirm_max_timestamp_unless_lost()?;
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
        let mut entry = self.time_entry_up_to(timestamp)?;
        if let Some(last) = entry.filter(|entry| !self.is_verified(*entry)) {
            // A corrupt offset may name a later batch with the same timestamp. The lower offset of two entries is safe
            // if either of them is intact.
            let previous = self.time_entry_up_to(last.timestamp.saturating_sub(1))?;
            entry = previous.filter(|previous| previous.offset < last.offset && self.has_header_of(*previous));
        }
        let offset = entry.map_or(self.base_offset, |entry| entry.offset);
        self.position_near(offset.max(starting_offset)).map_err(|e| self.error(e))
    }

    /// Whether an entry of the time index is known to name the first batch with its timestamp.
    fn is_verified(&self, entry: TimestampOffset) -> bool {
        let indexes = lock(&self.indexes);
        indexes.are_times_verified || (indexes.confidence == Confidence::Exact && indexes.max_timestamp == Some(entry))
    }

    /// Whether the batch at the offset of `entry` has its timestamp. Unlike [`Segment::batch_of`], this reads only a
    /// few headers, so a data worker may call it.
    fn has_header_of(&self, entry: TimestampOffset) -> bool {
        let Ok(mut scan) = self.scan_near(entry.offset, self.size()) else { return false };
        scan.is_brief = true;
        let mut headers = std::iter::from_fn(|| scan.next().ok().flatten()).map(|batch| batch.header);
        headers
            .find(|header| header.last_offset() >= entry.offset)
            .is_some_and(|it| it.max_timestamp == entry.timestamp)
    }

    /// Returns the last entry of the time index that is not after `timestamp`.
    fn time_entry_up_to(&self, timestamp: i64) -> Result<Option<TimestampOffset>, StorageError> {
        let before = |e: &[u8; 12]| TimeEntry::decode(e).timestamp <= timestamp;
        let search = lock(&self.indexes).time.search(&self.files, before);
        let entry = search.and_then(|search| search.finish(before)).map_err(|e| self.error(e))?;
        Ok(entry.map(|entry| TimestampOffset::of_entry(TimeEntry::decode(&entry), self.base_offset)))
    }
}

fn of_batch(batch: &BatchPosition) -> TimestampOffset {
    TimestampOffset { timestamp: batch.header.max_timestamp, offset: batch.header.last_offset() }
}

/// Whether `one` has the larger timestamp, or the same one at an earlier offset.
fn outranks(one: TimestampOffset, other: TimestampOffset) -> bool {
    (one.timestamp, Reverse(one.offset)) > (other.timestamp, Reverse(other.offset))
}
