//! The UI's queries about this node, the brokers, damaged replicas and recent requests.

use super::rows::{ROWS_MAX, Rows, may_describe};
use crate::http::damage::damaged_replicas;
use crate::http::{Answer, Fields, User, controls};
use crate::node::Node;
use crate::telemetry::request_log::Logged;
use ottla_base::errors::KafkaError;
use ottla_metadata::acl::{Operation, Resource};
use ottla_metadata::features::KAFKA_VERSION;
use serde_json::{Value, json};
use std::collections::BTreeMap;

const RANGES_MAX: usize = 8;

pub fn describe_node(node: &Node, user: &User) -> Value {
    let now = node.data_time();
    json!({
        "node_id": node.id,
        "cluster_id": node.cluster_id,
        "version": env!("CARGO_PKG_VERSION"),
        "kafka_version": node.as_version.map_or(KAFKA_VERSION, |release| release.name),
        "user": user.name(),
        "controls": node.controls.is_some() && user.may(Operation::Alter, Resource::Cluster),
        "writes": node.ui_writes,
        "schemas": node.schemas.is_in_use(),
        "now_ms": now.wall_ms,
        "ahead_ms": now.ahead_ms,
        "apis": controls::api_names(),
        "errors": controls::error_names(),
    })
}

pub fn brokers(node: &Node, user: &User) -> Value {
    let image = node.metadata.image_full();
    let mut counts = BTreeMap::<i32, (usize, usize)>::new();
    let known = image.topics().filter(|topic| may_describe(user, &topic.name));
    for partition in known.flat_map(|topic| topic.partitions.values()) {
        counts.entry(partition.leader).or_default().0 += 1;
        partition.replicas.iter().for_each(|id| counts.entry(*id).or_default().1 += 1);
    }
    // A client learns of its own listener only, and the UI's user has none.
    let sees_all = user.may(Operation::Describe, Resource::Cluster);
    let brokers = image.brokers().map(|broker| {
        let (leaders, replicas) = counts.get(&broker.id).copied().unwrap_or_default();
        let listeners = broker.listeners.iter().filter(|_| sees_all);
        let endpoints: Vec<_> = listeners.map(|(name, it)| format!("{name}://{}:{}", it.host, it.port)).collect();
        json!({
            "id": broker.id, "endpoints": endpoints, "rack": broker.rack, "fenced": broker.fenced,
            "leaders": leaders, "replicas": replicas,
        })
    });
    let damage = damage(node, user);
    json!({ "controller": node.controller.leader().id, "brokers": Vec::from_iter(brokers), "damage": damage })
}

/// Describes this node's damaged replicas: no Kafka request asks another broker for its lost offsets. Returns null on a
/// node without replicas, and for a user who may not describe its log directories.
fn damage(node: &Node, user: &User) -> Value {
    if !node.config.roles.broker || !user.may(Operation::Describe, Resource::Cluster) {
        return Value::Null;
    }
    let mut damaged = damaged_replicas(node);
    damaged.retain(|replica| may_describe(user, &replica.topic));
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

pub fn requests(node: &Node, user: &User, body: Value) -> Answer {
    user.authorize(Operation::Describe, Resource::Cluster)?;
    let fields = Fields::parse(body, &["search", "limit", "errors_only"])?;
    let rows = Rows::parse(&fields)?;
    let errors_only = fields.flag("errors_only")?;
    let shown = |(number, mut it): (u64, Logged)| {
        it.names.retain(|resource| user.may(Operation::Describe, resource));
        let errors: Vec<_> =
            it.errors.iter().filter_map(|code| KafkaError::from_code(*code)).map(KafkaError::name).collect();
        let is_searched = [&*it.client_id, it.api].iter().chain(&errors).any(|name| rows.matches(name))
            || it.names.iter().any(|name| rows.matches(name));
        let has_failed = !errors.is_empty() || it.fault.is_some() || it.closed.is_some();
        (is_searched && (has_failed || !errors_only)).then(|| {
            json!({
                "seq": number, "time": it.received_ms, "duration_ms": it.duration_ms, "api": it.api,
                "version": it.version, "client_id": it.client_id, "address": it.address.to_string(), "user": it.user,
                "errors": errors, "fault": it.fault, "subject": it.names, "closed": it.closed,
            })
        })
    };
    let all = node.request_log.iter().flat_map(|log| log.all());
    Ok(json!({ "requests": Vec::from_iter(all.filter_map(shown).take(rows.limit)) }))
}
