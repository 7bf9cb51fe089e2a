//! Logs that are not opened although the disk would allow it, because serving them would destroy records.

use super::ReplicaManager;
use ottla_base::ids::Uuid;
use ottla_config::keys;
use ottla_metadata::changes::{Changes, LocalPartition, LocalReplicaChanges};
use ottla_metadata::image::{ConfigResource, MetadataImage};
use ottla_storage::log::topic_id::try_read_topic_id;
use ottla_storage::log::{LogError, StorageError};
use ottla_storage::log_dirs::names::log_dir_name;
use ottla_storage::log_manager::{self, KnownLog};
use std::collections::BTreeSet;

impl ReplicaManager {
    /// Rejects a log that must not be opened: that of a tiered topic on a broker without tiered storage, or one whose
    /// directory belongs to another topic.
    pub(super) fn check_servable(
        &self,
        change: &LocalPartition,
        known: &KnownLog,
        image: &MetadataImage,
    ) -> Result<(), LogError> {
        let topic = &change.topic;
        let tiering = image.topic_configs(topic).and_then(|configs| configs.get(keys::topic::REMOTE_STORAGE_ENABLE));
        let has_tiering = self.config.values.of(keys::REMOTE_LOG_STORAGE_SYSTEM_ENABLE);
        if !has_tiering && tiering.is_some_and(|value| value.trim().eq_ignore_ascii_case("true")) {
            // The log would begin at its first local segment, and everything below would then be deleted from the
            // remote store.
            return Err(LogError::Rejected(format!(
                "{topic} has remote.storage.enable=true, and remote.log.storage.system.enable is false on this \
                 broker. The log is left as it is. To serve the local records here, and permanently give up those \
                 that are only in the remote store, set remote.storage.enable=false,remote.log.delete.on.disable=true \
                 on the topic"
            )));
        }
        let owner = self.other_owner(topic, change.topic_id, change.index, known)?;
        match owner.and_then(|id| image.topic_by_id(id)) {
            Some(owner) => Err(LogError::Rejected(format!(
                "the directory {} holds a log of the topic {}, as happens on a file system that ignores the case of names. Delete \
                 the topic {topic}, and choose another name",
                self.directories.path(known.directory).join(log_dir_name(topic, change.index)).display(),
                owner.name
            ))),
            None => Ok(()),
        }
    }

    /// Returns the id of another topic whose log occupies the path of a new log.
    pub(super) fn other_owner(
        &self,
        topic: &str,
        topic_id: Uuid,
        index: i32,
        known: &KnownLog,
    ) -> Result<Option<Uuid>, StorageError> {
        if !known.is_new {
            return Ok(None);
        }
        let dir = self.directories.path(known.directory).join(log_dir_name(topic, index));
        Ok(try_read_topic_id(&*self.storage, &dir)?.filter(|id| *id != topic_id))
    }

    /// Whether a name that was found at startup now leads to the open log of another topic, as it does on a file system
    /// that ignores the case of names.
    pub(super) fn is_open_in_other_case(
        &self,
        topic: &str,
        index: i32,
        directory: usize,
    ) -> Result<bool, StorageError> {
        let dir = self.directories.path(directory).join(log_dir_name(topic, index));
        let replica = try_read_topic_id(&*self.storage, &dir)?.and_then(|id| self.get(id, index));
        Ok(replica.is_some_and(|replica| replica.topic.eq_ignore_ascii_case(topic)))
    }

    /// Returns the unopened logs that may be openable after `changes`: their topic's configuration has changed, or a
    /// topic whose name differs only in case was deleted.
    pub fn unopened_after(&self, changes: &Changes, image: &MetadataImage) -> LocalReplicaChanges {
        let configured = changes.configs.iter().filter(|resource| resource.resource_type == ConfigResource::TOPIC);
        let names =
            configured.map(|resource| &*resource.name).chain(changes.topics_deleted.values().map(|it| &*it.name));
        let names: BTreeSet<String> = names.map(str::to_ascii_lowercase).collect();
        if names.is_empty() {
            return LocalReplicaChanges::default();
        }
        let failed = self.failed.read();
        let concerned = failed.iter().filter(|(_, failed)| names.contains(&failed.topic.to_ascii_lowercase()));
        // The same changes may take a replica away from this broker.
        let is_own =
            |id: Uuid, index: i32| image.partition(id, index).is_some_and(|it| it.replicas.contains(&self.node_id));
        log_manager::unopened(concerned.filter(|(key, _)| is_own(key.0, key.1)), self.node_id, image)
    }
}
