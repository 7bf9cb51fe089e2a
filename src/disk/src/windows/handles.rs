//! File handles that stay valid while their files are closed, moved and reopened.
//!
//! Invariants
//! - A handle is opened, closed or moved only under a claim on its path. Reads and writes need only its slot's lock.
//! - A claim is taken before a slot's lock. The table's lock is never held during a wait or a call to the disk.

use super::Volume;
use super::claims::{Claim, Claims};
use super::path_table::{PathTable, rebase};
use super::tombstones::{Tombstones, is_tombstone};
use crate::failure::is_busy;
use crate::{File, OpenMode, SyncMode};
use parking_lot::{Mutex, RwLock};
use std::fmt;
use std::io::{self, ErrorKind, IoSlice};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// A volume and its open files.
pub(super) struct Handles {
    pub volume: Arc<dyn Volume>,
    pub claims: Claims,
    pub tombstones: Tombstones,
    table: Mutex<PathTable<Arc<Slot>>>,
}

#[derive(Debug)]
struct Slot {
    /// The mode for reopening, which never creates the file.
    mode: OpenMode,
    file: RwLock<Option<Arc<dyn File>>>,
}

/// A handle that an operation affects.
pub(super) struct Affected {
    pub id: u64,
    pub path: PathBuf,
    slot: Arc<Slot>,
}

impl Affected {
    /// Closes the file, after the reads, writes and syncs that are in progress.
    pub(super) fn close(&self) {
        *self.slot.file.write() = None;
    }
}

impl fmt::Debug for Handles {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Handles").finish_non_exhaustive()
    }
}

impl Handles {
    pub(super) fn new(volume: Arc<dyn Volume>) -> Handles {
        Handles { volume, claims: Claims::default(), tombstones: Tombstones::default(), table: Mutex::default() }
    }

    /// Repeats `attempt` briefly while another program holds the file, or the error is one of `also`.
    pub(super) fn retry<T>(&self, also: &[ErrorKind], attempt: impl FnMut() -> io::Result<T>) -> io::Result<T> {
        let is_transient = |error: &io::Error| is_busy(error) || also.contains(&error.kind());
        ottla_os::file::retry_while(is_transient, |duration| self.volume.pause(duration), attempt)
    }

    pub(super) fn open(self: &Arc<Self>, path: &Path, mode: OpenMode, sync: SyncMode) -> io::Result<Arc<dyn File>> {
        let _claim = self.claims.shared(path);
        // Access to the name of a deleted file is denied until other programs have closed that file.
        let creates = matches!(mode, OpenMode::Create | OpenMode::CreateNew);
        let also = creates.then_some(ErrorKind::PermissionDenied);
        let file = self.retry(also.as_slice(), || self.volume.open(path, mode))?;
        let mode = if creates { OpenMode::ReadWrite } else { mode };
        let slot = Arc::new(Slot { mode, file: RwLock::new(Some(file)) });
        let id = self.table.lock().insert(path, slot.clone());
        Ok(Arc::new(Handle { handles: self.clone(), id, slot, sync }))
    }

    /// Returns the handles at or below `root`, with paths that spell `root` as the caller does.
    pub(super) fn within(&self, root: &Path) -> Vec<Affected> {
        let copy = |(id, path, slot): (u64, &Path, &Arc<Slot>)| Affected { id, path: path.into(), slot: slot.clone() };
        let mut found: Vec<Affected> = self.table.lock().within(root).map(copy).collect();
        // Each directory on NTFS can be case-sensitive or not, so only the volume knows whether two spellings match.
        found.retain_mut(|handle| {
            let spelling: PathBuf = handle.path.components().take(root.components().count()).collect();
            handle.path = rebase(&handle.path, root, root);
            spelling == root || self.volume.is_same(&spelling, root)
        });
        found
    }

    /// Records that `from` is now `to`, and reopens the closed ones among `handles`.
    pub(crate) fn relocate(&self, handles: &[Affected], from: &Path, to: &Path) {
        for handle in handles {
            // After a failure, the next use of the handle tries again and reports the error.
            let _ = self.reopen(&handle.slot, &rebase(&handle.path, from, to));
        }
        // Move all at once and last, because the caller has no claim on a tombstone.
        let mut table = self.table.lock();
        handles.iter().for_each(|handle| table.relocate(handle.id, rebase(&handle.path, from, to)));
    }

