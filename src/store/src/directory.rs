//! The file operations that a directory store needs beyond `object_store`. They all block.
//!
//! Invariant: a deletion never leaves the directory empty. So an empty or missing directory is either new, or is not
//! mounted.

use ottla_config::ConfigError;
use ottla_os::file::{open_file_or_dir, remove, sync_all};
use ottla_os::path::{from_url_path, to_url_path, verbatim};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

/// An empty directory that remains after all topic directories are deleted.
const PLACEHOLDER: &str = ".ottla-store";

/// Returns the beginning of the keys of all objects in `root`.
pub(crate) fn key_prefix(root: &Path) -> Result<String, ConfigError> {
    let Some(path) = to_url_path(root) else {
        let root = root.display();
        return Err(ConfigError(format!("the remote storage is {root}, but must be a directory on a local drive")));
    };
    Ok(format!("{}/", path.trim_matches('/')))
}

pub(crate) fn file_of(key: &object_store::path::Path) -> PathBuf {
    from_url_path(&format!("/{key}")).into()
}

/// Creates the folders of `file`. On Windows, `object_store` cannot create the folder of a topic such as `aux.events`.
pub(crate) fn create_folders(file: &Path) -> io::Result<()> {
    file.parent().map_or(Ok(()), |folder| std::fs::create_dir_all(verbatim(folder)))
}

/// Syncs the folders of `file` up to `root`, which `object_store` does only on Unix.
pub(crate) fn sync_folders(root: &Path, file: &Path) -> io::Result<()> {
    let mut folders = file.ancestors().skip(1).take_while(|folder| folder.starts_with(root));
    folders.try_for_each(|folder| sync_all(&open_file_or_dir(&verbatim(folder))?))
}

/// Finishes the deletion of a segment's `objects`: removes the temporary files of interrupted uploads, and the folders
/// of their partition and topic if those are empty. Fails if the volume appears to be unmounted.
pub(crate) fn finish_deletion(root: &Path, objects: &[PathBuf]) -> io::Result<()> {
    if is_empty_or_missing(root)? {
        let why = "it is empty or missing, as if its volume were not mounted. If its objects are permanently lost, \
                   create any file in it";
        return Err(io::Error::other(why));
    }
    for path in objects.iter().map(|path| path.display()) {
        // `object_store` writes to the first of these names that is free.
        (1..).take_while(|number| remove(format!("{path}#{number}")).is_ok()).for_each(drop);
    }
    // Create the placeholder first, because a crash or another broker's deletion may follow at any moment. If that
    // fails, as on a full disk, keep the empty directories.
    let placeholder = root.join(PLACEHOLDER);
    if std::fs::create_dir(&placeholder).is_err() && !placeholder.exists() {
        return Ok(());
    }
    let folders = objects.iter().take(1).flat_map(|path| path.ancestors().skip(1).take(2));
    folders.take_while(|folder| *folder != root && std::fs::remove_dir(verbatim(folder)).is_ok()).for_each(drop);
    Ok(())
}

/// Fails if this process could not write to the directory, or could not make it.
pub(crate) fn check_writable(root: &Path) -> io::Result<()> {
    match root.ancestors().find(|path| path.exists()) {
        Some(found) if !found.is_dir() || !ottla_os::file::is_writable(found) => {
            Err(io::Error::other(format!("{} is not a writable directory", found.display())))
        }
        _ => Ok(()),
    }
}

pub(crate) fn is_empty_or_missing(root: &Path) -> io::Result<bool> {
    match std::fs::read_dir(root) {
        Ok(mut entries) => Ok(entries.next().is_none()),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(true),
        Err(error) => Err(error),
    }
}
