//! Opens the log of a replica, or creates it (Kafka's `LogManager.getOrCreateLog`).
//!
//! Runs where roles change. A log that cannot be opened is remembered as failed, with the reason.

use super::ReplicaManager;
use crate::replica::log_config;
use crate::replica::replica::Replica;
use ottla_base::ids::{DIRECTORY_LOST, DIRECTORY_MIGRATING, DIRECTORY_UNASSIGNED};
use ottla_metadata::changes::LocalPartition;
use ottla_metadata::image::MetadataImage;
use ottla_replication::partition::Partition;
use ottla_storage::log::{Impact, Log, LogConfig, LogError, OpenParams, StorageError};
use ottla_storage::log_dirs::names::log_dir_name;
use ottla_storage::log_manager::{FailedLog, KnownLog, open_or_replace};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

impl ReplicaManager {
    /// Returns the replica of a partition, with its log opened, or created in `directory`. `None` if the log cannot be
    /// opened.
    pub(super) fn ensure(
        self: &Arc<Self>,
        change: &LocalPartition,
        directory: usize,
        image: &MetadataImage,
    ) -> Option<Arc<Replica>> {
        let key = (change.topic_id, change.index);
        // An abandoned request may reach the controller after a later one, so a wrong assignment is corrected whenever
        // the metadata shows it.
        let is_believed_lost = change.partition.directory(self.node_id) == Some(DIRECTORY_LOST);
        // The lock is held, or this assignment could replace that of a replica that has just failed.
        if let Some(replica) = self.replicas.read().get(&key) {
            if is_believed_lost {
                self.assignments.add_again(key, replica.directory());
            }
            return Some(Arc::clone(replica));
        }
        let Some(mut known) = self.known(change, directory) else {
            self.show_as_offline(change);
            return None;
        };
        if self.directories.is_offline(known.directory) {
            let failed = FailedLog { topic: Arc::clone(&change.topic), known, was_open: false, is_shortage: false };
            self.failed.write().insert(key, failed);
            self.show_as_offline(change);
            return None;
        }
        let settings = self.settings(&change.topic, image);
        let log = match self.open_in_any_directory(change, &mut known, &log_config(&settings), image) {
            Ok(log) => log,
            Err(error) => {
                self.not_opened(change, known, &error);
                return None;
            }
        };
        if change.partition.replicas.len() > 1 && known.is_truncated(&log) {
            known.was_missing = true;
            self.recreated.lock().found_truncated((change.topic.to_string(), change.index));
        }
        let min_isr = usize::try_from(settings.min_insync_replicas).unwrap_or(1);
        let partition = Partition::new(change.topic_id, self.node_id, log, min_isr, Arc::clone(&self.peers));
        let replica = Arc::new(Replica::new(
            Arc::clone(&change.topic),
            change.index,
            self.directories.all()[known.directory].id,
            partition,
            settings,
            Arc::clone(self.directories.space(known.directory)),
            Arc::clone(&self.clock),
            Arc::clone(&self.effects),
        ));
        // Inserted before it is removed from `failed`, so that a checkpoint written meanwhile has the log.
        self.replicas.write().insert(key, Arc::clone(&replica));
        let had_failed = self.failed.write().remove(&key).is_some();
        if known.was_missing {
            self.recreated.lock().must_report(key);
        }
        if had_failed || known.was_missing {
            // The controller may have been told that the log is lost, or may take it for the log that was there before.
            self.queue_assignment(key, replica.directory());
        } else {
            self.assign(change, replica.directory());
        }
        self.resume_move(&replica);
        self.scrub_soon(&replica);
        Some(replica)
    }

