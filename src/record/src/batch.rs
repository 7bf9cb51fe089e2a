//! Record batches: the 61-byte header of magic 2, its checks, and iteration over the batches of a buffer.
//!
//! Pure functions over borrowed bytes; nothing here copies or decompresses a payload. Offset and leader epoch lie
//! outside the CRC, so [`patch`] can restamp a batch without reading it. Records are in [`record`], writing in
//! [`builder`], the rules for a client's append in [`validate`].
//!
//! Invariant: no input can panic. Arithmetic on offsets wraps as Java's does. Magic 0 and 1 are only read, and only
//! where a log may hold them ([`BatchHeader::parse_stored`], [`legacy`]): Kafka 4 no longer writes them and rejects
//! them in Produce, and so does everything here that does not say otherwise.

pub mod builder;
mod crc;
pub mod legacy;
pub mod patch;
mod recompress;
pub mod record;
pub mod stream;
pub mod validate;
mod writer;

pub use builder::{BatchBuilder, Record};
pub use crc::CrcCheck;
pub use ottla_config::topic::TimestampType;
pub use patch::BatchPatch;
pub use record::{RecordView, Records, records};
pub use stream::{RecordMeta, RecordStream, for_each_record};
pub use validate::{AppendOrigin, ProduceError, ProduceErrorCode, ProduceRules, ValidatedBatch, validate_for_produce};

use crate::compression::CompressionType;
use std::ops::Range;
use thiserror::Error;

/// Position of baseOffset.
pub const BASE_OFFSET_OFFSET: usize = 0;
/// Position of batchLength, which counts the bytes after itself.
pub const LENGTH_OFFSET: usize = 8;
/// Position of partitionLeaderEpoch.
pub const PARTITION_LEADER_EPOCH_OFFSET: usize = 12;
/// Position of magic.
pub const MAGIC_OFFSET: usize = 16;
/// Position of crc.
pub const CRC_OFFSET: usize = 17;
/// Position of attributes, the first byte that the CRC covers.
pub const ATTRIBUTES_OFFSET: usize = 21;
/// Position of lastOffsetDelta.
pub const LAST_OFFSET_DELTA_OFFSET: usize = 23;
/// Position of baseTimestamp.
pub const BASE_TIMESTAMP_OFFSET: usize = 27;
/// Position of maxTimestamp.
pub const MAX_TIMESTAMP_OFFSET: usize = 35;
/// Position of producerId.
pub const PRODUCER_ID_OFFSET: usize = 43;
/// Position of producerEpoch.
pub const PRODUCER_EPOCH_OFFSET: usize = 51;
/// Position of baseSequence.
pub const BASE_SEQUENCE_OFFSET: usize = 53;
/// Position of the record count.
pub const RECORDS_COUNT_OFFSET: usize = 57;
/// Position of the first record, or of the compressed stream.
pub const RECORDS_OFFSET: usize = 61;

/// Bytes of baseOffset and batchLength, which batchLength does not count.
pub const LOG_OVERHEAD: usize = 12;
/// Bytes needed to know a batch's magic.
pub const HEADER_SIZE_UP_TO_MAGIC: usize = 17;
/// The size of the header in bytes, which is also the size of an empty batch.
pub const RECORD_BATCH_OVERHEAD: usize = 61;
/// The only magic that is written.
pub(crate) const CURRENT_MAGIC_VALUE: i8 = 2;

/// No timestamp.
pub const NO_TIMESTAMP: i64 = -1;
/// No producer id.
pub const NO_PRODUCER_ID: i64 = -1;
/// No producer epoch.
pub const NO_PRODUCER_EPOCH: i16 = -1;
/// No sequence.
pub const NO_SEQUENCE: i32 = -1;
/// No leader epoch.
pub const NO_PARTITION_LEADER_EPOCH: i32 = -1;

