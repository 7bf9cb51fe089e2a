//! Lists partition offsets, and fetches and commits group offsets, for consumers and admin tools.
//!
//! Everything runs in the caller's task.

use crate::call::RETRY_CODES;
use crate::settings::millis;
use crate::{Call, Client, Error, Result, StrBytes, To, TopicPartition, by_topic, text};
use futures_util::future::join_all;
use ottla_base::errors::codes;
use ottla_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use ottla_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use ottla_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use ottla_protocol::messages::{
    ListOffsetsRequest, OffsetCommitRequest, OffsetCommitResponse, OffsetFetchRequest, OffsetFetchResponse,
};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Isolation {
    ReadUncommitted = 0,
    ReadCommitted = 1,
}

/// A ListOffsets result. A field without a value is -1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ListedOffset {
    pub offset: i64,
    pub timestamp: i64,
    pub leader_epoch: i32,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Committed {
    pub offset: i64,
    /// The leader epoch of the last consumed record, or -1 if it is unknown.
    pub leader_epoch: i32,
    pub metadata: String,
}

/// The group member that commits. The default value commits from outside the group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    pub id: StrBytes,
    pub instance_id: Option<StrBytes>,
    pub generation: i32,
}

impl Default for Member {
    fn default() -> Member {
        Member { id: StrBytes::default(), instance_id: None, generation: -1 }
    }
}

/// Whether OffsetFetch waits for pending transactional commits (KIP-447).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stability {
    Any,
    Required,
}

impl Client {
    /// Looks up offsets by timestamp. Negative timestamps are special: -1 is the latest offset, and -2 the earliest.
    pub async fn list_offsets(
        &self,
        times: &BTreeMap<TopicPartition, i64>,
        isolation: Isolation,
    ) -> BTreeMap<TopicPartition, Result<ListedOffset>> {
        let mut offsets = BTreeMap::new();
        let mut leaders =
            self.leaders("listOffsets(api=METADATA)", times.keys().cloned().collect()).of_existing_topics();
        while let Some(round) = leaders.next_round().await {
            let mut calls = Vec::new();
            for (call, partitions) in round {
                let times = partitions.into_iter().map(|partition| (times[&partition], partition)).collect();
                calls.push(self.list_offsets_at(call, times, isolation));
            }
            for (partition, listed) in join_all(calls).await.into_iter().flatten() {
                match listed {
                    Ok(_) => drop(offsets.insert(partition, listed)),
                    Err(error) => leaders.failed(partition, error),
                }
            }
        }
        offsets.extend(leaders.failures().into_iter().map(|(partition, error)| (partition, Err(error))));
        offsets
    }

    /// Queries one leader and returns a result for every partition.
    pub(crate) async fn list_offsets_at(
        &self,
        call: Call<'_>,
        times: Vec<(i64, TopicPartition)>,
        isolation: Isolation,
    ) -> BTreeMap<TopicPartition, Result<ListedOffset>> {
        let entries = times.iter().map(|(timestamp, it)| {
            (it, ListOffsetsPartition::default().with_partition_index(it.partition).with_timestamp(*timestamp))
        });
        let topics = by_topic(entries)
            .map(|(name, partitions)| ListOffsetsTopic::default().with_name(name.into()).with_partitions(partitions));
        let request = ListOffsetsRequest::default()
            .with_replica_id((-1).into())
            .with_isolation_level(isolation as i8)
            .with_topics(topics.collect())
            .with_timeout_ms(millis(self.config().api_timeout));
        let version_min = times.iter().map(|(time, _)| first_version_with(*time)).max().unwrap_or(0);
        let (topics, otherwise) = match call.versions(version_min..=i16::MAX).send(&request).await {
            Ok(response) => {
                (response.topics, Error::kafka("The response of the leader has no result for the partition."))
            }
            Err(error) => (Vec::new(), error),
        };
        let mut offsets = BTreeMap::new();
        offsets.extend(times.into_iter().map(|(_, partition)| (partition, Err(otherwise.clone()))));
        for topic in &topics {
            for it in &topic.partitions {
                if let Some(result) = offsets.get_mut(&TopicPartition::new(&topic.name, it.partition_index)) {
                    let listed =
                        ListedOffset { offset: it.offset, timestamp: it.timestamp, leader_epoch: it.leader_epoch };
                    *result = Error::check(it.error_code, None).map(|()| listed);
                }
            }
        }
        offsets
    }

