//! Takes logs out of service permanently: those of deleted topics are kept for `ottla undelete` or removed after a
//! delay, and strays are renamed and kept. A stray returns to service if its topic id does.
//!
//! Runs on the `metadata` thread.

use super::{Becomes, ReplicaManager};
use crate::replica::replica::Replica;
use ottla_base::ids::Uuid;
use ottla_metadata::changes::LocalPartition;
use ottla_metadata::image::MetadataImage;
use ottla_metadata::notes::deletions::Fate;
use ottla_metadata::removals::Removal;
use ottla_storage::log::topic_id::read_topic_id;
use ottla_storage::log::{LogError, StorageError};
use ottla_storage::log_dirs::names::{DirKind, log_dir_name, suffixed_dir_name};
use ottla_storage::log_manager::kept::{Closed, KeptLog};
use ottla_storage::log_manager::removed::RemovedLogs;
use ottla_storage::log_manager::{ByDirectory, FailedLog, KnownLog, Strays, put_away, strays};
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// A log whose directory has been renamed.
enum Renamed {
    /// The log is a stray, or is to be removed after this delay in ms.
    Away(PathBuf, u64),
    /// The log is kept for `ottla undelete`. The replica is that of a log that was open.
    Kept(KeptLog, Option<Arc<Replica>>),
}

impl Renamed {
    /// Drops the delay if the topic has expired or was purged before this broker learned of its deletion.
    fn hurried_if_erased(self, topic_id: Uuid, image: &MetadataImage) -> Renamed {
        match self {
            Renamed::Away(path, _) if matches!(image.fate(topic_id), Fate::Erased) => Renamed::Away(path, 0),
            other => other,
        }
    }
}

impl ReplicaManager {
    /// Begins to remove the files of what is deleted, without waiting for `file.delete.delay.ms`.
    pub fn remove_deleted_now(&self) {
        self.effects.hurry_removals(None);
    }

    /// Starts removing the deleted files of one log directory. A reader that misses a file gets a retriable error.
    pub fn remove_deleted_in(&self, directory: usize) {
        self.effects.hurry_removals(Some(self.directories.path(directory)));
    }

    /// Returns and clears the flag that a deleted replica's log could not be removed, for example from an offline
    /// directory. A later topic with the same id would adopt that log.
    pub fn take_has_left_logs(&self) -> bool {
        self.has_left_logs.swap(false, Ordering::Relaxed)
    }

    /// Takes replicas out of service permanently. Their logs are removed after a delay, or kept as strays. Checkpoints
    /// are written and synced once for each log directory, however many replicas are deleted.
    pub(super) fn delete(&self, deletes: &[(Uuid, Arc<str>, i32)], kind: DirKind, image: &MetadataImage) {
        let mut gone = ByDirectory::<BTreeSet<_>>::new();
        let mut renamed = Vec::new();
        for (topic_id, topic, index) in deletes {
            // A deletion note proves the deletion, also when it arrives in a snapshot.
            let kind = if matches!(image.fate(*topic_id), Fate::Unknown) { kind } else { DirKind::Delete };
            let Some((directory, result)) = self.rename_deleted(*topic_id, topic, *index, kind, image) else {
                continue;
            };
            gone.entry(directory).or_default().insert((topic.to_string(), *index));
            if result.is_ok() {
                // A partial copy must not stay beside a stray, or it could be served in its place.
                self.remove_found_futures(topic, *index);
            }
            match result {
                Ok(Renamed::Away(path, _)) if kind == DirKind::Stray => tracing::warn!(
                    "{topic}-{index} is missing in the metadata of the cluster, but no record says that it was \
                     deleted. Its log is no longer served, and is kept as {}. Remove that directory if you deleted the \
                     topic; otherwise check whether the controllers have lost metadata.",
                    path.display()
                ),
                Ok(log) => renamed.push(log.hurried_if_erased(*topic_id, image)),
                Err(error) => {
                    self.has_left_logs.store(true, Ordering::Relaxed);
                    if error.passes() {
                        let kept_as = self.keeps_until(*topic_id, *index, image).map(|_| *topic_id);
                        self.add_leftover(topic, *index, directory, kept_as.map_or(Becomes::Away(kind), Becomes::Kept));
                    }
                    tracing::error!(
                        "Cannot rename the log directory of the removed replica {topic}-{index}: {error}. It is no \
                         longer served, but keeps using disk space. This is retried if the cause is temporary; \
                         otherwise check the disk and its permissions."
                    );
                }
            }
        }
        self.settle_gone(&gone);
        renamed.into_iter().for_each(|log| self.hand_on(log));
    }

