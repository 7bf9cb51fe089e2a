//! One replica of a partition: its log, its role, its high watermark, and the requests that wait on it.
//!
//! Owner: the task that drains the partition's inbox (`ottla_server::replica`); one owner at a time, no lock inside. Readers
//! use the [`PartitionView`] that the owner publishes.
//!
//! Invariants
//! - The high watermark never goes back within a leader epoch, never passes the log's end, and does not advance while
//!   fewer than the effective `min.insync.replicas` are in the ISR (KIP-966).
//! - An append with acks=all is acknowledged only when the high watermark has passed it.
//! - Nothing is appended by a replica that does not lead.
//! - Records that must be synced because of `flush.messages` count towards the high watermark only after the sync. This
//!   matches Kafka, which flushes inside the append.
//!
//! In reading order: this file (roles), `append`, `high_watermark`, [`leader`] (followers and the ISR), [`follower`]
//! (fetch responses), `divergence` (truncation), `tail_check` (divergence within a compaction gap), `compacted` (stale
//! followers), [`fetcher`] (backoff), `repair` and `accept_loss` (of lost offsets), [`report`] (for the controller),
//! `suspect_batch` (corrupt batch headers), `serving` (checks before a read), `space` (full disks), `delete_records`,
//! `inheritance` (restored topics), [`peers`], `invariants`.
//!
//! This module does no network I/O. It returns ISR proposals and fetch positions, and the caller sends the requests.

mod append;
mod high_watermark;

use crate::presence::Presence;
use ottla_base::clock::Now;
use ottla_base::errors::KafkaError;
use ottla_base::ids::Uuid;
use ottla_metadata::requests::AlteredPartition;
use ottla_storage::log::{
    AppendBatch, AppendError, AppendInfo, AppendOrigin, FlushToken, Log, LogError, LogSnapshot, TxnCheck,
};
use smallvec::SmallVec;
use std::collections::VecDeque;
use std::sync::Arc;
use thiserror::Error;

mod accept_loss;
mod compacted;
#[cfg(test)]
mod compacted_tests;
mod delete_records;
mod divergence;
pub mod fetcher;
pub(crate) mod follower;
#[cfg(test)]
mod handover_tests;
#[cfg(test)]
mod idle_tests;
mod inheritance;
mod invariants;
#[cfg(test)]
mod join_tests;
pub mod leader;
pub mod peers;
mod repair;
#[cfg(test)]
mod repair_tests;
#[cfg(test)]
mod replication_tests;
pub mod report;
mod restore;
mod serving;
mod space;
mod suspect_batch;
mod tail_check;
#[cfg(test)]
mod tests;

pub use follower::{FetchPosition, Fetched, Follow, FollowError};
pub use leader::{FollowerFetch, IsrProposal, ProposalFate};
pub use peers::Peers;

use divergence::LastTruncation;
use leader::{LeaderState, LocalReplica};
use repair::RepairState;
use report::Membership;

/// A delayed fetch that waits for records.
pub trait FetchWait {
    /// Reports that `bytes` more are readable in this partition. Returns true if the fetch waits no longer.
    fn on_readable(&self, bytes: u64) -> bool;
    /// Whether the fetch waits no longer.
    fn is_done(&self) -> bool;
}

/// Up to where a reader may read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadBound {
    /// A read_uncommitted consumer.
    HighWatermark,
    /// A read_committed consumer.
    LastStableOffset,
    /// A follower.
    LogEndOffset,
}

/// The acknowledgements that a producer waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Acks {
    /// acks=0 or acks=1.
    Leader,
    /// acks=−1: every in-sync replica.
    All,
}

/// A request to append batches to this partition, with the token that identifies its result.
#[derive(Debug)]
pub struct PartitionAppend<P> {
    /// Validated batches; they succeed or fail together.
    pub batches: SmallVec<AppendBatch, 1>,
    pub origin: AppendOrigin,
    pub txn: TxnCheck,
    pub acks: Acks,
    /// Handed back with the result.
    pub token: P,
}

impl<P> PartitionAppend<P> {
    /// Whether a client gets its response before followers have its records. Coordinators wait for the high watermark
    /// themselves.
    fn is_acknowledged_at_once(&self) -> bool {
        self.acks == Acks::Leader && self.origin == AppendOrigin::Client
    }
}

