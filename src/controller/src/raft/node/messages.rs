//! Validates the messages between voters, and translates between raft ids and node ids.
//!
//! raft-rs trusts its input and panics on impossible messages. So a message that is not from a voter, is inconsistent
//! with the log, or is internal to raft-rs is dropped here, as if the network had lost it.
//!
//! All voters have the same committed entries. A voter with different ones has a different history, which happens when
//! voters lose their disks and start over without those that kept theirs. Neither may follow or elect the other; an
//! operator must decide.

use super::membership::{conf_state, node_id};
use super::{RaftError, RaftNode, ReplicaState, TERM_MAX, has_possible_offsets};
use crate::raft::batches::{Payload, decode_batch};
use crate::raft::inheritance::EPOCH_MARGIN;
use crate::raft::recovery::Identity;
use crate::raft::snapshot;
use crate::raft::store::batch_of;
use crate::raft::wire::{MessageKind, PeerMessage, PeerSnapshot, VoterStatus};
use bytes::Bytes;
use ottla_base::clock::Now;
use ottla_record::batch::{BatchHeader, verify_crc};
use ottla_record::control::ControlRecord;
use raft::eraftpb::{ConfState, Entry, EntryType, Message};
use raft::{SnapshotStatus, StateRole};

/// The highest snapshot index that is accepted. raft-rs adds to that index without checking for overflow.
const INDEX_MAX: u64 = u64::MAX / 2;

impl RaftNode {
    /// Handles a message from another voter. An invalid one is dropped.
    pub(crate) fn step(&mut self, mut message: PeerMessage, now: Now) -> Result<(), RaftError> {
        self.check()?;
        let Some(from) = self.sender(&message) else {
            if self.is_for_former_directory(&message) {
                self.note_status(&message, now);
                self.join_if_older(&message)?;
            }
            tracing::debug!("dropped a message of {} ({}), which is not a voter", message.from, message.directory_id);
            return Ok(());
        };
        self.record_sender(from, &message, now);
        self.note_status(&message, now);
        self.join_if_older(&message)?;
        self.join_if_restored(&message).map_err(|error| self.fail(error))?;
        if self.has_diverged(from, &message) || self.is_early_for_bootstrap(&message, now) {
            return Ok(());
        }
        self.avoid_needless_snapshot(&mut message);
        if !self.may_act_on(from, &message) || !self.is_acceptable(from, &message) {
            tracing::debug!("dropped a message that does not fit: {:?} from {}", message.kind, message.from);
            return Ok(());
        }
        self.follow_survivor(&message);
        self.drop_new_entries(&mut message);
        let Some(message) = self.adapt_to_inheritance(from, message, now)? else { return Ok(()) };
        let term = self.term();
        let is_joining = message.standing == VoterStatus::Joining;
        let is_response = matches!(message.kind, MessageKind::AppendResponse | MessageKind::HeartbeatResponse)
            && message.term == self.term();
        self.count_vote(&message);
        match self.raw.step(self.incoming(from, message)) {
            Ok(()) | Err(raft::Error::StepPeerNotFound | raft::Error::StepLocalMsg | raft::Error::ProposalDropped) => {}
            Err(error) => return Err(self.fail(error.into())),
        }
        if self.term() > term + if self.is_inheriting() { 1 } else { EPOCH_MARGIN / 2 } {
            // The term jumped because another voter inherited a later epoch from Kafka. Do not count the gap as failed
            // elections.
            self.led_term = self.term();
        }
        self.pin_election_timeout();
        if is_response && self.is_leader() {
            let end = self.raw.raft.prs().get(from).and_then(|progress| self.end_offset_at(progress.matched));
            let leader_end = self.proposed_end;
            if let Some(replica) = self.replicas.get_mut(&from) {
                replica.on_response(end, leader_end, now);
            }
        }
        if is_joining && self.is_leader() {
            self.admit(from)?;
        }
        Ok(())
    }