/// Attributes: codec.
pub const COMPRESSION_CODEC_MASK: i16 = 0x07;
/// Attributes: LogAppendTime.
pub(crate) const TIMESTAMP_TYPE_MASK: i16 = 0x08;
/// Attributes: transactional.
pub(crate) const TRANSACTIONAL_FLAG_MASK: i16 = 0x10;
/// Attributes: control batch.
pub(crate) const CONTROL_FLAG_MASK: i16 = 0x20;
/// Attributes: baseTimestamp holds the delete horizon.
pub(crate) const DELETE_HORIZON_FLAG_MASK: i16 = 0x40;

/// Why bytes cannot be parsed as a batch, or why a batch contradicts its header.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum BatchError {
    /// The buffer ends inside a header or a batch.
    #[error("batch is truncated: {needed} bytes needed, {left} left")]
    Truncated {
        /// Bytes that the header or the batch takes.
        needed: usize,
        /// Bytes from the batch's start to the buffer's end.
        left: usize,
    },
    /// batchLength is smaller than the header requires.
    #[error("batch length {0} is below the minimum batch size")]
    BadLength(i32),
    /// Any magic but 2.
    #[error("Invalid magic found in record: {0}")]
    BadMagic(i8),
    /// The stored checksum does not match the data.
    #[error("Record is corrupt (stored crc = {stored}, computed crc = {computed})")]
    BadCrc {
        /// The checksum stored in the header.
        stored: u32,
        /// The checksum computed from the data.
        computed: u32,
    },
    /// Codec 5, 6 or 7.
    #[error("Unknown compression type id: {0}")]
    UnknownCompression(u8),
    /// The length prefix of an uncompressed record exceeds five bytes. Kafka fails with an unexpected exception here.
    #[error("Varint is too long")]
    OverlongVarint,
    /// The compressed stream is broken.
    #[error("Failed to decompress record stream: {0}")]
    Decompress(String),
    /// The decompressed records are above the caller's limit, or need more memory than can be reserved.
    #[error("records take more than {limit} bytes when decompressed")]
    TooLarge {
        /// The caller's limit in bytes.
        limit: usize,
    },
    /// The records are malformed or do not match the header.
    #[error("{0}")]
    InvalidRecord(&'static str),
}

/// All fields of a batch header, as stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchHeader {
    /// Offset of the first record.
    pub base_offset: i64,
    /// Bytes after this field.
    pub batch_length: i32,
    /// Epoch of the leader that appended it. Not in the CRC.
    pub partition_leader_epoch: i32,
    /// The format version: 2, unless [`BatchHeader::parse_stored`] found a legacy message.
    pub magic: i8,
    /// CRC-32C from attributes to the end.
    pub crc: u32,
    /// The codec and the flags. See the `*_MASK` constants.
    pub attributes: i16,
    /// Last offset minus base offset. Compaction keeps it, so it may exceed the record count.
    pub last_offset_delta: i32,
    /// The base of the records' timestamp deltas, or the delete horizon.
    pub base_timestamp: i64,
    /// The largest record timestamp, or the time of append.
    pub max_timestamp: i64,
    /// The producer id, or -1 if there is none.
    pub producer_id: i64,
    /// The producer epoch, or -1 if there is none.
    pub producer_epoch: i16,
    /// The sequence number of the first record, or -1 if there is none.
    pub base_sequence: i32,
    /// The declared number of records, which may be 0 after compaction.
    pub record_count: i32,
}

/// The maximum size in memory of a batch, compressed or not. Larger batches are rejected, and every reader of complete
/// batches accepts this size. It is far above what clients send.
pub const MAX_DECOMPRESSED_BYTES: usize = 512 << 20;

/// Returns the `N` header bytes at position `at`.
fn be<const N: usize>(header: &[u8; RECORD_BATCH_OVERHEAD], at: usize) -> [u8; N] {
    let mut out = [0; N];
    out.copy_from_slice(&header[at..at + N]);
    out
}

