//! Disk space that is reserved for the next start. A node has to write metadata before it serves, and only a node that
//! serves frees space, by retention. Without a reserve, a node whose metadata shares a full disk with its logs could
//! never start.

use std::fs::File;
use std::path::Path;

/// The file that holds the space, in the metadata directory. Kafka ignores it.
const FILE_NAME: &str = "ottla-reserve";
/// A start takes some blocks for metadata, and one for the producer snapshot of each log that it recovers.
const BYTES: u64 = 4 << 20;
const STEP_BYTES: usize = 32 << 10;

/// Frees the space, before a start writes.
pub(super) fn release(metadata_dir: &Path) {
    // A first start finds no file.
    let _ = std::fs::remove_file(metadata_dir.join(FILE_NAME));
}

/// Reserves [`BYTES`], or as much of that as is free, before clients can fill the disk. A file system that cannot
/// preallocate has no reserve.
pub(super) fn take(metadata_dir: &Path) {
    let Ok(file) = File::create(metadata_dir.join(FILE_NAME)) else { return };
    let allocate = |offset, bytes| ottla_os::file::allocate(&file, offset, bytes);
    let in_steps = |_| (0..BYTES).step_by(STEP_BYTES).try_for_each(|offset| allocate(offset, STEP_BYTES as u64));
    if let Err(error) = allocate(0, BYTES).or_else(in_steps) {
        tracing::debug!(%error, "less than {BYTES} bytes are set aside for the next start");
    }
}
