//! `ottla can-stop`: decides whether a node can stop now without making a partition or the quorum unavailable.
//!
//! It shares the doctor's readers, so it works on Apache Kafka too. `read::availability` takes an observation, and the
//! pure `decision` judges it.
//!
//! Invariants
//! - Nothing in the cluster changes. In particular, a yes reserves nothing: two nodes can each get one.
//! - An observation that is incomplete never gives a yes.

mod decision;
mod disks;
#[cfg(test)]
mod tests;

use super::read::availability;
use super::text::printable;
use crate::own_command;
use ottla_client::{Error, Result};
use ottla_kafka_tools::{errln, outln};
use ottla_net::time::{self, Instant};
use std::collections::BTreeSet;
use std::process::ExitCode;
use std::time::Duration;

const NAME: &str = "can-stop";
/// The exit code when the node cannot stop.
const CANNOT_STOP: u8 = 3;
const RETRY_PAUSE: Duration = Duration::from_secs(1);

#[derive(Clone, Debug)]
pub struct Options {
    pub bootstrap_server: String,
    pub command_config: Option<String>,
    pub node: i32,
    /// The topics that may become unavailable.
    pub allowed_topics: BTreeSet<String>,
    /// No check begins after this time, except the first.
    pub wait: Duration,
    /// The timeout for connecting to a broker.
    pub timeout: Duration,
}

/// Runs the command to its end. Precondition: the caller is not inside a tokio runtime.
pub fn run(options: &Options) -> ExitCode {
    own_command::run(NAME, main(options))
}

async fn main(options: &Options) -> Result<u8> {
    let (_, config) = own_command::settings(NAME, &options.bootstrap_server, options.command_config.as_deref())?;
    let (node, deadline) = (options.node, Instant::now() + options.wait);
    let mut reported = String::new();
    loop {
        let observed = availability::observe(&config, node, options.timeout).await;
        let is_last = Instant::now() + RETRY_PAUSE >= deadline;
        let (why, is_known, is_lasting) = match observed
            .and_then(|it| decision::obstacles(&it, &options.allowed_topics))
        {
            Ok(obstacles) if obstacles.is_empty() => {
                outln!("Node {node} can stop.");
                return Ok(0);
            }
            Ok(obstacles) => {
                let lines = String::from_iter(obstacles.iter().map(|it| format!("\n  {}", printable(&it.to_string()))));
                (format!("Node {node} cannot stop now.{lines}"), true, false)
            }
            Err(unknown) => {
                let why = printable(&format!("Cannot tell whether node {node} can stop: {unknown}."));
                (why, false, unknown.is_lasting())
            }
        };
        if is_last && is_known {
            outln!("{why}");
            return Ok(CANNOT_STOP);
        }
        if is_last || is_lasting {
            return Err(Error::kafka(why));
        }
        if why != reported {
            errln!("Waiting. {why}");
            reported = why;
        }
        time::sleep(RETRY_PAUSE).await;
    }
}
