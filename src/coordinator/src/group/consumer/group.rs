//! The state that only a consumer group has: resolved regular expressions, and indexes of its members.

use super::ConsumerResult;
use super::assignor::Assignor;
use super::config::ConsumerConfig;
use super::records::{self, ConsumerChange};
use crate::group::api::OffsetCommitTopic;
use crate::group::modern::{
    Assigned, Change, Counts, CurrentAssignment, Described, DescribedMember, GroupKind, Member, MembershipConfig,
    ModernGroup, Partitions, Topics, Undescribed, is_among,
};
use crate::group::{GroupConfig, GroupState, GroupType};
use crate::memory::Memory;
use crate::runtime::STEPS_LARGE;
use imbl::OrdMap;
use ottla_base::ids::Uuid;
use ottla_metadata::MetadataImage;
use ottla_record::generated::group::{
    ClassicMemberMetadata, CoordinatorRecordKey as Key, CoordinatorRecordValue as Value,
};
use std::sync::Arc;

pub type ConsumerGroup = ModernGroup<Consumer>;
pub(crate) type ConsumerGroupMember = Member<Consumer>;
/// A member's subscription and settings. The names of its topics are sorted.
pub(super) type MemberMetadata = ottla_record::generated::group::ConsumerGroupMemberMetadataValue;
/// The sorted topics that a regular expression has matched, with the offset of the metadata image and the time.
pub(super) type ResolvedRegularExpression = ottla_record::generated::group::ConsumerGroupRegularExpressionValue;

/// The state specific to consumer groups. Each count is the number of members that refer to or own an item.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Consumer {
    pub(super) resolved: OrdMap<Arc<str>, Arc<ResolvedRegularExpression>>,
    /// Whether the log has the list of topics that Kafka 4.0 wrote in place of the metadata hash.
    pub(super) has_subscription_metadata: bool,
    pub(super) topic_names: Counts<Arc<str>>,
    pub(super) regexes: Counts<Arc<str>>,
    assignors: Counts<Arc<str>>,
    pub(super) classic_protocols: Counts<Arc<str>>,
    pub(super) classic_members: usize,
    holders: Counts<(Uuid, i32)>,
}

#[derive(Clone, Debug, Default)]
pub struct ConsumerTransient {
    /// Until this time on the monotonic clock, the broker is taken to be resolving the group's regular expressions.
    pub(super) resolving_until_ms: u64,
}

impl GroupKind for Consumer {
    const TYPE: GroupType = GroupType::Consumer;

    type MemberMetadata = MemberMetadata;
    type Assignment = Partitions;
    type Details = ();
    type OwnChange = ConsumerChange;
    type Transient = ConsumerTransient;

    fn change_of(key: Key, value: Option<Value>) -> Option<Change<Self>> {
        records::change_of(key, value)
    }

    fn record_of(change: &Change<Self>, group_id: String) -> (Key, Option<Value>) {
        records::record_of(change, group_id)
    }

    fn membership(config: &GroupConfig) -> &MembershipConfig {
        &config.consumer.membership
    }

    fn empty_metadata() -> MemberMetadata {
        MemberMetadata { instance_id: None, rack_id: None, server_assignor: None, ..MemberMetadata::default() }
    }

    fn member_bytes(member: &ConsumerGroupMember) -> usize {
        const MEMBER_BYTES: usize = 1024;
        const NAME_BYTES: usize = 96;
        let MemberMetadata { instance_id, rack_id, subscribed_topic_regex, client_id, .. } = &*member.metadata;
        let texts = [instance_id, rack_id, subscribed_topic_regex].into_iter().flatten().chain([client_id]);
        let names = texts.chain(&member.metadata.subscribed_topic_names).map(|name| NAME_BYTES + 2 * name.len());
        let protocols = member.classic().into_iter().flat_map(|classic| &classic.supported_protocols);
        let protocols = protocols.map(|protocol| NAME_BYTES + 2 * protocol.name.len() + protocol.metadata.len());
        // The factor accounts for the copies of the partitions in the target assignment and in the `holders` index.
        let partitions = 4 * (member.current.assigned.bytes() + member.current.pending_revocation.bytes());
        MEMBER_BYTES + 2 * member.id.len() + names.chain(protocols).sum::<usize>() + partitions
    }

