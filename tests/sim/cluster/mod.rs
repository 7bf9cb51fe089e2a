//! Deterministic simulation of whole clusters: three to six machines, each with a disk, a broker and (the first three) a
//! controller, or a controller alone, made of the same pure cores as the node, in one loop, from a seed.
//!
//! In reading order: [`world`] (the event loop), [`network`] (what is said, and what gets lost), [`machine`] (how a process starts
//! and ends), [`quorum`] (controllers, and asking them), [`replicas`] (metadata becomes roles), [`replication`] (leaders and
//! followers), [`clients`], [`shards`], [`coordinators`], [`faults`], [`troubles`], [`disks`], [`stalls`],
//! [`truth`] (what has to hold), [`bugs`].
//! [`transactions`], [`cleaners`] and [`damage`] run in seeds of their own.
//!
//! After every event:
//! - what the high watermark of a leader has passed is at the same offset, byte for byte, on every later clean leader, and on
//!   every replica below its own high watermark; so is what was answered to acks=all, and what a consumer was shown;
//! - everybody who may lead next without a loss has all of it, from the moment on at which it joins, and stays eligible unless it
//!   restarts uncleanly: fewer such restarts at once than `min.insync.replicas` lose nothing;
//! - a high watermark does not go back within a leader epoch, an epoch has one leader, sequences of a producer follow each other;
//! - what controllers have committed is the same everywhere, and their images are what its replay gives.
//!
//! Then the faults end. Every replica has to be in sync and equal, and new records have to be answered, in bounded time; again
//! after each machine was restarted cleanly, one after the other.
//!
//! Where controllers have machines of their own, the active one falls silent at last, and brokers have to find the next one. Then all
//! controllers lose their disks: what had been agreed on is gone, but no broker may delete a record unless metadata says so.

mod bugs;
mod cleaners;
mod clients;
mod coordinators;
mod damage;
mod disks;
mod faults;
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
mod world;

use super::{Outcome, Run, Stop, ensure, explore, planted};
use bugs::Bug;
use ottla_replication::partition::Acks;
use std::panic::{AssertUnwindSafe, catch_unwind};
use world::World;

/// Seeds of a plain test run.
const SEEDS: u64 = 52;
const TRANSACTION_SEEDS: u64 = 40;
const DAMAGE_SEEDS: u64 = 48;
/// Seeds among which a planted bug has to be found.
const SEEDS_PER_BUG: u64 = 2_000;
/// Seeds that once found something; always run.
const KEPT: &str = include_str!("seeds");
/// `broker.session.timeout.ms`. All times are shorter than a real cluster's, in about the same proportions.
const SESSION_MS: u64 = 1_500;
/// `replica.lag.time.max.ms`.
const LAG_MS: u64 = 1_000;

/// What clients do. A seed makes another run with each.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Load {
    Plain,
    Transactions,
    Damage,
}

/// A topic of one partition.
struct Topic {
    name: &'static str,
    replicas: i16,
    min_isr: &'static str,
    /// `unclean.leader.election.enable`.
    may_be_unclean: bool,
    /// Whether it is idempotent, and whose acknowledgement it waits for.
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

/// Everything that can be counted; a full run in which one of these never happened fails.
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

fn run(load: Load, seed: u64, bug: Option<Bug>) -> Outcome {
    let mut world = World::new(load, seed, bug);
    let node_log = || tracing_subscriber::fmt().without_time().with_target(false).with_test_writer().finish();
    let _logging = world.print.then(|| tracing::subscriber::set_default(node_log()));
    let failure = match catch_unwind(AssertUnwindSafe(|| world.run())) {
        Ok(result) => result.err(),
        Err(_) => Some("a panic".to_owned()),
    };
    if world.print && failure.is_some() {
        world.print_logs();
    }
    let mut seen = world.seen();
    // The other seeds answer for the faults.
    seen.retain(|what, _| load == Load::Plain || !EVERYTHING.contains(what));
    seen.retain(|what, _| load != Load::Damage || !transactions::EVERYTHING.contains(what));
    Outcome { trace: world.trace(), seen, failure }
}

fn replay(load: Load, seed: u64, bug: Option<Bug>) -> String {
    let bug = bug.map(|bug| format!(" --bug {bug:?}")).unwrap_or_default();
    let option = match load {
        Load::Plain => "--cluster",
        Load::Transactions => "--transactions",
        Load::Damage => "--damage",
    };
    format!("replay: scripts/sim {option} --seed {seed}{bug} --trace")
}

#[test]
fn a_cluster_keeps_what_it_answered_whatever_happens_and_recovers() {
    let bug = planted().map(|name| Bug::from_name(&name).expect("no such bug"));
    explore(KEPT, SEEDS, EVERYTHING, |seed| run(Load::Plain, seed, bug), |seed| replay(Load::Plain, seed, bug));
}

#[test]
fn transactions_are_seen_whole_and_once_whatever_happens_and_none_hangs() {
    let (load, bug) = (Load::Transactions, planted().map(|name| Bug::from_name(&name).expect("no such bug")));
    let kept = include_str!("transactions/seeds");
    explore(
        kept,
        TRANSACTION_SEEDS,
        transactions::EVERYTHING,
        |seed| run(load, seed, bug),
        |seed| replay(load, seed, bug),
    );
}

#[test]
fn one_whole_replica_is_enough_and_the_others_heal() {
    let (load, bug) = (Load::Damage, planted().map(|name| Bug::from_name(&name).expect("no such bug")));
    let kept = include_str!("damage/seeds");
    explore(kept, DAMAGE_SEEDS, damage::EVERYTHING, |seed| run(load, seed, bug), |seed| replay(load, seed, bug));
}

#[test]
fn the_same_seed_gives_the_same_trace() {
    for load in [Load::Plain, Load::Transactions] {
        let traces = || [1, 2].map(|seed| run(load, seed, None).trace);
        let first = traces();
        assert_eq!(first, traces(), "{load:?}");
        assert_ne!(first[0], first[1], "{load:?}");
    }
}

#[test]
#[ignore = "takes many minutes once a change has moved the seeds: scripts/sim --cluster --bugs"]
fn planted_bugs_are_found() {
    find(Load::Plain, &Bug::PLAIN);
}

#[test]
#[ignore = "takes minutes once a change has moved the seeds: scripts/sim --transactions --bugs"]
fn planted_bugs_of_transactions_are_found() {
    find(Load::Transactions, &Bug::OF_TRANSACTIONS);
}

#[test]
#[ignore = "takes minutes once a change has moved the seeds: scripts/sim --damage --bugs"]
fn planted_bugs_of_damage_are_found() {
    find(Load::Damage, &Bug::OF_DAMAGE);
}

fn find(load: Load, bugs: &[(Bug, u64)]) {
    let mut missed = Vec::new();
    for &(bug, first) in bugs {
        match std::iter::once(first)
            .chain(0..SEEDS_PER_BUG)
            .find_map(|seed| Some((seed, run(load, seed, Some(bug)).failure?)))
        {
            Some((seed, failure)) => {
                assert_eq!(run(load, seed, None).failure, None, "seed {seed} fails without {bug:?} too");
                println!("{bug:?}: seed {seed}: {}", failure.chars().take(200).collect::<String>())
            }
            None => missed.push(bug),
        }
    }
    assert!(missed.is_empty(), "not found in {SEEDS_PER_BUG} seeds: {missed:?}");
}
