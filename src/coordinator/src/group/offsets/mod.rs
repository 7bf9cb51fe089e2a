//! Committed offsets: the operations on them (`OffsetMetadataManager`), and their store.
//!
//! Modules in reading order: `store` and `versioned` (the state), `commit`, `fetch`, `delete`, `expiry`. Whether a
//! topic exists and the sender may read it is for the broker to check first.

mod commit;
mod delete;
mod expiry;
mod fetch;
mod store;
mod versioned;

pub use store::{OffsetAndMetadata, OffsetStore, View};

use super::GroupConfig;
use super::registry::GroupRegistry;

/// What the operations on offsets read. They change nothing but by the records that they write.
#[derive(Clone, Copy, Debug)]
pub(super) struct OffsetMetadataManager<'a> {
    pub offsets: &'a OffsetStore,
    pub groups: &'a GroupRegistry,
    pub config: &'a GroupConfig,
}
