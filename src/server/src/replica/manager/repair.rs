//! Puts in place what a follower has fetched for its lost offsets. `ottla_replication::partition` decides what that is.
//!
//! Runs on the blocking pool. The partition is locked to begin and to finish, not while the segments are written.

use super::ReplicaManager;
use crate::replica::Replica;
use ottla_replication::partition::FetchPosition;
use ottla_storage::log::LogError;
use ottla_storage::log_dirs::space::may_use_margin;
use std::sync::Arc;

impl ReplicaManager {
    /// Does what `Follow::Repair` asks for, after the fetch from `asked`. False after an error.
    pub(in crate::replica) fn repair(self: &Arc<Self>, replica: &Arc<Replica>, asked: &FetchPosition) -> bool {
        let Err(error) = self.replace_segments(replica, asked) else { return true };
        tracing::error!(topic = %replica.topic, partition = replica.index, %error, "the log cannot be repaired for now");
        if let Some(error) = error.storage() {
            self.report(replica, error);
        }
        false
    }

    fn replace_segments(&self, replica: &Replica, asked: &FetchPosition) -> Result<(), LogError> {
        let Some(mut replacement) = replica.with_partition(|partition, now| partition.begin_replacement(now))? else {
            return Ok(());
        };
        let needed = replacement.bytes_max();
        let space = self.directories.space(self.directories.index_of(replica.directory()));
        let leaves_half = || space.measure().is_none_or(|space| space.usable_bytes / 2 >= needed);
        if !(space.admits_copy(needed) || may_use_margin(&replica.topic) && leaves_half()) {
            return Err(LogError::Refused(format!("the new segments need up to {needed} bytes of free disk space")));
        }
        replacement.write()?;
        if replacement.is_whole_log() {
            // The leader may have compacted less. A tombstone must not go while older values of its key are there.
            self.lower_cleaned(std::iter::once((replica, 0)))?;
        }
        let bytes = usize::try_from(replacement.fetched_bytes()).unwrap_or(usize::MAX);
        if replica.with_partition(|partition, now| partition.finish_replacement(asked, replacement, now))? {
            self.metrics().repairs.mark(1);
            self.metrics().repaired_bytes.mark(bytes);
        }
        Ok(())
    }
}
