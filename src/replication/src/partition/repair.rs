//! Repairs a follower's log by fetching its lost offsets from the leader. A repair uses ordinary fetches, so any leader
//! can serve it, the replication throttle applies, and the leader sees that this replica is not in sync. The fetched
//! records are collected in a [`Patch`], which is then applied to the log.
//!
//! Invariants
//! - A repair begins when the leader has confirmed the log's end, and lasts for one leader epoch: what it fetches
//!   cannot diverge from what it keeps.
//! - Offsets that the leader is missing too are not requested again in its epoch. The follower continues after them,
//!   and may itself become leader.

use super::compacted::CopyState;
use super::suspect_batch::SuspectBatch;
use super::tail_check::TailCheck;
use super::{FetchPosition, FetchWait, Fetched, Follow, FollowError, Partition, Role};
use ottla_base::clock::Now;
use ottla_storage::log::repair::{Patch, Replacement};
use ottla_storage::log::{AppendError, LogError, LostOffsets, OffsetAndEpoch};
use std::ops::Range;

/// The maximum number of repairs of the same offsets in quick succession.
const REPEATS_MAX: u32 = 3;

/// A follower's repair state. Each leader epoch starts with a fresh one.
#[derive(Debug, Default)]
pub(super) struct RepairState {
    /// Whether the leader has confirmed the end of this log, so that a repair may begin.
    pub is_end_confirmed: bool,
    /// Lost offsets that are not requested again.
    skipped: LostOffsets,
    pub patch: Option<Patch>,
    /// Whether the patch is being applied. Nothing is fetched meanwhile.
    pub is_replacing: bool,
    /// The offset that the leader cannot serve, and since when.
    blocked: Option<(i64, u64)>,
    /// The last suspect batch.
    pub suspect_batch: Option<SuspectBatch>,
    /// Whether the leader has confirmed a gap in its log.
    pub has_confirmed_gap: bool,
    pub copy: CopyState,
    pub tail: TailCheck,
    /// Whether a truncation is blocked because the `aside-*` files have reached their size limit.
    pub is_aside_full: bool,
    /// The offsets repaired last, when, and how many times in a row.
    last: Option<(LostOffsets, u64, u32)>,
}

impl<P, F: FetchWait> Partition<P, F> {
    pub(super) fn is_repairing(&self) -> bool {
        matches!(self.role, Role::Follower { leader, .. } if leader >= 0) && self.next_lost(0).is_some()
    }

    /// Whether a repair begins with the leader's next response, even an empty one.
    pub fn awaits_confirmation(&self) -> bool {
        self.is_repairing() && !self.repair.is_end_confirmed
    }

    /// The offset that a repair fetches next.
    pub(super) fn repair_offset(&self) -> Option<i64> {
        if self.log.lost().is_empty() && !self.is_stale() || !self.repair.is_end_confirmed {
            return None;
        }
        let begun = self.repair.patch.as_ref().filter(|patch| self.log.takes(patch));
        begun.map(Patch::next_offset).or_else(|| Some(self.next_lost(0)?.start))
    }

    /// The first offsets from `from` on that are to be fetched.
    fn next_lost(&self, from: i64) -> Option<Range<i64>> {
        if self.log.lost().is_empty() && !self.is_stale() {
            return None;
        }
        let mut wanted = self.log.lost().clone();
        self.repair.skipped.ranges().iter().for_each(|skipped| wanted.remove(skipped.clone()));
        let from = from.max(self.log.local_start_offset());
        if self.repairs_entire_log() {
            // Copy the whole log. Patching in part of another compacted log could bring back deleted keys, or records
            // whose transaction marker has been removed here.
            return Some(from..self.log.log_end_offset())
                .filter(|whole| (!wanted.is_empty() || self.is_stale()) && !whole.is_empty());
        }
        wanted.first_from(from).map(|lost| lost.start.max(from)..lost.end)
    }

