//! The `format` command (`Formatter`). It initializes each unformatted directory with the node's identity, the
//! bootstrap records and, in a dynamic quorum, the initial voters.

use super::voters::DynamicVoters;
use super::{Rejected, credentials, features, reject};
use crate::activation::level_records;
use crate::raft::format::{metadata_partition_dir, write_bootstrap, write_joining};
use crate::raft::voters::VoterSet;
use ottla_base::clock::Now;
use ottla_base::ids::random_uuid;
use ottla_base::rng::Rng;
use ottla_disk::Storage;
use ottla_metadata::features::METADATA_VERSION;
use ottla_metadata::{MetadataVersion, VersionedRecord};
use ottla_record::generated::metadata::MetadataRecord;
use ottla_storage::log_dirs::MetaPropertiesEnsemble;
use ottla_storage::log_dirs::meta_properties::{MetaProperties, MetaState};
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};

/// The directories to format, and the settings to format them with.
#[derive(Debug)]
pub struct Formatter {
    pub node_id: i32,
    pub is_controller: bool,
    pub cluster_id: String,
    pub directories: Vec<PathBuf>,
    /// The directory for the metadata log, which is one of `directories`.
    pub metadata_log_dir: PathBuf,
    pub release: Option<MetadataVersion>,
    /// The requested feature levels.
    pub levels: BTreeMap<String, i16>,
    pub unstable_features: bool,
    pub ignore_formatted: bool,
    /// `--add-scram`.
    pub credentials: Vec<String>,
    pub controller_listener: String,
    pub initial_controllers: Option<DynamicVoters>,
    /// `--no-initial-controllers`: the node joins a quorum that exists.
    pub is_joining: bool,
    /// Whether the quorum is dynamic, which means that `controller.quorum.voters` is empty.
    pub dynamic_quorum: bool,
}

impl Formatter {
    /// Formats the directories. Output is appended to `out`, even if an error follows; read errors go to `log`.
    pub fn run(
        &self,
        storage: &dyn Storage,
        now: Now,
        rng: &mut Rng,
        out: &mut String,
        log: &mut String,
    ) -> Result<(), Rejected> {
        if self.node_id < 0 {
            return reject("You must specify a valid non-negative node ID.");
        }
        let release = features::effective_release(self.release, &self.levels, self.unstable_features)?;
        let levels = features::effective_levels(&self.levels, release, self.dynamic_quorum)?;
        let mut records = level_records(release, levels.iter().map(|(name, level)| (name.as_str(), *level)));
        if !self.credentials.is_empty() {
            if !release.is_scram_supported() {
                return reject(format!("SCRAM is only supported in {METADATA_VERSION} 3.5-IV2 or later."));
            }
            records.extend(credentials::parse(&self.credentials, rng)?);
        }

        let mut ensemble = MetaPropertiesEnsemble::load(storage, &self.directories, &self.metadata_log_dir);
        for (dir, state) in &ensemble.dirs {
            if let MetaState::Error(reason) = state {
                let file = dir.join(ottla_storage::log_dirs::meta_properties::META_PROPERTIES);
                let _ = writeln!(log, "Error while reading meta.properties file {}: {reason}", file.display());
            }
        }
        ensemble.verify_formatted(Some(&self.cluster_id), self.node_id).map_err(|error| Rejected(error.to_string()))?;
        if let Some((dir, _)) = ensemble.formatted().next().filter(|_| !self.ignore_formatted) {
            return reject(format!(
                "Log directory {} is already formatted. Use --ignore-formatted to ignore this directory and format the \
                 others.",
                dir.display()
            ));
        }
        let mut unreadable = false;
        for (dir, _) in ensemble.dirs.iter().filter(|(_, state)| matches!(state, MetaState::Error(_))) {
            unreadable = true;
            let _ = writeln!(out, "I/O error trying to read log directory {}. Ignoring...", dir.display());
        }
        let empty: Vec<PathBuf> = in_java_hash_map_order(
            ensemble.dirs.iter().filter(|(_, state)| **state == MetaState::Empty).map(|(dir, _)| dir.clone()).collect(),
        );
        if empty.is_empty() && unreadable && ensemble.formatted().next().is_none() {
            return reject("No available log directories to format.");
        }
        self.mark_joining(storage, &ensemble)?;
        if empty.is_empty() {
            out.push_str("All of the log directories are already formatted.\n");
            return Ok(());
        }
        let _ = writeln!(
            out,
            "Bootstrap metadata: BootstrapMetadata(records=[{}], metadataVersionLevel={}, source=format command)",
            records.iter().map(describe).collect::<Vec<_>>().join(", "),
            release.0
        );
        for dir in empty {
            self.format(storage, &dir, &records, release, now, rng, out, &mut ensemble)?;
        }
        Ok(())
    }

