//! Installs the records that a follower has fetched for its lost offsets, and gives up the offsets that no replica has.
//! `ottla_replication::partition` decides which offsets these are.
//!
//! Runs on the blocking pool. The partition is locked to begin and to finish, not while the segments are written.

use super::ReplicaManager;
use crate::replica::Replica;
use crate::telemetry::audit;
use ottla_metadata::audit::{Entry, PartitionOf, Requester};
use ottla_replication::partition::FetchPosition;
use ottla_storage::log::repair::Replacement;
use ottla_storage::log::{LogError, LostOffsets};
use ottla_storage::log_dirs::space::may_use_margin;
use std::ops::Range;
use std::sync::Arc;

impl ReplicaManager {
    /// Does what `Follow::Repair` asks for, after the fetch from `asked`. Returns false after an error.
    pub(in crate::replica) fn repair(self: &Arc<Self>, replica: &Arc<Replica>, asked: &FetchPosition) -> bool {
        let Err(error) = self.replace_segments(replica, asked) else { return true };
        tracing::error!(
            "Cannot repair the log of {}-{}: {error}. The replica stays out of the ISR, and the repair is retried. \
             Check the disk's free space and health.",
            replica.topic,
            replica.index
        );
        if let Some(error) = error.storage() {
            self.report(replica, error);
        }
        false
    }

    fn replace_segments(&self, replica: &Replica, asked: &FetchPosition) -> Result<(), LogError> {
        let Some(mut replacement) = replica.with_partition(|partition, now| partition.begin_replacement(now))? else {
            return Ok(());
        };
        self.write_replacement(replica, &mut replacement)?;
        if replacement.is_entire_log() {
            // The leader may have compacted less. A tombstone must not be removed while older values of its key remain.
            self.lower_cleaned(std::iter::once((replica, 0)))?;
        }
        let bytes = usize::try_from(replacement.fetched_bytes()).unwrap_or(usize::MAX);
        if replica.with_partition(|partition, now| partition.finish_replacement(asked, replacement, now))? {
            self.metrics().repairs.mark(1);
            self.metrics().repaired_bytes.mark(bytes);
        }
        Ok(())
    }

    /// Gives up those of `offsets` that are lost on a leader. A follower requests its lost offsets again instead.
    pub(crate) fn accept_loss(
        self: &Arc<Self>,
        replica: &Arc<Replica>,
        offsets: &[Range<i64>],
        requester: Option<&Requester>,
    ) -> Result<(), LogError> {
        let before = Arc::clone(&replica.view().log.lost);
        let accepted = offsets.iter().try_for_each(|offsets| self.give_up(replica, offsets));
        let mut given_up = LostOffsets::clone(&before);
        replica.view().log.lost.ranges().iter().for_each(|lost| given_up.remove(lost.clone()));
        if !given_up.is_empty() {
            tracing::warn!(
                "Offsets {given_up} of {}-{} were given up on request. Their records are permanently lost, and \
                 consumers skip them. Produce them again if you need them.",
                replica.topic,
                replica.index
            );
            let mut entry = Entry::new(requester);
            entry.add(format_args!("gave up offsets {given_up} of {}", PartitionOf(&replica.topic, replica.index)));
            audit::log(&entry);
            self.checkpoint_log_starts();
        }
        replica.with_partition(|partition, _| partition.retry_repair());
        accepted.inspect_err(|error| error.storage().into_iter().for_each(|error| self.report(replica, error)))
    }

    /// Deletes the corrupt local segments that are in remote storage, without waiting for the next retention check.
    pub(crate) fn drop_lost_tiered_segments(self: &Arc<Self>, replica: &Arc<Replica>) {
        if replica.settings().tiering.is_some() && !replica.view().log.lost.is_empty() {
            self.enforce_retention_of(replica);
        }
    }

    fn give_up(&self, replica: &Replica, offsets: &Range<i64>) -> Result<(), LogError> {
        let mut left = offsets.clone();
        while let Some(mut replacement) = replica.with_partition(|it, now| it.begin_accepting_loss(&left, now))? {
            left.start = replacement.fetched().ranges().last().map_or(left.end, |last| last.end);
            self.write_replacement(replica, &mut replacement)?;
            if !replica.finish_accepting_loss(replacement)? {
                return Err(LogError::Rejected("the log or its leader has changed meanwhile".to_owned()));
            }
        }
        Ok(())
    }

    fn write_replacement(&self, replica: &Replica, replacement: &mut Replacement) -> Result<(), LogError> {
        let needed = replacement.bytes_max();
        let space = self.directories.space(self.directories.index_of(replica.directory()));
        if needed > 0 && !space.admits_repair(needed, may_use_margin(&replica.topic)) {
            return Err(LogError::Rejected(format!("the new segments need up to {needed} bytes of free disk space")));
        }
        replacement.write()
    }
}
