//! The log directories that a node starts with: locks them, formats new ones, checks their identity, and scans them.
//! From the check on, they are reached only through [`VerifiedStorage`].

use super::config::uses_default_dir;
use super::default_dir::{DefaultDir, Kind};
use super::error::{StartError, failed};
use super::formatting::check_may_format;
use super::options::Options;
use ottla_base::clock::Clock;
use ottla_base::ids::{CLUSTER_METADATA_TOPIC, random_uuid, uuid_to_text};
use ottla_base::rng::Rng;
use ottla_config::VOLUME_VARIABLE;
use ottla_disk::Storage;
use ottla_os::lock::{DirLock, LockError};
use ottla_server::node::config::NodeConfig;
use ottla_server::quorum::thread::ControllerThread;
use ottla_server::replica::manager::LogDir;
use ottla_storage::log_dirs::checkpoints::CleanShutdown;
use ottla_storage::log_dirs::meta_properties::{META_PROPERTIES, MetaState};
use ottla_storage::log_dirs::names::log_dir_name;
use ottla_storage::log_dirs::verified::VerifiedStorage;
use ottla_storage::log_dirs::{LogDirScan, MetaPropertiesEnsemble, ScanError, scan_log_dir, settle_replaced};
use ottla_storage::log_manager::previous_broker_epoch;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tracing::{error, info};

/// The log directories of a node, locked and identified.
#[derive(Debug)]
pub(super) struct Directories {
    pub cluster_id: String,
    pub dirs: Vec<LogDir>,
    pub metadata_dir: PathBuf,
    pub metadata_directory_id: ottla_base::ids::Uuid,
    /// The broker epoch in the marker of the last clean stop; -1 after an unclean stop.
    pub previous_broker_epoch: i64,
    pub locks: Vec<DirLock>,
    /// The only way to the usable directories.
    pub storage: Arc<VerifiedStorage>,
}

/// The directories that cannot be used, each with the reason. The node starts without them, unless one has the metadata
/// log.
type Unusable = BTreeMap<PathBuf, String>;

