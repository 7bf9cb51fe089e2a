//! DeleteRecords (key 21), versions 0–2.
//!
//! Behaviour
//! - Offset −1 is the high watermark. Above it: OFFSET_OUT_OF_RANGE. A topic that is only compacted: POLICY_VIOLATION.
//! - `__remote_log_metadata`: POLICY_VIOLATION while remote segments may depend on it. Kafka deletes its records.
//! - The response has the new log start offset, once every replica that is alive starts there too; REQUEST_TIMED_OUT
//!   when that takes longer than the request allows.

use super::{RequestContext, topic_name, typed_api};
use crate::errors;
use crate::remote::metadata_rejection;
use crate::replica::Replica;
use ottla_base::errors::KafkaError;
use ottla_base::ids::{REMOTE_LOG_METADATA_TOPIC, is_internal_topic};
use ottla_metadata::acl::{Operation, Resource};
use ottla_metadata::audit::PartitionOf;
use ottla_net::time::Instant;
use ottla_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use ottla_protocol::messages::delete_records_response::{DeleteRecordsPartitionResult, DeleteRecordsTopicResult};
use ottla_protocol::messages::{DeleteRecordsRequest, DeleteRecordsResponse};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

typed_api!("DeleteRecords", 0..=2, DeleteRecordsRequest, handle; Delete Topic);

async fn handle(context: RequestContext, request: DeleteRecordsRequest) -> DeleteRecordsResponse {
    let mut response = DeleteRecordsResponse::default();
    let deadline = Instant::now() + Duration::from_millis(u64::try_from(request.timeout_ms).unwrap_or(0));
    // Authorize each topic only once. The ACLs may change, and a second check could allow an unguarded deletion.
    let topics = request.topics.iter().filter(|topic| !topic.partitions.is_empty());
    let topics: Vec<_> =
        topics.map(|topic| (topic, context.authorize(Operation::Delete, Resource::Topic(&topic.name)))).collect();
    let needs_guard =
        topics.iter().any(|(topic, allowed)| allowed.is_ok() && &*topic.name == REMOTE_LOG_METADATA_TOPIC);
    let of_metadata = if needs_guard { check_metadata_topic(&context).await } else { Ok(()) };
    let raise = |topic: &DeleteRecordsTopic, allowed: Result<(), KafkaError>| -> Vec<_> {
        let each = topic.partitions.iter();
        let allowed = allowed.and(if &*topic.name == REMOTE_LOG_METADATA_TOPIC { of_metadata } else { Ok(()) });
        each.map(|asked| (asked.partition_index, allowed.and_then(|()| raise_log_start(&context, &topic.name, asked))))
            .collect()
    };
    // Raise all log start offsets before waiting for any, so that followers learn them in the same fetches.
    let raised: Vec<_> = topics.into_iter().map(|(topic, allowed)| (topic, raise(topic, allowed))).collect();
    context.audit(|entry| {
        for (topic, partitions) in &raised {
            for (index, started) in partitions {
                if let Ok((_, Range { start, end })) = started
                    && start < end
                {
                    let partition = PartitionOf(&topic.name, *index);
                    entry.add(format_args!(
                        "deleted records of {partition}, and moved its start offset from {start} to {end}"
                    ));
                }
            }
        }
    });
    for (topic, partitions) in raised {
        let mut out = DeleteRecordsTopicResult::default().with_name(topic_name(topic.name.to_string()));
        for (index, started) in partitions {
            let mut partition = DeleteRecordsPartitionResult::default();
            partition.partition_index = index;
            partition.low_watermark = -1;
            let followed = match started {
                Ok((replica, deleted)) => {
                    replica.wait_for_low_watermark(deleted.end, context.node().metadata.subscribe(), deadline).await
                }
                Err(error) => Err(error),
            };
            match followed {
                Ok(low_watermark) => partition.low_watermark = low_watermark,
                Err(error) => partition.error_code = error.code(),
            }
            out.partitions.push(partition);
        }
        response.topics.push(out);
    }
    response
}

/// Rejects the deletion of records that `__remote_log_metadata` must keep. The reason is logged, because the response
/// has no field for it.
async fn check_metadata_topic(context: &RequestContext) -> Result<(), KafkaError> {
    let node = context.node();
    if let Some(why) = metadata_rejection(&node.metadata.latest(), node.remote.as_ref()).await {
        // Write the reason only to the log, because it may name a topic that a web UI user must not see.
        if node.rejections.admit_warning(None, "DeleteRecords", &why) {
            tracing::warn!("Rejected a DeleteRecords request, and nothing was deleted. {why}");
        }
        return Err(KafkaError::PolicyViolation);
    }
    Ok(())
}

/// Raises the log start offset, and returns the offsets that are deleted.
fn raise_log_start(
    context: &RequestContext,
    topic: &str,
    asked: &DeleteRecordsPartition,
) -> Result<(Arc<Replica>, Range<i64>), KafkaError> {
    let node = context.node();
    if node.metadata.image().topic(topic).is_none() {
        return Err(KafkaError::UnknownTopicOrPartition);
    }
    if is_internal_topic(topic) {
        return Err(KafkaError::InvalidTopicException);
    }
    let replica = node.find_replica(topic, asked.partition_index)?;
    let settings = replica.settings();
    if settings.compact && !settings.delete {
        return Err(KafkaError::PolicyViolation);
    }
    let deleted = replica.with_partition(|partition, _| {
        if !partition.is_leader() {
            return Err(KafkaError::NotLeaderOrFollower);
        }
        let high_watermark = partition.log().high_watermark();
        let wanted = if asked.offset == -1 { high_watermark } else { asked.offset };
        if wanted < 0 || wanted > high_watermark {
            return Err(KafkaError::OffsetOutOfRange);
        }
        let old = partition.log().log_start_offset();
        partition.delete_records(wanted).map_err(|e| errors::log(&e))?;
        Ok(old..partition.log().log_start_offset())
    })?;
    Ok((replica, deleted))
}
