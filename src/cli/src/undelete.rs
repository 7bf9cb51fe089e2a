//! The options of `ottla undelete`. The command is in [`ottla_commands::undelete`].

use crate::connection::Connection;
use crate::restore::setting;
use clap::Args;
use ottla_base::ids::{Uuid, uuid_from_text};
use ottla_commands::undelete::{self, Action, Options};
use ottla_metadata::requests::undelete::Undelete;
use std::process::ExitCode;
use std::time::Duration;

const AFTER_HELP: &str = "\
Examples:
  ottla undelete --bootstrap-server kafka:9092 --list
  ottla undelete --bootstrap-server kafka:9092 --topic orders
  ottla undelete --bootstrap-server kafka:9092 --topic orders --replace

Exit codes:
  0  The topic is restored or erased, or the list is printed
  1  An error occurred. It is safe to run the command again
  2  The options are invalid
  3  Records would be missing, or retention would delete them, so nothing was changed";

/// The options that apply only if a topic is brought back.
const RESTORING: [&str; 5] = ["new_name", "replace", "config", "partial", "wait"];

#[derive(Debug, Args)]
#[command(after_long_help = AFTER_HELP)]
pub(crate) struct UndeleteArguments {
    #[command(flatten)]
    connection: Connection,

    /// List the topics that can be restored.
    ///
    /// This shows their sizes, who deleted them, and when they expire.
    #[arg(long, conflicts_with_all = RESTORING, conflicts_with_all = ["id", "purge"], help_heading = "Selection")]
    list: bool,

    /// The name of the deleted topic.
    #[arg(long, value_name = "NAME", required_unless_present = "list", help_heading = "Selection")]
    topic: Option<String>,

    /// Choose among deletions of one name.
    ///
    /// The list shows the ids. The default is the last deletion, or all of them for a purge.
    #[arg(long, value_name = "ID", value_parser = topic_id, allow_hyphen_values = true, help_heading = "Selection")]
    id: Option<Uuid>,

    /// Give the topic this name.
    #[arg(long = "as", value_name = "NAME", help_heading = "Action")]
    new_name: Option<String>,

    /// Replace a topic that has the name.
    ///
    /// That topic is deleted in the same step, and is kept as a deleted topic. Use this if a client has created the
    /// name again.
    #[arg(long, help_heading = "Action")]
    replace: bool,

    /// Replace a setting of the topic.
    ///
    /// An example is retention.ms=-1. Can be repeated.
    #[arg(long, value_name = "KEY=VALUE", value_parser = setting, help_heading = "Action")]
    config: Vec<(String, String)>,

    /// Restore it even if records are missing.
    ///
    /// Each partition gets the best available log, or starts empty. Transactions without a known outcome are aborted.
    /// This cannot be undone, so start any stopped brokers first.
    #[arg(long, help_heading = "Action")]
    partial: bool,

    /// Wait this long for open transactions.
    ///
    /// The default is 90.
    #[arg(long, value_name = "SECONDS", default_value_t = 90, hide_default_value = true, help_heading = "Action")]
    wait: u32,

    /// Erase the deleted topic's data now.
    ///
    /// This covers all brokers and the remote store, and cannot be undone.
    #[arg(long, conflicts_with_all = RESTORING, help_heading = "Action")]
    purge: bool,
}

pub(crate) fn run(given: UndeleteArguments) -> ExitCode {
    let UndeleteArguments { connection, list, topic, id, new_name, replace, config, partial, wait, purge } = given;
    let action = match topic {
        Some(topic) if purge => Action::Purge { topic, id },
        Some(topic) if !list => {
            let wanted = Undelete {
                topic,
                id,
                name: new_name,
                configs: config,
                allows_partial: partial,
                replaces: replace,
                never_confirms: false,
            };
            Action::Undelete { wanted, wait: Duration::from_secs(wait.into()) }
        }
        topic => Action::List(topic),
    };
    let (bootstrap_server, command_config) = (connection.bootstrap_server("undelete"), connection.command_config);
    undelete::run(&Options { bootstrap_server, command_config, action })
}

fn topic_id(text: &str) -> Result<Uuid, &'static str> {
    uuid_from_text(text).ok_or("expected a topic id, as --list prints it")
}
