//! Keeps `cleaner-offset-checkpoint`, which says how far each log is compacted, as logs are cleaned, cut and moved.

use super::ReplicaManager;
use crate::replica::Replica;
use ottla_storage::log::StorageError;
use ottla_storage::log::cleaner::AbortFlag;
use ottla_storage::log_dirs::checkpoints::{self, Offsets};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;

impl ReplicaManager {
    /// A log has been cleaned up to `offset`, by a cleaning that `abort` belongs to.
    pub(in crate::replica) fn set_cleaned(&self, replica: &Replica, offset: i64, abort: Option<&AbortFlag>) {
        let mut offsets = self.cleaner.offsets.lock();
        // It may have been deleted meanwhile, and a topic of its name made anew. Or cut, and the offset says nothing of what came then.
        if self.get(replica.topic_id, replica.index).is_none() || abort.is_some_and(AbortFlag::is_set) {
            return;
        }
        offsets.insert((replica.topic.to_string(), replica.index), offset);
        self.write_cleaner_checkpoint(&offsets, self.directories().index_of(replica.directory()));
    }

    /// Logs are cut at these offsets, and what comes in place of the part that goes is dirty (`maybeTruncateCheckpoint`): taken for clean,
    /// a tombstone in it would go one day and leave an older record of its key. After an error a checkpoint may still say so.
    pub(in crate::replica) fn lower_cleaned<'a>(
        &self,
        cuts: impl Iterator<Item = (&'a Replica, i64)>,
    ) -> Result<(), StorageError> {
        let mut offsets = self.cleaner.offsets.lock();
        let mut lowered = self.cleaner.unwritten.lock().clone();
        for (replica, offset) in cuts {
            // A batch that holds the offset goes as a whole.
            let offset = offset.min(replica.view().log.log_end_offset);
            if let Some(known) = offsets.get_mut(&(replica.topic.to_string(), replica.index))
                && *known > offset
            {
                *known = offset;
                lowered.insert(self.directories().index_of(replica.directory()));
            }
        }
        lowered.into_iter().try_for_each(|directory| self.write_cleaned(&offsets, directory))
    }

    /// Partitions are gone. After an error the directory's checkpoint may still name them.
    pub(super) fn forget_cleaned(
        &self,
        partitions: &BTreeSet<(String, i32)>,
        directory: usize,
    ) -> Result<(), StorageError> {
        let mut offsets = self.cleaner.offsets.lock();
        let known = offsets.len();
        offsets.retain(|partition, _| !partitions.contains(partition));
        let is_written = !self.cleaner.unwritten.lock().contains(&directory);
        if offsets.len() == known && is_written { Ok(()) } else { self.write_cleaned(&offsets, directory) }
    }

    /// A partition's log lies in another directory (`alterCheckpointDir`).
    pub(in crate::replica) fn move_cleaned(&self, from: usize, to: usize) {
        let offsets = self.cleaner.offsets.lock();
        self.write_cleaner_checkpoint(&offsets, to);
        self.write_cleaner_checkpoint(&offsets, from);
    }

    fn write_cleaner_checkpoint(&self, offsets: &BTreeMap<(String, i32), i64>, directory: usize) {
        if let Err(error) = self.write_cleaned(offsets, directory) {
            tracing::warn!(
                "Cannot write {}: {error}. Its offsets are out of date until the next write succeeds, so a restart may \
                 repeat some compaction. Check the disk's free space and health.",
                checkpoints::CLEANER_OFFSET
            );
            self.directory_failed(directory, &error);
        }
    }

    fn write_cleaned(&self, offsets: &BTreeMap<(String, i32), i64>, directory: usize) -> Result<(), StorageError> {
        if self.directories().is_offline(directory) {
            return Ok(());
        }
        let here = self.names_in(directory);
        let of_directory: Offsets = offsets
            .iter()
            .filter(|(name, _)| here.contains(*name))
            .map(|(name, offset)| (name.clone(), *offset))
            .collect();
        let dir = self.directories().path(directory);
        let written = checkpoints::write(&*self.storage, dir, checkpoints::CLEANER_OFFSET, &of_directory);
        let mut unwritten = self.cleaner.unwritten.lock();
        match written {
            Ok(()) => unwritten.remove(&directory),
            Err(_) => unwritten.insert(directory),
        };
        written.map_err(|error| StorageError::new(dir.join(checkpoints::CLEANER_OFFSET), error))
    }

    /// Cleanings that are under way end soon; there are no more.
    pub fn stop_cleaning(&self) {
        self.cleaner.stopping.store(true, Ordering::Release);
    }
}
