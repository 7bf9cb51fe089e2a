//! Scans a log directory at startup for the logs to open, and their checkpoints.

use super::checkpoints::{
    self, CLEAN_SHUTDOWN, CLEANER_OFFSET, CheckpointError, CleanShutdown, LOG_START_OFFSET, Offsets, RECOVERY_POINT,
    REPLICATION_OFFSET,
};
use super::copies::{end_offset, is_prefix};
use super::names::{DirKind, NotAPartition, PartitionDir, parse_dir_name, suffixed_dir_name};
use crate::log::moving::{KEPT, REPLACED};
use crate::log::topic_id::read_topic_id;
use ottla_base::ids::CLUSTER_METADATA_TOPIC;
use ottla_base::rng::Rng;
use ottla_disk::Storage;
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use thiserror::Error;

/// Directories that hold no log: that of an interrupted rename, that of Kafka's tiered storage, and those that file
/// systems and their servers make at the root of a volume.
const NOT_LOGS: [&str; 16] = [
    super::verified::relink::WORK_DIR,
    "remote-log-index-cache",
    "lost+found",
    ".snapshot",
    ".snapshots",
    ".snap",
    ".zfs",
    "#snapshot",
    "#recycle",
    "@eaDir",
    ".fseventsd",
    ".Spotlight-V100",
    ".TemporaryItems",
    ".Trashes",
    "$RECYCLE.BIN",
    "System Volume Information",
];

/// A log to open (or, by its kind, to remove).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogToOpen {
    pub path: PathBuf,
    pub name: PartitionDir,
    /// The checkpointed recovery point, or 0.
    pub recovery_point: i64,
    /// The checkpointed log start offset, or 0.
    pub log_start_offset: i64,
    /// The checkpointed high watermark, if any.
    pub high_watermark: Option<i64>,
    /// The log's entry in the cleaner checkpoint, if any.
    pub cleaned_offset: Option<i64>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogDirScan {
    pub path: PathBuf,
    pub clean_shutdown: CleanShutdown,
    /// The logs, sorted by directory name, without `__cluster_metadata`.
    pub logs: Vec<LogToOpen>,
}

/// Why a log directory cannot be used.
#[derive(Debug, Error)]
pub enum ScanError {
    /// An I/O error: the directory goes offline.
    #[error("Error while loading log dir {path}: {source}")]
    Io { path: PathBuf, source: io::Error },
    /// A directory that is not a partition's: the node does not start.
    #[error(transparent)]
    NotAPartition(#[from] NotAPartition),
    /// A partition in two places: the node does not start.
    #[error(
        "Duplicate log directories for {partition} are found in both {first} and {second}. It is likely because log \
         directory failure happened while broker was replacing current replica with future replica. Recover broker from this \
         failure by moving one of the two directories for this partition out of the log directories: the one in the log \
         directory that is known to have failed recently. Keep it until you have seen that the other has all records."
    )]
    Duplicate { partition: String, first: PathBuf, second: PathBuf },
}

/// Reads checkpoints and the names of partition directories. Changes nothing; remove the clean-shutdown file
/// ([`checkpoints::remove_clean_shutdown`]) before the logs are opened.
pub fn scan_log_dir(storage: &dyn Storage, dir: &Path) -> Result<LogDirScan, ScanError> {
    let entries = storage.read_dir(dir).map_err(|source| ScanError::Io { path: dir.into(), source })?;
    let recovery_points = checkpoint(storage, dir, RECOVERY_POINT, "resetting the recovery checkpoint to 0")?;
    let log_starts = checkpoint(storage, dir, LOG_START_OFFSET, "resetting to the base offset of the first segment")?;
    let high_watermarks = checkpoint(storage, dir, REPLICATION_OFFSET, "high watermarks start at the log's start")?;
    let cleaned = checkpoint(storage, dir, CLEANER_OFFSET, "all logs are treated as not yet compacted")?;
    let clean_shutdown = if entries.iter().any(|entry| entry.name == CLEAN_SHUTDOWN) {
        checkpoints::read_clean_shutdown(storage, dir)
    } else {
        CleanShutdown::No
    };
    let mut logs = Vec::new();
    for entry in entries.into_iter().filter(|e| e.is_dir && !NOT_LOGS.contains(&&*e.name)) {
        let path = dir.join(&entry.name);
        let Some(name) = parse_dir_name(&entry.name) else {
            // Ignore a symbolic link that is not named like a partition.
            if entry.link.is_some() {
                continue;
            }
            return Err(NotAPartition { path: path.display().to_string(), name: entry.name }.into());
        };
        if name.topic == CLUSTER_METADATA_TOPIC {
            continue;
        }
        let key = (name.topic.clone(), name.partition);
        logs.push(LogToOpen {
            recovery_point: recovery_points.get(&key).copied().unwrap_or(0),
            log_start_offset: log_starts.get(&key).copied().unwrap_or(0),
            high_watermark: high_watermarks.get(&key).copied(),
            cleaned_offset: cleaned.get(&key).copied(),
            path,
            name,
        });
    }
    Ok(LogDirScan { path: dir.into(), clean_shutdown, logs })
}

