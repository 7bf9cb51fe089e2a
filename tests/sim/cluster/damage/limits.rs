//! Recognises the combinations of failures that docs/dev/corruption.md excludes from the durability guarantee. Random
//! faults can produce them after any corruption. A run that then loses records is counted, and does not fail the test.

use super::super::network::Key;
use super::super::world::World;
use super::files;

impl World {
    /// Detects the limit in which recovery truncates the only in-sync replica to `end`, at corruption above the
    /// checkpointed `high_watermark`.
    pub(crate) fn note_recovered(&mut self, id: i32, key: Key, end: i64, high_watermark: i64) {
        let Some(committed) = self.truth.partitions.get(&key).filter(|_| self.damage.is_harmed(id, key)) else {
            return;
        };
        let was_alone = committed.responsible.iter().eq([&id]);
        self.damage.has_hit_known_limit |= was_alone && (high_watermark..committed.end).contains(&end);
    }

    /// Detects the limit in which a reassignment removes a replica while every ISR member has undetected corruption.
    pub(crate) fn note_removed(&mut self, key: Key) {
        let Some(committed) = self.truth.partitions.get(&key) else { return };
        let is_unnoticed = |id: &i32| {
            let machine = &self.machines[*id as usize - 1];
            let log = machine.replica(key).map(|replica| replica.partition.log());
            self.damage.is_harmed(*id, key)
                && log.is_some_and(|log| {
                    log.lost().is_empty()
                        && committed.describe_corruption(&machine.disk, log.log_start_offset()).is_some()
                })
        };
        let isr = &committed.registration.isr;
        self.damage.has_hit_known_limit |= !isr.is_empty() && isr.iter().all(is_unnoticed);
    }

    /// Detects the limit in which a leader has lost its tail unnoticed, and a follower has too few records to reject
    /// it.
    pub(crate) fn note_leading(&mut self, id: i32, key: Key) {
        let log_of = |id: i32| Some(self.machines[id as usize - 1].replica(key)?.partition.log());
        let Some(log) = log_of(id).filter(|_| self.damage.is_unaware(id, key)) else { return };
        let (committed, end) = (&self.truth.partitions[&key], log.log_end_offset());
        let follows = |other: &i32| {
            let disk = &self.machines[*other as usize - 1].disk;
            let has_more = files::batch_at(disk, &committed.topic, end).is_ok_and(|batch| batch.is_some());
            *other != id && !has_more && log_of(*other).is_some_and(|log| log.high_watermark() <= end)
        };
        self.damage.has_hit_known_limit |= end < committed.end && committed.registration.replicas.iter().any(follows);
    }
}
