//! Sorts the errors that a leader returns for its partitions into evidence and gaps.
//!
//! KAFKA_STORAGE_ERROR is evidence that the leader's replica is offline. It may be the only evidence, because Metadata
//! looks healthy until the broker has reported the failure to the controller.

use crate::doctor::gaps::{Cause, Gaps};
use crate::doctor::permission::Permission;
use ottla_base::errors::codes;
use ottla_client::TopicPartition;
use std::collections::BTreeSet;

/// Collects the errors of one broker in one sample.
#[derive(Debug)]
pub(super) struct LeaderErrors<'a> {
    pub gaps: &'a Gaps,
    /// The partitions that returned KAFKA_STORAGE_ERROR.
    pub offline: BTreeSet<TopicPartition>,
}

impl<'a> LeaderErrors<'a> {
    pub(super) fn new(gaps: &'a Gaps) -> LeaderErrors<'a> {
        LeaderErrors { gaps, offline: BTreeSet::new() }
    }

    /// Records a partition's error code, and returns true if it is no error. `permission` is the one that the request
    /// needs.
    pub(super) fn note(
        &mut self,
        check: &'static str,
        partition: &TopicPartition,
        code: i16,
        permission: Permission,
    ) -> bool {
        if code == codes::KAFKA_STORAGE_ERROR {
            self.offline.insert(partition.clone());
            return false;
        }
        self.gaps.note(check, partition, Cause::check(code, permission)).is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_storage_error_is_evidence_and_any_other_error_is_a_gap() {
        let gaps = Gaps::default();
        let mut errors = LeaderErrors::new(&gaps);
        let returned = [(0, codes::NONE), (1, codes::KAFKA_STORAGE_ERROR), (2, codes::NOT_LEADER_OR_FOLLOWER)];
        let usable = returned
            .map(|(index, code)| errors.note("offsets", &TopicPartition::new("t", index), code, Permission::ReadTopic));
        assert_eq!(usable, [true, false, false]);
        assert_eq!(errors.offline, BTreeSet::from([TopicPartition::new("t", 1)]));
        assert_eq!(Vec::from_iter(gaps.into_list().into_iter().flat_map(|gap| gap.subjects)), ["t-2"]);
    }
}
