//! The broker's cache of windows (consecutive batches of a remote segment, in memory): decides what is loaded,
//! prefetched and evicted.
//!
//! A miss loads a window *on demand*. While a window is read, the next one is loaded. If the reader still has to wait,
//! later spans are *prefetched*, several at once; their queue moves from each window's slot to the next. `T` is the
//! caller's handle of such a download, and dropping it cancels the download.
//!
//! The sizes below are those of the default cache. In a smaller cache, they shrink in proportion.
//!
//! Invariants
//! - A load begins only if at most [`CACHE_BYTES_MAX`] are held then. That counts entire chunks, both buffers of a
//!   running load, and evicted windows that responses still hold. A batch larger than its span, and the table of
//!   batches, count once they are loaded.
//! - Responses borrow at most [`LENT_BYTES_MAX`], so a client that does not read cannot stop other readers.
//! - Prefetching fills at most [`PREFETCH_BYTES_MAX`], and evicts only idle windows.
//! - A window that is being read is not evicted for [`READ_PROTECTION_MS`]. If more partitions are read than fit, they
//!   take turns in the order of their requests, so that each chunk is loaded once.

use super::{Continuation, Part, SPAN_BYTES, Span, Window, loading_bytes};
use crate::log::EpochCache;
use ottla_base::ids::Uuid;
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Weak};

/// The size limit of the cache. Remote reads may use 128 MiB in total, and the rest of that is left for connection
/// buffers and allocator overhead.
pub const CACHE_BYTES_MAX: usize = 96 << 20;
const PREFETCH_BYTES_MAX: usize = 64 << 20;
/// The most bytes of windows that responses refer to. Further responses get copies of their batches.
const LENT_BYTES_MAX: usize = 40 << 20;
/// While the cache is nearly full, freed memory is returned to the system whenever this many bytes have been loaded.
const RELEASE_BYTES: usize = 8 << 20;
/// The minimum size that is charged for a window, a download or a failure. It bounds their number.
const SLOT_BYTES_MIN: usize = 256 << 10;
/// The most spans that are prefetched for one reader, and how many are added each time that it has to wait.
const DEPTH_MAX: usize = 8;
const DEPTH_STEP: usize = 3;
/// The limits on the slots that wait for memory: their number, and the bytes of partial batches that they hold.
const WAITING_MAX: usize = 256;
const WAITING_BYTES_MAX: usize = 16 << 20;

/// The pause before a failed load is repeated.
pub const FAILURE_PAUSE_MS: u64 = 500;
/// The idle time after which a window may be evicted, if its last batch has been served.
const DRAINED_MS: u64 = 500;
/// The idle time after which any other window may be evicted.
const IDLE_MS: u64 = 3_000;
/// An idle slot expires after this time even if memory is available. A window that still awaits its reader becomes
/// evictable.
const EXPIRY_MS: u64 = 10_000;
/// The expiry time of a requested window that its reader has not fetched yet. It is long, because a reader that also
/// has local records to read may take long to return.
const AWAITED_EXPIRY_MS: u64 = 3_600_000;
/// A window that has been read for this long is evicted for a waiting reader. Its own reader may never finish it.
const READ_PROTECTION_MS: u64 = 10_000;
/// A waiting reader loses its turn if it does not ask for this long.
const TURN_MS: u64 = 1_000;

/// Identifies the readers that share windows: a partition, and whether they need the aborted transactions. Readers that
/// do not need them use separate windows, and so do not wait for the transaction indexes.
pub type Readers = ((Uuid, i32), bool);
/// The cache key of a window: its readers and its first offset.
pub type Place = (Readers, i64);

#[derive(Debug)]
pub struct WindowCache<T> {
    slots: BTreeMap<Place, Slot<T>>,
    loans: Vec<Loan>,
    /// The bytes that were loaded since [`WindowCache::take_release`] last returned true.
    loaded_bytes: usize,
    sizes: Sizes,
}

/// The limits of one cache, in bytes.
#[derive(Clone, Copy, Debug)]
struct Sizes {
    total: usize,
    prefetched: usize,
    lent: usize,
    waiting: usize,
}

