//! How a quorum of several voters takes over the metadata logs that Apache Kafka wrote. Such a log is called
//! *inherited*.
//!
//! No file records what Kafka's voters had committed, and their logs end differently. So each voter starts raft after
//! its own log, at an index that encodes the log's last epoch and end offset. Raft's election then applies Kafka's rule
//! to Kafka's logs, with synced votes and among the voters last recorded in each log: the winner has every committed
//! record. `node/inheriting.rs` handles the rest.
//!
//! Invariants
//! - Two such indexes are equal only if the logs are, and each is above every index from an earlier period under Ottla.
//! - A log stays valid until the leader's snapshot that replaces it is completely synced ([`begin`]). A restart
//!   completes an interrupted replacement.

use crate::raft::checkpoint::{self, SnapshotId, Sync};
use crate::raft::entry_log::{EntryLog, Marker, Recovered, Vote};
use crate::raft::metadata_log::MetadataLog;
use crate::raft::recovery::RecoveryError;
use crate::raft::snapshot::{self, Received};
use crate::raft::wire::PeerSnapshot;
use bytes::{Buf, Bytes};
use ottla_base::clock::Now;
use ottla_disk::Storage;
use std::io;
use std::path::Path;
use std::sync::Arc;

/// The bits of an index below the epoch. Half of their range is for the end offset, the rest for the entries that
/// follow.
const OFFSET_BITS: u32 = 36;
/// The highest end offset of a log that can be inherited.
pub(crate) const END_OFFSET_MAX: i64 = (1 << (OFFSET_BITS - 1)) - 1;
/// The highest last epoch of a log that can be inherited.
pub(crate) const EPOCH_MAX: i32 = (1 << (63 - OFFSET_BITS)) - 2;
/// How far raft's terms start above the last epoch that a voter knows. An absent voter or a broker may know later
/// epochs, and `quorum-state` may have been removed. No number may be both a Kafka epoch and a raft term.
pub(crate) const EPOCH_MARGIN: u64 = 100;
/// Holds the leader's snapshot (index, term, data) while it replaces the log. Kafka ignores the file.
const FILE_NAME: &str = "ottla-inheritance";

/// Encodes the end of an inherited log as a raft index.
pub(crate) fn index_of(end: SnapshotId) -> Result<u64, RecoveryError> {
    if !(0..=END_OFFSET_MAX).contains(&end.end_offset) || !(0..=EPOCH_MAX).contains(&end.epoch) {
        return Err(RecoveryError::TooLongToInherit(end));
    }
    Ok(((end.epoch as u64 + 1) << OFFSET_BITS) + end.end_offset as u64)
}

/// Decodes the end offset from an index and its term; `None` for the index of an ordinary entry.
pub(crate) fn end_offset_of(index: u64, term: u64) -> Option<i64> {
    ((index >> OFFSET_BITS).checked_sub(1) == Some(term)).then_some((index % (1 << OFFSET_BITS)) as i64)
}

/// Durably records that the leader's snapshot replaces everything. Call [`finish`] next.
pub fn begin(storage: &dyn Storage, dir: &Path, snapshot: &PeerSnapshot) -> io::Result<()> {
    let content = [&snapshot.index.to_be_bytes()[..], &snapshot.term.to_be_bytes(), &snapshot.data].concat();
    storage.write_atomically(&dir.join(FILE_NAME), &content)
}

/// Returns the marker that starts the entry log after the leader's snapshot. `own` supplies this voter's identity and
/// vote.
pub(crate) fn marker_after(snapshot: &PeerSnapshot, id: SnapshotId, own: Marker) -> Marker {
    let index = snapshot.index;
    let term = snapshot.term;
    let vote = Vote { commit: index, ..own.vote };
    Marker { index, term, end_offset: id.end_offset, end_epoch: id.epoch, vote, ..own }
}

/// Restarts the metadata log and the entry log after the leader's snapshot. It is safe to repeat after a crash at any
/// point.
pub(crate) fn finish(
    storage: &dyn Storage,
    dir: &Path,
    (log, entry_log): (&mut dyn MetadataLog, &mut EntryLog),
    received: &Received,
    marker: &Marker,
    now: Now,
) -> Result<(), RecoveryError> {
    // An earlier leader's snapshot may end later than this one. Keep only the bootstrap checkpoint.
    for old in checkpoint::list(storage, dir)?.into_iter().filter(|old| *old != SnapshotId::BOOTSTRAP) {
        storage.remove_file(&dir.join(old.file_name()))?;
    }
    let name = received.id.file_name();
    checkpoint::write(storage, dir, &name, &received.checkpoint, Sync::FileOnly)
        .map_err(|error| RecoveryError::Checkpoint { name, error })?;
    log.start_at(received.id.end_offset, now)?;
    entry_log.replace(marker, &[])?;
    storage.sync_dir(dir)?;
    storage.remove_file(&dir.join(FILE_NAME))?;
    Ok(storage.sync_dir(dir)?)
}

/// Completes a replacement that was interrupted after [`begin`].
pub(crate) fn resume(
    storage: &Arc<dyn Storage>,
    dir: &Path,
    log: &mut dyn MetadataLog,
    now: Now,
) -> Result<(), RecoveryError> {
    let path = dir.join(FILE_NAME);
    if !storage.exists(&path) {
        return Ok(());
    }
    storage.sync_dir(dir)?;
    // If the log has a later epoch, Kafka has run on this directory since, and the replacement is obsolete.
    let is_current = |(_, found): &(EntryLog, Recovered)| log.last_epoch().max(0) as u64 <= found.vote.term;
    let Some((mut entry_log, found)) = EntryLog::open(storage.clone(), dir)?.filter(is_current) else {
        storage.remove_file(&path)?;
        return Ok(storage.sync_dir(dir)?);
    };
    let mut data = Bytes::from(storage.read(&path)?);
    let index = data.try_get_u64().unwrap_or(0);
    let term = data.try_get_u64().unwrap_or(0);
    let received = snapshot::unpack(&data)?;
    let own = Marker { vote: found.vote, joining: found.joining, ..found.marker };
    let marker = marker_after(&PeerSnapshot { index, term, data }, received.id, own);
    finish(&**storage, dir, (log, &mut entry_log), &received, &marker, now)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn inherited_indexes_follow_kafkas_election_order_and_differ_from_entry_indexes() {
        let ends = [(1, 1), (1, END_OFFSET_MAX), (2, 1), (EPOCH_MAX, END_OFFSET_MAX)];
        let indexes = ends.map(|(epoch, end_offset)| index_of(SnapshotId { end_offset, epoch }).unwrap());
        assert!(indexes.is_sorted() && indexes[3] <= u64::MAX / 2);
        for ((epoch, end_offset), index) in ends.into_iter().zip(indexes) {
            assert_eq!(end_offset_of(index, epoch as u64), Some(end_offset));
            assert_eq!(end_offset_of(index + 1, epoch as u64 + 1), None);
        }
        assert_eq!((end_offset_of(0, 0), end_offset_of(7, 1)), (None, None));
        assert!(index_of(SnapshotId { end_offset: END_OFFSET_MAX + 1, epoch: 1 }).is_err());
        assert!(index_of(SnapshotId { end_offset: 1, epoch: EPOCH_MAX + 1 }).is_err());
    }
}
