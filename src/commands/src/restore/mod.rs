//! `ottla restore`: writes a copy into a running cluster. It uses Kafka's public APIs, so it works on Kafka too.
//!
//! `backup` reads the copy, and `scan` validates and summarises the records of each topic. Then `target`, `settings`,
//! `groups` and `schemas` check the cluster. Only after all that, `target` puts each topic on hold, `write` sends its
//! records through a `log`, the groups' offsets are committed, and `target` gives the topic its final settings.
//! One task sends all requests, and blocking threads read the files.
//!
//! Invariants
//! - A restored record's offset is its index among the restored records of its partition.
//! - The only state is in the cluster, so a run may be killed at any point, and the next one continues.
//! - While a topic is on hold, nothing expires or is compacted. Once the hold ends, no run rewinds a group.

mod backup;
mod error;
mod groups;
mod log;
mod lost_keys;
mod options;
mod scan;
mod schemas;
mod settings;
mod target;
#[cfg(test)]
mod tests;
mod write;

pub use options::{Allow, Options};

use crate::doctor::text::printable;
use crate::own_command;
use crate::progress::{self, note};
use crate::words::{bytes, counted, some_of, time};
use backup::{Backup, Topic};
use chrono::Utc;
use error::{RestoreError, Result};
use ottla_client::{Client, Error, Properties};
use ottla_kafka_tools::outln;
use ottla_net::time::Instant;
use scan::Summary;
use settings::Settings;
use std::cell::Cell;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use target::{State, Target};

const NAME: &str = "restore";

/// Runs the command to its end. Precondition: the caller is not inside a tokio runtime.
pub fn run(options: &Options) -> ExitCode {
    own_command::run(NAME, async {
        let progress = Progress::default();
        let outcome = tokio::select! {
            outcome = Box::pin(restore(options, &progress)) => outcome,
            never = progress::show(|_| progress.line()) => match never {},
        };
        progress::clear_line();
        let state = match progress.writing_since.get() {
            None => "Nothing was changed",
            Some(_) => {
                "An unfinished topic has no retention or compaction, until this command completes or you delete it"
            }
        };
        outcome.map(|()| 0).map_err(|error| Error::kafka(printable(&format!("{error}. {state}"))))
    })
}

#[derive(Default)]
struct Progress {
    scanned_records: Arc<AtomicU64>,
    writing_since: Cell<Option<Instant>>,
    total_records: Cell<i64>,
    written: write::Totals,
}

impl Progress {
    fn line(&self) -> String {
        let Some(start) = self.writing_since.get() else {
            return format!("Checking, {} read", counted(self.scanned_records.load(Ordering::Relaxed), "record"));
        };
        let (records, sent) = (self.written.records.get(), self.written.sent_bytes.get());
        let percent = (records * 100).checked_div(self.total_records.get()).unwrap_or(100);
        let rate = bytes((sent as f64 / start.elapsed().as_secs_f64()) as u64);
        format!("{percent}%, {}, {} written, {rate}/s", counted(records, "record"), bytes(sent))
    }
}

async fn restore(options: &Options, progress: &Progress) -> Result<()> {
    let started = Instant::now();
    let backup = Arc::new(Backup::read(&options.directory)?);
    let topics = select(&backup, options)?;
    let (properties, client) = connect(options).await?;
    let mut targets = Vec::new();
    for topic in topics {
        let settings = Settings::of(&topic, &options.config, &options.deleted_config)?;
        let (backup, read, scanned) = (Arc::clone(&backup), Arc::clone(&topic), Arc::clone(&progress.scanned_records));
        let until = options.until_ms();
        let summary = in_thread(move || scan::scan(&read, &backup.schemas, until, &scanned)).await?;
        let name = options.new_name.clone().unwrap_or_else(|| topic.name.clone());
        let target = Target { name, topic, summary, settings, state: State::Missing, replicas: None };
        targets.extend(unless_restored(&client, target).await?);
    }
    if !options.allow.contains(&Allow::Expiry) {
        let now_ms = Utc::now().timestamp_millis();
        targets.iter().try_for_each(|it| it.settings.check_retention(&it.name, &it.summary, now_ms))?;
    }
    for target in &targets {
        target.validate(&client, options.replication_factor).await?;
    }
    schemas::check(options, &properties, &backup.schemas, &targets).await?;
    if options.restores_groups {
        groups::check(&client, &targets).await?;
    }
    for target in &targets {
        explain(target, options).await?;
    }
    // All this can take minutes, in which a producer or another run may have written to a topic.
    for target in std::mem::take(&mut targets) {
        targets.extend(unless_restored(&client, target).await?);
    }
    if targets.is_empty() {
        return Ok(());
    }

    let total: i64 = targets.iter().map(|it| it.summary.records()).sum();
    // An age would select other records in the next run.
    let until = options.until_ms().map(|ms| format!(", with --until {}", time(ms))).unwrap_or_default();
    note(&format!(
        "Restoring {}. If this is interrupted, run the same command again{until}.",
        counted(total, "record")
    ));
    progress.total_records.set(total);
    progress.writing_since.set(Some(Instant::now()));
    let mut releases = Vec::new();
    for target in &mut targets {
        releases.push(target.hold(&client, options.replication_factor).await?);
    }
    write::all(&client, &targets, options.until_ms(), &progress.written).await?;
    for target in &mut targets {
        target.verify(&client).await?;
    }
    let groups = if options.restores_groups { groups::commit(&client, &targets).await? } else { 0 };
    for (target, release) in targets.iter().zip(releases) {
        target.release(&client, &release).await?;
        if let Some(time_ms) = target.settings.first_expiry_ms(&target.summary) {
            note(&format!("Retention may delete the oldest records of topic {} from {}.", target.name, time(time_ms)));
        }
    }
    progress::clear_line();
    outln!(
        "Restored {} of {} and {} in {:.1} s ({} written).",
        counted(total, "record"),
        counted(targets.len(), "topic"),
        counted(groups, "group"),
        started.elapsed().as_secs_f64(),
        bytes(progress.written.sent_bytes.get())
    );
    Ok(())
}

