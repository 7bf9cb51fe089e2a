//! Recovers a log while it is opened: chooses the segments to scan ([`super::segment_recovery`]), removes those after a
//! torn write, and finds the log end offset. [`super::load`] states when data may be truncated.

use super::index_check::{index_is_complete, index_is_sane};
use super::load_context::LoadContext;
use super::replay::{finish_segment, replay_up_to, snapshot_error};
use super::segment_recovery::{Place, Rebuilt, recover_segment};
use crate::log::EpochCache;
use crate::log::error::{LogError, StorageError, log_error_of_read};
use crate::log::files::{
    DELETED_SUFFIX, INDEX_SUFFIX, LOG_SUFFIX, SNAPSHOT_SUFFIX, TIME_INDEX_SUFFIX, TXN_INDEX_SUFFIX, file_name,
    rename_if_exists,
};
use crate::log::integrity::gaps::{GapAfter, NewestGap};
use crate::log::integrity::salvage::{copy_aside, header_at, rename_aside};
use crate::log::integrity::startup_check::Suspicion;
use crate::log::producers::ProducerStateManager;
use crate::log::reader::Next;
use crate::log::segment::{Segment, SegmentEnd};
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;

/// The recovery of one log, and the work that it leaves for the opened log.
pub(super) struct Recovery<'a> {
    context: &'a LoadContext<'a>,
    /// The base offset of the last segment that was recovered, and where it ends.
    recovered: Option<(i64, SegmentEnd)>,
    /// Files that were renamed to `.deleted`.
    pub removed: Vec<PathBuf>,
    pub has_removed_segments: bool,
    /// Files that the next flush must sync, because the previous process may not have.
    pub unsynced: Vec<String>,
}

