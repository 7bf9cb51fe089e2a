//! State → the records that recreate it, in the order of Kafka's `MetadataImage.write`: features (metadata.version
//! first, because it may decide how the rest is read), cluster, topics, configurations, client quotas, producer ids,
//! access control, SCRAM, delegation tokens.
//!
//! Invariant: a decision must not depend on whether the image was replayed or loaded. What replay derives and Kafka's
//! records cannot express is stored beside them, as `IsrHistory`.

use crate::VersionedRecord;
use crate::features::{METADATA_VERSION, MetadataVersion};
use crate::image::MetadataImage;
use ottla_base::ids::Uuid;
use ottla_record::generated::metadata::{
    ClientQuotaRecord, ConfigRecord, EntityData, FeatureLevelRecord, MetadataRecord, ProducerIdsRecord, TopicRecord,
};
use std::sync::Arc;

/// When the replicas outside a partition's ISR left it. An election uses this to decide which replicas to wait for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IsrHistory {
    pub topic_id: Uuid,
    pub partition: i32,
    /// Each replica with the partition epoch since which it has been outside the ISR.
    pub out_of_sync: Vec<(i32, i32)>,
}

impl MetadataImage {
    /// The records of a snapshot of this image. Replaying them into an empty image gives an equal one (but for its
    /// provenance, which a snapshot keeps in its name and header).
    pub fn to_records(&self) -> Vec<VersionedRecord> {
        let version = self.metadata_version.unwrap_or(MetadataVersion::MINIMUM);
        let elr = self.is_elr_enabled();
        let mut out = Vec::new();
        let mut push = |record| out.push(VersionedRecord::new(record, 0));
        // Do not write a default `metadata.version` before bootstrap: a leader that finds a version would skip the
        // bootstrap records.
        if self.metadata_version.is_some() {
            push(feature_level(METADATA_VERSION, version.0));
        }
        for (name, level) in self.features.iter() {
            push(feature_level(name, *level));
        }
        for broker in self.brokers.values() {
            out.push(broker.to_record(version));
        }
        if version.is_controller_registration_supported() {
            for controller in self.controllers.values() {
                out.push(controller.to_record());
            }
        }
        for topic in self.topics.values() {
            let record = TopicRecord { name: topic.name.to_string(), topic_id: topic.id };
            out.push(VersionedRecord::new(MetadataRecord::Topic(record), 0));
            for (index, partition) in topic.partitions.iter() {
                out.push(partition.to_record(topic.id, *index, version, elr));
            }
        }
        let mut push = |record| out.push(VersionedRecord::new(record, 0));
        for (resource, configs) in self.configs.iter() {
            for (name, value) in configs.iter() {
                push(MetadataRecord::Config(ConfigRecord {
                    resource_type: resource.resource_type,
                    resource_name: resource.name.clone(),
                    name: name.clone(),
                    value: Some(value.clone()),
                }));
            }
        }
        for (entity, quotas) in self.client_quotas.iter() {
            for (key, value) in quotas.iter() {
                let entity = entity
                    .iter()
                    .map(|(kind, name)| EntityData { entity_type: kind.clone(), entity_name: name.clone() });
                push(MetadataRecord::ClientQuota(ClientQuotaRecord {
                    entity: entity.collect(),
                    key: key.clone(),
                    value: *value,
                    remove: false,
                }));
            }
        }
        if let Some(next_producer_id) = self.next_producer_id {
            push(MetadataRecord::ProducerIds(ProducerIdsRecord { broker_id: -1, broker_epoch: -1, next_producer_id }));
        }
        for acl in self.acls.values() {
            push(MetadataRecord::AccessControlEntry((**acl).clone()));
        }
        if version.is_scram_supported() {
            for credential in self.scram.values() {
                push(MetadataRecord::UserScramCredential((**credential).clone()));
            }
        }
        if version.is_delegation_token_supported() {
            for token in self.delegation_tokens.values() {
                push(MetadataRecord::DelegationToken((**token).clone()));
            }
        }
        out
    }

    /// Returns what a snapshot must store in addition to [`Self::to_records`]. It is empty if all replicas are in sync.
    pub fn isr_histories(&self) -> Vec<IsrHistory> {
        let mut histories = Vec::new();
        for topic in self.topics.values() {
            for (index, partition) in topic.partitions.iter() {
                let out_of_sync = partition.out_of_sync.before(partition.partition_epoch);
                if !out_of_sync.is_empty() {
                    histories.push(IsrHistory { topic_id: topic.id, partition: *index, out_of_sync });
                }
            }
        }
        histories
    }

    pub(crate) fn restore_isr_history(&mut self, history: &IsrHistory) {
        if let Some(topic) = self.topics.get_mut(&history.topic_id)
            && let Some(partition) = Arc::make_mut(topic).partitions.get_mut(&history.partition)
        {
            Arc::make_mut(partition).out_of_sync.restore(&history.out_of_sync);
        }
    }
}

/// The record that finalizes a feature at this level.
pub fn feature_level(name: &str, level: i16) -> MetadataRecord {
    MetadataRecord::FeatureLevel(FeatureLevelRecord { name: name.to_owned(), feature_level: level })
}
