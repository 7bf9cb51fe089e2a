//! What `/metrics` says of damage to this node's replicas, and of their repair. Kafka has none of these.

use super::page::{Gauge, Page};
use crate::node::Node;
use crate::server::admin::damage::damaged_replicas;
use std::fmt;

pub fn write(page: &mut Page<'_>, node: &Node) -> fmt::Result {
    let damaged = damaged_replicas(node);
    page.gauge("ottla_damaged_replicas", damaged.len() as f64)?;
    let mut lost = damaged.iter().map(|replica| {
        let labels = vec![("partition", replica.index.to_string()), ("topic", replica.topic.to_string())];
        (labels, replica.lost.count() as f64)
    });
    page.family("ottla_partition_lost_offsets", Gauge, &mut lost)
}
