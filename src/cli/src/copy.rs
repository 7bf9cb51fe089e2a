//! The options of `ottla copy`. The command is in [`ottla_commands::copy`].

use crate::connection::Connection;
use crate::help;
use clap::error::ErrorKind;
use clap::{ArgGroup, Args, value_parser};
use ottla_commands::copy::{self, Grace, GroupPattern, Missing, Options, Repartition, Since, Slice, TopicPattern};
use std::path::PathBuf;
use std::process::ExitCode;

const AFTER_HELP: &str = "\
Example:
  ottla copy --bootstrap-server kafka:9092 --topic orders --last 100 --to slice
  ottla --ephemeral --seed slice/seed.yaml

Exit codes:
  0      The copy is complete
  1      An error occurred, and the incomplete copy was removed
  2      The options are invalid
  128+N  Signal N stopped the command, and the incomplete copy was removed";

#[derive(Debug, Args)]
#[command(after_long_help = AFTER_HELP)]
#[command(group(ArgGroup::new("masks").args(["mask_all", "mask", "mask_in"]).multiple(true)))]
#[command(group(ArgGroup::new("named_masks").args(["mask", "mask_in"]).multiple(true)))]
pub(crate) struct CopyArguments {
    #[command(flatten)]
    connection: Connection,

    /// Copy schemas from this registry.
    ///
    /// The records' schemas keep their ids. The registry's credentials go in the --command-config file.
    #[arg(long, value_name = "URL", help_heading = help::CONNECTION)]
    schema_registry: Option<String>,

    /// Copy the topics that match.
    ///
    /// The entire name must match. Can be repeated.
    #[arg(long, value_name = "REGEX", required = true, help_heading = "Selection")]
    topic: Vec<TopicPattern>,

    /// Copy each partition's last N records.
    ///
    /// Compacted topics are copied completely.
    #[arg(long, value_name = "N", conflicts_with = "since", value_parser = value_parser!(i64).range(0..))]
    #[arg(help_heading = "Selection")]
    last: Option<i64>,

    /// Copy the records since this time.
    ///
    /// Give an age such as 2h, or a time such as 2026-03-01T12:00:00Z. Compacted topics are copied completely.
    #[arg(long, value_name = "TIME", help_heading = "Selection")]
    since: Option<Since>,

    /// Copy the records before this time.
    ///
    /// Timestamps need not ascend, so each partition is read to its end, unless you pass --grace. --last counts back
    /// from this time. Compacted topics are copied completely.
    #[arg(long, value_name = "TIME", help_heading = "Selection")]
    until: Option<Since>,

    /// Stop reading this long after --until.
    ///
    /// Each partition ends at its first record that is this much later, even if older ones follow. An example is 1h.
    #[arg(long, value_name = "DURATION", requires = "until", help_heading = "Selection")]
    grace: Option<Grace>,

    /// Copy only these partitions of each topic.
    ///
    /// Separate the numbers with commas, or repeat the option. The other partitions are empty in the copy.
    #[arg(long, value_name = "N", value_delimiter = ',', value_parser = value_parser!(i32).range(0..))]
    #[arg(help_heading = "Selection")]
    partition: Vec<i32>,

    /// Give a seeded broker these groups' offsets.
    ///
    /// GROUP is a name, or a pattern as for --topic. Can be repeated. ottla restore sets the offsets of all groups
    /// without this option, unless the copy is masked.
    #[arg(long, value_name = "GROUP", help_heading = "Selection")]
    group: Vec<GroupPattern>,

    /// Accept a copy without these parts.
    ///
    /// WHAT is topics, settings, keys, open-transactions, deleted-records, schemas, schemas:TOPIC, schemas:TOPIC:ID,
    /// registry-settings or groups. By default, the command fails if it cannot copy everything, and names the values to
    /// use. Separate them with commas, or repeat the option.
    #[arg(long, value_name = "WHAT", value_delimiter = ',', help_heading = "Selection")]
    allow_missing: Vec<Missing>,

    /// Limit the bytes fetched per second.
    ///
    /// An example is 10M. K, M and G are powers of 1024.
    #[arg(long, value_name = "RATE", value_parser = rate, help_heading = help::CONNECTION)]
    rate: Option<u64>,

    /// Mask everything except what --keep names.
    ///
    /// Keys, values and headers are replaced with keyed hashes. Registered schemas, their field names and timestamps
    /// stay readable. For other names, see --keep-names.
    #[arg(long, help_heading = "Output")]
    mask_all: bool,

