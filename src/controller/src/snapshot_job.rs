//! Encodes the committed state as a checkpoint, and writes it, off the controller's thread.
//!
//! With hundreds of thousands of partitions this takes seconds, in which the controller has to keep deciding.
//!
//! Invariant: a job writes only a temporary file of its own, which every startup removes. The controller's thread gives
//! the file its final name, because only it knows whether the state has been replaced in the meantime.

use crate::raft::checkpoint::{self, CheckpointError, SnapshotId};
use crate::raft::voters::VoterSet;
use bytes::Bytes;
use ottla_disk::Storage;
use ottla_metadata::MetadataImage;
use std::path::PathBuf;
use std::sync::Arc;

/// A point-in-time view of the state to snapshot. It shares its memory with the controller's image.
#[derive(Debug)]
pub struct SnapshotJob {
    pub(super) image: MetadataImage,
    /// The voters, or `None` in a static quorum.
    pub(super) voters: Option<VoterSet>,
    pub(super) wall_ms: i64,
    /// The disk and the directory to write to. `None` if only the bytes are needed.
    pub(super) destination: Option<(Arc<dyn Storage>, PathBuf)>,
}

/// The result of a [`SnapshotJob`].
#[derive(Debug)]
pub struct EncodedSnapshot {
    pub(super) id: SnapshotId,
    pub(super) bytes: Result<Bytes, CheckpointError>,
}

impl SnapshotJob {
    /// Encodes the snapshot and writes it if it has a destination, in time proportional to the state.
    pub fn run(&self) -> EncodedSnapshot {
        let provenance = self.image.provenance();
        let id =
            SnapshotId { end_offset: provenance.last_contained_offset + 1, epoch: provenance.last_contained_epoch };
        let bytes = checkpoint::encode_image(&self.image, self.voters.as_ref(), self.wall_ms);
        let bytes = bytes.and_then(|bytes| {
            if let Some((storage, dir)) = &self.destination {
                checkpoint::write_synced(&**storage, &dir.join(id.temporary_name()), &bytes)?;
            }
            Ok(bytes)
        });
        EncodedSnapshot { id, bytes }
    }
}
