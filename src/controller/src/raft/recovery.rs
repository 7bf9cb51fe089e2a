//! Recovers a metadata directory at startup: the state up to the end of the metadata log, the voters, and raft's state.
//!
//! The entry log records the position in the metadata log from which it continues. It may be missing, or Apache Kafka
//! may have run since, in which case the metadata log differs or `quorum-state` has a higher epoch. Raft then restarts
//! at the end of the metadata log, in a term at least as high as every known epoch.
//!
//! A sole voter's log is accepted as it is. Several voters must agree on one of their logs (`inheritance`). If there
//! are several voters and Ottla wrote `quorum-state`, this voter has lost its entry log, and startup fails.

use crate::raft::batches::{self, BatchCodecError, MetadataBatch, Payload};
use crate::raft::checkpoint::{self, Checkpoint, CheckpointError, FullCheckpoint, SnapshotId};
use crate::raft::entry_log::{EntryLog, Marker, Peer, Recovered, Vote};
use crate::raft::inheritance;
use crate::raft::metadata_log::{MetadataLog, MetadataLogError};
use crate::raft::node::{conf_state, raft_id};
use crate::raft::quorum_state::{self, QuorumState};
use crate::raft::store::{Store, batch_of};
use crate::raft::voters::{ControlState, Voter, VoterSet};
use ottla_base::clock::Now;
use ottla_base::ids::Uuid;
use ottla_disk::Storage;
use ottla_metadata::features::KRAFT_VERSION_RANGE;
use ottla_metadata::{ApplyError, MetadataLoader, Provenance};
use ottla_record::batch::BatchHeader;
use ottla_storage::log::MAX_OFFSET;
use raft::eraftpb::Entry;
use std::io;
use std::path::Path;
use std::sync::Arc;
use thiserror::Error;

/// How many bytes of the log are decoded at a time.
const READ_BYTES: u32 = 1 << 20;

/// Advice on resynchronizing a controller. It applies only if the others have a leader, because the same fault may have
/// hit all controllers and left no other copy of the metadata.
const RESYNC_ADVICE: &str = "Only if the other controllers run Ottla and have a leader (kafka-metadata-quorum describe --status), move \
                               __cluster_metadata-0 out of this node's directory: it then gets everything from them";

/// Why a metadata directory cannot be used.
#[derive(Debug, Error)]
pub enum RecoveryError {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Log(#[from] MetadataLogError),
    #[error("the metadata log at offset {offset}: {error}")]
    Batch { offset: i64, error: BatchCodecError },
    #[error("snapshot {name}: {error}")]
    Checkpoint { name: String, error: CheckpointError },
    /// A record cannot be applied to the preceding state.
    #[error("the metadata record at offset {offset}: {error}")]
    Apply { offset: i64, error: ApplyError },
    /// The log starts after the end of the last snapshot.
    #[error("the metadata log starts at offset {log_start}, but the last snapshot ends at {snapshot_end}")]
    Gap { log_start: i64, snapshot_end: i64 },
    /// The log is shorter than what raft had committed to it.
    #[error("the metadata log ends at offset {end}, but offsets up to {needed} had been committed to it")]
    LostTail {
        /// Where the log ends.
        end: i64,
        /// The end offset that the log had reached.
        needed: i64,
    },
    /// The log differs from what raft committed, although no other program has written to it.
    #[error(
        "the metadata log is corrupt: up to offset {0} it does not have what was committed to it. Restore a backup \
         of its directory. Anything that startup has truncated from the log is kept beside it"
    )]
    Corrupt(i64),
    /// A sole voter's raft file is corrupt, and its metadata log has lost its unsynced end.
    #[error(
        "the *.raft file is corrupt, and has changes that are missing in the metadata log, which ends at offset {0}. Restore a \
         backup of their directory, or remove the *.raft file to give these last changes up"
    )]
    BothIncomplete(i64),
    /// A snapshot of a leader or a file ends at an offset that no log can have.
    #[error("a metadata snapshot ends at offset {0}, but offsets go from 0 to {MAX_OFFSET}")]
    SnapshotOutOfRange(i64),
    /// This node does not vote.
    #[error(
        "node {0}, with the id of its metadata directory, is not among the voters of the quorum (have you run `ottla format` \
         with --standalone, or with this node in --initial-controllers?)"
    )]
    NotAVoter(i32),
    /// Raft's state does not match the metadata log, and other voters may have the correct state.
    #[error(
        "raft's state does not belong to the metadata log, and a quorum of {0} voters cannot be started from it. {RESYNC_ADVICE}"
    )]
    Mismatch(usize),
    /// Raft has no index for the end of Apache Kafka's log.
    #[error(
        "the metadata log ends at offset {} in epoch {}, and a quorum can be taken over up to offset {} and epoch {}: start Apache \
         Kafka again, and remove nothing",
        .0.end_offset, .0.epoch, inheritance::END_OFFSET_MAX, inheritance::EPOCH_MAX
    )]
    TooLongToInherit(SnapshotId),
    /// The directory was written in another quorum.
    #[error(
        "the metadata directory belongs to a quorum of the voters {found:?}, but the configured voters are \
         {configured:?}: the voters of a static quorum cannot be changed"
    )]
    OtherVoters {
        /// The node ids in the entry log.
        found: Vec<i32>,
        /// Node ids of `controller.quorum.voters`, or of the log.
        configured: Vec<i32>,
    },
}

