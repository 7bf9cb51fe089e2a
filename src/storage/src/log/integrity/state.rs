//! Tracks which offsets a log has lost, and keeps its [manifest](super::manifest) up to date.
//!
//! Losses are found at startup (`startup_check`), before the first read (`segment_check`) and later (`scrub`).
//! None of those modules has access to the [`Log`]. Its owner applies their results here, which is the only place where
//! the lost offsets change.

use super::checked_ranges::CorruptRange;
use super::diagnosis::{discard_unreadable_aborts, examine_skipped_corruption, find_shrunk, write_corrected_indexes};
use super::gaps::{gap_at_end, last_gap};
use super::lost_offsets::LostOffsets;
use super::manifest::{
    DeletedPrefix, IsrMembership, ListedMaximum, ListedSegment, Listing, Manifest, ManifestWriter, SyncTime,
};
use super::scrub::{Scrub, ScrubScope};
use super::startup_check::Suspicion;
use crate::log::Log;
use crate::log::error::{Impact, LogError, ReadError, StorageError};
use crate::log::files::{CLEANED_SUFFIX, DELETED_SUFFIX, LOG_SUFFIX, SWAP_SUFFIX, file_name, offset_of_name};
use crate::log::segment::Segment;
use ottla_base::clock::Now;
use ottla_metadata::log_report::{EPOCHS_MAX, LogEnd};
use ottla_record::batch::BatchHeader;
use std::ops::Range;
use std::sync::Arc;

/// The size up to which the batches of an active segment confirm its largest timestamp. That is cheaper than a manifest
/// for each small log, which every shutdown would write and every startup would read.
const UNLISTED_BYTES_MAX: u64 = 1 << 20;

/// What a log should contain, and which part of that it has lost.
#[derive(Debug, Default)]
pub(in crate::log) struct Integrity {
    lost: Arc<LostOffsets>,
    /// `None` in the metadata log, where the quorum detects losses.
    manifest: Option<Manifest>,
}

impl Integrity {
    /// Returns the lost offsets for a snapshot of the log.
    pub(crate) fn share_lost(&self) -> Arc<LostOffsets> {
        Arc::clone(&self.lost)
    }

    /// Whether the last write of the manifest has failed.
    pub(crate) fn is_manifest_stale(&self) -> bool {
        self.manifest.as_ref().is_some_and(|manifest| manifest.is_stale)
    }

    pub(crate) fn isr_membership(&self) -> Option<IsrMembership> {
        self.manifest.as_ref()?.isr_membership
    }

    /// Sets [`Manifest::replacing`] in memory.
    pub(crate) fn set_replacing(&mut self, segment: Option<ListedSegment>) {
        if let Some(manifest) = &mut self.manifest {
            manifest.replacing = segment;
        }
    }

    /// Records a legitimate gap in memory. The caller writes the manifest.
    pub(crate) fn accept_gap(&mut self, gap: Range<i64>) {
        if let Some(manifest) = &mut self.manifest {
            manifest.gap.accept(gap);
        }
    }

    /// Forgets the gaps beyond `log_end_offset` in memory.
    pub(crate) fn truncate_gaps(&mut self, log_end_offset: i64) {
        self.manifest.iter_mut().for_each(|manifest| manifest.gap.truncate(log_end_offset));
    }

    /// Applies `change` to a copy, because readers share the set. Returns whether the set has changed.
    fn change_lost(&mut self, change: impl FnOnce(&mut LostOffsets)) -> bool {
        let mut lost = LostOffsets::clone(&self.lost);
        change(&mut lost);
        let has_changed = lost != *self.lost;
        if has_changed {
            self.lost = Arc::new(lost);
        }
        has_changed
    }
}

impl Log {
    /// Describes the end of the log for a comparison with other replicas.
    pub fn reported_end(&self) -> LogEnd {
        let offset = self.log_end_offset;
        let entries = self.epochs.entries();
        let with_records = &entries[..entries.partition_point(|entry| entry.start_offset < offset)];
        let last = &with_records[with_records.len().saturating_sub(EPOCHS_MAX)..];
        LogEnd {
            offset,
            epochs: last.iter().map(|entry| (entry.epoch, entry.start_offset)).collect(),
            committed: self.high_watermark,
            uncommitted: offset,
            in_sync_epoch: self.in_sync_epoch(),
        }
    }

    /// Returns the lost offsets between the log's start and its end.
    pub fn lost(&self) -> &LostOffsets {
        &self.integrity.lost
    }

