//! What the parts of tiered storage share: the store, the metadata, limits and quotas, and what each replica's tasks remember.

use super::caches::{IndexCache, Windows};
use super::metadata::RemoteLogMetadata;
use crate::controller::{ControllerHandle, MetadataCache};
use crate::coordinator::{Brokers, Host};
use crate::limits::quotas::windows;
use crate::replica::manager::Key;
use crate::replica::{Replica, ReplicaManager, log_config};
use crate::telemetry::metrics::{Meter, TopicMeter};
use crate::time::Instant;
use arc_swap::ArcSwap;
use indexmap::IndexSet;
use ottla_base::clock::Clock;
use ottla_base::config::{BrokerConfig, ConfigError, keys};
use ottla_base::ids::Uuid;
use ottla_base::rng::Rng;
use ottla_metadata::quota::ReplicationQuota;
use ottla_storage::log::LogSnapshot;
use ottla_storage::remote_log::{Census, Mending, RemoteSegment, SegmentIds, TieredLog};
use ottla_store::{Error, Result, Store};
use parking_lot::Mutex;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::{Notify, Semaphore, watch};

/// Failures of one kind are logged no more often: a store that is away fails every partition.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

/// What a manager is made of.
#[derive(Debug)]
pub struct Parts {
    pub store: Store,
    /// With the runtime of tiered storage.
    pub host: Host,
    pub replicas: Arc<ReplicaManager>,
    pub controller: Arc<ControllerHandle>,
    pub rng: Rng,
}

#[derive(Debug)]
pub struct RemoteLogManager {
    pub(super) node_id: i32,
    pub(super) store: Store,
    /// The store has shown a segment that was not uploaded under its present URL, or an operator has accepted it.
    pub(super) is_recognised: AtomicBool,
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
    /// Topics whose deletion this process has seen.
    pub(super) deleted: Mutex<IndexSet<Uuid>>,
    /// Partitions of topics that are gone, while their objects are being deleted.
    pub(super) sweeping: Mutex<HashSet<Key>>,
    /// Has a sweep begin at once.
    pub(super) hurry: Notify,
    pub(super) windows: Mutex<Windows>,
    pub(super) indexes: Mutex<IndexCache>,
    /// Changes whenever a window has been loaded, or could not be.
    pub(super) loads: watch::Sender<()>,
    warned: Mutex<HashMap<&'static str, Instant>>,
    /// Fetches that were answered without what they waited for.
    pub expired_fetches: Meter,
}

/// The keys that may change while the node runs. Turns that were taken before a change do not count after it.
#[derive(Debug)]
pub(super) struct Limits {
    pub task_interval: Duration,
    pub fetch_wait_max: Duration,
    pub list_offsets_time_max: Duration,
    /// KIP-1023.
    pub follower_skips_tiered: bool,
    pub index_bytes_max: usize,
    /// Reads that run or wait.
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
        Limits {
            task_interval: millis(values.of(keys::REMOTE_LOG_MANAGER_TASK_INTERVAL_MS)),
            fetch_wait_max: millis(values.of(keys::REMOTE_FETCH_MAX_WAIT_MS).into()),
            list_offsets_time_max: millis(values.of(keys::REMOTE_LIST_OFFSETS_REQUEST_TIMEOUT_MS)),
            follower_skips_tiered: values.of(keys::FOLLOWER_FETCH_LAST_TIERED_OFFSET_ENABLE),
            index_bytes_max: values.of(keys::REMOTE_LOG_INDEX_FILE_CACHE_TOTAL_SIZE_BYTES).try_into().unwrap_or(0),
            reads_max: count(keys::REMOTE_LOG_READER_THREADS) + count(keys::REMOTE_LOG_READER_MAX_PENDING_TASKS),
            readers: Semaphore::new(count(keys::REMOTE_LOG_READER_THREADS)),
            copiers: Semaphore::new(count(keys::REMOTE_LOG_MANAGER_COPIER_THREAD_POOL_SIZE)),
            expirers: Semaphore::new(count(keys::REMOTE_LOG_MANAGER_EXPIRATION_THREAD_POOL_SIZE)),
            followers: Semaphore::new(count(keys::REMOTE_LOG_MANAGER_FOLLOWER_THREAD_POOL_SIZE)),
        }
    }
}

/// The state of one replica's tasks. A task runs while it has its lock, so never twice at once.
#[derive(Debug, Default)]
pub(super) struct Tasks {
    pub copying: tokio::sync::Mutex<()>,
    pub confirming: tokio::sync::Mutex<()>,
    pub expiry: tokio::sync::Mutex<()>,
    pub following: Arc<tokio::sync::Mutex<()>>,
    /// A copy that has begun and not finished, with the leader epoch in which it began.
    pub attempt: Mutex<Option<(i32, Arc<RemoteSegment>)>>,
    /// The copies that were seen in the store since their local segments became due.
    pub seen: Mutex<SegmentIds>,
    /// The first due offset whose recorded copies the store does not have.
    pub missing: Mutex<Option<i64>>,
    /// A leader's figures from its last round.
    pub census: Mutex<Census>,
}

