//! Writes any legal batch: for internal topics, the metadata log, compaction and tests.
//!
//! Records are encoded as they are appended; [`BatchBuilder::build`] compresses them and fills in the header. The
//! builder does not check Kafka's rules for clients (see `validate`).

use super::record::RecordView;
use super::stream::{StreamedRecord, too_large};
use super::writer::{RecordWriter, WriteError};
use super::{
    ATTRIBUTES_OFFSET, BatchError, BatchHeader, CONTROL_FLAG_MASK, CRC_OFFSET, CURRENT_MAGIC_VALUE,
    DELETE_HORIZON_FLAG_MASK, LOG_OVERHEAD, NO_PARTITION_LEADER_EPOCH, NO_PRODUCER_EPOCH, NO_PRODUCER_ID, NO_SEQUENCE,
    NO_TIMESTAMP, RECORD_BATCH_OVERHEAD, TIMESTAMP_TYPE_MASK, TRANSACTIONAL_FLAG_MASK, TimestampType,
};
use crate::compression::{self, Compression};
use bytes::Bytes;
use ottla_base::work_memory::Reservation;
use std::io;

/// A record to append.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Record<'a> {
    /// Milliseconds since the epoch, or -1.
    pub timestamp: i64,
    /// The key, or `None` for null.
    pub key: Option<&'a [u8]>,
    /// The value, or `None` for null.
    pub value: Option<&'a [u8]>,
    /// The headers, in order. Duplicates are kept.
    pub headers: &'a [(&'a str, Option<&'a [u8]>)],
}

/// Builds one batch. Offsets and timestamps are absolute; deltas are computed here.
#[derive(Clone, Debug)]
pub struct BatchBuilder {
    base_offset: i64,
    partition_leader_epoch: i32,
    compression: Compression,
    timestamp_type: TimestampType,
    log_append_time: i64,
    transactional: bool,
    control: bool,
    delete_horizon_ms: Option<i64>,
    base_timestamp: Option<i64>,
    max_timestamp: i64,
    producer_id: i64,
    producer_epoch: i16,
    base_sequence: i32,
    last_offset: Option<i64>,
    next_offset: i64,
    count: i32,
    records: Vec<u8>,
}

impl Default for BatchBuilder {
    fn default() -> Self {
        BatchBuilder::new(0)
    }
}

impl BatchBuilder {
    /// A batch whose first record is at `base_offset`: uncompressed, CreateTime, no producer, no leader epoch.
    pub fn new(base_offset: i64) -> BatchBuilder {
        BatchBuilder {
            base_offset,
            partition_leader_epoch: NO_PARTITION_LEADER_EPOCH,
            compression: Compression::None,
            timestamp_type: TimestampType::CreateTime,
            log_append_time: NO_TIMESTAMP,
            transactional: false,
            control: false,
            delete_horizon_ms: None,
            base_timestamp: None,
            max_timestamp: NO_TIMESTAMP,
            producer_id: NO_PRODUCER_ID,
            producer_epoch: NO_PRODUCER_EPOCH,
            base_sequence: NO_SEQUENCE,
            last_offset: None,
            next_offset: base_offset,
            count: 0,
            records: Vec::new(),
        }
    }

    /// Sets the epoch of the leader that appends the batch.
    pub fn partition_leader_epoch(&mut self, epoch: i32) -> &mut BatchBuilder {
        self.partition_leader_epoch = epoch;
        self
    }

    /// Sets the codec and its level.
    pub fn compression(&mut self, compression: Compression) -> &mut BatchBuilder {
        self.compression = compression;
        self
    }

    /// Sets the timestamp type to LogAppendTime, and maxTimestamp to `wall_ms`.
    pub fn log_append_time(&mut self, wall_ms: i64) -> &mut BatchBuilder {
        self.timestamp_type = TimestampType::LogAppendTime;
        self.log_append_time = wall_ms;
        self
    }

    /// Sets the producer id, the producer epoch and the sequence number of the first record.
    pub fn producer(&mut self, id: i64, epoch: i16, base_sequence: i32) -> &mut BatchBuilder {
        self.producer_id = id;
        self.producer_epoch = epoch;
        self.base_sequence = base_sequence;
        self
    }

    /// Sets the transactional bit.
    pub fn transactional(&mut self, yes: bool) -> &mut BatchBuilder {
        self.transactional = yes;
        self
    }

    /// Sets the control bit.
    pub fn control(&mut self, yes: bool) -> &mut BatchBuilder {
        self.control = yes;
        self
    }

