//! Validates a producer's append: which batches are accepted, and which error the others get.
//!
//! One function, [`validate_for_produce`], in the order and with the texts of Kafka's `ProduceRequest.validateRecords`,
//! `UnifiedLog.analyzeAndValidateRecords` and `LogValidator`. It looks at every record once, because Kafka does (keys on
//! compacted topics, timestamps, counts), but copies none: an uncompressed batch is walked where it lies, a compressed one
//! is decompressed chunk by chunk. The result is the producer's own bytes with a header to put in front; only a topic with
//! a codec of its own gets new bytes (see `recompress`).
//!
//! Two of Kafka's own peculiarities are kept on purpose: the offset deltas of an *uncompressed* batch are not looked at,
//! and wrong ones in a compressed batch are UNKNOWN_SERVER_ERROR. A batch with the LogAppendTime bit for a CreateTime topic
//! is taken if its time is in range, and the bit cleared.
//!
//! Invariant: no input can panic; memory is bounded by a chunk (or, when recompressing, by `max_message_bytes` and the
//! largest record) and by [`MAX_RECORD_ERRORS`] texts.
//! Deliberately absent: whatever needs the log (sequences, duplicates, offsets) or the request (acks, authorisation).

use super::recompress::Rebuild;
use super::record::{RecordScan, RecordView, records};
use super::stream::{RecordMeta, RecordStream};
use super::{
    BatchError, BatchHeader, BatchPatch, CURRENT_MAGIC_VALUE, HEADER_SIZE_UP_TO_MAGIC, LAST_OFFSET_DELTA_OFFSET,
    LENGTH_OFFSET, LOG_OVERHEAD, MAGIC_OFFSET, NO_TIMESTAMP, RECORD_BATCH_OVERHEAD, TimestampType, compute_crc,
};
use crate::compression::{Compression, CompressionType};
use bytes::Bytes;
use thiserror::Error;

/// The maximum number of rejected records listed in a response; the total in the message counts all. (Kafka names all,
/// which lets a compressed batch of empty records ask for gigabytes of text.)
pub const MAX_RECORD_ERRORS: usize = 10_000;

/// The size of the smallest record of magic 0. `ByteBufferLogInputStream` uses it as the minimum for all formats.
const RECORD_OVERHEAD_V0: i32 = 14;

/// The source of an append, which determines the checks that apply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AppendOrigin {
    /// A client's Produce: sequences and epochs are checked.
    Client,
    /// A coordinator of this broker: epochs are checked; it may write control batches and any offset range.
    Coordinator,
    /// A follower taking over what its leader accepted.
    Replication,
    /// The metadata quorum.
    RaftLeader,
}

/// The validation rules that follow from the topic and the request.
#[derive(Clone, Copy, Debug)]
pub struct ProduceRules<'a> {
    /// The topic's name, for error messages.
    pub topic: &'a str,
    /// The partition index, for error messages.
    pub partition: i32,
    /// The source of the append.
    pub origin: AppendOrigin,
    /// Version of the Produce request.
    pub api_version: i16,
    /// Whether `cleanup.policy` contains compact: records need keys.
    pub compacted: bool,
    /// `message.timestamp.type`.
    pub timestamp_type: TimestampType,
    /// `message.timestamp.before.max.ms`.
    pub timestamp_before_max_ms: i64,
    /// `message.timestamp.after.max.ms`.
    pub timestamp_after_max_ms: i64,
    /// `max.message.bytes`: the size limit of the batch as stored.
    pub max_message_bytes: usize,
    /// `segment.bytes`.
    pub segment_bytes: usize,
    /// `compression.type` with its level; `None` is `producer`.
    pub compression: Option<Compression>,
    /// Bytes that the records may take when decompressed.
    pub max_decompressed_bytes: usize,
    /// `max.decompressed.message.bytes`: the size limit of one record in a compressed batch, without its length prefix.
    pub max_record_bytes: i32,
}

