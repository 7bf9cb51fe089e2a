//! Checks the CRC of a stored batch piece by piece, so that its unverified length sizes no buffer.

use super::{ATTRIBUTES_OFFSET, BatchError, BatchHeader, MAGIC_OFFSET};

/// The check of one batch of any format.
#[derive(Debug)]
pub struct CrcCheck {
    stored: u32,
    /// The bytes at the start of the batch that are still to come, and that the CRC does not cover.
    uncovered: usize,
    computed: Computed,
}

#[derive(Debug)]
enum Computed {
    Crc32(flate2::Crc),
    Crc32c(u32),
}

impl CrcCheck {
    pub fn new(header: &BatchHeader) -> CrcCheck {
        let (uncovered, computed) = match header.is_legacy() {
            true => (MAGIC_OFFSET, Computed::Crc32(flate2::Crc::new())),
            false => (ATTRIBUTES_OFFSET, Computed::Crc32c(0)),
        };
        CrcCheck { stored: header.crc, uncovered, computed }
    }

    /// Takes the next bytes of the batch. The first piece begins with the header.
    pub fn update(&mut self, piece: &[u8]) {
        let (uncovered, covered) = piece.split_at(self.uncovered.min(piece.len()));
        self.uncovered -= uncovered.len();
        match &mut self.computed {
            Computed::Crc32(crc) => crc.update(covered),
            Computed::Crc32c(crc) => *crc = crc32c::crc32c_append(*crc, covered),
        }
    }

    pub fn finish(self) -> Result<(), BatchError> {
        let computed = match self.computed {
            Computed::Crc32(crc) => crc.sum(),
            Computed::Crc32c(crc) => crc,
        };
        if computed == self.stored { Ok(()) } else { Err(BatchError::BadCrc { stored: self.stored, computed }) }
    }
}
