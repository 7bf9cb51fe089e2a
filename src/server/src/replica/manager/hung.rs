//! Handles the replicas in a hung log directory. A blocked thread may hold any of their locks, so they get no new role
//! until the disk responds. Otherwise the `metadata` thread would block, and delay the other directories too.
//!
//! Runs on the `metadata` thread.
//!
//! Invariant: such a replica serves no requests until it has its current role.

use super::ReplicaManager;
use ottla_metadata::changes::{LocalPartition, LocalReplicaChanges};
use ottla_metadata::image::MetadataImage;
use std::borrow::Cow;
use std::sync::Arc;

impl ReplicaManager {
    /// Returns `local` without the roles of replicas whose directories hang.
    pub fn without_hung<'a>(&self, local: &'a LocalReplicaChanges) -> Cow<'a, LocalReplicaChanges> {
        if !self.directories.any_hung() {
            return Cow::Borrowed(local);
        }
        let is_responsive = |partition: &LocalPartition| {
            self.get(partition.topic_id, partition.index).is_none_or(|replica| !self.directories.hangs_for(&replica))
        };
        let mut local = local.clone();
        local.leaders.retain(is_responsive);
        local.followers.retain(is_responsive);
        Cow::Owned(local)
    }

    /// Returns the roles that `image` gives to the replicas in `directory`. Leaders count as newly elected, because
    /// another broker may have led while the directory hung.
    pub fn roles_in(&self, directory: usize, image: &MetadataImage) -> LocalReplicaChanges {
        let mut local = LocalReplicaChanges::default();
        for replica in self.all().iter().filter(|it| self.directories.index_of(it.directory()) == directory) {
            let topic = Arc::clone(&replica.topic);
            let topic_id = replica.topic_id;
            let index = replica.index;
            let Some(partition) = image.partition(topic_id, index).cloned() else { continue };
            if partition.leader == self.node_id {
                local.elected_leaders.insert((topic_id, index));
                local.leaders.push(LocalPartition { topic, topic_id, index, partition });
            } else {
                local.followers.push(LocalPartition { topic, topic_id, index, partition });
            }
        }
        local
    }
}
