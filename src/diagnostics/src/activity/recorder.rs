//! Collects the facts of one node from its connections and coordinators.
//!
//! The lock order is: the list of tallies, a tally, the unfinished transactions, the facts, an open transaction.

use super::facts::{Entry, Facts, Lookup, Marker, Partition, Place, Role, ShareCounts, Transaction, widen};
use super::joins::{self, JoinStep};
use super::tally::{Append, Budget, Delivery, OpenTransaction, Tally};
use crate::event::Client;
use crate::table::Table;
use ottla_base::sync::lock;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

const UNFINISHED_MAX: usize = 10_000;

#[derive(Debug)]
pub struct Recorder {
    /// One for each [`Tracker`], so the limit on connections bounds them.
    tallies: Mutex<BTreeMap<u64, Arc<Mutex<Tally>>>>,
    next_tally: AtomicU64,
    budget: Arc<Budget>,
    unfinished: Mutex<Unfinished>,
    facts: Mutex<Facts>,
}

/// What waits for a transaction marker, by producer id.
#[derive(Debug, Default)]
struct Unfinished {
    records: Table<(i64, Partition), OpenTransaction, UNFINISHED_MAX>,
    commits: Table<(i64, Partition, String), i64, UNFINISHED_MAX>,
}

impl Recorder {
    pub fn new(now_ms: i64) -> Arc<Recorder> {
        // Marks are times, so what a restarted node sees comes after all earlier marks.
        let facts = Mutex::new(Facts { started_ms: now_ms, mark: now_ms, ..Facts::default() });
        Arc::new(Recorder {
            tallies: Mutex::default(),
            next_tally: 0.into(),
            budget: Arc::default(),
            unfinished: Mutex::default(),
            facts,
        })
    }

    /// Begins to count for a connection. `client` is `None` if the peer is a broker.
    pub fn track(self: &Arc<Self>, connection: u64, client: Option<Client>) -> Tracker {
        let number = self.next_tally.fetch_add(1, Ordering::Relaxed);
        let mut tallies = lock(&self.tallies);
        let mut facts = lock(&self.facts);
        facts.has_connections |= client.is_some();
        let tally = Arc::new(Mutex::new(Tally::new(number, connection, client, facts.mark, Arc::clone(&self.budget))));
        tallies.insert(number, Arc::clone(&tally));
        Tracker { recorder: Arc::clone(self), number, tally }
    }

    /// Notes that the node has run before, during the time that a report without a mark covers.
    pub fn on_restart(&self) {
        lock(&self.facts).has_restarted = true;
    }

