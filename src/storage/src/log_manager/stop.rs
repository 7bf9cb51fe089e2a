//! A clean shutdown: sync all logs, write the checkpoints, and last the marker that the next startup looks for.

use super::checkpoints::{Checkpoint, LogCheckpoints};
use super::{ByDirectory, KnownLog, LogManager};
use crate::log::{Log, StorageError};
use crate::log_dirs::{Offsets, checkpoints};
use ottla_base::clock::Now;
use ottla_disk::Storage;
use std::collections::BTreeSet;
use std::ops::DerefMut;

/// From this many logs on, the entire file system is synced first, which speeds up the sync of each log.
const MANY: usize = 100;

/// Access to the logs that are in service.
pub trait Logs {
    fn count(&self) -> usize;

    /// Returns the current values for a checkpoint; see [`LogManager::checkpoint`].
    fn offsets(&mut self, checkpoint: Checkpoint) -> ByDirectory<Offsets>;

    /// Runs `act` on each log, in parallel if that helps; no more is appended afterwards. Returns the directories where
    /// it failed.
    fn each(&mut self, act: &(dyn Fn(&mut Log, Now) -> Result<(), StorageError> + Sync)) -> BTreeSet<usize>;
}

impl<D: DerefMut<Target = LogCheckpoints>> LogManager<D> {
    /// Closes all logs. A directory is marked as clean if all of its logs and checkpoints were written, none of its
    /// `unserved` logs still needs recovery, and it is not among the `unclean` ones, which are out of service. Returns
    /// the write errors.
    pub fn stop(
        &mut self,
        storage: &dyn Storage,
        logs: &mut dyn Logs,
        mut unclean: BTreeSet<usize>,
        unserved: &[KnownLog],
        broker_epoch: i64,
    ) -> ByDirectory<StorageError> {
        if logs.count() >= MANY {
            // Errors are ignored here, since they recur below. Other files than those with unsynced records are closed
            // at once, because there may be more logs than descriptors.
            logs.each(&|log, _| {
                let _ = log.seal();
                log.release_synced();
                Ok(())
            });
            for known in self.dirs.values() {
                let _ = storage.sync_all(known.dir());
            }
        }
        unclean.extend(unserved.iter().filter(|known| !known.is_clean()).map(|known| known.directory));
        unclean.extend(logs.each(&|log, now| log.close_clean(now)));
        let mut failed =
            self.checkpoint(storage, &[Checkpoint::LogStart, Checkpoint::RecoveryPoint], |c| logs.offsets(c));
        failed.extend(self.checkpoint(storage, &[Checkpoint::HighWatermark], |c| logs.offsets(c)));
        for (&directory, known) in &self.dirs {
            if !unclean.contains(&directory)
                && !failed.contains_key(&directory)
                && let Err(error) = checkpoints::write_clean_shutdown(storage, known.dir(), broker_epoch)
            {
                failed.insert(directory, StorageError::new(known.dir().join(checkpoints::CLEAN_SHUTDOWN), error));
            }
        }
        failed
    }
}
