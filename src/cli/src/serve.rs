//! Runs a node in this process, which is what `ottla` does without a command.

use crate::build_info::{COMMIT, UNOPTIMISED_NOTICE};
use crate::configuration::Configuration;
use crate::environment::{ADMIN_FILE_VARIABLE, READY_FILE_VARIABLE, STOP_WITH_STDIN_VARIABLE, is_on, path_in};
use crate::node_flags::NodeFlags;
use crate::{chaos_flags, help, logging, schema_registry};
use clap::Args;
use ottla_broker::boot::{Options, StartError, run_command};
use ottla_os::output::{has_reader_gone, is_one_place};
use ottla_server::telemetry::lines::LINES;
use std::io::{self, IsTerminal};
use std::process::ExitCode;

#[derive(Debug, Args)]
pub(crate) struct NodeArguments {
    #[command(flatten)]
    pub configuration: Configuration,

    #[command(flatten)]
    flags: NodeFlags,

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

pub(crate) fn run_with_arguments(mut arguments: NodeArguments) -> ExitCode {
    if arguments.stop_with_parent && !stop_with_parent() {
        return ExitCode::FAILURE;
    }
    if let Err(error) = stop_with_stdin(arguments.stop_with_stdin) {
        eprintln!("ottla: {error}");
        return ExitCode::FAILURE;
    }
    let Options { properties, overrides, port, environment, .. } = arguments.configuration.options();
    arguments.flags.options = Options { properties, overrides, port, environment, ..arguments.flags.options };
    run(arguments.flags)
}

pub(crate) fn run(flags: NodeFlags) -> ExitCode {
    run_by(flags, |options| run_command(options, None, &|| ()))
}

/// Initializes logging, runs `node`, and reports its failure.
pub(crate) fn run_by(mut flags: NodeFlags, node: impl FnOnce(Options) -> Result<(), StartError>) -> ExitCode {
    if let Err(reason) = flags.resolve() {
        eprintln!("ottla: {reason}");
        return ExitCode::FAILURE;
    }
    let mut options = flags.options;
    options.commit = COMMIT;
    options.ready_file = options.ready_file.or_else(|| path_in(READY_FILE_VARIABLE));
    options.admin_file = options.admin_file.or_else(|| path_in(ADMIN_FILE_VARIABLE));
    options.schema_registry_file = options.schema_registry_file.or_else(|| path_in(schema_registry::FILE_VARIABLE));
    if let Err(error) = logging::init() {
        eprintln!("ottla: cannot start logging: {error}");
        return ExitCode::FAILURE;
    }
    if let Some(notice) = UNOPTIMISED_NOTICE {
        tracing::info!(target: "kafka.Kafka$", "{notice}");
    }
    if let Some(settings) = options.chaos {
        chaos_flags::log_usage(settings, !options.admin_peers.is_empty());
    }
    let Err(error) = node(options) else {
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
pub(crate) fn stop_with_parent() -> bool {
    if let Err(error) = ottla_os::parent::terminate_at_its_end() {
        eprintln!("ottla: cannot watch the parent process, so --stop-with-parent has no effect: {error}");
    }
    !has_reader_gone(io::stdout())
}

/// Requests a signal for when standard input ends, if the flag or its variable is set.
pub(crate) fn stop_with_stdin(has_flag: bool) -> io::Result<()> {
    if has_flag || is_on(STOP_WITH_STDIN_VARIABLE).map_err(io::Error::other)? {
        ottla_os::parent::terminate_at_end_of_input()?;
    }
    Ok(())
}
