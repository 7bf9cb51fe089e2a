//! Parses command lines like argparse4j 0.7, with the same error messages.
//!
//! Options and commands may be abbreviated to any unambiguous prefix. Values are written as `--name value`,
//! `--name=value` or `-nvalue`. Positional arguments are not supported, because no tool has any.

mod complaint;
#[cfg(test)]
mod tests;

pub use complaint::{Complaint, Stop};

use crate::failure::Outcome;
use crate::jdk;
use crate::syntax::{Action, Argument, Command};
use std::str::FromStr;

/// Limits the nesting of argument files, because a file can include itself.
const FILE_DEPTH_MAX: usize = 10;

/// A parsed command line. An option is looked up by any of its names, including the dashes.
#[derive(Debug)]
pub struct Given {
    program: &'static Command,
    /// The subcommand, or the program if it has none.
    command: &'static Command,
    options: Vec<(&'static Argument, Vec<String>)>,
}

impl Given {
    /// The full name of the subcommand.
    pub fn command(&self) -> &'static str {
        self.command.name
    }

    pub fn has(&self, flag: &str) -> bool {
        self.options.iter().any(|(option, _)| option.flags.contains(&flag))
    }

    /// Returns all values of a repeatable or multi-valued option.
    pub fn values(&self, flag: &str) -> &[String] {
        self.options.iter().find(|(option, _)| option.flags.contains(&flag)).map_or(&[], |(_, values)| values)
    }

    /// Returns the option's last value, or its default.
    pub fn value(&self, flag: &str) -> Option<&str> {
        let default = || named(self.command, flag).or_else(|| named(self.program, flag))?.default;
        self.values(flag).last().map(String::as_str).or_else(default)
    }

    /// Returns the value of a numeric option, which the parser has already validated.
    pub(crate) fn number<T: FromStr>(&self, flag: &str) -> Option<T> {
        self.value(flag)?.parse().ok()
    }

    /// Creates a usage error in the same format as the parser's own errors.
    pub(crate) fn wrong(&self, sentence: impl Into<String>) -> Stop {
        Stop::Wrong(self.complaint(sentence.into()))
    }

    fn complaint(&self, sentence: String) -> Complaint {
        Complaint { program: self.program.name, usage: self.command.usage, sentence, suggestions: Vec::new() }
    }
}

/// Parses a command line, and prints the help or the usage error if there is one.
pub(crate) fn parse_or_fail(program: &'static Command, words: &[String]) -> Outcome<Given> {
    parse(program, words).map_err(|stop| stop.report())
}

/// Parses a command line without printing anything.
pub fn parse(program: &'static Command, words: &[String]) -> Result<Given, Stop> {
    Parser::new(program, words, None).run()
}

/// Like [`parse`], but expands `@file` to the lines of that file.
pub fn parse_with_files(program: &'static Command, words: &[String]) -> Result<Given, Stop> {
    Parser::new(program, words, Some('@')).run()
}

struct Parser {
    given: Given,
    /// The remaining arguments in reverse order, each with its nesting depth in argument files.
    words: Vec<(String, usize)>,
    file_prefix: Option<char>,
}

impl Parser {
    fn new(program: &'static Command, words: &[String], file_prefix: Option<char>) -> Parser {
        let words = words.iter().rev().map(|word| (word.clone(), 0)).collect();
        Parser { given: Given { program, command: program, options: Vec::new() }, words, file_prefix }
    }

