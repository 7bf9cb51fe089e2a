//! Checks the batches of a segment before they are first served.
//!
//! Any reader can run a check on a snapshot of the log. Checks read the disk, so data workers leave them to the
//! blocking thread pool.
//!
//! A CRC covers neither the base offset, the length nor the leader epoch of its batch. A wrong length fails the CRC.
//! Offset and epoch are compared with the neighbouring batches, the bounds of the segment and the leader epoch cache.
//!
//! Invariant: a gap between offsets is not corruption. Compaction leaves gaps, and followers copy them.

use super::checked_ranges::{CorruptRange, Cursor};
use super::walk::Walk;
use crate::log::epochs::EpochCache;
use crate::log::error::StorageError;
use crate::log::index::OffsetEntry;
use crate::log::reader::{BatchPosition, Next};
use crate::log::segment::Segment;
use ottla_record::batch::{BatchHeader, NO_PARTITION_LEADER_EPOCH};
use std::ops::Range;
use std::sync::Arc;

/// The read size of a check. A check covers at least this many bytes, so that it serves several small fetches.
pub(in crate::log) const PIECE_BYTES: usize = 256 << 10;

/// How a walk treats a batch that looks wrong.
#[derive(Clone, Copy, PartialEq, Eq)]
enum OnBadBatch {
    /// Give up: the walk may have started at a wrong index entry, or trusted a wrong offset.
    GiveUp,
    /// Find out which bytes are corrupt. The walk must start at a verified position.
    Resolve,
}

/// The result of a walk over batches.
pub(in crate::log) struct Walked {
    pub end: Cursor,
    /// The intact batches, if the caller requested them.
    pub batches: Option<Vec<BatchPosition>>,
    /// The offsets from the first to the last transactional batch.
    pub transactional: Range<i64>,
    corruption: Vec<CorruptRange>,
}

/// The parts of a log snapshot that a check compares a segment with.
#[derive(Clone, Copy)]
pub(in crate::log) struct CheckedLog<'a> {
    pub segments: &'a [Arc<Segment>],
    pub active_size: u64,
    pub epochs: &'a EpochCache,
    pub generation: u64,
}

impl CheckedLog<'_> {
    fn size_of(&self, index: usize) -> u64 {
        if index + 1 == self.segments.len() { self.active_size } else { self.segments[index].size() }
    }
}

/// One segment of a log snapshot, with the context that is needed to check it.
#[derive(Clone, Copy)]
pub(in crate::log) struct SegmentCheck<'a> {
    pub log: CheckedLog<'a>,
    pub index: usize,
    pub segment: &'a Segment,
    /// The bytes that can be read.
    pub size: u64,
    /// The next segment's base offset, or the log end offset.
    pub bound: i64,
}

