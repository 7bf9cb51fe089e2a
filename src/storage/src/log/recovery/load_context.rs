//! The inputs for opening a log, and what they prove about the state of its files. Nothing here changes during a load.

use crate::log::config::LogConfig;
use crate::log::error::LogError;
use crate::log::files::{LogFiles, remove_if_exists};
use crate::log::open_files::FileCache;
use crate::log::segment::Segment;
use crate::log::tail::TailCache;
use ottla_base::clock::Now;
use ottla_base::ids::{METADATA_TOPIC_ID, Uuid};
use ottla_base::rng::Rng;
use std::io;
use std::sync::Arc;

/// The inputs for opening a log.
#[derive(Clone, Debug)]
pub struct OpenParams {
    /// Whether the log directory was closed cleanly (`.kafka_cleanshutdown`).
    pub clean_shutdown: bool,
    /// The log's entry in `recovery-point-offset-checkpoint`, or 0.
    pub recovery_point: i64,
    /// The log's entry in `log-start-offset-checkpoint`, or 0.
    pub log_start_offset: i64,
    /// The log's entry in `replication-offset-checkpoint`, or 0. Recovery does not truncate corruption below this
    /// offset.
    pub high_watermark: i64,
    /// The log's entry in `cleaner-offset-checkpoint`, or 0. Gaps below this offset come from compaction and are not
    /// losses, even if the cleanup policy has changed since.
    pub cleaned_offset: i64,
    /// Whether the partition has other replicas, from which the log can refetch what recovery truncates.
    pub is_replicated: bool,
    /// The topic's id, if the log is certainly that topic's (otherwise see [`crate::log::Log::claim`]). Written to
    /// `partition.metadata` when that is missing.
    pub topic_id: Option<Uuid>,
    /// `producer.id.expiration.ms`.
    pub producer_id_expiration_ms: i64,
    /// The node's budget for bytes kept in memory.
    pub cache: Arc<TailCache>,
    /// The log directory's budget for open files of closed segments.
    pub file_cache: Arc<FileCache>,
    /// The source of randomness, for example for `segment.jitter.ms`.
    pub rng: Rng,
}

impl Default for OpenParams {
    fn default() -> OpenParams {
        OpenParams {
            clean_shutdown: true,
            recovery_point: 0,
            log_start_offset: 0,
            high_watermark: 0,
            cleaned_offset: 0,
            is_replicated: false,
            topic_id: None,
            producer_id_expiration_ms: 86_400_000,
            cache: Arc::new(TailCache::new(0)),
            file_cache: Arc::default(),
            rng: Rng::from_seed(0),
        }
    }
}

/// The inputs that all steps of opening a log share.
pub(in crate::log) struct LoadContext<'a> {
    pub config: &'a LogConfig,
    pub params: &'a OpenParams,
    pub now: Now,
    pub label: &'a str,
    pub files: Arc<LogFiles>,
}

impl LoadContext<'_> {
    /// Whether a gap that the manifest does not record is a sign of corruption, and a leader can send the batch after
    /// it again.
    pub(crate) fn has_no_gaps(&self) -> bool {
        self.params.is_replicated && !self.config.compact
    }

    /// Whether the data at `next_offset` had been synced.
    pub(crate) fn was_flushed(&self, next_offset: i64) -> bool {
        self.params.clean_shutdown || (self.knows_recovery_point() && next_offset < self.params.recovery_point)
    }

    /// Whether other replicas have `offset`, and readers may have seen it.
    pub(crate) fn was_committed(&self, offset: i64) -> bool {
        self.params.is_replicated && offset < self.params.high_watermark
    }

    /// Whether the recovery point is meaningful. It is not if it equals the log start offset or lies below it: its
    /// checkpoint may be lost, and deleting records raises it without a flush.
    pub(crate) fn knows_recovery_point(&self) -> bool {
        self.params.recovery_point > self.params.log_start_offset
    }

    /// Returns the index of the first segment that may be unflushed. After an unclean shutdown, it holds the recovery
    /// point.
    pub(crate) fn first_unflushed(&self, segments: &[Arc<Segment>]) -> usize {
        if self.params.clean_shutdown {
            return segments.len();
        }
        segments.partition_point(|s| s.base_offset <= self.params.recovery_point).saturating_sub(1)
    }

    /// Whether the log tracks lost offsets. The quorum does that for the metadata log.
    pub(crate) fn tracks_losses(&self) -> bool {
        self.params.topic_id != Some(METADATA_TOPIC_ID)
    }

    pub(crate) fn io(&self, name: &str, source: io::Error) -> LogError {
        LogError::Storage(self.files.error(name, source))
    }

    pub(crate) fn remove(&self, name: &str) -> Result<(), LogError> {
        remove_if_exists(self.files.storage.as_ref(), &self.files.path(name)).map_err(|e| self.io(name, e))
    }
}
