//! Parses the bytes of a remote segment into a *window*: complete, verified batches in memory.
//!
//! Invariant: the store is not trusted. A reader gets only batches with valid checksums, in order and within their
//! segment's offsets, and no batch is skipped between the requested offset and the first one.

use super::{Continuation, Part, RemoteSegment};
use crate::log::{AbortedTxn, FetchPlan, OffsetEntry, PlanPart, TimeEntry, TimestampAndOffset, first_record};
use bytes::Bytes;
use ottla_record::batch::{BatchError, BatchHeader, stored_batches, verify_stored_crc};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use thiserror::Error;

/// A length above this is treated as corruption, and no memory is allocated for it.
const BATCH_BYTES_MAX: usize = 256 << 20;

/// The store has returned other bytes than were uploaded.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{0}")]
pub struct CorruptSegment(String);

impl RemoteSegment {
    /// Returns the position at which a read of `offset` begins, by the offset index.
    pub fn position_of(&self, offset: i64, index: &[u8]) -> u64 {
        let entries = index.as_chunks().0;
        let is_before =
            |entry: &[u8; 8]| i64::from(OffsetEntry::decode(entry).relative_offset) <= offset - self.offsets.start;
        let floor = entries[..entries.partition_point(is_before)].last();
        floor.and_then(|entry| OffsetEntry::decode(entry).position.try_into().ok()).unwrap_or(0)
    }

    /// Looks `timestamp` up in the time index. Returns an offset up to which all records are older, and the largest
    /// timestamp of that offset's batch.
    pub fn older_than(&self, timestamp: i64, index: &[u8]) -> Option<(i64, i64)> {
        let entries = index.as_chunks().0;
        let older = &entries[..entries.partition_point(|entry| TimeEntry::decode(entry).timestamp < timestamp)];
        // A corrupt offset may name a later batch with the same timestamp. The lower offset of two entries is safe if
        // either of them is intact.
        let [previous, last] = older.last_chunk::<2>()?.each_ref().map(TimeEntry::decode);
        let is_in_order = previous.timestamp < last.timestamp && previous.relative_offset < last.relative_offset;
        is_in_order.then(|| (self.offsets.start + i64::from(previous.relative_offset), previous.timestamp))
    }
}

/// The result of parsing downloaded bytes into batches.
#[derive(Debug)]
pub enum Parsed {
    Window(Window),
    /// The bytes contain no complete batch of the requested offsets. The next one lies in this range.
    Needs(Range<u64>),
}

/// Consecutive batches of one remote segment, in memory.
#[derive(Debug)]
pub struct Window {
    /// The window has every batch in this range. After compaction there may be none.
    pub offsets: Range<i64>,
    /// The log's leader epoch at the last offset, when the window was loaded.
    pub leader_epoch: Option<i32>,
    pub next: Continuation,
    /// The memory that the window keeps from being freed.
    pub held_bytes: usize,
    /// The aborted transactions with records here, once [`AbortSearch`] has found them.
    pub aborted: Vec<AbortedTxn>,
    pub has_transactions: bool,
    bytes: Bytes,
    /// Each batch's next offset, and its end in `bytes`.
    ends: Vec<(i64, usize)>,
    is_drained: AtomicBool,
    /// Whether responses may refer to `bytes`. The cache then counts this window until they are sent.
    is_lent: AtomicBool,
}

/// The owner of a response's bytes. It holds the entire window, so that the cache sees when that is freed.
struct Borrowed(Arc<Window>);

impl AsRef<[u8]> for Borrowed {
    fn as_ref(&self) -> &[u8] {
        &self.0.bytes
    }
}

