//! Reads the state of a share partition for its leader, and makes it fit the log before any record is handed out.
//!
//! The log and `__share_group_state` are synced and replicated independently. After a power failure or an unclean
//! election the state may refer to offsets that the log has lost, and that are reused for new records.

use crate::node::Node;
use crate::node::shares::{Phase, SharePartitionHandle};
use crate::replica::Replica;
use crate::shards::persister;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_coordinator::share_state::ShareState;
use ottla_net::time::Instant;
use ottla_replication::partition::PartitionView;
use ottla_replication::share_partition::Reset;
use std::sync::Arc;

/// Loads the state from the coordinator, sets a missing start offset, and drops state beyond the log end. Any change is
/// written back. `began` is the partition's view when loading began.
pub(super) async fn state(
    node: &Node,
    handle: &SharePartitionHandle,
    replica: &Arc<Replica>,
    began: &PartitionView,
) -> Result<ShareState, KafkaError> {
    let key = &handle.key;
    let leader_epoch = began.leader_epoch;
    let returned = |error| for_member(error).error;
    let mut state = persister::read(node, key, leader_epoch).await.map_err(returned)?;
    let view = replica.view();
    if !view.is_leader || !matches!(handle.state.lock().phase, Phase::Loading) {
        return Err(KafkaError::NotLeaderOrFollower);
    }
    // State batches from an earlier leader must lie below this leader's start offset. That does not hold for a state
    // without batches, which may come from a recent offset reset.
    let is_inherited =
        leader_epoch > 0 && !state.batches.is_empty() && !node.shares.served.lock().may_have(key, leader_epoch);
    let end = if is_inherited { began.leader_start_offset } else { view.log.log_end_offset };
    let is_new = state.start_offset < 0;
    let is_cut = state.truncate_at(end);
    if is_cut {
        tracing::warn!(
            "Share group {} has state beyond offset {end} of {}-{}, where the log ended: records may have been lost in \
             a power failure or an unclean election. That state is dropped, so the group receives the new records at \
             these offsets. Check whether lost records must be produced again.",
            key.group_id,
            replica.topic,
            replica.index
        );
        // A write cannot move the state backwards, so initialize it again.
        persister::initialize(node, key, state.state_epoch, state.start_offset).await.map_err(returned)?;
    }
    if is_new {
        state.start_offset = first_offset(node, replica, &key.group_id).await?;
    }
    if is_new || is_cut {
        persister::write(node, key, state.as_update(leader_epoch)).await.map_err(returned)?;
    }
    Ok(state)
}

/// Returns the start offset for a group that has never read this partition.
async fn first_offset(node: &Node, replica: &Arc<Replica>, group_id: &str) -> Result<i64, KafkaError> {
    let view = replica.view();
    let time = match Reset::of_group(&node.metadata.image(), group_id) {
        Reset::Earliest => return Ok(view.log.log_start_offset),
        // The high watermark has not caught up yet, and an earlier leader may have exposed a higher one.
        _ if view.leader_start_offset > view.log.high_watermark => return Err(KafkaError::OffsetNotAvailable),
        Reset::Latest => return Ok(view.log.high_watermark),
        Reset::Ago(ms) => node.data_time().wall_ms.saturating_sub(ms).max(0),
    };
    let start = view.log.log_start_offset;
    let found = match node.remote.as_ref().filter(|_| view.log.is_remote(start)) {
        Some(remote) => {
            let found = remote.search(replica, time).found_by(Instant::now() + remote.list_offsets_time_max()).await;
            found.map_err(|_| KafkaError::OffsetNotAvailable)?
        }
        None => {
            let found =
                node.replicas.look_up(replica, Arc::clone(&view.log), move |log| log.offset_for_timestamp(time));
            found.await.map_err(|ApiError { error, message }| {
                if let Some(why) = message {
                    tracing::warn!(
                        "Cannot find where share group {group_id} starts in {}-{}: {why}.",
                        replica.topic,
                        replica.index
                    );
                }
                error
            })?
        }
    };
    found.map(|it| it.offset).filter(|offset| *offset < view.log.high_watermark).ok_or(KafkaError::OffsetNotAvailable)
}

/// Maps the coordinator's error to the member's. A member gets the text only for a write.
pub(super) fn for_member(ApiError { error, message }: ApiError) -> ApiError {
    use KafkaError::*;
    let text = message.unwrap_or_else(|| ottla_client::Error::of(error.code()).message.to_string());
    let error = match error {
        NotCoordinator | CoordinatorNotAvailable | CoordinatorLoadInProgress => CoordinatorNotAvailable,
        GroupIdNotFound | UnknownTopicOrPartition => error,
        FencedLeaderEpoch | FencedStateEpoch => NotLeaderOrFollower,
        _ => UnknownServerError,
    };
    ApiError::new(error, format!("Error in write state RPC. {text}"))
}
