//! Renames, replaces and removes files that are open, on a volume that does not allow it.
//!
//! | operation | method |
//! |---|---|
//! | rename a directory | close its files, rename it, reopen them |
//! | remove a file | rename it to a tombstone, which is deleted when its last handle is closed |
//! | replace a file | close it, link it to a tombstone, rename over it, reopen the tombstone |
//! | remove a directory | first rename its open files to tombstones in its parent |
//!
//! Invariants
//! - A name changes by a single rename, so a crash leaves either the old or the new file under it.
//! - Callers reach a directory by one path, apart from case. A handle that was opened through an alias, or without this
//!   storage, is treated like that of another program: operations wait briefly, and then fail with a retriable error.

use super::Volume;
use super::handles::{Affected, Handles};
use super::tombstones::is_tombstone;
use crate::{DirEntry, Failure, File, OpenMode, Space, Storage, SyncMode};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

#[derive(Clone, Debug)]
pub(crate) struct Emulated {
    handles: Arc<Handles>,
    sync: SyncMode,
}

impl Emulated {
    pub(crate) fn new(volume: Arc<dyn Volume>) -> Emulated {
        Emulated { handles: Arc::new(Handles::new(volume)), sync: SyncMode::Durable }
    }

    /// Returns a view of the same open files that skips syncs.
    pub(crate) fn ephemeral(&self) -> Emulated {
        Emulated { handles: self.handles.clone(), sync: SyncMode::Ephemeral }
    }

    /// Closes the files at or below `dir` permanently.
    pub(crate) fn close_within(&self, dir: &Path) {
        let _claim = self.handles.claims.exclusive(&[dir]);
        let open = self.handles.within(dir);
        open.iter().for_each(Affected::close);
        self.handles.forget(&open);
    }

    fn volume(&self) -> &dyn Volume {
        &*self.handles.volume
    }

    /// Runs an operation that opens `path` only while it runs.
    fn access<T>(&self, path: &Path, attempt: impl FnMut() -> io::Result<T>) -> io::Result<T> {
        let _claim = self.handles.claims.shared(path);
        self.handles.retry(&[], attempt)
    }

    /// Runs a rename or a removal. Windows does not distinguish another program's open file from a missing permission
    /// here, so both are reported as retriable.
    fn change(&self, attempt: impl FnMut() -> io::Result<()>) -> io::Result<()> {
        const AMBIGUOUS: &[ErrorKind] = &[ErrorKind::PermissionDenied, ErrorKind::DirectoryNotEmpty];
        self.handles.retry(AMBIGUOUS, attempt).map_err(|error| {
            if !AMBIGUOUS.contains(&error.kind()) {
                return error;
            }
            let text = format!("{error}; another program, such as a virus scanner, may have a file open there");
            io::Error::new(ErrorKind::ResourceBusy, text)
        })
    }

    /// Moves `handles` from `path` to a new tombstone next to `sibling`, which `create` makes.
    fn move_to_tombstone(
        &self,
        handles: &[Affected],
        path: &Path,
        sibling: &Path,
        create: impl FnOnce(&Path) -> io::Result<()>,
    ) -> io::Result<()> {
        let tombstone = self.handles.tombstones.reserve(self.volume(), sibling);
        let result = create(&tombstone);
        if result.is_err() {
            self.handles.tombstones.discard(self.volume(), &tombstone);
        }
        self.handles.relocate(handles, path, if result.is_ok() { &tombstone } else { path });
        result
    }

    /// Returns the handles of the file at `path`. A directory has none, and neither has a file that another program
    /// has removed.
    fn handles_of_file(&self, path: &Path) -> io::Result<Vec<Affected>> {
        let handles = self.handles.within(path);
        if !handles.is_empty() {
            match self.volume().describe(path) {
                Ok(entry) if entry.is_dir => {}
                Ok(_) => return Ok(handles),
                Err(error) if error.kind() == ErrorKind::NotFound => self.handles.forget(&handles),
                Err(error) => return Err(error),
            }
        }
        Ok(Vec::new())
    }

    /// If `path` is an open file, renames it to a tombstone next to `sibling` and returns true.
    fn remove_if_open(&self, path: &Path, sibling: &Path) -> io::Result<bool> {
        let handles = self.handles_of_file(path)?;
        if !handles.is_empty() {
            self.move_to_tombstone(&handles, path, sibling, |to| self.change(|| self.volume().rename(path, to)))?;
        }
        Ok(!handles.is_empty())
    }