impl<'a> Recovery<'a> {
    pub(super) fn new(context: &'a LoadContext<'a>) -> Recovery<'a> {
        Recovery { context, recovered: None, removed: Vec::new(), has_removed_segments: false, unsynced: Vec::new() }
    }

    /// Recovers the segments whose indexes are missing or invalid, and after an unclean shutdown all segments from the
    /// recovery point on. `producers` keeps the state that was replayed for them.
    pub(super) fn recover(
        &mut self,
        segments: &mut Vec<Arc<Segment>>,
        epochs: &mut EpochCache,
        producers: &mut ProducerStateManager,
        suspicion: &mut Suspicion<'_>,
    ) -> Result<(), LogError> {
        let recovery_point = self.context.params.recovery_point;
        let unflushed = self.context.first_unflushed(segments);
        if !self.context.params.clean_shutdown
            && let Some(first) = segments.get(unflushed)
        {
            // The checkpoint may be older or newer than the surviving batches, so the epochs are rebuilt from those.
            epochs.truncate_from_end(first.base_offset);
        }
        let mut index = 0;
        while index < segments.len() {
            let Some(segment) = segments.get(index).cloned() else { break };
            // A segment that ends exactly at the recovery point may have been sealed without a sync.
            let next = segments.get(index + 1).map(|s| s.base_offset);
            let at_edge = !self.context.params.clean_shutdown && next == Some(recovery_point);
            let must = index >= unflushed
                || !index_is_sane(&segment, next)?
                || (at_edge && !index_is_complete(&segment, recovery_point)?);
            if must || at_edge {
                // Even if the segment is intact now, the previous process may not have synced it.
                let suffixes = [LOG_SUFFIX, INDEX_SUFFIX, TIME_INDEX_SUFFIX, TXN_INDEX_SUFFIX];
                self.unsynced.extend(suffixes.map(|suffix| file_name(segment.base_offset, suffix)));
            }
            if must {
                suspicion.suspect_by_index(&segment, next)?;
                let gap_after = next.map_or(GapAfter::Unknown, |next| suspicion.gap_after(&segment, next));
                let Suspicion { offsets: suspect, gaps, .. } = suspicion;
                let log = Rebuilt { producers, epochs, suspect, gap: &mut gaps.newest };
                let kept_gap = self.recover_at(segments, index, index >= unflushed, gap_after, log)?;
                suspicion.absent.add(kept_gap);
            }
            index += 1;
        }
        Ok(())
    }

    /// Recovers one segment, and takes producer snapshots at both of its ends. If the log is truncated here, removes
    /// all later segments. Returns the gap that stays after the segment, which is usually empty.
    fn recover_at(
        &mut self,
        segments: &mut Vec<Arc<Segment>>,
        index: usize,
        unflushed: bool,
        gap_after: GapAfter,
        Rebuilt { producers, epochs, suspect, gap }: Rebuilt<'_>,
    ) -> Result<Range<i64>, LogError> {
        let Some(segment) = segments.get(index).cloned() else { return Ok(0..0) };
        let files = Arc::clone(&self.context.files);
        let failed = |source| snapshot_error(&files, source);
        let next = segments.get(index + 1).map(|s| s.base_offset);
        if unflushed {
            // These snapshots may describe batches that the crash has lost. The one at `next` is judged after the scan.
            producers.remove_snapshots(&files, segment.base_offset + 1..next.unwrap_or(i64::MAX)).map_err(failed)?;
        }
        replay_up_to(producers, &files, segments, segment.base_offset)?;
        producers.take_snapshot(&files).map_err(failed)?;
        let mut last_epoch = epochs.epoch_for_offset(segment.base_offset).unwrap_or(-1);
        if unflushed {
            // A batch with a lower epoch ends the log. Also consult the previous batch, so that a corrupt checkpoint
            // cannot cause a truncation.
            last_epoch = last_epoch.min(epoch_of_last_batch(&segments[..index])?);
        }
        let epoch_after = epoch_of_first_batch(&segments[index + 1..])?;
        let place =
            Place { next_base: next, gap_after, is_unflushed: unflushed, epoch_before: last_epoch, epoch_after };
        let recovered = recover_segment(self.context, &segment, place, Rebuilt { producers, epochs, suspect, gap })?;
        self.recovered = Some((segment.base_offset, recovered.end));
        let end = next.filter(|_| !recovered.truncates_log).unwrap_or(producers.map_end_offset());
        let kept_gap = recovered.end.next_offset..end;
        if recovered.truncates_log {
            // Remove the newest segment first, so that a crash leaves a shorter log and no gap.
            for later in segments.split_off(index + 1).into_iter().rev() {
                self.set_aside(&later)?;
            }
            producers.remove_snapshots(&files, end.max(segment.base_offset + 1)..).map_err(failed)?;
        } else if unflushed && let Some(next) = next {
            // After a gap that is older than the crash, only the snapshot shows which transactions ended in the gap.
            let is_old_gap = !kept_gap.is_empty() && gap_after != GapAfter::Unsynced && !recovered.end.is_corrupt;
            if !is_old_gap {
                producers.remove_snapshots(&files, next..=next).map_err(failed)?;
            }
        }
        finish_segment(producers, segments, end)?;
        if end > segment.base_offset && producers.has_snapshot(end) {
            // Prefer the existing snapshot: it still has what compaction or corruption removed from the segment.
            producers.invalidate();
        } else {
            producers.take_snapshot(&files).map_err(failed)?;
        }
        Ok(kept_gap)
    }

    /// Takes a segment out of the log, and keeps its records in an `aside-*` file.
    pub(super) fn set_aside(&mut self, segment: &Segment) -> Result<(), LogError> {
        if segment.size() > 0 {
            rename_aside(&self.context.files, segment.base_offset)?;
        }
        self.drop_segment(segment)
    }

    fn drop_segment(&mut self, segment: &Segment) -> Result<(), LogError> {
        for suffix in [LOG_SUFFIX, INDEX_SUFFIX, TIME_INDEX_SUFFIX, TXN_INDEX_SUFFIX, SNAPSHOT_SUFFIX] {
            let name = file_name(segment.base_offset, suffix);
            let to = self.context.files.path(&format!("{name}{DELETED_SUFFIX}"));
            let renamed = rename_if_exists(self.context.files.storage.as_ref(), &self.context.files.path(&name), &to);
            if renamed.map_err(|e| self.context.io(&name, e))? {
                self.removed.push(to);
            }
        }
        self.has_removed_segments = true;
        Ok(())
    }

    /// Returns the log end offset. If the last segment ends with corruption that must not be truncated, its offsets
    /// stay assigned, and a new segment is started for appends.
    pub(super) fn end_of(
        &mut self,
        last: &Segment,
        segments: &mut Vec<Arc<Segment>>,
        suspicion: &mut Suspicion<'_>,
    ) -> Result<i64, LogError> {
        let mut end = match self.recovered.filter(|(base, _)| *base == last.base_offset) {
            // Recovery has verified every batch, which is more reliable than a scan of the headers.
            Some((_, end)) => end,
            None => last.read_end().map_err(log_error_of_read)?,
        };
        // After a clean shutdown the recovery point equals the log end offset. If it does not, or if there are invalid
        // bytes, the headers cannot be trusted.
        let known = self.context.params.recovery_point;
        let is_doubtful = match &end.last {
            Some(batch) if self.context.params.clean_shutdown && end.next_offset != known => {
                known >= last.base_offset
                    || self.context.has_no_gaps()
                    || !last.is_intact(batch).map_err(log_error_of_read)?
            }
            _ => false,
        };
        if is_doubtful || (end.is_corrupt && end.last.is_some()) {
            end = self.end_by_batches(last, known, &suspicion.gaps.newest)?;
        }
        if !end.is_corrupt {
            return Ok(end.next_offset);
        }
        // The log was closed before the segment's first offset was assigned. A follower that treated it as assigned
        // would never fetch its record. A recovery point of 0 may also mean a lost checkpoint, but then the leader can
        // resend the records.
        let is_unused = known == last.base_offset && end.next_offset == known;
        if is_unused && (known > 0 || self.context.params.is_replicated) {
            self.empty_segment(last)?;
            return Ok(known);
        }
        // The new segment needs a different base offset, even if the corrupt one has no intact batch.
        let is_known = known >= end.next_offset && known > last.base_offset;
        let next_offset = if is_known { known } else { end.next_offset + 1 };
        tracing::error!(
            "Found invalid messages at the end of log segment {}. Their offsets cannot be read on this replica, and \
             the log continues at offset {next_offset} in a new segment. Check the disk.",
            self.context.files.path(&last.log_name()).display()
        );
        suspicion.add(end.next_offset..next_offset);
        segments.push(Arc::new(Segment::create(self.context.files.clone(), next_offset, self.context.now.wall_ms)?));
        Ok(next_offset)
    }

    /// Empties a segment, and saves its bytes in an `aside-*` file.
    fn empty_segment(&self, segment: &Segment) -> Result<(), StorageError> {
        let base = segment.base_offset;
        let file = segment.log_file().map_err(|e| segment.error(e))?;
        copy_aside(&self.context.files, file.as_ref(), 0, segment.size(), base)?;
        segment.with_indexes(|indexes, files| indexes.truncate_to(files, base, base))?;
        file.set_len(0).and_then(|()| segment.sync_file(&*file)).map_err(|e| segment.error(e))?;
        segment.set_size(0);
        segment.recompute_max_timestamp()
    }

    /// Finds the end of a segment whose headers cannot be trusted, by verifying every batch. The log was closed at
    /// `log_end`.
    fn end_by_batches(&self, segment: &Segment, log_end: i64, gap: &NewestGap) -> Result<SegmentEnd, LogError> {
        let mut walk = segment.walk(Some(log_end))?;
        let mut is_corrupt = false;
        loop {
            let found = match walk.next()? {
                Next::End => break,
                Next::Bad(_) => None,
                Next::Batch(found) => {
                    // Without the recovery point, nothing confirms the offset of the last batch.
                    let is_last = walk.reader.end_of_current() == Some(segment.size());
                    let follows_gap =
                        !is_corrupt && found.header.base_offset > walk.next_offset && !gap.explains(&found.header);
                    let is_unconfirmed = is_last && follows_gap && found.header.next_offset() != log_end;
                    (!(is_unconfirmed && self.context.has_no_gaps()) && walk.misplaced(&found)?.is_none())
                        .then_some(found)
                }
            };
            is_corrupt = found.is_none();
            match found {
                Some(found) => walk.accept(&found.header),
                None if !walk.step_over()? => break,
                None => {}
            }
        }
        Ok(SegmentEnd { next_offset: walk.next_offset, is_corrupt, last: None })
    }
}

/// Returns the leader epoch that these segments begin with, if their first batch has a header.
fn epoch_of_first_batch(segments: &[Arc<Segment>]) -> Result<Option<i32>, StorageError> {
    let Some(segment) = segments.iter().find(|s| s.size() > 0) else { return Ok(None) };
    let header = segment.log_file().and_then(|file| header_at(file.as_ref(), 0, segment.size()));
    Ok(header.map_err(|e| segment.error(e))?.map(|header| header.partition_leader_epoch))
}

/// Returns the leader epoch that these segments end with; -1 if they have no batch.
fn epoch_of_last_batch(segments: &[Arc<Segment>]) -> Result<i32, LogError> {
    let Some(segment) = segments.iter().rfind(|s| s.size() > 0) else { return Ok(-1) };
    let last = segment.read_end().map_err(log_error_of_read)?.last;
    Ok(last.map_or(-1, |batch| batch.header.partition_leader_epoch))
}
