//! A segment's offset, time and transaction indexes, which change together.
//!
//! They are reached through [`Segment::with_indexes`](super::Segment::with_indexes), which holds their lock.

use super::SegmentFiles;
use crate::log::files::{INDEX_SUFFIX, LogFiles, TIME_INDEX_SUFFIX, TXN_INDEX_SUFFIX, file_name};
use crate::log::index::{IndexFile, OffsetEntry, TimeEntry};
use crate::log::txn_index::TxnIndex;
use ottla_disk::Failure;
use ottla_record::batch::BatchHeader;
use std::io;

/// A timestamp and the last offset of the batch that has it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TimestampOffset {
    pub timestamp: i64,
    pub offset: i64,
}

impl TimestampOffset {
    /// Returns the largest timestamp of a segment whose batches have none.
    pub(crate) fn none(base_offset: i64) -> TimestampOffset {
        TimestampOffset { timestamp: -1, offset: base_offset }
    }

    pub(crate) fn of_entry(entry: TimeEntry, base_offset: i64) -> TimestampOffset {
        TimestampOffset { timestamp: entry.timestamp, offset: base_offset + i64::from(entry.relative_offset) }
    }
}

/// How far the largest timestamp of a segment can be relied on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Confidence {
    /// It comes from the time index file, which has no checksum. `listed` is the one in the manifest.
    Unconfirmed {
        listed: Option<TimestampOffset>,
    },
    /// The log's owner is truncating the segment, and has not seen the batches after the last entry yet.
    Truncating,
    /// No intact batch is newer, but the batch that the index names cannot be read.
    UpperBound,
    Exact,
}

#[derive(Debug)]
pub(crate) struct Indexes {
    pub offset: IndexFile<8>,
    pub time: IndexFile<12>,
    pub txn: TxnIndex,
    /// Largest timestamp of the segment, once known.
    pub(super) max_timestamp: Option<TimestampOffset>,
    pub(super) confidence: Confidence,
    /// Whether this process has written all entries of the time index, or compared them with the batches.
    pub(super) are_times_verified: bool,
    /// The last entries, once known.
    last_offset: Option<i64>,
    last_time: Option<TimestampOffset>,
    /// Whether the indexes are being rebuilt. They have no files meanwhile, so that an interrupted startup leaves no
    /// partial index.
    is_rebuilding: bool,
}

impl Indexes {
    pub(crate) fn new(base_offset: i64, found: SegmentFiles) -> Indexes {
        let is_empty = found.log_len == 0;
        Indexes {
            offset: IndexFile::new(file_name(base_offset, INDEX_SUFFIX), found.index_len),
            time: IndexFile::new(file_name(base_offset, TIME_INDEX_SUFFIX), found.time_index_len),
            txn: TxnIndex::new(file_name(base_offset, TXN_INDEX_SUFFIX), found.has_txn_index),
            max_timestamp: None,
            confidence: if is_empty { Confidence::Exact } else { Confidence::Unconfirmed { listed: None } },
            are_times_verified: is_empty,
            last_offset: None,
            last_time: None,
            is_rebuilding: false,
        }
    }

    pub(super) fn load_max_timestamp(&mut self, files: &LogFiles, base_offset: i64) -> io::Result<TimestampOffset> {
        if let Some(max) = self.max_timestamp {
            return Ok(max);
        }
        let last = self.load_last_time(files, base_offset)?;
        self.max_timestamp = Some(last);
        Ok(last)
    }

    fn load_last_time(&mut self, files: &LogFiles, base_offset: i64) -> io::Result<TimestampOffset> {
        if let Some(last) = self.last_time {
            return Ok(last);
        }
        let last = match self.time.entries().checked_sub(1) {
            Some(last) => TimestampOffset::of_entry(TimeEntry::decode(&self.time.entry(files, last)?), base_offset),
            None => TimestampOffset::none(base_offset),
        };
        self.last_time = Some(last);
        Ok(last)
    }

    fn load_last_offset(&mut self, files: &LogFiles, base_offset: i64) -> io::Result<i64> {
        if let Some(last) = self.last_offset {
            return Ok(last);
        }
        let n = self.offset.entries();
        let last = if n == 0 {
            base_offset
        } else {
            base_offset + i64::from(OffsetEntry::decode(&self.offset.entry(files, n - 1)?).relative_offset)
        };
        self.last_offset = Some(last);
        Ok(last)
    }

    /// Reads the last entries. After that [`Self::observe`] and [`Self::add`] need no file.
    pub(crate) fn load_last(&mut self, files: &LogFiles, base_offset: i64) -> io::Result<()> {
        self.load_max_timestamp(files, base_offset)?;
        self.load_last_time(files, base_offset)?;
        self.load_last_offset(files, base_offset)?;
        Ok(())
    }

