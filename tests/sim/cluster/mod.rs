//! Deterministic simulation of clusters of three to six machines. Each has a disk and runs a broker, a controller (the
//! first three machines) or both. They use the product's IO-free state machines, driven by one event loop from a seed.
//!
//! In reading order: [`world`] (the event loop), [`network`] (messages and their loss), [`machine`] (how a process
//! starts and ends), [`quorum`] (controllers, and asking them), [`replicas`] (metadata becomes roles), [`replication`]
//! (leaders and followers), [`clients`], [`shards`], [`coordinators`], [`faults`], [`troubles`], [`disks`], [`stalls`],
//! [`late_fetch`], [`truth`] (invariants), [`bugs`], [`excused`]. [`transactions`], [`cleaners`], [`damage`],
//! [`healthy`] and [`undelete`] run in seeds of their own.
//!
//! These invariants are checked after every event:
//! - records below a leader's high watermark are at the same offsets, byte for byte, on every later clean leader and on
//!   every replica below its own high watermark; so are records that were acknowledged with acks=all or returned to a
//!   consumer;
//! - every replica that is eligible for a clean election has all these records from the moment it joins, and stays
//!   eligible unless it restarts uncleanly: fewer such restarts at once than `min.insync.replicas` lose nothing;
//! - a high watermark does not go back within a leader epoch, an epoch has one leader, sequences of a producer follow each other;
//! - all controllers commit the same metadata log, and their images equal a replay of that log.
//!
//! Then the faults end. Every replica has to be in sync and equal, and new records have to be acknowledged, in bounded
//! time; again after each machine was restarted cleanly, one after the other.
//!
//! Where controllers have machines of their own, the active one finally stops responding, and brokers have to find the
//! next one. Then all controllers lose their disks: the committed metadata is gone, but no broker may delete a record
//! unless metadata says so.

mod bugs;
mod cleaners;
mod clients;
mod coordinators;
mod damage;
mod disks;
mod excused;
mod faults;
mod healthy;
mod late_fetch;
mod machine;
mod network;
mod quorum;
mod replicas;
mod replication;
mod shards;
mod stalls;
mod transactions;
mod troubles;
mod truth;
mod undelete;
mod world;

use super::{Run, Stop, ensure, kept};
use bugs::Bug;
use ottla_replication::partition::Acks;
use ottla_seed_runner::{Seeds, catch};
use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use world::World;

/// The number of seeds that are searched when a planted bug's seed no longer finds it.
const SEEDS_PER_BUG: u64 = 2_000;
/// `broker.session.timeout.ms`. All times are shorter than a real cluster's, in about the same proportions.
const SESSION_MS: u64 = 1_500;
/// `replica.lag.time.max.ms`.
const LAG_MS: u64 = 1_000;

/// The event that counts runs with a failure that the manual lists as a limit.
const AT_LIMIT: &str = "met a documented limit";

/// The client workload. The same seed gives a different run for each workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Load {
    Plain,
    Transactions,
    Damage,
    Healthy,
    Undelete,
}

impl Load {
    /// The number of seeds in a default test run, besides the saved ones and those of the planted bugs.
    fn sample_size(self) -> u64 {
        match self {
            Load::Plain => 7,
            Load::Transactions => 6,
            Load::Damage => 2,
            Load::Healthy | Load::Undelete => 4,
        }
    }

    /// The seeds that once found a bug in the product.
    fn saved_seeds(self) -> impl Iterator<Item = u64> {
        kept(match self {
            Load::Plain => include_str!("seeds"),
            Load::Transactions => include_str!("transactions/seeds"),
            Load::Damage => include_str!("damage/seeds"),
            Load::Healthy => include_str!("healthy/seeds"),
            Load::Undelete => include_str!("undelete/seeds"),
        })
    }

    /// The saved seeds and those of the planted bugs.
    fn kept_seeds(self) -> impl Iterator<Item = u64> {
        self.saved_seeds().chain(Bug::of(self).into_iter().map(|(.., seed)| seed))
    }

