//! Finds the part of a log that can be cleaned, and decides whether it is due. This works on a snapshot of the log.

use crate::log::error::ReadError;
use crate::log::segment::Segment;
use crate::log::{LogConfig, LogSnapshot};
use std::sync::Arc;

/// The cleanable part of a log (`LogToClean`, `LogCleanerManager.cleanableOffsets`).
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Candidate {
    /// The offset below which the log has been cleaned before.
    pub first_dirty_offset: i64,
    /// The first offset that must not be cleaned.
    pub first_uncleanable_offset: i64,
    /// Whether the checkpoint lies outside the log, and must be reset to `first_dirty_offset`.
    pub reset_checkpoint: bool,
    /// Whether a dirty segment is older than `max.compaction.lag.ms`.
    pub need_compaction_now: bool,
    /// Bytes that were cleaned before.
    pub clean_bytes: u64,
    /// Bytes that can be cleaned.
    pub cleanable_bytes: u64,
    /// Whether more of the log may become cleanable as time passes, even without appends.
    pub waits_for_time: bool,
}

impl Candidate {
    /// Computes a log's cleanable range. `checkpoint` is where its last cleaning ended.
    pub fn of(
        log: &LogSnapshot,
        config: &LogConfig,
        checkpoint: Option<i64>,
        now_ms: i64,
    ) -> Result<Candidate, ReadError> {
        let start = log.local_start_offset;
        let checkpoint = checkpoint.unwrap_or(start);
        let reset_checkpoint = checkpoint < start || checkpoint > log.log_end_offset;
        let first_dirty_offset = if reset_checkpoint { start } else { checkpoint };
        let active = log.segments.last().map_or(0, |s| s.base_offset);
        let dirty = || sealed_from(log, first_dirty_offset);
        let mut uncleanable = log.last_stable_offset.min(active);
        let lag = config.min_compaction_lag_ms.max(0);
        if lag > 0 {
            for segment in dirty() {
                if !segment.is_older_than(lag - 1, now_ms)? {
                    uncleanable = uncleanable.min(segment.base_offset);
                    break;
                }
            }
        }
        let uncleanable = uncleanable.max(first_dirty_offset);
        let mut need_compaction_now = false;
        if config.max_compaction_lag_ms != i64::MAX {
            let until = now_ms.saturating_sub(config.max_compaction_lag_ms.max(0));
            for segment in dirty() {
                let first = segment.scan(0, segment.size())?.next()?.map_or(-1, |batch| batch.header.max_timestamp);
                need_compaction_now |= first > 0 && first < until;
            }
        }
        let first_uncleanable_offset = sealed_from(log, uncleanable).next().map_or(active, |s| s.base_offset);
        let bytes = |segments: &[Arc<Segment>]| segments.iter().map(|s| s.size()).sum();
        let clean_bytes = bytes(between(log, -1, first_dirty_offset));
        let cleanable = between(log, first_dirty_offset.min(first_uncleanable_offset), first_uncleanable_offset);
        let cleanable_bytes = if log.lost.is_empty() { bytes(cleanable) } else { 0 };
        Ok(Candidate {
            first_dirty_offset,
            first_uncleanable_offset,
            reset_checkpoint,
            need_compaction_now,
            clean_bytes,
            cleanable_bytes,
            waits_for_time: (lag > 0 || config.max_compaction_lag_ms != i64::MAX) && dirty().next().is_some(),
        })
    }

    /// Returns how dirty the log is, from 0 to 1.
    pub fn cleanable_ratio(&self) -> f64 {
        match self.clean_bytes + self.cleanable_bytes {
            0 => 0.0,
            total => self.cleanable_bytes as f64 / total as f64,
        }
    }

    /// Whether the log needs cleaning.
    pub fn is_due(&self, config: &LogConfig) -> bool {
        (self.need_compaction_now && self.cleanable_bytes > 0)
            || self.cleanable_ratio() > config.min_cleanable_dirty_ratio
    }
}

/// Returns the segments from the one that holds `from` to the last that begins below `to` (`LogSegments.values`).
pub(super) fn between(log: &LogSnapshot, from: i64, to: i64) -> &[Arc<Segment>] {
    let first = log.segments.partition_point(|s| s.base_offset <= from).saturating_sub(1);
    let end = log.segments.partition_point(|s| s.base_offset < to);
    if from >= to { &[] } else { log.segments.get(first..end).unwrap_or(&[]) }
}

/// Returns the closed segments from the one that holds `from` on (`LogSegments.nonActiveLogSegmentsFrom`).
fn sealed_from(log: &LogSnapshot, from: i64) -> impl Iterator<Item = &Arc<Segment>> {
    let active = log.segments.last().map_or(0, |s| s.base_offset);
    between(log, from, active).iter()
}
