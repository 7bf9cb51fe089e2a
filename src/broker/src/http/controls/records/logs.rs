//! The offsets of a topic's partitions, and the waits for them to change.

use crate::admin_client::ask_within;
use crate::admin_client::offsets::{self, OffsetSpec};
use crate::http::controls::start::partitions_of;
use crate::http::ui::transaction_ids;
use ottla_base::errors::KafkaError;
use ottla_client::text;
use ottla_metadata::TopicImage;
use ottla_net::task::boxed;
use ottla_net::time;
use ottla_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use ottla_protocol::messages::{FetchRequest, ListTransactionsRequest, TransactionalId};
use ottla_server::node::Node;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;

/// The backoff while a leader moves or does not respond.
pub(crate) const RETRY_PAUSE: Duration = Duration::from_millis(10);
const SETTLE_PAUSE: Duration = Duration::from_millis(2);
/// This is well below the time after which a broker counts as unresponsive.
const FETCH_WAIT_MS: i32 = 2000;
/// A response to a waiting fetch is not read if it is larger than these, because it only signals new records.
const FETCHED_BYTES_MAX: usize = 64 << 10;
const FETCHED_BYTES_PER_PARTITION: usize = 128;
const READ_COMMITTED: i8 = 1;

#[derive(Clone, Copy, Debug)]
pub(super) struct Bounds {
    pub start: i64,
    /// The last stable offset.
    pub stable: i64,
    pub log_end: i64,
}

/// Returns the bounds of each partition whose leader responds.
pub(super) async fn bounds(node: &Arc<Node>, topic: &TopicImage) -> BTreeMap<i32, Bounds> {
    let at = |spec| offsets::of_partitions(node, partitions_of(topic), spec);
    let (starts, stable, ends) = tokio::join!(at(OffsetSpec::Start), at(OffsetSpec::Stable), at(OffsetSpec::LogEnd));
    let all = ends.into_iter().filter_map(|(partition, log_end)| {
        Some((partition.1, Bounds { start: *starts.get(&partition)?, stable: *stable.get(&partition)?, log_end }))
    });
    all.collect()
}

/// Waits until every acknowledged write is readable. A commit returns before its markers are written, and `acks=1`
/// before the followers have the records. A transaction that is still open is not waited for.
pub(crate) async fn settle(node: &Arc<Node>, topic: &TopicImage) {
    let mut unstable = bounds(node, topic).await;
    unstable.retain(|_, it| it.stable < it.log_end);
    if unstable.is_empty() {
        return;
    }
    let mut ending = transactions_in(node, &["PrepareCommit", "PrepareAbort"]).await;
    loop {
        let ends = offsets::of_partitions(node, partitions_of(topic), OffsetSpec::End).await;
        let is_replicated =
            ends.iter().all(|((_, index), end)| unstable.get(index).is_none_or(|it| *end >= it.log_end));
        if is_replicated && ending.is_empty() {
            return;
        }
        time::sleep(SETTLE_PAUSE).await;
        let still_ending = transactions_in(node, &["PrepareCommit", "PrepareAbort"]).await;
        ending.retain(|id| still_ending.binary_search(id).is_ok());
    }
}

/// Returns the sorted ids of the transactions in these states.
pub(crate) async fn transactions_in(node: &Arc<Node>, states: &[&str]) -> Vec<TransactionalId> {
    let states = states.iter().map(|state| text(state)).collect();
    transaction_ids(node, ListTransactionsRequest::default().with_state_filters(states)).await.0
}

/// Waits until the metadata of the topic `name` differs from `known`, which is `None` if it did not exist.
pub(crate) async fn metadata_changes(node: &Node, name: &str, known: Option<&Arc<TopicImage>>) {
    let is_changed = || node.metadata.image().topic(name).map(Arc::as_ptr) != known.map(Arc::as_ptr);
    let mut applied = node.metadata.subscribe();
    if applied.wait_for(|_| is_changed()).await.is_err() {
        // The node is stopping, which ends the control.
        std::future::pending::<()>().await;
    }
}

/// Waits until a partition may have a committed batch at its offset. Each leader holds one fetch meanwhile.
pub(crate) async fn records_arrive(node: &Arc<Node>, topic: &TopicImage, offsets: &BTreeMap<i32, i64>) {
    let mut by_leader = BTreeMap::<i32, Vec<FetchPartition>>::new();
    for (index, offset) in offsets {
        let partition = FetchPartition::default().with_partition(*index).with_fetch_offset(*offset);
        let leader = topic.partition(*index).map_or(-1, |it| it.leader);
        by_leader.entry(leader).or_default().push(partition.with_partition_max_bytes(1));
    }
    let mut fetches = JoinSet::new();
    for (leader, partitions) in by_leader {
        let bytes_max = FETCHED_BYTES_MAX + partitions.len() * FETCHED_BYTES_PER_PARTITION;
        let topics = vec![FetchTopic::default().with_topic(text(&topic.name).into()).with_partitions(partitions)];
        let request = FetchRequest::default().with_max_wait_ms(FETCH_WAIT_MS).with_min_bytes(1).with_max_bytes(1);
        let request = request.with_isolation_level(READ_COMMITTED).with_topics(topics);
        let node = Arc::clone(node);
        fetches.spawn(boxed(async move {
            let has_records = match ask_within(&node, leader, &request, 12, bytes_max).await {
                Ok(response) => {
                    let mut partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
                    partitions.any(|it| it.records.as_ref().is_some_and(|records| !records.is_empty()))
                }
                Err(error) => error == KafkaError::MessageTooLarge,
            };
            // An error ends a fetch at once, and must not make the caller spin.
            if !has_records {
                time::sleep(RETRY_PAUSE).await;
            }
        }));
    }
    fetches.join_next().await;
}
