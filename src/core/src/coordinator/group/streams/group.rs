//! The state of one streams group: what its records add up to, and what its members have said since the shard was loaded.
//!
//! Invariant: records may come in any order that compaction leaves.

use super::api::TaskOffset;
use super::config::AssignmentConfig;
use super::configured::Configured;
use super::endpoints::Endpoints;
use super::member::{Current, Member};
use super::records::{Change, Terms};
use super::tasks::Tasks;
use super::topology::{Topology, inputs, measure};
use crate::coordinator::group::CoordinatorRecord;
use crate::coordinator::group::modern::{Instances, ModernGroup, Topics};
use crate::coordinator::memory::{Held, Memory};
use crate::coordinator::runtime::STEPS_LARGE;
use imbl::OrdMap;
use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;

/// See the module.
#[derive(Clone, Debug, PartialEq)]
pub struct StreamsGroup {
    modern: ModernGroup<Member, Tasks>,
    pub(super) terms: Arc<Terms>,
    topology: Option<Arc<Kept>>,
    pub(super) instances: Instances,
    pub(super) live: Live,
}

#[derive(Debug, PartialEq)]
struct Kept {
    topology: Arc<Topology>,
    /// Topic → the place of the subtopology that reads it.
    readers: BTreeMap<String, usize>,
    memory: Held,
}

/// What is not recorded, in Kafka neither. Members say it again to another coordinator, or do without it.
#[derive(Clone, Debug, Default)]
pub(super) struct Live {
    /// With the hash of the topics that it was made for.
    pub configured: Option<(i64, Arc<Configured>)>,
    /// Who has asked all members to stop. It holds until they are gone.
    pub shut_down_by: Option<Arc<str>>,
    /// Grows when endpoints change, or what they serve.
    pub endpoint_epoch: i32,
    pub endpoints: Endpoints,
    pub reported: OrdMap<Arc<str>, Arc<Reported>>,
}

impl PartialEq for Live {
    fn eq(&self, _: &Live) -> bool {
        true
    }
}

/// The state that a member has on its disk. Both lists are sorted.
#[derive(Clone, Debug, Default)]
pub struct Reported {
    pub offsets: Vec<TaskOffset>,
    pub end_offsets: Vec<TaskOffset>,
    pub(super) memory: Held,
}

impl Deref for StreamsGroup {
    type Target = ModernGroup<Member, Tasks>;

    fn deref(&self) -> &Self::Target {
        &self.modern
    }
}

impl DerefMut for StreamsGroup {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.modern
    }
}

impl StreamsGroup {
    pub(super) fn new(id: &str) -> StreamsGroup {
        let terms =
            Terms { validated_topology_epoch: -1, config: AssignmentConfig::default(), description_epochs: (-1, -1) };
        StreamsGroup {
            modern: ModernGroup::new(id),
            terms: Arc::new(terms),
            topology: None,
            instances: Instances::default(),
            live: Live::default(),
        }
    }

    /// The only way in which what is recorded changes.
    pub(super) fn apply(&mut self, change: Change, memory: &Arc<Memory>) {
        let member = match change {
            Change::Epoch(None) => return self.set_epoch(None),
            Change::Epoch(Some((epoch, terms))) => {
                self.terms = Arc::new(terms);
                return self.set_epoch(Some(epoch));
            }
            Change::TargetEpoch(value) => return self.set_target_epoch(value),
            Change::Target(id, target) => return self.set_target(id, target),
            Change::Topology(topology) => return self.set_topology(topology, memory),
            Change::Member(id, None) => return self.remove(&id),
            Change::Member(id, Some(profile)) => {
                let old = self.copy_of_member(&id);
                self.instances.remove(old.profile.instance_id.as_deref(), &id);
                self.instances.add(profile.instance_id.as_deref(), &id);
                Member { profile, ..old }
            }
            Change::Current(id, None) if !self.members.contains_key(&id) => return,
            Change::Current(id, current) => {
                Member { current: current.unwrap_or(Current::GONE), ..self.copy_of_member(&id) }
            }
        };
        let member = Member { memory: memory.hold(member.bytes()), ..member };
        self.members.insert(Arc::clone(&member.id), Arc::new(member));
    }

    fn set_topology(&mut self, topology: Option<Arc<Topology>>, memory: &Arc<Memory>) {
        self.live.configured = None;
        self.topology = topology.map(|topology| {
            let mut readers = BTreeMap::new();
            for (at, part) in topology.subtopologies.iter().enumerate() {
                readers.extend(inputs(part).map(|name| (name.to_owned(), at)));
            }
            Arc::new(Kept { memory: memory.hold(StreamsGroup::bytes_for(&topology)), topology, readers })
        });
    }

