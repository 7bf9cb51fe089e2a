//! Voters, observers, and changes of the voter set (KIP-853).
//!
//! - The voters are those of the last VotersRecord that is committed. Where it adds or removes one, the record travels
//!   in the entry of a configuration change, and a node that applies it switches to the new voters.
//! - Voters change one at a time, and only after all earlier entries are applied, so that old and new majorities
//!   overlap.
//! - An observer is a learner on the leader only. It counts for no majority, so no entry records it; the next leader
//!   learns of it when it introduces itself ([`RaftNode::observe`]).
//! - A change is settled once a majority of the new voters know that it is committed. Until then they might need the
//!   vote of a removed voter. A removed leader keeps leading that long.

use super::{RaftError, RaftNode, ReplicaState};
use crate::raft::batches;
use crate::raft::voters::{Voter, VoterSet};
use ottla_base::clock::Now;
use ottla_base::ids::{Uuid, uuid_to_text};
use ottla_record::control::ControlRecord;
use raft::eraftpb::{ConfChange, ConfChangeType, ConfState};
use std::collections::BTreeSet;

/// An observer is removed after this long without a message (`LeaderState.OBSERVER_SESSION_TIMEOUT_MS`).
const OBSERVER_SESSION_MS: u64 = 300_000;
/// The maximum number of controllers that may follow without a vote. Kafka has no bound.
const OBSERVERS_MAX: usize = 64;
/// How recently an observer must have been caught up to become a voter. Kafka accepts a fetch within the last hour, and
/// may then wait long for a majority.
const LAG_MS_MAX: i64 = 2_000;
/// A voter that is silent for this many times `heartbeat_ms` counts as down.
const HEARTBEATS_MAX: u64 = 40;
/// A flag in the raft id of a node whose directory differs from that of the voter with its node id.
const OTHER_DIRECTORY: u64 = 1 << 40;

/// Returns a node's raft id. Node ids begin at 0, which raft-rs reserves for "none".
pub(in crate::raft) fn raft_id(node_id: i32) -> u64 {
    u64::try_from(node_id).unwrap_or(0) + 1
}

pub(super) fn node_id(raft_id: u64) -> Option<i32> {
    i32::try_from((raft_id & !OTHER_DIRECTORY).checked_sub(1)?).ok()
}

/// Returns raft's configuration on the node `own`. If its directory differs from that of the voter with its id, the
/// node is a learner and leaves that voter out.
pub(in crate::raft) fn conf_state(voters: &VoterSet, (own, directory_id): (i32, Uuid)) -> ConfState {
    let is_other_directory = |id| id == own && !voters.is_voter(own, directory_id);
    let ids: Vec<u64> = voters.iter().filter(|v| !is_other_directory(v.id)).map(|v| raft_id(v.id)).collect();
    // raft-rs accepts a configuration without voters only if it is entirely empty.
    let learns = !ids.is_empty() && !ids.contains(&raft_id(own));
    ConfState { voters: ids, learners: if learns { vec![raft_id(own)] } else { Vec::new() }, ..ConfState::default() }
}

/// A committed change of the voters.
#[derive(Clone, Copy, Debug)]
pub(super) struct Change {
    /// The index of raft's entry.
    index: u64,
    /// The offset of the VotersRecord.
    offset: i64,
}

impl RaftNode {
    /// Whether this node, with its directory, votes.
    pub fn is_voter(&self) -> bool {
        self.control.voters.is_voter(self.identity.node_id, self.identity.directory_id)
    }

    /// Whether this node is an established leader with no voter change in progress.
    pub fn may_change_voters(&self) -> bool {
        let is_idle = self.change.is_none()
            && !self.raw.raft.has_pending_conf()
            && self.proposed_control.voters_offset <= self.control.voters_offset;
        self.leads_for_certain() && is_idle && !self.is_stopping
    }

    /// Offset of the last VotersRecord that was proposed or committed; -1 for none. Valid only on the leader.
    pub fn proposed_voters_offset(&self) -> i64 {
        self.proposed_control.voters_offset
    }

    /// Whether this node leads, and has everything that was committed before its term.
    pub fn leads_for_certain(&self) -> bool {
        self.is_leader() && self.leading.is_some_and(|leading| leading.is_reported)
    }

