//! The records that were fetched from one partition and not yet delivered. No I/O is done here.
//!
//! Invariant: one batch at a time is decompressed. The position advances past a record only when it is delivered, or is
//! a control record or a hidden aborted record.

use super::{ConsumerConfig, ConsumerRecord, Visit};
use crate::{Error, Isolation, Result, TopicPartition};
use bytes::{Buf, Bytes};
use ottla_protocol::messages::fetch_response::PartitionData;
use ottla_record::batch::{
    BatchError, BatchHeader, MAX_DECOMPRESSED_BYTES, RECORDS_OFFSET, legacy, records, stored_batches, verify_stored_crc,
};
use ottla_record::compression::{CompressionType, decompress};
use ottla_record::control::ControlRecordType;
use std::collections::BTreeSet;
use std::ops::ControlFlow;

type Corruption = Box<dyn std::error::Error>;

/// The offset of the next record, and the leader epoch of the one before it, or -1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position {
    pub offset: i64,
    pub epoch: i32,
}

/// The undelivered records of one partition in a Fetch response.
#[derive(Debug)]
pub struct Unread {
    /// The batches that have not been decoded yet. The last one may be truncated.
    batches: Bytes,
    /// The batch that is being read: the records that are left, and a header that counts only them.
    current: Option<(BatchHeader, Bytes)>,
    /// The first offset and producer id of each aborted transaction that reading has not reached yet.
    aborted: BTreeSet<(i64, i64)>,
    /// The producers that are in an aborted transaction at the current position.
    aborting: BTreeSet<i64>,
    checks_crcs: bool,
}

impl Unread {
    pub(super) fn new(data: PartitionData, config: &ConsumerConfig) -> Option<Unread> {
        let batches = data.records.filter(|bytes| !bytes.is_empty())?;
        let mut aborted = BTreeSet::new();
        if config.isolation == Isolation::ReadCommitted {
            aborted.extend(data.aborted_transactions.iter().flatten().map(|it| (it.first_offset, it.producer_id.0)));
        }
        Some(Unread { aborted, ..Unread::of_batches(batches, config) })
    }

    /// Wraps the response to a `read_committed` fetch that the caller has sent itself.
    pub fn committed(data: &PartitionData) -> Unread {
        let aborted = data.aborted_transactions.iter().flatten().map(|it| (it.first_offset, it.producer_id.0));
        let batches = data.records.clone().unwrap_or_default();
        Unread { batches, current: None, aborted: aborted.collect(), aborting: BTreeSet::new(), checks_crcs: true }
    }

    /// Wraps batches without filtering aborted transactions.
    pub(super) fn of_batches(batches: Bytes, config: &ConsumerConfig) -> Unread {
        let checks_crcs = config.checks_crcs;
        Unread { batches, current: None, aborted: BTreeSet::new(), aborting: BTreeSet::new(), checks_crcs }
    }

    /// Passes records to `visit` until it returns `Break` or none is left.
    pub fn read(
        &mut self,
        partition: &TopicPartition,
        position: &mut Position,
        visit: Visit,
    ) -> Result<ControlFlow<()>> {
        self.walk(partition, position, visit).map_err(|why| {
            Error::kafka(format!(
                "Record batch for partition {partition} at offset {} is invalid, cause: {why}",
                position.offset
            ))
        })
    }

    fn walk(
        &mut self,
        partition: &TopicPartition,
        position: &mut Position,
        visit: Visit,
    ) -> std::result::Result<ControlFlow<()>, Corruption> {
        loop {
            if self.current.is_none() {
                self.current = self.next_batch()?;
            }
            let Some((header, left)) = &mut self.current else { return Ok(ControlFlow::Continue(())) };
            let (payload, epoch) = (left.clone(), header.partition_leader_epoch);
            for record in records(header, &payload) {
                let fields = record?;
                left.advance(fields.size_in_bytes);
                header.record_count -= 1;
                let offset = header.record_offset(fields.offset_delta);
                if offset < position.offset {
                    continue;
                }
                *position = Position { offset: offset.saturating_add(1), epoch };
                let (timestamp, timestamp_type) =
                    (header.record_timestamp(fields.timestamp_delta), header.timestamp_type());
                let record =
                    ConsumerRecord { partition, offset, timestamp, timestamp_type, delivery_count: None, fields };
                if visit(&record).is_break() {
                    return Ok(ControlFlow::Break(()));
                }
            }
            // Advance to the end of the batch, because compaction may have removed its last records.
            if header.next_offset() > position.offset {
                *position = Position { offset: header.next_offset(), epoch };
            }
            self.current = None;
        }
    }

    /// Returns the next batch. A control batch or an aborted batch is returned without its records.
    fn next_batch(&mut self) -> std::result::Result<Option<(BatchHeader, Bytes)>, Corruption> {
        let (mut header, range) = match stored_batches(&self.batches).next() {
            None | Some(Err(BatchError::Truncated { .. })) => return Ok(None),
            Some(batch) => batch?,
        };
        let mut batch = self.batches.slice(..range.end);
        if self.checks_crcs {
            verify_stored_crc(&batch)?;
        }
        if header.is_legacy() {
            batch = legacy::upgrade(&batch, MAX_DECOMPRESSED_BYTES)?;
            header = BatchHeader::parse(&batch)?;
        }
        let payload = match header.compression()? {
            _ if header.record_count == 0 => Bytes::new(),
            CompressionType::None => batch.slice(RECORDS_OFFSET..),
            codec => decompress(codec, &batch[RECORDS_OFFSET..], MAX_DECOMPRESSED_BYTES)?.into(),
        };
        self.batches.advance(range.end);
        Ok(Some(if self.is_hidden(&header, &payload) {
            (BatchHeader { record_count: 0, ..header }, Bytes::new())
        } else {
            (header, payload)
        }))
    }

    fn is_hidden(&mut self, header: &BatchHeader, payload: &[u8]) -> bool {
        while self.aborted.first().is_some_and(|(first_offset, _)| *first_offset <= header.last_offset()) {
            self.aborting.extend(self.aborted.pop_first().map(|(_, producer)| producer));
        }
        if !header.is_control() {
            return header.is_transactional() && self.aborting.contains(&header.producer_id);
        }
        let key = records(header, payload).flatten().next().and_then(|record| record.key);
        if key.is_some_and(|key| matches!(ControlRecordType::parse_key(key), Ok(ControlRecordType::Abort))) {
            self.aborting.remove(&header.producer_id);
        }
        true
    }
}
