//! Under `--strict`, takes the order out of lists that Ottla sorts and Kafka does not.
//!
//! The order is fixed, so that a test stays deterministic. It is Kafka's where that is simple to compute, because a
//! test that passes on Kafka by luck should pass here too.

use ottla_base::errors::KafkaError;
use ottla_java::{hash_order, hash_order_sized, string_hash};
use ottla_metadata::MetadataImage;
use ottla_protocol::messages::describe_client_quotas_response::EntryData;
use ottla_protocol::messages::metadata_response::MetadataResponseTopic;
use ottla_protocol::messages::{
    DescribeAclsResponse, DescribeClientQuotasResponse, DescribeLogDirsResponse, ListConfigResourcesResponse,
    MetadataRequest, MetadataResponse, OffsetFetchRequest, OffsetFetchResponse,
};

/// A Scala set of up to this many items keeps their order.
const ORDERED_SET_MAX: usize = 4;

pub(super) fn metadata(request: &MetadataRequest, response: &mut MetadataResponse) {
    let topics = &mut response.topics;
    let name = |topic: &MetadataResponseTopic| string_hash(topic.name.as_ref().map_or("", |name| name.as_str()));
    match request.topics.as_deref().unwrap_or_default() {
        [] => hash_order(topics, name),
        asked if asked.len() > ORDERED_SET_MAX => scatter(topics, name),
        asked => topics.sort_by_key(|topic| {
            asked
                .iter()
                .position(|it| if it.topic_id.is_nil() { it.name == topic.name } else { it.topic_id == topic.topic_id })
        }),
    }
    // Unknown ids come first, and then the topics that exist, are missing and are denied.
    topics.sort_by_key(|topic| match KafkaError::from_code(topic.error_code) {
        Some(KafkaError::UnknownTopicId) => 0,
        Some(KafkaError::None) => 1,
        Some(KafkaError::TopicAuthorizationFailed) => 3,
        _ => 2,
    });
}

/// Named partitions keep the order of the request.
pub(super) fn offsets(image: &MetadataImage, request: &OffsetFetchRequest, response: &mut OffsetFetchResponse) {
    if request.topics.is_none() {
        scatter(&mut response.topics, |topic| string_hash(&topic.name));
        response.topics.iter_mut().for_each(|topic| scatter(&mut topic.partitions, |it| it.partition_index));
    }
    for (_, group) in request.groups.iter().zip(&mut response.groups).filter(|(asked, _)| asked.topics.is_none()) {
        // From version 10 on, the response has only the topics' ids.
        scatter(&mut group.topics, |topic| {
            string_hash(image.topic_name(topic.topic_id).map_or(&topic.name, |name| name))
        });
        group.topics.iter_mut().for_each(|topic| scatter(&mut topic.partitions, |it| it.partition_index));
    }
}

pub(super) fn log_dirs(response: &mut DescribeLogDirsResponse) {
    response.results.iter_mut().for_each(|directory| scatter(&mut directory.topics, |topic| string_hash(&topic.name)));
}

pub(super) fn acls(response: &mut DescribeAclsResponse) {
    scatter(&mut response.resources, |resource| string_hash(&resource.resource_name));
}

/// Kafka copies the matches of a filter into a map of their size.
pub(super) fn quotas(is_filtered: bool, response: &mut DescribeClientQuotasResponse) {
    let hash = |entry: &EntryData| {
        let parts = entry
            .entity
            .iter()
            .map(|it| string_hash(&it.entity_type) ^ it.entity_name.as_deref().map_or(0, string_hash));
        parts.fold(31, i32::wrapping_add)
    };
    let Some(entries) = &mut response.entries else { return };
    hash_order(entries, hash);
    if is_filtered {
        let capacity = entries.len() * 4 / 3 + 1;
        hash_order_sized(entries, capacity, hash);
    }
}

/// The types keep their order.
pub(super) fn config_resources(response: &mut ListConfigResourcesResponse) {
    for alike in response.config_resources.chunk_by_mut(|a, b| a.resource_type == b.resource_type) {
        hash_order(alike, |resource| string_hash(&resource.resource_name));
    }
}

/// Orders items as Kafka's `TimelineHashMap` does, except within a slot. It also separates names that differ by a digit.
fn scatter<T>(items: &mut [T], hash: impl Fn(&T) -> i32) {
    const GOLDEN_RATIO: u64 = 0x9e37_79b9_7f4a_7c15;
    items.sort_by_cached_key(|item| i64::from(hash(item)).cast_unsigned().wrapping_mul(GOLDEN_RATIO));
}
