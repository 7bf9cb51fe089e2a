//! Append-only temporary storage for the validated records of a seed. Its methods block on the disk.
//!
//! The file is in `TMPDIR` and has no name, so nothing changes it, a killed node leaves no data, and `df` counts it but
//! `du` does not. It is freed after startup, or at exit if the test controls may need it for a reset.

use ottla_os::shell::TEMP_DIR_VARIABLE;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::sync::{Arc, Mutex, PoisonError};
use tempfile::SpooledTempFile;

/// A spool below this size needs no file.
const MEMORY_BYTES_MAX: usize = 1 << 20;
/// A file is expected to have room for this much, even on the `tmpfs` of a container with 128 MiB of memory.
const SPARE_BYTES: u64 = 32 << 20;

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
        !file.is_rolled() || file.seek(SeekFrom::End(0)).is_ok_and(|length| length >= SPARE_BYTES)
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
