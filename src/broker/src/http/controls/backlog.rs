//! Finds out whether a partition has records after a group's offset.
//!
//! Comparing the offset with the end of the log is not enough. An application commits the offset after its last record,
//! which may be followed by transaction markers and aborted records.

use crate::admin_client::offsets::Partition;
use crate::admin_client::{ask, checked};
use ottla_base::errors::KafkaError;
use ottla_client::text;
use ottla_protocol::messages::FetchRequest;
use ottla_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use ottla_protocol::messages::fetch_response::PartitionData;
use ottla_record::batch::stored_batches;
use ottla_server::node::Node;
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

/// Usually the first batch decides, and a fetch returns that one whatever its size.
const FETCH_BYTES: i32 = 64 << 10;
const READ_COMMITTED: i8 = 1;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Backlog {
    None,
    Records,
    /// A transaction that began at this offset may still commit.
    OpenTransaction(i64),
}

pub(super) async fn of(node: &Arc<Node>, partition: &Partition, mut unread: Range<i64>) -> Result<Backlog, KafkaError> {
    while !unread.is_empty() {
        let data = fetch(node, partition, unread.start).await?;
        if (data.last_stable_offset..data.high_watermark).contains(&unread.start) {
            return Ok(Backlog::OpenTransaction(data.last_stable_offset));
        }
        match end_if_all_hidden(&data) {
            Some(end) if end > unread.start => unread.start = end,
            _ => return Ok(Backlog::Records),
        }
    }
    Ok(Backlog::None)
}

async fn fetch(node: &Arc<Node>, (name, index): &Partition, offset: i64) -> Result<PartitionData, KafkaError> {
    let leader = node.metadata.image().topic(name).and_then(|topic| Some(topic.partition(*index)?.leader));
    let partition = FetchPartition::default().with_partition(*index).with_fetch_offset(offset);
    let partitions = vec![partition.with_partition_max_bytes(FETCH_BYTES)];
    let topics = vec![FetchTopic::default().with_topic(text(name).into()).with_partitions(partitions)];
    let request = FetchRequest::default().with_max_bytes(FETCH_BYTES).with_isolation_level(READ_COMMITTED);
    let response =
        ask(node, leader.ok_or(KafkaError::UnknownTopicOrPartition)?, &request.with_topics(topics), 12).await?;
    checked(response.error_code)?;
    let data = response.responses.into_iter().flat_map(|topic| topic.partitions).next();
    let data = data.ok_or(KafkaError::UnknownServerError)?;
    checked(data.error_code).map(|()| data)
}

/// Returns the offset after the fetched batches, if there are some and a `read_committed` consumer sees none of them.
fn end_if_all_hidden(data: &PartitionData) -> Option<i64> {
    let aborted = data.aborted_transactions.iter().flatten();
    let mut aborted = BTreeSet::from_iter(aborted.map(|it| (it.producer_id.0, it.first_offset)));
    let mut end = None;
    for (header, _) in stored_batches(data.records.as_ref()?).map_while(Result::ok) {
        let begun = (header.producer_id, i64::MIN)..=(header.producer_id, header.last_offset());
        match aborted.range(begun).next().copied().filter(|_| header.is_transactional()) {
            Some(transaction) if header.is_control() => _ = aborted.remove(&transaction),
            Some(_) => {}
            // Compaction leaves batches without records.
            None if header.is_control() || header.record_count == 0 && !header.is_legacy() => {}
            None => return None,
        }
        end = Some(header.next_offset());
    }
    end
}
