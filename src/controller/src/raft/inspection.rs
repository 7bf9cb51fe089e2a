//! Reads a metadata directory while a node runs on it (`ottla check`).
//!
//! Invariants
//! - Files are only read. Opening the log as at startup would recover it, and remove what its owner is writing.
//! - No file records the high watermark, so the entire log is replayed.

use crate::raft::checkpoint::{self, CheckpointError, SnapshotId};
use crate::raft::format::metadata_partition_dir;
use crate::raft::observer::{complete_batches, missing};
use crate::raft::recovery::{RecoveryError, Replayed};
use crate::raft::voters::VoterSet;
use crate::raft::{batches, inheritance};
use ottla_disk::{File, OpenMode, Storage};
use ottla_metadata::MetadataImage;
use ottla_record::batch::{BatchError, BatchHeader};
use std::io;
use std::path::Path;

/// How many bytes of a segment are read at a time, unless a batch is larger.
const READ_BYTES: u64 = 1 << 20;
/// How often the directory is read before giving up. The running node may delete a snapshot or a segment after it was
/// listed.
const ATTEMPTS: usize = 3;

/// The state at the end of the log.
#[derive(Debug, Default)]
pub struct Inspection {
    replayed: Replayed,
    /// When a voter was last added or removed, if the log after the snapshot records that.
    pub voters_changed_ms: Option<i64>,
}

impl Inspection {
    /// Replays the newest snapshot in `log_dir` (`metadata.log.dir`) and the log after it. The result is empty if there
    /// are none.
    pub fn of(storage: &dyn Storage, log_dir: &Path) -> Result<Inspection, RecoveryError> {
        let dir = metadata_partition_dir(log_dir);
        if !storage.exists(&dir) {
            return Ok(Inspection::default());
        }
        for _ in 1..ATTEMPTS {
            match Inspection::read(storage, &dir) {
                Err(RecoveryError::Io(error) | RecoveryError::Checkpoint { error: CheckpointError::Io(error), .. })
                    if error.kind() == io::ErrorKind::NotFound => {}
                result => return result,
            }
        }
        Inspection::read(storage, &dir)
    }

    pub fn image(&self) -> &MetadataImage {
        self.replayed.loader.image()
    }

    /// The voters; none in a static quorum.
    pub fn voters(&self) -> &VoterSet {
        &self.replayed.control.voters
    }

    /// Estimates the size of a snapshot of the state.
    pub fn snapshot_bytes(&self) -> Result<usize, CheckpointError> {
        checkpoint::encode_image(self.image(), None, 0).map(|bytes| bytes.len())
    }

    /// Checks that a quorum of several voters can take over this log.
    pub fn check_inheritable(&self) -> Result<(), RecoveryError> {
        let epoch = self.image().provenance().last_contained_epoch.max(0);
        inheritance::index_of(SnapshotId { end_offset: self.next_offset(), epoch }).map(drop)
    }

    /// Returns the state before the first unreadable batch in `dir`, and that batch's error.
    pub(super) fn up_to_corruption(
        storage: &dyn Storage,
        dir: &Path,
    ) -> Result<(Replayed, Option<RecoveryError>), RecoveryError> {
        let mut found = Inspection::default();
        match found.replay_directory(storage, dir) {
            Ok(()) => Ok((found.replayed, None)),
            Err(corruption @ RecoveryError::Batch { .. }) => Ok((found.replayed, Some(corruption))),
            Err(error) => Err(error),
        }
    }

    fn read(storage: &dyn Storage, dir: &Path) -> Result<Inspection, RecoveryError> {
        let mut found = Inspection::default();
        found.replay_directory(storage, dir).map(|()| found)
    }

    fn replay_directory(&mut self, storage: &dyn Storage, dir: &Path) -> Result<(), RecoveryError> {
        let entries = storage.read_dir(dir)?;
        if let Some(id) = entries.iter().filter_map(|entry| SnapshotId::parse(&entry.name)).max() {
            let name = id.file_name();
            let content = checkpoint::read_full(storage, dir, &name);
            let content = content.map_err(|error| RecoveryError::Checkpoint { name, error })?;
            self.replayed = Replayed::load(id, &content)?;
        }
        let base_of = |name: &str| name.strip_suffix(".log")?.parse::<i64>().ok();
        let segments: Vec<_> = entries.iter().filter_map(|entry| Some((base_of(&entry.name)?, &entry.name))).collect();
        let first = segments.iter().rposition(|(base, _)| *base <= self.next_offset()).unwrap_or(0);
        for (_, name) in segments.iter().skip(first) {
            self.replay_segment(&*storage.open(&dir.join(name), OpenMode::Read)?)?;
        }
        Ok(())
    }

    fn next_offset(&self) -> i64 {
        self.image().last_offset() + 1
    }

    /// Replays a segment up to its end, or to a partial batch that is still being written.
    fn replay_segment(&mut self, file: &dyn File) -> Result<(), RecoveryError> {
        let size = file.len()?;
        let mut position = 0;
        let mut wanted = READ_BYTES;
        loop {
            let mut bytes = vec![0; usize::try_from(wanted.min(size - position)).map_err(io::Error::other)?];
            file.read_exact_at(&mut bytes, position)?;
            let before = position;
            for (header, batch) in complete_batches(&bytes) {
                position += batch.len() as u64;
                if header.last_offset() >= self.next_offset() {
                    self.replay_batch(batch)?;
                }
            }
            wanted = match BatchHeader::parse(&bytes) {
                _ if position > before => READ_BYTES,
                Ok(header) if header.size_in_bytes() as u64 <= size - position => header.size_in_bytes() as u64,
                Ok(_) | Err(BatchError::Truncated { .. }) => return Ok(()),
                Err(error) => return Err(RecoveryError::Batch { offset: self.next_offset(), error: error.into() }),
            };
        }
    }

    fn replay_batch(&mut self, bytes: &[u8]) -> Result<(), RecoveryError> {
        let offset = self.next_offset();
        let (batch, _) = batches::decode_batch(bytes).map_err(|error| RecoveryError::Batch { offset, error })?;
        if batch.base_offset > offset {
            return Err(missing(offset));
        }
        // An update of a voter's endpoints is not a membership change.
        let ids = |voters: &VoterSet| Vec::from_iter(voters.iter().map(|voter| (voter.id, voter.directory_id)));
        let before = ids(self.voters());
        self.replayed.batch(&batch)?;
        if !before.is_empty() && before != ids(self.voters()) {
            self.voters_changed_ms = Some(batch.timestamp);
        }
        Ok(())
    }
}
