//! `.checkpoint` files: a SNAPSHOT_HEADER batch (with the voters when they are in the log), data batches, a
//! SNAPSHOT_FOOTER batch (`RecordsSnapshotWriter`). Offsets inside start at 0 and are unrelated to log offsets.
//!
//! A file is written under `.checkpoint.part`, synced and renamed, so a file with the final name is complete. Kafka
//! removes leftovers with the longer suffix.

use crate::raft::batches::{self, BatchCodecError, Payload};
use crate::raft::isr_history;
use crate::raft::voters::VoterSet;
use bytes::{Bytes, BytesMut};
use ottla_disk::{OpenMode, Storage};
use ottla_metadata::snapshot::IsrHistory;
use ottla_metadata::{MetadataImage, VersionedRecord};
use ottla_record::batch::verify_crc;
use ottla_record::control::ControlRecord;
use ottla_record::generated::control::{KRaftVersionRecord, SnapshotFooterRecord, SnapshotHeaderRecord};
use ottla_record::generated::metadata::MetadataRecord;
use std::io;
use std::path::Path;
use thiserror::Error;

/// The suffix of a complete snapshot.
pub(crate) const SUFFIX: &str = ".checkpoint";
const PARTIAL_SUFFIX: &str = ".checkpoint.part";
const DELETE_SUFFIX: &str = ".checkpoint.deleted";
/// Name of the file with the first records of a new cluster before 4.4, in the metadata log directory.
pub(crate) const BOOTSTRAP_FILE: &str = "bootstrap.checkpoint";
/// The maximum number of records in one data batch.
const RECORDS_PER_BATCH_MAX: usize = 1024;
/// A large snapshot is synced after each piece of this size, so that a sync of the entry log on the same disk waits for
/// at most one piece.
const UNSYNCED_BYTES_MAX: usize = 4 << 20;

/// When to write snapshots.
#[derive(Clone, Copy, Debug)]
pub struct SnapshotConfig {
    /// `metadata.log.max.record.bytes.between.snapshots`.
    pub bytes_max: u64,
    /// `metadata.log.max.snapshot.interval.ms`. Zero disables time-based snapshots.
    pub interval_ms: u64,
}

impl Default for SnapshotConfig {
    fn default() -> SnapshotConfig {
        SnapshotConfig { bytes_max: 20 << 20, interval_ms: 3_600_000 }
    }
}

/// Which part of the log a snapshot replaces.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SnapshotId {
    /// First offset that it does not contain.
    pub end_offset: i64,
    /// Epoch of the last offset that it contains.
    pub epoch: i32,
}

impl SnapshotId {
    /// The snapshot that `format` writes: the initial voters and the bootstrap records, no state.
    pub const BOOTSTRAP: SnapshotId = SnapshotId { end_offset: 0, epoch: 0 };

    /// Returns the file name, such as `00000000000000000000-0000000000.checkpoint`.
    pub fn file_name(&self) -> String {
        format!("{:020}-{:010}{SUFFIX}", self.end_offset, self.epoch)
    }

    /// The name of this snapshot while a background job writes it. It differs from the temporary name that [`write()`]
    /// uses, because the leader's snapshot with the same id may arrive at the same time.
    pub(crate) fn temporary_name(&self) -> String {
        format!("{:020}-{:010}-local{PARTIAL_SUFFIX}", self.end_offset, self.epoch)
    }

    /// Parses the name of a complete snapshot.
    pub fn parse(name: &str) -> Option<SnapshotId> {
        let stem = name.strip_suffix(SUFFIX)?;
        let (offset, epoch) = stem.split_once('-')?;
        if offset.len() != 20 || epoch.len() != 10 {
            return None;
        }
        Some(SnapshotId { end_offset: offset.parse().ok()?, epoch: epoch.parse().ok()? })
    }
}

