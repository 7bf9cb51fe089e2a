//! Keeps a log directory's checkpoints valid while logs are created, deleted, truncated and moved
//! (`OffsetCheckpoints`).
//!
//! Owner: the log manager, one call at a time. Synchronous. After an error each file is in its old or its new state,
//! and the next call rereads it.
//!
//! Invariants
//! - A log is created only when no checkpoint names an earlier log of its name, whose offsets it would inherit.
//! - A log is truncated only when no checkpoint has an offset beyond its new end.
//! - A log is opened only after the clean shutdown marker is removed.
//! - As long as a truncation may be unsynced, a marker makes the next startup sync everything.
//! - A file is read before it is changed, unless its contents are known. An unreadable one is not treated as empty.

use crate::log::{Log, StorageError};
use crate::log_dirs::checkpoints::{
    self, CLEAN_SHUTDOWN, CheckpointError, LOG_START_OFFSET, Offsets, RECOVERY_POINT, REPLICATION_OFFSET, TRUNCATING,
};
use ottla_disk::Storage;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Checkpoint {
    LogStart,
    /// The offsets up to which logs are synced.
    RecoveryPoint,
    HighWatermark,
}

impl Checkpoint {
    /// All checkpoints, in write order: a recovery point that record deletion has raised is true only together with the
    /// log start offset.
    pub const ALL: [Checkpoint; 3] = [Checkpoint::LogStart, Checkpoint::RecoveryPoint, Checkpoint::HighWatermark];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Checkpoint::LogStart => LOG_START_OFFSET,
            Checkpoint::RecoveryPoint => RECOVERY_POINT,
            Checkpoint::HighWatermark => REPLICATION_OFFSET,
        }
    }

    /// Returns a log's value for this checkpoint.
    pub fn of(self, log: &Log) -> i64 {
        match self {
            Checkpoint::LogStart => log.log_start_offset(),
            Checkpoint::RecoveryPoint => log.recovery_point(),
            Checkpoint::HighWatermark => log.high_watermark(),
        }
    }
}

/// The checkpoint files of one log directory.
#[derive(Debug)]
pub struct LogCheckpoints {
    dir: PathBuf,
    /// The contents of the files; `None` if they must be read first.
    written: Option<Written>,
    /// Whether the directory is online, and no log has been opened in it yet.
    pub(super) is_untouched: bool,
    pub(super) has_logs: bool,
    /// Logs whose truncation may be unsynced.
    unsynced: BTreeSet<(String, i32)>,
    /// The checkpoints that are known to have a checksum, if they have entries.
    checksummed: Vec<Checkpoint>,
}

#[derive(Debug, Default)]
struct Written {
    log_starts: Offsets,
    recovery_points: Offsets,
    high_watermarks: Offsets,
}

impl Written {
    fn of(&mut self, checkpoint: Checkpoint) -> &mut Offsets {
        match checkpoint {
            Checkpoint::LogStart => &mut self.log_starts,
            Checkpoint::RecoveryPoint => &mut self.recovery_points,
            Checkpoint::HighWatermark => &mut self.high_watermarks,
        }
    }
}

impl LogCheckpoints {
    /// Creates the state for `dir`, which may hold a clean shutdown marker. Reads nothing yet.
    pub(crate) fn new(dir: impl Into<PathBuf>) -> LogCheckpoints {
        LogCheckpoints {
            dir: dir.into(),
            written: None,
            is_untouched: true,
            has_logs: true,
            unsynced: BTreeSet::new(),
            checksummed: Vec::new(),
        }
    }

    /// Removes the clean shutdown marker. No log may be opened here until this has succeeded.
    pub fn enter(&mut self, storage: &dyn Storage) -> Result<(), StorageError> {
        if self.is_untouched {
            let removed = checkpoints::remove_clean_shutdown(storage, &self.dir, self.has_logs);
            removed.map_err(|error| StorageError::new(self.dir.join(CLEAN_SHUTDOWN), error))?;
            self.is_untouched = false;
        }
        Ok(())
    }

    pub(crate) fn dir(&self) -> &Path {
        &self.dir
    }

