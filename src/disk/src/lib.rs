//! The interface for all disk access by state machines: a synchronous trait with two implementations, [`DiskStorage`]
//! and the simulated disk of `sim`. Both behave as POSIX specifies, on Windows too (`windows`).
//!
//! State machines append and read cached data inline. Calls that may block for long (fsync, unlink, directory sync) are
//! requested as effects, and made by the code that executes those effects.
//!
//! Invariants: a file handle may be used from several threads (positions are explicit); a failed `sync` is never
//! retried on the same file by a caller (the kernel may have dropped the dirty pages).

pub mod failure;
mod real;
pub mod sim;
mod windows;

pub use failure::Failure;
pub use ottla_os::dir::{FileId, Identity};
pub use ottla_os::file::Space;
pub use real::DiskStorage;
pub use sim::SimStorage;

use std::fmt::Debug;
use std::fs;
use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// How a file is opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OpenMode {
    /// Opens an existing file or directory read-only. On a directory, [`File::sync`] is equivalent to
    /// [`Storage::sync_dir`], but still works when the process has run out of file descriptors.
    Read,
    /// Must exist; reads and writes.
    ReadWrite,
    /// Created when missing; reads and writes; an existing content is kept.
    Create,
    /// Must not exist; reads and writes.
    CreateNew,
}

/// One entry of a directory.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct DirEntry {
    /// File name without its directory.
    pub name: String,
    /// Whether it is a directory.
    pub is_dir: bool,
    /// Length in bytes (0 for directories).
    pub len: u64,
    /// Modification time, milliseconds since the epoch.
    pub modified_ms: i64,
    /// `None` unless it is a symbolic link.
    pub link: Option<Link>,
}

/// The state of a symbolic link. Operators leave links when they move segments or partitions to another disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Link {
    /// The link was resolved, and the entry describes its target.
    Followed,
    /// The target is unreachable, for example because its disk is not mounted.
    Broken,
}

/// An open file. Positions are explicit, so handles are shared freely.
pub trait File: Send + Sync + Debug {
    /// Reads up to `buf.len()` bytes at `offset`; 0 at or past the end.
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize>;

    /// A non-blocking [`File::read_at`]. Returns `None` if the read would wait for the disk, or if that cannot be
    /// determined without waiting. The read may be short if the page cache holds only part of the range.
    fn read_at_now(&self, buf: &mut [u8], offset: u64) -> io::Result<Option<usize>> {
        self.read_at(buf, offset).map(Some)
    }

    /// Reads a range into the page cache, so that a zero-copy send of it does not wait for the disk.
    fn cache(&self, _offset: u64, _len: usize) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Writes all of `parts`, one after the other, from `offset`. On an error any prefix may have been written.
    fn write_vectored_at(&self, parts: &[IoSlice<'_>], offset: u64) -> io::Result<()>;

    /// Current length in bytes.
    fn len(&self) -> io::Result<u64>;

    /// Whether the file holds no byte.
    fn is_empty(&self) -> io::Result<bool> {
        Ok(self.len()? == 0)
    }

    /// Truncates the file, or extends it with zeros, to `len` bytes.
    fn set_len(&self, len: u64) -> io::Result<()>;

    /// Returns when data and length are on disk (fdatasync). An error is final (`sync_error`).
    fn sync(&self) -> io::Result<()>;

    /// Sets the modification time. The default implementation does nothing.
    fn set_modified_ms(&self, _wall_ms: i64) -> io::Result<()> {
        Ok(())
    }

    /// Whether the file is known to be deleted, so that only its handles keep its disk space in use. May block.
    fn is_deleted(&self) -> bool {
        false
    }

    /// The underlying file for zero-copy sends; `None` on a simulated disk and on Windows.
    fn as_std(&self) -> Option<&fs::File> {
        None
    }

    /// Writes all of `bytes` at `offset`.
    fn write_all_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.write_vectored_at(&[IoSlice::new(bytes)], offset)
    }

    /// Fills `buf` from `offset`, or fails with `UnexpectedEof`.
    fn read_exact_at(&self, mut buf: &mut [u8], mut offset: u64) -> io::Result<()> {
        while !buf.is_empty() {
            match self.read_at(buf, offset)? {
                0 => return Err(io::ErrorKind::UnexpectedEof.into()),
                n => {
                    buf = &mut buf[n..];
                    offset += n as u64;
                }
            }
        }
        Ok(())
    }
}

/// A tree of files.
pub trait Storage: Send + Sync + Debug {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>>;
    /// Entries of a directory, sorted by name.
    fn read_dir(&self, path: &Path) -> io::Result<Vec<DirEntry>>;
    /// Makes a directory and its parents; fine when it exists.
    fn create_dir_all(&self, path: &Path) -> io::Result<()>;
    fn remove_file(&self, path: &Path) -> io::Result<()>;
    /// Removes a directory with all that it holds.
    fn remove_dir_all(&self, path: &Path) -> io::Result<()>;
    /// Renames atomically, replacing a file at `to`.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    /// Returns when the entries of a directory (creations, renames, removals) are on disk. An error of the sync itself
    /// is final (`sync_error`); opening the directory can also fail.
    fn sync_dir(&self, path: &Path) -> io::Result<()>;
    /// Whether something is at `path`.
    fn exists(&self, path: &Path) -> bool;

