//! Compares the replicas, leaders and acknowledgements of a running cluster with the reference model.

use super::eligible;
use crate::cluster::machine::Machine;
use crate::cluster::network::Key;
use crate::cluster::world::World;
use crate::cluster::{Load, Run, ensure};
use crate::model::read_batches;
use ottla_controller::ControllerCore;
use ottla_metadata::{NO_LEADER, PartitionRegistration};
use ottla_storage::log::AppendInfo;
use std::collections::BTreeMap;

/// In a healthy cluster, a broker that is shutting down learns of the new leaders within this time.
const NEWS_MS: u64 = 250;

impl World {
    fn history_of(&self, id: i32, key: Key) -> Option<u32> {
        self.machines[id as usize - 1].histories.get(&key).copied()
    }

    /// Checks a replica's invariants after every change, and adds newly committed batches to the model.
    pub(crate) fn check_replica(&mut self, id: i32, key: Key) -> Run {
        let _unhindered = self.machine(id).unhindered();
        let history = self.history_of(id, key);
        let is_harmed = self.damage.is_harmed(id, key);
        let log_end = self.last_of(id, key);
        self.truth.log_ends.extend(log_end.map(|log_end| ((id, key), log_end)));
        let World { machines, truth, now, recovered_since, load, .. } = self;
        let mut disks: Vec<_> =
            machines.iter().filter(|_| is_harmed).map(|it| (it.id != id, it.disk.clone())).collect();
        disks.sort_by_key(|(is_other, _)| *is_other);
        let Machine { process: Some(process), .. } = &mut machines[id as usize - 1] else { return Ok(()) };
        let is_leaving = process.is_leaving();
        let Some(replica) = process.replicas.get_mut(&key) else { return Ok(()) };
        let view = replica.partition.view();
        let (start, end, mark) = (view.log.log_start_offset, view.log.log_end_offset, view.log.high_watermark);
        let name = &replica.name.0;
        ensure!(start <= mark && mark <= end, "{id}: high watermark {mark} of {name} is not in {start}..{end}");
        let seen = std::mem::replace(&mut replica.seen, (view.leader_epoch, mark));
        ensure!(
            seen.0 != view.leader_epoch || seen.1 <= mark || is_harmed && !view.is_leader,
            "{id}: the high watermark of {name} goes back from {} to {mark} in epoch {}",
            seen.1,
            seen.0
        );
        let Some(committed) = truth.known_mut(key) else { return Ok(()) };
        ensure!(
            !view.is_leader
                || !is_leaving
                || view.leader_epoch >= committed.registration.leader_epoch
                || committed.since.max(*recovered_since) + NEWS_MS >= *now,
            "{id}, which is to stop, still leads {name} in epoch {}, {} was elected {} ms ago",
            view.leader_epoch,
            committed.registration.leader,
            *now - committed.since
        );
        ensure!(
            *load != Load::Damage || start <= committed.deleted_to,
            "{id} begins {name} at {start}, and records were deleted only below {}",
            committed.deleted_to
        );
        if process.epoch < 0 || history != Some(committed.history) {
            return Ok(());
        }
        if view.is_leader {
            committed.start = committed.start.max(start);
        }
        if mark <= replica.compared {
            return Ok(());
        }
        // A power cut before a kept log is sealed can leave a follower with lost offsets.
        let awaits_repair = *load == Load::Undelete && !view.is_leader && !replica.partition.log().lost().is_empty();
        let batches = match (is_harmed || awaits_repair, view.is_leader) {
            (false, _) => read_batches(&view.log, replica.compared.max(start), mark, 1 << 20)?,
            (true, true) => committed.newly_committed_batches(disks.iter().map(|(_, disk)| disk), &view.log, mark)?,
            (true, false) => Vec::new(),
        };
        for batch in batches {
            if view.is_leader { committed.commit(batch)? } else { committed.check(id, &batch)? }
        }
        replica.compared = mark;
        truth.hand_down(key)?;
        if view.is_leader { self.check_eligible(id, key, view.leader_epoch, mark) } else { Ok(()) }
    }

    /// Returns a broker's end offset of a partition, if its current incarnation is the registered one.
    fn end_of(&self, id: i32, key: Key) -> Option<i64> {
        let process = self.machines[id as usize - 1].process.as_ref()?;
        let life = self.truth.image().broker(id).map(|broker| broker.epoch);
        let replica = process.replicas.get(&key).filter(|_| life == Some(process.epoch))?;
        Some(replica.partition.log().log_end_offset())
    }

    /// The leader epoch of the last record that a running broker has of a partition, and where its log ends.
    pub(super) fn last_of(&self, id: i32, key: Key) -> Option<(Option<i32>, i64)> {
        let log = self.machines[id as usize - 1].process.as_ref()?.replicas.get(&key)?.partition.log();
        Some((log.epochs().epoch_for_offset(log.log_end_offset() - 1), log.log_end_offset()))
    }

