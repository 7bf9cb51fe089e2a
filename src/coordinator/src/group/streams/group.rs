//! The state that only a streams group has: its topology, and what its members have reported since the shard loaded.

use super::api::TaskOffset;
use super::config::AssignmentConfig;
use super::configured::ConfiguredTopology;
use super::endpoints::Endpoints;
use super::tasks::{Role, Tasks};
use super::topology::{Topology, inputs, measure};
use super::{StreamsResult, records};
use crate::group::api::OffsetCommitTopic;
use crate::group::modern::{Change, GroupKind, Member, MembershipConfig, ModernGroup, Topics};
use crate::group::{GroupConfig, GroupState, GroupType};
use crate::memory::{Held, Memory};
use crate::runtime::STEPS_LARGE;
use imbl::OrdMap;
use ottla_record::generated::group::{CoordinatorRecordKey as Key, CoordinatorRecordValue as Value};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub type StreamsGroup = ModernGroup<Streams>;
pub type StreamsGroupMember = Member<Streams>;
/// A member's process, endpoint and settings. Its client tags are sorted.
pub(super) type MemberMetadata = ottla_record::generated::group::StreamsGroupMemberMetadataValue;

/// The state specific to streams groups.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Streams {
    topology: Option<Arc<StreamsTopology>>,
}

#[derive(Debug, PartialEq)]
struct StreamsTopology {
    topology: Arc<Topology>,
    /// Topic → the index of the subtopology that reads it.
    readers: BTreeMap<String, usize>,
    memory: Held,
}

/// The metadata that a streams group records with each group epoch.
#[derive(Clone, Debug, PartialEq)]
pub struct StreamsGroupMetadata {
    /// The epoch of the topology if all its topics exist, else −1.
    pub(super) validated_topology_epoch: i32,
    pub(super) config: AssignmentConfig,
    /// The epoch of the topology that Kafka's topology description plugin has stored. Ottla only preserves the value.
    pub(super) stored_description_topology_epoch: i32,
    /// The epoch of the topology that the description plugin has failed to store.
    pub(super) failed_description_topology_epoch: i32,
}

impl Default for StreamsGroupMetadata {
    fn default() -> Self {
        StreamsGroupMetadata {
            validated_topology_epoch: -1,
            config: AssignmentConfig::default(),
            stored_description_topology_epoch: -1,
            failed_description_topology_epoch: -1,
        }
    }
}

/// The state of a streams group that is not written to the log, as in Kafka. After a coordinator change it is rebuilt
/// from heartbeats, or lost.
#[derive(Clone, Debug, Default)]
pub struct StreamsTransient {
    /// The configured topology, and the metadata hash of the topics that it was made for.
    pub(super) configured: Option<(i64, Arc<ConfiguredTopology>)>,
    /// The member that has asked the application to shut down. The request holds until the group is empty.
    pub(super) shut_down_by: Option<Arc<str>>,
    /// The endpoint information epoch, which changes with the endpoints and with the partitions that they serve.
    pub(super) endpoint_epoch: i32,
    pub(super) endpoints: Endpoints,
    pub(super) task_offsets: OrdMap<Arc<str>, Arc<TaskOffsets>>,
}

/// The task offsets that a member reports for its local state. Both lists are sorted.
#[derive(Clone, Debug, Default)]
pub struct TaskOffsets {
    pub offsets: Vec<TaskOffset>,
    pub end_offsets: Vec<TaskOffset>,
    pub(super) memory: Held,
}

impl GroupKind for Streams {
    const TYPE: GroupType = GroupType::Streams;
    const FIRST_PREVIOUS_EPOCH: i32 = 0;
    const BUMPS_EPOCH_WHILE_REVOKING: bool = true;

    type MemberMetadata = MemberMetadata;
    type Assignment = Tasks;
    type Details = Arc<StreamsGroupMetadata>;
    /// The topology, or `None` for its tombstone.
    type OwnChange = Option<Arc<Topology>>;
    type Transient = StreamsTransient;

    fn change_of(key: Key, value: Option<Value>) -> Option<Change<Self>> {
        records::change_of(key, value)
    }

    fn record_of(change: &Change<Self>, group_id: String) -> (Key, Option<Value>) {
        records::record_of(change, group_id)
    }

    fn membership(config: &GroupConfig) -> &MembershipConfig {
        &config.streams.membership
    }

    fn empty_metadata() -> MemberMetadata {
        MemberMetadata { instance_id: None, rack_id: None, topology_epoch: -1, ..MemberMetadata::default() }
    }

    fn member_bytes(member: &StreamsGroupMember) -> usize {
        const MEMBER_BYTES: usize = 1024;
        const TEXT_BYTES: usize = 48;
        let MemberMetadata { instance_id, rack_id, client_id, process_id, user_endpoint, client_tags, .. } =
            &*member.metadata;
        let texts = instance_id.iter().chain(rack_id).chain([client_id, process_id]);
        let texts = texts.chain(user_endpoint.iter().map(|endpoint| &endpoint.host));
        let tags = client_tags.iter().map(|tag| 2 * TEXT_BYTES + tag.key.len() + tag.value.len());
        let tasks = 2 * (member.current.assigned.bytes() + member.current.pending_revocation.bytes());
        MEMBER_BYTES + 2 * member.id.len() + texts.map(|text| 2 * text.len()).chain(tags).sum::<usize>() + tasks
    }

