//! The logs found at startup, and how one is opened when metadata assigns it to this broker.

use super::checkpoints::{Checkpoint, LogCheckpoints};
use super::{ByDirectory, LogManager, Strays};
use crate::log::{Log, LogConfig, LogError, OpenParams, StorageError};
use crate::log_dirs::checkpoints::{self, CleanShutdown, Offsets};
use crate::log_dirs::names::{DirKind, kept_topic_id};
use crate::log_dirs::{LogDirScan, LogToOpen};
use ottla_base::clock::Now;
use ottla_base::ids::Uuid;
use ottla_disk::{DirEntry, Storage};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The state of a closed log according to its directory's checkpoints; zero where they have no entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct KnownLog {
    pub directory: usize,
    pub recovery_point: i64,
    pub log_start_offset: i64,
    pub high_watermark: i64,
    /// Whether the log was closed cleanly and not opened since. Such a log must not go through recovery, which may
    /// truncate it.
    pub clean: bool,
    /// Whether the log still has to be created.
    pub is_new: bool,
    /// Whether the partition existed at startup, but its log was missing or had to be set aside. The controller must be
    /// notified.
    pub was_missing: bool,
    /// Whether a truncation was interrupted.
    pub is_half_truncated: bool,
}

impl KnownLog {
    /// Describes a log that the scan of `directory` has found.
    pub(super) fn found(directory: usize, scan: &LogDirScan, log: &LogToOpen) -> KnownLog {
        KnownLog {
            directory,
            recovery_point: log.recovery_point,
            log_start_offset: log.log_start_offset,
            high_watermark: log.high_watermark.unwrap_or(0),
            clean: scan.clean_shutdown != CleanShutdown::No,
            ..KnownLog::default()
        }
    }

    /// Captures the state of a log that goes offline.
    pub(crate) fn of(log: &Log, directory: usize, clean: bool) -> KnownLog {
        let [log_start_offset, recovery_point, high_watermark] = Checkpoint::ALL.map(|checkpoint| checkpoint.of(log));
        let known =
            KnownLog { directory, recovery_point, log_start_offset, high_watermark, clean, ..KnownLog::default() };
        KnownLog { is_half_truncated: log.may_reopen(), ..known }
    }

    /// Returns this log's value for a checkpoint.
    pub fn says(&self, checkpoint: Checkpoint) -> i64 {
        match checkpoint {
            Checkpoint::LogStart => self.log_start_offset,
            Checkpoint::RecoveryPoint => self.recovery_point,
            Checkpoint::HighWatermark => self.high_watermark,
        }
    }

    /// Whether this log allows its directory to be marked as cleanly shut down.
    pub(crate) fn is_clean(&self) -> bool {
        self.clean || self.is_new
    }

    /// Whether this log has lost all its segments in `dir`. See [`has_no_segment`].
    pub fn is_emptied(&self, storage: &dyn Storage, dir: &Path) -> bool {
        // An empty segment is no loss if all synced records lie below the log start offset.
        let has_synced_records = self.recovery_point > self.log_start_offset;
        has_no_segment(storage, dir, if has_synced_records { self.recovery_point } else { 0 })
    }

    /// Whether a new log has failed with `error` before its directory `dir` was created. Only then may it be created
    /// elsewhere, because the next startup might not be able to tell which of two copies is current.
    pub fn has_left_nothing(&self, storage: &dyn Storage, dir: &Path, error: &LogError) -> bool {
        let is_before_files =
            matches!(error.storage(), Some(StorageError::Io { path, .. }) if path.parent() != Some(dir));
        self.is_new && is_before_files && !storage.exists(dir)
    }

    /// Whether `log`, just opened, ends before the offset that its checkpoints record as synced. Unsynced records that
    /// a power cut has lost do not count, because controllers expect that of every broker that has crashed.
    pub fn is_truncated(&self, log: &Log) -> bool {
        let committed = if self.clean { self.high_watermark } else { 0 };
        let end = log.log_end_offset();
        let known_end = committed.max(self.recovery_point);
        if end < known_end {
            tracing::warn!(
                "{} has lost offsets {end} to {} at its end, although they had been synced. The replica fetches them \
                 again if another replica has them. Check the disk, and whether it was restored from a backup.",
                log.dir().display(),
                known_end - 1
            );
        }
        end < known_end
    }

    /// Opens or creates the topic's log in `dir`. `params` supplies the remaining settings.
    pub fn open(
        &self,
        storage: Arc<dyn Storage>,
        dir: &Path,
        topic_id: Uuid,
        config: LogConfig,
        params: OpenParams,
        now: Now,
    ) -> Result<Log, LogError> {
        let params = OpenParams {
            clean_shutdown: self.clean,
            recovery_point: self.recovery_point,
            log_start_offset: self.log_start_offset,
            high_watermark: self.high_watermark,
            ..params
        };
        let mut log = Log::open(storage, dir, config, params, now)?;
        if self.is_half_truncated {
            log.sync_half_truncation()?;
        }
        log.claim(topic_id)?;
        log.set_high_watermark(self.high_watermark);
        Ok(log)
    }
}

/// Whether a partition's directory has no segment left. Such a log is as lost as one without a directory.
/// An empty file below the recovery point counts as none.
pub(crate) fn has_no_segment(storage: &dyn Storage, dir: &Path, recovery_point: i64) -> bool {
    // A directory that cannot be read fails when its log is opened. Opening also swaps a cleaned segment in.
    let is_segment = |entry: &DirEntry| match entry.name.strip_suffix(".log").map(str::parse::<i64>) {
        Some(Ok(base_offset)) => entry.len > 0 || entry.link.is_some() || base_offset >= recovery_point,
        _ => entry.name.ends_with(".log.swap"),
    };
    storage.read_dir(dir).is_ok_and(|entries| !entries.iter().any(is_segment))
}

