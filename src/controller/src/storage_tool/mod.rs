//! What `kafka-storage` does (`StorageTool`, `Formatter`): formats the directories of a node that is stopped, says what
//! they are, and which features belong to a release. Output and texts are Kafka's.
//!
//! Pure but for the `Storage` that is handed in; printing goes to a `String`, so that what was said before a refusal is
//! kept.

pub mod credentials;
pub mod features;
pub mod formatter;
pub mod info;
pub mod voters;

pub use formatter::Formatter;
pub use info::info;

use thiserror::Error;

/// Why a command was refused: Kafka's sentence.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{0}")]
pub struct Refused(pub String);

pub(crate) fn refused<T>(text: impl Into<String>) -> Result<T, Refused> {
    Err(Refused(text.into()))
}
