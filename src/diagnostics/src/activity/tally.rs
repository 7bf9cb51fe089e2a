//! The counters of one connection. They reach the node's tables at a seek, a mark, a snapshot, and when it closes.
//!
//! A reader's count can be slightly too high if it disconnects more than 64 batches before the end of a partition. A
//! writer's count omits requests that timed out or lost their connection, so the topic's total can be higher.

use super::facts::{
    Connection, ENTRIES_MAX, Entry, Facts, Place, Read, Role, Share, ShareCounts, Transaction, Write, widen,
};
use crate::event::Client;
use ottla_base::sync::lock;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

/// The maximum number of counters of all open connections. Each has one for every partition that it writes or reads.
pub(super) const COUNTERS_MAX: usize = 2 * ENTRIES_MAX;

/// The number of counters in the tallies of a node.
#[derive(Debug, Default)]
pub(super) struct Budget(AtomicUsize);

impl Budget {
    /// Whether stale counters could soon push recent facts out of a snapshot.
    pub(super) fn is_crowded(&self) -> bool {
        self.0.load(Ordering::Relaxed) >= ENTRIES_MAX / 2
    }

    /// Returns whether `map` has a counter for `key`, or may add one. The caller must then add it. Each thread can
    /// exceed the limit by one.
    fn admits<K: Ord, V>(&self, map: &BTreeMap<K, V>, key: &K) -> bool {
        if !map.contains_key(key) {
            if self.0.load(Ordering::Relaxed) >= COUNTERS_MAX {
                return false;
            }
            self.0.fetch_add(1, Ordering::Relaxed);
        }
        true
    }

    fn release(&self, count: usize) {
        self.0.fetch_sub(count, Ordering::Relaxed);
    }
}

/// A producer's records in one partition since its last marker.
pub(super) type OpenTransaction = Arc<Mutex<Transaction>>;

/// A batch that is in the log.
#[derive(Clone, Debug)]
pub struct Append {
    pub offsets: Range<i64>,
    pub max_timestamp: i64,
    /// The producer id, if the batch is transactional.
    pub transaction: Option<i64>,
}

/// One partition of a consumer's fetch.
#[derive(Clone, Debug)]
pub struct Delivery {
    /// Starts at the fetch offset. The end may be too high if a size limit has shortened the response.
    pub offsets: Range<i64>,
    pub is_read_committed: bool,
    /// The log start offset and the high watermark.
    pub log: Range<i64>,
}

#[derive(Debug)]
pub(super) struct Tally {
    number: u64,
    connection: u64,
    client: Option<Client>,
    mark: i64,
    is_new: bool,
    serials: u64,
    /// The client's role, and the time of its first request since the mark.
    seen: Option<(Role, i64)>,
    pub closed_ms: Option<i64>,
    budget: Arc<Budget>,
    has_overflowed: bool,
    writes: BTreeMap<(u128, i32), Writing>,
    reads: BTreeMap<(u128, i32), Reading>,
    shares: BTreeMap<(u128, i32, Arc<str>), (u64, Entry<Share>)>,
}

#[derive(Debug)]
struct Writing {
    serial: u64,
    entry: Entry<Write>,
    transaction: Option<(i64, OpenTransaction)>,
}

#[derive(Debug)]
struct Reading {
    serial: u64,
    entry: Entry<Read>,
    /// A fetch below this offset asks for records again.
    next_min: i64,
}

impl Reading {
    fn is_idle(&self) -> bool {
        self.entry.fact.is_continued && self.entry.fact.offsets.is_empty()
    }
}

impl Tally {
    pub(super) fn new(number: u64, connection: u64, client: Option<Client>, mark: i64, budget: Arc<Budget>) -> Tally {
        Tally {
            number,
            connection,
            client,
            mark,
            is_new: true,
            serials: 0,
            seen: None,
            closed_ms: None,
            budget,
            has_overflowed: false,
            writes: BTreeMap::new(),
            reads: BTreeMap::new(),
            shares: BTreeMap::new(),
        }
    }

    pub(super) fn on_request(&mut self, role: Role, now_ms: i64) {
        let (known, _) = self.seen.get_or_insert((role, now_ms));
        *known = role.max(*known);
    }

    /// Counts a batch. `open` is called for the first batch of a transactional producer in a partition.
    pub(super) fn on_append(
        &mut self,
        place: Place<'_>,
        append: &Append,
        now_ms: i64,
        open: impl FnOnce(i64) -> OpenTransaction,
    ) {
        self.on_request(Role::Producer, now_ms);
        let key = (place.topic_id, place.index);
        if !self.budget.admits(&self.writes, &key) {
            self.has_overflowed = true;
            return;
        }
        let Writing { entry, transaction, .. } = self.writes.entry(key).or_insert_with(|| {
            self.serials += 1;
            let client = self.client.clone();
            let fact = Write { partition: place.into(), client, offsets: 0..0, records: 0, timestamp_min: None };
            Writing { serial: self.serials, entry: Entry { mark: self.mark, time_ms: now_ms, fact }, transaction: None }
        });
        let records = append.offsets.end - append.offsets.start;
        entry.time_ms = now_ms;
        entry.fact.records += records;
        widen(&mut entry.fact.offsets, &append.offsets);
        if append.max_timestamp >= 0 && entry.fact.timestamp_min.is_none_or(|it| append.max_timestamp < it) {
            entry.fact.timestamp_min = Some(append.max_timestamp);
        }
        if let Some(producer_id) = append.transaction {
            transaction.take_if(|(known, _)| *known != producer_id);
            let mut transaction = lock(&transaction.get_or_insert_with(|| (producer_id, open(producer_id))).1);
            transaction.producer_id = producer_id;
            transaction.records += records;
            widen(&mut transaction.offsets, &append.offsets);
        }
    }