    /// Leave a field readable under --mask-all.
    ///
    /// Give its path from the value's root, such as status or order.total, or @key, @key.id or @header.NAME. @value keeps
    /// only values without fields. Can be repeated.
    #[arg(long, value_name = "FIELD", requires = "mask_all", help_heading = "Output")]
    keep: Vec<String>,

    /// Leave these names readable in masked JSON, and mask all other undeclared names.
    ///
    /// A name can be data, such as a person, unless a registered schema declares it. Without this option, a copy that
    /// finds frequent undeclared names fails and lists them. Give no NAME to mask them all. Can be repeated.
    #[arg(long, num_args = 0.., value_name = "NAME", requires = "masks", help_heading = "Output")]
    keep_names: Option<Vec<String>>,

    /// Replace a field with a keyed hash.
    ///
    /// Examples are email, customer.email, @key and @header.NAME. Names match in any letter case. Can be repeated.
    /// Without --mask-all, every other field is copied unchanged. With it, this masks a field inside a kept one.
    #[arg(long, value_name = "FIELD", help_heading = "Output")]
    mask: Vec<String>,

    /// Mask a field only in the topics that match.
    ///
    /// TOPICS is a pattern as for --topic. An example is --mask-in 'users.*' @key. Can be repeated.
    #[arg(long, num_args = 2, value_names = ["TOPICS", "FIELD"], help_heading = "Output")]
    mask_in: Vec<String>,

    /// Read the secret for masking from this file.
    ///
    /// Copies with the same secret can be joined. By default, the secret is random.
    #[arg(long, value_name = "FILE", requires = "masks", help_heading = "Output")]
    mask_key_file: Option<PathBuf>,

    /// Move masked keys to their new partitions.
    ///
    /// This is the default, except in topics whose keys follow no known partitioner. If records move, the topic's
    /// offsets start at 0.
    #[arg(long, requires = "masks", help_heading = "Output")]
    repartition: bool,

    /// Keep all partitions and offsets.
    ///
    /// Masked keys then miss new records in joins and compaction.
    #[arg(long, requires = "masks", conflicts_with = "repartition", help_heading = "Output")]
    no_repartition: bool,

    /// Fail if masked values are still readable (default).
    ///
    /// The finished copy is searched for the values of --mask and --mask-in. --allow-readable turns the failure off.
    #[arg(long, requires = "named_masks", help_heading = "Output")]
    fail_if_readable: bool,

    /// Accept masked values that are still readable in this field.
    ///
    /// FIELD is a path or @all, optionally after TOPIC: as in orders:note. @partial accepts a search that covers only a
    /// sample of the values. Can be repeated.
    #[arg(long, value_name = "FIELD", requires = "named_masks", help_heading = "Output")]
    allow_readable: Vec<String>,

    /// Write the seed to this directory.
    ///
    /// It must be new or empty.
    #[arg(long, value_name = "DIR", help_heading = "Output")]
    to: PathBuf,
}

pub(crate) fn run(given: CopyArguments) -> ExitCode {
    let topic_masks = given.mask_in.as_chunks().0.iter().map(topic_mask).collect::<Result<_, _>>();
    let options = Options {
        topic_masks: topic_masks.unwrap_or_else(|error| error.exit()),
        until: given.until,
        partitions: given.partition,
        mask_all: given.mask_all,
        keep: given.keep,
        keep_names: given.keep_names,
        repartition: match (given.repartition, given.no_repartition) {
            (true, _) => Repartition::Always,
            (_, true) => Repartition::Never,
            _ => Repartition::Recognized,
        },
        grace: given.grace,
        allow_missing: given.allow_missing,
        allow_readable: given.allow_readable,
        bootstrap_server: given.connection.bootstrap_server("copy"),
        command_config: given.connection.command_config,
        schema_registry: given.schema_registry,
        topics: given.topic,
        slice: given.last.map(Slice::Last).or(given.since.map(Slice::Since)).unwrap_or(Slice::All),
        groups: given.group,
        rate: given.rate,
        masks: given.mask,
        mask_key_file: given.mask_key_file,
        to: given.to,
    };
    copy::run(&options)
}

/// Clap cannot give the two values of one option different types.
fn topic_mask([topics, field]: &[String; 2]) -> Result<(TopicPattern, String), clap::Error> {
    let invalid = |why| format!("invalid value '{topics}' for '--mask-in <TOPICS> <FIELD>': {why}\n");
    let topics = topics.parse().map_err(|why| clap::Error::raw(ErrorKind::ValueValidation, invalid(why)))?;
    Ok((topics, field.clone()))
}

fn rate(text: &str) -> Result<u64, &'static str> {
    crate::balance::rate(text).map_err(|_| "expected at least 1K bytes per second, such as 1000000 or 10M")
}