impl SegmentCheck<'_> {
    pub(crate) fn is_closed(&self) -> bool {
        self.index + 1 < self.log.segments.len()
    }

    pub(crate) fn start(&self) -> Cursor {
        Cursor { position: 0, next_offset: self.segment.base_offset, epoch: None }
    }

    pub(crate) fn is_checked(&self, bytes: &Range<u64>) -> bool {
        self.segment.checked().covers(bytes)
    }

    /// Checks the batches that overlap `bytes`, unless this process has written or checked them.
    pub(crate) fn check(&self, bytes: Range<u64>) -> Result<(), StorageError> {
        let checked = self.segment.checked();
        if checked.covers(&bytes) {
            return Ok(());
        }
        let to = bytes.end.max(bytes.start + PIECE_BYTES as u64).min(checked.old_end());
        let known = checked.end_of_span(bytes.start);
        drop(checked);
        match known {
            Some(cursor) => self.check_from(cursor, to, false).map(drop),
            None => self.check_again(bytes.start..to),
        }
    }

    /// Checks the batches that overlap `bytes`, even if they were checked before.
    pub(crate) fn check_again(&self, bytes: Range<u64>) -> Result<(), StorageError> {
        // The batch at an index entry has no known predecessor, so the walk begins one entry earlier.
        let entry_before = |position: u64| self.segment.batch_start_before(position).unwrap_or(0);
        let start = entry_before(bytes.start);
        let earlier = Cursor { position: entry_before(start.saturating_sub(1)), ..self.start() };
        if let Some(walked) = self.walk(earlier, bytes.end, OnBadBatch::GiveUp, false)? {
            return self.record(if earlier.position == 0 { 0 } else { start }, &walked);
        }
        let known = self.segment.checked().cursor_before(bytes.start);
        self.check_from(known.unwrap_or(self.start()), bytes.end, false).map(drop)
    }

    /// Checks from a verified position through the batch that holds the byte before `to`.
    pub(crate) fn check_from(&self, start: Cursor, to: u64, keeps_batches: bool) -> Result<Walked, StorageError> {
        let walked = match self.walk(start, to, OnBadBatch::GiveUp, keeps_batches)? {
            Some(walked) => Some(walked),
            None => self.walk(start, to, OnBadBatch::Resolve, keeps_batches)?,
        };
        let walked = walked.ok_or_else(|| self.outdated())?;
        self.record(start.position, &walked)?;
        Ok(walked)
    }

    /// Returns the error for a snapshot that predates a truncation. The reader retries with a newer snapshot.
    pub(crate) fn outdated(&self) -> StorageError {
        self.segment
            .error(std::io::Error::new(std::io::ErrorKind::Interrupted, "the segment was truncated during the check"))
    }

    fn record(&self, start: u64, walked: &Walked) -> Result<(), StorageError> {
        let mut checked = self.segment.checked();
        if !checked.is_current_in(self.log.generation) {
            drop(checked);
            return Err(self.outdated());
        }
        let findings = &self.segment.files.findings;
        findings.count_bytes(walked.end.position.saturating_sub(start));
        if start < checked.old_end() {
            checked.add_span(start, walked.end);
            checked.transactional = hull(&checked.transactional, &walked.transactional);
        }
        for corruption in &walked.corruption {
            if checked.add_corruption(corruption.clone()) {
                findings.set_pending();
            }
        }
        Ok(())
    }

    /// Verifies the batches from `start` to the position `to`. Returns `None` if `on_bad` is `GiveUp`
    /// and a batch is bad.
    fn walk(
        &self,
        start: Cursor,
        to: u64,
        on_bad: OnBadBatch,
        keeps_batches: bool,
    ) -> Result<Option<Walked>, StorageError> {
        let bytes = (start.position, self.size);
        let mut walk = self.segment.walk_within(bytes, u64::MAX, start.next_offset, Some(self.bound))?;
        walk.reader.set_read_size(PIECE_BYTES);
        let batches = keeps_batches.then(Vec::new);
        let mut walked = Walked { end: start, batches, transactional: 0..0, corruption: Vec::new() };
        // A corrupt range extends to the next intact batch that is in sequence.
        let mut corruption: Option<CorruptRange> = None;
        let mut contested_end = i64::MIN;
        let mut rejected_epoch = None;
        while walk.reader.position() < to || corruption.is_some() {
            let position = walk.reader.position();
            let found = match walk.next()? {
                Next::End => break,
                Next::Bad(reason) => Err(reason),
                Next::Batch(found) => {
                    let fault = self.fault(&mut walk, &found, walked.end.epoch, on_bad)?;
                    let epoch = fault.is_some().then_some(found.header.partition_leader_epoch);
                    let before = std::mem::replace(&mut rejected_epoch, epoch);
                    let fault = fault.or_else(|| self.contested_epoch(&walk, &found.header, before?));
                    fault.or_else(|| overlap(&walk, &found.header, &mut contested_end)).map_or(Ok(found), Err)
                }
            };
            match found {
                Ok(found) => {
                    let header = &found.header;
                    walked.corruption.extend(corruption.take().map(|it| it.ending_at(position, header.base_offset)));
                    if header.is_transactional() {
                        walked.transactional = hull(&walked.transactional, &(header.base_offset..header.next_offset()));
                    }
                    walked.batches.iter_mut().for_each(|batches| batches.push(found));
                    walked.end.epoch = Some(header.partition_leader_epoch);
                    walk.accept(header);
                }
                Err(_) if on_bad == OnBadBatch::GiveUp => return Ok(None),
                Err(reason) => {
                    let bytes = position..position;
                    let offsets = walk.next_offset..walk.next_offset;
                    corruption.get_or_insert(CorruptRange { bytes, offsets, reason });
                    if !walk.step_over()? {
                        walk.reader.go_to(self.size);
                    }
                }
            }
        }
        walked.end.position = walk.reader.position();
        walked.end.next_offset = walk.next_offset;
        if corruption.is_none() && walk.reader.is_at_end() && self.is_short(walk.next_offset) {
            let bytes = self.size..self.size;
            let offsets = walk.next_offset..walk.next_offset;
            corruption = Some(CorruptRange { bytes, offsets, reason: "the file is shorter than its index".to_owned() });
        }
        walked.corruption.extend(corruption.map(|it| it.ending_at(self.size, self.bound)));
        Ok(Some(walked))
    }

    /// Returns the reason, if any, why a batch with a valid CRC must not be served.
    fn fault(
        &self,
        walk: &mut Walk<'_>,
        found: &BatchPosition,
        epoch_before: Option<i32>,
        on_bad: OnBadBatch,
    ) -> Result<Option<String>, StorageError> {
        let header = &found.header;
        if header.base_offset >= self.bound {
            return Ok(Some(format!("offset {} where {} was expected", header.base_offset, walk.next_offset)));
        }
        let next = walk.reader.peek().map_err(|e| self.segment.error(e))?;
        // Most batches of a compacted log follow a gap. Later batches are consulted only for a batch that overlaps the
        // next batch or segment.
        let reach = next.map_or(self.bound, |next| next.base_offset.min(self.bound));
        let is_in_order = header.base_offset >= walk.next_offset
            && (header.base_offset..reach).contains(&header.last_offset())
            && self.segment.can_hold(header.last_offset());
        if !(is_in_order && on_bad == OnBadBatch::GiveUp)
            && let Some(reason) = walk.misplaced(found)?
        {
            return Ok(Some(reason));
        }
        let epoch = header.partition_leader_epoch;
        if epoch == NO_PARTITION_LEADER_EPOCH || epoch_before == Some(epoch) {
            return Ok(None);
        }
        let is_last = found.position + header.size_in_bytes() as u64 >= self.size;
        let before = match epoch_before {
            None if found.position == 0 => self.last_batch_before().map(|batch| stamp(&batch)),
            known => known.map(|epoch| (walk.next_offset - 1, epoch)),
        };
        let after = if is_last { self.first_batch_after() } else { next };
        let is_wrong = is_epoch_wrong(self.log.epochs, before, stamp(header), after.as_ref().map(stamp));
        Ok(is_wrong.then(|| format!("leader epoch {epoch} at offset {}", header.base_offset)))
    }

    /// Rejects a batch if its successor or the cache confirms the higher epoch of the batch that was just rejected. In
    /// the sequence 0, 2, 0, 2, either of the two middle epochs may be the corrupt one.
    fn contested_epoch(&self, walk: &Walk<'_>, header: &BatchHeader, rejected: i32) -> Option<String> {
        let epoch = header.partition_leader_epoch;
        let next = walk.reader.peeked().or_else(|| self.first_batch_after());
        let is_confirmed = next.is_some_and(|next| next.partition_leader_epoch == rejected)
            || self.log.epochs.epoch_for_offset(header.base_offset) >= Some(rejected);
        ((0..rejected).contains(&epoch) && is_confirmed)
            .then(|| format!("leader epoch {epoch} at offset {}", header.base_offset))
    }

    fn last_batch_before(&self) -> Option<BatchHeader> {
        let segment = self.log.segments[..self.index].iter().rfind(|segment| segment.size() > 0)?;
        Some(segment.read_end().ok()?.last?.header)
    }

    fn first_batch_after(&self) -> Option<BatchHeader> {
        let index = (self.index + 1..self.log.segments.len()).find(|index| self.log.size_of(*index) > 0)?;
        Some(self.log.segments[index].scan(0, self.log.size_of(index)).ok()?.next().ok()??.header)
    }

    /// Whether a closed segment, whose batches end at `next_offset`, has lost its end.
    fn is_short(&self, next_offset: i64) -> bool {
        self.is_closed()
            && next_offset < self.bound
            && indexed_beyond(self.segment, self.size).is_some_and(|offset| (next_offset..self.bound).contains(&offset))
    }
}

