//! Writes a node's [`History`].

use crate::history::{Duplicates, Eviction, History, Injected, LostRace, Reading, Resumption, Stamp};
use crate::{ENTRIES_MAX, Table};
use ottla_diagnostics::TopicPartition;
use std::collections::{BTreeMap, VecDeque};

/// The maximum numbers of faults, evictions and findings of duplicates that a node lists.
const LISTED_MAX: usize = 200;
/// The maximum number of offsets that are kept of an evicted member's commit.
const OFFSETS_MAX: usize = 100;
/// How long after a lost response a producer's records are compared. Clients retry within about a second.
const RETRY_TIME_MS: i64 = 10_000;
/// The maximum number of records without a response that are remembered.
const UNANSWERED_MAX: usize = 100_000;

#[derive(Debug, Default)]
pub struct Recorder {
    history: History,
    last_stamp: Stamp,
    /// By connection and partition: the stamp of the current reading, and whether its last fetch returned records.
    readers: Table<(usize, TopicPartition), (Stamp, bool)>,
    /// When connections of producers without idempotence lost a response. Their later requests get none either.
    lost_connections: BTreeMap<usize, Stamp>,
    /// The records that those connections wrote, by fingerprint: when the response was lost, and how many there are.
    unanswered: BTreeMap<u64, (Stamp, u32)>,
}

fn push<T>(list: &mut VecDeque<T>, entry: T, limit: usize) {
    if list.len() >= limit {
        list.pop_front();
    }
    list.push_back(entry);
}

impl Recorder {
    pub fn history(&self) -> &History {
        &self.history
    }

    fn stamp(&mut self, now_ms: i64) -> Stamp {
        self.last_stamp = now_ms.saturating_mul(1000).max(self.last_stamp.saturating_add(1));
        self.last_stamp
    }

    pub fn on_injected(&mut self, fault: Injected, now_ms: i64) {
        let at = self.count_fault(now_ms);
        push(&mut self.history.faults, (at, fault), LISTED_MAX);
    }

    #[doc(hidden)]
    pub fn on_race_lost(&mut self, race: LostRace, now_ms: i64) {
        let at = self.count_fault(now_ms);
        push(&mut self.history.races, (at, race), LISTED_MAX);
    }

    fn count_fault(&mut self, now_ms: i64) -> Stamp {
        self.history.count += 1;
        self.history.count_since_reset += 1;
        self.stamp(now_ms)
    }

    pub fn on_evicted(&mut self, group: &str, client_id: &str, offsets: &[(TopicPartition, i64)], now_ms: i64) {
        let at = self.stamp(now_ms);
        let evictions = &mut self.history.evictions;
        evictions.iter_mut().filter(|it| it.group == group).for_each(|it| it.until = it.until.min(at));
        let offsets = offsets.iter().take(OFFSETS_MAX).cloned().collect();
        let eviction = Eviction { at, until: Stamp::MAX, group: group.into(), client_id: client_id.into(), offsets };
        push(evictions, eviction, LISTED_MAX);
    }

    pub fn on_offset_fetched(&mut self, group: &str, client_id: &str, partition: TopicPartition, now_ms: i64) {
        let at = self.stamp(now_ms);
        let resumption = Resumption { at, group: group.into(), client_id: client_id.into(), partition };
        push(&mut self.history.resumptions, resumption, ENTRIES_MAX);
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
        if let Some((at, had_records)) = self.readers.get_mut(&key)
            && let Ok(index) = self.history.readings.binary_search_by_key(at, |it| it.at)
            && let reading = &mut self.history.readings[index]
            && (offset > reading.next_offset || offset == reading.next_offset && !*had_records)
        {
            (reading.next_offset, *had_records) = (offset, has_records);
        } else if has_records {
            let (at, client_id, partition) = (self.stamp(now_ms), client_id.to_owned(), key.1.clone());
            let reading = Reading { at, client_id, partition, first_offset: offset, next_offset: offset };
            push(&mut self.history.readings, reading, ENTRIES_MAX);
            self.readers.insert(key, (at, true));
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
            self.unanswered.clear();
        }
        self.lost_connections.contains_key(&connection) || !self.unanswered.is_empty()
    }

    /// Notes a batch without a producer id. A fingerprint stands for a record's client id, topic, key and value.
    pub fn on_produced(&mut self, (connection, client_id): (usize, &str), topic: &str, fingerprints: &[u64]) {
        let lost_at = self.lost_connections.get(&connection).copied();
        for fingerprint in fingerprints {
            let Some((at, left)) = self.unanswered.get_mut(fingerprint).filter(|it| Some(it.0) != lost_at) else {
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
                self.unanswered.remove(fingerprint);
            }
        }
        let Some(at) = lost_at else { return };
        for fingerprint in fingerprints.iter().take(UNANSWERED_MAX.saturating_sub(self.unanswered.len())) {
            let (_, count) = self.unanswered.entry(*fingerprint).or_insert((at, 0));
            *count = count.saturating_add(1);
        }
    }

    /// Begins the next test. The history stays, but nothing that follows counts as an effect of an earlier fault.
    pub fn reset(&mut self, now_ms: i64) {
        let at = self.stamp(now_ms);
        let mut history = History { last_reset: at, count_since_reset: 0, ..std::mem::take(&mut self.history) };
        history.evictions.iter_mut().for_each(|it| it.until = it.until.min(at));
        *self = Recorder { history, last_stamp: at, ..Recorder::default() };
    }
}
