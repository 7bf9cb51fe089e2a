//! OffsetFetch (key 9), versions 1–10.
//!
//! Behaviour
//! - A group without committed offsets is answered with offset −1 and no error, never with "unknown".
//! - Offsets committed for a deleted topic of the same name are not returned, even in a request by name. Kafka returns
//!   them there if the coordinator was down during the deletion.
//! - An undeleted topic has its groups' offsets from the moment at which any broker shows it.
//! - The id of a topic that a test reset has removed is still accepted. Otherwise franz-go would give up its
//!   partitions.
//! - While such a reset waits for members, their ids are not checked. Java's `poll` would throw UNKNOWN_MEMBER_ID.
//! Versions
//! - 1: one group. 2: null topics mean all; group-level error. 5: leader epochs. 7: require_stable. 8: several groups.
//!   9: member id and epoch. 10: topic ids (UNKNOWN_TOPIC_ID).

use super::{RequestContext, ResponseBudget, order, typed_api};
use crate::shards::groups::GroupKind;
use crate::shards::runtime::Reader;
use crate::testing::intercept::{self, Observation};
use kafka_protocol::protocol::StrBytes;
use ottla_base::errors::KafkaError;
use ottla_base::ids::{Uuid, ZERO_UUID};
use ottla_coordinator::group::api::{self, FetchedOffset, FetchedTopic, GroupRequest, GroupResponse, INVALID_OFFSET};
use ottla_metadata::acl::{Operation, Resource};
use ottla_protocol::messages::offset_fetch_request::{OffsetFetchRequest, OffsetFetchRequestGroup};
use ottla_protocol::messages::offset_fetch_response::{
    OffsetFetchResponse, OffsetFetchResponseGroup, OffsetFetchResponsePartition, OffsetFetchResponsePartitions,
    OffsetFetchResponseTopic, OffsetFetchResponseTopics,
};
use std::collections::BTreeMap;
use std::sync::OnceLock;

