//! Keeps a log's [`CompactionReport`] correct across cleanings, appends from a leader, repairs and restarts.
//!
//! Invariants
//! - The manifest records a removed tombstone or marker before the log's files have the gap.
//! - A stored report applies only to the segments that the same manifest lists, so an old manifest hides no cleaning.
//! - Kafka and earlier releases drop the stored report when they open the log.

use super::Log;
use super::compaction_report::{CaughtUp, CompactionReport, History};
use super::epochs::OffsetAndEpoch;
use super::error::{ReadError, StorageError};
use super::integrity::manifest::{ListedSegment, Listing};
use super::segment::Segment;
use ottla_record::batch::BatchHeader;
use std::collections::BTreeMap;
use std::ops::Range;

/// The shortest interval at which a follower stores that it has caught up.
const CAUGHT_UP_INTERVAL_MS_MIN: u64 = 5_000;

/// The log that a follower copies from.
#[derive(Clone, Copy, Debug)]
pub(super) struct Source {
    report: CompactionReport,
    high_watermark: i64,
    leader_epoch: i32,
}

impl Source {
    pub(super) fn unknown() -> Source {
        Source { report: CompactionReport::unknown_below(i64::MAX, 0), high_watermark: 0, leader_epoch: 0 }
    }

    /// Extends `own` to a `gap` that is copied from this source. The result also covers the source's later gaps, so
    /// that a long copy writes the manifest once.
    fn pass_on_gap(&self, gap: &Range<i64>, own: &mut CompactionReport) {
        let theirs = self.report;
        for (own, theirs) in [(&mut own.purged_end, theirs.purged_end), (&mut own.unknown_end, theirs.unknown_end)] {
            if gap.end.min(theirs) > gap.start.max(*own) {
                *own = theirs.min(self.high_watermark.max(gap.end));
            }
        }
    }
}

/// What the manifest says about compaction when a log is opened.
#[derive(Debug, Default)]
pub(super) struct StoredHistory {
    history: Option<History>,
    is_corrupt: bool,
    /// The size and the end offset of each closed segment, by base offset.
    closed: BTreeMap<i64, (u64, i64)>,
    /// Includes the new segment of an interrupted swap.
    wanted: Vec<ListedSegment>,
}

impl StoredHistory {
    pub(super) fn new(listing: &Listing, is_corrupt: bool) -> StoredHistory {
        StoredHistory {
            history: listing.history,
            is_corrupt,
            closed: listing.segments.iter().map(|it| (it.base_offset, (it.size, it.offsets.end))).collect(),
            wanted: listing.wanted.clone(),
        }
    }
}

/// Returns the range between `next_offset` and the end of this batch from which compaction has removed records.
pub fn removed_offsets(next_offset: i64, header: &BatchHeader) -> Option<Range<i64>> {
    let is_complete = header.is_legacy() || header.record_count > header.last_offset_delta;
    let end = if is_complete { header.base_offset } else { header.next_offset() };
    Some(next_offset..end).filter(|removed| !removed.is_empty())
}

/// Whether `segment` has a record at each offset below `end`, so that compaction has removed nothing from it.
fn has_every_offset(segment: &Segment, end: i64) -> Result<bool, ReadError> {
    let mut next_offset = segment.base_offset;
    let mut batches = segment.scan(0, segment.size())?;
    while let Some(batch) = batches.next()? {
        if removed_offsets(next_offset, &batch.header).is_some() {
            return Ok(false);
        }
        next_offset = batch.header.next_offset();
    }
    Ok(next_offset == end)
}

impl Log {
    /// Restores the history when the log is opened. `cleaned_offset` comes from the cleaner's checkpoint.
    pub(super) fn load_history(&mut self, stored: &StoredHistory, cleaned_offset: i64) {
        self.compaction.is_history_stored = stored.history.is_some();
        let report = CompactionReport::unknown_below(0, self.latest_epoch().unwrap_or(0));
        let mut history = stored.history.unwrap_or(History { report, ..History::default() });
        if stored.history.is_some() {
            self.distrust_changed_segments(stored, &mut history.report);
        } else if stored.is_corrupt && self.config.compact {
            history.report.purged_end = self.log_end_offset;
        } else {
            history.report.unknown_end = self.log_end_offset;
            if (0..=self.active_segment_base_offset()).contains(&cleaned_offset) {
                history.report.cleaned_end = cleaned_offset;
            }
        }
        history.report.truncate(self.log_end_offset);
        self.set_history(history);
    }

