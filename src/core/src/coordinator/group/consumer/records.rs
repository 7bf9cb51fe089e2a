//! The records of a consumer group: each is one [`Change`]. All values are of version 0.

use super::group::Resolved;
use super::member::{Current, State, Subscription};
use crate::coordinator::group::CoordinatorRecord;
use crate::coordinator::group::modern::{Assigned, Part, Partitions, sorted_names};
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

/// `None` is a tombstone.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::coordinator::group) enum Change {
    /// The group's epoch, and the hash of its topics. Its tombstone ends the group.
    Epoch(Option<(i32, i64)>),
    /// The epoch of the targets, and when they were computed.
    TargetEpoch(Option<(i32, i64)>),
    Member(Arc<str>, Option<Arc<Subscription>>),
    Target(Arc<str>, Option<Partitions>),
    Current(Arc<str>, Option<Current>),
    Regex(Arc<str>, Option<Resolved>),
    /// Whether the log has the list of topics that Kafka 4.0 wrote in place of the hash. It is only ever ended.
    TopicList(bool),
}

impl Change {
    pub fn end_of(part: Part) -> Change {
        match part {
            Part::Current(id) => Change::Current(id, None),
            Part::Target(id) => Change::Target(id, None),
            Part::TargetEpoch => Change::TargetEpoch(None),
            Part::Member(id) => Change::Member(id, None),
        }
    }

    pub fn is_tombstone(&self) -> bool {
        use Change::*;
        matches!(
            self,
            Epoch(None)
                | TargetEpoch(None)
                | Member(_, None)
                | Target(_, None)
                | Current(_, None)
                | Regex(_, None)
                | TopicList(false)
        )
    }

    /// With the id of its group. `None` for a record of something else.
    pub fn of(key: Key, value: Option<Value>) -> Option<(String, Change)> {
        macro_rules! value {
            ($variant:ident, $name:ident => $made:expr) => {
                match value {
                    Some(Value::$variant($name)) => Some($made),
                    _ => None,
                }
            };
        }
        Some(match key {
            Key::ConsumerGroupMetadata(key) => {
                (key.group_id, Change::Epoch(value!(ConsumerGroupMetadata, it => (it.epoch, it.metadata_hash))))
            }
            Key::ConsumerGroupTargetAssignmentMetadata(key) => {
                let value =
                    value!(ConsumerGroupTargetAssignmentMetadata, it => (it.assignment_epoch, it.assignment_timestamp));
                (key.group_id, Change::TargetEpoch(value))
            }
            Key::ConsumerGroupMemberMetadata(key) => {
                let value = value!(ConsumerGroupMemberMetadata, it => {
                    Arc::new(Subscription { subscribed_topic_names: sorted_names(it.subscribed_topic_names), ..it })
                });
                (key.group_id, Change::Member(key.member_id.into(), value))
            }
            Key::ConsumerGroupTargetAssignmentMember(key) => {
                let value = value!(ConsumerGroupTargetAssignmentMember, it => {
                    let topics = it.topic_partitions.into_iter().map(|topic| (topic.topic_id, topic.partitions));
                    Partitions::listed(&topics.collect::<Vec<_>>(), 0)
                });
                (key.group_id, Change::Target(key.member_id.into(), value))
            }
            Key::ConsumerGroupCurrentMemberAssignment(key) => {
                let value = value!(ConsumerGroupCurrentMemberAssignment, it => current_of(&it));
                (key.group_id, Change::Current(key.member_id.into(), value))
            }
            Key::ConsumerGroupRegularExpression(key) => {
                let value =
                    value!(ConsumerGroupRegularExpression, it => Resolved { topics: sorted_names(it.topics), ..it });
                (key.group_id, Change::Regex(key.regular_expression.into(), value))
            }
            Key::ConsumerGroupPartitionMetadata(key) => (key.group_id, Change::TopicList(value.is_some())),
            _ => return None,
        })
    }

    pub fn record(&self, group_id: &str) -> CoordinatorRecord {
        let group_id = group_id.to_owned();
        let (key, value): (Key, Option<Value>) = match self {
            Change::Epoch(value) => (
                ConsumerGroupMetadataKey { group_id }.into(),
                value.map(|(epoch, metadata_hash)| ConsumerGroupMetadataValue { epoch, metadata_hash }.into()),
            ),
            Change::TargetEpoch(value) => (
                ConsumerGroupTargetAssignmentMetadataKey { group_id }.into(),
                value.map(|(assignment_epoch, assignment_timestamp)| {
                    ConsumerGroupTargetAssignmentMetadataValue { assignment_epoch, assignment_timestamp }.into()
                }),
            ),
            Change::Member(id, value) => (
                ConsumerGroupMemberMetadataKey { group_id, member_id: id.to_string() }.into(),
                value.as_deref().map(|subscription| subscription.clone().into()),
            ),
            Change::Target(id, value) => (
                ConsumerGroupTargetAssignmentMemberKey { group_id, member_id: id.to_string() }.into(),
                value.as_ref().map(|target| {
                    let topics =
                        target.list().into_iter().map(|(topic_id, partitions)| TargetTopic { topic_id, partitions });
                    ConsumerGroupTargetAssignmentMemberValue { topic_partitions: topics.collect() }.into()
                }),
            ),
            Change::Current(id, value) => (
                ConsumerGroupCurrentMemberAssignmentKey { group_id, member_id: id.to_string() }.into(),
                value.as_ref().map(|current| value_of(current).into()),
            ),
            Change::Regex(regex, value) => (
                ConsumerGroupRegularExpressionKey { group_id, regular_expression: regex.to_string() }.into(),
                value.clone().map(Value::from),
            ),
            Change::TopicList(_) => (ConsumerGroupPartitionMetadataKey { group_id }.into(), None),
        };
        CoordinatorRecord { key, value: value.map(|value| (value, 0)) }
    }
}

fn current_of(value: &ConsumerGroupCurrentMemberAssignmentValue) -> Current {
    let partitions = |topics: &[CurrentTopic]| {
        let mut all = Vec::new();
        for CurrentTopic { topic_id, partitions, assignment_epochs } in topics {
            // Kafka has written them since 4.3.
            let epochs = assignment_epochs.as_ref().filter(|epochs| epochs.len() == partitions.len());
            for (at, &partition) in partitions.iter().enumerate() {
                let epoch = epochs.map_or(value.member_epoch.max(0), |epochs| epochs[at]);
                all.push(Assigned { topic_id: *topic_id, partition, epoch });
            }
        }
        Partitions::new(all)
    };
    let known = [State::Stable, State::Unrevoked, State::Unreleased].into_iter().find(|it| *it as i8 == value.state);
    Current {
        epoch: value.member_epoch,
        previous_epoch: value.previous_member_epoch,
        state: known.unwrap_or(State::Unknown),
        assigned: partitions(&value.assigned_partitions),
        revoking: partitions(&value.partitions_pending_revocation),
    }
}

fn value_of(current: &Current) -> ConsumerGroupCurrentMemberAssignmentValue {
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
        state: current.state as i8,
        assigned_partitions: topics(&current.assigned),
        partitions_pending_revocation: topics(&current.revoking),
    }
}
