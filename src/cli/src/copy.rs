//! The options of `ottla copy`. The command is in [`ottla_tools::copy`].

use clap::{Args, value_parser};
use ottla_tools::copy::{self, Options, Since, Slice, TopicPattern};
use std::path::PathBuf;
use std::process::ExitCode;

const AFTER_HELP: &str = "\
Example:
  ottla copy --bootstrap-server kafka:9092 --topic 'orders.*' --last 1000 --group billing --to slice
  ottla --ephemeral --seed slice/seed.yaml

Exit codes:
  0         the copy is complete
  1, 2      a failure; wrong options
  128+N     signal N, such as Ctrl-C. As after a failure, the incomplete copy is removed";

#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub struct CopyArguments {
    /// Brokers of the source cluster, separated by commas.
    #[arg(long, value_name = "HOST:PORT")]
    bootstrap_server: String,

    /// Client properties, as for Kafka's tools. The schema registry's credentials go here too.
    #[arg(long, value_name = "FILE")]
    command_config: Option<String>,

    /// The source's schema registry. The schemas of the records are copied with their ids.
    #[arg(long, value_name = "URL")]
    schema_registry: Option<String>,

    /// Copies the topics whose entire name matches. Repeatable.
    #[arg(long, value_name = "REGEX", required = true)]
    topic: Vec<TopicPattern>,

    /// Copies only the last N records of each partition. Compacted topics are copied completely.
    #[arg(long, value_name = "N", conflicts_with = "since", value_parser = value_parser!(i64).range(0..))]
    last: Option<i64>,

    /// Starts at an age such as 2h, or a time such as 2026-03-01T12:00:00Z. Compacted topics are copied completely.
    #[arg(long, value_name = "TIME")]
    since: Option<Since>,

    /// Copies the committed offsets of this group. Repeatable.
    #[arg(long, value_name = "GROUP")]
    group: Vec<String>,

    /// Limits the bytes fetched per second, such as 10M. K, M and G are powers of 1024.
    #[arg(long, value_name = "RATE", value_parser = rate)]
    rate: Option<u64>,

    /// Replaces a field with a keyed hash: email, customer.email, @key or @header.NAME. Repeatable.
    #[arg(long, value_name = "FIELD")]
    mask: Vec<String>,

    /// A file with the secret for --mask, so that several copies can be joined. By default the secret is random.
    #[arg(long, value_name = "FILE", requires = "mask")]
    mask_key_file: Option<PathBuf>,

    /// The directory for the seed. It must be new or empty.
    #[arg(long, value_name = "DIR")]
    to: PathBuf,
}

pub fn run(given: CopyArguments) -> ExitCode {
    copy::run(&Options {
        bootstrap_server: given.bootstrap_server,
        command_config: given.command_config,
        schema_registry: given.schema_registry,
        topics: given.topic,
        slice: given.last.map(Slice::Last).or(given.since.map(Slice::Since)).unwrap_or(Slice::All),
        groups: given.group,
        rate: given.rate,
        masks: given.mask,
        mask_key_file: given.mask_key_file,
        to: given.to,
    })
}

fn rate(text: &str) -> Result<u64, &'static str> {
    crate::balance::rate(text).map_err(|_| "expected at least 1K bytes per second, such as 1000000 or 10M")
}

#[cfg(test)]
mod tests {
    use ottla_broker::seed;
    use ottla_tools::copy::limits;

    #[test]
    fn a_copy_has_the_limits_of_the_seed_loader() {
        assert_eq!(limits::SEED_BYTES_MAX, seed::BYTES_MAX as u64);
        assert_eq!(limits::FILE_BYTES_MAX as u64, seed::FILE_BYTES_MAX);
        assert_eq!(limits::PARTITIONS_MAX, seed::PARTITIONS_MAX as usize);
        assert_eq!(limits::OVERHEAD_BYTES, seed::OVERHEAD_BYTES);
        assert_eq!(limits::PREFIX_BYTES, seed::PREFIX_BYTES);
    }
}
