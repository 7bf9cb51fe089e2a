//! Reads the batches of a segment for both passes of a cleaning, and reports the bytes to the throttle.
//!
//! A batch is returned only if its CRC is valid, because a cleaned segment counts as checked.

use super::{BUFFER_BYTES, CleanError, Guard, PACE_BYTES, uncleanable};
use crate::log::LogSnapshot;
use crate::log::error::ReadError;
use crate::log::reader::{BatchReader, LoadedBatch, Next};
use crate::log::segment::Segment;
use ottla_base::work_memory;
use ottla_record::batch::BatchHeader;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Reads the batches of a segment and verifies their CRCs.
pub(super) struct Batches<'a> {
    log: &'a LogSnapshot,
    segment: &'a Segment,
    reader: BatchReader,
    /// The current batch, if it is too large for the reader's buffer.
    large: Option<LoadedBatch>,
    guard: Arc<Guard>,
    pub(super) since_pace: usize,
    /// The offsets that the next batch can have.
    possible: Range<i64>,
    /// The leader epoch of the batch before.
    epoch: i32,
}

impl<'a> Batches<'a> {
    /// Starts at the batch that contains `start`, or at the next one.
    pub(super) fn open(
        log: &'a LogSnapshot,
        segment: &'a Segment,
        start: i64,
        guard: Arc<Guard>,
    ) -> Result<Batches<'a>, CleanError> {
        let size = segment.size();
        let position = match start {
            start if start <= segment.base_offset => 0,
            start => segment.locate(start, size)?.map_or(size, |batch| batch.position),
        };
        let file = segment.log_file().map_err(|e| segment.error(e))?;
        let next_base = log.segments.get(log.segments.partition_point(|it| it.base_offset <= segment.base_offset));
        let next_base = next_base.map(|next| next.base_offset);
        let mut reader = BatchReader::from(file, size, position);
        reader.set_read_size(BUFFER_BYTES);
        Ok(Batches {
            log,
            segment,
            reader,
            large: None,
            guard,
            since_pace: 0,
            possible: segment.base_offset..next_base.unwrap_or(log.log_end_offset),
            epoch: -1,
        })
    }

    pub(super) fn next(
        &mut self,
        pace: &mut dyn FnMut(usize) -> bool,
    ) -> Result<Option<(BatchHeader, &[u8])>, CleanError> {
        self.reader.accept();
        self.large = None;
        if self.since_pace >= PACE_BYTES || self.reader.is_at_end() {
            if self.guard.aborted.load(Ordering::Acquire) || !pace(self.since_pace) {
                return Err(CleanError::Aborted);
            }
            self.since_pace = 0;
        }
        match self.reader.next().map_err(|e| self.segment.error(e))? {
            Next::End => Ok(None),
            Next::Bad(reason) => Err(self.examine(reason)?.into()),
            Next::Batch(found) => {
                // Once the neighbouring batches are removed, a corrupt offset or leader epoch would look valid.
                let header = &found.header;
                let is_in_place =
                    header.base_offset >= self.possible.start && header.next_offset() <= self.possible.end;
                if !is_in_place || (0..self.epoch).contains(&header.partition_leader_epoch) {
                    let error = self.examine(format!("offset {}", header.base_offset))?;
                    // Corruption below the log start offset is not a loss, but copying it could bring a deleted record
                    // back.
                    if !self.segment.checked().corruption.is_empty() {
                        return Err(error.into());
                    }
                }
                self.possible.start = header.next_offset();
                self.epoch = header.partition_leader_epoch;
                self.since_pace += found.header.size_in_bytes();
                if let Some(batch) = self.reader.small_batch() {
                    return Ok(Some((found.header, batch)));
                }
                let loaded = work_memory::in_background(|| self.reader.load(&found));
                let loaded = loaded.map_err(|denied| uncleanable(self.segment, header, &denied.to_string()))?;
                match loaded.map_err(|e| self.segment.error(e))? {
                    Ok(batch) => Ok(Some((found.header, &self.large.insert(batch).bytes))),
                    Err(error) => Err(self.examine(error.to_string())?.into()),
                }
            }
        }
    }

    /// Looks for corruption at the current batch, and fails if offsets are lost. Otherwise returns an error with
    /// `reason`.
    fn examine(&self, reason: String) -> Result<ReadError, ReadError> {
        let error = self.segment.corrupt(self.reader.position(), reason);
        self.log.examine(&error);
        self.log.fail_if_lost(self.log.local_start_offset..self.log.log_end_offset).map(|()| error)
    }
}