    /// Marks `offsets` as lost. Returns false if they already were.
    pub fn note_lost(&mut self, offsets: Range<i64>) -> bool {
        self.note_lost_because(offsets, "they cannot be read")
    }

    fn note_lost_because(&mut self, offsets: Range<i64>, cause: &str) -> bool {
        let offsets = offsets.start.max(self.log_start_offset)..offsets.end.min(self.log_end_offset);
        if !self.change_lost(|lost| lost.add(offsets.clone())) {
            return false;
        }
        let label = &self.label;
        let first = offsets.start;
        let last = offsets.end - 1;
        tracing::error!(
            "[UnifiedLog partition={label}] Offsets {first} to {last} are lost on this replica: {cause}. Reads of them \
             fail until they are repaired from another replica or given up. Check the disk, and do not remove any \
             files."
        );
        self.files.findings.count_loss();
        // Compaction would turn the loss into a legal gap.
        self.abort_cleaning();
        true
    }

    /// Unmarks `offsets`: they are deleted or truncated, or the leader has no records there either. Corrupt bytes among
    /// them are still not served.
    pub fn forget_lost(&mut self, offsets: Range<i64>) {
        if !self.integrity.lost.overlaps(offsets.clone()) {
            return;
        }
        for segment in self.segments.iter() {
            segment.checked().corruption.retain(|it| !it.bytes.is_empty() || !offsets.contains(&it.offsets.start));
        }
        self.change_lost(|lost| lost.remove(offsets));
    }

    /// Lowers a truncation offset so that the log does not end with lost offsets: the next append would hide them in a
    /// gap within a segment.
    pub fn end_without_loss(&self, offset: i64) -> i64 {
        self.integrity.lost.first_from(offset - 1).map_or(offset, |lost| lost.start.min(offset))
    }

    fn change_lost(&mut self, change: impl FnOnce(&mut LostOffsets)) -> bool {
        let has_changed = self.integrity.change_lost(change);
        if has_changed {
            self.snapshot = None;
            self.update_manifest();
        }
        has_changed
    }

    /// Determines which of the offsets that were suspected at startup are lost, and starts to maintain the manifest.
    pub(in crate::log) fn confirm_losses(&mut self, mut suspicion: Suspicion<'_>) -> Result<(), LogError> {
        let gaps = suspicion.find_gaps(&self.new_snapshot())?;
        if let Some(first) = gaps.ranges().first() {
            // A loss never advances the log start offset.
            self.log_start_offset = self.log_start_offset.min(first.start);
            self.snapshot = None;
        }
        for gap in gaps.ranges() {
            self.note_lost_because(gap.clone(), "a segment is missing or truncated");
        }
        let wanted = self.note_corruption();
        // Attach the manifest only now, so that it is never written with only some of the losses.
        self.integrity.manifest = Some(suspicion.take_manifest(wanted, self.log_end_offset));
        // Kafka, an earlier release or a repair may have left gaps that the manifest does not record yet.
        let cleaned_end = self.compaction.history.report.cleaned_end.min(self.log_end_offset);
        if cleaned_end > self.log_start_offset {
            self.integrity.accept_gap(cleaned_end..cleaned_end);
        }
        if let Some(gap) = gap_at_end(&*self.active_segment()?, self.active.size, self.log_end_offset) {
            self.integrity.accept_gap(gap);
        }
        self.update_manifest();
        if self.integrity.is_manifest_stale() { Ok(()) } else { suspicion.remove_orphans() }
    }

    /// Confirms the largest timestamp of a large active segment that the manifest does not list, as Kafka leaves it.
    /// Otherwise the first append would do that, and might keep a data worker reading the entire segment.
    pub(in crate::log) fn confirm_unlisted_maximum(&self) -> Result<(), StorageError> {
        let segment = self.active_segment()?;
        let is_unlisted = segment.size() > UNLISTED_BYTES_MAX && segment.max_timestamp_to_list().is_none();
        if is_unlisted { segment.confirm_max_timestamp_unless_lost() } else { Ok(()) }
    }

    /// Lists the largest timestamps that have been confirmed since the manifest was written, and that of the `active`
    /// segment, whose indexes must be sealed.
    pub(in crate::log) fn list_maxima(&mut self, active: &Segment) {
        if let Some(manifest) = &mut self.integrity.manifest {
            let maximum = ListedMaximum::new(active, self.log_end_offset, &self.integrity.lost);
            manifest.active_maximum = maximum.filter(|it| it.size > UNLISTED_BYTES_MAX);
        }
        self.update_manifest();
    }

