//! The help and error output of argparse4j. An error has the usage, a justified message and "Did you mean" suggestions.

use crate::failure::Failure;
use crate::syntax::Command;
use regex::Regex;
use std::fmt;

/// The line width that argparse4j uses without a terminal.
const WIDTH: usize = 75;
/// The largest edit distance at which a name is suggested.
const DISTANCE_MAX: usize = 6;

/// Why parsing ended without a command to run.
#[derive(Debug)]
pub enum Stop {
    Help(&'static Command),
    Wrong(Complaint),
}

impl Stop {
    /// Prints the help or the error, and returns the exit code as a failure.
    pub fn report(&self) -> Failure {
        match self {
            Stop::Help(command) => {
                out!("{}", command.help);
                Failure::Exit(0)
            }
            Stop::Wrong(complaint) => {
                err!("{complaint}");
                Failure::Exit(1)
            }
        }
    }
}

/// A usage error in a command line.
#[derive(Debug)]
pub struct Complaint {
    pub(super) program: &'static str,
    pub usage: &'static str,
    pub sentence: String,
    pub(super) suggestions: Vec<&'static str>,
}

impl Complaint {
    /// Suggests the names that are most similar to `word`, which must have no leading dashes.
    pub(super) fn suggesting(mut self, word: &str, names: &[&'static str]) -> Complaint {
        let away = |name: &str| match name.trim_start_matches('-') {
            letter if letter.len() == 1 => usize::MAX,
            body if body.starts_with(word) => 0,
            body => distance(word.as_bytes(), body.as_bytes()),
        };
        let least = names.iter().map(|name| away(name)).fold(DISTANCE_MAX, usize::min);
        self.suggestions = names.iter().copied().filter(|name| away(name) == least).collect();
        self.suggestions.sort_unstable();
        self
    }
}

impl fmt::Display for Complaint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.usage, wrapped(&format!("{}: error: {}\n", self.program, self.sentence)))?;
        if !self.suggestions.is_empty() {
            writeln!(f, "\nDid you mean:\n\t{}", self.suggestions.join("\n\t"))?;
        }
        Ok(())
    }
}

/// Returns an edit distance in which swapped letters cost 0, a missing letter 1, a wrong one 2 and an extra one 4.
fn distance(typed: &[u8], name: &[u8]) -> usize {
    let (mut older, mut last) = (Vec::new(), (0..=name.len()).collect::<Vec<_>>());
    for (i, letter) in typed.iter().enumerate() {
        let mut row = vec![i + 1];
        for (j, wanted) in name.iter().enumerate() {
            let cost = (last[j] + 2 * usize::from(letter != wanted)).min(last[j + 1] + 4).min(row[j] + 1);
            let is_swap = i > 0 && j > 0 && typed[i - 1] == *wanted && name[j - 1] == *letter;
            row.push(if is_swap { cost.min(older[j - 1]) } else { cost });
        }
        older = std::mem::replace(&mut last, row);
    }
    last[name.len()]
}

/// Breaks lines where Java's `BreakIterator` allows it: after spaces, dashes and closing punctuation.
fn wrapped(text: &str) -> String {
    const WORD: &str =
        r#"[$(\[{"']*(?:-*[0-9]+(?:[.,][0-9]+)+|-+[0-9]+|[^- \n$(\[{"')\]}!%.,:;?]*)(?:-+|[")\]}!%.,:;?]*)"#;
    let Ok(pieces) = Regex::new(&format!("{WORD}(?:[$']{WORD})* *\n?")) else { return text.to_owned() };
    let (mut done, mut line) = (String::new(), String::new());
    for piece in pieces.find_iter(text).map(|piece| piece.as_str()) {
        if line.chars().count() + piece.chars().count() > WIDTH {
            done += &justified(&std::mem::take(&mut line));
        }
        line += piece;
        if piece.ends_with('\n') {
            done += &std::mem::take(&mut line);
        }
    }
    done + &line
}

/// Pads a line to the full width. Spaces that cannot be distributed evenly go to the gaps in the middle.
fn justified(line: &str) -> String {
    let line = line.trim_matches(' ');
    let gaps = line.matches(' ').count().max(1);
    let spare = WIDTH.saturating_sub(line.chars().count());
    let first_wider = (gaps - spare % gaps).div_ceil(2);
    let wider = first_wider..first_wider + spare % gaps;
    let spaces = |gap| " ".repeat(1 + spare / gaps + usize::from(wider.contains(&gap)));
    let wide: String = line.split(' ').enumerate().map(|(gap, word)| word.to_owned() + &spaces(gap)).collect();
    format!("{}\n", wide.trim_end())
}
