//! Decides which records of a batch are kept (`MemoryRecords.filterTo` with the cleaner's filter).
//!
//! A record stays if no newer record has the same key. A tombstone stays only until its batch's delete horizon, which
//! the first cleaning stores in the base timestamp (KIP-534). A batch that is left without records stays, as an empty
//! one, if it is the last of an active producer or ends at the high watermark. Offsets and sequences stay as they were.
//!
//! Invariant: a batch is never in memory decompressed. It is walked once to decide, and once more if it is rewritten.

use super::super::AppendError;
use super::super::producers::EndTxnMarker;
use super::offset_map::{KeyHash, OffsetMap};
use super::transactions::{Marker, Transactions};
use bytes::Bytes;
use ottla_base::work_memory::{self, Denied, Reservation};
use ottla_record::batch::stream::{self, StreamedRecord};
use ottla_record::batch::{BatchBuilder, BatchError, BatchHeader, RECORDS_OFFSET, TimestampType, legacy};
use ottla_record::compression::Compression;
use std::collections::BTreeMap;
use std::io;
use std::ops::ControlFlow;
use thiserror::Error;

/// The largest compressed record that is decompressed as a whole.
const COMPLETE_RECORD_BYTES_MAX: usize = 64 << 10;
/// How much longer a record can get when its timestamp refers to a delete horizon.
const RECORD_GROWTH_BYTES: usize = 10;

/// Why a batch cannot be compacted.
#[derive(Debug, Error)]
pub(super) enum FilterError {
    #[error(transparent)]
    Batch(#[from] BatchError),
    #[error(transparent)]
    Marker(#[from] AppendError),
    #[error(transparent)]
    Build(#[from] io::Error),
    #[error(transparent)]
    Memory(#[from] Denied),
}

/// Runs the work on one batch. If its memory is denied, the error says so, and does not blame the batch.
pub(super) fn within_budget<T>(work: impl FnOnce() -> Result<T, FilterError>) -> Result<T, FilterError> {
    work_memory::in_background(work)?
}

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
    /// The batch was rewritten, in this memory.
    Part(Bytes, Reservation),
}

/// Returns a batch of magic 2 with the records of `batch`, if that is a message of an older format
/// (`MemoryRecords.filterBatch`).
pub(super) fn upgraded(
    header: &BatchHeader,
    batch: &[u8],
) -> Result<Option<(BatchHeader, Bytes, Reservation)>, FilterError> {
    if !header.is_legacy() {
        return Ok(None);
    }
    within_budget(|| {
        let batch = legacy::upgrade(batch, usize::MAX)?;
        let memory = Reservation::new(batch.len())?;
        Ok(Some((BatchHeader::parse(&batch)?, batch, memory)))
    })
}

/// Hands each record of a batch to `each`, until that breaks.
pub(super) fn walk(
    header: &BatchHeader,
    batch: &[u8],
    each: impl FnMut(StreamedRecord<'_, '_>) -> Result<ControlFlow<()>, BatchError>,
) -> Result<ControlFlow<()>, FilterError> {
    let payload = batch.get(RECORDS_OFFSET..).unwrap_or(&[]);
    within_budget(|| Ok(stream::walk(header, payload, COMPLETE_RECORD_BYTES_MAX, each)?))
}

/// Reads the marker of a control batch.
pub(super) fn marker(header: &BatchHeader, batch: &[u8]) -> Result<Marker, FilterError> {
    if header.record_count == 0 {
        return Ok(Marker::Empty);
    }
    let read = EndTxnMarker::read(header, batch.get(RECORDS_OFFSET..).unwrap_or(&[]))?;
    Ok(match read {
        Some(EndTxnMarker { abort: true, .. }) => Marker::Abort,
        Some(_) => Marker::Commit,
        None => Marker::Other,
    })
}

impl Filter<'_> {
    /// Filters one batch.
    pub(super) fn apply<'b>(
        &self,
        header: &BatchHeader,
        batch: &'b [u8],
        transactions: &mut Transactions,
    ) -> Result<Kept<'b>, FilterError> {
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
        let chosen = if discard { Chosen::default() } else { self.choose(header, batch, is_over)? };
        if chosen.count == 0 {
            return Ok(if retain_empty { Kept::Part(empty(header)?, Reservation::default()) } else { Kept::Nothing });
        }
        let starts_horizon = horizon.is_none() && (chosen.has_tombstones || (can_discard && header.is_control()));
        if chosen.count == chosen.total && !starts_horizon {
            return Ok(Kept::Unchanged(batch));
        }
        let new_horizon = starts_horizon.then(|| self.now_ms.saturating_add(self.delete_retention_ms));
        within_budget(|| rewritten(header, batch, &chosen, new_horizon.or(horizon)))
    }