    pub(crate) fn is_max_timestamp_confirmed(&self) -> bool {
        !matches!(self.confidence, Confidence::Unconfirmed { .. })
    }

    /// Updates the largest timestamp with that of a batch. Precondition: it is confirmed. Otherwise new entries could
    /// hide that the index has lost a larger one.
    pub(crate) fn observe(&mut self, files: &LogFiles, base_offset: i64, header: &BatchHeader) -> io::Result<()> {
        if header.max_timestamp > self.load_max_timestamp(files, base_offset)?.timestamp {
            self.max_timestamp =
                Some(TimestampOffset { timestamp: header.max_timestamp, offset: header.last_offset() });
        }
        Ok(())
    }

    /// Adds an entry for the batch that ends at `last_offset` and starts at `position`, to both indexes.
    pub(crate) fn add(
        &mut self,
        files: &LogFiles,
        base_offset: i64,
        last_offset: i64,
        position: u64,
    ) -> io::Result<()> {
        let (Ok(relative_offset), Ok(position)) = (i32::try_from(last_offset - base_offset), i32::try_from(position))
        else {
            return Ok(());
        };
        if self.offset.entries() > 0 && last_offset <= self.load_last_offset(files, base_offset)? {
            return Ok(());
        }
        let full = self.offset.push(OffsetEntry { relative_offset, position }.encode());
        self.last_offset = Some(last_offset);
        let time_full = self.add_time(files, base_offset)?;
        // Pending entries that cannot be written stay pending; a roll or a clean shutdown tries again.
        if full && !self.is_rebuilding {
            let _ = self.offset.write_out(files);
        }
        if time_full && !self.is_rebuilding {
            let _ = self.time.write_out(files);
        }
        Ok(())
    }

    /// Adds the largest timestamp to the time index if it has increased (`TimeIndex.maybeAppend`).
    pub(crate) fn add_time(&mut self, files: &LogFiles, base_offset: i64) -> io::Result<bool> {
        let max = self.load_max_timestamp(files, base_offset)?;
        let last = self.load_last_time(files, base_offset)?;
        if max.timestamp <= last.timestamp {
            return Ok(false);
        }
        let Ok(relative_offset) = i32::try_from(max.offset - base_offset) else { return Ok(false) };
        self.last_time = Some(max);
        Ok(self.time.push(TimeEntry { timestamp: max.timestamp, relative_offset }.encode()))
    }

    /// Finishes the indexes at a roll or a clean close: indexes the largest timestamp, and trims the files
    /// (`onBecomeInactiveSegment`).
    pub(crate) fn seal(&mut self, files: &LogFiles, base_offset: i64) -> io::Result<()> {
        self.is_rebuilding = false;
        self.add_time(files, base_offset)?;
        // Write the offset index last. As long as it is missing, startup rebuilds all three indexes.
        self.txn.write_out(files)?;
        self.time.trim(files)?;
        self.offset.trim(files)
    }

    /// As [`Self::seal`]. On a full disk the entries stay in memory, and the next startup finds no files and rebuilds
    /// them.
    pub(crate) fn seal_unless_disk_full(&mut self, files: &LogFiles, base_offset: i64) -> io::Result<()> {
        match self.seal(files, base_offset) {
            Err(error) if matches!(Failure::of(&error), Failure::Space) => {
                let offsets = self.offset.all(files)?;
                let times = self.time.all(files)?;
                self.offset.withdraw(files, &offsets)?;
                self.time.withdraw(files, &times)
            }
            sealed => sealed,
        }
    }

    /// Forgets all offsets and times, to rebuild them.
    pub(crate) fn reset(&mut self, files: &LogFiles) -> io::Result<()> {
        self.max_timestamp = None;
        self.last_offset = None;
        self.last_time = None;
        self.is_rebuilding = true;
        self.offset.withdraw(files, &[])?;
        self.time.withdraw(files, &[])?;
        self.confidence = Confidence::Exact;
        self.are_times_verified = true;
        Ok(())
    }

    /// Drops entries at or above `offset` (`truncateTo` of the three indexes). The caller must then truncate the log
    /// file, and run [`Segment::recompute_max_timestamp`](super::Segment::recompute_max_timestamp).
    pub(crate) fn truncate_to(&mut self, files: &LogFiles, base_offset: i64, offset: i64) -> io::Result<()> {
        self.confidence = Confidence::Truncating;
        let keep = self
            .offset
            .partition_point(files, |e| base_offset + i64::from(OffsetEntry::decode(e).relative_offset) < offset)?;
        self.offset.truncate(files, keep)?;
        let keep = self
            .time
            .partition_point(files, |e| base_offset + i64::from(TimeEntry::decode(e).relative_offset) < offset)?;
        self.time.truncate(files, keep)?;
        self.txn.truncate_to(files, offset)?;
        self.max_timestamp = None;
        self.last_offset = None;
        self.last_time = None;
        Ok(())
    }
}
