//! The tree of commands, and its parsing. Each command's options are in its own module.

use crate::build_info::VERSION;
use crate::configuration::Configuration;
use crate::help::{self, Layout};
use crate::serve::NodeArguments;
use crate::unknown_command::{UnknownCommand, is_file};
use crate::{
    accept_loss, balance, chaos, cluster, completions, copy, doctor, janitor, recover_quorum, run, schema_registry,
    scripts, strimzi,
};
use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Args, CommandFactory, FromArgMatches, Parser, Subcommand};
use std::ffi::OsString;
use std::process::ExitCode;

pub const USAGE_ERROR: u8 = 2;

const AFTER_HELP: &str = "\
Examples:
  ottla                                   Run a broker on localhost:9092
  ottla server.properties                 Use Kafka's configuration file
  ottla --ephemeral --port 0              Use temporary data and a free port
  ottla --ui --schema-registry 8081       Add the web UI and a schema registry
  ottla --topic orders:3 --seed seed.yml  Start with topics and records
  ottla run -- make test                  Run tests with their own broker
  ottla run --chaos -- make test          Inject faults during the tests
  ottla cluster                           Run three nodes on this machine
  ottla doctor                            Check the broker on localhost:9092
  ottla kafka-topics --bootstrap-server localhost:9092 --list

Environment:
  KAFKA_* variables set properties as in Kafka's container images, and take precedence over the file. For example, \
KAFKA_NUM_PARTITIONS=3 sets num.partitions. OTTLA_LOG sets the log level.

Use `ottla help COMMAND` for the options of a command or a tool.";

/// A Kafka-compatible broker. Without a command, it runs a node on localhost:9092.
#[derive(Debug, Parser)]
#[command(name = "ottla", version = VERSION, after_long_help = AFTER_HELP, args_conflicts_with_subcommands = true)]
#[command(override_usage = "ottla [server.properties] [OPTIONS]\n       ottla <COMMAND>")]
pub struct Arguments {
    #[command(subcommand)]
    pub command: Option<Command>,

    #[command(flatten)]
    pub node: NodeArguments,
}

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Run a command with its own temporary broker.
    ///
    /// This starts an ephemeral broker on a free port, runs the command with KAFKA_BOOTSTRAP_SERVERS set, and stops the
    /// broker.
    Run(run::RunArguments),
    /// Print a node's settings, and where each was set.
    Config(Configuration),
    /// Check whether Ottla can replace a Kafka node.
    ///
    /// Run it on the node's machine, with the node's user and environment. Kafka can keep running, because the check
    /// writes nothing. The exit code is 0 if the node can move to Ottla, and 1 otherwise.
    Check(Configuration),
    /// Find a running cluster's problems, and how to fix them.
    ///
    /// This changes nothing, and also works with Apache Kafka.
    Doctor(doctor::DoctorArguments),
    /// Copy a slice of a cluster into a seed.
    ///
    /// This reads records, schemas and group offsets from an Ottla or Apache Kafka cluster, and changes nothing there.
    Copy(copy::CopyArguments),
    /// Balance replicas and leaders, or drain brokers.
    ///
    /// This prints a plan with the fewest replica moves, and --execute applies it. It also works with Apache Kafka.
    Balance(balance::BalanceArguments),
    /// Give up lost offsets, so that consumers skip them.
    ///
    /// Use this when no replica can restore the offsets. Start any stopped brokers first, because they may have the
    /// records. The command shows what would be given up, and asks for confirmation.
    AcceptLoss(accept_loss::AcceptLossArguments),
    /// Rebuild the quorum from one stopped controller.
    ///
    /// Use this when a majority of the controllers have lost their disks. It prints the state of the node's metadata,
    /// and what a recovery may lose.
    RecoverQuorum(recover_quorum::RecoverArguments),
    /// Run several nodes on this machine, for development.
    ///
    /// Without a command, this starts the cluster and prints its addresses. The commands control a running cluster.
    Cluster(cluster::ClusterArguments),
    /// Serve a broker's schema registry at another address.
    ///
    /// This runs a stateless proxy that forwards every registry request to an Ottla broker.
    SchemaRegistry(schema_registry::FrontArguments),
    /// Run a node in a Strimzi pod, for the image's /opt/kafka/kafka_run.sh.
    #[command(hide = true)]
    Strimzi(strimzi::PodArguments),
    /// Remove a killed ephemeral node's directory when standard input ends, for the test packages.
    #[command(hide = true)]
    Janitor(janitor::JanitorArguments),
    /// List the built-in Kafka tools, such as kafka-topics.
    ///
    /// Run a tool as `ottla kafka-topics …`, or install the tools under their own names with --link.
    Tools(scripts::ToolsArguments),
    /// Print a completion script for a shell.
    Completions(completions::CompletionsArguments),
    /// Format a node's log directories.
    #[command(disable_help_flag = true)]
    Format(StorageArguments),
    /// Describe a node's log directories.
    #[command(disable_help_flag = true)]
    Info(StorageArguments),
    /// Print the feature levels of a Kafka release.
    #[command(disable_help_flag = true)]
    VersionMapping(StorageArguments),
    /// Print the dependencies of a feature level.
    #[command(disable_help_flag = true)]
    FeatureDependencies(StorageArguments),
    /// Print a random id for a cluster or a directory.
    #[command(disable_help_flag = true)]
    RandomUuid(StorageArguments),
}

/// Arguments that are passed unchanged to the parser of `kafka-storage`.
#[derive(Debug, Args)]
pub struct StorageArguments {
    #[arg(trailing_var_arg = true, allow_hyphen_values = true, value_name = "ARGUMENTS")]
    pub arguments: Vec<String>,
}

/// Parses the process's arguments, of which `words` is a lossy copy. If there is nothing to run, this prints the help,
/// the version or the error, and returns the exit code.
pub fn parse(words: &[String]) -> Result<Arguments, ExitCode> {
    let mut line: Vec<OsString> = std::env::args_os().collect();
    // Earlier releases read a properties file named `version` or `completions`, so such a file takes precedence.
    match words {
        [word] if word == "version" && !is_file(word) => {
            line[1] = "--version".into();
            return try_parse(line, &[]).map_err(|error| report(&error, &[]));
        }
        [word, rest @ ..]
            if word == "completions" && is_file(word) && rest.first().is_none_or(|it| it.starts_with('-')) =>
        {
            line[1] = "./completions".into();
        }
        _ => {}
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
        let mut command = help::command(Layout::requested_by(words));
        command.try_get_matches_from_mut(&line).map_err(|error| clarify_error(error, &mut command))
    });
    let parsed = matches.and_then(|matches| Arguments::from_arg_matches(&matches));
    let of_command = match &parsed {
        Ok(Arguments { command: Some(Command::Run(given)), .. }) => given.command_arguments(),
        _ => 0,
    };
    let Some(seed) = chaos::detached_seed(&words[..words.len().saturating_sub(of_command)]) else { return parsed };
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
            let shown = ottla_base::config::secrets::shown_address(text);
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
