//! Committed offsets of the groups of one shard, with those of open transactions beside them.
//!
//! The store changes only by replaying records. Operations see the latest values, and OffsetFetch those at the high
//! watermark. A transactional offset becomes a regular committed offset when its commit marker is replayed.
//!
//! Not here: the validation of commits (`commit.rs`).

use super::versioned::Versioned;
use crate::runtime::TransactionResult;
use ottla_base::ids::Uuid;
use ottla_record::generated::group::OffsetCommitValue;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

/// The capacity that the queue of uncommitted changes keeps after a burst.
const UNCOMMITTED_CAPACITY: usize = 256;

/// One committed offset (`OffsetAndMetadata`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OffsetAndMetadata {
    /// The next offset to be consumed.
    pub offset: i64,
    /// The leader epoch is -1 when unknown.
    pub leader_epoch: i32,
    /// The client's own text.
    pub metadata: Arc<str>,
    /// Wall clock of the coordinator at the commit.
    pub commit_timestamp_ms: i64,
    /// The time of expiry, if the request gave a retention of its own (OffsetCommit 2 to 4).
    pub expire_timestamp_ms: Option<i64>,
    /// The topic id is zero when unknown.
    pub topic_id: Uuid,
    /// The offset of the record, or -1 before it is written. It keeps a transactional offset from overwriting a later
    /// non-transactional commit.
    pub record_offset: i64,
}

impl OffsetAndMetadata {
    /// The committed offset in the record at `record_offset`.
    pub(crate) fn from_record(record_offset: i64, value: OffsetCommitValue) -> OffsetAndMetadata {
        OffsetAndMetadata {
            offset: value.offset,
            leader_epoch: value.leader_epoch.max(-1),
            // Most clients send no text, and the default needs no allocation.
            metadata: if value.metadata.is_empty() { Arc::default() } else { value.metadata.into() },
            commit_timestamp_ms: value.commit_timestamp,
            expire_timestamp_ms: (value.expire_timestamp != -1).then_some(value.expire_timestamp),
            topic_id: value.topic_id,
            record_offset,
        }
    }
}

type Partitions<V> = BTreeMap<i32, V>;
type Topics<V> = BTreeMap<Arc<str>, Partitions<V>>;
type Groups<V> = BTreeMap<Arc<str>, Topics<V>>;

fn count<V>(topics: &Topics<V>) -> usize {
    topics.values().map(BTreeMap::len).sum()
}

/// All offsets of a shard.
#[derive(Debug, Default)]
pub struct OffsetStore {
    /// The values are boxed because about half of the slots of a B-tree are empty, and more for a small topic.
    stable: Groups<Box<Versioned<OffsetAndMetadata>>>,
    /// Offsets of open transactions, by producer.
    transactional: BTreeMap<i64, Groups<OffsetAndMetadata>>,
    /// The index of `transactional`: the producers that have an open offset, by partition.
    open: Groups<BTreeSet<i64>>,
    uncommitted: VecDeque<(i64, Arc<str>, Arc<str>, i32)>,
    high_watermark: i64,
}

impl OffsetStore {
    /// The latest offset.
    pub(crate) fn latest(&self, group: &str, topic: &str, partition: i32) -> Option<&OffsetAndMetadata> {
        self.stable.get(group)?.get(topic)?.get(&partition)?.latest()
    }

    /// The offset at the high watermark.
    pub(crate) fn committed(&self, group: &str, topic: &str, partition: i32) -> Option<&OffsetAndMetadata> {
        self.stable.get(group)?.get(topic)?.get(&partition)?.committed()
    }

    /// The offset at the chosen point.
    pub(crate) fn at(&self, group: &str, topic: &str, partition: i32, view: View) -> Option<&OffsetAndMetadata> {
        match view {
            View::Latest => self.latest(group, topic, partition),
            View::Committed => self.committed(group, topic, partition),
        }
    }

    /// Returns the number of a group's offsets, including those whose creation or deletion is still above the high
    /// watermark.
    pub fn count_of_group(&self, group: &str) -> usize {
        self.stable.get(group).map_or(0, count)
    }

    /// How many offsets wait for the end of a producer's transaction.
    pub(crate) fn count_of_transaction(&self, producer_id: i64) -> usize {
        self.transactional.get(&producer_id).map_or(0, |groups| groups.values().map(count).sum())
    }

