//! The faults of all nodes and their effects. A coordinator sees an eviction, and a leader sees the records go out again,
//! so effects are found here and not on one node.

use crate::history::{Eviction, History, Name, Reading, Stamp};
use crate::kinds::{Race, Settings};
use ottla_base::words::counted;
use ottla_diagnostics::TopicPartition;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::ops::Range;

const EFFECTS_MAX: usize = 200;
const CAVEATS: &str = "\
A seed repeats the broker's choices, but not the application's timing, so a failure may need several runs to recur.
The broker sees which records it delivered, but not which ones the application processed.";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Period {
    SinceStartup,
    SinceReset,
}

/// The JSON of `GET /control/chaos`.
#[derive(Debug, Serialize)]
pub struct Report {
    seed: u32,
    kinds: Vec<&'static str>,
    count: u64,
    faults: Vec<Fault>,
    effects: Vec<Effect>,
    text: String,
}

#[derive(Debug, Serialize)]
struct Fault {
    time_ms: i64,
    node: i32,
    kind: &'static str,
    api: String,
    client_id: String,
    text: String,
}

#[derive(Debug, Serialize)]
struct Effect {
    effect: &'static str,
    text: String,
}

impl Report {
    /// Merges the histories, which are by node id. `format_time` takes milliseconds since 1970.
    pub fn new(
        Settings { seed, kinds }: Settings,
        nodes: &[(i32, History)],
        period: Period,
        may_describe: &dyn Fn(&Name) -> bool,
        format_time: &dyn Fn(i64) -> String,
    ) -> Report {
        let (mut count, mut faults, mut effects) = (0, Vec::new(), Vec::new());
        let mut races = BTreeSet::new();
        let readings = readings_by_client(nodes);
        for (node, history) in nodes {
            let (since, injected) = match period {
                Period::SinceStartup => (Stamp::MIN, history.count),
                Period::SinceReset => (history.last_reset, history.count_since_reset),
            };
            count += injected;
            let mut list = |at: Stamp, kind, api: &str, client_id: &str, it: &dyn Display| {
                let (time_ms, api, client_id) = (at / 1000, api.to_owned(), client_id.to_owned());
                let place = if nodes.len() > 1 { format!(" node {node}:") } else { String::new() };
                let text = format!("[{}]{place} {it}", format_time(time_ms));
                faults.push(Fault { time_ms, node: *node, kind, api, client_id, text });
            };
            for (at, it) in history.faults.iter().filter(|(at, it)| *at > since && may_describe(&it.resource)) {
                list(*at, it.kind.name(), &it.api, &it.client_id, it);
            }
            for (at, it) in history.races.iter().filter(|(at, it)| *at > since && it.resource.iter().all(may_describe))
            {
                list(*at, it.race.name(), &it.api, &it.client_id, it);
                races.insert(it.race);
            }
            let mut add = |at: Stamp, effect, names: &[Name], text| {
                if at > since && names.iter().all(may_describe) {
                    effects.push((at, Effect { effect, text }));
                }
            };
            for eviction @ Eviction { at, group, .. } in &history.evictions {
                for (partition, offsets) in redelivered(eviction, nodes, &readings) {
                    let what = match (offsets.start, offsets.end - 1) {
                        (first, last) if first == last => format!("Offset {first} of {partition} was"),
                        (first, last) => format!("Offsets {first} to {last} of {partition} were"),
                    };
                    let names = [Name::Group(group.clone()), Name::Topic(partition.topic.clone())];
                    add(*at, "redelivered", &names, format!("{what} delivered again to group {group:?}."));
                }
            }
            for it in &history.duplicates {
                let (client, records, topic) = (&it.client_id, counted(it.records, "record"), &it.topic);
                let text = format!(
                    "Client {client:?} wrote {records} twice to topic {topic:?}, because it retried without idempotence."
                );
                add(it.at, "written-twice", &[Name::Topic(topic.clone())], text);
            }
            for id in &history.open_transactions {
                let text = format!("The transaction of {id:?} is still open, and blocks read_committed consumers.");
                add(Stamp::MAX, "open-transaction", &[Name::TransactionalId(id.clone())], text);
            }
        }
        let hints = races.into_iter().map(|race| format!("{}: {}", race.name(), hint(race)));
        effects.extend(hints.map(|text| (Stamp::MAX, Effect { effect: "race", text })));
        faults.sort_by_key(|it| it.time_ms);
        effects.sort_by_key(|(at, _)| *at);
        let omitted = effects.len().saturating_sub(EFFECTS_MAX);
        let effects = effects.into_iter().skip(omitted).map(|(_, effect)| effect).collect();
        let report = Report { seed, kinds: kinds.names(), count, faults, effects, text: String::new() };
        Report { text: report.render(omitted), ..report }
    }

