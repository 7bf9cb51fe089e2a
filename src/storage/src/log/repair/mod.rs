//! Repairs lost offsets with batches from another replica. The batches are collected in a [`Patch`], and a
//! [`Replacement`] merges them with the intact batches of the affected segments. The new segments are swapped in as
//! compacted ones are (`.cleaned`, `.swap`), so the recovery of either Ottla or Kafka finishes or drops the swap. The
//! log is then reopened, which rebuilds its indexes and producer state.
//!
//! Reading order
//! - `patch`: collects the other replica's batches.
//! - `replacement`: merges them with the local ones.
//! - `new_segments`: the temporary files that both write.
//! - `swap`: the log's methods, which begin a repair and put its result in place.
//!
//! Invariants
//! - The old segments stay until the new ones are complete and synced.
//! - A compacted log keeps none of its own batches: the patch has all of it.
//! - Offsets that stay lost lie between new segments. Where the other replica has no records either, the gap lies
//!   within one.

mod new_segments;
pub(super) mod patch;
pub(super) mod replacement;
mod swap;

pub use patch::Patch;
pub use replacement::Replacement;
