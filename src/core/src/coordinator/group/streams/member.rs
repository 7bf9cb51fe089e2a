//! A member of a streams group, and its way from the tasks that it has to those that it is to have.
//!
//! Invariants: a member's epoch reaches that of the targets only when it has given up what is not its target. It gets an active
//! task only when nobody runs that, and any task only when no other thread of its process has it, for they share its directory.

use super::tasks::{Role, Task, TaskLists, Tasks};
use crate::coordinator::group::modern::LEAVE_EPOCH;
use crate::coordinator::memory::Held;
use std::sync::Arc;

/// What a member says of itself. Its tags are sorted.
pub type Profile = ottla_record::generated::group::StreamsGroupMemberMetadataValue;

/// See the module.
#[derive(Clone, Debug, PartialEq)]
pub struct Member {
    pub id: Arc<str>,
    pub profile: Arc<Profile>,
    pub current: Current,
    pub(super) memory: Held,
}

/// What a member has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Current {
    pub epoch: i32,
    /// Still good for a member that has missed an answer.
    pub previous_epoch: i32,
    pub state: State,
    pub assigned: Tasks,
    /// What it was told to give up, and has not yet.
    pub revoking: Tasks,
}

/// With the numbers of the record, which are not those of a consumer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    Stable = 1,
    /// It has tasks to give up.
    Unrevoked = 2,
    /// It waits for tasks that others have to give up.
    Unreleased = 3,
    /// Written by a later release.
    Unknown = 127,
}

impl Current {
    /// Of a member whose record of it has ended.
    pub(super) const GONE: Current = Current::without_tasks(LEAVE_EPOCH);

    const fn without_tasks(epoch: i32) -> Current {
        Current { epoch, previous_epoch: epoch, state: State::Stable, assigned: Tasks::EMPTY, revoking: Tasks::EMPTY }
    }

    pub fn held(&self) -> impl Iterator<Item = &Task> {
        self.assigned.all().iter().chain(self.revoking.all())
    }

    pub(super) fn is_reconciled_to(&self, epoch: i32) -> bool {
        (self.state, self.epoch) == (State::Stable, epoch)
    }

    /// The next step, if one can be made.
    pub(super) fn next(&self, goal: &Goal<'_>) -> Option<Current> {
        let epoch = match self.state {
            State::Stable if self.epoch == goal.epoch => return None,
            State::Unrevoked if goal.still_has_any(&self.revoking) => return None,
            State::Unrevoked => self.epoch.saturating_add(1),
            State::Stable | State::Unreleased => self.epoch,
            State::Unknown => goal.epoch,
        };
        Some(self.towards(goal, epoch))
    }

    /// `epoch` is its next one if it has something to give up.
    fn towards(&self, goal: &Goal<'_>, epoch: i32) -> Current {
        let had = &self.assigned;
        let (kept, dropped) = had.split(&|one| goal.target.has(one));
        let (_, missing) = goal.target.split(&|one| had.has(one));
        let taken = self.taken(&missing, goal);
        let (unreleased, free) = missing.split(&|one| taken.has(one));
        // State that the member has already changes its role at once, so that it is not closed in between.
        let (converted, granted) = free.split(&|one| match one.role {
            Role::Active => false,
            Role::Standby => had.has_as(Role::Active, one) || had.has_as(Role::Warmup, one),
            Role::Warmup => had.has_as(Role::Standby, one),
        });
        let (promoted, dropped) =
            dropped.split(&|one| one.role != Role::Active && goal.target.has_as(Role::Active, one));
        let (_, revoking) = dropped.split(&|one| match one.role {
            Role::Active => false,
            Role::Standby => converted.has_as(Role::Warmup, one),
            Role::Warmup => converted.has_as(Role::Standby, one),
        });
        let (kept, previous_epoch) = (kept.with(&converted), self.epoch);
        if !revoking.is_empty() && goal.still_has_any(&revoking) {
            return Current {
                epoch,
                previous_epoch,
                state: State::Unrevoked,
                assigned: kept.with(&promoted),
                revoking,
            };
        }
        // A copy is kept up to date until its task is free.
        let (_, waiting) = promoted.split(&|one| granted.has_as(Role::Active, one));
        let assigned = kept.with(&waiting).with(&granted.at_epoch(goal.epoch));
        let state = if unreleased.is_empty() { State::Stable } else { State::Unreleased };
        Current { epoch: goal.epoch, previous_epoch, state, assigned, revoking: Tasks::EMPTY }
    }

    /// Those of `missing` that somebody has to give up first.
    fn taken(&self, missing: &Tasks, goal: &Goal<'_>) -> Tasks {
        let mut taken = Vec::new();
        if !missing.is_empty() {
            (goal.each_held)(&mut |held, is_neighbour| {
                for role in Role::ALL {
                    let blocks = match (role, held.role) {
                        (Role::Active, Role::Active) => true,
                        (Role::Warmup, Role::Active) => is_neighbour,
                        _ => is_neighbour && !self.assigned.has(held),
                    };
                    if blocks && missing.has_as(role, held) {
                        taken.push(Task { role, ..held.clone() });
                    }
                }
            });
        }
        Tasks::new(taken)
    }
}

/// Is given a task, and whether its holder is of the process that is looked at.
pub(super) type HeldVisitor<'a> = &'a mut dyn FnMut(&Task, bool);

/// Where a member is to go, and what is known on the way.
pub(super) struct Goal<'a> {
    pub epoch: i32,
    pub target: &'a Tasks,
    /// Visits the tasks of all members, its own too.
    pub each_held: &'a dyn Fn(HeldVisitor<'_>),
    /// What the member says that it has, if it does.
    pub owned: Option<&'a TaskLists>,
}

impl Goal<'_> {
    fn still_has_any(&self, of: &Tasks) -> bool {
        self.owned.is_none_or(|owned| of.has_any_of(owned))
    }
}

impl Member {
    /// One that has said nothing yet.
    pub(super) fn new(id: &str) -> Member {
        let profile = Profile { instance_id: None, rack_id: None, topology_epoch: -1, ..Profile::default() };
        Member {
            id: id.into(),
            profile: Arc::new(profile),
            current: Current::without_tasks(0),
            memory: Held::default(),
        }
    }

    /// What it takes in memory, with its timers and its target.
    pub(super) fn bytes(&self) -> usize {
        const MEMBER_BYTES: usize = 1024;
        const TEXT_BYTES: usize = 48;
        let Profile { instance_id, rack_id, client_id, process_id, user_endpoint, client_tags, .. } = &*self.profile;
        let texts = instance_id.iter().chain(rack_id).chain([client_id, process_id]);
        let texts = texts.chain(user_endpoint.iter().map(|endpoint| &endpoint.host));
        let tags = client_tags.iter().map(|tag| 2 * TEXT_BYTES + tag.key.len() + tag.value.len());
        let tasks = 2 * (self.current.assigned.bytes() + self.current.revoking.bytes());
        MEMBER_BYTES + 2 * self.id.len() + texts.map(|text| 2 * text.len()).chain(tags).sum::<usize>() + tasks
    }
}
