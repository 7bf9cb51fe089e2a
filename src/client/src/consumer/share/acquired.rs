//! The records that one ShareFetch has acquired from a partition, and their pending acknowledgements. No I/O is done
//! here.
//!
//! The broker sends complete batches, but the member has acquired only the listed offsets. Some of those are gaps:
//! transaction markers, or records that compaction has removed.

use super::AcknowledgeType;
use crate::consumer::unread::{Position, Unread};
use crate::consumer::{ConsumerConfig, ConsumerRecord, Visit};
use crate::{Result, TopicPartition};
use ottla_base::ids::Uuid;
use ottla_protocol::messages::share_fetch_response::{AcquiredRecords, PartitionData};
use std::collections::BTreeMap;
use std::ops::ControlFlow;

#[derive(Debug)]
pub(super) struct Acquired {
    pub topic_id: Uuid,
    partition: TopicPartition,
    unread: Unread,
    position: Position,
    /// The acquired offsets that have not been delivered yet, in descending order.
    ranges: Vec<AcquiredRecords>,
    pub acknowledgements: Acknowledgements,
}

impl Acquired {
    pub(super) fn new(
        topic_id: Uuid,
        partition: TopicPartition,
        data: PartitionData,
        config: &ConsumerConfig,
    ) -> Acquired {
        let mut ranges = data.acquired_records;
        ranges.retain(|range| range.first_offset <= range.last_offset);
        ranges.sort_unstable_by_key(|range| std::cmp::Reverse(range.first_offset));
        Acquired {
            topic_id,
            partition,
            unread: Unread::of_batches(data.records.unwrap_or_default(), config),
            position: Position { offset: 0, epoch: -1 },
            ranges,
            acknowledgements: Acknowledgements::default(),
        }
    }

    /// Passes records to `visit` until it returns `Break` or none is left.
    pub(super) fn read(&mut self, visit: Visit) -> Result<ControlFlow<()>> {
        let Acquired { ranges, acknowledgements, .. } = self;
        let flow = self.unread.read(&self.partition, &mut self.position, &mut |record| {
            acknowledge_gaps(ranges, record.offset, acknowledgements);
            let Some(range) = ranges.last_mut().filter(|range| range.first_offset == record.offset) else {
                return ControlFlow::Continue(());
            };
            let delivery_count = Some(range.delivery_count);
            range.first_offset = record.offset.saturating_add(1);
            ranges.pop_if(|range| range.last_offset == record.offset);
            visit(&ConsumerRecord { delivery_count, ..*record })
        })?;
        if flow.is_continue() {
            acknowledge_gaps(ranges, i64::MAX, acknowledgements);
        }
        Ok(flow)
    }
}

/// Acknowledges the remaining offsets below `end` as gaps.
fn acknowledge_gaps(ranges: &mut Vec<AcquiredRecords>, end: i64, acknowledgements: &mut Acknowledgements) {
    while let Some(range) = ranges.last_mut().filter(|range| range.first_offset < end) {
        acknowledgements.add(range.first_offset, range.last_offset.min(end - 1), AcknowledgeType::Gap);
        range.first_offset = end;
        ranges.pop_if(|range| range.last_offset < end);
    }
}

/// Maps the first offset of each range to its last offset and acknowledge type.
#[derive(Debug, Default)]
pub(super) struct Acknowledgements(BTreeMap<i64, (i64, AcknowledgeType)>);

impl Acknowledgements {
    /// Acknowledges the offsets `first..=last`. Precondition: none of them was added before.
    pub(super) fn add(&mut self, first: i64, last: i64, kind: AcknowledgeType) {
        match self.0.range_mut(..first).next_back() {
            Some((_, before)) if *before == (first - 1, kind) => before.0 = last,
            _ => drop(self.0.insert(first, (last, kind))),
        }
    }

    /// Returns the first offset, last offset and acknowledge type of each range, in ascending order.
    pub(super) fn ranges(&self) -> impl Iterator<Item = (i64, i64, AcknowledgeType)> {
        self.0.iter().map(|(first, (last, kind))| (*first, *last, *kind))
    }
}

#[cfg(test)]
mod tests {
    use super::AcknowledgeType::{Accept, Gap};
    use super::*;
    use ottla_record::batch::BatchBuilder;

    /// Builds a fetch result with a two-record batch at each offset in `batches`.
    fn acquired(batches: &[i64], ranges: &[(i64, i64, i16)]) -> Acquired {
        let batch = |offset: &i64| {
            BatchBuilder::new(*offset).append_kv(0, None, None).append_kv(0, None, None).build().unwrap()
        };
        let range = |&(first_offset, last_offset, delivery_count): &(i64, i64, i16)| {
            AcquiredRecords::default()
                .with_first_offset(first_offset)
                .with_last_offset(last_offset)
                .with_delivery_count(delivery_count)
        };
        let data = PartitionData::default()
            .with_records(Some(batches.iter().flat_map(batch).collect()))
            .with_acquired_records(ranges.iter().map(range).collect());
        let config = ConsumerConfig::new(&[("bootstrap.servers".into(), "localhost:1".into())].into()).unwrap();
        Acquired::new(Uuid::nil(), TopicPartition::new("t", 0), data, &config)
    }

    /// Reads up to `count` records, and returns the offset and delivery count of each.
    fn read(acquired: &mut Acquired, count: usize) -> Vec<(i64, i16)> {
        let mut seen = Vec::new();
        let visit = &mut |record: &ConsumerRecord<'_>| {
            seen.push((record.offset, record.delivery_count.unwrap()));
            if seen.len() < count { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        };
        let _ = acquired.read(visit).unwrap();
        seen
    }

    #[test]
    fn only_acquired_records_are_delivered_and_missing_offsets_are_gaps() {
        let mut acquired = acquired(&[0, 5, 7], &[(1, 5, 2), (7, 10, 1)]);
        let seen = read(&mut acquired, 9);
        assert_eq!(seen, [(1, 2), (5, 2), (7, 1), (8, 1)]);
        seen.iter().for_each(|(offset, _)| acquired.acknowledgements.add(*offset, *offset, Accept));
        let expected = [(1, 1, Accept), (2, 4, Gap), (5, 5, Accept), (7, 8, Accept), (9, 10, Gap)];
        assert_eq!(Vec::from_iter(acquired.acknowledgements.ranges()), expected);
    }

    #[test]
    fn undelivered_records_are_not_gaps() {
        let mut acquired = acquired(&[0, 2], &[(0, 3, 1)]);
        assert_eq!(read(&mut acquired, 1), [(0, 1)]);
        assert_eq!(acquired.acknowledgements.ranges().next(), None);
        assert_eq!(read(&mut acquired, 9), [(1, 1), (2, 1), (3, 1)]);
    }
}
