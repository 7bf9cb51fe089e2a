//! Voters with an empty disk.
//!
//! Raft counts on what a voter has promised and acknowledged. One that starts without a disk may have done both before and does
//! not know of it: with its vote, a leader could be elected that lacks what was committed. So:
//!
//! - A voter is `New` while it knows of nothing that was ever committed. New voters found a quorum as raft has it, but one
//!   without any entry votes only for others without any, or for whom it has voted already.
//! - When a `Member` speaks to it before it has entries, the quorum is older than its disk and it is `Joining`: it follows the
//!   leader, gives no vote, and acknowledges only what is committed without it.
//! - The leader proposes an entry that names its incarnation. Once that is committed, a majority without it has everything that it
//!   can have acknowledged before, and nobody who counts on a vote from before can win that majority. So whoever has applied
//!   the entry that names it is a Member, and votes from the next term on.
//!
//! Of two voters that always were the voters, both have what is committed, so the one that has its disk lacks nothing: the other votes
//! for it and acknowledges what it says at once. Without that they could never begin again.
//!
//! The same goes for the survivor that an operator has made a quorum from (`raft/survivor.rs`), until something behind
//! its snapshot is committed: a joining voter votes for it, and is a Member as soon as it has that snapshot.
//!
//! That holds while fewer disks than a majority are lost, and none before its quorum has committed anything. A voter that has never
//! followed anybody counts as one that has lost its disk: together with another one it founds a new quorum, unless a
//! voter with metadata answers (`founding`). Those that have the former history then do not go on with the new one
//! (`messages`).

use super::membership::{node_id, raft_id};
use super::{Bug, RaftError, RaftNode};
use crate::raft::wire::{MessageKind, PeerMessage, Standing};
use bytes::{BufMut, Bytes, BytesMut};
use ottla_base::wire::{Reader, Source};
use raft::eraftpb::Entry;

impl RaftNode {
    /// Whether this voter takes part, as others see it.
    pub fn standing(&self) -> Standing {
        if self.joining {
            Standing::Joining
        } else if self.raw.raft.raft_log.committed == 0 {
            Standing::New
        } else {
            Standing::Member
        }
    }

    pub(super) fn has_entries(&self) -> bool {
        self.raw.raft.raft_log.last_index() > 0
    }

    /// Joins the quorum if a message shows that it is older than this voter's disk.
    pub(super) fn join_if_older(&mut self, message: &PeerMessage) -> Result<(), RaftError> {
        let is_older = message.standing == Standing::Member && !self.has_entries();
        if is_older && !self.joining && !self.has(Bug::VotesWithEmptyDisk) {
            tracing::info!("The quorum has committed metadata before, which this voter gets before it votes.");
            self.joining = true;
            self.entry_log.joining(true)?;
        }
        Ok(())
    }

    /// Whether there are two voters, and never were others: what a disk without a log says of the voters may be old, unless they are those
    /// of a static quorum.
    pub(super) fn is_of_two(&self) -> bool {
        self.control.kraft_version < 1 && self.control.voters.len() == 2
    }

    /// Whether a message is one that this voter may act on, as far as its disk is concerned.
    pub(super) fn may_act_on(&self, from: u64, message: &PeerMessage) -> bool {
        match message.kind {
            MessageKind::Append | MessageKind::Heartbeat | MessageKind::Snapshot => true,
            MessageKind::RequestVote | MessageKind::RequestPreVote if self.joining => {
                message.is_from_survivor() || (self.is_of_two() && message.standing == Standing::Member)
            }
            _ if self.joining => false,
            MessageKind::RequestVote | MessageKind::RequestPreVote => {
                // Of two voters, both have what is committed: the other one lacks nothing. Without this vote they could not begin again.
                let is_other_of_two = self.control.voters.len() == 2 && message.standing == Standing::New;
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

    /// Lets this voter in once its log goes on from the survivor's snapshot: nothing that it has promised before counts
    /// any more.
    pub(super) fn follow_survivor(&mut self, message: &PeerMessage) {
        self.admitted |= self.joining
            && message.kind == MessageKind::Append
            && message.is_from_survivor()
            && message.term >= self.term()
            && message.index > 0
            && self.raw.raft.raft_log.match_term(message.index, message.log_term);
    }

    /// Proposes that a voter which is joining is let in. Again if it has passed that entry with a snapshot.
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

    /// Notes it when a committed entry lets this voter in.
    pub(super) fn follow_admission(&mut self, entry: &Entry) {
        let marker = self.raw.store().marker();
        let own = Admission { raft_id: marker.self_id, incarnation: marker.incarnation };
        self.admitted |= self.joining && Admission::decode(&entry.context) == Some(own);
    }

    /// Takes part from now on. Not to be called while raft-rs waits for an `advance`.
    pub(super) fn become_member(&mut self) -> Result<(), RaftError> {
        if !std::mem::take(&mut self.admitted) {
            return Ok(());
        }
        tracing::info!("This voter has everything that is committed, and votes.");
        (self.joining, self.has_new_incarnation) = (false, false);
        self.entry_log.joining(false)?;
        // Others are told next.
        self.entry_log.write()?;
        self.entry_log.sync()?;
        // It may have voted in this term with its former disk: as if it had voted for itself.
        let raft = &mut self.raw.raft;
        if raft.vote == 0 {
            raft.vote = raft.id;
        }
        Ok(())
    }
}

/// What an entry without a batch says in its context: this incarnation of a voter takes part.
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
