//! Logs are cut: many at once, because each waits for the disk.
//!
//! What a log had behind the cut may come back in a power cut, amid what was appended since, and look right. Each log is synced before its first
//! append; for the time between, the directory notes that the next process has to do so.

use super::checkpoints::Checkpoint;
use super::{ByDirectory, LogManager};
use crate::log::StorageError;
use crate::log_dirs::Offsets;
use ottla_base::storage::Storage;
use std::collections::BTreeSet;

/// Permission to truncate logs. Hand it back once they are truncated and synced, or have failed. Until then no
/// checkpoint is written, since it would restore the old offsets.
#[derive(Debug)]
#[must_use = "the next start syncs the whole directory"]
pub struct Truncation {
    cuts: ByDirectory<Offsets>,
}

impl LogManager {
    /// Before logs are cut at these offsets: lowers what the checkpoints say of them, which does not hold for what comes in place of the part
    /// that goes. (Start and high watermark lie above the offset after an unclean election only.) After an error, told with its directory, nothing
    /// may be cut.
    pub fn begin_truncation(
        &mut self,
        storage: &dyn Storage,
        cuts: ByDirectory<Offsets>,
    ) -> Result<Truncation, (usize, StorageError)> {
        for (directory, cuts) in &cuts {
            let known = self.of(*directory);
            let mut lowered = Checkpoint::ALL.iter().map(|checkpoint| known.lower(storage, *checkpoint, cuts));
            lowered.try_for_each(|lowered| lowered).map_err(|error| (*directory, error))?;
        }
        for directory in cuts.keys() {
            self.of(*directory).begin_truncation(storage).map_err(|error| (*directory, error))?;
        }
        Ok(Truncation { cuts })
    }

    /// Ends a truncation. `unsynced` are logs whose truncation failed or may be unsynced. Returns the directories whose
    /// marker could not be removed: their next start has more to sync.
    pub fn end_truncation(
        &mut self,
        storage: &dyn Storage,
        truncation: Truncation,
        unsynced: &BTreeSet<(String, i32)>,
    ) -> ByDirectory<StorageError> {
        let mut failed = ByDirectory::new();
        for (directory, cuts) in truncation.cuts {
            let (left, done): (BTreeSet<_>, BTreeSet<_>) = cuts.into_keys().partition(|name| unsynced.contains(name));
            if let Err(error) = self.of(directory).end_truncation(storage, left, &done) {
                failed.insert(directory, error);
            }
        }
        failed
    }
}
