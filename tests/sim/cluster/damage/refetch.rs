//! A directed scenario: a leader must not send a corrupt batch to the same follower twice.
//!
//! Random faults almost never test this. A bit must flip under a running leader, outside its tail cache, in a committed
//! batch that a follower has yet to copy. Even then, the follower's own checks and the background scan usually hide a
//! missing check on the leader.

use super::super::network::Key;
use super::super::replication::plan_for_follower;
use super::super::world::World;
use super::super::{Run, ensure};
use super::files;
use crate::model::read_error;
use ottla_storage::log::ReadError;

/// A broker that has never fetched, so no leader remembers what it was sent.
const NEW_FOLLOWER: i32 = 100;

impl World {
    /// Runs the scenario on each leader of a recovered cluster. It leaves the logs corrupt, so it must end the run.
    pub(super) fn refetch_corrupt_batches(&mut self) -> Run {
        let leaders = Vec::from_iter(self.truth.partitions.iter().map(|(key, it)| (it.registration.leader, *key)));
        leaders.into_iter().try_for_each(|(id, key)| self.refetch_corrupt_batch(id, key))
    }

    fn refetch_corrupt_batch(&mut self, id: i32, key: Key) -> Run {
        let (disk, topic) = (self.machine(id).disk.clone(), self.truth.partitions[&key].topic.clone());
        let Some(replica) = self.process(id)?.replicas.get_mut(&key) else { return Ok(()) };
        let log = replica.partition.view().log;
        let segments = files::segments(&disk, &topic)?;
        // The oldest batch is the least likely to be cached.
        let oldest = segments.iter().find_map(|segment| {
            Some((&segment.path, segment.batches.iter().find(|(_, batch)| batch.base >= log.log_start_offset)?))
        });
        // Corruption below the log start offset is never repaired, and can make a deleted batch look like the oldest.
        let Some((path, (position, batch))) = oldest.filter(|_| !self.damage.is_harmed(id, key)) else { return Ok(()) };
        disk.flip_bit(path, (position + batch.bytes.len() - 1) as u64, 0)?;

        let fetch = || plan_for_follower(&log, NEW_FOLLOWER, batch.base, 1 << 20, self.bug);
        let is_sent = fetch().is_ok();
        match fetch() {
            Ok(plan) => ensure!(
                plan.read_all()?.starts_with(&batch.bytes),
                "{id} sends the corrupt batch at {} of {topic} twice",
                batch.base
            ),
            Err(ReadError::Corrupt { .. } | ReadError::Lost { .. }) if is_sent => self.saw("refetch finds corruption"),
            Err(ReadError::Corrupt { .. } | ReadError::Lost { .. }) => {}
            Err(error) => return Err(read_error(error)),
        }
        Ok(())
    }
}
