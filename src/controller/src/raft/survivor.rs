//! Rebuilds a quorum from the directory of one stopped controller, the *survivor*, when a majority has lost its disks
//! (`ottla recover-quorum`).
//!
//! The lost voters may have committed more than the survivor has, and brokers may have acted on it. The survivor's
//! state therefore becomes a snapshot whose offset, epoch and raft index are far beyond anything that they can have
//! reached. Brokers and former voters install it like any other snapshot. No data is deleted because of it, and no
//! epoch or producer id is issued twice. In a dynamic quorum the survivor becomes the only voter. In a static quorum,
//! the empty voters elect it (`node/joining.rs`).
//!
//! The command runs this code while it holds the directory's lock.
//!
//! Invariants
//! - [`Survivor::read`] writes nothing.
//! - Nothing is changed before a complete backup is on disk.
//! - The recovery takes effect with one rename, that of the entry log. It can be repeated from any point.

use crate::raft::batches;
use crate::raft::checkpoint::{self, NewCheckpoint, SnapshotId, Sync};
use crate::raft::entry_log::{EntryLog, Marker, Vote};
use crate::raft::error::ControllerError;
use crate::raft::format::metadata_partition_dir;
use crate::raft::inspection::Inspection;
use crate::raft::metadata_log::{KafkaMetadataLog, MetadataLog, MetadataLogConfig};
use crate::raft::quorum_state::{self, QuorumState};
use crate::raft::recovery::{self, Identity, RecoveryError, Replayed};
use crate::raft::store::batch_of;
use crate::raft::voters::{ControlState, VoterSet};
use ottla_base::clock::Now;
use ottla_base::ids::CLUSTER_METADATA_TOPIC;
use ottla_base::rng::Rng;
use ottla_disk::{Storage, copy_file};
use ottla_metadata::partition::NO_LEADER;
use ottla_metadata::{MetadataImage, PartitionRegistration};
use ottla_record::generated::metadata::{AbortTransactionRecord, MetadataRecord};
use ottla_storage::log_dirs::names::{DirKind, suffixed_dir_name};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The number of offsets that a recovery skips. Broker epochs are offsets too.
pub(crate) const OFFSET_MARGIN: i64 = 100_000_000;
/// The number of raft indexes that a recovery skips.
pub(crate) const INDEX_MARGIN: u64 = 1 << 30;
/// The number of quorum epochs that a recovery skips.
const TERM_MARGIN: i32 = 10_000;
/// The number of leader epochs and partition epochs that a recovery skips in each partition.
pub(crate) const PARTITION_EPOCH_MARGIN: i32 = 100_000;
/// The number of producer ids that a recovery skips.
pub(crate) const PRODUCER_ID_MARGIN: i64 = 1_000_000_000;
/// The name of the backup until it is complete. Ottla and Kafka skip directories named after the metadata topic.
const PARTIAL_COPY: &str = "__cluster_metadata-0.partial-delete";

/// The contents of a stopped node's metadata directory.
#[derive(Debug)]
pub struct Survivor {
    log_dir: PathBuf,
    replayed: Replayed,
    /// The number of records that are only in the entry log. They may have been committed, so they are kept.
    pub records_in_doubt: i64,
    /// The highest epoch of the quorum that the node has heard of.
    seen_epoch: i32,
    /// The index of raft's last entry.
    last_index: u64,
}

