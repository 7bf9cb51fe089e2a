//! Commits the offsets that a seed declares for the groups of one topic. An existing offset is never changed.

use super::failure::Failure;
use super::write::retry;
use crate::admin_client::{ask, checked};
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::ids::CONSUMER_OFFSETS_TOPIC;
use ottla_client::text;
use ottla_net::time::{self, Instant};
use ottla_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use ottla_protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use ottla_protocol::messages::{OffsetCommitRequest, OffsetFetchRequest};
use ottla_server::node::Node;
use ottla_server::testing::state::seeds::{CommittedOffset, Topic};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// The offsets of one request must fit into one batch of the coordinator, each with up to 4 KiB of metadata.
const OFFSETS_PER_REQUEST: usize = 100;
/// A restarted coordinator still has the former members, until their sessions expire. By default, that takes 45 s.
const MEMBERS_TIMEOUT: Duration = Duration::from_secs(50);
const MEMBERS_INTERVAL: Duration = Duration::from_millis(100);

pub(super) async fn commit(node: &Arc<Node>, topic: &Topic) -> Result<(), Failure> {
    let Topic { name, place, .. } = topic;
    for (group, offsets) in &topic.groups {
        let what = format!("{place}: the offsets of the group {group:?} in {name} cannot be committed");
        let deadline = Instant::now() + MEMBERS_TIMEOUT;
        loop {
            let why = match retry(|| commit_missing(node, group, name, offsets)).await {
                Ok(()) => break,
                Err(KafkaError::UnknownMemberId) if Instant::now() < deadline => {
                    time::sleep(MEMBERS_INTERVAL).await;
                    continue;
                }
                Err(KafkaError::UnknownMemberId) => "the group has members. Stop them",
                Err(KafkaError::GroupIdNotFound) => "it is not a consumer group. Delete the group",
                Err(error) => return Err(Failure::of(&what, &ApiError::bare(error))),
            };
            return Err(Failure::Rejected(format!("{what}: {why}, and restart the node.")));
        }
    }
    Ok(())
}

async fn commit_missing(
    node: &Arc<Node>,
    group: &str,
    topic: &str,
    offsets: &BTreeMap<i32, CommittedOffset>,
) -> Result<(), KafkaError> {
    node.ensure_internal_topic(CONSUMER_OFFSETS_TOPIC).await?;
    let coordinator = node.groups.leader_for(group, &node.metadata.image_full());
    let coordinator = coordinator.ok_or(KafkaError::CoordinatorNotAvailable)?;
    let committed = committed_partitions(node, coordinator, group, topic).await?;
    let missing = Vec::from_iter(offsets.iter().filter(|(index, _)| !committed.contains(index)).map(|(index, it)| {
        OffsetCommitRequestPartition::default()
            .with_partition_index(*index)
            .with_committed_offset(it.offset)
            .with_committed_metadata(Some(text(&it.metadata)))
    }));
    for chunk in missing.chunks(OFFSETS_PER_REQUEST) {
        let topic = OffsetCommitRequestTopic::default().with_name(text(topic).into()).with_partitions(chunk.to_vec());
        let request = OffsetCommitRequest::default().with_group_id(text(group).into()).with_topics(vec![topic]);
        let response = ask(node, coordinator, &request, 8).await?;
        response.topics.iter().flat_map(|topic| &topic.partitions).try_for_each(|it| checked(it.error_code))?;
    }
    Ok(())
}

async fn committed_partitions(
    node: &Arc<Node>,
    coordinator: i32,
    group: &str,
    topic: &str,
) -> Result<BTreeSet<i32>, KafkaError> {
    let asked = OffsetFetchRequestGroup::default().with_group_id(text(group).into()).with_topics(None);
    let response = ask(node, coordinator, &OffsetFetchRequest::default().with_groups(vec![asked]), 8).await?;
    let found = response.groups.first().ok_or(KafkaError::UnknownServerError)?;
    checked(found.error_code)?;
    let partitions = found.topics.iter().filter(|it| &*it.name == topic).flat_map(|it| &it.partitions);
    partitions.clone().try_for_each(|it| checked(it.error_code))?;
    Ok(partitions.filter(|it| it.committed_offset >= 0).map(|it| it.partition_index).collect())
}
