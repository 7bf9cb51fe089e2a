//! The log's side of a [repair](super): begins it, swaps the new segments in, and reopens the log.

use super::new_segments::{NewSegments, Scratch};
use super::patch::{Content, Origin, Patch};
use super::replacement::Replacement;
use crate::log::deletion::{DeleteReason, Permit};
use crate::log::error::{AppendError, LogError, StorageError};
use crate::log::files::{
    CLEANED_SUFFIX, DELETED_SUFFIX, INDEX_SUFFIX, LEADER_EPOCH_CHECKPOINT, LOG_SUFFIX, LogFiles, SWAP_SUFFIX, file_name,
};
use crate::log::integrity::manifest::ListedSegment;
use crate::log::producers::decode_snapshot;
use crate::log::segment::Segment;
use crate::log::{Log, LostOffsets, OpenParams};
use bytes::Bytes;
use ottla_base::clock::Now;
use ottla_record::batch::BatchBuilder;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::{fmt, io};

impl Log {
    /// Starts to collect another replica's batches from `first_offset` on. A compacted log needs all of them.
    pub fn begin_patch(&mut self, first_offset: i64) -> Result<Patch, LogError> {
        self.new_patch(first_offset, self.config.compact)
    }

    /// Starts to collect the batches that will replace the entire log, whatever its cleanup policy is now.
    pub fn begin_full_copy(&mut self, first_offset: i64) -> Result<Patch, LogError> {
        self.new_patch(first_offset, true)
    }

    fn new_patch(&mut self, first_offset: i64, is_entire_log: bool) -> Result<Patch, LogError> {
        self.check_online()?;
        let id = self.rng.next_u64();
        let content = if is_entire_log {
            let base_offset = self.snapshot().segment_base_offset(first_offset).min(first_offset);
            Content::EntireLog(NewSegments::new(&self.files, id, self.config.segment_bytes, base_offset))
        } else {
            let (scratch, file) = Scratch::create(&self.files, id, "fetched")?;
            Content::Part(scratch, file)
        };
        let origin = Origin {
            generation: self.generation,
            was_compacted: self.config.compact,
            first_offset,
            fetched: LostOffsets::default(),
            has_transactions: false,
            other_epochs: Vec::new(),
        };
        Ok(Patch { id, content, bytes: 0, next_offset: first_offset, origin })
    }

    /// Creates a patch that accepts the loss of `offsets`, which no replica has. It holds one empty batch at the last
    /// offset, like those that compaction leaves. That batch lets readers and followers advance past the gap, even at
    /// the end of the log.
    pub fn empty_patch(&mut self, offsets: Range<i64>) -> Result<Patch, LogError> {
        let mut patch = self.new_patch(offsets.start, false)?;
        let last = offsets.end - 1;
        let epoch = self.epochs.epoch_for_offset(last).unwrap_or(0);
        // Use a very old timestamp. Without any, retention would measure the segment's age from now.
        let batch = BatchBuilder::new(last).partition_leader_epoch(epoch).last_offset(last).max_timestamp(1).build();
        let rejected = |error: &dyn fmt::Display| LogError::Rejected(format!("{}: {error}", self.label));
        match self.add_to_patch(&mut patch, &batch.map_err(|error| rejected(&error))?, epoch, offsets.end) {
            Ok(()) => Ok(patch),
            Err(AppendError::Storage(error)) => Err(error.into()),
            Err(error) => Err(rejected(&error)),
        }
    }

    /// Whether `patch` still applies: the log has not been truncated or moved, and has deleted none of its offsets.
    pub fn takes(&self, patch: &Patch) -> bool {
        self.is_origin(&patch.origin)
    }

    fn is_origin(&self, origin: &Origin) -> bool {
        origin.generation == self.generation
            && origin.was_compacted == self.config.compact
            && origin.first_offset >= self.local_start_offset()
    }

    /// Whether offsets from `offset` on still belong in `patch`. A patch covers about one segment, which is then
    /// written once.
    pub fn belongs_in(&self, patch: &Patch, offset: i64) -> bool {
        let segment_of = |offset: i64| self.segments.partition_point(|s| s.base_offset <= offset);
        let is_near = offset == patch.next_offset || segment_of(offset) == segment_of(patch.next_offset - 1);
        patch.is_entire_log() || is_near && patch.bytes < u64::from(self.config.segment_bytes)
    }

    /// Appends the fetched batches that start below `end` to the patch.
    pub fn add_to_patch(
        &self,
        patch: &mut Patch,
        bytes: &Bytes,
        leader_epoch: i32,
        end: i64,
    ) -> Result<(), AppendError> {
        let batches = self.verified_batches(bytes, leader_epoch)?;
        let headers: Vec<_> = batches.iter().map(|batch| batch.header).collect();
        patch.add(&headers, bytes, end, &self.epochs)
    }

