//! The lookups of ListOffsets: the ends of a log, and its records by timestamp.
//!
//! A search fails if the record that it wants may be a lost one.
//!
//! A *brief* search is one that a data worker may run. It reads little, and only bytes that were checked before. It
//! finds what the full search would, or gives up.

use super::LogSnapshot;
use crate::log::error::ReadError;
use crate::log::integrity::segment_check::SegmentCheck;
use crate::log::reader::out_of_memory;
use crate::log::segment::Segment;
use ottla_base::work_memory::{self, Denied};
use ottla_record::batch::{BatchError, BatchHeader, RecordStream, legacy};
use std::collections::BTreeMap;

/// The most segments that a lookup on a data worker looks at.
const SEGMENTS_MAX: usize = 64;
/// The most bytes of a segment that a brief search passes or reads.
const BRIEF_BYTES: u64 = 128 << 10;
/// The most bytes that a brief search decompresses. It reads the records of only one batch.
const BRIEF_DECOMPRESSED_BYTES: usize = 256 << 10;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Effort {
    Brief,
    Full,
}

impl Effort {
    /// Ends a brief search unless the next step `is_cheap`.
    fn require(self, is_cheap: impl FnOnce() -> bool) -> Result<(), ReadError> {
        if self == Effort::Full || is_cheap() { Ok(()) } else { Err(ReadError::given_up()) }
    }

    /// Ends a brief search.
    fn require_full(self) -> Result<(), ReadError> {
        self.require(|| false)
    }

    /// Returns the confirmed largest timestamp of a segment. Ends a brief search if that needs the disk.
    fn largest_timestamp(self, segment: &Segment) -> Result<i64, ReadError> {
        if let Some(timestamp) = segment.cached_largest_timestamp() {
            return Ok(timestamp);
        }
        self.require_full()?;
        segment.confirm_max_timestamp()?;
        Ok(segment.largest_timestamp()?)
    }
}

/// An offset that was looked up by its time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimestampAndOffset {
    /// The record's timestamp, or -1 for lookups for which Kafka returns none.
    pub timestamp: i64,
    pub offset: i64,
    /// The epoch of its batch, if known.
    pub leader_epoch: Option<i32>,
}

impl LogSnapshot {
    /// Returns the log start offset and its epoch (ListOffsets with timestamp -2).
    pub fn earliest(&self) -> TimestampAndOffset {
        let epoch = self.epochs.earliest().filter(|e| e.start_offset <= self.log_start_offset).map(|e| e.epoch);
        TimestampAndOffset { timestamp: -1, offset: self.log_start_offset, leader_epoch: epoch }
    }

    /// Returns an offset with its epoch, as ListOffsets returns it for tiered storage.
    pub fn with_epoch(&self, offset: i64) -> TimestampAndOffset {
        TimestampAndOffset { timestamp: -1, offset, leader_epoch: self.epochs.epoch_for_offset(offset) }
    }

    /// Returns the log end offset and the latest epoch (a follower's ListOffsets with timestamp -1).
    #[cfg(test)]
    pub(crate) fn latest(&self) -> TimestampAndOffset {
        TimestampAndOffset { timestamp: -1, offset: self.log_end_offset, leader_epoch: self.epochs.latest_epoch() }
    }

    /// Whether it is known without the disk that [`LogSnapshot::offset_for_timestamp`] returns `None`.
    pub fn is_known_to_end_before(&self, timestamp: i64) -> bool {
        let is_earlier = |index: usize| {
            self.size_of(index) == 0 || self.segments[index].cached_largest_timestamp().is_some_and(|it| it < timestamp)
        };
        self.is_short_and_intact() && (0..self.segments.len()).rev().all(is_earlier)
    }

    fn is_short_and_intact(&self) -> bool {
        self.segments.len() <= SEGMENTS_MAX && self.first_lost(self.local_start_offset..self.log_end_offset).is_none()
    }

    /// Searches briefly for `timestamp`, or without one for the largest. Returns `None` if the full search is needed,
    /// which also reports any error.
    pub fn search_briefly(&self, timestamp: Option<i64>) -> Option<Option<TimestampAndOffset>> {
        let search = || match timestamp {
            Some(timestamp) => self.find_timestamp(timestamp, Effort::Brief),
            None => self.find_max_timestamp(Effort::Brief),
        };
        if self.is_short_and_intact() { work_memory::inline(search)?.ok() } else { None }
    }

    /// Returns the first record at or after `timestamp` (ListOffsets with a time). `None` when there is none.
    pub fn offset_for_timestamp(&self, timestamp: i64) -> Result<Option<TimestampAndOffset>, ReadError> {
        self.find_timestamp(timestamp, Effort::Full)
    }

    fn find_timestamp(&self, timestamp: i64, effort: Effort) -> Result<Option<TimestampAndOffset>, ReadError> {
        let mut found = None;
        for check in (0..self.segments.len()).map(|index| self.segment_check(index)) {
            // Skip empty segments, whose largest timestamp would be the file's modification time.
            if check.size == 0 || effort.largest_timestamp(check.segment)? < timestamp {
                continue;
            }
            let start = check.segment.position_for_timestamp(timestamp, self.log_start_offset)?;
            found = self.find_record(
                &check,
                (start, effort),
                |header| header.max_timestamp >= timestamp && header.last_offset() >= self.log_start_offset,
                |offset, time| time >= timestamp && offset >= self.log_start_offset,
            )?;
            if found.is_none() {
                // According to the time index such a record exists, so it may be lost.
                self.fail_if_lost(check.segment.base_offset.max(self.log_start_offset)..check.bound)?;
                if check.segment.has_only_upper_bound() {
                    continue;
                }
            }
            break;
        }
        self.fail_if_lost_before(found.map_or(self.log_end_offset, |found| found.offset))?;
        Ok(found)
    }

