//! Decides whether evicting a member would deliver records again, and how to keep its group from skipping any.
//!
//! A consumer with `auto.offset.reset=latest`, which is the default, skips records if it rejoins before its group has
//! committed an offset. No application code could prevent that. So the offset at which such a consumer began to fetch is
//! committed for it first. If that offset is uncertain, the group is left alone.

use crate::deliveries::{Candidates, Deliveries};
use crate::history::{Eviction, History, Origin, Resumption, Spared, Stamp};
use ottla_diagnostics::TopicPartition;
use std::collections::{BTreeMap, BTreeSet};

/// An eviction can miss, for example if it hits an idle member that has the same client id as a busy one.
const TRIES_MAX: usize = 3;
/// How long to wait for the first fetch of another group with the same client id, in microseconds.
const OTHER_GROUP_WAIT: Stamp = 1_000_000;

/// The committed offset of each partition that a group subscribes to.
pub type Committed = BTreeMap<TopicPartition, Option<i64>>;

/// One group, as all nodes together have seen it since the last reset.
#[derive(Debug)]
pub struct GroupView<'a> {
    name: &'a str,
    committed: &'a Committed,
    deliveries: Deliveries<'a>,
    evictions: Vec<&'a Eviction>,
    formed_at: Stamp,
    now: Stamp,
}

/// Where a group began in a partition that has no committed offset.
#[derive(Clone, Copy)]
struct Start {
    offset: i64,
    /// Whether the consumer would return to this offset by itself.
    is_repeatable: bool,
}

/// Where a group would resume after a rebalance.
#[derive(Debug, Default)]
pub struct Positions {
    offsets: BTreeMap<TopicPartition, i64>,
    /// The offsets that must be committed first.
    pub to_commit: Vec<(TopicPartition, i64)>,
}

impl Positions {
    pub fn is_before(&self, partition: &TopicPartition, offset: i64) -> bool {
        self.offsets.get(partition).is_some_and(|position| *position < offset)
    }
}

impl<'a> GroupView<'a> {
    /// `nodes` are the results of [`History::about`].
    pub fn new(name: &'a str, committed: &'a Committed, nodes: &'a [History], now_ms: i64) -> GroupView<'a> {
        let formed_at = nodes.iter().filter_map(|node| node.groups.get(&name.to_owned())).map(|it| it.formed_at).max();
        let evictions = nodes.iter().flat_map(|node| &node.evictions).collect();
        let (deliveries, now) = (Deliveries::new(nodes), now_ms.saturating_mul(1000));
        GroupView { name, committed, deliveries, evictions, formed_at: formed_at.unwrap_or(0), now }
    }

    /// Whether the group has yet to receive a record twice, and another eviction is worth trying.
    pub fn needs_eviction(&self) -> bool {
        self.evictions.len() < TRIES_MAX && self.evictions.iter().all(|it| self.deliveries.redelivered(it).is_empty())
    }

    pub fn was_evicted_at_commit(&self) -> bool {
        self.evictions.iter().any(|it| !it.offsets.is_empty())
    }

    pub fn positions(&self) -> Result<Positions, Spared> {
        let mut first = BTreeMap::new();
        for &it in self.deliveries.resumptions(self.name, self.formed_at..Stamp::MAX) {
            // A client that only monitors the group reads its offsets too, but never fetches.
            if it.committed.is_none() && !self.deliveries.readings_after(it).is_empty() {
                first.entry(&it.partition).or_insert(it);
            }
        }
        let (mut positions, mut unfetched, mut repeatable) = (Positions::default(), BTreeSet::new(), BTreeSet::new());
        for (partition, committed) in self.committed {
            let start = first.get(partition).map(|it| self.start(it));
            if matches!(start, Some(Ok(Start { is_repeatable: true, .. }))) {
                repeatable.insert(&partition.topic);
            }
            if let Some(offset) = committed {
                positions.offsets.insert(partition.clone(), *offset);
            } else if let Some(Start { offset, is_repeatable }) = start.transpose()? {
                positions.offsets.insert(partition.clone(), offset);
                positions.to_commit.extend((!is_repeatable).then(|| (partition.clone(), offset)));
            } else {
                unfetched.insert(&partition.topic);
            }
        }
        // A consumer has the same reset policy for all partitions of a topic.
        if unfetched.is_subset(&repeatable) { Ok(positions) } else { Err(Spared::UnknownStart) }
    }

    fn start(&self, resumption: &'a Resumption) -> Result<Start, Spared> {
        let is_remembered = self.deliveries.nodes.iter().all(|node| node.forgotten_until <= self.formed_at);
        let candidates =
            self.deliveries.candidates(resumption).filter(|_| is_remembered).ok_or(Spared::UnknownStart)?;
        let first = candidates.readings.first().ok_or(Spared::UnknownStart)?;
        let (offset, origin) = (first.first_offset, self.deliveries.origin(first));
        let is_log_start = offset == 0 || origin == Some(Origin::LogStart);
        if origin.is_none() && !is_log_start {
            return Err(Spared::UnknownStart);
        }
        // Any later reading could be the group's own. The result must skip no record in that case either.
        // The order of two nodes' stamps within a millisecond is unknown.
        let from = resumption.at - resumption.at % 1000;
        let later = self.deliveries.readings(&resumption.partition, &resumption.client_id, from..Stamp::MAX);
        let agree = candidates.readings.iter().all(|it| it.first_offset == offset)
            && later.iter().all(|it| it.first_offset >= offset);
        let is_certain = candidates.is_complete || is_log_start && self.has_waited(&candidates);
        if !(agree && is_certain) {
            return Err(Spared::SharedClientId);
        }
        let is_repeatable = origin == Some(Origin::LogStart)
            && candidates.is_complete
            && later.iter().all(|it| self.deliveries.origin(it) != Some(Origin::Moving));
        Ok(Start { offset, is_repeatable })
    }

    fn has_waited(&self, candidates: &Candidates<'_>) -> bool {
        candidates.readings.iter().any(|it| self.now.saturating_sub(it.at) >= OTHER_GROUP_WAIT)
    }

    /// Whether the client has received records since the group's last eviction, up to an offset that `counts` accepts.
    pub fn has_received_records(&self, client_id: &'a str, counts: impl Fn(&TopicPartition, i64) -> bool) -> bool {
        let since = self.evictions.iter().map(|it| it.at).fold(self.formed_at, Stamp::max);
        let has_received = |partition: &'a TopicPartition, since: Stamp| {
            let readings = self.deliveries.readings(partition, client_id, since..Stamp::MAX);
            readings.iter().filter_map(|it| it.received_end).any(|end| counts(partition, end))
        };
        if since == 0 {
            // The member has stayed connected through a reset, so it does not read its offsets again.
            return self.committed.keys().any(|partition| has_received(partition, since));
        }
        let has_fetched = |it| self.deliveries.candidates(it).is_some_and(|it| it.is_complete || self.has_waited(&it));
        let resumptions = self.deliveries.resumptions(self.name, since..Stamp::MAX);
        resumptions.iter().any(|&it| it.client_id == client_id && has_received(&it.partition, it.at) && has_fetched(it))
    }
}

#[cfg(test)]
mod tests;
