//! The metadata log as a controller serves it to observers: brokers that follow it without a vote
//! (`KafkaRaftClient.tryCompleteFetchRequest`).
//!
//! The controller's thread publishes a [`ServedLog`], and Fetch handlers read it on other threads, also while the
//! controller's thread is stalled.
//!
//! Invariants
//! - Only the active controller serves the log, once it has committed an entry of its own term. It serves only
//!   committed records.
//! - A controller whose thread is stalled reports no leader: the others may have elected a new one.

use crate::raft::checkpoint::SnapshotId;
use bytes::Bytes;
use ottla_base::errors::KafkaError;
use ottla_storage::log::{LogSnapshot, OffsetAndEpoch, ReadError};
use std::cmp::Ordering;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering as Atomic};

/// When the controller's thread last ran its loop, or was seen computing. With several voters that happens at least
/// once for each heartbeat.
#[derive(Clone, Debug, Default)]
pub struct LastPoll {
    ran_ms: Arc<AtomicU64>,
    /// When the thread last missed raft's ticks, or 0 if it never has.
    late_ms: Arc<AtomicU64>,
}

impl LastPoll {
    /// Notes that the controller's thread runs at `mono_ms`.
    pub fn record(&self, mono_ms: u64) {
        self.ran_ms.fetch_max(mono_ms, Atomic::Release);
    }

    /// Notes that the thread is missing raft's ticks at `mono_ms`, so that it would not notice the loss of its quorum.
    pub fn record_late(&self, mono_ms: u64) {
        self.late_ms.fetch_max(mono_ms, Atomic::Release);
    }

    fn was_late_within(&self, span_ms: u64, mono_ms: u64) -> bool {
        let late_ms = self.late_ms.load(Atomic::Acquire);
        late_ms > 0 && mono_ms.saturating_sub(late_ms) <= span_ms
    }

    fn last_ms(&self) -> u64 {
        self.ran_ms.load(Atomic::Acquire)
    }
}

/// The committed metadata log and the quorum's leader at one moment.
#[derive(Clone, Debug)]
pub struct ServedLog {
    /// The committed log.
    pub log: Arc<LogSnapshot>,
    /// The newest snapshot.
    pub snapshot: Option<SnapshotId>,
    /// The leader's node id, or −1 if no leader is known.
    pub leader_id: i32,
    pub epoch: i32,
    /// Whether this controller leads and has committed an entry of its term, so that nothing it serves can be rolled
    /// back.
    pub is_served: bool,
    /// Shows whether the thread that publishes this view still runs.
    pub last_poll: LastPoll,
    /// How long the controller's thread may go without a poll before another controller may have been elected. `None`
    /// if there is no other voter.
    pub silence_ms_max: Option<u64>,
}

/// An observer's fetch of the metadata log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ObserverFetch {
    /// The leader epoch that the observer knows.
    pub leader_epoch: i32,
    /// The next offset that the observer needs.
    pub offset: i64,
    /// The epoch of the observer's last batch.
    pub last_epoch: i32,
    /// The high watermark that the observer knows. A leader with a higher one responds immediately (KIP-1166).
    pub high_watermark: i64,
}

/// The response to an [`ObserverFetch`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ObserverFetchResult {
    /// The records from the fetch offset on.
    Records {
        /// Complete batches, except that the last may be partial.
        records: Bytes,
        /// The offset below which all records are committed.
        high_watermark: i64,
    },
    /// The logs diverge: the last epoch that both may have, and where it ends in this log.
    Diverging(OffsetAndEpoch),
    /// The log does not reach back to the fetch offset: the observer has to read this snapshot first.
    Snapshot(SnapshotId),
}

impl ServedLog {
    /// Returns the leader's id, or −1 if none is known or the controller thread is stalled at `mono_ms`.
    pub(crate) fn leader_id(&self, mono_ms: u64) -> i32 {
        let silence_ms = mono_ms.saturating_sub(self.last_poll.last_ms());
        if self.silence_ms_max.is_some_and(|max| silence_ms > max) { -1 } else { self.leader_id }
    }

