//! Syncs of the entry log, and the messages that wait for them.
//!
//! A sync may take longer than an election timeout. So where there are other voters, the caller runs it on another
//! thread ([`RaftNode::begin_sync`], [`RaftNode::synced`]), and heartbeats and their responses do not wait for it.
//!
//! Invariants
//! - A vote or an acknowledgement is sent only after everything written before it is synced.
//! - One sync runs at a time; what is written meanwhile is covered by the next.
//! - A sole voter syncs immediately, because raft-rs makes it the leader as soon as it campaigns, and then assumes that
//!   all its entries are durable.
//! - A leader steps down if its sync takes much longer than usual while the others have committed without it.

use super::{RaftError, RaftNode};
use crate::raft::entry_log::EntrySync;
use ottla_base::clock::Now;
use raft::eraftpb::{Message, MessageType};
use std::collections::VecDeque;
use std::io;

/// A sync counts as hung after this multiple of the previous one's duration.
const HUNG_SYNC_FACTOR: u64 = 3;

/// Tracks unsynced writes by the numbers of raft-rs's `Ready`s.
#[derive(Debug, Default)]
pub(super) struct Unsynced {
    /// The last `Ready` that must be synced.
    pub(super) written: u64,
    /// The last `Ready` that is synced.
    pub(super) synced: u64,
    /// When the running sync began.
    begun_ms: Option<u64>,
    /// How long the voter has been unable to notice the end of the running sync.
    discounted_ms: u64,
    /// The duration of the last sync.
    last_duration_ms: u64,
    /// Held messages, each with the `Ready` that must be synced before it is sent.
    held: VecDeque<(u64, Message)>,
}

/// A pending sync of the entry log.
#[derive(Debug)]
pub struct NodeSync {
    file: EntrySync,
    through: u64,
}

impl NodeSync {
    /// Runs the sync, on any thread. An error is fatal to the node.
    pub fn run(&self) -> io::Result<()> {
        self.file.run()
    }
}

impl Unsynced {
    /// Notes that this `Ready` was written and must be synced.
    pub(super) fn wrote(&mut self, number: u64) {
        self.written = number;
    }

    /// Whether any write is unsynced.
    pub(super) fn is_any(&self) -> bool {
        self.written > self.synced
    }

    pub(super) fn is_sync_running(&self) -> bool {
        self.begun_ms.is_some()
    }

    /// Does not count `ms` towards the timeout of the running sync.
    pub(super) fn discount(&mut self, ms: u64) {
        self.discounted_ms = self.discounted_ms.saturating_add(ms);
    }

    /// Holds back messages that may be sent only after the preceding writes are synced.
    pub(super) fn hold(&mut self, messages: Vec<Message>, out: &mut Vec<Message>) {
        for message in messages {
            // Heartbeat responses and pre-votes promise nothing that must survive a power failure.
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

    /// Releases the messages whose writes are synced.
    pub(super) fn release(&mut self, out: &mut Vec<Message>) {
        while let Some((_, message)) = self.held.pop_front_if(|(after, _)| *after <= self.synced) {
            out.push(message);
        }
    }
}

impl RaftNode {
    /// Returns the next sync, unless one is running. Run it, then report it to [`RaftNode::synced`].
    pub(crate) fn begin_sync(&mut self, now: Now) -> Option<NodeSync> {
        if self.unsynced.is_sync_running() || !self.unsynced.is_any() {
            return None;
        }
        self.unsynced.begun_ms = Some(now.mono_ms);
        self.unsynced.discounted_ms = 0;
        Some(NodeSync { file: self.entry_log.begin_sync(), through: self.unsynced.written })
    }

    /// Completes a sync. [`RaftNode::process`] then sends the messages that waited for it.
    pub(crate) fn synced(&mut self, sync: &NodeSync, now: Now) -> Result<(), RaftError> {
        self.check()?;
        let begun_ms = self.unsynced.begun_ms.take().unwrap_or(now.mono_ms);
        self.unsynced.last_duration_ms = now.mono_ms.saturating_sub(begun_ms);
        if let Err(error) = self.entry_log.synced(&sync.file) {
            return Err(self.fail(error.into()));
        }
        if sync.through > self.unsynced.synced {
            self.unsynced.synced = sync.through;
            self.raw.on_persist_ready(sync.through);
        }
        Ok(())
    }

    /// Steps down if this leader's disk hangs. To the others it looks like a leader that fell silent.
    pub(super) fn maybe_step_down(&mut self, now: Now) {
        let log = &self.raw.raft.raft_log;
        let Some(begun_ms) = self.unsynced.begun_ms.filter(|_| self.is_leader() && log.committed > log.persisted)
        else {
            return;
        };
        let waited_ms = now.mono_ms.saturating_sub(begun_ms).saturating_sub(self.unsynced.discounted_ms);
        if waited_ms > self.params.election_ms_max().max(HUNG_SYNC_FACTOR * self.unsynced.last_duration_ms) {
            tracing::warn!(
                "A sync of the metadata log has not finished after {waited_ms} ms. This controller resigns as the \
                 quorum's leader, so that another one can take over. Check the disk of {}.",
                self.dir.display()
            );
            let term = self.term();
            self.raw.raft.become_follower(term, 0);
            self.pin_election_timeout();
        }
    }

    /// Syncs all writes, blocking. The caller must notify raft-rs.
    pub(super) fn sync_now(&mut self) -> Result<(), RaftError> {
        self.entry_log.sync()?;
        self.unsynced.synced = self.unsynced.written;
        Ok(())
    }

    /// Syncs at once if this node has become the sole voter.
    pub(super) fn sync_if_sole_voter(&mut self) -> Result<(), RaftError> {
        if self.unsynced.is_any() && self.is_sole_voter() {
            self.sync_now()?;
            self.raw.on_persist_ready(self.unsynced.synced);
        }
        Ok(())
    }
}
