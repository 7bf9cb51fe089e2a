//! Resolves a topology against the cluster's topics: how many tasks it has, and which topics are missing
//! (`InternalTopicManager`).
//!
//! Pure. Where a result or a text depends on the order of a hash map in Kafka, that order is kept.

use super::api::{Status, StatusCode};
use super::topology::{
    InternalTopic, Subtopology, Topology, copartitioned, inputs, internal_topics, invalid, required_topics, sorted,
};
use ottla_base::errors::ApiError;
use ottla_metadata::requests::CreatableTopic;
use std::collections::BTreeMap;

/// The maximum number of input partitions over all subtopologies, which also limits the number of tasks. Kafka has no
/// bound.
pub(super) const INPUT_PARTITIONS_MAX: usize = 100_000;

/// A topology with the numbers of partitions and tasks that follow from the cluster's topics.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ConfiguredTopology {
    /// The subtopologies, sorted by id; empty unless the topology is ready.
    pub subtopologies: Vec<ConfiguredSubtopology>,
    /// Why the topology is not ready, if it is not.
    pub fault: Option<Status>,
    /// The number of partitions of each internal topic, sorted by name.
    counts: Vec<(String, i32)>,
}

/// A subtopology as an assignor sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfiguredSubtopology {
    pub id: String,
    pub tasks: i32,
    /// Whether the subtopology has a changelog, so its tasks may have standbys.
    pub is_stateful: bool,
}

enum Fault {
    /// The topology does not fit the topics as they are, but may fit later.
    Status(StatusCode, String),
    Error(ApiError),
}

/// Gives the number of partitions of a topic, if it exists.
pub(super) type PartitionCount<'a> = &'a dyn Fn(&str) -> Option<i32>;

impl ConfiguredTopology {
    pub(crate) fn new(
        topology: &Topology,
        partition_count: PartitionCount<'_>,
    ) -> Result<ConfiguredTopology, ApiError> {
        let mut parts: Vec<&Subtopology> = topology.subtopologies.iter().collect();
        ottla_java::hash_order(&mut parts, |part| ottla_java::string_hash(&part.subtopology_id));
        let mut counter = Counter { parts, partition_count, decided: BTreeMap::new() };
        let mut configured = ConfiguredTopology::default();
        match counter.configure(topology, &mut configured) {
            Ok(()) => {}
            Err(Fault::Status(code, detail)) => configured.fault = Some(Status { code, detail }),
            Err(Fault::Error(error)) => return Err(error),
        }
        Ok(configured)
    }

    pub(crate) fn tasks_of(&self, subtopology: &str) -> Option<i32> {
        let at = self.subtopologies.binary_search_by(|part| part.id.as_str().cmp(subtopology));
        Some(self.subtopologies[at.ok()?].tasks)
    }

    pub fn partitions_of(&self, topic: &InternalTopic) -> i32 {
        self.counts.binary_search_by(|(name, _)| name.cmp(&topic.name)).map_or(0, |at| self.counts[at].1)
    }

    /// The internal topics that are to be made.
    pub(crate) fn missing(&self, topology: &Topology, partition_count: PartitionCount<'_>) -> Vec<CreatableTopic> {
        if self.fault.as_ref().is_none_or(|fault| fault.code != StatusCode::MissingInternalTopics) {
            return Vec::new();
        }
        let creatable = |topic: &InternalTopic| {
            let replicas = if topic.replication_factor == 0 { -1 } else { topic.replication_factor };
            let configs = topic.topic_configs.iter().map(|config| (config.key.clone(), Some(config.value.clone())));
            CreatableTopic {
                configs: configs.collect(),
                ..CreatableTopic::new(&topic.name, self.partitions_of(topic), replicas)
            }
        };
        all_internal(topology)
            .into_iter()
            .filter(|topic| partition_count(&topic.name).is_none())
            .map(creatable)
            .collect()
    }
}

/// Each internal topic once, in the order of Kafka's map of them.
fn all_internal(topology: &Topology) -> Vec<&InternalTopic> {
    let mut places = BTreeMap::<&str, i32>::new();
    let mut all: Vec<&InternalTopic> = topology.subtopologies.iter().flat_map(internal_topics).collect();
    all.retain(|topic| places.insert(&topic.name, 0).is_none());
    ottla_java::hash_order(&mut all, |topic| ottla_java::string_hash(&topic.name));
    all
}

