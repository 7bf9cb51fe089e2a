//! How voters without any entries bootstrap a quorum, and when they must not.
//!
//! Two empty voters of three are a majority, even if the third has the cluster's metadata. So an empty candidate counts
//! no pre-vote until every other voter has responded or refuses connections. A voter with metadata responds as a
//! member, and the candidate then joins (`joining`). Both take one round trip, so a new cluster is not delayed. A voter
//! that accepts connections but does not respond is given [`BOOTSTRAP_TIMEOUT_MS`].
//!
//! In a static quorum, a voter that refuses connections is given that time too. A replaced disk that `CLUSTER_ID` or a
//! plain `ottla format` has prepared looks like one of a new cluster, and the voter with the metadata may be starting.
//!
//! A node may have evidence that its cluster is not new: it has partitions, its metadata was removed, or it was
//! formatted to join a quorum (`raft/format.rs`). Such a node neither campaigns nor votes until every other voter has
//! reported that it is empty too, without a time limit. A voter with metadata never reports that, so the controllers
//! that rejoin after a recovery cannot bootstrap a quorum before the survivor starts.
//!
//! A running controller with a different voter list drops these pre-votes. A waiting candidate therefore also sends a
//! greeting request to the silent voters, to which every controller responds.
//!
//! The voter with the metadata is not elected by the empty ones: they may have committed more without it. The operator
//! decides that (`raft/survivor.rs`).

use super::{Bug, RaftError, RaftNode};
use crate::raft::wire::{MessageKind, PeerMessage, VoterStatus};
use ottla_base::clock::Now;
use raft::StateRole;
use std::collections::BTreeMap;
use std::fmt;

/// How long a bootstrap waits for a silent voter. It may be loading its metadata, or be a proxy with nothing behind it.
const BOOTSTRAP_TIMEOUT_MS: u64 = 30_000;
/// How long the finding that a voter is empty or absent stays valid: it may start with its metadata at any moment.
const FRESH_MS: u64 = 400;
/// The delay before a wait is first logged.
const FIRST_WARNING_MS: u64 = 2_000;
const WARNING_INTERVAL_MS: u64 = 30_000;

/// An empty or joining voter's view of the others. Times are on the monotonic clock.
#[derive(Debug, Default)]
pub(super) struct BootstrapState {
    /// When each voter was last found empty or absent, by node id.
    empty_or_absent_ms: BTreeMap<i32, u64>,
    /// When the first and the last pre-vote of the present wait were left uncounted.
    uncounted_ms: Option<(u64, u64)>,
    /// Whether a pre-vote was left uncounted, and must be requested again.
    needs_pre_vote_retry: bool,
    /// The last node that sent a message with the status `Member`.
    member: Option<i32>,
    next_warning_ms: Option<u64>,
    existing_cluster: Option<ExistingCluster>,
}

/// The evidence that an empty voter belongs to a cluster that has had metadata.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExistingCluster {
    /// The node's log directories had partitions at startup.
    Partitions,
    /// The metadata directory is formatted, but does not have the bootstrap records that formatting writes.
    RemovedMetadata,
    FormattedToJoin,
}

impl fmt::Display for ExistingCluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            ExistingCluster::Partitions => "It has partitions",
            ExistingCluster::RemovedMetadata => "Its __cluster_metadata-0 was removed",
            ExistingCluster::FormattedToJoin => "It was formatted with --no-initial-controllers",
        })
    }
}

impl RaftNode {
    /// Campaigns in turn with the other voters in term 0: without a previous leader, no election timeout is needed.
    pub(super) fn maybe_bootstrap(&mut self) -> Result<(), RaftError> {
        let turn = self.control.voters.iter().position(|voter| voter.id == self.identity.node_id);
        let ticks = self.raw.raft.election_elapsed;
        if self.raw.raft.term == 0
            && self.is_voter()
            && turn.is_some_and(|turn| ticks % self.control.voters.len() == turn)
        {
            self.raw.campaign()?;
        }
        Ok(())
    }

    /// Notes that a node refuses connections. Call [`RaftNode::tick`] next.
    pub fn absent(&mut self, node_id: i32, now: Now) {
        if self.bootstrap.existing_cluster.is_none() && self.control.kraft_version >= 1 {
            self.clear(node_id, now);
        }
    }

    /// Notes that some voter has had metadata. Call it before the first message or [`RaftNode::absent`].
    pub fn note_existing_cluster(&mut self, evidence: ExistingCluster) {
        self.bootstrap.existing_cluster = Some(evidence);
    }

    /// Whether this empty voter would bootstrap a quorum, if the silent voters were known to be empty too.
    pub fn waits_to_found(&self) -> bool {
        self.bootstrap.uncounted_ms.is_some() && !self.joining && !self.has_entries()
    }

    /// Notes that another controller has responded to a greeting with the quorum's leader. This voter then never
    /// bootstraps a quorum, even after a restart.
    pub fn quorum_exists(&mut self) -> Result<(), RaftError> {
        // A voter that has taken part in an election must keep its vote: the elected leader may need it for its first
        // commit.
        if !self.waits_to_found() || self.term() > 0 {
            return Ok(());
        }
        tracing::error!(
            "This controller has no metadata, and another controller of the same cluster is running but ignores its \
             vote requests. It will not bootstrap a new cluster, and serves nothing until that controller admits it. \
             If controller.quorum.voters differs between them, undo that change and stop this controller: the voters \
             of a static quorum cannot be changed."
        );
        self.joining = true;
        self.entry_log.joining(true)?;
        self.entry_log.write()?;
        Ok(self.entry_log.sync()?)
    }

