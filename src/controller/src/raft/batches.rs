//! Encodes and decodes batches of metadata records. As in KRaft, they are uncompressed, use CreateTime, and have a
//! leader epoch but no producer id.

use bytes::Bytes;
use ottla_base::wire::WireError;
use ottla_metadata::VersionedRecord;
use ottla_record::batch::{BatchBuilder, BatchError, BatchHeader, Record, records, verify_crc};
use ottla_record::control::{ControlRecord, ControlRecordError};
use ottla_record::generated::metadata::MetadataRecord;
use std::io;
use thiserror::Error;

/// Why a batch of the metadata log could not be decoded or encoded.
#[derive(Debug, Error)]
pub enum BatchCodecError {
    #[error(transparent)]
    Batch(#[from] BatchError),
    #[error("record at offset {offset}: {error}")]
    Record { offset: i64, error: WireError },
    #[error("control record at offset {offset}: {error}")]
    Control { offset: i64, error: ControlRecordError },
    #[error("record at offset {0} has no value")]
    NoValue(i64),
    #[error(transparent)]
    Encode(#[from] WireError),
    #[error(transparent)]
    Build(#[from] io::Error),
}

/// A decoded batch.
#[derive(Clone, Debug)]
pub struct MetadataBatch {
    pub base_offset: i64,
    pub last_offset: i64,
    pub epoch: i32,
    /// When it was appended.
    pub timestamp: i64,
    pub payload: Payload,
}

/// Records of a batch, in order.
#[derive(Clone, Debug)]
pub enum Payload {
    Data(Vec<MetadataRecord>),
    /// Leader changes, voter sets, and snapshot headers and footers.
    Control(Vec<ControlRecord>),
}

/// Encodes metadata records at `base_offset`.
pub fn data_batch(
    base_offset: i64,
    epoch: i32,
    wall_ms: i64,
    data: &[VersionedRecord],
) -> Result<Bytes, BatchCodecError> {
    batch_of_values(base_offset, epoch, wall_ms, data.iter().map(|record| record.record.encode_frame(record.version)))
}

/// Builds a data batch from encoded metadata records.
pub(super) fn batch_of_values(
    base_offset: i64,
    epoch: i32,
    wall_ms: i64,
    values: impl Iterator<Item = Result<Bytes, WireError>>,
) -> Result<Bytes, BatchCodecError> {
    let mut builder = BatchBuilder::new(base_offset);
    builder.partition_leader_epoch(epoch);
    for value in values {
        let value = value?;
        builder.append(Record { timestamp: wall_ms, key: None, value: Some(&value), headers: &[] });
    }
    Ok(builder.build()?)
}

/// Encodes control records at `base_offset`.
pub fn control_batch(
    base_offset: i64,
    epoch: i32,
    wall_ms: i64,
    control: &[ControlRecord],
) -> Result<Bytes, BatchCodecError> {
    let mut builder = BatchBuilder::new(base_offset);
    builder.partition_leader_epoch(epoch);
    for record in control {
        record.append_to(&mut builder, wall_ms)?;
    }
    Ok(builder.build()?)
}

/// Decodes the batch at the start of `bytes` and returns it with its size.
pub fn decode_batch(bytes: &[u8]) -> Result<(MetadataBatch, usize), BatchCodecError> {
    decode_batch_with(bytes, |_| {})
}

/// Like [`decode_batch`], but also passes the encoded value of each metadata record to `on_value`.
pub(super) fn decode_batch_with(
    bytes: &[u8],
    mut on_value: impl FnMut(&[u8]),
) -> Result<(MetadataBatch, usize), BatchCodecError> {
    let header = BatchHeader::parse(bytes)?;
    // Corrupt data must not be applied as metadata.
    verify_crc(bytes)?;
    let size = header.size_in_bytes();
    let payload = bytes
        .get(ottla_record::batch::RECORDS_OFFSET..size)
        .ok_or(BatchCodecError::Build(io::ErrorKind::UnexpectedEof.into()))?;
    let mut data = Vec::new();
    let mut control = Vec::new();
    for record in records(&header, payload) {
        let record = record?;
        let offset = header.record_offset(record.offset_delta);
        if header.is_control() {
            control.push(ControlRecord::parse(&record).map_err(|error| BatchCodecError::Control { offset, error })?);
        } else {
            let value = record.value.ok_or(BatchCodecError::NoValue(offset))?;
            let decoded =
                MetadataRecord::decode_frame(value).map_err(|error| BatchCodecError::Record { offset, error })?;
            data.push(decoded.0);
            on_value(value);
        }
    }
    let batch = MetadataBatch {
        base_offset: header.base_offset,
        last_offset: header.last_offset(),
        epoch: header.partition_leader_epoch,
        timestamp: header.max_timestamp,
        payload: if header.is_control() { Payload::Control(control) } else { Payload::Data(data) },
    };
    Ok((batch, size))
}