/// Why an append failed.
#[derive(Debug, Error)]
pub enum AppendFailure {
    #[error("this replica does not lead the partition")]
    NotLeader,
    /// Fewer replicas than `min.insync.replicas` are in sync; nothing was appended.
    #[error("The size of the current ISR {isr:?} is insufficient to satisfy the min.isr requirement of {min_isr}")]
    NotEnoughReplicas { isr: Vec<i32>, min_isr: usize },
    #[error(transparent)]
    Log(#[from] AppendError),
}

pub type AppendResult = Result<AppendInfo, AppendFailure>;

#[derive(Clone, Debug)]
enum Role {
    Leader(LeaderState),
    Follower {
        epoch: i32,
        leader: i32,
    },
    /// The replica has not been given a role yet.
    Waiting,
}

/// The metadata of a partition that this replica leads.
#[derive(Clone, Debug)]
pub struct Leadership {
    pub epoch: i32,
    /// Orders the states within one leader epoch.
    pub partition_epoch: i32,
    pub isr: Vec<i32>,
    pub replicas: Vec<i32>,
}

/// An immutable view of a replica, published for readers.
#[derive(Clone, Debug)]
pub struct PartitionView {
    pub topic_id: Uuid,
    pub log: Arc<LogSnapshot>,
    /// The leader epoch, or −1 until the replica has a role.
    pub leader_epoch: i32,
    pub is_leader: bool,
    /// The start offset of the leader epoch; −1 unless the replica leads.
    pub leader_start_offset: i64,
    pub is_compacted: bool,
}

impl PartitionView {
    /// Whether both views show the same state.
    pub fn is_same(&self, other: &PartitionView) -> bool {
        Arc::ptr_eq(&self.log, &other.log)
            && self.leader_epoch == other.leader_epoch
            && self.is_leader == other.is_leader
            && self.leader_start_offset == other.leader_start_offset
            && self.is_compacted == other.is_compacted
    }

    /// The offset that `bound` stands for.
    pub fn bound(&self, bound: ReadBound) -> i64 {
        match bound {
            ReadBound::HighWatermark => self.log.high_watermark,
            ReadBound::LastStableOffset => self.log.last_stable_offset,
            ReadBound::LogEndOffset => self.log.log_end_offset,
        }
    }
}

#[derive(Debug)]
struct Waiter<F> {
    wait: F,
    bound: ReadBound,
}

#[derive(Debug)]
struct AwaitingAck<P> {
    required_offset: i64,
    token: P,
    info: AppendInfo,
}

/// One replica. `P` identifies a waiting produce request, and `F` is a delayed fetch.
#[derive(Debug)]
pub struct Partition<P, F> {
    topic_id: Uuid,
    local_id: i32,
    log: Log,
    role: Role,
    min_insync_replicas: usize,
    peers: Arc<Peers>,
    /// The next AlterPartition request, until the owner takes it.
    proposal: Option<IsrProposal>,
    /// Appends with acks=all that wait for the high watermark, in the order of their arrival.
    awaiting: VecDeque<AwaitingAck<P>>,
    waiters: Vec<Waiter<F>>,
    /// (end offset, bytes) of appends that the high watermark has not passed.
    unreadable: VecDeque<(i64, u64)>,
    /// The offset up to which this replica counts for the high watermark: the end of an append or of a sync.
    counted_end: i64,
    /// While this replica leads: the highest high watermark of its leader epoch.
    epoch_high_watermark: i64,
    membership: Membership,
    /// `unclean.leader.election.enable`.
    allows_unclean_election: bool,
    /// Whether the leader's response requires truncating committed records, which this replica has kept instead.
    refuses_truncation: bool,
    last_truncation: Option<LastTruncation>,
    /// The start offset of this replica's last leader epoch, unless another broker is known to have led since.
    led_from: Option<i64>,
    repair: RepairState,
    /// The end offset of the last client append with acks=0 or acks=1. It is reset when the replica becomes a follower.
    acknowledged_end: i64,
}

impl<P, F: FetchWait> Partition<P, F> {
    /// Creates a replica without a role on broker `local_id`.
    pub fn new(
        topic_id: Uuid,
        local_id: i32,
        mut log: Log,
        min_insync_replicas: usize,
        peers: Arc<Peers>,
    ) -> Partition<P, F> {
        log.serve_as_replica();
        // Records found at startup count as synced, as in Kafka: recovery has read them.
        let log_end_offset = log.log_end_offset();
        Partition {
            topic_id,
            local_id,
            log,
            role: Role::Waiting,
            min_insync_replicas,
            peers,
            proposal: None,
            awaiting: VecDeque::new(),
            waiters: Vec::new(),
            unreadable: VecDeque::new(),
            counted_end: log_end_offset,
            epoch_high_watermark: -1,
            membership: Membership::default(),
            allows_unclean_election: false,
            refuses_truncation: false,
            last_truncation: None,
            led_from: None,
            repair: RepairState::default(),
            acknowledged_end: -1,
        }
    }

    pub fn log(&self) -> &Log {
        &self.log
    }

    /// The log, for maintenance (retention, flushes, configuration). Appends go through [`Partition::append`].
    pub fn log_mut(&mut self) -> &mut Log {
        &mut self.log
    }