impl Window {
    /// Returns the batches of `part` in `bytes`, which lie at `position` of its segment. `is_exact` says that a batch
    /// before `part` is known to end at that position.
    pub fn parse(part: &Part, position: u64, is_exact: bool, bytes: Bytes) -> Result<Parsed, CorruptSegment> {
        let Part { segment, offsets } = part;
        let mut next = segment.offsets.start;
        let mut from = 0;
        let mut at = 0;
        let mut ends = Vec::new();
        let mut has_transactions = false;
        let mut is_at_end = false;
        let corrupt = |at: usize, why: &dyn std::fmt::Display| {
            CorruptSegment(format!("at position {}: {why}", position + at as u64))
        };
        let mut stop = Ok(1);
        // A corrupt batch that seems to precede `part`, with its position. It is harmless if the next batch confirms
        // that.
        let mut suspect = None;
        for batch in stored_batches(&bytes) {
            let (header, range) = match batch {
                Ok(batch) => batch,
                Err(error) => {
                    stop = match error {
                        BatchError::Truncated { needed, .. } => Ok(needed),
                        _ => Err(corrupt(at, &error)),
                    };
                    break;
                }
            };
            let last = header.base_offset.saturating_add(header.last_offset_delta.into());
            if let Some((_, error)) = suspect.take().filter(|_| header.base_offset > offsets.start) {
                stop = Err(error);
                break;
            }
            match verify_stored_crc(&bytes[range]) {
                Ok(()) => {}
                Err(error) if last < offsets.start => suspect = Some((at, corrupt(at, &error))),
                Err(error) => {
                    stop = Err(corrupt(at, &error));
                    break;
                }
            }
            let skips =
                at == 0 && position > 0 && !is_exact && header.base_offset > offsets.start && !header.is_legacy();
            if skips || header.base_offset < next || !(header.base_offset..segment.offsets.end).contains(&last) {
                // No checksum covers an offset, so the previous batch may be the wrong one.
                ends.pop();
                stop = Err(corrupt(at, &format_args!("a batch begins at offset {}", header.base_offset)));
                break;
            }
            if last >= offsets.end {
                is_at_end = true;
                break;
            }
            next = last + 1;
            at += header.size_in_bytes();
            if next <= offsets.start {
                from = at;
            } else {
                has_transactions |= header.is_transactional();
                ends.push((next, at - from));
            }
        }
        let behind = position + at as u64;
        let has_all = position + bytes.len() as u64 >= segment.size;
        let is_truncated = stop.is_ok() && !is_at_end && !ends.is_empty();
        let (end, len) = match (ends.last(), stop, suspect) {
            (Some(last), ..) => *last,
            (None, Err(corrupt), _) => return Err(corrupt),
            (None, _, Some((_, corrupt))) if has_all => return Err(corrupt),
            (None, ..) if is_at_end || (behind == segment.size && (at > 0 || is_exact || position == 0)) => {
                (offsets.end, 0)
            }
            (None, Ok(needed), _) if has_all || needed > BATCH_BYTES_MAX => {
                return Err(corrupt(at, &format_args!("there is no batch of {needed} bytes")));
            }
            (None, Ok(needed), suspect) => {
                let from = suspect.map_or(behind, |(at, _)| position + at as u64);
                return Ok(Parsed::Needs(from..segment.size.min(behind + needed as u64)));
            }
        };
        ends.shrink_to_fit();
        let rest = if is_truncated { bytes.slice(from + len..) } else { Bytes::new() };
        let next =
            Continuation { segment: segment.key.id, position: position + (from + len) as u64, rest, chunk_bytes: 1 };
        Ok(Parsed::Window(Window {
            offsets: offsets.start..end,
            leader_epoch: None,
            held_bytes: bytes.len() + ends.len() * size_of::<(i64, usize)>(),
            next,
            aborted: Vec::new(),
            has_transactions,
            bytes: bytes.slice(from..from + len),
            ends,
            is_drained: AtomicBool::new(false),
            is_lent: AtomicBool::new(false),
        }))
    }

    pub fn size(&self) -> usize {
        self.bytes.len()
    }

    /// Whether [`Window::read`] has returned its last batch.
    pub(crate) fn is_drained(&self) -> bool {
        self.is_drained.load(Ordering::Relaxed)
    }

    pub(super) fn set_lent(&self, is_lent: bool) {
        self.is_lent.store(is_lent, Ordering::Relaxed);
    }

    /// Returns the index and the position of the batch that has `offset` or follows it.
    fn locate(&self, offset: i64) -> (usize, usize) {
        let index = self.ends.partition_point(|(next, _)| *next <= offset);
        (index, index.checked_sub(1).map_or(0, |before| self.ends[before].1))
    }

