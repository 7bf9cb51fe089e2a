//! The UI's list of transactions.

use super::fan_out::{self, Missing};
use super::rows::{Rows, visible_partitions};
use crate::admin_client::{alive_brokers, ask_each};
use crate::http::{Fields, HttpResult, User};
use ottla_base::errors::KafkaError;
use ottla_base::ids::TRANSACTION_STATE_TOPIC;
use ottla_metadata::acl::{Operation, Resource};
use ottla_protocol::messages::describe_transactions_response::TransactionState;
use ottla_protocol::messages::{DescribeTransactionsRequest, ListTransactionsRequest, TransactionalId};
use ottla_server::node::Node;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;

pub(super) async fn list(node: &Arc<Node>, user: &User, body: Value) -> HttpResult {
    let rows = Rows::parse(&Fields::parse(body, &Rows::FIELDS)?)?;
    let (mut all, missing) = ids(node, ListTransactionsRequest::default()).await;
    all.retain(|id| rows.matches(id) && user.may(Operation::Describe, Resource::TransactionalId(id)));
    let (described, unread) = describe(node, rows.needed(&all)).await;
    let shown = described.iter().map(|it| {
        json!({
            "id": &**it.transactional_id,
            "state": &*it.transaction_state,
            "producer_id": it.producer_id.0,
            "producer_epoch": it.producer_epoch,
            "timeout_ms": it.transaction_timeout_ms,
            "started_ms": Some(it.transaction_start_time_ms).filter(|ms| *ms >= 0),
            "partitions": visible_partitions(user, it.topics.iter().map(|of| (&**of.topic, &of.partitions[..]))),
        })
    });
    Ok(json!({ "total": all.len(), "transactions": rows.page(shown), "missing": Missing { unread, ..missing } }))
}

/// Returns the sorted transactional ids that `request` selects on any broker.
pub(crate) async fn ids(node: &Arc<Node>, request: ListTransactionsRequest) -> (Vec<TransactionalId>, Missing) {
    let shards = node.transactions.shards.counts();
    let mut missing = Missing::of_coordinators(&node.metadata.image_full(), TRANSACTION_STATE_TOPIC, shards);
    let mut all = Vec::new();
    for (broker, response) in fan_out::ask_all(node, alive_brokers(node), request, 0).await {
        match response.ok().filter(|response| response.error_code == 0) {
            Some(response) => all.extend(response.transaction_states.into_iter().map(|it| it.transactional_id)),
            None => missing.unreached.push(broker),
        }
    }
    all.sort_unstable();
    all.dedup();
    (all, missing)
}

/// Returns the transactions sorted by id, and the number of those that could not be described.
pub(crate) async fn describe(node: &Arc<Node>, ids: &[TransactionalId]) -> (Vec<TransactionState>, usize) {
    let image = node.metadata.image_full();
    let mut requests = BTreeMap::<i32, DescribeTransactionsRequest>::new();
    for id in ids {
        let coordinator = node.transactions.shards.leader_for(id, &image).unwrap_or(-1);
        requests.entry(coordinator).or_default().transactional_ids.push(id.clone());
    }
    let responses = ask_each(node, requests, 0).await.into_iter().flatten();
    let mut described: Vec<_> = responses.flat_map(|response| response.transaction_states).collect();
    let expired = described.iter().filter(|it| it.error_code == KafkaError::TransactionalIdNotFound.code()).count();
    described.retain(|it| it.error_code == 0);
    described.sort_unstable_by(|a, b| a.transactional_id.cmp(&b.transactional_id));
    let unread = ids.len().saturating_sub(described.len() + expired);
    (described, unread)
}