    /// Notes that recent messages to a node may have been lost.
    pub(crate) fn unreachable(&mut self, node_id: i32) {
        for id in self.raft_ids(node_id) {
            self.raw.report_unreachable(id);
            // Does nothing unless a snapshot is being sent.
            self.raw.report_snapshot(id, SnapshotStatus::Failure);
        }
    }

    /// Notes that a node's process has ended. If it led, the voters campaign within a few ticks, in turn so that they
    /// do not split the vote.
    pub(crate) fn gone(&mut self, node_id: i32) {
        let own = self.identity.node_id;
        if self.is_leader() || self.leader_id() != Some(node_id) {
            return;
        }
        let turn = self.control.voters.iter().filter(|voter| voter.id != node_id).position(|voter| voter.id == own);
        let Some(turn) = turn else { return };
        let raft = &mut self.raw.raft;
        // Otherwise this node would reject vote requests until the leader's election timeout expires.
        raft.leader_id = 0;
        raft.election_elapsed = raft.randomized_election_timeout().saturating_sub(1 + 3 * turn);
    }

    /// Reports whether a snapshot was sent to a node. Raft sends it nothing else until then.
    pub(crate) fn snapshot_sent(&mut self, node_id: i32, ok: bool) {
        for id in self.raft_ids(node_id) {
            self.raw.report_snapshot(id, if ok { SnapshotStatus::Finish } else { SnapshotStatus::Failure });
        }
    }

    /// Returns raft's ids for a node: one per directory that it has used.
    fn raft_ids(&self, node: i32) -> Vec<u64> {
        let ids = self.raw.raft.prs().iter().map(|(id, _)| *id);
        ids.filter(|id| node_id(*id) == Some(node)).collect()
    }

    /// Returns the sender's raft id, if the message is acceptable for this node. Leaders and candidates may be voters
    /// that this node has not heard of yet, except in a static quorum.
    fn sender(&self, message: &PeerMessage) -> Option<u64> {
        let Identity { node_id: own, directory_id } = self.identity;
        let is_for_this = message.to_directory.is_nil() || message.to_directory == directory_id;
        if message.to != own || message.from == own || message.from < 0 || !is_for_this {
            return None;
        }
        let is_static = self.control.kraft_version < 1 && !self.control.voters.is_empty();
        if is_static && self.control.voters.get(message.from).is_none() {
            return None;
        }
        Some(self.raft_id_of(message.from, message.directory_id))
    }

    /// Whether the message is addressed to a previous directory id of this node.
    fn is_for_former_directory(&self, message: &PeerMessage) -> bool {
        let Identity { node_id, directory_id } = self.identity;
        message.to == node_id && !message.to_directory.is_nil() && message.to_directory != directory_id
    }

    /// Records the sender's directory id, incarnation and status.
    fn record_sender(&mut self, from: u64, message: &PeerMessage, now: Now) {
        if self.raw.raft.prs().get(from).is_none() {
            return;
        }
        let reported = (message.directory_id, message.incarnation);
        if let Some(replica) = self.replicas.get_mut(&from) {
            replica.heard_ms = now.mono_ms;
            replica.is_member = message.standing == VoterStatus::Member;
        }
        let known = self.replicas.get(&from).map(|replica| (replica.directory_id, replica.incarnation));
        if known == Some(reported) {
            return;
        }
        self.replicas.insert(from, ReplicaState::new(reported.0, reported.1, now));
        self.update_known_voters();
        if known.is_some()
            && let Some(progress) = self.raw.raft.mut_prs().get_mut(from)
        {
            // Reset the progress, which was that of the lost disk.
            progress.snapshot_failure();
            progress.matched = 0;
            progress.committed_index = 0;
            progress.become_probe();
        }
    }

