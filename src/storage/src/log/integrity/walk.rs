//! Iterates over a segment's batches and skips corrupt ranges. It serves callers that cannot trust headers: recovery
//! after a crash, and reads that meet gaps.
//!
//! A batch is intact if its CRC is right. The CRC covers neither offset nor leader epoch, so those are checked against
//! their surroundings: offsets and epochs increase, the next segment's name gives its base offset, and a closed log
//! knows its end.

use super::salvage::{intact_batch_at, next_intact_batch};
use crate::log::error::StorageError;
use crate::log::reader::{BatchPosition, BatchReader, Next};
use ottla_disk::File;
use ottla_record::batch::BatchHeader;
use std::io;
use std::sync::Arc;

/// The number of later batches that are consulted about the offset of a batch after a gap.
const LOOKAHEAD_BATCHES: usize = 3;

/// What a walk needs to know about the segment whose file it reads.
pub(in crate::log) trait WalkedSegment {
    /// Whether `offset` can be expressed relative to the segment's base offset.
    fn can_hold(&self, offset: i64) -> bool;

    /// Adds the file's current path to an error.
    fn error(&self, source: io::Error) -> StorageError;
}

/// An iterator over the batches of a segment that may be corrupt.
pub(in crate::log) struct Walk<'a> {
    segment: &'a dyn WalkedSegment,
    pub file: Arc<dyn File>,
    size: u64,
    /// How many bytes are searched for the next batch after corruption.
    reach: u64,
    pub reader: BatchReader,
    /// One past the last offset of the batches that were accepted.
    pub next_offset: i64,
    /// The exclusive upper bound for offsets: the next segment's base offset, or the log end offset at shutdown.
    bound: Option<i64>,
    /// Whether invalid bytes that end in zeros directly precede the current batch.
    follows_zeros: bool,
}

impl<'a> Walk<'a> {
    /// Walks from the start of a batch whose offset is at least `next_offset`.
    pub(crate) fn new(
        segment: &'a dyn WalkedSegment,
        file: Arc<dyn File>,
        (start, size): (u64, u64),
        reach: u64,
        next_offset: i64,
        bound: Option<i64>,
    ) -> Walk<'a> {
        let reader = BatchReader::from(Arc::clone(&file), size, start);
        Walk { segment, file, size, reach, reader, next_offset, bound, follows_zeros: false }
    }

    pub(crate) fn next(&mut self) -> Result<Next, StorageError> {
        self.reader.next().map_err(|e| self.segment.error(e))
    }

    /// Accepts the current batch as in sequence, and advances.
    pub(crate) fn accept(&mut self, header: &BatchHeader) {
        self.next_offset = header.next_offset();
        self.follows_zeros = false;
        self.reader.accept();
    }

    /// Returns the position of the next intact batch after the corruption at `position`.
    pub(crate) fn next_intact(&self, position: u64) -> Result<Option<u64>, StorageError> {
        let from = (position, position);
        let next = next_intact_batch(self.file.as_ref(), from, self.size, self.next_offset, self.reach);
        next.map_err(|e| self.segment.error(e))
    }

    /// Skips invalid bytes or a misplaced batch. Returns false if nothing follows.
    pub(crate) fn step_over(&mut self) -> Result<bool, StorageError> {
        let next = match self.reader.end_of_current() {
            // An intact batch's length can be trusted.
            Some(end) => Some(end),
            None => self.next_intact(self.reader.position())?,
        };
        let mut before = [u8::MAX; 8];
        if self.reader.end_of_current().is_none()
            && let Some(position) = next.and_then(|next| next.checked_sub(before.len() as u64))
        {
            self.file.read_exact_at(&mut before, position).map_err(|e| self.segment.error(e))?;
        }
        self.follows_zeros = before == [0; 8];
        self.reader.go_to(next.unwrap_or(self.reader.position()));
        Ok(next.is_some())
    }

    /// Returns the leader epoch of the next batch, if there is one.
    pub(crate) fn next_epoch(&mut self) -> Result<Option<i32>, StorageError> {
        let next = self.reader.peek().map_err(|e| self.segment.error(e))?;
        Ok(next.map(|header| header.partition_leader_epoch))
    }

    /// Returns the reason, if any, why the offset of an intact batch is wrong. A corrupt offset either overlaps the
    /// previous batch, or overlaps later batches and leaves a gap into which the batch would fit.
    pub(crate) fn misplaced(&self, found: &BatchPosition) -> Result<Option<String>, StorageError> {
        let header = &found.header;
        let next_offset = self.next_offset;
        if header.base_offset < next_offset || header.last_offset_delta < 0 {
            return Ok(Some(format!("offset {} where {next_offset} was expected", header.base_offset)));
        }
        if !self.segment.can_hold(header.last_offset()) {
            return Ok(Some(format!("offset {} is too far from the segment's start", header.last_offset())));
        }
        if let Some(reason) = self.zeroed_offset(header, None) {
            return Ok(Some(reason));
        }
        if header.base_offset == next_offset {
            return Ok(None);
        }
        let reaches =
            |bound: i64| header.last_offset() >= bound && next_offset + i64::from(header.last_offset_delta) < bound;
        let mut is_misplaced = self.bound.is_some_and(reaches);
        if !is_misplaced {
            // Consult several later batches, because one of them may be the corrupt one.
            let mut at = found.position + header.size_in_bytes() as u64;
            let mut against = 0;
            let mut asked = 0;
            let mut overlapped_end = None;
            while asked < LOOKAHEAD_BATCHES
                && let Some((position, later)) = self.intact_from(at)?
            {
                // A slightly wrong offset overlaps only the next batch. Trust that next batch if its own successor
                // follows it without a gap.
                is_misplaced |= overlapped_end == Some(later.base_offset);
                overlapped_end = reaches(later.base_offset).then(|| later.next_offset());
                asked += 1;
                against += usize::from(reaches(later.base_offset));
                at = position + later.size_in_bytes() as u64;
            }
            is_misplaced |= 2 * against > asked;
        }
        Ok(is_misplaced.then(|| format!("offset {} where {next_offset} was expected", header.base_offset)))
    }

    /// Rejects a batch after zeros if they may have replaced the leading bytes of its offset. That leaves a
    /// valid CRC, and a gap after the batch that is too large for the offset's remaining bytes.
    pub(crate) fn zeroed_offset(&self, header: &BatchHeader, log_end: Option<i64>) -> Option<String> {
        if !self.follows_zeros {
            return None;
        }
        let successor = self.reader.peeked().map(|next| next.base_offset).or(self.bound).or(log_end)?;
        let remaining_bits = (i64::BITS - header.base_offset.leading_zeros()).next_multiple_of(8);
        (successor.saturating_sub(header.next_offset()).checked_shr(remaining_bits)? > 0)
            .then(|| format!("offset {} after zeroed bytes", header.base_offset))
    }

    /// Returns the intact batch that starts at `position`, or the next one.
    fn intact_from(&self, position: u64) -> Result<Option<(u64, BatchHeader)>, StorageError> {
        if position >= self.size {
            return Ok(None);
        }
        let intact = |at: u64| -> Result<Option<(u64, BatchHeader)>, StorageError> {
            let found = intact_batch_at(self.file.as_ref(), at, self.size, self.next_offset);
            Ok(found.map_err(|e| self.segment.error(e))?.map(|header| (at, header)))
        };
        match intact(position)? {
            Some(found) => Ok(Some(found)),
            None => self.next_intact(position)?.map_or(Ok(None), intact),
        }
    }
}
