//! Formats the command's output: the plan, its reassignment JSON, and progress lines. Pure.

use super::moves::{Moves, Progress, SkipReason, Task, Wait};
use super::plan::Note;
use super::snapshot::{Broker, Proposal, Snapshot};
use crate::words::{bytes, counted, some_of};
use ottla_client::TopicPartition;
use std::collections::{BTreeMap, BTreeSet};

/// The minimum and maximum intervals between progress lines.
const LINE_MS_MIN: u64 = 5_000;
const LINE_MS_MAX: u64 = 60_000;

#[derive(Clone, Copy, Debug, Default)]
struct Load {
    replicas: usize,
    leaders: usize,
    bytes: u64,
}

/// Formats a table of each broker's load before and after the plan.
pub(super) fn table(snapshot: &Snapshot, proposal: &Proposal, drain: &BTreeSet<i32>) -> Vec<String> {
    let tasks: BTreeMap<&TopicPartition, &Task> = proposal.tasks.iter().map(|it| (&it.partition, it)).collect();
    let live = snapshot.live();
    let mut loads: BTreeMap<i32, [Load; 2]> = BTreeMap::new();
    for it in &snapshot.partitions {
        let before = it.replicas();
        let after = tasks.get(&it.name).map_or(&before, |task| &task.to);
        let is_new = |id: &i32| !before.contains(id) || it.reassignment.iter().any(|it| it.adding.contains(id));
        let can_lead = |id: &i32| live.contains(id) && (it.seen.isr.contains(id) || is_new(id));
        let stays = it.seen.leader.filter(|id| after.contains(id));
        let leader = after.first().copied().filter(can_lead).or(stays).or_else(|| after.iter().copied().find(can_lead));
        for (when, (replicas, leader)) in [(&before, it.seen.leader), (after, leader)].into_iter().enumerate() {
            for id in replicas {
                let load = &mut loads.entry(*id).or_default()[when];
                load.replicas += 1;
                load.bytes += it.size_bytes();
            }
            if let Some(id) = leader {
                loads.entry(id).or_default()[when].leaders += 1;
            }
        }
    }
    let mut rows = vec![["BROKER", "RACK", "REPLICAS", "LEADERS", "SIZE", "STATE"].map(str::to_owned)];
    for (id, broker) in &snapshot.brokers {
        let [before, after] = loads.get(id).copied().unwrap_or_default();
        rows.push([
            id.to_string(),
            broker.rack.as_ref().map_or("-".to_owned(), |rack| rack.escape_debug().to_string()),
            format!("{} -> {}", before.replicas, after.replicas),
            format!("{} -> {}", before.leaders, after.leaders),
            format!("{} -> {}", bytes(before.bytes), bytes(after.bytes)),
            state(broker) + if drain.contains(id) { ", drain" } else { "" },
        ]);
    }
    let rows = ottla_base::words::padded(&rows, 0, |cell| cell.chars().count());
    rows.iter().map(|row| row.join("  ").trim_end().to_owned()).collect()
}

fn state(broker: &Broker) -> String {
    match broker.offline_dirs() {
        _ if broker.is_unregistered => "unregistered".to_owned(),
        _ if !broker.is_alive => "down".to_owned(),
        _ if broker.is_cordoned() => "cordoned".to_owned(),
        0 => "up".to_owned(),
        offline => format!("{offline} of {} directories offline", broker.volumes.len()),
    }
}

/// Summarises the copies, bytes and leader changes of the plan.
pub(super) fn summary(snapshot: &Snapshot, proposal: &Proposal) -> Vec<String> {
    let tasks = &proposal.tasks;
    let copies: usize = tasks.iter().map(|it| it.adding().count()).sum();
    let leaders = tasks.iter().filter(|it| it.to.first().copied() != it.leader).count();
    let mut lines = vec![format!(
        "Plan: {} ({}) in {}, {}.",
        counted(copies, "copy"),
        bytes(tasks.iter().map(Task::bytes).sum()),
        counted(tasks.iter().filter(|it| it.copies()).count(), "move"),
        counted(leaders, "new leader"),
    )];
    lines.extend(proposal.notes.iter().map(note));
    let running = snapshot.partitions.iter().filter(|it| it.reassignment.is_some()).count();
    if running > 0 {
        lines.push(format!("It begins from the result of {}.", counted(running, "running reassignment")));
    }
    lines
}

