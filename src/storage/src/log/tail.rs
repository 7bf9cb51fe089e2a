//! The newest batches of a log, in memory: where they are, and, while a node-wide budget lasts, their bytes. A reader
//! at the tail needs no index and no disk. A log whose tail has not been read for a while keeps positions only.
//!
//! Each log has one [`Tail`], written by its owner and read by any thread; its lock is held for a few instructions. The
//! [`TailCache`] of a node evicts the bytes of the oldest batches, of whatever log, once the budget is spent. Positions
//! stay. The cache has no lock, because every append of the node passes it.
//!
//! Invariant: a cached batch is charged for the entire buffer that it keeps allocated, and for its bookkeeping. A slice
//! of a buffer of unknown size is copied, or is not cached.

use super::files::lock;
use bytes::Bytes;
use crossbeam_queue::SegQueue;
use ottla_os::socket::SENDS_FILES;
use ottla_record::batch::RECORD_BATCH_OVERHEAD;
use std::collections::VecDeque;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

/// The number of batches whose positions are kept per log.
const TAIL_BATCHES: usize = 64;
/// The memory of a cached batch besides its buffer: its header, reference counts, and its entries in both queues.
const OVERHEAD_BYTES: usize = 384;
/// The largest batch that is worth a copy. Larger ones are read from the page cache.
const COPY_BYTES_MAX: usize = 4 << 10;
/// The largest produced batch that is cached. A larger one costs less to send from the page cache, with `sendfile`.
const PRODUCED_BYTES_MAX: usize = if SENDS_FILES { 64 << 10 } else { usize::MAX };
/// A response is charged for its length, but keeps its batches' buffers until a slow client has read it. So a read uses
/// the file if these buffers exceed this multiple of its length, plus [`LENT_EXTRA_BYTES`].
const LENT_FACTOR: usize = 8;
const LENT_EXTRA_BYTES: usize = 1 << 20;

#[derive(Clone, Debug)]
pub(crate) struct TailBatch {
    pub base_offset: i64,
    pub last_offset: i64,
    /// Base offset of its segment.
    pub segment: i64,
    pub position: u64,
    pub size: u32,
}

/// The bytes of an appended batch.
#[derive(Debug)]
pub(crate) enum Contents<'a> {
    /// The header and the payload, which keeps `pinned` bytes allocated.
    Produced { header: &'a [u8; RECORD_BATCH_OVERHEAD], payload: &'a Bytes, pinned: usize },
    /// A slice of a leader's response, which may be many times larger.
    Replicated(&'a [u8]),
}

#[derive(Debug)]
struct Cached {
    serial: u64,
    parts: [Bytes; 2],
    /// The memory that the batch takes.
    charge: usize,
}

impl Cached {
    /// Returns `None` if the batch is too large for the cache.
    fn new(serial: u64, contents: Contents<'_>, pinned_max: usize) -> Option<Cached> {
        let (parts, pinned) = match contents {
            Contents::Produced { header, payload, pinned }
                if pinned <= pinned_max && payload.len() <= PRODUCED_BYTES_MAX =>
            {
                ([Bytes::from_owner(*header), payload.clone()], pinned)
            }
            Contents::Replicated(batch) if batch.len() <= pinned_max.min(COPY_BYTES_MAX) => {
                ([Bytes::copy_from_slice(batch), Bytes::new()], batch.len())
            }
            Contents::Produced { .. } | Contents::Replicated(_) => return None,
        };
        Some(Cached { serial, parts, charge: pinned + OVERHEAD_BYTES })
    }
}

#[derive(Debug, Default)]
struct Ring {
    batches: VecDeque<TailBatch>,
    /// The bytes of some of `batches`, in their order. They are kept apart, because most logs have few or none.
    cached: VecDeque<Cached>,
    /// The serial number for the next batch. Batches are numbered consecutively.
    next_serial: u64,
    /// The number of batches appended since the last read.
    unread: usize,
}

impl Ring {
    fn first_serial(&self) -> u64 {
        self.next_serial - self.batches.len() as u64
    }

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
    /// The bytes that were collected from memory. It is 0 if the file has to be read.
    pub len: usize,
}

