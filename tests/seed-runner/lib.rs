//! Runs the seeds of a simulation on every core, and checks that its planted bugs are found.
//!
//! A run is a function of its seed, and fails by an error or a panic.
//!
//! The simulator uses this runner, and so do the simulations in unit tests: quorums, groups, share partitions, logs,
//! tiered storage and the registry. Each planted bug must fail a seed that passes without it.
//!
//! | in unit tests | in the simulator | meaning |
//! |---|---|---|
//! | `OTTLA_SEEDS` | `OTTLA_SIM_SEEDS` | the number of seeds |
//! | `OTTLA_LOG_SEEDS` | | the number of additional seeds for the log's crash and restart tests |
//! | `OTTLA_FAULT_STEP` | | the longest tests that crash at each operation or corrupt each byte try only every n-th (1) |
//! | `OTTLA_PLAN_REPLICAS` | | the number of replicas in the timed plans of `ottla balance` (1,200) |
//! | | `OTTLA_SIM_FROM` | the first seed |
//! | `OTTLA_SEED` | `OTTLA_SIM_SEED` | the only seed to run |
//! | `OTTLA_BUG` | `OTTLA_SIM_BUG` | the bug to plant; among unit tests, in `raft::tests::simulation` |
//! | `OTTLA_SIM_FAILURES` | `OTTLA_SIM_FAILURES` | the number of failed seeds after which a test stops (5) |
//!
//! The slower unit tests run a sample of their seeds, unless `OTTLA_SEEDS` or `OTTLA_TEST_SIZE=full` is set. Some then
//! have a minimum number of seeds, and share groups and the registry always run 200.
//!
//! With a single seed and `--nocapture`, the quorum, consumer group and tiered storage tests print their events.
//!
//! For example: `OTTLA_SEEDS=5000 cargo test -p ottla-controller raft::tests::simulation`.

pub mod fuzz;
mod recorded;
pub mod samples;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::str::FromStr;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The number of further seeds in which the simulator looks for an event that its sample has missed.
const SPARE_SEEDS: u64 = 100;

/// The seeds of one test.
#[derive(Debug)]
pub struct Seeds {
    range: Range<u64>,
    kept: Vec<u64>,
    /// Seeds that run only while an expected event is missing. Many changes to the product alter what a seed generates.
    spare: Range<u64>,
    /// The seed that the environment asks for in place of all others.
    only: Option<u64>,
    /// The name of the bug that the environment asks for.
    bug: Option<String>,
    /// The default number of seeds. With fewer, a rare event may not happen.
    usual_count: u64,
    /// `OTTLA` or `OTTLA_SIM`: how the names of the variables begin.
    prefix: &'static str,
}

impl Seeds {
    /// The seeds of `range`, whatever `OTTLA_SEEDS` says.
    pub fn fixed(range: Range<u64>) -> Seeds {
        Seeds::new("OTTLA", range, 0)
    }

    /// Selects `OTTLA_SEEDS` seeds, or `count` by default.
    pub fn by_default(count: u64) -> Seeds {
        Seeds::new("OTTLA", 0..variable("OTTLA_SEEDS").unwrap_or(count), count)
    }

    /// Selects `count` seeds, unless `OTTLA_SEEDS` asks for more.
    pub fn at_least(count: u64) -> Seeds {
        Seeds::fixed(0..variable("OTTLA_SEEDS").unwrap_or(0).max(count))
    }

    /// The seeds of `range`, and `OTTLA_LOG_SEEDS` more. Each one stands for hundreds of crashes of a log.
    pub fn of_log(range: Range<u64>) -> Seeds {
        Seeds::fixed(range.start..range.end + variable::<u64>("OTTLA_LOG_SEEDS").unwrap_or(0))
    }

    /// Selects `OTTLA_SIM_SEEDS` seeds, or `count` by default, starting at `OTTLA_SIM_FROM`.
    pub fn of_simulator(count: u64) -> Seeds {
        let first: u64 = variable("OTTLA_SIM_FROM").unwrap_or(0);
        let end = first + variable("OTTLA_SIM_SEEDS").unwrap_or(count);
        Seeds { spare: end..end + SPARE_SEEDS, ..Seeds::new("OTTLA_SIM", first..end, count) }
    }

