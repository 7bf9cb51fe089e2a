//! A log directory's files about its logs: offset checkpoints (`recovery-point-offset-checkpoint` and its siblings),
//! `.kafka_cleanshutdown`, and the truncation marker.
//!
//! A checkpoint is replaced atomically: a temporary file is written, synced and renamed. One that cannot be read, or
//! whose checksum is wrong, is an error; what that means is decided by the caller (for the recovery point: recover
//! everything).

use crate::checksum::{Checksum, with_checksum};
use ottla_disk::{OpenMode, Storage};
use std::collections::BTreeMap;
use std::fmt::Write;
use std::io;
use std::path::{Path, PathBuf};
use thiserror::Error;

/// The checkpoint of the offsets below which logs are synced. It is written every minute and at a clean shutdown.
pub const RECOVERY_POINT: &str = "recovery-point-offset-checkpoint";
/// The log start offsets. Written every minute and at a clean shutdown.
pub const LOG_START_OFFSET: &str = "log-start-offset-checkpoint";
/// High watermarks. Written every five seconds.
pub const REPLICATION_OFFSET: &str = "replication-offset-checkpoint";
/// The checkpoint of the offsets up to which logs have been compacted.
pub const CLEANER_OFFSET: &str = "cleaner-offset-checkpoint";
/// A marker file that exists only between a clean shutdown and the next startup.
pub(crate) const CLEAN_SHUTDOWN: &str = ".kafka_cleanshutdown";

/// A marker file that exists while truncated logs are unsynced. Kafka ignores files that it does not know.
pub const TRUNCATING: &str = "ottla-truncating";

/// An offset for each topic name and partition index.
pub type Offsets = BTreeMap<(String, i32), i64>;

/// Why a checkpoint could not be read.
#[derive(Debug, Error)]
pub enum CheckpointError {
    #[error("{path}: {source}")]
    Io { path: PathBuf, source: io::Error },
    #[error("Unrecognised version:{version}, expected version: 0 in checkpoint file at: {path}")]
    Version { path: PathBuf, version: String },
    /// A line that is not topic, partition, offset.
    #[error("Malformed line in checkpoint file [{path}]: {line}")]
    Malformed { path: PathBuf, line: String },
    /// The number of entries differs from the count in the file's header.
    #[error("Expected [{expected}] entries in checkpoint file [{path}], but found only [{found}]")]
    Count { path: PathBuf, expected: usize, found: usize },
    #[error(
        "Checkpoint file [{path}] does not match its checksum. If you edit it, remove the white space at the end of its \
         last line, and keep the final line break"
    )]
    Checksum { path: PathBuf },
}

/// Reads the checkpoint `name` of a log directory. A missing or empty file holds nothing.
pub fn read(storage: &dyn Storage, dir: &Path, name: &str) -> Result<Offsets, CheckpointError> {
    let path = dir.join(name);
    let bytes = match storage.read(&path) {
        Ok(bytes) => bytes,
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(Offsets::new()),
        Err(source) => return Err(CheckpointError::Io { path, source }),
    };
    let text = String::from_utf8_lossy(&bytes);
    let offsets = parse(&text, &path)?;
    // Every writer ends the last line, so a truncation has removed the checksum, and perhaps digits too.
    if !offsets.is_empty() && !text.ends_with('\n') && Checksum::of(&text) == Checksum::Absent {
        return Err(CheckpointError::Checksum { path });
    }
    Ok(offsets)
}

/// Parses a checkpoint; `path` is for messages.
pub fn parse(text: &str, path: &Path) -> Result<Offsets, CheckpointError> {
    let malformed = |line: &str| CheckpointError::Malformed { path: path.into(), line: line.into() };
    if Checksum::of(text) == Checksum::Differs {
        return Err(CheckpointError::Checksum { path: path.into() });
    }
    let mut lines = text.lines();
    let Some(version) = lines.next() else { return Ok(Offsets::new()) };
    if version.parse::<i32>().map_err(|_| malformed(version))? != 0 {
        return Err(CheckpointError::Version { path: path.into(), version: version.into() });
    }
    let Some(count) = lines.next() else { return Ok(Offsets::new()) };
    let expected: usize = count.parse().map_err(|_| malformed(count))?;
    let mut out = Offsets::new();
    let mut found = 0;
    for line in lines {
        let parts: Vec<&str> = line.split_whitespace().collect();
        let [topic, partition, offset] = parts.as_slice() else { return Err(malformed(line)) };
        let partition = partition.parse().map_err(|_| malformed(line))?;
        let offset = offset.parse().map_err(|_| malformed(line))?;
        out.insert(((*topic).to_owned(), partition), offset);
        found += 1;
    }
    if found != expected {
        return Err(CheckpointError::Count { path: path.into(), expected, found });
    }
    Ok(out)
}

