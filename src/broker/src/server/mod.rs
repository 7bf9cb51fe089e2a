//! The network side of a node: from a socket to a handler and back.
//!
//! In reading order: [`listeners`] come and go, [`listener`] accepts, `admission` and `login` find out who it is,
//! [`input`] is what has come, [`connection`] orders it, [`output`] is what it writes, [`registry`] finds the API, [`context`] is
//! what a request knows, [`handlers`] answer, [`request_time`] is what it took. [`tap`] is where the test controls and
//! the web UI see requests, `admin_client` sends the node's own, and [`schema_registry`] reaches the registry's leader.
//!
//! Runs on the data runtime (tokio, multi-thread), except `listener`, which runs on the control runtime.

pub(crate) mod admin_client;
mod admission;
pub mod connection;
pub mod context;
mod forwarding;
pub mod handlers;
mod input;
pub mod listener;
pub mod listeners;
mod login;
pub mod output;
mod own_fields;
pub mod registry;
pub mod request_time;
pub mod schema_registry;
pub mod tap;

#[doc(hidden)]
pub use crate::http::{self, admin};
