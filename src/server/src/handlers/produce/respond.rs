//! Ends a Produce: the wait for each partition's result, the quota, the meters, and the response.

use super::encode::{PartitionResponse, Response, TopicResponse};
use super::{API, causes};
use crate::dispatch::logged;
use crate::errors;
use crate::replica::Replica;
use crate::request::context::RequestContext;
use crate::request::reply::Reply;
use crate::telemetry::metrics::{BatchSize, TopicMeter};
use crate::testing::intercept::{self, Observation};
use ottla_base::errors::KafkaError;
use ottla_base::ids::Uuid;
use ottla_diagnostics::Cause;
use ottla_net::time::{self, Instant};
use ottla_record::batch::validate::ProduceError;
use ottla_replication::partition::AppendResult;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;

/// One partition's entry of the response, known or awaited.
pub(super) enum Outcome {
    Done(PartitionResponse),
    /// An error whose cause the response does not give.
    Rejected(PartitionResponse, Box<Cause>),
    Appending {
        index: i32,
        replica: Arc<Replica>,
        size: BatchSize,
        /// The producer id, if the batch is transactional.
        transaction: Option<i64>,
        result: oneshot::Receiver<AppendResult>,
    },
}

/// The outcomes of a topic's partitions.
pub(super) type TopicOutcomes = (String, Uuid, Vec<Outcome>);

/// Waits for the result of each partition, and builds the response.
pub(super) async fn respond(context: RequestContext, acks: i16, timeout_ms: i32, topics: Vec<TopicOutcomes>) -> Reply {
    let version = context.version();
    let timeout = Duration::from_millis(u64::try_from(timeout_ms).unwrap_or(0));
    let mut deadline = None;
    let mut response = Response { topics: Vec::with_capacity(topics.len()), ..Response::default() };
    let (mut has_failed, mut cause) = (false, None);
    for (name, id, outcomes) in topics {
        let mut partitions = Vec::with_capacity(outcomes.len());
        for outcome in outcomes {
            let partition = match outcome {
                Outcome::Done(response) => response,
                Outcome::Rejected(response, why) => {
                    cause.get_or_insert(*why);
                    response
                }
                Outcome::Appending { index, replica, size, transaction, result } => {
                    let appended = appended(acks, result, timeout, &mut deadline).await;
                    cause = cause.or_else(|| causes::of_append(appended.as_ref(), timeout_ms));
                    if let Some(Ok(info)) = &appended {
                        intercept::observe(&context, || Observation::Appended { replica: &replica, info, transaction });
                    }
                    finish_append(&context, index, &replica, size, appended)
                }
            };
            if partition.error_code != 0 {
                cause = cause.or_else(|| partition.error_message.as_deref().map(Cause::stated));
                has_failed = true;
            }
            if version >= 10 && partition.error_code == KafkaError::NotLeaderOrFollower.code() {
                add_endpoint(&context, &mut response, partition.current_leader.0);
            }
            partitions.push(partition);
        }
        if !partitions.is_empty() {
            response.topics.push(TopicResponse { name, id, partitions });
        }
    }
    response.throttle_time_ms = record_quota(&context);
    let reply = match acks {
        0 if !has_failed => Reply::Nothing,
        0 => Reply::Close("an error in a Produce with acks=0"),
        _ => context.reply_with(|out, version| response.encode(out, version).map_err(|error| error.to_string())),
    };
    if has_failed {
        logged::failed_request(&API, &context, &reply, |context| {
            for TopicResponse { name, id, partitions } in &response.topics {
                partitions.iter().for_each(|partition| context.note_topic_error(name, *id, partition.error_code));
            }
            cause.into_iter().for_each(|cause| context.explain(cause));
        });
    }
    reply
}

/// Charges the request's bytes to the quota, and returns the throttle time in milliseconds.
fn record_quota(context: &RequestContext) -> i32 {
    let throttle_ms = context.node().quotas.produce.record(context.client(), context.frame_bytes as f64);
    context.throttle(throttle_ms);
    throttle_ms
}

/// Returns the result of an append, or `None` once `timeout` has passed since the request's first wait. As in Kafka,
/// only the wait for replication (acks=all) times out. With acks=1 the actual result is always returned.
async fn appended(
    acks: i16,
    mut result: oneshot::Receiver<AppendResult>,
    timeout: Duration,
    deadline: &mut Option<Instant>,
) -> Option<AppendResult> {
    if let Ok(appended) = result.try_recv() {
        return Some(appended);
    }
    match acks {
        -1 => {
            let deadline = *deadline.get_or_insert_with(|| Instant::now() + timeout);
            time::timeout_at(deadline, result).await.ok()?.ok()
        }
        _ => result.await.ok(),
    }
}

