//! Opens a log, and rebuilds the state that is derived from its batches.
//!
//! Reading order
//! - [`load`]: the steps of opening, and when data may be truncated.
//! - `load_context`: the inputs, and what they prove about the files.
//! - `index_check`: whether a segment's indexes can be used.
//! - `log_recovery`: chooses the segments to scan, and finds the log end offset.
//! - `segment_recovery`: scans one segment, and truncates a torn write.
//! - `replay` and `last_batches`: rebuild producer state and leader epochs, also after a truncation.
//! - `corrupt_markers` and `deleted_markers`: end transactions whose marker cannot be read.

mod corrupt_markers;
pub(super) mod deleted_markers;
pub(super) mod index_check;
pub(super) mod last_batches;
pub mod load;
pub(super) mod load_context;
mod log_recovery;
pub(super) mod replay;
mod segment_recovery;
