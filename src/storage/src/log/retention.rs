//! Retention: raising the log start offset, and deleting the segments that are below it, or beyond the time or size
//! limit.
//!
//! For a tiered log, this module deletes only local segments. `remote_log` decides when its log start offset moves.

use super::deletion::{DeleteReason, Permit};
use super::error::{LogError, ReadError, StorageError, log_error_of_read};
use super::files::DELETED_SUFFIX;
use super::recovery::deleted_markers::end_transactions_below;
use super::segment::{Indexes, Segment};
use super::{Log, LogConfig, LogEffect, LogSnapshot};
use crate::remote_log::{RemoteSegments, TieredLog};
use ottla_base::clock::Now;
use std::ops::Range;
use std::sync::Arc;

impl Log {
    /// Returns the log start offset that retention would leave with `config`, once all records are committed. `remote`
    /// has the segments in remote storage.
    pub(crate) fn retained_start(
        &self,
        remote: &RemoteSegments,
        config: &LogConfig,
        wall_ms: i64,
    ) -> Result<i64, StorageError> {
        let mut log = self.new_snapshot();
        log.high_watermark = self.log_end_offset;
        let start = TieredLog { log: &log, remote }.retained_start(config, wall_ms);
        // That covers only closed segments. The active one is rolled when it expires.
        let Some(active) = self.segments.last().filter(|it| config.delete && it.base_offset <= start) else {
            return Ok(start);
        };
        let is_old = config.retention_ms >= 0 && active.is_older_than(config.retention_ms, wall_ms)?;
        Ok(if is_old || config.retention_bytes == 0 { self.log_end_offset } else { start })
    }

    /// Raises the log start offset, for DeleteRecords or to follow a leader's. Returns false if it is at or above
    /// `offset` already.
    pub fn increment_log_start_offset(&mut self, offset: i64) -> Result<bool, LogError> {
        self.check_online()?;
        if offset > self.high_watermark {
            return Err(LogError::AboveHighWatermark {
                dir: self.label.clone(),
                offset,
                high_watermark: self.high_watermark,
            });
        }
        let permit = self.permit(0..offset, DeleteReason::NewStartOffset)?;
        self.raise_start(offset, &permit)
    }

    fn raise_start(&mut self, offset: i64, _: &Permit) -> Result<bool, LogError> {
        if offset <= self.log_start_offset {
            return Ok(false);
        }
        // Unlike in Kafka, the recovery point is not raised. A crash may bring an older log start offset back, and the
        // records in between may be unflushed.
        self.log_start_offset = offset;
        let lost = self.lost().clone();
        self.end_deleted_transactions(|_, deleted| Ok(lost.overlaps(deleted)))?;
        self.forget_lost(0..offset);
        tracing::info!("[UnifiedLog partition={}] Incremented log start offset to {offset}", self.label);
        self.producers.on_log_start_incremented(offset);
        self.snapshot = None;
        self.durability.epochs_start_unwritten |= Arc::make_mut(&mut self.epochs).truncate_from_start(offset);
        if self.config.tiering.is_some() {
            // The epochs decide which remote segments belong to the log.
            self.write_epochs_start()?;
        }
        self.check_after_change();
        Ok(true)
    }

    /// Ends the transactions whose marker may have been lost below the log start offset. See
    /// [`end_transactions_below`].
    pub(super) fn end_deleted_transactions(
        &mut self,
        has_hole: impl Fn(&[Arc<Segment>], Range<i64>) -> Result<bool, ReadError>,
    ) -> Result<(), LogError> {
        let ended = end_transactions_below(&mut self.producers, self.log_start_offset, |deleted| {
            has_hole(&self.segments, deleted)
        });
        if !ended.map_err(log_error_of_read)? {
            return Ok(());
        }
        self.snapshot = None;
        // These snapshots would reopen the transactions at the next startup. A tiered log must keep its first snapshot.
        let first = self.segments.first().filter(|_| self.config.tiering.is_some()).map_or(0, |it| it.base_offset + 1);
        let removed = self.producers.remove_snapshots(&self.files, first..);
        self.note_change(None);
        Ok(removed.map_err(|error| self.files.error("producer snapshot", error))?)
    }

