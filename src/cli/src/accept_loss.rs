//! The options of `ottla accept-loss`. The command is in [`ottla_commands::accept_loss`].

use crate::connection::Connection;
use clap::{Args, value_parser};
use ottla_commands::accept_loss::{self, Options};
use std::process::ExitCode;

const AFTER_HELP: &str = "\
Exit codes:
  0  The offsets were given up, or none needed to be
  1  An error occurred
  2  The options are invalid
  3  You did not confirm, so nothing was changed";

#[derive(Debug, Args)]
#[command(after_long_help = AFTER_HELP)]
pub(crate) struct AcceptLossArguments {
    #[command(flatten)]
    connection: Connection,

    /// The partition's topic.
    ///
    /// It may be compacted or internal.
    #[arg(long, value_name = "NAME", allow_hyphen_values = true, help_heading = "Lost offsets")]
    topic: String,

    /// The partition's number.
    #[arg(long, value_name = "N", value_parser = value_parser!(i32).range(0..), help_heading = "Lost offsets")]
    partition: i32,

    /// Do not ask for confirmation.
    #[arg(long, help_heading = "Lost offsets")]
    yes: bool,
}

pub(crate) fn run(given: AcceptLossArguments) -> ExitCode {
    let AcceptLossArguments { connection, topic, partition, yes } = given;
    let (bootstrap_server, command_config) = (connection.bootstrap_server("accept-loss"), connection.command_config);
    accept_loss::run(&Options { bootstrap_server, command_config, topic, partition, is_confirmed: yes })
}