/// Returns the offset of the last index entry if it points beyond `size` bytes. The file is short only if no batch has
/// that offset either: one flipped bit in the index proves nothing.
pub(in crate::log) fn indexed_beyond(segment: &Segment, size: u64) -> Option<i64> {
    let last = segment.with_indexes(|indexes, files| {
        indexes.offset.entries().checked_sub(1).map(|last| indexes.offset.entry(files, last)).transpose()
    });
    let entry = OffsetEntry::decode(&last.ok()??);
    (u64::try_from(entry.position).ok()? >= size.max(1)).then(|| segment.base_offset + i64::from(entry.relative_offset))
}

impl CorruptRange {
    fn ending_at(self, position: u64, offset: i64) -> CorruptRange {
        let offsets = self.offsets.start..offset.max(self.offsets.start);
        CorruptRange { bytes: self.bytes.start..position, offsets, ..self }
    }
}

/// Rejects a batch that follows a gap if the next batch claims some of its offsets. Either base offset may be the
/// corrupt one, so both batches are rejected. `contested_end` remembers that for the second.
fn overlap(walk: &Walk<'_>, header: &BatchHeader, contested_end: &mut i64) -> Option<String> {
    let contested = walk.next_offset + i64::from(header.last_offset_delta) + 1..header.next_offset();
    if walk.reader.peeked().is_some_and(|next| contested.contains(&next.base_offset)) {
        *contested_end = header.next_offset();
    }
    (header.base_offset < *contested_end).then(|| format!("two batches claim offset {}", *contested_end - 1))
}

