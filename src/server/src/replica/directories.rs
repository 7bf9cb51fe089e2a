//! The log directories while the node runs: in service, full, or offline (`LogDirFailureChannel`, KIP-112).
//!
//! Owner: the replica manager. Any thread reports disk errors and reads the state. Other components act on a change:
//! the manager takes replicas offline, heartbeats inform the controller, and the node stops when no directory is left.
//!
//! Invariants
//! - A full directory rejects only appends. It returns to service when a probe can write the size of one large request.
//! - A directory that is short of space ([`DirSpace`]) is in service. It rejects only the records of users' topics.
//! - A hung directory serves no requests. It returns to service when its disk responds and its replicas have their
//!   current roles.
//! - An offline directory stays offline until the process ends, and nothing more is written to it.

use super::Replica;
use super::space::DirSpace;
use ottla_base::ids::Uuid;
use ottla_base::sync::Mutex;
use ottla_disk::Storage;
use ottla_os::limits::open_files_max;
use ottla_replication::progress::Verdict;
use ottla_storage::log::{FileCache, StorageError};
pub use ottla_storage::log_dirs::Outcome;
use ottla_storage::log_dirs::checkpoints::CleanShutdown;
use ottla_storage::log_dirs::space::may_use_margin;
use ottla_storage::log_dirs::{LogDirScan, LogDirs, has_space};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};
use tokio::sync::watch;
use tracing::{error, info};

/// The disk responds, and its replicas have their current roles.
const RESPONSIVE: u8 = 0;
const HUNG: u8 = 1;
/// The disk responds again, but the role changes that its replicas missed have not been applied yet.
const RECOVERING: u8 = 2;

/// Closed segments use at most 1/N of the process's file descriptors, and at most [`CACHED_FILES_MAX`].
const CACHED_FILES_SHARE: u64 = 8;
const CACHED_FILES_MAX: u64 = 8192;

/// A log directory as it was found at startup.
#[derive(Clone, Debug)]
pub struct LogDir {
    /// `directory.id`. A directory that could not be used gets a random id, which is never sent to the controller.
    pub id: Uuid,
    /// Why the directory could not be used.
    pub failed: Option<String>,
    /// The logs that were found in the directory.
    pub scan: LogDirScan,
}

impl LogDir {
    pub(super) fn path(&self) -> &std::path::Path {
        &self.scan.path
    }

    /// Whether the directory was closed cleanly, so that its logs need no recovery.
    pub(super) fn is_clean(&self) -> bool {
        self.scan.clean_shutdown != CleanShutdown::No
    }
}

#[derive(Debug)]
pub struct Directories {
    dirs: Vec<LogDir>,
    /// The free space of each log directory, which decides what appends it rejects. Shared with its partitions.
    spaces: Vec<Arc<DirSpace>>,
    /// Each directory has its own cache, so that a reader never has to close a file on another disk.
    file_caches: Vec<Arc<FileCache>>,
    state: Mutex<LogDirs>,
    /// Whether each directory is to get no new partitions (`cordoned.log.dirs`, KIP-1066).
    cordoned: Vec<AtomicBool>,
    metadata_dir: PathBuf,
    /// Whether the metadata log is waiting for disk space. Requests read this copy of `state` without taking the lock.
    metadata_waits: AtomicBool,
    is_metadata_blocked: AtomicBool,
    /// The state of each log directory's disk: [`RESPONSIVE`], [`HUNG`] or [`RECOVERING`].
    hung: Vec<AtomicU8>,
    /// Counts changes of any directory's state.
    changes: watch::Sender<u64>,
}

impl Directories {
    /// Every directory that was usable at startup begins in service.
    pub(crate) fn new(
        dirs: Vec<LogDir>,
        metadata_dir: PathBuf,
        margin_bytes: Option<u64>,
        storage: &Arc<dyn Storage>,
    ) -> Directories {
        let id = |dir: &LogDir| dir.failed.is_none().then_some(dir.id);
        let mut state = LogDirs::new(dirs.iter().map(|d| (d.scan.path.clone(), id(d))));
        for dir in &dirs {
            if let Some(reason) = &dir.failed {
                let path = dir.scan.path.clone();
                state.on_error(&path, &StorageError::new(path.clone(), std::io::Error::other(reason.clone())));
            }
        }
        let changes = watch::Sender::new(0);
        let space = |dir: &LogDir| {
            DirSpace::new(Arc::clone(storage), dir.scan.path.clone(), dirs.len(), margin_bytes, changes.clone())
        };
        let cached_files = (open_files_max().unwrap_or(u64::MAX) / CACHED_FILES_SHARE).min(CACHED_FILES_MAX) as usize;
        Directories {
            file_caches: dirs.iter().map(|_| Arc::new(FileCache::new(cached_files / dirs.len()))).collect(),
            spaces: dirs.iter().map(space).map(Arc::new).collect(),
            cordoned: dirs.iter().map(|_| AtomicBool::new(false)).collect(),
            hung: dirs.iter().map(|_| AtomicU8::new(RESPONSIVE)).collect(),
            is_metadata_blocked: AtomicBool::new(false),
            dirs,
            state: Mutex::new(state),
            metadata_dir,
            metadata_waits: AtomicBool::new(false),
            changes,
        }
    }

