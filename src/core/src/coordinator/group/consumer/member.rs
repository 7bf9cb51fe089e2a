//! A member of a consumer group, and its way from what it has to what it is to have.
//!
//! Invariant: a member's epoch moves on only when it has given up what is not its target, and it gets a partition only when nobody else has that.

use crate::coordinator::group::modern::{Assigned, LEAVE_EPOCH, Partitions, TopicPartitions};
use crate::coordinator::memory::Held;
use ottla_record::generated::group::{ClassicMemberMetadata, ConsumerGroupMemberMetadataValue};
use std::sync::Arc;

/// What a member says of itself. The names of topics are sorted.
pub type Subscription = ConsumerGroupMemberMetadataValue;

/// See the module.
#[derive(Clone, Debug, PartialEq)]
pub struct Member {
    pub id: Arc<str>,
    pub subscription: Arc<Subscription>,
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
    pub assigned: Partitions,
    /// What it was told to give up, and has not yet.
    pub revoking: Partitions,
}

/// With the numbers of the record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    Stable = 0,
    /// It has something to give up.
    Unrevoked = 1,
    /// It waits for what others have to give up.
    Unreleased = 2,
    /// Written by a later release.
    Unknown = 127,
}

impl Current {
    /// Of a member whose record of it has ended.
    pub(super) const GONE: Current = Current::empty(LEAVE_EPOCH);

    const fn empty(epoch: i32) -> Current {
        Current {
            epoch,
            previous_epoch: -1,
            state: State::Stable,
            assigned: Partitions::EMPTY,
            revoking: Partitions::EMPTY,
        }
    }

    /// All that nobody else may get.
    pub fn held(&self) -> impl Iterator<Item = &Assigned> {
        self.assigned.all().iter().chain(self.revoking.all())
    }

    pub(super) fn is_reconciled_to(&self, epoch: i32) -> bool {
        self.state == State::Stable && self.epoch == epoch
    }

    /// The next step, if one can be made.
    pub(super) fn next(&self, goal: &Goal<'_>) -> Option<Current> {
        let is_waiting = match self.state {
            State::Stable => self.epoch == goal.epoch,
            State::Unrevoked => goal.still_has_any(&self.revoking),
            State::Unreleased | State::Unknown => false,
        };
        match is_waiting {
            false => Some(self.towards(goal)),
            true if goal.has_new_subscription => self.without_unsubscribed(goal),
            true => None,
        }
    }

    fn without_unsubscribed(&self, goal: &Goal<'_>) -> Option<Current> {
        let (assigned, dropped) = self.assigned.split(goal.is_subscribed);
        if dropped.is_empty() {
            return None;
        }
        let revoking = self.revoking.with(dropped.all());
        let (state, revoking) = if goal.still_has_any(&revoking) {
            (State::Unrevoked, revoking)
        } else {
            (self.state, self.revoking.clone())
        };
        Some(Current { epoch: self.epoch, previous_epoch: self.epoch, state, assigned, revoking })
    }

    fn towards(&self, goal: &Goal<'_>) -> Current {
        let (previous_epoch, (target, _)) = (self.epoch, goal.target.split(goal.is_subscribed));
        let (kept, revoking) = self.assigned.split(&|one| target.has(one));
        if !revoking.is_empty() && goal.still_has_any(&revoking) {
            return Current { epoch: self.epoch, previous_epoch, state: State::Unrevoked, assigned: kept, revoking };
        }
        let (_, missing) = target.split(&|one| kept.has(one));
        let (unreleased, free) = missing.split(&|one| (goal.is_held)(one) && !self.revoking.has(one));
        let state = if unreleased.is_empty() { State::Stable } else { State::Unreleased };
        let assigned = kept.with(free.at_epoch(goal.epoch).all());
        Current { epoch: goal.epoch, previous_epoch, state, assigned, revoking: Partitions::EMPTY }
    }
}

/// Where a member is to go, and what is known on the way.
pub(super) struct Goal<'a> {
    pub epoch: i32,
    pub target: &'a Partitions,
    /// The target may be older than the subscription.
    pub is_subscribed: &'a dyn Fn(&Assigned) -> bool,
    pub has_new_subscription: bool,
    /// By any member.
    pub is_held: &'a dyn Fn(&Assigned) -> bool,
    /// What the member says that it has, if it does.
    pub owned: Option<&'a TopicPartitions>,
}

impl Goal<'_> {
    fn still_has_any(&self, of: &Partitions) -> bool {
        self.owned.is_none_or(|owned| {
            owned.iter().any(|(topic_id, partitions)| partitions.iter().any(|at| of.get(*topic_id, *at).is_some()))
        })
    }
}

impl Member {
    /// One that has said nothing yet.
    pub(super) fn new(id: &str) -> Member {
        let subscription =
            Subscription { instance_id: None, rack_id: None, server_assignor: None, ..Subscription::default() };
        Member {
            id: id.into(),
            subscription: Arc::new(subscription),
            current: Current::empty(0),
            memory: Held::default(),
        }
    }

    /// Of a member that uses JoinGroup.
    pub fn classic(&self) -> Option<&ClassicMemberMetadata> {
        self.subscription.classic_member_metadata.as_ref()
    }

    pub(super) fn regex(&self) -> Option<&str> {
        regex_of(&self.subscription)
    }

    /// What it takes in memory, with its timers and its places in the group's counts.
    pub(super) fn bytes(&self) -> usize {
        const MEMBER_BYTES: usize = 1024;
        const NAME_BYTES: usize = 96;
        let Subscription { instance_id, rack_id, subscribed_topic_regex, client_id, .. } = &*self.subscription;
        let texts = [instance_id, rack_id, subscribed_topic_regex].into_iter().flatten().chain([client_id]);
        let names = texts.chain(&self.subscription.subscribed_topic_names).map(|name| NAME_BYTES + 2 * name.len());
        let protocols = self.classic().into_iter().flat_map(|classic| &classic.supported_protocols);
        let protocols = protocols.map(|protocol| NAME_BYTES + 2 * protocol.name.len() + protocol.metadata.len());
        // Its target and the group's index have them too.
        let partitions = 4 * (self.current.assigned.bytes() + self.current.revoking.bytes());
        MEMBER_BYTES + 2 * self.id.len() + names.chain(protocols).sum::<usize>() + partitions
    }
}

pub(super) fn regex_of(subscription: &Subscription) -> Option<&str> {
    subscription.subscribed_topic_regex.as_deref().filter(|regex| !regex.is_empty())
}
