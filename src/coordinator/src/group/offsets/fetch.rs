//! OffsetFetch.

use super::{OffsetAndMetadata, OffsetMetadataManager, View};
use crate::group::api::{
    FetchedOffset, FetchedTopic, INVALID_OFFSET, OffsetFetchRequest, OffsetFetchResponse, OffsetFetchTopic,
};
use crate::group::registry::Group;
use ottla_base::errors::KafkaError;
use ottla_base::ids::{Uuid, ZERO_UUID};
use ottla_metadata::notes::deletions::Fate;
use std::collections::{BTreeMap, BTreeSet};

impl OffsetMetadataManager<'_> {
    pub(crate) fn fetch_offsets(&self, request: &OffsetFetchRequest, view: View) -> OffsetFetchResponse {
        let group_id = request.group_id.as_str();
        let group = match view {
            View::Latest => self.groups.latest(group_id),
            View::Committed => self.groups.committed(group_id),
        };
        let allowed = match group {
            Some(Group::Consumer(group)) => group.validate_offset_fetch(request),
            Some(Group::Streams(group)) => group.validate_offset_fetch(request),
            _ => Ok(()),
        };
        if let Err(error) = allowed {
            return OffsetFetchResponse { group_id: group_id.to_owned(), error, topics: Vec::new() };
        }
        let exists = group.is_some();
        let topics = match &request.topics {
            Some(topics) => topics.iter().map(|topic| self.fetch_topic(group_id, topic, exists, view)).collect(),
            None => {
                let mut topics = if exists { self.fetch_all(group_id, view) } else { Vec::new() };
                self.add_inherited(group_id, view, &mut topics);
                topics
            }
        };
        OffsetFetchResponse { group_id: group_id.to_owned(), error: KafkaError::None, topics }
    }

    fn fetch_topic(&self, group_id: &str, topic: &OffsetFetchTopic, exists: bool, view: View) -> FetchedTopic {
        let fetch = |partition: i32| {
            if self.is_unstable(group_id, &topic.name, topic.topic_id, partition, view) {
                return no_offset(partition, KafkaError::UnstableOffsetCommit);
            }
            let offset = self.offsets.at(group_id, &topic.name, partition, view);
            // An offset of a deleted topic of the same name does not count.
            let same = |offset: &&OffsetAndMetadata| {
                offset.topic_id == ZERO_UUID || topic.topic_id == ZERO_UUID || offset.topic_id == topic.topic_id
            };
            match offset.filter(|_| exists).filter(same) {
                Some(offset) => fetched(partition, offset),
                None => match self.inherited(group_id, topic.topic_id, partition, view) {
                    Some(offset) => fetched(partition, &offset),
                    None => no_offset(partition, KafkaError::None),
                },
            }
        };
        let partitions = topic.partitions.iter().map(|partition| fetch(*partition)).collect();
        FetchedTopic { name: topic.name.clone(), topic_id: topic.topic_id, partitions }
    }

    fn fetch_all(&self, group_id: &str, view: View) -> Vec<FetchedTopic> {
        let mut topics: Vec<FetchedTopic> = Vec::new();
        for (topic, partition, offset) in self.offsets.of_group(group_id, view) {
            let result = if self.is_unstable(group_id, topic, offset.topic_id, partition, view) {
                no_offset(partition, KafkaError::UnstableOffsetCommit)
            } else {
                fetched(partition, offset)
            };
            let topic_id = offset.topic_id;
            match topics.last_mut() {
                Some(last) if last.name == **topic && last.topic_id == topic_id => last.partitions.push(result),
                _ => topics.push(FetchedTopic { name: topic.to_string(), topic_id, partitions: vec![result] }),
            }
        }
        topics
    }

    /// Adds the kept offsets that restored topics are about to get. Entries of the same name stay adjacent.
    fn add_inherited(&self, group_id: &str, view: View, topics: &mut Vec<FetchedTopic>) {
        let mut due: BTreeMap<(&str, Uuid), BTreeSet<i32>> = BTreeMap::new();
        for (id, partition) in self.kept.of_group(group_id) {
            let Fate::Restored(topic) = self.image.fate(id) else { continue };
            let own = self.offsets.at(group_id, &topic.name, partition, view);
            if own.is_none_or(|own| ![topic.id, ZERO_UUID].contains(&own.topic_id))
                && self.kept.get(group_id, id, partition, view).is_some()
            {
                due.entry((&topic.name, topic.id)).or_default().insert(partition);
            }
        }
        for ((name, topic_id), partitions) in due {
            let topic = OffsetFetchTopic { name: name.to_owned(), topic_id, partitions: Vec::from_iter(partitions) };
            let at = topics.partition_point(|other| other.name <= topic.name);
            topics.insert(at, self.fetch_topic(group_id, &topic, false, view));
        }
    }

    fn is_unstable(&self, group_id: &str, topic: &str, topic_id: Uuid, partition: i32, view: View) -> bool {
        view == View::Latest
            && (self.offsets.is_open(group_id, topic, partition)
                || self.inherits_transaction(group_id, topic_id, partition))
    }
}

fn fetched(partition: i32, offset: &OffsetAndMetadata) -> FetchedOffset {
    FetchedOffset {
        partition,
        offset: offset.offset,
        leader_epoch: offset.leader_epoch,
        metadata: offset.metadata.to_string(),
        error: KafkaError::None,
    }
}

fn no_offset(partition: i32, error: KafkaError) -> FetchedOffset {
    FetchedOffset { partition, offset: INVALID_OFFSET, leader_epoch: -1, metadata: String::new(), error }
}
