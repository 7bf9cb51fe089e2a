//! Tracks the volumes that the operator adds to a pod or removes from it.
//!
//! Each directory has a file that lists all directories. This distinguishes a removed volume from one whose disk was
//! replaced. A removed volume can be added again, so startup fails if running without it would lose data.

use super::{LOGGER, metadata_move};
use crate::boot::error::{StartError, failed};
use ottla_base::clock::Now;
use ottla_base::ids::{Uuid, uuid_from_text, uuid_to_text};
use ottla_base::rng::Rng;
use ottla_config::keys;
use ottla_controller::raft::format::metadata_partition_dir;
use ottla_controller::raft::inspection::Inspection;
use ottla_controller::storage_tool::{Formatter, features};
use ottla_disk::Storage;
use ottla_server::node::config::NodeConfig;
use ottla_storage::log_dirs::meta_properties::MetaState;
use ottla_storage::log_dirs::names::log_dir_name;
use ottla_storage::log_dirs::{MetaPropertiesEnsemble, scan_log_dir};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use tracing::{info, warn};

/// The file that lists the directories of the last startup. Each line has a directory's id, a space and its path.
const NOTE: &str = "ottla-volumes";

/// The directories that the configuration names, as they were found.
pub(super) struct Volumes<'a> {
    config: &'a NodeConfig,
    storage: &'a dyn Storage,
    cluster_id: String,
    ensemble: MetaPropertiesEnsemble,
}

impl<'a> Volumes<'a> {
    /// Loads the directories, and rejects those of another cluster or node. Cleans up after an interrupted move of the
    /// metadata log.
    pub(super) fn find(
        config: &'a NodeConfig,
        storage: &'a dyn Storage,
        cluster_id: String,
    ) -> Result<Self, StartError> {
        let volumes = Volumes { config, storage, cluster_id, ensemble: load(config, storage) };
        volumes.ensemble.verify_formatted(Some(&volumes.cluster_id), config.node_id).map_err(failed)?;
        metadata_move::settle(storage, &Vec::from_iter(volumes.dirs())).map_err(failed)?;
        Ok(volumes)
    }

    pub(super) fn dirs(&self) -> impl Iterator<Item = &Path> {
        self.ensemble.dirs.keys().map(PathBuf::as_path)
    }

    fn metadata_dir(&self) -> &Path {
        Path::new(&self.config.metadata_log_dir)
    }

    /// The directory in which the metadata log is now.
    pub(crate) fn metadata_holder(&self) -> Option<&Path> {
        let mut dirs = std::iter::once(self.metadata_dir()).chain(self.dirs());
        dirs.find(|dir| self.storage.exists(&metadata_partition_dir(dir)))
    }

    /// Refuses a change of the volumes that would lose metadata or records.
    pub(super) fn check(&self) -> Result<(), StartError> {
        let removed = self.removed();
        let Some(holder) = self.metadata_holder() else { return self.check_without_metadata(&removed) };
        let other = self.dirs().find(|dir| *dir != holder && self.storage.exists(&metadata_partition_dir(dir)));
        // Two metadata logs are harmless on a broker, where they are only copies. A controller that used the outdated
        // log would forget topics, and cause their deletion.
        if let Some(other) = other.filter(|_| self.config.roles.controller) {
            return Err(failed(format!(
                "both {} and {} have a metadata log. Take the volume with the outdated one out of the node pool",
                holder.display(),
                other.display()
            )));
        }
        let moves = holder != self.metadata_dir();
        if removed.is_empty() && !moves {
            return Ok(());
        }
        let found = Inspection::of(self.storage, holder).map_err(failed)?;
        if moves && self.config.roles.controller && !found.voters().is_empty() {
            return Err(failed(format!(
                "the metadata log cannot move from {}, because with kraft.version 1 the quorum knows this controller by that \
                 directory. Put kraftMetadata back on that volume",
                holder.display()
            )));
        }
        let id = self.config.node_id;
        for topic in found.image().topics() {
            let only_here = topic.partitions.iter().filter(|(_, it)| it.isr.iter().all(|replica| *replica == id));
            let mut lost = only_here.filter_map(|(index, it)| Some((*index, removed.get(&it.directory(id)?)?)));
            if let Some((index, dir)) = lost.next() {
                return Err(failed(format!(
                    "the volume of {dir} was removed, and no other broker is in sync with {} on it. Add the volume again, and \
                     move its partitions away before you remove it",
                    log_dir_name(&topic.name, index)
                )));
            }
        }
        Ok(())
    }

