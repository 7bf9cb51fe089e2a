//! `openat` and its relatives. A call that a signal interrupts is retried where `std` retries it.

use crate::dir::{Access, FileId, Identity, Status};
use rustix::fs::{self, AtFlags, FileType, Mode, OFlags, Stat};
use rustix::io::{Errno, retry_on_intr};
use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

#[derive(Debug)]
pub struct Handle(Option<OwnedFd>);

impl Handle {
    pub const CURRENT: Handle = Handle(None);

    fn fd(&self) -> BorrowedFd<'_> {
        self.0.as_ref().map_or(fs::CWD, AsFd::as_fd)
    }

    pub fn open_dir(&self, path: &Path) -> io::Result<Handle> {
        Ok(Handle(Some(open_dir(self.fd(), path, OFlags::empty())?)))
    }

    pub fn open(&self, path: &Path, access: Access) -> io::Result<File> {
        let flags = match access {
            Access::Read => OFlags::RDONLY,
            Access::ReadWrite => OFlags::RDWR,
            Access::Create => OFlags::RDWR | OFlags::CREATE,
            Access::CreateNew => OFlags::RDWR | OFlags::CREATE | OFlags::EXCL,
            Access::Overwrite => OFlags::WRONLY | OFlags::CREATE | OFlags::TRUNC,
            Access::CreatePrivate => OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL,
        };
        let mode = Mode::from_raw_mode(if access == Access::CreatePrivate { 0o600 } else { 0o666 });
        Ok(retry_on_intr(|| fs::openat(self.fd(), path, flags | OFlags::CLOEXEC, mode))?.into())
    }

    pub fn list(&self, path: &Path) -> io::Result<Vec<(OsString, Status)>> {
        let mut dir = fs::Dir::new(open_dir(self.fd(), path, OFlags::empty())?)?;
        let mut entries = Vec::new();
        for (name, _) in names(&mut dir)? {
            match fs::statat(dir.fd()?, &name, AtFlags::SYMLINK_NOFOLLOW) {
                Ok(stat) => entries.push((name, status(&stat))),
                Err(Errno::NOENT) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(entries)
    }

    pub fn status(&self, path: &Path) -> io::Result<Status> {
        Ok(status(&fs::statat(self.fd(), path, AtFlags::empty())?))
    }

    pub fn link_status(&self, path: &Path) -> io::Result<Status> {
        Ok(status(&fs::statat(self.fd(), path, AtFlags::SYMLINK_NOFOLLOW)?))
    }

    #[allow(clippy::unnecessary_cast, reason = "the types of the fields differ between systems")]
    pub fn identity(&self, path: &Path) -> io::Result<Identity> {
        let stat = fs::statat(self.fd(), path, AtFlags::empty())?;
        let changed_ns = i128::from(stat.st_ctime) * 1_000_000_000 + i128::from(stat.st_ctime_nsec);
        Ok(Identity { id: FileId { device: stat.st_dev as u64, inode: stat.st_ino as u64 }, changed_ns })
    }

    pub fn is_writable(&self, path: &Path) -> bool {
        fs::accessat(self.fd(), path, fs::Access::WRITE_OK, AtFlags::empty()).is_ok()
    }

    pub fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        if path.as_os_str().is_empty() {
            return Ok(());
        }
        let create = || match fs::mkdirat(self.fd(), path, Mode::from_raw_mode(0o777)) {
            Err(error) if error != Errno::NOENT && self.status(path).is_ok_and(|found| found.is_dir) => Ok(()),
            result => result,
        };
        match (create(), path.parent()) {
            (Err(Errno::NOENT), Some(parent)) => self.create_dir_all(parent).and_then(|()| Ok(create()?)),
            (result, _) => Ok(result?),
        }
    }

    pub fn remove_file(&self, path: &Path) -> io::Result<()> {
        Ok(fs::unlinkat(self.fd(), path, AtFlags::empty())?)
    }

    pub fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        if self.link_status(path)?.is_symlink { self.remove_file(path) } else { Ok(remove_tree(self.fd(), path)?) }
    }

    pub fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        Ok(fs::renameat(self.fd(), from, self.fd(), to)?)
    }

    pub fn hard_link(&self, from: &Path, to: &Path) -> io::Result<()> {
        Ok(fs::linkat(self.fd(), from, self.fd(), to, AtFlags::empty())?)
    }
}

fn open_dir(dir: BorrowedFd<'_>, path: &Path, flags: OFlags) -> Result<OwnedFd, Errno> {
    retry_on_intr(|| fs::openat(dir, path, flags | OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC, Mode::empty()))
}

/// Returns the entries of `dir`. Some file systems report each type as unknown.
fn names(dir: &mut fs::Dir) -> Result<Vec<(OsString, FileType)>, Errno> {
    let mut names = Vec::new();
    for entry in dir {
        let entry = entry?;
        let name = OsStr::from_bytes(entry.file_name().to_bytes());
        if name != "." && name != ".." {
            names.push((name.to_owned(), entry.file_type()));
        }
    }
    Ok(names)
}

/// Removes the directory `path` without following any symbolic link.
fn remove_tree(parent: BorrowedFd<'_>, path: &Path) -> Result<(), Errno> {
    let mut dir = fs::Dir::new(open_dir(parent, path, OFlags::NOFOLLOW)?)?;
    for (name, file_type) in names(&mut dir)? {
        let removed = match file_type {
            FileType::Directory | FileType::Unknown => remove_tree(dir.fd()?, Path::new(&name)),
            _ => Err(Errno::NOTDIR),
        };
        let removed = match removed {
            Err(Errno::NOTDIR | Errno::LOOP) => fs::unlinkat(dir.fd()?, &name, AtFlags::empty()),
            other => other,
        };
        // Another thread may have removed the entry.
        removed.or_else(|error| if error == Errno::NOENT { Ok(()) } else { Err(error) })?;
    }
    drop(dir);
    fs::unlinkat(parent, path, AtFlags::REMOVEDIR)
}

fn status(stat: &Stat) -> Status {
    let file_type = FileType::from_raw_mode(stat.st_mode);
    let modified_ms = i128::from(stat.st_mtime) * 1000 + i128::from(stat.st_mtime_nsec) / 1_000_000;
    Status {
        is_dir: file_type == FileType::Directory,
        is_symlink: file_type == FileType::Symlink,
        len: u64::try_from(stat.st_size).unwrap_or(0),
        modified_ms: i64::try_from(modified_ms.max(0)).unwrap_or(i64::MAX),
    }
}
