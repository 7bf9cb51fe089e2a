//! The options of `ottla doctor`. The command is in [`ottla_commands::doctor`].

use crate::connection::Connection;
use crate::help;
use clap::{Args, ValueEnum, value_parser};
use ottla_commands::doctor::{self, AdminUrl, Failure, Format, Options};
use std::process::ExitCode;
use std::time::Duration;

const AFTER_HELP: &str = "\
Exit codes:
  0  No problem was found, but there may be warnings
  1  The check could not run, or it found no problem but was incomplete
  2  The options are invalid
  3  A problem was found";

#[derive(Debug, Args)]
#[command(after_long_help = AFTER_HELP)]
pub(crate) struct DoctorArguments {
    #[command(flatten)]
    connection: Connection,

    /// Include an Ottla node's diagnoses.
    ///
    /// Give the admin listener of a node that runs with --diagnoses. They are reported as warnings.
    #[arg(long, value_name = "URL", help_heading = "Report")]
    admin_url: Option<AdminUrl>,

    /// Print all findings as JSON.
    #[arg(long, help_heading = "Report")]
    json: bool,

    /// Accept checks skipped for this cause.
    ///
    /// Give permission, failed, or both with a comma. The checks are still listed, but do not cause exit code 1.
    #[arg(long, value_name = "CAUSE", value_delimiter = ',', hide_possible_values = true, help_heading = "Report")]
    allow_incomplete: Vec<Cause>,

    /// Set the observation time.
    ///
    /// It applies to open transactions, and to groups that lag or rebalance. Consumers commit every 5 seconds by
    /// default.
    #[arg(long, value_name = "SECONDS", default_value_t = 7, value_parser = value_parser!(u64).range(1..=1800))]
    #[arg(help_heading = "Report")]
    interval: u64,

    /// Set the connection timeout.
    ///
    /// A response may take three times as long.
    #[arg(long, value_name = "SECONDS", default_value_t = 5, value_parser = value_parser!(u64).range(1..=600))]
    #[arg(help_heading = help::CONNECTION)]
    timeout: u64,
}

/// The values of `cause` in the JSON report that give exit code 1.
#[derive(Clone, Copy, Debug, ValueEnum)]
enum Cause {
    Permission,
    Failed,
}

pub(crate) fn run(given: DoctorArguments) -> ExitCode {
    let DoctorArguments { connection, admin_url, json, allow_incomplete, interval, timeout } = given;
    let allowed = allow_incomplete.into_iter().map(|cause| match cause {
        Cause::Permission => Failure::Permission,
        Cause::Failed => Failure::Failed,
    });
    let options = Options {
        bootstrap_server: connection.bootstrap_server("doctor"),
        command_config: connection.command_config,
        admin_url,
        format: if json { Format::Json } else { Format::Text },
        interval: Duration::from_secs(interval),
        timeout: Duration::from_secs(timeout),
        allowed: allowed.collect(),
    };
    doctor::run(&options)
}
