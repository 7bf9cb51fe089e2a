//! An immutable view of a log, which its owner publishes after each change. Reading takes no lock of the writer; a view
//! stays usable after its segments were deleted, until their files are removed. Then its reads fail.
//!
//! A read yields a *plan*: bytes that are in memory, or a range of a file, for the caller to send. A plan has no
//! unchecked bytes (`segment_check`), and ends before a lost offset.

mod list_offsets;
mod plan;
mod unread;

pub use list_offsets::TimestampAndOffset;
pub(crate) use list_offsets::first_record;
pub use plan::{FetchPlan, PlanPart};
pub use unread::AgeLookup;
pub(super) use unread::UnreadState;

use super::compaction_report::CompactionReport;
use super::epochs::{EpochCache, OffsetAndEpoch};
use super::error::ReadError;
use super::integrity::checked_ranges::Checked;
use super::integrity::lost_offsets::LostOffsets;
use super::integrity::manifest::DeletedPrefix;
use super::integrity::segment_check::{CheckedLog, PIECE_BYTES, SegmentCheck};
use super::reader::BatchPosition;
use super::segment::Segment;
use super::tail::Tail;
use super::txn_index::AbortedTxn;
use bytes::Bytes;
use ottla_record::batch::BatchHeader;
use smallvec::SmallVec;
use std::ops::Range;
use std::sync::{Arc, Mutex};

const HEADER_BYTES: u64 = ottla_record::batch::RECORD_BATCH_OVERHEAD as u64;
/// The read size when searching for headers.
const HEADERS_BYTES: u64 = 4096;

/// A published view of a log.
#[derive(Clone, Debug)]
pub struct LogSnapshot {
    pub(crate) segments: Arc<Vec<Arc<Segment>>>,
    pub(crate) active_size: u64,
    pub(crate) tail: Arc<Tail>,
    pub(super) unread: Arc<Mutex<UnreadState>>,
    /// First offset that may be read.
    pub log_start_offset: i64,
    /// First offset that may be read from the segments. Lower offsets are in remote storage.
    pub local_start_offset: i64,
    /// One past the last offset.
    pub log_end_offset: i64,
    pub high_watermark: i64,
    pub last_stable_offset: i64,
    pub epochs: Arc<EpochCache>,
    /// Offsets that cannot be read until they are repaired.
    pub lost: Arc<LostOffsets>,
    /// What DeleteRecords is known to have removed.
    pub deleted_prefix: Option<DeletedPrefix>,
    pub compaction: CompactionReport,
    /// The log's generation, which changes with each truncation.
    pub(super) generation: u64,
}

/// How a read treats bytes that have not been checked yet.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Unchecked {
    Check,
    GiveUp,
}

/// The arguments of [`LogSnapshot::read`].
#[derive(Clone, Copy)]
struct Wanted {
    offset: i64,
    max_bytes: u32,
    upper_bound: i64,
    min_one_message: bool,
}

/// The result of a read in one segment.
#[allow(clippy::large_enum_variant)] // A box would cost each read an allocation.
enum Planned {
    Plan(FetchPlan),
    /// All batches of the segment lie below the offset.
    Nothing,
    Unchecked,
}

impl LogSnapshot {
    /// Plans a read of at most `max_bytes` from the batch that holds `fetch_offset` on, of batches that start below
    /// `upper_bound`. With `min_one_message` the first batch is returned in full however large it is. An offset at or
    /// above `upper_bound`, but not past the log's end, gives an empty plan. The first read of bytes that this process
    /// has not written checks them, and may wait for the disk.
    pub fn read(
        &self,
        fetch_offset: i64,
        max_bytes: u32,
        upper_bound: i64,
        min_one_message: bool,
    ) -> Result<FetchPlan, ReadError> {
        let wanted = Wanted { offset: fetch_offset, max_bytes, upper_bound, min_one_message };
        Ok(self.plan(wanted, Unchecked::Check)?.unwrap_or_default())
    }

    /// As [`Self::read`], but does not wait for a check. Returns `None` if [`Self::check_read`] has to run first.
    pub fn try_read(
        &self,
        fetch_offset: i64,
        max_bytes: u32,
        upper_bound: i64,
        min_one_message: bool,
    ) -> Result<Option<FetchPlan>, ReadError> {
        self.plan(Wanted { offset: fetch_offset, max_bytes, upper_bound, min_one_message }, Unchecked::GiveUp)
    }

