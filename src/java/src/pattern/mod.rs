//! Regular expressions that users write for `java.util.regex`: principal mapping rules, the options of tools, and more.
//!
//! Patterns of consumer groups and of ListTransactions use `re2` instead, because Kafka parses them with RE2/J.
//!
//! Invariant: a search that exceeds the backtracking limit is an error, never "no match". Otherwise a name could bypass
//! a rule that excludes it.

pub mod re2;
mod searches;
mod syntax;

use fancy_regex::{Regex, RegexBuilder};
use std::ops::Range;
use std::sync::Arc;

pub use searches::{SearchError, Searches};

/// The maximum number of backtracking steps in one search.
const STEPS_MAX: usize = 1_000_000;

/// A pattern with the meaning that Java gives it.
#[derive(Clone, Debug)]
pub struct Pattern {
    text: String,
    full_match: Arc<Regex>,
    anywhere: Arc<Regex>,
    /// The names of groups, with their numbers.
    names: Vec<(String, usize)>,
}

/// Why a text is no [`Pattern`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PatternError {
    /// A syntax error that Java also rejects.
    #[error("it is not a regular expression: {0}")]
    Syntax(&'static str),
    #[error("Ottla's regular expressions do not support {0}")]
    Unsupported(String),
}

/// A search exceeded the backtracking limit, so it is unknown whether the text matches.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the regular expression {0} needs more than {STEPS_MAX} steps")]
pub struct TooManySteps(String);

/// One match. Group 0 is all of it.
#[derive(Debug)]
pub struct Groups<'t> {
    text: &'t str,
    ranges: Vec<Option<Range<usize>>>,
}

impl Pattern {
    /// `Pattern.compile`.
    pub fn new(text: &str) -> Result<Pattern, PatternError> {
        let translation = syntax::translate(text)?;
        let compile = |expression: &str| builder(expression, &translation).build().map(Arc::new).map_err(unsupported);
        Ok(Pattern {
            text: text.to_owned(),
            full_match: compile(&format!(r"\A(?:{})\z", translation.expression))?,
            anywhere: compile(&translation.expression)?,
            names: translation.names,
        })
    }

    /// `Matcher.matches`: whether all of `text` matches.
    pub fn matches(&self, text: &str) -> Result<bool, TooManySteps> {
        self.full_match.is_match(text).map_err(|_| self.gave_up())
    }

    /// The groups, if all of `text` matches.
    pub fn groups<'t>(&self, text: &'t str) -> Result<Option<Groups<'t>>, TooManySteps> {
        self.search(&self.full_match, text, 0)
    }

    /// Returns successive matches, as `Matcher.find` does. An empty match may immediately follow another match.
    pub fn find_all<'t>(&self, text: &'t str) -> Result<Vec<Groups<'t>>, TooManySteps> {
        let (mut all, mut from) = (Vec::new(), 0);
        while from <= text.len()
            && let Some(groups) = self.search(&self.anywhere, text, from)?
        {
            let found = groups.range();
            let next_letter = text[found.end..].chars().next().map_or(1, char::len_utf8);
            from = found.end + if found.is_empty() { next_letter } else { 0 };
            all.push(groups);
        }
        Ok(all)
    }

    /// `Pattern.split` with a negative limit: empty parts at the end are kept.
    pub fn split<'t>(&self, text: &'t str) -> Result<Vec<&'t str>, TooManySteps> {
        let (mut parts, mut from) = (Vec::new(), 0);
        for found in self.find_all(text)?.iter().map(Groups::range).filter(|found| found.end > 0) {
            parts.push(&text[from..found.start]);
            from = found.end;
        }
        parts.push(&text[from..]);
        Ok(parts)
    }

    /// Returns the number of capturing groups, excluding group 0.
    pub fn group_count(&self) -> usize {
        self.full_match.captures_len() - 1
    }

    pub fn group_number(&self, name: &str) -> Option<usize> {
        self.names.iter().find(|(own, _)| own == name).map(|(_, number)| *number)
    }

    fn search<'t>(&self, regex: &Regex, text: &'t str, from: usize) -> Result<Option<Groups<'t>>, TooManySteps> {
        let found = regex.captures_from_pos(text, from).map_err(|_| self.gave_up())?;
        Ok(found.map(|found| Groups { text, ranges: found.iter().map(|group| Some(group?.range())).collect() }))
    }

    fn gave_up(&self) -> TooManySteps {
        TooManySteps(self.text.clone())
    }
}