struct Counter<'a> {
    parts: Vec<&'a Subtopology>,
    partition_count: PartitionCount<'a>,
    /// The partitions that internal topics are to have.
    decided: BTreeMap<&'a str, i32>,
}

impl<'a> Counter<'a> {
    fn configure(&mut self, topology: &'a Topology, configured: &mut ConfiguredTopology) -> Result<(), Fault> {
        let sources = self.parts.iter().flat_map(|part| &part.source_topics).map(String::as_str);
        let missing = sorted(sources.filter(|name| (self.partition_count)(name).is_none()).collect());
        if !missing.is_empty() {
            let text = format!("Source topics {} are missing.", summary(&missing));
            return Err(Fault::Status(StatusCode::MissingSourceTopics, text));
        }
        self.count_repartition_topics()?;
        self.copartition()?;
        self.count_changelogs()?;
        let internal = all_internal(topology);
        for topic in internal.iter().filter(|topic| topic.partitions != 0) {
            self.decided.insert(&topic.name, topic.partitions);
        }
        configured.counts = self.decided.iter().map(|(name, count)| ((*name).to_owned(), *count)).collect();
        self.check_existing(topology, &internal)?;
        configured.subtopologies = self.sizes()?;
        Ok(())
    }

    fn count(&self, topic: &str) -> i32 {
        (self.partition_count)(topic).or_else(|| self.decided.get(topic).copied()).unwrap_or(0)
    }

    /// Decides the partition count of each repartition topic. Unless the application has set it, it is the largest
    /// partition count among the inputs of the subtopology that writes the topic.
    fn count_repartition_topics(&mut self) -> Result<(), Fault> {
        let read = || self.parts.iter().flat_map(|part| &part.repartition_source_topics);
        for topic in read().filter(|topic| topic.partitions != 0) {
            self.decided.insert(&topic.name, topic.partitions);
        }
        let mut open = self.parts.clone();
        while !open.is_empty() {
            let known = self.decided.len();
            open.retain(|part| {
                let repartitioned = part.repartition_source_topics.iter().filter_map(|it| self.decided.get(&*it.name));
                let sources = part.source_topics.iter().filter_map(|name| (self.partition_count)(name));
                let Some(widest) = repartitioned.copied().chain(sources).max() else {
                    return part.repartition_sink_topics.iter().any(|sink| !self.decided.contains_key(sink.as_str()));
                };
                for sink in &part.repartition_sink_topics {
                    self.decided.entry(sink).or_insert(widest);
                }
                false
            });
            if !open.is_empty() && self.decided.len() == known {
                return Err(Fault::Error(invalid(
                    "Failed to compute number of partitions for all repartition topics. There may be loops in the \
                     topology that cannot be resolved.",
                )));
            }
        }
        if read().any(|topic| !self.decided.contains_key(topic.name.as_str())) {
            return Err(Fault::Error(invalid(
                "Failed to compute number of partitions for all repartition topics, because a repartition source \
                 topic is never used as a sink topic.",
            )));
        }
        Ok(())
    }

    /// Gives each repartition topic the partition count of the topics that it is copartitioned with.
    fn copartition(&mut self) -> Result<(), Fault> {
        let read = || self.parts.iter().flat_map(|part| &part.repartition_source_topics);
        let repartitioned = sorted(read().map(|topic| topic.name.as_str()).collect());
        let fixed = sorted(read().filter(|topic| topic.partitions != 0).map(|topic| topic.name.as_str()).collect());
        // Kafka requires all repartition topics with an explicit partition count to have the same count, even those
        // that are not copartitioned.
        let common = self.common_count(&fixed);
        for part in self.parts.clone() {
            for group in part.copartition_groups.iter().filter_map(|group| copartitioned(part, group)) {
                let (internal, external): (Vec<&str>, Vec<&str>) =
                    group.iter().partition(|name| repartitioned.binary_search(name).is_ok());
                let count = match () {
                    () if group.is_empty() => continue,
                    () if !external.is_empty() => {
                        self.common_count(&external).ok_or_else(|| self.unequal(&external))?
                    }
                    () if !fixed.is_empty() => common.ok_or_else(|| self.unequal(&internal))?,
                    () => internal.iter().map(|name| self.count(name)).max().unwrap_or(0),
                };
                for name in internal {
                    let own = self.count(name);
                    if own != count && fixed.binary_search(&name).is_ok() {
                        return Err(wrongly_partitioned(format!(
                            "Number of partitions [{own}] of repartition topic [{name}] doesn't match number of \
                             partitions [{count}] of the source topic."
                        )));
                    }
                    self.decided.insert(name, count);
                }
            }
        }
        Ok(())
    }

