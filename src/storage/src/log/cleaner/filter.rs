//! Decides which records of a batch are kept (`MemoryRecords.filterTo` with the cleaner's filter).
//!
//! A record stays if no newer record has the same key. A tombstone stays only until its batch's delete horizon, which
//! the first cleaning stores in the base timestamp (KIP-534). A batch that is left without records stays, as an empty
//! one, if it is the last of an active producer or ends at the high watermark. Offsets and sequences stay as they were.

use super::super::producers::EndTxnMarker;
use super::OffsetMap;
use super::transactions::{Marker, Transactions};
use bytes::Bytes;
use ottla_record::batch::record::records;
use ottla_record::batch::{BatchBuilder, BatchHeader, MAX_DECOMPRESSED_BYTES, RECORDS_OFFSET, TimestampType, legacy};
use ottla_record::compression::{Compression, CompressionType, decompress};
use std::borrow::Cow;
use std::collections::BTreeMap;

/// The newest batch of a producer that is still active.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LastRecord {
    /// The offset of the producer's last record, or -1 if it has only a marker.
    pub last_data_offset: i64,
    pub producer_epoch: i16,
}

/// Decides which records a round of cleaning keeps.
#[derive(Debug)]
pub(super) struct Filter<'a> {
    pub map: &'a OffsetMap,
    pub last_records: &'a BTreeMap<i64, LastRecord>,
    /// The batch that ends at this offset is kept, even if empty, so that readers can advance to the end of the log.
    pub high_watermark: i64,
    pub now_ms: i64,
    /// Tombstones and markers from this offset on are kept.
    pub purge_limit: i64,
    pub delete_retention_ms: i64,
}

/// The result of filtering a batch.
#[derive(Debug)]
pub(super) enum Kept<'a> {
    Nothing,
    /// The batch is unchanged.
    Unchanged(&'a [u8]),
    /// The batch was rewritten with this many records.
    Part(Bytes, i32),
}

/// Returns a batch of magic 2 with the records of `batch`, if that is a message of an older format
/// (`MemoryRecords.filterBatch`).
pub(super) fn upgraded(header: &BatchHeader, batch: &[u8]) -> Result<Option<(BatchHeader, Bytes)>, String> {
    if !header.is_legacy() {
        return Ok(None);
    }
    let batch = legacy::upgrade(batch, MAX_DECOMPRESSED_BYTES).map_err(|e| e.to_string())?;
    let header = BatchHeader::parse(&batch).map_err(|e| e.to_string())?;
    Ok(Some((header, batch)))
}

/// Returns the uncompressed records of a batch.
pub(super) fn payload<'a>(header: &BatchHeader, batch: &'a [u8]) -> Result<Cow<'a, [u8]>, String> {
    let payload = batch.get(RECORDS_OFFSET..).unwrap_or(&[]);
    // A batch that compaction has emptied has no compression frame.
    match header.compression().map_err(|e| e.to_string())? {
        CompressionType::None => Ok(Cow::Borrowed(payload)),
        _ if header.record_count == 0 => Ok(Cow::Borrowed(payload)),
        codec => decompress(codec, payload, MAX_DECOMPRESSED_BYTES).map(Cow::Owned).map_err(|e| e.to_string()),
    }
}

/// Reads the marker of a control batch.
pub(super) fn marker(header: &BatchHeader, batch: &[u8]) -> Result<Marker, String> {
    if header.record_count == 0 {
        return Ok(Marker::Empty);
    }
    let read = EndTxnMarker::read(header, batch.get(RECORDS_OFFSET..).unwrap_or(&[])).map_err(|e| e.to_string())?;
    Ok(match read {
        Some(EndTxnMarker { abort: true, .. }) => Marker::Abort,
        Some(_) => Marker::Commit,
        None => Marker::Other,
    })
}

