//! A volume for tests that applies the stricter rule of Windows and Wine to each operation.
//!
//! - A directory with an open file cannot be renamed or removed, even if that file was deleted.
//! - An open file cannot be replaced. It can be deleted, but its name is unusable until it is closed.
//! - A read-only handle can neither sync a file nor set its time.
//! - A listing has a stale length and time for an open file.
//! - A name has none of `<>:"|?*\` and no control character, and does not end with a dot or a space.
//! - A file that a scanner holds cannot be opened, renamed or deleted, and counts as open.

use super::Volume;
use super::path_table::PathTable;
use crate::{DirEntry, File, OpenMode, Space, Storage};
use parking_lot::Mutex;
use std::io::{self, ErrorKind, IoSlice};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

#[derive(Debug)]
pub(crate) struct Strict {
    volume: Arc<dyn Volume>,
    open: Arc<Mutex<PathTable<Name>>>,
    /// The files that a scanner holds, each with the remaining time. Only pauses count as time.
    scans: Mutex<Vec<(PathBuf, Duration)>>,
}

/// The state of an open file's name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Name {
    Present,
    DeletePending,
}

fn reject_if(is_broken: bool, kind: ErrorKind, what: &str) -> io::Result<()> {
    if is_broken { Err(io::Error::new(kind, format!("Windows does not allow {what}"))) } else { Ok(()) }
}

impl Strict {
    pub(crate) fn new(volume: Arc<dyn Volume>) -> Strict {
        Strict { volume, open: Arc::default(), scans: Mutex::default() }
    }

    #[cfg(test)]
    pub(crate) fn scan(&self, path: &Path, duration: Duration) {
        self.scans.lock().push((path.to_owned(), duration));
    }

    fn is_open(&self, path: &Path, name: Name) -> bool {
        self.open.lock().within(path).any(|(_, open, state)| open == path && *state == name)
    }

    fn check_name(&self, path: &Path) -> io::Result<()> {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let is_invalid = name.ends_with(['.', ' ']) || name.contains(|c| c < ' ' || r#"<>:"|?*\"#.contains(c));
        reject_if(is_invalid, ErrorKind::InvalidFilename, "this file name")?;
        let is_scanned = self.scans.lock().iter().any(|(held, _)| held == path);
        reject_if(is_scanned, ErrorKind::ResourceBusy, "using a file that another program holds")?;
        let is_pending = self.is_open(path, Name::DeletePending);
        reject_if(is_pending, ErrorKind::PermissionDenied, "using the name of a deleted file that is still open")
    }

    fn has_open_files(&self, dir: &Path) -> bool {
        let is_inside = |path: &Path| path != dir && path.starts_with(dir);
        let is_scanned = self.scans.lock().iter().any(|(path, _)| is_inside(path));
        is_scanned || self.open.lock().within(dir).any(|(_, path, _)| is_inside(path))
    }

    /// Gives the handles of `from` a new path and state.
    fn update(&self, from: &Path, to: &Path, name: Name) {
        let mut open = self.open.lock();
        let ids: Vec<u64> = open.within(from).filter(|(_, path, _)| *path == from).map(|(id, ..)| id).collect();
        for id in ids {
            open.remove(id);
            open.put(id, to.to_owned(), name);
        }
    }

    fn track(&self, file: Arc<dyn File>, path: &Path, mode: OpenMode) -> Arc<dyn File> {
        // `ottla_os` opens a directory with write access.
        let is_read_only = mode == OpenMode::Read && !self.volume.describe(path).is_ok_and(|entry| entry.is_dir);
        let id = self.open.lock().insert(path, Name::Present);
        Arc::new(StrictFile { file, is_read_only, id, open: self.open.clone() })
    }

    fn remove(&self, path: &Path, remove: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        self.check_name(path)?;
        remove().map(|()| self.update(path, path, Name::DeletePending))
    }
}

impl Storage for Strict {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        self.check_name(path)?;
        Ok(self.track(self.volume.open(path, mode)?, path, mode))
    }

