//! The second step of a [repair](super): merges a [`Patch`] with the intact local batches into new segments.
//!
//! Writing them needs no access to the log, so it can run on another thread.

use super::new_segments::{NewSegments, Scratch};
use super::patch::{Content, Origin, Patch};
use crate::log::error::{LogError, StorageError};
use crate::log::files::LogFiles;
use crate::log::integrity::lost_offsets::LostOffsets;
use crate::log::reader::{BatchReader, Next};
use crate::log::segment::Segment;
use ottla_disk::File;
use std::ops::Range;
use std::sync::Arc;
use std::{fmt, io};

/// New segments to replace those that a [`Patch`] affects.
pub struct Replacement {
    /// The file of a patch that is merged with the old segments.
    part: Option<(Scratch, Arc<dyn File>)>,
    is_entire_log: bool,
    fetched_bytes: u64,
    pub(in crate::log) origin: Origin,
    pub(in crate::log) old: Vec<Arc<Segment>>,
    /// The base offset of the segment after the old ones.
    pub(in crate::log) old_end: i64,
    /// The lost offsets that the patch does not repair.
    pub(in crate::log) lost: LostOffsets,
    pub(in crate::log) new: NewSegments,
}

impl fmt::Debug for Replacement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let NewSegments { next_offset, is_synced, .. } = &self.new;
        write!(f, "Replacement of {}, up to {next_offset}, synced: {is_synced}", self.origin.fetched)
    }
}

impl Replacement {
    /// Selects the closed segments that `patch` affects. `lost` holds all lost offsets of the log.
    pub(in crate::log) fn new(
        patch: Patch,
        files: &Arc<LogFiles>,
        segments: &[Arc<Segment>],
        mut lost: LostOffsets,
        segment_bytes: u32,
    ) -> Replacement {
        let end = patch.fetched_end();
        let Patch { id, content, bytes, origin, .. } = patch;
        let first = segments.partition_point(|s| s.base_offset <= origin.first_offset).saturating_sub(1);
        let after = segments.partition_point(|s| s.base_offset < end).min(segments.len() - 1).max(first);
        let old = segments[first..after].to_vec();
        origin.fetched.ranges().iter().for_each(|fetched| lost.remove(fetched.clone()));
        let base_offset = old.first().map_or(i64::MAX, |first| first.base_offset).min(origin.first_offset);
        let (part, new) = match content {
            Content::EntireLog(new) => (None, new),
            Content::Part(scratch, file) => {
                (Some((scratch, file)), NewSegments::new(files, id, segment_bytes, base_offset))
            }
        };
        let old_end = segments[after].base_offset;
        Replacement { is_entire_log: part.is_none(), part, fetched_bytes: bytes, origin, old, old_end, lost, new }
    }

    /// Returns the offsets that are repaired.
    pub fn fetched(&self) -> &LostOffsets {
        &self.origin.fetched
    }

    /// Whether nothing of the old segments is kept.
    pub fn is_entire_log(&self) -> bool {
        self.is_entire_log
    }

    /// Returns how many bytes came from the other replica.
    pub fn fetched_bytes(&self) -> u64 {
        self.fetched_bytes
    }

    /// Returns an upper bound on the bytes that [`Self::write`] adds to the disk.
    pub fn bytes_max(&self) -> u64 {
        let old_bytes: u64 = self.old.iter().map(|segment| segment.size()).sum();
        if self.is_entire_log { 0 } else { self.fetched_bytes + old_bytes }
    }

    /// Whether the new segments are synced, and can take the place of `offsets`. Merged segments always can, because
    /// they keep every intact batch. A copy of the entire log must reach the end of `offsets`.
    pub(in crate::log) fn replaces(&self, offsets: &Range<i64>) -> bool {
        self.new.is_synced && (!self.is_entire_log || self.new.next_offset >= offsets.end)
    }

