//! Compares the planned copy with the size limit of a seed, before any record is read.

use super::error::{COPY_LESS, CopyError, Result};
use super::limits::{OVERHEAD_BYTES, SEED_BYTES_MAX};
use super::plan::Topic;
use super::progress::note;
use crate::words::{bytes, counted};
use ottla_client::{Client, TopicPartition};
use std::collections::BTreeMap;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(5);

/// Announces the copy. Only entire logs can fail the check, because the size of a part is a guess.
pub async fn check(client: &Client, topics: &[Topic]) -> Result<()> {
    let sizes = log_sizes(client, topics).await;
    let (mut entire, mut stored, mut overhead) = (0.0, 0.0, 0.0);
    for topic in topics {
        for it in topic.partitions.iter().filter(|it| !it.slice.is_empty()) {
            let size = sizes.as_ref().and_then(|sizes| sizes.get(&it.name)).map_or(0.0, |size| *size as f64);
            let offsets = (it.slice.end - it.slice.start) as f64;
            stored += size * offsets / (it.log.end - it.log.start) as f64;
            // A log's size may include deleted records before its start offset.
            if it.slice == (0..it.log.end) {
                entire += size;
            }
            if !topic.settings.is_compacted() {
                overhead += offsets * OVERHEAD_BYTES as f64;
            }
        }
    }
    if entire as u64 > SEED_BYTES_MAX {
        return Err(CopyError::SourceTooLarge { stored_bytes: entire as u64 });
    }
    let size = match sizes {
        Some(_) => format!("The records take about {} on the brokers", bytes(stored as u64)),
        None => "The brokers did not report the size, which needs DESCRIBE on the cluster".to_owned(),
    };
    let partitions = counted(topics.iter().map(|topic| topic.partitions.len()).sum::<usize>(), "partition");
    note(&format!("Copying {} with {partitions}.", counted(topics.len(), "topic")));
    note(&format!("{size}. A seed holds at most {} GiB, uncompressed.", SEED_BYTES_MAX >> 30));
    if (stored + overhead) as u64 > SEED_BYTES_MAX {
        note(&format!("The copy will probably exceed that limit and fail. {COPY_LESS}."));
    }
    Ok(())
}

/// Returns the size of each log at its leader, or `None` if a leader does not report it.
async fn log_sizes(client: &Client, topics: &[Topic]) -> Option<BTreeMap<TopicPartition, i64>> {
    let mut by_leader: BTreeMap<i32, Vec<TopicPartition>> = BTreeMap::new();
    for partition in topics.iter().flat_map(|topic| &topic.partitions) {
        by_leader.entry(partition.leader?).or_default().push(partition.name.clone());
    }
    let mut sizes = BTreeMap::new();
    for (leader, partitions) in by_leader {
        // Before Kafka 3.2, a missing permission yields an empty list.
        let volumes =
            client.describe_volumes(leader, Some(&partitions), TIMEOUT).await.ok().filter(|it| !it.is_empty())?;
        let replicas = volumes.into_iter().flat_map(|it| it.dir.replicas).filter(|it| !it.is_future);
        sizes.extend(replicas.map(|it| (it.partition, it.size)));
    }
    Some(sizes)
}
