//! The limits of the broker's seed loader. A copy that exceeded one could not be loaded.
//!
//! This crate does not depend on the broker, so a test of the command line compares the two definitions.

pub const SEED_BYTES_MAX: u64 = 16 << 30;
pub const FILE_BYTES_MAX: usize = 256 << 20;
pub const PARTITIONS_MAX: usize = 9_000;
/// What the loader counts for each record and each header, in addition to their bytes.
pub const OVERHEAD_BYTES: usize = 100;
/// What the loader counts for each key and value, in addition to their bytes.
pub const PREFIX_BYTES: usize = 5;
