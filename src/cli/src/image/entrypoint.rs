//! `ottla entrypoint`: the steps of the image's startup scripts that the binary carries out for them.

use super::{claim, unapplied};
use clap::{Args, Subcommand};
use std::process::ExitCode;

#[derive(Debug, Args)]
pub(crate) struct EntrypointArguments {
    #[command(subcommand)]
    step: Step,
}

#[derive(Debug, Subcommand)]
enum Step {
    /// Fail if a setting that the node does not apply would change its security or the keeping of its data.
    RejectUnapplied(unapplied::Arguments),
    /// Print a line when this broker may start, and keep others from its ZooKeeper until standard input ends.
    ClaimZookeeper { connect: String },
}

pub(crate) fn run(arguments: &EntrypointArguments) -> ExitCode {
    let result = match &arguments.step {
        Step::RejectUnapplied(given) => unapplied::check(given).map_err(|error| error.to_string()),
        Step::ClaimZookeeper { connect } => claim::hold(connect).map_err(|error| error.to_string()),
    };
    result.inspect_err(|text| eprintln!("{text}")).map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}
