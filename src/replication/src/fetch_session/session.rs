//! One fetch session: its partitions, the offsets last returned for them, and which of them have to be read.
//!
//! Each session has its own lock, in its [`super::cache::Entry`].
//!
//! Invariants
//! - `slot_of` contains exactly the slots that are in use, and `free` the others.
//! - Only a settled partition has a presence, and `polled` has exactly the slots in use that have none.
//! - While a fetch is open, `unsettled` has the slots of [`FetchContext::partitions`](super::FetchContext), in the same
//!   order.

use super::watch::{Change, Slot, Watch};
use super::{FetchPartition, Key, Moment, PARTITION_BYTES, PartitionOutcome, PartitionRequest, Reader, Wanted};
use crate::presence::LastFetch;
use ottla_base::ids::Uuid;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

/// A session is compacted once its free slots exceed its used ones by this many.
const FREE_SLOTS_SLACK: usize = 64;
/// The memory of a session without its partitions.
const SESSION_BYTES: usize = 1024;

/// Returns the memory of a session that has allocated `slots` slots.
pub(super) fn bytes_for(slots: usize, name_bytes: usize) -> usize {
    SESSION_BYTES + slots * PARTITION_BYTES + name_bytes
}

/// A partition of a session (`FetchSession.CachedPartition`).
#[derive(Debug)]
struct CachedPartition<H> {
    wanted: Wanted<H>,
    /// The high watermark in the last response. It is -1 before the first response, and after an error.
    high_watermark: i64,
    /// The log start offset in the last response. It is -1 before the first response.
    log_start_offset: i64,
    /// The position in `Session::unsettled`; `None` while the partition is settled.
    unsettled_at: Option<usize>,
}

impl<H> CachedPartition<H> {
    /// Stops and removes the partition's `Presence`. Returns whether there was one.
    fn stop_presence(&mut self) -> bool {
        self.wanted.presence.take().inspect(|presence| presence.stop()).is_some()
    }

    /// Whether the response must include this partition (`CachedPartition.maybeUpdateResponseData`, without the
    /// update).
    fn would_respond(&self, outcome: &PartitionOutcome) -> bool {
        outcome.has_records
            || self.high_watermark != outcome.high_watermark
            || self.log_start_offset != outcome.log_start_offset
            || outcome.has_preferred_read_replica
            || outcome.is_error
            || outcome.has_diverging_epoch
    }
}

/// A session. `H` is the handle by which the caller reaches a replica.
#[derive(Debug)]
pub(super) struct Session<H> {
    pub(super) uses_topic_ids: bool,
    /// The epoch that the next fetch must have.
    pub(super) epoch: i32,
    pub(super) watch: Arc<Watch>,
    /// The connection of the last finished fetch.
    pub(super) connection: Option<usize>,
    /// The sum of [`FetchPartition::name_bytes`].
    name_bytes: usize,
    /// The reader and the moment of the last read of all polled partitions.
    refreshed: Option<(Reader, Moment)>,
    slots: Vec<Option<CachedPartition<H>>>,
    free: Vec<Slot>,
    slot_of: HashMap<Key, Slot>,
    unsettled: Vec<Slot>,
    /// The partitions that are read at intervals even if they are settled.
    polled: BTreeSet<Slot>,
    last_fetch: LastFetch,
    next_sort_key: u64,
}

