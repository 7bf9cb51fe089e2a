//! The latest offset of each key (`SkimpyOffsetMap`): hashes of keys in a table of fixed size.
//!
//! Owned by one cleaning. Memory is bounded by its number of slots, and allocated when they are written to. Two keys
//! are distinguished by 128 bits of a hash that is seeded per cleaning, so a client cannot craft keys that collide.
//!
//! Invariant: an entry is a hash and an offset plus one, so a slot of zeros is free.

use std::hash::{DefaultHasher, Hasher};

/// Bytes of an entry: hash and offset.
pub const BYTES_PER_ENTRY: u64 = 24;

/// The number of slots that are derived from the hash before probing becomes linear.
const HASH_PROBES: usize = 12;

/// Maps the hash of each key to its latest offset.
#[derive(Debug)]
pub struct OffsetMap {
    slots: Vec<[u64; 3]>,
    entries: usize,
    latest_offset: i64,
    seed: u64,
}

impl OffsetMap {
    /// Creates an empty map with `slots` slots, and at least two.
    pub fn new(slots: usize, seed: u64) -> OffsetMap {
        OffsetMap { slots: vec![[0; 3]; slots.max(2)], entries: 0, latest_offset: -1, seed }
    }

    pub fn clear(&mut self) {
        self.slots.fill([0; 3]);
        self.entries = 0;
        self.latest_offset = -1;
    }

    /// Returns how many entries fit.
    pub fn slots(&self) -> usize {
        self.slots.len()
    }

    pub fn len(&self) -> usize {
        self.entries
    }

    pub fn is_empty(&self) -> bool {
        self.entries == 0
    }

    /// Returns the offset up to which the map contains every key, or -1 at first.
    pub fn latest_offset(&self) -> i64 {
        self.latest_offset
    }

    /// Records that all keys up to `offset` have been inserted.
    pub fn update_latest_offset(&mut self, offset: i64) {
        self.latest_offset = offset;
    }

    /// Returns the share of the slots that is in use.
    pub fn utilization(&self) -> f64 {
        self.entries as f64 / self.slots.len() as f64
    }

    /// Records the newest offset of `key`. Returns false if the map is full.
    pub fn put(&mut self, key: &[u8], offset: i64) -> bool {
        let hash = self.hash(key);
        for attempt in 0..self.slots.len() + HASH_PROBES {
            let at = self.position(hash, attempt);
            let Some(slot) = self.slots.get_mut(at) else { return false };
            if slot[2] == 0 {
                self.entries += 1;
                *slot = [hash[0], hash[1], entry(offset)];
            } else if slot[..2] == hash {
                slot[2] = entry(offset);
            } else {
                continue;
            }
            self.latest_offset = offset;
            return true;
        }
        false
    }

    /// Returns the newest offset of `key`, or -1 if the map does not contain it.
    pub fn get(&self, key: &[u8]) -> i64 {
        let hash = self.hash(key);
        for attempt in 0..self.slots.len() + HASH_PROBES {
            match self.slots.get(self.position(hash, attempt)) {
                Some(slot) if slot[2] == 0 => return -1,
                Some(slot) if slot[..2] == hash => return slot[2] as i64 - 1,
                _ => {}
            }
        }
        -1
    }

    fn hash(&self, key: &[u8]) -> [u64; 2] {
        let half = |which: u64| {
            let mut hasher = DefaultHasher::new();
            hasher.write_u64(self.seed ^ which);
            hasher.write(key);
            hasher.finish()
        };
        [half(0), half(u64::MAX)]
    }

    /// Returns the slot to probe. The first attempts use different bytes of the hash, and later ones probe linearly.
    fn position(&self, hash: [u64; 2], attempt: usize) -> usize {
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
}