    /// Accepts the loss of segments that an operator has removed from a sole replica, as Kafka does: the oldest ones,
    /// and any that was renamed, e.g. to `….log.bak`. No repair could bring them back.
    pub fn accept_removed_segments(&mut self) -> Result<(), LogError> {
        // Remote storage may have the segments that a tiered log is missing.
        if self.lost().is_empty() || self.config.tiering.is_some() {
            return Ok(());
        }
        let before = self.lost().clone();
        let entries = self.files.storage.read_dir(&self.dir()).map_err(|e| self.files.error("", e))?;
        for (base, name) in entries.iter().filter_map(|entry| Some((offset_of_name(&entry.name)?, &entry.name))) {
            let is_renamed = name
                .strip_prefix(&file_name(base, LOG_SUFFIX))
                .is_some_and(|suffix| !["", CLEANED_SUFFIX, DELETED_SUFFIX, SWAP_SUFFIX].contains(&suffix));
            let next = self.segments.iter().map(|segment| segment.base_offset).find(|next| *next >= base);
            if let Some(next) = next.filter(|_| is_renamed) {
                self.integrity.accept_gap(base..next);
                self.forget_lost(base..next);
            }
        }
        let first_base = self.segments.first().map_or(0, |first| first.base_offset);
        // The oldest segment of a compacted log holds live keys, so its loss is accepted only if it was renamed.
        let has_live_keys = self.config.compact && self.lost().overlaps(0..first_base);
        if self.log_start_offset < first_base && !has_live_keys {
            self.set_high_watermark(self.high_watermark.max(first_base));
            self.increment_log_start_offset(first_base)?;
        }
        let mut given_up = before;
        self.lost().ranges().iter().for_each(|lost| given_up.remove(lost.clone()));
        if !given_up.is_empty() {
            tracing::warn!(
                "[UnifiedLog partition={}] Continuing without offsets {given_up}, because their segments were removed \
                 or renamed and there is no other replica. Consumers skip them. If you did not remove the segments, \
                 check the disk.",
                self.label
            );
        }
        Ok(())
    }

    /// Runs [`crate::log::LogSnapshot::examine`] and [`Self::note_findings`] in one call, for an owner that may wait
    /// for the disk.
    pub fn note_read_error(&mut self, error: &ReadError) -> Result<(), StorageError> {
        self.snapshot().examine(error);
        self.note_findings()
    }

    /// Applies the findings of checks: marks corrupt offsets as lost, and writes corrected indexes.
    pub fn note_findings(&mut self) -> Result<(), StorageError> {
        if self.health.is_offline || !self.files.findings.take_pending() {
            return Ok(());
        }
        if self.segments.last().is_some_and(|active| active.is_retired()) {
            // The replica has been deleted, so a late reader is expected to miss its files.
            return Ok(());
        }
        let log = self.new_snapshot();
        examine_skipped_corruption(&log);
        let listed = match self.files.findings.take_suspect_files() {
            true => find_shrunk(&log, &self.files)
                .and_then(|()| discard_unreadable_aborts(&log, &mut self.durability.unsynced)),
            false => Ok(()),
        };
        let wanted = self.note_corruption();
        if let Some(manifest) = self.integrity.manifest.as_mut().filter(|_| !wanted.is_empty()) {
            manifest.wanted.extend(wanted);
            self.update_manifest();
        }
        log.segments
            .iter()
            .try_for_each(|segment| write_corrected_indexes(segment, &mut self.durability.unsynced))
            .and(listed)
    }

    /// Marks the offsets of all corrupt ranges as lost. Returns the manifest entries by which intact copies of the
    /// newly corrupt segments are recognised.
    pub(in crate::log) fn note_corruption(&mut self) -> Vec<ListedSegment> {
        let mut wanted = Vec::new();
        for segment in Arc::clone(&self.segments).iter() {
            let corruption = segment.checked().corruption.clone();
            for CorruptRange { bytes, offsets, reason } in corruption {
                let is_known = self.integrity.lost.overlaps(offsets.clone());
                let cause = format!("{} at byte {}: {reason}", segment.log_name(), bytes.start);
                if self.note_lost_because(offsets.clone(), &cause) && !is_known && !bytes.is_empty() {
                    wanted.push(ListedSegment { base_offset: segment.base_offset, size: segment.size(), offsets });
                }
            }
        }
        wanted
    }

