//! Notices a log directory that is lost or cannot be written, even if nothing is created in it. Appends go to open
//! files, which keep working after an unmount or a deletion.
//!
//! Runs on the control runtime; the checks go to the blocking pool. Each directory has its own schedule, so that a hung
//! disk does not delay the others.

use ottla_net::time;
use ottla_server::node::Node;
use ottla_storage::log::StorageError;
use ottla_storage::log_dirs::verified::VerifiedStorage;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::{JoinSet, spawn_blocking};

/// The time between checks while logs are written. It bounds how long appends can go to deleted files.
const INTERVAL: Duration = Duration::from_millis(250);
/// The time after which an idle node checks too. Kafka would notice at its next high watermark checkpoint.
const IDLE_INTERVAL: Duration = Duration::from_secs(5);

/// Checks each directory until it fails, or until this is dropped.
pub(super) async fn run(node: Arc<Node>, storage: Arc<VerifiedStorage>) {
    let directories = node.replicas.directories();
    // A node that is only a controller does not depend on its log directories.
    let log_dirs: Vec<usize> = directories.indexes().filter(|_| node.config.roles.broker).collect();
    let has_metadata = |directory: &usize| directories.path(*directory) == directories.metadata_dir();
    let mut checks = JoinSet::new();
    for directory in log_dirs.iter().copied().filter(|directory| !directories.is_offline(*directory)) {
        let (node, storage) = (Arc::clone(&node), Arc::clone(&storage));
        checks.spawn(async move {
            let error = wait_for_failure(&node, storage, node.replicas.directories().path(directory)).await;
            node.replicas.directory_failed(directory, &error);
        });
    }
    if !log_dirs.iter().any(has_metadata) {
        directories.report_metadata_dir(&wait_for_failure(&node, storage, directories.metadata_dir()).await);
    }
    while checks.join_next().await.is_some() {}
}

async fn wait_for_failure(node: &Node, storage: Arc<VerifiedStorage>, path: &Path) -> StorageError {
    let path: Arc<Path> = path.into();
    let mut writes = node.replicas.changes();
    let mut pause = INTERVAL;
    loop {
        time::sleep(pause).await;
        pause = time::timeout(IDLE_INTERVAL, writes.wait()).await.map_or(Duration::ZERO, |()| INTERVAL);
        let (storage, path) = (Arc::clone(&storage), Arc::clone(&path));
        if let Ok(Err(error)) = spawn_blocking(move || storage.check(&path)).await {
            return error;
        }
    }
}
