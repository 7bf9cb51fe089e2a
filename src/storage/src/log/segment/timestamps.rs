//! The largest timestamp of a segment, its age, and searches by time.
//!
//! The time index has no checksum, so it is compared with the batches before retention relies on it.

use super::Segment;
use super::indexes::TimestampOffset;
use crate::log::error::{Impact, ReadError, StorageError};
use crate::log::files::{TIME_INDEX_SUFFIX, lock};
use crate::log::index::TimeEntry;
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
        self.raise_max_timestamp(start).map(drop)
    }

    /// Raises the largest timestamp to that of the intact batches from `start` on. Returns whether it has changed.
    fn raise_max_timestamp(&self, start: u64) -> Result<bool, ReadError> {
        let mut max = self.max_timestamp()?;
        let mut scan = self.scan(start, self.size())?;
        while let Some(batch) = scan.next_intact()? {
            if batch.header.max_timestamp > max.timestamp && self.is_intact(&batch)? {
                max = TimestampOffset { timestamp: batch.header.max_timestamp, offset: batch.header.last_offset() };
            }
        }
        // Never lower the value, because the log's owner may have appended a newer batch meanwhile.
        let known = &mut lock(&self.indexes).max_timestamp;
        Ok(known.as_mut().filter(|known| known.timestamp < max.timestamp).map(|known| *known = max).is_some())
    }

    /// Makes sure that no batch is newer than the time index says: the index has no checksum, and retention deletes by
    /// it. This usually reads one batch, the one that the last entry names, and only once.
    pub(crate) fn confirm_max_timestamp(&self) -> Result<(), StorageError> {
        if self.is_time_confirmed.load(Ordering::Acquire) {
            return Ok(());
        }
        let max = self.max_timestamp()?;
        let named = self.locate(max.offset, self.size()).ok().flatten();
        let named = named.filter(|batch| batch.header.max_timestamp == max.timestamp);
        match self.raise_max_timestamp(named.map_or(0, |batch| batch.position)) {
            Ok(true) => tracing::warn!(
                "The time index {} is corrupt. Retention uses the timestamps of the records instead, so no action is \
                 needed. If this recurs, check the disk.",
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
