//! The logs of a node's directories as a whole (`LogManager`): what a start makes of what it finds, and in which order logs are checkpointed,
//! cut, put away and closed.
//!
//! Reading order: [`checkpoints`] (what a directory says of its logs), this file, [`found`] (what a start finds, and how a log is opened),
//! [`recreated`], [`failed`], [`truncation`], [`stop`].
//!
//! Owner: one task, one call at a time. Synchronous. The logs themselves have other owners, which truncate and close
//! many in parallel. A directory's error is returned with its index, and does not stop the others.
//!
//! Invariants
//! - A directory counts as closed cleanly only if none of its logs has been opened since a clean stop said so.
//! - A log that metadata does not place here any more is removed when a record says so, and otherwise kept as a stray.

pub mod checkpoints;
pub mod failed;
pub mod found;
pub mod recreated;
pub mod stop;
pub mod truncation;

#[cfg(test)]
mod tests;

pub use checkpoints::{Checkpoint, LogCheckpoints};
pub use failed::{FailedLog, unopened};
pub use found::{Found, FoundFuture, KnownLog, has_no_segment, open_or_replace, previous_broker_epoch};
pub use recreated::{RecreatedLogs, would_lead_unchecked};
pub use stop::Logs;
pub use truncation::Truncation;

use crate::log::StorageError;
use crate::log_dirs::Offsets;
use crate::log_dirs::names::{DirKind, log_dir_name, suffixed_dir_name};
use ottla_base::rng::Rng;
use ottla_base::storage::Storage;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

/// Something of log directories, by their indexes.
pub type ByDirectory<T> = BTreeMap<usize, T>;

/// The checkpoints and shutdown markers of all log directories.
#[derive(Debug)]
pub struct LogManager {
    dirs: Vec<LogCheckpoints>,
}

impl LogManager {
    /// Returns the checkpoints of a directory.
    pub fn of(&mut self, directory: usize) -> &mut LogCheckpoints {
        &mut self.dirs[directory]
    }

    /// Before logs are opened, see [`LogCheckpoints::enter`]. Returns the directories where none may be yet, and why.
    pub fn enter(&mut self, storage: &dyn Storage) -> ByDirectory<StorageError> {
        let entered = self.dirs.iter_mut().enumerate().map(|(directory, known)| (directory, known.enter(storage)));
        entered.filter_map(|(directory, entered)| Some((directory, entered.err()?))).collect()
    }

    /// Before a log is opened; after an error it must not be.
    pub fn prepare(
        &mut self,
        storage: &dyn Storage,
        known: &KnownLog,
        name: &(String, i32),
    ) -> Result<(), StorageError> {
        let checkpoints = self.of(known.directory);
        checkpoints.enter(storage)?;
        // A full disk, or a process without descriptors, may have kept an earlier one of its name in them.
        if known.is_new { checkpoints.forget(storage, &BTreeSet::from([name.clone()])) } else { Ok(()) }
    }

    /// Has these checkpoints say what holds now: `now` tells it of one, by directory, and what it leaves out stays as it is. In the order of
    /// [`Checkpoint::ALL`]; where one cannot be written, that directory's later ones are not either. Returns where and why.
    pub fn checkpoint(
        &mut self,
        storage: &dyn Storage,
        which: &[Checkpoint],
        mut now: impl FnMut(Checkpoint) -> ByDirectory<Offsets>,
    ) -> ByDirectory<StorageError> {
        // Logs change meanwhile, so read in reverse write order. A recovery point that retention raised after the start
        // offset was read would declare older segments synced, which a power cut may bring back.
        let mut said: Vec<_> = which.iter().rev().map(|checkpoint| (*checkpoint, now(*checkpoint))).collect();
        let mut failed = ByDirectory::new();
        while let Some((checkpoint, of_directories)) = said.pop() {
            for (directory, offsets) in of_directories {
                if !failed.contains_key(&directory)
                    && let Err(error) = self.of(directory).write(storage, checkpoint, offsets)
                {
                    failed.insert(directory, error);
                }
            }
        }
        failed
    }

    /// After logs have been renamed because they are not of use here any more, and before others of their names can be made. Their names are
    /// synced once for all of a directory: a power cut could bring them back. Returns where that, or forgetting them, failed.
    pub fn settle_gone(
        &mut self,
        storage: &dyn Storage,
        gone: &ByDirectory<BTreeSet<(String, i32)>>,
    ) -> ByDirectory<StorageError> {
        let mut failed = ByDirectory::new();
        for (directory, partitions) in gone {
            let known = self.of(*directory);
            let synced = storage.sync_dir(known.dir()).map_err(|error| StorageError::new(known.dir(), error));
            if let Err(error) = synced.and(known.forget(storage, partitions)) {
                failed.insert(*directory, error);
            }
        }
        failed
    }
}

/// Gives the directory of a log that is not open the name of a deleted one or of a stray, which is to be settled
/// ([`LogManager::settle_gone`]). Returns its path.
pub fn put_away(
    storage: &dyn Storage,
    dir: &Path,
    (topic, partition): (&str, i32),
    kind: DirKind,
    rng: &mut Rng,
) -> Result<PathBuf, StorageError> {
    let from = dir.join(log_dir_name(topic, partition));
    let to = dir.join(suffixed_dir_name(topic, partition, kind, rng));
    storage.rename(&from, &to).map_err(|error| StorageError::new(from, error))?;
    Ok(to)
}
