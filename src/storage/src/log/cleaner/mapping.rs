//! The first pass of a cleaning: fills the offset map from the dirty segments, and verifies the transaction indexes that
//! it relies on. It does not change the log.

use super::batches::Batches;
use super::candidate::between;
use super::filter::{self, FilterError};
use super::transactions::Transactions;
use super::{CleanError, Cleaning, PACE_BYTES, uncleanable};
use crate::log::integrity::txn_index_check::{self, Correction};
use crate::log::segment::{SCAN_BYTES, Segment};
use std::ops::ControlFlow;

impl Cleaning {
    /// Checks the batches that this process has not written or checked. A cleaned segment counts as checked, so a
    /// corrupt offset or epoch that was copied into it would go unnoticed.
    pub(super) fn check_old_batches(&self, pace: &mut dyn FnMut(usize) -> bool) -> Result<(), CleanError> {
        let offsets = self.log.local_start_offset..self.candidate.first_uncleanable_offset;
        self.log.check_segments(offsets, |bytes| if pace(bytes) { self.check() } else { Err(CleanError::Aborted) })
    }

    /// Fills the offset map from the dirty segments (`buildOffsetMap`).
    pub(super) fn build_map(&mut self, pace: &mut dyn FnMut(usize) -> bool) -> Result<(), CleanError> {
        let start = self.candidate.first_dirty_offset;
        let end = self.candidate.first_uncleanable_offset;
        let log = self.log.clone();
        let dirty = between(&log, start, end);
        let mut transactions = Transactions::default();
        transactions.add_aborted(log.indexed_aborts(start, end)?);
        for (index, segment) in dirty.iter().enumerate() {
            let next = dirty.get(index + 1).map_or(end, |s| s.base_offset);
            if self.map_segment(segment, start, &mut transactions, pace)? {
                break;
            }
            // Advance past any offset gap at the end of the segment.
            self.map.update_latest_offset(next - 1);
        }
        Ok(())
    }

    /// Returns corrections for the transaction index entries that this cleaning relies on. A missing entry would let an
    /// aborted record replace a committed one; a wrong one would remove committed records.
    pub(super) fn compare_aborts(
        &mut self,
        pace: &mut dyn FnMut(usize) -> bool,
    ) -> Result<Vec<Correction>, CleanError> {
        let start = self.candidate.first_dirty_offset;
        let end = self.candidate.first_uncleanable_offset;
        let indexed = self.log.indexed_aborts(0, end)?;
        if std::mem::replace(&mut self.has_compared_aborts, true) || (indexed.is_empty() && !self.has_met_transaction) {
            return Ok(Vec::new());
        }
        let from = indexed.iter().map(|txn| txn.first_offset).fold(start, i64::min);
        let until = indexed.iter().map(|txn| txn.last_offset.saturating_add(1)).fold(end, i64::max);
        let first = self.log.segments.partition_point(|s| s.base_offset <= from).saturating_sub(1);
        let mut since_pace = 0;
        txn_index_check::compare(&self.log, (first, 0), until, |batch_bytes| {
            since_pace += batch_bytes.min(SCAN_BYTES);
            if since_pace >= PACE_BYTES && !pace(std::mem::take(&mut since_pace)) {
                return Err(CleanError::Aborted);
            }
            self.check()
        })
        .map(|compared| compared.corrections)
    }

    /// Puts a segment's keys into the map. Returns whether the map is full.
    fn map_segment(
        &mut self,
        segment: &Segment,
        start: i64,
        transactions: &mut Transactions,
        pace: &mut dyn FnMut(usize) -> bool,
    ) -> Result<bool, CleanError> {
        let mut batches = Batches::open(&self.log, segment, start, self.guard.clone())?;
        while let Some((header, batch)) = batches.next(pace)? {
            self.stats.map_bytes_read += batch.len() as u64;
            self.has_met_transaction |= header.is_transactional();
            let corrupt = |error: FilterError| uncleanable(segment, &header, &error.to_string());
            let upgraded = filter::upgraded(&header, batch).map_err(corrupt)?;
            let (header, batch) =
                upgraded.as_ref().map_or((header, batch), |(header, batch, _)| (*header, batch.as_ref()));
            if header.is_control() {
                let marker = filter::marker(&header, batch).map_err(corrupt)?;
                transactions.on_control_batch(header.producer_id, header.last_offset(), marker);
            } else if !transactions.on_batch(header.producer_id, header.last_offset(), header.is_transactional()) {
                let mapped = filter::walk(&header, batch, |record| {
                    let (record, key) = self.map.hash_key(record)?;
                    let offset = header.record_offset(record.offset_delta);
                    let key = key.filter(|_| offset >= start);
                    let is_full =
                        key.is_some_and(|key| self.map.len() >= self.max_entries || !self.map.put_hash(key, offset));
                    Ok(if is_full { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
                });
                if mapped.map_err(corrupt)?.is_break() {
                    return Ok(true);
                }
            }
            if header.last_offset() >= start {
                self.map.update_latest_offset(header.last_offset());
            }
        }
        Ok(false)
    }
}
