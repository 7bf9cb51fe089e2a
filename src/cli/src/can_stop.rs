//! The options of `ottla can-stop`. The command is in [`ottla_commands::doctor::can_stop`].

use crate::connection::Connection;
use crate::help;
use clap::{Args, value_parser};
use ottla_commands::doctor::can_stop::{self, Options};
use std::process::ExitCode;
use std::time::Duration;

const AFTER_HELP: &str = "\
Exit codes:
  0  The node can stop
  1  It is unknown whether it can, for example because a permission is missing
  2  The options are invalid
  3  It cannot stop";

#[derive(Debug, Args)]
#[command(after_long_help = AFTER_HELP)]
pub(crate) struct CanStopArguments {
    /// The node.id of a broker or controller.
    #[arg(value_name = "ID", value_parser = value_parser!(i32).range(0..))]
    node: i32,

    #[command(flatten)]
    connection: Connection,

    /// Set the connection timeout.
    ///
    /// A response may take three times as long.
    #[arg(long, value_name = "SECONDS", default_value_t = 5, value_parser = value_parser!(u64).range(1..=600))]
    #[arg(help_heading = help::CONNECTION)]
    timeout: u64,

    /// Check again for up to this long.
    ///
    /// The command ends as soon as the node can stop.
    #[arg(long, value_name = "SECONDS", help_heading = "Check")]
    wait: Option<u32>,

    /// Accept an outage of this topic.
    ///
    /// Use it for a topic with too few replicas. Can be repeated.
    #[arg(long, value_name = "NAME", value_delimiter = ',', help_heading = "Check")]
    allow_topic: Vec<String>,
}

pub(crate) fn run(given: CanStopArguments) -> ExitCode {
    can_stop::run(&Options {
        bootstrap_server: given.connection.bootstrap_server("can-stop"),
        command_config: given.connection.command_config,
        node: given.node,
        allowed_topics: given.allow_topic.into_iter().collect(),
        wait: Duration::from_secs(given.wait.unwrap_or(0).into()),
        timeout: Duration::from_secs(given.timeout),
    })
}
