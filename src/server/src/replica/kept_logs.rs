//! The logs of deleted topics that this node keeps. `kept`, `kept_removal` and `adoption` in `manager` act on them.
//!
//! Locks are taken in this order: a directory's `removing`, an entry's state, a retired replica. The map is locked only
//! for a look-up or a change.

use super::blocking::DiskMutex;
use super::replica::Replica;
use ottla_base::ids::Uuid;
use ottla_base::sync::Mutex;
use ottla_storage::log_manager::kept::KeptLog;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use tokio::sync::watch;

#[derive(Debug)]
pub(super) struct KeptLogs {
    /// By topic id, partition and log directory.
    entries: Mutex<BTreeMap<(Uuid, i32, usize), Arc<Entry>>>,
    /// For each log directory. It is held while kept logs are removed, so that a purge can wait for that.
    pub removing: Vec<DiskMutex<()>>,
    pub changed: watch::Sender<()>,
}

#[derive(Debug)]
pub(super) struct Entry {
    pub log: KeptLog,
    /// Held while the log's files are used.
    pub state: DiskMutex<State>,
}

#[derive(Debug, Default)]
pub(super) struct State {
    /// The replica whose log this was, until the log is sealed.
    pub unsealed: Option<Arc<Replica>>,
    /// Until then the log does not yield to a shortage of disk space, because a controller may be choosing it.
    pub held_until_mono_ms: u64,
    /// The end offset or the higher high watermark, and the last leader epoch, that the log's last report had.
    pub reported_end: Option<(i64, i32)>,
    /// Whether the log has been adopted or given up.
    pub is_gone: bool,
}

impl KeptLogs {
    pub(super) fn new(directories: usize, found: Vec<(Uuid, i32, usize, PathBuf)>) -> KeptLogs {
        let removing = (0..directories).map(|_| DiskMutex::new(())).collect();
        let logs = KeptLogs { entries: Mutex::default(), removing, changed: watch::Sender::new(()) };
        for (topic_id, index, directory, path) in found {
            logs.add(KeptLog { topic_id, index, directory, path }, None);
        }
        logs
    }

    pub(super) fn add(&self, log: KeptLog, unsealed: Option<Arc<Replica>>) {
        let key = (log.topic_id, log.index, log.directory);
        let state = DiskMutex::new(State { unsealed, ..State::default() });
        self.entries.lock().insert(key, Arc::new(Entry { log, state }));
    }

    /// Returns the entry of a log that may not exist yet.
    pub(super) fn add_unless_known(&self, log: KeptLog) -> Arc<Entry> {
        let key = (log.topic_id, log.index, log.directory);
        let new = || Arc::new(Entry { log, state: DiskMutex::new(State::default()) });
        Arc::clone(self.entries.lock().entry(key).or_insert_with(new))
    }

    /// Forgets a log. `state` is the entry's.
    pub(super) fn remove(&self, log: &KeptLog, state: &mut State) {
        state.is_gone = true;
        self.entries.lock().remove(&(log.topic_id, log.index, log.directory));
    }

    pub(super) fn is_empty(&self) -> bool {
        self.entries.lock().is_empty()
    }

    pub(super) fn in_directory(&self, directory: usize) -> Vec<Arc<Entry>> {
        self.entries.lock().values().filter(|entry| entry.log.directory == directory).cloned().collect()
    }

    pub(super) fn of_partition(&self, topic_id: Uuid, index: i32) -> Vec<Arc<Entry>> {
        let entries = self.entries.lock();
        entries.range((topic_id, index, 0)..=(topic_id, index, usize::MAX)).map(|(_, it)| Arc::clone(it)).collect()
    }
}
