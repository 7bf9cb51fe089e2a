//! The records of a share group, from and to [`Change`].

use super::group::{MemberMetadata, Share};
use crate::group::modern::{
    Change, CurrentAssignment, GroupMetadata, Partitions, TargetAssignmentMetadata, sorted_names, value_as,
};
use ottla_record::generated::group::{
    CoordinatorRecordKey as Key, CoordinatorRecordValue as Value, ShareGroupCurrentMemberAssignmentKey,
    ShareGroupCurrentMemberAssignmentValue, ShareGroupCurrentMemberAssignmentValueTopicPartitions as CurrentTopic,
    ShareGroupMemberMetadataKey, ShareGroupMetadataKey, ShareGroupMetadataValue, ShareGroupStatePartitionMetadataKey,
    ShareGroupTargetAssignmentMemberKey, ShareGroupTargetAssignmentMemberValue,
    ShareGroupTargetAssignmentMemberValueTopicPartition as TargetTopic, ShareGroupTargetAssignmentMetadataKey,
    ShareGroupTargetAssignmentMetadataValue,
};
use std::sync::Arc;

/// `MemberState.STABLE`: a member of a share group never waits for another.
const STABLE: i8 = 0;

pub(super) fn change_of(key: Key, value: Option<Value>) -> Option<Change<Share>> {
    Some(match key {
        Key::ShareGroupMetadata(_) => {
            Change::GroupMetadata(value_as!(value, ShareGroupMetadata).map(|it| GroupMetadata {
                epoch: it.epoch,
                metadata_hash: it.metadata_hash,
                details: (),
            }))
        }
        Key::ShareGroupTargetAssignmentMetadata(_) => {
            let value = value_as!(value, ShareGroupTargetAssignmentMetadata);
            Change::TargetAssignmentMetadata(value.map(|it| TargetAssignmentMetadata {
                assignment_epoch: it.assignment_epoch,
                assignment_timestamp: it.assignment_timestamp,
            }))
        }
        Key::ShareGroupMemberMetadata(key) => {
            let metadata = value_as!(value, ShareGroupMemberMetadata).map(|it| {
                Arc::new(MemberMetadata { subscribed_topic_names: sorted_names(it.subscribed_topic_names), ..it })
            });
            Change::MemberMetadata(key.member_id.into(), metadata)
        }
        Key::ShareGroupTargetAssignmentMember(key) => {
            let target = value_as!(value, ShareGroupTargetAssignmentMember).map(|it| {
                let topics = it.topic_partitions.into_iter().map(|topic| (topic.topic_id, topic.partitions));
                Partitions::listed(&topics.collect::<Vec<_>>(), 0)
            });
            Change::TargetAssignment(key.member_id.into(), target)
        }
        Key::ShareGroupCurrentMemberAssignment(key) => {
            let current = value_as!(value, ShareGroupCurrentMemberAssignment).map(|it| {
                let topics = it.assigned_partitions.into_iter().map(|topic| (topic.topic_id, topic.partitions));
                CurrentAssignment {
                    epoch: it.member_epoch,
                    previous_epoch: it.previous_member_epoch,
                    assigned: Partitions::listed(&topics.collect::<Vec<_>>(), 0),
                    ..CurrentAssignment::default()
                }
            });
            Change::CurrentAssignment(key.member_id.into(), current)
        }
        Key::ShareGroupStatePartitionMetadata(_) => Change::Own(value_as!(value, ShareGroupStatePartitionMetadata)),
        _ => return None,
    })
}

pub(super) fn record_of(change: &Change<Share>, group_id: String) -> (Key, Option<Value>) {
    match change {
        Change::Own(value) => (ShareGroupStatePartitionMetadataKey { group_id }.into(), value.clone().map(Value::from)),
        Change::GroupMetadata(value) => (
            ShareGroupMetadataKey { group_id }.into(),
            value.as_ref().map(|&GroupMetadata { epoch, metadata_hash, .. }| {
                ShareGroupMetadataValue { epoch, metadata_hash }.into()
            }),
        ),
        Change::TargetAssignmentMetadata(value) => (
            ShareGroupTargetAssignmentMetadataKey { group_id }.into(),
            value.map(|TargetAssignmentMetadata { assignment_epoch, assignment_timestamp }| {
                ShareGroupTargetAssignmentMetadataValue { assignment_epoch, assignment_timestamp }.into()
            }),
        ),
        Change::MemberMetadata(id, value) => (
            ShareGroupMemberMetadataKey { group_id, member_id: id.to_string() }.into(),
            value.as_deref().cloned().map(Value::from),
        ),
        Change::TargetAssignment(id, value) => (
            ShareGroupTargetAssignmentMemberKey { group_id, member_id: id.to_string() }.into(),
            value.as_ref().map(|target| {
                let topic = |(topic_id, partitions)| TargetTopic { topic_id, partitions };
                let topic_partitions = target.list().into_iter().map(topic).collect();
                ShareGroupTargetAssignmentMemberValue { topic_partitions }.into()
            }),
        ),
        Change::CurrentAssignment(id, value) => (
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
    }
}