    /// Sets the delete-horizon bit, and the base timestamp to `wall_ms` (KIP-534). Call this before adding records.
    pub fn delete_horizon_ms(&mut self, wall_ms: i64) -> &mut BatchBuilder {
        self.delete_horizon_ms = Some(wall_ms);
        self.base_timestamp = Some(wall_ms);
        self
    }

    /// Overrides the last offset, which defaults to the last record's. Compaction uses this to preserve it.
    pub fn last_offset(&mut self, offset: i64) -> &mut BatchBuilder {
        self.last_offset = Some(offset);
        self
    }

    /// Sets the max timestamp of an empty batch, or a lower bound for it if there are records.
    pub fn max_timestamp(&mut self, wall_ms: i64) -> &mut BatchBuilder {
        self.max_timestamp = self.max_timestamp.max(wall_ms);
        self
    }

    /// Allocates for `bytes` of further records at once, so that the buffer is not copied as it grows.
    pub fn reserve(&mut self, bytes: usize) -> &mut BatchBuilder {
        self.records.reserve(bytes);
        self
    }

    /// Appends at the offset after the last record.
    pub fn append(&mut self, record: Record<'_>) -> &mut BatchBuilder {
        self.append_at(self.next_offset, record)
    }

    /// Appends a key and a value.
    pub fn append_kv(&mut self, timestamp: i64, key: Option<&[u8]>, value: Option<&[u8]>) -> &mut BatchBuilder {
        self.append(Record { timestamp, key, value, headers: &[] })
    }

    /// Appends what was read from another batch, headers byte for byte.
    pub fn append_view(&mut self, offset: i64, timestamp: i64, record: &RecordView<'_>) -> &mut BatchBuilder {
        self.append_fields(offset, timestamp, record.key, record.value, record.headers())
    }

    /// Appends at `offset`, which must not be below the base offset.
    pub fn append_at(&mut self, offset: i64, record: Record<'_>) -> &mut BatchBuilder {
        let headers = record.headers.iter().map(|(k, v)| (k.as_bytes(), *v));
        self.append_fields(offset, record.timestamp, record.key, record.value, headers)
    }

    /// Appends at `offset`, with header names that need not be UTF-8.
    pub fn append_fields<'a>(
        &mut self,
        offset: i64,
        timestamp: i64,
        key: Option<&'a [u8]>,
        value: Option<&'a [u8]>,
        headers: impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)> + Clone,
    ) -> &mut BatchBuilder {
        let (timestamp_delta, offset_delta) = self.count_record(offset, timestamp);
        write_record(&mut self.records, RecordFields { timestamp_delta, offset_delta, key, value, headers });
        self
    }

    /// Notes another record, and returns its timestamp delta and offset delta.
    fn count_record(&mut self, offset: i64, timestamp: i64) -> (i64, i32) {
        let base = *self.base_timestamp.get_or_insert(timestamp);
        self.max_timestamp = self.max_timestamp.max(timestamp);
        self.next_offset = offset.wrapping_add(1);
        self.count = self.count.saturating_add(1);
        (timestamp.wrapping_sub(base), offset.wrapping_sub(self.base_offset) as i32)
    }

    /// Continues with a builder that compresses records as they are appended. Call this before adding records.
    /// `uncompressed_bytes` is an upper estimate of the batch's size, for which an uncompressed batch allocates at once.
    pub fn streaming(self, uncompressed_bytes: usize) -> StreamingBuilder {
        let capacity = if self.compression == Compression::None { uncompressed_bytes } else { 0 };
        StreamingBuilder { writer: RecordWriter::new(self.compression, i32::MAX as usize, capacity), header: self }
    }

    /// Adds `delta` to the offsets of all records.
    pub(super) fn shift_offsets(&mut self, delta: i64) {
        self.base_offset = self.base_offset.wrapping_add(delta);
        self.next_offset = self.next_offset.wrapping_add(delta);
    }

    /// Number of records.
    pub fn count(&self) -> i32 {
        self.count
    }

    /// Whether there is no record.
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Offset of the next appended record.
    pub fn next_offset(&self) -> i64 {
        self.next_offset
    }

    /// Size of the batch if built now, were it not compressed.
    pub fn uncompressed_size(&self) -> usize {
        RECORD_BATCH_OVERHEAD + self.records.len()
    }

    /// The finished batch. Fails only if it is above 2 GiB or a codec rejects its level.
    pub fn build(&self) -> io::Result<Bytes> {
        // As Kafka: a batch without records carries no codec.
        let compression = if self.is_empty() { Compression::None } else { self.compression };
        let known_bytes = if compression == Compression::None { self.records.len() } else { 0 };
        let mut out = Vec::with_capacity(RECORD_BATCH_OVERHEAD + known_bytes);
        out.extend_from_slice(&[0; RECORD_BATCH_OVERHEAD]);
        match compression {
            Compression::None => out.extend_from_slice(&self.records),
            _ => compression::compress(compression, &self.records, &mut out)?,
        }
        self.sealed(compression, out)
    }

    /// Fills in the header at the start of `out`, which holds the records after it.
    fn sealed(&self, compression: Compression, mut out: Vec<u8>) -> io::Result<Bytes> {
        let last_offset = self.last_offset.unwrap_or_else(|| self.next_offset.wrapping_sub(1).max(self.base_offset));
        let mut attributes = i16::from(compression.codec().id());
        for (set, mask) in [
            (self.timestamp_type == TimestampType::LogAppendTime, TIMESTAMP_TYPE_MASK),
            (self.transactional, TRANSACTIONAL_FLAG_MASK),
            (self.control, CONTROL_FLAG_MASK),
            (self.delete_horizon_ms.is_some(), DELETE_HORIZON_FLAG_MASK),
        ] {
            if set {
                attributes |= mask;
            }
        }
        let header = BatchHeader {
            base_offset: self.base_offset,
            batch_length: i32::try_from(out.len() - LOG_OVERHEAD).map_err(io::Error::other)?,
            partition_leader_epoch: self.partition_leader_epoch,
            magic: CURRENT_MAGIC_VALUE,
            crc: 0,
            attributes,
            last_offset_delta: last_offset.wrapping_sub(self.base_offset) as i32,
            base_timestamp: self.base_timestamp.unwrap_or(NO_TIMESTAMP),
            max_timestamp: match self.timestamp_type {
                TimestampType::LogAppendTime => self.log_append_time,
                TimestampType::CreateTime => self.max_timestamp,
            },
            producer_id: self.producer_id,
            producer_epoch: self.producer_epoch,
            base_sequence: self.base_sequence,
            record_count: self.count,
        };
        seal(&header, &mut out);
        Ok(without_slack(out))
    }
}

