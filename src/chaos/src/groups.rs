//! Tracks the committed offsets of groups, so that only commits that make progress get faults.
//!
//! The deprecated methods guess a group's reset policy from the requests at one node. The broker uses `evictions` instead.

use crate::{ENTRIES_MAX, Table};
use ottla_diagnostics::TopicPartition;
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub struct Groups {
    groups: BTreeMap<String, Group>,
    /// The number of partitions in `groups`.
    partitions: usize,
    /// The clients that have found no committed offset, by client id and topic, until they fetch.
    resetting: Table<(String, String), Reset>,
    /// The value of `deliveries` when a client last got records of a topic, by client id and topic.
    delivered: Table<(String, String), u64>,
    deliveries: u64,
}

#[derive(Debug, Default)]
struct Group {
    topics: BTreeMap<String, Topic>,
    /// The value of [`Groups::deliveries`] at the last commit or assignment.
    settled_deliveries: u64,
    /// Whether this node has seen a member read the group's offsets. A new coordinator has not.
    has_started: bool,
    was_evicted: bool,
}

#[derive(Debug, Default)]
struct Topic {
    committed: BTreeMap<i32, Option<i64>>,
    starts_at_earliest: Option<bool>,
}

#[derive(Clone, Debug, Default)]
struct Reset {
    /// At most two groups. If two share the client id, its requests could be for either.
    groups: Vec<String>,
    /// How many more earliest offsets than others the client has listed. Measuring lag lists both ends, which cancel out.
    earliest_surplus: i64,
    is_last_earliest: bool,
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

    /// Notes one partition of a ListOffsets request.
    #[deprecated(note = "the broker decides on evictions from the `History` of all nodes")]
    pub fn on_offset_listed(&mut self, client_id: &str, topic: &str, is_earliest: bool) {
        if let Some(reset) = self.resetting.get_mut(&(client_id.into(), topic.into())) {
            reset.earliest_surplus += if is_earliest { 1 } else { -1 };
            reset.is_last_earliest = is_earliest;
        }
    }

    #[deprecated(note = "the broker decides on evictions from the `History` of all nodes")]
    pub fn on_fetched(&mut self, client_id: &str, topic: &str, has_records: bool) {
        let key = (client_id.to_owned(), topic.to_owned());
        if self.resetting.get(&key).is_some_and(|reset| reset.earliest_surplus != 0)
            && let Some(reset) = self.resetting.remove(&key)
        {
            let is_earliest = reset.earliest_surplus > 0 && reset.is_last_earliest && reset.groups.len() == 1;
            for group in &reset.groups {
                if let Some(topic) = self.groups.get_mut(group).and_then(|group| group.topics.get_mut(topic)) {
                    topic.starts_at_earliest = Some(is_earliest);
                }
            }
        }
        if has_records {
            self.deliveries += 1;
            self.delivered.insert(key, self.deliveries);
        }
    }

    pub fn on_committed(&mut self, group: &str, partition: &TopicPartition, offset: i64) {
        self.store(group, partition, Some(offset));
    }

    #[deprecated(note = "the broker decides on evictions from the `History` of all nodes")]
    pub fn on_evicted(&mut self, group: &str) {
        self.groups.get_mut(group).into_iter().for_each(|group| group.was_evicted = true);
    }

    /// Whether committing `offset` would mark further records as processed.
    pub fn advances(&self, group: &str, partition: &TopicPartition, offset: i64) -> bool {
        let committed = || *self.groups.get(group)?.topics.get(&partition.topic)?.committed.get(&partition.index)?;
        offset > committed().unwrap_or(0)
    }

    /// Whether the group would skip no record after an eviction.
    #[deprecated(note = "the broker decides on evictions from the `History` of all nodes")]
    pub fn may_evict(&self, group: &str) -> bool {
        let is_safe =
            |topic: &Topic| topic.starts_at_earliest == Some(true) || topic.committed.values().all(Option::is_some);
        self.groups.get(group).is_some_and(|group| group.has_started && group.topics.values().all(is_safe))
    }

    /// Whether the client has records that the group has not committed, and no member has been evicted yet.
    #[deprecated(note = "the broker decides on evictions from the `History` of all nodes")]
    pub fn awaits_eviction(&self, group: &str, client_id: &str) -> bool {
        self.groups.get(group).filter(|group| !group.was_evicted).is_some_and(|group| {
            let delivered = |topic: &String| self.delivered.get(&(client_id.into(), topic.clone()));
            group.topics.keys().filter_map(delivered).any(|at| *at > group.settled_deliveries)
        })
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

#[cfg(test)]
#[allow(deprecated)]
mod tests {
    use super::*;

    fn started(is_earliest: bool) -> Groups {
        let mut groups = Groups::default();
        (0..2).for_each(|index| groups.on_offset_fetched("g", "c", &TopicPartition::new("t", index), None));
        assert!(!groups.may_evict("g"));
        // The application lists offsets itself before the consumer resets its position.
        [true, true, is_earliest].into_iter().for_each(|is_earliest| groups.on_offset_listed("c", "t", is_earliest));
        groups.on_fetched("c", "t", false);
        groups
    }

    #[test]
    fn a_group_that_starts_at_the_end_is_spared_until_all_its_partitions_are_committed() {
        assert!(started(true).may_evict("g"));
        let mut groups = started(false);
        groups.on_offset_listed("c", "t", true);
        groups.on_committed("g", &TopicPartition::new("t", 0), 5);
        assert!(!groups.may_evict("g"));
        groups.on_committed("g", &TopicPartition::new("t", 1), 0);
        assert!(groups.may_evict("g"));
    }

    #[test]
    fn a_new_coordinator_does_not_know_where_the_group_would_resume() {
        let mut groups = Groups::default();
        groups.on_committed("g", &TopicPartition::new("t", 0), 5);
        assert!(!groups.may_evict("g"));
    }

    #[test]
    fn a_heartbeat_is_a_trigger_only_with_uncommitted_records_and_only_once() {
        let (mut groups, partition) = (started(true), TopicPartition::new("t", 0));
        groups.on_fetched("c", "other", true);
        assert!(!groups.awaits_eviction("g", "c"));
        groups.on_fetched("c", "t", true);
        assert!(groups.awaits_eviction("g", "c"));
        groups.on_committed("g", &partition, 5);
        assert!(!groups.awaits_eviction("g", "c") && !groups.advances("g", &partition, 5));
        groups.on_fetched("c", "t", true);
        groups.on_evicted("g");
        assert!(!groups.awaits_eviction("g", "c"));
    }
}
