//! `/diagnoses`, and what the web UI shows of clients and rebalances. Each call gathers the observations of all brokers.
//!
//! Invariant: a reader gets a diagnosis only if it may describe every resource that the diagnosis names. It sees a
//! client id only if it may describe the client's group or the cluster.

use super::{HttpResult, Rejection, User};
use ottla_diagnostics::{Cases, ClientIds, Coverage, Diagnosis, Id, Observations, Subject};
use ottla_metadata::acl::{Operation, Resource};
use ottla_net::task::boxed;
use ottla_net::time;
use ottla_protocol::api::PEER;
use ottla_server::handlers::observations::{self, Part};
use ottla_server::node::Node;
use ottla_server::testing::state::observer::ClientConnections;
use serde::de::DeserializeOwned;
use serde_json::json;
use std::sync::Arc;
use tokio::task::JoinSet;

const LISTED_MAX: usize = 100;
/// Older diagnoses are not shown.
const AGE_MS_MAX: i64 = 3_600_000;
/// The size limit of a broker's response. It allows for full observation tables with the longest possible names.
const RESPONSE_BYTES_MAX: usize = 64 << 20;

pub(super) async fn list(node: &Arc<Node>, user: &User) -> HttpResult {
    let (nodes, unreached) = gather::<Observations>(node, Part::Observations).await?;
    let coverage = if unreached.is_empty() { Coverage::AllBrokers } else { Coverage::SomeBrokers };
    let since_ms = node.clock.now().wall_ms - AGE_MS_MAX;
    let ids = if user.may(Operation::Describe, Resource::Cluster) { ClientIds::All } else { ClientIds::OfGroups };
    let cases = tokio::task::spawn_blocking(move || Cases::find(&nodes, coverage, ids))
        .await
        .map_err(|_| Rejection::stopping())?;
    let all = cases.merge_visible(|it| it.time_ms >= since_ms && may_read(user, it));
    let describe = |it: &Diagnosis| {
        let mut value = json!(it);
        value["text"] = json!(it.to_string());
        value
    };
    let listed = Vec::from_iter(all.iter().take(LISTED_MAX).map(describe));
    Ok(json!({ "more": all.len() - listed.len(), "diagnoses": listed, "unreached": unreached }))
}

pub(super) async fn clients(node: &Arc<Node>, user: &User) -> HttpResult {
    user.authorize(Operation::Describe, Resource::Cluster)?;
    let (nodes, unreached) = gather::<ClientConnections>(node, Part::Connections).await?;
    let clients = Vec::from_iter(nodes.iter().flat_map(|it| &it.listed));
    Ok(json!({ "clients": clients, "more": nodes.iter().map(|it| it.more).sum::<usize>(), "unreached": unreached }))
}

pub(super) async fn rebalances(node: &Arc<Node>, user: &User, group: &str) -> HttpResult {
    user.authorize(Operation::Describe, Resource::Group(group))?;
    let (nodes, unreached) = gather::<Observations>(node, Part::Observations).await?;
    Ok(json!({ "rebalances": ottla_diagnostics::rebalances(&nodes, group), "unreached": unreached }))
}

fn may_read(user: &User, diagnosis: &Diagnosis) -> bool {
    let Subject { topics, groups, transactional_ids } = &diagnosis.subject;
    // These diagnoses contain client addresses or broker paths, so they require access to the cluster.
    let is_of_cluster = diagnosis.subject == Subject::default() || diagnosis.id == Id::DiskFull;
    let resources = topics.iter().map(|name| Resource::Topic(name));
    let resources = resources.chain(groups.iter().map(|name| Resource::Group(name)));
    let resources = resources.chain(transactional_ids.iter().map(|id| Resource::TransactionalId(id)));
    resources.chain(is_of_cluster.then_some(Resource::Cluster)).all(|resource| user.may(Operation::Describe, resource))
}

/// Returns the requested data of each broker that responded, and the ids of the other brokers.
pub(crate) async fn gather<T: DeserializeOwned + Send + 'static>(
    node: &Arc<Node>,
    part: Part,
) -> HttpResult<(Vec<T>, Vec<i32>)> {
    if node.testing.observer.is_none() {
        return Err(Rejection::missing("the diagnoses are off. Start the node with --diagnoses"));
    }
    let mut unreached = Vec::from_iter(node.metadata.image().brokers().map(|broker| broker.id));
    let mut asked = JoinSet::new();
    // Under Kafka's controllers the other brokers may be Kafka's, which log an error for each unknown request.
    for &id in unreached.iter().filter(|id| **id == node.id || !node.controller.is_kafka()) {
        asked.spawn(boxed(ask::<T>(Arc::clone(node), id, part)));
    }
    let mut parts = Vec::from_iter(asked.join_all().await.into_iter().flatten());
    parts.sort_by_key(|(id, _)| *id);
    unreached.retain(|id| parts.binary_search_by_key(id, |(id, _)| *id).is_err());
    Ok((parts.into_iter().map(|(_, part)| part).collect(), unreached))
}

async fn ask<T: DeserializeOwned + Send + 'static>(node: Arc<Node>, id: i32, part: Part) -> Option<(i32, T)> {
    let json = if id == node.id {
        observations::read(&node, part).await?.into()
    } else {
        let request = [observations::TAG, part as u8];
        let asking = Box::pin(node.admin_brokers.call(id, PEER, &request, RESPONSE_BYTES_MAX));
        time::timeout(node.config.waits.admin_request, asking).await.ok()?.ok()?
    };
    Some((id, tokio::task::spawn_blocking(move || serde_json::from_slice(&json).ok()).await.ok()??))
}
