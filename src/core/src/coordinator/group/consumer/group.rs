//! The state of one consumer group: what its records add up to.
//!
//! Invariant: records may come in any order that compaction leaves. Counts are those of the members that are there.

use super::assignor::Assignor;
use super::config::ConsumerConfig;
use super::member::{Current, Member, Subscription, regex_of};
use super::records::Change;
use crate::coordinator::group::modern::{
    Assigned, Counts, Described, DescribedMember, Instances, ModernGroup, Partitions, Topics, is_among,
};
use crate::coordinator::memory::Memory;
use crate::coordinator::runtime::STEPS_LARGE;
use crate::errors::ApiError;
use crate::metadata::MetadataImage;
use imbl::OrdMap;
use ottla_base::ids::{Uuid, hash_order, java_hash_bucket, java_string_hash};
use std::ops::{Deref, DerefMut};
use std::sync::Arc;

/// The topics that a pattern has matched, sorted; in which image, and when.
pub type Resolved = ottla_record::generated::group::ConsumerGroupRegularExpressionValue;

/// See the module.
#[derive(Clone, Debug, PartialEq)]
pub struct ConsumerGroup {
    modern: ModernGroup<Member, Partitions>,
    pub(super) resolved: OrdMap<Arc<str>, Arc<Resolved>>,
    pub(super) has_topic_list: bool,
    instances: Instances,
    pub(super) topic_names: Counts<Arc<str>>,
    pub(super) regexes: Counts<Arc<str>>,
    assignors: Counts<Arc<str>>,
    pub(super) classic_protocols: Counts<Arc<str>>,
    pub(super) classic_members: usize,
    holders: Counts<(Uuid, i32)>,
}

impl Deref for ConsumerGroup {
    type Target = ModernGroup<Member, Partitions>;

    fn deref(&self) -> &Self::Target {
        &self.modern
    }
}

impl DerefMut for ConsumerGroup {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.modern
    }
}

impl ConsumerGroup {
    pub(super) fn new(id: &str) -> ConsumerGroup {
        ConsumerGroup {
            modern: ModernGroup::new(id),
            resolved: OrdMap::new(),
            has_topic_list: false,
            instances: Instances::default(),
            topic_names: Counts::default(),
            regexes: Counts::default(),
            assignors: Counts::default(),
            classic_protocols: Counts::default(),
            classic_members: 0,
            holders: Counts::default(),
        }
    }

    /// The only way in which it changes.
    pub(super) fn apply(&mut self, change: Change, memory: &Arc<Memory>) {
        match change {
            Change::Epoch(value) => self.set_epoch(value),
            Change::TargetEpoch(value) => self.set_target_epoch(value),
            Change::Member(id, None) => {
                if let Some(old) = self.members.remove(&id) {
                    self.count_subscription(&id, &old.subscription, -1);
                    self.count_partitions(&old.current, -1);
                }
            }
            Change::Member(id, Some(subscription)) => {
                let mut member = self.copy_of_member(&id);
                self.count_subscription(&id, &member.subscription, -1);
                self.count_subscription(&id, &subscription, 1);
                member.subscription = subscription;
                self.insert(member, memory);
            }
            Change::Current(id, None) if !self.members.contains_key(&id) => {}
            Change::Current(id, current) => {
                let (mut member, current) = (self.copy_of_member(&id), current.unwrap_or(Current::GONE));
                self.count_partitions(&current, 1);
                self.count_partitions(&member.current, -1);
                member.current = current;
                self.insert(member, memory);
            }
            Change::Target(id, target) => self.set_target(id, target),
            Change::Regex(regex, None) => drop(self.resolved.remove(&regex)),
            Change::Regex(regex, Some(resolved)) => drop(self.resolved.insert(regex, Arc::new(resolved))),
            Change::TopicList(is_there) => self.has_topic_list = is_there,
        }
    }

    /// A new one if there is none.
    pub(super) fn copy_of_member(&self, id: &str) -> Member {
        self.members.get(id).map_or_else(|| Member::new(id), |member| Member::clone(member))
    }

    fn insert(&mut self, mut member: Member, memory: &Arc<Memory>) {
        member.memory = memory.hold(member.bytes());
        self.members.insert(Arc::clone(&member.id), Arc::new(member));
    }

    fn count_subscription(&mut self, id: &Arc<str>, subscription: &Subscription, by: isize) {
        let count = |counts: &mut Counts<Arc<str>>, name: &str| counts.change(name.into(), by);
        subscription.subscribed_topic_names.iter().for_each(|name| count(&mut self.topic_names, name));
        regex_of(subscription).into_iter().for_each(|regex| count(&mut self.regexes, regex));
        subscription.server_assignor.iter().for_each(|name| count(&mut self.assignors, name));
        if let Some(classic) = &subscription.classic_member_metadata {
            classic.supported_protocols.iter().for_each(|protocol| count(&mut self.classic_protocols, &protocol.name));
            self.classic_members = self.classic_members.saturating_add_signed(by);
        }
        match by > 0 {
            true => self.instances.add(subscription.instance_id.as_deref(), id),
            false => self.instances.remove(subscription.instance_id.as_deref(), id),
        }
    }

