//! Deterministic simulation of one node: the pure cores on a simulated disk, in one loop, from a seed.
//!
//! In reading order: [`world`] (the node's surroundings and the event loop), [`node`] (how a node starts and stops:
//! what a shell does around the cores), [`disk`], [`model`] (what a partition has to hold), [`producers`], [`groups`],
//! [`metadata`] (clients), [`admin`] (administrators and the other replica), [`checks`] (invariants), [`bugs`] (bugs to be
//! found), [`script`] (crashes at every write), [`compaction`] (a partition of its own that is compacted all the time).
//!
//! No threads, no clock, no randomness but from the seed: the same seed gives the same trace. What is promised is in
//! docs/guarantees.md: a killed process loses nothing that was acknowledged, a power cut nothing that was flushed, and
//! metadata is flushed before it is acknowledged.
//!
//! Environment: `OTTLA_SIM_SEEDS` (how many), `OTTLA_SIM_SEED` (this one only), `OTTLA_SIM_BUG` (with this bug planted),
//! `OTTLA_SIM_TRACE` (print every event; `disk`: and what the disk is asked). `scripts/sim` sets them. `OTTLA_SIM_FAILURES`:
//! a run ends after so many failed seeds (5).

mod admin;
mod bugs;
mod checks;
mod cluster;
mod compaction;
mod disk;
mod groups;
mod metadata;
mod model;
mod node;
mod producers;
mod script;
mod world;

use bugs::Bug;
use ottla_storage::log::{LogError, StorageError};
use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use world::World;

/// Why an action did not run to its end.
#[derive(Debug)]
enum Stop {
    /// An invariant does not hold.
    Violation(String),
    /// The disk said no; whether it was made to is for the event loop to judge.
    Disk(StorageError),
}

impl Stop {
    /// For errors that do not tell the disk's own.
    fn disk(what: impl std::fmt::Display) -> Stop {
        std::io::Error::other(what.to_string()).into()
    }
}

type Run<T = ()> = Result<T, Stop>;

fn violation<T>(what: String) -> Run<T> {
    Err(Stop::Violation(what))
}

impl From<StorageError> for Stop {
    fn from(error: StorageError) -> Stop {
        Stop::Disk(error)
    }
}

impl From<std::io::Error> for Stop {
    fn from(error: std::io::Error) -> Stop {
        Stop::Disk(StorageError::new("a file", error))
    }
}

impl From<LogError> for Stop {
    fn from(error: LogError) -> Stop {
        match error {
            LogError::Storage(error) => error.into(),
            LogError::Unreadable(error) => model::read_error(error),
            other => Stop::Violation(other.to_string()),
        }
    }
}

impl From<String> for Stop {
    fn from(error: String) -> Stop {
        Stop::Violation(error)
    }
}

macro_rules! ensure {
    ($condition:expr, $($message:tt)+) => {
        if !$condition {
            return Err($crate::sim::Stop::Violation(format!($($message)+)));
        }
    };
}
use ensure;

/// Events of one random run.
const EVENTS: u32 = 400;
/// Seeds of a plain test run.
const SEEDS: u64 = 60;
/// Seeds among which a planted bug has to be found.
const SEEDS_PER_BUG: u64 = 300;
/// Seeds that once found something; always run.
const KEPT: &str = include_str!("seeds");

/// What a run came to.
struct Outcome {
    trace: u64,
    seen: BTreeMap<&'static str, u64>,
    failure: Option<String>,
}

/// Says how to replay a seed whose run panics.
struct Replay(u64);

impl Drop for Replay {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("{}", replay(self.0, None));
        }
    }
}

fn replay(seed: u64, bug: Option<Bug>) -> String {
    let bug = bug.map(|bug| format!(" --bug {bug:?}")).unwrap_or_default();
    format!("replay: scripts/sim --seed {seed}{bug} --trace")
}

fn run(seed: u64, bug: Option<Bug>) -> Outcome {
    let _replay = Replay(seed);
    let mut world = World::new(seed, bug);
    // A violated invariant of the core panics.
    let failure = match std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| world.run(EVENTS))) {
        Ok(result) => result.err(),
        Err(_) => Some("a panic".to_owned()),
    };
    Outcome { trace: world.trace(), seen: world.seen(), failure }
}