    /// Whether a message shows that its sender has a different history from this node's. Logs it for the operator.
    fn has_diverged(&mut self, from: u64, message: &PeerMessage) -> bool {
        let is_known = self.replicas.get(&from).is_some_and(|replica| replica.has_parted);
        let Some(index) = self.diverging_index(message) else {
            // A snapshot cannot be checked for divergence, so reject it if its sender is already known to have
            // diverged.
            return is_known && message.kind == MessageKind::Snapshot;
        };
        if let Some(replica) = self.replicas.get_mut(&from).filter(|_| !is_known) {
            replica.has_parted = true;
            tracing::error!(
                "The metadata logs of this controller ({}) and of controller {} have diverged at committed entry \
                 {index}, probably because some voters lost their disks and bootstrapped a new quorum. Neither follows \
                 the other, and nothing in {} is changed. Stop the controllers, keep the directories of both sides, \
                 and decide which metadata to keep. Then start the other side with empty directories.",
                self.identity.node_id,
                message.from,
                self.dir.display()
            );
        }
        true
    }

    /// Returns the nodes whose committed log has diverged from this one.
    #[cfg(test)]
    pub(crate) fn diverged_peers(&self) -> Vec<i32> {
        self.replicas.iter().filter(|(_, replica)| replica.has_parted).filter_map(|(id, _)| node_id(*id)).collect()
    }

    /// Returns the index of an entry that is committed here and differs at the message's sender.
    fn diverging_index(&self, message: &PeerMessage) -> Option<u64> {
        if self.is_inheriting() {
            return None;
        }
        let log = &self.raw.raft.raft_log;
        // Compacted entries have neither a term nor a checksum. After the applied index, the store may still have
        // entries that an earlier message has replaced.
        let is_other = |index: u64, term: u64, crc: u64| {
            let own_crc = if index <= self.applied { log.store().crc_at(index) } else { 0 };
            let differs = |own: u64, reported: u64| own > 0 && reported > 0 && own != reported;
            (1..=log.committed).contains(&index)
                && (differs(log.term(index).unwrap_or(0), term) || differs(own_crc.into(), crc))
        };
        let PeerMessage { index, log_term, commit, commit_term, reject_hint, .. } = *message;
        match message.kind {
            // A leader of a recovered quorum has no entries from before the recovery. This one was elected without it.
            MessageKind::Append
                if message.term >= self.term() && log_term > 0 && index < log.store().marker().recovered_index =>
            {
                Some(log.store().marker().recovered_index)
            }
            // A current leader has every committed entry. A deposed one may not.
            MessageKind::Append if message.term >= self.term() => {
                let is_entry_other = |entry: &&Entry| {
                    let own = log.store().entry(entry.index).filter(|_| entry.index <= self.applied);
                    is_other(entry.index, entry.term, 0)
                        || own.is_some_and(|own| own.data != entry.data || own.context != entry.context)
                };
                let before = is_other(index, log_term, reject_hint).then_some(index);
                before.or_else(|| message.entries.iter().find(is_entry_other).map(|entry| entry.index))
            }
            MessageKind::RequestVote | MessageKind::RequestPreVote => {
                is_other(commit, commit_term, reject_hint).then_some(commit)
            }
            MessageKind::RequestVoteResponse | MessageKind::RequestPreVoteResponse => {
                is_other(index, log_term, reject_hint).then_some(index)
            }
            _ => None,
        }
    }

    /// Adds a checksum of the committed log to a message, in fields that raft-rs ignores: terms alone cannot tell two
    /// histories apart.
    fn add_history_checksum(&self, kind: MessageKind, message: &mut Message) {
        let log = &self.raw.raft.raft_log;
        let index = match kind {
            MessageKind::Append => message.index,
            MessageKind::RequestVote
            | MessageKind::RequestPreVote
            | MessageKind::RequestVoteResponse
            | MessageKind::RequestPreVoteResponse
                if self.is_inheriting() =>
            {
                message.commit = 0;
                message.commit_term = 0;
                return;
            }
            MessageKind::RequestVote | MessageKind::RequestPreVote => message.commit,
            MessageKind::RequestVoteResponse | MessageKind::RequestPreVoteResponse => {
                message.index = log.committed;
                message.log_term = log.term(log.committed).unwrap_or(0);
                log.committed
            }
            _ => return,
        };
        message.reject_hint = log.store().crc_at(index).into();
    }

