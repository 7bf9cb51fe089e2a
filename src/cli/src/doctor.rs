//! The options of `ottla doctor`. The command is in [`ottla_tools::doctor`].

use clap::{Args, value_parser};
use ottla_tools::doctor::{self, AdminUrl, Format, Options};
use std::process::ExitCode;
use std::time::Duration;

const AFTER_HELP: &str = "\
Exit codes:
  0  no problem was found; there may be warnings
  1  the check could not run, or it found no problem but a part of it failed
  2  wrong options
  3  a problem was found";

#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub struct DoctorArguments {
    /// Brokers of the cluster, separated by commas.
    #[arg(long, value_name = "HOST:PORT")]
    bootstrap_server: String,

    /// Properties of the admin client, as for Kafka's tools.
    #[arg(long, value_name = "FILE")]
    command_config: Option<String>,

    /// The admin listener of an Ottla node that runs with --diagnoses. Its diagnoses are added as warnings.
    #[arg(long, value_name = "URL")]
    admin_url: Option<AdminUrl>,

    /// Prints all findings as JSON.
    #[arg(long)]
    json: bool,

    /// How long groups that lag or rebalance, and open transactions, are watched. Consumers commit every 5 s by default.
    #[arg(long, value_name = "SECONDS", default_value_t = 7, value_parser = value_parser!(u64).range(1..=1800))]
    interval: u64,

    /// How long a broker may take to accept a connection. A response may take three times as long.
    #[arg(long, value_name = "SECONDS", default_value_t = 5, value_parser = value_parser!(u64).range(1..=600))]
    timeout: u64,
}

pub fn run(given: DoctorArguments) -> ExitCode {
    let DoctorArguments { bootstrap_server, command_config, admin_url, json, interval, timeout } = given;
    doctor::run(&Options {
        bootstrap_server,
        command_config,
        admin_url,
        format: if json { Format::Json } else { Format::Text },
        interval: Duration::from_secs(interval),
        timeout: Duration::from_secs(timeout),
    })
}
