//! Retries the rename of logs that are no longer served. On Windows it fails while another program has a file open.
//!
//! Invariant: while a leftover is listed, no log of its name is created or moved. In the same log directory the retry
//! would remove that log, and in another one the next startup would reject the duplicate.

use super::ReplicaManager;
use ottla_base::ids::Uuid;
use ottla_storage::log::StorageError;
use ottla_storage::log_dirs::names::{DirKind, log_dir_name};
use ottla_storage::log_manager::kept::KeptLog;
use ottla_storage::log_manager::put_away;
use std::collections::BTreeMap;
use std::io::{self, ErrorKind};

/// By topic, partition and log directory.
pub(super) type Leftovers = BTreeMap<(String, i32, usize), Becomes>;

/// What a leftover is to become.
#[derive(Clone, Copy, Debug)]
pub(in crate::replica) enum Becomes {
    /// A stray, or a log that is to be removed.
    Away(DirKind),
    /// A kept log of the deleted topic with this id.
    Kept(Uuid),
}

impl ReplicaManager {
    /// Precondition: the log is known not to be another topic's. The retry goes by name alone.
    pub(in crate::replica) fn add_leftover(&self, topic: &str, index: i32, directory: usize, becomes: Becomes) {
        self.leftovers.lock().insert((topic.to_owned(), index, directory), becomes);
        self.transient_failure.notify_one();
    }

    /// Fails with a transient error while a leftover has this name. Case is ignored, as some file systems do.
    pub(in crate::replica) fn check_no_leftover(&self, topic: &str, index: i32) -> Result<(), StorageError> {
        let leftovers = self.leftovers.lock();
        let found =
            leftovers.keys().find(|(name, partition, _)| *partition == index && name.eq_ignore_ascii_case(topic));
        let Some((name, _, directory)) = found else { return Ok(()) };
        let error = io::Error::new(ErrorKind::ResourceBusy, "an earlier log of this name has not been removed yet");
        Err(StorageError::new(self.directories.path(*directory).join(log_dir_name(name, index)), error))
    }

    /// Tries to rename each leftover. Precondition: calls do not overlap.
    pub(super) fn retry_leftovers(&self) {
        let leftovers = self.leftovers.lock().clone();
        for ((topic, index, directory), becomes) in leftovers {
            match self.rename_leftover(&topic, index, directory, becomes) {
                Ok(()) => {}
                Err(error) if error.passes() => continue,
                Err(error) => tracing::error!(
                    "Cannot rename the unused log of {topic}-{index}: {error}. It keeps using disk space. Check the \
                     disk and its permissions."
                ),
            }
            self.leftovers.lock().remove(&(topic, index, directory));
        }
    }

    fn rename_leftover(&self, topic: &str, index: i32, directory: usize, becomes: Becomes) -> Result<(), StorageError> {
        let dir = self.directories.path(directory);
        if self.directories.is_offline(directory) {
            return Err(StorageError::Offline { path: dir.to_path_buf() });
        }
        let mut rng = self.rng.lock().fork();
        let renamed = match becomes {
            Becomes::Away(kind) => put_away(&*self.storage, dir, (topic, index), kind, &mut rng).map(|path| {
                if kind == DirKind::Delete {
                    let delay_ms = u64::try_from(self.config.topic_settings.file_delete_delay_ms).unwrap_or(0);
                    self.effects.remove_dir_later(path, delay_ms);
                } else {
                    tracing::info!("The stray log of {topic}-{index} is now kept as {}", path.display());
                }
            }),
            Becomes::Kept(topic_id) => {
                // The first attempt has written the log's state.
                let unrenamed = KeptLog { topic_id, index, directory, path: dir.join(log_dir_name(topic, index)) };
                let closed = unrenamed.closed(&*self.storage)?;
                KeptLog::of_closed(&*self.storage, dir, (topic, index), topic_id, directory, closed).map(|log| {
                    self.kept.add(log, None);
                    self.review_kept_logs();
                })
            }
        };
        match renamed {
            Ok(()) => {}
            Err(StorageError::Io { source, .. }) if source.kind() == ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
        self.storage.sync_dir(dir).map_err(|source| StorageError::Io { path: dir.to_path_buf(), source })
    }
}
