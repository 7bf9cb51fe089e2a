//! Rolling: when the active segment is closed and a new one begins (`LocalLog.roll`).

use super::append::Stage;
use super::error::{ReadError, StorageError};
use super::files::{
    INDEX_SUFFIX, LOG_SUFFIX, LogFiles, TIME_INDEX_SUFFIX, TXN_INDEX_SUFFIX, file_name, remove_if_exists,
};
use super::segment::{Indexes, Segment};
use super::{Active, Log, LogEffect};
use ottla_base::clock::Now;
use std::io;
use std::sync::Arc;

impl Log {
    /// Whether `size` more bytes need a new segment, after the bytes in `stage` (`LogSegment.shouldRoll`). `None` if
    /// that depends on how many index entries `stage` adds: write it, then ask again.
    pub(super) fn should_roll(
        &mut self,
        size: u64,
        stage: &Stage,
        max_timestamp: i64,
        last_offset: i64,
        now: Now,
    ) -> Result<Option<bool>, StorageError> {
        let used = self.active.size + stage.bytes;
        if used == 0 {
            return Ok(Some(!self.active_segment()?.can_hold(last_offset)));
        }
        if used + size > u64::from(self.config.segment_bytes) {
            return Ok(Some(true));
        }
        let segment = self.active_segment()?;
        if !segment.can_hold(last_offset) {
            return Ok(Some(true));
        }
        if self.active.rolling_based_timestamp.is_none() && self.active.size > 0 {
            let first = segment.scan(0, self.active.size).and_then(|mut scan| scan.next());
            self.active.rolling_based_timestamp = Some(match first {
                Ok(batch) => batch.map_or(-1, |b| b.header.max_timestamp),
                Err(ReadError::Storage(error)) => return Err(error),
                Err(_) => -1,
            });
        }
        let waited = match self.active.rolling_based_timestamp.or(stage.first_timestamp()) {
            Some(first) if first >= 0 => max_timestamp.saturating_sub(first),
            _ => i64::try_from(now.mono_ms.saturating_sub(self.active.created_mono_ms)).unwrap_or(i64::MAX),
        };
        if waited > self.config.max_segment_ms().saturating_sub(self.active.roll_jitter_ms)
            && !self.postpones_timed_roll()
        {
            return Ok(Some(true));
        }
        let offset_max = self.config.max_offset_index_entries();
        let time_max = self.config.max_time_index_entries();
        let (offsets, times) =
            segment.with_indexes(|indexes, _| Ok((indexes.offset.entries(), indexes.time.entries())))?;
        let is_full = |more: u32| {
            offsets.saturating_add(more) >= offset_max || times.saturating_add(more) >= time_max.saturating_sub(1)
        };
        // Each staged batch adds at most one index entry.
        let more = u32::try_from(stage.len()).unwrap_or(u32::MAX);
        Ok(if is_full(0) || !is_full(more) { Some(is_full(0)) } else { None })
    }

    /// Whether other logs have so many unflushed segments that a roll would have to wait for the disk. Partitions that
    /// were created together reach `segment.ms` together.
    fn postpones_timed_roll(&self) -> bool {
        self.files.cache.try_hold().is_none() && !self.durability.unsynced.has_rolled_segments()
    }

    /// Rolls if `segment.ms` has passed by the node's clock. Appends compare record timestamps instead.
    pub fn roll_if_old(&mut self, now: Now) -> Result<(), StorageError> {
        let since_ms = self.active.first_written_ms.unwrap_or(self.active_segment()?.modified_ms());
        let is_old = self.active.size > 0 && now.wall_ms.saturating_sub(since_ms) > self.config.max_segment_ms();
        if is_old { self.roll(None, now) } else { Ok(()) }
    }

    /// Closes the active segment and begins a new one at the log end offset, or at `expected_next_offset` if that is
    /// higher. Asks for a flush of the closed segment.
    pub fn roll(&mut self, expected_next_offset: Option<i64>, now: Now) -> Result<(), StorageError> {
        self.roll_with(Indexes::seal, expected_next_offset, now)
    }

