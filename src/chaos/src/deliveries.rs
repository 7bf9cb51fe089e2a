//! Works out from the histories of all nodes which records went to which group.
//!
//! A Fetch names no group. A consumer reads its group's offsets just before it begins to fetch, so a reading is
//! attributed to the group whose offsets its client id has just read.

use crate::history::{Eviction, History, Origin, Reading, Resumption, Stamp};
use ottla_diagnostics::TopicPartition;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// How long after reading its offsets another group may still be about to fetch, in microseconds.
const FIRST_FETCH_TIME: Stamp = 5_000_000;

/// Each list has its oldest entry first.
#[derive(Debug, Default)]
pub(crate) struct Deliveries<'a> {
    pub nodes: Vec<&'a History>,
    by_client: BTreeMap<(&'a TopicPartition, &'a str), OfClient<'a>>,
    by_group: BTreeMap<&'a str, Vec<&'a Resumption>>,
}

#[derive(Debug, Default)]
struct OfClient<'a> {
    resumptions: Vec<&'a Resumption>,
    readings: Vec<&'a Reading>,
}

/// The readings of which one followed from a resumption. There are several if groups with one client id began together.
pub(crate) struct Candidates<'a> {
    pub readings: &'a [&'a Reading],
    /// Whether all of those groups have fetched.
    pub is_complete: bool,
}

impl<'a> Deliveries<'a> {
    pub(crate) fn new(nodes: impl IntoIterator<Item = &'a History>) -> Deliveries<'a> {
        let mut all = Deliveries { nodes: Vec::from_iter(nodes), ..Deliveries::default() };
        let mut readings = Vec::from_iter(all.nodes.iter().flat_map(|node| &node.readings));
        let mut resumptions = Vec::from_iter(all.nodes.iter().flat_map(|node| &node.resumptions));
        readings.sort_by_key(|it| it.at);
        resumptions.sort_by_key(|it| it.at);
        for it in readings {
            all.by_client.entry((&it.partition, &it.client_id)).or_default().readings.push(it);
        }
        for it in resumptions {
            all.by_client.entry((&it.partition, &it.client_id)).or_default().resumptions.push(it);
            all.by_group.entry(&it.group).or_default().push(it);
        }
        all
    }

    pub(crate) fn resumptions(&self, group: &str, period: Range<Stamp>) -> &[&'a Resumption] {
        within(self.by_group.get(group).map_or(&[], Vec::as_slice), period, |it| it.at)
    }

    /// Returns the readings that began in the period.
    pub(crate) fn readings(
        &self,
        partition: &'a TopicPartition,
        client_id: &'a str,
        period: Range<Stamp>,
    ) -> &[&'a Reading] {
        within(self.by_client.get(&(partition, client_id)).map_or(&[], |it| it.readings.as_slice()), period, |it| it.at)
    }

    pub(crate) fn readings_after(&self, resumption: &'a Resumption) -> &[&'a Reading] {
        self.readings(&resumption.partition, &resumption.client_id, resumption.at..Stamp::MAX)
    }

    /// Returns `None` if the client has not begun to fetch since.
    pub(crate) fn candidates(&self, own: &'a Resumption) -> Option<Candidates<'_>> {
        let later = self.readings_after(own);
        let of_client = self.by_client.get(&(&own.partition, own.client_id.as_str()))?;
        let first = later.first()?;
        let period = own.at.saturating_sub(FIRST_FETCH_TIME)..first.at;
        let others = within(&of_client.resumptions, period, |it| it.at).iter().filter(|it| it.group != own.group);
        // Going backwards, each reading before the resumption accounts for one group that began before that reading.
        let (mut seen, mut fetching, mut count) = (BTreeSet::new(), 0, 1);
        for other in others.rev().filter(|it| seen.insert(it.group.as_str())) {
            if within(&of_client.readings, other.at..own.at, |it| it.at).len() > fetching {
                fetching += 1;
            } else if other.committed.is_none_or(|offset| offset == first.first_offset) {
                count += 1;
            }
        }
        Some(Candidates { readings: &later[..count.min(later.len())], is_complete: later.len() >= count })
    }

    /// Returns how the client found the reading's first offset, or `None` if ListOffsets did not return that offset.
    pub(crate) fn origin(&self, reading: &Reading) -> Option<Origin> {
        let key = (reading.client_id.clone(), reading.partition.clone(), reading.first_offset);
        self.nodes.iter().filter_map(|node| node.listings.get(&key)).max().copied()
    }

    /// Returns the offsets from where the group resumed after the eviction, up to where the member had been.
    pub(crate) fn redelivered(&self, eviction: &'a Eviction) -> BTreeMap<&'a TopicPartition, Range<i64>> {
        let mut found = BTreeMap::new();
        for &resumption in self.resumptions(&eviction.group, eviction.at..eviction.until) {
            let partition = &resumption.partition;
            let committing = eviction.offsets.iter().find(|(it, _)| it == partition).map(|(_, offset)| *offset);
            let before = self.readings(partition, &eviction.client_id, eviction.group_formed_at..eviction.at);
            let end = committing.or_else(|| before.iter().filter_map(|it| it.received_end).max());
            if let Some((start, end)) = self.received_from(resumption, eviction.until).zip(end)
                && start < end
            {
                found.entry(partition).or_insert(start..end);
            }
        }
        found
    }

    /// Returns the offset from which the group has received records after the resumption.
    fn received_from(&self, resumption: &'a Resumption, until: Stamp) -> Option<i64> {
        let first_fetched = || {
            let candidates = self.candidates(resumption).filter(|it| it.is_complete)?;
            candidates.readings.iter().map(|it| it.first_offset).min()
        };
        let offset = resumption.committed.or_else(first_fetched)?;
        let readings = self.readings(&resumption.partition, &resumption.client_id, resumption.at..until);
        readings.iter().any(|it| it.first_offset == offset && it.received_end.is_some()).then_some(offset)
    }
}

fn within<T>(sorted: &[T], period: Range<Stamp>, time: impl Fn(&T) -> Stamp) -> &[T] {
    let rest = &sorted[sorted.partition_point(|it| time(it) < period.start)..];
    &rest[..rest.partition_point(|it| time(it) < period.end)]
}