    fn new(prefix: &'static str, range: Range<u64>, usual_count: u64) -> Seeds {
        let only = variable(&format!("{prefix}_SEED"));
        let bug = variable(&format!("{prefix}_BUG"));
        Seeds { range, kept: Vec::new(), spare: 0..0, only, bug, usual_count, prefix }
    }

    /// Runs only the first `count` seeds, except at full size or with `OTTLA_SEEDS`. [`Seeds::cover`] continues with
    /// the others while an expected event is missing.
    pub fn sampled(self, count: u64) -> Seeds {
        if is_full_size() || variable::<u64>("OTTLA_SEEDS").is_some() {
            return self;
        }
        let Range { start, end } = self.range;
        Seeds { range: start..start + count, spare: start + count..end, usual_count: count, ..self }
    }

    /// Adds seeds that once found a bug. They run first.
    pub fn with_kept(self, kept: impl IntoIterator<Item = u64>) -> Seeds {
        Seeds { kept: kept.into_iter().collect(), ..self }
    }

    /// The one of `bugs` that the environment names.
    pub fn planted<B: Debug>(&self, bugs: impl IntoIterator<Item = B>) -> Option<B> {
        let name = self.bug.as_ref()?;
        Some(bugs.into_iter().find(|bug| format!("{bug:?}") == *name).unwrap_or_else(|| panic!("no bug {name}")))
    }

    /// Whether the usual seeds or more run, without a bug. Only then may a test insist on rare events.
    pub fn is_complete(&self) -> bool {
        self.only.is_none() && self.bug.is_none() && self.range.end - self.range.start >= self.usual_count
    }

    /// Returns the result of each seed. Panics if seeds fail, with the commands that replay them.
    pub fn run<T: Send>(&self, run: impl Fn(u64) -> Result<T, String> + Sync) -> Vec<T> {
        self.run_each(&self.selected(), &run)
    }

    /// Returns the seeds to run, each once.
    fn selected(&self) -> Vec<u64> {
        let mut seen = BTreeSet::new();
        match self.only {
            Some(seed) => vec![seed],
            None => self.kept.iter().copied().chain(self.range.clone()).filter(|seed| seen.insert(*seed)).collect(),
        }
    }

    fn run_each<T: Send>(&self, seeds: &[u64], run: &(impl Fn(u64) -> Result<T, String> + Sync)) -> Vec<T> {
        let failures_max = variable("OTTLA_SIM_FAILURES").unwrap_or(5);
        let (results, failures) = on_every_core(seeds, failures_max, |&seed| catch(|| run(seed)));
        let failures = failures.iter().map(|(seed, why)| format!("seed {seed}: {why}\n{}", self.replay(**seed)));
        let failures: Vec<String> = failures.collect();
        assert!(failures.is_empty(), "{}", failures.join("\n"));
        results
    }

    /// Runs the seeds, and checks that each of `expected` has happened in some run. Returns all that has happened.
    pub fn cover<E: Events>(&self, expected: &[&str], run: impl Fn(u64) -> Result<E, String> + Sync) -> Counts {
        let run = |seed| run(seed).map(|events| events.counts());
        let mut runs = self.run(run);
        for seed in self.spare.clone().filter(|seed| !self.kept.contains(seed)) {
            if !self.is_complete() || expected.iter().all(|event| runs.iter().any(|seen| seen.contains_key(*event))) {
                break;
            }
            runs.extend(self.run_each(&[seed], &run));
        }
        let mut seen = Counts::new();
        for (event, count) in runs.iter().flat_map(Events::counts) {
            *seen.entry(event).or_default() += count;
        }
        println!("{} seeds: {seen:#?}", runs.len());
        let never: Vec<_> = expected.iter().filter(|event| !seen.contains_key(**event)).collect();
        assert!(!self.is_complete() || never.is_empty(), "never happened: {never:?}");
        seen
    }

    /// As [`Seeds::cover`], and checks that `expected` lists every event.
    pub fn cover_exactly<E: Events>(&self, expected: &[&str], run: impl Fn(u64) -> Result<E, String> + Sync) {
        let unlisted: Vec<_> = self.cover(expected, run).into_keys().filter(|it| !expected.contains(it)).collect();
        assert!(!self.is_complete() || unlisted.is_empty(), "add to the expected events: {unlisted:?}");
    }

