//! A decision on a consumer group: a copy of it, and the records that have made the copy what it is.
//!
//! The steps are those that joins and heartbeats of both protocols share. The group itself changes when the log has the records.

use super::api::PAUSE_EPOCH;
use super::assignor::Subscriber;
use super::group::ConsumerGroup;
use super::member::{Current, Goal, Member, Subscription, regex_of};
use super::records::Change;
use crate::coordinator::group::modern::{Instances, Part, TopicPartitions, Topics, check_memory, is_among};
use crate::coordinator::group::{CoordinatorRecord, GroupConfig};
use crate::errors::ApiError;
use ottla_base::clock::Now;
use std::sync::Arc;

/// See the module.
pub(super) struct Draft<'a> {
    pub group: ConsumerGroup,
    pub records: Vec<CoordinatorRecord>,
    pub config: &'a GroupConfig,
    pub topics: &'a Topics,
    pub now: Now,
}

/// What a new subscription of a member means.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Resubscribed {
    /// The targets have to be computed anew.
    pub needs_epoch: bool,
    /// Its topics or its pattern.
    pub has_changed: bool,
    /// Nobody else has its pattern.
    pub has_new_regex: bool,
}

impl Draft<'_> {
    pub fn change(&mut self, change: Change) {
        self.records.push(change.record(&self.group.id));
        self.group.apply(change, &self.config.memory);
    }

    /// Whether the sender may be a member.
    pub fn check_size(&self, member_id: &str, instance_id: Option<&str>) -> Result<(), ApiError> {
        let group = &self.group;
        if group.members.contains_key(member_id) || group.static_member(instance_id).is_some() {
            return Ok(());
        }
        self.config.consumer.membership.check_size(group.members.len())
    }

    /// Who joins as `member_id`. A static member takes the place and the partitions of its former self.
    pub fn admit(
        &mut self,
        member_id: &str,
        instance_id: Option<&str>,
        is_classic: bool,
    ) -> Result<Arc<Member>, ApiError> {
        let keeps_place = |old: &Member| !is_classic && old.classic().is_none() && old.current.epoch != PAUSE_EPOCH;
        // The owner itself joins again as a dynamic member does, after a lost answer or a fenced epoch. Kafka refuses it.
        let former = self.group.static_member(instance_id).filter(|old| !(keeps_place(old) && *old.id == *member_id));
        if let (Some(instance_id), Some(old)) = (instance_id, former.cloned()) {
            if keeps_place(&old) {
                return Err(Instances::unreleased(member_id, instance_id, &old.id));
            }
            tracing::info!(
                "[GroupId {}] Static member with instance id {instance_id} re-joins the consumer group as {member_id}, in place of {}.",
                self.group.id,
                old.id
            );
            let (id, target) = (Arc::<str>::from(member_id), self.group.target(&old.id).clone());
            self.remove(&old.id);
            self.change(Change::Member(Arc::clone(&id), Some(Arc::clone(&old.subscription))));
            self.change(Change::Target(Arc::clone(&id), Some(target)));
            self.change(Change::Current(id, Some(Current { epoch: 0, previous_epoch: 0, ..old.current.clone() })));
        } else if !self.group.members.contains_key(member_id) {
            let protocol = if is_classic { "classic" } else { "consumer" };
            tracing::info!(
                "[GroupId {}] Member {member_id} joins the consumer group using the {protocol} protocol.",
                self.group.id
            );
        }
        Ok(Arc::new(self.group.copy_of_member(member_id)))
    }

    fn remove(&mut self, id: &Arc<str>) {
        Part::of_member(id).into_iter().for_each(|part| self.change(Change::end_of(part)));
    }

    /// Ends a pattern that nobody has any more.
    fn drop_regex(&mut self, regex: &str) {
        if self.group.regexes.of(regex) == 0 {
            self.change(Change::Regex(regex.into(), None));
        }
    }

    pub fn subscribe(&mut self, member: &Member, new: Subscription) -> Result<Resubscribed, ApiError> {
        let (old, new, memory) = (&member.subscription, Arc::new(new), &self.config.memory);
        let was_there = self.group.members.contains_key(&member.id);
        if was_there && *old == new {
            return Ok(Resubscribed::default());
        }
        let bytes = Member { subscription: Arc::clone(&new), ..member.clone() }.bytes();
        check_memory(memory, bytes, &member.memory, &self.group.id)?;
        let assignor = self.group.assignor(&self.config.consumer);
        self.change(Change::Member(Arc::clone(&member.id), Some(Arc::clone(&new))));
        let (has_other_names, regex) = (old.subscribed_topic_names != new.subscribed_topic_names, regex_of(&new));
        let has_other_regex = member.regex() != regex;
        if let Some(old) = member.regex().filter(|_| has_other_regex) {
            self.drop_regex(old);
        }
        // Otherwise the epoch comes with the topics that it matches.
        let is_regex_known = regex.is_none_or(|regex| self.group.resolved.contains_key(regex));
        Ok(Resubscribed {
            needs_epoch: has_other_names
                || has_other_regex && is_regex_known
                || assignor != self.group.assignor(&self.config.consumer),
            has_changed: has_other_names || has_other_regex,
            has_new_regex: has_other_regex && regex.is_some_and(|regex| self.group.regexes.of(regex) == 1),
        })
    }

    /// Begins a new epoch if one is needed, or if the group's topics have changed.
    pub fn update_epoch(&mut self, is_needed: bool) {
        let before = self.group.epoch;
        self.record_epoch(is_needed);
        if self.group.epoch != before {
            self.config.meters.consumer_rebalances.mark(1);
        }
    }

    fn record_epoch(&mut self, is_needed: bool) {
        if !is_needed && self.group.is_hashed_with(self.topics) {
            return;
        }
        let hash = self.topics.hash(&self.group.subscribed_topics());
        if let Some(next) = self.group.next_epoch(is_needed, hash, self.topics) {
            self.change(Change::Epoch(Some(next)));
        }
        if self.group.has_topic_list {
            self.change(Change::TopicList(false));
        }
    }

    /// Whether the targets count as up to date, and yet do not give the subscribed partitions to their subscribers. Kafka leaves it at that.
    pub fn has_unfit_targets(&self) -> bool {
        let (group, image) = (&self.group, &self.topics.image);
        if group.target_epoch < group.epoch {
            return false;
        }
        let mut given = 0;
        for member in group.members.values() {
            let topics = group.topics_of(member);
            for name in group.target(&member.id).all().iter().filter_map(|one| image.topic_name(one.topic_id)) {
                if !topics.iter().any(|names| is_among(names, name)) {
                    return true;
                }
                given += 1;
            }
        }
        let subscribed = group.subscribed_topics().into_iter().filter_map(|name| image.topic(name));
        subscribed.map(|topic| topic.partition_count()).sum::<usize>() != given
    }

    /// Computes the targets of the group's epoch, unless the last ones are too young.
    pub fn update_targets(&mut self) {
        let (group, config, image) = (&self.group, &self.config.consumer, &self.topics.image);
        if !group.needs_targets(&config.membership, self.topics, self.now) {
            return;
        }
        let members = group.members.values().map(|member| Subscriber {
            id: &member.id,
            instance_id: member.subscription.instance_id.as_deref(),
            topics: group.topics_of(member),
            before: group.target(&member.id),
        });
        let (assignor, lookup) =
            (group.assignor(config), |name: &str| image.topic(name).map(|it| (it.id, it.partition_count())));
        let targets = assignor.assign(&members.collect::<Vec<_>>(), group.is_homogeneous(), &lookup);
        for (id, target) in group.changed_targets(targets, assignor.name()) {
            self.change(Change::Target(id, Some(target)));
        }
        self.change(Change::TargetEpoch(Some((self.group.epoch, self.now.wall_ms.max(0)))));
    }

    /// Moves a member towards its target. `owned`: what it says that it has.
    pub fn reconcile(&mut self, member_id: &str, has_new_subscription: bool, owned: Option<&TopicPartitions>) {
        let group = &self.group;
        let Some(member) = group.members.get(member_id) else { return };
        let topics = group.topics_of(member);
        let goal = Goal {
            epoch: group.target_epoch,
            target: group.target(member_id),
            is_subscribed: &|one| {
                self.topics
                    .image
                    .topic_name(one.topic_id)
                    .is_some_and(|name| topics.iter().any(|names| is_among(names, name)))
            },
            has_new_subscription,
            is_held: &|one| group.is_held(one),
            owned,
        };
        if let Some(next) = member.current.next(&goal).filter(|next| *next != member.current) {
            self.change(Change::Current(Arc::clone(&member.id), Some(next)));
        }
    }

    /// Takes members out. Precondition: each is there, and is named once.
    pub fn fence(&mut self, members: &[Arc<Member>]) {
        members.iter().for_each(|member| self.remove(&member.id));
        let mut regexes: Vec<&str> = members.iter().filter_map(|member| member.regex()).collect();
        regexes.sort_unstable();
        regexes.dedup();
        regexes.into_iter().for_each(|regex| self.drop_regex(regex));
        self.record_epoch(true);
        if self.group.members.is_empty() {
            self.change(Change::TargetEpoch(Some((self.group.epoch, 0))));
        }
    }
}
