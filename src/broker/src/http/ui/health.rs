//! The health line at the top of every view.
//!
//! It reads the metadata image, sends two small requests to each other broker, and touches no disk.
//!
//! Invariant: the response reports whenever this node has reason to believe that its metadata is stale.

use super::condition::{Conditions, Counts};
use super::offline::OfflineReplicas;
use super::rows::may_describe;
use super::{disks, fan_out};
use crate::admin_client::{alive_brokers, ask};
use crate::http::User;
use crate::http::corruption::corrupt_replicas;
use ottla_metadata::acl::{Operation, Resource};
use ottla_protocol::messages::DescribeClusterRequest;
use ottla_server::node::Node;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;

pub(super) async fn describe(node: &Arc<Node>, user: &User) -> Value {
    let sees_disks = user.may(Operation::Describe, Resource::Cluster);
    // Contact each broker directly. Without a controller, a dead broker is not fenced and looks alive in the metadata.
    let peers = alive_brokers(node).into_iter().filter(|id| *id != node.id);
    let jobs: Vec<_> = peers.map(|id| (id, contact(Arc::clone(node), id, sees_disks))).collect();
    let (mut unreached, mut restricted, mut offline_paths) = (Vec::new(), Vec::new(), BTreeMap::new());
    for (broker, peer) in fan_out::join(jobs).await {
        match peer {
            Peer::Unreached => unreached.push(broker),
            Peer::Restricted => restricted.push(broker),
            Peer::Reached { offline_paths: paths } => offline_paths.extend(paths.map(|paths| (broker, paths))),
        }
    }
    let image = node.metadata.image_full();
    let down: Vec<_> = image.brokers().filter(|broker| broker.fenced).map(|broker| broker.id).collect();
    unreached.retain(|id| !down.contains(id));
    let conditions = Conditions { node, image: &image, user };
    // The condition is checked first because that is cheaper than the ACLs.
    let troubled = image.topics().filter(|it| conditions.of_topic(it).next().is_some() && may_describe(user, &it.name));
    let partitions: Counts = troubled.flat_map(|topic| conditions.of_topic(topic)).collect();
    let disks = if sees_disks { disks::faults(node, &image, &offline_paths) } else { Vec::new() };
    let has_controller = node.controller.why_out_of_reach().is_none();
    // Failed coordinators are not visible in the metadata: a broker remains the leader of a partition that it could not
    // load.
    let failed_coordinators = [node.groups.counts(), node.transactions.shards.counts()].map(|[_, _, failed]| failed);
    let mut corrupt = if sees_disks { corrupt_replicas(node) } else { Vec::new() };
    corrupt.retain(|replica| may_describe(user, &replica.topic));
    json!({
        "stale": why_stale(node, has_controller), "has_controller": has_controller, "down": down,
        "unreached": unreached, "restricted": restricted, "partitions": partitions, "disks": disks,
        "failed_coordinators": failed_coordinators.iter().sum::<usize>(), "corrupt": corrupt.len(),
        "offline_replicas": OfflineReplicas::new(node, &image).counts(user),
    })
}

/// What another broker has responded.
enum Peer {
    Unreached,
    /// This node's principal may not describe the cluster, so that broker's responses may be filtered.
    Restricted,
    /// `offline_paths` is `None` if the broker was not asked for its log directories, or did not describe them.
    Reached {
        offline_paths: Option<Vec<String>>,
    },
}

async fn contact(node: Arc<Node>, broker: i32, sees_disks: bool) -> Peer {
    let request = DescribeClusterRequest::default().with_include_cluster_authorized_operations(true);
    let response = ask(&node, broker, &request, 0).await;
    match response.map(|it| it.cluster_authorized_operations & (1 << Operation::Describe.code())) {
        Err(_) => Peer::Unreached,
        Ok(0) => Peer::Restricted,
        Ok(_) if sees_disks => Peer::Reached { offline_paths: disks::offline_paths(&node, broker).await },
        Ok(_) => Peer::Reached { offline_paths: None },
    }
}

/// Returns why this node's metadata may be out of date.
fn why_stale(node: &Node, has_controller: bool) -> Option<String> {
    if let Some(cause) = node.progress.stale() {
        Some(cause.to_string())
    } else if node.replicas.directories().metadata_waits() {
        Some("it cannot store new metadata".to_owned())
    } else if !has_controller {
        Some("it cannot reach an active controller".to_owned())
    } else if node.is_cut_off() {
        Some("the controller does not respond to its heartbeats".to_owned())
    } else {
        node.metadata.image().broker(node.id).is_none_or(|it| it.fenced).then(|| "it is fenced".to_owned())
    }
}
