//! The topic configuration that a log obeys, parsed to numbers. Defaults are Kafka's; the broker's table of
//! definitions is elsewhere.

use ottla_config::topic::Tiering;
use ottla_record::batch::TimestampType;

/// The topic's settings, in milliseconds and bytes.
#[derive(Clone, Debug, PartialEq)]
pub struct LogConfig {
    /// `segment.bytes`.
    pub segment_bytes: u32,
    /// `segment.ms`.
    pub segment_ms: i64,
    /// `segment.jitter.ms`.
    pub segment_jitter_ms: i64,
    /// `segment.index.bytes`.
    pub segment_index_bytes: u32,
    /// `index.interval.bytes`.
    pub index_interval_bytes: u32,
    /// `retention.ms`. A negative value means no limit.
    pub retention_ms: i64,
    /// `retention.bytes`. A negative value means no limit.
    pub retention_bytes: i64,
    /// `file.delete.delay.ms`.
    pub file_delete_delay_ms: u64,
    /// `flush.messages`.
    pub flush_messages: i64,
    /// `flush.ms`.
    pub flush_ms: i64,
    /// `max.message.bytes`.
    pub max_message_bytes: i32,
    /// Whether `cleanup.policy` contains `delete`.
    pub delete: bool,
    /// Whether `cleanup.policy` contains `compact`.
    pub compact: bool,
    /// `delete.retention.ms`.
    pub delete_retention_ms: i64,
    /// `min.compaction.lag.ms`.
    pub min_compaction_lag_ms: i64,
    /// `max.compaction.lag.ms`.
    pub max_compaction_lag_ms: i64,
    /// `min.cleanable.dirty.ratio`.
    pub min_cleanable_dirty_ratio: f64,
    /// `message.timestamp.type`.
    pub timestamp_type: TimestampType,
    /// `message.timestamp.before.max.ms`.
    pub timestamp_before_max_ms: i64,
    /// `message.timestamp.after.max.ms`.
    pub timestamp_after_max_ms: i64,
    /// `preallocate`. Accepted without effect: files grow as they are written.
    pub preallocate: bool,
    /// The tiered storage settings, if `remote.storage.enable` is set. The log may then start below its first local
    /// segment.
    pub tiering: Option<Tiering>,
}

impl Default for LogConfig {
    fn default() -> LogConfig {
        LogConfig {
            segment_bytes: 1 << 30,
            segment_ms: 7 * 24 * 3_600_000,
            segment_jitter_ms: 0,
            segment_index_bytes: 10 << 20,
            index_interval_bytes: 4096,
            retention_ms: 7 * 24 * 3_600_000,
            retention_bytes: -1,
            file_delete_delay_ms: 60_000,
            flush_messages: i64::MAX,
            flush_ms: i64::MAX,
            max_message_bytes: 1_048_588,
            delete: true,
            compact: false,
            delete_retention_ms: 24 * 3_600_000,
            min_compaction_lag_ms: 0,
            max_compaction_lag_ms: i64::MAX,
            min_cleanable_dirty_ratio: 0.5,
            timestamp_type: TimestampType::CreateTime,
            timestamp_before_max_ms: i64::MAX,
            timestamp_after_max_ms: 3_600_000,
            preallocate: false,
            tiering: None,
        }
    }
}

impl LogConfig {
    /// Returns the age at which a segment is rolled. For a compacted topic, `max.compaction.lag.ms` also limits it
    /// (`LogConfig.maxSegmentMs`).
    pub(crate) fn max_segment_ms(&self) -> i64 {
        if self.compact && self.max_compaction_lag_ms > 0 {
            self.max_compaction_lag_ms.min(self.segment_ms)
        } else {
            self.segment_ms
        }
    }

    /// Returns the tiered storage settings if uploads are enabled.
    pub fn copying(&self) -> Option<Tiering> {
        self.tiering.filter(|tiering| tiering.copies)
    }

    /// Returns the number of entries that fit the offset index.
    pub(crate) fn max_offset_index_entries(&self) -> u32 {
        self.segment_index_bytes / 8
    }

    /// Returns the number of entries that fit the time index.
    pub(crate) fn max_time_index_entries(&self) -> u32 {
        self.segment_index_bytes / 12
    }
}
