//! A broker that follows the metadata log without a vote: KRaft's observer, of which the metadata is the only thing that is read.
//!
//! Owner: [`Following`](crate::raft::following::Following), which knows whom to ask. Pure: it says where it stands and takes what the
//! leader answers.
//!
//! Invariants
//! - The state is that of the log up to the leader's high watermark.
//! - The log lies in the broker's own directory, as on a controller, so that a restart goes on from there.
//! - What a leader has called committed in this life is never taken back: records of topics would go with it. A quorum that no longer
//!   has it ends the observer.
//! - Offsets and epochs do not tell one history from another that a quorum has begun since with empty disks. So a leader is first asked for
//!   the last batch once more. If it has another one there, a new life begins anew, and what there was is kept as a stray: it may be the last
//!   copy.
//!
//! Deliberately absent: snapshots of its own. It keeps those that it gets.

use crate::log::{LogError, OffsetAndEpoch};
use crate::log_dirs::names::{DirKind, suffixed_dir_name};
use crate::metadata::{Changes, MetadataImage};
use crate::raft::batches;
use crate::raft::checkpoint::{self, CheckpointError, SnapshotId, Sync};
use crate::raft::format::metadata_partition_dir;
use crate::raft::metadata_log::{KafkaMetadataLog, MetadataLog, MetadataLogConfig, MetadataLogError};
use crate::raft::recovery::{self, RecoveryError, Replayed};
use crate::raft::served_log::ObserverFetch;
use crate::raft::voters::VoterSet;
use bytes::Bytes;
use ottla_base::clock::Now;
use ottla_base::ids::CLUSTER_METADATA_TOPIC;
use ottla_base::rng::Rng;
use ottla_base::storage::Storage;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use thiserror::Error;

/// How many bytes of the log are decoded at a time.
const READ_BYTES: u32 = 1 << 20;

/// Why an observer cannot go on.
#[derive(Debug, Error)]
pub enum ObserverError {
    /// The directory, or a record that does not fit.
    #[error(transparent)]
    Recovery(#[from] RecoveryError),
    /// The log.
    #[error(transparent)]
    Log(#[from] MetadataLogError),
    /// The log, when it was to be cut.
    #[error(transparent)]
    Truncation(#[from] LogError),
    /// A snapshot.
    #[error("the snapshot {name}: {error}")]
    Snapshot { name: String, error: CheckpointError },
    /// The disk.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The quorum has lost what it had committed (`KafkaRaftClient.handleFetchResponse`).
    #[error(
        "the leader requested truncation to offset {end}, which is below the current high watermark {high_watermark}: the controllers have \
         lost metadata that they had committed. The records of this broker's topics are left as they are"
    )]
    TakenBack {
        /// Where the leader's log parts from this one, or ends.
        end: i64,
        /// Everything below had been committed.
        high_watermark: i64,
    },
}

/// See the module.
#[derive(Debug)]
pub struct Observer {
    storage: Arc<dyn Storage>,
    dir: PathBuf,
    config: MetadataLogConfig,
    log: KafkaMetadataLog,
    replayed: Replayed,
    /// The snapshot that the log goes on from.
    snapshot: Option<SnapshotId>,
    /// Where the batch begins that the leader has to show first.
    doubted: Option<i64>,
    /// Everything below was told to be committed in this life.
    high_watermark: i64,
    /// All of the state is new to whoever gets it next.
    is_new: bool,
    /// The state that was given out last.
    published: Arc<MetadataImage>,
}

impl Observer {
    /// Goes on from what `log_dir` (`metadata.log.dir`) holds.
    pub fn open(
        storage: Arc<dyn Storage>,
        log_dir: &Path,
        config: MetadataLogConfig,
        now: Now,
    ) -> Result<Observer, ObserverError> {
        let dir = metadata_partition_dir(log_dir);
        storage.create_dir_all(&dir)?;
        let mut log = KafkaMetadataLog::open(storage.clone(), &dir, config.clone(), 0, now)?;
        recovery::finish_install(&*storage, &dir, &mut log, None, now)?;
        let (replayed, snapshot) = recovery::replay(&*storage, &dir, &mut log)?;
        let doubted = replayed.last_batch;
        let published = Arc::new(MetadataImage::empty());
        Ok(Observer {
            storage,
            dir,
            config,
            log,
            replayed,
            snapshot,
            doubted,
            high_watermark: 0,
            is_new: true,
            published,
        })
    }

    /// Another controller leads, or the same one may have begun anew.
    pub fn doubt(&mut self) {
        self.doubted = self.replayed.last_batch;
    }

    /// What to ask the leader of an epoch.
    pub fn question(&self, leader_epoch: i32) -> ObserverFetch {
        let Some(offset) = self.doubted else {
            let (offset, last_epoch) = self.position();
            return ObserverFetch { leader_epoch, offset, last_epoch: last_epoch.unwrap_or(0) };
        };
        let before = self.log.epoch_at(offset - 1).or(self.snapshot.map(|id| id.epoch));
        ObserverFetch { leader_epoch, offset, last_epoch: before.unwrap_or(0) }
    }

    /// The next offset that it needs, and the epoch of its last batch; `None` when it has none.
    pub fn position(&self) -> (i64, Option<i32>) {
        let end = self.log.end_offset();
        // With nothing behind the snapshot yet the log knows no epoch; the state does.
        let of_state = self.replayed.loader.image().provenance().last_contained_epoch;
        (end, (end > 0).then(|| self.log.last_epoch().max(of_state)))
    }