    /// Handles a successful sync ([`Log::on_flushed`]).
    pub fn on_flushed(&mut self, token: FlushToken, now: Now) -> Vec<(P, AppendResult)> {
        self.log.on_flushed(token, now);
        self.advance_high_watermark(now)
    }

    /// Advances the high watermark after the log was swapped for a fully synced copy.
    pub fn on_log_replaced(&mut self, now: Now) -> Vec<(P, AppendResult)> {
        self.advance_high_watermark(now)
    }

    /// Sets `min.insync.replicas`, and re-evaluates the high watermark under the current configuration.
    pub fn set_min_insync_replicas(&mut self, n: usize, now: Now) -> Vec<(P, AppendResult)> {
        self.min_insync_replicas = n;
        self.advance_high_watermark(now)
    }

    /// Sets `unclean.leader.election.enable`.
    pub fn allow_unclean_election(&mut self, is_allowed: bool) {
        self.allows_unclean_election = is_allowed;
    }

    /// Deletes the segments that are past retention, and returns their number.
    pub fn delete_old_segments(&mut self, now: Now) -> Result<usize, LogError> {
        if self.is_leader() { self.log.delete_old_segments(now) } else { self.log.delete_old_segments_as_follower(now) }
    }

    /// Returns a view for readers.
    pub fn view(&mut self) -> PartitionView {
        let (leader_epoch, is_leader, leader_start_offset) = match &self.role {
            Role::Leader(leader) => (leader.epoch, true, leader.start_offset),
            Role::Follower { epoch, .. } => (*epoch, false, -1),
            Role::Waiting => (-1, false, -1),
        };
        PartitionView {
            topic_id: self.topic_id,
            log: self.log.snapshot(),
            leader_epoch,
            is_leader,
            leader_start_offset,
            is_compacted: self.log.config().compact,
        }
    }

    pub fn is_leader(&self) -> bool {
        matches!(self.role, Role::Leader(_))
    }

    /// The broker that leads as far as this replica knows.
    #[cfg(test)]
    pub(crate) fn leader(&self) -> Option<i32> {
        match &self.role {
            Role::Leader(_) => Some(self.local_id),
            Role::Follower { leader, .. } => Some(*leader),
            Role::Waiting => None,
        }
    }

    /// Becomes the leader, or applies a changed ISR. A new epoch starts at the log end offset. Metadata that is older
    /// than the controller's last response is ignored.
    pub fn lead(&mut self, leadership: &Leadership, now: Now) -> Result<Vec<(P, AppendResult)>, LogError> {
        let known = match &self.role {
            Role::Leader(leader) if leader.knows_later_than(leadership) => return Ok(Vec::new()),
            Role::Leader(leader) if leader.epoch == leadership.epoch => Some(leader.clone()),
            _ => None,
        };
        let end = self.log.log_end_offset();
        let start_offset = match &known {
            Some(leader) => leader.start_offset,
            None => {
                self.log.assign_epoch_start_offset(leadership.epoch, end)?;
                self.log.forget_source();
                if self.membership.is_leader_unclean {
                    self.log.note_unclean_epoch(leadership.epoch);
                }
                self.epoch_high_watermark = self.log.high_watermark();
                end
            }
        };
        if known.as_ref().is_none_or(|leader| !leader.knows(leadership)) {
            self.proposal = None;
        }
        self.led_from = Some(start_offset);
        self.last_truncation = None;
        self.refuses_truncation = false;
        self.repair = RepairState::default();
        self.role = Role::Leader(LeaderState::new(leadership, self.local_id, known, start_offset, end, now));
        Ok(self.advance_high_watermark(now))
    }

    /// Becomes a follower, failing all waiting appends and waking all delayed fetches.
    pub fn follow(&mut self, leader: i32, epoch: i32) -> Vec<(P, AppendResult)> {
        if matches!(self.role, Role::Follower { epoch: known, leader: same } if known == epoch && same == leader) {
            // Only the ISR or the replicas have changed, which does not concern a follower.
            return Vec::new();
        }
        self.led_from = self.led_from.filter(|_| leader < 0);
        self.refuses_truncation = false;
        self.repair = RepairState::default();
        self.role = Role::Follower { epoch, leader };
        self.acknowledged_end = -1;
        self.dismiss()
    }

    /// Drops the role: the replica is removed, the node stops, or the disk cannot be trusted.
    pub fn go_offline(&mut self) -> Vec<(P, AppendResult)> {
        self.role = Role::Waiting;
        self.repair = RepairState::default();
        self.dismiss()
    }

    /// Drops the role and takes the log offline: after a failed sync the contents of the disk are unknown.
    pub fn fail(&mut self) -> Vec<(P, AppendResult)> {
        self.log.take_offline();
        self.go_offline()
    }