    /// Notes whether the sender of a message has metadata.
    pub(super) fn note_status(&mut self, message: &PeerMessage, now: Now) {
        match message.standing {
            VoterStatus::New => self.clear(message.from, now),
            VoterStatus::Member => self.bootstrap.member = Some(message.from),
            VoterStatus::Joining => {}
        }
    }

    /// Records that a voter was found empty or absent, so that the bootstrap need not wait for it.
    fn clear(&mut self, node_id: i32, now: Now) {
        if !self.has_entries() && self.control.voters.get(node_id).is_some() {
            self.bootstrap.empty_or_absent_ms.insert(node_id, now.mono_ms);
        }
    }

    /// The other voters that may have metadata.
    fn awaited(&self, now: Now) -> Vec<i32> {
        self.not_cleared_since(now.mono_ms.saturating_sub(FRESH_MS))
    }

    /// The other voters that have not been found empty or absent since this time.
    fn not_cleared_since(&self, since_ms: u64) -> Vec<i32> {
        let is_cleared = |id: &i32| self.bootstrap.empty_or_absent_ms.get(id).is_some_and(|at_ms| *at_ms >= since_ms);
        let ids = self.control.voters.iter().map(|voter| voter.id);
        ids.filter(|id| *id != self.identity.node_id && !is_cleared(id)).collect()
    }

    fn is_empty_candidate(&self) -> bool {
        !self.joining && !self.has_entries() && self.raw.raft.state == StateRole::PreCandidate
    }

    /// Whether a message would advance a bootstrap that must still wait for other voters.
    pub(super) fn is_early_for_bootstrap(&mut self, message: &PeerMessage, now: Now) -> bool {
        if self.joining || self.has_entries() || self.has(Bug::VotesWithEmptyDisk) {
            return false;
        }
        let awaited = match message.kind {
            MessageKind::RequestPreVoteResponse if !message.reject && self.is_empty_candidate() => self.awaited(now),
            // The candidate may have no such evidence. Older reports count here, because only a candidate gets fresh
            // ones from all voters at once.
            MessageKind::RequestPreVote | MessageKind::RequestVote if self.bootstrap.existing_cluster.is_some() => {
                self.not_cleared_since(0)
            }
            _ => return false,
        };
        !awaited.is_empty() && self.keeps_waiting(&awaited, now)
    }

    /// Notes that the bootstrap waits for these voters. Returns false once that wait has timed out.
    fn keeps_waiting(&mut self, awaited: &[i32], now: Now) -> bool {
        // After a time without pre-votes the wait begins again, because there was no majority meanwhile.
        let pause_ms_max =
            BOOTSTRAP_TIMEOUT_MS + self.params.election_ms_max().saturating_mul(self.election_backoff() as u64);
        let wait =
            self.bootstrap.uncounted_ms.filter(|(_, last_ms)| now.mono_ms.saturating_sub(*last_ms) <= pause_ms_max);
        let first_ms = wait.map_or(now.mono_ms, |(first_ms, _)| first_ms);
        self.bootstrap.uncounted_ms = Some((first_ms, now.mono_ms));
        if wait.is_none() {
            self.bootstrap.next_warning_ms = None;
        }
        if now.mono_ms.saturating_sub(first_ms) >= BOOTSTRAP_TIMEOUT_MS && self.bootstrap.existing_cluster.is_none() {
            return false;
        }
        if self.is_warning_due(now) {
            let advice = match self.bootstrap.existing_cluster {
                Some(evidence) => &format!(
                    "{evidence}, so the cluster may not be new, and it serves nothing until then. Start those \
                     controllers, with empty directories if their disks are lost."
                ),
                None => {
                    "If they do not respond, a new cluster is bootstrapped without them. If the cluster is not new, \
                     stop this controller now."
                }
            };
            tracing::warn!(
                "This controller has no metadata, and is waiting for controllers {awaited:?} to report whether they \
                 have any. {advice}"
            );
        }
        self.bootstrap.needs_pre_vote_retry = true;
        true
    }

    /// Repeats the uncounted pre-votes once no voter is awaited any more.
    pub(super) fn resume_bootstrap(&mut self, now: Now) -> Result<(), RaftError> {
        if self.bootstrap.needs_pre_vote_retry && self.awaited(now).is_empty() {
            self.bootstrap.needs_pre_vote_retry = false;
            if self.is_empty_candidate() {
                self.raw.campaign()?;
            }
        }
        Ok(())
    }

    /// Warns the operator if this joining voter finds no leader.
    pub(super) fn warn_without_leader(&mut self, now: Now) {
        let raft = &self.raw.raft;
        if raft.leader_id != 0 && raft.election_elapsed < self.params.election_ticks {
            self.bootstrap.next_warning_ms = None;
        } else if self.is_warning_due(now) {
            let member = self.bootstrap.member.map_or("another controller".to_owned(), |id| format!("controller {id}"));
            tracing::warn!(
                "This controller is missing metadata that {member} has, so it does not vote. Start the controllers \
                 that still have their metadata, so that they can elect a leader. If a majority has lost it \
                 permanently, stop all nodes, and run `ottla recover-quorum` for {member}."
            );
        }
    }

    fn is_warning_due(&mut self, now: Now) -> bool {
        let due_ms = self.bootstrap.next_warning_ms.get_or_insert(now.mono_ms + FIRST_WARNING_MS);
        let is_due = *due_ms <= now.mono_ms;
        if is_due {
            *due_ms = now.mono_ms + WARNING_INTERVAL_MS;
        }
        is_due
    }
}
