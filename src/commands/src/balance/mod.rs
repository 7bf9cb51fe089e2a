//! `ottla balance`: balances replicas and leaders, and drains brokers, using only Kafka's public APIs.
//!
//! `read` takes a `snapshot` of the cluster, `plan` computes the target assignment, and `report` prints it. `execute`
//! applies it in rounds: `moves` chooses each round's requests, and `throttles` sets replication throttles, which
//! `marks` distinguishes from the user's. Only `read`, `throttles` and `execute` send requests.
//!
//! Invariant: without `--execute` nothing in the cluster changes. There is no local state, so a later run can resume
//! from any machine.

mod execute;
mod marks;
mod moves;
mod plan;
mod read;
mod report;
mod snapshot;
mod throttles;

pub use plan::Policy;

use crate::own_command;
use ottla_client::{Client, Error, Result};
use ottla_kafka_tools::outln;
use ottla_os::signal::{Listener, Signal};
use snapshot::{Proposal, Snapshot};
use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

const NAME: &str = "balance";

/// Exit codes. In addition, 1 means an error, and the argument parser exits with 2 for invalid options.
const INCOMPLETE: u8 = 3;
const TAKEN_OVER: u8 = 4;

#[derive(Clone, Debug)]
pub struct Options {
    pub bootstrap_server: String,
    pub command_config: Option<String>,
    pub drain: BTreeSet<i32>,
    pub execute: bool,
    /// Where to write the plan, in the format of `kafka-reassign-partitions`.
    pub json_file: Option<PathBuf>,
    /// The replication throttle in bytes per second.
    pub throttle: Option<u64>,
    pub moves_max: usize,
    pub moves_per_broker_max: usize,
    /// The disk usage limit. `None` means 80 %, with an exception for volumes that other files have filled.
    pub disk_percent_max: Option<u8>,
    pub stall_timeout: Duration,
}

/// Runs the command to its end. Precondition: the caller is not inside a tokio runtime.
pub fn run(options: &Options, policy: Policy) -> ExitCode {
    own_command::run(NAME, main(options, policy))
}

async fn main(options: &Options, policy: Policy) -> Result<u8> {
    let client = own_command::connect(NAME, &options.bootstrap_server, options.command_config.as_deref(), warn).await?;
    let snapshot = read::snapshot(&client).await?;
    if let Some(id) = options.drain.iter().find(|id| !snapshot.brokers.contains_key(*id)) {
        let known = ottla_kafka_tools::jdk::join(snapshot.brokers.keys(), ", ");
        return Err(Error::kafka(format!("--drain {id} names no broker of the cluster, which has {known}")));
    }
    if options.execute {
        return execute_until_signal(&client, options, policy, snapshot).await;
    }
    let proposal = snapshot.propose(&options.drain, policy, options.disk_percent_max, &BTreeMap::new());
    show(&snapshot, &proposal, options)?;
    match proposal.tasks.is_empty() {
        true => outln!("There is nothing to move."),
        false => outln!("Nothing was changed. --execute carries this out."),
    }
    Ok(if proposal.is_complete(&options.drain, policy) { 0 } else { INCOMPLETE })
}

fn warn(_logger: &str, text: &str) {
    own_command::warn_once(NAME, text);
}

/// Executes the plan while listening for signals. On the first signal the run cancels its moves. A further Ctrl-C exits
/// immediately.
async fn execute_until_signal(client: &Client, options: &Options, policy: Policy, snapshot: Snapshot) -> Result<u8> {
    let (mut interrupt, mut terminate) = (Signal::INT.listen()?, Signal::TERM.listen()?);
    // Under `nohup`, SIGHUP stays ignored, so that the run outlives its terminal.
    let mut hang_up = if Signal::HUP.is_ignored() { None } else { Some(Signal::HUP.listen()?) };
    let arrived = Cell::new(None);
    let mut work = Box::pin(execute::execute(client, options, policy, snapshot, &arrived));
    loop {
        let signal = tokio::select! {
            outcome = &mut work => return outcome,
            () = interrupt.arrived() => Signal::INT,
            // Ignore a repeated SIGTERM or SIGHUP. The `timeout` command signals both the process and its group, and a
            // closing terminal may send SIGHUP twice.
            () = terminate.arrived(), if arrived.get().is_none() => Signal::TERM,
            () = arrival(hang_up.as_mut()), if arrived.get().is_none() => Signal::HUP,
        };
        let code = 128 + signal.number() as u8;
        if arrived.replace(Some(code)).is_some() {
            outln!("Moves may be running, and keep their throttles. Run this again to finish them and remove those.");
            return Ok(code);
        }
        outln!("Stopping: running moves are cancelled, and the throttles removed. Ctrl-C now leaves both.");
    }
}

async fn arrival(listener: Option<&mut Listener>) {
    match listener {
        Some(listener) => listener.arrived().await,
        None => std::future::pending().await,
    }
}

/// Prints the plan, and writes its file.
fn show(snapshot: &Snapshot, proposal: &Proposal, options: &Options) -> Result<()> {
    print(&report::table(snapshot, proposal, &options.drain));
    outln!();
    print(&report::summary(snapshot, proposal));
    print(&report::shortfalls(snapshot, proposal, &options.drain));
    let Some(path) = &options.json_file else { return Ok(()) };
    std::fs::write(path, report::json(proposal))
        .map_err(|error| Error::kafka(format!("{} cannot be written: {error}", path.display())))
}

fn print(lines: &[String]) {
    lines.iter().for_each(|line| outln!("{line}"));
}
