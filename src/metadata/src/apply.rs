//! Applies metadata records to an image. This is the only place where they are replayed.
//!
//! Transaction markers are not state; `loader` acts on them before it calls [`MetadataImage::apply`].
//!
//! A record that does not fit (a change to a partition that does not exist, a broker epoch that differs) is an error
//! and changes nothing. Kafka makes such a fault fatal; so does the caller.

use crate::changes::Changes;
use crate::features::{KRAFT_VERSION, METADATA_VERSION, MetadataVersion};
use crate::image::{
    ConfigResource, MetadataImage, QuotaEntity, TopicImage, has_collision_chars, unify_collision_chars,
};
use crate::notes::NoteKind;
use crate::partition::PartitionRegistration;
use crate::registration::{BrokerRegistration, ControllerRegistration, sorted};
use ottla_base::ids::Uuid;
use ottla_config::{Scope, releases, table};
use ottla_record::generated::metadata::{
    BrokerRegistrationChangeRecord, ClearElrRecord, ClientQuotaRecord, ConfigRecord, FeatureLevelRecord,
    MetadataRecord, PartitionChangeRecord, PartitionRecord, RemoveTopicRecord, TopicRecord,
};
use std::sync::Arc;
use thiserror::Error;

/// Why a record does not fit the state.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ApplyError {
    #[error("no topic with id {0}")]
    UnknownTopicId(Uuid),
    #[error("no topic named {0}")]
    UnknownTopicName(String),
    #[error("no partition {0}:{1}")]
    UnknownPartition(Uuid, i32),
    /// A topic with the same name or id already exists.
    #[error("topic {name} exists with id {existing}, and again with {new}")]
    DuplicateTopic {
        name: String,
        /// The id of the existing topic.
        existing: Uuid,
        /// Id in the record.
        new: Uuid,
    },
    #[error("partition index {0}")]
    BadPartition(i32),
    /// The number of directories differs from the number of replicas.
    #[error("{directories} directories for {replicas} replicas")]
    DirectoriesMismatch { replicas: usize, directories: usize },
    /// The leader recovery state is neither 0 nor 1.
    #[error("unknown leader recovery state {0}")]
    UnknownLeaderRecoveryState(i8),
    #[error("broker {0} is not registered")]
    UnknownBroker(i32),
    #[error("controller {0} is not registered")]
    UnknownController(i32),
    /// The record is for another broker epoch.
    #[error("broker {id} has epoch {current}, the record says {given}")]
    BrokerEpochMismatch {
        id: i32,
        /// Epoch of the registration.
        current: i64,
        /// Epoch in the record.
        given: i64,
    },
    /// A value outside what the field allows.
    #[error("unknown value {value} of {field}")]
    UnknownValue { field: &'static str, value: i8 },
    /// A metadata.version that this release does not know.
    #[error("metadata.version {0} is not supported")]
    UnsupportedMetadataVersion(i16),
    #[error("no access control entry {0}")]
    UnknownAcl(Uuid),
    /// Transaction markers out of order.
    #[error("{0}")]
    Transaction(&'static str),
}

/// Whether this release knows the key. A resource with an unknown key could never be altered again
/// (`SupportedConfigChecker`). The topic settings of older releases are kept for `--strict --as-version`. They block no
/// change, because the controller ignores them while they are dormant.
fn is_supported(record: &ConfigRecord) -> bool {
    let scope = match record.resource_type {
        ConfigResource::TOPIC if releases::is_in_older_release(&record.name) => return true,
        ConfigResource::TOPIC => Scope::Topic,
        ConfigResource::GROUP => Scope::Group,
        ConfigResource::CLIENT_METRICS => Scope::ClientMetrics,
        _ => return true,
    };
    table::find(scope, &record.name).is_some()
}

impl MetadataImage {
    /// Replays the record at `offset`, noting in `changes` what it touched. On an error nothing has changed.
    pub fn apply(&mut self, record: &MetadataRecord, offset: i64, changes: &mut Changes) -> Result<(), ApplyError> {
        match record {
            MetadataRecord::RegisterBroker(r) => {
                self.brokers.insert(r.broker_id, Arc::new(BrokerRegistration::from_record(r)));
                self.registration_offsets.insert(r.broker_id, offset);
                changes.brokers.insert(r.broker_id);
            }
            MetadataRecord::UnregisterBroker(r) => {
                let broker = self.brokers.get(&r.broker_id).ok_or(ApplyError::UnknownBroker(r.broker_id))?;
                if broker.epoch != r.broker_epoch {
                    let current = broker.epoch;
                    let given = r.broker_epoch;
                    return Err(ApplyError::BrokerEpochMismatch { id: r.broker_id, current, given });
                }
                self.brokers.remove(&r.broker_id);
                self.registration_offsets.remove(&r.broker_id);
                changes.brokers.insert(r.broker_id);
            }
            MetadataRecord::FenceBroker(r) => self.change_broker(r.id, r.epoch, changes, |b| b.fenced = true)?,
            MetadataRecord::UnfenceBroker(r) => self.change_broker(r.id, r.epoch, changes, |b| b.fenced = false)?,
            MetadataRecord::BrokerRegistrationChange(r) => self.apply_broker_change(r, changes)?,
            MetadataRecord::RegisterController(r) => {
                self.controllers.insert(r.controller_id, Arc::new(ControllerRegistration::from_record(r)));
                changes.controllers.insert(r.controller_id);
            }
            MetadataRecord::UnregisterController(r) => {
                self.controllers.remove(&r.controller_id).ok_or(ApplyError::UnknownController(r.controller_id))?;
                changes.controllers.insert(r.controller_id);
            }
            MetadataRecord::Topic(r) => self.apply_topic(r, changes)?,
            MetadataRecord::Partition(r) => self.apply_partition(r, changes)?,
            MetadataRecord::PartitionChange(r) => self.apply_partition_change(r, changes)?,
            MetadataRecord::RemoveTopic(r) => self.apply_remove_topic(r, changes)?,
            MetadataRecord::ClearElr(r) => self.apply_clear_elr(r, changes)?,
            MetadataRecord::Config(r) => self.apply_config(r, changes),
            MetadataRecord::FeatureLevel(r) => self.apply_feature_level(r, changes)?,
            MetadataRecord::ClientQuota(r) => self.apply_client_quota(r, changes),
            MetadataRecord::ProducerIds(r) => {
                self.next_producer_id = Some(r.next_producer_id);
                changes.producer_ids = true;
            }
            MetadataRecord::AccessControlEntry(r) => {
                let record = Arc::new(r.clone());
                if let Some(replaced) = self.acls.insert(r.id, record.clone()) {
                    self.acl_index.remove(replaced);
                }
                self.acl_index.insert(record);
                changes.acls = true;
            }
            MetadataRecord::RemoveAccessControlEntry(r) => {
                let removed = self.acls.remove(&r.id).ok_or(ApplyError::UnknownAcl(r.id))?;
                self.acl_index.remove(removed);
                changes.acls = true;
            }
            MetadataRecord::UserScramCredential(r) => {
                self.scram.insert((r.mechanism, r.name.clone()), Arc::new(r.clone()));
                changes.scram = true;
            }
            MetadataRecord::RemoveUserScramCredential(r) => {
                self.scram.remove(&(r.mechanism, r.name.clone()));
                changes.scram = true;
            }
            MetadataRecord::DelegationToken(r) => {
                self.delegation_tokens.insert(r.token_id.clone(), Arc::new(r.clone()));
                changes.delegation_tokens = true;
            }
            MetadataRecord::RemoveDelegationToken(r) => {
                self.delegation_tokens.remove(&r.token_id);
                changes.delegation_tokens = true;
            }
            // These records change no state. The loader handles transaction markers, and Kafka 4.0 removed the
            // migration from ZooKeeper.
            MetadataRecord::NoOp(_)
            | MetadataRecord::ZkMigrationState(_)
            | MetadataRecord::BeginTransaction(_)
            | MetadataRecord::EndTransaction(_)
            | MetadataRecord::AbortTransaction(_) => return Ok(()),
        }
        self.last_change_offset = offset;
        Ok(())
    }

    fn change_broker(
        &mut self,
        id: i32,
        epoch: i64,
        changes: &mut Changes,
        change: impl FnOnce(&mut BrokerRegistration),
    ) -> Result<(), ApplyError> {
        let broker = self.brokers.get_mut(&id).ok_or(ApplyError::UnknownBroker(id))?;
        if broker.epoch != epoch {
            return Err(ApplyError::BrokerEpochMismatch { id, current: broker.epoch, given: epoch });
        }
        change(Arc::make_mut(broker));
        changes.brokers.insert(id);
        Ok(())
    }

    fn apply_broker_change(
        &mut self,
        r: &BrokerRegistrationChangeRecord,
        changes: &mut Changes,
    ) -> Result<(), ApplyError> {
        let fenced = match r.fenced {
            -1 => Some(false),
            0 => None,
            1 => Some(true),
            value => return Err(ApplyError::UnknownValue { field: "fenced", value }),
        };
        let in_controlled_shutdown = match r.in_controlled_shutdown {
            0 => None,
            1 => Some(true),
            value => return Err(ApplyError::UnknownValue { field: "inControlledShutdown", value }),
        };
        self.change_broker(r.broker_id, r.broker_epoch, changes, |broker| {
            broker.fenced = fenced.unwrap_or(broker.fenced);
            broker.in_controlled_shutdown = in_controlled_shutdown.unwrap_or(broker.in_controlled_shutdown);
            if !r.log_dirs.is_empty() {
                broker.directories = sorted(&r.log_dirs);
            }
            if let Some(cordoned) = &r.cordoned_log_dirs {
                broker.cordoned_directories = Some(cordoned.clone());
            }
        })
    }

    fn apply_topic(&mut self, r: &TopicRecord, changes: &mut Changes) -> Result<(), ApplyError> {
        if let Some(existing) = self.topic_ids.get(r.name.as_str()) {
            return Err(ApplyError::DuplicateTopic { name: r.name.clone(), existing: *existing, new: r.topic_id });
        }
        if let Some(topic) = self.topics.get(&r.topic_id) {
            return Err(ApplyError::DuplicateTopic {
                name: topic.name.to_string(),
                existing: topic.id,
                new: r.topic_id,
            });
        }
        let name: Arc<str> = r.name.as_str().into();
        if has_collision_chars(&name) {
            self.colliding_names.entry(unify_collision_chars(&name)).or_default().insert(name.clone());
        }
        self.topic_ids.insert(name.clone(), r.topic_id);
        let topic = TopicImage { name, id: r.topic_id, partitions: imbl::OrdMap::new() };
        self.topics.insert(r.topic_id, Arc::new(topic));
        changes.topics_created.insert(r.topic_id);
        Ok(())
    }

    fn apply_partition(&mut self, r: &PartitionRecord, changes: &mut Changes) -> Result<(), ApplyError> {
        if r.partition_id < 0 {
            return Err(ApplyError::BadPartition(r.partition_id));
        }
        let before = self.put_partition(r.topic_id, r.partition_id, PartitionRegistration::from_record(r)?)?;
        changes.partition(r.topic_id, r.partition_id, before.as_ref());
        Ok(())
    }

    fn apply_partition_change(&mut self, r: &PartitionChangeRecord, changes: &mut Changes) -> Result<(), ApplyError> {
        let unknown = ApplyError::UnknownPartition(r.topic_id, r.partition_id);
        let before = self.partition(r.topic_id, r.partition_id).ok_or(unknown)?.clone();
        let mut partition = (*before).clone();
        partition.merge(r)?;
        self.put_partition(r.topic_id, r.partition_id, partition)?;
        changes.partition(r.topic_id, r.partition_id, Some(&before));
        Ok(())
    }

    /// Inserts or replaces a partition, and returns its previous state.
    fn put_partition(
        &mut self,
        topic_id: Uuid,
        index: i32,
        partition: PartitionRegistration,
    ) -> Result<Option<Arc<PartitionRegistration>>, ApplyError> {
        let topic = Arc::make_mut(self.topics.get_mut(&topic_id).ok_or(ApplyError::UnknownTopicId(topic_id))?);
        let is_reassigning = partition.is_reassigning();
        let before = topic.partitions.insert(index, Arc::new(partition));
        if is_reassigning {
            self.reassigning.insert((topic.name.clone(), index));
        } else if before.as_ref().is_some_and(|before| before.is_reassigning()) {
            self.reassigning.remove(&(topic.name.clone(), index));
        }
        Ok(before)
    }

    fn apply_remove_topic(&mut self, r: &RemoveTopicRecord, changes: &mut Changes) -> Result<(), ApplyError> {
        let topic = self.topics.remove(&r.topic_id).ok_or(ApplyError::UnknownTopicId(r.topic_id))?;
        self.topic_ids.remove(&*topic.name);
        for (index, _) in topic.partitions.iter().filter(|(_, partition)| partition.is_reassigning()) {
            self.reassigning.remove(&(topic.name.clone(), *index));
        }
        if has_collision_chars(&topic.name) {
            let unified = unify_collision_chars(&topic.name);
            if let Some(names) = self.colliding_names.get_mut(&unified) {
                names.remove(&topic.name);
                if names.is_empty() {
                    self.colliding_names.remove(&unified);
                }
            }
        }
        let resource = ConfigResource::topic(&*topic.name);
        if self.configs.remove(&resource).is_some() {
            changes.configs.insert(resource);
        }
        changes.topic_deleted(topic);
        Ok(())
    }

    fn apply_clear_elr(&mut self, r: &ClearElrRecord, changes: &mut Changes) -> Result<(), ApplyError> {
        let topics: Vec<Arc<TopicImage>> = if r.topic_name.is_empty() {
            self.topics.values().cloned().collect()
        } else {
            vec![self.topic(&r.topic_name).ok_or_else(|| ApplyError::UnknownTopicName(r.topic_name.clone()))?.clone()]
        };
        for topic in topics {
            for (index, before) in topic.partitions.iter() {
                if before.elr.is_empty() && before.last_known_elr.is_empty() {
                    continue;
                }
                let mut partition = (**before).clone();
                partition.elr.clear();
                partition.last_known_elr.clear();
                partition.partition_epoch = partition.partition_epoch.saturating_add(1);
                partition.update_out_of_sync();
                self.put_partition(topic.id, *index, partition)?;
                changes.partition(topic.id, *index, Some(before));
            }
        }
        Ok(())
    }

    fn apply_config(&mut self, r: &ConfigRecord, changes: &mut Changes) {
        let resource = ConfigResource::new(r.resource_type, r.resource_name.clone());
        if r.resource_type == NoteKind::Deletion as i8 {
            let before = self.configs.get(&resource).and_then(|keys| keys.get(&r.name));
            self.deletions.update(&resource, &r.name, before.map(String::as_str), r.value.as_deref());
        }
        match &r.value {
            Some(_) if !is_supported(r) => return,
            Some(value) => {
                self.configs.entry(resource.clone()).or_default().insert(r.name.clone(), value.clone());
            }
            None => {
                if let Some(configs) = self.configs.get_mut(&resource) {
                    configs.remove(&r.name);
                    if configs.is_empty() {
                        self.configs.remove(&resource);
                    }
                }
            }
        }
        changes.configs.insert(resource);
    }

    fn apply_feature_level(&mut self, r: &FeatureLevelRecord, changes: &mut Changes) -> Result<(), ApplyError> {
        match r.name.as_str() {
            METADATA_VERSION => {
                let version = MetadataVersion::from_feature_level(r.feature_level);
                self.metadata_version = Some(version.ok_or(ApplyError::UnsupportedMetadataVersion(r.feature_level))?);
            }
            // Ignore `kraft.version`, which is stored in the log's control records; Kafka once wrote it here by mistake
            // (KAFKA-18979).
            KRAFT_VERSION => {}
            _ if r.feature_level == 0 => {
                self.features.remove(&r.name);
            }
            _ => {
                self.features.insert(r.name.clone(), r.feature_level);
            }
        }
        changes.features = true;
        Ok(())
    }

    fn apply_client_quota(&mut self, r: &ClientQuotaRecord, changes: &mut Changes) {
        let mut entity: QuotaEntity = r.entity.iter().map(|e| (e.entity_type.clone(), e.entity_name.clone())).collect();
        entity.sort();
        if r.remove {
            if let Some(quotas) = self.client_quotas.get_mut(&entity) {
                quotas.remove(&r.key);
                if quotas.is_empty() {
                    self.client_quotas.remove(&entity);
                }
            }
        } else {
            self.client_quotas.entry(entity).or_default().insert(r.key.clone(), r.value);
        }
        changes.client_quotas = true;
    }
}
