//! Ends transactions whose marker lies in corrupt bytes that a replay skips. If left open, such a transaction would
//! block read_committed readers forever, or get the outcome of its producer's next transaction.
//!
//! There are two sources of evidence: the segment's existing transaction index, and the readable part of the marker. If
//! a commit marker is unrecognisable, its transaction stays open.

use crate::log::error::StorageError;
use crate::log::integrity::salvage::MARKER_BYTES;
use crate::log::producers::{EndTxnMarker, ProducerStateManager};
use crate::log::segment::Segment;
use crate::log::txn_index::AbortedTxn;
use ottla_record::batch::{
    ATTRIBUTES_OFFSET, BatchHeader, CRC_OFFSET, LENGTH_OFFSET, LOG_OVERHEAD, MAGIC_OFFSET, NO_SEQUENCE, RECORDS_OFFSET,
};
use std::ops::Range;

/// Ends the transactions whose markers were among `offsets`, which were lost to corruption at `positions`. `indexed`
/// holds the existing entries of the transaction index. Returns the aborted transactions in marker order.
pub(super) fn end_transactions(
    producers: &mut ProducerStateManager,
    segment: &Segment,
    positions: &[u64],
    offsets: Range<i64>,
    indexed: &[AbortedTxn],
) -> Result<Vec<AbortedTxn>, StorageError> {
    let mut ended = Vec::new();
    for txn in indexed.iter().filter(|txn| offsets.contains(&txn.last_offset)) {
        ended.extend(producers.end_with_unreadable_marker(txn.producer_id, txn.last_offset, true));
    }
    let map_end_offset = producers.map_end_offset();
    for (position, offset) in positions.iter().zip(offsets) {
        let Some(remains) = Remains::at(segment, *position)? else { continue };
        let header = BatchHeader { base_offset: offset, ..remains.header };
        let records = &remains.bytes[RECORDS_OFFSET..];
        // Without a valid CRC the marker's type is not trusted. An abort would have been in the index.
        let marker = EndTxnMarker::read(&header, records).ok().flatten().filter(|_| remains.is_intact);
        ended.extend(producers.end_with_unreadable_marker(
            header.producer_id,
            offset,
            marker.is_some_and(|marker| marker.abort),
        ));
        if marker.is_some() {
            // Replay for the producer epochs only. A readable marker is never rejected.
            let _ = producers.replay(&header, records, &segment.files.label());
        }
    }
    producers.set_map_end_offset(map_end_offset);
    let mut aborted: Vec<AbortedTxn> = ended.into_iter().filter_map(AbortedTxn::of).collect();
    aborted.sort_by_key(|txn| txn.last_offset);
    Ok(aborted)
}

/// Whether the corrupt batch at `position`, where `offset` was expected, was a marker.
pub(super) fn was_marker(
    segment: &Segment,
    position: u64,
    offset: i64,
    indexed: &[AbortedTxn],
) -> Result<bool, StorageError> {
    let is_indexed = indexed.iter().any(|txn| txn.last_offset == offset);
    Ok(Remains::at(segment, position)?.is_some() || (is_indexed && position + MARKER_BYTES as u64 <= segment.size()))
}

/// The readable remains of a corrupt marker. The file is not changed.
struct Remains {
    header: BatchHeader,
    bytes: [u8; MARKER_BYTES],
    /// Whether the CRC is valid, possibly after one bit was corrected.
    is_intact: bool,
}

impl Remains {
    /// Reads the marker at `position`. Returns `None` if the bytes do not look like a marker.
    fn at(segment: &Segment, position: u64) -> Result<Option<Remains>, StorageError> {
        if position + MARKER_BYTES as u64 > segment.size() {
            return Ok(None);
        }
        let mut bytes = [0; MARKER_BYTES];
        segment.log_file().and_then(|file| file.read_exact_at(&mut bytes, position)).map_err(|e| segment.error(e))?;
        let is_intact = correct_one_bit(&mut bytes);
        // The CRC does not cover the base offset, length and magic, so overwrite them with valid values.
        bytes[..LENGTH_OFFSET].fill(0);
        bytes[LENGTH_OFFSET..LOG_OVERHEAD].copy_from_slice(&((MARKER_BYTES - LOG_OVERHEAD) as i32).to_be_bytes());
        bytes[MAGIC_OFFSET] = 2;
        let is_marker = |h: &BatchHeader| h.is_control() && h.has_producer_id() && h.base_sequence == NO_SEQUENCE;
        Ok(BatchHeader::parse(&bytes).ok().filter(is_marker).map(|header| Remains { header, bytes, is_intact }))
    }
}

/// Corrects a single flipped bit, if there is one. Returns whether the CRC is valid afterwards.
fn correct_one_bit(bytes: &mut [u8; MARKER_BYTES]) -> bool {
    let is_intact = |bytes: &[u8; MARKER_BYTES]| {
        crc32c::crc32c(&bytes[ATTRIBUTES_OFFSET..]).to_be_bytes() == bytes[CRC_OFFSET..ATTRIBUTES_OFFSET]
    };
    is_intact(bytes)
        || (CRC_OFFSET * 8..MARKER_BYTES * 8).any(|bit| {
            let mut changed = *bytes;
            changed[bit / 8] ^= 1 << (bit % 8);
            let is_corrected = is_intact(&changed);
            if is_corrected {
                *bytes = changed;
            }
            is_corrected
        })
}
