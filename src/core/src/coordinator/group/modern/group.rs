//! The state that each type of group has: its epochs, its members, and what each of them is to have.
//!
//! A copy is cheap, so decisions are made on one, and reads keep one of what is committed.

use super::{Described, DescribedMember, MembershipConfig, Partitions, Topics};
use crate::errors::{ApiError, KafkaError};
use imbl::OrdMap;
use ottla_base::clock::Now;
use std::sync::Arc;

/// `M` is a member and `T` a target. A group of a type dereferences to its own.
#[derive(Clone, Debug, PartialEq)]
pub struct ModernGroup<M, T> {
    pub id: Arc<str>,
    /// Grows whenever the targets have to be computed anew.
    pub epoch: i32,
    pub metadata_hash: i64,
    /// The group's epoch that the targets are of.
    pub target_epoch: i32,
    /// Wall clock of when they were computed; 0 if the next ones need not wait.
    pub target_timestamp_ms: i64,
    pub members: OrdMap<Arc<str>, Arc<M>>,
    pub targets: OrdMap<Arc<str>, Arc<T>>,
    pub(in crate::coordinator::group) soft: Soft,
}

/// What a coordinator remembers beside the records. It only saves work, or says when to try again.
#[derive(Clone, Copy, Debug, Default)]
pub struct Soft {
    /// The offset of an image whose topics have the group's hash.
    pub hashed_at: Option<i64>,
    /// Somebody is matching the patterns of a consumer group. Monotonic clock.
    pub matching_until_ms: u64,
    /// When a share group last recorded which partitions are being initialized. Monotonic clock.
    pub initializing_since_ms: u64,
    /// When a share group next has its states checked at the share coordinator. Monotonic clock.
    pub check_states_at_ms: u64,
    /// When a long computation of targets began, which is what their record says, and when it ended. Wall clock.
    pub computed_ms: (i64, i64),
}

impl PartialEq for Soft {
    fn eq(&self, _: &Soft) -> bool {
        true
    }
}

/// A record that each type of group has, apart from that of its epoch.
#[derive(Clone, Debug)]
pub enum Part {
    Current(Arc<str>),
    Target(Arc<str>),
    TargetEpoch,
    Member(Arc<str>),
}

impl Part {
    /// Those of one member, in the order in which they end.
    pub fn of_member(id: &Arc<str>) -> [Part; 3] {
        [Part::Current, Part::Target, Part::Member].map(|part| part(Arc::clone(id)))
    }
}

impl<M: Clone, T: Clone> ModernGroup<M, T> {
    pub(in crate::coordinator::group) fn new(id: &str) -> Self {
        ModernGroup {
            id: id.into(),
            epoch: 1,
            metadata_hash: 0,
            target_epoch: 1,
            target_timestamp_ms: 0,
            members: OrdMap::new(),
            targets: OrdMap::new(),
            soft: Soft::default(),
        }
    }

    /// Replays the epoch and the hash; `None` is a tombstone, here and below.
    pub(in crate::coordinator::group) fn set_epoch(&mut self, value: Option<(i32, i64)>) {
        (self.epoch, self.metadata_hash) = value.unwrap_or((-1, 0));
        self.soft.hashed_at = None;
    }

    /// Replays the epoch of the targets and their time.
    pub(in crate::coordinator::group) fn set_target_epoch(&mut self, value: Option<(i32, i64)>) {
        (self.target_epoch, self.target_timestamp_ms) = value.unwrap_or((-1, 0));
    }

    pub(in crate::coordinator::group) fn set_target(&mut self, member_id: Arc<str>, target: Option<T>) {
        match target {
            Some(target) => self.targets.insert(member_id, Arc::new(target)),
            None => self.targets.remove(&member_id),
        };
    }