/// Returns the smallest range that covers both.
fn hull(a: &Range<i64>, b: &Range<i64>) -> Range<i64> {
    match (a.is_empty(), b.is_empty()) {
        (true, _) => b.clone(),
        (_, true) => a.clone(),
        _ => a.start.min(b.start)..a.end.max(b.end),
    }
}

/// The last offset of a batch, and its leader epoch.
type Stamp = (i64, i32);

fn stamp(header: &BatchHeader) -> Stamp {
    (header.last_offset(), header.partition_leader_epoch)
}

/// Whether the leader epoch of a batch is corrupt. The cache alone does not decide, because its file may have had no
/// checksum either.
fn is_epoch_wrong(cache: &EpochCache, before: Option<Stamp>, (offset, epoch): Stamp, after: Option<Stamp>) -> bool {
    let [before, after] = [before, after].map(|stamp| stamp.filter(|(_, epoch)| *epoch >= 0));
    let neighbours = || before.into_iter().chain(after);
    if epoch < 0 || neighbours().any(|(_, other)| other == epoch) {
        return epoch < 0;
    }
    let cached = cache.epoch_for_offset(offset);
    if cached == Some(epoch) {
        // The cache may have been rebuilt from this batch, so it proves nothing. The epoch is still wrong if both
        // neighbours share a different one.
        return before.zip(after).is_some_and(|(before, after)| before.1 == after.1);
    }
    let is_out_of_order = before.is_some_and(|it| it.1 > epoch) || after.is_some_and(|it| it.1 < epoch);
    let neighbours_match_cache = neighbours().all(|(offset, epoch)| cache.epoch_for_offset(offset) == Some(epoch));
    let is_beyond_latest = before.is_some() && after.is_none() && cache.latest_epoch().is_some_and(|it| epoch > it);
    is_out_of_order || (neighbours_match_cache && (is_beyond_latest || neighbours().any(|it| Some(it.1) == cached)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_epoch_is_corrupt_only_if_a_neighbour_confirms_the_cache() {
        let mut cache = EpochCache::default();
        cache.assign(2, 0);
        cache.assign(6, 10);
        // Each case has a batch's offset, the epochs of the previous, this and the next batch, and the expected result.
        let cases = [
            (5, Some(2), 3, Some(2), true),
            (5, Some(2), 0, Some(2), true),
            (0, None, 0, Some(2), true),
            (9, Some(2), 3, Some(6), true),
            (12, Some(6), 70, None, true),
            (10, Some(2), 70, None, true),
            (10, Some(2), -5, None, true),
            (10, Some(2), 6, Some(6), false),
            (10, Some(2), 6, None, false),
            // The checkpoint has a wrong epoch, has a wrong offset, or is missing entries.
            (10, Some(2), 7, Some(7), false),
            (8, Some(2), 6, Some(6), false),
            (15, Some(6), 7, Some(8), false),
            (0, None, 4, None, false),
        ];
        for (offset, before, epoch, after, is_wrong) in cases {
            let (before, after) = (before.map(|it| (offset - 1, it)), after.map(|it| (offset + 1, it)));
            assert_eq!(
                is_epoch_wrong(&cache, before, (offset, epoch), after),
                is_wrong,
                "{before:?} {epoch} {after:?}"
            );
        }
    }
}
