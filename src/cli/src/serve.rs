//! Runs a node in this process, which is what `ottla` does without a command.

use crate::build_info::{COMMIT, UNOPTIMISED_NOTICE};
use crate::configuration::Configuration;
use crate::declared::Declared;
use crate::environment::{ADMIN_FILE_VARIABLE, READY_FILE_VARIABLE, STOP_WITH_STDIN_VARIABLE, path_in};
use crate::for_tests::{self, ForTests};
use crate::schema_registry::{self, WithRegistry};
use crate::{chaos, help, logging};
use clap::Args;
use ottla_broker::boot::{CommandOptions, Options, StartError, ephemeral, run_command};
use ottla_broker::telemetry::lines::LINES;
use ottla_os::output::{has_reader_gone, is_one_place};
use std::io::{self, IsTerminal};
use std::path::PathBuf;
use std::process::ExitCode;

#[derive(Debug, Args)]
pub struct NodeArguments {
    #[command(flatten)]
    pub configuration: Configuration,

    /// Write the broker's address to this file when it is ready.
    ///
    /// The file is removed on shutdown. Variable: OTTLA_READY_FILE.
    #[arg(long, value_name = "PATH", help_heading = help::LIFECYCLE)]
    ready_file: Option<PathBuf>,

    /// Serve /health, /ready and /metrics.
    ///
    /// The default host is loopback. Variable: OTTLA_ADMIN_LISTENER.
    #[arg(long, value_name = "[HOST:]PORT", help_heading = help::HTTP)]
    admin_listener: Option<String>,

    /// Write the admin listener's URL to this file.
    ///
    /// It is written before the ready file. Variable: OTTLA_ADMIN_FILE.
    #[arg(long, value_name = "PATH", help_heading = help::LIFECYCLE)]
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

    /// Write the schema registry's URL to this file.
    ///
    /// It is written before the ready file. Variable: OTTLA_SCHEMA_REGISTRY_FILE.
    #[arg(long, value_name = "PATH", help_heading = help::LIFECYCLE)]
    schema_registry_file: Option<PathBuf>,

    /// Use temporary data, deleted on exit.
    ///
    /// The data is stored in a new temporary directory, and is never synced.
    #[arg(long, help_heading = help::DATA)]
    ephemeral: bool,

    /// Names the temporary directory ottla-ID, so that the test packages can restart a killed node with its data.
    #[arg(long, hide = true, value_name = "ID", requires = "ephemeral", allow_hyphen_values = true, value_parser = ephemeral::parse_id)]
    ephemeral_id: Option<String>,

    /// Stop when the parent process exits.
    ///
    /// This works even after `kill -9`. On Linux, it watches the thread that started Ottla.
    #[arg(long, help_heading = help::LIFECYCLE)]
    stop_with_parent: bool,

    /// Stop when standard input ends.
    ///
    /// This is a clean shutdown, as with SIGTERM. Variable: OTTLA_STOP_WITH_STDIN=1.
    #[arg(long, help_heading = help::LIFECYCLE)]
    stop_with_stdin: bool,
}

fn admin_peer(text: &str) -> Result<(i32, String), &'static str> {
    let peer = text.split_once('@').and_then(|(id, address)| Some((id.parse().ok()?, address.to_owned())));
    peer.ok_or("expected ID@HOST:PORT")
}

pub fn run_with_arguments(arguments: NodeArguments) -> ExitCode {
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

pub fn run(for_tests: &ForTests, options: Options) -> ExitCode {
    run_by(for_tests, options, |options| run_command(options, None, &|| ()))
}

/// Initializes logging, runs `node`, and reports its failure.
pub fn run_by(
    for_tests: &ForTests,
    mut options: Options,
    node: impl FnOnce(CommandOptions) -> Result<(), StartError>,
) -> ExitCode {
    options.commit = COMMIT;
    options.ready_file = options.ready_file.or_else(|| path_in(READY_FILE_VARIABLE));
    options.admin_file = options.admin_file.or_else(|| path_in(ADMIN_FILE_VARIABLE));
    options.schema_registry = options.schema_registry.or_else(|| WithRegistry::default().address());
    options.schema_registry_file = options.schema_registry_file.or_else(|| path_in(schema_registry::FILE_VARIABLE));
    let chosen = match for_tests.chosen() {
        Ok(chosen) => chosen,
        Err(reason) => {
            eprintln!("ottla: {reason}");
            return ExitCode::FAILURE;
        }
    };
    (options.test_controls, options.ui, options.as_version) = (chosen.test_controls, chosen.ui, chosen.as_version);
    (options.ui_write, options.diagnoses, options.chaos) = (chosen.ui_write, chosen.diagnoses, chosen.chaos);
    if let Err(error) = logging::init() {
        eprintln!("ottla: cannot start logging: {error}");
        return ExitCode::FAILURE;
    }
    if let Some(notice) = UNOPTIMISED_NOTICE {
        tracing::info!(target: "kafka.Kafka$", "{notice}");
    }
    if let Some(settings) = options.chaos {
        chaos::log_usage(settings, !options.admin_peers.is_empty());
    }
    let Err(error) = node(CommandOptions { options, strict: chosen.strict }) else {
        LINES.finish();
        return ExitCode::SUCCESS;
    };
    let reason = error.message;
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

/// Requests a signal for when the parent exits. Returns false if the parent has already exited, which is detected by a
/// closed standard output.
pub fn stop_with_parent() -> bool {
    if let Err(error) = ottla_os::parent::terminate_at_its_end() {
        eprintln!("ottla: cannot watch the parent process, so --stop-with-parent has no effect: {error}");
    }
    !has_reader_gone(io::stdout())
}

/// Requests a signal for when standard input ends, if the flag or its variable is set.
pub fn stop_with_stdin(has_flag: bool) -> io::Result<()> {
    if has_flag || for_tests::is_on(STOP_WITH_STDIN_VARIABLE).map_err(io::Error::other)? {
        ottla_os::parent::terminate_at_end_of_input()?;
    }
    Ok(())
}