fn note(note: &Note) -> String {
    match note {
        Note::MixedRacks { without_rack } => format!(
            "Only some brokers have a broker.rack (not {}). No partition gets more racks, so counts may stay uneven.",
            some_of(without_rack)
        ),
        Note::ForRacks { copies } => format!("To spread partitions over more racks: {}.", counted(*copies, "copy")),
        Note::ForTopics { copies, topics } => format!(
            "To even out single topics, with no effect on the totals: {}. Uneven now: {}.",
            counted(*copies, "copy"),
            some_of(topics)
        ),
    }
}

/// Lists the goals that the plan does not meet, with the reasons.
pub(crate) fn shortfalls(snapshot: &Snapshot, proposal: &Proposal, drain: &BTreeSet<i32>) -> Vec<String> {
    let mut lines = Vec::new();
    for ((broker, reason), partitions) in &proposal.undrained {
        lines.push(format!("Broker {broker} cannot be drained of {}: {reason}.", some_of(partitions)));
    }
    for (reason, partitions) in &proposal.few_racks {
        lines.push(format!("Too few racks for {}: {reason}.", some_of(partitions)));
    }
    for id in &proposal.too_full {
        lines.push(format!("Broker {id} gets less than its share: it has no space left below --max-disk-percent."));
    }
    for (id, broker) in snapshot.brokers.iter().filter(|(id, _)| !drain.contains(*id)) {
        let state = match broker.is_alive {
            false => "is down, and keeps its replicas",
            true if broker.is_cordoned() => {
                "is cordoned. No assignment may name it, so its partitions stay as they are"
            }
            true => continue,
        };
        if snapshot.partitions.iter().any(|it| it.seen.replicas.contains(id)) {
            lines.push(format!("Broker {id} {state}. --drain {id} moves them."));
        }
    }
    lines
}

pub(crate) fn skipped_partitions(skipped: &BTreeMap<TopicPartition, SkipReason>) -> Vec<String> {
    let mut by_reason: BTreeMap<String, Vec<&TopicPartition>> = BTreeMap::new();
    for (partition, why) in skipped {
        by_reason.entry(why.to_string()).or_default().push(partition);
    }
    by_reason.iter().map(|(why, partitions)| format!("Left alone: {}: {why}.", some_of(partitions))).collect()
}

/// Formats the plan for `kafka-reassign-partitions`, with one line per partition.
pub(super) fn json(proposal: &Proposal) -> String {
    let mut changes: Vec<&Task> = proposal.tasks.iter().filter(|it| it.from != it.to).collect();
    changes.sort_by(|a, b| a.partition.cmp(&b.partition));
    let line = |Task { partition, to, .. }: &Task| {
        let (topic, replicas) = (serde_json::json!(partition.topic), serde_json::json!(to));
        format!("\n{{\"topic\":{topic},\"partition\":{},\"replicas\":{replicas}}}", partition.partition)
    };
    let lines: Vec<String> = changes.into_iter().map(line).collect();
    format!("{{\"version\":1,\"partitions\":[{}\n]}}\n", lines.join(","))
}

/// Rate-limits progress lines. Lines are never overwritten, so a log file shows the same as a terminal.
#[derive(Debug, Default)]
pub(crate) struct Ticker {
    last: Option<(Progress, u64)>,
    reported: BTreeSet<Wait>,
    reported_ms: u64,
}

impl Ticker {
    pub(crate) fn lines(&mut self, moves: &Moves, now_ms: u64) -> Vec<String> {
        let mut lines = Vec::new();
        let progress = moves.progress();
        let is_due = self.last.is_none_or(|(last, at_ms)| {
            let is_time = now_ms - at_ms >= LINE_MS_MIN || moves.is_done();
            now_ms - at_ms >= LINE_MS_MAX || (last != progress && is_time)
        });
        let total = progress.done + progress.running + progress.queued;
        if is_due && total > 0 {
            self.last = Some((progress, now_ms));
            let (copied, all) = (bytes(progress.bytes_copied), bytes(progress.bytes_total));
            let Progress { done, running, .. } = progress;
            lines.push(format!("{done} of {} done, {running} running, {copied} of {all}", counted(total, "move")));
        }
        if now_ms - self.reported_ms >= LINE_MS_MAX {
            self.reported.clear();
        }
        for (wait, partitions) in moves.waits() {
            if self.reported.insert(wait) {
                self.reported_ms = now_ms;
                lines.push(format!("waiting: {}: {wait}", some_of(&partitions)));
            }
        }
        lines
    }
}
