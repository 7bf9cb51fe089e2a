//! Lists this node's replicas that have lost offsets, from their published views and without waiting for a partition.

use ottla_server::node::Node;
use ottla_storage::log::LostOffsets;
use std::sync::Arc;

#[derive(Debug)]
pub(crate) struct CorruptReplica {
    pub topic: Arc<str>,
    pub index: i32,
    pub lost: LostOffsets,
    /// The leader to repair from. `None` if this replica leads, there is no leader, or the leader is missing the
    /// offsets too.
    pub peer: Option<i32>,
}

/// Returns the replicas sorted by topic and partition.
pub(crate) fn corrupt_replicas(node: &Node) -> Vec<CorruptReplica> {
    let image = node.metadata.image_full();
    let mut corrupt = Vec::new();
    for replica in node.replicas.all() {
        let view = replica.view();
        if view.log.lost.is_empty() {
            continue;
        }
        let key = (replica.topic_id, replica.index);
        let is_repairing = node.lifecycle.with(|lifecycle| lifecycle.log_report(key).is_some_and(|it| it.is_repairing));
        let peer = image.partition(key.0, key.1).filter(|_| is_repairing).map(|partition| partition.leader);
        let lost = LostOffsets::clone(&view.log.lost);
        corrupt.push(CorruptReplica { topic: Arc::clone(&replica.topic), index: replica.index, lost, peer });
    }
    corrupt.sort_unstable_by(|a, b| (&a.topic, a.index).cmp(&(&b.topic, b.index)));
    corrupt
}
