//! Corrupt replicas in a simulated cluster of three brokers. They have seeds of their own; every second one has
//! transactions.
//!
//! In reading order: this file (a round), [`harm`] and [`any_file`] (what is done to a replica), [`finding`] (how it notices), [`files`]
//! (what a disk holds), [`checks`], [`time_index`], [`refetch`], [`limits`], [`credulous`] (planted bugs).
//!
//! A replica is corrupted ("harmed") only while another one, which was in sync and was not harmed in this round, has
//! everything that is committed. So every loss fails the run, whatever the controllers call an election, except for the
//! documented [`limits`].

mod any_file;
mod checks;
mod credulous;
pub(super) mod files;
mod finding;
mod harm;
mod limits;
mod refetch;
mod time_index;

use super::network::Key;
use super::world::{HEALING_MS, World};
use super::{Run, Topic};
use harm::Harm;
use ottla_replication::partition::{Acks, FetchPosition};
use std::collections::{BTreeMap, BTreeSet};

/// `retention.ms`. Records reach this age only when a clock is wrong.
pub(super) const RETENTION_MS: i64 = 7 * 86_400_000;
/// How long a process may take to stop cleanly. Then it is killed.
const STOP_MS: u64 = 2_000;

const PRODUCERS: &[(bool, Option<Acks>)] = &[(true, Some(Acks::All)), (true, Some(Acks::All))];
pub(super) const TOPICS: [Topic; 3] = [
    Topic { name: "two-of-three", replicas: 3, min_isr: "2", may_be_unclean: false, producers: PRODUCERS },
    Topic { name: "one-of-three", replicas: 3, min_isr: "1", may_be_unclean: false, producers: PRODUCERS },
    Topic { name: "moving", replicas: 2, min_isr: "1", may_be_unclean: false, producers: PRODUCERS },
];

/// The counted corruption events. A full run fails if one of them never happens.
pub(super) const EVERYTHING: &[&str] = &[
    "abort indexes lost",
    "all brokers down",
    "any file: bit flipped",
    "any file: removed",
    "any file: shortened",
    "bit flipped: base offset",
    "bit flipped: leader epoch",
    "bit flipped: length",
    "bit flipped: payload",
    "bit rots under a process",
    "disk hung",
    "disk replaced",
    "disk restored",
    "each replica corrupt",
    "first segment lost",
    "follower's clock ahead",
    "healed",
    "last segment lost",
    "log repaired",
    "middle segment lost",
    "log cut without a trace",
    "page zeroed",
    "partition directory lost",
    "read refused",
    "refetch finds corruption",
    "segment emptied",
    "segment shortened",
    "time index backdated",
    "two replicas harmed",
];

/// The corruption that has been injected since the cluster last recovered.
#[derive(Debug, Default)]
pub(super) struct Damage {
    /// Replicas that may be missing records, possibly without having detected it.
    harmed: BTreeSet<(i32, Key)>,
    /// Replicas that may serve a corrupt batch, because it changed after its check or no later batch reveals the
    /// corruption.
    rotten: BTreeSet<(i32, Key)>,
    /// Replicas that have lost their tail and cannot detect it. They may lead, as long as no replica follows them.
    unaware: BTreeSet<(i32, Key)>,
    /// The times of each replica's recent responses that brought no progress.
    fruitless: BTreeMap<(i32, Key), Vec<(u64, FetchPosition)>>,
    /// Whether this round has hit one of the documented [`limits`].
    pub has_hit_known_limit: bool,
    /// Machines that do not start.
    kept_down: BTreeSet<i32>,
}

impl Damage {
    pub(super) fn is_harmed(&self, id: i32, key: Key) -> bool {
        self.harmed.contains(&(id, key))
    }

    pub(super) fn is_rotten(&self, id: i32, key: Key) -> bool {
        self.rotten.contains(&(id, key))
    }

    pub(super) fn is_unaware(&self, id: i32, key: Key) -> bool {
        self.unaware.contains(&(id, key))
    }

    pub(super) fn keeps_down(&self, id: i32) -> bool {
        self.kept_down.contains(&id)
    }
}

impl World {
    /// Runs one seed of the corruption workload.
    pub(super) fn run_damage(&mut self) -> Run {
        if self.has_transactions {
            self.begin_transactions()?;
            self.corrupt_and_heal()?;
            return self.read_all_transactions();
        }
        while self.producers.is_empty() && self.now < HEALING_MS {
            self.step()?;
        }
        self.corrupt_and_heal()?;
        self.corrupt_and_heal()?;
        self.backdate_time_indexes()?;
        self.refetch_corrupt_batches()
    }

