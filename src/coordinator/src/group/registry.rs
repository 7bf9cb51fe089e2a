//! The groups of a shard: the latest ones for decisions, those at the high watermark for pure reads.
//!
//! As in Kafka, only the existence of a classic group is versioned. Both views share its members and state.

use super::classic::{ClassicGroup, ClassicGroupState};
use super::consumer::{Consumer, ConsumerGroup};
use super::modern::{Existing, GroupKind, ModernGroup, group_not_found};
use super::records::group_metadata_tombstone;
use super::share::{Share, ShareGroup};
use super::streams::{Streams, StreamsGroup};
use super::{CoordinatorRecord, GroupState, GroupType};
use ottla_base::errors::ApiError;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// A group of any type.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Group {
    /// Joined by JoinGroup, or created by commits alone.
    Classic(Box<ClassicGroup>),
    /// Joined by ShareGroupHeartbeat.
    Share(Box<ShareGroup>),
    /// Joined by ConsumerGroupHeartbeat.
    Consumer(Box<ConsumerGroup>),
    /// Joined by StreamsGroupHeartbeat.
    Streams(Box<StreamsGroup>),
}

/// Evaluates one expression for a classic group, and another for a group of any other kind.
macro_rules! match_group {
    ($group:expr, $classic:pat => $if_classic:expr, $modern:ident => $if_modern:expr) => {
        match $group {
            Group::Classic($classic) => $if_classic,
            Group::Consumer($modern) => $if_modern,
            Group::Share($modern) => $if_modern,
            Group::Streams($modern) => $if_modern,
        }
    };
}
pub(super) use match_group;

impl Group {
    pub(super) fn group_type(&self) -> GroupType {
        match self {
            Group::Classic(_) => GroupType::Classic,
            Group::Share(_) => GroupType::Share,
            Group::Consumer(_) => GroupType::Consumer,
            Group::Streams(_) => GroupType::Streams,
        }
    }

    pub(super) fn state(&self) -> GroupState {
        match_group!(self, group => group.state.into(), group => group.state())
    }

    /// Whether the group may be deleted: it has no members, and no share states.
    pub(super) fn is_empty(&self) -> bool {
        match self {
            Group::Classic(group) => group.state == ClassicGroupState::Empty,
            Group::Share(group) => group.may_be_deleted(),
            Group::Consumer(group) => group.members.is_empty(),
            Group::Streams(group) => group.members.is_empty(),
        }
    }

    pub(super) fn is_subscribed_to(&self, topic: &str) -> bool {
        match self {
            Group::Classic(group) => group.is_subscribed_to(topic),
            Group::Share(_) => true,
            Group::Consumer(group) => group.is_subscribed_to(topic),
            Group::Streams(group) => group.is_subscribed_to(topic),
        }
    }

    /// The records that delete the group.
    pub(super) fn tombstones(&self) -> Vec<CoordinatorRecord> {
        match_group!(self, group => vec![group_metadata_tombstone(&group.group_id)], group => group.tombstones())
    }
}

/// A kind of group with its variant of [`Group`].
pub(super) trait Registered: GroupKind {
    fn of(group: &Group) -> Option<&ModernGroup<Self>>;
    fn of_mut(group: &mut Group) -> Option<&mut ModernGroup<Self>>;
    fn wrap(group: ModernGroup<Self>) -> Group;
}

macro_rules! register {
    ($($kind:ident),*) => {$(
        impl Registered for $kind {
            fn of(group: &Group) -> Option<&ModernGroup<Self>> {
                if let Group::$kind(group) = group { Some(group) } else { None }
            }

            fn of_mut(group: &mut Group) -> Option<&mut ModernGroup<Self>> {
                if let Group::$kind(group) = group { Some(group) } else { None }
            }

            fn wrap(group: ModernGroup<Self>) -> Group {
                Group::$kind(Box::new(group))
            }
        }
    )*};
}
register!(Consumer, Share, Streams);

/// The offset of a change whose record has not been appended yet.
const UNWRITTEN: i64 = i64::MAX;
/// The capacity that the empty queue of changes keeps, for example after many groups have expired at once.
const UNCOMMITTED_CAPACITY: usize = 64;

#[derive(Debug)]
struct Slot {
    latest: Option<Group>,
    /// Offset of the record that made or removed `latest`.
    changed_at: i64,
    /// The versions that reads see until the high watermark passes `changed_at`, with the offsets of their records,
    /// oldest first. Only the first may be below the high watermark.
    before: Vec<(i64, Option<Group>)>,
}