    fn render(&self, omitted_effects: usize) -> String {
        let Report { seed, count, faults, effects, .. } = self;
        if *count == 0 {
            return format!(
                "Chaos with seed {seed} injected no fault, so no failure handling was tested. Faults are triggered when \
                 clients produce, fetch or commit. Check that they use this broker, and that the chosen kinds apply to them."
            );
        }
        let omitted = |count: u64| (count > 0).then(|| format!("  ({count} not shown)"));
        let mut lines = vec![format!("Chaos with seed {seed} injected {}:", counted(*count, "fault"))];
        lines.extend(omitted(count.saturating_sub(faults.len() as u64)));
        lines.extend(faults.iter().map(|it| format!("  {}", it.text)));
        lines.extend((!effects.is_empty()).then(|| "Effects that the broker saw:".to_owned()));
        lines.extend(omitted(omitted_effects as u64));
        lines.extend(effects.iter().map(|it| format!("  {}", it.text)));
        lines.push(CAVEATS.to_owned());
        lines.join("\n")
    }
}

fn hint(race: Race) -> &'static str {
    match race {
        Race::Topic => "A topic was used just after its creation. Retry the request, even if the topic is listed.",
        Race::Partition => "A partition was used just after it was added. Refresh the metadata, and retry the request.",
        Race::Config => {
            "A setting was used just after it changed. Poll until you see the new value, or retry the write."
        }
        Race::Acl => "An ACL was used just after it changed. Poll until you see the change, or retry the request.",
        Race::Deletion => "A topic was looked up just after its deletion. Poll until it is no longer listed.",
        Race::Coordinator => "A coordinator was used before it had loaded. Find it again, and retry the request.",
        Race::Markers => "A transaction began before the previous one was complete. Retry the request.",
    }
}

/// The readings of all nodes by partition and client id, oldest first.
type Readings<'a> = BTreeMap<(&'a TopicPartition, &'a str), Vec<&'a Reading>>;

fn readings_by_client(nodes: &[(i32, History)]) -> Readings<'_> {
    let mut all = Readings::new();
    for reading in nodes.iter().flat_map(|(_, history)| &history.readings) {
        all.entry((&reading.partition, &reading.client_id)).or_default().push(reading);
    }
    all.values_mut().for_each(|readings| readings.sort_by_key(|it| it.at));
    all
}

