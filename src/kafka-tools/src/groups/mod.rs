//! kafka-groups (`all`), and what the tools for consumer groups, share groups and streams groups have in common.

pub(crate) mod all;
pub(crate) mod delete;
pub(crate) mod list;
pub(crate) mod options;
pub(crate) mod partitions;
pub(crate) mod plan_file;
pub(crate) mod reset;
pub(crate) mod table;
pub(crate) mod times;

use std::fmt::Display;
use std::time::Duration;

use ottla_client::Client;

use crate::connect;
use crate::failure::{Exception, Failure, Outcome};
use crate::jopt::Options;

/// Creates an admin client that uses `--timeout` as its API timeout.
pub(crate) async fn client(options: &Options) -> Outcome<Client> {
    let mut config = connect::admin_config(&connect::properties_of(options).map_err(Exception::unchecked)?)?;
    let timeout_ms = options.number::<i64>("timeout")?.unwrap_or_default().clamp(0, i32::MAX.into());
    config.api_timeout = Duration::from_millis(timeout_ms.unsigned_abs());
    Ok(connect::with_config(config).await?)
}

/// Prints an exception of the tool for this `kind` of group, and replaces it with `exit_code`. An invalid argument
/// prints the usage instead.
pub(crate) fn report(outcome: Outcome, options: &Options, kind: &str, exit_code: u8) -> Outcome {
    match outcome {
        Err(Failure::Thrown(thrown)) if thrown.class.ends_with(".IllegalArgumentException") => {
            Err(options.usage(thrown.message))
        }
        Err(Failure::Thrown(thrown)) => {
            print_error(format_args!("Executing {kind} group command failed due to {}", thrown.message));
            err!("{}", thrown.trace());
            Err(Failure::Exit(exit_code))
        }
        outcome => outcome,
    }
}

/// Prints an error to standard output, as Kafka's tools do.
pub(crate) fn print_error(message: impl Display) {
    outln!("\nError: {message}");
}

/// Whether the group has no members, so that its offsets may be changed.
pub(crate) fn is_inactive(state: &str) -> bool {
    matches!(state, "Empty" | "Dead")
}
