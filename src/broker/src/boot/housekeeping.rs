//! A node's periodic work, such as retention and checkpoints, at the intervals that Kafka's settings define. It also
//! probes a disk after that has become full, and looks for deleted active segments.
//!
//! Runs on the control runtime; disk work goes to the blocking pool. Work that has nothing to do until something is
//! written sleeps until then, so that an idle node does not wake up. Each log directory has its own schedule, so that a
//! slow disk does not delay the others.

use ottla_net::time;
use ottla_server::node::Node;
use ottla_server::quorum::Notice;
use ottla_storage::log_manager::Checkpoint;
use std::sync::Arc;
use std::sync::mpsc::Sender;
use std::time::Duration;
use tokio::task::JoinSet;

/// The pause before a full log directory, or a log that could not be opened, is tried again.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);

/// How often abandoned fetch sessions and other cached state of clients are removed.
const SWEEP_INTERVAL: Duration = Duration::from_secs(30);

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
pub(crate) async fn probes(node: Arc<Node>, publisher: Sender<Notice>) {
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

/// Runs retention, checkpoints, and the expiry of producers and cached state, until dropped.
pub(crate) async fn run(node: Arc<Node>) {
    let mut directories = JoinSet::new();
    for directory in node.replicas.directories().indexes() {
        directories.spawn(run_in(Arc::clone(&node), directory));
        directories.spawn(super::kept_logs::run(Arc::clone(&node), directory));
    }
    let expiry_check = millis(node.config.logs.producer_id_expiration_check_interval_ms);
    tokio::join!(
        every(expiry_check, expiry_check, &node, |node| node.replicas.remove_expired_producers()),
        every(SWEEP_INTERVAL, SWEEP_INTERVAL, &node, sweep),
    );
}

fn sweep(node: &Node) {
    node.fetch_sessions.expire(node.clock.now());
    node.schema_verdicts.expire(time::Instant::now());
    ottla_server::share::partitions::drop_obsolete(node);
}

async fn run_in(node: Arc<Node>, directory: usize) {
    let logs = &node.config.logs;
    tokio::join!(
        every(millis(logs.initial_task_delay_ms), millis(logs.retention_check_interval_ms), &node, move |node| {
            node.replicas.check_retention(directory);
            node.replicas.scrub_if_due();
        }),
        after_writes(millis(logs.recovery_point_checkpoint_interval_ms), &node, move |node| {
            node.replicas.checkpoint_in(directory, &[Checkpoint::LogStart, Checkpoint::RecoveryPoint]);
        }),
        after_writes(millis(logs.start_offset_checkpoint_interval_ms), &node, move |node| {
            node.replicas.checkpoint_in(directory, &[Checkpoint::LogStart]);
        }),
        after_writes(millis(logs.high_watermark_checkpoint_interval_ms), &node, move |node| {
            node.replicas.checkpoint_in(directory, &[Checkpoint::HighWatermark]);
            node.replicas.note_isr_membership(directory);
            node.replicas.check_active_files(directory);
        }),
    );
}

/// A hundred years stand for "never".
const NEVER: Duration = Duration::from_secs(100 * 365 * 24 * 3600);

fn millis(ms: i64) -> Duration {
    Duration::from_millis(u64::try_from(ms).unwrap_or(0).max(1)).min(NEVER)
}

async fn every(initial: Duration, interval: Duration, node: &Arc<Node>, work: impl Fn(&Node) + Copy + Send + 'static) {
    time::sleep(initial).await;
    loop {
        blocking(node, work).await;
        time::sleep(interval).await;
    }
}

/// Runs `work` at most once in each interval, and only if some log has changed since the last run.
async fn after_writes(interval: Duration, node: &Arc<Node>, work: impl Fn(&Node) + Copy + Send + 'static) {
    let mut changes = node.replicas.changes();
    loop {
        time::sleep(interval).await;
        changes.wait().await;
        blocking(node, work).await;
    }
}

async fn blocking(node: &Arc<Node>, work: impl Fn(&Node) + Copy + Send + 'static) {
    let node = Arc::clone(node);
    if let Err(error) = tokio::task::spawn_blocking(move || work(&node)).await {
        tracing::error!(
            "A periodic task for retention or checkpoints did not finish: {error}. This is harmless during \
             shutdown. Otherwise the task runs again when it is next due."
        );
    }
}
