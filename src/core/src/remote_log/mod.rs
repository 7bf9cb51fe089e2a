//! Tiered storage (KIP-405): which segments of a partition are in remote storage, what is to be copied and deleted, and what a read makes of
//! a store's bytes.
//!
//! In reading order: `segment` (one, and its records in `__remote_log_metadata`), `segments` (those of a partition, replayed), `tiered` (which
//! of them are of a replica's log), `tasks` (copying and retention), `window` (reads).
//!
//! Every decision is a function of a view of the log and of the replayed records. Nothing is remembered from one to the next, so a new leader
//! has nothing to learn first. The broker's `remote/` does what is decided.
//!
//! Invariants
//! - A local segment goes only when finished copies of this log's history cover it, or the log starts behind it.
//! - While its topic is tiered, a remote segment goes only when the log starts behind it, or it is unfinished and finished ones cover it.
//! - The log start offset passes records only by retention, or if the epochs or a recorded deletion show that it had passed them before.

mod segment;
mod segments;
mod tasks;
#[cfg(test)]
mod tests;
mod tiered;
mod window;

pub use segment::{Event, RemoteSegment, SegmentKey, State, Update, metadata_key};
pub use segments::RemoteSegments;
pub use tasks::{Census, Mending};
pub use tiered::{Part, TieredLog};
pub use window::{AbortSearch, Cut, Window, Wrong};
