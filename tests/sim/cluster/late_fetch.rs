//! A directed scenario, at the end of one seed of ten: a follower's disk fills, the controller removes it from the ISR,
//! and only then its last fetch reaches the leader. The leader must continue to commit.
//!
//! Random faults do not test this, because they also explain a pause of `replica.lag.time.max.ms`.

use super::machine::{LOG_DIR, Machine};
use super::network::Key;
use super::world::{Event, HEALING_MS, World};
use super::{LAG_MS, Run, Stop, ensure};
use ottla_controller::ControllerCore;
use ottla_metadata::requests::{ElectLeaders, Request};
use ottla_storage::log::StorageError;

/// How long the fetch is delayed. That is enough to shrink the ISR and to commit a record without the follower.
const DELAY_MS: u64 = 350;
/// How long a commit may take. A leader that waits for the follower needs `LAG_MS - DELAY_MS`.
const COMMIT_MS: u64 = 300;
/// How long the disk stays full.
const FULL_MS: u64 = 2 * LAG_MS;

impl World {
    /// Runs the scenario on a recovered cluster, and waits until it has recovered again.
    pub(super) fn delay_last_fetch(&mut self) -> Run {
        let found = self.truth.partitions.iter().find(|(_, known)| known.topic == "two-of-three");
        let Some(key) = found.map(|(key, _)| *key) else { return Ok(()) };
        self.recovered_since = u64::MAX / 2;
        let leader = self.elect_preferred_leader(key)?;
        // A full disk would also stall the active controller, and with it the change of the ISR.
        let is_active = |machine: &Machine| {
            machine.process.as_ref().and_then(|process| process.core.as_ref()).is_some_and(ControllerCore::is_active)
        };
        let mut isr = self.truth.partitions[&key].registration.isr.iter().copied();
        let Some(follower) = isr.find(|id| *id != leader && !is_active(&self.machines[*id as usize - 1])) else {
            return Err(Stop::Violation(format!("{leader} has too few followers in a recovered cluster")));
        };

        // Producers are idle, so this fetch asks for the leader's log end offset.
        let is_fetch = |event: &Event| match event {
            Event::Arrive(envelope) => envelope.is_fetch() && (envelope.from, envelope.to) == (follower, leader),
            _ => false,
        };
        let deadline = self.now + LAG_MS;
        while !self.postpone(DELAY_MS, is_fetch) {
            ensure!(self.now < deadline, "{follower} does not fetch from {leader}");
            self.step()?;
        }
        let (_, fetch_offset) = self.leader_offsets(leader, key)?;
        self.fail_write(follower)?;
        self.write_for(DELAY_MS, None)?;

        // A follower that still has all committed records joins the ISR again, until its next heartbeat.
        if self.leader_offsets(leader, key)?.0 > fetch_offset {
            self.note(follower, || "has left the ISR, and its last fetch arrives".into());
            self.check_commits_continue(leader, key)?;
            self.saw("late fetch of a removed follower");
        }
        self.await_recovery(HEALING_MS)?;
        self.recovered_since = self.now;
        Ok(())
    }

    /// Returns the preferred leader once it leads, so that no administrator moves the leadership during the scenario.
    fn elect_preferred_leader(&mut self, key: Key) -> Run<i32> {
        let preferred = self.truth.partitions[&key].registration.replicas[0];
        let request = Request::ElectLeaders(ElectLeaders { election_type: 0, topic_partitions: None });
        self.administrate("preferred leaders elected", request);
        let deadline = self.now + HEALING_MS;
        while self.truth.partitions[&key].registration.leader != preferred {
            ensure!(self.now < deadline, "the preferred leader {preferred} is not elected");
            self.step()?;
        }
        self.await_recovery(HEALING_MS)?;
        Ok(preferred)
    }

    /// Fills a broker's disk, and lets a write of some other log find that out.
    fn fail_write(&mut self, id: i32) -> Run {
        let until = self.now + FULL_MS;
        let machine = self.machine(id);
        machine.shortage_until = until;
        machine.disk.set_capacity(Some(machine.disk.used()));
        self.at(until, Event::Relieve(id));
        self.rejected(id, 0, StorageError::DiskFull { path: LOG_DIR.into() })
    }

    /// Writes for `LAG_MS`, and checks that the leader commits each append within `COMMIT_MS`.
    fn check_commits_continue(&mut self, leader: i32, key: Key) -> Run {
        let until = self.now + LAG_MS;
        while self.now < until {
            self.write_for(1, None)?;
            let (deadline, (_, end)) = (self.now + COMMIT_MS, self.leader_offsets(leader, key)?);
            while self.leader_offsets(leader, key)?.0 < end {
                let isr = &self.truth.partitions[&key].registration.isr;
                ensure!(self.now < deadline, "{leader} does not commit up to {end}, although the ISR is only {isr:?}");
                self.write_for(1, None)?;
            }
        }
        Ok(())
    }

    /// Returns the leader's high watermark and log end offset.
    fn leader_offsets(&mut self, leader: i32, key: Key) -> Run<(i64, i64)> {
        let replica = self.machine(leader).replica(key).filter(|replica| replica.partition.is_leader());
        let log = replica.ok_or_else(|| Stop::Violation(format!("{leader} no longer leads {key:?}")))?.partition.log();
        Ok((log.high_watermark(), log.log_end_offset()))
    }
}