/// Records a rejected batch in the metrics. As in Kafka, expected errors do not count as failed requests.
pub(super) fn count_failure(replica: &Replica, code: i16, bytes: usize) {
    use KafkaError::{CorruptMessage, KafkaStorageError, MessageTooLarge, NotLeaderOrFollower, RecordListTooLarge};
    match KafkaError::from_code(code) {
        Some(MessageTooLarge) => replica.meters.mark(TopicMeter::BytesRejected, bytes),
        Some(CorruptMessage | KafkaStorageError | NotLeaderOrFollower | RecordListTooLarge) => {}
        _ => replica.meters.mark(TopicMeter::FailedProduceRequests, 1),
    }
}

pub(super) fn error_response(index: i32, error: KafkaError) -> PartitionResponse {
    PartitionResponse::new(index, error.code())
}

pub(super) fn response_with_message(index: i32, code: i16, message: Option<&str>) -> PartitionResponse {
    PartitionResponse { error_message: message.map(str::to_owned), ..PartitionResponse::new(index, code) }
}

pub(super) fn rejected_response(index: i32, replica: &Replica, error: ProduceError) -> PartitionResponse {
    let mut response = PartitionResponse::new(index, error.code.code());
    if error.with_log_start_offset {
        response.log_start_offset = replica.view().log.log_start_offset;
    }
    response.record_errors = error.record_errors;
    response.error_message = error.message;
    response
}

/// Records an append's result in the metrics, and returns the partition's response.
fn finish_append(
    context: &RequestContext,
    index: i32,
    replica: &Replica,
    size: BatchSize,
    appended: Option<AppendResult>,
) -> PartitionResponse {
    match &appended {
        Some(Err(failure)) => count_failure(replica, errors::append(failure).code(), 0),
        _ => replica.meters.appended(size),
    }
    match appended {
        Some(Ok(info)) => {
            let mut response = error_response(index, KafkaError::None);
            response.base_offset = info.first_offset;
            response.log_append_time_ms = info.log_append_time;
            response.log_start_offset = info.log_start_offset;
            response
        }
        Some(Err(failure)) => {
            let error = errors::append(&failure);
            let mut response = error_response(index, error);
            if errors::has_log_start_offset(&failure) {
                response.log_start_offset = replica.view().log.log_start_offset;
            }
            if error == KafkaError::NotLeaderOrFollower {
                name_leader(context, replica.topic_id, &mut response);
            }
            response
        }
        // This leader may have been replaced without knowing it. This error makes clients ask for the new one now;
        // after REQUEST_TIMED_OUT they would come here again.
        None if context.node().is_cut_off() => error_response(index, KafkaError::NotLeaderOrFollower),
        // The records are in the log, but the ISR did not acknowledge them in time.
        None => error_response(index, KafkaError::RequestTimedOut),
    }
}

/// Adds the current leader to the response. A client switches to it immediately if its epoch is newer than the known
/// one, and otherwise after `retry.backoff.ms` (KIP-951).
pub(super) fn name_leader(context: &RequestContext, topic_id: Uuid, response: &mut PartitionResponse) {
    context.node().note_redirect();
    if let Some(partition) = context.node().metadata.latest().partition(topic_id, response.index) {
        response.current_leader = (partition.leader, partition.leader_epoch);
    }
}

fn add_endpoint(context: &RequestContext, response: &mut Response, leader: i32) {
    let image = context.node().metadata.latest();
    if response.endpoints.iter().any(|(id, ..)| *id == leader) {
        return;
    }
    if let Some(endpoint) = image.alive_broker_endpoint(leader, &context.connection.listener) {
        let rack = image.broker(leader).and_then(|broker| broker.rack.clone());
        response.endpoints.push((leader, endpoint.host.clone(), i32::from(endpoint.port), rack));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_replication::partition::AppendFailure;

    #[tokio::test]
    async fn only_the_wait_for_other_replicas_times_out() {
        for (acks, has_response) in [(-1, false), (0, true), (1, true)] {
            let (sender, result) = oneshot::channel();
            let waiting = tokio::spawn(async move { appended(acks, result, Duration::ZERO, &mut None).await });
            while !has_response && !waiting.is_finished() {
                tokio::task::yield_now().await;
            }
            // Sending fails if the wait has already timed out.
            let _ = sender.send(Err(AppendFailure::NotLeader));
            assert_eq!(waiting.await.unwrap().is_some(), has_response, "acks={acks}");
        }
    }
}
