//! The rules. Each reads the observations of all nodes, and states the fact before the likely cause.

mod connections;
mod consumers;
mod groups;
mod merge;
mod producers;
mod topics;
mod words;

use crate::diagnosis::Diagnosis;
use crate::groups::{REBALANCES_MAX, Rebalance};
use crate::observations::Observations;
pub use merge::ClientIds;
pub(crate) use words::capitalized;

/// Whether the observations are those of every broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Coverage {
    AllBrokers,
    SomeBrokers,
}

/// Runs all rules on the nodes' snapshots, and returns one diagnosis for each client and cause. They are sorted by
/// severity, and newest first within each kind.
pub fn diagnose(nodes: &[Observations], coverage: Coverage) -> Vec<Diagnosis> {
    Cases::find(nodes, coverage, ClientIds::All).merge_visible(|_| true)
}

/// What the rules have found in each topic and group.
#[derive(Debug)]
pub struct Cases(Vec<merge::Case>);

impl Cases {
    pub fn find(nodes: &[Observations], coverage: Coverage, ids: ClientIds) -> Cases {
        let mut all = Vec::new();
        all.extend(connections::rejections(nodes, ids));
        all.extend(consumers::open_transactions(nodes, ids));
        all.extend(consumers::starts_at_end(nodes));
        all.extend(consumers::stuck_at_offset(nodes));
        all.extend(groups::ghost_members(nodes));
        all.extend(groups::idle_members(nodes));
        all.extend(groups::rebalance_loops(nodes));
        all.extend(producers::mixed_partitioners(nodes, ids));
        all.extend(producers::unsafe_settings(nodes, ids));
        all.extend(producers::short_lived(nodes, ids));
        if coverage == Coverage::AllBrokers {
            // A restarted node has lost its observations, so ignore findings from before the latest restart.
            let since_ms = nodes.iter().map(|node| node.since_ms).max().unwrap_or(0);
            let by_absence =
                connections::unreachable_addresses(nodes, ids).into_iter().chain(topics::mistyped(nodes, ids));
            all.extend(by_absence.filter(|it| it.diagnosis.time_ms >= since_ms));
        }
        Cases(all)
    }

    /// Returns what [`diagnose`] does. A case that `is_visible` rejects leaves no name, count or time in the result.
    pub fn merge_visible(mut self, is_visible: impl Fn(&Diagnosis) -> bool) -> Vec<Diagnosis> {
        self.0.retain(|it| is_visible(&it.diagnosis));
        let mut merged = merge::merge(self.0);
        merged.sort_by_key(|it| (it.id, std::cmp::Reverse(it.time_ms)));
        merged
    }
}

/// Returns the last rebalances of a group, the newest first.
pub fn rebalances(nodes: &[Observations], group: &str) -> Vec<Rebalance> {
    let histories = nodes.iter().filter_map(|node| node.groups.histories.get(&group.to_owned()));
    let mut all = Vec::from_iter(histories.flat_map(|history| history.rebalances.iter().rev().cloned()));
    all.sort_by_key(|it| std::cmp::Reverse(it.time_ms));
    all.truncate(REBALANCES_MAX);
    all
}