/// The replayed metadata, and the quorum state from control records.
#[derive(Clone, Debug, Default)]
pub struct Replayed {
    pub loader: MetadataLoader,
    pub control: ControlState,
    /// The base offset of the last replayed batch; `None` directly after a snapshot.
    pub last_batch: Option<i64>,
}

impl Replayed {
    /// Replays one batch of the log.
    pub fn batch(&mut self, batch: &MetadataBatch) -> Result<(), RecoveryError> {
        match &batch.payload {
            Payload::Data(records) => {
                for (offset, record) in (batch.base_offset..).zip(records) {
                    self.loader
                        .replay(record, offset, batch.epoch, batch.timestamp)
                        .map_err(|error| RecoveryError::Apply { offset, error })?;
                }
            }
            Payload::Control(records) => {
                for (offset, record) in (batch.base_offset..).zip(records) {
                    self.control.replay(offset, record);
                }
            }
        }
        self.loader.advance(batch.last_offset, batch.epoch, batch.timestamp);
        self.last_batch = Some(batch.base_offset);
        Ok(())
    }

    /// The state that a snapshot holds.
    pub(crate) fn load(id: SnapshotId, full: &FullCheckpoint) -> Result<Replayed, RecoveryError> {
        let mut replayed = Replayed::of_checkpoint(id, &full.content)?;
        replayed.loader.restore_isr_histories(&full.isr_histories);
        Ok(replayed)
    }

    /// The state that a snapshot holds, without the ISR history.
    pub(crate) fn of_checkpoint(id: SnapshotId, content: &Checkpoint) -> Result<Replayed, RecoveryError> {
        if !(0..=MAX_OFFSET).contains(&id.end_offset) {
            return Err(RecoveryError::SnapshotOutOfRange(id.end_offset));
        }
        let mut replayed = Replayed::default();
        let at = id.end_offset - 1;
        // The bootstrap snapshot's records are not state yet. The first leader appends them to the log.
        let state = if id == SnapshotId::BOOTSTRAP { &[][..] } else { &content.records };
        for record in state {
            replayed
                .loader
                .replay(record, at, id.epoch, content.last_contained_log_timestamp)
                .map_err(|error| RecoveryError::Apply { offset: at, error })?;
        }
        // A controller that was formatted without voters learns both `kraft.version` and the voters from the leader.
        if let Some(voters) = &content.voters {
            replayed.control.kraft_version = content.kraft_version.unwrap_or(0);
            replayed.control.voters.clone_from(voters);
            replayed.control.voters_offset = at;
        }
        let Provenance { last_contained_log_time_ms: empty, .. } = Provenance::EMPTY;
        let time = if id == SnapshotId::BOOTSTRAP { empty } else { content.last_contained_log_timestamp };
        replayed.loader.advance(at, if at < 0 { -1 } else { id.epoch }, time);
        Ok(replayed)
    }
}

