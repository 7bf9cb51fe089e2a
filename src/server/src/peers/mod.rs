//! Connections to other nodes.
//!
//! In reading order: `dialer` (opens a connection of `ottla_client`), [`fetched`] (one Fetch and its
//! response), [`fetch`] (followers, with sessions), [`metadata`] (observers), [`voter_versions`] (joining voters),
//! `deleted_prefixes` (a tagged field of Fetch), `login_reload` (a new password for the dialer), `spare_buffer`.
//!
//! Runs in the task that asks.
//!
//! Invariant: a response gets memory in proportion to what has arrived of it, and every call has a timeout.

pub(crate) mod deleted_prefixes;
pub mod diagnosis;
mod dialer;
pub mod fetch;
pub mod fetched;
mod login_reload;
pub mod metadata;
pub(crate) mod spare_buffer;
pub(crate) mod voter_versions;

pub use dialer::Dialer;
pub(crate) use dialer::is_hang_up;
pub(crate) use voter_versions::kraft_versions_of;
