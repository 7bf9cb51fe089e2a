//! `ottla`: the broker's command line.
//!
//! `ottla [server.properties] [OPTION]…` runs a node until SIGTERM or SIGINT. If the configuration is invalid or the
//! node cannot start, it prints the reason to standard error and exits with 1. [`Command`] lists the subcommands. When
//! invoked under the name of one of Kafka's scripts, the binary acts as that script ([`scripts`]).

mod accept_loss;
mod balance;
mod chaos;
mod cluster;
mod copy;
mod declared;
mod doctor;
mod for_tests;
mod image;
mod janitor;
mod logging;
mod recover_quorum;
mod run;
mod schema_registry;
mod scripts;
mod storage_tool;
mod strimzi;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Args, CommandFactory, Parser, Subcommand};
use declared::Declared;
use for_tests::ForTests;
use ottla_broker::boot::{Options, StartError, ephemeral};
use ottla_broker::telemetry::lines::LINES;
use ottla_os::output::{has_reader_gone, is_one_place};
use schema_registry::WithRegistry;
use std::io::{self, IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

const COMMIT: &str = env!("OTTLA_BUILT_FROM");
const VERSION: &str = concat!(env!("CARGO_PKG_VERSION"), " (", env!("OTTLA_BUILT_FROM"), ")");
const ADMIN_LISTENER_VARIABLE: &str = "OTTLA_ADMIN_LISTENER";
const ADMIN_FILE_VARIABLE: &str = "OTTLA_ADMIN_FILE";
const READY_FILE_VARIABLE: &str = "OTTLA_READY_FILE";
const STOP_WITH_STDIN_VARIABLE: &str = "OTTLA_STOP_WITH_STDIN";

const AFTER_HELP: &str = "\
Examples:
  ottla                                   a broker on localhost:9092
  ottla run -- make test                  one for a command, which finds it in $KAFKA_BOOTSTRAP_SERVERS
  ottla run --chaos -- make test          the same, with the faults that happen in production
  ottla --ephemeral --port 0              one on a free port, whose data goes away when it stops
  ottla --ephemeral --ui --test-controls  one with a web page, and with faults, a clock and a reset for tests
  ottla --topic orders:3 --seed seed.yml  one that starts with topics, schemas and records
  ottla --schema-registry 8081            one with a schema registry
  ottla cluster                           three nodes on this machine
  ottla server.properties                 with Kafka's configuration file
  ottla doctor --bootstrap-server localhost:9092
  ottla kafka-topics --bootstrap-server localhost:9092 --list

Variables set keys as in Kafka's container images: KAFKA_NUM_PARTITIONS=3 is num.partitions=3. They win over the file.";

/// A broker that speaks Apache Kafka's protocol.
#[derive(Debug, Parser)]
#[command(name = "ottla", version = VERSION, about, after_help = AFTER_HELP, args_conflicts_with_subcommands = true)]
struct Arguments {
    #[command(subcommand)]
    command: Option<Command>,

    #[command(flatten)]
    configuration: Configuration,

    /// Written, with the bootstrap address, once the node serves. Also $OTTLA_READY_FILE.
    #[arg(long, value_name = "PATH")]
    ready_file: Option<PathBuf>,

    /// Answers /health, /ready and /metrics over HTTP; on loopback if no host is named. Also $OTTLA_ADMIN_LISTENER.
    #[arg(long, value_name = "[HOST:]PORT")]
    admin_listener: Option<String>,

    /// Written, with the admin listener's URL, before the ready file. Also $OTTLA_ADMIN_FILE.
    #[arg(long, value_name = "PATH")]
    admin_file: Option<PathBuf>,

    /// The id and admin listener of a node to which test controls are forwarded (`ottla cluster`).
    #[arg(long = "admin-peer", hide = true, value_name = "ID@HOST:PORT", value_parser = admin_peer)]
    admin_peers: Vec<(i32, String)>,

    #[command(flatten)]
    declared: Declared,

    #[command(flatten)]
    for_tests: ForTests,

    #[command(flatten)]
    registry: WithRegistry,

    /// Written, with the schema registry's URL, before the ready file. Also $OTTLA_SCHEMA_REGISTRY_FILE.
    #[arg(long, value_name = "PATH")]
    schema_registry_file: Option<PathBuf>,

    /// Keep data in a temporary directory, sync nothing, remove it at exit.
    #[arg(long)]
    ephemeral: bool,

    /// Names the temporary directory ottla-ID, so that the test packages can restart a killed node with its data.
    #[arg(long, hide = true, value_name = "ID", requires = "ephemeral", allow_hyphen_values = true, value_parser = ephemeral::parse_id)]
    ephemeral_id: Option<String>,

    /// Stops when the process that started it ends, however that ends. On Linux: the thread that started it.
    #[arg(long)]
    stop_with_parent: bool,

    /// Stops when standard input ends, as at SIGTERM. Also $OTTLA_STOP_WITH_STDIN.
    #[arg(long)]
    stop_with_stdin: bool,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Runs a command with a broker of its own, whose address is in $KAFKA_BOOTSTRAP_SERVERS.
    Run(run::RunArguments),
    /// Prints every value that a node with this configuration would use, and where it was set.
    Config(Configuration),
    /// Says whether Ottla can take the place of the Kafka node with this configuration. Writes nothing.
    Check(Configuration),
    /// Checks a running cluster, and says what is wrong and how to fix it. Only reads. Works on Apache Kafka too.
    Doctor(doctor::DoctorArguments),
    /// Copies topics, schemas and group offsets from a cluster into a seed. Only reads. Works on Apache Kafka too.
    Copy(copy::CopyArguments),
    /// Evens out replicas and leaders with the fewest copies, and drains brokers. Works on Apache Kafka too.
    Balance(balance::BalanceArguments),
    /// Gives up the lost offsets of a partition that no replica can restore, so that readers skip them.
    AcceptLoss(accept_loss::AcceptLossArguments),
    /// Makes a quorum from one stopped controller, when a majority of them has lost its disks.
    RecoverQuorum(recover_quorum::RecoverArguments),
    /// Runs several nodes on this machine, for development.
    Cluster(cluster::ClusterArguments),
    /// Serves the schema registry of a broker in a process of its own, as a compose file's service does.
    SchemaRegistry(schema_registry::FrontArguments),
    /// Runs the node of a pod of Strimzi's operator, for the image's /opt/kafka/kafka_run.sh.
    #[command(hide = true)]
    Strimzi(strimzi::PodArguments),
    /// Removes the directory of a killed ephemeral node at the end of standard input, for the test packages.
    #[command(hide = true)]
    Janitor(janitor::JanitorArguments),
    /// Lists Kafka's console tools that this program has. Run one as `ottla kafka-topics …`, or by a link of its name.
    Tools(scripts::ToolsArguments),
    /// Formats the log directories of a node, as `kafka-storage format` does.
    #[command(disable_help_flag = true)]
    Format(StorageArguments),
    /// Tells what the log directories of a node are, as `kafka-storage info` does.
    #[command(disable_help_flag = true)]
    Info(StorageArguments),
    /// Prints the features that belong to a release, as `kafka-storage version-mapping` does.
    #[command(disable_help_flag = true)]
    VersionMapping(StorageArguments),
    /// Prints what a feature's level depends on, as `kafka-storage feature-dependencies` does.
    #[command(disable_help_flag = true)]
    FeatureDependencies(StorageArguments),
    /// Prints a random id, for a cluster or a directory.
    #[command(disable_help_flag = true)]
    RandomUuid(StorageArguments),
}

/// Arguments that are passed unchanged to the parser of `kafka-storage`.
#[derive(Debug, Args)]
struct StorageArguments {
    #[arg(trailing_var_arg = true, allow_hyphen_values = true, value_name = "ARGUMENTS")]
    arguments: Vec<String>,
}

/// Where a node's configuration comes from.
#[derive(Debug, Args)]
struct Configuration {
    /// A Kafka server.properties. Without one, a single node on localhost:9092 with its data in the temporary
    /// directory.
    properties: Option<PathBuf>,

    /// Sets one configuration key; wins over the environment and the file.
    #[arg(long = "override", value_name = "KEY=VALUE")]
    overrides: Vec<String>,

    /// Port of the first client listener (0 picks a free one).
    #[arg(long, value_name = "N")]
    port: Option<u16>,
}

impl Configuration {
    fn options(self) -> Options {
        Options {
            properties: self.properties,
            overrides: self.overrides,
            environment: environment(),
            port: self.port,
            ..Options::default()
        }
    }
}

fn admin_peer(text: &str) -> Result<(i32, String), &'static str> {
    let peer = text.split_once('@').and_then(|(id, address)| Some((id.parse().ok()?, address.to_owned())));
    peer.ok_or("allowed is ID@HOST:PORT")
}

