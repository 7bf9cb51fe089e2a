//! The writers, readers and groups of one topic. Their fields are the documented JSON.

use super::consumers::{Busy, Consumer};
use super::facts::{Entry, ShareCounts, Write, widen};
use super::history::{History, merged};
use super::words::{by_partition, client_name, partitions, quoted, records, shown};
use crate::rules::ClientIds;
use ottla_base::words::counted;
use serde::Serialize;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// The maximum length of each list of a topic.
const ROWS_MAX: usize = 50;
/// The client id of what a broker writes or reads itself.
const BROKER_CLIENT: &str = "ottla";
const DAY_MS: i64 = 86_400_000;
/// As seconds, these timestamps are the years 2001 to 2286. As milliseconds, they are early in 1970.
pub(super) const LIKE_SECONDS: Range<i64> = 1_000_000_000..10_000_000_000;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum State {
    Exists,
    Deleted,
    #[default]
    Missing,
}

#[derive(Debug, Default, Serialize)]
pub(super) struct Topic {
    pub topic: String,
    pub partitions: usize,
    pub state: State,
    pub written: i64,
    pub unread: i64,
    pub aborted: i64,
    pub notes: Vec<String>,
    pub writers: Vec<Writer>,
    pub readers: Vec<Reader>,
    pub groups: Vec<Group>,
    /// The number of rows that were left out of the three lists.
    pub more: usize,
}

#[derive(Debug, Serialize)]
pub(super) struct Writer {
    client: String,
    pub records: i64,
    partitions: Vec<i32>,
    pub text: String,
}

#[derive(Clone, Debug, Serialize)]
pub(super) struct Reader {
    client: String,
    group: Option<String>,
    records: i64,
    partitions: Vec<Span>,
    pub text: String,
}

#[derive(Clone, Debug, Serialize)]
struct Span {
    partition: i32,
    from: i64,
    to: i64,
}

#[derive(Clone, Debug, Serialize)]
pub(super) struct Group {
    group: String,
    kind: &'static str,
    partitions: Vec<Position>,
    pub text: String,
}

#[derive(Clone, Debug, Serialize)]
struct Position {
    partition: i32,
    committed: i64,
    /// `None` if nobody was seen to write or read the partition.
    end: Option<i64>,
}

/// What the user may see of one topic since a mark.
#[derive(Debug)]
pub(super) struct View<'a> {
    pub history: &'a History<'a>,
    pub since: i64,
    pub ids: ClientIds,
    pub consumers: Vec<Consumer<'a>>,
    pub busy: &'a Busy<'a>,
    /// The consumer groups that have read or committed.
    pub groups: BTreeSet<&'a str>,
    pub share_groups: BTreeMap<&'a str, ShareCounts>,
    /// The number of written records that nobody has fetched, for each partition that has some.
    pub unread: BTreeMap<i32, i64>,
}

impl Topic {
    /// Returns the `count` readers that matter most, in their order.
    pub(crate) fn main_readers(&self, count: usize) -> Vec<&Reader> {
        select(&self.readers, count, |it| self.first_note_on(it.group.as_ref().unwrap_or(&it.client)))
    }

    /// Returns the `count` groups that matter most, in their order.
    pub(crate) fn main_groups(&self, count: usize) -> Vec<&Group> {
        let latest = BTreeMap::from_iter(self.readers.iter().enumerate().map(|(at, it)| (it.group.as_ref(), at)));
        select(&self.groups, count, |it| {
            (self.first_note_on(&it.group), Reverse(latest.get(&Some(&it.group)).copied()))
        })
    }

    fn first_note_on(&self, name: &str) -> usize {
        let name = quoted(name);
        self.notes.iter().take(ROWS_MAX).position(|note| note.contains(&name)).unwrap_or(ROWS_MAX)
    }

    /// Limits the length of each list.
    pub(super) fn truncate(&mut self) {
        let counts = [self.writers.len(), self.readers.len(), self.groups.len()];
        self.more = counts.iter().map(|count| count.saturating_sub(ROWS_MAX)).sum();
        self.groups = self.main_groups(ROWS_MAX).into_iter().cloned().collect();
        self.readers = self.main_readers(ROWS_MAX).into_iter().cloned().collect();
        self.writers.drain(..self.writers.len().saturating_sub(ROWS_MAX));
        self.notes.truncate(ROWS_MAX);
    }
}