    /// Returns the leader's id for an observer that knows `leader_epoch`.
    ///
    /// An observer that keeps hearing of a leader of an earlier epoch concludes that the quorum has lost its metadata,
    /// and stops. A controller that has been too busy to notice a new election therefore reports no leader to it.
    pub fn leader_id_for(&self, leader_epoch: i32, mono_ms: u64) -> i32 {
        let is_unsure = self.silence_ms_max.is_some_and(|max| self.last_poll.was_late_within(max, mono_ms));
        if leader_epoch > self.epoch && is_unsure { -1 } else { self.leader_id(mono_ms) }
    }

    /// Serves a fetch at `mono_ms`, with about `bytes_max` bytes of records.
    pub fn read(
        &self,
        request: &ObserverFetch,
        bytes_max: u32,
        mono_ms: u64,
    ) -> Result<ObserverFetchResult, KafkaError> {
        if request.leader_epoch.min(request.last_epoch) < 0 || request.offset < 0 {
            return Err(KafkaError::InvalidRequest);
        }
        match request.leader_epoch.cmp(&self.epoch) {
            Ordering::Less => return Err(KafkaError::FencedLeaderEpoch),
            Ordering::Greater => return Err(KafkaError::UnknownLeaderEpoch),
            Ordering::Equal if !self.is_served || self.leader_id(mono_ms) < 0 => {
                return Err(KafkaError::NotLeaderOrFollower);
            }
            Ordering::Equal => {}
        }
        if let Some(elsewhere) = self.redirect(request) {
            return Ok(elsewhere);
        }
        let high_watermark = self.log.log_end_offset;
        let read = || -> Result<Bytes, ReadError> {
            Ok(self.log.read(request.offset, bytes_max, high_watermark, true)?.read_all()?)
        };
        match read() {
            Ok(records) => Ok(ObserverFetchResult::Records { records, high_watermark }),
            // The log has just been trimmed. The observer retries, and the next view redirects it to a snapshot.
            Err(ReadError::Storage(_)) if self.log.is_outdated() => Err(KafkaError::KafkaStorageError),
            Err(error) => {
                tracing::error!(
                    "Cannot read the metadata log at offset {}: {error}. The broker that fetches it gets \
                     KAFKA_STORAGE_ERROR, and retries. If this continues, check this controller's disk.",
                    request.offset
                );
                Err(KafkaError::KafkaStorageError)
            }
        }
    }

    /// The snapshot or diverging epoch for an observer that cannot continue from its fetch offset
    /// (`ReplicatedLog.validateOffsetAndEpoch`).
    fn redirect(&self, request: &ObserverFetch) -> Option<ObserverFetchResult> {
        let offset = request.offset;
        let epoch = request.last_epoch;
        let snapshot = self.snapshot.filter(|id| id.end_offset > 0);
        let start = self.log.log_start_offset;
        if let Some(id) = snapshot.filter(|id| epoch > id.epoch && (1..start).contains(&offset)) {
            // The observer's last records were never committed. Make it truncate them first, because a Kafka broker
            // accepts no snapshot while its log ends in a later epoch.
            return Some(ObserverFetchResult::Diverging(OffsetAndEpoch { offset: id.end_offset, epoch: id.epoch }));
        }
        // If the log starts at the snapshot, the end offset of an older epoch is unknown.
        if let Some(id) = snapshot
            && (offset == 0 || offset < start || epoch < id.epoch && (offset < id.end_offset || start == id.end_offset))
        {
            return Some(ObserverFetchResult::Snapshot(id));
        }
        if offset == 0 {
            return None;
        }
        let mut end = self.log.end_offset_for_epoch(epoch).unwrap_or(OffsetAndEpoch { offset: 0, epoch: 0 });
        if let Some(id) = snapshot.filter(|id| id.end_offset == end.offset) {
            // A log that starts after a snapshot does not know earlier epochs and echoes the requested one, so cap it
            // at the snapshot's epoch (`KafkaRaftLog.endOffsetForEpoch`).
            end.epoch = end.epoch.min(id.epoch);
        }
        match snapshot {
            _ if end.epoch == epoch && end.offset >= offset => None,
            // The observer has just loaded this snapshot, whose epoch may not be in the log.
            Some(id) if (id.end_offset, id.epoch) == (offset, epoch) => None,
            // The logs diverge below this log's start, so truncating would not let the observer continue.
            Some(id) if end.offset < self.log.log_start_offset => Some(ObserverFetchResult::Snapshot(id)),
            _ => Some(ObserverFetchResult::Diverging(end)),
        }
    }
}