    /// Schedules the removal of a deleted log, or lists it as kept. Precondition: its rename is synced.
    fn hand_on(&self, log: Renamed) {
        match log {
            Renamed::Away(path, delay_ms) => self.effects.remove_dir_later(path, delay_ms),
            Renamed::Kept(log, unsealed) => self.kept.add(log, unsealed),
        }
    }

    /// Takes a replica out of service and renames its directory to `*-delete` or `*-stray`, without a sync. Returns the
    /// log directory with the result. `None` if no directory is known to belong to the partition.
    fn rename_deleted(
        &self,
        topic_id: Uuid,
        topic: &str,
        index: i32,
        kind: DirKind,
        image: &MetadataImage,
    ) -> Option<(usize, Result<Renamed, LogError>)> {
        // The log cannot move to another directory after this.
        self.cancel_move(topic_id, index);
        if kind == DirKind::Delete {
            self.remove_found_futures(topic, index);
        }
        let (replica, failed) = {
            let mut replicas = self.replicas.write();
            let key = (topic_id, index);
            (replicas.remove(&key), self.failed.write().remove(&key))
        };
        if let Some(replica) = replica {
            let name = suffixed_dir_name(topic, index, kind, &mut self.rng.lock());
            let directory = self.directories.index_of(replica.directory());
            if let Some(expires_ms) = self.keeps_until(topic_id, index, image) {
                return Some((directory, self.keep_open(replica, directory, expires_ms)));
            }
            let renamed = replica.retire(|partition, _| {
                let delay_ms = partition.log().config().file_delete_delay_ms;
                partition
                    .log_mut()
                    .remove_replica(topic_id, &name)
                    .map(|()| Renamed::Away(partition.log().dir(), delay_ms))
            });
            return Some((directory, renamed));
        }
        let known = failed?.known;
        match self.other_owner(topic, topic_id, index, &known) {
            Ok(None) => {}
            Ok(Some(_)) => return None,
            // This must not become a leftover, because the retry could remove the live log of another topic.
            Err(error) => {
                self.has_left_logs.store(true, Ordering::Relaxed);
                tracing::warn!(
                    "Cannot check which topic owns the directory of the removed replica {topic}-{index}: {error}. The \
                     directory is kept. If it is unused, the next startup reports it as a stray."
                );
                return None;
            }
        }
        let kept_as = (!known.is_new).then_some(topic_id).zip(self.keeps_until(topic_id, index, image));
        Some((known.directory, self.rename_closed(topic, index, &known, kind, kept_as).map_err(LogError::from)))
    }

    fn keep_open(&self, replica: Arc<Replica>, directory: usize, expires_ms: i64) -> Result<Renamed, LogError> {
        let (topic, index) = (&*replica.topic, replica.index);
        let cleaned_offset = self.cleaner.cleaned_up_to(topic, index);
        let closed = replica.retire(|partition, _| Closed::of_open(partition.log(), cleaned_offset, expires_ms));
        let closed = self.doubt_if_recreated(closed, topic, index);
        let log = replica.retire(|partition, _| {
            KeptLog::of_open(&*self.storage, partition.log_mut(), (topic, index), replica.topic_id, directory, closed)
        })?;
        Ok(Renamed::Kept(log, Some(replica)))
    }

    /// Renames a log that is not open. `kept_as` is its topic id and expiry, if it is to be kept for `ottla undelete`.
    fn rename_closed(
        &self,
        topic: &str,
        index: i32,
        known: &KnownLog,
        kind: DirKind,
        kept_as: Option<(Uuid, i64)>,
    ) -> Result<Renamed, StorageError> {
        let Some((topic_id, expires_ms)) = kept_as else {
            let delay_ms = u64::try_from(self.config.topic_settings.file_delete_delay_ms).unwrap_or(0);
            return self.put_away(topic, index, known.directory, kind).map(|path| Renamed::Away(path, delay_ms));
        };
        let closed = Closed::of_known(known, self.cleaner.cleaned_up_to(topic, index), expires_ms);
        let (dir, closed) = (self.directories.path(known.directory), self.doubt_if_recreated(closed, topic, index));
        let log = KeptLog::of_closed(&*self.storage, dir, (topic, index), topic_id, known.directory, closed)?;
        Ok(Renamed::Kept(log, None))
    }

