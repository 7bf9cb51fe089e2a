//! The records of a streams group: each is one [`Change`]. All values are of version 0, and their tasks are sorted.

use super::config::AssignmentConfig;
use super::member::{Current, Profile, State};
use super::tasks::{Role, Task, Tasks};
use super::topology::Topology;
use crate::coordinator::group::CoordinatorRecord;
use crate::coordinator::group::modern::Part;
use ottla_record::generated::group::{
    CoordinatorRecordKey as Key, CoordinatorRecordValue as Value, StreamsGroupCurrentMemberAssignmentKey,
    StreamsGroupCurrentMemberAssignmentValue as CurrentValue,
    StreamsGroupCurrentMemberAssignmentValueTaskIds as CurrentTasks, StreamsGroupMemberMetadataKey,
    StreamsGroupMetadataKey, StreamsGroupMetadataValue, StreamsGroupTargetAssignmentMemberKey,
    StreamsGroupTargetAssignmentMemberValue as TargetValue,
    StreamsGroupTargetAssignmentMemberValueTaskIds as TargetTasks, StreamsGroupTargetAssignmentMetadataKey,
    StreamsGroupTargetAssignmentMetadataValue, StreamsGroupTopologyKey,
};
use std::sync::Arc;

/// `None` is a tombstone.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::coordinator::group) enum Change {
    /// The group's epoch, and the hash of its topics. Its tombstone ends the group.
    Epoch(Option<((i32, i64), Terms)>),
    /// The epoch of the targets, and when they were computed.
    TargetEpoch(Option<(i32, i64)>),
    Member(Arc<str>, Option<Arc<Profile>>),
    Target(Arc<str>, Option<Tasks>),
    Current(Arc<str>, Option<Current>),
    Topology(Option<Arc<Topology>>),
}

/// What is recorded with an epoch.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::coordinator::group) struct Terms {
    /// The epoch of the topology if all its topics are there, else −1.
    pub validated_topology_epoch: i32,
    pub config: AssignmentConfig,
    /// The topologies that a plugin of Kafka has stored, and has failed to store. They are only handed on.
    pub description_epochs: (i32, i32),
}

impl Change {
    pub fn end_of(part: Part) -> Change {
        match part {
            Part::Member(id) => Change::Member(id, None),
            Part::Target(id) => Change::Target(id, None),
            Part::Current(id) => Change::Current(id, None),
            Part::TargetEpoch => Change::TargetEpoch(None),
        }
    }

    pub fn is_tombstone(&self) -> bool {
        use Change as C;
        matches!(self, C::Epoch(None) | C::TargetEpoch(None) | C::Topology(None))
            || matches!(self, C::Member(_, None) | C::Target(_, None) | C::Current(_, None))
    }

    pub fn is_about_streams(key: &Key) -> bool {
        matches!(key.record_type(), 17..=23)
    }

    /// With the id of its group. `None` for a record of something else.
    pub fn of(key: Key, value: Option<Value>) -> Option<(String, Change)> {
        Some(match (key, value) {
            (Key::StreamsGroupMetadata(key), Some(Value::StreamsGroupMetadata(it))) => {
                let terms = Terms {
                    validated_topology_epoch: it.validated_topology_epoch,
                    config: AssignmentConfig(it.last_assignment_configs.unwrap_or_default()),
                    description_epochs: (it.stored_description_topology_epoch, it.failed_description_topology_epoch),
                };
                (key.group_id, Change::Epoch(Some(((it.epoch, it.metadata_hash), terms))))
            }
            (Key::StreamsGroupMetadata(key), _) => (key.group_id, Change::Epoch(None)),
            (Key::StreamsGroupTargetAssignmentMetadata(key), Some(Value::StreamsGroupTargetAssignmentMetadata(it))) => {
                (key.group_id, Change::TargetEpoch(Some((it.assignment_epoch, it.assignment_timestamp))))
            }
            (Key::StreamsGroupTargetAssignmentMetadata(key), _) => (key.group_id, Change::TargetEpoch(None)),
            (Key::StreamsGroupMemberMetadata(key), Some(Value::StreamsGroupMemberMetadata(it))) => {
                (key.group_id, Change::Member(key.member_id.into(), Some(Arc::new(it))))
            }
            (Key::StreamsGroupMemberMetadata(key), _) => (key.group_id, Change::Member(key.member_id.into(), None)),
            (Key::StreamsGroupTargetAssignmentMember(key), Some(Value::StreamsGroupTargetAssignmentMember(it))) => {
                (key.group_id, Change::Target(key.member_id.into(), Some(target_of(it))))
            }
            (Key::StreamsGroupTargetAssignmentMember(key), _) => {
                (key.group_id, Change::Target(key.member_id.into(), None))
            }
            (Key::StreamsGroupCurrentMemberAssignment(key), Some(Value::StreamsGroupCurrentMemberAssignment(it))) => {
                (key.group_id, Change::Current(key.member_id.into(), Some(current_of(it))))
            }
            (Key::StreamsGroupCurrentMemberAssignment(key), _) => {
                (key.group_id, Change::Current(key.member_id.into(), None))
            }
            (Key::StreamsGroupTopology(key), Some(Value::StreamsGroupTopology(it))) => {
                (key.group_id, Change::Topology(Some(Arc::new(it))))
            }
            (Key::StreamsGroupTopology(key), _) => (key.group_id, Change::Topology(None)),
            _ => return None,
        })
    }