/// Everything that a voter starts with.
#[derive(Debug)]
pub struct Recovery {
    /// State at the metadata log's end.
    pub replayed: Replayed,
    /// The last snapshot.
    pub snapshot: Option<SnapshotId>,
    pub store: Store,
    /// Index of the last entry that is in the metadata log.
    pub applied: u64,
    /// The open entry log.
    pub entry_log: EntryLog,
    /// Whether this voter is still joining the quorum, and so does not vote.
    pub joining: bool,
    /// The quorum: as the log has it, or as it is configured.
    pub control: ControlState,
    /// The voters of the configuration.
    pub static_voters: VoterSet,
}

/// Reads the last snapshot and the log after it.
pub(crate) fn replay(
    storage: &dyn Storage,
    dir: &Path,
    log: &mut dyn MetadataLog,
) -> Result<(Replayed, Option<SnapshotId>), RecoveryError> {
    let mut replayed = Replayed::default();
    let mut snapshot = None;
    let mut ids = checkpoint::list(storage, dir)?;
    while let Some(id) = ids.pop() {
        let name = id.file_name();
        match checkpoint::read_full(storage, dir, &name) {
            Ok(content) => {
                replayed = Replayed::load(id, &content)?;
                snapshot = Some(id);
                break;
            }
            // Fall back on the log if it reaches the previous snapshot. (Nothing can replace the bootstrap snapshot.)
            Err(error)
                if !matches!(error, CheckpointError::Io(_))
                    && id.end_offset > 0
                    && log.start_offset() <= ids.last().map_or(0, |before| before.end_offset) =>
            {
                tracing::error!(
                    "The metadata snapshot {name} in {} is corrupt: {error}. The metadata is loaded from earlier \
                     snapshots and the log instead, so nothing is lost. Check the disk.",
                    dir.display()
                );
            }
            Err(error) => return Err(RecoveryError::Checkpoint { name, error }),
        }
    }
    let mut next = snapshot.map_or(0, |id| id.end_offset);
    if log.start_offset() > next {
        return Err(RecoveryError::Gap { log_start: log.start_offset(), snapshot_end: next });
    }
    if log.end_offset() < next {
        // A snapshot is written only after the log is synced up to its end, so the log has lost synced records.
        return Err(RecoveryError::LostTail { end: log.end_offset(), needed: next });
    }
    while next < log.end_offset() {
        let bytes = log.read(next, READ_BYTES)?;
        let mut rest = &bytes[..];
        let before = next;
        while rest.len() >= ottla_record::batch::RECORDS_OFFSET {
            let header =
                BatchHeader::parse(rest).map_err(|e| RecoveryError::Batch { offset: next, error: e.into() })?;
            if header.size_in_bytes() > rest.len() {
                break;
            }
            let (batch, size) =
                batches::decode_batch(rest).map_err(|error| RecoveryError::Batch { offset: next, error })?;
            if batch.base_offset > next {
                // A gap means that the previous batch is corrupt.
                break;
            }
            // The read may start with a batch that the snapshot already covers. Snapshots contain only complete
            // batches, so skip it.
            if batch.last_offset >= next {
                replayed.batch(&batch)?;
                next = batch.last_offset + 1;
            }
            rest = rest.get(size..).unwrap_or_default();
        }
        if next == before {
            let error = BatchCodecError::Build(io::ErrorKind::UnexpectedEof.into());
            return Err(RecoveryError::Batch { offset: next, error });
        }
    }
    Ok((replayed, snapshot))
}

/// This voter's node id and directory id.
#[derive(Clone, Copy, Debug)]
pub struct Identity {
    pub node_id: i32,
    /// Id of the metadata log directory.
    pub directory_id: Uuid,
}

impl Identity {
    /// Returns this node as a voter that listens at `endpoints`.
    pub fn voter(&self, endpoints: &[(String, String, u16)]) -> Voter {
        Voter {
            id: self.node_id,
            directory_id: self.directory_id,
            endpoints: endpoints.to_vec(),
            kraft_versions: KRAFT_VERSION_RANGE,
        }
    }
}