    /// Checks that a replica that joins the ISR has every committed record.
    pub(super) fn check_joined(&self, key: Key, before: &PartitionRegistration) -> Run {
        let Some(committed) = self.truth.partitions.get(&key) else { return Ok(()) };
        let after = &committed.registration;
        if after.leader_epoch != before.leader_epoch || committed.begins_after.is_some() {
            return Ok(());
        }
        for id in after.isr.iter().filter(|id| !before.isr.contains(id)) {
            ensure!(
                self.end_of(*id, key).is_none_or(|end| end >= committed.end),
                "{id} joins the in-sync replicas of {} with {:?} of {}: {after:?}",
                committed.topic,
                self.end_of(*id, key),
                committed.end
            );
        }
        Ok(())
    }

    /// Checks that the high watermark passes only records that every eligible leader has.
    fn check_eligible(&mut self, id: i32, key: Key, epoch: i32, mark: i64) -> Run {
        let Some(committed) = self.truth.partitions.get(&key) else { return Ok(()) };
        if committed.registration.leader_epoch != epoch {
            return Ok(());
        }
        for other in eligible(&committed.registration) {
            let Some(end) = self.end_of(other, key) else { continue };
            ensure!(
                end >= mark
                    || self.damage.is_harmed(other, key)
                    || self.history_of(other, key) != Some(committed.history),
                "{id}: the high watermark of {} is {mark}, {other} may lead next and ends at {end}: {:?}",
                committed.topic,
                committed.registration
            );
        }
        Ok(())
    }

    /// Checks that a replica which acts as leader was elected and has every committed record.
    pub(crate) fn check_leader(&mut self, id: i32, key: Key) -> Run {
        let _unhindered = self.machine(id).unhindered();
        let (is_harmed, is_unaware) = (self.damage.is_harmed(id, key), self.damage.is_unaware(id, key));
        if self.machine(id).replica(key).is_some_and(|replica| replica.partition.is_leader()) {
            self.note_leading(id, key);
        }
        let World { machines, truth, .. } = self;
        let machine = &mut machines[id as usize - 1];
        let Some(process) = &mut machine.process else { return Ok(()) };
        let Some(replica) = process.replicas.get_mut(&key) else { return Ok(()) };
        let view = replica.partition.view();
        let Some(committed) = truth.known_mut(key) else { return Ok(()) };
        if !view.is_leader || process.epoch < 0 {
            return Ok(());
        }
        let elected = committed.elected.get(&view.leader_epoch);
        ensure!(elected == Some(&id), "{id} leads {} in epoch {} of {elected:?}", committed.topic, view.leader_epoch);
        if view.leader_epoch < committed.registration.leader_epoch {
            // This leader has already been replaced, so it may be missing newer records.
            return Ok(());
        }
        let before = machine.histories.insert(key, committed.history);
        if before != Some(committed.history) {
            replica.compared = 0;
        }
        let (start, end) = (view.log.log_start_offset, view.log.log_end_offset);
        if committed.begins_after.is_some() {
            let held = read_batches(&view.log, start, end, 1 << 20)?;
            committed.begin(id, held, start, end, before)?;
        }
        ensure!(
            end >= committed.end || is_unaware,
            "{id} leads {} in epoch {} up to {end}, committed is everything below {}",
            committed.topic,
            view.leader_epoch,
            committed.end
        );
        let first = if is_harmed { committed.end } else { replica.compared.max(start) };
        for batch in read_batches(&view.log, first, committed.end, 1 << 20)? {
            committed.check(id, &batch)?;
        }
        self.check_replica(id, key)
    }

    /// Checks an append that is acknowledged with acks=all.
    pub(crate) fn check_promise(&mut self, id: i32, key: Key, info: &AppendInfo, payload: u64) -> Run {
        let Some(committed) = self.truth.known(key) else { return Ok(()) };
        if self.history_of(id, key) != Some(committed.history) {
            return Ok(());
        }
        // The original of a duplicate may have been deleted, and the model may have another leader's batch there.
        if info.duplicate && info.last_offset < committed.start {
            return Ok(());
        }
        let held = committed.batches.get(&info.first_offset);
        ensure!(
            held.is_some_and(|batch| batch.key == payload && batch.last == info.last_offset),
            "{id} acknowledges {}..={} of {} with acks=all, committed is {:?}",
            info.first_offset,
            info.last_offset,
            committed.topic,
            held.map(|batch| (batch.base, batch.last))
        );
        Ok(())
    }

    /// Checks that a follower's truncation to `offset` goes below its high watermark only after an unclean election or
    /// corruption.
    pub(crate) fn will_truncate(&mut self, id: i32, leader: i32, key: Key, offset: i64) -> Run {
        let history = self.history_of(id, key);
        let committed = self.truth.partitions.get(&key).map(|committed| committed.history);
        let is_harmed = self.damage.is_harmed(id, key);
        self.check_keeps_committed(id, leader, key, offset)?;
        let is_excused = self.excuses_truncation(id, leader, key, offset)?;
        let Some(replica) = self.process(id)?.replicas.get_mut(&key) else { return Ok(()) };
        let mark = replica.partition.log().high_watermark();
        // The history of a deleted topic is forgotten, and with it an unclean election that explains the truncation.
        let may_differ = committed.is_none() || history != committed || is_excused;
        ensure!(
            offset >= mark || may_differ || is_harmed,
            "{id} truncates {} to {offset}, its high watermark is {mark}",
            replica.name.0
        );
        replica.compared = replica.compared.min(offset);
        if may_differ {
            replica.seen = (-1, 0);
        }
        Ok(())
    }

