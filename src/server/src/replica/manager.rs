//! All replicas of this node (Kafka's `ReplicaManager` and `LogManager`). This file has the state and the look-ups.
//!
//! The jobs are in `manager/`: `roles` (leader or follower), `opening` and `rejections` (logs), `placement` (which
//! directory), `future_logs` (moves), `deletion` (deleted topics, strays), `failures` (failed and full disks),
//! `log_events`, `settings`, `retention`, `hung` (directories that do not respond), `checks` and `repair` (of lost
//! offsets), `checkpointing`, `cleaned` (the cleaner's checkpoint), `leftovers` (failed renames), `lookups` (by
//! timestamp), `duplicates` (a partition in two directories), `kept` and `adoption` (the logs of deleted topics,
//! and their return).
//!
//! Owner: the node. Only the `metadata` thread creates and deletes replicas and changes their roles. Any thread looks
//! them up.
//!
//! Invariants
//! - A replica is in the map once its log is open and before it gets its role, so a client that learnt of a leader from
//!   published metadata finds it.
//! - A log that cannot be opened, or has failed, is absent from the map and remembered: the partition returns
//!   KAFKA_STORAGE_ERROR, the rest of the node serves, and its checkpoints are kept. A log that was never open is tried
//!   again, soon if the cause is transient. A log that was open is not opened again by this process.
//! - A log that was closed cleanly is opened as clean or not at all, because a recovery may truncate it.
//! - A replica stops leading before it is deleted or closed. Nothing is appended afterwards.

use self::deletion::warn_stale_checkpoint;
pub(super) use self::leftovers::Becomes;
pub use super::Key;
use super::changes::ChangeWaiter;
use super::cleaner_state::{Cleaned, CleanerState};
use super::directories::Directories;
pub use super::directories::LogDir;
use super::effects::EffectRunner;
use super::fetch_budget::FetchBudget;
use super::kept_logs::KeptLogs;
use super::latest::Latest;
use super::local::{LocalReplicas, TopicReplicas};
use super::move_state::Moves;
use super::recovery::{self, Recovery};
use super::replica::Replica;
use super::scrub_state::ScrubState;
use super::throttles::Throttles;
use crate::limits::budget::Budget;
use crate::telemetry::metrics::Metrics;
use ottla_base::clock::Clock;
use ottla_base::errors::KafkaError;
use ottla_base::ids::Uuid;
use ottla_base::rng::Rng;
use ottla_base::sync::{Mutex, MutexGuard};
use ottla_config::{BrokerConfig, TopicDefaults, keys};
use ottla_disk::Storage;
use ottla_replication::partition::Peers;
use ottla_replication::partition::report::LogReport;
use ottla_storage::log::{StorageError, TailCache};
use ottla_storage::log_dirs::checkpoints;
use ottla_storage::log_dirs::names::log_dir_name;
use ottla_storage::log_manager::{self, FailedLog, KnownLog, LogCheckpoints, LogManager, RecreatedLogs, Strays};
use parking_lot::RwLock;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicUsize};
use tokio::sync::{Notify, Semaphore};

mod adoption;
mod checkpointing;
mod checks;
mod cleaned;
mod deletion;
mod duplicates;
mod failures;
mod future_logs;
mod hung;
mod kept;
mod kept_removal;
mod leftovers;
mod log_events;
mod lookups;
mod opening;
mod placement;
mod rejections;
mod repair;
mod retention;
mod roles;
mod settings;
#[cfg(test)]
mod tests;

/// All replicas of this node, and the log directories that hold them.
#[derive(Debug)]
pub struct ReplicaManager {
    node_id: i32,
    pub(super) storage: Arc<dyn Storage>,
    pub(crate) clock: Arc<dyn Clock>,
    directories: Directories,
    config: BrokerConfig,
    /// The directories of replicas, until they are sent to the controller.
    assignments: Latest<Uuid>,
    /// Logs that were missing at startup and have been recreated, until the controller knows.
    recreated: Mutex<RecreatedLogs>,
    /// `producer.id.expiration.ms`; follows the dynamic configuration.
    producer_id_expiration_ms: AtomicI64,
    /// The settings of topics without overrides; follows the cluster's dynamic configuration.
    defaults: RwLock<TopicDefaults>,
    cache: Arc<TailCache>,
    pub(super) fetch_budget: FetchBudget,
    /// Produced batches that recompression has enlarged, until they are written.
    pub(crate) enlarged_budget: Arc<Budget>,
    /// For each log directory.
    lookup_turns: Vec<Arc<Semaphore>>,
    peers: Arc<Peers>,
    pub(crate) effects: Arc<EffectRunner>,
    pub(super) rng: Mutex<Rng>,
    pub(super) cleaner: CleanerState,
    pub(super) moves: Moves,
    pub(super) scrub: ScrubState,
    throttles: Throttles,
    /// Logs found at startup, until metadata claims them.
    found: Mutex<BTreeMap<(String, i32), KnownLog>>,
    /// All copies of the partitions that were found in several directories, until the first image is applied.
    duplicates: Mutex<BTreeMap<(String, i32), Vec<KnownLog>>>,
    /// The copies that are left in place without being served. Their checkpoint entries are kept.
    unsettled: Mutex<Vec<((String, i32), KnownLog)>>,
    /// Stray logs found at startup, until the first image is applied.
    strays: Mutex<Strays>,
    kept: KeptLogs,
    recovery: Recovery,
    /// The threads that open logs, for each directory; follows the dynamic configuration.
    recovery_threads: AtomicUsize,
    /// Whether the first image has been applied. From then on, a partition without a directory is a new one.
    has_applied_first_image: AtomicBool,
    /// See [`ReplicaManager::take_has_left_logs`].
    has_left_logs: AtomicBool,
    leftovers: Mutex<leftovers::Leftovers>,
    pub(super) replicas: RwLock<LocalReplicas>,
    failed: RwLock<HashMap<Key, FailedLog>>,
    /// Wakes the retry of logs that failed for lack of memory or file descriptors.
    transient_failure: Notify,
    /// Locked before the replicas are listed, so that a concurrently deleted replica is not written back to a
    /// checkpoint.
    logs: Vec<Mutex<LogCheckpoints>>,
}