    /// Proposes `voters`, which may differ from the current set by one voter. Returns the offset of the record, or
    /// `None` if no change is possible now.
    pub fn change_voters(&mut self, voters: &VoterSet, now: Now) -> Result<Option<i64>, RaftError> {
        self.check()?;
        let ids = |voters: &VoterSet| voters.iter().map(|voter| voter.id).collect::<BTreeSet<i32>>();
        let before = ids(&self.proposed_control.voters);
        let after = ids(voters);
        let changed: Vec<i32> = before.symmetric_difference(&after).copied().collect();
        if !self.may_change_voters() || after.is_empty() || changed.len() > 1 {
            return Ok(None);
        }
        let offset = self.proposed_end;
        let record = [ControlRecord::KRaftVoters(voters.to_record())];
        let batch = batches::control_batch(offset, self.epoch(), now.wall_ms, &record)?;
        let is_proposed = match changed.first() {
            None => self.propose(&batch)?,
            Some(id) => {
                let kind = if after.contains(id) { ConfChangeType::AddNode } else { ConfChangeType::RemoveNode };
                let mut change = ConfChange { node_id: raft_id(*id), ..ConfChange::default() };
                change.set_change_type(kind);
                match self.raw.propose_conf_change(batch.to_vec(), change) {
                    Ok(()) => {
                        self.proposed_end = offset + 1;
                        true
                    }
                    Err(raft::Error::ProposalDropped) => false,
                    Err(error) => return Err(self.fail(error.into())),
                }
            }
        };
        if !is_proposed {
            return Ok(None);
        }
        self.proposed_control.voters = voters.clone();
        self.proposed_control.voters_offset = offset;
        Ok(Some(offset))
    }

    /// Offset of the last VotersRecord that a majority of its voters know to be committed, as observed while this node
    /// was leader; -1 for none.
    pub fn settled_voters_offset(&self) -> i64 {
        self.settled_voters_offset
    }

    /// Registers a controller as an observer. Only the leader acts on it.
    pub fn observe(&mut self, node_id: i32, directory_id: Uuid, now: Now) -> Result<(), RaftError> {
        self.check()?;
        let is_voter = self.control.voters.is_voter(node_id, directory_id);
        if !self.is_leader() || is_voter || node_id < 0 || self.control.voters.is_empty() {
            return Ok(());
        }
        let id = self.raft_id_of(node_id, directory_id);
        if self.replicas.get(&id).is_some_and(|replica| replica.directory_id != directory_id) {
            // The node has a new directory, so discard the progress of its previous one.
            self.forget(id)?;
        }
        let prs = self.raw.raft.prs();
        if prs.get(id).is_none() && prs.conf().learners().len() < OBSERVERS_MAX {
            let directory = uuid_to_text(directory_id);
            tracing::info!("Controller {node_id} ({directory}) follows the metadata log without a vote.");
            self.replicas.insert(id, ReplicaState::new(directory_id, 0, now));
            self.configure(id, ConfChangeType::AddLearnerNode)?;
        }
        Ok(())
    }

    /// Whether a voter has responded to this leader recently.
    pub fn is_responsive(&self, voter: &Voter, now: Now) -> bool {
        let replica = self.replicas.get(&self.raft_id_of(voter.id, voter.directory_id));
        let silence_ms_max = HEARTBEATS_MAX * self.params.heartbeat_ms;
        let is_recent = |replica: &ReplicaState| now.mono_ms.saturating_sub(replica.heard_ms) <= silence_ms_max;
        voter.id == self.identity.node_id || replica.is_some_and(|r| r.last_fetch_ms >= 0 && is_recent(r))
    }

    /// Whether an observer was caught up recently enough to become a voter (`LeaderState.isReplicaCaughtUp`).
    pub fn has_caught_up(&self, node_id: i32, directory_id: Uuid, now: Now) -> bool {
        let replica = self.replicas.get(&self.raft_id_of(node_id, directory_id));
        replica.is_some_and(|replica| {
            let is_recent = now.wall_ms.saturating_sub(replica.last_caught_up_ms) <= LAG_MS_MAX;
            replica.directory_id == directory_id && replica.is_member && is_recent
        })
    }

