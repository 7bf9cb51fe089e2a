//! One operation on a group: the steps that all kinds share, and the append of the records that they produce.
//!
//! The steps change a copy of the group. The group itself changes when the log has the records and they are replayed.

use super::{
    Assignment, Change, CurrentAssignment, Deadlines, GroupKind, GroupMetadata, LEAVE_GROUP_STATIC_MEMBER_EPOCH,
    Member, ModernGroup, TargetAssignmentMetadata, Topics,
};
use crate::entries::Entries;
use crate::group::{
    AppendCompletion, ClassicGroup, CoordinatorRecord, Deadline, ExpectedMembers, FULL_CHECK_MEMBERS_MAX, GroupConfig,
    GroupCx, classic,
};
use crate::memory::Held;
use crate::runtime::Replay;
use ottla_base::clock::Now;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_config::strict::Strictness;
use ottla_record::generated::group::CoordinatorRecordValue as Value;
use std::sync::Arc;

/// The context of an operation on a group.
#[derive(Debug)]
pub(crate) struct Env<'a, 'b> {
    pub cx: &'a mut GroupCx<'b>,
    pub config: &'a GroupConfig,
    pub(crate) strictness: Strictness,
    pub(crate) expected: &'a ExpectedMembers,
    pub topics: &'a Topics,
    /// Set to the group's id if the operation computes a target assignment, so that its duration can be noted.
    pub last_assigned: &'a mut Option<Arc<str>>,
}

impl<'b> Env<'_, 'b> {
    /// Returns the part of this context that an operation on a classic group needs.
    pub(crate) fn classic(&mut self) -> classic::Env<'_, 'b> {
        classic::Env { cx: self.cx, config: self.config, expected: self.expected }
    }

    pub(crate) fn deadlines(&mut self) -> Deadlines<'_> {
        Deadlines { config: self.config, topics: self.topics, now: self.cx.now, timers: &mut *self.cx.timers }
    }
}

/// The result of looking up a group id for a request of the kind `K`.
#[derive(Debug)]
pub(crate) enum Existing<'a, K: GroupKind> {
    Own(&'a mut ModernGroup<K>),
    Classic(&'a mut ClassicGroup),
    OtherKind,
    Missing,
}

/// Builds the error for a request that finds no group of the kind `K`. `exists` is whether a group of another type has
/// this id.
pub(crate) fn group_not_found<K: GroupKind>(group_id: &str, exists: bool) -> ApiError {
    let text = match exists {
        true => format!("Group {group_id} is not a {} group.", K::TYPE.name()),
        false => format!("Group {group_id} not found."),
    };
    ApiError::new(KafkaError::GroupIdNotFound, text)
}

/// The protocol with which a member joins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Protocol {
    /// JoinGroup.
    Classic,
    /// The heartbeat of the group's kind.
    Heartbeat,
}

/// How a joining member relates to the group.
#[derive(Debug)]
pub(crate) enum Joined {
    New,
    Again,
    /// A static member has taken the place of the member with this id.
    InPlaceOf(Arc<str>),
}

/// The records of an operation, and a copy of the group to which they are applied already.
#[derive(Debug)]
pub struct CoordinatorResult<'a, K: GroupKind> {
    pub(crate) group: ModernGroup<K>,
    pub(crate) records: Vec<CoordinatorRecord>,
    pub(crate) completion: Option<AppendCompletion>,
    pub(crate) config: &'a GroupConfig,
    pub(crate) strictness: Strictness,
    pub(crate) expected: &'a ExpectedMembers,
    pub(crate) topics: &'a Topics,
    pub(crate) now: Now,
}

impl<'a, K: GroupKind> CoordinatorResult<'a, K> {
    pub(crate) fn new(group: ModernGroup<K>, env: &Env<'a, '_>) -> Self {
        let Env { config, strictness, expected, topics, .. } = *env;
        let now = env.cx.now;
        CoordinatorResult { group, records: Vec::new(), completion: None, config, strictness, expected, topics, now }
    }

    /// Begins an operation on a group that must exist.
    pub(crate) fn of(existing: &Existing<'_, K>, group_id: &str, env: &Env<'a, '_>) -> Result<Self, ApiError> {
        match existing {
            Existing::Own(group) => Ok(Self::new(ModernGroup::clone(group), env)),
            other => Err(group_not_found::<K>(group_id, !matches!(other, Existing::Missing))),
        }
    }

