//! Keeps the brokers' log reports ([`LogReport`]) and acts on them: elects the best log, removes a replica from the ISR
//! while it is repaired, replaces a leader that is corrupt or misses committed records, and completes the reassignments
//! that have waited for a repair.
//!
//! Soft state of the active controller. Each heartbeat has all reports of its broker, so a new controller needs no
//! history.
//!
//! Invariant: corruption moves leadership only to a replica with fewer lost offsets, so it does not circle.

use crate::best_log::Knowledge;
use crate::decide::Context;
use crate::elections::{change, unclean_election_enabled};
use crate::requests::BrokerHeartbeat;
use ottla_base::clock::Now;
use ottla_base::config::host_and_port;
use ottla_base::ids::Uuid;
use ottla_metadata::log_report::{EPOCHS_MAX, LogReport, LogReports};
use ottla_metadata::partition::PartitionRegistration;
use ottla_metadata::{MetadataImage, TopicImage, VersionedRecord};
use std::collections::{BTreeMap, BTreeSet};

/// The interval between warnings about leaderless partitions that wait for reports.
const WAITING_LINE_INTERVAL_MS: u64 = 30_000;
/// How long partitions wait before the first such line. The reports of running brokers come sooner.
const WAITING_LINE_DELAY_MS: u64 = 3_000;

/// The latest log reports of each broker.
#[derive(Clone, Debug, Default)]
pub(crate) struct ReportedLogs {
    /// Each broker's epoch, and its last reports in it; `None` from a broker that sends none.
    brokers: BTreeMap<i32, (i64, Option<LogReports>)>,
    /// When to warn next about each broker's waiting partitions.
    waiting_line_ms: BTreeMap<i32, u64>,
    /// The brokers of which more logs are known to be intact than when their reassignments were last checked.
    healed: BTreeSet<i32>,
}

impl ReportedLogs {
    /// Stores the reports of a heartbeat, if it has the registered broker epoch.
    pub fn take(&mut self, image: &MetadataImage, heartbeat: &BrokerHeartbeat) {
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
        let has_healed = |(key, before): (&(Uuid, i32), &LogReport)| {
            before.lost > 0 && reports.as_ref().and_then(|all| all.get(key)).is_none_or(|report| report.lost == 0)
        };
        if self.of_broker(image, id).is_none_or(|before| before.into_iter().flatten().any(has_healed)) {
            self.healed.insert(id);
        }
        self.brokers.insert(id, (epoch, reports));
    }

    /// Whether [`complete_reassignments`] is due for broker `id`.
    pub fn has_healed(&self, id: i32) -> bool {
        self.healed.contains(&id)
    }

    pub fn forget_healed(&mut self, id: i32) {
        self.healed.remove(&id);
    }

    /// Whether `replica` has reported no lost offsets. False before its first heartbeat, and `None` if it is
    /// unregistered.
    pub fn is_intact(&self, image: &MetadataImage, replica: i32, key: (Uuid, i32)) -> Option<bool> {
        image.broker(replica)?;
        Some(self.of_broker(image, replica).is_some() && self.lost(image, replica, key) == 0)
    }

    /// Returns a broker's reports; `None` before the first heartbeat of its current epoch.
    fn of_broker(&self, image: &MetadataImage, id: i32) -> Option<Option<&LogReports>> {
        let (epoch, reports) = self.brokers.get(&id)?;
        (image.broker(id)?.epoch == *epoch).then_some(reports.as_ref())
    }

