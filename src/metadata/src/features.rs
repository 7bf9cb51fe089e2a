//! Feature names and levels, and what each `metadata.version` allows (`MetadataVersion`, `Feature`).

mod generated;

pub use generated::{FEATURES, KAFKA_VERSION};

use super::VersionRange;
use std::collections::BTreeMap;
use std::fmt;

/// The feature that says which records may be written.
pub const METADATA_VERSION: &str = "metadata.version";
/// The feature for the KRaft protocol version. It is stored in the log's control records, never as a feature level
/// record.
pub const KRAFT_VERSION: &str = "kraft.version";
pub const TRANSACTION_VERSION: &str = "transaction.version";
pub const GROUP_VERSION: &str = "group.version";
/// The feature that enables eligible leader replicas (KIP-966).
pub const ELIGIBLE_LEADER_REPLICAS_VERSION: &str = "eligible.leader.replicas.version";
pub const SHARE_VERSION: &str = "share.version";
pub const STREAMS_VERSION: &str = "streams.version";

/// A feature besides `metadata.version`.
#[derive(Debug)]
pub struct Feature {
    pub name: &'static str,
    /// The production levels, from 0 on.
    levels: &'static [Level],
}

/// One level of a [`Feature`].
#[derive(Debug)]
pub struct Level {
    level: i16,
    /// A cluster that is formatted with this release or a later one begins with at least this level.
    default_from: MetadataVersion,
    /// The minimum levels of other features that this level requires.
    pub needs: &'static [(&'static str, i16)],
}

/// One level of `metadata.version`.
struct MetadataLevel {
    level: i16,
    name: &'static str,
    /// Whether the level added a record type or a field.
    changes_metadata: bool,
}

impl Feature {
    pub fn named(name: &str) -> Option<&'static Feature> {
        FEATURES.iter().find(|feature| feature.name == name)
    }

    pub fn level(&self, level: i16) -> Option<&'static Level> {
        self.levels.iter().find(|known| known.level == level)
    }

    /// Returns the initial level of a cluster that is formatted with `release`.
    pub fn default_level(&self, release: MetadataVersion) -> i16 {
        self.levels.iter().rfind(|level| level.default_from <= release).map_or(0, |level| level.level)
    }

    /// Whether `level` exists, and the other features have what it needs (`Feature.validateVersion`). The texts are
    /// Kafka's.
    pub fn validate(&self, level: i16, level_of: impl Fn(&str) -> Option<i16>) -> Result<(), String> {
        let name = self.name;
        let known = self.level(level).ok_or_else(|| format!("No feature:{name} with feature level {level}"))?;
        match known.needs.iter().find(|(other, needed)| level_of(other).is_none_or(|has| has < *needed)) {
            Some((other, needed)) => {
                Err(format!("{name} could not be set to {level} because it depends on {other} level {needed}"))
            }
            None => Ok(()),
        }
    }
}

/// Returns the levels that this release supports of each feature, `metadata.version` included, sorted by name.
pub fn supported_features() -> Vec<(String, VersionRange)> {
    let mut all: BTreeMap<&str, VersionRange> = FEATURES
        .iter()
        .map(|feature| (feature.name, VersionRange { min: 0, max: feature.levels.last().map_or(0, |last| last.level) }))
        .collect();
    all.insert(METADATA_VERSION, VersionRange { min: generated::MINIMUM, max: generated::LATEST_PRODUCTION });
    all.into_iter().map(|(name, range)| (name.to_owned(), range)).collect()
}

/// `kraft.version` as this release supports it.
pub const KRAFT_VERSION_RANGE: (i16, i16) = (0, 1);

/// A level of `metadata.version`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct MetadataVersion(pub i16);

impl MetadataVersion {
    /// 3.3-IV3, below which 4.x refuses to start.
    pub const MINIMUM: MetadataVersion = MetadataVersion(generated::MINIMUM);
    /// The level of a new cluster, and the highest that a node supports.
    pub const LATEST_PRODUCTION: MetadataVersion = MetadataVersion(generated::LATEST_PRODUCTION);
    /// The highest level that has a name. It is not stable.
    pub const LATEST_TESTING: MetadataVersion = MetadataVersion(generated::LATEST_TESTING);

    /// The level of a feature record, when this release knows it.
    pub fn from_feature_level(level: i16) -> Option<MetadataVersion> {
        (MetadataVersion::MINIMUM.0..=MetadataVersion::LATEST_PRODUCTION.0)
            .contains(&level)
            .then_some(MetadataVersion(level))
    }

    /// Whether this level supports SCRAM records (3.5-IV2).
    pub fn is_scram_supported(self) -> bool {
        self.0 >= 11
    }

    /// Whether shrinking the ISR must bump the leader epoch, as it did before 3.6-IV0.
    pub fn is_leader_epoch_bump_required_on_isr_shrink(self) -> bool {
        self.0 < 12
    }

    /// Whether this level supports metadata transactions (3.6-IV1).
    pub fn is_metadata_transaction_supported(self) -> bool {
        self.0 >= 13
    }

    /// Whether this level supports delegation tokens (3.6-IV2).
    pub fn is_delegation_token_supported(self) -> bool {
        self.0 >= 14
    }

    /// Whether this level supports RegisterController records (3.7-IV0).
    pub fn is_controller_registration_supported(self) -> bool {
        self.0 >= 15
    }

    /// Whether this level supports directory ids in partitions and registrations (3.7-IV2).
    pub fn is_directory_assignment_supported(self) -> bool {
        self.0 >= 17
    }

    /// Whether this level supports cordoned log directories (4.3-IV0).
    pub fn is_cordoned_log_dirs_supported(self) -> bool {
        self.0 >= 30
    }

    /// Whether every release that knows this level reads the bootstrap records from the first snapshot (4.4-IV0,
    /// KIP-1170).
    pub fn is_bootstrap_in_snapshot(self) -> bool {
        self.0 >= 31
    }

    /// Whether this level supports CIDR ranges as ACL hosts (4.4-IV1).
    pub fn is_cidr_acl_supported(self) -> bool {
        self.0 >= 32
    }

    /// Whether this level supports UnregisterController records (4.4-IV2).
    pub fn is_controller_unregistration_supported(self) -> bool {
        self.0 >= 33
    }

    /// Version of RegisterBroker records.
    pub fn register_broker_record_version(self) -> i16 {
        match self.0 {
            30.. => 4,
            17.. => 3,
            8.. => 2,
            _ => 1,
        }
    }

    /// Version of Partition and PartitionChange records.
    pub fn partition_record_version(self) -> i16 {
        match self.0 {
            23.. => 2,
            17.. => 1,
            _ => 0,
        }
    }

    /// Whether a level between `lower` and this one brought a record, or a field of one
    /// (`MetadataVersion.checkIfMetadataChanged`).
    pub fn stores_other_metadata_than(self, lower: MetadataVersion) -> bool {
        generated::METADATA_LEVELS
            .iter()
            .any(|known| known.changes_metadata && (lower.0 + 1..=self.0).contains(&known.level))
    }

    /// Kafka's name of the level, `4.3-IV0`.
    pub fn version(self) -> &'static str {
        generated::METADATA_LEVELS.iter().find(|known| known.level == self.0).map_or("unknown", |known| known.name)
    }
}

impl fmt::Display for MetadataVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.version())
    }
}
