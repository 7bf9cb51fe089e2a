//! The state that only a share group has: the partitions that have share states, and an index of subscribed topics.

use super::states::StatePartitionMetadata;
use super::{ShareResult, assignor, records};
use crate::group::modern::{
    Change, Counts, Described, DescribedMember, GroupKind, Member, MembershipConfig, ModernGroup, Partitions, Topics,
    Undescribed,
};
use crate::group::{CoordinatorRecord, GroupConfig, GroupState, GroupType};
use crate::memory::Memory;
use crate::runtime::STEPS_LARGE;
use ottla_base::clock::Now;
use ottla_base::ids::Uuid;
use ottla_metadata::MetadataImage;
use ottla_record::generated::group::{
    CoordinatorRecordKey as Key, CoordinatorRecordValue as Value, ShareGroupStatePartitionMetadataValue,
};
use std::sync::Arc;

pub type ShareGroup = ModernGroup<Share>;
pub(crate) type ShareGroupMember = Member<Share>;
/// A member's subscription and origin. The names of its topics are sorted.
pub(super) type MemberMetadata = ottla_record::generated::group::ShareGroupMemberMetadataValue;

/// The state specific to share groups.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Share {
    /// How many members subscribe to each topic.
    pub(super) topic_names: Counts<Arc<str>>,
    /// The partitions that have share states; `None` while the log has no such record.
    pub(super) states: Option<Arc<StatePartitionMetadata>>,
}

/// The state of a share group that is not recorded. Both times are on the monotonic clock.
#[derive(Clone, Debug, Default)]
pub struct ShareTransient {
    /// When the group last recorded which partitions are being initialized.
    pub(super) initializing_since_ms: u64,
    /// When the group next has its share states checked at the share coordinator.
    pub(super) check_states_at_ms: u64,
}

impl GroupKind for Share {
    const TYPE: GroupType = GroupType::Share;

    type MemberMetadata = MemberMetadata;
    type Assignment = Partitions;
    type Details = ();
    /// The state partition metadata, or `None` for its tombstone.
    type OwnChange = Option<ShareGroupStatePartitionMetadataValue>;
    type Transient = ShareTransient;

    fn change_of(key: Key, value: Option<Value>) -> Option<Change<Self>> {
        records::change_of(key, value)
    }

    fn record_of(change: &Change<Self>, group_id: String) -> (Key, Option<Value>) {
        records::record_of(change, group_id)
    }

    fn membership(config: &GroupConfig) -> &MembershipConfig {
        &config.share.membership
    }

    fn empty_metadata() -> MemberMetadata {
        MemberMetadata { rack_id: None, ..MemberMetadata::default() }
    }

    fn member_bytes(member: &ShareGroupMember) -> usize {
        const MEMBER_BYTES: usize = 768;
        const NAME_BYTES: usize = 96;
        let MemberMetadata { rack_id, client_id, subscribed_topic_names, .. } = &*member.metadata;
        let texts = rack_id.iter().chain([client_id]).chain(subscribed_topic_names);
        let texts: usize = texts.map(|text| NAME_BYTES + 2 * text.len()).sum();
        MEMBER_BYTES + 2 * member.id.len() + texts + 2 * member.current.assigned.bytes()
    }

    fn apply(group: &mut ShareGroup, value: Self::OwnChange, _: &Arc<Memory>) {
        group.kind.states = value.map(|value| Arc::new(StatePartitionMetadata::of(&value)));
    }

    fn index_metadata(&mut self, metadata: &MemberMetadata, by: isize) {
        metadata.subscribed_topic_names.iter().for_each(|name| self.topic_names.change(name.as_str().into(), by));
    }

    fn has_empty_indexes(&self) -> bool {
        self.topic_names.is_empty()
    }

    fn on_replay(group: &mut ShareGroup, change: &Change<Self>, now: Now) {
        if let Change::Own(_) = change {
            group.transient.kind.initializing_since_ms = now.mono_ms;
        }
    }

    fn fence(result: &mut ShareResult<'_>, members: &[Arc<ShareGroupMember>], why: &str) {
        for member in members {
            tracing::info!(
                "[GroupId {}] Member {} is fenced from the group because {why}.",
                result.group.id,
                member.id
            );
        }
        result.remove_members(members, |result| _ = result.update_epoch(true));
    }

    fn last_tombstones(&self) -> Vec<Change<Self>> {
        vec![Change::Own(None), Change::GroupMetadata(None)]
    }
}

impl ShareGroup {
    pub(super) fn states(&self) -> &StatePartitionMetadata {
        static NONE: StatePartitionMetadata = StatePartitionMetadata::NONE;
        self.kind.states.as_deref().unwrap_or(&NONE)
    }

    /// The partitions that may be assigned.
    pub(crate) fn initialized(&self) -> &Partitions {
        &self.states().initialized
    }

    /// Estimates the work of computing the target assignment, in steps, with the topics in `more` added to the
    /// subscriptions.
    pub(crate) fn steps(&self, more: &[String], topics: &Topics) -> usize {
        let steps = (self.members.len() + 1) * (self.kind.topic_names.len() + more.len()).max(1);
        if steps >= STEPS_LARGE {
            return steps;
        }
        let names = self.kind.topic_names.iter().map(|(name, _)| &**name).chain(more.iter().map(String::as_str));
        steps + topics.steps(names).max(self.initialized().all().len() + self.states().initializing.all().len())
    }

    /// Whether the group has neither members nor share states.
    pub(crate) fn may_be_deleted(&self) -> bool {
        self.members.is_empty() && self.initialized().is_empty() && self.states().initializing.is_empty()
    }

    pub fn state(&self) -> GroupState {
        if self.members.is_empty() { GroupState::Empty } else { GroupState::Stable }
    }

    /// The record by which the group forgets `deleted` topics, which are sorted; `None` if it knows none of them.
    pub(crate) fn forget_topics(&self, deleted: &[Uuid], image: &MetadataImage) -> Option<CoordinatorRecord> {
        let rest = self.states().without_topics(deleted);
        (rest != *self.states()).then(|| self.record_of(&Change::Own(Some(rest.value(image)))))
    }

    /// A copy of the group for ShareGroupDescribe.
    pub(crate) fn describe(&self, topics: &Topics) -> Undescribed {
        let group = self.clone();
        let image = Arc::clone(&topics.image);
        let describe = move || {
            let members = group.members.values().map(|member| describe_member(member, &image)).collect();
            Described::new(&group, group.state(), assignor::NAME, members)
        };
        Undescribed { steps: self.steps(&[], topics), describe: Box::new(describe) }
    }
}

fn describe_member(member: &ShareGroupMember, image: &MetadataImage) -> DescribedMember {
    let MemberMetadata { rack_id, client_id, client_host, subscribed_topic_names: mut topic_names } =
        MemberMetadata::clone(&member.metadata);
    ottla_java::hash_order(&mut topic_names, |name| ottla_java::string_hash(name));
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
}