/// The Kafka error codes returned for a rejected batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProduceErrorCode {
    /// UNKNOWN_SERVER_ERROR: unknown codec, broken compressed stream.
    UnknownServerError,
    /// CORRUPT_MESSAGE: CRC, length or magic.
    CorruptMessage,
    /// MESSAGE_TOO_LARGE: above `max.message.bytes`, or above the limit when decompressed.
    MessageTooLarge,
    /// RECORD_LIST_TOO_LARGE: above `segment.bytes`.
    RecordListTooLarge,
    /// INVALID_TIMESTAMP: out of range, or the wrong type.
    InvalidTimestamp,
    /// UNSUPPORTED_COMPRESSION_TYPE: zstd below version 7.
    UnsupportedCompressionType,
    /// INVALID_RECORD: everything else that a producer must not send.
    InvalidRecord,
}

impl ProduceErrorCode {
    /// The number on the wire.
    pub fn code(self) -> i16 {
        match self {
            ProduceErrorCode::UnknownServerError => -1,
            ProduceErrorCode::CorruptMessage => 2,
            ProduceErrorCode::MessageTooLarge => 10,
            ProduceErrorCode::RecordListTooLarge => 18,
            ProduceErrorCode::InvalidTimestamp => 32,
            ProduceErrorCode::UnsupportedCompressionType => 76,
            ProduceErrorCode::InvalidRecord => 87,
        }
    }
}

/// Why a batch is rejected. Nothing of it was appended.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{detail}")]
pub struct ProduceError {
    /// The error code for the response.
    pub code: ProduceErrorCode,
    /// The batch indexes and messages for the response, at most [`MAX_RECORD_ERRORS`].
    pub record_errors: Vec<(i32, String)>,
    /// The message for the response; Kafka sends one only with record errors.
    pub message: Option<String>,
    /// Whether the response carries the partition's log start offset instead of -1.
    pub with_log_start_offset: bool,
    /// Details for the broker's log.
    pub detail: String,
}

impl ProduceError {
    fn new(code: ProduceErrorCode, with_log_start_offset: bool, detail: String) -> ProduceError {
        ProduceError { code, record_errors: Vec::new(), message: None, with_log_start_offset, detail }
    }

    /// Builds INVALID_RECORD with Kafka's message. `count` is the total number of invalid records, and may exceed the
    /// length of `record_errors`.
    pub fn invalid_records(record_errors: Vec<(i32, String)>, count: usize) -> ProduceError {
        let first: Vec<String> = record_errors
            .iter()
            .take(3)
            .map(|(index, text)| format!("RecordError(batchIndex={index}, message='{text}')"))
            .collect();
        let message = format!(
            "One or more records have been rejected due to {count} record errors in total, and only showing the first three errors at most: [{}]",
            first.join(", ")
        );
        ProduceError { record_errors, ..ProduceError::invalid_batch(message) }
    }

    /// INVALID_RECORD for a batch as a whole, with a message for the producer.
    pub fn invalid_batch(message: String) -> ProduceError {
        ProduceError { message: Some(message.clone()), ..invalid(ProduceErrorCode::InvalidRecord, message) }
    }
}

/// Builds an error whose response has -1 as the log start offset.
fn rejected(code: ProduceErrorCode, detail: String) -> ProduceError {
    ProduceError::new(code, false, detail)
}

/// Builds an error whose response carries the partition's log start offset.
fn invalid(code: ProduceErrorCode, detail: String) -> ProduceError {
    ProduceError::new(code, true, detail)
}

impl From<BatchError> for ProduceError {
    fn from(error: BatchError) -> ProduceError {
        let code = match error {
            BatchError::InvalidRecord(_) => ProduceErrorCode::InvalidRecord,
            BatchError::TooLarge { .. } => ProduceErrorCode::MessageTooLarge,
            BatchError::UnknownCompression(_) | BatchError::Decompress(_) | BatchError::OverlongVarint => {
                ProduceErrorCode::UnknownServerError
            }
            BatchError::Truncated { .. }
            | BatchError::BadLength(_)
            | BatchError::BadMagic(_)
            | BatchError::BadCrc { .. } => ProduceErrorCode::CorruptMessage,
        };
        let with_log_start_offset =
            matches!(code, ProduceErrorCode::InvalidRecord | ProduceErrorCode::UnknownServerError);
        ProduceError::new(code, with_log_start_offset, error.to_string())
    }
}

