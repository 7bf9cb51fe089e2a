//! Java behaviour that is visible in Kafka's responses and files: hash codes, hash map iteration order, the formatting
//! of numbers and dates, and regular expressions ([`pattern`]).
//!
//! Pure. Java's properties files are in `ottla_config::properties`.

mod hash;
pub mod pattern;
mod text;

pub use hash::{
    coordinator_partition, copy_capacity, hash_bucket, hash_order, hash_order_by_name, hash_order_of_indexes,
    hash_order_sized, long_hash, partition_hash, string_hash, timeline_order, uuid_hash,
};
pub use text::{date_text, double_text, list_text, parse_double, round, split, trim};
