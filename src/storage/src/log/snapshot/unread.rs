//! The age of the oldest record that a group has yet to read: the time since it was appended to this replica.
//!
//! Transaction markers, aborted records and offsets that compaction has removed do not count. Neither do records after
//! an open transaction, unless the group's offset shows that it reads uncommitted records.
//!
//! Invariants
//! - Nothing is read from remote storage. A log without transactions and compaction is read only for records from
//!   before startup, whose time has to be estimated. What a search has read is remembered.
//! - Only headers are read, without a check, so the result is fit for monitoring and for nothing else.

use super::LogSnapshot;
use crate::log::arrivals::Arrivals;
use crate::log::error::ReadError;
use crate::log::files::{PARTITION_METADATA, lock};
use crate::log::segment::Segment;
use ottla_record::batch::BatchHeader;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, Weak};

/// The most searches that one log remembers.
const SEARCHES_MAX: usize = 256;
/// If a segment's newest timestamp is further than this from its last write, its timestamps are ignored.
const SKEW_MS_MAX: u64 = 3_600_000;

/// What a log keeps for [`LogSnapshot::unread_age_ms`]. Its lock is never held during I/O.
#[derive(Debug, Default)]
pub(in crate::log) struct UnreadState {
    arrivals: Arrivals,
    /// The offset from which this process has appended all batches, and none of a transaction.
    plain_from: Option<i64>,
    /// The results of searches, by the offset at which they began.
    searches: BTreeMap<i64, Found>,
    /// The generation and the segments for which `searches` hold.
    searched: (u64, Weak<Vec<Arc<Segment>>>),
    /// When the log was created, once that has been looked up.
    created_ms: Option<i64>,
}

impl UnreadState {
    pub(in crate::log) fn on_append(&mut self, offsets: Range<i64>, has_transaction: bool, wall_ms: i64) {
        let plain_from = self.plain_from.map_or(offsets.start, |from| from.min(offsets.start));
        self.plain_from = Some(if has_transaction { offsets.end } else { plain_from });
        self.arrivals.add(offsets, wall_ms);
    }
}

#[derive(Clone, Copy, Debug)]
enum Found {
    Record { offset: i64, appended_ms: i64 },
    NoRecordBelow(i64),
}

/// The circumstances of [`LogSnapshot::unread_age_ms`].
#[derive(Debug)]
pub struct AgeLookup<'a> {
    pub wall_ms: i64,
    pub is_compacted: bool,
    /// How many more batch headers may be read. A search that runs out of them resumes at the next lookup.
    pub headers_left: &'a mut usize,
}

impl LogSnapshot {
    /// Returns the age of the first record at or after `offset`, which is 0 only if there is none. Returns `None` if
    /// it is unknown. `uploaded_ms` returns when a remote offset's segment was uploaded. This may wait for the disk.
    pub fn unread_age_ms(
        &self,
        offset: i64,
        lookup: AgeLookup<'_>,
        uploaded_ms: impl FnOnce(i64) -> Option<i64>,
    ) -> Result<Option<i64>, ReadError> {
        let offset = offset.max(self.log_start_offset);
        let end = if offset > self.last_stable_offset { self.high_watermark } else { self.last_stable_offset };
        if offset >= end {
            return Ok(Some(0));
        }
        let (arrived_ms, is_plain) = {
            let state = lock(&self.unread);
            (state.arrivals.time_of(offset), state.plain_from.is_some_and(|from| from <= offset))
        };
        let may_be_removed = lookup.is_compacted && self.segments.last().is_some_and(|it| offset < it.base_offset);
        let appended_ms = if is_plain && !may_be_removed {
            arrived_ms
        } else if self.is_remote(offset) {
            // A single offset may be a marker, which only the remote segment would show.
            arrived_ms.or_else(|| uploaded_ms(offset)).filter(|_| offset + 1 < end)
        } else {
            match self.search(offset..end, lookup.headers_left)? {
                Found::Record { offset, appended_ms } if offset < end => Some(appended_ms),
                Found::NoRecordBelow(offset) if offset < end => None,
                Found::Record { .. } | Found::NoRecordBelow(_) => return Ok(Some(0)),
            }
        };
        Ok(appended_ms.map(|appended_ms| lookup.wall_ms.saturating_sub(appended_ms).max(1)))
    }