    fn gate_seeds(self) -> impl Iterator<Item = u64> {
        (0..self.sample_size()).chain(self.kept_seeds())
    }
}

/// A topic of one partition.
struct Topic {
    name: &'static str,
    replicas: i16,
    min_isr: &'static str,
    /// `unclean.leader.election.enable`.
    may_be_unclean: bool,
    /// For each producer, whether it is idempotent, and its `acks` setting.
    producers: &'static [(bool, Option<Acks>)],
}

const TOPICS: [Topic; 3] = [
    Topic {
        name: "two-of-three",
        replicas: 3,
        min_isr: "2",
        may_be_unclean: false,
        producers: &[(true, Some(Acks::All)), (false, Some(Acks::All)), (true, Some(Acks::Leader))],
    },
    Topic {
        name: "one-of-three",
        replicas: 3,
        min_isr: "1",
        may_be_unclean: false,
        producers: &[(true, Some(Acks::All)), (false, None)],
    },
    Topic { name: "unclean", replicas: 2, min_isr: "1", may_be_unclean: true, producers: &[(true, Some(Acks::All))] },
];

/// All counted events. A full run fails if one of them never happens.
const EVERYTHING: &[&str] = &[
    "append acknowledged",
    "append refused: disk",
    "append refused: in-sync replicas",
    "append refused: not the leader",
    "broker fenced alive",
    "clean stop",
    "clock jumps",
    "controller goes on while it syncs",
    "controller held up",
    "controller silent",
    "controlled shutdown",
    "cut from clients",
    "cut in one direction",
    "descriptors gone",
    "directories registered",
    "directories told",
    "disk full",
    "disk lost",
    "disk slow",
    "duplicate recognised",
    "follower out of range",
    "follower refused",
    "follower slow",
    "follower truncated",
    "handover held up",
    "heartbeat refused",
    "in-sync replicas agreed",
    "in-sync replicas refused",
    "late fetch of a removed follower",
    "leader cut off one way",
    "leader refuses connections",
    "leader stuck in a read",
    "log not opened",
    "levels raised",
    "machine cut off",
    "message late",
    "message lost",
    "message outlives its sender",
    "metadata waits for room",
    "metadata taken back",
    "network split with a bridge",
    "offset committed",
    "offset told",
    "others lead without a full disk",
    "others lead without a hung disk",
    "partition reassigned",
    "power cut",
    "preferred leaders elected",
    "process killed",
    "process paused",
    "producer begins another epoch",
    "producer has no answer",
    "producer sends again",
    "quorum lost",
    "records consumed",
    "records deleted",
    "registration refused",
    "replaced leader refuses",
    "replica removed",
    "replicas compared",
    "room again",
    "snapshot of metadata sent",
    "start refused",
    "stopped in a write",
    "stopped while starting",
    "stopped without a handover",
    "stray replica set aside",
    "topic deleted",
    "topics created",
    "unclean election",
    "unreached leader hands over",
    "whole",
    "wrong controller asked",
];

fn run(load: Load, seed: u64, bug: Option<Bug>) -> Result<World, String> {
    let mut world = World::new(load, seed, bug);
    let node_log = || tracing_subscriber::fmt().without_time().with_target(false).with_test_writer().finish();
    let _logging = world.print.then(|| tracing::subscriber::set_default(node_log()));
    let result = catch(|| world.run());
    if world.print && result.is_err() {
        world.print_logs();
    }
    result.map(|()| world)
}

