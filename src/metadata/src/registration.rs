//! Brokers and controllers as they registered (`BrokerRegistration`, `ControllerRegistration`).

use crate::VersionedRecord;
use crate::features::MetadataVersion;
use ottla_base::ids::{DIRECTORY_LOST, DIRECTORY_MIGRATING, DIRECTORY_UNASSIGNED, Uuid};
use ottla_record::generated::metadata::{
    BrokerEndpoint, BrokerFeature, ControllerEndpoint, ControllerFeature, MetadataRecord, RegisterBrokerRecord,
    RegisterControllerRecord,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Where a node listens, under the name of a listener.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Endpoint {
    /// Host name or address to advertise.
    pub host: String,
    pub port: u16,
    /// `SecurityProtocol.id`: 0 PLAINTEXT, 1 SSL, 2 SASL_PLAINTEXT, 3 SASL_SSL.
    pub security_protocol: i16,
}

/// Levels of a feature that a node supports, inclusive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VersionRange {
    pub min: i16,
    pub max: i16,
}

impl VersionRange {
    pub fn contains(&self, level: i16) -> bool {
        (self.min..=self.max).contains(&level)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokerRegistration {
    pub id: i32,
    /// Offset of the registration record.
    pub epoch: i64,
    /// An id that changes each time the process starts.
    pub incarnation_id: Uuid,
    /// The endpoints, keyed by listener name.
    pub listeners: BTreeMap<String, Endpoint>,
    /// The supported levels, keyed by feature name.
    pub supported_features: BTreeMap<String, VersionRange>,
    pub rack: Option<String>,
    /// Whether the broker is fenced. A fenced broker leads no partitions and is hidden from clients.
    pub fenced: bool,
    /// Whether the broker is handing over its leaderships before it shuts down.
    pub in_controlled_shutdown: bool,
    /// Whether the broker registered during a migration from ZooKeeper. The flag is only kept so that snapshots
    /// preserve it.
    pub is_migrating_zk_broker: bool,
    /// Log directories that are online, in Kafka's order of ids.
    pub directories: Vec<Uuid>,
    /// Directories that take no new partitions; `None` until the broker has reported them.
    pub cordoned_directories: Option<Vec<Uuid>>,
}

impl BrokerRegistration {
    pub(crate) fn from_record(record: &RegisterBrokerRecord) -> BrokerRegistration {
        BrokerRegistration {
            id: record.broker_id,
            epoch: record.broker_epoch,
            incarnation_id: record.incarnation_id,
            listeners: record
                .end_points
                .iter()
                .map(|e| {
                    (
                        e.name.clone(),
                        Endpoint { host: e.host.clone(), port: e.port, security_protocol: e.security_protocol },
                    )
                })
                .collect(),
            supported_features: record
                .features
                .iter()
                .map(|f| (f.name.clone(), VersionRange { min: f.min_supported_version, max: f.max_supported_version }))
                .collect(),
            rack: record.rack.clone(),
            fenced: record.fenced,
            in_controlled_shutdown: record.in_controlled_shutdown,
            is_migrating_zk_broker: record.is_migrating_zk_broker,
            directories: sorted(&record.log_dirs),
            cordoned_directories: record.cordoned_log_dirs.clone(),
        }
    }

    /// Whether the broker is neither fenced nor shutting down, so that it may lead, join an ISR and get new replicas.
    pub fn is_active(&self) -> bool {
        !self.fenced && !self.in_controlled_shutdown
    }

    /// `DirectoryId.isOnline`: whether a replica in `directory` can be served.
    pub fn has_online_dir(&self, directory: Uuid) -> bool {
        if directory == DIRECTORY_UNASSIGNED || directory == DIRECTORY_MIGRATING {
            return true;
        }
        if directory == DIRECTORY_LOST {
            return false;
        }
        // An older broker does not report its directories.
        self.directories.is_empty() || self.directories.contains(&directory)
    }

    /// Whether at least one directory takes new partitions.
    pub fn has_uncordoned_dirs(&self) -> bool {
        match &self.cordoned_directories {
            Some(cordoned) if !self.directories.is_empty() => self.directories.iter().any(|d| !cordoned.contains(d)),
            _ => true,
        }
    }

    /// The record that recreates this state.
    pub(crate) fn to_record(&self, version: MetadataVersion) -> VersionedRecord {
        let record = RegisterBrokerRecord {
            broker_id: self.id,
            is_migrating_zk_broker: self.is_migrating_zk_broker,
            incarnation_id: self.incarnation_id,
            broker_epoch: self.epoch,
            end_points: self
                .listeners
                .iter()
                .map(|(name, e)| BrokerEndpoint {
                    name: name.clone(),
                    host: e.host.clone(),
                    port: e.port,
                    security_protocol: e.security_protocol,
                })
                .collect(),
            features: self
                .supported_features
                .iter()
                .map(|(name, range)| BrokerFeature {
                    name: name.clone(),
                    min_supported_version: range.min,
                    max_supported_version: range.max,
                })
                .collect(),
            rack: self.rack.clone(),
            fenced: self.fenced,
            in_controlled_shutdown: self.in_controlled_shutdown,
            log_dirs: if version.is_directory_assignment_supported() { self.directories.clone() } else { Vec::new() },
            cordoned_log_dirs: self.cordoned_directories.clone().filter(|_| version.is_cordoned_log_dirs_supported()),
        };
        VersionedRecord::new(MetadataRecord::RegisterBroker(record), version.register_broker_record_version())
    }
}

/// Returns the ids in Kafka's order, which compares them as pairs of signed longs.
pub(crate) fn sorted(ids: &[Uuid]) -> Vec<Uuid> {
    let mut ids = ids.to_vec();
    ids.sort_by_key(|id| {
        let (most, least) = id.as_u64_pair();
        (most as i64, least as i64)
    });
    ids
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ControllerRegistration {
    pub id: i32,
    /// An id that changes each time the process starts.
    pub incarnation_id: Uuid,
    /// Whether the controller was ready for a migration from ZooKeeper. The flag is only kept so that snapshots
    /// preserve it.
    pub zk_migration_ready: bool,
    /// The endpoints, keyed by listener name.
    pub listeners: BTreeMap<String, Endpoint>,
    /// The supported levels, keyed by feature name.
    pub supported_features: BTreeMap<String, VersionRange>,
}

impl ControllerRegistration {
    pub(crate) fn from_record(record: &RegisterControllerRecord) -> ControllerRegistration {
        ControllerRegistration {
            id: record.controller_id,
            incarnation_id: record.incarnation_id,
            zk_migration_ready: record.zk_migration_ready,
            listeners: record
                .end_points
                .iter()
                .map(|e| {
                    (
                        e.name.clone(),
                        Endpoint { host: e.host.clone(), port: e.port, security_protocol: e.security_protocol },
                    )
                })
                .collect(),
            supported_features: record
                .features
                .iter()
                .map(|f| (f.name.clone(), VersionRange { min: f.min_supported_version, max: f.max_supported_version }))
                .collect(),
        }
    }

    /// The record that recreates this state.
    pub(crate) fn to_record(&self) -> VersionedRecord {
        let record = RegisterControllerRecord {
            controller_id: self.id,
            incarnation_id: self.incarnation_id,
            zk_migration_ready: self.zk_migration_ready,
            end_points: self
                .listeners
                .iter()
                .map(|(name, e)| ControllerEndpoint {
                    name: name.clone(),
                    host: e.host.clone(),
                    port: e.port,
                    security_protocol: e.security_protocol,
                })
                .collect(),
            features: self
                .supported_features
                .iter()
                .map(|(name, range)| ControllerFeature {
                    name: name.clone(),
                    min_supported_version: range.min,
                    max_supported_version: range.max,
                })
                .collect(),
        };
        VersionedRecord::new(MetadataRecord::RegisterController(record), 0)
    }
}
