//! Rules for transactions that are open in both samples, and for the groups that they block.
//!
//! Invariant: aborting a live transaction breaks its atomicity. So that is advised only if no coordinator can own it.

use super::groups::{MARKER_LAG, has_members};
use crate::doctor::finding::{Finding, Kind, Severity, Subject};
use crate::doctor::snapshot::{OpenWrite, Sample, Snapshot, TRANSACTIONS_TOPIC, Transaction};
use crate::doctor::text::option;
use crate::words::some_of;
use ottla_client::TopicPartition;
use std::collections::{BTreeMap, BTreeSet};

/// The default of `transaction.timeout.ms`. A younger transaction is reported only if it blocks a group.
const LONG_MS: i64 = 60_000;
/// The default of `transaction.max.timeout.ms`.
const TIMEOUT_MS_MAX: i64 = 900_000;

pub(crate) fn has_candidates(Snapshot { first, .. }: &Snapshot) -> bool {
    !first.transactions.is_empty() || first.offsets.values().any(|it| it.is_blocked())
}

pub(super) fn check(snapshot: &Snapshot) -> Vec<Finding> {
    let Some(second) = &snapshot.second else { return Vec::new() };
    let samples = Samples { snapshot, first: &snapshot.first, second, waiting: waiting(&snapshot.first, second) };
    let owned = second.transactions.iter().filter_map(|(producer_id, it)| samples.owned(*producer_id, it));
    let writes = second.open_writes.iter().flat_map(|(partition, all)| all.iter().map(move |it| (partition, it)));
    owned.chain(writes.filter_map(|(partition, write)| samples.unowned(partition, write))).collect()
}

/// Returns, for each blocked partition whose last stable offset has not moved, the groups whose committed offset has
/// stayed at that offset.
fn waiting<'a>(first: &'a Sample, second: &'a Sample) -> BTreeMap<&'a TopicPartition, Vec<&'a str>> {
    let mut waiting: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (group, committed) in &second.committed {
        for (partition, offset) in committed {
            if let (Some(before), Some(now)) = (first.offsets.get(partition), second.offsets.get(partition))
                && now.is_blocked()
                && now.last_stable == before.last_stable
                && (now.last_stable - MARKER_LAG..=now.last_stable).contains(offset)
                && first.committed.get(group).and_then(|it| it.get(partition)) == Some(offset)
            {
                waiting.entry(partition).or_default().push(group.as_str());
            }
        }
    }
    waiting
}

struct Samples<'a> {
    snapshot: &'a Snapshot,
    first: &'a Sample,
    second: &'a Sample,
    waiting: BTreeMap<&'a TopicPartition, Vec<&'a str>>,
}

