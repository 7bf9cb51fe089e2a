//! Controls that do what another client could: cause a rebalance, or fence a producer.

use super::nodes::{Nodes, Step};
use super::support::{rejected, retry};
use crate::http::{Fields, HttpResult, Rejection};
use ottla_base::errors::{ApiError, KafkaError};
use ottla_coordinator::group::{GroupRequest, GroupResponse};
use ottla_coordinator::transaction::api::Operation;
use ottla_server::node::Node;
use serde_json::{Value, json};

pub(super) async fn rebalance(nodes: &mut Nodes, body: Value) -> HttpResult {
    let group = Fields::parse(body, &["group"])?.required_name("group")?.to_owned();
    let coordinator = nodes.node.groups.leader_for(&group, &nodes.node.metadata.image_full());
    nodes.one(coordinator.unwrap_or(nodes.node.id), Step::Rebalance { group }).await.map(|_| json!({}))
}

pub(crate) async fn rebalance_locally(node: &Node, group: String) -> HttpResult<()> {
    let error = match node.groups.request(&group, GroupRequest::Rebalance(group.clone())).await {
        Ok(GroupResponse::Done(error)) => error,
        Err(_) if node.groups.partition_for(&group).is_none() => KafkaError::GroupIdNotFound,
        other => other.err().unwrap_or(KafkaError::UnknownServerError),
    };
    Err(match error {
        KafkaError::None => {
            tracing::info!("Triggered a rebalance of group {group:?}");
            return Ok(());
        }
        KafkaError::GroupIdNotFound => Rejection::missing(format!("there is no group {group:?}")),
        KafkaError::UnknownMemberId => Rejection::conflict(format!("the group {group:?} has no members")),
        KafkaError::InconsistentGroupProtocol => Rejection::conflict(format!(
            "{group:?} is a share or streams group; only classic and consumer groups are supported"
        )),
        error => rejected("the group cannot rebalance", &ApiError::bare(error)),
    })
}

pub(crate) async fn fence(nodes: &mut Nodes, body: Value) -> HttpResult {
    let transactional_id = Fields::parse(body, &["transactional_id"])?.required_name("transactional_id")?.to_owned();
    let coordinator = nodes.node.transactions.shards.leader_for(&transactional_id, &nodes.node.metadata.image_full());
    nodes.one(coordinator.unwrap_or(nodes.node.id), Step::Fence { transactional_id }).await.map(|_| json!({}))
}

/// Works like `Admin.fenceProducers`: returns once the markers of an open transaction are written.
pub(crate) async fn fence_locally(node: &Node, id: &str) -> HttpResult<()> {
    let failed = |error| match error {
        KafkaError::TransactionalIdNotFound | KafkaError::InvalidRequest => {
            Rejection::missing(format!("there is no transactional id {id:?}"))
        }
        error => rejected("the producer cannot be fenced", &ApiError::bare(error)),
    };
    node.transactions.shards.partition_for(id).ok_or(KafkaError::TransactionalIdNotFound).map_err(failed)?;
    let timeout_ms = node.transactions.shards.reader().describe(id).await.map_err(failed)?.timeout_ms;
    let fence = || node.transactions.request(id, Operation::InitProducerId { timeout_ms, expected: None });
    retry(fence).await.map_err(failed)?;
    tracing::info!("Fenced the producer of {id:?}");
    Ok(())
}
