//! The encoding of the committed state as a checkpoint, apart from the controller.
//!
//! With hundreds of thousands of partitions it outlasts an election. A leader that encoded a snapshot for a voter on
//! its own thread would be replaced before it could send it, and so would each successor.

use crate::raft::checkpoint::{self, CheckpointError, NewCheckpoint, SnapshotId};
use crate::raft::voters::VoterSet;
use bytes::Bytes;
use ottla_metadata::MetadataImage;

/// The state of one moment. It shares its memory with the controller's.
#[derive(Debug)]
pub struct SnapshotJob {
    pub(super) image: MetadataImage,
    /// `None` in a static quorum.
    pub(super) voters: Option<VoterSet>,
    pub(super) wall_ms: i64,
}

/// The result of a [`SnapshotJob`].
#[derive(Debug)]
pub struct EncodedSnapshot {
    pub(super) id: SnapshotId,
    pub(super) bytes: Result<Bytes, CheckpointError>,
}

impl SnapshotJob {
    /// Encodes the snapshot, in time proportional to the state.
    pub fn run(&self) -> EncodedSnapshot {
        let provenance = self.image.provenance();
        let id =
            SnapshotId { end_offset: provenance.last_contained_offset + 1, epoch: provenance.last_contained_epoch };
        let bytes = checkpoint::encode(&NewCheckpoint {
            epoch: id.epoch,
            last_contained_log_timestamp: provenance.last_contained_log_time_ms,
            voters: self.voters.as_ref(),
            records: &self.image.to_records(),
            wall_ms: self.wall_ms,
        });
        EncodedSnapshot { id, bytes }
    }
}
