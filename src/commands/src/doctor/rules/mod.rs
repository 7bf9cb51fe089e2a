//! The rules: pure functions from a snapshot to findings, one file for each subject.
//!
//! Invariant: wrong advice is worse than none. A rule concludes nothing from what is unknown, and a symptom that may
//! have a harmless cause is a warning that names that cause.

mod ages;
mod brokers;
mod disks;
mod groups;
mod lag;
mod offline;
mod pace;
mod partitions;
mod settings;
mod skew;
#[cfg(test)]
mod tests;
mod transactions;

pub(super) use skew::candidates as skew_candidates;

use super::finding::Finding;
use super::snapshot::Snapshot;
use ottla_client::TopicPartition;

pub(super) use lag::awaits_commit;

pub(super) fn check(snapshot: &Snapshot) -> Vec<Finding> {
    let rules = [
        brokers::check,
        disks::check,
        offline::check,
        partitions::check,
        settings::check,
        skew::check,
        transactions::check,
        groups::check,
        lag::check,
    ];
    let mut findings = Vec::from_iter(rules.iter().flat_map(|rule| rule(snapshot)));
    findings.iter_mut().for_each(|finding| ages::add(snapshot, finding));
    findings
}

/// Returns a partition and a committed offset for each finding about a group whose leaders have not reported an age.
pub(super) fn positions_without_age(snapshot: &Snapshot) -> Vec<(TopicPartition, i64)> {
    let findings = groups::check(snapshot).into_iter().chain(lag::check(snapshot));
    findings.filter_map(|finding| ages::missing(snapshot, &finding)).collect()
}

/// Whether the first sample has a transaction or group whose health can be judged only over time.
pub(crate) fn needs_second_sample(snapshot: &Snapshot) -> bool {
    transactions::has_candidates(snapshot) || groups::has_candidates(snapshot) || lag::has_candidates(snapshot)
}

/// Returns the groups that committed too little, but were watched for less than their commit interval may be.
pub(crate) fn undecided_groups(snapshot: &Snapshot) -> Vec<&str> {
    groups::undecided_groups(snapshot).into_iter().chain(lag::undecided_groups(snapshot)).collect()
}
