//! `ottla copy`: writes a slice of a running cluster as a seed. It uses Kafka's public APIs, so it works on Kafka too.
//!
//! `plan`, `offsets`, `groups`, `estimate` and `last` decide what is copied. `reader` fetches from all brokers at once,
//! with a `cursor` for each partition. `transfer` hands the records to `schemas` and `catalog`, which collect their
//! schemas, and through `masking` to `writer`, which puts each as a `line` into the `directory`. `seed` describes the
//! result, with the `registry_settings`. Afterwards, `leaks` searches the files. One task owns all state, a second thread
//! receives the responses, and the `pool` masks and searches.
//!
//! Invariants
//! - The source is only read: no group is joined, no offset is committed, and no topic is created.
//! - The memory for responses does not grow with the number of brokers.
//! - `seed.yaml` exists only if the copy is complete, except for each `omission` that the user has allowed.

mod catalog;
mod cursor;
mod directory;
mod error;
mod estimate;
mod fetch;
mod files;
mod groups;
mod last;
mod leaks;
mod limits;
mod line;
mod lookups;
mod mask;
mod masking;
mod offsets;
mod omission;
mod options;
mod placement;
mod plan;
mod pool;
mod progress;
mod reader;
mod record;
pub(crate) mod registry_settings;
mod repartition;
mod schemas;
mod secret;
mod seed;
mod settings;
mod spool;
mod times;
mod transfer;
mod withheld;
mod writer;

pub use omission::Missing;
pub use options::{Grace, GroupPattern, Options, Repartition, Since, Slice, TopicPattern};
pub(crate) use {catalog::is_same_text, masking::DETAILS_FILE as MASKING_FILE, schemas::is_plausible};

use crate::doctor::text::{option, printable};
use crate::own_command;
use crate::words::{bytes, counted};
use catalog::Catalog;
use directory::Directory;
use error::{CopyError, Result};
use masking::{Masking, Summary};
use omission::{Allowed, Omission};
use ottla_client::{Client, Error};
use ottla_kafka_tools::console::schemas::registry::Registry;
use ottla_kafka_tools::{errln, outln};
use ottla_net::time::Instant;
use ottla_os::signal::Signal;
use ottla_record::schema_id::Side;
use plan::Topic;
use progress::{Progress, note};
use reader::Source;
use registry_settings::RegistrySettings;
use schemas::Schemas;
use std::process::ExitCode;
use writer::{Output, Written};

const NAME: &str = "copy";

/// Runs the command to its end. Precondition: the caller is not inside a tokio runtime.
pub fn run(options: &Options) -> ExitCode {
    if matches!((options.slice, options.until), (Slice::Since(since), Some(until)) if until.0 <= since.0) {
        errln!("ottla {NAME}: --until must be later than --since. An age counts back from now: --since 3h --until 2h.");
        return ExitCode::from(2);
    }
    own_command::run_on(tokio::runtime::Builder::new_multi_thread().worker_threads(1), NAME, main(options))
}

async fn main(options: &Options) -> ottla_client::Result<u8> {
    let (mut interrupt, mut terminate) = (Signal::INT.listen()?, Signal::TERM.listen()?);
    // A listener would undo `nohup`, which ignores the signal.
    let hang_up = if Signal::HUP.is_ignored() { None } else { Some(Signal::HUP.listen()?) };
    let hung_up = async move {
        match hang_up {
            Some(mut listener) => listener.arrived().await,
            None => std::future::pending().await,
        }
    };
    let progress = Progress::default();
    // Cancelling the copy drops its directory, which removes the files.
    let (code, why) = tokio::select! {
        outcome = Box::pin(copy(options, &progress)) => match outcome {
            Ok(()) => return Ok(0),
            Err(error) => (1, error.to_string()),
        },
        () = hung_up => (129, "Interrupted".to_owned()),
        () = interrupt.arrived() => (130, "Interrupted".to_owned()),
        () = terminate.arrived() => (143, "Interrupted".to_owned()),
        never = crate::progress::show(|elapsed| progress.line(elapsed)) => match never {},
    };
    note(&format!("ottla {NAME}: {}. No seed was written.", why.trim_end_matches('.')));
    Ok(code)
}

