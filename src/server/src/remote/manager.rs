//! The state that the tasks of tiered storage share: the store, the remote log metadata, limits, quotas and caches.

use super::caches::{IndexCache, Windows};
use super::metadata::RemoteLogMetadata;
use crate::limits::quotas::windows;
use crate::quorum::{ControllerHandle, MetadataCache};
use crate::replica::{Key, Replica, ReplicaManager, log_config};
use crate::shards::{Brokers, Host};
use crate::telemetry::metrics::{Meter, TopicMeter};
use arc_swap::ArcSwap;
use indexmap::IndexSet;
use ottla_base::clock::Clock;
use ottla_base::ids::Uuid;
use ottla_base::rng::Rng;
use ottla_base::sync::Mutex;
use ottla_config::{BrokerConfig, ConfigError, keys};
use ottla_metadata::quota::ReplicationQuota;
use ottla_metadata::{ConfigResource, MetadataImage};
use ottla_net::time::Instant;
use ottla_storage::log::LogSnapshot;
use ottla_storage::remote_log::{CACHE_BYTES_MAX, RemoteLogStats, RemoteSegment, Repair, SegmentIds, TieredLog};
use ottla_store::{Error, Result, Store};
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::{Notify, Semaphore, watch};

/// The least time between two warnings of one kind. An unreachable store fails every partition.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub struct Parts {
    pub store: Store,
    /// Supplies the runtime of tiered storage.
    pub host: Host,
    pub replicas: Arc<ReplicaManager>,
    pub controller: Arc<ControllerHandle>,
    pub rng: Rng,
}

#[derive(Debug)]
pub struct RemoteLogManager {
    pub(super) node_id: i32,
    pub(super) store: Store,
    /// Whether a segment that was not marked for this location has been found in the store (see `store_guard`), or an
    /// operator has accepted the store.
    pub(super) is_verified: AtomicBool,
    pub(super) metadata: RemoteLogMetadata,
    pub(super) cluster: Arc<MetadataCache>,
    pub(super) replicas: Arc<ReplicaManager>,
    pub(super) controller: Arc<ControllerHandle>,
    pub(super) brokers: Arc<Brokers>,
    pub(super) clock: Arc<dyn Clock>,
    pub(super) runtime: Handle,
    pub(super) rng: Mutex<Rng>,
    pub(super) limits: ArcSwap<Limits>,
    pub(super) copy_quota: Mutex<ReplicationQuota>,
    pub(super) fetch_quota: Mutex<ReplicationQuota>,
    pub(super) tasks: Mutex<HashMap<Key, Arc<Tasks>>>,
    /// Topics without a deletion note whose deletion this process has seen.
    pub(super) deleted: Mutex<IndexSet<Uuid>>,
    /// Partitions of deleted or untiered topics whose objects are being deleted.
    pub(super) sweeping: Mutex<HashSet<Key>>,
    /// Starts a sweep before the next round.
    pub(super) sweep_requested: Notify,
    pub(super) windows: Mutex<Windows>,
    /// The bytes of loads that turn out larger than the cache has admitted, because of a large batch or chunk.
    pub(super) oversized: Semaphore,
    pub(super) oversized_bytes_max: usize,
    /// The segment ids and offsets whose loads exceeded `oversized_bytes_max`, the oldest first.
    pub(super) too_large: Mutex<IndexSet<(Uuid, i64)>>,
    pub(super) indexes: Mutex<IndexCache>,
    /// Signals the end of each load, whether it has failed or not.
    pub(super) loads: watch::Sender<()>,
    warned: Mutex<HashMap<&'static str, Instant>>,
    /// Counts the Fetches whose wait for the store has timed out.
    pub expired_fetches: Meter,
}