    /// Checks volumes that have no metadata log. That is acceptable for a new node, and for a node that has lost its
    /// disk and can fetch the log from other controllers.
    fn check_without_metadata(&self, removed: &BTreeMap<Uuid, String>) -> Result<(), StartError> {
        if !removed.is_empty() {
            return Err(failed(format!(
                "the metadata log was on a volume that was removed ({}). Add it again, and give kraftMetadata to another volume \
                 before you remove it",
                Vec::from_iter(removed.values().map(String::as_str)).join(", ")
            )));
        }
        let is_alone = matches!(&self.config.quorum.voters[..], [only] if only.node_id == self.config.node_id);
        let has_logs = |dir: &&Path| scan_log_dir(self.storage, dir).is_ok_and(|scan| !scan.logs.is_empty());
        match self.dirs().filter(|_| is_alone).find(has_logs) {
            Some(dir) => Err(failed(format!(
                "{} has partitions, but the only controller has no metadata log in {}, and would begin without topics. Restore \
                 that volume, or empty all volumes",
                dir.display(),
                self.metadata_dir().display()
            ))),
            None => Ok(()),
        }
    }

    /// Returns the directories of the last startup that are no longer configured, by id.
    fn removed(&self) -> BTreeMap<Uuid, String> {
        let mut removed = BTreeMap::new();
        for note in self.dirs().filter_map(|dir| self.storage.read(&dir.join(NOTE)).ok()) {
            for (id, path) in String::from_utf8_lossy(&note).lines().filter_map(|line| line.split_once(' ')) {
                if !self.ensemble.dirs.contains_key(Path::new(path)) {
                    removed.extend(uuid_from_text(id).map(|id| (id, path.to_owned())));
                }
            }
        }
        removed
    }

    /// Moves the metadata log to its configured directory, formats new directories with `release`, and writes the list
    /// of volumes.
    pub(crate) fn arrange(&self, release: &str, now: Now, rng: &mut Rng) -> Result<(), StartError> {
        let has_new = self.ensemble.dirs.values().any(|state| *state == MetaState::Empty);
        let formatter = has_new.then(|| self.formatter(release)).transpose()?;
        if let Some(holder) = self.metadata_holder().filter(|holder| *holder != self.metadata_dir()) {
            let (from, to) = (holder.display(), self.metadata_dir().display());
            info!(target: LOGGER, "Moving the metadata log from {from} to {to}");
            metadata_move::run(self.storage, holder, self.metadata_dir())
                .map_err(|error| failed(format!("the metadata log cannot be moved from {from} to {to}: {error}")))?;
        }
        if let Some(formatter) = formatter {
            let (mut out, mut errors) = (String::new(), String::new());
            formatter.run(self.storage, now, rng, &mut out, &mut errors).map_err(failed)?;
            for line in out.lines().filter(|line| line.starts_with("Formatting")) {
                info!(target: LOGGER, "{line}");
            }
        }
        self.write_volume_lists();
        Ok(())
    }

    fn formatter(&self, release: &str) -> Result<Formatter, StartError> {
        let config = self.config;
        if config.quorum.voters.is_empty() {
            return Err(failed("controller.quorum.voters is not set: under Strimzi, only a fixed quorum is formatted"));
        }
        let unstable_features = config.values.of(keys::UNSTABLE_FEATURE_VERSIONS_ENABLE);
        let release = features::from_version_string(release, unstable_features).map_err(failed)?;
        Ok(Formatter {
            node_id: config.node_id,
            is_controller: config.roles.controller,
            cluster_id: self.cluster_id.clone(),
            directories: self.dirs().map(Path::to_owned).collect(),
            metadata_log_dir: self.metadata_dir().to_owned(),
            release: Some(release),
            levels: BTreeMap::new(),
            unstable_features,
            ignore_formatted: true,
            credentials: Vec::new(),
            controller_listener: config.controller_listener_names.first().cloned().unwrap_or_default(),
            initial_controllers: None,
            is_joining: false,
            dynamic_quorum: false,
        })
    }

    /// Writes the list of volumes to each directory. Errors are only logged, because a full or failed disk must not
    /// prevent startup.
    fn write_volume_lists(&self) {
        let ensemble = load(self.config, self.storage);
        let line = |dir: &Path| Some(format!("{} {}\n", uuid_to_text(ensemble.directory_id(dir)?), dir.display()));
        let note: String = self.dirs().filter_map(line).collect();
        for path in ensemble.formatted().map(|(dir, _)| dir.join(NOTE)) {
            if !self.storage.read(&path).is_ok_and(|found| found == note.as_bytes())
                && let Err(error) = self.storage.write_atomically(&path, note.as_bytes())
            {
                warn!(
                    target: LOGGER,
                    "Cannot write {}: {error}. Startup continues, but the next one may not notice if a volume was \
                     removed. Check the volume's free space and permissions.",
                    path.display()
                );
            }
        }
    }
}

fn load(config: &NodeConfig, storage: &dyn Storage) -> MetaPropertiesEnsemble {
    let dirs: Vec<PathBuf> = config.log_dirs.iter().map(PathBuf::from).collect();
    MetaPropertiesEnsemble::load(storage, &dirs, Path::new(&config.metadata_log_dir))
}
