//! Periodic work on all logs: retention and the expiry of producers.
//!
//! `boot/housekeeping.rs` schedules this work, and runs it on the blocking pool.

use super::ReplicaManager;
use crate::replica::replica::Replica;
use ottla_storage::log::LogError;
use std::sync::Arc;

impl ReplicaManager {
    /// Applies retention to every replica.
    pub fn enforce_retention(self: &Arc<Self>) {
        self.directories.indexes().for_each(|directory| self.check_retention(directory));
    }

    /// Applies retention to the replicas in one directory.
    pub fn check_retention(self: &Arc<Self>, directory: usize) {
        let mut idle = Vec::new();
        for replica in self.all_in(directory) {
            if replica.with_partition(|partition, _| partition.log().needs_idle_flush()) {
                idle.push((replica.topic_id, replica.index));
            }
            self.enforce_retention_of(&replica);
            replica.prune_watchers();
        }
        if let Some(dir) = self.directories.all().get(directory) {
            self.effects.flush_idle(dir.id, idle);
        }
    }

    /// Applies retention in a directory that is low on space. This also deletes the records that a repair has fetched,
    /// and the active segment if the log start offset equals the log end offset.
    pub fn enforce_retention_in(self: &Arc<Self>, directory: usize) {
        for replica in &self.all_in(directory) {
            self.enforce_retention_of(replica);
            let is_waiting = self.directories.is_short_of_space_for(replica);
            let deleted = replica.with_partition(|partition, now| {
                if is_waiting {
                    partition.discard_patch();
                }
                partition.log_mut().delete_if_all_below_start(now)
            });
            if let Some(error) = deleted.as_ref().err().and_then(LogError::storage) {
                self.report(replica, error);
            }
        }
    }

    /// Rolls the segments for which `segment.ms` has passed, although nothing is appended.
    pub fn roll_old_segments(self: &Arc<Self>) {
        for replica in self.all() {
            if let Err(error) = replica.with_partition(|partition, now| partition.log_mut().roll_if_old(now)) {
                self.report(&replica, &error);
            }
        }
    }

    /// Applies retention to one replica.
    pub(in crate::replica) fn enforce_retention_of(self: &Arc<Self>, replica: &Arc<Replica>) {
        let (view, settings) = (replica.view(), replica.settings());
        if view.is_leader && settings.delete && settings.tiering.is_none() {
            view.log.confirm_expired(settings.retention_ms, self.clock.now().wall_ms);
        }
        let deleted = replica.with_partition(|partition, now| {
            partition.delete_old_segments(now)?;
            partition.expire_committed(now)
        });
        if let Err(error) = deleted {
            tracing::error!(
                "Cannot apply retention to {}-{}: {error}. Expired segments stay on disk. This is retried at the next \
                 retention check, unless the replica goes offline; check the disk.",
                replica.topic,
                replica.index
            );
            if let Some(error) = error.storage() {
                self.report(replica, error);
            }
        }
    }

    /// Forgets idempotent producers that have been silent for `producer.id.expiration.ms`.
    pub fn remove_expired_producers(&self) {
        for replica in self.all() {
            replica.with_partition(|partition, now| partition.log_mut().remove_expired_producers(now));
        }
    }
}
