//! Subscriptions by regular expression. Resolving them takes long and needs the member's permissions, so the broker
//! does it outside the coordinator: a heartbeat's result lists the expressions to resolve, and the broker passes the
//! matching topics to the coordinator in a later operation.

use super::ConsumerResult;
use super::api::ResolvedRegexes;
use super::group::{ConsumerGroup, ResolvedRegularExpression};
use super::records::ConsumerChange;
use crate::group::modern::{Change, Env, Existing, sorted_names};
use ottla_config::strict::Leniency;

/// A resolution that takes longer counts as lost.
const RESOLUTION_MS_MAX: u64 = 10_000;

impl ConsumerResult<'_> {
    /// All regular expressions of the group if it is time to resolve them, else none.
    pub(super) fn regexes_to_resolve(&mut self) -> Vec<String> {
        let group = &mut self.group;
        if group.kind.regexes.is_empty() || self.now.mono_ms < group.transient.kind.resolving_until_ms {
            return Vec::new();
        }
        // All expressions are resolved together, so the timestamp of the first applies to all of them.
        let is_due = group.kind.resolved.values().next().is_none_or(|last| {
            let age_ms = self.now.wall_ms.saturating_sub(last.timestamp);
            let is_stale = group.kind.regexes.len() != group.kind.resolved.len()
                || last.version < self.topics.names_changed_at
                || age_ms > self.config.consumer.regex_refresh_interval_ms;
            is_stale && !(0..=self.config.consumer.regex_refresh_interval_ms_min).contains(&age_ms)
        });
        if !is_due {
            return Vec::new();
        }
        group.transient.kind.resolving_until_ms = self.now.mono_ms + RESOLUTION_MS_MAX;
        group.kind.regexes.iter().map(|(regex, _)| regex.to_string()).collect()
    }
}

impl ConsumerGroup {
    pub(crate) fn on_regexes_resolved(&mut self, resolved: ResolvedRegexes, env: &mut Env<'_, '_>) {
        let mut result = ConsumerResult::new(self.clone(), env);
        result.group.transient.kind.resolving_until_ms = 0;
        let mut has_changed = false;
        for (regex, topics) in resolved.topics {
            if self.kind.regexes.of(regex.as_str()) == 0 {
                continue;
            }
            let topics = sorted_names(topics);
            has_changed |= self.kind.resolved.get(regex.as_str()).map_or(&[][..], |old| &old.topics) != topics;
            let value =
                ResolvedRegularExpression { topics, version: resolved.metadata_offset, timestamp: result.now.wall_ms };
            result.record(Change::Own(ConsumerChange::RegularExpression(regex.into(), Some(value))));
        }
        // A member that switched to an expression without matches still has its old target assignment, which also needs
        // a new epoch.
        let may_correct = env.strictness.allows(Leniency::UnmatchedPattern);
        result.update_epoch(has_changed || may_correct && result.has_mismatched_targets());
        result.append(Existing::Own(self), env);
    }
}