    /// Returns a plan that reads the same bytes from their file, if `plan` has them in memory and the file can be opened.
    pub fn uncached(&self, plan: FetchPlan) -> FetchPlan {
        let index = self.segments.binary_search_by_key(&plan.segment_base_offset, |it| it.base_offset);
        match (plan.parts.first(), index) {
            // The cache can be newer than this view.
            (Some(PlanPart::Bytes(_)), Ok(index)) if plan.position + plan.size <= self.size_of(index) => {
                self.file_plan(&self.segments[index], plan.base_offset, plan.position, plan.size, false).unwrap_or(plan)
            }
            _ => plan,
        }
    }

    /// If a read at `offset` fails because of lost offsets, returns the leader epoch of `offset` (-1 if unknown), and
    /// the end of the lost range or of that epoch, whichever is lower.
    pub fn lost_from(&self, offset: i64) -> Option<OffsetAndEpoch> {
        // The offset may also lie in a gap before the loss.
        let Err(ReadError::Lost { offsets, .. }) = self.try_read(offset, 1, i64::MAX, true) else { return None };
        let next_epoch = self.epochs.entries().iter().map(|entry| entry.start_offset).find(|start| *start > offset);
        let epoch = self.epochs.epoch_for_offset(offset).unwrap_or(-1);
        Some(OffsetAndEpoch { offset: next_epoch.map_or(offsets.end, |start| start.min(offsets.end)), epoch })
    }

    /// Checks what a read would serve, and for a read_committed reader its aborted transactions. Returns the read's
    /// size.
    pub fn check_read(&self, offset: i64, max_bytes: u32, bound: i64, is_committed: bool) -> Result<u64, ReadError> {
        self.recheck_refetched(offset)?;
        let plan = self.read(offset, max_bytes, bound, true)?;
        if is_committed && plan.size > 0 {
            self.check_old_aborts(offset..self.upper_bound_of(&plan).min(bound))?;
        }
        Ok(plan.size)
    }

    /// Whether [`Self::check_read`] has anything to do.
    pub fn needs_check(&self, offset: i64, max_bytes: u32, bound: i64, is_committed: bool) -> bool {
        let is_doubtful = |checked: &Checked| checked.old_end() > 0 || !checked.transactional.is_empty();
        let may_need = self.segment_checks(offset..offset + 1).any(|it| is_doubtful(&it.segment.checked()));
        let has_unchecked_aborts = |plan: FetchPlan| {
            is_committed && self.unchecked_aborts(offset..self.upper_bound_of(&plan).min(bound)).next().is_some()
        };
        may_need
            && self.try_read(offset, max_bytes, bound, true).is_ok_and(|plan| plan.is_none_or(has_unchecked_aborts))
    }

    fn plan(&self, wanted: Wanted, unchecked: Unchecked) -> Result<Option<FetchPlan>, ReadError> {
        let Wanted { offset, max_bytes, min_one_message, .. } = wanted;
        if offset < self.log_start_offset || offset > self.log_end_offset {
            return Err(ReadError::OutOfRange {
                offset,
                log_start_offset: self.log_start_offset,
                log_end_offset: self.log_end_offset,
            });
        }
        if offset < self.local_start_offset {
            return Err(ReadError::Remote(offset));
        }
        let empty = || FetchPlan { base_offset: offset, ..FetchPlan::default() };
        let upper_bound = wanted.upper_bound.min(self.log_end_offset);
        if offset >= upper_bound {
            return Ok(Some(empty()));
        }
        let mut plan = None;
        let lost = self.lost.first_from(offset).filter(|lost| lost.start < upper_bound);
        let upper_bound = lost.as_ref().map_or(upper_bound, |lost| lost.start);
        if offset < upper_bound {
            if let Some(plan) = self.read_tail(offset, max_bytes, upper_bound, min_one_message) {
                return Ok(Some(plan));
            }
            for check in self.segment_checks(offset..upper_bound) {
                match self.plan_segment(&check, Wanted { upper_bound, ..wanted }, unchecked)? {
                    Planned::Nothing => continue,
                    Planned::Unchecked => return Ok(None),
                    Planned::Plan(found) => plan = Some(found),
                }
                break;
            }
        }
        let plan = plan.unwrap_or_else(empty);
        // If no batch precedes the lost offsets, report the loss. An empty plan would look like the end of the log.
        let lost = lost.filter(|_| plan.size == 0 && !plan.first_entry_incomplete);
        lost.map_or(Ok(Some(plan)), |lost| Err(self.lost_error(lost)))
    }