impl<H> Session<H> {
    pub(super) fn new(uses_topic_ids: bool) -> Session<H> {
        Session {
            uses_topic_ids,
            epoch: super::next_epoch(super::INITIAL_EPOCH),
            watch: Arc::default(),
            connection: None,
            name_bytes: 0,
            refreshed: None,
            slots: Vec::new(),
            free: Vec::new(),
            slot_of: HashMap::new(),
            unsettled: Vec::new(),
            polled: BTreeSet::new(),
            last_fetch: LastFetch::default(),
            next_sort_key: 0,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.slot_of.len()
    }

    pub(super) fn bytes(&self) -> usize {
        bytes_for(self.slots.capacity(), self.name_bytes)
    }

    /// Measures the allocations of the session's tables. A B-tree's nodes are at least about half full.
    #[cfg(test)]
    pub(super) fn allocated_bytes(&self) -> usize {
        self.slots.capacity() * size_of::<Option<CachedPartition<H>>>()
            + self.slot_of.capacity().next_power_of_two() * (size_of::<(Key, Slot)>() + 1)
            + (self.free.capacity() + self.unsettled.capacity() + 3 * self.polled.len()) * size_of::<Slot>()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.slot_of.is_empty()
    }

    fn cached(&mut self, slot: Slot) -> Option<&mut CachedPartition<H>> {
        self.slots.get_mut(slot)?.as_mut()
    }

    /// Appends a new partition, or updates an existing one, which keeps its position and its cached response state.
    pub(super) fn add_or_update(&mut self, partition: &FetchPartition, request: PartitionRequest) {
        let slot = match self.slot_of.get(&partition.key()) {
            Some(slot) => *slot,
            None => {
                self.name_bytes += partition.name_bytes();
                let wanted = Wanted::new(partition.clone(), request, 0);
                self.insert(CachedPartition { wanted, high_watermark: -1, log_start_offset: -1, unsettled_at: None })
            }
        };
        if let Some(cached) = self.cached(slot) {
            cached.wanted.request = request;
        }
        self.unsettle(slot);
    }

    fn insert(&mut self, mut cached: CachedPartition<H>) -> Slot {
        let slot = self.free.pop().unwrap_or_else(|| {
            if self.slots.len() == self.slots.capacity() {
                // Doubling would charge a session twice its size for one more partition.
                self.slots.reserve_exact(self.slots.len() / 8 + 1);
            }
            self.slots.push(None);
            self.slots.len() - 1
        });
        cached.wanted.slot = slot;
        cached.wanted.place = self.take_sort_key();
        self.slot_of.insert(cached.wanted.partition.key(), slot);
        cached.stop_presence();
        self.polled.insert(slot);
        self.slots[slot] = Some(cached);
        slot
    }

    fn take_sort_key(&mut self) -> u64 {
        self.next_sort_key += 1;
        self.next_sort_key
    }

    pub(super) fn remove(&mut self, key: &Key) {
        if let Some(slot) = self.slot_of.remove(key) {
            if let Some(mut cached) = self.slots[slot].take() {
                self.name_bytes -= cached.wanted.partition.name_bytes();
                cached.stop_presence();
            }
            self.polled.remove(&slot);
            self.free.push(slot);
        }
    }

    /// Renumbers the slots if most are free, which returns their memory.
    fn compact(&mut self) {
        if self.free.len() <= self.len() + FREE_SLOTS_SLACK {
            return;
        }
        let mut all: Vec<_> = std::mem::take(&mut self.slots).into_iter().flatten().collect();
        all.sort_unstable_by_key(|cached| cached.wanted.place);
        self.slots.reserve_exact(all.len());
        self.free = Vec::new();
        self.slot_of = HashMap::new();
        self.unsettled = Vec::new();
        self.polled.clear();
        // Replace the watch, because replicas still hold the old slot numbers.
        self.watch = Arc::default();
        self.refreshed = None;
        for cached in all {
            self.insert(CachedPartition { unsettled_at: None, ..cached });
        }
    }

    /// Marks the partition in `slot` to be read. Returns its position among the unsettled ones; `None` for a free slot.
    fn unsettle(&mut self, slot: Slot) -> Option<usize> {
        let cached = self.slots.get_mut(slot)?.as_mut()?;
        if cached.stop_presence() {
            self.polled.insert(slot);
        }
        Some(*cached.unsettled_at.get_or_insert_with(|| {
            self.unsettled.push(slot);
            self.unsettled.len() - 1
        }))
    }

    /// Marks partitions as unsettled if they have changed or are due to be polled. Calls `changed` with their
    /// positions.
    pub(super) fn take_changes(&mut self, reader: Reader, moment: Moment, mut changed: impl FnMut(usize)) -> Change {
        let watch = Arc::clone(&self.watch);
        let most_significant = watch.take(self.epoch, |slot| self.unsettle(slot).into_iter().for_each(&mut changed));
        let keeps_handles =
            self.refreshed.is_some_and(|(_, then)| then.permissions_offset == moment.permissions_offset);
        let due = match self.refreshed.filter(|(of, _)| keeps_handles && *of == reader) {
            Some((_, then)) if moment.now.mono_ms < then.now.mono_ms + reader.settled_ms => None,
            Some(_) => Some(Vec::from_iter(self.polled.iter().copied())),
            None => Some(Vec::from_iter(0..self.slots.len())),
        };
        if due.is_some() {
            self.refreshed = Some((reader, moment));
        }
        for slot in due.unwrap_or_default() {
            self.unsettle(slot).into_iter().for_each(&mut changed);
            if !keeps_handles && let Some(cached) = self.cached(slot) {
                cached.wanted.handle = None;
            }
        }
        self.last_fetch.advance(moment.now.mono_ms);
        most_significant
    }

    /// Begins a fetch: puts the unsettled partitions in the session's order.
    pub(super) fn begin(&mut self, reader: Reader, moment: Moment) {
        self.compact();
        self.take_changes(reader, moment, drop);
        let slots = &mut self.slots;
        self.unsettled.retain(|slot| slots[*slot].is_some());
        self.unsettled.sort_unstable_by_key(|slot| slots[*slot].as_ref().map(|cached| cached.wanted.place));
        for (at, slot) in self.unsettled.iter().enumerate() {
            if let Some(cached) = &mut slots[*slot] {
                cached.unsettled_at = Some(at);
            }
        }
    }

    /// Whether the response must include this partition.
    pub(super) fn would_respond(&mut self, slot: Slot, outcome: &PartitionOutcome) -> bool {
        self.cached(slot).is_some_and(|cached| cached.would_respond(outcome))
    }

    /// Ends a fetch, and removes the partitions that [`Session::update_response`] has settled from the unsettled list.
    pub(super) fn end(&mut self) {
        let slots = &self.slots;
        self.unsettled.retain(|slot| slots[*slot].as_ref().is_some_and(|cached| cached.unsettled_at.is_some()));
    }
}

impl<H: Clone> Session<H> {
    /// Adopts the partitions of the full fetch that creates this session, under the slots that replicas know.
    pub(super) fn adopt(&mut self, watch: &Arc<Watch>, partitions: &[Wanted<H>], read: (Reader, Moment)) {
        self.watch = Arc::clone(watch);
        self.refreshed = Some(read);
        self.slots.reserve_exact(partitions.len());
        self.slot_of.reserve(partitions.len());
        for wanted in partitions {
            self.add_or_update(&wanted.partition, wanted.request);
        }
    }