    fn count_partitions(&mut self, current: &Current, by: isize) {
        current.held().for_each(|one| self.holders.change((one.topic_id, one.partition), by));
    }

    pub(super) fn is_held(&self, one: &Assigned) -> bool {
        self.holders.of(&(one.topic_id, one.partition)) > 0
    }

    pub(super) fn static_member(&self, instance_id: Option<&str>) -> Option<&Arc<Member>> {
        self.members.get(self.instances.member_id(instance_id)?)
    }

    /// The member that a request is from.
    pub(super) fn sender(&self, member_id: &str, instance_id: Option<&str>) -> Result<&Arc<Member>, ApiError> {
        self.instances.check(member_id, instance_id)?;
        self.member(member_id)
    }

    /// The topics that a member names, and those that its pattern matches. Each is sorted.
    pub(super) fn topics_of<'a>(&'a self, member: &'a Member) -> [&'a [String]; 2] {
        let resolved = member.regex().and_then(|regex| self.resolved.get(regex));
        [&member.subscription.subscribed_topic_names, resolved.map_or(&[], |resolved| &resolved.topics)]
    }

    /// Of all members, sorted.
    pub(super) fn subscribed_topics(&self) -> Vec<&str> {
        let matched = self.resolved.values().flat_map(|resolved| &resolved.topics).map(String::as_str);
        let mut names: Vec<&str> = self.topic_names.iter().map(|(name, _)| &**name).chain(matched).collect();
        names.sort_unstable();
        names.dedup();
        names
    }

    /// Of computing its targets, if a member also names the topics `more`.
    pub(in crate::coordinator::group) fn steps(&self, more: &[String], topics: &Topics) -> usize {
        let matched = || self.resolved.values().take(STEPS_LARGE).map(|resolved| &resolved.topics);
        let subscribed = self.topic_names.len() + matched().map(Vec::len).sum::<usize>() + more.len();
        let steps = (self.members.len() + 1) * subscribed.max(1);
        if steps >= STEPS_LARGE {
            return steps;
        }
        let others = matched().flatten().chain(more.iter().filter(|name| self.topic_names.of(name.as_str()) == 0));
        let names = self.topic_names.iter().map(|(name, _)| &**name).chain(others.map(String::as_str));
        steps + topics.steps(names).max(self.holders.len())
    }

    pub fn is_subscribed_to(&self, topic: &str) -> bool {
        self.topic_names.of(topic) > 0 || self.resolved.values().any(|resolved| is_among(&resolved.topics, topic))
    }

    /// Whether all name the same topics, or all have the same pattern and nothing else.
    pub(super) fn is_homogeneous(&self) -> bool {
        let of_all = |counts: &Counts<Arc<str>>| counts.iter().all(|(_, count)| count == self.members.len());
        of_all(&self.regexes) && of_all(&self.topic_names) && (self.regexes.is_empty() || self.topic_names.is_empty())
    }

    /// The one that most members ask for.
    pub(super) fn assignor(&self, config: &ConsumerConfig) -> Assignor {
        let asked = self.assignors.iter().filter_map(|(name, count)| Some((config.assignor(name)?, count)));
        // Of two with as many votes, the first in Java's hash map.
        let most =
            asked.min_by_key(|(assignor, count)| (std::cmp::Reverse(*count), java_hash_bucket(assignor.name(), 4)));
        most.map(|(assignor, _)| assignor).or(config.assignors.first().copied()).unwrap_or(Assignor::Uniform)
    }

    /// As tools show it.
    pub fn state(&self) -> &'static str {
        self.state_by(&|member| member.current.is_reconciled_to(self.target_epoch))
    }

    /// The tombstones that end it, in an order that Kafka can replay.
    pub(super) fn end(&self) -> Vec<Change> {
        let mut changes: Vec<Change> = self.parts().into_iter().map(Change::end_of).collect();
        changes.extend(self.resolved.keys().map(|regex| Change::Regex(Arc::clone(regex), None)));
        changes.extend([Change::TopicList(false), Change::Epoch(None)]);
        changes
    }

    pub(super) fn describe(&self, assignor: Assignor, image: &MetadataImage) -> Described {
        let describe = |member: &Arc<Member>| {
            let Subscription {
                instance_id,
                rack_id,
                client_id,
                client_host,
                mut subscribed_topic_names,
                subscribed_topic_regex,
                ..
            } = Subscription::clone(&member.subscription);
            hash_order(&mut subscribed_topic_names, |name| java_string_hash(name));
            DescribedMember {
                member_id: member.id.to_string(),
                member_epoch: member.current.epoch,
                instance_id,
                rack_id,
                client_id,
                client_host,
                topic_names: subscribed_topic_names,
                topic_regex: subscribed_topic_regex,
                assignment: member.current.assigned.with(member.current.revoking.all()).named(image),
                target: self.target(&member.id).named(image),
                is_classic: member.classic().is_some(),
            }
        };
        self.described(self.state(), assignor.name(), self.members.values().map(describe).collect())
    }
}
