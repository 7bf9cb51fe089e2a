//! Checks the replication of healthy compacted logs. A *deletion* is a tombstone or a transaction marker.
//!
//! - A follower copies its log again only if its leader is missing an expired deletion that the follower never got.
//! - A leader retains the deletions that a recent member of the ISR has not received.
//! - In the end, every replica has the latest value of each key, and no deleted key.

use super::super::damage::files;
use super::super::network::Key;
use super::super::world::World;
use super::super::{LAG_MS, Load, Run, ensure};
use crate::model::Batch;
use std::collections::BTreeMap;

/// How long after its last fetch a follower's deletions are retained (docs/dev/corruption.md).
pub(super) const HOLD_MS: u64 = 20 * LAG_MS;

impl World {
    /// Checks a follower's decision to copy the log of `leader` again.
    pub(crate) fn check_copy_needed(&mut self, id: i32, leader: i32, key: Key) -> Run {
        let Some(replica) = self.machines[id as usize - 1].replica(key) else { return Ok(()) };
        if !self.is_healthy(key) {
            return Ok(());
        }
        let committed = &self.truth.partitions[&key];
        let diverges_at = self.stored(id, key)?.iter().find(|batch| !committed.has(batch)).map(|batch| batch.base);
        let end = diverges_at.unwrap_or(replica.partition.log().log_end_offset());
        // The other workloads run the cleaner with a clock that is far ahead.
        let expired_ms = self.clock(leader).wall_ms - self.delete_retention_ms;
        let has_expired = |batch: &&Batch| self.load != Load::Healthy || batch.max_timestamp <= expired_ms;
        let unseen = deletions(committed.batches.range(end..).map(|(_, batch)| &**batch).filter(has_expired))?;
        let retained = deletions(&self.stored(leader, key)?)?;
        ensure!(
            unseen.iter().any(|offset| !retained.contains(offset)),
            "{id} copies {} again as {} replica, although {leader} has removed no tombstone or marker from {end} on",
            committed.topic,
            if committed.registration.adding_replicas.contains(&id) { "a new" } else { "an old" }
        );
        self.saw("log copied for a missed deletion");
        Ok(())
    }

    /// Records the deletions that a cleaning which begins now has to retain.
    pub(crate) fn note_cleaning(&mut self, id: i32, key: Key) -> Run {
        self.health.owed.remove(&(id, key));
        let leads = self.machine(id).replica(key).is_some_and(|replica| replica.partition.is_leader());
        let applied = self.process(id)?.image.partition(key.0, key.1).cloned();
        let Some(applied) = applied.filter(|_| leads && self.is_healthy(key)) else { return Ok(()) };
        // A replica leaves the ISR some time after its last fetch, so only half of the promised time is demanded.
        let has_just_left = |other: &&i32| {
            let last = self.health.last_in_isr.get(&(**other, key));
            !applied.isr.contains(other) && last.is_some_and(|(_, until)| self.now < until + HOLD_MS / 2)
        };
        let end_of = |other: &i32| Some((self.truth.log_ends.get(&(*other, key))?.1, *other));
        if let Some((end, other)) = applied.replicas.iter().filter(has_just_left).filter_map(end_of).min() {
            let owed = deletions(self.stored(id, key)?.iter().filter(|batch| batch.base >= end))?;
            self.health.owed.extend((!owed.is_empty()).then_some(((id, key), (other, owed))));
        }
        Ok(())
    }

    /// Checks a finished cleaning.
    pub(crate) fn check_deletions_retained(&mut self, id: i32, key: Key) -> Run {
        let owed = self.health.owed.remove(&(id, key)).filter(|_| self.is_healthy(key));
        let Some((other, owed)) = owed else { return Ok(()) };
        let committed = &self.truth.partitions[&key];
        let retained = deletions(&self.stored(id, key)?)?;
        for offset in owed.into_iter().filter(|offset| !retained.contains(offset)) {
            let later = Vec::from_iter(committed.batches.values().map(|it| &**it).filter(|it| it.last >= offset));
            let is_marker = later.first().is_some_and(|batch| batch.is_control);
            let is_needed = is_marker || latest(later)?.values().any(|it| *it == (offset, None));
            ensure!(!is_needed, "{id} removes the deletion at {offset} of {}, which {other} needs", committed.topic);
        }
        self.saw("deletions retained for a replica");
        Ok(())
    }

    /// Checks that reading any replica of a compacted topic gives the same table as the committed records.
    pub(super) fn check_latest_values(&self) -> Run {
        for (key, committed) in self.truth.partitions.iter().filter(|(_, it)| it.is_compacted) {
            let expected = latest(committed.batches.values().map(|batch| &**batch))?;
            for id in &committed.registration.replicas {
                let held = latest(&self.stored(*id, *key)?)?;
                for (name, record) in &expected {
                    ensure!(
                        held.get(name).map_or(record.1.is_none(), |held| held == record),
                        "{id} has offset {:?} of {} for the key that was last written at {}",
                        held.get(name).map(|held| held.0),
                        committed.topic,
                        record.0
                    );
                }
            }
        }
        Ok(())
    }

    /// Returns the batches on a machine's disk, even if it has just crashed.
    fn stored(&self, id: i32, key: Key) -> Run<Vec<Batch>> {
        let disk = self.machines[id as usize - 1].disk.fork();
        disk.kill();
        disk.calm();
        let mut batches = BTreeMap::new();
        // A cleaned segment is in service before it gets its final name.
        for suffix in [".log", ".log.swap"] {
            for path in files::paths(&disk, &self.truth.partitions[&key].topic, suffix) {
                let segment = files::SegmentFile::read(&disk, path)?;
                batches.extend(segment.batches.into_iter().map(|(_, batch)| (batch.base, batch)));
            }
        }
        Ok(batches.into_values().collect())
    }
}

/// Returns the offsets of the tombstones and markers.
fn deletions<'a>(batches: impl IntoIterator<Item = &'a Batch>) -> Run<Vec<i64>> {
    let mut offsets = Vec::new();
    for batch in batches {
        let records = batch.key_values()?.into_iter();
        offsets.extend(records.filter(|(.., value)| batch.is_control || value.is_none()).map(|(offset, ..)| offset));
    }
    Ok(offsets)
}

/// The offset and value of each key's last record.
type Table = BTreeMap<Vec<u8>, (i64, Option<Vec<u8>>)>;

fn latest<'a>(batches: impl IntoIterator<Item = &'a Batch>) -> Run<Table> {
    let mut table = Table::new();
    for batch in batches {
        table.extend(batch.key_values()?.into_iter().map(|(offset, key, value)| (key, (offset, value))));
    }
    Ok(table)
}
