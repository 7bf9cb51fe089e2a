//! Maintains an observer's auxiliary files as Apache Kafka's broker does: snapshots (`SnapshotGenerator`), their
//! retention (`KafkaRaftLog.maybeClean`), and `quorum-state`. One more file records the offset up to which the log is
//! known to be committed.
//!
//! Owner: [`Following`](crate::raft::following::Following).
//!
//! Invariants
//! - Nothing here is needed to follow the quorum. A failed write is skipped, and retried later.
//! - A snapshot holds only committed state, and is synced before the log that it covers is deleted. The log is not
//!   synced first. If it ends before the snapshot after a power failure, it restarts at the snapshot.

use crate::raft::batches::{self, Payload};
use crate::raft::checkpoint::{self, CheckpointError, SnapshotConfig, SnapshotId, Sync};
use crate::raft::following::Leader;
use crate::raft::format::metadata_partition_dir;
use crate::raft::metadata_log::{MetadataLog, MetadataLogConfig};
use crate::raft::observer::{Observer, ObserverError};
use crate::raft::quorum_state::{self, QuorumState};
use ottla_base::clock::Now;
use ottla_base::ids::Uuid;
use ottla_disk::{OpenMode, Storage};
use ottla_record::control::ControlRecord;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Holds the committed end offset as 20 digits. The file is never synced, because an older value is still correct.
/// Apache Kafka ignores it.
const COMMITTED_FILE: &str = "ottla-committed";
/// Syncs are postponed for this long after a leader is found, so that they do not delay a startup or a failover.
const SYNC_DELAY_MS: u64 = 1_000;
/// The delay before a failed write is retried.
const RETRY_MS: u64 = 60_000;
/// An upper bound on the size of a snapshot's first batch, including all voters.
const HEADER_BYTES_MAX: usize = 64 << 10;

#[derive(Clone, Debug, Default)]
pub struct UpkeepConfig {
    /// When snapshots are written.
    pub snapshots: SnapshotConfig,
    /// The retention of snapshots and of the log that they cover.
    pub log: MetadataLogConfig,
    /// Node ids of `controller.quorum.voters`.
    pub static_voters: Vec<i32>,
}

/// Maintains the snapshots and the other files beside an observer's log.
#[derive(Debug)]
pub struct Upkeep {
    disk: Arc<dyn Storage>,
    dir: PathBuf,
    config: UpkeepConfig,
    /// Id and epoch of the last leader that was known.
    leader: Option<(i32, i32)>,
    /// Nothing is synced before this time.
    pause_until_ms: u64,
    next_snapshot_ms: u64,
    written_state: Option<String>,
    written_committed_end: i64,
}

impl Upkeep {
    /// Creates the upkeep for `log_dir` (`metadata.log.dir`). `disk` must fail a write when it is full, and not wait
    /// for space.
    pub fn new(disk: Arc<dyn Storage>, log_dir: &Path, config: UpkeepConfig, now: Now) -> Upkeep {
        Upkeep {
            disk,
            dir: metadata_partition_dir(log_dir),
            leader: None,
            pause_until_ms: 0,
            next_snapshot_ms: now.mono_ms.saturating_add(config.snapshots.interval_ms),
            config,
            written_state: None,
            written_committed_end: 0,
        }
    }

    /// Writes the files that are due. Only errors of the log itself are returned, and they are fatal.
    pub(super) fn run(&mut self, observer: &mut Observer, leader: &Leader, now: Now) -> Result<(), ObserverError> {
        if observer.committed_end != self.written_committed_end {
            self.written_committed_end = observer.committed_end;
            let text = format!("{:020}\n", observer.committed_end);
            let file = self.disk.open(&self.dir.join(COMMITTED_FILE), OpenMode::Create);
            // If this write fails, a history that the quorum has lost may be truncated instead of kept as a stray
            // directory.
            let _ = file.and_then(|file| file.write_all_at(text.as_bytes(), 0));
        }
        if leader.id >= 0 && self.leader.replace((leader.id, leader.epoch)) != Some((leader.id, leader.epoch)) {
            self.pause_until_ms = self.pause_until_ms.max(now.mono_ms + SYNC_DELAY_MS);
        }
        if now.mono_ms < self.pause_until_ms {
            return Ok(());
        }
        if let Err(error) = self.write_quorum_state(observer) {
            self.retry_later(quorum_state::FILE_NAME, &error, now);
        }
        if !self.is_snapshot_due(observer, now) {
            return Ok(());
        }
        match self.write_snapshot(observer, now).and_then(|()| Ok(self.remove_old_snapshots(observer, now)?)) {
            Ok(Some(start)) => observer.log.trim_to(start, now)?,
            Ok(None) => {}
            Err(error) => {
                // Listing removes the partial file, which may be what fills the disk.
                let _ = checkpoint::list(&*self.disk, &self.dir);
                self.retry_later("a snapshot", &error, now);
            }
        }
        Ok(())
    }

    /// Writes `quorum-state` if that was postponed.
    pub(super) fn close(&mut self, observer: &Observer, now: Now) {
        if let Err(error) = self.write_quorum_state(observer) {
            self.retry_later(quorum_state::FILE_NAME, &error, now);
        }
    }

