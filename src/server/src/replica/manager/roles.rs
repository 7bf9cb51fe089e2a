//! Makes replicas leaders and followers, as the metadata says (Kafka's `ReplicaManager.applyDelta`).
//!
//! Runs on the `metadata` thread, and on the threads that it starts to open many logs.

use super::ReplicaManager;
use crate::replica::work_queue::{self, Job};
use ottla_metadata::changes::{LocalPartition, LocalReplicaChanges};
use ottla_metadata::image::MetadataImage;
use ottla_replication::partition::Leadership;
use ottla_storage::log_dirs::names::log_dir_name;
use ottla_storage::log_manager;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// A partition, and whether this node leads it.
type Role<'a> = (&'a LocalPartition, bool);

/// The part of a log that has to be recovered.
#[derive(Default)]
struct Unflushed {
    segments: usize,
    bytes: u64,
}

impl ReplicaManager {
    /// Applies a metadata change: deletes replicas, opens logs, and makes replicas leaders or followers.
    pub fn apply(self: &Arc<Self>, local: &LocalReplicaChanges, image: &MetadataImage) {
        if !self.has_applied_first_image.load(Ordering::Relaxed) {
            for error in self.logs(self.directories.indexes()).enter(&*self.storage).values() {
                tracing::warn!(
                    "Cannot remove the clean shutdown marker of a log directory: {error}. No log in that directory can \
                     be opened until a retry succeeds. Check the disk and its permissions."
                );
            }
        }
        self.delete(&local.deletes, local.fate_of_deletes(), image);
        if !self.has_applied_first_image.load(Ordering::Relaxed) {
            for change in local.leaders.iter().chain(&local.followers) {
                self.pass_over_obsolete_copies(change);
                self.settle_duplicates(change);
                self.restore_stray(change);
            }
        }
        self.claim_kept(local.leaders.iter().chain(&local.followers), image);
        let (known, new): (Vec<_>, Vec<_>) = local
            .leaders
            .iter()
            .map(|change| (change, true))
            .chain(local.followers.iter().map(|change| (change, false)))
            .partition(|(change, _)| self.directory_of(change).is_some());
        if !self.has_applied_first_image.load(Ordering::Relaxed) {
            // A log in an offline directory, or one that was being moved, is not lost: the next start may find it.
            let being_moved: BTreeSet<_> = self.moves.found_names().into_iter().collect();
            let lost = new.iter().filter(|(change, _)| self.offline_directory_of(change).is_none());
            let emptied: Vec<_> = known.iter().filter(|(change, _)| self.mark_if_emptied(change)).collect();
            let lost = lost.chain(emptied).map(|(change, _)| (change.topic.to_string(), change.index));
            if let Err(error) = self.note_recreated(lost.filter(|name| !being_moved.contains(name))) {
                tracing::warn!(
                    "Cannot record which logs are missing on this broker: {error}. These logs are not recreated until \
                     a retry succeeds, so their replicas may stay offline. Check the free space and health of the \
                     metadata log's disk."
                );
            }
        }
        // Existing logs come first, because they count when new ones are placed.
        self.open_existing(&known, image);
        self.create_new(&new, image);
        if let Err(error) = self.recreated.lock().write_truncated(&*self.storage) {
            tracing::warn!(
                "Cannot record which logs have lost their ends: {error}. If the node restarts before it has reported \
                 them, the controller may treat them as complete. Check the disk of the metadata log, and avoid a \
                 restart until the broker is in sync."
            );
        }
    }

    fn open_existing(self: &Arc<Self>, roles: &[Role<'_>], image: &MetadataImage) {
        let sized: Vec<_> = roles.iter().map(|role| (*role, self.unflushed(role.0))).collect();
        if !self.has_applied_first_image.load(Ordering::Relaxed) {
            self.recovery.begin(sized.iter().map(|((it, _), unflushed)| ((it.topic_id, it.index), unflushed.segments)));
        }
        let jobs = sized.into_iter().map(|(role, unflushed)| Job {
            directory: self.directory_of(role.0).unwrap_or(0),
            bytes: unflushed.bytes,
            item: role,
        });
        self.take_roles(jobs.collect(), image);
    }

    /// Chooses the directories in turn, so that the result does not depend on timing, and creates the logs in parallel.
    fn create_new(self: &Arc<Self>, roles: &[Role<'_>], image: &MetadataImage) {
        let mut counts = self.replica_counts();
        let mut names = BTreeSet::new();
        // A case-insensitive file system has one directory for names that differ only in case. Create such logs one at
        // a time, so that the second finds the first fully created.
        let (distinct, colliding): (Vec<_>, Vec<_>) = roles
            .iter()
            .map(|role| Job { directory: self.place(role.0, &mut counts), bytes: 0, item: *role })
            .partition(|Job { item: (change, _), .. }| names.insert((change.topic.to_ascii_lowercase(), change.index)));
        self.take_roles(distinct, image);
        colliding.into_iter().for_each(|job| self.take_role(job.item, job.directory, image));
    }

    fn take_roles(self: &Arc<Self>, jobs: Vec<Job<Role<'_>>>, image: &MetadataImage) {
        let threads = self.recovery_threads.load(Ordering::Relaxed);
        work_queue::run(jobs, threads, |job| self.take_role(job.item, job.directory, image));
    }

    /// Returns the directory of a log that is open, or was found at startup.
    fn directory_of(&self, change: &LocalPartition) -> Option<usize> {
        match self.get(change.topic_id, change.index) {
            Some(replica) => Some(self.directories.index_of(replica.directory())),
            None => self.found.lock().get(&(change.topic.to_string(), change.index)).map(|known| known.directory),
        }
    }

    /// Measures the segments of an unclean log from the one that has its recovery point.
    fn unflushed(&self, change: &LocalPartition) -> Unflushed {
        let found = self.found.lock().get(&(change.topic.to_string(), change.index)).copied();
        let Some(known) = found.filter(|known| !known.clean) else { return Unflushed::default() };
        let dir = self.directories.path(known.directory).join(log_dir_name(&change.topic, change.index));
        let files = self.storage.read_dir(&dir).unwrap_or_default();
        let segments: Vec<(i64, u64)> =
            files.iter().filter_map(|file| Some((file.name.strip_suffix(".log")?.parse().ok()?, file.len))).collect();
        let first = segments.partition_point(|(base, _)| *base <= known.recovery_point).saturating_sub(1);
        Unflushed { segments: segments.len() - first, bytes: segments[first..].iter().map(|(_, len)| len).sum() }
    }

    fn take_role(self: &Arc<Self>, (change, leads): Role<'_>, directory: usize, image: &MetadataImage) {
        let ensured = self.ensure(change, directory, image);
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
        if let Err(error) = replica.lead(&leadership, image.inheritance(change.topic_id, change.index).as_ref()) {
            self.fail(&replica, &error);
            if let Some(error) = error.storage() {
                self.directory_failed(self.directories.index_of(replica.directory()), error);
            }
        }
    }

    /// Returns the replicas that `image` places here and whose logs were never opened.
    pub fn unopened(&self, image: &MetadataImage) -> LocalReplicaChanges {
        log_manager::unopened(&*self.failed.read(), self.node_id, image)
    }
}
