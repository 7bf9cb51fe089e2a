//! Splits an `rpk` command line into words and flags. Flags may appear before, between and after the words.

use super::error::Error;
use super::security;
use std::str::FromStr;

/// Flags that need no value.
const SWITCHES: &str = "-h --help -v --verbose -w --watch -e --exit-when-healthy -i --internal -d --dry --if-not-exists \
    -b --print-brokers -t --print-topics --tls-enabled --admin-api-tls-enabled --overprovisioned --check --tune \
    --lock-memory --mbind --thread-affinity --unsafe-bypass-fsync --no-confirm --version";
/// Flags that need no value in `topic describe`.
pub(super) const DESCRIBE_SWITCHES: &str = "-s --print-summary -c --print-configs -p --print-partitions -a --print-all";

#[derive(Debug, Default)]
pub(super) struct CommandLine<'a> {
    pub words: Vec<&'a str>,
    /// The name and value of each flag. Names include their dashes, except that `-X key=value` has the name `key`.
    flags: Vec<(&'a str, &'a str)>,
}

impl<'a> CommandLine<'a> {
    pub(super) fn parse(arguments: &'a [String]) -> CommandLine<'a> {
        let mut line = CommandLine::default();
        let mut rest = arguments.iter().map(String::as_str).filter(|word| *word != "--").peekable();
        while let Some(word) = rest.next() {
            if !word.starts_with('-') || word.parse::<i64>().is_ok() {
                line.words.push(word);
                continue;
            }
            if let Some(switches) = line.combined_switches(word) {
                line.flags.extend(switches.into_iter().map(|name| (name, "true")));
                continue;
            }
            let (name, value) = split_inline_value(word).unwrap_or_else(|| {
                if line.switches().any(|switch| switch == word) {
                    // In `cluster config set KEY --no-confirm false`, the last word is the setting's value.
                    let is_value = |next: &&str| word != "--no-confirm" && ["true", "false", "0", "1"].contains(next);
                    (word, rest.next_if(is_value).unwrap_or("true"))
                } else {
                    (word, rest.next_if(|next| !next.starts_with("--")).unwrap_or_default())
                }
            });
            line.flags.push(match name {
                "-X" | "--config-opt" => value.split_once('=').unwrap_or((value, "")),
                _ => (name, value),
            });
        }
        line
    }

    /// Returns the flags that need no value. Some letters have a different meaning in each command.
    fn switches(&self) -> impl Iterator<Item = &'static str> {
        let (added, removed) = match self.words.as_slice() {
            ["topic", "describe" | "info", ..] => (DESCRIBE_SWITCHES, ""),
            ["topic", "alter-config", ..] => ("", "-d"),
            _ => ("", ""),
        };
        SWITCHES.split(' ').chain(added.split_whitespace()).filter(move |it| *it != removed)
    }

    /// Splits a word such as `-sp` into its switches.
    fn combined_switches(&self, word: &str) -> Option<Vec<&'static str>> {
        let letters = word.strip_prefix('-').filter(|letters| letters.len() > 1)?;
        letters.chars().map(|letter| self.switches().find(|it| it.len() == 2 && it.ends_with(letter))).collect()
    }

    /// Rejects security flags, flags without their value, and flags that are in none of the space-separated lists.
    pub(super) fn allow_only(&self, lists: &[&str]) -> Result<(), Error> {
        let allowed = lists.join(" ");
        for (name, value) in &self.flags {
            security::check(name, value)?;
            if !allowed.split(' ').any(|it| it == *name) {
                return Err(Error::UnsupportedFlag { flag: (*name).to_owned(), allowed });
            } else if value.is_empty() {
                return Err(Error::invalid(name, value, "a value"));
            }
        }
        Ok(())
    }

    /// Returns every value of the flag that has these spellings.
    pub(super) fn values(&self, names: &[&str]) -> Vec<&'a str> {
        self.flags.iter().filter(|(name, _)| names.contains(name)).map(|(_, value)| *value).collect()
    }

    /// Joins the values of a repeatable flag with commas. Redpanda's rpk reads them as CSV, which removes double quotes.
    pub(super) fn list(&self, names: &[&str]) -> Option<String> {
        Some(self.values(names).join(",").replace('"', "")).filter(|list| !list.is_empty())
    }

    pub(super) fn number<T: FromStr>(&self, names: &[&str]) -> Result<Option<T>, Error> {
        let parse = |text: &str| text.parse().map_err(|_| Error::invalid(&names.join(", "), text, "an integer"));
        self.values(names).pop().map(parse).transpose()
    }

    pub(super) fn is_set(&self, names: &[&str]) -> bool {
        self.values(names).pop().is_some_and(|value| !["false", "0"].contains(&value))
    }
}

/// Splits `--name=value`, `-n=value` and `-nvalue`.
fn split_inline_value(word: &str) -> Option<(&str, &str)> {
    if word.starts_with("--") {
        return word.split_once('=');
    }
    let (name, value) = word.split_at_checked(2).filter(|(_, value)| !value.is_empty())?;
    Some((name, value.strip_prefix('=').unwrap_or(value)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_are_accepted_in_every_spelling_and_position() {
        let text = "-X brokers=a:1 topic create --if-not-exists one -p3 -r -1 two -c=k=v --brokers=b:2";
        let arguments: Vec<String> = text.split(' ').map(str::to_owned).collect();
        let line = CommandLine::parse(&arguments);
        assert_eq!(line.words, ["topic", "create", "one", "two"]);
        assert_eq!(line.list(&["brokers", "--brokers"]).unwrap(), "a:1,b:2");
        assert_eq!(line.values(&["-p", "-r", "-c"]), ["3", "-1", "k=v"]);
        assert!(line.is_set(&["--if-not-exists"]));
    }

    #[test]
    fn the_command_decides_which_flags_take_a_value() {
        for (text, words, flag, value) in [
            ("topic describe -p a", "topic describe a", "-p", "true"),
            ("topic describe -sp a", "topic describe a", "-p", "true"),
            ("topic alter-config -d key a", "topic alter-config a", "-d", "key"),
            ("cluster config set key --no-confirm -1", "cluster config set key -1", "--no-confirm", "true"),
            (r#"start -s "a:1","b:2""#, "start", "-s", "a:1,b:2"),
        ] {
            let arguments: Vec<String> = text.split(' ').map(str::to_owned).collect();
            let line = CommandLine::parse(&arguments);
            assert_eq!((line.words.join(" "), line.list(&[flag]).unwrap()), (words.to_owned(), value.to_owned()));
        }
    }
}
