//! Compares the indexes of aborted transactions with the markers in the log.
//!
//! A `.txnindex` file has no checksum, and a segment without aborts has no such file, so only a scan of the batch
//! headers can show that one is missing or wrong. Compaction scans before it removes anything. Startup scans the last
//! few KiB, which up-to-date consumers read next, and the entire log if it finds a mismatch. The first read_committed
//! reader of batches from before the restart scans those, unless the scrubber already has.

use super::diagnosis::write_aborts;
use super::segment_check::SegmentCheck;
use crate::log::error::{LogError, ReadError, StorageError, log_error_of_read};
use crate::log::files::{TXN_INDEX_SUFFIX, file_name};
use crate::log::producers::{EndTxnMarker, ProducerStateManager};
use crate::log::segment::Segment;
use crate::log::txn_index::AbortedTxn;
use crate::log::unsynced::Unsynced;
use crate::log::{LogSnapshot, LostOffsets};
use ottla_record::batch::{BatchHeader, RECORDS_OFFSET};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

/// The number of bytes at the end of the log that are compared at startup.
const NEWEST_BYTES: u64 = 32 << 10;
/// The number of bytes that one comparison covers ahead of a reader.
const WINDOW_BYTES: u64 = 16 << 20;

/// The correct transaction index entries for a segment's markers within `offsets`, where the index differs.
#[derive(Debug)]
pub(in crate::log) struct Correction {
    segment: Arc<Segment>,
    offsets: Range<i64>,
    entries: Vec<AbortedTxn>,
}

impl Correction {
    /// Corrects the entries in memory.
    fn apply(self) -> Result<(), StorageError> {
        let Correction { segment, offsets, entries } = self;
        let path = segment.files.path(&file_name(segment.base_offset, TXN_INDEX_SUFFIX));
        tracing::warn!(
            "The transaction index {} is missing or corrupt. It is rebuilt from the log, so no action is needed. If \
             this recurs, check the disk.",
            path.display()
        );
        segment.files.findings.count_rebuilt_index();
        segment.with_indexes(|indexes, files| {
            let mut all = indexes.txn.entries(files)?.to_vec();
            all.retain(|txn| !offsets.contains(&txn.last_offset));
            all.extend(entries);
            all.sort_by_key(|txn| txn.last_offset);
            indexes.txn.replace(all);
            Ok(())
        })
    }
}

/// The result of [`compare`].
#[derive(Debug, Default)]
pub(in crate::log) struct Compared {
    pub corrections: Vec<Correction>,
    /// The offsets whose outcome is unknown because a marker may have been in a missing segment. The range extends from
    /// the transaction's first batch to the end of the lost offsets.
    undecided: Option<Range<i64>>,
}

impl LogSnapshot {
    /// Verifies the transaction indexes for the transactional batches from before the restart that checks have seen
    /// within `offsets`.
    pub(in crate::log) fn check_old_aborts(&self, offsets: Range<i64>) -> Result<(), ReadError> {
        self.unchecked_aborts(offsets).try_for_each(|(check, offsets)| self.check_aborts(&check, offsets).map(drop))
    }

    /// Marks the indexes of the segments with `offsets` for another comparison before a read_committed read.
    pub(in crate::log) fn mark_aborts_unverified(&self, offsets: Range<i64>) {
        for check in self.segment_checks(offsets) {
            let mut checked = check.segment.checked();
            checked.transactional = check.segment.base_offset..check.bound;
            checked.aborts = LostOffsets::default();
        }
    }

    /// Returns the ranges that [`Self::check_old_aborts`] still has to check.
    pub(in crate::log) fn unchecked_aborts(
        &self,
        offsets: Range<i64>,
    ) -> impl Iterator<Item = (SegmentCheck<'_>, Range<i64>)> {
        self.segment_checks(offsets.clone()).filter_map(move |check| {
            let checked = check.segment.checked();
            let start = offsets.start.max(checked.transactional.start);
            let end = offsets.end.min(checked.transactional.end);
            let start =
                checked.aborts.first_from(start).filter(|known| known.start <= start).map_or(start, |it| it.end);
            (start < end).then_some((check, start..end))
        })
    }