/// Returns the offsets from where the group resumed after the eviction, up to where the member had been.
///
/// A Fetch names no group. It is attributed to the group whose offsets its client has just read.
fn redelivered<'a>(
    eviction: &'a Eviction,
    nodes: &'a [(i32, History)],
    readings: &Readings<'a>,
) -> BTreeMap<&'a TopicPartition, Range<i64>> {
    let period = eviction.at..eviction.until;
    let resumptions = nodes.iter().flat_map(|(_, history)| &history.resumptions);
    let mut resumptions = Vec::from_iter(resumptions.filter(|it| period.contains(&it.at)));
    resumptions.sort_by_key(|it| it.at);
    // Going backwards, this holds the time of each client's next resumption, which may be for another group.
    let mut superseded = BTreeMap::new();
    let mut found = BTreeMap::new();
    for resumption in resumptions.into_iter().rev() {
        let partition = &resumption.partition;
        let until = superseded.insert((partition, &resumption.client_id), resumption.at).unwrap_or(eviction.until);
        let before_and_after = |client_id: &'a str| {
            let all = readings.get(&(partition, client_id)).map_or(&[][..], Vec::as_slice);
            all.split_at(all.partition_point(|it| it.at < resumption.at))
        };
        let committing = || eviction.offsets.iter().find(|(it, _)| it == partition).map(|(_, offset)| *offset);
        let fetched = || before_and_after(&eviction.client_id).0.last().map(|it| it.next_offset);
        if resumption.group == eviction.group
            && let Some(resumed) = before_and_after(&resumption.client_id).1.first().filter(|it| it.at < until)
        {
            found.insert(partition, resumed.first_offset..committing().or_else(fetched).unwrap_or(0));
        }
    }
    found.retain(|_, offsets| !offsets.is_empty());
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Kinds, Recorder};

    fn orders() -> TopicPartition {
        TopicPartition::new("orders", 0)
    }

    fn effects(nodes: &[&Recorder], period: Period, may_describe: &dyn Fn(&Name) -> bool) -> Vec<String> {
        let nodes = Vec::from_iter((1..).zip(nodes.iter().map(|it| it.history().clone())));
        let settings = Settings { seed: 1, kinds: Kinds::default() };
        let report = Report::new(settings, &nodes, period, may_describe, &|ms| ms.to_string());
        report.effects.into_iter().map(|it| it.text).collect()
    }

    fn all_effects(nodes: &[&Recorder]) -> Vec<String> {
        effects(nodes, Period::SinceStartup, &|_| true)
    }

    /// Returns a leader and a coordinator. Client `a` has fetched up to offset 30 and was evicted, and `b` takes over.
    fn evicted(committing: &[(TopicPartition, i64)]) -> (Recorder, Recorder) {
        let (mut leader, mut coordinator) = (Recorder::default(), Recorder::default());
        leader.on_fetched((1, "a"), orders(), 0, true, 1);
        leader.on_fetched((1, "a"), orders(), 30, false, 2);
        coordinator.on_evicted("g", "a", committing, 3);
        coordinator.on_offset_fetched("g", "b", orders(), 4);
        (leader, coordinator)
    }

    #[test]
    fn redelivery_is_reported_once_the_records_have_gone_out_again() {
        for (committing, last) in [(&[(orders(), 20)][..], 19), (&[], 29)] {
            let (mut leader, coordinator) = evicted(committing);
            assert!(all_effects(&[&leader, &coordinator]).is_empty());
            leader.on_fetched((2, "b"), orders(), 10, true, 5);
            let expected = format!("Offsets 10 to {last} of orders-0 were delivered again to group \"g\".");
            assert_eq!(all_effects(&[&leader, &coordinator]), [expected]);
            let no_topics = |name: &Name| !matches!(name, Name::Topic(_));
            assert!(effects(&[&leader, &coordinator], Period::SinceStartup, &no_topics).is_empty());
        }
    }

    #[test]
    fn reading_in_another_group_or_after_a_reset_is_no_redelivery() {
        let others: [fn(&mut Recorder); 2] = [|it| it.on_offset_fetched("h", "b", orders(), 5), |it| it.reset(5)];
        for other in others {
            let (mut leader, mut coordinator) = evicted(&[]);
            other(&mut coordinator);
            leader.on_fetched((2, "b"), orders(), 0, true, 6);
            assert!(all_effects(&[&leader, &coordinator]).is_empty());
        }
    }

    #[test]
    fn duplicates_are_counted_across_different_batches() {
        let mut node = Recorder::default();
        assert!(!node.compares_records(1, 0));
        node.on_produce_response_lost(1, 1);
        node.on_produced((1, "p"), "t", &[7, 8]);
        node.on_produced((1, "p"), "t", &[7]);
        assert!(all_effects(&[&node]).is_empty() && node.compares_records(2, 2));
        node.on_produced((2, "p"), "t", &[7, 8, 7, 7, 9]);
        assert!(!node.compares_records(2, 3));
        node.reset(4);
        assert!(all_effects(&[&node])[0].starts_with("Client \"p\" wrote 3 records twice"));
        assert!(effects(&[&node], Period::SinceReset, &|_| true).is_empty());
    }
}
