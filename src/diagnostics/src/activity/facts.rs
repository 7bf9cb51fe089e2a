//! One node's tables. Nodes send them to each other as JSON.

use crate::event::Client;
use crate::table::Table;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::ops::Range;

/// The size of each table.
pub const ENTRIES_MAX: usize = 10_000;

pub(super) type Entries<K, V> = Table<K, Entry<V>, ENTRIES_MAX>;
/// The number of a tally, and a number that is unique within it.
pub(super) type Serial = (u64, u64);

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Facts {
    pub(super) started_ms: i64,
    /// Whether a restart has lost facts, and no reset has followed.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) has_restarted: bool,
    /// Whether a client has connected since startup.
    pub(super) has_connections: bool,
    /// The last mark after which a client called the schema registry.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) registry_mark: Option<i64>,
    /// The current mark.
    pub(super) mark: i64,
    /// The last mark after which a connection could not get a counter.
    pub(super) overflowed_mark: Option<i64>,
    /// The connections by their numbers and marks.
    pub(super) connections: Entries<(u64, i64), Connection>,
    pub(super) writes: Entries<Serial, Write>,
    pub(super) reads: Entries<Serial, Read>,
    /// The offsets that `/control/records` has read on this node, by partition and mark.
    #[serde(skip_serializing_if = "Table::is_empty")]
    pub(super) test_reads: Entries<(Partition, i64), Range<i64>>,
    pub(super) shares: Entries<Serial, Share>,
    /// The records of each transaction, by partition and first offset.
    pub(super) transactions: Entries<(Partition, i64), Transaction>,
    pub(super) markers: Entries<(Partition, i64), Marker>,
    /// The last committed offset of each partition and group.
    pub(super) commits: Entries<(Partition, String), i64>,
    pub(super) lookups: Entries<Lookup, Client>,
    /// The newest member of each group and client id.
    #[serde(skip_serializing_if = "Table::is_empty")]
    pub(super) joins: Entries<(String, String), Join>,
    /// The topics that did not exist, with the id of the last client that asked for each.
    pub(super) missing: Entries<String, String>,
    /// The name, id and partition count of each mentioned topic that exists. Only a snapshot has them.
    pub(super) existing: Vec<(String, u128, usize)>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Entry<T> {
    /// The last mark before it happened.
    pub mark: i64,
    pub time_ms: i64,
    pub fact: T,
}

/// A partition, in the form that needs no allocation.
#[derive(Clone, Copy, Debug)]
pub struct Place<'a> {
    pub topic: &'a str,
    pub topic_id: u128,
    pub index: i32,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Partition {
    pub topic_id: u128,
    pub index: i32,
    pub topic: String,
}

impl From<Place<'_>> for Partition {
    fn from(Place { topic, topic_id, index }: Place<'_>) -> Partition {
        Partition { topic_id, index, topic: topic.to_owned() }
    }
}

/// What a request reveals about its client. A later variant says more than an earlier one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Role {
    /// Every client sends this request.
    Unknown,
    Other,
    Member,
    Producer,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Connection {
    pub client: Client,
    pub role: Role,
    /// Whether it was opened after the mark of its entry.
    pub is_new: bool,
    pub closed_ms: Option<i64>,
}

/// What one connection has appended to a partition.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Write {
    pub partition: Partition,
    /// `None` if a broker wrote the records.
    pub client: Option<Client>,
    /// The range can also contain markers, and the records of others.
    pub offsets: Range<i64>,
    /// A batch that an idempotent producer has retried counts each time.
    pub records: i64,
    pub timestamp_min: Option<i64>,
}

/// Consecutive fetches of a partition on one connection. A seek or a mark begins the next `Read`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Read {
    pub partition: Partition,
    pub client: Client,
    pub connection: u64,
    pub offsets: Range<i64>,
    pub began_ms: i64,
    /// Whether it continues from before a mark.
    pub is_continued: bool,
    pub is_read_committed: bool,
    /// The log start offset at the first fetch, and the high watermark at the last.
    pub log: Range<i64>,
}

/// What one connection has done with a partition for a share group.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Share {
    pub partition: Partition,
    pub client: Client,
    pub group: String,
    pub counts: ShareCounts,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShareCounts {
    /// The range that contains all acquired offsets.
    pub offsets: Range<i64>,
    pub acquired: i64,
    /// The acquired offsets at which the consumer found no record.
    pub gaps: i64,
    pub accepted: i64,
    pub released: i64,
    pub rejected: i64,
}

impl ShareCounts {
    pub(super) fn add(&mut self, other: &ShareCounts) {
        widen(&mut self.offsets, &other.offsets);
        self.acquired += other.acquired;
        self.gaps += other.gaps;
        self.accepted += other.accepted;
        self.released += other.released;
        self.rejected += other.rejected;
    }

    pub(super) fn delivered(&self) -> i64 {
        (self.acquired - self.gaps).max(0)
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Transaction {
    pub producer_id: i64,
    pub offsets: Range<i64>,
    pub records: i64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Marker {
    pub producer_id: i64,
    pub is_commit: bool,
}

/// A client has asked for the committed offset of a group, or was assigned the partition.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Lookup {
    pub partition: Partition,
    pub group: String,
    pub connection: u64,
    pub committed: Option<i64>,
    pub is_assignment: bool,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Join {
    /// Whether the newest member has had no assignment yet.
    pub is_waiting: bool,
    /// The group's initial delay if that has kept partitions from this member, and otherwise 0.
    pub delay_ms: u32,
    /// Whether a member with this client id has an assignment, so that the group is not empty.
    pub is_assigned: bool,
}

impl Facts {
    /// Notes which topics exist. `find` returns the id and the partition count of a topic.
    pub(super) fn note_existing(&mut self, find: impl Fn(&str) -> Option<(u128, usize)>) {
        let mut names = BTreeSet::from_iter(self.missing.iter().map(|(name, _)| name));
        names.extend(self.writes.iter().map(|(_, it)| &it.fact.partition.topic));
        names.extend(self.reads.iter().map(|(_, it)| &it.fact.partition.topic));
        names.extend(self.shares.iter().map(|(_, it)| &it.fact.partition.topic));
        names.extend(self.commits.iter().map(|((partition, _), _)| &partition.topic));
        let described = |name: &String| find(name).map(|(id, partitions)| (name.clone(), id, partitions));
        self.existing = names.into_iter().filter_map(described).collect();
    }

    /// Whether a limit may have dropped something that happened after the mark `since`.
    pub(super) fn has_dropped(&self, since: i64) -> bool {
        fn has_dropped<K: Ord + Clone, V: Clone>(table: &Entries<K, V>, since: i64) -> bool {
            table.is_partial && table.iter().all(|(_, it)| it.mark >= since)
        }
        has_dropped(&self.writes, since)
            || has_dropped(&self.reads, since)
            || has_dropped(&self.test_reads, since)
            || has_dropped(&self.shares, since)
            || has_dropped(&self.markers, since)
            || has_dropped(&self.commits, since)
            || has_dropped(&self.lookups, since)
            || has_dropped(&self.joins, since)
            || self.overflowed_mark >= Some(since)
    }
}

/// Extends `range` to contain `other`. An empty range contains nothing, wherever it lies.
pub(super) fn widen(range: &mut Range<i64>, other: &Range<i64>) {
    if range.is_empty() {
        *range = other.clone();
    } else if !other.is_empty() {
        *range = range.start.min(other.start)..range.end.max(other.end);
    }
}
