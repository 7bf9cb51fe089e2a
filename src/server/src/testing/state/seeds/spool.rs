//! Append-only temporary storage for the validated records of a seed. Its methods block on the disk.
//!
//! Invariants
//! - The file is removed before anything is written to it, so nothing changes it, and a killed node leaves no data.
//! - Appending cannot fail. If a directory is read-only or full, the content moves to the next, and finally to memory.
//!
//! The directories are `TMPDIR`, and then the volume of a log directory. The file has no name, so `df` counts it but
//! `du` does not. It is freed after startup, or at exit if the test controls may need it for a reset.

use ottla_base::ids::{random_uuid, uuid_to_text};
use ottla_base::rng::Rng;
use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use tracing::warn;

/// A spool below this size needs no file.
const BUFFER_BYTES: usize = 1 << 20;

#[derive(Debug)]
pub struct Spool {
    /// The directories for the file, in order of preference.
    dirs: Vec<PathBuf>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    file: Option<File>,
    file_bytes: u64,
    /// The content that follows the first `file_bytes`.
    buffer: Vec<u8>,
    dirs_tried: usize,
    stays_in_memory: bool,
}

impl Spool {
    pub fn new(dirs: Vec<PathBuf>) -> Arc<Spool> {
        Arc::new(Spool { dirs, state: Mutex::default() })
    }

    /// Returns an empty spool that uses the same directories.
    pub(super) fn sibling(&self) -> Arc<Spool> {
        Spool::new(self.dirs.clone())
    }

    /// Returns the position of the appended bytes.
    pub(super) fn append(&self, bytes: &[u8]) -> u64 {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        let position = state.file_bytes + state.buffer.len() as u64;
        state.buffer.extend_from_slice(bytes);
        if state.buffer.len() >= BUFFER_BYTES
            && !state.stays_in_memory
            && let Err(error) = state.flush(&self.dirs)
        {
            warn!(
                "Cannot write the seed's records to a temporary file in any of {:?}: {error}. They are kept in memory \
                 instead. Set TMPDIR to a writable directory with enough free space.",
                self.dirs
            );
            state.move_to_memory();
        }
        position
    }

    /// Reads the bytes of one call of [`Spool::append`].
    pub(super) fn read(&self, position: u64, length: usize) -> io::Result<Vec<u8>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner).read(position, length)
    }
}

impl State {
    fn read(&self, position: u64, length: usize) -> io::Result<Vec<u8>> {
        if let Some(start) = position.checked_sub(self.file_bytes) {
            return Ok(self.buffer[start as usize..][..length].to_vec());
        }
        let mut bytes = vec![0; length];
        self.file_at(position)?.read_exact(&mut bytes)?;
        Ok(bytes)
    }

    fn file_at(&self, position: u64) -> io::Result<&File> {
        let mut file = self.file.as_ref().ok_or(io::ErrorKind::NotFound)?;
        file.seek(SeekFrom::Start(position))?;
        Ok(file)
    }

    fn flush(&mut self, dirs: &[PathBuf]) -> io::Result<()> {
        let mut result = self.write_buffer();
        while result.is_err()
            && let Some(dir) = dirs.get(self.dirs_tried)
        {
            self.dirs_tried += 1;
            result = self.move_to(dir).and_then(|()| self.write_buffer());
        }
        result
    }

    fn write_buffer(&mut self) -> io::Result<()> {
        self.file_at(self.file_bytes)?.write_all(&self.buffer)?;
        self.file_bytes += self.buffer.len() as u64;
        self.buffer.clear();
        self.buffer.shrink_to(2 * BUFFER_BYTES);
        Ok(())
    }

    fn move_to(&mut self, dir: &Path) -> io::Result<()> {
        let mut file = unnamed_file(dir)?;
        if self.file_bytes > 0 {
            io::copy(&mut self.file_at(0)?.take(self.file_bytes), &mut file)?;
        }
        self.file = Some(file);
        Ok(())
    }

    /// Also closes the file, because the logs may need its disk space. If it is unreadable, later reads report that.
    fn move_to_memory(&mut self) {
        self.stays_in_memory = true;
        if let Ok(mut bytes) = self.read(0, self.file_bytes as usize) {
            bytes.append(&mut self.buffer);
            (self.file, self.file_bytes, self.buffer) = (None, 0, bytes);
        }
    }
}

fn unnamed_file(dir: &Path) -> io::Result<File> {
    let path = dir.join(format!(".ottla-seed-{}", uuid_to_text(random_uuid(&mut Rng::from_entropy()))));
    // This handle is write-only, so the file is opened again.
    ottla_os::file::create_private(&path)?;
    let file = File::options().read(true).write(true).open(&path);
    fs::remove_file(&path).and(file)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn content_moves_to_the_next_directory_and_then_to_memory() {
        let (dir, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let spool = Spool::new(vec![dir.path().join("missing"), dir.path().into(), dir.path().into()]);
        let mut content = Vec::new();
        for (round, buffered) in [(0, 0), (1, 0), (2, 3 * BUFFER_BYTES)] {
            if round > 0 {
                // A read-only copy of the file fails to write, as on a full disk.
                let path = other.path().join(round.to_string());
                fs::write(&path, &content).unwrap();
                spool.state.lock().unwrap().file = Some(File::open(path).unwrap());
            }
            let bytes = vec![round + 1_u8; BUFFER_BYTES];
            assert_eq!(spool.append(&bytes), content.len() as u64);
            content.extend_from_slice(&bytes);
            assert_eq!(spool.state.lock().unwrap().buffer.len(), buffered);
            assert!(spool.read(0, content.len()).unwrap() == content, "round {round}");
        }
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0);
    }
}
