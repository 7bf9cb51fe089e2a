//! Append-only temporary storage for the validated records of a seed. Its methods block on the disk.
//!
//! The file is in `TMPDIR` and has no name, so nothing changes it, a killed node leaves no data, and `df` counts it but
//! `du` does not. It is freed after startup, or at exit if the test controls may need it for a reset.

use ottla_os::file;
use ottla_os::shell::TEMP_DIR_VARIABLE;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::sync::{Arc, LazyLock, Mutex, PoisonError};
use tempfile::SpooledTempFile;

/// A spool below this size needs no file.
const MEMORY_BYTES_MAX: usize = 1 << 20;
/// A file is expected to have room for this much, even on the `tmpfs` of a container with 128 MiB of memory.
const SPARE_BYTES_MIN: u64 = 32 << 20;
/// A file on a disk may take this much uncompressed, if that is a small part of the free space.
const SPARE_BYTES_MAX: u64 = 512 << 20;
const FREE_SPACE_DIVISOR: u64 = 16;

/// The size up to which a file is not compressed.
static SPARE_BYTES: LazyLock<u64> = LazyLock::new(|| {
    let dir = std::env::temp_dir();
    let disk = file::space(&dir).ok().filter(|_| !file::is_in_memory(&dir));
    disk.map_or(0, |disk| disk.usable_bytes / FREE_SPACE_DIVISOR).clamp(SPARE_BYTES_MIN, SPARE_BYTES_MAX)
});

#[derive(Debug)]
pub struct Spool(Mutex<SpooledTempFile>);

impl Spool {
    pub fn new() -> Arc<Spool> {
        Arc::new(Spool(Mutex::new(SpooledTempFile::new(MEMORY_BYTES_MAX))))
    }

    /// Whether the next bytes are worth compressing, which doubles the time to load them. They are if that may avoid the
    /// file, or if the file is large.
    pub(super) fn saves_space(&self) -> bool {
        let mut file = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        !file.is_rolled() || file.seek(SeekFrom::End(0)).is_ok_and(|length| length >= *SPARE_BYTES)
    }

    /// Returns the position of the appended bytes.
    pub(super) fn append(&self, bytes: &[u8]) -> io::Result<u64> {
        let mut file = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        file.seek(SeekFrom::End(0)).and_then(|position| file.write_all(bytes).map(|()| position)).map_err(|error| {
            let reason = format!(
                "the records cannot be written to a temporary file in {}: {error}. Set {TEMP_DIR_VARIABLE} to a \
                 writable directory with enough free space",
                std::env::temp_dir().display()
            );
            io::Error::new(error.kind(), reason)
        })
    }

    pub(super) fn read(&self, position: u64, length: usize) -> io::Result<Vec<u8>> {
        let (mut file, mut bytes) = (self.0.lock().unwrap_or_else(PoisonError::into_inner), vec![0; length]);
        file.seek(SeekFrom::Start(position))?;
        file.read_exact(&mut bytes)?;
        Ok(bytes)
    }
}
