//! Decides which runs may pass although they met a documented limit.
//!
//! An excuse can hide an unrelated failure. So the gate's excused seeds are listed by number, and only a run with other
//! seeds is allowed a share of them.

use super::{AT_LIMIT, Load};
use std::collections::BTreeSet;

/// The gate's seeds that meet a documented limit. Name the limit in a comment on each.
const EXCUSED: &[(Load, u64)] = &[];

/// Panics unless the seeds `at_limit`, out of `runs` runs, may be excused.
pub(super) fn check(load: Load, at_limit: &BTreeSet<u64>, runs: usize) {
    let is_set = |name| std::env::var_os(format!("OTTLA_SIM_{name}")).is_some();
    // A default run may add spare seeds, which are also the same every time.
    let is_default_run = !["SEEDS", "FROM", "SEED", "BUG"].into_iter().any(is_set);
    let is_in_gate = |seed| is_default_run || load.gate_seeds().any(|it| it == seed);
    let listed = BTreeSet::from_iter(EXCUSED.iter().filter(|(of, _)| *of == load).map(|(_, seed)| *seed));

    let unlisted = at_limit.difference(&listed).filter(|seed| is_in_gate(**seed));
    let rows = String::from_iter(unlisted.map(|seed| format!("\n    (Load::{load:?}, {seed}),")));
    let option = if load == Load::Plain { "cluster".into() } else { format!("{load:?}").to_lowercase() };
    assert!(
        rows.is_empty(),
        "These seeds {AT_LIMIT}, but are not listed as excused. Replay each with `scripts/sim --{option} --seed N \
         --trace`. If the limit explains its line \"is excused\", add the seed to EXCUSED in {}. Otherwise it has \
         found a bug.{rows}",
        file!()
    );
    if is_default_run {
        let stale = Vec::from_iter(listed.difference(at_limit));
        assert!(stale.is_empty(), "The seeds {stale:?} of {load:?} need no excuse. Remove them from {}.", file!());
    }
    if matches!(load, Load::Damage | Load::Healthy) {
        let percent_max = if load == Load::Damage { 1 } else { 5 };
        assert!(at_limit.len() <= 2 + runs * percent_max / 100, "the limits hide too many failures");
    }
}
