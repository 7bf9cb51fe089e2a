//! Files: reads and writes at a position, syncs, and free space on a volume. A call that a signal interrupts is
//! retried.

use crate::variant;
use rustix::fs::{Access, access};
use rustix::io::{pread, pwritev, retry_on_intr};
use std::fs::{DirBuilder, File};
use std::io::{self, IoSlice};
use std::os::unix::fs::{DirBuilderExt, FileExt, OpenOptionsExt};
use std::path::Path;

/// Whether [`read_cached_at`] ever reads. Where it does not, every read of a file may wait for the disk.
pub const READS_CACHED: bool = variant::READS_CACHED;

/// `IOV_MAX`: the kernel rejects a vectored write with more buffers.
const PARTS_MAX: usize = 1024;

/// Reads up to `buf.len()` bytes; 0 at or past the end.
pub fn read_at(file: &File, buf: &mut [u8], offset: u64) -> io::Result<usize> {
    Ok(retry_on_intr(|| pread(file, &mut *buf, offset))?)
}

/// Fills `buf`, or fails with `UnexpectedEof`.
pub fn read_exact_at(file: &File, buf: &mut [u8], offset: u64) -> io::Result<()> {
    file.read_exact_at(buf, offset)
}

/// As [`read_at`], from the page cache only. `None` if the read might wait for the disk.
pub fn read_cached_at(file: &File, buf: &mut [u8], offset: u64) -> io::Result<Option<usize>> {
    variant::read_cached_at(file, buf, offset)
}

/// Writes all of `parts`, one after the other. After an error any prefix may have been written.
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

/// Blocks until the content and the length of a file are on disk.
pub fn sync_data(file: &File) -> io::Result<()> {
    variant::sync_data(file)
}

/// As [`sync_data`], with all metadata. This is the sync for a directory.
pub fn sync_all(file: &File) -> io::Result<()> {
    variant::sync_all(file)
}

/// Syncs everything in a log directory that lies on the directory's own file system.
pub fn sync_tree(dir: &Path) -> io::Result<()> {
    variant::sync_tree(dir)
}

/// Allocates disk space for a range of a file. The contents of that range may be overwritten.
pub fn allocate(file: &File, offset: u64, bytes: u64) -> io::Result<()> {
    variant::allocate(file, offset, bytes)
}

/// The size of a volume.
#[derive(Clone, Copy, Debug)]
pub struct Space {
    pub total_bytes: u64,
    /// The free space available to this process.
    pub usable_bytes: u64,
}

#[cfg(target_vendor = "apple")]
pub use crate::apple::space;

/// Returns the size of the volume that has `path`.
#[cfg(not(target_vendor = "apple"))]
pub fn space(path: &Path) -> io::Result<Space> {
    let volume = rustix::fs::statvfs(path)?;
    let bytes = |blocks: u64| blocks.saturating_mul(volume.f_frsize);
    Ok(Space { total_bytes: bytes(volume.f_blocks), usable_bytes: bytes(volume.f_bavail) })
}

pub fn is_writable(path: &Path) -> bool {
    access(path, Access::WRITE_OK).is_ok()
}

/// Whether `point` is a mount whose content outlives the container of this process.
pub fn is_lasting_mount(point: &str) -> bool {
    variant::is_lasting_mount(point)
}

pub fn symlink(target: &Path, link: &Path) -> io::Result<()> {
    std::os::unix::fs::symlink(target, link)
}

/// Makes a file that may be run as a program. It must not exist.
pub fn create_executable(path: &Path) -> io::Result<File> {
    File::options().write(true).create_new(true).mode(0o777).open(path)
}

/// Makes a file that only its owner may read and write. It must not exist.
pub fn create_private(path: &Path) -> io::Result<File> {
    File::options().write(true).create_new(true).mode(0o600).open(path)
}

/// Makes a directory that only its owner may list and enter. It must not exist.
pub fn create_private_dir(path: &Path) -> io::Result<()> {
    DirBuilder::new().mode(0o700).create(path)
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
    fn a_volume_has_a_size_and_a_missing_path_has_none() {
        let dir = tempfile::tempdir().unwrap();
        let Space { total_bytes, usable_bytes } = space(dir.path()).unwrap();
        assert!(0 < usable_bytes && usable_bytes <= total_bytes, "{usable_bytes} of {total_bytes}");
        assert_eq!(space(&dir.path().join("missing")).unwrap_err().kind(), io::ErrorKind::NotFound);
    }
}
