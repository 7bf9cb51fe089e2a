//! Forwards the replicas' reports about their logs to the broker's heartbeats.
//!
//! Apache Kafka's controllers do not accept these reports. Under them, a corrupt replica leaves the ISR by being
//! briefly assigned to the directory LOST. A leader does this only once per corruption, because it cannot
//! know whether the next leader's log is any better.
//!
//! Runs on the control runtime.

use ottla_base::ids::{DIRECTORY_LOST, Uuid};
use ottla_net::time;
use ottla_replication::partition::report::LogReports;
use ottla_server::node::Node;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// How often a corrupt replica checks whether another one is in sync, if the controllers do not accept reports.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);

/// Forwards changed log reports to the broker's lifecycle. Runs until dropped.
pub(super) async fn run(node: Arc<Node>) {
    let mut corrupt = LogReports::new();
    // How many offsets each replica had lost when it last gave up its leadership.
    let mut handed_over = BTreeMap::new();
    loop {
        let changed = tokio::select! {
            changed = node.replicas.take_log_reports() => changed,
            () = time::sleep(LOOK_INTERVAL), if !corrupt.is_empty() => BTreeMap::new(),
        };
        for (key, report) in &changed {
            match report.clone().filter(|report| report.lost > 0) {
                Some(report) => drop(corrupt.insert(*key, report)),
                None => drop((corrupt.remove(key), handed_over.remove(key))),
            }
        }
        if !changed.is_empty() {
            node.lifecycle.notify(|lifecycle| changed.into_iter().for_each(|(key, it)| lifecycle.log_is(key, it)));
        }
        if !node.replicas.peers().controller_compares_logs() {
            leave_isr(&node, &corrupt, &mut handed_over);
        }
    }
}

fn leave_isr(node: &Node, corrupt: &LogReports, handed_over: &mut BTreeMap<(Uuid, i32), i64>) {
    let image = node.metadata.image_full();
    if !image.metadata_version().is_some_and(|version| version.is_directory_assignment_supported()) {
        return;
    }
    let is_other = |id: &i32| *id != node.id && image.broker(*id).is_some_and(|broker| broker.is_active());
    for (key, report) in corrupt {
        let Some(partition) = image.partition(key.0, key.1) else { continue };
        if !partition.isr.contains(&node.id) || !partition.isr.iter().any(is_other) {
            continue;
        }
        let leads = partition.leader == node.id;
        if report.is_repairing || leads && handed_over.insert(*key, report.lost) != Some(report.lost) {
            node.replicas.queue_assignment(*key, DIRECTORY_LOST);
        }
    }
}
