//! Why the declared state could not be applied.

use ottla_base::errors::{ApiError, KafkaError};

/// A failure, classified by whether and when a retry can succeed. Each variant carries the message for the user.
#[derive(Debug, thiserror::Error)]
pub enum Failure {
    /// Another attempt would fail too.
    #[error("{0}")]
    Rejected(String),
    #[error("{0}")]
    TooFewBrokers(String),
    /// The controller or a leader does not respond.
    #[error("{0}")]
    Unavailable(String),
    /// Another node is writing a topic's records.
    #[error("{0}")]
    Busy(String),
}

impl Failure {
    /// Classifies a Kafka error. `what` describes the failed operation, and is the prefix of the message.
    pub(crate) fn of(what: &str, error: &ApiError) -> Failure {
        let text = format!("{what}: {error}");
        match error.error {
            KafkaError::InvalidReplicationFactor => Failure::TooFewBrokers(text),
            KafkaError::OutOfOrderSequenceNumber | KafkaError::DuplicateSequenceNumber => Failure::Busy(text),
            error if error.is_retriable() => Failure::Unavailable(text),
            _ => Failure::Rejected(text),
        }
    }
}
