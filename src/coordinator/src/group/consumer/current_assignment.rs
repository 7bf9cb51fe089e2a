//! Reconciliation: moves a consumer from its current partitions to its target assignment.
//!
//! Invariant: a member's epoch moves on only when it has given up what is not in its target, and it gets a partition
//! only when no other member holds it.

use crate::group::modern::{Assigned, Assignment, CurrentAssignment, MemberState, Partitions, TopicPartitions};

impl CurrentAssignment<Partitions> {
    /// Returns the partitions that no other member may get yet.
    pub(crate) fn held(&self) -> impl Iterator<Item = &Assigned> {
        self.assigned.all().iter().chain(self.pending_revocation.all())
    }
}

pub(super) struct CurrentAssignmentBuilder<'a> {
    pub current: &'a CurrentAssignment<Partitions>,
    pub assignment_epoch: i32,
    pub target: &'a Partitions,
    /// Whether the member subscribes to a partition's topic. The target may be older than the subscription.
    pub is_subscribed: &'a dyn Fn(&Assigned) -> bool,
    pub has_subscription_changed: bool,
    /// Whether any member holds a partition.
    pub is_held: &'a dyn Fn(&Assigned) -> bool,
    /// The partitions that the member reports as its own, if it reports them.
    pub owned: Option<&'a TopicPartitions>,
}

impl CurrentAssignmentBuilder<'_> {
    /// Returns the member's next current assignment, or `None` if nothing can change yet.
    pub(super) fn build(&self) -> Option<CurrentAssignment<Partitions>> {
        let is_waiting = match self.current.state {
            MemberState::Stable => self.current.epoch == self.assignment_epoch,
            MemberState::Unrevoked => self.owns_any(&self.current.pending_revocation),
            MemberState::Unreleased | MemberState::Unknown => false,
        };
        match is_waiting {
            false => Some(self.compute_next_assignment()),
            true if self.has_subscription_changed => self.revoke_unsubscribed(),
            true => None,
        }
    }

    fn revoke_unsubscribed(&self) -> Option<CurrentAssignment<Partitions>> {
        let current = self.current;
        let (assigned, dropped) = current.assigned.split(self.is_subscribed);
        if dropped.is_empty() {
            return None;
        }
        let next = CurrentAssignment { previous_epoch: current.epoch, assigned, ..current.clone() };
        let pending_revocation = current.pending_revocation.with(dropped.all());
        Some(match self.owns_any(&pending_revocation) {
            true => CurrentAssignment { state: MemberState::Unrevoked, pending_revocation, ..next },
            false => next,
        })
    }

    fn compute_next_assignment(&self) -> CurrentAssignment<Partitions> {
        let current = self.current;
        let (target, _) = self.target.split(self.is_subscribed);
        let (kept, pending_revocation) = current.assigned.split(&|one| target.has(one));
        if !pending_revocation.is_empty() && self.owns_any(&pending_revocation) {
            return CurrentAssignment {
                epoch: current.epoch,
                previous_epoch: current.epoch,
                state: MemberState::Unrevoked,
                assigned: kept,
                pending_revocation,
            };
        }
        let (_, missing) = target.split(&|one| kept.has(one));
        let (unreleased, free) = missing.split(&|one| (self.is_held)(one) && !current.pending_revocation.has(one));
        CurrentAssignment {
            epoch: self.assignment_epoch,
            previous_epoch: current.epoch,
            state: if unreleased.is_empty() { MemberState::Stable } else { MemberState::Unreleased },
            assigned: kept.with(free.at_epoch(self.assignment_epoch).all()),
            pending_revocation: Partitions::EMPTY,
        }
    }

    /// Whether the member may still own one of `partitions`. Without a report it is taken to own them.
    fn owns_any(&self, partitions: &Partitions) -> bool {
        self.owned.is_none_or(|owned| {
            owned.iter().any(|(topic_id, numbers)| numbers.iter().any(|at| partitions.get(*topic_id, *at).is_some()))
        })
    }
}
