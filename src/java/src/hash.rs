//! Hash codes, and the order in which Java walks a `HashMap` or `HashSet`.
//!
//! That order decides which partition an assignor gives to whom, in which order records are written, and which of
//! several faults an error names. Deliberately absent: buckets that Java turns into trees.

use uuid::Uuid;

/// The buckets of a `new HashMap<>()`.
const DEFAULT_CAPACITY: usize = 16;

/// `String.hashCode`, over UTF-16 code units.
pub fn string_hash(text: &str) -> i32 {
    text.encode_utf16().fold(0i32, |hash, unit| hash.wrapping_mul(31).wrapping_add(i32::from(unit)))
}

/// `Long.hashCode`.
pub fn long_hash(value: i64) -> i32 {
    (value ^ (value >> 32)) as i32
}

/// `Uuid.hashCode`, of Kafka's class and of Java's.
pub fn uuid_hash(id: Uuid) -> i32 {
    let (high, low) = id.as_u64_pair();
    long_hash((high ^ low).cast_signed())
}

/// `TopicPartition.hashCode`.
pub fn partition_hash(topic: &str, partition: i32) -> i32 {
    partition.wrapping_add(31).wrapping_mul(31).wrapping_add(string_hash(topic))
}

/// `HashMap.hash`: the low bits of the result are a key's bucket.
fn spread(hash: i32) -> u32 {
    let hash = hash.cast_unsigned();
    hash ^ (hash >> 16)
}

/// The bucket of `text` in a map of `capacity` buckets, which is a power of two. Java walks the buckets in order.
pub fn hash_bucket(text: &str, capacity: u32) -> u32 {
    spread(string_hash(text)) & capacity.wrapping_sub(1)
}

/// The initial capacity of a `HashSet` that is a copy of a collection of `count` items.
pub fn copy_capacity(count: usize) -> usize {
    (count * 4 / 3 + 1).max(DEFAULT_CAPACITY)
}

/// Orders `items` as a `new HashMap<>()` hands them out after they were put into it in their present order.
pub fn hash_order<T>(items: &mut [T], hash: impl Fn(&T) -> i32) {
    hash_order_sized(items, DEFAULT_CAPACITY, hash);
}

/// As [`hash_order`], for a `new HashMap<>(initial_capacity)`.
pub fn hash_order_sized<T>(items: &mut [T], initial_capacity: usize, hash: impl Fn(&T) -> i32) {
    let buckets = initial_capacity.max((items.len() * 4).div_ceil(3)).next_power_of_two();
    items.sort_by_cached_key(|item| spread(hash(item)) as usize & (buckets - 1));
}

/// As [`hash_order`], for entries with distinct names as their keys.
pub fn hash_order_by_name<T>(mut entries: Vec<(&str, T)>) -> Vec<(&str, T)> {
    hash_order(&mut entries, |(name, _)| string_hash(name));
    entries
}

/// The indexes `0..count` in the order of a `new HashMap<>(initial_capacity)` that they were put into one by one.
///
/// Unlike [`hash_order_sized`], this knows that a map of fewer than 64 buckets also grows when one bucket gets a ninth
/// key, as happens with every sixteenth partition of a topic.
pub fn hash_order_of_indexes(count: usize, initial_capacity: usize, hash: &dyn Fn(usize) -> i32) -> Vec<usize> {
    let mut buckets = initial_capacity.next_power_of_two();
    let mut hashes = Vec::new();
    while count > 8 && hashes.len() < count && buckets < 64 {
        let new = spread(hash(hashes.len())) as usize;
        hashes.push(new);
        if hashes.iter().filter(|other| (*other ^ new) & (buckets - 1) == 0).count() > 8 {
            buckets *= 2;
        }
        if hashes.len() > buckets * 3 / 4 {
            buckets *= 2;
        }
    }
    let mut order: Vec<usize> = (0..count).collect();
    hash_order_sized(&mut order, buckets, |at| hash(*at));
    order
}

/// Orders `items` as Kafka's `TimelineHashMap` hands them out after they were put into it in their present order.
pub fn timeline_order<T>(items: &mut [T], hash: impl Fn(&T) -> i32) {
    const GOLDEN_RATIO: u64 = 0x9e37_79b9_7f4a_7c15;
    // `BaseHashTable` grows only when it has a third more items than slots.
    let slots = (items.len() * 3).div_ceil(4).next_power_of_two().max(2);
    let slot = |item: &T| i64::from(hash(item)).cast_unsigned().wrapping_mul(GOLDEN_RATIO) >> (64 - slots.ilog2());
    // The latest item of a slot comes first.
    items.reverse();
    items.sort_by_cached_key(slot);
}

/// `Utils.abs(key.hashCode()) % partitions`: where a group or transactional id lives.
///
/// Precondition: `partitions > 0`.
pub fn coordinator_partition(key: &str, partitions: i32) -> i32 {
    // Utils.abs maps MIN_VALUE to 0.
    string_hash(key).checked_abs().unwrap_or(0) % partitions
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hash_codes_are_javas() {
        assert_eq!(string_hash(""), 0);
        assert_eq!(string_hash("hello"), 99162322);
        assert_eq!(string_hash("polygenelubricants"), i32::MIN);
        assert_eq!([7, -1, 1 << 32].map(long_hash), [7, 0, 1]);
        assert_eq!(uuid_hash(Uuid::from_u64_pair(1 << 32 | 2, 4 << 32 | 8)), 15);
    }

    #[test]
    fn a_map_grows_when_it_is_more_than_three_quarters_full() {
        for (others, first) in [(11, 16), (12, 1)] {
            let mut keys: Vec<i32> = (1..=others).chain([16]).collect();
            hash_order(&mut keys, |key| *key);
            assert_eq!(keys[0], first);
        }
    }

    #[test]
    fn a_small_map_grows_when_a_bucket_gets_a_ninth_key() {
        let order = |count| hash_order_of_indexes(count, 16, &|at| 16 * at as i32);
        assert_eq!(order(8), [0, 1, 2, 3, 4, 5, 6, 7]);
        assert_eq!(order(9), [0, 2, 4, 6, 8, 1, 3, 5, 7]);
    }

    #[test]
    fn a_timeline_map_has_the_order_of_kafkas_offsets() {
        let order = |count| {
            let mut keys = Vec::from_iter(0..count);
            timeline_order(&mut keys, |key| *key);
            keys
        };
        assert_eq!([order(0), order(1), order(3)], [vec![], vec![0], vec![2, 0, 1]]);
        assert_eq!(order(11)[..5], [0, 5, 10, 2, 7]);
    }

    #[test]
    fn a_key_with_the_least_hash_lives_in_partition_0() {
        assert_eq!(coordinator_partition("polygenelubricants", 50), 0);
    }
}
