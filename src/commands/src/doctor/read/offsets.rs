//! Reads the log start offset, last stable offset and high watermark of the partitions that a broker leads.

use super::leader_errors::LeaderErrors;
use super::link::Link;
use crate::doctor::permission::Permission;
use crate::doctor::snapshot::Offsets;
use ottla_base::errors::codes;
use ottla_client::settings::millis;
use ottla_client::{Isolation, TopicPartition, by_topic};
use ottla_protocol::messages::ListOffsetsRequest;
use ottla_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use std::collections::BTreeMap;

const PARTITIONS_PER_REQUEST: usize = 2000;
const LATEST: i64 = -1;
const EARLIEST: i64 = -2;

/// Returns the offsets of the partitions. Precondition: `partitions` are sorted.
pub(super) async fn list(
    link: &mut Link,
    partitions: &[TopicPartition],
    errors: &mut LeaderErrors<'_>,
) -> BTreeMap<TopicPartition, Offsets> {
    let mut found = BTreeMap::new();
    for chunk in partitions.chunks(PARTITIONS_PER_REQUEST) {
        // Read the high watermark first. Otherwise records that arrive between the requests would raise it above the
        // last stable offset that was read, which would look like an open transaction.
        let high_watermarks = request(link, chunk, LATEST, Isolation::ReadUncommitted, errors).await;
        let last_stable = request(link, chunk, LATEST, Isolation::ReadCommitted, errors).await;
        let starts = request(link, chunk, EARLIEST, Isolation::ReadUncommitted, errors).await;
        for (partition, high_watermark) in high_watermarks {
            if let (Some(&last_stable), Some(&log_start)) = (last_stable.get(&partition), starts.get(&partition)) {
                found.insert(partition, Offsets { log_start, last_stable, high_watermark });
            }
        }
    }
    found
}

/// Returns the offset of each partition's first record from `time_ms` on, or -1 if it has none. Precondition:
/// `partitions` are sorted.
pub(super) async fn since(
    link: &mut Link,
    partitions: &[TopicPartition],
    time_ms: i64,
    errors: &mut LeaderErrors<'_>,
) -> BTreeMap<TopicPartition, i64> {
    let mut found = BTreeMap::new();
    for chunk in partitions.chunks(PARTITIONS_PER_REQUEST) {
        found.extend(request(link, chunk, time_ms, Isolation::ReadUncommitted, errors).await);
    }
    found
}

/// As [`list`], but only the high watermarks.
pub(super) async fn high_watermarks(
    link: &mut Link,
    partitions: &[TopicPartition],
    errors: &mut LeaderErrors<'_>,
) -> BTreeMap<TopicPartition, i64> {
    let mut found = BTreeMap::new();
    for chunk in partitions.chunks(PARTITIONS_PER_REQUEST) {
        found.extend(request(link, chunk, LATEST, Isolation::ReadUncommitted, errors).await);
    }
    found
}

async fn request(
    link: &mut Link,
    partitions: &[TopicPartition],
    timestamp: i64,
    isolation: Isolation,
    errors: &mut LeaderErrors<'_>,
) -> BTreeMap<TopicPartition, i64> {
    let entry = |partition_index| {
        ListOffsetsPartition::default().with_partition_index(partition_index).with_timestamp(timestamp)
    };
    let topics = by_topic(partitions.iter().map(|it| (it, entry(it.partition))));
    let topics =
        topics.map(|(name, partitions)| ListOffsetsTopic::default().with_name(name.into()).with_partitions(partitions));
    let request = ListOffsetsRequest::default()
        .with_replica_id((-1).into())
        .with_isolation_level(isolation as i8)
        .with_topics(topics.collect())
        .with_timeout_ms(millis(link.response_timeout()));
    let mut offsets = BTreeMap::new();
    // The isolation level requires version 2.
    let topics = link.send(&request, 2..=i16::MAX).await.map(|response| response.topics).unwrap_or_else(|cause| {
        partitions.iter().for_each(|it| errors.gaps.add("offsets", cause.clone(), it.to_string()));
        Vec::new()
    });
    for topic in &topics {
        for it in topic.partitions.iter().filter(|it| it.error_code != codes::UNKNOWN_TOPIC_OR_PARTITION) {
            let partition = TopicPartition::new(&topic.name, it.partition_index);
            // Only a search by time may find no offset.
            let is_valid = it.offset >= 0 || timestamp >= 0;
            if errors.note("offsets", &partition, it.error_code, Permission::DescribeTopic) && is_valid {
                offsets.insert(partition, it.offset);
            }
        }
    }
    offsets
}