    /// Opens or creates a log. If its directory turns out to have failed before anything of a new log was written, the
    /// log is created in another one.
    fn open_in_any_directory(
        &self,
        change: &LocalPartition,
        known: &mut KnownLog,
        config: &LogConfig,
        image: &MetadataImage,
    ) -> Result<Log, LogError> {
        let prepared = self.check_servable(change, known, image).and_then(|()| self.adopt_kept(change, known, image));
        prepared.inspect_err(|error| self.report_open(known.directory, error))?;
        loop {
            let set_aside = |known: &KnownLog| {
                self.set_aside(&change.topic, change.index, known.directory)?;
                Ok(self.new_log(known.directory))
            };
            let error = match open_or_replace(known, |known| self.open(change, known, config.clone()), set_aside) {
                Ok(log) => return Ok(log),
                Err(error) => error,
            };
            self.report_open(known.directory, &error);
            let dir = self.directories.path(known.directory).join(log_dir_name(&change.topic, change.index));
            if !self.directories.is_offline(known.directory) || !known.has_left_nothing(&*self.storage, &dir, &error) {
                return Err(error);
            }
            match self.directories.choose(&self.replica_counts()) {
                other if self.directories.is_offline(other) => return Err(error),
                other => known.directory = other,
            }
        }
    }

    /// Reports the error of opening a log. When this returns, the directory is offline if it was the cause.
    fn report_open(&self, directory: usize, error: &LogError) {
        let Some(error) = error.storage() else { return };
        if error.impact() == Impact::Log {
            self.probe_writable(directory);
        }
        self.directory_failed(directory, error);
    }

    /// Remembers a log that could not be opened, and reports it to the operator and to the controller.
    fn not_opened(&self, change: &LocalPartition, known: KnownLog, error: &LogError) {
        let key = (change.topic_id, change.index);
        let failed = FailedLog::unopened(Arc::clone(&change.topic), known, error);
        let before = self.failed.write().insert(key, failed.clone());
        let is_news = failed.is_news(before.as_ref());
        if is_news {
            tracing::error!(
                "Cannot open the log of {}-{}: {error}. The replica is offline. This is retried if disk space, memory \
                 or file descriptors ran out, or a file is in use; otherwise fix the cause, and restart the node.",
                change.topic,
                change.index
            );
        }
        if is_news || change.partition.directory(self.node_id) != Some(DIRECTORY_LOST) {
            // A sole replica cannot be elected in place of a better one, so startup need not wait for this report.
            if change.partition.replicas.len() > 1 {
                self.recreated.lock().not_opened(key, &known);
            }
            self.queue_assignment(key, DIRECTORY_LOST);
        }
        if failed.is_shortage {
            self.transient_failure.notify_one();
        }
    }

    /// Assigns a replica that is not served to the lost directory, unless the controller knows that it is offline or
    /// will learn that from a heartbeat.
    fn show_as_offline(&self, change: &LocalPartition) {
        let seems_online = match self.assigned_dir(change) {
            Some(directory) => !self.directories.is_offline(directory),
            None => {
                matches!(change.partition.directory(self.node_id), Some(DIRECTORY_UNASSIGNED | DIRECTORY_MIGRATING))
            }
        };
        if seems_online {
            self.queue_assignment((change.topic_id, change.index), DIRECTORY_LOST);
        }
    }

    /// Returns what is known of a log that is about to be opened. `None` if this process must not open it.
    fn known(&self, change: &LocalPartition, directory: usize) -> Option<KnownLog> {
        if let Some(failed) = self.failed.read().get(&(change.topic_id, change.index)) {
            return (!failed.was_open).then_some(failed.known);
        }
        // The entry stays in `found` while the log is opened, so that a checkpoint written meanwhile keeps its offsets.
        let found = self.found.lock().get(&(change.topic.to_string(), change.index)).copied();
        let found = match found {
            Some(found) => Some(found),
            None => self.adopt_future(change).ok()?,
        };
        // The directory may have failed since it was chosen.
        let placed = || match self.directories.is_offline(directory) {
            true => self.place(change, &mut self.replica_counts()),
            false => directory,
        };
        Some(found.unwrap_or_else(|| self.new_log(self.offline_directory_of(change).unwrap_or_else(placed))))
    }

    /// Marks a log that was found at startup as lost, if only its directory is left and there are other replicas.
    pub(super) fn mark_if_emptied(&self, change: &LocalPartition) -> bool {
        if change.partition.replicas.len() < 2 {
            return false;
        }
        let mut found = self.found.lock();
        let Some(known) = found.get_mut(&(change.topic.to_string(), change.index)) else { return false };
        let dir = self.directories.path(known.directory).join(log_dir_name(&change.topic, change.index));
        known.was_missing |= known.is_emptied(&*self.storage, &dir);
        known.was_missing
    }