#[derive(Debug)]
pub struct Parts {
    pub node_id: i32,
    pub storage: Arc<dyn Storage>,
    pub clock: Arc<dyn Clock>,
    /// All log directories, also those that could not be used.
    pub dirs: Vec<LogDir>,
    /// The directory of the metadata log: the node cannot do without it.
    pub metadata_dir: PathBuf,
    pub config: BrokerConfig,
    /// Bytes that the tails of all logs may keep in memory.
    pub tail_cache_bytes: usize,
    pub effects: Arc<EffectRunner>,
    /// Randomness for ids and jitter.
    pub rng: Rng,
}

impl ReplicaManager {
    /// Takes the log directories over. Opens no log yet: the metadata says which logs belong here.
    pub fn new(parts: Parts) -> Result<Arc<ReplicaManager>, StorageError> {
        let in_service = |dir: &LogDir| dir.failed.is_none();
        let scans = parts.dirs.iter().map(|dir| (dir.path(), in_service(dir).then_some(&dir.scan)));
        let (logs, mut found) = LogManager::start(&*parts.storage, scans)?;
        let duplicates = log_manager::duplicates::find(parts.dirs.iter().map(|dir| &dir.scan).enumerate());
        let recreated = RecreatedLogs::open(&*parts.storage, &*parts.metadata_dir)?;
        found.logs.iter_mut().for_each(|(name, log)| log.was_missing = recreated.contains(name));
        found.unforgotten.values().for_each(warn_stale_checkpoint);
        let mut uncleaned = vec![false; parts.dirs.len()];
        for (directory, dir) in parts.dirs.iter().enumerate().filter(|(_, dir)| in_service(dir)) {
            let is_here = |name: &(String, i32)| found.has(directory, name) && !duplicates.contains_key(name);
            if let Err(error) = checkpoints::retain(&*parts.storage, dir.path(), checkpoints::CLEANER_OFFSET, is_here) {
                tracing::warn!(
                    "Cannot remove deleted partitions from {} in {}: {error}. This is retried before a new partition \
                     is created there. Check the disk's free space and permissions.",
                    checkpoints::CLEANER_OFFSET,
                    dir.path().display()
                );
                uncleaned[directory] = true;
            }
        }
        let cleaned = found.logs.iter().filter_map(|(name, log)| {
            Some((name.clone(), Cleaned { directory: log.directory, offset: *found.cleaned.get(name)? }))
        });
        let cleaner = CleanerState::new(&parts.config, cleaned.collect(), uncleaned);
        let delay_ms = u64::try_from(parts.config.topic_settings.file_delete_delay_ms).unwrap_or(0);
        found.deleted.into_iter().for_each(|path| parts.effects.remove_dir_later(path, delay_ms));
        let kept = KeptLogs::new(parts.dirs.len(), found.kept);
        let lag_ms_max = parts.config.values.of(keys::REPLICA_LAG_TIME_MAX_MS);
        let peers = Arc::new(Peers::new(u64::try_from(lag_ms_max).unwrap_or(0)));
        let throttles = Throttles::new(parts.node_id, &parts.clock, &parts.config);
        let manager = Arc::new(ReplicaManager {
            node_id: parts.node_id,
            lookup_turns: lookups::turns(parts.dirs.len()),
            directories: Directories::new(
                parts.dirs,
                parts.metadata_dir,
                parts.config.logs.margin_bytes,
                &parts.storage,
            ),
            storage: parts.storage,
            clock: parts.clock,
            assignments: Latest::default(),
            recreated: Mutex::new(recreated),
            producer_id_expiration_ms: AtomicI64::new(parts.config.logs.producer_id_expiration_ms),
            defaults: RwLock::new(parts.config.topic_defaults.clone()),
            cleaner,
            strays: Mutex::new(found.strays),
            kept,
            moves: Moves::new(&parts.config, found.futures),
            scrub: ScrubState::default(),
            throttles,
            recovery_threads: AtomicUsize::new(recovery::threads_per_directory(&parts.config)),
            fetch_budget: FetchBudget::new(parts.config.memory_plan()),
            enlarged_budget: Budget::new(parts.config.memory_plan().request_bytes() / 4),
            config: parts.config,
            cache: Arc::new(TailCache::new(parts.tail_cache_bytes)),
            peers,
            effects: Arc::clone(&parts.effects),
            rng: Mutex::new(parts.rng),
            found: Mutex::new(found.logs),
            duplicates: Mutex::new(duplicates),
            unsettled: Mutex::default(),
            recovery: Recovery::default(),
            has_applied_first_image: AtomicBool::new(false),
            has_left_logs: AtomicBool::new(false),
            leftovers: Mutex::default(),
            replicas: RwLock::default(),
            failed: RwLock::default(),
            transient_failure: Notify::new(),
            logs: logs.into_directories().map(Mutex::new).collect(),
        });
        manager.directories.cordon(manager.config.values.of(keys::CORDONED_LOG_DIRS));
        parts.effects.bind(&manager);
        Ok(manager)
    }