    fn common_count(&self, topics: &[&str]) -> Option<i32> {
        let count = self.count(topics.first()?);
        topics.iter().all(|name| self.count(name) == count).then_some(count)
    }

    fn unequal(&self, topics: &[&str]) -> Fault {
        let counts: Vec<String> = topics.iter().map(|name| format!("{name}={}", self.count(name))).collect();
        let counts = counts.join(", ");
        wrongly_partitioned(format!("Following topics do not have the same number of partitions: [{{{counts}}}]"))
    }

    fn tasks_of(&self, part: &Subtopology) -> Result<i32, Fault> {
        let none = || Fault::Error(invalid(format!("No source topics found for subtopology {}", part.subtopology_id)));
        inputs(part).map(|name| self.count(name)).max().ok_or_else(none)
    }

    /// A changelog gets one partition for each task.
    fn count_changelogs(&mut self) -> Result<(), Fault> {
        for part in self.parts.clone() {
            let tasks = self.tasks_of(part)?;
            for topic in &part.state_changelog_topics {
                self.decided.insert(&topic.name, tasks);
            }
        }
        Ok(())
    }

    fn check_existing(&self, topology: &Topology, internal: &[&InternalTopic]) -> Result<(), Fault> {
        let mut required = required_topics(topology);
        ottla_java::hash_order(&mut required, |name| ottla_java::string_hash(name));
        let names: Vec<&str> = internal.iter().map(|topic| topic.name.as_str()).collect();
        let known = sorted(names.clone());
        for name in required.into_iter().filter(|name| known.binary_search(name).is_ok()) {
            if let (Some(found), Some(&expected)) = ((self.partition_count)(name), self.decided.get(name))
                && found != expected
            {
                return Err(wrongly_partitioned(format!(
                    "Existing topic {name} has different number of partitions: expected {expected}, found {found}"
                )));
            }
        }
        let missing: Vec<&str> = names.into_iter().filter(|name| (self.partition_count)(name).is_none()).collect();
        if missing.is_empty() {
            return Ok(());
        }
        Err(Fault::Status(
            StatusCode::MissingInternalTopics,
            format!("Internal topics are missing: {}", summary(&missing)),
        ))
    }

    fn sizes(&self) -> Result<Vec<ConfiguredSubtopology>, Fault> {
        let read = self.parts.iter().flat_map(|part| inputs(part)).map(|name| self.count(name).unsigned_abs() as usize);
        if read.sum::<usize>() > INPUT_PARTITIONS_MAX {
            return Err(Fault::Error(invalid(format!(
                "A topology may read at most {INPUT_PARTITIONS_MAX} partitions."
            ))));
        }
        let mut sizes: Vec<ConfiguredSubtopology> = Vec::new();
        for part in &self.parts {
            let id = part.subtopology_id.clone();
            let is_stateful = !part.state_changelog_topics.is_empty();
            let at = sizes.partition_point(|other| other.id < id);
            sizes.insert(at, ConfiguredSubtopology { id, tasks: self.tasks_of(part)?, is_stateful });
        }
        Ok(sizes)
    }
}

fn wrongly_partitioned(text: String) -> Fault {
    Fault::Status(StatusCode::IncorrectlyPartitionedTopics, text)
}

fn summary(names: &[&str]) -> String {
    match names.split_at_checked(3) {
        Some((shown, more @ [_, ..])) => format!("{} and {} additional topics", shown.join(", "), more.len()),
        _ => names.join(", "),
    }
}