    /// The voters, where they are in the log.
    pub fn voters(&self) -> &VoterSet {
        &self.replayed.control.voters
    }

    /// `kraft.version`.
    pub fn kraft_version(&self) -> i16 {
        self.replayed.control.kraft_version
    }

    /// Takes over batches that follow its own, and everything that is committed by now.
    pub fn on_fetched(&mut self, records: &Bytes, high_watermark: i64, now: Now) -> Result<(), ObserverError> {
        if let Some(offset) = self.doubted.take() {
            let own = self.log.read(offset, 1)?;
            return if records.starts_with(&own) { Ok(()) } else { self.part_at(offset, now) };
        }
        if !records.is_empty() {
            self.log.append(records, now)?;
        }
        let committed = high_watermark.min(self.log.end_offset());
        self.high_watermark = self.high_watermark.max(committed);
        self.replay_to(committed)
    }

    fn replay_to(&mut self, end: i64) -> Result<(), ObserverError> {
        while self.replayed.loader.image().last_offset() + 1 < end {
            let next = self.replayed.loader.image().last_offset() + 1;
            let bytes = self.log.read(next, READ_BYTES)?;
            let mut rest = &bytes[..];
            while let Ok((batch, size)) = batches::decode_batch(rest)
                && batch.last_offset < end
            {
                if batch.last_offset >= next {
                    self.replayed.batch(&batch)?;
                }
                rest = rest.get(size..).unwrap_or_default();
            }
            if self.replayed.loader.image().last_offset() + 1 == next {
                // A batch that is not committed as a whole.
                break;
            }
        }
        Ok(())
    }

    /// The leader's log parts from this one: its end of the epoch that was asked for.
    pub fn on_diverging(&mut self, theirs: OffsetAndEpoch, now: Now) -> Result<(), ObserverError> {
        let ours = self.log.log().end_offset_for_epoch(theirs.epoch);
        let end = ours.map_or(theirs.offset, |ours| ours.offset.min(theirs.offset));
        self.part_at(end, now)
    }

    fn part_at(&mut self, end: i64, now: Now) -> Result<(), ObserverError> {
        self.may_go_back_to(end)?;
        if self.replayed.loader.image().last_offset() < end {
            // Apache Kafka's controllers also show what is not committed yet.
            self.log.log().truncate_to(end, now)?;
            self.log.log().sync_truncation().map_err(LogError::from)?;
            return Ok(());
        }
        // Of a former life, in which the quorum had another history.
        let name =
            suffixed_dir_name(CLUSTER_METADATA_TOPIC, 0, DirKind::Stray, &mut Rng::from_seed(now.wall_ms as u64));
        tracing::warn!(
            "The quorum has other metadata from offset {end} on than it had told before. What it had told is kept as {name}."
        );
        self.log.log().rename_dir(&name).map_err(LogError::from)?;
        let log_dir = self.dir.parent().unwrap_or(&self.dir).to_owned();
        let published = Arc::clone(&self.published);
        *self = Observer { published, ..Observer::open(self.storage.clone(), &log_dir, self.config.clone(), now)? };
        Ok(())
    }

    /// Takes over a snapshot of the leader's, in place of a log that does not go back as far.
    pub fn on_snapshot(&mut self, id: SnapshotId, bytes: &Bytes, now: Now) -> Result<(), ObserverError> {
        self.may_go_back_to(id.end_offset)?;
        let name = id.file_name();
        let failed = |error| ObserverError::Snapshot { name: name.clone(), error };
        let content = checkpoint::decode(bytes).map_err(failed)?;
        let replayed = Replayed::of_checkpoint(id, &content)?;
        checkpoint::write(&*self.storage, &self.dir, &name, bytes, Sync::FileAndName).map_err(failed)?;
        self.log.start_at(id.end_offset, now)?;
        for old in checkpoint::list(&*self.storage, &self.dir)?.into_iter().filter(|old| *old != id) {
            self.storage.remove_file(&self.dir.join(old.file_name()))?;
        }
        self.high_watermark = self.high_watermark.max(id.end_offset);
        (self.snapshot, self.doubted) = (Some(id), None);
        (self.replayed, self.is_new) = (replayed, true);
        Ok(())
    }

    fn may_go_back_to(&self, end: i64) -> Result<(), ObserverError> {
        let high_watermark = self.high_watermark;
        if end < high_watermark { Err(ObserverError::TakenBack { end, high_watermark }) } else { Ok(()) }
    }

    /// The state and what has changed in it, if it has since the last call.
    pub fn publish(&mut self) -> Option<(Arc<MetadataImage>, Changes)> {
        let last_offset = self.replayed.loader.image().last_offset();
        if !self.is_new && last_offset == self.published.last_offset() {
            return None;
        }
        let (image, mut changes) = self.replayed.loader.publish()?;
        if std::mem::take(&mut self.is_new) {
            changes = Changes::between(&self.published, &image);
        }
        self.published = Arc::clone(&image);
        Some((image, changes))
    }

    /// Leaves the directory as a clean stop does.
    pub fn close(&mut self, now: Now) -> Result<(), ObserverError> {
        Ok(self.log.close(now)?)
    }
}