/// Why a snapshot could not be read or written.
#[derive(Debug, Error)]
pub enum CheckpointError {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Batch(#[from] BatchCodecError),
    #[error("the snapshot has no footer")]
    NoFooter,
    #[error("the snapshot has no header")]
    NoHeader,
}

/// The content of a snapshot.
#[derive(Clone, Debug, Default)]
pub struct Checkpoint {
    /// When the last contained batch was appended.
    pub last_contained_log_timestamp: i64,
    /// `kraft.version`, when it is in the log.
    pub kraft_version: Option<i16>,
    /// Voters, when they are in the log.
    pub voters: Option<VoterSet>,
    /// The state as records.
    pub records: Vec<MetadataRecord>,
}

/// The content of a snapshot, including what Ottla adds to Kafka's format.
#[derive(Debug)]
pub(crate) struct FullCheckpoint {
    pub content: Checkpoint,
    pub isr_histories: Vec<IsrHistory>,
}

/// The contents of a new snapshot.
#[derive(Debug)]
pub struct NewCheckpoint<'a> {
    /// Epoch of its batches.
    pub epoch: i32,
    pub last_contained_log_timestamp: i64,
    /// The voters. This is `None` at `kraft.version` 0, and empty for a controller that will join a dynamic quorum.
    pub voters: Option<&'a VoterSet>,
    /// The state as records.
    pub records: &'a [VersionedRecord],
    pub wall_ms: i64,
}

/// Encodes a snapshot of `image`. `voters` is `None` in a static quorum.
pub(crate) fn encode_image(
    image: &MetadataImage,
    voters: Option<&VoterSet>,
    wall_ms: i64,
) -> Result<Bytes, CheckpointError> {
    let new = NewCheckpoint {
        epoch: image.provenance().last_contained_epoch,
        last_contained_log_timestamp: image.provenance().last_contained_log_time_ms,
        voters,
        records: &image.to_records(),
        wall_ms,
    };
    encode_full(&new, &image.isr_histories())
}

/// Encodes a snapshot that has only the given records, and no ISR history.
pub fn encode(new: &NewCheckpoint<'_>) -> Result<Bytes, CheckpointError> {
    encode_full(new, &[])
}

fn encode_full(new: &NewCheckpoint<'_>, isr_histories: &[IsrHistory]) -> Result<Bytes, CheckpointError> {
    let mut head = vec![ControlRecord::SnapshotHeader(SnapshotHeaderRecord {
        version: 0,
        last_contained_log_timestamp: new.last_contained_log_timestamp,
    })];
    if let Some(voters) = new.voters {
        head.push(ControlRecord::KRaftVersion(KRaftVersionRecord { version: 0, k_raft_version: 1 }));
        head.extend((!voters.is_empty()).then(|| ControlRecord::KRaftVoters(voters.to_record())));
    }
    let mut out = BytesMut::new();
    let mut offset = head.len() as i64;
    out.extend_from_slice(&batches::control_batch(0, new.epoch, new.wall_ms, &head)?);
    for chunk in new.records.chunks(RECORDS_PER_BATCH_MAX) {
        out.extend_from_slice(&batches::data_batch(offset, new.epoch, new.wall_ms, chunk)?);
        offset += chunk.len() as i64;
    }
    for chunk in isr_histories.chunks(RECORDS_PER_BATCH_MAX) {
        let values = chunk.iter().map(isr_history::encode);
        out.extend_from_slice(&batches::batch_of_values(offset, new.epoch, new.wall_ms, values)?);
        offset += chunk.len() as i64;
    }
    let footer = [ControlRecord::SnapshotFooter(SnapshotFooterRecord { version: 0 })];
    out.extend_from_slice(&batches::control_batch(offset, new.epoch, new.wall_ms, &footer)?);
    Ok(out.freeze())
}

/// Reads the bytes of a snapshot as Kafka does, without the ISR history. Every batch's CRC is checked.
pub fn decode(bytes: &[u8]) -> Result<Checkpoint, CheckpointError> {
    decode_full(bytes).map(|full| full.content)
}