/// A batch that may be appended: the header to write first, still to be stamped, and the payload that follows it.
#[derive(Clone, Debug)]
pub struct ValidatedBatch {
    /// The header that will be written, except for the base offset (0 here) and leader epoch. Its CRC is valid.
    pub header: BatchHeader,
    /// The bytes after the header: a slice of the request unless the batch was recompressed.
    pub payload: Bytes,
    /// For the response: the time of append under LogAppendTime, else -1.
    pub log_append_time_ms: i64,
    /// Whether the batch was rebuilt in the topic's codec.
    pub recompressed: bool,
}

impl ValidatedBatch {
    /// The 61 bytes to write before [`ValidatedBatch::payload`].
    pub fn stamp(&self, base_offset: i64, partition_leader_epoch: i32) -> [u8; RECORD_BATCH_OVERHEAD] {
        self.stamped_header(base_offset, partition_leader_epoch).to_bytes()
    }

    /// What [`ValidatedBatch::stamp`] encodes.
    pub(crate) fn stamped_header(&self, base_offset: i64, partition_leader_epoch: i32) -> BatchHeader {
        BatchHeader { base_offset, partition_leader_epoch, ..self.header }
    }

    /// Bytes that the batch takes in the log.
    pub fn size_in_bytes(&self) -> usize {
        RECORD_BATCH_OVERHEAD + self.payload.len()
    }
}

/// Validates the records that a producer sent for one partition. `wall_ms` is the current time. Bytes after the batch
/// that are not a complete batch are dropped, as Kafka does.
pub fn validate_for_produce(
    bytes: &Bytes,
    rules: &ProduceRules<'_>,
    wall_ms: i64,
) -> Result<ValidatedBatch, ProduceError> {
    let size = only_batch(bytes, rules.api_version)?;
    let batch = &bytes[..size];
    let header = analyze(batch, rules)?;
    let source = header.compression()?;
    let target = rules.compression.unwrap_or(Compression::of(source));
    check_batch(&header, rules)?;

    let mut checks = RecordChecks::new(&header, rules, wall_ms);
    let in_place = source == target.codec() || (source == CompressionType::None && header.is_control());
    let validated = match (source, in_place) {
        (_, false) => rebuilt(&header, batch, rules, target, checks)?,
        (CompressionType::None, true) => {
            let mut scan = RecordScan::new(&header, &batch[RECORD_BATCH_OVERHEAD..]);
            while let Some(record) = scan.next_meta()? {
                checks.check(&record, || describe_fully(&header, &record));
            }
            restamped(header, bytes.slice(RECORD_BATCH_OVERHEAD..size), rules, checks)?
        }
        (_, true) => {
            let mut stream = decompressed(&header, batch, rules)?;
            while let Some(record) = stream.next_meta() {
                let record = record?;
                checks.check(&record, || describe_partial(&header, &record));
            }
            if checks.offsets_differ && checks.count_of_errors == 0 {
                // Kafka tries to rebuild such a batch from records whose keys it has skipped, and fails with this error
                // code.
                let detail = "offsets inside the compressed batch do not count from 0".to_owned();
                return Err(invalid(ProduceErrorCode::UnknownServerError, detail));
            }
            restamped(header, bytes.slice(RECORD_BATCH_OVERHEAD..size), rules, checks)?
        }
    };
    check_segment(validated.size_in_bytes(), rules)?;
    Ok(validated)
}

/// The records of a compressed batch, within the limits.
fn decompressed<'a>(
    header: &BatchHeader,
    batch: &'a [u8],
    rules: &ProduceRules<'_>,
) -> Result<RecordStream<'a>, BatchError> {
    let stream = RecordStream::of_payload(header, &batch[RECORD_BATCH_OVERHEAD..], rules.max_decompressed_bytes)?;
    Ok(stream.with_record_limit(rules.max_record_bytes))
}

