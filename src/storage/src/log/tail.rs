//! The newest batches of a log, in memory: where they are, and, while a node-wide budget lasts, their bytes. A reader
//! at the tail needs no index and no disk. A log whose tail has not been read for a while keeps positions only.
//!
//! Each log has one [`Tail`], written by its owner and read by any thread; its lock is held for a few instructions. The
//! [`TailCache`] of a node evicts the bytes of the oldest batches, of whatever log, once the budget is spent. Positions
//! stay. The cache has no lock, because every append of the node passes it.

use super::files::lock;
use bytes::Bytes;
use crossbeam_queue::SegQueue;
use smallvec::SmallVec;
use std::collections::VecDeque;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

/// The number of batches whose positions are kept per log.
const TAIL_BATCHES: usize = 64;

#[derive(Clone, Debug)]
pub(crate) struct TailBatch {
    pub base_offset: i64,
    pub last_offset: i64,
    /// Base offset of its segment.
    pub segment: i64,
    pub position: u64,
    pub size: u32,
    /// Header and payload as written; both empty once they are evicted.
    pub bytes: [Bytes; 2],
}

#[derive(Debug, Default)]
struct Ring {
    batches: VecDeque<TailBatch>,
    /// The serial number for the next batch. Batches are numbered consecutively.
    next_serial: u64,
    /// The number of batches appended since the last read.
    unread: usize,
}

impl Ring {
    /// Returns the index of the first batch that ends at or after `offset`, or else the ring's length. Returns `None`
    /// if the ring begins after `offset`. It searches backwards, because most readers want the newest batches.
    fn first_reaching(&self, offset: i64) -> Option<usize> {
        let at = self.batches.iter().rposition(|batch| batch.base_offset <= offset)?;
        Some(if self.batches[at].last_offset < offset { at + 1 } else { at })
    }
}

/// The newest batches of one log.
#[derive(Debug, Default)]
pub(crate) struct Tail {
    ring: Mutex<Ring>,
}

/// A batch found in the tail.
#[derive(Debug)]
pub(crate) struct TailHit {
    pub base_offset: i64,
    pub last_offset: i64,
    pub segment: i64,
    pub position: u64,
    pub size: u32,
    /// Consecutive complete batches of one segment, starting with the requested one. It is empty if that batch was
    /// evicted.
    pub parts: SmallVec<[Bytes; 4]>,
    /// Total length of `parts`.
    pub len: usize,
}

impl Tail {
    /// Adds a batch; `position` must follow the batch before it.
    pub fn push(self: &Arc<Self>, cache: &TailCache, mut batch: TailBatch, pinned: usize) {
        let mut ring = lock(&self.ring);
        let serial = ring.next_serial;
        ring.next_serial += 1;
        // Without readers, free the memory at once: it can be reused while it is still in the CPU cache.
        let keep_bytes = cache.limit > 0 && pinned <= cache.limit / 4 && ring.unread < TAIL_BATCHES;
        ring.unread += 1;
        if !keep_bytes {
            batch.bytes = [Bytes::new(), Bytes::new()];
        }
        if ring.batches.len() >= TAIL_BATCHES {
            ring.batches.pop_front();
        }
        ring.batches.push_back(batch);
        drop(ring);
        if keep_bytes {
            cache.admit(self, serial, pinned);
        }
    }

    /// Looks for the batch that holds `offset`, if the tail reaches back to it. `upper_bound` and `max_bytes` bound
    /// what is collected after the first batch.
    pub fn find(&self, offset: i64, upper_bound: i64, max_bytes: usize) -> Option<TailHit> {
        let mut ring = lock(&self.ring);
        ring.unread = 0;
        let at = ring.first_reaching(offset)?;
        let batch = ring.batches.get(at)?;
        let mut hit = TailHit {
            base_offset: batch.base_offset,
            last_offset: batch.last_offset,
            segment: batch.segment,
            position: batch.position,
            size: batch.size,
            parts: SmallVec::new(),
            len: 0,
        };
        for next in ring.batches.iter().skip(at) {
            let size = next.size as usize;
            if next.segment != batch.segment
                || next.last_offset >= upper_bound
                || next.bytes[0].is_empty()
                || (hit.len > 0 && hit.len + size > max_bytes)
            {
                break;
            }
            hit.parts.extend(next.bytes.iter().filter(|b| !b.is_empty()).cloned());
            hit.len += size;
        }
        Some(hit)
    }

    /// Returns the segment's base offset and the byte position of the first batch that ends at or after `offset`.
    pub fn position_of(&self, offset: i64) -> Option<(i64, u64)> {
        let ring = lock(&self.ring);
        ring.batches.get(ring.first_reaching(offset)?).map(|b| (b.segment, b.position))
    }

    /// Forgets everything: after a truncation, or when the log falls idle.
    pub fn clear(&self) {
        lock(&self.ring).batches = VecDeque::new();
    }

    fn forget_bytes(&self, serial: u64) {
        let mut ring = lock(&self.ring);
        let at = (serial + ring.batches.len() as u64).checked_sub(ring.next_serial);
        if let Some(batch) = at.and_then(|at| ring.batches.get_mut(at as usize)) {
            batch.bytes = [Bytes::new(), Bytes::new()];
        }
    }
}

impl TailBatch {
    pub fn new(offsets: (i64, i64), segment: i64, position: u64, size: u32, bytes: [Bytes; 2]) -> TailBatch {
        TailBatch { base_offset: offsets.0, last_offset: offsets.1, segment, position, size, bytes }
    }
}

#[derive(Debug)]
struct Admitted {
    tail: Arc<Tail>,
    serial: u64,
    pinned: usize,
}

/// The budget of a node for bytes at the tails of its logs.
#[derive(Debug)]
pub struct TailCache {
    limit: usize,
    oldest_first: SegQueue<Admitted>,
    pinned: AtomicUsize,
}

impl TailCache {
    /// Creates a cache that keeps at most `limit` bytes allocated. With 0 it keeps no batch contents.
    pub fn new(limit: usize) -> TailCache {
        TailCache { limit, oldest_first: SegQueue::new(), pinned: AtomicUsize::new(0) }
    }

    /// Returns the pinned bytes, as the appenders have declared them.
    pub fn pinned(&self) -> usize {
        self.pinned.load(Ordering::Relaxed)
    }

    fn admit(&self, tail: &Arc<Tail>, serial: u64, pinned: usize) {
        // Count the bytes first, because another thread may subtract them as soon as the entry is queued.
        self.pinned.fetch_add(pinned, Ordering::Relaxed);
        self.oldest_first.push(Admitted { tail: tail.clone(), serial, pinned });
        while self.pinned() > self.limit
            && let Some(oldest) = self.oldest_first.pop()
        {
            self.pinned.fetch_sub(oldest.pinned, Ordering::Relaxed);
            oldest.tail.forget_bytes(oldest.serial);
        }
    }
}