    /// Begins a scrubber pass over this log.
    pub fn begin_scrub(&self, scope: ScrubScope) -> Scrub {
        Scrub::new(scope, self.config.index_interval_bytes)
    }

    /// Runs [`Scrub::step`] and [`Self::note_findings`] in one call, for an owner that may wait for the disk. Returns
    /// false when the pass is over.
    pub fn scrub_step(&mut self, scrub: &mut Scrub, bytes_max: u64) -> Result<bool, StorageError> {
        let stepped = scrub.step(&self.snapshot(), bytes_max);
        self.note_findings()?;
        match stepped {
            Err(ReadError::Storage(error)) if error.impact() == Impact::Directory => Err(error),
            stepped => Ok(!matches!(stepped, Ok(None))),
        }
    }

    /// Records the replica's ISR membership in the manifest, which the log's next flush syncs. If that entry is lost,
    /// an election waits for more replicas.
    pub fn note_isr_membership(&mut self, isr_membership: IsrMembership) {
        if self.integrity.isr_membership() == Some(isr_membership) {
            return self.retry_manifest();
        }
        self.integrity.manifest.iter_mut().for_each(|manifest| manifest.isr_membership = Some(isr_membership));
        self.append_to_manifest(&Listing { isr_membership: Some(isr_membership), ..Listing::default() });
    }

    /// Drops an [`IsrMembership`] entry from after `partition_epoch`, the current one: the controllers have lost that
    /// metadata.
    pub fn forget_isr_membership_after(&mut self, partition_epoch: i32) {
        let is_later = |note: &mut IsrMembership| note.partition_epoch > partition_epoch;
        if self.integrity.manifest.as_mut().and_then(|manifest| manifest.isr_membership.take_if(is_later)).is_some() {
            self.update_manifest();
        }
    }

    /// Returns the last partition epoch up to which this log is known to have every committed record.
    pub fn in_sync_epoch(&self) -> Option<i32> {
        let isr_membership = self.integrity.isr_membership()?;
        (isr_membership.end_offset <= self.log_end_offset).then_some(isr_membership.partition_epoch)
    }

    /// Returns what DeleteRecords is known to have removed.
    pub fn deleted_prefix(&self) -> Option<DeletedPrefix> {
        self.integrity.manifest.as_ref()?.deleted
    }

    /// Writes `prefix` to the manifest, which the log's next flush syncs.
    pub(in crate::log) fn store_deleted_prefix(&mut self, prefix: DeletedPrefix) {
        self.integrity.manifest.iter_mut().for_each(|manifest| manifest.deleted = Some(prefix));
        self.snapshot = None;
        self.append_to_manifest(&Listing { deleted: Some(prefix), ..Listing::default() });
    }

    /// Writes an entry that has changed in memory. See [`ManifestWriter::append_update`].
    fn append_to_manifest(&mut self, update: &Listing) {
        if !self.health.is_offline
            && !matches!(self.manifest_writer().map(|mut writer| writer.append_update(update)), Some(Ok(true)))
        {
            self.update_manifest();
        }
    }

    /// Drops the lines of the segments that retention has deleted. They are harmless, so if that would take a sync,
    /// they stay until the next rewrite.
    pub(in crate::log) fn unlist_deleted_segments(&mut self) {
        if self.manifest_writer().is_some_and(|it| it.manifest.is_stale || it.sync_time() == SyncTime::NextFlush) {
            self.update_manifest();
        }
    }

    /// Updates the manifest after a change, or before listed segments are removed. If the write fails, removes the
    /// file, which needs no disk space; a later call writes it.
    pub(in crate::log) fn write_manifest(&mut self) -> Result<(), StorageError> {
        let Some(Err(error)) = self.manifest_writer().map(|mut writer| writer.replace()) else { return Ok(()) };
        if error.impact() == Impact::Directory {
            return Err(error);
        }
        let unflushed = self.segments.get(self.recovery_point_index()..).unwrap_or_default();
        let mut closed: Vec<_> = unflushed.iter().chain(&self.undeleted).cloned().collect();
        closed.sort_by_key(|segment| segment.base_offset);
        closed.pop();
        closed.iter().try_for_each(|segment| self.sync_unlisted(segment))?;
        self.manifest_writer().map_or(Ok(()), |mut writer| writer.remove())
    }

