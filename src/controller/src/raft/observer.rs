//! KRaft's observer: a broker's copy of the metadata log, which it follows without a vote.
//!
//! Owner: [`Following`](crate::raft::following::Following), which chooses the controller. The observer does no network
//! I/O: it returns its fetch position and applies the leader's responses.
//!
//! Invariants
//! - The state is that of the newest snapshot, and of the log up to a high watermark that a leader has sent to this
//!   process. Apache Kafka's controllers also send uncommitted records, so the log may extend beyond that point, even
//!   at startup.
//! - Nothing is published before the state has reached the leader's high watermark once.
//! - The log is stored in the broker's own directory, as on a controller, so that a restart resumes from there.
//! - Records that a leader has reported to this process as committed are never rolled back, because topic data would be
//!   deleted with them. If the quorum no longer has them, the observer fails.
//! - Offsets and epochs cannot distinguish this history from a new one that the quorum started on empty disks. The
//!   observer therefore first refetches its last batch from a leader, and compares it. An uncommitted tail is
//!   truncated. If more differs, a restarted broker starts over, and keeps its old log as a stray directory, because it
//!   may be the last copy.
//!
//! [`upkeep`] writes the observer's own snapshots and auxiliary files.

use crate::raft::batches::{self, BatchCodecError};
use crate::raft::checkpoint::{self, CheckpointError, SnapshotId, Sync};
use crate::raft::format::metadata_partition_dir;
use crate::raft::metadata_log::{KafkaMetadataLog, MetadataLog, MetadataLogConfig, MetadataLogError};
use crate::raft::recovery::{RecoveryError, Replayed};
use crate::raft::served_log::ObserverFetch;
use crate::raft::upkeep;
use crate::raft::voters::{ControlState, VoterSet};
use bytes::Bytes;
use ottla_base::clock::Now;
use ottla_base::ids::CLUSTER_METADATA_TOPIC;
use ottla_base::rng::Rng;
use ottla_disk::Storage;
use ottla_metadata::{Changes, MetadataImage};
use ottla_record::batch::BatchHeader;
use ottla_storage::log::{LogError, OffsetAndEpoch};
use ottla_storage::log_dirs::names::{DirKind, suffixed_dir_name};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use thiserror::Error;

/// How many bytes of the log are decoded at a time.
const READ_BYTES: u32 = 1 << 20;

/// Why an observer cannot continue.
#[derive(Debug, Error)]
pub enum ObserverError {
    /// The directory cannot be recovered, or a record cannot be applied.
    #[error(transparent)]
    Recovery(#[from] RecoveryError),
    #[error(transparent)]
    Log(#[from] MetadataLogError),
    /// The log could not be truncated.
    #[error(transparent)]
    Truncation(#[from] LogError),
    #[error("the snapshot {name}: {error}")]
    Snapshot { name: String, error: CheckpointError },
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The leader's copy of the log is corrupt.
    #[error("controller {controller} keeps sending corrupt metadata for offset {offset}: check its disk")]
    Corrupt { controller: i32, offset: i64 },
    /// The quorum has lost what it had committed (`KafkaRaftClient.handleFetchResponse`).
    #[error(
        "the leader requested truncation to offset {end}, which is below the current high watermark {high_watermark}: the controllers have \
         lost metadata that they had committed. The records of this broker's topics are left as they are"
    )]
    TakenBack {
        /// Where the leader's log diverges from this one, or ends.
        end: i64,
        /// The offset below which records had been committed.
        high_watermark: i64,
    },
}

/// A broker's replica of the metadata log, and the state replayed from it.
#[derive(Debug)]
pub struct Observer {
    storage: Arc<dyn Storage>,
    dir: PathBuf,
    config: MetadataLogConfig,
    pub(super) log: KafkaMetadataLog,
    /// The committed state.
    pub(super) replayed: Replayed,
    /// The quorum at the end of the log. As in KRaft, voters count before they are committed.
    control: ControlState,
    /// The newest snapshot.
    pub(super) snapshot: Option<SnapshotId>,
    pub(super) bytes_since_snapshot: u64,
    last_batch: Option<LastBatch>,
    /// Whether the last batch must be refetched and compared with the leader's before more batches are appended.
    needs_confirmation: bool,
    /// The highest offset that a leader has reported to this process as committed.
    high_watermark: i64,
    /// The offset below which records are known to have been committed, including before a restart. It is used only to
    /// distinguish a lost history from an uncommitted tail that may be truncated.
    pub(super) committed_end: i64,
    /// Whether the state has reached a leader's high watermark at least once.
    has_caught_up: bool,
    /// Whether the state was loaded at startup or from a snapshot. Its changes must then be computed by comparing it
    /// with `published`.
    is_new: bool,
    /// The last published image.
    published: Arc<MetadataImage>,
}

/// The last batch that was appended. It is cached here, since retention may have deleted it from the log.
#[derive(Debug)]
struct LastBatch {
    header: BatchHeader,
    bytes: Bytes,
    /// The epoch of the preceding record, without which the batch cannot be refetched.
    epoch_before: Option<i32>,
}

impl Observer {
    /// Resumes from the contents of `log_dir` (`metadata.log.dir`).
    pub fn open(
        storage: Arc<dyn Storage>,
        log_dir: &Path,
        config: MetadataLogConfig,
        now: Now,
    ) -> Result<Observer, ObserverError> {
        let dir = metadata_partition_dir(log_dir);
        storage.create_dir_all(&dir)?;
        let mut log = KafkaMetadataLog::open(storage.clone(), &dir, config.clone(), 0, now)?;
        let ids = checkpoint::list(&*storage, &dir)?;
        if let Some(id) = ids.last().filter(|id| is_ahead(**id, &log)) {
            log.start_at(id.end_offset, now)?;
        }
        let (replayed, snapshot) = newest_snapshot(&*storage, &dir, ids, log.start_offset())?;
        let noted_end = upkeep::read_committed_end(&*storage, &dir).min(log.end_offset());
        let mut observer = Observer {
            storage,
            dir,
            config,
            log,
            control: ControlState::default(),
            replayed,
            snapshot,
            bytes_since_snapshot: 0,
            last_batch: None,
            needs_confirmation: true,
            high_watermark: 0,
            committed_end: noted_end.max(snapshot.map_or(0, |id| id.end_offset)),
            has_caught_up: false,
            is_new: true,
            published: Arc::default(),
        };
        observer.scan_log_end()?;
        Ok(observer)
    }

