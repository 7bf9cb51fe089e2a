//! `/control/leader` and `/control/coordinator`: moves the leader of a partition to another in-sync replica.

use super::nodes::Nodes;
use super::support::{TIMEOUT, controller_failed, no_partition};
use crate::http::{Fields, HttpResult, Rejection};
use ottla_base::ids::{CONSUMER_OFFSETS_TOPIC, TRANSACTION_STATE_TOPIC};
use ottla_server::testing::state::leader_move::LeaderMove;
use serde_json::{Value, json};

pub(crate) async fn move_leader(nodes: &mut Nodes, body: Value) -> HttpResult {
    let fields = Fields::parse(body, &["topic", "partition", "to"])?;
    let (topic, index) = (fields.required_name("topic")?, fields.required_index("partition")?);
    let to = fields.index("to")?;
    // The topic may have been created through another node a moment ago.
    nodes.catch_up_locally().await?;
    elect(nodes, topic, index, to).await
}

pub(crate) async fn move_coordinator(nodes: &mut Nodes, body: Value) -> HttpResult {
    let fields = Fields::parse(body, &["group", "transactional_id", "to"])?;
    // A client may have found its coordinator through another node a moment ago.
    nodes.catch_up_locally().await?;
    let (topic, index) = match (fields.name("group")?, fields.name("transactional_id")?) {
        (Some(group), None) => (CONSUMER_OFFSETS_TOPIC, nodes.node.groups.partition_for(group)),
        (None, Some(id)) => (TRANSACTION_STATE_TOPIC, nodes.node.transactions.shards.partition_for(id)),
        _ => return Err(Rejection::bad("exactly one of the fields group and transactional_id is required")),
    };
    let index = index
        .ok_or_else(|| Rejection::missing(format!("there is no coordinator yet: no client has needed {topic}")))?;
    elect(nodes, topic, index, fields.index("to")?).await
}

/// Makes `to` the leader, or else the next eligible replica after the present leader.
async fn elect(nodes: &mut Nodes, topic: &str, index: i32, to: Option<i32>) -> HttpResult {
    let image = nodes.node.metadata.image_full();
    let found = image.topic(topic).ok_or_else(|| Rejection::missing(format!("there is no topic {topic:?}")))?;
    let state = found.partition(index).ok_or_else(|| no_partition(topic, index, found.partition_count()))?;
    if state.is_reassigning() {
        return Err(Rejection::conflict(format!("{topic}-{index} is being reassigned")));
    }
    let what = format!("{topic}-{index} cannot move");
    let Some(planned) = LeaderMove::plan(&image, topic, index, to) else {
        let wanted = to.map_or("another broker".to_owned(), |to| format!("broker {to}"));
        return Err(Rejection::conflict(format!("{what} to {wanted}: its in-sync replicas are {:?}", state.isr)));
    };
    let LeaderMove { from, to, .. } = planned;
    planned
        .run(&nodes.node.controller, TIMEOUT)
        .await
        .map_err(|error| controller_failed(&nodes.node, &what, &error))?;
    nodes.catch_up().await?;
    tracing::info!("Moved the leader of {topic}-{index} from {from} to {to}");
    Ok(json!({ "from": from, "to": to }))
}
