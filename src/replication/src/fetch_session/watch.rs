//! Lets replicas notify a fetcher of changed partitions, so that it reads only those.
//!
//! Shared by a session, or by a fetch without one, and the replicas that it has read. The lock is held for a few
//! instructions. Invariant: a slot is listed once, however often it is marked.

use ottla_base::sync::lock;
use std::sync::Mutex;
use std::task::{Context, Poll, Waker};

/// A partition's index in a [`Watch`].
pub type Slot = usize;

/// A change in a replica, ordered by its importance to a delayed fetch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Change {
    /// Offsets have changed that the next response must report. This does not wake a delayed fetch.
    #[default]
    Offsets,
    /// New records are readable.
    Records,
    /// The replica leads or follows in another epoch, or has gone offline, or a follower must fetch again at once.
    /// Such a change ends a fetch's wait.
    Role,
}

/// The changed partitions of one fetcher.
#[derive(Debug, Default)]
pub struct Watch(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    changed: Vec<Slot>,
    is_listed: Vec<bool>,
    most_significant: Change,
    /// The session epoch of the only fetch that may wait here. This keeps a superseded fetch from replacing the current
    /// fetch's waker.
    epoch: i32,
    waker: Option<Waker>,
}

impl Watch {
    /// Marks the partition in `slot` as changed, and wakes the delayed fetch if the change requires it.
    pub fn mark(&self, slot: Slot, change: Change) {
        let mut state = lock(&self.0);
        if state.is_listed.len() <= slot {
            state.is_listed.resize(slot + 1, false);
        }
        if !std::mem::replace(&mut state.is_listed[slot], true) {
            state.changed.push(slot);
        }
        state.most_significant = state.most_significant.max(change);
        let waker = state.waker.take_if(|_| change > Change::Offsets);
        drop(state);
        if let Some(waker) = waker {
            waker.wake();
        }
    }

    /// Passes each changed slot to `each`, and returns the most significant change. The fetch of `epoch` may wait from
    /// now on.
    pub(super) fn take(&self, epoch: i32, mut each: impl FnMut(Slot)) -> Change {
        let state = &mut *lock(&self.0);
        state.epoch = epoch;
        for slot in state.changed.drain(..) {
            state.is_listed[slot] = false;
            each(slot);
        }
        std::mem::take(&mut state.most_significant)
    }

    /// Ready when a change that wakes a fetch has been marked and not taken.
    pub(super) fn poll_news(&self, epoch: i32, cx: &mut Context<'_>) -> Poll<()> {
        let mut state = lock(&self.0);
        if state.epoch != epoch {
            return Poll::Pending;
        }
        if state.most_significant > Change::Offsets {
            return Poll::Ready(());
        }
        state.waker = Some(cx.waker().clone());
        Poll::Pending
    }
}