/// Reads a checkpoint. A corrupt one counts as empty, as in Kafka. An I/O error fails the scan, since the contents are
/// unknown.
fn checkpoint(storage: &dyn Storage, dir: &Path, name: &str, consequence: &str) -> Result<Offsets, ScanError> {
    checkpoints::read(storage, dir, name).or_else(|error| match error {
        CheckpointError::Io { path, source } => Err(ScanError::Io { path, source }),
        error => {
            tracing::warn!(
                "Error occurred while reading {name} file of directory {}, {consequence}: {error}. The file is written \
                 again later. If you did not edit it, check the disk.",
                dir.display()
            );
            Ok(Offsets::new())
        }
    })
}

/// Resolves moves that a crash interrupted between their two renames. A log that was replaced, or a copy whose move was
/// rolled back, is marked for deletion if the other has all its records. Otherwise a replaced log becomes a stray. The
/// metadata settles the other duplicates without deleting them (`log_manager::duplicates`).
pub fn settle_replaced(storage: &dyn Storage, scans: &mut [LogDirScan], rng: &mut Rng) -> io::Result<()> {
    let mut live: BTreeMap<(String, i32), Vec<(usize, usize)>> = BTreeMap::new();
    for (at, scan) in scans.iter().enumerate() {
        for (index, log) in scan.logs.iter().enumerate().filter(|(_, log)| log.name.kind == DirKind::Live) {
            live.entry((log.name.topic.clone(), log.name.partition)).or_default().push((at, index));
        }
    }
    for ((topic, partition), places) in live {
        let [first, second] = places[..] else { continue };
        let holds = |(scan, index): (usize, usize), note: &str| {
            let log = scans.get(scan).and_then(|scan: &LogDirScan| scan.logs.get(index));
            log.is_some_and(|log| storage.exists(&log.path.join(note)))
        };
        let [replaced, kept] = [REPLACED, KEPT].map(|note| (holds(first, note), holds(second, note)));
        let log = |(scan, index): (usize, usize)| &scans[scan].logs[index];
        let ids = [first, second].map(|place| read_topic_id(storage, &log(place).path));
        if matches!(ids, [Some(one), Some(other)] if one != other) {
            continue;
        }
        let is_redundant = |copy| {
            let other = if copy == first { second } else { first };
            is_prefix(storage, &log(copy).path, &log(other).path).unwrap_or(false)
        };
        // The marker of a rollback stays for good, so the other copy may be a later log and not that move's.
        let is_unused = |copy: (usize, usize)| {
            log(copy).high_watermark.is_none()
                // The scan treats a corrupt checkpoint as empty, but it may have had an entry for this log.
                && checkpoints::read(storage, &scans[copy.0].path, REPLICATION_OFFSET).is_ok()
                && is_redundant(copy)
        };
        // A log is marked before its future log is renamed. Until then, another live copy is not its replacement.
        let mut names = scans.iter().flat_map(|scan| &scan.logs).map(|log| &log.name);
        let has_future = names.any(|it| it.kind == DirKind::Future && it.topic == topic && it.partition == partition);
        // The future log may be in an offline directory, but it had caught up, so a shorter copy is not it either.
        let is_replaced = |copy, other| {
            let ends = [copy, other].map(|place| end_offset(storage, &log(place).path));
            if has_future { is_redundant(copy) } else { !matches!(ends, [Ok(own), Ok(other)] if own > other) }
        };
        let (scan, index) = match (replaced, kept) {
            ((true, false), _) if is_replaced(first, second) => first,
            ((false, true), _) if is_replaced(second, first) => second,
            ((false, false), (false, true)) if is_unused(first) => first,
            ((false, false), (true, false)) if is_unused(second) => second,
            // Something other than a move may have left them.
            _ => continue,
        };
        let (kind, consequence) = if is_redundant((scan, index)) {
            (DirKind::Delete, "and will be deleted. No action is needed")
        } else {
            (DirKind::Stray, "and kept because it differs. Delete it once you have seen that no record is missing")
        };
        let Some(log) = scans.get_mut(scan).and_then(|s| s.logs.get_mut(index)) else { continue };
        let name = suffixed_dir_name(&topic, partition, kind, rng);
        let path = log.path.with_file_name(name);
        tracing::warn!(
            "An interrupted move between log directories left two copies of {topic}-{partition}. The obsolete copy {} \
             is renamed to {}, {consequence}.",
            log.path.display(),
            path.display()
        );
        storage.rename(&log.path, &path)?;
        log.path = path;
        log.name.kind = kind;
    }
    Ok(())
}

