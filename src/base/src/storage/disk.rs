//! The real disk.

use super::windows::{self, Emulated, Strict, Volume};
use super::{DirEntry, Failure, File, Link, OpenMode, Space, Storage, SyncMode, sync_error};
use ottla_os::file as os;
use ottla_os::path::verbatim;
use std::fs;
use std::io::{self, IoSlice, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

/// There is one for the process, because a rename must find the files that any `DiskStorage` has opened.
static DURABLE: LazyLock<Emulated> = LazyLock::new(|| {
    let volume = Arc::new(SystemVolume { sync: SyncMode::Durable });
    Emulated::new(if windows::is_under_test() { Arc::new(Strict::new(volume)) } else { volume })
});

fn is_emulated() -> bool {
    !os::RENAMES_OPEN_FILES || windows::is_under_test()
}

/// The machine's file system.
#[derive(Clone, Copy, Debug)]
pub struct DiskStorage {
    sync: SyncMode,
}

impl DiskStorage {
    /// A view of the file system.
    pub const fn new(sync: SyncMode) -> DiskStorage {
        DiskStorage { sync }
    }

    /// Closes this process's files below `dir`, if they could prevent its removal. Their handles fail from then on.
    pub fn close_within(dir: &Path) {
        if is_emulated() {
            DURABLE.close_within(&verbatim(dir));
            ottla_os::lock::close_within(dir);
        }
    }

    fn backend(&self) -> &'static dyn Storage {
        static EPHEMERAL: LazyLock<Emulated> = LazyLock::new(|| DURABLE.ephemeral());
        match self.sync {
            SyncMode::Durable if is_emulated() => &*DURABLE,
            SyncMode::Ephemeral if is_emulated() => &*EPHEMERAL,
            SyncMode::Durable => &SystemVolume { sync: SyncMode::Durable },
            SyncMode::Ephemeral => &SystemVolume { sync: SyncMode::Ephemeral },
        }
    }
}

impl Storage for DiskStorage {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        self.backend().open(&verbatim(path), mode)
    }

    fn read_dir(&self, path: &Path) -> io::Result<Vec<DirEntry>> {
        self.backend().read_dir(&verbatim(path))
    }

    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        self.backend().create_dir_all(&verbatim(path))
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.backend().remove_file(&verbatim(path))
    }

    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        self.backend().remove_dir_all(&verbatim(path))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.backend().rename(&verbatim(from), &verbatim(to))
    }

    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        self.backend().sync_dir(&verbatim(path))
    }

    fn exists(&self, path: &Path) -> bool {
        self.backend().exists(&verbatim(path))
    }

    fn sync_all(&self, path: &Path) -> io::Result<()> {
        self.backend().sync_all(&verbatim(path))
    }

    fn space(&self, path: &Path) -> io::Result<Space> {
        self.backend().space(&verbatim(path))
    }

    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        self.backend().read(&verbatim(path))
    }

    fn write_atomically(&self, path: &Path, content: &[u8]) -> io::Result<()> {
        self.backend().write_atomically(&verbatim(path), content)
    }
}

/// The file system with the operating system's own behaviour.
#[derive(Debug)]
pub(super) struct SystemVolume {
    pub sync: SyncMode,
}

#[derive(Debug)]
struct DiskFile {
    file: fs::File,
    sync: SyncMode,
}

impl File for DiskFile {
    fn set_modified_ms(&self, wall_ms: i64) -> io::Result<()> {
        let since = Duration::from_millis(u64::try_from(wall_ms).unwrap_or(0));
        self.file.set_modified(std::time::SystemTime::UNIX_EPOCH + since)
    }

    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        os::read_at(&self.file, buf, offset)
    }

    fn read_at_now(&self, buf: &mut [u8], offset: u64) -> io::Result<Option<usize>> {
        os::read_cached_at(&self.file, buf, offset)
    }

    fn write_vectored_at(&self, parts: &[IoSlice<'_>], offset: u64) -> io::Result<()> {
        os::write_all_at(&self.file, parts, offset)
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.file.set_len(len)
    }

    fn sync(&self) -> io::Result<()> {
        match self.sync {
            // A file system may treat directory entries as metadata, which `fdatasync` can skip. Use a full sync.
            SyncMode::Durable if self.file.metadata()?.is_dir() => os::sync_all(&self.file).map_err(sync_error),
            SyncMode::Durable => os::sync_data(&self.file).map_err(sync_error),
            SyncMode::Ephemeral => Ok(()),
        }
    }

    fn is_deleted(&self) -> bool {
        os::is_unlinked(&self.file)
    }

    fn as_std(&self) -> Option<&fs::File> {
        Some(&self.file)
    }
}

