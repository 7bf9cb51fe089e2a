//! The decisions of tiered storage (KIP-405): which segments are copied, which expire, and how they are read.
//!
//! In reading order: `segment` (remote log metadata), `metadata_topic` (that topic's settings), `segments` (a
//! partition's replayed metadata), `lineage` (which segments belong to a replica's log), `tasks` (copy and expiration),
//! `confirmation` (before a local segment is deleted), `window` (batches in memory), `span` (byte ranges to download),
//! `cache` (eviction and prefetch), `handover` (to an undeleted topic). `tests` simulates three replicas with a failing
//! store.
//!
//! Each decision is a function of a log's view and the replayed metadata, so a new leader has no state to learn. The
//! broker's `remote/` carries the decisions out.
//!
//! Invariants
//! - A local segment is deleted only if the log starts after it, or if this replica has seen finished copies in its
//!   leader epoch lineage that cover it.
//! - While its topic is tiered, a remote segment is deleted only if the log starts after its offsets or its epochs, or
//!   if it is unfinished and finished segments cover it.
//! - Only retention moves the log start offset. It is also restored when epochs or a recorded deletion show where it
//!   had been.

mod cache;
#[cfg(test)]
mod cache_tests;
mod confirmation;
mod handover;
mod lineage;
pub mod metadata_topic;
mod segment;
mod segments;
mod span;
mod tasks;
#[cfg(test)]
mod tests;
mod window;

pub use cache::{CACHE_BYTES_MAX, FAILURE_PAUSE_MS, Load, Loaded, Place, Readers, WindowCache};
pub use confirmation::{Confirmation, SegmentIds};
pub use lineage::{Part, TieredLog};
pub use segment::{Event, RemoteSegment, SegmentKey, State, Update, metadata_key};
pub use segments::RemoteSegments;
pub(crate) use span::SPAN_BYTES;
pub use span::{Continuation, Span, loading_bytes};
pub use tasks::{RemoteLogStats, Repair};
pub use window::{AbortSearch, CorruptSegment, Parsed, Window};
