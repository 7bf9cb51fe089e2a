//! The options of `ottla accept-loss`. The command is in [`ottla_tools::accept_loss`].

use clap::{Args, value_parser};
use ottla_tools::accept_loss::{self, Options};
use std::process::ExitCode;

const AFTER_HELP: &str = "\
Exit codes:
  0     the offsets are given up, or there is nothing to give up
  1, 2  a failure; wrong options
  3     not confirmed, so nothing was changed";

#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub struct AcceptLossArguments {
    /// Brokers of the cluster, separated by commas.
    #[arg(long, value_name = "HOST:PORT")]
    bootstrap_server: String,

    /// Properties of the admin client, as for Kafka's tools.
    #[arg(long, value_name = "FILE")]
    command_config: Option<String>,

    /// Any topic, also a compacted or an internal one.
    #[arg(long, value_name = "NAME", allow_hyphen_values = true)]
    topic: String,

    /// The partition's number.
    #[arg(long, value_name = "N", value_parser = value_parser!(i32).range(0..))]
    partition: i32,

    /// Does not ask for confirmation.
    #[arg(long)]
    yes: bool,
}

pub fn run(given: AcceptLossArguments) -> ExitCode {
    let AcceptLossArguments { bootstrap_server, command_config, topic, partition, yes } = given;
    accept_loss::run(&Options { bootstrap_server, command_config, topic, partition, is_confirmed: yes })
}
