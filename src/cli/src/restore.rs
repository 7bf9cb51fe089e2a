//! The options of `ottla restore`. The command is in [`ottla_commands::restore`].

use crate::connection::Connection;
use crate::help;
use clap::{Args, value_parser};
use ottla_commands::copy::{Since, TopicPattern};
use ottla_commands::restore::{self, Allow, Options};
use std::path::PathBuf;
use std::process::ExitCode;

const AFTER_HELP: &str = "\
Example:
  ottla copy --bootstrap-server kafka:9092 --topic orders --to backup
  ottla restore backup --bootstrap-server kafka:9092 --as orders-restored --no-groups

Exit codes:
  0  The topics are restored
  1  An error occurred. Running the command again continues the restore
  2  The options are invalid";

#[derive(Debug, Args)]
#[command(after_long_help = AFTER_HELP)]
pub(crate) struct RestoreArguments {
    /// The directory that ottla copy wrote.
    #[arg(value_name = "DIRECTORY")]
    directory: PathBuf,

    #[command(flatten)]
    connection: Connection,

    /// Import the schemas into this registry.
    ///
    /// The missing ones get their original ids. Each id in the records must name the same schema as in the copy.
    #[arg(long, value_name = "URL", help_heading = help::CONNECTION)]
    schema_registry: Option<String>,

    /// Restore only the topics that match.
    ///
    /// The entire name must match. Can be repeated.
    #[arg(long, value_name = "REGEX", help_heading = "Selection")]
    topic: Vec<TopicPattern>,

    /// Restore the records before this time.
    ///
    /// An example is 2026-03-01T12:00:00Z. For a compacted topic, this lists the keys whose value at that time may be
    /// lost.
    #[arg(long, value_name = "TIME", help_heading = "Selection")]
    until: Option<Since>,

    /// Do not set the offsets of any group.
    #[arg(long, help_heading = "Selection")]
    no_groups: bool,

    /// Do not import schemas.
    ///
    /// The ids in the records are still checked.
    #[arg(long, help_heading = "Selection")]
    no_schemas: bool,

    /// Accept a copy that is rejected by default.
    ///
    /// WHAT is expiry, masked, missing-registry-settings, missing-settings, missing-share-groups or unchecked-schemas.
    /// With expiry, retention may delete restored records at once. Separate the values with commas, or repeat the option.
    #[arg(long, value_name = "WHAT", value_delimiter = ',', help_heading = "Selection")]
    allow: Vec<Allow>,

    /// Give the topic this name.
    ///
    /// Only one topic may be selected. The groups get their offsets under the new name.
    #[arg(long = "as", value_name = "NAME", help_heading = "Output")]
    new_name: Option<String>,

    /// Replace a setting of all selected topics.
    ///
    /// An example is retention.ms=-1. Can be repeated.
    #[arg(long, value_name = "KEY=VALUE", value_parser = setting, help_heading = "Output")]
    config: Vec<(String, String)>,

    /// Leave out a setting of the copy.
    ///
    /// Use it for one that the cluster does not know, or to keep the value of an existing topic. Can be repeated.
    #[arg(long, value_name = "KEY", help_heading = "Output")]
    delete_config: Vec<String>,

    /// Create the topics with this many replicas.
    ///
    /// The default is the source's number.
    #[arg(long, value_name = "N", value_parser = value_parser!(i16).range(1..), help_heading = "Output")]
    replication_factor: Option<i16>,
}

pub(crate) fn run(given: RestoreArguments) -> ExitCode {
    restore::run(&Options {
        directory: given.directory,
        bootstrap_server: given.connection.bootstrap_server("restore"),
        command_config: given.connection.command_config,
        schema_registry: given.schema_registry,
        topics: given.topic,
        new_name: given.new_name,
        until: given.until,
        config: given.config.into_iter().collect(),
        deleted_config: given.delete_config,
        replication_factor: given.replication_factor,
        restores_groups: !given.no_groups,
        imports_schemas: !given.no_schemas,
        allow: given.allow,
    })
}

pub(crate) fn setting(text: &str) -> Result<(String, String), &'static str> {
    let (key, value) = text.split_once('=').ok_or("expected a topic setting, such as retention.ms=-1")?;
    Ok((key.trim().to_owned(), value.to_owned()))
}