    pub(super) fn roll_with(
        &mut self,
        seal: fn(&mut Indexes, &LogFiles, i64) -> io::Result<()>,
        expected_next_offset: Option<i64>,
        now: Now,
    ) -> Result<(), StorageError> {
        self.check_online()?;
        let base = expected_next_offset.unwrap_or(0).max(self.log_end_offset);
        let old = self.active_segment()?;
        if old.base_offset >= base {
            return Ok(());
        }
        self.sync_truncation()?;
        for suffix in [LOG_SUFFIX, INDEX_SUFFIX, TIME_INDEX_SUFFIX, TXN_INDEX_SUFFIX] {
            let path = self.files.path(&file_name(base, suffix));
            if self.files.storage.exists(&path) {
                tracing::warn!(
                    "Newly rolled segment file {} already exists; deleting it first. It is not part of the log, so no \
                     action is needed.",
                    path.display()
                );
                remove_if_exists(self.files.storage.as_ref(), &path).map_err(|e| StorageError::new(&path, e))?;
            }
        }
        old.with_indexes(|indexes, files| seal(indexes, files, old.base_offset))?;
        let hold = self.files.cache.try_hold();
        if hold.is_none() {
            // The flushes are so far behind that no more files may stay open for them.
            self.active.file.iter().for_each(|file| old.restore_log_file(Arc::clone(file)));
            old.sync_and_close().map_err(|error| self.on_sync_error(error))?;
        }
        self.list_before_roll(&old, base)?;
        // After a failure, the manifest must not list the active segment as closed.
        let segment = Segment::create(self.files.clone(), base, now.wall_ms).inspect_err(|_| self.update_manifest())?;
        Arc::make_mut(&mut self.segments).push(Arc::new(segment));
        if let Some(hold) = hold {
            old.begin_hold(hold);
            self.active.file.iter().for_each(|file| old.restore_log_file(Arc::clone(file)));
            self.durability.unsynced.note_roll(&old);
        } else {
            old.unpin_files();
        }
        // Even if the old segment's records are flushed, its sealed indexes are not, nor is a truncation after a failed
        // write.
        for suffix in [LOG_SUFFIX, INDEX_SUFFIX, TIME_INDEX_SUFFIX] {
            self.note_change(Some(file_name(old.base_offset, suffix)));
        }
        self.start_active(now);
        self.list_rolled_segment();
        self.producers.set_map_end_offset(base);
        let snapshot = self.producers.take_snapshot(&self.files);
        match snapshot.map_err(|e| self.files.error("producer snapshot", e)) {
            Ok(Some(name)) => self.note_change(Some(name)),
            Ok(None) => {}
            // A snapshot is derived from the log: without it, the next startup only has more to replay.
            Err(error) => tracing::warn!(
                "Cannot write the producer snapshot of {}: {error}. No records are affected, but the next startup may \
                 take longer. Check the disk and the limit of open files.",
                self.label
            ),
        }
        tracing::info!("[LocalLog partition={}] Rolled new log segment at offset {base}", self.label);
        match self.flush_request(base) {
            Ok(request) => self.effects.extend(request.map(LogEffect::Flush)),
            Err(error) => tracing::error!(
                "Cannot start the flush of the closed segment of {}: {error}. Until a later flush succeeds, a power \
                 failure may lose its records on this replica. Check the disk and the limit of open files.",
                self.label
            ),
        }
        self.check_after_change();
        Ok(())
    }

    /// Makes the last segment the active one.
    pub(super) fn start_active(&mut self, now: Now) {
        if let Some(segment) = self.segments.last() {
            segment.pin_files();
        }
        let jitter = self.config.segment_jitter_ms.min(self.config.segment_ms);
        self.active = Active {
            file: None,
            size: self.segments.last().map_or(0, |s| s.size()),
            bytes_since_last_index_entry: 0,
            rolling_based_timestamp: None,
            created_mono_ms: now.mono_ms,
            first_written_ms: None,
            roll_jitter_ms: u64::try_from(jitter).map_or(0, |j| i64::try_from(self.rng.below(j)).unwrap_or(0)),
        };
        self.snapshot = None;
    }
}