    /// Finds the voters and the last batch in what is not replayed yet.
    fn scan_log_end(&mut self) -> Result<(), ObserverError> {
        self.control = self.replayed.control.clone();
        self.last_batch = None;
        // The last batch may have been replayed, or be in the snapshot too.
        let mut next = self.replayed_end().min(self.log.end_offset() - 1).max(self.log.start_offset());
        while next < self.log.end_offset() {
            let bytes = self.log.read(next, READ_BYTES)?;
            next = self.scan_batches(&bytes)?.filter(|end| *end > next).ok_or_else(|| missing(next))?;
        }
        Ok(())
    }

    /// Updates the voters and the last batch from `bytes`, and returns the batches' end offset.
    fn scan_batches(&mut self, bytes: &Bytes) -> Result<Option<i64>, RecoveryError> {
        let mut end = None;
        let log_end = self.log.end_offset();
        for (header, batch) in complete_batches(bytes).take_while(|(header, _)| header.base_offset < log_end) {
            let offset = header.base_offset;
            self.control.replay_batch(batch).map_err(|error| RecoveryError::Batch { offset, error })?;
            let epoch_before = match (&self.last_batch, self.snapshot) {
                (Some(before), _) => Some(before.header.partition_leader_epoch),
                (None, Some(id)) if id.end_offset == offset => Some(id.epoch),
                (None, _) if offset == 0 => Some(0),
                (None, _) => self.log.epoch_at(offset - 1),
            };
            end = Some(header.next_offset());
            self.last_batch = Some(LastBatch { header, bytes: Bytes::copy_from_slice(batch), epoch_before });
        }
        Ok(end)
    }

    /// Requires the last batch to be confirmed again: the leader has changed, or may have started over.
    pub(crate) fn doubt(&mut self) {
        self.needs_confirmation = true;
    }

    fn unconfirmed_batch(&self) -> Option<&LastBatch> {
        self.last_batch.as_ref().filter(|own| self.needs_confirmation && own.epoch_before.is_some())
    }

    /// Returns the next fetch for the leader of `leader_epoch`.
    pub(crate) fn question(&self, leader_epoch: i32) -> ObserverFetch {
        let (offset, last_epoch) =
            self.unconfirmed_batch().map_or(self.position(), |own| (own.header.base_offset, own.epoch_before));
        ObserverFetch { leader_epoch, offset, last_epoch: last_epoch.unwrap_or(0), high_watermark: self.high_watermark }
    }

    /// Returns the next offset to fetch, and the epoch of the last batch, if any.
    pub fn position(&self) -> (i64, Option<i32>) {
        let end = self.log.end_offset();
        // If no batch follows the snapshot yet, only the image knows the last epoch.
        let of_state = self.replayed.loader.image().provenance().last_contained_epoch;
        (end, (end > 0).then(|| self.log.last_epoch().max(of_state)))
    }

    /// Returns the voters, if the log records them.
    pub(crate) fn voters(&self) -> &VoterSet {
        &self.control.voters
    }