    /// Every (topic, partition, offset) of a group at the chosen point, by topic and partition.
    pub fn of_group(
        &self,
        group: &str,
        view: View,
    ) -> impl Iterator<Item = (&Arc<str>, i32, &OffsetAndMetadata)> + use<'_> {
        self.stable.get(group).into_iter().flatten().flat_map(move |(topic, partitions)| {
            partitions.iter().filter_map(move |(partition, value)| {
                let value = match view {
                    View::Latest => value.latest(),
                    View::Committed => value.committed(),
                };
                value.map(|value| (topic, *partition, value))
            })
        })
    }

    /// Every (group, topic, partition, topic id) of the latest offsets of some topics. For a partition without such an
    /// offset, each open transaction that has one counts.
    pub(crate) fn of_topics<'a>(
        &'a self,
        is_asked_for: impl Fn(&str) -> bool + Copy + 'a,
    ) -> impl Iterator<Item = (&'a Arc<str>, &'a Arc<str>, i32, Uuid)> + 'a {
        let stable = in_topics(&self.stable, is_asked_for)
            .filter_map(|(group, topic, partition, value)| Some((group, topic, partition, value.latest()?.topic_id)));
        let open = self
            .transactional
            .values()
            .flat_map(move |groups| in_topics(groups, is_asked_for))
            .filter(|(group, topic, partition, _)| self.latest(group, topic, *partition).is_none());
        stable.chain(open.map(|(group, topic, partition, value)| (group, topic, partition, value.topic_id)))
    }

    /// Whether a transaction that is still open has an offset of this partition.
    pub(crate) fn is_open(&self, group: &str, topic: &str, partition: i32) -> bool {
        self.open
            .get(group)
            .and_then(|topics| topics.get(topic))
            .is_some_and(|partitions| partitions.contains_key(&partition))
    }

    /// Every (producer id, offset) that open transactions have for a partition.
    pub(crate) fn open_of_partition(
        &self,
        group: &str,
        topic: &str,
        partition: i32,
    ) -> impl Iterator<Item = (i64, &OffsetAndMetadata)> {
        let producers = self.open.get(group).and_then(|topics| topics.get(topic)?.get(&partition));
        producers.into_iter().flatten().filter_map(move |producer_id| {
            Some((*producer_id, self.transactional.get(producer_id)?.get(group)?.get(topic)?.get(&partition)?))
        })
    }

    /// Every (topic, partition) of a group of which an open transaction has an offset.
    pub fn open_of_group(&self, group: &str) -> impl Iterator<Item = (&Arc<str>, i32)> + use<'_> {
        self.open
            .get(group)
            .into_iter()
            .flatten()
            .flat_map(|(topic, partitions)| partitions.keys().map(move |partition| (topic, *partition)))
    }

    /// Replays an offset outside transactions; `None` is a tombstone, which also removes the partition's offsets from
    /// open transactions.
    pub(crate) fn put(
        &mut self,
        log_offset: i64,
        group: &str,
        topic: &str,
        partition: i32,
        value: Option<OffsetAndMetadata>,
    ) {
        if value.is_none() {
            self.clear_open(group, topic, partition);
            if self.latest(group, topic, partition).is_none() {
                return;
            }
        }
        let (group, topics) = entry(&mut self.stable, group);
        let (topic, partitions) = entry(topics, topic);
        if partitions.entry(partition).or_default().set(log_offset, value, self.high_watermark) {
            self.uncommitted.push_back((log_offset, group, topic, partition));
        } else {
            self.vacate(&group, &topic, partition);
        }
    }

    /// Replays an offset of an open transaction.
    pub(crate) fn put_transactional(
        &mut self,
        producer_id: i64,
        group: &str,
        topic: &str,
        partition: i32,
        value: OffsetAndMetadata,
    ) {
        let (_, topics) = entry(self.transactional.entry(producer_id).or_default(), group);
        let (_, partitions) = entry(topics, topic);
        partitions.insert(partition, value);
        let (_, topics) = entry(&mut self.open, group);
        let (_, partitions) = entry(topics, topic);
        partitions.entry(partition).or_default().insert(producer_id);
    }

    /// Replays the end of a producer's transaction.
    pub(crate) fn end_transaction(&mut self, marker_offset: i64, producer_id: i64, result: TransactionResult) {
        let Some(groups) = self.transactional.remove(&producer_id) else { return };
        for (group, topics) in groups {
            for (topic, partitions) in topics {
                for (partition, value) in partitions {
                    self.close(&group, &topic, partition, producer_id);
                    // An offset that was committed outside the transaction, after this record, stays.
                    let newer = self
                        .latest(&group, &topic, partition)
                        .is_none_or(|existing| value.record_offset > existing.record_offset);
                    if result == TransactionResult::Commit && newer {
                        self.put_stable(marker_offset, &group, &topic, partition, value);
                    }
                }
            }
        }
    }

    /// Advances the high watermark, which makes the changes below it visible to committed reads.
    pub(crate) fn commit(&mut self, high_watermark: i64) {
        self.high_watermark = high_watermark;
        while let Some((_, group, topic, partition)) =
            self.uncommitted.pop_front_if(|(offset, ..)| *offset < high_watermark)
        {
            let Some(partitions) = self.stable.get_mut(&group).and_then(|topics| topics.get_mut(&topic)) else {
                continue;
            };
            let Entry::Occupied(mut value) = partitions.entry(partition) else { continue };
            value.get_mut().commit(high_watermark);
            if value.get().is_vacant() {
                value.remove();
                if partitions.is_empty() {
                    prune(&mut self.stable, &group, &topic, partition);
                }
            }
        }
        if self.uncommitted.is_empty() {
            self.uncommitted.shrink_to(UNCOMMITTED_CAPACITY);
        }
    }

    fn put_stable(
        &mut self,
        log_offset: i64,
        group: &Arc<str>,
        topic: &Arc<str>,
        partition: i32,
        value: OffsetAndMetadata,
    ) {
        let partitions = self.stable.entry(group.clone()).or_default().entry(topic.clone()).or_default();
        if partitions.entry(partition).or_default().set(log_offset, Some(value), self.high_watermark) {
            self.uncommitted.push_back((log_offset, group.clone(), topic.clone(), partition));
        }
    }

    fn clear_open(&mut self, group: &str, topic: &str, partition: i32) {
        let producers = prune(&mut self.open, group, topic, partition).unwrap_or_default();
        for producer_id in producers {
            if let Some(groups) = self.transactional.get_mut(&producer_id) {
                prune(groups, group, topic, partition);
                if groups.is_empty() {
                    self.transactional.remove(&producer_id);
                }
            }
        }
    }

    fn close(&mut self, group: &str, topic: &str, partition: i32, producer_id: i64) {
        let producers =
            self.open.get_mut(group).and_then(|topics| topics.get_mut(topic)).and_then(|p| p.get_mut(&partition));
        if producers.is_some_and(|producers| {
            producers.remove(&producer_id);
            producers.is_empty()
        }) {
            prune(&mut self.open, group, topic, partition);
        }
    }

    fn vacate(&mut self, group: &str, topic: &str, partition: i32) {
        let value = self.stable.get(group).and_then(|topics| topics.get(topic)).and_then(|p| p.get(&partition));
        if value.is_some_and(|value| value.is_vacant()) {
            prune(&mut self.stable, group, topic, partition);
        }
    }
}