impl Survivor {
    /// Reads `log_dir` (`metadata.log.dir`). `None` if it has no metadata.
    pub fn read(storage: &dyn Storage, log_dir: &Path) -> Result<Option<Survivor>, RecoveryError> {
        let dir = metadata_partition_dir(log_dir);
        if !storage.exists(&dir) {
            return Ok(None);
        }
        let raft = EntryLog::read(storage, &dir)?;
        let (mut replayed, corruption) = Inspection::up_to_corruption(storage, &dir)?;
        let log_end = end_of(&replayed).end_offset;
        // A crash may have torn the end of the metadata log, which is synced only when the entry log is compacted.
        match (raft.as_ref().map(|raft| raft.marker.end_offset), corruption) {
            (Some(needed), corruption) if needed > log_end => {
                return Err(corruption.unwrap_or(RecoveryError::LostTail { end: log_end, needed }));
            }
            (None, Some(corruption)) => return Err(corruption),
            _ => {}
        }
        for bytes in raft.iter().flat_map(|raft| &raft.entries).filter_map(batch_of) {
            let SnapshotId { end_offset: offset, epoch } = end_of(&replayed);
            let (batch, _) = batches::decode_batch(bytes).map_err(|error| RecoveryError::Batch { offset, error })?;
            // An entry with an older epoch dates from before Apache Kafka ran on the directory.
            if batch.base_offset == offset && batch.epoch >= epoch {
                replayed.batch(&batch)?;
            }
        }
        let end = end_of(&replayed);
        abort_open_transaction(&mut replayed)?;
        let state = storage.read(&dir.join(quorum_state::FILE_NAME)).unwrap_or_default();
        let quorum_state_epoch =
            QuorumState::parse(&String::from_utf8_lossy(&state)).map_or(0, |state| state.leader_epoch);
        let term = raft.as_ref().map_or(0, |raft| i32::try_from(raft.vote.term).unwrap_or(i32::MAX));
        Ok(replayed.loader.image().metadata_version().is_some().then(|| Survivor {
            log_dir: log_dir.to_owned(),
            records_in_doubt: end.end_offset - log_end,
            seen_epoch: end.epoch.max(quorum_state_epoch).max(term),
            last_index: raft.map_or(0, |raft| raft.last_index()),
            replayed,
        }))
    }

    /// The metadata. Its provenance is that of the last record.
    pub fn image(&self) -> &MetadataImage {
        self.replayed.loader.image()
    }

    /// The quorum, where `static_voters` are those of the configuration.
    pub fn quorum(&self, static_voters: &VoterSet) -> ControlState {
        recovery::quorum_of(&self.replayed.control, static_voters)
    }

    /// Backs up the metadata partition's directory beside it, as a stray directory. Returns the copy's path.
    pub fn keep_copy(&self, storage: &dyn Storage, rng: &mut Rng) -> io::Result<PathBuf> {
        let dir = metadata_partition_dir(&self.log_dir);
        let partial = self.log_dir.join(PARTIAL_COPY);
        if storage.exists(&partial) {
            storage.remove_dir_all(&partial)?;
        }
        storage.create_dir_all(&partial)?;
        for entry in storage.read_dir(&dir)?.iter().filter(|entry| !entry.is_dir) {
            copy_file(storage, &dir.join(&entry.name), &partial.join(&entry.name))?;
        }
        storage.sync_dir(&partial)?;
        let copy = self.log_dir.join(suffixed_dir_name(CLUSTER_METADATA_TOPIC, 0, DirKind::Stray, rng));
        storage.rename(&partial, &copy)?;
        storage.sync_dir(&self.log_dir)?;
        Ok(copy)
    }