    pub fn tail_cache(&self) -> &TailCache {
        &self.cache
    }

    /// Returns the memory of the cached recent batches. This visits every replica.
    pub fn tail_cache_bytes_used(&self) -> usize {
        self.all().iter().map(|replica| replica.view().log.cached_bytes()).sum()
    }

    /// Returns the bytes of records that the fetchers have received and not written yet.
    pub fn replica_fetch_bytes_used(&self) -> usize {
        self.fetch_budget.used_bytes.get()
    }

    /// Returns the bytes that all fetchers together ask for.
    pub fn replica_fetch_bytes_max(&self) -> usize {
        self.fetch_budget.total_bytes()
    }

    /// Returns the memory that the offset maps of all cleaner threads may take.
    pub(crate) fn compaction_bytes_max(&self) -> usize {
        let settings = self.cleaner.settings.borrow();
        usize::try_from(settings.bounds.dedupe_buffer_bytes).unwrap_or(usize::MAX).saturating_mul(settings.threads)
    }

    pub fn get(&self, topic_id: Uuid, index: i32) -> Option<Arc<Replica>> {
        self.replicas.read().get(&(topic_id, index)).cloned()
    }

    /// The replicas of one topic that are served now.
    pub(crate) fn of_topic(&self, topic_id: Uuid) -> TopicReplicas {
        self.replicas.read().of_topic(topic_id)
    }

    /// Returns the error for a replica that is assigned to this node but is not served.
    pub fn why_absent(&self, topic_id: Uuid, index: i32) -> KafkaError {
        if self.failed.read().contains_key(&(topic_id, index)) {
            KafkaError::KafkaStorageError
        } else {
            KafkaError::NotLeaderOrFollower
        }
    }

    /// How many replicas of this node are out of service.
    pub fn failed_count(&self) -> usize {
        self.failed.read().len()
    }

    pub fn all(&self) -> Vec<Arc<Replica>> {
        self.replicas.read().values().cloned().collect()
    }

    /// Returns the replicas in one log directory.
    pub(super) fn all_in(&self, directory: usize) -> Vec<Arc<Replica>> {
        self.replicas.read().in_directory(self.directories.all()[directory].id).cloned().collect()
    }

    pub fn storage(&self) -> &dyn Storage {
        &*self.storage
    }

    pub fn directories(&self) -> &Directories {
        &self.directories
    }

    pub(crate) fn path_of(&self, replica: &Replica) -> PathBuf {
        self.directories.path(self.directories.index_of(replica.directory())).join(directory_name(replica))
    }

    /// Locks the checkpoints of `directories`, in ascending order. The locks are held while the files are written.
    pub(super) fn logs(
        &self,
        directories: impl IntoIterator<Item = usize>,
    ) -> LogManager<MutexGuard<'_, LogCheckpoints>> {
        let ordered = BTreeSet::from_iter(directories);
        LogManager::new(ordered.into_iter().map(|directory| (directory, self.logs[directory].lock())).collect())
    }

    /// How fast replicas may be copied between brokers.
    pub fn throttles(&self) -> &Throttles {
        &self.throttles
    }

    pub fn recovery(&self) -> &Recovery {
        &self.recovery
    }

    pub fn peers(&self) -> &Peers {
        &self.peers
    }

    /// Waits until a log report has changed, and returns all changes since the last call.
    pub async fn take_log_reports(&self) -> BTreeMap<Key, Option<LogReport>> {
        self.effects.log_reports.take().await
    }

    pub(crate) fn metrics(&self) -> &Metrics {
        &self.effects.metrics
    }

    /// Returns a waiter that wakes periodic work that has nothing to do until something is written.
    pub fn changes(&self) -> ChangeWaiter {
        self.effects.changes.subscribe()
    }

    /// Whether some directory was not closed by a clean stop.
    pub fn has_recovered(&self) -> bool {
        self.directories.all().iter().any(|dir| !dir.is_clean())
    }
}

/// The name of a replica's directory, such as `orders-0`.
pub(super) fn directory_name(replica: &Replica) -> String {
    log_dir_name(&replica.topic, replica.index)
}
