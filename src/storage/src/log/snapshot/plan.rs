//! The result of a read: bytes in memory and ranges of files. A plan keeps its files open, and needs no lock of the log.

use super::HEADER_BYTES;
use crate::log::error::StorageError;
use crate::log::integrity::segment_check::PIECE_BYTES;
use crate::log::reader::out_of_memory;
use bytes::{Bytes, BytesMut};
use ottla_base::work_memory::Reservation;
use ottla_disk::File;
use ottla_record::batch::{BatchError, BatchHeader, CrcCheck};
use smallvec::SmallVec;
use std::sync::Arc;

/// A piece of a fetch.
#[derive(Clone, Debug)]
pub enum PlanPart {
    Bytes(Bytes),
    FileRange { file: Arc<dyn File>, position: u64, len: u64 },
}

/// The result of a read. It starts with the batch that holds the fetch offset; the last batch may be partial.
#[derive(Clone, Debug, Default)]
pub struct FetchPlan {
    pub parts: SmallVec<PlanPart, 4>,
    /// Bytes of all parts.
    pub size: u64,
    /// Offset of the first batch's first record; the fetch offset when there is nothing.
    pub base_offset: i64,
    /// The base offset of the segment that was read.
    pub segment_base_offset: i64,
    /// The byte position in that segment at which the plan starts.
    pub position: u64,
    /// Whether even the first batch exceeds the size limit.
    pub first_entry_incomplete: bool,
}

impl FetchPlan {
    /// Returns the plan for `len` bytes, starting at byte `from`.
    pub fn slice(&self, mut from: u64, mut len: u64) -> FetchPlan {
        let mut slice = FetchPlan { position: self.position + from, parts: SmallVec::new(), size: 0, ..*self };
        for part in &self.parts {
            let part_len = match part {
                PlanPart::Bytes(bytes) => bytes.len() as u64,
                PlanPart::FileRange { len, .. } => *len,
            };
            let skipped = from.min(part_len);
            let taken = len.min(part_len.saturating_sub(from));
            from -= skipped;
            len -= taken;
            slice.size += taken;
            slice.parts.push(match part {
                _ if taken == 0 => continue,
                PlanPart::Bytes(bytes) => PlanPart::Bytes(bytes.slice(skipped as usize..(skipped + taken) as usize)),
                PlanPart::FileRange { file, position, .. } => {
                    PlanPart::FileRange { file: Arc::clone(file), position: position + skipped, len: taken }
                }
            });
        }
        slice
    }

    /// Reads all parts into memory.
    pub fn read_all(&self) -> Result<Bytes, StorageError> {
        if let [PlanPart::Bytes(bytes)] = self.parts.as_slice() {
            return Ok(bytes.clone());
        }
        let mut out = BytesMut::with_capacity(usize::try_from(self.size).unwrap_or(0));
        for part in &self.parts {
            match part {
                PlanPart::Bytes(bytes) => out.extend_from_slice(bytes),
                PlanPart::FileRange { file, position, len } => {
                    let at = out.len();
                    out.resize(at + usize::try_from(*len).unwrap_or(0), 0);
                    let target = out.get_mut(at..).unwrap_or(&mut []);
                    file.read_exact_at(target, *position).map_err(|e| StorageError::new("segment", e))?;
                }
            }
        }
        Ok(out.freeze())
    }

    /// As [`FetchPlan::read_all`], but first reserves the memory, for which it may wait.
    pub fn read_reserved(&self) -> Result<(Bytes, Reservation), StorageError> {
        let memory = Reservation::new(usize::try_from(self.size).unwrap_or(usize::MAX));
        let memory = memory.map_err(|denied| StorageError::new("segment", out_of_memory(denied)))?;
        Ok((self.read_all()?, memory))
    }

    /// Checks the CRC of the first batch in pieces, and returns its header.
    pub(in crate::log) fn verify_batch(&self) -> Result<Result<BatchHeader, BatchError>, StorageError> {
        let header = match BatchHeader::parse_stored(&self.slice(0, HEADER_BYTES).read_all()?) {
            Ok(header) => header,
            Err(error) => return Ok(Err(error)),
        };
        let batch = self.slice(0, header.size_in_bytes() as u64);
        let mut check = CrcCheck::new(&header);
        for at in (0..batch.size).step_by(PIECE_BYTES) {
            check.update(&batch.slice(at, PIECE_BYTES as u64).read_all()?);
        }
        Ok(check.finish().map(|()| header))
    }
}