    /// Removes a file that is not open here. It is renamed first, because a scanner may have it open. Older releases of
    /// Windows would then keep its name, and deny access to it, until the scan ends.
    fn remove_closed(&self, path: &Path) -> io::Result<()> {
        if self.volume().describe(path).is_ok_and(|entry| !entry.is_dir) {
            let tombstone = self.handles.tombstones.reserve(self.volume(), path);
            let renamed = self.change(|| self.volume().rename(path, &tombstone));
            self.handles.tombstones.discard(self.volume(), &tombstone);
            // A full disk may have no room for the new name.
            if !renamed.as_ref().is_err_and(|error| Failure::of(error) == Failure::Space) {
                return renamed;
            }
        }
        self.change(|| self.volume().remove_file(path))
    }
}

impl Storage for Emulated {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        self.handles.open(path, mode, self.sync)
    }

    fn read_dir(&self, path: &Path) -> io::Result<Vec<DirEntry>> {
        self.access(path, || {
            let mut entries = Vec::new();
            for listed in self.volume().read_dir(path)? {
                let path = path.join(&listed.name);
                if listed.is_dir {
                    entries.push(listed);
                } else if is_tombstone(&path) {
                    self.handles.tombstones.note(path);
                } else {
                    match self.volume().describe(&path) {
                        Err(error) if error.kind() == ErrorKind::NotFound => {}
                        entry => entries.push(entry?),
                    }
                }
            }
            Ok(entries)
        })
    }

    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        self.access(path, || self.volume().create_dir_all(path))
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        // While the disk is full, checkpoints fail before their rename, so only this call frees the leftovers.
        self.handles.tombstones.sweep(self.volume(), path.parent().unwrap_or(path));
        let _claim = self.handles.claims.exclusive(&[path]);
        if self.remove_if_open(path, path)? { Ok(()) } else { self.remove_closed(path) }
    }

    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        let _claim = self.handles.claims.exclusive(&[path]);
        let open: Vec<PathBuf> = self.handles.within(path).into_iter().map(|handle| handle.path).collect();
        // Removing a link leaves the files of its target alone.
        if !open.is_empty() && self.volume().describe(path).map(|entry| entry.is_dir && entry.link.is_none())? {
            for file in open {
                if self.remove_if_open(&file, path)? {
                    // If the file was a tombstone already, this releases its old name.
                    self.handles.tombstones.discard(self.volume(), &file);
                }
            }
            // Only the handles of directories are left.
            self.handles.within(path).iter().for_each(Affected::close);
        }
        let remaining = self.handles.within(path);
        self.change(|| self.volume().remove_dir_all(path))?;
        self.handles.forget(&remaining);
        Ok(())
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.handles.tombstones.sweep(self.volume(), from.parent().unwrap_or(from));
        let _claim = self.handles.claims.exclusive(&[from, to]);
        let moved = self.handles.within(from);
        let mut replaced = self.handles_of_file(to)?;
        // Both paths may name the same file.
        replaced.retain(|handle| moved.iter().all(|other| other.id != handle.id));
        // A file can be renamed while it is open. Closing it would wait for its sync, and would invite a scan.
        moved.iter().filter(|handle| handle.path != from).chain(&replaced).for_each(Affected::close);
        let rename = || self.change(|| self.volume().rename(from, to));
        let result = if replaced.is_empty() {
            rename()
        } else {
            self.move_to_tombstone(&replaced, to, to, |tombstone| {
                self.change(|| self.volume().link(to, tombstone))?;
                rename()
            })
        };
        self.handles.relocate(&moved, from, if result.is_ok() { to } else { from });
        result
    }

    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        match self.sync {
            // Only opening the directory can be busy (`sync_error`), so no failed sync is repeated.
            SyncMode::Durable => self.access(path, || self.volume().sync_dir(path)),
            SyncMode::Ephemeral => Ok(()),
        }
    }

    fn exists(&self, path: &Path) -> bool {
        let _claim = self.handles.claims.shared(path);
        self.volume().exists(path)
    }

    fn sync_all(&self, path: &Path) -> io::Result<()> {
        match self.sync {
            SyncMode::Durable => self.volume().sync_all(path),
            SyncMode::Ephemeral => Ok(()),
        }
    }

    fn space(&self, path: &Path) -> io::Result<Space> {
        self.volume().space(path)
    }

    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        self.access(path, || self.volume().read(path))
    }
}