/// Builds a batch of at least one record in reserved memory, which does not depend on its decompressed size.
#[derive(Debug)]
pub struct StreamingBuilder {
    /// The builder of the header, which counts the records. Their bytes go to `writer`.
    pub(super) header: BatchBuilder,
    writer: RecordWriter,
}

impl StreamingBuilder {
    /// Appends a record of another batch.
    pub fn append(&mut self, offset: i64, timestamp: i64, record: StreamedRecord<'_, '_>) -> Result<(), BatchError> {
        let mut record = match record {
            StreamedRecord::Complete(record) => {
                self.append_fields(offset, timestamp, record.key, record.value, record.headers());
                return Ok(());
            }
            StreamedRecord::Large(record) => record,
        };
        let (timestamp_delta, offset_delta) = self.header.count_record(offset, timestamp);
        write_record_start(self.writer.buffer(), timestamp_delta, offset_delta, record.unread_bytes());
        record.read(&mut |_, piece| self.writer.put(piece)).map(drop)
    }

    pub(super) fn append_fields<'a>(
        &mut self,
        offset: i64,
        timestamp: i64,
        key: Option<&'a [u8]>,
        value: Option<&'a [u8]>,
        headers: impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)> + Clone,
    ) {
        let (timestamp_delta, offset_delta) = self.header.count_record(offset, timestamp);
        write_record(&mut self.writer, RecordFields { timestamp_delta, offset_delta, key, value, headers });
    }

    /// Returns the batch, and the reservation that covers it.
    pub fn build(self) -> Result<(Bytes, Reservation), BatchError> {
        let failed = |error: io::Error| BatchError::Decompress(error.to_string());
        match self.writer.finish() {
            Ok((out, memory)) => Ok((self.header.sealed(self.header.compression, out).map_err(failed)?, memory)),
            Err(WriteError::TooLarge) => Err(BatchError::TooLarge { limit: i32::MAX as usize }),
            Err(WriteError::Denied(denied)) => Err(too_large(denied)),
            Err(WriteError::Codec(error)) => Err(failed(error)),
        }
    }
}

/// Frees the space that a compressor reserved for its worst case, because a cache charges a batch for its length.
pub(crate) fn without_slack(mut batch: Vec<u8>) -> Bytes {
    if batch.capacity() / 2 > batch.len() {
        batch.shrink_to_fit();
    }
    Bytes::from(batch)
}

