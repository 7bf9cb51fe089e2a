//! OffsetForLeaderEpoch (key 23), versions 2–4.
//!
//! Behaviour
//! - The largest known epoch at or below the one asked for, and where it ends; (−1, −1) for an epoch that is ahead.
//! - Only the leader serves this request, for any caller.
//! Versions
//! - 3: replica id. 4: flexible.

use super::{RequestContext, typed_api};
use ottla_metadata::acl::{Operation, Resource};
use ottla_protocol::messages::offset_for_leader_epoch_response::{EpochEndOffset, OffsetForLeaderTopicResult};
use ottla_protocol::messages::{OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse};

typed_api!(#[frequent] "OffsetForLeaderEpoch", 2..=4, OffsetForLeaderEpochRequest, handle; ClusterAction Cluster, Describe Topic);

async fn handle(context: RequestContext, request: OffsetForLeaderEpochRequest) -> OffsetForLeaderEpochResponse {
    let mut response = OffsetForLeaderEpochResponse::default();
    let is_of_broker = context.may(Operation::ClusterAction, Resource::Cluster);
    let mut denied = Vec::new();
    for topic in &request.topics {
        let allowed =
            if is_of_broker { Ok(()) } else { context.authorize(Operation::Describe, Resource::Topic(&topic.topic)) };
        let mut out = OffsetForLeaderTopicResult::default().with_topic(topic.topic.clone());
        for asked in &topic.partitions {
            let mut partition = EpochEndOffset::default();
            partition.partition = asked.partition;
            partition.leader_epoch = -1;
            partition.end_offset = -1;
            let found =
                allowed.and_then(|()| context.node().find_replica(&topic.topic, asked.partition)).and_then(|replica| {
                    let view = replica.view();
                    view.check_leader(asked.current_leader_epoch, true)?;
                    Ok(view.log.end_offset_for_epoch(asked.leader_epoch))
                });
            match found {
                Ok(Some(end)) => {
                    partition.leader_epoch = end.epoch;
                    partition.end_offset = end.offset;
                }
                Ok(None) => {}
                Err(error) => partition.error_code = error.code(),
            }
            out.partitions.push(partition);
        }
        if allowed.is_ok() { &mut response.topics } else { &mut denied }.push(out);
    }
    response.topics.append(&mut denied);
    response
}
