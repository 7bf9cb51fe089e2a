//! Files. A call that a signal interrupts is retried.

use rustix::fs::{Access, FlockOperation, access, fcntl_lock};
use rustix::io::{Errno, pread, pwritev, retry_on_intr};
use std::fs::{self, DirBuilder, File};
use std::io::{self, IoSlice};
use std::os::unix::fs::{DirBuilderExt, FileExt, MetadataExt, OpenOptionsExt};
use std::path::Path;

#[cfg(target_vendor = "apple")]
pub use crate::apple::space;
pub use crate::variant::{
    READS_CACHED, allocate, is_lasting_mount, read_cached_at, sync_all, sync_data, sync_tree, try_lock,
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
    Ok(crate::file::Space { total_bytes: bytes(volume.f_blocks), usable_bytes: bytes(volume.f_bavail) })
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

/// Takes a record lock on the whole file, without waiting.
pub(crate) fn try_record_lock(file: &fs::File) -> Result<(), fs::TryLockError> {
    fcntl_lock(file, FlockOperation::NonBlockingLockExclusive).map_err(|error| match error {
        Errno::AGAIN | Errno::ACCESS => fs::TryLockError::WouldBlock,
        other => fs::TryLockError::Error(other.into()),
    })
}