    /// Switches to the voters of an applied record.
    pub(super) fn follow_voters(&mut self, index: u64) -> Result<(), RaftError> {
        let wanted = conf_state(&self.control.voters, (self.identity.node_id, self.identity.directory_id));
        let is_wanted = |id: &u64| wanted.voters.contains(id);
        let mut current: Vec<u64> = self.raw.raft.prs().conf().voters().ids().iter().collect();
        current.sort_unstable();
        // raft-rs does not accept a configuration without voters, so keep the old one in that case. This node is then
        // not a voter, whatever raft-rs believes.
        if !wanted.voters.is_empty() {
            for id in wanted.voters.iter().filter(|id| !current.contains(id)) {
                self.configure(*id, ConfChangeType::AddNode)?;
            }
            // A removed voter stays a learner, so that it learns of its removal.
            for id in current.iter().filter(|id| !is_wanted(id)) {
                self.configure(*id, ConfChangeType::AddLearnerNode)?;
            }
            for id in wanted.learners {
                self.configure(id, ConfChangeType::AddLearnerNode)?;
            }
        }
        // Forget observers that no longer share a voter's node id. They introduce themselves again.
        for id in self.learners() {
            if id & OTHER_DIRECTORY != 0 && node_id(id).is_none_or(|node| self.control.voters.get(node).is_none()) {
                self.forget(id)?;
            }
        }
        if self.is_leader() {
            self.change = Some(Change { index, offset: self.control.voters_offset });
        }
        Ok(())
    }

    fn configure(&mut self, id: u64, kind: ConfChangeType) -> Result<(), RaftError> {
        let mut change = ConfChange { node_id: id, ..ConfChange::default() };
        change.set_change_type(kind);
        self.raw.apply_conf_change(&change)?;
        Ok(())
    }

    fn forget(&mut self, id: u64) -> Result<(), RaftError> {
        self.replicas.remove(&id);
        self.configure(id, ConfChangeType::RemoveNode)
    }

    /// Returns the raft ids of the observers, sorted.
    pub(super) fn learners(&self) -> Vec<u64> {
        let own = self.raw.raft.id;
        let learners = self.raw.raft.prs().conf().learners();
        learners.iter().copied().filter(|id| *id != own).collect::<BTreeSet<u64>>().into_iter().collect()
    }

    /// Forgets observers that are gone.
    pub(super) fn expire_observers(&mut self, now: Now) -> Result<(), RaftError> {
        if !self.is_leader() {
            return Ok(());
        }
        for id in self.learners() {
            let heard_ms = self.replicas.get(&id).map_or(0, |replica| replica.heard_ms);
            if now.mono_ms.saturating_sub(heard_ms) >= OBSERVER_SESSION_MS {
                self.forget(id)?;
            }
        }
        Ok(())
    }

    /// Notes when a change is settled. A leader that it removed then steps down.
    pub(super) fn settle_change(&mut self) {
        if !self.is_leader() {
            self.change = None;
        }
        let Some(change) = self.change.take_if(|change| change.index <= self.applied) else { return };
        let own = self.raw.raft.id;
        let ids = self.raw.raft.prs().conf().voters().ids();
        let knows = |id: u64| match id == own {
            true => true,
            false => self.raw.raft.prs().get(id).is_some_and(|progress| progress.committed_index >= change.index),
        };
        if 2 * ids.iter().filter(|id| knows(*id)).count() <= ids.len() {
            self.change = Some(change);
            return;
        }
        self.settled_voters_offset = change.offset;
        if !self.is_voter() {
            tracing::info!("Resigning as leader, because this node is no longer a voter.");
            let term = self.raw.raft.term;
            self.raw.raft.become_follower(term, 0);
            self.pin_election_timeout();
        }
    }

    pub(super) fn raft_id_of(&self, node_id: i32, directory_id: Uuid) -> u64 {
        let has_other_directory =
            self.control.voters.get(node_id).is_some() && !self.control.voters.is_voter(node_id, directory_id);
        raft_id(node_id) | if has_other_directory { OTHER_DIRECTORY } else { 0 }
    }

    /// The directory that a message for `id` is meant for; zero when it is not known.
    pub(super) fn directory_of(&self, id: u64) -> Uuid {
        let voter = node_id(id).and_then(|node| self.control.voters.get(node)).filter(|_| id & OTHER_DIRECTORY == 0);
        match (voter, self.replicas.get(&id)) {
            (Some(voter), _) => voter.directory_id,
            (None, Some(replica)) => replica.directory_id,
            (None, None) => Uuid::nil(),
        }
    }
}
