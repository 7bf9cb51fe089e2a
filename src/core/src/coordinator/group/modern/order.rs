//! The order in which Java walks its hash maps. The results of Kafka's assignors depend on it.

use ottla_base::ids::hash_order_sized;

/// The capacity of a `HashSet` that is a copy of so many.
pub fn copied(count: usize) -> usize {
    (count * 4 / 3 + 1).max(16)
}

/// The places of `count` things as Java walks them in a hash map of that initial capacity.
pub fn java_order(count: usize, capacity: usize, hash: &dyn Fn(usize) -> i32) -> Vec<usize> {
    // A map of fewer than 64 buckets also grows when one of them gets a ninth key, as with every sixteenth partition.
    let mut buckets = capacity.next_power_of_two();
    let mut hashes = Vec::new();
    while count > 8 && hashes.len() < count && buckets < 64 {
        let new = hash(hashes.len()).cast_unsigned();
        let new = (new ^ (new >> 16)) as usize;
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
