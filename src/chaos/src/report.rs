//! The faults of all nodes and their effects. A coordinator sees an eviction, and a leader sees the records go out again,
//! so effects are found here and not on one node.

mod spared;
mod text;

use crate::deliveries::Deliveries;
use crate::history::{Eviction, History, Name, Spared, Stamp};
use crate::kinds::{Race, Settings};
use ottla_base::words::counted;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;

const EFFECTS_MAX: usize = 200;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Period {
    SinceStartup,
    SinceReset,
}

impl Period {
    fn start(self, history: &History) -> Stamp {
        match self {
            Period::SinceStartup => 0,
            Period::SinceReset => history.last_reset,
        }
    }
}

/// The JSON of `GET /control/chaos`.
#[derive(Debug, Serialize)]
pub struct Report {
    seed: u32,
    kinds: Vec<&'static str>,
    count: u64,
    counts: BTreeMap<String, u64>,
    faults: Vec<Fault>,
    effects: Vec<Effect>,
    spared: Vec<SparedGroup>,
    spared_text: String,
    text: String,
}

#[derive(Debug, Serialize)]
struct Fault {
    time_ms: i64,
    node: i32,
    kind: &'static str,
    api: String,
    client_id: String,
    /// The group, topic or transactional id.
    #[serde(skip)]
    subject: Option<String>,
    text: String,
}

#[derive(Clone, Debug, Serialize)]
struct Effect {
    effect: &'static str,
    /// The group, topic or transactional id.
    #[serde(skip)]
    subject: Option<String>,
    text: String,
}