    /// Starts to replace the segments that `patch` affects, rolling the active one if it is among them.
    pub fn begin_replacement(&mut self, patch: Patch, now: Now) -> Result<Replacement, LogError> {
        if patch.fetched_end() > self.active_segment_base_offset() {
            self.roll(None, now)?;
        }
        Ok(Replacement::new(patch, &self.files, &self.segments, self.lost().clone(), self.config.segment_bytes))
    }

    /// Swaps the new segments in, and reopens the log. Returns false if the log has changed since the replacement
    /// began, or a compaction is still ending. After an error the log is unchanged or offline.
    pub fn apply_replacement(&mut self, replacement: Replacement, now: Now) -> Result<bool, LogError> {
        self.check_online()?;
        self.abort_cleaning();
        let is_there = |old: &Arc<Segment>| self.segments.iter().any(|segment| Arc::ptr_eq(segment, old));
        if !self.is_origin(&replacement.origin) || !replacement.old.iter().all(is_there) || self.compaction.is_running()
        {
            return Ok(false);
        }
        let mut still_lost = self.lost().clone();
        let fetched = &replacement.origin.fetched;
        fetched.ranges().iter().for_each(|range| still_lost.remove(range.clone()));
        if let Some((base_offset, last)) = replacement.new.list.last() {
            let permit =
                self.permit(replacement.origin.first_offset..replacement.old_end, DeleteReason::Repair(&replacement))?;
            self.files.remove_abandoned()?;
            self.close_clean(now)?;
            // Record these losses before the swap, because the new segments show no trace of corruption that the merge
            // has found.
            for range in replacement.lost.ranges() {
                self.note_lost(range.clone());
            }
            // When the log is reopened, offsets of the old segments that lie between two new ones count as lost.
            let offsets = replacement.new.next_offset..replacement.old_end;
            let is_gap = !offsets.is_empty() && !replacement.lost.overlaps(offsets.clone());
            self.note_repair_begun(replacement.old_end.max(replacement.new.next_offset));
            self.list_replacing(is_gap.then_some(ListedSegment {
                base_offset: *base_offset,
                size: last.size,
                offsets,
            }))?;
            if !replacement.lost.is_empty() && self.integrity.is_manifest_stale() {
                self.list_replacing(None)?;
                return Err(LogError::Rejected(format!("{}: the manifest cannot be written", self.label)));
            }
            if let Err(error) = self.swap_in(&replacement, &permit, now) {
                self.health.on_partial_change(error.passes());
                return Err(error);
            }
            if replacement.is_entire_log() {
                self.note_copied_in_full();
            }
        }
        for range in still_lost.ranges() {
            self.note_lost(range.clone());
        }
        fetched.ranges().iter().for_each(|range| self.forget_lost(range.clone()));
        for range in replacement.lost.ranges() {
            self.note_lost(range.clone());
        }
        if !replacement.new.list.is_empty() {
            // The leader may have sent a corrupt offset or leader epoch.
            self.note_corruption();
        }
        self.check_after_change();
        Ok(true)
    }

    fn swap_in(&mut self, replacement: &Replacement, permit: &Permit, now: Now) -> Result<(), LogError> {
        let Some((first_base, _)) = replacement.new.list.first() else { return Ok(()) };
        self.generation += 1;
        let old_end = replacement.old_end;
        let open_before = self.open_transactions_at(old_end);
        match replacement.origin.other_epochs.as_slice() {
            [] => {}
            _ if replacement.lost.is_empty() => self.remove_file(LEADER_EPOCH_CHECKPOINT)?,
            // The epochs of offsets that stay lost are in no batch, so the checkpoint cannot be rebuilt.
            other => {
                Arc::make_mut(&mut self.epochs).merge(other);
                self.write_epochs()?;
            }
        }
        let removed = self.producers.remove_snapshots(&self.files, first_base + 1..=old_end);
        removed.map_err(|e| self.files.error("producer snapshot", e))?;
        commit_swap(replacement, &self.files, permit)?;
        self.reopen(self.log_end_offset.max(replacement.new.next_offset), now)?;
        // A replay forgets an open transaction whose first batch is missing, even if a snapshot has it.
        let is_reliable = |open: &BTreeMap<i64, i64>| {
            open.values().all(|first| {
                *first >= self.local_start_offset() && !replacement.origin.fetched.overlaps(*first..*first + 1)
            })
        };
        let open_before = open_before.filter(is_reliable);
        if replacement.origin.has_transactions
            && old_end < self.log_end_offset
            && (open_before.is_none() || open_before != self.open_transactions_at(old_end))
        {
            self.rebuild_from(old_end, now)?;
        }
        Ok(())
    }

