//! What waits for the disk while raft goes on.
//!
//! A sync may take longer than an election timeout. So where there are other voters, whoever runs the node carries it out on another
//! thread ([`RaftNode::begin_sync`], [`RaftNode::synced`]), and heartbeats and their answers do not wait for it.
//!
//! Invariants
//! - What promises something (a vote, an acknowledgement) leaves after everything written before it is on the medium.
//! - One sync runs at a time; what is written meanwhile is covered by the next.
//! - A sole voter syncs at once: raft-rs has it lead as soon as it campaigns, and relies on all its entries then.
//! - Who leads and waits for its disk much longer than usual, while the others have gone on, leaves it to them.

use super::{RaftError, RaftNode};
use crate::raft::entry_log::EntrySync;
use ottla_base::clock::Now;
use raft::eraftpb::{Message, MessageType};
use std::collections::VecDeque;
use std::io;

/// So many times as long as the last sync the next one may take.
const TIMES_MAX: u64 = 3;

/// Counts what raft-rs has had written by the numbers of its `Ready`s.
#[derive(Debug, Default)]
pub(super) struct Unsynced {
    /// The last that has to be on the medium.
    pub(super) written: u64,
    /// The last that is.
    pub(super) synced: u64,
    /// When the sync that is under way has begun.
    begun_ms: Option<u64>,
    /// How long the last one has taken.
    taken_ms: u64,
    /// Messages, with what has to be on the medium before each of them.
    held: VecDeque<(u64, Message)>,
}

/// A sync of raft's file that is due.
#[derive(Debug)]
pub struct NodeSync {
    file: EntrySync,
    through: u64,
}

impl NodeSync {
    /// Carries it out, on any thread. An error is final: the node cannot go on.
    pub fn run(&self) -> io::Result<()> {
        self.file.run()
    }
}

impl Unsynced {
    /// Notes that this `Ready` was written, and has to be on the medium.
    pub(super) fn wrote(&mut self, number: u64) {
        self.written = number;
    }

    /// Whether something that was written is not known to be on the medium.
    pub(super) fn is_any(&self) -> bool {
        self.written > self.synced
    }

    /// Whether a sync has begun and was not told to have run.
    pub(super) fn is_under_way(&self) -> bool {
        self.begun_ms.is_some()
    }

    /// Takes messages that raft-rs wants to have sent after what was written before them is on the medium.
    pub(super) fn hold(&mut self, messages: Vec<Message>, out: &mut Vec<Message>) {
        for message in messages {
            // These say that somebody is there, or would vote; nobody counts on it after a power cut.
            let is_promise = !matches!(
                message.get_msg_type(),
                MessageType::MsgHeartbeatResponse
                    | MessageType::MsgRequestPreVote
                    | MessageType::MsgRequestPreVoteResponse
            );
            if is_promise && self.is_any() {
                self.held.push_back((self.written, message));
            } else {
                out.push(message);
            }
        }
    }

    /// Hands out what need not wait any more.
    pub(super) fn release(&mut self, out: &mut Vec<Message>) {
        while let Some((_, message)) = self.held.pop_front_if(|(after, _)| *after <= self.synced) {
            out.push(message);
        }
    }
}

impl RaftNode {
    /// The sync that is due, if none is under way. To be run, and told to [`RaftNode::synced`].
    pub fn begin_sync(&mut self, now: Now) -> Option<NodeSync> {
        if self.unsynced.is_under_way() || !self.unsynced.is_any() {
            return None;
        }
        self.unsynced.begun_ms = Some(now.mono_ms);
        Some(NodeSync { file: self.entry_log.begin_sync(), through: self.unsynced.written })
    }

    /// A sync has run. [`RaftNode::process`] goes on with what waited for it.
    pub fn synced(&mut self, sync: &NodeSync, now: Now) -> Result<(), RaftError> {
        self.check()?;
        let begun_ms = self.unsynced.begun_ms.take().unwrap_or(now.mono_ms);
        self.unsynced.taken_ms = now.mono_ms.saturating_sub(begun_ms);
        if let Err(error) = self.entry_log.synced(&sync.file) {
            return Err(self.fail(error.into()));
        }
        if sync.through > self.unsynced.synced {
            self.unsynced.synced = sync.through;
            self.raw.on_persist_ready(sync.through);
        }
        Ok(())
    }

    /// Has a leader whose disk hangs lead no more. The others hear of it as of one that has fallen silent.
    pub(super) fn maybe_give_way(&mut self, now: Now) {
        let log = &self.raw.raft.raft_log;
        let Some(begun_ms) = self.unsynced.begun_ms.filter(|_| self.is_leader() && log.committed > log.persisted)
        else {
            return;
        };
        let waited_ms = now.mono_ms.saturating_sub(begun_ms);
        if waited_ms > self.params.election_ms_max().max(TIMES_MAX * self.unsynced.taken_ms) {
            tracing::warn!("The metadata log's disk has not answered for {waited_ms} ms: this node leads no more.");
            let term = self.term();
            self.raw.raft.become_follower(term, 0);
            self.pin_election_timeout();
        }
    }

    /// Waits until everything written is on the medium. raft-rs is to be told.
    pub(super) fn sync_now(&mut self) -> Result<(), RaftError> {
        self.entry_log.sync()?;
        self.unsynced.synced = self.unsynced.written;
        Ok(())
    }

    /// Whoever has become the sole voter waits for what it has written.
    pub(super) fn sync_alone(&mut self) -> Result<(), RaftError> {
        if self.unsynced.is_any() && self.is_sole_voter() {
            self.sync_now()?;
            self.raw.on_persist_ready(self.unsynced.synced);
        }
        Ok(())
    }
}