    /// Syncs the records of a closed segment for which there will be no manifest. Without one, recovery would keep the
    /// gap that a power failure leaves. A file that cannot be opened must not stop retention on a full disk.
    fn sync_unlisted(&mut self, segment: &Segment) -> Result<(), StorageError> {
        let Ok(file) = segment.log_file() else { return Ok(()) };
        segment.sync_file(&*file).map_err(|error| self.on_sync_error(error))
    }

    /// Updates and syncs the manifest before a change that the old file would misrepresent.
    pub(in crate::log) fn write_manifest_durably(&mut self) -> Result<(), StorageError> {
        self.manifest_writer().map_or(Ok(()), |mut writer| writer.replace_with(SyncTime::Now))
    }

    /// Updates the manifest after a change that leaves the old file valid, so that a failed write is harmless.
    pub(in crate::log) fn update_manifest(&mut self) {
        if !self.health.is_offline
            && let Some(Err(error)) = self.manifest_writer().map(|mut writer| writer.replace())
            && !error.passes()
        {
            tracing::warn!(
                "Cannot write the segment manifest of {}: {error}. The log keeps working, but the next startup may not \
                 notice a missing segment. Check the disk and its permissions.",
                self.label
            );
        }
    }

    /// Creates the manifest, if there is none, before a roll closes `segment` and creates the one at `next_base`.
    pub(in crate::log) fn list_before_roll(&mut self, segment: &Segment, next_base: i64) -> Result<(), StorageError> {
        let Some(writer) = self.manifest_writer().filter(|writer| writer.manifest.written == 0) else { return Ok(()) };
        ManifestWriter { next_base: Some(next_base), ..writer }.replace().or_else(|_| self.sync_unlisted(segment))
    }

    /// Adds the segment that a roll has closed. This usually writes one line, however many segments the log has.
    pub(in crate::log) fn list_rolled_segment(&mut self) {
        if !matches!(self.manifest_writer().map(|mut writer| writer.append_segment()), Some(Ok(true))) {
            self.update_manifest();
        }
    }

    /// Records the last gap among a leader's batches, before they are appended.
    pub(in crate::log) fn list_copied_gap<'a>(&mut self, headers: impl Iterator<Item = &'a BatchHeader>) {
        let Some(gap) = last_gap(self.log_end_offset, headers) else { return };
        // An earlier append may have failed after it recorded its gap.
        self.integrity.truncate_gaps(self.log_end_offset);
        self.integrity.accept_gap(gap);
        if let Some(gap) = self.integrity.manifest.as_ref().map(|manifest| manifest.gap.clone()) {
            self.append_to_manifest(&Listing { gap, ..Listing::default() });
        }
    }

    /// Records the offsets up to `offset` as lost, and rolls there. In the opposite order, a crash could leave a gap
    /// that the manifest shows as accepted. The caller marks the offsets as lost in memory.
    pub(in crate::log) fn roll_after_loss(&mut self, offset: i64, now: Now) -> Result<(), StorageError> {
        let skipped = self.log_end_offset..offset;
        self.integrity.manifest.iter_mut().for_each(|manifest| manifest.skipping = Some(skipped.clone()));
        let rolled = self.write_manifest_durably().and_then(|()| self.roll(Some(offset), now));
        self.integrity.manifest.iter_mut().for_each(|manifest| manifest.skipping = None);
        rolled.inspect_err(|_| self.update_manifest())
    }

    /// Writes the manifest if the last attempt has failed.
    pub(in crate::log) fn retry_manifest(&mut self) {
        if self.integrity.is_manifest_stale() {
            self.update_manifest();
        }
    }

    /// Sets [`Manifest::replacing`] before a swap of segments, and clears it afterwards.
    pub(in crate::log) fn list_replacing(&mut self, segment: Option<ListedSegment>) -> Result<(), StorageError> {
        self.integrity.set_replacing(segment);
        self.write_manifest()
    }

    fn manifest_writer(&mut self) -> Option<ManifestWriter<'_>> {
        Some(ManifestWriter {
            manifest: self.integrity.manifest.as_mut()?,
            files: &self.files,
            segments: &self.segments,
            undeleted: &self.undeleted,
            next_base: None,
            is_compacted: self.config.compact,
            lost: &self.integrity.lost,
            history: self.compaction.is_history_stored.then_some(self.compaction.history),
            unsynced: &mut self.durability.unsynced,
        })
    }
}