    fn plan_segment(
        &self,
        check: &SegmentCheck<'_>,
        wanted: Wanted,
        unchecked: Unchecked,
    ) -> Result<Planned, ReadError> {
        let segment = check.segment;
        let size = check.size;
        let offset = wanted.offset;
        let fail_if_lost = |end: i64| {
            let lost = segment.checked().lost_in(offset..end.min(wanted.upper_bound));
            lost.map_or(Ok(()), |lost| Err(self.lost_error(lost)))
        };
        let is_checked = |bytes: Range<u64>| match unchecked {
            Unchecked::Check => check.check(bytes).map(|()| true),
            Unchecked::GiveUp => Ok(check.is_checked(&bytes)),
        };
        fail_if_lost(offset + 1)?;
        let mut located = if size == 0 { Ok(None) } else { segment.locate(offset, size) };
        let mut passed = 0;
        loop {
            let batch = match located {
                Ok(Some(batch)) => batch,
                // No batch was found, so check whether the file has lost its end.
                Ok(None) if !is_checked(size.saturating_sub(1)..size)? => return Ok(Planned::Unchecked),
                Ok(None) => return fail_if_lost(check.bound).map(|()| Planned::Nothing),
                Err(ReadError::Corrupt { position, .. }) if !is_checked(position..position + 1)? => {
                    return Ok(Planned::Unchecked);
                }
                Err(error) => return fail_if_lost(check.bound).and(Err(error)),
            };
            let BatchPosition { header, position } = batch;
            let first_size = header.size_in_bytes() as u64;
            let max_bytes = u64::from(wanted.max_bytes);
            let allowed = if wanted.min_one_message { max_bytes.max(first_size) } else { max_bytes };
            let len =
                allowed.min(self.position_of_bound(check.index, wanted.upper_bound, size)?.saturating_sub(position));
            // A corrupt offset may make a batch look as if it lay after the bound.
            if !is_checked(position..position + len.max(allowed.min(1)))? {
                return Ok(Planned::Unchecked);
            }
            fail_if_lost(header.base_offset.max(offset).saturating_add(1))?;
            let corruption = segment.checked().corruption_from(position);
            match corruption {
                // A corrupt batch has claimed the offset of a later one.
                Some(corruption) if corruption.start <= position && corruption.end > passed => {
                    passed = corruption.end;
                    located = segment.locate_by_batches(offset, (passed, size));
                }
                // A corrupt offset may look like one after a gap. But no valid offset reaches the next segment or the
                // log end offset.
                _ if header.base_offset >= check.bound
                    || corruption.as_ref().is_some_and(|it| it.start <= position) =>
                {
                    return Err(segment.corrupt(position, format!("offset {}", header.base_offset)));
                }
                // The batch may have been corrupted after it was checked, and its reader would allocate its length.
                _ if len > max_bytes && !segment.has_credible_length(&batch, size)? => {
                    return Err(segment.corrupt(position, format!("a length of {first_size} bytes")));
                }
                _ => {
                    let len = corruption.map_or(len, |corruption| len.min(corruption.start - position));
                    return self
                        .file_plan(segment, header.base_offset, position, len, allowed < first_size)
                        .map(Planned::Plan);
                }
            }
        }
    }

