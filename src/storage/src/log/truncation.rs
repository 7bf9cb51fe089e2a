//! Truncation: a follower removes the end of its log, or removes all of it and restarts at another offset, such as the
//! end of the remote segments.
//!
//! A truncation that fails halfway takes the log offline: only opening it again can determine what its files hold.
//!
//! Invariant: a kill leaves no gap between segments, and a restart at a later offset never shortens the log. The next
//! startup would mistake either for lost records.

use super::deletion::{DeleteReason, Permit};
use super::error::{Impact, LogError, ReadError, StorageError, check_offset, log_error_of_read};
use super::files::{
    INDEX_SUFFIX, LEADER_EPOCH_CHECKPOINT, LOG_SUFFIX, NameOwner, SNAPSHOT_SUFFIX, TIME_INDEX_SUFFIX, TXN_INDEX_SUFFIX,
    file_name, remove_if_exists, rename_if_exists,
};
use super::integrity::gaps::gap_at_end;
use super::integrity::salvage::{KeptAside, aside_bytes, copy_aside};
use super::reader::BatchPosition;
use super::recovery::deleted_markers::is_batch_missing;
use super::recovery::replay::restore_producer_state;
use super::segment::{Indexes, Segment};
use super::{EpochCache, Log};
use crate::checksum::with_checksum;
use ottla_base::clock::Now;
use ottla_base::ids::METADATA_TOPIC_ID;
use std::sync::Arc;

/// The disk space that a log's `aside-*` files may take, however small the log is.
const ASIDE_BYTES_MIN: u64 = 1 << 30;

impl Log {
    /// Truncates the log so that it ends at `offset`. If `offset` lies inside a batch, the entire batch is removed.
    /// Returns false if the log has nothing at or above `offset`. Precondition: in a replica, no committed record is
    /// among them.
    pub fn truncate_to(&mut self, offset: i64, now: Now) -> Result<bool, LogError> {
        self.truncate(offset, DeleteReason::Uncommitted, now)
    }

    fn truncate(&mut self, offset: i64, reason: DeleteReason<'_>, now: Now) -> Result<bool, LogError> {
        self.check_online()?;
        if offset < 0 {
            return Err(LogError::NegativeOffset { dir: self.label.clone(), offset });
        }
        if offset >= self.log_end_offset {
            // A leader that wrote nothing may still have an entry in the epoch cache.
            if Arc::make_mut(&mut self.epochs).truncate_from_end(self.log_end_offset) {
                self.snapshot = None;
                self.durability.epochs_unwritten = true;
            }
            return Ok(false);
        }
        let permit = self.permit(offset..self.log_end_offset, reason)?;
        self.begin_truncation()?;
        self.note_corruption();
        let offset = self.end_without_loss(offset);
        tracing::info!("[UnifiedLog partition={}] Truncating to offset {offset}", self.label);
        let result = match self.segments.first().is_none_or(|s| s.base_offset > offset) {
            true => self.restart_at(offset, None, None, &permit, now),
            false => self.truncate_within(offset, &permit, now),
        };
        self.finish_truncation(&result);
        result.map(|()| true)
    }

    /// As [`Log::truncate_to`], for committed records: the removed records are saved in `aside-*` files.
    pub fn truncate_keeping_aside(&mut self, offset: i64, now: Now) -> Result<bool, LogError> {
        self.check_online()?;
        self.begin_truncation()?;
        let kept = self.segments.partition_point(|s| s.base_offset <= offset);
        if let Some(segment) = kept.checked_sub(1).and_then(|index| self.segments.get(index)) {
            let size = segment.size();
            let position = match first_removed_batch(segment, offset) {
                Err(ReadError::Corrupt { position, .. }) => Some(position),
                found => found.map_err(log_error_of_read)?.map(|batch| batch.position),
            };
            if let Some(position) = position {
                let file = segment.log_file().map_err(|e| segment.error(e))?;
                copy_aside(&self.files, file.as_ref(), position, size, offset)?;
            }
        }
        // Rename the newest segment first, so that a crash leaves a shorter log and no gap.
        let mut later = self.segments[kept..].iter().rev().filter(|segment| segment.size() > 0);
        let renamed = later.try_for_each(|segment| {
            segment.move_aside()?;
            self.files.sync_dir().map_err(|e| self.files.error("", e))
        });
        let renamed = renamed.map_err(LogError::from);
        self.finish_truncation(&renamed);
        renamed.and_then(|()| self.truncate(offset, DeleteReason::KeptAside(KeptAside { from: offset }), now))
    }