    /// Records that a follower's log no longer diverges from its leader's, and so belongs to the same history.
    pub(crate) fn shares_history(&mut self, id: i32, key: Key, history: Option<u32>) -> Run {
        if self.history_of(id, key) < history {
            self.machine(id).histories.extend(history.map(|history| (key, history)));
            if let Some(replica) = self.process(id)?.replicas.get_mut(&key) {
                replica.compared = 0;
            }
        }
        Ok(())
    }

    /// Reports what has not yet recovered after the faults ended.
    pub(crate) fn what_is_missing(&self) -> Option<String> {
        for machine in &self.machines {
            match &machine.process {
                _ if machine.paused_until > self.now => return Some(format!("{} is paused", machine.id)),
                None => return Some(format!("{} does not run", machine.id)),
                Some(process) if !process.serves() => return Some(format!("{} is not in service", machine.id)),
                Some(_) => {}
            }
        }
        if self.truth.partitions.len() < self.topics().count() || self.producers.is_empty() {
            return Some("there are no topics".into());
        }
        let is_active = |machine: &Machine| {
            machine.process.as_ref().and_then(|process| process.core.as_ref()).is_some_and(ControllerCore::is_active)
        };
        if !self.machines.iter().any(is_active) {
            return Some("nobody is the active controller".into());
        }
        for (key, committed) in &self.truth.partitions {
            let state = &committed.registration;
            if state.leader == NO_LEADER || state.isr.len() != state.replicas.len() || state.is_reassigning() {
                return Some(format!("{} is {state:?}", committed.topic));
            }
            for Machine { id, process, .. } in self.machines.iter().filter(|machine| machine.is_broker) {
                let known = process.as_ref().and_then(|process| process.image.partition(key.0, key.1));
                if known != Some(state) {
                    return Some(format!("{id} has not heard that {} is {state:?}", committed.topic));
                }
            }
        }
        if let Some(producer) = self.producers.iter().find(|producer| !producer.is_finished_after_faults()) {
            return Some(format!("a producer has no answers: {producer:?}"));
        }
        if self.has_transactions
            && let Some(what) = self.what_transactions_miss()
        {
            return Some(what);
        }
        if self.has_group && !self.group.is_finished_after_faults() {
            return Some(format!("the group cannot commit: {:?}", self.group));
        }
        for (key, committed) in &self.truth.partitions {
            for id in &committed.registration.replicas {
                let log = self.machines[*id as usize - 1].replica(*key).map(|replica| replica.partition.log());
                let marks = log.map(|log| (log.high_watermark(), log.log_end_offset()));
                if marks != Some((committed.end, committed.end)) {
                    return Some(format!("{} has {marks:?} of {} up to {}", id, committed.topic, committed.end));
                }
            }
        }
        self.what_is_corrupt().or_else(|| self.what_is_undeleted()).or_else(|| self.what_is_kept())
    }

    /// Checks that all replicas have the same batches, leader epochs and producer state.
    pub(crate) fn compare_replicas(&mut self) -> Run {
        for (key, committed) in &self.truth.partitions {
            for id in &committed.registration.replicas {
                let machine = &mut self.machines[*id as usize - 1];
                let Some(replica) = machine.process.as_mut().and_then(|process| process.replicas.get_mut(key)) else {
                    continue;
                };
                let view = replica.partition.view();
                let (log, topic) = (replica.partition.log(), &committed.topic);
                let first = log.log_start_offset().max(committed.start);
                let held = read_batches(&view.log, first, log.log_end_offset(), 1 << 20)?;
                for batch in &held {
                    committed.check(*id, batch)?;
                    let epoch = log.epochs().epoch_for_offset(batch.base.max(first));
                    ensure!(epoch == Some(batch.epoch), "{id} has epoch {epoch:?} at {} of {topic}", batch.base);
                }
                let first = held.first().map_or(committed.end, |batch| batch.base);
                let expected = committed.batches.range(first..).count();
                ensure!(
                    held.len() == expected || committed.is_compacted,
                    "{id} has {} batches of {topic}, not {expected}",
                    held.len()
                );
                let last = held
                    .iter()
                    .filter(|batch| batch.producer_id >= 0 && !batch.is_transactional)
                    .map(|batch| (batch.producer_id, batch));
                for (producer, batch) in last.collect::<BTreeMap<_, _>>() {
                    let known = log.producer(producer).map(|state| (state.producer_epoch, state.last_seq()));
                    let last = (batch.producer_epoch, batch.last_seq);
                    ensure!(
                        known == Some(last),
                        "{id} knows {known:?} of producer {producer} of {topic}, not {last:?}"
                    );
                }
            }
        }
        self.saw("replicas compared");
        Ok(())
    }
}