    /// Reads as [`crate::log::LogSnapshot::read`] does, but never returns a partial batch. Also returns the next
    /// offset.
    pub fn read(
        self: &Arc<Self>,
        offset: i64,
        max_bytes: u32,
        upper_bound: i64,
        min_one_message: bool,
    ) -> (FetchPlan, i64) {
        let (first, from) = self.locate(offset);
        let below = &self.ends[first..self.ends.partition_point(|(next, _)| *next <= upper_bound).max(first)];
        let fitting = below.partition_point(|(_, end)| end - from <= max_bytes as usize).max(min_one_message.into());
        let Some(&(next, end)) = below[..fitting.min(below.len())].last() else {
            let plan =
                FetchPlan { base_offset: offset, first_entry_incomplete: !below.is_empty(), ..FetchPlan::default() };
            return (plan, offset);
        };
        self.is_drained.fetch_or(end == self.bytes.len(), Ordering::Relaxed);
        let base_offset = BatchHeader::parse_stored(&self.bytes[from..]).map_or(offset, |header| header.base_offset);
        // A small response gets a copy, so that it does not keep the entire window in memory.
        let is_small = 8 * (end - from) < self.bytes.len();
        let bytes = if self.is_lent.load(Ordering::Relaxed) && !is_small {
            Bytes::from_owner(Borrowed(Arc::clone(self))).slice(from..end)
        } else {
            Bytes::copy_from_slice(&self.bytes[from..end])
        };
        let parts = [PlanPart::Bytes(bytes)].into_iter().collect();
        (FetchPlan { parts, size: (end - from) as u64, base_offset, ..FetchPlan::default() }, next)
    }

    /// Returns the batches, beginning with the one that has `offset`.
    pub fn batches(&self, offset: i64) -> impl Iterator<Item = (BatchHeader, &[u8])> {
        let bytes = &self.bytes[self.locate(offset).1..];
        stored_batches(bytes).flatten().map(|(header, range)| (header, &bytes[range]))
    }

    /// Returns the aborted transactions that overlap `offsets`.
    pub fn aborted_in(&self, offsets: Range<i64>) -> Vec<AbortedTxn> {
        let overlaps = |txn: &&AbortedTxn| txn.last_offset >= offsets.start && txn.first_offset < offsets.end;
        self.aborted.iter().filter(overlaps).copied().collect()
    }

    /// Returns the first record at or after `timestamp`.
    pub fn offset_for_timestamp(&self, timestamp: i64) -> Result<Option<TimestampAndOffset>, CorruptSegment> {
        let matches = |offset, time| offset >= self.offsets.start && time >= timestamp;
        let late = self.batches(self.offsets.start).filter(|(header, _)| header.max_timestamp >= timestamp);
        let mut found =
            late.filter_map(|(header, batch)| first_record(&header, batch, usize::MAX, &matches).transpose());
        found.next().transpose().map_err(|error| CorruptSegment(error.to_string()))
    }
}

/// Collects the aborted transactions that overlap a range. Their markers may be in any later segment, remote or local.
#[derive(Debug)]
pub struct AbortSearch {
    offsets: Range<i64>,
    pub found: Vec<AbortedTxn>,
    /// Whether no later segment can have such a transaction.
    pub is_done: bool,
}

impl AbortSearch {
    pub fn new(offsets: Range<i64>) -> AbortSearch {
        AbortSearch { offsets, found: Vec::new(), is_done: false }
    }

    /// Adds the matching entries of a part's transaction index. Parts must be passed in offset order.
    pub fn take_index(&mut self, part: &Part, index: &[u8]) -> Result<(), CorruptSegment> {
        let (entries, rest) = index.as_chunks();
        let is_possible =
            |txn: &AbortedTxn| part.segment.offsets.contains(&txn.last_offset) && txn.first_offset <= txn.last_offset;
        let all: Option<Vec<_>> = entries.iter().map(|entry| AbortedTxn::decode(entry).filter(is_possible)).collect();
        let all = all.filter(|all| rest.is_empty() && all.is_sorted_by_key(|txn| txn.last_offset));
        let all = all.ok_or_else(|| CorruptSegment("its index of aborted transactions is corrupt".to_owned()))?;
        self.take(all.into_iter().filter(|txn| part.offsets.contains(&txn.last_offset)));
        Ok(())
    }

    /// Adds the transactions that overlap the searched range. They must be passed in the order of their markers.
    pub fn take(&mut self, aborted: impl IntoIterator<Item = AbortedTxn>) {
        for txn in aborted {
            let is_new = self.found.last().is_none_or(|last| last.last_offset < txn.last_offset);
            if !self.is_done && is_new && txn.first_offset < self.offsets.end {
                self.found.push(txn);
            }
            self.is_done |= txn.decided_below() >= self.offsets.end;
        }
    }
}
