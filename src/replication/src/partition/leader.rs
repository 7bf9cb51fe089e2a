//! Tracks a leader's followers, and decides which of them are in sync (`Partition`, `Replica`, `PartitionState`).
//!
//! The leader proposes a changed ISR, and the controller decides (AlterPartition, KIP-497). While a proposal is in
//! flight the *maximal* ISR counts for the high watermark: the union of the current and the proposed ISR.
//!
//! Invariants
//! - At most one proposal is in flight. One that was rejected as stale blocks others until newer metadata arrives.
//! - A proposal stays in flight if a metadata update only repeats the state on which the proposal is based. (Kafka
//!   drops the proposal, so its high watermark may pass a replica that is about to join.)
//! - A follower outside the maximal ISR holds the high watermark back only if it has caught up with records that were
//!   appended after it left, and only while it keeps fetching. No delayed fetch can show that. (Kafka waits for up to
//!   `replica.lag.time.max.ms` as long as its broker is alive.)
//! - A follower is proposed when it has everything below the high watermark *and* below the start of the leader's
//!   epoch: it then has all that the previous leader acknowledged.
//! - A leader proposes an ISR without itself only if all that it has acknowledged is committed. It then rejects appends
//!   with acks=0 or acks=1 until it knows the outcome ([`crate::progress`]).

use super::Leadership;
use super::peers::Peers;
use crate::presence::Presence;
use crate::progress::Followers;
use ottla_base::clock::Now;
use ottla_base::errors::KafkaError;
use ottla_metadata::requests::AlteredPartition;
use ottla_storage::log::DeletedPrefix;
use std::collections::BTreeMap;
use std::sync::Arc;

/// How long the high watermark waits for the next fetch of a follower that is about to join the ISR. A slow follower
/// gets twice the time between its last two fetches instead, so that it can join too.
const JOIN_WAIT_MS_MIN: u64 = 1_000;

/// A follower's fetch that the leader has served.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FollowerFetch {
    pub broker: i32,
    /// The follower's broker epoch, or −1 if it sends none.
    pub broker_epoch: i64,
    /// The current leader epoch in the request.
    pub leader_epoch: i32,
    /// The fetch offset: the follower has everything below it.
    pub log_end_offset: i64,
    pub log_start_offset: i64,
    /// Where the leader's log ended when it was read for this fetch.
    pub leader_end: i64,
}

/// A leader's view of another replica (`ReplicaState`).
#[derive(Clone, Debug)]
pub(super) struct Follower {
    /// The last fetch offset; −1 before the first fetch.
    pub log_end_offset: i64,
    /// The follower's log start offset, or −1 before its first fetch.
    pub log_start_offset: i64,
    /// The highest log start offset for which a fetch of this follower has been hurried.
    pub announced_start_offset: i64,
    /// The broker epoch of the last fetch: −1 if the follower sends none, `None` before the first fetch.
    pub broker_epoch: Option<i64>,
    /// The leader's log end offset at the last fetch. A follower that reaches it counts as caught up as of that fetch.
    leader_end_at_last_fetch: i64,
    /// When this leader began to expect fetches from the follower.
    known_since_mono_ms: u64,
    last_fetch_mono_ms: u64,
    /// The time between the last two fetches.
    fetch_interval_ms: u64,
    last_caught_up_mono_ms: Option<u64>,
    /// The leader's log end offset when the follower last left the maximal ISR, or when this leader began to expect
    /// it. A fetch that was sent before then has no higher offset.
    pub leader_end_at_removal: i64,
    /// Like `last_caught_up_mono_ms`, but only from fetches above `leader_end_at_removal`.
    caught_up_after_removal_mono_ms: Option<u64>,
    /// Supplies the last fetch time and the last caught-up time while the partition is idle.
    presence: Option<Arc<Presence>>,
}

impl Follower {
    fn new(in_sync: bool, leader_end: i64, now: Now) -> Follower {
        Follower {
            log_end_offset: -1,
            log_start_offset: -1,
            announced_start_offset: 0,
            broker_epoch: None,
            leader_end_at_last_fetch: -1,
            known_since_mono_ms: now.mono_ms,
            last_fetch_mono_ms: 0,
            fetch_interval_ms: 0,
            // An ISR member gets the full lag time for its first fetch.
            last_caught_up_mono_ms: in_sync.then_some(now.mono_ms),
            leader_end_at_removal: leader_end,
            caught_up_after_removal_mono_ms: None,
            presence: None,
        }
    }