    /// Compares the indexes for `offsets` of one segment and a window after them, and corrects them in memory. Returns
    /// the offset up to which they are now correct.
    pub(in crate::log) fn check_aborts(&self, check: &SegmentCheck<'_>, offsets: Range<i64>) -> Result<i64, ReadError> {
        let position = check.segment.position_of(offsets.start, check.size)?.unwrap_or(check.size);
        let ahead = check.segment.offset_at_or_after(position + WINDOW_BYTES).ok().flatten();
        let end = ahead.unwrap_or(check.bound).min(check.bound).max(offsets.end);
        // Scan up to the marker of every index entry that covers these offsets, because such an entry may be wrong.
        let until = self.indexed_aborts(offsets.start, end)?.iter().map(|txn| txn.last_offset + 1).fold(end, i64::max);
        let from = |start| compare(self, start, until, |_| Ok::<(), ReadError>(()));
        let Compared { corrections, undecided } = from((check.index, position))?;
        if !corrections.is_empty() {
            self.correct_in_memory(check, corrections)?;
            // Some of the corrected transactions may have begun earlier, so compare again from the previous segment.
            self.correct_in_memory(check, from((check.index.saturating_sub(1), 0))?.corrections)?;
        }
        let end = undecided.as_ref().map_or(end, |undecided| undecided.start.min(end));
        let mut checked = check.segment.checked();
        if checked.is_current_in(self.generation) {
            checked.aborts.add(offsets.start..end);
        }
        drop(checked);
        undecided.filter(|_| end < offsets.end).map_or(Ok(end), |undecided| Err(self.lost_error(undecided)))
    }

    fn correct_in_memory(&self, check: &SegmentCheck<'_>, corrections: Vec<Correction>) -> Result<(), StorageError> {
        for correction in corrections {
            let segment = Arc::clone(&correction.segment);
            // The lock prevents a concurrent truncation.
            let mut checked = segment.checked();
            if !checked.is_current_in(self.generation) {
                return Err(check.outdated());
            }
            correction.apply()?;
            checked.has_corrected_aborts = true;
            segment.files.findings.set_pending();
        }
        Ok(())
    }
}

/// Checks the end of the log after a clean shutdown. Reads nothing if the log has no known transactions.
pub(in crate::log) fn check_newest_aborts(
    log: &LogSnapshot,
    producers: &ProducerStateManager,
    unsynced: &mut Unsynced,
) -> Result<(), LogError> {
    let Some(index) = log.segments.iter().rposition(|s| s.size() > 0) else { return Ok(()) };
    let segment = Arc::clone(&log.segments[index]);
    let last = segment.aborted()?.last().copied();
    let end = log.log_end_offset;
    if last.is_none() && producers.producers().all(|producer| producer.coordinator_epoch < 0) {
        return Ok(());
    }
    let is_beyond_end = last.is_some_and(|txn| txn.last_offset >= end);
    if is_beyond_end {
        segment.with_indexes(|indexes, files| indexes.txn.truncate_to(files, end))?;
        unsynced.note_change(Some(file_name(segment.base_offset, TXN_INDEX_SUFFIX)));
    }
    let compared = |start| compare(log, start, end, |_| Ok::<(), ReadError>(())).map_err(log_error_of_read);
    let from = |start| compared(start).map(|compared| compared.corrections);
    if is_beyond_end || !from(newest_part(log)?)?.is_empty() {
        correct_aborts(from((0, 0))?, unsynced)?;
    }
    Ok(())
}

/// Applies the corrections and writes the index files. On a full disk the entries stay in memory. The log must not have
/// been truncated since it was compared.
pub(in crate::log) fn correct_aborts(
    corrections: Vec<Correction>,
    unsynced: &mut Unsynced,
) -> Result<(), StorageError> {
    for correction in corrections {
        let segment = Arc::clone(&correction.segment);
        correction.apply()?;
        write_aborts(&segment, unsynced)?;
    }
    Ok(())
}

/// Returns the index of a segment, and the start of a batch in it, about [`NEWEST_BYTES`] before the log's end.
fn newest_part(log: &LogSnapshot) -> Result<(usize, u64), StorageError> {
    let mut left = NEWEST_BYTES;
    for (index, segment) in log.segments.iter().enumerate().rev() {
        match segment.size().checked_sub(left) {
            Some(position) => return Ok((index, segment.batch_start_before(position)?)),
            None => left -= segment.size(),
        }
    }
    Ok((0, 0))
}

/// Scans from a segment (given by its index) and a position up to `until`, and then until all transactions that began
/// below that offset have ended. Markers in corrupt ranges are not compared. `on_batch` receives each batch's size.
pub(in crate::log) fn compare<E: From<ReadError>>(
    log: &LogSnapshot,
    (first, mut position): (usize, u64),
    until: i64,
    mut on_batch: impl FnMut(usize) -> Result<(), E>,
) -> Result<Compared, E> {
    let mut compared = Compared::default();
    let mut seen = SeenTxns::default();
    for check in (first..log.segments.len()).map(|index| log.segment_check(index)) {
        let position = std::mem::take(&mut position);
        let end_offset = if check.size == 0 && log.lost.overlaps(check.segment.base_offset..check.bound) {
            Some(check.segment.base_offset)
        } else {
            compare_segment(log, &check, (position, until), &mut seen, &mut compared.corrections, &mut on_batch)?
        };
        let Some(end_offset) = end_offset else { break };
        if let Some(lost) = log.first_lost(end_offset..check.bound) {
            let first_open = std::mem::take(&mut seen).firsts.first().copied();
            compared.undecided = compared.undecided.or(first_open.map(|first| first..lost.end));
        }
    }
    Ok(compared)
}