/// Returns the path in an environment variable, unless it is empty.
fn path_in(variable: &str) -> Option<PathBuf> {
    std::env::var_os(variable).filter(|path| !path.is_empty()).map(PathBuf::from)
}

fn environment() -> Vec<(String, String)> {
    ottla_os::environment::variables()
}

/// Makes a panic end the process in the tests' build too, as `panic = "abort"` does in a release. Otherwise a broken
/// invariant would end one task, and a client's retry would hide it.
fn abort_on_panic() {
    let report = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        report(panic);
        std::process::abort();
    }));
}

fn main() -> ExitCode {
    ottla_os::startup::prepare();
    abort_on_panic();
    if let Some(code) = scripts::run_if_called() {
        return code;
    }
    let words: Vec<String> = std::env::args_os().skip(1).map(|word| word.to_string_lossy().into_owned()).collect();
    if let Some(word) = words.first().filter(|word| image::is_unavailable(word)) {
        eprintln!("ottla: `ottla {word}` is part of the Linux container image, and is not available on this system");
        return ExitCode::FAILURE;
    }
    if words.first().is_some_and(|word| word == "rpk") && image::is_active() {
        return image::rpk::run(&words[1..]);
    }
    if let Some(code) = run_if_about_tool(&words) {
        return code;
    }
    let arguments = parse_arguments(&words).unwrap_or_else(|error| error.exit());
    match arguments.command {
        Some(Command::Format(given)) => storage_tool::run("format", &given.arguments),
        Some(Command::Info(given)) => storage_tool::run("info", &given.arguments),
        Some(Command::VersionMapping(given)) => storage_tool::run("version-mapping", &given.arguments),
        Some(Command::FeatureDependencies(given)) => storage_tool::run("feature-dependencies", &given.arguments),
        Some(Command::RandomUuid(given)) => storage_tool::run("random-uuid", &given.arguments),
        Some(Command::Tools(given)) => scripts::tools(&given),
        Some(Command::SchemaRegistry(given)) => schema_registry::run(&given),
        Some(Command::Strimzi(given)) => strimzi::run(given),
        Some(Command::Janitor(given)) => janitor::run(&given),
        Some(Command::Run(given)) => run::run(given),
        Some(Command::Cluster(given)) => cluster::run(given),
        Some(Command::AcceptLoss(given)) => accept_loss::run(given),
        Some(Command::Doctor(given)) => doctor::run(given),
        Some(Command::Copy(given)) => copy::run(given),
        Some(Command::Balance(given)) => balance::run(given),
        Some(Command::RecoverQuorum(given)) => recover_quorum::run(given),
        Some(Command::Config(configuration)) => print_config(&configuration.options()),
        Some(Command::Check(configuration)) => print_verdict(&configuration.options()),
        None => {
            if arguments.stop_with_parent && !stop_with_parent() {
                return ExitCode::FAILURE;
            }
            if let Err(error) = stop_with_stdin(arguments.stop_with_stdin) {
                eprintln!("ottla: {error}");
                return ExitCode::FAILURE;
            }
            run(
                &arguments.for_tests,
                Options {
                    admin_file: arguments.admin_file,
                    admin_peers: arguments.admin_peers,
                    topics: arguments.declared.topics,
                    seed: arguments.declared.seed,
                    schema_registry: arguments.registry.address(),
                    schema_registry_file: arguments.schema_registry_file,
                    ready_file: arguments.ready_file,
                    admin_listener: arguments.admin_listener,
                    ephemeral: arguments.ephemeral,
                    ephemeral_id: arguments.ephemeral_id,
                    ..arguments.configuration.options()
                },
            )
        }
    }
}

