//! All replicas of this node (`ReplicaManager`, `LogManager`).
//!
//! Owner: the node. Roles and existence change on the metadata publisher's thread only; look-ups come from everywhere.
//!
//! Invariants
//! - A replica is in the map once its log is open and before it is told its role, so a client that learnt of a leader
//!   from published metadata finds it.
//! - A log that cannot be opened, and one that failed later, is absent from the map and remembered: the partition answers
//!   KAFKA_STORAGE_ERROR, the rest of the node serves, and its checkpoints are kept. One that was never open is tried again, soon if the
//!   reason passes by itself; one that was open is not opened again by this process.
//! - A log that was closed cleanly is opened as such or not at all: a recovery may cut.

use super::changes::ChangeWaiter;
use super::cleaner::CleanerState;
use super::directories::{Directories, Outcome};
use super::effects::EffectRunner;
use super::log_config;
use super::moves::Moves;
use super::replica::Replica;
use super::throttles::Throttles;
use super::waiter::Followers;
use ottla_base::clock::Clock;
use ottla_base::config::topic::{self, TopicOverrides};
use ottla_base::config::{BrokerConfig, TopicDefaults, TopicSettings, keys};
use ottla_base::ids::{DIRECTORY_LOST, Uuid};
use ottla_base::rng::Rng;
use ottla_base::storage::Storage;
use ottla_core::errors::KafkaError;
use ottla_core::log::{Damage, Log, LogConfig, LogError, OpenParams, ReadError, StorageError, TailCache};
use ottla_core::log_dirs::LogDirScan;
use ottla_core::log_dirs::checkpoints::{self, CleanShutdown};
use ottla_core::log_dirs::names::{DirKind, log_dir_name, suffixed_dir_name};
use ottla_core::log_manager::{
    self, ByDirectory, FailedLog, KnownLog, LogManager, MadeAnew, open_or_replace, put_away,
};
use ottla_core::metadata::changes::{LocalPartition, LocalReplicaChanges};
use ottla_core::metadata::image::MetadataImage;
use ottla_core::partition::{Leadership, Partition, Peers};
use parking_lot::{Mutex, MutexGuard, RwLock};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use tokio::sync::Notify;

mod checkpointing;
mod refusals;
#[cfg(test)]
mod tests;

/// Logs that are closed or cut at once.
const CLOSERS: usize = 16;
/// Threads that open logs at once: they wait for the disk more than they compute.
const OPENERS: usize = 8;
/// Partitions that are worth a thread of their own when many are opened.
const SHARE_MIN: usize = 64;

/// A partition by its topic's id.
pub type Key = (Uuid, i32);

/// A log directory as it was found at start.
#[derive(Clone, Debug)]
pub struct LogDir {
    /// `directory.id`. Of one that could not be used: one that nobody else has, and nobody is told.
    pub id: Uuid,
    /// Why it could not be used.
    pub failed: Option<String>,
    /// What lay in it.
    pub scan: LogDirScan,
}

impl LogDir {
    fn path(&self) -> &std::path::Path {
        &self.scan.path
    }

    /// It was closed cleanly, so its logs need no recovery.
    fn is_clean(&self) -> bool {
        self.scan.clean_shutdown != CleanShutdown::No
    }
}

/// See the module.
#[derive(Debug)]
pub struct ReplicaManager {
    node_id: i32,
    storage: Arc<dyn Storage>,
    clock: Arc<dyn Clock>,
    directories: Directories,
    config: BrokerConfig,
    /// Replicas whose directory the controller does not know yet: where each is.
    assignments: Mutex<BTreeMap<Key, Uuid>>,
    /// Logs that were not there at the start and have been made anew, until the controller knows.
    made_anew: Mutex<MadeAnew>,
    assigned: Notify,
    /// `producer.id.expiration.ms`; follows the dynamic configuration.
    producer_id_expiration_ms: AtomicI64,
    /// Of topics without overrides; follows the cluster's dynamic configuration.
    defaults: RwLock<TopicDefaults>,
    cache: Arc<TailCache>,
    /// What leaders know of the other brokers.
    peers: Arc<Peers>,
    /// Brokers that fetch from here.
    pub followers: Followers,
    effects: Arc<EffectRunner>,
    pub(super) rng: Mutex<Rng>,
    pub(super) cleaner: CleanerState,
    pub(super) moves: Moves,
    throttles: Throttles,
    /// Logs found at start, until metadata claims them.
    found: Mutex<BTreeMap<(String, i32), KnownLog>>,
    /// The first image has been applied: what comes now and has no directory is new.
    settled: AtomicBool,
    replicas: RwLock<HashMap<Key, Arc<Replica>>>,
    failed: RwLock<HashMap<Key, FailedLog>>,
    /// There is another one that the process lacked something for.
    some_lacked: Notify,
    /// Locked before replicas are looked at: one that is deleted meanwhile must not be written back to a checkpoint.
    logs: Mutex<LogManager>,
}