    /// Writes and syncs the new segments, blocking on the disk.
    pub fn write(&mut self) -> Result<(), LogError> {
        if let Some((scratch, file)) = self.part.take() {
            let mut patch = (BatchReader::from(file, scratch.size, 0), scratch);
            let old = self.old.clone();
            for (index, segment) in old.iter().enumerate() {
                let bound = old.get(index + 1).map_or(self.old_end, |next| next.base_offset);
                self.merge(segment, bound, &mut patch)?;
            }
            self.copy_patch(&mut patch, i64::MAX)?;
        }
        if self.is_entire_log && self.new.next_offset > self.old_end {
            // The copy replaces the active segment too. End it with an empty segment, because recovery would distrust a
            // last batch beyond the recovery point.
            self.new.begin_segment(self.new.next_offset)?;
        }
        Ok(self.new.sync()?)
    }

    /// Merges the intact batches of `segment` that are not in the patch with the patch's batches.
    fn merge(&mut self, segment: &Segment, bound: i64, patch: &mut (BatchReader, Scratch)) -> Result<(), LogError> {
        if segment.size() == 0 {
            return Ok(());
        }
        let mut walk = match segment.walk(Some(bound)) {
            Err(StorageError::Io { source, .. }) if source.kind() == io::ErrorKind::NotFound => {
                self.note_corruption(segment.base_offset, bound);
                return Ok(());
            }
            walk => walk?,
        };
        // The file may have been truncated externally while the log was open.
        let size = walk.file.len().map_err(|e| segment.error(e))?;
        if size < segment.size() {
            walk = segment.walk_within((0, size), u64::MAX, segment.base_offset, Some(bound))?;
        }
        let mut is_corrupt = size < segment.size();
        let mut has_stepped = false;
        loop {
            let found = match walk.next()? {
                Next::End => break,
                Next::Bad(_) => None,
                Next::Batch(found) => walk.misplaced(&found)?.is_none().then_some(found.header),
            };
            let Some(header) = found.filter(|header| header.next_offset() <= bound) else {
                has_stepped = true;
                if walk.step_over()? {
                    continue;
                }
                break;
            };
            if std::mem::take(&mut has_stepped) {
                self.note_corruption(walk.next_offset, header.base_offset);
            }
            if !self.origin.fetched.overlaps(header.base_offset..header.next_offset()) {
                self.copy_patch(patch, header.base_offset)?;
                if header.base_offset >= self.new.next_offset {
                    self.new.begin_batch(&header, &self.lost)?;
                    walk.reader.copy(&header, |piece| self.new.write(piece), |e| segment.error(e))?;
                }
            }
            walk.accept(&header);
        }
        is_corrupt |= has_stepped;
        if is_corrupt {
            self.note_corruption(walk.next_offset, bound);
        }
        Ok(())
    }

    /// Marks the corrupt offsets from `start` to `end` as lost, unless the patch has them.
    fn note_corruption(&mut self, start: i64, end: i64) {
        self.lost.add(start..end);
        self.origin.fetched.ranges().iter().for_each(|fetched| self.lost.remove(fetched.clone()));
    }

    fn copy_patch(&mut self, (patch, scratch): &mut (BatchReader, Scratch), below: i64) -> Result<(), LogError> {
        loop {
            match patch.next().map_err(|e| scratch.error(e))? {
                Next::Batch(found) if found.header.base_offset < below => {
                    // The patch's first batch may begin before the requested offset. Skip it if the same batch was
                    // already copied from an old segment.
                    if found.header.base_offset >= self.new.next_offset || self.new.list.is_empty() {
                        self.new.begin_batch(&found.header, &self.lost)?;
                        patch.copy(&found.header, |piece| self.new.write(piece), |e| scratch.error(e))?;
                    }
                    patch.accept();
                }
                Next::Batch(_) | Next::End => return Ok(()),
                Next::Bad(reason) => return Err(LogError::Rejected(format!("{}: {reason}", scratch.name))),
            }
        }
    }
}