    /// Begins a heartbeat. A member that joins creates a missing group.
    pub(crate) fn of_heartbeat(
        existing: &Existing<'_, K>,
        group_id: &str,
        member_epoch: i32,
        env: &Env<'a, '_>,
    ) -> Result<Self, ApiError> {
        match (existing, member_epoch) {
            (Existing::Missing, 0) => Ok(Self::new(ModernGroup::new(group_id), env)),
            (Existing::Missing, 1..) => {
                let (first, rest) = K::TYPE.name().split_at(1);
                let text = format!("{}{rest} group {group_id} not found.", first.to_ascii_uppercase());
                Err(ApiError::new(KafkaError::GroupIdNotFound, text))
            }
            _ => Self::of(existing, group_id, env),
        }
    }

    /// Adds a record, and applies it to the copy of the group.
    pub(crate) fn record(&mut self, change: Change<K>) {
        self.records.push(self.group.record_of(&change));
        self.group.note_change(&change, self.now);
        self.group.apply(change, &self.config.memory);
    }

    /// Rejects a member that would exceed the maximum group size.
    pub(crate) fn check_size(&self, member_id: &str, instance_id: Option<&str>) -> Result<(), ApiError> {
        if self.group.members.contains_key(member_id) || self.group.static_member(instance_id).is_some() {
            return Ok(());
        }
        K::membership(self.config).check_size(self.group.members.len())
    }

    /// Rejects a change in size from `before` to `bytes` if it would exceed the memory limit shared by the members of
    /// all groups.
    pub(crate) fn check_memory(&self, bytes: usize, before: &Held) -> Result<(), ApiError> {
        let memory = &self.config.memory;
        if memory.try_hold(bytes, before).is_some() {
            return Ok(());
        }
        let used = memory.used();
        let limit = memory.limit();
        let text = format!("The members of all groups keep {used} bytes in memory, and the limit is {limit}.");
        tracing::warn!(
            "Rejected a member of group {} with GROUP_MAX_SIZE_REACHED: the members of all groups on this broker use \
             {used} bytes of memory, and the limit is {limit}. Stop unused consumers, or make their subscriptions \
             smaller.",
            self.group.id
        );
        Err(ApiError::new(KafkaError::GroupMaxSizeReached, text))
    }

    /// Returns the member that joins as `member_id`, and how it joined. A static member takes over the assignment of
    /// its instance id.
    pub(crate) fn join(
        &mut self,
        member_id: &str,
        instance_id: Option<&str>,
        protocol: Protocol,
    ) -> Result<(Arc<Member<K>>, Joined), ApiError> {
        let is_unreleased = |old: &Member<K>| {
            protocol == Protocol::Heartbeat
                && !old.uses_classic_protocol()
                && old.current.epoch != LEAVE_GROUP_STATIC_MEMBER_EPOCH
        };
        // After a lost response or a fenced epoch, the owner of an instance id joins again as a dynamic member does.
        // Kafka rejects it.
        let old = self.group.static_member(instance_id);
        let old = old.filter(|old| !(is_unreleased(old) && *old.id == *member_id));
        let joined = match instance_id.zip(old.cloned()) {
            Some((instance_id, old)) if is_unreleased(&old) => {
                let text = format!(
                    "Static member {member_id} with instance id {instance_id} cannot join the group because the \
                     instance id is owned by {} member.",
                    old.id
                );
                return Err(ApiError::new(KafkaError::UnreleasedInstanceId, text));
            }
            Some((_, old)) => {
                self.replace_member(&old, member_id.into());
                Joined::InPlaceOf(Arc::clone(&old.id))
            }
            None if self.group.members.contains_key(member_id) => Joined::Again,
            None => Joined::New,
        };
        Ok((Arc::new(self.group.copy_of_member(member_id)), joined))
    }

    fn replace_member(&mut self, old: &Member<K>, new_id: Arc<str>) {
        let target = self.group.target(&old.id).clone();
        let current = CurrentAssignment { epoch: 0, previous_epoch: 0, ..old.current.clone() };
        self.remove_member(&old.id);
        self.record(Change::MemberMetadata(Arc::clone(&new_id), Some(Arc::clone(&old.metadata))));
        self.record(Change::TargetAssignment(Arc::clone(&new_id), Some(target)));
        self.record(Change::CurrentAssignment(new_id, Some(current)));
    }

    fn remove_member(&mut self, member_id: &Arc<str>) {
        self.record(Change::CurrentAssignment(Arc::clone(member_id), None));
        self.record(Change::TargetAssignment(Arc::clone(member_id), None));
        self.record(Change::MemberMetadata(Arc::clone(member_id), None));
    }

    /// Records a member's metadata if it has changed, or if the member is new. Returns what it has recorded.
    pub(crate) fn update_member(
        &mut self,
        member: &Member<K>,
        metadata: K::MemberMetadata,
    ) -> Result<Option<Arc<K::MemberMetadata>>, ApiError> {
        if *member.metadata == metadata && self.group.members.contains_key(&member.id) {
            return Ok(None);
        }
        let updated = Member { metadata: Arc::new(metadata), ..member.clone() };
        self.check_memory(K::member_bytes(&updated), &member.memory)?;
        self.record(Change::MemberMetadata(updated.id, Some(Arc::clone(&updated.metadata))));
        Ok(Some(updated.metadata))
    }

