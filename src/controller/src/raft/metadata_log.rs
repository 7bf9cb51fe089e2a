//! The metadata log, `__cluster_metadata-0`, which stores committed batches. A small trait hides the file layout from
//! the quorum.

use bytes::Bytes;
use ottla_base::clock::Now;
use ottla_base::ids::METADATA_TOPIC_ID;
use ottla_base::rng::Rng;
use ottla_disk::Storage;
use ottla_storage::log::{FlushToken, LogConfig, LogEffect, LogSnapshot, OpenParams, TailCache};
use std::fmt::Debug;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use thiserror::Error;

/// A failure of the metadata log, which stops the node.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("the metadata log: {0}")]
pub struct MetadataLogError(pub String);

/// The metadata log of this node. Owned by the controller thread.
pub trait MetadataLog: Send + Debug {
    fn start_offset(&self) -> i64;
    fn end_offset(&self) -> i64;
    /// Leader epoch of its last batch; 0 when it is empty.
    fn last_epoch(&self) -> i32;
    /// Returns the offset below which the log is synced.
    fn flushed_offset(&self) -> i64;
    /// Appends one complete batch whose base offset is the end offset.
    fn append(&mut self, batch: &Bytes, now: Now) -> Result<(), MetadataLogError>;
    /// Reads about `max_bytes` of complete batches from `offset`, which must start a batch. The result is empty at the
    /// log's end.
    fn read(&mut self, offset: i64, max_bytes: u32) -> Result<Bytes, MetadataLogError>;
    /// Returns an immutable view of the log for readers on other threads.
    fn snapshot(&mut self) -> Arc<LogSnapshot>;
    /// Syncs the whole log.
    fn flush(&mut self, now: Now) -> Result<(), MetadataLogError>;
    /// Deletes what a snapshot up to `offset` covers, as far as retention allows. `last_ms` is the time of the last
    /// record below `offset`, if known.
    fn retain_from(&mut self, offset: i64, last_ms: Option<i64>, now: Now) -> Result<(), MetadataLogError>;
    /// Discards the log and restarts it at `offset`, where a snapshot ends.
    fn start_at(&mut self, offset: i64, now: Now) -> Result<(), MetadataLogError>;
    /// Syncs the log and leaves it as a clean shutdown does.
    fn close(&mut self, now: Now) -> Result<(), MetadataLogError>;
}

#[derive(Clone, Debug)]
pub struct MetadataLogConfig {
    /// `metadata.log.segment.bytes`.
    pub segment_bytes: u32,
    /// `metadata.log.segment.ms`.
    pub segment_ms: i64,
    /// `metadata.max.retention.bytes`. A negative value means no limit.
    pub retention_bytes: i64,
    /// `metadata.max.retention.ms`. A negative value means no limit.
    pub retention_ms: i64,
    /// The size of the in-memory cache of recent batches for observers.
    pub cache_bytes: usize,
}

impl Default for MetadataLogConfig {
    fn default() -> MetadataLogConfig {
        MetadataLogConfig {
            segment_bytes: 1 << 30,
            segment_ms: 7 * 24 * 3_600_000,
            retention_bytes: 100 << 20,
            retention_ms: 7 * 24 * 3_600_000,
            // There are no observers yet.
            cache_bytes: 0,
        }
    }
}

/// `__cluster_metadata-0` in Kafka's log format.
#[derive(Debug)]
pub(crate) struct KafkaMetadataLog {
    log: ottla_storage::log::Log,
    storage: Arc<dyn Storage>,
    config: MetadataLogConfig,
}

impl KafkaMetadataLog {
    /// Opens or creates the log in `dir`. Records below `kept_end` were flushed, and are not truncated even if they are
    /// corrupt. Every later batch is validated.
    pub(crate) fn open(
        storage: Arc<dyn Storage>,
        dir: &Path,
        config: MetadataLogConfig,
        kept_end: i64,
        now: Now,
    ) -> Result<KafkaMetadataLog, MetadataLogError> {
        let log_config = LogConfig {
            segment_bytes: config.segment_bytes,
            segment_ms: config.segment_ms,
            // The quorum's leader has already limited the batch size.
            max_message_bytes: i32::MAX,
            // Records are deleted only once a snapshot covers them, by advancing the log start offset.
            delete: false,
            ..LogConfig::default()
        };
        let params = OpenParams {
            clean_shutdown: false,
            recovery_point: kept_end,
            topic_id: Some(METADATA_TOPIC_ID),
            cache: Arc::new(TailCache::new(config.cache_bytes)),
            rng: Rng::from_seed(0),
            ..OpenParams::default()
        };
        let log = ottla_storage::log::Log::open(storage.clone(), dir, log_config, params, now).map_err(failed)?;
        let mut log = KafkaMetadataLog { log, storage, config };
        log.run_effects(now)?;
        Ok(log)
    }

    /// The log itself, for readers: observers fetch from its snapshot.
    pub(crate) fn log(&mut self) -> &mut ottla_storage::log::Log {
        &mut self.log
    }

    /// Leader epoch of the batch with `offset`, where the log knows it.
    pub(crate) fn epoch_at(&self, offset: i64) -> Option<i32> {
        self.log.epochs().epoch_for_offset(offset)
    }