    fn read_dir(&self, path: &Path) -> io::Result<Vec<DirEntry>> {
        let mut entries = self.volume.read_dir(path)?;
        for entry in entries.iter_mut().filter(|it| !it.is_dir && self.is_open(&path.join(&it.name), Name::Present)) {
            (entry.len, entry.modified_ms) = (0, 0);
        }
        Ok(entries)
    }

    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        self.check_name(path)?;
        self.volume.create_dir_all(path)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.remove(path, || self.volume.remove_file(path))
    }

    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        let is_blocked = self.has_open_files(path) && self.volume.exists(path);
        reject_if(is_blocked, ErrorKind::DirectoryNotEmpty, "removing a directory with an open file")?;
        self.remove(path, || self.volume.remove_dir_all(path))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.check_name(from)?;
        self.check_name(to)?;
        reject_if(self.has_open_files(from), ErrorKind::PermissionDenied, "renaming a directory with an open file")?;
        // Tests also delete files directly, which frees their names.
        let is_blocked = from != to && self.is_open(to, Name::Present) && self.volume.exists(to);
        reject_if(is_blocked, ErrorKind::PermissionDenied, "replacing an open file")?;
        self.volume.rename(from, to).map(|()| self.update(from, to, Name::Present))
    }

    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        self.volume.sync_dir(path)
    }

    fn exists(&self, path: &Path) -> bool {
        self.volume.exists(path) || self.is_open(path, Name::DeletePending)
    }

    fn sync_all(&self, path: &Path) -> io::Result<()> {
        self.volume.sync_all(path)
    }

    fn space(&self, path: &Path) -> io::Result<Space> {
        self.volume.space(path)
    }

    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        self.check_name(path)?;
        self.volume.read(path)
    }
}

impl Volume for Strict {
    fn describe(&self, path: &Path) -> io::Result<DirEntry> {
        self.volume.describe(path)
    }

    fn is_same(&self, first: &Path, second: &Path) -> bool {
        self.volume.is_same(first, second)
    }

    fn reopen(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        self.check_name(path)?;
        Ok(self.track(self.volume.reopen(path, mode)?, path, mode))
    }

    fn link(&self, path: &Path, tombstone: &Path) -> io::Result<()> {
        self.check_name(path)?;
        self.volume.link(path, tombstone)
    }

    fn discard(&self, tombstone: &Path) -> io::Result<()> {
        self.remove(tombstone, || self.volume.discard(tombstone))
    }

    /// Does not sleep, so that waiting cannot hide a conflict between Ottla's own handles.
    fn pause(&self, duration: Duration) {
        self.scans.lock().retain_mut(|(_, left)| {
            *left = left.saturating_sub(duration);
            !left.is_zero()
        });
    }
}

#[derive(Debug)]
struct StrictFile {
    file: Arc<dyn File>,
    is_read_only: bool,
    id: u64,
    open: Arc<Mutex<PathTable<Name>>>,
}

impl StrictFile {
    fn writable(&self) -> io::Result<&dyn File> {
        reject_if(self.is_read_only, ErrorKind::PermissionDenied, "this on a read-only handle").map(|()| &*self.file)
    }
}

impl File for StrictFile {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        self.file.read_at(buf, offset)
    }

    fn read_at_now(&self, buf: &mut [u8], offset: u64) -> io::Result<Option<usize>> {
        self.file.read_at_now(buf, offset)
    }

    fn write_vectored_at(&self, parts: &[IoSlice<'_>], offset: u64) -> io::Result<()> {
        self.writable()?.write_vectored_at(parts, offset)
    }

    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.writable()?.set_len(len)
    }

    fn sync(&self) -> io::Result<()> {
        self.writable()?.sync()
    }

    fn set_modified_ms(&self, wall_ms: i64) -> io::Result<()> {
        self.writable()?.set_modified_ms(wall_ms)
    }
}

impl Drop for StrictFile {
    fn drop(&mut self) {
        self.open.lock().remove(self.id);
    }
}
