//! `ottla check`: whether Ottla can take the place of the Apache Kafka node with this configuration, and what would differ.
//!
//! It runs the same validation code as startup, so that the two cannot diverge.
//!
//! Invariant: nothing is written or locked, and no port is bound. Kafka may be running on the directories.

use super::config::{configuration, connection_limits, log4j_file_beside, notices};
use super::directories::reject_zookeeper;
use super::options::Options;
use ottla_base::clock::{Clock, Now};
use ottla_base::words::shortened;
use ottla_config::effect::{Effect, REJECTION};
use ottla_config::{Scope, dynamic, keys, table};
use ottla_controller::raft::inspection::Inspection;
use ottla_disk::{DiskStorage, Storage, SyncMode};
use ottla_metadata::features::{METADATA_VERSION, MetadataVersion, supported_features};
use ottla_metadata::image::{ConfigResource, MetadataImage, TopicImage};
use ottla_net::time;
use ottla_server::access::Security;
use ottla_server::node::config::NodeConfig;
use ottla_server::node::configs::DynamicMaps;
use ottla_server::quorum::peers::FRAME_MAX;
use ottla_storage::log_dirs::meta_properties::{MetaState, check_duplicates};
use ottla_storage::log_dirs::scan::check_duplicates_of_clean_dirs;
use ottla_storage::log_dirs::{MetaPropertiesEnsemble, ScanError, scan_log_dir};
use ottla_store::{Fault, Store};
use std::collections::BTreeMap;
use std::fmt::{self, Display};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// A Kafka leader resigns within this time if no majority follows it. If the log grows for longer after a voter change,
/// that change is committed.
const VOTERS_SETTLE_MS: i64 = 5_000;
/// If a log still ends with a voter change after this time, its quorum has stopped or writes no no-op records.
const VOTERS_RECENT_MS: i64 = 60_000;
/// The newest `metadata.version` of Kafka 4.3.
pub(super) const KAFKA_4_3: MetadataVersion = MetadataVersion(30);
/// A margin for the data sent with a snapshot, and for metadata that is added before the migration.
const SNAPSHOT_MARGIN: usize = 1 << 20;
const PROBE_TIME_MAX: Duration = Duration::from_secs(15);
/// The most names that one line lists.
const NAMES_MAX: usize = 5;

/// The findings of [`check`]. The last printed line is the verdict.
#[derive(Debug, Default)]
pub struct Verdict {
    facts: Vec<String>,
    differences: Vec<String>,
    obstacles: Vec<String>,
}

impl Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (label, lines) in [("", &self.facts), ("differs: ", &self.differences), ("obstacle: ", &self.obstacles)] {
            lines.iter().try_for_each(|line| writeln!(f, "{label}{}", line.replace('\n', " ")))?;
        }
        // Scripts may match this text, which the manual states.
        match self.obstacles.len() {
            0 => f.write_str("this node can move to Ottla"),
            1 => f.write_str("this node cannot move to Ottla: 1 obstacle"),
            count => write!(f, "this node cannot move to Ottla: {count} obstacles"),
        }
    }
}

