//! What the replication of a compacted log needs beyond Kafka's protocol.
//!
//! Compaction removes a tombstone or a transaction marker after `delete.retention.ms`. A follower that has the older
//! records but never receives the tombstone or marker would keep a deleted key, or serve an aborted record. Such a
//! follower is *stale*, and copies the whole log again, by a [repair](super::repair).
//!
//! The rule: a follower appends across a gap unless a tombstone or marker that it needs may have been there.
//! - The leader's [`CompactionReport`] says below which offset any were removed.
//! - The follower needs none that had taken effect on its records before it copied them.
//! - Only for gaps of unknown origin does time decide: nothing is removed within `delete.retention.ms`.
//!
//! Invariants
//! - A leader keeps the tombstones and markers that its followers have not reached, so a slow copy can finish.
//! - A stale follower discards none of its records before it has the leader's log.

use super::{FetchPosition, FetchWait, Fetched, Partition, Role};
use ottla_base::clock::Now;
use ottla_record::batch::{BatchHeader, stored_batches};
use ottla_storage::log::cleaner::{Candidate, CleanerConfig, Cleaning};
use ottla_storage::log::{CompactionReport, OffsetAndEpoch, StorageError, removed_offsets};
use std::collections::BTreeSet;

/// A leader keeps tombstones for a follower that does not fetch for at least this many times
/// `replica.lag.time.max.ms`.
const TOMBSTONE_HOLD_FACTOR_MIN: u64 = 20;

/// A follower's state in one leader epoch.
#[derive(Debug, Default)]
pub(super) struct CopyState {
    /// Whether the whole log must be copied again before anything is appended.
    pub is_stale: bool,
    /// This leader's gaps below the offset, and up to the epoch, hold nothing that the log needs. That stays true for
    /// as long as the leader keeps tombstones and markers for this follower.
    harmless: Option<OffsetAndEpoch>,
    /// The leader's report when the current copy of the whole log began.
    report_at_startup: CompactionReport,
    last_response: Option<Now>,
}

impl CopyState {
    /// Marks the log as up to date, because a copy of the leader's has replaced it.
    pub(crate) fn finish_full_copy(&mut self) {
        self.is_stale = false;
        self.harmless = Some(harmless_for_new_copy(self.report_at_startup));
    }
}

/// A copy that starts from nothing needs no tombstone or marker that its source does not need either.
fn harmless_for_new_copy(source: CompactionReport) -> OffsetAndEpoch {
    OffsetAndEpoch { offset: source.complete_from().max(source.cleaned_end), epoch: i32::MAX }
}

impl<P, F: FetchWait> Partition<P, F> {
    /// [`Log::begin_cleaning`](ottla_storage::log::Log::begin_cleaning), keeping what followers still have to copy.
    pub fn begin_cleaning(
        &mut self,
        candidate: Candidate,
        config: CleanerConfig,
        seed: u64,
        now: Now,
    ) -> Result<Option<Cleaning>, StorageError> {
        let mut cleaning = self.log.begin_cleaning(candidate, config, seed, now)?;
        if let (Some(cleaning), Role::Leader(leader)) = (&mut cleaning, &self.role) {
            if leader.awaits_first_fetch(self.hold_ms_min(), now) {
                cleaning.keep_deletions_from(0);
            } else if let Some(offset) = leader.lowest_fetch_offset(self.hold_ms(), now) {
                cleaning.keep_deletions_from(offset);
            }
        }
        Ok(cleaning)
    }

    /// How long after its last fetch a leader keeps tombstones and markers for a follower.
    fn hold_ms(&self) -> u64 {
        let retention_ms = u64::try_from(self.log.config().delete_retention_ms).unwrap_or(0);
        retention_ms.max(self.hold_ms_min())
    }

    fn hold_ms_min(&self) -> u64 {
        self.peers.lag_ms_max().saturating_mul(TOMBSTONE_HOLD_FACTOR_MIN)
    }

    /// Whether this follower has to copy its leader's whole log before it can catch up.
    pub fn is_stale(&self) -> bool {
        self.repair.copy.is_stale && self.log.config().tiering.is_none()
    }

    /// Whether a repair replaces the whole log. A follower can be stale although its topic is no longer compacted.
    pub(super) fn repairs_entire_log(&self) -> bool {
        self.log.config().compact || self.is_stale()
    }

    /// Records the time of a response from the leader, and returns that of the previous one. After a long pause, the
    /// leader may have stopped keeping tombstones for this follower.
    pub(super) fn note_response(&mut self, now: Now) -> Option<Now> {
        let last = self.repair.copy.last_response.replace(now)?;
        // Check the wall clock too, because the monotonic clock stands still while a machine is suspended.
        let pause_ms = now.mono_ms.saturating_sub(last.mono_ms).max(now.wall_ms.abs_diff(last.wall_ms));
        if pause_ms > self.hold_ms() / 2 {
            self.repair.copy.harmless = None;
            if self.log.config().compact {
                self.repair.patch = None;
            }
        }
        Some(last)
    }

