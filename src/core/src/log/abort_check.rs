//! Compares the indexes of aborted transactions with the markers in the log.
//!
//! A `.txnindex` has no checksum, and a segment without aborts has none, so only the batches can tell that one is lost
//! or wrong. That costs a walk over their headers. Compaction pays it before it removes anything. A start pays it for
//! the log's last few KiB, which consumers that had caught up read next, and for all of the log if those disagree.

use super::error::{LogError, ReadError, StorageError, log_error_of_read};
use super::files::{TXN_INDEX_SUFFIX, file_name};
use super::producers::EndTxnMarker;
use super::segment::Segment;
use super::txn_index::AbortedTxn;
use super::{Log, LogSnapshot};
use ottla_record::batch::{BatchHeader, RECORDS_OFFSET};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

/// How much of the log's end a start compares.
const NEWEST_BYTES: u64 = 32 << 10;

/// What the index of a segment has to say of the markers within `offsets`, and does not.
#[derive(Debug)]
pub(super) struct Correction {
    segment: Arc<Segment>,
    offsets: Range<i64>,
    entries: Vec<AbortedTxn>,
}

impl Log {
    /// After a clean stop. Reads nothing of a log that knows of no transactions.
    pub(super) fn check_newest_aborts(&mut self) -> Result<(), LogError> {
        let Some(index) = self.segments.iter().rposition(|s| s.size() > 0) else { return Ok(()) };
        let segment = Arc::clone(&self.segments[index]);
        let (last, end) = (segment.aborted()?.last().copied(), self.log_end_offset);
        if last.is_none() && self.producers().all(|producer| producer.coordinator_epoch < 0) {
            return Ok(());
        }
        let is_beyond_end = last.is_some_and(|txn| txn.last_offset >= end);
        if is_beyond_end {
            segment.with_indexes(|indexes, files| indexes.txn.truncate_to(files, end))?;
            self.note_change(Some(file_name(segment.base_offset, TXN_INDEX_SUFFIX)));
        }
        let log = self.snapshot();
        let from = |start| compare(&log, start, end, |_| Ok::<(), ReadError>(())).map_err(log_error_of_read);
        if is_beyond_end || !from(newest_part(&log)?)?.is_empty() {
            self.correct_aborts(from((0, 0))?)?;
        }
        Ok(())
    }

    /// Precondition: the log was not truncated since it was compared. On a full disk the entries stay in memory.
    pub(super) fn correct_aborts(&mut self, corrections: Vec<Correction>) -> Result<(), StorageError> {
        for Correction { segment, offsets, entries } in corrections {
            let name = file_name(segment.base_offset, TXN_INDEX_SUFFIX);
            tracing::warn!("{} is missing or damaged; it is rebuilt from the log", self.files.path(&name).display());
            self.note_change(Some(name));
            let written = segment.with_indexes(|indexes, files| {
                let mut all = indexes.txn.entries(files)?.to_vec();
                all.retain(|txn| !offsets.contains(&txn.last_offset));
                all.extend(entries);
                all.sort_by_key(|txn| txn.last_offset);
                indexes.txn.replace(all);
                indexes.txn.write_out(files)
            });
            match written {
                Err(error) if !error.is_disk_full() => return Err(error),
                _ => {}
            }
        }
        Ok(())
    }
}

/// The index of a segment, and the start of a batch in it, about [`NEWEST_BYTES`] before the log's end.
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

/// Walks from a segment (its index in the log) and a position in it up to `until`, and on until the transactions that
/// began below that have ended. A segment with damage is not judged. `on_batch` is told each batch's size.
pub(super) fn compare<E: From<ReadError>>(
    log: &LogSnapshot,
    (first, mut position): (usize, u64),
    until: i64,
    mut on_batch: impl FnMut(usize) -> Result<(), E>,
) -> Result<Vec<Correction>, E> {
    let (mut corrections, mut met) = (Vec::new(), Met::default());
    for (index, segment) in log.segments.iter().enumerate().skip(first) {
        let indexed = segment.aborted().map_err(ReadError::from)?;
        let by_marker: BTreeMap<i64, &AbortedTxn> = indexed.iter().map(|txn| (txn.last_offset, txn)).collect();
        let mut scan = segment.scan(position, log.size_of(index))?;
        let mut start = (std::mem::take(&mut position) == 0).then_some(i64::MIN);
        // The active segment's index may be ahead of the view.
        let mut end = if index + 1 == log.segments.len() { log.log_end_offset } else { i64::MAX };
        let (mut entries, mut is_damaged, mut is_done) = (Vec::new(), false, false);
        let mut possible = segment.base_offset..log.segments.get(index + 1).map_or(end, |next| next.base_offset);
        while !is_done {
            let (header, marker) = match scan.next_with_marker() {
                Ok(Some(found)) => found,
                Ok(None) => break,
                Err(ReadError::Corrupt { .. }) => {
                    (is_damaged, met) = (true, Met::default());
                    continue;
                }
                Err(error) => return Err(error.into()),
            };
            on_batch(header.size_in_bytes())?;
            // No CRC covers the offset.
            is_damaged |= !possible.contains(&header.base_offset);
            possible.start = header.next_offset();
            start.get_or_insert(header.base_offset);
            if header.base_offset >= until && met.firsts.first().is_none_or(|first| *first >= until) {
                (end, is_done) = (header.base_offset, true);
            } else if header.is_control() {
                let marker = EndTxnMarker::read(&header, marker.get(RECORDS_OFFSET..).unwrap_or(&[])).ok().flatten();
                let entry = by_marker.get(&header.base_offset).copied();
                entries.extend(marker.and_then(|marker| met.on_marker(&header, marker, entry)));
            } else if header.is_transactional() && !met.open.contains_key(&header.producer_id) {
                met.open.insert(header.producer_id, header.base_offset);
                met.firsts.insert(header.base_offset);
            }
        }
        let offsets = start.unwrap_or(end)..end;
        if !is_damaged && !indexed.iter().filter(|txn| offsets.contains(&txn.last_offset)).eq(&entries) {
            corrections.push(Correction { segment: Arc::clone(segment), offsets, entries });
        }
        if is_done {
            break;
        }
    }
    Ok(corrections)
}

/// The transactions of which a walk has met batches. They may have begun earlier than it can tell.
#[derive(Default)]
struct Met {
    /// Producer → the first batch of its open transaction.
    open: BTreeMap<i64, i64>,
    /// The values of `open`.
    firsts: BTreeSet<i64>,
    /// Producer → the marker of its last transaction.
    ended: BTreeMap<i64, i64>,
}

impl Met {
    /// The entry that a marker needs: `indexed`, if that fits all that was met.
    fn on_marker(
        &mut self,
        header: &BatchHeader,
        marker: EndTxnMarker,
        indexed: Option<&AbortedTxn>,
    ) -> Option<AbortedTxn> {
        let (producer_id, last_offset) = (header.producer_id, header.base_offset);
        let (first, previous) = (self.open.remove(&producer_id), self.ended.get(&producer_id).copied());
        if let Some(first) = first {
            self.firsts.remove(&first);
            self.ended.insert(producer_id, last_offset);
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
