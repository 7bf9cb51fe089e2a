//! The tree of commands. Each command's options are in its own module.

use crate::build_info::VERSION;
use crate::configuration::Configuration;
use crate::serve::NodeArguments;
use crate::{
    accept_loss, balance, can_stop, cluster, completions, copy, doctor, image, janitor, recover_quorum, restore, run,
    schema_registry, scripts, strimzi, undelete,
};
use clap::{Args, Parser, Subcommand};

const AFTER_HELP: &str = "\
Examples:
  ottla                                   Run a broker on localhost:9092
  ottla server.properties                 Use Kafka's configuration file
  ottla --ephemeral --port 0              Use temporary data and a free port
  ottla --ui --schema-registry 8081       Add the web UI and a schema registry
  ottla --topic orders:3 --seed seed.yml  Start with topics and records
  ottla run -- make test                  Run tests with their own broker
  ottla run --chaos -- make test          Inject faults during the tests
  ottla cluster                           Run three nodes on this machine
  ottla doctor                            Check the broker on localhost:9092
  ottla kafka-topics --bootstrap-server localhost:9092 --list

Environment:
  KAFKA_* variables set properties as in Kafka's container images, and take precedence over the file. For example, \
KAFKA_NUM_PARTITIONS=3 sets num.partitions. OTTLA_LOG sets the log level.

Use `ottla help COMMAND` for the options of a command or a tool.";

/// A Kafka-compatible broker. Without a command, it runs a node on localhost:9092.
#[derive(Debug, Parser)]
#[command(name = "ottla", version = VERSION, after_long_help = AFTER_HELP, args_conflicts_with_subcommands = true)]
#[command(override_usage = "ottla [server.properties] [OPTIONS]\n       ottla <COMMAND>")]
pub(crate) struct Arguments {
    #[command(subcommand)]
    pub command: Option<Command>,

    #[command(flatten)]
    pub node: NodeArguments,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run a command with its own temporary broker.
    ///
    /// This starts an ephemeral broker on a free port, runs the command with KAFKA_BOOTSTRAP_SERVERS set, and stops the
    /// broker.
    Run(run::RunArguments),
    /// Print a node's settings, and where each was set.
    Config(Configuration),
    /// Check whether Ottla can replace a Kafka node.
    ///
    /// Run it on the node's machine, with the node's user and environment. Kafka can keep running, because the check
    /// writes nothing. The exit code is 0 if the node can move to Ottla, and 1 otherwise.
    Check(Configuration),
    /// Find a running cluster's problems, and how to fix them.
    ///
    /// This changes nothing, and also works with Apache Kafka.
    Doctor(doctor::DoctorArguments),
    /// Check whether a node can stop without an outage.
    ///
    /// A node can stop if its partitions keep min.insync.replicas, and the quorum its majority. This changes nothing,
    /// and also works with Apache Kafka.
    CanStop(can_stop::CanStopArguments),
    /// Copy a slice of a cluster into a seed.
    ///
    /// This reads records, schemas and group offsets from an Ottla or Apache Kafka cluster, and changes nothing there.
    Copy(copy::CopyArguments),
    /// Write a copy into a running cluster.
    ///
    /// This restores the topics, settings and group offsets of `ottla copy`. It also works with Apache Kafka.
    Restore(restore::RestoreArguments),
    /// Bring back a deleted topic.
    ///
    /// A cluster keeps deleted topics for a day by default, and a development node keeps none. A topic returns with its
    /// records, offsets and settings, and the offsets of its groups.
    Undelete(undelete::UndeleteArguments),
    /// Balance replicas and leaders, or drain brokers.
    ///
    /// This prints a plan with the fewest replica moves, and --execute applies it. It also works with Apache Kafka.
    Balance(balance::BalanceArguments),
    /// Give up lost offsets, so that consumers skip them.
    ///
    /// Use this when no replica can restore the offsets. Start any stopped brokers first, because they may have the
    /// records. The command shows what would be given up, and asks for confirmation.
    AcceptLoss(accept_loss::AcceptLossArguments),
    /// Rebuild the quorum from one stopped controller.
    ///
    /// Use this when a majority of the controllers have lost their disks. It prints the state of the node's metadata,
    /// and what a recovery may lose.
    RecoverQuorum(recover_quorum::RecoverArguments),
    /// Run several nodes on this machine, for development.
    ///
    /// Without a command, this starts the cluster and prints its addresses. The commands control a running cluster.
    Cluster(cluster::ClusterArguments),
    /// Serve a broker's schema registry at another address.
    ///
    /// This runs a stateless proxy that forwards every registry request to an Ottla broker.
    SchemaRegistry(schema_registry::FrontArguments),
    /// Run a node in a Strimzi pod, for the image's /opt/kafka/kafka_run.sh.
    #[command(hide = true)]
    Strimzi(strimzi::PodArguments),
    /// Carry out a step of the image's startup scripts.
    #[command(hide = true)]
    Entrypoint(image::entrypoint::EntrypointArguments),
    /// Remove a killed ephemeral node's directory when standard input ends, for the test packages.
    #[command(hide = true)]
    Janitor(janitor::JanitorArguments),
    /// List the built-in Kafka tools, such as kafka-topics.
    ///
    /// Run a tool as `ottla kafka-topics …`, or install the tools under their own names with --link.
    Tools(scripts::ToolsArguments),
    /// Print a completion script for a shell.
    Completions(completions::CompletionsArguments),
    /// Format a node's log directories.
    #[command(disable_help_flag = true)]
    Format(StorageArguments),
    /// Describe a node's log directories.
    #[command(disable_help_flag = true)]
    Info(StorageArguments),
    /// Print the feature levels of a Kafka release.
    #[command(disable_help_flag = true)]
    VersionMapping(StorageArguments),
    /// Print the dependencies of a feature level.
    #[command(disable_help_flag = true)]
    FeatureDependencies(StorageArguments),
    /// Print a random id for a cluster or a directory.
    #[command(disable_help_flag = true)]
    RandomUuid(StorageArguments),
}

/// Arguments that are passed unchanged to the parser of `kafka-storage`.
#[derive(Debug, Args)]
pub(crate) struct StorageArguments {
    #[arg(trailing_var_arg = true, allow_hyphen_values = true, value_name = "ARGUMENTS")]
    pub arguments: Vec<String>,
}
