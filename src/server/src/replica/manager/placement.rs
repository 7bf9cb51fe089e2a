//! Chooses the log directory of a new log, and keeps what the controller must be told of directories (KIP-858, Kafka's
//! `AssignmentsManager`). `boot/assignments.rs` sends it.

use super::{Key, ReplicaManager};
use ottla_base::ids::Uuid;
use ottla_metadata::changes::LocalPartition;
use ottla_storage::log::StorageError;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;

impl ReplicaManager {
    /// Chooses the directory for a new log: the one that AlterReplicaLogDirs asked for, else the one that the
    /// controller has assigned, else the one with the fewest replicas (`LogManager.nextLogDirs`). The new log is added
    /// to `counts`. A log that has failed stays where it is.
    pub(super) fn place(&self, change: &LocalPartition, counts: &mut [usize]) -> usize {
        let failed = self.failed.read().get(&(change.topic_id, change.index)).map(|failed| failed.known.directory);
        if let Some(directory) = failed.or_else(|| self.offline_directory_of(change)) {
            return directory;
        }
        let found = self.moves.take_preferred(&change.topic, change.index).or_else(|| self.assigned_dir(change));
        let found = found.filter(|index| !self.directories.is_offline(*index));
        let directory = found.unwrap_or_else(|| self.directories.choose(counts));
        counts[directory] += 1;
        directory
    }

    /// The directory where the controller believes a replica to be.
    pub(super) fn assigned_dir(&self, change: &LocalPartition) -> Option<usize> {
        let assigned = change.partition.directory(self.node_id)?;
        self.directories.all().iter().position(|dir| dir.id == assigned)
    }

    /// Returns the number of replicas in each directory.
    pub(super) fn replica_counts(&self) -> Vec<usize> {
        let replicas = self.replicas.read();
        self.directories.all().iter().map(|dir| replicas.count_in(dir.id)).collect()
    }

    /// Returns the offline directory that has, or may have, the log of a partition.
    pub(super) fn offline_directory_of(&self, change: &LocalPartition) -> Option<usize> {
        let assigned = change.partition.directory(self.node_id);
        self.directories.out_of_reach(assigned, !self.has_applied_first_image.load(Ordering::Relaxed))
    }

    /// Queues the assignment of a replica to `directory`, if the controller believes it to be elsewhere.
    pub(super) fn assign(&self, change: &LocalPartition, directory: Uuid) {
        if change.partition.directory(self.node_id) != Some(directory) {
            self.queue_assignment((change.topic_id, change.index), directory);
        }
    }

    /// Queues the assignment of a replica to `directory` for the controller.
    pub fn queue_assignment(&self, key: Key, directory: Uuid) {
        self.assignments.add(key, directory);
    }

    /// Takes the assignments that the controller is to be told of. Waits until there is one.
    pub async fn take_assignments(&self) -> BTreeMap<Key, Uuid> {
        self.assignments.take().await
    }

    /// Queues assignments again that could not be sent. Newer ones for the same replicas stay.
    pub fn requeue_assignments(&self, unreported: BTreeMap<Key, Uuid>) {
        unreported.into_iter().for_each(|(key, directory)| self.assignments.add_again(key, directory));
    }

    /// Notes that the controller has accepted these assignments, and does not elect the logs in `passed_over`.
    pub fn assignments_reported(&self, reported: &BTreeMap<Key, Uuid>, passed_over: BTreeMap<Key, String>) {
        let mut recreated = self.recreated.lock();
        recreated.assignments_reported(reported.keys());
        recreated.passed_over(passed_over);
    }

    /// Replicas whose logs were missing at startup and have been recreated empty. Until the controller is told, it
    /// believes that they still have their records.
    pub fn recreated_logs(&self) -> BTreeSet<Key> {
        self.recreated.lock().unreported().clone()
    }

    /// Whether the controller knows of every log that was recreated or could not be opened at startup.
    pub fn are_losses_reported(&self) -> bool {
        self.recreated.lock().is_all_reported()
    }

    /// Records on disk that these logs are recreated. Must be called before they are created.
    pub(super) fn note_recreated(
        &self,
        partitions: impl IntoIterator<Item = (String, i32)>,
    ) -> Result<(), StorageError> {
        self.recreated.lock().add(&*self.storage, partitions)
    }

    /// Notes that the controller knows that these logs were recreated.
    pub fn recreated_logs_reported(&self, reported: &BTreeSet<Key>) -> Result<(), StorageError> {
        let mut recreated = self.recreated.lock();
        recreated.reported(&*self.storage, reported, &*self.failed.read())
    }
}