/// Parses the process's arguments, of which `words` is a lossy copy.
fn parse_arguments(words: &[String]) -> Result<Arguments, clap::Error> {
    let parsed = Arguments::try_parse().map_err(clarify_error);
    let of_command = match &parsed {
        Ok(Arguments { command: Some(Command::Run(given)), .. }) => given.command_arguments(),
        _ => 0,
    };
    let Some(seed) = chaos::detached_seed(&words[..words.len().saturating_sub(of_command)]) else { return parsed };
    Err(clap::Error::raw(ErrorKind::NoEquals, format!("the seed needs an equals sign: write --chaos={seed}\n")))
}

/// Handles `ottla help TOOL` and unknown tool names. Clap cannot, because the tools parse their own arguments.
fn run_if_about_tool(words: &[String]) -> Option<ExitCode> {
    let help = ["--help".to_owned()];
    let word = match words {
        [first, tool] if first == "help" => {
            if Arguments::command().find_subcommand(tool).is_some_and(clap::Command::is_disable_help_flag_set) {
                return Some(storage_tool::run(tool, &help));
            }
            if let Some(code) = scripts::run(&["ottla".to_owned(), tool.clone(), help[0].clone()]) {
                return Some(code);
            }
            tool
        }
        _ => words.first()?,
    };
    if let Some(tool) = tool_meant_by(word) {
        eprintln!("ottla: there is neither a command nor a file {word}; did you mean `ottla {tool}`?");
        return Some(ExitCode::FAILURE);
    }
    let name = scripts::without_extension(word);
    let is_like_tool =
        name.starts_with("kafka-") && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
    (is_like_tool && !Path::new(word).exists()).then(|| {
        eprintln!("ottla: there is no built-in tool {name}, and no such file; `ottla tools` lists the tools");
        ExitCode::FAILURE
    })
}

