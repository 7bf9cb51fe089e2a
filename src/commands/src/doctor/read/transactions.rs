//! Reads open transactions from both sides: from the partitions that they block, and from their coordinators (KIP-664).

use super::leader_errors::LeaderErrors;
use super::link::{ANY_VERSION, Link};
use crate::doctor::gaps::Cause;
use crate::doctor::permission::Permission;
use crate::doctor::snapshot::{OpenWrite, Transaction};
use ottla_base::errors::codes;
use ottla_client::{TopicPartition, by_topic, text};
use ottla_protocol::messages::describe_producers_request::TopicRequest;
use ottla_protocol::messages::{DescribeProducersRequest, DescribeTransactionsRequest, ListTransactionsRequest};
use std::collections::BTreeMap;

const CHECK: &str = "open transactions";
/// This limit is low because a partition may have thousands of producers.
const PARTITIONS_PER_REQUEST: usize = 200;
const IDS_PER_REQUEST: usize = 500;
const UNFINISHED: [&str; 4] = ["Ongoing", "PrepareCommit", "PrepareAbort", "PrepareEpochFence"];
const PERMISSION: Permission = Permission::DescribeTransactionalId;

/// Returns the open transactions of each partition. Precondition: `partitions` are sorted.
pub(crate) async fn open_writes(
    link: &mut Link,
    partitions: &[TopicPartition],
    errors: &mut LeaderErrors<'_>,
) -> BTreeMap<TopicPartition, Vec<OpenWrite>> {
    let mut found = BTreeMap::new();
    for chunk in partitions.chunks(PARTITIONS_PER_REQUEST) {
        let topics = by_topic(chunk.iter().map(|it| (it, it.partition)))
            .map(|(name, indexes)| TopicRequest::default().with_name(name.into()).with_partition_indexes(indexes));
        let response = link.send(&DescribeProducersRequest::default().with_topics(topics.collect()), ANY_VERSION).await;
        let topics = response.map(|response| response.topics).unwrap_or_else(|cause| {
            chunk.iter().for_each(|it| errors.gaps.add(CHECK, cause.clone(), it.to_string()));
            Vec::new()
        });
        for topic in &topics {
            for it in topic.partitions.iter().filter(|it| it.error_code != codes::UNKNOWN_TOPIC_OR_PARTITION) {
                let partition = TopicPartition::new(&topic.name, it.partition_index);
                let open =
                    it.active_producers.iter().filter(|it| it.current_txn_start_offset >= 0).map(|it| OpenWrite {
                        producer_id: it.producer_id.0,
                        start_offset: it.current_txn_start_offset,
                        last_timestamp_ms: it.last_timestamp,
                    });
                if errors.note(CHECK, &partition, it.error_code, Permission::ReadTopic) {
                    found.insert(partition, open.collect());
                }
            }
        }
    }
    found
}

/// Returns all unfinished transactions of this coordinator, or an error. A partial list would make the missing ones
/// appear to hang.
pub(crate) async fn unfinished(link: &mut Link) -> Result<BTreeMap<i64, Transaction>, Cause> {
    let request = ListTransactionsRequest::default().with_state_filters(UNFINISHED.map(text).into());
    let listed = link.send(&request, ANY_VERSION).await?;
    Cause::check(listed.error_code, PERMISSION)?;
    let mut found = BTreeMap::new();
    for chunk in listed.transaction_states.chunks(IDS_PER_REQUEST) {
        let ids = chunk.iter().map(|it| it.transactional_id.clone()).collect();
        let described =
            link.send(&DescribeTransactionsRequest::default().with_transactional_ids(ids), ANY_VERSION).await?;
        for it in described.transaction_states.iter().filter(|it| it.error_code != codes::TRANSACTIONAL_ID_NOT_FOUND) {
            Cause::check(it.error_code, PERMISSION)?;
            if UNFINISHED.contains(&it.transaction_state.as_str()) {
                let partitions = it
                    .topics
                    .iter()
                    .flat_map(|topic| topic.partitions.iter().map(|index| TopicPartition::new(&topic.topic, *index)));
                let transaction = Transaction {
                    id: it.transactional_id.to_string(),
                    state: it.transaction_state.to_string(),
                    start_ms: it.transaction_start_time_ms,
                    timeout_ms: it.transaction_timeout_ms,
                    partitions: partitions.collect(),
                };
                found.insert(it.producer_id.0, transaction);
            }
        }
    }
    Ok(found)
}