    /// The directories as they were found at startup, in the order of the configuration.
    pub fn all(&self) -> &[LogDir] {
        &self.dirs
    }

    pub fn indexes(&self) -> Range<usize> {
        0..self.dirs.len()
    }

    pub fn metadata_dir(&self) -> &Path {
        &self.metadata_dir
    }

    pub fn path(&self, directory: usize) -> &Path {
        &self.dirs[directory].scan.path
    }

    /// Returns the index of the directory with this id. An unknown id, which cannot occur, gives the first.
    pub(crate) fn index_of(&self, id: Uuid) -> usize {
        self.dirs.iter().position(|d| d.id == id).unwrap_or(0)
    }

    pub fn space(&self, directory: usize) -> &Arc<DirSpace> {
        &self.spaces[directory]
    }

    pub(super) fn file_cache(&self, directory: usize) -> Arc<FileCache> {
        Arc::clone(&self.file_caches[directory])
    }

    /// Returns the ids of the directories that are low on disk space.
    pub fn short_ids(&self) -> Vec<Uuid> {
        self.dirs.iter().zip(&self.spaces).filter(|(_, space)| space.is_short()).map(|(dir, _)| dir.id).collect()
    }

    /// Whether any directory is low on disk space or full.
    pub fn any_short_of_space(&self) -> bool {
        self.spaces.iter().any(|space| space.is_short_of_space())
    }

    /// Whether the directory of `replica` has too little disk space to accept its records.
    pub fn is_short_of_space_for(&self, replica: &Replica) -> bool {
        let space = self.space(self.index_of(replica.directory()));
        space.is_full() || (space.is_short() && !may_use_margin(&replica.topic))
    }

    pub fn is_offline(&self, directory: usize) -> bool {
        self.state.lock().get(self.path(directory)).is_some_and(|d| d.is_offline())
    }

    pub fn offline_ids(&self) -> Vec<Uuid> {
        self.state.lock().offline_ids()
    }

    pub fn stalled_ids(&self) -> Vec<Uuid> {
        self.state.lock().stalled_ids()
    }

    /// Whether metadata updates are blocked on this node, because a disk is full or hung.
    pub fn metadata_waits(&self) -> bool {
        self.is_metadata_disk_full() || self.is_metadata_blocked.load(Ordering::Acquire)
    }

    pub fn is_metadata_disk_full(&self) -> bool {
        self.metadata_waits.load(Ordering::Acquire)
    }

    /// Applies the watchdog's verdict. Returns true if a directory has started or stopped hanging.
    pub fn set_hung(&self, verdict: &Verdict) -> bool {
        let mut has_changed = false;
        for (directory, state) in self.hung.iter().enumerate() {
            has_changed |= match verdict.out_of_service.contains(&directory) {
                true => state.swap(HUNG, Ordering::AcqRel) != HUNG,
                false => state.compare_exchange(HUNG, RECOVERING, Ordering::AcqRel, Ordering::Acquire).is_ok(),
            };
        }
        self.is_metadata_blocked.store(verdict.blocks_metadata(), Ordering::Release);
        if self.state.lock().set_hung(&verdict.out_of_service, verdict.blocks_metadata()) {
            self.changes.send_modify(|n| *n += 1);
        }
        has_changed
    }

    /// Whether some directory hangs, or is not back in service yet.
    pub fn any_hung(&self) -> bool {
        self.hung.iter().any(|state| state.load(Ordering::Acquire) != RESPONSIVE)
    }

    /// Whether the log directory of `replica` is hung.
    pub(crate) fn hangs_for(&self, replica: &Replica) -> bool {
        self.any_hung() && self.hung[self.index_of(replica.directory())].load(Ordering::Acquire) == HUNG
    }

    /// Whether `replica` must not serve requests: its directory hangs, or its role may be outdated.
    pub fn is_out_of_service(&self, replica: &Replica) -> bool {
        self.any_hung() && self.hung[self.index_of(replica.directory())].load(Ordering::Acquire) != RESPONSIVE
    }

    /// Puts each directory that responds again back in service, after `take_roles` has run for it.
    pub fn take_back(&self, mut take_roles: impl FnMut(usize)) {
        for (directory, state) in self.hung.iter().enumerate() {
            if state.load(Ordering::Acquire) == RECOVERING {
                take_roles(directory);
                // The exchange fails if the directory has started to hang again.
                let _ = state.compare_exchange(RECOVERING, RESPONSIVE, Ordering::AcqRel, Ordering::Acquire);
            }
        }
    }

