//! Passes the planned slices from the reader through the masks to the writers, and reports what reading them has shown.

use super::cursor::{Cursor, Purpose};
use super::error::{COPY_LESS, Result};
use super::fetch::Chunk;
use super::limits::SEED_BYTES_MAX;
use super::lookups::CONCURRENT_REQUESTS;
use super::masking::Masking;
use super::omission::Omission;
use super::placement;
use super::plan::{self, Topic};
use super::progress::note;
use super::reader::{Reader, Source};
use super::record::{RUN_BYTES, Record, Run};
use super::schemas::{Schemas, TopicSchemas};
use super::writer::{Output, TopicWriter};
use crate::words::{bytes, some_of};
use std::collections::BTreeSet;
use std::mem;

/// Returns the writer of each topic, with its schemas if the search needs them. The slices are final afterwards.
pub(super) async fn run(
    source: Source<'_>,
    topics: &mut [Topic],
    mut schemas: Option<&mut Schemas>,
    mut masking: Option<&mut Masking>,
    output: &mut Output,
) -> Result<Vec<(TopicWriter, TopicSchemas)>> {
    let keeps_schemas = masking.as_ref().is_some_and(|it| it.needs_search());
    let mut writers = Vec::from_iter(topics.iter().map(|topic| TopicWriter::new(output, topic)));
    let mut known = Vec::from_iter(topics.iter().map(|_| TopicSchemas::default()));
    let names = Vec::from_iter(topics.iter().map(|it| it.name.clone()));
    let (mut cursors, mut topic_of, mut unfinished) = (Vec::new(), Vec::new(), vec![0_usize; topics.len()]);
    for (index, topic) in topics.iter_mut().enumerate() {
        for partition in topic.partitions.iter_mut().filter(|it| !it.slice.is_empty()) {
            cursors.push(Cursor::new(partition.slice.clone(), partition, Purpose::Copy));
            topic_of.push(index);
            unfinished[index] += 1;
        }
    }
    let (mut reader, progress, mut has_warned) = (Reader::new(source, cursors), source.progress, false);
    progress.offsets_total.set(reader.offsets_left());
    while let Some(chunks) = reader.next().await? {
        let chunks = Vec::from_iter(chunks.into_iter().map(|(cursor, chunk)| (topic_of[cursor], chunk)));
        for group in chunks.chunks(CONCURRENT_REQUESTS) {
            if let Some(schemas) = &mut schemas {
                schemas.resolve(&mut known, group).await?;
                source.allowed.require(&schemas.catalog.omissions())?;
            }
            write(group, &known, masking.as_deref_mut(), &mut writers, output)?;
            for &(topic, ref chunk) in group {
                unfinished[topic] -= usize::from(chunk.is_last);
                if unfinished[topic] == 0 && !keeps_schemas {
                    // Parsed schemas are large, and there may be thousands of topics.
                    known[topic] = TopicSchemas::default();
                }
                progress
                    .offsets_done
                    .update(|done| done.saturating_add(chunk.offsets.end.abs_diff(chunk.offsets.start)));
            }
        }
        if schemas.is_none() {
            // This would fail the copy at its end too, which can be much later.
            let read = BTreeSet::from_iter(chunks.iter().map(|(topic, _)| *topic));
            let with_ids = read.into_iter().filter(|topic| writers[*topic].written.without_schema > 0);
            let omissions = with_ids.map(|topic| Omission::NoRegistry { topic: names[topic].clone() });
            source.allowed.require(&Vec::from_iter(omissions))?;
        }
        let done = progress.offsets_done.get();
        progress.offsets_total.set(done.saturating_add(reader.offsets_left()));
        progress.records.set(output.records);
        // The first records, on which the estimate rests, may not have been typical.
        let projected = (output.seed_bytes as f64 / done as f64 * progress.offsets_total.get() as f64) as u64;
        if !has_warned && output.seed_bytes > SEED_BYTES_MAX / 16 && projected > SEED_BYTES_MAX {
            has_warned = true;
            note(&format!(
                "If the remaining records are similar, the copy needs {} and fails. {COPY_LESS}.",
                bytes(projected)
            ));
        }
    }
    // Fetches identify a topic by name, so they would also succeed on a recreated one.
    plan::refresh(source.client, topics.iter_mut().flat_map(|topic| &mut topic.partitions)).await?;
    apply_observations(topics);
    placement::compare(writers.iter_mut().map(|it| &mut it.placement));
    Ok(writers.into_iter().zip(known).collect())
}

/// Each chunk comes with the index of its topic in `known` and `writers`.
fn write(
    chunks: &[(usize, Chunk)],
    known: &[TopicSchemas],
    mut masking: Option<&mut Masking>,
    writers: &mut [TopicWriter],
    output: &mut Output,
) -> Result<()> {
    let (mut runs, mut bytes) = (Vec::new(), 0);
    for &(topic, ref chunk) in chunks {
        let schemas = &known[topic].resolved;
        let Some(masking) = masking.as_deref_mut().filter(|it| it.applies_to(&chunk.partition.topic)) else {
            chunk.for_each(|record| Record::with(record, schemas, |it| writers[topic].write(output, it, None)))?;
            continue;
        };
        let mut run = Run::new(topic, &chunk.partition, schemas);
        chunk.for_each(|record| {
            if run.memory_bytes() >= RUN_BYTES {
                bytes += run.memory_bytes();
                let next = run.like();
                runs.push(mem::replace(&mut run, next));
            }
            // Decompression can make a response much larger than it was.
            if bytes >= masking.step_bytes() {
                bytes = 0;
                masking
                    .mask(mem::take(&mut runs), |topic, it, masked| writers[topic].write(output, it, Some(masked)))?;
            }
            Record::with(record, schemas, |it| run.push(it));
            Ok(())
        })?;
        bytes += run.memory_bytes();
        runs.push(run);
    }
    let Some(masking) = masking else { return Ok(()) };
    masking.mask(runs, |topic, it, masked| writers[topic].write(output, it, Some(masked)))
}

fn apply_observations(topics: &mut [Topic]) {
    let extended = topics.iter().flat_map(|topic| &topic.partitions).filter(|it| it.observed.extensions > 0);
    let extended = Vec::from_iter(extended.map(|it| &it.name));
    if !extended.is_empty() {
        note(&format!(
            "The copy of {} includes records that were written after the command started, because compaction may \
             have removed the older ones with their keys.",
            some_of(&extended)
        ));
    }
    for Topic { name, settings, partitions, .. } in topics.iter_mut().filter(|it| it.settings.is_assumed) {
        if partitions.iter().any(|it| it.observed.has_append_time) {
            settings.assume_append_time();
        }
        if let Some(partition) = partitions.iter().find(|it| it.observed.has_gaps) {
            let keys = if partition.needs_every_key { "has every key, but" } else { "may miss keys, and" };
            note(&format!(
                "Topic {name} has gaps in its offsets, so it is probably compacted. Its copy {keys} has \
                 cleanup.policy=delete in seed.yaml."
            ));
        }
    }
}
