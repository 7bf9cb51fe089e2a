//! The fetchers that wait for a replica's next change (Kafka's purgatory of `DelayedFetch`).
//!
//! Invariants
//! - A fetcher is listed before it looks at the view, and marked after the next view is published: it misses no change.
//! - A fetcher is listed once. It leaves the list with the change that wakes it, so an abandoned session costs nothing.

use ottla_base::sync::Mutex;
use ottla_replication::fetch_session::{Change, Slot, Watch};
use ottla_replication::partition::{PartitionView, ReadBound};
use smallvec::SmallVec;
use std::sync::{Arc, Weak};

/// The fetchers of one replica.
#[derive(Debug, Default)]
pub(crate) struct Watchers(Mutex<SmallVec<Watcher, 1>>);

#[derive(Debug)]
struct Watcher {
    watch: Weak<Watch>,
    slot: Slot,
    bound: ReadBound,
}

impl Watchers {
    /// Marks future changes under `slot` of `watch`, up to the first one that moves `bound` or changes the role.
    pub(crate) fn add(&self, watch: &Arc<Watch>, slot: Slot, bound: ReadBound) {
        let mut all = self.0.lock();
        if let Some(known) = all.iter_mut().find(|known| known.watch.as_ptr() == Arc::as_ptr(watch)) {
            if known.slot != slot {
                // The caller may be an abandoned fetch with an outdated slot. Its session must read the replica again,
                // or it would never be notified of another change.
                watch.mark(known.slot, Change::Offsets);
            }
            known.slot = slot;
            known.bound = bound;
            return;
        }
        if all.len() == all.capacity() {
            all.retain(|watcher| watcher.watch.strong_count() > 0);
        }
        all.push(Watcher { watch: Arc::downgrade(watch), slot, bound });
    }

    /// Frees the entries of fetchers that are gone. On a quiet partition, no change removes them.
    pub(crate) fn prune(&self) {
        let mut all = self.0.lock();
        all.retain(|watcher| watcher.watch.strong_count() > 0);
        all.shrink_to_fit();
    }

    /// Makes the followers' fetches read the replica and respond, as a change of its role would.
    pub(super) fn wake_followers(&self) {
        for watcher in self.0.lock().iter().filter(|watcher| watcher.bound == ReadBound::LogEndOffset) {
            if let Some(watch) = watcher.watch.upgrade() {
                watch.mark(watcher.slot, Change::Role);
            }
        }
    }

    /// Tells all fetchers that `view` has replaced `before`.
    pub(crate) fn mark(&self, before: &PartitionView, view: &PartitionView) {
        let is_same_role = view.leader_epoch == before.leader_epoch && view.is_leader == before.is_leader;
        // DeleteRecords waits until the followers have confirmed a new start.
        let has_new_start = view.log.log_start_offset != before.log.log_start_offset;
        self.0.lock().retain(|watcher| {
            let Some(watch) = watcher.watch.upgrade() else { return false };
            let change = if !is_same_role || has_new_start && watcher.bound == ReadBound::LogEndOffset {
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

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_base::clock::Now;
    use ottla_base::rng::Rng;
    use ottla_replication::fetch_session::{FetchSessions, Moment, Reader, SessionRequest};

    #[test]
    fn a_slot_that_another_one_replaces_is_read_again() {
        let bound = ReadBound::LogEndOffset;
        let reader = Reader {
            connection: None,
            replica_id: 2,
            replica_epoch: -1,
            bound,
            settled_ms: 250,
            expects_faults: false,
        };
        let request = SessionRequest {
            api_version: 12,
            session_id: 0,
            session_epoch: 0,
            reader,
            partitions: Vec::new(),
            forgotten: Vec::new(),
        };
        let moment = Moment { now: Now::default(), permissions_offset: 0 };
        let sessions = FetchSessions::<u8>::new(8, 10, Rng::from_seed(1));
        let mut fetch = sessions.open(request, moment, |_| None);
        let watchers = Watchers::default();
        for (slot, expected) in [(3, None), (3, None), (5, Some(3))] {
            watchers.add(&fetch.watch, slot, bound);
            let mut marked: Option<usize> = None;
            sessions.look_again(&mut fetch, moment, |_| None, |at| marked = Some(at));
            assert_eq!(marked, expected);
        }
    }

    #[test]
    fn a_quiet_partition_frees_the_entries_of_former_fetchers() {
        for count in [10, 100] {
            let watchers = Watchers::default();
            let mut watches = Vec::from_iter((0..count).map(|_| Arc::new(Watch::default())));
            watches.iter().for_each(|watch| watchers.add(watch, 0, ReadBound::HighWatermark));
            watches.truncate(1);
            watchers.prune();
            assert_eq!((watchers.0.lock().capacity(), Arc::weak_count(&watches[0])), (1, 1));
        }
    }
}
