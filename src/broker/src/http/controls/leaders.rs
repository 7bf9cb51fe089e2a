//! `/control/leader` and `/control/coordinator`: as an operator does it, by a new order of the replicas and an election.
//! The order stays, or the balancing of leaders would move the partition back.

use super::nodes::Nodes;
use super::{decide, refused};
use crate::http::fields::{Fields, left_out};
use crate::http::{Answer, Refusal};
use ottla_base::errors::KafkaError;
use ottla_base::ids::{CONSUMER_OFFSETS_TOPIC, TRANSACTION_STATE_TOPIC};
use ottla_metadata::requests::{AlterPartitionReassignments, ElectLeaders, Request, Response};
use serde_json::{Value, json};

const PREFERRED: i8 = 0;

pub async fn move_leader(nodes: &mut Nodes, body: Value) -> Answer {
    let fields = Fields::of(body, &["topic", "partition", "to"])?;
    let (topic, index) =
        (fields.needed_name("topic")?, fields.index("partition")?.ok_or_else(|| left_out("partition"))?);
    lead_elsewhere(nodes, topic, index, fields.index("to")?).await
}

pub async fn move_coordinator(nodes: &mut Nodes, body: Value) -> Answer {
    let (fields, node) = (Fields::of(body, &["group", "transactional_id", "to"])?, &nodes.node);
    let (topic, index) = match (fields.name("group")?, fields.name("transactional_id")?) {
        (Some(group), None) => (CONSUMER_OFFSETS_TOPIC, node.groups.partition_for(group)),
        (None, Some(id)) => (TRANSACTION_STATE_TOPIC, node.transactions.shards.partition_for(id)),
        _ => return Err(Refusal::bad("exactly one of the fields group and transactional_id is needed")),
    };
    let index =
        index.ok_or_else(|| Refusal::missing(format!("there is no coordinator yet: no client has needed {topic}")))?;
    lead_elsewhere(nodes, topic, index, fields.index("to")?).await
}

async fn lead_elsewhere(nodes: &mut Nodes, topic: &str, index: i32, to: Option<i32>) -> Answer {
    let image = nodes.node.metadata.image_full();
    let found = image.topic(topic).ok_or_else(|| Refusal::missing(format!("there is no topic {topic:?}")))?;
    let missing =
        || Refusal::missing(format!("{topic} has no partition {index}; it has 0 to {}", found.partition_count() - 1));
    let state = found.partition(index).ok_or_else(missing)?;
    if state.is_reassigning() {
        return Err(Refusal::conflict(format!("{topic}-{index} is being reassigned")));
    }
    let is_fit = |id: &i32| state.isr.contains(id) && image.broker(*id).is_some_and(|broker| broker.is_active());
    let (from, mut replicas) = (state.leader, state.replicas.clone());
    let at_leader = replicas.iter().position(|id| *id == from).unwrap_or(0);
    replicas.rotate_left(at_leader);
    let Some(at) = replicas.iter().position(|id| is_fit(id) && to.map_or(*id != from, |to| *id == to)) else {
        let (wanted, isr) = (to.map_or("another broker".to_owned(), |to| format!("broker {to}")), &state.isr);
        return Err(Refusal::conflict(format!(
            "{topic}-{index} cannot move to {wanted}: its in-sync replicas are {isr:?}"
        )));
    };
    replicas.rotate_left(at);
    let (to, what) = (replicas[0], format!("{topic}-{index} cannot move"));
    let topics = vec![(topic.to_owned(), vec![(index, Some(replicas))])];
    let reorder = AlterPartitionReassignments { topics, allow_replication_factor_change: false };
    let elect =
        ElectLeaders { election_type: PREFERRED, topic_partitions: Some(vec![(topic.to_owned(), vec![index])]) };
    for request in [Request::AlterPartitionReassignments(reorder), Request::ElectLeaders(elect)] {
        if let Response::AlterPartitionReassignments(topics) | Response::ElectLeaders(topics) =
            decide(&nodes.node, &what, request).await?
            && let Some((_, error)) =
                topics.iter().flat_map(|(_, partitions)| partitions).find(|(_, error)| error.is_failure())
            && error.error != KafkaError::ElectionNotNeeded
        {
            return Err(refused(&what, error));
        }
    }
    nodes.catch_up().await?;
    tracing::info!("The leader of {topic}-{index} is moved from {from} to {to}");
    Ok(json!({ "from": from, "to": to }))
}