    fn run(mut self) -> Result<Given, Stop> {
        // Missing options are reported last, so that a subcommand's help works without the required options.
        let mut missing = None;
        let mut is_after_separator = false;
        while let Some(word) = self.next_if(|_| true)? {
            if is_after_separator || (!is_flag(&word) && self.given.command.commands.is_empty()) {
                let rest = std::iter::once(&word).chain(self.words.iter().rev().map(|(word, _)| word));
                return Err(self.given.wrong(format!("unrecognized arguments: '{}'", jdk::join(rest, " "))));
            } else if word == "--" {
                is_after_separator = true;
            } else if is_flag(&word) {
                self.option(&word)?;
                if self.given.options.iter().any(|(option, _)| option.action == Action::PrintVersionAndExit) {
                    return Ok(self.given);
                }
            } else {
                missing = missing.or_else(|| self.missing());
                self.given.command = self.subcommand(&word)?;
            }
        }
        if !self.given.command.commands.is_empty() {
            return Err(self.given.wrong("too few arguments"));
        }
        missing.or_else(|| self.missing()).map_or(Ok(self.given), Err)
    }

    fn next_if(&mut self, is_wanted: fn(&str) -> bool) -> Result<Option<String>, Stop> {
        while let Some((word, depth)) = self.words.last().cloned() {
            let Some(file) = self.file_prefix.and_then(|prefix| word.strip_prefix(prefix)) else { break };
            let unreadable = |why: &str| self.given.wrong(format!("Could not read arguments from file '{file}'{why}"));
            let bytes = crate::properties::read(file).ok().filter(|_| depth < FILE_DEPTH_MAX);
            let text = ottla_base::text::decode(&bytes.ok_or_else(|| unreadable(""))?);
            let text = text.map_err(|error| unreadable(&format!(": {error}")))?;
            self.words.pop();
            self.words.extend(text.lines().rev().map(|line| (line.to_owned(), depth + 1)));
        }
        Ok(self.words.pop_if(|(word, _)| is_wanted(word)).map(|(word, _)| word))
    }

