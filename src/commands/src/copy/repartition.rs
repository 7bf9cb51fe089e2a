//! `--repartition`: moves the records of a topic to the partitions of their masked keys, and translates group offsets.
//!
//! The masked lines of each source partition are spooled, because the partitioner is known only at the end. They are
//! then merged as Kafka Streams reads partitions: the one whose next record has the lowest timestamp comes first.
//!
//! Invariants
//! - Two records of one source partition keep their order if they share a partition afterwards.
//! - A group skips no record that it had not consumed.

use super::directory::{Directory, failure};
use super::error::Result;
use super::files::Files;
use super::groups::Groups;
use super::line;
use super::placement::{Partitioner, Targets};
use super::plan::Topic;
use super::progress::note;
use super::spool::{PartId, PartReader, Spool, WRITE_BYTES};
use crate::words::counted;
use ottla_client::consumer::ConsumerRecord;
use ottla_client::{Committed, TopicPartition};
use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, Read};

/// The size of the read buffers of all source partitions.
const READ_BYTES_MAX: usize = 8 << 20;

/// The spooled records of each source partition.
#[derive(Default)]
pub(super) struct Sources(BTreeMap<i32, PartId>);

/// What precedes a spooled line: its timestamp, its offset, and its `Targets`.
type Head = [i64; 5];

impl Sources {
    /// `content` is a line without its position.
    pub(super) fn append(
        &mut self,
        spool: &mut Spool,
        dir: &mut Directory,
        record: &ConsumerRecord<'_>,
        targets: Targets,
        content: &[u8],
    ) -> Result<()> {
        let part = *self.0.entry(record.partition.partition).or_insert_with(|| spool.add());
        let [murmur2, crc32, fnv1a] = targets.map(i64::from);
        let head: Head = [record.timestamp, record.offset, murmur2, crc32, fnv1a];
        spool.append(dir, part, head.map(i64::to_le_bytes).as_flattened())?;
        spool.append(dir, part, content)
    }

    /// Passes all records to `files`. Without `moves`, they keep their partitions and offsets.
    pub(crate) async fn merge(
        self,
        spool: &mut Spool,
        dir: &mut Directory,
        files: &mut Files,
        mut moves: Option<&mut Moves<'_>>,
    ) -> Result<()> {
        let buffer_bytes = (READ_BYTES_MAX / self.0.len().max(1)).min(WRITE_BYTES);
        let (mut queue, mut text) = (Queue::new(), Vec::new());
        for (source, part) in self.0 {
            enqueue(&mut queue, dir, source, Box::new(BufReader::with_capacity(buffer_bytes, spool.take(dir, part))))?;
        }
        while let Some(((_, source), ([_, offset, targets @ ..], mut reader))) = queue.pop_first() {
            let targets = targets.map(|it| it as i32);
            let (partition, offset) = moves.as_mut().map_or((source, offset), |it| it.place(source, offset, targets));
            text.clear();
            line::write_position(partition, offset, &mut text)
                .and_then(|()| reader.read_until(b'\n', &mut text))
                .map_err(failure(dir.root()))?;
            files.append(spool, dir, partition, &text)?;
            enqueue(&mut queue, dir, source, reader)?;
            // A signal can cancel the copy only while it yields.
            tokio::task::coop::consume_budget().await;
        }
        Ok(())
    }
}

/// The next record of each source partition, by timestamp and partition.
type Queue = BTreeMap<(i64, i32), (Head, Box<BufReader<PartReader>>)>;

fn enqueue(queue: &mut Queue, dir: &mut Directory, source: i32, mut reader: Box<BufReader<PartReader>>) -> Result<()> {
    let Some(head) = read_head(&mut reader).map_err(failure(dir.root()))? else { return reader.get_ref().remove(dir) };
    queue.insert((head[0], source), (head, reader));
    Ok(())
}

fn read_head(reader: &mut BufReader<PartReader>) -> io::Result<Option<Head>> {
    if reader.fill_buf()?.is_empty() {
        return Ok(None);
    }
    let mut head = Head::default().map(i64::to_le_bytes);
    reader.read_exact(head.as_flattened_mut())?;
    Ok(Some(head.map(i64::from_le_bytes)))
}

/// Assigns the new positions of a topic's records.
pub(crate) struct Moves<'a> {
    partitioner: Partitioner,
    ends: Vec<i64>,
    groups: Vec<Group<'a>>,
}

struct Group<'a> {
    name: &'a str,
    offsets: &'a mut BTreeMap<TopicPartition, Committed>,
    /// The committed offset of each source partition.
    old: Vec<Option<i64>>,
    /// The offset of the first record in each new partition that the group has not consumed.
    new: Vec<i64>,
    /// The number of consumed records after those offsets.
    repeated: usize,
}

impl<'a> Moves<'a> {
    pub(crate) fn new(partitioner: Partitioner, topic: &Topic, groups: &'a mut Groups) -> Moves<'a> {
        let ends = vec![0; topic.partitions.len()];
        let groups = Vec::from_iter(groups.iter_mut().filter_map(|(name, offsets)| {
            let committed = |index: usize| Some(offsets.get(&TopicPartition::new(&topic.name, index as i32))?.offset);
            let old = Vec::from_iter((0..ends.len()).map(committed));
            old.iter().any(Option::is_some).then(|| Group { name, offsets, old, new: ends.clone(), repeated: 0 })
        }));
        Moves { partitioner, ends, groups }
    }

    fn place(&mut self, source: i32, old_offset: i64, targets: Targets) -> (i32, i64) {
        let target = targets[self.partitioner as usize];
        let offset = self.ends[target as usize];
        self.ends[target as usize] += 1;
        for group in self.groups.iter_mut().filter(|it| it.old[source as usize].is_some_and(|next| old_offset < next)) {
            if group.new[target as usize] == offset {
                group.new[target as usize] += 1;
            } else {
                group.repeated += 1;
            }
        }
        (target, offset)
    }

    /// Replaces the topic's slices and the groups' offsets.
    pub(crate) fn finish(self, topic: &mut Topic) {
        for partition in &mut topic.partitions {
            partition.slice = 0..self.ends[partition.name.partition as usize];
        }
        for Group { name, offsets, new, repeated, .. } in self.groups {
            // The metadata describes the old position. Kafka Streams keeps the partition's time there.
            offsets.extend((0..).zip(new).map(|(index, offset)| {
                (
                    TopicPartition::new(&topic.name, index),
                    Committed { offset, leader_epoch: -1, metadata: String::new() },
                )
            }));
            note(&format!(
                "Group {name} has new offsets in topic {}, without metadata. It skips no record, and reads {} again.",
                topic.name,
                counted(repeated, "record")
            ));
        }
    }
}
