//! The latest offset of each key (`SkimpyOffsetMap`): hashes of keys in tables that grow up to a fixed total size.
//!
//! Owned by one cleaning. Two keys are distinguished by 128 bits of a hash that is seeded per cleaning, so a client
//! cannot craft keys that collide. The keys are spread over shards that grow one at a time, because a single table
//! would need its old and its new size together while it grows.
//!
//! Invariant: an entry is a hash and an offset plus one, so a slot of zeros is free.

use ottla_record::batch::stream::StreamedRecord;
use ottla_record::batch::{BatchError, RecordMeta};
use std::hash::{DefaultHasher, Hasher};

pub(super) type KeyHash = [u64; 2];

/// Bytes of an entry: hash and offset.
pub(crate) const BYTES_PER_ENTRY: u64 = 24;

/// The number of slots that are derived from the hash before probing becomes linear.
const HASH_PROBES: usize = 12;

const SHARDS_MAX: usize = 256;
/// A shard can grow to at least this many slots, so that chance does not fill one long before the others.
const SHARD_SLOTS_MIN: usize = 4096;
const FIRST_SLOTS: usize = 8;

/// Maps the hash of each key to its latest offset.
#[derive(Debug)]
pub(crate) struct OffsetMap {
    shards: Vec<Shard>,
    entries: usize,
    latest_offset: i64,
    seed: u64,
}

impl OffsetMap {
    /// Creates an empty map that can grow to `slots` slots, and at least two.
    pub(crate) fn new(slots: usize, seed: u64) -> OffsetMap {
        let count = (slots / SHARD_SLOTS_MIN).clamp(1, SHARDS_MAX);
        let shards = (0..count).map(|index| Shard::new((slots.max(2) - index).div_ceil(count))).collect();
        OffsetMap { shards, entries: 0, latest_offset: -1, seed }
    }

    pub(crate) fn clear(&mut self) {
        self.shards.iter_mut().for_each(|shard| *shard = Shard::new(shard.slots_max));
        self.entries = 0;
        self.latest_offset = -1;
    }

    /// Returns the number of slots to which the map can grow.
    pub(crate) fn slots(&self) -> usize {
        self.shards.iter().map(|shard| shard.slots_max).sum()
    }

    pub(super) fn allocated_bytes(&self) -> usize {
        self.shards.iter().map(|shard| shard.slots.capacity() * BYTES_PER_ENTRY as usize).sum()
    }

    pub(crate) fn len(&self) -> usize {
        self.entries
    }

    #[cfg(test)]
    pub(crate) fn is_empty(&self) -> bool {
        self.entries == 0
    }

    /// Returns the offset up to which the map contains every key, or -1 at first.
    pub(crate) fn latest_offset(&self) -> i64 {
        self.latest_offset
    }

    /// Records that all keys up to `offset` have been inserted.
    pub(crate) fn update_latest_offset(&mut self, offset: i64) {
        self.latest_offset = offset;
    }

    /// Returns the share of the slots that is in use.
    pub(crate) fn utilization(&self) -> f64 {
        self.entries as f64 / self.slots() as f64
    }

    /// Records the newest offset of `key`. Returns false if the map is full.
    #[cfg(test)]
    pub(crate) fn put(&mut self, key: &[u8], offset: i64) -> bool {
        self.put_hash(self.hash(key), offset)
    }

    pub(super) fn put_hash(&mut self, hash: KeyHash, offset: i64) -> bool {
        let index = self.shard_of(hash);
        let shard = &mut self.shards[index];
        shard.grow_if_crowded();
        let Some(at) = shard.find(hash) else { return false };
        if shard.slots[at][2] == 0 {
            shard.entries += 1;
            self.entries += 1;
        }
        shard.slots[at] = [hash[0], hash[1], entry(offset)];
        self.latest_offset = offset;
        true
    }

    /// Returns the newest offset of `key`, or -1 if the map does not contain it.
    #[cfg(test)]
    pub(crate) fn get(&self, key: &[u8]) -> i64 {
        self.get_hash(self.hash(key))
    }

    pub(super) fn get_hash(&self, hash: KeyHash) -> i64 {
        let shard = &self.shards[self.shard_of(hash)];
        shard.find(hash).map_or(-1, |at| shard.slots[at][2] as i64 - 1)
    }

    /// Combines both halves of the hash, so that the shard is independent of each position that is probed in it.
    fn shard_of(&self, hash: KeyHash) -> usize {
        ((hash[0] ^ hash[1]) % self.shards.len() as u64) as usize
    }

    #[cfg(test)]
    fn hash(&self, key: &[u8]) -> KeyHash {
        let mut halves = self.hashers();
        halves.iter_mut().for_each(|half| half.write(key));
        halves.map(|half| half.finish())
    }

