//! Transactions whose marker was lost, and then passed by the log start offset.
//!
//! Lost offsets below the start are never repaired. Such a transaction would hold up read_committed readers for ever,
//! although all its records are deleted.

use super::Log;
use super::error::{LogError, ReadError, log_error_of_read};
use std::ops::Range;

impl Log {
    /// Ends the open transactions without a record from the log's start on, if `has_hole` says so of the offsets
    /// between their last record and the start.
    pub(super) fn end_deleted_transactions(
        &mut self,
        has_hole: impl Fn(&Log, Range<i64>) -> Result<bool, ReadError>,
    ) -> Result<(), LogError> {
        let mut has_ended = false;
        for (first_offset, id) in self.producers.open_transactions(0..self.log_start_offset) {
            let Some(producer) = self.producers.get(id) else { continue };
            let deleted = producer.last_data_offset().max(first_offset) + 1..self.log_start_offset;
            if !deleted.is_empty() && has_hole(self, deleted).map_err(log_error_of_read)? {
                self.producers.move_transaction(first_offset, None);
                has_ended = true;
            }
        }
        if !has_ended {
            return Ok(());
        }
        self.snapshot = None;
        // These snapshots would open the transactions again at the next start. A tiered log cannot do without its
        // first.
        let first = self.segments.first().filter(|_| self.config.tiering.is_some()).map_or(0, |it| it.base_offset + 1);
        let removed = self.producers.remove_snapshots(&self.files, first..);
        self.note_change(None);
        Ok(removed.map_err(|error| self.files.error("producer snapshot", error))?)
    }

    /// Whether the segments that are still there lack one of `offsets`. A replay reads them below the start too, where
    /// no loss is remembered.
    pub(super) fn lacks_a_batch(&self, offsets: Range<i64>) -> Result<bool, ReadError> {
        let mut next = offsets.start.max(self.segments.first().map_or(0, |first| first.base_offset));
        let from = self.segments.partition_point(|segment| segment.base_offset <= next).saturating_sub(1);
        for segment in self.segments.iter().skip(from).take_while(|segment| segment.base_offset < offsets.end) {
            let Some(position) = segment.position_of(next, segment.size())? else { continue };
            let mut scan = segment.scan(position, segment.size())?;
            while next < offsets.end {
                match scan.next_with_marker() {
                    Ok(None) => break,
                    Ok(Some((header, _))) if header.base_offset <= next => next = header.next_offset(),
                    Ok(Some(_)) | Err(ReadError::Corrupt { .. }) => return Ok(true),
                    Err(error) => return Err(error),
                }
            }
        }
        Ok(next < offsets.end)
    }
}
