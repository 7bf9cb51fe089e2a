//! The disk of the metadata log, which waits and retries when it is full or when the process has no file descriptors
//! left.
//!
//! Elsewhere a full disk fails the write. The quorum cannot undo what it has decided, and a controller that cannot
//! write its log must not continue. So the thread of the controller or observer waits here, while the node keeps
//! serving with the metadata that it has. Any other error is passed on, and ends the process.
//!
//! Invariants
//! - A write is repeated as a whole, at its own position. A failed sync is never repeated.
//! - Retries begin when the thread runs (startup on a full disk fails, and says why), and end when the node stops.

use ottla_disk::{DirEntry, Failure, File, OpenMode, Storage};
use std::io::{self, IoSlice};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::watch;
use tracing::{error, info};

/// The pause between two attempts.
const PAUSE: Duration = Duration::from_millis(250);

/// The switch for retries, shared by the storage and the code that starts and stops its thread.
#[derive(Clone, Debug, Default)]
pub(crate) struct DiskRetry {
    is_enabled: Arc<AtomicBool>,
    is_disk_full: watch::Sender<bool>,
}

impl DiskRetry {
    /// Makes failed operations wait and retry from now on.
    pub(crate) fn enable(&self) {
        self.is_enabled.store(true, Ordering::Release);
    }

    /// Makes operations fail immediately from now on, including an operation that is already waiting.
    pub(crate) fn disable(&self) {
        self.is_enabled.store(false, Ordering::Release);
    }

    pub(crate) fn is_enabled(&self) -> bool {
        self.is_enabled.load(Ordering::Acquire)
    }

    /// A channel that says whether a write is waiting for disk space.
    pub(crate) fn is_disk_full(&self) -> watch::Receiver<bool> {
        self.is_disk_full.subscribe()
    }

    /// Repeats `attempt` while it fails for lack of disk space, descriptors or memory, or because another program holds
    /// the file.
    fn retry<T>(&self, path: &Path, attempt: impl FnMut() -> io::Result<T>) -> io::Result<T> {
        self.retry_while(Failure::passes, path, attempt)
    }

    /// Repeats the sync of a directory while it fails for lack of descriptors or memory. Only opening the directory
    /// fails that way, so no failed sync is repeated.
    fn retry_sync<T>(&self, path: &Path, attempt: impl FnMut() -> io::Result<T>) -> io::Result<T> {
        self.retry_while(|failure| failure == Failure::Process, path, attempt)
    }

    fn retry_while<T>(
        &self,
        passes: impl Fn(Failure) -> bool,
        path: &Path,
        mut attempt: impl FnMut() -> io::Result<T>,
    ) -> io::Result<T> {
        let mut waited = false;
        loop {
            match attempt() {
                Err(error) if passes(Failure::of(&error)) && self.is_enabled() => {
                    if !waited {
                        waited = true;
                        error!(
                            target: "kafka.server.ControllerServer",
                            "Cannot write the metadata log at {}: {error}. This node keeps retrying, and cannot make \
                             or receive metadata changes meanwhile. Free disk space on that volume, raise `ulimit -n` \
                             if too many files are open, or close the program that holds the file.",
                            path.display()
                        );
                    }
                    self.is_disk_full.send_replace(Failure::of(&error) == Failure::Space);
                    std::thread::sleep(PAUSE);
                }
                result => {
                    if waited && result.is_ok() {
                        self.is_disk_full.send_replace(false);
                        info!(target: "kafka.server.ControllerServer", "The metadata log can be written again");
                    }
                    return result;
                }
            }
        }
    }
}

/// A [`Storage`] whose operations are retried as a [`DiskRetry`] says.
#[derive(Debug)]
pub(crate) struct RetryingStorage {
    disk: Arc<dyn Storage>,
    disk_retry: DiskRetry,
}

impl RetryingStorage {
    /// Wraps `disk`. Nothing is retried until `disk_retry` is enabled.
    pub(crate) fn new(disk: Arc<dyn Storage>, disk_retry: DiskRetry) -> RetryingStorage {
        RetryingStorage { disk, disk_retry }
    }
}

#[derive(Debug)]
struct RetryingFile {
    file: Arc<dyn File>,
    path: Box<Path>,
    disk_retry: DiskRetry,
}

impl File for RetryingFile {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        self.file.read_at(buf, offset)
    }

    fn write_vectored_at(&self, parts: &[IoSlice<'_>], offset: u64) -> io::Result<()> {
        self.disk_retry.retry(&self.path, || self.file.write_vectored_at(parts, offset))
    }

    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.disk_retry.retry(&self.path, || self.file.set_len(len))
    }

    fn sync(&self) -> io::Result<()> {
        self.file.sync()
    }

    fn as_std(&self) -> Option<&std::fs::File> {
        self.file.as_std()
    }
}

impl Storage for RetryingStorage {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        let file = self.disk_retry.retry(path, || self.disk.open(path, mode))?;
        Ok(Arc::new(RetryingFile { file, path: path.into(), disk_retry: self.disk_retry.clone() }))
    }

    fn read_dir(&self, path: &Path) -> io::Result<Vec<DirEntry>> {
        self.disk_retry.retry(path, || self.disk.read_dir(path))
    }

    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        self.disk_retry.retry(path, || self.disk.create_dir_all(path))
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.disk_retry.retry_while(|failure| failure == Failure::Process, path, || self.disk.remove_file(path))
    }

    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        self.disk_retry.retry(path, || self.disk.remove_dir_all(path))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.disk_retry.retry(to, || self.disk.rename(from, to))
    }

    fn sync_all(&self, path: &Path) -> io::Result<()> {
        self.disk.sync_all(path)
    }

    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        self.disk_retry.retry_sync(path, || self.disk.sync_dir(path))
    }

    fn exists(&self, path: &Path) -> bool {
        self.disk.exists(path)
    }

    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        self.disk_retry.retry(path, || self.disk.read(path))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn running_out_of_space_or_descriptors_is_retried_but_a_failed_sync_is_not() {
        let disk_retry = DiskRetry::default();
        disk_retry.enable();
        let fails_once = |code: i32| {
            let mut results = [Err(io::Error::from_raw_os_error(code)), Ok(())].into_iter();
            move || results.next().unwrap()
        };
        let path = Path::new("/log");
        // ENOMEM, ENFILE, EMFILE, ENOSPC, EIO.
        let codes = [12, 23, 24, 28, 5];
        let opened = codes.map(|code| disk_retry.retry(path, fails_once(code)).is_ok());
        assert_eq!(opened, [true, true, true, true, false]);
        let synced = codes.map(|code| disk_retry.retry_sync(path, fails_once(code)).is_ok());
        assert_eq!(synced, [true, true, true, false, false]);
        disk_retry.disable();
        assert!(disk_retry.retry(path, fails_once(24)).is_err(), "a node that stops waits for nothing");
    }
}
