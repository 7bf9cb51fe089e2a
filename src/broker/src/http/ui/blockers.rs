//! The open transactions that hold a group back: a `read_committed` consumer cannot pass the last stable offset.
//!
//! They are found from the state of leaders and coordinators, so no consumer has to be fetching. Brokers do not store a
//! group's isolation level, so a group counts as held back unless it has committed beyond the last stable offset.

use super::lag::Lag;
use super::transactions;
use crate::admin_client::ask_each;
use crate::admin_client::offsets::{self, OffsetSpec, Partition};
use crate::http::User;
use ottla_client::text;
use ottla_metadata::acl::{Operation, Resource};
use ottla_protocol::messages::describe_producers_request::TopicRequest;
use ottla_protocol::messages::describe_transactions_response::TransactionState;
use ottla_protocol::messages::{DescribeProducersRequest, ListTransactionsRequest, ProducerId};
use ottla_server::node::Node;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Younger transactions are not reported, because a transactional producer nearly always has one open.
const AGE_MS_MIN: i64 = 3000;

/// The partitions that one transaction blocks, and their number of records from the last stable offset on.
#[derive(Default)]
struct Held<'a> {
    partitions: BTreeMap<&'a str, Vec<i32>>,
    records: i64,
}

/// Returns the transactions, oldest first. `lags` are those that the user may see. One last entry without an id stands
/// for all transactions that the user may not describe, or that no coordinator reports.
pub(super) async fn of_group(node: &Arc<Node>, user: &User, lags: &[&Lag]) -> Vec<Value> {
    let behind = lags.iter().filter(|it| it.end.is_some() && it.lag != Some(0));
    let behind: BTreeMap<_, _> = behind.map(|it| (it.partition.clone(), *it)).collect();
    let mut stable = offsets::of_partitions(node, Vec::from_iter(behind.keys().cloned()), OffsetSpec::Stable).await;
    stable.retain(|partition, offset| {
        behind.get(partition).is_some_and(|it| it.committed <= Some(*offset) && Some(*offset) < it.end)
    });
    if stable.is_empty() {
        return Vec::new();
    }
    let producers = first_open_producers(node, &stable).await;
    let open = transactions_of(node, producers.values().copied().collect()).await;
    // Read the last stable offsets again. A transaction that has just ended would otherwise be reported as hanging.
    let stable_now = offsets::of_partitions(node, Vec::from_iter(stable.keys().cloned()), OffsetSpec::Stable).await;
    stable.retain(|partition, offset| stable_now.get(partition) == Some(offset));

    let now_ms = node.data_time().wall_ms;
    let age_ms = |it: &TransactionState| now_ms.saturating_sub(it.transaction_start_time_ms);
    let mut by_producer = BTreeMap::<Option<i64>, Held<'_>>::new();
    for (partition, offset) in &stable {
        let transaction = producers.get(partition).and_then(|id| open.get(id)).filter(|it| includes(it, partition));
        if transaction.is_some_and(|it| age_ms(it) < AGE_MS_MIN) {
            continue;
        }
        let visible =
            transaction.filter(|it| user.may(Operation::Describe, Resource::TransactionalId(&it.transactional_id)));
        let held = by_producer.entry(visible.map(|it| it.producer_id.0)).or_default();
        held.partitions.entry(&partition.0).or_default().push(partition.1);
        let end = behind.get(partition).and_then(|it| it.end).unwrap_or(*offset);
        held.records = held.records.saturating_add(end.saturating_sub(*offset));
    }
    let mut all: Vec<_> = by_producer.into_iter().map(|(id, held)| (id.and_then(|id| open.get(&id)), held)).collect();
    all.sort_by_key(|(transaction, _)| transaction.map_or(i64::MAX, |it| it.transaction_start_time_ms));
    let shown = all.into_iter().map(|(transaction, Held { partitions, records })| {
        let partitions = partitions.into_iter().map(|(topic, all)| json!({ "topic": topic, "partitions": all }));
        json!({
            "id": transaction.map(|it| &**it.transactional_id), "age_ms": transaction.map(age_ms),
            "timeout_ms": transaction.map(|it| it.transaction_timeout_ms), "records": records,
            "partitions": Vec::from_iter(partitions),
        })
    });
    shown.collect()
}

fn includes(transaction: &TransactionState, (topic, index): &Partition) -> bool {
    transaction.topics.iter().any(|it| **it.topic == **topic && it.partitions.contains(index))
}

/// Returns for each partition the id of the producer whose open transaction begins first.
async fn first_open_producers(node: &Arc<Node>, partitions: &BTreeMap<Partition, i64>) -> BTreeMap<Partition, i64> {
    let image = node.metadata.image_full();
    let mut requests = BTreeMap::<i32, DescribeProducersRequest>::new();
    for (name, index) in partitions.keys() {
        let Some(state) = image.topic(name).and_then(|topic| topic.partition(*index)) else { continue };
        let asked = TopicRequest::default().with_name(text(name).into()).with_partition_indexes(vec![*index]);
        requests.entry(state.leader).or_default().topics.push(asked);
    }
    let mut found = BTreeMap::new();
    for topic in ask_each(node, requests, 0).await.into_iter().flatten().flat_map(|response| response.topics) {
        for partition in &topic.partitions {
            let open = partition.active_producers.iter().filter(|it| it.current_txn_start_offset >= 0);
            if let Some(first) = open.min_by_key(|it| it.current_txn_start_offset) {
                found.insert((Arc::from(&**topic.name), partition.partition_index), first.producer_id.0);
            }
        }
    }
    found
}

/// Returns the latest transaction of each producer that a coordinator reports.
async fn transactions_of(node: &Arc<Node>, producers: BTreeSet<i64>) -> BTreeMap<i64, TransactionState> {
    // An empty filter would select every transaction.
    if producers.is_empty() {
        return BTreeMap::new();
    }
    let filter = producers.into_iter().map(ProducerId).collect();
    let (ids, _) = transactions::ids(node, ListTransactionsRequest::default().with_producer_id_filters(filter)).await;
    let (described, _) = transactions::describe(node, &ids).await;
    described.into_iter().map(|it| (it.producer_id.0, it)).collect()
}