    fn last_fetch_ms(&self) -> u64 {
        self.last_fetch_mono_ms.max(self.present_ms().unwrap_or(0))
    }

    fn last_caught_up_ms(&self) -> Option<u64> {
        self.last_caught_up_mono_ms.max(self.present_ms())
    }

    fn present_ms(&self) -> Option<u64> {
        self.presence.as_ref()?.last_fetch_ms()
    }

    fn end_presence(&mut self) {
        self.last_fetch_mono_ms = self.last_fetch_ms();
        self.last_caught_up_mono_ms = self.last_caught_up_ms();
        self.presence = None;
    }

    /// Records a fetch. `end` is the leader's current log end offset, which may have grown since the read.
    fn fetched(&mut self, fetch: FollowerFetch, end: i64, now: Now) {
        self.end_presence();
        let caught_up = if fetch.log_end_offset >= fetch.leader_end {
            Some(now.mono_ms)
        } else if self.leader_end_at_last_fetch >= 0 && fetch.log_end_offset >= self.leader_end_at_last_fetch {
            Some(self.last_fetch_mono_ms)
        } else {
            None
        };
        self.last_caught_up_mono_ms = self.last_caught_up_mono_ms.max(caught_up);
        if fetch.log_end_offset > self.leader_end_at_removal {
            self.caught_up_after_removal_mono_ms = self.caught_up_after_removal_mono_ms.max(caught_up);
        }
        self.log_end_offset = fetch.log_end_offset.min(end);
        self.log_start_offset = fetch.log_start_offset;
        self.broker_epoch = Some(fetch.broker_epoch);
        self.leader_end_at_last_fetch = fetch.leader_end;
        self.fetch_interval_ms = now.mono_ms.saturating_sub(self.last_fetch_mono_ms.max(self.known_since_mono_ms));
        self.last_fetch_mono_ms = now.mono_ms;
    }

    fn is_caught_up(&self, leader_end: i64, lag_ms_max: u64, now: Now) -> bool {
        let lately = |at: u64| now.mono_ms.saturating_sub(at) <= lag_ms_max;
        self.log_end_offset == leader_end || self.last_caught_up_ms().is_some_and(lately)
    }

    /// Whether a follower outside the maximal ISR has caught up since it left, and still fetches.
    fn is_joining(&self, lag_ms_max: u64, now: Now) -> bool {
        let age_ms = |at: u64| now.mono_ms.saturating_sub(at);
        self.caught_up_after_removal_mono_ms.is_some_and(|at| age_ms(at) <= lag_ms_max)
            && age_ms(self.last_fetch_mono_ms) <= self.fetch_interval_ms.saturating_mul(2).max(JOIN_WAIT_MS_MIN)
    }
}

/// An ISR change that the leader requests from the controller (`AlterPartitionItem`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IsrProposal {
    pub leader_epoch: i32,
    /// The partition epoch that the proposal is based on.
    pub partition_epoch: i32,
    /// Broker ids, each with the broker epoch of its last fetch or −1.
    pub isr: Vec<(i32, i64)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProposalFate {
    /// The proposal is finished, or a metadata update will finish it.
    Settled,
    /// Retry the same proposal.
    Again,
}

/// The leader's own state, as far as shrinking the ISR depends on it.
#[derive(Clone, Copy, Debug)]
pub(super) struct LocalReplica {
    pub id: i32,
    pub end: i64,
    /// Whether all records that were acknowledged with acks=1 are below the high watermark.
    pub is_all_acknowledged_committed: bool,
    pub min_insync_replicas: usize,
}

#[derive(Clone, Debug)]
pub(super) struct LeaderState {
    pub epoch: i32,
    partition_epoch: i32,
    pub start_offset: i64,
    isr: Vec<i32>,
    /// The proposed ISR, while an AlterPartition request is in flight.
    proposed: Option<Vec<i32>>,
    replicas: usize,
    /// When a follower last fetched, or this replica began to lead.
    pub followed_ms: u64,
    /// Whether the controller has rejected a transfer of leadership to the followers, and no follower has fetched
    /// since.
    is_handover_rejected: bool,
    /// A deletion that a follower has reported, and that the high watermark has not reached yet.
    pub pending_deletion: Option<DeletedPrefix>,
    pub followers: BTreeMap<i32, Follower>,
}

