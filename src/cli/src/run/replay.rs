//! Builds the shell command that repeats one seed of this `ottla run`.

use ottla_chaos::Settings;
use ottla_os::shell::quoted;

/// `command_words` is the number of words, at the end of this process's arguments, that belong to the user's command.
pub(super) fn command_line(settings: Settings, strict: bool, command_words: usize) -> String {
    let words = Vec::from_iter(std::env::args_os().map(|word| word.to_string_lossy().into_owned()));
    let (own, command) = words.split_at(words.len().saturating_sub(command_words));
    let chaos = crate::chaos_flags::arguments(settings, strict);
    let line = [without_chaos(own), chaos, vec!["--".to_owned()], command.to_vec()].concat();
    Vec::from_iter(line.iter().map(|word| quoted(word))).join(" ")
}

/// No value can be mistaken for an option here, because a separate value never begins with two dashes.
fn without_chaos(own: &[String]) -> Vec<String> {
    let mut kept = Vec::new();
    let mut words = own.iter();
    while let Some(word) = words.next() {
        match word.split('=').next() {
            Some("--chaos-only" | "--repeat") if !word.contains('=') => _ = words.next(),
            Some("--chaos-only" | "--repeat" | "--chaos" | "--") => {}
            _ => kept.push(word.clone()),
        }
    }
    kept
}