    /// Deletes the segments below the log start offset and, with `cleanup.policy=delete`, those beyond
    /// `retention.bytes` or `retention.ms`. In a tiered log, it deletes those that are uploaded and beyond
    /// `local.retention.*`. Segments that reach above the high watermark stay. Returns how many were deleted. The files
    /// of closed segments are closed, and a log without an append since the last call releases all its files and
    /// memory. Files with unsynced records stay open.
    pub fn delete_old_segments(&mut self, now: Now) -> Result<usize, LogError> {
        self.delete_up_to(i64::MAX, now)
    }

    /// Deletes old segments on a follower, whose log start offset only its leader moves: a wrong clock here must not
    /// delete what the leader keeps. Local segments that are in remote storage are deleted as on a leader.
    pub fn delete_old_segments_as_follower(&mut self, now: Now) -> Result<usize, LogError> {
        self.delete_up_to(self.log_start_offset, now)
    }

    fn delete_up_to(&mut self, start_max: i64, now: Now) -> Result<usize, LogError> {
        let deleted = self.delete_by_retention(start_max, now);
        if self.log_end_offset == self.end_at_last_retention {
            self.release_synced();
        } else {
            self.segments.iter().for_each(|segment| segment.close_cached_files());
        }
        self.end_at_last_retention = self.log_end_offset;
        self.retry_manifest();
        self.check_after_change();
        deleted
    }

    /// Deletes all segments of a log whose start offset equals its end offset. Kafka keeps the active one, which may be
    /// what fills a disk.
    pub fn delete_if_all_below_start(&mut self, now: Now) -> Result<usize, LogError> {
        self.check_online()?;
        if self.log_start_offset < self.log_end_offset || self.compaction.is_running() {
            return Ok(0);
        }
        let deleted = self.delete_while(DeleteReason::BelowStartOffset, now, |_, _| Ok(true));
        self.check_after_change();
        deleted
    }

    /// Raises the log start offset to the high watermark, if retention keeps the first segment only because it reaches
    /// above that. Returns whether the start has moved.
    pub fn expire_up_to_high_watermark(&mut self, now: Now) -> Result<bool, LogError> {
        let upper_bound = self.segments.get(1).map_or(self.log_end_offset, |next| next.base_offset);
        let is_held = self.config.delete && self.config.tiering.is_none() && self.high_watermark < upper_bound;
        let Some(first) = self.segments.first().filter(|_| is_held && !self.compaction.is_running()) else {
            return Ok(false);
        };
        let rest_bytes: u64 = self.segments.iter().skip(1).map(|segment| segment.size()).sum();
        let bytes_max = self.config.retention_bytes;
        let ms_max = self.config.retention_ms;
        let reason = if u64::try_from(bytes_max).is_ok_and(|bytes_max| rest_bytes >= bytes_max) {
            DeleteReason::RetentionSize
        } else if ms_max >= 0 && first.is_older_than(ms_max, now.wall_ms)? {
            DeleteReason::RetentionTime { wall_ms: now.wall_ms }
        } else {
            return Ok(false);
        };
        self.check_online()?;
        let permit = self.permit(0..self.high_watermark, reason)?;
        self.raise_start(self.high_watermark, &permit)
    }

