//! Notices from the controller's thread, or the observer's, to the rest of the node.

use ottla_metadata::MetadataImage;
use ottla_metadata::changes::Changes;
use std::sync::Arc;

/// Committed metadata with what it changed.
#[derive(Debug)]
pub struct Published {
    pub image: Arc<MetadataImage>,
    /// The changes since the previous image.
    pub changes: Changes,
    pub kraft_version: i16,
}

#[derive(Debug)]
pub enum Notice {
    Committed(Published),
    /// Logs that could not be opened for lack of disk space, descriptors or memory may be tried again.
    RetryFailedLogs,
    /// A log directory has begun or ceased to hang.
    HungDirectories,
}
