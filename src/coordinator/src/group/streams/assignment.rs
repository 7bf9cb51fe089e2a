//! The steps of a heartbeat in a streams group: member, topology, group epoch, target assignment and reconciliation.

use super::StreamsResult;
use super::api::TaskOffset;
use super::assignor::{self, AssignmentMemberSpec};
use super::configured::{ConfiguredTopology, INPUT_PARTITIONS_MAX};
use super::current_assignment::CurrentAssignmentBuilder;
use super::group::{MemberMetadata, StreamsGroup, StreamsGroupMember, StreamsGroupMetadata, TaskOffsets};
use super::tasks::TaskLists;
use super::topology::{Topology, are_equal, required_topics};
use crate::group::modern::{Change, Env, Existing};
use crate::memory::Held;
use ottla_base::errors::{ApiError, KafkaError};
use std::sync::Arc;

impl StreamsGroup {
    /// Computes the first target assignment when the initial delay ends. If it cannot be computed here, the next
    /// heartbeat computes it.
    pub(crate) fn on_initial_delay(&mut self, env: &mut Env<'_, '_>) {
        let Some((hash, configured)) = &self.transient.kind.configured else { return };
        if *hash == self.metadata_hash && !self.members.is_empty() {
            let mut result = StreamsResult::new(self.clone(), env);
            result.update_target_assignment(configured);
            result.append(Existing::Own(self), env);
        }
    }
}

impl StreamsResult<'_> {
    /// The number of partitions of a topic, if it exists.
    pub(super) fn partition_count(&self, topic: &str) -> Option<i32> {
        self.topics.image.topic(topic).and_then(|topic| topic.partition_count().try_into().ok())
    }

    /// Records a member's metadata, and returns whether that needs a new target assignment. A static member that has
    /// only moved to another host needs none.
    pub(super) fn update_metadata(
        &mut self,
        member: &StreamsGroupMember,
        new: MemberMetadata,
        is_static: bool,
    ) -> Result<bool, ApiError> {
        let old = &member.metadata;
        let Some(new) = self.update_member(member, new)? else { return Ok(false) };
        Ok(!is_static
            || (old.topology_epoch, &old.rack_id) != (new.topology_epoch, &new.rack_id)
            || (&old.process_id, &old.client_tags) != (&new.process_id, &new.client_tags))
    }

    /// Returns the group's topology. If the group has none yet, `received` is recorded as its topology.
    pub(super) fn update_topology(&mut self, received: Option<Topology>) -> Result<Arc<Topology>, ApiError> {
        match (self.group.topology(), received) {
            (Some(own), Some(received)) if own.epoch <= received.epoch && !are_equal(own, &received) => {
                Err(ApiError::new(KafkaError::InvalidRequest, "Topology updates are not supported yet."))
            }
            (Some(own), _) => Ok(Arc::clone(own)),
            (None, Some(received)) => {
                self.check_memory(StreamsGroup::bytes_for(&received), &Held::default())?;
                let received = Arc::new(received);
                self.record(Change::Own(Some(Arc::clone(&received))));
                Ok(received)
            }
            (None, None) => Err(ApiError::bare(KafkaError::UnknownServerError)),
        }
    }

    /// The metadata hash of the topics as they are now, and the topology configured for them.
    pub(super) fn configure(&mut self, topology: &Topology) -> Result<(i64, Arc<ConfiguredTopology>), ApiError> {
        let hash = match self.group.is_metadata_hash_current(self.topics) {
            true => self.group.metadata_hash,
            false => self.topics.hash(&required_topics(topology)),
        };
        let configured = match self.group.transient.kind.configured.take() {
            Some((of, configured)) if of == hash => configured,
            _ => Arc::new(ConfiguredTopology::new(topology, &|topic| self.partition_count(topic))?),
        };
        Ok(self.group.transient.kind.configured.insert((hash, configured)).clone())
    }

    /// Keeps the task offsets and end offsets that a member reports. `None` means "as before".
    pub(super) fn update_task_offsets(
        &mut self,
        id: &Arc<str>,
        received: [Option<Vec<TaskOffset>>; 2],
    ) -> Result<(), ApiError> {
        if received.iter().all(Option::is_none) {
            return Ok(());
        }
        let mut reported = self.group.task_offsets(id).cloned().unwrap_or_default();
        let mut bytes = 0;
        for (list, received) in [&mut reported.offsets, &mut reported.end_offsets].into_iter().zip(received) {
            if let Some(received) = received {
                *list = sorted_offsets(received)?;
            }
            bytes += list.iter().map(|one| 2 * size_of::<TaskOffset>() + one.subtopology.len()).sum::<usize>();
        }
        self.check_memory(bytes, &reported.memory)?;
        let memory = &self.config.memory;
        let group = &mut self.group;
        // Forget the offsets of members whose records the log has rejected.
        if group.transient.kind.task_offsets.len() > group.members.len() {
            for gone in group.transient.kind.task_offsets.clone().keys() {
                if !group.members.contains_key(gone) {
                    group.transient.kind.task_offsets.remove(gone);
                }
            }
        }
        group
            .transient
            .kind
            .task_offsets
            .insert(Arc::clone(id), Arc::new(TaskOffsets { memory: memory.hold(bytes), ..reported }));
        Ok(())
    }

    /// Bumps the group epoch if `is_needed` is set, or if the group's topics or settings have changed.
    pub(super) fn update_epoch(&mut self, is_needed: bool, metadata_hash: i64, validated_topology_epoch: i32) {
        let old = &self.group.details;
        let config = self.config.streams.assignment(&self.topics.image, &self.group.id);
        let is_needed =
            is_needed || old.validated_topology_epoch != validated_topology_epoch || !old.config.is_like(&config);
        let details = StreamsGroupMetadata { validated_topology_epoch, config, ..**old };
        if self.maybe_bump_epoch(is_needed, metadata_hash, Arc::new(details)) {
            self.config.meters.streams_rebalances.mark(1);
        }
    }

    /// Computes the target assignment if it is due. It is empty while topics are missing.
    pub(super) fn update_target_assignment(&mut self, configured: &ConfiguredTopology) {
        self.maybe_update_target_assignment(None, |result| {
            let group = &result.group;
            let members = group.members.values().map(|member| AssignmentMemberSpec {
                id: &member.id,
                process_id: &member.metadata.process_id,
                assigned: &member.current.assigned,
                offsets: group.task_offsets(&member.id).map_or(&[], |reported| &reported.offsets),
            });
            assignor::assign(&members.collect::<Vec<_>>(), &configured.subtopologies, group.details.config.standbys())
        });
    }

    /// Moves a member towards its target assignment. `owned` are the tasks that it reports as its own.
    pub(super) fn reconcile(&mut self, member_id: &str, owned: Option<&TaskLists>) {
        self.maybe_reconcile(member_id, |group, member| CurrentAssignmentBuilder { group, member, owned }.build());
    }
}

fn sorted_offsets(mut offsets: Vec<TaskOffset>) -> Result<Vec<TaskOffset>, ApiError> {
    let text = if offsets.len() > INPUT_PARTITIONS_MAX {
        format!("A member may report the offsets of at most {INPUT_PARTITIONS_MAX} tasks.")
    } else {
        offsets.sort_unstable();
        let Some(pair) = offsets.windows(2).find(|pair| pair[0].task() == pair[1].task()) else { return Ok(offsets) };
        let (subtopology, partition) = pair[0].task();
        format!("Task offsets contain a duplicate entry for subtopology {subtopology} and partition {partition}.")
    };
    Err(ApiError::new(KafkaError::InvalidRequest, text))
}
