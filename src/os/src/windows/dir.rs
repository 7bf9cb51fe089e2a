//! Calls on paths. No directory is held open, so all relative paths begin at the working directory.

use super::file;
use crate::dir::{Access, Identity, Status};
use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::time::UNIX_EPOCH;

#[derive(Debug)]
pub struct Handle;

impl Handle {
    pub const CURRENT: Handle = Handle;

    pub fn open_dir(&self, _: &Path) -> io::Result<Handle> {
        Err(io::ErrorKind::Unsupported.into())
    }

    pub fn open(&self, path: &Path, access: Access) -> io::Result<File> {
        let mut options = File::options();
        options.read(true).write(true);
        match access {
            Access::Read => file::open_file_or_dir(path),
            Access::ReadWrite => options.open(path),
            Access::Create => options.create(true).open(path),
            Access::CreateNew => options.create_new(true).open(path),
            Access::Overwrite => File::create(path),
            Access::CreatePrivate => file::create_private(path),
        }
    }

    pub fn list(&self, path: &Path) -> io::Result<Vec<(OsString, Status)>> {
        let mut entries = Vec::new();
        for entry in fs::read_dir(path)? {
            let entry = entry?;
            match entry.metadata() {
                Ok(metadata) => entries.push((entry.file_name(), status(metadata))),
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => return Err(error),
            }
        }
        Ok(entries)
    }

    pub fn status(&self, path: &Path) -> io::Result<Status> {
        fs::metadata(path).map(status)
    }

    pub fn link_status(&self, path: &Path) -> io::Result<Status> {
        fs::symlink_metadata(path).map(status)
    }

    pub fn identity(&self, _: &Path) -> io::Result<Identity> {
        Err(io::ErrorKind::Unsupported.into())
    }

    pub fn is_writable(&self, path: &Path) -> bool {
        file::is_writable(path)
    }

    pub fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        fs::create_dir_all(path)
    }

    pub fn remove_file(&self, path: &Path) -> io::Result<()> {
        fs::remove_file(path)
    }

    pub fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        fs::remove_dir_all(path)
    }

    pub fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(from, to)
    }

    pub fn hard_link(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::hard_link(from, to)
    }
}

fn status(metadata: fs::Metadata) -> Status {
    let modified = metadata.modified().ok().and_then(|time| time.duration_since(UNIX_EPOCH).ok());
    Status {
        is_dir: metadata.is_dir(),
        is_symlink: metadata.is_symlink(),
        len: metadata.len(),
        modified_ms: modified.map_or(0, |since| i64::try_from(since.as_millis()).unwrap_or(i64::MAX)),
    }
}
