//! Writes what a new metadata directory needs besides `meta.properties` (`Formatter`): the bootstrap records, and in a
//! dynamic quorum the initial voters.
//!
//! Since 4.4 both are in the snapshot 0-0 (KIP-1170), whose records are not state: the first leader appends them.
//! Earlier releases would treat them as state, and instead read them from `bootstrap.checkpoint`. So a directory has
//! the layout of the release that matches its `metadata.version`.
//!
//! A controller with `controller.quorum.voters` takes its voters from there, so an empty directory cannot show whether
//! its quorum is new. [`JOINING_FILE`] says that it is not.

use crate::activation::release_of;
use crate::raft::checkpoint::{self, BOOTSTRAP_FILE, CheckpointError, NewCheckpoint, SnapshotId, Sync};
use crate::raft::recovery::RecoveryError;
use crate::raft::voters::VoterSet;
use ottla_base::clock::Now;
use ottla_base::ids::CLUSTER_METADATA_TOPIC;
use ottla_disk::Storage;
use ottla_metadata::VersionedRecord;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

/// An empty file in the metadata partition's directory. It matters only while the controller has no metadata.
const JOINING_FILE: &str = "ottla-joining";

/// The metadata partition's directory inside a log directory.
pub fn metadata_partition_dir(log_dir: &Path) -> PathBuf {
    log_dir.join(format!("{CLUSTER_METADATA_TOPIC}-0"))
}

/// Writes the bootstrap records, and the `voters` of a dynamic quorum.
///
/// This does not sync `log_dir` itself. The caller must then write `meta.properties`, which marks the directory as
/// formatted, and sync the directory.
pub fn write_bootstrap(
    storage: &dyn Storage,
    log_dir: &Path,
    records: &[VersionedRecord],
    voters: Option<&VoterSet>,
    now: Now,
) -> Result<(), CheckpointError> {
    let is_in_snapshot = release_of(records).is_bootstrap_in_snapshot();
    if is_in_snapshot || voters.is_some() {
        // Create it now, so that the caller's sync of the parent directory covers it.
        let dir = metadata_partition_dir(log_dir);
        storage.create_dir_all(&dir)?;
        let new = NewCheckpoint {
            epoch: SnapshotId::BOOTSTRAP.epoch,
            last_contained_log_timestamp: now.wall_ms,
            voters,
            records: if is_in_snapshot { records } else { &[] },
            wall_ms: now.wall_ms,
        };
        let name = SnapshotId::BOOTSTRAP.file_name();
        // A formatted directory without its voters could not be started.
        checkpoint::write(storage, &dir, &name, &checkpoint::encode(&new)?, Sync::FileAndName)?;
    }
    if is_in_snapshot {
        return Ok(());
    }
    let new = NewCheckpoint { epoch: 0, last_contained_log_timestamp: 0, voters: None, records, wall_ms: now.wall_ms };
    checkpoint::write(storage, log_dir, BOOTSTRAP_FILE, &checkpoint::encode(&new)?, Sync::FileOnly)
}

/// Durably records that the controller joins an existing quorum.
pub(crate) fn write_joining(storage: &dyn Storage, log_dir: &Path) -> io::Result<()> {
    let dir = metadata_partition_dir(log_dir);
    storage.create_dir_all(&dir)?;
    storage.write_atomically(&dir.join(JOINING_FILE), &[])?;
    storage.sync_dir(log_dir)
}

pub(crate) fn is_formatted_to_join(storage: &dyn Storage, log_dir: &Path) -> bool {
    storage.exists(&metadata_partition_dir(log_dir).join(JOINING_FILE))
}

/// The records that an empty log starts with: those of the snapshot 0-0, else of `bootstrap.checkpoint`. Returns `None`
/// if both have been removed.
pub(crate) fn read_bootstrap(
    storage: &dyn Storage,
    log_dir: &Path,
) -> Result<Option<Vec<VersionedRecord>>, RecoveryError> {
    let places = [
        (metadata_partition_dir(log_dir), SnapshotId::BOOTSTRAP.file_name()),
        (log_dir.to_owned(), BOOTSTRAP_FILE.to_owned()),
    ];
    for (dir, name) in places {
        match checkpoint::read(storage, &dir, &name) {
            Ok(found) if found.records.is_empty() => {}
            // All kinds of bootstrap records have version 0 only.
            Ok(found) => {
                return Ok(Some(found.records.into_iter().map(|record| VersionedRecord::new(record, 0)).collect()));
            }
            Err(CheckpointError::Io(error)) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => return Err(RecoveryError::Checkpoint { name, error }),
        }
    }
    Ok(None)
}
