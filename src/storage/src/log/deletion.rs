//! The one place that allows an open log to delete records.
//!
//! Each function that raises the log start offset, or truncates, removes or replaces a segment, takes a [`Permit`].
//! Only [`Log::permit`] makes one, after it has checked the evidence for the [`DeleteReason`]. A missing piece of
//! evidence is a bug in the caller: nothing is deleted, and the log goes offline.
//!
//! Invariant: no evidence rests on a file without a checksum. The offsets compared here come from checksummed
//! checkpoints and from this process, and the batches confirm a segment's age.
//!
//! Recovery runs before the log is open. It truncates only torn writes, and saves every intact batch that it removes in
//! an `aside-*` file.

use super::Log;
use super::error::{LogError, StorageError};
use super::integrity::salvage::KeptAside;
use super::repair::replacement::Replacement;
use super::segment::Segment;
use ottla_base::ids::Uuid;
use ottla_base::invariant::{self, Violation, require};
use std::ops::Range;

/// Why records are deleted.
#[derive(Clone, Copy, Debug)]
pub(super) enum DeleteReason<'a> {
    /// DeleteRecords, the leader, a coordinator or the retention of remote storage has set a new log start offset.
    NewStartOffset,
    /// The segments lie below the log start offset.
    BelowStartOffset,
    /// The segments are older than `retention.ms`.
    RetentionTime {
        wall_ms: i64,
    },
    /// The log is larger than `retention.bytes`.
    RetentionSize,
    InRemoteStorage,
    /// The leader does not have the records, and they are not known to be committed.
    Uncommitted,
    /// The leader does not have the records, and they have been copied to `aside-*` files.
    KeptAside(KeptAside),
    /// The log continues at an offset below which the leader has deleted everything, or has it in remote storage.
    Restart {
        offset: i64,
    },
    /// A compacted segment replaces the records.
    Compaction,
    /// Repaired segments replace the records.
    Repair(&'a Replacement),
    /// The metadata has deleted the topic with this id, or has moved its replica away.
    ReplicaRemoved {
        topic_id: Uuid,
    },
}

/// Proof that [`Log::permit`] has checked a deletion.
#[derive(Debug)]
pub(super) struct Permit(());

impl Log {
    /// Marks the log as a partition's replica, whose committed records may be the last copy. Other logs are copies
    /// that their owners may truncate freely: one that moves to another directory, and the metadata log.
    pub fn serve_as_replica(&mut self) {
        self.is_replica = true;
        self.store_history_if_compacted();
    }

    /// Allows the deletion of `offsets`, if the evidence supports `reason`.
    pub(super) fn permit(&mut self, offsets: Range<i64>, reason: DeleteReason<'_>) -> Result<Permit, LogError> {
        let check = |log: &Log| log.check_evidence(&offsets, reason);
        let Err(violation) = invariant::check(self, check, check) else { return Ok(Permit(())) };
        self.on_violation(violation.clone());
        Err(StorageError::Violated { path: self.dir(), violation }.into())
    }

    fn check_evidence(&self, offsets: &Range<i64>, reason: DeleteReason<'_>) -> Result<(), Violation> {
        let Log { log_start_offset: start, high_watermark: committed, .. } = *self;
        let (first, later) = self.segments.split_at(self.segments.partition_point(|it| it.base_offset < offsets.end));
        let may_expire = self.config.delete && offsets.end <= committed;
        let is_supported = match reason {
            DeleteReason::NewStartOffset => offsets.end <= committed,
            DeleteReason::BelowStartOffset => offsets.end <= start,
            DeleteReason::RetentionTime { wall_ms } => {
                let age_ms = self.config.retention_ms;
                let is_old = |segment: &Segment| segment.is_older_than(age_ms, wall_ms).unwrap_or(false);
                may_expire && age_ms >= 0 && first.iter().all(|segment| is_old(segment))
            }
            DeleteReason::RetentionSize => {
                let kept_bytes: u64 = later.iter().map(|segment| segment.size()).sum();
                may_expire && u64::try_from(self.config.retention_bytes).is_ok_and(|limit| kept_bytes >= limit)
            }
            DeleteReason::InRemoteStorage => offsets.end <= self.copied_end.max(start),
            DeleteReason::Uncommitted => offsets.start >= committed || !self.is_replica,
            DeleteReason::KeptAside(kept) => kept.from <= offsets.start,
            DeleteReason::Restart { offset } => offset >= committed || !self.is_replica,
            // A record may be superseded only by a newer one that is synced, and a loss must not become a legal gap.
            DeleteReason::Compaction => offsets.end <= self.durability.recovery_point && self.lost().is_empty(),
            DeleteReason::Repair(replacement) => replacement.replaces(offsets),
            DeleteReason::ReplicaRemoved { topic_id } => self.topic_id == Some(topic_id),
        };
        require!(
            is_supported,
            "offsets {offsets:?} must not be deleted for {reason:?}: the log starts at {start}, and its high watermark \
             is {committed}"
        );
        Ok(())
    }

    /// Renames the log's directory to `name`, for its removal or as a stray. The caller syncs the log directory.
    pub fn remove_replica(&mut self, topic_id: Uuid, name: &str) -> Result<(), LogError> {
        self.permit(self.log_start_offset..self.log_end_offset, DeleteReason::ReplicaRemoved { topic_id })?;
        self.tail.clear();
        self.retire_segments();
        // After a failure, the directory is renamed later without this log, and a new topic may then take its name.
        Ok(self.rename_dir_unsynced(name).inspect_err(|_| self.detach_segments())?)
    }
}