async fn copy(options: &Options, progress: &Progress) -> Result<()> {
    let started = Instant::now();
    let mut masking = Masking::of(options)?;
    let mut output = Output::new(Directory::create(&options.to)?, options.repartition);
    if masking.as_ref().is_some_and(Masking::needs_search) {
        output.dir.withhold()?;
    }
    let (client, mut schemas) = connect(options).await?;
    let allowed = Allowed(&options.allow_missing);
    let source = Source { client: &client, rate: options.rate, progress, allowed };
    let mut omissions = Vec::new();
    let mut topics = plan::topics(&client, options, &mut omissions).await?;
    masking.as_mut().map_or(Ok(()), |it| it.plan(topics.iter().map(|topic| topic.name.as_str())))?;
    plan::select_partitions(&mut topics, &options.partitions)?;
    if let Some(schemas) = &mut schemas {
        schemas.add_topics(&topics, options.selects_registry()?).await?;
    }
    // Groups are read first, so that an active group is not already past the end offsets.
    let mut groups = groups::read(&client, &options.groups, options.is_masked(), &topics, &mut omissions).await?;
    // Those of the registry are reported at the end, when the records have shown all of them.
    allowed.require(&[omissions.clone(), schemas.iter().flat_map(|it| it.catalog.omissions()).collect()].concat())?;
    allowed.accept(&omissions)?;
    if options.mask_all {
        groups::drop_metadata(&mut groups.seeded);
    }
    if options.until.is_some() && !groups.seeded.is_empty() {
        note("Groups get their current offsets, not those at --until. To replay the records, reset them in the copy.");
    }
    offsets::fix(source, &mut topics, options.slice, options.until, options.grace).await?;
    estimate::check(source, &mut topics).await?;
    if let Slice::Last(count) = options.slice {
        last::find_starts(source, &mut topics, count).await?;
    }

    let writers = transfer::run(source, &mut topics, schemas.as_mut(), masking.as_mut(), &mut output).await?;
    groups::clamp(&mut groups.seeded, &topics);
    let (mut topic_entries, mut files, mut unknown_schemas) = (String::new(), Vec::new(), Vec::new());
    let mut omissions = Vec::new();
    for (topic, (writer, known)) in topics.iter_mut().zip(writers) {
        let partial = seed::partial(topic, options);
        let written = writer.finish(&mut output, topic, &mut groups.seeded).await?;
        let omission = missing_schemas(topic, &written, schemas.is_some());
        if options.mask_all && omission.is_some() {
            unknown_schemas.push(masking::unknown_schemas(&topic.name, written.without_schema, schemas.is_some()));
        }
        // `--allow-missing schemas` says nothing about one topic, so a restore must ask again.
        let has_accepted_ids = schemas.is_some() && omission.is_some() && !allowed.contains(&Missing::Schemas);
        omissions.extend(omission);
        let is_masked = masking.as_ref().is_some_and(|it| it.applies_to(&topic.name));
        let source = seed::source(topic, &partial, is_masked, has_accepted_ids);
        topic_entries += &describe_topic(topic, &written, schemas.is_some(), &source);
        masking.iter_mut().for_each(|it| it.set_record_count(&topic.name, written.records));
        files.push(leaks::TopicFiles { topic: topic.name.clone(), files: written.files, schemas: known.resolved });
    }
    let mut summary = masking.as_mut().map_or(Ok(Summary::default()), |it| it.finish(&mut output.dir))?;
    summary.warnings.splice(..0, unknown_schemas);
    match &mut schemas {
        Some(schemas) => schemas.finish(omissions, allowed).await?,
        None => allowed.accept(&omissions)?,
    }
    schemas.iter().try_for_each(|it| catalog::check_ids(&it.catalog.versions))?;
    let versions = schemas.as_ref().map_or(Ok(Vec::new()), |it| catalog::in_load_order(&it.catalog.versions))?;
    if let Some(masking) = &masking {
        let copied = leaks::Contents { dir: &output.dir, topics: &files, groups: &groups.seeded, versions: &versions };
        let (findings, problem) = leaks::check(masking.originals(), copied, &options.allow_readable).await?;
        summary.warnings.extend(findings);
        if let Some(problem) = problem {
            summary.warnings.iter().for_each(|warning| note(warning));
            return Err(CopyError::Readable(problem));
        }
    }
    output.dir.release().await?;
    let no_settings = RegistrySettings::default();
    let registry = schemas.as_ref().map_or(&no_settings, |it| &it.catalog.settings);
    let schema_entries = seed::schemas(&versions, registry, &mut output.dir)?;
    let path = output.dir.finish(&seed::text(&schema_entries, &topic_entries, &groups, registry))?;

    progress::clear_line();
    for line in &summary.lines {
        outln!("{}", printable(line));
    }
    outln!(
        "Copied {} of {}, {} and {} in {:.1} s ({} read).",
        counted(output.records, "record"),
        counted(topics.len(), "topic"),
        counted(versions.len(), "schema version"),
        counted(groups.seeded.len() + groups.others.len() + groups.shared.len(), "group"),
        started.elapsed().as_secs_f64(),
        bytes(progress.fetched_bytes.get())
    );
    // The default data directory would keep these topics, and a later copy would not replace them.
    outln!(
        "Start a broker with this copy:\n  ottla --ephemeral {}",
        printable(&option("--seed", &path.to_string_lossy()))
    );
    if groups.seeded.is_empty() && !groups.others.is_empty() {
        outln!("That broker has no group offsets unless you copy with --group. `ottla restore` sets all of them.");
    }
    summary.warnings.iter().for_each(|warning| note(warning));
    Ok(())
}

