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

/// The state that offset operations read. They change it only through the records that they write.
#[derive(Clone, Copy, Debug)]
pub(super) struct OffsetMetadataManager<'a> {
    pub offsets: &'a OffsetStore,
    pub groups: &'a GroupRegistry,
    pub config: &'a GroupConfig,
}
