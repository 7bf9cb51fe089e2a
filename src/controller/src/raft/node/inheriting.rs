//! A voter whose metadata log was written by Apache Kafka, until a later batch is committed (`raft/inheritance.rs`).
//!
//! raft-rs treats the start of its log as committed. An inherited log is not: the leader's may end earlier, or with
//! other records. So:
//!
//! - None of it is published, and no message reports it as committed.
//! - A voter whose log is not the leader's asks for the leader's snapshot, whatever the indexes say. That replaces
//!   everything.
//! - The leader's entire log is committed once an entry of its term is committed, as in Kafka.

use super::membership::conf_state;
use super::syncs::Unsynced;
use super::{Bug, RaftError, RaftNode, raft_config};
use crate::raft::checkpoint::SnapshotId;
use crate::raft::entry_log::{Marker, Vote};
use crate::raft::store::Store;
use crate::raft::wire::{MessageKind, PeerMessage, PeerSnapshot, WANTS_SNAPSHOT};
use crate::raft::{inheritance, recovery, snapshot};
use ottla_base::clock::Now;
use raft::RawNode;
use raft::eraftpb::{Message, MessageType};

impl RaftNode {
    /// Whether the metadata log may end with records that are not committed, and never will be.
    pub fn is_inheriting(&self) -> bool {
        let marker = self.raw.store().marker();
        inheritance::end_offset_of(marker.index, marker.term).is_some() && self.log.end_offset() == marker.end_offset
    }

    /// Whether the leader's snapshot has replaced the log, and [`RaftNode::process`] has not returned it yet.
    pub(crate) fn has_unreported_snapshot(&self) -> bool {
        self.inherited.is_some()
    }

    /// Adapts a valid message to inherited logs. Returns what to pass to raft-rs, if anything.
    pub(super) fn adapt_to_inheritance(
        &mut self,
        from: u64,
        mut message: PeerMessage,
        now: Now,
    ) -> Result<Option<PeerMessage>, RaftError> {
        let log = &self.raw.raft.raft_log;
        if matches!(message.kind, MessageKind::RequestVote | MessageKind::RequestPreVote) {
            // Within one term, an inherited log's index is higher than any entry's index, even if the inherited log is
            // shorter. Lower the index of such a candidate, so that raft-rs rejects it.
            let end = inheritance::end_offset_of(message.index, message.log_term);
            if message.log_term == log.last_term() && end.is_some() && end < self.end_offset_at(log.last_index()) {
                message.index = 0;
            }
            if let Some(replica) = self.replicas.get_mut(&from) {
                replica.inherited_epoch = end.map(|_| message.log_term);
            }
            return Ok(Some(message));
        }
        // A snapshot of an inherited log makes the receiver's log inherited too, so apply the rules for inherited logs
        // now.
        let brings_inheritance = message.snapshot.as_ref().is_some_and(|snapshot| {
            inheritance::end_offset_of(snapshot.index, snapshot.term).is_some() && snapshot.index > log.committed
        });
        if !(self.is_inheriting() || brings_inheritance)
            || message.term < self.term()
            || self.has(Bug::TrustsInheritance)
        {
            return Ok(Some(message));
        }
        let has = |index: u64, term: u64| index >= log.store().marker().index && log.match_term(index, term);
        match (message.kind, &message.snapshot) {
            (MessageKind::Append, _) if !has(message.index, message.log_term) => {
                self.ask_for_snapshot(from, &message);
                // Pass the message on as a heartbeat, so that raft-rs still learns who leads.
                return Ok(Some(PeerMessage {
                    kind: MessageKind::Heartbeat,
                    commit: 0,
                    entries: Vec::new(),
                    ..message
                }));
            }
            (MessageKind::Snapshot, Some(snapshot)) if !has(snapshot.index, snapshot.term) => {
                // Drop the snapshot while a sync of the old log is running, because its completion would be credited to
                // the new log. The leader resends the snapshot.
                if self.unsynced.is_sync_running() {
                    return Ok(None);
                }
                self.inherit(snapshot, message.term, now).map_err(|error| self.fail(error))?;
            }
            _ => {}
        }
        Ok(Some(message))
    }

    /// Rewrites a vote request to identify this log by its end offset, if the receiver's log is inherited and ends in
    /// the same term (a Kafka node that followed raft's leader). The receiver would mistake any entry's index for a
    /// shorter log.
    pub(super) fn request_vote_by_end_offset(&self, request: &mut Message) {
        let epoch = self.replicas.get(&request.to).and_then(|replica| replica.inherited_epoch);
        if epoch == Some(request.log_term)
            && let (Some(end_offset), Ok(epoch)) = (self.end_offset_at(request.index), request.log_term.try_into())
            && let Ok(index) = inheritance::index_of(SnapshotId { end_offset, epoch })
        {
            request.index = index;
        }
    }

    fn ask_for_snapshot(&mut self, leader: u64, append: &PeerMessage) {
        let mut response = Message { to: leader, term: append.term, index: append.index, ..Message::default() };
        response.reject = true;
        response.commit_term = WANTS_SNAPSHOT;
        response.reject_hint = self.raw.store().marker().index;
        response.set_msg_type(MessageType::MsgAppendResponse);
        self.raw.raft.msgs.push(response);
    }

    /// Treats a request for a snapshot as a plain rejection, if its sender has the same inherited log and is only
    /// missing entries. Reading a large snapshot can outlast the leader's term, so if every term began with a snapshot,
    /// nothing would ever be committed.
    pub(super) fn avoid_needless_snapshot(&self, message: &mut PeerMessage) {
        let Marker { index, term, .. } = *self.raw.store().marker();
        if message.wants_snapshot() && message.reject_hint == index && inheritance::end_offset_of(index, term).is_some()
        {
            message.commit_term = 0;
        }
    }

    /// Replaces all state with the snapshot of the leader of `term`. raft-rs cannot rewind past its start, so it is
    /// recreated.
    fn inherit(&mut self, snapshot: &PeerSnapshot, term: u64, now: Now) -> Result<(), RaftError> {
        let received = snapshot::unpack(&snapshot.data)?;
        tracing::info!(
            "The metadata log of this node, which ends at offset {}, differs from the leader's. Replacing it with the \
             snapshot {}.",
            self.log.end_offset(),
            received.id.file_name()
        );
        let voted = if term == self.term() { self.raw.raft.vote } else { 0 };
        let vote = Vote { term, vote: voted, ..self.raw.store().vote() };
        self.write_vote(vote)?;
        self.entry_log.write()?;
        self.entry_log.sync()?;
        let own = Marker { vote, joining: self.joining, ..self.raw.store().marker().clone() };
        let marker = inheritance::marker_after(snapshot, received.id, own);
        inheritance::begin(&*self.storage, &self.dir, snapshot)?;
        inheritance::finish(&*self.storage, &self.dir, (&mut *self.log, &mut self.entry_log), &received, &marker, now)?;

        // Kafka's last voter change may have been discarded.
        self.control = recovery::quorum_of(&received.replayed.control, &self.static_voters);
        self.applied = marker.index;
        let conf = conf_state(&self.control.voters, (self.identity.node_id, self.identity.directory_id));
        let store = Store::new(marker.clone(), marker.vote, Vec::new(), conf);
        self.raw = RawNode::new(&raft_config(marker.self_id, self.applied, &self.params), store, &self.params.logger)?;
        self.unsynced = Unsynced::default();
        self.update_known_voters();
        self.inherited = Some(received);
        Ok(())
    }
}
