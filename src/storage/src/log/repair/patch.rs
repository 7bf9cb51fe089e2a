//! The first step of a [repair](super): collects the batches that another replica sends.

use super::new_segments::{NewSegments, Scratch};
use crate::log::epochs::{EpochCache, EpochEntry};
use crate::log::error::AppendError;
use crate::log::integrity::lost_offsets::LostOffsets;
use ottla_disk::File;
use ottla_record::batch::BatchHeader;
use std::sync::Arc;

/// Batches from another replica, in the order of their offsets.
#[derive(Debug)]
pub struct Patch {
    pub(in crate::log) id: u64,
    pub(in crate::log) content: Content,
    pub(in crate::log) bytes: u64,
    pub(in crate::log) next_offset: i64,
    pub(in crate::log) origin: Origin,
}

/// Where a [`Patch`] keeps its batches.
#[derive(Debug)]
pub(in crate::log) enum Content {
    /// The batches are in one file, and will be merged with the log's intact batches.
    Part(Scratch, Arc<dyn File>),
    /// The batches are written directly to segments that will replace the entire log, which saves a second copy on
    /// disk.
    EntireLog(NewSegments),
}

/// The state of the log when the patch was started, and a summary of the fetched batches.
#[derive(Debug)]
pub(in crate::log) struct Origin {
    pub generation: u64,
    pub was_compacted: bool,
    pub first_offset: i64,
    /// The offsets for which the other replica has sent every record that it has.
    pub fetched: LostOffsets,
    pub has_transactions: bool,
    /// The leader epochs of fetched batches that differ from the log's epoch cache.
    pub other_epochs: Vec<EpochEntry>,
}

impl Patch {
    pub fn next_offset(&self) -> i64 {
        self.next_offset
    }

    /// Returns how many bytes came from the other replica.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(in crate::log) fn is_entire_log(&self) -> bool {
        matches!(self.content, Content::EntireLog(_))
    }

    /// Skips the offsets before `offset`: the log has them, or they stay lost.
    pub fn skip_to(&mut self, offset: i64) {
        self.next_offset = self.next_offset.max(offset);
    }

    /// Returns the offset after the last one that was fetched.
    pub(in crate::log) fn fetched_end(&self) -> i64 {
        self.origin.fetched.ranges().last().map_or(self.origin.first_offset, |last| last.end)
    }

    /// Appends the batches that start below `end`. `headers` describe the verified batches at the start of `bytes`.
    pub(in crate::log) fn add(
        &mut self,
        headers: &[BatchHeader],
        bytes: &[u8],
        end: i64,
        epochs: &EpochCache,
    ) -> Result<(), AppendError> {
        let mut size = 0;
        let mut next_offset = self.next_offset;
        if let Some(first) = headers.first().filter(|it| it.last_offset() < next_offset) {
            return Err(AppendError::Corrupt(format!(
                "offset {} where {next_offset} was asked for",
                first.base_offset
            )));
        }
        for header in headers {
            // A copy of the whole log must reach the old end, or old segments would remain after it.
            if next_offset >= end || header.base_offset >= end && !self.is_entire_log() {
                next_offset = next_offset.max(end);
                break;
            }
            if let Content::EntireLog(new) = &mut self.content {
                new.begin_batch(header, &LostOffsets::default())?;
                new.write(&bytes[size..size + header.size_in_bytes()])?;
            }
            size += header.size_in_bytes();
            next_offset = header.next_offset();
            self.origin.has_transactions |= header.is_transactional();
            let on_record = epochs.epoch_for_offset(header.last_offset());
            let epoch = header.partition_leader_epoch;
            let is_known =
                on_record == Some(epoch) || self.origin.other_epochs.last().is_some_and(|it| it.epoch == epoch);
            if !header.is_legacy() && !is_known {
                self.origin.other_epochs.push(EpochEntry { epoch, start_offset: header.base_offset });
            }
        }
        match &mut self.content {
            Content::Part(scratch, file) => scratch.append(file.as_ref(), &bytes[..size])?,
            Content::EntireLog(new) => new.release_buffer()?,
        }
        self.bytes += size as u64;
        self.origin.fetched.add(self.next_offset..next_offset);
        self.next_offset = next_offset;
        Ok(())
    }
}