impl BatchHeader {
    /// Parses the header at the start of `bytes`, which may hold less than the whole batch. The CRC is not checked
    /// ([`verify_crc`]), nor are count, offsets and codec.
    pub fn parse(bytes: &[u8]) -> Result<BatchHeader, BatchError> {
        let Some(h) = bytes.first_chunk::<RECORD_BATCH_OVERHEAD>() else {
            return Err(BatchError::Truncated { needed: RECORD_BATCH_OVERHEAD, left: bytes.len() });
        };
        let header = BatchHeader {
            base_offset: i64::from_be_bytes(be(h, BASE_OFFSET_OFFSET)),
            batch_length: i32::from_be_bytes(be(h, LENGTH_OFFSET)),
            partition_leader_epoch: i32::from_be_bytes(be(h, PARTITION_LEADER_EPOCH_OFFSET)),
            magic: i8::from_be_bytes(be(h, MAGIC_OFFSET)),
            crc: u32::from_be_bytes(be(h, CRC_OFFSET)),
            attributes: i16::from_be_bytes(be(h, ATTRIBUTES_OFFSET)),
            last_offset_delta: i32::from_be_bytes(be(h, LAST_OFFSET_DELTA_OFFSET)),
            base_timestamp: i64::from_be_bytes(be(h, BASE_TIMESTAMP_OFFSET)),
            max_timestamp: i64::from_be_bytes(be(h, MAX_TIMESTAMP_OFFSET)),
            producer_id: i64::from_be_bytes(be(h, PRODUCER_ID_OFFSET)),
            producer_epoch: i16::from_be_bytes(be(h, PRODUCER_EPOCH_OFFSET)),
            base_sequence: i32::from_be_bytes(be(h, BASE_SEQUENCE_OFFSET)),
            record_count: i32::from_be_bytes(be(h, RECORDS_COUNT_OFFSET)),
        };
        if header.batch_length < (RECORD_BATCH_OVERHEAD - LOG_OVERHEAD) as i32 {
            return Err(BatchError::BadLength(header.batch_length));
        }
        if header.magic != CURRENT_MAGIC_VALUE {
            return Err(BatchError::BadMagic(header.magic));
        }
        Ok(header)
    }

    /// As [`BatchHeader::parse`], for log data, which may contain messages of magic 0 and 1. Such a message is returned
    /// as a single-record batch at its own offset, without an epoch or a producer. A compressed set carries the offset
    /// of its last record; finding its first offset requires reading the records ([`legacy::upgrade`]).
    pub fn parse_stored(bytes: &[u8]) -> Result<BatchHeader, BatchError> {
        match bytes.get(MAGIC_OFFSET) {
            Some(0 | 1) => legacy::parse(bytes),
            _ => BatchHeader::parse(bytes),
        }
    }

    /// Whether this is a message of magic 0 or 1.
    pub fn is_legacy(&self) -> bool {
        self.magic < CURRENT_MAGIC_VALUE
    }