    /// Rewrites the directory so that the quorum of `voters` continues from the returned snapshot. `voters` is this
    /// node alone if the quorum is dynamic, and otherwise the configured set. Call [`Survivor::keep_copy`] first.
    pub fn recover(
        &self,
        storage: &Arc<dyn Storage>,
        identity: Identity,
        voters: &VoterSet,
        rng: &mut Rng,
        now: Now,
    ) -> Result<SnapshotId, ControllerError> {
        let dir = metadata_partition_dir(&self.log_dir);
        let end_offset = end_of(&self.replayed).end_offset.saturating_add(OFFSET_MARGIN);
        let id = SnapshotId { end_offset, epoch: self.seen_epoch.saturating_add(TERM_MARGIN) };
        let name = id.file_name();
        let term = id.epoch.unsigned_abs().into();
        let failed = |error| ControllerError::Checkpoint { name: name.clone(), error };
        // The ISR history is omitted, because a replica may have rejoined its ISR in the metadata that was lost.
        let bytes = checkpoint::encode(&NewCheckpoint {
            epoch: id.epoch,
            last_contained_log_timestamp: self.image().provenance().last_contained_log_time_ms,
            voters: (self.replayed.control.kraft_version >= 1).then_some(voters),
            records: &with_stale_state_reset(self.image()).to_records(),
            wall_ms: now.wall_ms,
        });
        let bytes = bytes.map_err(failed)?;
        let mut marker = recovery::seed(id, term, identity, voters, rng.next_u64());
        let index = marker.index.max(self.last_index).saturating_add(INDEX_MARGIN);
        marker = Marker { index, recovered_index: index, vote: Vote { commit: index, ..marker.vote }, ..marker };

        // Write in the same order as `RaftNode::install`, so that startup can recover from an interruption.
        let mut entry_log = EntryLog::open(storage.clone(), &dir)?;
        if let Some((entry_log, found)) = &mut entry_log {
            entry_log.vote(Vote { term, vote: 0, ..found.vote })?;
            entry_log.write()?;
            entry_log.sync()?;
        }
        checkpoint::write(&**storage, &dir, &name, &bytes, Sync::FileAndName).map_err(failed)?;
        match entry_log {
            Some((mut entry_log, _)) => entry_log.replace(&marker, &[])?,
            None => EntryLog::create(storage.clone(), &dir, &marker)?.sync()?,
        }
        let mut log = KafkaMetadataLog::open(storage.clone(), &dir, MetadataLogConfig::default(), 0, now)?;
        log.start_at(id.end_offset, now)?;
        log.close(now)?;
        for old in checkpoint::list(&**storage, &dir)?.into_iter().filter(|old| *old != id) {
            storage.remove_file(&dir.join(old.file_name()))?;
        }
        storage.sync_dir(&dir)?;
        Ok(id)
    }
}

fn end_of(replayed: &Replayed) -> SnapshotId {
    let last = replayed.loader.image().provenance();
    SnapshotId { end_offset: last.last_contained_offset + 1, epoch: last.last_contained_epoch }
}

/// Aborts a metadata transaction whose end the survivor is missing, as a new leader does.
fn abort_open_transaction(replayed: &mut Replayed) -> Result<(), RecoveryError> {
    if replayed.loader.transaction_start_offset().is_none() {
        return Ok(());
    }
    let last = replayed.loader.image().provenance();
    let offset = last.last_contained_offset;
    let abort = AbortTransactionRecord { reason: None };
    let abort = MetadataRecord::AbortTransaction(abort);
    let aborted = replayed.loader.replay(&abort, offset, last.last_contained_epoch, last.last_contained_log_time_ms);
    aborted.map_err(|error| RecoveryError::Apply { offset, error })
}

/// Resets what the lost records may have changed: fences all brokers, clears leaders and ISRs, and skips producer ids.
fn with_stale_state_reset(image: &MetadataImage) -> MetadataImage {
    let mut next = image.clone();
    next.set_next_producer_id(image.next_producer_id().saturating_add(PRODUCER_ID_MARGIN));
    for broker in image.brokers() {
        let mut broker = Arc::clone(broker);
        Arc::make_mut(&mut broker).fenced = true;
        next.replace_broker(broker);
    }
    for known in image.topics() {
        let mut topic = (**known).clone();
        for (index, partition) in known.partitions.iter() {
            topic.partitions.insert(*index, Arc::new(leaderless(partition, image)));
        }
        next.replace_topic(topic);
    }
    next
}

/// Clears a partition's leader and ISR, so that the election compares logs. A replica that the survivor knows as in
/// sync may have fallen behind since, and as leader would make the others truncate acknowledged records.
fn leaderless(partition: &PartitionRegistration, image: &MetadataImage) -> PartitionRegistration {
    let mut next = PartitionRegistration {
        leader: NO_LEADER,
        leader_epoch: partition.leader_epoch.saturating_add(PARTITION_EPOCH_MARGIN),
        partition_epoch: partition.partition_epoch.saturating_add(PARTITION_EPOCH_MARGIN),
        ..partition.clone()
    };
    // Without eligible leader replicas, the ISR cannot be empty.
    if image.is_elr_enabled() {
        // Keep the former ISR and ELR as the last known ELR, which an election prefers if no broker reports its log.
        // A list of one is left empty, because that replica would be mistaken for the last leader.
        let in_sync = [std::mem::take(&mut next.isr), std::mem::take(&mut next.elr)].concat();
        next.last_known_elr = if in_sync.len() > 1 { in_sync } else { Vec::new() };
    }
    next
}
