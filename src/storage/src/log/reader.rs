//! Reads the batches of a segment file sequentially, and verifies their CRCs.
//!
//! Invariant: a length from the disk sizes no large buffer. A large batch is verified in pieces, and is only loaded on
//! request, into reserved memory.

use ottla_base::work_memory::{Denied, Reservation};
use ottla_disk::File;
use ottla_record::batch::{BatchError, BatchHeader, CrcCheck, RECORD_BATCH_OVERHEAD, verify_stored_crc};
use std::io;
use std::sync::Arc;

/// A batch's header and its position in the segment file.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BatchPosition {
    pub header: BatchHeader,
    pub position: u64,
}

impl BatchPosition {
    pub(crate) fn is_large(&self) -> bool {
        self.header.size_in_bytes() > SMALL_BYTES_MAX
    }

    /// Checks the CRC of the batch in `file`.
    pub(crate) fn verify(&self, file: &dyn File) -> io::Result<Result<(), BatchError>> {
        self.read_pieces(file, |_| Ok(()), |error| error)
    }

    /// Hands the batch to `each` in pieces, and then checks its CRC.
    fn read_pieces<E>(
        &self,
        file: &dyn File,
        mut each: impl FnMut(&[u8]) -> Result<(), E>,
        failed: impl Fn(io::Error) -> E,
    ) -> Result<Result<(), BatchError>, E> {
        let size = self.header.size_in_bytes();
        let mut buffer = vec![0; size.min(PIECE_BYTES)];
        let mut check = CrcCheck::new(&self.header);
        for at in (0..size).step_by(PIECE_BYTES) {
            buffer.truncate(size - at);
            file.read_exact_at(&mut buffer, self.position + at as u64).map_err(&failed)?;
            check.update(&buffer);
            each(&buffer)?;
        }
        Ok(check.finish())
    }

    /// Reads the batch into reserved memory, and checks its CRC. This may wait for memory.
    pub(crate) fn load(&self, file: &dyn File) -> io::Result<Result<LoadedBatch, BatchError>> {
        if self.is_large()
            && let Err(error) = self.verify(file)?
        {
            return Ok(Err(error));
        }
        let memory = Reservation::new(self.header.size_in_bytes()).map_err(out_of_memory)?;
        let mut bytes = vec![0; self.header.size_in_bytes()];
        file.read_exact_at(&mut bytes, self.position)?;
        Ok(verify_stored_crc(&bytes).map(|()| LoadedBatch { bytes, _memory: memory }))
    }
}

/// Wraps a denied reservation, so that it counts as a failure of neither the log nor its disk.
pub(crate) fn out_of_memory(denied: Denied) -> io::Error {
    io::Error::new(io::ErrorKind::OutOfMemory, denied)
}

/// An intact batch in memory.
#[derive(Debug)]
pub(crate) struct LoadedBatch {
    pub bytes: Vec<u8>,
    _memory: Reservation,
}

/// The next item of a [`BatchReader`].
pub(super) enum Next {
    End,
    /// The bytes are not a batch, for this reason.
    Bad(String),
    /// An intact batch; see [`BatchReader::small_batch`].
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
/// The largest batch that is read at once. It is a little above Kafka's default for `max.message.bytes`.
const SMALL_BYTES_MAX: usize = READ_BYTES + 4096;
const PIECE_BYTES: usize = 256 << 10;

impl BatchReader {
    /// Reads from `position`, where a batch starts.
    pub(super) fn from(file: Arc<dyn File>, size: u64, position: u64) -> BatchReader {
        BatchReader { file, size, position, current: 0, buffer: Vec::new(), buffer_start: 0, read_bytes: READ_BYTES }
    }

    /// Sets the read size. A larger batch is still read at once, unless it is large.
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

    /// Buffers `len` bytes from `start` on, or up to the end of the file.
    fn fill(&mut self, start: u64, len: usize) -> io::Result<()> {
        let left = usize::try_from(self.size.saturating_sub(start)).unwrap_or(usize::MAX);
        if self.buffered_from(start).len() >= len.min(left) {
            return Ok(());
        }
        self.buffer.resize(len.max(self.read_bytes).min(left), 0);
        self.buffer_start = start;
        self.file.read_exact_at(&mut self.buffer, start).inspect_err(|_| self.buffer.clear())
    }

    pub(super) fn next(&mut self) -> io::Result<Next> {
        if self.position >= self.size {
            return Ok(Next::End);
        }
        let left = usize::try_from(self.size - self.position).unwrap_or(usize::MAX);
        self.fill(self.position, RECORD_BATCH_OVERHEAD)?;
        let header = match BatchHeader::parse_stored(self.buffered_from(self.position)) {
            Ok(header) => header,
            Err(BatchError::Truncated { .. }) => return Ok(Next::Bad("a truncated header".to_owned())),
            Err(error) => return Ok(Next::Bad(error.to_string())),
        };
        let size = header.size_in_bytes();
        if size > left {
            return Ok(Next::Bad("a truncated batch".to_owned()));
        }
        let found = BatchPosition { header, position: self.position };
        // Both ways also read the next batch's header, for `peeked`.
        let verified = if found.is_large() {
            self.fill(self.position + size as u64, RECORD_BATCH_OVERHEAD)?;
            found.verify(&*self.file)?
        } else {
            self.fill(self.position, size + RECORD_BATCH_OVERHEAD)?;
            verify_stored_crc(self.buffered_from(self.position))
        };
        if let Err(error) = verified {
            return Ok(Next::Bad(error.to_string()));
        }
        self.current = size as u64;
        Ok(Next::Batch(found))
    }

