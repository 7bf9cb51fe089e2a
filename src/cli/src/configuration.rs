//! The options that configure a node, and the commands that only inspect the result: `ottla config` and `ottla check`.

use crate::{environment, help, logging};
use clap::Args;
use ottla_broker::boot::Options;
use std::io::{self, Write};
use std::path::PathBuf;
use std::process::ExitCode;

/// Where a node's configuration comes from.
#[derive(Debug, Args)]
pub(crate) struct Configuration {
    /// A Kafka server.properties file.
    ///
    /// Without it, a single node listens on localhost:9092, and stores its data in ottla-logs in the user's state
    /// directory, such as ~/.local/state.
    #[arg(value_name = "server.properties")]
    pub properties: Option<PathBuf>,

    /// Set a configuration property.
    ///
    /// It takes precedence over KAFKA_* variables and the file. Can be repeated.
    #[arg(long = "override", value_name = "KEY=VALUE", help_heading = help::CONFIGURATION)]
    overrides: Vec<String>,

    /// Set the client port (0 picks a free one).
    #[arg(long, value_name = "N", help_heading = help::CONFIGURATION)]
    port: Option<u16>,
}

impl Configuration {
    pub(crate) fn options(self) -> Options {
        Options {
            properties: self.properties,
            overrides: self.overrides,
            environment: environment::variables(),
            port: self.port,
            ..Options::default()
        }
    }
}

/// Returns options that ignore `KAFKA_*` variables, as Kafka's scripts do. In Kafka's images, the entry point converts
/// those variables to a file by its own rules.
pub(crate) fn script_options() -> Options {
    Options { environment: environment::variables(), ignores_variables: true, ..Options::default() }
}

pub(crate) fn print_verdict(options: &Options) -> ExitCode {
    let (mut verdict, warnings) = logging::warnings_of(|| ottla_broker::boot::check(options));
    warnings.iter().for_each(|warning| verdict.add_warning(warning));
    // If the pipe is closed, the exit code still reports the verdict.
    let _ = writeln!(io::stdout(), "{verdict}");
    if verdict.can_move() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

pub(crate) fn print_config(options: &Options) -> ExitCode {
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
