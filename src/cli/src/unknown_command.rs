//! The error for a word that is neither a command nor a file, with the nearest command or tool.
//!
//! Clap cannot suggest one, because any word is a valid name for the properties file.

use crate::arguments::Arguments;
use crate::scripts;
use clap::CommandFactory;
use std::fmt;

const TOOL_PREFIX: &str = "kafka-";
/// Commands that start other servers. Ottla needs none.
const START_WORDS: [&str; 5] = ["start", "serve", "server", "broker", "up"];
/// Commands that clap does not list. Each has an option of the same name.
const OPTION_WORDS: [&str; 2] = ["help", "version"];
const ABBREVIATION_LETTERS_MIN: usize = 3;

#[derive(Debug)]
pub(crate) struct UnknownCommand {
    word: String,
}

impl UnknownCommand {
    /// Returns `None` if `word` is an existing file, or looks like a path or an option.
    pub(crate) fn new(word: &str) -> Option<UnknownCommand> {
        let name = scripts::without_extension(word);
        let is_name =
            name.starts_with(char::is_alphabetic) && name.chars().all(|it| it.is_alphanumeric() || "-_".contains(it));
        (is_name && !is_file(word)).then_some(UnknownCommand { word: name })
    }

    /// Returns whether the word would be a command if it were the first argument.
    pub(crate) fn is_misplaced(&self) -> bool {
        Arguments::command().find_subcommand(&self.word).is_some() || scripts::names().any(|name| name == self.word)
    }

    /// Returns whether the word has the tools' prefix, or is a tool's name without it.
    pub(crate) fn is_tool(&self) -> bool {
        self.word.starts_with(TOOL_PREFIX) || ottla_kafka_tools::names().any(|name| without_prefix(name) == self.word)
    }

    /// Returns the most similar command or tool, unless more than a third of the letters differ and the word is not an
    /// abbreviation. The tools' common prefix does not count, because it would make them all similar.
    fn nearest(&self) -> Option<String> {
        let word = self.word.to_lowercase().replace('_', "-");
        let stem = without_prefix(&word);
        let root = Arguments::command();
        let mut names: Vec<&str> = scripts::names().collect();
        names.extend(root.get_subcommands().filter(|it| !it.is_hide_set()).map(clap::Command::get_name));
        names.extend(OPTION_WORDS);
        let similar = names.into_iter().filter_map(|name| {
            let name_stem = without_prefix(name);
            let full_distance = strsim::osa_distance(&word, name);
            let distance = strsim::osa_distance(stem, name_stem).min(full_distance);
            let is_abbreviation = stem.len() >= ABBREVIATION_LETTERS_MIN && name_stem.starts_with(stem);
            (distance <= name_stem.len() / 3 || is_abbreviation).then_some((distance, full_distance, name))
        });
        similar.min().map(|(_, _, name)| name.to_owned())
    }
}

impl fmt::Display for UnknownCommand {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let word = &self.word;
        if OPTION_WORDS.contains(&word.as_str()) {
            return write!(out, "unexpected argument '{word}'; did you mean `ottla --{word}`?");
        }
        if self.is_misplaced() {
            return write!(out, "the command must come before its options: `ottla {word} [OPTIONS]`");
        }
        if word.starts_with(TOOL_PREFIX) {
            writeln!(out, "there is no built-in tool {word}, and no such file\n")?;
        } else {
            writeln!(out, "there is no command or file named '{word}'\n")?;
        }
        if START_WORDS.contains(&word.as_str()) {
            writeln!(out, "  tip: to start a broker, run `ottla` or `ottla server.properties`\n")?;
        } else if let Some(nearest) = self.nearest() {
            writeln!(out, "  tip: did you mean `ottla {nearest}`?\n")?;
        }
        write!(out, "`ottla --help` lists the commands, and `ottla tools` lists Kafka's tools.")
    }
}

/// Unlike `Path::is_file`, this accepts a named pipe, from which a node can read its properties.
fn is_file(path: &str) -> bool {
    std::fs::metadata(path).is_ok_and(|metadata| !metadata.is_dir())
}

fn without_prefix(name: &str) -> &str {
    name.strip_prefix(TOOL_PREFIX).unwrap_or(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nearest(word: &str) -> Option<String> {
        UnknownCommand::new(word).unwrap().nearest()
    }

    #[test]
    fn every_command_and_tool_is_found_with_two_letters_swapped() {
        let root = Arguments::command();
        let commands = root.get_subcommands().filter(|it| !it.is_hide_set()).map(|it| it.get_name().to_owned());
        for name in commands.chain(scripts::names().map(str::to_owned)) {
            for at in [1, name.len() - 1] {
                let mut letters: Vec<char> = name.chars().collect();
                letters.swap(at - 1, at);
                assert_eq!(nearest(&String::from_iter(letters)).as_ref(), Some(&name));
            }
        }
    }

    #[test]
    fn other_spellings_are_found() {
        for (word, expected) in [
            ("topics", "kafka-topics"),
            ("topic", "kafka-topics"),
            ("kafka-topcis.sh", "kafka-topics"),
            ("DOCTOR", "doctor"),
            ("random_uuid", "random-uuid"),
            ("recover", "recover-quorum"),
        ] {
            assert_eq!(nearest(word).as_deref(), Some(expected), "{word}");
        }
    }

    #[test]
    fn hidden_and_dissimilar_commands_are_not_suggested() {
        for word in ["janitr", "strimzy", "banana", "kafka-jmx", "x"] {
            assert_eq!(nearest(word), None, "{word}");
        }
    }

    #[test]
    fn paths_and_options_are_not_taken_for_commands() {
        for word in ["absent.properties", "./docter", "etc/docter", "--docter", ""] {
            assert!(UnknownCommand::new(word).is_none(), "{word}");
        }
    }
}
