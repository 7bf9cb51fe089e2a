//! Writes the checkpoints of log directories: while the node runs, before logs are truncated, and at a clean stop.
//!
//! `ottla_storage::log_manager` decides the order; this file has the locks, and the threads that truncate and close many
//! logs in parallel. Runs on the blocking pool, and on the thread that stops the node.

use super::ReplicaManager;
use crate::replica::Replica;
use ottla_base::clock::Now;
use ottla_base::sync::Mutex;
use ottla_replication::partition::FetchPosition;
use ottla_storage::log::{Impact, Log, StorageError};
use ottla_storage::log_dirs::checkpoints::Offsets;
use ottla_storage::log_manager::{ByDirectory, Checkpoint, KnownLog, Logs};
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

/// Threads that close or truncate logs at once.
const THREADS_MAX: usize = 16;

impl ReplicaManager {
    /// Writes `replication-offset-checkpoint` where it changed.
    pub fn checkpoint_high_watermarks(&self) {
        self.checkpoint(&[Checkpoint::HighWatermark]);
    }

    /// Makes the replicas of a directory persist that they are in the ISR while another replica is not.
    pub fn note_isr_membership(&self, directory: usize) {
        let is_in_service = |replica: &&Arc<Replica>| !self.directories.is_out_of_service(replica);
        self.all_in(directory).iter().filter(is_in_service).for_each(|replica| replica.note_isr_membership());
    }

    /// Writes `recovery-point-offset-checkpoint` where it changed, after `log-start-offset-checkpoint`.
    #[cfg(test)]
    pub(crate) fn checkpoint_recovery_points(&self) {
        self.checkpoint(&[Checkpoint::LogStart, Checkpoint::RecoveryPoint]);
    }

    /// Writes `log-start-offset-checkpoint` where it changed.
    pub(crate) fn checkpoint_log_starts(&self) {
        self.checkpoint(&[Checkpoint::LogStart]);
    }

    fn checkpoint(&self, which: &[Checkpoint]) {
        self.directories.indexes().for_each(|directory| self.checkpoint_in(directory, which));
    }

    /// Writes the checkpoints `which` of one directory if they have changed. They are in the order of [`Checkpoint::ALL`].
    pub fn checkpoint_in(&self, directory: usize, which: &[Checkpoint]) {
        let offsets = |checkpoint| self.offsets(checkpoint, directory..directory + 1);
        let failed = self.logs([directory]).checkpoint(&*self.storage, which, offsets);
        failed.iter().for_each(|(directory, error)| self.checkpoint_failed(*directory, error));
    }

    /// Makes sure that the checkpointed recovery point of `replica` has reached `offset`. False if it has not.
    pub(in crate::replica) fn checkpoint_recovery_point_of(&self, replica: &Replica, offset: i64) -> bool {
        let directory = self.directories.index_of(replica.directory());
        let is_written = || {
            let written =
                self.logs([directory]).of(directory).get(&*self.storage, Checkpoint::RecoveryPoint, &name_of(replica));
            matches!(written, Ok(Some(written)) if written >= offset)
        };
        if !is_written() {
            self.checkpoint_in(directory, &[Checkpoint::LogStart, Checkpoint::RecoveryPoint]);
        }
        is_written()
    }