/// Runs [`compare`] on one segment. Returns the offset after its last batch, or `None` if the comparison is complete.
fn compare_segment<E: From<ReadError>>(
    log: &LogSnapshot,
    check: &SegmentCheck<'_>,
    (position, until): (u64, i64),
    seen: &mut SeenTxns,
    corrections: &mut Vec<Correction>,
    on_batch: &mut impl FnMut(usize) -> Result<(), E>,
) -> Result<Option<i64>, E> {
    let segment = &log.segments[check.index];
    let indexed = segment.aborted().map_err(ReadError::from)?;
    let by_marker: BTreeMap<i64, &AbortedTxn> = indexed.iter().map(|txn| (txn.last_offset, txn)).collect();
    let mut scan = segment.scan(position, check.size)?;
    let mut possible = segment.base_offset..check.bound;
    // These describe the batches since the start of the scan, or since the last corrupt range.
    let mut start = (position == 0).then_some(i64::MIN);
    let mut entries = Vec::new();
    let mut is_in_order = true;
    let mut compare_range = |start: Option<i64>, end: i64, entries: Vec<AbortedTxn>| {
        let offsets = start.unwrap_or(end)..end;
        if !indexed.iter().filter(|txn| offsets.contains(&txn.last_offset)).eq(&entries) {
            corrections.push(Correction { segment: Arc::clone(segment), offsets, entries });
        }
    };
    let done_at = loop {
        let (header, marker) = match scan.next_with_marker() {
            Ok(Some(found)) => found,
            Ok(None) => break None,
            Err(ReadError::Corrupt { .. }) => {
                let start = start.take();
                let entries = std::mem::take(&mut entries);
                if is_in_order {
                    compare_range(start, possible.start, entries);
                }
                *seen = SeenTxns::default();
                continue;
            }
            Err(error) => return Err(error.into()),
        };
        on_batch(header.size_in_bytes())?;
        // The CRC does not cover the base offset. If that is corrupt, the index must not be corrected from it.
        is_in_order &= possible.contains(&header.base_offset);
        possible.start = header.next_offset();
        start.get_or_insert(header.base_offset);
        if header.base_offset >= until && seen.firsts.first().is_none_or(|first| *first >= until) {
            break Some(header.base_offset);
        } else if header.is_control() {
            let marker = EndTxnMarker::read(&header, marker.get(RECORDS_OFFSET..).unwrap_or(&[])).ok().flatten();
            let entry = by_marker.get(&header.base_offset).copied();
            entries.extend(marker.and_then(|marker| seen.on_marker(&header, marker, entry)));
        } else if header.is_transactional() && !seen.open.contains_key(&header.producer_id) {
            seen.open.insert(header.producer_id, header.base_offset);
            seen.firsts.insert(header.base_offset);
        }
    };
    // Ignore index entries for markers that the scan cannot see: those appended after the snapshot was taken, and those
    // in the lost end of a file.
    let end = if check.is_closed() { i64::MAX } else { check.bound };
    let end = log.first_lost(possible.clone()).map_or(end, |lost| lost.start);
    if is_in_order {
        compare_range(start, done_at.unwrap_or(end), entries);
    }
    Ok(done_at.is_none().then_some(possible.start))
}

/// The transactions whose batches a walk has seen. They may have begun before its start.
#[derive(Default)]
struct SeenTxns {
    /// The first offset of each producer's open transaction, by producer id.
    open: BTreeMap<i64, i64>,
    /// The values of `open`.
    firsts: BTreeSet<i64>,
    /// The offset of each producer's last marker, by producer id.
    ended: BTreeMap<i64, i64>,
}

impl SeenTxns {
    /// Returns the index entry that a marker needs: `indexed`, if that agrees with what was seen.
    fn on_marker(
        &mut self,
        header: &BatchHeader,
        marker: EndTxnMarker,
        indexed: Option<&AbortedTxn>,
    ) -> Option<AbortedTxn> {
        let producer_id = header.producer_id;
        let last_offset = header.base_offset;
        let first = self.open.remove(&producer_id);
        // A consumer treats any marker as the end of an aborted transaction that began before it.
        let previous = self.ended.insert(producer_id, last_offset);
        if let Some(first) = first {
            self.firsts.remove(&first);
        }
        if !marker.abort {
            return None;
        }
        let last_stable_offset = self.firsts.first().copied().unwrap_or(last_offset + 1);
        let fits = |txn: &&AbortedTxn| {
            txn.producer_id == producer_id
                && (previous.map_or(0, |marker| marker + 1)..=first.unwrap_or(last_offset)).contains(&txn.first_offset)
                && txn.decided_below() <= last_stable_offset
        };
        let needed =
            first.map(|first_offset| AbortedTxn { producer_id, first_offset, last_offset, last_stable_offset });
        indexed.filter(fits).copied().or(needed)
    }
}