fn variable<T: std::str::FromStr>(name: &str) -> Option<T> {
    std::env::var(name).ok()?.parse().ok()
}

/// Seeds of a file: one a line; what it found after a #.
fn kept(seeds: &str) -> impl Iterator<Item = u64> {
    seeds.lines().filter_map(|line| line.split('#').next()?.trim().parse().ok())
}

/// Runs the seeds that the environment asks for (by default the kept ones and `default` more), on every processor.
/// Fails if a run does, or if in a full run something of `everything` never happened.
fn explore(
    kept_seeds: &str,
    default: u64,
    everything: &[&str],
    run: impl Fn(u64) -> Outcome + Sync,
    replay: impl Fn(u64) -> String + Sync,
) {
    let one: Option<u64> = variable("OTTLA_SIM_SEED");
    let many: u64 = variable("OTTLA_SIM_SEEDS").unwrap_or(default);
    let from: u64 = variable("OTTLA_SIM_FROM").unwrap_or(0);
    let seeds: Vec<u64> = match one {
        Some(seed) => vec![seed],
        None => kept(kept_seeds).chain(from..from + many).collect(),
    };
    let (next, total) = (AtomicUsize::new(0), Mutex::new((BTreeMap::<&str, u64>::new(), Vec::new())));
    std::thread::scope(|scope| {
        for _ in 0..std::thread::available_parallelism().map_or(1, usize::from).min(seeds.len()) {
            scope.spawn(|| {
                while let Some(&seed) = seeds.get(next.fetch_add(1, Ordering::Relaxed)) {
                    let outcome = run(seed);
                    let (seen, failures) = &mut *total.lock().expect("no run panics while it counts");
                    for (what, count) in outcome.seen {
                        *seen.entry(what).or_default() += count;
                    }
                    if let Some(failure) = outcome.failure {
                        failures.push(format!("seed {seed}: {failure}\n{}", replay(seed)));
                        if failures.len() == variable("OTTLA_SIM_FAILURES").unwrap_or(5) {
                            next.store(seeds.len(), Ordering::Relaxed);
                        }
                    }
                }
            });
        }
    });
    let (seen, failures) = total.into_inner().expect("no run panics while it counts");
    println!("{} seeds: {seen:#?}", seeds.len());
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    if one.is_none() && planted().is_none() && many >= default {
        let never: Vec<&&str> = everything.iter().filter(|what| !seen.contains_key(*what)).collect();
        assert!(never.is_empty(), "never happened: {never:?}");
        let unlisted: Vec<&&str> = seen.keys().filter(|what| !everything.contains(what)).collect();
        assert!(unlisted.is_empty(), "add to EVERYTHING: {unlisted:?}");
    }
}

/// The name of the bug that the environment asks for.
fn planted() -> Option<String> {
    std::env::var("OTTLA_SIM_BUG").ok()
}

#[test]
fn any_schedule_keeps_the_promises_and_heals() {
    let bug = planted().map(|name| Bug::from_name(&name).expect("no such bug"));
    explore(KEPT, SEEDS, world::EVERYTHING, |seed| run(seed, bug), |seed| replay(seed, bug));
}

#[test]
fn the_same_seed_gives_the_same_trace() {
    for seed in [1, 2] {
        assert_eq!(run(seed, None).trace, run(seed, None).trace, "seed {seed}");
    }
    assert_ne!(run(1, None).trace, run(2, None).trace);
}

#[test]
fn planted_bugs_are_found() {
    let mut found = Vec::new();
    for bug in Bug::ALL {
        let failure = (0..SEEDS_PER_BUG).find_map(|seed| Some((seed, run(seed, Some(bug)).failure?)));
        let Some((seed, failure)) = failure else { panic!("{bug:?} is not found in {SEEDS_PER_BUG} seeds") };
        found.push(format!("{bug:?}: seed {seed}: {failure}"));
    }
    println!("{}", found.join("\n"));
}