/// `ByteBufferLogInputStream.nextBatchSize`: the size of the batch at the start of `bytes` and its magic; `None` where it
/// sees the end of the data.
#[inline(always)] // A call costs more than the checks, and each batch of a request needs seven.
fn next_batch(bytes: &[u8]) -> Result<Option<(usize, i8)>, ProduceError> {
    let Some(length) = bytes.get(LENGTH_OFFSET..LOG_OVERHEAD).and_then(|b| b.first_chunk()) else {
        return Ok(None);
    };
    let length = i32::from_be_bytes(*length);
    if length < RECORD_OVERHEAD_V0 {
        let text = format!("Record size {length} is less than the minimum record overhead ({RECORD_OVERHEAD_V0})");
        return Err(ProduceError { message: Some(text.clone()), ..rejected(ProduceErrorCode::CorruptMessage, text) });
    }
    if bytes.len() < HEADER_SIZE_UP_TO_MAGIC {
        return Ok(None);
    }
    let magic = bytes[MAGIC_OFFSET] as i8;
    if !(0..=CURRENT_MAGIC_VALUE).contains(&magic) {
        // Among the request-level errors, Kafka sends a message only for an invalid size or magic.
        let text = format!("Invalid magic found in record: {magic}");
        return Err(ProduceError { message: Some(text.clone()), ..rejected(ProduceErrorCode::CorruptMessage, text) });
    }
    if length.checked_add(LOG_OVERHEAD as i32).is_none() {
        // Kafka's sum overflows, and it throws.
        return Err(rejected(ProduceErrorCode::UnknownServerError, format!("Record size {length}")));
    }
    let size = LOG_OVERHEAD + length as usize;
    Ok((size <= bytes.len()).then_some((size, magic)))
}

/// Returns whether `bytes` starts with a transactional batch. An error means that Kafka cannot parse the first batch,
/// in which case it rejects the entire request, including the other partitions.
pub fn peek_transactional(bytes: &[u8]) -> Result<bool, ProduceError> {
    let size = next_batch(bytes)?.map_or(0, |(size, _)| size);
    let attributes = bytes.get(..size).and_then(|batch| batch.get(super::ATTRIBUTES_OFFSET + 1));
    Ok(attributes.is_some_and(|low| i16::from(*low) & super::TRANSACTIONAL_FLAG_MASK != 0))
}

/// Applies the request-level rules (`ProduceRequest.validateRecords`) to one partition's records. Kafka fails the
/// entire request on an UNKNOWN_SERVER_ERROR.
pub fn check_request(bytes: &[u8], version: i16) -> Result<(), ProduceError> {
    let size = only_batch(bytes, version)?;
    if size < super::PRODUCER_ID_OFFSET + 8 {
        return Err(rejected(ProduceErrorCode::UnknownServerError, "batch ends before its producer's id".to_owned()));
    }
    Ok(())
}

/// `ProduceRequest.validateRecords`: exactly one batch, of magic 2, in a codec that the version knows. Gives its size.
fn only_batch(bytes: &[u8], version: i16) -> Result<usize, ProduceError> {
    let Some((size, magic)) = next_batch(bytes)? else {
        let detail =
            format!("Produce requests with version {version} must have at least one record batch per partition");
        return Err(rejected(ProduceErrorCode::InvalidRecord, detail));
    };
    if magic != CURRENT_MAGIC_VALUE {
        let detail = format!(
            "Produce requests with version {version} are only allowed to contain record batches with magic version 2"
        );
        return Err(rejected(ProduceErrorCode::InvalidRecord, detail));
    }
    if version < 7 {
        match CompressionType::from_id(bytes[super::ATTRIBUTES_OFFSET + 1] & 7) {
            None => {
                return Err(rejected(ProduceErrorCode::UnknownServerError, "Unknown compression type id".to_owned()));
            }
            Some(CompressionType::Zstd) => {
                let detail =
                    format!("Produce requests with version {version} are not allowed to use ZStandard compression");
                return Err(rejected(ProduceErrorCode::UnsupportedCompressionType, detail));
            }
            Some(_) => {}
        }
    }
    // Kafka sends no error message if the bytes after the first batch are invalid.
    let behind = next_batch(&bytes[size..]).map_err(|e| ProduceError { message: None, ..e })?;
    if behind.is_some() {
        let detail = format!(
            "Produce requests with version {version} are only allowed to contain exactly one record batch per partition"
        );
        return Err(rejected(ProduceErrorCode::InvalidRecord, detail));
    }
    Ok(size)
}

