//! The limits of the broker's seed loader. A copy that exceeded one could not be loaded.

use ottla_seed_files::{fields, records, text};

pub(super) use records::{OVERHEAD_BYTES, PREFIX_BYTES};

pub(super) const SEED_BYTES_MAX: u64 = records::BYTES_MAX as u64;
pub(super) const FILE_BYTES_MAX: usize = text::FILE_BYTES_MAX as usize;
pub(super) const PARTITIONS_MAX: usize = fields::PARTITIONS_MAX as usize;
