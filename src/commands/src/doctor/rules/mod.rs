//! The rules: pure functions from a snapshot to findings, one file for each subject.
//!
//! Invariant: wrong advice is worse than none. A rule concludes nothing from what is unknown, and a symptom that may
//! have a harmless cause is a warning that names that cause.

mod brokers;
mod disks;
mod groups;
mod lag;
mod offline;
mod partitions;
mod settings;
#[cfg(test)]
mod tests;
mod transactions;

use super::finding::Finding;
use super::snapshot::Snapshot;

pub(super) fn check(snapshot: &Snapshot) -> Vec<Finding> {
    let rules = [
        brokers::check,
        disks::check,
        offline::check,
        partitions::check,
        settings::check,
        transactions::check,
        groups::check,
        lag::check,
    ];
    rules.iter().flat_map(|rule| rule(snapshot)).collect()
}

/// Whether the first sample has a transaction or group whose health can be judged only over time.
pub(crate) fn needs_second_sample(snapshot: &Snapshot) -> bool {
    transactions::has_candidates(snapshot) || groups::has_candidates(snapshot) || lag::has_candidates(snapshot)
}

/// Returns the groups that committed too little, but were watched for less than their commit interval may be.
pub(crate) fn undecided_groups(snapshot: &Snapshot) -> Vec<&str> {
    groups::undecided_groups(snapshot).into_iter().chain(lag::undecided_groups(snapshot)).collect()
}