/// The tool whose name is `word` with the prefix `kafka-`, unless `word` is a command or a file.
fn tool_meant_by(word: &str) -> Option<&'static str> {
    let tool = ottla_tools::names().find(|name| name.strip_prefix("kafka-") == Some(word))?;
    (Arguments::command().find_subcommand(word).is_none() && !Path::new(word).is_file()).then_some(tool)
}

/// Requests a signal for when the parent exits. Returns false if the parent has already exited, which is detected by a
/// closed standard output.
fn stop_with_parent() -> bool {
    if let Err(error) = ottla_os::parent::terminate_at_its_end() {
        eprintln!("ottla: the end of the parent process will not be noticed: {error}");
    }
    !has_reader_gone(io::stdout())
}

/// Requests a signal for when standard input ends, if the flag or its variable is set.
fn stop_with_stdin(has_flag: bool) -> io::Result<()> {
    if has_flag || for_tests::is_on(STOP_WITH_STDIN_VARIABLE).map_err(io::Error::other)? {
        ottla_os::parent::terminate_at_end_of_input()?;
    }
    Ok(())
}

/// Rewords the error for a second file argument, which clap reports as a subcommand.
fn clarify_error(error: clap::Error) -> clap::Error {
    let mut command = Arguments::command();
    match error.get(ContextKind::InvalidSubcommand) {
        Some(ContextValue::String(word))
            if error.kind() == ErrorKind::ArgumentConflict && command.find_subcommand(word).is_none() =>
        {
            let text = format!("one file can be named, and {word:?} is one argument more");
            command.error(ErrorKind::ArgumentConflict, text)
        }
        _ => error,
    }
}

/// Returns a hint if the missing properties file looks like a mistyped subcommand.
fn typo_hint(properties: Option<&Path>) -> Option<String> {
    let path = properties.filter(|path| !path.exists())?;
    let is_word = path.to_str()?.bytes().all(|byte| byte.is_ascii_alphabetic() || byte == b'-');
    let text =
        || format!("there is neither a command nor a file {}; `ottla --help` names the commands", path.display());
    is_word.then(text)
}

fn run(for_tests: &ForTests, options: Options) -> ExitCode {
    run_by(for_tests, options, ottla_broker::boot::run_until_signal)
}