impl LeaderState {
    /// Starts a leader epoch, or applies new metadata to the `known` state of the same epoch. The epoch begins at
    /// `start`, and the log ends at `end`.
    pub(super) fn new(
        leadership: &Leadership,
        local_id: i32,
        known: Option<LeaderState>,
        start: i64,
        end: i64,
        now: Now,
    ) -> LeaderState {
        let proposed =
            known.as_ref().filter(|leader| leader.knows(leadership)).and_then(|leader| leader.proposed.clone());
        let mut followers = BTreeMap::new();
        for id in leadership.replicas.iter().copied().filter(|id| *id != local_id) {
            let before = known.as_ref().and_then(|leader| leader.followers.get(&id)).cloned();
            followers.insert(id, before.unwrap_or_else(|| Follower::new(leadership.isr.contains(&id), end, now)));
        }
        let members = known.as_ref().map(LeaderState::maximal_isr).unwrap_or_default();
        let mut leader = LeaderState {
            epoch: leadership.epoch,
            partition_epoch: leadership.partition_epoch,
            start_offset: start,
            isr: leadership.isr.clone(),
            proposed,
            replicas: leadership.replicas.len(),
            pending_deletion: known.as_ref().and_then(|leader| leader.pending_deletion),
            followed_ms: known.filter(|it| !it.followers.is_empty()).map_or(now.mono_ms, |it| it.followed_ms),
            is_handover_rejected: false,
            followers,
        };
        leader.note_removals(&members, end);
        leader
    }

    /// Stops waiting for the former `members` of the maximal ISR that have left it. Their brokers may stay active
    /// without fetching, for example with a full disk.
    fn note_removals(&mut self, members: &[i32], leader_end: i64) {
        for id in members {
            if !self.is_in_maximal_isr(*id)
                && let Some(follower) = self.followers.get_mut(id)
            {
                follower.end_presence();
                follower.leader_end_at_removal = leader_end;
                follower.caught_up_after_removal_mono_ms = None;
            }
        }
    }

    /// Returns the ISR that the controller last committed.
    pub(super) fn isr(&self) -> &[i32] {
        &self.isr
    }

    /// Whether `leadership` has the epochs that this leader already knows. (Only metadata carries the replica list.)
    pub(super) fn knows(&self, leadership: &Leadership) -> bool {
        self.epoch == leadership.epoch && self.partition_epoch == leadership.partition_epoch
    }

    /// Whether `leadership` is older than this leader's state.
    pub(crate) fn knows_later_than(&self, leadership: &Leadership) -> bool {
        self.epoch == leadership.epoch && self.partition_epoch > leadership.partition_epoch
    }

    /// Returns `min.insync.replicas`, capped at the replication factor.
    pub(crate) fn effective_min_isr(&self, min_insync_replicas: usize) -> usize {
        min_insync_replicas.min(self.replicas)
    }

    /// Returns the members of the current and the proposed ISR, some of them twice.
    fn maximal_isr(&self) -> Vec<i32> {
        self.isr.iter().chain(self.proposed.iter().flatten()).copied().collect()
    }

    fn is_in_maximal_isr(&self, id: i32) -> bool {
        self.isr.contains(&id) || self.proposed.as_ref().is_some_and(|isr| isr.contains(&id))
    }

    /// Records a follower's fetch. Returns false if it is stale or not from a follower.
    pub(super) fn fetched(&mut self, fetch: FollowerFetch, leader_end: i64, now: Now) -> bool {
        if fetch.leader_epoch != self.epoch {
            // The fetch was delayed across a leader change, and the follower may have truncated since.
            return false;
        }
        match self.followers.get_mut(&fetch.broker) {
            // Ignore a delayed fetch with an older broker epoch.
            Some(follower) if fetch.broker_epoch != -1 && Some(fetch.broker_epoch) < follower.broker_epoch => false,
            Some(follower) => {
                follower.fetched(fetch, leader_end, now);
                self.followed_ms = now.mono_ms;
                self.is_handover_rejected = false;
                true
            }
            None => false,
        }
    }

