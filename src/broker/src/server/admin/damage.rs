//! This node's replicas that have lost offsets, for probes, metrics and the page. It reads the views of replicas, and
//! waits for no partition.

use crate::node::Node;
use ottla_core::log::LostOffsets;
use std::sync::Arc;

#[derive(Debug)]
pub struct DamagedReplica {
    pub topic: Arc<str>,
    pub index: i32,
    pub lost: LostOffsets,
    /// Another broker that is in sync, the leader if possible. Without one, nobody is known to have the records.
    pub peer: Option<i32>,
}

/// Sorted by topic and partition.
pub fn damaged_replicas(node: &Node) -> Vec<DamagedReplica> {
    let (image, mut damaged) = (node.metadata.image_full(), Vec::new());
    for replica in node.replicas.all() {
        let view = replica.view();
        if view.log.lost.is_empty() {
            continue;
        }
        let led = image.partition(replica.topic_id, replica.index).filter(|partition| partition.leader >= 0);
        let peer = led.and_then(|it| [&it.leader].into_iter().chain(&it.isr).copied().find(|id| *id != node.id));
        let lost = LostOffsets::clone(&view.log.lost);
        damaged.push(DamagedReplica { topic: Arc::clone(&replica.topic), index: replica.index, lost, peer });
    }
    damaged.sort_unstable_by(|a, b| (&a.topic, a.index).cmp(&(&b.topic, b.index)));
    damaged
}
