//! Makes replicas leaders and followers, as the metadata says (Kafka's `ReplicaManager.applyDelta`).
//!
//! Runs on the `metadata` thread, and on the threads that it starts to open many logs.

use super::ReplicaManager;
use ottla_metadata::changes::{LocalPartition, LocalReplicaChanges};
use ottla_metadata::image::MetadataImage;
use ottla_replication::partition::Leadership;
use ottla_storage::log_dirs::names::log_dir_name;
use ottla_storage::log_manager;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Threads that open logs at once: they wait for the disk more than they compute.
const OPENERS: usize = 8;
/// Partitions that are worth a thread of their own when many are opened.
const SHARE_MIN: usize = 64;

impl ReplicaManager {
    /// Does what changed metadata asks of this node: deletes replicas, opens logs, leads and follows.
    pub fn apply(self: &Arc<Self>, local: &LocalReplicaChanges, image: &MetadataImage) {
        if !self.settled.load(Ordering::Relaxed) {
            for error in self.logs.lock().enter(&*self.storage).values() {
                tracing::warn!(
                    "Cannot remove the clean shutdown marker of a log directory: {error}. No log in that directory can \
                     be opened until a retry succeeds. Check the disk and its permissions."
                );
            }
        }
        self.delete(&local.deletes, local.fate_of_deletes());
        if !self.settled.load(Ordering::Relaxed) {
            local.leaders.iter().chain(&local.followers).for_each(|change| self.take_back_stray(change));
        }
        // Existing logs are opened in parallel. New ones are created in turn, each in the emptiest directory.
        let (known, new): (Vec<_>, Vec<_>) = local
            .leaders
            .iter()
            .map(|change| (change, true))
            .chain(local.followers.iter().map(|change| (change, false)))
            .partition(|(change, _)| self.is_here(change));
        if !self.settled.load(Ordering::Relaxed) {
            // A log in an offline directory, or one that was being moved, is not lost: the next start may find it.
            let on_their_way: BTreeSet<_> = self.moves.found_names().into_iter().collect();
            let lost = new.iter().filter(|(change, _)| self.out_of_reach(change).is_none());
            let emptied: Vec<_> = known.iter().filter(|(change, _)| self.mark_if_emptied(change)).collect();
            let lost = lost.chain(emptied).map(|(change, _)| (change.topic.to_string(), change.index));
            if let Err(error) = self.note_recreated(lost.filter(|name| !on_their_way.contains(name))) {
                tracing::warn!(
                    "Cannot record which logs are missing on this broker: {error}. These logs are not recreated until \
                     a retry succeeds, so their replicas may stay offline. Check the free space and health of the \
                     metadata log's disk."
                );
            }
            let counted = known.iter().map(|(it, _)| ((it.topic_id, it.index), self.segments_to_recover(it)));
            self.recovery.begin(counted);
        }
        let share = known.len().div_ceil(OPENERS).max(SHARE_MIN);
        std::thread::scope(|scope| {
            let mut shares = known.chunks(share);
            let first = shares.next().unwrap_or_default();
            for share in shares {
                scope.spawn(move || share.iter().for_each(|(change, leads)| self.take_role(change, *leads, image)));
            }
            first.iter().for_each(|(change, leads)| self.take_role(change, *leads, image));
        });
        new.iter().for_each(|(change, leads)| self.take_role(change, *leads, image));
        if let Err(error) = self.recreated.lock().write_cut_short(&*self.storage) {
            tracing::warn!(
                "Cannot record which logs have lost their ends: {error}. If the node restarts before it has reported \
                 them, the controller may treat them as complete. Check the disk of the metadata log, and avoid a \
                 restart until the broker is in sync."
            );
        }
    }

    /// Whether a log of the partition is open, or was found at start.
    fn is_here(&self, change: &LocalPartition) -> bool {
        self.get(change.topic_id, change.index).is_some()
            || self.found.lock().contains_key(&(change.topic.to_string(), change.index))
    }

    /// Counts the segments of an unclean log from the one that has its recovery point.
    fn segments_to_recover(&self, change: &LocalPartition) -> usize {
        let found = self.found.lock().get(&(change.topic.to_string(), change.index)).copied();
        let Some(known) = found.filter(|known| !known.clean) else { return 0 };
        let dir = self.directories.path(known.directory).join(log_dir_name(&change.topic, change.index));
        let files = self.storage.read_dir(&dir).unwrap_or_default();
        let bases = files.iter().filter_map(|file| file.name.strip_suffix(".log")?.parse::<i64>().ok());
        let (later, earlier): (Vec<i64>, Vec<i64>) = bases.partition(|base| *base > known.recovery_point);
        later.len() + earlier.len().min(1)
    }

    fn take_role(self: &Arc<Self>, change: &LocalPartition, leads: bool, image: &MetadataImage) {
        let ensured = self.ensure(change, image);
        self.found.lock().remove(&(change.topic.to_string(), change.index));
        self.recovery.done((change.topic_id, change.index));
        let Some(replica) = ensured else { return };
        replica.on_registration(&change.partition);
        if !leads {
            return replica.follow(change.partition.leader, change.partition.leader_epoch);
        }
        let leadership = Leadership {
            epoch: change.partition.leader_epoch,
            partition_epoch: change.partition.partition_epoch,
            isr: change.partition.isr.clone(),
            replicas: change.partition.replicas.clone(),
        };
        if let Err(error) = replica.lead(&leadership) {
            self.fail(&replica, &error);
            if let Some(error) = error.storage() {
                self.directory_failed(self.directories.index_of(replica.directory()), error);
            }
        }
    }

    /// Replicas that `image` places here and whose logs were never opened.
    pub fn unopened(&self, image: &MetadataImage) -> LocalReplicaChanges {
        log_manager::unopened(&*self.failed.read(), self.node_id, image)
    }
}
