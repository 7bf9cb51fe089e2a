//! A decision on a streams group: a copy of it, and the records that have made the copy what it is.

use super::api::TaskOffset;
use super::assignor::{self, Runner};
use super::config::AssignmentConfig;
use super::configured::{Configured, INPUT_PARTITIONS_MAX};
use super::group::{Reported, StreamsGroup};
use super::member::{Current, Goal, Member, Profile};
use super::records::{Change, Terms};
use super::tasks::{TaskLists, Tasks};
use super::topology::{Topology, are_equal, required_topics};
use crate::coordinator::group::modern::{Instances, PAUSE_EPOCH, Part, Topics, check_memory};
use crate::coordinator::group::{CoordinatorRecord, GroupConfig};
use crate::coordinator::memory::Held;
use crate::errors::{ApiError, KafkaError};
use ottla_base::clock::Now;
use std::sync::Arc;

/// See the module.
pub(super) struct Draft<'a> {
    pub group: StreamsGroup,
    pub records: Vec<CoordinatorRecord>,
    pub config: &'a GroupConfig,
    pub topics: &'a Topics,
    pub now: Now,
}

impl Draft<'_> {
    pub fn record(&mut self, change: Change) {
        self.records.push(change.record(&self.group.id));
        self.group.apply(change, &self.config.memory);
    }

    /// The partitions of a topic, if it exists.
    pub fn existing(&self, topic: &str) -> Option<i32> {
        self.topics.image.topic(topic).and_then(|topic| topic.partition_count().try_into().ok())
    }

    /// Who joins as `member_id`. A static member takes the place and the tasks of its former self.
    pub fn admit(&mut self, member_id: &str, instance_id: Option<&str>) -> Result<Arc<Member>, ApiError> {
        let group = &self.group;
        let former = group.instances.member_id(instance_id).and_then(|id| group.members.get(id)).cloned();
        // The owner itself joins again as a dynamic member does, after a lost answer or a fenced epoch. Kafka refuses it.
        let former = former.filter(|former| *former.id != *member_id || former.current.epoch == PAUSE_EPOCH);
        if let (Some(instance_id), Some(former)) = (instance_id, former) {
            if former.current.epoch != PAUSE_EPOCH {
                return Err(Instances::unreleased(member_id, instance_id, &former.id));
            }
            let (id, target) = (Arc::<str>::from(member_id), group.target(&former.id).clone());
            let current = Current { epoch: 0, previous_epoch: 0, ..former.current.clone() };
            self.remove(&former.id);
            self.record(Change::Member(Arc::clone(&id), Some(Arc::clone(&former.profile))));
            self.record(Change::Target(Arc::clone(&id), Some(target)));
            self.record(Change::Current(id, Some(current)));
        } else if !group.members.contains_key(member_id) {
            self.config.streams.membership.check_size(group.members.len())?;
        }
        tracing::info!("[GroupId {}] Member {member_id} joins the streams group.", self.group.id);
        Ok(Arc::new(self.group.copy_of_member(member_id)))
    }

    fn remove(&mut self, id: &Arc<str>) {
        Part::of_member(id).into_iter().for_each(|part| self.record(Change::end_of(part)));
    }

    pub fn fence(&mut self, member_id: &Arc<str>, why: &str) {
        tracing::info!("[GroupId {}] Member {member_id} is out of the streams group because {why}.", self.group.id);
        self.remove(member_id);
        let (epoch, terms) = (self.group.epoch.saturating_add(1), Terms::clone(&self.group.terms));
        self.record(Change::Epoch(Some(((epoch, self.group.metadata_hash), terms))));
        if self.group.members.is_empty() {
            self.record(Change::TargetEpoch(Some((epoch, 0))));
        }
    }

    /// Says whether the targets have to be computed anew. They need not for a static member that has only moved.
    pub fn set_profile(&mut self, member: &Member, new: Profile, is_static: bool) -> Result<bool, ApiError> {
        let (old, new) = (&member.profile, Arc::new(new));
        if *old == new {
            return Ok(false);
        }
        let bytes = Member { profile: Arc::clone(&new), ..member.clone() }.bytes();
        check_memory(&self.config.memory, bytes, &member.memory, &self.group.id)?;
        self.record(Change::Member(Arc::clone(&member.id), Some(Arc::clone(&new))));
        Ok(!is_static
            || (old.topology_epoch, &old.rack_id) != (new.topology_epoch, &new.rack_id)
            || (&old.process_id, &old.client_tags) != (&new.process_id, &new.client_tags))
    }

    /// The group's topology, which is the one that is `said` if it has none yet.
    pub fn topology(&mut self, said: Option<Topology>) -> Result<Arc<Topology>, ApiError> {
        match (self.group.topology(), said) {
            (Some(own), Some(said)) if own.epoch <= said.epoch && !are_equal(own, &said) => {
                Err(ApiError::new(KafkaError::InvalidRequest, "Topology updates are not supported yet."))
            }
            (Some(own), _) => Ok(Arc::clone(own)),
            (None, Some(said)) => {
                check_memory(&self.config.memory, StreamsGroup::bytes_for(&said), &Held::default(), &self.group.id)?;
                let said = Arc::new(said);
                self.record(Change::Topology(Some(Arc::clone(&said))));
                Ok(said)
            }
            (None, None) => Err(ApiError::bare(KafkaError::UnknownServerError)),
        }
    }

    /// The topology beside the topics as they are now, and their hash.
    pub fn configure(&mut self, topology: &Topology) -> Result<(i64, Arc<Configured>), ApiError> {
        let hash = match self.group.is_hashed_with(self.topics) {
            true => self.group.metadata_hash,
            false => self.topics.hash(&required_topics(topology)),
        };
        let configured = match self.group.live.configured.take() {
            Some((of, configured)) if of == hash => configured,
            _ => Arc::new(Configured::new(topology, &|topic| self.existing(topic))?),
        };
        Ok(self.group.live.configured.insert((hash, configured)).clone())
    }

    /// Keeps what a member says of its state. `None` is "as before".
    pub fn report(&mut self, id: &Arc<str>, said: [Option<Vec<TaskOffset>>; 2]) -> Result<(), ApiError> {
        if said.iter().all(Option::is_none) {
            return Ok(());
        }
        let mut reported = self.group.reported(id).cloned().unwrap_or_default();
        let mut bytes = 0;
        for (list, said) in [&mut reported.offsets, &mut reported.end_offsets].into_iter().zip(said) {
            if let Some(said) = said {
                *list = sorted_offsets(said)?;
            }
            bytes += list.iter().map(|one| 2 * size_of::<TaskOffset>() + one.subtopology.len()).sum::<usize>();
        }
        let (memory, group) = (&self.config.memory, &mut self.group);
        check_memory(memory, bytes, &reported.memory, &group.id)?;
        // Those of members whose records the log has refused.
        if group.live.reported.len() > group.members.len() {
            for gone in group.live.reported.clone().keys() {
                if !group.members.contains_key(gone) {
                    group.live.reported.remove(gone);
                }
            }
        }
        group.live.reported.insert(Arc::clone(id), Arc::new(Reported { memory: memory.hold(bytes), ..reported }));
        Ok(())
    }

    /// Begins a new epoch if one is needed, or if the group's topics or settings are others.
    pub fn update_epoch(
        &mut self,
        is_needed: bool,
        hash: i64,
        validated_topology_epoch: i32,
        config: AssignmentConfig,
    ) {
        let old = &self.group.terms;
        let is_needed =
            is_needed || old.validated_topology_epoch != validated_topology_epoch || !old.config.is_like(&config);
        let terms = Terms { validated_topology_epoch, config, description_epochs: old.description_epochs };
        if let Some(epoch) = self.group.next_epoch(is_needed, hash, self.topics) {
            self.record(Change::Epoch(Some((epoch, terms))));
            self.config.meters.streams_rebalances.mark(1);
        }
    }

    /// Computes the targets of the group's epoch, unless the last ones are too young. They are empty while topics are missing.
    pub fn update_targets(&mut self, configured: &Configured) {
        let group = &self.group;
        if !group.needs_targets(&self.config.streams.membership, self.topics, self.now) {
            return;
        }
        let runners = group.members.values().map(|member| Runner {
            id: &member.id,
            process_id: &member.profile.process_id,
            assigned: &member.current.assigned,
            offsets: group.reported(&member.id).map_or(&[], |reported| &reported.offsets),
        });
        let runners: Vec<Runner<'_>> = runners.collect();
        let targets = assignor::assign(&runners, &configured.subtopologies, group.terms.config.standbys());
        tracing::info!("[GroupId {}] Computed a new target assignment for epoch {}.", group.id, group.epoch);
        let mut changes = Vec::new();
        for (id, target) in group.members.keys().zip(targets) {
            if group.targets.get(id).map(|old| &**old) != Some(&target) {
                changes.push(Change::Target(Arc::clone(id), Some(target)));
            }
        }
        changes.push(Change::TargetEpoch(Some((group.epoch, self.now.wall_ms.max(0)))));
        changes.into_iter().for_each(|change| self.record(change));
    }

    /// Moves a member towards its target. `owned`: what it says that it has.
    pub fn reconcile(&mut self, id: &Arc<str>, owned: Option<&TaskLists>) {
        let group = &self.group;
        let Some(member) = group.members.get(id) else { return };
        let goal = Goal {
            epoch: group.target_epoch,
            target: group.target(id),
            each_held: &|visit| {
                for other in group.members.values() {
                    let is_neighbour = other.profile.process_id == member.profile.process_id;
                    other.current.held().for_each(|task| visit(task, is_neighbour));
                }
            },
            owned,
        };
        if let Some(next) = member.current.next(&goal).filter(|next| *next != member.current) {
            self.record(Change::Current(Arc::clone(id), Some(next)));
        }
    }

    /// A static member keeps its tasks, and whoever comes back may commit for them at any epoch.
    pub fn pause(&mut self, member: &Member) {
        tracing::info!("[GroupId {}] Static member {} temporarily left the streams group.", self.group.id, member.id);
        let assigned = member.current.assigned.at_epoch(0);
        let paused = Current { epoch: PAUSE_EPOCH, assigned, revoking: Tasks::EMPTY, ..member.current };
        self.record(Change::Current(Arc::clone(&member.id), Some(paused)));
    }
}

fn sorted_offsets(mut offsets: Vec<TaskOffset>) -> Result<Vec<TaskOffset>, ApiError> {
    let text = if offsets.len() > INPUT_PARTITIONS_MAX {
        format!("A member may report the offsets of {INPUT_PARTITIONS_MAX} tasks.")
    } else {
        offsets.sort_unstable();
        let Some(pair) = offsets.windows(2).find(|pair| pair[0].task() == pair[1].task()) else { return Ok(offsets) };
        let (subtopology, partition) = pair[0].task();
        format!("Task offsets contain a duplicate entry for subtopology {subtopology} and partition {partition}.")
    };
    Err(ApiError::new(KafkaError::InvalidRequest, text))
}