    fn delete_by_retention(&mut self, start_max: i64, now: Now) -> Result<usize, LogError> {
        self.check_online()?;
        if self.compaction.is_running() {
            // As in Kafka: segments that are being cleaned are not deleted meanwhile.
            return Ok(0);
        }
        if !self.undeleted.is_empty() || self.durability.unsynced_deletion.is_some() {
            self.finish_deletions(now)?;
        }
        let start = self.log_start_offset;
        let is_below_start = |_: &Segment, next: Option<i64>| Ok(next.is_some_and(|base| base <= start));
        let mut deleted = self.delete_while(DeleteReason::BelowStartOffset, now, is_below_start)?;
        if let Some(last) = self.lost().ranges().last().cloned().filter(|_| self.config.copying().is_some()) {
            // Once the local segments are deleted, the lost offsets are read from remote storage.
            deleted +=
                self.delete_while(DeleteReason::InRemoteStorage, now, |segment, _| Ok(segment.base_offset < last.end))?;
        }
        let (retention_bytes, retention_ms) = match self.config.copying() {
            Some(tiering) => (tiering.local_retention_bytes, tiering.local_retention_ms),
            None if self.config.delete && start_max < self.log_end_offset => return Ok(deleted),
            None if self.config.delete => (self.config.retention_bytes, self.config.retention_ms),
            None => return Ok(deleted),
        };
        let limit = u64::try_from(retention_bytes).ok();
        if let Some(mut excess) = limit.and_then(|limit| self.size().checked_sub(limit)) {
            deleted += self.delete_while(DeleteReason::RetentionSize, now, |segment, _| {
                let fits = segment.size() <= excess;
                if fits {
                    excess -= segment.size();
                }
                Ok(fits)
            })?;
        }
        if retention_ms >= 0 {
            let reason = DeleteReason::RetentionTime { wall_ms: now.wall_ms };
            deleted += self.delete_while(reason, now, |segment, _| segment.is_older_than(retention_ms, now.wall_ms))?;
        }
        Ok(deleted)
    }

    /// Deletes the oldest segments while `condition` holds. It gets a segment and the base offset of the next one.
    fn delete_while(
        &mut self,
        reason: DeleteReason<'_>,
        now: Now,
        mut condition: impl FnMut(&Segment, Option<i64>) -> Result<bool, StorageError>,
    ) -> Result<usize, LogError> {
        let mut count = 0;
        let mut awaits_roll = false;
        let is_copied = self.config.copying().is_some();
        for (index, segment) in self.segments.iter().enumerate() {
            let next = self.segments.get(index + 1).map(|s| s.base_offset);
            let upper_bound = next.unwrap_or(self.log_end_offset);
            if self.high_watermark < upper_bound
                || (next.is_none() && segment.size() == 0)
                || !condition(segment, next)?
            {
                break;
            }
            if is_copied && upper_bound > self.copied_end.max(self.log_start_offset) {
                awaits_roll = next.is_none();
                break;
            }
            count += 1;
        }
        // Lost records after a segment may be newer than it. They must expire with the next segment, or followers would
        // delete their intact copies too early.
        while let Some(next) = self.segments.get(count).filter(|_| count > 0 && !is_copied)
            && self.end_without_loss(next.base_offset) < next.base_offset
            && !(next.size() == 0 && condition(next, None)?)
        {
            count -= 1;
        }
        if awaits_roll {
            // Roll the active segment, because only closed segments are uploaded.
            match self.roll(None, now) {
                Err(error) if error.is_disk_full() => {}
                rolled => rolled?,
            }
        }
        if count == 0 {
            return Ok(0);
        }
        let first_kept = self.segments.get(count).map_or(i64::MAX, |kept| kept.base_offset);
        self.last_batches().restore_below(first_kept)?;
        if count == self.segments.len() {
            match self.roll(None, now) {
                // Deleting the older segments frees disk space for a later roll.
                Err(error) if error.is_disk_full() && count > 1 => count -= 1,
                // The only segment may be what fills the disk, and its indexes are about to be deleted anyway.
                Err(error) if error.is_disk_full() => self.roll_with(Indexes::seal_unless_disk_full, None, now)?,
                rolled => rolled?,
            }
        }
        let Some(new_start) = self.segments.get(count).map(|s| s.base_offset) else { return Ok(0) };
        let permit = self.permit(0..new_start, if is_copied { DeleteReason::InRemoteStorage } else { reason })?;
        // After a crash, any of these segments may be the first local one, so each needs its open transactions on disk.
        for index in (1..=count).filter(|_| is_copied) {
            self.keep_open_transactions(self.segments[index].base_offset)?;
        }
        // The log start offset moves first, so that no reader looks for records that are about to be deleted.
        if !is_copied {
            self.raise_start(new_start, &permit)?;
        }
        self.write_epochs_start()?;
        self.forget_lost(0..new_start);
        // The log start offset does not exclude these unflushed segments. If a power cut brought them back, they would
        // be treated as intact.
        if is_copied && self.durability.flushed_end_offset < new_start {
            self.durability.unsynced_deletion = Some(self.recovery_point());
        }
        self.durability.recovery_point = self.durability.recovery_point.max(new_start);
        self.durability.flushed_end_offset = self.durability.flushed_end_offset.max(new_start);
        let segments = Arc::make_mut(&mut self.segments);
        let rest = segments.split_off(count);
        let removed = std::mem::replace(segments, rest);
        self.snapshot = None;
        self.delete_segments(&removed, &permit, now)?;
        let bases: Vec<i64> = removed.iter().map(|s| s.base_offset).collect();
        tracing::info!("[LocalLog partition={}] Deleting segments {bases:?}", self.label);
        Ok(count)
    }