/// A window that responses may refer to. It stays in memory until they are sent, even after its eviction.
#[derive(Debug)]
struct Loan {
    place: Place,
    window: Weak<Window>,
    bytes: usize,
}

/// A window that the caller has to load and pass to [`WindowCache::finish`].
#[derive(Debug)]
pub struct Load<T> {
    pub place: Place,
    pub size: usize,
    pub after: Option<Continuation>,
    /// The download of the window's bytes, if it has already begun.
    pub prefetch: Option<(Span, T)>,
}

#[derive(Debug)]
pub enum Loaded {
    Window(Window),
    /// The load needs this many bytes, which [`WindowCache::grow`] has denied.
    NoMemory(usize, Option<Continuation>),
    Nothing,
}

#[derive(Debug)]
struct Slot<T> {
    content: Content,
    /// The memory of `content`.
    bytes: usize,
    claim: Claim,
    /// When the slot got its content, or was last asked for.
    used_ms: u64,
    first_read_ms: u64,
    /// When a reader began to wait for memory. A load that turns out to need more memory keeps this turn.
    turn_ms: Option<u64>,
    prefetches: Prefetches<T>,
}

#[derive(Debug)]
enum Content {
    Waiting(Waiting),
    Loading,
    Failed,
    Ready(Arc<Window>),
}

/// The state of a place that waits for memory.
#[derive(Debug, Default)]
struct Waiting {
    after: Option<Continuation>,
    /// The memory that its load needs, as far as that is known.
    needed_bytes: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Claim {
    Read,
    /// No reader has asked for the window yet.
    Prefetched,
    /// A reader has asked for the window, and has not got it yet.
    Awaited,
}

/// The spans that are prefetched after a slot's window.
#[derive(Debug)]
struct Prefetches<T> {
    queue: VecDeque<(Span, T)>,
    last: Option<Span>,
    /// The length that the queue should have.
    depth: usize,
}

impl<T> Default for Prefetches<T> {
    fn default() -> Self {
        Prefetches { queue: VecDeque::new(), last: None, depth: 0 }
    }
}

impl<T> Default for WindowCache<T> {
    fn default() -> Self {
        WindowCache::with_bytes_max(CACHE_BYTES_MAX)
    }
}

impl<T> WindowCache<T> {
    /// Creates a cache of `bytes_max`, in whole MiB from 1 MiB to [`CACHE_BYTES_MAX`].
    pub fn with_bytes_max(bytes_max: usize) -> Self {
        let mib = bytes_max.clamp(1 << 20, CACHE_BYTES_MAX) >> 20;
        let [total, prefetched, lent, waiting] =
            [CACHE_BYTES_MAX, PREFETCH_BYTES_MAX, LENT_BYTES_MAX, WAITING_BYTES_MAX]
                .map(|bytes| ((bytes >> 10) * mib / (CACHE_BYTES_MAX >> 20)) << 10);
        let sizes = Sizes { total, prefetched, lent, waiting };
        WindowCache { slots: BTreeMap::new(), loans: Vec::new(), loaded_bytes: 0, sizes }
    }

    pub fn bytes_max(&self) -> usize {
        self.sizes.total
    }

    /// Returns the window that has `offset` of the log with these epochs.
    pub fn read(&mut self, (readers, offset): Place, epochs: &EpochCache, now_ms: u64) -> Option<Arc<Window>> {
        let (slot, window) = self.slots.range_mut((readers, 0)..=(readers, offset)).rev().find_map(|(_, slot)| {
            let Content::Ready(window) = &slot.content else { return None };
            // After an unclean election these offsets may have other records.
            let is_in_lineage = epochs.epoch_for_offset(window.offsets.end - 1) == window.leader_epoch;
            let window = (is_in_lineage && offset < window.offsets.end).then(|| Arc::clone(window))?;
            Some((slot, window))
        })?;
        slot.used_ms = now_ms;
        let place = (readers, window.offsets.start);
        let bytes = slot.bytes;
        if std::mem::replace(&mut slot.claim, Claim::Read) != Claim::Read {
            slot.first_read_ms = now_ms;
            self.pass(place, now_ms);
        }
        self.lend(place, &window, bytes);
        Some(window)
    }