async fn unless_restored(client: &Client, mut target: Target) -> Result<Option<Target>> {
    target.inspect(client).await?;
    if target.state != State::Complete {
        return Ok(Some(target));
    }
    progress::clear_line();
    outln!(
        "Topic {} is already restored, so its settings and group offsets were not changed.",
        printable(&target.name)
    );
    Ok(None)
}

fn select(backup: &Backup, options: &Options) -> Result<Vec<Arc<Topic>>> {
    let mut is_selected = vec![options.topics.is_empty(); backup.topics.len()];
    for pattern in options.topics.iter().flat_map(|it| it.alternatives()) {
        let matches = backup.topics.iter().map(|it| pattern.matches(&it.name));
        let matches = matches.collect::<ottla_client::Result<Vec<bool>>>()?;
        if !matches.contains(&true) {
            let names = backup.topics.iter().map(|it| it.name.clone()).collect();
            return Err(RestoreError::NoMatch { pattern: pattern.text, names });
        }
        is_selected.iter_mut().zip(matches).for_each(|(is_selected, matches)| *is_selected |= matches);
    }
    let selected = backup.topics.iter().zip(is_selected).filter(|(_, is_selected)| *is_selected);
    let selected = Vec::from_iter(selected.map(|(topic, _)| Arc::clone(topic)));
    if options.new_name.is_some() && selected.len() != 1 {
        return Err(RestoreError::SeveralForOneName { count: selected.len() });
    }
    match selected.iter().find(|it| it.source.is_masked && !options.allow.contains(&Allow::Masked)) {
        Some(masked) => Err(RestoreError::Masked { topic: masked.name.clone() }),
        None => Ok(selected),
    }
}

async fn connect(options: &Options) -> Result<(Properties, Client)> {
    let (properties, mut config) =
        own_command::settings(NAME, &options.bootstrap_server, options.command_config.as_deref())?;
    config.warn = |_, text| {
        progress::clear_line();
        own_command::warn_once(NAME, text);
    };
    config.error = config.warn;
    Ok((properties, own_command::connect_with(config).await?))
}

/// Says how the restored topic will differ from its source.
async fn explain(target: &Target, options: &Options) -> Result<()> {
    let (Topic { name, source, .. }, Summary { later_records, .. }) = (&*target.topic, &target.summary);
    if source.config.is_none() {
        note(&format!(
            "The copy is missing the original settings of topic {name}, because an earlier release made it, or a user \
             without DESCRIBE_CONFIGS. The topic gets those in seed.yaml, so its records never expire and are not \
             compacted. Change that with --config, or later with kafka-configs."
        ));
    }
    if source.replicas.is_none() && options.replication_factor.is_none() && target.state == State::Missing {
        note(&format!(
            "The copy is missing the replication factor of topic {name}, so it gets the cluster's default. To choose \
             another, add --replication-factor."
        ));
    }
    if !source.omitted.is_empty() {
        note(&format!("These settings of topic {name} are not in the copy: {}.", some_of(&source.omitted)));
    }
    if !source.partial.is_empty() {
        note(&format!(
            "The copy may have only a part of topic {name}: it was made with {}.",
            source.partial.join(", ")
        ));
    }
    let Some(until_ms) = options.until_ms() else { return Ok(()) };
    note(&format!("Leaving out {} of topic {name} from {} on.", counted(later_records, "record"), time(until_ms)));
    if !target.settings.was_compacted {
        return Ok(());
    }
    let (topic, search) = (Arc::clone(&target.topic), lost_keys::Search::of(&target.summary, until_ms));
    let print = |line: String| outln!("{}", printable(&line));
    progress::clear_line();
    match in_thread(move || search.run(&topic, print)).await? {
        0 => {}
        count => note(&format!(
            "Topic {name} is compacted, and the copy has only later records for {}, as listed on standard output. Each \
             was either new, or compaction has removed its value at --until. Look for them in an older copy.",
            counted(count, "key")
        )),
    }
    Ok(())
}

async fn in_thread<T: Send + 'static>(work: impl FnOnce() -> Result<T> + Send + 'static) -> Result<T> {
    tokio::task::spawn_blocking(work).await.map_err(|why| Error::kafka(why.to_string()))?
}