    /// Returns the command that replays a seed. It must be called on the test's own thread, which has the test's name.
    fn replay(&self, seed: u64) -> String {
        let prefix = self.prefix;
        let bug = self.bug.as_ref().map(|bug| format!(" {prefix}_BUG={bug}")).unwrap_or_default();
        let trace = if prefix == "OTTLA_SIM" { " OTTLA_SIM_TRACE=1" } else { "" };
        let package: String = variable("CARGO_PKG_NAME").unwrap_or_default();
        let test = std::thread::current().name().unwrap_or_default().to_owned();
        format!("replay: {prefix}_SEED={seed}{bug}{trace} cargo test -p {package} -- --nocapture --exact {test}")
    }
}

/// How often each kind of event has happened.
pub type Counts = BTreeMap<&'static str, u64>;

/// What has happened in one run.
pub trait Events: Send {
    fn counts(&self) -> Counts;
}

impl Events for Counts {
    fn counts(&self) -> Counts {
        self.clone()
    }
}

impl Events for BTreeSet<&'static str> {
    fn counts(&self) -> Counts {
        self.iter().map(|event| (*event, 1)).collect()
    }
}

/// A bug that has to be found. Made from a bug alone, or from a tuple that adds `check`, `first_seed` or both.
#[derive(Debug)]
pub struct Planted<B> {
    bug: B,
    /// Words that the failure must contain.
    check: &'static str,
    /// A seed that has found the bug before. It is tried first.
    first_seed: Option<u64>,
}

impl<B> From<B> for Planted<B> {
    fn from(bug: B) -> Planted<B> {
        Planted { bug, check: "", first_seed: None }
    }
}

