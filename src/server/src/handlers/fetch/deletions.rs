//! Applies the deletions that a follower reports in its Fetch.

use crate::peers::deleted_prefixes;
use crate::request::context::RequestContext;
use kafka_protocol::messages::FetchRequest;
use ottla_base::ids::{REMOTE_LOG_METADATA_TOPIC, is_internal_topic};
use ottla_metadata::acl::{Operation, Resource};
use std::collections::BTreeMap;

/// Call this before the partitions are read, because the same fetch may advance their high watermarks.
pub(super) fn apply(context: &RequestContext, follower: i32, request: &FetchRequest) {
    let Some(value) = request.unknown_tagged_fields.get(&deleted_prefixes::TAG.cast_signed()) else { return };
    if !context.may(Operation::ClusterAction, Resource::Cluster) {
        return;
    }
    let replicas = &context.node().replicas;
    let mut leader_epochs = BTreeMap::new();
    for topic in &request.topics {
        for partition in &topic.partitions {
            leader_epochs.insert((topic.topic_id, partition.partition), partition.current_leader_epoch);
        }
    }
    for (key, prefix) in deleted_prefixes::entries(value) {
        // Each deletion writes files, so a request gets only one for each partition.
        let Some(epoch) = leader_epochs.remove(&key) else { continue };
        // A delayed request may predate a reset, which restores records under the same topic id and in epoch 0.
        let Some(replica) = replicas.get(key.0, key.1).filter(|it| it.view().leader_epoch == epoch) else { continue };
        // Without an authorizer any client can pose as a follower. It must not delete what DeleteRecords protects.
        let settings = replica.settings();
        let is_protected = is_internal_topic(&replica.topic)
            || &*replica.topic == REMOTE_LOG_METADATA_TOPIC
            || settings.compact && !settings.delete;
        if !is_protected
            && prefix.extends(replica.view().log.deleted_prefix)
            && !replicas.directories().is_out_of_service(&replica)
        {
            replica.with_partition(|partition, _| partition.on_follower_deleted(follower, prefix));
        }
    }
}
