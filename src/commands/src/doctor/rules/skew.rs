//! The rule for a partition that takes most of its topic's writes.
//!
//! Records without a key go to one partition until a batch is full (the sticky partitioner), so little traffic is
//! always uneven. The rule therefore needs many batches' worth of writes.

use crate::doctor::finding::{Finding, Kind, Severity, Subject};
use crate::doctor::snapshot::{RECENT, Snapshot, Topic};
use ottla_client::TopicPartition;
use std::collections::BTreeMap;

/// The least that the partition must have taken: 64 batches of the Java producer's default size.
const BYTES_MIN: f64 = (1 << 20) as f64;
/// The same if fewer than [`WRITTEN_MIN`] partitions were written, which a producer with large batches would explain.
const BYTES_MIN_IF_FEW_WRITTEN: f64 = 16.0 * BYTES_MIN;
const WRITTEN_MIN: usize = 4;
/// A large record is a batch by itself.
const RECORDS_MIN: i64 = 1000;
/// The partition must have taken this many times the average of the others, since one of two always has most.
const RATIO_MIN: f64 = 3.0;
/// The size that is assumed if the disks show less, as for a compacted or tiered topic.
const RECORD_BYTES_MIN: f64 = 8.0;

pub(super) fn check(snapshot: &Snapshot) -> Vec<Finding> {
    let counted = record_bytes(snapshot).into_iter();
    counted.filter_map(|(name, record_bytes)| hot_partition(snapshot, name, record_bytes)).collect()
}

/// Returns the sorted partitions of the topics that are large enough for a finding.
pub(crate) fn candidates(snapshot: &Snapshot) -> Vec<TopicPartition> {
    record_bytes(snapshot).into_keys().flat_map(|name| partitions(name, &snapshot.topics[name])).collect()
}

fn partitions(name: &str, topic: &Topic) -> Vec<TopicPartition> {
    topic.partitions.iter().map(|it| TopicPartition::new(name, it.index)).collect()
}

/// Estimates the size of a record for each topic that is large enough. The keys of internal topics are not the user's.
fn record_bytes(snapshot: &Snapshot) -> BTreeMap<&str, f64> {
    let estimate = |name: &str, topic: &Topic| {
        let (mut records, mut copies) = (0.0, 0.0);
        for partition in &topic.partitions {
            let log = snapshot.first.offsets.get(&TopicPartition::new(name, partition.index))?;
            let count = log.high_watermark.saturating_sub(log.log_start) as f64;
            records += count;
            copies += count * partition.replicas.len() as f64;
        }
        let disks = snapshot.brokers.values().flat_map(|it| &it.disks);
        let bytes: f64 = disks.filter_map(|it| it.topic_bytes.get(name)).map(|it| *it as f64).sum();
        let size = (bytes / copies.max(1.0)).max(RECORD_BYTES_MIN);
        (records >= RECORDS_MIN as f64 && records * size >= BYTES_MIN).then_some(size)
    };
    let topics = snapshot.topics.iter().filter(|(_, it)| !it.is_internal && it.partitions.len() > 1);
    topics.filter_map(|(name, topic)| Some((name.as_str(), estimate(name, topic)?))).collect()
}