/// Reads a metadata directory. `static_voters` are those of the configuration, for a quorum whose log has none.
/// `incarnation` identifies this voter if the directory is a new one.
pub(crate) fn recover(
    storage: Arc<dyn Storage>,
    dir: &Path,
    log: &mut dyn MetadataLog,
    identity: Identity,
    static_voters: &VoterSet,
    incarnation: u64,
    now: Now,
) -> Result<Recovery, RecoveryError> {
    inheritance::resume(&storage, dir, log, now)?;
    let found = EntryLog::open(storage.clone(), dir)?;
    finish_install(&*storage, dir, log, found.as_ref().map(|(_, found)| found), now)?;
    finish_kafkas_install(&*storage, dir, log, found.as_ref().map(|(_, found)| found), now)?;
    let (replayed, snapshot) = replay(&*storage, dir, log)?;
    let control = quorum_of(&replayed.control, static_voters);
    let voters = &control.voters;
    let is_static = control.kraft_version < 1 && !static_voters.is_empty();
    let is_voter = voters.is_voter(identity.node_id, identity.directory_id);
    // A dynamic quorum may still add this node, unless the only voter is its own lost directory.
    if !is_voter && (is_static || voters.is_only(identity.node_id)) {
        return Err(RecoveryError::NotAVoter(identity.node_id));
    }
    let conf = conf_state(voters, (identity.node_id, identity.directory_id));
    let quorum_state = read_quorum_state(&*storage, dir)?;
    let startup = Startup {
        identity,
        voters,
        is_static,
        is_sole: voters.is_only(identity.node_id),
        is_ottlas: quorum_state.as_deref().is_some_and(quorum_state::is_ottlas),
        quorum_state_epoch: quorum_state.as_deref().and_then(QuorumState::parse).map(|q| term_of(q.leader_epoch)),
        end: end_of(log, &replayed, snapshot),
    };
    let static_voters = static_voters.clone();

    let mut stale = None;
    if let Some((mut entry_log, found)) = found {
        if let Some(applied) = startup.applied_index(&found)? {
            let vote = startup.resume_vote(&found, applied, &mut entry_log)?;
            let joining = found.joining;
            let store = Store::new(found.marker, vote, found.entries, conf);
            return Ok(Recovery { replayed, snapshot, store, applied, entry_log, joining, control, static_voters });
        }
        tracing::info!("The metadata log does not match the *.raft file: raft starts at the end of the log.");
        if startup.is_sole {
            // Flush first, because the entry log may be the only synced copy of the last batches.
            log.flush(now)?;
            // Remove the old file, because its name may sort after the new one's, and startup uses the last name.
            entry_log.remove()?;
        } else {
            stale = Some((entry_log, found.vote.term));
        }
    }
    let (stale, stale_term) = stale.unzip();
    let marker = startup.new_marker(log, stale_term, incarnation, now)?;
    let entry_log = startup.new_entry_log(storage, dir, &marker, stale)?;
    let applied = marker.index;
    let vote = marker.vote;
    let store = Store::new(marker, vote, Vec::new(), conf);
    Ok(Recovery { replayed, snapshot, store, applied, entry_log, joining: false, control, static_voters })
}

/// Returns the text of `quorum-state`, if the file exists.
fn read_quorum_state(storage: &dyn Storage, dir: &Path) -> io::Result<Option<String>> {
    let path = dir.join(quorum_state::FILE_NAME);
    let bytes = storage.exists(&path).then(|| storage.read(&path)).transpose()?;
    Ok(bytes.map(|bytes| String::from_utf8_lossy(&bytes).into_owned()))
}

/// Returns the end offset and the last epoch of a log that has been replayed.
fn end_of(log: &dyn MetadataLog, replayed: &Replayed, snapshot: Option<SnapshotId>) -> SnapshotId {
    match snapshot {
        // The log may have no batch after the snapshot yet, and then has no epoch.
        Some(id) if id.end_offset == log.end_offset() => id,
        // Use the last batch's epoch, because an earlier batch's header may be corrupt.
        _ => {
            let epoch = replayed.loader.image().provenance().last_contained_epoch;
            SnapshotId { end_offset: log.end_offset(), epoch: epoch.max(0) }
        }
    }
}

