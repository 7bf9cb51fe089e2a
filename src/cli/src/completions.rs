//! `ottla completions SHELL` prints a script that completes commands, options and the names of the built-in tools.

use crate::scripts;
use clap::{Args, Command};
use clap_complete::Shell;
use std::io::{self, Write};
use std::process::ExitCode;

const AFTER_HELP: &str = "\
Add the line for your shell to its startup file:
  bash        eval \"$(ottla completions bash)\"
  zsh         eval \"$(ottla completions zsh)\"
  fish        ottla completions fish | source
  elvish      eval (ottla completions elvish | slurp)
  PowerShell  ottla completions powershell | Out-String | Invoke-Expression";

#[derive(Debug, Args)]
#[command(after_long_help = AFTER_HELP)]
pub(crate) struct CompletionsArguments {
    /// The shell that will run the script.
    shell: Shell,
}

/// Prints the script for the tree of commands at `root`.
pub(crate) fn run(given: &CompletionsArguments, root: Command) -> ExitCode {
    match io::stdout().write_all(&script(given.shell, root)) {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => {
            eprintln!("ottla: cannot write the completion script: {error}");
            ExitCode::FAILURE
        }
        _ => ExitCode::SUCCESS,
    }
}

/// Generates the script in memory, because `clap_complete` panics if a write fails.
fn script(shell: Shell, root: Command) -> Vec<u8> {
    // The copy borrows its names, which clap requires to be static.
    let root = Box::leak(Box::new(root));
    let tools = scripts::names().map(|name| Command::new(name).about("Console tool").disable_help_flag(true));
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut visible_part(root).subcommands(tools), "ottla", &mut script);
    script
}

/// Copies a command without its hidden commands and options, which `clap_complete` would offer.
fn visible_part(command: &'static Command) -> Command {
    // The script for zsh would complete a command only after the optional properties file.
    let arguments = command.get_arguments().filter(|it| !(it.is_positional() && command.has_subcommands()));
    let arguments = Vec::from_iter(arguments.filter(|it| !it.is_hide_set()));
    // An option can require a group, and all members of a group must exist.
    let groups = command.get_groups().filter(|it| it.get_args().all(|id| arguments.iter().any(|it| it.get_id() == id)));
    Command::new(command.get_name())
        .about(command.get_about().cloned().unwrap_or_default())
        .version(command.get_version())
        .groups(groups)
        .args(arguments)
        .subcommands(command.get_subcommands().filter(|it| !it.is_hide_set()).map(visible_part))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::arguments::Arguments;
    use clap::{CommandFactory, ValueEnum};

    #[test]
    fn every_script_has_commands_options_and_tools_but_nothing_hidden() {
        for shell in Shell::value_variants() {
            let script = String::from_utf8(script(*shell, Arguments::command())).unwrap();
            for word in scripts::names().chain(["doctor", "resume", "stall-timeout", "stop-with-stdin"]) {
                assert!(script.contains(word), "{shell} is missing {word}");
            }
            for word in ["janitor", "strimzi", "claim-zookeeper", "ephemeral-id", "admin-peer"] {
                assert!(!script.contains(word), "{shell} offers {word}");
            }
        }
    }
}
