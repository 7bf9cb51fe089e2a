//! OffsetDelete, DeleteGroups, and the offsets of deleted topics.

use super::undelete::write_in_order;
use super::{OffsetMetadataManager, View};
use crate::group::api::{DeletedTopic, OffsetDeleteRequest, OffsetDeleteResponse};
use crate::group::records::offset_commit_tombstone;
use crate::group::registry::Group;
use crate::group::{AppendCompletion, ClassicGroupState, CoordinatorRecord, GroupCx};
use crate::runtime::Replay;
use ottla_base::errors::KafkaError;
use ottla_base::ids::{Uuid, ZERO_UUID};
use ottla_record::generated::group::CoordinatorRecordKey as Key;
use std::collections::HashMap;
use std::sync::Arc;

/// Clean-ups are split into writes of about this size: they may be long, and need not be one unit.
const CLEANUP_WRITE_BYTES: usize = 256 * 1024;

impl OffsetMetadataManager<'_> {
    /// The records and the response for an OffsetDelete.
    pub(crate) fn delete_offsets(
        &self,
        request: &OffsetDeleteRequest,
    ) -> Result<(Vec<CoordinatorRecord>, OffsetDeleteResponse), KafkaError> {
        let group_id = request.group_id.as_str();
        let group = self.groups.latest(group_id).ok_or(KafkaError::GroupIdNotFound)?;
        match group {
            Group::Classic(group) if group.state == ClassicGroupState::Empty || group.uses_consumer_protocol() => {}
            Group::Share(_) => return Err(KafkaError::GroupIdNotFound),
            Group::Consumer(_) | Group::Streams(_) => {}
            _ => return Err(KafkaError::NonEmptyGroup),
        }
        let mut records = Vec::new();
        let mut topics = Vec::with_capacity(request.topics.len());
        for (topic, partitions) in &request.topics {
            let subscribed = group.is_subscribed_to(topic);
            let mut results = Vec::with_capacity(partitions.len());
            for partition in partitions {
                if subscribed {
                    results.push((*partition, KafkaError::GroupSubscribedToTopic));
                    continue;
                }
                let known = self.offsets.latest(group_id, topic, *partition).is_some();
                if known || self.offsets.is_open(group_id, topic, *partition) {
                    records.push(offset_commit_tombstone(group_id, topic, *partition));
                }
                results.push((*partition, KafkaError::None));
            }
            topics.push((topic.clone(), results));
        }
        self.config.meters.offset_deletions.mark(records.len());
        Ok((records, OffsetDeleteResponse { error: KafkaError::None, topics }))
    }

    /// The records for a DeleteGroups, and the result for each distinct group.
    pub(crate) fn delete_groups(
        &self,
        mut group_ids: Vec<String>,
    ) -> (Vec<CoordinatorRecord>, Vec<(String, KafkaError)>) {
        let mut seen = std::collections::BTreeSet::new();
        group_ids.retain(|group_id| seen.insert(group_id.clone()));
        let mut records = Vec::new();
        let mut results = Vec::with_capacity(group_ids.len());
        for group_id in group_ids {
            let error = match self.groups.latest(&group_id) {
                None => KafkaError::GroupIdNotFound,
                Some(group) if !group.is_empty() => KafkaError::NonEmptyGroup,
                Some(group) => {
                    records.extend(self.offset_tombstones(&group_id));
                    records.extend(group.tombstones());
                    KafkaError::None
                }
            };
            results.push((group_id, error));
        }
        (records, results)
    }

    fn offset_tombstones(&self, group_id: &str) -> Vec<CoordinatorRecord> {
        let stable = self.offsets.of_group(group_id, View::Latest).map(|(topic, partition, _)| (topic, partition));
        let open = self
            .offsets
            .open_of_group(group_id)
            .filter(|(topic, partition)| self.offsets.latest(group_id, topic, *partition).is_none());
        stable.chain(open).map(|(topic, partition)| offset_commit_tombstone(group_id, topic, partition)).collect()
    }

    /// Deletes the offsets of deleted topics, and has share groups forget them. An offset of another topic with the
    /// same name stays. Those of topics that can be brought back become kept offsets.
    pub(crate) fn topics_deleted(&self, topics: &[DeletedTopic], cx: &mut GroupCx<'_>) {
        self.schedule_review(cx);
        if topics.is_empty() {
            return;
        }
        if topics.iter().any(|topic| self.survives(topic.topic_id)) {
            write_in_order(self.keeping_records(topics), AppendCompletion::TopicsDeleted(topics.into()), cx);
        }
        let mut gone: HashMap<&str, Vec<Uuid>> = HashMap::new();
        for topic in topics.iter().filter(|topic| !self.survives(topic.topic_id)) {
            gone.entry(&topic.name).or_default().push(topic.topic_id);
        }
        let mut keys: Vec<_> = self
            .offsets
            .of_topics(|name| gone.contains_key(name))
            .filter(|(_, name, _, id)| *id == ZERO_UUID || gone.get(&***name).is_some_and(|ids| ids.contains(id)))
            .map(|(group, name, partition, _)| (group, name, partition))
            .collect();
        // Several transactions may hold an offset of the same partition.
        keys.sort_unstable();
        keys.dedup();
        let tombstone =
            |(group, name, partition): (&Arc<str>, &Arc<str>, i32)| offset_commit_tombstone(group, name, partition);
        let mut topic_ids: Vec<Uuid> = topics.iter().map(|topic| topic.topic_id).collect();
        topic_ids.sort_unstable();
        let of_share_groups = self.groups.iter_latest().filter_map(|(_, group)| match group {
            Group::Share(group) => group.forget_topics(&topic_ids, self.image),
            _ => None,
        });
        let records = keys.into_iter().map(tombstone).chain(of_share_groups);
        write_in_parts(records.collect(), Some(&topics.into()), cx);
    }
}

/// Writes records that need not be one batch. `deleted` are the topics whose offsets they delete, if any.
pub(super) fn write_in_parts(
    records: Vec<CoordinatorRecord>,
    deleted: Option<&Arc<[DeletedTopic]>>,
    cx: &mut GroupCx<'_>,
) {
    let completion = || deleted.cloned().map(AppendCompletion::TopicsDeleted);
    let mut part = Vec::new();
    let mut size = 0;
    for record in records {
        let next = record.estimated_size();
        // Keep a group's tombstones in one batch, because a partly deleted group would be invalid.
        let is_inside = matches!(
            record.key,
            Key::ConsumerGroupRegularExpression(_)
                | Key::ConsumerGroupPartitionMetadata(_)
                | Key::ConsumerGroupMetadata(_)
                | Key::StreamsGroupMetadata(_)
                | Key::StreamsGroupTopology(_)
        );
        if size + next > CLEANUP_WRITE_BYTES && !is_inside {
            cx.write(std::mem::take(&mut part), Replay::Yes, completion());
            size = 0;
        }
        size += next;
        part.push(record);
    }
    cx.write(part, Replay::Yes, completion());
}
