//! The replicas that a node serves, by topic and partition (`ReplicaManager.allPartitions`).

use super::{Key, Replica};
use ottla_base::ids::Uuid;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

/// The replicas of one topic as they were at a look-up, by partition index. A copy is cheap.
#[derive(Clone, Debug, Default)]
pub(crate) struct TopicReplicas(Arc<Vec<Option<Arc<Replica>>>>);

impl TopicReplicas {
    pub(crate) fn get(&self, index: i32) -> Option<&Arc<Replica>> {
        self.0.get(usize::try_from(index).ok()?)?.as_ref()
    }
}

/// All local replicas. Invariant: a topic's list never ends with `None`, and a topic without replicas has no list.
#[derive(Debug, Default)]
pub(crate) struct LocalReplicas {
    topics: HashMap<Uuid, TopicReplicas>,
    /// The replicas of each log directory, for placement and for the periodic work of one directory.
    directories: HashMap<Uuid, HashSet<Key>>,
}

impl LocalReplicas {
    pub(crate) fn get(&self, (topic_id, index): &(Uuid, i32)) -> Option<&Arc<Replica>> {
        self.topics.get(topic_id)?.get(*index)
    }

    pub(crate) fn of_topic(&self, topic_id: Uuid) -> TopicReplicas {
        self.topics.get(&topic_id).cloned().unwrap_or_default()
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = &Arc<Replica>> {
        self.topics.values().flat_map(|topic| topic.0.iter().flatten())
    }

    /// Adds a replica. A negative partition index is ignored, but never occurs in the metadata.
    pub(crate) fn insert(&mut self, key @ (topic_id, index): Key, replica: Arc<Replica>) {
        let Ok(index) = usize::try_from(index) else { return };
        let all = Arc::make_mut(&mut self.topics.entry(topic_id).or_default().0);
        if all.len() <= index {
            all.resize(index + 1, None);
        }
        all[index] = Some(replica);
        self.update_directory(key);
    }

    pub(crate) fn remove(&mut self, (topic_id, index): &(Uuid, i32)) -> Option<Arc<Replica>> {
        let all = Arc::make_mut(&mut self.topics.get_mut(topic_id)?.0);
        let removed = all.get_mut(usize::try_from(*index).ok()?)?.take();
        while all.pop_if(|last| last.is_none()).is_some() {}
        if all.is_empty() {
            self.topics.remove(topic_id);
        }
        self.update_directory((*topic_id, *index));
        removed
    }

    pub(crate) fn in_directory(&self, directory: Uuid) -> impl Iterator<Item = &Arc<Replica>> {
        self.directories.get(&directory).into_iter().flatten().filter_map(|key| self.get(key))
    }

    pub(crate) fn count_in(&self, directory: Uuid) -> usize {
        self.directories.get(&directory).map_or(0, HashSet::len)
    }

    /// Counts a replica in the directory where it is now. Must be called after a move.
    pub(crate) fn update_directory(&mut self, key: Key) {
        self.directories.values_mut().for_each(|keys| _ = keys.remove(&key));
        if let Some(directory) = self.get(&key).map(|replica| replica.directory()) {
            self.directories.entry(directory).or_default().insert(key);
        }
    }
}