    /// Creates a [`Presence`] for the follower of `fetch`, if that fetch was recorded and no ISR change is pending.
    pub(crate) fn let_idle(&mut self, fetch: FollowerFetch) -> Option<Arc<Presence>> {
        let follower = self.followers.get_mut(&fetch.broker)?;
        let is_recorded = fetch.leader_epoch == self.epoch && follower.broker_epoch == Some(fetch.broker_epoch);
        let is_steady = self.proposed.is_none() && self.isr.contains(&fetch.broker);
        (is_recorded && is_steady).then(|| Arc::clone(follower.presence.insert(Arc::default())))
    }

    /// Returns the lowest log end offset in the maximal ISR, including the leader's `local_end`. A caught-up follower
    /// that is about to join counts too: it could never join if the high watermark ran ahead of it.
    pub(crate) fn replicated_end(&self, local_end: i64, peers: &Peers, now: Now) -> i64 {
        let mut end = local_end;
        for (id, follower) in &self.followers {
            if follower.log_end_offset < end
                && (self.is_in_maximal_isr(*id)
                    || follower.is_joining(peers.lag_ms_max(), now) && peers.is_eligible(*id, follower.broker_epoch))
            {
                end = follower.log_end_offset;
            }
        }
        end
    }

    /// Whether a follower outside the maximal ISR may hold the high watermark back.
    pub(super) fn has_joining_follower(&self, lag_ms_max: u64, now: Now) -> bool {
        self.followers.iter().any(|(id, it)| !self.is_in_maximal_isr(*id) && it.is_joining(lag_ms_max, now))
    }

    /// Proposes to add a follower that has caught up to the ISR.
    pub(crate) fn expand(&mut self, id: i32, high_watermark: i64, peers: &Peers, local_id: i32) -> Option<IsrProposal> {
        let follower = self.followers.get(&id)?;
        let is_in_sync = follower.log_end_offset >= high_watermark && follower.log_end_offset >= self.start_offset;
        if self.proposed.is_some()
            || self.isr.contains(&id)
            || !is_in_sync
            || !peers.is_eligible(id, follower.broker_epoch)
        {
            return None;
        }
        let mut isr = self.isr.clone();
        isr.push(id);
        Some(self.propose(isr, local_id))
    }

    /// Proposes to remove lagging followers from the ISR, or the leader itself if no in-sync follower reaches it.
    pub(super) fn shrink(&mut self, own: LocalReplica, peers: &Peers, now: Now) -> Option<IsrProposal> {
        let local_id = own.id;
        let leader_end = own.end;
        if self.proposed.is_some() {
            return None;
        }
        let is_in_sync = |id: &i32| {
            *id == local_id
                || self.followers.get(id).is_some_and(|f| f.is_caught_up(leader_end, peers.lag_ms_max(), now))
        };
        let isr: Vec<i32> = self.isr.iter().copied().filter(is_in_sync).collect();
        if isr.len() == self.isr.len() {
            return None;
        }
        let isr = self.successors(own, peers, now).unwrap_or(isr);
        Some(self.propose(isr, local_id))
    }

    /// Returns the in-sync followers if one of them should take over the leadership.
    fn successors(&self, own: LocalReplica, peers: &Peers, now: Now) -> Option<Vec<i32>> {
        let in_sync = || self.followers.iter().filter(|(id, _)| self.isr.contains(id));
        // Use half the lag limit, because followers that are disconnected together exceed it at slightly different
        // times.
        let is_silent = |it: &Follower| now.mono_ms.saturating_sub(it.last_fetch_ms()) > peers.lag_ms_max() / 2;
        let followers = Followers {
            count: in_sync().count(),
            silent_and_alive: in_sync().filter(|(id, it)| is_silent(it) && peers.is_active(**id)).count(),
            have_all_acknowledged: own.is_all_acknowledged_committed,
            min_isr: self.effective_min_isr(own.min_insync_replicas),
        };
        (followers.take_over() && !self.is_handover_rejected).then(|| in_sync().map(|(id, _)| *id).collect())
    }

    /// Whether the controller was asked for an ISR without this leader, and may have granted it.
    pub(crate) fn is_handing_over(&self, local_id: i32) -> bool {
        self.proposed.as_ref().is_some_and(|isr| !isr.contains(&local_id))
    }

    /// Records that the controller rejected the handover. Either it does not support handovers (Apache Kafka), or
    /// no follower can lead.
    pub(crate) fn on_handover_rejected(&mut self) {
        self.proposed = None;
        self.is_handover_rejected = true;
    }

