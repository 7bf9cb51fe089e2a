//! Rules for log directories that are filling up.

use crate::doctor::finding::{Finding, Kind, Severity, Subject};
use crate::doctor::snapshot::{Broker, Disk, Snapshot, Volume};
use crate::words::bytes;
use std::cmp::Reverse;

const GIB: u64 = 1 << 30;
const LARGEST_TOPICS: usize = 3;

pub(super) fn check(snapshot: &Snapshot) -> Vec<Finding> {
    let disks = snapshot.brokers.iter().flat_map(|(id, broker)| broker.disks.iter().map(|disk| (*id, disk)));
    disks.filter_map(|(id, disk)| filling(id, disk)).collect()
}

/// Whether a volume of the broker has so little disk space that this is a problem.
pub(crate) fn is_nearly_full(id: i32, broker: &Broker) -> bool {
    broker.disks.iter().filter_map(|disk| filling(id, disk)).any(|it| it.severity == Severity::Problem)
}

fn filling(id: i32, disk: &Disk) -> Option<Finding> {
    let Volume { total_bytes, free_bytes } = disk.volume.filter(|_| !disk.is_offline)?;
    let log_bytes = disk.topic_bytes.values().copied().fold(0, u64::saturating_add);
    let free_percent = (u128::from(free_bytes) * 100).checked_div(total_bytes.into())?;
    // The percentage alone would warn about a developer's large disk that has space for many times the broker's data.
    let severity = match free_percent {
        ..5 if free_bytes < (log_bytes / 10).max(GIB) => Severity::Problem,
        ..15 if free_bytes < log_bytes.max(5 * GIB) => Severity::Warning,
        _ => return None,
    };
    let mut largest = Vec::from_iter(disk.topic_bytes.iter().filter(|(_, size)| **size > 0));
    largest.sort_by_key(|(_, size)| Reverse(**size));
    largest.truncate(LARGEST_TOPICS);
    let mut evidence = format!(
        "The volume of {} on broker {id} has {} of {} free ({free_percent} %). Topics take {}",
        disk.path,
        bytes(free_bytes),
        bytes(total_bytes),
        bytes(log_bytes)
    );
    let sizes = Vec::from_iter(largest.iter().map(|(name, size)| format!("{name} ({})", bytes(**size))));
    evidence += &if sizes.is_empty() { ".".to_owned() } else { format!(", the largest: {}.", sizes.join(", ")) };
    let advice = match log_bytes >= total_bytes.saturating_sub(free_bytes) / 4 {
        true => {
            "Add disk space or brokers, or lower retention.ms or retention.bytes of the largest topics with \
             kafka-configs, which deletes their oldest records."
        }
        false => "Most of the volume is taken by files outside this directory. Free or add disk space.",
    };
    let subject = Subject { topics: largest.iter().map(|(name, _)| (*name).clone()).collect(), ..Subject::broker(id) };
    Some(Finding { severity, kind: Kind::DiskFilling, subject, evidence, advice: advice.to_owned() })
}
