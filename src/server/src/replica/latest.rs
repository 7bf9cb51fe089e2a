//! The latest value of each partition that a task has not taken yet. Owners of partitions add, and never wait.

use super::Key;
use ottla_base::sync::Mutex;
use std::collections::BTreeMap;
use tokio::sync::Notify;

/// Holds one value for each local replica at most.
#[derive(Debug)]
pub struct Latest<V> {
    pub(super) waiting: Mutex<BTreeMap<Key, V>>,
    added: Notify,
}

impl<V> Default for Latest<V> {
    fn default() -> Latest<V> {
        Latest { waiting: Mutex::default(), added: Notify::new() }
    }
}

impl<V> Latest<V> {
    /// Adds a value in place of an earlier one.
    pub(crate) fn add(&self, key: Key, value: V) {
        self.waiting.lock().insert(key, value);
        self.added.notify_one();
    }

    /// Puts back a value that was taken, unless a newer one exists.
    pub(crate) fn add_again(&self, key: Key, value: V) {
        self.waiting.lock().entry(key).or_insert(value);
        self.added.notify_one();
    }

    /// Takes all values. Waits until there is one.
    pub(crate) async fn take(&self) -> BTreeMap<Key, V> {
        loop {
            let waiting = std::mem::take(&mut *self.waiting.lock());
            if !waiting.is_empty() {
                return waiting;
            }
            self.added.notified().await;
        }
    }
}
