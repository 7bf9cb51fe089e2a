//! Compares the planned copy with the size limit of a seed, before any record is written.

use super::cursor::{Cursor, Purpose};
use super::error::{COPY_LESS, CopyError, Result};
use super::fetch::Chunk;
use super::limits::{OVERHEAD_BYTES, PREFIX_BYTES, SEED_BYTES_MAX};
use super::plan::{Partition, Topic};
use super::progress::note;
use super::reader::{Reader, Source};
use crate::words::{bytes, counted};
use futures_util::future::join_all;
use ottla_base::errors::codes;
use ottla_client::{Client, TopicPartition};
use std::collections::BTreeMap;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(5);
/// Fewer offsets stay below the limit even with records of 1 MiB, so a sample is not worth its round trips.
const SAMPLED_OFFSETS_MIN: f64 = 10_000.0;

type Sizes = BTreeMap<TopicPartition, i64>;

/// Announces the copy. Only entire logs can fail the check, because the size of a part is a guess.
pub(super) async fn check(source: Source<'_>, topics: &mut [Topic]) -> Result<()> {
    let selected = Vec::from_iter(topics.iter().flat_map(|topic| &topic.partitions).filter(|it| it.is_selected));
    let sizes = log_sizes(source.client, &selected).await;
    let stored = |it: &&Partition| sizes.as_ref().map_or(0.0, |sizes| stored_bytes(it, sizes));
    // A log's size may include deleted records before its start offset.
    let entire = selected.iter().filter(|it| it.slice == (0..it.log.end)).map(stored).sum::<f64>() as u64;
    if entire > SEED_BYTES_MAX {
        return Err(CopyError::SourceTooLarge { stored_bytes: entire });
    }
    let mut expected = selected.iter().map(stored).sum::<f64>() as u64;
    note(&format!("Copying {} with {}.", counted(topics.len(), "topic"), counted(selected.len(), "partition")));
    let size = match sizes {
        Ok(_) => format!("The records take about {} on the brokers", bytes(expected)),
        Err(why) => format!("The size on the brokers is unknown, because {why}"),
    };
    note(&format!("{size}. A seed holds at most {} GiB, uncompressed.", SEED_BYTES_MAX >> 30));
    if selected.into_iter().map(offsets).sum::<f64>() >= SAMPLED_OFFSETS_MIN {
        let projected = project(source, topics, sizes.as_ref().ok()).await?;
        note(&format!("Judging by the first records, the copy needs about {} of that.", bytes(projected)));
        expected = expected.max(projected);
    }
    if expected > SEED_BYTES_MAX {
        note(&format!("The copy will probably exceed that limit and fail. {COPY_LESS}."));
    }
    Ok(())
}

fn offsets(partition: &Partition) -> f64 {
    (partition.slice.end - partition.slice.start) as f64
}

fn stored_bytes(it: &Partition, sizes: &Sizes) -> f64 {
    sizes.get(&it.name).map_or(0.0, |size| *size as f64 * offsets(it) / (it.log.end - it.log.start).max(1) as f64)
}

/// Projects the size of the seed from the first batches of each topic's longest slice.
async fn project(source: Source<'_>, topics: &mut [Topic], sizes: Option<&Sizes>) -> Result<u64> {
    let (mut totals, mut cursors) = (Vec::new(), Vec::new());
    for Topic { partitions, settings, .. } in topics {
        // Offsets say little about the number of records in a compacted log.
        let sizes = sizes.filter(|_| settings.is_compacted());
        let stored = sizes.map(|sizes| partitions.iter().map(|it| stored_bytes(it, sizes)).sum::<f64>());
        let length = partitions.iter().map(offsets).sum::<f64>();
        if let Some(longest) = partitions.iter_mut().max_by_key(|it| it.slice.end - it.slice.start) {
            totals.push((stored, length));
            cursors.push(Cursor::new(longest.slice.clone(), longest, Purpose::Sample));
        }
    }
    let (mut reader, mut projected) = (Reader::new(source, cursors), 0.0);
    while let Some(chunks) = reader.next().await? {
        for (index, chunk) in chunks {
            let factor = match totals[index] {
                (Some(stored), _) => stored / chunk.stored_bytes as f64,
                (None, length) => length / (chunk.offsets.end - chunk.offsets.start) as f64,
            };
            projected += factor * seed_bytes(&chunk)? as f64;
        }
    }
    Ok(projected as u64)
}

fn seed_bytes(chunk: &Chunk) -> Result<usize> {
    let mut total = 0;
    chunk.for_each(|record| {
        total += record.fields.size_in_bytes + PREFIX_BYTES + OVERHEAD_BYTES * (1 + record.fields.headers().count());
        Ok(())
    })?;
    Ok(total)
}

/// Returns the size of each log at its leader, or the reason why it is unknown.
async fn log_sizes(client: &Client, partitions: &[&Partition]) -> std::result::Result<Sizes, &'static str> {
    let mut by_leader: BTreeMap<i32, Vec<TopicPartition>> = BTreeMap::new();
    for partition in partitions {
        by_leader.entry(partition.leader.ok_or("a partition has no leader")?).or_default().push(partition.name.clone());
    }
    let calls = by_leader.iter().map(|(leader, names)| client.describe_volumes(*leader, Some(names), TIMEOUT));
    let mut sizes = BTreeMap::new();
    for volumes in join_all(calls).await {
        let volumes = match volumes.map_err(|it| it.code) {
            Ok(volumes) if !volumes.is_empty() => volumes,
            // Before Kafka 3.2, a missing permission yields an empty list.
            Ok(_) | Err(codes::CLUSTER_AUTHORIZATION_FAILED) => return Err("that needs DESCRIBE on the cluster"),
            Err(codes::UNSUPPORTED_VERSION) => return Err("they do not support DescribeLogDirs of Kafka 2.0"),
            Err(_) => return Err("a broker did not report it"),
        };
        let replicas = volumes.into_iter().flat_map(|it| it.dir.replicas).filter(|it| !it.is_future);
        sizes.extend(replicas.map(|it| (it.partition, it.size)));
    }
    Ok(sizes)
}
