//! Files. A call that a signal interrupts is retried.

use rustix::fs::{Access, FlockOperation, access, fcntl_lock};
use rustix::io::{Errno, pread, pwritev, retry_on_intr};
use std::fs::{self, DirBuilder, File};
use std::io::{self, IoSlice};
use std::os::unix::fs::{DirBuilderExt, FileExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::Path;

#[cfg(target_vendor = "apple")]
pub use crate::apple::space;
pub use crate::variant::{
    READS_CACHED, allocate, cache, is_in_memory, is_lasting_mount, read_cached_at, sync_all, sync_data, sync_tree,
    try_lock, unlock,
};

pub const RENAMES_OPEN_FILES: bool = true;

/// `IOV_MAX`: the kernel rejects a vectored write with more buffers.
const PARTS_MAX: usize = 1024;

pub fn is_unlinked(file: &File) -> bool {
    file.metadata().is_ok_and(|metadata| metadata.nlink() == 0)
}

pub fn is_busy(_: &io::Error) -> bool {
    false
}

pub fn open_file_or_dir(path: &Path) -> io::Result<File> {
    File::open(path)
}

pub fn read_at(file: &File, buf: &mut [u8], offset: u64) -> io::Result<usize> {
    Ok(retry_on_intr(|| pread(file, &mut *buf, offset))?)
}

pub fn read_exact_at(file: &File, buf: &mut [u8], offset: u64) -> io::Result<()> {
    file.read_exact_at(buf, offset)
}

pub fn write_all_at(file: &File, parts: &[IoSlice<'_>], mut offset: u64) -> io::Result<()> {
    if let [one] = parts {
        return file.write_all_at(one, offset);
    }
    let total: usize = parts.iter().map(|part| part.len()).sum();
    let mut written = write_some_at(file, parts, offset)?;
    if written == total {
        return Ok(());
    }
    let mut slices = parts.to_vec();
    let mut rest = &mut slices[..];
    loop {
        if written == 0 {
            return Err(io::ErrorKind::WriteZero.into());
        }
        offset += written as u64;
        IoSlice::advance_slices(&mut rest, written);
        if rest.is_empty() {
            return Ok(());
        }
        written = write_some_at(file, rest, offset)?;
    }
}

fn write_some_at(file: &File, parts: &[IoSlice<'_>], offset: u64) -> io::Result<usize> {
    Ok(retry_on_intr(|| pwritev(file, &parts[..parts.len().min(PARTS_MAX)], offset))?)
}

#[cfg(not(target_vendor = "apple"))]
pub fn space(path: &Path) -> io::Result<crate::file::Space> {
    let volume = rustix::fs::statvfs(path)?;
    let bytes = |blocks: u64| blocks.saturating_mul(volume.f_frsize);
    Ok(crate::file::Space {
        total_bytes: bytes(volume.f_blocks),
        usable_bytes: bytes(volume.f_bavail),
        total_inodes: volume.f_files,
        usable_inodes: volume.f_favail,
    })
}

pub fn is_writable(path: &Path) -> bool {
    access(path, Access::WRITE_OK).is_ok()
}

pub fn symlink(target: &Path, link: &Path) -> io::Result<()> {
    std::os::unix::fs::symlink(target, link)
}

pub fn create_executable(path: &Path) -> io::Result<File> {
    File::options().write(true).create_new(true).mode(0o777).open(path)
}

pub fn create_private(path: &Path) -> io::Result<File> {
    File::options().write(true).create_new(true).mode(0o600).open(path)
}

pub fn create_private_dir(path: &Path) -> io::Result<()> {
    DirBuilder::new().mode(0o700).create(path)
}

pub fn reuse_private_dir(path: &Path) -> io::Result<()> {
    let user = rustix::process::geteuid().as_raw();
    let (entry, dir) = (fs::symlink_metadata(path)?, fs::metadata(path)?);
    // A container's volume often belongs to a user of the host.
    if entry.is_dir() && is_lasting_mount(&path.to_string_lossy()) {
        return Ok(());
    }
    check_owners([entry.uid(), dir.uid()], user)?;
    if entry.is_dir() && entry.uid() == user && entry.mode() & 0o077 != 0 {
        fs::set_permissions(path, fs::Permissions::from_mode(entry.mode() & 0o7700))?;
    }
    Ok(())
}

/// The owner of a link counts too, because that user can point it elsewhere.
fn check_owners(owners: [u32; 2], user: u32) -> io::Result<()> {
    let Some(other) = owners.into_iter().find(|owner| ![0, user].contains(owner)) else { return Ok(()) };
    let why = format!("it belongs to another user (id {other}), who could read and change the data");
    Err(io::Error::new(io::ErrorKind::PermissionDenied, why))
}

/// Takes a record lock on the whole file, without waiting.
pub(crate) fn try_record_lock(file: &fs::File) -> Result<(), fs::TryLockError> {
    fcntl_lock(file, FlockOperation::NonBlockingLockExclusive).map_err(|error| match error {
        Errno::AGAIN | Errno::ACCESS => fs::TryLockError::WouldBlock,
        other => fs::TryLockError::Error(other.into()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::file::claim_private_dir;

    #[test]
    fn a_claimed_directory_is_private_whether_it_is_new_or_not() {
        let root = tempfile::tempdir().unwrap();
        let dir = root.path().join("missing/claimed");
        let mode = || fs::metadata(&dir).unwrap().mode() & 0o777;
        claim_private_dir(&dir).unwrap();
        assert_eq!(mode(), 0o700);
        fs::write(dir.join("data"), "kept").unwrap();
        fs::set_permissions(&dir, fs::Permissions::from_mode(0o755)).unwrap();
        claim_private_dir(&dir).unwrap();
        assert_eq!((mode(), fs::read_to_string(dir.join("data")).unwrap().as_str()), (0o700, "kept"));
        assert_eq!(claim_private_dir(&dir.join("data")).unwrap_err().kind(), io::ErrorKind::AlreadyExists);
    }

    #[test]
    fn only_this_user_and_root_may_own_a_claimed_directory_or_the_link_to_it() {
        let owners = [[7, 7], [0, 0], [7, 0], [8, 8], [8, 7], [7, 8]];
        assert_eq!(owners.map(|it| check_owners(it, 7).is_ok()), [true, true, true, false, false, false]);
        assert!(check_owners([8, 8], 0).unwrap_err().to_string().contains("another user (id 8)"));
    }
}