    fn propose(&mut self, mut isr: Vec<i32>, local_id: i32) -> IsrProposal {
        // Sort the ISR, because tools display its order and Kafka's order is that of a set of integers.
        isr.sort_unstable();
        let epoch_of = |id: i32| match self.followers.get(&id) {
            Some(follower) if id != local_id => follower.broker_epoch.unwrap_or(-1),
            _ => -1,
        };
        let proposal = IsrProposal {
            leader_epoch: self.epoch,
            partition_epoch: self.partition_epoch,
            isr: isr.iter().map(|id| (*id, epoch_of(*id))).collect(),
        };
        self.proposed = Some(isr);
        proposal
    }

    /// Whether `proposal` is still in flight.
    pub(super) fn is_proposing(&self, proposal: &IsrProposal) -> bool {
        self.proposed.is_some()
            && self.epoch == proposal.leader_epoch
            && self.partition_epoch == proposal.partition_epoch
    }

    /// Applies the controller's response (`handleAlterPartitionUpdate`, `handleAlterPartitionError`).
    pub(crate) fn on_alter_partition_response(
        &mut self,
        proposal: &IsrProposal,
        response: Result<AlteredPartition, KafkaError>,
        leader_end: i64,
    ) -> ProposalFate {
        if !self.is_proposing(proposal) {
            return ProposalFate::Settled;
        }
        let members = self.maximal_isr();
        let fate = match response {
            Ok(agreed) => {
                // A different leader epoch is applied through the next metadata update instead.
                if agreed.leader_epoch == self.epoch && agreed.partition_epoch >= self.partition_epoch {
                    self.isr = agreed.isr;
                    self.partition_epoch = agreed.partition_epoch;
                    self.proposed = None;
                }
                ProposalFate::Settled
            }
            // The controller did not apply the proposal. The next fetch may lead to another.
            Err(KafkaError::OperationNotAttempted | KafkaError::IneligibleReplica) => {
                self.proposed = None;
                ProposalFate::Settled
            }
            Err(
                KafkaError::UnknownTopicOrPartition
                | KafkaError::UnknownTopicId
                | KafkaError::FencedLeaderEpoch
                | KafkaError::InvalidUpdateVersion
                | KafkaError::InvalidRequest
                | KafkaError::NewLeaderElected,
            ) => ProposalFate::Settled,
            Err(_) => ProposalFate::Again,
        };
        self.note_removals(&members, leader_end);
        fate
    }

    /// In-sync followers whose log holds `offset`, the most caught up first.
    pub(super) fn readable_at(&self, offset: i64) -> Vec<i32> {
        let holds = |follower: &Follower| follower.log_start_offset <= offset && offset <= follower.log_end_offset;
        let mut found: Vec<(i64, i32)> = self
            .followers
            .iter()
            .filter(|(id, follower)| self.isr.contains(id) && follower.log_start_offset >= 0 && holds(follower))
            .map(|(id, follower)| (-follower.log_end_offset, *id))
            .collect();
        found.sort_unstable();
        found.into_iter().map(|(_, id)| id).collect()
    }

    /// Returns the lowest offset that a follower has last fetched from, within the last `within_ms`.
    pub(crate) fn lowest_fetch_offset(&self, within_ms: u64, now: Now) -> Option<i64> {
        let has_fetched =
            |it: &&Follower| it.log_end_offset >= 0 && now.mono_ms.saturating_sub(it.last_fetch_ms()) <= within_ms;
        self.followers.values().filter(has_fetched).map(|follower| follower.log_end_offset).min()
    }

    /// Whether a follower has not fetched in this leader epoch, and has had no more than `within_ms` to do so.
    pub(crate) fn awaits_first_fetch(&self, within_ms: u64, now: Now) -> bool {
        let is_new = |it: &Follower| now.mono_ms.saturating_sub(it.known_since_mono_ms) <= within_ms;
        self.followers.values().any(|follower| follower.log_end_offset < 0 && is_new(follower))
    }

    /// Returns the lowest log start offset of the leader and its live followers (`lowWatermarkIfLeader`).
    pub(super) fn low_watermark(&self, local_start: i64, peers: &Peers) -> i64 {
        let alive = self.followers.iter().filter(|(id, _)| peers.is_active(**id));
        alive.map(|(_, follower)| follower.log_start_offset).fold(local_start, i64::min)
    }
}
