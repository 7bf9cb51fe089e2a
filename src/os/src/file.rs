//! Files: reads and writes at a position, syncs, and free space on a volume. A call that a signal interrupts is
//! retried. On Windows, a read or write at a position also moves the cursor, and syncing a file needs write access.

use crate::system::file as system;
use std::fs::File;
use std::io::{self, IoSlice};
use std::path::Path;
use std::time::Duration;

/// Whether [`read_cached_at`] ever reads. Where it does not, every read of a file may wait for the disk.
pub const READS_CACHED: bool = system::READS_CACHED;

/// Whether an open file can be replaced or deleted, and its directory renamed, as POSIX specifies.
pub const RENAMES_OPEN_FILES: bool = system::RENAMES_OPEN_FILES;

/// Whether `File::open` opens a directory. Where it does not, libraries skip their directory syncs.
pub const OPENS_DIRECTORIES: bool = cfg!(unix);

/// Whether a call failed because another program, such as a virus scanner, holds the file. Never true on Unix.
pub fn is_busy(error: &io::Error) -> bool {
    system::is_busy(error)
}

/// Whether an open file has lost its last name. Never true on Windows, where Ottla deletes only closed files.
pub fn is_unlinked(file: &File) -> bool {
    system::is_unlinked(file)
}

/// Repeats `attempt` for about two seconds while its error `is_transient`. `pause` waits between the attempts.
pub fn retry_while<T>(
    is_transient: impl Fn(&io::Error) -> bool,
    pause: impl Fn(Duration),
    mut attempt: impl FnMut() -> io::Result<T>,
) -> io::Result<T> {
    for pause_ms in [1, 2, 5, 10, 30, 50].into_iter().chain([100; 19]) {
        match attempt() {
            Err(error) if is_transient(&error) => pause(Duration::from_millis(pause_ms)),
            result => return result,
        }
    }
    attempt()
}

/// As `std::fs::rename`, but waits briefly if another program holds one of the files.
pub fn rename(from: &Path, to: &Path) -> io::Result<()> {
    retry_while(may_be_held, std::thread::sleep, || std::fs::rename(from, to))
}

/// As `std::fs::remove_file`, but waits briefly if another program holds the file.
pub fn remove(path: impl AsRef<Path>) -> io::Result<()> {
    retry_while(may_be_held, std::thread::sleep, || std::fs::remove_file(path.as_ref()))
}

/// Windows denies access when an open file is replaced, or a mapped one removed.
fn may_be_held(error: &io::Error) -> bool {
    is_busy(error) || (!RENAMES_OPEN_FILES && error.kind() == io::ErrorKind::PermissionDenied)
}

/// Opens a file for reading, or a directory for [`sync_all`].
pub fn open_file_or_dir(path: &Path) -> io::Result<File> {
    system::open_file_or_dir(path)
}

/// Reads up to `buf.len()` bytes; 0 at or past the end.
pub fn read_at(file: &File, buf: &mut [u8], offset: u64) -> io::Result<usize> {
    system::read_at(file, buf, offset)
}

/// Fills `buf`, or fails with `UnexpectedEof`.
pub fn read_exact_at(file: &File, buf: &mut [u8], offset: u64) -> io::Result<()> {
    system::read_exact_at(file, buf, offset)
}

/// As [`read_at`], from the page cache only. `None` if the read might wait for the disk.
pub fn read_cached_at(file: &File, buf: &mut [u8], offset: u64) -> io::Result<Option<usize>> {
    system::read_cached_at(file, buf, offset)
}

/// Reads a range into the page cache without copying it, and waits for the disk. Stops at the end of the file. Fails
/// with `Unsupported` unless [`READS_CACHED`].
pub fn cache(file: &File, offset: u64, len: usize) -> io::Result<()> {
    system::cache(file, offset, len)
}