    /// Notes that a reader needs about `size` bytes at `place`, which [`WindowCache::read`] has not found.
    /// `may_load` is asked only if a load could begin.
    pub fn demand(
        &mut self,
        place: Place,
        size: usize,
        may_load: impl FnOnce(&Self) -> bool,
        now_ms: u64,
    ) -> Option<Load<T>> {
        if let Some(slot) = self.slots.get_mut(&place) {
            match slot.content {
                Content::Loading => {
                    if std::mem::replace(&mut slot.claim, Claim::Awaited) == Claim::Prefetched {
                        slot.prefetches.depth = DEPTH_MAX.min(slot.prefetches.depth + DEPTH_STEP);
                    }
                    return None;
                }
                Content::Failed if slot.idle_ms(now_ms) < FAILURE_PAUSE_MS => return None,
                // `read` has not found this window, so an unclean election has invalidated it.
                Content::Failed | Content::Ready(_) => drop(self.slots.remove(&place)),
                Content::Waiting(_) => {}
            }
        }
        if !may_load(self) {
            return None;
        }
        self.pass(place, now_ms);
        let (mut waiting, turn_ms) = match self.slots.remove(&place) {
            Some(Slot { content: Content::Waiting(waiting), turn_ms, .. }) => (waiting, turn_ms.unwrap_or(now_ms)),
            _ => (Waiting::default(), now_ms),
        };
        self.expire(now_ms);
        waiting.needed_bytes = self.sizes.reservation(waiting.needed_bytes.max(estimate(size, waiting.after.as_ref())));
        let bytes = waiting.needed_bytes;
        let reserved_bytes = self.reserved_bytes(|turn| turn < (turn_ms, place), now_ms);
        if !self.free_memory(bytes + reserved_bytes, Claim::Awaited, now_ms) {
            self.wait(place, waiting, Some(turn_ms), now_ms);
            return None;
        }
        let slot = Slot::new(Content::Loading, bytes, Claim::Awaited, now_ms);
        self.slots.insert(place, Slot { turn_ms: Some(turn_ms), ..slot });
        Some(Load { place, size, after: waiting.after, prefetch: None })
    }

    /// Returns the load of the window after one that is being read, if that is due. `part_at` finds the part of a
    /// remote offset.
    pub fn advance(
        &mut self,
        readers: Readers,
        window: &Window,
        part_at: impl Fn(i64) -> Option<Part>,
        may_load: impl FnOnce(&Self) -> bool,
        now_ms: u64,
    ) -> Option<Load<T>> {
        let place = (readers, window.offsets.end);
        if let Some(slot) = self.slots.get_mut(&place) {
            match slot.content {
                Content::Loading | Content::Ready(_) => {
                    slot.used_ms = now_ms;
                    return None;
                }
                Content::Failed if slot.idle_ms(now_ms) < FAILURE_PAUSE_MS => return None,
                Content::Failed | Content::Waiting(_) => {}
            }
        }
        if !may_load(self) {
            return None;
        }
        let span = Span::after(&window.next, &part_at(place.1)?);
        let before = (readers, window.offsets.start);
        let prefetches = &mut self.slots.get_mut(&before)?.prefetches;
        if prefetches.queue.front().is_some_and(|(own, _)| !span.as_ref().is_some_and(|span| span.is_same(own))) {
            // The prefetched spans do not line up, so discard them. A batch was larger than its span, or the chunk size
            // differs from the previous segment's.
            *prefetches = Prefetches::default();
        }
        let bytes = self
            .sizes
            .reservation(loading_bytes(span.as_ref().map_or(SPAN_BYTES, Span::held_bytes), Some(&window.next)));
        let fits = match prefetches.queue.front().map(|(span, _)| queued_bytes(span)) {
            // The prefetch limit does not cancel a download that has begun.
            Some(counted_bytes) => self.bytes() + bytes <= self.sizes.total + counted_bytes,
            None => self.free_memory(bytes, Claim::Prefetched, now_ms),
        };
        if !fits {
            return None;
        }
        let mut prefetches = std::mem::take(&mut self.slots.get_mut(&before)?.prefetches);
        let prefetch = prefetches.queue.pop_front();
        if prefetch.is_none() {
            prefetches.last = span;
        }
        self.slots.insert(place, Slot { prefetches, ..Slot::new(Content::Loading, bytes, Claim::Prefetched, now_ms) });
        Some(Load { place, size: SPAN_BYTES, after: Some(window.next.detached()), prefetch })
    }

