//! Controls that do what another client could: cause a rebalance, fence a producer, write a record.

use super::nodes::{Nodes, Step};
use super::support::{TIMEOUT, no_partition, refused, retry};
use crate::http::{Answer, Fields, Refusal, User};
use crate::node::Node;
use crate::server::admin_client::{ask, checked};
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::ids::is_internal_topic;
use ottla_client::producer::partitioner::partition_of_key;
use ottla_client::text;
use ottla_coordinator::group::{GroupRequest, GroupResponse};
use ottla_coordinator::transaction::api::Operation;
use ottla_metadata::acl::{self, Resource};
use ottla_protocol::messages::ProduceRequest;
use ottla_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use ottla_record::batch::{BatchBuilder, Record};
use serde_json::{Value, json};
use std::sync::Arc;

pub async fn rebalance(nodes: &mut Nodes, body: Value) -> Answer {
    let group = Fields::parse(body, &["group"])?.required_name("group")?.to_owned();
    let coordinator = nodes.node.groups.leader_for(&group, &nodes.node.metadata.image_full());
    nodes.one(coordinator.unwrap_or(nodes.node.id), Step::Rebalance { group }).await.map(|_| json!({}))
}

pub async fn rebalance_locally(node: &Node, group: String) -> Answer<()> {
    let error = match node.groups.request(&group, GroupRequest::Rebalance(group.clone())).await {
        Ok(GroupResponse::Done(error)) => error,
        Err(_) if node.groups.partition_for(&group).is_none() => KafkaError::GroupIdNotFound,
        other => other.err().unwrap_or(KafkaError::UnknownServerError),
    };
    Err(match error {
        KafkaError::None => {
            tracing::info!("Group {group:?} is made to rebalance");
            return Ok(());
        }
        KafkaError::GroupIdNotFound => Refusal::missing(format!("there is no group {group:?}")),
        KafkaError::UnknownMemberId => Refusal::conflict(format!("the group {group:?} has no members")),
        KafkaError::InconsistentGroupProtocol => {
            Refusal::conflict(format!("{group:?} is a share or streams group; allowed are classic and consumer groups"))
        }
        error => refused("the group cannot rebalance", &ApiError::bare(error)),
    })
}

pub async fn fence(nodes: &mut Nodes, body: Value) -> Answer {
    let transactional_id = Fields::parse(body, &["transactional_id"])?.required_name("transactional_id")?.to_owned();
    let coordinator = nodes.node.transactions.shards.leader_for(&transactional_id, &nodes.node.metadata.image_full());
    nodes.one(coordinator.unwrap_or(nodes.node.id), Step::Fence { transactional_id }).await.map(|_| json!({}))
}

/// Works as `Admin.fenceProducers` does: the coordinator answers once an open transaction has its markers.
pub async fn fence_locally(node: &Node, id: &str) -> Answer<()> {
    let failed = |error| match error {
        KafkaError::TransactionalIdNotFound | KafkaError::InvalidRequest => {
            Refusal::missing(format!("there is no transactional id {id:?}"))
        }
        error => refused("the producer cannot be fenced", &ApiError::bare(error)),
    };
    node.transactions.shards.partition_for(id).ok_or(KafkaError::TransactionalIdNotFound).map_err(failed)?;
    let timeout_ms = node.transactions.describe(id).await.map_err(failed)?.timeout_ms;
    let fence = || node.transactions.request(id, Operation::InitProducerId { timeout_ms, expected: None });
    retry(fence).await.map_err(failed)?;
    tracing::info!("The producer of {id:?} is fenced");
    Ok(())
}

pub async fn produce(node: &Arc<Node>, user: &User, body: Value) -> Answer {
    let fields = Fields::parse(body, &["topic", "partition", "key", "value", "headers"])?;
    let name = fields.required_name("topic")?;
    let key = fields.text("key")?.map(str::as_bytes);
    let value = fields.text("value")?.map(str::as_bytes);
    let headers = &fields.read("headers", parse_headers, "[[name, value], …] of strings")?.unwrap_or_default();
    user.authorize(acl::Operation::Write, Resource::Topic(name))?;
    if is_internal_topic(name) {
        return Err(Refusal::bad(format!("{name} is an internal topic, and only its coordinator writes to it")));
    }
    let image = node.metadata.image_full();
    let topic = image.topic(name).ok_or_else(|| Refusal::missing(format!("there is no topic {name:?}")))?;
    let count = topic.partition_count().max(1);
    let index = match (fields.index("partition")?, key) {
        (Some(index), _) => index,
        (None, Some(key)) => partition_of_key(key, count) as i32,
        (None, None) => node.rng.lock().below(count as u64) as i32,
    };
    let leader = topic.partition(index).ok_or_else(|| no_partition(name, index, count))?.leader;
    let batch =
        BatchBuilder::new(0).append(Record { timestamp: node.data_time().wall_ms, key, value, headers }).build();
    let partition = PartitionProduceData::default().with_index(index).with_records(batch.ok());
    let topic = TopicProduceData::default().with_name(text(name).into()).with_partition_data(vec![partition]);
    let request = ProduceRequest::default().with_acks(-1).with_timeout_ms(TIMEOUT.as_millis() as i32 / 4);
    let not_written = |error: ApiError| refused("the record is not acknowledged", &error);
    let response = ask(node, leader, &request.with_topic_data(vec![topic]), 9).await;
    let response = response.map_err(|error| not_written(ApiError::bare(error)))?;
    let answer = response.responses.iter().flat_map(|topic| &topic.partition_responses).next();
    let answer = answer.ok_or_else(|| not_written(ApiError::bare(KafkaError::UnknownServerError)))?;
    let record_error = answer.record_errors.iter().find_map(|it| it.batch_index_error_message.as_ref());
    let message = record_error.or(answer.error_message.as_ref()).map(ToString::to_string);
    checked(answer.error_code).map_err(|error| not_written(ApiError { error, message }))?;
    tracing::info!("A record is written to {name}-{index} at offset {}", answer.base_offset);
    Ok(json!({ "partition": index, "offset": answer.base_offset }))
}

fn parse_headers(all: &Value) -> Option<Vec<(&str, Option<&[u8]>)>> {
    let headers = all.as_array()?.iter().map(|header| match header.as_array()?.as_slice() {
        [Value::String(name), Value::String(value)] => Some((name.as_str(), Some(value.as_bytes()))),
        [Value::String(name), Value::Null] => Some((name.as_str(), None)),
        _ => None,
    });
    headers.collect()
}
