//! Compares the end of a follower's log with the leader's batches, where the leader's epochs cannot decide.
//!
//! A replica that has copied a compacted log assumes that each epoch starts at its first surviving batch, and does not
//! know an epoch that has none. As a leader, it therefore overlooks a divergence within a gap, and reports one for an
//! epoch that was merely compacted away. In both cases the follower fetches the offsets in question, without a last
//! fetched epoch.
//!
//! Invariants
//! - Committed records within the leader's gap stay: they are superseded, not lost.
//! - Other records are truncated only if the leader has no batch at their offsets.
//! - No CRC covers a batch's epoch, so a newer one counts only where the leader's epochs confirm it.
//! - If the leader has different records, cannot serve them, or cannot rule out an unclean election since the
//!   follower's last epoch, its epochs decide as usual (`divergence`).

use super::{FetchPosition, FetchWait, Fetched, Follow, Partition};
use ottla_record::batch::{BatchHeader, stored_batches};
use ottla_storage::log::OffsetAndEpoch;

/// The state of the comparison. It starts again in each leader epoch, and after a truncation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum TailCheck {
    #[default]
    Due,
    /// The follower fetches its last offset, which usually settles the question.
    LastOffset,
    /// The logs agree below `offset`, and the follower fetches it. According to the leader's epochs, no batch below
    /// `epoch_end` is newer than the follower's last epoch.
    From {
        offset: i64,
        epoch_end: i64,
    },
    /// The log ends within the leader's gap. The leader may not know its last epoch, so the follower does not send it.
    EndsInGap,
    Done,
}

impl TailCheck {
    /// Returns the offset to fetch without a last fetched epoch, if any.
    pub(super) fn fetch_offset(self, log_end_offset: i64) -> Option<i64> {
        match self {
            TailCheck::Due | TailCheck::Done => None,
            TailCheck::LastOffset => Some(log_end_offset - 1),
            TailCheck::From { offset, .. } => Some(offset),
            TailCheck::EndsInGap => Some(log_end_offset),
        }
    }

    fn is_comparing(self) -> bool {
        matches!(self, TailCheck::LastOffset | TailCheck::From { .. })
    }

    /// Ends a comparison for which the leader cannot serve the batches. The follower's may be the only copy. Returns
    /// whether one was in progress.
    pub(crate) fn abandon(&mut self) -> bool {
        let is_comparing = self.is_comparing();
        if is_comparing {
            *self = TailCheck::Done;
        }
        is_comparing
    }
}

impl<P, F: FetchWait> Partition<P, F> {
    /// Starts a comparison if a truncation to `offset` would remove committed records, but the leader's next epoch
    /// starts after all of them. Returns whether it has done so.
    pub(super) fn begin_check_for_absent_epoch(
        &mut self,
        offset: i64,
        theirs: OffsetAndEpoch,
        fetched: &Fetched,
    ) -> bool {
        let committed = self.log.high_watermark();
        let may_be_gap = offset < committed && committed <= theirs.offset;
        // The topic may have been compacted only in the past. Committed records follow the gap in that case.
        let may_be_compacted = self.log.config().compact || fetched.high_watermark > theirs.offset;
        let begins = may_be_gap && may_be_compacted && self.repair.tail == TailCheck::Due;
        if begins {
            self.repair.tail =
                TailCheck::From { offset: offset.max(fetched.log_start_offset), epoch_end: theirs.offset };
        }
        begins
    }

    /// Whether records that are not known to be committed may lie in the leader's gap, so that the response must not
    /// be applied yet. Starts the comparison if so.
    pub(super) fn is_tail_in_doubt(&mut self, asked: &FetchPosition, fetched: &Fetched) -> bool {
        let end = asked.fetch_offset;
        let may_diverge = self.log.high_watermark().max(fetched.log_start_offset) < end && end < fetched.high_watermark;
        if self.repair.tail != TailCheck::Due || !self.log.config().compact || !may_diverge {
            return false;
        }
        let next = BatchHeader::parse_stored(&fetched.records).ok();
        if next.zip(asked.last_fetched_epoch).is_some_and(|(next, own)| next.partition_leader_epoch > own) {
            self.repair.tail = TailCheck::LastOffset;
            return true;
        }
        fetched.records.is_empty()
    }

    /// Continues a comparison with the leader's response. Returns `None` if none is in progress.
    pub(super) fn on_tail_fetched(
        &mut self,
        asked: &FetchPosition,
        fetched: &Fetched,
        unclean_epoch: i32,
    ) -> Option<Follow> {
        if !self.repair.tail.is_comparing() {
            return None;
        }
        let (committed, end) = (self.log.high_watermark(), self.log.log_end_offset());
        if asked.fetch_offset < committed && self.log.latest_epoch() < Some(unclean_epoch) {
            // The leader's gap may have held other records than the committed ones of this log.
            self.repair.tail = TailCheck::Done;
            return Some(Follow::On);
        }
        let Ok(first) = BatchHeader::parse_stored(&fetched.records) else { return Some(Follow::On) };
        let epoch_end = match self.repair.tail {
            TailCheck::From { epoch_end, .. } => epoch_end,
            // The leader has reported no divergence.
            _ => end,
        };
        let batches = stored_batches(&fetched.records).map_while(Result::ok);
        let shared = batches.take_while(|(header, _)| self.shares_batch(header)).last();
        self.repair.tail = match shared.map(|(header, _)| header.next_offset()) {
            Some(next_offset) if (asked.fetch_offset + 1..end).contains(&next_offset) => {
                TailCheck::From { offset: next_offset, epoch_end }
            }
            Some(_) => TailCheck::Done,
            None if self.repair.tail == TailCheck::LastOffset => {
                TailCheck::From { offset: committed.max(fetched.log_start_offset), epoch_end }
            }
            // The response has only a part of the batch.
            None if self.shares_batch(&first) => self.repair.tail,
            None if first.base_offset < committed || Some(first.partition_leader_epoch) <= self.log.latest_epoch() => {
                TailCheck::Done
            }
            // The batch contradicts its leader's epochs, so it is corrupt. This log may have the only intact copy.
            None if first.last_offset() < epoch_end => TailCheck::Done,
            None if committed.max(asked.fetch_offset) < end => {
                let offset = committed.max(asked.fetch_offset);
                return Some(self.plan_truncation(asked, offset, fetched.log_start_offset, fetched.high_watermark));
            }
            None => TailCheck::EndsInGap,
        };
        Some(Follow::On)
    }

    /// Whether the leader's batch belongs to this log's history. This log may have been copied too, and then has too
    /// low an epoch for the offsets in its own gaps.
    fn shares_batch(&self, theirs: &BatchHeader) -> bool {
        let possible = self.log.epochs().epoch_for_offset(theirs.base_offset)..=self.log.latest_epoch();
        theirs.base_offset < self.log.log_end_offset()
            && (theirs.is_legacy() || possible.contains(&Some(theirs.partition_leader_epoch)))
    }
}
