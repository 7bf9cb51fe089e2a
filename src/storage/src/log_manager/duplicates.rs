//! Partitions that have a log in several log directories at startup.
//!
//! A log cannot be removed from an offline directory. If its topic is recreated meanwhile, or its replica is reassigned
//! away and back, the new log goes to another directory. The metadata tells which of the two is current.

use super::KnownLog;
use crate::log_dirs::LogDirScan;
use crate::log_dirs::names::DirKind;
use ottla_base::ids::Uuid;
use std::collections::BTreeMap;

/// Returns the copies of each partition that has several, in the order of their directories.
pub fn find<'a>(scans: impl IntoIterator<Item = (usize, &'a LogDirScan)>) -> BTreeMap<(String, i32), Vec<KnownLog>> {
    let mut all = BTreeMap::<_, Vec<_>>::new();
    for (directory, scan) in scans {
        for log in scan.logs.iter().filter(|log| log.name.kind == DirKind::Live) {
            all.entry((&log.name.topic, log.name.partition)).or_default().push(KnownLog::found(directory, scan, log));
        }
    }
    let several = all.into_iter().filter(|(_, copies)| copies.len() > 1);
    several.map(|((topic, partition), copies)| ((topic.clone(), partition), copies)).collect()
}

/// Returns the directory of the current copy, or `None` if the metadata does not tell. `copies` has each copy's
/// directory, with its topic id if that is readable. `assigned` is the replica's directory according to the metadata.
pub fn current(copies: &[(usize, Option<Uuid>)], topic_id: Uuid, assigned: Option<usize>) -> Option<usize> {
    let of_topic = copies.iter().filter(|(_, id)| id.is_none_or(|id| id == topic_id)).map(|(directory, _)| *directory);
    match of_topic.collect::<Vec<_>>()[..] {
        // All belong to earlier topics. Opening one of them sets it aside, and creates a new log.
        [] => copies.first().map(|(directory, _)| *directory),
        [only] => Some(only),
        ref several => assigned.filter(|assigned| several.contains(assigned)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_topic_id_decides_and_then_the_assignment() {
        let [now, old] = [1, 2].map(|id| Some(Uuid::from_u128(id)));
        for (ids, assigned, expected) in [
            ([old, now], Some(0), Some(1)),
            ([None, old], None, Some(0)),
            ([old, old], Some(1), Some(0)),
            ([now, now], Some(1), Some(1)),
            ([None, now], Some(0), Some(0)),
            ([now, now], Some(2), None),
            ([now, None], None, None),
        ] {
            let copies: Vec<_> = ids.into_iter().enumerate().collect();
            assert_eq!(current(&copies, Uuid::from_u128(1), assigned), expected, "{ids:?} {assigned:?}");
        }
    }
}
