//! The state of a consumer, share or streams group, and how a record changes it.

use super::counts::free_if_empty;
use super::{
    Assignment, Change, CurrentAssignment, GroupKind, LEAVE_GROUP_MEMBER_EPOCH, Member, TargetAssignmentMetadata,
    Topics,
};
use crate::group::{CoordinatorRecord, GroupConfig, GroupState};
use crate::memory::Memory;
use imbl::OrdMap;
use ottla_base::clock::Now;
use ottla_base::errors::{ApiError, KafkaError};
use std::sync::Arc;

/// A group of the kind `K`. Cloning is cheap, so each operation works on a copy, and a copy of the committed state is
/// kept for reads.
#[derive(Clone, Debug)]
pub struct ModernGroup<K: GroupKind> {
    pub id: Arc<str>,
    /// The group epoch grows whenever the target assignment has to be computed again.
    pub epoch: i32,
    pub metadata_hash: i64,
    pub(crate) details: K::Details,
    /// The group epoch that the target assignment was computed for.
    pub assignment_epoch: i32,
    /// The wall-clock time at which the target assignment was computed, or 0 if the next computation need not wait for
    /// the assignment interval.
    pub assignment_timestamp_ms: i64,
    pub members: OrdMap<Arc<str>, Arc<Member<K>>>,
    pub target_assignment: OrdMap<Arc<str>, Arc<K::Assignment>>,
    /// Instance id → member id.
    pub(crate) static_members: OrdMap<Arc<str>, Arc<str>>,
    pub(crate) kind: K,
    pub(crate) transient: Transient<K::Transient>,
}

/// The state of a group that is not recorded. A coordinator that takes over begins without it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Transient<T> {
    /// The offset of a metadata image whose topics have the group's metadata hash.
    pub hashed_at: Option<i64>,
    /// The wall-clock time at which the last long computation of a target assignment began. It equals the timestamp in
    /// that assignment's record.
    pub assignment_began_ms: i64,
    /// The wall clock at the end of that computation.
    pub assignment_ended_ms: i64,
    /// The epoch of a target assignment that stays until every member has reached it.
    pub held_epoch: Option<i32>,
    /// The monotonic time at which the members or the group epoch last changed.
    pub changed_ms: u64,
    pub kind: T,
}

/// Groups are equal if their recorded states are.
impl<K: GroupKind> PartialEq for ModernGroup<K> {
    fn eq(&self, other: &Self) -> bool {
        let numbers = |it: &Self| (it.epoch, it.metadata_hash, it.assignment_epoch, it.assignment_timestamp_ms);
        self.id == other.id
            && numbers(self) == numbers(other)
            && self.details == other.details
            && self.members == other.members
            && self.target_assignment == other.target_assignment
            && self.static_members == other.static_members
            && self.kind == other.kind
    }
}

impl<K: GroupKind> ModernGroup<K> {
    pub(crate) fn new(id: &str) -> Self {
        ModernGroup {
            id: id.into(),
            epoch: 1,
            metadata_hash: 0,
            details: K::Details::default(),
            assignment_epoch: 1,
            assignment_timestamp_ms: 0,
            members: OrdMap::new(),
            target_assignment: OrdMap::new(),
            static_members: OrdMap::new(),
            kind: K::default(),
            transient: Transient::default(),
        }
    }

    /// Applies a record. The recorded state changes in no other way.
    pub(crate) fn apply(&mut self, change: Change<K>, memory: &Arc<Memory>) {
        match change {
            Change::GroupMetadata(Some(metadata)) => {
                self.epoch = metadata.epoch;
                self.metadata_hash = metadata.metadata_hash;
                self.details = metadata.details;
                self.transient.hashed_at = None;
            }
            // The replay of this tombstone drops the whole group.
            Change::GroupMetadata(None) => {}
            Change::TargetAssignmentMetadata(metadata) => {
                let none = TargetAssignmentMetadata { assignment_epoch: -1, assignment_timestamp: 0 };
                self.assignment_epoch = metadata.unwrap_or(none).assignment_epoch;
                self.assignment_timestamp_ms = metadata.unwrap_or(none).assignment_timestamp;
            }
            Change::MemberMetadata(id, Some(metadata)) => {
                let old = self.copy_of_member(&id);
                self.index_metadata(&id, &old.metadata, -1);
                self.index_metadata(&id, &metadata, 1);
                self.insert(Member { metadata, ..old }, memory);
            }
            Change::MemberMetadata(id, None) => {
                if let Some(old) = self.members.remove(&id) {
                    self.index_metadata(&id, &old.metadata, -1);
                    self.kind.index_assignment(&old.current, -1);
                }
                K::on_member_removed(self, &id);
            }
            Change::TargetAssignment(id, Some(target)) => drop(self.target_assignment.insert(id, Arc::new(target))),
            Change::TargetAssignment(id, None) => drop(self.target_assignment.remove(&id)),
            Change::CurrentAssignment(id, None) if !self.members.contains_key(&id) => {}
            Change::CurrentAssignment(id, current) => {
                let old = self.copy_of_member(&id);
                let current = current.unwrap_or_else(|| CurrentAssignment {
                    epoch: LEAVE_GROUP_MEMBER_EPOCH,
                    previous_epoch: LEAVE_GROUP_MEMBER_EPOCH,
                    ..CurrentAssignment::default()
                });
                self.kind.index_assignment(&current, 1);
                self.kind.index_assignment(&old.current, -1);
                self.insert(Member { current, ..old }, memory);
            }
            Change::Own(change) => K::apply(self, change, memory),
        }
        free_if_empty(&mut self.members);
        free_if_empty(&mut self.target_assignment);
        free_if_empty(&mut self.static_members);
    }

