//! Searches with patterns that a client has chosen, such as those of a JSON Schema.
//!
//! Invariant: a pattern's memory is reserved from `work_memory` before it is compiled or used. The matcher does not
//! report its memory, so the sizes are estimates from above.

use super::syntax::{self, Translation};
use super::{PatternError, STEPS_MAX, TooManySteps, builder, unsupported};
use fancy_regex::Regex;
use ottla_base::work_memory::{self, Denied, Reservation};
use std::collections::HashMap;

/// The most that all compiled patterns may take, also where the budget is unlimited.
const BYTES_MAX: usize = 256 << 20;
/// The limit of each automaton in the first attempt to compile a pattern.
const SMALL_AUTOMATON_BYTES: usize = 128 << 10;
/// The matcher's own limit for an automaton, with the reversed one and the memory for building both.
const LARGE_AUTOMATON_PEAK_BYTES: usize = 24 << 20;
const DFA_CACHE_BYTES: usize = 64 << 10;
/// What any pattern needs, mostly for the caches of its two directions.
const BASE_BYTES: usize = 160 << 10;
/// The peak for each unit of [`Translation::size`]. `\p{L}{1,200}` has 62,000 units, and takes about 23 MiB.
const BYTES_PER_SIZE: usize = 384;
/// For each byte of an expression: its syntax tree, and the fixed cost of the automata for its parts.
const BYTES_PER_EXPRESSION_BYTE: usize = 128;
const TRANSLATING_BYTES_PER_BYTE: usize = 64;
/// A remembered alternative, and what each capturing group adds to it or to a state.
const CHOICE_BYTES: usize = 48;
const CAPTURE_BYTES: usize = 32;
/// Compiling this many bytes, or visiting this many states, counts as one step.
const UNITS_PER_STEP: usize = 256;
/// Only an expression with one of these is searched by backtracking: lookaround, atomic groups, back references, word
/// boundaries and possessive quantifiers.
const BACKTRACKING: [&str; 11] = ["(?=", "(?!", "(?<", "(?>", r"\k", r"\b", r"\B", "*+", "++", "?+", "}+"];

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SearchError {
    #[error(transparent)]
    Pattern(#[from] PatternError),
    #[error(transparent)]
    TooManySteps(#[from] TooManySteps),
    #[error(transparent)]
    Memory(#[from] Denied),
    #[error("it needs more than {} MiB of memory", BYTES_MAX >> 20)]
    TooLarge,
    #[error("compiling and searching take too many steps")]
    TooSlow,
}

/// Compiles patterns when they are first used, and keeps them until their memory is needed for another one.
#[derive(Debug, Default)]
pub struct Searches {
    compiled: HashMap<String, Compiled>,
    memory: Reservation,
}

#[derive(Debug)]
struct Compiled {
    regex: Regex,
    size: usize,
    /// The alternatives that a search may remember for each byte of text, and the memory of each.
    choices: usize,
    choice_bytes: usize,
    automata_bytes: usize,
    /// The matcher keeps the largest stack that any search has needed.
    stack_bytes: usize,
}

impl Searches {
    /// Checks the syntax of a pattern, without compiling it.
    pub fn check(pattern: &str) -> Result<(), SearchError> {
        let _memory = Reservation::new(pattern.len() * TRANSLATING_BYTES_PER_BYTE)?;
        Ok(syntax::translate(pattern).map(drop)?)
    }

    /// `Matcher.find`: whether a part of `text` matches. The cost is added to `steps`. No work begins that would take
    /// them beyond five million, so patterns that displace each other are not compiled for ever.
    pub fn is_found(&mut self, pattern: &str, text: &str, steps: &mut usize) -> Result<bool, SearchError> {
        // While a pattern is in use, it is outside the map, so that it is not displaced.
        let (key, mut compiled) = match self.compiled.remove_entry(pattern) {
            Some(entry) => entry,
            None => (pattern.to_owned(), self.compile(pattern, steps).inspect_err(|_| self.clear())?),
        };
        let is_found = self.search(&mut compiled, pattern, text, steps);
        self.compiled.insert(key, compiled);
        is_found
    }

    fn compile(&mut self, pattern: &str, steps: &mut usize) -> Result<Compiled, SearchError> {
        let mut held = 0;
        self.grow(&mut held, pattern.len() * TRANSLATING_BYTES_PER_BYTE)?;
        let translation = syntax::translate_for_search(pattern)?;
        let Translation { size, atoms, captures, ref expression, .. } = translation;
        let backtracks = BACKTRACKING.iter().any(|sign| expression.contains(sign));
        let automata = if backtracks { atoms } else { 1 };
        let fixed = held + BASE_BYTES + expression.len() * BYTES_PER_EXPRESSION_BYTE;
        let fixed = fixed.saturating_add(size.saturating_mul(captures * CAPTURE_BYTES));
        let mut builder = builder(expression, &translation);
        builder.delegate_dfa_size_limit(DFA_CACHE_BYTES).delegate_dfa_skip_cache_capacity_check(true);
        let mut attempt = |limit_bytes: usize, peak_bytes: usize| -> Result<_, SearchError> {
            let bytes = fixed.saturating_add((size * BYTES_PER_SIZE).min(automata.saturating_mul(peak_bytes)));
            spend(steps, bytes)?;
            self.grow(&mut held, bytes)?;
            Ok(builder.delegate_size_limit(limit_bytes).build())
        };
        // Most patterns are far smaller than their size says. In `^\p{L}{1,255}$`, the repetition is only a counter.
        let regex = match attempt(SMALL_AUTOMATON_BYTES, 3 * SMALL_AUTOMATON_BYTES)? {
            Ok(regex) => regex,
            Err(_) => attempt(10 << 20, LARGE_AUTOMATON_PEAK_BYTES)?.map_err(unsupported)?,
        };
        let choices = if backtracks { translation.choices } else { 0 };
        let choice_bytes = CHOICE_BYTES + captures * CAPTURE_BYTES;
        Ok(Compiled { regex, size, choices, choice_bytes, automata_bytes: held, stack_bytes: 0 })
    }

    fn search(
        &mut self,
        compiled: &mut Compiled,
        pattern: &str,
        text: &str,
        steps: &mut usize,
    ) -> Result<bool, SearchError> {
        spend(steps, text.len().saturating_mul(compiled.size.min(text.len())))?;
        let stack_bytes = (text.len() + 1).saturating_mul(compiled.choices).min(STEPS_MAX) * compiled.choice_bytes;
        let mut held = compiled.automata_bytes + compiled.stack_bytes;
        self.grow(&mut held, compiled.automata_bytes + stack_bytes)?;
        compiled.stack_bytes = held - compiled.automata_bytes;
        Ok(compiled.regex.is_match(text).map_err(|_| TooManySteps(pattern.to_owned()))?)
    }

    /// Raises `held`, the memory of the pattern in use, to `bytes`. The other patterns are dropped if that is necessary.
    fn grow(&mut self, held: &mut usize, bytes: usize) -> Result<(), SearchError> {
        if bytes <= *held {
            return Ok(());
        } else if bytes > BYTES_MAX {
            return Err(SearchError::TooLarge);
        }
        let together = self.memory.bytes() - *held + bytes;
        // The inner scope keeps a denial from failing the caller's request.
        let fits = !self.compiled.is_empty()
            && together <= BYTES_MAX
            && work_memory::for_request(|| self.memory.resize(together)).is_ok();
        if !fits {
            self.compiled.clear();
            self.memory.resize(*held)?;
            self.memory.resize(bytes)?;
        }
        *held = bytes;
        Ok(())
    }

    fn clear(&mut self) {
        self.compiled.clear();
        self.memory = Reservation::default();
    }
}

fn spend(steps: &mut usize, units: usize) -> Result<(), SearchError> {
    *steps = steps.saturating_add(units / UNITS_PER_STEP);
    if *steps > 5 * STEPS_MAX { Err(SearchError::TooSlow) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_base::work_memory::Budget;

    #[test]
    fn large_patterns_displace_each_other() {
        let budget = Budget::new(0, 4 << 20);
        let found = budget.enter(|| {
            work_memory::for_request(|| {
                let mut searches = Searches::default();
                let mut is_found =
                    |digit| searches.is_found(&format!(r"\p{{L}}{{20}}{digit}"), &("é".repeat(20) + "2"), &mut 0);
                [1, 2, 3].map(&mut is_found)
            })
        });
        assert_eq!(found, Ok([Ok(false), Ok(true), Ok(false)]));
        assert!(budget.peak_bytes() > 1 << 20);
        assert_eq!(budget.used_bytes(), 0);
    }

    #[test]
    fn a_pattern_or_a_search_beyond_the_budget_is_denied() {
        Budget::new(0, 4 << 20).enter(|| {
            let mut searches = Searches::default();
            let denied = Err(SearchError::Memory(Denied::TooLarge { limit_bytes: 4 << 20 }));
            assert_eq!(searches.is_found(r"\p{L}{150}", "a", &mut 0), denied);
            assert_eq!(searches.is_found(r"^\p{L}{1,255}$", "Zoë", &mut 0), Ok(true));
            assert_eq!(searches.is_found("^(?:a|b)*$", &"a".repeat(500_000), &mut 0), denied);
            assert_eq!(searches.is_found("^(?:a|b)*$", "ab", &mut 0), Ok(true));
        });
    }

    #[test]
    fn without_a_budget_memory_and_steps_have_a_fixed_bound() {
        let mut searches = Searches::default();
        assert_eq!(searches.is_found(&("(a)".repeat(5000) + r"\1"), "a", &mut 0), Err(SearchError::TooSlow));
        assert_eq!(searches.is_found(&("(a)".repeat(1000) + r"\1"), "a", &mut 0), Err(SearchError::TooLarge));
        assert_eq!(searches.is_found("a{100000}", &"a".repeat(99_999), &mut 0), Err(SearchError::TooSlow));
    }
}