impl Storage for SystemVolume {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        let mut options = fs::OpenOptions::new();
        options.read(true).write(true);
        let file = match mode {
            OpenMode::Read => os::open_file_or_dir(path),
            OpenMode::ReadWrite => options.open(path),
            OpenMode::Create => options.create(true).open(path),
            OpenMode::CreateNew => options.create_new(true).open(path),
        }?;
        Ok(Arc::new(DiskFile { file, sync: self.sync }))
    }

    fn read_dir(&self, path: &Path) -> io::Result<Vec<DirEntry>> {
        let mut out = Vec::new();
        for entry in fs::read_dir(path)? {
            let entry = entry?;
            let meta = match entry.metadata() {
                Ok(meta) => meta,
                // Skip an entry that was removed after it was listed.
                Err(e) if e.kind() == io::ErrorKind::NotFound => continue,
                Err(e) => return Err(e),
            };
            out.push(dir_entry(&entry.path(), meta)?);
        }
        out.sort();
        Ok(out)
    }

    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        fs::create_dir_all(path)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        fs::remove_file(path)
    }

    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        fs::remove_dir_all(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(from, to)
    }

    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        match self.sync {
            SyncMode::Durable => os::sync_all(&os::open_file_or_dir(path)?).map_err(sync_error),
            SyncMode::Ephemeral => Ok(()),
        }
    }

    fn exists(&self, path: &Path) -> bool {
        path.exists()
    }

    fn sync_all(&self, path: &Path) -> io::Result<()> {
        match self.sync {
            SyncMode::Durable => os::sync_tree(path),
            SyncMode::Ephemeral => Ok(()),
        }
    }

    fn space(&self, path: &Path) -> io::Result<Space> {
        os::space(path)
    }

    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        fs::read(path)
    }

    fn write_atomically(&self, path: &Path, content: &[u8]) -> io::Result<()> {
        let mut tmp = path.as_os_str().to_owned();
        tmp.push(".tmp");
        let tmp = PathBuf::from(tmp);
        let mut file = fs::File::create(&tmp)?;
        file.write_all(content)?;
        if self.sync == SyncMode::Durable {
            os::sync_all(&file)?;
        }
        drop(file);
        fs::rename(&tmp, path)?;
        match path.parent() {
            Some(dir) => self.sync_dir(dir),
            None => Ok(()),
        }
    }
}

impl Volume for SystemVolume {
    fn describe(&self, path: &Path) -> io::Result<DirEntry> {
        dir_entry(path, fs::symlink_metadata(path)?)
    }

    fn is_same(&self, first: &Path, second: &Path) -> bool {
        matches!((first.canonicalize(), second.canonicalize()), (Ok(first), Ok(second)) if first == second)
    }

    fn reopen(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        self.open(path, mode)
    }

    fn link(&self, path: &Path, tombstone: &Path) -> io::Result<()> {
        match fs::hard_link(path, tombstone) {
            // FAT and some network shares have no hard links.
            Err(error) if !os::is_busy(&error) => fs::copy(path, tombstone).map(drop),
            linked => linked,
        }
    }

    fn discard(&self, tombstone: &Path) -> io::Result<()> {
        fs::remove_file(tombstone)
    }

    fn pause(&self, duration: Duration) {
        std::thread::sleep(duration);
    }
}

/// Describes `path`, or its target if `meta` says that it is a symbolic link.
fn dir_entry(path: &Path, meta: fs::Metadata) -> io::Result<DirEntry> {
    let (meta, link) = match meta.is_symlink().then(|| fs::metadata(path)) {
        None => (meta, None),
        Some(Ok(target)) => (target, Some(Link::Followed)),
        Some(Err(e)) if Failure::of(&e).passes() => return Err(e),
        Some(Err(_)) => (meta, Some(Link::Broken)),
    };
    let modified = meta.modified().ok().and_then(|t| t.duration_since(std::time::UNIX_EPOCH).ok());
    Ok(DirEntry {
        link,
        name: path.file_name().unwrap_or_default().to_string_lossy().into_owned(),
        is_dir: meta.is_dir(),
        len: if meta.is_dir() { 0 } else { meta.len() },
        modified_ms: modified.map_or(0, |d| i64::try_from(d.as_millis()).unwrap_or(i64::MAX)),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reader_outlives_the_deletion_of_a_topic_with_any_name() {
        let root = tempfile::tempdir().unwrap();
        let [disk, other] = [SyncMode::Durable, SyncMode::Ephemeral].map(DiskStorage::new);
        for topic in ["aux", "con.x", "dots..", &"x".repeat(249)] {
            let [dir, deleted] = ["0", "0.d"].map(|suffix| root.path().join(format!("{topic}-{suffix}")));
            disk.create_dir_all(&dir).unwrap();
            disk.write_atomically(&dir.join("0.log"), b"old").unwrap();
            let [reader, open_dir] = [&dir.join("0.log"), &dir].map(|path| disk.open(path, OpenMode::Read).unwrap());
            other.write_atomically(&dir.join("0.log"), b"newer").unwrap();
            other.rename(&dir, &deleted).unwrap();
            reader.sync().and_then(|()| open_dir.sync()).unwrap();
            other.remove_dir_all(&deleted).unwrap();
            assert_eq!(reader.len().unwrap(), 3);
        }
        assert_eq!(fs::read_dir(root.path()).unwrap().count(), 0);
    }

    #[test]
    fn atomic_write_replaces_and_leaves_no_temporary_file() {
        let dir = tempfile::tempdir().unwrap();
        let disk = DiskStorage::new(SyncMode::Durable);
        let path = dir.path().join("checkpoint");
        disk.write_atomically(&path, b"one").unwrap();
        disk.write_atomically(&path, b"two").unwrap();
        assert_eq!(disk.read(&path).unwrap(), b"two");
        assert_eq!(disk.read_dir(dir.path()).unwrap().len(), 1);
    }
}
