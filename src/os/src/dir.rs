//! Calls on paths that are relative to an open directory. They keep reaching that directory after it has been renamed,
//! unmounted or mounted over. Symbolic links inside it are followed as usual.
//!
//! Windows has only [`Dir::CURRENT`]. A directory with an open file cannot be renamed there.

use crate::system::dir as system;
use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

/// How a file is opened. All but `Read` also allow writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// An existing file or directory.
    Read,
    /// An existing file.
    ReadWrite,
    /// The file is created if it is missing.
    Create,
    /// The file must not exist.
    CreateNew,
    /// The file is created or emptied, and cannot be read.
    Overwrite,
    /// The file must not exist, and cannot be read by this handle or by other users.
    CreatePrivate,
}

/// Tells a file or directory from all others. It may change at a new mount, and on some file systems whenever the file
/// is not open, so it must never be stored on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileId {
    pub device: u64,
    pub inode: u64,
}

/// Which file a path leads to, and when that last changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Identity {
    pub id: FileId,
    /// The time of the last change of content or attributes (ctime), which a copy cannot preserve.
    pub changed_ns: i128,
}

/// The attributes of a file, directory or symbolic link.
#[derive(Clone, Copy, Debug)]
pub struct Status {
    pub is_dir: bool,
    pub is_symlink: bool,
    pub len: u64,
    /// Milliseconds since the epoch, or 0 for an earlier time.
    pub modified_ms: i64,
}

/// The directory at which relative paths begin.
#[derive(Debug)]
pub struct Dir {
    handle: system::Handle,
    path: PathBuf,
}

impl Dir {
    /// The working directory of the process.
    pub const CURRENT: Dir = Dir { handle: system::Handle::CURRENT, path: PathBuf::new() };

    /// Fails with `Unsupported` on Windows.
    pub fn open_dir(&self, path: &Path) -> io::Result<Dir> {
        Ok(Dir { handle: self.handle.open_dir(path)?, path: self.full_path(path) })
    }

    /// Returns `path` for a call that cannot begin at a directory. It leads elsewhere once this directory has moved.
    pub fn full_path(&self, path: &Path) -> PathBuf {
        self.path.join(path)
    }

    pub fn open(&self, path: &Path, access: Access) -> io::Result<File> {
        self.handle.open(path, access)
    }

    /// Lists a directory in any order. Symbolic links are described themselves, and an entry that is removed meanwhile
    /// may be left out.
    pub fn list(&self, path: &Path) -> io::Result<Vec<(OsString, Status)>> {
        self.handle.list(path)
    }

    /// Describes `path`, or its target if it is a symbolic link.
    pub fn status(&self, path: &Path) -> io::Result<Status> {
        self.handle.status(path)
    }

    /// Describes `path`, even if it is a symbolic link.
    pub fn link_status(&self, path: &Path) -> io::Result<Status> {
        self.handle.link_status(path)
    }

    /// Follows symbolic links, and needs no file descriptor. Fails with `Unsupported` on Windows.
    pub fn identity(&self, path: &Path) -> io::Result<Identity> {
        self.handle.identity(path)
    }

    /// Whether the permissions and the mount allow writes. Some file systems answer wrongly, so only a write is proof.
    pub fn is_writable(&self, path: &Path) -> bool {
        self.handle.is_writable(path)
    }