typed_api!(#[frequent] "OffsetFetch", 1..=10, OffsetFetchRequest, handle; Describe Group, Describe Topic);

async fn handle(context: RequestContext, request: OffsetFetchRequest) -> OffsetFetchResponse {
    let version = context.version();
    let mut response = OffsetFetchResponse::default();
    let mut reader = context.node().groups.reader();
    if version >= 8 {
        let mut budget = ResponseBudget::new(&context);
        let former_names = OnceLock::new();
        let is_only_group = request.groups.len() == 1;
        for group in &request.groups {
            if !budget.is_left().await {
                response.groups.push(
                    OffsetFetchResponseGroup::default()
                        .with_group_id(group.group_id.clone())
                        .with_error_code(KafkaError::InvalidRequest.code()),
                );
                continue;
            }
            let fetched =
                fetch_group(&context, &mut reader, group, request.require_stable, is_only_group, &former_names).await;
            for topic in &fetched.topics {
                let texts: usize = topic.partitions.iter().filter_map(|p| p.metadata.as_ref()).map(|m| m.len()).sum();
                budget.use_up(128 + topic.name.len() + 128 * topic.partitions.len() + texts);
            }
            response.groups.push(fetched);
        }
        return response;
    }
    let topics = request
        .topics
        .map(|topics| topics.into_iter().map(|t| topic_of_name(&context, &t.name, t.partition_indexes)).collect());
    let asked = api::OffsetFetchRequest {
        group_id: request.group_id.to_string(),
        member_id: None,
        member_epoch: -1,
        topics: topics.clone(),
    };
    let mut fetched = fetch(&context, &mut reader, asked, request.require_stable, true).await;
    if fetched.error != KafkaError::None && version < 2 {
        // Version 1 has no error for the group: every partition carries it.
        fetched.topics = topics.into_iter().flatten().map(|topic| failed(topic, fetched.error)).collect();
    } else {
        response.error_code = fetched.error.code();
    }
    let partition = |fetched: FetchedOffset| {
        OffsetFetchResponsePartition::default()
            .with_partition_index(fetched.partition)
            .with_committed_offset(fetched.offset)
            .with_committed_leader_epoch(if version >= 5 { fetched.leader_epoch } else { -1 })
            .with_metadata(Some(StrBytes::from_string(fetched.metadata)))
            .with_error_code(fetched.error.code())
    };
    for topic in fetched.topics {
        let partitions = topic.partitions.into_iter().map(partition).collect();
        response.topics.push(
            OffsetFetchResponseTopic::default()
                .with_name(StrBytes::from_string(topic.name).into())
                .with_partitions(partitions),
        );
    }
    response
}

/// Returns the result for a topic whose partitions all fail with `error`.
fn failed(topic: api::OffsetFetchTopic, error: KafkaError) -> FetchedTopic {
    let none = |partition| FetchedOffset {
        partition,
        offset: INVALID_OFFSET,
        leader_epoch: -1,
        metadata: String::new(),
        error,
    };
    FetchedTopic {
        name: topic.name,
        topic_id: topic.topic_id,
        partitions: topic.partitions.into_iter().map(none).collect(),
    }
}

/// Resolves a topic name to its id in the latest metadata, which may not be published yet.
fn topic_of_name(context: &RequestContext, name: &str, partitions: Vec<i32>) -> api::OffsetFetchTopic {
    let topic_id = context.node().metadata.latest().topic_id(name).unwrap_or_default();
    api::OffsetFetchTopic { name: name.to_owned(), topic_id, partitions }
}

/// Resolves unknown names again in current metadata. The client may know of an undelete that this broker has not
/// applied yet, and would reset its position if it got no offset.
async fn resolve_undeleted(context: &RequestContext, topics: &mut [api::OffsetFetchTopic]) {
    let node = context.node();
    let may_be_undeleted = node.metadata.image().kept_topics().next().is_some();
    if may_be_undeleted {
        node.controller.apply_briefly(None).await;
    }
    let image = node.metadata.latest();
    for topic in topics.iter_mut().filter(|topic| topic.topic_id == ZERO_UUID) {
        topic.topic_id = image.topic_id(&topic.name).unwrap_or_default();
    }
}

/// Drops the offsets of deleted topics whose names were reused, and merges the entries that have the same name.
fn drop_earlier_topics(context: &RequestContext, fetched: Vec<FetchedTopic>) -> Vec<FetchedTopic> {
    let image = context.node().metadata.latest();
    let mut topics: Vec<FetchedTopic> = Vec::with_capacity(fetched.len());
    for topic in fetched {
        let is_earlier =
            topic.topic_id != ZERO_UUID && image.topic_id(&topic.name).is_some_and(|id| id != topic.topic_id);
        match topics.last_mut() {
            _ if is_earlier => {}
            Some(last) if last.name == topic.name => last.partitions.extend(topic.partitions),
            _ => topics.push(topic),
        }
    }
    topics
}

async fn fetch(
    context: &RequestContext,
    reader: &mut Reader<'_, GroupKind>,
    mut asked: api::OffsetFetchRequest,
    require_stable: bool,
    is_only_group: bool,
) -> api::OffsetFetchResponse {
    let groups = &context.node().groups;
    let group_id = asked.group_id.clone();
    let is_for_all = asked.topics.is_none();
    if let Err(error) = context.authorize(Operation::Describe, Resource::Group(&group_id)) {
        return api::OffsetFetchResponse { group_id, error, topics: Vec::new() };
    }
    let authorize = |name: &str| context.authorize(Operation::Describe, Resource::Topic(name));
    let denied = asked
        .topics
        .as_mut()
        .map(|topics| super::take_denied(topics, |topic| authorize(&topic.name)))
        .unwrap_or_default();
    let topics = asked.topics.as_deref_mut().unwrap_or_default();
    if topics.iter().any(|topic| topic.topic_id == ZERO_UUID) {
        Box::pin(resolve_undeleted(context, topics)).await;
    }
    let result = if require_stable {
        match groups.request(&group_id, GroupRequest::OffsetFetchStable(asked)).await {
            Ok(GroupResponse::OffsetFetch(fetched)) => Ok(fetched),
            Ok(_) => Err(KafkaError::UnknownServerError),
            Err(error) => Err(error),
        }
    } else {
        reader.offset_fetch(asked).await
    };
    let mut fetched = result.unwrap_or_else(|error| api::OffsetFetchResponse { group_id, error, topics: Vec::new() });
    if is_for_all {
        fetched.topics = drop_earlier_topics(context, fetched.topics);
        fetched.topics.retain(|topic| authorize(&topic.name).is_ok());
        order::offsets(&mut fetched.topics);
    } else if is_only_group {
        intercept::observe(context, || Observation::GotCommittedOffsets(&fetched));
    }
    for (topic, error) in denied.into_iter().filter(|_| fetched.error.is_none()) {
        fetched.topics.push(failed(topic, error));
    }
    fetched
}

async fn fetch_group(
    context: &RequestContext,
    reader: &mut Reader<'_, GroupKind>,
    group: &OffsetFetchRequestGroup,
    require_stable: bool,
    is_only_group: bool,
    former_names: &OnceLock<BTreeMap<Uuid, String>>,
) -> OffsetFetchResponseGroup {
    let version = context.version();
    let image = context.node().metadata.image();
    let mut unknown = Vec::new();
    let topics = group.topics.as_ref().map(|topics| {
        topics
            .iter()
            .filter_map(|t| {
                let partitions = t.partition_indexes.clone();
                if version < 10 {
                    return Some(topic_of_name(context, &t.name, partitions));
                }
                let former_name = || former_names.get_or_init(|| image.former_topic_names()).get(&t.topic_id).cloned();
                match image.topic_by_id(t.topic_id).map(|found| found.name.to_string()).or_else(former_name) {
                    Some(name) => Some(api::OffsetFetchTopic { name, topic_id: t.topic_id, partitions }),
                    None => {
                        unknown.push(api::OffsetFetchTopic { name: String::new(), topic_id: t.topic_id, partitions });
                        None
                    }
                }
            })
            .collect()
    });
    let checks_member = version >= 9 && context.fetch_pause().is_none();
    let asked = api::OffsetFetchRequest {
        group_id: group.group_id.to_string(),
        member_id: group.member_id.as_ref().filter(|_| checks_member).map(|id| id.to_string()),
        member_epoch: if checks_member { group.member_epoch } else { -1 },
        topics,
    };
    let fetched = fetch(context, reader, asked, require_stable, is_only_group).await;
    let mut out =
        OffsetFetchResponseGroup::default().with_group_id(group.group_id.clone()).with_error_code(fetched.error.code());
    if fetched.error != KafkaError::None {
        return out;
    }
    for topic in fetched.topics {
        // When all topics were asked for, the coordinator knows names only.
        let asked_id = group.topics.is_some().then_some(topic.topic_id);
        let id = if version >= 10 { asked_id.or_else(|| image.topic_id(&topic.name)) } else { None };
        if version >= 10 && id.is_none() {
            continue;
        }
        let name = if version < 10 { StrBytes::from_string(topic.name) } else { StrBytes::default() };
        out.topics.push(
            OffsetFetchResponseTopics::default()
                .with_name(name.into())
                .with_topic_id(id.unwrap_or_default())
                .with_partitions(topic.partitions.into_iter().map(partition).collect()),
        );
    }
    for topic in unknown {
        let FetchedTopic { topic_id, partitions, .. } = failed(topic, KafkaError::UnknownTopicId);
        let partitions = partitions.into_iter().map(partition).collect();
        out.topics.push(OffsetFetchResponseTopics::default().with_topic_id(topic_id).with_partitions(partitions));
    }
    out
}

fn partition(fetched: FetchedOffset) -> OffsetFetchResponsePartitions {
    OffsetFetchResponsePartitions::default()
        .with_partition_index(fetched.partition)
        .with_committed_offset(fetched.offset)
        .with_committed_leader_epoch(fetched.leader_epoch)
        .with_metadata(Some(StrBytes::from_string(fetched.metadata)))
        .with_error_code(fetched.error.code())
}
