//! Why a batch was not appended, with the values that Kafka's response leaves out.

use crate::replica::Replica;
use ottla_diagnostics::Cause;
use ottla_record::batch::validate::{ProduceError, ProduceErrorCode};
use ottla_replication::partition::{AppendFailure, AppendResult};
use ottla_storage::log::{AppendError, StorageError};

/// Returns the cause of a failed append. `appended` is `None` if the replicas have not confirmed the batch in time.
pub(crate) fn of_append(appended: Option<&AppendResult>, timeout_ms: i32) -> Option<Cause> {
    Some(match appended {
        Some(Ok(_) | Err(AppendFailure::NotLeader)) => return None,
        Some(Err(AppendFailure::Log(AppendError::Storage(StorageError::DiskFull { path })))) => {
            Cause::DiskFull { path: path.display().to_string() }
        }
        Some(Err(failure)) => Cause::stated(failure),
        None => Cause::Stated(format!(
            "the ISR did not confirm the records within the request's timeout of {timeout_ms} ms"
        )),
    })
}

pub(crate) fn of_invalid(replica: &Replica, error: &ProduceError, bytes: usize) -> Cause {
    let limit = usize::try_from(replica.settings().max_message_bytes).unwrap_or(0);
    let first = error.record_errors.first().map_or(&error.detail, |(_, text)| text);
    match error.code {
        ProduceErrorCode::MessageTooLarge if bytes > limit => {
            Cause::BatchTooLarge { topic: replica.topic.to_string(), bytes, limit }
        }
        ProduceErrorCode::InvalidTimestamp => Cause::Stated(format!(
            "{}. Timestamps are in milliseconds, and message.timestamp.before.max.ms and message.timestamp.after.max.ms set \
             the range",
            first.trim_end_matches('.')
        )),
        _ => Cause::stated(first),
    }
}
