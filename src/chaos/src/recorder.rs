//! Writes a node's [`History`].

use crate::history::{
    Duplicates, Eviction, GroupState, History, Injected, LostRace, Origin, Reading, Resumption, Spared, Stamp,
};
use crate::{ENTRIES_MAX, Table};
use ottla_diagnostics::TopicPartition;
use std::collections::{BTreeMap, VecDeque};

/// The maximum numbers of faults and findings of duplicates that a node lists.
const LISTED_MAX: usize = 200;
const EVICTIONS_MAX: usize = 1000;
/// The maximum number of offsets that are kept of an evicted member's commit.
const OFFSETS_MAX: usize = 100;
/// How long after a lost response a producer's records are compared. Clients retry within about a second.
const RETRY_TIME_MS: i64 = 10_000;
/// The maximum number of records without a response that are remembered.
const IN_FLIGHT_MAX: usize = 100_000;

#[derive(Debug, Default)]
pub struct Recorder {
    history: History,
    last_stamp: Stamp,
    /// By connection and partition: the stamp of the current reading, and whether its last fetch returned records.
    readers: Table<(usize, TopicPartition), (Stamp, bool)>,
    /// The time of the latest resumption, by group, client id and partition.
    resumed: Table<(String, String, TopicPartition), Stamp>,
    /// The client ids that began to fetch a partition at its end.
    began_at_end: Table<String, ()>,
    /// The connections and groups of evicted members that have not rejoined yet.
    evicted_connections: Table<(usize, String), ()>,
    /// When connections of producers without idempotence lost a response. Their later requests get none either.
    lost_connections: BTreeMap<usize, Stamp>,
    /// The records that those connections wrote, by fingerprint: when the response was lost, and how many there are.
    in_flight: BTreeMap<u64, (Stamp, u32)>,
}

/// Returns the entry that was dropped from a full list.
fn push<T>(list: &mut VecDeque<T>, entry: T, limit: usize) -> Option<T> {
    list.push_back(entry);
    if list.len() > limit { list.pop_front() } else { None }
}

impl Recorder {
    pub fn history(&self) -> &History {
        &self.history
    }

    fn stamp(&mut self, now_ms: i64) -> Stamp {
        self.last_stamp = now_ms.saturating_mul(1000).max(self.last_stamp.saturating_add(1));
        self.last_stamp
    }

    /// The clock has only milliseconds, and a client can read its offsets at one node and fetch at another within one. A
    /// reading is therefore placed in the second half of its millisecond, after the resumption that caused it.
    fn stamp_of_reading(&mut self, now_ms: i64) -> Stamp {
        self.last_stamp = self.last_stamp.max(now_ms.saturating_mul(1000).saturating_add(500));
        self.stamp(now_ms)
    }

    pub fn on_injected(&mut self, fault: Injected, now_ms: i64) {
        let at = self.count_fault(fault.kind.name(), now_ms);
        push(&mut self.history.faults, (at, fault), LISTED_MAX);
    }

    pub fn on_race_lost(&mut self, race: LostRace, now_ms: i64) {
        let at = self.count_fault(race.race.name(), now_ms);
        push(&mut self.history.races, (at, race), LISTED_MAX);
    }

    fn count_fault(&mut self, kind: &str, now_ms: i64) -> Stamp {
        for counts in [&mut self.history.counts, &mut self.history.counts_since_reset] {
            *counts.entry(kind.to_owned()).or_default() += 1;
        }
        self.stamp(now_ms)
    }

    fn on_dropped(&mut self, at: Option<Stamp>) {
        self.history.forgotten_until = self.history.forgotten_until.max(at.unwrap_or(0));
    }

    /// Returns the group's state, with the current time in `seen_at`.
    fn group(&mut self, group: &str, now_ms: i64) -> &mut GroupState {
        let at = self.stamp(now_ms);
        let state = self.history.groups.entry(group.to_owned(), GroupState::default);
        state.seen_at = at;
        state
    }

    /// Notes that a consumer joins a group that has this many members.
    pub fn on_joining(&mut self, group: &str, members: usize, now_ms: i64) {
        let state = self.group(group, now_ms);
        state.rebalanced_at = state.seen_at;
        if members == 0 {
            state.formed_at = state.seen_at;
        }
    }