    /// Reads the headers of the complete batches at the start of `plan`, until they cover `count` offsets starting at
    /// `from`.
    pub fn headers(&self, plan: &FetchPlan, from: i64, count: i64) -> Result<Vec<BatchHeader>, ReadError> {
        let Some(segment) = self.segments.iter().rfind(|it| it.base_offset == plan.segment_base_offset) else {
            return Ok(Vec::new());
        };
        let mut headers = Vec::<BatchHeader>::new();
        let mut at = 0;
        let mut piece = Bytes::new();
        let mut piece_at = 0;
        let mut last_size = 0;
        let end = from.max(plan.base_offset).saturating_add(count);
        while at < plan.size && headers.last().is_none_or(|last| last.next_offset() < end) {
            if at + HEADER_BYTES > piece_at + piece.len() as u64 {
                // If batches are small, read many headers at once.
                let len = if last_size < HEADERS_BYTES / 4 { HEADERS_BYTES } else { HEADER_BYTES };
                piece = plan.slice(at, len).read_all()?;
                piece_at = at;
            }
            let next = headers.last().map_or(i64::MIN, BatchHeader::next_offset);
            let header = BatchHeader::parse_stored(&piece[(at - piece_at) as usize..]).ok().filter(|header| {
                header.base_offset >= next && (header.base_offset..self.log_end_offset).contains(&header.last_offset())
            });
            match header {
                Some(header) if at + header.size_in_bytes() as u64 <= plan.size => {
                    last_size = header.size_in_bytes() as u64;
                    at += last_size;
                    headers.push(header);
                }
                _ if at == 0 && !plan.first_entry_incomplete => {
                    return Err(segment.corrupt(plan.position, "no complete batch".to_owned()));
                }
                // The batch is either partial or corrupt. The next read reports corruption.
                _ => break,
            }
        }
        Ok(headers)
    }

    /// Verifies the CRC of the batch that holds `offset`.
    pub fn verify(&self, offset: i64) -> Result<(), ReadError> {
        let plan = self.read(offset, 1, self.log_end_offset, true)?;
        match self.segments.binary_search_by_key(&plan.segment_base_offset, |s| s.base_offset) {
            Ok(index) if plan.size > 0 => plan
                .verify_batch()?
                .map(drop)
                .map_err(|error| self.segments[index].corrupt(plan.position, error.to_string())),
            _ => Ok(()),
        }
    }

    fn file_plan(
        &self,
        segment: &Segment,
        base_offset: i64,
        position: u64,
        len: u64,
        first_entry_incomplete: bool,
    ) -> Result<FetchPlan, ReadError> {
        let mut plan = FetchPlan {
            base_offset,
            segment_base_offset: segment.base_offset,
            position,
            first_entry_incomplete,
            ..FetchPlan::default()
        };
        if len > 0 {
            let file = segment.log_file().map_err(|e| segment.error(e))?;
            plan.parts.push(PlanPart::FileRange { file, position, len });
            plan.size = len;
        }
        Ok(plan)
    }

    /// Returns the memory that the log takes in the cache of recent batches.
    pub fn cached_bytes(&self) -> usize {
        self.tail.cached_bytes()
    }

    fn read_tail(&self, fetch_offset: i64, max_bytes: u32, upper_bound: i64, min_one: bool) -> Option<FetchPlan> {
        let mut parts = SmallVec::new();
        let hit =
            self.tail.find(fetch_offset, upper_bound, max_bytes as usize, |it| parts.push(PlanPart::Bytes(it)))?;
        let wanted = if min_one { max_bytes.max(hit.size) } else { max_bytes };
        // The view may be older than the tail, and its log may have been truncated since. Batches beyond the bound do
        // not belong to this view.
        if hit.last_offset >= upper_bound || hit.base_offset > fetch_offset {
            return None;
        }
        if hit.len > 0 && wanted >= hit.size {
            return Some(FetchPlan {
                parts,
                size: hit.len as u64,
                base_offset: hit.base_offset,
                segment_base_offset: hit.segment,
                position: hit.position,
                first_entry_incomplete: false,
            });
        }
        let index = self.segments.binary_search_by_key(&hit.segment, |s| s.base_offset).ok()?;
        let segment = self.segments.get(index)?;
        let end = self.position_of_bound(index, upper_bound, self.size_of(index)).ok()?;
        let len = u64::from(wanted).min(end.saturating_sub(hit.position));
        self.file_plan(segment, hit.base_offset, hit.position, len, wanted < hit.size).ok()
    }