/// Keeps the rows with the lowest ranks. Among equals it keeps the last, because a run often ends at its first failure.
fn select<'a, T, R: Ord>(rows: &'a [T], count: usize, rank: impl Fn(&'a T) -> R) -> Vec<&'a T> {
    let mut kept = Vec::from_iter((0..rows.len()).rev());
    kept.sort_by_cached_key(|at| rank(&rows[*at]));
    kept.truncate(count);
    kept.sort_unstable();
    kept.into_iter().map(|at| &rows[at]).collect()
}

impl<'a> View<'a> {
    pub(super) fn new(
        history: &'a History<'a>,
        mut consumers: Vec<Consumer<'a>>,
        busy: &'a Busy<'a>,
        since: i64,
        ids: ClientIds,
        may_see_group: impl Fn(&str) -> bool,
    ) -> View<'a> {
        // The whole row is hidden, because the Java client's default id contains the name of the group.
        consumers.retain(|it| it.group.or_else(|| group_in(&it.client.id)).is_none_or(&may_see_group));
        let committed = history.commits.iter().filter(|(_, offsets)| offsets.values().any(|it| it.mark >= since));
        let committed = committed.map(|(group, _)| *group).filter(|group| may_see_group(group));
        let groups = consumers.iter().filter_map(|it| it.group).chain(committed).collect();
        let mut share_groups = BTreeMap::<_, ShareCounts>::new();
        history.shares.iter().for_each(|it| share_groups.entry(&*it.fact.group).or_default().add(&it.fact.counts));
        share_groups.retain(|group, _| may_see_group(group));
        View { history, since, ids, consumers, busy, groups, share_groups, unread: unread(history, since) }
    }

    /// Whether nothing has happened, except that consumers have waited here while they received records elsewhere.
    pub(super) fn is_idle(&self) -> bool {
        self.history.writes.is_empty()
            && self.history.test_reads.is_empty()
            && self.history.has_consumers(self.since)
            && self.consumers.iter().all(|it| self.records_of(it) == 0 && self.busy.has(it))
            && self.share_groups.iter().all(|(group, it)| it.acquired == 0 && self.busy.has_share_group(group))
    }

    /// Returns the counts and rows of the topic.
    pub(super) fn rows(&self) -> Topic {
        let mut writes = BTreeMap::<_, Vec<_>>::new();
        for &entry in &self.history.writes {
            writes.entry(entry.fact.client.as_ref().map(|it| &*it.id)).or_default().push(entry);
        }
        let mut writes = Vec::from_iter(writes);
        writes.sort_by_cached_key(|(_, writes)| writes.iter().map(|it| it.time_ms).max());
        let writers = Vec::from_iter(writes.iter().map(|(client, writes)| self.writer(*client, writes)));
        let logs = self.history.logs.values();
        let share_groups = self.share_groups.iter().map(|(group, counts)| share_group(group, counts));
        let readers = self.consumers.iter().map(|it| self.reader(it)).chain(self.share_readers());
        Topic {
            // The writers may add up to less, because they leave out requests that were never acknowledged.
            written: logs.clone().map(|log| log.records(&log.written)).sum(),
            unread: self.unread.values().sum(),
            aborted: logs.map(|log| log.aborted(&log.written)).sum(),
            writers,
            readers: readers.chain(self.test_reader()).collect(),
            groups: self.groups.iter().map(|group| self.group(group)).chain(share_groups).collect(),
            ..Topic::default()
        }
    }

    /// Counts the records that a consumer has fetched. One that it has fetched twice counts twice.
    pub(crate) fn records_of(&self, consumer: &Consumer<'_>) -> i64 {
        let counts = consumer.reads.iter().map(|Entry { fact, .. }| {
            let log = self.history.log(fact.partition.index);
            if fact.is_read_committed { log.valid(&fact.offsets) } else { log.records(&fact.offsets) }
        });
        counts.sum()
    }

    fn writer(&self, client: Option<&str>, writes: &[&Entry<Write>]) -> Writer {
        let mut written = BTreeMap::<i32, (i64, Range<i64>)>::new();
        for Entry { fact, .. } in writes {
            let (count, offsets) = written.entry(fact.partition.index).or_default();
            *count += fact.records;
            widen(offsets, &fact.offsets);
        }
        // A retried batch was counted again, but has no offsets of its own.
        let count = written.iter().map(|(index, it)| it.0.min(self.history.log(*index).records(&it.1))).sum();
        let who = client.map_or("the broker".to_owned(), |id| client_name(shown(self.ids, id)));
        let mut text = format!("{who} wrote {} to {}", records(count), partitions(written.keys().copied()));
        let ages = writes.iter().filter_map(|it| Some(it.time_ms.saturating_sub(it.fact.timestamp_min?) / DAY_MS));
        if let Some(days) = ages.max().filter(|days| *days > 0) {
            text += &format!(", with timestamps up to {} old", counted(days, "day"));
        }
        let client = client.map_or(BROKER_CLIENT, |id| shown(self.ids, id).unwrap_or_default()).to_owned();
        Writer { client, records: count, partitions: written.into_keys().collect(), text }
    }

    fn reader(&self, consumer: &Consumer<'_>) -> Reader {
        let mut offsets = BTreeMap::new();
        for Entry { fact, .. } in &consumer.reads {
            widen(offsets.entry(fact.partition.index).or_default(), &fact.offsets);
        }
        let id = &*consumer.client.id;
        let id = if consumer.group.is_some() { Some(id) } else { shown(self.ids, id) };
        reader(&client_name(id), id, consumer.group, self.records_of(consumer), &offsets)
    }

    fn test_reader(&self) -> Option<Reader> {
        let offsets = &self.history.test_reads;
        let count = offsets.iter().map(|(index, it)| self.history.log(*index).valid(it)).sum();
        (!offsets.is_empty()).then(|| reader("the test", Some(BROKER_CLIENT), None, count, offsets))
    }

    fn share_readers(&self) -> impl Iterator<Item = Reader> {
        let mut readers = BTreeMap::<_, (i64, BTreeMap<_, _>)>::new();
        for Entry { fact, .. } in
            self.history.shares.iter().filter(|it| self.share_groups.contains_key(&*it.fact.group))
        {
            let (count, offsets) = readers.entry((&*fact.group, &*fact.client.id)).or_default();
            *count += fact.counts.delivered();
            if !fact.counts.offsets.is_empty() {
                widen(offsets.entry(fact.partition.index).or_default(), &fact.counts.offsets);
            }
        }
        readers.into_iter().map(|((group, client), (count, offsets))| {
            reader(&client_name(Some(client)), Some(client), Some(group), count, &offsets)
        })
    }

    fn group(&self, group: &str) -> Group {
        let offsets = self.history.commits.get(group).into_iter().flatten();
        let partitions = Vec::from_iter(offsets.map(|(&partition, it)| Position {
            partition,
            committed: it.fact,
            end: self.history.logs.get(&partition).map(|log| log.end),
        }));
        let positions = partitions.iter().map(|it| match it.end {
            Some(end) => (it.partition, format!("{} of {end}", it.committed)),
            None => (it.partition, it.committed.to_string()),
        });
        let what = if partitions.is_empty() { "nothing".to_owned() } else { by_partition(positions) };
        let text = format!("group {} committed {what}", quoted(group));
        Group { group: group.to_owned(), kind: "consumer", partitions, text }
    }
}