    /// Extends `report` over the segments that were closed or rewritten after it was stored.
    fn distrust_changed_segments(&self, stored: &StoredHistory, report: &mut CompactionReport) {
        for (index, segment) in self.segments.iter().enumerate() {
            let next_base = self.segments.get(index + 1).map(|next| next.base_offset);
            let end = next_base.unwrap_or(self.log_end_offset);
            let is_wanted = |it: &ListedSegment| (it.base_offset, it.size) == (segment.base_offset, segment.size());
            if end <= self.log_start_offset || stored.wanted.iter().any(is_wanted) {
                continue;
            }
            match stored.closed.get(&segment.base_offset) {
                Some(listed) if *listed != (segment.size(), end) => {
                    report.purged_end = report.purged_end.max(end);
                    report.cleaned_end = 0;
                }
                // A kill during a roll leaves the newest closed segment unlisted.
                None if next_base == Some(self.log_end_offset) && has_every_offset(segment, end).unwrap_or(false) => {}
                None if next_base.is_some() => report.unknown_end = report.unknown_end.max(end),
                _ => {}
            }
        }
    }

    /// Starts to store the history if this is a replica of a compacted topic. Other logs need no manifest for it.
    pub(super) fn store_history_if_compacted(&mut self) {
        if self.is_replica && self.config.compact && !self.compaction.is_history_stored {
            self.compaction.is_history_stored = true;
            self.update_manifest();
        }
    }

    /// Changes the history in memory.
    fn set_history(&mut self, history: History) {
        self.compaction.history = history;
        self.compaction.is_history_stored |= history.report.purged_end > 0;
        self.snapshot = None;
    }

    /// Changes the history, and writes the manifest without a sync.
    fn update_history(&mut self, history: History) {
        if history != self.compaction.history {
            self.set_history(history);
            self.update_manifest();
        }
    }

    /// Takes over the history of `other`, which holds the same records.
    pub(super) fn copy_history_of(&mut self, other: &Log) {
        self.compaction.is_history_stored |= other.compaction.is_history_stored;
        self.compaction.source = other.compaction.source;
        self.set_history(other.compaction.history);
        self.update_manifest();
    }

    /// Records that a cleaning is about to remove tombstones or markers below `offset`. The caller writes the manifest.
    pub(super) fn note_purged(&mut self, offset: i64) {
        let mut history = self.compaction.history;
        history.report.purged_end = history.report.purged_end.max(offset);
        self.set_history(history);
    }

    /// Records that a cleaning up to `offset` is complete.
    pub(super) fn note_cleaned(&mut self, offset: i64) {
        let mut history = self.compaction.history;
        if offset > history.report.cleaned_end {
            history.report.cleaned_end = offset;
            history.cleaned_epoch = self.epochs.epoch_for_offset(offset).unwrap_or(0);
        }
        self.update_history(history);
    }

    /// Updates the history before the log end offset drops to `offset`.
    pub(super) fn note_truncated(&mut self, offset: i64) {
        let mut history = self.compaction.history;
        // Other tombstones may replace committed records, even in an earlier epoch. Only a new replica that loses no
        // committed record can still rely on its source's cleaning.
        if offset < self.high_watermark || history.report.cleaned_end <= self.log_end_offset {
            history.report.cleaned_end = history.report.cleaned_end.min(offset);
            self.update_history(history);
        }
        self.compaction.history.report.truncate(offset);
    }

    /// Records that `leader_epoch` may have begun with an unclean election.
    pub fn note_unclean_epoch(&mut self, leader_epoch: i32) {
        if leader_epoch > self.compaction.history.report.unclean_epoch {
            self.compaction.history.report.unclean_epoch = leader_epoch;
            self.snapshot = None;
            if self.compaction.is_history_stored {
                self.update_manifest();
            }
        }
    }

    /// Describes the leader's log, before its batches are appended or replace this log.
    pub fn set_source(&mut self, report: CompactionReport, high_watermark: i64, leader_epoch: i32) {
        self.compaction.source = Source { report, high_watermark, leader_epoch };
    }

    /// Forgets what the source has said about offsets beyond the log's end, because this replica now writes them.
    pub fn forget_source(&mut self) {
        self.compaction.source = Source::unknown();
        let mut history = self.compaction.history;
        history.report.truncate(self.log_end_offset);
        history.report.cleaned_end = history.report.cleaned_end.min(self.log_end_offset);
        self.update_history(history);
    }