    /// Fails if no record lies between a lost offset and `offset`: the record that a search wants may be a lost one.
    fn fail_if_lost_before(&self, offset: i64) -> Result<(), ReadError> {
        let mut from = self.local_start_offset;
        let mut last = None;
        while let Some(lost) = self.first_lost(from..offset).filter(|_| from < offset) {
            from = lost.end;
            last = Some(lost);
        }
        let Some(lost) = last else { return Ok(()) };
        let has_record = from < offset && self.read(from, 1, offset, true)?.size > 0;
        if has_record { Ok(()) } else { Err(self.lost_error(lost)) }
    }

    /// Returns the first record with the largest timestamp (ListOffsets -3). `None` for a log without timestamps.
    pub fn max_timestamp_offset(&self) -> Result<Option<TimestampAndOffset>, ReadError> {
        self.find_max_timestamp(Effort::Full)
    }

    fn find_max_timestamp(&self, effort: Effort) -> Result<Option<TimestampAndOffset>, ReadError> {
        // The real maxima of the segments whose time index states a timestamp that no batch has.
        let mut scanned = BTreeMap::new();
        let found = loop {
            let max_of =
                |index: usize| scanned.get(&index).copied().map_or_else(|| self.segments[index].max_timestamp(), Ok);
            let mut best: Option<(usize, i64)> = None;
            for (index, segment) in self.segments.iter().enumerate() {
                effort.largest_timestamp(segment)?;
                let timestamp = max_of(index)?.timestamp;
                if best.is_none_or(|(_, best)| timestamp > best) {
                    best = Some((index, timestamp));
                }
            }
            let Some((index, _)) = best else { return Ok(None) };
            let check = self.segment_check(index);
            let max = max_of(index)?;
            if check.size > 0 {
                // An unreadable index costs a scan, but does not fail the search.
                let start = check.segment.position_near(max.offset).unwrap_or(0);
                let batch_matches = |header: &BatchHeader| header.max_timestamp == max.timestamp;
                let found =
                    self.find_record(&check, (start, effort), batch_matches, |_, time| time == max.timestamp)?;
                if found.is_some() {
                    break found;
                }
            }
            self.fail_if_lost(max.offset.max(self.log_start_offset)..check.bound)?;
            if check.size == 0 || scanned.contains_key(&index) {
                break None;
            }
            effort.require_full()?;
            // The index is right if the batch was appended after this snapshot, or compaction has emptied it.
            if check.segment.batch_of(max).is_some() {
                break None;
            }
            scanned.insert(index, check.segment.scan_max_timestamp(check.size)?);
        };
        // The newest records may be lost.
        self.fail_if_lost_before(self.log_end_offset)?;
        Ok(found)
    }

    fn find_record(
        &self,
        check: &SegmentCheck<'_>,
        (start, effort): (u64, Effort),
        batch_matches: impl Fn(&BatchHeader) -> bool,
        record_matches: impl Fn(i64, i64) -> bool,
    ) -> Result<Option<TimestampAndOffset>, ReadError> {
        let segment = check.segment;
        let brief_end = check.size.min(start + BRIEF_BYTES);
        effort.require(|| check.is_checked(&(start..brief_end)))?;
        let limit = if effort == Effort::Brief { BRIEF_DECOMPRESSED_BYTES } else { usize::MAX };
        let mut scan = segment.scan(start, check.size)?;
        scan.is_brief = effort == Effort::Brief;
        while let Some(batch) = scan.next_intact()? {
            effort.require(|| batch.position + batch.header.size_in_bytes() as u64 <= brief_end)?;
            if !batch_matches(&batch.header) {
                continue;
            }
            // Also check the skipped batches, because a corrupt timestamp may have hidden a match.
            check.check(start..batch.position + 1)?;
            if segment
                .checked()
                .corruption_from(batch.position)
                .is_some_and(|corruption| corruption.start <= batch.position)
            {
                continue;
            }
            let searched = scan.with_batch(&batch, |bytes| first_record(&batch.header, bytes, limit, &record_matches));
            match searched?.flatten() {
                Ok(None) => effort.require_full()?,
                Ok(found) => return Ok(found),
                Err(BatchError::TooLarge { limit }) => {
                    return Err(segment.error(out_of_memory(Denied::TooLarge { limit_bytes: limit })).into());
                }
                Err(error) => return Err(segment.corrupt(batch.position, error.to_string())),
            }
        }
        effort.require(|| brief_end == check.size)?;
        check.check(start..check.size)?;
        Ok(None)
    }
}

/// Returns the first record of a stored batch whose offset and timestamp match. `limit` is for its decompressed bytes.
pub(crate) fn first_record(
    stored: &BatchHeader,
    batch: &[u8],
    limit: usize,
    matches: &dyn Fn(i64, i64) -> bool,
) -> Result<Option<TimestampAndOffset>, BatchError> {
    let upgraded = stored.is_legacy().then(|| legacy::upgrade(batch, limit)).transpose()?;
    let batch = upgraded.as_deref().unwrap_or(batch);
    let header = BatchHeader::parse(batch)?;
    // Records are streamed, so batches that Kafka accepted above this broker's size limit can be searched too.
    let mut records = RecordStream::new(batch, limit)?;
    while let Some(record) = records.next_meta() {
        let record = record?;
        let offset = header.record_offset(record.offset_delta);
        let timestamp = header.record_timestamp(record.timestamp_delta);
        if matches(offset, timestamp) {
            let epoch = header.partition_leader_epoch;
            return Ok(Some(TimestampAndOffset { timestamp, offset, leader_epoch: (epoch >= 0).then_some(epoch) }));
        }
    }
    Ok(None)
}
