//! Reads the batches of a segment file sequentially, and verifies their CRCs.

use ottla_base::storage::File;
use ottla_record::batch::{BatchError, BatchHeader, RECORD_BATCH_OVERHEAD, verify_stored_crc};
use std::io;
use std::sync::Arc;

/// A batch's header and its position in the segment file.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BatchPosition {
    pub header: BatchHeader,
    pub position: u64,
}

/// The next item of a [`BatchReader`].
pub(super) enum Next {
    End,
    /// The bytes are not a batch, for this reason.
    Bad(String),
    /// An intact batch; see [`BatchReader::batch`].
    Batch(BatchPosition),
}

/// Reads complete batches and checks their CRC, with large sequential reads.
pub(super) struct BatchReader {
    file: Arc<dyn File>,
    size: u64,
    /// Where the next batch starts; everything before was accepted.
    position: u64,
    /// The size of the current batch, or 0 until it has been read.
    current: u64,
    buffer: Vec<u8>,
    buffer_start: u64,
    read_bytes: usize,
}

const READ_BYTES: usize = 1 << 20;

impl BatchReader {
    /// Reads from `position`, where a batch starts.
    pub(super) fn from(file: Arc<dyn File>, size: u64, position: u64) -> BatchReader {
        BatchReader { file, size, position, current: 0, buffer: Vec::new(), buffer_start: 0, read_bytes: READ_BYTES }
    }

    /// Sets the read size. A larger batch is still read at once.
    pub(super) fn set_read_size(&mut self, bytes: usize) {
        self.read_bytes = bytes;
    }

    /// Returns where the next batch is read, or the current one starts.
    pub(super) fn position(&self) -> u64 {
        self.position
    }

    /// Returns the position after the current batch, or `None` if no batch has been read.
    pub(super) fn end_of_current(&self) -> Option<u64> {
        (self.current > 0).then_some(self.position + self.current)
    }

    /// Continues at `position`, where a batch starts.
    pub(super) fn go_to(&mut self, position: u64) {
        self.position = position;
        self.current = 0;
    }

    /// Advances past the batch that [`Self::next`] returned.
    pub(super) fn accept(&mut self) {
        self.position += self.current;
        self.current = 0;
    }

    /// Whether the reader has reached the end of the file.
    pub(super) fn is_at_end(&self) -> bool {
        self.position >= self.size
    }

    /// Buffers `len` bytes from the position on; the file must have that many.
    fn fill(&mut self, len: usize) -> io::Result<()> {
        let left = usize::try_from(self.size - self.position).unwrap_or(usize::MAX);
        let at = usize::try_from(self.position - self.buffer_start).unwrap_or(usize::MAX);
        if at.saturating_add(len) <= self.buffer.len() {
            return Ok(());
        }
        self.buffer.resize(len.max(self.read_bytes.min(left)), 0);
        self.buffer_start = self.position;
        self.file.read_exact_at(&mut self.buffer, self.position)
    }

    pub(super) fn next(&mut self) -> io::Result<Next> {
        if self.position >= self.size {
            return Ok(Next::End);
        }
        let left = usize::try_from(self.size - self.position).unwrap_or(usize::MAX);
        self.fill(RECORD_BATCH_OVERHEAD.min(left))?;
        let header = match BatchHeader::parse_stored(self.at_position()) {
            Ok(header) => header,
            Err(BatchError::Truncated { .. }) => return Ok(Next::Bad("a truncated header".to_owned())),
            Err(error) => return Ok(Next::Bad(error.to_string())),
        };
        let size = header.size_in_bytes();
        if size > left {
            return Ok(Next::Bad("a truncated batch".to_owned()));
        }
        // Also read the next batch's header, for `peek`.
        self.fill((size + RECORD_BATCH_OVERHEAD).min(left))?;
        if let Err(error) = verify_stored_crc(self.at_position()) {
            return Ok(Next::Bad(error.to_string()));
        }
        self.current = size as u64;
        Ok(Next::Batch(BatchPosition { header, position: self.position }))
    }

    /// Returns the bytes of the current batch.
    pub(super) fn batch(&self) -> &[u8] {
        let size = usize::try_from(self.current).unwrap_or(usize::MAX);
        self.at_position().get(..size).unwrap_or(&[])
    }

    /// Returns the header after the current batch, if there is one. The rest of that batch is unchecked.
    pub(super) fn peek(&mut self) -> io::Result<Option<BatchHeader>> {
        let left = self.size - self.position;
        let current = self.current;
        let len = usize::try_from((current + RECORD_BATCH_OVERHEAD as u64).min(left)).unwrap_or(usize::MAX);
        self.fill(len)?;
        Ok(self.peeked())
    }

    /// As [`Self::peek`], after [`Self::next`] has returned a batch.
    pub(super) fn peeked(&self) -> Option<BatchHeader> {
        BatchHeader::parse_stored(self.at_position().get(usize::try_from(self.current).ok()?..)?).ok()
    }

    fn at_position(&self) -> &[u8] {
        let at = usize::try_from(self.position - self.buffer_start).unwrap_or(usize::MAX);
        self.buffer.get(at..).unwrap_or(&[])
    }
}