    /// Flushes everything in the log directory `path` to disk in one operation, which makes thousands of subsequent
    /// syncs cheap.
    fn sync_all(&self, path: &Path) -> io::Result<()>;

    /// Returns the size and free space of the volume that holds `path`. A wrapping implementation must forward this
    /// call, or the free-space margin is not enforced.
    fn space(&self, _path: &Path) -> io::Result<Space> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Creates an empty file that only its owner may read and write. It must not exist. The default implementation
    /// suits a storage that wraps the machine's file system.
    fn create_private(&self, path: &Path) -> io::Result<()> {
        ottla_os::file::create_private(path).map(drop)
    }

    /// Holds the directory `path` open, and returns a storage whose relative paths begin there. They stay in that
    /// directory, whatever `path` leads to later. A storage that supports this also supports [`Storage::identity`].
    fn open_dir(&self, _path: &Path) -> io::Result<Arc<dyn Storage>> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Gives a file a second name. Only the storage that [`Storage::open_dir`] returns supports this.
    fn hard_link(&self, _from: &Path, _to: &Path) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Returns which file or directory `path` leads to now.
    fn identity(&self, _path: &Path) -> io::Result<Identity> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// False if permissions or a read-only mount seem to prevent writes to `path`. Only a write can confirm that.
    fn seems_writable(&self, _path: &Path) -> bool {
        true
    }

    /// Reads a small file completely.
    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        let file = self.open(path, OpenMode::Read)?;
        let mut out = vec![0; usize::try_from(file.len()?).map_err(|_| io::ErrorKind::FileTooLarge)?];
        file.read_exact_at(&mut out, 0)?;
        Ok(out)
    }

    /// Replaces a small file so that a crash leaves the old or the new content: `<path>.tmp`, fsync, rename, fsync of
    /// the directory (`CheckpointFile.write`).
    fn write_atomically(&self, path: &Path, content: &[u8]) -> io::Result<()> {
        let mut tmp = path.as_os_str().to_owned();
        tmp.push(".tmp");
        let tmp = PathBuf::from(tmp);
        let file = self.open(&tmp, OpenMode::Create)?;
        file.set_len(0)?;
        file.write_all_at(content, 0)?;
        file.sync()?;
        drop(file);
        self.rename(&tmp, path)?;
        match path.parent() {
            Some(dir) => self.sync_dir(dir),
            None => Ok(()),
        }
    }
}

/// Copies a file to a new one, and syncs that. Its directory is not synced.
pub fn copy_file(storage: &dyn Storage, from: &Path, to: &Path) -> io::Result<()> {
    const CHUNK_BYTES: u64 = 1 << 20;
    let from = storage.open(from, OpenMode::Read)?;
    let to = storage.open(to, OpenMode::CreateNew)?;
    let len = from.len()?;
    let mut position = 0;
    while position < len {
        let mut bytes = vec![0; usize::try_from(CHUNK_BYTES.min(len - position)).map_err(io::Error::other)?];
        from.read_exact_at(&mut bytes, position)?;
        to.write_all_at(&bytes, position)?;
        position += bytes.len() as u64;
    }
    to.sync()
}

/// Converts the error of a failed sync so that it is never retried. The kernel discards the data that it could not
/// write, so a second sync would succeed. An out-of-memory error, which is retriable for other calls, must therefore
/// not be reported as one here.
pub(crate) fn sync_error(error: io::Error) -> io::Error {
    match error.kind() {
        io::ErrorKind::OutOfMemory | io::ErrorKind::Interrupted => io::Error::other(error),
        _ if failure::is_busy(&error) => io::Error::other(error),
        _ => error,
    }
}

/// Whether a sync reaches the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SyncMode {
    /// `fdatasync` and directory syncs are carried out.
    Durable,
    /// Syncs return immediately. This is for `--ephemeral`, where data does not outlive the process.
    Ephemeral,
}
