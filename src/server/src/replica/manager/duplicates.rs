//! Settles partitions that have, or may have, a log in several log directories, when the first metadata image is
//! applied. The copies that are not current become strays. `ottla_storage::log_manager::duplicates` decides.
//!
//! Runs on the `metadata` thread.

use super::ReplicaManager;
use ottla_base::ids::DIRECTORY_LOST;
use ottla_metadata::changes::LocalPartition;
use ottla_storage::log::topic_id::read_topic_id;
use ottla_storage::log_dirs::meta_properties::RESERVED_IDS;
use ottla_storage::log_dirs::names::log_dir_name;
use ottla_storage::log_manager::{FailedLog, KnownLog, duplicates};
use std::path::PathBuf;
use std::sync::Arc;

impl ReplicaManager {
    /// Leaves the copies that were found untouched, if the current one is probably in a directory that was unusable at
    /// startup. The replica then counts as being there, so its assignment stays as evidence for the next startup.
    pub(super) fn pass_over_obsolete_copies(&self, change: &LocalPartition) {
        let Some(offline) = self.offline_directory_of(change) else { return };
        let name = (change.topic.to_string(), change.index);
        let Some(found) = self.found.lock().get(&name).copied() else { return };
        let copies = self.duplicates.lock().get(&name).cloned().unwrap_or_else(|| vec![found]);
        let names_directory = change.partition.directory(self.node_id).is_some_and(|id| id.as_u128() >= RESERVED_IDS);
        let is_of_earlier_topic = |copy| {
            read_topic_id(&*self.storage, &self.path_of_copy(&name, copy)).is_some_and(|id| id != change.topic_id)
        };
        if !names_directory && !copies.iter().all(is_of_earlier_topic) {
            return;
        }
        tracing::error!(
            "Not serving {}, because the current log of this replica is probably in the offline log directory {}. The \
             replica is offline. Repair that directory, or remove it from log.dirs to give up its records, and restart \
             the node.",
            self.path_of_copy(&name, &found).display(),
            self.directories.path(offline).display()
        );
        self.found.lock().remove(&name);
        self.duplicates.lock().remove(&name);
        self.unsettled.lock().extend(copies.iter().map(|copy| (name.clone(), *copy)));
    }

    /// Makes the current copy the log that was found at startup. The replica is offline if no copy is known to be
    /// current.
    pub(super) fn settle_duplicates(&self, change: &LocalPartition) {
        let name = (change.topic.to_string(), change.index);
        let Some(copies) = self.duplicates.lock().remove(&name) else { return };
        let Some(found) = self.found.lock().get(&name).copied() else { return };
        let path = |copy: &KnownLog| self.path_of_copy(&name, copy);
        let ids: Vec<_> = copies.iter().map(|it| (it.directory, read_topic_id(&*self.storage, &path(it)))).collect();
        let current = duplicates::current(&ids, change.topic_id, self.assigned_dir(change));
        let Some(current) = copies.iter().find(|copy| Some(copy.directory) == current) else {
            let paths: Vec<_> = copies.iter().map(|copy| path(copy).display().to_string()).collect();
            tracing::error!(
                "Duplicate log directories for {}-{} are found in {}, and the metadata does not show which one is \
                 current. The replica is offline. Stop the node, move the copy in the log directory that had failed \
                 out of the log directories, and start the node.",
                name.0,
                name.1,
                paths.join(" and ")
            );
            self.unsettled.lock().extend(copies.iter().map(|copy| (name.clone(), *copy)));
            let key = (change.topic_id, change.index);
            let failed =
                FailedLog { topic: Arc::clone(&change.topic), known: found, was_open: true, is_shortage: false };
            self.failed.write().insert(key, failed);
            self.recreated.lock().not_opened(key, &found);
            return self.queue_assignment(key, DIRECTORY_LOST);
        };
        let obsolete = copies.iter().filter(|copy| copy.directory != current.directory);
        obsolete.for_each(|copy| self.set_copy_aside(&name, copy));
        self.found.lock().insert(name, KnownLog { was_missing: found.was_missing, ..*current });
    }

    /// Sets aside all copies of the partitions that are not assigned to this broker.
    pub(super) fn set_unassigned_duplicates_aside(&self) {
        for (name, copies) in std::mem::take(&mut *self.duplicates.lock()) {
            self.found.lock().remove(&name);
            copies.iter().for_each(|copy| self.set_copy_aside(&name, copy));
        }
    }

    fn path_of_copy(&self, (topic, index): &(String, i32), copy: &KnownLog) -> PathBuf {
        self.directories.path(copy.directory).join(log_dir_name(topic, *index))
    }

    fn set_copy_aside(&self, name: &(String, i32), copy: &KnownLog) {
        if let Err(error) = self.set_aside(&name.0, name.1, copy.directory) {
            tracing::error!(
                "Cannot rename an obsolete copy of {}-{}: {error}. It is not served, and the next startup tries again. \
                 Check the disk and its permissions.",
                name.0,
                name.1
            );
            self.unsettled.lock().push((name.clone(), *copy));
        }
    }
}