    /// Whether more records may be kept aside: the existing `aside-*` files take less than 1 GiB, or less than the log.
    pub fn may_keep_aside(&self) -> bool {
        aside_bytes(&self.files) < self.size().max(ASIDE_BYTES_MIN)
    }

    /// Aborts a compaction. Fails if its `.swap` file remains, which would bring truncated records back.
    fn begin_truncation(&mut self) -> Result<(), StorageError> {
        self.abort_cleaning();
        self.check_online()
    }

    /// Takes the log offline if a truncation has failed halfway, or has broken an invariant.
    fn finish_truncation(&mut self, result: &Result<(), LogError>) {
        if let Err(error) = result {
            self.health.on_partial_change(error.passes());
        }
        self.shorten_deleted_prefix();
        self.check_after_change();
    }

    fn truncate_within(&mut self, offset: i64, permit: &Permit, now: Now) -> Result<(), LogError> {
        self.generation += 1;
        self.copied_end = 0;
        self.durability.on_truncated(offset);
        self.tail.clear();
        let keep = self.segments.partition_point(|s| s.base_offset <= offset);
        let mut removed = Arc::make_mut(&mut self.segments).split_off(keep);
        // Delete the newest segment first, so that a crash leaves a shorter log and no gap.
        removed.reverse();
        let segment = self.active_segment()?;
        let size = segment.size();
        // A batch that holds the offset is removed entirely, and the log ends before it. (In Kafka it would end at the
        // offset, with a gap before it that nothing could fill.)
        let (new_size, offset) = match first_removed_batch(&segment, offset) {
            Ok(None) => (size, offset),
            Ok(Some(batch)) if !batch.header.is_legacy() && batch.header.base_offset <= offset => {
                (batch.position, batch.header.base_offset)
            }
            // A message set of format 0 or 1 does not state its first offset, and neither does a corrupt batch. A gap
            // before a batch may mean that its offset is corrupt, so the log ends before the gap.
            Ok(Some(BatchPosition { position, .. })) | Err(ReadError::Corrupt { position, .. }) => {
                (position, segment.end_before(position).map_err(log_error_of_read)?.min(offset))
            }
            Err(error) => return Err(log_error_of_read(error)),
        };
        if self.producers.is_empty() && has_marker(&segment, new_size, &removed).map_err(log_error_of_read)? {
            // Removing the marker reopens a transaction whose producer has expired, so the replay must not be skipped.
            self.producers.invalidate();
        }
        self.durability.on_truncated(offset);
        segment.checked().truncate(new_size, self.generation);
        // No later batch will confirm this gap any more.
        let last_gap = gap_at_end(&segment, new_size, offset);
        last_gap.iter().for_each(|gap| self.integrity.accept_gap(gap.clone()));
        self.delete_segments(&removed, permit, now)?;
        segment.with_indexes(|indexes, files| indexes.truncate_to(files, segment.base_offset, offset))?;
        let file = segment.log_file().map_err(|e| segment.error(e))?;
        file.set_len(new_size).map_err(|e| segment.error(e))?;
        self.durability.truncation_unsynced = true;
        if !removed.is_empty() {
            self.files.sync_dir().map_err(|e| segment.error(e))?;
        }
        segment.set_size(new_size);
        self.start_active(now);
        self.note_truncated(offset);
        self.log_end_offset = offset;
        self.integrity.truncate_gaps(offset);
        // A newer gap may have taken precedence until now.
        last_gap.into_iter().for_each(|gap| self.integrity.accept_gap(gap));
        self.forget_lost(offset..i64::MAX);
        self.update_manifest();
        segment.recompute_max_timestamp()?;
        self.durability.epochs_unwritten |= Arc::make_mut(&mut self.epochs).truncate_from_end(offset);
        self.log_start_offset = self.log_start_offset.min(offset);
        restore_producer_state(&mut self.producers, &self.files, &self.segments, self.log_start_offset..offset, now)?;
        self.end_deleted_transactions(is_batch_missing)?;
        self.high_watermark = self.high_watermark.min(offset);
        // Transactions that end below the high watermark are decided, also those that were just replayed.
        self.producers.on_high_watermark(self.high_watermark);
        self.snapshot = None;
        // The truncated indexes have to be synced before the recovery point passes them.
        for suffix in [LOG_SUFFIX, INDEX_SUFFIX, TIME_INDEX_SUFFIX] {
            self.note_change(Some(file_name(segment.base_offset, suffix)));
        }
        Ok(self.note_findings()?)
    }