impl Filter<'_> {
    /// Filters one batch. An error describes why the bytes are not a valid batch.
    pub fn apply<'b>(
        &self,
        header: &BatchHeader,
        batch: &'b [u8],
        transactions: &mut Transactions,
    ) -> Result<Kept<'b>, String> {
        let horizon = header.delete_horizon_ms();
        let can_discard = if header.is_control() {
            transactions.on_control_batch(header.producer_id, header.last_offset(), marker(header, batch)?)
        } else {
            transactions.on_batch(header.producer_id, header.last_offset(), header.is_transactional())
        };
        // Markers are removed after the same delay as tombstones, counted from the removal of their transaction's last
        // batch.
        let is_over = self.may_purge(header);
        let discard = can_discard && (!header.is_control() || is_over);
        let retain_empty = self.is_last_of_producer(header) || header.next_offset() == self.high_watermark;
        if discard && !retain_empty {
            return Ok(Kept::Nothing);
        }
        let payload = if discard { Cow::Borrowed(&[][..]) } else { payload(header, batch)? };
        // Only a flag is stored for each record, because a parsed record can be ten times as large as its bytes.
        let mut kept = Vec::new();
        let mut tombstones = false;
        if !discard {
            for record in records(header, &payload) {
                let record = record.map_err(|e| e.to_string())?;
                let offset = header.record_offset(record.offset_delta);
                let is_kept = header.is_control() || self.retains(offset, record.key, record.value, is_over);
                tombstones |= is_kept && record.value.is_none();
                kept.push(is_kept);
            }
        }
        let count = kept.iter().filter(|is_kept| **is_kept).count();
        if count == 0 {
            return if retain_empty { empty(header).map(|bytes| Kept::Part(bytes, 0)) } else { Ok(Kept::Nothing) };
        }
        let starts_horizon = horizon.is_none() && (tombstones || (can_discard && header.is_control()));
        if count == kept.len() && !starts_horizon {
            return Ok(Kept::Unchanged(batch));
        }
        let mut builder = like(header);
        builder.compression(Compression::of(header.compression().map_err(|e| e.to_string())?));
        let new_horizon = starts_horizon.then(|| self.now_ms.saturating_add(self.delete_retention_ms));
        if let Some(horizon) = new_horizon.or(horizon) {
            builder.delete_horizon_ms(horizon);
        }
        for (record, _) in records(header, &payload).zip(kept).filter(|(_, is_kept)| *is_kept) {
            let record = record.map_err(|e| e.to_string())?;
            let offset = header.record_offset(record.offset_delta);
            builder.append_view(offset, header.record_timestamp(record.timestamp_delta), &record);
        }
        let count = i32::try_from(count).unwrap_or(i32::MAX);
        builder.build().map(|bytes| Kept::Part(bytes, count)).map_err(|e| e.to_string())
    }

    /// Whether the batch's tombstones, or its marker, need not be kept any longer.
    pub fn may_purge(&self, header: &BatchHeader) -> bool {
        header.delete_horizon_ms().is_some_and(|horizon| horizon <= self.now_ms)
            && header.last_offset() < self.purge_limit
    }

    /// Whether the batch holds the producer's last sequence, or the epoch that fences older ones.
    fn is_last_of_producer(&self, header: &BatchHeader) -> bool {
        let last = self.last_records.get(&header.producer_id).filter(|_| header.has_producer_id());
        last.is_some_and(|last| {
            if last.last_data_offset >= 0 {
                header.last_offset() == last.last_data_offset
            } else {
                header.is_control() && header.producer_epoch == last.producer_epoch
            }
        })
    }

    fn retains(&self, offset: i64, key: Option<&[u8]>, value: Option<&[u8]>, is_over: bool) -> bool {
        if offset > self.map.latest_offset() {
            return true;
        }
        let Some(key) = key else { return false };
        offset >= self.map.get(key) && (value.is_some() || !is_over)
    }
}

/// Returns a builder for a batch with the same offsets, producer and flags as `header`.
fn like(header: &BatchHeader) -> BatchBuilder {
    let mut builder = BatchBuilder::new(header.base_offset);
    builder
        .partition_leader_epoch(header.partition_leader_epoch)
        .producer(header.producer_id, header.producer_epoch, header.base_sequence)
        .transactional(header.is_transactional())
        .control(header.is_control())
        .last_offset(header.last_offset());
    if header.timestamp_type() == TimestampType::LogAppendTime {
        builder.log_append_time(header.max_timestamp);
    }
    builder
}

/// Builds a batch without records to replace the batch of `header` (`DefaultRecordBatch.writeEmptyHeader`).
fn empty(header: &BatchHeader) -> Result<Bytes, String> {
    let mut builder = like(header);
    builder.max_timestamp(header.max_timestamp);
    builder.build().map_err(|e| e.to_string())
}