    /// As [`Self::scan_for_record`], but continues an earlier search from the same offset.
    fn search(&self, offsets: Range<i64>, headers_left: &mut usize) -> Result<Found, ReadError> {
        let is_current = |it: &UnreadState| {
            it.searched.0 == self.generation && it.searched.1.as_ptr() == Arc::as_ptr(&self.segments)
        };
        let earlier = {
            let state = lock(&self.unread);
            state.searches.get(&offsets.start).copied().filter(|_| is_current(&state))
        };
        let found = match earlier {
            None => self.scan_for_record(offsets.clone(), headers_left)?,
            Some(Found::NoRecordBelow(from)) if from < offsets.end => {
                self.scan_for_record(from..offsets.end, headers_left)?
            }
            Some(found) => return Ok(found),
        };
        // An undecided transaction may still be aborted.
        if !matches!(found, Found::Record { offset, .. } if offset >= self.last_stable_offset) {
            let mut state = lock(&self.unread);
            if !is_current(&state) || state.searches.len() >= SEARCHES_MAX {
                state.searches.clear();
                state.searched = (self.generation, Arc::downgrade(&self.segments));
            }
            state.searches.insert(offsets.start, found);
        }
        Ok(found)
    }

    /// Finds the first of `offsets` that a `read_committed` consumer may receive.
    fn scan_for_record(&self, offsets: Range<i64>, headers_left: &mut usize) -> Result<Found, ReadError> {
        let mut from = offsets.start;
        for check in self.segment_checks(offsets.clone()).filter(|it| it.size > 0) {
            if *headers_left == 0 {
                return Ok(Found::NoRecordBelow(from));
            }
            let mut scan = check.segment.scan_near(from, check.size)?;
            while let Some(header) = scan.next_intact()?.map(|batch| batch.header) {
                let Some(left) = headers_left.checked_sub(1) else { return Ok(Found::NoRecordBelow(from)) };
                *headers_left = left;
                if header.base_offset >= offsets.end {
                    return Ok(Found::NoRecordBelow(offsets.end));
                }
                if header.last_offset() >= from && self.has_records(&header)? {
                    let offset = from.max(header.base_offset);
                    let arrived_ms = lock(&self.unread).arrivals.time_of(offset);
                    let appended_ms = arrived_ms.map_or_else(|| self.estimate_ms(check.index, &header), Ok)?;
                    return Ok(Found::Record { offset, appended_ms });
                }
                from = from.max(header.next_offset());
            }
        }
        Ok(Found::NoRecordBelow(offsets.end))
    }

    fn has_records(&self, header: &BatchHeader) -> Result<bool, ReadError> {
        // Compaction leaves batches without records.
        if header.is_control() || (header.record_count == 0 && !header.is_legacy()) {
            return Ok(false);
        }
        Ok(!header.is_transactional() || {
            let aborted = self.indexed_aborts(header.base_offset, header.next_offset())?;
            !aborted.iter().any(|txn| txn.producer_id == header.producer_id)
        })
    }

    /// Estimates when a batch from before startup was appended to the segment at `index`. That was after the last write
    /// to the previous segment, and not after the last write to its own. Timestamps decide only between those bounds.
    fn estimate_ms(&self, index: usize, header: &BatchHeader) -> Result<i64, ReadError> {
        let segment = &self.segments[index];
        let (written_ms, newest) = segment.times_at_opening()?;
        if written_ms.abs_diff(newest) > SKEW_MS_MAX {
            return Ok(written_ms);
        }
        let began_ms = index.checked_sub(1).map_or_else(|| self.created_ms(), |it| self.segments[it].modified_ms());
        let timestamp = header.max_timestamp.max(segment.timestamp_before(header.base_offset)?);
        Ok(timestamp.saturating_add(written_ms - newest).max(began_ms).min(written_ms))
    }

    /// Returns when the log's topic id was written, or 0 if that is unknown.
    fn created_ms(&self) -> i64 {
        let known = lock(&self.unread).created_ms;
        known.unwrap_or_else(|| {
            let entries = self.segments.first().and_then(|it| it.files.storage.read_dir(&it.files.dir()).ok());
            let Some(entries) = entries else { return 0 };
            let created_ms = entries.iter().find(|it| it.name == PARTITION_METADATA).map_or(0, |it| it.modified_ms);
            *lock(&self.unread).created_ms.insert(created_ms)
        })
    }
}