    pub(crate) fn size_of(&self, index: usize) -> u64 {
        match self.segments.get(index) {
            Some(_) if index + 1 == self.segments.len() => self.active_size,
            Some(segment) => segment.size(),
            None => 0,
        }
    }

    /// Returns where in segment `index` (of `size` bytes) the first batch at or above `bound` starts.
    fn position_of_bound(&self, index: usize, bound: i64, size: u64) -> Result<u64, ReadError> {
        if bound >= self.log_end_offset || self.segments.get(index + 1).is_some_and(|next| bound >= next.base_offset) {
            return Ok(size);
        }
        let Some(segment) = self.segments.get(index) else { return Ok(size) };
        if let Some((base, position)) = self.tail.position_of(bound)
            && base == segment.base_offset
        {
            return Ok(position.min(size));
        }
        Ok(segment.position_of(bound, size)?.unwrap_or(size))
    }

    /// Returns the number of bytes between two offsets, or `None` if they are not in the same segment. Kafka counts the
    /// same way for a delayed fetch.
    pub fn bytes_between(&self, from: i64, to: i64) -> Result<Option<u64>, ReadError> {
        let segment = |offset: i64| self.segments.partition_point(|s| s.base_offset <= offset).saturating_sub(1);
        if from >= to {
            return Ok(Some(0));
        }
        let a = segment(from);
        let b = if to >= self.log_end_offset { self.segments.len() - 1 } else { segment(to) };
        if a != b || self.is_remote(from) {
            return Ok(None);
        }
        let size = self.size_of(a);
        Ok(Some(self.position_of_bound(a, to, size)?.saturating_sub(self.position_of_bound(a, from, size)?)))
    }

    /// Returns the base offset of the segment that holds `offset`.
    pub fn segment_base_offset(&self, offset: i64) -> i64 {
        let index = self.segments.partition_point(|s| s.base_offset <= offset).saturating_sub(1);
        self.segments.get(index).map_or(0, |s| s.base_offset)
    }

    /// Whether `offset` is in the log, and in remote storage only.
    pub fn is_remote(&self, offset: i64) -> bool {
        (self.log_start_offset..self.local_start_offset).contains(&offset)
    }

    /// Returns the base offset of the first segment.
    pub fn first_base_offset(&self) -> i64 {
        self.segments.first().map_or(0, |s| s.base_offset)
    }

    /// Returns the total size of the segments in bytes.
    pub fn size(&self) -> u64 {
        (0..self.segments.len()).map(|i| self.size_of(i)).sum()
    }

    /// Whether a segment has left the log since this view was taken. A failed read may then succeed with a newer view.
    /// This locks every segment, so call it only after a failure.
    pub fn is_outdated(&self) -> bool {
        self.segments.iter().any(|segment| segment.is_retired())
    }

    pub fn segment_count(&self) -> usize {
        self.segments.len()
    }

    /// Returns the transactions that were aborted and overlap `[from, to)`, which the caller has read. The first call
    /// for transactions that this process has not written compares the indexes with the markers, and may wait for the
    /// disk.
    pub fn aborted_transactions(&self, from: i64, to: i64) -> Result<Vec<AbortedTxn>, ReadError> {
        self.check_old_aborts(from..to)?;
        self.indexed_aborts(from, to)
    }

    /// As [`Self::aborted_transactions`], but does not wait for a check. Returns `None` if [`Self::check_read`] has to
    /// run first.
    pub fn try_aborted_transactions(&self, from: i64, to: i64) -> Result<Option<Vec<AbortedTxn>>, ReadError> {
        self.unchecked_aborts(from..to).next().is_none().then(|| self.indexed_aborts(from, to)).transpose()
    }

    /// Returns the aborted transactions according to the indexes, unchecked.
    pub(super) fn indexed_aborts(&self, from: i64, to: i64) -> Result<Vec<AbortedTxn>, ReadError> {
        let first = self.segments.partition_point(|s| s.base_offset <= from).saturating_sub(1);
        let mut out = Vec::new();
        for segment in self.segments.iter().skip(first) {
            let aborted = segment.aborted()?;
            for txn in &aborted[aborted.partition_point(|txn| txn.last_offset < from)..] {
                if txn.first_offset < to {
                    out.push(*txn);
                }
                if txn.decided_below() >= to {
                    return Ok(out);
                }
            }
        }
        Ok(out)
    }

