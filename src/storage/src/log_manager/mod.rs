//! All logs of a node (`LogManager`): what happens at startup, and in which order logs are checkpointed, truncated,
//! deleted and closed.
//!
//! Reading order: [`checkpoints`] (a directory's offset checkpoints), this file, [`found`] (the logs found at startup,
//! and how a log is opened), [`duplicates`], [`recreated`], `removed`, [`kept`], [`strays`], [`failed`],
//! [`truncation`], [`stop`].
//!
//! Owner: one task, one call at a time. Synchronous. The logs themselves have other owners, which truncate and close
//! many in parallel. A directory's error is returned with its index, and does not stop the others.
//!
//! Invariants
//! - A directory counts as closed cleanly only if none of its logs has been opened since a clean shutdown wrote the
//!   marker.
//! - A log that metadata does not place here any more is removed when a record says so, and otherwise kept as a stray.

pub mod checkpoints;
pub mod duplicates;
pub mod failed;
pub(crate) mod found;
pub mod kept;
pub mod recreated;
pub mod removed;
pub(crate) mod stop;
pub mod strays;
pub(crate) mod truncation;

#[cfg(test)]
mod tests;

pub use checkpoints::{Checkpoint, LogCheckpoints};
pub use failed::{FailedLog, unopened};
pub use found::{Found, FoundFuture, KnownLog, open_or_replace, previous_broker_epoch};
pub use recreated::{RecreatedLogs, would_lead_unchecked};
pub use stop::Logs;
pub use strays::Strays;
pub use truncation::Truncation;

use crate::log::StorageError;
use crate::log_dirs::Offsets;
use crate::log_dirs::names::{DirKind, log_dir_name, suffixed_dir_name};
use ottla_base::rng::Rng;
use ottla_disk::Storage;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::DerefMut;
use std::path::{Path, PathBuf};

/// Values by the index of a log directory.
pub type ByDirectory<T> = BTreeMap<usize, T>;

/// The checkpoints and shutdown markers of log directories. `D` owns those of one directory, or is the guard of their
/// lock: a node locks only the directories that an operation needs, so that a slow disk does not delay the others.
#[derive(Debug)]
pub struct LogManager<D = Box<LogCheckpoints>> {
    dirs: ByDirectory<D>,
}

impl LogManager {
    /// Returns the checkpoints of all directories, in their order.
    pub fn into_directories(self) -> impl Iterator<Item = LogCheckpoints> {
        self.dirs.into_values().map(|known| *known)
    }
}

impl<D: DerefMut<Target = LogCheckpoints>> LogManager<D> {
    pub fn new(dirs: ByDirectory<D>) -> LogManager<D> {
        LogManager { dirs }
    }

    /// Returns the checkpoints of a directory. Precondition, as for all methods: it is one of this manager's.
    pub fn of(&mut self, directory: usize) -> &mut LogCheckpoints {
        self.dirs.get_mut(&directory).unwrap_or_else(|| unreachable!("log directory {directory} is not locked"))
    }

    /// Calls [`LogCheckpoints::enter`] for all directories. Returns those where no log may be opened yet, and why.
    pub fn enter(&mut self, storage: &dyn Storage) -> ByDirectory<StorageError> {
        let entered = self.dirs.iter_mut().map(|(directory, known)| (*directory, known.enter(storage)));
        entered.filter_map(|(directory, entered)| Some((directory, entered.err()?))).collect()
    }

    /// Prepares to open a log. After an error it must not be opened.
    pub fn prepare(
        &mut self,
        storage: &dyn Storage,
        known: &KnownLog,
        name: &(String, i32),
    ) -> Result<(), StorageError> {
        let checkpoints = self.of(known.directory);
        checkpoints.enter(storage)?;
        // A full disk or a lack of descriptors may have left an earlier log of this name in the checkpoints.
        if known.is_new { checkpoints.forget(storage, &BTreeSet::from([name.clone()])) } else { Ok(()) }
    }

    /// Writes the checkpoints `which`. `now` returns a checkpoint's offsets by directory; a directory that it omits is
    /// unchanged. They are written in the order of [`Checkpoint::ALL`], and a failure skips that directory's later
    /// ones. Returns the failures.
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
                    && let Err(error) = self.of(directory).update(storage, checkpoint, offsets)
                {
                    failed.insert(directory, error);
                }
            }
        }
        failed
    }

    /// Syncs the renames of removed logs, once per directory, and drops them from the checkpoints. Call it before logs
    /// of the same names are created: a power cut could bring the old ones back. Returns the failures.
    pub fn settle_gone(
        &mut self,
        storage: &dyn Storage,
        gone: &ByDirectory<BTreeSet<(String, i32)>>,
    ) -> ByDirectory<StorageError> {
        let mut failed = ByDirectory::new();
        for (directory, partitions) in gone {
            let known = self.of(*directory);
            let synced = storage.sync_dir(known.dir()).map_err(|error| StorageError::of_sync(known.dir(), error));
            if let Err(error) = synced.and(known.forget(storage, partitions)) {
                failed.insert(*directory, error);
            }
        }
        failed
    }
}

/// Renames a closed log's directory as deleted or stray, and returns the new path. Call [`LogManager::settle_gone`]
/// afterwards.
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
