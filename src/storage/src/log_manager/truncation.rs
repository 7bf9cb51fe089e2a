//! Truncates many logs at once, because each truncation waits for the disk.
//!
//! A power cut could bring a truncated tail back amid later appends. Each log is synced before its first append; until
//! then, a marker in the directory makes the next process do so.

use super::checkpoints::{Checkpoint, LogCheckpoints};
use super::{ByDirectory, LogManager};
use crate::log::StorageError;
use crate::log_dirs::Offsets;
use ottla_disk::Storage;
use std::collections::BTreeSet;
use std::ops::DerefMut;

/// Permission to truncate logs. Hand it back once they are truncated and synced, or have failed. Until then no
/// checkpoint is written, since it would restore the old offsets.
#[derive(Debug)]
#[must_use = "the next startup syncs the whole directory"]
pub struct Truncation {
    truncations: ByDirectory<Offsets>,
}

impl<D: DerefMut<Target = LogCheckpoints>> LogManager<D> {
    /// Lowers the checkpoints of logs that are about to be truncated to these offsets, since the old values do not hold
    /// for the records that replace the tail. (Start offset and high watermark are higher only after an unclean
    /// election.) After an error, returned with its directory, nothing may be truncated.
    pub fn begin_truncation(
        &mut self,
        storage: &dyn Storage,
        truncations: ByDirectory<Offsets>,
    ) -> Result<Truncation, (usize, StorageError)> {
        for (directory, truncations) in &truncations {
            let known = self.of(*directory);
            let mut lowered = Checkpoint::ALL.iter().map(|checkpoint| known.lower(storage, *checkpoint, truncations));
            lowered.try_for_each(|lowered| lowered).map_err(|error| (*directory, error))?;
        }
        for directory in truncations.keys() {
            self.of(*directory).begin_truncation(storage).map_err(|error| (*directory, error))?;
        }
        Ok(Truncation { truncations })
    }

    /// Ends a truncation. `unsynced` are logs whose truncation failed or may be unsynced. Returns the directories whose
    /// marker could not be removed: their next startup has more to sync.
    pub fn end_truncation(
        &mut self,
        storage: &dyn Storage,
        truncation: Truncation,
        unsynced: &BTreeSet<(String, i32)>,
    ) -> ByDirectory<StorageError> {
        let mut failed = ByDirectory::new();
        for (directory, truncations) in truncation.truncations {
            let (left, done): (BTreeSet<_>, BTreeSet<_>) =
                truncations.into_keys().partition(|name| unsynced.contains(name));
            if let Err(error) = self.of(directory).end_truncation(storage, left, &done) {
                failed.insert(directory, error);
            }
        }
        failed
    }
}
