//! The checks that precede a read for a follower or a consumer. Any thread can run them on a published view.

use super::PartitionView;
use ottla_base::errors::KafkaError;
use ottla_storage::log::{CompactionReport, OffsetAndEpoch};

/// A request's leader epoch when its sender knows none.
const NO_EPOCH: i32 = -1;

impl PartitionView {
    /// Checks the request's leader epoch and the replica's role (`Partition.localLogWithEpochOrThrow`).
    pub fn check_leader(&self, current_leader_epoch: i32, only_from_leader: bool) -> Result<(), KafkaError> {
        if current_leader_epoch != NO_EPOCH {
            if current_leader_epoch < self.leader_epoch {
                return Err(KafkaError::FencedLeaderEpoch);
            }
            if current_leader_epoch > self.leader_epoch {
                return Err(KafkaError::UnknownLeaderEpoch);
            }
        }
        if only_from_leader && !self.is_leader {
            return Err(KafkaError::NotLeaderOrFollower);
        }
        Ok(())
    }

    /// Returns the high watermark to send to a follower at `fetch_offset`. A higher one makes the follower of a
    /// compacted log check its tail and perhaps truncate it, which must not happen while it holds offsets that are lost
    /// here.
    pub fn high_watermark_for(&self, fetch_offset: i64) -> i64 {
        let high_watermark = self.log.high_watermark;
        if self.is_compacted && self.log.lost.overlaps(0..fetch_offset) {
            high_watermark.min(fetch_offset)
        } else {
            high_watermark
        }
    }

    /// Returns what a follower needs to detect whether it has missed tombstones or markers. A topic that is no longer
    /// compacted still reports those that were removed.
    pub fn compaction_report(&self) -> Option<CompactionReport> {
        Some(self.log.compaction).filter(|report| self.is_compacted || report.purged_end > 0)
    }

    /// Returns this log's end of the reader's last epoch, if the two logs diverge (KIP-595).
    pub fn diverging(
        &self,
        last_fetched_epoch: Option<i32>,
        fetch_offset: i64,
    ) -> Result<Option<OffsetAndEpoch>, KafkaError> {
        let Some(epoch) = last_fetched_epoch else { return Ok(None) };
        match self.log.end_offset_for_epoch(epoch) {
            // The reader is ahead of every epoch that is known here.
            None => Err(KafkaError::OffsetOutOfRange),
            Some(_) if fetch_offset < self.log.log_start_offset => Err(KafkaError::OffsetOutOfRange),
            Some(end) => Ok((end.epoch < epoch || end.offset < fetch_offset).then_some(end)),
        }
    }
}
