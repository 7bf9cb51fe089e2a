//! `ottla copy`: writes a slice of a running cluster as a seed. It uses Kafka's public APIs, so it works on Kafka too.
//!
//! `plan`, `groups`, `estimate` and `last` decide what is copied. Then `fetch` reads one partition at a time, `schemas`
//! and `catalog` collect the schemas of its records, and `writer` passes them through `mask` and `line` into the
//! `directory`. `seed` describes the result. Everything runs in one task.
//!
//! Invariants
//! - The source is only read: no group is joined, no offset is committed, and no topic is created.
//! - One fetch response is in memory at a time.
//! - `seed.yaml` exists only if the copy is complete.

mod catalog;
mod directory;
mod error;
mod estimate;
mod fetch;
mod groups;
mod last;
pub mod limits;
mod line;
mod mask;
mod masking;
mod options;
mod plan;
mod progress;
mod schemas;
mod seed;
mod settings;
mod writer;

pub use options::{Options, Since, Slice, TopicPattern};

use crate::console::schemas::registry::Registry;
use crate::doctor::text::{option, printable};
use crate::own_command;
use crate::words::{bytes, counted};
use catalog::Catalog;
use directory::Directory;
use error::{CopyError, Result};
use fetch::Fetcher;
use masking::Masking;
use ottla_base::ids::Uuid;
use ottla_client::{Client, Error};
use ottla_net::time::Instant;
use ottla_os::signal::Signal;
use plan::{Partition, Topic};
use progress::{Progress, note};
use schemas::Schemas;
use std::process::ExitCode;
use writer::{Output, TopicWriter};

const NAME: &str = "copy";

/// Runs the command to its end. Precondition: the caller is not inside a tokio runtime.
pub fn run(options: &Options) -> ExitCode {
    own_command::run(NAME, main(options))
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
        never = progress.show() => match never {},
    };
    note(&format!("ottla {NAME}: {}. No seed was written.", why.trim_end_matches('.')));
    Ok(code)
}

async fn copy(options: &Options, progress: &Progress) -> Result<()> {
    let started = Instant::now();
    let mut output =
        Output { masking: Masking::of(options)?, dir: Directory::create(&options.to)?, records: 0, seed_bytes: 0 };
    let (client, mut schemas) = connect(options).await?;
    let fetcher = Fetcher { client: &client, rate: options.rate, progress };
    let mut topics = plan::topics(&client, &options.topics).await?;
    // Groups are read first, so that an active group is not already past the end offsets.
    let mut groups = groups::read(&client, &options.groups, &topics).await?;
    find_slices(&fetcher, &mut topics, options.slice).await?;

    let mut topic_entries = String::new();
    for topic in &mut topics {
        topic_entries += &copy_topic(&fetcher, topic, schemas.as_mut(), &mut output).await?;
    }
    output.masking.as_ref().map_or(Ok(()), Masking::finish)?;
    groups::clamp(&mut groups, &topics);
    if let Some(schemas) = &mut schemas {
        schemas.catalog.fill_gaps().await?;
    }
    let versions = schemas.as_ref().map_or(Ok(Vec::new()), |it| catalog::in_load_order(&it.catalog.versions))?;
    let schema_entries = seed::schemas(&versions, &mut output.dir)?;
    let path = output
        .dir
        .finish(&[seed::HEADER, &schema_entries, "topics:\n", &topic_entries, &seed::groups(&groups)].concat())?;

    progress::clear_line();
    outln!(
        "Copied {} of {}, {} and {} in {:.1} s ({} read).",
        counted(output.records, "record"),
        counted(topics.len(), "topic"),
        counted(versions.len(), "schema version"),
        counted(groups.len(), "group"),
        started.elapsed().as_secs_f64(),
        bytes(progress.fetched_bytes.get())
    );
    // The default data directory would keep these topics, and a later copy would not replace them.
    outln!(
        "Start a broker with this copy:\n  ottla --ephemeral {}",
        printable(&option("--seed", &path.to_string_lossy()))
    );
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
    let client = Client::new(config).await?;
    let Some(url) = &options.schema_registry else { return Ok((client, None)) };
    let registry = Registry::at(url, ottla_client::config::resolved(&properties)?);
    let registry = registry.map_err(|why| Error::kafka(format!("Cannot use --schema-registry: {}", why.message)))?;
    Ok((client, Some(Schemas::connect(Catalog::new(registry)).await?)))
}

