//! Reserves disk space in case another program fills the disk completely. A node must be able to write metadata in
//! order to start, and to learn of a lower retention or a deleted topic.
//!
//! A running node releases a third of the reserve. It keeps the rest for its next start, because the other program may
//! take whatever is released.

use ottla_disk::{File, OpenMode, Storage};
use ottla_storage::log_dirs::space::{FULL_BELOW_BYTES, Volume};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The file that holds the space, in the metadata directory. Kafka ignores it.
const FILE_NAME: &str = "ottla-reserve";
/// Startup needs a few blocks for metadata, and one for the producer snapshot of each recovered log.
const BYTES: u64 = 6 << 20;
const STEP_BYTES: usize = 32 << 10;

/// Frees the entire reserve before startup writes anything.
pub(super) fn release(storage: &dyn Storage, metadata_dir: &Path) {
    // The file does not exist at the first startup.
    let _ = storage.remove_file(&metadata_dir.join(FILE_NAME));
}

#[derive(Debug)]
pub(super) struct Reserve {
    storage: Arc<dyn Storage>,
    metadata_dir: PathBuf,
    /// The configured margin of free disk space, if any.
    margin_bytes: Option<u64>,
    state: State,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// The reserve is as large as it can be on this file system.
    Complete,
    /// The disk had too little space for the full reserve.
    Partial,
    /// Only the part for the next start is left.
    Released,
}

impl Reserve {
    /// Reserves [`BYTES`], or as much of that as is free, before clients can fill the disk. A file system that cannot
    /// preallocate has no reserve.
    pub(super) fn take(storage: Arc<dyn Storage>, metadata_dir: &Path, margin_bytes: Option<u64>) -> Reserve {
        let state = if allocate(&*storage, metadata_dir).is_ok() { State::Complete } else { State::Partial };
        Reserve { storage, metadata_dir: metadata_dir.to_owned(), margin_bytes, state }
    }

    /// Whether [`Reserve::restore`] has nothing to do.
    pub(super) fn is_complete(&self) -> bool {
        self.state == State::Complete
    }

    /// Whether the volume of the reserve has no space left.
    pub(super) fn is_on_full_volume(&self) -> bool {
        ottla_os::file::space(&self.metadata_dir).is_ok_and(|space| space.usable_bytes < FULL_BELOW_BYTES)
    }

    /// Frees the part that a running node may use, once.
    pub(super) fn release_part(&mut self) {
        if self.state == State::Released {
            return;
        }
        let path = self.metadata_dir.join(FILE_NAME);
        let shorten = |file: Arc<dyn File>| {
            let bytes = file.len()?;
            file.set_len(bytes - bytes / 3).map(|()| bytes / 3)
        };
        match self.storage.open(&path, OpenMode::ReadWrite).and_then(shorten) {
            Ok(bytes) => {
                self.state = State::Released;
                tracing::warn!(
                    "The disk of the metadata log is full. Released {bytes} bytes of the reserve file {}, so that \
                     metadata can still be written. Free disk space on that volume before this is used up too.",
                    path.display()
                );
            }
            Err(error) => tracing::debug!(%error, "{} cannot be released", path.display()),
        }
    }

    /// Restores the full reserve, unless that would leave the volume short of space.
    pub(super) fn restore(&mut self) {
        let Ok(space) = ottla_os::file::space(&self.metadata_dir) else { return };
        let held = self.storage.open(&self.metadata_dir.join(FILE_NAME), OpenMode::Read).and_then(|file| file.len());
        let held = held.unwrap_or(0);
        if space.usable_bytes
            >= Volume::of(space, self.margin_bytes).resume_bytes().saturating_add(BYTES.saturating_sub(held))
        {
            // If this fails although there is enough space, a retry would fail too.
            let _ = allocate(&*self.storage, &self.metadata_dir);
            self.state = State::Complete;
        }
    }
}

fn allocate(storage: &dyn Storage, metadata_dir: &Path) -> io::Result<()> {
    let file = storage.open(&metadata_dir.join(FILE_NAME), OpenMode::Create)?;
    file.set_len(0)?;
    let allocate = |offset, bytes| match file.as_std() {
        Some(file) => ottla_os::file::allocate(file, offset, bytes),
        // Windows allocates the space when a file is extended.
        None => file.set_len(offset + bytes),
    };
    let in_steps = |_| (0..BYTES).step_by(STEP_BYTES).try_for_each(|offset| allocate(offset, STEP_BYTES as u64));
    allocate(0, BYTES)
        .or_else(in_steps)
        .inspect_err(|error| tracing::debug!(%error, "less than {BYTES} bytes are reserved"))
}
