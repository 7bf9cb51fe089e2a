//! ShareGroupHeartbeat (key 76), version 1.
//!
//! Behaviour
//! - See `ottla_core::coordinator::group::share`. UNSUPPORTED_VERSION where `share.version` is 0, and while a broker of the cluster runs a
//!   release without share groups.
//! - The states of new partitions are initialized after the answer, as in Kafka. A later heartbeat has them assigned.

use super::{share_groups, text, typed_api};
use crate::node::Node;
use crate::server::context::RequestContext;
use crate::time;
use kafka_protocol::messages::share_group_heartbeat_response::{Assignment, TopicPartitions};
use kafka_protocol::messages::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse};
use ottla_core::acl::{Operation as Right, Resource};
use ottla_core::controller::ApiError;
use ottla_core::coordinator::group::share::api::{Answer, Heartbeat, Operation, Standing, Start};
use ottla_core::errors::KafkaError;
use std::sync::Arc;

typed_api!("ShareGroupHeartbeat", 76, 1..=1, ShareGroupHeartbeatRequest, handle; Read Group, Describe Topic);

async fn handle(context: RequestContext, request: ShareGroupHeartbeatRequest) -> ShareGroupHeartbeatResponse {
    let mut response = ShareGroupHeartbeatResponse::default();
    match ask(&context, &request).await {
        Err(failure) => {
            (response.error_code, response.error_message) = (failure.error.code(), failure.message.map(text))
        }
        Ok(standing) => {
            let topic = |(id, partitions)| TopicPartitions::default().with_topic_id(id).with_partitions(partitions);
            let assignment =
                |topics: Vec<_>| Assignment::default().with_topic_partitions(topics.into_iter().map(topic).collect());
            response.assignment = standing.assignment.map(assignment);
            response.member_id = Some(text(standing.member_id));
            response.member_epoch = standing.member_epoch;
            response.heartbeat_interval_ms = standing.heartbeat_interval_ms;
            if !standing.to_initialize.is_empty() {
                let (node, group_id) = (Arc::clone(context.node()), request.group_id.to_string());
                tokio::spawn(initialize(node, group_id, standing.state_epoch, standing.to_initialize));
            }
        }
    }
    response
}

async fn ask(context: &RequestContext, request: &ShareGroupHeartbeatRequest) -> Result<Standing, ApiError> {
    share_groups::admit(context, Right::Read, &request.group_id).map_err(ApiError::bare)?;
    if !share_groups::is_member_id(&request.member_id) {
        return Err(ApiError::bare(KafkaError::InvalidRequest));
    }
    let names = request.subscribed_topic_names.as_ref();
    for name in names.into_iter().flatten() {
        context.authorize(Right::Describe, Resource::Topic(name)).map_err(ApiError::bare)?;
    }
    if request.member_epoch == 0 {
        share_groups::check_cluster(context.node()).await?;
    }
    let heartbeat = Heartbeat {
        sender: context.group_context(),
        member_id: request.member_id.to_string(),
        member_epoch: request.member_epoch,
        rack_id: request.rack_id.as_ref().map(|rack| rack.to_string()),
        topic_names: names.map(|names| names.iter().map(|name| name.to_string()).collect()),
    };
    match share_groups::ask(context.node(), &request.group_id, Operation::Heartbeat(heartbeat)).await? {
        Answer::Standing(standing) => Ok(standing),
        _ => Err(ApiError::bare(KafkaError::UnknownServerError)),
    }
}

/// All or none: the rest of a topic that the group has in part would begin at offset 0. If this comes to nothing, a later heartbeat is asked again.
async fn initialize(node: Arc<Node>, group_id: String, state_epoch: i32, starts: Vec<Start>) {
    // It must not go on beside the next attempt, and set back what is being consumed by then.
    let patience = node.groups.initialize_retry_interval();
    let Ok(failures) = time::timeout(patience, share_groups::initialize(&node, &group_id, state_epoch, &starts)).await
    else {
        return tracing::warn!("The states of share group {group_id} were not initialized in time.");
    };
    let result = match failures.into_iter().flatten().next() {
        None => Operation::Initialized,
        Some(ApiError { error, .. }) => {
            tracing::warn!("The states of share group {group_id} were not initialized: {error}");
            Operation::NotInitialized
        }
    };
    if let Err(ApiError { error, .. }) = share_groups::ask(&node, &group_id, result(Start::partitions(&starts))).await {
        tracing::info!("Share group {group_id} has not recorded which states it has: {error}");
    }
}
