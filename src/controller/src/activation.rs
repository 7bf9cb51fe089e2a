//! The records that a new leader writes first (`ActivationRecordsGenerator`): the bootstrap records if the log is
//! empty, and the abort of a transaction that its predecessor left open.

use crate::config_schema::{MIN_INSYNC_REPLICAS, config_record};
use ottla_metadata::features::{ELIGIBLE_LEADER_REPLICAS_VERSION, FEATURES, KRAFT_VERSION, METADATA_VERSION};
use ottla_metadata::snapshot::feature_level;
use ottla_metadata::{ConfigResource, MetadataImage, MetadataVersion, VersionedRecord};
use ottla_record::generated::metadata::*;

/// The bootstrap records of a new cluster of this release.
pub fn bootstrap_records() -> Vec<VersionedRecord> {
    bootstrap_records_of(MetadataVersion::LATEST_PRODUCTION)
}

/// The bootstrap records of a new cluster with the default levels of `release`.
pub(crate) fn bootstrap_records_of(release: MetadataVersion) -> Vec<VersionedRecord> {
    level_records(release, FEATURES.iter().map(|feature| (feature.name, feature.default_level(release))))
}

/// Returns the feature level records (`BootstrapMetadata.fromVersions`). `metadata.version` comes first, followed by
/// the enabled features in name order. `kraft.version` has no such record.
pub(crate) fn level_records<'a>(
    release: MetadataVersion,
    levels: impl Iterator<Item = (&'a str, i16)>,
) -> Vec<VersionedRecord> {
    let mut others: Vec<_> =
        levels.filter(|(name, level)| *level > 0 && ![METADATA_VERSION, KRAFT_VERSION].contains(name)).collect();
    others.sort_unstable();
    let all = [(METADATA_VERSION, release.0)].into_iter().chain(others);
    all.map(|(name, level)| VersionedRecord::new(feature_level(name, level), 0)).collect()
}

/// The `metadata.version` that bootstrap records begin a cluster with.
pub(crate) fn release_of(records: &[VersionedRecord]) -> MetadataVersion {
    MetadataVersion(level_of(records, METADATA_VERSION))
}

fn level_of(records: &[VersionedRecord], feature: &str) -> i16 {
    let levels = records.iter().filter_map(|r| match &r.record {
        MetadataRecord::FeatureLevel(f) if f.name == feature => Some(f.feature_level),
        _ => None,
    });
    levels.last().unwrap_or(0)
}

fn begin() -> VersionedRecord {
    let name = Some("Bootstrap records".to_owned());
    VersionedRecord::new(MetadataRecord::BeginTransaction(BeginTransactionRecord { name }), 0)
}

fn abort() -> VersionedRecord {
    let reason = Some("Controller failover".to_owned());
    VersionedRecord::new(MetadataRecord::AbortTransaction(AbortTransactionRecord { reason }), 0)
}

/// Returns the records that a newly active controller appends as one atomic batch. There may be none.
///
/// `open_transaction` says whether replay ended inside a metadata transaction; `min_insync_replicas` is the node's
/// static value.
pub(crate) fn activation_records(
    image: &MetadataImage,
    open_transaction: bool,
    bootstrap: &[VersionedRecord],
    min_insync_replicas: &str,
) -> Vec<VersionedRecord> {
    let mut records = Vec::new();
    if image.metadata_version().is_some() {
        if open_transaction {
            records.push(abort());
        }
        return records;
    }
    let transactions = release_of(bootstrap).is_metadata_transaction_supported();
    if open_transaction {
        records.push(abort());
    }
    if transactions {
        records.push(begin());
    }
    records.extend_from_slice(bootstrap);
    if level_of(bootstrap, ELIGIBLE_LEADER_REPLICAS_VERSION) > 0 {
        let value = Some(min_insync_replicas.to_owned());
        records.push(config_record(&ConfigResource::cluster(), MIN_INSYNC_REPLICAS.to_owned(), value));
    }
    if transactions {
        records.push(VersionedRecord::new(MetadataRecord::EndTransaction(EndTransactionRecord {}), 0));
    }
    records
}