/// Checks the configuration in `options`, and the directories that it names. This blocks on I/O.
pub fn check(options: &Options) -> Verdict {
    let mut verdict = Verdict::default();
    let Some(config) = verdict.passes(configuration(options)).map(NodeConfig::new) else { return verdict };
    verdict.role(&config);
    let is_supported = verdict.passes(config.check_supported()).is_some();
    verdict.differences.extend(notices(&config, options).iter().map(ToString::to_string));
    verdict.differences.extend(options.properties.as_deref().and_then(log4j_file_beside));
    if let Some(Some(store)) = verdict.passes(super::config::remote_store(&config, &options.environment)) {
        verdict.store(&store);
    }
    verdict.passes(connection_limits(&config));
    let security = Security::new(&config, &options.environment).map(Arc::new);
    // A rejected authorizer would otherwise be reported twice.
    let security = if is_supported { verdict.passes(security) } else { security.ok() };
    let storage = DiskStorage::new(SyncMode::Durable);
    verdict.directories(&config, options.variable("CLUSTER_ID"), &storage);
    let Some(found) = verdict.passes(Inspection::of(&storage, Path::new(&config.metadata_log_dir))) else {
        return verdict;
    };
    verdict.features(found.image());
    if !config.values.of(keys::REMOTE_LOG_STORAGE_SYSTEM_ENABLE) && config.roles.broker {
        verdict.tiered_topics(&config, found.image());
    }
    verdict.dynamic_configs(&config, found.image(), security.as_ref());
    if config.roles.controller {
        let clock: Arc<dyn Clock> = options.clock.clone().unwrap_or_default();
        verdict.voters(&config, &found, clock.now());
        verdict.takeover(&config, &found, security.as_deref());
    }
    verdict
}

impl Verdict {
    /// Returns whether the check found no obstacle to the migration.
    pub fn can_move(&self) -> bool {
        self.obstacles.is_empty()
    }

    pub(super) fn obstacles(&self) -> &[String] {
        &self.obstacles
    }

    /// Adds a warning that was logged during [`check`]. Startup would log it too.
    pub fn add_warning(&mut self, warning: &str) {
        if !self.differences.iter().any(|known| known == warning) {
            self.differences.push(warning.to_owned());
        }
    }

    /// Returns the value of `result`, or records its error as an obstacle.
    fn passes<T>(&mut self, result: Result<T, impl Display>) -> Option<T> {
        result.map_err(|error| self.obstacles.push(error.to_string())).ok()
    }

    fn role(&mut self, config: &NodeConfig) {
        let role = match (config.roles.broker, config.roles.controller) {
            (_, false) => "a broker: it moves alone, while the other nodes run",
            (false, true) => "a controller: all controllers of the quorum move together, after the brokers",
            (true, true) => "a broker and a controller: all nodes with a controller stop and move together",
        };
        self.facts.push(format!("node {} is {role}", config.node_id));
    }

    fn store(&mut self, store: &Store) {
        self.facts.push(format!("tiered storage in {store}"));
        let Some(runtime) = self.passes(tokio::runtime::Builder::new_current_thread().enable_all().build()) else {
            return;
        };
        let probed = runtime.block_on(async { time::timeout(PROBE_TIME_MAX, store.probe()).await });
        runtime.shutdown_background();
        match probed {
            Ok(Ok(())) => {}
            Ok(Err(fault @ Fault::Certain(_))) => self.obstacles.push(format!("the remote storage {store} {fault}")),
            Ok(Err(fault)) => self.differences.push(format!("the remote storage {store} {fault}")),
            Err(_) => self.differences.push(format!("the remote storage {store} does not respond")),
        }
    }