    /// Fails all waiting appends and wakes all delayed fetches.
    pub fn dismiss(&mut self) -> Vec<(P, AppendResult)> {
        self.unreadable = VecDeque::new();
        self.proposal = None;
        for waiter in self.waiters.drain(..) {
            waiter.wait.on_readable(u64::MAX);
        }
        std::mem::take(&mut self.awaiting).into_iter().map(|a| (a.token, Err(AppendFailure::NotLeader))).collect()
    }

    /// Records a follower's fetch, which may advance the high watermark and propose to expand the ISR.
    pub fn on_follower_fetch(&mut self, fetch: FollowerFetch, now: Now) -> Vec<(P, AppendResult)> {
        let end = self.log.log_end_offset();
        let high_watermark = self.log.high_watermark();
        let Role::Leader(leader) = &mut self.role else { return Vec::new() };
        if !leader.fetched(fetch, end, now) {
            return Vec::new();
        }
        if let Some(proposal) = leader.expand(fetch.broker, high_watermark, &self.peers, self.local_id) {
            self.proposal = Some(proposal);
        }
        self.advance_high_watermark(now)
    }

    /// Returns a `Presence`, which lets later fetches skip this partition, if repeating `fetch` would only update the
    /// last fetch time. Call it right after [`Partition::on_follower_fetch`]. The result is valid until the view
    /// changes, [`Partition::lead`] is called, or that broker fetches the partition again.
    pub fn let_follower_idle(&mut self, fetch: FollowerFetch) -> Option<Arc<Presence>> {
        let Role::Leader(leader) = &mut self.role else { return None };
        let end = self.log.log_end_offset();
        // The high watermark must have reached the end too. A follower outside the ISR holds it back for a limited
        // time, and only a later fetch would advance it after that.
        if fetch.log_end_offset == end && self.log.high_watermark() == end { leader.let_idle(fetch) } else { None }
    }

    /// Looks for followers that have not caught up for `replica.lag.time.max.ms`, and proposes an ISR without them,
    /// or without this leader if none of them reaches it.
    pub fn maybe_shrink_isr(&mut self, now: Now) {
        let own = LocalReplica {
            id: self.local_id,
            end: self.log.log_end_offset(),
            is_all_acknowledged_committed: self.acknowledged_end <= self.log.high_watermark(),
            min_insync_replicas: self.min_insync_replicas,
        };
        if let Role::Leader(leader) = &mut self.role
            && let Some(proposal) = leader.shrink(own, &self.peers, now)
        {
            self.proposal = Some(proposal);
        }
    }

    /// Takes the pending ISR proposal. Pass the controller's response to [`Partition::on_isr_response`].
    pub fn take_isr_proposal(&mut self) -> Option<IsrProposal> {
        self.proposal.take()
    }

    /// Applies the controller's response to a proposal, or the failure to get one.
    pub fn on_isr_response(
        &mut self,
        proposal: &IsrProposal,
        response: Result<AlteredPartition, KafkaError>,
        now: Now,
    ) -> (ProposalFate, Vec<(P, AppendResult)>) {
        let Role::Leader(leader) = &mut self.role else { return (ProposalFate::Settled, Vec::new()) };
        if matches!(response, Err(KafkaError::InvalidRequest | KafkaError::IneligibleReplica))
            && leader.is_proposing(proposal)
            && leader.is_handing_over(self.local_id)
        {
            leader.on_handover_rejected();
            self.maybe_shrink_isr(now);
            return (ProposalFate::Settled, self.advance_high_watermark(now));
        }
        let fate = leader.on_alter_partition_response(proposal, response, self.log.log_end_offset());
        (fate, self.advance_high_watermark(now))
    }

    /// Returns the lowest log start offset of the live replicas, which DeleteRecords waits for.
    pub fn low_watermark(&self) -> i64 {
        let start = self.log.log_start_offset();
        match &self.role {
            Role::Leader(leader) => leader.low_watermark(start, &self.peers),
            _ => start,
        }
    }

    /// In-sync followers that have the record at `offset`: a consumer may read it there. Empty unless this replica
    /// leads.
    pub fn readable_at(&self, offset: i64) -> Vec<i32> {
        if let Role::Leader(leader) = &self.role { leader.readable_at(offset) } else { Vec::new() }
    }

    /// Returns when a follower last fetched or this replica began to lead; `None` unless it leads followers. A
    /// [`Presence`] may know of a later fetch.
    pub fn followed_ms(&self) -> Option<u64> {
        match &self.role {
            Role::Leader(leader) if !leader.followers.is_empty() => Some(leader.followed_ms),
            _ => None,
        }
    }

    /// Returns the ISR that the controller last committed; empty unless this replica leads.
    pub fn isr(&self) -> &[i32] {
        if let Role::Leader(leader) = &self.role { leader.isr() } else { &[] }
    }
}