impl<B> From<(B, &'static str)> for Planted<B> {
    fn from((bug, check): (B, &'static str)) -> Planted<B> {
        Planted { bug, check, first_seed: None }
    }
}

impl<B> From<(B, u64)> for Planted<B> {
    fn from((bug, seed): (B, u64)) -> Planted<B> {
        Planted { bug, check: "", first_seed: Some(seed) }
    }
}

impl<B> From<(B, &'static str, u64)> for Planted<B> {
    fn from((bug, check, seed): (B, &'static str, u64)) -> Planted<B> {
        Planted { bug, check, first_seed: Some(seed) }
    }
}

/// Checks that each bug makes one of the first `seed_count` seeds fail, and that this seed passes without it.
pub fn find_bugs<B: Copy + Debug + Sync, T>(
    bugs: impl IntoIterator<Item = impl Into<Planted<B>>>,
    seed_count: u64,
    run: impl Fn(u64, Option<B>) -> Result<T, String> + Sync,
) {
    let bugs: Vec<Planted<B>> = bugs.into_iter().map(Into::into).collect();
    let (found, missed) = on_every_core(&bugs, usize::MAX, |planted| {
        let failure = |seed, bug| catch(|| run(seed, bug)).err();
        let finds = |seed| Some((seed, failure(seed, Some(planted.bug)).filter(|why| why.contains(planted.check))?));
        let Some((seed, why)) = planted.first_seed.into_iter().chain(0..seed_count).find_map(finds) else {
            return Err(format!("not found in {seed_count} seeds"));
        };
        match failure(seed, None) {
            Some(why) => Err(format!("seed {seed} fails without it too: {why}")),
            None => Ok(format!("{:?}: seed {seed}: {why:.200}", planted.bug)),
        }
    });
    println!("{}", found.join("\n"));
    assert!(missed.is_empty(), "{missed:#?}");
}

/// The operations or bytes at which a test injects a fault: all, unless `OTTLA_FAULT_STEP` asks for a sample.
pub fn fault_points<T>(all: impl Iterator<Item = T>) -> impl Iterator<Item = T> {
    all.step_by(variable("OTTLA_FAULT_STEP").unwrap_or(1))
}

/// Turns a panic into an error with its message.
pub fn catch<T>(run: impl FnOnce() -> Result<T, String>) -> Result<T, String> {
    catch_unwind(AssertUnwindSafe(run)).unwrap_or_else(|panic| match panic.downcast::<String>() {
        Ok(message) => Err(*message),
        Err(panic) => Err(panic.downcast_ref::<&str>().copied().unwrap_or("a panic").to_owned()),
    })
}

/// Returns the results and the failures, in the order of `items`. No more work begins after `failures_max` failures.
fn on_every_core<I: Sync, T: Send>(
    items: &[I],
    failures_max: usize,
    work: impl Fn(&I) -> Result<T, String> + Sync,
) -> (Vec<T>, Vec<(&I, String)>) {
    let next = AtomicUsize::new(0);
    let failed = AtomicUsize::new(0);
    let take_next = || {
        let index = next.fetch_add(1, Ordering::Relaxed);
        let result = work(items.get(index)?);
        if result.is_err() && failed.fetch_add(1, Ordering::Relaxed) + 1 == failures_max {
            next.store(items.len(), Ordering::Relaxed);
        }
        Some((index, result))
    };
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let done: BTreeMap<usize, Result<T, String>> = std::thread::scope(|scope| {
        let spawn = |_| scope.spawn(|| Vec::from_iter(std::iter::from_fn(&take_next)));
        let workers: Vec<_> = (0..cores.min(items.len())).map(spawn).collect();
        workers.into_iter().flat_map(|worker| worker.join().expect("panics are caught")).collect()
    });
    let mut results = Vec::new();
    let mut failures = Vec::new();
    for (index, result) in done {
        match result {
            Ok(result) => results.push(result),
            Err(why) => failures.push((&items[index], why)),
        }
    }
    (results, failures)
}

/// Whether `OTTLA_SEED` asks for one seed, whose events a simulation in a unit test then prints.
pub fn is_replay() -> bool {
    static IS_REPLAY: LazyLock<bool> = LazyLock::new(|| variable::<u64>("OTTLA_SEED").is_some());
    *IS_REPLAY
}

/// Whether `OTTLA_TEST_SIZE=full` selects the long version of the tests.
pub fn is_full_size() -> bool {
    std::env::var("OTTLA_TEST_SIZE").is_ok_and(|size| size == "full")
}

/// Returns `full` with `OTTLA_TEST_SIZE=full`, and otherwise `gate`.
pub fn size<T>(gate: T, full: T) -> T {
    if is_full_size() { full } else { gate }
}

/// The value of an environment variable, if it is set and can be parsed.
pub fn variable<T: FromStr>(name: &str) -> Option<T> {
    std::env::var(name).ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Seeds that no variable changes.
    pub(crate) fn four_seeds() -> Seeds {
        Seeds { only: None, bug: None, ..Seeds::fixed(0..4) }
    }

    pub(crate) fn failure_of(test: impl FnOnce()) -> String {
        let run = || {
            test();
            Ok(())
        };
        catch(run).unwrap_err()
    }

    #[test]
    fn kept_seeds_run_first_and_a_failure_names_its_replay() {
        assert_eq!(four_seeds().with_kept([9, 2, 9]).run(Ok), [9, 2, 0, 1, 3]);
        let failure = failure_of(|| _ = four_seeds().run(|seed| if seed == 2 { panic!("lost") } else { Ok(()) }));
        assert!(failure.starts_with("seed 2: lost\nreplay: OTTLA_SEED=2 cargo test -p "), "{failure}");
    }

    #[test]
    fn an_event_that_never_happens_or_is_not_listed_fails() {
        let run = |_: u64| Ok(BTreeSet::from(["a"]));
        assert_eq!(failure_of(|| four_seeds().cover_exactly(&["a", "b"], run)), r#"never happened: ["b"]"#);
        assert!(failure_of(|| four_seeds().cover_exactly(&[], run)).ends_with(r#"["a"]"#));
    }

    #[test]
    fn spare_seeds_run_until_every_event_has_happened() {
        let seeds = Seeds { spare: 4..9, ..four_seeds() };
        let run = |seed: u64| Ok(BTreeSet::from([if seed == 6 { "rare" } else { "common" }]));
        assert_eq!(seeds.cover(&["common"], run), Counts::from([("common", 4)]));
        assert_eq!(seeds.cover(&["rare"], run), Counts::from([("common", 6), ("rare", 1)]));
        assert_eq!(failure_of(|| _ = seeds.cover(&["absent"], run)), r#"never happened: ["absent"]"#);
    }

    #[test]
    fn a_bug_must_be_found_by_its_check_in_a_seed_that_passes_without_it() {
        let run = |seed: u64, bug: Option<char>| match (seed, bug) {
            (1, Some('a')) | (3, _) => Err("lost".to_owned()),
            _ => Ok(()),
        };
        find_bugs([('a', "lost")], 3, run);
        assert!(failure_of(|| find_bugs([('a', "twice")], 3, run)).contains("not found in 3 seeds"));
        assert!(failure_of(|| find_bugs(['b'], 4, run)).contains("seed 3 fails without it too"));
    }
}
