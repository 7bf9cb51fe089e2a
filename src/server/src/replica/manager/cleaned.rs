//! Keeps `cleaner-offset-checkpoint`, which says how far each log is compacted, as logs are cleaned, truncated and
//! moved.

use super::ReplicaManager;
use crate::replica::Replica;
use crate::replica::cleaner_state::Cleaned;
use ottla_storage::log::StorageError;
use ottla_storage::log::cleaner::AbortFlag;
use ottla_storage::log_dirs::checkpoints::{self, Offsets};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;

type CleanedOffsets = BTreeMap<(String, i32), Cleaned>;

impl ReplicaManager {
    /// Records that a log has been cleaned up to `offset`. `abort` is the flag of that cleaning.
    pub(in crate::replica) fn set_cleaned(&self, replica: &Replica, offset: i64, abort: Option<&AbortFlag>) {
        let directory = self.directories().index_of(replica.directory());
        self.update_cleaned_or_warn(directory, |offsets| {
            // The log may have been deleted, moved or truncated meanwhile. Then the offset says nothing about its records.
            let is_current = self.get(replica.topic_id, replica.index).is_some()
                && self.directories().index_of(replica.directory()) == directory
                && !abort.is_some_and(AbortFlag::is_set);
            if is_current {
                offsets.insert((replica.topic.to_string(), replica.index), Cleaned { directory, offset });
            }
            is_current
        });
    }

    /// Lowers the cleaned offsets of logs that are truncated (`maybeTruncateCheckpoint`). The records that replace the
    /// truncated ones are dirty. If they counted as clean, a tombstone among them could be removed while an older
    /// record of its key remains. After an error, a checkpoint may still have the old offset.
    pub(in crate::replica) fn lower_cleaned<'a>(
        &self,
        truncations: impl Iterator<Item = (&'a Replica, i64)>,
    ) -> Result<(), StorageError> {
        let mut by_directory = BTreeMap::<usize, Offsets>::new();
        for (replica, offset) in truncations {
            // Truncation removes the entire batch that contains the offset.
            let offset = offset.min(replica.view().log.log_end_offset);
            let directory = self.directories().index_of(replica.directory());
            by_directory.entry(directory).or_default().insert((replica.topic.to_string(), replica.index), offset);
        }
        // After an error the offsets of the other directories must still be lowered.
        let mut result = Ok(());
        for (directory, truncations) in by_directory {
            result = result.and(self.update_cleaned(directory, |offsets| {
                let mut is_lowered = false;
                for (name, offset) in truncations {
                    if let Some(known) = offsets.get_mut(&name).filter(|known| known.offset > offset) {
                        known.offset = offset;
                        is_lowered = true;
                    }
                }
                is_lowered
            }));
        }
        result
    }

    /// Removes the entries of deleted partitions. After an error, the directory's checkpoint may still list them.
    pub(super) fn forget_cleaned(
        &self,
        partitions: &BTreeSet<(String, i32)>,
        directory: usize,
    ) -> Result<(), StorageError> {
        self.update_cleaned(directory, |offsets| partitions.iter().filter_map(|name| offsets.remove(name)).count() > 0)
    }

    /// Adds the entries of logs that return to service.
    pub(super) fn restore_cleaned(&self, restored: Offsets, directory: usize) {
        self.update_cleaned_or_warn(directory, |offsets| {
            let has_changed = !restored.is_empty();
            offsets.extend(restored.into_iter().map(|(name, offset)| (name, Cleaned { directory, offset })));
            has_changed
        });
    }

    /// Moves a partition's entry to the checkpoint of another directory (`alterCheckpointDir`).
    pub(in crate::replica) fn move_cleaned(&self, name: &(String, i32), from: usize, to: usize) {
        let mut has_entry = false;
        self.update_cleaned_or_warn(to, |offsets| {
            if let Some(cleaned) = offsets.get_mut(name) {
                cleaned.directory = to;
                has_entry = true;
            }
            has_entry
        });
        self.update_cleaned_or_warn(from, |_| has_entry);
    }

    fn update_cleaned_or_warn(&self, directory: usize, change: impl FnOnce(&mut CleanedOffsets) -> bool) {
        if let Err(error) = self.update_cleaned(directory, change) {
            tracing::warn!(
                "Cannot write {}: {error}. Its offsets are out of date until the next write succeeds, so a restart may \
                 repeat some compaction. Check the disk's free space and health.",
                checkpoints::CLEANER_OFFSET
            );
            self.directory_failed(directory, &error);
        }
    }

    /// Applies `change`, and writes the directory's checkpoint if that returns true or the last write has failed.
    fn update_cleaned(
        &self,
        directory: usize,
        change: impl FnOnce(&mut CleanedOffsets) -> bool,
    ) -> Result<(), StorageError> {
        let mut is_unwritten = self.cleaner.unwritten[directory].lock();
        let mut offsets = self.cleaner.offsets.lock();
        *is_unwritten |= change(&mut offsets);
        if !*is_unwritten || self.directories().is_offline(directory) {
            return Ok(());
        }
        let here = offsets.iter().filter(|(_, cleaned)| cleaned.directory == directory);
        let here: Offsets = here.map(|(name, cleaned)| (name.clone(), cleaned.offset)).collect();
        drop(offsets);
        let dir = self.directories().path(directory);
        let written = checkpoints::write(&*self.storage, dir, checkpoints::CLEANER_OFFSET, &here);
        *is_unwritten = written.is_err();
        written.map_err(|error| StorageError::new(dir.join(checkpoints::CLEANER_OFFSET), error))
    }

    /// Aborts the running cleanings and prevents new ones.
    pub fn stop_cleaning(&self) {
        self.cleaner.stopping.store(true, Ordering::Release);
    }
}