/// Initializes logging, runs `node`, and reports its failure.
fn run_by(
    for_tests: &ForTests,
    mut options: Options,
    node: impl FnOnce(Options) -> Result<(), StartError>,
) -> ExitCode {
    options.commit = COMMIT;
    options.ready_file = options.ready_file.or_else(|| path_in(READY_FILE_VARIABLE));
    options.admin_file = options.admin_file.or_else(|| path_in(ADMIN_FILE_VARIABLE));
    options.schema_registry = options.schema_registry.or_else(|| WithRegistry::default().address());
    options.schema_registry_file = options.schema_registry_file.or_else(|| path_in(schema_registry::FILE_VARIABLE));
    match for_tests.chosen() {
        Ok(it) => {
            (options.test_controls, options.ui, options.as_version) = (it.test_controls, it.ui, it.as_version);
            (options.ui_write, options.diagnoses, options.chaos) = (it.ui_write, it.diagnoses, it.chaos);
        }
        Err(reason) => {
            eprintln!("ottla: {reason}");
            return ExitCode::FAILURE;
        }
    }
    if let Err(error) = logging::init() {
        eprintln!("ottla: the log cannot be written: {error}");
        return ExitCode::FAILURE;
    }
    if let Some(settings) = options.chaos {
        chaos::log_usage(settings, !options.admin_peers.is_empty());
    }
    let typo_hint = typo_hint(options.properties.as_deref());
    let Err(error) = node(options) else {
        LINES.finish();
        return ExitCode::SUCCESS;
    };
    let reason = typo_hint.unwrap_or(error.message);
    // The reason goes to both standard error and the log. If they share a destination, it appears only once: as a plain
    // message on a terminal, or as a log line in a file.
    let is_same_output = is_one_place(io::stdout(), io::stderr());
    let is_terminal = io::stdout().is_terminal();
    let is_logged =
        tracing::enabled!(target: "kafka.Kafka$", tracing::Level::ERROR) && !(is_same_output && is_terminal);
    if is_logged && !error.while_serving {
        tracing::error!(target: "kafka.Kafka$", "Exiting Kafka due to fatal exception during startup: {reason}");
    }
    LINES.finish();
    if !(is_same_output && is_logged) {
        eprintln!("ottla: {reason}");
    }
    ExitCode::FAILURE
}

fn print_verdict(options: &Options) -> ExitCode {
    let (mut verdict, warnings) = logging::warnings_of(|| ottla_broker::boot::check(options));
    warnings.iter().for_each(|warning| verdict.add_warning(warning));
    // If the pipe is closed, the exit code still reports the verdict.
    let _ = writeln!(io::stdout(), "{verdict}");
    if verdict.can_move() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn print_config(options: &Options) -> ExitCode {
    match ottla_broker::boot::explain_config(options) {
        Ok((values, warnings)) => {
            let mut out = io::stdout().lock();
            for value in values {
                // The reader may have closed the pipe.
                if writeln!(out, "{value}").is_err() {
                    break;
                }
            }
            for warning in warnings {
                eprintln!("ottla: {warning}");
            }
            ExitCode::SUCCESS
        }
        Err(error) => {
            eprintln!("ottla: {error}");
            ExitCode::FAILURE
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_line_is_consistent() {
        Arguments::command().debug_assert();
    }

    #[test]
    fn a_file_may_be_given_with_and_without_a_command() {
        let parse = |line: &str| Arguments::try_parse_from(line.split_whitespace()).unwrap();
        let plain = parse("ottla s.properties --override a=b --override c=d --port 5");
        assert!(plain.command.is_none());
        assert_eq!((plain.configuration.overrides.len(), plain.configuration.port), (2, Some(5)));
        let Some(Command::Config(configuration)) = parse("ottla config s.properties --override a=b").command else {
            panic!("not a command");
        };
        assert_eq!(configuration.properties, Some(PathBuf::from("s.properties")));
        assert_eq!(configuration.overrides, ["a=b"]);
    }

    #[test]
    fn a_tool_without_its_prefix_is_named_unless_it_is_a_command() {
        let meant = ["topics", "consumer-groups", "cluster", "serve"].map(tool_meant_by);
        assert_eq!(meant, [Some("kafka-topics"), Some("kafka-consumer-groups"), None, None]);
    }

    #[test]
    fn a_second_file_is_not_reported_as_a_subcommand() {
        let message =
            |line: &str| clarify_error(Arguments::try_parse_from(line.split_whitespace()).unwrap_err()).to_string();
        let text = message("ottla s.properties other");
        assert!(text.contains("one file can be named, and \"other\" is one argument more"), "{text}");
        assert!(message("ottla s.properties config").contains("the subcommand 'config' cannot be used with"));
    }
}
