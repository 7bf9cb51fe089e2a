//! `started-at-end`, `stuck-at-offset` and `open-transaction`.

use super::merge::{Case, ClientIds, stem};
use super::words::{capitalized, counted, seconds};
use crate::diagnosis::{Diagnosis, Id, Subject};
use crate::event::{Client, TopicPartition};
use crate::observations::{EndOffset, Observations, Position};
use std::collections::{BTreeMap, BTreeSet};

/// A consumer resets its offset within this time of finding that its group has none.
const RESET_MS_MAX: i64 = 15_000;
/// The tolerated clock skew between two brokers.
const SKEW_MS: i64 = 1_000;
const DELIVERIES_MIN: u64 = 5;
const SEEKS_BACK: &str = "It seeks back to that offset.";

pub(crate) fn starts_at_end(nodes: &[Observations]) -> Vec<Case> {
    let mut found = BTreeMap::<_, Vec<_>>::new();
    for ((partition, client), start) in nodes.iter().flat_map(|node| node.starts_at_end.iter()) {
        let groups = groups_without_offset(nodes, partition, client, start);
        if !groups.is_empty() {
            found.entry((groups, &partition.topic)).or_default().push((partition.index, client, start));
        }
    }
    let diagnose = |((groups, topic), starts): ((BTreeSet<String>, &String), Vec<(i32, &Client, &EndOffset)>)| {
        let (_, client, last) = starts.iter().max_by_key(|(.., start)| start.time_ms)?;
        let skipped = BTreeMap::from_iter(starts.iter().map(|(index, _, start)| (index, start.records)));
        let names = Vec::from_iter(groups.iter().map(|group| format!("{group:?}")));
        let diagnosis = Diagnosis {
            id: Id::StartedAtEnd,
            count: skipped.len() as u64,
            time_ms: last.time_ms,
            evidence: format!(
                "Group {} had no committed offset for topic {topic:?}, so {client} started at the end and skipped {} in {}.",
                names.join(" or "),
                counted(skipped.values().fold(0, |sum: i64, records| sum.saturating_add(*records)), "record"),
                counted(skipped.len(), "partition")
            ),
            advice: "To read them, set auto.offset.reset=earliest in the consumer (fromBeginning in KafkaJS)."
                .to_owned(),
            subject: Subject { groups, ..Subject::default() }.topic(topic),
        };
        Some(Case::of_member(client, diagnosis))
    };
    found.into_iter().filter_map(diagnose).collect()
}

/// Returns the groups for which `client` found no committed offset just before it started reading. A fetch does not
/// name its group, so several groups match if consumers with the same client id started at about the same time.
fn groups_without_offset(
    nodes: &[Observations],
    partition: &TopicPartition,
    client: &Client,
    start: &EndOffset,
) -> BTreeSet<String> {
    let first = Client { software: None, ..client.clone() };
    let lookups = nodes.iter().flat_map(|node| {
        let from = node.uncommitted.range((partition.clone(), first.clone(), String::new())..);
        from.take_while(|((of, by, _), _)| of == partition && by.is(client))
    });
    let before = lookups.filter(|(_, it)| {
        (it.first_ms - SKEW_MS..=it.last_ms + RESET_MS_MAX).contains(&start.time_ms)
            && it.ended_ms.is_none_or(|ms| ms > start.time_ms)
    });
    let before = Vec::from_iter(before.map(|((.., group), it)| (group, start.time_ms.min(it.last_ms))));
    let latest_ms = before.iter().map(|(_, ms)| *ms).max().unwrap_or(0);
    before.into_iter().filter(|(_, ms)| *ms >= latest_ms - SKEW_MS).map(|(group, _)| group.clone()).collect()
}