/// The dynamic configuration. A change replaces the semaphores, so permits taken before it no longer count.
#[derive(Debug)]
pub(super) struct Limits {
    pub task_interval: Duration,
    pub fetch_wait_max: Duration,
    pub list_offsets_time_max: Duration,
    /// Whether a follower with an empty log skips all tiered offsets (KIP-1023).
    pub follower_skips_tiered: bool,
    pub index_bytes_max: usize,
    /// The limit on reads that run or wait.
    pub reads_max: usize,
    pub readers: Semaphore,
    pub copiers: Semaphore,
    pub expirers: Semaphore,
    pub followers: Semaphore,
}

impl Limits {
    fn of(config: &BrokerConfig) -> Limits {
        let values = &config.values;
        let count = |key| usize::try_from(values.of::<i32>(key)).unwrap_or(0).clamp(1, 1 << 20);
        let millis = |ms: i64| Duration::from_millis(ms.clamp(1, i32::MAX.into()).unsigned_abs());
        let plan = config.memory_plan();
        let lowered =
            |name: &str, value: usize, max| if config.settings.get(name).is_some() { value } else { value.min(max) };
        let indexes = keys::REMOTE_LOG_INDEX_FILE_CACHE_TOTAL_SIZE_BYTES;
        let index_bytes = values.of(indexes).try_into().unwrap_or(0);
        let copiers = keys::REMOTE_LOG_MANAGER_COPIER_THREAD_POOL_SIZE;
        Limits {
            task_interval: millis(values.of(keys::REMOTE_LOG_MANAGER_TASK_INTERVAL_MS)),
            fetch_wait_max: millis(values.of(keys::REMOTE_FETCH_MAX_WAIT_MS).into()),
            list_offsets_time_max: millis(values.of(keys::REMOTE_LIST_OFFSETS_REQUEST_TIMEOUT_MS)),
            follower_skips_tiered: values.of(keys::FOLLOWER_FETCH_LAST_TIERED_OFFSET_ENABLE),
            index_bytes_max: lowered(indexes.name, index_bytes, plan.remote_index_bytes_max()),
            reads_max: count(keys::REMOTE_LOG_READER_THREADS) + count(keys::REMOTE_LOG_READER_MAX_PENDING_TASKS),
            readers: Semaphore::new(count(keys::REMOTE_LOG_READER_THREADS)),
            copiers: Semaphore::new(lowered(copiers.name, count(copiers), plan.remote_uploads_max())),
            expirers: Semaphore::new(count(keys::REMOTE_LOG_MANAGER_EXPIRATION_THREAD_POOL_SIZE)),
            followers: Semaphore::new(count(keys::REMOTE_LOG_MANAGER_FOLLOWER_THREAD_POOL_SIZE)),
        }
    }
}

/// The state of one replica's tasks. Each task holds its lock while it runs, so it never runs twice at once.
#[derive(Debug, Default)]
pub(super) struct Tasks {
    pub copying: tokio::sync::Mutex<()>,
    pub confirming: tokio::sync::Mutex<()>,
    pub expiration: tokio::sync::Mutex<()>,
    pub following: Arc<tokio::sync::Mutex<()>>,
    /// The unfinished copy, with the leader epoch in which it began.
    pub open_copy: Mutex<Option<(i32, Arc<RemoteSegment>)>>,
    /// The copies that were seen in the store since their local segments became due for deletion.
    pub seen: Mutex<SegmentIds>,
    /// The first offset that is due for local deletion, but whose recorded copies are missing from the store.
    pub missing: Mutex<Option<i64>>,
    /// The metrics of the leader's last round.
    pub stats: Mutex<RemoteLogStats>,
}

/// A kind of task: the action and the consequence that its warning names, and its error meter.
#[derive(Clone, Copy, Debug)]
pub(super) struct TaskKind(&'static str, &'static str, TopicMeter);

pub(super) const COPY: TaskKind =
    TaskKind("copy a segment to", "Local segments accumulate", TopicMeter::RemoteCopyErrors);
pub(super) const CONFIRM: TaskKind =
    TaskKind("look for a copy in", "Local segments accumulate", TopicMeter::RemoteCopyErrors);
pub(super) const READ: TaskKind =
    TaskKind("read from", "Its remote records are unavailable", TopicMeter::RemoteFetchErrors);