    /// Checks a response before it is added to a repair. Returns false if the copy of a compacted log has to start
    /// over, because the leader has removed tombstones or markers ahead of it.
    pub(super) fn continues_full_copy(
        &mut self,
        asked: &FetchPosition,
        fetched: &Fetched,
        source: CompactionReport,
    ) -> bool {
        if !self.repair.patch.as_ref().is_some_and(|patch| self.log.takes(patch)) {
            self.repair.copy.report_at_startup = source;
        }
        let at_start = self.repair.copy.report_at_startup;
        if self.repairs_entire_log()
            && source.purged_end > harmless_for_new_copy(at_start).offset.max(asked.fetch_offset)
        {
            self.repair.patch = None;
            return false;
        }
        let copied = CompactionReport { cleaned_end: at_start.cleaned_end, ..source };
        self.log.set_source(copied, fetched.high_watermark, asked.leader_epoch);
        true
    }

    /// Marks the follower as stale if a gap in the fetched records may have held a tombstone or marker that it needs.
    /// Returns whether it has done so.
    pub(super) fn detect_missed_deletions(&mut self, fetched: &Fetched, source: CompactionReport, now: Now) -> bool {
        let is_compacted = self.log.config().compact;
        // A tiered log cannot be copied in full. It can have been compacted only before tiering was enabled.
        if !is_compacted && source.purged_end == 0 || self.log.config().tiering.is_some() {
            return false;
        }
        let end = self.log.log_end_offset();
        let cleaned = self.log.cleaned_end();
        if end <= self.log.log_start_offset().max(fetched.log_start_offset) {
            self.repair.copy.is_stale = false;
            self.repair.copy.harmless = Some(harmless_for_new_copy(source));
        } else if self.repair.copy.harmless.is_none() && end < cleaned.offset && self.ends_open_transactions(fetched) {
            // A leader that has compacted less than the previous one still sends records that tombstones delete.
            let offset = cleaned.offset.min(harmless_for_new_copy(source).offset);
            self.repair.copy.harmless = Some(OffsetAndEpoch { offset, ..cleaned });
        }
        if source.complete_from() <= end {
            return false;
        }
        let Some((offset, written_after_ms)) = self.first_relevant_gap(fetched) else { return false };
        let cause = if offset < source.purged_end {
            "has removed tombstones or transaction markers that this replica may need"
        } else if is_compacted
            && offset < source.unknown_end
            && !self.is_too_young_to_purge(fetched, written_after_ms, now)
        {
            "cannot tell whether it has removed tombstones or transaction markers, and this replica may have been \
             behind for longer than delete.retention.ms allows"
        } else {
            return false;
        };
        tracing::warn!(
            "{} is copied again from its leader. From offset {offset} on, the leader {cause}. The replica is out of \
             the ISR until the copy is complete. Make sure that its disk has about {} bytes free for the copy.",
            self.log.dir().display(),
            self.log.size()
        );
        self.repair.copy.is_stale = true;
        self.repair.is_end_confirmed = true;
        true
    }

    /// Whether the fetched records have a marker for each open transaction. A leader that has compacted further than
    /// the previous one may have removed a transaction together with its marker.
    fn ends_open_transactions(&self, fetched: &Fetched) -> bool {
        let markers = headers(fetched).filter(|header| header.is_control() && header.record_count > 0);
        let ended: BTreeSet<i64> = markers.map(|header| header.producer_id).collect();
        self.log.producers().all(|it| it.current_txn_first_offset.is_none() || ended.contains(&it.producer_id))
    }

    /// Returns the first missing offset that is not known to be harmless, with the timestamp of the fetched batch
    /// before it.
    fn first_relevant_gap(&self, fetched: &Fetched) -> Option<(i64, Option<i64>)> {
        let mut next_offset = self.log.log_end_offset();
        let mut timestamp = None;
        for header in headers(fetched) {
            let harmless = self.repair.copy.harmless.filter(|it| header.partition_leader_epoch <= it.epoch);
            if let Some(gap) = removed_offsets(next_offset.max(harmless.map_or(0, |it| it.offset)), &header) {
                return Some((gap.start, timestamp));
            }
            next_offset = header.next_offset();
            timestamp = Some(header.max_timestamp);
        }
        None
    }

    /// Whether no tombstone or marker in the gaps of the fetched records can have expired yet.
    fn is_too_young_to_purge(&self, fetched: &Fetched, written_after_ms: Option<i64>, now: Now) -> bool {
        // Later timestamps reveal a local clock that is behind.
        let wall_ms = headers(fetched).map(|header| header.max_timestamp).fold(now.wall_ms, i64::max);
        // A timestamp in the future does not say when its batch was written.
        let written_after_ms = written_after_ms.filter(|at_ms| *at_ms <= now.wall_ms);
        // An expired tombstone reveals that `delete.retention.ms` was shorter when the leader compacted.
        headers(fetched).filter_map(|header| header.delete_horizon_ms()).all(|horizon_ms| horizon_ms > wall_ms)
            && self.log.is_within_delete_retention(wall_ms, written_after_ms)
    }
}

fn headers(fetched: &Fetched) -> impl Iterator<Item = BatchHeader> {
    stored_batches(&fetched.records).map_while(Result::ok).map(|(header, _)| header)
}
