//! Asks a member back soon while its assignment is pending. Kafka always returns the configured heartbeat interval, so
//! a member waits five seconds for work that takes milliseconds.
//!
//! Java's clients and librdkafka take the interval from each response, and apply it to their next heartbeat.

use super::{Change, CoordinatorResult, GroupKind, MemberState, ModernGroup};
use ottla_base::clock::Now;

/// The shortest interval. A larger group gets a millisecond for each member, which bounds its heartbeats to about a
/// thousand per second.
const INTERVAL_MS_MIN: u64 = 100;
/// The interval is this fraction of the time since the group has changed, so a long wait ends at most an eighth late.
const BACKOFF_DIVISOR: u64 = 8;

impl<K: GroupKind> ModernGroup<K> {
    /// Restarts the backoff if the members or the epoch change. Other records can be those of a failing retry.
    pub(super) fn note_change(&mut self, change: &Change<K>, now: Now) {
        if let Change::GroupMetadata(_) | Change::MemberMetadata(..) = change {
            self.transient.changed_ms = now.mono_ms;
        }
    }
}

impl<K: GroupKind> CoordinatorResult<'_, K> {
    /// Returns the interval for a member's response. `awaits_broker` is whether the broker is still working on something
    /// that only this kind of group needs.
    pub(crate) fn heartbeat_interval_ms(&self, member_id: &str, awaits_broker: bool) -> i32 {
        let (group, config) = (&self.group, K::membership(self.config));
        let configured_ms = config.heartbeat_interval_ms(&self.topics.image, &group.id);
        let is_pending = awaits_broker
            || group.assignment_epoch < group.epoch
            || group.members.get(member_id).is_some_and(|member| member.current.state == MemberState::Unreleased);
        if !is_pending || !config.shortens_waits {
            return configured_ms;
        }
        let waited_ms = self.now.mono_ms.saturating_sub(group.transient.changed_ms);
        let soon_ms = (waited_ms / BACKOFF_DIVISOR).max(INTERVAL_MS_MIN).max(group.members.len() as u64);
        i32::try_from(soon_ms).unwrap_or(i32::MAX).min(configured_ms)
    }
}