/// What can fail: its words in the log, and its meter.
#[derive(Clone, Copy, Debug)]
pub(super) struct Work(&'static str, TopicMeter);

pub(super) const COPY: Work = Work("copy a segment to", TopicMeter::RemoteCopyErrors);
pub(super) const CONFIRM: Work = Work("look for a copy in", TopicMeter::RemoteCopyErrors);
pub(super) const READ: Work = Work("read from", TopicMeter::RemoteFetchErrors);
pub(super) const DELETE: Work = Work("delete a segment in", TopicMeter::RemoteDeleteErrors);
pub(super) const FOLLOW: Work = Work("begin a follower behind", TopicMeter::BuildRemoteLogAuxStateErrors);

pub(super) fn key_of(replica: &Replica) -> Key {
    (replica.topic_id, replica.index)
}

impl RemoteLogManager {
    /// Nothing runs before [`RemoteLogManager::start`].
    pub fn new(config: &BrokerConfig, parts: Parts) -> std::result::Result<Arc<RemoteLogManager>, ConfigError> {
        let Parts { store, host, replicas, controller, rng } = parts;
        let brokers = Arc::new(Brokers::new(config, &host, format!("__remote_log_metadata_client_{}", config.node_id)));
        let quota = |number, seconds| Mutex::new(ReplicationQuota::new(windows(&config.values, number, seconds)));
        let manager = RemoteLogManager {
            node_id: config.node_id,
            store,
            is_recognised: AtomicBool::new(false),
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
            hurry: Notify::new(),
            windows: Mutex::default(),
            indexes: Mutex::default(),
            loads: watch::Sender::new(()),
            warned: Mutex::default(),
            expired_fetches: Meter::default(),
        };
        manager.reconfigure(config);
        Ok(Arc::new(manager))
    }

    /// Refuses what [`RemoteLogManager::new`] would, and does nothing.
    pub fn check(config: &BrokerConfig) -> std::result::Result<(), ConfigError> {
        super::metadata::topic_to_create(config).map(drop)
    }

    /// Takes over the dynamic configuration.
    pub fn reconfigure(&self, config: &BrokerConfig) {
        self.limits.store(Arc::new(Limits::of(config)));
        self.copy_quota.lock().set_limit(config.values.of(keys::REMOTE_LOG_MANAGER_COPY_MAX_BYTES_PER_SECOND));
        self.fetch_quota.lock().set_limit(config.values.of(keys::REMOTE_LOG_MANAGER_FETCH_MAX_BYTES_PER_SECOND));
    }

    /// `remote.fetch.max.wait.ms`.
    pub fn fetch_wait_max(&self) -> Duration {
        self.limits.load().fetch_wait_max
    }

    /// `remote.list.offsets.request.timeout.ms`.
    pub fn list_offsets_time_max(&self) -> Duration {
        self.limits.load().list_offsets_time_max
    }

    /// Runs `f` on a view of a replica's log and what is known of its remote segments.
    pub fn with_tiered<R>(&self, replica: &Replica, log: &LogSnapshot, f: impl FnOnce(TieredLog<'_>) -> R) -> R {
        f(TieredLog { log, remote: &self.metadata.segments(key_of(replica)) })
    }

    pub(super) fn tasks_of(&self, replica: &Replica) -> Arc<Tasks> {
        Arc::clone(self.tasks.lock().entry(key_of(replica)).or_default())
    }

    /// Of each tiered partition that this node leads.
    pub fn censuses(&self) -> Vec<(Arc<str>, Census)> {
        let tasks: Vec<(Key, Arc<Tasks>)> = self.tasks.lock().iter().map(|(key, it)| (*key, Arc::clone(it))).collect();
        let led = |(key, tasks): (Key, Arc<Tasks>)| {
            let replica = self.replicas.get(key.0, key.1).filter(|replica| replica.is_leader())?;
            Some((Arc::clone(&replica.topic), *tasks.census.lock()))
        };
        tasks.into_iter().filter_map(led).collect()
    }

    /// Brings a replica's log into line with the metadata: its start and its epochs if a crash has taken them back, and what local
    /// retention may delete. Precondition: the metadata has been caught up with.
    pub(super) fn align(&self, replica: &Replica) -> Result<()> {
        let tasks = self.tasks_of(replica);
        replica.with_partition(|partition, _| {
            // Under the partition's lock, so that an older look cannot overtake a later one.
            let (log, remote) = (partition.log_mut(), self.metadata.segments(key_of(replica)));
            while log.config().tiering.is_some() {
                let view = log.snapshot();
                let tiered = TieredLog { log: &view, remote: &remote };
                log.set_copied_end(tiered.confirmed_end(&tasks.seen.lock()));
                match tiered.mending() {
                    Some(Mending::Epochs(older)) => log.restore_epochs(&older)?,
                    Some(Mending::Start(offset)) => drop(log.increment_log_start_offset(offset)?),
                    Some(Mending::Impossible) => return Err(no_segment(view.log_start_offset)),
                    None => break,
                }
            }
            Ok(())
        })
    }

    pub(super) fn take_census(&self, replica: &Replica) {
        let (view, config) = (replica.view(), log_config(&replica.settings()));
        let census = self.with_tiered(replica, &view.log, |tiered| tiered.census(&config, view.leader_epoch));
        *self.tasks_of(replica).census.lock() = census;
    }

    /// Counts a failure, and logs it.
    pub(super) fn failed(&self, Work(what, meter): Work, topic_id: Uuid, (topic, index): (&str, i32), error: &Error) {
        self.replicas.metrics().mark_topic(topic_id, meter, 1);
        let store = &self.store;
        self.warn(
            what,
            format_args!("Cannot {what} the remote storage {store} for {topic}-{index}, and will try again: {error}"),
        );
    }

    pub(super) fn failed_for(&self, work: Work, replica: &Replica, error: &Error) {
        self.failed(work, replica.topic_id, (&replica.topic, replica.index), error);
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
        "__remote_log_metadata names no segment with offset {offset}. If its records are lost for good, move the log start offset \
         past them with kafka-delete-records"
    ))
}