/// Returns a checkpoint's content.
pub fn encode(offsets: &Offsets) -> String {
    let mut out = format!("0\n{}\n", offsets.len());
    for ((topic, partition), offset) in offsets {
        // Writing to a String cannot fail.
        let _ = writeln!(out, "{topic} {partition} {offset}");
    }
    out
}

/// Atomically and durably replaces the checkpoint `name` of a log directory.
pub fn write(storage: &dyn Storage, dir: &Path, name: &str, offsets: &Offsets) -> io::Result<()> {
    storage.write_atomically(&dir.join(name), with_checksum(&encode(offsets)).as_bytes())
}

/// Whether the checkpoint `name` of a log directory exists, and has no checksum.
pub(crate) fn has_no_checksum(storage: &dyn Storage, dir: &Path, name: &str) -> bool {
    storage.read(&dir.join(name)).is_ok_and(|bytes| Checksum::of(&String::from_utf8_lossy(&bytes)) == Checksum::Absent)
}

/// Removes partitions from the checkpoint `name` of a log directory. A corrupt file counts as empty, as it does when
/// logs are opened. An unreadable one may still name them, so that is an error.
pub fn retain(storage: &dyn Storage, dir: &Path, name: &str, keep: impl Fn(&(String, i32)) -> bool) -> io::Result<()> {
    let mut offsets = match read(storage, dir, name) {
        Ok(offsets) => offsets,
        Err(CheckpointError::Io { source, .. }) => return Err(source),
        Err(_) => return Ok(()),
    };
    let known = offsets.len();
    offsets.retain(|partition, _| keep(partition));
    if offsets.len() < known { write(storage, dir, name, &offsets) } else { Ok(()) }
}

/// Whether a log directory was closed cleanly, and by which broker epoch if the file says so.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CleanShutdown {
    No,
    Yes {
        /// The epoch of the broker that closed the directory.
        broker_epoch: Option<i64>,
    },
}

/// Reads an existing `.kafka_cleanshutdown` without removing it. Its presence means a clean shutdown, whatever it
/// contains.
pub(crate) fn read_clean_shutdown(storage: &dyn Storage, dir: &Path) -> CleanShutdown {
    let bytes = storage.read(&dir.join(CLEAN_SHUTDOWN)).unwrap_or_default();
    CleanShutdown::Yes { broker_epoch: broker_epoch(&String::from_utf8_lossy(&bytes)) }
}

/// Removes `.kafka_cleanshutdown`, so that a crash from here on counts as an unclean shutdown. Call before logs are
/// opened. `has_logs` is whether the directory held logs at startup.
pub(crate) fn remove_clean_shutdown(storage: &dyn Storage, dir: &Path, has_logs: bool) -> io::Result<()> {
    match storage.remove_file(&dir.join(CLEAN_SHUTDOWN)) {
        Ok(()) => {}
        // Sync even if the marker is gone. The process that removed it may have been killed before the sync, and a
        // power cut would bring it back.
        Err(e) if e.kind() == io::ErrorKind::NotFound && has_logs => {}
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(e) => return Err(e),
    }
    storage.sync_dir(dir)
}

/// Writes `.kafka_cleanshutdown`; call after all logs of the directory have been closed and its checkpoints written.
pub fn write_clean_shutdown(storage: &dyn Storage, dir: &Path, broker_epoch: i64) -> io::Result<()> {
    let file = storage.open(&dir.join(CLEAN_SHUTDOWN), OpenMode::Create)?;
    file.set_len(0)?;
    file.write_all_at(format!("{{\"version\":0,\"brokerEpoch\":{broker_epoch}}}").as_bytes(), 0)?;
    file.sync()?;
    storage.sync_dir(dir)
}

