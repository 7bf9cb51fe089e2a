//! Names of the files of one partition (`LogFileUtils`) and where they are.

use super::error::StorageError;
use super::integrity::findings::Findings;
use super::open_files::FileCache;
use super::sync_failure::SyncFailure;
pub(crate) use ottla_base::sync::lock;
use ottla_disk::{File, OpenMode, Storage};
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError, RwLock, Weak};

pub(crate) const LOG_SUFFIX: &str = ".log";
pub(crate) const INDEX_SUFFIX: &str = ".index";
pub(crate) const TIME_INDEX_SUFFIX: &str = ".timeindex";
pub(crate) const TXN_INDEX_SUFFIX: &str = ".txnindex";
pub(crate) const SNAPSHOT_SUFFIX: &str = ".snapshot";
pub(crate) const DELETED_SUFFIX: &str = ".deleted";
/// The suffix of a segment whose file names may now belong to another segment. No file has this suffix, so the detached
/// segment cannot open any file.
pub(crate) const DETACHED_SUFFIX: &str = ".detached.deleted";
pub(crate) const CLEANED_SUFFIX: &str = ".cleaned";
pub(crate) const SWAP_SUFFIX: &str = ".swap";
pub(crate) const LEADER_EPOCH_CHECKPOINT: &str = "leader-epoch-checkpoint";
pub(crate) const PARTITION_METADATA: &str = "partition.metadata";

/// Returns the file name for an offset, such as `00000000000000000042.log`.
pub fn file_name(offset: i64, suffix: &str) -> String {
    format!("{offset:020}{suffix}")
}

/// Returns the offset that a file name starts with, if any.
pub fn offset_of_name(name: &str) -> Option<i64> {
    let digits = name.split('.').next()?;
    if digits.is_empty() || digits.len() == name.len() || !digits.bytes().all(|b| b.is_ascii_digit()) {
        return None;
    }
    digits.parse().ok()
}

/// A segment that opens its files by name.
pub(super) trait NameOwner: Send + Sync {
    /// Gives up the files and their names. Handles that readers hold stay valid, and opening fails with `NotFound`.
    fn detach(&self);
}

/// Where a partition's files are; shared by its segments, so that renaming the directory moves them all.
#[derive(Debug)]
pub(crate) struct LogFiles {
    pub storage: Arc<dyn Storage>,
    dir: RwLock<PathBuf>,
    pub(super) findings: Findings,
    pub(super) cache: Arc<FileCache>,
    pub(super) sync_failure: SyncFailure,
    /// The deleted segments that readers may still have, by base offset. Each owns the `.deleted` names of its offset.
    pub(super) deleted: Mutex<BTreeMap<i64, Weak<dyn NameOwner>>>,
    /// The base offset of a temporary segment whose files could not be removed.
    abandoned: Mutex<Option<i64>>,
}

impl LogFiles {
    pub(crate) fn new(storage: Arc<dyn Storage>, dir: PathBuf, cache: Arc<FileCache>) -> LogFiles {
        LogFiles {
            storage,
            dir: RwLock::new(dir),
            findings: Findings::default(),
            cache,
            sync_failure: SyncFailure::default(),
            deleted: Mutex::default(),
            abandoned: Mutex::default(),
        }
    }