/// What a manager is made of.
#[derive(Debug)]
pub struct Parts {
    pub node_id: i32,
    /// The disks.
    pub storage: Arc<dyn Storage>,
    /// Time.
    pub clock: Arc<dyn Clock>,
    /// All log directories, also those that could not be used.
    pub dirs: Vec<LogDir>,
    /// The directory of the metadata log: the node cannot do without it.
    pub metadata_dir: PathBuf,
    /// The node's configuration.
    pub config: BrokerConfig,
    /// Bytes that the tails of all logs may keep in memory.
    pub tail_cache_bytes: usize,
    /// Syncs and removals.
    pub effects: Arc<EffectRunner>,
    /// For ids and jitter.
    pub rng: Rng,
}

impl ReplicaManager {
    /// Takes the log directories over. Opens nothing yet: metadata says what belongs here.
    pub fn new(parts: Parts) -> Result<Arc<ReplicaManager>, StorageError> {
        let in_service = |dir: &LogDir| dir.failed.is_none();
        let scans = parts.dirs.iter().map(|dir| (dir.path(), in_service(dir).then_some(&dir.scan)));
        let (logs, mut found) = LogManager::start(&*parts.storage, scans)?;
        let made_anew = MadeAnew::open(&*parts.storage, &*parts.metadata_dir)?;
        found.logs.iter_mut().for_each(|(name, log)| log.was_missing = made_anew.contains(name));
        found.unforgotten.values().for_each(warn_unforgotten);
        let mut uncleaned = BTreeSet::new();
        for (directory, dir) in parts.dirs.iter().enumerate().filter(|(_, dir)| in_service(dir)) {
            let is_here = |name: &(String, i32)| found.has(directory, name);
            if let Err(error) = checkpoints::retain(&*parts.storage, dir.path(), checkpoints::CLEANER_OFFSET, is_here) {
                tracing::warn!(%error, "{} cannot be written", checkpoints::CLEANER_OFFSET);
                uncleaned.insert(directory);
            }
        }
        let delay_ms = u64::try_from(parts.config.topic_settings.file_delete_delay_ms).unwrap_or(0);
        found.deleted.into_iter().for_each(|path| parts.effects.remove_dir_later(path, delay_ms));
        let lag_ms_max = parts.config.values.of(keys::REPLICA_LAG_TIME_MAX_MS);
        let peers = Arc::new(Peers::new(u64::try_from(lag_ms_max).unwrap_or(0)));
        let throttles = Throttles::new(parts.node_id, &parts.clock, &parts.config);
        let manager = Arc::new(ReplicaManager {
            node_id: parts.node_id,
            storage: parts.storage,
            clock: parts.clock,
            directories: Directories::new(parts.dirs, parts.metadata_dir),
            assignments: Mutex::default(),
            made_anew: Mutex::new(made_anew),
            assigned: Notify::new(),
            producer_id_expiration_ms: AtomicI64::new(parts.config.logs.producer_id_expiration_ms),
            defaults: RwLock::new(parts.config.topic_defaults.clone()),
            cleaner: CleanerState::new(&parts.config, found.cleaned, uncleaned),
            moves: Moves::new(&parts.config, found.futures),
            throttles,
            config: parts.config,
            cache: Arc::new(TailCache::new(parts.tail_cache_bytes)),
            peers,
            followers: Followers::default(),
            effects: Arc::clone(&parts.effects),
            rng: Mutex::new(parts.rng),
            found: Mutex::new(found.logs),
            settled: AtomicBool::new(false),
            replicas: RwLock::default(),
            failed: RwLock::default(),
            some_lacked: Notify::new(),
            logs: Mutex::new(logs),
        });
        manager.directories.cordon(manager.config.values.of(keys::CORDONED_LOG_DIRS));
        parts.effects.bind(&manager);
        Ok(manager)
    }

    /// A local replica.
    pub fn get(&self, topic_id: Uuid, index: i32) -> Option<Arc<Replica>> {
        self.replicas.read().get(&(topic_id, index)).cloned()
    }

    /// Why a replica that metadata places here is not served.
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

    /// All local replicas.
    pub fn all(&self) -> Vec<Arc<Replica>> {
        self.replicas.read().values().cloned().collect()
    }

    /// Does what changed metadata asks of this node.
    pub fn apply(self: &Arc<Self>, local: &LocalReplicaChanges, image: &MetadataImage) {
        if !self.settled.load(Ordering::Relaxed) {
            for error in self.logs.lock().enter(&*self.storage).values() {
                tracing::warn!("{error}: no log is opened there yet");
            }
        }
        self.delete(&local.deletes, local.fate_of_deletes());
        // What lies in a directory already is opened side by side; new logs one after another, each where there are fewest.
        let (known, new): (Vec<_>, Vec<_>) = local
            .leaders
            .iter()
            .map(|change| (change, true))
            .chain(local.followers.iter().map(|change| (change, false)))
            .partition(|(change, _)| self.is_here(change));
        if !self.settled.load(Ordering::Relaxed) {
            // One that is out of reach, or was on its way to another directory, may be there as it was at the next start.
            let on_their_way: BTreeSet<_> = self.moves.found_names().into_iter().collect();
            let lost = new.iter().filter(|(change, _)| self.out_of_reach(change).is_none());
            let lost = lost.map(|(change, _)| (change.topic.to_string(), change.index));
            if let Err(error) = self.note_made_anew(lost.filter(|name| !on_their_way.contains(name))) {
                tracing::warn!("{error}: logs are not made anew yet");
            }
        }
        let share = known.len().div_ceil(OPENERS).max(SHARE_MIN);
        std::thread::scope(|scope| {
            let mut shares = known.chunks(share);
            let first = shares.next().unwrap_or_default();
            for share in shares {
                scope.spawn(move || share.iter().for_each(|(change, leads)| self.take_role(change, *leads, image)));
            }
            first.iter().for_each(|(change, leads)| self.take_role(change, *leads, image));
        });
        new.iter().for_each(|(change, leads)| self.take_role(change, *leads, image));
    }

