//! The UI's queries about this node, the brokers and their settings, offline and corrupt replicas, and recent requests.
//!
//! The cause of a rejected request needs DESCRIBE on every resource in it. It stays hidden if the request names more
//! resources than the list stores, or if it is a response's error message, which could name any resource.

use super::offline::OfflineReplicas;
use super::rows::{ROWS_MAX, Rows, may_describe};
use crate::admin_client::{ask, checked};
use crate::http::corruption::corrupt_replicas;
use crate::http::{Fields, HttpResult, Rejection, User, fault_names};
use ottla_base::errors::KafkaError;
use ottla_client::text;
use ottla_config::describe::ConfigSource;
use ottla_metadata::acl::{Operation, Resource};
use ottla_metadata::features::KAFKA_VERSION;
use ottla_metadata::image::ConfigResource;
use ottla_protocol::messages::DescribeConfigsRequest;
use ottla_protocol::messages::describe_configs_request::DescribeConfigsResource;
use ottla_server::node::Node;
use ottla_server::telemetry::request_log::Logged;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;

const RANGES_MAX: usize = 8;

pub(crate) fn describe_node(node: &Node, user: &User) -> Value {
    let now = node.data_time();
    json!({
        "node_id": node.id,
        "cluster_id": node.cluster_id,
        "version": env!("CARGO_PKG_VERSION"),
        "kafka_version": node.testing.as_version.map_or(KAFKA_VERSION, |release| release.name),
        "user": user.name(),
        "controls": node.testing.controls.is_some() && user.may(Operation::Alter, Resource::Cluster),
        "writes": node.testing.ui_writes,
        "may_create_topics": user.may_create_some_topic(),
        "schemas": node.schemas.is_in_use(),
        "now_ms": now.wall_ms,
        "ahead_ms": now.ahead_ms,
        "apis": fault_names::api_names(),
        "errors": fault_names::error_names(),
    })
}

pub(super) fn brokers(node: &Node, user: &User) -> Value {
    let image = node.metadata.image_full();
    let mut counts = BTreeMap::<i32, (usize, usize)>::new();
    let known = image.topics().filter(|topic| may_describe(user, &topic.name));
    for partition in known.flat_map(|topic| topic.partitions.values()) {
        counts.entry(partition.leader).or_default().0 += 1;
        partition.replicas.iter().for_each(|id| counts.entry(*id).or_default().1 += 1);
    }
    // Listing all endpoints requires DESCRIBE on the cluster, because an ordinary Kafka client sees only its own
    // listener.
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
    let corrupt = corruption(node, user);
    json!({
        "controller": node.controller.leader().id, "brokers": Vec::from_iter(brokers), "damage": corrupt,
        "offline_replicas": OfflineReplicas::new(node, &image).list(user),
    })
}

/// Describes this node's corrupt replicas. No Kafka request returns another broker's lost offsets. Returns null on a
/// node without replicas, and for a user who may not describe its log directories.
fn corruption(node: &Node, user: &User) -> Value {
    if !node.config.roles.broker || !user.may(Operation::Describe, Resource::Cluster) {
        return Value::Null;
    }
    let mut corrupt = corrupt_replicas(node);
    corrupt.retain(|replica| may_describe(user, &replica.topic));
    let shown = corrupt.iter().take(ROWS_MAX as usize).map(|replica| {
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
    json!({ "total": corrupt.len(), "replicas": Vec::from_iter(shown), "repairs": node.metrics.repairs.count() })
}

/// Returns a broker's settings as DescribeConfigs does: without the values of secrets.
pub(super) async fn settings(node: &Arc<Node>, user: &User, body: Value) -> HttpResult {
    user.authorize(Operation::DescribeConfigs, Resource::Cluster)?;
    let id = Fields::parse(body, &["broker"])?.required_index("broker")?;
    if node.metadata.image().broker(id).is_none() {
        return Err(Rejection::missing(format!("there is no broker {id}")));
    }
    let resource = DescribeConfigsResource::default().with_resource_type(ConfigResource::BROKER);
    let resource = resource.with_resource_name(text(&id.to_string())).with_configuration_keys(None);
    let response = ask(node, id, &DescribeConfigsRequest::default().with_resources(vec![resource]), 4).await;
    let result = response.and_then(|mut response| response.results.pop().ok_or(KafkaError::UnknownServerError));
    let configs = result.and_then(|result| checked(result.error_code).map(|()| result.configs));
    let failed = |error: KafkaError| {
        Rejection::unavailable(format!("broker {id} did not return its settings: {}", error.name()))
    };
    let shown = configs.map_err(failed)?.into_iter().map(|it| {
        let source = match it.config_source {
            code if code == ConfigSource::DynamicBroker as i8 => "dynamic",
            code if code == ConfigSource::DynamicDefaultBroker as i8 => "cluster",
            code if code == ConfigSource::StaticBroker as i8 => "static",
            _ => "default",
        };
        let value = it.value.as_deref().filter(|_| !it.is_sensitive);
        json!({ "name": &*it.name, "value": value, "source": source, "sensitive": it.is_sensitive })
    });
    Ok(json!({ "configs": Vec::from_iter(shown) }))
}

pub(super) fn requests(node: &Node, user: &User, body: Value) -> HttpResult {
    user.authorize(Operation::Describe, Resource::Cluster)?;
    let fields = Fields::parse(body, &["search", "limit", "errors_only"])?;
    let rows = Rows::parse(&fields)?;
    let errors_only = fields.flag("errors_only")?;
    let kept = node.testing.request_log.iter().flat_map(|log| if errors_only { log.failed() } else { log.all() });
    let visible = kept.map(|(number, request)| (number, redacted(node, user, request)));
    let all: Vec<_> = visible.filter(|(_, request)| is_searched(&rows, request)).collect();
    let shown = all.iter().take(rows.limit).map(|(number, it)| {
        json!({
            "seq": number, "time": it.received_ms, "duration_ms": it.duration_ms, "api": it.api,
            "version": it.version, "client_id": it.client_id, "address": it.address.to_string(), "user": it.user,
            "errors": Vec::from_iter(error_names(it)), "fault": it.fault, "subject": it.names, "closed": it.closed,
            "cause": it.cause,
        })
    });
    Ok(json!({ "total": all.len(), "requests": Vec::from_iter(shown) }))
}

/// Removes the names that the user may not describe, and with them the cause, which may repeat them.
fn redacted(node: &Node, user: &User, mut request: Logged) -> Logged {
    let count = request.names.iter().count();
    request.names.retain(|resource| user.may(Operation::Describe, resource));
    // If the list of names was truncated, the cause may mention a resource whose permissions cannot be checked.
    let has_unchecked = request.names.more && node.security.authorization.is_some();
    if has_unchecked || request.names.iter().count() < count {
        request.cause = None;
    }
    request
}

fn is_searched(rows: &Rows, request: &Logged) -> bool {
    let texts = [&*request.client_id, request.api].into_iter().chain(request.cause.as_deref());
    texts.chain(request.names.iter()).any(|text| rows.matches(text)) || error_names(request).any(|it| rows.matches(it))
}

fn error_names(request: &Logged) -> impl Iterator<Item = &'static str> {
    request.errors.iter().filter_map(|code| KafkaError::from_code(*code)).map(KafkaError::name)
}