fn in_topics<'a, V>(
    groups: &'a Groups<V>,
    is_asked_for: impl Fn(&str) -> bool + 'a,
) -> impl Iterator<Item = (&'a Arc<str>, &'a Arc<str>, i32, &'a V)> + 'a {
    let topics = groups.iter().flat_map(|(group, topics)| topics.iter().map(move |(topic, of)| (group, topic, of)));
    topics
        .filter(move |(_, topic, _)| is_asked_for(topic))
        .flat_map(|(group, topic, of)| of.iter().map(move |(partition, value)| (group, topic, *partition, value)))
}

/// At which point of the log a read looks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum View {
    /// The end of the log.
    Latest,
    /// The high watermark.
    Committed,
}

/// Returns the map's shared key for `name` and its value, inserting a default value if there is none.
fn entry<'a, V: Default>(map: &'a mut BTreeMap<Arc<str>, V>, name: &str) -> (Arc<str>, &'a mut V) {
    let key = match map.get_key_value(name) {
        Some((key, _)) => key.clone(),
        None => Arc::from(name),
    };
    (key.clone(), map.entry(key).or_default())
}

/// Removes and returns a partition's entry. Also removes its topic and group if they become empty.
fn prune<V>(groups: &mut Groups<V>, group: &str, topic: &str, partition: i32) -> Option<V> {
    let topics = groups.get_mut(group)?;
    let partitions = topics.get_mut(topic)?;
    let removed = partitions.remove(&partition);
    if partitions.is_empty() {
        topics.remove(topic);
        if topics.is_empty() {
            groups.remove(group);
        }
    }
    removed
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_committed_offset_keeps_no_buffer_and_no_empty_text() {
        for count in [1_000, 10_000] {
            let mut store = OffsetStore::default();
            for partition in 0..count {
                let value = OffsetAndMetadata::from_record(partition.into(), OffsetCommitValue::default());
                store.put(partition.into(), "group", "topic", partition, Some(value));
            }
            store.commit(count.into());

            let bytes: usize = store.stable["group"]["topic"].values().map(|value| value.bytes()).sum();
            assert!(bytes <= 104 * count as usize, "{bytes} bytes for {count} offsets");
            let texts = store.of_group("group", View::Committed).map(|(_, _, value)| value.metadata.as_ptr());
            assert_eq!(BTreeSet::from_iter(texts).len(), 1);
            assert!(store.uncommitted.capacity() <= UNCOMMITTED_CAPACITY);
        }
    }
}
