//! OffsetDelete (key 47), version 0 (KIP-496).
//!
//! Behaviour
//! - Partitions that do not exist are UNKNOWN_TOPIC_OR_PARTITION, each; the rest goes to the group's coordinator.
//! - GROUP_SUBSCRIBED_TO_TOPIC for a topic that a member reads; NON_EMPTY_GROUP for a group with members that are no consumers.

use super::offset_resets::{OldOffsets, shown};
use super::{RequestContext, topic_name, typed_api};
use ottla_base::errors::KafkaError;
use ottla_coordinator::group::api::{GroupRequest, GroupResponse, INVALID_OFFSET, OffsetDeleteRequest as Deletion};
use ottla_metadata::acl::{Operation, Resource};
use ottla_metadata::audit::{PartitionOf, Quoted};
use ottla_protocol::messages::offset_delete_response::{OffsetDeleteResponsePartition, OffsetDeleteResponseTopic};
use ottla_protocol::messages::{OffsetDeleteRequest, OffsetDeleteResponse};

typed_api!("OffsetDelete", 0..=0, OffsetDeleteRequest, handle; Delete Group, Read Topic);

async fn handle(context: RequestContext, request: OffsetDeleteRequest) -> OffsetDeleteResponse {
    let group_id = request.group_id.to_string();
    let mut response = OffsetDeleteResponse::default();
    if let Err(error) = context.authorize(Operation::Delete, Resource::Group(&group_id)) {
        return response.with_error_code(error.code());
    }
    let mut known = Vec::new();
    {
        let image = context.node().metadata.image();
        for topic in &request.topics {
            let registered = image.topic(&topic.name);
            let exists = |index: &i32| registered.is_some_and(|t| t.partition(*index).is_some());
            let asked = topic.partitions.iter().map(|p| p.partition_index);
            if let Err(error) = context.authorize(Operation::Read, Resource::Topic(&topic.name)) {
                add(&mut response, &topic.name, asked.map(|index| (index, error)));
                continue;
            }
            let (here, missing): (Vec<i32>, Vec<i32>) = asked.partition(exists);
            add(&mut response, &topic.name, missing.iter().map(|p| (*p, KafkaError::UnknownTopicOrPartition)));
            if !here.is_empty() {
                known.push((topic.name.to_string(), here));
            }
        }
    }
    let mut partitions = Vec::new();
    for (topic, indexes) in &known {
        partitions.extend(indexes.iter().map(|index| (topic.as_str(), *index)));
    }
    let old = OldOffsets::read(&context, &group_id, partitions).await;
    let deletion = GroupRequest::OffsetDelete(Deletion { group_id: group_id.clone(), topics: known });
    let failed = match context.node().groups.request(&group_id, deletion).await {
        Ok(GroupResponse::OffsetDelete(done)) if done.error == KafkaError::None => {
            log(&context, &group_id, &old, &done.topics);
            for (topic, partitions) in &done.topics {
                add(&mut response, topic, partitions.iter().copied());
            }
            return response;
        }
        Ok(GroupResponse::OffsetDelete(done)) => done.error,
        Ok(_) => KafkaError::UnknownServerError,
        Err(error) => error,
    };
    // As `OffsetDeleteResponse.Builder.merge`: a top-level error replaces everything else.
    OffsetDeleteResponse::default().with_error_code(failed.code())
}

fn log(context: &RequestContext, group: &str, old: &OldOffsets, results: &[(String, Vec<(i32, KafkaError)>)]) {
    context.audit(|entry| {
        let group = Quoted(group).to_string();
        for (topic, partitions) in results {
            for (index, error) in partitions {
                let old = old.get(topic, *index);
                if error.is_none() && old != Some(INVALID_OFFSET) {
                    let (partition, old) = (PartitionOf(topic, *index), shown(old));
                    entry.add(format_args!("deleted the offset of group {group} in {partition}, which was {old}"));
                }
            }
        }
    });
}

fn add(response: &mut OffsetDeleteResponse, topic: &str, results: impl Iterator<Item = (i32, KafkaError)>) {
    let mut results = results.peekable();
    if results.peek().is_none() {
        return;
    }
    let at = response.topics.iter().position(|t| t.name.as_str() == topic).unwrap_or_else(|| {
        response.topics.push(OffsetDeleteResponseTopic::default().with_name(topic_name(topic)));
        response.topics.len() - 1
    });
    for (index, error) in results {
        let out = OffsetDeleteResponsePartition::default().with_partition_index(index).with_error_code(error.code());
        response.topics[at].partitions.push(out);
    }
}