    fn written(&mut self, storage: &dyn Storage) -> Result<&mut Written, StorageError> {
        if self.written.is_none() {
            let mut written = Written::default();
            for checkpoint in Checkpoint::ALL {
                *written.of(checkpoint) = match checkpoints::read(storage, &self.dir, checkpoint.name()) {
                    Ok(offsets) => offsets,
                    Err(CheckpointError::Io { path, source }) => return Err(StorageError::new(path, source)),
                    // A corrupt file counts as empty, as it does when logs are opened.
                    Err(_) => Offsets::new(),
                };
            }
            self.written = Some(written);
        }
        Ok(self.written.get_or_insert_default())
    }

    /// Returns a partition's offset in a checkpoint.
    pub fn get(
        &mut self,
        storage: &dyn Storage,
        checkpoint: Checkpoint,
        partition: &(String, i32),
    ) -> Result<Option<i64>, StorageError> {
        Ok(self.written(storage)?.of(checkpoint).get(partition).copied())
    }

    /// Writes the offsets `now` to a checkpoint, unless it already has them.
    pub(crate) fn write(
        &mut self,
        storage: &dyn Storage,
        checkpoint: Checkpoint,
        now: Offsets,
    ) -> Result<(), StorageError> {
        if *self.written(storage)?.of(checkpoint) == now {
            return Ok(());
        }
        self.replace(storage, checkpoint, now)
    }

    /// As [`Self::write`], but also replaces an unchanged file that Kafka or an earlier release wrote without a checksum.
    pub(super) fn update(
        &mut self,
        storage: &dyn Storage,
        checkpoint: Checkpoint,
        now: Offsets,
    ) -> Result<(), StorageError> {
        if self.checksummed.contains(&checkpoint) || now.is_empty() {
            return self.write(storage, checkpoint, now);
        }
        match checkpoints::has_no_checksum(storage, &self.dir, checkpoint.name()) {
            true => self.replace(storage, checkpoint, now)?,
            false => self.write(storage, checkpoint, now)?,
        }
        self.checksummed.push(checkpoint);
        Ok(())
    }

    fn replace(&mut self, storage: &dyn Storage, checkpoint: Checkpoint, now: Offsets) -> Result<(), StorageError> {
        if let Err(error) = checkpoints::write(storage, &self.dir, checkpoint.name(), &now) {
            // The file may have been replaced despite the error.
            self.written = None;
            return Err(StorageError::new(self.dir.join(checkpoint.name()), error));
        }
        *self.written(storage)?.of(checkpoint) = now;
        Ok(())
    }

    /// Removes the partitions that `keep` rejects. All checkpoints are tried; the first error is returned.
    pub(crate) fn retain(
        &mut self,
        storage: &dyn Storage,
        keep: impl Fn(&(String, i32)) -> bool,
    ) -> Result<(), StorageError> {
        let mut result = Ok(());
        for checkpoint in Checkpoint::ALL {
            let mut now = self.written(storage)?.of(checkpoint).clone();
            now.retain(|partition, _| keep(partition));
            result = result.and(self.write(storage, checkpoint, now));
        }
        result
    }

    /// Removes partitions, before their logs are created or after they were deleted.
    pub fn forget(&mut self, storage: &dyn Storage, partitions: &BTreeSet<(String, i32)>) -> Result<(), StorageError> {
        self.unsynced.retain(|partition| !partitions.contains(partition));
        let written = self.written(storage)?;
        let is_named = Checkpoint::ALL.into_iter().any(|checkpoint| {
            let named = written.of(checkpoint);
            partitions.iter().any(|partition| named.contains_key(partition))
        });
        if is_named { self.retain(storage, |partition| !partitions.contains(partition)) } else { Ok(()) }
    }

    /// Sets a partition's offsets, in the order of [`Checkpoint::ALL`], before its log is moved here.
    pub fn insert(
        &mut self,
        storage: &dyn Storage,
        partition: &(String, i32),
        values: [i64; 3],
    ) -> Result<(), StorageError> {
        for (checkpoint, value) in Checkpoint::ALL.into_iter().zip(values) {
            let mut now = self.written(storage)?.of(checkpoint).clone();
            now.insert(partition.clone(), value);
            self.write(storage, checkpoint, now)?;
        }
        Ok(())
    }

    /// Lowers the offsets of logs that are about to be truncated. Other entries keep their old values: a newer recovery
    /// point is valid only if the matching log start offset is checkpointed too.
    pub(crate) fn lower(
        &mut self,
        storage: &dyn Storage,
        checkpoint: Checkpoint,
        truncations: &Offsets,
    ) -> Result<(), StorageError> {
        let written = self.written(storage)?.of(checkpoint);
        if !truncations.iter().any(|(partition, offset)| written.get(partition).is_some_and(|known| known > offset)) {
            return Ok(());
        }
        let mut now = written.clone();
        for (partition, offset) in truncations {
            now.entry(partition.clone()).and_modify(|known| *known = (*offset).min(*known));
        }
        self.write(storage, checkpoint, now)
    }

