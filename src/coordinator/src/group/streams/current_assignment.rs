//! Reconciliation: moves a streams member from its current tasks to its target assignment.
//!
//! Invariants
//! - A member's epoch reaches the assignment epoch only when it has given up what is not in its target.
//! - A member gets an active task only when no other member runs it, and any task only when no other thread of its
//!   process holds it, for they share the task's directory.

use super::group::{StreamsGroup, StreamsGroupMember};
use super::tasks::{Role, Task, TaskLists, Tasks};
use crate::group::modern::{Assignment, CurrentAssignment, MemberState};

impl CurrentAssignment<Tasks> {
    /// The tasks that the member has not given up.
    pub(crate) fn held(&self) -> impl Iterator<Item = &Task> {
        self.assigned.all().iter().chain(self.pending_revocation.all())
    }
}

pub(super) struct CurrentAssignmentBuilder<'a> {
    pub group: &'a StreamsGroup,
    pub member: &'a StreamsGroupMember,
    /// The tasks that the member reports as its own, if it reports them.
    pub owned: Option<&'a TaskLists>,
}

impl CurrentAssignmentBuilder<'_> {
    /// Returns the member's next current assignment, or `None` if nothing can change yet.
    pub(super) fn build(&self) -> Option<CurrentAssignment<Tasks>> {
        let current = &self.member.current;
        let epoch = match current.state {
            MemberState::Stable if current.epoch == self.group.assignment_epoch => return None,
            MemberState::Unrevoked if self.owns_any(&current.pending_revocation) => return None,
            MemberState::Unrevoked => current.epoch.saturating_add(1),
            MemberState::Stable | MemberState::Unreleased => current.epoch,
            MemberState::Unknown => self.group.assignment_epoch,
        };
        Some(self.compute_next_assignment(epoch))
    }

    /// Computes the next step towards the target assignment. `epoch` is the member's next epoch if it has tasks to give
    /// up.
    fn compute_next_assignment(&self, epoch: i32) -> CurrentAssignment<Tasks> {
        let target = self.group.target(&self.member.id);
        let had = &self.member.current.assigned;
        let (kept, dropped) = had.split(&|one| target.has(one));
        let (_, missing) = target.split(&|one| had.has(one));
        let taken = self.unreleased(&missing);
        let (unreleased, free) = missing.split(&|one| taken.has(one));
        // If the member already has a task's state, the task changes role immediately, so that it is not closed and
        // reopened.
        let (converted, granted) = free.split(&|one| match one.role {
            Role::Active => false,
            Role::Standby => had.has_as(Role::Active, one) || had.has_as(Role::Warmup, one),
            Role::Warmup => had.has_as(Role::Standby, one),
        });
        let (promoted, dropped) = dropped.split(&|one| one.role != Role::Active && target.has_as(Role::Active, one));
        let (_, pending_revocation) = dropped.split(&|one| match one.role {
            Role::Active => false,
            Role::Standby => converted.has_as(Role::Warmup, one),
            Role::Warmup => converted.has_as(Role::Standby, one),
        });
        let kept = kept.with(&converted);
        let previous_epoch = self.member.current.epoch;
        if !pending_revocation.is_empty() && self.owns_any(&pending_revocation) {
            return CurrentAssignment {
                epoch,
                previous_epoch,
                state: MemberState::Unrevoked,
                assigned: kept.with(&promoted),
                pending_revocation,
            };
        }
        // A standby or warm-up task is kept until the active task is free.
        let (_, waiting) = promoted.split(&|one| granted.has_as(Role::Active, one));
        let assigned = kept.with(&waiting).with(&granted.at_epoch(self.group.assignment_epoch));
        let state = if unreleased.is_empty() { MemberState::Stable } else { MemberState::Unreleased };
        CurrentAssignment {
            epoch: self.group.assignment_epoch,
            previous_epoch,
            state,
            assigned,
            pending_revocation: Tasks::EMPTY,
        }
    }

    /// The tasks among `missing` that some member has to give up first.
    fn unreleased(&self, missing: &Tasks) -> Tasks {
        if missing.is_empty() {
            return Tasks::EMPTY;
        }
        let mut unreleased = Vec::new();
        for other in self.group.members.values() {
            let is_same_process = other.metadata.process_id == self.member.metadata.process_id;
            for held in other.current.held() {
                let blocks = |role: &Role| match (role, held.role) {
                    (Role::Active, Role::Active) => true,
                    (Role::Warmup, Role::Active) => is_same_process,
                    _ => is_same_process && !self.member.current.assigned.has(held),
                };
                let roles = Role::ALL.into_iter().filter(|role| blocks(role) && missing.has_as(*role, held));
                unreleased.extend(roles.map(|role| Task { role, ..held.clone() }));
            }
        }
        Tasks::new(unreleased)
    }

    /// Whether the member may still own one of `tasks`. Without a report it is taken to own them.
    fn owns_any(&self, tasks: &Tasks) -> bool {
        self.owned.is_none_or(|owned| tasks.has_any_of(owned))
    }
}