/// Creates a marker file before logs of the directory are truncated. A power cut could bring a truncated tail back amid
/// later appends, so each log is synced before its first append. After a kill, the marker tells the next process to
/// make up for those syncs. The marker needs no sync itself: after a power cut, the next process sees only durable
/// data.
pub(crate) fn begin_truncation(storage: &dyn Storage, dir: &Path) -> io::Result<()> {
    storage.open(&dir.join(TRUNCATING), OpenMode::Create).map(drop)
}

/// Removes the truncation marker, once all truncated logs are synced.
pub(crate) fn end_truncation(storage: &dyn Storage, dir: &Path) -> io::Result<()> {
    storage.remove_file(&dir.join(TRUNCATING))
}

/// Syncs the truncations that an earlier process left unsynced. Call before logs are opened.
pub(crate) fn settle_truncation(storage: &dyn Storage, dir: &Path) -> io::Result<()> {
    if !storage.exists(&dir.join(TRUNCATING)) {
        return Ok(());
    }
    storage.sync_all(dir)?;
    end_truncation(storage, dir)
}

fn broker_epoch(json: &str) -> Option<i64> {
    let rest = json.split_once("\"brokerEpoch\"")?.1.trim_start().strip_prefix(':')?.trim_start();
    let end = rest.find(|c: char| c != '-' && !c.is_ascii_digit()).unwrap_or(rest.len());
    rest.get(..end)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log_dirs::scan_log_dir;
    use ottla_disk::{DiskStorage, SyncMode};

    #[test]
    fn a_checkpoint_has_kafkas_bytes_and_round_trips() {
        let dir = tempfile::tempdir().unwrap();
        let disk = DiskStorage::new(SyncMode::Ephemeral);
        let offsets = Offsets::from([(("b".into(), 1), 5), (("a".into(), 0), 7)]);
        assert_eq!(encode(&offsets), "0\n2\na 0 7\nb 1 5\n");
        assert!(read(&disk, dir.path(), RECOVERY_POINT).unwrap().is_empty());
        write(&disk, dir.path(), RECOVERY_POINT, &offsets).unwrap();
        assert_eq!(read(&disk, dir.path(), RECOVERY_POINT).unwrap(), offsets);
    }

    #[test]
    fn a_corrupt_checkpoint_reports_what_is_wrong() {
        let message = |text: &str| parse(text, Path::new("/d/f")).unwrap_err().to_string();
        assert_eq!(message("1\n0\n"), "Unrecognised version:1, expected version: 0 in checkpoint file at: /d/f");
        assert_eq!(message("0\n1\na 0\n"), "Malformed line in checkpoint file [/d/f]: a 0");
        assert_eq!(message("0\n2\na 0 1\n"), "Expected [2] entries in checkpoint file [/d/f], but found only [1]");
        assert!(parse("", Path::new("/d/f")).unwrap().is_empty());
    }

    #[test]
    fn a_clean_shutdown_is_remembered_once() {
        let dir = tempfile::tempdir().unwrap();
        let disk = DiskStorage::new(SyncMode::Ephemeral);
        let scanned = || scan_log_dir(&disk, dir.path()).unwrap().clean_shutdown;
        assert_eq!(scanned(), CleanShutdown::No);
        write_clean_shutdown(&disk, dir.path(), 42).unwrap();
        assert_eq!(disk.read(&dir.path().join(CLEAN_SHUTDOWN)).unwrap(), b"{\"version\":0,\"brokerEpoch\":42}");
        assert_eq!(scanned(), CleanShutdown::Yes { broker_epoch: Some(42) });
        remove_clean_shutdown(&disk, dir.path(), true).unwrap();
        remove_clean_shutdown(&disk, dir.path(), true).unwrap();
        assert_eq!(scanned(), CleanShutdown::No);
        assert_eq!(broker_epoch("{ \"brokerEpoch\" : -1 }"), Some(-1));
        assert_eq!(broker_epoch("garbage"), None);
    }
}