    /// Notes the offsets that a test has read through the test controls.
    pub fn on_test_read<'a>(&self, partitions: impl Iterator<Item = (Place<'a>, Range<i64>)>, now_ms: i64) {
        let mut facts = lock(&self.facts);
        let mark = facts.mark;
        for (place, offsets) in partitions {
            let entry = facts.test_reads.entry((place.into(), mark), || Entry { mark, time_ms: now_ms, fact: 0..0 });
            widen(&mut entry.fact, &offsets);
        }
    }

    pub fn on_topic_missing(&self, topic: &str, client_id: &str, now_ms: i64) {
        let mut facts = lock(&self.facts);
        let entry = Entry { mark: facts.mark, time_ms: now_ms, fact: client_id.to_owned() };
        facts.missing.insert(topic.to_owned(), entry);
    }

    pub fn on_registry_call(&self) {
        let mut facts = lock(&self.facts);
        (facts.has_connections, facts.registry_mark) = (true, Some(facts.mark));
    }

    pub fn on_join_step(&self, group: &str, client_id: &str, step: JoinStep, now_ms: i64) {
        joins::note(&mut lock(&self.facts), group, client_id, step, now_ms);
    }

    /// Notes the committed offsets that a client has asked for.
    pub fn on_lookup<'a>(
        &self,
        (connection, client): (u64, &Client),
        group: &str,
        offsets: impl Iterator<Item = (Place<'a>, Option<i64>)>,
        now_ms: i64,
    ) {
        let mut facts = lock(&self.facts);
        let mark = facts.mark;
        for (place, committed) in offsets {
            let lookup = Lookup {
                partition: place.into(),
                group: group.to_owned(),
                connection,
                committed,
                is_assignment: false,
            };
            facts.lookups.entry(lookup, || Entry { mark, time_ms: now_ms, fact: client.clone() });
        }
    }

    /// Notes that a member has got a partition.
    pub fn on_assignment(&self, (connection, client): (u64, &Client), group: &str, place: Place<'_>, now_ms: i64) {
        let (partition, group) = (place.into(), group.to_owned());
        let lookup = Lookup { partition, group, connection, committed: None, is_assignment: true };
        let mut facts = lock(&self.facts);
        let mark = facts.mark;
        facts.lookups.entry(lookup, || Entry { mark, time_ms: now_ms, fact: client.clone() });
    }

    /// Notes an offset that the coordinator has accepted. With a producer id, it counts once that transaction commits.
    pub fn on_commit(&self, place: Place<'_>, group: &str, offset: i64, transaction: Option<i64>, now_ms: i64) {
        match transaction {
            Some(id) => lock(&self.unfinished).commits.insert((id, place.into(), group.to_owned()), offset),
            None => self.commit((place.into(), group.to_owned()), offset, now_ms),
        }
    }

    /// Notes that a transaction has ended at a group coordinator.
    pub fn on_offsets_marker(&self, producer_id: i64, is_commit: bool, now_ms: i64) {
        let commits = &mut lock(&self.unfinished).commits;
        let keys = commits.range((producer_id, Partition::default(), String::new())..).map(|(key, _)| key);
        for key in Vec::from_iter(keys.take_while(|key| key.0 == producer_id).cloned()) {
            if let Some(offset) = commits.remove(&key).filter(|_| is_commit) {
                self.commit((key.1, key.2), offset, now_ms);
            }
        }
    }

    /// Notes that a transaction has ended in a partition, with a marker at `offset`.
    pub fn on_marker(&self, place: Place<'_>, offset: i64, producer_id: i64, is_commit: bool, now_ms: i64) {
        let key = (producer_id, place.into());
        let mut unfinished = lock(&self.unfinished);
        let mut facts = lock(&self.facts);
        if let Some(open) = unfinished.records.get_mut(&key) {
            add_transaction(&mut facts, &key.1, std::mem::take(&mut *lock(open)), now_ms);
        }
        let entry = Entry { mark: facts.mark, time_ms: now_ms, fact: Marker { producer_id, is_commit } };
        facts.markers.insert((key.1, offset), entry);
    }

    /// Returns a mark that is later than all that this node knows.
    pub fn next_mark(&self, now_ms: i64) -> i64 {
        lock(&self.facts).mark.saturating_add(1).max(now_ms)
    }

    /// Separates what happens from now on from what has happened.
    pub fn set_mark(&self, mark: i64) {
        let tallies = lock(&self.tallies);
        if mark <= lock(&self.facts).mark {
            return;
        }
        let is_crowded = self.budget.is_crowded();
        for tally in tallies.values() {
            let mut tally = lock(tally);
            tally.save(&mut lock(&self.facts));
            if is_crowded {
                tally.forget_idle();
            }
            tally.restart(mark);
        }
        lock(&self.facts).mark = mark;
    }

    pub fn forget(&self) {
        lock(&self.tallies).values().for_each(|tally| lock(tally).forget());
        *lock(&self.unfinished) = Unfinished::default();
        let mut facts = lock(&self.facts);
        let Facts { started_ms, has_connections, mark, .. } = *facts;
        *facts = Facts { started_ms, has_connections, mark, ..Facts::default() };
    }

    /// Returns all facts up to now. `find` returns the id and the partition count of a topic that exists.
    pub fn snapshot(&self, find: impl Fn(&str) -> Option<(u128, usize)>, now_ms: i64) -> Facts {
        let tallies = Vec::from_iter(lock(&self.tallies).values().cloned());
        let is_crowded = self.budget.is_crowded();
        for mut tally in tallies.iter().map(|tally| lock(tally)) {
            tally.save(&mut lock(&self.facts));
            if is_crowded {
                tally.forget_deleted(|name, id| find(name).is_some_and(|(current, _)| current == id));
            }
        }
        let unfinished = lock(&self.unfinished);
        let mut snapshot = lock(&self.facts).clone();
        for ((_, partition), open) in unfinished.records.iter() {
            add_transaction(&mut snapshot, partition, lock(open).clone(), now_ms);
        }
        drop(unfinished);
        tallies.iter().for_each(|tally| lock(tally).save_idle(&mut snapshot));
        snapshot.note_existing(find);
        snapshot
    }

    fn commit(&self, key: (Partition, String), offset: i64, now_ms: i64) {
        let mut facts = lock(&self.facts);
        // An idle Java consumer keeps committing the same offset, which does not concern later tests.
        if facts.commits.get(&key).is_none_or(|it| it.fact != offset) {
            let entry = Entry { mark: facts.mark, time_ms: now_ms, fact: offset };
            facts.commits.insert(key, entry);
        }
    }
}

fn add_transaction(facts: &mut Facts, partition: &Partition, fact: Transaction, time_ms: i64) {
    if fact.records > 0 {
        facts.transactions.insert((partition.clone(), fact.offsets.start), Entry { mark: facts.mark, time_ms, fact });
    }
}

/// A connection's access to its tally. Dropping it moves the counters to the node's tables.
pub struct Tracker {
    recorder: Arc<Recorder>,
    number: u64,
    tally: Arc<Mutex<Tally>>,
}

impl Tracker {
    pub fn on_request(&self, role: Role, now_ms: i64) {
        lock(&self.tally).on_request(role, now_ms);
    }

    pub fn on_append(&self, place: Place<'_>, append: &Append, now_ms: i64) {
        let open = |id| Arc::clone(lock(&self.recorder.unfinished).records.entry((id, place.into()), Arc::default));
        lock(&self.tally).on_append(place, append, now_ms, open);
    }

    pub fn on_fetch<'a>(&self, partitions: impl Iterator<Item = (Place<'a>, Delivery)>, now_ms: i64) {
        let mut tally = lock(&self.tally);
        partitions.for_each(|(place, delivery)| tally.on_fetch(place, &delivery, now_ms, &self.recorder.facts));
    }

    pub fn on_share(&self, place: Place<'_>, group: &Arc<str>, counts: &ShareCounts, now_ms: i64) {
        lock(&self.tally).on_share(place, group, counts, now_ms);
    }

    pub fn on_closed(&self, now_ms: i64) {
        let mut tally = lock(&self.tally);
        tally.on_request(Role::Unknown, now_ms);
        tally.closed_ms.get_or_insert(now_ms);
    }
}

impl Drop for Tracker {
    fn drop(&mut self) {
        let mut tallies = lock(&self.recorder.tallies);
        lock(&self.tally).save(&mut lock(&self.recorder.facts));
        tallies.remove(&self.number);
    }
}

/// Leaves out the tables of the node.
impl std::fmt::Debug for Tracker {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Tracker").field("tally", &self.tally).finish_non_exhaustive()
    }
}