impl Samples<'_> {
    /// Reports a transaction that its coordinator knows, if it stays open for too long or cannot complete.
    fn owned(&self, producer_id: i64, now: &Transaction) -> Option<Finding> {
        let Transaction { id, state, start_ms, timeout_ms, partitions } = now;
        let before = self.first.transactions.get(&producer_id).filter(|before| before.start_ms == *start_ms)?;
        // The broker's clock may be ahead of this machine's, so use the observation time as the minimum age.
        let watched_ms = i64::try_from(self.snapshot.interval.as_millis()).unwrap_or(i64::MAX);
        let age_ms = if *start_ms < 0 { 0 } else { self.second.time_ms.saturating_sub(*start_ms) }.max(watched_ms);
        let groups = self.blocked_groups(producer_id, partitions);
        let (names, age) = (Vec::from_iter(partitions.iter().cloned()), age_ms / 1000);
        let (severity, kind, evidence, advice) = match (before.state.as_str(), state.as_str()) {
            ("Ongoing", "Ongoing") if age_ms >= LONG_MS || groups.iter().any(|it| has_members(self.snapshot, it)) => (
                Severity::Warning,
                Kind::OpenTransaction,
                format!(
                    "The transaction of {id} has been open for {age} s, with a timeout of {} s. Consumers with \
                     read_committed wait for it on {}.",
                    timeout_ms / 1000,
                    some_of(&names)
                ),
                format!(
                    "Let its producer commit sooner. If that is gone or stuck, abort it before its timeout with \
                     `ottla kafka-transactions {} forceTerminateTransaction {}`.",
                    self.snapshot.tool_options,
                    option("--transactionalId", id)
                ),
            ),
            ("Ongoing", _) | (_, "Ongoing") => return None,
            _ => (
                Severity::Problem,
                Kind::StuckTransaction,
                format!(
                    "The transaction of {id} began {age} s ago and stays in the state {state}. Its marker is \
                     missing on {}.",
                    some_of(&names)
                ),
                "It ends by itself once these partitions and __transaction_state have a leader and \
                 min.insync.replicas. Do not abort it."
                    .to_owned(),
            ),
        };
        let evidence = evidence + &waiting_sentence(&groups);
        let subject = Subject { groups, transactional_ids: vec![id.clone()], ..Subject::partitions(names) };
        Some(Finding { severity, kind, subject, evidence, advice })
    }

    /// Reports a transaction that no coordinator knows. The coordinators were queried between the two reads of the
    /// partition, so a live transaction that was open in both reads must have been listed.
    fn unowned(&self, partition: &TopicPartition, write: &OpenWrite) -> Option<Finding> {
        let OpenWrite { producer_id, start_offset, .. } = *write;
        let earlier = self.first.open_writes.get(partition)?;
        let was_open = earlier.iter().any(|it| (it.producer_id, it.start_offset) == (producer_id, start_offset));
        let is_owned =
            |sample: &Sample| sample.transactions.get(&producer_id).is_some_and(|it| it.partitions.contains(partition));
        if !was_open || is_owned(self.first) || is_owned(self.second) {
            return None;
        }
        let groups = self.blocked_groups(producer_id, [partition]);
        let options = &self.snapshot.tool_options;
        let place = format!("{} --partition {}", option("--topic", &partition.topic), partition.partition);
        let fact = format!("Producer {producer_id} has an open transaction on {partition} from offset {start_offset}");
        // With an authorizer, the finding relies on timestamps that the producer chooses, so it needs confirmation.
        let caution = match self.snapshot.has_no_authorizer() {
            true => "",
            false => "An ACL can hide its transactional id, so first confirm this finding as a super user. ",
        };
        let (severity, kind, evidence, advice) = match self.cannot_be_owned(write) {
            true => (
                Severity::Problem,
                Kind::HangingTransaction,
                format!(
                    "{fact} that no coordinator knows. It never ends, and blocks compaction and read_committed \
                     consumers."
                ),
                format!(
                    "{caution}Abort it with `ottla kafka-transactions {options} abort {place} --start-offset \
                     {start_offset}`."
                ),
            ),
            false => (
                Severity::Warning,
                Kind::OpenTransaction,
                format!(
                    "{fact}. Its transactional id was not found: it may be hidden by ACLs, or its coordinator may \
                     be down."
                ),
                "If it stays open for longer than transaction.max.timeout.ms, run this check again with all \
                 brokers up and with Describe on all transactional ids."
                    .to_owned(),
            ),
        };
        let evidence = evidence + &waiting_sentence(&groups);
        Some(Finding {
            severity,
            kind,
            subject: Subject { groups, ..Subject::partitions(vec![partition.clone()]) },
            evidence,
            advice,
        })
    }

    /// Whether the evidence rules out that an unreachable coordinator or a hidden transactional id owns this write.
    fn cannot_be_owned(&self, write: &OpenWrite) -> bool {
        let timeout_ms_max = self.snapshot.broker_settings().filter_map(|it| it.transaction_timeout_ms_max).max();
        let idle_ms = self.second.time_ms.saturating_sub(write.last_timestamp_ms);
        let is_overdue = write.last_timestamp_ms >= 0 && idle_ms > timeout_ms_max.unwrap_or(TIMEOUT_MS_MAX);
        let Snapshot { visibility, topics, .. } = self.snapshot;
        // If `__transaction_state` is hidden, an offline partition of it would go unnoticed.
        let sees_coordinators = visibility.has_all_topics || topics.contains_key(TRANSACTIONS_TOPIC);
        // An ACL may hide a single id, so with an authorizer the transaction must also be too old for any coordinator.
        let is_visible = self.snapshot.has_no_authorizer()
            || visibility.has_all_transactional_ids && sees_coordinators && is_overdue;
        self.first.has_all_coordinators && self.second.has_all_coordinators && is_visible
    }

    fn blocked_groups<'p>(
        &self,
        producer_id: i64,
        partitions: impl IntoIterator<Item = &'p TopicPartition>,
    ) -> Vec<String> {
        // Consumers wait only for a partition's oldest transaction. Without Read on the topic, it is unknown which that
        // is.
        let is_oldest = |partition: &&TopicPartition| {
            let oldest =
                self.second.open_writes.get(*partition).and_then(|all| all.iter().min_by_key(|it| it.start_offset));
            oldest.is_none_or(|it| it.producer_id == producer_id)
        };
        let groups = partitions.into_iter().filter(is_oldest).filter_map(|it| self.waiting.get(it)).flatten();
        BTreeSet::from_iter(groups).into_iter().map(|group| (*group).to_owned()).collect()
    }
}

fn waiting_sentence(groups: &[String]) -> String {
    match groups {
        [] => String::new(),
        [group] => format!(" The committed offset of group {group} waits behind it."),
        _ => format!(" The committed offsets of the groups {} wait behind it.", some_of(groups)),
    }
}
