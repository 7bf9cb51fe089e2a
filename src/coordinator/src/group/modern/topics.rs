//! The cluster's topics as a shard sees them, and the hash by which a group notices that its own have changed
//! (KIP-1101).

use crate::runtime::STEPS_LARGE;
use ottla_base::ids::Uuid;
use ottla_metadata::{MetadataImage, TopicImage};
use std::cell::RefCell;
use std::collections::HashMap;
use std::sync::{Arc, Weak};
use xxhash_rust::xxh3::xxh3_64;

/// The latest metadata image, with a cache of the hashes of its topics.
#[derive(Debug, Default)]
pub(crate) struct Topics {
    pub image: Arc<MetadataImage>,
    /// The offset of the first image that was seen with the present set of topic names.
    pub names_changed_at: i64,
    /// The hash of each topic, with the state of the topic that it was computed from.
    hashes: RefCell<HashMap<Uuid, (Weak<TopicImage>, u64)>>,
}

impl Topics {
    /// Switches to a newer metadata image.
    pub(crate) fn follow(&mut self, image: &Arc<MetadataImage>) {
        if Arc::ptr_eq(&self.image, image) {
            return;
        }
        if !image.shares_topic_names_with(&self.image) {
            self.names_changed_at = image.last_offset();
        }
        self.image = Arc::clone(image);
    }

    /// Drops the hash of a deleted topic.
    pub(crate) fn forget(&mut self, topic_id: Uuid) {
        self.hashes.get_mut().remove(&topic_id);
    }

    /// The metadata hash of the topics that exist among the sorted `names`. It is Kafka's value, so that a group that
    /// moves to Kafka continues without a new epoch.
    pub(crate) fn hash(&self, names: &[&str]) -> i64 {
        let mut bytes = Vec::new();
        for topic in names.iter().filter_map(|name| self.image.topic(name)) {
            let mut hashes = self.hashes.borrow_mut();
            let (of, hash) = hashes.entry(topic.id).or_default();
            if of.as_ptr() != Arc::as_ptr(topic) {
                *of = Arc::downgrade(topic);
                *hash = self.hash_of(topic);
            }
            bytes.extend(hash.to_le_bytes());
        }
        if bytes.is_empty() { 0 } else { xxh3_64(&bytes).cast_signed() }
    }

    /// Estimates the steps to visit topics: one for each of `names`, and one for each of their partitions.
    pub(crate) fn steps<'a>(&self, names: impl Iterator<Item = &'a str>) -> usize {
        names.take(STEPS_LARGE).map(|name| 1 + self.image.topic(name).map_or(0, |it| it.partition_count())).sum()
    }

    fn hash_of(&self, topic: &TopicImage) -> u64 {
        let length = |text: &str| (text.encode_utf16().count() as u32).to_le_bytes();
        let put = |bytes: &mut Vec<u8>, text: &str| {
            bytes.extend(text.encode_utf16().flat_map(u16::to_le_bytes));
            bytes.extend(length(text));
        };
        let (high, low) = topic.id.as_u64_pair();
        let mut bytes = [&[0][..], &high.to_le_bytes(), &low.to_le_bytes()].concat();
        put(&mut bytes, &topic.name);
        bytes.extend((topic.partition_count() as u32).to_le_bytes());
        for (index, partition) in &topic.partitions {
            bytes.extend(index.to_le_bytes());
            let mut racks: Vec<&str> =
                partition.replicas.iter().filter_map(|id| self.image.broker(*id)?.rack.as_deref()).collect();
            racks.sort_unstable();
            for rack in racks {
                bytes.extend(length(rack));
                put(&mut bytes, rack);
            }
        }
        xxh3_64(&bytes)
    }
}

/// Sorts topic names and removes repeats, as a member's metadata has them.
pub(crate) fn sorted_names(mut names: Vec<String>) -> Vec<String> {
    names.sort_unstable();
    names.dedup();
    names
}

pub(crate) fn is_among(sorted: &[String], name: &str) -> bool {
    sorted.binary_search_by(|other| other.as_str().cmp(name)).is_ok()
}