    /// Renames the files of `removed` to `*.deleted`, and asks for their removal after `file.delete.delay.ms`. The
    /// caller has taken the segments out of the log.
    pub(super) fn delete_segments(
        &mut self,
        removed: &[Arc<Segment>],
        _: &Permit,
        now: Now,
    ) -> Result<(), StorageError> {
        self.undeleted.extend_from_slice(removed);
        self.finish_deletions(now)
    }

    /// Renames the segments that have left the log. It stops at the first failure, and the next call continues there: a
    /// skipped segment would return at the next startup, with a gap after it.
    pub(super) fn finish_deletions(&mut self, now: Now) -> Result<(), StorageError> {
        self.write_manifest()?;
        // Unlike retention, a truncation frees offsets for reuse, so its segments must not stay listed.
        let first_base = self.segments.first().map_or(i64::MIN, |first| first.base_offset);
        let is_retention = self.undeleted.iter().all(|segment| segment.base_offset < first_base);
        let mut paths = Vec::new();
        let mut renamed = 0;
        let result = self.undeleted.iter().try_for_each(|segment| -> Result<(), StorageError> {
            paths.extend(segment.rename_files(DELETED_SUFFIX)?);
            renamed += 1;
            let marked = self.producers.mark_snapshot_deleted(&self.files, segment.base_offset);
            paths.extend(marked.map_err(|e| self.files.error("producer snapshot", e))?);
            Ok(())
        });
        self.undeleted = self.undeleted.split_off(renamed);
        if !paths.is_empty() {
            self.note_change(None);
            let due_mono_ms = now.mono_ms.saturating_add(self.config.file_delete_delay_ms);
            self.effects.push(LogEffect::DeleteFiles { paths, due_mono_ms });
        }
        result?;
        if is_retention {
            self.unlist_deleted_segments()
        } else {
            self.update_manifest()
        }
        if self.durability.unsynced_deletion.is_some() {
            self.files.sync_dir().map_err(|error| self.on_sync_error(error))?;
            self.durability.unsynced_deletion = None;
        }
        Ok(())
    }
}

impl LogSnapshot {
    /// Reads the batches that confirm the age of expired segments, so that the log's owner need not wait for the disk
    /// when it deletes them. Errors are ignored, because the owner gets them again.
    pub fn confirm_expired(&self, retention_ms: i64, wall_ms: i64) {
        let is_expired = |segment: &Arc<Segment>| segment.is_older_than(retention_ms, wall_ms).unwrap_or(false);
        let _ = retention_ms >= 0 && self.segments.iter().all(is_expired);
    }

    /// Returns the end of the leading closed segments that lie below `offset` and are older than `retention_ms`, if
    /// there are any. A segment whose age cannot be read counts as young.
    pub fn expired_end(&self, offset: i64, retention_ms: i64, wall_ms: i64) -> Option<i64> {
        let is_expired =
            |segment: &Segment| retention_ms >= 0 && segment.is_older_than(retention_ms, wall_ms).unwrap_or(false);
        let closed = self.segments.windows(2).map(|pair| (&pair[0], pair[1].base_offset));
        closed.map_while(|(segment, end)| (end <= offset && is_expired(segment)).then_some(end)).last()
    }
}