    pub fn record(&self, group_id: &str) -> CoordinatorRecord {
        let group_id = group_id.to_owned();
        let (key, value): (Key, Option<Value>) = match self {
            Change::Epoch(value) => {
                let value = value.as_ref().map(|((epoch, metadata_hash), terms)| StreamsGroupMetadataValue {
                    epoch: *epoch,
                    metadata_hash: *metadata_hash,
                    validated_topology_epoch: terms.validated_topology_epoch,
                    last_assignment_configs: Some(terms.config.0.clone()),
                    stored_description_topology_epoch: terms.description_epochs.0,
                    failed_description_topology_epoch: terms.description_epochs.1,
                });
                (StreamsGroupMetadataKey { group_id }.into(), value.map(Value::from))
            }
            Change::TargetEpoch(value) => {
                let value = value.map(|(assignment_epoch, assignment_timestamp)| {
                    StreamsGroupTargetAssignmentMetadataValue { assignment_epoch, assignment_timestamp }
                });
                (StreamsGroupTargetAssignmentMetadataKey { group_id }.into(), value.map(Value::from))
            }
            Change::Member(id, profile) => (
                StreamsGroupMemberMetadataKey { group_id, member_id: id.to_string() }.into(),
                profile.as_deref().cloned().map(Value::from),
            ),
            Change::Target(id, target) => (
                StreamsGroupTargetAssignmentMemberKey { group_id, member_id: id.to_string() }.into(),
                target.as_ref().map(|target| target_value(target).into()),
            ),
            Change::Current(id, current) => (
                StreamsGroupCurrentMemberAssignmentKey { group_id, member_id: id.to_string() }.into(),
                current.as_ref().map(|current| current_value(current).into()),
            ),
            Change::Topology(topology) => {
                (StreamsGroupTopologyKey { group_id }.into(), topology.as_deref().cloned().map(Value::from))
            }
        };
        CoordinatorRecord { key, value: value.map(|value| (value, 0)) }
    }
}

/// `epoch` is that of active tasks whose own is not recorded.
fn tasks_of(roles: [Vec<CurrentTasks>; 3], epoch: i32) -> Tasks {
    let mut all = Vec::new();
    for (role, list) in Role::ALL.into_iter().zip(roles) {
        for CurrentTasks { subtopology_id, partitions, assignment_epochs } in list {
            let subtopology = Arc::<str>::from(subtopology_id);
            let epochs = assignment_epochs.filter(|epochs| epochs.len() == partitions.len());
            for (at, partition) in partitions.into_iter().enumerate() {
                let epoch = if role == Role::Active { epochs.as_ref().map_or(epoch, |epochs| epochs[at]) } else { 0 };
                all.push(Task { role, subtopology: Arc::clone(&subtopology), partition, epoch });
            }
        }
    }
    Tasks::new(all)
}

fn target_of(value: TargetValue) -> Tasks {
    let entry = |TargetTasks { subtopology_id, partitions }| CurrentTasks {
        subtopology_id,
        partitions,
        assignment_epochs: None,
    };
    let roles = [value.active_tasks, value.standby_tasks, value.warmup_tasks];
    tasks_of(roles.map(|list| list.into_iter().map(entry).collect()), 0)
}

fn target_value(target: &Tasks) -> TargetValue {
    let entry = |(subtopology_id, partitions)| TargetTasks { subtopology_id, partitions };
    let [active_tasks, standby_tasks, warmup_tasks] = target.lists().map(|list| list.into_iter().map(entry).collect());
    TargetValue { active_tasks, standby_tasks, warmup_tasks }
}

fn current_of(it: CurrentValue) -> Current {
    let state = [State::Stable, State::Unrevoked, State::Unreleased].into_iter().find(|state| *state as i8 == it.state);
    let revoking =
        [it.active_tasks_pending_revocation, it.standby_tasks_pending_revocation, it.warmup_tasks_pending_revocation];
    Current {
        epoch: it.member_epoch,
        previous_epoch: it.previous_member_epoch,
        state: state.unwrap_or(State::Unknown),
        assigned: tasks_of([it.active_tasks, it.standby_tasks, it.warmup_tasks], it.member_epoch),
        revoking: tasks_of(revoking, it.member_epoch),
    }
}

fn current_value(current: &Current) -> CurrentValue {
    let list = |tasks: &Tasks, role: Role| {
        let entries = tasks.by_subtopology(role).map(|all| CurrentTasks {
            subtopology_id: all[0].subtopology.to_string(),
            partitions: all.iter().map(|one| one.partition).collect(),
            // An empty list is left out of the record.
            assignment_epochs: Some(all.iter().filter(|_| role == Role::Active).map(|one| one.epoch).collect()),
        });
        entries.collect()
    };
    CurrentValue {
        member_epoch: current.epoch,
        previous_member_epoch: current.previous_epoch,
        state: current.state as i8,
        active_tasks: list(&current.assigned, Role::Active),
        standby_tasks: list(&current.assigned, Role::Standby),
        warmup_tasks: list(&current.assigned, Role::Warmup),
        active_tasks_pending_revocation: list(&current.revoking, Role::Active),
        standby_tasks_pending_revocation: list(&current.revoking, Role::Standby),
        warmup_tasks_pending_revocation: list(&current.revoking, Role::Warmup),
    }
}