    /// With its index, and with what it is configured to.
    pub(super) fn bytes_for(topology: &Topology) -> usize {
        2 * measure(topology).1
    }

    fn remove(&mut self, id: &Arc<str>) {
        if let Some(old) = self.members.remove(id) {
            self.instances.remove(old.profile.instance_id.as_deref(), id);
        }
        self.live.reported.remove(id);
        if self.members.is_empty() {
            (self.live.shut_down_by, self.live.endpoints) = (None, Endpoints::default());
        }
    }

    /// A new one if there is none.
    pub(super) fn copy_of_member(&self, id: &str) -> Member {
        self.members.get(id).map_or_else(|| Member::new(id), |member| Member::clone(member))
    }

    pub fn topology(&self) -> Option<&Arc<Topology>> {
        Some(&self.topology.as_ref()?.topology)
    }

    /// If all its topics were there at the last heartbeat.
    pub fn ready_topology(&self) -> Option<&Configured> {
        self.live.configured.as_ref().map(|(_, configured)| &**configured).filter(|it| it.fault.is_none())
    }

    /// The id of the subtopology that reads a topic.
    pub(super) fn reader_of(&self, topic: &str) -> Option<&str> {
        let kept = self.topology.as_ref()?;
        Some(&kept.topology.subtopologies.get(*kept.readers.get(topic)?)?.subtopology_id)
    }

    pub fn is_subscribed_to(&self, topic: &str) -> bool {
        !self.members.is_empty() && self.reader_of(topic).is_some()
    }

    pub fn target(&self, member_id: &str) -> &Tasks {
        static NONE: Tasks = Tasks::EMPTY;
        self.targets.get(member_id).map_or(&NONE, |target| target)
    }

    pub fn reported(&self, member_id: &str) -> Option<&Reported> {
        self.live.reported.get(member_id).map(|reported| &**reported)
    }

    /// Of a look at its topology, its members and their tasks.
    pub fn steps_to_describe(&self) -> usize {
        let tasks = |member: &Arc<Member>| {
            let reported = self.reported(&member.id).map_or(0, |reported| reported.offsets.len());
            member.current.assigned.all().len().max(reported)
        };
        self.steps_of_topology() + self.members.values().take(STEPS_LARGE).map(|it| 1 + tasks(it)).sum::<usize>()
    }

    pub(super) fn steps_of_topology(&self) -> usize {
        const STEP_BYTES: usize = 256;
        self.topology.as_ref().map_or(0, |kept| kept.memory.bytes() / STEP_BYTES)
    }

    /// Of computing its targets. For each task the assignor may compare the loads of all members.
    pub(in crate::coordinator::group) fn steps(&self, topics: &Topics) -> usize {
        let steps = self.steps_to_describe();
        match &self.topology {
            Some(kept) if steps < STEPS_LARGE => {
                steps + topics.steps(kept.readers.keys().map(String::as_str)) * (1 + self.members.len() / 16)
            }
            _ => steps,
        }
    }

    /// About what it takes in memory.
    pub fn bytes(&self) -> usize {
        let members = self.members.values().map(|member| member.memory.bytes() + self.target(&member.id).bytes());
        let reported = self.live.reported.values().map(|reported| reported.memory.bytes());
        members.chain(reported).chain(self.topology.iter().map(|kept| kept.memory.bytes())).sum()
    }

    /// As tools show it.
    pub fn state(&self) -> &'static str {
        let is_validated = self.topology().is_some_and(|it| it.epoch == self.terms.validated_topology_epoch);
        if !is_validated && !self.members.is_empty() {
            return NOT_READY;
        }
        self.state_by(&|member| member.current.is_reconciled_to(self.target_epoch))
    }

    /// The records that end it.
    pub(in crate::coordinator::group) fn tombstones(&self) -> Vec<CoordinatorRecord> {
        let changes = self.parts().into_iter().map(Change::end_of).chain([Change::Epoch(None), Change::Topology(None)]);
        changes.map(|change| change.record(&self.id)).collect()
    }
}

/// The state of a group that lacks topics.
const NOT_READY: &str = "NotReady";

/// How a filter of ListGroups names a state.
pub(in crate::coordinator::group) fn in_filters(state: &str) -> &str {
    if state == NOT_READY { "not_ready" } else { state }
}