    fn directories(&mut self, config: &NodeConfig, cluster_id: Option<&str>, storage: &dyn Storage) {
        let paths: Vec<PathBuf> = config.log_dirs.iter().map(PathBuf::from).collect();
        let metadata_dir = Path::new(&config.metadata_log_dir);
        self.passes(check_duplicates(&paths));
        let ensemble = MetaPropertiesEnsemble::load(storage, &paths, metadata_dir);
        if ensemble.is_empty() {
            let dirs = config.log_dirs.join(", ");
            return self.obstacles.push(format!("there is no meta.properties in {dirs}: no node has run there"));
        }
        self.passes(reject_zookeeper(config, storage, &ensemble, metadata_dir));
        let node_id = config.node_id;
        self.passes(ensemble.verify_formatted(cluster_id, node_id).and_then(|()| ensemble.check(storage, node_id)));
        for path in ensemble.dirs.keys().filter(|path| storage.exists(path) && !ottla_os::file::is_writable(path)) {
            // This is not an obstacle, because the check may run on a read-only mount.
            self.differences.push(format!(
                "{} cannot be written from here, so startup would fail: run Ottla as Kafka's user",
                path.display()
            ));
        }
        let mut scans = Vec::new();
        for path in &paths {
            let why = match (ensemble.dirs.get(path), scan_log_dir(storage, path)) {
                (Some(MetaState::Error(why)), _) => why.clone(),
                (_, Err(error @ ScanError::Io { .. })) if path != metadata_dir => error.to_string(),
                (_, scan) => {
                    scans.extend(self.passes(scan));
                    continue;
                }
            };
            // The node would start without this directory, and its replicas would be offline.
            self.obstacles.push(format!("{} cannot be read: {why}", path.display()));
        }
        self.passes(check_duplicates_of_clean_dirs(&scans));
        let logs: usize = scans.iter().map(|scan| scan.logs.len()).sum();
        let cluster = ensemble.cluster_id().unwrap_or("unknown");
        let dirs = config.log_dirs.join(", ");
        self.facts.push(format!("cluster {cluster}, {logs} logs in {dirs}"));
    }

    fn features(&mut self, image: &MetadataImage) {
        let Some(version) = image.metadata_version() else {
            return self.facts.push("no metadata yet: features, topics and dynamic values are not checked".to_owned());
        };
        let offset = image.last_offset();
        let topics = image.topic_count();
        self.facts.push(format!("metadata up to offset {offset}: metadata.version {version}, {topics} topics"));
        if !version.is_directory_assignment_supported() {
            self.facts.push(format!(
                "at metadata.version {version} a replica with a lost log or a full disk can lead: raise it to 3.7-IV2 or \
                 later first (kafka-features upgrade)"
            ));
        }
        let supported = supported_features();
        for (name, level) in image.finalized_features() {
            let max = supported.iter().find(|(known, _)| known == name).map_or(0, |(_, range)| range.max);
            if level > max {
                self.obstacles.push(format!("the feature {name} has level {level}, and Ottla supports it up to {max}"));
            }
        }
        // This is not an obstacle, because the registration may belong to a controller that no longer exists.
        for controller in image.controllers() {
            if controller.supported_features.get(METADATA_VERSION).is_some_and(|range| range.max < KAFKA_4_3.0) {
                let id = controller.id;
                self.differences.push(format!("controller {id} last ran a Kafka before 4.3: upgrade it first"));
            }
        }
    }

    fn tiered_topics(&mut self, config: &NodeConfig, image: &MetadataImage) {
        let is_tiered = |topic: &&Arc<TopicImage>| {
            let value = image.topic_configs(&topic.name).and_then(|set| set.get(keys::topic::REMOTE_STORAGE_ENABLE));
            value.is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
        };
        let mut here = Vec::new();
        let mut elsewhere = Vec::new();
        for topic in image.topics().filter(is_tiered) {
            let is_here = topic.partitions.values().any(|partition| partition.replicas.contains(&config.node_id));
            if is_here { &mut here } else { &mut elsewhere }.push(topic.name.to_string());
        }
        if !here.is_empty() {
            let names = shortened(&here, NAMES_MAX, ", ");
            self.obstacles.push(format!(
                "remote.log.storage.system.enable is false, and replicas of these tiered topics are here: {names}"
            ));
        }
        if !elsewhere.is_empty() {
            let names = shortened(&elsewhere, NAMES_MAX, ", ");
            self.differences
                .push(format!("these topics are tiered, and must stay on brokers with tiered storage: {names}"));
        }
    }