fn hot_partition(snapshot: &Snapshot, name: &str, record_bytes: f64) -> Option<Finding> {
    let all = partitions(name, &snapshot.topics[name]);
    let counts: Vec<i64> = all.iter().map(|it| snapshot.recent_writes.get(it).copied()).collect::<Option<_>>()?;
    let (partition, &count) = all.iter().zip(&counts).max_by_key(|(_, count)| **count)?;
    let (hot, total) = (count as f64, counts.iter().map(|it| *it as f64).sum::<f64>());
    let written = counts.iter().filter(|it| **it > 0).count();
    let bytes_min = if written >= WRITTEN_MIN { BYTES_MIN } else { BYTES_MIN_IF_FEW_WRITTEN };
    let is_enough = count >= RECORDS_MIN && hot * record_bytes >= bytes_min;
    let is_most = hot > total / 2.0 && hot >= RATIO_MIN * (total - hot) / (all.len() - 1) as f64;
    (is_enough && is_most).then(|| Finding {
        severity: Severity::Warning,
        kind: Kind::HotPartition,
        subject: Subject::partitions(vec![partition.clone()]),
        evidence: format!(
            "{partition} took {:.0} % of the {total} records that the topic's {} partitions got in the last {} \
             minutes. Its leader, and one consumer in each group, do most of the work.",
            100.0 * hot / total,
            all.len(),
            RECENT.as_secs() / 60
        ),
        advice: "Look for a frequent key, or for a producer that sets the partition, and choose keys with more \
                 distinct values. More partitions do not spread one key. If the records have no key, a very large \
                 batch.size has the same effect."
            .to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::doctor::snapshot::{Broker, Disk, Leader, Offsets, Partition};

    /// Builds a topic with two replicas. Each partition has a million older records, and these recent ones.
    fn written(counts: &[i64], record_bytes: u64) -> Snapshot {
        let (mut snapshot, mut topic, mut bytes) = (Snapshot::default(), Topic::default(), 0);
        for (index, count) in (0..).zip(counts) {
            let (name, end) = (TopicPartition::new("t", index), 1_000_000 + count);
            let (replicas, isr) = (vec![1, 2], vec![1, 2]);
            topic.partitions.push(Partition { index, leader: Leader::Broker(1), replicas, isr, offline: vec![] });
            snapshot
                .first
                .offsets
                .insert(name.clone(), Offsets { log_start: 0, last_stable: end, high_watermark: end });
            snapshot.recent_writes.insert(name, *count);
            bytes += end as u64 * record_bytes;
        }
        let disk = Disk { topic_bytes: [("t".into(), bytes)].into(), ..Disk::default() };
        snapshot.brokers = [1, 2].map(|id| (id, Broker { disks: vec![disk.clone()], ..Broker::default() })).into();
        snapshot.topics.insert("t".into(), topic);
        snapshot
    }

    #[test]
    fn a_partition_with_most_of_the_recent_writes_is_hot() {
        for (counts, expected) in [
            (&[1000, 15_000, 1000, 1000, 1000, 1000][..], "t-1 took 75 % of the 20000 records"),
            (&[0, 0, 200_000], "t-2 took 100 %"),
            (&[800_000, 200_000], "t-0 took 80 %"),
        ] {
            let findings = check(&written(counts, 100));
            assert!(findings.len() == 1 && findings[0].evidence.starts_with(expected), "{findings:?}");
        }
    }

    #[test]
    fn little_traffic_sticky_batches_and_mild_differences_are_not_findings() {
        for (why, counts, record_bytes) in [
            ("idle", &[0, 0, 0, 0][..], 100),
            ("a few default batches", &[8000, 1600, 1600, 1600], 10),
            ("a few batches of 1 MiB", &[30_000, 10_000, 0, 0, 0, 0], 100),
            ("a few large records", &[40, 5, 5, 5], 1 << 20),
            ("one of two always has most", &[700_000, 300_000], 100),
            ("less than half", &[400_000, 100_000, 100_000, 100_000, 100_000, 100_000], 100),
            ("one partition", &[1_000_000], 100),
        ] {
            assert_eq!(check(&written(counts, record_bytes)), [], "{why}");
        }
    }

    #[test]
    fn an_unread_partition_or_an_internal_topic_is_not_judged() {
        let mut unread = written(&[900_000, 0, 0], 100);
        let mut internal = unread.clone();
        assert_eq!(candidates(&unread).len(), 3);
        unread.recent_writes.remove(&TopicPartition::new("t", 2));
        internal.topics.get_mut("t").unwrap().is_internal = true;
        assert_eq!((check(&unread), check(&internal), candidates(&internal)), (vec![], vec![], vec![]));
    }
}
