//! Tracks the committed offsets of groups, so that only commits that make progress get faults.

use crate::ENTRIES_MAX;
use ottla_diagnostics::TopicPartition;
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub struct Groups {
    committed: BTreeMap<String, BTreeMap<TopicPartition, i64>>,
    /// The number of partitions in `committed`.
    partitions: usize,
}

impl Groups {
    /// Notes the offset that a client has committed, or has read as committed. Without one, `offset` is 0.
    pub fn on_committed(&mut self, group: &str, partition: &TopicPartition, offset: i64) {
        if self.partitions >= ENTRIES_MAX {
            *self = Groups::default();
        }
        let previous = self.committed.entry(group.to_owned()).or_default().insert(partition.clone(), offset);
        self.partitions += usize::from(previous.is_none());
    }

    /// Whether committing `offset` would mark further records as processed.
    pub fn advances(&self, group: &str, partition: &TopicPartition, offset: i64) -> bool {
        offset > self.committed.get(group).and_then(|offsets| offsets.get(partition)).copied().unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_offset_above_the_committed_one_advances() {
        let (mut groups, partition) = (Groups::default(), TopicPartition::new("t", 0));
        assert_eq!([0, 1].map(|offset| groups.advances("g", &partition, offset)), [false, true]);
        groups.on_committed("g", &partition, 5);
        assert_eq!([5, 6].map(|offset| groups.advances("g", &partition, offset)), [false, true]);
        assert!(groups.advances("other", &partition, 5));
    }
}