pub(crate) fn stuck_at_offset(nodes: &[Observations]) -> Vec<Case> {
    let mut found = BTreeMap::new();
    let deliveries = nodes.iter().flat_map(|node| node.deliveries.iter());
    for ((partition, offset), it) in deliveries.filter(|(_, it)| it.count >= DELIVERIES_MIN) {
        let positions = positions_of(nodes, partition, &it.client);
        let is_passed = |committed: Option<i64>| committed.is_some_and(|committed| committed > *offset);
        // A fetch does not name its group, so attribute rewinds only if this client reads the partition in exactly one
        // group.
        let is_only_group = positions.len() == 1;
        let (on_one_connection, on_any) = (it.rewinds + 1, it.repeats.unwrap_or(0) + 1);
        for (group, position) in positions.into_iter().filter(|(_, position)| !is_passed(position.committed)) {
            let (count, how) = match position.lookups {
                _ if is_only_group && on_one_connection >= DELIVERIES_MIN => (on_one_connection, SEEKS_BACK),
                DELIVERIES_MIN.. => (it.count.min(position.lookups), "It restarts or rejoins from that offset."),
                // franz-go reconnects at each seek. Other readers with its client id rarely begin at the group's offset.
                lookups
                    if is_only_group && position.committed == Some(*offset) && on_any >= lookups + DELIVERIES_MIN =>
                {
                    (on_any, SEEKS_BACK)
                }
                _ => continue,
            };
            let evidence = format!(
                "{} of group {group:?} got offset {offset} of {partition} {count} times, and has not committed past it. {how}",
                capitalized(&it.client)
            );
            let advice =
                "The application probably fails on that record or one soon after it, or never commits. Look at its \
                          errors, and skip the record or send it to a dead-letter topic."
                    .to_owned();
            let subject = Subject::default().topic(&partition.topic).group(group);
            let diagnosis = Diagnosis { id: Id::StuckAtOffset, subject, count, time_ms: it.time_ms, evidence, advice };
            found.entry((partition, group)).or_insert_with(|| Case::of_member(&it.client, diagnosis).with_cause(how));
        }
    }
    found.into_values().collect()
}

pub(super) fn open_transactions(nodes: &[Observations], ids: ClientIds) -> Vec<Case> {
    let mut found = BTreeMap::<_, Case>::new();
    for (partition, it) in nodes.iter().flat_map(|node| node.blocked.iter()) {
        let positions = positions_of(nodes, partition, &it.client);
        let ids = if positions.is_empty() { ids } else { ClientIds::All };
        let (which, command) = match &it.transactional_id {
            Some(id) => (
                format!("The transaction of {id:?}"),
                "kafka-transactions --bootstrap-server ADDRESS forceTerminateTransaction --transactionalId ID",
            ),
            None => ("A transaction".to_owned(), "ottla doctor --bootstrap-server ADDRESS prints the command"),
        };
        let evidence = format!(
            "{which} {} open at offset {} of {partition}. {} reads with isolation.level=read_committed, and waited there for \
             {}, with {} after it.",
            if it.has_ended { "was" } else { "is" },
            it.offset,
            capitalized(ids.name(&it.client)),
            seconds(it.time_ms - it.since_ms),
            counted(it.records, "record")
        );
        let advice = match it.has_ended {
            true => {
                "It ended only after the consumer had stopped. Commit or abort it sooner, or wait longer.".to_owned()
            }
            false => format!(
                "Commit or abort it in the producer. The broker aborts it only after transaction.timeout.ms. To end it now: \
                 {command}"
            ),
        };
        let transactional_ids = it.transactional_id.iter().cloned().collect();
        let mut subject = Subject { transactional_ids, ..Subject::default() }.topic(&partition.topic);
        subject.groups.extend(positions.into_iter().map(|(group, _)| group.clone()));
        let diagnosis = Diagnosis { id: Id::OpenTransaction, subject, count: 0, time_ms: it.time_ms, evidence, advice };
        let cause = format!("{} {}", stem(&which), it.has_ended);
        let case = Case::new(ids.id(&it.client), diagnosis).with_cause(cause);
        found.entry((&partition.topic, &it.transactional_id)).or_insert(case).diagnosis.count += 1;
    }
    found.into_values().collect()
}

/// Returns the groups in which `client` reads a partition.
fn positions_of<'a>(
    nodes: &'a [Observations],
    partition: &TopicPartition,
    client: &Client,
) -> Vec<(&'a String, &'a Position)> {
    let positions = nodes.iter().flat_map(|node| {
        node.positions.range((partition.clone(), String::new())..).take_while(|((of, _), _)| of == partition)
    });
    positions.filter(|(_, it)| it.client.is(client)).map(|((_, group), it)| (group, it)).collect()
}
