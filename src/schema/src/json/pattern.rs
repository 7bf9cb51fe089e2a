//! Regular expressions in compatibility checks. JSON Schema uses JavaScript's dialect. Where the crate `regex` may
//! differ from it, the result is "unknown".

use std::collections::HashMap;

use regex::bytes::{Regex, RegexBuilder};

use crate::memory::Memory;
use crate::{Invalid, Work};

const PATTERN_BYTES_MAX: usize = 1024;
/// The size limits of an automaton. The second one is tried, and reserved, only if the first one is too low.
const COMPILED_BYTES_MAX: [usize; 2] = [4 << 10, 64 << 10];
/// The cost of compiling a pattern, which also bounds the cache to 500 patterns.
const COMPILING_STEPS: usize = 10_000;

/// The patterns that one comparison has compiled.
#[derive(Default)]
pub(super) struct Patterns<'a> {
    compiled: HashMap<&'a str, Option<Regex>>,
    memory: Memory,
}

impl<'a> Patterns<'a> {
    /// Returns whether `text` matches `pattern`, or `None` if that cannot be determined.
    pub(super) fn matches(&mut self, pattern: &'a str, text: &str, work: &mut Work) -> Result<Option<bool>, Invalid> {
        work.spend((1 + text.len() / 4).saturating_mul(1 + pattern.len() / 16))?;
        // Dialects differ in what letters, digits and ends of lines are, but not within printable ASCII.
        if pattern.len() > PATTERN_BYTES_MAX || !text.bytes().all(|byte| (b' '..=b'~').contains(&byte)) {
            return Ok(None);
        }
        if !text.starts_with(prefix(pattern)) {
            return Ok(Some(false));
        }
        if !self.compiled.contains_key(pattern) {
            work.spend(COMPILING_STEPS)?;
            self.compiled.insert(pattern, compiled(pattern, &mut self.memory)?);
        }
        Ok(self.compiled[pattern].as_ref().map(|regex| regex.is_match(text.as_bytes())))
    }
}

fn compiled(pattern: &str, memory: &mut Memory) -> Result<Option<Regex>, Invalid> {
    if ["[[", "[:", "[]", "[^]", "&&", "--", "~~", "\\<", "\\>"].iter().any(|differs| pattern.contains(differs)) {
        return Ok(None);
    }
    let mut builder = RegexBuilder::new(pattern);
    builder.unicode(false).nest_limit(16);
    // There are automata and caches for both directions, and a search keeps each group's position for each state.
    let copies = 8 + 2 * pattern.matches('(').count();
    let before = memory.bytes;
    for bytes_max in COMPILED_BYTES_MAX {
        memory.add(copies * bytes_max)?;
        if let Ok(regex) = builder.size_limit(bytes_max).dfa_size_limit(bytes_max).build() {
            return Ok(Some(regex));
        }
        memory.bytes = before;
    }
    Ok(None)
}

/// Whether the prefixes alone prove that no text matches both patterns.
pub(super) fn are_disjoint(one: &str, other: &str) -> bool {
    let one = prefix(one);
    let other = prefix(other);
    !one.starts_with(other) && !other.starts_with(one)
}

/// Returns a prefix of every matching text.
fn prefix(pattern: &str) -> &str {
    let Some(rest) = pattern.strip_prefix('^').filter(|rest| !rest.contains('|')) else { return "" };
    let plain = rest.bytes().take_while(|byte| byte.is_ascii_alphanumeric() || b"_-:/@".contains(byte)).count();
    let last_is_optional = rest[plain..].starts_with(['?', '*', '{']);
    &rest[..plain.saturating_sub(last_is_optional.into())]
}

/// Whether all groups and classes are closed. Nothing more is checked, because clients have their own dialects.
pub(super) fn is_balanced(pattern: &str) -> bool {
    // Skip the check, because dialects disagree on where these constructs end.
    if ["[]", "[^]", "\\Q"].iter().any(|differs| pattern.contains(differs)) {
        return true;
    }
    let mut groups = 0;
    let mut is_in_class = false;
    let mut is_escaped = false;
    for byte in pattern.bytes() {
        match byte {
            _ if is_escaped => is_escaped = false,
            b'\\' => is_escaped = true,
            b'[' | b']' => is_in_class = byte == b'[',
            b'(' if !is_in_class => groups += 1,
            b')' if !is_in_class && groups == 0 => return false,
            b')' if !is_in_class => groups -= 1,
            _ => {}
        }
    }
    groups == 0 && !is_in_class && !is_escaped
}
