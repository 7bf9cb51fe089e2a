//! AlterShareGroupOffsets (key 91), version 0.
//!
//! Behaviour
//! - The group must have no members, and is created if it does not exist. The delivery state of each altered partition
//!   is discarded.
//! - The response waits until the group has recorded that the partitions are initialized. In Kafka a member that joins
//!   at once may not get them.

use super::offset_resets;
use super::share_groups::PersisterRequest;
use super::{RequestContext, ResponseBudget, share_groups, text, topic_name, typed_api, with_default_message};
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::ids::ZERO_UUID;
use ottla_coordinator::group::share::api::{Operation, OperationResult, Start};
use ottla_metadata::acl::{Operation as AclOperation, Resource};
use ottla_metadata::audit::{PartitionOf, Quoted};
use ottla_protocol::messages::alter_share_group_offsets_response::{
    AlterShareGroupOffsetsResponsePartition as Partition, AlterShareGroupOffsetsResponseTopic as Topic,
};
use ottla_protocol::messages::{AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse};
use std::collections::BTreeMap;

typed_api!("AlterShareGroupOffsets", 0..=0, AlterShareGroupOffsetsRequest, handle; Read Group, Read Topic);

/// The memory that a partition takes until it is answered, with the text of an error.
const PARTITION_BYTES: usize = 256;

async fn handle(context: RequestContext, request: AlterShareGroupOffsetsRequest) -> AlterShareGroupOffsetsResponse {
    let response = AlterShareGroupOffsetsResponse::default();
    match alter(&context, &request).await.map_err(share_groups::with_text) {
        Ok(topics) => response.with_responses(topics),
        Err(failure) => response.with_error_code(failure.error.code()).with_error_message(failure.message.map(text)),
    }
}

async fn alter(context: &RequestContext, request: &AlterShareGroupOffsetsRequest) -> Result<Vec<Topic>, ApiError> {
    let node = context.node();
    let group_id = &**request.group_id;
    let mut budget = ResponseBudget::new(context);
    share_groups::admit(context, AclOperation::Read, group_id).map_err(ApiError::bare)?;
    budget.use_up(request.topics.iter().map(|topic| PARTITION_BYTES * topic.partitions.len()).sum());
    budget.admit_group(group_id).await?;
    let image = node.metadata.image_full();
    // If a partition is named twice, the last offset counts.
    let mut rejected = Vec::new();
    let mut taken = Vec::new();
    let mut offsets = BTreeMap::new();
    for asked in &request.topics {
        let topic = image.topic(&asked.topic_name);
        let topic_id = topic.map_or(ZERO_UUID, |topic| topic.id);
        let allowed = context.authorize(AclOperation::Read, Resource::Topic(&asked.topic_name));
        let found = allowed.and(topic.ok_or(KafkaError::UnknownTopicOrPartition));
        let mut response =
            Topic::default().with_topic_name(topic_name(asked.topic_name.to_string())).with_topic_id(topic_id);
        for partition in &asked.partitions {
            let mut result = Partition::default().with_partition_index(partition.partition_index);
            match found
                .and_then(|it| it.partition(partition.partition_index).ok_or(KafkaError::UnknownTopicOrPartition))
            {
                Ok(_) => _ = offsets.insert((topic_id, partition.partition_index), partition.start_offset),
                Err(error) => fail(&mut result, with_default_message(error)),
            }
            response.partitions.push(result);
        }
        if found.is_ok() {
            taken.push(response);
        } else if !response.partitions.is_empty() {
            rejected.push(response);
        }
    }
    let starts = Vec::from_iter(offsets.into_iter().map(|((topic_id, partition), offset)| Start {
        topic_id,
        partition,
        offset,
    }));
    let failures = set(context, group_id, &starts).await?;
    for Topic { topic_id, partitions, .. } in &mut taken {
        for partition in partitions {
            let at =
                starts.binary_search_by_key(&(*topic_id, partition.partition_index), |it| (it.topic_id, it.partition));
            if let Some(failure) = at.ok().and_then(|at| failures[at].clone()) {
                fail(partition, failure);
            }
        }
    }
    rejected.append(&mut taken);
    Ok(rejected)
}

/// Sets the start offsets, and returns the failure of each, if any.
async fn set(context: &RequestContext, group_id: &str, starts: &[Start]) -> Result<Vec<Option<ApiError>>, ApiError> {
    let node = context.node();
    let OperationResult::StateEpoch(epoch) =
        share_groups::ask(node, group_id, Operation::Alter(Start::partitions(starts))).await?
    else {
        return Err(ApiError::bare(KafkaError::UnknownServerError));
    };
    let summaries = Vec::from_iter(starts.iter().map(|it| (it.topic_id, it.partition, PersisterRequest::Summary)));
    let old = share_groups::run(node, group_id, summaries).await;
    let failures = share_groups::initialize(node, group_id, epoch, starts).await;
    context.audit(|entry| {
        let image = node.metadata.image();
        for (at, start) in starts.iter().enumerate().filter(|(at, _)| failures[*at].is_none()) {
            let partition = PartitionOf(image.topic_name(start.topic_id).map_or("", |name| name), start.partition);
            let old = old.get(at).and_then(|summary| summary.as_ref().ok()?.as_ref());
            let (old, new) = (offset_resets::shown(old.map(|summary| summary.start_offset)), start.offset);
            entry.add(format_args!(
                "reset the offset of share group {} in {partition} from {old} to {new}",
                Quoted(group_id)
            ));
        }
    });
    // Leave the group's record of failed partitions unchanged, because their state may have been written despite the
    // error.
    let done: Vec<Start> =
        starts.iter().zip(&failures).filter(|(_, failure)| failure.is_none()).map(|it| *it.0).collect();
    if !done.is_empty() {
        share_groups::ask(node, group_id, Operation::Initialized(Start::partitions(&done))).await?;
    }
    Ok(failures)
}

fn fail(partition: &mut Partition, failure: ApiError) {
    partition.error_code = failure.error.code();
    partition.error_message = failure.message.map(text);
}