/// `UnifiedLog.analyzeAndValidateRecords`: base offset, size, checksum, codec. `batch` is one batch of magic 2 by its
/// length, which may still be too short for a header.
fn analyze(batch: &[u8], rules: &ProduceRules<'_>) -> Result<BatchHeader, ProduceError> {
    let ProduceRules { topic, partition, .. } = rules;
    let base_offset = batch.first_chunk().map_or(0, |b| i64::from_be_bytes(*b));
    if rules.origin == AppendOrigin::Client && base_offset != 0 {
        let detail = format!(
            "The baseOffset of the record batch in the append to {topic}-{partition} should be 0, but it is {base_offset}"
        );
        return Err(invalid(ProduceErrorCode::InvalidRecord, detail));
    }
    if batch.len() < LAST_OFFSET_DELTA_OFFSET + 4 {
        return Err(invalid(ProduceErrorCode::UnknownServerError, "batch ends inside its header".to_owned()));
    }
    if batch.len() > rules.max_message_bytes {
        let detail = format!(
            "The record batch size in the append to {topic}-{partition} is {} bytes which exceeds the maximum configured value of {}).",
            batch.len(),
            rules.max_message_bytes
        );
        return Err(rejected(ProduceErrorCode::MessageTooLarge, detail));
    }
    let header = BatchHeader::parse(batch).map_err(|e| rejected(ProduceErrorCode::CorruptMessage, e.to_string()))?;
    if compute_crc(batch) != header.crc {
        let detail = format!("Record is corrupt (stored crc = {}) in topic partition {topic}-{partition}.", header.crc);
        return Err(rejected(ProduceErrorCode::CorruptMessage, detail));
    }
    header.compression()?;
    Ok(header)
}

/// `LogValidator.validateBatch`.
fn check_batch(header: &BatchHeader, rules: &ProduceRules<'_>) -> Result<(), ProduceError> {
    if rules.origin != AppendOrigin::Client {
        return Ok(());
    }
    let ProduceRules { topic, partition, .. } = rules;
    let (base, last, count) = (header.base_offset, header.last_offset(), i64::from(header.record_count));
    let count_from_offsets = i64::from(header.last_offset_delta) + 1;
    let detail = if count_from_offsets <= 0 {
        format!("Batch has an invalid offset range: [{base}, {last}] in topic partition {topic}-{partition}")
    } else if count <= 0 {
        format!("Invalid reported count for record batch: {count} in topic partition {topic}-{partition}")
    } else if count_from_offsets != count {
        format!(
            "Inconsistent batch offset range [{base}, {last}] and count of records {count} in topic partition {topic}-{partition}"
        )
    } else if header.is_control() {
        format!("Clients are not allowed to write control records in topic partition {topic}-{partition}")
    } else if header.has_producer_id() && header.base_sequence < 0 {
        format!(
            "Invalid sequence number {} in record batch with producerId {} in topic partition {topic}-{partition}",
            header.base_sequence, header.producer_id
        )
    } else {
        return Ok(());
    };
    Err(invalid(ProduceErrorCode::InvalidRecord, detail))
}

fn check_segment(size: usize, rules: &ProduceRules<'_>) -> Result<(), ProduceError> {
    if size <= rules.segment_bytes {
        return Ok(());
    }
    let detail = format!(
        "Message batch size is {size} bytes in append to partition {}-{}, which exceeds the maximum configured segment size of {}.",
        rules.topic, rules.partition, rules.segment_bytes
    );
    Err(rejected(ProduceErrorCode::RecordListTooLarge, detail))
}

