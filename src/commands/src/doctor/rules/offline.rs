//! Rules for the log directories and replicas that are offline on a running broker. A broker gets at most one finding.
//!
//! Kafka's protocol does not say which directory held an offline replica, so a broker's offline directories and replicas
//! are reported together.

use super::disks;
use crate::doctor::finding::{Finding, Kind, Severity, Subject};
use crate::doctor::snapshot::{Broker, Leader, Partition, Snapshot};
use crate::words::{counted, some_of};
use ottla_client::TopicPartition;
use std::collections::{BTreeMap, BTreeSet};

/// Why a replica cannot be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outage {
    BrokerDown,
    /// The broker is running, and has an offline log directory.
    Directory,
    /// The broker is running, and none of its log directories is known to be offline.
    Replica,
    /// Metadata lists the replica as offline, but its log is open. Under Kafka's controllers, this is how Ottla keeps a
    /// replica out of the ISR while its disk is full or hung, or its log is incomplete. Nothing has failed.
    Withheld,
}

/// Returns why the replica of `partition` on broker `id` cannot be used, or `None` if nothing is known against it.
pub(crate) fn outage(snapshot: &Snapshot, name: &TopicPartition, partition: &Partition, id: i32) -> Option<Outage> {
    let Some(broker) = snapshot.brokers.get(&id) else { return Some(Outage::BrokerDown) };
    if !with_storage_error(snapshot, name).any(|it| it == id) {
        if !partition.offline.contains(&id) {
            return None;
        }
        if broker.disks.iter().any(|disk| disk.partitions.contains(name)) {
            return Some(Outage::Withheld);
        }
    }
    Some(if broker.disks.iter().any(|disk| disk.is_offline) { Outage::Directory } else { Outage::Replica })
}

/// Returns the brokers that returned KAFKA_STORAGE_ERROR for the partition, in either sample.
fn with_storage_error(snapshot: &Snapshot, name: &TopicPartition) -> impl Iterator<Item = i32> {
    std::iter::once(&snapshot.first).chain(&snapshot.second).filter_map(|it| it.storage_errors.get(name).copied())
}

pub(super) fn check(snapshot: &Snapshot) -> Vec<Finding> {
    let mut failed = BTreeMap::<i32, Failed>::new();
    for (topic, _, partition) in snapshot.partitions() {
        let name = TopicPartition::new(topic, partition.index);
        // After a reassignment, the leader in the second sample is not among the replicas that were read at first.
        for id in BTreeSet::from_iter(partition.offline.iter().copied().chain(with_storage_error(snapshot, &name))) {
            if matches!(outage(snapshot, &name, partition, id), Some(Outage::Directory | Outage::Replica)) {
                let of_broker = failed.entry(id).or_default();
                of_broker.partitions.push(name.clone());
                of_broker.leaderless_count += usize::from(partition.leader == Leader::Offline);
                of_broker.led_count += usize::from(partition.leader == Leader::Broker(id));
            }
        }
    }
    let brokers = snapshot.brokers.iter();
    brokers.filter_map(|(id, broker)| finding(*id, broker, failed.remove(id).unwrap_or_default())).collect()
}

/// The failed replicas of one broker.
#[derive(Debug, Default)]
struct Failed {
    partitions: Vec<TopicPartition>,
    leaderless_count: usize,
    /// How many of the partitions still have this broker as their leader in Metadata.
    led_count: usize,
}

fn finding(id: i32, broker: &Broker, failed: Failed) -> Option<Finding> {
    let paths = Vec::from_iter(broker.disks.iter().filter(|it| it.is_offline).map(|it| it.path.as_str()));
    let (kind, evidence, advice) = match (paths.as_slice(), failed.partitions.is_empty()) {
        ([], true) => return None,
        ([], false) => (Kind::OfflineReplica, format!("Broker {id} {}", replicas(&failed)), replica_advice(id, broker)),
        (paths, has_no_replicas) => {
            let directories = match paths {
                [path] => format!("The log directory {path} of broker {id} is offline"),
                _ => format!("The log directories {} of broker {id} are offline", paths.join(", ")),
            };
            let evidence = match has_no_replicas {
                true => format!("{directories}, so the broker cannot store replicas there."),
                false => format!("{directories}. The broker {}", replicas(&failed)),
            };
            let advice = format!(
                "The log of broker {id} has the cause. Repair or mount the disk, fix its permissions or free disk \
                 space, and restart the broker. Replacing the disk loses the records that no other replica has."
            );
            (Kind::OfflineDisk, evidence, advice)
        }
    };
    let subject = Subject { brokers: vec![id], ..Subject::partitions(failed.partitions) };
    Some(Finding { severity: Severity::Problem, kind, subject, evidence, advice })
}

/// Names the replicas and the consequences. The text follows the broker's name.
fn replicas(Failed { partitions, leaderless_count, led_count }: &Failed) -> String {
    let mut text = format!("has {}: {}.", counted(partitions.len(), "offline replica"), some_of(partitions));
    if *led_count > 0 {
        text += &format!(
            " It is still the leader of {}, for which clients get KAFKA_STORAGE_ERROR.",
            counted(*led_count, "partition")
        );
    }
    if *leaderless_count > 0 {
        text += &format!(" {} cannot be written or read.", counted(*leaderless_count, "partition"));
    }
    let served_count = partitions.len() - led_count - leaderless_count;
    if served_count > 0 {
        text += &format!(" Other brokers serve {}, with less redundancy.", counted(served_count, "partition"));
    }
    text
}

fn replica_advice(id: i32, broker: &Broker) -> String {
    if disks::is_nearly_full(id, broker) {
        return format!(
            "Broker {id} is low on disk space, which may be the cause, so free some first. If the replicas stay \
             offline, fix the cause that its log names, and restart the broker."
        );
    }
    format!(
        "The log of broker {id} has the cause, such as a file that cannot be opened or written. Fix it, and restart \
         the broker."
    )
}
