//! The request of `ottla accept-loss` (Ottla's own API on a broker's listener; never advertised).
//!
//! Behaviour
//! - The caller needs ALTER on the cluster.
//! - A leader gives up the named offsets, as far as they are lost on it. It never removes an intact record.
//! - The response has the offsets that are lost afterwards.

use crate::errors;
use crate::remote::RemoteLogManager;
use crate::replica::Replica;
use crate::request::context::RequestContext;
use crate::request::reply::Reply;
use bytes::Bytes;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_metadata::acl::{Operation, Resource};
use ottla_protocol::lost_offsets::{LostOffsetsRequest, LostOffsetsResponse};
use ottla_storage::log::LostOffsets;
use std::ops::Range;
use std::sync::Arc;

const LAST_RESORT: &str = "kafka-delete-records removes them, together with all earlier records of the partition";

/// Handles the request. `body` is what follows the tag.
pub(super) async fn handle(context: RequestContext, body: Bytes) -> Reply {
    let Ok(request) = LostOffsetsRequest::decode(&body) else {
        return Reply::Close("a request for lost offsets cannot be read");
    };
    let response = respond(&context, request).await.unwrap_or_else(|error| LostOffsetsResponse {
        error_code: error.error.code(),
        error_message: error.message.unwrap_or_default(),
        ..LostOffsetsResponse::default()
    });
    context.reply_with(|out, _| response.encode(out).map_err(|error| error.to_string()))
}

async fn respond(context: &RequestContext, mut request: LostOffsetsRequest) -> Result<LostOffsetsResponse, ApiError> {
    let allowed = context.authorize(Operation::Alter, Resource::Cluster);
    allowed.map_err(|error| ApiError::new(error, "the user needs the permission Alter on the cluster"))?;
    let node = context.node();
    let replica = node.find_replica(&request.topic, request.partition).map_err(ApiError::bare)?;
    let mut copied = LostOffsets::default();
    if let Some(remote) = node.remote.as_ref().filter(|_| replica.settings().tiering.is_some()) {
        (request.give_up, copied) = split_by_copy(remote, &replica, request.give_up).await?;
    }
    let manager = Arc::clone(&node.replicas);
    let coordinators = node.coordinators.iter().find(|it| it.topic() == request.topic).cloned();
    let requester = context.requester();
    // Use the blocking pool, because the partition's lock may be held during disk I/O.
    let work = move || {
        manager.drop_lost_tiered_segments(&replica);
        if !request.give_up.is_empty() {
            let accepted = manager.accept_loss(&replica, &request.give_up, requester.as_ref());
            accepted.map_err(|error| ApiError::new(errors::log(&error), error.to_string()))?;
            if let Some(coordinators) = coordinators.filter(|_| replica.view().is_leader) {
                coordinators.load(vec![Arc::clone(&replica)]);
            }
        }
        if copied.ranges().iter().any(|range| replica.view().log.lost.overlaps(range.clone())) {
            let text = format!(
                "offsets {copied} were not given up, because the remote storage has them. The broker serves them from there \
                 once it has deleted its corrupt segments, which needs remote.log.copy.disable=false. If they stay lost, \
                 {LAST_RESORT}"
            );
            return Err(ApiError::new(KafkaError::PolicyViolation, text));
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

/// Splits `asked` into the offsets that remote storage does not have, and those that it has. The latter must not be
/// given up: the empty segment that replaces them would be uploaded, and would hide the copy.
async fn split_by_copy(
    remote: &Arc<RemoteLogManager>,
    replica: &Arc<Replica>,
    asked: Vec<Range<i64>>,
) -> Result<(Vec<Range<i64>>, LostOffsets), ApiError> {
    let mut offsets = LostOffsets::default();
    asked.iter().filter(|range| !range.is_empty()).for_each(|range| offsets.add(range.clone()));
    if offsets.is_empty() {
        return Ok((asked, offsets));
    }
    let left = remote.without_copy(replica, offsets.clone()).await.map_err(|error| {
        let text = format!(
            "cannot find out whether the remote storage has a copy of these offsets: {error}. Correct that, and run the \
             command again. Otherwise {LAST_RESORT}"
        );
        ApiError::new(KafkaError::PolicyViolation, text)
    })?;
    left.ranges().iter().for_each(|range| offsets.remove(range.clone()));
    Ok((left.ranges().to_vec(), offsets))
}
