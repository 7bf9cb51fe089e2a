//! Parses the command line, and prints the help or the error if there is nothing to run.

use crate::arguments::{Arguments, Command};
use crate::help::{self, Layout, USAGE_ERROR};
use crate::unknown_command::UnknownCommand;
use crate::{chaos_flags, scripts, storage_tool};
use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{CommandFactory, FromArgMatches};
use std::ffi::OsString;
use std::process::ExitCode;

/// Handles `ottla help TOOL`. Clap cannot, because the tools parse their own arguments.
pub(crate) fn run_if_about_tool(words: &[String]) -> Option<ExitCode> {
    let tool = match words {
        [first, tool] if first == "help" => tool,
        _ => return None,
    };
    if Arguments::command().find_subcommand(tool).is_some_and(clap::Command::is_disable_help_flag_set) {
        return Some(storage_tool::run(tool, &["--help".to_owned()]));
    }
    scripts::run(&["ottla", tool, "--help"].map(str::to_owned))
}

/// Parses the process's arguments, of which `words` is a lossy copy. If there is nothing to run, this prints the help,
/// the version or the error, and returns the exit code.
pub(crate) fn parse(words: &[String]) -> Result<Arguments, ExitCode> {
    let mut line: Vec<OsString> = std::env::args_os().collect();
    if words == ["version"] {
        line[1] = "--version".into();
        return try_parse(line, &[]).map_err(|error| report(&error, &[]));
    }
    let arguments = try_parse(line, words).map_err(|error| report(&error, words))?;
    let file = arguments.node.configuration.properties.as_ref();
    if let Some(unknown) = file.and_then(|path| UnknownCommand::new(path.to_str()?)) {
        eprintln!("ottla: {unknown}");
        return Err(ExitCode::FAILURE);
    }
    Ok(arguments)
}

fn try_parse(line: Vec<OsString>, words: &[String]) -> Result<Arguments, clap::Error> {
    // The layout rewrites the text of every option, and only the help and errors need it.
    let matches = Arguments::command().try_get_matches_from(&line).or_else(|_| {
        let mut command = help::lay_out(Arguments::command(), Layout::requested_by(words));
        command.try_get_matches_from_mut(&line).map_err(|error| clarify_error(error, &mut command))
    });
    let parsed = matches.and_then(|matches| Arguments::from_arg_matches(&matches));
    let of_command = match &parsed {
        Ok(Arguments { command: Some(Command::Run(given)), .. }) => given.command_arguments(),
        _ => 0,
    };
    let Some(seed) = chaos_flags::detached_seed(&words[..words.len().saturating_sub(of_command)]) else {
        return parsed;
    };
    Err(clap::Error::raw(ErrorKind::NoEquals, format!("the seed needs an equals sign: write --chaos={seed}\n")))
}

/// Keeps only the nearest of clap's suggested commands, which is its last. Also rewords the error for a second file
/// argument, which clap reports as a subcommand.
fn clarify_error(mut error: clap::Error, command: &mut clap::Command) -> clap::Error {
    hide_logins(&mut error);
    if let Some(ContextValue::Strings(names)) = error.get(ContextKind::SuggestedSubcommand)
        && let Some(nearest) = names.last().cloned()
    {
        error.insert(ContextKind::SuggestedSubcommand, ContextValue::String(nearest));
    }
    match error.get(ContextKind::InvalidSubcommand) {
        Some(ContextValue::String(word)) if error.kind() == ErrorKind::ArgumentConflict => {
            let is_command = std::iter::once(&*command)
                .chain(command.get_subcommands())
                .any(|it| it.find_subcommand(word).is_some());
            if is_command {
                error
            } else {
                command.error(ErrorKind::ArgumentConflict, format!("unexpected argument '{word}' found"))
            }
        }
        _ => error,
    }
}

/// Removes the password from an address that clap quotes, because errors end up in the logs of CI.
fn hide_logins(error: &mut clap::Error) {
    for kind in [ContextKind::InvalidValue, ContextKind::InvalidArg, ContextKind::InvalidSubcommand] {
        if let Some(ContextValue::String(text)) = error.get(kind)
            && text.rsplit_once('@').is_some_and(|(login, _)| login.contains(':'))
        {
            let shown = ottla_config::secrets::shown_address(text);
            error.insert(kind, ContextValue::String(shown));
        }
    }
}

/// Prints clap's help or error. Clap takes a mistyped command for the properties file and blames the arguments after
/// it, so that error is replaced.
fn report(error: &clap::Error, words: &[String]) -> ExitCode {
    let word = words.iter().find(|word| *word != "help");
    let unknown = word.and_then(|word| UnknownCommand::new(word)).filter(|it| !it.is_misplaced());
    if unknown.as_ref().is_none_or(|it| !it.is_tool() && !error.use_stderr()) {
        // The reader may have closed the pipe.
        let _ = error.print();
    }
    if let Some(unknown) = unknown {
        eprintln!("ottla: {unknown}");
        // Kafka's tools exit with 1 for a wrong command line.
        if unknown.is_tool() {
            return ExitCode::FAILURE;
        }
    }
    if error.use_stderr() { ExitCode::from(USAGE_ERROR) } else { ExitCode::SUCCESS }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(line: &str) -> Result<Arguments, clap::Error> {
        let words: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        try_parse(words.iter().map(OsString::from).collect(), &words[1..])
    }

    #[test]
    fn a_file_may_be_given_with_and_without_a_command() {
        let plain = parsed("ottla s.properties --override a=b --override c=d --port 5").unwrap();
        assert!(plain.command.is_none());
        let options = plain.node.configuration.options();
        assert_eq!((options.overrides.len(), options.port), (2, Some(5)));
        let Some(Command::Config(given)) = parsed("ottla config s.properties --override a=b").unwrap().command else {
            panic!("not a command");
        };
        let options = given.options();
        assert_eq!(options.properties, Some("s.properties".into()));
        assert_eq!(options.overrides, ["a=b"]);
    }

    #[test]
    fn only_a_command_is_reported_as_a_subcommand() {
        for (line, expected) in [
            ("ottla s.properties other", "unexpected argument 'other'"),
            ("ottla s.properties config", "the subcommand 'config' cannot be used with"),
            ("ottla cluster --nodes 2 status", "the subcommand 'status' cannot be used with"),
        ] {
            let text = parsed(line).unwrap_err().to_string();
            assert!(text.contains(expected), "{text}");
        }
    }

    #[test]
    fn a_rejected_address_is_quoted_without_its_login() {
        for arguments in ["--admin-url http://u:hunter2#1@h:1", "--admin-url=u:1#hunter2@h:1", "u:hunter2@h:1"] {
            let text = parsed(&format!("ottla doctor {arguments}")).unwrap_err().to_string();
            assert!(text.contains("[hidden]@h:1") && !text.contains("hunter2"), "{text}");
        }
    }
}