    /// Bumps the group epoch if `is_needed` is set or `metadata_hash` differs from the group's. Returns whether the
    /// epoch was bumped.
    pub(crate) fn maybe_bump_epoch(&mut self, is_needed: bool, metadata_hash: i64, details: K::Details) -> bool {
        if !is_needed && metadata_hash == self.group.metadata_hash {
            self.group.transient.hashed_at = Some(self.topics.image.last_change_offset());
            return false;
        }
        self.bump_epoch(metadata_hash, details);
        let ModernGroup { id, epoch, .. } = &self.group;
        tracing::info!("[GroupId {id}] Bumped group epoch to {epoch} with metadata hash {metadata_hash}.");
        true
    }

    /// Records the next group epoch. The epoch saturates, because a negative one would signal to members that they have
    /// left.
    pub(crate) fn bump_epoch(&mut self, metadata_hash: i64, details: K::Details) {
        if self.group.epoch == i32::MAX {
            tracing::warn!(
                "[GroupId {}] The group epoch cannot grow beyond {}, so the group gets no new assignment. Stop its \
                 members and delete the group, or use another group id.",
                self.group.id,
                i32::MAX
            );
        }
        let epoch = self.group.epoch.saturating_add(1);
        self.record(Change::GroupMetadata(Some(GroupMetadata { epoch, metadata_hash, details })));
    }

    /// Computes the target assignment if it is due. `assign` returns the targets in the order of the members, and
    /// `assignor` is its name for the log.
    pub(crate) fn maybe_update_target_assignment(
        &mut self,
        assignor: Option<&str>,
        assign: impl FnOnce(&Self) -> Vec<K::Assignment>,
    ) {
        if !self.group.needs_target_assignment(self.config, self.topics, self.now) {
            return;
        }
        let targets = assign(self);
        let ModernGroup { id, epoch, members, target_assignment, .. } = &self.group;
        let with = assignor.map(|name| format!(" with '{name}' assignor")).unwrap_or_default();
        tracing::info!("[GroupId {id}] Computed a new target assignment for epoch {epoch}{with}.");
        let mut changed: Vec<_> = members.keys().cloned().zip(targets).collect();
        changed.retain(|(id, new)| target_assignment.get(id).is_none_or(|old| **old != *new));
        for (id, target) in changed {
            self.record(Change::TargetAssignment(id, Some(target)));
        }
        self.record_assignment_epoch(self.now.wall_ms.max(0));
    }

    /// Records that the target assignment belongs to the current group epoch.
    pub(crate) fn record_assignment_epoch(&mut self, assignment_timestamp: i64) {
        let metadata = TargetAssignmentMetadata { assignment_epoch: self.group.epoch, assignment_timestamp };
        self.record(Change::TargetAssignmentMetadata(Some(metadata)));
    }

    /// Moves a member towards its target assignment. `build` returns its next current assignment, if there is one.
    pub(crate) fn maybe_reconcile(
        &mut self,
        member_id: &str,
        build: impl FnOnce(&ModernGroup<K>, &Member<K>) -> Option<CurrentAssignment<K::Assignment>>,
    ) {
        let Some(member) = self.group.members.get(member_id) else { return };
        if let Some(next) = build(&self.group, member).filter(|next| *next != member.current) {
            self.record(Change::CurrentAssignment(Arc::clone(&member.id), Some(next)));
        }
    }

    /// Lets a member leave with a negative `member_epoch`. `why` is for the log.
    pub(crate) fn leave(
        &mut self,
        member_id: &str,
        instance_id: Option<&str>,
        member_epoch: i32,
        why: &str,
    ) -> Result<(), ApiError> {
        let member = Arc::clone(self.group.member(member_id, instance_id)?);
        if member_epoch != LEAVE_GROUP_STATIC_MEMBER_EPOCH {
            K::fence(self, &[member], why);
            return Ok(());
        }
        let kind = K::TYPE.name();
        tracing::info!("[GroupId {}] Static member {member_id} temporarily left the {kind} group.", self.group.id);
        let current = CurrentAssignment {
            epoch: LEAVE_GROUP_STATIC_MEMBER_EPOCH,
            previous_epoch: member.current.previous_epoch,
            state: member.current.state,
            // Reset the assignment epochs, so that the returning member can commit offsets for its assignment at any
            // member epoch.
            assigned: member.current.assigned.at_epoch(0),
            pending_revocation: K::Assignment::default(),
        };
        self.record(Change::CurrentAssignment(Arc::clone(&member.id), Some(current)));
        Ok(())
    }

