//! Each replica of a compacted topic is cleaned at its own pace (`replica::cleaner`), in steps between which anything may happen.

use super::bugs::Bug;
use super::network::Key;
use super::world::World;
use super::{Load, Run, Stop, ensure};
use ottla_base::clock::Now;
use ottla_storage::log::cleaner::{Candidate, CleanError, CleanerConfig, Cleaning};
use ottla_storage::log_manager::Checkpoint;

/// `delete.retention.ms`. It is longer than any clock jump, so it elapses only in [`World::clean_fully`].
pub(super) const DELETE_RETENTION_MS: i64 = 10 * 86_400_000;

impl World {
    /// Runs a few cleaner steps on each compacted log of a machine.
    pub(super) fn clean(&mut self, id: i32) -> Run {
        let (at, now) = (self.now, self.clock(id));
        if self.machine(id).shortage_until >= at {
            return Ok(());
        }
        // Occasionally remove tombstones and markers, so that offline replicas and backups never receive them.
        if self.load != Load::Healthy && self.rng.one_in(if self.load == Load::Damage { 2 } else { 8 }) {
            return self.clean_fully(id);
        }
        for key in self.compacted(id)? {
            let steps = self.rng.below(if self.load == Load::Healthy { 60 } else { 12 });
            self.clean_log(id, key, steps, now)?;
        }
        Ok(())
    }

    /// Simulates a long time: aborted records are removed, then their markers get a delete horizon, and then they are
    /// removed too.
    pub(super) fn clean_fully(&mut self, id: i32) -> Run {
        for key in self.compacted(id)? {
            for round in 0..4 {
                let now = self.clock(id);
                self.clean_log(id, key, u64::MAX, Now { wall_ms: now.wall_ms + round * DELETE_RETENTION_MS, ..now })?;
                self.process(id)?.replicas.entry(key).and_modify(|replica| replica.cleaned_to = None);
            }
        }
        Ok(())
    }

    fn compacted(&mut self, id: i32) -> Run<Vec<Key>> {
        let replicas = self.process(id)?.replicas.iter();
        Ok(replicas.filter(|(_, replica)| replica.partition.log().config().compact).map(|(key, _)| *key).collect())
    }

    fn clean_log(&mut self, id: i32, key: Key, steps: u64, now: Now) -> Run {
        let Some(mut cleaning) = self.take_cleaning(id, key, now)? else { return Ok(()) };
        let mut is_first = true;
        for _ in 0..steps {
            let step = self.with(id, key, |partition, now| {
                Ok((Vec::new(), cleaning.work(&mut |_| true).and_then(|()| cleaning.advance(partition.log_mut(), now))))
            })?;
            match step {
                // Cleaned data has been synced, which must be recorded for the next startup.
                Ok(false) if std::mem::take(&mut is_first) => {
                    let synced = self.machine(id).replica(key).map(|replica| replica.partition.log().recovery_point());
                    ensure!(
                        synced >= Some(cleaning.candidate().first_uncleanable_offset),
                        "{id} cleans beyond {synced:?}"
                    );
                    self.checkpoint(id, &[Checkpoint::RecoveryPoint])?;
                }
                Ok(false) => {}
                Ok(true) => {
                    self.note(id, || format!("has cleaned {key:?} up to {}", cleaning.end_offset()));
                    self.saw("log compacted");
                    self.check_deletions_retained(id, key)?;
                    self.process(id)?.replicas.entry(key).and_modify(|it| it.cleaned_to = Some(cleaning.end_offset()));
                    return Ok(());
                }
                Err(CleanError::Aborted) => return Ok(()),
                Err(CleanError::Uncleanable(_)) if self.damage.is_harmed(id, key) => return Ok(()),
                Err(error) => return Err(Stop::from(error)),
            }
        }
        self.process(id)?.replicas.entry(key).and_modify(|replica| replica.cleaning = Some(cleaning));
        Ok(())
    }

    /// Returns the cleaning in progress, or starts one if there is something to clean.
    fn take_cleaning(&mut self, id: i32, key: Key, now: Now) -> Run<Option<Cleaning>> {
        let (seed, bug) = (self.rng.next_u64(), self.bug);
        let Some(replica) = self.process(id)?.replicas.get_mut(&key) else { return Ok(None) };
        let log = replica.partition.log_mut();
        if replica.cleaning.is_some() || log.is_offline() {
            return Ok(replica.cleaning.take());
        }
        let mut seen = (*log.snapshot()).clone();
        if bug == Some(Bug::OpenTransactionCleaned) {
            seen.last_stable_offset = seen.high_watermark;
        }
        let candidate = Candidate::of(&seen, log.config(), replica.cleaned_to, now.wall_ms);
        let candidate = self.unless_corrupt(id, key, candidate)?.filter(|candidate| candidate.cleanable_bytes > 0);
        if candidate.is_some() {
            self.note_cleaning(id, key)?;
        }
        let (Some(candidate), Some(replica)) = (candidate, self.process(id)?.replicas.get_mut(&key)) else {
            return Ok(None);
        };
        if bug == Some(Bug::DeletionsNotHeld) {
            return Ok(replica.partition.log_mut().begin_cleaning(candidate, CleanerConfig::default(), seed, now)?);
        }
        Ok(replica.partition.begin_cleaning(candidate, CleanerConfig::default(), seed, now)?)
    }
}