/// Writes `header` over the first 61 bytes of `batch`, with the CRC of what follows.
pub(crate) fn seal(header: &BatchHeader, batch: &mut [u8]) {
    batch[..RECORD_BATCH_OVERHEAD].copy_from_slice(&header.to_bytes());
    let crc = crc32c::crc32c(&batch[ATTRIBUTES_OFFSET..]);
    batch[CRC_OFFSET..ATTRIBUTES_OFFSET].copy_from_slice(&crc.to_be_bytes());
}

/// A record's fields as they are encoded.
pub(crate) struct RecordFields<'a, H> {
    pub timestamp_delta: i64,
    pub offset_delta: i32,
    pub key: Option<&'a [u8]>,
    pub value: Option<&'a [u8]>,
    pub headers: H,
}

/// Where a record's encoding goes.
pub(crate) trait RecordOutput {
    /// The buffer for small writes.
    fn buffer(&mut self) -> &mut Vec<u8>;
    /// Writes a key, a value, or a part of a header.
    fn put(&mut self, bytes: &[u8]) {
        self.buffer().extend_from_slice(bytes);
    }
}

impl RecordOutput for Vec<u8> {
    fn buffer(&mut self) -> &mut Vec<u8> {
        self
    }
}

/// Appends a record's encoding.
pub(crate) fn write_record<'a, H>(out: &mut impl RecordOutput, record: RecordFields<'a, H>)
where
    H: Iterator<Item = (&'a [u8], Option<&'a [u8]>)> + Clone,
{
    write_record_start(out.buffer(), record.timestamp_delta, record.offset_delta, contents_size(&record));
    put_nullable(out, record.key);
    put_nullable(out, record.value);
    put_varint(out.buffer(), record.headers.clone().count() as i32);
    for (key, value) in record.headers {
        put_nullable(out, Some(key));
        put_nullable(out, value);
    }
}

/// Appends what precedes a record's key. The key, the value and the headers will take `contents_bytes`.
#[inline]
fn write_record_start(buffer: &mut Vec<u8>, timestamp_delta: i64, offset_delta: i32, contents_bytes: usize) {
    let size = 1 + varlong_size(timestamp_delta) + varint_size(offset_delta) + contents_bytes;
    // Large values may bypass this buffer.
    buffer.reserve((size + varint_size(size as i32)).min(1024));
    put_varint(buffer, size as i32);
    buffer.push(0);
    put_varlong(buffer, timestamp_delta);
    put_varint(buffer, offset_delta);
}

fn contents_size<'a, H>(record: &RecordFields<'a, H>) -> usize
where
    H: Iterator<Item = (&'a [u8], Option<&'a [u8]>)> + Clone,
{
    let mut headers = 0;
    let mut size = nullable_size(record.key) + nullable_size(record.value);
    for (key, value) in record.headers.clone() {
        headers += 1;
        size += nullable_size(Some(key)) + nullable_size(value);
    }
    size + varint_size(headers)
}

fn nullable_size(bytes: Option<&[u8]>) -> usize {
    bytes.map_or(1, |b| varint_size(b.len() as i32) + b.len())
}

fn put_nullable(out: &mut impl RecordOutput, bytes: Option<&[u8]>) {
    put_varint(out.buffer(), bytes.map_or(-1, |b| b.len() as i32));
    out.put(bytes.unwrap_or(&[]));
}

fn zigzag(value: i64) -> u64 {
    ((value << 1) ^ (value >> 63)) as u64
}

/// Bytes of a zig-zag varint.
pub(crate) fn varint_size(value: i32) -> usize {
    varlong_size(i64::from(value))
}

/// Bytes of a zig-zag varlong.
pub(crate) fn varlong_size(value: i64) -> usize {
    (70 - (zigzag(value) | 1).leading_zeros() as usize) / 7
}

fn put_varint(out: &mut Vec<u8>, value: i32) {
    put_varlong(out, i64::from(value));
}

fn put_varlong(out: &mut Vec<u8>, value: i64) {
    let mut raw = zigzag(value);
    while raw >= 0x80 {
        out.push(raw as u8 | 0x80);
        raw >>= 7;
    }
    out.push(raw as u8);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_compressed_batch_does_not_keep_the_space_for_the_worst_case() {
        for size in [3_000, 30_000] {
            let mut builder = BatchBuilder::new(0);
            builder.compression(Compression::Snappy).append_kv(0, None, Some(&vec![0; size]));
            let batch = builder.build().unwrap().try_into_mut().unwrap();
            assert!(batch.capacity() <= 2 * batch.len(), "{} bytes keep {}", batch.len(), batch.capacity());
        }
    }
}