/// Keeps the producer's payload, and corrects maxTimestamp and the timestamp type in the header.
fn restamped(
    mut header: BatchHeader,
    payload: Bytes,
    rules: &ProduceRules<'_>,
    checks: RecordChecks<'_>,
) -> Result<ValidatedBatch, ProduceError> {
    let wall_ms = checks.wall_ms;
    let max_timestamp = checks.finish()?;
    let (max_timestamp, log_append_time_ms) = match rules.timestamp_type {
        TimestampType::LogAppendTime => (wall_ms, wall_ms),
        TimestampType::CreateTime => (max_timestamp, NO_TIMESTAMP),
    };
    if header.timestamp_type() != rules.timestamp_type || header.max_timestamp != max_timestamp {
        header =
            BatchPatch::from_header(&header).max_timestamp(rules.timestamp_type, max_timestamp, &payload).header()?;
    }
    Ok(ValidatedBatch { header, payload, log_append_time_ms, recompressed: false })
}

/// Validates each record while rebuilding the batch in the topic's codec.
fn rebuilt(
    header: &BatchHeader,
    batch: &[u8],
    rules: &ProduceRules<'_>,
    target: Compression,
    mut checks: RecordChecks<'_>,
) -> Result<ValidatedBatch, ProduceError> {
    let wall_ms = checks.wall_ms;
    let mut rebuild = Rebuild::new(target, rules.max_message_bytes);
    let mut take = |record: RecordView<'_>| {
        let meta = record.meta();
        let ok = checks.check(&meta, || describe_fully(header, &meta));
        if ok && checks.count_of_errors == 0 {
            rebuild.append(header.record_timestamp(record.timestamp_delta), &record);
        }
    };
    if header.compression()? == CompressionType::None {
        for record in records(header, &batch[RECORD_BATCH_OVERHEAD..]) {
            take(record?);
        }
    } else {
        let mut stream = decompressed(header, batch, rules)?;
        while let Some(record) = stream.next_record() {
            take(record?);
        }
    }
    let max_timestamp = checks.finish()?;
    let rebuilt = rebuild.finish(header, rules.timestamp_type, max_timestamp, wall_ms).map_err(|detail| {
        // In Kafka, a rejection by `MemoryRecordsBuilder` surfaces as an unexpected exception.
        invalid(ProduceErrorCode::UnknownServerError, detail)
    })?;
    let Some(bytes) = rebuilt else {
        let detail = format!(
            "Message batch size in append to partition {}-{} exceeds the maximum configured size of {}.",
            rules.topic, rules.partition, rules.max_message_bytes
        );
        return Err(rejected(ProduceErrorCode::MessageTooLarge, detail));
    };
    Ok(ValidatedBatch {
        header: BatchHeader::parse(&bytes)?,
        payload: bytes.slice(RECORD_BATCH_OVERHEAD..),
        log_append_time_ms: if rules.timestamp_type == TimestampType::LogAppendTime { wall_ms } else { NO_TIMESTAMP },
        recompressed: true,
    })
}

/// `DefaultRecord.toString`.
fn describe_fully(header: &BatchHeader, record: &RecordMeta) -> String {
    describe("DefaultRecord", header, record, record.key_size.max(0), record.value_size.max(0))
}

/// `PartialDefaultRecord.toString`, which shows null as a negative size.
fn describe_partial(header: &BatchHeader, record: &RecordMeta) -> String {
    describe("PartialDefaultRecord", header, record, record.key_size, record.value_size)
}

fn describe(class: &str, header: &BatchHeader, record: &RecordMeta, key: i32, value: i32) -> String {
    let offset = header.record_offset(record.offset_delta);
    let timestamp = header.record_timestamp(record.timestamp_delta);
    format!("{class}(offset={offset}, timestamp={timestamp}, key={key} bytes, value={value} bytes)")
}

