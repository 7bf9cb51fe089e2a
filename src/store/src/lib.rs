//! Segments in an object store (Kafka's `RemoteStorageManager`), with the names and formats of Aiven's plugin.
//!
//! In reading order: `settings`, `backend` (S3, GCS, Azure or a directory, by `object_store`), `timeouts`, `http`
//! (requests and retries), `object_keys`, `manifest`, `store` (copy, read, delete), `upload`, `directory`, `probe`.
//! `backend::msk` also provides AWS credentials to the tools.
//!
//! Invariants
//! - A call that makes no progress times out. Its memory is bounded by the request, whatever the store returns.
//! - No error contains a secret.

mod backend;
mod directory;
mod http;
mod manifest;
mod object_keys;
mod probe;
mod segments;
mod settings;
#[cfg(test)]
mod tests;
mod timeouts;
mod upload;

pub use backend::msk::aws_keys;
pub use manifest::{Index, Manifest};
pub use probe::Fault;
pub use segments::{Presence, Store};

/// A failure of the store, as a message for the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error(pub String);

pub type Result<T> = std::result::Result<T, Error>;

impl std::fmt::Display for Error {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0)
    }
}

impl<E: std::error::Error> From<E> for Error {
    /// Truncates the message and removes control characters, because it may quote a server's response in a log line.
    fn from(error: E) -> Error {
        const CHARS_MAX: usize = 1_000;
        let plain = |letter: char| if letter.is_control() { ' ' } else { letter };
        Error(error.to_string().chars().take(CHARS_MAX).map(plain).collect())
    }
}
