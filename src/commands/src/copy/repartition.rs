//! Moves the records of a topic to the partitions of their masked keys, and translates group offsets.
//!
//! The partitioner is known only at the end, so the lines are first written with their old positions. If records move,
//! the partitions are merged as Kafka Streams reads them: the one whose next record has the lowest timestamp comes first.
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
use ottla_client::{Committed, TopicPartition};
use std::collections::{BTreeMap, VecDeque};
use std::io::{self, BufRead, BufReader, Read};

/// The size of the read buffers of all source partitions.
const READ_BYTES_MAX: usize = 8 << 20;

/// For each source partition, a spooled [`Head`] for every line.
#[derive(Default)]
pub(super) struct Sources(BTreeMap<i32, PartId>);

/// The timestamp, the offset and the `Targets` of a record.
type Head = [i64; 5];

impl Sources {
    /// Precondition: this is called for all records of a topic, or for none.
    pub(super) fn append(
        &mut self,
        spool: &mut Spool,
        dir: &mut Directory,
        partition: i32,
        timestamp: i64,
        offset: i64,
        targets: Targets,
    ) -> Result<()> {
        let part = *self.0.entry(partition).or_insert_with(|| spool.add());
        let [murmur2, crc32, fnv1a] = targets.map(i64::from);
        let head: Head = [timestamp, offset, murmur2, crc32, fnv1a];
        spool.append(dir, part, head.map(i64::to_le_bytes).as_flattened())
    }

    /// With a partitioner, this rewrites the lines in `files`, and replaces the topic's slices and its groups' offsets.
    pub(super) async fn finish(
        mut self,
        spool: &mut Spool,
        dir: &mut Directory,
        files: &mut Files,
        partitioner: Option<Partitioner>,
        topic: &mut Topic,
        groups: &mut Groups,
    ) -> Result<()> {
        let Some(partitioner) = partitioner else {
            return self.0.into_values().try_for_each(|part| spool.take(dir, part).remove(dir));
        };
        let buffer_bytes = (READ_BYTES_MAX / 2 / self.0.len().max(1)).min(WRITE_BYTES);
        let (mut moves, mut queue, mut text) = (Moves::new(partitioner, topic, groups), Queue::new(), Vec::new());
        for (source, parts) in files.take() {
            let heads = self.0.remove(&source).expect("every line has a head");
            let heads = BufReader::with_capacity(buffer_bytes, spool.take(dir, heads));
            let mut parts = VecDeque::from_iter(parts.into_iter().map(|part| spool.take(dir, part)));
            let lines = BufReader::with_capacity(buffer_bytes, parts.pop_front().expect("a partition has a part"));
            enqueue(&mut queue, dir, source, Box::new(Stream { heads, lines, parts }))?;
        }
        while let Some(((_, source), ([_, offset, targets @ ..], mut stream))) = queue.pop_first() {
            let (partition, offset) = moves.place(source, offset, targets.map(|it| it as i32));
            text.clear();
            line::read_moved(&mut stream.lines, partition, offset, &mut text).map_err(failure(dir.root()))?;
            files.append(spool, dir, partition, &text)?;
            enqueue(&mut queue, dir, source, stream)?;
            // A signal can cancel the copy only while it yields.
            tokio::task::coop::consume_budget().await;
        }
        moves.finish(topic);
        Ok(())
    }
}

/// The remaining records of a source partition.
struct Stream {
    heads: BufReader<PartReader>,
    lines: BufReader<PartReader>,
    /// The parts that follow `lines`.
    parts: VecDeque<PartReader>,
}

/// The next record of each source partition, by timestamp and partition.
type Queue = BTreeMap<(i64, i32), (Head, Box<Stream>)>;

fn enqueue(queue: &mut Queue, dir: &mut Directory, source: i32, mut stream: Box<Stream>) -> Result<()> {
    let is_part_read = stream.lines.fill_buf().map_err(failure(dir.root()))?.is_empty();
    if is_part_read {
        stream.lines.get_ref().remove(dir)?;
        if let Some(next) = stream.parts.pop_front() {
            *stream.lines.get_mut() = next;
        } else {
            return stream.heads.get_ref().remove(dir);
        }
    }
    let head = read_head(&mut stream.heads).map_err(failure(dir.root()))?;
    queue.insert((head[0], source), (head, stream));
    Ok(())
}

fn read_head(reader: &mut BufReader<PartReader>) -> io::Result<Head> {
    let mut head = Head::default().map(i64::to_le_bytes);
    reader.read_exact(head.as_flattened_mut())?;
    Ok(head.map(i64::from_le_bytes))
}

/// Assigns the new positions of a topic's records.
struct Moves<'a> {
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
    fn new(partitioner: Partitioner, topic: &Topic, groups: &'a mut Groups) -> Moves<'a> {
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
    fn finish(self, topic: &mut Topic) {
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