impl Tail {
    /// Adds a batch; `position` must follow the batch before it.
    pub(crate) fn push(self: &Arc<Self>, cache: &TailCache, batch: TailBatch, contents: Contents<'_>) {
        let mut ring = lock(&self.ring);
        if ring.batches.len() >= TAIL_BATCHES {
            let oldest = ring.first_serial();
            ring.batches.pop_front();
            ring.cached.pop_front_if(|cached| cached.serial == oldest);
        }
        let serial = ring.next_serial;
        ring.next_serial += 1;
        ring.batches.push_back(batch);
        ring.unread += 1;
        // Without readers, free the memory at once: it can be reused while it is still in the CPU cache.
        if cache.limit > 0
            && ring.unread <= TAIL_BATCHES
            && let Some(cached) = Cached::new(serial, contents, cache.batch_limit.load(Ordering::Relaxed))
        {
            let charge = cached.charge;
            ring.cached.push_back(cached);
            drop(ring);
            cache.admit(self, serial, charge);
        }
    }

    /// Looks for the batch that holds `offset`, if the tail reaches back to it. `upper_bound` and `max_bytes` bound
    /// what is collected after the first batch.
    ///
    /// `collect` gets the parts of consecutive complete batches of one segment, starting with the requested one. The caller
    /// must drop them if [`TailHit::len`] is 0.
    pub(crate) fn find(
        &self,
        offset: i64,
        upper_bound: i64,
        max_bytes: usize,
        mut collect: impl FnMut(Bytes),
    ) -> Option<TailHit> {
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
            len: 0,
        };
        let serial = ring.first_serial() + at as u64;
        let cached_at = ring.cached.iter().rposition(|cached| cached.serial < serial).map_or(0, |older| older + 1);
        let mut lent_bytes = 0;
        let mut contents = ring.cached.range(cached_at..);
        for (next, serial) in ring.batches.range(at..).zip(serial..) {
            let size = next.size as usize;
            if next.segment != batch.segment
                || next.last_offset >= upper_bound
                || (hit.len > 0 && hit.len + size > max_bytes)
            {
                break;
            }
            // The reader must get as much as it would from the file.
            let Some(cached) = contents.next().filter(|cached| cached.serial == serial) else {
                hit.len = 0;
                break;
            };
            cached.parts.iter().filter(|b| !b.is_empty()).cloned().for_each(&mut collect);
            hit.len += size;
            lent_bytes += cached.charge;
        }
        if lent_bytes > LENT_FACTOR * hit.len + LENT_EXTRA_BYTES {
            hit.len = 0;
        }
        Some(hit)
    }

    /// Returns the segment's base offset and the byte position of the first batch that ends at or after `offset`.
    pub(crate) fn position_of(&self, offset: i64) -> Option<(i64, u64)> {
        let ring = lock(&self.ring);
        ring.batches.get(ring.first_reaching(offset)?).map(|b| (b.segment, b.position))
    }

    /// Returns the offset after the last batch that ends at or before byte `end` of this segment.
    pub(super) fn offset_before(&self, segment: i64, end: u64) -> Option<i64> {
        let ring = lock(&self.ring);
        let count = ring.batches.partition_point(|b| (b.segment, b.position + u64::from(b.size)) <= (segment, end));
        ring.batches.get(count.checked_sub(1)?).filter(|b| b.segment == segment).map(|b| b.last_offset + 1)
    }

    /// Returns the memory that the cached batches take.
    pub(crate) fn cached_bytes(&self) -> usize {
        lock(&self.ring).cached.iter().map(|cached| cached.charge).sum()
    }

    /// Forgets everything: after a truncation, or when the log falls idle or is closed.
    pub(crate) fn clear(&self) {
        let mut ring = lock(&self.ring);
        ring.batches = VecDeque::new();
        ring.cached = VecDeque::new();
    }

    /// Evicts the bytes of the batches up to `serial`.
    fn forget_bytes(&self, serial: u64) {
        let cached = &mut lock(&self.ring).cached;
        while cached.pop_front_if(|oldest| oldest.serial <= serial).is_some() {}
        if cached.is_empty() {
            // Keep a few slots, so that the next append does not allocate.
            cached.shrink_to(8);
        }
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
    /// The most memory that one batch may keep allocated. It is 0 while the cache is paused.
    batch_limit: AtomicUsize,
    oldest_first: SegQueue<Admitted>,
    pinned: AtomicUsize,
}

impl TailCache {
    /// Creates a cache that keeps at most `limit` bytes allocated. With 0 it keeps no batch contents.
    pub fn new(limit: usize) -> TailCache {
        let cache = TailCache { limit, batch_limit: 0.into(), oldest_first: SegQueue::new(), pinned: 0.into() };
        cache.set_paused(false);
        cache
    }

    /// A paused cache admits no new batches.
    pub fn set_paused(&self, is_paused: bool) {
        self.batch_limit.store(if is_paused { 0 } else { self.limit / 4 }, Ordering::Relaxed);
    }

    /// Returns the bytes that are charged to the budget. A batch that its log has dropped stays charged until its turn
    /// to be evicted, which bounds the queue.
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