    /// Stops tracking handles whose path no longer leads to their file. They are never reopened.
    pub(super) fn forget(&self, handles: &[Affected]) {
        handles.iter().for_each(|handle| drop(self.table.lock().remove(handle.id)));
    }

    fn reopen(&self, slot: &Slot, path: &Path) -> io::Result<()> {
        if slot.file.read().is_none() {
            let file = self.volume.reopen(path, slot.mode)?;
            slot.file.write().get_or_insert(file);
        }
        Ok(())
    }
}

#[derive(Debug)]
struct Handle {
    handles: Arc<Handles>,
    id: u64,
    slot: Arc<Slot>,
    sync: SyncMode,
}

impl Handle {
    /// Claims the file's current path, which may change during the wait.
    fn claim(&self) -> io::Result<(Claim<'_>, PathBuf)> {
        loop {
            let path = self.handles.table.lock().path(self.id).ok_or(ErrorKind::NotFound)?.clone();
            let claim = self.handles.claims.shared(&path);
            if self.handles.table.lock().path(self.id) == Some(&path) {
                return Ok((claim, path));
            }
        }
    }

    fn with_file<T>(&self, action: impl FnOnce(&dyn File) -> io::Result<T>) -> io::Result<T> {
        if let Some(file) = &*self.slot.file.read() {
            return action(&**file);
        }
        let (_claim, path) = self.claim()?;
        self.handles.retry(&[], || self.handles.reopen(&self.slot, &path))?;
        action(self.slot.file.read().as_deref().ok_or(ErrorKind::NotFound)?)
    }

    /// Runs an action that fails while another program has locked or mapped the file.
    fn with_retries<T>(&self, mut action: impl FnMut(&dyn File) -> io::Result<T>) -> io::Result<T> {
        self.with_file(|file| self.handles.retry(&[], || action(file)))
    }

    /// Runs an action that POSIX allows on a read-only handle, but Windows does not.
    fn with_write_access(&self, action: impl Fn(&dyn File) -> io::Result<()>) -> io::Result<()> {
        match self.with_file(&action) {
            Err(error) if self.slot.mode == OpenMode::Read && error.kind() == ErrorKind::PermissionDenied => {
                let (_claim, path) = self.claim()?;
                let file = self.handles.retry(&[], || self.handles.volume.reopen(&path, OpenMode::ReadWrite))?;
                action(&*file)
            }
            result => result,
        }
    }
}

impl File for Handle {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        self.with_retries(|file| file.read_at(buf, offset))
    }

    fn read_at_now(&self, buf: &mut [u8], offset: u64) -> io::Result<Option<usize>> {
        match self.slot.file.try_read().as_deref() {
            Some(Some(file)) => file.read_at_now(buf, offset),
            _ => Ok(None),
        }
    }

    fn write_vectored_at(&self, parts: &[IoSlice<'_>], offset: u64) -> io::Result<()> {
        self.with_retries(|file| file.write_vectored_at(parts, offset))
    }

    fn len(&self) -> io::Result<u64> {
        self.with_file(|file| file.len())
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.with_retries(|file| file.set_len(len))
    }

    fn sync(&self) -> io::Result<()> {
        match self.sync {
            SyncMode::Durable => self.with_write_access(|file| file.sync()),
            SyncMode::Ephemeral => Ok(()),
        }
    }

    fn is_deleted(&self) -> bool {
        self.handles.table.lock().path(self.id).is_none_or(is_tombstone)
    }

    fn set_modified_ms(&self, wall_ms: i64) -> io::Result<()> {
        self.with_write_access(|file| file.set_modified_ms(wall_ms))
    }
}

impl Drop for Handle {
    fn drop(&mut self) {
        let Ok((_claim, path)) = self.claim() else { return };
        *self.slot.file.write() = None;
        let mut table = self.handles.table.lock();
        table.remove(self.id);
        if is_tombstone(&path) && table.within(&path).next().is_none() {
            drop(table);
            self.handles.tombstones.discard(&*self.handles.volume, &path);
        }
    }
}