/// Runs a workload's kept seeds and a sample of others.
fn explore(load: Load, expected: &[&str]) {
    let seeds = Seeds::of_simulator(load.sample_size()).with_kept(load.kept_seeds());
    let bug = seeds.planted(Bug::all());
    let (runs, at_limit) = (AtomicUsize::new(0), Mutex::new(BTreeSet::new()));
    let run_seed = |seed| {
        runs.fetch_add(1, Ordering::Relaxed);
        let mut seen = run(load, seed, bug)?.seen();
        if seen.remove(AT_LIMIT).is_some() {
            at_limit.lock().unwrap().insert(seed);
        }
        // Events that belong to another workload are required only of that workload's seeds.
        seen.retain(|what, _| load == Load::Plain || !EVERYTHING.contains(what));
        seen.retain(|what, _| load == Load::Transactions || !transactions::EVERYTHING.contains(what));
        seen.retain(|what, _| load == Load::Damage || !damage::EVERYTHING.contains(what));
        seen.retain(|what, _| load == Load::Healthy || !healthy::EVERYTHING.contains(what));
        seen.retain(|what, _| load == Load::Undelete || !undelete::EVERYTHING.contains(what));
        Ok(seen)
    };
    // The excused runs are counted even if other seeds fail.
    let covered = catch_unwind(AssertUnwindSafe(|| seeds.cover_exactly(expected, run_seed)));
    let (runs, at_limit) = (runs.into_inner(), at_limit.into_inner().unwrap());
    println!("{} of {runs} runs are excused, because they {AT_LIMIT}: seeds {at_limit:?}", at_limit.len());
    covered.unwrap_or_else(|panic| resume_unwind(panic));
    excused::check(load, &at_limit, runs);
}

#[test]
fn a_cluster_keeps_what_it_acknowledged_whatever_happens_and_recovers() {
    explore(Load::Plain, EVERYTHING);
}

#[test]
fn transactions_are_seen_complete_and_once_whatever_happens_and_none_hangs() {
    explore(Load::Transactions, transactions::EVERYTHING);
}

#[test]
fn one_intact_replica_is_enough_and_the_others_heal() {
    explore(Load::Damage, damage::EVERYTHING);
}

#[test]
fn a_healthy_cluster_needs_no_repair_and_raises_no_alarm() {
    explore(Load::Healthy, healthy::EVERYTHING);
}

#[test]
fn an_undeleted_topic_has_every_acknowledged_record_and_an_erased_one_never_returns() {
    explore(Load::Undelete, undelete::EVERYTHING);
}

#[test]
fn the_same_seed_gives_the_same_trace() {
    for load in [Load::Plain, Load::Transactions, Load::Undelete] {
        let traces = || [1, 2].map(|seed| run(load, seed, None).unwrap().trace());
        let first = traces();
        assert_eq!(first, traces(), "{load:?}");
        assert_ne!(first[0], first[1], "{load:?}");
    }
}

#[test]
#[ignore = "takes many minutes once a change has moved the seeds: scripts/sim --cluster --bugs"]
fn planted_bugs_are_found() {
    check_planted_bugs(Load::Plain);
}

#[test]
#[ignore = "takes minutes once a change has moved the seeds: scripts/sim --transactions --bugs"]
fn planted_bugs_of_transactions_are_found() {
    check_planted_bugs(Load::Transactions);
}

#[test]
#[ignore = "takes minutes once a change has moved the seeds: scripts/sim --damage --bugs"]
fn planted_bugs_of_damage_are_found() {
    check_planted_bugs(Load::Damage);
}

#[test]
#[ignore = "takes minutes in an unoptimised build: scripts/sim --healthy --bugs"]
fn planted_bugs_of_healthy_clusters_are_found() {
    check_planted_bugs(Load::Healthy);
}

#[test]
#[ignore = "takes minutes once a change has moved the seeds: scripts/sim --undelete --bugs"]
fn planted_bugs_of_undelete_are_found() {
    check_planted_bugs(Load::Undelete);
}

fn check_planted_bugs(load: Load) {
    // A replacement that the gate already runs costs it no time, so those seeds are tried first.
    let seeds = Seeds::of_simulator(SEEDS_PER_BUG).with_kept(load.gate_seeds());
    let only = seeds.planted(Bug::all());
    let mut table = Bug::of(load);
    table.retain(|(bug, ..)| only.is_none_or(|only| only == *bug));
    seeds.check_recorded(&table, "tests/sim/cluster/bugs.rs", |seed, bug| run(load, seed, bug));
}