    /// Returns the bytes of the current batch, or `None` if it is too large to have been kept.
    pub(super) fn small_batch(&self) -> Option<&[u8]> {
        let size = usize::try_from(self.current).ok().filter(|size| *size <= SMALL_BYTES_MAX)?;
        self.buffered_from(self.position).get(..size)
    }

    /// Loads the current batch, which is `found`.
    pub(super) fn load(&self, found: &BatchPosition) -> io::Result<Result<LoadedBatch, BatchError>> {
        found.load(&*self.file)
    }

    /// Hands the current batch, whose header is `header`, to `each`. A large one comes in pieces.
    pub(super) fn copy<E>(
        &self,
        header: &BatchHeader,
        mut each: impl FnMut(&[u8]) -> Result<(), E>,
        failed: impl Fn(io::Error) -> E,
    ) -> Result<(), E> {
        if let Some(batch) = self.small_batch() {
            return each(batch);
        }
        let found = BatchPosition { header: *header, position: self.position };
        let verified = found.read_pieces(&*self.file, each, &failed)?;
        verified.map_err(|error| failed(io::Error::new(io::ErrorKind::InvalidData, error)))
    }

    /// Returns the header after the current batch, if there is one. The rest of that batch is unchecked.
    pub(super) fn peek(&mut self) -> io::Result<Option<BatchHeader>> {
        // `next` has buffered it with a current batch, so this never displaces that batch.
        self.fill(self.position + self.current, RECORD_BATCH_OVERHEAD)?;
        Ok(self.peeked())
    }

    /// As [`Self::peek`], after [`Self::next`] has returned a batch.
    pub(super) fn peeked(&self) -> Option<BatchHeader> {
        BatchHeader::parse_stored(self.buffered_from(self.position + self.current)).ok()
    }

    fn buffered_from(&self, position: u64) -> &[u8] {
        let at = position.checked_sub(self.buffer_start).and_then(|at| usize::try_from(at).ok());
        at.and_then(|at| self.buffer.get(at..)).unwrap_or(&[])
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_disk::{OpenMode, SimStorage, Storage};
    use ottla_record::batch::{BatchBuilder, LENGTH_OFFSET, legacy};
    use ottla_record::compression::CompressionType;

    fn reader(bytes: &[u8]) -> BatchReader {
        let file = SimStorage::new().open("/segment".as_ref(), OpenMode::Create).unwrap();
        file.write_all_at(bytes, 0).unwrap();
        BatchReader::from(file, bytes.len() as u64, 0)
    }

    fn batch(offset: i64, value_bytes: usize) -> Vec<u8> {
        BatchBuilder::new(offset).append_kv(0, None, Some(&vec![7; value_bytes])).build().unwrap().to_vec()
    }

    #[test]
    fn large_batches_of_every_format_are_verified_and_copied_in_pieces() {
        let old = legacy::message((1, 1), 0, None, Some(&vec![7; 3 << 20]), CompressionType::None);
        let batches = [batch(0, 10), old, batch(2, 3 << 20), batch(3, 10)];
        let mut reader = reader(&batches.concat());
        for (offset, bytes) in (0..).zip(&batches) {
            let Next::Batch(found) = reader.next().unwrap() else { panic!("no batch at offset {offset}") };
            assert_eq!(reader.peek().unwrap().map(|next| next.base_offset), (offset < 3).then_some(offset + 1));
            let mut copy = Vec::new();
            reader.copy(&found.header, |piece| io::Write::write_all(&mut copy, piece), |error| error).unwrap();
            assert!(copy == *bytes && reader.load(&found).unwrap().unwrap().bytes == *bytes);
            assert!(reader.buffer.capacity() <= 2 * READ_BYTES);
            reader.accept();
        }
        assert!(matches!(reader.next().unwrap(), Next::End));
    }

    #[test]
    fn a_flipped_bit_in_a_length_sizes_no_buffer() {
        let mut bytes = [batch(0, 10), batch(1, 9 << 20)].concat();
        bytes[LENGTH_OFFSET + 1] ^= 0x80;
        let mut reader = reader(&bytes);
        assert!(matches!(reader.next().unwrap(), Next::Bad(why) if why.contains("crc")));
        assert!(reader.buffer.capacity() <= 2 * READ_BYTES);
        let found = BatchPosition { header: BatchHeader::parse(&bytes).unwrap(), position: 0 };
        let loaded = ottla_base::work_memory::Budget::new(0, 1 << 20).enter(|| reader.load(&found));
        assert!(matches!(loaded, Ok(Err(BatchError::BadCrc { .. }))));
    }
}