    /// `kraft.version`.
    pub fn kraft_version(&self) -> i16 {
        self.replayed.control.kraft_version
    }

    /// Appends fetched batches, and replays everything that is committed by now. `high_watermark` is −1 from a leader
    /// that has committed nothing yet.
    pub(crate) fn on_fetched(
        &mut self,
        leader_epoch: i32,
        records: &Bytes,
        high_watermark: i64,
        now: Now,
    ) -> Result<(), ObserverError> {
        let mut records = records.clone();
        if let Some(own) = self.unconfirmed_batch() {
            if !records.starts_with(&own.bytes) {
                // No leader writes two batches at one offset, so a different batch with the same epoch comes from a
                // different history.
                let is_rewritten = BatchHeader::parse(&records)
                    .is_ok_and(|theirs| theirs.partition_leader_epoch == own.header.partition_leader_epoch);
                return self.diverge_at(own.header.base_offset, !is_rewritten && self.is_later(leader_epoch), now);
            }
            records = records.slice(own.bytes.len()..);
        }
        self.needs_confirmation = false;
        if !records.is_empty() {
            self.log.append(&records, now)?;
            self.scan_batches(&records)?;
        }
        self.replay_to(high_watermark.min(self.log.end_offset()))?;
        self.has_caught_up |= (0..=self.replayed_end()).contains(&high_watermark);
        Ok(())
    }

    /// The first offset that the state does not contain.
    fn replayed_end(&self) -> i64 {
        self.replayed.loader.image().last_offset() + 1
    }

    fn replay_to(&mut self, end: i64) -> Result<(), ObserverError> {
        self.high_watermark = self.high_watermark.max(end);
        self.committed_end = self.committed_end.max(end);
        while self.replayed_end() < end {
            let next = self.replayed_end();
            for (header, bytes) in complete_batches(&self.log.read(next, READ_BYTES)?) {
                let offset = self.replayed_end();
                if header.next_offset() > end {
                    return Ok(());
                }
                if header.base_offset > offset {
                    return Err(missing(offset).into());
                }
                let (batch, size) =
                    batches::decode_batch(bytes).map_err(|error| RecoveryError::Batch { offset, error })?;
                self.replayed.batch(&batch)?;
                self.bytes_since_snapshot += size as u64;
            }
            if self.replayed_end() == next {
                return Err(missing(next).into());
            }
        }
        Ok(())
    }

    /// Handles a diverging epoch. `theirs` is the leader's end of the requested epoch.
    pub fn on_diverging(&mut self, leader_epoch: i32, theirs: OffsetAndEpoch, now: Now) -> Result<(), ObserverError> {
        let ours = self.log.log().end_offset_for_epoch(theirs.epoch);
        let end = ours.map_or(theirs.offset, |ours| ours.offset.min(theirs.offset));
        // At least the last record differs, even if it exists only in a snapshot.
        self.diverge_at(end.min(self.log.end_offset() - 1).max(0), self.is_later(leader_epoch), now)
    }

    /// Whether a leader was elected after the last batch was written. Only such a leader can be missing the uncommitted
    /// records.
    fn is_later(&self, leader_epoch: i32) -> bool {
        self.position().1.is_none_or(|last_epoch| leader_epoch > last_epoch)
    }

    fn diverge_at(&mut self, end: i64, may_be_uncommitted: bool, now: Now) -> Result<(), ObserverError> {
        self.check_truncation(end)?;
        // Start over if the quorum has a different history. Once a leader has confirmed committed records to this
        // process, the history is known to be the same, and truncation is enough.
        if end < self.committed_end || !may_be_uncommitted && self.high_watermark == 0 {
            return self.move_to_stray(end, now);
        }
        self.log.log().truncate_to(end, now)?;
        self.log.log().sync_truncation().map_err(LogError::from)?;
        self.doubt();
        self.scan_log_end()
    }

    /// Renames the log to a stray directory and starts over: before this restart, the quorum had a different history
    /// from `end` on.
    fn move_to_stray(&mut self, end: i64, now: Now) -> Result<(), ObserverError> {
        let name =
            suffixed_dir_name(CLUSTER_METADATA_TOPIC, 0, DirKind::Stray, &mut Rng::from_seed(now.wall_ms as u64));
        tracing::warn!(
            "The controllers' metadata log differs from this broker's committed copy from offset {end} on, so they \
             were probably restored or reformatted. The broker keeps its copy as {name}, and fetches the metadata \
             again. If you did not expect this, keep that directory: it may be the last copy of the earlier metadata."
        );
        self.log.log().rename_dir(&name).map_err(LogError::from)?;
        let log_dir = self.dir.parent().unwrap_or(&self.dir).to_owned();
        let published = Arc::clone(&self.published);
        *self = Observer { published, ..Observer::open(self.storage.clone(), &log_dir, self.config.clone(), now)? };
        Ok(())
    }

