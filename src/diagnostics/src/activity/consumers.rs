//! Finds the consumer and the group behind each fetch.
//!
//! A Fetch names no group, and many consumers share a default client id. But a consumer asks its coordinator for the
//! committed offset just before it begins to fetch a partition. So each such lookup explains one reader, and the
//! connection to the coordinator tells the consumers of a group apart. For a member that never asks, its assignment
//! takes the place of the lookup.

use super::facts::{Entry, Lookup, Read};
use super::history::{ConnectionId, History};
use crate::event::Client;
use std::collections::{BTreeMap, BTreeSet};

/// The number of a partition's most recent lookups that can explain a fetch. It keeps the work linear.
const CANDIDATES_MAX: usize = 200;

/// A group, and a connection to its coordinator.
type Member<'a> = (&'a str, ConnectionId);

#[derive(Debug)]
pub(super) struct Consumer<'a> {
    pub client: &'a Client,
    pub group: Option<&'a str>,
    /// Whether it has started at an offset that its group had committed.
    pub has_resumed: bool,
    pub reads: Vec<&'a Entry<Read>>,
}

impl<'a> Consumer<'a> {
    fn identity(&self, read: &Read) -> Identity<'a> {
        (self.client, self.group, self.group.is_none().then_some(read.connection))
    }
}

/// Recognizes a consumer in another topic: by its client, and by its group or else its connection.
type Identity<'a> = (&'a Client, Option<&'a str>, Option<u64>);

/// The consumers and share groups that have received records of any topic. It is normal that they wait in vain in other
/// topics, such as those for retries.
#[derive(Debug, Default)]
pub(super) struct Busy<'a> {
    consumers: BTreeSet<Identity<'a>>,
    share_groups: BTreeSet<&'a str>,
}

impl<'a> Busy<'a> {
    pub(super) fn add(&mut self, history: &History<'a>, consumers: &[Consumer<'a>]) {
        for consumer in consumers {
            let reads = consumer.reads.iter().filter(|it| !it.fact.offsets.is_empty());
            self.consumers.extend(reads.map(|it| consumer.identity(&it.fact)));
        }
        let shares = history.shares.iter().copied().filter(|it| it.fact.counts.acquired > 0);
        self.share_groups.extend(shares.map(|it| it.fact.group.as_str()));
    }

    pub(super) fn has(&self, consumer: &Consumer<'a>) -> bool {
        consumer.reads.iter().all(|it| self.consumers.contains(&consumer.identity(&it.fact)))
    }

    pub(super) fn has_share_group(&self, group: &str) -> bool {
        self.share_groups.contains(group)
    }
}

/// Returns the consumers that have fetched since the mark, in the order in which they began. `closed` has the times at
/// which connections were closed.
pub(super) fn of<'a>(history: &History<'a>, closed: &BTreeMap<ConnectionId, i64>, since: i64) -> Vec<Consumer<'a>> {
    let mut matcher = Matcher { history, closed, last_reads: BTreeMap::new() };
    let mut members = BTreeMap::new();
    let mut positions = BTreeMap::new();
    let mut consumers = Vec::new();
    for &(connection, entry) in &history.reads {
        let read = &entry.fact;
        let member = members.get(&connection).copied().or_else(|| matcher.member_of(connection, read));
        if let Some(member) = member {
            members.insert(connection, member);
            matcher.last_reads.insert((member, read.partition.index), (connection, read));
        }
        if entry.mark >= since {
            let at = *positions.entry((&read.client, member)).or_insert_with(|| {
                let group = member.map(|(group, _)| group);
                consumers.push(Consumer { client: &read.client, group, has_resumed: false, reads: Vec::new() });
                consumers.len() - 1
            });
            consumers[at].reads.push(entry);
            consumers[at].has_resumed |=
                matcher.candidates(read).any(|it| Some(it.0) == member && it.1.committed == Some(read.offsets.start));
        }
    }
    consumers
}

struct Matcher<'a, 'b> {
    history: &'b History<'a>,
    closed: &'b BTreeMap<ConnectionId, i64>,
    last_reads: BTreeMap<(Member<'a>, i32), (ConnectionId, &'a Read)>,
}

impl<'a> Matcher<'a, '_> {
    fn member_of(&self, (node, _): ConnectionId, read: &Read) -> Option<Member<'a>> {
        let (index, from) = (read.partition.index, read.offsets.start);
        // A consumer needs no lookup to reconnect, or to follow the leader to another node.
        let continues = |(connection, last): &(ConnectionId, &Read)| {
            let has_moved = connection.0 != node || self.closed.get(connection).is_some_and(|ms| *ms <= read.began_ms);
            has_moved && (last.offsets.start..=last.offsets.end).contains(&from)
        };
        let ranked = self.candidates(read).filter_map(|(member @ (group, connection), lookup)| {
            let is_connected = self.closed.get(&connection).is_none_or(|ms| *ms >= read.began_ms);
            let commit = self.history.commits.get(group).and_then(|it| it.get(&index));
            let is_running = is_connected || commit.is_some_and(|it| it.time_ms > read.began_ms);
            let rank = match self.last_reads.get(&(member, index)) {
                _ if !is_running => return None,
                None if lookup.committed == Some(from) => 0,
                None if lookup.committed.is_none() && !lookup.is_assignment => 1,
                Some(last) if continues(last) => 2,
                // The consumer has chosen its own offset.
                None if is_connected => 3,
                _ => return None,
            };
            Some((rank, member))
        });
        ranked.min_by_key(|(rank, _)| *rank).map(|(_, member)| member)
    }

    /// Returns who has looked up the partition with the same address and client id, and the result. The latest is first.
    fn candidates(&self, read: &Read) -> impl Iterator<Item = (Member<'a>, &'a Lookup)> {
        let lookups = self.history.lookups.get(&read.partition.index).map_or(&[][..], Vec::as_slice);
        let earlier = &lookups[..lookups.partition_point(|(.., it)| it.time_ms <= read.began_ms)];
        let own = earlier.iter().rev().take(CANDIDATES_MAX).filter(|(.., it)| it.fact.is(&read.client));
        own.map(|&(connection, lookup, _)| ((lookup.group.as_str(), connection), lookup))
    }
}
