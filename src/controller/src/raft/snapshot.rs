//! The snapshot that a leader sends to a voter that lags too far to catch up from the log. It consists of the snapshot
//! id and the bytes of the checkpoint file.

use crate::raft::checkpoint::{self, CheckpointError, SnapshotId};
use crate::raft::recovery::{RecoveryError, Replayed};
use bytes::{BufMut, Bytes, BytesMut};
use ottla_base::wire::{Reader, Source};

/// A received snapshot that has been validated.
#[derive(Debug)]
pub struct Received {
    pub id: SnapshotId,
    /// The checkpoint's file.
    pub checkpoint: Bytes,
    pub replayed: Replayed,
}

/// Encodes a checkpoint for the wire.
pub fn pack(id: SnapshotId, checkpoint: &[u8]) -> Bytes {
    let mut out = BytesMut::with_capacity(12 + checkpoint.len());
    out.put_i64(id.end_offset);
    out.put_i32(id.epoch);
    out.put_slice(checkpoint);
    out.freeze()
}

/// Reads only the id.
pub(crate) fn id_of(data: &[u8]) -> Option<SnapshotId> {
    let r = &mut Reader::new(data);
    Some(SnapshotId { end_offset: r.get_i64().ok()?, epoch: r.get_i32().ok()? })
}

/// Decodes and replays a snapshot.
pub(crate) fn unpack(data: &Bytes) -> Result<Received, RecoveryError> {
    let corrupt = |name: &str, error| RecoveryError::Checkpoint { name: name.to_owned(), error };
    let id = id_of(data).filter(|id| id.end_offset > 0).ok_or_else(|| corrupt("", CheckpointError::NoHeader))?;
    let checkpoint = data.slice(12..);
    let content = checkpoint::decode_full(&checkpoint).map_err(|error| corrupt(&id.file_name(), error))?;
    Ok(Received { id, checkpoint, replayed: Replayed::load(id, &content)? })
}
