//! The names of topics that were deleted and have not been created again.
//!
//! Metadata waits for a topic that it creates, where Kafka first answers UNKNOWN_TOPIC_OR_PARTITION. Programs take that
//! error as proof of a deletion, so they still get it for these names. The publisher's thread writes, handlers read.

use ottla_base::ids::is_internal_topic;
use ottla_core::metadata::changes::Changes;
use ottla_core::metadata::image::MetadataImage;
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::sync::Arc;

/// At least so many of the latest names are remembered, and at most twice as many.
const GENERATION_NAMES_MAX: usize = 10_000;

#[derive(Debug, Default)]
pub struct DeletedTopics(Mutex<Generations>);

#[derive(Debug, Default)]
struct Generations {
    newer: BTreeSet<Arc<str>>,
    older: BTreeSet<Arc<str>>,
}

impl DeletedTopics {
    /// Takes in the `changes` that have led to `image`, before handlers see it.
    pub fn follow(&self, image: &MetadataImage, changes: &Changes) {
        let mut names = self.0.lock();
        for topic in changes.topics_deleted.values().filter(|topic| !is_internal_topic(&topic.name)) {
            names.insert(Arc::clone(&topic.name));
        }
        for topic in changes.topics_created.iter().filter_map(|id| image.topic_by_id(*id)) {
            names.newer.remove(&topic.name);
            names.older.remove(&topic.name);
        }
    }

    pub fn contains(&self, name: &str) -> bool {
        let names = self.0.lock();
        names.newer.contains(name) || names.older.contains(name)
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
        self.newer.insert(name);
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
        assert_eq!(["0", "9999", "10000", "20000"].map(|name| deleted.contains(name)), [false, false, true, true]);
    }
}