    fn corrupt_and_heal(&mut self) -> Run {
        self.is_calm = false;
        for _ in 0..3 {
            self.run_for(100, 500)?;
            self.add_backups();
        }
        self.run_for(600, 600)?;
        let brokers = self.shuffled_brokers();

        let count = if self.rng.one_in(3) { 1 } else { 2 };
        let mut victims: Vec<(i32, Harm)> = brokers[..count].iter().map(|id| (*id, self.any_harm())).collect();
        let (mut stops_all, mut cleanly_in) = (self.rng.one_in(2), [1, 2, u64::MAX][self.rng.below(3) as usize]);
        if self.rng.one_in(10) {
            // A replica is elected without a comparison of logs only after clean shutdowns.
            (victims, stops_all, cleanly_in) = (vec![(brokers[0], Harm::TruncatedWithoutTrace)], true, 1);
        }
        let mut stopped = self.shuffled_brokers();
        stopped.retain(|id| {
            let harm = victims.iter().find(|(victim, _)| victim == id).map(|(_, harm)| harm);
            harm.map_or(stops_all, |harm| harm.needs_stop())
        });
        self.health.has_disk_fault = true;
        if self.rng.one_in(12) {
            victims.clear();
            self.kill_and_corrupt_all(&brokers)?;
        } else {
            self.stop_all(&stopped, cleanly_in)?;
        }
        for (id, harm) in victims {
            self.harm(id, harm)?;
        }
        for id in self.shuffled_brokers() {
            self.bring_back(id)?;
            self.pause()?;
        }
        // A replica that has not noticed its corruption gets a chance to lead.
        if self.rng.one_in(2) {
            self.run_for(200, 800)?;
            let id = self.shuffled_brokers()[0];
            self.stop_cleanly(id)?;
            self.pause()?;
        }

        self.end_faults();
        self.await_recovery(HEALING_MS)?;
        self.forget_harm();
        self.saw("healed");
        Ok(())
    }

    fn kill_and_corrupt_all(&mut self, brokers: &[i32]) -> Run {
        for &id in brokers {
            self.damage.kept_down.insert(id);
            self.exit(id);
            self.machine(id).disk.calm();
        }
        let keys = Vec::from_iter(self.truth.partitions.keys().copied());
        keys.into_iter().try_for_each(|key| self.corrupt_each_replica(key))
    }

    /// Stops machines in this order, at once or with pauses, and keeps them down. One shutdown in `cleanly_in` is
    /// clean.
    pub(super) fn stop_all(&mut self, ids: &[i32], cleanly_in: u64) -> Run {
        let is_at_once = self.rng.one_in(2);
        for &id in ids {
            self.damage.kept_down.insert(id);
            if self.rng.one_in(cleanly_in) {
                self.stop_cleanly(id)?;
            } else if self.machine(id).process.is_some() {
                self.die(id);
            }
            if !is_at_once {
                self.pause()?;
            }
        }
        let deadline = self.now + STOP_MS;
        for &id in ids {
            while self.machine(id).process.is_some() && self.now < deadline {
                self.step()?;
            }
            if self.machine(id).process.is_some() {
                self.die(id);
            }
        }
        if ids.len() == 3 {
            self.saw("all brokers down");
        }
        Ok(())
    }

    /// Starts a machine that was kept down.
    pub(super) fn bring_back(&mut self, id: i32) -> Run {
        self.damage.kept_down.remove(&id);
        self.start(id)
    }

    /// Lets the cluster run for a random time, which may exceed a broker's session timeout.
    fn pause(&mut self) -> Run {
        let spread = [20, 400, 2_500][self.rng.below(3) as usize];
        self.run_for(0, spread)
    }

    pub(super) fn run_for(&mut self, least: u64, spread: u64) -> Run {
        let until = self.now + least + self.rng.below(spread);
        while self.now < until {
            self.step()?;
        }
        Ok(())
    }

    pub(super) fn shuffled_brokers(&mut self) -> Vec<i32> {
        let mut ids: Vec<i32> = self.machines.iter().filter(|machine| machine.is_broker).map(|it| it.id).collect();
        for n in (1..ids.len()).rev() {
            ids.swap(n, self.rng.below(n as u64 + 1) as usize);
        }
        ids
    }
}
