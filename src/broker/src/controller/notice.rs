//! What the controller's thread, or the observer's, tells the rest of the node.

use ottla_metadata::MetadataImage;
use ottla_metadata::changes::Changes;
use std::sync::Arc;

/// Committed metadata with what it changed.
#[derive(Debug)]
pub struct Published {
    pub image: Arc<MetadataImage>,
    /// What has changed since the previous image.
    pub changes: Changes,
    /// `kraft.version`.
    pub kraft_version: i16,
}

/// What the publisher is told.
#[derive(Debug)]
pub enum Notice {
    Committed(Published),
    /// Logs that could not be opened for lack of disk space, descriptors or memory may be tried again.
    RetryFailedLogs,
    /// A log directory has begun or ceased to hang.
    HungDirectories,
}