    /// Returns what is known of the log of `replica` while the partition is leaderless in `leader_epoch`.
    pub fn knowledge(&self, image: &MetadataImage, replica: i32, key: (Uuid, i32), leader_epoch: i32) -> Knowledge<'_> {
        let report = match self.of_broker(image, replica) {
            None if image.broker(replica).is_none() => return Knowledge::Gone,
            None => None,
            Some(None) => return Knowledge::Silent,
            Some(Some(reports)) => reports.get(&key).filter(|report| report.leader_epoch == leader_epoch),
        };
        report.and_then(|report| Some(Knowledge::Reported(report, report.end.as_ref()?))).unwrap_or(Knowledge::Awaited)
    }

    /// How many offsets `replica` has reported as lost.
    pub fn lost(&self, image: &MetadataImage, replica: i32, key: (Uuid, i32)) -> i64 {
        self.of_broker(image, replica).flatten().and_then(|reports| reports.get(&key)).map_or(0, |report| report.lost)
    }

    /// Whether `replica` fetches lost offsets from the leader of `leader_epoch`.
    pub fn is_repairing(&self, image: &MetadataImage, replica: i32, key: (Uuid, i32), leader_epoch: i32) -> bool {
        let report = self.of_broker(image, replica).flatten().and_then(|reports| reports.get(&key));
        report.is_some_and(|report| report.is_repairing && report.leader_epoch == leader_epoch)
    }

    /// Whether it is time to warn about the waiting partitions of broker `id`.
    pub fn is_waiting_line_due(&mut self, image: &MetadataImage, id: i32, now: Now) -> bool {
        let waits = |((topic, index), report): (&(Uuid, i32), &LogReport)| {
            report.end.is_some() || image.partition(*topic, *index).is_some_and(|it| holds_reassignment(id, it, report))
        };
        if !self.of_broker(image, id).flatten().is_some_and(|all| all.iter().any(waits)) {
            self.waiting_line_ms.remove(&id);
            return false;
        }
        let due_ms = self.waiting_line_ms.entry(id).or_insert(now.mono_ms + WAITING_LINE_DELAY_MS);
        let is_due = now.mono_ms >= *due_ms;
        if is_due {
            *due_ms = now.mono_ms + WAITING_LINE_INTERVAL_MS;
        }
        is_due
    }
}

/// Whether the report of broker `id` keeps a reassignment from removing replicas.
fn holds_reassignment(id: i32, partition: &PartitionRegistration, report: &LogReport) -> bool {
    report.lost > 0 && partition.isr.contains(&id) && partition.removing_replicas.iter().any(|removed| *removed != id)
}

/// Logs what the partitions reported by broker `id` wait for.
pub(crate) fn log_waits(ctx: &Context<'_>, id: i32) {
    let endpoint = ctx.image.broker(id).and_then(|broker| broker.listeners.values().next());
    let address = endpoint.map_or_else(|| "HOST:PORT".to_owned(), |it| host_and_port(&it.host, it.port));
    let mut held =
        current_reports(ctx, id).filter(|(_, _, partition, report)| holds_reassignment(id, partition, report));
    if let Some((topic, index, partition, _)) = held.next() {
        tracing::warn!(
            "The reassignment of {name}-{index} cannot complete: broker {id} has lost offsets that the replicas being \
             removed, {:?}, may still have. Start those brokers. If the records are permanently lost, give them up \
             with `ottla accept-loss --bootstrap-server {address} --topic {name} --partition {index}`",
            partition.removing_replicas,
            name = topic.name
        );
    }
    let mut count = 0;
    let mut first = None;
    let mut brokers = BTreeSet::new();
    for (topic, index, partition, _) in current_reports(ctx, id).filter(|(_, _, partition, _)| !partition.has_leader())
    {
        let mut awaited = Vec::new();
        change(ctx, topic, index, partition, &|b| ctx.is_active(b), |builder| awaited = builder.awaited());
        if !awaited.is_empty() {
            count += 1;
            first.get_or_insert((&topic.name, index));
            brokers.extend(awaited);
        }
    }
    let Some((name, index)) = first else { return };
    let which =
        if count == 1 { format!("--topic {name} --partition {index}") } else { "--all-topic-partitions".into() };
    tracing::warn!(
        "{count} partition(s) of broker {id} have no leader, including {name}-{index}. No running replica is known to \
         be complete, so they wait for brokers {:?}, which may have more records but are stopped or cannot open their \
         logs. Start those brokers. If they are permanently lost, give up the records that only they have, and elect \
         the best remaining log with `ottla kafka-leader-election --bootstrap-server {address} --election-type unclean \
         {which}`",
        Vec::from_iter(brokers)
    );
}

