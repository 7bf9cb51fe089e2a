//! Compresses the records of a new batch as they are written, so that they are never in memory uncompressed.
//!
//! Invariant: the encoder's state and the output are reserved. After a failure, further records are discarded.

use super::RECORD_BATCH_OVERHEAD;
use super::builder::RecordOutput;
use crate::compression::{Compression, Compressor, encoder_bytes};
use ottla_base::work_memory::{Denied, Reservation};
use std::io::{self, Write};
use thiserror::Error;

/// The most that is compressed at a time. The size of the output is checked after each piece.
const PIECE: usize = 64 * 1024;

#[derive(Debug, Error)]
pub(super) enum WriteError {
    #[error("the batch is too large")]
    TooLarge,
    #[error(transparent)]
    Denied(#[from] Denied),
    #[error(transparent)]
    Codec(#[from] io::Error),
}

#[derive(Debug)]
pub(super) struct RecordWriter {
    out: Result<Compressor, WriteError>,
    /// Encoded records that have not been compressed yet.
    buffer: Vec<u8>,
    bytes_max: usize,
    /// The size to which the output grows without being moved.
    capacity: usize,
    compression: Compression,
    input_bytes: usize,
    memory: Reservation,
}

impl RecordWriter {
    /// Creates a writer for a batch of at most `bytes_max` bytes, which begins with space for its header.
    pub(super) fn new(compression: Compression, bytes_max: usize, capacity: usize) -> RecordWriter {
        let mut memory = Reservation::default();
        let out = memory.resize(encoder_bytes(compression, 0)).map_err(WriteError::from).and_then(|()| {
            let mut out = Vec::with_capacity(capacity);
            out.resize(RECORD_BATCH_OVERHEAD, 0);
            Ok(Compressor::new(compression, out)?)
        });
        RecordWriter { out, buffer: Vec::new(), bytes_max, capacity, compression, input_bytes: 0, memory }
    }

    pub(super) fn has_failed(&self) -> bool {
        self.out.is_err()
    }

    /// Returns the batch without its header's values, and the reservation of its bytes.
    pub(super) fn finish(mut self) -> Result<(Vec<u8>, Reservation), WriteError> {
        self.flush();
        let out = self.out?.finish()?;
        if out.len() > self.bytes_max {
            return Err(WriteError::TooLarge);
        }
        self.memory.resize(out.len())?;
        Ok((out, self.memory))
    }

    fn flush(&mut self) {
        let mut buffer = std::mem::take(&mut self.buffer);
        self.compress(&buffer);
        buffer.clear();
        self.buffer = buffer;
    }

    fn compress(&mut self, piece: &[u8]) {
        if let Err(error) = self.try_compress(piece) {
            self.out = Err(error);
            self.memory = Reservation::default();
        }
    }

    fn try_compress(&mut self, piece: &[u8]) -> Result<(), WriteError> {
        let Ok(out) = &mut self.out else { return Ok(()) };
        let size = out.written() + piece.len();
        // A buffer that grows is in memory twice while it is moved.
        let copies = if size > self.capacity { 2 } else { 1 };
        self.input_bytes += piece.len();
        self.memory
            .grow_to(encoder_bytes(self.compression, self.input_bytes) + copies * size.next_multiple_of(PIECE))?;
        out.write_all(piece)?;
        if out.written() > self.bytes_max { Err(WriteError::TooLarge) } else { Ok(()) }
    }
}

impl RecordOutput for RecordWriter {
    fn buffer(&mut self) -> &mut Vec<u8> {
        if self.buffer.len() >= PIECE {
            self.flush();
        }
        &mut self.buffer
    }

    fn put(&mut self, bytes: &[u8]) {
        if bytes.len() <= PIECE {
            return self.buffer().extend_from_slice(bytes);
        }
        self.flush();
        bytes.chunks(PIECE).for_each(|piece| self.compress(piece));
    }
}
