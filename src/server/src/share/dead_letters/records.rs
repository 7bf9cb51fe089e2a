//! The records of a dead-letter topic: headers that say what was given up and why, and perhaps a copy of its key and value.

use bytes::Bytes;
use ottla_base::work_memory::{self, Denied};
use ottla_coordinator::share_state::SharePartitionKey;
use ottla_record::batch::builder::Record;
use ottla_record::batch::stream::{StreamedRecord, walk};
use ottla_record::batch::{BatchBuilder, BatchError, BatchHeader, RECORD_BATCH_OVERHEAD, legacy};
use ottla_replication::share_partition::DlqRange;
use ottla_storage::log::{FetchPlan, LogSnapshot, ReadError, StorageError};
use ottla_storage::remote_log::Window;
use std::ops::ControlFlow;
use std::sync::Arc;
use thiserror::Error;

/// The size limit of a batch with several records, even if the topic allows more.
const BATCH_BYTES_MAX: usize = 1 << 20;
/// The most that the lengths, deltas and attributes of a dead letter take.
const FRAMING_BYTES: usize = 40;

/// The dead-letter records for some ranges of a source partition, one for each offset.
#[derive(Clone, Debug)]
pub(crate) struct DlqRecords {
    pub key: SharePartitionKey,
    /// The name of the source topic.
    pub topic: Arc<str>,
    /// Ordered by offset.
    pub ranges: Arc<[DlqRange]>,
}

impl DlqRecords {
    /// Builds a batch with as many of the first records as fit, but at least one. Also returns the last source offset
    /// in it. Keys and values are copied from `source`, which may block, and from its `remote` part. They are left out
    /// where the source record is gone, unreadable, or too large for the topic. Returns `None` if `source` is too
    /// outdated to read the first record.
    pub(crate) fn batch(
        &self,
        source: Option<&LogSnapshot>,
        remote: Option<&Arc<Window>>,
        bytes_max: usize,
        wall_ms: i64,
    ) -> Option<(Bytes, i64)> {
        let ranges = &*self.ranges;
        let builder = BatchBuilder::new(0);
        let mut batch = DlqBatchBuilder { letters: self, ranges, last_offset: -1, builder, bytes_max, wall_ms };
        while source.and_then(|log| batch.copy_from(log, remote)).is_some() {}
        batch.fill_below(i64::MAX);
        if batch.builder.is_empty() && source.is_some_and(LogSnapshot::is_outdated) {
            return None;
        }
        Some((batch.builder.build().ok()?, batch.last_offset))
    }
}

/// Why the records of a batch cannot be copied.
#[derive(Debug, Error)]
enum CopyError {
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error(transparent)]
    Batch(#[from] BatchError),
    #[error(transparent)]
    Memory(#[from] Denied),
}

struct DlqBatchBuilder<'a> {
    letters: &'a DlqRecords,
    /// The ranges that still lack a record. Empty once the batch is full.
    ranges: &'a [DlqRange],
    /// The source offset of the last record that was added.
    last_offset: i64,
    builder: BatchBuilder,
    bytes_max: usize,
    wall_ms: i64,
}

