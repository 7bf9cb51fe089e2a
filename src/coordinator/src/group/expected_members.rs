//! The groups whose members are about to rejoin after a reset of the test controls. The reset writes the list, and all
//! shards of a node read it.
//!
//! Such a group assigns no partitions until its members are back. Otherwise the first one would get all partitions, and
//! lose some while it looks up their offsets. librdkafka then restarts the fetcher of the revoked partition
//! (`rd_kafka_toppar_handle_Offset`). The reset would take that fetcher for a member that has its position, and the
//! client can deliver the fetched records when it next gets the partition.

use ottla_base::sync::Mutex;
use std::collections::BTreeMap;

/// The number of members that each group waits for, by group id.
#[derive(Debug, Default)]
pub struct ExpectedMembers(Mutex<BTreeMap<String, usize>>);

impl ExpectedMembers {
    /// Replaces the list. Groups that are not in `counts` stop waiting.
    pub fn set(&self, counts: BTreeMap<String, usize>) {
        *self.0.lock() = counts;
    }

    /// Whether a group with `present` members waits for more.
    pub(crate) fn are_missing(&self, group_id: &str, present: usize) -> bool {
        self.0.lock().get(group_id).is_some_and(|expected| present < *expected)
    }
}