async fn connect(options: &Options) -> Result<(Client, Option<Schemas>)> {
    let (properties, mut config) =
        own_command::settings(NAME, &options.bootstrap_server, options.command_config.as_deref())?;
    config.warn = |_, text| {
        progress::clear_line();
        own_command::warn_once(NAME, text);
    };
    config.error = config.warn;
    let client = own_command::connect_with(config).await?;
    let Some(url) = &options.schema_registry else { return Ok((client, None)) };
    let registry = Registry::at(url, ottla_client::settings::resolved(&properties)?);
    let registry = registry.map_err(|why| Error::kafka(format!("Cannot use --schema-registry: {}", why.message)))?;
    Ok((client, Some(Schemas::connect(Catalog::new(registry)).await?)))
}

fn missing_schemas(topic: &Topic, written: &Written, has_registry: bool) -> Option<Omission> {
    let (topic, records) = (topic.name.clone(), written.without_schema);
    (records > 0).then(|| match has_registry {
        true => Omission::UnknownSchemas { topic, records, ids: written.unknown_ids.clone() },
        false => Omission::NoRegistry { topic },
    })
}

/// Warns about what a topic's copy may be missing, and returns its entry in `seed.yaml`.
fn describe_topic(topic: &Topic, written: &Written, has_registry: bool, source: &str) -> String {
    let name = &topic.name;
    for side in Side::BOTH.into_iter().filter(|side| written.has_longs[*side as usize]) {
        let advice =
            if has_registry { "their schemas are missing from the registry" } else { "add --schema-registry URL" };
        note(&format!(
            "Topic {name} has 8-byte {side}s that begin like a schema id, as large numbers do. If they are not \
             numbers, {advice}."
        ));
    }
    let settings = topic.settings.for_copy(written.record_bytes_max);
    if !settings.dropped.is_empty() {
        note(&format!("Dropped settings of topic {name}: {}.", settings.dropped.join(", ")));
    }
    seed::topic(topic, &settings, source, &written.files, written.records)
}
