//! A [`Storage`] that reaches only the log directories that were verified at startup. A path is not enough for that,
//! because it can come to lead to an empty mount point, to another disk or to nothing.
//!
//! `dir` holds one directory and decides whether it is lost. `relink` renames a directory where the file system
//! does not. This file sends each call to its directory. Any thread may call it.
//!
//! Invariants
//! - A file or directory is created, opened for writing, renamed or removed only after its log directory has been
//!   verified. Calls on an open file are not checked, and cost nothing extra.
//! - Where the storage can hold a directory open, a call reaches that directory even if the path changes right after
//!   the check.
//! - A directory that was lost once stays lost, and its error takes it offline.
//! - A log directory is never created.

mod dir;
pub(super) mod relink;
#[cfg(test)]
mod tests;

use super::state::probe_writable;
use crate::log::StorageError;
use dir::VerifiedDir;
use ottla_base::ids::Uuid;
use ottla_disk::{DirEntry, File, OpenMode, Space, Storage};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The log directories and the metadata directory of a node. Paths outside them are rejected.
#[derive(Debug)]
pub struct VerifiedStorage {
    storage: Arc<dyn Storage>,
    dirs: Vec<VerifiedDir>,
}

impl VerifiedStorage {
    /// Has no directory until [`VerifiedStorage::add`] is called.
    pub fn new(storage: Arc<dyn Storage>) -> VerifiedStorage {
        VerifiedStorage { storage, dirs: Vec::new() }
    }

    /// Adds the directory `path`, whose `meta.properties` must have the directory id `id`. Completes or undoes a
    /// rename that a crash has interrupted there.
    pub fn add(&mut self, path: &Path, id: Uuid) -> io::Result<()> {
        let dir = VerifiedDir::open(&self.storage, path, id)?;
        relink::recover(&dir)?;
        self.dirs.push(dir);
        Ok(())
    }

    /// Checks that `path` still leads to the directory that was added, and that it can be written. An error means that
    /// it must go offline. For a healthy directory, this writes nothing.
    pub fn check(&self, path: &Path) -> Result<(), StorageError> {
        let (dir, inside) = self.verified(path).map_err(|error| StorageError::new(path, error))?;
        if dir.storage().seems_writable(&inside) { Ok(()) } else { probe_writable(self, path) }
    }

    /// Returns the innermost directory that has `path`, and the path for that directory's storage.
    fn find(&self, path: &Path) -> io::Result<(&VerifiedDir, PathBuf)> {
        let around = self.dirs.iter().filter_map(|dir| Some((dir, path.strip_prefix(dir.path()).ok()?)));
        match around.min_by_key(|(_, inside)| inside.as_os_str().len()) {
            Some((dir, inside)) => Ok((dir, dir.locate(inside))),
            None => Err(io::Error::other("its log directory was not usable at startup")),
        }
    }

    fn verified(&self, path: &Path) -> io::Result<(&VerifiedDir, PathBuf)> {
        self.find(path).and_then(|(dir, inside)| dir.verify().map(|()| (dir, inside)))
    }

    /// As [`Self::verified`], for a call that may change what `path` leads to.
    fn changing(&self, path: &Path) -> io::Result<(&VerifiedDir, PathBuf)> {
        self.verified(path).inspect(|(dir, inside)| dir.forget(inside))
    }
}

impl Storage for VerifiedStorage {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        if mode == OpenMode::Read {
            return self.find(path).and_then(|(dir, inside)| dir.storage().open(&inside, mode));
        }
        let (dir, inside) = self.verified(path)?;
        dir.storage().open(&inside, mode).inspect(|_| dir.remember_parent(&inside))
    }

    fn read_dir(&self, path: &Path) -> io::Result<Vec<DirEntry>> {
        self.find(path).and_then(|(dir, inside)| dir.storage().read_dir(&inside))
    }

    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        self.changing(path).and_then(|(dir, inside)| dir.storage().create_dir_all(&inside))
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.verified(path).and_then(|(dir, inside)| dir.storage().remove_file(&inside))
    }

    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        self.changing(path).and_then(|(dir, inside)| dir.storage().remove_dir_all(&inside))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let ((dir, from), (target, to)) = (self.changing(from)?, self.find(to)?);
        if !std::ptr::eq(dir, target) {
            return Err(io::Error::new(io::ErrorKind::InvalidInput, "a rename cannot leave its log directory"));
        }
        dir.forget(&to);
        match dir.storage().rename(&from, &to) {
            Err(error) if error.kind() == io::ErrorKind::CrossesDevices => {
                match [&from, &to].map(|it| dir.entry_name(it)) {
                    [Some(from), Some(to)] => relink::rename(dir, from, to),
                    _ => Err(error),
                }
            }
            result => result,
        }
    }

    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        self.find(path).and_then(|(dir, inside)| dir.storage().sync_dir(&inside))
    }

    fn exists(&self, path: &Path) -> bool {
        self.find(path).is_ok_and(|(dir, inside)| dir.storage().exists(&inside))
    }

    fn sync_all(&self, path: &Path) -> io::Result<()> {
        // This goes by the path, so it would otherwise succeed for the wrong volume.
        self.verified(path).and_then(|_| self.storage.sync_all(path))
    }

    fn space(&self, path: &Path) -> io::Result<Space> {
        // Appends measure the space, and must not pay for a check. A wrong result ends with the next periodic one.
        self.storage.space(path)
    }

    fn create_private(&self, path: &Path) -> io::Result<()> {
        self.verified(path).and_then(|(dir, inside)| dir.storage().create_private(&inside))
    }

    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        self.find(path).and_then(|(dir, inside)| dir.storage().read(&inside))
    }

    fn write_atomically(&self, path: &Path, content: &[u8]) -> io::Result<()> {
        self.verified(path).and_then(|(dir, inside)| dir.storage().write_atomically(&inside, content))
    }
}