    /// Fills the queue after the window at `place`. `start` begins a download, unless a quota forbids it.
    pub fn prefetch(
        &mut self,
        place: Place,
        part_at: impl Fn(i64) -> Option<Part>,
        mut start: impl FnMut(&Span) -> Option<T>,
        now_ms: u64,
    ) {
        while let Some(prefetches) = self.slots.get(&place).map(|slot| &slot.prefetches)
            && prefetches.queue.len() < prefetches.depth
            && prefetches.queue.len() < self.fair_depth(now_ms)
            && let Some(span) = prefetches.last.as_ref().and_then(|last| last.next(&part_at))
            && self.free_memory(queued_bytes(&span), Claim::Prefetched, now_ms)
            && let Some(slot) = self.slots.get_mut(&place)
            && let Some(download) = start(&span)
        {
            slot.prefetches.last = Some(span.clone());
            slot.prefetches.queue.push_back((span, download));
        }
    }

    /// Raises a load's reservation once its size is known from the manifest. Returns false if it does not fit.
    pub fn grow(&mut self, place: Place, bytes: usize, now_ms: u64) -> bool {
        let more = self.sizes.reservation(bytes).saturating_sub(self.slots.get(&place).map_or(0, |slot| slot.bytes));
        // A load that began with a small estimate must not take the memory of readers that have waited longer.
        let turn_ms = self.slots.get(&place).and_then(|slot| slot.turn_ms).unwrap_or(now_ms);
        let reserved_bytes = self.reserved_bytes(|turn| turn < (turn_ms, place), now_ms);
        let fits = more == 0 || self.free_memory(more + reserved_bytes, Claim::Awaited, now_ms);
        if let Some(slot) = self.slots.get_mut(&place).filter(|_| fits) {
            slot.bytes += more;
        }
        fits
    }

    pub fn finish(&mut self, place: Place, loaded: Loaded, now_ms: u64) {
        let Some(slot) = self.slots.remove(&place) else { return };
        let failed = Slot::new(Content::Failed, SLOT_BYTES_MIN / 4, slot.claim, now_ms);
        let slot = match loaded {
            Loaded::Window(window) => {
                let bytes = window.held_bytes.max(SLOT_BYTES_MIN);
                self.loaded_bytes = self.loaded_bytes.saturating_add(bytes);
                Slot { content: Content::Ready(Arc::new(window)), bytes, used_ms: now_ms, ..slot }
            }
            Loaded::NoMemory(needed_bytes, after) => {
                if self.wait(place, Waiting { after, needed_bytes }, slot.turn_ms, now_ms) {
                    return;
                }
                failed
            }
            Loaded::Nothing => failed,
        };
        self.slots.insert(place, slot);
    }

    /// Returns whether the caller should release freed memory to the system now. An allocator keeps freed buffers for a
    /// while, which adds about 50 % to the memory of a full cache. Nothing is released below the prefetch limit, to
    /// spare readers the page faults.
    pub fn take_release(&mut self) -> bool {
        let is_due = self.loaded_bytes >= RELEASE_BYTES && self.bytes() > self.sizes.prefetched;
        if is_due {
            self.loaded_bytes = 0;
        }
        is_due
    }

    pub fn expire(&mut self, now_ms: u64) {
        self.slots.retain(|_, slot| {
            let idle_ms = slot.idle_ms(now_ms);
            match slot.content {
                Content::Loading => true,
                Content::Failed => idle_ms < FAILURE_PAUSE_MS,
                Content::Ready(_) if slot.claim == Claim::Awaited && idle_ms >= EXPIRY_MS => {
                    slot.prefetches = Prefetches::default();
                    idle_ms < AWAITED_EXPIRY_MS
                }
                Content::Ready(_) | Content::Waiting(_) => idle_ms < EXPIRY_MS,
            }
        });
    }

