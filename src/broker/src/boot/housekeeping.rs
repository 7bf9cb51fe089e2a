//! Periodic work of a node: retention, flushes by time, checkpoints. Each interval is a configuration key of Kafka's.
//! Also work that follows an event: probing a full disk.
//!
//! Runs on the control runtime; disk work goes to the blocking pool. Work that has nothing to do until something is
//! written sleeps until then, so that an idle node does not wake up.

use crate::controller::Notice;
use crate::node::Node;
use crate::time;
use std::sync::Arc;
use std::sync::mpsc::Sender;
use std::time::Duration;

/// The pause before a full log directory, or a log that could not be opened, is tried again.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);

/// Tells the log directories whether the metadata log is waiting for disk space. Ends when the metadata log is closed.
pub(super) async fn watch_metadata_disk(node: Arc<Node>, mut is_disk_full: tokio::sync::watch::Receiver<bool>) {
    is_disk_full.mark_changed();
    while is_disk_full.changed().await.is_ok() {
        let waits = *is_disk_full.borrow();
        node.replicas.directories().set_metadata_waits(waits);
    }
}

/// Probes full directories, and logs that could not be opened for lack of disk space, descriptors or memory. Tells
/// `publisher` when such logs may be tried again. Runs until dropped.
pub async fn probes(node: Arc<Node>, publisher: Sender<Notice>) {
    loop {
        node.replicas.wait_for_transient_failure().await;
        time::sleep(PROBE_INTERVAL).await;
        let replicas = Arc::clone(&node.replicas);
        if let Ok(true) = tokio::task::spawn_blocking(move || replicas.probe_directories()).await {
            // The publisher is gone only when the node stops.
            let _ = publisher.send(Notice::RetryFailedLogs);
        }
    }
}

/// Runs retention, expiry of producers, flushes and checkpoints, until dropped.
pub async fn run(node: Arc<Node>) {
    let logs = node.config.logs.clone();
    let initial = millis(logs.initial_task_delay_ms);
    let expiry_check = millis(logs.producer_id_expiration_check_interval_ms);
    tokio::join!(
        every(initial, millis(logs.retention_check_interval_ms), &node, |node| {
            node.replicas.enforce_retention();
            node.replicas.scrub_if_due();
        }),
        every(expiry_check, expiry_check, &node, |node| node.replicas.remove_expired_producers()),
        flushes(millis(logs.flush_scheduler_interval_ms), &node),
        after_writes(millis(logs.recovery_point_checkpoint_interval_ms), &node, |node| {
            node.replicas.checkpoint_recovery_points();
        }),
        after_writes(millis(logs.start_offset_checkpoint_interval_ms), &node, |node| {
            node.replicas.checkpoint_log_starts();
        }),
        after_writes(millis(logs.high_watermark_checkpoint_interval_ms), &node, |node| {
            node.replicas.checkpoint_high_watermarks();
            node.replicas.note_in_sync();
        }),
    );
}

/// A hundred years stand for "never".
const NEVER: Duration = Duration::from_secs(100 * 365 * 24 * 3600);

fn millis(ms: i64) -> Duration {
    Duration::from_millis(u64::try_from(ms).unwrap_or(0).max(1)).min(NEVER)
}

async fn every(initial: Duration, interval: Duration, node: &Arc<Node>, work: fn(&Node)) {
    time::sleep(initial).await;
    loop {
        blocking(node, work).await;
        time::sleep(interval).await;
    }
}

/// Runs `work` at most once in each interval, and only if some log has changed since the last run.
async fn after_writes(interval: Duration, node: &Arc<Node>, work: fn(&Node)) {
    let mut changes = node.replicas.changes();
    loop {
        time::sleep(interval).await;
        changes.wait().await;
        blocking(node, work).await;
    }
}

/// Flushes when `flush.ms` of some log has passed. `log.flush.scheduler.interval.ms`, if set, is the least time between
/// two checks. Kafka's default (never) would leave a topic's `flush.ms` without effect, and is not taken literally.
async fn flushes(interval: Duration, node: &Arc<Node>) {
    let least = if interval == NEVER { Duration::ZERO } else { interval };
    loop {
        node.replicas.flush_is_due().await;
        blocking(node, |node| node.replicas.flush_due()).await;
        time::sleep(least).await;
    }
}

async fn blocking(node: &Arc<Node>, work: fn(&Node)) {
    let node = Arc::clone(node);
    if let Err(error) = tokio::task::spawn_blocking(move || work(&node)).await {
        tracing::error!(
            "A periodic task for retention, flushes or checkpoints did not finish: {error}. This is harmless during \
             shutdown. Otherwise the task runs again when it is next due."
        );
    }
}
