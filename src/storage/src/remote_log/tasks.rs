//! What is due for a tiered log: the next copy, the start that retention leaves, and the segments to delete (`RemoteLogManager`'s tasks).
//!
//! Precondition: all records of `__remote_log_metadata` that were committed when this process started have been replayed.

use super::{RemoteSegment, State, TieredLog};
use crate::log::{ClosedSegment, EpochEntry, LogConfig, StorageError};
use ottla_base::ids::Uuid;
use std::sync::Arc;

/// What is to be done if no remote segment has the log start offset, although the local ones do not have it either.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Mending {
    /// The checkpoint of the epochs was lost. These come before the known ones.
    Epochs(Vec<EpochEntry>),
    /// The log had started here before a crash, or at its former leader.
    Start(i64),
    /// Records of `__remote_log_metadata` are lost. To give up the offsets is for people to decide.
    Impossible,
}

/// For the metrics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Census {
    pub copy_lag_bytes: u64,
    pub copy_lag_segments: u64,
    pub delete_lag_bytes: u64,
    pub delete_lag_segments: u64,
    pub segments: u64,
    pub bytes: u64,
}

impl TieredLog<'_> {
    /// `None` if all is well. After each step there may be another one.
    pub fn mending(&self) -> Option<Mending> {
        let (start, local_start) = (self.log.log_start_offset, self.log.local_start_offset);
        if start == local_start || self.part_at(start).is_some() {
            return None;
        }
        let mut shared =
            self.remote.finished_from(start).filter(|it| self.shared_end(it) > it.offsets.start.max(start));
        let first = shared.next().map_or(local_start, |segment| segment.offsets.start).min(local_start);
        if first.min(self.remote.deleted_end) > start {
            return Some(Mending::Start(first.min(self.remote.deleted_end)));
        }
        let earliest = self.log.epochs.earliest();
        let known_from = earliest.map_or(local_start, |entry| entry.start_offset);
        let older = |segment: &Arc<RemoteSegment>| {
            let older: Vec<_> = segment.epochs.iter().filter(|it| it.start_offset < known_from).copied().collect();
            older.last().is_some_and(|last| earliest.is_none_or(|it| last.epoch <= it.epoch)).then_some(older)
        };
        // Of two histories, that of the later leader has gone on.
        let before = self.remote.finished_at(known_from - 1).filter(|_| known_from > start).filter_map(older);
        if let Some(older) = before.max_by_key(|older| older.last().map(|last| last.epoch)) {
            return Some(Mending::Epochs(older));
        }
        let passed = first.min(known_from);
        Some(if passed > start { Mending::Start(passed) } else { Mending::Impossible })
    }

    /// The closed segments that are not wholly copied.
    fn uncopied(&self) -> impl Iterator<Item = ClosedSegment> {
        self.log.closed_segments(self.copied_end())
    }

    /// The segment that a leader uploads now. All its transactions are decided.
    pub fn next_copy(&self, config: &LogConfig, wall_ms: i64) -> Result<Option<ClosedSegment>, StorageError> {
        let next = self.uncopied().next().filter(|next| next.offsets.end <= self.log.last_stable_offset);
        let (Some(tiering), Some(next)) = (config.copying(), next) else { return Ok(None) };
        let (lag_ms, lag_bytes) = (tiering.copy_lag_ms, tiering.copy_lag_bytes);
        let age_ms = wall_ms.saturating_sub(next.max_timestamp()?);
        let is_due = lag_ms == 0
            || lag_bytes == 0
            || (lag_ms > 0 && !(0..lag_ms).contains(&age_ms))
            || (lag_bytes > 0 && self.log.size_from(next.offsets.end) >= lag_bytes.unsigned_abs());
        Ok(is_due.then_some(next))
    }

    /// The finished segments of this log, each with its end and its bytes. Offsets that two have count once.
    fn retained(&self) -> impl Iterator<Item = (&Arc<RemoteSegment>, i64, u64)> {
        let mut counted_end = 0;
        self.remote.finished_from(self.log.log_start_offset).filter_map(move |segment| {
            let (from, end) = (segment.offsets.start.max(counted_end), self.shared_end(segment));
            let share = u128::try_from(end - from).ok().filter(|share| *share > 0)?;
            counted_end = end;
            let bytes = u128::from(segment.size) * share / (segment.offsets.end - segment.offsets.start) as u128;
            Some((segment, end, bytes as u64))
        })
    }

    /// The bytes of the log, in remote storage and on disk.
    fn size(&self) -> u64 {
        let (remote_bytes, remote_end) = self.retained().fold((0, 0), |(sum, _), (_, end, bytes)| (sum + bytes, end));
        remote_bytes + self.log.size_from(remote_end)
    }

    /// Where `retention.ms` and `retention.bytes` have a leader's log start. That comes before any segment is deleted.
    pub fn retained_start(&self, config: &LogConfig, wall_ms: i64) -> i64 {
        let mut start = self.log.log_start_offset;
        let mut excess = u64::try_from(config.retention_bytes).map_or(0, |limit| self.size().saturating_sub(limit));
        for (segment, end, bytes) in self.retained().filter(|_| config.delete) {
            let is_old =
                config.retention_ms >= 0 && wall_ms.saturating_sub(segment.max_timestamp) > config.retention_ms;
            if !(is_old || excess >= bytes.max(1)) || end > self.log.high_watermark {
                return start;
            }
            (start, excess) = (start.max(end), excess.saturating_sub(bytes));
        }
        // Offsets that neither the store nor the disk has are for an operator to give up.
        if config.delete && start >= self.log.local_start_offset {
            self.retained_local_start(start, config, wall_ms)
        } else {
            start
        }
    }

    /// Goes on from `start`, with nothing left in remote storage. Expired segments need no copy, so retention frees
    /// the disks while the store is away.
    fn retained_local_start(&self, mut start: i64, config: &LogConfig, wall_ms: i64) -> i64 {
        let mut later_bytes = None;
        for segment in self.log.closed_segments(start) {
            let end = segment.offsets.end;
            let later = later_bytes.map_or_else(|| self.log.size_from(end), |it: u64| it.saturating_sub(segment.size));
            let is_old = |newest: i64| wall_ms.saturating_sub(newest) > config.retention_ms;
            let is_expired = u64::try_from(config.retention_bytes).is_ok_and(|limit| later >= limit)
                || (config.retention_ms >= 0 && segment.max_timestamp().is_ok_and(is_old));
            if !is_expired || end > self.log.high_watermark {
                break;
            }
            (start, later_bytes) = (start.max(end), Some(later));
        }
        start
    }

    /// The segments that the leader of `leader_epoch` deletes, oldest first. It may be uploading one.
    pub fn garbage(&self, leader_epoch: i32, uploading: Option<Uuid>) -> impl Iterator<Item = &Arc<RemoteSegment>> {
        let start = self.log.log_start_offset;
        self.remote.all().filter(move |segment| {
            let (from, end) = (segment.offsets.start.max(start), segment.offsets.end);
            // A stale leader must not delete segments of later epochs.
            let is_another_matter = segment.last_epoch() > leader_epoch || Some(segment.key.id) == uploading;
            match segment.state {
                State::DeleteStarted | State::DeleteFinished => true,
                _ if is_another_matter => false,
                State::CopyFinished => end <= start,
                // A former leader may finish it before its deletion is recorded, and replicas would rely on it.
                State::CopyStarted => from >= end || (self.covered_end(from, end) >= end && self.is_overtaken(segment)),
            }
        })
    }

    /// Whether another copy of its offsets was finished after this one began. If not, it may replace a missing copy.
    fn is_overtaken(&self, unfinished: &RemoteSegment) -> bool {
        let later = self.remote.finished_from(unfinished.offsets.start);
        let mut overlapping = later.take_while(|it| it.offsets.start < unfinished.offsets.end);
        overlapping.any(|it| self.remote.rank(it) > self.remote.rank(unfinished))
    }

    /// Returns the segments beyond the log start whose epochs all precede the log's: an unclean election has given up
    /// their history. A leader deletes them beside its [`TieredLog::garbage`], but only when retention would: if it has
    /// lost its disk, they are all that is left of the topic.
    pub fn abandoned(&self, config: &LogConfig, wall_ms: i64) -> impl Iterator<Item = &Arc<RemoteSegment>> {
        let start = self.log.log_start_offset;
        // Epochs that do not reach back to the start have lost their checkpoint, and prove nothing.
        let earliest = self.log.epochs.earliest().filter(|it| it.start_offset <= start).map(|it| it.epoch);
        let retention_ms = Some(config.retention_ms).filter(|ms| config.delete && *ms >= 0);
        let is_full = config.delete && u64::try_from(config.retention_bytes).is_ok_and(|limit| self.size() >= limit);
        self.remote.all().filter(move |segment| {
            let is_due = is_full || retention_ms.is_some_and(|ms| wall_ms.saturating_sub(segment.max_timestamp) > ms);
            is_due
                && segment.state < State::DeleteStarted
                && segment.offsets.end > start
                && earliest.is_some_and(|epoch| segment.last_epoch() < epoch)
        })
    }

    /// Returns the leader's copy and deletion lag.
    pub fn census(&self, config: &LogConfig, leader_epoch: i32) -> Census {
        let sum = |(count, sum): (u64, u64), bytes: u64| (count + 1, sum + bytes);
        let waiting = self.uncopied().filter(|_| config.copying().is_some());
        let (copy_lag_segments, copy_lag_bytes) = waiting.map(|segment| segment.size).fold((0, 0), sum);
        let (delete_lag_segments, delete_lag_bytes) =
            self.garbage(leader_epoch, None).map(|it| it.size).fold((0, 0), sum);
        let (segments, bytes) = self.remote.all().map(|segment| segment.size).fold((0, 0), sum);
        Census { copy_lag_bytes, copy_lag_segments, delete_lag_bytes, delete_lag_segments, segments, bytes }
    }
}
