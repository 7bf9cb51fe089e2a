//! Tiered storage on a broker (KIP-405, `RemoteLogManager`). [`ottla_storage::remote_log`] decides what is due.
//!
//! In reading order: `manager` (shared state), `metadata` (`__remote_log_metadata`), `scheduler` (when tasks run),
//! `copy`, `confirmation` (before a local segment is deleted), `expiration`, `topic_deletion`, `undelete`, `reader`
//! with `caches`, `fetch` (loads and prefetches), `timestamp_search`, `tier_state` (followers), `store_guard` (a wrong
//! store) and `metadata_guard`.
//!
//! Everything runs on a runtime that exists only with tiered storage, so a store that hangs blocks no other thread.
//!
//! Invariant: a caller on another runtime gets its result immediately, or within the timeout of its request.

mod caches;
mod confirmation;
mod copy;
mod expiration;
mod fetch;
mod manager;
mod metadata;
mod metadata_guard;
mod reader;
mod scheduler;
mod store_guard;
mod tier_state;
mod timestamp_search;
mod topic_deletion;
mod undelete;

pub use fetch::Source;
pub use manager::{Parts, RemoteLogManager};
pub(crate) use metadata_guard::metadata_rejection;
pub use timestamp_search::Search;
