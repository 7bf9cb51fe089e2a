//! `ottla balance`: evens out replicas and leaders, and drains brokers, by Kafka's public APIs alone.
//!
//! `read` takes a `snapshot` of the cluster, `plan` says where replicas should be, and `report` prints that. `execute`
//! carries it out: `moves` decides each round, and `throttles` writes what `marks` can tell from the user's values.
//! Only `read`, `throttles` and `execute` send requests.
//!
//! Invariant: without `--execute` nothing in the cluster changes. With it, a later run needs only the cluster.

mod execute;
mod marks;
mod moves;
mod plan;
mod read;
mod report;
mod snapshot;
mod throttles;
mod words;

use crate::failure::Exception;
use crate::{connect, properties};
use ottla_client::{Client, Error, Result};
use ottla_os::signal::{Listener, Signal};
use parking_lot::Mutex;
use snapshot::{Proposal, Snapshot};
use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

/// Exit codes. 2 is the command line's, for wrong options.
const FAILED: u8 = 1;
const INCOMPLETE: u8 = 3;
const TAKEN_OVER: u8 = 4;

#[derive(Clone, Debug)]
pub struct Options {
    pub bootstrap_server: String,
    pub command_config: Option<String>,
    pub drain: BTreeSet<i32>,
    pub execute: bool,
    /// Gets the plan in the format of `kafka-reassign-partitions`.
    pub json_file: Option<PathBuf>,
    /// In bytes per second.
    pub throttle: Option<u64>,
    pub moves_max: usize,
    pub moves_per_broker_max: usize,
    /// `None`: 80, and more on a volume that others have filled.
    pub disk_percent_max: Option<u8>,
    pub stall_timeout: Duration,
}

/// Runs the command to its end. Precondition: the caller is not inside a tokio runtime.
pub fn run(options: &Options) -> ExitCode {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let outcome = runtime.map_err(Error::from).and_then(|runtime| {
        let outcome = runtime.block_on(main(options));
        // A name lookup may never end.
        runtime.shutdown_background();
        outcome
    });
    ExitCode::from(outcome.unwrap_or_else(|error| {
        let causes = std::iter::successors(Some(&error), |error| error.cause.as_deref());
        let messages: Vec<_> = causes.map(|error| error.message.trim_end().trim_end_matches('.')).collect();
        errln!("ottla balance: {}", messages.join(": "));
        FAILED
    }))
}

async fn main(options: &Options) -> Result<u8> {
    let client = client_for(options).await.map_err(plain)?;
    let snapshot = read::snapshot(&client).await?;
    if let Some(id) = options.drain.iter().find(|id| !snapshot.brokers.contains_key(*id)) {
        let known = crate::java::join(snapshot.brokers.keys(), ", ");
        return Err(Error::kafka(format!("--drain {id} names no broker of the cluster, which has {known}")));
    }
    if options.execute {
        return execute_until_signal(&client, options, snapshot).await;
    }
    let proposal = snapshot.propose(&options.drain, options.disk_percent_max, &BTreeMap::new());
    show(&snapshot, &proposal, options)?;
    match proposal.tasks.is_empty() {
        true => outln!("There is nothing to move."),
        false => outln!("Nothing was changed. --execute carries this out."),
    }
    Ok(if proposal.is_complete(&options.drain) { 0 } else { INCOMPLETE })
}

async fn client_for(options: &Options) -> std::result::Result<Client, Exception> {
    connect::check_bootstrap_server(&options.bootstrap_server)?;
    let mut properties = properties::load_if(options.command_config.as_deref())?;
    connect::bootstrap(&mut properties, Some(&options.bootstrap_server), None)?;
    properties.entry("client.id".into()).or_insert_with(|| "ottla-balance".into());
    let mut config = connect::admin_config(&properties)?;
    config.warn = warn_once;
    connect::with_config(config).await
}

/// A dead broker is asked for again and again, which would bury the progress.
fn warn_once(_logger: &str, text: &str) {
    const REMEMBERED_MAX: usize = 1000;
    static TOLD: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    let mut told = TOLD.lock();
    if told.len() >= REMEMBERED_MAX {
        told.clear();
    }
    if told.insert(text.to_owned()) {
        errln!("ottla balance: {}", text.split_once("] ").map_or(text, |(_, sentence)| sentence));
    }
}

/// This command stands for no tool of Kafka's, so its failures have no Java classes.
fn plain(exception: Exception) -> Error {
    let message = match exception.class.as_str() {
        "java.nio.file.NoSuchFileException" => format!("there is no file {}", exception.message),
        "java.nio.file.AccessDeniedException" => format!("{} may not be read", exception.message),
        _ => exception.message,
    };
    Error { cause: exception.cause.map(|cause| Box::new(plain(*cause))), ..Error::kafka(message) }
}

/// The first signal lets the run take its moves back. A Ctrl-C after that ends it at once.
async fn execute_until_signal(client: &Client, options: &Options, snapshot: Snapshot) -> Result<u8> {
    let (mut interrupt, mut terminate) = (Signal::INT.listen()?, Signal::TERM.listen()?);
    // Under `nohup`, the run outlives its terminal.
    let mut hang_up = if Signal::HUP.is_ignored() { None } else { Some(Signal::HUP.listen()?) };
    let arrived = Cell::new(None);
    let mut work = Box::pin(execute::execute(client, options, snapshot, &arrived));
    loop {
        let signal = tokio::select! {
            outcome = &mut work => return outcome,
            () = interrupt.arrived() => Signal::INT,
            // These may come twice: from `timeout`, which signals its process group too, and a terminal that closes.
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
