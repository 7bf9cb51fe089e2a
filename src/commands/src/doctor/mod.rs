//! `ottla doctor`: checks a running cluster through Kafka's public APIs, so it works on Apache Kafka too.
//!
//! `read` fills a `snapshot`, and records in `gaps` what it could not read. The pure `rules` derive findings from the
//! snapshot. `diagnoses` adds findings from Ottla's admin listener, and `report` prints them all.
//! [`can_stop`] is a second command on the same readers.
//!
//! Invariants
//! - Nothing in the cluster changes.
//! - What could not be checked is reported as a gap, never as healthy.

pub mod can_stop;
mod diagnoses;
mod finding;
mod gaps;
mod observation;
mod permission;
mod read;
mod report;
mod rules;
mod snapshot;
pub(crate) mod text;

pub use diagnoses::AdminUrl;
pub use gaps::Failure;

use crate::own_command;
use gaps::{Cause, Gaps};
use ottla_client::{Config, Error, Result};
use ottla_kafka_tools::{errln, out, outln};
use read::Reader;
use report::{Report, Verdict};
use snapshot::Snapshot;
use std::process::ExitCode;
use std::time::Duration;

const NAME: &str = "doctor";

#[derive(Clone, Debug)]
pub struct Options {
    pub bootstrap_server: String,
    pub command_config: Option<String>,
    pub admin_url: Option<AdminUrl>,
    pub format: Format,
    /// The time between the two samples of groups and transactions.
    pub interval: Duration,
    /// The timeout for connecting to a broker, including TLS and authentication. Other timeouts are multiples of it.
    pub timeout: Duration,
    /// Gaps with one of these causes do not change the exit code.
    pub allowed: Vec<Failure>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    Text,
    Json,
}

/// Runs the command to its end. Precondition: the caller is not inside a tokio runtime.
pub fn run(options: &Options) -> ExitCode {
    own_command::run(NAME, main(options))
}

async fn main(options: &Options) -> Result<u8> {
    let (properties, config) =
        own_command::settings(NAME, &options.bootstrap_server, options.command_config.as_deref())?;
    let gaps = Gaps::default();
    let snapshot = observe(&config, options, &gaps).await?;
    let mut findings = rules::check(&snapshot);
    for group in rules::undecided_groups(&snapshot) {
        let why = "too few commits or records were seen. Kafka Streams and Kafka Connect, for example, may commit only \
                   once a minute. Use --interval 70";
        gaps.add("progress", Cause::NotExamined(why), format!("group {group}"));
    }
    if let Some(url) = &options.admin_url {
        findings.extend(diagnoses::fetch(url, &properties, &config, options.timeout, &gaps).await);
    }
    let report = Report::new(&snapshot, findings, gaps.into_list());
    match options.format {
        Format::Text => out!("{}", report.text()),
        Format::Json => outln!("{}", report.json()),
    }
    // The argument parser uses exit code 2 for invalid options.
    Ok(match report.verdict(&options.allowed) {
        Verdict::NoProblem => 0,
        Verdict::Incomplete => 1,
        Verdict::Problem => 3,
    })
}

async fn observe(config: &Config, options: &Options, gaps: &Gaps) -> Result<Snapshot> {
    let started = Reader::start(config, options.timeout, gaps).await;
    let (mut reader, mut snapshot) = started.map_err(|failure| Error::kafka(text::printable(&failure.to_string())))?;
    snapshot.tool_options = format!("--bootstrap-server {}", text::quoted(&options.bootstrap_server));
    if let Some(path) = &options.command_config {
        snapshot.tool_options += &format!(" --command-config {}", text::quoted(path));
    }
    let candidates = rules::skew_candidates(&snapshot);
    reader.count_recent_writes(&mut snapshot, &candidates).await;
    if rules::needs_second_sample(&snapshot) {
        if options.format == Format::Text {
            errln!("Watching groups and transactions for {} s.", options.interval.as_secs());
        }
        reader.watch(&mut snapshot, options.interval).await;
        while rules::awaits_commit(&snapshot) && reader.poll_again(&mut snapshot).await {}
        let positions = rules::positions_without_age(&snapshot);
        reader.estimate_ages(&mut snapshot, positions).await;
    }
    reader.explain_denials().await;
    Ok(snapshot)
}
