//! One voter, which consists of raft-rs, its entry log, and the metadata log for committed batches.
//!
//! Owned by the controller thread. Synchronous: the inputs are `campaign`, `tick`, `step` and `propose`;
//! [`RaftNode::process`] performs the resulting writes, and returns committed batches and messages to send. A disk
//! error is fatal. A controller that observes without a vote is a `RaftNode` too.
//!
//! The submodules are `ready` (the writes), `description` (DescribeQuorum), `syncs`, `messages`, `replica` (the
//! progress of other nodes), `snapshots`, `bootstrap` (a new quorum), `joining` (an empty disk), `restored` (an older
//! disk), `membership` (voter changes), `inheriting` (Apache Kafka's log), `stopping` (graceful shutdown), `busy` (long
//! decisions) and `idle` (ticks without work).

mod bootstrap;
mod busy;
mod description;
mod idle;
mod inheriting;
mod invariants;
mod joining;
mod membership;
mod messages;
mod ready;
mod replica;
mod restored;
mod snapshots;
mod stopping;
mod syncs;

use crate::raft::batches::{self, BatchCodecError};
use crate::raft::checkpoint::CheckpointError;
use crate::raft::entry_log::{EntryLog, Vote};
use crate::raft::metadata_log::{MetadataLog, MetadataLogError};
use crate::raft::quorum_state::{self, QuorumState};
use crate::raft::recovery::{Identity, Recovery, RecoveryError};
use crate::raft::snapshot::Received;
use crate::raft::store::{Store, batch_of};
use crate::raft::voters::{ControlState, Voter, VoterSet};
use crate::raft::wire::PeerMessage;
use bootstrap::BootstrapState;
pub use bootstrap::ExistingCluster;
use bytes::Bytes;
pub use description::{QuorumDescription, VoterDescription};
use membership::{Change, node_id};
pub(super) use membership::{conf_state, raft_id};
use ottla_base::clock::Now;
use ottla_base::ids::Uuid;
use ottla_base::invariant::Violation;
use ottla_disk::Storage;
use ottla_record::batch::BatchHeader;
use ottla_record::control::ControlRecord;
use ottla_record::generated::control::{LeaderChangeMessage, LeaderChangeMessageVoter};
use ottla_storage::log::MAX_OFFSET;
use raft::{Config, GetEntriesContext, RawNode, StateRole};
pub use replica::ReplicaState;
use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
pub use syncs::NodeSync;
use syncs::Unsynced;
use thiserror::Error;

/// The longest election timeout after failed elections.
const ELECTION_MS_MAX: u64 = 10_000;

/// Terms are Kafka's leader epochs, which have 31 bits.
const TERM_MAX: u64 = i32::MAX as u64;

