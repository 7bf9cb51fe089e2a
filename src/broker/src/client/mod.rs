//! Connections to other nodes.
//!
//! In reading order: [`connection`] (one connection, as the tools have it), `dialer` (opens one),
//! [`fetched`] (one Fetch and its answer),
//! [`fetch`] (what a follower asks its leader, with sessions), [`metadata`] (what an observer asks the controller), [`voter_versions`]
//! (one question to a controller that wants to join the quorum).
//!
//! Runs in the task that asks.
//!
//! Invariant: what comes back is bounded before memory is taken for it, and every call says how long it may take.

pub mod diagnosis;
mod dialer;
pub mod fetch;
pub mod fetched;
pub mod metadata;
pub mod voter_versions;

pub use dialer::{Dialer, is_hang_up};
pub use ottla_client::connection::{self, Connection};
pub use voter_versions::kraft_versions_of;
