//! Ordinary operation of a cluster whose disks lose nothing: restarts, kills, outages, elections and reassignments.
//! These runs have seeds of their own. Every fourth one has transactions, and every third a long `delete.retention.ms`.
//!
//! In reading order: this file (the workload), [`alarms`] (false reports of a loss), [`copies`] (needless copies of
//! compacted logs), [`waits`] (needless waits for stopped replicas).
//!
//! The checks judge by the model and by the bytes on the disks, never by the evidence that the product keeps. They also
//! apply to the other workloads until a disk first loses data, so they draw no random numbers and schedule no events.

mod alarms;
mod copies;
mod waits;

use super::network::Key;
use super::world::{HEALING_MS, World};
use super::{Run, Topic};
use ottla_metadata::requests::{AlterPartitionReassignments, Request};
use ottla_replication::partition::Acks;
use std::collections::{BTreeMap, BTreeSet};

/// A `delete.retention.ms` that elapses during most restarts.
pub(super) const SHORT_RETENTION_MS: i64 = 200;

const PLAIN: (bool, Option<Acks>) = (false, Some(Acks::All));
const IDEMPOTENT: (bool, Option<Acks>) = (true, Some(Acks::All));
/// The only topic that is not compacted. Its old records are deleted.
pub(super) const EVENTS: &str = "events";
/// The compacted topic that never has a tombstone.
const UPDATES: &str = "updates";
pub(super) const TOPICS: [Topic; 4] = [
    Topic { name: EVENTS, replicas: 2, min_isr: "1", may_be_unclean: false, producers: &[IDEMPOTENT] },
    Topic { name: UPDATES, replicas: 2, min_isr: "1", may_be_unclean: false, producers: &[PLAIN] },
    Topic { name: "sessions", replicas: 2, min_isr: "1", may_be_unclean: false, producers: &[PLAIN] },
    Topic { name: "accounts", replicas: 3, min_isr: "2", may_be_unclean: false, producers: &[IDEMPOTENT, PLAIN] },
];

/// The counted events of this workload. A full run fails if one of them never happens.
pub(super) const EVERYTHING: &[&str] = &[
    "broker returns after an outage",
    "controller loads a snapshot",
    "deletions retained for a replica",
    "leader changes during a move",
    "leader killed",
    "log copied for a missed deletion",
];

/// What the checks remember.
#[derive(Debug, Default)]
pub(super) struct Health {
    /// Whether all other brokers are killed during the outage.
    kills_survivors: bool,
    /// Whether a disk may have lost or changed data. That ends the checks.
    pub has_disk_fault: bool,
    /// The last partition epoch in which each replica was in the ISR, and when that epoch ended.
    last_in_isr: BTreeMap<(i32, Key), (i32, u64)>,
    /// The tombstones and markers that each replica's current cleaning has to retain, and for which broker.
    owed: BTreeMap<(i32, Key), (i32, Vec<i64>)>,
    /// For an ISR member and a replica outside the ISR, the partition epoch at the member's last such checkpoint.
    outlived: BTreeMap<(i32, i32, Key), i32>,
    /// The last leader epoch of each partition whose leader came from neither the ISR nor the ELR.
    unclean_epochs: BTreeMap<Key, i32>,
    /// The replicas that have set superseded records aside because of such an election.
    excused_asides: BTreeSet<(i32, Key)>,
    /// Since when each leaderless partition could have had a leader.
    electable_since: BTreeMap<Key, u64>,
}

impl Health {
    pub(super) fn of(seed: u64) -> Health {
        Health { kills_survivors: seed % 4 == 2, ..Health::default() }
    }
}

/// Returns the key of a producer's `n`th record in a compacted topic, and whether the record is a tombstone.
pub(super) fn key_of_record(topic: &str, n: u64) -> (String, bool) {
    match n % 1_000 {
        // These keys are never overwritten, so that copying the log takes several fetches.
        0..30 if n.is_multiple_of(2) => (format!("fixed-{n}"), false),
        // A deleted key is never written again, so only its tombstone keeps it deleted.
        _ if topic != UPDATES && n.is_multiple_of(10) => (format!("brief-{n}"), false),
        25.. if topic != UPDATES && n % 10 == 5 => (format!("brief-{}", n - 25), true),
        _ => (format!("hot-{}", n % 3), false),
    }
}

impl World {
    /// Runs one seed of the workload without disk faults.
    pub(super) fn run_healthy(&mut self) -> Run {
        if self.has_transactions {
            self.begin_transactions()?;
        }
        while self.producers.is_empty() && self.now < HEALING_MS {
            self.step()?;
        }
        self.run_for(1_000, 1_000)?;
        self.operate_anywhere()?;
        self.outage()?;
        self.operate_anywhere()?;
        self.end_faults();
        self.await_recovery(HEALING_MS)?;
        if self.has_transactions { self.read_all_transactions() } else { self.check_latest_values() }
    }