fn builder(expression: &str, translation: &syntax::Translation) -> RegexBuilder {
    let fold: fn(char) -> char = |letter| letter.to_ascii_lowercase();
    let mut builder = RegexBuilder::new(expression);
    builder
        .backtrack_limit(STEPS_MAX)
        // The crate's rewriting of repeats changes what matches: `(?:a+(?:ba*)?)*` would take `abb`.
        .optimize(false)
        .backref_fold((!translation.has_unicode_case).then_some(fold));
    builder
}

fn unsupported(error: fancy_regex::Error) -> PatternError {
    PatternError::Unsupported(format!("this pattern ({error})"))
}

impl<'t> Groups<'t> {
    /// `None` for a group that has no part in the match.
    pub fn get(&self, number: usize) -> Option<&'t str> {
        self.text.get(self.ranges.get(number)?.clone()?)
    }

    /// Where the match is in the text, in bytes.
    pub fn range(&self) -> Range<usize> {
        self.ranges.first().cloned().flatten().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Computes the columns of a table row that follow the pattern and the text.
    fn outcome(pattern: &str, text: &str) -> String {
        let pattern = match Pattern::new(pattern) {
            Ok(pattern) => pattern,
            Err(PatternError::Syntax(_)) => return "invalid".into(),
            Err(other) => return other.to_string(),
        };
        let written = |groups: &Groups<'_>| {
            let all: Vec<_> = (0..=pattern.group_count()).map(|number| groups.get(number).unwrap_or("null")).collect();
            format!("<{}>", all.join("|"))
        };
        let found: String = pattern.find_all(text).unwrap().iter().map(written).collect();
        format!("{} {found};", pattern.matches(text).unwrap())
    }

    #[test]
    fn patterns_mean_what_they_mean_in_java() {
        let rows = include_str!("java.tsv").lines().filter(|row| !row.starts_with("# "));
        let (mut count, mut wrong) = (0, Vec::new());
        for row in rows {
            let row = row.replace('␊', "\n").replace('␍', "\r");
            let [pattern, text, expected] = row.split('\t').collect::<Vec<_>>()[..] else { panic!("{row}") };
            count += 1;
            let own = outcome(pattern, text);
            if expected != "invalid" {
                let is_found = Searches::default().is_found(pattern, text, &mut 0);
                assert_eq!(is_found, Ok(expected.contains('<')), "{pattern:?} in {text:?}");
            }
            if own != expected {
                wrong.push(format!("{pattern:?} on {text:?}: {own:?}, in Java {expected:?}"));
            }
        }
        assert!(count > 200 && wrong.is_empty(), "{}", wrong.join("\n"));
    }

    #[test]
    fn errors_name_the_unsupported_feature() {
        for (pattern, named) in [
            (r"\Ga", r"\G"),
            (r"\X", r"\X"),
            (r"\N{DIGIT ONE}", r"\N"),
            (r"\b{g}", r"\b{g}"),
            (r"\p{InGreek}", "InGreek"),
            (r"\uD800", "surrogate"),
            ("(?c)a", "flag c"),
            (r"(\p{L}{100}){100}", "a pattern of this size"),
            (&"(".repeat(10_000), "nested"),
            (&"[".repeat(10_000), "nested"),
        ] {
            let error = Pattern::new(pattern).unwrap_err();
            assert!(matches!(&error, PatternError::Unsupported(what) if what.contains(named)), "{error}");
        }
    }

    #[test]
    fn a_search_that_gives_up_is_an_error() {
        let (pattern, text) = (Pattern::new(r"(a|aa)+\1(?!a)b").unwrap(), "a".repeat(60) + "cb");
        assert_eq!(pattern.matches(&text), Err(pattern.gave_up()));
        assert_eq!(pattern.split(&text), Err(pattern.gave_up()));
    }

    #[test]
    fn split_has_no_part_before_an_empty_match_at_the_start() {
        assert_eq!(Pattern::new("").unwrap().split("ab").unwrap(), ["a", "b", ""]);
        assert_eq!(Pattern::new(r"(?<!\\),").unwrap().split(r",a\,b,").unwrap(), ["", r"a\,b", ""]);
    }

    #[test]
    fn a_group_may_be_named_as_in_python() {
        assert_eq!(Pattern::new("(a)(?P<user>b)").unwrap().group_number("user"), Some(2));
    }

    #[test]
    fn the_deepest_pattern_needs_at_most_half_of_a_threads_stack() {
        let text = "(a|b".repeat(50) + "a" + &")*".repeat(50);
        let check = move || assert!(Pattern::new(&text).unwrap().matches("bba").unwrap());
        std::thread::Builder::new().stack_size(1 << 20).spawn(check).unwrap().join().unwrap();
    }
}
