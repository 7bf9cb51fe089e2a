//! Flushing: which files have to be synced, and how a finished sync moves the recovery point.
//!
//! The log's owner never waits for the disk here. It hands out a [`FlushRequest`], another thread runs it, and the
//! request's [`FlushToken`] comes back through [`Log::on_flushed`].

use super::error::StorageError;
use super::files::LogFiles;
use super::segment::Segment;
use super::unsynced::{Selection, Unsynced};
use super::{Log, LogEffect};
use ottla_base::clock::Now;
use ottla_disk::{File, OpenMode};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

/// How much of a log survives a power failure, and what remains to be written or synced.
#[derive(Debug)]
pub(super) struct Durability {
    /// All records below this offset are synced.
    pub flushed_end_offset: i64,
    /// Batches above this offset are checked after a crash. It lags behind `flushed_end_offset` while the disk is too
    /// full for the leader epoch checkpoint.
    pub recovery_point: i64,
    last_flush_mono_ms: u64,
    pub unsynced: Unsynced,
    /// Whether the leader epoch checkpoint is out of date. The recovery point does not advance until it is written.
    pub epochs_unwritten: bool,
    /// Whether the leader epoch checkpoint begins below the log start offset. Ottla and Kafka both drop that part when
    /// they open the log. But epochs without segments look like a loss, so it is written before segments are deleted.
    pub epochs_start_unwritten: bool,
    /// Whether the log file was truncated, and the disk may still hold the old tail.
    pub truncation_unsynced: bool,
    /// Set while unflushed segments have left the log, and the directory has not been synced since. A power cut could
    /// bring them back, so [`Log::recovery_point`] stays at this earlier value.
    pub unsynced_deletion: Option<i64>,
    /// The generation with which the log was opened, or with which it replaced another log.
    pub first_generation: u64,
}

impl Durability {
    pub(super) fn new(recovery_point: i64, first_generation: u64, now: Now) -> Durability {
        Durability {
            flushed_end_offset: recovery_point,
            recovery_point,
            last_flush_mono_ms: now.mono_ms,
            unsynced: Unsynced::default(),
            epochs_unwritten: false,
            epochs_start_unwritten: false,
            truncation_unsynced: false,
            unsynced_deletion: None,
            first_generation,
        }
    }

    /// Lowers the recovery point for a truncation to `offset`.
    pub(crate) fn on_truncated(&mut self, offset: i64) {
        self.recovery_point = self.recovery_point.min(offset);
        self.flushed_end_offset = self.flushed_end_offset.min(offset);
        self.unsynced.on_truncated();
    }
}

/// Which files a flush syncs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FlushScope {
    Everything,
    /// Used while producers wait for the flush, and for idle logs. It leaves out the offset and time indexes of the
    /// active segment. The startup after a crash rebuilds those, and a roll or a clean shutdown syncs them.
    Records,
}

/// The extent of a flush. It is handed back to the log when the flush has succeeded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FlushToken {
    up_to: i64,
    recovery_point: i64,
    generation: u64,
    dir_changes: u64,
}

/// Files and directories to sync. If a sync fails, the log directory must go offline: the kernel has dropped the pages,
/// so a second try would prove nothing.
#[derive(Debug)]
pub struct FlushRequest {
    log_files: Arc<LogFiles>,
    /// These files are opened one at a time, because any number of them may wait for a slow disk.
    backlog: Selection,
    active: Arc<Segment>,
    /// The files of the active segment.
    files: Vec<Arc<dyn File>>,
    dirs: Vec<PathBuf>,
    token: FlushToken,
}

impl FlushRequest {
    /// Syncs the files and directories. Blocks for as long as the disk takes.
    pub fn run(&self) -> io::Result<()> {
        // A file or the directory may be renamed or removed while the request waits. It needs no sync then.
        let ignore_not_found = |result: io::Result<()>| match result {
            Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(()),
            other => other,
        };
        for segment in self.backlog.closed_segments() {
            segment.sync_and_close()?;
        }
        // A segment whose records were all flushed before its roll is not among those above.
        for segment in self.backlog.rolled_segments().iter().filter(|segment| segment.hold().is_some()) {
            segment.sync_and_close()?;
        }
        for file in &self.files {
            self.active.sync_file(&**file)?;
        }
        for name in self.backlog.file_names() {
            ignore_not_found(self.log_files.open(&name, OpenMode::Read).and_then(|file| self.log_files.sync(&*file)))?;
        }
        for dir in &self.dirs {
            ignore_not_found(self.log_files.sync_failure.run(|| self.log_files.storage.sync_dir(dir)))?;
        }
        self.log_files.sync_failure.check()
    }

    /// Returns the token for [`Log::on_flushed`], to be used after [`Self::run`] has succeeded.
    pub fn token(&self) -> FlushToken {
        self.token
    }
}

impl Log {
    /// Returns the syncs after which everything below `up_to` survives a power cut; `None` if none is needed. The
    /// recovery point does not advance while the disk is too full for the leader epoch checkpoint.
    pub fn flush_request(&mut self, up_to: i64) -> Result<Option<FlushRequest>, StorageError> {
        self.flush_request_for(up_to, FlushScope::Everything)
    }

