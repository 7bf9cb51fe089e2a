//! Ends transactions whose marker was lost and now lies below the log start offset.
//!
//! Lost offsets below the start are never repaired. Such a transaction would hold up read_committed readers for ever,
//! although all its records are deleted.

use crate::log::error::ReadError;
use crate::log::producers::ProducerStateManager;
use crate::log::segment::Segment;
use std::ops::Range;
use std::sync::Arc;

/// Ends each open transaction whose records all lie below `log_start_offset`, if `has_hole` reports missing batches
/// between its last record and that offset. Returns whether it has ended any.
pub(in crate::log) fn end_transactions_below(
    producers: &mut ProducerStateManager,
    log_start_offset: i64,
    has_hole: impl Fn(Range<i64>) -> Result<bool, ReadError>,
) -> Result<bool, ReadError> {
    let mut has_ended = false;
    for (first_offset, id) in producers.open_transactions(0..log_start_offset) {
        let Some(producer) = producers.get(id) else { continue };
        let deleted = producer.last_data_offset().max(first_offset) + 1..log_start_offset;
        if !deleted.is_empty() && has_hole(deleted)? {
            producers.move_transaction(first_offset, None);
            has_ended = true;
        }
    }
    Ok(has_ended)
}

/// Whether any of `offsets` is missing from the remaining segments. A replay also reads them below the log start
/// offset, where losses are not tracked.
pub(in crate::log) fn is_batch_missing(segments: &[Arc<Segment>], offsets: Range<i64>) -> Result<bool, ReadError> {
    let mut next = offsets.start.max(segments.first().map_or(0, |first| first.base_offset));
    let from = segments.partition_point(|segment| segment.base_offset <= next).saturating_sub(1);
    for segment in segments.iter().skip(from).take_while(|segment| segment.base_offset < offsets.end) {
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
