//! Deletes and replaces a key of `_schemas` in every spelling that the topic has.
//!
//! Registries read a key as JSON, but compaction compares its bytes. Karapace has used another order of fields,
//! Redpanda adds `seq` and `node`, and Confluent's registry has used `"magic":0` and omits a null subject. A tombstone
//! in one spelling deletes the key for every reader. But compaction later drops that tombstone and keeps the values in
//! the other spellings, which would then return.
//!
//! Invariant: a key that is not listed has no value in another spelling, and has one in Ottla's only if the state has.

use crate::deletion::highest_ids;
use crate::names;
use crate::records::{Key, Record};
use crate::state::{ENTRY_BYTES, State};
use bytes::Bytes;
use ottla_coordinator::entries::Entries;
use std::collections::{BTreeMap, BTreeSet};

/// The most bytes of old keys that one update deletes, because they must fit into one batch with the new value. The
/// remaining keys are harmless while the newer value exists, and a deletion covers them all.
const REPLACED_BYTES_MAX: usize = 32 << 10;

/// The spellings whose last record is a value, for the keys that were not only written as Ottla writes them.
#[derive(Debug, Default)]
pub(crate) struct Spellings {
    by_key: BTreeMap<Key, BTreeSet<Bytes>>,
    /// The keys that are deleted, but still have a value in some spelling.
    leftovers: BTreeMap<Key, DeletedBy>,
    pub bytes: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DeletedBy {
    Tombstone,
    /// See [`Record::ClearSubject`].
    ClearSubject,
}

impl Spellings {
    /// Notes a record of `key`. `had_value` says whether the state had a value for the key before it.
    pub(crate) fn replay(&mut self, key: Key, record: &Record, had_value: bool) {
        let spelling = match record {
            Record::Respelled { key, .. } => key.clone(),
            _ if self.has(&key) => key.encode(),
            _ => return,
        };
        let mut spellings = self.take(&key, had_value);
        let is_tombstone = *record.meaning() == key.tombstone();
        if is_tombstone {
            self.bytes -= spellings.take(&spelling).as_ref().map_or(0, charge);
        } else if spellings.insert(spelling.clone()) {
            self.bytes += charge(&spelling);
        }
        // The tombstone of a soft deletion only frees space, and does not cancel the other spellings.
        let is_deleted = is_tombstone && !matches!(key, Key::DeleteSubject(_));
        self.put(key, spellings, is_deleted.then_some(DeletedBy::Tombstone));
    }

    /// Notes that a [`Record::ClearSubject`] has removed a version, whose records stay in the topic.
    pub(crate) fn clear(&mut self, key: Key) {
        let spellings = self.take(&key, true);
        self.put(key, spellings, Some(DeletedBy::ClearSubject));
    }

    pub(crate) fn has(&self, key: &Key) -> bool {
        self.by_key.contains_key(key)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.by_key.is_empty()
    }

    fn take(&mut self, key: &Key, has_value: bool) -> BTreeSet<Bytes> {
        self.leftovers.remove(key);
        self.by_key.remove(key).unwrap_or_else(|| {
            let own = has_value.then(|| key.encode());
            self.bytes += own.as_ref().map_or(0, charge);
            own.into_iter().collect()
        })
    }

    fn put(&mut self, key: Key, spellings: BTreeSet<Bytes>, deleted_by: Option<DeletedBy>) {
        let own = key.encode();
        if spellings.is_empty() || deleted_by.is_none() && spellings.iter().all(|spelling| *spelling == own) {
            self.bytes -= spellings.iter().map(charge).sum::<usize>();
        } else {
            self.leftovers.extend(deleted_by.map(|cause| (key.clone(), cause)));
            self.by_key.insert(key, spellings);
        }
    }

    /// Returns a tombstone for each spelling of `key` other than Ottla's, as long as they fit into `bytes_max`.
    fn tombstones(&self, key: &Key, mut bytes_max: usize) -> Vec<Record> {
        let Some(spellings) = self.by_key.get(key) else { return Vec::new() };
        let own = key.encode();
        let others = spellings.iter().filter(|spelling| **spelling != own);
        let fitting = others.filter(|it| bytes_max.checked_sub(it.len()).map(|left| bytes_max = left).is_some());
        fitting.map(|key_bytes| Record::Respelled { key: key_bytes.clone(), record: key.tombstone().into() }).collect()
    }
}

fn charge(spelling: &Bytes) -> usize {
    ENTRY_BYTES + 2 * spelling.len()
}

/// Returns the write for a client's change. It also completes all earlier deletions.
pub(crate) fn change(state: &State, records: Vec<Record>) -> Entries<Record> {
    let earlier = if records.is_empty() { Vec::new() } else { leftover_tombstones(state, |_| true) };
    in_all_spellings(state, earlier.into_iter().chain(records))
}

/// Returns the write that completes the deletions whose tombstones have missed a spelling.
///
/// It repeats what every reader of the topic has applied, so it is safe in read-only mode and beside another registry.
/// That is not certain for [`Record::ClearSubject`], whose scope is a matter of interpretation.
pub(crate) fn repair(state: &State) -> Entries<Record> {
    in_all_spellings(state, leftover_tombstones(state, |cause| cause == DeletedBy::Tombstone).into_iter())
}

fn leftover_tombstones(state: &State, is_wanted: impl Fn(DeletedBy) -> bool) -> Vec<Record> {
    let keys = || state.spellings.leftovers.iter().filter(|(_, cause)| is_wanted(**cause)).map(|(key, _)| key);
    let contexts = keys().filter_map(|key| match key {
        Key::Schema(subject, _) => Some(names::context_of(subject)),
        _ => None,
    });
    highest_ids(state, contexts).chain(keys().map(Key::tombstone)).collect()
}

/// Puts the tombstones of the other spellings before each record.
///
/// Each record is valid without the later ones, so the batch may be split between them. But an update must stay with
/// its tombstones, which alone would delete the key.
fn in_all_spellings(state: &State, records: impl Iterator<Item = Record>) -> Entries<Record> {
    let mut all = Vec::new();
    let mut split_points = Vec::new();
    for record in records {
        let start = all.len();
        let key = record.key();
        let is_deletion = key.as_ref().is_some_and(|key| key.tombstone() == record);
        let bytes_max = if is_deletion { usize::MAX } else { REPLACED_BYTES_MAX };
        all.extend(key.into_iter().flat_map(|key| state.spellings.tombstones(&key, bytes_max)));
        all.push(record);
        split_points.extend(start.max(1)..if is_deletion { all.len() } else { start + 1 });
    }
    Entries::Divisible(all, split_points)
}