/// The facts that decide whether raft resumes from its entry log, and where it restarts otherwise.
struct Startup<'a> {
    identity: Identity,
    voters: &'a VoterSet,
    /// Whether the voters come from the configuration.
    is_static: bool,
    /// Whether this node is the only voter.
    is_sole: bool,
    /// Whether Ottla wrote `quorum-state`.
    is_ottlas: bool,
    quorum_state_epoch: Option<u64>,
    /// The end of the metadata log.
    end: SnapshotId,
}

impl Startup<'_> {
    /// Returns the index up to which the metadata log holds the entries of `found`, or `None` if the two do not match.
    fn applied_index(&self, found: &Recovered) -> Result<Option<u64>, RecoveryError> {
        let applied = match self.is_sole {
            true => applied_index_of_sole_voter(found, self.end, self.quorum_state_epoch),
            false => applied_index_in_quorum(self.voters, found, self.end, self.quorum_state_epoch),
        };
        // Kafka may have run with different voters since Ottla last wrote the entry log.
        let is_outdated = !self.is_ottlas && matches!(applied, Ok(None));
        let ids: Vec<i32> = found.marker.peers.iter().map(|peer| peer.node_id).collect();
        if self.is_static && !is_outdated && !self.voters.iter().map(|voter| &voter.id).eq(&ids) {
            let configured = self.voters.iter().map(|voter| voter.id).collect();
            return Err(RecoveryError::OtherVoters { found: ids, configured });
        }
        applied
    }

    /// Returns the vote with which raft resumes, and records it if its term is new.
    fn resume_vote(&self, found: &Recovered, applied: u64, entry_log: &mut EntryLog) -> Result<Vote, RecoveryError> {
        let mut vote = found.vote;
        // Version 1 wrote the commit index before the entries that it covers, so cap it at the last entry.
        vote.commit = vote.commit.min(found.last_index()).max(applied);
        if let Some(recorded) = self.quorum_state_epoch.filter(|recorded| *recorded > vote.term) {
            // Kafka has held elections without changing the log. This node may have voted in the last one, so
            // record a vote for itself, which prevents a second vote in that term.
            vote = Vote { term: recorded, vote: found.marker.self_id, ..vote };
            entry_log.vote(vote)?;
        }
        Ok(vote)
    }

    /// Whether several voters must agree on the records that the metadata log already has.
    fn inherits_log(&self) -> bool {
        !self.is_sole && self.end.end_offset > 0
    }

    /// Returns the marker with which raft restarts at the end of `log`. `stale_term` is the term of an entry log that
    /// no longer matches.
    fn new_marker(
        &self,
        log: &mut dyn MetadataLog,
        stale_term: Option<u64>,
        incarnation: u64,
        now: Now,
    ) -> Result<Marker, RecoveryError> {
        let seen_epoch = self.quorum_state_epoch.max(stale_term).unwrap_or(0).max(term_of(self.end.epoch));
        let mut marker = seed(self.end, seen_epoch, self.identity, self.voters, incarnation);
        if self.inherits_log() {
            // The entry log, with this voter's votes and acknowledgements, is lost or corrupt. Or the directory
            // belonged to a broker.
            if self.is_ottlas {
                return Err(RecoveryError::Mismatch(self.voters.len()));
            }
            marker.index = inheritance::index_of(self.end)?;
            marker.vote = Vote { term: seen_epoch + inheritance::EPOCH_MARGIN, vote: 0, commit: marker.index };
            // Flush the log: Kafka may have been killed before a sync, and this voter is about to present the log as
            // durable.
            log.flush(now)?;
        }
        Ok(marker)
    }

    /// Returns an entry log that starts at `marker`, in place of the `stale` one if there is one.
    fn new_entry_log(
        &self,
        storage: Arc<dyn Storage>,
        dir: &Path,
        marker: &Marker,
        stale: Option<EntryLog>,
    ) -> Result<EntryLog, RecoveryError> {
        if let Some(mut entry_log) = stale {
            // Replace the file atomically, because the term must never decrease.
            entry_log.replace(marker, &[])?;
            storage.sync_dir(dir)?;
            return Ok(entry_log);
        }
        let mut entry_log = EntryLog::create(storage, dir, marker)?;
        if self.inherits_log() {
            // Sync before Ottla writes `quorum-state`. Otherwise, after a power failure, the entry log would appear to
            // be lost.
            entry_log.sync()?;
        }
        Ok(entry_log)
    }
}

