//! Tiered storage (KIP-405): which segments of a partition are in remote storage, what is to be copied and deleted, and what a read makes of
//! a store's bytes.
//!
//! In reading order: `segment` (one, and its records in `__remote_log_metadata`), `metadata_topic` (that topic's
//! settings), `segments` (those of a partition, replayed), `tiered` (which of them are of a replica's log), `tasks`
//! (copying and retention), `confirmation` (before a local segment goes), `window` (reads), `span` (what is
//! downloaded), `cache` (what is kept and read ahead).
//!
//! Every task is decided from a view of the log and the replayed records, so a new leader has nothing to learn first.
//! The broker's `remote/` does what is decided.
//!
//! Invariants
//! - A local segment goes only when this replica has seen finished copies of this log's history that cover it, or the
//!   log starts behind it.
//! - While its topic is tiered, a remote segment goes only when the log starts behind its offsets or its epochs, or it
//!   is unfinished and finished ones cover it.
//! - The log start offset passes records only by retention, or if the epochs or a recorded deletion show that it had passed them before.

mod cache;
#[cfg(test)]
mod cache_tests;
mod confirmation;
pub mod metadata_topic;
mod segment;
mod segments;
mod span;
mod tasks;
#[cfg(test)]
mod tests;
mod tiered;
mod window;

pub use cache::{CACHE_BYTES_MAX, FAILURE_PAUSE_MS, Load, Loaded, Place, Readers, WindowCache};
pub use confirmation::{Confirmation, SegmentIds};
pub use segment::{Event, RemoteSegment, SegmentKey, State, Update, metadata_key};
pub use segments::RemoteSegments;
pub use span::{Continuation, SPAN_BYTES, Span, loading_bytes};
pub use tasks::{Census, Mending};
pub use tiered::{Part, TieredLog};
pub use window::{AbortSearch, Cut, Window, Wrong};
