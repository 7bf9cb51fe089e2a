//! An application's topology, as sent by its first member: subtopologies, joined by repartition topics.
//!
//! A group's topology never changes. Kafka accepts no update either.

use ottla_base::errors::{ApiError, KafkaError};
pub use ottla_record::generated::group::{
    CopartitionGroup, StreamsGroupTopologyValue as Topology, StreamsGroupTopologyValueTopicInfo as InternalTopic,
    Subtopology, TopicConfig,
};

/// Kafka has no bound on a topology. This bound and the next keep the work for one heartbeat at milliseconds.
const SUBTOPOLOGIES_MAX: usize = 1_000;
/// The maximum number of entries in a topology. Each mention of a topic, topic setting and copartition group is an
/// entry.
const ENTRIES_MAX: usize = 50_000;

/// The topics that a subtopology's tasks read.
pub(crate) fn inputs(part: &Subtopology) -> impl Iterator<Item = &str> {
    let repartitioned = part.repartition_source_topics.iter().map(|topic| &topic.name);
    part.source_topics.iter().chain(repartitioned).map(String::as_str)
}

/// The topics that the broker creates for a subtopology.
pub(crate) fn internal_topics(part: &Subtopology) -> impl Iterator<Item = &InternalTopic> {
    part.repartition_source_topics.iter().chain(&part.state_changelog_topics)
}

/// Returns every topic name in the topology, including duplicates.
pub fn topic_names(topology: &Topology) -> Vec<&str> {
    let mut names = Vec::new();
    for part in &topology.subtopologies {
        names.extend(part.source_topics.iter().chain(&part.repartition_sink_topics).map(String::as_str));
        names.extend(internal_topics(part).map(|topic| topic.name.as_str()));
    }
    names
}

/// The topics that have to exist for a topology, sorted.
pub(super) fn required_topics(topology: &Topology) -> Vec<&str> {
    let mut names = Vec::new();
    for part in &topology.subtopologies {
        names.extend(inputs(part).chain(part.state_changelog_topics.iter().map(|topic| topic.name.as_str())));
    }
    sorted(names)
}

/// Sorts names, and removes repeats.
pub(super) fn sorted(mut names: Vec<&str>) -> Vec<&str> {
    names.sort_unstable();
    names.dedup();
    names
}

pub(super) fn has_repeats(names: Vec<&str>) -> bool {
    names.len() != sorted(names).len()
}

/// Whether two topologies are equal but for the order of their subtopologies.
pub(super) fn are_equal(one: &Topology, other: &Topology) -> bool {
    (one.epoch, one.subtopologies.len()) == (other.epoch, other.subtopologies.len())
        && one.subtopologies.iter().all(|part| other.subtopologies.contains(part))
}

/// Returns the sorted topic names of a copartition group, or `None` if one of its topic indexes is out of range.
pub(super) fn copartitioned<'a>(part: &'a Subtopology, group: &CopartitionGroup) -> Option<Vec<&'a str>> {
    let mut names = Vec::new();
    for at in &group.source_topics {
        names.push(part.source_topics.get(usize::try_from(*at).ok()?)?.as_str());
    }
    for at in &group.repartition_source_topics {
        names.push(&part.repartition_source_topics.get(usize::try_from(*at).ok()?)?.name);
    }
    Some(sorted(names))
}

/// How many entries a topology has, and how many bytes it takes in memory.
pub(super) fn measure(topology: &Topology) -> (usize, usize) {
    const ENTRY_BYTES: usize = 96;
    let names = topic_names(topology);
    let mut entries = names.len();
    let mut bytes = names.iter().map(|name| name.len()).sum::<usize>();
    for part in &topology.subtopologies {
        bytes += size_of::<Subtopology>() + part.subtopology_id.len();
        for config in internal_topics(part).flat_map(|topic| &topic.topic_configs) {
            entries += 1;
            bytes += config.key.len() + config.value.len();
        }
        for group in &part.copartition_groups {
            entries +=
                1 + group.source_topics.len() + group.source_topic_regex.len() + group.repartition_source_topics.len();
        }
    }
    (entries, bytes + entries * ENTRY_BYTES)
}

/// Rejects a topology that is invalid regardless of which topics exist.
pub(super) fn check(topology: &Topology) -> Result<(), ApiError> {
    let parts = &topology.subtopologies;
    if let Some(topic) = parts.iter().flat_map(|part| &part.state_changelog_topics).find(|it| it.partitions != 0) {
        let InternalTopic { name, partitions, .. } = topic;
        return Err(invalid(format!(
            "Changelog topic {name} must have an undefined partition count, but it is set to {partitions}."
        )));
    }
    if parts.len() > SUBTOPOLOGIES_MAX || measure(topology).0 > ENTRIES_MAX {
        return Err(invalid(format!(
            "A topology may have at most {SUBTOPOLOGIES_MAX} subtopologies, and {ENTRIES_MAX} topics and settings of \
             topics."
        )));
    }
    let is_unsound = |part: &Subtopology| {
        let names = |topics: &[InternalTopic]| has_repeats(topics.iter().map(|it| it.name.as_str()).collect());
        let keys = |topic: &InternalTopic| has_repeats(topic.topic_configs.iter().map(|it| it.key.as_str()).collect());
        names(&part.repartition_source_topics)
            || names(&part.state_changelog_topics)
            || internal_topics(part).any(|topic| topic.partitions < 0 || keys(topic))
            || part.copartition_groups.iter().any(|group| copartitioned(part, group).is_none())
    };
    let ids = parts.iter().map(|part| part.subtopology_id.as_str());
    if topology.epoch < 0 || has_repeats(ids.collect()) || parts.iter().any(is_unsound) {
        // No Streams application sends such a topology, and Kafka fails on it with an unexpected exception.
        return Err(ApiError::bare(KafkaError::UnknownServerError));
    }
    Ok(())
}

pub(super) fn invalid(text: impl Into<String>) -> ApiError {
    ApiError::new(KafkaError::StreamsInvalidTopology, text)
}
