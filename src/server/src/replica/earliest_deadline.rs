//! A timer for the earliest of many deadlines. It serves only the deprecated `ReplicaManager::flush_is_due`.

#![allow(deprecated)]

use crate::time;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::Notify;

const NO_DEADLINE: u64 = u64::MAX;

/// The earliest of many deadlines on the monotonic clock, for one task that sleeps until then.
#[deprecated(note = "use one of tokio's timers for each deadline")]
#[derive(Debug)]
pub struct EarliestDeadline {
    at_mono_ms: AtomicU64,
    earlier: Notify,
}

impl EarliestDeadline {
    pub fn new() -> EarliestDeadline {
        EarliestDeadline { at_mono_ms: AtomicU64::new(NO_DEADLINE), earlier: Notify::new() }
    }

    /// Adds a deadline, and wakes the task if it is the earliest.
    pub fn add(&self, at_mono_ms: u64) {
        if self.at_mono_ms.fetch_min(at_mono_ms, Ordering::AcqRel) > at_mono_ms {
            self.earlier.notify_one();
        }
    }

    /// Waits until the earliest deadline has passed. This clears all deadlines, so later ones must be added again.
    pub async fn passed(&self, now_mono_ms: impl Fn() -> u64) {
        loop {
            let at = self.at_mono_ms.load(Ordering::Acquire);
            let now = now_mono_ms();
            if at <= now {
                self.at_mono_ms.store(NO_DEADLINE, Ordering::Release);
                return;
            }
            if at == NO_DEADLINE {
                self.earlier.notified().await;
            } else {
                _ = time::timeout(Duration::from_millis(at - now), self.earlier.notified()).await;
            }
        }
    }
}

impl Default for EarliestDeadline {
    fn default() -> EarliestDeadline {
        EarliestDeadline::new()
    }
}
