//! Adds the age of the oldest unread record to the findings about groups that are behind.

use super::groups::lag;
use crate::doctor::finding::{Finding, Kind};
use crate::doctor::snapshot::Snapshot;
use crate::words::counted;
use ottla_client::TopicPartition;

pub(super) fn add(snapshot: &Snapshot, finding: &mut Finding) {
    let ages =
        positions(snapshot, finding).into_iter().filter_map(|(partition, offset)| snapshot.age(partition, offset));
    let Some(age) = ages.max_by_key(|it| it.ms) else { return };
    finding.evidence += &match age.is_estimate {
        true => format!(" By its timestamp, the oldest unread record is about {} old.", duration(age.ms)),
        false => format!(" The oldest unread record has waited {}.", duration(age.ms)),
    };
}

/// Returns the partition and the committed offset with the largest lag, for a finding that has no age.
pub(super) fn missing(snapshot: &Snapshot, finding: &Finding) -> Option<(TopicPartition, i64)> {
    let (all, logs) = (positions(snapshot, finding), &snapshot.second.as_ref()?.offsets);
    let (partition, offset) =
        all.iter().copied().max_by_key(|(partition, offset)| logs.get(*partition).map(|log| lag(*offset, log)))?;
    all.iter()
        .all(|(partition, offset)| snapshot.age(partition, *offset).is_none())
        .then(|| (partition.clone(), offset))
}

fn positions<'a>(snapshot: &Snapshot, finding: &'a Finding) -> Vec<(&'a TopicPartition, i64)> {
    let is_behind = matches!(finding.kind, Kind::LaggingGroup | Kind::StuckGroup | Kind::StoppedGroup);
    let group = finding.subject.groups.first().filter(|_| is_behind);
    let committed = group.and_then(|group| snapshot.second.as_ref()?.committed.get(group));
    finding.subject.partitions.iter().filter_map(|it| Some((it, *committed?.get(it)?))).collect()
}

fn duration(ms: i64) -> String {
    match ms / 1000 {
        seconds @ ..120 => format!("{seconds} s"),
        seconds @ 120..7200 => format!("{} min", seconds / 60),
        seconds @ 7200..172_800 => format!("{} h", seconds / 3600),
        seconds => counted(seconds / 86_400, "day"),
    }
}
