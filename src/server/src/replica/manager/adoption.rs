//! Gives the kept logs of a deleted topic to the topic that was restored from it.
//!
//! Runs where roles change. `claim_kept` treats the logs as found at startup, and `adopt_kept` renames each before it
//! is opened.
//!
//! Invariants
//! - A replica that was chosen for its kept log never leads with an empty one.
//! - No replica adopts a record that the restore has given up.

use super::ReplicaManager;
use ottla_metadata::changes::LocalPartition;
use ottla_metadata::image::MetadataImage;
use ottla_storage::log::topic_id::{read_topic_id, try_read_topic_id};
use ottla_storage::log::{LogError, StorageError};
use ottla_storage::log_dirs::checkpoints::Offsets;
use ottla_storage::log_dirs::names::log_dir_name;
use ottla_storage::log_manager::{ByDirectory, Checkpoint, FailedLog, KnownLog};
use std::io::{self, ErrorKind};
use std::sync::Arc;

impl ReplicaManager {
    /// Finds the kept logs of new replicas, and writes their offsets to the checkpoints under the new names.
    pub(super) fn claim_kept<'a>(&self, changes: impl Iterator<Item = &'a LocalPartition>, image: &MetadataImage) {
        let mut claimed = ByDirectory::<Offsets>::new();
        for change in changes.filter(|change| image.predecessors(change.topic_id).next().is_some()) {
            let key = (change.topic_id, change.index);
            if self.get(key.0, key.1).is_some() || self.failed.read().contains_key(&key) {
                continue;
            }
            let name = (change.topic.to_string(), change.index);
            match self.claim(change, image) {
                Ok(None) => {}
                Ok(Some((known, cleaned_offset))) => {
                    self.found.lock().insert(name.clone(), known);
                    claimed.entry(known.directory).or_default().extend(cleaned_offset.map(|offset| (name, offset)));
                }
                // An empty log must not be created in its place.
                Err((directory, error)) => {
                    tracing::error!(
                        "Cannot use the kept log of the undeleted partition {}-{}: {error}. The replica is offline, \
                         and its records are kept. Fix the cause, and restart the node.",
                        change.topic,
                        change.index
                    );
                    let known = KnownLog { directory, ..KnownLog::default() };
                    let topic = Arc::clone(&change.topic);
                    self.failed.write().insert(key, FailedLog { topic, known, was_open: true, is_shortage: false });
                }
            }
        }
        for (directory, cleaned) in claimed {
            self.checkpoint_in(directory, &Checkpoint::ALL);
            self.restore_cleaned(cleaned, directory);
        }
    }

    /// Returns the state of the kept log that a replica is to adopt, and how far it is compacted.
    fn claim(
        &self,
        change: &LocalPartition,
        image: &MetadataImage,
    ) -> Result<Option<(KnownLog, Option<i64>)>, (usize, LogError)> {
        let (topic, index) = (&*change.topic, change.index);
        // The replica may have a newer log in an offline directory.
        let may_adopt = || self.offline_directory_of(change).is_none();
        let Some(entry) = self.kept_log_of(change.topic_id, index, image).filter(|_| may_adopt()) else {
            return Ok(None);
        };
        let directory = entry.log.directory;
        let live = self.found.lock().get(&(topic.to_owned(), index)).map(|known| known.directory);
        if let Some(live) = live {
            let dir = self.directories.path(live).join(log_dir_name(topic, index));
            if read_topic_id(&*self.storage, &dir).is_none_or(|id| id == change.topic_id) {
                return Ok(None);
            }
            self.set_aside(topic, index, live).map_err(|error| (directory, error.into()))?;
        }
        let mut state = entry.state.lock();
        if state.is_gone {
            return Ok(None);
        }
        self.seal(&entry.log, &mut state);
        // A removal may still be under way that has an image from before the restore.
        state.held_until_mono_ms = u64::MAX;
        let settings = self.settings_with(topic, image.topic_configs(topic));
        let opening = self.opening(&entry.log, &settings, change.partition.replicas.len());
        if !self.trim((&entry.log, &state), change.topic_id, &opening, image).map_err(|error| (directory, error))? {
            return Ok(None);
        }
        let closed = entry.log.closed(&*self.storage).map_err(|error| (directory, error.into()))?;
        // A recovery may truncate the log below the compacted offset.
        let cleaned_offset = Some(closed.cleaned_offset).filter(|offset| *offset > 0 && closed.is_synced);
        Ok(Some((closed.known(directory), cleaned_offset)))
    }

    /// Puts a claimed log in place. If a restored partition has none, `known` is marked as lost where that matters.
    pub(super) fn adopt_kept(
        &self,
        change: &LocalPartition,
        known: &mut KnownLog,
        image: &MetadataImage,
    ) -> Result<(), LogError> {
        let (topic, index) = (&*change.topic, change.index);
        if image.predecessors(change.topic_id).next().is_none() {
            return Ok(());
        }
        let dir = self.directories.path(known.directory).join(log_dir_name(topic, index));
        self.check_no_leftover(topic, index)?;
        let is_taken = self.storage.exists(&dir);
        if is_taken && try_read_topic_id(&*self.storage, &dir)?.is_none_or(|id| id == change.topic_id) {
            return Ok(());
        }
        let entry = self.kept_log_of(change.topic_id, index, image);
        let Some(entry) = entry.filter(|entry| !known.is_new && entry.log.directory == known.directory) else {
            return self.note_missing_inheritance(change, known, image);
        };
        if is_taken {
            // Opening that log would replace it with an empty one.
            let text = format!("{} holds a log of another topic, so the kept log cannot take its place", dir.display());
            return Err(LogError::Rejected(text));
        }
        for checkpoint in [Checkpoint::LogStart, Checkpoint::RecoveryPoint] {
            let name = (topic.to_owned(), index);
            let written = self.logs([known.directory]).of(known.directory).get(&*self.storage, checkpoint, &name)?;
            if written != Some(known.says(checkpoint)) {
                self.checkpoint_in(known.directory, &Checkpoint::ALL);
                let error = io::Error::new(ErrorKind::ResourceBusy, "the kept log's offsets are not checkpointed yet");
                return Err(StorageError::new(dir, error).into());
            }
        }
        let mut state = entry.state.lock();
        let adopted = entry.log.adopt(&*self.storage, topic, change.topic_id);
        if !self.storage.exists(&entry.log.path) {
            self.kept.remove(&entry.log, &mut state);
        }
        Ok(adopted?)
    }

    /// Handles a replica of a restored partition that is about to get an empty log.
    fn note_missing_inheritance(
        &self,
        change: &LocalPartition,
        known: &mut KnownLog,
        image: &MetadataImage,
    ) -> Result<(), LogError> {
        let partition = &change.partition;
        let is_trusted =
            [&partition.isr, &partition.elr, &partition.last_known_elr].iter().any(|ids| ids.contains(&self.node_id));
        if !is_trusted || image.inheritance(change.topic_id, change.index).is_none() {
            return Ok(());
        }
        if !self.directories.offline_ids().is_empty() {
            let text = "the log from which the topic was undeleted may be in an offline log directory";
            return Err(LogError::Rejected(text.to_owned()));
        }
        *known = KnownLog { directory: known.directory, is_new: true, was_missing: true, ..KnownLog::default() };
        if partition.leader != self.node_id {
            return Ok(());
        }
        // The controller then takes the leadership away, which makes this replica try again.
        Err(LogError::Rejected(
            "the log from which the topic was undeleted has disappeared, so the other replicas' logs are compared"
                .to_owned(),
        ))
    }
}