    /// Whether a log of the partition is open, or was found at start.
    fn is_here(&self, change: &LocalPartition) -> bool {
        self.get(change.topic_id, change.index).is_some()
            || self.found.lock().contains_key(&(change.topic.to_string(), change.index))
    }

    fn take_role(self: &Arc<Self>, change: &LocalPartition, leads: bool, image: &MetadataImage) {
        let ensured = self.ensure(change, image);
        self.found.lock().remove(&(change.topic.to_string(), change.index));
        let Some(replica) = ensured else { return };
        if !leads {
            return replica.follow(change.partition.leader, change.partition.leader_epoch);
        }
        let leadership = Leadership {
            epoch: change.partition.leader_epoch,
            partition_epoch: change.partition.partition_epoch,
            isr: change.partition.isr.clone(),
            replicas: change.partition.replicas.clone(),
        };
        let others = leadership.replicas.iter().filter(|id| **id != self.node_id);
        if let Err(error) = replica.lead(&leadership, self.followers.enlist(others)) {
            self.fail(&replica, &error);
            if let Some(error) = error.storage() {
                self.directory_failed(self.directories.index_of(replica.directory()), error);
            }
        }
    }

    /// Takes over changed configurations of topics.
    pub fn reconfigure<'a>(&self, topics: impl IntoIterator<Item = &'a str>, image: &MetadataImage) {
        let names: BTreeSet<&str> = topics.into_iter().collect();
        for name in names {
            self.throttles.set_topic(name, image);
            let Some(topic) = image.topic(name) else { continue };
            let settings = self.settings(name, image);
            for index in topic.partitions.keys() {
                if let Some(replica) = self.get(topic.id, *index) {
                    replica.configure(settings.clone());
                }
            }
        }
        // Something may have to be compacted now.
        self.effects.changes.mark();
    }

    /// Takes over what is in force on this broker.
    pub fn reconfigure_defaults(&self, config: &BrokerConfig) {
        *self.defaults.write() = config.topic_defaults.clone();
        self.cleaner.configure(config);
        self.effects.changes.mark();
        self.directories.cordon(config.values.of(keys::CORDONED_LOG_DIRS));
        let expiration_ms = config.logs.producer_id_expiration_ms;
        if self.producer_id_expiration_ms.swap(expiration_ms, Ordering::Relaxed) != expiration_ms {
            for replica in self.all() {
                replica.with_partition(|partition, _| partition.log_mut().set_producer_id_expiration_ms(expiration_ms));
            }
        }
    }

    /// What is in force for a topic. An override that does not parse (it was written by something else) is ignored
    /// with a warning rather than taking the topic out of service.
    pub fn settings(&self, topic: &str, image: &MetadataImage) -> TopicSettings {
        let overrides: TopicOverrides =
            image.topic_configs(topic).into_iter().flatten().map(|(k, v)| (k.clone(), v.clone())).collect();
        match TopicSettings::resolve(&overrides, &self.defaults.read()) {
            Ok(settings) => settings,
            Err(error) => {
                tracing::warn!(topic, %error, "a value of the topic's configuration is not valid and left out");
                TopicSettings::resolve(&valid_overrides(overrides), &self.defaults.read())
                    .unwrap_or_else(|_| self.config.topic_settings.clone())
            }
        }
    }

    /// Takes a replica out of service, for the life of this process: its disk cannot be trusted.
    pub fn fail(&self, replica: &Replica, error: &dyn std::fmt::Display) {
        self.give_up(replica, error, false);
    }

    /// As [`ReplicaManager::fail`]; `clean` if the log was closed cleanly before.
    fn give_up(&self, replica: &Replica, error: &dyn std::fmt::Display, clean: bool) {
        tracing::error!(topic = %replica.topic, partition = replica.index, %error, "the replica goes offline");
        let (topic, directory) = (Arc::clone(&replica.topic), self.directories.index_of(replica.directory()));
        let failed = replica.with_partition(|partition, _| FailedLog::open(topic, partition.log(), directory, clean));
        replica.fail();
        let key = (replica.topic_id, replica.index);
        let mut replicas = self.replicas.write();
        // It may have been deleted meanwhile, and another made in its place.
        if replicas.get(&key).is_some_and(|known| std::ptr::eq(&**known, replica)) {
            replicas.remove(&key);
            let has_lacked = failed.lacked;
            self.failed.write().insert(key, failed);
            if has_lacked {
                self.some_lacked.notify_one();
            }
        }
    }

    /// As [`ReplicaManager::fail`], where the rest of the log directory stays in service. Heartbeats tell of whole directories only, so the
    /// controller is told that this replica's is lost: it has another one lead.
    fn fail_alone(&self, replica: &Replica, error: &dyn std::fmt::Display, clean: bool) {
        let key = (replica.topic_id, replica.index);
        let has_followers = replica.has_followers();
        self.give_up(replica, error, clean);
        // Unless another one has taken its place.
        if has_followers && self.failed.read().contains_key(&key) {
            self.tell_assignment(key, DIRECTORY_LOST);
        }
    }

    /// A disk said no to the log of `replica`. Whoever reports goes on; what follows happens elsewhere.
    pub fn report(self: &Arc<Self>, replica: &Arc<Replica>, error: &StorageError) {
        let directory = self.directories.index_of(replica.directory());
        match self.directories.report(directory, error) {
            Outcome::AsBefore | Outcome::BecameFull => {}
            Outcome::ReplicaFailed => {
                let (replica, text) = (Arc::clone(replica), error.to_string());
                self.effects.later(move |manager| manager.fail_alone(&replica, &text, false));
            }
            Outcome::WentOffline => self.effects.later(move |manager| manager.stop_serving(directory)),
        }
    }

    /// As [`ReplicaManager::report`], of a read at `offset`; returns what it is answered. It may have come too late for files that are gone
    /// for good reasons, so it counts only if it tells of the disk itself, or if a fresh look finds wrong bytes again. Those concern nobody but
    /// who asks for them. But where another replica is in sync, that one has them right, and is to lead.
    pub fn report_read(self: &Arc<Self>, replica: &Arc<Replica>, offset: i64, error: &ReadError) -> KafkaError {
        match error {
            ReadError::OutOfRange { .. } => return KafkaError::OffsetOutOfRange,
            ReadError::Storage(error) if error.damage() == Damage::Directory => self.report(replica, error),
            ReadError::Storage(_) => {}
            ReadError::Corrupt { .. } => {
                let log = &replica.view().log;
                if let Err(error @ ReadError::Corrupt { .. }) = log.verify(offset) {
                    if !is_led_with_others(replica) {
                        tracing::error!(topic = %replica.topic, partition = replica.index, offset, %error, "damaged records are not served");
                        return KafkaError::CorruptMessage;
                    }
                    let replica = Arc::clone(replica);
                    self.effects.later(move |manager| manager.step_back(&replica, &error));
                }
            }
        }
        KafkaError::KafkaStorageError
    }

    /// Leaves the partition to the other replicas that are in sync. The log is as good as it was, so it is closed as at a stop.
    fn step_back(&self, replica: &Arc<Replica>, error: &ReadError) {
        let is_served = self.get(replica.topic_id, replica.index).is_some_and(|served| Arc::ptr_eq(&served, replica));
        if is_served && is_led_with_others(replica) {
            let closed = replica.retire(|partition, now| partition.log_mut().close_clean(now));
            self.fail_alone(replica, error, closed.is_ok());
        }
    }

    /// As [`ReplicaManager::report_read`], of a file in a directory that the replica has left.
    pub fn report_read_elsewhere(self: &Arc<Self>, directory: Uuid, source: std::io::Error) {
        let directory = self.directories.index_of(directory);
        let error = StorageError::new(self.directories.path(directory).to_path_buf(), source);
        if error.damage() == Damage::Directory {
            self.directory_failed(directory, &error);
        }
    }

    /// A disk said no to a file that belongs to no log in particular, or to a log that is not open.
    pub(super) fn directory_failed(&self, directory: usize, error: &StorageError) {
        if self.directories.report(directory, error) == Outcome::WentOffline {
            self.effects.later(move |manager| manager.stop_serving(directory));
        }
    }

    pub(super) fn stop_serving(&self, directory: usize) {
        for replica in self.all() {
            if self.directories.index_of(replica.directory()) == directory {
                self.fail(&replica, &"its log directory has failed");
            }
        }
    }

    /// The log directories.
    pub fn directories(&self) -> &Directories {
        &self.directories
    }

    /// Where the log of a replica is.
    pub fn path_of(&self, replica: &Replica) -> PathBuf {
        self.directories
            .path(self.directories.index_of(replica.directory()))
            .join(log_dir_name(&replica.topic, replica.index))
    }

    /// Returns when something does not work that will by itself: a directory is full, or a log could not be opened for now.
    pub async fn something_may_pass(&self) {
        let mut changes = self.directories.subscribe();
        while !self.directories.any_full() && !self.has_lacked() {
            tokio::select! {
                // The sender lives as long as the manager.
                _ = changes.changed() => {}
                () = self.some_lacked.notified() => {}
            }
        }
    }

    fn has_lacked(&self) -> bool {
        self.failed.read().values().any(|failed| failed.lacked)
    }

    /// Looks whether full directories have room again. True when logs that could not be opened should be tried again.
    pub fn probe_directories(&self) -> bool {
        let room = self.directories.probe(&*self.storage);
        if room {
            // What could not be written is tried again.
            self.effects.changes.mark();
        }
        if room { !self.failed.read().is_empty() } else { self.has_lacked() }
    }

    /// Replicas that `image` places here and whose logs were never opened.
    pub fn unopened(&self, image: &MetadataImage) -> LocalReplicaChanges {
        log_manager::unopened(&*self.failed.read(), self.node_id, image)
    }

    /// What the controller is to be told of where replicas are (KIP-858): waits until there is something.
    pub async fn take_assignments(&self) -> BTreeMap<Key, Uuid> {
        loop {
            let assigned = self.assigned.notified();
            let taken = std::mem::take(&mut *self.assignments.lock());
            if !taken.is_empty() {
                return taken;
            }
            assigned.await;
        }
    }

    /// Gives back what could not be told.
    pub fn return_assignments(&self, untold: BTreeMap<Key, Uuid>) {
        let mut assignments = self.assignments.lock();
        for (key, directory) in untold {
            assignments.entry(key).or_insert(directory);
        }
    }

    /// Logs that this node had before, as far as the controller knows, and that were not there at the start. Until it is told, the controller
    /// takes them for what they were.
    pub fn made_anew(&self) -> BTreeSet<Key> {
        self.made_anew.lock().untold().clone()
    }

    /// See [`MadeAnew::is_all_told`].
    pub fn are_losses_told(&self) -> bool {
        self.made_anew.lock().is_all_told()
    }

    /// The controller has taken these assignments.
    pub fn told_assignments(&self, told: &BTreeMap<Key, Uuid>) {
        self.made_anew.lock().told_places(told.keys());
    }

    /// Before logs are made in the place of lost ones.
    fn note_made_anew(&self, partitions: impl IntoIterator<Item = (String, i32)>) -> Result<(), StorageError> {
        self.made_anew.lock().add(&*self.storage, partitions)
    }

    /// The controller knows of these: see [`MadeAnew::told`].
    pub fn told_made_anew(&self, told: &BTreeSet<Key>) -> Result<(), StorageError> {
        let mut made_anew = self.made_anew.lock();
        made_anew.told(&*self.storage, told, &*self.failed.read())
    }

    /// Notes that the controller is to be told where a replica is, if it believes otherwise.
    fn assign(&self, change: &LocalPartition, directory: Uuid) {
        if change.partition.directory(self.node_id) != Some(directory) {
            self.tell_assignment((change.topic_id, change.index), directory);
        }
    }

    /// Notes that the controller is to be told where a replica is.
    pub(super) fn tell_assignment(&self, key: Key, directory: Uuid) {
        self.assignments.lock().insert(key, directory);
        self.assigned.notify_one();
    }

    /// What is known of the log of a partition that is about to be opened. `None` when it must not be.
    fn known(&self, change: &LocalPartition) -> Option<KnownLog> {
        if let Some(failed) = self.failed.read().get(&(change.topic_id, change.index)) {
            return (!failed.was_open).then_some(failed.known);
        }
        // It stays there while the log is opened: what a checkpoint says meanwhile is what was found.
        let found = self.found.lock().get(&(change.topic.to_string(), change.index)).copied();
        let found = match found {
            Some(found) => Some(found),
            None => self.adopt_future(change).ok()?,
        };
        Some(found.unwrap_or_else(|| self.anew(self.out_of_reach(change).unwrap_or_else(|| self.place(change)))))
    }

    fn anew(&self, directory: usize) -> KnownLog {
        let was_missing = !self.settled.load(Ordering::Relaxed);
        KnownLog { directory, is_new: true, was_missing, ..KnownLog::default() }
    }

    fn out_of_reach(&self, change: &LocalPartition) -> Option<usize> {
        let assigned = change.partition.directory(self.node_id);
        self.directories.out_of_reach(assigned, !self.settled.load(Ordering::Relaxed))
    }

    /// A future log that the controller has been told of and whose current log is not there: it is what there is of the
    /// partition (`LogManager.recoverAbandonedFutureLogs`). An error, with the reason kept, when it cannot take its place: there must not be
    /// an empty one instead.
    fn adopt_future(&self, change: &LocalPartition) -> Result<Option<KnownLog>, ()> {
        let assigned = self.assigned_dir(change);
        let future = assigned.and_then(|dir| self.moves.take_found_in(&change.topic, change.index, dir));
        let Some(future) = future else { return Ok(None) };
        let known = KnownLog { directory: future.directory, clean: future.clean, ..KnownLog::default() };
        let name = log_dir_name(&change.topic, change.index);
        tracing::info!("Attempting to recover abandoned future log for {name} at {}", future.path.display());
        let dir = self.directories.path(future.directory);
        if let Err(error) = self.storage.rename(&future.path, &dir.join(&name)) {
            tracing::error!("{} cannot be renamed: {error}", future.path.display());
            self.moves.leave(&change.topic, change.index, future);
            let failed = FailedLog { topic: Arc::clone(&change.topic), known, was_open: true, lacked: false };
            self.failed.write().insert((change.topic_id, change.index), failed);
            return Err(());
        }
        if let Err(error) = self.storage.sync_dir(dir) {
            // Without power the next start finds it as this one has.
            tracing::warn!("{} cannot be synced: {error}", dir.display());
        }
        Ok(Some(known))
    }

    fn open(&self, change: &LocalPartition, known: &KnownLog, config: LogConfig) -> Result<Log, LogError> {
        let name = (change.topic.to_string(), change.index);
        self.logs.lock().prepare(&*self.storage, known, &name)?;
        if known.is_new && known.was_missing {
            self.note_made_anew([name.clone()])?;
        }
        if known.is_new {
            self.forget_cleaned(&BTreeSet::from([name]), known.directory)?;
        }
        let params = OpenParams {
            cleaned_offset: self.cleaner.cleaned_up_to(&change.topic, change.index),
            is_replicated: change.partition.replicas.len() > 1,
            producer_id_expiration_ms: self.producer_id_expiration_ms.load(Ordering::Relaxed),
            cache: Arc::clone(&self.cache),
            rng: self.rng.lock().fork(),
            ..OpenParams::default()
        };
        let dir = self.directories.path(known.directory).join(log_dir_name(&change.topic, change.index));
        known.open(Arc::clone(&self.storage), &dir, change.topic_id, config, params, self.clock.now())
    }

    /// The replica of a partition, its log opened or made. `None`, with the reason kept, when the disk refuses.
    fn ensure(self: &Arc<Self>, change: &LocalPartition, image: &MetadataImage) -> Option<Arc<Replica>> {
        let key = (change.topic_id, change.index);
        // A request that was given up may reach the controller after a later one: what it believes is set right whenever it is seen.
        let is_believed_lost = change.partition.directory(self.node_id) == Some(DIRECTORY_LOST);
        // Under the lock, or this could take the place of the word that the replica has just failed.
        if let Some(replica) = self.replicas.read().get(&key) {
            if is_believed_lost {
                self.return_assignments(BTreeMap::from([(key, replica.directory())]));
                self.assigned.notify_one();
            }
            return Some(Arc::clone(replica));
        }
        let mut known = self.known(change)?;
        if self.directories.is_offline(known.directory) {
            let failed = FailedLog { topic: Arc::clone(&change.topic), known, was_open: false, lacked: false };
            self.failed.write().insert(key, failed);
            return None;
        }
        let settings = self.settings(&change.topic, image);
        let set_aside = |known: &KnownLog| {
            self.set_aside(&change.topic, change.index, known.directory)?;
            Ok(self.anew(known.directory))
        };
        let open = |known: &KnownLog| self.open(change, known, log_config(&settings));
        let servable = self.check_servable(change, &known, image);
        let log = match servable.and_then(|()| open_or_replace(&mut known, open, set_aside)) {
            Ok(log) => log,
            Err(error) => {
                let failed = FailedLog::unopened(Arc::clone(&change.topic), known, &error);
                let before = self.failed.write().insert(key, failed.clone());
                let is_news = failed.is_news(before.as_ref());
                if is_news {
                    tracing::error!(topic = %change.topic, partition = change.index, %error, "the log cannot be opened");
                }
                if (is_news || !is_believed_lost) && change.partition.replicas.len() > 1 {
                    self.made_anew.lock().not_opened(key, &known);
                    self.tell_assignment(key, DIRECTORY_LOST);
                }
                if failed.lacked {
                    self.some_lacked.notify_one();
                }
                if let Some(error) = error.storage() {
                    self.directory_failed(known.directory, error);
                }
                return None;
            }
        };
        let min_isr = usize::try_from(settings.min_insync_replicas).unwrap_or(1);
        let partition = Partition::new(change.topic_id, self.node_id, log, min_isr, Arc::clone(&self.peers));
        let replica = Arc::new(Replica::new(
            Arc::clone(&change.topic),
            change.index,
            self.directories.all()[known.directory].id,
            partition,
            settings,
            self.directories.full_flag(known.directory),
            Arc::clone(&self.clock),
            Arc::clone(&self.effects),
        ));
        // In this order: a checkpoint that is written meanwhile says what is known of it.
        self.replicas.write().insert(key, Arc::clone(&replica));
        let had_failed = self.failed.write().remove(&key).is_some();
        if known.was_missing {
            self.made_anew.lock().has_to_tell(key);
        }
        if had_failed || known.was_missing {
            // The controller may have been told otherwise since, or believes that it is the log that was there.
            self.tell_assignment(key, replica.directory());
        } else {
            self.assign(change, replica.directory());
        }
        self.resume_move(&replica);
        Some(replica)
    }

    /// Where a new log goes: where it was asked to be (AlterReplicaLogDirs), where the controller has put it (KIP-858), else where there are fewest.
    fn place(&self, change: &LocalPartition) -> usize {
        let found = self.moves.take_preferred(&change.topic, change.index).or_else(|| self.assigned_dir(change));
        found.filter(|index| !self.directories.is_offline(*index)).unwrap_or_else(|| self.emptiest_dir())
    }

    /// Where the controller believes that a replica is.
    fn assigned_dir(&self, change: &LocalPartition) -> Option<usize> {
        let assigned = change.partition.directory(self.node_id)?;
        self.directories.all().iter().position(|dir| dir.id == assigned)
    }

    /// The directory with the fewest replicas, as `LogManager.nextLogDirs`.
    fn emptiest_dir(&self) -> usize {
        let mut counts = vec![0usize; self.directories.all().len()];
        for replica in self.replicas.read().values() {
            counts[self.directories.index_of(replica.directory())] += 1;
        }
        self.directories.choose(&counts)
    }

    /// Takes replicas out of service for good. Their logs are removed after a while, or kept as strays. What is written and synced for them is
    /// so once for each directory.
    fn delete(&self, deletes: &[(Uuid, Arc<str>, i32)], kind: DirKind) {
        let mut gone = ByDirectory::<BTreeSet<_>>::new();
        let mut renamed = Vec::new();
        for (topic_id, topic, index) in deletes {
            let Some((directory, result)) = self.rename_deleted(*topic_id, topic, *index, kind) else { continue };
            gone.entry(directory).or_default().insert((topic.to_string(), *index));
            match result {
                Ok((path, _)) if kind == DirKind::Stray => tracing::warn!(
                    "{topic}-{index} is missing in the metadata of the cluster, and no record says that it was deleted: its log is kept as {}",
                    path.display()
                ),
                Ok(to_remove) => renamed.push(to_remove),
                Err(error) => {
                    tracing::error!(%topic, partition = index, %error, "the log of a deleted topic cannot be renamed");
                }
            }
        }
        self.settle_gone(&gone);
        for (path, delay_ms) in renamed {
            self.effects.remove_dir_later(path, delay_ms);
        }
    }

    /// Takes a replica out of service and gives its directory the name of a deleted one, or of a stray, which is not synced yet. Returns the
    /// log directory, and what is to be removed after how many ms; `None` when nothing is known of the partition.
    fn rename_deleted(
        &self,
        topic_id: Uuid,
        topic: &str,
        index: i32,
        kind: DirKind,
    ) -> Option<(usize, Result<(PathBuf, u64), StorageError>)> {
        // Nothing changes its place after this.
        self.call_off(topic_id, index);
        for future in self.moves.take_found(topic, index) {
            let name = suffixed_dir_name(topic, index, kind, &mut self.rng.lock());
            self.set_future_aside(&future.path, &name, (kind == DirKind::Delete).then_some(0));
        }
        let (replica, failed) = {
            let mut replicas = self.replicas.write();
            let key = (topic_id, index);
            (replicas.remove(&key), self.failed.write().remove(&key))
        };
        if let Some(replica) = replica {
            let name = suffixed_dir_name(topic, index, kind, &mut self.rng.lock());
            let directory = self.directories.index_of(replica.directory());
            let renamed = replica.retire(|partition, _| {
                let delay_ms = partition.log().config().file_delete_delay_ms;
                partition.log_mut().rename_dir_unsynced(&name).map(|()| (partition.log().dir(), delay_ms))
            });
            return Some((directory, renamed));
        }
        let known = failed?.known;
        if self.other_owner(topic, topic_id, index, &known).is_some() {
            return None;
        }
        let directory = known.directory;
        let delay_ms = u64::try_from(self.config.topic_settings.file_delete_delay_ms).unwrap_or(0);
        Some((directory, self.put_away(topic, index, directory, kind).map(|path| (path, delay_ms))))
    }

    /// Renames the log of a partition that is not open.
    fn put_away(&self, topic: &str, index: i32, directory: usize, kind: DirKind) -> Result<PathBuf, StorageError> {
        put_away(&*self.storage, self.directories.path(directory), (topic, index), kind, &mut self.rng.lock())
    }

    /// After the directories of partitions have been renamed, before others of their names can be made.
    fn settle_gone(&self, gone: &ByDirectory<BTreeSet<(String, i32)>>) {
        let failed = self.logs.lock().settle_gone(&*self.storage, gone);
        let uncleaned = gone.iter().filter_map(|(directory, partitions)| {
            let forgotten = self.forget_cleaned(partitions, *directory);
            forgotten.err().map(|error| (*directory, error))
        });
        for (directory, error) in failed.into_iter().chain(uncleaned) {
            warn_unforgotten(&error);
            self.directory_failed(directory, &error);
        }
    }

    /// Logs that no topic claims any longer become `-stray` and are left alone (`LogManager`; KAFKA-16234). Called once,
    /// when the first image has been applied.
    pub fn set_strays_aside(&self) {
        self.settled.store(true, Ordering::Relaxed);
        let mut gone = ByDirectory::<BTreeSet<_>>::new();
        let found = std::mem::take(&mut *self.found.lock());
        for ((topic, partition), known) in found {
            if !self.is_open_in_other_case(&topic, partition, known.directory)
                && let Err(error) = self.rename_stray(&topic, partition, known.directory)
            {
                tracing::error!("a stray replica cannot be renamed: {error}");
            }
            gone.entry(known.directory).or_default().insert((topic, partition));
        }
        self.settle_gone(&gone);
        let failed = self.failed.read();
        self.set_stray_futures_aside(|topic, index| failed.iter().any(|(key, f)| key.1 == index && &*f.topic == topic));
    }

    fn set_aside(&self, topic: &str, partition: i32, directory: usize) -> Result<(), StorageError> {
        self.rename_stray(topic, partition, directory)?;
        self.found.lock().remove(&(topic.to_owned(), partition));
        self.settle_gone(&ByDirectory::from([(directory, BTreeSet::from([(topic.to_owned(), partition)]))]));
        Ok(())
    }

    fn rename_stray(&self, topic: &str, partition: i32, directory: usize) -> Result<(), StorageError> {
        let stray = self.put_away(topic, partition, directory, DirKind::Stray)?;
        tracing::warn!(
            "Found a stray replica {}, which is not in the metadata of the cluster; it is renamed to {}",
            log_dir_name(topic, partition),
            stray.display()
        );
        Ok(())
    }

    /// Deletes what retention no longer keeps, on every replica.
    pub fn enforce_retention(self: &Arc<Self>) {
        for replica in self.all() {
            self.enforce_retention_of(&replica);
        }
    }

    /// As [`Self::enforce_retention`], of one.
    pub(super) fn enforce_retention_of(self: &Arc<Self>, replica: &Arc<Replica>) {
        let deleted = replica.with_partition(|partition, now| partition.log_mut().delete_old_segments(now));
        if let Err(error) = deleted {
            tracing::error!(topic = %replica.topic, partition = replica.index, %error, "retention failed");
            if let Some(error) = error.storage() {
                self.report(replica, error);
            }
        }
    }

    /// What log directories say of their logs. Held while that is written.
    pub(super) fn logs(&self) -> MutexGuard<'_, LogManager> {
        self.logs.lock()
    }

    /// The disks.
    pub(super) fn storage(&self) -> &Arc<dyn Storage> {
        &self.storage
    }

    /// How fast replicas may be copied between brokers.
    pub fn throttles(&self) -> &Throttles {
        &self.throttles
    }

    /// What leaders know of the other brokers.
    pub fn peers(&self) -> &Peers {
        &self.peers
    }

    /// Partitions of coordinators whose high watermark followers have moved since the last call; waits until there is one.
    pub async fn replicated_coordinators(&self) -> BTreeSet<(Uuid, i32)> {
        self.effects.take_replicated().await
    }

    /// Syncs and removals.
    pub(super) fn effects(&self) -> &Arc<EffectRunner> {
        &self.effects
    }

    /// `producer.id.expiration.ms`.
    pub(super) fn producer_id_expiration_ms(&self) -> i64 {
        self.producer_id_expiration_ms.load(Ordering::Relaxed)
    }

    /// Time.
    pub(super) fn clock(&self) -> &dyn Clock {
        &*self.clock
    }

    /// Partitions whose logs are in a directory, served or not.
    pub(super) fn names_in(&self, directory: usize) -> BTreeSet<(String, i32)> {
        // In the order in which a log goes from one to the other.
        let found = self.found.lock().clone().into_iter().filter(|(_, known)| known.directory == directory);
        let mut names: BTreeSet<(String, i32)> = found.map(|(name, _)| name).collect();
        for ((_, index), failed) in self.failed.read().iter().filter(|(_, failed)| failed.known.directory == directory)
        {
            names.insert((failed.topic.to_string(), *index));
        }
        let replicas = self.all().into_iter().filter(|r| self.directories.index_of(r.directory()) == directory);
        names.extend(replicas.map(|r| (r.topic.to_string(), r.index)));
        names
    }

    /// Forgets idempotent producers that have been silent for `producer.id.expiration.ms`.
    pub fn remove_expired_producers(&self) {
        for replica in self.all() {
            replica.with_partition(|partition, now| partition.log_mut().remove_expired_producers(now));
        }
    }

    /// For work that has something to do only after something was written.
    pub fn changes(&self) -> ChangeWaiter {
        self.effects.changes.subscribe()
    }

    /// Returns when `flush.ms` of some log is over.
    pub async fn flush_is_due(&self) {
        self.effects.flush_deadline.passed(|| self.clock.now().mono_ms).await;
    }

    /// Asks for the syncs that `flush.ms` wants.
    pub fn flush_due(self: &Arc<Self>) {
        for replica in self.all() {
            if replica.settings().flush_ms != i64::MAX
                && let Err(error) = replica.with_partition(|partition, now| partition.log_mut().maybe_flush(now))
            {
                self.report(&replica, &error);
            }
        }
    }

    /// Whether some directory was not closed by a clean stop.
    pub fn has_recovered(&self) -> bool {
        self.directories.all().iter().any(|dir| !dir.is_clean())
    }
}