    pub(super) fn begin_truncation(&self, storage: &dyn Storage) -> Result<(), StorageError> {
        let noted = checkpoints::begin_truncation(storage, &self.dir);
        noted.map_err(|error| StorageError::new(self.dir.join(TRUNCATING), error))
    }

    /// Records which truncations are synced and which may not be.
    pub(super) fn end_truncation(
        &mut self,
        storage: &dyn Storage,
        unsynced: BTreeSet<(String, i32)>,
        synced: &BTreeSet<(String, i32)>,
    ) -> Result<(), StorageError> {
        self.unsynced.retain(|partition| !synced.contains(partition));
        self.unsynced.extend(unsynced);
        if !self.unsynced.is_empty() {
            return Ok(());
        }
        let ended = checkpoints::end_truncation(storage, &self.dir);
        ended.map_err(|error| StorageError::new(self.dir.join(TRUNCATING), error))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_disk::SimStorage;

    const DIR: &str = "/d";

    fn disk() -> SimStorage {
        let disk = SimStorage::new();
        disk.create_dir_all(Path::new(DIR)).unwrap();
        disk
    }

    fn of(values: &[(&str, i64)]) -> Offsets {
        values.iter().map(|(topic, offset)| (((*topic).to_owned(), 0), *offset)).collect()
    }

    fn on_disk(disk: &SimStorage) -> [Offsets; 3] {
        Checkpoint::ALL.map(|checkpoint| checkpoints::read(disk, Path::new(DIR), checkpoint.name()).unwrap())
    }

    #[test]
    fn adding_a_log_keeps_the_entries_of_an_earlier_process() {
        let disk = disk();
        checkpoints::write(&disk, Path::new(DIR), LOG_START_OFFSET, &of(&[("a", 5)])).unwrap();
        let mut known = LogCheckpoints::new(DIR);
        known.insert(&disk, &("b".to_owned(), 0), [1, 2, 3]).unwrap();
        assert_eq!(on_disk(&disk), [of(&[("a", 5), ("b", 1)]), of(&[("b", 2)]), of(&[("b", 3)])]);
    }

    #[test]
    fn whatever_fails_a_log_that_was_forgotten_is_named_by_no_checkpoint() {
        let gone = BTreeSet::from([("a".to_owned(), 0)]);
        for at in 0..30 {
            for lacks in [false, true] {
                let disk = disk();
                let mut known = LogCheckpoints::new(DIR);
                for checkpoint in Checkpoint::ALL {
                    known.write(&disk, checkpoint, of(&[("a", 5), ("b", 6)])).unwrap();
                }
                if lacks {
                    disk.set_descriptors(Some(at));
                } else {
                    disk.fail_at(disk.ops() + at, std::io::ErrorKind::Other);
                }
                let forgotten = known.forget(&disk, &gone);
                disk.calm();
                if forgotten.is_err() {
                    known.forget(&disk, &gone).unwrap();
                }
                assert_eq!(on_disk(&disk), [(); 3].map(|()| of(&[("b", 6)])), "{at} {lacks}");
            }
        }
    }

    #[test]
    fn a_checkpoint_that_cannot_be_read_is_not_replaced() {
        let disk = disk();
        checkpoints::write(&disk, Path::new(DIR), RECOVERY_POINT, &of(&[("a", 5)])).unwrap();
        disk.set_descriptors(Some(0));
        let mut known = LogCheckpoints::new(DIR);
        assert!(known.insert(&disk, &("b".to_owned(), 0), [1, 2, 3]).is_err_and(|error| error.passes()));
        disk.calm();
        assert_eq!(on_disk(&disk)[1], of(&[("a", 5)]));
        let truncations = Offsets::from([(("a".to_owned(), 0), 3)]);
        known.lower(&disk, Checkpoint::RecoveryPoint, &truncations).unwrap();
        assert_eq!(on_disk(&disk)[1], of(&[("a", 3)]));
        assert_eq!(known.get(&disk, Checkpoint::RecoveryPoint, &("a".to_owned(), 0)).unwrap(), Some(3));
    }
}
