//! The request of `ottla accept-loss` (Ottla's own API on a broker's listener; never advertised).
//!
//! Behaviour
//! - The caller needs ALTER on the cluster.
//! - A leader gives up the named offsets, as far as they are lost on it. It never removes an intact record.
//! - The response has the offsets that are lost afterwards.

use crate::errors;
use crate::server::context::RequestContext;
use crate::server::reply::Reply;
use bytes::Bytes;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_metadata::acl::{Operation, Resource};
use ottla_protocol::lost_offsets::{LostOffsetsRequest, LostOffsetsResponse};
use std::sync::Arc;

/// `body` is what follows the tag.
pub(super) async fn handle(context: RequestContext, body: Bytes) -> Reply {
    let Ok(request) = LostOffsetsRequest::decode(&body) else {
        return Reply::Close("a request for lost offsets cannot be read");
    };
    let response = answer(&context, request).await.unwrap_or_else(|error| LostOffsetsResponse {
        error_code: error.error.code(),
        error_message: error.message.unwrap_or_default(),
        ..LostOffsetsResponse::default()
    });
    context.reply_with(|out, _| response.encode(out).map_err(|error| error.to_string()))
}

async fn answer(context: &RequestContext, request: LostOffsetsRequest) -> Result<LostOffsetsResponse, ApiError> {
    let allowed = context.authorize(Operation::Alter, Resource::Cluster);
    allowed.map_err(|error| ApiError::new(error, "the user needs the permission Alter on the cluster"))?;
    let node = context.node();
    let replica = node.find_replica(&request.topic, request.partition).map_err(ApiError::bare)?;
    // The empty segment that takes their place would be uploaded, and hide the intact copy.
    if let Some(offset) = node.remote.as_ref().and_then(|it| it.first_lost_with_upload(&replica, &request.give_up)) {
        let text = format!(
            "offset {offset} was uploaded to the remote storage, which has not confirmed its copy yet. Run the command \
             again when the storage can be reached, or delete these records with kafka-delete-records"
        );
        return Err(ApiError::new(KafkaError::PolicyViolation, text));
    }
    let manager = Arc::clone(&node.replicas);
    let coordinators = node.coordinators.iter().find(|it| it.topic() == request.topic).cloned();
    // The partition's owner may be waiting for its disk.
    let work = move || {
        manager.drop_lost_tiered_segments(&replica);
        if !request.give_up.is_empty() {
            let accepted = manager.accept_loss(&replica, &request.give_up);
            accepted.map_err(|error| ApiError::new(errors::log(&error), error.to_string()))?;
            if let Some(coordinators) = coordinators.filter(|_| replica.view().is_leader) {
                coordinators.load(vec![Arc::clone(&replica)]);
            }
        }
        Ok(replica.with_partition(|partition, _| {
            let log = partition.log();
            LostOffsetsResponse {
                is_leader: partition.is_leader(),
                is_compacted: log.config().compact,
                is_stale: partition.is_stale(),
                offsets: log.log_start_offset()..log.log_end_offset(),
                lost: log.lost_without_copy().ranges().to_vec(),
                ..LostOffsetsResponse::default()
            }
        }))
    };
    tokio::task::spawn_blocking(work).await.unwrap_or_else(|_| Err(ApiError::bare(KafkaError::NotLeaderOrFollower)))
}