    fn retry_later(&mut self, what: &str, error: &dyn std::fmt::Display, now: Now) {
        tracing::warn!(
            "Cannot write {what} in {}: {error}. The broker does not need it to follow the metadata log, and retries \
             later. Check the disk's free space and permissions.",
            self.dir.display()
        );
        self.pause_until_ms = now.mono_ms + RETRY_MS;
    }

    /// Writes and syncs `quorum-state`: Apache Kafka does not start on a file that a power failure has left empty.
    fn write_quorum_state(&mut self, observer: &Observer) -> io::Result<()> {
        let Some((leader_id, leader_epoch)) = self.leader else { return Ok(()) };
        let current_voters = self.config.static_voters.clone();
        let state =
            QuorumState { leader_id, leader_epoch, voted_id: -1, voted_directory_id: Uuid::nil(), current_voters };
        let text = state.to_file(observer.kraft_version().min(1));
        if self.written_state.as_ref() != Some(&text) {
            let path = self.dir.join(quorum_state::FILE_NAME);
            if !self.disk.read(&path).is_ok_and(|found| found == text.as_bytes()) {
                self.disk.write_atomically(&path, text.as_bytes())?;
            }
            self.written_state = Some(text);
        }
        Ok(())
    }

    fn is_snapshot_due(&self, observer: &Observer, now: Now) -> bool {
        let loader = &observer.replayed.loader;
        let bytes = observer.bytes_since_snapshot;
        let is_time = self.config.snapshots.interval_ms > 0 && now.mono_ms >= self.next_snapshot_ms;
        (bytes > self.config.snapshots.bytes_max || is_time && bytes > 0)
            && loader.image().metadata_version().is_some()
            && loader.transaction_start_offset().is_none()
    }

    fn write_snapshot(&mut self, observer: &mut Observer, now: Now) -> Result<(), CheckpointError> {
        let image = observer.replayed.loader.image();
        let control = &observer.replayed.control;
        let last = image.provenance();
        let id = SnapshotId { end_offset: last.last_contained_offset + 1, epoch: last.last_contained_epoch };
        let voters = (control.kraft_version >= 1).then_some(&control.voters);
        let bytes = checkpoint::encode_image(image, voters, now.wall_ms)?;
        checkpoint::write(&*self.disk, &self.dir, &id.file_name(), &bytes, Sync::FileAndName)?;
        tracing::info!("Generated the snapshot {} of {} bytes.", id.file_name(), bytes.len());
        observer.snapshot = Some(id);
        observer.bytes_since_snapshot = 0;
        self.next_snapshot_ms = now.mono_ms.saturating_add(self.config.snapshots.interval_ms);
        Ok(())
    }

    /// Removes the oldest snapshots while they are too old, or too large together with the log. The newest stays.
    /// Returns the new log start offset if any was removed.
    fn remove_old_snapshots(&self, observer: &mut Observer, now: Now) -> io::Result<Option<i64>> {
        let ids = checkpoint::list(&*self.disk, &self.dir)?;
        let found = ids.iter().map(|id| self.size_and_time(*id)).collect::<io::Result<Vec<_>>>()?;
        let mut bytes = observer.log.snapshot().size() + found.iter().map(|(size, _)| size).sum::<u64>();
        let MetadataLogConfig { retention_bytes, retention_ms, .. } = self.config.log;
        let mut start = None;
        for ((id, next), (size, last_ms)) in ids.iter().zip(ids.iter().skip(1)).zip(found) {
            let is_too_large = u64::try_from(retention_bytes).is_ok_and(|max| bytes > max);
            let is_too_old = retention_ms >= 0 && now.wall_ms.saturating_sub(last_ms) > retention_ms;
            if !is_too_large && !is_too_old {
                break;
            }
            self.disk.remove_file(&self.dir.join(id.file_name()))?;
            bytes -= size;
            start = Some(next.end_offset);
        }
        Ok(start)
    }

    /// Returns a snapshot's size and the timestamp of its last record. The timestamp is 0 if the header is unreadable.
    fn size_and_time(&self, id: SnapshotId) -> io::Result<(u64, i64)> {
        let file = self.disk.open(&self.dir.join(id.file_name()), OpenMode::Read)?;
        let size = file.len()?;
        let mut head = vec![0; usize::try_from(size).unwrap_or(usize::MAX).min(HEADER_BYTES_MAX)];
        file.read_exact_at(&mut head, 0)?;
        if let Ok((batch, _)) = batches::decode_batch(&head)
            && let Payload::Control(records) = batch.payload
            && let Some(ControlRecord::SnapshotHeader(header)) = records.first()
        {
            return Ok((size, header.last_contained_log_timestamp));
        }
        Ok((size, 0))
    }
}

/// Reads the committed end offset that an earlier process noted in `dir`; 0 if there is none.
pub(super) fn read_committed_end(storage: &dyn Storage, dir: &Path) -> i64 {
    let text = storage.read(&dir.join(COMMITTED_FILE)).unwrap_or_default();
    String::from_utf8_lossy(&text).strip_suffix('\n').and_then(|digits| digits.parse().ok()).unwrap_or(0)
}
