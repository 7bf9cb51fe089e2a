//! Acts on the brokers' log reports ([`LogReport`]): elects the best log, removes a replica from the ISR while it is
//! repaired, replaces a leader that is corrupt or is missing committed records, and completes the reassignments that
//! have waited for a repair.
//!
//! Invariant: corruption moves leadership only to a replica with fewer lost offsets, so leadership cannot rotate
//! endlessly.

use crate::decision::Context;
use crate::elections::{change, unclean_election_enabled};
use crate::reported_logs::blocks_reassignment;
use ottla_config::host_and_port;
use ottla_metadata::log_report::LogReport;
use ottla_metadata::partition::PartitionRegistration;
use ottla_metadata::{TopicImage, VersionedRecord};
use std::collections::BTreeSet;

/// Logs what the partitions reported by broker `id` wait for.
pub(crate) fn log_waits(ctx: &Context<'_>, id: i32) {
    let endpoint = ctx.image.broker(id).and_then(|broker| broker.listeners.values().next());
    let address = endpoint.map_or_else(|| "HOST:PORT".to_owned(), |it| host_and_port(&it.host, it.port));
    let mut held =
        current_reports(ctx, id).filter(|(_, _, partition, report)| blocks_reassignment(id, partition, report));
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

/// Returns the partition changes that the reports of broker `id` require.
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
        let is_held = blocks_reassignment(id, partition, report);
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