    /// Truncates the logs of followers, in parallel because each waits for the disk. False if nothing may be truncated
    /// yet.
    pub fn truncate(self: &Arc<Self>, truncations: &[(Arc<Replica>, FetchPosition, i64)]) -> bool {
        let lower_cleaned =
            || {
                let lowered = self.lower_cleaned(truncations.iter().map(|(replica, _, offset)| (&**replica, *offset)));
                lowered.inspect_err(|error| tracing::warn!(
                    "Cannot update the cleaner's checkpoint for a truncation: {error}. Followers cannot truncate their \
                     logs until a retry succeeds, and the file may overstate what is compacted. Check the disk's free \
                     space and health."
                ))
            };
        let directories = || -> BTreeSet<usize> {
            truncations.iter().map(|(replica, ..)| self.directories.index_of(replica.directory())).collect()
        };
        let locked = directories();
        // The lock is held until the logs are truncated, so that no checkpoint brings back the offsets that were
        // lowered.
        let logs = &mut self.logs(locked.iter().copied());
        // A replica may have moved before its directory was locked.
        if directories() != locked || lower_cleaned().is_err() {
            return false;
        }
        let mut offsets = ByDirectory::<Offsets>::new();
        for (replica, _, offset) in truncations {
            let directory = self.directories.index_of(replica.directory());
            offsets.entry(directory).or_default().insert(name_of(replica), *offset);
        }
        if offsets.keys().any(|directory| self.directories.is_offline(*directory)) {
            // The replicas of an offline directory are about to leave service.
            return false;
        }
        let truncation = match logs.begin_truncation(&*self.storage, offsets) {
            Ok(truncation) => truncation,
            Err((directory, error)) => {
                self.checkpoint_failed(directory, &error);
                return false;
            }
        };
        let unsynced = Mutex::new(BTreeSet::new());
        in_parallel(truncations, |(replica, asked, offset)| {
            let is_committed = *offset < replica.view().log.high_watermark;
            self.metrics().truncations_set_aside.mark(is_committed.into());
            if let Err(error) = replica.truncate(asked, *offset) {
                tracing::error!(
                    "Cannot truncate {}-{} to offset {offset}: {error}. The replica cannot follow its leader until it \
                     is truncated. Check the disk, and restart the node if the replica goes offline.",
                    replica.topic,
                    replica.index
                );
                unsynced.lock().insert(name_of(replica));
            }
        });
        // A compaction may have ended before its log was truncated, and a truncation may go back to the start of a
        // batch.
        let _ = lower_cleaned();
        let mut unsynced = unsynced.into_inner();
        // Sync the logs one at a time, because the first sync also writes the changes that they share.
        for (replica, ..) in truncations {
            if let Err(error) = replica.with_partition(|partition, _| partition.log_mut().sync_truncation()) {
                tracing::error!(
                    "Cannot sync the truncation of {}-{} to disk: {error}. The replica goes offline, unless the node \
                     only ran out of file descriptors or memory. Check the disk, and then restart the node.",
                    replica.topic,
                    replica.index
                );
                self.report(replica, &error);
                unsynced.insert(name_of(replica));
            }
        }
        for error in logs.end_truncation(&*self.storage, truncation, &unsynced).values() {
            tracing::warn!(
                "Cannot remove the marker file of a finished truncation: {error}. No records are affected, but the \
                 next startup may take longer. Check the disk and its permissions."
            );
        }
        true
    }

    /// Returns the offsets that `checkpoint` should have now, for each of `directories` that is in service.
    fn offsets(&self, checkpoint: Checkpoint, directories: Range<usize>) -> ByDirectory<Offsets> {
        let in_service = directories.clone().filter(|directory| !self.directories.is_offline(*directory));
        let mut out: ByDirectory<Offsets> = in_service.map(|directory| (directory, Offsets::new())).collect();
        let mut say = |directory: usize, name: (String, i32), value: i64| {
            if let Some(offsets) = out.get_mut(&directory) {
                offsets.insert(name, value);
            }
        };
        // Logs that are not open keep their entries.
        for (name, known) in self.found.lock().iter() {
            say(known.directory, name.clone(), known.says(checkpoint));
        }
        for (name, known) in self.unsettled.lock().iter() {
            say(known.directory, name.clone(), known.says(checkpoint));
        }
        for ((_, index), failed) in self.failed.read().iter() {
            say(failed.known.directory, (failed.topic.to_string(), *index), failed.known.says(checkpoint));
        }
        for replica in directories.flat_map(|directory| self.all_in(directory)) {
            // The published view can be read without locking the partition.
            let value = match checkpoint {
                Checkpoint::LogStart => replica.view().log.log_start_offset,
                Checkpoint::HighWatermark => replica.view().log.high_watermark,
                Checkpoint::RecoveryPoint => replica.with_partition(|partition, _| checkpoint.of(partition.log())),
            };
            say(self.directories.index_of(replica.directory()), name_of(&replica), value);
        }
        out
    }

