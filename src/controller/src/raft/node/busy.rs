//! A voter whose thread is busy for longer than an election timeout, with a large decision or its replay.
//!
//! Another thread repeats the voter's keep-alive messages meanwhile, so that the others do not consider it dead.
//! Afterwards the voter skips the ticks that it has missed, so that it does not consider the others dead.
//!
//! Invariant: a keep-alive message acknowledges and commits nothing, so it is safe however late it arrives. It is an
//! ordinary raft message, which every release understands.

use super::RaftNode;
use crate::raft::wire::{PeerMessage, VoterStatus};
use ottla_base::clock::Now;
use raft::eraftpb::{Message, MessageType};

impl RaftNode {
    /// Returns the keep-alive messages that a leader sends to its followers, or a follower to its leader.
    pub fn keep_alive_messages(&self) -> Vec<PeerMessage> {
        let raft = &self.raw.raft;
        if raft.leader_id == raft::INVALID_ID || self.standing() != VoterStatus::Member {
            return Vec::new();
        }
        let message = |msg_type, to| {
            let message = self.outgoing(Message { msg_type, to, term: raft.term, ..Message::default() })?;
            Some(PeerMessage { index: 0, log_term: 0, ..message })
        };
        if self.is_leader() {
            let others = raft.prs().iter().map(|(id, _)| *id).filter(|id| *id != raft.id);
            return others.filter_map(|id| message(MessageType::MsgHeartbeat, id)).collect();
        }
        // A heartbeat response would make the leader resend entries or a snapshot, which would pile up here.
        Vec::from_iter(message(MessageType::MsgAppendResponse, raft.leader_id))
    }

    /// Skips all overdue ticks but one. Time in which this voter read no messages is no evidence that the other voters
    /// were silent, or that its own sync has not finished.
    pub(crate) fn skip_missed_ticks(&mut self, now: Now) {
        let Some(last_tick_ms) = &mut self.last_tick_ms else { return };
        let missed_ms = now.mono_ms.saturating_sub(*last_tick_ms).saturating_sub(self.params.heartbeat_ms);
        *last_tick_ms += missed_ms;
        self.unsynced.discount(missed_ms);
    }
}