    /// Renames the log of a partition that is not open.
    fn put_away(&self, topic: &str, index: i32, directory: usize, kind: DirKind) -> Result<PathBuf, StorageError> {
        put_away(&*self.storage, self.directories.path(directory), (topic, index), kind, &mut self.rng.lock())
    }

    /// Syncs the renaming of partition directories and removes them from the checkpoints. Must be called before other
    /// logs of the same names are created.
    fn settle_gone(&self, gone: &ByDirectory<BTreeSet<(String, i32)>>) {
        let failed = self.logs(gone.keys().copied()).settle_gone(&*self.storage, gone);
        let uncleaned = gone.iter().filter_map(|(directory, partitions)| {
            let forgotten = self.forget_cleaned(partitions, *directory);
            forgotten.err().map(|error| (*directory, error))
        });
        for (directory, error) in failed.into_iter().chain(uncleaned) {
            warn_stale_checkpoint(&error);
            self.directory_failed(directory, &error);
        }
    }

    /// Deletes the logs that were found at startup, and that the replayed `removals` have taken from this broker. This
    /// is called once, before the first `image` is applied.
    pub fn delete_removed(&self, removals: &[Removal], image: &MetadataImage) {
        let removed = RemovedLogs::new(self.node_id, removals, image);
        if removed.is_empty() {
            return;
        }
        for (topic, index) in self.moves.found_names() {
            for future in self.moves.take_found(&topic, index) {
                if removed.contains(&*self.storage, &future.path, index) {
                    let name = suffixed_dir_name(&topic, index, DirKind::Delete, &mut self.rng.lock());
                    self.set_future_aside(&future.path, &name, Some(0));
                } else {
                    self.moves.leave(&topic, index, future);
                }
            }
        }
        let mut gone = ByDirectory::<BTreeSet<_>>::new();
        let mut renamed = Vec::new();
        let found = self.found.lock().clone();
        for (name, known) in found.into_iter().filter(|((topic, _), _)| removed.may_contain(topic)) {
            let mut copies = self.duplicates.lock().get(&name).cloned().unwrap_or_else(|| vec![known]);
            let count = copies.len();
            copies.retain(|copy| {
                // It is not known which of several copies is the current one.
                let copy = KnownLog { was_missing: known.was_missing || count > 1, ..*copy };
                let Some(log) = self.rename_if_removed(&removed, &name, &copy, image) else { return true };
                gone.entry(copy.directory).or_default().insert(name.clone());
                renamed.push(log);
                false
            });
            if copies.len() == count {
                continue;
            }
            match copies.last() {
                Some(copy) => {
                    self.found.lock().insert(name.clone(), KnownLog { was_missing: known.was_missing, ..*copy })
                }
                None => self.found.lock().remove(&name),
            };
            if copies.len() > 1 {
                self.duplicates.lock().insert(name, copies);
            } else {
                self.duplicates.lock().remove(&name);
            }
        }
        self.settle_gone(&gone);
        renamed.into_iter().for_each(|log| self.hand_on(log));
    }

    /// Renames a log that is not open to `*-delete` if it is among `removed`.
    fn rename_if_removed(
        &self,
        removed: &RemovedLogs,
        name: &(String, i32),
        known: &KnownLog,
        image: &MetadataImage,
    ) -> Option<Renamed> {
        let path = self.directories.path(known.directory).join(log_dir_name(&name.0, name.1));
        if !removed.contains(&*self.storage, &path, name.1) {
            return None;
        }
        let topic_id = read_topic_id(&*self.storage, &path)?;
        let kept_as = Some(topic_id).zip(self.keeps_until(topic_id, name.1, image));
        let renamed = self.rename_closed(&name.0, name.1, known, DirKind::Delete, kept_as);
        match &renamed {
            Ok(Renamed::Kept(log, _)) => {
                tracing::info!("Keeping {} as {}, because its topic was deleted", path.display(), log.path.display())
            }
            Ok(Renamed::Away(..)) => {
                tracing::info!("Deleting {}, because this replica was removed before startup", path.display())
            }
            Err(error) => tracing::warn!(
                "Cannot delete the log of a replica that was removed before startup: {error}. It is treated as a \
                 stray, and keeps using disk space. Check the disk and its permissions."
            ),
        }
        renamed.ok().map(|log| log.hurried_if_erased(topic_id, image))
    }