    /// Adds the records of a repair fetch to the patch.
    pub(super) fn on_repair_fetched(
        &mut self,
        asked: &FetchPosition,
        fetched: &Fetched,
        now: Now,
    ) -> Result<Follow, FollowError> {
        let suspect_batch = self.repair.suspect_batch;
        let records = self.trusted_prefix(asked, fetched, self.log.epochs().epoch_for_offset(asked.fetch_offset - 1));
        if records.is_empty() {
            return Ok(Follow::On);
        }
        let mut patch = match self.repair.patch.take().filter(|patch| self.log.takes(patch)) {
            Some(patch) => patch,
            None if self.repairs_entire_log() => self.log.begin_full_copy(asked.fetch_offset)?,
            None => self.log.begin_patch(asked.fetch_offset)?,
        };
        let Some(wanted) = self.next_lost(asked.fetch_offset) else { return Ok(self.continue_patch(patch)) };
        let added = self.log.add_to_patch(&mut patch, &records, asked.leader_epoch, wanted.end);
        if patch.next_offset() != asked.fetch_offset {
            added?;
            return Ok(self.continue_patch(patch));
        }
        // Keep the first batch confirmed. Otherwise it would be rejected and confirmed in turns, without a backoff.
        self.repair.suspect_batch = suspect_batch;
        if let Err(error @ AppendError::Storage(_)) = added {
            // Drop the patch: the disk may need its space.
            return Err(error.into());
        }
        // The patch did not advance, so treat the leader's batch as corrupt. Kafka sends batches unchecked, and a
        // corrupt epoch or length causes no error above.
        self.repair.patch = Some(patch);
        self.on_leader_corrupt(asked, None, now)
    }

    /// Stores `patch`, and returns whether to apply it now or to fetch more.
    fn continue_patch(&mut self, mut patch: Patch) -> Follow {
        let next = self.next_lost(patch.next_offset()).filter(|next| self.log.belongs_in(&patch, next.start));
        let follow = match next {
            Some(next) => {
                patch.skip_to(next.start);
                Follow::On
            }
            None => Follow::Repair,
        };
        self.repair.patch = Some(patch);
        self.repair.is_replacing = follow == Follow::Repair;
        follow
    }

    /// Handles CORRUPT_MESSAGE from the leader. `lost`, if sent, is the end and the epoch of the offsets that the
    /// leader is missing ([`LogSnapshot::lost_from`](ottla_storage::log::LogSnapshot::lost_from)).
    pub fn on_leader_corrupt(
        &mut self,
        asked: &FetchPosition,
        lost: Option<OffsetAndEpoch>,
        now: Now,
    ) -> Result<Follow, FollowError> {
        if self.fetch_position() != Some(*asked) {
            return Ok(Follow::On);
        }
        if self.repair.tail.abandon() {
            return Ok(Follow::On);
        }
        if self.is_stale() {
            // This log is stale and the leader's is corrupt, so neither can be completed from the other.
            return Ok(Follow::Wait);
        }
        let offset = asked.fetch_offset;
        let lost = lost.filter(|lost| lost.offset > offset && lost.epoch <= asked.leader_epoch);
        let lost_end = lost.map(|lost| lost.offset);
        // Wait briefly. A leader with a corrupt log gives up leadership if it can, and needs time to find where newly
        // detected corruption ends.
        let (_, since_ms) = *self.repair.blocked.insert(match self.repair.blocked {
            Some((at, since_ms)) if at == offset => (at, since_ms),
            _ => (offset, now.mono_ms),
        });
        let has_lasted = now.mono_ms.saturating_sub(since_ms) >= self.peers.lag_ms_max() / 10;
        if self.repair_offset().is_some() && (has_lasted || lost_end.is_some()) {
            let end = lost_end.or_else(|| Some(self.next_lost(offset)?.end)).filter(|_| !self.repairs_entire_log());
            return Ok(self.skip_repair(end.map_or(0..i64::MAX, |end| offset..end)));
        }
        let Some(OffsetAndEpoch { offset: end, epoch }) = lost.filter(|_| has_lasted) else { return Ok(Follow::Wait) };
        // Skip the gap, or the leader would never commit again. A replica with these offsets leads when it returns.
        if self.log.latest_epoch().is_none_or(|latest| latest < epoch) {
            // Record the epoch of the skipped offsets. If this replica became leader without it, a replica that has
            // these records would truncate them.
            self.log.assign_epoch_start_offset(epoch, offset).map_err(LogError::from)?;
        }
        self.log.skip_lost(end, now)?;
        self.repair.skipped.add(offset..end);
        self.repair.is_end_confirmed = true;
        self.check_follower();
        Ok(Follow::On)
    }

