//! Reserves the memory of parsed schemas and of records from the node's `work_memory`, before it is allocated.
//!
//! Invariant: a schema and a [`DecodedText`] keep their reservation until they are dropped. So a node must not keep
//! them while it waits for a request.

use ottla_base::work_memory::Reservation;

use crate::{DECODED_BYTES_MAX, Inexact, Invalid};

/// A reservation that grows in steps, because each step of a large one takes a lock.
#[derive(Debug, Default)]
pub(crate) struct Memory {
    reservation: Reservation,
    /// The sum of what was added. A caller that has freed memory may lower it, so that the reservation is reused.
    pub bytes: usize,
}

impl Memory {
    /// Reserves memory for parsing a JSON text, and for printing or encoding the result.
    pub(crate) fn for_json(text: &str) -> Result<Memory, Invalid> {
        let mut memory = Memory::default();
        memory.add_json(text).map(|()| memory)
    }

    pub(crate) fn add_json(&mut self, text: &str) -> Result<(), Invalid> {
        // Signs within strings count too, because a comment in Avro could hide where a string begins.
        let weight = |byte| match byte {
            b'{' => 320,
            b'[' | b':' => 128,
            b',' => 96,
            _ => 4,
        };
        self.add(text.bytes().map(weight).sum())
    }

    pub(crate) fn add(&mut self, bytes: usize) -> Result<(), Invalid> {
        self.bytes = self.bytes.saturating_add(bytes);
        self.add_buffer(0)
    }

    /// Also covers a buffer that grows by doubling to `length` bytes. This replaces the buffer of an earlier call.
    pub(crate) fn add_buffer(&mut self, length: usize) -> Result<(), Invalid> {
        let bytes = self.bytes.saturating_add(length.saturating_mul(2));
        if bytes <= self.reservation.bytes() {
            return Ok(());
        }
        let rounded = bytes.saturating_add((bytes / 32).max(1 << 10));
        self.reservation.grow_to(rounded).map_err(|denied| Invalid(denied.to_string()))
    }
}

/// How many bytes of JSON a record is decoded to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Extent {
    /// Decoding stops soon after this size, and ignores the rest of the record.
    Start(usize),
    /// A larger record is an error.
    Complete(usize),
}

impl Extent {
    pub const ALL: Extent = Extent::Complete(DECODED_BYTES_MAX);

    pub fn bytes_max(self) -> usize {
        let (Extent::Start(bytes) | Extent::Complete(bytes)) = self;
        bytes
    }

    /// Whether decoding must stop before it adds `coming` bytes to a text of `length` bytes.
    pub(crate) fn stops(self, length: usize, coming: usize) -> bool {
        match self {
            Extent::Start(bytes) => length > bytes,
            Extent::Complete(bytes) => length + coming > bytes,
        }
    }

    /// Whether a text of this length is a result, however decoding has ended.
    pub(crate) fn is_reached(self, length: usize) -> bool {
        matches!(self, Extent::Start(bytes) if length > bytes)
    }
}

/// A record as JSON, with the reservation of its memory.
#[derive(Debug)]
pub struct DecodedText {
    pub text: String,
    /// Why encoding `text` could silently give other data. Without a reason, it gives the same data or is rejected.
    pub inexact: Option<Inexact>,
    pub(crate) _memory: Memory,
}

/// Returns an upper bound for the size of bytes as a JSON string.
pub(crate) fn quoted_bytes(bytes: &[u8]) -> usize {
    let size = |byte: &u8| match byte {
        ..b' ' => 6,
        b'"' | b'\\' => 2,
        0x80.. => 3,
        _ => 1,
    };
    bytes.iter().map(size).sum()
}

#[cfg(test)]
mod tests;