pub(super) const DELETE: TaskKind =
    TaskKind("delete a segment in", "The segment stays in the store", TopicMeter::RemoteDeleteErrors);
pub(super) const FOLLOW: TaskKind =
    TaskKind("load a follower's state from", "The follower cannot catch up", TopicMeter::BuildRemoteLogAuxStateErrors);

pub(super) fn key_of(replica: &Replica) -> Key {
    (replica.topic_id, replica.index)
}
/// Returns whether a topic's own configuration sets `key` to true.
pub(super) fn is_enabled(image: &MetadataImage, topic: &str, key: &str) -> bool {
    image.config(&ConfigResource::topic(topic), key).is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
}

impl RemoteLogManager {
    /// Creates the manager. Nothing runs before [`RemoteLogManager::start`].
    pub fn new(config: &BrokerConfig, parts: Parts) -> std::result::Result<Arc<RemoteLogManager>, ConfigError> {
        let Parts { store, host, replicas, controller, rng } = parts;
        let brokers = Arc::new(Brokers::new(config, &host, format!("__remote_log_metadata_client_{}", config.node_id)));
        let quota = |number, seconds| Mutex::new(ReplicationQuota::new(windows(&config.values, number, seconds)));
        let oversized_bytes_max = config.memory_plan().job_bytes().min(1 << 30);
        let manager = RemoteLogManager {
            node_id: config.node_id,
            store,
            is_verified: AtomicBool::new(false),
            metadata: RemoteLogMetadata::new(config, &host, Arc::clone(&replicas), Arc::clone(&brokers))?,
            cluster: host.metadata,
            replicas,
            controller,
            brokers,
            clock: host.clock,
            runtime: host.runtime,
            rng: Mutex::new(rng),
            limits: ArcSwap::from_pointee(Limits::of(config)),
            copy_quota: quota(
                keys::REMOTE_LOG_MANAGER_COPY_QUOTA_WINDOW_NUM,
                keys::REMOTE_LOG_MANAGER_COPY_QUOTA_WINDOW_SIZE_SECONDS,
            ),
            fetch_quota: quota(
                keys::REMOTE_LOG_MANAGER_FETCH_QUOTA_WINDOW_NUM,
                keys::REMOTE_LOG_MANAGER_FETCH_QUOTA_WINDOW_SIZE_SECONDS,
            ),
            tasks: Mutex::default(),
            deleted: Mutex::default(),
            sweeping: Mutex::default(),
            sweep_requested: Notify::new(),
            windows: Mutex::new(Windows::with_bytes_max(config.memory_plan().remote_read_bytes(CACHE_BYTES_MAX))),
            oversized: Semaphore::new(oversized_bytes_max),
            oversized_bytes_max,
            too_large: Mutex::default(),
            indexes: Mutex::default(),
            loads: watch::Sender::new(()),
            warned: Mutex::default(),
            expired_fetches: Meter::default(),
        };
        manager.reconfigure(config);
        Ok(Arc::new(manager))
    }

    /// Validates the configuration as [`RemoteLogManager::new`] does.
    pub fn check(config: &BrokerConfig) -> std::result::Result<(), ConfigError> {
        super::metadata::topic_to_create(config).map(drop)
    }

    pub fn reconfigure(&self, config: &BrokerConfig) {
        self.limits.store(Arc::new(Limits::of(config)));
        self.copy_quota.lock().set_limit(config.values.of(keys::REMOTE_LOG_MANAGER_COPY_MAX_BYTES_PER_SECOND));
        self.fetch_quota.lock().set_limit(config.values.of(keys::REMOTE_LOG_MANAGER_FETCH_MAX_BYTES_PER_SECOND));
    }

    /// `remote.fetch.max.wait.ms`.
    pub(crate) fn fetch_wait_max(&self) -> Duration {
        self.limits.load().fetch_wait_max
    }

