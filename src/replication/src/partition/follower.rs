//! How a follower handles fetch responses (`AbstractFetcherThread`, `ReplicaFetcherThread`).
//!
//! Divergence is detected in the fetch itself (KIP-595): the follower sends the epoch of its last record, the leader
//! responds with its end offset for that epoch, and the follower truncates what lies beyond (`divergence`).
//!
//! Invariants
//! - The high watermark advances only over records that the leader has confirmed: a response with a diverging epoch
//!   does not move it (KAFKA-14704).
//! - A response applies only to the role, epoch and position of its request.

use super::suspect_batch::{LogEnd, first_suspect_batch, with_corrected_offset};
use super::tail_check::TailCheck;
use super::{FetchWait, Partition, ReadBound, Role};
use bytes::Bytes;
use ottla_base::clock::Now;
use ottla_record::batch::BatchHeader;
use ottla_storage::log::{
    AppendError, CompactionReport, EpochCache, LogError, OffsetAndEpoch, ReadError, StorageError,
};
use std::ops::Range;
use thiserror::Error;

/// Where a follower fetches next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FetchPosition {
    pub leader: i32,
    pub leader_epoch: i32,
    pub fetch_offset: i64,
    /// The epoch of the last record; `None` if the log is empty.
    pub last_fetched_epoch: Option<i32>,
    pub log_start_offset: i64,
    /// Whether the follower has rejected a suspect batch at this offset, and is refetching it immediately to confirm
    /// it.
    pub is_confirming: bool,
}

/// A successful fetch response for one partition.
#[derive(Clone, Debug)]
pub struct Fetched {
    /// Complete batches, except that the last may be partial.
    pub records: Bytes,
    pub high_watermark: i64,
    pub log_start_offset: i64,
    /// The leader's end offset of the last common epoch, if the logs diverge.
    pub diverging: Option<OffsetAndEpoch>,
    /// What the leader's compaction has removed. Kafka reports nothing.
    pub compaction: Option<CompactionReport>,
}

impl Fetched {
    /// Whether applying this response may restart the log, and so wait for a sync: the leader's log starts inside
    /// the first batch.
    pub fn may_restart_log(&self, asked: &FetchPosition) -> bool {
        asked.fetch_offset <= asked.log_start_offset.max(self.log_start_offset)
            && BatchHeader::parse_stored(&self.records).is_ok_and(|first| first.base_offset < asked.fetch_offset)
    }
}

/// A follower's next action.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Follow {
    /// Keep fetching.
    On,
    /// Truncate to this offset ([`Partition::truncate`]). Lower the checkpointed recovery point to it first: the
    /// records that replace the truncated ones are not synced yet.
    Truncate(i64),
    /// Back off: the response brought no progress, and a retry would get the same one.
    Wait,
    /// Replace the lost offsets with the refetched records ([`Partition::begin_replacement`]).
    Repair,
}

