//! Values for the fields of responses: texts, ids and error codes.

use crate::request::context::RequestContext;
use kafka_protocol::protocol::StrBytes;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_protocol::messages::{BrokerId, TopicName};

/// `Errors.INVALID_REQUEST.message()`, for requests that Kafka rejects entirely.
pub(crate) const INVALID_REQUEST_TEXT: &str = "This most likely occurs because of a request being malformed by the client library or the message was sent to an incompatible broker. See the broker logs for more details.";

/// Returns the error with Kafka's default message for its code.
pub(crate) fn with_default_message(error: KafkaError) -> ApiError {
    ApiError::new(error, ottla_client::Error::of(error.code()).message)
}

/// The code of `error` for a transactional producer. PRODUCER_FENCED exists from version `fenced_since` of the
/// request's API (KIP-588); older versions get INVALID_PRODUCER_EPOCH.
pub(crate) fn producer_code(context: &RequestContext, error: KafkaError, fenced_since: i16) -> i16 {
    match error {
        KafkaError::ProducerFenced if context.version() < fenced_since => KafkaError::InvalidProducerEpoch.code(),
        error => error.code(),
    }
}

pub(crate) fn text(value: impl Into<String>) -> StrBytes {
    StrBytes::from_string(value.into())
}

pub(crate) fn topic_name(value: impl Into<String>) -> TopicName {
    TopicName(text(value))
}

pub(crate) fn broker_ids(ids: &[i32]) -> Vec<BrokerId> {
    ids.iter().copied().map(BrokerId).collect()
}
