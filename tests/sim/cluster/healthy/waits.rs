//! Checks that a healthy partition does not stay leaderless for a stopped replica that cannot have more records.
//!
//! A stopped replica cannot have more if a running one was in the ISR after it had left for the last time. As
//! docs/dev/corruption.md says, the running replica must have lived until its next checkpoint.

use super::super::machine::Machine;
use super::super::network::Key;
use super::super::world::World;
use super::super::{Run, ensure};
use ottla_metadata::PartitionRegistration;

/// How long an election may take once the controller and the necessary brokers are in service.
pub(super) const ELECTION_MS: u64 = 2_500;

impl World {
    /// Records a committed change of a partition.
    pub(crate) fn note_isr_change(&mut self, key: Key, before: &PartitionRegistration, after: &PartitionRegistration) {
        let health = &mut self.health;
        if after.has_leader() && ![&before.isr, &before.elr].iter().any(|it| it.contains(&after.leader)) {
            health.unclean_epochs.insert(key, after.leader_epoch);
        }
        health.last_in_isr.extend(before.isr.iter().map(|id| ((*id, key), (before.partition_epoch, self.now))));
        health.last_in_isr.retain(|(id, of), _| *of != key || after.replicas.contains(id));
        health.outlived.retain(|(a, b, of), _| *of != key || after.replicas.contains(a) && after.replicas.contains(b));
    }

    /// Records which replicas were outside the ISR and the ELR when a member wrote its checkpoints.
    pub(crate) fn note_checkpoint(&mut self, id: i32) {
        let machine = &self.machines[id as usize - 1];
        let Some(process) = machine.process.as_ref().filter(|_| !machine.disk.is_stopped()) else { return };
        for key in process.replicas.keys() {
            let applied = process.image.partition(key.0, key.1);
            let Some(applied) = applied.filter(|it| it.has_leader() && it.isr.contains(&id)) else { continue };
            let outside =
                applied.replicas.iter().filter(|other| !applied.isr.contains(other) && !applied.elr.contains(other));
            self.health.outlived.extend(outside.map(|other| ((id, *other, *key), applied.partition_epoch)));
        }
    }

    /// Checks all partitions. It runs several times a second.
    pub(crate) fn check_waits(&mut self) -> Run {
        let before = std::mem::take(&mut self.health.electable_since);
        for (key, committed) in &self.truth.partitions {
            let state = &committed.registration;
            if state.has_leader() || !self.is_healthy(*key) || !self.is_electable(*key, state) {
                continue;
            }
            let since = before.get(key).copied().unwrap_or(self.now);
            let topic = &committed.topic;
            ensure!(self.now < since + ELECTION_MS, "{topic} waits for a replica that cannot have more: {state:?}");
            self.health.electable_since.insert(*key, since);
        }
        Ok(())
    }

    fn is_electable(&self, key: Key, state: &PartitionRegistration) -> bool {
        let is_hindered = |it: &Machine| {
            [it.paused_until, it.held_up_until, it.slow_until, it.shortage_until].iter().any(|until| *until > self.now)
        };
        let process = |id: i32| self.machines[id as usize - 1].process.as_ref();
        let has_controller = self.ids().filter_map(|id| process(id)?.core.as_ref()).any(|core| core.is_active());
        let serves = |id: i32| process(id).is_some_and(|it| it.serves() && !it.is_leaving());
        let is_outdated = |id: i32| {
            let last_epoch = self.health.last_in_isr.get(&(id, key)).map(|(epoch, _)| epoch);
            let has_outlived = |by: &i32| serves(*by) && self.health.outlived.get(&(*by, id, key)) > last_epoch;
            process(id).is_none() && state.replicas.iter().any(has_outlived)
        };
        // Kafka also waits for a member of the ISR or the ELR.
        has_controller
            && state.isr.is_empty()
            && state.elr.is_empty()
            && self.truth.image().is_elr_enabled()
            && self.cuts.is_empty()
            && !self.machines.iter().any(is_hindered)
            && state.replicas.iter().all(|id| serves(*id) || is_outdated(*id))
    }
}
