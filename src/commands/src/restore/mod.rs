//! `ottla restore`: writes a copy into a running cluster. It uses Kafka's public APIs, so it works on Kafka too.
//!
//! `backup` reads the copy, and `scan` validates and summarises the records of each topic. Then `target`, `settings`,
//! `groups` and `schemas` check the cluster and its `registry`. Only after all that, `import` adds the missing schemas,
//! `target` puts each topic on `hold`, `write` sends its records through a `log`, the groups' offsets are committed, and
//! `target` gives the topic its final settings.
//! One task sends all requests, and blocking threads read the files.
//!
//! Invariants
//! - A restored record's offset is its index among the restored records of its partition.
//! - The only state is in the cluster, so a run may be killed at any point, and the next one continues.
//! - While a topic is on hold, nothing expires or is compacted. Once the hold ends, no run rewinds a group.

mod backup;
mod error;
mod groups;
mod hold;
mod import;
mod log;
mod lost_keys;
mod options;
mod registry;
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
use error::{RestoreError, Result, SettingError};
use hold::Hold;
use ottla_client::{Client, Error, Properties};
use ottla_kafka_tools::outln;
use ottla_net::time::Instant;
use scan::Summary;
use settings::{POLICY, Settings};
use std::cell::Cell;
use std::collections::BTreeSet;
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
            None if progress.has_changed_registry.get() => {
                "The registry has a part of the import, and no topic was changed"
            }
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
    has_changed_registry: Cell<bool>,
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
        let mut summary = in_thread(move || scan::scan(&read, &backup.schemas, until, &scanned)).await?;
        let skips_shared = options.allow.contains(&Allow::MissingShareGroups);
        summary.groups.retain(|group, _| options.restores_groups && !(group.is_share && skips_shared));
        let name = options.new_name.clone().unwrap_or_else(|| topic.name.clone());
        let (state, replicas, current) = (State::Missing, None, Vec::new());
        let mut target = Target { name, topic, summary, settings, state, replicas, current };
        inspect(&client, &mut target, options).await?;
        targets.push(target);
    }
    let schemas = schemas::plan(options, &properties, &backup, &targets).await?;
    targets.retain(|it| it.state != State::Complete);
    let mut accepted = BTreeSet::new();
    for target in &targets {
        target.check_permissions(&client).await?;
        target.validate(&client, options.replication_factor, &mut accepted).await?;
    }
    groups::check(&client, &targets).await?;
    for target in &targets {
        explain(target, options).await?;
    }
    if options.restores_groups && !backup.has_all_groups && !targets.is_empty() {
        note(
            "The copy may be missing groups, because it is masked, an earlier release made it, or its user could not \
             list all of them. A group without offsets starts where its auto.offset.reset says.",
        );
    }
    // All this can take minutes, in which a producer or another run may have written to a topic.
    for target in &mut targets {
        inspect(&client, target, options).await?;
    }
    targets.retain(|it| it.state != State::Complete);
    if let Some(schemas) = schemas
        && let count @ 1.. = schemas.run(&progress.has_changed_registry).await?
    {
        progress::clear_line();
        outln!("Imported {}.", counted(count, "schema version"));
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
    let groups = groups::commit(&client, &targets).await?;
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

/// Updates a topic's state, and checks the settings that it would get.
async fn inspect(client: &Client, target: &mut Target, options: &Options) -> Result<()> {
    target.inspect(client).await?;
    let Target { name, topic, summary, settings, .. } = &*target;
    if target.state == State::Complete {
        progress::clear_line();
        outln!("Topic {} is already restored, so its settings and group offsets were not changed.", printable(name));
        return Ok(());
    }
    let is_assumed = topic.source.is_assumed && !settings.own().contains_key(POLICY);
    if is_assumed && !options.allow.contains(&Allow::MissingSettings) {
        return Err(SettingError::Assumed { topic: topic.name.clone() }.into());
    }
    let was_uncompacted = !settings.was_compacted && !topic.source.is_assumed && !settings.is_chosen(POLICY);
    if was_uncompacted && settings.has_policy("compact") && summary.records() > 0 {
        return Err(SettingError::Compacted { topic: name.clone() }.into());
    }
    match options.allow.contains(&Allow::Expiry) {
        true => Ok(()),
        false => settings.check_retention(name, summary, Utc::now().timestamp_millis()),
    }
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
             without DESCRIBE_CONFIGS. Unless the topic or --config has others, it gets those in seed.yaml, with which \
             its records never expire and are not compacted."
        ));
    }
    if source.replicas.is_none() && options.replication_factor.is_none() && target.state == State::Missing {
        note(&format!(
            "The copy is missing the replication factor of topic {name}, so it gets the cluster's default. To choose \
             another, add --replication-factor."
        ));
    }
    let replaced = Hold::of(&target.settings, &target.summary).replaced;
    if !replaced.is_empty() {
        note(&format!(
            "Topic {} gets its own settings back at the end. If this run is interrupted, first restore that topic alone, \
             with --topic, and add --config {}.",
            target.name,
            replaced.join(" --config ")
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
