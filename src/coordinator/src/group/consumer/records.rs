//! The records of a consumer group, from and to [`Change`].

use super::group::{Consumer, MemberMetadata, ResolvedRegularExpression};
use crate::group::modern::{
    Assigned, Change, CurrentAssignment, GroupMetadata, MemberState, Partitions, TargetAssignmentMetadata,
    sorted_names, value_as,
};
use ottla_record::generated::group::{
    ConsumerGroupCurrentMemberAssignmentKey, ConsumerGroupCurrentMemberAssignmentValue,
    ConsumerGroupCurrentMemberAssignmentValueTopicPartitions as CurrentTopic, ConsumerGroupMemberMetadataKey,
    ConsumerGroupMetadataKey, ConsumerGroupMetadataValue, ConsumerGroupPartitionMetadataKey,
    ConsumerGroupRegularExpressionKey, ConsumerGroupTargetAssignmentMemberKey,
    ConsumerGroupTargetAssignmentMemberValue, ConsumerGroupTargetAssignmentMemberValueTopicPartition as TargetTopic,
    ConsumerGroupTargetAssignmentMetadataKey, ConsumerGroupTargetAssignmentMetadataValue, CoordinatorRecordKey as Key,
    CoordinatorRecordValue as Value,
};
use std::sync::Arc;

/// The number of `MemberState.STABLE` in a record.
const STABLE: i8 = 0;

/// The records that only a consumer group has.
#[derive(Debug)]
pub enum ConsumerChange {
    /// The topics that a regular expression matches; `None` is a tombstone.
    RegularExpression(Arc<str>, Option<ResolvedRegularExpression>),
    /// The list of topics that Kafka 4.0 wrote in place of the metadata hash. Ottla writes only its tombstone.
    SubscriptionMetadata { exists: bool },
}

pub(super) fn change_of(key: Key, value: Option<Value>) -> Option<Change<Consumer>> {
    Some(match key {
        Key::ConsumerGroupMetadata(_) => {
            Change::GroupMetadata(value_as!(value, ConsumerGroupMetadata).map(|it| GroupMetadata {
                epoch: it.epoch,
                metadata_hash: it.metadata_hash,
                details: (),
            }))
        }
        Key::ConsumerGroupTargetAssignmentMetadata(_) => {
            let value = value_as!(value, ConsumerGroupTargetAssignmentMetadata);
            Change::TargetAssignmentMetadata(value.map(|it| TargetAssignmentMetadata {
                assignment_epoch: it.assignment_epoch,
                assignment_timestamp: it.assignment_timestamp,
            }))
        }
        Key::ConsumerGroupMemberMetadata(key) => {
            let metadata = value_as!(value, ConsumerGroupMemberMetadata).map(|it| {
                Arc::new(MemberMetadata { subscribed_topic_names: sorted_names(it.subscribed_topic_names), ..it })
            });
            Change::MemberMetadata(key.member_id.into(), metadata)
        }
        Key::ConsumerGroupTargetAssignmentMember(key) => {
            let target = value_as!(value, ConsumerGroupTargetAssignmentMember).map(|it| {
                let topics = it.topic_partitions.into_iter().map(|topic| (topic.topic_id, topic.partitions));
                Partitions::listed(&topics.collect::<Vec<_>>(), 0)
            });
            Change::TargetAssignment(key.member_id.into(), target)
        }
        Key::ConsumerGroupCurrentMemberAssignment(key) => {
            let current = value_as!(value, ConsumerGroupCurrentMemberAssignment).map(|it| current_of(&it));
            Change::CurrentAssignment(key.member_id.into(), current)
        }
        Key::ConsumerGroupRegularExpression(key) => {
            let resolved = value_as!(value, ConsumerGroupRegularExpression)
                .map(|it| ResolvedRegularExpression { topics: sorted_names(it.topics), ..it });
            Change::Own(ConsumerChange::RegularExpression(key.regular_expression.into(), resolved))
        }
        Key::ConsumerGroupPartitionMetadata(_) => {
            Change::Own(ConsumerChange::SubscriptionMetadata { exists: value.is_some() })
        }
        _ => return None,
    })
}

