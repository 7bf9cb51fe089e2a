//! ShareGroupHeartbeat (key 76), version 1.
//!
//! Behaviour
//! - See `ottla_coordinator::group::share`. UNSUPPORTED_VERSION where `share.version` is 0.
//! - The states of new partitions are initialized after the response, as in Kafka. A later heartbeat has them assigned.
//! - Now and then a heartbeat has the group's states checked, and those that were lost are initialized again. Kafka
//!   does not.

use super::share_groups::{self, PersisterRequest};
use super::{RequestContext, text, typed_api};
use crate::node::Node;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_coordinator::group::modern::Assigned;
use ottla_coordinator::group::share::api::{Heartbeat, HeartbeatResult, Operation, OperationResult, Start};
use ottla_coordinator::share_state::{StateSummary, UNINITIALIZED_START_OFFSET};
use ottla_metadata::acl::{Operation as AclOperation, Resource};
use ottla_net::task::boxed;
use ottla_net::time;
use ottla_protocol::messages::share_group_heartbeat_response::{Assignment, TopicPartitions};
use ottla_protocol::messages::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse};
use std::sync::Arc;
use std::time::Duration;

/// The least time from a failed initialization to its retry, so that short heartbeats do not flood the log.
const RETRY_BACKOFF: Duration = Duration::from_secs(1);
/// Ends the warning about a failed initialization.
const RETRIED: &str = "Its members do not get these partitions until a later heartbeat has retried that. If this repeats, \
                       check that __share_group_state has leaders.";

