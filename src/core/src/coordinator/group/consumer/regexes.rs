//! Subscriptions by pattern. Matching takes long and needs the member's rights, so the broker does it beside the coordinator: a heartbeat's
//! answer asks for it, and the result comes as a request.

use super::api::Matches;
use super::draft::Draft;
use super::group::Resolved;
use super::records::Change;
use crate::coordinator::group::modern::sorted_names;
use crate::coordinator::group::{GroupCoordinator, GroupCx};

/// The least between two matchings of a group's patterns, as in Kafka. One that takes longer is taken for lost.
const PAUSE_MS: u32 = 10_000;

impl Draft<'_> {
    /// All patterns of the group if it is time to match them, else none.
    pub(super) fn regexes_to_match(&mut self) -> Vec<String> {
        let group = &mut self.group;
        if group.regexes.is_empty() || self.now.mono_ms < group.soft.matching_until_ms {
            return Vec::new();
        }
        // They are matched together.
        let is_due = group.resolved.values().next().is_none_or(|last| {
            let age_ms = self.now.wall_ms.saturating_sub(last.timestamp);
            let is_stale = group.regexes.len() != group.resolved.len()
                || last.version < self.topics.renamed_at
                || age_ms > self.config.consumer.regex_refresh_interval_ms;
            is_stale && !(0..=PAUSE_MS.into()).contains(&age_ms)
        });
        if !is_due {
            return Vec::new();
        }
        group.soft.matching_until_ms = self.now.mono_ms + u64::from(PAUSE_MS);
        group.regexes.iter().map(|(regex, _)| regex.to_string()).collect()
    }
}

impl GroupCoordinator {
    pub(in crate::coordinator::group) fn take_matches(&mut self, matches: Matches, cx: &mut GroupCx<'_>) {
        let Some(group) = self.consumer_group(&matches.group_id) else { return };
        let (mut draft, mut has_changed) = (self.draft(group, cx.now), false);
        draft.group.soft.matching_until_ms = 0;
        for (regex, topics) in matches.topics.into_iter().filter(|(regex, _)| group.regexes.of(regex.as_str()) > 0) {
            let topics = sorted_names(topics);
            has_changed |= group.resolved.get(regex.as_str()).map_or(&[][..], |old| &old.topics) != topics;
            let resolved = Resolved { topics, version: matches.metadata_offset, timestamp: cx.now.wall_ms };
            draft.change(Change::Regex(regex.into(), Some(resolved)));
        }
        // A member that has changed to a pattern which matches nothing still has the targets of its former one.
        draft.update_epoch(has_changed || draft.has_unfit_targets());
        self.carry_out(draft.into_plan(), cx);
    }
}
