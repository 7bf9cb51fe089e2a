//! Implements `kafka-storage` (`StorageTool`, `Formatter`), which formats and describes the directories of a stopped
//! node, and lists the features of a release. The output and error messages match Kafka's.
//!
//! All I/O goes through the given `Storage`. Output is appended to a `String`, so it is kept if an error follows.

pub mod credentials;
pub mod features;
pub(crate) mod formatter;
pub mod info;
pub mod voters;

pub use formatter::Formatter;
pub use info::info;

use thiserror::Error;

/// The reason why a command was rejected, as Kafka's error message.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{0}")]
pub struct Rejected(pub String);

pub(crate) fn reject<T>(text: impl Into<String>) -> Result<T, Rejected> {
    Err(Rejected(text.into()))
}