/// All groups of a shard, by id.
#[derive(Debug, Default)]
pub(crate) struct GroupRegistry {
    slots: BTreeMap<Arc<str>, Slot>,
    uncommitted: VecDeque<(i64, Arc<str>)>,
    high_watermark: i64,
}

impl GroupRegistry {
    /// The group at the end of the log.
    pub(crate) fn latest(&self, group_id: &str) -> Option<&Group> {
        self.slots.get(group_id)?.latest.as_ref()
    }

    /// Returns a mutable reference to the group at the end of the log.
    pub(crate) fn latest_mut(&mut self, group_id: &str) -> Option<&mut Group> {
        self.slots.get_mut(group_id)?.latest.as_mut()
    }

    /// The group at the high watermark.
    pub(crate) fn committed(&self, group_id: &str) -> Option<&Group> {
        self.committed_of(self.slots.get(group_id)?)
    }

    /// The group at the end of the log, if it is of the kind `K`.
    pub(crate) fn latest_of<K: Registered>(&self, group_id: &str) -> Option<&ModernGroup<K>> {
        K::of(self.latest(group_id)?)
    }

    /// The group at the high watermark, which must be of the kind `K`.
    pub(crate) fn committed_as<K: Registered>(&self, group_id: &str) -> Result<&ModernGroup<K>, ApiError> {
        let group = self.committed(group_id);
        group.and_then(K::of).ok_or_else(|| group_not_found::<K>(group_id, group.is_some()))
    }

    /// The group at the end of the log, for an operation of the kind `K`.
    pub(crate) fn existing<K: Registered>(&mut self, group_id: &str) -> Existing<'_, K> {
        match self.latest_mut(group_id) {
            None => Existing::Missing,
            Some(Group::Classic(group)) => Existing::Classic(group),
            Some(group) => K::of_mut(group).map_or(Existing::OtherKind, Existing::Own),
        }
    }

    /// All groups at the end of the log.
    pub(crate) fn iter_latest(&self) -> impl Iterator<Item = (&Arc<str>, &Group)> {
        self.slots.iter().filter_map(|(group_id, slot)| slot.latest.as_ref().map(|group| (group_id, group)))
    }

    /// Iterates mutably over all groups at the end of the log.
    pub(crate) fn iter_latest_mut(&mut self) -> impl Iterator<Item = &mut Group> {
        self.slots.values_mut().filter_map(|slot| slot.latest.as_mut())
    }

    /// All groups at the high watermark.
    pub(crate) fn iter_committed(&self) -> impl Iterator<Item = (&Arc<str>, &Group)> {
        self.slots.iter().filter_map(|(group_id, slot)| self.committed_of(slot).map(|group| (group_id, group)))
    }

    /// Makes a group whose record is about to be appended. See [`GroupRegistry::written`] and
    /// [`GroupRegistry::forget_unwritten`].
    pub(crate) fn create_unwritten(&mut self, group_id: &str, wall_ms: i64) {
        let key: Arc<str> = Arc::from(group_id);
        let group = Group::Classic(Box::new(ClassicGroup::new(key.clone(), wall_ms)));
        self.change(key, Some(group), UNWRITTEN);
    }

    /// Stores the `offset` at which the first record of a previously unwritten group was appended.
    pub(crate) fn written(&mut self, group_id: &Arc<str>, offset: i64) {
        if let Some(slot) = self.slots.get_mut(group_id)
            && slot.changed_at == UNWRITTEN
        {
            slot.changed_at = offset;
            self.uncommitted.push_back((offset, group_id.clone()));
        }
    }

    /// Removes an unwritten group after the log rejected its record.
    pub(crate) fn forget_unwritten(&mut self, group_id: &Arc<str>) -> Option<Group> {
        let slot = self.slots.get_mut(group_id).filter(|slot| slot.changed_at == UNWRITTEN)?;
        let group = slot.latest.take();
        // Restore the previous state: no group, or a removal that is not committed yet.
        slot.changed_at = -1;
        if let Some((changed_at, earlier)) = slot.before.pop() {
            slot.changed_at = changed_at;
            slot.latest = earlier;
        }
        if slot.latest.is_none() && slot.before.is_empty() {
            self.slots.remove(group_id);
        }
        group
    }

    /// Applies the record at `offset`: replaces the group with `group`, or deletes it if `group` is `None`.
    pub(crate) fn put(&mut self, group_id: &str, group: Option<Group>, offset: i64) {
        if group.is_none() && self.latest(group_id).is_none() {
            return;
        }
        let key = self.slots.get_key_value(group_id).map_or_else(|| Arc::from(group_id), |(key, _)| key.clone());
        self.change(key.clone(), group, offset);
        if offset >= self.high_watermark {
            self.uncommitted.push_back((offset, key));
        } else {
            self.settle(&key);
        }
    }

    /// Creates a simple group for a commit at `offset`, unless a group with this id exists.
    pub(crate) fn ensure_exists(&mut self, group_id: &str, offset: i64, wall_ms: i64) {
        if self.latest(group_id).is_none() {
            let group = ClassicGroup::new(Arc::from(group_id), wall_ms);
            self.put(group_id, Some(Group::Classic(Box::new(group))), offset);
        }
    }

    /// Advances the high watermark, and drops the group versions that reads can no longer see.
    pub(crate) fn commit(&mut self, high_watermark: i64) {
        self.high_watermark = high_watermark;
        while let Some((_, group_id)) = self.uncommitted.pop_front_if(|(offset, _)| *offset < high_watermark) {
            self.settle(&group_id);
        }
        if self.uncommitted.is_empty() {
            self.uncommitted.shrink_to(UNCOMMITTED_CAPACITY);
        }
    }

    fn change(&mut self, key: Arc<str>, group: Option<Group>, offset: i64) {
        let high_watermark = self.high_watermark;
        let slot = self.slots.entry(key).or_insert(Slot { latest: None, changed_at: -1, before: Vec::new() });
        let old = std::mem::replace(&mut slot.latest, group);
        slot.before.push((slot.changed_at, old));
        slot.changed_at = offset;
        slot.forget_below(high_watermark);
    }

    fn settle(&mut self, group_id: &Arc<str>) {
        let high_watermark = self.high_watermark;
        if let Some(slot) = self.slots.get_mut(group_id) {
            slot.forget_below(high_watermark);
            if slot.latest.is_none() && slot.before.is_empty() {
                self.slots.remove(group_id);
            }
        }
    }

    fn committed_of<'a>(&self, slot: &'a Slot) -> Option<&'a Group> {
        if slot.changed_at < self.high_watermark {
            return slot.latest.as_ref();
        }
        let (_, group) = slot.before.iter().rev().find(|(offset, _)| *offset < self.high_watermark)?;
        group.as_ref()
    }
}

