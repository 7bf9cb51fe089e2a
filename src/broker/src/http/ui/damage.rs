//! This node's damaged replicas, for the page. No request of Kafka's asks another broker for its lost offsets.

use super::ROWS_MAX;
use crate::http::damage::damaged_replicas;
use crate::http::login::User;
use crate::node::Node;
use ottla_metadata::acl::{Operation, Resource};
use serde_json::{Value, json};

const RANGES_MAX: usize = 8;

/// Null for a node without replicas, and for a user who may not describe its log directories.
pub fn describe(node: &Node, user: &User) -> Value {
    if !node.config.roles.broker || !user.may(Operation::Describe, Resource::Cluster) {
        return Value::Null;
    }
    let mut damaged = damaged_replicas(node);
    damaged.retain(|replica| user.may(Operation::Describe, Resource::Topic(&replica.topic)));
    let shown = damaged.iter().take(ROWS_MAX as usize).map(|replica| {
        let ranges = replica.lost.ranges();
        json!({
            "topic": &*replica.topic,
            "partition": replica.index,
            "lost": replica.lost.count(),
            "ranges": Vec::from_iter(ranges.iter().take(RANGES_MAX).map(|range| [range.start, range.end - 1])),
            "more_ranges": ranges.len().saturating_sub(RANGES_MAX),
            "peer": replica.peer,
        })
    });
    json!({ "total": damaged.len(), "replicas": Vec::from_iter(shown), "repairs": node.metrics.repairs.count() })
}