impl Directories {
    /// Locks every directory, formats them if all are new and the node may do so, verifies their identity, and scans
    /// them. As in Kafka's container image, new directories get the id in `CLUSTER_ID`, and those of another cluster are
    /// rejected.
    pub(super) fn open(
        config: &NodeConfig,
        options: &Options,
        storage: &Arc<dyn Storage>,
        clock: &dyn Clock,
        rng: &mut Rng,
    ) -> Result<Directories, StartError> {
        let paths: Vec<PathBuf> = config.log_dirs.iter().map(PathBuf::from).collect();
        let metadata_dir = PathBuf::from(&config.metadata_log_dir);
        ottla_storage::log_dirs::meta_properties::check_duplicates(&paths).map_err(failed)?;
        let mut all = paths.clone();
        all.extend((!paths.contains(&metadata_dir)).then(|| metadata_dir.clone()));
        let expected_cluster_id = options.variable("CLUSTER_ID");
        let is_missing = |dir: &PathBuf| {
            storage.read(&dir.join(META_PROPERTIES)).is_err_and(|error| error.kind() == std::io::ErrorKind::NotFound)
        };
        if all.iter().all(is_missing) {
            // This comes before the locks, so that nothing is written to the mount point of a missing volume.
            check_may_format(config, options, rng)?;
        }
        let (locks, mut unusable) = lock_all(&**storage, &all)?;
        let mut ensemble = MetaPropertiesEnsemble::load(&**storage, &paths, &metadata_dir);
        for (path, reason) in &unusable {
            ensemble.dirs.insert(path.clone(), MetaState::Error(reason.clone()));
        }
        for (path, state) in &ensemble.dirs {
            if let MetaState::Error(reason) = state {
                unusable.entry(path.clone()).or_insert_with(|| reason.clone());
            }
        }
        if let Some(reason) = unusable.get(&metadata_dir) {
            return Err(metadata_dir_failed(config, reason));
        }
        reject_zookeeper(config, &**storage, &ensemble, &metadata_dir)?;
        ensemble.verify_formatted(expected_cluster_id, config.node_id).map_err(failed)?;
        let interrupted = ensemble.interrupted(&**storage).filter(|_| check_may_format(config, options, rng).is_ok());
        if ensemble.is_empty() || interrupted.is_some() {
            check_may_format(config, options, rng)?;
            let cluster_id = expected_cluster_id.map(str::to_owned).or(interrupted);
            let cluster_id = cluster_id.unwrap_or_else(|| uuid_to_text(random_uuid(rng)));
            info!(target: "kafka.server.KafkaRaftServer", "Formatting {} with cluster id {cluster_id}", config.log_dirs.join(", "));
            ensemble =
                ControllerThread::format(config, &**storage, &metadata_dir, &cluster_id, ensemble, clock.now(), rng)
                    .map_err(failed)?;
        }
        ensemble.initialize(&**storage, config.node_id, clock.now(), rng).map_err(failed)?;
        let cluster_id =
            ensemble.cluster_id().map(str::to_owned).ok_or_else(|| failed("no log directory has a cluster id"))?;
        let mut verified = VerifiedStorage::new(Arc::clone(storage));
        for path in &all {
            if let Some(id) = ensemble.directory_id(path).filter(|_| !unusable.contains_key(path))
                && let Err(error) = verified.add(path, id)
            {
                unusable.insert(path.clone(), error.to_string());
            }
        }
        if let Some(reason) = unusable.get(&metadata_dir) {
            return Err(metadata_dir_failed(config, reason));
        }
        let storage = Arc::new(verified);
        let dirs = scan_all(config, &*storage, &paths, &ensemble, unusable, rng)?;
        let in_service = dirs.iter().filter(|dir| dir.failed.is_none());
        let previous_broker_epoch = previous_broker_epoch(in_service.map(|dir| &dir.scan));
        let metadata_directory_id =
            ensemble.directory_id(&metadata_dir).ok_or_else(|| failed("the metadata log directory has no id"))?;
        Ok(Directories { cluster_id, dirs, metadata_dir, metadata_directory_id, previous_broker_epoch, locks, storage })
    }
}

/// Creates the directory if Ottla has chosen it, and makes it private. A configured one follows the umask, as in Kafka.
pub(super) fn claim_chosen(config: &NodeConfig, options: &Options, ephemeral: Option<&Path>) -> Result<(), StartError> {
    if let Some(dir) = ephemeral {
        return ottla_os::file::claim_private_dir(dir).map_err(|error| metadata_dir_failed(config, &error.to_string()));
    }
    if uses_default_dir(&config.settings) {
        let dir = DefaultDir::find(Kind::Node, options.variable(VOLUME_VARIABLE)).map_err(failed)?;
        if let Some(moved) = dir.claim().map_err(failed)? {
            info!(target: "kafka.server.KafkaRaftServer", "{moved}");
        }
    }
    Ok(())
}

/// Creates and locks `paths`. Startup fails if another process has locked one of them.
fn lock_all(storage: &dyn Storage, paths: &[PathBuf]) -> Result<(Vec<DirLock>, Unusable), StartError> {
    let mut locks = Vec::new();
    let mut unusable = Unusable::new();
    for path in paths {
        if let Err(error) = storage.create_dir_all(path) {
            unusable.insert(path.clone(), error.to_string());
            continue;
        }
        match DirLock::acquire(path) {
            Ok(lock) => locks.push(lock),
            Err(error @ LockError::Held { .. }) => {
                let advice = "Another node needs a directory of its own: --override log.dirs=DIRECTORY, or --ephemeral";
                return Err(failed(format!("{error} {advice}")));
            }
            Err(error) => {
                unusable.insert(path.clone(), error.to_string());
            }
        }
    }
    Ok((locks, unusable))
}

