//! Leaders that make no progress, at the end of one seed of ten (`ottla_replication::progress`, `boot::watchdog`). The
//! cluster is healthy before each stall, so that nothing else explains what follows.

use super::bugs::Bug;
use super::network::{Call, Key, Message};
use super::world::{HEALING_MS, World};
use super::{LAG_MS, Run, SESSION_MS, ensure};
use ottla_base::errors::KafkaError;
use ottla_replication::partition::Acks;
use ottla_replication::progress::{PendingIo, ReplicaHealth, SAMPLE_INTERVAL_MS, Sample, Watchdog, stall_timeout_ms};

/// The time allowed for a heartbeat, an election, and the commit of their metadata records.
const NOTICED_MS: u64 = 3_000;

/// The state of the stall scenarios in one run.
#[derive(Debug, Default)]
pub(super) struct Stalls {
    pub are_tried: bool,
    /// The broker that no fetch reaches.
    unreached: Option<i32>,
}

impl Stalls {
    pub(super) fn of(seed: u64) -> Stalls {
        Stalls { are_tried: seed % 10 == 3, unreached: None }
    }

    pub(super) fn drops(&self, to: i32, message: &Message) -> bool {
        self.unreached == Some(to) && matches!(message, Message::Call(_, Call::Fetch(_)))
    }
}

impl World {
    pub(super) fn stall_leaders(&mut self) -> Run {
        let stalls: [fn(&mut World, Key, i32) -> Run; 3] =
            [World::hang_leaders_disk, World::cut_leader_from_all, World::close_leaders_port];
        for stall in stalls {
            let shared = self.truth.partitions.iter().find(|(_, known)| known.topic == "two-of-three");
            let shared = shared.filter(|(_, known)| known.registration.isr.len() >= 3);
            let Some((key, leader)) = shared.map(|(key, known)| (*key, known.registration.leader)) else { continue };
            self.recovered_since = u64::MAX / 2;
            stall(self, key, leader)?;
            self.await_recovery(HEALING_MS)?;
            self.recovered_since = self.now;
        }
        Ok(())
    }

    /// Returns the error with which a stalled leader rejects a write, as `Node::rejection` does when the disk is
    /// healthy.
    pub(super) fn rejection_without_progress(&self, id: i32, key: Key, acks: Acks) -> Option<KafkaError> {
        let (machine, now) = (&self.machines[id as usize - 1], self.clock(id));
        let standing = ReplicaHealth {
            is_cut_off: machine.process.as_ref()?.life.is_cut_off(now) && self.bug != Some(Bug::LeadsCutOff),
            unfollowed_ms: machine.replica(key)?.partition.followed_ms().map(|at| now.mono_ms.saturating_sub(at)),
            stall_timeout_ms: stall_timeout_ms(SESSION_MS),
            ..ReplicaHealth::default()
        };
        standing.rejection(acks)
    }

    /// Keeps the producers with this `acks` setting writing for `ms` milliseconds. `None` selects all producers.
    pub(super) fn write_for(&mut self, ms: u64, acks: Option<Acks>) -> Run {
        let until = self.now + ms;
        while self.now < until {
            let writers = self.producers.iter_mut().filter(|it| acks.is_none() || it.acks == acks);
            writers.for_each(|producer| producer.acked_after_faults = 0);
            self.step()?;
        }
        Ok(())
    }

    fn hang_leaders_disk(&mut self, key: Key, id: i32) -> Run {
        let until = self.now + stall_timeout_ms(SESSION_MS) + NOTICED_MS;
        self.machine(id).busy_until = until + 2 * SAMPLE_INTERVAL_MS;
        self.note(id, || "has a disk that hangs".into());
        let mut watchdog = Watchdog::new(stall_timeout_ms(SESSION_MS));
        while self.now < until {
            self.write_for(SAMPLE_INTERVAL_MS, None)?;
            self.look_at_disk(id, &mut watchdog, self.bug != Some(Bug::HungUntold))?;
        }
        let state = &self.truth.partitions[&key].registration;
        ensure!(state.has_leader() && !state.isr.contains(&id), "the disk of {id} hangs, and there is {state:?}");
        self.write_for(2 * SAMPLE_INTERVAL_MS, None)?;
        self.saw("others lead without a hung disk");
        self.look_at_disk(id, &mut watchdog, self.bug == Some(Bug::HungForGood))
    }

    fn look_at_disk(&mut self, id: i32, watchdog: &mut Watchdog, lasts: bool) -> Run {
        let disks = vec![PendingIo { call: lasts, sync: false }, PendingIo::default()];
        let verdict = watchdog.look(&Sample { disks, ..Sample::default() });
        match self.process(id)?.directories.set_hung(&verdict.out_of_service, verdict.blocks_metadata()) {
            true => self.report_full_directories(id),
            false => Ok(()),
        }
    }

    /// Isolates the leader from all other nodes, but not from clients. It must stop accepting records.
    fn cut_leader_from_all(&mut self, key: Key, id: i32) -> Run {
        self.cuts.extend(self.ids().filter(|other| *other != id).flat_map(|other| [(id, other), (other, id)]));
        self.note(id, || "hears only clients".into());
        let end = |world: &mut World| world.machine(id).replica(key).map(|it| it.partition.log().log_end_offset());
        self.write_for(stall_timeout_ms(SESSION_MS) + SAMPLE_INTERVAL_MS, None)?;
        let before = end(self);
        self.write_for(NOTICED_MS, None)?;
        ensure!(end(self) == before, "{id} was replaced long ago, and still takes records");
        self.cuts.clear();
        self.saw("replaced leader refuses");
        Ok(())
    }

    /// Drops all fetches to the leader, while its heartbeats and its own fetches still work. Leadership must move.
    fn close_leaders_port(&mut self, key: Key, id: i32) -> Run {
        // First let followers catch up: a leader with unreplicated acks=1 records would not give up leadership.
        self.write_for(LAG_MS, Some(Acks::All))?;
        self.stalls.unreached = Some(id);
        self.note(id, || "is reached by no follower".into());
        if self.bug == Some(Bug::EvictsAll) {
            self.process(id)?.peers.set_active([].into());
        }
        // Stop at the first leader change, because a preferred leader election may undo it soon afterwards.
        let until = self.now + 2 * LAG_MS + NOTICED_MS;
        while self.now < until && self.truth.partitions[&key].registration.leader == id {
            self.write_for(1, Some(Acks::All))?;
        }
        let state = &self.truth.partitions[&key].registration;
        ensure!(state.leader != id && state.isr.len() >= 2, "no follower reaches {id}, and there is {state:?}");
        if !state.isr.contains(&id) {
            self.saw("unreached leader hands over");
        }
        self.stalls.unreached = None;
        Ok(())
    }
}
