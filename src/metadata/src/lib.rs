//! The cluster metadata that results from replaying `__cluster_metadata`.
//!
//! In reading order: [`image`] (the state and its lookups), [`partition`] and [`registration`] (its larger values),
//! [`features`] (feature names and what a metadata.version allows), [`apply`] (record replay), [`changes`] (what a
//! replay changed), [`loader`] (batches and metadata transactions → published images), [`snapshot`] (state → records).
//! [`access`] transfers only the users and ACLs.
//! [`acl`] and [`quota`] decide by what the image holds. [`requests`] and [`log_report`] are the messages between
//! brokers and controllers. [`notes`] are what seeds and resets leave in it. `removals` tell a starting broker which
//! logs to delete. [`audit`] has the text of the audit log.
//!
//! Run by: the controller thread mutates its own images; all other code reads an `Arc<MetadataImage>` that was
//! published, from any thread.
//!
//! Invariants
//! - [`MetadataImage::apply`] is the only code that turns metadata records into state (controller, broker, snapshot
//!   loading and the simulator all go through it).
//! - Topics, partitions, brokers and configurations are stored in persistent maps: a clone is cheap, and the cost of
//!   modifying it is proportional to the change.
//! - All maps are ordered, so the same records give the same iteration order on every machine.

pub mod access;
pub mod acl;
mod apply;
pub mod audit;
pub mod changes;
pub mod features;
pub mod image;
pub mod loader;
pub mod log_report;
pub mod notes;
pub mod partition;
pub mod quota;
pub mod registration;
pub mod removals;
pub mod requests;
pub mod restore;
pub mod snapshot;
#[cfg(test)]
mod tests;

pub use apply::ApplyError;
pub use changes::{Changes, LocalReplicaChanges};
pub use features::MetadataVersion;
pub use image::{ConfigResource, Configs, MetadataImage, Provenance, QuotaEntity, TopicImage};
pub use loader::MetadataLoader;
pub use partition::{LeaderRecoveryState, NO_LEADER, NO_LEADER_CHANGE, PartitionRegistration};
pub use registration::{BrokerRegistration, ControllerRegistration, Endpoint, VersionRange};

use ottla_record::generated::metadata::MetadataRecord;

/// A metadata record and the version of its schema that it is written with (`ApiMessageAndVersion`).
#[derive(Clone, Debug, PartialEq)]
pub struct VersionedRecord {
    pub record: MetadataRecord,
    pub version: i16,
}

impl VersionedRecord {
    pub fn new(record: MetadataRecord, version: i16) -> VersionedRecord {
        VersionedRecord { record, version }
    }
}
