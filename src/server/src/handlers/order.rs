//! The order of the lists that Kafka does not sort. Sorted lists would hide the mistake of a client that relies on them.
//!
//! The order is fixed, so that a test stays deterministic. It is Kafka's where that is simple to compute, because a
//! test that passes on Kafka by luck should pass here too.

use ottla_base::errors::KafkaError;
use ottla_coordinator::group::api::FetchedTopic;
use ottla_java::{hash_order, hash_order_sized, string_hash, timeline_order};
use ottla_metadata::QuotaEntity;
use ottla_protocol::messages::MetadataRequest;
use ottla_protocol::messages::metadata_response::MetadataResponseTopic;

/// A Scala set of up to this many items keeps their order.
const ORDERED_SET_MAX: usize = 4;

pub(super) fn metadata(request: &MetadataRequest, topics: &mut [MetadataResponseTopic]) {
    let name = |topic: &MetadataResponseTopic| string_hash(topic.name.as_ref().map_or("", |name| name.as_str()));
    match request.topics.as_deref().unwrap_or_default() {
        [] => hash_order(topics, name),
        asked if asked.len() > ORDERED_SET_MAX => timeline_order(topics, name),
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

/// Orders all offsets of a group. Named partitions keep the order of the request instead.
pub(super) fn offsets(topics: &mut [FetchedTopic]) {
    timeline_order(topics, |topic| string_hash(&topic.name));
    topics.iter_mut().for_each(|topic| timeline_order(&mut topic.partitions, |it| it.partition));
}

/// Orders named items where Kafka's exact order is too complex to imitate. It also separates names that differ by a digit.
pub(super) fn scatter<T>(items: &mut [T], name: impl Fn(&T) -> &str) {
    timeline_order(items, |item| string_hash(name(item)));
}

/// Kafka copies the matches of a filter into a map of their size.
pub(super) fn quotas<'a, T>(
    is_filtered: bool,
    entries: impl Iterator<Item = (&'a QuotaEntity, T)>,
) -> impl Iterator<Item = (&'a QuotaEntity, T)> {
    let hash = |entity: &QuotaEntity| {
        let parts = entity.iter().map(|(kind, name)| string_hash(kind) ^ name.as_deref().map_or(0, string_hash));
        parts.fold(31, i32::wrapping_add)
    };
    let mut entries = Vec::from_iter(entries.map(|entry| (hash(entry.0), entry)));
    hash_order(&mut entries, |(hash, _)| *hash);
    if is_filtered {
        let capacity = entries.len() * 4 / 3 + 1;
        hash_order_sized(&mut entries, capacity, |(hash, _)| *hash);
    }
    entries.into_iter().map(|(_, entry)| entry)
}

/// Orders the configuration resources of one type.
pub(super) fn config_resources(names: &mut [&str]) {
    hash_order(names, |name| string_hash(name));
}