    /// Encodes this header. The CRC is copied from `crc`, not recomputed.
    pub fn to_bytes(&self) -> [u8; RECORD_BATCH_OVERHEAD] {
        let mut out = [0; RECORD_BATCH_OVERHEAD];
        out[BASE_OFFSET_OFFSET..LENGTH_OFFSET].copy_from_slice(&self.base_offset.to_be_bytes());
        out[LENGTH_OFFSET..PARTITION_LEADER_EPOCH_OFFSET].copy_from_slice(&self.batch_length.to_be_bytes());
        out[PARTITION_LEADER_EPOCH_OFFSET..MAGIC_OFFSET].copy_from_slice(&self.partition_leader_epoch.to_be_bytes());
        out[MAGIC_OFFSET..CRC_OFFSET].copy_from_slice(&self.magic.to_be_bytes());
        out[CRC_OFFSET..ATTRIBUTES_OFFSET].copy_from_slice(&self.crc.to_be_bytes());
        out[ATTRIBUTES_OFFSET..LAST_OFFSET_DELTA_OFFSET].copy_from_slice(&self.attributes.to_be_bytes());
        out[LAST_OFFSET_DELTA_OFFSET..BASE_TIMESTAMP_OFFSET].copy_from_slice(&self.last_offset_delta.to_be_bytes());
        out[BASE_TIMESTAMP_OFFSET..MAX_TIMESTAMP_OFFSET].copy_from_slice(&self.base_timestamp.to_be_bytes());
        out[MAX_TIMESTAMP_OFFSET..PRODUCER_ID_OFFSET].copy_from_slice(&self.max_timestamp.to_be_bytes());
        out[PRODUCER_ID_OFFSET..PRODUCER_EPOCH_OFFSET].copy_from_slice(&self.producer_id.to_be_bytes());
        out[PRODUCER_EPOCH_OFFSET..BASE_SEQUENCE_OFFSET].copy_from_slice(&self.producer_epoch.to_be_bytes());
        out[BASE_SEQUENCE_OFFSET..RECORDS_COUNT_OFFSET].copy_from_slice(&self.base_sequence.to_be_bytes());
        out[RECORDS_COUNT_OFFSET..RECORDS_OFFSET].copy_from_slice(&self.record_count.to_be_bytes());
        out
    }

    /// The size of the batch in bytes, including its header.
    pub fn size_in_bytes(&self) -> usize {
        LOG_OVERHEAD + usize::try_from(self.batch_length).unwrap_or(0)
    }

    /// Offset of the last record (kept by compaction even if that record is gone).
    pub fn last_offset(&self) -> i64 {
        self.base_offset.wrapping_add(i64::from(self.last_offset_delta))
    }

    /// Offset after the batch.
    pub fn next_offset(&self) -> i64 {
        self.last_offset().wrapping_add(1)
    }

    /// The codec; an error for ids 5 to 7.
    pub fn compression(&self) -> Result<CompressionType, BatchError> {
        let id = (self.attributes & COMPRESSION_CODEC_MASK) as u8;
        CompressionType::from_id(id).ok_or(BatchError::UnknownCompression(id))
    }

    /// Returns the timestamp type: CreateTime (set by the producer) or LogAppendTime (set by the broker).
    pub fn timestamp_type(&self) -> TimestampType {
        if self.attributes & TIMESTAMP_TYPE_MASK == 0 {
            TimestampType::CreateTime
        } else {
            TimestampType::LogAppendTime
        }
    }

    /// Whether the batch is part of a transaction.
    pub fn is_transactional(&self) -> bool {
        self.attributes & TRANSACTIONAL_FLAG_MASK != 0
    }

    /// Whether the batch holds control records, such as a transaction marker.
    pub fn is_control(&self) -> bool {
        self.attributes & CONTROL_FLAG_MASK != 0
    }

    /// Whether base_timestamp is the delete horizon.
    pub(crate) fn has_delete_horizon(&self) -> bool {
        self.attributes & DELETE_HORIZON_FLAG_MASK != 0
    }

    /// Returns when compaction may remove this batch's tombstones and markers (KIP-534), in ms since the epoch.
    pub fn delete_horizon_ms(&self) -> Option<i64> {
        self.has_delete_horizon().then_some(self.base_timestamp)
    }

    /// Whether an idempotent or transactional producer wrote the batch.
    pub fn has_producer_id(&self) -> bool {
        self.producer_id > NO_PRODUCER_ID
    }

    /// Sequence of the last record; wraps from `i32::MAX` to 0. -1 if the batch has no sequence.
    pub fn last_sequence(&self) -> i32 {
        if self.base_sequence == NO_SEQUENCE {
            return NO_SEQUENCE;
        }
        increment_sequence(self.base_sequence, self.last_offset_delta)
    }

    /// The time of a record with this delta.
    pub fn record_timestamp(&self, timestamp_delta: i64) -> i64 {
        match self.timestamp_type() {
            TimestampType::LogAppendTime => self.max_timestamp,
            TimestampType::CreateTime => self.base_timestamp.wrapping_add(timestamp_delta),
        }
    }

