//! Rebuilding a batch in a topic's own codec, record by record as it is read.
//!
//! Follows `LogValidator.buildRecordsAndAssignOffsets` and the checks of `MemoryRecordsBuilder`. Offsets count from 0
//! whatever the producer wrote, record attributes are dropped.
//!
//! Invariant: memory is bounded by the topic's maximum batch size. The output is discarded as soon as it exceeds that.

use super::builder::{RecordFields, write_record};
use super::writer::{RecordWriter, WriteError};
use super::{
    BatchHeader, CURRENT_MAGIC_VALUE, LOG_OVERHEAD, NO_PARTITION_LEADER_EPOCH, NO_PRODUCER_EPOCH, NO_PRODUCER_ID,
    NO_TIMESTAMP, RecordView, TIMESTAMP_TYPE_MASK, TRANSACTIONAL_FLAG_MASK, TimestampType, builder,
};
use crate::compression::Compression;
use bytes::Bytes;

/// A batch being rebuilt.
#[derive(Debug)]
pub(crate) struct Rebuild {
    target: Compression,
    writer: RecordWriter,
    failure: Option<String>,
    count: i32,
    base_timestamp: i64,
}

impl Rebuild {
    pub(crate) fn new(target: Compression, max_size: usize) -> Rebuild {
        let writer = RecordWriter::new(target, max_size, 0);
        Rebuild { target, writer, failure: None, count: 0, base_timestamp: NO_TIMESTAMP }
    }

    /// Appends a record at the next offset.
    pub(crate) fn append(&mut self, timestamp: i64, record: &RecordView<'_>) {
        if self.count == 0 {
            self.base_timestamp = timestamp;
        }
        if timestamp < 0 && timestamp != NO_TIMESTAMP {
            self.failure.get_or_insert_with(|| format!("Invalid negative timestamp {timestamp}"));
        }
        if self.writer.has_failed() {
            return;
        }
        let fields = RecordFields {
            timestamp_delta: timestamp.wrapping_sub(self.base_timestamp),
            offset_delta: self.count,
            key: record.key,
            value: record.value,
            headers: record.headers(),
        };
        write_record(&mut self.writer, fields);
        self.count = self.count.saturating_add(1);
    }

    /// Returns the batch with base offset 0 and no leader epoch, or `None` if it is too large. An error corresponds to
    /// an unexpected exception in Kafka.
    pub(crate) fn finish(
        self,
        from: &BatchHeader,
        timestamp_type: TimestampType,
        max_timestamp: i64,
        wall_ms: i64,
    ) -> Result<Option<Bytes>, String> {
        if let Some(failure) = self.failure {
            return Err(failure);
        }
        if from.is_transactional() && from.producer_id == NO_PRODUCER_ID {
            return Err("Cannot write transactional messages without a valid producer ID".to_owned());
        }
        if from.producer_id != NO_PRODUCER_ID {
            if from.producer_epoch == NO_PRODUCER_EPOCH {
                return Err("Invalid negative producer epoch".to_owned());
            }
            if from.base_sequence < 0 {
                return Err("Invalid negative sequence number used".to_owned());
            }
        }
        let mut out = match self.writer.finish() {
            Ok((out, _)) => out,
            Err(WriteError::TooLarge | WriteError::Denied(_)) => return Ok(None),
            Err(WriteError::Codec(error)) => return Err(error.to_string()),
        };
        let mut attributes = i16::from(self.target.codec().id()) | from.attributes & TRANSACTIONAL_FLAG_MASK;
        if timestamp_type == TimestampType::LogAppendTime {
            attributes |= TIMESTAMP_TYPE_MASK;
        }
        let header = BatchHeader {
            base_offset: 0,
            batch_length: i32::try_from(out.len() - LOG_OVERHEAD).map_err(|e| e.to_string())?,
            partition_leader_epoch: NO_PARTITION_LEADER_EPOCH,
            magic: CURRENT_MAGIC_VALUE,
            crc: 0,
            attributes,
            last_offset_delta: self.count.saturating_sub(1),
            base_timestamp: self.base_timestamp,
            max_timestamp: if timestamp_type == TimestampType::LogAppendTime { wall_ms } else { max_timestamp },
            producer_id: from.producer_id,
            producer_epoch: from.producer_epoch,
            base_sequence: from.base_sequence,
            record_count: self.count,
        };
        builder::seal(&header, &mut out);
        Ok(Some(builder::without_slack(out)))
    }
}
