//! The real disk.

use super::windows::{self, Emulated, Strict, Volume};
use super::{DirEntry, Failure, File, Identity, Link, OpenMode, Space, Storage, SyncMode, sync_error};
use ottla_os::dir::{Access, Dir, Status};
use ottla_os::file as os;
use ottla_os::path::verbatim;
use std::fs;
use std::io::{self, IoSlice, Read};
use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

/// There is one for the process, because a rename must find the files that any `DiskStorage` has opened.
static DURABLE: LazyLock<Emulated> = LazyLock::new(|| {
    let volume = Arc::new(SystemVolume::new(SyncMode::Durable));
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
        static PLAIN_DURABLE: SystemVolume = SystemVolume::new(SyncMode::Durable);
        static PLAIN_EPHEMERAL: SystemVolume = SystemVolume::new(SyncMode::Ephemeral);
        match self.sync {
            SyncMode::Durable if is_emulated() => &*DURABLE,
            SyncMode::Ephemeral if is_emulated() => &*EPHEMERAL,
            SyncMode::Durable => &PLAIN_DURABLE,
            SyncMode::Ephemeral => &PLAIN_EPHEMERAL,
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

    fn create_private(&self, path: &Path) -> io::Result<()> {
        self.backend().create_private(&verbatim(path))
    }

    fn open_dir(&self, path: &Path) -> io::Result<Arc<dyn Storage>> {
        self.backend().open_dir(&verbatim(path))
    }

    fn identity(&self, path: &Path) -> io::Result<Identity> {
        self.backend().identity(&verbatim(path))
    }

    fn seems_writable(&self, path: &Path) -> bool {
        self.backend().seems_writable(&verbatim(path))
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
    sync: SyncMode,
    dir: Dir,
}

impl SystemVolume {
    pub(crate) const fn new(sync: SyncMode) -> SystemVolume {
        SystemVolume { sync, dir: Dir::CURRENT }
    }

    fn fsync(&self, file: &fs::File, path: &Path) -> io::Result<()> {
        os::sync_all(file).map_err(|error| failed_sync("fsync", &self.dir.full_path(path), error))
    }

    /// Describes `path`, or its target if `status` says that it is a symbolic link.
    fn entry(&self, path: &Path, status: Status) -> io::Result<DirEntry> {
        let (status, link) = match status.is_symlink.then(|| self.dir.status(path)) {
            None => (status, None),
            Some(Ok(target)) => (target, Some(Link::Followed)),
            Some(Err(e)) if Failure::of(&e).passes() => return Err(e),
            Some(Err(_)) => (status, Some(Link::Broken)),
        };
        Ok(DirEntry {
            link,
            name: path.file_name().unwrap_or_default().to_string_lossy().into_owned(),
            is_dir: status.is_dir,
            len: if status.is_dir { 0 } else { status.len },
            modified_ms: status.modified_ms,
        })
    }
}

#[derive(Debug)]
struct DiskFile {
    file: fs::File,
    sync: SyncMode,
    /// The path at which the file was opened, for error messages.
    path: Box<Path>,
}

/// Adds the system call and the path to the error of a sync, because the operating system's text has neither.
fn failed_sync(call: &str, path: &Path, error: io::Error) -> io::Error {
    let path = PathBuf::from_iter(path.components());
    sync_error(io::Error::new(error.kind(), format!("{call} of {} failed: {error}", path.display())))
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

    fn cache(&self, offset: u64, len: usize) -> io::Result<()> {
        os::cache(&self.file, offset, len)
    }

    fn write_vectored_at(&self, parts: &[IoSlice<'_>], offset: u64) -> io::Result<()> {
        os::write_all_at(&self.file, parts, offset)
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        // ext4 writes a file out when it is closed after a truncation to zero, even if it was new.
        if len == 0 && self.is_empty()? {
            return Ok(());
        }
        self.file.set_len(len)
    }

    fn sync(&self) -> io::Result<()> {
        match self.sync {
            // A file system may treat directory entries as metadata, which `fdatasync` can skip. Use a full sync.
            SyncMode::Durable if self.file.metadata()?.is_dir() => {
                os::sync_all(&self.file).map_err(|error| failed_sync("fsync", &self.path, error))
            }
            SyncMode::Durable => os::sync_data(&self.file).map_err(|error| failed_sync("fdatasync", &self.path, error)),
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
        let access = match mode {
            OpenMode::Read => Access::Read,
            OpenMode::ReadWrite => Access::ReadWrite,
            OpenMode::Create => Access::Create,
            OpenMode::CreateNew => Access::CreateNew,
        };
        let file = self.dir.open(path, access)?;
        Ok(Arc::new(DiskFile { file, sync: self.sync, path: self.dir.full_path(path).into() }))
    }

    fn read_dir(&self, path: &Path) -> io::Result<Vec<DirEntry>> {
        let entries = self.dir.list(path)?.into_iter().map(|(name, status)| self.entry(&path.join(name), status));
        let mut entries = entries.collect::<io::Result<Vec<_>>>()?;
        entries.sort();
        Ok(entries)
    }

    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        self.dir.create_dir_all(path)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.dir.remove_file(path)
    }

    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        self.dir.remove_dir_all(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.dir.rename(from, to)
    }

    fn hard_link(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.dir.hard_link(from, to)
    }

    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        match self.sync {
            SyncMode::Durable => self.fsync(&self.dir.open(path, Access::Read)?, path),
            SyncMode::Ephemeral => Ok(()),
        }
    }

    fn exists(&self, path: &Path) -> bool {
        self.dir.status(path).is_ok()
    }

    fn sync_all(&self, path: &Path) -> io::Result<()> {
        match self.sync {
            SyncMode::Durable => os::sync_tree(&self.dir.full_path(path)),
            SyncMode::Ephemeral => Ok(()),
        }
    }

    fn space(&self, path: &Path) -> io::Result<Space> {
        os::space(&self.dir.full_path(path))
    }

    fn create_private(&self, path: &Path) -> io::Result<()> {
        self.dir.open(path, Access::CreatePrivate).map(drop)
    }

    fn open_dir(&self, path: &Path) -> io::Result<Arc<dyn Storage>> {
        Ok(Arc::new(SystemVolume { sync: self.sync, dir: self.dir.open_dir(path)? }))
    }

    fn identity(&self, path: &Path) -> io::Result<Identity> {
        self.dir.identity(path)
    }

    fn seems_writable(&self, path: &Path) -> bool {
        self.dir.is_writable(path)
    }

    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        let mut content = Vec::new();
        self.dir.open(path, Access::Read)?.read_to_end(&mut content)?;
        Ok(content)
    }

    fn write_atomically(&self, path: &Path, content: &[u8]) -> io::Result<()> {
        let mut tmp = path.as_os_str().to_owned();
        tmp.push(".tmp");
        let tmp = PathBuf::from(tmp);
        let file = self.dir.open(&tmp, Access::Overwrite)?;
        os::write_all_at(&file, &[IoSlice::new(content)], 0)?;
        if self.sync == SyncMode::Durable {
            self.fsync(&file, &tmp)?;
        }
        drop(file);
        self.dir.rename(&tmp, path)?;
        match path.parent() {
            Some(dir) => self.sync_dir(dir),
            None => Ok(()),
        }
    }
}

impl Volume for SystemVolume {
    fn describe(&self, path: &Path) -> io::Result<DirEntry> {
        self.entry(path, self.dir.link_status(path)?)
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
    fn only_a_file_with_content_is_truncated() {
        let root = tempfile::tempdir().unwrap();
        let disk = SystemVolume::new(SyncMode::Ephemeral);
        let file = disk.open(&root.path().join("new"), OpenMode::Create).unwrap();
        // A truncation would update the modification time.
        file.set_modified_ms(1_000_000_000_000).unwrap();
        file.set_len(0).unwrap();
        assert_eq!(disk.read_dir(root.path()).unwrap()[0].modified_ms, 1_000_000_000_000);
        file.write_all_at(b"old", 0).unwrap();
        file.set_len(0).unwrap();
        assert_eq!(file.len().unwrap(), 0);
    }

    #[test]
    fn a_failed_sync_names_the_call_and_the_path_and_keeps_its_class() {
        use io::ErrorKind::{InvalidInput, OutOfMemory, ResourceBusy, StorageFull};
        let path = Path::new("data").join("t-0");
        for (kind, failure) in [
            (InvalidInput, Failure::File),
            (StorageFull, Failure::Space),
            (OutOfMemory, Failure::Device),
            (ResourceBusy, Failure::Device),
        ] {
            let error = failed_sync("fsync", Path::new("data/./t-0"), kind.into());
            assert_eq!(error.to_string(), format!("fsync of {} failed: {kind}", path.display()));
            assert_eq!(Failure::of(&error), failure, "{kind}");
        }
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
