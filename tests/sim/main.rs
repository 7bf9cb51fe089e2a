//! Deterministic simulation of one node. One event loop drives the product's IO-free state machines on a simulated
//! disk, from a seed.
//!
//! In reading order: [`world`] (the node's surroundings and the event loop), [`node`] (startup and shutdown), [`disk`],
//! [`model`] (the expected contents of a partition), [`producers`], [`groups`], [`metadata`] (clients), [`admin`]
//! (administrators and the other replica), [`checks`] (invariants), [`bugs`] (planted bugs), [`script`] (crashes at
//! every write), [`compaction`] (a separate simulation of one compacted log), [`volumes`] (another, of a node that
//! loses a volume), [`moves`] (a third, of a log that moves between directories).
//!
//! There are no threads, real clocks or unseeded randomness, so a seed always gives the same trace. The guarantees are
//! in docs/run/guarantees.md: a killed process loses nothing that was acknowledged, a power cut nothing that was flushed,
//! and metadata is flushed before it is acknowledged.
//!
//! `scripts/sim` runs chosen seeds, plants bugs and prints events.

mod admin;
mod bugs;
mod checks;
mod cluster;
mod compaction;
mod disk;
mod groups;
mod metadata;
mod model;
mod moves;
mod node;
mod producers;
mod script;
mod volumes;
mod world;

use bugs::Bug;
use ottla_seed_runner::{Seeds, find_bugs};
use ottla_storage::log::{LogError, StorageError};
use world::World;

/// Why an action did not run to its end.
#[derive(Debug)]
enum Stop {
    /// An invariant does not hold.
    Violation(String),
    /// A disk operation failed. The event loop decides whether the failure was injected.
    Disk(StorageError),
}

impl Stop {
    /// Wraps an error that does not expose the underlying disk error.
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
            return Err($crate::Stop::Violation(format!($($message)+)));
        }
    };
}
use ensure;

/// The number of events in one random run.
const EVENTS: u32 = 400;
/// The number of seeds in a default test run.
const SEEDS: u64 = 12;
/// Seeds among which a planted bug has to be found.
const SEEDS_PER_BUG: u64 = 300;
/// Seeds that once found a bug. They always run.
const KEPT: &str = include_str!("seeds");

fn run(seed: u64, bug: Option<Bug>) -> Result<World, String> {
    let mut world = World::new(seed, bug);
    world.run(EVENTS)?;
    Ok(world)
}

/// Parses a file with one seed per line. A comment after `#` names the bug that the seed found.
fn kept(file: &str) -> impl Iterator<Item = u64> {
    file.lines().filter_map(|line| line.split('#').next()?.trim().parse().ok())
}

#[test]
fn any_schedule_keeps_the_promises_and_heals() {
    let seeds = Seeds::of_simulator(SEEDS).with_kept(kept(KEPT));
    let bug = seeds.planted(Bug::ALL.map(|(bug, _)| bug));
    seeds.cover_exactly(world::EVERYTHING, |seed| Ok(run(seed, bug)?.seen()));
}

#[test]
fn the_same_seed_gives_the_same_trace() {
    let traces = || [1, 2].map(|seed| run(seed, None).unwrap().trace());
    let first = traces();
    assert_eq!(first, traces());
    assert_ne!(first[0], first[1]);
}

#[test]
fn planted_bugs_are_found() {
    find_bugs(Bug::ALL, SEEDS_PER_BUG, run);
}