impl DlqBatchBuilder<'_> {
    fn next_offset(&self) -> Option<i64> {
        self.ranges.first().map(|range| range.offsets.first.max(self.last_offset + 1))
    }

    /// Copies from one batch of the log. `None` when there is none, or no letter is left to add.
    fn copy_from(&mut self, log: &LogSnapshot, remote: Option<&Arc<Window>>) -> Option<()> {
        let from = self.next_offset()?.max(log.log_start_offset);
        let plan = match remote.filter(|window| from < window.offsets.end) {
            Some(window) => window.read(from, 1, log.high_watermark, true).0,
            None if log.is_remote(from) && !self.builder.is_empty() => {
                // The next batch begins with another window.
                self.ranges = &[];
                return None;
            }
            None => match log.read(from, 1, log.high_watermark, true) {
                Err(ReadError::Storage(_)) if log.is_outdated() => {
                    // The record may be in a newer segment, so leave it to the next batch.
                    self.ranges = &[];
                    return None;
                }
                plan => plan.ok()?,
            },
        };
        let header = BatchHeader::parse_stored(&plan.slice(0, RECORD_BATCH_OVERHEAD as u64).read_all().ok()?).ok();
        let header = header.filter(|header| header.next_offset() > from)?;
        let read = work_memory::in_background(|| self.copy_batch(&plan, header));
        if let Err(error) = read.unwrap_or_else(|denied| Err(denied.into())) {
            tracing::warn!(
                "Cannot read the records of {}-{} at offset {from} for their dead letters: {error}. These dead letters \
                 are written without key and value. Check that batch with kafka-dump-log.",
                self.letters.topic,
                self.letters.key.partition
            );
        }
        self.fill_below(header.next_offset());
        Some(())
    }

    fn copy_batch(&mut self, plan: &FetchPlan, header: BatchHeader) -> Result<(), CopyError> {
        let (stored, _memory) = plan.read_reserved()?;
        let batch = if header.is_legacy() { legacy::upgrade(&stored, usize::MAX)? } else { stored };
        let header = BatchHeader::parse(&batch)?;
        // A larger record is left out anyway, unless most of it is headers, which are not copied.
        let whole_bytes_max = self.bytes_max.saturating_add(BATCH_BYTES_MAX);
        let _ = walk(&header, batch.get(RECORD_BATCH_OVERHEAD..).unwrap_or(&[]), whole_bytes_max, |record| {
            let offset = header.record_offset(record.offset_delta());
            self.fill_below(offset);
            if let StreamedRecord::Complete(record) = record
                && self.next_offset() == Some(offset)
            {
                self.add(record.key, record.value);
            }
            Ok(if self.ranges.is_empty() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
        })?;
        Ok(())
    }

    fn fill_below(&mut self, offset: i64) {
        while self.next_offset().is_some_and(|next| next < offset) {
            self.add(None, None);
        }
    }

    fn add(&mut self, key: Option<&[u8]>, value: Option<&[u8]>) {
        let Some(range) = self.ranges.first().copied() else { return };
        let Some(next) = self.next_offset() else { return };
        let DlqRecords { key: source, topic, .. } = self.letters;
        let [partition, offset, count] =
            [source.partition.into(), next, range.delivery_count.into()].map(|number| number.to_string());
        let message = match range.is_rejected {
            true => "Offset rejected by client.",
            false => "Offset delivery count exceeded the threshold.",
        };
        let headers = [
            ("__dlq.errors.topic", &**topic),
            ("__dlq.errors.partition", &partition),
            ("__dlq.errors.offset", &offset),
            ("__dlq.errors.group", &source.group_id),
            ("__dlq.errors.delivery.count", &count),
            ("__dlq.errors.message", message),
        ];
        let bare = FRAMING_BYTES + headers.iter().map(|(name, text)| name.len() + text.len()).sum::<usize>();
        let whole = bare + key.map_or(0, <[u8]>::len) + value.map_or(0, <[u8]>::len);
        let (key, value, bytes) =
            if RECORD_BATCH_OVERHEAD + whole <= self.bytes_max { (key, value, whole) } else { (None, None, bare) };
        if !self.builder.is_empty() && self.builder.uncompressed_size() + bytes > self.bytes_max.min(BATCH_BYTES_MAX) {
            self.ranges = &[];
            return;
        }
        let headers = headers.map(|(name, text)| (name, Some(text.as_bytes())));
        self.builder.append(Record { timestamp: self.wall_ms, key, value, headers: &headers });
        self.last_offset = next;
        if next == range.offsets.last {
            self.ranges = &self.ranges[1..];
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_base::clock::Now;
    use ottla_base::ids::Uuid;
    use ottla_disk::SimStorage;
    use ottla_replication::share_partition::Span;
    use ottla_storage::log::{Log, LogConfig, OpenParams, TailCache};
    use std::path::Path;

    #[test]
    fn an_outdated_view_yields_no_batch_instead_of_dead_letters_without_values() {
        let now = Now { mono_ms: 0, wall_ms: 1, ahead_ms: 0 };
        let params = OpenParams { cache: Arc::new(TailCache::new(0)), ..OpenParams::default() };
        let mut log =
            Log::open(Arc::new(SimStorage::new()), Path::new("/t-0"), LogConfig::default(), params, now).unwrap();
        let mut source = BatchBuilder::new(0);
        source.partition_leader_epoch(0).append_kv(1, None, Some(&[7; 10_000]));
        log.append_as_follower(&source.build().unwrap(), 0, now).unwrap();
        log.set_high_watermark(1);
        let letters = DlqRecords {
            key: SharePartitionKey { group_id: "g".into(), topic_id: Uuid::from_u128(7), partition: 0 },
            topic: "t".into(),
            ranges: [DlqRange { offsets: Span { first: 0, last: 0 }, delivery_count: 1, is_rejected: true }].into(),
        };
        let view = log.snapshot();
        let build = || letters.batch(Some(&view), None, BATCH_BYTES_MAX, 1);
        assert!(build().unwrap().0.len() > 10_000);
        log.detach_segments();
        assert_eq!(build(), None);
    }
}