/// Rejects a partition that is live in two directories. Duplicate future logs are allowed, because they are copies and
/// a move picks one.
pub fn check_duplicate_logs(scans: &[LogDirScan]) -> Result<(), ScanError> {
    let mut seen: BTreeMap<&PartitionDir, &Path> = BTreeMap::new();
    for log in scans.iter().flat_map(|scan| &scan.logs) {
        if log.name.kind != DirKind::Live {
            continue;
        }
        if let Some(first) = seen.insert(&log.name, &log.path) {
            return Err(ScanError::Duplicate {
                partition: format!("{}-{}", log.name.topic, log.name.partition),
                first: first.into(),
                second: log.path.clone(),
            });
        }
    }
    Ok(())
}

/// Rejects a partition that is live in two directories that were closed together. Both were in service then, so the node
/// did not make the second copy. The metadata settles other duplicates (`log_manager::duplicates`).
pub fn check_duplicates_of_clean_dirs(scans: &[LogDirScan]) -> Result<(), ScanError> {
    let mut clean: Vec<LogDirScan> =
        scans.iter().filter(|it| it.clean_shutdown != CleanShutdown::No).cloned().collect();
    while let Some(marker) = clean.first().map(|scan| scan.clean_shutdown) {
        check_duplicate_logs(&Vec::from_iter(clean.extract_if(.., |scan| scan.clean_shutdown == marker)))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_base::ids::{Uuid, uuid_to_text};
    use ottla_disk::{DiskStorage, SimStorage, SyncMode};
    use ottla_record::batch::BatchBuilder;

    #[test]
    fn an_old_marker_of_a_rollback_deletes_no_later_log() {
        for (other_id, was_served, kind) in
            [(1, false, DirKind::Delete), (2, false, DirKind::Live), (1, true, DirKind::Live)]
        {
            let disk = SimStorage::new();
            let dirs = ["/a", "/b"].map(Path::new);
            for (dir, id) in dirs.into_iter().zip([1, other_id]) {
                disk.create_dir_all(&dir.join("t-0")).unwrap();
                let text = format!("version: 0\ntopic_id: {}", uuid_to_text(Uuid::from_u128(id << 64)));
                disk.write_atomically(&dir.join("t-0/partition.metadata"), text.as_bytes()).unwrap();
            }
            disk.write_atomically(&dirs[0].join("t-0").join(KEPT), b"").unwrap();
            if was_served {
                checkpoints::write(&disk, dirs[1], REPLICATION_OFFSET, &Offsets::from([(("t".into(), 0), 5)])).unwrap();
            }
            let mut scans = dirs.map(|dir| scan_log_dir(&disk, dir).unwrap());
            settle_replaced(&disk, &mut scans, &mut Rng::from_seed(1)).unwrap();
            assert_eq!(scans.map(|scan| scan.logs[0].name.kind), [DirKind::Live, kind]);
        }
    }

    #[test]
    fn an_old_marker_of_a_rollback_deletes_no_log_whose_checkpoint_is_corrupt() {
        let disk = SimStorage::new();
        let dirs = ["/a", "/b"].map(Path::new);
        dirs.iter().for_each(|dir| disk.create_dir_all(&dir.join("t-0")).unwrap());
        disk.write_atomically(&dirs[0].join("t-0").join(KEPT), b"").unwrap();
        disk.write_atomically(&dirs[1].join(REPLICATION_OFFSET), b"corrupt\n").unwrap();
        let mut scans = dirs.map(|dir| scan_log_dir(&disk, dir).unwrap());
        settle_replaced(&disk, &mut scans, &mut Rng::from_seed(1)).unwrap();
        assert_eq!(scans.map(|scan| scan.logs[0].name.kind), [DirKind::Live; 2]);
    }

    #[test]
    fn a_marker_of_another_move_deletes_no_records_that_only_one_copy_has() {
        for (marked, marker) in [("/a/t-0", KEPT), ("/b/t-0", REPLACED)] {
            for (segments, kind) in [
                (&[(0, "abc")][..], DirKind::Delete),
                (&[(0, "a"), (1, "bcd")], DirKind::Delete),
                (&[(0, "ab"), (2, "cde")], DirKind::Live),
                (&[(0, "abx")], DirKind::Live),
                (&[(9, "")], DirKind::Live),
            ] {
                let disk = SimStorage::new();
                let logs = [("/a/t-0", &[(0, "ab"), (2, "cd")][..]), ("/b/t-0", segments), ("/c/t-0.1-future", &[])];
                for (dir, segments) in logs {
                    disk.create_dir_all(Path::new(dir)).unwrap();
                    for (offset, text) in segments {
                        let path = Path::new(dir).join(format!("{offset:020}.log"));
                        disk.write_atomically(&path, text.as_bytes()).unwrap();
                    }
                }
                disk.write_atomically(&Path::new(marked).join(marker), b"").unwrap();
                let mut scans = ["/a", "/b", "/c"].map(|dir| scan_log_dir(&disk, Path::new(dir)).unwrap());
                settle_replaced(&disk, &mut scans, &mut Rng::from_seed(1)).unwrap();
                let kinds = scans.map(|scan| scan.logs[0].name.kind);
                assert_eq!(kinds, [DirKind::Live, kind, DirKind::Future], "{marker} {segments:?}");
            }
        }
    }

    #[test]
    fn a_replaced_log_is_deleted_only_if_redundant_and_never_gives_way_to_a_shorter_one() {
        let batch =
            |(value, offset): (u8, i64)| BatchBuilder::new(offset).append_kv(0, None, Some(&[value])).build().unwrap();
        for (other, kind) in [("abc", DirKind::Delete), ("ax", DirKind::Stray), ("a", DirKind::Live)] {
            let disk = SimStorage::new();
            for (dir, values) in [(Path::new("/a/t-0"), "ab"), (Path::new("/b/t-0"), other)] {
                disk.create_dir_all(dir).unwrap();
                let segment = Vec::from_iter(values.bytes().zip(0..).flat_map(batch));
                disk.write_atomically(&dir.join(format!("{:020}.log", 0)), &segment).unwrap();
            }
            disk.write_atomically(&Path::new("/a/t-0").join(REPLACED), b"").unwrap();
            let mut scans = ["/a", "/b"].map(|dir| scan_log_dir(&disk, Path::new(dir)).unwrap());
            settle_replaced(&disk, &mut scans, &mut Rng::from_seed(1)).unwrap();
            assert_eq!(scans.map(|scan| scan.logs[0].name.kind), [kind, DirKind::Live], "{other}");
        }
    }

    #[test]
    fn logs_are_found_with_their_checkpointed_offsets() {
        let root = tempfile::tempdir().unwrap();
        let disk = DiskStorage::new(SyncMode::Ephemeral);
        for name in
            ["a-0", "b-1.0123-delete", "__cluster_metadata-0", "remote-log-index-cache", "lost+found", ".snapshot"]
        {
            std::fs::create_dir(root.path().join(name)).unwrap();
        }
        checkpoints::write(&disk, root.path(), RECOVERY_POINT, &Offsets::from([(("a".into(), 0), 5)])).unwrap();
        std::fs::write(root.path().join(LOG_START_OFFSET), "rubbish").unwrap();
        let scan = scan_log_dir(&disk, root.path()).unwrap();
        assert_eq!(scan.clean_shutdown, CleanShutdown::No);
        let found: Vec<_> = scan.logs.iter().map(|l| (l.name.topic.as_str(), l.name.kind, l.recovery_point)).collect();
        assert_eq!(found, [("a", DirKind::Live, 5), ("b", DirKind::Delete, 0)]);
        assert!(check_duplicate_logs(std::slice::from_ref(&scan)).is_ok());
        let closed_by =
            |epoch| LogDirScan { clean_shutdown: CleanShutdown::Yes { broker_epoch: Some(epoch) }, ..scan.clone() };
        assert!(check_duplicates_of_clean_dirs(&[closed_by(1), scan.clone(), scan.clone(), closed_by(2)]).is_ok());
        assert!(check_duplicates_of_clean_dirs(&[closed_by(2), closed_by(1), closed_by(1)]).is_err());
        assert!(check_duplicate_logs(&[scan.clone(), scan]).is_err());
        std::fs::create_dir(root.path().join("stranger")).unwrap();
        assert!(matches!(scan_log_dir(&disk, root.path()), Err(ScanError::NotAPartition(_))));
    }
}
