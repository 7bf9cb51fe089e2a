//! Tiered storage on a broker (Kafka's `RemoteLogManager`). What is to be done is decided in `ottla_storage::remote_log`.
//!
//! In reading order: `manager` (what all parts share), `metadata` (`__remote_log_metadata`), `rounds` (when tasks run),
//! `copying`, `confirming` (before a local segment goes), `expiry` (retention), `sweeping` (deleted topics), `loading`
//! (batches out of the store), `windows` (what readers get of them), `search` (by time), `following` (a follower that
//! begins behind the store). The guards are `recognising` (a wrong store) and `protecting` (the metadata topic).
//!
//! Who runs it: a runtime of its own, which exists only with tiered storage. A store that hangs holds threads of that runtime alone.
//!
//! Invariant: whoever asks from another runtime gets an answer at once, or waits within a time that its request names.

mod caches;
mod confirming;
mod copying;
mod expiry;
mod following;
mod loading;
mod manager;
mod metadata;
mod protecting;
mod recognising;
mod rounds;
mod search;
mod sweeping;
mod windows;

pub use manager::{Parts, RemoteLogManager};
pub use protecting::metadata_refusal;
pub use search::Search;
pub use windows::{Loads, Source};