    fn insert(&mut self, mut member: Member<K>, memory: &Arc<Memory>) {
        member.memory = memory.hold(K::member_bytes(&member));
        self.members.insert(Arc::clone(&member.id), Arc::new(member));
    }

    fn index_metadata(&mut self, member_id: &Arc<str>, metadata: &K::MemberMetadata, by: isize) {
        self.kind.index_metadata(metadata, by);
        let Some(instance_id) = K::instance_id(metadata) else { return };
        if by > 0 {
            self.static_members.insert(instance_id.into(), Arc::clone(member_id));
        } else if self.static_members.get(instance_id) == Some(member_id) {
            // Remove the entry only if no other member has taken over the instance id.
            self.static_members.remove(instance_id);
        }
    }

    /// A copy of the member, or a new member if the group has none with this id.
    pub(super) fn copy_of_member(&self, member_id: &str) -> Member<K> {
        self.members.get(member_id).map_or_else(|| Member::new(member_id), |member| Member::clone(member))
    }

    pub(crate) fn static_member(&self, instance_id: Option<&str>) -> Option<&Arc<Member<K>>> {
        self.members.get(self.static_members.get(instance_id?)?)
    }

    /// The member that a request is from. An instance id, if the request has one, must belong to that member.
    pub(crate) fn member(&self, member_id: &str, instance_id: Option<&str>) -> Result<&Arc<Member<K>>, ApiError> {
        if let Some(instance_id) = instance_id {
            let Some(owner) = self.static_members.get(instance_id) else {
                let text = format!("Instance id {instance_id} is unknown.");
                return Err(ApiError::new(KafkaError::UnknownMemberId, text));
            };
            if **owner != *member_id {
                let text =
                    format!("Static member {member_id} with instance id {instance_id} was fenced by member {owner}.");
                return Err(ApiError::new(KafkaError::FencedInstanceId, text));
            }
        }
        self.members.get(member_id).ok_or_else(|| {
            let text = format!("Member {member_id} is not a member of group {}.", self.id);
            ApiError::new(KafkaError::UnknownMemberId, text)
        })
    }

    /// The target assignment of one member.
    pub fn target(&self, member_id: &str) -> &K::Assignment {
        self.target_assignment.get(member_id).map_or(K::Assignment::empty(), |target| &**target)
    }

    /// The state that follows from the epochs of the group and its members.
    pub(crate) fn reconciliation_state(&self) -> GroupState {
        if self.members.is_empty() {
            GroupState::Empty
        } else if self.epoch > self.assignment_epoch {
            GroupState::Assigning
        } else if self.members.values().all(|member| member.current.is_reconciled_to(self.assignment_epoch)) {
            GroupState::Stable
        } else {
            GroupState::Reconciling
        }
    }

    /// Whether the metadata hash is known to match the current state of the group's topics.
    pub(crate) fn is_metadata_hash_current(&self, topics: &Topics) -> bool {
        self.transient.hashed_at == Some(topics.image.last_change_offset())
    }

    /// Whether the target assignment is of an earlier epoch, and need not wait for the assignment interval.
    pub(crate) fn needs_target_assignment(&self, config: &GroupConfig, topics: &Topics, now: Now) -> bool {
        // Measure the interval from the end of the computation. Otherwise computations that take longer than the
        // interval would run back to back.
        let was_long = self.transient.assignment_began_ms == self.assignment_timestamp_ms;
        let since_ms = if was_long { self.transient.assignment_ended_ms } else { self.assignment_timestamp_ms };
        // The age is negative if the clock was set back, and then the assignment is not delayed.
        let age_ms = now.wall_ms.saturating_sub(since_ms);
        // A static member that has left temporarily has a negative epoch and cannot catch up, so do not wait for it.
        let is_behind = |member: &Arc<Member<K>>| (0..self.assignment_epoch).contains(&member.current.epoch);
        let membership = K::membership(config);
        // An assignment that gave out nothing has cost little, and has moved no partition.
        let was_free = || !was_long && self.target_assignment.values().all(|target| target.is_empty());
        self.assignment_epoch < self.epoch
            && !(self.transient.held_epoch == Some(self.assignment_epoch) && self.members.values().any(is_behind))
            && (!(0..membership.assignment_interval_ms(&topics.image, &self.id).into()).contains(&age_ms)
                || membership.shortens_waits && was_free())
    }

    /// Stores the start and end time of the operation that computed the last target assignment.
    pub(crate) fn on_assignment_computed(&mut self, began: Now, ended: Now) {
        self.transient.assignment_began_ms = began.wall_ms;
        self.transient.assignment_ended_ms = ended.wall_ms;
    }

    /// The record for a change of this group. All values are of version 0.
    pub(crate) fn record_of(&self, change: &Change<K>) -> CoordinatorRecord {
        let (key, value) = K::record_of(change, self.id.to_string());
        CoordinatorRecord { key, value: value.map(|value| (value, 0)) }
    }

    /// The records that delete the group, in an order in which Kafka can replay them.
    pub(crate) fn tombstones(&self) -> Vec<CoordinatorRecord> {
        let ids = || self.members.keys().cloned();
        let mut changes: Vec<Change<K>> = ids().map(|id| Change::CurrentAssignment(id, None)).collect();
        changes.extend(ids().map(|id| Change::TargetAssignment(id, None)));
        changes.push(Change::TargetAssignmentMetadata(None));
        changes.extend(ids().map(|id| Change::MemberMetadata(id, None)));
        changes.extend(self.kind.last_tombstones());
        changes.iter().map(|change| self.record_of(change)).collect()
    }
}
