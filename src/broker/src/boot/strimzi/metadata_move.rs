//! Moves the metadata log to another volume. Strimzi's own script deletes it instead, and counts on other controllers.
//!
//! Invariant: after a crash at any point, at most one directory has the log's name, and [`settle`] leaves exactly one.

use crate::boot::reserve;
use ottla_controller::raft::format::metadata_partition_dir;
use ottla_disk::{Storage, copy_file};
use ottla_storage::log_manager::recreated;
use std::io;
use std::path::Path;

/// The temporary name of the copy. Ottla and Kafka skip directories that are named after the metadata topic.
const COPY: &str = "__cluster_metadata-0.copy-delete";
/// The temporary name of the original, while the copy is renamed into place.
const ORIGINAL: &str = "__cluster_metadata-0.original-stray";

/// Moves the log from the log directory `from` to `to`. Precondition: [`settle`] has run.
pub(super) fn run(storage: &dyn Storage, from: &Path, to: &Path) -> io::Result<()> {
    let (source, copy) = (metadata_partition_dir(from), to.join(COPY));
    storage.create_dir_all(&copy)?;
    for file in storage.read_dir(&source)? {
        copy_file(storage, &source.join(&file.name), &copy.join(&file.name))?;
    }
    storage.sync_dir(&copy)?;
    // The list of recreated logs must move with the metadata log. Without the list, a replica that has lost its records
    // could become the leader.
    let (note, copied_note) = (from.join(recreated::FILE_NAME), to.join(recreated::FILE_NAME));
    if storage.exists(&note) {
        storage.write_atomically(&copied_note, &storage.read(&note)?)?;
    } else if storage.exists(&copied_note) {
        storage.remove_file(&copied_note)?;
    }
    // `to` may have just been created, so its directory entry must be synced.
    to.parent().map_or(Ok(()), |volume| storage.sync_dir(volume))?;
    storage.rename(&source, &from.join(ORIGINAL))?;
    storage.sync_dir(from)?;
    storage.rename(&copy, &metadata_partition_dir(to))?;
    storage.sync_dir(to)?;
    reserve::release(storage, from);
    settle(storage, &[from, to])
}

/// Cleans up after a complete or interrupted move. Restores the original unless the copy was renamed into place, and
/// removes the temporary directories in `dirs`.
pub(super) fn settle(storage: &dyn Storage, dirs: &[&Path]) -> io::Result<()> {
    let has_log = || dirs.iter().any(|dir| storage.exists(&metadata_partition_dir(dir)));
    for dir in dirs {
        let (original, copy) = (dir.join(ORIGINAL), dir.join(COPY));
        if storage.exists(&copy) {
            storage.remove_dir_all(&copy)?;
        }
        if !storage.exists(&original) {
            continue;
        }
        if has_log() {
            // Rename before deleting, so that a partly deleted original is never restored after a crash.
            storage.rename(&original, &copy)?;
            storage.sync_dir(dir)?;
            storage.remove_dir_all(&copy)?;
        } else {
            storage.rename(&original, &metadata_partition_dir(dir))?;
            storage.sync_dir(dir)?;
        }
    }
    Ok(())
}
