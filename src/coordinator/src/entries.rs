//! The content of one batch that a coordinator appends: its records, or the marker that ends a transaction.

use super::runtime::TransactionResult;
use bytes::{Bytes, BytesMut};
use ottla_base::errors::KafkaError;
use ottla_base::wire::WireError;
use ottla_record::batch::{BatchBuilder, NO_PRODUCER_EPOCH, NO_PRODUCER_ID, NO_SEQUENCE};
use ottla_record::codec::CoordinatorRecordError;
use ottla_record::compression::Compression;
use ottla_record::control::end_transaction_batch;
use ottla_storage::log::{AppendBatch, Producer, TxnCheck};
use std::fmt::Debug;
use std::io;

/// A record of an internal topic.
pub trait Record: Debug + Sized {
    /// The base sequence of non-transactional batches. It has no meaning, but Kafka's coordinators differ in it.
    const BASE_SEQUENCE: i32 = NO_SEQUENCE;

    /// Encodes the key and value for the log. Fails if a name is longer than the schema allows.
    fn encode(&self) -> Result<(Bytes, Option<Bytes>), WireError>;

    /// Adds the encoded record to `batch`. A type whose batches have many records can encode them all in `scratch`.
    fn append_to(&self, batch: &mut BatchBuilder, wall_ms: i64, _scratch: &mut BytesMut) -> Result<(), WireError> {
        let (key, value) = self.encode()?;
        batch.append_kv(wall_ms, Some(&key), value.as_deref());
        Ok(())
    }

    fn decode(key: &[u8], value: Option<&[u8]>) -> Result<Self, CoordinatorRecordError>;

    /// Names the record's owner for a log line: `group "orders"`.
    fn owner(&self) -> String;
}

/// A transaction marker, which is written to each partition of a transaction when it ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Marker {
    pub producer: Producer,
    pub result: TransactionResult,
    pub coordinator_epoch: i32,
    pub transaction_version: i16,
}

impl Marker {
    /// Builds the marker's control batch, and the check to append it with.
    pub fn batch(&self, wall_ms: i64) -> Result<(AppendBatch, TxnCheck), KafkaError> {
        let Marker { producer, result, coordinator_epoch, transaction_version } = *self;
        if producer.id < 0 || producer.epoch < 0 {
            // Kafka's batch builder throws an exception here, which the client sees as this error.
            return Err(KafkaError::UnknownServerError);
        }
        let commits = result == TransactionResult::Commit;
        let built = end_transaction_batch(commits, producer.id, producer.epoch, coordinator_epoch, wall_ms);
        Ok((appendable(built)?, TxnCheck::Marker { transaction_version }))
    }
}

/// The contents of one write to a coordinator's log.
#[derive(Debug)]
pub enum Entries<R> {
    Records(Vec<R>),
    /// Records that are written as one batch if the log accepts its size. Otherwise a new batch may begin at each of
    /// the listed record indexes, which are ascending and never 0.
    Divisible(Vec<R>, Vec<usize>),
    /// Records that take effect once this producer's transaction commits.
    Transactional(Vec<R>, Producer, TxnCheck),
    Marker(Marker),
}

impl<R: Record> Entries<R> {
    pub fn records(&self) -> &[R] {
        match self {
            Entries::Records(records) | Entries::Divisible(records, _) | Entries::Transactional(records, ..) => records,
            Entries::Marker(_) => &[],
        }
    }

    /// Whether the entries are retried in smaller batches when the log rejects them with `error`.
    pub fn are_divided_at(&self, error: KafkaError) -> bool {
        error == KafkaError::RecordListTooLarge
            && matches!(self, Entries::Divisible(_, split_points) if !split_points.is_empty())
    }

    /// Removes and returns roughly the second half of the records, or `None` if they cannot be split.
    pub(super) fn split_off(&mut self) -> Option<Entries<R>> {
        let Entries::Divisible(records, split_points) = self else { return None };
        let later = split_points.split_off(split_points.len() / 2);
        let (at, later) = later.split_first()?;
        Some(Entries::Divisible(records.split_off(*at), later.iter().map(|cut| cut - at).collect()))
    }

    /// Builds the record batch, and the transaction check to append it with.
    pub fn batch(&self, compression: Compression, wall_ms: i64) -> Result<(AppendBatch, TxnCheck), KafkaError> {
        let mut builder = BatchBuilder::new(0);
        let check = match self {
            Entries::Marker(marker) => return marker.batch(wall_ms),
            Entries::Records(_) | Entries::Divisible(..) => {
                builder.producer(NO_PRODUCER_ID, NO_PRODUCER_EPOCH, R::BASE_SEQUENCE);
                TxnCheck::None
            }
            Entries::Transactional(_, producer, _) if producer.id < 0 || producer.epoch < 0 => {
                return Err(KafkaError::UnknownServerError);
            }
            Entries::Transactional(_, producer, check) => {
                builder.producer(producer.id, producer.epoch, 0).transactional(true);
                *check
            }
        };
        builder.compression(compression);
        let mut scratch = BytesMut::new();
        for record in self.records() {
            record.append_to(&mut builder, wall_ms, &mut scratch).map_err(|_| KafkaError::UnknownServerError)?;
        }
        Ok((appendable(builder.build())?, check))
    }
}

fn appendable(built: io::Result<Bytes>) -> Result<AppendBatch, KafkaError> {
    built.ok().and_then(|bytes| AppendBatch::new(&bytes).ok()).ok_or(KafkaError::UnknownServerError)
}
