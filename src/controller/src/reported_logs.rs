//! Stores the latest log reports ([`LogReport`]) of each broker. The module `log_reports` acts on them.
//!
//! The active controller keeps them in memory only. Each heartbeat has all reports of its broker, so a new controller
//! needs no history.

use crate::best_log::Knowledge;
use ottla_base::clock::Now;
use ottla_base::ids::Uuid;
use ottla_metadata::MetadataImage;
use ottla_metadata::log_report::{EPOCHS_MAX, LogReport, LogReports};
use ottla_metadata::partition::PartitionRegistration;
use ottla_metadata::requests::BrokerHeartbeat;
use std::collections::{BTreeMap, BTreeSet};

/// The interval between warnings about leaderless partitions that wait for reports.
const WAIT_WARNING_INTERVAL_MS: u64 = 30_000;
/// How long partitions wait before the first warning. The reports of running brokers come sooner.
const WAIT_WARNING_DELAY_MS: u64 = 3_000;

/// The latest log reports of each broker.
#[derive(Clone, Debug, Default)]
pub(crate) struct ReportedLogs {
    /// Each broker's epoch, and its last reports in it; `None` from a broker that sends none.
    brokers: BTreeMap<i32, (i64, Option<LogReports>)>,
    /// When to warn next about each broker's waiting partitions.
    next_warning_ms: BTreeMap<i32, u64>,
    /// The brokers whose reassignments must be checked again, because more of their logs are now known to be intact.
    repaired: BTreeSet<i32>,
}

impl ReportedLogs {
    /// Stores the reports of a heartbeat, if it has the registered broker epoch.
    pub(crate) fn take(&mut self, image: &MetadataImage, heartbeat: &BrokerHeartbeat) {
        let id = heartbeat.broker_id;
        let epoch = heartbeat.broker_epoch;
        if image.broker(id).is_none_or(|broker| broker.epoch != epoch) {
            return;
        }
        let is_valid = |((topic, index), report): &(&(Uuid, i32), &LogReport)| {
            image.partition(*topic, *index).is_some_and(|partition| partition.replicas.contains(&id))
                && report.end.as_ref().is_none_or(|end| end.epochs.len() <= EPOCHS_MAX)
        };
        let valid = |all: &LogReports| all.iter().filter(is_valid).map(|(key, it)| (*key, it.clone())).collect();
        let reports: Option<LogReports> = heartbeat.log_reports.as_ref().map(valid);
        let has_repaired_logs = |(key, before): (&(Uuid, i32), &LogReport)| {
            before.lost > 0 && reports.as_ref().and_then(|all| all.get(key)).is_none_or(|report| report.lost == 0)
        };
        if self.of_broker(image, id).is_none_or(|before| before.into_iter().flatten().any(has_repaired_logs)) {
            self.repaired.insert(id);
        }
        self.brokers.insert(id, (epoch, reports));
    }

    /// Whether `log_reports::complete_reassignments` is due for broker `id`.
    pub(crate) fn has_repaired_logs(&self, id: i32) -> bool {
        self.repaired.contains(&id)
    }

    pub(crate) fn clear_repaired_logs(&mut self, id: i32) {
        self.repaired.remove(&id);
    }

    /// Whether `replica` has reported no lost offsets. False before its first heartbeat, and `None` if it is
    /// unregistered.
    pub(crate) fn is_intact(&self, image: &MetadataImage, replica: i32, key: (Uuid, i32)) -> Option<bool> {
        image.broker(replica)?;
        Some(self.of_broker(image, replica).is_some() && self.lost(image, replica, key) == 0)
    }

    /// Returns a broker's reports; `None` before the first heartbeat of its current epoch.
    pub(crate) fn of_broker(&self, image: &MetadataImage, id: i32) -> Option<Option<&LogReports>> {
        let (epoch, reports) = self.brokers.get(&id)?;
        (image.broker(id)?.epoch == *epoch).then_some(reports.as_ref())
    }

    /// Returns what is known of the log of `replica` while the partition is leaderless in `leader_epoch`.
    pub(crate) fn knowledge(
        &self,
        image: &MetadataImage,
        replica: i32,
        key: (Uuid, i32),
        leader_epoch: i32,
    ) -> Knowledge<'_> {
        let report = match self.of_broker(image, replica) {
            None if image.broker(replica).is_none() => return Knowledge::Gone,
            None => None,
            Some(None) => return Knowledge::Silent,
            Some(Some(reports)) => reports.get(&key).filter(|report| report.leader_epoch == leader_epoch),
        };
        report.and_then(|report| Some(Knowledge::Reported(report, report.end.as_ref()?))).unwrap_or(Knowledge::Awaited)
    }

    /// How many offsets `replica` has reported as lost.
    pub(crate) fn lost(&self, image: &MetadataImage, replica: i32, key: (Uuid, i32)) -> i64 {
        self.of_broker(image, replica).flatten().and_then(|reports| reports.get(&key)).map_or(0, |report| report.lost)
    }

    /// Whether `replica` fetches lost offsets from the leader of `leader_epoch`.
    pub(crate) fn is_repairing(
        &self,
        image: &MetadataImage,
        replica: i32,
        key: (Uuid, i32),
        leader_epoch: i32,
    ) -> bool {
        let report = self.of_broker(image, replica).flatten().and_then(|reports| reports.get(&key));
        report.is_some_and(|report| report.is_repairing && report.leader_epoch == leader_epoch)
    }

    /// Whether it is time to warn about the waiting partitions of broker `id`.
    pub(crate) fn is_wait_warning_due(&mut self, image: &MetadataImage, id: i32, now: Now) -> bool {
        let waits = |((topic, index), report): (&(Uuid, i32), &LogReport)| {
            report.end.is_some()
                || image.partition(*topic, *index).is_some_and(|it| blocks_reassignment(id, it, report))
        };
        if !self.of_broker(image, id).flatten().is_some_and(|all| all.iter().any(waits)) {
            self.next_warning_ms.remove(&id);
            return false;
        }
        let due_ms = self.next_warning_ms.entry(id).or_insert(now.mono_ms + WAIT_WARNING_DELAY_MS);
        let is_due = now.mono_ms >= *due_ms;
        if is_due {
            *due_ms = now.mono_ms + WAIT_WARNING_INTERVAL_MS;
        }
        is_due
    }
}

/// Whether the report of broker `id` keeps a reassignment from removing replicas.
pub(crate) fn blocks_reassignment(id: i32, partition: &PartitionRegistration, report: &LogReport) -> bool {
    report.lost > 0 && partition.isr.contains(&id) && partition.removing_replicas.iter().any(|removed| *removed != id)
}