    /// `remote.list.offsets.request.timeout.ms`.
    pub(crate) fn list_offsets_time_max(&self) -> Duration {
        self.limits.load().list_offsets_time_max
    }

    /// Runs `f` on a view of a replica's log and what is known of its remote segments.
    pub fn with_tiered<R>(&self, replica: &Replica, log: &LogSnapshot, f: impl FnOnce(TieredLog<'_>) -> R) -> R {
        f(TieredLog { log, remote: &self.metadata.segments(key_of(replica)) })
    }

    pub(super) fn tasks_of(&self, replica: &Replica) -> Arc<Tasks> {
        Arc::clone(self.tasks.lock().entry(key_of(replica)).or_default())
    }

    /// Returns the metrics of each tiered partition that this node leads, with its topic.
    pub fn censuses(&self) -> Vec<(Arc<str>, RemoteLogStats)> {
        let tasks: Vec<(Key, Arc<Tasks>)> = self.tasks.lock().iter().map(|(key, it)| (*key, Arc::clone(it))).collect();
        let led = |(key, tasks): (Key, Arc<Tasks>)| {
            let replica = self.replicas.get(key.0, key.1).filter(|replica| replica.is_leader())?;
            Some((Arc::clone(&replica.topic), *tasks.stats.lock()))
        };
        tasks.into_iter().filter_map(led).collect()
    }

    /// Reconciles a log with the remote log metadata, which must be current. Restores the log start offset and the
    /// leader epochs that a crash has lost, and tells local retention how far it may delete.
    pub(super) fn reconcile(&self, replica: &Replica) -> Result<()> {
        let tasks = self.tasks_of(replica);
        replica.with_partition(|partition, _| {
            // Read under the partition's lock, so that an older view cannot overwrite a newer one.
            let log = partition.log_mut();
            let remote = self.metadata.segments(key_of(replica));
            while log.config().tiering.is_some() {
                let view = log.snapshot();
                let tiered = TieredLog { log: &view, remote: &remote };
                log.set_copied_end(tiered.confirmed_end(&tasks.seen.lock()));
                match tiered.next_repair() {
                    Some(Repair::Epochs(older)) => log.restore_epochs(&older)?,
                    Some(Repair::Start(offset)) => drop(log.increment_log_start_offset(offset)?),
                    Some(Repair::Impossible) => return Err(no_segment(view.log_start_offset)),
                    None => break,
                }
            }
            Ok(())
        })
    }

    pub(super) fn update_stats(&self, replica: &Replica) {
        let view = replica.view();
        let config = log_config(&replica.settings());
        let stats = self.with_tiered(replica, &view.log, |tiered| tiered.census(&config, view.leader_epoch));
        *self.tasks_of(replica).stats.lock() = stats;
    }

    pub(super) fn failed(
        &self,
        TaskKind(what, consequence, meter): TaskKind,
        topic_id: Uuid,
        (topic, index): (&str, i32),
        error: &Error,
    ) {
        self.replicas.metrics().mark_topic(topic_id, meter, 1);
        let store = &self.store;
        self.warn(
            what,
            format_args!(
                "Cannot {what} the remote storage {store} for {topic}-{index}: {error}. {consequence} until a retry \
                 succeeds."
            ),
        );
    }

    pub(super) fn failed_for(&self, kind: TaskKind, replica: &Replica, error: &Error) {
        self.failed(kind, replica.topic_id, (&replica.topic, replica.index), error);
    }

    pub(super) fn warn(&self, kind: &'static str, text: std::fmt::Arguments<'_>) {
        let mut warned = self.warned.lock();
        if warned.get(kind).is_some_and(|last| last.elapsed() < WARNING_INTERVAL) {
            tracing::debug!("{text}");
        } else {
            warned.insert(kind, Instant::now());
            tracing::warn!("{text}");
        }
    }
}

pub(super) fn no_segment(offset: i64) -> Error {
    Error(format!(
        "__remote_log_metadata has no segment with offset {offset}. If its records are permanently lost, move the log \
         start offset past them with kafka-delete-records"
    ))
}