    fn instance_id(metadata: &MemberMetadata) -> Option<&str> {
        metadata.instance_id.as_deref()
    }

    fn rebalance_timeout_ms(metadata: &MemberMetadata) -> Option<i32> {
        Some(metadata.rebalance_timeout_ms)
    }

    fn classic_session_timeout_ms(metadata: &MemberMetadata) -> Option<i32> {
        metadata.classic_member_metadata.as_ref().map(|classic| classic.session_timeout_ms)
    }

    fn apply(group: &mut ConsumerGroup, change: ConsumerChange, _: &Arc<Memory>) {
        let kind = &mut group.kind;
        match change {
            ConsumerChange::RegularExpression(regex, None) => drop(kind.resolved.remove(&regex)),
            ConsumerChange::RegularExpression(regex, Some(topics)) => {
                drop(kind.resolved.insert(regex, Arc::new(topics)))
            }
            ConsumerChange::SubscriptionMetadata { exists } => kind.has_subscription_metadata = exists,
        }
    }

    fn index_metadata(&mut self, metadata: &MemberMetadata, by: isize) {
        let count = |counts: &mut Counts<Arc<str>>, name: &str| counts.change(name.into(), by);
        metadata.subscribed_topic_names.iter().for_each(|name| count(&mut self.topic_names, name));
        regex_of(metadata).into_iter().for_each(|regex| count(&mut self.regexes, regex));
        metadata.server_assignor.iter().for_each(|name| count(&mut self.assignors, name));
        if let Some(classic) = &metadata.classic_member_metadata {
            classic.supported_protocols.iter().for_each(|protocol| count(&mut self.classic_protocols, &protocol.name));
            self.classic_members = self.classic_members.saturating_add_signed(by);
        }
    }

    fn index_assignment(&mut self, current: &CurrentAssignment<Partitions>, by: isize) {
        current.held().for_each(|one| self.holders.change((one.topic_id, one.partition), by));
    }

    fn has_empty_indexes(&self) -> bool {
        [&self.topic_names, &self.regexes, &self.assignors, &self.classic_protocols].iter().all(|it| it.is_empty())
            && self.classic_members == 0
            && self.holders.is_empty()
    }

    fn fence(result: &mut ConsumerResult<'_>, members: &[Arc<ConsumerGroupMember>], why: &str) {
        result.fence_or_downgrade(members, why);
    }

    fn last_tombstones(&self) -> Vec<Change<Self>> {
        let regexes = self.resolved.keys().map(|regex| ConsumerChange::RegularExpression(Arc::clone(regex), None));
        let own = regexes.chain([ConsumerChange::SubscriptionMetadata { exists: false }]);
        own.map(Change::Own).chain([Change::GroupMetadata(None)]).collect()
    }

    fn assignment_epoch(&self, member: &ConsumerGroupMember, topic: &OffsetCommitTopic, partition: i32) -> Option<i32> {
        let held = [&member.current.assigned, &member.current.pending_revocation];
        held.iter().find_map(|partitions| Some(partitions.get(topic.topic_id, partition)?.epoch))
    }

    fn has_single_owners(group: &ConsumerGroup) -> bool {
        group.kind.holders.iter().all(|(_, holders)| holders == 1)
    }
}

impl ConsumerGroupMember {
    /// The protocols and the session timeout of a member that uses JoinGroup.
    pub(crate) fn classic(&self) -> Option<&ClassicMemberMetadata> {
        self.metadata.classic_member_metadata.as_ref()
    }

    pub(super) fn regex(&self) -> Option<&str> {
        regex_of(&self.metadata)
    }
}

pub(super) fn regex_of(metadata: &MemberMetadata) -> Option<&str> {
    metadata.subscribed_topic_regex.as_deref().filter(|regex| !regex.is_empty())
}

impl ConsumerGroup {
    pub(super) fn is_held(&self, one: &Assigned) -> bool {
        self.kind.holders.of(&(one.topic_id, one.partition)) > 0
    }