    /// Creates a directory and its parents. It is no error if the directory exists.
    pub fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        self.handle.create_dir_all(path)
    }

    pub fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.handle.remove_file(path)
    }

    /// Removes a directory with its contents. A symbolic link is removed, and its target is kept.
    pub fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        self.handle.remove_dir_all(path)
    }

    pub fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.handle.rename(from, to)
    }

    /// Gives a file a second name. A symbolic link is not followed.
    pub fn hard_link(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.handle.hard_link(from, to)
    }
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;
    use std::fs;

    fn names(dir: &Dir, path: &str) -> Vec<OsString> {
        let mut names: Vec<_> = dir.list(Path::new(path)).unwrap().into_iter().map(|(name, _)| name).collect();
        names.sort();
        names
    }

    #[test]
    fn every_call_follows_a_directory_whose_path_has_been_taken_over() {
        let root = tempfile::tempdir().unwrap();
        let [path, moved] = ["data", "moved"].map(|name| root.path().join(name));
        Dir::CURRENT.create_dir_all(&path).unwrap();
        let dir = Dir::CURRENT.open_dir(&path).unwrap();
        fs::rename(&path, &moved).unwrap();
        fs::create_dir(&path).unwrap();
        let id = |dir: &Dir, path: &Path| dir.identity(path).unwrap().id;
        assert_eq!(id(&dir, Path::new(".")), id(&Dir::CURRENT, &moved));
        assert_ne!(id(&dir, Path::new(".")), id(&Dir::CURRENT, &path));

        dir.create_dir_all(Path::new("a/b/c")).unwrap();
        dir.create_dir_all(Path::new("a/b/")).unwrap();
        dir.open(Path::new("a/b/c/file"), Access::Create).unwrap().set_len(3).unwrap();
        dir.open(Path::new("old"), Access::CreateNew).unwrap();
        dir.rename(Path::new("old"), Path::new("new")).unwrap();
        assert_eq!(names(&dir, "."), ["a", "new"]);
        assert_eq!(dir.status(Path::new("a/b/c/file")).unwrap().len, 3);
        assert_eq!(fs::metadata(moved.join("a/b/c/file")).unwrap().len(), 3);
        assert!(dir.is_writable(Path::new(".")));
        assert_eq!(fs::read_dir(&path).unwrap().count(), 0);
        dir.hard_link(Path::new("new"), Path::new("a/linked")).unwrap();
        assert_eq!(id(&dir, Path::new("a/linked")), id(&dir, Path::new("new")));
        dir.remove_dir_all(Path::new("a")).unwrap();
        dir.remove_file(Path::new("new")).unwrap();
        assert_eq!(fs::read_dir(&moved).unwrap().count(), 0);
    }

    #[test]
    fn a_removed_directory_is_not_created_again() {
        let root = tempfile::tempdir().unwrap();
        let path = root.path().join("data");
        fs::create_dir(&path).unwrap();
        let dir = Dir::CURRENT.open_dir(&path).unwrap();
        fs::remove_dir(&path).unwrap();
        assert_eq!(dir.create_dir_all(Path::new("./t-0/a")).unwrap_err().kind(), io::ErrorKind::NotFound);
        assert!(!path.exists());
    }

    #[test]
    fn a_removal_keeps_the_targets_of_links() {
        let root = tempfile::tempdir().unwrap();
        let dir = Dir::CURRENT.open_dir(root.path()).unwrap();
        for name in ["target/kept", "log"] {
            dir.create_dir_all(Path::new(name)).unwrap();
        }
        for link in ["link", "log/link"] {
            crate::file::symlink(&root.path().join("target"), &root.path().join(link)).unwrap();
        }
        assert!(dir.list(Path::new("log")).unwrap()[0].1.is_symlink && dir.status(Path::new("link")).unwrap().is_dir);
        assert_eq!(names(&dir, "link"), ["kept"]);
        for name in ["link", "log"] {
            dir.remove_dir_all(Path::new(name)).unwrap();
        }
        assert_eq!(names(&dir, "."), ["target"]);
        assert_eq!(names(&dir, "target"), ["kept"]);
    }

    #[test]
    fn errors_are_those_of_the_standard_library() {
        let root = tempfile::tempdir().unwrap();
        let [file, missing] = ["file", "missing"].map(|name| root.path().join(name));
        fs::write(&file, "").unwrap();
        let kind = |result: io::Result<()>| result.unwrap_err().kind();
        for path in [&file, &missing] {
            assert_eq!(kind(Dir::CURRENT.remove_dir_all(path)), kind(fs::remove_dir_all(path)));
            assert_eq!(kind(Dir::CURRENT.list(path).map(drop)), kind(fs::read_dir(path).map(drop)));
        }
        for path in [&file, &file.join("below")] {
            assert_eq!(kind(Dir::CURRENT.create_dir_all(path)), kind(fs::create_dir_all(path)));
        }
        assert_eq!(kind(Dir::CURRENT.open(&file, Access::CreateNew).map(drop)), io::ErrorKind::AlreadyExists);
        assert_eq!(kind(Dir::CURRENT.open(&missing, Access::ReadWrite).map(drop)), io::ErrorKind::NotFound);
    }
}
