//! Makes a failed sync final.
//!
//! The kernel drops the pages that it could not write, and reports that only once. A second sync then succeeds although
//! the data is not on disk. So after one sync of a log has failed, all its later syncs fail too.

use ottla_disk::Failure;
use std::io;
use std::sync::OnceLock;

/// The first failed sync of a log. All threads that sync the log share it.
#[derive(Debug, Default)]
pub(super) struct SyncFailure(OnceLock<io::ErrorKind>);

impl SyncFailure {
    /// Runs `sync`, unless an earlier one has failed. The error never counts as a full disk, which callers would retry.
    pub(super) fn run(&self, sync: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        self.check()?;
        let Err(error) = sync() else { return self.check() };
        let error = match Failure::of(&error) {
            // These errors come from opening a file or directory, so no sync has run.
            Failure::Process => return Err(error),
            Failure::File if error.kind() == io::ErrorKind::NotFound => return Err(error),
            Failure::Space => io::Error::other(error),
            Failure::File | Failure::Device => error,
        };
        self.0.get_or_init(|| if Failure::of(&error) == Failure::File { error.kind() } else { io::ErrorKind::Other });
        Err(error)
    }

    pub(super) fn check(&self) -> io::Result<()> {
        self.0.get().map_or(Ok(()), |kind| Err(io::Error::new(*kind, "an earlier sync of this log has failed")))
    }
}