    fn instance_id(metadata: &MemberMetadata) -> Option<&str> {
        metadata.instance_id.as_deref()
    }

    fn rebalance_timeout_ms(metadata: &MemberMetadata) -> Option<i32> {
        Some(metadata.rebalance_timeout_ms)
    }

    fn apply(group: &mut StreamsGroup, topology: Option<Arc<Topology>>, memory: &Arc<Memory>) {
        group.transient.kind.configured = None;
        group.kind.topology = topology.map(|topology| {
            let mut readers = BTreeMap::new();
            for (at, part) in topology.subtopologies.iter().enumerate() {
                readers.extend(inputs(part).map(|name| (name.to_owned(), at)));
            }
            Arc::new(StreamsTopology { memory: memory.hold(StreamsGroup::bytes_for(&topology)), topology, readers })
        });
    }

    fn on_member_removed(group: &mut StreamsGroup, member_id: &str) {
        let transient = &mut group.transient.kind;
        transient.task_offsets.remove(member_id);
        if group.members.is_empty() {
            transient.shut_down_by = None;
            transient.endpoints = Endpoints::default();
        }
    }

    fn fence(result: &mut StreamsResult<'_>, members: &[Arc<StreamsGroupMember>], why: &str) {
        for Member { id, .. } in members.iter().map(Arc::as_ref) {
            tracing::info!(
                "[GroupId {}] Member {id} was removed from the streams group because {why}.",
                result.group.id
            );
        }
        result.remove_members(members, |result| {
            result.bump_epoch(result.group.metadata_hash, Arc::clone(&result.group.details))
        });
    }

    fn last_tombstones(&self) -> Vec<Change<Self>> {
        vec![Change::GroupMetadata(None), Change::Own(None)]
    }

    fn assignment_epoch(&self, member: &StreamsGroupMember, topic: &OffsetCommitTopic, partition: i32) -> Option<i32> {
        let subtopology = self.reader_of(&topic.name)?;
        let held = [&member.current.assigned, &member.current.pending_revocation];
        held.iter().find_map(|tasks| Some(tasks.get(Role::Active, subtopology, partition)?.epoch))
    }

    fn has_single_owners(group: &StreamsGroup) -> bool {
        let mut seen = BTreeSet::new();
        let held = group.members.values().flat_map(|member| member.current.held());
        held.filter(|task| task.role == Role::Active).all(|task| seen.insert((&task.subtopology, task.partition)))
    }
}

impl Streams {
    /// The id of the subtopology that reads a topic.
    fn reader_of(&self, topic: &str) -> Option<&str> {
        let kept = self.topology.as_ref()?;
        Some(&kept.topology.subtopologies.get(*kept.readers.get(topic)?)?.subtopology_id)
    }
}

impl StreamsGroup {
    /// The memory that a topology takes, with its index and its configured form.
    pub(super) fn bytes_for(topology: &Topology) -> usize {
        2 * measure(topology).1
    }

    pub fn topology(&self) -> Option<&Arc<Topology>> {
        Some(&self.kind.topology.as_ref()?.topology)
    }

    /// The configured topology, if all its topics existed at the last heartbeat.
    pub fn ready_topology(&self) -> Option<&ConfiguredTopology> {
        self.transient.kind.configured.as_ref().map(|(_, configured)| &**configured).filter(|it| it.fault.is_none())
    }

    pub fn is_subscribed_to(&self, topic: &str) -> bool {
        !self.members.is_empty() && self.kind.reader_of(topic).is_some()
    }

    pub fn task_offsets(&self, member_id: &str) -> Option<&TaskOffsets> {
        self.transient.kind.task_offsets.get(member_id).map(|reported| &**reported)
    }

    /// Estimates the steps to visit the topology, the members and their tasks.
    pub fn steps_to_describe(&self) -> usize {
        let tasks = |member: &Arc<StreamsGroupMember>| {
            let reported = self.task_offsets(&member.id).map_or(0, |reported| reported.offsets.len());
            member.current.assigned.all().len().max(reported)
        };
        self.estimate_topology_steps() + self.members.values().take(STEPS_LARGE).map(|it| 1 + tasks(it)).sum::<usize>()
    }

    pub(super) fn estimate_topology_steps(&self) -> usize {
        const STEP_BYTES: usize = 256;
        self.kind.topology.as_ref().map_or(0, |kept| kept.memory.bytes() / STEP_BYTES)
    }

    /// Estimates the work of computing the target assignment. For each task the assignor may compare all members.
    pub(crate) fn steps(&self, topics: &Topics) -> usize {
        let steps = self.steps_to_describe();
        match &self.kind.topology {
            Some(kept) if steps < STEPS_LARGE => {
                steps + topics.steps(kept.readers.keys().map(String::as_str)) * (1 + self.members.len() / 16)
            }
            _ => steps,
        }
    }

    /// About how much memory the group takes.
    pub fn bytes(&self) -> usize {
        let members = self.members.values().map(|member| member.memory.bytes() + self.target(&member.id).bytes());
        let reported = self.transient.kind.task_offsets.values().map(|reported| reported.memory.bytes());
        members.chain(reported).chain(self.kind.topology.iter().map(|kept| kept.memory.bytes())).sum()
    }

    pub fn state(&self) -> GroupState {
        let is_validated = self.topology().is_some_and(|it| it.epoch == self.details.validated_topology_epoch);
        if is_validated || self.members.is_empty() { self.reconciliation_state() } else { GroupState::NotReady }
    }
}