    /// Notes a heartbeat, commit or acknowledgement. Returns whether the group needs no further redelivery.
    pub fn on_group_request(&mut self, group: &str, now_ms: i64) -> bool {
        let last_reset = self.history.last_reset;
        let state = self.group(group, now_ms);
        state.settled_at.max(state.locks_expired_at) > last_reset
    }

    pub fn on_spared(&mut self, group: &str, reason: Spared, now_ms: i64) {
        self.group(group, now_ms).spared = Some(reason);
    }

    pub fn on_settled(&mut self, group: &str, now_ms: i64) {
        let state = self.group(group, now_ms);
        state.settled_at = state.seen_at;
    }

    pub fn on_committed(&mut self, group: &str, now_ms: i64) {
        let state = self.group(group, now_ms);
        state.committed_at = state.seen_at;
    }

    pub fn on_start_committed(&mut self, group: &str, now_ms: i64) {
        let state = self.group(group, now_ms);
        state.start_committed_at = state.seen_at;
    }

    pub fn on_locks_expired(&mut self, group: &str, now_ms: i64) {
        let state = self.group(group, now_ms);
        state.locks_expired_at = state.seen_at;
    }

    pub fn on_connection_evicted(&mut self, connection: usize, group: &str) {
        self.evicted_connections.insert((connection, group.to_owned()), ());
    }

    /// Returns whether this connection's member was evicted from the group since the last call.
    pub fn take_connection_eviction(&mut self, connection: usize, group: &str) -> bool {
        self.evicted_connections.remove(&(connection, group.to_owned())).is_some()
    }

    /// Whether the group has made no progress since its last eviction.
    pub fn is_recovering(&self, group: &str) -> bool {
        self.history.groups.get(&group.to_owned()).is_some_and(|it| it.evicted_at > it.committed_at)
    }

    pub fn on_evicted(&mut self, group: &str, client_id: &str, offsets: &[(TopicPartition, i64)], now_ms: i64) {
        let last_reset = self.history.last_reset;
        let state = self.group(group, now_ms);
        let (at, mut group_formed_at) = (state.seen_at, state.formed_at.max(last_reset));
        (state.evicted_at, state.rebalanced_at) = (at, at);
        let evictions = &mut self.history.evictions;
        if let Some(previous) = evictions.iter_mut().rfind(|it| it.group == group && it.until == Stamp::MAX) {
            // That eviction may have emptied the group, but what the member had received before it still counts.
            (previous.until, group_formed_at) = (at, previous.group_formed_at);
        }
        let offsets = offsets.iter().take(OFFSETS_MAX).cloned().collect();
        let (group, client_id) = (group.to_owned(), client_id.to_owned());
        let eviction = Eviction { at, until: Stamp::MAX, group_formed_at, group, client_id, offsets };
        let dropped = push(evictions, eviction, EVICTIONS_MAX);
        self.on_dropped(dropped.map(|it| it.at));
    }

    /// Notes the committed offset that a client has read. Only the first read after a rebalance counts, because
    /// applications also poll their offsets.
    pub fn on_offset_fetched(
        &mut self,
        group: &str,
        client_id: &str,
        (partition, committed): (TopicPartition, Option<i64>),
        now_ms: i64,
    ) {
        let (at, group, client_id) = (self.stamp(now_ms), group.to_owned(), client_id.to_owned());
        let rebalanced_at = self.history.groups.get(&group).map_or(0, |it| it.rebalanced_at);
        let last = self.resumed.entry((group.clone(), client_id.clone(), partition.clone()), || 0);
        if std::mem::replace(last, at) <= rebalanced_at {
            let resumption = Resumption { at, group, client_id, partition, committed };
            let dropped = push(&mut self.history.resumptions, resumption, ENTRIES_MAX);
            self.on_dropped(dropped.map(|it| it.at));
        }
    }

    pub fn on_offset_listed(&mut self, client_id: &str, partition: TopicPartition, offset: i64, origin: Origin) {
        let known = self.history.listings.entry((client_id.to_owned(), partition, offset), || origin);
        *known = origin.max(*known);
    }