    /// Appends the unsettled partitions that are missing from `out`. Unknown topic names are resolved and cached.
    pub(super) fn copy_unsettled(&mut self, out: &mut Vec<Wanted<H>>, resolve: impl Fn(Uuid) -> Option<Arc<str>>) {
        let missing = self.unsettled.get(out.len()..).unwrap_or_default();
        out.reserve(missing.len());
        for slot in missing {
            let Some(CachedPartition { wanted, .. }) = &mut self.slots[*slot] else { continue };
            if wanted.partition.topic.is_none() {
                wanted.partition.topic = resolve(wanted.partition.topic_id);
            }
            out.push(wanted.clone());
        }
    }

    /// Moves the partition in `slot` to the end of the session's order.
    pub(super) fn move_to_end(&mut self, slot: Slot) {
        let place = self.take_sort_key();
        if let Some(cached) = self.cached(slot) {
            cached.wanted.place = place;
        }
    }

    /// Like [`Session::would_respond`], but also caches the returned offsets.
    pub(super) fn update_response(&mut self, read: &Wanted<H>, outcome: &PartitionOutcome) -> bool {
        let Some(cached) = self.slots.get_mut(read.slot).and_then(Option::as_mut) else { return false };
        let respond = cached.would_respond(outcome);
        // -1 differs from every valid high watermark, so the partition is included again once the error clears.
        cached.high_watermark = if outcome.is_error { -1 } else { outcome.high_watermark };
        cached.log_start_offset = outcome.log_start_offset;
        cached.wanted.handle.clone_from(&read.handle);
        if outcome.is_settled {
            cached.unsettled_at = None;
            if let Some(presence) = &read.presence
                && self.refreshed.is_some_and(|(reader, _)| !reader.expects_faults)
            {
                presence.start(&self.last_fetch);
                cached.wanted.presence = Some(Arc::clone(presence));
                self.polled.remove(&read.slot);
            }
        }
        respond
    }
}
