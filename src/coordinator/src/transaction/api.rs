//! The transaction coordinator's requests, responses and outgoing calls, free of wire versions.

use crate::entries::Marker;
use crate::runtime::{RequestToken, TransactionResult};
use ottla_base::errors::KafkaError;
use ottla_base::ids::Uuid;
use ottla_metadata::notes::deletions::Outcome;
use ottla_storage::log::Producer;
use std::sync::Arc;

/// A topic name and a partition index. Transactions identify topics by name, not by id.
pub type TopicPartition = (Arc<str>, i32);

/// The `transaction.version` from which on each transaction has an epoch of its own, and leaders add partitions
/// (KIP-890).
pub const EPOCH_BUMP_VERSION: i16 = 2;

/// An operation on one transactional id. `version` is the client's transaction protocol: 0 or 2.
#[derive(Clone, Debug)]
pub enum Operation {
    /// `expected` is sent by a producer that wants to continue with a new epoch (KIP-360).
    InitProducerId {
        timeout_ms: i32,
        expected: Option<Producer>,
    },
    AddPartitions {
        producer: Producer,
        partitions: Vec<TopicPartition>,
        version: i16,
    },
    /// Checks whether the partitions have been added to the transaction.
    Verify {
        producer: Producer,
        partitions: Vec<TopicPartition>,
    },
    End {
        producer: Producer,
        result: TransactionResult,
        version: i16,
    },
}

/// An input to the transaction coordinator. Only operations get a response.
#[derive(Clone, Debug)]
pub enum TransactionRequest {
    Operation(Arc<str>, Operation),
    /// An operation that fails with CONCURRENT_TRANSACTIONS instead of waiting for the previous transaction's markers.
    WithoutWaiting(Arc<str>, Operation),
    /// The result of [`Call::WriteMarkers`], for each of its partitions.
    MarkersWritten(MarkerCall, Vec<KafkaError>),
    /// The end of [`Call::NoteOutcomes`] for this transactional id. The metadata shows whether it has succeeded.
    OutcomesNoted(Arc<str>),
    /// The result of [`Call::NewProducerId`].
    NewProducerId(Option<RequestToken>, Result<i64, KafkaError>),
}

/// The result of an operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OperationOutcome {
    Done,
    /// The producer id and epoch to continue with.
    Producer(Producer),
    /// For each partition that was named, whether it is in the transaction.
    Verified(Vec<bool>),
}

pub type TransactionResponse = Result<OperationOutcome, KafkaError>;

/// The code for each of the `count` partitions that were to be added or verified.
pub fn partition_errors(response: TransactionResponse, count: usize) -> Vec<KafkaError> {
    let code = |is_added| if is_added { KafkaError::None } else { KafkaError::TransactionAbortable };
    match response {
        Ok(OperationOutcome::Verified(added)) => added.into_iter().map(code).collect(),
        other => vec![other.err().unwrap_or(KafkaError::None); count],
    }
}

/// A request to the shell. Each gets a response, which is an error if the call times out.
#[derive(Clone, Debug)]
pub enum Call {
    WriteMarkers(MarkerCall),
    /// Has the controller store how the transaction of this transactional id has ended, for each of these kept topics.
    NoteOutcomes(Arc<str>, Vec<(Uuid, Outcome)>),
    /// Requests a new producer id. The token identifies the request that waits for it, if any.
    NewProducerId(Option<RequestToken>),
}

/// A marker for the partitions that one broker leads.
#[derive(Clone, Debug)]
pub struct MarkerCall {
    pub broker: i32,
    pub marker: Marker,
    /// The partitions that get the marker, sorted.
    pub partitions: Vec<TopicPartition>,
    pub transactional_id: Arc<str>,
    /// The offset of the record that decided the transaction. It identifies the transaction, because before transaction
    /// version 2 the markers of two transactions can be equal.
    pub decided_offset: i64,
}