    /// The topics that a member names, and those that its pattern matches. Each is sorted.
    pub(super) fn topics_of<'a>(&'a self, member: &'a ConsumerGroupMember) -> [&'a [String]; 2] {
        let resolved = member.regex().and_then(|regex| self.kind.resolved.get(regex));
        [&member.metadata.subscribed_topic_names, resolved.map_or(&[], |resolved| &resolved.topics)]
    }

    /// The topics that any member subscribes to, sorted.
    pub(super) fn subscribed_topics(&self) -> Vec<&str> {
        let matched = self.kind.resolved.values().flat_map(|resolved| &resolved.topics).map(String::as_str);
        let mut names: Vec<&str> = self.kind.topic_names.iter().map(|(name, _)| &**name).chain(matched).collect();
        names.sort_unstable();
        names.dedup();
        names
    }

    /// Estimates the work of computing the target assignment, in steps, with the topics in `more` added to the
    /// subscriptions.
    pub(crate) fn steps(&self, more: &[String], topics: &Topics) -> usize {
        let matched = || self.kind.resolved.values().take(STEPS_LARGE).map(|resolved| &resolved.topics);
        let subscribed = self.kind.topic_names.len() + matched().map(Vec::len).sum::<usize>() + more.len();
        let steps = (self.members.len() + 1) * subscribed.max(1);
        if steps >= STEPS_LARGE {
            return steps;
        }
        let others = matched().flatten().chain(more.iter().filter(|name| self.kind.topic_names.of(name.as_str()) == 0));
        let names = self.kind.topic_names.iter().map(|(name, _)| &**name).chain(others.map(String::as_str));
        steps + topics.steps(names).max(self.kind.holders.len())
    }

    pub fn is_subscribed_to(&self, topic: &str) -> bool {
        self.kind.topic_names.of(topic) > 0
            || self.kind.resolved.values().any(|resolved| is_among(&resolved.topics, topic))
    }

    /// Whether a member subscribes to a regular expression whose topics are not known yet.
    pub fn has_unresolved_regexes(&self) -> bool {
        self.kind.regexes.iter().any(|(regex, _)| !self.kind.resolved.contains_key(regex))
    }

    /// Whether all members name the same topics, or all have the same regular expression and nothing else.
    pub(super) fn is_homogeneous(&self) -> bool {
        let of_all = |counts: &Counts<Arc<str>>| counts.iter().all(|(_, count)| count == self.members.len());
        of_all(&self.kind.regexes)
            && of_all(&self.kind.topic_names)
            && (self.kind.regexes.is_empty() || self.kind.topic_names.is_empty())
    }

    /// The assignor that most members ask for.
    pub(super) fn assignor(&self, config: &ConsumerConfig) -> Assignor {
        let asked = self.kind.assignors.iter().filter_map(|(name, count)| Some((config.assignor(name)?, count)));
        // If two assignors have equal votes, the first in Java's hash map order wins.
        let most = asked
            .min_by_key(|(assignor, count)| (std::cmp::Reverse(*count), ottla_java::hash_bucket(assignor.name(), 4)));
        most.map(|(assignor, _)| assignor).or(config.assignors.first().copied()).unwrap_or(Assignor::Uniform)
    }

    pub fn state(&self) -> GroupState {
        self.reconciliation_state()
    }

    /// A copy of the group for ConsumerGroupDescribe.
    pub(crate) fn describe(&self, config: &ConsumerConfig, topics: &Topics) -> Undescribed {
        let assignor = self.assignor(config);
        let group = self.clone();
        let image = Arc::clone(&topics.image);
        let describe = move || {
            let members = group.members.values().map(|member| group.describe_member(member, &image)).collect();
            Described::new(&group, group.state(), assignor.name(), members)
        };
        Undescribed { steps: self.steps(&[], topics), describe: Box::new(describe) }
    }

    fn describe_member(&self, member: &ConsumerGroupMember, image: &MetadataImage) -> DescribedMember {
        let mut metadata = MemberMetadata::clone(&member.metadata);
        ottla_java::hash_order(&mut metadata.subscribed_topic_names, |name| ottla_java::string_hash(name));
        DescribedMember {
            member_id: member.id.to_string(),
            member_epoch: member.current.epoch,
            instance_id: metadata.instance_id,
            rack_id: metadata.rack_id,
            client_id: metadata.client_id,
            client_host: metadata.client_host,
            topic_names: metadata.subscribed_topic_names,
            topic_regex: metadata.subscribed_topic_regex,
            assignment: member.current.assigned.with(member.current.pending_revocation.all()).named(image),
            target: self.target(&member.id).named(image),
            is_classic: member.uses_classic_protocol(),
        }
    }
}