    pub(crate) fn dir(&self) -> PathBuf {
        self.dir.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Renames the directory within its parent, without a sync.
    pub(crate) fn rename_dir(&self, name: &str) -> Result<(), StorageError> {
        let mut dir = self.dir.write().unwrap_or_else(PoisonError::into_inner);
        let to = dir.with_file_name(name);
        self.storage.rename(&dir, &to).map_err(|e| StorageError::new(&*dir, e))?;
        *dir = to;
        Ok(())
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.dir.read().unwrap_or_else(PoisonError::into_inner).join(name)
    }

    pub(crate) fn open(&self, name: &str, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        // The lock is held during the call, because another log may take the directory's old name after a rename.
        let dir = self.dir.read().unwrap_or_else(PoisonError::into_inner);
        self.storage.open(&dir.join(name), mode)
    }

    /// Syncs a file that belongs to the log. A failure is final.
    pub(crate) fn sync(&self, file: &dyn File) -> io::Result<()> {
        self.sync_failure.run(|| file.sync())
    }

    /// Syncs the partition's directory. A failure is final, unless the directory could not be opened.
    pub(crate) fn sync_dir(&self) -> io::Result<()> {
        self.sync_failure.run(|| self.storage.sync_dir(&self.dir()))
    }

    /// Returns the directory's name, for use in messages.
    pub(crate) fn label(&self) -> String {
        let dir = self.dir();
        dir.file_name().map_or_else(|| dir.display().to_string(), |n| n.to_string_lossy().into_owned())
    }

    pub(crate) fn error(&self, name: &str, source: io::Error) -> StorageError {
        StorageError::new(self.path(name), source)
    }

    /// Removes all files of a segment that has not replaced others yet. A failed rename leaves a mix of both suffixes.
    /// The `.cleaned` files are removed last, because startup drops `.swap` files only while one exists.
    pub(crate) fn remove_temporary(&self, base_offset: i64) -> Result<(), StorageError> {
        for suffix in [SWAP_SUFFIX, CLEANED_SUFFIX] {
            for kind in [LOG_SUFFIX, INDEX_SUFFIX, TIME_INDEX_SUFFIX, TXN_INDEX_SUFFIX] {
                let path = self.path(&format!("{}{suffix}", file_name(base_offset, kind)));
                if let Err(error) = remove_if_exists(self.storage.as_ref(), &path) {
                    *lock(&self.abandoned) = Some(base_offset);
                    return Err(StorageError::new(path, error));
                }
            }
        }
        Ok(())
    }

    /// Retries a failed [`Self::remove_temporary`]. Call it before any swap: a leftover `.cleaned` file makes startup
    /// drop the `.swap` files above it, even if their old segments are already deleted.
    pub(crate) fn remove_abandoned(&self) -> Result<(), StorageError> {
        let abandoned = lock(&self.abandoned).take();
        abandoned.map_or(Ok(()), |base_offset| self.remove_temporary(base_offset))
    }

    /// Replaces a small file without a sync; a later flush makes it durable. A crash of the machine may leave an empty
    /// or partial file, which every reader of such files must survive.
    pub(crate) fn replace(&self, name: &str, content: &[u8]) -> Result<(), StorageError> {
        self.replace_with(name, content, |_| Ok(())).map_err(|e| self.error(name, e))
    }

    /// Replaces a small file so that a power cut leaves the old or the new content. A failed sync of the temporary file
    /// is not final, because a retry writes that file again.
    pub(crate) fn replace_synced(&self, name: &str, content: &[u8]) -> io::Result<()> {
        self.replace_with(name, content, |file| file.sync())?;
        self.sync_dir()
    }

    fn replace_with(&self, name: &str, content: &[u8], finish: fn(&dyn File) -> io::Result<()>) -> io::Result<()> {
        let tmp = self.path(&format!("{name}.tmp"));
        let file = self.storage.open(&tmp, OpenMode::Create)?;
        file.set_len(0)?;
        file.write_all_at(content, 0)?;
        finish(&*file)?;
        drop(file);
        self.storage.rename(&tmp, &self.path(name))
    }
}

/// Removes a file. A missing file is not an error.
pub(crate) fn remove_if_exists(storage: &dyn Storage, path: &Path) -> io::Result<()> {
    match storage.remove_file(path) {
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(()),
        other => other,
    }
}

/// Renames a file. Returns false if it does not exist.
pub(crate) fn rename_if_exists(storage: &dyn Storage, from: &Path, to: &Path) -> io::Result<bool> {
    match storage.rename(from, to) {
        Ok(()) => Ok(true),
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(e) => Err(e),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_have_twenty_digits() {
        assert_eq!(file_name(42, LOG_SUFFIX), "00000000000000000042.log");
        assert_eq!(file_name(i64::MAX, TIME_INDEX_SUFFIX), "09223372036854775807.timeindex");
        assert_eq!(offset_of_name("00000000000000000042.log"), Some(42));
        assert_eq!(offset_of_name("00000000000000000042.log.swap"), Some(42));
        assert_eq!(offset_of_name("leader-epoch-checkpoint"), None);
        assert_eq!(offset_of_name("partition.metadata"), None);
        assert_eq!(offset_of_name("00000000000000000042"), None);
    }
}