    /// Renames the logs that belong to no topic to `*-stray`, and keeps them (`LogManager`; KAFKA-16234). This is
    /// called once, after the first image has been applied.
    pub fn set_strays_aside(&self) {
        self.has_applied_first_image.store(true, Ordering::Relaxed);
        *self.strays.lock() = Strays::default();
        let unclaimed: Vec<_> = self.found.lock().keys().cloned().collect();
        // A future log only repeats records of its source, which is kept.
        unclaimed.iter().for_each(|(topic, index)| self.remove_found_futures(topic, *index));
        self.set_unassigned_duplicates_aside();
        let mut gone = ByDirectory::<BTreeSet<_>>::new();
        let found = std::mem::take(&mut *self.found.lock());
        for ((topic, partition), known) in found {
            let renamed = match self.is_open_in_other_case(&topic, partition, known.directory) {
                Ok(false) => self.rename_stray(&topic, partition, known.directory).inspect_err(|error| {
                    if error.passes() {
                        self.add_leftover(&topic, partition, known.directory, Becomes::Away(DirKind::Stray));
                    }
                }),
                other => other.map(drop),
            };
            if let Err(error) = renamed {
                tracing::error!(
                    "Cannot rename the stray replica {topic}-{partition}, which is not in the metadata of the cluster: \
                     {error}. It is not served, and the next startup tries again. Check the disk and its permissions."
                );
            }
            gone.entry(known.directory).or_default().insert((topic, partition));
        }
        self.settle_gone(&gone);
        let failed = self.failed.read();
        self.set_stray_futures_aside(|topic, index| failed.iter().any(|(key, f)| key.1 == index && &*f.topic == topic));
    }

    /// Puts a stray log back in place, if it has the partition's topic id and no live log has.
    pub(super) fn restore_stray(&self, change: &LocalPartition) {
        let (topic, index) = (&*change.topic, change.index);
        let Some((directory, stray)) = self.strays.lock().take(&*self.storage, (change.topic_id, index)) else {
            return;
        };
        let name = (topic.to_owned(), index);
        let live = self.found.lock().get(&name).map(|known| known.directory);
        let id_in = |directory| {
            read_topic_id(&*self.storage, &self.directories.path(directory).join(log_dir_name(topic, index)))
        };
        let is_elsewhere = self.offline_directory_of(change).is_some() || self.moves.found_names().contains(&name);
        if is_elsewhere || live.is_some_and(|live| id_in(live).is_none_or(|id| id == change.topic_id)) {
            return;
        }
        let recovery_point = strays::recovery_point(&*self.storage, &stray);
        let taken = live
            .map_or(Ok(()), |live| self.set_aside(topic, index, live))
            // Report the log as recreated, because the other replicas may have continued without it.
            .and_then(|()| self.note_recreated([name.clone()]))
            .and_then(|()| strays::take_back(&*self.storage, &stray, topic, index));
        let known = KnownLog { directory, recovery_point, was_missing: true, ..KnownLog::default() };
        match taken {
            Ok(()) => drop(self.found.lock().insert(name, known)),
            // An empty log must not be created in its place.
            Err(error) => {
                tracing::error!(
                    "Cannot restore {topic}-{index} from the stray log {}: {error}. The replica is offline, and its \
                     records are kept. Fix the cause, and restart the node.",
                    stray.display()
                );
                let failed = FailedLog { topic: Arc::clone(&change.topic), known, was_open: true, is_shortage: false };
                self.failed.write().insert((change.topic_id, index), failed);
            }
        }
    }

    /// Renames one log to `*-stray`, so that a log of the same name can be created.
    pub(super) fn set_aside(&self, topic: &str, partition: i32, directory: usize) -> Result<(), StorageError> {
        self.rename_stray(topic, partition, directory)?;
        self.found.lock().remove(&(topic.to_owned(), partition));
        self.settle_gone(&ByDirectory::from([(directory, BTreeSet::from([(topic.to_owned(), partition)]))]));
        Ok(())
    }

    fn rename_stray(&self, topic: &str, partition: i32, directory: usize) -> Result<(), StorageError> {
        let stray = self.put_away(topic, partition, directory, DirKind::Stray)?;
        tracing::warn!(
            "Found a stray replica {}, which the metadata of the cluster does not assign to this broker. It is not \
             served, and is kept as {}. Remove that directory if you deleted the topic or moved the replica; otherwise \
             check whether the controllers have lost metadata.",
            log_dir_name(topic, partition),
            stray.display()
        );
        Ok(())
    }
}

/// Warns that a checkpoint still lists deleted logs.
pub(super) fn warn_stale_checkpoint(error: &StorageError) {
    tracing::warn!(
        "Cannot remove deleted partitions from the checkpoint files: {error}. This is retried before a partition with \
         the same name is created. Check the disk's free space and health."
    );
}
