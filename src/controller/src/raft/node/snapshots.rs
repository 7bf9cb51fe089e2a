//! Snapshots between voters: the leader sends its state in place of entries that it has compacted.

use super::{RaftError, RaftNode};
use crate::raft::checkpoint::{self, SnapshotId, Sync};
use crate::raft::entry_log::{Marker, Vote};
use crate::raft::snapshot::{self, Received};
use crate::raft::survivor::INDEX_MARGIN;
use crate::raft::wire::PeerSnapshot;
use ottla_base::clock::Now;
use raft::eraftpb::Snapshot;
use raft::{Progress, ProgressState};

impl RaftNode {
    /// If a voter needs a snapshot, returns the index of the state at the metadata log's end, for
    /// [`Self::offer_snapshot`].
    pub(crate) fn wanted_snapshot(&self) -> Option<u64> {
        let store = self.raw.store();
        // The receiver must be able to tell that the snapshot is inherited.
        store.wants_snapshot().then(|| if self.is_inheriting() { store.marker().index } else { self.applied })
    }

    /// Whether there is a voter that cannot catch up from the log, or may not have received its snapshot.
    pub(super) fn is_snapshot_needed(&self) -> bool {
        let marker = self.raw.store().marker();
        let needs = |progress: &Progress| {
            let has_asked = progress.pending_request_snapshot != 0;
            has_asked || progress.state == ProgressState::Snapshot || progress.next_idx <= marker.index
        };
        self.is_leader() && self.raw.raft.prs().iter().any(|(_, progress)| needs(progress))
    }

    /// Offers the state at `index` as a checkpoint, to be sent with one of the next heartbeats.
    pub(crate) fn offer_snapshot(&mut self, index: u64, id: SnapshotId, checkpoint: &[u8]) {
        let store = self.raw.mut_store();
        // If later entries have been compacted meanwhile, a newer snapshot is needed.
        let Ok(term) = raft::Storage::term(store, index) else { return };
        let mut out = Snapshot { data: snapshot::pack(id, checkpoint), ..Snapshot::default() };
        let metadata = out.mut_metadata();
        metadata.index = index;
        metadata.term = term;
        store.offer(out);
    }

    /// Whether a snapshot's index is so far ahead that the quorum must have been recovered without this voter. The
    /// voter may then have metadata that is missing from the snapshot.
    pub(crate) fn is_behind_recovery(&self, snapshot: &PeerSnapshot) -> bool {
        snapshot.index.saturating_sub(self.applied) > INDEX_MARGIN / 2
    }

    /// Installs the leader's snapshot. After a crash, the entry log decides whether the old or the new state applies,
    /// so it is written after the checkpoint and before the metadata log (`recovery::finish_install`).
    pub(super) fn install(&mut self, snapshot: &Snapshot, now: Now) -> Result<Received, RaftError> {
        let received = snapshot::unpack(&snapshot.data)?;
        let id = received.id;
        let metadata = snapshot.get_metadata();
        tracing::info!("Installing the snapshot {} of the leader.", id.file_name());
        // Sync the term first. At startup, a snapshot with a higher epoch than the entry log's term would be mistaken
        // for Kafka's.
        self.entry_log.write()?;
        self.entry_log.sync()?;
        checkpoint::write(&*self.storage, &self.dir, &id.file_name(), &received.checkpoint, Sync::FileAndName)?;
        let store = self.raw.mut_store();
        let marker = Marker {
            index: metadata.index,
            term: metadata.term,
            end_offset: id.end_offset,
            end_epoch: id.epoch,
            vote: Vote { commit: metadata.index, ..store.vote() },
            joining: self.joining,
            ..store.marker().clone()
        };
        self.entry_log.replace(&marker, &[])?;
        store.restore(marker);
        // The metadata log holds only committed batches, so it agrees with the snapshot as far as it goes.
        if self.log.end_offset() < id.end_offset {
            self.log.start_at(id.end_offset, now)?;
        }
        self.applied = metadata.index;
        if received.replayed.control.kraft_version >= 1 {
            self.control.clone_from(&received.replayed.control);
            self.update_known_voters();
        }
        Ok(received)
    }
}
