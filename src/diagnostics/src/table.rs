//! A bounded map.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::ops::RangeFrom;

/// A map of at most `MAX` entries. When full, it drops the least recently written quarter of its entries.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(from = "Listed<K, V>", into = "Listed<K, V>")]
pub struct Table<K: Ord + Clone, V: Clone, const MAX: usize> {
    /// Each value is stored with the sequence number of its last write.
    entries: BTreeMap<K, (u64, V)>,
    writes: u64,
    /// Whether entries were dropped, in which case nothing can be concluded from a missing entry.
    pub is_partial: bool,
}

/// The serialized form of a table. It is a list of pairs, because JSON object keys must be strings.
#[derive(Serialize, Deserialize)]
struct Listed<K, V> {
    entries: Vec<(K, V)>,
    is_partial: bool,
}

impl<K: Ord + Clone, V: Clone, const MAX: usize> Default for Table<K, V, MAX> {
    fn default() -> Self {
        Table { entries: BTreeMap::new(), writes: 0, is_partial: false }
    }
}

impl<K: Ord + Clone, V: Clone, const MAX: usize> Table<K, V, MAX> {
    pub fn entry(&mut self, key: K, new: impl FnOnce() -> V) -> &mut V {
        if self.entries.len() >= MAX && !self.entries.contains_key(&key) {
            let mut writes = Vec::from_iter(self.entries.values().map(|(write, _)| *write));
            let (_, &mut last_dropped, _) = writes.select_nth_unstable(MAX / 4);
            self.entries.retain(|_, (write, _)| *write > last_dropped);
            self.is_partial = true;
        }
        self.writes += 1;
        let (write, value) = self.entries.entry(key).or_insert_with(|| (0, new()));
        *write = self.writes;
        value
    }

    pub fn insert(&mut self, key: K, value: V) {
        self.entries.remove(&key);
        self.entry(key, || value);
    }

    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub fn get(&self, key: &K) -> Option<&V> {
        self.entries.get(key).map(|(_, value)| value)
    }

    pub fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        let (write, value) = self.entries.get_mut(key)?;
        self.writes += 1;
        *write = self.writes;
        Some(value)
    }

    pub fn remove(&mut self, key: &K) -> Option<V> {
        self.entries.remove(key).map(|(_, value)| value)
    }

    pub fn iter(&self) -> impl Iterator<Item = (&K, &V)> {
        self.entries.iter().map(|(key, (_, value))| (key, value))
    }

    pub(crate) fn range(&self, keys: RangeFrom<K>) -> impl Iterator<Item = (&K, &V)> {
        self.entries.range(keys).map(|(key, (_, value))| (key, value))
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = (&K, &mut V)> {
        self.entries.iter_mut().map(|(key, (_, value))| (key, value))
    }
}

impl<K: Ord + Clone, V: Clone, const MAX: usize> From<Listed<K, V>> for Table<K, V, MAX> {
    fn from(listed: Listed<K, V>) -> Self {
        let mut table = Table { is_partial: listed.is_partial, ..Table::default() };
        listed.entries.into_iter().for_each(|(key, value)| table.insert(key, value));
        table
    }
}

impl<K: Ord + Clone, V: Clone, const MAX: usize> From<Table<K, V, MAX>> for Listed<K, V> {
    fn from(table: Table<K, V, MAX>) -> Self {
        let entries = table.entries.into_iter().map(|(key, (_, value))| (key, value)).collect();
        Listed { entries, is_partial: table.is_partial }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_table_keeps_what_was_written_last() {
        let mut table = Table::<u32, (), 8>::default();
        (0..8).for_each(|key| table.insert(key, ()));
        assert!(!table.is_partial);
        for key in 8..100 {
            table.get_mut(&0);
            table.insert(key, ());
            assert!(table.iter().count() <= 8);
        }
        assert!(table.is_partial && table.get(&0).is_some() && table.get(&99).is_some() && table.get(&1).is_none());
    }
}