    /// Checks the dynamic settings. It reports only the property names, because values may be secret.
    fn dynamic_configs(&mut self, config: &NodeConfig, image: &MetadataImage, security: Option<&Arc<Security>>) {
        let maps = DynamicMaps::of(config.node_id, image);
        for left in dynamic::effective_config(config, maps.configs()).1 {
            self.differences.push(format!("the dynamic value of {} would not take effect: {}", left.key, left.why));
        }
        if let Some(security) = security {
            security.reconfigure(config, maps.configs());
            self.obstacles.extend(security.faults().iter().map(|why| format!("with its dynamic values, {why}")));
        }
        let mut without_effect: BTreeMap<(&str, &str), Vec<String>> = BTreeMap::new();
        for (resource, set) in image.config_resources() {
            let name = &resource.name;
            let (scope, whose) = match resource.resource_type {
                ConfigResource::TOPIC => (Scope::Topic, format!("topic {name}")),
                ConfigResource::GROUP => (Scope::Group, format!("group {name}")),
                ConfigResource::CLIENT_METRICS => (Scope::ClientMetrics, format!("client metrics {name}")),
                _ if *resource == ConfigResource::cluster() => (Scope::Broker, "all brokers".to_owned()),
                _ if *resource == ConfigResource::broker(config.node_id) => (Scope::Broker, "this node".to_owned()),
                _ => continue,
            };
            for key in set.keys() {
                let reason = match table::find(scope, key).map(|def| def.effect()) {
                    Some(Effect::NoEffectYet(reason) | Effect::NoMeaning(reason)) => reason,
                    Some(Effect::Rejected(_)) => REJECTION,
                    Some(Effect::Effective) | None => continue,
                };
                without_effect.entry((key, reason)).or_default().push(whose.clone());
            }
        }
        for ((key, reason), whose) in without_effect {
            self.differences
                .push(format!("{key} (set for {}) has no effect: {reason}.", shortened(&whose, NAMES_MAX, ", ")));
        }
    }

    /// Checks for obstacles that would show only when all of Kafka's controllers have stopped.
    fn takeover(&mut self, config: &NodeConfig, found: &Inspection, security: Option<&Security>) {
        if found.voters().len().max(config.quorum.voters.len()) < 2 {
            return;
        }
        self.passes(found.check_inheritable());
        let limit = config.socket_request_max_bytes.max(FRAME_MAX);
        if let Some(bytes) = self.passes(found.snapshot_bytes()).filter(|bytes| bytes + SNAPSHOT_MARGIN > limit) {
            self.obstacles.push(format!(
                "a snapshot of the metadata has {bytes} bytes, but a controller accepts at most {limit}: set \
                 socket.request.max.bytes to twice its size on all controllers"
            ));
        }
        let Some(security) = security else { return };
        self.passes(security.check_controllers_meet(config));
        if security.authorization.is_some() {
            let why = "otherwise Kafka's controllers elect no leader when all start at once";
            self.facts.push(format!(
                "to be able to return to Kafka, the controllers' own users must be in super.users: {why}"
            ));
        }
    }

    fn voters(&mut self, config: &NodeConfig, found: &Inspection, now: Now) {
        let (kind, ids): (_, Vec<_>) = match found.voters().is_empty() {
            true => ("static", config.quorum.voters.iter().map(|voter| voter.node_id.to_string()).collect()),
            false => ("dynamic", found.voters().iter().map(|voter| voter.id.to_string()).collect()),
        };
        if !ids.is_empty() {
            self.facts.push(format!("{kind} quorum with the voters {}", ids.join(", ")));
        }
        let last_ms = found.image().provenance().last_contained_log_time_ms;
        let Some(changed_ms) = found.voters_changed_ms.filter(|ms| last_ms.saturating_sub(*ms) < VOTERS_SETTLE_MS)
        else {
            return;
        };
        if now.wall_ms.saturating_sub(changed_ms) < VOTERS_RECENT_MS {
            self.obstacles.push("a voter change may be in progress: check again in a minute".to_owned());
        } else {
            let advice = "check that kafka-metadata-quorum describe --status lists the same voters before the move";
            self.facts.push(format!("the log ends with a change of the voters: {advice}"));
        }
    }
}

#[cfg(test)]
mod tests;