/// Without the values that are not valid. When one of them says what may be deleted, nothing is.
fn valid_overrides(mut overrides: TopicOverrides) -> TopicOverrides {
    let is_valid = |name: &str, value: &str| topic::parse_one(name, value).is_ok();
    let decides = |name: &str| {
        [keys::topic::CLEANUP_POLICY, keys::topic::RETENTION_MS, keys::topic::RETENTION_BYTES].contains(&name)
    };
    let keeps_all = overrides.iter().any(|(name, value)| decides(name) && !is_valid(name, value));
    overrides.retain(|name, value| is_valid(name, value));
    if keeps_all {
        let everything = [
            (keys::topic::CLEANUP_POLICY, "delete"),
            (keys::topic::RETENTION_MS, "-1"),
            (keys::topic::RETENTION_BYTES, "-1"),
        ];
        overrides.extend(everything.map(|(name, value)| (name.to_owned(), value.to_owned())));
    }
    overrides
}

fn warn_unforgotten(error: &StorageError) {
    tracing::warn!("{error}: what it says of logs that are gone is taken out before others of their names are made");
}

/// Whether this replica leads and another one is in sync.
fn is_led_with_others(replica: &Replica) -> bool {
    replica.with_partition(|partition, _| partition.isr().len()) > 1
}

/// What the directory of a replica is called.
pub(super) fn directory_name(replica: &Replica) -> String {
    log_dir_name(&replica.topic, replica.index)
}
