//! Builds the report of a cluster from the facts of its nodes.

use super::consumers::Busy;
use super::facts::{Entry, Facts, Role};
use super::history::{self, History};
use super::notes::{self, Kind, Note};
use super::rows::{State, Topic, View};
use super::words::{client_name, listed, quoted, shown};
use super::{consumers, joins, screen};
use crate::rules::{ClientIds, Coverage, capitalized};
use serde::Serialize;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

const TOPICS_MAX: usize = 200;

#[derive(Clone, Copy, Debug)]
pub struct Scope {
    /// A mark, or 0 for everything.
    pub since: i64,
    pub coverage: Coverage,
}

/// What the report may or may not show.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Visible<'a> {
    Topic(&'a str),
    Group(&'a str),
    /// The clients that have used no topic.
    Clients,
    /// The ids of clients without a known group. They may contain a group id or a transactional id.
    ClientIds,
}

#[derive(Debug, Serialize)]
pub struct Report {
    /// The most important part of the other fields, for a terminal.
    pub text: String,
    notes: Vec<String>,
    topics: Vec<Topic>,
    more: usize,
}

struct Candidate {
    topic: Topic,
    notes: Vec<Note>,
    time_ms: i64,
    /// An idle topic is left out of the text, unless there is no other.
    is_idle: bool,
}

pub fn summarize(nodes: &[Facts], scope: Scope, may_see: &dyn Fn(Visible<'_>) -> bool) -> Report {
    let gap = gap(nodes, scope);
    let mut candidates = candidates(nodes, scope.since, may_see);
    let mut notes = Vec::from_iter(gap.map(|gap| format!("{gap}, so these figures are incomplete.")));
    if gap.is_some() {
        candidates.iter_mut().for_each(|it| it.notes.retain(|(kind, _)| kind.is_certain()));
    } else if may_see(Visible::Clients) {
        notes.extend(of_clients(nodes, scope.since, may_see));
    }
    let (idle, others): (Vec<_>, Vec<_>) = candidates.into_iter().partition(|it| it.is_idle);
    let (idle, mut topics) = (ranked(idle), ranked(others));
    let text = screen::text(&notes, if topics.is_empty() { &idle } else { &topics });
    topics.extend(idle);
    let more = topics.len().saturating_sub(TOPICS_MAX);
    topics.truncate(TOPICS_MAX);
    topics.iter_mut().for_each(Topic::truncate);
    Report { text, notes, topics, more }
}

/// Returns why facts may be missing.
fn gap(nodes: &[Facts], Scope { since, coverage }: Scope) -> Option<&'static str> {
    let connections = nodes.iter().flat_map(|it| it.connections.iter()).map(|(_, it)| it);
    let first_ms = connections.filter(|it| it.mark >= since).map(|it| it.time_ms).min();
    let first_ms = if since > 0 { Some(since) } else { first_ms };
    if !matches!(coverage, Coverage::AllBrokers) {
        Some("Not every broker has reported")
    } else if nodes.iter().any(|it| it.mark < since) {
        Some("Not every broker knows this mark")
    } else if nodes.iter().any(|it| (since == 0 && it.has_restarted) || first_ms.is_some_and(|ms| ms < it.started_ms)) {
        Some("A broker has started or restarted in the meantime")
    } else {
        nodes.iter().any(|it| it.has_dropped(since)).then_some("There was more activity than a broker keeps")
    }
}

fn candidates(nodes: &[Facts], since: i64, may_see: &dyn Fn(Visible<'_>) -> bool) -> Vec<Candidate> {
    let existing = BTreeMap::from_iter(nodes.iter().flat_map(|it| &it.existing).map(|it| ((&*it.0, it.1), it.2)));
    let closed = BTreeMap::from_iter(nodes.iter().enumerate().flat_map(|(node, facts)| {
        facts.connections.iter().filter_map(move |((number, _), it)| Some(((node, *number), it.fact.closed_ms?)))
    }));
    let histories = history::by_topic(nodes, since);
    let ids = if may_see(Visible::ClientIds) { ClientIds::All } else { ClientIds::OfGroups };
    let mut candidates = Vec::new();
    let consumers = Vec::from_iter(histories.values().map(|history| consumers::of(history, &closed, since)));
    let mut busy = Busy::default();
    histories.values().zip(&consumers).for_each(|(history, consumers)| busy.add(history, consumers));
    for ((key @ (name, _), history), consumers) in histories.iter().zip(consumers) {
        let state = if existing.contains_key(key) { State::Exists } else { State::Deleted };
        let Some(time_ms) = last_use(history, state, since).filter(|_| may_see(Visible::Topic(name))) else { continue };
        let view = View::new(history, consumers, &busy, since, ids, |it| may_see(Visible::Group(it)));
        let used = history.logs.keys().last().map_or(0, |index| index.unsigned_abs() as usize + 1);
        let partitions = existing.get(key).copied().unwrap_or(used);
        let topic = Topic { topic: (*name).to_owned(), partitions, state, ..view.rows() };
        let notes = notes::of(name, &view);
        candidates.push(Candidate { topic, is_idle: notes.is_empty() && view.is_idle(), notes, time_ms });
    }
    // Clients also ask for a topic just before it is created, and after it was deleted.
    let mut known = BTreeSet::from_iter(existing.keys().chain(histories.keys()).map(|(name, _)| *name));
    for (name, entry) in nodes.iter().flat_map(|it| it.missing.iter()) {
        if entry.mark >= since && known.insert(name) && may_see(Visible::Topic(name)) {
            let who = capitalized(client_name(shown(ids, &entry.fact)));
            let notes = vec![(Kind::Missing, format!("{who} asked for this topic."))];
            let topic = Topic { topic: name.clone(), ..Topic::default() };
            candidates.push(Candidate { topic, notes, time_ms: entry.time_ms, is_idle: false });
        }
    }
    candidates
}

/// Returns `None` if nobody has used the topic since the mark.
fn last_use(history: &History<'_>, state: State, since: i64) -> Option<i64> {
    // A connection keeps its position in a topic that an earlier test has deleted.
    let reads = history.reads.iter().map(|(_, it)| it);
    let reads = reads.filter(|it| state == State::Exists || !it.fact.is_continued || !it.fact.offsets.is_empty());
    let times = reads.map(|it| (it.mark, it.time_ms));
    let times = times.chain(history.writes.iter().map(|it| (it.mark, it.time_ms)));
    let times = times.chain(history.shares.iter().map(|it| (it.mark, it.time_ms)));
    let times = times.chain(history.commits.values().flat_map(BTreeMap::values).map(|it| (it.mark, it.time_ms)));
    times.filter(|(mark, _)| *mark >= since).map(|(_, time_ms)| time_ms).max()
}

/// Puts the topics with the rarest notes first. A note that most topics of a suite get describes a habit of its
/// tests, and does not explain why one of them failed. Each kind of note gets one topic before any gets a second.
fn ranked(mut candidates: Vec<Candidate>) -> Vec<Topic> {
    let mut counts = BTreeMap::<Kind, usize>::new();
    for kind in candidates.iter().flat_map(|it| BTreeSet::from_iter(it.notes.iter().map(|(kind, _)| *kind))) {
        *counts.entry(kind).or_default() += 1;
    }
    candidates.sort_by_key(|it| Reverse(it.time_ms));
    let mut turns = BTreeMap::<_, usize>::new();
    let mut ranked = Vec::from_iter(candidates.into_iter().enumerate().map(|(age, it)| {
        let rarest = it.notes.iter().map(|(kind, _)| (counts[kind], *kind)).min();
        let turn = turns.entry(rarest).or_default();
        *turn += 1;
        ((rarest.is_none(), *turn, rarest), age, it)
    }));
    ranked.sort_by_key(|(rank, ..)| *rank);
    // The latest topic is at least second, because a run often ends at its first failure.
    if let Some(latest @ 2..) = ranked.iter().position(|(_, age, _)| *age == 0) {
        ranked[1..=latest].rotate_right(1);
    }
    let finish = |it: Candidate| Topic { notes: it.notes.into_iter().map(|(_, text)| text).collect(), ..it.topic };
    ranked.into_iter().map(|(.., it)| finish(it)).collect()
}

/// Returns notes about the clients that appear under no topic.
fn of_clients(nodes: &[Facts], since: i64, may_see: &dyn Fn(Visible<'_>) -> bool) -> Vec<String> {
    let mut clients = BTreeMap::new();
    let (mut writers, mut readers) = (BTreeSet::new(), BTreeSet::new());
    for facts in nodes {
        for (_, Entry { fact, time_ms, .. }) in facts.connections.iter().filter(|(_, it)| it.mark >= since) {
            let (role, is_new, last_ms) = clients.entry(&fact.client.id).or_insert((fact.role, false, *time_ms));
            *last_ms = (*time_ms).max(*last_ms);
            (*role, *is_new) = (fact.role.max(*role), *is_new || fact.is_new);
        }
        let writes = facts.writes.iter().filter(|(_, it)| it.mark >= since);
        writers.extend(writes.filter_map(|(_, it)| Some(&it.fact.client.as_ref()?.id)));
        readers.extend(facts.reads.iter().filter(|(_, it)| it.mark >= since).map(|(_, it)| &it.fact.client.id));
        readers.extend(facts.shares.iter().filter(|(_, it)| it.mark >= since).map(|(_, it)| &it.fact.client.id));
    }
    let waits = joins::notes(nodes, since, &readers, |group| may_see(Visible::Group(group)));
    if clients.is_empty() && readers.is_empty() && waits.is_empty() {
        return vec![without_kafka_clients(nodes, since).to_owned()];
    }
    let kinds = [
        (Role::Producer, &writers, "Producer", "connected, but wrote nothing"),
        (Role::Member, &readers, "Consumer", "asked to join a group, but fetched nothing"),
        (Role::Unknown, &readers, "Client", "connected, but wrote and read nothing"),
    ];
    let notes = kinds.into_iter().filter_map(|(role, active, noun, what)| {
        let mut ids = Vec::from_iter(clients.iter().filter(|(id, it)| it.0 == role && it.1 && !active.contains(*id)));
        ids.sort_by_key(|(_, (.., last_ms))| Reverse(*last_ms));
        let plural = if ids.len() > 1 { "s" } else { "" };
        (!ids.is_empty()).then(|| format!("{noun}{plural} {} {what}.", listed(ids.iter().map(|it| quoted(it.0)), ", ")))
    });
    waits.into_iter().chain(notes).collect()
}

fn without_kafka_clients(nodes: &[Facts], since: i64) -> &'static str {
    if nodes.iter().any(|it| it.registry_mark >= Some(since)) {
        "Clients used only the schema registry."
    } else if nodes.iter().any(|it| it.has_connections) {
        "No client sent a request."
    } else {
        "No client connected."
    }
}
