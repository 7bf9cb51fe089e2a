//! Sorts the facts of all nodes by topic, and counts the records in a range of offsets.

use super::facts::{Entry, Facts, Lookup, Partition, Read, Share, Write, widen};
use crate::event::Client;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// The position of a node among those that are summarized, and the number of a connection on it.
pub(super) type ConnectionId = (usize, u64);

/// Everything that is known about one topic. Writes, shares and the reads of tests from before the mark are left out.
#[derive(Debug, Default)]
pub(super) struct History<'a> {
    pub writes: Vec<&'a Entry<Write>>,
    /// In the order in which they began.
    pub reads: Vec<(ConnectionId, &'a Entry<Read>)>,
    pub shares: Vec<&'a Entry<Share>>,
    /// The offsets that the test has read through the test controls, by partition.
    pub test_reads: BTreeMap<i32, Range<i64>>,
    /// The lookups of each partition, in the order of their times.
    pub lookups: BTreeMap<i32, Vec<(ConnectionId, &'a Lookup, &'a Entry<Client>)>>,
    /// The last known offset of each group and partition.
    pub commits: BTreeMap<&'a str, BTreeMap<i32, Entry<i64>>>,
    pub logs: BTreeMap<i32, Log>,
}

#[derive(Debug, Default)]
pub(super) struct Log {
    /// The offsets that were written since the mark.
    pub written: Range<i64>,
    pub end: i64,
    /// The number of records in transactions that have not ended.
    pub open: i64,
    /// The sorted offsets of the transaction markers.
    markers: Vec<i64>,
    /// The last offset of each aborted transaction, sorted, with the number of aborted records up to it.
    aborted: Vec<(i64, i64)>,
}

impl History<'_> {
    pub(super) fn log(&self, index: i32) -> &Log {
        static EMPTY: Log = Log { written: 0..0, end: 0, open: 0, markers: Vec::new(), aborted: Vec::new() };
        self.logs.get(&index).unwrap_or(&EMPTY)
    }

    /// Whether a client has tried to read the topic since the mark.
    pub(super) fn has_consumers(&self, since: i64) -> bool {
        self.reads.iter().any(|(_, it)| it.mark >= since) || !self.shares.is_empty()
    }

    fn note_end(&mut self, index: i32, end: i64) -> &mut Log {
        let log = self.logs.entry(index).or_default();
        log.end = log.end.max(end);
        log
    }
}

impl Log {
    /// Counts the records at `offsets`, including aborted ones.
    pub(super) fn records(&self, offsets: &Range<i64>) -> i64 {
        let before = |offset: i64| offset.max(0) - self.markers.partition_point(|it| *it < offset) as i64;
        (before(offsets.end) - before(offsets.start)).max(0)
    }

    /// Counts the records of the aborted transactions that end within `offsets`.
    pub(super) fn aborted(&self, offsets: &Range<i64>) -> i64 {
        let before =
            |offset| self.aborted[..self.aborted.partition_point(|it| it.0 < offset)].last().map_or(0, |it| it.1);
        (before(offsets.end) - before(offsets.start)).clamp(0, self.records(offsets))
    }

    /// Counts the records at `offsets` that were not aborted.
    pub(super) fn valid(&self, offsets: &Range<i64>) -> i64 {
        self.records(offsets) - self.aborted(offsets)
    }
}

/// The histories by the name and id of their topics.
pub(super) type Histories<'a> = BTreeMap<(&'a str, u128), History<'a>>;