    /// Returns the upper end of what `plan` holds, for [`Self::aborted_transactions`]: the next index entry's offset,
    /// else the end of its segment (`LocalLog.addAbortedTransactions`). May be higher than what is really there, never
    /// lower.
    pub fn upper_bound_of(&self, plan: &FetchPlan) -> i64 {
        let next = self.segments.partition_point(|s| s.base_offset <= plan.segment_base_offset);
        let end = self.segments.get(next).map_or(self.log_end_offset, |s| s.base_offset);
        let segment = next.checked_sub(1).and_then(|i| self.segments.get(i));
        let indexed = segment.and_then(|s| s.offset_at_or_after(plan.position + plan.size).ok().flatten());
        indexed.unwrap_or(end)
    }

    /// Returns the offset after the last complete batch of `plan`, if that batch is recent enough to need no disk read.
    pub fn recent_end_of(&self, plan: &FetchPlan) -> Option<i64> {
        self.tail.offset_before(plan.segment_base_offset, plan.position + plan.size)
    }

    /// Returns where `epoch` ends; see [`EpochCache::end_offset_for`].
    pub fn end_offset_for_epoch(&self, epoch: i32) -> Option<OffsetAndEpoch> {
        self.epochs.end_offset_for(epoch, self.log_end_offset)
    }
}

impl LogSnapshot {
    /// Returns the context for checking the segment at `index`, which must exist.
    pub(super) fn segment_check(&self, index: usize) -> SegmentCheck<'_> {
        let segment = &*self.segments[index];
        let size = self.size_of(index).min(segment.checked().shrunk_to.unwrap_or(u64::MAX));
        let bound = self.segments.get(index + 1).map_or(self.log_end_offset, |next| next.base_offset);
        let log = CheckedLog {
            segments: &self.segments,
            active_size: self.active_size,
            epochs: &self.epochs,
            generation: self.generation,
        };
        SegmentCheck { log, index, segment, size, bound }
    }

    /// Returns the segments that have any of `offsets`.
    pub(super) fn segment_checks(&self, offsets: Range<i64>) -> impl Iterator<Item = SegmentCheck<'_>> {
        let first = self.segments.partition_point(|s| s.base_offset <= offsets.start).saturating_sub(1);
        let end = self.segments.partition_point(|s| s.base_offset < offsets.end);
        (first..end).map(|index| self.segment_check(index))
    }

    /// Returns the first lost range within `offsets`, including one that the log's owner has not noted yet.
    pub(super) fn first_lost(&self, offsets: Range<i64>) -> Option<Range<i64>> {
        let noted = self.lost.first_from(offsets.start).filter(|lost| lost.start < offsets.end);
        let found = self.segment_checks(offsets.clone()).find_map(|it| it.segment.checked().lost_in(offsets.clone()));
        noted.into_iter().chain(found).min_by_key(|lost| lost.start)
    }

    /// Fails if any of `offsets` is lost.
    pub(super) fn fail_if_lost(&self, offsets: Range<i64>) -> Result<(), ReadError> {
        self.first_lost(offsets).map_or(Ok(()), |lost| Err(self.lost_error(lost)))
    }

    pub(super) fn lost_error(&self, offsets: Range<i64>) -> ReadError {
        ReadError::Lost { dir: self.segments.first().map(|s| s.files.label()).unwrap_or_default(), offsets }
    }

    /// Checks every segment that overlaps `offsets`, and fails if any of these offsets is lost. `on_bytes` reports
    /// progress.
    pub(super) fn check_segments<E: From<ReadError>>(
        &self,
        offsets: Range<i64>,
        mut on_bytes: impl FnMut(usize) -> Result<(), E>,
    ) -> Result<(), E> {
        for check in self.segment_checks(offsets.clone()) {
            for start in (0..check.size).step_by(PIECE_BYTES) {
                let bytes = start..check.size.min(start + PIECE_BYTES as u64);
                if !check.is_checked(&bytes) {
                    check.check(bytes).map_err(ReadError::from)?;
                    on_bytes(PIECE_BYTES)?;
                }
            }
        }
        Ok(self.fail_if_lost(offsets)?)
    }
}