async fn find_slices(fetcher: &Fetcher<'_>, topics: &mut [Topic], slice: Slice) -> Result<()> {
    plan::fix_offsets(fetcher.client, topics, slice).await?;
    estimate::check(fetcher.client, topics).await?;
    if let Slice::Last(count) = slice {
        for topic in topics.iter_mut().filter(|topic| !topic.settings.is_compacted()) {
            for partition in &mut topic.partitions {
                partition.slice.start = last::start(fetcher, topic.id, partition, count).await?;
            }
        }
    }
    let lengths = topics.iter().flat_map(|topic| &topic.partitions).map(|it| it.slice.end.abs_diff(it.slice.start));
    fetcher.progress.offsets_total.set(lengths.fold(0, u64::saturating_add));
    Ok(())
}

/// Writes a topic's files, and returns its entry in `seed.yaml`.
async fn copy_topic(
    fetcher: &Fetcher<'_>,
    topic: &mut Topic,
    mut schemas: Option<&mut Schemas>,
    output: &mut Output,
) -> Result<String> {
    if let Some(schemas) = &mut schemas {
        schemas.begin_topic(&topic.name).await?;
    }
    let mut writer = TopicWriter::new(output, &topic.name);
    for partition in &mut topic.partitions {
        copy_partition(fetcher, topic.id, partition, schemas.as_deref_mut(), &mut writer).await?;
    }
    let name = &topic.name;
    // Fetches identify the topic by name, so they would also succeed on a recreated one.
    fetcher.check_topic(name, topic.id).await?;
    let written = writer.finish(name)?;
    if written.without_schema > 0 {
        let advice = match schemas {
            Some(_) => "The registry does not have those ids, so only the bytes are copied",
            None => "Add --schema-registry URL to copy the schemas, which deserializers need",
        };
        note(&format!(
            "Topic {name} seems to have schema ids in {}. {advice}.",
            counted(written.without_schema, "record")
        ));
    }
    let settings = topic.settings.for_copy(written.record_bytes_max);
    if !settings.dropped.is_empty() {
        note(&format!("Dropped settings of topic {name}: {}.", settings.dropped.join(", ")));
    }
    Ok(seed::topic(topic, &settings, &written.files, written.records))
}

async fn copy_partition(
    fetcher: &Fetcher<'_>,
    topic_id: Uuid,
    partition: &mut Partition,
    mut schemas: Option<&mut Schemas>,
    writer: &mut TopicWriter<'_>,
) -> Result<()> {
    let mut left = partition.slice.clone();
    while !left.is_empty() {
        let next = match fetcher.fetch(topic_id, partition, left.clone()).await {
            // Before the first record, a later start leaves no hole. A busy topic could not be copied otherwise.
            Err(CopyError::Overtaken { partition: name, offset, log_start })
                if left == partition.slice && log_start < left.end =>
            {
                note(&format!(
                    "The oldest records of {name} have just been deleted, so its copy starts at offset {log_start} \
                     instead of {offset}."
                ));
                partition.slice.start = log_start;
                log_start
            }
            Err(error) => return Err(error),
            Ok(chunk) => {
                if let Some(schemas) = &mut schemas {
                    schemas.resolve(&partition.name.topic, &chunk).await?;
                }
                let resolved = schemas.as_ref().map(|it| &it.resolved);
                chunk.for_each(|record| writer.write(record, resolved))?;
                chunk.offsets.end
            }
        };
        fetcher.progress.offsets_done.update(|done| done.saturating_add(next.abs_diff(left.start)));
        fetcher.progress.records.set(writer.output.records);
        left.start = next;
    }
    Ok(())
}
