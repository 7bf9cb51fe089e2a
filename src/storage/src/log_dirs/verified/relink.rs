//! Renames a partition's directory where the file system returns EXDEV, as overlayfs does for a directory of an image.
//!
//! 1. A new directory in [`WORK_DIR`] gets a hard link to each file, so open files stay those of the log.
//! 2. A note there records both names.
//! 3. The new directory is renamed into place, which commits the rename.
//! 4. The old directory is removed, and then the note.
//!
//! Invariants
//! - The old directory is intact until the new one has its name durably, and the new one is complete by then.
//! - No log directory is scanned or changed with a note left in it. So a half-removed directory is never taken for a
//!   log, and a note never applies to a later log of the same name.
//!
//! overlayfs copies a file of an image when it is linked, so this takes the time and disk space of a copy.

use super::dir::VerifiedDir;
use crate::log_dirs::names::parse_dir_name;
use ottla_disk::Storage;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

/// Not a partition's name, so Kafka and earlier releases fail to start instead of opening a half-removed directory.
pub(in crate::log_dirs) const WORK_DIR: &str = "ottla-rename";

/// Renames the directory `from` in `dir` to `to`, durably. After an error, either nothing has changed, or `dir` is lost
/// and the next startup settles the rename.
pub(super) fn rename(dir: &VerifiedDir, from: &str, to: &str) -> io::Result<()> {
    let note = format!("{from}\n{to}\n");
    parse_note(note.as_bytes()).ok_or(ErrorKind::CrossesDevices)?;
    let _only_one = dir.relinking.lock();
    dir.verify()?;
    let rename = Rename::new(dir);
    if let Err(error) = rename.stage(from, to) {
        // Without a note the rest is harmless, and the next rename or startup removes it.
        let _ = rename.remove_work_dir();
        return Err(error);
    }
    let noted = rename.storage.write_atomically(&rename.note, note.as_bytes());
    let committed = noted.and_then(|()| rename.storage.rename(&rename.staged, &rename.root.join(to)));
    if let Err(error) = rename.settle() {
        dir.lose(format!("the rename of {from} to {to} cannot be completed before the next startup: {error}"));
        return dir.verify();
    }
    committed
}

/// Completes or undoes the rename that a crash has interrupted, if there is one.
pub(super) fn recover(dir: &VerifiedDir) -> io::Result<()> {
    let rename = Rename::new(dir);
    if !rename.storage.exists(&rename.work_dir) {
        return Ok(());
    }
    let failed = |error: io::Error| {
        let work_dir = dir.path().join(WORK_DIR);
        io::Error::new(
            error.kind(),
            format!("cannot complete the interrupted rename in {}: {error}", work_dir.display()),
        )
    };
    rename.settle().map_err(failed)
}

struct Rename<'a> {
    storage: &'a dyn Storage,
    root: PathBuf,
    work_dir: PathBuf,
    staged: PathBuf,
    note: PathBuf,
}

impl Rename<'_> {
    fn new(dir: &VerifiedDir) -> Rename<'_> {
        let root = dir.locate(Path::new(""));
        let work_dir = root.join(WORK_DIR);
        Rename { storage: dir.storage(), staged: work_dir.join("files"), note: work_dir.join("names"), root, work_dir }
    }

    fn stage(&self, from: &str, to: &str) -> io::Result<()> {
        // Later, a directory with the new name is the evidence that the old one may be removed.
        if self.has(to)? {
            return Err(ErrorKind::AlreadyExists.into());
        }
        self.remove_work_dir()?;
        self.link_all(&self.root.join(from), &self.staged)?;
        self.storage.sync_dir(&self.work_dir)?;
        self.storage.sync_dir(&self.root)
    }

    fn link_all(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.storage.create_dir_all(to)?;
        for entry in self.storage.read_dir(from)? {
            let (from, to) = (from.join(&entry.name), to.join(&entry.name));
            if entry.is_dir && entry.link.is_none() {
                self.link_all(&from, &to)?;
            } else if let Err(error) = self.storage.hard_link(&from, &to)
                // The delayed removal of a deleted segment may have come first.
                && (error.kind() != ErrorKind::NotFound || self.storage.exists(&from))
            {
                return Err(error);
            }
        }
        self.storage.sync_dir(to)
    }

    /// Removes the old directory if the rename was committed, and then the work directory.
    fn settle(&self) -> io::Result<()> {
        if let Some(note) = unless_missing(self.storage.read(&self.note))? {
            let (from, to) = parse_note(&note)
                .ok_or_else(|| io::Error::new(ErrorKind::InvalidData, "its file of names is corrupt"))?;
            if self.has(to)? {
                self.storage.sync_dir(&self.root)?;
                unless_missing(self.storage.remove_dir_all(&self.root.join(from)))?;
                self.storage.sync_dir(&self.root)?;
            }
        }
        self.remove_work_dir()?;
        self.storage.sync_dir(&self.root)
    }

    /// Unlike [`Storage::exists`], this takes no error for an absence.
    fn has(&self, name: &str) -> io::Result<bool> {
        Ok(unless_missing(self.storage.read_dir(&self.root.join(name)))?.is_some())
    }

    fn remove_work_dir(&self) -> io::Result<()> {
        unless_missing(self.storage.remove_dir_all(&self.work_dir)).map(drop)
    }
}

/// Returns the old and the new name. They decide what is removed, so each must be a partition's.
fn parse_note(note: &[u8]) -> Option<(&str, &str)> {
    let (from, to) = str::from_utf8(note).ok()?.strip_suffix('\n')?.split_once('\n')?;
    let is_partition =
        |name: &str| Path::new(name).file_name() == Some(name.as_ref()) && parse_dir_name(name).is_some();
    (from != to && is_partition(from) && is_partition(to)).then_some((from, to))
}

fn unless_missing<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}