    /// Syncs the last truncation, if that is still due. This must precede the next append: otherwise a power cut could
    /// leave old batches in front of new ones, each of them valid. A caller that truncates many logs syncs them after
    /// the last one, so that the file system commits once.
    pub fn sync_truncation(&mut self) -> Result<(), StorageError> {
        if !self.durability.truncation_unsynced {
            return Ok(());
        }
        let segment = self.active_segment()?;
        let file = segment.log_file().map_err(|e| segment.error(e))?;
        if let Err(source) = segment.sync_file(&*file) {
            self.health.is_offline = true;
            return Err(segment.error(source));
        }
        self.durability.truncation_unsynced = false;
        Ok(())
    }

    /// Syncs a truncation that an earlier opening of this log left unfinished.
    pub(crate) fn sync_half_truncation(&mut self) -> Result<(), StorageError> {
        self.files.sync_dir().map_err(|e| self.files.error("", e))?;
        self.durability.truncation_unsynced = true;
        self.sync_truncation()
    }

    /// Deletes all records. The log then ends at `offset`, and starts at `log_start_offset` or else at `offset`.
    /// Precondition: in a replica, all committed records lie below one of the two.
    pub fn truncate_fully_and_start_at(
        &mut self,
        offset: i64,
        log_start_offset: Option<i64>,
        now: Now,
    ) -> Result<(), LogError> {
        self.truncate_fully(offset, log_start_offset, None, now)
    }

    /// As [`Self::truncate_fully_and_start_at`]. `below` supplies the leader epochs and the producer snapshot for the
    /// records below `offset`.
    pub(super) fn truncate_fully(
        &mut self,
        offset: i64,
        log_start_offset: Option<i64>,
        below: Option<(EpochCache, &[u8])>,
        now: Now,
    ) -> Result<(), LogError> {
        self.check_online()?;
        check_offset(&self.label, offset)?;
        let reason = DeleteReason::Restart { offset: offset.max(log_start_offset.unwrap_or(0)) };
        let permit = self.permit(0..self.log_end_offset, reason)?;
        self.begin_truncation()?;
        let result = self.restart_at(offset, log_start_offset, below, &permit, now);
        self.finish_truncation(&result);
        result
    }

    fn restart_at(
        &mut self,
        offset: i64,
        log_start_offset: Option<i64>,
        below: Option<(EpochCache, &[u8])>,
        permit: &Permit,
        now: Now,
    ) -> Result<(), LogError> {
        // The metadata log must not keep an end offset without its records: only a snapshot may stand in for them.
        let keeps_end = offset.max(log_start_offset.unwrap_or(0)) >= self.log_end_offset
            && self.topic_id != Some(METADATA_TOPIC_ID)
            && self.end_with_empty_segment(now)?;
        self.generation += 1;
        self.copied_end = 0;
        self.tail.clear();
        let mut removed = Arc::unwrap_or_clone(std::mem::take(&mut self.segments));
        self.forget_lost(0..i64::MAX);
        // The empty segment holds the log end offset while the others are deleted, as in retention.
        let empty = removed.pop_if(|_| keeps_end);
        if self.config.tiering.is_some() && !keeps_end {
            // Delete the newest segment first. Otherwise a crash could leave a log whose beginning seems to be in
            // remote storage.
            removed.reverse();
        }
        self.delete_segments(&removed, permit, now)?;
        if let Some((epochs, producers)) = &below {
            // Write these files before the segment. Startup discards what they say about offsets beyond the log's end.
            if !keeps_end {
                let cleared = self.producers.truncate_fully_and_start_at(&self.files, offset);
                cleared.map_err(|e| self.files.error("producer snapshot", e))?;
            }
            self.files.sync_dir().map_err(|e| self.files.error("", e))?;
            let epochs = with_checksum(&epochs.encode());
            let snapshot = file_name(offset, SNAPSHOT_SUFFIX);
            for (name, content) in [(LEADER_EPOCH_CHECKPOINT, epochs.as_bytes()), (&snapshot, producers)] {
                self.files.replace_synced(name, content).map_err(|e| self.files.error(name, e))?;
            }
        } else {
            // Remove the epoch checkpoint now, because it is outdated and the disk may be too full to replace it.
            self.remove_file(LEADER_EPOCH_CHECKPOINT)?;
        }
        if let Some(empty) = empty {
            self.rename_empty_segment(&empty, offset)?;
        }
        let segment = Segment::create(self.files.clone(), offset, now.wall_ms)?;
        // After a power cut, the deleted segments must not come back beside the new one.
        self.files.sync_dir().map_err(|e| self.files.error("", e))?;
        self.segments = Arc::new(vec![Arc::new(segment)]);
        self.durability.truncation_unsynced = false;
        self.start_active(now);
        self.log_end_offset = offset;
        self.compaction.history.report.truncate(offset);
        self.log_start_offset = log_start_offset.unwrap_or(offset);
        self.durability.on_truncated(offset);
        // Nothing is left that could be flushed.
        self.durability.flushed_end_offset = offset;
        self.high_watermark = offset;
        self.note_change(None);
        self.snapshot = None;
        if let Some((epochs, _)) = below {
            self.epochs = Arc::new(epochs);
            self.producers.add_snapshot(offset);
            self.producers.invalidate();
            let offsets = self.log_start_offset..offset;
            return restore_producer_state(&mut self.producers, &self.files, &self.segments, offsets, now);
        }
        Arc::make_mut(&mut self.epochs).clear();
        // A missing checkpoint means the same as an empty one, so the file can wait for the next flush.
        self.durability.epochs_unwritten = true;
        let cleared = self.producers.truncate_fully_and_start_at(&self.files, offset);
        cleared.map_err(|e| self.files.error("producer snapshot", e))?;
        Ok(())
    }

