//! The background pass over all local logs, and the checks that readers ask for ([`ottla_storage::log::Scrub`]).
//!
//! One task on the control runtime keeps the pace; each step runs on the blocking pool. The first pass reads what this
//! process has not written. Later ones read everything, for bits that have rotted since.
//!
//! Invariant: it has no timer between passes. The periodic retention check tells it when the next one is due.

use super::manager::{Key, ReplicaManager};
use super::replica::Replica;
use crate::time;
use ottla_storage::log::{Damage, ReadError, Scrub, ScrubScope};
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::Notify;

/// From the opening of a log with old records to its first pass. The start itself has the disk until then.
const FIRST_PASS_DELAY: Duration = Duration::from_secs(5);
/// From the end of a pass over everything to the next one.
const PASS_INTERVAL_MS: u64 = 7 * 24 * 3_600_000;
const BYTES_PER_SECOND: u64 = 16 << 20;
const STEP_BYTES: u64 = 1 << 20;
/// A step costs the disk at least as much as a read of this size.
const STEP_BYTES_MIN: u64 = 32 << 10;

/// What the replica manager keeps for checks.
#[derive(Debug, Default)]
pub struct ScrubState {
    /// Logs with old records, until their first pass.
    opened: Mutex<Vec<Weak<Replica>>>,
    has_opened: Notify,
    /// When the last pass over everything has ended; `u64::MAX` while one is due or under way.
    all_checked_mono_ms: AtomicU64,
    all_are_due: Notify,
    /// Replicas in whose logs the cause of a failed read is being looked for.
    examining: Mutex<BTreeSet<Key>>,
}

/// Runs the passes, until dropped.
pub async fn run(manager: Arc<ReplicaManager>) {
    let state = &manager.scrub;
    state.all_checked_mono_ms.store(manager.clock().now().mono_ms, Ordering::Relaxed);
    loop {
        tokio::select! {
            () = state.has_opened.notified() => {
                time::sleep(FIRST_PASS_DELAY).await;
                let opened = std::mem::take(&mut *state.opened.lock());
                pass(&manager, opened, ScrubScope::Old).await;
            }
            () = state.all_are_due.notified() => {
                pass(&manager, manager.all().iter().map(Arc::downgrade).collect(), ScrubScope::All).await;
                state.all_checked_mono_ms.store(manager.clock().now().mono_ms, Ordering::Relaxed);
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
    /// Has the old records of a log that was just opened checked soon.
    pub(super) fn scrub_soon(&self, replica: &Arc<Replica>) {
        self.count_checks(replica);
        if replica.view().log.has_old_bytes() {
            self.scrub.opened.lock().push(Arc::downgrade(replica));
            self.scrub.has_opened.notify_one();
        }
    }

    /// Begins a pass over everything, if it is time for one.
    pub fn scrub_if_due(&self) {
        let checked_ms = &self.scrub.all_checked_mono_ms;
        if self.clock().now().mono_ms.saturating_sub(checked_ms.load(Ordering::Relaxed)) >= PASS_INTERVAL_MS {
            checked_ms.store(u64::MAX, Ordering::Relaxed);
            self.scrub.all_are_due.notify_one();
        }
    }

    /// Returns how many bytes it has read, or `None` when the pass over this log is over.
    fn scrub_step(self: &Arc<Self>, replica: &Arc<Replica>, scrub: &mut Scrub) -> Option<u64> {
        self.get(replica.topic_id, replica.index).filter(|served| Arc::ptr_eq(served, replica))?;
        let stepped = scrub.step(&replica.view().log, STEP_BYTES);
        self.note_findings(replica);
        stepped.unwrap_or_else(|error| {
            match &error {
                ReadError::Storage(error) if error.damage() == Damage::Directory => self.report(replica, error),
                // The files may just have changed. If they are damaged, the log has said so.
                _ => tracing::debug!(topic = %replica.topic, partition = replica.index, %error, "not checked"),
            }
            Some(STEP_BYTES)
        })
    }

    /// Hands what checks have found in the log of `replica` to its owner, who publishes the lost offsets. It may block.
    pub fn note_findings(self: &Arc<Self>, replica: &Arc<Replica>) {
        if replica.view().log.has_findings()
            && let Err(error) = replica.with_partition(|partition, _| partition.log_mut().note_findings())
        {
            self.report(replica, &error);
        }
        self.count_checks(replica);
    }

    /// Looks for the cause of a failed read, on the blocking pool. One search at a time is enough: readers try again.
    pub(super) fn examine(self: &Arc<Self>, replica: &Arc<Replica>, error: ReadError) {
        let (replica, key) = (Arc::clone(replica), (replica.topic_id, replica.index));
        if self.scrub.examining.lock().insert(key) {
            self.effects().later(move |manager| {
                replica.view().log.examine(&error);
                manager.scrub.examining.lock().remove(&key);
                manager.note_findings(&replica);
            });
        }
    }

    fn count_checks(&self, replica: &Replica) {
        let (counts, metrics) = (replica.view().log.take_check_counts(), &self.effects().metrics);
        metrics.log_bytes_checked.mark(counts.bytes as usize);
        metrics.log_losses_found.mark(counts.losses as usize);
        metrics.log_indexes_rebuilt.mark(counts.rebuilt_indexes as usize);
    }
}