    /// Reads a record, and returns its metadata and the hash of its key, unless that is null.
    pub(super) fn hash_key(&self, record: StreamedRecord<'_, '_>) -> Result<(RecordMeta, Option<KeyHash>), BatchError> {
        let mut halves = self.hashers();
        // SipHash does not depend on how its input is split.
        let meta = record.read_key(|piece| halves.iter_mut().for_each(|half| half.write(piece)))?;
        Ok((meta, (meta.key_size >= 0).then(|| halves.map(|half| half.finish()))))
    }

    fn hashers(&self) -> [DefaultHasher; 2] {
        [0, u64::MAX].map(|which| {
            let mut hasher = DefaultHasher::new();
            hasher.write_u64(self.seed ^ which);
            hasher
        })
    }
}

/// A hash table with open addressing.
#[derive(Debug)]
struct Shard {
    slots: Vec<[u64; 3]>,
    slots_max: usize,
    entries: usize,
}

impl Shard {
    fn new(slots_max: usize) -> Shard {
        Shard { slots: Vec::new(), slots_max, entries: 0 }
    }

    /// Doubles the table once three quarters of it are in use.
    fn grow_if_crowded(&mut self) {
        let len = self.slots.len();
        if len == self.slots_max || self.entries < len / 4 * 3 {
            return;
        }
        let larger = vec![[0; 3]; (2 * len).max(FIRST_SLOTS).min(self.slots_max)];
        for slot in std::mem::replace(&mut self.slots, larger).into_iter().filter(|slot| slot[2] != 0) {
            // The new table is larger, so there always is a free slot.
            if let Some(at) = self.find([slot[0], slot[1]]) {
                self.slots[at] = slot;
            }
        }
    }

    /// Returns the slot that holds `hash`, or else the free slot where it belongs.
    fn find(&self, hash: KeyHash) -> Option<usize> {
        if self.slots.is_empty() {
            return None;
        }
        let mut probes = (0..self.slots.len() + HASH_PROBES).map(|attempt| self.position(hash, attempt));
        probes.find(|at| self.slots[*at][2] == 0 || self.slots[*at][..2] == hash)
    }

    /// Returns the slot to probe. The first attempts use different bytes of the hash, and later ones probe linearly.
    fn position(&self, hash: KeyHash, attempt: usize) -> usize {
        let bits = u128::from(hash[0]) << 64 | u128::from(hash[1]);
        let window = (bits >> (8 * attempt.min(HASH_PROBES))) as u64;
        let slots = self.slots.len() as u64;
        (((window & u64::from(u32::MAX)) + attempt.saturating_sub(HASH_PROBES) as u64) % slots) as usize
    }
}

/// Encodes an offset for a slot. The result is never zero, which marks a free slot.
fn entry(offset: i64) -> u64 {
    (offset as u64).wrapping_add(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_offset_of_each_key_is_found_until_the_last_slot() {
        let mut map = OffsetMap::new(1000, 7);
        assert!(map.is_empty());
        for i in 0..1000i64 {
            assert!(map.put(&i.to_be_bytes(), i));
        }
        for i in (0..1000i64).step_by(2) {
            assert!(map.put(&i.to_be_bytes(), i + 5000));
        }
        assert_eq!((map.len(), map.latest_offset()), (1000, 5998));
        assert!(!map.put(b"one more", 1));
        for i in 0..1000i64 {
            assert_eq!(map.get(&i.to_be_bytes()), if i % 2 == 0 { i + 5000 } else { i });
        }
        assert_eq!(map.get(b"unknown"), -1);
        assert!((map.utilization() - 1.0).abs() < 1e-9);
    }

    #[test]
    fn an_empty_key_is_a_key() {
        let mut map = OffsetMap::new(10, 0);
        assert!(map.put(b"", 0));
        assert_eq!(map.get(b""), 0);
        assert_eq!(map.get(b"\0"), -1);
    }

    #[test]
    fn memory_follows_the_distinct_keys() {
        for keys in [2_000, 20_000i64] {
            let mut map = OffsetMap::new(5_000_000, 7);
            assert!((0..3 * keys).all(|offset| map.put(&(offset % keys).to_be_bytes(), offset)));
            assert!((0..keys).all(|key| map.get(&key.to_be_bytes()) == 2 * keys + key));
            assert!(map.allocated_bytes() <= 64 * keys as usize, "{} bytes for {keys} keys", map.allocated_bytes());
        }
    }

    #[test]
    fn a_map_reaches_its_load_factor_in_small_steps_and_never_exceeds_its_size() {
        let slots = 10 * SHARD_SLOTS_MIN + 7;
        let bytes_max = slots * BYTES_PER_ENTRY as usize;
        let mut map = OffsetMap::new(slots, 7);
        let mut before = 0;
        while map.put(&map.len().to_be_bytes(), 0) {
            let after = map.allocated_bytes();
            assert!(after - before < bytes_max / 10);
            before = after;
        }
        assert_eq!((map.slots(), map.allocated_bytes()), (slots, bytes_max));
        assert!(map.utilization() > 0.9);
    }
}