/// Opens a log with `open`. A log of an earlier topic with this name is set aside, and a new one created: `set_aside`
/// returns the new one's state.
pub fn open_or_replace(
    known: &mut KnownLog,
    mut open: impl FnMut(&KnownLog) -> Result<Log, LogError>,
    set_aside: impl FnOnce(&KnownLog) -> Result<KnownLog, StorageError>,
) -> Result<Log, LogError> {
    match open(known) {
        // The topic was deleted and recreated, and the process ended before the directory was renamed. Or power failed
        // before the topic id was synced; the two cases look the same.
        Err(LogError::InconsistentTopicId { .. }) => {
            *known = KnownLog { was_missing: true, ..set_aside(known)? };
            open(known)
        }
        opened => opened,
    }
}

/// A replica on its way to another log directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FoundFuture {
    /// The index of the target log directory.
    pub directory: usize,
    /// The future log's own directory.
    pub path: PathBuf,
    /// Whether the log was closed cleanly.
    pub clean: bool,
}

/// The logs found in the log directories at startup.
#[derive(Debug, Default)]
pub struct Found {
    /// The live logs that the metadata has not claimed yet.
    pub logs: BTreeMap<(String, i32), KnownLog>,
    /// The cleaner's checkpoints.
    pub cleaned: Offsets,
    /// The future logs. A partition may have several if an earlier move was abandoned.
    pub futures: BTreeMap<(String, i32), Vec<FoundFuture>>,
    pub strays: Strays,
    /// Directories of deleted logs, still to be removed.
    pub deleted: Vec<PathBuf>,
    /// The kept logs of deleted topics: topic id, partition, index of the log directory, and path.
    pub kept: Vec<(Uuid, i32, usize, PathBuf)>,
    /// Directories whose checkpoints may still name deleted logs. These entries must be removed before logs of the same
    /// names are created.
    pub unforgotten: ByDirectory<StorageError>,
}

impl Found {
    fn add(&mut self, directory: usize, scan: &LogDirScan) {
        let clean = scan.clean_shutdown != CleanShutdown::No;
        for log in &scan.logs {
            let name = (log.name.topic.clone(), log.name.partition);
            match log.name.kind {
                DirKind::Live => {
                    self.cleaned.extend(log.cleaned_offset.map(|offset| (name.clone(), offset)));
                    if self.logs.insert(name.clone(), KnownLog::found(directory, scan, log)).is_some() {
                        // Which of the copies is current is not known yet, so neither counts as compacted.
                        self.cleaned.remove(&name);
                    }
                }
                DirKind::Delete => match kept_topic_id(&log.path) {
                    Some(topic_id) => self.kept.push((topic_id, log.name.partition, directory, log.path.clone())),
                    None => self.deleted.push(log.path.clone()),
                },
                DirKind::Future => {
                    let future = FoundFuture { directory, path: log.path.clone(), clean };
                    self.futures.entry(name).or_default().push(future);
                }
                DirKind::Stray => self.strays.add(log.name.partition, directory, log.path.clone()),
            }
        }
    }

    /// Whether a log of this name was found in this directory.
    pub fn has(&self, directory: usize, name: &(String, i32)) -> bool {
        self.logs.get(name).is_some_and(|log| log.directory == directory)
    }
}

/// Returns the broker epoch in the clean shutdown markers; −1 unless every directory has the same one.
pub fn previous_broker_epoch<'a>(scans: impl IntoIterator<Item = &'a LogDirScan>) -> i64 {
    let mut epochs = scans.into_iter().map(|scan| match scan.clean_shutdown {
        CleanShutdown::Yes { broker_epoch } => broker_epoch.unwrap_or(-1),
        CleanShutdown::No => -1,
    });
    let first = epochs.next().unwrap_or(-1);
    if epochs.all(|epoch| epoch == first) { first } else { -1 }
}

impl LogManager {
    /// Takes over directories that are scanned and locked; an offline one has no scan. Clean shutdown markers stay
    /// until a log is opened ([`LogCheckpoints::enter`]), so a node that never reaches its controller changes none. An
    /// error fails the startup.
    pub fn start<'a>(
        storage: &dyn Storage,
        dirs: impl IntoIterator<Item = (&'a Path, Option<&'a LogDirScan>)>,
    ) -> Result<(LogManager, Found), StorageError> {
        let mut known = Vec::new();
        let mut found = Found::default();
        let dirs: Vec<_> = dirs.into_iter().collect();
        for (dir, _) in dirs.iter().filter(|(_, scan)| scan.is_some()) {
            // Sync the truncations of an earlier process, so that truncated records cannot reappear after new appends.
            checkpoints::settle_truncation(storage, dir).map_err(|error| StorageError::new(*dir, error))?;
        }
        for (directory, (dir, scan)) in dirs.into_iter().enumerate() {
            let mut checkpoints = LogCheckpoints::new(dir);
            checkpoints.is_untouched = scan.is_some();
            if let Some(scan) = scan {
                checkpoints.has_logs = !scan.logs.is_empty();
                found.add(directory, scan);
                // Drop the entries of logs that no longer exist. The previous process may have ended just after it
                // renamed a log.
                if let Err(error) = checkpoints.retain(storage, |name| found.has(directory, name)) {
                    found.unforgotten.insert(directory, error);
                }
            }
            known.push(checkpoints);
        }
        Ok((LogManager::new(known.into_iter().map(Box::new).enumerate().collect()), found))
    }
}
