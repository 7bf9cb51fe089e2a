//! Voters with an empty disk.
//!
//! Raft relies on a voter's past votes and acknowledgements. A voter with an empty disk may have given both and
//! forgotten them, so its vote could elect a leader that is missing committed entries. Therefore:
//!
//! - A voter is `New` while it knows of nothing that was ever committed. New voters bootstrap a quorum by raft's rules,
//!   but one without entries votes only for others without entries, or for a candidate that it has already voted for.
//! - If a `Member` contacts it before it has entries, the quorum is older than its disk and it is `Joining`: it follows
//!   the leader, gives no vote, and acknowledges only what is committed without it.
//! - The leader proposes an entry that names the voter's incarnation. Once that entry is committed, a majority that
//!   excludes the voter has every entry that the voter may have acknowledged. No candidate that relies on one of the
//!   voter's old votes can win that majority. A voter that has applied this entry is a `Member`, and votes from the
//!   next term on.
//!
//! In a static quorum of two, both voters have every committed entry, so the one that kept its disk is complete. The
//! other votes for it and acknowledges at once; otherwise the quorum could never restart.
//!
//! The same applies to the *survivor*, the voter from which an operator has recovered the quorum (`raft/survivor.rs`),
//! until something after its snapshot is committed: a joining voter votes for it, and is a Member as soon as it has
//! that snapshot.
//!
//! This holds while a minority of disks is lost, and none before the quorum's first commit. A voter that has never
//! followed a leader counts as having lost its disk: with another such voter it bootstraps a new quorum, unless a voter
//! with metadata responds (`bootstrap`). Voters with the old history then reject the new one (`messages`).

use super::membership::{node_id, raft_id};
use super::{Bug, RaftError, RaftNode};
use crate::raft::wire::{MessageKind, PeerMessage, VoterStatus};
use bytes::{BufMut, Bytes, BytesMut};
use ottla_base::wire::{Reader, Source};
use raft::eraftpb::Entry;

impl RaftNode {
    /// Returns this voter's status, as its messages report it.
    pub fn standing(&self) -> VoterStatus {
        if self.joining {
            VoterStatus::Joining
        } else if self.raw.raft.raft_log.committed == 0 {
            VoterStatus::New
        } else {
            VoterStatus::Member
        }
    }

    pub(super) fn has_entries(&self) -> bool {
        self.raw.raft.raft_log.last_index() > 0
    }

    /// Joins the quorum if a message shows that it is older than this voter's disk.
    pub(super) fn join_if_older(&mut self, message: &PeerMessage) -> Result<(), RaftError> {
        let is_older = message.standing == VoterStatus::Member && !self.has_entries();
        if is_older && !self.joining && !self.has(Bug::VotesWithEmptyDisk) {
            tracing::info!(
                "The quorum already has committed metadata. This controller does not vote while it catches up."
            );
            self.joining = true;
            self.entry_log.joining(true)?;
        }
        Ok(())
    }

    /// Whether this is a static quorum of two. In a dynamic quorum, an empty disk's voter set may be outdated.
    pub(super) fn is_static_pair(&self) -> bool {
        self.control.kraft_version < 1 && self.control.voters.len() == 2
    }

    /// Whether this voter may act on a message, given that its disk may be new.
    pub(super) fn may_act_on(&self, from: u64, message: &PeerMessage) -> bool {
        match message.kind {
            MessageKind::Append | MessageKind::Heartbeat | MessageKind::Snapshot => true,
            MessageKind::RequestVote | MessageKind::RequestPreVote if self.joining => {
                message.is_from_survivor() || (self.is_static_pair() && message.standing == VoterStatus::Member)
            }
            _ if self.joining => false,
            MessageKind::RequestVote | MessageKind::RequestPreVote => {
                // With two voters, both have every committed entry, so the other one is complete. Without this vote the
                // quorum could not restart.
                let is_other_of_two = self.control.voters.len() == 2 && message.standing == VoterStatus::New;
                let is_older = message.index > 0 && !self.has_entries() && !is_other_of_two;
                !is_older || self.raw.raft.vote == from || self.has(Bug::VotesWithEmptyDisk)
            }
            _ => true,
        }
    }

    /// Whether the quorum was recovered from this voter, and has committed nothing since.
    pub(super) fn is_survivor(&self) -> bool {
        let index = self.raw.store().marker().recovered_index;
        index > 0 && self.raw.raft.raft_log.committed == index
    }

    /// Admits this voter once its log continues the survivor's snapshot, which voids its earlier votes and
    /// acknowledgements.
    pub(super) fn follow_survivor(&mut self, message: &PeerMessage) {
        self.admitted |= self.joining
            && message.kind == MessageKind::Append
            && message.is_from_survivor()
            && message.term >= self.term()
            && message.index > 0
            && self.raw.raft.raft_log.match_term(message.index, message.log_term);
    }

    /// Proposes to admit a joining voter, and again if a snapshot has skipped that entry.
    pub(super) fn admit(&mut self, from: u64) -> Result<(), RaftError> {
        let matched = self.raw.raft.prs().get(from).map_or(0, |progress| progress.matched);
        let Some(replica) = self.replicas.get_mut(&from) else { return Ok(()) };
        if replica.admission.is_some_and(|index| matched < index) {
            return Ok(());
        }
        let Some(node) = node_id(from) else { return Ok(()) };
        let admission = Admission { raft_id: raft_id(node), incarnation: replica.incarnation };
        match self.raw.propose(admission.encode(), Vec::new()) {
            Ok(()) => replica.admission = Some(self.raw.raft.raft_log.last_index()),
            Err(raft::Error::ProposalDropped) => {}
            Err(error) => return Err(error.into()),
        }
        Ok(())
    }

    /// Notes a committed entry that admits this voter.
    pub(super) fn follow_admission(&mut self, entry: &Entry) {
        let marker = self.raw.store().marker();
        let own = Admission { raft_id: marker.self_id, incarnation: marker.incarnation };
        self.admitted |= self.joining && Admission::decode(&entry.context) == Some(own);
    }

    /// Becomes a full member. Must not be called while raft-rs waits for an `advance`.
    pub(super) fn become_member(&mut self) -> Result<(), RaftError> {
        if !std::mem::take(&mut self.admitted) {
            return Ok(());
        }
        let role = if self.is_voter() { "can now vote" } else { "is an observer until it is added to the voters" };
        tracing::info!("This controller has caught up with the committed metadata, and {role}.");
        self.joining = false;
        self.has_new_incarnation = false;
        self.entry_log.joining(false)?;
        // Sync before the other voters are notified.
        self.entry_log.write()?;
        self.entry_log.sync()?;
        // The lost disk may have voted in this term, so act as if it had voted for itself.
        let raft = &mut self.raw.raft;
        if raft.vote == 0 {
            raft.vote = raft.id;
        }
        Ok(())
    }
}

/// The context of an entry without a batch: it admits one incarnation of a voter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Admission {
    raft_id: u64,
    incarnation: u64,
}

impl Admission {
    fn encode(self) -> Vec<u8> {
        let mut out = BytesMut::new();
        out.put_u64(self.raft_id);
        out.put_u64(self.incarnation);
        out.to_vec()
    }

    fn decode(context: &Bytes) -> Option<Admission> {
        let r = &mut Reader::new(context);
        Some(Admission { raft_id: r.get_u64().ok()?, incarnation: r.get_u64().ok()? })
    }
}
