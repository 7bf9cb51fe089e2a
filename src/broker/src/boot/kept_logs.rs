//! Seals the logs of deleted topics, and removes them when they are erased or disk space runs low.
//!
//! Runs on the control runtime; disk work goes to the blocking pool. Each log directory has its own tasks, and a slow
//! sync delays no removal of other logs. They sleep while no log is kept.

use ottla_net::time;
use ottla_server::node::Node;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::spawn_blocking;

/// The time between two measurements of the disk space while this node writes.
const BUSY_INTERVAL: Duration = Duration::from_secs(1);
/// The time between them otherwise, because other programs may fill the volume.
const IDLE_INTERVAL: Duration = Duration::from_secs(10);

/// Runs until dropped.
pub(super) async fn run(node: Arc<Node>, directory: usize) {
    tokio::join!(seal(Arc::clone(&node), directory), remove(node, directory));
}

async fn seal(node: Arc<Node>, directory: usize) {
    let mut changes = node.replicas.watch_kept_logs();
    loop {
        // One log at a time, so that a shutdown waits for only one.
        for job in node.replicas.sealing_jobs(directory) {
            let _ = spawn_blocking(job).await;
        }
        // The sender lives as long as the node.
        let _ = changes.changed().await;
    }
}

async fn remove(node: Arc<Node>, directory: usize) {
    let mut changes = node.replicas.watch_kept_logs();
    let mut writes = node.replicas.changes();
    let mut states = node.replicas.directories().subscribe();
    loop {
        let has_logs = node.replicas.has_kept_logs();
        if has_logs {
            let node = Arc::clone(&node);
            let round = move || node.replicas.remove_kept_logs(directory, || Arc::clone(&node.metadata.latest()));
            let _ = spawn_blocking(round).await;
        }
        let is_due = async {
            time::sleep(BUSY_INTERVAL).await;
            let _ = time::timeout(IDLE_INTERVAL, writes.wait()).await;
        };
        tokio::select! {
            _ = changes.changed() => {}
            // A directory may have become full.
            _ = states.changed() => {}
            () = is_due, if has_logs => {}
        }
    }
}
