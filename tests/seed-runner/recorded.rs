//! Checks that the seed recorded for each planted bug still finds it, and searches for replacements.
//!
//! A replacement never makes the check pass, because the gate runs only the recorded seed.

use super::{Seeds, catch, on_every_core};
use std::fmt::Debug;

/// The number of seeds that are tried for one bug before the next has its turn, so that a rare bug delays no other.
const SEEDS_PER_TURN: usize = 100;

impl Seeds {
    /// Checks a table of bugs, each with words that its failure must contain, and a seed. Panics unless each seed fails
    /// with its bug and passes without it.
    ///
    /// Replacements are searched among these seeds, the kept ones first. Each is printed as soon as it is found, as a
    /// `sed` command for the table's source file, `path`.
    pub fn check_recorded<B: Copy + Debug + Sync, T>(
        &self,
        table: &[(B, &str, u64)],
        path: &str,
        run: impl Fn(u64, Option<B>) -> Result<T, String> + Sync,
    ) {
        let failure = |seed, bug| catch(|| run(seed, bug)).err();
        let finding = |bug, check: &str, seed| failure(seed, Some(bug)).filter(|why| why.contains(check));
        let (found, stale) = on_every_core(table, usize::MAX, |&(bug, check, seed)| {
            let why = finding(bug, check, seed).ok_or_else(|| format!("{bug:?}: seed {seed} no longer finds it"))?;
            match failure(seed, None) {
                Some(why) => Err(format!("{bug:?}: seed {seed} fails without it too: {why}")),
                None => Ok(format!("{bug:?}: seed {seed}: {why:.200}")),
            }
        });
        let (mut stale, mut report): (Vec<_>, Vec<_>) = stale.into_iter().unzip();
        println!("{}\n{}", found.join("\n"), report.join("\n"));

        let candidates = self.selected();
        for turn in candidates.chunks(SEEDS_PER_TURN) {
            stale.retain(|&&(bug, check, old)| {
                let (_, hits) = on_every_core(turn, 1, |&seed| finding(bug, check, seed).map_or(Ok(()), Err));
                let Some(&(&new, _)) = hits.first() else { return true };
                let unplanted = failure(new, None);
                let line = match &unplanted {
                    Some(why) => format!("{bug:?}: seed {new} fails without it too: {why}"),
                    None => format!("replace: s/{}/{}/", row(bug, check, old), row(bug, check, new)),
                };
                println!("{line}");
                report.push(line);
                unplanted.is_some()
            });
        }
        report.extend(stale.iter().map(|(bug, ..)| format!("{bug:?}: not found in {} seeds", candidates.len())));
        assert!(
            report.is_empty(),
            "{}\nTo apply the replacements, save this output as LOG and run:\n\
             grep -o 's/(Bug::[A-Z].*/' LOG | sed -i -f - {path}",
            report.join("\n")
        );
    }
}

/// Formats a row of a table as its source file has it.
fn row(bug: impl Debug, check: &str, seed: u64) -> String {
    if check.is_empty() { format!("(Bug::{bug:?}, {seed})") } else { format!("(Bug::{bug:?}, {check:?}, {seed})") }
}

#[cfg(test)]
mod tests {
    use crate::tests::{failure_of, four_seeds};

    #[test]
    fn every_stale_seed_fails_and_kept_seeds_are_preferred_as_replacements() {
        let run = |seed: u64, bug: Option<char>| match (seed, bug) {
            (1 | 9, Some('a')) | (2, Some('b')) | (7, _) => Err("lost".to_owned()),
            _ => Ok(()),
        };
        let seeds = four_seeds().with_kept([9]);
        seeds.check_recorded(&[('a', "", 1), ('b', "lost", 2)], "bugs.rs", run);
        let stale = [('a', "", 0), ('b', "lost", 7), ('b', "twice", 2)];
        let failure = failure_of(|| seeds.check_recorded(&stale, "bugs.rs", run));
        for line in [
            "s/(Bug::'a', 0)/(Bug::'a', 9)/",
            "'b': seed 7 fails without it too",
            r#"s/(Bug::'b', "lost", 7)/(Bug::'b', "lost", 2)/"#,
            "'b': not found in 5 seeds",
        ] {
            assert!(failure.contains(line), "{failure}");
        }
    }
}