/// The changes that the reports of broker `id` call for.
pub(crate) fn act_on_reports(ctx: &Context<'_>, id: i32) -> Vec<VersionedRecord> {
    let act = |(topic, index, partition, report)| act_on_report(ctx, id, topic, index, partition, report);
    current_reports(ctx, id).filter_map(act).collect()
}

/// Completes the reassignments of broker `id` that have only waited for its logs to be intact.
pub(crate) fn complete_reassignments(ctx: &Context<'_>, id: i32) -> Vec<VersionedRecord> {
    ctx.image
        .partitions_removing_replicas()
        .filter(|(_, _, partition)| partition.isr.contains(&id))
        .filter_map(|(topic, index, partition)| {
            change(ctx, topic, index, partition, &|broker| ctx.is_active(broker), |_| {})
        })
        .collect()
}

fn current_reports<'a>(
    ctx: &Context<'a>,
    id: i32,
) -> impl Iterator<Item = (&'a TopicImage, i32, &'a PartitionRegistration, &'a LogReport)> {
    let image = ctx.image;
    ctx.logs.of_broker(image, id).flatten().into_iter().flatten().filter_map(move |((topic_id, index), report)| {
        let topic = image.topic_by_id(*topic_id)?;
        let partition = topic.partition(*index).filter(|partition| partition.leader_epoch == report.leader_epoch)?;
        Some((&**topic, *index, &**partition, report))
    })
}

fn act_on_report(
    ctx: &Context<'_>,
    id: i32,
    topic: &TopicImage,
    index: i32,
    partition: &PartitionRegistration,
    report: &LogReport,
) -> Option<VersionedRecord> {
    let name = &topic.name;
    let leader = partition.leader;
    let is_active = |broker| ctx.is_active(broker);
    if !partition.has_leader() {
        return change(ctx, topic, index, partition, &is_active, |_| {});
    }
    if report.refuses_truncation && !unclean_election_enabled(ctx, name) {
        tracing::warn!(
            "Broker {leader} is missing records of {name}-{index} that broker {id} knows to be committed, so it loses \
             the leadership. The logs of the replicas are compared, and the best one leads. Check the disk of broker \
             {leader}."
        );
        return change(ctx, topic, index, partition, &is_active, |builder| builder.doubt_all_logs());
    }
    if id != leader {
        let leaves = report.is_repairing && partition.isr.contains(&id);
        let leave = || change(ctx, topic, index, partition, &is_active, |it| it.target_isr.retain(|r| *r != id));
        return leaves.then(leave).flatten();
    }
    let key = (topic.id, index);
    let can_lead =
        |other: &i32| is_active(*other) && !ctx.logs.is_repairing(ctx.image, *other, key, partition.leader_epoch);
    let lost = |other: i32| ctx.logs.lost(ctx.image, other, key);
    let least = partition.isr.iter().copied().filter(can_lead).map(lost).min().filter(|least| *least < report.lost);
    let Some(least) = least else {
        // The broker that a reassignment has waited for may have been unregistered.
        let is_held = holds_reassignment(id, partition, report);
        return is_held.then(|| change(ctx, topic, index, partition, &is_active, |_| {})).flatten();
    };
    let is_successor = |other: i32| can_lead(&other) && lost(other) == least;
    tracing::warn!(
        "Broker {id} has lost {} offset(s) of {name}-{index}, so leadership moves to a replica that has lost fewer. \
         The broker then repairs its log from the new leader. Check its disk.",
        report.lost
    );
    change(ctx, topic, index, partition, &is_successor, |builder| builder.target_isr.retain(|r| *r != id))
}