/// Why a voter cannot continue.
#[derive(Debug, Error)]
pub enum RaftError {
    #[error("raft's log: {0}")]
    Io(#[from] io::Error),
    #[error(transparent)]
    Log(#[from] MetadataLogError),
    /// A local batch could not be encoded or decoded.
    #[error(transparent)]
    Batch(#[from] BatchCodecError),
    /// The leader's snapshot could not be written.
    #[error("the leader's snapshot: {0}")]
    Checkpoint(#[from] CheckpointError),
    /// The leader's snapshot could not be read.
    #[error("the leader's snapshot: {0}")]
    Snapshot(#[from] RecoveryError),
    #[error("raft: {0}")]
    Raft(#[from] raft::Error),
    /// A committed batch does not start at the metadata log's end.
    #[error("committed batch at offset {batch} does not follow the metadata log's end {end}")]
    OutOfOrder { batch: i64, end: i64 },
    /// An election would need a term above the maximum leader epoch.
    #[error("the metadata quorum has used up its leader epochs: the highest is {TERM_MAX}")]
    TermOverflow,
    /// A proposal would take the metadata log above its highest offset.
    #[error("the metadata log has used up its offsets: the highest is {MAX_OFFSET}")]
    OffsetOverflow,
    /// The voter's state in memory cannot be trusted.
    #[error(transparent)]
    Violated(#[from] Violation),
    /// The voter has failed before.
    #[error("the metadata quorum of this node has failed")]
    Failed,
}

/// A voter's settings.
#[derive(Clone, Debug)]
pub struct RaftParams {
    /// Milliseconds between heartbeats: one tick.
    pub heartbeat_ms: u64,
    /// The minimum election timeout, in ticks. The randomized timeout is up to twice as long.
    pub election_ticks: usize,
    /// The entry log's file is replaced once it is larger than this.
    pub entry_log_bytes_max: u64,
    /// The seed from which, together with the node id and the term, election timeouts are derived.
    pub seed: u64,
    /// Where raft-rs logs to.
    pub logger: slog::Logger,
    /// A deliberately injected bug, which the simulation must detect.
    #[cfg(test)]
    pub(crate) bug: Option<Bug>,
}

/// A safeguard that a test can switch off, to show that the simulation notices.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Bug {
    /// Votes and acknowledgements are sent before they are synced.
    EntriesNotSynced,
    /// Data that a killed process wrote counts as synced.
    FoundNotSynced,
    /// A voter with an empty disk votes at once.
    VotesWithEmptyDisk,
    /// A voter that notices that its disk was restored to an earlier state votes at once.
    VotesWithRestoredDisk,
    /// A new leader makes decisions before it has applied an entry of its own term.
    DecidesEarly,
    /// The entry log is compacted beyond the synced end of the metadata log.
    LogNotFlushed,
    /// The commit of a voter change is not synced before it is acknowledged.
    ForgetsVoters,
    /// A voter treats the log that it inherited from Apache Kafka as committed.
    TrustsInheritance,
    /// A stopping voter reports its directory as ready for Apache Kafka, whatever the entry log contains.
    AlwaysReady,
}

impl Default for RaftParams {
    fn default() -> RaftParams {
        RaftParams {
            heartbeat_ms: 50,
            // A slow disk or a busy machine can silence a leader for some hundred milliseconds.
            election_ticks: 10,
            entry_log_bytes_max: 1 << 20,
            seed: 0,
            logger: slog::Logger::root(slog::Discard, slog::o!()),
            #[cfg(test)]
            bug: None,
        }
    }
}

impl RaftParams {
    /// Returns the longest election timeout without backoff.
    fn election_ms_max(&self) -> u64 {
        (2 * self.heartbeat_ms).saturating_mul(self.election_ticks as u64)
    }

    /// The largest factor by which failed elections stretch the election timeout.
    fn election_backoff_max(&self) -> usize {
        usize::try_from(ELECTION_MS_MAX / self.election_ms_max().max(1)).map_or(1, |times| times.clamp(1, 100))
    }
}

/// A batch that is committed and in the metadata log.
#[derive(Clone, Debug)]
pub struct CommittedBatch {
    pub bytes: Bytes,
    /// Term in which it was proposed.
    pub term: u64,
    /// Offset of its first record.
    pub base_offset: i64,
}

/// The results of one call of `process`.
#[derive(Debug, Default)]
pub struct Progress {
    /// The leader's snapshot, if it has replaced the state.
    pub installed: Option<Received>,
    /// The newly committed batches, in order. They apply after `installed`.
    pub committed: Vec<CommittedBatch>,
    /// The messages to send, in order for each receiver.
    pub messages: Vec<PeerMessage>,
}

/// A change of this voter's role.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LeadershipChange {
    /// The node leads the term, and has everything that was committed before it.
    Gained {
        term: u64,
    },
    Lost,
}

/// The term that this voter leads.
#[derive(Clone, Copy, Debug)]
struct Leading {
    term: u64,
    /// Whether [`LeadershipChange::Gained`] has been reported for this term.
    is_reported: bool,
}

/// One voter.
pub struct RaftNode {
    raw: RawNode<Store>,
    entry_log: EntryLog,
    unsynced: Unsynced,
    log: Box<dyn MetadataLog>,
    storage: Arc<dyn Storage>,
    dir: PathBuf,
    identity: Identity,
    /// The quorum, as the metadata log has it.
    control: ControlState,
    /// The voters in the configuration.
    static_voters: VoterSet,
    /// The voters, with directory ids from their messages where the log records none.
    known_voters: VoterSet,
    /// The other nodes that have been heard from, by raft id.
    replicas: BTreeMap<u64, ReplicaState>,
    /// A term, and the nodes that voted for this one in it.
    votes: (u64, Vec<i32>),
    /// This node's controller listeners, which override those recorded in the log.
    own_endpoints: Vec<(String, String, u16)>,
    params: RaftParams,
    last_tick_ms: Option<u64>,
    /// The last term that had a leader, as far as this node knows; or the one that it started in.
    led_term: u64,
    leading: Option<Leading>,
    /// The metadata log's end offset once all proposals are committed. Valid only on the leader.
    proposed_end: i64,
    /// The quorum once everything proposed is committed. Valid only on the leader.
    proposed_control: ControlState,
    /// The last voter change, until a majority knows that it is committed. Valid only on the leader.
    change: Option<Change>,
    settled_voters_offset: i64,
    applied: u64,
    /// Whether this voter is still joining the quorum, and so does not vote.
    joining: bool,
    /// Whether an entry that admits this voter has been applied.
    admitted: bool,
    /// Whether this process has taken a new incarnation that has not been admitted yet.
    has_new_incarnation: bool,
    bootstrap: BootstrapState,
    /// The leader's state, which has replaced an inherited log, until `process` returns it.
    inherited: Option<Received>,
    /// The terms that this process has led and that may still have unapplied entries.
    led_terms: Vec<u64>,
    is_stopping: bool,
    written_state: Option<QuorumState>,
    failed: bool,
}

impl std::fmt::Debug for RaftNode {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RaftNode")
            .field("node_id", &self.identity.node_id)
            .field("term", &self.raw.raft.term)
            .field("role", &self.raw.raft.state)
            .field("applied", &self.applied)
            .field("end_offset", &self.log.end_offset())
            .finish_non_exhaustive()
    }
}

impl RaftNode {
    /// Creates a voter from its recovered state.
    pub(crate) fn new(
        storage: Arc<dyn Storage>,
        dir: PathBuf,
        log: Box<dyn MetadataLog>,
        identity: Identity,
        own_endpoints: Vec<(String, String, u16)>,
        recovery: Recovery,
        params: RaftParams,
    ) -> Result<RaftNode, RaftError> {
        let config = raft_config(recovery.store.marker().self_id, recovery.applied, &params);
        let raw = RawNode::new(&config, recovery.store, &params.logger)?;
        let mut node = RaftNode {
            led_term: raw.raft.term,
            raw,
            entry_log: recovery.entry_log,
            unsynced: Unsynced::default(),
            log,
            storage,
            dir,
            identity,
            control: recovery.control,
            static_voters: recovery.static_voters,
            known_voters: VoterSet::default(),
            replicas: BTreeMap::new(),
            votes: (0, Vec::new()),
            own_endpoints,
            params,
            last_tick_ms: None,
            leading: None,
            proposed_end: 0,
            proposed_control: ControlState::default(),
            change: None,
            settled_voters_offset: -1,
            applied: recovery.applied,
            joining: recovery.joining,
            admitted: false,
            has_new_incarnation: false,
            bootstrap: BootstrapState::default(),
            inherited: None,
            led_terms: Vec::new(),
            is_stopping: false,
            written_state: None,
            failed: false,
        };
        node.update_known_voters();
        node.pin_election_timeout();
        Ok(node)
    }

    pub(crate) fn is_sole_voter(&self) -> bool {
        self.control.voters.is_only(self.identity.node_id) && self.is_voter()
    }

    /// Whether this node leads without voters or observers beside it, and so needs no ticks.
    fn is_alone(&self) -> bool {
        self.is_sole_voter() && self.is_leader() && self.raw.raft.prs().iter().len() <= 1
    }

    /// Starts an election now. A sole voter has won when this returns.
    pub(crate) fn campaign(&mut self) -> Result<(), RaftError> {
        self.check()?;
        self.raw.campaign()?;
        self.pin_election_timeout();
        Ok(())
    }

    pub fn is_leader(&self) -> bool {
        self.raw.raft.state == StateRole::Leader
    }

    /// The current term, which is the leader epoch of what is proposed in it.
    pub fn term(&self) -> u64 {
        self.raw.raft.term
    }

    /// Node id of the leader, if it is known.
    pub fn leader_id(&self) -> Option<i32> {
        node_id(self.raw.raft.leader_id)
    }

    /// Returns the voters and their endpoints.
    pub fn voters(&self) -> &VoterSet {
        &self.control.voters
    }

    /// Returns the voters with their directory ids. An id is zero if neither the log nor a message has supplied it.
    pub(crate) fn known_voters(&self) -> &VoterSet {
        &self.known_voters
    }

    /// `kraft.version`: 1 when the voters are in the log.
    pub fn kraft_version(&self) -> i16 {
        self.control.kraft_version
    }

    /// `kraft.version` once everything proposed is committed. Valid only on the leader.
    pub(crate) fn proposed_kraft_version(&self) -> i16 {
        self.proposed_control.kraft_version
    }

    pub fn log(&mut self) -> &mut dyn MetadataLog {
        &mut *self.log
    }

    /// Offset of the next proposal's first record. Valid only on the leader.
    pub(crate) fn next_offset(&self) -> i64 {
        self.proposed_end
    }

    /// How often the entry log was synced.
    #[cfg(test)]
    pub(crate) fn syncs(&self) -> u64 {
        self.entry_log.syncs()
    }

    /// Returns the time of the next tick; `None` while a sole voter leads without observers.
    pub(crate) fn next_deadline_ms(&self) -> Option<u64> {
        if self.is_alone() {
            return None;
        }
        Some(self.last_tick_ms.unwrap_or(0).saturating_add(self.params.heartbeat_ms))
    }

    /// Runs the ticks that are due.
    pub fn tick(&mut self, now: Now) -> Result<(), RaftError> {
        self.check()?;
        self.resume_bootstrap(now)?;
        let last = *self.last_tick_ms.get_or_insert(now.mono_ms);
        let due = now.mono_ms.saturating_sub(last) / self.params.heartbeat_ms.max(1);
        if due == 0 {
            return Ok(());
        }
        self.last_tick_ms = Some(last + due * self.params.heartbeat_ms);
        if self.joining {
            // This node does not campaign, but must let others do so once its leader is silent.
            let elapsed = &mut self.raw.raft.election_elapsed;
            *elapsed =
                elapsed.saturating_add(usize::try_from(due).unwrap_or(usize::MAX)).min(self.params.election_ticks);
            self.warn_without_leader(now);
            return Ok(());
        }
        if self.is_alone() {
            return Ok(());
        }
        self.expire_observers(now)?;
        // Cap the ticks after a pause of the process: more would only cause an extra election.
        for _ in 0..due.min(self.params.election_ticks as u64) {
            self.raw.tick();
            self.maybe_bootstrap()?;
            self.pin_election_timeout();
        }
        self.maybe_step_down(now);
        Ok(())
    }

    /// Proposes a finished batch at `next_offset`. Returns `Ok(false)` if this node is not the leader.
    pub(crate) fn propose(&mut self, batch: &Bytes) -> Result<bool, RaftError> {
        self.check()?;
        let header = BatchHeader::parse(batch).map_err(BatchCodecError::from)?;
        if header.base_offset != self.proposed_end {
            return Err(RaftError::OutOfOrder { batch: header.base_offset, end: self.proposed_end });
        }
        if !self.is_leader() {
            return Ok(false);
        }
        if !has_possible_offsets(&header) {
            return Err(self.fail(RaftError::OffsetOverflow));
        }
        match self.raw.propose(Vec::new(), batch.to_vec()) {
            Ok(()) => {
                self.proposed_end = header.next_offset();
                Ok(true)
            }
            Err(raft::Error::ProposalDropped) => Ok(false),
            Err(error) => Err(self.fail(error.into())),
        }
    }

    /// Reports once that this voter gained or lost the leadership. It is gained when an entry of the term, and so
    /// everything committed before, is in the metadata log. A sole voter gains it at once: none of its entries can be
    /// lost.
    pub(crate) fn leadership_change(&mut self, now: Now) -> Result<Option<LeadershipChange>, RaftError> {
        self.check()?;
        let leads = self.is_leader().then_some(self.raw.raft.term);
        if let Some(ended) = self.leading.take_if(|leading| Some(leading.term) != leads)
            && ended.is_reported
        {
            return Ok(Some(LeadershipChange::Lost));
        }
        let Some(term) = leads else { return Ok(None) };
        if self.leading.is_none() {
            self.begin_term(now)?;
        }
        let is_reported = self.leading.is_some_and(|leading| leading.is_reported);
        let has_all = self.is_sole_voter() || self.raw.raft.apply_to_current_term() || self.has(Bug::DecidesEarly);
        self.leading = Some(Leading { term, is_reported: is_reported || has_all });
        Ok((has_all && !is_reported).then_some(LeadershipChange::Gained { term }))
    }

    /// Returns the batches that raft holds and the metadata log does not, oldest first. A new leader replays them on
    /// top of the committed state, before it proposes anything.
    pub(crate) fn held(&self) -> Result<Vec<Bytes>, RaftError> {
        if self.has(Bug::DecidesEarly) { Ok(Vec::new()) } else { self.unapplied() }
    }

    fn unapplied(&self) -> Result<Vec<Bytes>, RaftError> {
        let log = &self.raw.raft.raft_log;
        let entries = log.entries(self.applied + 1, None, GetEntriesContext::empty(false))?;
        Ok(entries.iter().filter_map(|entry| batch_of(entry).cloned()).collect())
    }

    /// Proposes LeaderChange, followed in a dynamic quorum by the voters if the log does not have them or this node's
    /// listeners have changed (`LeaderState.appendStartOfEpochControlRecords`).
    fn begin_term(&mut self, now: Now) -> Result<(), RaftError> {
        for replica in self.replicas.values_mut() {
            *replica = ReplicaState::new(replica.directory_id, replica.incarnation, now);
        }
        self.note_led_term();
        self.proposed_control = self.control.clone();
        self.proposed_end = self.log.end_offset();
        for batch in self.unapplied()? {
            self.proposed_control.replay_batch(&batch)?;
            self.proposed_end = BatchHeader::parse(&batch).map_err(BatchCodecError::from)?.next_offset();
        }
        let voter = |id| LeaderChangeMessageVoter { voter_id: id, voter_directory_id: Uuid::nil() };
        let mut records = vec![ControlRecord::LeaderChange(LeaderChangeMessage {
            version: 0,
            leader_id: self.identity.node_id,
            voters: self.proposed_control.voters.iter().map(|v| voter(v.id)).collect(),
            granting_voters: self.granting_voters().into_iter().map(voter).collect(),
        })];
        let control = &mut self.proposed_control;
        if control.kraft_version >= 1 {
            let own = self.identity.voter(&self.own_endpoints);
            // An earlier entry may have removed this voter.
            let known = control.voters.get(own.id).filter(|known| known.directory_id == own.directory_id);
            if known.is_some_and(|known| control.voters_offset < 0 || *known != own) {
                control.voters = control.voters.with(own);
                control.voters_offset = self.proposed_end + 2;
                records.extend(control.to_records());
            }
        }
        let batch = batches::control_batch(self.proposed_end, self.epoch(), now.wall_ms, &records)?;
        self.propose(&batch)?;
        Ok(())
    }

    /// Proposes that `voters` are kept in the log from now on: `kraft.version` goes from 0 to `level`. This node's
    /// entry in `voters` is replaced by its current identity and endpoints.
    pub(crate) fn upgrade_kraft_version(&mut self, level: i16, voters: &VoterSet, now: Now) -> Result<(), RaftError> {
        self.proposed_control = ControlState {
            kraft_version: level,
            voters: voters.with(self.identity.voter(&self.own_endpoints)),
            voters_offset: self.proposed_end + 1,
        };
        let records = self.proposed_control.to_records();
        let batch = batches::control_batch(self.proposed_end, self.epoch(), now.wall_ms, &records)?;
        self.propose(&batch)?;
        Ok(())
    }

    /// Returns the voters that elected this leader, itself included.
    fn granting_voters(&self) -> Vec<i32> {
        let (term, others) = &self.votes;
        let mut ids = if *term == self.raw.raft.term { others.clone() } else { Vec::new() };
        ids.push(self.identity.node_id);
        ids.sort_unstable();
        ids.dedup();
        ids
    }

    fn update_known_voters(&mut self) {
        let heard = |id| match self.replicas.get(&raft_id(id)) {
            _ if id == self.identity.node_id => self.identity.directory_id,
            Some(replica) => replica.directory_id,
            None => Uuid::nil(),
        };
        let known = self.control.voters.iter().map(|voter| match voter.directory_id.is_nil() {
            true => Voter { directory_id: heard(voter.id), ..voter.clone() },
            false => voter.clone(),
        });
        self.known_voters = VoterSet::new(known);
    }

    /// The term as Kafka's leader epoch.
    pub fn epoch(&self) -> i32 {
        i32::try_from(self.raw.raft.term).unwrap_or(i32::MAX)
    }

    /// Syncs the metadata log, so that this node knows after a power failure what is committed now.
    pub(crate) fn sync_metadata_log(&mut self, now: Now) -> Result<(), RaftError> {
        self.log.flush(now).map_err(|error| self.fail(error.into()))
    }

    /// Syncs everything for a clean shutdown.
    pub(crate) fn close(&mut self, now: Now) -> Result<(), RaftError> {
        self.check()?;
        self.entry_log.write()?;
        if self.unsynced.is_any() {
            self.sync_now()?;
        }
        self.log.close(now)?;
        let path = self.dir.join(quorum_state::FILE_NAME);
        let mut state = self.quorum_state();
        if state.leader_id < 0 {
            // Kafka must not elect a second leader in this epoch.
            let Vote { term, vote, .. } = self.raw.store().vote();
            let own = self.identity.node_id;
            state.leader_id = if self.led_terms.contains(&term) { own } else { -1 };
            state.voted_id = node_id(vote).filter(|id| *id != own).unwrap_or(-1);
        }
        if state.leader_epoch > 0 {
            self.storage.write_atomically(&path, state.to_file(self.kraft_version().min(1)).as_bytes())?;
        }
        Ok(())
    }

    /// Derives the election timeout from the seed. raft-rs draws it from a thread-local generator, which cannot be
    /// replayed.
    fn pin_election_timeout(&mut self) {
        let raft = &mut self.raw.raft;
        if raft.leader_id != 0 {
            self.led_term = raft.term;
        }
        let id = raft.id;
        let mix =
            self.params.seed ^ id.wrapping_mul(0x9e37_79b9_7f4a_7c15) ^ raft.term.wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let draw = ottla_base::rng::Rng::from_seed(mix).below(self.params.election_ticks as u64);
        let ticks = self.params.election_ticks + usize::try_from(draw).unwrap_or(0);
        let times = self.election_backoff();
        self.raw.raft.set_randomized_election_timeout(ticks.saturating_mul(times));
    }

    /// Returns the factor that stretches election timeouts. If syncing two votes takes longer than a timeout, no
    /// election would ever finish. So after two terms without a leader, each further term gets twice the time. All
    /// voters see the same terms.
    fn election_backoff(&self) -> usize {
        let failed = self.raw.raft.term.saturating_sub(self.led_term + 1);
        let times = 1_usize << failed.saturating_sub(1).min(16);
        times.min(self.params.election_backoff_max())
    }

    #[cfg(test)]
    fn has(&self, bug: Bug) -> bool {
        self.params.bug == Some(bug)
    }

    #[cfg(not(test))]
    fn has(&self, _: Bug) -> bool {
        false
    }

    fn check(&self) -> Result<(), RaftError> {
        if self.failed { Err(RaftError::Failed) } else { Ok(()) }
    }

    fn fail(&mut self, error: RaftError) -> RaftError {
        self.failed = true;
        error
    }
}

fn raft_config(id: u64, applied: u64, params: &RaftParams) -> Config {
    Config {
        id,
        election_tick: params.election_ticks,
        max_election_tick: 2 * params.election_ticks * params.election_backoff_max(),
        heartbeat_tick: 1,
        applied,
        max_size_per_msg: 1 << 20,
        max_inflight_msgs: 256,
        check_quorum: true,
        pre_vote: true,
        max_uncommitted_size: 64 << 20,
        max_committed_size_per_ready: 16 << 20,
        ..Config::default()
    }
}

/// Whether the metadata log can hold a batch with these offsets.
fn has_possible_offsets(header: &BatchHeader) -> bool {
    (0..MAX_OFFSET).contains(&header.base_offset) && header.next_offset() <= MAX_OFFSET
}
