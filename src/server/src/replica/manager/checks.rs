//! Schedules checks of logs, looks for the cause of a failed read, and publishes what was found. Also
//! finds replicas whose active segment another program has deleted.

use super::{Replica, ReplicaManager};
use ottla_config::host_and_port;
use ottla_storage::log::ReadError;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// The time from the end of one integrity check of all logs to the start of the next.
const PASS_INTERVAL_MS: u64 = 7 * 24 * 3_600_000;

impl ReplicaManager {
    /// Schedules an early integrity check of the existing records of a newly opened log.
    pub(super) fn scrub_soon(&self, replica: &Arc<Replica>) {
        self.count_checks(replica);
        if replica.view().log.has_old_bytes() {
            self.scrub.opened.lock().push(Arc::downgrade(replica));
            self.scrub.has_opened.notify_one();
        }
    }

    /// Takes the replicas of a directory offline whose appends go to a deleted file.
    pub fn check_active_files(self: &Arc<Self>, directory: usize) {
        for replica in self.all_in(directory).iter().filter(|replica| !self.directories.is_out_of_service(replica)) {
            // The node itself may have deleted the replica meanwhile.
            if let Err(error) = replica.check_active_file()
                && self.get(replica.topic_id, replica.index).is_some_and(|current| Arc::ptr_eq(&current, replica))
            {
                self.report(replica, &error);
            }
        }
    }

    /// Starts an integrity check of all logs, if one is due.
    pub fn scrub_if_due(&self) {
        let checked_ms = &self.scrub.all_checked_mono_ms;
        let last_ms = checked_ms.load(Ordering::Relaxed);
        // The retention checks of several directories may get here at once.
        if self.clock.now().mono_ms.saturating_sub(last_ms) >= PASS_INTERVAL_MS
            && checked_ms.swap(u64::MAX, Ordering::Relaxed) != u64::MAX
        {
            self.scrub.all_are_due.notify_one();
        }
    }

    /// Hands what checks have found in the log of `replica` to its owner, who publishes the lost offsets. It may block.
    pub(crate) fn note_findings(self: &Arc<Self>, replica: &Arc<Replica>) {
        if replica.view().log.has_findings()
            && let Err(error) = replica.with_partition(|partition, _| partition.log_mut().note_findings())
        {
            self.report(replica, &error);
        }
        self.count_checks(replica);
    }

    /// Looks for the cause of a failed read, on the blocking pool. One search at a time is enough: readers try again.
    pub(super) fn examine(self: &Arc<Self>, replica: &Arc<Replica>, error: ReadError) {
        let replica = Arc::clone(replica);
        let key = (replica.topic_id, replica.index);
        if self.scrub.examining.lock().insert(key) {
            self.effects.later(move |manager| {
                replica.view().log.examine(&error);
                manager.scrub.examining.lock().remove(&key);
                manager.note_findings(&replica);
            });
        }
    }

    fn log_lost_offsets(&self, replica: &Replica) {
        let lost = Arc::clone(&replica.view().log.lost);
        let endpoint = self.config.advertised_listeners.first();
        let Some(endpoint) = endpoint.filter(|_| !lost.is_empty()) else { return };
        let address = host_and_port(endpoint.host.as_deref().unwrap_or("localhost"), endpoint.port);
        tracing::error!(
            "Consumers of {topic}-{index} get an error at offsets {lost}, which are lost on this replica. They are \
             repaired automatically if another replica has them. If none does, give them up with `ottla accept-loss \
             --bootstrap-server {address} --topic {topic} --partition {index}`",
            topic = replica.topic,
            index = replica.index
        );
    }

    fn count_checks(&self, replica: &Replica) {
        let counts = replica.view().log.take_check_counts();
        if counts.losses > 0 {
            self.log_lost_offsets(replica);
        }
        let metrics = &self.effects.metrics;
        metrics.log_bytes_checked.mark(counts.bytes as usize);
        metrics.log_losses_found.mark(counts.losses as usize);
        metrics.log_indexes_rebuilt.mark(counts.rebuilt_indexes as usize);
    }
}
