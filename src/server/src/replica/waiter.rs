//! A ShareFetch that waits for more bytes (`DelayedShareFetch`): a counter that its partitions decrement.

use ottla_replication::partition::FetchWait;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use tokio::sync::Notify;

/// Shared between the fetch that waits and the partitions that it waits for.
#[derive(Debug)]
pub struct FetchWaiter {
    missing: AtomicI64,
    done: AtomicBool,
    notify: Notify,
}

impl FetchWaiter {
    /// Creates a waiter that is ready once `missing` more bytes are readable.
    pub(crate) fn new(missing: i64) -> Arc<FetchWaiter> {
        Arc::new(FetchWaiter { missing: AtomicI64::new(missing), done: AtomicBool::new(false), notify: Notify::new() })
    }

    /// Waits until enough bytes are readable.
    pub(crate) async fn ready(&self) {
        while !self.is_done() {
            self.notify.notified().await;
        }
    }

    /// Whether the waiter was woken or cancelled.
    pub(crate) fn is_done(&self) -> bool {
        self.done.load(Ordering::Acquire)
    }

    /// Cancels the wait, as after a timeout.
    pub(crate) fn cancel(&self) {
        self.done.store(true, Ordering::Release);
    }
}

/// A partition's reference to a [`FetchWaiter`].
#[derive(Clone, Debug)]
pub struct Parked(pub Arc<FetchWaiter>);

impl FetchWait for Parked {
    fn on_readable(&self, bytes: u64) -> bool {
        let bytes = i64::try_from(bytes).unwrap_or(i64::MAX);
        let before = self.0.missing.try_update(Ordering::AcqRel, Ordering::Acquire, |m| Some(m.saturating_sub(bytes)));
        if before.unwrap_or(0).saturating_sub(bytes) <= 0 {
            self.0.done.store(true, Ordering::Release);
            self.0.notify.notify_one();
        }
        self.is_done()
    }

    fn is_done(&self) -> bool {
        self.0.is_done()
    }
}

/// Cancels a waiter when the fetch that made it ends, whichever way it ends.
#[derive(Debug)]
pub(crate) struct CancelOnDrop(pub Arc<FetchWaiter>);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.0.cancel();
    }
}
