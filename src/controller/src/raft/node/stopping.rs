//! A voter's graceful shutdown, which lets Apache Kafka take the quorum back.
//!
//! Kafka reads only the metadata log. A committed batch is in the entry logs of a majority, but may not be in their
//! metadata logs yet, so Kafka could elect a voter without it. To prevent this, a voter should not stop while a batch
//! that it may have helped to commit is only in its entry log. A stopping leader therefore makes no more decisions, and
//! sends its commit index to the others. A stopping follower accepts no more entries, and waits for that commit index.
//! Both take one round trip. The caller limits the wait.

use super::{Bug, RaftNode};
use crate::raft::store::batch_of;
use crate::raft::wire::{MessageKind, PeerMessage};
use ottla_base::clock::Now;

/// A stopping leader does not wait for a follower that has been silent for this many times `heartbeat_ms`.
const HEARTBEATS_MAX: u64 = 4;

impl RaftNode {
    /// Takes no new entries from now on.
    pub fn begin_stop(&mut self) {
        self.is_stopping = true;
    }

    /// Whether [`Self::begin_stop`] was called.
    pub(crate) fn is_stopping(&self) -> bool {
        self.is_stopping
    }

    /// Whether a stopping voter has nothing left to wait for.
    pub fn may_stop(&self, now: Now) -> bool {
        let raft = &self.raw.raft;
        if !self.is_leader() {
            return self.leader_id().is_none() || self.has_no_batch_in_doubt();
        }
        let is_responsive = |id: &u64| {
            let silence_ms = self.replicas.get(id).map(|replica| now.mono_ms.saturating_sub(replica.heard_ms));
            silence_ms.is_some_and(|ms| ms <= HEARTBEATS_MAX * self.params.heartbeat_ms)
        };
        let mut others = raft.prs().iter().filter(|(id, _)| **id != raft.id && is_responsive(id));
        let last = raft.raft_log.last_index();
        self.applied == raft.raft_log.committed && others.all(|(_, progress)| progress.committed_index >= last)
    }

    /// Whether Kafka may take over this directory once it is closed, provided that the same holds for all other voters.
    pub fn is_ready_for_kafka(&self) -> bool {
        // Kafka treats a snapshot as committed, but the snapshot of an inherited log may contain uncommitted records.
        let has_doubtful_snapshot = self.is_inheriting() && self.log.start_offset() == self.log.end_offset();
        // A joining voter may be missing what its lost disk had acknowledged.
        self.has(Bug::AlwaysReady) || (!self.joining && !has_doubtful_snapshot && self.has_no_batch_in_doubt())
    }

    /// Whether the metadata log has every batch that may have been committed with this voter's help.
    fn has_no_batch_in_doubt(&self) -> bool {
        let log = &self.raw.raft.raft_log;
        let unapplied = || log.store().after(self.applied).chain(log.unstable_entries());
        // Entries of a term that this voter led are not in doubt: no other leader has counted this voter's
        // acknowledgement of them, and this voter knows which of them it committed.
        let is_own = log.committed == self.applied && unapplied().all(|entry| self.led_terms.contains(&entry.term));
        is_own || unapplied().all(|entry| batch_of(entry).is_none())
    }

    /// Notes that this voter leads the current term.
    pub(super) fn note_led_term(&mut self) {
        let applied_term = self.raw.raft.raft_log.term(self.applied).unwrap_or(0);
        self.led_terms.retain(|term| *term >= applied_term);
        self.led_terms.push(self.raw.raft.term);
    }

    /// Strips new entries from an Append while this voter stops. The commit index still applies.
    pub(super) fn drop_new_entries(&self, message: &mut PeerMessage) {
        if self.is_stopping && message.kind == MessageKind::Append {
            let last = self.raw.raft.raft_log.last_index();
            message.entries.retain(|entry| entry.index <= last);
        }
    }
}