    /// Advances the log start offset to `offset`, where a snapshot ends, and deletes the segments before it.
    pub(crate) fn trim_to(&mut self, offset: i64, now: Now) -> Result<(), MetadataLogError> {
        self.log.set_high_watermark(self.log.log_end_offset());
        self.log.increment_log_start_offset(offset).map_err(failed)?;
        self.log.delete_old_segments(now).map_err(failed)?;
        self.run_effects(now)
    }

    /// Runs the log's effects inline, since no other task knows this log.
    fn run_effects(&mut self, now: Now) -> Result<(), MetadataLogError> {
        for effect in self.log.take_effects() {
            match effect {
                LogEffect::Flush(request) => {
                    request.run().map_err(failed)?;
                    self.on_flushed(request.token(), now);
                }
                LogEffect::DeleteFiles { paths, .. } => self.delete(&paths),
            }
        }
        Ok(())
    }

    fn on_flushed(&mut self, token: FlushToken, now: Now) {
        self.log.on_flushed(token, now);
    }

    fn delete(&self, paths: &[PathBuf]) {
        for path in paths {
            if let Err(error) = self.storage.remove_file(path) {
                tracing::warn!(
                    "Cannot delete the obsolete metadata log file {}: {error}. It is no longer used, but takes disk \
                     space. Check the disk and its permissions.",
                    path.display()
                );
            }
        }
    }
}

fn failed(error: impl std::fmt::Display) -> MetadataLogError {
    MetadataLogError(error.to_string())
}

impl MetadataLog for KafkaMetadataLog {
    fn start_offset(&self) -> i64 {
        self.log.log_start_offset()
    }

    fn end_offset(&self) -> i64 {
        self.log.log_end_offset()
    }

    fn last_epoch(&self) -> i32 {
        self.log.latest_epoch().unwrap_or(0)
    }

    fn flushed_offset(&self) -> i64 {
        self.log.recovery_point()
    }

    fn append(&mut self, batch: &Bytes, now: Now) -> Result<(), MetadataLogError> {
        self.log.append_as_follower(batch, i32::MAX, now).map_err(failed)?;
        self.log.set_high_watermark(self.log.log_end_offset());
        self.run_effects(now)
    }

    fn read(&mut self, offset: i64, max_bytes: u32) -> Result<Bytes, MetadataLogError> {
        let end = self.log.log_end_offset();
        let plan = self.log.snapshot().read(offset, max_bytes, end, true).map_err(failed)?;
        plan.read_all().map_err(failed)
    }

    fn snapshot(&mut self) -> Arc<LogSnapshot> {
        self.log.snapshot()
    }

    fn flush(&mut self, now: Now) -> Result<(), MetadataLogError> {
        if let Some(request) = self.log.flush_request(self.log.log_end_offset()).map_err(failed)? {
            request.run().map_err(failed)?;
            self.on_flushed(request.token(), now);
        }
        Ok(())
    }

    fn retain_from(&mut self, offset: i64, last_ms: Option<i64>, now: Now) -> Result<(), MetadataLogError> {
        let limit = u64::try_from(self.config.retention_bytes);
        let too_large = limit.is_ok_and(|limit| self.log.snapshot().size() > limit);
        let age_ms_max = self.config.retention_ms;
        let too_old = age_ms_max >= 0 && last_ms.is_some_and(|ms| now.wall_ms.saturating_sub(ms) > age_ms_max);
        if too_large || too_old {
            return self.trim_to(offset, now);
        }
        // A controller keeps only two snapshots. If the metadata changes often, neither of them is ever too old.
        let expired_end = self.log.snapshot().expired_end(offset, age_ms_max, now.wall_ms);
        expired_end.map_or(Ok(()), |end| self.trim_to(end, now))
    }

    fn start_at(&mut self, offset: i64, now: Now) -> Result<(), MetadataLogError> {
        self.log.truncate_fully_and_start_at(offset, None, now).map_err(failed)?;
        self.run_effects(now)
    }

    fn close(&mut self, now: Now) -> Result<(), MetadataLogError> {
        self.log.close_clean(now).map_err(failed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_disk::SimStorage;
    use ottla_record::batch::BatchBuilder;

    #[test]
    fn old_segments_expire_although_every_snapshot_is_recent() {
        let at = |seconds: i64| Now { mono_ms: seconds as u64 * 1000, wall_ms: (1 + seconds) * 1000, ahead_ms: 0 };
        let config = MetadataLogConfig { segment_ms: 1, retention_ms: 4_500, ..MetadataLogConfig::default() };
        let mut log = KafkaMetadataLog::open(Arc::new(SimStorage::new()), Path::new("/log"), config, 0, at(0)).unwrap();
        for offset in 0..30 {
            let now = at(offset);
            let mut batch = BatchBuilder::new(offset);
            batch.partition_leader_epoch(1).append_kv(now.wall_ms, None, Some(b"change"));
            log.append(&batch.build().unwrap(), now).unwrap();
            log.retain_from(offset, Some(now.wall_ms - 1000), now).unwrap();
            assert_eq!(log.start_offset(), (offset - 4).max(0));
        }
        assert_eq!(log.snapshot().segment_count(), 5);
        log.retain_from(27, None, at(100)).unwrap();
        assert_eq!(log.start_offset(), 27, "records after the snapshot stay, however old they are");
    }
}
