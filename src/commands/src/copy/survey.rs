//! Reads both ends of each masked slice before the copy, to learn which names in its JSON are fields.
//!
//! Invariant: which records are read depends only on the slices, and not on the responses' sizes or order.

use super::cursor::{Cursor, Purpose};
use super::error::Result;
use super::lookups::CONCURRENT_REQUESTS;
use super::mask::{Census, Names};
use super::plan::Topic;
use super::reader::{Reader, Source};
use super::record::Record;
use super::schemas::{Schemas, TopicSchemas};
use std::ops::Range;

/// The offsets at each end of a topic, which its partitions share.
const OFFSETS: usize = 1000;
const PARTITION_OFFSETS_MIN: usize = 5;
/// This bounds the memory of their censuses.
const TOPICS_AT_ONCE: usize = 16;

pub(super) async fn find_fields(
    source: Source<'_>,
    mut topics: Vec<&mut Topic>,
    mut schemas: Option<&mut Schemas>,
) -> Result<Names> {
    let mut names = Names::default();
    for topics in topics.chunks_mut(TOPICS_AT_ONCE) {
        count(source, topics, schemas.as_deref_mut()).await?.iter().for_each(|it| it.find_fields(&mut names));
    }
    Ok(names)
}

async fn count(
    source: Source<'_>,
    topics: &mut [&mut Topic],
    mut schemas: Option<&mut Schemas>,
) -> Result<Vec<Census>> {
    let mut censuses = Vec::from_iter(topics.iter().map(|_| Census::default()));
    let mut known = Vec::from_iter(topics.iter().map(|_| TopicSchemas::default()));
    let mut samples = Vec::new();
    for (index, topic) in topics.iter().enumerate() {
        let filled = topic.partitions.iter().filter(|it| !it.slice.is_empty()).count();
        let wanted = (OFFSETS / filled.max(1)).max(PARTITION_OFFSETS_MIN) as i64;
        samples.extend(topic.partitions.iter().map(|it| Sample::new(index, it.slice.clone(), wanted)));
    }
    loop {
        let (mut cursors, mut sample_of) = (Vec::new(), Vec::new());
        for (partition, sample) in topics.iter_mut().flat_map(|it| &mut it.partitions).zip(&mut samples) {
            if let Some(offsets) = sample.next_offsets() {
                cursors.push(Cursor::new(offsets, partition, Purpose::Search));
                sample_of.push(sample);
            }
        }
        if cursors.is_empty() {
            return Ok(censuses);
        }
        let mut reader = Reader::new(source, cursors);
        while let Some(chunks) = reader.next().await? {
            let cursors = Vec::from_iter(chunks.iter().map(|(cursor, _)| *cursor));
            let chunks = Vec::from_iter(chunks.into_iter().map(|(cursor, chunk)| (sample_of[cursor].topic, chunk)));
            if let Some(schemas) = &mut schemas {
                for group in chunks.chunks(CONCURRENT_REQUESTS) {
                    schemas.resolve(&mut known, group).await?;
                }
            }
            for (cursor, (topic, chunk)) in cursors.into_iter().zip(chunks) {
                let (census, records) = (&mut censuses[topic], &mut sample_of[cursor].records);
                chunk.for_each(|record| {
                    *records += 1;
                    let position = (record.partition.partition, record.offset);
                    Record::with(record, &known[topic].resolved, |it| census.add(position, it.parts(), it.headers));
                    Ok(())
                })?;
            }
        }
    }
}

/// What is read of one partition.
struct Sample {
    topic: usize,
    unread: Range<i64>,
    /// The number of offsets to read at each end, and the number of records that is enough.
    wanted: i64,
    records: i64,
    rounds: u32,
}

impl Sample {
    fn new(topic: usize, slice: Range<i64>, wanted: i64) -> Sample {
        Sample { topic, unread: slice, wanted, records: 0, rounds: 0 }
    }

    /// Takes offsets from the start and the end in turns. If compaction has left too few records there, takes more.
    fn next_offsets(&mut self) -> Option<Range<i64>> {
        let Range { start, end } = self.unread;
        if start >= end || (self.rounds >= 2 && self.records >= self.wanted) {
            return None;
        }
        let (count, is_start) =
            (self.wanted.saturating_mul(8i64.saturating_pow(self.rounds / 2)), self.rounds.is_multiple_of(2));
        self.rounds += 1;
        let (taken, rest) = match is_start {
            _ if (end - start) / 2 <= count => (start..end, end..end),
            true => (start..start + count, start + count..end),
            false => (end - count..end, start..end - count),
        };
        self.unread = rest;
        Some(taken)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_ends_are_read_and_more_only_if_they_have_few_records() {
        let read = |slice, records| {
            let mut sample = Sample { records, ..Sample::new(0, slice, 10) };
            Vec::from_iter(std::iter::from_fn(|| sample.next_offsets()).map(|it| (it.start, it.end)))
        };
        assert_eq!((read(5..5, 0), read(5..25, 20)), (vec![], vec![(5, 25)]));
        assert_eq!(read(0..1000, 20), [(0, 10), (990, 1000)]);
        assert_eq!(read(0..1000, 3), [(0, 10), (990, 1000), (10, 90), (910, 990), (90, 910)]);
    }
}
