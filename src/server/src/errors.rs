//! The one place that maps causes to Kafka's error codes. No catch-all arms.

use ottla_base::errors::KafkaError;
use ottla_replication::partition::AppendFailure;
use ottla_storage::log::{AppendError, LogError, ReadError};

/// Decodes the error code in another node's response. A code that Ottla does not know is UNKNOWN_SERVER_ERROR.
pub(crate) fn error_of(code: i16) -> KafkaError {
    KafkaError::from_code(code).unwrap_or(KafkaError::UnknownServerError)
}

/// As [`error_of`], with NONE as a success.
pub(crate) fn check(code: i16) -> Result<(), KafkaError> {
    if code == 0 { Ok(()) } else { Err(error_of(code)) }
}

pub fn append(failure: &AppendFailure) -> KafkaError {
    match failure {
        AppendFailure::NotLeader => KafkaError::NotLeaderOrFollower,
        AppendFailure::NotEnoughReplicas { .. } => KafkaError::NotEnoughReplicas,
        AppendFailure::Log(error) => match error {
            AppendError::Storage(_) => KafkaError::KafkaStorageError,
            AppendError::RecordBatchTooLarge { .. } => KafkaError::RecordListTooLarge,
            AppendError::InvalidProducerEpoch(_) => KafkaError::InvalidProducerEpoch,
            AppendError::OutOfOrderSequence(_) => KafkaError::OutOfOrderSequenceNumber,
            // The search for a duplicate of this batch is unfinished. The next retry continues it.
            AppendError::StillLooking { .. } => KafkaError::RequestTimedOut,
            AppendError::InvalidTxnState(_) => KafkaError::InvalidTxnState,
            AppendError::TransactionCoordinatorFenced(_) => KafkaError::TransactionCoordinatorFenced,
            AppendError::Corrupt(_) => KafkaError::CorruptMessage,
            AppendError::OffsetOverflow { .. }
            | AppendError::OffsetsOutOfOrder { .. }
            | AppendError::UnexpectedAppendOffset { .. } => KafkaError::UnknownServerError,
        },
    }
}

/// Whether Kafka reports the log start offset with this failure (`ReplicaManager.appendRecordsToLeader`).
pub(crate) fn has_log_start_offset(failure: &AppendFailure) -> bool {
    match failure {
        AppendFailure::NotLeader | AppendFailure::NotEnoughReplicas { .. } => false,
        AppendFailure::Log(error) => match error {
            AppendError::Storage(_) | AppendError::RecordBatchTooLarge { .. } | AppendError::Corrupt(_) => false,
            AppendError::InvalidProducerEpoch(_)
            | AppendError::OutOfOrderSequence(_)
            | AppendError::StillLooking { .. }
            | AppendError::InvalidTxnState(_)
            | AppendError::TransactionCoordinatorFenced(_)
            | AppendError::OffsetOverflow { .. }
            | AppendError::OffsetsOutOfOrder { .. }
            | AppendError::UnexpectedAppendOffset { .. } => true,
        },
    }
}

pub(crate) fn read(error: &ReadError) -> KafkaError {
    match error {
        ReadError::OutOfRange { .. } => KafkaError::OffsetOutOfRange,
        ReadError::Remote(_) => KafkaError::OffsetMovedToTieredStorage,
        ReadError::Storage(_) => KafkaError::KafkaStorageError,
        ReadError::Corrupt { .. } | ReadError::Lost { .. } => KafkaError::CorruptMessage,
    }
}

/// Returns the error code for a failed operation on a whole log.
pub(crate) fn log(error: &LogError) -> KafkaError {
    match error {
        LogError::Storage(_) | LogError::Unreadable(_) | LogError::Rejected(_) => KafkaError::KafkaStorageError,
        LogError::InconsistentTopicId { .. } => KafkaError::InconsistentTopicId,
        LogError::AboveHighWatermark { .. } => KafkaError::OffsetOutOfRange,
        LogError::NegativeOffset { .. } | LogError::OffsetOverflow { .. } => KafkaError::OffsetOutOfRange,
    }
}