    /// Installs the leader's snapshot in place of the log.
    pub(crate) fn on_snapshot(&mut self, id: SnapshotId, bytes: &Bytes, now: Now) -> Result<(), ObserverError> {
        self.check_truncation(id.end_offset)?;
        let name = id.file_name();
        let failed = |error| ObserverError::Snapshot { name: name.clone(), error };
        let content = checkpoint::decode_full(bytes).map_err(failed)?;
        let replayed = Replayed::load(id, &content)?;
        if id.end_offset < self.committed_end {
            self.move_to_stray(id.end_offset, now)?;
        }
        checkpoint::write(&*self.storage, &self.dir, &name, bytes, Sync::FileAndName).map_err(failed)?;
        self.log.start_at(id.end_offset, now)?;
        for old in checkpoint::list(&*self.storage, &self.dir)?.into_iter().filter(|old| *old != id) {
            self.storage.remove_file(&self.dir.join(old.file_name()))?;
        }
        self.high_watermark = id.end_offset;
        self.committed_end = id.end_offset;
        self.snapshot = Some(id);
        self.bytes_since_snapshot = 0;
        self.replayed = replayed;
        self.is_new = true;
        self.scan_log_end()
    }

    fn check_truncation(&self, end: i64) -> Result<(), ObserverError> {
        let high_watermark = self.high_watermark;
        if end < high_watermark { Err(ObserverError::TakenBack { end, high_watermark }) } else { Ok(()) }
    }

    /// Returns the image and its changes, if there are any since the last call.
    pub(crate) fn publish(&mut self) -> Option<(Arc<MetadataImage>, Changes)> {
        if !self.has_caught_up || !self.is_new && self.replayed_end() == self.published.last_offset() + 1 {
            return None;
        }
        let (image, mut changes) = self.replayed.loader.publish()?;
        if std::mem::take(&mut self.is_new) {
            changes = Changes::between(&self.published, &image);
        }
        self.published = Arc::clone(&image);
        Some((image, changes))
    }

    /// Closes the log for a clean shutdown.
    pub(crate) fn close(&mut self, now: Now) -> Result<(), ObserverError> {
        Ok(self.log.close(now)?)
    }
}

/// Whether the process stopped after writing a snapshot but before resetting the log. The log then ends before the
/// snapshot, or with batches that the leader's snapshot has replaced (`KafkaRaftLog.truncateToLatestSnapshot`).
fn is_ahead(id: SnapshotId, log: &KafkaMetadataLog) -> bool {
    id.end_offset > log.end_offset()
        || id.end_offset > log.start_offset() && log.epoch_at(id.end_offset - 1).is_some_and(|epoch| epoch != id.epoch)
}

/// Loads the newest snapshot of `ids`. A corrupt one is skipped if the log, which starts at `log_start`, covers it.
fn newest_snapshot(
    storage: &dyn Storage,
    dir: &Path,
    mut ids: Vec<SnapshotId>,
    log_start: i64,
) -> Result<(Replayed, Option<SnapshotId>), RecoveryError> {
    let end_of_newest = |ids: &[SnapshotId]| ids.last().map_or(0, |id| id.end_offset);
    if log_start > end_of_newest(&ids) {
        return Err(RecoveryError::Gap { log_start, snapshot_end: end_of_newest(&ids) });
    }
    while let Some(id) = ids.pop() {
        let name = id.file_name();
        match checkpoint::read_full(storage, dir, &name) {
            Ok(content) => return Ok((Replayed::load(id, &content)?, Some(id))),
            Err(error) if !matches!(error, CheckpointError::Io(_)) && log_start <= end_of_newest(&ids) => {
                tracing::error!(
                    "The metadata snapshot {name} in {} is corrupt: {error}. The metadata is loaded from earlier \
                     snapshots and the log instead, so nothing is lost. Check the disk.",
                    dir.display()
                );
            }
            Err(error) => return Err(RecoveryError::Checkpoint { name, error }),
        }
    }
    Ok((Replayed::default(), None))
}

/// Returns the complete batches at the start of `bytes`, ignoring a partial one at the end.
pub(crate) fn complete_batches(mut bytes: &[u8]) -> impl Iterator<Item = (BatchHeader, &[u8])> {
    std::iter::from_fn(move || {
        let header = BatchHeader::parse(bytes).ok()?;
        let (batch, rest) = bytes.split_at_checked(header.size_in_bytes())?;
        bytes = rest;
        Some((header, batch))
    })
}

/// Returns the error for a log without a batch at `offset`.
pub(crate) fn missing(offset: i64) -> RecoveryError {
    RecoveryError::Batch { offset, error: BatchCodecError::Build(io::ErrorKind::UnexpectedEof.into()) }
}
