//! A group's part of a snapshot: its offsets, or its share state. Members are not kept, and join again.

use crate::admin_client::offsets::{self, Group, Partition, Position};
use crate::admin_client::{ask, checked};
use crate::http::HttpResult;
use crate::http::controls::support::{rejected, retry};
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::ids::{CONSUMER_OFFSETS_TOPIC, is_internal_topic};
use ottla_client::text;
use ottla_coordinator::share_state::{SharePartitionKey, ShareState};
use ottla_protocol::messages::alter_share_group_offsets_request::{
    AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
};
use ottla_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use ottla_protocol::messages::{AlterShareGroupOffsetsRequest, OffsetCommitRequest};
use ottla_server::node::Node;
use ottla_server::shards::persister;
use std::sync::Arc;

/// The bytes that a partition counts towards the memory limit, besides its metadata or its batches.
const PARTITION_BYTES: usize = 100;
/// The offsets of one request must fit into one batch of the coordinator, each with up to 4 KiB of metadata.
const OFFSETS_PER_REQUEST: usize = 100;

#[derive(Debug)]
pub(crate) struct GroupCopy {
    pub name: String,
    pub committed: Vec<Position>,
    /// The full share state. The coordinator's start offset is not enough, because later records may already be
    /// finished.
    pub shared: Vec<(Partition, ShareState)>,
}

impl GroupCopy {
    /// Copies the groups that this node coordinates and that have offsets.
    pub(crate) async fn read_all(node: &Arc<Node>) -> HttpResult<Vec<GroupCopy>> {
        let read = || async {
            let (groups, is_complete) = offsets::groups(node, vec![node.id]).await;
            is_complete?;
            let (shared, plain): (Vec<_>, Vec<_>) = groups.into_iter().partition(Group::is_share);
            let mut positions = offsets::of_groups(node, &plain).await;
            let mut copies = Vec::new();
            let image = node.metadata.image_full();
            for Group { name, .. } in plain {
                let mut committed = positions.remove(&name).ok_or(KafkaError::CoordinatorNotAvailable)?;
                committed.retain(|it| image.topic(&it.partition.0).is_some() && !is_internal_topic(&it.partition.0));
                copies.push(GroupCopy { name, committed, shared: Vec::new() });
            }
            for Group { name, .. } in shared {
                copies.push(GroupCopy { shared: share_states(node, &name).await?, name, committed: Vec::new() });
            }
            copies.retain(|it| !it.committed.is_empty() || !it.shared.is_empty());
            Ok(copies)
        };
        retry(read).await.map_err(|error| rejected("the groups cannot be read", &ApiError::bare(error)))
    }

    pub(crate) fn bytes(&self) -> u64 {
        let extra = self.committed.iter().map(|it| it.metadata.len());
        let extra = extra.chain(self.shared.iter().map(|(_, state)| size_of_val(&state.batches[..])));
        extra.map(|bytes| (PARTITION_BYTES + bytes) as u64).sum()
    }

    /// Sets the offsets with the requests that Kafka's tools use for a group without members.
    pub(crate) async fn restore(&self, node: &Arc<Node>) -> HttpResult<()> {
        let what = format!("the offsets of the group {:?} cannot be restored", self.name);
        let failed = |error| rejected(&what, &ApiError::bare(error));
        for chunk in self.committed.chunks(OFFSETS_PER_REQUEST) {
            retry(|| self.commit(node, chunk)).await.map_err(failed)?;
        }
        for (partition, state) in &self.shared {
            retry(|| self.restore_share(node, partition, state)).await.map_err(failed)?;
        }
        Ok(())
    }

    async fn coordinator(&self, node: &Node) -> Result<i32, KafkaError> {
        node.ensure_internal_topic(CONSUMER_OFFSETS_TOPIC).await?;
        node.groups.leader_for(&self.name, &node.metadata.image_full()).ok_or(KafkaError::CoordinatorNotAvailable)
    }

    async fn commit(&self, node: &Arc<Node>, positions: &[Position]) -> Result<(), KafkaError> {
        let partition = |it: &Position| {
            OffsetCommitRequestPartition::default()
                .with_partition_index(it.partition.1)
                .with_committed_offset(it.offset)
                // Omit the leader epoch, because the restored batches get a new one.
                .with_committed_leader_epoch(-1)
                .with_committed_metadata(Some(text(&it.metadata)))
        };
        let topics = positions.chunk_by(|a, b| a.partition.0 == b.partition.0).map(|chunk| {
            OffsetCommitRequestTopic::default()
                .with_name(text(&chunk[0].partition.0).into())
                .with_partitions(chunk.iter().map(partition).collect())
        });
        let request =
            OffsetCommitRequest::default().with_group_id(text(&self.name).into()).with_topics(topics.collect());
        let response = ask(node, self.coordinator(node).await?, &request, 8).await?;
        response.topics.iter().flat_map(|topic| &topic.partitions).try_for_each(|it| checked(it.error_code))
    }

    async fn restore_share(
        &self,
        node: &Arc<Node>,
        (name, index): &Partition,
        state: &ShareState,
    ) -> Result<(), KafkaError> {
        let partition = AlterShareGroupOffsetsRequestPartition::default().with_partition_index(*index);
        let topic = AlterShareGroupOffsetsRequestTopic::default().with_topic_name(text(name).into());
        let topic = topic.with_partitions(vec![partition.with_start_offset(state.start_offset)]);
        let request = AlterShareGroupOffsetsRequest::default().with_group_id(text(&self.name).into());
        let response = ask(node, self.coordinator(node).await?, &request.with_topics(vec![topic]), 0).await?;
        checked(response.error_code)?;
        response.responses.iter().flat_map(|topic| &topic.partitions).try_for_each(|it| checked(it.error_code))?;
        let topic_id = node.metadata.image().topic_id(name).ok_or(KafkaError::UnknownTopicOrPartition)?;
        let key = SharePartitionKey { group_id: self.name.as_str().into(), topic_id, partition: *index };
        let state_epoch = persister::summary(node, &key).await.map_err(|it| it.error)?.state_epoch;
        let state = ShareState { state_epoch, ..state.clone() };
        persister::write(node, &key, state.as_update(0)).await.map_err(|it| it.error)
    }
}

async fn share_states(node: &Arc<Node>, group: &str) -> Result<Vec<(Partition, ShareState)>, KafkaError> {
    let image = node.metadata.image_full();
    let mut states = Vec::new();
    let partitions = node.groups.initialized_partitions(group).await?;
    for one in partitions.all() {
        let Some(name) = image.topic_name(one.topic_id).filter(|name| !is_internal_topic(name)) else { continue };
        let key = SharePartitionKey { group_id: group.into(), topic_id: one.topic_id, partition: one.partition };
        let summary = persister::summary(node, &key).await.map_err(|it| it.error)?;
        if summary.start_offset >= 0 {
            // Read with the coordinator's current leader epoch, so that the read does not fence the leader.
            let state = persister::read(node, &key, summary.leader_epoch.max(0)).await.map_err(|it| it.error)?;
            states.push(((Arc::clone(name), one.partition), state));
        }
    }
    Ok(states)
}