#[derive(Debug, Serialize)]
struct SparedGroup {
    group: String,
    reason: Spared,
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
        let (mut counts, mut faults, mut effects) = (BTreeMap::<String, u64>::new(), Vec::new(), Vec::new());
        let mut races = BTreeSet::new();
        let deliveries = Deliveries::new(nodes.iter().map(|(_, history)| history));
        let mut spared = spared::reasons(&deliveries, kinds, period);
        for (node, history) in nodes {
            let since = period.start(history);
            let injected = if period == Period::SinceReset { &history.counts_since_reset } else { &history.counts };
            injected.iter().for_each(|(kind, count)| *counts.entry(kind.clone()).or_default() += count);
            let mut list = |at: Stamp, kind, api: &str, client_id: &str, name: Option<&Name>, it: &dyn Display| {
                let (time_ms, api, client_id) = (at / 1000, api.to_owned(), client_id.to_owned());
                let place = if nodes.len() > 1 { format!(" node {node}:") } else { String::new() };
                let text = format!("[{}]{place} {it}", format_time(time_ms));
                faults.push(Fault {
                    time_ms,
                    node: *node,
                    kind,
                    api,
                    client_id,
                    subject: name.map(Name::to_string),
                    text,
                });
            };
            for (at, it) in history.faults.iter().filter(|(at, it)| *at > since && may_describe(&it.resource)) {
                list(*at, it.kind.name(), &it.api, &it.client_id, Some(&it.resource), it);
            }
            for (at, it) in history.races.iter().filter(|(at, it)| *at > since && it.resource.iter().all(may_describe))
            {
                list(*at, it.race.name(), &it.api, &it.client_id, it.resource.as_ref(), it);
                races.insert(it.race);
            }
            let mut add = |at: Stamp, effect, names: &[Name], text| {
                if at > since && names.iter().all(may_describe) {
                    effects.push((at, Effect { effect, subject: names.first().map(Name::to_string), text }));
                }
            };
            for eviction @ Eviction { at, group, .. } in history.evictions.iter().filter(|it| it.at > since) {
                for (partition, offsets) in deliveries.redelivered(eviction) {
                    spared.remove(group.as_str());
                    let what = match (offsets.start, offsets.end - 1) {
                        (first, last) if first == last => format!("Offset {first} of {partition} was"),
                        (first, last) => format!("Offsets {first} to {last} of {partition} were"),
                    };
                    let names = [Name::Group(group.clone()), Name::Topic(partition.topic.clone())];
                    add(*at, "redelivered", &names, format!("{what} delivered again to group {group:?}."));
                }
            }
            for (group, state) in history.groups.iter().filter(|(_, state)| state.start_committed_at > since) {
                let text =
                    format!("Chaos committed the offsets at which group {group:?} began, so that it skips no record.");
                add(state.start_committed_at, "start-committed", &[Name::Group(group.clone())], text);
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
        effects.extend(hints.map(|text| (Stamp::MAX, Effect { effect: "race", subject: None, text })));
        faults.sort_by_key(|it| it.time_ms);
        effects.sort_by_key(|(at, _)| *at);
        let effects = Vec::from_iter(effects.into_iter().map(|(_, effect)| effect));
        spared.retain(|group, _| may_describe(&Name::Group((*group).to_owned())));
        let spared =
            Vec::from_iter(spared.into_iter().map(|(group, reason)| SparedGroup { group: group.into(), reason }));
        let report = Report {
            seed,
            kinds: kinds.names(),
            count: counts.values().sum(),
            counts,
            faults,
            effects: effects[effects.len().saturating_sub(EFFECTS_MAX)..].to_vec(),
            spared_text: text::of_spared(&spared),
            spared,
            text: String::new(),
        };
        Report { text: text::of_report(&report, &effects), ..report }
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::LostRace;
    use crate::{Injected, Kind, Kinds, Recorder};
    use ottla_diagnostics::TopicPartition;

    fn orders() -> TopicPartition {
        TopicPartition::new("orders", 0)
    }

    fn report(nodes: &[&Recorder], period: Period, may_describe: &dyn Fn(&Name) -> bool) -> Report {
        let nodes = Vec::from_iter((1..).zip(nodes.iter().map(|it| it.history().clone())));
        let settings = Settings { seed: 1, kinds: Kinds::default() };
        Report::new(settings, &nodes, period, may_describe, &|ms| ms.to_string())
    }

    fn effects(nodes: &[&Recorder], period: Period, may_describe: &dyn Fn(&Name) -> bool) -> Vec<String> {
        report(nodes, period, may_describe).effects.into_iter().map(|it| it.text).collect()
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
        coordinator.on_offset_fetched("g", "b", (orders(), None), 4);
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
    fn redelivery_is_reported_after_two_evictions_in_a_row() {
        let (mut leader, mut coordinator) = evicted(&[]);
        coordinator.on_joining("g", 0, 5);
        coordinator.on_evicted("g", "a", &[], 6);
        coordinator.on_offset_fetched("g", "a", (orders(), None), 7);
        leader.on_fetched((2, "a"), orders(), 0, true, 8);
        let expected = "Offsets 0 to 29 of orders-0 were delivered again to group \"g\".";
        assert_eq!(all_effects(&[&leader, &coordinator]), [expected]);
    }

    #[test]
    fn reading_in_another_group_or_after_a_reset_is_no_redelivery() {
        let others: [fn(&mut Recorder); 2] =
            [|it| it.on_offset_fetched("h", "b", (orders(), None), 5), |it| it.reset(5)];
        for other in others {
            let (mut leader, mut coordinator) = evicted(&[]);
            other(&mut coordinator);
            leader.on_fetched((2, "b"), orders(), 0, true, 6);
            assert!(all_effects(&[&leader, &coordinator]).is_empty());
        }
    }

    #[test]
    fn a_group_is_listed_with_its_reason_until_it_receives_a_record_twice() {
        let reason = |node: &Recorder| report(&[node], Period::SinceReset, &|_| true).spared.pop().map(|it| it.reason);
        let mut node = Recorder::default();
        node.on_joining("g", 0, 1);
        assert_eq!(reason(&node), Some(Spared::OwnOffsets));
        node.on_offset_fetched("g", "a", (orders(), None), 2);
        assert_eq!(reason(&node), Some(Spared::NoRecords));
        node.on_fetched((1, "a"), orders(), 0, true, 3);
        assert_eq!(reason(&node), Some(Spared::NoOpportunity));
        node.on_spared("g", Spared::SharedClientId, 4);
        assert_eq!(reason(&node), Some(Spared::SharedClientId));
        node.on_evicted("g", "a", &[], 5);
        assert_eq!(reason(&node), Some(Spared::NotReadAgain));
        assert!(report(&[&node], Period::SinceReset, &|_| false).spared.is_empty());
        node.on_offset_fetched("g", "a", (orders(), None), 6);
        node.on_fetched((1, "a"), orders(), 0, true, 7);
        assert_eq!(reason(&node), None);
        node.reset(8);
        assert_eq!(reason(&node), None);
        node.on_group_request("g", 9);
        assert_eq!(reason(&node), Some(Spared::NoRecords));
    }

    #[test]
    fn the_text_of_a_large_suite_is_short_and_begins_with_the_effects() {
        let mut node = Recorder::default();
        for number in 0..300 {
            let name = &format!("test-{number}");
            node.on_evicted(name, name, &[(orders(), 5)], 1);
            node.on_offset_fetched(name, name, (orders(), None), 1);
            node.on_fetched((number, name), orders(), 0, number < 250, 1);
            for kind in [Kind::Evict, Kind::Delay] {
                let (api, client_id, outcome) = Default::default();
                node.on_injected(Injected { kind, api, client_id, resource: Name::Group(name.clone()), outcome }, 1);
            }
        }
        let Report { text, spared, .. } = report(&[&node], Period::SinceStartup, &|_| true);
        assert!(text.starts_with("Chaos with seed 1 injected 600 faults: 300 delay, 300 evict.\nEffects"), "{text}");
        assert!(text.lines().count() <= 20 && !text.contains("delay: "), "{text}");
        assert!(text.contains("(246 more like these)") && text.contains("and 40 more."), "{text}");
        assert_eq!(spared.len(), 50);
    }

    #[test]
    fn harmless_faults_displace_neither_one_with_an_effect_nor_a_rare_one() {
        let (mut leader, mut coordinator) = evicted(&[]);
        leader.on_fetched((2, "b"), orders(), 10, true, 5);
        let faults = [(Kind::Disconnect, "other"), (Kind::Evict, "g"), (Kind::Evict, "other")];
        for (at, (kind, group)) in (10..).zip(faults) {
            let (api, client_id, outcome) = Default::default();
            coordinator
                .on_injected(Injected { kind, api, client_id, resource: Name::Group(group.into()), outcome }, at);
        }
        for at in 20..35 {
            let (api, client_id, resource, error, after_ms) = Default::default();
            leader.on_race_lost(LostRace { race: Race::Markers, api, client_id, resource, error, after_ms }, at);
        }
        let text = report(&[&leader, &coordinator], Period::SinceStartup, &|_| true).text;
        let times = Vec::from_iter(text.lines().filter_map(|it| Some(it.strip_prefix("  [")?.split_once(']')?.0)));
        assert_eq!(times, ["11", "10", "12", "33", "34"], "{text}");
    }

    #[test]
    fn duplicates_and_their_remedy_precede_the_harmless_effects() {
        let mut node = Recorder::default();
        let (api, client_id, outcome) = Default::default();
        let resource = Name::Topic("t".into());
        node.on_injected(Injected { kind: Kind::LostResponse, api, client_id, resource, outcome }, 1);
        ["f", "g", "h"].into_iter().for_each(|group| node.on_start_committed(group, 1));
        node.on_produce_response_lost(1, 2);
        (1..=2).for_each(|connection| node.on_produced((connection, "p"), "t", &[7]));
        let text = report(&[&node], Period::SinceStartup, &|_| true).text;
        let expected = ["wrote 1 record twice", "Enable idempotence", "Chaos committed", "(2 more like these)"];
        assert_eq!(
            expected.map(|part| text.lines().position(|it| it.contains(part))),
            [2, 3, 4, 5].map(Some),
            "{text}"
        );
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