    /// Whether nothing has happened that justifies a repair of this partition.
    fn is_healthy(&self, key: Key) -> bool {
        let is_clean = |name: &str| self.topics().any(|topic| topic.name == name && !topic.may_be_unclean);
        !self.health.has_disk_fault && self.truth.partitions.get(&key).is_some_and(|it| is_clean(&it.topic))
    }

    /// Keeps a leader's broker down while other operations continue.
    fn outage(&mut self) -> Run {
        let key = self.any_partition();
        let id = self.leader_or_any(key);
        self.stop_all(&[id], 2)?;
        let is_long = !self.has_transactions && self.rng.one_in(12);
        self.run_for(if is_long { copies::HOLD_MS } else { 1_000 }, 2_000)?;
        if self.health.kills_survivors {
            self.kill_survivors()?;
        }
        for _ in 0..self.rng.below(3) {
            self.operate_on(key)?;
        }
        let until = self.now + 2 * waits::ELECTION_MS;
        while self.now < until && self.truth.partitions.values().any(|it| !it.registration.has_leader()) {
            self.step()?;
        }
        self.saw("broker returns after an outage");
        self.bring_back(id)?;
        self.run_for(100, 1_000)
    }

    /// Kills the running brokers, and again as soon as a partition is leaderless. The election is then left to a
    /// controller that has loaded that state from its disk.
    fn kill_survivors(&mut self) -> Run {
        let brokers = self.shuffled_brokers();
        self.restart(brokers, u64::MAX)?;
        let until = self.now + waits::ELECTION_MS;
        while self.now < until && self.truth.partitions.values().all(|it| it.registration.has_leader()) {
            self.step()?;
        }
        self.restart(self.ids().collect(), u64::MAX)?;
        self.run_for(waits::ELECTION_MS, 500)
    }

    fn operate_anywhere(&mut self) -> Run {
        let key = self.any_partition();
        self.operate_on(key)
    }

    fn operate_on(&mut self, key: Key) -> Run {
        let leader = self.leader_or_any(key);
        match self.rng.below(8) {
            0 => {
                for id in self.ids() {
                    self.restart(vec![id], 1)?;
                    self.run_for(100, 300)?;
                }
            }
            1 => self.restart(self.ids().collect(), 2)?,
            2 => self.restart(vec![1, 2, 3], 2)?,
            3 | 4 => {
                self.saw("leader killed");
                let controllers = if self.rng.one_in(2) { vec![1, 2, 3] } else { Vec::new() };
                self.restart([vec![leader], controllers].concat(), u64::MAX)?;
            }
            _ => self.move_from(leader, key)?,
        }
        self.run_for(200, 1_000)
    }

    /// Restarts the machines that are not in an outage. One shutdown in `cleanly_in` is clean.
    fn restart(&mut self, mut ids: Vec<i32>, cleanly_in: u64) -> Run {
        ids.retain(|id| !self.damage.keeps_down(*id));
        self.stop_all(&ids, cleanly_in)?;
        self.run_for(0, 400)?;
        ids.into_iter().try_for_each(|id| self.bring_back(id))
    }

    /// Moves the leader's replica to another broker, whose fetches may be throttled, and then restarts the leader.
    fn move_from(&mut self, leader: i32, key: Key) -> Run {
        let brokers = self.shuffled_brokers();
        let committed = &self.truth.partitions[&key];
        let old = &committed.registration.replicas;
        let Some(new) = brokers.into_iter().find(|id| !old.contains(id)) else { return Ok(()) };
        let replicas = [new].into_iter().chain(old.iter().copied().filter(|id| *id != leader)).collect();
        let topics = vec![(committed.topic.as_str().into(), vec![(0, Some(replicas))])];
        let request = AlterPartitionReassignments { topics, allow_replication_factor_change: true };
        self.administrate("partition reassigned", Request::AlterPartitionReassignments(request));
        self.machine(new).is_slow = self.rng.one_in(2);
        self.run_for(200, 800)?;
        if self.truth.partitions[&key].registration.is_reassigning() {
            self.saw("leader changes during a move");
        }
        self.restart(vec![leader], 1)?;
        self.machine(new).is_slow = false;
        Ok(())
    }

    fn any_partition(&mut self) -> Key {
        let keys = Vec::from_iter(self.truth.partitions.keys().copied());
        keys[self.rng.below(keys.len() as u64) as usize]
    }

    fn leader_or_any(&self, key: Key) -> i32 {
        let registration = &self.truth.partitions[&key].registration;
        if registration.has_leader() { registration.leader } else { registration.replicas[0] }
    }
}
