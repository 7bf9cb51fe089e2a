//! `ghost-member`, `idle-member` and `rebalance-loop`.
//!
//! A ghost is reported once another member has waited two seconds for it. Only the classic Java consumer says why it
//! leaves a group, so others can also trigger `rebalance-loop` by unsubscribing after `max.poll.interval.ms`.

use super::merge::Case;
use super::words::{capitalized, counted, seconds};
use crate::diagnosis::{Diagnosis, Id, Subject};
use crate::groups::History;
use crate::observations::Observations;
use std::collections::BTreeMap;

const DROPOUTS_MIN: u64 = 3;

fn histories(nodes: &[Observations]) -> impl Iterator<Item = (&String, &History)> {
    nodes.iter().flat_map(|node| node.groups.histories.iter())
}

pub(crate) fn ghost_members(nodes: &[Observations]) -> impl Iterator<Item = Case> {
    histories(nodes).filter_map(|(group, history)| {
        let ghost = history.ghost.as_ref()?;
        let rest = match ghost.remaining_ms {
            ..500 => "until that member's session expired".to_owned(),
            ms => format!("and that member's session had {} left", seconds(ms)),
        };
        let setting = match ghost.is_classic {
            true => "session.timeout.ms in the consumer",
            false => "group.consumer.session.timeout.ms on the broker",
        };
        let remedy = match ghost.is_static {
            true => "A member with group.instance.id stays in its group when it closes: restart it with the same id",
            false if ghost.client.id.contains("-StreamThread-") => {
                "Kafka Streams stays in its group when it closes: pass CloseOptions that leave the group"
            }
            false => "Close each consumer before its process ends",
        };
        let diagnosis = Diagnosis {
            id: Id::GhostMember,
            subject: Subject::default().group(group),
            count: 1,
            time_ms: ghost.time_ms,
            evidence: format!(
                "A member of group {group:?} ({}) closed its connection without leaving the group. {} waited {} for \
                 partitions, {rest}.",
                ghost.client,
                capitalized(&ghost.waiter),
                seconds(ghost.waited_ms)
            ),
            advice: format!(
                "{remedy}, or give each test its own group. A lower {setting} (now {}) shortens the wait.",
                ghost.session_timeout_ms
            ),
        };
        Some(Case::of_member(&ghost.client, diagnosis).with_cause(format!("{remedy} {setting}")))
    })
}

pub(crate) fn idle_members(nodes: &[Observations]) -> impl Iterator<Item = Case> {
    histories(nodes).filter_map(|(group, history)| {
        let idle = history.idle.as_ref()?;
        let diagnosis = Diagnosis {
            id: Id::IdleMember,
            subject: Subject::default().group(group),
            count: idle.idle_members as u64,
            time_ms: idle.time_ms,
            evidence: format!(
                "Group {group:?} was stable with {} for {}, and {} had no partition, among them {}.",
                counted(idle.members, "member"),
                counted(idle.partitions, "partition"),
                idle.idle_members,
                idle.client
            ),
            advice: "An idle member gets no records. Unless it is a standby, add partitions (kafka-topics --alter \
                     --partitions N), or give it its own group.id if it needs every record."
                .to_owned(),
        };
        Some(Case::of_member(&idle.client, diagnosis))
    })
}

pub(crate) fn rebalance_loops(nodes: &[Observations]) -> Vec<Case> {
    let mut all = Vec::from_iter(nodes.iter().flat_map(|node| node.groups.dropouts.iter()));
    all.sort_by_key(|(_, it)| it.count);
    let worst = BTreeMap::from_iter(all.into_iter().map(|((group, _), it)| (group, it)));
    let looping = worst.into_iter().filter(|(_, it)| it.count >= DROPOUTS_MIN);
    let cases = looping.map(|(group, it)| {
        let diagnosis = Diagnosis {
            id: Id::RebalanceLoop,
            subject: Subject::default().group(group),
            count: it.count,
            time_ms: it.time_ms,
            evidence: format!(
                "{} dropped out of group {group:?} and joined again {} times, with a rebalance each time. The last \
                 time it {}.",
                capitalized(&it.client),
                it.count,
                it.last_cause
            ),
            advice: format!(
                "Unless it unsubscribes on purpose, it takes too long between two polls or misses its heartbeats. Raise \
                 max.poll.interval.ms (now {}) or its session timeout, or process fewer records at a time.",
                it.rebalance_timeout_ms
            ),
        };
        Case::of_member(&it.client, diagnosis)
    });
    cases.collect()
}
