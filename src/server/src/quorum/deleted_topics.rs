//! The names of topics that were deleted and have not been created again.
//!
//! Metadata waits for a topic that it creates, where Kafka first returns UNKNOWN_TOPIC_OR_PARTITION. Programs take that
//! error as proof of a deletion, so they still get it for these names.

use ottla_base::ids::is_internal_topic;
use ottla_base::sync::Mutex;
use ottla_metadata::changes::Changes;
use ottla_metadata::image::MetadataImage;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The capacity of one generation. Between one and two generations of the latest names are remembered.
const GENERATION_NAMES_MAX: usize = 10_000;

#[derive(Debug, Default)]
pub struct DeletedTopics(Mutex<Generations>);

/// Maps each deleted topic's name to whether a client has asked for it.
#[derive(Debug, Default)]
struct Generations {
    newer: BTreeMap<Arc<str>, bool>,
    older: BTreeMap<Arc<str>, bool>,
}

impl DeletedTopics {
    /// Applies the `changes` that have led to `image`, before handlers see it.
    pub fn follow(&self, image: &MetadataImage, changes: &Changes) {
        let mut names = self.0.lock();
        for topic in changes.topics_deleted.values().filter(|topic| !is_internal_topic(&topic.name)) {
            names.insert(Arc::clone(&topic.name));
        }
        for topic in changes.topics_created.iter().filter_map(|id| image.topic_by_id(*id)) {
            names.remove(&topic.name);
        }
    }

    /// Records that a client asks for a topic. Returns whether it was asked for before, or `None` if it is not a
    /// deleted topic.
    pub(crate) fn ask(&self, name: &str) -> Option<bool> {
        self.0.lock().find(name).map(|is_asked| std::mem::replace(is_asked, true))
    }

    /// Forgets a name that was asked for. Returns false if its topic has been created since, or the node was reset.
    pub(crate) fn take_asked(&self, name: &str) -> bool {
        let mut names = self.0.lock();
        let is_asked = names.find(name).is_some_and(|is_asked| *is_asked);
        if is_asked {
            names.remove(name);
        }
        is_asked
    }

    /// Forgets all names, so that a node is as good as new after a reset.
    pub fn clear(&self) {
        *self.0.lock() = Generations::default();
    }
}

impl Generations {
    fn insert(&mut self, name: Arc<str>) {
        if self.newer.len() == GENERATION_NAMES_MAX {
            self.older = std::mem::take(&mut self.newer);
        }
        self.newer.insert(name, false);
    }

    fn find(&mut self, name: &str) -> Option<&mut bool> {
        self.newer.get_mut(name).or(self.older.get_mut(name))
    }

    fn remove(&mut self, name: &str) {
        self.newer.remove(name);
        self.older.remove(name);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_names_are_forgotten() {
        let deleted = DeletedTopics::default();
        for number in 0..=2 * GENERATION_NAMES_MAX {
            deleted.0.lock().insert(number.to_string().into());
        }
        assert_eq!(["0", "9999", "10000", "20000"].map(|name| deleted.ask(name).is_some()), [false, false, true, true]);
    }
}
