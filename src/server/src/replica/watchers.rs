//! The fetchers that want to hear of a replica's next change (Kafka's purgatory of `DelayedFetch`).
//!
//! Invariants
//! - A fetcher is listed before it looks at the view, and marked after the next view is published: it misses no change.
//! - A fetcher is listed once. It leaves the list with the change that wakes it, so an abandoned session costs nothing.

use ottla_replication::fetch_session::{Change, Slot, Watch};
use ottla_replication::partition::{PartitionView, ReadBound};
use parking_lot::Mutex;
use smallvec::SmallVec;
use std::sync::{Arc, Weak};

/// The fetchers of one replica.
#[derive(Debug, Default)]
pub struct Watchers(Mutex<SmallVec<[Watcher; 1]>>);

#[derive(Debug)]
struct Watcher {
    watch: Weak<Watch>,
    slot: Slot,
    bound: ReadBound,
}

impl Watchers {
    /// Has changes marked under `slot` of `watch`, up to the first one that moves `bound` or changes the role.
    pub fn add(&self, watch: &Arc<Watch>, slot: Slot, bound: ReadBound) {
        let mut all = self.0.lock();
        if let Some(known) = all.iter_mut().find(|known| known.watch.as_ptr() == Arc::as_ptr(watch)) {
            known.slot = slot;
            known.bound = bound;
            return;
        }
        if all.len() == all.capacity() {
            all.retain(|watcher| watcher.watch.strong_count() > 0);
        }
        all.push(Watcher { watch: Arc::downgrade(watch), slot, bound });
    }

    /// Tells all fetchers that `view` has replaced `before`.
    pub fn mark(&self, before: &PartitionView, view: &PartitionView) {
        let is_same_role = view.leader_epoch == before.leader_epoch && view.is_leader == before.is_leader;
        self.0.lock().retain(|watcher| {
            let Some(watch) = watcher.watch.upgrade() else { return false };
            let change = if !is_same_role {
                Change::Role
            } else if view.bound(watcher.bound) != before.bound(watcher.bound) {
                Change::Records
            } else {
                Change::Offsets
            };
            watch.mark(watcher.slot, change);
            change == Change::Offsets
        });
    }
}
