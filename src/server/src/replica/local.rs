//! The replicas that a node serves, by topic and partition (`ReplicaManager.allPartitions`).

use super::Replica;
use ottla_base::ids::Uuid;
use std::collections::HashMap;
use std::sync::Arc;

/// The replicas of one topic as they were at a look-up, by partition index. A copy is cheap.
#[derive(Clone, Debug, Default)]
pub struct TopicReplicas(Arc<Vec<Option<Arc<Replica>>>>);

impl TopicReplicas {
    pub fn get(&self, index: i32) -> Option<&Arc<Replica>> {
        self.0.get(usize::try_from(index).ok()?)?.as_ref()
    }
}

/// All replicas. Invariant: the last entry of a topic is a replica, so a topic without any has none.
#[derive(Debug, Default)]
pub struct LocalReplicas(HashMap<Uuid, TopicReplicas>);

impl LocalReplicas {
    pub fn get(&self, (topic_id, index): &(Uuid, i32)) -> Option<&Arc<Replica>> {
        self.0.get(topic_id)?.get(*index)
    }

    pub fn of_topic(&self, topic_id: Uuid) -> TopicReplicas {
        self.0.get(&topic_id).cloned().unwrap_or_default()
    }

    pub fn values(&self) -> impl Iterator<Item = &Arc<Replica>> {
        self.0.values().flat_map(|topic| topic.0.iter().flatten())
    }

    /// Indexes come from the metadata, which has none that is negative.
    pub fn insert(&mut self, (topic_id, index): (Uuid, i32), replica: Arc<Replica>) {
        let Ok(index) = usize::try_from(index) else { return };
        let all = Arc::make_mut(&mut self.0.entry(topic_id).or_default().0);
        if all.len() <= index {
            all.resize(index + 1, None);
        }
        all[index] = Some(replica);
    }

    pub fn remove(&mut self, (topic_id, index): &(Uuid, i32)) -> Option<Arc<Replica>> {
        let all = Arc::make_mut(&mut self.0.get_mut(topic_id)?.0);
        let removed = all.get_mut(usize::try_from(*index).ok()?)?.take();
        while all.pop_if(|last| last.is_none()).is_some() {}
        if all.is_empty() {
            self.0.remove(topic_id);
        }
        removed
    }
}
