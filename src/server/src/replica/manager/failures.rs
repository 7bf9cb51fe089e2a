//! Handles failed and full disks: replicas and log directories go offline, and are tried again if the cause is
//! transient.
//!
//! Errors are reported from any thread. Replicas go offline on the blocking pool, so the caller does not wait.

use super::ReplicaManager;
use crate::errors;
use crate::replica::directories::Outcome;
use crate::replica::replica::Replica;
use ottla_base::errors::KafkaError;
use ottla_base::ids::{DIRECTORY_LOST, Uuid};
use ottla_storage::log::{Impact, ReadError, StorageError};
use ottla_storage::log_dirs::state::probe_writable;
use ottla_storage::log_manager::FailedLog;
use std::sync::Arc;

impl ReplicaManager {
    /// Reports a disk error of the log of `replica`. Returns immediately. Replicas go offline in the background.
    pub(crate) fn report(self: &Arc<Self>, replica: &Arc<Replica>, error: &StorageError) {
        let directory = self.directories.index_of(replica.directory());
        match self.directories.report(directory, error) {
            Outcome::AsBefore | Outcome::BecameFull => {}
            Outcome::ReplicaFailed => {
                let replica = Arc::clone(replica);
                let text = error.to_string();
                self.effects.later(move |manager| {
                    manager.fail(&replica, &text);
                    manager.probe_writable(directory);
                });
            }
            Outcome::WentOffline => self.effects.later(move |manager| manager.stop_serving(directory)),
        }
    }

    /// Reports a failed read, and returns the error for a consumer.
    ///
    /// A read may fail only because retention or compaction has just removed its files. So it counts only if the disk
    /// itself has failed, or if a second read finds the corruption again. Then its offsets are lost, and the replica
    /// stays in service. A consumer gets a retriable error if another replica can serve them.
    pub(crate) fn report_read(self: &Arc<Self>, replica: &Arc<Replica>, error: &ReadError) -> KafkaError {
        match error {
            ReadError::Storage(error) if error.impact() == Impact::Directory => self.report(replica, error),
            ReadError::Storage(error) if error.impact() == Impact::Log => {
                self.examine(replica, error.duplicate().into())
            }
            ReadError::Corrupt { path, position, reason } => {
                let path = path.clone();
                let position = *position;
                let reason = reason.clone();
                self.examine(replica, ReadError::Corrupt { path, position, reason });
            }
            ReadError::Lost { dir, offsets } if replica.view().log.has_findings() => {
                self.examine(replica, ReadError::Lost { dir: dir.clone(), offsets: offsets.clone() });
            }
            ReadError::OutOfRange { .. } | ReadError::Remote(_) | ReadError::Storage(_) | ReadError::Lost { .. } => {}
        }
        match errors::read(error) {
            KafkaError::CorruptMessage if !is_only_one_in_sync(replica) => KafkaError::KafkaStorageError,
            error => error,
        }
    }

    /// Reports a failed read of a file in a log directory that its replica has moved out of.
    pub(crate) fn report_read_elsewhere(self: &Arc<Self>, directory: Uuid, source: std::io::Error) {
        let directory = self.directories.index_of(directory);
        let error = StorageError::new(self.directories.path(directory).to_path_buf(), source);
        if error.impact() == Impact::Directory {
            self.directory_failed(directory, &error);
        }
    }

    /// Reports a disk error of a file that belongs to no open log.
    pub fn directory_failed(&self, directory: usize, error: &StorageError) {
        match self.directories.report(directory, error) {
            Outcome::AsBefore | Outcome::BecameFull => {}
            Outcome::ReplicaFailed => self.effects.later(move |manager| manager.probe_writable(directory)),
            Outcome::WentOffline => self.effects.later(move |manager| manager.stop_serving(directory)),
        }
    }

    /// Finds out whether the error of one log was the first sign of a fault of its directory, and if so takes the
    /// directory offline. This call blocks.
    pub(super) fn probe_writable(&self, directory: usize) {
        if !self.directories.is_offline(directory)
            && let Err(error) = probe_writable(&*self.storage, self.directories.path(directory))
        {
            self.directory_failed(directory, &error);
        }
    }

    /// Takes all replicas of a failed log directory offline.
    fn stop_serving(&self, directory: usize) {
        for replica in self.all() {
            if self.directories.index_of(replica.directory()) == directory {
                self.fail(&replica, &"its log directory has failed");
            }
        }
    }

    /// Takes a replica out of service until the process ends: its disk cannot be trusted.
    ///
    /// Heartbeats report entire directories only. So if the directory stays in service, the replica is assigned to the
    /// lost directory. The controller then elects another leader or none, and the metadata shows the replica as offline.
    pub fn fail(&self, replica: &Replica, error: &dyn std::fmt::Display) {
        tracing::error!(
            "The replica of {}-{} is now offline: {error}. Another in-sync replica takes over if there is one. Fix the \
             cause, and restart the node.",
            replica.topic,
            replica.index
        );
        let topic = Arc::clone(&replica.topic);
        let directory = self.directories.index_of(replica.directory());
        let failed = replica.with_partition(|partition, _| FailedLog::open(topic, partition.log(), directory, false));
        replica.fail();
        let key = (replica.topic_id, replica.index);
        let mut replicas = self.replicas.write();
        // The replica may have been deleted meanwhile, and another made in its place.
        if replicas.get(&key).is_some_and(|known| std::ptr::eq(&**known, replica)) {
            replicas.remove(&key);
            let has_transient_failure = failed.is_shortage;
            // This comes before a retry can find the log, and assign it to its real directory again.
            if !self.directories.is_offline(directory) {
                self.queue_assignment(key, DIRECTORY_LOST);
            }
            self.failed.write().insert(key, failed);
            if has_transient_failure {
                self.transient_failure.notify_one();
            }
        }
        drop(replicas);
        // Its leader would take the next fetch for a sign that the replica is in sync.
        self.effects.moved_followers.add(key, ());
        // This comes last, because a running flush skips detached segments, and its result must no longer count.
        replica.with_partition(|partition, _| partition.log_mut().detach_segments());
    }

    /// Waits for a transient failure: a full directory, or a log that could not be opened or renamed for now.
    pub async fn wait_for_transient_failure(&self) {
        let mut changes = self.directories.subscribe();
        while !self.directories.any_full() && !self.has_transient_failure() && self.leftovers.lock().is_empty() {
            tokio::select! {
                // The sender lives as long as the manager.
                _ = changes.changed() => {}
                () = self.transient_failure.notified() => {}
            }
        }
    }

    /// Whether some log has failed because the process lacked memory or file descriptors.
    fn has_transient_failure(&self) -> bool {
        self.failed.read().values().any(|failed| failed.is_shortage)
    }

    /// Retries failed renames, and checks whether full directories have free space again. True if logs that could not
    /// be opened should be retried.
    pub fn probe_directories(&self) -> bool {
        self.retry_leftovers();
        let has_space = self.directories.probe(&*self.storage);
        if has_space {
            // Retry the writes that failed.
            self.effects.changes.mark();
        }
        if has_space { !self.failed.read().is_empty() } else { self.has_transient_failure() }
    }
}

/// Whether this replica leads, and no other one is in sync.
fn is_only_one_in_sync(replica: &Replica) -> bool {
    replica.with_partition(|partition, _| partition.isr().len()) == 1
}