pub(super) fn by_topic(nodes: &[Facts], since: i64) -> Histories<'_> {
    let mut all = Histories::new();
    for (node, facts) in nodes.iter().enumerate() {
        for (_, entry) in facts.writes.iter() {
            let history = of(&mut all, &entry.fact.partition);
            let log = history.note_end(entry.fact.partition.index, entry.fact.offsets.end);
            if entry.mark >= since {
                widen(&mut log.written, &entry.fact.offsets);
                history.writes.push(entry);
            }
        }
        for (_, entry) in facts.reads.iter() {
            let history = of(&mut all, &entry.fact.partition);
            history.note_end(entry.fact.partition.index, entry.fact.log.end);
            history.reads.push(((node, entry.fact.connection), entry));
        }
        for (_, entry) in facts.shares.iter().filter(|(_, it)| it.mark >= since) {
            let history = of(&mut all, &entry.fact.partition);
            history.note_end(entry.fact.partition.index, entry.fact.counts.offsets.end);
            history.shares.push(entry);
        }
        for ((partition, _), entry) in facts.test_reads.iter().filter(|(_, it)| it.mark >= since) {
            widen(of(&mut all, partition).test_reads.entry(partition.index).or_default(), &entry.fact);
        }
        for (lookup, entry) in facts.lookups.iter() {
            let lookups = of(&mut all, &lookup.partition).lookups.entry(lookup.partition.index).or_default();
            lookups.push(((node, lookup.connection), lookup, entry));
        }
    }
    add_commits(&mut all, nodes);
    add_transactions(&mut all, nodes);
    for history in all.values_mut() {
        history.reads.sort_by_key(|(_, it)| it.fact.began_ms);
        for lookups in history.lookups.values_mut() {
            // Some clients join and look up on separate connections, which would look like two members.
            let asked = lookups.iter().filter(|it| !it.1.is_assignment);
            let asked = BTreeSet::from_iter(asked.map(|&(_, lookup, it)| (&lookup.group, &it.fact.id)));
            lookups.retain(|(_, lookup, it)| !lookup.is_assignment || !asked.contains(&(&lookup.group, &it.fact.id)));
            lookups.sort_by_key(|(.., it)| it.time_ms);
        }
    }
    all
}

fn of<'a, 'b>(all: &'b mut Histories<'a>, partition: &'a Partition) -> &'b mut History<'a> {
    all.entry((&partition.topic, partition.topic_id)).or_default()
}

fn add_commits<'a>(all: &mut Histories<'a>, nodes: &'a [Facts]) {
    let commits = nodes.iter().flat_map(|it| it.commits.iter()).map(|(key, entry)| (&key.0, &key.1, entry.clone()));
    // A lookup also reveals an offset that was seeded, or committed before a restart.
    let found = nodes.iter().flat_map(|it| it.lookups.iter()).filter_map(|(it, entry)| {
        Some((&it.partition, &it.group, Entry { mark: i64::MIN, time_ms: entry.time_ms, fact: it.committed? }))
    });
    for (partition, group, entry) in commits.chain(found) {
        let known =
            of(all, partition).commits.entry(group).or_default().entry(partition.index).or_insert(entry.clone());
        if entry.time_ms > known.time_ms && entry.fact != known.fact {
            *known = entry;
        }
    }
}

/// Gives each transaction the result of its producer's next marker, which a later leader may have written.
fn add_transactions<'a>(all: &mut Histories<'a>, nodes: &'a [Facts]) {
    let mut results = BTreeMap::new();
    for ((partition, offset), marker) in nodes.iter().flat_map(|it| it.markers.iter()) {
        of(all, partition).note_end(partition.index, offset + 1).markers.push(*offset);
        results.insert((partition, marker.fact.producer_id, *offset), marker.fact.is_commit);
    }
    for ((partition, _), Entry { fact, .. }) in nodes.iter().flat_map(|it| it.transactions.iter()) {
        let Range { start, end } = fact.offsets;
        let (log, records) = (of(all, partition).note_end(partition.index, end), fact.records.min(end - start));
        match results.range((partition, fact.producer_id, end)..=(partition, fact.producer_id, i64::MAX)).next() {
            Some((_, true)) => {}
            Some((_, false)) => log.aborted.push((end - 1, records)),
            None => log.open += records,
        }
    }
    for log in all.values_mut().flat_map(|it| it.logs.values_mut()) {
        log.markers.sort_unstable();
        log.markers.dedup();
        log.aborted.sort_unstable();
        let mut sum = 0;
        for (_, records) in &mut log.aborted {
            sum += *records;
            *records = sum;
        }
    }
}

/// Returns the same offsets as sorted ranges that do not touch.
pub(super) fn merged(mut ranges: Vec<Range<i64>>) -> Vec<Range<i64>> {
    ranges.sort_by_key(|it| it.start);
    ranges.dedup_by(|next, last| {
        let touches = next.start <= last.end;
        if touches {
            last.end = last.end.max(next.end);
        }
        touches
    });
    ranges
}