    /// Returns a group's offsets for `partitions`, or with `None` for all. Partitions without an offset are omitted.
    pub async fn committed_offsets(
        &self,
        group: &str,
        partitions: Option<&[TopicPartition]>,
    ) -> Result<BTreeMap<TopicPartition, Committed>> {
        self.fetch_offsets(group, partitions, Stability::Any).await
    }

    pub(crate) async fn fetch_offsets(
        &self,
        group: &str,
        partitions: Option<&[TopicPartition]>,
        stability: Stability,
    ) -> Result<BTreeMap<TopicPartition, Committed>> {
        let topics = |partitions: &[TopicPartition]| {
            let topics = by_topic(BTreeSet::from_iter(partitions).into_iter().map(|it| (it, it.partition)));
            topics
                .map(|(name, partition_indexes)| {
                    OffsetFetchRequestTopic::default().with_name(name.into()).with_partition_indexes(partition_indexes)
                })
                .collect()
        };
        let request = |version| {
            OffsetFetchRequest::default()
                .with_group_id(text(group).into())
                .with_topics(partitions.map(topics))
                .with_require_stable(stability == Stability::Required && version >= 7)
        };
        // Stop at version 7, because later versions use a different format that batches several groups.
        let call = self.call("offsetFetch", To::Coordinator(group)).versions(0..=7);
        let response = call.send_with(&request, &|response: &OffsetFetchResponse| response.error_code).await?;
        Error::check(response.error_code, None)?;
        let mut offsets = BTreeMap::new();
        for topic in &response.topics {
            for it in &topic.partitions {
                // For a consumer, a partition error fails the call. Omitting the partition, as Java's admin client
                // does, would make the consumer conclude that it has no committed offset.
                if stability == Stability::Required {
                    Error::check(it.error_code, None)?;
                }
                if it.error_code == codes::NONE && it.committed_offset >= 0 {
                    let metadata = it.metadata.as_deref().unwrap_or_default().to_owned();
                    let committed =
                        Committed { offset: it.committed_offset, leader_epoch: it.committed_leader_epoch, metadata };
                    offsets.insert(TopicPartition::new(&topic.name, it.partition_index), committed);
                }
            }
        }
        Ok(offsets)
    }

    /// Commits offsets and returns the per-partition errors.
    pub async fn commit_offsets(
        &self,
        group: &str,
        member: &Member,
        offsets: &BTreeMap<TopicPartition, Committed>,
    ) -> Result<BTreeMap<TopicPartition, Error>> {
        let code = |response: &OffsetCommitResponse| {
            let mut all = response.topics.iter().flat_map(|topic| &topic.partitions).map(|it| it.error_code);
            all.find(|code| RETRY_CODES.contains(code)).unwrap_or(codes::NONE)
        };
        // Stop at version 9, because version 10 identifies topics by id instead of by name.
        let call = self.call("offsetCommit", To::Coordinator(group)).versions(0..=9);
        let response = call.send_with(&|_| commit_request(group, member, offsets), &code).await?;
        let mut failures = BTreeMap::new();
        for topic in &response.topics {
            for it in topic.partitions.iter().filter(|it| it.error_code != codes::NONE) {
                failures.insert(TopicPartition::new(&topic.name, it.partition_index), Error::of(it.error_code));
            }
        }
        Ok(failures)
    }
}

fn commit_request(group: &str, member: &Member, offsets: &BTreeMap<TopicPartition, Committed>) -> OffsetCommitRequest {
    let entries = offsets.iter().map(|(partition, committed)| {
        let entry = OffsetCommitRequestPartition::default()
            .with_partition_index(partition.partition)
            .with_committed_offset(committed.offset)
            .with_committed_leader_epoch(committed.leader_epoch)
            .with_committed_metadata(Some(text(&committed.metadata)));
        (partition, entry)
    });
    let topics = by_topic(entries).map(|(name, partitions)| {
        OffsetCommitRequestTopic::default().with_name(name.into()).with_partitions(partitions)
    });
    OffsetCommitRequest::default()
        .with_group_id(text(group).into())
        .with_generation_id_or_member_epoch(member.generation)
        .with_member_id(member.id.clone())
        .with_group_instance_id(member.instance_id.clone())
        .with_topics(topics.collect())
}

/// Returns the first ListOffsets version that supports a special timestamp. An older broker would treat it as an
/// ordinary one (KIP-734, KIP-405, KIP-1005, KIP-1023).
fn first_version_with(time: i64) -> i16 {
    match time {
        -3 => 7,
        -4 => 8,
        -5 => 9,
        -6 => 11,
        _ => 1,
    }
}
