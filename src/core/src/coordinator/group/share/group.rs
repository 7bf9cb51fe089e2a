//! The state of one share group: what its records add up to.
//!
//! Invariant: records may come in any order that compaction leaves. Counts are those of the members that are there.

use super::assignor;
use super::records::Change;
use super::states::States;
use crate::coordinator::group::CoordinatorRecord;
use crate::coordinator::group::modern::{
    Counts, Described, DescribedMember, LEAVE_EPOCH, ModernGroup, Partitions, Topics,
};
use crate::coordinator::memory::{Held, Memory};
use crate::coordinator::runtime::STEPS_LARGE;
use crate::metadata::MetadataImage;
use ottla_base::ids::{hash_order, java_string_hash};
use std::ops::{Deref, DerefMut};
use std::sync::Arc;

/// What a member says of itself. The names of topics are sorted.
pub type Subscription = ottla_record::generated::group::ShareGroupMemberMetadataValue;

/// See the module.
#[derive(Clone, Debug, PartialEq)]
pub struct ShareGroup {
    modern: ModernGroup<Member, Partitions>,
    pub(super) topic_names: Counts<Arc<str>>,
    /// `None` without a record of them.
    pub(super) states: Option<Arc<States>>,
}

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
    pub assigned: Partitions,
}

impl Deref for ShareGroup {
    type Target = ModernGroup<Member, Partitions>;

    fn deref(&self) -> &Self::Target {
        &self.modern
    }
}

impl DerefMut for ShareGroup {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.modern
    }
}

impl ShareGroup {
    pub(super) fn new(id: &str) -> ShareGroup {
        ShareGroup { modern: ModernGroup::new(id), topic_names: Counts::default(), states: None }
    }

    /// The only way in which it changes.
    pub(super) fn apply(&mut self, change: Change, memory: &Arc<Memory>) {
        match change {
            Change::Epoch(value) => self.set_epoch(value),
            Change::TargetEpoch(value) => self.set_target_epoch(value),
            Change::Target(id, target) => self.set_target(id, target),
            Change::Member(id, subscription) => {
                let old = self.members.remove(&id).map_or_else(|| Member::new(&id), Arc::unwrap_or_clone);
                self.count(&old.subscription, -1);
                if let Some(subscription) = subscription {
                    self.count(&subscription, 1);
                    self.insert(Member { subscription, ..old }, memory);
                }
            }
            Change::Current(id, None) if !self.members.contains_key(&id) => {}
            Change::Current(id, current) => {
                let current = current.unwrap_or(Current::empty(LEAVE_EPOCH));
                self.insert(Member { current, ..self.copy_of_member(&id) }, memory);
            }
            Change::States(value) => self.states = value.map(|value| Arc::new(States::of(&value))),
        }
    }

    /// A new one if there is none.
    pub(super) fn copy_of_member(&self, id: &str) -> Member {
        self.members.get(id).map_or_else(|| Member::new(id), |member| Member::clone(member))
    }

    fn insert(&mut self, member: Member, memory: &Arc<Memory>) {
        let memory = memory.hold(member.bytes());
        self.members.insert(Arc::clone(&member.id), Arc::new(Member { memory, ..member }));
    }

    fn count(&mut self, subscription: &Subscription, by: isize) {
        subscription.subscribed_topic_names.iter().for_each(|name| self.topic_names.change(name.as_str().into(), by));
    }

    pub(super) fn states(&self) -> &States {
        static NONE: States = States::NONE;
        self.states.as_deref().unwrap_or(&NONE)
    }

    /// The partitions that may be assigned.
    pub fn initialized(&self) -> &Partitions {
        &self.states().initialized
    }

    /// Of computing its targets, if a member also names the topics `more`.
    pub(in crate::coordinator::group) fn steps(&self, more: &[String], topics: &Topics) -> usize {
        let steps = (self.members.len() + 1) * (self.topic_names.len() + more.len()).max(1);
        if steps >= STEPS_LARGE {
            return steps;
        }
        let names = self.topic_names.iter().map(|(name, _)| &**name).chain(more.iter().map(String::as_str));
        steps + topics.steps(names).max(self.initialized().all().len() + self.states().initializing.all().len())
    }

    /// Whether it has no members, and all its states are given up.
    pub(in crate::coordinator::group) fn may_end(&self) -> bool {
        self.members.is_empty() && self.initialized().is_empty() && self.states().initializing.is_empty()
    }

    /// As tools show it.
    pub fn state(&self) -> &'static str {
        if self.members.is_empty() { "Empty" } else { "Stable" }
    }

    /// The records that end it.
    pub(in crate::coordinator::group) fn tombstones(&self) -> Vec<CoordinatorRecord> {
        let changes = self.parts().into_iter().map(Change::end_of).chain([Change::States(None), Change::Epoch(None)]);
        changes.map(|change| change.record(&self.id)).collect()
    }

    pub(super) fn describe(&self, image: &MetadataImage) -> Described {
        let describe = |member: &Arc<Member>| {
            let Subscription { rack_id, client_id, client_host, subscribed_topic_names: mut topic_names } =
                Subscription::clone(&member.subscription);
            hash_order(&mut topic_names, |name| java_string_hash(name));
            DescribedMember {
                member_id: member.id.to_string(),
                member_epoch: member.current.epoch,
                rack_id,
                client_id,
                client_host,
                topic_names,
                assignment: member.current.assigned.named(image),
                ..DescribedMember::default()
            }
        };
        self.described(self.state(), assignor::NAME, self.members.values().map(describe).collect())
    }
}

impl Member {
    /// One that has said nothing yet.
    fn new(id: &str) -> Member {
        let subscription = Arc::new(Subscription { rack_id: None, ..Subscription::default() });
        Member { id: id.into(), subscription, current: Current::empty(0), memory: Held::default() }
    }

    /// What it takes in memory, with its timer, its target and its places in the group's counts.
    pub(super) fn bytes(&self) -> usize {
        const MEMBER_BYTES: usize = 768;
        const NAME_BYTES: usize = 96;
        let Subscription { rack_id, client_id, subscribed_topic_names, .. } = &*self.subscription;
        let texts = rack_id.iter().chain([client_id]).chain(subscribed_topic_names);
        let texts: usize = texts.map(|text| NAME_BYTES + 2 * text.len()).sum();
        MEMBER_BYTES + 2 * self.id.len() + texts + 2 * self.current.assigned.bytes()
    }
}

impl Current {
    fn empty(epoch: i32) -> Current {
        Current { epoch, previous_epoch: -1, assigned: Partitions::EMPTY }
    }
}