    /// Returns the producers with an open transaction at the start of a segment, each with its first offset.
    fn open_transactions_at(&mut self, base_offset: i64) -> Option<BTreeMap<i64, i64>> {
        let producers = decode_snapshot(&self.snapshot().producers_at(base_offset).ok()?)?;
        Some(producers.iter().filter_map(|it| Some((it.producer_id, it.current_txn_first_offset?))).collect())
    }

    /// Rebuilds the segments from `base_offset` on. They were written without knowledge of the repaired transactions,
    /// so their producer snapshots and transaction indexes are wrong.
    fn rebuild_from(&mut self, base_offset: i64, now: Now) -> Result<(), LogError> {
        let removed = self.producers.remove_snapshots(&self.files, base_offset + 1..);
        removed.map_err(|e| self.files.error("producer snapshot", e))?;
        for segment in self.segments.iter().filter(|segment| segment.base_offset >= base_offset) {
            self.remove_file(&file_name(segment.base_offset, INDEX_SUFFIX))?;
        }
        self.reopen(self.log_end_offset, now)
    }

    fn reopen(&mut self, log_end_offset: i64, now: Now) -> Result<(), LogError> {
        let params = OpenParams {
            clean_shutdown: true,
            recovery_point: log_end_offset,
            log_start_offset: self.log_start_offset,
            is_replicated: true,
            topic_id: self.topic_id,
            producer_id_expiration_ms: self.producers.expiration_ms(),
            cache: Arc::clone(&self.cache),
            file_cache: Arc::clone(&self.files.cache),
            rng: self.rng.fork(),
            ..OpenParams::default()
        };
        let mut log = Log::open(Arc::clone(&self.files.storage), &self.dir(), self.config.clone(), params, now)?;
        log.set_high_watermark(self.high_watermark);
        log.copied_end = self.copied_end;
        log.compaction.is_paused = self.compaction.is_paused;
        log.is_replica = self.is_replica;
        log.copy_history_of(self);
        // Most files stay the same, so the failure of a flush that is still running concerns the new log too.
        log.generation = log.generation.max(self.generation) + 1;
        log.durability.first_generation = self.durability.first_generation;
        log.snapshot = None;
        log.effects.append(&mut self.effects);
        // Sync the rebuilt indexes, because they lie below the recovery point, where no startup would check them.
        log.close_clean(now)?;
        // A longer log may have a new marker, which would have invalidated a verification.
        if log.log_end_offset == self.log_end_offset {
            log.producers.take_verifications(&mut self.producers);
        }
        self.detach_segments();
        *self = log;
        Ok(())
    }

    /// Continues a follower's log at `offset`, after offsets that its leader has lost.
    pub fn skip_lost(&mut self, offset: i64, now: Now) -> Result<(), LogError> {
        crate::log::error::check_offset(&self.label, offset)?;
        let lost = self.log_end_offset..offset;
        self.check_online()?;
        // Recovery keeps the gap from here on, so the leader epoch of its offsets must be on disk first.
        self.write_epochs_durably()?;
        self.roll_after_loss(offset, now)?;
        self.log_end_offset = offset;
        self.snapshot = None;
        // Nothing may fail before this, or the next manifest would show the gap as accepted.
        self.note_lost(lost.clone());
        if let Some((first, _)) = self.producers.open_transactions(0..lost.start).first() {
            // The markers of the open transactions may be among the lost offsets.
            self.snapshot().mark_aborts_unverified(*first..lost.start);
        }
        let flush = self.flush_request(offset)?;
        self.effects.extend(flush.map(crate::log::LogEffect::Flush));
        self.check_after_change();
        Ok(())
    }
}

/// Renames the new segments to `.swap` and the old ones to `.deleted`. Opening the log completes the swap.
fn commit_swap(replacement: &Replacement, files: &LogFiles, _: &Permit) -> Result<(), StorageError> {
    let Some(((first_base, first), later)) = replacement.new.list.split_first() else { return Ok(()) };
    let rename = |from: &str, to: &str| files.storage.rename(&files.path(from), &files.path(to));
    let sync = || files.sync_dir();
    let name = |base: i64, suffix: &str| format!("{}{suffix}", file_name(base, LOG_SUFFIX));
    // Startup drops all `.swap` files at or after a `.cleaned` file, so the last rename commits all of them atomically.
    let commit = || -> io::Result<()> {
        rename(&first.name, &name(*first_base, CLEANED_SUFFIX))?;
        sync()?;
        later.iter().try_for_each(|(base, scratch)| rename(&scratch.name, &name(*base, SWAP_SUFFIX)))?;
        sync()?;
        rename(&name(*first_base, CLEANED_SUFFIX), &name(*first_base, SWAP_SUFFIX))?;
        sync()
    };
    commit().map_err(|e| files.error(&first.name, e))?;
    // Readers that still see an old segment must not open the new one under its name.
    for old in replacement.old.iter().filter(|old| old.base_offset < replacement.new.next_offset) {
        old.rename_files(DELETED_SUFFIX)?;
    }
    Ok(())
}
