//! Notifies periodic tasks of writes since their last check, so that an idle node can sleep.
//!
//! Publishing a partition's view marks a change, and housekeeping waits for the marks. A mark costs one atomic load if
//! the previous one is still unseen.
//!
//! Invariant: a change that was published before its mark is either seen by the check that follows a wait, or makes the
//! next wait return at once.

use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::watch;

/// The change signal, which is shared by all partitions of a node.
#[derive(Debug)]
pub struct Changes {
    /// Whether a waiter has checked since the last mark.
    seen: AtomicBool,
    version: watch::Sender<u64>,
}

impl Changes {
    pub(crate) fn new() -> Changes {
        Changes { seen: AtomicBool::new(true), version: watch::Sender::new(0) }
    }

    pub(crate) fn mark(&self) {
        // Sequentially consistent with the store in `wait`: if this reads false, that store comes later, and so does the
        // check that follows it.
        if self.seen.load(Ordering::SeqCst) && self.seen.swap(false, Ordering::SeqCst) {
            self.version.send_modify(|version| *version += 1);
        }
    }

    /// Returns a waiter for one task. Its first wait returns immediately, because it has not seen the earlier changes.
    pub(crate) fn subscribe(self: &std::sync::Arc<Self>) -> ChangeWaiter {
        let mut version = self.version.subscribe();
        version.mark_changed();
        ChangeWaiter { changes: std::sync::Arc::clone(self), version }
    }
}

impl Default for Changes {
    fn default() -> Changes {
        Changes::new()
    }
}

#[derive(Debug)]
pub struct ChangeWaiter {
    changes: std::sync::Arc<Changes>,
    version: watch::Receiver<u64>,
}

impl ChangeWaiter {
    /// Waits for a change that was marked after the previous call returned.
    pub async fn wait(&mut self) {
        // The sender lives in `changes`, so this cannot fail.
        let _ = self.version.changed().await;
        self.changes.seen.store(true, Ordering::SeqCst);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_net::time;
    use std::sync::Arc;
    use std::time::Duration;

    async fn returns(waiter: &mut ChangeWaiter) -> bool {
        time::timeout(Duration::from_millis(1), waiter.wait()).await.is_ok()
    }

    #[tokio::test]
    async fn every_waiter_is_notified_of_a_change_once() {
        let changes = Arc::new(Changes::new());
        let (mut a, mut b) = (changes.subscribe(), changes.subscribe());
        assert!(returns(&mut a).await && returns(&mut b).await, "the first wait returns immediately");
        assert!(!returns(&mut a).await);
        changes.mark();
        changes.mark();
        assert!(returns(&mut a).await);
        assert!(!returns(&mut a).await);
        assert!(returns(&mut b).await);
        changes.mark();
        assert!(returns(&mut b).await && returns(&mut a).await);
        assert!(!returns(&mut a).await && !returns(&mut b).await);
    }

    #[tokio::test]
    async fn a_late_subscriber_is_notified_of_the_next_change() {
        let changes = Arc::new(Changes::new());
        changes.mark();
        let mut late = changes.subscribe();
        assert!(returns(&mut late).await);
        assert!(!returns(&mut late).await);
        changes.mark();
        assert!(returns(&mut late).await);
    }
}