/// Returns the startup error for an unusable metadata directory.
fn metadata_dir_failed(config: &NodeConfig, reason: &str) -> StartError {
    let dir = &config.metadata_log_dir;
    let text = format!("Encountered I/O error in metadata log directory {dir}. Cannot continue. ({reason})");
    let is_chosen = !uses_default_dir(&config.settings);
    failed(if is_chosen { text } else { format!("{text} Choose another one: --override log.dirs=DIRECTORY") })
}

/// Refuses to start a controller on a directory that a Kafka with ZooKeeper has written.
pub(super) fn reject_zookeeper(
    config: &NodeConfig,
    storage: &dyn Storage,
    ensemble: &MetaPropertiesEnsemble,
    metadata_dir: &Path,
) -> Result<(), StartError> {
    let is_of_zookeeper = matches!(ensemble.dirs.get(metadata_dir), Some(MetaState::Formatted(meta)) if meta.version == 0)
        && !storage.exists(&metadata_dir.join(log_dir_name(CLUSTER_METADATA_TOPIC, 0)));
    if is_of_zookeeper && config.roles.controller {
        // The controller would begin without topics, and all partitions would be set aside as strays.
        return Err(failed(format!(
            "{} was written by a Kafka with ZooKeeper, where its topics are. Migrate it to KRaft with Apache Kafka 3.9 first, or \
             start with an empty directory: --override log.dirs=DIRECTORY",
            metadata_dir.display()
        )));
    }
    Ok(())
}

/// Finds the logs in `paths`. A directory that cannot be read is offline from the start; at least one must be left.
fn scan_all(
    config: &NodeConfig,
    storage: &dyn Storage,
    paths: &[PathBuf],
    ensemble: &MetaPropertiesEnsemble,
    mut unusable: Unusable,
    rng: &mut Rng,
) -> Result<Vec<LogDir>, StartError> {
    let mut dirs = Vec::new();
    for path in paths {
        let scan = match unusable.remove(path) {
            Some(reason) => Err(reason),
            None => match scan_log_dir(storage, path) {
                Ok(scan) => Ok(scan),
                Err(error @ ScanError::Io { .. }) if path == Path::new(&config.metadata_log_dir) => {
                    return Err(metadata_dir_failed(config, &error.to_string()));
                }
                Err(error @ ScanError::Io { .. }) => Err(error.to_string()),
                Err(error) => return Err(failed(error)),
            },
        };
        let scan = match scan {
            Ok(scan) => scan,
            Err(reason) => {
                error!(
                    target: "kafka.server.LogDirFailureChannel",
                    "Failed to create or validate data directory {}: {}. The directory and its replicas are offline. \
                     Fix its disk or permissions, and restart the node.",
                    path.display(),
                    reason.trim_end_matches('.')
                );
                let scan = LogDirScan { path: path.clone(), clean_shutdown: CleanShutdown::No, logs: Vec::new() };
                dirs.push(LogDir { id: random_uuid(rng), failed: Some(reason), scan });
                continue;
            }
        };
        let id =
            ensemble.directory_id(path).ok_or_else(|| failed(format!("log directory {} has no id", path.display())))?;
        dirs.push(LogDir { id, failed: None, scan });
    }
    if dirs.iter().all(|dir| dir.failed.is_some()) {
        return Err(failed(format!(
            "Shutdown broker because none of the specified log dirs from {} can be created or validated",
            config.log_dirs.join(", ")
        )));
    }
    let mut scans: Vec<_> = dirs.iter().map(|d| d.scan.clone()).collect();
    settle_replaced(storage, &mut scans, rng).map_err(failed)?;
    ottla_storage::log_dirs::scan::check_duplicates_of_clean_dirs(&scans).map_err(failed)?;
    for (dir, scan) in dirs.iter_mut().zip(scans) {
        dir.scan = scan;
    }
    Ok(dirs)
}
