//! Checks whether the node makes progress, and applies the decisions of [`Watchdog`]. It takes hung directories
//! offline, closes connections, releases the spare worker, and logs the reason.
//!
//! Runs on the control runtime. It does no disk I/O, and takes no lock that is held across disk I/O. It sleeps while
//! the disks are idle and the controller responds.

use ottla_net::task::boxed;
use ottla_net::time;
use ottla_replication::progress::{Pace, SAMPLE_INTERVAL_MS, Sample, Verdict, Watchdog};
use ottla_server::node::Node;
use ottla_server::quorum::Notice;
use ottla_server::replica::blocking::regular_workers;
use std::sync::Arc;
use std::sync::mpsc::Sender;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::task::JoinHandle;
use tracing::{error, info};

/// Samples the node's progress, and acts on stalls. Runs until dropped.
pub(super) async fn run(node: Arc<Node>, data: Handle, release_spare_worker: impl Fn(), publisher: Sender<Notice>) {
    let progress = &node.progress;
    let directories = node.replicas.directories();
    let mut watchdog = Watchdog::new(node.stall_timeout_ms());
    let mut changes = directories.subscribe();
    let mut ping: Option<JoinHandle<()>> = None;
    let mut is_calm = true;
    loop {
        if is_calm && !progress.is_cut_off() && !directories.metadata_waits() {
            tokio::select! {
                () = progress.disks.used() => {}
                () = progress.was_cut_off() => {}
                _ = changes.changed() => {}
            }
        }
        time::sleep(Duration::from_millis(SAMPLE_INTERVAL_MS)).await;
        ping = ping.filter(|ping| !ping.is_finished());
        let verdict = watchdog.look(&look(&node, ping.is_some()));
        is_calm = verdict.is_calm();
        if verdict.needs_spare_worker {
            progress.disks.keep_a_worker_free(regular_workers(&data));
            release_spare_worker();
        }
        if !is_calm && ping.is_none() {
            // The task also wakes a parked worker, which takes over the sockets and timers from a blocked one.
            ping = Some(data.spawn(boxed(async {})));
        }
        if directories.set_hung(&verdict) {
            // The publisher is gone only when the node stops.
            let _ = publisher.send(Notice::HungDirectories);
        }
        if let Some(age_ms) = verdict.closes_older_than_ms {
            progress.close_connections(node.clock.now().mono_ms.saturating_sub(age_ms));
        }
        log_changes(&node, &progress.publish(verdict.clone()), &verdict);
    }
}

fn look(node: &Node, workers_are_silent: bool) -> Sample {
    let image = node.metadata.image();
    let directories = node.replicas.directories();
    let leads_abandoned = || node.replicas.all().iter().any(|replica| node.standing(replica).is_abandoned());
    Sample {
        disks: node.progress.disks.look(),
        applying_after: Some(image.last_offset()).filter(|applied| *applied < node.metadata.latest().last_offset()),
        workers_are_silent,
        is_metadata_disk_full: directories.is_metadata_disk_full(),
        leads_abandoned: node.progress.is_cut_off() && leads_abandoned(),
        is_alone: !node.config.roles.broker || image.brokers().all(|broker| broker.id == node.id),
    }
}

fn log_changes(node: &Node, before: &Verdict, now: &Verdict) {
    for (at, path) in node.progress.disks.paths().enumerate() {
        let hangs = |verdict: &Verdict| verdict.disks.get(at) == Some(&Pace::Hung);
        let path = path.display();
        let timeout_ms = node.stall_timeout_ms();
        let consequence = match now.out_of_service.contains(&at) {
            true => "Other replicas take over its partitions where they can.",
            false => "Everything that needs it is blocked.",
        };
        match (hangs(before), hangs(now)) {
            (false, true) => {
                error!(
                    target: "kafka.server.LogDirFailureChannel",
                    "The disk of {path} has not responded for {timeout_ms} ms. {consequence} Check the disk: the node \
                     recovers by itself when it responds again."
                );
            }
            (true, false) => info!(target: "kafka.server.LogDirFailureChannel", "The disk of {path} responds again"),
            _ => {}
        }
    }
    let id = node.id;
    match now.stale {
        _ if now.stale == before.stale => {}
        Some(cause) => {
            tracing::warn!(
                target: "kafka.server.BrokerServer",
                "[BrokerServer id={id}] Redirecting clients to other brokers, because {cause}. Other brokers may lead \
                 its partitions by now, so this one closes client connections. Check its disks and its network: it \
                 recovers without a restart."
            );
        }
        None => {
            info!(target: "kafka.server.BrokerServer", "[BrokerServer id={id}] No longer redirecting clients")
        }
    }
}