    /// Keeps a joining controller without metadata from bootstrapping a quorum with its configured voters. This precedes
    /// `meta.properties`, so that an interrupted command leaves no directory that could. A controller of a dynamic
    /// quorum knows no voters, and needs no mark.
    fn mark_joining(&self, storage: &dyn Storage, ensemble: &MetaPropertiesEnsemble) -> Result<(), Rejected> {
        let dir = &self.metadata_log_dir;
        let has_no_metadata = match ensemble.dirs.get(dir) {
            Some(MetaState::Empty) => true,
            Some(MetaState::Formatted(_)) => !storage.exists(&metadata_partition_dir(dir)),
            Some(MetaState::Error(_)) | None => false,
        };
        if self.is_joining && self.is_controller && !self.dynamic_quorum && has_no_metadata {
            write_joining(storage, dir)
                .map_err(|error| Rejected(format!("Cannot format {}: {error}", dir.display())))?;
        }
        Ok(())
    }

    #[allow(clippy::too_many_arguments)]
    fn format(
        &self,
        storage: &dyn Storage,
        dir: &Path,
        records: &[VersionedRecord],
        release: MetadataVersion,
        now: Now,
        rng: &mut Rng,
        out: &mut String,
        ensemble: &mut MetaPropertiesEnsemble,
    ) -> Result<(), Rejected> {
        let own = self.initial_controllers.as_ref().and_then(|voters| voters.0.get(&self.node_id));
        let voters = self.initial_controllers.as_ref().filter(|_| dir == self.metadata_log_dir);
        let (kind, id) = match (dir == self.metadata_log_dir, &voters, own) {
            (false, ..) => ("data directory", None),
            (true, None, _) => ("metadata directory", None),
            (true, Some(_), None) => ("dynamic metadata directory", None),
            (true, Some(_), Some(voter)) => ("dynamic metadata voter directory", Some(voter.directory_id)),
        };
        let id = id.unwrap_or_else(|| random_uuid(rng));
        let _ = writeln!(out, "Formatting {kind} {} with {METADATA_VERSION} {}.", dir.display(), release.version());
        let none_yet = (self.dynamic_quorum && release.is_bootstrap_in_snapshot()).then(VoterSet::default);
        let voters = voters.map(|voters| voters.to_voter_set(&self.controller_listener)).or(none_yet);
        let properties = MetaProperties::new(&self.cluster_id, self.node_id, id);
        let failed = |error: &dyn std::fmt::Display| {
            Rejected(format!("Error while writing meta.properties file {}: {error}", dir.display()))
        };
        storage.create_dir_all(dir).map_err(|error| failed(&error))?;
        // Earlier releases wrote the bootstrap records into every directory of every node.
        if !release.is_bootstrap_in_snapshot() || self.is_controller && dir == self.metadata_log_dir {
            write_bootstrap(storage, dir, records, voters.as_ref(), now).map_err(|error| failed(&error))?;
        }
        properties.write(storage, dir, now).map_err(|error| failed(&error))?;
        ensemble.dirs.insert(dir.to_path_buf(), MetaState::Formatted(properties));
        Ok(())
    }
}

/// Sorts the directories into the iteration order of a Java `HashMap`, to match Kafka's output.
fn in_java_hash_map_order(mut dirs: Vec<PathBuf>) -> Vec<PathBuf> {
    let mut capacity = 16u32;
    while dirs.len() as u64 > u64::from(capacity) * 3 / 4 && capacity < 1 << 30 {
        capacity *= 2;
    }
    dirs.sort_by_key(|dir| ottla_java::hash_bucket(&dir.to_string_lossy(), capacity));
    dirs
}

/// A record as Kafka prints it.
fn describe(record: &VersionedRecord) -> String {
    let signed = |bytes: &[u8]| {
        let bytes: Vec<String> = bytes.iter().map(|byte| byte.cast_signed().to_string()).collect();
        format!("[{}]", bytes.join(", "))
    };
    let text = match &record.record {
        MetadataRecord::FeatureLevel(feature) => {
            format!("FeatureLevelRecord(name='{}', featureLevel={})", feature.name, feature.feature_level)
        }
        MetadataRecord::UserScramCredential(user) => format!(
            "UserScramCredentialRecord(name='{}', mechanism={}, salt={}, storedKey={}, serverKey={}, iterations={})",
            user.name,
            user.mechanism,
            signed(&user.salt),
            signed(&user.stored_key),
            signed(&user.server_key),
            user.iterations
        ),
        // No other kind is written here.
        other => format!("{other:?}"),
    };
    format!("ApiMessageAndVersion({text} at version {})", record.version)
}
