//! A voter whose disk was restored from an earlier snapshot: it has forgotten entries that it had acknowledged, and
//! maybe votes.
//!
//! The disk shows no sign of this, but each heartbeat names the last entry that the voter has acknowledged in this
//! term. A voter that is missing this entry takes a new incarnation and joins, as after the loss of its disk
//! (`joining`). Leaders of every release then forget the old incarnation's progress, and resend the entries.
//!
//! A leader that was elected after the voter stopped has received no acknowledgement from the voter, which then catches
//! up as after ordinary downtime.

use super::{Bug, RaftError, RaftNode};
use crate::raft::entry_log::Marker;
use crate::raft::wire::{MessageKind, PeerMessage, VoterStatus};
use ottla_base::rng::Rng;
use raft::eraftpb::{Entry, Message};

impl RaftNode {
    /// Adds the receiver's last acknowledged entry to a heartbeat, in fields that raft-rs ignores.
    pub(super) fn add_acknowledged_entry(&self, heartbeat: &mut Message) {
        let raft = &self.raw.raft;
        if let Some(progress) = raft.prs().get(heartbeat.to).filter(|_| self.is_leader() && heartbeat.term == raft.term)
        {
            heartbeat.index = progress.matched;
            heartbeat.log_term = raft.raft_log.term(progress.matched).unwrap_or(0);
        }
    }

    /// Joins as another incarnation if the leader relies on an entry that this voter is missing.
    pub(super) fn join_if_restored(&mut self, message: &PeerMessage) -> Result<(), RaftError> {
        // A joining voter that is restored needs a new incarnation too: an entry that admits the old one may be
        // committed.
        if self.has_new_incarnation {
            return Ok(());
        }
        let Some(acknowledged) = self.forgotten_entry(message) else { return Ok(()) };
        if self.has_entries() {
            tracing::warn!(
                "This controller is missing entry {acknowledged} of the metadata log, which it had acknowledged: its \
                 disk has gone back to an earlier state. It catches up with controller {} by itself, and does not vote \
                 until then. If you did not restore a backup or snapshot, check the disk.",
                message.from
            );
        }
        let store = self.raw.store();
        let incarnation = Rng::from_seed(self.params.seed ^ store.marker().incarnation).next_u64();
        let joining = !self.has(Bug::VotesWithRestoredDisk) && !self.has(Bug::VotesWithEmptyDisk);
        let marker = Marker { incarnation, joining, vote: store.vote(), ..store.marker().clone() };
        let entries: Vec<Entry> = store.after(marker.index).cloned().collect();
        // Sync the old file first: its first sync also covers the parent directory, which `replace` does not sync.
        self.entry_log.sync()?;
        self.entry_log.replace(&marker, &entries)?;
        self.raw.mut_store().compact(marker);
        self.joining = joining;
        self.admitted = false;
        self.has_new_incarnation = true;
        Ok(())
    }

    /// Returns the entry that a heartbeat says this voter acknowledged, if the voter is missing it.
    fn forgotten_entry(&self, message: &PeerMessage) -> Option<u64> {
        let is_of_leader = message.kind == MessageKind::Heartbeat
            && message.standing == VoterStatus::Member
            && message.term >= self.term();
        if !is_of_leader || self.is_inheriting() {
            return None;
        }
        let log = &self.raw.raft.raft_log;
        // `commit` is never above what was acknowledged, so it serves for a heartbeat without an index.
        let acknowledged = message.index.max(message.commit);
        let is_other =
            message.index > log.committed && message.log_term > 0 && !log.match_term(message.index, message.log_term);
        (acknowledged > log.last_index() || is_other).then_some(acknowledged)
    }

    /// Returns the commit index that is safe to take from a heartbeat. raft-rs would commit whatever is at that index,
    /// and panic if nothing is.
    pub(super) fn commit_of_heartbeat(&self, heartbeat: &Message) -> u64 {
        let log = &self.raw.raft.raft_log;
        // A log that ends with an entry of the leader's term is a prefix of the leader's.
        let is_leaders = log.last_term() == heartbeat.term && heartbeat.commit <= log.last_index();
        if is_leaders { heartbeat.commit } else { 0 }
    }
}
