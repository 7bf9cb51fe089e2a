//! The kept log of a tiered partition yields only what is on the disk. A small file stays, and a restore rebuilds the
//! log from the end of its remote segments.
//!
//! Invariant: a rebuilt log is intact only if the store has all records that the log had when it left service.

use super::{CLOSED, Closed, KeptLog, Opening};
use crate::log::{EpochCache, LogError, StorageError};
use bytes::Bytes;
use ottla_disk::Storage;
use std::io::ErrorKind;
use std::ops::Range;

/// The file with the [`Closed`] of a log that has yielded its segments. It also marks a rebuilt log.
const YIELDED: &str = ".ottla-yielded";

/// The state of a partition at the end of its last remote segment.
#[derive(Clone, Debug)]
pub struct RemoteEnd {
    /// The offsets of all remote segments.
    pub offsets: Range<i64>,
    pub epochs: EpochCache,
    pub producer_snapshot: Bytes,
}

impl KeptLog {
    /// Whether the log has yielded its segments, or was rebuilt.
    pub fn has_yielded(&self, storage: &dyn Storage) -> bool {
        storage.exists(&self.path.join(YIELDED))
    }

    /// Returns the state that the log had when it left service.
    fn former(&self, storage: &dyn Storage) -> Result<Closed, StorageError> {
        self.read_closed(storage, if self.has_yielded(storage) { YIELDED } else { CLOSED })
    }

    /// Returns when the log is removed if the metadata does not know its topic.
    pub fn expires_ms(&self, storage: &dyn Storage) -> Result<i64, StorageError> {
        Ok(self.former(storage)?.expires_ms)
    }

    /// Creates the directory of a log that has been removed again, with only the state that the log had.
    pub fn leave_state(&self, storage: &dyn Storage, closed: Closed) -> Result<(), StorageError> {
        storage.create_dir_all(&self.path).map_err(|error| StorageError::new(&self.path, error))?;
        self.write_closed(storage, YIELDED, closed)?;
        let dir = self.path.parent().unwrap_or(&self.path);
        storage.sync_dir(dir).map_err(|error| StorageError::of_sync(dir, error))
    }

    /// Makes a rebuilt log an ordinary one. The caller syncs its directory.
    pub(super) fn forget_yielding(&self, storage: &dyn Storage) -> Result<(), StorageError> {
        self.remove_if_present(storage, YIELDED)
    }

    fn remove_if_present(&self, storage: &dyn Storage, name: &str) -> Result<(), StorageError> {
        let path = self.path.join(name);
        match storage.remove_file(&path) {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(StorageError::new(path, error)),
            _ => Ok(()),
        }
    }

    /// Creates a log without local records that continues after `remote`. It does nothing if all remote records had been
    /// deleted. Precondition: the configuration is tiered, and any local records end before the remote ones.
    pub fn rebuild(&self, remote: RemoteEnd, opening: &Opening<'_>) -> Result<(), LogError> {
        let storage = &**opening.storage;
        let former = self.former(storage)?;
        let (start, end) = (remote.offsets.start.max(former.log_start_offset), remote.offsets.end);
        if start >= end {
            return Ok(());
        }
        if !self.has_yielded(storage) {
            self.leave_state(storage, former)?;
        }
        // The log does not exist from here until it is complete again.
        self.remove_if_present(storage, CLOSED)?;
        storage.sync_dir(&self.path).map_err(|error| StorageError::of_sync(&self.path, error))?;
        let files = storage.read_dir(&self.path).map_err(|error| StorageError::new(&self.path, error))?;
        let mut old = files.iter().filter(|file| file.name != YIELDED);
        old.try_for_each(|file| self.remove_if_present(storage, &file.name))?;
        let mut log = self.open(opening, Closed { is_synced: true, ..Closed::default() })?;
        log.start_after_remote(start..end, remote.epochs, &remote.producer_snapshot, opening.now)?;
        log.close_clean(opening.now)?;
        let rebuilt = Closed {
            log_start_offset: start,
            recovery_point: end,
            high_watermark: end,
            cleaned_offset: 0,
            end_offset: former.end_offset.filter(|former| *former == end),
            is_synced: true,
            expires_ms: former.expires_ms,
        };
        Ok(self.write_closed(storage, CLOSED, rebuilt)?)
    }
}
