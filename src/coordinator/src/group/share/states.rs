//! The partitions of a group for which the share coordinator has a state, or may have one.

use crate::group::modern::{Assigned, Partitions};
use ottla_base::ids::Uuid;
use ottla_metadata::MetadataImage;
use ottla_record::generated::group::{
    ShareGroupStatePartitionMetadataValue as Value, ShareGroupStatePartitionMetadataValueTopicInfo as TopicInfo,
    TopicPartitionsInfo,
};
use std::collections::BTreeSet;

/// Kafka's `ShareGroupStatePartitionMetadata`. A partition whose start offset is being altered is both initializing and
/// initialized.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct StatePartitionMetadata {
    pub initializing: Partitions,
    pub initialized: Partitions,
    pub deleting: BTreeSet<Uuid>,
}

impl StatePartitionMetadata {
    pub(super) const NONE: StatePartitionMetadata = StatePartitionMetadata {
        initializing: Partitions::EMPTY,
        initialized: Partitions::EMPTY,
        deleting: BTreeSet::new(),
    };

    pub(super) fn of(value: &Value) -> StatePartitionMetadata {
        let partitions = |topics: &[TopicPartitionsInfo]| {
            Partitions::listed(&topics.iter().map(|it| (it.topic_id, it.partitions.clone())).collect::<Vec<_>>(), 0)
        };
        let mut deleting = BTreeSet::new();
        deleting.extend(value.deleting_topics.iter().map(|topic| topic.topic_id));
        StatePartitionMetadata {
            initializing: partitions(&value.initializing_topics),
            initialized: partitions(&value.initialized_topics),
            deleting,
        }
    }

    pub(super) fn value(&self, image: &MetadataImage) -> Value {
        let name = |topic_id| image.topic_name(topic_id).map_or("<UNKNOWN>", |name| name).to_owned();
        let topics = |partitions: &Partitions| {
            let topic =
                |(topic_id, partitions)| TopicPartitionsInfo { topic_id, topic_name: name(topic_id), partitions };
            partitions.list().into_iter().map(topic).collect()
        };
        let mut deleting_topics: Vec<_> =
            self.deleting.iter().map(|&topic_id| TopicInfo { topic_id, topic_name: name(topic_id) }).collect();
        ottla_java::hash_order(&mut deleting_topics, |topic| ottla_java::uuid_hash(topic.topic_id));
        Value {
            initializing_topics: topics(&self.initializing),
            initialized_topics: topics(&self.initialized),
            deleting_topics,
        }
    }

    pub(crate) fn with_initializing(&self, partitions: &Partitions) -> StatePartitionMetadata {
        let initializing = self.initializing.with(partitions.all());
        let mut deleting = self.deleting.clone();
        deleting.retain(|topic_id| !initializing.has_topic(*topic_id));
        StatePartitionMetadata { initializing, initialized: self.initialized.clone(), deleting }
    }

    /// The metadata after an initialization has ended. A partition that was deleted meanwhile stays deleted; Kafka
    /// takes it for initialized.
    pub(crate) fn with_result(&self, partitions: &Partitions, has_succeeded: bool) -> StatePartitionMetadata {
        let (ended, initializing) = self.initializing.split(&|one| partitions.has(one));
        let initialized = self.initialized.with(if has_succeeded { ended.all() } else { &[] });
        StatePartitionMetadata { initializing, initialized, deleting: self.deleting.clone() }
    }

    /// Marks topics that pass `is_selected` as being deleted. Returns the new metadata and the partitions to delete,
    /// including those of an unfinished earlier deletion.
    pub(crate) fn with_deleting(
        &self,
        is_selected: &dyn Fn(Uuid) -> bool,
        image: &MetadataImage,
    ) -> (StatePartitionMetadata, Partitions) {
        let split = |partitions: &Partitions| partitions.split(&|one| is_selected(one.topic_id));
        let (begun, initializing) = split(&self.initializing);
        let (finished, initialized) = split(&self.initialized);
        let mut all: Vec<Assigned> = [begun.all(), finished.all()].concat();
        for topic in self.deleting.iter().filter(|id| is_selected(**id)).filter_map(|id| image.topic_by_id(*id)) {
            all.extend(topic.partitions.keys().map(|&partition| Assigned { topic_id: topic.id, partition, epoch: 0 }));
        }
        let mut deleting = self.deleting.clone();
        deleting.extend(all.iter().map(|one| one.topic_id));
        (StatePartitionMetadata { initializing, initialized, deleting }, Partitions::new(all))
    }

    /// The metadata without the topics `gone`, which are sorted.
    pub(crate) fn without_topics(&self, gone: &[Uuid]) -> StatePartitionMetadata {
        let stays = |topic_id: &Uuid| gone.binary_search(topic_id).is_err();
        let rest = |partitions: &Partitions| partitions.split(&|one| stays(&one.topic_id)).0;
        let mut deleting = self.deleting.clone();
        deleting.retain(stays);
        StatePartitionMetadata {
            initializing: rest(&self.initializing),
            initialized: rest(&self.initialized),
            deleting,
        }
    }
}