    /// Rolls, so that the log stays valid while its records are deleted from the oldest on. Returns false if a full
    /// disk or a corrupt file prevents that. Neither may stop a restart, which is the remedy for both.
    fn end_with_empty_segment(&mut self, now: Now) -> Result<bool, LogError> {
        self.sync_truncation()?;
        let mut prepared = self.roll_with(Indexes::seal_unless_disk_full, None, now).map_err(LogError::from);
        if self.config.tiering.is_some() {
            // After a crash, any of the segments may be the first local one.
            for segment in Arc::clone(&self.segments).iter().skip(1) {
                prepared = prepared.and_then(|()| self.keep_open_transactions(segment.base_offset));
            }
        }
        match prepared {
            Err(error) if error.storage().is_some_and(|error| error.impact() == Impact::Directory) => Err(error),
            prepared => Ok(prepared.is_ok() && self.active.size == 0),
        }
    }

    /// Moves the log's only remaining segment to `base_offset`, in one atomic step.
    fn rename_empty_segment(&self, empty: &Segment, base_offset: i64) -> Result<(), StorageError> {
        empty.detach();
        for suffix in [INDEX_SUFFIX, TIME_INDEX_SUFFIX, TXN_INDEX_SUFFIX] {
            self.remove_file(&file_name(empty.base_offset, suffix))?;
        }
        let [from, to] = [empty.base_offset, base_offset].map(|base| self.files.path(&file_name(base, LOG_SUFFIX)));
        if from != to {
            rename_if_exists(self.files.storage.as_ref(), &from, &to).map_err(|e| StorageError::new(&from, e))?;
        }
        Ok(())
    }

    pub(super) fn remove_file(&self, name: &str) -> Result<(), StorageError> {
        remove_if_exists(self.files.storage.as_ref(), &self.files.path(name)).map_err(|e| self.files.error(name, e))
    }
}

/// As [`Segment::locate`], but checks the batch against its neighbours. No CRC covers a base offset, so a corrupt batch
/// can claim `offset`. Truncating there would remove the intact batches below `offset`, and leave a silent gap.
fn first_removed_batch(segment: &Segment, offset: i64) -> Result<Option<BatchPosition>, ReadError> {
    let size = segment.size();
    let Some(claimant) = segment.locate(offset, size)? else { return Ok(None) };
    // A walk trusts the offset of an indexed first batch, so it must start before the one in question.
    let start = segment.batch_start_before(claimant.position.saturating_sub(1)).unwrap_or(0);
    match segment.locate_by_batches(offset, (start, size)) {
        // Earlier corruption is no reason to remove more.
        Ok(Some(BatchPosition { position, .. })) | Err(ReadError::Corrupt { position, .. })
            if position < claimant.position =>
        {
            Ok(Some(claimant))
        }
        checked => checked,
    }
}

/// Whether a transaction ends in `segment` from `position` on, or in one of the `later` ones.
fn has_marker(segment: &Arc<Segment>, position: u64, later: &[Arc<Segment>]) -> Result<bool, ReadError> {
    for (segment, start) in std::iter::once((segment, position)).chain(later.iter().map(|later| (later, 0))) {
        let mut scan = segment.scan(start, segment.size())?;
        while let Some(batch) = scan.next_intact()? {
            if batch.header.is_control() && batch.header.has_producer_id() {
                return Ok(true);
            }
        }
    }
    Ok(false)
}
