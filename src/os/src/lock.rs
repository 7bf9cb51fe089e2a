//! The lock file (`.lock`) that keeps two nodes from using the same log directory. Simulated disks do not use it.
//!
//! Java's `FileChannel.tryLock` is a POSIX record lock (fcntl), so each variant takes one lock that conflicts with it.
//! Where that is a record lock itself, it does not keep out its own process, and ends as soon as *any* descriptor of
//! the file is closed there. So this process keeps a list of the directories that it has locked, and checks it before
//! it opens the file.
//! On Windows, both Java and Ottla use `LockFileEx`.

use crate::file::{is_busy, retry_while};
use crate::path::verbatim;
use crate::system::file as system;
#[cfg(unix)]
pub(crate) use crate::system::file::try_record_lock;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::{fs, io};
use thiserror::Error;

/// Name of the lock file.
pub const LOCK_FILE: &str = ".lock";

/// The locked directories and their lock files. A file is `None` after [`close_within`].
static HELD: Mutex<BTreeMap<PathBuf, Option<fs::File>>> = Mutex::new(BTreeMap::new());

/// Why a directory was not locked.
#[derive(Debug, Error)]
pub enum LockError {
    /// The lock is already held.
    #[error(
        "Failed to acquire lock on file .lock in {dir}. A Kafka instance in another process or thread is using this directory."
    )]
    Held { dir: PathBuf },
    /// The lock file could not be made or locked.
    #[error("Disk error while locking directory {dir}: {source}")]
    Io {
        dir: PathBuf,
        /// The operating system's error.
        source: io::Error,
    },
}

/// Holds a directory until it is dropped.
#[derive(Debug)]
pub struct DirLock {
    key: PathBuf,
}

impl DirLock {
    /// Locks `dir`, which must exist, without waiting.
    pub fn acquire(dir: &Path) -> Result<DirLock, LockError> {
        let error = |source: io::Error| LockError::Io { dir: dir.into(), source };
        let held = || LockError::Held { dir: dir.into() };
        let key = verbatim(dir).canonicalize().map_err(error)?;
        let mut all = HELD.lock().unwrap_or_else(PoisonError::into_inner);
        if all.contains_key(&key) {
            return Err(held());
        }
        let path = dir.join(LOCK_FILE);
        let open = || fs::OpenOptions::new().read(true).write(true).create(true).truncate(false).open(&path);
        let file = retry_while(is_busy, std::thread::sleep, open).map_err(error)?;
        match system::try_lock(&file) {
            Ok(()) => {}
            Err(fs::TryLockError::WouldBlock) => return Err(held()),
            Err(fs::TryLockError::Error(source)) => return Err(error(source)),
        }
        all.insert(key.clone(), Some(file));
        Ok(DirLock { key })
    }
}

impl Drop for DirLock {
    fn drop(&mut self) {
        // Close the file while the list is locked. Closing it later would release the record lock of the next holder in
        // this process.
        let mut all = HELD.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(file) = all.remove(&self.key).flatten() {
            system::unlock(file);
        }
    }
}

/// Closes the lock files at or below `dir`, which is about to be removed. On Windows an open file can prevent that.
pub fn close_within(dir: &Path) {
    let Ok(root) = verbatim(dir).canonicalize() else { return };
    let mut all = HELD.lock().unwrap_or_else(PoisonError::into_inner);
    all.iter_mut().filter(|(key, _)| key.starts_with(&root)).for_each(|(_, file)| *file = None);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_is_held_once_and_free_after_drop() {
        let dir = tempfile::tempdir().unwrap();
        let lock = DirLock::acquire(dir.path()).unwrap();
        let rejected = DirLock::acquire(&dir.path().join(".")).unwrap_err();
        assert!(rejected.to_string().starts_with("Failed to acquire lock on file .lock in "));
        drop(lock);
        DirLock::acquire(dir.path()).unwrap();
    }

    #[test]
    fn a_directory_is_free_although_a_child_still_has_its_file() {
        let dir = tempfile::tempdir().unwrap();
        let lock = DirLock::acquire(dir.path()).unwrap();
        let _of_child = HELD.lock().unwrap()[&lock.key].as_ref().unwrap().try_clone().unwrap();
        drop(lock);
        DirLock::acquire(dir.path()).unwrap();
    }
}