    /// The offset of a record with this delta.
    pub fn record_offset(&self, offset_delta: i32) -> i64 {
        self.base_offset.wrapping_add(i64::from(offset_delta))
    }
}

/// Returns `sequence + increment`, wrapping from `i32::MAX` to 0.
pub fn increment_sequence(sequence: i32, increment: i32) -> i32 {
    if sequence > i32::MAX.wrapping_sub(increment) {
        increment.wrapping_sub(i32::MAX.wrapping_sub(sequence)).wrapping_sub(1)
    } else {
        sequence.wrapping_add(increment)
    }
}

/// Returns `sequence - decrement`, wrapping from 0 to `i32::MAX`.
pub fn decrement_sequence(sequence: i32, decrement: i32) -> i32 {
    if sequence < decrement {
        i32::MAX.wrapping_sub(decrement.wrapping_sub(sequence)).wrapping_add(1)
    } else {
        sequence.wrapping_sub(decrement)
    }
}

/// The checksum that `batch` (exactly one complete batch) should carry.
pub fn compute_crc(batch: &[u8]) -> u32 {
    crc32c::crc32c(batch.get(ATTRIBUTES_OFFSET..).unwrap_or(&[]))
}

/// Checks the CRC of `batch`, which starts with a batch; bytes after it are not looked at.
pub fn verify_crc(batch: &[u8]) -> Result<(), BatchError> {
    let header = BatchHeader::parse(batch)?;
    let size = header.size_in_bytes();
    let Some(complete) = batch.get(..size) else {
        return Err(BatchError::Truncated { needed: size, left: batch.len() });
    };
    let computed = compute_crc(complete);
    if computed == header.crc { Ok(()) } else { Err(BatchError::BadCrc { stored: header.crc, computed }) }
}

/// As [`verify_crc`], for bytes of a log: see [`BatchHeader::parse_stored`].
pub fn verify_stored_crc(batch: &[u8]) -> Result<(), BatchError> {
    match batch.get(MAGIC_OFFSET) {
        Some(0 | 1) => legacy::verify_crc(batch),
        _ => verify_crc(batch),
    }
}

/// The batches of a buffer; see [`batches`].
#[derive(Clone, Debug)]
pub struct Batches<'a> {
    parse: fn(&[u8]) -> Result<BatchHeader, BatchError>,
    bytes: &'a [u8],
    position: usize,
    failed: bool,
}

impl Batches<'_> {
    /// Bytes of the complete, well-formed batches yielded so far.
    #[cfg(test)]
    pub(crate) fn position(&self) -> usize {
        self.position
    }
}

/// Iterates over the batches of `bytes`, yielding each header and byte range. An incomplete batch yields
/// [`BatchError::Truncated`], and an invalid header its parse error. Iteration ends after any error. CRCs are not
/// checked.
pub fn batches(bytes: &[u8]) -> Batches<'_> {
    Batches { parse: BatchHeader::parse, bytes, position: 0, failed: false }
}

/// As [`batches`], for bytes of a log: see [`BatchHeader::parse_stored`].
pub fn stored_batches(bytes: &[u8]) -> Batches<'_> {
    Batches { parse: BatchHeader::parse_stored, ..batches(bytes) }
}

impl Iterator for Batches<'_> {
    type Item = Result<(BatchHeader, Range<usize>), BatchError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.failed || self.position >= self.bytes.len() {
            return None;
        }
        let rest = self.bytes.get(self.position..).unwrap_or(&[]);
        let item = (self.parse)(rest).and_then(|header| {
            let size = header.size_in_bytes();
            if size > rest.len() {
                return Err(BatchError::Truncated { needed: size, left: rest.len() });
            }
            Ok((header, self.position..self.position + size))
        });
        match &item {
            Ok((_, range)) => self.position = range.end,
            Err(_) => self.failed = true,
        }
        Some(item)
    }
}

#[cfg(test)]
mod tests;
