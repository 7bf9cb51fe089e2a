//! DescribeShareGroupOffsets (key 90), versions 0–1.
//!
//! Behaviour
//! - A request without a list of topics returns the initialized partitions of the topics that the caller may describe.
//!   Only this form needs the group's coordinator.
//! - As in Kafka, the start offset is −1, without an error, if the share coordinator returns no state. That includes a
//!   group, topic or partition that does not exist.
//! Versions
//! - 1: the lag: the records from the start offset to the high watermark whose delivery is not complete (KIP-1226).

use super::share_groups::{self, PersisterRequest};
use super::{RESPONSE_TOO_LARGE, RequestContext, ResponseBudget, text, typed_api, with_default_message};
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::ids::{Uuid, ZERO_UUID};
use ottla_coordinator::group::modern::NamedPartitions;
use ottla_metadata::acl::{Operation, Resource};
use ottla_protocol::messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup as Asked;
use ottla_protocol::messages::describe_share_group_offsets_response::{
    DescribeShareGroupOffsetsResponseGroup as Group, DescribeShareGroupOffsetsResponsePartition as Partition,
    DescribeShareGroupOffsetsResponseTopic as Topic,
};
use ottla_protocol::messages::{DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsResponse};

typed_api!("DescribeShareGroupOffsets", 0..=1, DescribeShareGroupOffsetsRequest, handle; Describe Group, Describe Topic);

/// The memory that a partition takes until it is answered, with the text of an error.
const PARTITION_BYTES: usize = 256;

async fn handle(
    context: RequestContext,
    request: DescribeShareGroupOffsetsRequest,
) -> DescribeShareGroupOffsetsResponse {
    let mut response = DescribeShareGroupOffsetsResponse::default();
    let mut budget = ResponseBudget::new(&context);
    for asked in &request.groups {
        let mut group = Group::default().with_group_id(text(asked.group_id.to_string()).into());
        match describe(&context, asked, &mut budget).await {
            Ok(topics) => group.topics = topics,
            Err(failure) => {
                group.error_code = failure.error.code();
                group.error_message = failure.message.map(text);
            }
        }
        response.groups.push(group);
    }
    response
}

async fn describe(
    context: &RequestContext,
    asked: &Asked,
    budget: &mut ResponseBudget,
) -> Result<Vec<Topic>, ApiError> {
    let node = context.node();
    let group_id = &*asked.group_id;
    share_groups::admit(context, Operation::Describe, group_id).map_err(ApiError::bare)?;
    let image = node.metadata.image_full();
    let topics = match &asked.topics {
        None => node.groups.initialized_partitions(group_id).await.map_err(with_default_message)?.named(&image),
        Some(topics) => Vec::from_iter(topics.iter().map(|topic| NamedPartitions {
            topic_id: image.topic(&topic.topic_name).map_or(ZERO_UUID, |topic| topic.id),
            name: topic.topic_name.to_string(),
            partitions: topic.partitions.clone(),
        })),
    };
    let mut known = Vec::new();
    let mut unknown = Vec::new();
    let mut denied = Vec::new();
    for NamedPartitions { topic_id, name, partitions } in topics {
        budget.use_up(PARTITION_BYTES * (1 + partitions.len()) + name.len());
        if !budget.is_left().await {
            return Err(ApiError::new(KafkaError::InvalidRequest, RESPONSE_TOO_LARGE));
        }
        let without =
            |partition_index| Partition::default().with_partition_index(partition_index).with_start_offset(-1);
        let partitions = partitions.into_iter().map(without).collect();
        let mut topic =
            Topic::default().with_topic_name(text(name).into()).with_topic_id(ZERO_UUID).with_partitions(partitions);
        match context.authorize(Operation::Describe, Resource::Topic(&topic.topic_name)) {
            Err(_) if asked.topics.is_none() => {}
            Err(error) => {
                topic.partitions.iter_mut().for_each(|partition| fail(partition, error));
                denied.push(topic);
            }
            Ok(()) if topic_id == ZERO_UUID => unknown.push(topic),
            // Kafka's persister rejects these arguments as a bug in its caller.
            Ok(()) if group_id.is_empty() || topic.partitions.iter().map(|it| it.partition_index).min() < Some(0) => {
                return Err(with_default_message(KafkaError::UnknownServerError));
            }
            Ok(()) => known.push(with_offsets(context, group_id, topic_id, topic).await),
        }
    }
    Ok([known, unknown, denied].into_iter().flatten().collect())
}

async fn with_offsets(context: &RequestContext, group_id: &str, topic_id: Uuid, mut topic: Topic) -> Topic {
    let node = context.node();
    let requests =
        topic.partitions.iter().map(|it| (topic_id, it.partition_index, PersisterRequest::Summary)).collect();
    let mut lagging = Vec::new();
    for (partition, summary) in topic.partitions.iter_mut().zip(share_groups::run(node, group_id, requests).await) {
        let Ok(Some(summary)) = summary else { continue };
        partition.start_offset = summary.start_offset;
        partition.leader_epoch = summary.leader_epoch;
        if summary.start_offset != -1 && summary.delivery_complete_count != -1 {
            lagging.push((partition, summary.delivery_complete_count));
        }
    }
    let indexes: Vec<i32> = lagging.iter().map(|(partition, _)| partition.partition_index).collect();
    let ends = node.groups.end_offsets(&topic.topic_name, &indexes).await;
    for (partition, complete) in lagging {
        match ends.get(&partition.partition_index) {
            Some(Ok(end)) if context.version() >= 1 => {
                partition.lag = end.saturating_sub(partition.start_offset).saturating_sub(complete.into());
            }
            Some(Err(error)) => {
                partition.start_offset = 0;
                partition.leader_epoch = 0;
                fail(partition, *error);
            }
            _ => {}
        }
    }
    topic.with_topic_id(topic_id)
}

fn fail(partition: &mut Partition, error: KafkaError) {
    partition.error_code = error.code();
    partition.error_message = with_default_message(error).message.map(text);
}