    /// Records whether the metadata log is waiting for disk space.
    pub fn set_metadata_waits(&self, waits: bool) {
        self.metadata_waits.store(waits, Ordering::Release);
        if self.state.lock().set_metadata_waits(waits) {
            self.changes.send_modify(|n| *n += 1);
        }
    }

    /// Applies `cordoned.log.dirs`: paths as they are configured, or `*` for all.
    pub(crate) fn cordon(&self, dirs: &[String]) {
        let mut changed = false;
        for (dir, cordoned) in self.dirs.iter().zip(&self.cordoned) {
            let now = dirs.iter().any(|path| path == "*" || Path::new(path) == dir.scan.path);
            changed |= cordoned.swap(now, Ordering::Relaxed) != now;
        }
        if changed {
            self.changes.send_modify(|n| *n += 1);
        }
    }

    /// Whether a directory gets no new partitions.
    pub(crate) fn is_cordoned(&self, directory: usize) -> bool {
        self.cordoned[directory].load(Ordering::Relaxed)
    }

    /// Ids of the directories that get no new partitions.
    pub fn cordoned_ids(&self) -> Vec<Uuid> {
        let cordoned = self.dirs.iter().enumerate().filter(|(index, _)| self.is_cordoned(*index));
        cordoned.filter(|(_, dir)| dir.failed.is_none()).map(|(_, dir)| dir.id).collect()
    }

    /// Chooses the directory for a new partition. Avoids directories that are cordoned or low on space, if possible.
    pub(crate) fn choose(&self, partitions_in: &[usize]) -> usize {
        let load = |directory: usize| {
            (self.is_cordoned(directory), self.spaces[directory].is_short(), partitions_in.get(directory).copied())
        };
        self.state.lock().choose(load).unwrap_or(0)
    }

    /// Returns the offline directory that has, or may have, the log of a replica with this directory assignment.
    pub(crate) fn out_of_reach(&self, assigned: Option<Uuid>, is_start: bool) -> Option<usize> {
        self.state.lock().out_of_reach(assigned, is_start)
    }

    /// Records a disk error in a log directory.
    pub(crate) fn report(&self, directory: usize, failure: &StorageError) -> Outcome {
        let path = self.path(directory);
        let outcome = self.state.lock().on_error(path, failure);
        match outcome {
            Outcome::AsBefore | Outcome::ReplicaFailed => return outcome,
            Outcome::BecameFull => error!(
                target: "kafka.server.LogDirFailureChannel",
                "Log directory {} is full: {failure}. Its partitions reject writes until there is disk space again. \
                 Free disk space on that volume, lower retention, or delete topics or records.",
                path.display()
            ),
            Outcome::WentOffline => error!(
                target: "kafka.server.LogDirFailureChannel",
                "Stopping serving replicas in dir {} with uuid {} because the log directory has failed: {failure}. \
                 Other in-sync replicas take over where there are any. Repair the disk, its mount or its \
                 permissions, and restart the node. Replacing the disk loses the records that no other replica has.",
                path.display(),
                ottla_base::ids::uuid_to_text(self.dirs[directory].id)
            ),
        }
        self.spaces[directory].on_failure(outcome);
        self.changes.send_modify(|n| *n += 1);
        outcome
    }

    /// Records the failure of a metadata directory that is not a log directory. The node stops.
    pub fn report_metadata_dir(&self, failure: &StorageError) {
        if self.state.lock().on_metadata_dir_failure() {
            error!(
                target: "kafka.server.LogDirFailureChannel",
                "The metadata log directory has failed: {failure}. The node stops. Bring the volume back or repair it, \
                 and restart the node."
            );
            self.changes.send_modify(|n| *n += 1);
        }
    }

    pub fn any_full(&self) -> bool {
        self.spaces.iter().any(|space| space.is_full())
    }

    /// Checks whether full directories have free space again, and returns true if one has. This call blocks.
    pub(crate) fn probe(&self, storage: &dyn Storage) -> bool {
        let mut found = false;
        for (directory, space) in self.spaces.iter().enumerate() {
            if !space.is_full() {
                continue;
            }
            let path = self.path(directory);
            match has_space(storage, path) {
                Ok(()) => {
                    if self.state.lock().on_space_available(path) {
                        space.on_space_available();
                        info!(
                            target: "kafka.server.LogDirFailureChannel",
                            "Log directory {} has free disk space again",
                            path.display()
                        );
                        self.changes.send_modify(|n| *n += 1);
                        found = true;
                    }
                }
                Err(error) => tracing::debug!(path = %path.display(), %error, "no room yet"),
            }
        }
        found
    }

    pub fn subscribe(&self) -> watch::Receiver<u64> {
        self.changes.subscribe()
    }

    /// Returns why the node must stop, if it must.
    pub fn fatal(&self) -> Option<String> {
        self.state.lock().fatal(&self.metadata_dir)
    }
}