typed_api!(#[frequent] "ShareGroupHeartbeat", 1..=1, ShareGroupHeartbeatRequest, handle; Read Group, Describe Topic);

async fn handle(context: RequestContext, request: ShareGroupHeartbeatRequest) -> ShareGroupHeartbeatResponse {
    let mut response = ShareGroupHeartbeatResponse::default();
    match ask(&context, &request).await {
        Err(failure) => {
            response.error_code = failure.error.code();
            response.error_message = failure.message.map(text);
        }
        Ok(heartbeat_result) => {
            let topic = |(id, partitions)| TopicPartitions::default().with_topic_id(id).with_partitions(partitions);
            let assignment =
                |topics: Vec<_>| Assignment::default().with_topic_partitions(topics.into_iter().map(topic).collect());
            response.assignment = heartbeat_result.assignment.map(assignment);
            response.member_id = Some(text(heartbeat_result.member_id));
            response.member_epoch = heartbeat_result.member_epoch;
            response.heartbeat_interval_ms = heartbeat_result.heartbeat_interval_ms;
            if heartbeat_result.checks_states {
                let node = Arc::clone(context.node());
                let group_id = request.group_id.to_string();
                tokio::spawn(boxed(restore_lost_states(node, group_id, heartbeat_result.state_epoch)));
            }
            if !heartbeat_result.to_initialize.is_empty() {
                let node = Arc::clone(context.node());
                let group_id = request.group_id.to_string();
                tokio::spawn(boxed(initialize(
                    node,
                    group_id,
                    heartbeat_result.state_epoch,
                    heartbeat_result.to_initialize,
                )));
            }
        }
    }
    response
}

async fn ask(context: &RequestContext, request: &ShareGroupHeartbeatRequest) -> Result<HeartbeatResult, ApiError> {
    share_groups::admit(context, AclOperation::Read, &request.group_id).map_err(ApiError::bare)?;
    if !share_groups::is_member_id(&request.member_id) {
        return Err(ApiError::bare(KafkaError::InvalidRequest));
    }
    let names = request.subscribed_topic_names.as_ref();
    for name in names.into_iter().flatten() {
        context.authorize(AclOperation::Describe, Resource::Topic(name)).map_err(ApiError::bare)?;
    }
    let heartbeat = Heartbeat {
        sender: context.group_context(),
        member_id: request.member_id.to_string(),
        member_epoch: request.member_epoch,
        rack_id: request.rack_id.as_ref().map(|rack| rack.to_string()),
        topic_names: names.map(|names| names.iter().map(|name| name.to_string()).collect()),
    };
    let response = share_groups::ask(context.node(), &request.group_id, Operation::Heartbeat(heartbeat)).await;
    if !response.as_ref().is_err_and(|failure| failure.error.is_retriable()) {
        context.on_member_response(&request.group_id, &request.member_id);
    }
    match response.map_err(|failure| context.for_member(request.member_epoch, failure))? {
        OperationResult::Heartbeat(heartbeat_result) => Ok(heartbeat_result),
        _ => Err(ApiError::bare(KafkaError::UnknownServerError)),
    }
}

/// Initializes the states of new partitions, and records either all or none of them in the group. If a topic were
/// recorded in part, its other partitions would start at offset 0. After a failure, a later heartbeat retries.
async fn initialize(node: Arc<Node>, group_id: String, state_epoch: i32, starts: Vec<Start>) {
    // The attempt must end before the next one starts, or it could reset a partition that is being consumed by then.
    let timeout = node.groups.initialize_retry_interval();
    let attempt = async {
        let failure = begin_states(&node, &group_id, state_epoch, &starts).await;
        if let Some(ApiError { error, .. }) = &failure {
            tracing::warn!("Cannot initialize the partitions of share group {group_id}: {error}. {RETRIED}");
            time::sleep(RETRY_BACKOFF).await;
        }
        failure
    };
    let Ok(failure) = time::timeout(timeout, attempt).await else {
        tracing::warn!("Cannot initialize the partitions of share group {group_id} in time. {RETRIED}");
        return;
    };
    let result = if failure.is_none() { Operation::Initialized } else { Operation::NotInitialized };
    if let Err(ApiError { error, .. }) = share_groups::ask(&node, &group_id, result(Start::partitions(&starts))).await {
        tracing::info!("Share group {group_id} has not recorded which states it has: {error}");
    }
}

/// Initializes the missing states, and returns the first failure, if any. After a power failure or an unclean election,
/// `__share_group_state` may have a state that `__consumer_offsets` has forgotten. Such a state is kept, because a new
/// one would skip unread records.
async fn begin_states(node: &Arc<Node>, group_id: &str, state_epoch: i32, starts: &[Start]) -> Option<ApiError> {
    let requests = starts.iter().map(|it| (it.topic_id, it.partition, PersisterRequest::Summary)).collect();
    let summaries = share_groups::run(node, group_id, requests).await;
    let mut missing = Vec::new();
    for (start, summary) in starts.iter().zip(summaries) {
        match summary {
            Err(failure) => return Some(failure),
            Ok(Some(StateSummary { start_offset, .. })) if start_offset > start.offset => {
                let topic = node.metadata.image().topic_name(start.topic_id).cloned().unwrap_or_default();
                tracing::warn!(
                    "Share group {group_id} has a state in {topic}-{} that __consumer_offsets has lost. The group \
                     continues at offset {start_offset}. To choose another offset, use kafka-share-groups --reset-offsets.",
                    start.partition
                );
            }
            Ok(_) => missing.push(*start),
        }
    }
    share_groups::initialize(node, group_id, state_epoch, &missing).await.into_iter().flatten().next()
}

/// Recreates the states that `__consumer_offsets` lists but `__share_group_state` has lost in a power failure or an
/// unclean election. Without a state, no member can fetch the partition.
async fn restore_lost_states(node: Arc<Node>, group_id: String, state_epoch: i32) {
    let Ok(initialized) = node.groups.initialized_partitions(&group_id).await else { return };
    let requests =
        initialized.all().iter().map(|one| (one.topic_id, one.partition, PersisterRequest::Summary)).collect();
    let summaries = share_groups::run(&node, &group_id, requests).await;
    // The responses may have taken long, and the offsets may have been deleted on purpose meanwhile.
    let Ok(still) = node.groups.initialized_partitions(&group_id).await else { return };
    let mut lost = Vec::new();
    for (one @ &Assigned { topic_id, partition, .. }, summary) in initialized.all().iter().zip(summaries) {
        // State epoch 0 means that there is no state, because a group's epochs begin above 0.
        if matches!(summary, Ok(Some(StateSummary { state_epoch: 0, start_offset: UNINITIALIZED_START_OFFSET, .. })))
            && still.has(one)
        {
            // The group's position is unknown, so restart at offset 0. That may deliver records twice, whereas `latest`
            // would skip some.
            lost.push(Start { topic_id, partition, offset: 0 });
        }
    }
    for (start, failure) in lost.iter().zip(share_groups::initialize(&node, &group_id, state_epoch, &lost).await) {
        let topic = node.metadata.image().topic_name(start.topic_id).cloned().unwrap_or_default();
        let what = match failure {
            None => "The group restarts at the first record, so records may be delivered twice".to_owned(),
            Some(ApiError { error, .. }) => {
                format!("It cannot be recreated now ({error}), so the group cannot read this partition")
            }
        };
        tracing::warn!(
            "The state of share group {group_id} in {topic}-{} is missing in __share_group_state. {what}. \
             To choose another offset, use kafka-share-groups --reset-offsets.",
            start.partition
        );
    }
}