/// Returns the quorum that `control` describes, or else the static one.
pub(super) fn quorum_of(control: &ControlState, static_voters: &VoterSet) -> ControlState {
    let is_in_log = control.kraft_version >= 1 && !control.voters.is_empty();
    ControlState { voters: if is_in_log { &control.voters } else { static_voters }.clone(), ..*control }
}

/// The index up to which a sole voter's metadata log holds the entries; `None` when another program has written since.
fn applied_index_of_sole_voter(
    found: &Recovered,
    end: SnapshotId,
    quorum_state_epoch: Option<u64>,
) -> Result<Option<u64>, RecoveryError> {
    let is_corrupt = end_offset_after(&found.entries).max(found.marker.end_offset) < end.end_offset;
    let is_written_by_raft = found.unreachable.last().is_some_and(|last| term_of(end.epoch) <= last.term);
    // `quorum-state` is written only after the vote of its term is synced. If that vote is unreadable, the cause is
    // therefore corruption and not a torn write.
    let is_vote_lost = quorum_state_epoch
        .zip(found.unreachable.last())
        .is_some_and(|(recorded, last)| found.vote.term < recorded && recorded <= last.term);
    if (is_corrupt || is_vote_lost) && is_written_by_raft && end_offset_after(&found.unreachable) > end.end_offset {
        return Err(RecoveryError::BothIncomplete(end.end_offset));
    }
    // Detect another writer by `quorum-state`, where it records its epoch before it appends. The epochs in the log are
    // less reliable, because they may be corrupt.
    let is_written_since = quorum_state_epoch.is_none_or(|recorded| recorded > found.vote.term);
    if is_written_since && quorum_state_epoch.unwrap_or(0).max(term_of(end.epoch)) > found.vote.term {
        return Ok(None);
    }
    match applied_index(found, end)? {
        None if !is_written_since && is_corrupt => {
            // The replay has checked every batch of the metadata log, and a sole voter has made no promise to others.
            tracing::warn!(
                "The *.raft file in __cluster_metadata-0 is corrupt or truncated. It is rebuilt from the metadata log, \
                 and startup continues. Check the disk."
            );
            Ok(None)
        }
        None if !is_written_since => Err(RecoveryError::Corrupt(end.end_offset)),
        applied => Ok(applied),
    }
}

/// Returns the applied index for one of several voters. Its entry log stays valid as long as the metadata log matches
/// it, even if Kafka has run since: the voter then looks like one that was offline.
fn applied_index_in_quorum(
    voters: &VoterSet,
    found: &Recovered,
    end: SnapshotId,
    quorum_state_epoch: Option<u64>,
) -> Result<Option<u64>, RecoveryError> {
    let marker = &found.marker;
    // Kafka appends only in an epoch with its own leader, and records that epoch in `quorum-state` first. Compare with
    // the last entry's term, because Kafka may reuse a later term in which raft elected no leader.
    let last_term = found.entries.last().map_or(marker.term, |entry| entry.term);
    let may_be_kafkas = quorum_state_epoch.is_none_or(|recorded| recorded > last_term);
    let is_inherited = inheritance::end_offset_of(marker.index, marker.term).is_some();
    match applied_index(found, end) {
        Ok(None) if !may_be_kafkas => Err(RecoveryError::Mismatch(voters.len())),
        // Kafka may have truncated its uncommitted records.
        Err(_) if may_be_kafkas && (is_inherited || term_of(end.epoch) > last_term) => Ok(None),
        applied => applied,
    }
}

