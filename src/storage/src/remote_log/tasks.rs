//! Decides the next copy, the log start offset that retention leaves, and the segments to delete.
//!
//! Precondition: `__remote_log_metadata` has been replayed at least as far as it was committed when this process
//! started.

use super::{RemoteSegment, State, TieredLog};
use crate::log::{ClosedSegment, EpochEntry, LogConfig, StorageError};
use ottla_base::ids::Uuid;
use std::sync::Arc;

/// The next step for a log whose start offset is neither in a remote segment nor in a local one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Repair {
    /// The leader epoch checkpoint was lost. These epochs precede the known ones.
    Epochs(Vec<EpochEntry>),
    /// The log start offset had reached this offset before a crash, or on a former leader.
    Start(i64),
    /// Records of `__remote_log_metadata` are lost. Only an operator may give up their offsets.
    Impossible,
}

/// The metrics of one tiered partition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RemoteLogStats {
    pub copy_lag_bytes: u64,
    pub copy_lag_segments: u64,
    pub delete_lag_bytes: u64,
    pub delete_lag_segments: u64,
    pub segments: u64,
    pub bytes: u64,
}

impl TieredLog<'_> {
    /// Returns the next repair, if the log needs one. The caller applies it and asks again.
    pub fn next_repair(&self) -> Option<Repair> {
        let start = self.log.log_start_offset;
        let local_start = self.log.local_start_offset;
        if start == local_start || self.part_at(start).is_some() {
            return None;
        }
        let mut shared =
            self.remote.finished_from(start).filter(|it| self.shared_end(it) > it.offsets.start.max(start));
        let first = shared.next().map_or(local_start, |segment| segment.offsets.start).min(local_start);
        if first.min(self.remote.deleted_end) > start {
            return Some(Repair::Start(first.min(self.remote.deleted_end)));
        }
        let earliest = self.log.epochs.earliest();
        let known_from = earliest.map_or(local_start, |entry| entry.start_offset);
        let older = |segment: &Arc<RemoteSegment>| {
            let older: Vec<_> = segment.epochs.iter().filter(|it| it.start_offset < known_from).copied().collect();
            older.last().is_some_and(|last| earliest.is_none_or(|it| last.epoch <= it.epoch)).then_some(older)
        };
        // Prefer the lineage of the later leader, which is the one that has survived.
        let before = self.remote.finished_at(known_from - 1).filter(|_| known_from > start).filter_map(older);
        if let Some(older) = before.max_by_key(|older| older.last().map(|last| last.epoch)) {
            return Some(Repair::Epochs(older));
        }
        let passed = first.min(known_from);
        Some(if passed > start { Repair::Start(passed) } else { Repair::Impossible })
    }

    /// Returns the closed segments that are not completely copied.
    fn uncopied(&self) -> impl Iterator<Item = ClosedSegment> {
        self.log.closed_segments(self.copied_end())
    }

    /// Returns the segment that a leader copies now. It ends at or below the last stable offset.
    pub fn next_copy(&self, config: &LogConfig, wall_ms: i64) -> Result<Option<ClosedSegment>, StorageError> {
        let next = self.uncopied().next().filter(|next| next.offsets.end <= self.log.last_stable_offset);
        let (Some(tiering), Some(next)) = (config.copying(), next) else { return Ok(None) };
        let lag_ms = tiering.copy_lag_ms;
        let lag_bytes = tiering.copy_lag_bytes;
        let age_ms = wall_ms.saturating_sub(next.max_timestamp()?);
        let is_due = lag_ms == 0
            || lag_bytes == 0
            || (lag_ms > 0 && !(0..lag_ms).contains(&age_ms))
            || (lag_bytes > 0 && self.log.size_from(next.offsets.end) >= lag_bytes.unsigned_abs());
        Ok(is_due.then_some(next))
    }

    /// Returns the finished segments in this lineage, each with its end and its bytes. Overlaps count once.
    fn retained(&self) -> impl Iterator<Item = (&Arc<RemoteSegment>, i64, u64)> {
        let mut counted_end = 0;
        self.remote.finished_from(self.log.log_start_offset).filter_map(move |segment| {
            let from = segment.offsets.start.max(counted_end);
            let end = self.shared_end(segment);
            let share = u128::try_from(end - from).ok().filter(|share| *share > 0)?;
            counted_end = end;
            let bytes = u128::from(segment.size) * share / (segment.offsets.end - segment.offsets.start) as u128;
            Some((segment, end, bytes as u64))
        })
    }

    /// Returns the bytes of the log, remote and local.
    fn size(&self) -> u64 {
        let (remote_bytes, remote_end) = self.retained().fold((0, 0), |(sum, _), (_, end, bytes)| (sum + bytes, end));
        remote_bytes + self.log.size_from(remote_end)
    }

    /// Returns the log start offset that `retention.*` asks for. A leader moves it before it deletes any segment.
    pub fn retained_start(&self, config: &LogConfig, wall_ms: i64) -> i64 {
        let mut start = self.log.log_start_offset;
        let mut excess = u64::try_from(config.retention_bytes).map_or(0, |limit| self.size().saturating_sub(limit));
        for (segment, end, bytes) in self.retained().filter(|_| config.delete) {
            let is_old =
                config.retention_ms >= 0 && wall_ms.saturating_sub(segment.max_timestamp) > config.retention_ms;
            if !(is_old || excess >= bytes.max(1)) || end > self.log.high_watermark {
                return start;
            }
            start = start.max(end);
            excess = excess.saturating_sub(bytes);
        }
        // Only an operator may give up offsets that neither the store nor the disk has.
        if config.delete && start >= self.log.local_start_offset {
            self.retained_local_start(start, config, wall_ms)
        } else {
            start
        }
    }

    /// Applies retention to the local segments from `start` on. Expired segments need no copy, so retention frees the
    /// disks while the store is unreachable.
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
            start = start.max(end);
            later_bytes = Some(later);
        }
        start
    }

    /// Returns the segments that the leader of `leader_epoch` deletes, oldest first. It spares the one that is
    /// `uploading`.
    pub fn garbage(&self, leader_epoch: i32, uploading: Option<Uuid>) -> impl Iterator<Item = &Arc<RemoteSegment>> {
        let start = self.log.log_start_offset;
        self.remote.all().filter(move |segment| {
            let from = segment.offsets.start.max(start);
            let end = segment.offsets.end;
            // A stale leader must not delete segments of later epochs.
            let is_spared = segment.last_epoch() > leader_epoch || Some(segment.key.id) == uploading;
            match segment.state {
                State::DeleteStarted | State::DeleteFinished => true,
                _ if is_spared => false,
                State::CopyFinished => end <= start,
                // A former leader may finish this copy before its deletion is recorded, and replicas would rely on it.
                State::CopyStarted => {
                    from >= end || (self.covered_end(from, end) >= end && self.is_superseded(segment))
                }
            }
        })
    }

    /// Whether an overlapping copy was finished after the `unfinished` one began. If not, the unfinished copy must be
    /// kept, because it may be the replacement for a missing one.
    fn is_superseded(&self, unfinished: &RemoteSegment) -> bool {
        let later = self.remote.finished_from(unfinished.offsets.start);
        let mut overlapping = later.take_while(|it| it.offsets.start < unfinished.offsets.end);
        overlapping.any(|it| self.remote.rank(it) > self.remote.rank(unfinished))
    }

    /// Returns the segments beyond the log start whose epochs all precede the log's: an unclean election has abandoned
    /// their lineage. A leader deletes them beside its [`TieredLog::garbage`], but only when retention would: if it has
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
    pub fn census(&self, config: &LogConfig, leader_epoch: i32) -> RemoteLogStats {
        let sum = |(count, sum): (u64, u64), bytes: u64| (count + 1, sum + bytes);
        let waiting = self.uncopied().filter(|_| config.copying().is_some());
        let (copy_lag_segments, copy_lag_bytes) = waiting.map(|segment| segment.size).fold((0, 0), sum);
        let (delete_lag_segments, delete_lag_bytes) =
            self.garbage(leader_epoch, None).map(|it| it.size).fold((0, 0), sum);
        let (segments, bytes) = self.remote.all().map(|segment| segment.size).fold((0, 0), sum);
        RemoteLogStats { copy_lag_bytes, copy_lag_segments, delete_lag_bytes, delete_lag_segments, segments, bytes }
    }
}