    pub fn loading(&self) -> usize {
        self.slots.values().filter(|slot| matches!(slot.content, Content::Loading)).count()
    }

    pub fn bytes(&self) -> usize {
        self.slots.values().map(Slot::total_bytes).sum::<usize>() + self.evicted_bytes()
    }

    /// Returns the bytes of the windows that only responses hold.
    fn evicted_bytes(&self) -> usize {
        self.loans.iter().filter(|loan| loan.window.strong_count() > 0 && !self.has(loan)).map(|loan| loan.bytes).sum()
    }

    /// Returns whether the window of a loan is still in its slot.
    fn has(&self, loan: &Loan) -> bool {
        self.slots.get(&loan.place).and_then(Slot::window).is_some_and(|own| std::ptr::eq(own, loan.window.as_ptr()))
    }

    /// Returns whether a reader or a response holds the window of a loan.
    fn is_open(&self, loan: &Loan) -> bool {
        loan.window.strong_count() > usize::from(self.has(loan))
    }

    /// Decides whether the responses from a window refer to it, or get copies.
    fn lend(&mut self, place: Place, window: &Arc<Window>, bytes: usize) {
        let mut loans = std::mem::take(&mut self.loans);
        loans.retain(|loan| self.is_open(loan) && loan.window.as_ptr() != Arc::as_ptr(window));
        // A window that is lent already fits again, because its own loan has just been taken out.
        let fits = loans.iter().map(|loan| loan.bytes).sum::<usize>() + bytes <= self.sizes.lent;
        if fits {
            loans.push(Loan { place, window: Arc::downgrade(window), bytes });
        }
        window.set_lent(fits);
        self.loans = loans;
    }

    /// Drops the window that ends at `place`: its reader has probably moved on.
    fn pass(&mut self, (readers, offset): Place, now_ms: u64) {
        // An empty window stays, because its reader asks for the same offset again.
        let is_passed = |slot: &Slot<T>| {
            slot.claim == Claim::Read && slot.window().is_some_and(|it| it.offsets.end == offset && it.size() > 0)
        };
        let passed = self.slots.range((readers, 0)..(readers, offset)).filter(|(_, slot)| is_passed(slot));
        for place in Vec::from_iter(passed.map(|(place, _)| *place)) {
            self.evict(place, now_ms);
        }
    }

    /// Removes a slot. The end of a drained window is remembered, or its last chunk would be loaded again.
    fn evict(&mut self, place: Place, now_ms: u64) {
        let Some(slot) = self.slots.remove(&place) else { return };
        if let Some(window) = slot.window().filter(|window| window.is_drained())
            && !self.slots.contains_key(&(place.0, window.offsets.end))
        {
            let waiting = Waiting { after: Some(window.next.detached()), ..Waiting::default() };
            self.wait((place.0, window.offsets.end), waiting, None, now_ms);
        }
    }

    /// Adds a waiting slot for `place`. Returns false if there are too many waiting slots.
    fn wait(&mut self, place: Place, mut waiting: Waiting, turn_ms: Option<u64>, now_ms: u64) -> bool {
        let others = || self.slots.values().filter(|slot| matches!(slot.content, Content::Waiting(_)));
        if others().count() >= WAITING_MAX {
            return false;
        }
        let remaining = self.sizes.waiting.saturating_sub(others().map(|slot| slot.bytes).sum());
        if let Some(after) = waiting.after.as_mut().filter(|after| after.rest.len() > remaining) {
            after.rest = bytes::Bytes::new();
        }
        let bytes = waiting.after.as_ref().map_or(0, |after| after.rest.len());
        self.slots
            .insert(place, Slot { turn_ms, ..Slot::new(Content::Waiting(waiting), bytes, Claim::Awaited, now_ms) });
        true
    }

    /// Returns the memory that is reserved for the waiting readers whose turn `is_earlier`.
    fn reserved_bytes(&self, is_earlier: impl Fn((u64, Place)) -> bool, now_ms: u64) -> usize {
        let needed_bytes = |(place, slot): (&Place, &Slot<T>)| {
            let Content::Waiting(waiting) = &slot.content else { return None };
            (slot.idle_ms(now_ms) < TURN_MS && is_earlier((slot.turn_ms?, *place))).then_some(waiting.needed_bytes)
        };
        self.slots.iter().filter_map(needed_bytes).sum()
    }