/// `LogValidator.validateRecord` and what it remembers from record to record.
struct RecordChecks<'a> {
    rules: &'a ProduceRules<'a>,
    wall_ms: i64,
    base_offset: i64,
    base_timestamp: i64,
    /// The time of every record if the batch says LogAppendTime.
    batch_append_time: Option<i64>,
    index: i32,
    max_timestamp: i64,
    offsets_differ: bool,
    count_of_errors: usize,
    errors: Vec<(i32, String)>,
    any_invalid_timestamp: bool,
}

impl<'a> RecordChecks<'a> {
    fn new(header: &BatchHeader, rules: &'a ProduceRules<'a>, wall_ms: i64) -> RecordChecks<'a> {
        RecordChecks {
            rules,
            wall_ms,
            base_offset: header.base_offset,
            base_timestamp: header.base_timestamp,
            batch_append_time: (header.timestamp_type() == TimestampType::LogAppendTime)
                .then_some(header.max_timestamp),
            index: 0,
            max_timestamp: NO_TIMESTAMP,
            offsets_differ: false,
            count_of_errors: 0,
            errors: Vec::new(),
            any_invalid_timestamp: false,
        }
    }

    /// Checks one record. Returns false if it is rejected.
    #[inline]
    fn check(&mut self, record: &RecordMeta, describe: impl FnOnce() -> String) -> bool {
        let rules = self.rules;
        let timestamp =
            self.batch_append_time.unwrap_or_else(|| self.base_timestamp.wrapping_add(record.timestamp_delta));
        let index = self.index;
        self.index = self.index.wrapping_add(1);
        if rules.compacted && record.key_size < 0 {
            self.reject(index, false, || {
                format!(
                    "Compacted topic cannot accept message without key in topic partition {}-{}",
                    rules.topic, rules.partition
                )
            });
            return false;
        }
        if rules.timestamp_type == TimestampType::CreateTime && timestamp != NO_TIMESTAMP {
            let age = self.wall_ms.wrapping_sub(timestamp);
            if age > rules.timestamp_before_max_ms || age.wrapping_neg() > rules.timestamp_after_max_ms {
                let offset = self.base_offset.wrapping_add(i64::from(record.offset_delta));
                let earliest = self.wall_ms.wrapping_sub(rules.timestamp_before_max_ms);
                let latest = self.wall_ms.wrapping_add(rules.timestamp_after_max_ms);
                self.reject(index, true, || {
                    format!(
                        "Timestamp {timestamp} of message with offset {offset} is out of range. The timestamp should be within [{earliest}, {latest}]"
                    )
                });
                return false;
            }
        } else if self.batch_append_time.is_some() {
            self.reject(index, true, || {
                format!(
                    "Invalid timestamp type in message {}. Producer should not set timestamp type to LogAppendTime.",
                    describe()
                )
            });
            return false;
        }
        self.max_timestamp = self.max_timestamp.max(timestamp);
        self.offsets_differ |= self.base_offset.wrapping_add(i64::from(record.offset_delta)) != i64::from(index);
        true
    }

    #[cold]
    fn reject(&mut self, index: i32, timestamp: bool, text: impl FnOnce() -> String) {
        self.count_of_errors += 1;
        self.any_invalid_timestamp |= timestamp;
        if self.errors.len() < MAX_RECORD_ERRORS {
            self.errors.push((index, text()));
        }
    }

    /// Returns the collected record errors (`LogValidator.processRecordErrors`), or else the largest timestamp.
    fn finish(self) -> Result<i64, ProduceError> {
        if self.count_of_errors == 0 {
            return Ok(self.max_timestamp);
        }
        if !self.any_invalid_timestamp {
            return Err(ProduceError::invalid_records(self.errors, self.count_of_errors));
        }
        let message = "One or more records have been rejected due to invalid timestamp".to_owned();
        Err(ProduceError {
            code: ProduceErrorCode::InvalidTimestamp,
            record_errors: self.errors,
            detail: message.clone(),
            message: Some(message),
            with_log_start_offset: true,
        })
    }
}

#[cfg(test)]
mod tests;