pub(super) fn record_of(change: &Change<Consumer>, group_id: String) -> (Key, Option<Value>) {
    match change {
        Change::GroupMetadata(value) => (
            ConsumerGroupMetadataKey { group_id }.into(),
            value.as_ref().map(|&GroupMetadata { epoch, metadata_hash, .. }| {
                ConsumerGroupMetadataValue { epoch, metadata_hash }.into()
            }),
        ),
        Change::TargetAssignmentMetadata(value) => (
            ConsumerGroupTargetAssignmentMetadataKey { group_id }.into(),
            value.map(|TargetAssignmentMetadata { assignment_epoch, assignment_timestamp }| {
                ConsumerGroupTargetAssignmentMetadataValue { assignment_epoch, assignment_timestamp }.into()
            }),
        ),
        Change::MemberMetadata(id, value) => (
            ConsumerGroupMemberMetadataKey { group_id, member_id: id.to_string() }.into(),
            value.as_deref().map(|metadata| metadata.clone().into()),
        ),
        Change::TargetAssignment(id, value) => (
            ConsumerGroupTargetAssignmentMemberKey { group_id, member_id: id.to_string() }.into(),
            value.as_ref().map(|target| {
                let topics =
                    target.list().into_iter().map(|(topic_id, partitions)| TargetTopic { topic_id, partitions });
                ConsumerGroupTargetAssignmentMemberValue { topic_partitions: topics.collect() }.into()
            }),
        ),
        Change::CurrentAssignment(id, value) => (
            ConsumerGroupCurrentMemberAssignmentKey { group_id, member_id: id.to_string() }.into(),
            value.as_ref().map(|current| value_of(current).into()),
        ),
        Change::Own(ConsumerChange::RegularExpression(regex, value)) => (
            ConsumerGroupRegularExpressionKey { group_id, regular_expression: regex.to_string() }.into(),
            value.clone().map(Value::from),
        ),
        Change::Own(ConsumerChange::SubscriptionMetadata { .. }) => {
            (ConsumerGroupPartitionMetadataKey { group_id }.into(), None)
        }
    }
}

fn current_of(value: &ConsumerGroupCurrentMemberAssignmentValue) -> CurrentAssignment<Partitions> {
    let partitions = |topics: &[CurrentTopic]| {
        let mut all = Vec::new();
        for CurrentTopic { topic_id, partitions, assignment_epochs } in topics {
            // Kafka has written assignment epochs since 4.3.
            let epochs = assignment_epochs.as_ref().filter(|epochs| epochs.len() == partitions.len());
            for (at, &partition) in partitions.iter().enumerate() {
                let epoch = epochs.map_or(value.member_epoch.max(0), |epochs| epochs[at]);
                all.push(Assigned { topic_id: *topic_id, partition, epoch });
            }
        }
        Partitions::new(all)
    };
    CurrentAssignment {
        epoch: value.member_epoch,
        previous_epoch: value.previous_member_epoch,
        state: MemberState::from_code(value.state, STABLE),
        assigned: partitions(&value.assigned_partitions),
        pending_revocation: partitions(&value.partitions_pending_revocation),
    }
}

fn value_of(current: &CurrentAssignment<Partitions>) -> ConsumerGroupCurrentMemberAssignmentValue {
    let topics = |partitions: &Partitions| {
        let topics = partitions.by_topic().into_iter().map(|(topic_id, all)| CurrentTopic {
            topic_id,
            partitions: all.iter().map(|one| one.partition).collect(),
            assignment_epochs: Some(all.iter().map(|one| one.epoch).collect()),
        });
        topics.collect()
    };
    ConsumerGroupCurrentMemberAssignmentValue {
        member_epoch: current.epoch,
        previous_member_epoch: current.previous_epoch,
        state: current.state.code(STABLE),
        assigned_partitions: topics(&current.assigned),
        partitions_pending_revocation: topics(&current.pending_revocation),
    }
}