/// Like [`decode`], but includes the ISR history.
pub(crate) fn decode_full(mut bytes: &[u8]) -> Result<FullCheckpoint, CheckpointError> {
    let mut isr_histories = Vec::new();
    let mut out = Checkpoint::default();
    let mut header = false;
    let mut footer = false;
    while !bytes.is_empty() {
        let (batch, size) =
            batches::decode_batch_with(bytes, |value| isr_histories.extend(isr_history::decode(value)))?;
        verify_crc(bytes).map_err(BatchCodecError::from)?;
        bytes = bytes.get(size..).unwrap_or_default();
        let control_records = match batch.payload {
            Payload::Control(records) => records,
            Payload::Data(records) => {
                out.records.extend(records);
                continue;
            }
        };
        for record in control_records {
            match record {
                ControlRecord::SnapshotHeader(h) => {
                    header = true;
                    out.last_contained_log_timestamp = h.last_contained_log_timestamp;
                }
                ControlRecord::SnapshotFooter(_) => footer = true,
                ControlRecord::KRaftVersion(v) => out.kraft_version = Some(v.k_raft_version),
                ControlRecord::KRaftVoters(v) => out.voters = Some(VoterSet::from_record(&v)),
                _ => {}
            }
        }
    }
    if !header {
        return Err(CheckpointError::NoHeader);
    }
    if !footer {
        return Err(CheckpointError::NoFooter);
    }
    Ok(FullCheckpoint { content: out, isr_histories })
}

/// How durable a write must be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sync {
    /// The file and its directory entry are synced before the call returns.
    FileAndName,
    /// The caller syncs the directory afterwards.
    FileOnly,
}

/// Writes `bytes` under `name` in `dir`.
pub(crate) fn write(
    storage: &dyn Storage,
    dir: &Path,
    name: &str,
    bytes: &[u8],
    sync: Sync,
) -> Result<(), CheckpointError> {
    let part = dir.join(format!("{}{PARTIAL_SUFFIX}", name.strip_suffix(SUFFIX).unwrap_or(name)));
    write_synced(storage, &part, bytes)?;
    storage.rename(&part, &dir.join(name))?;
    if sync == Sync::FileAndName {
        storage.sync_dir(dir)?;
    }
    Ok(())
}

/// Replaces the contents of the file at `path`, and syncs them.
pub(crate) fn write_synced(storage: &dyn Storage, path: &Path, bytes: &[u8]) -> io::Result<()> {
    let file = storage.open(path, OpenMode::Create)?;
    file.set_len(0)?;
    for (index, piece) in bytes.chunks(UNSYNCED_BYTES_MAX).enumerate() {
        file.write_all_at(piece, (index * UNSYNCED_BYTES_MAX) as u64)?;
        file.sync()?;
    }
    Ok(())
}

/// Reads the snapshot `name` in `dir`.
pub(crate) fn read(storage: &dyn Storage, dir: &Path, name: &str) -> Result<Checkpoint, CheckpointError> {
    decode(&storage.read(&dir.join(name))?)
}

/// Like [`read`], but includes the ISR history.
pub(crate) fn read_full(storage: &dyn Storage, dir: &Path, name: &str) -> Result<FullCheckpoint, CheckpointError> {
    decode_full(&storage.read(&dir.join(name))?)
}

/// Lists the complete snapshots in `dir`, oldest first. Leftovers of interrupted writes and deletions are removed.
pub(crate) fn list(storage: &dyn Storage, dir: &Path) -> io::Result<Vec<SnapshotId>> {
    let mut found = Vec::new();
    for entry in storage.read_dir(dir)? {
        if entry.name.ends_with(PARTIAL_SUFFIX) || entry.name.ends_with(DELETE_SUFFIX) {
            storage.remove_file(&dir.join(&entry.name))?;
        } else if let Some(id) = SnapshotId::parse(&entry.name) {
            found.push(id);
        }
    }
    found.sort_unstable();
    Ok(found)
}