    fn choose(&self, header: &BatchHeader, batch: &[u8], is_over: bool) -> Result<Chosen, FilterError> {
        let mut chosen = Chosen::default();
        let _ = walk(header, batch, |record| {
            let (record, key) = self.map.hash_key(record)?;
            let offset = header.record_offset(record.offset_delta);
            let is_tombstone = record.value_size < 0;
            let is_kept = header.is_control() || self.retains(offset, key, is_tombstone && is_over);
            chosen.has_tombstones |= is_kept && is_tombstone;
            chosen.push(is_kept).map_err(|denied| BatchError::TooLarge { limit: denied.limit_bytes() })?;
            Ok(ControlFlow::Continue(()))
        })?;
        Ok(chosen)
    }

    /// Whether the batch's tombstones, or its marker, need not be kept any longer.
    pub(crate) fn may_purge(&self, header: &BatchHeader) -> bool {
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

    fn retains(&self, offset: i64, key: Option<KeyHash>, is_expired: bool) -> bool {
        offset > self.map.latest_offset() || key.is_some_and(|key| offset >= self.map.get_hash(key) && !is_expired)
    }
}

/// The records of a batch that are kept, with one bit for each record.
#[derive(Default)]
struct Chosen {
    bits: Vec<u64>,
    total: usize,
    count: usize,
    has_tombstones: bool,
    memory: Reservation,
}

impl Chosen {
    fn push(&mut self, is_kept: bool) -> Result<(), Denied> {
        if self.total.is_multiple_of(64) {
            // A vector that grows is in memory twice while it is moved.
            self.memory.grow_to(2 * size_of::<u64>() * self.bits.capacity())?;
            self.bits.push(0);
        }
        self.bits[self.total / 64] |= u64::from(is_kept) << (self.total % 64);
        self.total += 1;
        self.count += usize::from(is_kept);
        Ok(())
    }

    fn contains(&self, index: usize) -> bool {
        self.bits.get(index / 64).is_some_and(|word| word >> (index % 64) & 1 == 1)
    }
}

fn rewritten(
    header: &BatchHeader,
    batch: &[u8],
    chosen: &Chosen,
    delete_horizon_ms: Option<i64>,
) -> Result<Kept<'static>, FilterError> {
    let mut builder = like(header);
    builder.compression(Compression::of(header.compression()?));
    if let Some(horizon) = delete_horizon_ms {
        builder.delete_horizon_ms(horizon);
    }
    let mut builder = builder.streaming(batch.len() + chosen.count * RECORD_GROWTH_BYTES);
    let mut indexes = 0..;
    let _ = walk(header, batch, |record| {
        if indexes.next().is_some_and(|index| chosen.contains(index)) {
            let timestamp = header.record_timestamp(record.timestamp_delta());
            builder.append(header.record_offset(record.offset_delta()), timestamp, record)?;
        }
        Ok(ControlFlow::Continue(()))
    })?;
    let (bytes, memory) = builder.build()?;
    Ok(Kept::Part(bytes, memory))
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
fn empty(header: &BatchHeader) -> io::Result<Bytes> {
    let mut builder = like(header);
    builder.max_timestamp(header.max_timestamp);
    builder.build()
}
