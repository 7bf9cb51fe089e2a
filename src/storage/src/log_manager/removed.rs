//! Decides which of the logs that a startup has found were deleted, or moved away, by the records that it has replayed.
//!
//! Invariants
//! - A log is named by a committed record, through the topic id in its directory, and the current metadata agrees.
//! - Metadata from an old backup can end with the removal of a replica that later came back. So a log that seems to be
//!   newer than its removal is kept. The files that suggest this are hints, and can only prevent a deletion.

use crate::log::EpochCache;
use crate::log::files::{LEADER_EPOCH_CHECKPOINT, PARTITION_METADATA};
use crate::log::topic_id::read_topic_id;
use ottla_base::ids::Uuid;
use ottla_disk::Storage;
use ottla_metadata::MetadataImage;
use ottla_metadata::removals::{MovedReplica, Removal};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// The logs that one broker no longer needs.
#[derive(Debug, Default)]
pub struct RemovedLogs {
    topics: BTreeSet<Uuid>,
    /// The topics that have deletion notes, which also survive in snapshots.
    noted: BTreeSet<Uuid>,
    noted_names: BTreeSet<String>,
    /// The last removal of each replica.
    replicas: BTreeMap<(Uuid, i32), MovedReplica>,
}

impl RemovedLogs {
    /// Selects the `removals` that concern `broker`, and that still hold in `image`.
    pub fn new(broker: i32, removals: &[Removal], image: &MetadataImage) -> RemovedLogs {
        let is_elsewhere = |it: &MovedReplica| {
            image.partition(it.topic_id, it.index).is_some_and(|partition| !partition.replicas.contains(&broker))
        };
        let mut removed = RemovedLogs::default();
        for deletion in image.deletions() {
            removed.noted.insert(deletion.id);
            removed.noted_names.insert(deletion.name.clone());
        }
        for removal in removals {
            match removal {
                Removal::Topic(id) if image.topic_by_id(*id).is_none() => {
                    removed.topics.insert(*id);
                }
                Removal::Replica(moved) if moved.broker == broker && is_elsewhere(moved) => {
                    removed.replicas.insert((moved.topic_id, moved.index), *moved);
                }
                Removal::Topic(_) | Removal::Replica(_) => {}
            }
        }
        removed
    }

    pub fn is_empty(&self) -> bool {
        self.topics.is_empty() && self.replicas.is_empty() && self.noted.is_empty()
    }

    /// Whether a log of this topic name can be among these. It spares a startup the reading of every log's topic id.
    pub fn may_contain(&self, topic: &str) -> bool {
        !self.topics.is_empty() || !self.replicas.is_empty() || self.noted_names.contains(topic)
    }

    /// Whether the log in `dir`, of the partition with this index, is to be deleted.
    pub fn contains(&self, storage: &dyn Storage, dir: &Path, index: i32) -> bool {
        let Some(topic_id) = read_topic_id(storage, dir) else { return false };
        self.topics.contains(&topic_id)
            || self.noted.contains(&topic_id)
            || self.replicas.get(&(topic_id, index)).is_some_and(|moved| !seems_newer(storage, dir, moved))
    }
}

/// Whether the log in `dir` was created after `moved`, or has records of a later leader epoch.
fn seems_newer(storage: &dyn Storage, dir: &Path, moved: &MovedReplica) -> bool {
    let files = storage.read_dir(dir).unwrap_or_default();
    let created_ms = files.iter().find(|file| file.name == PARTITION_METADATA).map(|file| file.modified_ms);
    let epochs = storage.read(&dir.join(LEADER_EPOCH_CHECKPOINT)).unwrap_or_default();
    let epoch = EpochCache::parse(&String::from_utf8_lossy(&epochs)).and_then(|epochs| epochs.latest_epoch());
    created_ms.is_none_or(|created_ms| created_ms > moved.log_time_ms) || epoch > Some(moved.leader_epoch)
}