    pub(in crate::coordinator::group) fn member(&self, member_id: &str) -> Result<&Arc<M>, ApiError> {
        self.members.get(member_id).ok_or_else(|| {
            let text = format!("Member {member_id} is not a member of group {}.", self.id);
            ApiError::new(KafkaError::UnknownMemberId, text)
        })
    }

    /// As tools show it. `is_reconciled`: to the epoch of the targets.
    pub(in crate::coordinator::group) fn state_by(&self, is_reconciled: &dyn Fn(&M) -> bool) -> &'static str {
        match () {
            () if self.members.is_empty() => "Empty",
            () if self.epoch > self.target_epoch => "Assigning",
            () if self.members.values().all(|member| is_reconciled(member)) => "Stable",
            () => "Reconciling",
        }
    }

    /// Whether its hash is known to be that of its topics as they are now.
    pub(in crate::coordinator::group) fn is_hashed_with(&self, topics: &Topics) -> bool {
        self.soft.hashed_at == Some(topics.image.last_offset())
    }

    /// The epoch and hash to record, if one is needed or `hash`, made with `topics`, is another.
    pub(in crate::coordinator::group) fn next_epoch(
        &mut self,
        is_needed: bool,
        hash: i64,
        topics: &Topics,
    ) -> Option<(i32, i64)> {
        if !is_needed && hash == self.metadata_hash {
            self.soft.hashed_at = Some(topics.image.last_offset());
            return None;
        }
        let epoch = self.epoch.saturating_add(1);
        tracing::info!("[GroupId {}] Bumped group epoch to {epoch} with metadata hash {hash}.", self.id);
        Some((epoch, hash))
    }

    /// Whether the targets are of an earlier epoch, and not too young to be computed anew.
    pub(in crate::coordinator::group) fn needs_targets(
        &self,
        config: &MembershipConfig,
        topics: &Topics,
        now: Now,
    ) -> bool {
        // From the end of the computation: one that takes longer than the interval would leave no pause.
        let (began_ms, ended_ms) = self.soft.computed_ms;
        let since_ms = if began_ms == self.target_timestamp_ms { ended_ms } else { self.target_timestamp_ms };
        // A clock that was set back holds nothing up.
        let age_ms = now.wall_ms.saturating_sub(since_ms);
        self.target_epoch < self.epoch
            && !(0..config.assignment_interval_ms(&topics.image, &self.id).into()).contains(&age_ms)
    }

    /// In an order in which Kafka can replay their tombstones. What only its type has comes after them, and the epoch last.
    pub(in crate::coordinator::group) fn parts(&self) -> Vec<Part> {
        let each = |part: fn(Arc<str>) -> Part| self.members.keys().cloned().map(part);
        each(Part::Current).chain(each(Part::Target)).chain([Part::TargetEpoch]).chain(each(Part::Member)).collect()
    }
}

impl<M: Clone> ModernGroup<M, Partitions> {
    pub fn target(&self, member_id: &str) -> &Partitions {
        static NONE: Partitions = Partitions::EMPTY;
        self.targets.get(member_id).map_or(&NONE, |target| target)
    }

    /// Those to record, of new `targets` in the order of the members.
    pub(in crate::coordinator::group) fn changed_targets(
        &self,
        targets: Vec<Partitions>,
        assignor: &str,
    ) -> Vec<(Arc<str>, Partitions)> {
        let (id, epoch) = (&self.id, self.epoch);
        tracing::info!("[GroupId {id}] Computed a new target assignment for epoch {epoch} with '{assignor}' assignor.");
        let all = self.members.keys().cloned().zip(targets);
        all.filter(|(id, new)| self.targets.get(id).is_none_or(|old| **old != *new)).collect()
    }

    pub(in crate::coordinator::group) fn described(
        &self,
        state: &'static str,
        assignor: &str,
        members: Vec<DescribedMember>,
    ) -> Described {
        Described {
            state,
            group_epoch: self.epoch,
            assignment_epoch: self.target_epoch,
            assignor: assignor.to_owned(),
            members,
        }
    }
}
