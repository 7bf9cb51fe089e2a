//! The background integrity check of all local logs ([`ottla_storage::log::Scrub`]).
//!
//! One task on the control runtime keeps the pace; each step runs on the blocking pool. The first pass reads what this
//! process has not written. Later ones read everything, to detect bit rot.
//!
//! Invariant: it has no timer between passes. The periodic retention check tells it when the next one is due.

use super::{Replica, ReplicaManager};
use ottla_net::time;
use ottla_storage::log::{Impact, ReadError, Scrub, ScrubScope};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;

/// The time from the opening of a log with old records to its first pass. The delay leaves the disk's bandwidth to
/// startup.
const FIRST_PASS_DELAY: Duration = Duration::from_secs(5);
const BYTES_PER_SECOND: u64 = 16 << 20;
const STEP_BYTES: u64 = 1 << 20;
/// A step costs the disk at least as much as a read of this size.
const STEP_BYTES_MIN: u64 = 32 << 10;

/// Runs the passes, until dropped.
pub async fn run(manager: Arc<ReplicaManager>) {
    let state = &manager.scrub;
    state.all_checked_mono_ms.store(manager.clock.now().mono_ms, Ordering::Relaxed);
    loop {
        tokio::select! {
            () = state.has_opened.notified() => {
                time::sleep(FIRST_PASS_DELAY).await;
                let opened = std::mem::take(&mut *state.opened.lock());
                pass(&manager, opened, ScrubScope::Old).await;
            }
            () = state.all_are_due.notified() => {
                pass(&manager, manager.all().iter().map(Arc::downgrade).collect(), ScrubScope::All).await;
                state.all_checked_mono_ms.store(manager.clock.now().mono_ms, Ordering::Relaxed);
            }
        }
    }
}

async fn pass(manager: &Arc<ReplicaManager>, mut replicas: Vec<Weak<Replica>>, scope: ScrubScope) {
    // Small logs, such as those of coordinators, do not wait for the large ones.
    replicas.sort_by_cached_key(|replica| replica.upgrade().map(|replica| replica.view().log.size()));
    for replica in replicas {
        let Some(settings) = replica.upgrade().map(|replica| replica.settings()) else { continue };
        let mut scrub = Scrub::new(scope, super::log_config(&settings).index_interval_bytes);
        while let Some(replica) = replica.upgrade() {
            let manager = Arc::clone(manager);
            let step = tokio::task::spawn_blocking(move || (manager.scrub_step(&replica, &mut scrub), scrub));
            let Ok((Some(bytes), next)) = step.await else { break };
            scrub = next;
            time::sleep(Duration::from_micros(bytes.max(STEP_BYTES_MIN) * 1_000_000 / BYTES_PER_SECOND)).await;
        }
    }
}

impl ReplicaManager {
    /// Checks the next part of a log. Returns the number of bytes read, or `None` when the log is finished.
    fn scrub_step(self: &Arc<Self>, replica: &Arc<Replica>, scrub: &mut Scrub) -> Option<u64> {
        self.get(replica.topic_id, replica.index).filter(|served| Arc::ptr_eq(served, replica))?;
        let stepped = scrub.step(&replica.view().log, STEP_BYTES);
        self.note_findings(replica);
        stepped.unwrap_or_else(|error| {
            match &error {
                ReadError::Storage(error) if error.impact() == Impact::Directory => self.report(replica, error),
                // The files may just have changed. If they are corrupt, the log has reported it.
                _ => tracing::debug!(topic = %replica.topic, partition = replica.index, %error, "not checked"),
            }
            Some(STEP_BYTES)
        })
    }
}
