//! The UI's list of transactions.

use super::rows::{Rows, visible_partitions};
use crate::http::{Answer, Fields, User};
use crate::node::Node;
use crate::server::admin_client::{alive_brokers, ask_each};
use ottla_metadata::acl::{Operation, Resource};
use ottla_protocol::messages::{DescribeTransactionsRequest, ListTransactionsRequest};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;

pub async fn list(node: &Arc<Node>, user: &User, body: Value) -> Answer {
    let rows = Rows::parse(&Fields::parse(body, &Rows::FIELDS)?)?;
    let requests: Vec<_> = alive_brokers(node).into_iter().map(|id| (id, ListTransactionsRequest::default())).collect();
    let listed = ask_each(node, requests, 0).await.into_iter().flatten().flat_map(|answer| answer.transaction_states);
    let mut all: Vec<_> = listed.map(|it| it.transactional_id).collect();
    all.retain(|id| rows.matches(id) && user.may(Operation::Describe, Resource::TransactionalId(id)));
    all.sort_unstable();
    all.dedup();
    let image = node.metadata.image_full();
    let mut requests = BTreeMap::<i32, DescribeTransactionsRequest>::new();
    for id in rows.needed(&all) {
        let coordinator = node.transactions.shards.leader_for(id, &image).unwrap_or(-1);
        requests.entry(coordinator).or_default().transactional_ids.push(id.clone());
    }
    let described =
        ask_each(node, requests, 0).await.into_iter().flatten().flat_map(|answer| answer.transaction_states);
    let mut described: Vec<_> = described.filter(|it| it.error_code == 0).collect();
    described.sort_unstable_by(|a, b| a.transactional_id.cmp(&b.transactional_id));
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
    Ok(json!({ "total": all.len(), "transactions": rows.page(shown) }))
}
