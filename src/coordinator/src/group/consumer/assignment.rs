//! The steps that joins and heartbeats of both protocols take in a consumer group: subscription, group epoch, target
//! assignment and reconciliation.

use super::ConsumerResult;
use super::assignor::Subscriber;
use super::current_assignment::CurrentAssignmentBuilder;
use super::group::{ConsumerGroup, ConsumerGroupMember, MemberMetadata, regex_of};
use super::records::ConsumerChange;
use crate::group::modern::{Change, Env, Existing, Joined, Protocol, TopicPartitions, is_among};
use ottla_base::errors::ApiError;
use std::sync::Arc;

/// The consequences of a member's changed subscription.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct SubscriptionUpdate {
    /// Whether the target assignment has to be computed again.
    pub needs_epoch: bool,
    /// Whether the member's topics or its regular expression have changed.
    pub has_changed: bool,
    /// Whether the member has a regular expression that no other member has.
    pub has_new_regex: bool,
}

impl ConsumerGroup {
    /// Forces a full rebalance: every member gets an empty target assignment, and a new target once all have revoked
    /// their partitions. Bumping the epoch alone would move no partitions, so no client's rebalance listener would run.
    /// If the coordinator changes in between, the new coordinator assigns without waiting.
    pub(crate) fn revoke_all(&mut self, env: &mut Env<'_, '_>) {
        let mut result = ConsumerResult::new(self.clone(), env);
        result.update_epoch(true);
        for id in self.members.keys() {
            result.record(Change::TargetAssignment(Arc::clone(id), Some(Default::default())));
        }
        result.record_assignment_epoch(0);
        result.group.transient.held_epoch = Some(result.group.assignment_epoch);
        result.bump_epoch(result.group.metadata_hash, ());
        result.append(Existing::Own(self), env);
    }
}

impl ConsumerResult<'_> {
    /// Adds a member with `CoordinatorResult::join`, and logs the join.
    pub(super) fn join_consumer(
        &mut self,
        member_id: &str,
        instance_id: Option<&str>,
        protocol: Protocol,
    ) -> Result<Arc<ConsumerGroupMember>, ApiError> {
        let (member, joined) = self.join(member_id, instance_id, protocol)?;
        let id = &self.group.id;
        match joined {
            Joined::InPlaceOf(old_id) => tracing::info!(
                "[GroupId {id}] Static member with instance id {} re-joins the consumer group as {member_id}, in place \
                 of {old_id}.",
                instance_id.unwrap_or_default()
            ),
            Joined::New => {
                let name = if protocol == Protocol::Classic { "classic" } else { "consumer" };
                tracing::info!("[GroupId {id}] Member {member_id} joins the consumer group using the {name} protocol.");
            }
            Joined::Again => {}
        }
        Ok(member)
    }

    pub(super) fn update_subscription(
        &mut self,
        member: &ConsumerGroupMember,
        metadata: MemberMetadata,
    ) -> Result<SubscriptionUpdate, ApiError> {
        let assignor = self.group.assignor(&self.config.consumer);
        let Some(new) = self.update_member(member, metadata)? else { return Ok(SubscriptionUpdate::default()) };
        let has_other_names = member.metadata.subscribed_topic_names != new.subscribed_topic_names;
        let regex = regex_of(&new);
        let has_other_regex = member.regex() != regex;
        if let Some(old) = member.regex().filter(|_| has_other_regex) {
            self.maybe_delete_regex(old);
        }
        // For a regular expression that is not resolved yet, the epoch is bumped when its topics are known.
        let is_resolved = regex.is_none_or(|regex| self.group.kind.resolved.contains_key(regex));
        Ok(SubscriptionUpdate {
            needs_epoch: has_other_names
                || has_other_regex && is_resolved
                || assignor != self.group.assignor(&self.config.consumer),
            has_changed: has_other_names || has_other_regex,
            has_new_regex: has_other_regex && regex.is_some_and(|regex| self.group.kind.regexes.of(regex) == 1),
        })
    }

    /// Deletes a regular expression if no member has it any more.
    fn maybe_delete_regex(&mut self, regex: &str) {
        if self.group.kind.regexes.of(regex) == 0 {
            self.record(Change::Own(ConsumerChange::RegularExpression(regex.into(), None)));
        }
    }

    /// Bumps the group epoch if `is_needed` is set, or if the group's topics have changed, and counts the rebalance.
    pub(super) fn update_epoch(&mut self, is_needed: bool) {
        if self.update_metadata_hash(is_needed) {
            self.config.meters.consumer_rebalances.mark(1);
        }
    }

    /// Bumps the group epoch if `needs_epoch` is set or the metadata hash has changed. Returns whether the epoch was
    /// bumped.
    fn update_metadata_hash(&mut self, needs_epoch: bool) -> bool {
        if !needs_epoch && self.group.is_metadata_hash_current(self.topics) {
            return false;
        }
        let hash = self.topics.hash(&self.group.subscribed_topics());
        let has_bumped = self.maybe_bump_epoch(needs_epoch, hash, ());
        if self.group.kind.has_subscription_metadata {
            self.record(Change::Own(ConsumerChange::SubscriptionMetadata { exists: false }));
        }
        has_bumped
    }

    /// Whether the target assignment has the current epoch but does not match the subscriptions. Kafka does not correct
    /// such an assignment.
    pub(super) fn has_mismatched_targets(&self) -> bool {
        let group = &self.group;
        let image = &self.topics.image;
        if group.assignment_epoch < group.epoch {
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

    pub(super) fn update_target_assignment(&mut self) {
        let group = &self.group;
        if group.assignment_epoch < group.epoch && self.expected.are_missing(&group.id, group.members.len()) {
            return;
        }
        let assignor = self.group.assignor(&self.config.consumer);
        self.maybe_update_target_assignment(Some(assignor.name()), |result| {
            let group = &result.group;
            let members = group.members.values().map(|member| Subscriber {
                id: &member.id,
                instance_id: member.metadata.instance_id.as_deref(),
                topics: group.topics_of(member),
                before: group.target(&member.id),
            });
            let lookup = |name: &str| result.topics.image.topic(name).map(|it| (it.id, it.partition_count()));
            assignor.assign(&members.collect::<Vec<_>>(), group.is_homogeneous(), &lookup)
        });
    }

    /// Moves a member towards its target assignment. `owned` are the partitions that it reports as its own.
    pub(super) fn reconcile(&mut self, member_id: &str, update: SubscriptionUpdate, owned: Option<&TopicPartitions>) {
        let image = &self.topics.image;
        self.maybe_reconcile(member_id, |group, member| {
            let is_named = |name: &str| group.topics_of(member).iter().any(|names| is_among(names, name));
            let builder = CurrentAssignmentBuilder {
                current: &member.current,
                assignment_epoch: group.assignment_epoch,
                target: group.target(member_id),
                is_subscribed: &|one| image.topic_name(one.topic_id).is_some_and(|name| is_named(name)),
                has_subscription_changed: update.has_changed,
                is_held: &|one| group.is_held(one),
                owned,
            };
            builder.build()
        });
    }

    /// Removes `members`, and the regular expressions that only they had.
    pub(super) fn remove_consumers(&mut self, members: &[Arc<ConsumerGroupMember>]) {
        let mut regexes: Vec<&str> = members.iter().filter_map(|member| member.regex()).collect();
        regexes.sort_unstable();
        regexes.dedup();
        self.remove_members(members, |result| {
            regexes.into_iter().for_each(|regex| result.maybe_delete_regex(regex));
            result.update_metadata_hash(true);
        });
    }
}