/// Returns where the metadata log ends after `entries`; 0 if they have no batch.
fn end_offset_after(entries: &[Entry]) -> i64 {
    let last = entries.iter().rev().filter_map(batch_of).find_map(|batch| BatchHeader::parse(batch).ok());
    last.map_or(0, |header| header.next_offset())
}

fn term_of(epoch: i32) -> u64 {
    u64::try_from(epoch).unwrap_or(0)
}

/// Finishes a snapshot installation that Kafka began. Kafka may have stopped after fetching the snapshot but before
/// dropping its log, which then ends in an older epoch (`KafkaRaftLog.truncateToLatestSnapshot`).
fn finish_kafkas_install(
    storage: &dyn Storage,
    dir: &Path,
    log: &mut dyn MetadataLog,
    found: Option<&Recovered>,
    now: Now,
) -> Result<(), RecoveryError> {
    let Some(id) = checkpoint::list(storage, dir)?.pop() else { return Ok(()) };
    let is_kafkas = found.is_none_or(|found| term_of(id.epoch) > found.vote.term);
    if is_kafkas && log.start_offset() < id.end_offset && id.epoch > log.last_epoch() {
        log.start_at(id.end_offset, now)?;
    }
    Ok(())
}

/// Finishes an interrupted `RaftNode::install`, which left a checkpoint beyond the end of the log. If the entry log
/// starts after that checkpoint, or there is no entry log (as on an observer; `KafkaMetadataLog.recover`), the log
/// restarts at the checkpoint. Otherwise the installation had not taken effect, and the checkpoint is removed.
pub(super) fn finish_install(
    storage: &dyn Storage,
    dir: &Path,
    log: &mut dyn MetadataLog,
    found: Option<&Recovered>,
    now: Now,
) -> Result<(), RecoveryError> {
    for id in checkpoint::list(storage, dir)?.into_iter().rev().take_while(|id| id.end_offset > log.end_offset()) {
        let counts = found.is_none_or(|found| {
            found.marker.end_offset >= id.end_offset
                || u64::try_from(id.epoch).is_ok_and(|epoch| epoch > found.vote.term)
        });
        if counts {
            log.start_at(id.end_offset, now)?;
            break;
        }
        storage.remove_file(&dir.join(id.file_name()))?;
    }
    Ok(())
}

/// The index up to which the metadata log holds the entries; `None` when it does not match them.
fn applied_index(found: &Recovered, end: SnapshotId) -> Result<Option<u64>, RecoveryError> {
    let SnapshotId { end_offset: end, epoch } = end;
    let marker = &found.marker;
    if end < marker.end_offset {
        // The log had been flushed up to the marker, so it has lost synced records.
        return Err(RecoveryError::LostTail { end, needed: marker.end_offset });
    }
    let mut at = marker.end_offset;
    let mut at_epoch = marker.end_epoch;
    if at == end {
        return Ok((at_epoch == epoch).then_some(marker.index));
    }
    for entry in &found.entries {
        let Some(header) = batch_of(entry).and_then(|batch| BatchHeader::parse(batch).ok()) else { continue };
        at = header.next_offset();
        at_epoch = header.partition_leader_epoch;
        if at >= end {
            return Ok((at == end && at_epoch == epoch).then_some(entry.index));
        }
    }
    Ok(None)
}

/// Returns the marker of a raft log that starts after the metadata log.
pub(super) fn seed(end: SnapshotId, term: u64, identity: Identity, voters: &VoterSet, incarnation: u64) -> Marker {
    let peers: Vec<Peer> =
        voters.iter().map(|v| Peer { raft_id: raft_id(v.id), node_id: v.id, directory_id: v.directory_id }).collect();
    // The entries of an empty log start at 1. Otherwise the log's end offset serves as the index. Any number would
    // work, as long as all voters choose the same one.
    let index = u64::try_from(end.end_offset).unwrap_or(0);
    Marker {
        index,
        term: term_of(end.epoch),
        end_offset: end.end_offset,
        end_epoch: end.epoch,
        vote: Vote { term, vote: 0, commit: index },
        self_id: raft_id(identity.node_id),
        incarnation,
        joining: false,
        peers,
        recovered_index: 0,
    }
}
