//! Recovers from a shortage of disk space. While a log directory is nearly or completely full, retention runs there
//! every second, and deleted files are removed without the usual delay. The [`Reserve`] is released when no space is
//! left.
//!
//! Runs on the control runtime; disk work goes to the blocking pool. It sleeps while there is enough space.

use super::reserve::Reserve;
use ottla_net::time;
use ottla_server::node::Node;
use std::sync::Arc;
use std::time::Duration;

const INTERVAL: Duration = Duration::from_secs(1);

/// Frees disk space while there is a shortage. Runs until dropped. `reserve` is `None` on an ephemeral node.
pub(super) async fn run(node: Arc<Node>, mut reserve: Option<Reserve>) {
    let directories = node.replicas.directories();
    let mut states = directories.subscribe();
    let mut writes = node.replicas.changes();
    loop {
        if !directories.any_short_of_space() && !directories.is_metadata_disk_full() {
            tokio::select! {
                // The sender lives as long as the node.
                _ = states.changed() => continue,
                () = writes.wait(), if reserve.as_ref().is_some_and(|reserve| !reserve.is_complete()) => {}
            }
        }
        let node = Arc::clone(&node);
        let round = move || {
            free_disk_space(&node, reserve.as_mut());
            reserve
        };
        let Ok(kept) = tokio::task::spawn_blocking(round).await else { return };
        reserve = kept;
        time::sleep(INTERVAL).await;
    }
}

fn free_disk_space(node: &Node, reserve: Option<&mut Reserve>) {
    let directories = node.replicas.directories();
    // Respect the initial task delay, which gives an operator time to raise a retention that is too low.
    let initial_delay_ms = u64::try_from(node.config.logs.initial_task_delay_ms).unwrap_or(0);
    let may_expire = node.clock.now().mono_ms >= initial_delay_ms;
    for directory in (0..directories.all().len()).filter(|directory| !directories.is_offline(*directory)) {
        let space = directories.space(directory);
        if space.is_short_of_space() || directories.is_metadata_disk_full() {
            space.measure();
        }
        if space.is_short_of_space() {
            // Removals come first, so readers have one interval to finish with what retention deletes now.
            node.replicas.remove_deleted_in(directory);
            if may_expire {
                node.replicas.enforce_retention_in(directory);
            }
        }
    }
    let Some(reserve) = reserve else { return };
    if directories.is_metadata_disk_full() || (directories.any_full() && reserve.is_on_full_volume()) {
        reserve.release_part();
    } else if !reserve.is_complete() {
        reserve.restore();
    }
}
