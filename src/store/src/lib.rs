//! Segments in an object store (Kafka's `RemoteStorageManager`), with the names and formats of Aiven's plugin.
//!
//! In reading order: `settings` (the keys), `backend` (S3, GCS, Azure or a directory, by `object_store`), `timeouts`,
//! `http` (requests and their retries), `names` (of the three objects of a segment), `manifest`, `store` (copy, read,
//! delete) with `upload`, `directory` and `probe`.
//!
//! Invariants
//! - Every call ends once it makes no progress, and takes memory by what was asked for, whatever the store answers.
//! - No error has a secret.

mod backend;
mod directory;
mod http;
mod manifest;
mod names;
mod probe;
mod settings;
mod store;
#[cfg(test)]
mod tests;
mod timeouts;
mod upload;

pub use manifest::{Index, Manifest};
pub use probe::Fault;
pub use store::{Presence, Store};

/// Why the store has not done what it was asked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error(pub String);

pub type Result<T> = std::result::Result<T, Error>;

impl std::fmt::Display for Error {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0)
    }
}

impl<E: std::error::Error> From<E> for Error {
    /// A server's answer may be in the text, which goes into one line of the log.
    fn from(error: E) -> Error {
        const CHARS_MAX: usize = 1_000;
        let plain = |letter: char| if letter.is_control() { ' ' } else { letter };
        Error(error.to_string().chars().take(CHARS_MAX).map(plain).collect())
    }
}
