//! The disk of the metadata log, which waits for room, and for file descriptors, instead of failing.
//!
//! Elsewhere a full disk refuses what it has no room for; the metadata quorum cannot refuse what it has decided, and a
//! controller that cannot write its log must not go on. So its thread, or that of a broker that follows the log, and nobody else,
//! waits here until there is room, and the node serves on with the metadata that it has. The same where a file cannot be opened because
//! clients have taken what the process may have of them. Any other error is passed on, and is fatal there.
//!
//! Invariants: a write is repeated as a whole, at its own position; a failed sync is never repeated. Patience begins when the
//! thread runs (a start on a full disk fails, and says why), and ends when the node stops.

use ottla_base::storage::{DirEntry, Failure, File, OpenMode, Storage};
use std::io::{self, IoSlice};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::watch;
use tracing::{error, info};

/// Between two attempts.
const PAUSE: Duration = Duration::from_millis(250);

/// Whether to wait. Shared with whoever starts and stops the controller.
#[derive(Clone, Debug, Default)]
pub struct Patience {
    is_set: Arc<AtomicBool>,
    lacks_room: watch::Sender<bool>,
}

impl Patience {
    /// From here on (not) to wait.
    pub fn set(&self, patient: bool) {
        self.is_set.store(patient, Ordering::Release);
    }

    /// Whether to wait.
    pub fn is_set(&self) -> bool {
        self.is_set.load(Ordering::Acquire)
    }

    /// Whether a write waits for room.
    pub fn lacks_room(&self) -> watch::Receiver<bool> {
        self.lacks_room.subscribe()
    }

    /// Carries out `attempt` until it does not fail for lack of room.
    fn wait_for_room<T>(&self, path: &Path, attempt: impl FnMut() -> io::Result<T>) -> io::Result<T> {
        self.wait_while(|failure| failure == Failure::Room, path, attempt)
    }

    /// As [`Patience::wait_for_room`], for what opens a file first: a process without descriptors or memory has not begun with it.
    fn wait_to_open<T>(&self, path: &Path, attempt: impl FnMut() -> io::Result<T>) -> io::Result<T> {
        self.wait_while(Failure::passes, path, attempt)
    }

    /// For the sync of a directory, which is opened for it. Only that can fail for what the process lacks, so none has begun.
    fn wait_to_sync<T>(&self, path: &Path, attempt: impl FnMut() -> io::Result<T>) -> io::Result<T> {
        self.wait_while(|failure| failure == Failure::Process, path, attempt)
    }

    fn wait_while<T>(
        &self,
        passes: impl Fn(Failure) -> bool,
        path: &Path,
        mut attempt: impl FnMut() -> io::Result<T>,
    ) -> io::Result<T> {
        let mut waited = false;
        loop {
            match attempt() {
                Err(error) if passes(Failure::of(&error)) && self.is_set() => {
                    if !waited {
                        waited = true;
                        error!(
                            target: "kafka.server.ControllerServer",
                            "No room for metadata in {}: until there is, this node decides nothing and learns of nothing new ({error})",
                            path.display()
                        );
                    }
                    self.lacks_room.send_replace(Failure::of(&error) == Failure::Room);
                    std::thread::sleep(PAUSE);
                }
                result => {
                    if waited && result.is_ok() {
                        self.lacks_room.send_replace(false);
                        info!(target: "kafka.server.ControllerServer", "There is room for metadata again");
                    }
                    return result;
                }
            }
        }
    }
}

/// See the module.
#[derive(Debug)]
pub struct PatientStorage {
    disk: Arc<dyn Storage>,
    patience: Patience,
}

impl PatientStorage {
    /// `disk`, with patience as `patience` says.
    pub fn new(disk: Arc<dyn Storage>, patience: Patience) -> PatientStorage {
        PatientStorage { disk, patience }
    }
}

#[derive(Debug)]
struct PatientFile {
    file: Arc<dyn File>,
    path: Box<Path>,
    patience: Patience,
}

impl File for PatientFile {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        self.file.read_at(buf, offset)
    }

    fn write_vectored_at(&self, parts: &[IoSlice<'_>], offset: u64) -> io::Result<()> {
        self.patience.wait_for_room(&self.path, || self.file.write_vectored_at(parts, offset))
    }

    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.patience.wait_for_room(&self.path, || self.file.set_len(len))
    }

    fn sync(&self) -> io::Result<()> {
        self.file.sync()
    }

    fn as_std(&self) -> Option<&std::fs::File> {
        self.file.as_std()
    }
}

impl Storage for PatientStorage {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        let file = self.patience.wait_to_open(path, || self.disk.open(path, mode))?;
        Ok(Arc::new(PatientFile { file, path: path.into(), patience: self.patience.clone() }))
    }

    fn read_dir(&self, path: &Path) -> io::Result<Vec<DirEntry>> {
        self.patience.wait_to_open(path, || self.disk.read_dir(path))
    }

    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        self.patience.wait_for_room(path, || self.disk.create_dir_all(path))
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.disk.remove_file(path)
    }

    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        self.patience.wait_to_open(path, || self.disk.remove_dir_all(path))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.patience.wait_for_room(to, || self.disk.rename(from, to))
    }

    fn sync_all(&self, path: &Path) -> io::Result<()> {
        self.disk.sync_all(path)
    }

    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        self.patience.wait_to_sync(path, || self.disk.sync_dir(path))
    }

    fn exists(&self, path: &Path) -> bool {
        self.disk.exists(path)
    }

    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        self.patience.wait_to_open(path, || self.disk.read(path))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_fails_for_lack_of_room_or_descriptors_is_tried_again_and_a_sync_that_failed_is_not() {
        let patience = Patience::default();
        patience.set(true);
        let fails_once = |code: i32| {
            let mut results = [Err(io::Error::from_raw_os_error(code)), Ok(())].into_iter();
            move || results.next().unwrap()
        };
        let path = Path::new("/log");
        // ENOMEM, ENFILE, EMFILE, ENOSPC, EIO.
        let codes = [12, 23, 24, 28, 5];
        let opened = codes.map(|code| patience.wait_to_open(path, fails_once(code)).is_ok());
        assert_eq!(opened, [true, true, true, true, false]);
        let written = codes.map(|code| patience.wait_for_room(path, fails_once(code)).is_ok());
        assert_eq!(written, [false, false, false, true, false]);
        let synced = codes.map(|code| patience.wait_to_sync(path, fails_once(code)).is_ok());
        assert_eq!(synced, [true, true, true, false, false]);
        patience.set(false);
        assert!(patience.wait_to_open(path, fails_once(24)).is_err(), "a node that stops waits for nothing");
    }
}