    fn subcommand(&self, word: &str) -> Result<&'static Command, Stop> {
        let commands = self.given.command.commands;
        let names: Vec<&str> = commands.iter().map(|command| command.name).collect();
        let name = self.expand_abbreviation("command", word, &names)?;
        commands.iter().find(|command| Some(command.name) == name).ok_or_else(|| {
            let sentence = format!("invalid choice: '{word}' (choose from '{}')", names.join("', '"));
            Stop::Wrong(self.given.complaint(sentence).suggesting(word, &names))
        })
    }

    /// Expands the abbreviation `start` to one of `names`.
    fn expand_abbreviation<'a>(&self, what: &str, start: &str, names: &[&'a str]) -> Result<Option<&'a str>, Stop> {
        let mut found: Vec<&str> =
            names.iter().copied().filter(|n| !start.is_empty() && n.starts_with(start)).collect();
        found.sort_unstable();
        if found.len() > 1 && found[0] != start {
            return Err(self.given.wrong(format!("ambiguous {what}: {start} could match {}", found.join(", "))));
        }
        Ok(found.first().copied())
    }

    fn option(&mut self, word: &str) -> Result<(), Stop> {
        let command = self.given.command;
        let flags: Vec<&str> = command.arguments.iter().flat_map(|option| option.flags).copied().collect();
        let (start, attached) = word.split_once('=').map_or((word, None), |(flag, value)| (flag, Some(value)));
        if let Some(option) = self.expand_abbreviation("option", start, &flags)?.and_then(|flag| named(command, flag)) {
            return self.take(option, attached);
        }
        // Treat the argument as combined short options, the last of which may have a value.
        let mut letters = word[1..].chars();
        while let Some(letter) = letters.next() {
            let Some(option) = named(command, &format!("-{letter}")) else {
                let complaint = self.given.complaint(format!("unrecognized arguments: '{word}'"));
                let body = word.trim_start_matches('-');
                return Err(Stop::Wrong(if body.len() > 1 { complaint.suggesting(body, &flags) } else { complaint }));
            };
            if takes_value(option) {
                return self.take(option, Some(letters.as_str()).filter(|rest| !rest.is_empty()));
            }
            self.take(option, None)?;
        }
        Ok(())
    }

    fn take(&mut self, option: &'static Argument, attached: Option<&str>) -> Result<(), Stop> {
        let mut values: Vec<String> = attached.into_iter().map(str::to_owned).collect();
        while takes_value(option) && attached.is_none() && (option.many || values.is_empty()) {
            let Some(value) = self.next_if(|word| !is_flag(word))? else { break };
            values.push(value);
        }
        if let Some(fault) = self.fault(option, &values) {
            return Err(self.given.wrong(format!("argument {}: {fault}", name(option))));
        }
        let earlier = self.given.options.iter_mut().find(|(other, _)| other.flags == option.flags);
        match (&option.action, earlier) {
            (Action::Help, _) => return Err(Stop::Help(self.given.command)),
            (Action::Append, Some((_, earlier))) => earlier.extend(values),
            (_, Some((_, earlier))) => *earlier = values,
            (_, None) => self.given.options.push((option, values)),
        }
        Ok(())
    }

    fn fault(&self, option: &Argument, values: &[String]) -> Option<String> {
        let is_conflicting = |other: &&Argument| other.flags != option.flags && self.is_given(other);
        if let Some(conflicting) = option.group.and_then(|group| self.members(group).find(is_conflicting)) {
            return Some(format!("not allowed with argument {}", name(conflicting)));
        }
        match values {
            _ if !takes_value(option) => values.first().map(|value| format!("ignore implicit argument '{value}'")),
            [] if option.many => Some("expected 1 argument(s)".to_owned()),
            [] => Some("expected one argument".to_owned()),
            _ => values.iter().find_map(|value| value_error(option, value)),
        }
    }

    /// Checks for required options. If several are missing, the error names the last.
    fn missing(&self) -> Option<Stop> {
        let command = self.given.command;
        if let Some(option) = command.arguments.iter().rfind(|option| option.required && !self.is_given(option)) {
            return Some(self.given.wrong(format!("argument {} is required", name(option))));
        }
        let group = command.required_groups.iter().rfind(|group| !self.members(**group).any(|o| self.is_given(o)))?;
        let names = jdk::join(self.members(*group).map(name), " ");
        Some(self.given.wrong(format!("one of the arguments {names} is required")))
    }

    fn members(&self, group: usize) -> impl Iterator<Item = &'static Argument> {
        self.given.command.arguments.iter().filter(move |option| option.group == Some(group))
    }

    fn is_given(&self, option: &Argument) -> bool {
        option.flags.iter().any(|flag| self.given.has(flag))
    }
}

fn named(command: &'static Command, flag: &str) -> Option<&'static Argument> {
    command.arguments.iter().find(|option| option.flags.contains(&flag))
}

fn name(option: &Argument) -> String {
    option.flags.join("/")
}

fn takes_value(option: &Argument) -> bool {
    matches!(option.action, Action::Store | Action::Append)
}

/// Whether the argument is an option name. A negative integer or a lone dash counts as a value.
fn is_flag(word: &str) -> bool {
    word.strip_prefix('-').is_some_and(|rest| !rest.bytes().all(|byte| byte.is_ascii_digit()))
}

fn value_error(option: &Argument, value: &str) -> Option<String> {
    let converts = match option.kind {
        "Short" | "Integer" => value.parse::<i32>().is_ok(),
        "Long" => value.parse::<i64>().is_ok(),
        "Double" => value.parse::<f64>().is_ok_and(f64::is_finite),
        _ => true,
    };
    if !converts {
        return Some(format!("could not convert '{value}' to {} (For input string: \"{value}\")", option.kind));
    }
    if option.kind == "Short" && value.parse::<i16>().is_err() {
        return Some(format!("could not convert '{value}' to Short (Value out of range. Value:\"{value}\" Radix:10)"));
    }
    let is_choice = option.choices.is_empty() || option.choices.contains(&value);
    (!is_choice).then(|| format!("invalid choice: '{value}' (choose from {{{}}})", option.choices.join(",")))
}
