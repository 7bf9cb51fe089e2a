//! Detects corruption and missing records, so that no reader gets a corrupt batch or skips a lost one.
//!
//! Reading order
//! - `lost_offsets`: the offsets that a log should hold and cannot serve.
//! - `state`: what the log's owner tracks, and how it applies the results of the checks.
//! - `manifest`: the file that keeps this state across restarts.
//! - `startup_check`: finds missing and short segments when the log is opened.
//! - `gaps`: which gaps between offsets are legitimate after a crash.
//! - `salvage` and `walk`: find the intact batches after corrupt bytes, and save truncated bytes.
//! - `checked_ranges` and `segment_check`: check batches before they are first served.
//! - `refetch_check`: checks them again if a follower rejects them.
//! - `scrub`: checks the remaining batches in the background.
//! - `txn_index_check`: compares the indexes of aborted transactions with the markers.
//! - `findings` and `diagnosis`: pass what a reader found to the owner, and locate its cause.

pub(super) mod checked_ranges;
pub(super) mod diagnosis;
pub(super) mod findings;
pub(super) mod gaps;
pub(super) mod lost_offsets;
pub(super) mod manifest;
mod refetch_check;
pub(super) mod salvage;
pub(super) mod scrub;
pub(super) mod segment_check;
pub(super) mod startup_check;
pub(super) mod state;
pub(super) mod txn_index_check;
pub(super) mod walk;
