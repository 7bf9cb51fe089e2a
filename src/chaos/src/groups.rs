//! Tracks the committed offsets of groups, so that only commits that make progress get faults.
//!
//! Everything but the committed offsets is kept only for the deprecated methods in `compat`.

use crate::{ENTRIES_MAX, Table};
use ottla_diagnostics::TopicPartition;
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub struct Groups {
    pub(crate) groups: BTreeMap<String, Group>,
    /// The number of partitions in `groups`.
    partitions: usize,
    /// The clients that have found no committed offset, by client id and topic, until they fetch.
    pub(crate) resetting: Table<(String, String), Reset>,
    /// The value of `deliveries` when a client last got records of a topic, by client id and topic.
    pub(crate) delivered: Table<(String, String), u64>,
    pub(crate) deliveries: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Group {
    pub(crate) topics: BTreeMap<String, Topic>,
    /// The value of [`Groups::deliveries`] at the last commit or assignment.
    pub(crate) settled_deliveries: u64,
    /// Whether this node has seen a member read the group's offsets. A new coordinator has not.
    pub(crate) has_started: bool,
    pub(crate) was_evicted: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Topic {
    pub(crate) committed: BTreeMap<i32, Option<i64>>,
    pub(crate) starts_at_earliest: Option<bool>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Reset {
    /// At most two groups. If two share the client id, its requests could be for either.
    pub(crate) groups: Vec<String>,
    /// How many more earliest offsets than others the client has listed. Measuring lag lists both ends, which cancel out.
    pub(crate) earliest_surplus: i64,
    pub(crate) is_last_earliest: bool,
}

impl Groups {
    /// Notes the committed offset that a client has read.
    pub fn on_offset_fetched(&mut self, group: &str, client_id: &str, partition: &TopicPartition, offset: Option<i64>) {
        let known = self.store(group, partition, offset);
        known.has_started = true;
        if offset.is_none() && known.topics.get(&partition.topic).is_some_and(|it| it.starts_at_earliest.is_none()) {
            let reset = self.resetting.entry((client_id.into(), partition.topic.clone()), Reset::default);
            if reset.groups.len() < 2 && reset.groups.iter().all(|it| it != group) {
                reset.groups.push(group.to_owned());
            }
        }
    }

    pub fn on_committed(&mut self, group: &str, partition: &TopicPartition, offset: i64) {
        self.store(group, partition, Some(offset));
    }

    /// Whether committing `offset` would mark further records as processed.
    pub fn advances(&self, group: &str, partition: &TopicPartition, offset: i64) -> bool {
        let committed = || *self.groups.get(group)?.topics.get(&partition.topic)?.committed.get(&partition.index)?;
        offset > committed().unwrap_or(0)
    }

    fn store(&mut self, group: &str, partition: &TopicPartition, offset: Option<i64>) -> &mut Group {
        if self.partitions >= ENTRIES_MAX {
            *self = Groups::default();
        }
        let group = self.groups.entry(group.to_owned()).or_default();
        let topic = group.topics.entry(partition.topic.clone()).or_default();
        self.partitions += usize::from(topic.committed.insert(partition.index, offset).is_none());
        group.settled_deliveries = self.deliveries;
        group
    }
}
