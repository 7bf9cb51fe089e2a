//! Walks the batch headers of a segment without reading the records. Only the CRCs of transaction markers are verified.

use super::{REACH, Segment};
use crate::log::error::ReadError;
use crate::log::integrity::salvage::{may_be_marker, next_intact_batch};
use crate::log::reader::BatchPosition;
use ottla_disk::File;
use ottla_record::batch::{BatchError, BatchHeader, RECORD_BATCH_OVERHEAD, verify_stored_crc};
use std::sync::Arc;

impl Segment {
    /// Walks batch headers from `start`, which must be the start of a batch, within the first `limit` bytes.
    pub(crate) fn scan(&self, start: u64, limit: u64) -> Result<HeaderScan<'_>, ReadError> {
        let file = self.log_file().map_err(|e| self.error(e))?;
        Ok(HeaderScan {
            segment: self,
            file,
            position: start,
            limit,
            next_offset: self.base_offset,
            last: start,
            buffer: Vec::new(),
            buffer_start: start,
            is_brief: false,
        })
    }

    /// As [`Self::scan`], from the last indexed batch that is not after `offset`.
    pub(crate) fn scan_near(&self, offset: i64, limit: u64) -> Result<HeaderScan<'_>, ReadError> {
        self.scan(self.position_near(offset).map_err(|e| self.error(e))?, limit)
    }
}

/// Walks the headers of a segment's batches, reading a few KiB at a time.
#[derive(Debug)]
pub(crate) struct HeaderScan<'a> {
    segment: &'a Segment,
    file: Arc<dyn File>,
    position: u64,
    limit: u64,
    /// The offset after the last batch, and that batch's position.
    next_offset: i64,
    last: u64,
    buffer: Vec<u8>,
    buffer_start: u64,
    /// Whether to give up at corruption, because the search for the next intact batch can read megabytes.
    pub is_brief: bool,
}

/// The read size of a [`HeaderScan`].
pub(crate) const SCAN_BYTES: usize = 4096;

impl HeaderScan<'_> {
    /// Returns the next batch, or `None` at the limit. After [`ReadError::Corrupt`], the next call continues after the
    /// corrupt range.
    pub(crate) fn next(&mut self) -> Result<Option<BatchPosition>, ReadError> {
        if self.position >= self.limit {
            return Ok(None);
        }
        let position = self.position;
        let mut stated_end = self.limit;
        let reason = match self.header_at(position)? {
            Ok(header) => {
                let end = position + header.size_in_bytes() as u64;
                if !self.segment.can_hold(header.last_offset()) {
                    stated_end = end.min(self.limit);
                    format!("offset {} is too far from the segment's start", header.last_offset())
                } else if end <= self.limit {
                    self.position = end;
                    self.last = position;
                    self.next_offset = header.next_offset();
                    return Ok(Some(BatchPosition { header, position }));
                } else {
                    "a truncated batch".to_owned()
                }
            }
            Err(error) => error.to_string(),
        };
        if self.is_brief {
            return Err(ReadError::given_up());
        }
        let from = (self.last, position);
        let next = next_intact_batch(self.file.as_ref(), from, self.limit, self.next_offset, REACH);
        self.position = next.map_err(|e| self.segment.error(e))?.unwrap_or(self.limit);
        if self.position == position {
            // The batch is intact, but its offset does not fit this segment.
            self.last = position;
            self.position = stated_end;
        }
        Err(self.segment.corrupt(position, reason))
    }

    /// As [`Self::next`], but skips corrupt ranges.
    pub(crate) fn next_intact(&mut self) -> Result<Option<BatchPosition>, ReadError> {
        loop {
            match self.next() {
                Err(ReadError::Corrupt { .. }) => {}
                other => return other,
            }
        }
    }

    /// As [`Self::next`], but also returns the batch's bytes if it may be a transaction marker. A marker with a wrong
    /// CRC is reported as corrupt.
    pub(crate) fn next_with_marker(&mut self) -> Result<Option<(BatchHeader, Vec<u8>)>, ReadError> {
        let Some(batch @ BatchPosition { header, position }) = self.next()? else { return Ok(None) };
        if !may_be_marker(&header) {
            return Ok(Some((header, Vec::new())));
        }
        let bytes = self.with_batch(&batch, <[u8]>::to_vec)?;
        Ok(Some((header, bytes.map_err(|error| self.segment.corrupt(position, error.to_string()))?)))
    }

    /// As [`Self::next_with_marker`], but a batch that starts at or after `end` is reported as corrupt.
    pub(crate) fn next_below(&mut self, end: i64) -> Result<Option<(BatchHeader, Vec<u8>)>, ReadError> {
        let expected = self.next_offset;
        match self.next_with_marker()? {
            Some((header, _)) if header.base_offset >= end => {
                self.next_offset = expected;
                let reason = format!("offset {} in a segment that ends at {end}", header.base_offset);
                Err(self.segment.corrupt(self.last, reason))
            }
            batch => Ok(batch),
        }
    }

    /// Checks the CRC of a batch that this scan has returned, and hands the batch to `read`. This may wait for memory.
    pub(crate) fn with_batch<T>(
        &self,
        batch: &BatchPosition,
        read: impl FnOnce(&[u8]) -> T,
    ) -> Result<Result<T, BatchError>, ReadError> {
        Ok(match self.buffered(batch) {
            Some(bytes) => verify_stored_crc(bytes).map(|()| read(bytes)),
            None => batch.load(&*self.file).map_err(|e| self.segment.error(e))?.map(|loaded| read(&loaded.bytes)),
        })
    }

    /// As [`Segment::is_intact`], for a batch that this scan has returned.
    pub(super) fn is_intact(&self, batch: &BatchPosition) -> Result<bool, ReadError> {
        self.buffered(batch).map_or_else(|| self.segment.is_intact(batch), |bytes| Ok(verify_stored_crc(bytes).is_ok()))
    }

    /// Returns the bytes of a batch, if the last read of headers has covered all of them.
    fn buffered(&self, batch: &BatchPosition) -> Option<&[u8]> {
        let at = usize::try_from(batch.position.checked_sub(self.buffer_start)?).ok()?;
        self.buffer.get(at..)?.get(..batch.header.size_in_bytes())
    }

    fn header_at(&mut self, position: u64) -> Result<Result<BatchHeader, BatchError>, ReadError> {
        // Fewer bytes may remain at the end of the file, because a legacy message can be shorter than a batch header.
        let header_bytes = RECORD_BATCH_OVERHEAD.min(usize::try_from(self.limit - position).unwrap_or(usize::MAX));
        let at = position.checked_sub(self.buffer_start).and_then(|at| usize::try_from(at).ok());
        if let Some(bytes) = at.and_then(|at| self.buffer.get(at..)).filter(|bytes| bytes.len() >= header_bytes) {
            return Ok(BatchHeader::parse_stored(bytes));
        }
        let want = SCAN_BYTES.min(usize::try_from(self.limit - position).unwrap_or(SCAN_BYTES));
        self.buffer.resize(want, 0);
        self.buffer_start = position;
        let mut filled = 0;
        while filled < header_bytes {
            let rest = self.buffer.get_mut(filled..).unwrap_or(&mut []);
            match self.file.read_at(rest, position + filled as u64).map_err(|e| self.segment.error(e))? {
                0 => break,
                n => filled += n,
            }
        }
        self.buffer.truncate(filled);
        Ok(BatchHeader::parse_stored(&self.buffer))
    }
}