/// Returns the group in the Java consumer's default client id, `consumer-GROUP-N`.
fn group_in(client_id: &str) -> Option<&str> {
    Some(client_id.strip_prefix("consumer-")?.rsplit_once('-')?.0).filter(|group| *group != "null")
}

fn reader(
    name: &str,
    client: Option<&str>,
    group: Option<&str>,
    count: i64,
    offsets: &BTreeMap<i32, Range<i64>>,
) -> Reader {
    let of_group = group.map(|group| format!(" of group {}", quoted(group))).unwrap_or_default();
    let mut text = format!("{name}{of_group} read {}", records(count));
    let (idle, read): (Vec<_>, Vec<_>) = offsets.iter().partition(|(_, it)| count > 0 && it.is_empty());
    if !read.is_empty() {
        let starts = read.into_iter().map(|(index, it)| (*index, it.start.to_string()));
        text += &format!(" from {}", by_partition(starts));
    }
    if !idle.is_empty() {
        text += &format!(", and none in {}", partitions(idle.into_iter().map(|(index, _)| *index)));
    }
    let partitions = offsets.iter().map(|(&partition, it)| Span { partition, from: it.start, to: it.end }).collect();
    Reader {
        client: client.unwrap_or_default().to_owned(),
        group: group.map(str::to_owned),
        records: count,
        partitions,
        text,
    }
}

fn share_group(group: &str, counts: &ShareCounts) -> Group {
    let &ShareCounts { accepted, released, rejected, .. } = counts;
    let (name, accepted) = (quoted(group), records(accepted));
    let text = format!("share group {name} accepted {accepted}, released {released} and rejected {rejected}");
    Group { group: group.to_owned(), kind: "share", partitions: Vec::new(), text }
}

fn unread(history: &History<'_>, since: i64) -> BTreeMap<i32, i64> {
    let reads = history.reads.iter().map(|(_, it)| (it.fact.partition.index, &it.fact.offsets));
    let shares = history.shares.iter().map(|it| (it.fact.partition.index, &it.fact.counts.offsets));
    // A test that checks a topic must not hide what the topic's consumers have missed.
    let has_consumers = history.has_consumers(since);
    let of_test = history.test_reads.iter().filter(|_| !has_consumers).map(|(index, offsets)| (*index, offsets));
    let mut fetched = BTreeMap::<_, Vec<_>>::new();
    reads
        .chain(shares)
        .chain(of_test)
        .for_each(|(index, offsets)| fetched.entry(index).or_default().push(offsets.clone()));
    let counts = history.logs.iter().map(|(index, log)| {
        let fetched = merged(fetched.remove(index).unwrap_or_default());
        let read = fetched.iter().map(|it| log.valid(&(it.start.max(log.written.start)..it.end.min(log.written.end))));
        (*index, log.valid(&log.written) - read.sum::<i64>())
    });
    counts.filter(|(_, count)| *count > 0).collect()
}
