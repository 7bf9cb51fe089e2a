//! A coordinator asks the other brokers what they have seen of a group's topics (Ottla's own API; never advertised).
//!
//! The request is [`TAG`] and a JSON pair of the group and its topics. The response is a JSON history. It is empty without
//! chaos, for an invalid request, and if the caller is missing CLUSTER_ACTION.

use crate::node::Node;
use crate::request::context::RequestContext;
use crate::request::reply::Reply;
use bytes::Bytes;
use ottla_chaos::History;
use ottla_metadata::acl::{Operation, Resource};
use ottla_net::time;
use ottla_protocol::api::PEER;
use std::collections::BTreeSet;
use std::time::Duration;

pub(crate) const TAG: u8 = 0x58;
const REQUEST_BYTES_MAX: usize = 1 << 20;
const RESPONSE_BYTES_MAX: usize = 64 << 20;
/// A paused broker delays a member's request by this time, until it is fenced.
const TIMEOUT: Duration = Duration::from_secs(3);

/// Returns one history for each broker.
pub(super) async fn gather(node: &Node, group: &str, topics: &BTreeSet<String>) -> Vec<History> {
    let brokers = Vec::from_iter(node.metadata.image().brokers().map(|broker| (broker.id, broker.fenced)));
    let mut all = Vec::from_iter(read(node, group, topics));
    for (id, is_fenced) in brokers.into_iter().filter(|(id, _)| *id != node.id) {
        // Under Kafka's controllers the other brokers may be Kafka's, which log an error for each unknown request.
        let history = if is_fenced || node.controller.is_kafka() { None } else { ask(node, id, group, topics).await };
        all.push(history.unwrap_or_else(History::unavailable));
    }
    all
}

async fn ask(node: &Node, id: i32, group: &str, topics: &BTreeSet<String>) -> Option<History> {
    let mut request = vec![TAG];
    serde_json::to_writer(&mut request, &(group, topics)).ok()?;
    let asking = Box::pin(node.admin_brokers.call(id, PEER, &request, RESPONSE_BYTES_MAX));
    serde_json::from_slice(&time::timeout(TIMEOUT, asking).await.ok()?.ok()?).ok()
}

/// Handles the request. `body` is what follows the tag.
pub(crate) async fn handle(context: RequestContext, body: Bytes) -> Reply {
    let encode = || {
        context
            .authorize(Operation::ClusterAction, Resource::Cluster)
            .ok()
            .filter(|()| body.len() <= REQUEST_BYTES_MAX)?;
        let (group, topics): (String, BTreeSet<String>) = serde_json::from_slice(&body).ok()?;
        serde_json::to_vec(&read(context.node(), &group, &topics)?).ok()
    };
    let json = encode().unwrap_or_default();
    context.reply_with(|out, _| {
        out.extend_from_slice(&json);
        Ok(())
    })
}

fn read(node: &Node, group: &str, topics: &BTreeSet<String>) -> Option<History> {
    Some(node.testing.controls.as_ref()?.chaos.as_ref()?.recorder.lock().history().about(group, topics))
}