    /// Updates the history before the source's batches are appended. A change is synced, which happens only while a
    /// follower catches up on records that its leader has compacted.
    pub(super) fn inherit_history<'a>(
        &mut self,
        headers: impl Iterator<Item = &'a BatchHeader>,
    ) -> Result<(), StorageError> {
        self.note_unclean_epoch(self.compaction.source.report.unclean_epoch);
        let (before, source) = (self.compaction.history, self.compaction.source);
        let mut history = before;
        let mut next_offset = self.log_end_offset;
        if next_offset <= self.log_start_offset && next_offset < source.report.cleaned_end {
            history.report.cleaned_end = source.report.cleaned_end;
            history.cleaned_epoch = source.leader_epoch;
        }
        for header in headers {
            let is_covered = header.partition_leader_epoch <= history.cleaned_epoch;
            let cleaned_end = if is_covered { source.report.cleaned_end.max(next_offset) } else { next_offset };
            history.report.cleaned_end = history.report.cleaned_end.min(cleaned_end);
            if let Some(gap) = removed_offsets(next_offset, header) {
                source.pass_on_gap(&gap, &mut history.report);
            }
            next_offset = header.next_offset();
        }
        if history != before {
            self.set_history(history);
            if self.compaction.is_history_stored {
                self.write_manifest_durably().inspect_err(|_| self.set_history(before))?;
            }
        }
        Ok(())
    }

    /// Makes the history valid for both the old and the new segments of a repair that ends at `end`. The caller writes
    /// the manifest.
    pub(super) fn note_repair_begun(&mut self, end: i64) {
        let mut history = self.compaction.history;
        let report = &mut history.report;
        // An accepted loss may include tombstones of any age.
        let bound = if self.config.compact { &mut report.purged_end } else { &mut report.unknown_end };
        *bound = end.max(*bound);
        report.cleaned_end = 0;
        self.set_history(history);
    }

    /// Adopts the history of the source, whose batches have replaced the entire log.
    pub(super) fn note_copied_in_full(&mut self) {
        let Source { mut report, leader_epoch, .. } = self.compaction.source;
        report.truncate(self.log_end_offset);
        self.update_history(History { report, cleaned_epoch: leader_epoch, caught_up: None });
    }

    /// Returns [`CompactionReport::cleaned_end`], with the last leader epoch to which it applies.
    pub fn cleaned_end(&self) -> OffsetAndEpoch {
        let history = &self.compaction.history;
        OffsetAndEpoch { offset: history.report.cleaned_end, epoch: history.cleaned_epoch }
    }

    /// Records that the log had all committed records at `wall_ms`, or drops that entry. The manifest is written at
    /// most eight times within `delete.retention.ms`.
    pub fn set_caught_up(&mut self, wall_ms: Option<i64>) {
        let history = self.compaction.history;
        let delete_retention_ms = self.config.delete_retention_ms;
        let interval_ms = (delete_retention_ms.unsigned_abs() / 8).max(CAUGHT_UP_INTERVAL_MS_MIN);
        let is_current = history.caught_up.zip(wall_ms).is_some_and(|(known, wall_ms)| {
            known.delete_retention_ms == delete_retention_ms && known.wall_ms.abs_diff(wall_ms) < interval_ms
        });
        if !is_current {
            let end_offset = self.log_end_offset;
            let caught_up = wall_ms.map(|wall_ms| CaughtUp { end_offset, wall_ms, delete_retention_ms });
            self.update_history(History { caught_up, ..history });
        }
    }

    /// Whether tombstones and markers beyond the log's end are too young to have been removed by `wall_ms`.
    /// `written_after_ms` is a time before they were written, if the caller knows one. Half of `delete.retention.ms`
    /// is left as a margin for differences between clocks.
    pub fn is_within_delete_retention(&self, wall_ms: i64, written_after_ms: Option<i64>) -> bool {
        let caught_up = self.compaction.history.caught_up;
        let retention_ms = caught_up.map_or(i64::MAX, |it| it.delete_retention_ms).min(self.config.delete_retention_ms);
        let is_recent = |at_ms: i64| wall_ms.abs_diff(at_ms) < u64::try_from(retention_ms / 2).unwrap_or(0);
        written_after_ms.is_some_and(is_recent)
            || caught_up.is_some_and(|it| it.end_offset <= self.log_end_offset && is_recent(it.wall_ms))
            || self.newest_record_ms().is_some_and(|times| times.into_iter().all(is_recent))
    }

    /// Returns the newest record's timestamp, both as it is and capped at the file's time. Neither proves anything
    /// alone: a producer may use future timestamps, and catching up or restoring a backup renews the file's time.
    fn newest_record_ms(&self) -> Option<[i64; 2]> {
        let segment = self.segments.iter().rfind(|segment| segment.size() > 0)?;
        // The time index has no checksum, so it only serves to find the batch.
        let batch = segment.locate(segment.max_timestamp().ok()?.offset, segment.size()).ok()??;
        Some([batch.header.max_timestamp, batch.header.max_timestamp.min(segment.modified_ms())])
    }
}
