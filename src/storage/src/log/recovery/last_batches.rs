//! Restores the last five batches of each producer, by which retries are recognised, after a log was opened or
//! truncated. Run by the log's owner.
//!
//! A producer snapshot holds only the last batch of a producer: Kafka's format cannot hold more. A client with five
//! batches in flight when the broker died sends all five again. If only the last were known, the first four would be
//! out of order, and the client would bump its epoch and write them twice, as it does with Apache Kafka. So batch
//! headers are read backwards when a retry needs them. Those near the log's end are also read before compaction or
//! retention removes them. Opening a log reads none.
//!
//! Invariant: only older batches of a producer's current epoch are added, so its last sequence never changes.

use crate::log::error::{AppendError, ReadError, StorageError};
use crate::log::producers::{BatchMetadata, ProducerStateManager};
use crate::log::segment::{SCAN_BYTES, Segment};
use ottla_record::batch::BatchHeader;
use std::sync::Arc;

/// The number of bytes that are searched for producers' batches before segments are removed. They are counted back from
/// where the log ended when it was opened or truncated.
const REFILL_BYTES: u64 = 4 << 20;
/// How much is read for one retry, while the partition's other appends wait. The next retry continues from there.
const RETRY_BYTES: u64 = 16 << 20;
/// How much is read at a time. Within a chunk, batches can only be walked forwards.
const CHUNK_BYTES: u64 = 128 << 10;

/// Reads the newest headers for the producers of which fewer than five batches are known.
/// `newest_first` has each segment with the position at which to begin.
fn refill<'a>(
    producers: &mut ProducerStateManager,
    newest_first: impl Iterator<Item = (&'a Arc<Segment>, u64)>,
) -> Result<(), ReadError> {
    let mut budget = REFILL_BYTES;
    for (segment, mut end) in newest_first {
        while end > 0 {
            if !producers.has_incomplete_window() {
                return Ok(());
            }
            let start = segment.batch_start_before(end.saturating_sub(CHUNK_BYTES))?;
            let Some(left) = budget.checked_sub(end - start) else { return Ok(()) };
            let chunk = Chunk::read(segment, start, end, BatchHeader::has_producer_id)?;
            chunk.headers.iter().rev().for_each(|header| producers.add_older(header));
            budget = left;
            end = start;
        }
    }
    Ok(())
}

/// Restores the producers' last batches from a log's segments.
pub(in crate::log) struct LastBatches<'a> {
    pub producers: &'a mut ProducerStateManager,
    pub segments: &'a [Arc<Segment>],
    pub label: &'a str,
}

impl LastBatches<'_> {
    /// Restores the producers' last batches, if the segments that begin below `offset` may have some. The caller is
    /// about to delete or compact those segments. This reads the disk at most once for each opening or truncation.
    pub(crate) fn restore_below(&mut self, offset: i64) -> Result<(), StorageError> {
        let Some((last_base, last_size)) = self.producers.restored_end else { return Ok(()) };
        let restored = self.segments.iter().rev().skip_while(|s| s.base_offset > last_base);
        let restored =
            restored.map(|s| (s, if s.base_offset == last_base { last_size.min(s.size()) } else { s.size() }));
        let kept_bytes: u64 = restored.clone().take_while(|(s, _)| s.base_offset >= offset).map(|(_, size)| size).sum();
        if kept_bytes >= REFILL_BYTES {
            return Ok(());
        }
        match refill(self.producers, restored) {
            Err(ReadError::Storage(error)) if error.passes() => return Err(error),
            // A missing or corrupt file must not stop retention.
            Ok(()) | Err(_) => self.producers.restored_end = None,
        }
        Ok(())
    }

    /// Returns the batch that `retry` repeats, if it is one of its producer's last five and had not been restored yet.
    pub(crate) fn find_retried(&mut self, retry: &BatchHeader) -> Result<Option<BatchMetadata>, AppendError> {
        self.look_back(retry, RETRY_BYTES).map_err(|error| match error {
            ReadError::Storage(error) => AppendError::Storage(error),
            other => AppendError::Corrupt(other.to_string()),
        })?;
        if self.producers.unread_below(retry).is_some() {
            return Err(AppendError::StillLooking { dir: self.label.to_owned(), producer_id: retry.producer_id });
        }
        Ok(self.producers.find_duplicate(retry))
    }

    /// Restores older batches of `retry`'s producer back to `retry`, reading about `budget` bytes at most.
    pub(crate) fn look_back(&mut self, retry: &BatchHeader, mut budget: u64) -> Result<(), ReadError> {
        let id = retry.producer_id;
        while let Some(below) = self.producers.unread_below(retry).filter(|_| budget > 0) {
            let before = self.segments.partition_point(|s| s.base_offset < below);
            let Some(segment) = before.checked_sub(1).and_then(|index| self.segments.get(index)) else {
                self.producers.note_read_from(id, 0);
                break;
            };
            let mut end = segment.position_of(below, segment.size())?.unwrap_or(segment.size());
            while end > 0 && budget > 0 && self.producers.unread_below(retry).is_some() {
                let start = segment.batch_start_before(end.saturating_sub(CHUNK_BYTES))?;
                let chunk = Chunk::read(segment, start, end, |header| header.producer_id == id)?;
                chunk.headers.iter().rev().for_each(|header| self.producers.add_older(header));
                self.producers.note_read_from(id, chunk.first_offset.unwrap_or(below).max(segment.base_offset));
                budget = budget.saturating_sub(chunk.bytes_read);
                end = start;
            }
            if end == 0 {
                self.producers.note_read_from(id, segment.base_offset);
            }
        }
        Ok(())
    }
}

/// The batch headers in a range of a segment's bytes.
#[derive(Default)]
struct Chunk {
    /// The headers that were asked for, oldest first.
    headers: Vec<BatchHeader>,
    first_offset: Option<i64>,
    bytes_read: u64,
}

impl Chunk {
    fn read(
        segment: &Segment,
        start: u64,
        end: u64,
        is_wanted: impl Fn(&BatchHeader) -> bool,
    ) -> Result<Chunk, ReadError> {
        let mut chunk = Chunk::default();
        let mut scan = segment.scan(start, end)?;
        while let Some(batch) = scan.next_intact()? {
            chunk.first_offset.get_or_insert(batch.header.base_offset);
            chunk.bytes_read += batch.header.size_in_bytes().min(SCAN_BYTES) as u64;
            chunk.headers.extend(Some(batch.header).filter(&is_wanted));
        }
        Ok(chunk)
    }
}