    /// Returns how many spans each reader may prefetch, beside the window that it reads and the next one.
    fn fair_depth(&self, now_ms: u64) -> usize {
        let is_active = |slot: &&Slot<T>| slot.claim == Claim::Read && slot.idle_ms(now_ms) < IDLE_MS;
        (self.sizes.prefetched / SPAN_BYTES / self.slots.values().filter(is_active).count().max(1)).saturating_sub(2)
    }

    /// Returns whether `bytes` more fit for a load with this claim. It evicts only if that frees enough.
    fn free_memory(&mut self, bytes: usize, claim: Claim, now_ms: u64) -> bool {
        let limit = match claim {
            Claim::Prefetched => {
                let limit = self.sizes.total.min(self.sizes.prefetched + self.evicted_bytes());
                limit.saturating_sub(self.reserved_bytes(|_| true, now_ms))
            }
            Claim::Awaited | Claim::Read => self.sizes.total,
        };
        let excess = (self.bytes() + bytes).saturating_sub(limit);
        if excess == 0 {
            return true;
        }
        // Evicting a window that responses hold would free nothing.
        let is_lent = |place: Place| self.loans.iter().any(|it| it.place == place && self.has(it) && self.is_open(it));
        let spare = self.slots.iter().filter(|(place, slot)| slot.is_evictable(claim, now_ms) && !is_lent(**place));
        let mut spare = Vec::from_iter(spare.map(|(place, it)| (it.claim, it.used_ms, *place, it.total_bytes())));
        if spare.iter().map(|(.., bytes)| bytes).sum::<usize>() < excess {
            return false;
        }
        spare.sort_unstable();
        for (_, _, place, _) in spare {
            self.evict(place, now_ms);
            if self.bytes() + bytes <= limit {
                return true;
            }
        }
        false
    }
}

impl<T> Slot<T> {
    fn new(content: Content, bytes: usize, claim: Claim, now_ms: u64) -> Slot<T> {
        Slot {
            content,
            bytes,
            claim,
            used_ms: now_ms,
            first_read_ms: now_ms,
            turn_ms: None,
            prefetches: Prefetches::default(),
        }
    }

    fn window(&self) -> Option<&Window> {
        if let Content::Ready(window) = &self.content { Some(window) } else { None }
    }

    fn idle_ms(&self, now_ms: u64) -> u64 {
        now_ms.saturating_sub(self.used_ms)
    }

    fn total_bytes(&self) -> usize {
        self.bytes + self.prefetches.queue.iter().map(|(span, _)| queued_bytes(span)).sum::<usize>()
    }

    fn is_evictable(&self, to: Claim, now_ms: u64) -> bool {
        let Some(window) = self.window() else { return false };
        let idle_ms_min = match self.claim {
            Claim::Read if to == Claim::Awaited && now_ms.saturating_sub(self.first_read_ms) >= READ_PROTECTION_MS => 0,
            Claim::Read if window.is_drained() => DRAINED_MS,
            Claim::Prefetched if to == Claim::Awaited => 0,
            Claim::Read | Claim::Prefetched => IDLE_MS,
            Claim::Awaited => EXPIRY_MS,
        };
        self.idle_ms(now_ms) >= idle_ms_min
    }
}

/// Returns the memory that a load of `size` bytes probably takes, before its manifest is known.
fn estimate(size: usize, after: Option<&Continuation>) -> usize {
    loading_bytes(size.next_multiple_of(after.map_or(1, |after| after.chunk_bytes as usize)), after)
}

fn queued_bytes(span: &Span) -> usize {
    span.loading_bytes().max(SLOT_BYTES_MIN)
}

impl Sizes {
    /// Caps a reservation at the memory that can always be freed, so that even a larger chunk is loaded eventually.
    fn reservation(self, bytes: usize) -> usize {
        bytes.clamp(SLOT_BYTES_MIN, self.total - self.lent - self.waiting)
    }
}