/// Why a follower cannot continue.
#[derive(Debug, Error)]
pub enum FollowError {
    #[error(transparent)]
    Append(#[from] AppendError),
    #[error(transparent)]
    Log(#[from] LogError),
}

impl FollowError {
    /// Returns the disk error, if that is the cause.
    pub fn storage(&self) -> Option<&StorageError> {
        match self {
            FollowError::Append(AppendError::Storage(error)) => Some(error),
            FollowError::Append(_) => None,
            FollowError::Log(error) => error.storage(),
        }
    }
}

impl<P, F: FetchWait> Partition<P, F> {
    /// Returns the next fetch position; `None` unless this replica follows a leader.
    pub fn fetch_position(&self) -> Option<FetchPosition> {
        let Role::Follower { epoch, leader } = self.role else { return None };
        if leader < 0 || self.log.is_offline() || self.repair.is_replacing {
            return None;
        }
        let end = self.log.log_end_offset();
        let repair_offset = self.repair_offset().or(self.repair.tail.fetch_offset(end));
        // Send no last fetched epoch during a repair or a tail check, or if the confirmed log ends in lost offsets:
        // their epoch may be unknown here.
        let is_settled =
            repair_offset.is_some() || self.repair.is_end_confirmed && self.log.lost().overlaps(end - 1..end);
        let fetch_offset = repair_offset.unwrap_or(end);
        Some(FetchPosition {
            leader,
            leader_epoch: epoch,
            fetch_offset,
            last_fetched_epoch: self.log.latest_epoch().filter(|_| !is_settled),
            log_start_offset: self.log.log_start_offset(),
            is_confirming: self
                .repair
                .suspect_batch
                .is_some_and(|suspect_batch| suspect_batch.is_rejected_at(fetch_offset)),
        })
    }

    /// Applies the leader's response to a fetch from `asked`.
    pub fn on_fetched(&mut self, asked: &FetchPosition, fetched: &Fetched, now: Now) -> Result<Follow, FollowError> {
        let previous_response = self.note_response(now);
        if !self.fetch_position().is_some_and(|position| self.applies_at(position, asked, fetched)) {
            return Ok(Follow::On);
        }
        let source = fetched.compaction.unwrap_or(CompactionReport::unknown_below(i64::MAX, asked.leader_epoch));
        if self.repair_offset().is_some() {
            if !self.continues_full_copy(asked, fetched, source) {
                return Ok(Follow::On);
            }
            return self.on_repair_fetched(asked, fetched, now);
        }
        if let Some(follow) = self.on_tail_fetched(asked, fetched, source.unclean_epoch) {
            return Ok(follow);
        }
        if let Some(theirs) = fetched.diverging {
            let offset = self.truncation_offset(theirs);
            if self.begin_check_for_absent_epoch(offset, theirs, fetched) {
                return Ok(Follow::On);
            }
            return Ok(self.plan_truncation(asked, offset, fetched.log_start_offset, fetched.high_watermark));
        }
        if self.is_tail_in_doubt(asked, fetched) || self.detect_missed_deletions(fetched, source, now) {
            return Ok(Follow::On);
        }
        let is_caught_up = self.log.config().compact && asked.fetch_offset >= fetched.high_watermark;
        if let Some(previous) = previous_response.filter(|_| is_caught_up) {
            // This response may have been delayed, but its request was sent after the previous one arrived.
            self.log.set_caught_up(fetched.compaction.is_none().then_some(previous.wall_ms));
        }
        self.repair.is_end_confirmed = true;
        self.refuses_truncation = false;
        let before = self.log.log_end_offset();
        let suspect_batch = self.repair.suspect_batch;
        let records = self.trusted_prefix(asked, fetched, self.log.latest_epoch());
        if !records.is_empty() {
            self.log.set_source(source, fetched.high_watermark, asked.leader_epoch);
            let appended = self.append_fetched(&Fetched { records, ..*fetched }, asked.leader_epoch, now);
            if asked.is_confirming && self.log.log_end_offset() == before {
                // Keep the first batch confirmed. Otherwise the position would alternate, which resets the backoff.
                self.repair.suspect_batch = suspect_batch;
            }
            if self.log.log_end_offset() > before {
                self.repair.tail = TailCheck::Done;
            }
            appended?;
            self.last_truncation = self.last_truncation.and_then(|last| last.after_append_from(asked.leader));
        }
        // The high watermark never goes back, although a new leader's may be lower than this replica's.
        let high_watermark = fetched.high_watermark.min(self.log.log_end_offset()).max(self.log.high_watermark());
        let moved = high_watermark > self.log.high_watermark();
        self.log.set_high_watermark(high_watermark);
        self.log.increment_log_start_offset(fetched.log_start_offset.min(high_watermark))?;
        if self.log.log_end_offset() > before || moved {
            self.wake(ReadBound::HighWatermark, u64::MAX);
            self.wake(ReadBound::LastStableOffset, u64::MAX);
        }
        self.check_follower();
        Ok(Follow::On)
    }

    /// Whether the response to a fetch from `asked` applies to this follower, which is now at `position`.
    fn applies_at(&self, position: FetchPosition, asked: &FetchPosition, fetched: &Fetched) -> bool {
        // Retention moves the log's start between fetches. Records are fetched again, but a fetch session sends the
        // leader's offsets only once, and DeleteRecords would wait for this follower until the next append.
        let has_only_offsets = fetched.records.is_empty()
            && fetched.diverging.is_none()
            && asked.fetch_offset == self.log.log_end_offset();
        let log_start_offset = if has_only_offsets { asked.log_start_offset } else { position.log_start_offset };
        FetchPosition { log_start_offset, ..position } == *asked
    }

    /// Returns the records before the first suspect batch ([`super::suspect_batch`]). `epoch` is that of the record
    /// before them.
    pub(super) fn trusted_prefix(&mut self, asked: &FetchPosition, fetched: &Fetched, epoch: Option<i32>) -> Bytes {
        let start = self.log.log_start_offset().max(fetched.log_start_offset);
        let end = LogEnd {
            offset: asked.fetch_offset,
            epoch: epoch.filter(|_| start < asked.fetch_offset),
            leader_epoch: asked.leader_epoch,
            high_watermark: fetched.high_watermark,
            has_gaps: self.log.config().compact || self.repair.has_confirmed_gap,
        };
        let is_resent = !end.has_gaps && self.repair.suspect_batch.is_some_and(|it| it.is_rejected_at(end.offset));
        let corrected = is_resent.then(|| with_corrected_offset(&fetched.records, end.offset)).flatten();
        let records = corrected.as_ref().unwrap_or(&fetched.records);
        let suspect_batch = first_suspect_batch(records, end, self.repair.suspect_batch);
        if corrected.is_some() && suspect_batch.is_none_or(|(position, _)| position > 0) {
            tracing::warn!(
                "The leader of {}, broker {}, has a batch with a corrupt base offset near offset {}. This replica \
                 derives the correct offset from the next batch, and continues. Check that broker's disk, and move the \
                 leadership.",
                self.log.dir().display(),
                asked.leader,
                end.offset
            );
        }
        self.repair.suspect_batch = suspect_batch.map(|(_, suspect_batch)| suspect_batch).or(self.repair.suspect_batch);
        let taken = records.slice(..suspect_batch.map_or(records.len(), |(position, _)| position));
        self.repair.has_confirmed_gap |= BatchHeader::parse_stored(&taken).is_ok_and(|it| it.base_offset > end.offset);
        taken
    }

    fn append_fetched(&mut self, fetched: &Fetched, leader_epoch: i32, now: Now) -> Result<(), FollowError> {
        let start = self.log.log_start_offset();
        let end = self.log.log_end_offset();
        // Records below the leader's log start offset are of no use here either.
        let has_nothing = start == end || end <= fetched.log_start_offset;
        match self.log.append_as_follower(&fetched.records, leader_epoch, now) {
            // The leader's log starts inside a batch (DeleteRecords; KAFKA-6975), so this log has to begin with that
            // batch too.
            Err(AppendError::UnexpectedAppendOffset { first_offset, last_offset, .. })
                if has_nothing && first_offset < end && last_offset >= end =>
            {
                self.log.truncate_fully_and_start_at(first_offset, Some(end), now)?;
                if let Err(error) = self.log.append_as_follower(&fetched.records, leader_epoch, now) {
                    // The disk may be full. Restore the empty log with its old end offset.
                    self.log.truncate_fully_and_start_at(end, None, now)?;
                    return Err(error.into());
                }
            }
            other => {
                other?;
            }
        }
        Ok(())
    }

    /// Handles OFFSET_OUT_OF_RANGE. The leader's log spans `start` to `end`.
    pub fn on_out_of_range(
        &mut self,
        asked: &FetchPosition,
        start: i64,
        end: i64,
        now: Now,
    ) -> Result<Follow, FollowError> {
        if self.fetch_position() != Some(*asked) {
            return Ok(Follow::On);
        }
        if self.repair_offset().is_some() {
            // The leader has deleted the lost offsets, so this replica need not have them either.
            if self.is_stale() {
                self.log.set_high_watermark(start.max(self.log.high_watermark()));
            }
            let has_moved = self.log.increment_log_start_offset(start.min(self.log.high_watermark()))?;
            return Ok(if has_moved { Follow::On } else { self.skip_repair(0..start.max(asked.fetch_offset + 1)) });
        }
        if self.repair.tail.abandon() {
            return Ok(Follow::On);
        }
        if end < asked.fetch_offset {
            // Only an unclean leader can have less than its follower.
            return Ok(self.plan_truncation(asked, end, start, end));
        }
        if start > asked.fetch_offset {
            self.log.truncate_fully_and_start_at(start, None, now)?;
            self.check_follower();
        } else if let Some(offset) = self.last_batch_beyond(asked.leader_epoch).filter(|offset| *offset >= start) {
            // Truncate the batch with the impossible epoch. The leader would never confirm that epoch, and can send the
            // batch again.
            self.repair.is_end_confirmed = false;
            return Ok(Follow::Truncate(offset));
        }
        Ok(Follow::On)
    }

    /// Returns the base offset of the last batch, if it alone has a later epoch than `leader_epoch`. No CRC covers that
    /// field, and recovery has no later batch to compare it with.
    fn last_batch_beyond(&mut self, leader_epoch: i32) -> Option<i64> {
        let offset = self.log.epochs().entries().iter().find(|entry| entry.epoch > leader_epoch)?.start_offset;
        let end = self.log.log_end_offset();
        let is_last = match self.log.snapshot().read(offset, 1, end, true) {
            Ok(plan) => BatchHeader::parse_stored(&plan.read_all().ok()?).ok()?.next_offset() == end,
            Err(error) => matches!(error, ReadError::Lost { offsets, .. } if offsets.end == end),
        };
        is_last.then_some(offset)
    }

    /// Restarts the log after `remote`, because the leader has the requested offset only in remote storage.
    pub fn start_after_remote(
        &mut self,
        asked: &FetchPosition,
        remote: Range<i64>,
        (epochs, producers): (EpochCache, &[u8]),
        now: Now,
    ) -> Result<(), FollowError> {
        if self.fetch_position() != Some(*asked) || self.log.config().tiering.is_none() {
            return Ok(());
        }
        if self.repair_offset().is_some() {
            // Retention drops the corrupt segments once they are known to be in remote storage. The rest of the log
            // stays.
            self.repair.patch = None;
            self.skip_repair(0..remote.end.max(asked.fetch_offset + 1));
            return Ok(());
        }
        self.log.start_after_remote(remote, epochs, producers, now)?;
        self.check_follower();
        Ok(())
    }
}