    /// Removes `members`, each of which is in the group and is named once. `bump_epoch` records the next group epoch.
    pub(crate) fn remove_members(&mut self, members: &[Arc<Member<K>>], bump_epoch: impl FnOnce(&mut Self)) {
        // The log may reject the tombstones, so the transient state of the members stays until they are replayed.
        let transient = self.group.transient.kind.clone();
        members.iter().for_each(|member| self.remove_member(&member.id));
        self.group.transient.kind = transient;
        bump_epoch(self);
        if self.group.members.is_empty() {
            self.record_assignment_epoch(0);
        }
    }

    /// Ends a heartbeat: the session of a member that stays begins again, and the records are appended.
    pub(crate) fn append_heartbeat(
        self,
        existing: Existing<'_, K>,
        member_id: &str,
        member_epoch: i32,
        env: &mut Env<'_, '_>,
    ) {
        if let (Existing::Own(group), 0..) = (&existing, member_epoch) {
            env.deadlines().restart(group, member_id, Deadline::Session);
        }
        self.append(existing, env);
    }

    /// Ends the operation: hands the records to the log, and the transient state to the `existing` group.
    pub(crate) fn append(self, existing: Existing<'_, K>, env: &mut Env<'_, '_>) {
        let CoordinatorResult { mut group, records, completion, .. } = self;
        let has_assigned = records.iter().any(is_target_assignment_metadata);
        if !records.is_empty() {
            let is_full = cfg!(debug_assertions) && (has_assigned || group.members.len() <= FULL_CHECK_MEMBERS_MAX);
            if let Err(invariant) = group.check_invariants(&existing, is_full) {
                return env.cx.report_breach(format!("{} group {:?}: {invariant}", K::TYPE.name(), group.id));
            }
        }
        if has_assigned {
            *env.last_assigned = Some(Arc::clone(&group.id));
        }
        let mut points = split_points(&records);
        match existing {
            Existing::Own(existing) => {
                // The hash may reflect records that the log will reject, so force it to be recomputed. Current
                // assignment records do not affect the hash.
                group.transient.hashed_at.take_if(|_| !records.iter().all(is_current_assignment));
                existing.transient = group.transient;
            }
            Existing::Classic(upgraded) => {
                // Never split an upgrade: if only part of it were written, the members' assignments would be lost.
                points.clear();
                upgraded.fail_parked_requests(KafkaError::RebalanceInProgress, env.cx);
            }
            Existing::OtherKind | Existing::Missing => {}
        }
        env.cx.write_entries(Entries::Divisible(records, points), Replay::Yes, completion);
    }
}

/// Returns the record indexes at which a new batch may begin: at each computed target assignment, at the metadata after
/// them, and at each resolved regular expression.
///
/// The state is valid even if the log ends at one of these indexes. Target assignments without their metadata record
/// are considered stale and are recomputed; until then a member gets only what no other member holds. A resolved
/// regular expression without its epoch bump changes the metadata hash, which triggers the bump later.
fn split_points(records: &[CoordinatorRecord]) -> Vec<usize> {
    let mut points: Vec<usize> = match records.iter().rposition(is_target_assignment_metadata) {
        Some(at) => {
            (at - records[..at].iter().rev().take_while(|record| is_target_assignment(record)).count()..=at).collect()
        }
        None => (0..records.len()).filter(|at| is_resolved_regex(&records[*at])).collect(),
    };
    points.retain(|at| *at > 0);
    points
}

fn is_target_assignment(record: &CoordinatorRecord) -> bool {
    use Value::{ConsumerGroupTargetAssignmentMember as Consumer, ShareGroupTargetAssignmentMember as Share};
    matches!(record.value, Some((Consumer(_) | Share(_) | Value::StreamsGroupTargetAssignmentMember(_), _)))
}

fn is_target_assignment_metadata(record: &CoordinatorRecord) -> bool {
    use Value::{ConsumerGroupTargetAssignmentMetadata as Consumer, ShareGroupTargetAssignmentMetadata as Share};
    matches!(record.value, Some((Consumer(_) | Share(_) | Value::StreamsGroupTargetAssignmentMetadata(_), _)))
}

fn is_current_assignment(record: &CoordinatorRecord) -> bool {
    use Value::{ConsumerGroupCurrentMemberAssignment as Consumer, ShareGroupCurrentMemberAssignment as Share};
    matches!(record.value, Some((Consumer(_) | Share(_) | Value::StreamsGroupCurrentMemberAssignment(_), _)))
}

fn is_resolved_regex(record: &CoordinatorRecord) -> bool {
    matches!(record.value, Some((Value::ConsumerGroupRegularExpression(_), _)))
}
