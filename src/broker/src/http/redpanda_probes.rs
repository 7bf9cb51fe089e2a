//! The two reports of Redpanda's Admin API that health checks poll. They describe the cluster without a login, so only
//! a node of `redpanda start`, which starts without authentication, serves them.

use super::probes;
use super::reader::Reader;
use crate::http::{self, Response};
use hyper::StatusCode;
use ottla_metadata::acl::Resource;
use ottla_metadata::image::MetadataImage;
use ottla_server::node::Node;
use serde_json::{Value, json};

const BROKERS: &str = "/v1/brokers";
pub(crate) const PATHS: [&str; 2] = [BROKERS, "/v1/cluster/health_overview"];
const LISTED_PARTITIONS_MAX: usize = 128;

/// Returns the response for one of [`PATHS`].
pub(super) fn respond(node: &Node, path: &str, reader: &Reader) -> Response {
    if let Some(why) = probes::why_not_ready(node) {
        return http::text(StatusCode::SERVICE_UNAVAILABLE, format!("{why}\n"));
    }
    let image = node.metadata.image();
    let report = if path == BROKERS { brokers(&image) } else { health(node, &image, reader) };
    // Scripts search the text, in which Redpanda puts a space after each key. No value contains a quote.
    http::json(StatusCode::OK, format!("{report}\n").replace("\":", "\": ").into())
}

fn brokers(image: &MetadataImage) -> Value {
    image.brokers().map(|it| json!({"node_id": it.id, "membership_status": "active", "is_alive": !it.fenced})).collect()
}

fn health(node: &Node, image: &MetadataImage, reader: &Reader) -> Value {
    let (mut leaderless, mut under_replicated) = (Partitions::default(), Partitions::default());
    for topic in image.topics() {
        // A secured listener can be added at runtime.
        let name = Some(&*topic.name).filter(|name| reader.may_describe(Resource::Topic(name)));
        for (index, partition) in &topic.partitions {
            if partition.leader < 0 {
                leaderless.add(name, *index);
            } else if partition.isr.len() < partition.replicas.len() {
                under_replicated.add(name, *index);
            }
        }
    }
    let down = Vec::from_iter(image.brokers().filter(|it| it.fenced).map(|it| it.id));
    let controller_id = if node.controller.why_out_of_reach().is_some() { -1 } else { node.controller.leader().id };
    let checks = [
        ("leaderless_partitions", leaderless.count > 0),
        ("no_elected_controller", controller_id < 0),
        ("nodes_down", !down.is_empty()),
        ("under_replicated_partitions", under_replicated.count > 0),
    ];
    let reasons = Vec::from_iter(checks.into_iter().filter_map(|(reason, applies)| applies.then_some(reason)));
    json!({
        "is_healthy": reasons.is_empty(),
        "unhealthy_reasons": reasons,
        "controller_id": controller_id,
        "all_nodes": Vec::from_iter(image.brokers().map(|it| it.id)),
        "nodes_down": down,
        "leaderless_partitions": leaderless.names,
        "leaderless_count": leaderless.count,
        "under_replicated_partitions": under_replicated.names,
        "under_replicated_count": under_replicated.count,
    })
}

#[derive(Default)]
struct Partitions {
    names: Vec<String>,
    count: usize,
}

impl Partitions {
    fn add(&mut self, topic: Option<&str>, index: i32) {
        self.count += 1;
        if let Some(topic) = topic.filter(|_| self.names.len() < LISTED_PARTITIONS_MAX) {
            self.names.push(format!("kafka/{topic}/{index}"));
        }
    }
}
