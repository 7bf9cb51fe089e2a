//! The options of `ottla run`, and its help.

use super::diagnoses::FailOn;
use super::ui_on_failure::UiOnFailure;
use crate::node_flags::Forwarded;
use crate::{cluster, help};
use clap::Args;
use std::ffi::OsString;
use std::path::PathBuf;

const AFTER_HELP: &str = "\
Examples:
  ottla run -- make test
  ottla run --nodes 3 --override num.partitions=6 -- pytest
  ottla run --chaos --repeat 10 -- make test
  ottla run -- sh -c 'echo \"$KAFKA_BOOTSTRAP_SERVERS\"'

The command's environment:
  KAFKA_BOOTSTRAP_SERVERS  Always set
  SCHEMA_REGISTRY_URL      Set with a schema registry
  OTTLA_ADMIN_URL          Set with an admin listener
  OTTLA_CLUSTER_DIR        Set with several nodes, for `ottla cluster kill 2`

The variables of Spring Boot and Quarkus are set too, and inherited addresses of brokers and registries are replaced. \
The command inherits your other KAFKA_* variables. The broker ignores them, except for KAFKA_CREATE_TOPICS.

If the command fails, the broker's warnings, failed requests and diagnoses are printed.

The exit code is the command's, except in these cases:
  124    A diagnosis matched --fail-on
  125    The broker did not start
  126    The command could not be executed
  127    The command was not found
  128+N  Signal N ended the command, or interrupted --repeat";

#[derive(Debug, Args)]
#[command(after_long_help = AFTER_HELP, override_usage = "ottla run [OPTIONS] -- <COMMAND>...")]
pub(crate) struct RunArguments {
    /// Run this many nodes.
    ///
    /// Each is both a broker and a controller. The maximum is 9.
    #[arg(long, value_name = "N", default_value_t = 1, help_heading = help::CONFIGURATION)]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=i64::from(cluster::NODES_MAX)))]
    pub(super) nodes: u16,

    /// Set a property on every node.
    ///
    /// Can be repeated.
    #[arg(long = "override", value_name = "KEY=VALUE", help_heading = help::CONFIGURATION)]
    pub(super) overrides: Vec<String>,

    /// Set the first node's client port.
    ///
    /// The other nodes use consecutive ports. By default, all use free ports.
    #[arg(long, value_name = "N", help_heading = help::CONFIGURATION)]
    pub(super) port: Option<u16>,

    /// Serve /health, /ready and /metrics.
    ///
    /// This is the first node's address, and the other nodes use consecutive ports.
    #[arg(long, value_name = "[HOST:]PORT", help_heading = help::HTTP)]
    pub(super) admin_listener: Option<String>,

    #[command(flatten)]
    pub(super) node: Forwarded,

    #[command(flatten)]
    pub(super) ui_on_failure: UiOnFailure,

    /// Fail the run on these diagnoses.
    ///
    /// This applies even if the command succeeds. Give comma-separated ids, such as unsafe-producer, or `all`. A minus
    /// excludes an id, as in all,-unsafe-producer.
    #[arg(long, value_name = "ID", value_delimiter = ',', value_parser = FailOn::parse, help_heading = help::FAILURES)]
    #[arg(allow_hyphen_values = true)]
    pub(super) fail_on: Vec<FailOn>,

    /// Run with N consecutive chaos seeds.
    ///
    /// Each seed gets a new broker, and the first failure stops the run. Implies --chaos.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..), help_heading = help::TESTING)]
    pub(super) repeat: Option<u32>,

    /// Save the broker's log to this file.
    ///
    /// With several nodes, their logs are appended after the command exits.
    #[arg(long, value_name = "FILE", help_heading = help::FAILURES)]
    pub(super) log: Option<PathBuf>,

    /// The command and its arguments.
    #[arg(required = true, trailing_var_arg = true, value_name = "COMMAND")]
    pub(super) command: Vec<OsString>,
}

impl RunArguments {
    /// Returns the number of arguments that follow the command's name.
    pub(crate) fn command_arguments(&self) -> usize {
        self.command.len().saturating_sub(1)
    }

    /// Returns whether the first entry of `listeners` has a deliberately chosen port. 9092 does not count: people write
    /// it out of habit, and concurrent runs must not collide on it.
    pub(super) fn listeners_have_port(&self) -> bool {
        let listeners =
            self.overrides.iter().filter_map(|text| text.split_once('=')).rfind(|(key, _)| key.trim() == "listeners");
        let port = listeners.and_then(|(_, all)| all.split(',').next()?.rsplit(':').next()?.trim().parse::<u16>().ok());
        port.is_some_and(|port| ![0, 9092].contains(&port))
    }
}
