//! Topics that a request names more than once.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::hash::Hash;

/// Moves the partitions of each later entry of a topic into its first entry. Entries without a `key` stay apart.
pub(crate) fn merge_topics<T, K: Hash + Eq, P>(
    topics: &mut Vec<T>,
    key: impl Fn(&T) -> Option<K>,
    partitions: impl Fn(&mut T) -> &mut Vec<P>,
) {
    if topics.len() < 2 {
        return;
    }
    let mut first_at = HashMap::with_capacity(topics.len());
    for mut topic in std::mem::take(topics) {
        match key(&topic).map(|key| first_at.entry(key)) {
            Some(Entry::Occupied(at)) => {
                if let Some(first) = topics.get_mut(*at.get()) {
                    partitions(first).append(partitions(&mut topic));
                }
            }
            Some(Entry::Vacant(at)) => {
                at.insert(topics.len());
                topics.push(topic);
            }
            None => topics.push(topic),
        }
    }
}
