//! OffsetFetch.

use super::{OffsetAndMetadata, OffsetMetadataManager, View};
use crate::group::api::{
    FetchedOffset, FetchedTopic, INVALID_OFFSET, OffsetFetchRequest, OffsetFetchResponse, OffsetFetchTopic,
};
use crate::group::registry::Group;
use ottla_base::errors::KafkaError;
use ottla_base::ids::ZERO_UUID;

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
            None if exists => self.fetch_all(group_id, view),
            None => Vec::new(),
        };
        OffsetFetchResponse { group_id: group_id.to_owned(), error: KafkaError::None, topics }
    }

    fn fetch_topic(&self, group_id: &str, topic: &OffsetFetchTopic, exists: bool, view: View) -> FetchedTopic {
        let fetch = |partition: i32| {
            if self.is_unstable(group_id, &topic.name, partition, view) {
                return no_offset(partition, KafkaError::UnstableOffsetCommit);
            }
            let offset = match view {
                View::Latest => self.offsets.latest(group_id, &topic.name, partition),
                View::Committed => self.offsets.committed(group_id, &topic.name, partition),
            };
            // An offset of a deleted topic of the same name does not count.
            let same = |offset: &&OffsetAndMetadata| {
                offset.topic_id == ZERO_UUID || topic.topic_id == ZERO_UUID || offset.topic_id == topic.topic_id
            };
            match offset.filter(|_| exists).filter(same) {
                Some(offset) => fetched(partition, offset),
                None => no_offset(partition, KafkaError::None),
            }
        };
        let partitions = topic.partitions.iter().map(|partition| fetch(*partition)).collect();
        FetchedTopic { name: topic.name.clone(), topic_id: topic.topic_id, partitions }
    }

    fn fetch_all(&self, group_id: &str, view: View) -> Vec<FetchedTopic> {
        let mut topics: Vec<FetchedTopic> = Vec::new();
        for (topic, partition, offset) in self.offsets.of_group(group_id, view) {
            let result = if self.is_unstable(group_id, topic, partition, view) {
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

    fn is_unstable(&self, group_id: &str, topic: &str, partition: i32, view: View) -> bool {
        view == View::Latest && self.offsets.is_open(group_id, topic, partition)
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
