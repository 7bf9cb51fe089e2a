//! Restores a stray log when its topic id is in the metadata again.
//!
//! A broker that has followed controllers with other metadata has renamed its logs to `*-stray`. When the right
//! controllers return, those logs may be the only copies.

use crate::log::StorageError;
use crate::log::topic_id::read_topic_id;
use crate::log_dirs::names::log_dir_name;
use ottla_base::ids::Uuid;
use ottla_disk::Storage;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// The stray logs that a startup has found: by partition index, each with the index of its log directory.
#[derive(Debug, Default)]
pub struct Strays {
    unread: Vec<(i32, usize, PathBuf)>,
    by_id: BTreeMap<(Uuid, i32), Vec<(usize, PathBuf)>>,
}

impl Strays {
    pub(super) fn add(&mut self, partition: i32, directory: usize, path: PathBuf) {
        self.unread.push((partition, directory, path));
    }

    /// Removes the strays of a partition from this list, and returns the one that was written last, with the index of
    /// its log directory.
    pub fn take(&mut self, storage: &dyn Storage, partition: (Uuid, i32)) -> Option<(usize, PathBuf)> {
        for (index, directory, path) in self.unread.drain(..) {
            if let Some(topic_id) = read_topic_id(storage, &path) {
                self.by_id.entry((topic_id, index)).or_default().push((directory, path));
            }
        }
        let written_ms = |path: &Path| {
            let files = storage.read_dir(path).unwrap_or_default().into_iter();
            files.filter(|file| file.name.ends_with(".log") && file.len > 0).map(|file| file.modified_ms).max()
        };
        self.by_id.remove(&partition)?.into_iter().max_by_key(|(_, path)| written_ms(path))
    }
}

/// Returns the base offset of a stray log's last segment. The checkpoints no longer list the log, and recovery must not
/// truncate it at corruption in an older segment.
pub fn recovery_point(storage: &dyn Storage, stray: &Path) -> i64 {
    let files = storage.read_dir(stray).unwrap_or_default();
    files.iter().filter_map(|file| file.name.strip_suffix(".log")?.parse().ok()).max().unwrap_or(0)
}

/// Gives a stray log the name of its partition again.
pub fn take_back(storage: &dyn Storage, stray: &Path, topic: &str, partition: i32) -> Result<(), StorageError> {
    let live = stray.with_file_name(log_dir_name(topic, partition));
    storage.rename(stray, &live).map_err(|error| StorageError::new(stray, error))?;
    tracing::warn!(
        "The topic of the stray log {} is in the metadata again. The log is renamed to {}, and is served again. No \
         action is needed.",
        stray.display(),
        live.display()
    );
    let dir = live.parent().unwrap_or(&live);
    storage.sync_dir(dir).map_err(|error| StorageError::of_sync(dir, error))
}
