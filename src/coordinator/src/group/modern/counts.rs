//! Counts of the members that refer to each topic, pattern or assignor.

use imbl::OrdMap;
use std::borrow::Borrow;

/// A count for each key, cheap to copy. Invariant: no count is 0.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Counts<K: Ord + Clone>(OrdMap<K, usize>);

impl<K: Ord + Clone> Default for Counts<K> {
    fn default() -> Self {
        Counts(OrdMap::new())
    }
}

impl<K: Ord + Clone> Counts<K> {
    pub(crate) fn of<Q: Ord + ?Sized>(&self, key: &Q) -> usize
    where
        K: Borrow<Q>,
    {
        self.0.get(key).copied().unwrap_or(0)
    }

    /// Adds `by` to the count of `key`.
    pub(crate) fn change(&mut self, key: K, by: isize) {
        match self.of(&key).saturating_add_signed(by) {
            0 => self.0.remove(&key),
            count => self.0.insert(key, count),
        };
        free_if_empty(&mut self.0);
    }

    /// The counts in the order of their keys.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&K, usize)> {
        self.0.iter().map(|(key, count)| (key, *count))
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// Frees the last node of an empty map, which `remove` keeps. An empty group stays for as long as its offsets.
pub(super) fn free_if_empty<K, V>(map: &mut OrdMap<K, V>) {
    if map.is_empty() {
        map.clear();
    }
}