    /// Notes a fetch that may still get a fault. Returns whether the client has begun any partition at its end.
    pub fn on_fetching(
        &mut self,
        (connection, client_id): (usize, &str),
        partition: TopicPartition,
        offset: i64,
    ) -> bool {
        if self.readers.get(&(connection, partition.clone())).is_none()
            && self.history.listings.get(&(client_id.to_owned(), partition, offset)) == Some(&Origin::Moving)
        {
            self.began_at_end.insert(client_id.to_owned(), ());
        }
        self.has_begun_at_end(client_id)
    }

    pub fn has_begun_at_end(&self, client_id: &str) -> bool {
        self.began_at_end.get(&client_id.to_owned()).is_some()
    }

    /// Notes that a fetch from `offset` is being answered.
    pub fn on_fetched(
        &mut self,
        (connection, client_id): (usize, &str),
        partition: TopicPartition,
        offset: i64,
        has_records: bool,
        now_ms: i64,
    ) {
        let key = (connection, partition);
        let received_end = has_records.then(|| offset.saturating_add(1));
        if let Some((at, had_records)) = self.readers.get_mut(&key)
            && let Ok(index) = self.history.readings.binary_search_by_key(at, |it| it.at)
            && let reading = &mut self.history.readings[index]
            && (offset > reading.next_offset || offset == reading.next_offset && !*had_records)
        {
            reading.received_end = received_end.or(had_records.then_some(offset)).or(reading.received_end);
            (reading.next_offset, *had_records) = (offset, has_records);
        } else {
            let (at, client_id, partition) = (self.stamp_of_reading(now_ms), client_id.to_owned(), key.1.clone());
            let reading = Reading { at, client_id, partition, first_offset: offset, next_offset: offset, received_end };
            let dropped = push(&mut self.history.readings, reading, ENTRIES_MAX);
            self.on_dropped(dropped.map(|it| it.at));
            self.readers.insert(key, (at, has_records));
        }
    }

    /// Notes that a producer without idempotence will get no more responses on this connection.
    pub fn on_produce_response_lost(&mut self, connection: usize, now_ms: i64) {
        let at = self.stamp(now_ms);
        self.lost_connections.insert(connection, at);
        if self.lost_connections.len() > ENTRIES_MAX {
            self.lost_connections.pop_first();
        }
    }

    /// Whether [`Recorder::on_produced`] needs the records of this connection, which costs work for each record.
    pub fn compares_records(&mut self, connection: usize, now_ms: i64) -> bool {
        self.lost_connections.retain(|_, at| now_ms.saturating_sub(*at / 1000) < RETRY_TIME_MS);
        if self.lost_connections.is_empty() {
            self.in_flight.clear();
        }
        self.lost_connections.contains_key(&connection) || !self.in_flight.is_empty()
    }

    /// Notes a batch without a producer id. A fingerprint stands for a record's client id, topic, key and value.
    pub fn on_produced(&mut self, (connection, client_id): (usize, &str), topic: &str, fingerprints: &[u64]) {
        let lost_at = self.lost_connections.get(&connection).copied();
        for fingerprint in fingerprints {
            let Some((at, left)) = self.in_flight.get_mut(fingerprint).filter(|it| Some(it.0) != lost_at) else {
                continue;
            };
            let duplicates = &mut self.history.duplicates;
            match duplicates.iter_mut().rfind(|it| it.at == *at && it.topic == topic) {
                Some(known) => known.records += 1,
                None => {
                    let first = Duplicates { at: *at, client_id: client_id.into(), topic: topic.into(), records: 1 };
                    push(duplicates, first, LISTED_MAX);
                }
            }
            *left -= 1;
            if *left == 0 {
                self.in_flight.remove(fingerprint);
            }
        }
        let Some(at) = lost_at else { return };
        for fingerprint in fingerprints.iter().take(IN_FLIGHT_MAX.saturating_sub(self.in_flight.len())) {
            let (_, count) = self.in_flight.entry(*fingerprint).or_insert((at, 0));
            *count = count.saturating_add(1);
        }
    }

    /// Begins the next test. The history stays, but nothing that follows counts as an effect of an earlier fault.
    pub fn reset(&mut self, now_ms: i64) {
        let at = self.stamp(now_ms);
        let (counts_since_reset, listings) = Default::default();
        let mut history = History { last_reset: at, counts_since_reset, listings, ..std::mem::take(&mut self.history) };
        history.evictions.iter_mut().for_each(|it| it.until = it.until.min(at));
        *self = Recorder { history, last_stamp: at, ..Recorder::default() };
    }
}