    fn count_vote(&mut self, message: &PeerMessage) {
        let raft = &self.raw.raft;
        let is_vote = message.kind == MessageKind::RequestVoteResponse && !message.reject;
        if is_vote && raft.state == StateRole::Candidate && message.term == raft.term {
            if self.votes.0 != raft.term {
                self.votes = (raft.term, Vec::new());
            }
            self.votes.1.push(message.from);
        }
    }

    fn is_acceptable(&self, from: u64, message: &PeerMessage) -> bool {
        let last = self.raw.raft.raft_log.last_index();
        if message.term == 0 || message.term > TERM_MAX {
            return false;
        }
        match message.kind {
            MessageKind::Append => self.is_acceptable_append(message),
            MessageKind::AppendResponse if message.wants_snapshot() => message.index <= last,
            // Drop a late rejection of entries that are known to match.
            MessageKind::AppendResponse if message.reject => {
                let matched = self.raw.raft.prs().get(from).map_or(0, |progress| progress.matched);
                message.index <= last && message.index > matched && message.reject_hint <= message.index
            }
            MessageKind::AppendResponse => message.index <= last,
            MessageKind::Snapshot => message.snapshot.as_ref().is_some_and(|snapshot| {
                let fits = (1..=INDEX_MAX).contains(&snapshot.index) && (1..=message.term).contains(&snapshot.term);
                fits && snapshot::unpack(&snapshot.data).is_ok_and(|s| {
                    let voters = s.replayed.control.voters;
                    let has_all = s.id.end_offset >= self.log.end_offset() || self.is_inheriting();
                    has_all && voters.iter().all(|voter| voter.id >= 0)
                })
            }),
            // Drop a vote while this node's own request may still be waiting for a sync. It cannot be a response to
            // that request, and raft-rs would panic.
            MessageKind::RequestVoteResponse => !self.unsynced.is_any(),
            MessageKind::Heartbeat
            | MessageKind::HeartbeatResponse
            | MessageKind::RequestVote
            | MessageKind::RequestPreVote
            | MessageKind::RequestPreVoteResponse => true,
        }
    }

    /// Whether the entries are consecutive, and their batches continue this log.
    fn is_acceptable_append(&self, message: &PeerMessage) -> bool {
        let mut index = message.index;
        let mut term = message.log_term;
        // raft-rs assumes term 0 for any index that it does not have.
        if (index == 0) != (term == 0) || term > message.term {
            return false;
        }
        let log = &self.raw.raft.raft_log;
        let mut end = if log.match_term(index, term) { self.end_offset_at(index) } else { None };
        message.entries.iter().all(|entry| {
            let follows = index.checked_add(1) == Some(entry.index)
                && (term..=message.term).contains(&entry.term)
                && entry.term > 0
                && (entry.entry_type == EntryType::EntryNormal || batch_of(entry).is_some());
            index = entry.index;
            term = entry.term;
            follows
                && batch_of(entry).is_none_or(|batch| match BatchHeader::parse(batch) {
                    Ok(header)
                        if end.is_none_or(|end| end == header.base_offset)
                            && has_possible_offsets(&header)
                            && verify_crc(batch).is_ok()
                            && (!header.is_control() || has_possible_voters(batch)) =>
                    {
                        end = Some(header.next_offset());
                        true
                    }
                    _ => false,
                })
        })
    }

    /// Where the metadata log ends after entry `index`; `None` when that is no longer known.
    pub(super) fn end_offset_at(&self, index: u64) -> Option<i64> {
        let log = &self.raw.raft.raft_log;
        let unstable = log.unstable_entries().iter().rev().filter(|entry| entry.index <= index);
        let next_offset = |entry: &Entry| BatchHeader::parse(batch_of(entry)?).ok().map(|header| header.next_offset());
        let first_unstable = log.unstable_entries().first().map_or(u64::MAX, |entry| entry.index);
        unstable.into_iter().find_map(next_offset).or_else(|| match log.unstable_snapshot() {
            Some(snapshot) => snapshot::id_of(&snapshot.data).map(|id| id.end_offset),
            None => log.store().end_offset_at(index.min(first_unstable - 1)),
        })
    }