    /// Notes a fetch. It locks `facts` only if the consumer has moved to another offset.
    pub(super) fn on_fetch(&mut self, place: Place<'_>, delivery: &Delivery, now_ms: i64, facts: &Mutex<Facts>) {
        // A fetch that still waits when its consumer closes is completed later, but nobody gets its records.
        if self.closed_ms.is_some() {
            return;
        }
        self.on_request(Role::Other, now_ms);
        let (key, from) = ((place.topic_id, place.index), delivery.offsets.start);
        let Some(client) = &self.client else { return };
        if !self.budget.admits(&self.reads, &key) {
            self.has_overflowed = true;
            return;
        }
        let mut begin = || {
            self.serials += 1;
            let fact = Read {
                partition: place.into(),
                client: client.clone(),
                connection: self.connection,
                offsets: from..from,
                began_ms: now_ms,
                is_continued: false,
                is_read_committed: delivery.is_read_committed,
                log: delivery.log.clone(),
            };
            Reading { serial: self.serials, entry: Entry { mark: self.mark, time_ms: now_ms, fact }, next_min: from }
        };
        let reading = self.reads.entry(key).or_insert_with(&mut begin);
        if !(reading.next_min..=reading.entry.fact.offsets.end).contains(&from) {
            let ended = std::mem::replace(reading, begin());
            lock(facts).reads.insert((self.number, ended.serial), ended.entry);
        }
        // The fetch offset shows where the previous response really ended.
        let read = &mut reading.entry.fact;
        read.offsets = read.offsets.start.min(from)..delivery.offsets.end;
        read.log.end = delivery.log.end;
        reading.next_min = from;
        if !delivery.offsets.is_empty() {
            (reading.next_min, reading.entry.time_ms) = (from + 1, now_ms);
        }
    }

    pub(super) fn on_share(&mut self, place: Place<'_>, group: &Arc<str>, counts: &ShareCounts, now_ms: i64) {
        self.on_request(Role::Other, now_ms);
        let key = (place.topic_id, place.index, Arc::clone(group));
        let Some(client) = &self.client else { return };
        if !self.budget.admits(&self.shares, &key) {
            self.has_overflowed = true;
            return;
        }
        let (_, entry) = self.shares.entry(key).or_insert_with(|| {
            self.serials += 1;
            let (client, group) = (client.clone(), group.to_string());
            let fact = Share { partition: place.into(), client, group, counts: ShareCounts::default() };
            (self.serials, Entry { mark: self.mark, time_ms: now_ms, fact })
        });
        if *counts != ShareCounts::default() {
            entry.time_ms = now_ms;
            entry.fact.counts.add(counts);
        }
    }

    /// Copies the counters to `facts`, where they replace any earlier copy.
    pub(crate) fn save(&self, facts: &mut Facts) {
        facts.overflowed_mark = facts.overflowed_mark.max(self.has_overflowed.then_some(self.mark));
        if let Some((client, (role, time_ms))) = self.client.clone().zip(self.seen) {
            let &Tally { mark, is_new, closed_ms, .. } = self;
            let fact = Connection { client, role, is_new, closed_ms };
            facts.connections.insert((self.connection, mark), Entry { mark, time_ms, fact });
        }
        for it in self.writes.values() {
            facts.writes.insert((self.number, it.serial), it.entry.clone());
        }
        for it in self.reads.values().filter(|it| !it.is_idle()) {
            facts.reads.insert((self.number, it.serial), it.entry.clone());
        }
        for (serial, entry) in self.shares.values() {
            facts.shares.insert((self.number, *serial), entry.clone());
        }
    }

    /// Adds the partitions in which the consumer has only waited since the mark. Only snapshots get them, because a
    /// consumer that outlives many tests would otherwise fill the node's table.
    pub(crate) fn save_idle(&self, snapshot: &mut Facts) {
        for it in self.reads.values().filter(|it| it.is_idle() && self.closed_ms.is_none()) {
            snapshot.reads.insert((self.number, it.serial), it.entry.clone());
        }
    }

    /// Counts from zero again. A consumer keeps its positions.
    pub(super) fn restart(&mut self, mark: i64) {
        (self.mark, self.seen, self.is_new, self.has_overflowed) = (mark, None, false, false);
        self.budget.release(self.writes.len() + self.shares.len());
        self.writes.clear();
        self.shares.clear();
        for Reading { serial, entry, .. } in self.reads.values_mut() {
            self.serials += 1;
            (*serial, entry.mark, entry.fact.is_continued) = (self.serials, mark, true);
            entry.fact.offsets.start = entry.fact.offsets.end;
        }
    }

    /// Forgets the positions at which the consumer has only waited since the mark.
    pub(crate) fn forget_idle(&mut self) {
        let before = self.reads.len();
        self.reads.retain(|_, it| !it.is_idle());
        self.budget.release(before - self.reads.len());
    }

    /// Forgets the counters of deleted topics. `exists` gets the name and the id of a topic.
    pub(super) fn forget_deleted(&mut self, exists: impl Fn(&str, u128) -> bool) {
        let count = |it: &Tally| it.writes.len() + it.reads.len() + it.shares.len();
        let before = count(self);
        self.writes.retain(|key, it| exists(&it.entry.fact.partition.topic, key.0));
        self.reads.retain(|key, it| exists(&it.entry.fact.partition.topic, key.0));
        self.shares.retain(|key, it| exists(&it.1.fact.partition.topic, key.0));
        self.budget.release(before - count(self));
    }

    pub(super) fn forget(&mut self) {
        self.budget.release(std::mem::take(&mut self.reads).len());
        self.restart(self.mark);
    }
}

impl Drop for Tally {
    fn drop(&mut self) {
        self.forget();
    }
}
