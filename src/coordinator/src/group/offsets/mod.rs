//! Committed offsets: the operations on them (`OffsetMetadataManager`), and their store.
//!
//! Modules in reading order: `store`, `versioned` and `kept` (the state), `commit`, `fetch`, `delete`, `undelete`,
//! `expiry`. Whether a topic exists and the sender may read it is for the broker to check first.

mod commit;
mod delete;
mod expiry;
mod fetch;
mod kept;
mod store;
mod undelete;
mod versioned;

pub(super) use kept::KeptOffsets;
pub use store::{OffsetAndMetadata, OffsetStore, View};

use super::GroupConfig;
use super::registry::GroupRegistry;
use ottla_metadata::MetadataImage;

/// The state that offset operations read. They change it only through the records that they write.
#[derive(Clone, Copy, Debug)]
pub(super) struct OffsetMetadataManager<'a> {
    pub offsets: &'a OffsetStore,
    pub kept: &'a KeptOffsets,
    pub image: &'a MetadataImage,
    pub groups: &'a GroupRegistry,
    pub config: &'a GroupConfig,
}