    /// Converts a message for raft-rs.
    fn incoming(&self, from: u64, message: PeerMessage) -> Message {
        let mut out = Message::default();
        out.set_msg_type(message.kind.to_raft());
        out.from = from;
        out.to = self.raw.raft.id;
        out.term = message.term;
        out.log_term = message.log_term;
        out.index = message.index;
        out.commit = message.commit;
        out.commit_term = message.commit_term;
        out.reject = message.reject;
        out.reject_hint = message.reject_hint;
        out.request_snapshot = message.wants_snapshot().into();
        out.entries = message.entries.into();
        if let Some(snapshot) = message.snapshot {
            let metadata = out.mut_snapshot().mut_metadata();
            metadata.index = snapshot.index;
            metadata.term = snapshot.term;
            metadata.set_conf_state(self.conf_state_of(&snapshot.data, from));
            out.mut_snapshot().data = snapshot.data;
        }
        if message.kind == MessageKind::Heartbeat {
            out.commit = self.commit_of_heartbeat(&out);
        }
        out
    }

    /// Returns the voter configuration of a snapshot. raft-rs requires it to contain this node and at least one voter.
    fn conf_state_of(&self, snapshot: &Bytes, from: u64) -> ConfState {
        let control = snapshot::unpack(snapshot).map(|snapshot| snapshot.replayed.control).unwrap_or_default();
        let voters = if control.kraft_version >= 1 { &control.voters } else { &self.control.voters };
        let own = self.raw.raft.id;
        let mut conf = conf_state(voters, (self.identity.node_id, self.identity.directory_id));
        if conf.voters.is_empty() {
            conf = ConfState { voters: vec![from], learners: vec![own], ..ConfState::default() };
        }
        conf
    }

    /// Converts a message of raft-rs for the network.
    pub(super) fn outgoing(&self, mut message: Message) -> Option<PeerMessage> {
        let marker = self.raw.store().marker();
        let to = node_id(message.to)?;
        let kind = MessageKind::from_raft(message.get_msg_type())?;
        self.add_history_checksum(kind, &mut message);
        if matches!(kind, MessageKind::RequestVote | MessageKind::RequestPreVote) {
            self.request_vote_by_end_offset(&mut message);
        }
        if kind == MessageKind::Heartbeat {
            self.add_acknowledged_entry(&mut message);
        }
        if self.joining && !self.is_static_pair() && kind == MessageKind::AppendResponse && !message.reject {
            message.index = message.index.min(self.raw.raft.raft_log.committed);
        }
        if matches!(kind, MessageKind::AppendResponse | MessageKind::HeartbeatResponse) {
            // The leader infers from this which voter changes this node will still know after a power failure.
            message.commit = if self.is_inheriting() { 0 } else { message.commit.min(self.applied) };
        }
        let snapshot = message.snapshot.take().map(|snapshot| PeerSnapshot {
            index: snapshot.get_metadata().index,
            term: snapshot.get_metadata().term,
            data: snapshot.data,
        });
        Some(PeerMessage {
            from: self.identity.node_id,
            to,
            to_directory: self.directory_of(message.to),
            directory_id: self.identity.directory_id,
            incarnation: marker.incarnation,
            standing: self.standing(),
            kind,
            term: message.term,
            log_term: message.log_term,
            index: message.index,
            commit: message.commit,
            commit_term: message.commit_term,
            reject: message.reject || (kind.is_request() && self.is_survivor()),
            reject_hint: message.reject_hint,
            entries: message.entries.into(),
            snapshot,
        })
    }
}

/// Whether a batch of control records can be read, and raft-rs can switch to the voters that it contains.
fn has_possible_voters(batch: &[u8]) -> bool {
    let is_possible = |record: &ControlRecord| match record {
        ControlRecord::KRaftVoters(record) => {
            !record.voters.is_empty() && record.voters.iter().all(|voter| voter.voter_id >= 0)
        }
        _ => true,
    };
    match decode_batch(batch) {
        Ok((batch, _)) => matches!(batch.payload, Payload::Control(records) if records.iter().all(is_possible)),
        Err(_) => false,
    }
}