impl Slot {
    /// Drops what no read can see any more.
    fn forget_below(&mut self, high_watermark: i64) {
        if self.changed_at < high_watermark {
            self.before = Vec::new();
        } else if let Some(seen) = self.before.iter().rposition(|(offset, _)| *offset < high_watermark) {
            self.before.drain(..seen);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_see_the_version_at_the_high_watermark_however_many_follow() {
        let mut groups = GroupRegistry::default();
        groups.ensure_exists("g", 0, 1);
        groups.put("g", None, 1);
        groups.ensure_exists("g", 2, 1);
        groups.put("g", None, 3);
        let mut seen = Vec::new();
        for high_watermark in 0..=4 {
            groups.commit(high_watermark);
            seen.push(groups.committed("g").is_some());
        }
        assert_eq!(seen, [false, true, false, true, false]);
        assert!(groups.slots.is_empty(), "the group is removed completely");
    }

    #[test]
    fn a_rejected_group_leaves_the_previous_state() {
        let mut groups = GroupRegistry::default();
        groups.ensure_exists("g", 0, 1);
        groups.commit(1);
        groups.put("g", None, 1);
        groups.create_unwritten("g", 1);
        assert!(groups.committed("g").is_some() && groups.latest("g").is_some());
        assert!(groups.forget_unwritten(&Arc::from("g")).is_some());
        assert!(groups.committed("g").is_some() && groups.latest("g").is_none());
        groups.commit(2);
        assert!(groups.committed("g").is_none() && groups.slots.is_empty());
    }

    #[test]
    fn committed_changes_keep_no_memory() {
        for count in [200, 2_000] {
            let mut groups = GroupRegistry::default();
            (0..count).for_each(|offset: i64| groups.ensure_exists(&offset.to_string(), offset, 1));
            groups.commit(count);
            assert!(groups.uncommitted.capacity() <= UNCOMMITTED_CAPACITY);
            assert!(groups.slots.values().all(|slot| slot.before.capacity() == 0));
        }
    }
}