/// Writes all of `parts`, one after the other. After an error any prefix may have been written.
pub fn write_all_at(file: &File, parts: &[IoSlice<'_>], offset: u64) -> io::Result<()> {
    system::write_all_at(file, parts, offset)
}

/// Blocks until the content and the length of a file are on disk.
pub fn sync_data(file: &File) -> io::Result<()> {
    system::sync_data(file)
}

/// As [`sync_data`], with all metadata. This is the sync for a directory.
pub fn sync_all(file: &File) -> io::Result<()> {
    system::sync_all(file)
}

/// Syncs everything in a log directory that lies on the directory's own file system.
pub fn sync_tree(dir: &Path) -> io::Result<()> {
    system::sync_tree(dir)
}

/// Allocates disk space for a range of a file. The contents of that range may be overwritten.
pub fn allocate(file: &File, offset: u64, bytes: u64) -> io::Result<()> {
    system::allocate(file, offset, bytes)
}

/// The size of a volume.
#[derive(Clone, Copy, Debug, Default)]
pub struct Space {
    pub total_bytes: u64,
    /// The free space available to this process.
    pub usable_bytes: u64,
    /// The limit on files and directories, or 0 if the file system has none.
    pub total_inodes: u64,
    pub usable_inodes: u64,
}

/// Returns the size of the volume that has `path`.
pub fn space(path: &Path) -> io::Result<Space> {
    system::space(path)
}

/// Whether the volume that has `path` keeps its files in memory, as a `tmpfs` does. Only Linux reports that.
pub fn is_in_memory(path: &Path) -> bool {
    system::is_in_memory(path)
}

pub fn is_writable(path: &Path) -> bool {
    system::is_writable(path)
}

/// Whether `point` is a mount whose content outlives the container of this process.
pub fn is_lasting_mount(point: &str) -> bool {
    system::is_lasting_mount(point)
}

pub fn symlink(target: &Path, link: &Path) -> io::Result<()> {
    system::symlink(target, link)
}

/// Makes a file that may be run as a program. It must not exist.
pub fn create_executable(path: &Path) -> io::Result<File> {
    system::create_executable(path)
}

/// Makes a file that only its owner may read and write. It must not exist.
pub fn create_private(path: &Path) -> io::Result<File> {
    system::create_private(path)
}

/// Makes a directory that only its owner may list and enter. It must not exist.
pub fn create_private_dir(path: &Path) -> io::Result<()> {
    system::create_private_dir(path)
}

/// Makes or reuses a private directory in a place where other users may create files too.
///
/// On Unix, an existing one is made private, and is rejected if another user owns it. What root has created or mounted
/// there is used as it is. Windows has a temporary directory for each user.
pub fn claim_private_dir(path: &Path) -> io::Result<()> {
    path.parent().map_or(Ok(()), std::fs::create_dir_all)?;
    match create_private_dir(path) {
        Err(_) if path.is_dir() => system::reuse_private_dir(path),
        result => result,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn more_parts_than_one_call_takes_land_at_the_offset_in_order() {
        let file = tempfile::tempfile().unwrap();
        let many: Vec<[u8; 4]> = (0..3000u32).map(u32::to_be_bytes).collect();
        let parts: Vec<IoSlice<'_>> = many.iter().map(|part| IoSlice::new(part)).collect();
        write_all_at(&file, &parts, 7).unwrap();
        let mut read = vec![0; 12_000];
        read_exact_at(&file, &mut read, 7).unwrap();
        assert_eq!(read, many.concat());
        assert_eq!(read_at(&file, &mut read, 12_007).unwrap(), 0);
    }

    #[test]
    fn private_files_are_new_and_usable_by_their_owner() {
        let root = tempfile::tempdir().unwrap();
        let dir = root.path().join("private");
        let path = dir.join("file");
        create_private_dir(&dir).unwrap();
        write_all_at(&create_private(&path).unwrap(), &[IoSlice::new(b"secret")], 0).unwrap();
        assert_eq!(create_private_dir(&dir).unwrap_err().kind(), io::ErrorKind::AlreadyExists);
        assert_eq!(create_private(&path).unwrap_err().kind(), io::ErrorKind::AlreadyExists);
        sync_all(&open_file_or_dir(&dir).unwrap()).unwrap();
        assert!(is_writable(&dir) && is_writable(&path));
        assert_eq!(std::fs::read(&path).unwrap(), b"secret");
    }

    #[test]
    fn a_volume_has_a_size_and_a_missing_path_has_none() {
        let dir = tempfile::tempdir().unwrap();
        let Space { total_bytes, usable_bytes, .. } = space(dir.path()).unwrap();
        assert!(0 < usable_bytes && usable_bytes <= total_bytes, "{usable_bytes} of {total_bytes}");
        assert_eq!(space(&dir.path().join("missing")).unwrap_err().kind(), io::ErrorKind::NotFound);
    }
}
