//! The records of a share group: each is one [`Change`]. All values are of version 0.

use super::group::{Current, Subscription};
use crate::coordinator::group::CoordinatorRecord;
use crate::coordinator::group::modern::{Part, Partitions, sorted_names};
use ottla_record::generated::group::{
    CoordinatorRecordKey as Key, CoordinatorRecordValue as Value, ShareGroupCurrentMemberAssignmentKey,
    ShareGroupCurrentMemberAssignmentValue, ShareGroupCurrentMemberAssignmentValueTopicPartitions as CurrentTopic,
    ShareGroupMemberMetadataKey, ShareGroupMetadataKey, ShareGroupMetadataValue, ShareGroupStatePartitionMetadataKey,
    ShareGroupStatePartitionMetadataValue, ShareGroupTargetAssignmentMemberKey, ShareGroupTargetAssignmentMemberValue,
    ShareGroupTargetAssignmentMemberValueTopicPartition as TargetTopic, ShareGroupTargetAssignmentMetadataKey,
    ShareGroupTargetAssignmentMetadataValue,
};
use std::sync::Arc;

/// `MemberState.STABLE`: a member of a share group never waits for another.
const STABLE: i8 = 0;

/// `None` is a tombstone.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::coordinator::group) enum Change {
    /// With the hash of the group's topics. Its tombstone ends the group.
    Epoch(Option<(i32, i64)>),
    /// With the time at which the targets were computed.
    TargetEpoch(Option<(i32, i64)>),
    Member(Arc<str>, Option<Arc<Subscription>>),
    Target(Arc<str>, Option<Partitions>),
    Current(Arc<str>, Option<Current>),
    States(Option<ShareGroupStatePartitionMetadataValue>),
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
        use Change::*;
        matches!(
            self,
            Epoch(None) | TargetEpoch(None) | Member(_, None) | Target(_, None) | Current(_, None) | States(None)
        )
    }

    /// With the id of its group. `None` for a record of something else, whose `value` stays.
    pub fn of<'a>(key: &'a Key, value: &mut Option<Value>) -> Option<(&'a str, Change)> {
        let (group_id, tombstone) = match key {
            Key::ShareGroupMetadata(key) => (&key.group_id, Change::Epoch(None)),
            Key::ShareGroupTargetAssignmentMetadata(key) => (&key.group_id, Change::TargetEpoch(None)),
            Key::ShareGroupMemberMetadata(key) => (&key.group_id, Change::Member(key.member_id.as_str().into(), None)),
            Key::ShareGroupTargetAssignmentMember(key) => {
                (&key.group_id, Change::Target(key.member_id.as_str().into(), None))
            }
            Key::ShareGroupCurrentMemberAssignment(key) => {
                (&key.group_id, Change::Current(key.member_id.as_str().into(), None))
            }
            Key::ShareGroupStatePartitionMetadata(key) => (&key.group_id, Change::States(None)),
            _ => return None,
        };
        let change = match (tombstone, value.take()) {
            (_, Some(Value::ShareGroupMetadata(it))) => Change::Epoch(Some((it.epoch, it.metadata_hash))),
            (_, Some(Value::ShareGroupTargetAssignmentMetadata(it))) => {
                Change::TargetEpoch(Some((it.assignment_epoch, it.assignment_timestamp)))
            }
            (Change::Member(id, _), Some(Value::ShareGroupMemberMetadata(it))) => {
                let subscribed_topic_names = sorted_names(it.subscribed_topic_names);
                Change::Member(id, Some(Arc::new(Subscription { subscribed_topic_names, ..it })))
            }
            (Change::Target(id, _), Some(Value::ShareGroupTargetAssignmentMember(it))) => {
                let topics: Vec<_> = it.topic_partitions.into_iter().map(|it| (it.topic_id, it.partitions)).collect();
                Change::Target(id, Some(Partitions::listed(&topics, 0)))
            }
            (Change::Current(id, _), Some(Value::ShareGroupCurrentMemberAssignment(it))) => {
                let topics: Vec<_> =
                    it.assigned_partitions.into_iter().map(|it| (it.topic_id, it.partitions)).collect();
                let (epoch, previous_epoch) = (it.member_epoch, it.previous_member_epoch);
                Change::Current(id, Some(Current { epoch, previous_epoch, assigned: Partitions::listed(&topics, 0) }))
            }
            (_, Some(Value::ShareGroupStatePartitionMetadata(it))) => Change::States(Some(it)),
            (tombstone, _) => tombstone,
        };
        Some((group_id, change))
    }

    pub fn record(&self, group_id: &str) -> CoordinatorRecord {
        let group_id = group_id.to_owned();
        let (key, value): (Key, Option<Value>) = match self {
            Change::States(value) => {
                (ShareGroupStatePartitionMetadataKey { group_id }.into(), value.clone().map(Value::from))
            }
            Change::Epoch(value) => (
                ShareGroupMetadataKey { group_id }.into(),
                value.map(|(epoch, metadata_hash)| ShareGroupMetadataValue { epoch, metadata_hash }.into()),
            ),
            Change::TargetEpoch(value) => (
                ShareGroupTargetAssignmentMetadataKey { group_id }.into(),
                value.map(|(assignment_epoch, assignment_timestamp)| {
                    ShareGroupTargetAssignmentMetadataValue { assignment_epoch, assignment_timestamp }.into()
                }),
            ),
            Change::Member(id, value) => (
                ShareGroupMemberMetadataKey { group_id, member_id: id.to_string() }.into(),
                value.as_deref().cloned().map(Value::from),
            ),
            Change::Target(id, value) => (
                ShareGroupTargetAssignmentMemberKey { group_id, member_id: id.to_string() }.into(),
                value.as_ref().map(|target| {
                    let topic = |(topic_id, partitions)| TargetTopic { topic_id, partitions };
                    let topic_partitions = target.list().into_iter().map(topic).collect();
                    ShareGroupTargetAssignmentMemberValue { topic_partitions }.into()
                }),
            ),
            Change::Current(id, value) => (
                ShareGroupCurrentMemberAssignmentKey { group_id, member_id: id.to_string() }.into(),
                value.as_ref().map(|current| {
                    let topic = |(topic_id, partitions)| CurrentTopic { topic_id, partitions };
                    Value::from(ShareGroupCurrentMemberAssignmentValue {
                        member_epoch: current.epoch,
                        previous_member_epoch: current.previous_epoch,
                        state: STABLE,
                        assigned_partitions: current.assigned.list().into_iter().map(topic).collect(),
                    })
                }),
            ),
        };
        CoordinatorRecord { key, value: value.map(|value| (value, 0)) }
    }
}
