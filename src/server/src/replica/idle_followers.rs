//! The followers whose fetch sessions skip a replica, because there is nothing to replicate.
//!
//! The replica's owner writes the list. Others read it without waiting for the owner, who may be waiting for a disk.
//!
//! Invariant: a session reads the replica again if the leader's state of its follower was changed by anything else.

use ottla_base::sync::Mutex;
use ottla_replication::fetch_session::{Change, Slot, Watch};
use ottla_replication::presence::Presence;
use std::sync::{Arc, Weak};

/// The fetch that reads a replica for a follower.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FetchOrigin<'a> {
    pub connection: usize,
    pub watch: &'a Arc<Watch>,
    pub slot: Slot,
}

/// The idle followers of one replica, with at most one entry for each broker.
#[derive(Debug, Default)]
pub(super) struct IdleFollowers(Mutex<Vec<IdleFollower>>);

#[derive(Debug)]
struct IdleFollower {
    broker: i32,
    presence: Arc<Presence>,
    connection: usize,
    watch: Weak<Watch>,
    slot: Slot,
}

impl IdleFollower {
    fn read_again(&self) {
        if let Some(watch) = self.watch.upgrade() {
            watch.mark(self.slot, Change::Offsets);
        }
    }
}

impl IdleFollowers {
    /// Notes a fetch of `broker`, which has a `presence` if it is idle now.
    pub(super) fn on_fetch(&self, broker: i32, origin: FetchOrigin<'_>, presence: Option<Arc<Presence>>) {
        let FetchOrigin { connection, watch, slot } = origin;
        let mut all = self.0.lock();
        for before in all.extract_if(.., |it| it.broker == broker) {
            // This may be an abandoned fetch, which ends late and has an outdated offset.
            if before.connection != connection || before.watch.as_ptr() != Arc::as_ptr(watch) {
                before.read_again();
            }
        }
        all.extend(presence.map(|presence| IdleFollower {
            broker,
            presence,
            connection,
            watch: Arc::downgrade(watch),
            slot,
        }));
    }

    /// Makes all followers' sessions read the replica again after a change of the ISR or the replica set. The view
    /// includes neither.
    pub(super) fn on_leadership(&self, replicas: &[i32]) {
        let mut all = self.0.lock();
        all.iter().for_each(IdleFollower::read_again);
        all.retain(|it| replicas.contains(&it.broker));
    }

    /// Returns when a fetch last skipped the replica.
    pub(super) fn last_fetch_ms(&self) -> Option<u64> {
        self.0.lock().iter().filter_map(|it| it.presence.last_fetch_ms()).max()
    }
}