    pub(super) fn flush_request_for(
        &mut self,
        up_to: i64,
        what: FlushScope,
    ) -> Result<Option<FlushRequest>, StorageError> {
        let up_to = up_to.min(self.log_end_offset.max(self.active_segment_base_offset()));
        if self.durability.epochs_unwritten && up_to > self.durability.recovery_point {
            self.write_epochs_unless_disk_full()?;
        }
        let recovery_point = if self.durability.epochs_unwritten { self.durability.recovery_point } else { up_to };
        let dir_synced = !self.durability.unsynced.has_changes();
        if up_to <= self.durability.flushed_end_offset && recovery_point <= self.durability.recovery_point && dir_synced
        {
            return Ok(None);
        }
        let files = self.files_to_sync(up_to, what)?;
        let closed_end = up_to.min(self.active_segment_base_offset());
        let closed = self.recovery_point_index()..self.segments.partition_point(|s| s.base_offset < closed_end);
        let backlog = self.durability.unsynced.select(self.segments.get(closed).unwrap_or_default());
        let mut dirs = Vec::new();
        if !dir_synced {
            let dir = self.files.dir();
            dirs.extend(dir.parent().map(PathBuf::from));
            dirs.insert(0, dir);
        }
        let token = FlushToken {
            up_to: up_to.min(self.log_end_offset),
            recovery_point: recovery_point.min(self.log_end_offset),
            generation: self.generation,
            dir_changes: self.durability.unsynced.last_change(),
        };
        let active = self.active_segment()?;
        Ok(Some(FlushRequest { log_files: Arc::clone(&self.files), backlog, active, files, dirs, token }))
    }

    /// Returns the index of the segment that holds the recovery point.
    pub(super) fn recovery_point_index(&self) -> usize {
        self.segments.partition_point(|s| s.base_offset <= self.durability.recovery_point).saturating_sub(1)
    }

    /// Opens the files of the active segment, if it begins below `up_to`.
    pub(super) fn files_to_sync(&self, up_to: i64, what: FlushScope) -> Result<Vec<Arc<dyn File>>, StorageError> {
        let Some(segment) = self.segments.last().filter(|s| s.base_offset < up_to) else { return Ok(Vec::new()) };
        let log_file = self.active.file.clone().map_or_else(|| segment.log_file(), Ok);
        let mut files = vec![log_file.map_err(|e| segment.error(e))?];
        let of_indexes = segment.with_indexes(|ix, files| {
            if what == FlushScope::Records {
                return Ok([None, None, ix.txn.file_to_sync(files)?]);
            }
            Ok([ix.offset.file_to_sync(files)?, ix.time.file_to_sync(files)?, ix.txn.file_to_sync(files)?])
        })?;
        files.extend(of_indexes.into_iter().flatten());
        Ok(files)
    }

    /// Whether `token` belongs to this log, and not to one that it has replaced. A truncation does not change that:
    /// the files that survive it may have lost pages in a failed sync, which the kernel reports only once.
    pub fn is_current(&self, token: FlushToken) -> bool {
        (self.durability.first_generation..=self.generation).contains(&token.generation)
    }

    /// Advances the recovery point after a flush has succeeded. Ignores a flush that began before a truncation.
    pub fn on_flushed(&mut self, token: FlushToken, now: Now) {
        if token.generation != self.generation {
            return;
        }
        if token.up_to > self.durability.flushed_end_offset {
            self.durability.flushed_end_offset = token.up_to.min(self.log_end_offset);
            self.durability.last_flush_mono_ms = now.mono_ms;
        }
        self.durability.recovery_point =
            self.durability.recovery_point.max(token.recovery_point.min(self.log_end_offset));
        let first_unsynced = self.segments.get(self.recovery_point_index()).map_or(0, |s| s.base_offset);
        self.durability.unsynced.on_synced(token.dir_changes, first_unsynced);
        self.check_after_change();
    }

    /// Takes the log offline if a sync has failed. It stays online if a file could only not be opened.
    pub(super) fn on_sync_error(&mut self, error: io::Error) -> StorageError {
        if self.files.sync_failure.check().is_err() {
            self.take_offline();
        }
        StorageError::of_sync(self.files.dir(), error)
    }

    /// Whether nothing was appended since the last retention pass, and files are open only because they are unsynced.
    pub fn needs_idle_flush(&self) -> bool {
        if self.is_offline() || self.log_end_offset != self.end_at_last_retention {
            return false;
        }
        let is_unflushed = self.active.file.is_some() && self.durability.flushed_end_offset < self.log_end_offset;
        is_unflushed || self.durability.unsynced.has_rolled_segments()
    }

    /// Asks for a flush if [`Self::needs_idle_flush`]. A later retention pass can then close the files.
    pub fn flush_if_idle(&mut self) -> Result<(), StorageError> {
        if self.needs_idle_flush() {
            let request = self.flush_request_for(self.log_end_offset, FlushScope::Records)?;
            self.effects.extend(request.map(LogEffect::Flush));
        }
        Ok(())
    }

    /// Makes the next flush sync the directory, and the file `name` if one is given.
    pub(super) fn note_change(&mut self, name: Option<String>) {
        self.durability.unsynced.note_change(name);
    }

    /// Returns when the next flush is due, or `None` if everything is flushed or `flush.ms` is not set.
    pub fn flush_deadline_mono_ms(&self) -> Option<u64> {
        if self.durability.flushed_end_offset >= self.log_end_offset || self.config.flush_ms == i64::MAX {
            return None;
        }
        Some(self.durability.last_flush_mono_ms.saturating_add(u64::try_from(self.config.flush_ms).unwrap_or(0)))
    }

    /// Asks for a flush if `flush.ms` is due. No producer waits for it, so after an error the next try is `flush.ms`
    /// later.
    pub fn maybe_flush(&mut self, now: Now) -> Result<(), StorageError> {
        if self.flush_deadline_mono_ms().is_none_or(|deadline| deadline > now.mono_ms) {
            return Ok(());
        }
        self.durability.last_flush_mono_ms = now.mono_ms;
        let request = self.flush_request(self.log_end_offset)?;
        self.effects.extend(request.map(LogEffect::Flush));
        Ok(())
    }
}
