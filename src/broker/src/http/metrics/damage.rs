//! What `/metrics` says of damage to this node's replicas, and of their repair. Kafka has none of these.

use super::page::{Gauge, Page};
use crate::http::damage::damaged_replicas;
use crate::node::Node;
use std::fmt;

pub fn write(page: &mut Page<'_>, node: &Node) -> fmt::Result {
    let damaged = damaged_replicas(node);
    page.gauge("ottla_damaged_replicas", damaged.len() as f64)?;
    let mut lost = damaged.iter().map(|replica| {
        let labels = vec![("partition", replica.index.to_string()), ("topic", replica.topic.to_string())];
        (labels, replica.lost.count() as f64)
    });
    page.family("ottla_partition_lost_offsets", Gauge, &mut lost)?;
    let metrics = &node.metrics;
    let meters = [
        ("ottla_log_checked_bytes", &metrics.log_bytes_checked),
        ("ottla_log_losses_found", &metrics.log_losses_found),
        ("ottla_log_indexes_rebuilt", &metrics.log_indexes_rebuilt),
        ("ottla_repairs", &metrics.repairs),
        ("ottla_repaired_bytes", &metrics.repaired_bytes),
        ("ottla_truncations_refused", &metrics.truncations_refused),
        ("ottla_truncations_set_aside", &metrics.truncations_set_aside),
    ];
    meters.into_iter().try_for_each(|(name, meter)| page.counter(name, meter.count() as f64))
}