    fn checkpoint_failed(&self, directory: usize, error: &StorageError) {
        tracing::warn!(
            "Cannot write a checkpoint file: {error}. This is retried unless the log directory goes offline. Check the \
             disk's free space and health, and the limit of open files."
        );
        if error.impact() == Impact::None {
            // Marking a change makes the periodic work try the checkpoint again.
            self.effects.changes.mark();
        }
        self.directory_failed(directory, error);
    }

    /// Stops cleanly: syncs and closes all logs, then writes the checkpoints and the markers of a clean stop.
    pub fn shut_down(&self, broker_epoch: i64) {
        self.stop_cleaning();
        let mut unclean: BTreeSet<usize> = self.stop_moving().into_iter().collect();
        unclean.extend((0..self.directories.all().len()).filter(|directory| self.directories.is_offline(*directory)));
        let mut unserved: Vec<KnownLog> = self.failed.read().values().map(|failed| failed.known).collect();
        unserved.extend(self.found.lock().values());
        // The next startup would reject copies in directories that were closed together.
        unclean.extend(self.unsettled.lock().iter().map(|(_, known)| known.directory));
        let mut closing = Closing { manager: self, replicas: self.all() };
        let failed =
            self.logs(self.directories.indexes()).stop(&*self.storage, &mut closing, unclean, &unserved, broker_epoch);
        for error in failed.values() {
            tracing::error!(
                "Cannot close a log directory cleanly: {error}. The next startup recovers its logs as after a crash, \
                 which takes longer. Check the disk before you restart the node."
            );
        }
    }

    /// Stops a node whose directories are about to be removed. It closes the logs without sealing them, so
    /// whatever survives is recovered as after a crash.
    pub fn abandon(&self) {
        self.stop_cleaning();
        self.stop_moving();
        for replica in self.all() {
            replica.retire(|partition, _| partition.log_mut().detach_segments());
        }
    }
}

/// The replicas of a node that stops.
struct Closing<'a> {
    manager: &'a ReplicaManager,
    replicas: Vec<Arc<Replica>>,
}

impl Logs for Closing<'_> {
    fn count(&self) -> usize {
        self.replicas.len()
    }

    fn offsets(&mut self, checkpoint: Checkpoint) -> ByDirectory<Offsets> {
        self.manager.offsets(checkpoint, self.manager.directories.indexes())
    }

    fn each(&mut self, act: &(dyn Fn(&mut Log, Now) -> Result<(), StorageError> + Sync)) -> BTreeSet<usize> {
        let failed = Mutex::new(BTreeSet::new());
        in_parallel(&self.replicas, |replica| {
            if let Err(error) = replica.retire(|partition, now| act(partition.log_mut(), now)) {
                tracing::error!(
                    "Cannot close the log of {}-{} cleanly: {error}. The next startup may have to recover its log \
                     directory as after a crash. Check the disk before you restart the node.",
                    replica.topic,
                    replica.index
                );
                failed.lock().insert(self.manager.directories.index_of(replica.directory()));
            }
        });
        failed.into_inner()
    }
}

/// Runs `act` on all items, on up to [`THREADS_MAX`] threads. A disk serves several syncs at once.
fn in_parallel<T: Sync>(all: &[T], act: impl Fn(&T) + Sync) {
    std::thread::scope(|scope| {
        for share in all.chunks(all.len().div_ceil(THREADS_MAX).max(1)) {
            let act = &act;
            scope.spawn(move || share.iter().for_each(act));
        }
    });
}

fn name_of(replica: &Replica) -> (String, i32) {
    (replica.topic.to_string(), replica.index)
}
