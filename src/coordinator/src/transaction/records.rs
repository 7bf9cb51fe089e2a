//! The state of one transactional id (`TransactionMetadata`), and its record in `__transaction_state`
//! (`TransactionLog`).

use super::api::{EPOCH_BUMP_VERSION, TopicPartition};
use crate::entries::Record;
use crate::runtime::TransactionResult;
use bytes::Bytes;
use ottla_base::wire::WireError;
use ottla_record::batch::NO_PRODUCER_EPOCH;
use ottla_record::codec::CoordinatorRecordError;
use ottla_record::generated::transaction::{
    CoordinatorRecordKey, CoordinatorRecordValue, PartitionsSchema, TransactionLogKey, TransactionLogValue,
};
use ottla_storage::log::Producer;
use std::sync::Arc;

/// Kafka's names of states, by their numbers in the log. The last two are never written.
pub const STATE_NAMES: [&str; 8] = [
    "Empty",
    "Ongoing",
    "PrepareCommit",
    "PrepareAbort",
    "CompleteCommit",
    "CompleteAbort",
    "Dead",
    "PrepareEpochFence",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransactionState {
    Empty,
    Ongoing,
    /// The outcome is decided, and the markers are being written.
    Prepare(TransactionResult),
    Complete(TransactionResult),
}

impl TransactionState {
    pub const BY_ID: [TransactionState; 6] = [
        Self::Empty,
        Self::Ongoing,
        Self::Prepare(TransactionResult::Commit),
        Self::Prepare(TransactionResult::Abort),
        Self::Complete(TransactionResult::Commit),
        Self::Complete(TransactionResult::Abort),
    ];

    fn id(self) -> usize {
        Self::BY_ID.iter().take_while(|state| **state != self).count()
    }

    pub fn name(self) -> &'static str {
        STATE_NAMES[self.id()]
    }
}

/// The stored state of one transactional id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transaction {
    pub producer: Producer,
    /// The producer id in the previous record. It differs from the current id after the producer epoch was exhausted.
    pub previous_producer_id: i64,
    /// The producer id to switch to once the markers are written, if the producer epoch is exhausted.
    pub next_producer_id: i64,
    /// An InitProducerId that names this epoch is a retry. The field is not persisted.
    pub last_epoch: i16,
    pub timeout_ms: i32,
    pub state: TransactionState,
    /// The partitions in the transaction, sorted and without duplicates.
    pub partitions: Vec<TopicPartition>,
    /// The wall-clock time at which the transaction began, or −1 before the producer's first transaction.
    pub start_ms: i64,
    pub update_ms: i64,
    pub client_version: i16,
}

impl Transaction {
    /// Returns the partitions grouped by topic, in the order of Kafka's hash tables. The order may differ from Kafka's
    /// only within a hash bucket.
    pub fn topics(&self) -> Vec<PartitionsSchema> {
        let capacity = (self.partitions.len() * 4).div_ceil(3).max(16);
        let of_topic = |partitions: &[TopicPartition]| {
            let topic = partitions.first()?.0.to_string();
            let mut partition_ids: Vec<i32> = partitions.iter().map(|(_, index)| *index).collect();
            ottla_java::hash_order_sized(&mut partition_ids, capacity, |index| {
                ottla_java::partition_hash(&topic, *index)
            });
            Some(PartitionsSchema { topic, partition_ids })
        };
        let mut topics: Vec<_> = self.partitions.chunk_by(|a, b| a.0 == b.0).filter_map(of_topic).collect();
        ottla_java::hash_order(&mut topics, |topic| ottla_java::string_hash(&topic.topic));
        topics
    }

    fn to_value(&self, version: i16) -> TransactionLogValue {
        let mut value = TransactionLogValue {
            producer_id: self.producer.id,
            producer_epoch: self.producer.epoch,
            transaction_timeout_ms: self.timeout_ms,
            transaction_status: self.state.id() as i8,
            transaction_partitions: (self.state != TransactionState::Empty).then(|| self.topics()),
            transaction_last_update_timestamp_ms: self.update_ms,
            transaction_start_timestamp_ms: self.start_ms,
            ..TransactionLogValue::default()
        };
        if version >= 1 {
            value.previous_producer_id = self.previous_producer_id;
            value.next_producer_id = self.next_producer_id;
            value.client_transaction_version = self.client_version;
        }
        value
    }

    fn from_value(value: TransactionLogValue) -> Result<Transaction, CoordinatorRecordError> {
        let status = value.transaction_status;
        let state = usize::try_from(status).ok().and_then(|id| TransactionState::BY_ID.get(id));
        let mut partitions = Vec::new();
        for topic in value.transaction_partitions.unwrap_or_default() {
            let name: Arc<str> = topic.topic.into();
            partitions.extend(topic.partition_ids.into_iter().map(|index| (Arc::clone(&name), index)));
        }
        partitions.sort_unstable();
        partitions.dedup();
        Ok(Transaction {
            producer: Producer { id: value.producer_id, epoch: value.producer_epoch },
            previous_producer_id: value.previous_producer_id,
            next_producer_id: value.next_producer_id,
            last_epoch: NO_PRODUCER_EPOCH,
            timeout_ms: value.transaction_timeout_ms,
            state: *state.ok_or(CoordinatorRecordError::UnknownState(status))?,
            partitions,
            start_ms: value.transaction_start_timestamp_ms,
            update_ms: value.transaction_last_update_timestamp_ms,
            client_version: value.client_transaction_version,
        })
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransactionRecord {
    pub transactional_id: Arc<str>,
    /// The transaction and its schema version; `None` is a tombstone.
    pub value: Option<(Transaction, i16)>,
}

impl TransactionRecord {
    /// Creates the record as a cluster at this `transaction.version` writes it.
    pub fn new(transactional_id: &Arc<str>, transaction: Transaction, level: i16) -> TransactionRecord {
        // A client keeps using version 2 after the feature level is lowered. The next coordinator has to know: a
        // duplicate marker of the old protocol would end the next transaction.
        let is_decided = matches!(transaction.state, TransactionState::Prepare(_) | TransactionState::Complete(_));
        let version = i16::from(level >= 1 || is_decided && transaction.client_version >= EPOCH_BUMP_VERSION);
        TransactionRecord { transactional_id: Arc::clone(transactional_id), value: Some((transaction, version)) }
    }
}

impl Record for TransactionRecord {
    fn owner(&self) -> String {
        format!("transactional id {:?}", self.transactional_id)
    }

    fn encode(&self) -> Result<(Bytes, Option<Bytes>), WireError> {
        let key = CoordinatorRecordKey::from(TransactionLogKey { transactional_id: self.transactional_id.to_string() });
        let value = self.value.as_ref().map(|(transaction, version)| {
            CoordinatorRecordValue::from(transaction.to_value(*version)).encode(*version)
        });
        Ok((key.encode()?, value.transpose()?))
    }

    fn decode(key: &[u8], value: Option<&[u8]>) -> Result<TransactionRecord, CoordinatorRecordError> {
        let key = CoordinatorRecordKey::decode(key)?;
        let value = match value.map(|value| CoordinatorRecordValue::decode(key.record_type(), value)).transpose()? {
            Some((CoordinatorRecordValue::TransactionLog(value), version)) => {
                Some((Transaction::from_value(value)?, version))
            }
            None => None,
        };
        let CoordinatorRecordKey::TransactionLog(key) = key;
        Ok(TransactionRecord { transactional_id: key.transactional_id.into(), value })
    }
}