    /// Leaves `offsets` out of the repairs of this leader epoch.
    pub(super) fn skip_repair(&mut self, offsets: Range<i64>) -> Follow {
        self.repair.skipped.add(offsets);
        match self.repair.patch.take().filter(|patch| self.log.takes(patch) && !self.repairs_entire_log()) {
            Some(patch) => self.continue_patch(patch),
            None => Follow::On,
        }
    }

    /// Starts [`Follow::Repair`]. The second step, [`Replacement::write`], can run on another thread.
    pub fn begin_replacement(&mut self, now: Now) -> Result<Option<Replacement>, LogError> {
        let Some(patch) = self.repair.patch.take().filter(|patch| self.log.takes(patch)) else { return Ok(None) };
        self.log.begin_replacement(patch, now).map(Some)
    }

    /// Swaps the replacement in, blocking on the disk. Returns false if the log or the leader changed since `asked`.
    pub fn finish_replacement(
        &mut self,
        asked: &FetchPosition,
        replacement: Replacement,
        now: Now,
    ) -> Result<bool, LogError> {
        if !matches!(self.role, Role::Follower { epoch, .. } if epoch == asked.leader_epoch) {
            return Ok(false);
        }
        let fetched = replacement.fetched().clone();
        let is_entire_log = replacement.is_entire_log();
        let is_replaced = self.log.apply_replacement(replacement, now)?;
        if is_replaced {
            let dir = self.log.dir();
            let label = dir.file_name().unwrap_or_default().display();
            tracing::info!("[UnifiedLog partition={label}] Repaired offsets {fetched} with the leader's records");
            if is_entire_log {
                self.repair.copy.finish_full_copy();
                self.repair.tail = TailCheck::Done;
            }
            self.count_repair(fetched, now);
            self.check_follower();
        }
        Ok(is_replaced)
    }

    /// Returns the disk space that a copy of the whole log still needs, if the leader's log is as large as this one.
    pub fn copy_bytes_left(&self) -> u64 {
        let is_copying = self.repairs_entire_log() && self.repair_offset().is_some();
        let copied = self.repair.patch.as_ref().map_or(0, Patch::bytes);
        if is_copying { self.log.size().saturating_sub(copied) } else { 0 }
    }

    /// Retries the lost offsets that the leader did not have, after an operator has run `ottla accept-loss` there.
    pub fn retry_repair(&mut self) {
        self.repair.skipped = LostOffsets::default();
    }

    /// Ends a [`Follow::Repair`], whether or not it succeeded.
    pub fn resume_fetching(&mut self) {
        self.repair.is_replacing = false;
    }

    /// Gives up on offsets that are lost again and again: this leader would only send the same bytes once more.
    fn count_repair(&mut self, fetched: LostOffsets, now: Now) {
        let is_again = |(before, at_ms, _): &(LostOffsets, u64, u32)| {
            now.mono_ms.saturating_sub(*at_ms) < self.peers.lag_ms_max()
                && fetched.ranges().iter().any(|range| before.overlaps(range.clone()))
        };
        let times = self.repair.last.take().filter(is_again).map_or(1, |(.., times)| times + 1);
        if times >= REPEATS_MAX {
            fetched.ranges().iter().for_each(|range| self.repair.skipped.add(range.clone()));
        }
        self.repair.last = Some((fetched, now.mono_ms, times));
    }
}