    /// Describes a log that is to be created in `directory`. Before the first image is applied, it replaces a lost one.
    fn new_log(&self, directory: usize) -> KnownLog {
        let was_missing = !self.has_applied_first_image.load(Ordering::Relaxed);
        KnownLog { directory, is_new: true, was_missing, ..KnownLog::default() }
    }

    /// Makes a future log the current one, if the controller has been told of it and the current log is missing
    /// (`LogManager.recoverAbandonedFutureLogs`). If the rename fails, the replica is marked as failed, so that no
    /// empty log is created in its place.
    ///
    /// The copy may have been interrupted long ago, so it must not lead before it is compared with the other replicas.
    fn adopt_future(&self, change: &LocalPartition) -> Result<Option<KnownLog>, ()> {
        let assigned = self.assigned_dir(change);
        let future = assigned.and_then(|dir| self.moves.take_found_in(&change.topic, change.index, dir));
        let Some(future) = future else { return Ok(None) };
        let was_missing = change.partition.replicas.len() > 1;
        let known = KnownLog { directory: future.directory, clean: future.clean, was_missing, ..KnownLog::default() };
        let name = log_dir_name(&change.topic, change.index);
        tracing::info!("Attempting to recover abandoned future log for {name} at {}", future.path.display());
        let dir = self.directories.path(future.directory);
        let rename = || self.storage.rename(&future.path, &dir.join(&name)).map_err(|e| StorageError::new(dir, e));
        let noted = self.note_recreated(was_missing.then(|| (change.topic.to_string(), change.index)));
        if let Err(error) = noted.and_then(|()| rename()) {
            tracing::error!(
                "Cannot rename {} to complete the move of {name}: {error}. The replica is offline, and its records are \
                 kept. Fix the cause, and restart the node.",
                future.path.display()
            );
            self.moves.leave(&change.topic, change.index, future);
            let failed = FailedLog { topic: Arc::clone(&change.topic), known, was_open: true, is_shortage: false };
            self.failed.write().insert((change.topic_id, change.index), failed);
            return Err(());
        }
        if let Err(error) = self.storage.sync_dir(dir) {
            // After a power failure the next startup finds the future log again, and adopts it again.
            tracing::warn!(
                "Cannot sync {} after the move of {name}: {error}. After a power failure, the next startup completes \
                 the move again. Check the disk.",
                dir.display()
            );
            // A later sync of the directory would succeed without reporting this failure.
            self.directory_failed(future.directory, &StorageError::Io { path: dir.to_path_buf(), source: error });
        }
        Ok(Some(known))
    }

    fn open(&self, change: &LocalPartition, known: &KnownLog, config: LogConfig) -> Result<Log, LogError> {
        let name = (change.topic.to_string(), change.index);
        if known.is_new {
            self.check_no_leftover(&change.topic, change.index)?;
        }
        self.logs([known.directory]).prepare(&*self.storage, known, &name)?;
        if known.was_missing {
            self.note_recreated([name.clone()])?;
        }
        if known.is_new {
            self.forget_cleaned(&BTreeSet::from([name]), known.directory)?;
        }
        let params = OpenParams {
            cleaned_offset: self.cleaner.cleaned_up_to(&change.topic, change.index),
            is_replicated: change.partition.replicas.len() > 1,
            producer_id_expiration_ms: self.producer_id_expiration_ms.load(Ordering::Relaxed),
            cache: Arc::clone(&self.cache),
            file_cache: self.directories.file_cache(known.directory),
            rng: self.rng.lock().fork(),
            ..OpenParams::default()
        };
        let dir = self.directories.path(known.directory).join(log_dir_name(&change.topic, change.index));
        let mut log = known.open(Arc::clone(&self.storage), &dir, change.topic_id, config, params, self.clock.now())?;
        if change.partition.replicas.len() == 1 {
            log.accept_removed_segments()?;
        }
        Ok(log)
    }
}
